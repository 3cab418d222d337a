// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Bill} from "../../contracts/terms/Bills.sol";
import {ITerms, Input} from "../../contracts/terms/ITerms.sol";
import {Range, exactly} from "../../contracts/terms/Ranges.sol";
import {Reading, Readings} from "../../contracts/terms/Readings.sol";

/// @notice Terms whose amount shows their input: the sum of the values, plus that of the previous period, plus up to 100 per gap.
contract SumTerms is ITerms {
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        (int256 sum, int256 open) = (0, 0);
        for (uint256 i = 0; i < input.series[0].length; i++) {
            Reading reading = input.series[0][i];
            if (reading.time() <= input.start || reading.time() > input.end) continue;
            sum += reading.value();
            if (reading.has(Readings.AFTER_GAP)) open += 100;
        }
        bill.add("Sum", Range(sum, sum, sum + open));
        if (input.carry.length > 0) bill.add("Previous sum", exactly(abi.decode(input.carry, (int256))));
        bill.carry = abi.encode(sum);
    }
}
