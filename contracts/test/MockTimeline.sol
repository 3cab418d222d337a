// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../IThings.sol";

/// @title The part of the Things mock that evaluates Sustained triggers
/// @dev It keeps all readings, and tracks the precompile's spans only to give the same notices.
library MockTimeline {
    uint256 private constant SPANS_MAX = 8;

    /// @dev `span` is the same for the readings of one span.
    struct Sample { uint64 timeMs; bool beyond; bool back; uint32 span; }

    struct Timeline {
        Sample[] samples;                   // Oldest first.
        uint32 spans;
        uint32 backlog;                     // The span of the late reading that was placed last.
        uint32 excursions;
        uint8 undecided;                    // 1 or 2 if the previous reading was undecided.
    }

    /// @dev Returns whether the action is called, and sets the firing's `kind` and `late`.
    function step(Timeline storage self, IThings.Trigger storage t, Sample memory sample, bool timestamped, IThings.Firing memory firing)
        internal
        returns (bool fires)
    {
        Sample[] storage all = self.samples;
        uint256 place = all.length;
        while (place > 0 && all[place - 1].timeMs > sample.timeMs) place--;
        firing.late = place < all.length;
        if (place > 0 && firing.late && all[place - 1].span == all[place].span) {
            sample.span = all[place].span;
            if (sample.beyond || _hasBeyond(all, sample.span)) {
                uint8 undecided = sample.beyond ? 2 : 1;
                (fires, self.undecided, firing.kind) = (self.undecided != undecided, undecided, IThings.FiringKind.Undecided);
                return fires;
            }
        }
        self.undecided = 0;
        if (sample.span == 0) {
            if (place > 0 && all[place - 1].timeMs == sample.timeMs) {
                if (timestamped && sample.beyond && all[place - 1].beyond) return false;
                sample.span = all[place - 1].span;
            } else {
                (sample.span, self.spans) = (uint32(all.length + 1), self.spans + 1);
            }
            if (firing.late) self.backlog = sample.span;
        }
        all.push();
        for (uint256 i = all.length - 1; i > place; i--) all[i] = all[i - 1];
        all[place] = sample;
        if (self.spans > SPANS_MAX) _closeGap(self, sample.timeMs);
        uint32 excursions = _excursions(all, t);
        if (excursions < self.excursions) firing.kind = IThings.FiringKind.Undecided;
        (fires, self.excursions) = (excursions != self.excursions, excursions);
    }

    function _hasBeyond(Sample[] storage all, uint32 span) private view returns (bool found) {
        for (uint256 i = 0; i < all.length && !found; i++) found = all[i].span == span && all[i].beyond;
    }

    function _closeGap(Timeline storage self, uint256 timeMs) private {
        Sample[] storage all = self.samples;
        (uint256 best, uint256 least) = (0, type(uint256).max);
        for (uint256 i = 1; i < all.length; i++) {
            (Sample storage a, Sample storage b) = (all[i - 1], all[i]);
            if (a.span == b.span || a.span == self.backlog || b.span == self.backlog) continue;
            uint256 weight = (uint256(b.timeMs - a.timeMs) << 64) / (timeMs >= b.timeMs ? timeMs - a.timeMs : b.timeMs - timeMs);
            if (weight < least) (best, least) = (i, weight);
        }
        for (uint32 span = all[best].span; best < all.length && all[best].span == span; best++) all[best].span = all[best - 1].span;
        self.spans--;
    }

    function _excursions(Sample[] storage all, IThings.Trigger storage t) private view returns (uint32 count) {
        (uint256 first, bool fired) = (0, false);
        for (uint256 i = 0; i < all.length; i++) {
            if (all[i].back) fired = false;
            if (i > 0 && (!all[i - 1].beyond || (t.interval != 0 && all[i].timeMs - all[i - 1].timeMs > t.interval * 1000))) first = i;
            if (fired || !all[i].beyond) continue;
            fired = (t.minReadings != 0 && i - first + 1 >= t.minReadings) || (t.duration != 0 && all[i].timeMs - all[first].timeMs >= t.duration * 1000);
            if (fired) count++;
        }
    }
}
