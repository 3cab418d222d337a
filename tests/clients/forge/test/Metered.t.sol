// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ITotals, Metered} from "pervade/examples/Metered.sol";
import {PervadeTest} from "pervade/test/PervadeTest.sol";
import {Vm} from "./ColdChain.t.sol";

contract MeteredTest is PervadeTest {
    Vm private constant vm = Vm(address(uint160(uint256(keccak256("hevm cheat code")))));

    function test_ADoubtfulBillIsHeldBackUntilTheTimeForCorrectionsIsUp() external {
        _installPervade();
        ITotals.TotalTerms memory terms;
        (terms.supplier, terms.customer, terms.meters) = (address(0xca77), address(this), things.defineMeters(new ITotals.Meter[](2)));
        Metered.Payment memory payment;
        payment.price = 100;
        try new Metered(terms, payment, Metered.Billing(0, 5, 1, 10, 30 days + 1)) {
            revert("the chain would not bill with this time for corrections");
        } catch {}
        Metered escrow = new Metered(terms, payment, Metered.Billing(0, 5, 1, 10, 30 days));
        things.approveMeasurement(escrow.measurement());
        vm.prank(terms.supplier);
        escrow.accept();
        escrow.fund{value: 100}();
        ITotals.Total[] memory totals = new ITotals.Total[](2);
        (totals[0], totals[1]) = (ITotals.Total(304, ITotals.Quality.Measured), ITotals.Total(115, ITotals.Quality.Doubtful));
        things.finishTotal(escrow.measurement(), totals);
        escrow.bill(1);
        escrow.bill(9);
        require(escrow.credit(terms.supplier) == 37 && escrow.credit(terms.customer) == 53, "wrong undisputed shares");
        things.endCorrections(escrow.measurement());
        require(escrow.credit(terms.supplier) == 42 && escrow.credit(terms.customer) == 58, "wrong final shares");
    }
}
