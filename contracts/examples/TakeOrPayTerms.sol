// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Calendar} from "../terms/Calendar.sol";
import {Counter} from "../terms/Counters.sol";
import {Bill, ITerms, Input} from "../terms/ITerms.sol";
import {Range, exactly} from "../terms/Ranges.sol";
import {Usages} from "../terms/Usages.sol";

/// @title Take or pay, with a right to make up
/// @notice The buyer pays for a minimum in each period. What it has paid for and not taken is free in later periods,
/// once their minimum is reached. The only source is a meter in Wh.
contract TakeOrPayTerms is ITerms {
    struct Parameters {
        int256 pricePerKwh;
        int256 minimum;
        Counter meter;
    }

    /// @notice Reverts unless the parameters are usable.
    function check(Parameters memory p) public pure {
        require(p.pricePerKwh > 0 && p.minimum > 0, "pricePerKwh and minimum must be positive");
        p.meter.check();
    }

    /// @inheritdoc ITerms
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = abi.decode(input.parameters, (Parameters));
        // The balance is a range, because the readings of earlier periods may have left it open. A failed period loses it.
        Range memory balance = input.carry.length > 0 ? abi.decode(input.carry, (Range)) : Range(0, 0, int256(input.index) * p.minimum);
        int256 minimum = Calendar.prorated(input, p.minimum);
        Range memory excess = Usages.between(p.meter, input.series[0], input.start, input.end).quantity().minus(exactly(minimum));
        Range memory extra = excess.minus(balance).beyond(0);

        bill.add("Minimum", minimum * 1e15, "kW.h", exactly(minimum * p.pricePerKwh));
        bill.add("Beyond the minimum and the make-up", extra.estimate * 1e15, "kW.h", extra.times(p.pricePerKwh));
        bill.round(1000);
        bill.carry = abi.encode(balance.minus(excess).beyond(0));
    }
}
