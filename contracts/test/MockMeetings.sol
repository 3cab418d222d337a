// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../IThings.sol";
import {MockGeodesy} from "./MockGeodesy.sol";

/// @title The part of the Things mock that evaluates Colocated triggers
/// @dev It keeps all positions, so it fires for a long backlog for which the precompile gives a notice.
library MockMeetings {
    /// @dev `together` is the state after the position, and `starts` says whether it starts a meeting.
    struct Move { uint64 timeMs; bool ofOtherThing; bool together; bool starts; int256 position; }

    struct Pair {
        Move[] moves;                       // The positions of both things, oldest first.
        uint256 followed;                   // The number of positions of `otherThing` among them.
        bool hasOwn;
    }

    /// @dev The progress through the instances of a fleet. `due` is zero if no round is needed.
    struct Round { bytes32[] instances; uint256 visited; uint256 due; bool repeated; }

    /// @dev Makes sure that every instance will be visited after a new position of `otherThing`.
    function request(Round storage self, IThings.Trigger storage t) internal {
        if (self.instances.length != 0 && self.due == 0) self.due = block.timestamp + (t.duration == 0 ? 600 : t.duration);
        if (self.visited != 0) self.repeated = true;
    }

    /// @dev Returns the next instance of a round that is due.
    function advance(Round storage self, IThings.Trigger storage t) internal returns (bytes32 instance) {
        instance = self.instances[self.visited++];
        if (self.visited < self.instances.length) return instance;
        (self.visited, self.due) = (0, 0);
        if (self.repeated) request(self, t);
        self.repeated = false;
    }

    /// @dev The calls that one reading causes.
    struct Calls { Move[] meetings; uint256 count; bool undecided; bool late; }

    /// @dev Adds the positions of `otherThing` that the pair lacks, and then `own` unless it is one of them.
    function step(Pair storage self, IThings.Trigger storage t, Move[] storage trail, Move memory own) internal returns (Calls memory calls) {
        calls.meetings = new Move[](self.moves.length + trail.length + 1);
        uint256 first = type(uint256).max;
        for (; self.followed < trail.length; self.followed++) {
            uint256 place = _insert(self.moves, trail[self.followed], calls);
            if (place < first) first = place;
        }
        _replay(self.moves, t, first, calls);
        calls.late = calls.late && self.hasOwn;
        if (own.ofOtherThing) return calls;
        self.hasOwn = true;
        _replay(self.moves, t, _insert(self.moves, own, calls), calls);
    }

    function _insert(Move[] storage all, Move memory move, Calls memory calls) private returns (uint256 place) {
        all.push();
        for (place = all.length - 1; place > 0 && all[place - 1].timeMs > move.timeMs; place--) {
            all[place] = all[place - 1];
            if (all[place].ofOtherThing == move.ofOtherThing) calls.late = true;
        }
        all[place] = move;
    }

    function _replay(Move[] storage all, IThings.Trigger storage t, uint256 first, Calls memory calls) private {
        (uint256 added, uint256 removed) = (0, 0);
        for (uint256 i = first; i < all.length; i++) {
            bool were = i > 0 && all[i - 1].together;
            all[i].together = _areTogether(all, t, i, were);
            if (all[i].starts == (all[i].together && !were)) continue;
            all[i].starts = !all[i].starts;
            if (all[i].starts) calls.meetings[calls.count + added++] = all[i];
            else removed++;
        }
        if (removed > added) calls.undecided = true;
        else calls.count += added - removed;
    }

    /// @dev Compares a position with the partner's previous one.
    function _areTogether(Move[] storage all, IThings.Trigger storage t, uint256 i, bool were) private view returns (bool) {
        uint256 next = i;
        while (next > 0 && all[next - 1].ofOtherThing == all[i].ofOtherThing) next--;
        if (next == 0 || (t.interval != 0 && all[i].timeMs - all[next - 1].timeMs > t.interval * 1000)) return were;
        int256 limit = int256(t.radiusMeters + (were ? t.hysteresis : 0)) * MockGeodesy.METER;
        return MockGeodesy.chord(all[i].position, all[next - 1].position) <= limit;
    }
}
