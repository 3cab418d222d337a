// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Calendar} from "../terms/Calendar.sol";
import {Bill, ITerms, Input} from "../terms/ITerms.sol";
import {Range, exactly} from "../terms/Ranges.sol";
import {Reading} from "../terms/Readings.sol";
import {Sensor, Signal, Signals} from "../terms/Signals.sol";

/// @title Cooling that is checked on request
/// @notice A room must not exceed a limit or, on hot days, the outdoor temperature less a difference. The tenant asks
/// for one reading per slot, and each failed check earns a rebate. The sources are the room and a weather station.
/// The first response in a slot counts, so a neutral owner must let only the tenant ask.
contract SpotCheckTerms is ITerms {
    struct Parameters {
        int256 fee;
        int256 rebate;
        int256 limit;
        int256 difference;
        int256 slotSeconds;
        Sensor station;
    }

    /// @notice Reverts unless the parameters are usable.
    function check(Parameters memory p) public pure {
        require(p.fee > 0 && p.rebate > 0 && p.slotSeconds > 0, "fee, rebate and slotSeconds must be positive");
        Signals.check(p.station);
    }

    /// @inheritdoc ITerms
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = abi.decode(input.parameters, (Parameters));
        Reading[] memory room = input.series[0];
        Range memory failed;
        uint256 next;
        for (int256 from = input.start; from + p.slotSeconds <= input.end; from += p.slotSeconds) {
            while (next < room.length && room[next].time() <= from) next++;
            // A slot without a response could have passed or failed.
            Range memory result = Range(0, 0, 1);
            if (next < room.length && room[next].time() <= from + p.slotSeconds) {
                int256 time = room[next].time();
                Range memory outdoor = Signal(input.series[1], p.station, time - 1, exactly(time)).mean();
                result = exactly(room[next].value()).minus(outdoor.minus(exactly(p.difference)).max(exactly(p.limit))).exceeds(0);
            }
            failed = failed.plus(result);
        }
        int256 fee = Calendar.prorated(input, p.fee);
        bill.add("Cooling", exactly(fee));
        bill.add("Failed checks", failed.estimate * 1e18, "1", failed.times(-p.rebate));
        bill.clamp("Rebate beyond the fee", 0, fee);
    }
}
