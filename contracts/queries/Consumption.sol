// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Counter, Counters} from "../terms/Counters.sol";
import {Reading, Readings} from "../terms/Readings.sol";
import {Restarts} from "../terms/Restarts.sol";
import {MeteredTerms} from "../terms/templates/MeteredTerms.sol";

/// @title The consumption of one counter per period, for `pervade_getConsumption`
/// @notice A node runs this code off chain, so that a query believes the same readings as a bill.
contract Consumption {
    /// @dev A flag of a period: a gap hides on which side of its start or end an increase has happened.
    uint256 private constant ESTIMATED = 1;
    /// @dev A flag of a period: its increase is unknown for a part of its time.
    uint256 private constant DOUBTFUL = 2;

    /// @param parameters The parameters of the template `metered`. Without them, the counter has no limits.
    /// @param register The index of the counter among their registers.
    /// @param boundaries The start of each period, and the end of the last. A period can be empty.
    /// @return periods The known increase in each period, shifted left by 8 bits, with its flags.
    /// @return rejected The number of readings in the periods that are not believed.
    function measure(bytes memory parameters, uint256 register, Reading[] memory series, int256[] memory boundaries)
        external pure returns (uint256[] memory periods, uint256 rejected)
    {
        Counter memory counter = Counter(1 hours, int128(uint128(type(uint64).max)), 0, 0);
        if (parameters.length > 0) {
            MeteredTerms.Register memory own = abi.decode(parameters, (MeteredTerms.Parameters)).registers[register];
            counter = own.counter;
            series = Restarts.total(counter, own.restarts, series);
        }
        Reading[] memory believed = counter.accepted(series);

        periods = new uint256[](boundaries.length - 1);
        uint256 next = 1;
        for (uint256 i = 0; i < periods.length; i++) {
            if (boundaries[i] < boundaries[i + 1]) (periods[i], next) = _period(counter, believed, next, boundaries[i], boundaries[i + 1]);
        }
        if (believed.length < series.length) rejected = _countRejected(series, believed, boundaries[0], boundaries[periods.length]);
    }

    /// @dev Measures one period. It starts with the span that ends at the reading `next`, and returns where to continue.
    function _period(Counter memory counter, Reading[] memory believed, uint256 next, int256 from, int256 to)
        private pure returns (uint256 result, uint256)
    {
        int256 unknown = to - from;
        // An increase has 128 bits, and a time 40.
        unchecked {
            for (; next < believed.length; next++) {
                Reading first = believed[next - 1];
                Reading second = believed[next];
                if (first.time() >= to && second.time() > to) break;
                if (second.time() > from && !second.has(Counters.AFTER_JUMP)) {
                    int256 share = counter.distance(first, second);
                    int256 length = second.time() - first.time();
                    if (first.time() < from || second.time() > to) {
                        if (share > 0 && length > counter.maxStepSeconds) result |= ESTIMATED;
                        // Rounding the running sum makes the shares of consecutive periods add up.
                        int256 start = Math.max(from - first.time(), 0);
                        int256 end = Math.min(to - first.time(), length);
                        share = share * end / length - share * start / length;
                        length = end - start;
                    }
                    result += uint256(share) << 8;
                    unknown -= length;
                    if (second.has(Counters.AFTER_FALL)) result |= DOUBTFUL;
                }
                if (second.time() > to) break;
            }
        }
        if (unknown > 0) result |= DOUBTFUL;
        return (result, next);
    }

    /// @dev The values that an exchange declares are no readings of the device, so they do not count.
    function _countRejected(Reading[] memory series, Reading[] memory believed, int256 from, int256 to) private pure returns (uint256 count) {
        uint256 next;
        unchecked {
            for (uint256 i = 0; i < series.length; i++) {
                Reading reading = series[i];
                if (next < believed.length && Reading.unwrap(believed[next]) >> 8 == Reading.unwrap(reading) >> 8) next++;
                else if (reading.time() >= from && reading.time() < to && !reading.has(Readings.AFTER_GAP | Readings.NEW_DEVICE)) count++;
            }
        }
    }
}
