// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Arrivals, Geofence} from "pervade/terms/Arrivals.sol";
import {Ranges} from "pervade/terms/Ranges.sol";
import {Stay, Tracker} from "pervade/terms/Trips.sol";
import {Sensor, Signal, Signals} from "pervade/terms/Signals.sol";
import "./Fixture.sol";

/// @dev Terms with the usual mistake: they trust that the readings are complete.
contract NaiveTerms is ITerms {
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        bill.add("Price", exactly(100));
        for (uint256 i = 0; i < input.series[0].length; i++) if (input.series[0][i].value() > 8) bill.add("Penalty", exactly(-15));
    }
}

contract LibraryTest is Fixture {
    function _signal(string memory json, int256 hourCount) private pure returns (Signal memory) {
        return Signal(_hourly(json), Sensor(90 minutes, 3 hours, 2, -50, 50), START, exactly(START + hourCount * 1 hours));
    }

    function test_AReadingHasTheSpecifiedBytes() external pure {
        Reading reading = Readings.pack(0x0102030405, -2, Readings.AFTER_GAP | Readings.NEW_DEVICE);
        require(Reading.unwrap(reading) == 0xfffffffffffffffffffffffffffffffe_00000000000000000000_0102030405_09, "layout");
        require(reading.time() == 0x0102030405 && reading.value() == -2 && !reading.has(Readings.CONFLICT), "fields");
        require(uint128(int128(Readings.position(1, -1))) == 0x0000000000000001_ffffffffffffffff, "position");
        require(uint128(int128(Readings.text(""))) == 0xc5d2460186f7233c927e7db2dcc703c0, "text");
        require(ITerms.evaluate.selector == bytes4(keccak256("evaluate((bytes,uint256,int256,int256,int256,(int256,int256)[],bool,bytes,uint256[][]))")), "selector");
    }

    function test_RoundsHalfAwayFromZeroAndOncePerBill() external pure {
        _expect(Range(-15, 14, 25).over(10), -2, 1, 3);
        _expect(Range(-15, 14, 25).over(-10), -3, -1, 2);
        Bill memory bill;
        for (uint256 i = 0; i < 3; i++) bill.add("A third", exactly(4));
        bill.round(10);
        _expect(bill.amount, 1);
        require(bill.lines[0].amount == 0 && bill.lines[1].amount == 1 && bill.lines[2].amount == 0, "lines");
    }

    function test_TheEstimateIsDueOnlyIfBothEndsAreWithinTheTolerance() external pure {
        Bill memory bill;
        for (int256 estimate = 93; estimate <= 97; estimate += 4) {
            bill.amount = Range(90, estimate, 100);
            (int256 due, int256 held) = bill.split(7);
            require(due == estimate && held == 0, "at the tolerance");
            (due, held) = bill.split(6);
            require(due == 90 && held == 10, "past the tolerance");
        }
    }

    function test_TheMedianOrdersEachEndSeparately() external pure {
        Range[] memory all = new Range[](4);
        (all[0], all[1], all[2], all[3]) = (exactly(30), Range(0, 0, 99), exactly(10), exactly(20));
        _expect(Ranges.median(all), 15, 15, 25);
    }

    function test_AValueHoldsUntilTheNextReading() external pure {
        Signal memory signal = _signal("[2, 8, 9, -7, 0]", 4);
        signal.start += 30 minutes;
        _expect(signal.secondsWithin(2, 8), 90 minutes);
        _expect(signal.secondsOutside(2, 8), 2 hours);
        _expect(signal.mean(), 3);
        _expect(signal.areaAbove(5), (3 + 4) * 1 hours);
        _expect(signal.areaBelow(5), 3 * 30 minutes + 12 hours);
    }

    function test_AGapIsHarmlessOnlyIfTheValueCannotLeaveAndReturn() external pure {
        _expect(_signal("[6, -1, 6]", 2).secondsOutside(2, 8), 0);
        _expect(_signal("[7, -1, 7]", 2).secondsOutside(2, 8), 0, 0, 2 hours);
        _expect(_signal("[20, -1, 20]", 2).secondsOutside(2, 8), 2 hours);
        _expect(_signal("[5, -1, -1, 5]", 3).mean(), 2, 5, 8);
        _expect(_signal("[5, -1, -1, -1, 5]", 4).mean(), -50, 5, 50);
        _expect(_signal("[3, -1, 8]", 2).mean(), -50, 3, 50);
        _expect(_signal("[5]", 1).mean(), 3, 5, 7);
        _expect(_signal("[-1, 5]", 1).mean(), 0, 5, 10);
        _expect(_signal("[-1]", 1).mean(), -50, 0, 50);
    }

    function test_AConflictDecidesNothing() external pure {
        Signal memory signal = _signal("[5, 5, 5]", 2);
        signal.series[1] = signal.series[1].with(Readings.CONFLICT);
        _expect(signal.secondsOutside(2, 8), 0, 0, 1 hours);
    }

    function test_AnImpossibleValueCountsUnlessItIsDoubted() external pure {
        Signal memory signal = _signal("[50, -50, 51, -51, 5]", 4);
        _expect(signal.secondsOutside(2, 8), 4 hours);
        signal.doubtImpossible();
        _expect(signal.secondsOutside(2, 8), 2 hours, 4 hours, 4 hours);
    }

    function test_AStateIsKnownInAShortGapButNotAfterTheLastReading() external pure {
        Signal memory signal = _signal("[1, -1, 1, -1, 0]", 5);
        signal.sensor = Signals.states(90 minutes, 2 hours);
        _expect(signal.secondsWithin(1, 1), 2 hours, 4 hours, 5 hours);
    }

    function test_AnUncertainEndCoversEveryPossibleOne() external pure {
        Signal memory open = _signal("[-9, 30, -40, 12, 3, 0]", 5);
        open.end.least = START + 1 hours;
        (Range memory mean, Range memory outside) = (open.mean(), open.secondsOutside(2, 8));
        _expect(outside, 1 hours, 4 hours, 4 hours);
        for (int256 end = 1; end <= 5; end++) {
            int256 exact = _signal("[-9, 30, -40, 12, 3, 0]", end).mean().estimate;
            require(mean.least <= exact && exact <= mean.most, "mean");
        }
    }

    function test_DistancesMatchTheHaversineFormula() external pure {
        Reading[] memory positions = new Reading[](2);
        positions[0] = Readings.pack(START, Readings.position(52.53e7, 13.43e7), 0);
        positions[1] = Readings.pack(START, Readings.position(-79.94e7, -179.72e7), 0);
        vm.assertApproxEqAbs(Arrivals.distances(positions, Geofence(52.52e7, 13.405e7, 200))[0].value(), Expected.BERLIN_METERS - 200, 1, "Berlin");
        vm.assertApproxEqAbs(Arrivals.distances(positions, Geofence(-80e7, 179.9e7, 1))[1].value(), Expected.DATE_LINE_METERS, 30, "date line");
    }

    /// @dev Returns the arrival within three hours of a vehicle that moves at one meter per second.
    function _arrival(string memory meters, int256 staySeconds) private pure returns (Range memory) {
        Stay memory stay = Tracker(1 hours, 1, staySeconds).firstStay(_hourly(meters), exactly(START), START + 3 hours);
        return stay.arrival;
    }

    function test_AGapHidesAnArrivalOnlyIfItLeavesTimeForTheDetourAndTheStay() external pure {
        int256 end = START + 3 hours;
        _expect(_arrival("[3601, -1, 3600, 0]", 0), end);
        _expect(_arrival("[3600, -1, 3600, 0]", 0), START + 1 hours, end, end);
        _expect(_arrival("[3600, -1, 3600, 0, 0]", 1), end);
        _expect(_arrival("[0, 9, 9, 9, 0]", 0), end + 1);
        _expect(_arrival("[9, 9]", 0), START + 1 hours + 9, end + 1, end + 1);
    }

    function test_AStayAtTheEndOfAPeriodIsProvedByItsFourNeighbors() external pure {
        int256 end = START + 3 hours;
        _expect(_arrival("[9, 9, 9, 0, 0, 0, 0, 0]", 9 hours), end);
        _expect(_arrival("[9, 9, 9, 0, 0, 0, 0]", 9 hours), end, end + 1, end + 1);
    }

    function test_AJumpDoubtsTheStraysOrElseBothOfItsSides() external pure {
        Tracker memory tracker = Tracker(1 hours, 1, 0);
        // An hour allows 3,601 m, and the fixes can be 100 m off.
        require(tracker.believed(_hourly("[9000, 8000, 4299, 4000]"), 0).length == 4, "at the highest speed");
        require(tracker.believed(_hourly("[9000, 8000, 4298, 4000]"), 0).length == 2, "a lasting jump");
        require(tracker.believed(_hourly("[90000, 90001, 1, 2, 3, 4, 5, 6, 7, 8, 90002]"), 0).length == 3, "eight strays");
        require(tracker.believed(_hourly("[90000, 90001, 1, 2, 3, 4, 5, 6, 7, 8, 9, 90002]"), 0).length == 1, "nine strays");
    }

    function test_NearItsReadingsAGapLeavesLessOpen() external pure {
        // In ten hours, a value of 0 can exceed 8 only from the fourth hour to the sixth, and hold for one more step.
        Signal memory signal = _signal("[0, -1, -1, -1, -1, -1, -1, -1, -1, -1, 0]", 10);
        signal.sensor = Sensor(1 hours, 1 days, 2, -50, 50);
        Range memory above = signal.secondsWithin(9, 50);
        // Each end is rounded up to a 24th of the gap.
        require(above.least == 0 && above.most >= 3 hours && above.most <= 3 hours + 2 * 1_501, "time above");
    }

    function test_AReportIsRuledOutOnlyByConsecutiveReadings() external pure {
        int256 end = START + 3 hours;
        _expect(Arrivals.firstReport(_hourly("[7, 1, 7, 7]"), 7, START, end), START + 2 hours);
        _expect(Arrivals.firstReport(_hourly("[1, 1, -1, 7]"), 7, START, end), START + 1 hours, end, end);
        _expect(Arrivals.firstReport(_hourly("[1, 1, 1, 1, 7]"), 7, START, end), end + 1);
        _expect(Arrivals.firstReport(_hourly("[1, 1]"), 7, START, end), START + 1 hours, end + 1, end + 1);
    }

    function test_TheSearchFindsTheGainInNaiveTerms() external {
        Input memory input = _period("", 6 hours, 1);
        input.series[0] = _hourly("[5, 9, 5, 5, 5, 12, 5]");
        vm.assertEq(_largestGain(new NaiveTerms(), input, 0, 30), 30, "gain");
    }
}
