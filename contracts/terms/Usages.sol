// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Counter, Counters} from "./Counters.sol";
import {History} from "./Histories.sol";
import {Range} from "./Ranges.sol";
import {Reading, Readings} from "./Readings.sol";
import {Restarts} from "./Restarts.sol";
import {Change, Tariffs, Window} from "./Tariffs.sol";

/// @notice The point up to which a counter has been billed. Terms keep it in their carry, and start with only `time` set.
/// @param reading The last billed reading, or zero if there is none yet.
struct Baseline {
    int256 time;
    Reading reading;
    History history;
}

/// @notice The believed readings of a counter, and the time for which they count.
/// @param history What estimates the time whose increase is unknown. `between` leaves it empty.
/// @param assumedPerDay The increase per day without a history. It is zero unless the terms set it.
/// @param overbilled What an earlier bill has counted too much, because it has ended with a false value.
struct Usage {
    Counter counter;
    Reading[] readings;
    int256 from;
    int256 to;
    History history;
    int256 assumedPerDay;
    Range overbilled;
}

using Usages for Usage global;

/// @title The consumption of a counter, and its cost
library Usages {
    /// @dev The largest error of the times that may explain a jump.
    int256 private constant CLOCK_ERROR_SECONDS_MAX = 1 days;

    /// @dev A pass through a tariff. `exact` has the costs that are certain, which saves two additions for most readings.
    struct Tally {
        Window[] tariff;
        uint256 window;
        int256 quantity;
        int256 exact;
        Range cost;
    }

    /// @notice Returns the usage in a fixed time. An increase across either end is divided in proportion to time.
    function between(Counter memory counter, Reading[] memory series, int256 from, int256 to) internal pure returns (Usage memory usage) {
        usage.counter = counter;
        usage.readings = counter.accepted(series);
        usage.from = from;
        usage.to = to;
    }

    /// @notice Returns the usage from a baseline to the last believed reading up to `end`, and moves the baseline there. The next
    /// period bills the rest, so each increase counts once, whenever its readings arrive. The last period counts up to `end`.
    function take(Counter memory counter, Reading[] memory series, Baseline memory baseline, int256 end, bool isLast)
        internal pure returns (Usage memory usage)
    {
        return takeRestarting(counter, new Change[](0), series, baseline, end, isLast);
    }

    /// @notice Does the same as `take` for a counter that restarts by a schedule of `Restarts`.
    function takeRestarting(Counter memory counter, Change[] memory schedule, Reading[] memory series, Baseline memory baseline, int256 end, bool isLast)
        internal pure returns (Usage memory usage)
    {
        Reading billed = baseline.reading;
        Reading[] memory shown = Reading.unwrap(billed) != 0 ? _startingWith(billed, series) : series;
        Reading[] memory totals = Restarts.total(counter, schedule, shown);
        usage = between(counter, totals, baseline.time, end);
        baseline.history.learn(counter, usage.readings, baseline.time, end);
        usage.history = baseline.history;

        if (isLast) (baseline.time, baseline.reading) = (end, Reading.wrap(0));
        else _advance(baseline, usage, totals, shown);
        usage.to = baseline.time;
        if (Reading.unwrap(billed) != 0 && usage.to > usage.from) _takeBack(usage, billed, series);
    }

    /// @notice Returns what the time from a baseline that `take` has moved up to `end` can cost, for `Bills.defer`. The wait for a
    /// regular reading gets no estimate.
    function deferredCost(Usage memory usage, Baseline memory baseline, Window[] memory tariff, int256 end) internal pure returns (Range memory amount) {
        (amount,) = cost(Usage(usage.counter, usage.readings, baseline.time, end, usage.history, usage.assumedPerDay, amount), tariff);
        if (end - baseline.time <= usage.counter.maxStepSeconds) amount = Range(Math.min(amount.least, 0), 0, Math.max(amount.most, 0));
    }

    /// @notice Returns the increase. Where it is unknown, the estimate follows the history, and the most is the counter's limit.
    function quantity(Usage memory usage) internal pure returns (Range memory increase) {
        (increase,) = cost(usage, Tariffs.flat(1));
    }

    /// @notice Returns the sum of each increase times its price, and the estimated increase. An increase across a gap can have any of
    /// the prices in the gap, as far as the counter's limit allows. The tariff must reach the end of the usage.
    function cost(Usage memory usage, Window[] memory tariff) internal pure returns (Range memory, int256) {
        Tally memory tally;
        tally.tariff = tariff;
        if (usage.overbilled.most > 0) {
            Window memory window = tariff[_seek(tally, Math.min(usage.from, usage.to) - 1)];
            tally.cost = usage.overbilled.times(Range(-window.high, -window.estimate, -window.low));
            tally.quantity = -usage.overbilled.estimate;
        }
        int256 known = usage.from;
        Reading previous;
        for (uint256 i = 0; i < usage.readings.length; i++) {
            (Reading first, Reading second) = (previous, usage.readings[i]);
            previous = second;
            if (i == 0 || second.time() <= usage.from) continue;
            if (second.has(Counters.AFTER_JUMP)) {
                _addJump(usage, tally, first, second);
                continue;
            }
            if (first.time() > known) _addUnknown(usage, tally, known, Math.min(first.time(), usage.to));
            if (_addSpan(usage, tally, first, second)) i = _addRun(usage, tally, i);
            previous = usage.readings[i];
            known = previous.time();
        }
        _addUnknown(usage, tally, known, usage.to);
        return (tally.cost.plus(Range(tally.exact, tally.exact, tally.exact)), tally.quantity);
    }

    /// @notice Returns the increase in each interval of a length, counted from the start of a usage that `between` has returned.
    /// The last interval can be shorter.
    function intervals(Usage memory usage, int256 length) internal pure returns (Range[] memory increases) {
        increases = new Range[](uint256((usage.to - usage.from + length - 1) / length));
        uint256 next = 1;
        for (uint256 i = 0; i < increases.length; i++) {
            int256 from = usage.from + int256(i) * length;
            next = _measure(usage, next, from, Math.min(from + length, usage.to), increases[i]);
        }
    }

    /// @notice Returns the greatest of the `intervals`, as for a demand charge.
    function peak(Usage memory usage, int256 length) internal pure returns (Range memory highest) {
        Range memory increase;
        uint256 next = 1;
        for (int256 from = usage.from; from < usage.to; from += length) {
            next = _measure(usage, next, from, Math.min(from + length, usage.to), increase);
            highest.least = Math.max(highest.least, increase.least);
            highest.estimate = Math.max(highest.estimate, increase.estimate);
            highest.most = Math.max(highest.most, increase.most);
        }
    }

    /// @dev Sets `sum` to the increase in an interval. It starts with the span that ends at the reading `next`, and returns where to continue.
    function _measure(Usage memory usage, uint256 next, int256 from, int256 to, Range memory sum) private pure returns (uint256) {
        sum.least = sum.estimate = sum.most = 0;
        int256 unknown = to - from;
        for (; next < usage.readings.length; next++) {
            Reading second = usage.readings[next];
            if (second.time() > from && !second.has(Counters.AFTER_JUMP)) {
                Reading first = usage.readings[next - 1];
                unknown -= _addShare(usage.counter, first, second, from, to, sum);
            }
            if (second.time() > to) break;
        }
        if (unknown > 0) {
            sum.estimate += _estimate(usage, unknown);
            sum.most += usage.counter.limit(unknown);
        }
        return next;
    }

    /// @dev Adds an interval's share of a span, and returns the seconds that this explains.
    function _addShare(Counter memory counter, Reading first, Reading second, int256 from, int256 to, Range memory sum)
        private pure returns (int256 covered)
    {
        // An increase has 128 bits, and a time 40.
        unchecked {
            int256 length = second.time() - first.time();
            (from, to) = (Math.max(from - first.time(), 0), Math.min(to - first.time(), length));
            if (to < from || (to == from && length > 0)) return 0;
            int256 increase = counter.distance(first, second);
            int256 share = length == 0 ? increase : increase * to / length - increase * from / length;
            sum.estimate += share;
            covered = to - from;
            if (covered < length && (first.hasGapUntil(second, counter.maxStepSeconds) || first.has(Readings.CONFLICT))) {
                // The interval has what the rest of the gap has no room for, and at most what it has room for itself.
                sum.least += Math.clamp(increase - counter.limit(length - covered), 0, share);
                share = Math.clamp(counter.limit(covered), share, increase);
            } else {
                sum.least += share;
            }
            if (second.has(Counters.AFTER_FALL)) share = Math.max(counter.limit(covered), share);
            sum.most += share;
        }
    }

    /// @dev Returns whether the whole span has one known price, which continues after it.
    function _addSpan(Usage memory usage, Tally memory tally, Reading first, Reading second) private pure returns (bool) {
        (int256 from, int256 to) = (first.time(), second.time());
        // An increase within one second belongs to the window that owns that second.
        if (from == to) from--;
        if (from >= usage.to || usage.from >= usage.to) return false;
        int256 increase = usage.counter.distance(first, second);
        Window memory window = tally.tariff[_seek(tally, Math.max(from, usage.from))];
        if (second.has(Counters.AFTER_FALL)) _addExtremes(tally, Math.min(to, usage.to), usage.counter.limit(to - from) - increase, true);
        bool isCut = from < usage.from || to > usage.to;
        if (!isCut && to <= window.end && window.low == window.high) {
            tally.quantity += increase;
            tally.exact += increase * window.low;
            return to < window.end;
        }
        bool isGap = first.hasGapUntil(second, usage.counter.maxStepSeconds) || first.has(Readings.CONFLICT);
        if (isGap) _addExtremes(tally, Math.min(to, usage.to), _addForced(usage, tally, from, to, increase), isCut);
        _spread(usage, tally, from, to, increase, isGap);
        return false;
    }

    /// @dev Adds at once the following spans that rise at that same price, and returns the index of their last reading.
    function _addRun(Usage memory usage, Tally memory tally, uint256 start) private pure returns (uint256 i) {
        (Reading[] memory readings, Window memory window) = (usage.readings, tally.tariff[tally.window]);
        (Reading last, int256 end) = (readings[start], Math.min(window.end, usage.to));
        for (i = start + 1; i < readings.length; i++) {
            Reading next = readings[i];
            if (next.has(Counters.AFTER_JUMP | Counters.AFTER_FALL) || next.time() > end || next.value() < last.value()) break;
            last = next;
        }
        int256 increase = last.value() - readings[start].value();
        tally.quantity += increase;
        tally.exact += increase * window.low;
        return i - 1;
    }

    /// @dev Gives each window of a gap the part of the increase that the rest of the gap has no room for. Returns what remains.
    function _addForced(Usage memory usage, Tally memory tally, int256 from, int256 to, int256 increase) private pure returns (int256 rest) {
        rest = increase;
        int256 length = to - from;
        (from, to) = (Math.max(from, usage.from), Math.min(to, usage.to));
        int256 room = usage.counter.limit(to - from);
        for (uint256 i = tally.window; from < to; i++) {
            Window memory window = tally.tariff[i];
            int256 forced = usage.counter.limit(length + from - Math.min(window.end, to));
            (forced, from) = (increase - forced, window.end);
            if (forced <= 0) continue;
            tally.cost.least += forced * window.low;
            tally.cost.most += forced * window.high;
            rest -= forced;
        }
        // If the usage cuts the gap, its part of the gap may not have room for all that remains.
        return Math.min(rest, Math.max(0, room - (increase - rest)));
    }

    /// @dev Divides an increase among its windows. Rounding the running sum makes the shares of windows and periods add up.
    function _spread(Usage memory usage, Tally memory tally, int256 from, int256 to, int256 increase, bool isGap) private pure {
        for (int256 time = Math.max(from, usage.from); time < to && time < usage.to;) {
            Window memory window = tally.tariff[_seek(tally, time)];
            int256 share;
            // An increase has 128 bits, and a time 40.
            unchecked {
                share = increase * (time - from) / (to - from);
                time = Math.min(window.end, Math.min(to, usage.to));
                share = increase * (time - from) / (to - from) - share;
                tally.quantity += share;
            }
            if (!isGap && window.low == window.high) {
                tally.exact += share * window.low;
                continue;
            }
            tally.cost.estimate += share * window.estimate;
            if (isGap) continue;
            tally.cost.least += share * window.low;
            tally.cost.most += share * window.high;
        }
    }

    /// @dev Allows for a lasting rise that is too fast. It is real if the times are wrong, as after a clock is set back.
    function _addJump(Usage memory usage, Tally memory tally, Reading first, Reading second) private pure {
        int256 from = Math.max(first.time(), usage.from);
        int256 excess = second.value() - first.value() - usage.counter.limit(second.time() - first.time());
        if (from >= usage.to || second.has(Readings.NEW_DEVICE) || excess <= 0 || excess > usage.counter.limit(CLOCK_ERROR_SECONDS_MAX)) return;
        _seek(tally, from);
        _addExtremes(tally, Math.min(second.time(), usage.to), excess, true);
    }

    function _addUnknown(Usage memory usage, Tally memory tally, int256 from, int256 to) private pure {
        if (from >= to) return;
        _seek(tally, from);
        _addExtremes(tally, to, usage.counter.limit(to - from), true);
        _spread(usage, tally, from, to, _estimate(usage, to - from), true);
    }

    function _estimate(Usage memory usage, int256 duration) private pure returns (int256) {
        return Math.clamp(usage.history.estimate(usage.assumedPerDay, duration), 0, usage.counter.limit(duration));
    }

    /// @dev Widens the cost by an increase at the lowest and the highest price from the current window up to a time.
    function _addExtremes(Tally memory tally, int256 to, int256 increase, bool mayNotCount) private pure {
        Window memory price = Tariffs.merged(tally.tariff, tally.window, to);
        (int256 low, int256 high) = (price.low, price.high);
        if (mayNotCount) (low, high) = (Math.min(low, 0), Math.max(high, 0));
        tally.cost.least += increase * low;
        tally.cost.most += increase * high;
    }

    /// @dev Moves to the window of the second after a time, and returns its index.
    function _seek(Tally memory tally, int256 time) private pure returns (uint256 i) {
        i = tally.window;
        unchecked {
            while (tally.tariff[i].end <= time) i++;
        }
        tally.window = i;
    }

    /// @dev Moves a baseline to the last believed reading of a usage. The next period counts its own total from there, so the
    /// baseline has the value that the counter showed.
    function _advance(Baseline memory baseline, Usage memory usage, Reading[] memory totals, Reading[] memory shown) private pure {
        uint256 i = usage.readings.length;
        while (i > 0 && usage.readings[i - 1].time() > usage.to) i--;
        if (i == 0 || usage.readings[i - 1].time() <= baseline.time) return;
        Reading last = usage.readings[i - 1];
        for (i = totals.length - 1; Reading.unwrap(totals[i]) >> 8 != Reading.unwrap(last) >> 8;) i--;
        baseline.time = last.time();
        baseline.reading = Readings.pack(last.time(), shown[i].value(), 0);
    }

    /// @dev Finds that the billed reading was a spike, because the counter continues from one of the readings before it.
    function _takeBack(Usage memory usage, Reading billed, Reading[] memory series) private pure {
        if (usage.readings.length == 0) return;
        Reading next = usage.readings[0];
        int256 excess = billed.value() - next.value();
        if (excess <= 0) return;
        uint256 i;
        while (i < series.length && series[i].time() <= next.time()) i++;
        for (uint256 passed = 0; i > 0 && passed < Counters.OUTLIERS_MAX;) {
            Reading earlier = series[--i];
            if (earlier.has(Readings.NEW_DEVICE)) return;
            if (earlier.time() >= billed.time()) continue;
            passed++;
            if (earlier.value() <= 0 || earlier.value() > next.value()) continue;
            if (billed.value() - earlier.value() > usage.counter.limit(billed.time() - earlier.time())) return;
            // After several higher values or a gap, a power cut may instead have returned the counter to a saved value.
            bool isCertain = passed == 1 && next.time() - billed.time() <= usage.counter.maxStepSeconds;
            usage.overbilled = Range(isCertain ? excess : int256(0), excess, excess);
            if (isCertain) usage.from = next.time();
            return;
        }
    }

    /// @dev Replaces the readings up to the time of `first` with it. A meter that was installed in that very second stays.
    function _startingWith(Reading first, Reading[] memory series) private pure returns (Reading[] memory result) {
        uint256 skipped;
        for (; skipped < series.length && series[skipped].time() <= first.time(); skipped++) {
            if (series[skipped].time() == first.time() && series[skipped].has(Readings.NEW_DEVICE)) break;
        }
        result = new Reading[](series.length - skipped + 1);
        result[0] = first;
        unchecked {
            for (uint256 i = 1; i < result.length; i++) result[i] = series[skipped + i - 1];
        }
    }
}
