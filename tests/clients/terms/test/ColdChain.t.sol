// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Geofence} from "pervade/terms/Arrivals.sol";
import {Sensor, Signal} from "pervade/terms/Signals.sol";
import {ColdChainTerms} from "pervade/terms/templates/ColdChainTerms.sol";
import "./Fixture.sol";

/// @dev Medicine at 2 to 8 °C, for 2,000.00. A logger with two probes reports every 5 minutes, and arrives after 20 of 24 hours.
contract ColdChainTest is Fixture {
    int256 private constant PRICE = 200_000;
    int256 private constant TOLERANCE = PRICE / 200;
    ITerms private terms;

    function setUp() external {
        terms = vm.deployCode("ColdChainTerms.sol");
    }

    function _parameters() private pure returns (ColdChainTerms.Parameters memory p) {
        (p.price, p.low, p.high, p.allowedSeconds, p.penaltyPerHour) = (PRICE, 200, 800, 30 minutes, 10_000);
        (p.meanLimit, p.meanPenalty, p.freezing, p.frozenSeconds, p.latePenalty) = (800, 50_000, 0, 15 minutes, 20_000);
        (p.destination, p.maxMetersPerSecond) = (Geofence(52.52e7, 13.405e7, 200), 35);
        p.staySeconds = 10 minutes;
        p.forgivenSeconds = 10 minutes;
        p.forgivenLossPercent = 2;
        p.maxWarmingPerHour = 24_000;
        p.probe = Sensor(450, 1 hours, 1_200, -3_000, 5_000);
    }

    /// @dev Returns the longitude of a fix, which has a little noise.
    function _east(uint256 i) private pure returns (int64) {
        return 13.405e7 + int64(uint64(i % 3));
    }

    /// @dev The second probe has a spell that peaks at `peak` above its usual temperature.
    function _trip(int256 peak) private pure returns (Input memory input) {
        input = _period(abi.encode(_parameters()), 1 days, 3);
        for (uint256 source = 0; source < 3; source++) input.series[source] = new Reading[](289);
        for (int256 i = 0; i < 289; i++) {
            (int256 time, int256 spell) = (START + i * 5 minutes, peak - 50 * (i < 100 ? 100 - i : i - 100));
            input.series[0][uint256(i)] = Readings.pack(time, Readings.position(int64(52.52e7 - (i < 240 ? 240 - i : int256(0)) * 0.05e7), _east(uint256(i))), 0);
            input.series[1][uint256(i)] = Readings.pack(time, 500, 0);
            input.series[2][uint256(i)] = Readings.pack(time, 450 + _noise(i) % 40 + (spell > 0 ? spell : int256(0)), 0);
        }
    }

    function _set(Input memory input, uint256 from, uint256 to, int256 value) private pure returns (Input memory) {
        for (uint256 i = from; i < to; i++) input.series[1][i] = input.series[1][i].withValue(value);
        return input;
    }

    function _lose(Input memory input, int256 from, int256 to) private pure returns (Input memory) {
        for (uint256 source = 0; source < 3; source++) input.series[source] = _without(input.series[source], START + from, START + to);
        return input;
    }

    /// @dev Loses the first three fixes, which is as late as a tracker may be.
    function _withLateTracker(Input memory input) private pure returns (Input memory) {
        input.series[0] = _without(input.series[0], START, START + 10 minutes);
        return input;
    }

    function _pay(Input memory input) private view returns (Range memory) {
        return _evaluate(terms, input).amount;
    }

    function test_AWarmSpellMatchesTheIndependentCalculation() external view {
        Input memory input = _trip(1_500);
        Bill memory bill = _evaluate(terms, input);
        _expect(bill.amount, Expected.TRIP_PAY);
        vm.assertEq(bill.lines[2].quantity, Expected.TRIP_KINETIC_MEAN * 1e16, "mean kinetic temperature");
        _expect(Signal(input.series[2], _parameters().probe, START, exactly(START + 20 hours)).mean(), Expected.TRIP_MEAN);
        _measure(terms, input);
    }

    function test_TheLimitsThemselvesCostNothing() external view {
        _expect(_pay(_set(_trip(0), 0, 289, 800)), PRICE);
        _expect(_pay(_set(_set(_trip(0), 0, 289, 800), 10, 16, 900)), PRICE - 50_000);
        _expect(_pay(_set(_trip(0), 10, 17, 801)), PRICE - 833);
        _expect(_pay(_set(_trip(0), 10, 13, 0)), PRICE);
        _expect(_pay(_set(_trip(0), 10, 14, 0)), 0);
    }

    function test_JitterDoesNotDecideWhetherALoadIsFrozen() external view {
        Input memory input = _set(_trip(0), 10, 13, 0);
        input.series[1][13] = Readings.pack(START + 65 minutes + 29, 500, 0);
        _expect(_pay(input), PRICE);
        input.series[1][13] = Readings.pack(START + 65 minutes + 30, 500, 0);
        _expect(_pay(input), 0);
    }

    function test_AFrozenLoadEarnsNothing() external view {
        _expect(_pay(_set(_trip(0), 0, 289, -2_000)), 0);
    }

    function test_AProbesErrorCodeHoldsThePay() external view {
        // The first probe fails for an hour, or until the end.
        _expect(_pay(_set(_trip(0), 10, 22, -12_700)), 0, 0, PRICE);
        _expect(_pay(_set(_trip(0), 10, 289, -12_700)), 0, 0, PRICE);
    }

    function test_ALoadThatCoolsBeyondTheProbesLimitEarnsNothing() external view {
        Input memory input = _trip(0);
        for (uint256 i = 0; i < 50; i++) _set(input, 10 + i, 289, 500 - 100 * int256(i));
        _expect(_pay(input), 0);
    }

    function test_TheArrivalCompletesTheTrip() external view {
        _expect(_pay(_set(_trip(0), 240, 289, 2_500)), PRICE);
        int256 proof = 20 hours + 10 minutes;
        Bill memory bill = _evaluate(terms, _lose(_trip(0), proof + 1, 1 days));
        _expect(bill.amount, PRICE);
        require(bill.completedAt == START + proof && _evaluate(terms, _lose(_trip(0), proof, 1 days)).completedAt == 0, "complete");
        Input memory late = _trip(0);
        // The last report outside is 5,359 m from the fence, which takes 154 s at the highest speed.
        late.end = START + 20 hours - 5 minutes + 154;
        _expect(_pay(late), PRICE);
        vm.assertEq(_largestGain(terms, late, 0, 12), 0, "gain");
        late.end--;
        _expect(_pay(late), 0, 0, PRICE - 20_000);
    }

    /// @dev A cold trip with an origin. Each character of `route` is 25 minutes, or five readings. Its digit is the truck's place:
    /// 0 is the origin, 2 is the destination 11 km north of it, and 1 is halfway. The truck stays at the last place.
    /// @param leavesAtOnce Whether only the first fix is at the origin, and the rest of the first character is halfway.
    function _route(bytes memory route, bool leavesAtOnce) private pure returns (Input memory input) {
        ColdChainTerms.Parameters memory p = _parameters();
        p.origin = Geofence(52.42e7, 13.405e7, 200);
        input = _trip(0);
        input.parameters = abi.encode(p);
        // Fixes after the end show that a parked truck did not leave in the last second.
        input.end -= 20 minutes;
        for (uint256 i = 0; i < 289; i++) {
            int64 place = int64(uint64(uint8(route[i / 5 < route.length ? i / 5 : route.length - 1]) - 48));
            if (leavesAtOnce && i > 0 && i < 5) place = 1;
            input.series[0][i] = input.series[0][i].withValue(Readings.position(52.42e7 + place * 0.05e7, _east(i)));
        }
    }

    function test_AReturnToTheDepotDoesNotUndoADelivery() external view {
        _expect(_pay(_route("01210", true)), PRICE);
        _expect(_pay(_withLateTracker(_route("01210", true))), PRICE);
        // The empty truck is warm on its way back.
        _expect(_pay(_set(_route("01210", true), 15, 289, 2_000)), PRICE);
        // Controls: the truck stops before it leaves, does not return, or returns without a delivery.
        _expect(_pay(_route("01210", false)), PRICE);
        _expect(_pay(_route("012", true)), PRICE);
        _expect(_pay(_route("01110", true)), 0);
    }

    function test_ASecondTripDoesNotHideAFrozenFirstOne() external view {
        _expect(_pay(_set(_route("0121012", true), 3, 8, -100)), 0);
        // Controls: nothing freezes, or only the second load does.
        _expect(_pay(_route("0121012", true)), PRICE);
        _expect(_pay(_set(_route("0121012", true), 25, 30, -100)), PRICE);
    }

    function test_ALateLoggerLeavesOpenWhichOfTwoTripsCounts() external view {
        // The truck is first seen at the destination. It may have come from the origin, or have waited there for its job.
        Range memory pay = _pay(_withLateTracker(_set(_route("221012", false), 20, 25, -100)));
        require(pay.least == 0 && pay.most == PRICE, "either trip");
        // Control: the first fixes show that it waited.
        _expect(_pay(_set(_route("221012", false), 20, 25, -100)), 0);
    }

    function test_ABreachBetweenTwoDeparturesIsHeld() external view {
        // The truck may be empty or loaded in that time. An hour at 9 degrees is 30 minutes beyond the allowance, at 100.00 per hour.
        _expect(_pay(_set(_route("01110012", false), 6, 18, 900)), PRICE - 5_000, PRICE, PRICE);
        _expect(_pay(_set(_route("01110012", false), 6, 18, -100)), 0, PRICE, PRICE);
        _expect(_pay(_set(_route("01110012", true), 6, 18, -100)), 0, PRICE, PRICE);
        // Controls: no breach, one after the last departure, one without a return, and one before the only departure.
        _expect(_pay(_route("01110012", false)), PRICE);
        _expect(_pay(_set(_route("01110012", false), 30, 35, -100)), 0);
        _expect(_pay(_set(_route("01111112", false), 6, 18, -100)), 0);
        _expect(_pay(_set(_route("00000012", false), 6, 18, -100)), PRICE);
    }

    function test_ThreePossibleStartsFitTheGasLimit() external view {
        // The truck returns to the origin, and a later gap can hide another stop there.
        Input memory input = _route("00100111111111111111111111111111111111111111111112", false);
        input.series[0] = _without(input.series[0], START + 150 minutes, START + 180 minutes);
        // Half of the limit leaves room for any number of probes.
        _expect(terms.evaluate{gas: 15_000 * 3 * 289}(input).amount, PRICE);
    }

    function test_LosingOnePercentOfTheReadingsHoldsNothing() external view {
        _requireLittleHeld(terms, _trip(0));
        _requireLittleHeld(terms, _route("0011111111111111111111111111112", false));
    }

    function test_AReceiverGainsNothingByWithholdingTheHandover() external view {
        (Input memory input, ColdChainTerms.Parameters memory p) = (_set(_trip(0), 200, 289, 2_500), _parameters());
        p.handover = "shipment 7";
        (input.parameters, input.series[0]) = (abi.encode(p), new Reading[](0));
        vm.assertEq(_pay(input).most, PRICE, "withheld");
        input.series[0] = new Reading[](1);
        input.series[0][0] = Readings.pack(START + 16 hours, Readings.text("shipment 7"), 0);
        _expect(_pay(input), PRICE);
    }

    function test_MessagesThatAreNumberedByTheClockEarnFullPay() external view {
        Input memory input = _trip(0);
        for (uint256 i = 0; i < 3 * 289; i++) input.series[i % 3][i / 3] = input.series[i % 3][i / 3].with(Readings.AFTER_GAP);
        _expect(_pay(input), PRICE);
    }

    function test_ALostMessageOrARebootCostsNothing() external view {
        for (int256 time = 0; time <= 20 hours; time += 10 hours) _expect(_pay(_lose(_trip(0), time, time)), PRICE);
        _expect(_pay(_lose(_trip(0), 5 hours, 5 hours + 5 minutes)), PRICE);
        // Four readings in a row fit the allowance, but can decide the mean.
        _expect(_pay(_lose(_trip(0), 5 hours, 5 hours + 15 minutes)), PRICE - 50_000, PRICE, PRICE);
    }

    function test_AnOutageHoldsThePayUntilTheBacklogArrives() external view {
        Range memory pay = _pay(_lose(_trip(0), 2 hours, 1 days));
        require(pay.least == 0 && pay.most == PRICE, "an outage");
        pay = _pay(_lose(_trip(0), 0, 1 days));
        require(pay.least == 0 && pay.most == PRICE, "silence");
        _expect(_pay(_trip(0)), PRICE);
    }

    function test_HidingAnHourAt25DegreesReleasesNoMoreThanReportingIt() external view {
        Input memory input = _set(_trip(0), 60, 72, 2_500);
        int256 reported = _pay(input).estimate;
        (int256 due, int256 held) = _evaluate(terms, _lose(input, 5 hours, 6 hours - 1)).split(TOLERANCE);
        require(reported < PRICE && due <= reported && reported <= due + held, "hiding pays");
    }

    /// @dev Returns the pay of a cold trip whose logger loses messages, jitters by 3 s, drifts and reboots.
    function imperfectTrip(uint256 percent, uint256 seed) external view returns (int256 due, int256 held) {
        Input memory input = _trip(0);
        for (uint256 source = 0; source < 3; source++) {
            Reading[] memory series = input.series[source];
            for (uint256 i = 0; i < series.length; i++) {
                int256 offset = int256(_random(~seed, i) % 7 + i / 30) - 3;
                series[i] = Readings.pack(series[i].time() + offset, series[i].value(), i == seed * 7 % 240 ? Readings.AFTER_GAP : 0);
            }
            input.series[source] = _lossy(series, percent, seed);
        }
        return _evaluate(terms, input).split(TOLERANCE);
    }

    function test_AnImperfectLoggerEarnsFullPay() external view {
        for (uint256 seed = 0; seed < 30; seed++) {
            (int256 due, int256 held) = this.imperfectTrip([1, 3, 10][seed % 3], seed);
            // A tenth of the readings is beyond the budget, and looks like a warm spell in every hour.
            require(due + held == PRICE && (held == 0 || (seed % 3 == 2 && due > PRICE / 2)), "an honest carrier loses");
        }
    }

    function _withoutBudget(Input memory input) private pure returns (Input memory) {
        ColdChainTerms.Parameters memory p = _parameters();
        p.forgivenSeconds = 0;
        p.forgivenLossPercent = 0;
        input.parameters = abi.encode(p);
        return input;
    }

    function test_DroppingReadingsGainsAtMostTheToleranceAndTheForgivenGaps() external view {
        vm.assertEq(_largestGain(terms, _withoutBudget(_trip(1_700)), 0, 48), 0, "without a tolerance");
        require(_largestGain(terms, _withoutBudget(_trip(600)), TOLERANCE, 48) <= TOLERANCE, "with a tolerance");
        // Ten minutes and four single readings are worth 50.00.
        require(_largestGain(terms, _trip(600), TOLERANCE, 48) <= TOLERANCE + 5_000, "with a budget");
    }

    function test_RefusesAProbeWhoseRangeMakesEveryGapHarmless() external {
        ColdChainTerms.Parameters memory p = _parameters();
        p.probe.highest = p.high;
        vm.expectRevert("the probe must reach beyond all limits");
        terms.evaluate(_period(abi.encode(p), 1 days, 3));
    }
}
