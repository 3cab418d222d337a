// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Calendar} from "pervade/terms/Calendar.sol";
import {Window} from "pervade/terms/Tariffs.sol";
import "./Fixture.sol";

contract CalendarTest is Fixture {
    /// @dev Sunday, October 25, 2026 starts in Berlin. Its clocks go back from 03:00 to 02:00.
    int256 private constant SUNDAY = START + 24 days;

    function test_TheDayOnWhichClocksGoBackHas25Hours() external pure {
        Input memory input = _period("", 31 days, 0);
        vm.assertEq(Calendar.endOfDay(input, SUNDAY - 1), SUNDAY, "Saturday");
        vm.assertEq(Calendar.endOfDay(input, SUNDAY), SUNDAY + 25 hours, "Sunday");
        vm.assertEq(Calendar.endOfDay(input, input.end - 1), input.end, "the end of the billed time");
        require(Calendar.weekday(input, SUNDAY + 25 hours - 1) == 6 && Calendar.weekday(input, SUNDAY + 25 hours) == 0, "weekday");
        require(Calendar.secondOfDay(input, SUNDAY + 2 hours) == 2 hours && Calendar.secondOfDay(input, SUNDAY + 3 hours) == 2 hours, "twice");
        input.utcOffsets = new Change[](0);
        vm.assertEq(Calendar.endOfDay(input, SUNDAY), SUNDAY + 2 hours, "UTC");
    }

    function test_ClocksCanChangeAtMidnight() external pure {
        Input memory input = _period("", 31 days, 0);
        input.utcOffsets[1] = Change(SUNDAY, 1 hours);
        vm.assertEq(Calendar.endOfDay(input, SUNDAY - 1 days), SUNDAY + 1 hours, "back to 23:00");
        input.utcOffsets[1] = Change(SUNDAY, 3 hours);
        vm.assertEq(Calendar.endOfDay(input, SUNDAY - 1 days), SUNDAY, "on to 01:00");
        vm.assertEq(Calendar.endOfDay(input, SUNDAY), SUNDAY + 23 hours, "the short day");
    }

    function test_ANightFrom22To6CanHaveNineHours() external pure {
        Input memory input = _period("", 0, 0);
        (input.start, input.end) = (SUNDAY - 12 hours, SUNDAY + 12 hours);
        Window[] memory windows = Calendar.dailyHours(input, 22 hours, 6 hours);
        int256 night;
        for (uint256 i = 1; i < windows.length; i++) night += windows[i].low * (windows[i].end - windows[i - 1].end);
        require(windows[0].low == 0 && windows[0].end == SUNDAY - 2 hours, "the evening");
        vm.assertEq(night, 9 hours, "the night");
    }

    function test_ThePartsOfAPeriodAddUpToItsCharge() external pure {
        Input memory input = _period("", 31 days, 0);
        int256 sum;
        // Each seventh of 9.50 is 1.357, so rounding each part would give 9.52.
        for (int256 i = 0; i < 7; i++) {
            (input.start, input.end) = (START + i * 31 days / 7, START + (i + 1) * 31 days / 7);
            int256 part = Calendar.prorated(input, 9_50);
            require(part == 1_35 || part == 1_36, "a part");
            sum += part;
        }
        vm.assertEq(sum, 9_50, "sum");
    }
}
