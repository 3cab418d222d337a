// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Range, exactly} from "./Ranges.sol";
import {Reading, Readings} from "./Readings.sol";

/// @notice The assumptions about a vehicle and its tracker.
/// @param maxStepSeconds The longest regular time between fixes.
/// @param maxMetersPerSecond The highest speed.
/// @param staySeconds The shortest time in a fence that is a stop. Anything shorter is driving past.
struct Tracker {
    int256 maxStepSeconds;
    int256 maxMetersPerSecond;
    int256 staySeconds;
}

/// @notice A stop in a fence. A time that is not in the period is given as the period's end plus one.
/// @param arrival The time of the first fix in the fence.
/// @param departure The time of the last one.
/// @param provedAt The time of the fix that proves the stop, which can be after the period, or zero if none does.
/// @param enteredAt The earliest time at which the speed allows that stop to have begun, or zero if none is proved.
/// @param doubts Why that proof can be false: `Readings.REPEATED`, `Readings.AFTER_GAP` or `Trips.PARKED`. It is zero for a fresh fix.
struct Stay {
    Range arrival;
    Range departure;
    int256 provedAt;
    int256 enteredAt;
    uint256 doubts;
}

using Trips for Tracker global;

/// @title Which fixes are believed, and the stops that they show
/// @notice All functions take the distances to one fence, from `Arrivals.distances` or `Polygons.distances`.
/// A doubted fix leaves a gap, so it can widen a range but proves nothing.
library Trips {
    /// @notice A flag that `assumeParked` sets: this fix ends a silent stop in the fence.
    uint256 internal constant PARKED = 64;
    /// @dev The error of two good fixes together.
    int256 private constant NOISE_METERS = 100;
    /// @dev The most different positions in a row that can be strays. Repeats of a position do not count.
    uint256 private constant STRAYS_MAX = 8;
    /// @dev The distance from a fence that proves that a vehicle has left, and has not just moved in the yard.
    int256 private constant AWAY_METERS = 500;
    /// @dev The number of readings after a period that a series has at most.
    uint256 private constant NEIGHBORS_MAX = 4;
    /// @dev The distance from a fence within which a position that sticks can hide a stop. From further away, the track would rarely
    /// continue without a jump.
    int256 private constant STUCK_METERS_MAX = 50_000;
    /// @dev The greatest distance that a fix can have. The vehicle can then be anywhere.
    int256 private constant FAR_METERS = 100_000;

    /// @dev A time in which the vehicle was in the fence, or may have been.
    /// @param since The earliest time at which it can have entered.
    /// @param earliest The earliest time at which a fix can have shown that.
    /// @param first The time of the first fix inside, or zero.
    /// @param latest The latest time of the arrival, which follows any gap before the proof.
    struct Visit {
        bool isOpen;
        int256 since;
        int256 earliest;
        int256 first;
        int256 latest;
    }

    /// @notice Reverts unless the assumptions are usable.
    function check(Tracker memory tracker) internal pure {
        require(tracker.maxStepSeconds > 0 && tracker.maxMetersPerSecond > 0, "maxStepSeconds and maxMetersPerSecond must be positive");
        require(tracker.staySeconds >= 0, "staySeconds must not be negative");
    }

    /// @notice Doubts each fix that could be on either side of the fence, because its accuracy is worse than `limitMeters`. It changes `meters`.
    /// @param accuracies The radius of uncertainty in meters, at the times of the fixes. A fix without one is not doubted.
    function doubtInaccurate(Reading[] memory meters, Reading[] memory accuracies, int256 limitMeters) internal pure {
        uint256 next;
        for (uint256 i = 0; i < accuracies.length; i++) {
            Reading accuracy = accuracies[i];
            if (accuracy.value() <= limitMeters) continue;
            while (next < meters.length && meters[next].time() < accuracy.time()) next++;
            for (; next < meters.length && meters[next].time() == accuracy.time(); next++) {
                if (meters[next].value() <= accuracy.value()) meters[next] = meters[next].with(Readings.CONFLICT);
            }
        }
    }

    /// @notice Returns the fixes that are believed. It drops those that are marked as conflicts, and those that the highest speed cannot
    /// connect to their neighbors. If it is unclear which side of such a jump is wrong, it drops both.
    /// @param returnSeconds The time within which a vehicle that is seen in the fence again counts as never having left.
    /// A lost or stray fix then does not split a stay.
    function believed(Tracker memory tracker, Reading[] memory meters, int256 returnSeconds) internal pure returns (Reading[] memory kept) {
        kept = new Reading[](meters.length);
        uint256 count;
        uint256 flags;
        unchecked {
            for (uint256 i = 0; i < meters.length;) {
                Reading fix = meters[i];
                if (fix.has(Readings.CONFLICT)) {
                    i++;
                    flags = Readings.AFTER_GAP;
                } else if (count == 0 || _connects(tracker, kept[count - 1], fix)) {
                    kept[count++] = fix.with(flags);
                    i++;
                    flags = 0;
                } else {
                    uint256 resumed = _afterStrays(tracker, kept[count - 1], meters, i);
                    if (resumed == 0) (count, resumed) = _dropAroundJump(tracker, kept, count, meters, i);
                    i = resumed;
                    flags = Readings.AFTER_GAP;
                }
            }
        }
        Readings.truncate(kept, count);
        _bridge(kept, returnSeconds);
    }

    /// @notice Takes a silence for a stop, because many trackers sleep while they are parked, and none has a fix under a roof.
    /// The silence must begin in the fence, end near it, and outlast a stay by one step. The fix that ends it then counts as inside.
    /// A skipped sequence number shows that messages were lost instead. **A vehicle that drives through as its tracker loses its fix passes**,
    /// so use this only if the parties ask for it, and with `confirmedStay`.
    /// @param kept The result of `believed`, which this function changes.
    /// @param all The distances from which that came.
    /// @param nearMeters The distance from the fence within which the tracker has a fix again.
    /// @param coveredFrom If this is not zero, the first stop can also begin near the fence, or at this time if no fix precedes it.
    /// A silent stop next door then passes too, so allow it only where that gains little, as at a pickup.
    function assumeParked(Tracker memory tracker, Reading[] memory kept, Reading[] memory all, int256 nearMeters, int256 coveredFrom) internal pure {
        Reading last = Readings.pack(coveredFrom, nearMeters + 1, 0);
        uint256 next;
        for (uint256 i = 0; i < kept.length; i++) {
            Reading fix = kept[i];
            if (fix.value() <= nearMeters) {
                bool isSilent = last.value() == 0 || (coveredFrom != 0 && (i == 0 || last.value() <= nearMeters));
                if (isSilent) (isSilent, next) = _isSilent(tracker, all, next, last.time(), fix.time());
                if (isSilent) kept[i] = fix.withValue(0).with(Readings.FORGIVEN | PARKED);
                if (kept[i].value() == 0) coveredFrom = 0;
            }
            last = fix;
        }
    }

    /// @notice Returns the first stop that begins after an uncertain time. A gap can hide a stop if it leaves time for the detour and the stay.
    /// A gap within a stop can hide a drive, and so an earlier departure. If no stop is proved, a position that sticks outside can hide one too.
    /// If the first regular fix after the period is inside, and the speed allows an arrival by the end, the end is the time of the arrival.
    /// The phase of the reports thus makes no one late.
    function firstStay(Tracker memory tracker, Reading[] memory meters, Range memory from, int256 end) internal pure returns (Stay memory stay) {
        stay = _scan(tracker, meters, from.most, end);
        if (stay.provedAt != 0 && from.least == from.most) return stay;
        Stay memory early = _scan(tracker, stay.provedAt == 0 ? _withoutRepeats(meters) : meters, from.least, end);
        stay.arrival.least = Math.min(stay.arrival.least, early.arrival.least);
        stay.departure.least = Math.min(stay.departure.least, early.departure.least);
    }

    /// @notice Does the same as `firstStay`, but lets a later stop reopen one that is in doubt, because the vehicle may not have been there.
    /// The latest arrival, `provedAt` and `doubts` are then those of the later stop. A new position in the fence ends the doubt.
    function confirmedStay(Tracker memory tracker, Reading[] memory meters, Range memory from, int256 end) internal pure returns (Stay memory stay) {
        stay = firstStay(tracker, meters, from, end);
        for (uint256 i = 0; stay.doubts != 0;) {
            int256 until = stay.provedAt;
            for (; i < meters.length; i++) {
                Reading fix = meters[i];
                if (fix.time() <= until) continue;
                if (fix.value() > 0 || (stay.doubts & PARKED == 0 && !fix.has(Readings.REPEATED))) break;
                until = fix.time();
            }
            Stay memory later = _scan(tracker, meters, until, end);
            if (later.provedAt == 0) break;
            stay.arrival.most = later.arrival.most;
            stay.provedAt = later.provedAt;
            stay.doubts = later.enteredAt > until ? later.doubts : 0;
        }
    }

    /// @notice Returns the first time from `start` on at which the vehicle is clearly away from the fence, or `end + 1` if it never is.
    function firstAbsence(Tracker memory tracker, Reading[] memory meters, int256 start, int256 end) internal pure returns (Range memory time) {
        time = exactly(end + 1);
        Reading previous = Readings.pack(start, 0, 0);
        for (uint256 i = 0; i < meters.length && previous.time() <= end; i++) {
            Reading fix = meters[i];
            if (fix.time() < start) continue;
            if (_isGap(tracker, previous, fix)) time.least = Math.min(time.least, previous.time());
            previous = fix;
            if (fix.value() == 0 || fix.time() > end) continue;
            time.least = Math.min(time.least, fix.time());
            if (fix.value() > AWAY_METERS) return Range(time.least, fix.time(), fix.time());
        }
        if (end - previous.time() > tracker.maxStepSeconds || meters.length == 0) time.least = Math.min(time.least, previous.time());
    }

    /// @notice Returns whether the vehicle was in the fence at `start`. If the tracker was switched on up to `lateSeconds` after that,
    /// it is enough that its first fix is within reach.
    function startsInside(Tracker memory tracker, Reading[] memory meters, int256 start, int256 lateSeconds) internal pure returns (bool) {
        if (meters.length == 0) return false;
        int256 delay = meters[0].time() - start;
        if (delay > 0) return delay <= lateSeconds && meters[0].value() <= Math.min(tracker.maxMetersPerSecond * delay, FAR_METERS - 1);
        uint256 i;
        while (i + 1 < meters.length && meters[i + 1].time() <= start) i++;
        return meters[i].value() == 0;
    }

    /// @notice Returns whether a fix after `from` and before `until` is outside the fence.
    function isSeenOutside(Reading[] memory meters, int256 from, int256 until) internal pure returns (bool) {
        for (uint256 i = 0; i < meters.length && meters[i].time() < until; i++) {
            if (meters[i].time() > from && meters[i].value() > 0) return true;
        }
        return false;
    }

    /// @notice Returns the end of the last stop after `from` and up to `until`, or else `from`. The least time and the estimate are those of
    /// the last stop that the fixes prove. The most also allows for a stop that they do not, such as one in a gap.
    function lastDeparture(Tracker memory tracker, Reading[] memory meters, int256 from, int256 until) internal pure returns (Range memory time) {
        time = exactly(from);
        Visit memory visit;
        Reading previous = Readings.pack(from, 0, 0);
        for (uint256 i = 0; i < meters.length && meters[i].time() <= until; i++) {
            Reading fix = meters[i];
            if (fix.time() > from) {
                if (!visit.isOpen && (fix.value() == 0 || _isGap(tracker, previous, fix))) _enter(tracker, visit, previous, from);
                if (fix.has(PARKED)) visit.first = fix.time() - tracker.staySeconds;
                if (fix.value() == 0 && visit.first == 0) visit.first = fix.time();
                if (fix.value() > 0 && visit.isOpen) _depart(tracker, time, visit, previous, fix);
            }
            previous = fix;
        }

        // Anything can happen after the last fix.
        if (until - previous.time() <= tracker.maxStepSeconds) return time;
        if (!visit.isOpen) _enter(tracker, visit, previous, from);
        if (until - visit.since >= tracker.staySeconds) time.most = Math.max(time.most, until);
    }

    /// @dev Closes a visit at a fix outside the fence, and moves the last departure to its end if it can have been a stop.
    function _depart(Tracker memory tracker, Range memory time, Visit memory visit, Reading previous, Reading fix) private pure {
        visit.isOpen = false;
        int256 until = fix.time() - _travelSeconds(tracker, fix);
        bool isProved = visit.first != 0 && previous.time() - visit.first >= tracker.staySeconds;
        if (isProved) time.least = time.estimate = previous.time();
        else if (until - visit.since < tracker.staySeconds) return;
        time.most = Math.max(time.most, _isGap(tracker, previous, fix) ? Math.max(previous.time(), until) : previous.time());
    }

    /// @dev Returns whether the time between two believed fixes can be a stop, in which the tracker has sent no fix and lost no two
    /// messages in a row. It searches from the index `next`, and returns where to search from for a later time.
    function _isSilent(Tracker memory tracker, Reading[] memory all, uint256 next, int256 from, int256 until) private pure returns (bool, uint256) {
        if (until - from <= tracker.staySeconds + tracker.maxStepSeconds) return (false, next);
        for (; from < until; next++) {
            Reading fix = all[next];
            if (fix.time() <= from) continue;
            if (fix.has(Readings.AFTER_GAP) && 2 * (fix.time() - from) > 3 * tracker.maxStepSeconds) return (false, next);
            if (fix.time() < until && !fix.has(Readings.CONFLICT)) return (false, next);
            from = fix.time();
        }
        return (true, next);
    }

    /// @dev Returns the index at which the track jumps back to where it was, or zero if it does not.
    function _afterStrays(Tracker memory tracker, Reading last, Reading[] memory meters, uint256 from) private pure returns (uint256) {
        Reading stray = meters[from];
        uint256 strays = 1;
        for (uint256 i = from + 1; i < meters.length && strays <= STRAYS_MAX; i++) {
            Reading fix = meters[i];
            if (!fix.has(Readings.REPEATED)) strays++;
            if (fix.has(Readings.CONFLICT)) continue;
            if (_connects(tracker, last, fix) && !_connects(tracker, stray, fix)) return i;
            stray = fix;
        }
        return 0;
    }

    /// @dev Drops the fixes that can be the cause of a lasting jump to `meters[i]`. Returns how many remain kept, and where to continue.
    function _dropAroundJump(Tracker memory tracker, Reading[] memory kept, uint256 count, Reading[] memory meters, uint256 i)
        private pure returns (uint256, uint256)
    {
        Reading last = kept[count - 1];
        uint256 original = count - 1;
        // A repeat that follows a dropped stray is not marked as one.
        while (original > 0 && kept[original].has(Readings.REPEATED | Readings.AFTER_GAP) && kept[original - 1].value() == last.value()) original--;
        // A tracker without a fix repeats its last position, and jumps when it has one again.
        bool isStale = _connects(tracker, kept[original], meters[i]);
        // A vehicle that was never seen to move is probably parked. Only fixes in the fence could prove something, so the others stay.
        if (isStale && (original > 0 || last.value() == 0)) count = original + 1;
        while (count > 0 && !_connects(tracker, kept[count - 1], meters[i])) count--;
        if (isStale) return (count, i);
        do i++;
        while (i < meters.length && (meters[i].has(Readings.REPEATED) || !_connects(tracker, last, meters[i])));
        return (count, i);
    }

    /// @dev Removes what lies between two fixes inside that are at most `returnSeconds` apart, and marks that time as no gap.
    function _bridge(Reading[] memory meters, int256 returnSeconds) private pure {
        uint256 count;
        uint256 afterInside;
        unchecked {
            for (uint256 i = 0; i < meters.length; i++) {
                Reading fix = meters[i];
                if (fix.value() == 0) {
                    if (afterInside > 0 && fix.time() - meters[afterInside - 1].time() <= returnSeconds) {
                        count = afterInside;
                        fix = fix.with(Readings.FORGIVEN);
                    }
                    afterInside = count + 1;
                }
                meters[count++] = fix;
            }
        }
        Readings.truncate(meters, count);
    }

    /// @dev Returns the fixes without those that repeat a position around the fence, as a tracker without a fix may do.
    function _withoutRepeats(Reading[] memory meters) private pure returns (Reading[] memory kept) {
        kept = new Reading[](meters.length);
        uint256 count;
        for (uint256 i = 0; i < meters.length; i++) {
            Reading fix = meters[i];
            if (!fix.has(Readings.REPEATED) || fix.value() == 0 || fix.value() > STUCK_METERS_MAX) kept[count++] = fix;
        }
        Readings.truncate(kept, count);
    }

    /// @dev Returns the first stop after a known time.
    function _scan(Tracker memory tracker, Reading[] memory meters, int256 from, int256 end) private pure returns (Stay memory stay) {
        stay = Stay(exactly(end + 1), exactly(end + 1), 0, 0, 0);
        if (from > end) return stay;
        Visit memory visit;
        // Without an earlier fix, the vehicle can be anywhere.
        Reading previous = Readings.pack(from, 0, 0);
        for (uint256 i = 0; i < meters.length; i++) {
            Reading fix = meters[i];
            if (fix.time() > from) {
                bool isGap = i == 0 || _isGap(tracker, previous, fix);
                if (!visit.isOpen && (isGap || fix.value() == 0)) _enter(tracker, visit, previous, isGap ? from : fix.time());
                if (visit.isOpen) {
                    if (visit.since > end) return stay;
                    if (fix.value() == 0) {
                        _allowReturn(tracker, stay, visit, previous, fix, end);
                        _remain(tracker, stay, visit, fix, isGap, end);
                        // The series has no later fix that could prove a stop which begins at the end of the period.
                        bool isCut = i + 1 == meters.length && i + 1 >= NEIGHBORS_MAX && meters[i + 1 - NEIGHBORS_MAX].time() > end;
                        if (isCut && stay.provedAt == 0) _prove(stay, visit, fix, end);
                    } else {
                        _leave(tracker, stay, visit, previous, fix, end);
                        if (stay.provedAt != 0) return stay;
                    }
                }
            }
            previous = fix;
        }

        // Anything can happen after the last fix.
        if (!visit.isOpen) _enter(tracker, visit, previous, from);
        if (visit.since <= end) _allow(stay, visit, Math.max(previous.time(), visit.since), end);
    }

    /// @dev Opens a visit after a fix. `reported` is a time before which no fix can have shown it.
    function _enter(Tracker memory tracker, Visit memory visit, Reading previous, int256 reported) private pure {
        visit.isOpen = true;
        visit.since = previous.time() + _travelSeconds(tracker, previous);
        visit.earliest = Math.max(visit.since, reported);
        visit.first = 0;
    }

    /// @dev Continues a visit with a fix inside the fence.
    function _remain(Tracker memory tracker, Stay memory stay, Visit memory visit, Reading fix, bool isGap, int256 end) private pure {
        if (stay.provedAt != 0) return;
        if (visit.first == 0) visit.first = fix.time();
        if (isGap) visit.latest = fix.time();
        else if (visit.first == fix.time()) visit.latest = Math.min(fix.time(), end);
        if (fix.time() - visit.first >= tracker.staySeconds || fix.has(PARKED)) {
            _prove(stay, visit, fix, end);
            stay.doubts = Reading.unwrap(fix) & (Readings.REPEATED | PARKED) | (isGap && fix.time() > visit.first ? Readings.AFTER_GAP : 0);
        }
    }

    /// @dev Widens a stay if the gap before a fix inside leaves time to complete a stop, to be seen outside twice, and to return.
    function _allowReturn(Tracker memory tracker, Stay memory stay, Visit memory visit, Reading previous, Reading fix, int256 end) private pure {
        if (!_isGap(tracker, previous, fix)) return;
        int256 awaySeconds = fix.time() - Math.max(previous.time(), visit.since + tracker.staySeconds);
        if (2 * awaySeconds > 3 * tracker.maxStepSeconds) _allow(stay, visit, Math.max(previous.time(), visit.since), end);
    }

    function _prove(Stay memory stay, Visit memory visit, Reading fix, int256 end) private pure {
        stay.provedAt = fix.time();
        stay.enteredAt = visit.since;
        stay.arrival.most = Math.min(visit.latest, end + 1);
        stay.arrival.estimate = Math.min(visit.first, stay.arrival.most);
        stay.arrival.least = Math.min(stay.arrival.least, Math.min(visit.earliest, end));
    }

    /// @dev Closes a visit at a fix outside the fence.
    function _leave(Tracker memory tracker, Stay memory stay, Visit memory visit, Reading previous, Reading fix, int256 end) private pure {
        visit.isOpen = false;
        int256 until = fix.time() - _travelSeconds(tracker, fix);
        if (stay.provedAt == 0 && until - visit.since < tracker.staySeconds) return;
        _allow(stay, visit, Math.max(previous.time(), visit.since), end);
        if (stay.provedAt == 0) return;
        stay.departure.estimate = Math.min(previous.time(), end + 1);
        stay.departure.most = _isGap(tracker, previous, fix) ? Math.clamp(until, stay.departure.estimate, end + 1) : stay.departure.estimate;
    }

    /// @dev Widens a stay by a visit that may be one.
    function _allow(Stay memory stay, Visit memory visit, int256 departure, int256 end) private pure {
        stay.arrival.least = Math.min(stay.arrival.least, Math.min(visit.earliest, end));
        stay.departure.least = Math.min(stay.departure.least, departure);
    }

    function _isGap(Tracker memory tracker, Reading previous, Reading fix) private pure returns (bool) {
        return !fix.has(Readings.FORGIVEN) && previous.hasGapUntil(fix, tracker.maxStepSeconds);
    }

    /// @dev Returns the least time between the fence and a fix.
    function _travelSeconds(Tracker memory tracker, Reading fix) private pure returns (int256) {
        return (fix.value() + tracker.maxMetersPerSecond - 1) / tracker.maxMetersPerSecond;
    }

    /// @dev Two fixes are at least as far apart as their distances to the fence differ. Times are truncated to seconds.
    function _connects(Tracker memory tracker, Reading first, Reading second) private pure returns (bool) {
        return int256(Math.dist(first.value(), second.value())) <= tracker.maxMetersPerSecond * (second.time() - first.time() + 1) + NOISE_METERS;
    }
}
