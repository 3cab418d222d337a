// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Input} from "./ITerms.sol";
import {Change, Tariffs, Window} from "./Tariffs.sol";

/// @title The billed time as a part of its period, and in the offer's local days and hours
/// @notice A local day has 23 or 25 hours when daylight saving time starts or ends.
library Calendar {
    /// @notice Returns the part of a charge per period that is due for the billed time. The parts of a period add up to the charge exactly.
    function prorated(Input memory input, int256 amount) internal pure returns (int256) {
        return amount * input.end / input.periodSeconds - amount * input.start / input.periodSeconds;
    }

    /// @notice Returns the seconds since midnight that local clocks show at a time.
    function secondOfDay(Input memory input, int256 time) internal pure returns (int256) {
        (int256 offset,) = Tariffs.lookUp(input.utcOffsets, time, time);
        return (time + offset) % 1 days;
    }

    /// @notice Returns the local day of the week at a time, from 0 for Monday to 6 for Sunday.
    function weekday(Input memory input, int256 time) internal pure returns (int256) {
        (int256 offset,) = Tariffs.lookUp(input.utcOffsets, time, time);
        return (time + offset + Tariffs.EPOCH_WEEKDAY) % 1 weeks / 1 days;
    }

    /// @notice Returns the end of the local day that has the second after a time, or the end of the billed time if that is earlier.
    function endOfDay(Input memory input, int256 time) internal pure returns (int256) {
        (int256 offset, int256 change) = Tariffs.lookUp(input.utcOffsets, time, input.end);
        int256 midnight = ((time + offset) / 1 days + 1) * 1 days;
        // Clocks can also change at midnight, and then skip it or return to the same day.
        while (change <= midnight - offset && change < input.end) {
            time = change;
            (offset, change) = Tariffs.lookUp(input.utcOffsets, time, input.end);
        }
        return Math.min(Math.max(midnight - offset, time), input.end);
    }

    /// @notice Returns the billed time as windows whose price is 1 within the local hours of each day, and 0 outside them.
    /// @param opens The second of the day at which the hours start. They include midnight if it is after `closes`.
    function dailyHours(Input memory input, int256 opens, int256 closes) internal pure returns (Window[] memory) {
        require(opens >= 0 && opens < 1 days && closes > 0 && closes <= 1 days && opens != closes, "the hours must be two different times of a day");
        int256 atMidnight = opens > closes ? int256(1) : int256(0);
        Change[] memory changes = new Change[](3);
        changes[0] = Change(0, atMidnight);
        changes[1] = Change(Math.min(opens, closes), 1 - atMidnight);
        changes[2] = Change(Math.max(opens, closes), atMidnight);
        return Tariffs.timeOfUse(changes, 1 days, input.utcOffsets, input.start, input.end);
    }
}
