// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Counter, Counters} from "./Counters.sol";
import {Reading} from "./Readings.sol";

/// @notice What a counter has shown in about the last four weeks, or in its latest bill if that is longer.
/// @param quantity The increase in `knownSeconds`.
/// @param idleSeconds The time in which the counter was silent and did not rise.
/// @param longestIdleSeconds The longest such silence.
struct History {
    int256 quantity;
    int256 knownSeconds;
    int256 idleSeconds;
    int256 longestIdleSeconds;
}

using Histories for History global;

/// @title Estimates for a silent counter, from its own readings
/// @notice No estimate depends on the counter's rating.
library Histories {
    int256 private constant KEPT_SECONDS = 4 weeks;
    /// @dev A shorter history could be one peak, after which a party has cut the link.
    int256 private constant TYPICAL_SECONDS = 12 hours;
    /// @dev A counter that is silent without rising for this fraction of its history reports only while it is in use.
    int256 private constant IDLE_DIVISOR = 10;
    /// @dev A shorter history of such a counter does not show how often it is in use.
    int256 private constant RHYTHM_SECONDS = 2 days;

    /// @notice Adds the increases between believed readings that end after `from` and up to `to`, and forgets older ones.
    function learn(History memory history, Counter memory counter, Reading[] memory readings, int256 from, int256 to) internal pure {
        // A few lost readings are no silence.
        int256 silence = 2 * int256(counter.maxStepSeconds);
        History memory recent = _summarize(counter, readings, from, to, silence);
        if (recent.knownSeconds == 0) return;

        // A few hours between two silences are one session, which says nothing about the rest of the time.
        int256 lead = readings[0].time() - from;
        bool isSession = recent.knownSeconds < 1 days && lead > silence && to - readings[readings.length - 1].time() > silence;
        if (isSession) _addIdle(recent, lead);

        int256 kept = Math.clamp(KEPT_SECONDS - recent.knownSeconds, 0, history.knownSeconds);
        int256 earlier = Math.max(history.knownSeconds, 1);
        history.quantity = recent.quantity + history.quantity * kept / earlier;
        history.idleSeconds = recent.idleSeconds + history.idleSeconds * kept / earlier;
        history.longestIdleSeconds = Math.max(recent.longestIdleSeconds, history.longestIdleSeconds * kept / earlier);
        history.knownSeconds = recent.knownSeconds + kept;
    }

    /// @notice Returns the likely increase in a silence of a positive duration.
    /// @param assumedPerDay The increase per day that stands in for a missing history, or fills up a short one.
    function estimate(History memory history, int256 assumedPerDay, int256 duration) internal pure returns (int256) {
        // A silence that is far longer than the counter's usual rests is an outage, as with an inverter that sleeps only at night.
        bool isRest = history.knownSeconds < RHYTHM_SECONDS || duration <= 1 days + 2 * history.longestIdleSeconds;
        if (isRest && history.idleSeconds * IDLE_DIVISOR > history.knownSeconds) return 0;
        int256 basis = Math.max(history.knownSeconds, Math.min(duration, TYPICAL_SECONDS));
        int256 quantity = history.quantity * 1 days + assumedPerDay * (basis - history.knownSeconds);
        return quantity * duration / (basis * 1 days);
    }

    function _summarize(Counter memory counter, Reading[] memory readings, int256 from, int256 to, int256 silence)
        private pure returns (History memory recent)
    {
        // An increase has 128 bits, and a time 40.
        unchecked {
            for (uint256 i = 1; i < readings.length; i++) {
                Reading reading = readings[i];
                int256 time = reading.time();
                if (time > to) break;
                if (time <= from || reading.has(Counters.AFTER_JUMP)) continue;
                int256 increase = counter.distance(readings[i - 1], reading);
                time -= readings[i - 1].time();
                recent.quantity += increase;
                recent.knownSeconds += time;
                if (increase == 0 && time > silence) _addIdle(recent, time);
            }
        }
    }

    function _addIdle(History memory history, int256 duration) private pure {
        history.idleSeconds += duration;
        history.longestIdleSeconds = Math.max(history.longestIdleSeconds, duration);
    }
}
