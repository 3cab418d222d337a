// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {NAME} from "../src/NAME.sol";
import {Input} from "../src/pervade/terms/ITerms.sol";
import {Reading, Readings} from "../src/pervade/terms/Readings.sol";
import {Sensor} from "../src/pervade/terms/Signals.sol";
import {TermsTest} from "../src/pervade/terms/TermsTest.sol";

contract NAMEBillsTest is TermsTest {
    int256 private constant START = 1_767_225_600;
    int256 private constant TOLERANCE = 20;
    NAME private terms = new NAME();

    function test_twoColdHoursCostTheirRebate() public view {
        (int256 due, int256 held) = _evaluate(terms, _day()).split(TOLERANCE);
        require(due == 34_00 && held == 0, "the bill must be 40.00 less two times 3.00");
    }

    function test_hidingTheColdHoursHoldsTheirRebate() public view {
        Input memory input = _day();
        input.series[0] = _without(input.series[0], START + 6 hours, START + 7 hours);
        (int256 due, int256 held) = _evaluate(terms, input).split(TOLERANCE);
        require(due == 31_00 && held == 9_00, "the three hours between the remaining readings must be held");
    }

    function test_withholdingGainsAtMostTheTolerance() public view {
        require(_largestGain(terms, _day(), TOLERANCE, 100) <= TOLERANCE, "a party gains from missing readings");
    }

    function test_anHonestSensorThatLosesOnePercentHasLittleHeld() public view {
        require(_medianHeld(terms, _day(), TOLERANCE, 1, 21) < 34, "the median day holds 1% of its bill or more");
    }

    /// @dev Returns a day with hourly readings of 21 °C, and of 19.5 °C at 06:00 and 07:00.
    function _day() private pure returns (Input memory input) {
        Sensor memory sensor = Sensor({maxStepSeconds: 90 minutes, shortGapSeconds: 2 hours, maxChangePerHour: 2_00, lowest: 0, highest: 40_00});
        input.parameters = abi.encode(NAME.Parameters({fee: 40_00, rebatePerHour: 3_00, minimum: 20_00, sensor: sensor}));
        (input.start, input.end, input.periodSeconds, input.isLast) = (START, START + 1 days, 1 days, true);
        input.series = new Reading[][](1);
        input.series[0] = new Reading[](25);
        for (int256 hour = 0; hour <= 24; hour++) {
            input.series[0][uint256(hour)] = Readings.pack(START + hour * 1 hours, hour == 6 || hour == 7 ? int256(19_50) : int256(21_00), 0);
        }
    }
}
