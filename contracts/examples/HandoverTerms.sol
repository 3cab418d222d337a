// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Arrivals} from "../terms/Arrivals.sol";
import {Bill, ITerms, Input} from "../terms/ITerms.sol";
import {Range} from "../terms/Ranges.sol";
import {Reading, Readings} from "../terms/Readings.sol";

/// @title Pays a price when a container meets the retailer
/// @notice The sources are the positions of both, and either can move. If missing or doubtful positions could hide a meeting, the price is held.
/// Two further sources can have the accuracies of those positions in meters.
contract HandoverTerms is ITerms {
    /// @param apartSeconds The longest time between the two positions of a meeting.
    /// @param maxStepSeconds The longest time between two positions of one device that is no gap.
    struct Parameters { int256 price; int256 radiusMeters; int256 apartSeconds; int256 maxStepSeconds; }

    int256 private constant MAX_METERS_PER_SECOND = 35;
    /// @dev The error of two good fixes together.
    int256 private constant NOISE_METERS = 100;

    /// @notice Reverts unless the parameters are usable.
    function check(Parameters memory p) public pure {
        require(p.price > 0 && p.apartSeconds > 0 && p.maxStepSeconds > 0, "price, apartSeconds and maxStepSeconds must be positive");
        require(p.radiusMeters > 0 && p.radiusMeters <= 10_000, "radiusMeters must be from 1 to 10,000");
    }

    /// @inheritdoc ITerms
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = abi.decode(input.parameters, (Parameters));
        check(p);
        require(input.series.length == 2 || input.series.length == 4, "the sources must be the positions of the container and of the retailer");
        for (uint256 i = 2; i < input.series.length; i++) _eraseInaccurate(input.series[i - 2], input.series[i], p.radiusMeters);
        input.series[0] = _believed(input.series[0]);
        input.series[1] = _believed(input.series[1]);
        bill.completedAt = _meeting(p, input);
        int256 proved = bill.completedAt != 0 ? p.price : int256(0);
        bool hasGap = _hasGap(p, input, input.series[0]) || _hasGap(p, input, input.series[1]);
        bill.add("Delivery", Range(proved, proved, hasGap ? p.price : proved));
    }

    /// @dev Turns each fix whose accuracy is worse than a limit into no fix.
    function _eraseInaccurate(Reading[] memory fixes, Reading[] memory accuracies, int256 limitMeters) private pure {
        uint256 next;
        for (uint256 i = 0; i < accuracies.length; i++) {
            if (accuracies[i].value() <= limitMeters) continue;
            for (; next < fixes.length && fixes[next].time() <= accuracies[i].time(); next++) {
                if (fixes[next].time() == accuracies[i].time()) fixes[next] = fixes[next].withValue(0);
            }
        }
    }

    /// @dev Drops 0, 0, which stands for no fix, and the fixes on both sides of a jump that is too fast.
    function _believed(Reading[] memory fixes) private pure returns (Reading[] memory kept) {
        kept = new Reading[](fixes.length);
        uint256 count;
        uint256 flags;
        bool followsPrevious = true;
        for (uint256 i = 0; i < fixes.length; i++) {
            bool reachesNext = i + 1 == fixes.length || _connects(fixes[i], fixes[i + 1]);
            bool isBelieved = fixes[i].value() != 0 && followsPrevious && reachesNext;
            if (isBelieved) kept[count++] = fixes[i].with(flags);
            flags = isBelieved ? 0 : Readings.AFTER_GAP;
            followsPrevious = reachesNext;
        }
        Readings.truncate(kept, count);
    }

    function _connects(Reading first, Reading second) private pure returns (bool) {
        if (first.value() == second.value() || first.value() == 0 || second.value() == 0) return true;
        return _areNear(first.value(), second.value(), MAX_METERS_PER_SECOND * (second.time() - first.time() + 1) + NOISE_METERS);
    }

    /// @dev Returns the time of the first meeting, or zero.
    function _meeting(Parameters memory p, Input memory input) private pure returns (int256) {
        (Reading[] memory theirs, uint256 first) = (input.series[1], 0);
        for (uint256 i = 0; i < input.series[0].length; i++) {
            Reading own = input.series[0][i];
            if (own.time() <= input.start || own.time() > input.end) continue;
            while (first < theirs.length && (theirs[first].time() <= input.start || theirs[first].time() < own.time() - p.apartSeconds)) first++;
            for (uint256 j = first; j < theirs.length && theirs[j].time() <= input.end && theirs[j].time() <= own.time() + p.apartSeconds; j++) {
                if (_areNear(own.value(), theirs[j].value(), p.radiusMeters)) return own.time() > theirs[j].time() ? own.time() : theirs[j].time();
            }
        }
        return 0;
    }

    function _areNear(int256 first, int256 second, int256 radiusMeters) private pure returns (bool) {
        (int256 x, int256 y) = (Arrivals.east(int64(first), int64(second), Arrivals.cosine(second >> 64)), (first >> 64) - (second >> 64));
        return Arrivals.metersBeyond(x * x + y * y, radiusMeters) == 0;
    }

    function _hasGap(Parameters memory p, Input memory input, Reading[] memory series) private pure returns (bool) {
        for (uint256 i = 0; i < series.length; i++) {
            if (series[i].time() <= input.start) continue;
            if (i == 0 || series[i - 1].hasGapUntil(series[i], p.maxStepSeconds)) return true;
            if (series[i].time() > input.end) return false;
        }
        return true;
    }
}
