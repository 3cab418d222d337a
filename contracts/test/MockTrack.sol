// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../IThings.sol";

/// @title The part of the Things mock that evaluates Threshold and Geofence triggers
/// @dev It forgets the same readings as the precompile, in order to give the same notices.
library MockTrack {
    uint256 private constant POINTS_MAX = 16;
    uint256 private constant RUN_POINTS_MAX = 4;
    uint256 private constant OUTAGE_FACTOR = 4;
    // The bits of a set of sides. A reading in the margin has none.
    uint8 internal constant BACK = 1;
    uint8 internal constant BEYOND = 2;

    /// @dev `hidden` has the sides of the forgotten readings before the point. An assumed one was back or in the margin.
    struct Point { uint64 timeMs; uint8 side; uint8 hidden; bool assumed; bool backlog; bool wasLate; }

    struct Track {
        Point[] points;                     // Oldest first.
        bool complete;                      // No quiet reading has been left out since the newest point.
        bool notified;
        bool owesCleared;
        bool ahead;                         // The backlog's run has fired, although it may belong to a live excursion.
    }

    /// @dev The calls that a reading causes, in this order.
    struct Calls { bool undecided; bool clearsLate; bool clears; bool fires; bool late; }

    /// @dev Returns whether a quiet reading is left out. Otherwise it adds a point for those that were.
    /// @param remembered Whether the thing's latest value, whose time was `latestMs`, remembers this reading's time.
    function omits(Track storage self, IThings.Trigger storage t, uint64 timeMs, uint8 side, bool remembered, uint64 latestMs) internal returns (bool) {
        Point memory newest = Point(0, BACK, 0, false, false, false);
        if (self.points.length > 0) newest = self.points[self.points.length - 1];
        bool omitting = newest.side == BACK && !newest.assumed && !self.complete;
        self.complete = !remembered;
        if (!omitting) return false;
        bool regular = timeMs >= latestMs && timeMs >= newest.timeMs && (t.interval == 0 || timeMs - latestMs <= t.interval * 1000);
        if (remembered && (side == 0 || (side == BACK && regular))) {
            if (side == BACK) self.notified = false;
            return true;
        }
        if (!remembered) latestMs = timeMs;
        if (latestMs > newest.timeMs) self.points.push(Point(latestMs, BACK, BACK, true, false, false));
        return false;
    }

    function step(Track storage self, uint64 timeMs, uint8 side, bool geofence) internal returns (Calls memory calls) {
        if (side != 0) calls = _insert(self, Point(timeMs, side, 0, false, false, false), geofence);
        while (self.points.length > POINTS_MAX) _forget(self.points, 0);
    }

    function _insert(Track storage self, Point memory point, bool geofence) private returns (Calls memory calls) {
        Point[] storage all = self.points;
        uint256 place = all.length;
        while (place > 0 && all[place - 1].timeMs > point.timeMs) place--;
        Point memory previous = Point(0, BACK, 0, false, false, false);
        Point memory next = previous;
        if (place > 0) previous = all[place - 1];
        if (place < all.length) (next, calls.late) = (all[place], true);
        (point.hidden, point.backlog, point.wasLate) = (next.hidden, calls.late, calls.late);

        calls.fires = (previous.side | next.hidden | next.side) == (point.side ^ 3);
        calls.undecided = _isUndecided(all, place, point);
        if (geofence && (calls.fires || point.side == BACK)) {
            calls.clears = point.side == BACK && (calls.fires || (!calls.late && previous.side == BEYOND));
            (calls.clearsLate, self.owesCleared) = (self.owesCleared, calls.late && point.side == BEYOND);
        }
        if (calls.late) {
            bool ahead = self.ahead && (previous.backlog || next.backlog);
            bool extendsLive = !geofence && point.side == BEYOND && previous.side != next.side && !(next.side == BEYOND ? next.wasLate : previous.wasLate);
            calls.fires = extendsLive || (calls.fires && !(ahead && point.side == BACK));
            self.ahead = extendsLive || (ahead && point.side == BEYOND);
            bool shared = self.notified && ((previous.backlog && previous.side == point.side) || (next.backlog && next.side == point.side));
            (self.notified, calls.undecided) = (calls.undecided, calls.undecided && !shared);
            for (uint256 i = 0; i < all.length; i++) all[i].backlog = false;
        } else {
            self.notified = false;
        }
        all.push();
        for (uint256 i = all.length - 1; i > place; i--) all[i] = all[i - 1];
        all[place] = point;
        if (calls.late || place < RUN_POINTS_MAX) return calls;
        for (uint256 i = place - RUN_POINTS_MAX; i < place; i++) {
            if (all[i].side != point.side || all[i].backlog) return calls;
        }
        _forget(all, place - RUN_POINTS_MAX);
    }

    /// @dev Returns whether both neighbors of a point may be on the opposite side, but need not be.
    function _isUndecided(Point[] storage all, uint256 place, Point memory point) private view returns (bool) {
        (uint8 earlier, uint8 later, uint256 i) = (point.hidden, 0, place);
        for (; i > 0 && all[i - 1].assumed; i--) earlier |= BACK | all[i - 1].hidden;
        earlier |= i > 0 ? all[i - 1].side : BACK;
        for (i = place; i < all.length && all[i].assumed; i++) later |= BACK | all[i].hidden;
        later |= i < all.length ? all[i].side | all[i].hidden : BACK;
        return (earlier & later & (point.side ^ 3)) != 0 && (earlier | later) != (point.side ^ 3);
    }

    function _forget(Point[] storage all, uint256 start) private {
        (uint256 best, uint256 least) = (0, type(uint256).max);
        for (uint256 i = start + 1; i + 1 < all.length; i++) {
            if (all[i - 1].backlog || all[i].backlog || all[i + 1].backlog || all[i + 1].assumed) continue;
            (uint256 left, uint256 right) = (_expiry(all, i), _expiry(all, i + 1));
            if (left < least && right < least) (best, least) = (i, left > right ? left : right);
        }
        all[best + 1].hidden |= all[best].hidden | all[best].side;
        for (; best + 1 < all.length; best++) all[best] = all[best + 1];
        all.pop();
    }

    function _expiry(Point[] storage all, uint256 i) private view returns (uint256) {
        return all[i].timeMs + (all[i].hidden == 0 ? OUTAGE_FACTOR * (all[i].timeMs - all[i - 1].timeMs) : 0);
    }
}
