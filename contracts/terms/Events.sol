// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Counter} from "./Counters.sol";
import {Range} from "./Ranges.sol";
import {Reading, Readings} from "./Readings.sol";
import {Tariffs, Window} from "./Tariffs.sol";

/// @notice Readings that are each the quantity of one event, such as a charging session, with the time at which the event ended.
/// @param limits What missing events can add up to. Events do not overlap, and `maxStepSeconds` is the longest one.
/// @param from The time after which events count.
/// @param to The time up to which events count.
struct EventLog {
    Counter limits;
    Reading[] series;
    int256 from;
    int256 to;
}

using Events for EventLog global;

/// @title Sums of events, for devices without a lifetime register
/// @notice Only sequence numbers show that an event is missing, and only a later event shows that none is.
library Events {
    /// @notice Returns the events after `from`, up to the last one in a period. The bill must defer the time after the result's `to`.
    function take(Counter memory limits, Reading[] memory series, int256 from, int256 end, bool isLast) internal pure returns (EventLog memory) {
        uint256 count = series.length;
        while (count > 0 && series[count - 1].time() > end) count--;
        return EventLog(limits, series, from, isLast ? end : count == 0 ? from : Math.max(from, series[count - 1].time()));
    }

    /// @notice Returns the sum of the quantities.
    function quantity(EventLog memory log) internal pure returns (Range memory sum) {
        (sum,) = cost(log, Tariffs.flat(1));
    }

    /// @notice Returns the sum of each quantity times its price, and the estimated quantity. A total does not show when it was used,
    /// so it can have any price since the previous event. An event that is in conflict or beyond the limits counts as missing.
    /// The tariff must reach the end of the log.
    function cost(EventLog memory log, Window[] memory tariff) internal pure returns (Range memory sum, int256 total) {
        (int256 previous, uint256 window) = (log.from - log.limits.maxStepSeconds, 0);
        if (log.from >= log.to) return (sum, 0);
        while (tariff[window].end <= log.from) window++;
        for (uint256 i = 0; i < log.series.length; i++) {
            Reading reading = log.series[i];
            int256 time = reading.time();
            if (time > log.from) {
                int256 room = log.limits.limit(time - previous);
                bool isBelieved = reading.value() >= 0 && reading.value() <= room && !reading.has(Readings.CONFLICT);
                if (isBelieved) room -= reading.value();
                if (previous < log.to && (reading.has(Readings.AFTER_GAP) || (!isBelieved && time <= log.to))) {
                    _addMissing(log, tariff, sum, window, time, room);
                }
                if (time > log.to) return (sum, total);
                while (tariff[window].end < time && tariff[window].end <= Math.max(previous, time - log.limits.maxStepSeconds)) window++;
                if (isBelieved) total += _add(sum, tariff, window, reading);
                while (tariff[window].end < time) window++;
            }
            previous = time;
        }
        if (previous < log.to) _addMissing(log, tariff, sum, window, log.to, log.limits.limit(log.to - previous));
    }

    /// @dev Adds an event at any price from a window up to its end, and returns its quantity.
    function _add(Range memory sum, Window[] memory tariff, uint256 window, Reading reading) private pure returns (int256 value) {
        Window memory price = Tariffs.merged(tariff, window, reading.time());
        value = reading.value();
        sum.least += value * price.low;
        sum.estimate += value * price.estimate;
        sum.most += value * price.high;
    }

    /// @dev Widens the cost by up to `room`, at any price from a window up to a time.
    function _addMissing(EventLog memory log, Window[] memory tariff, Range memory sum, uint256 window, int256 to, int256 room) private pure {
        Window memory price = Tariffs.merged(tariff, window, Math.min(to, log.to));
        sum.least += room * Math.min(price.low, 0);
        sum.most += room * Math.max(price.high, 0);
    }
}
