// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {DailyAllowanceTerms} from "pervade/examples/DailyAllowanceTerms.sol";
import {DetentionTerms, Geofence} from "pervade/examples/DetentionTerms.sol";
import {Sensor, SpotCheckTerms} from "pervade/examples/SpotCheckTerms.sol";
import {Counter, TakeOrPayTerms} from "pervade/examples/TakeOrPayTerms.sol";
import "./Fixture.sol";

/// @dev The examples of custom terms, with amounts that are calculated by hand.
contract ExamplesTest is Fixture {
    function test_EachStayHasItsOwnFreeTime() external {
        ITerms terms = vm.deployCode("DetentionTerms.sol");
        Input memory input = _period(abi.encode(DetentionTerms.Parameters(60_00, 600_00, 110 minutes, Geofence(52e7, 13e7, 300), 90 minutes)), 1 days, 1);
        Reading[] memory track = input.series[0] = _regular(START, START + 1 days, 1 hours, Readings.position(53e7, 13e7), 0);
        // The stays take one hour and three, which is 70 minutes too long.
        for (uint256 i = 4; i < 9; i++) if (i != 5) track[i] = track[i].withValue(Readings.position(52e7, 13e7));
        _expect(_evaluate(terms, input).amount, 75_00);
        require(_largestGain(terms, input, 0, 60) == 0, "withholding gains");
    }

    /// @dev Returns a day with a fix every six minutes. The truck is at the dock from 04:00 to 09:00, and otherwise 5.6 km away.
    function _dockDay() private pure returns (Input memory input) {
        input = _period(abi.encode(DetentionTerms.Parameters(60_00, 600_00, 2 hours, Geofence(52e7, 13e7, 300), 9 minutes)), 1 days, 1);
        Reading[] memory track = input.series[0] = _regular(START, START + 1 days, 6 minutes, Readings.position(52.05e7, 13e7), 0);
        for (uint256 i = 40; i < 90; i++) track[i] = track[i].withValue(Readings.position(52e7, 13e7));
    }

    function test_ALostOrStrayPositionAtTheDockGivesNoNewFreeTime() external {
        ITerms terms = vm.deployCode("DetentionTerms.sol");
        int256[3] memory strays = [Readings.position(52.005e7, 13e7), Readings.position(57e7, 13e7), Readings.position(0, 0)];
        for (uint256 i = 0; i < strays.length; i++) {
            Input memory stray = _dockDay();
            stray.series[0][60] = stray.series[0][60].withValue(strays[i]);
            _expect(_evaluate(terms, stray).amount, 180_00);
        }
        Input memory input = _dockDay();
        input.series[0] = _without(input.series[0], START + 6 hours, START + 6 hours + 18 minutes);
        _expect(_evaluate(terms, input).amount, 180_00);
        // After more than half an hour, the truck can have left and returned.
        input.series[0] = _without(input.series[0], START + 6 hours, START + 6 hours + 24 minutes);
        _expect(_evaluate(terms, input).amount, 30_00, 180_00, 180_00);
    }

    function test_AStalePositionAtTheDockEarnsNoDetention() external {
        // The truck is 110 km away before and after the same five hours.
        Input memory input = _dockDay();
        Reading[] memory track = input.series[0];
        for (uint256 i = 0; i < track.length; i++) if (i < 40 || i >= 90) track[i] = track[i].withValue(Readings.position(53e7, 13e7));
        Range memory amount = _evaluate(vm.deployCode("DetentionTerms.sol"), input).amount;
        require(amount.least == 0 && amount.estimate == 0 && amount.most > 0, "the fee is not held");
    }

    function test_InaccuratePositionsAtTheDockEarnNoDetention() external {
        ITerms terms = vm.deployCode("DetentionTerms.sol");
        Input memory input = _dockDay();
        Reading[][] memory both = new Reading[][](2);
        (both[0], both[1]) = (input.series[0], _regular(START, START + 1 days, 6 minutes, 300, 0));
        input.series = both;
        _expect(_evaluate(terms, input).amount, 180_00);
        both[1] = _regular(START, START + 1 days, 6 minutes, 2_000, 0);
        Range memory amount = _evaluate(terms, input).amount;
        require(amount.least == 0 && amount.most >= 180_00, "the fee is not held");
    }

    /// @dev Returns the days from Friday, October 23 to the Monday after the clocks go back. The meter draws 4 kW from 07:00 to 09:00 UTC.
    function _longWeekend() private pure returns (Input memory input) {
        input = _period(abi.encode(DailyAllowanceTerms.Parameters(20_00, 50, 1_000, 9 hours, 17 hours, Counter(22 minutes, 10_000, 1, 0))), 97 hours, 1);
        (input.start, input.end) = (START + 22 days, START + 22 days + 97 hours);
        Reading[] memory meter = input.series[0] = _regular(input.start - 1 hours, input.end + 1 hours, 15 minutes, 1, 0);
        for (uint256 i = 1; i < meter.length; i++) {
            int256 second = meter[i].time() % 1 days;
            meter[i] = meter[i].withValue(meter[i - 1].value() + (second > 7 hours && second <= 9 hours ? int256(1_000) : int256(0)));
        }
    }

    function test_PeakHoursFollowTheLocalClock() external {
        ITerms terms = vm.deployCode("DailyAllowanceTerms.sol");
        // The peak hours start at 07:00 UTC on Friday, and at 08:00 on Monday. So 8 - 1 and 4 - 1 kWh cost 0.50 each.
        _expect(_evaluate(terms, _longWeekend()).amount, 25_00);
        require(_largestGain(terms, _longWeekend(), 0, 30) == 0, "withholding gains");
        _requireLittleHeld(terms, _longWeekend());
    }

    function test_HalfAPeriodHasHalfTheMinimum() external {
        bytes memory parameters = abi.encode(TakeOrPayTerms.Parameters(20, 48_000, Counter(90 minutes, 10_000, 1, 0)));
        Input memory input = _onePeriod(parameters, START, START + 12 hours, _regular(START, START + 12 hours, 1 hours, 1, 0));
        input.periodSeconds = 1 days;
        _expect(_evaluate(vm.deployCode("TakeOrPayTerms.sol"), input).amount, 4_80);
    }

    function test_AShortfallIsMadeUpLater() external {
        ITerms terms = vm.deployCode("TakeOrPayTerms.sol");
        Input memory input = _period(abi.encode(TakeOrPayTerms.Parameters(20, 48_000, Counter(90 minutes, 10_000, 1, 0))), 1 days, 1);
        // The days have 24, 60 and 96 kWh, so the last one makes up 12.
        int256[3] memory watts = [int256(1000), 2500, 4000];
        for (uint256 day = 0; day < 3; day++) {
            int256 start = START + int256(day) * 1 days;
            (input.index, input.start, input.end, input.isLast) = (day, start, start + 1 days, day == 2);
            input.series[0] = _regular(start, input.end, 1 hours, 1, watts[day]);
            Bill memory bill = _evaluate(terms, input);
            _expect(bill.amount, day < 2 ? int256(9_60) : int256(16_80));
            if (day < 2) input.carry = bill.carry;
        }
        require(_largestGain(terms, input, 0, 60) == 0, "withholding gains");
        input.carry = "";
        _expect(_evaluate(terms, input).amount, 9_60, 19_20, 19_20);
    }

    function _checks(int256 length) private pure returns (Input memory input) {
        input = _period(abi.encode(SpotCheckTerms.Parameters(100_00, 10, 26_00, 6_00, 1 hours, Sensor(15 minutes, 0, 0, -30_00, 50_00))), length, 2);
        input.series[0] = _regular(START + 30 minutes, input.end, 1 hours, 27_00, 0);
        // The outdoor temperature reaches 33 °C after five hours.
        input.series[1] = _regular(START, input.end, 10 minutes, 32_70, 1);
    }

    function test_AHotDayExcusesAWarmRoom() external {
        ITerms terms = vm.deployCode("SpotCheckTerms.sol");
        _expect(_evaluate(terms, _checks(8 hours)).amount, 99_50);
        require(_largestGain(terms, _checks(8 hours), 0, 60) == 0, "withholding gains");
    }

    function test_LosingOnePercentOfTheReadingsHoldsLessThanOnePercent() external {
        _requireLittleHeld(vm.deployCode("DetentionTerms.sol"), _dockDay());
        _requireLittleHeld(vm.deployCode("SpotCheckTerms.sol"), _checks(2 days));
        bytes memory parameters = abi.encode(TakeOrPayTerms.Parameters(20, 48_000, Counter(22 minutes, 10_000, 1, 0)));
        Reading[] memory meter = _regular(START - 1 hours, START + 25 hours, 15 minutes, 1, 1_000);
        _requireLittleHeld(vm.deployCode("TakeOrPayTerms.sol"), _onePeriod(parameters, START, START + 1 days, meter));
    }

    function test_ASignalForEachHourOfAMonthFitsTheGasLimit() external {
        Input memory input = _checks(31 days);
        uint256 limit = 10_000_000 + 30_000 * (input.series[0].length + input.series[1].length);
        _expect(vm.deployCode("SpotCheckTerms.sol").evaluate{gas: limit}(input).amount, 99_50);
    }
}
