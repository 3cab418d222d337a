// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Agreement, IMeasurements} from "pervade/Agreement.sol";
import {ColdChain} from "pervade/examples/ColdChain.sol";
import {PervadeTest} from "pervade/test/PervadeTest.sol";

/// @dev The cheatcodes that these tests use.
interface Vm {
    function deal(address account, uint256 balance) external;
    function prank(address sender) external;
}

/// @notice Tests a trip for 10 ether, in which five minutes are free and each further one costs 0.15 ether.
contract ColdChainTest is PervadeTest {
    Vm private constant vm = Vm(address(uint160(uint256(keccak256("hevm cheat code")))));
    address private constant SHIPPER = address(0x5417);
    address private constant CARRIER = address(0xca77);
    uint64 private constant ARRIVAL = 1_800_000_000;

    ColdChain private escrow;

    function setUp() external {
        _installPervade();
        IMeasurements.MeasurementTerms memory terms;
        (terms.supplier, terms.customer, terms.destination) = (CARRIER, SHIPPER, new int256[](1));
        Agreement.Payment memory payment;
        payment.price = 10 ether;
        escrow = new ColdChain(terms, payment, 5 minutes, 0.15 ether / 1 minutes);
        things.approveMeasurement(escrow.measurement());
        vm.prank(CARRIER);
        escrow.accept();
        vm.deal(SHIPPER, 10 ether);
        vm.prank(SHIPPER);
        escrow.fund{value: 10 ether}();
    }

    function test_TheAllowanceIsFree() external {
        _expectPayment(IMeasurements.Outcome(5 minutes, 0, ARRIVAL), 10 ether);
    }

    function test_GapsCostAsMuchAsExposure() external {
        _expectPayment(IMeasurements.Outcome(15 minutes, 10 minutes, ARRIVAL), 7 ether);
    }

    function test_ThePenaltyIsAtMostThePrice() external {
        _expectPayment(IMeasurements.Outcome(2 hours, 0, ARRIVAL), 0);
    }

    function test_WithoutAnArrivalTheShipperIsRefunded() external {
        _expectPayment(IMeasurements.Outcome(0, 0, 0), 0);
    }

    /// @dev Keep this test if you change the terms. Withholding readings can lengthen the breach, and delay or hide the arrival.
    function testFuzz_WithholdingReadingsNeverPays(uint16 exposed, uint16 gap, uint16 delay) external view {
        uint256 honest = escrow.amountFor(IMeasurements.Outcome(exposed, 0, ARRIVAL));
        require(escrow.amountFor(IMeasurements.Outcome(exposed, gap, ARRIVAL + delay)) <= honest, "a gap or a delay pays");
        require(escrow.amountFor(IMeasurements.Outcome(exposed, gap, 0)) <= honest, "hiding the arrival pays");
    }

    function _expectPayment(IMeasurements.Outcome memory outcome, uint256 earned) private {
        things.finishMeasurement(escrow.measurement(), outcome);
        vm.prank(CARRIER);
        escrow.withdraw(CARRIER);
        require(CARRIER.balance == earned && escrow.credit(SHIPPER) == 10 ether - earned, "wrong shares");
    }
}
