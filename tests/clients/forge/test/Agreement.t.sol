// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Agreement, IMeasurements} from "pervade/Agreement.sol";
import {PervadeTest} from "pervade/test/PervadeTest.sol";
import {Vm} from "./ColdChain.t.sol";

/// @dev Terms whose author has not thought of a penalty above the price, and that fail without a reason or never end.
contract Careless is Agreement {
    constructor(IMeasurements.MeasurementTerms memory terms, Payment memory payment_) Agreement(terms, payment_) {}

    function _amountOwed(uint64 breachSeconds, uint64) internal view override returns (uint256) {
        require(breachSeconds != 102);
        while (breachSeconds == 103) {}
        return payment.price - breachSeconds;
    }
}

contract AgreementTest is PervadeTest {
    Vm private constant vm = Vm(address(uint160(uint256(keccak256("hevm cheat code")))));

    function test_TermsThatRevertDoNotLockTheFunds() external {
        _installPervade();
        for (uint64 gap = 101; gap <= 103; ++gap) _settle(gap);
    }

    function _settle(uint64 gap) private {
        IMeasurements.MeasurementTerms memory terms;
        (terms.supplier, terms.customer) = (address(0xca77), address(this));
        Agreement.Payment memory payment;
        payment.price = 100;
        Careless escrow = new Careless(terms, payment);
        things.approveMeasurement(escrow.measurement());
        vm.prank(terms.supplier);
        escrow.accept();
        escrow.fund{value: 100}();
        things.finishMeasurement(escrow.measurement(), IMeasurements.Outcome(0, gap, 0));
        require(escrow.credit(terms.customer) == 100 && escrow.credit(terms.supplier) == 0, "wrong shares");
    }
}
