// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Bill, ITerms, Input} from "../../contracts/terms/ITerms.sol";
import {exactly} from "../../contracts/terms/Ranges.sol";

/// @title A rent per day, with a quirk that only a later or a long period shows
contract RentTerms is ITerms {
    enum Quirk { None, Deposit, ForgetsBalance, NeedsCarry, FailsInThirdPeriod, Quadratic }
    struct Parameters { int256 perDay; Quirk quirk; int256 maxStepSeconds; }

    function check(Parameters memory p) public pure {}

    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = abi.decode(input.parameters, (Parameters));
        bool hasCarry = input.carry.length > 0;
        bill.carry = "paid";
        bill.add("Rent", exactly(p.perDay * (input.end - input.start) / 1 days));
        if (p.quirk == Quirk.Deposit && !hasCarry) bill.add("Deposit", exactly(1000_00));
        if (p.quirk == Quirk.Deposit && input.isLast) bill.add("Returned deposit", exactly(-1000_00));
        if (p.quirk == Quirk.ForgetsBalance && hasCarry) bill.add("Balance", exactly(-50_00));
        require(p.quirk != Quirk.NeedsCarry || input.index == 0 || hasCarry);
        require(p.quirk != Quirk.FailsInThirdPeriod || input.index != 2);
        if (p.quirk == Quirk.Quadratic) bill.carry = abi.encode(new bytes(4096 * input.series[0].length).length);
    }
}
