// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Reading, Readings} from "./Readings.sol";

/// @notice A price that applies from the end of the previous window until `end`. `low` and `high` differ if it is unknown.
struct Window {
    int256 end;
    int256 low;
    int256 estimate;
    int256 high;
}

/// @notice A value that applies from a time until the next change.
struct Change {
    int256 from;
    int256 value;
}

/// @title Prices over time
/// @notice A tariff is a list of windows in UTC, so a day can have 23 or 25 hours.
library Tariffs {
    /// @dev The time from the Monday before the Unix epoch to the epoch.
    int256 internal constant EPOCH_WEEKDAY = 3 days;

    /// @notice Returns a tariff with one price for all time.
    function flat(int256 price) internal pure returns (Window[] memory tariff) {
        tariff = new Window[](1);
        tariff[0] = Window(type(int256).max, price, price, price);
    }

    /// @notice Reverts unless changes start at zero and ascend below a limit.
    function check(Change[] memory changes, int256 limit) internal pure {
        require(changes.length > 0 && changes[0].from == 0, "the first change must be from 0");
        for (uint256 i = 1; i < changes.length; i++) {
            require(changes[i].from > changes[i - 1].from && changes[i].from < limit, "changes must ascend within their cycle");
        }
    }

    /// @notice Returns a tariff that repeats in local time.
    /// @param prices The prices by the second of the cycle. A day starts at midnight, and a week on Monday.
    /// @param offsets The seconds by which local time is ahead of UTC, by Unix time. Without any, local time is UTC.
    function timeOfUse(Change[] memory prices, int256 cycleSeconds, Change[] memory offsets, int256 from, int256 to)
        internal pure returns (Window[] memory tariff)
    {
        if (prices.length == 1) return flat(prices[0].value);
        tariff = _reserve((uint256((to - from) / cycleSeconds) + 2 * offsets.length + 2) * prices.length);
        uint256 count;
        while (from < to) {
            (int256 offset, int256 end) = lookUp(offsets, from, to);
            int256 second = (from + offset + EPOCH_WEEKDAY) % cycleSeconds;
            Window memory window;
            tariff[count++] = window;
            (window.low, window.end) = lookUp(prices, second, cycleSeconds);
            window.high = window.estimate = window.low;
            from = window.end = Math.min(end, from + window.end - second);
        }
        _truncate(tariff, count);
    }

    /// @notice Returns the tariff of published prices up to `to`. Each applies for `slotSeconds` from the time of its reading.
    /// A price that is missing or in conflict can be anything from `floor` to `cap`, which also limit the others.
    /// Its estimate is the mean of the others, or else as near to zero as the limits allow.
    /// Prices may overlap only outside the time from `from` to `to`, where a market can have other slots.
    function spot(Reading[] memory prices, int256 slotSeconds, int256 floor, int256 cap, int256 from, int256 to)
        internal pure returns (Window[] memory tariff)
    {
        tariff = _reserve(2 * prices.length + 1);
        (uint256 count, int256 covered) = (0, 0);
        (int256 sum, int256 known) = (0, 0);
        for (uint256 i = 0; i < prices.length; i++) {
            Reading reading = prices[i];
            if (reading.has(Readings.CONFLICT)) continue;
            int256 time = reading.time();
            if (time > covered) {
                tariff[count++] = Window(time, floor, 0, cap);
            } else if (time < covered) {
                require(time <= from || time >= to, "prices overlap; lower their slot");
                tariff[count - 1].end = time;
            }
            int256 price = Math.clamp(reading.value(), floor, cap);
            covered = time + slotSeconds;
            tariff[count++] = Window(covered, price, price, price);
            (sum, known) = (sum + price, known + 1);
        }
        if (covered < to) tariff[count++] = Window(to, floor, 0, cap);
        _truncate(tariff, count);
        _estimateUnknown(tariff, known > 0 ? sum / known : Math.clamp(0, floor, cap));
    }

    /// @notice Returns the tariff `first + second * factor`, for as long as both last. The factor must not be negative.
    function plus(Window[] memory first, Window[] memory second, int256 factor) internal pure returns (Window[] memory tariff) {
        require(factor >= 0, "the factor of a tariff must not be negative");
        tariff = _reserve(first.length + second.length);
        (uint256 count, uint256 i, uint256 j) = (0, 0, 0);
        while (i < first.length && j < second.length) {
            (Window memory a, Window memory b) = (first[i], second[j]);
            tariff[count++] = Window(Math.min(a.end, b.end), a.low + b.low * factor, a.estimate + b.estimate * factor, a.high + b.high * factor);
            if (a.end <= b.end) i++;
            if (b.end <= a.end) j++;
        }
        _truncate(tariff, count);
    }

    /// @notice Returns the prices of `first` up to a time, which it must reach, and then those of `second`.
    function until(Window[] memory first, int256 time, Window[] memory second) internal pure returns (Window[] memory tariff) {
        tariff = _reserve(first.length + second.length);
        uint256 count;
        for (; first[count].end < time; count++) tariff[count] = first[count];
        tariff[count] = merged(first, count, time);
        count++;
        for (uint256 i = 0; i < second.length; i++) if (second[i].end > time) tariff[count++] = second[i];
        _truncate(tariff, count);
    }

    /// @notice Returns one window for those from an index up to a time. It has their extremes, and the middle of their estimates.
    function merged(Window[] memory tariff, uint256 index, int256 to) internal pure returns (Window memory result) {
        (int256 lowest, int256 highest) = (type(int256).max, type(int256).min);
        for ((result.end, result.low, result.high) = (to, lowest, highest);; index++) {
            Window memory window = tariff[index];
            (result.low, result.high) = (Math.min(result.low, window.low), Math.max(result.high, window.high));
            (lowest, highest) = (Math.min(lowest, window.estimate), Math.max(highest, window.estimate));
            if (window.end >= to) break;
        }
        result.estimate = Math.avg(lowest, highest);
    }

    /// @notice Returns the value at a time, and the time of the next change or else `last`. Without changes, the value is zero.
    function lookUp(Change[] memory changes, int256 time, int256 last) internal pure returns (int256, int256) {
        if (changes.length == 0) return (0, last);
        uint256 i = 1;
        while (i < changes.length && changes[i].from <= time) i++;
        return (changes[i - 1].value, i < changes.length ? changes[i].from : last);
    }

    function _estimateUnknown(Window[] memory tariff, int256 estimate) private pure {
        for (uint256 i = 0; i < tariff.length; i++) {
            Window memory window = tariff[i];
            if (window.low < window.high) window.estimate = estimate;
        }
    }

    /// @dev Allocates an array whose elements must be assigned before they are read. `new` would also allocate a struct for each.
    function _reserve(uint256 length) private pure returns (Window[] memory tariff) {
        uint256[] memory pointers = new uint256[](length);
        assembly ("memory-safe") {
            tariff := pointers
        }
    }

    function _truncate(Window[] memory tariff, uint256 length) private pure {
        assembly ("memory-safe") {
            mstore(tariff, length)
        }
    }
}
