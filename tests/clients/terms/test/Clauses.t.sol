// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Counter} from "pervade/terms/Counters.sol";
import {EventLog} from "pervade/terms/Events.sol";
import {Corner, Polygons} from "pervade/terms/Polygons.sol";
import {Ranges} from "pervade/terms/Ranges.sol";
import {Condition, Sensor, Signal, Signals, Spells} from "pervade/terms/Signals.sol";
import {Tariffs, Window} from "pervade/terms/Tariffs.sol";
import {Usage, Usages} from "pervade/terms/Usages.sol";
import "./Fixture.sol";

/// @dev The parts of the library that custom terms need beyond the templates.
contract ClausesTest is Fixture {
    function _signal(Reading[] memory series, int256 length) private pure returns (Signal memory) {
        return Signal(series, Sensor(1 hours, 0, 0, 0, 9), START, exactly(START + length));
    }

    function _log(Reading[] memory series, int256 length) private pure returns (EventLog memory) {
        return EventLog(Counter(1 hours, 100, 0, 0), series, START, START + length);
    }

    function _usage(Reading[] memory series, int256 length) private pure returns (Usage memory) {
        return Usages.between(Counter(1 hours, 100, 0, 0), series, START, START + length);
    }

    function test_RangesSubtractMultiplyAndDivide() external pure {
        (Range memory a, Range memory b) = (Range(-20, 10, 30), Range(2, 4, 5));
        _expect(a.minus(b), -25, 6, 28);
        _expect(a.times(b), -100, 40, 150);
        _expect(a.over(b), -10, 3, 15);
        _expect(Range(-90, 60, 61).started(60), 0, 1, 2);
    }

    function test_AGapCanJoinOrDivideSpells() external pure {
        Spells memory spells = _signal(_hourly("[0, 5, 0, 5, 5, 5, 0, 5, 5, 0]"), 9 hours).spells(5, 5, 1 hours);
        _expect(spells.count, 2);
        _expect(spells.longestSeconds, 3 hours);
        _expect(spells.excessSeconds, 3 hours);
        spells = _signal(_hourly("[5, 5, 5, 5, -1, 5, 5, 5, 0]"), 8 hours).spells(5, 5, 2 hours);
        _expect(spells.count, 1, 1, 2);
        _expect(spells.longestSeconds, 3 hours, 8 hours, 8 hours);
    }

    function test_ExtremesIncludeAShockWithinOneSecondButNoNeighbor() external pure {
        Reading[] memory series = _hourly("[3, 8, 2, 0, 0]");
        (series[2], series[3]) = (series[1].withValue(2), series[2].withValue(9));
        (Range memory lowest, Range memory highest) = _signal(series, 90 minutes).extremes();
        _expect(lowest, 2);
        _expect(highest, 8);
    }

    function test_ThePeakIsKnownIfAGapHasLessInTotal() external pure {
        Usage memory usage = _usage(_hourly("[1, 11, 91, -1, 121]"), 4 hours);
        _expect(usage.peak(1 hours), 80);
        _expect(usage.intervals(1 hours)[2], 0, 15, 30);
        _expect(usage.intervals(90 minutes)[0], 50);
        _expect(_usage(_hourly("[1, 11]"), 2 hours).peak(1 hours), 10, 10, 101);
    }

    function test_AGapLeavesNoMoreOpenThanTheRatingAllows() external pure {
        // A meter of 43 kW counts 114.25 kWh in three silent hours. A quarter of an hour has room for 10.763, which allows for one more second.
        Usage memory usage = Usages.between(Counter(22 minutes, 43_000, 1, 0), _hourly("[1, -1, -1, 114251]"), START, START + 3 hours);
        _expect(usage.peak(15 minutes), 0, 9_521, 10_763);
        // The other two hours have room for 86.013.
        _expect(usage.intervals(1 hours)[1], 114_250 - 86_013, 38_083, 43_013);
        usage.to = START + 1 hours;
        _expect(usage.quantity(), 114_250 - 86_013, 38_083, 43_013);
    }

    function test_AMissingOrImpossibleEventLeavesTheSumOpen() external pure {
        _expect(_log(_hourly("[7, 10, 20, 30, 40]"), 3 hours).quantity(), 60);
        _expect(_log(_hourly("[7, 10, -1, 30, 40]"), 3 hours).quantity(), 40, 40, 10 + 201);
        _expect(_log(_hourly("[7, 10, 102, 30, 40]"), 3 hours).quantity(), 40, 40, 40 + 101);
        _expect(_log(_hourly("[7, 10, 20]"), 3 hours).quantity(), 30, 30, 30 + 101);
    }

    function test_ASessionThatCanSpanTwoPricesIsNotPricedByItsEnd() external pure {
        // The price falls from 30 to 10 after two hours. The second session ends an hour later.
        EventLog memory log = _log(_hourly("[0, 10, -1, 20]"), 3 hours);
        log.series[2] = Readings.pack(START + 3 hours, 20, 0);
        Window[] memory tariff = Tariffs.spot(_hourly("[30, 30, 10]"), 1 hours, 0, 50, START, START + 3 hours);
        (Range memory cost,) = log.cost(tariff);
        _expect(cost, 10 * 30 + 20 * 10);
        // If a session can take one second longer, it can have begun at the higher price.
        log.limits.maxStepSeconds++;
        (cost,) = log.cost(tariff);
        _expect(cost, 10 * 30 + 20 * 10, 10 * 30 + 20 * 20, 10 * 30 + 20 * 30);
    }

    function test_TwoSignalsCombineAtDifferentTimes() external pure {
        // The second condition holds from 0:40 to 4:40.
        Condition memory other = Condition(_signal(_regular(START, START + 6 hours, 40 minutes, 0, 1), 6 hours), 1, 6);
        _expect(Signals.secondsOfBoth(Condition(_signal(_hourly("[5, 0, 5, 0, 5, 5, 0]"), 6 hours), 5, 5), other), 2 hours);
        _expect(Signals.secondsOfBoth(Condition(_signal(_hourly("[5, 0, -1, 0, 5, 5, 0]"), 6 hours), 5, 5), other), 1 hours, 1 hours, 3 hours);
    }

    function test_ASignalWeightsAConsumption() external pure {
        (Range memory load,) = _usage(_hourly("[1, 11, 31, 61]"), 3 hours).cost(_signal(_hourly("[2, 0, 7, 9]"), 3 hours).asTariff());
        _expect(load, 10 * 2 + 30 * 7);
    }

    function test_APercentileHasTheNearestRank() external pure {
        Range[] memory increases = _usage(_hourly("[1, 51, 61, 91, 111, 151]"), 5 hours).intervals(1 hours);
        _expect(Ranges.percentile(increases, 80), 40);
        _expect(Ranges.percentile(increases, 81), 50);
    }

    function results(Reading[] memory values, Reading[] memory totals) external pure returns (Range[11] memory all) {
        Spells memory spells = _signal(values, 11 hours).spells(3, 9, 90 minutes);
        (all[0], all[1], all[2]) = (spells.count, spells.longestSeconds, spells.excessSeconds);
        (all[3], all[4]) = _signal(values, 11 hours).extremes();
        (all[5],) = _log(values, 10.5 hours).cost(Tariffs.spot(_regular(START, START + 12 hours, 2 hours, -5, 2), 2 hours, -9, 9, 0, 0));
        (all[6], all[7]) = (_usage(totals, 11 hours).peak(100 minutes), _usage(totals, 11 hours).intervals(40 minutes)[7]);
        Signal memory total = Signal(totals, Sensor(1 hours, 0, 0, 0, 2000), START, exactly(START + 11 hours));
        all[8] = Signals.secondsOfBoth(Condition(_signal(values, 11 hours), 3, 7), Condition(total, 100, 400));
        (all[9],) = _usage(totals, 11 hours).cost(_signal(values, 11 hours).asTariff());
        all[10] = Ranges.percentile(_usage(totals, 11 hours).intervals(1 hours), 80);
    }

    function test_EachRangeContainsTheResultOfCompleteReadings() external view {
        (Reading[] memory values, Reading[] memory totals) = (_regular(START, START + 12 hours, 1 hours, 0, 0), _regular(START, START + 12 hours, 1 hours, 1, 0));
        for (uint256 seed = 0; seed < 200; seed++) {
            for (uint256 i = 1; i < values.length; i++) {
                values[i] = values[i].withValue(int256(_random(~seed, i) % 10));
                totals[i] = totals[i].withValue(totals[i - 1].value() + 11 * values[i].value());
            }
            Range[11] memory truth = this.results(values, totals);
            Range[11] memory open = this.results(_lossy(values, seed / 2, seed), _lossy(totals, seed / 2, seed));
            for (uint256 i = 0; i < truth.length; i++) {
                _expect(truth[i], truth[i].estimate);
                require(open[i].least <= truth[i].estimate && truth[i].estimate <= open[i].most, "the range misses the truth");
                require(open[i].least <= open[i].estimate && open[i].estimate <= open[i].most, "the range misses its estimate");
            }
        }
    }

    /// @dev An L at 60° north, across the date line. There, 0.01° are 1,112 m to the north and 556 m to the east.
    function test_APolygonCanBeConcaveAndCrossTheDateLine() external view {
        Corner[] memory site = new Corner[](6);
        (site[0], site[1], site[2]) = (Corner(60e7, 179.98e7), Corner(60e7, -179.98e7), Corner(60.02e7, -179.98e7));
        (site[3], site[4], site[5]) = (Corner(60.02e7, 180e7), Corner(60.04e7, 180e7), Corner(60.04e7, 179.98e7));
        Polygons.check(site);
        int64[3][6] memory cases = [
            [int64(60.01e7), -179.99e7, 0], [int64(60.02e7), 179.99e7, 0], [int64(60.03e7), -179.99e7, 556],
            [int64(59.99e7), 179.97e7, 1_243], [int64(60.04e7), 179.97e7, 556], [int64(0), 0, 100_000]
        ];
        Reading[] memory track = new Reading[](60);
        for (uint256 i = 0; i < 60; i++) track[i] = Readings.pack(START, Readings.position(cases[i % 6][0], cases[i % 6][1]), 0);
        Reading[] memory meters = Polygons.distances(track, site);
        for (uint256 i = 0; i < 6; i++) vm.assertApproxEqAbs(meters[i].value(), cases[i][2], 1, "meters");

        Corner[] memory largest = new Corner[](Polygons.CORNERS_MAX);
        for (uint256 i = 0; i < largest.length; i++) largest[i] = site[i % 6];
        Polygons.check(largest);
        uint256 gas = gasleft();
        Polygons.distances(track, largest);
        require(gas - gasleft() < 20_000 * track.length, "the largest polygon leaves too little gas");
    }
}
