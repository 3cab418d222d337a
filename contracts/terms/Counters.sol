// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Reading, Readings} from "./Readings.sol";

/// @notice The physical limits of an installed counter, at the scale of its readings.
/// @param maxStepSeconds The longest regular time between readings. The increase in such a step counts as spread evenly.
/// @param maxPerHour The largest increase per hour, such as the rated power.
/// @param resolution The size of the steps in which the counter advances.
/// @param modulus The value at which the counter rolls over to zero, or zero if it never does.
struct Counter {
    int64 maxStepSeconds;
    int128 maxPerHour;
    int128 resolution;
    int128 modulus;
}

using Counters for Counter global;

/// @title The rules that decide which readings of a counter are believed
/// @notice They are those of "From readings to spans" in docs/specification/counters.md. A lower value is never taken as a reset.
/// @dev The widths of the fields and of readings rule out an overflow in the unchecked blocks.
library Counters {
    /// @notice A flag that `accepted` sets: the increase since the previous reading is unknown.
    uint256 internal constant AFTER_JUMP = 128;
    /// @notice A flag that `accepted` sets: more may have been counted since the previous reading, as by a counter that has fallen back.
    uint256 internal constant AFTER_FALL = 64;
    /// @dev The maximum number of consecutive dips and spikes that one span passes over.
    uint256 internal constant OUTLIERS_MAX = 3;
    /// @dev The number of spans that pass over outliers, each at most that many spans after the previous one, that are no longer believed.
    uint256 private constant MIXED_SPANS = 4;
    /// @dev The longest time between the arrivals of a burst.
    int256 private constant BURST_STEP_SECONDS = 5;
    /// @dev A burst lasts for at most this fraction of the time between the readings before it.
    int256 private constant BURST_DIVISOR = 8;

    /// @dev Spans with outliers that follow each other closely.
    /// @param next The first of its spans that is not yet marked as unknown.
    /// @param hasMoved Whether the believed values or the outliers have changed in it.
    struct Streak {
        uint256 count;
        uint256 next;
        uint256 last;
        Reading outlier;
        bool hasMoved;
    }

    /// @notice Reverts unless the limits are usable.
    function check(Counter memory counter) internal pure {
        require(counter.maxStepSeconds > 0 && counter.maxPerHour > 0, "maxStepSeconds and maxPerHour must be positive");
        require(counter.resolution >= 0, "resolution must not be negative");
        require(counter.modulus == 0 || counter.modulus > limit(counter, counter.maxStepSeconds), "modulus must exceed the increase of one step");
    }

    /// @notice Returns the largest increase between readings that are `duration` seconds apart. It allows for truncated times.
    function limit(Counter memory counter, int256 duration) internal pure returns (int256) {
        unchecked {
            return (counter.maxPerHour * (duration + 1) + 1 hours - 1) / 1 hours + counter.resolution;
        }
    }

    /// @notice Returns how far the counter must advance from one reading to another, or a negative number if it cannot.
    function distance(Counter memory counter, Reading from, Reading to) internal pure returns (int256) {
        (int256 a, int256 b, int256 modulus) = (from.value(), to.value(), counter.modulus);
        if (a | b < 0 || (modulus != 0 && (a >= modulus || b >= modulus))) return -1;
        unchecked {
            return b >= a ? b - a : b - a + modulus;
        }
    }

    /// @notice Returns the readings whose plausible increases cover the most time. The result can be `series` itself.
    function accepted(Counter memory counter, Reading[] memory series) internal pure returns (Reading[] memory) {
        if (series.length < 2) return new Reading[](0);
        for (uint256 i = _skipOrdinary(counter, series, 1); i < series.length; i = _skipOrdinary(counter, series, i + 1)) {
            if (!_follows(counter, series[i - 1], series[i]) || _arriveTogether(series[i - 1], series[i])) {
                Reading[] memory kept = _choose(counter, _withoutDropouts(counter, _withoutBursts(counter, series)));
                _doubtIfMixed(counter, series, kept);
                return kept;
            }
        }
        return series;
    }

    /// @dev Returns the index of the first reading from `i` on that needs the other rules. Most readings pass this cheaper and stricter test.
    function _skipOrdinary(Counter memory counter, Reading[] memory series, uint256 i) private pure returns (uint256) {
        (int256 value, int256 time) = (series[i - 1].value(), series[i - 1].time());
        (int256 maxPerHour, int256 maxStep) = (counter.maxPerHour, counter.maxStepSeconds);
        int256 ceiling = counter.modulus == 0 ? type(int256).max : counter.modulus;
        if (value < 0 || limit(counter, maxStep) >= ceiling) return i;
        unchecked {
            for (; i < series.length; i++) {
                Reading reading = series[i];
                (int256 increase, int256 step) = (reading.value() - value, reading.time() - time);
                if (step <= BURST_STEP_SECONDS || step > maxStep || increase < 0 || increase * 1 hours > maxPerHour * step) break;
                value += increase;
                time += step;
                if (value >= ceiling || reading.has(Readings.NEW_DEVICE)) break;
            }
        }
        return i;
    }

    function _follows(Counter memory counter, Reading from, Reading to) private pure returns (bool) {
        unchecked {
            (int256 increase, int256 most) = (distance(counter, from, to), limit(counter, to.time() - from.time()));
            return increase >= 0 && increase <= most && (counter.modulus == 0 || most < counter.modulus) && !to.has(Readings.NEW_DEVICE);
        }
    }

    function _arriveTogether(Reading first, Reading second) private pure returns (bool) {
        return Reading.unwrap(first) & Reading.unwrap(second) & Readings.GATEWAY_TIME != 0 && second.time() - first.time() <= BURST_STEP_SECONDS;
    }

    /// @dev Keeps one reading of each burst. The others are a backlog or a replay, so their arrival says nothing about their time.
    function _withoutBursts(Counter memory counter, Reading[] memory series) private pure returns (Reading[] memory kept) {
        kept = new Reading[](series.length);
        kept[0] = series[0];
        uint256 count = 1;
        unchecked {
            for (uint256 i = 1; i < series.length; count++) {
                if (count > 2 && series[i].value() < kept[count - 1].value()) i = _afterReplays(counter, kept, count, series, i);
                (Reading first, uint256 end) = (series[i], i + 1);
                while (end < series.length && _arriveTogether(series[end - 1], series[end])) {
                    int256 pause = first.time() - kept[count > 1 ? count - 2 : 0].time();
                    if ((series[end].time() - first.time()) * BURST_DIVISOR > pause) break;
                    end++;
                }
                kept[count] = end == i + 1 ? first : _newest(counter, kept[count - 1], series, i, end);
                i = end;
            }
        }
        Readings.truncate(kept, count);
    }

    /// @dev Skips lower readings that arrive in addition to the regular ones, however many. Returns the index at which to continue.
    function _afterReplays(Counter memory counter, Reading[] memory kept, uint256 count, Reading[] memory series, uint256 from) private pure returns (uint256) {
        (Reading last, int256 due) = (kept[count - 1], kept[count - 2].time());
        due = last.time() + Math.min(last.time() - due, due - kept[count - 3].time()) * 3 / 2;
        for (uint256 i = from; i < series.length && series[i].has(Readings.GATEWAY_TIME) && series[i].time() <= due; i++) {
            if (series[i].value() >= last.value()) return _follows(counter, last, series[i]) ? i : from;
        }
        return from;
    }

    /// @dev Returns the reading of a burst that is plausibly furthest from the one before the burst, or else the last.
    function _newest(Counter memory counter, Reading before, Reading[] memory series, uint256 from, uint256 end) private pure returns (Reading newest) {
        newest = series[end - 1];
        (int256 furthest, uint256 rises, uint256 lower) = (0, 0, 0);
        for (uint256 i = from; i < end; i++) {
            int256 way = distance(counter, before, series[i]);
            if (way >= furthest && _follows(counter, before, series[i])) {
                if (way > furthest) rises++;
                (furthest, newest) = (way, series[i]);
            } else if (way < furthest && series[i].value() > 0) lower++;
        }
        // A backlog can contain a fall, and can continue beyond the neighbors of a period.
        bool isCut = end == series.length && end - from == OUTLIERS_MAX + 1 && before.hasGapUntil(newest, counter.maxStepSeconds);
        if (isCut || (rises > 1 && lower > 1)) newest = newest.with(AFTER_FALL);
    }

    /// @dev Removes each run of zeros, however long, after which the counter continues where it was.
    /// It works in place, because the price of memory is quadratic.
    function _withoutDropouts(Counter memory counter, Reading[] memory series) private pure returns (Reading[] memory kept) {
        kept = series;
        uint256 count;
        for (uint256 i = 0; i < series.length; i++) {
            Reading reading = series[i];
            if (reading.value() == 0 && count > 0 && kept[count - 1].value() != 0) {
                (Reading before, uint256 end) = (kept[count - 1], i);
                while (end < series.length && series[end].value() == 0 && !series[end].has(Readings.NEW_DEVICE)) end++;
                bool isSpike = count > 1 && !before.has(Readings.NEW_DEVICE) && !_follows(counter, kept[count - 2], before);
                if (
                    end < series.length && !isSpike && _follows(counter, before, series[end])
                        && !(_follows(counter, before, reading) && _follows(counter, reading, series[end]))
                ) (reading, i) = (series[end].with(Readings.AFTER_GAP), end);
            }
            kept[count++] = reading;
        }
        Readings.truncate(kept, count);
    }

    /// @dev Chooses the spans that cover the most seconds, and of those the most spans.
    function _choose(Counter memory counter, Reading[] memory series) private pure returns (Reading[] memory) {
        // The best choice that ends at each reading. A score has the seconds above 32 bits for the number of spans, and only the
        // latest scores are kept. A link is 1 + the index of the previous reading, negated for a jump, or zero at the start.
        int256[8] memory scores;
        int256[] memory links = new int256[](series.length);
        (int256 best, int256 last) = (0, 0);
        unchecked {
            for (uint256 i = 0; i < series.length; i++) {
                int256 own = best;
                links[i] = -last;
                // The earliest predecessor wins a tie, so that a dip does not become the baseline.
                for (uint256 from = i; from > 0 && i - from <= OUTLIERS_MAX;) {
                    from--;
                    int256 score = scores[from % 8] + ((series[i].time() - series[from].time()) << 32) + 1;
                    if (score >= own && _isSpan(counter, series, from, i)) (own, links[i]) = (score, int256(from + 1));
                }
                scores[i % 8] = own;
                if (own > best) (best, last) = (own, int256(i + 1));
            }
        }
        return _trace(counter, series, links, uint256(last));
    }

    /// @dev Passing over a value that lies on the way would spread a jump over enough time to make it plausible. That is
    /// only right for a value that may have arrived late.
    function _isSpan(Counter memory counter, Reading[] memory series, uint256 from, uint256 to) private pure returns (bool) {
        for (uint256 i = from + 1; i < to; i++) {
            int256 way = distance(counter, series[from], series[i]);
            if (series[i].has(Readings.NEW_DEVICE | AFTER_FALL)) return false;
            if (way >= 0 && way <= distance(counter, series[from], series[to]) && !series[i].has(Readings.GATEWAY_TIME)) return false;
        }
        return _follows(counter, series[from], series[to]);
    }

    /// @dev Returns whether the readings that a span passes over keep counting after a single break. A meter does that if a power cut
    /// returns it to a saved value, but so does a gateway that repeats old values. After a silence, one lower value is enough.
    function _mayHaveFallen(Counter memory counter, Reading[] memory series, uint256 from, uint256 to) private pure returns (bool) {
        (uint256 breaks, uint256 fall) = (0, from);
        for (uint256 i = from; i < to; i++) if (!_follows(counter, series[i], series[i + 1])) (breaks, fall) = (breaks + 1, i);
        (Reading last, Reading next) = (series[fall], series[fall + 1]);
        if (breaks != 1 || next.value() > last.value()) return false;
        bool returnsLower = last.hasGapUntil(next, counter.maxStepSeconds) && next.value() > 0 && next.value() < last.value() - counter.resolution;
        return returnsLower || series[from + 1].value() != series[to - 1].value();
    }

    /// @dev Marks the increases as unknown where outliers keep recurring, because the series may then mix two counters, and nothing
    /// shows which one is meant. If neither moves, that does not matter. Dropouts to zero and replays are no outliers.
    /// Two outliers are enough to make the increase between them a lower bound, if they count up as a second counter would.
    function _doubtIfMixed(Counter memory counter, Reading[] memory series, Reading[] memory kept) private pure {
        Streak memory streak;
        uint256 i;
        for (uint256 span = 0; span < kept.length; span++) {
            Reading to = kept[span];
            for (; Reading.unwrap(series[i]) >> 8 != Reading.unwrap(to) >> 8; i++) {
                if (span == 0 || series[i].value() == 0) continue;
                int256 way = distance(counter, kept[span - 1], series[i]);
                if (way >= 0 && way <= distance(counter, kept[span - 1], to)) continue;
                if (_isReplay(kept, span, series[i])) continue;
                if (streak.count > 0 && series[i].value() > streak.outlier.value() && _follows(counter, streak.outlier, series[i])) {
                    for (uint256 j = streak.last; j <= span; j++) kept[j] = kept[j].with(AFTER_FALL);
                }
                _addOutlier(streak, span, series[i]);
            }
            i++;
            if (streak.count == 0) continue;
            if (to.value() != kept[span - 1].value()) streak.hasMoved = true;
            if (streak.count < MIXED_SPANS || !streak.hasMoved) continue;
            for (; streak.next <= streak.last; streak.next++) kept[streak.next] = kept[streak.next].with(AFTER_JUMP);
        }
    }

    /// @dev Returns whether a reading that is dated by its arrival has the value of one of the first `count` kept ones.
    /// It bisects, and so can miss a value from before a rollover.
    function _isReplay(Reading[] memory kept, uint256 count, Reading reading) private pure returns (bool) {
        if (!reading.has(Readings.GATEWAY_TIME)) return false;
        for (uint256 low = 0; low < count;) {
            uint256 middle = (low + count) / 2;
            if (kept[middle].value() == reading.value()) return true;
            if (kept[middle].value() < reading.value()) low = middle + 1;
            else count = middle;
        }
        return false;
    }

    function _addOutlier(Streak memory streak, uint256 span, Reading outlier) private pure {
        if (streak.count == 0 || span - streak.last > MIXED_SPANS) {
            streak.count = 0;
            streak.next = span;
            streak.hasMoved = false;
        } else if (outlier.value() != streak.outlier.value()) {
            streak.hasMoved = true;
        }
        if (span != streak.last) streak.count++;
        streak.last = span;
        streak.outlier = outlier;
    }

    /// @dev Follows the links backward. The path overwrites those that it has passed, because the price of memory is quadratic.
    function _trace(Counter memory counter, Reading[] memory series, int256[] memory links, uint256 last) private pure returns (Reading[] memory path) {
        assembly ("memory-safe") {
            path := links
        }
        uint256 first = path.length;
        unchecked {
            while (last-- > 0) {
                int256 link = links[last];
                uint256 flags = link < 0 ? AFTER_JUMP : uint256(link) < last ? Readings.AFTER_GAP : 0;
                if (link > 0 && flags != 0 && _mayHaveFallen(counter, series, uint256(link) - 1, last)) flags |= AFTER_FALL;
                path[--first] = series[last].with(flags);
                last = uint256(link < 0 ? -link : link);
            }
            for (uint256 i = first; i < path.length; i++) path[i - first] = path[i];
        }
        Readings.truncate(path, path.length - first);
    }
}
