// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Bill, ITerms, Input} from "../../contracts/terms/ITerms.sol";
import {Range} from "../../contracts/terms/Ranges.sol";

/// @notice Custom terms for the explorer's tests. Each charge is due if the device has reported, and held otherwise.
contract RentTerms is ITerms {
    struct Charge { string text; int256 rent; }
    struct Parameters { Charge[] charges; }

    function check(Parameters memory) external pure {}

    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Charge[] memory charges = abi.decode(input.parameters, (Parameters)).charges;
        for (uint256 i = 0; i < charges.length; i++) {
            bill.add(charges[i].text, Range(input.series[0].length > 0 ? charges[i].rent : int256(0), charges[i].rent, charges[i].rent));
        }
    }
}
