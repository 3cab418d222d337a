// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Calendar} from "./pervade/terms/Calendar.sol";
import {Bill, ITerms, Input} from "./pervade/terms/ITerms.sol";
import {Range, exactly} from "./pervade/terms/Ranges.sol";
import {Sensor, Signal, Signals} from "./pervade/terms/Signals.sol";

/// @title A fee for heating, less a rebate for the time in which a room is too cold
/// @notice The only source is the room's temperature. Amounts are in the currency's smallest unit.
contract NAME is ITerms {
    /// @param minimum The lowest temperature without a rebate, at the scale of the readings.
    /// @param sensor The assumptions that bound the temperature while readings are missing.
    struct Parameters {
        int256 fee;
        int256 rebatePerHour;
        int256 minimum;
        Sensor sensor;
    }

    /// @notice Reverts unless the parameters are usable. Its argument defines the parameters of an offer file.
    function check(Parameters memory p) public pure {
        require(p.fee > 0 && p.rebatePerHour > 0, "fee and rebatePerHour must be positive");
        require(p.sensor.lowest < p.minimum && p.minimum <= p.sensor.highest, "the sensor must reach beyond the minimum");
        Signals.check(p.sensor);
    }

    /// @inheritdoc ITerms
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = abi.decode(input.parameters, (Parameters));
        check(p);
        Signal memory room = Signal(input.series[0], p.sensor, input.start, exactly(input.end));
        Range memory cold = room.secondsOutside(p.minimum, type(int128).max);

        int256 fee = Calendar.prorated(input, p.fee);
        bill.add("Heating", exactly(fee));
        bill.add("Rebate for a cold room", cold.estimate * 1e18 / 1 hours, "h", cold.times(-p.rebatePerHour).over(1 hours));
        bill.clamp("Rebate beyond the fee", 0, fee);
    }
}
