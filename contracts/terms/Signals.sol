// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {LibSort} from "solady/utils/LibSort.sol";
import {Range, Ranges, exactly} from "./Ranges.sol";
import {Reading, Readings} from "./Readings.sol";
import {Window} from "./Tariffs.sol";

/// @notice The physical assumptions that bound a sampled value while its readings are missing.
/// @param maxStepSeconds The longest regular time between readings, with jitter. One and a half intervals suit most devices.
/// @param shortGapSeconds The longest gap in which `maxChangePerHour` is relied on.
/// @param maxChangePerHour The fastest change. Zero describes a state, which cannot change and change back within a short gap.
/// @param lowest The lowest possible value.
/// @param highest The highest possible value.
struct Sensor {
    int256 maxStepSeconds;
    int256 shortGapSeconds;
    int256 maxChangePerHour;
    int256 lowest;
    int256 highest;
}

/// @notice A sampled value over a time whose end can be uncertain, like that of a trip. Each reading holds until the next one.
struct Signal {
    Reading[] series;
    Sensor sensor;
    int256 start;
    Range end;
}

/// @notice The unbroken times in which a value was in a band or a state.
/// @param count The number of spells that were longer than allowed.
/// @param excessSeconds The sum of the times by which they were longer.
struct Spells {
    Range count;
    Range longestSeconds;
    Range excessSeconds;
}

/// @notice The condition that a signal's value is from `low` to `high` inclusive.
struct Condition {
    Signal signal;
    int256 low;
    int256 high;
}

using Signals for Signal global;

/// @title Time-weighted values
library Signals {
    /// @dev The time from one reading to the next, as far as it counts, and the value in it. A gap can be cut into several.
    /// @param sliceEnd The end of the last piece that has cut a gap.
    /// @param slices The number of those pieces.
    struct Piece {
        uint256 next;
        int256 sliceEnd;
        uint256 slices;
        Range duration;
        Range value;
    }

    /// @dev The current spell. `isCounted` serves the least count, and the other two fields the most.
    struct Spell {
        Range length;
        bool isCounted;
        bool isSpent;
        int256 sinceCount;
    }

    /// @dev A flag that `heedChanges` sets: the change since the previous reading is exempt from `maxChangePerHour`.
    uint256 private constant AFTER_LEAP = 128;
    /// @dev The most pieces of one gap. Near its readings, a value cannot have moved as far as in the middle.
    int256 private constant GAP_SLICES_MAX = 24;
    /// @dev The most cuts in all gaps of a signal, which bounds their gas. A later gap is one piece.
    uint256 private constant SLICES_MAX = 128;
    /// @dev 0 °C in hundredths of a kelvin.
    int256 private constant FREEZING = 27_315;
    /// @dev A lower temperature counts as this one in a kinetic mean, or its rate would underflow.
    int256 private constant COLDEST = -12_000;
    /// @dev The activation energy over the gas constant, 10,000 K (USP <1079.2>), in hundredths and with 18 decimals.
    int256 private constant ACTIVATION = 1_000_000e18;

    /// @notice Reverts unless the assumptions are usable.
    function check(Sensor memory sensor) internal pure {
        require(sensor.maxStepSeconds > 0, "maxStepSeconds must be positive");
        require(sensor.shortGapSeconds >= 0 && sensor.maxChangePerHour >= 0, "shortGapSeconds and maxChangePerHour must not be negative");
        require(sensor.lowest < sensor.highest, "lowest must be below highest");
    }

    /// @notice Returns the assumptions for a state that, once entered, lasts at least `shortestStateSeconds`.
    function states(int256 maxStepSeconds, int256 shortestStateSeconds) internal pure returns (Sensor memory) {
        return Sensor(maxStepSeconds, shortestStateSeconds, 0, type(int128).min, type(int128).max);
    }

    /// @notice Doubts the readings beyond the sensor's limits, such as error codes. A single one counts as lost, and several in a row as
    /// conflicts, which only set the estimate. It changes the series. Require wide limits, because narrow ones would let true readings decide nothing.
    function doubtImpossible(Signal memory signal) internal pure {
        Reading[] memory series = signal.series;
        int256 lowest = signal.sensor.lowest;
        int256 highest = signal.sensor.highest;
        uint256 run;
        for (uint256 i = 0; i < series.length; i++) {
            Reading reading = series[i];
            if (reading.value() < lowest || reading.value() > highest) {
                series[i] = reading.with(Readings.CONFLICT);
                run++;
                continue;
            }
            // A copy of a neighbor holds for no time.
            if (run == 1) series[i - 1] = reading.with(Readings.AFTER_GAP);
            run = 0;
        }
    }

    /// @notice Doubts readings that leap back and forth, as those of two sensors do that report in turn. A leap is faster than the sensor's
    /// `maxChangePerHour`, and has an end that is not from `low` to `high`. Where four leaps change direction within `withinSeconds`, the value
    /// can be anywhere between the turning points. It changes the series.
    function doubtAlternating(Signal memory signal, int256 low, int256 high, int256 withinSeconds) internal pure {
        Reading[] memory series = signal.series;
        Sensor memory sensor = signal.sensor;
        // The indexes of the readings that end the last four turning leaps, in 32 bits each.
        uint256 turns;
        bool wasRising;
        // Values have 128 bits, and times 40.
        unchecked {
            for (uint256 i = 1; i < series.length; i++) {
                Reading first = series[i - 1];
                Reading second = series[i];
                if (second.time() - first.time() > sensor.maxStepSeconds || first.has(Readings.CONFLICT) || second.has(Readings.CONFLICT)) {
                    turns = 0;
                } else if (Math.min(first.value(), second.value()) < low || Math.max(first.value(), second.value()) > high) {
                    bool isRising = second.value() > first.value();
                    if ((turns != 0 && isRising == wasRising) || _rate(sensor, first, second) <= sensor.maxChangePerHour) continue;
                    wasRising = isRising;
                    turns = uint128(turns << 32 | i);
                    if (turns >> 96 != 0 && second.time() - series[(turns >> 96) - 1].time() <= withinSeconds) _connectTurns(series, turns);
                }
            }
        }
    }

    /// @notice Raises the sensor's `maxChangePerHour` to the fastest change that the signal shows to or from a value from `low` to `high`.
    /// Readings that contradict the assumption thus widen every gap. Other fast changes, as of an open door, count as
    /// taking no time, so that the assumption still bounds a gap around them. It changes the sensor and the series.
    function heedChanges(Signal memory signal, int256 low, int256 high) internal pure {
        Reading[] memory series = signal.series;
        Sensor memory sensor = signal.sensor;
        // Values have 128 bits, and times 40.
        unchecked {
            for (uint256 i = Math.max(1, _firstAfter(series, signal.start)); i < series.length; i++) {
                Reading first = series[i - 1];
                Reading second = series[i];
                if (first.time() >= signal.end.most) break;
                int256 rate = _rate(sensor, first, second);
                if (rate <= sensor.maxChangePerHour || first.has(Readings.CONFLICT) || second.has(Readings.CONFLICT)) continue;
                if ((first.value() >= low && first.value() <= high) || (second.value() >= low && second.value() <= high)) sensor.maxChangePerHour = rate;
                else series[i] = second.with(AFTER_LEAP);
            }
        }
    }

    /// @notice Repeats the first reading at the start if it is at most `lateSeconds` late, so that the time before it is an ordinary gap.
    function padStart(Signal memory signal, int256 lateSeconds) internal pure {
        if (signal.series.length == 0) return;
        int256 delay = signal.series[0].time() - signal.start;
        if (delay > 0 && delay <= lateSeconds) _pad(signal, 0, signal.start);
    }

    /// @notice Leaves the value open until the first reading, if that is after the start. No rate of change bounds that time, and
    /// `forgive` skips it.
    function doubtStart(Signal memory signal) internal pure {
        if (signal.series.length == 0 || signal.series[0].time() <= signal.start) return;
        _pad(signal, 0, signal.start);
        signal.series[0] = signal.series[0].with(Readings.CONFLICT);
    }

    /// @notice Repeats the last reading at the end if it is at most `earlySeconds` before that.
    function padEnd(Signal memory signal, int256 earlySeconds) internal pure {
        if (signal.series.length == 0) return;
        int256 rest = signal.end.most - signal.series[signal.series.length - 1].time();
        if (rest > 0 && rest <= earlySeconds) _pad(signal, signal.series.length, signal.end.most);
    }

    /// @notice Takes the value in gaps to lie between their two readings, for up to `budgetSeconds` of missing readings in total.
    /// The longest gaps come first. **A party can hide anything in that time**, so keep it short. It changes the series.
    /// @return longestSeconds The missing time of the longest gap that is forgiven.
    function forgive(Signal memory signal, int256 budgetSeconds) internal pure returns (int256 longestSeconds) {
        return forgiveWithSingles(signal, budgetSeconds, 0);
    }

    /// @notice Does the same as `forgive`, but gaps of a single reading need no budget, up to `percent` of the readings that the signal should have.
    /// @return longestSeconds The missing time of the longest gap that is forgiven.
    function forgiveWithSingles(Signal memory signal, int256 budgetSeconds, int256 percent) internal pure returns (int256 longestSeconds) {
        Reading[] memory series = signal.series;
        (uint256[] memory gaps, int256 usualSeconds) = _gaps(signal);
        int256 singles = (signal.end.most - signal.start) * percent / Math.max(100 * usualSeconds, 1);
        LibSort.sort(gaps);
        for (uint256 i = gaps.length; i > 0; i--) {
            uint256 index = uint32(gaps[i - 1]);
            int256 duration = int256(gaps[i - 1] >> 32);
            // A step that has no room for another reading lacks none, even if the device has skipped a number.
            int256 missing = 2 * duration < 3 * usualSeconds ? int256(0) : duration - usualSeconds;
            if (missing > 0 && 2 * missing < 3 * usualSeconds && singles > 0) singles--;
            // Jitter must not decide whether two readings of five minutes fit into ten.
            else if (missing <= Math.max(budgetSeconds + usualSeconds / 10, 0)) budgetSeconds -= missing;
            else continue;
            longestSeconds = Math.max(longestSeconds, missing);
            series[index] = series[index].with(Readings.FORGIVEN);
        }
    }

    /// @notice Returns the seconds with a value from `low` to `high` inclusive. Pass a state as both limits.
    function secondsWithin(Signal memory signal, int256 low, int256 high) internal pure returns (Range memory) {
        return _seconds(signal, low, high, true);
    }

    /// @notice Returns the seconds with a value below `low` or above `high`.
    function secondsOutside(Signal memory signal, int256 low, int256 high) internal pure returns (Range memory) {
        return _seconds(signal, low, high, false);
    }

    /// @notice Returns the seconds in which both conditions hold. Their signals must have the same start and end.
    function secondsOfBoth(Condition memory a, Condition memory b) internal pure returns (Range memory sum) {
        (int256 time, Range memory end) = (a.signal.start, a.signal.end);
        require(time == b.signal.start && end.most == b.signal.end.most, "both signals must have the same start and end");
        Piece memory x;
        Piece memory y;
        while ((x.duration.most > 0 || _advance(a.signal, x)) && (y.duration.most > 0 || _advance(b.signal, y))) {
            int256 step = Math.min(x.duration.most, y.duration.most);
            int256 certainty = Math.min(_certainty(a, x.value), _certainty(b, y.value));
            if (certainty > 0) sum.most += step;
            if (certainty > 1) sum.estimate += Math.clamp(end.estimate - time, 0, step);
            if (certainty > 2) sum.least += Math.clamp(end.least - time, 0, step);
            time += step;
            x.duration.most -= step;
            y.duration.most -= step;
        }
    }

    /// @notice Returns the value as a price, so that `Usages.cost` weights a consumption by it, as for a flow and its concentration.
    function asTariff(Signal memory signal) internal pure returns (Window[] memory tariff) {
        tariff = new Window[](signal.series.length + 1 + SLICES_MAX);
        Piece memory piece;
        (uint256 count, int256 time) = (0, signal.start);
        while (_advance(signal, piece)) {
            Window memory window = tariff[count++];
            window.end = time += piece.duration.most;
            (window.low, window.estimate, window.high) = (piece.value.least, piece.value.estimate, piece.value.most);
        }
        assembly ("memory-safe") {
            mstore(tariff, count)
        }
    }

    /// @notice Returns the integral of the part of the value above a base, in value times seconds, as for cooling degree days.
    function areaAbove(Signal memory signal, int256 base) internal pure returns (Range memory area) {
        (area,,) = _integrate(signal, _above, base);
    }

    /// @notice Returns the integral of the shortfall below a base, in value times seconds, as for heating degree days.
    function areaBelow(Signal memory signal, int256 base) internal pure returns (Range memory area) {
        (area,,) = _integrate(signal, _below, base);
        return area.times(-1);
    }

    /// @notice Returns the mean, weighted by time and rounded to the scale of the readings.
    function mean(Signal memory signal) internal pure returns (Range memory) {
        return _mean(signal, _identity);
    }

    /// @notice Returns the mean kinetic temperature, weighted by time. The readings and the result are in hundredths of a degree Celsius.
    function meanKineticTemperature(Signal memory signal) internal pure returns (Range memory) {
        Range memory rate = _mean(signal, _reactionRate);
        return Range(_temperature(rate.least), _temperature(rate.estimate), _temperature(rate.most));
    }

    /// @notice Returns the lowest and the highest value. Unlike the other results, they include a reading that held for less than a second.
    function extremes(Signal memory signal) internal pure returns (Range memory lowest, Range memory highest) {
        require(signal.end.least > signal.start, "extremes need an end after their start");
        (lowest, highest) = (exactly(type(int128).max), exactly(type(int128).min));
        Piece memory piece;
        while (_advance(signal, piece)) _include(lowest, highest, piece);
        for (uint256 i = _firstAfter(signal.series, signal.start); i < signal.series.length; i++) {
            Reading reading = signal.series[i];
            int256 before = reading.time() - 1;
            if (before >= signal.end.most) break;
            piece.value.least = piece.value.estimate = piece.value.most = reading.value();
            piece.duration.least = reading.has(Readings.CONFLICT) ? int256(0) : signal.end.least - before;
            piece.duration.estimate = signal.end.estimate - before;
            _include(lowest, highest, piece);
        }
    }

    /// @notice Returns the spells, which are the unbroken times with a value from `low` to `high`. The start and the end cut a spell.
    /// @param allowedSeconds The length up to which a spell is ignored, such as the agreed time to repair a fault.
    function spells(Signal memory signal, int256 low, int256 high, int256 allowedSeconds) internal pure returns (Spells memory result) {
        Piece memory piece;
        Spell memory spell;
        (Range memory value, Range memory length) = (piece.value, spell.length);
        while (_advance(signal, piece)) {
            length.least = value.least >= low && value.most <= high ? length.least + piece.duration.least : int256(0);
            length.estimate = value.estimate >= low && value.estimate <= high ? length.estimate + piece.duration.estimate : int256(0);
            length.most = value.most >= low && value.least <= high ? length.most + piece.duration.most : int256(0);
            if (length.most > 0) _extend(result, spell, piece.duration, allowedSeconds);
            else (spell.isCounted, spell.sinceCount, spell.isSpent) = (false, 0, false);
        }
    }

    /// @dev Returns the gaps, each as its seconds within the signal above 32 bits for the index of its second reading, and the usual
    /// time between readings. That mean is weighted by time, so that a burst does not lower it.
    function _gaps(Signal memory signal) private pure returns (uint256[] memory gaps, int256 usualSeconds) {
        Reading[] memory series = signal.series;
        gaps = new uint256[](series.length);
        uint256 count;
        int256 covered;
        // Times have 40 bits.
        unchecked {
            for (uint256 i = Math.max(1, _firstAfter(series, signal.start)); i < series.length; i++) {
                Reading first = series[i - 1];
                Reading second = series[i];
                if (first.time() >= signal.end.most) break;
                int256 step = second.time() - first.time();
                if (step <= signal.sensor.maxStepSeconds) {
                    covered += step;
                    usualSeconds += step * step;
                    if (!second.has(Readings.AFTER_GAP)) continue;
                }
                if (!first.has(Readings.CONFLICT) && !second.has(Readings.CONFLICT | Readings.FORGIVEN)) {
                    gaps[count++] = uint256(Math.min(second.time(), signal.end.most) - Math.max(first.time(), signal.start)) << 32 | i;
                }
            }
        }
        assembly ("memory-safe") {
            mstore(gaps, count)
        }
        return (gaps, usualSeconds / Math.max(covered, 1));
    }

    /// @dev Returns the change per hour. Between readings in quick succession, one step of the last digit would look like a fast one.
    function _rate(Sensor memory sensor, Reading first, Reading second) private pure returns (int256) {
        // Values have 128 bits, and times 40.
        unchecked {
            return int256(Math.dist(first.value(), second.value())) * 1 hours / Math.max(second.time() - first.time(), (sensor.maxStepSeconds + 1) / 2);
        }
    }

    /// @dev Leaves the value open from the reading before each of four leaps to that before the next, and across the last leap.
    /// The readings in between become copies of their predecessors, which hold for no time.
    function _connectTurns(Reading[] memory series, uint256 turns) private pure {
        unchecked {
            for (uint256 i = turns >> 96; i <= uint32(turns); i++) {
                bool isKept = i + 1 == uint32(turns >> 64) || i + 1 == uint32(turns >> 32) || i + 1 >= uint32(turns);
                series[i] = isKept ? series[i].with(Readings.AFTER_GAP | Readings.FORGIVEN) : series[i - 1];
            }
        }
    }

    /// @dev Inserts a copy of the first or the last reading at another time.
    function _pad(Signal memory signal, uint256 index, int256 time) private pure {
        Reading[] memory series = signal.series;
        Reading nearest = series[index == 0 ? 0 : index - 1];
        Reading[] memory padded = signal.series = new Reading[](series.length + 1);
        unchecked {
            for (uint256 i = 0; i < series.length; i++) padded[i < index ? i : i + 1] = series[i];
        }
        padded[index] = Readings.pack(time, nearest.value(), nearest.has(Readings.CONFLICT) ? Readings.CONFLICT : 0);
    }

    function _extend(Spells memory result, Spell memory spell, Range memory step, int256 allowed) private pure {
        (Range memory length, Range memory longest, Range memory excess) = (spell.length, result.longestSeconds, result.excessSeconds);
        longest.least = Math.max(longest.least, length.least);
        longest.estimate = Math.max(longest.estimate, length.estimate);
        longest.most = Math.max(longest.most, length.most);
        excess.least += Math.clamp(length.least - allowed, 0, step.least);
        excess.estimate += Math.clamp(length.estimate - allowed, 0, step.estimate);
        excess.most += Math.clamp(length.most - allowed, 0, step.most);

        if (length.estimate > allowed && length.estimate - step.estimate <= allowed) result.count.estimate++;
        // A gap can join two spells, so they are certain to count only once.
        if (length.least > allowed && !spell.isCounted) (spell.isCounted, result.count.least) = (true, result.count.least + 1);
        // A gap can also end each spell as soon as it counts, and start another.
        if (length.least == 0) spell.isSpent = false;
        if (spell.isSpent) return;
        int256 count = (spell.sinceCount += step.most) / (allowed + 1);
        spell.sinceCount %= allowed + 1;
        if (count > 0 && length.least > 0) (count, spell.sinceCount, spell.isSpent) = (1, 0, true);
        result.count.most += count;
    }

    function _include(Range memory lowest, Range memory highest, Piece memory piece) private pure {
        Range memory value = piece.value;
        (lowest.least, highest.most) = (Math.min(lowest.least, value.least), Math.max(highest.most, value.most));
        if (piece.duration.estimate <= 0) return;
        (lowest.estimate, highest.estimate) = (Math.min(lowest.estimate, value.estimate), Math.max(highest.estimate, value.estimate));
        if (piece.duration.least > 0) (lowest.most, highest.least) = (Math.min(lowest.most, value.most), Math.max(highest.least, value.least));
    }

    function _seconds(Signal memory signal, int256 low, int256 high, bool within) private pure returns (Range memory sum) {
        Piece memory piece;
        (Range memory value, Range memory duration) = (piece.value, piece.duration);
        while (_advance(signal, piece)) {
            (bool always, bool never) = (value.least >= low && value.most <= high, value.most < low || value.least > high);
            if (within ? never : always) continue;
            sum.most += duration.most;
            if (always || never) sum.least += duration.least;
            if ((value.estimate >= low && value.estimate <= high) == within) sum.estimate += duration.estimate;
        }
    }

    function _mean(Signal memory signal, function(int256, int256) pure returns (int256) f) private pure returns (Range memory result) {
        require(signal.end.least > signal.start, "a mean needs an end after its start");
        (Range memory sum, int256 low, int256 high) = _integrate(signal, f, 0);
        (Range memory short, Range memory long) = (sum.over(signal.end.least - signal.start), sum.over(signal.end.most - signal.start));
        result.least = Math.max(low, Math.min(short.least, long.least));
        result.estimate = Ranges.divide(sum.estimate, signal.end.estimate - signal.start);
        result.most = Math.min(high, Math.max(short.most, long.most));
    }

    /// @dev Returns the integral and the extremes of `f(value, argument)`, which must not fall when the value rises.
    function _integrate(Signal memory signal, function(int256, int256) pure returns (int256) f, int256 argument)
        private pure returns (Range memory sum, int256 lowest, int256 highest)
    {
        Piece memory piece;
        (lowest, highest) = (type(int256).max, type(int256).min);
        while (_advance(signal, piece)) {
            int256 low = f(piece.value.estimate, argument);
            int256 high = low;
            sum.estimate += low * piece.duration.estimate;
            if (piece.value.least != piece.value.most) (low, high) = (f(piece.value.least, argument), f(piece.value.most, argument));
            sum.least += low * (low < 0 ? piece.duration.most : piece.duration.least);
            sum.most += high * (high < 0 ? piece.duration.least : piece.duration.most);
            if (low < lowest) lowest = low;
            if (high > highest) highest = high;
        }
    }

    /// @dev Moves to the next piece that has a duration, and returns whether there is one. It allocates no memory.
    function _advance(Signal memory signal, Piece memory piece) private pure returns (bool) {
        (Reading[] memory series, Range memory end) = (signal.series, signal.end);
        if (piece.next == 0) piece.next = _firstAfter(series, signal.start);
        // Times have 40 bits.
        unchecked {
            while (piece.next <= series.length) {
                uint256 i = piece.next++;
                int256 from = i == 0 ? signal.start : Math.max(signal.start, series[i - 1].time());
                if (from >= end.most) break;
                int256 to = i == series.length ? end.most : Math.min(end.most, series[i].time());
                if (to <= from) continue;
                if (i == 0 || i == series.length || !_holds(signal.sensor, series[i - 1], series[i], piece.value)) {
                    if (piece.slices > 0) from = Math.max(from, piece.sliceEnd);
                    to = _boundGap(signal, piece, from, to);
                }
                piece.duration.least = to <= end.least ? to - from : Math.max(0, end.least - from);
                piece.duration.estimate = to <= end.estimate ? to - from : Math.max(0, end.estimate - from);
                piece.duration.most = to - from;
                return true;
            }
        }
        return false;
    }

    /// @dev Returns the index of the first reading after a time. It bisects, so that terms can afford a signal for each hour.
    function _firstAfter(Reading[] memory series, int256 time) private pure returns (uint256 low) {
        unchecked {
            for (uint256 high = series.length; low < high;) {
                uint256 middle = (low + high) / 2;
                if (series[middle].time() <= time) low = middle + 1;
                else high = middle;
            }
        }
    }

    /// @dev Returns 0 if a condition cannot hold, 1 if it can, 2 if it holds for the estimate, and 3 if it must.
    function _certainty(Condition memory condition, Range memory value) private pure returns (int256) {
        if (value.most < condition.low || value.least > condition.high) return 0;
        if (value.estimate < condition.low || value.estimate > condition.high) return 1;
        return value.least < condition.low || value.most > condition.high ? int256(2) : int256(3);
    }

    /// @dev Sets the value of a step that is regular or forgiven, and returns whether it is.
    function _holds(Sensor memory sensor, Reading first, Reading second, Range memory value) private pure returns (bool) {
        int256 a = value.least = value.estimate = value.most = first.value();
        if (first.has(Readings.CONFLICT)) return false;
        if (!first.hasGapUntil(second, sensor.maxStepSeconds)) return true;
        (value.least, value.most) = (Math.min(a, second.value()), Math.max(a, second.value()));
        return second.has(Readings.FORGIVEN);
    }

    /// @dev Bounds the value in the next piece of a gap, and returns the end of that piece. The gap can lack a reading on either side.
    function _boundGap(Signal memory signal, Piece memory piece, int256 from, int256 to) private pure returns (int256) {
        Sensor memory sensor = signal.sensor;
        uint256 i = piece.next - 1;
        bool isHead = i == 0;
        bool isTail = i == signal.series.length;
        int256 duration = isHead || isTail ? _boundEdge(signal, isHead, piece.value) : _boundStep(sensor, signal.series[i - 1], signal.series[i], piece.value);
        if (duration <= 2 * sensor.maxStepSeconds || sensor.maxChangePerHour == 0) return to;

        duration = Math.max(sensor.maxStepSeconds / 4, duration / GAP_SLICES_MAX) + 1;
        if (from + duration < to && piece.slices < SLICES_MAX) {
            to = piece.sliceEnd = from + duration;
            piece.slices++;
            piece.next--;
        }
        if (!isHead) _tether(sensor, piece.value, signal.series[i - 1], to);
        // The reading that holds in a piece can be one step older than the piece.
        if (!isTail) _tether(sensor, piece.value, signal.series[i], from - sensor.maxStepSeconds);
        return to;
    }

    /// @dev Bounds the value between two readings. Returns their distance in time if the fastest change applies, or else zero.
    function _boundStep(Sensor memory sensor, Reading first, Reading second, Range memory value) private pure returns (int256 duration) {
        int256 a = first.value();
        int256 b = second.value();
        _open(sensor, value, a);
        duration = second.time() - first.time();
        if (duration > sensor.shortGapSeconds || first.has(Readings.CONFLICT) || second.has(Readings.CONFLICT)) return 0;
        // The value has to get back to the second reading. If the readings themselves break the assumption, it bounds nothing.
        int256 spare = _reach(sensor, duration) - int256(Math.dist(a, b));
        if (spare < 0) {
            if (!second.has(AFTER_LEAP)) return 0;
            spare = _reach(sensor, duration);
            duration = 0;
        }
        _narrow(value, Math.min(a, b) - spare / 2, Math.max(a, b) + spare / 2);
    }

    /// @dev Bounds the value before the first reading or after the last. Returns that time if the fastest change applies, or else zero.
    function _boundEdge(Signal memory signal, bool isHead, Range memory value) private pure returns (int256 duration) {
        Sensor memory sensor = signal.sensor;
        if (signal.series.length == 0) {
            _open(sensor, value, Math.avg(sensor.lowest, sensor.highest));
            return 0;
        }
        Reading nearest = signal.series[isHead ? 0 : signal.series.length - 1];
        _open(sensor, value, nearest.value());
        // The reading that holds at the start can be one step older than the start.
        duration = isHead ? nearest.time() - signal.start + sensor.maxStepSeconds : signal.end.most - nearest.time();
        // Only a reading on each side shows that a state has not changed.
        if (duration > sensor.shortGapSeconds || sensor.maxChangePerHour == 0 || nearest.has(Readings.CONFLICT)) return 0;
        _narrow(value, value.estimate - _reach(sensor, duration), value.estimate + _reach(sensor, duration));
    }

    /// @dev Narrows a value to what is within reach of a reading at a time. The range keeps its estimate.
    function _tether(Sensor memory sensor, Range memory value, Reading reading, int256 time) private pure {
        int256 reach = _reach(sensor, int256(Math.dist(reading.time(), time)));
        _narrow(value, Math.min(value.estimate, reading.value() - reach), Math.max(value.estimate, reading.value() + reach));
    }

    function _open(Sensor memory sensor, Range memory value, int256 estimate) private pure {
        (value.least, value.estimate, value.most) = (Math.min(sensor.lowest, estimate), estimate, Math.max(sensor.highest, estimate));
    }

    function _narrow(Range memory value, int256 low, int256 high) private pure {
        (value.least, value.most) = (Math.max(value.least, low), Math.min(value.most, high));
    }

    function _reach(Sensor memory sensor, int256 duration) private pure returns (int256) {
        return (sensor.maxChangePerHour * duration + 1 hours - 1) / 1 hours;
    }

    function _identity(int256 value, int256) private pure returns (int256) {
        return value;
    }

    function _above(int256 value, int256 base) private pure returns (int256) {
        return Math.max(0, value - base);
    }

    function _below(int256 value, int256 base) private pure returns (int256) {
        return Math.min(0, value - base);
    }

    /// @dev Returns the Arrhenius rate relative to that at 0 °C.
    function _reactionRate(int256 temperature, int256) private pure returns (int256) {
        // Values have 128 bits.
        unchecked {
            return _rateAtHalf(2 * Math.max(temperature, COLDEST));
        }
    }

    /// @dev Returns the rate at half of a temperature.
    function _rateAtHalf(int256 doubled) private pure returns (int256) {
        unchecked {
            return Math.expWad(ACTIVATION / FREEZING - 2 * ACTIVATION / (2 * FREEZING + doubled));
        }
    }

    /// @dev Returns the nearest temperature that has a rate. It bisects, because a logarithm takes much more code.
    function _temperature(int256 rate) private pure returns (int256 temperature) {
        temperature = COLDEST;
        unchecked {
            for (int256 step = 1 << 20; step > 0; step >>= 1) {
                if (_rateAtHalf(2 * (temperature + step) - 1) <= rate) temperature += step;
            }
        }
    }
}
