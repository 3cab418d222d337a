// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ISemantics} from "pervade/ISemantics.sol";
import {IThings} from "pervade/IThings.sol";
import {ColdChain} from "pervade/examples/ColdChain.sol";
import {MockMessage, MockReading} from "pervade/test/MockTriggerRules.sol";
import {PervadeTest} from "pervade/test/PervadeTest.sol";

/// @dev The cheatcodes that these tests use.
interface Vm {
    function deal(address account, uint256 balance) external;
    function etch(address account, bytes calldata code) external;
    function prank(address sender) external;
    function warp(uint256 timestamp) external;
    function getBlockTimestamp() external view returns (uint256);
    function expectRevert(bytes calldata data) external;
    function expectEmit(address emitter) external;
    function mockCallRevert(address callee, bytes calldata data, bytes calldata revertData) external;
    function clearMockedCalls() external;
}

/// @notice Tests a trip of 60 slots for 10 ether, in which each charged slot costs 0.15 ether.
contract ColdChainTest is PervadeTest {
    Vm private constant vm = Vm(address(uint160(uint256(keccak256("hevm cheat code")))));
    address private constant SHIPPER = address(0x5417);
    address private constant CARRIER = address(0xca77);
    bytes32 private constant TRACKER = "tracker";
    uint64 private constant START = 1_800_000_000;
    uint32 private constant SLOT = 60;
    uint64 private constant ARRIVAL = 60;
    uint64 private constant DEADLINE = START + 120 * SLOT;
    uint32 private constant GRACE = 600;
    int256 private constant DESTINATION = (600_000_000 << 128) | 100_000_000;
    int256 private constant ON_THE_ROAD = (590_000_000 << 128) | 100_000_000;

    ColdChain.Terms private terms;
    ColdChain private escrow;

    function setUp() external {
        _installPervade();
        vm.warp(START);
        vm.deal(SHIPPER, 10 ether);
        vm.deal(CARRIER, 1000 ether);
        (terms.shipper, terms.carrier, terms.price) = (SHIPPER, CARRIER, 10 ether);
        (terms.tracker, terms.minTrustLevel) = (TRACKER, IThings.TrustLevel.Device);
        terms.temperature = ColdChain.Source("mapping", TRACKER, "model", "temperature");
        terms.position = ColdChain.Source("mapping", TRACKER, "model", "position");
        (terms.limit, terms.radiusMeters) = (8, 100);
        terms.destination.push(DESTINATION);
        (terms.startTime, terms.deadline, terms.interval) = (START, DEADLINE, SLOT);
        (terms.penaltyPerSecond, terms.gracePeriod, terms.silenceWarning) = (0.15 ether / SLOT, GRACE, 5 * SLOT);
    }

    function test_PacedReadingsCostTwentySlots() external {
        _begin();
        for (uint64 slot = 0; slot <= ARRIVAL; slot++) {
            _blockAt(START + slot * SLOT);
            _report(slot, slot + 1);
            things.endBlock();
        }
        _blockAt(START + ARRIVAL * SLOT + GRACE - 1);
        require(escrow.phase() == ColdChain.Phase.Funded, "settled during the grace period");
        _expectSettlement(7 ether);
    }

    function test_ABurstCostsTheSame() external {
        _begin();
        _arrive(0);
        _expectSettlement(7 ether);
    }

    function test_ALateAndRepeatedBacklogCostsTheSame() external {
        _begin();
        // The tracker reconnects some time after its arrival, and sends its live value first.
        _blockAt(START + (ARRIVAL + 5) * SLOT);
        _report(ARRIVAL + 5, ARRIVAL + 6);
        _blockAt(_now() + 1);
        _blockAt(_now() + GRACE - 2);
        _report(0, ARRIVAL + 5);
        _report(0, ARRIVAL + 5);
        things.endBlock();
        require(escrow.arrivalTime() == START + ARRIVAL * SLOT, "the backlog shows an earlier arrival");
        _expectSettlement(7 ether);
    }

    function test_GapsBeyondTheAllowanceCountAsExposure() external {
        (terms.allowedGap, terms.allowedExposure) = (2 * SLOT, 4 * SLOT);
        _begin();
        _arrive(5);
        (uint64 exposed, uint64 gap,) = escrow.penaltyUntil(escrow.arrivalTime());
        require(exposed == 20 * SLOT && gap == 5 * SLOT, "seconds");
        _expectSettlement(10 ether - (20 + 3 - 4) * 0.15 ether);
    }

    function test_ThePenaltyIsAtMostThePrice() external {
        terms.penaltyPerSecond = type(uint128).max;
        _begin();
        _arrive(0);
        _expectSettlement(0);
    }

    function test_WithoutAnArrivalTheShipperIsRefunded() external {
        _begin();
        _blockAt(DEADLINE);
        _report(0, ARRIVAL);
        _report(120, 121);
        vm.expectRevert(abi.encodeWithSelector(ColdChain.TooEarly.selector, DEADLINE + GRACE));
        escrow.settle();
        _expectSettlement(0);
    }

    function test_AnArrivalCanBeReportedAfterTheDeadline() external {
        _begin();
        _blockAt(DEADLINE + GRACE - 1);
        _report(0, ARRIVAL + 1);
        things.endBlock();
        require(escrow.settlementTime() == DEADLINE + GRACE, "the grace period was extended");
        _expectSettlement(7 ether);
    }

    function test_TheDestinationCanBeAPolygon() external {
        (int256 north, int256 east) = (10_000 << 128, 10_000);
        terms.radiusMeters = 0;
        terms.destination = [DESTINATION - north - east, DESTINATION - north + east, DESTINATION + north];
        _begin();
        _arrive(0);
        _expectSettlement(7 ether);
    }

    function test_AnExcursionIsAnnounced() external {
        _begin();
        _blockAt(START + 5 * SLOT);
        _report(4, 6);
        vm.expectEmit(address(escrow));
        emit ColdChain.TooWarm((START + 5 * SLOT) * 1000, 1200, -2);
        things.endBlock();
    }

    function test_SilenceIsAnnounced() external {
        _begin();
        _report(0, 1);
        vm.warp(START + 5 * SLOT);
        vm.expectEmit(address(escrow));
        emit ColdChain.Silent((START + 5 * SLOT) * 1000);
        things.endBlock();
        _report(5, 6);
        vm.expectEmit(address(escrow));
        emit ColdChain.ReportingAgain((START + 5 * SLOT) * 1000);
        things.endBlock();
    }

    function test_TheCarrierCannotOfferWithoutALongBindingGrant() external {
        escrow = new ColdChain(terms);
        uint64 until = escrow.requiredBinding();
        things.grant(TRACKER, address(escrow), 8, until);
        for (uint256 i = 0; i < 2; i++) {
            vm.expectRevert(abi.encodeWithSelector(ColdChain.BindingGrantRequired.selector, until));
            vm.prank(CARRIER);
            escrow.offer{value: 100 ether}();
            things.grantBinding(TRACKER, address(escrow), 8, until - 1);
        }
    }

    function test_TheCarrierCannotSwitchOffTheMonitoring() external {
        _begin();
        bytes memory bound = abi.encodeWithSelector(IThings.Bound.selector, escrow.requiredBinding());
        uint256 trigger = escrow.exposureTrigger();
        vm.expectRevert(bound);
        things.deleteTrigger(trigger);
        vm.expectRevert(bound);
        things.grant(TRACKER, address(escrow), 0, 0);
        vm.expectRevert(bound);
        things.reconfigure(TRACKER);
        vm.expectRevert(abi.encodeWithSelector(ColdChain.WrongPhase.selector, ColdChain.Phase.Funded));
        escrow.releaseBinding(TRACKER);
    }

    function test_ForgedReadingsNeitherFillGapsNorArrive() external {
        _begin();
        _blockAt(START + ARRIVAL * SLOT);
        MockMessage memory forged = _message(0, 1);
        forged.readings[1].value = DESTINATION;
        forged.trustLevel = IThings.TrustLevel.Quorum;
        things.receiveMessage(forged);
        (forged.trustLevel, forged.mappingId) = (IThings.TrustLevel.Device, "another mapping");
        things.receiveMessage(forged);
        (forged.mappingId, forged.readings[0].subject, forged.readings[1].subject) = ("mapping", "decoy", "decoy");
        things.receiveMessage(forged);
        _arrive(1);
        _expectSettlement(6.85 ether);
    }

    function test_StarvingTheTriggersHidesNothing() external {
        _begin();
        _blockAt(START + ARRIVAL * SLOT);
        _report(0, 5);
        things.endBlock();
        things.drain(address(escrow));
        _report(5, 12); // Five warm slots and two cold ones.
        uint256 trigger = escrow.exposureTrigger();
        vm.expectEmit(address(escrow));
        emit ColdChain.MonitoringNotice(trigger, IThings.FiringKind.Suspended, int256(uint256(uint8(IThings.SuspensionReason.Underfunded))));
        things.endBlock();
        vm.prank(CARRIER);
        escrow.resume{value: 100 ether}();
        _arrive(12);
        _expectSettlement(6.7 ether);
    }

    function test_AnOverflowingQueueDoesNotLoseTheArrival() external {
        _begin();
        _blockAt(START + (ARRIVAL + 1) * SLOT);
        _report(0, ARRIVAL + 1);
        MockMessage memory shuttle = _message(ARRIVAL + 1, ARRIVAL + 2);
        (shuttle.readings[0], shuttle.readings[1].value) = (_message(ARRIVAL + 1, ARRIVAL + 2).readings[1], DESTINATION);
        shuttle.readings[0].value = ON_THE_ROAD;
        for (uint256 i = 0; i < 513; i++) things.receiveMessage(shuttle);
        uint256 trigger = escrow.arrivalTrigger();
        vm.expectEmit(address(escrow));
        emit ColdChain.MonitoringNotice(trigger, IThings.FiringKind.Dropped, 0);
        things.endBlock();
        _expectSettlement(7 ether);
    }

    function test_IfAllActionsFailAnyoneCanSettle() external {
        _begin();
        vm.mockCallRevert(address(escrow), abi.encodePacked(escrow.triggered.selector), "");
        _arrive(0);
        _report(ARRIVAL, 120);
        _blockAt(DEADLINE + GRACE);
        vm.clearMockedCalls();
        require(escrow.arrivalTime() == 0, "the action ran");
        escrow.settle();
        _expectShares(7 ether);
    }

    function test_TriggersThatEndAfterTheGrantDoNotBlockTheSettlement() external {
        _begin();
        _arrive(0);
        vm.warp(escrow.requiredBinding());
        things.deleteTrigger(escrow.exposureTrigger());
        things.deleteTrigger(escrow.arrivalTrigger());
        things.endBlock();
        _expectShares(7 ether);
    }

    function test_ASecondSettlementFiringChangesNothing() external {
        _begin();
        _arrive(0);
        _blockAt(escrow.settlementTime());
        IThings.Firing memory firing;
        firing.number = 1;
        uint256 trigger = escrow.settlementTrigger();
        vm.prank(address(things));
        escrow.triggered(trigger, firing);
        _expectShares(7 ether);
    }

    function test_ACarrierThatRejectsPaymentsDoesNotBlockTheShipper() external {
        _begin();
        vm.etch(CARRIER, hex"5f5ffd");
        _arrive(0);
        _expectSettlement(7 ether);
    }

    function test_CancelingNeedsTheSameProposalFromBoth() external {
        _begin();
        vm.expectRevert(abi.encodeWithSelector(ColdChain.NotAllowed.selector, address(this)));
        escrow.proposeCancellation(2 ether);
        _propose(SHIPPER, 2 ether);
        _propose(SHIPPER, 2 ether);
        _propose(CARRIER, 3 ether);
        vm.prank(SHIPPER);
        escrow.retractCancellation();
        _propose(CARRIER, 2 ether);
        require(escrow.phase() == ColdChain.Phase.Funded, "canceled by one party");
        _propose(SHIPPER, 2 ether);
        _expectShares(2 ether);
    }

    function test_AnUnfundedAgreementCanBeAbandoned() external {
        _offer();
        vm.prank(CARRIER);
        escrow.abandon();
        vm.expectRevert(abi.encodeWithSelector(ColdChain.WrongPhase.selector, ColdChain.Phase.Closed));
        vm.prank(SHIPPER);
        escrow.fund{value: 10 ether}();
        vm.prank(CARRIER);
        escrow.withdraw(CARRIER);
        require(CARRIER.balance == 1000 ether, "the funds for the triggers");
        things.reconfigure(TRACKER);
    }

    function test_TermsMustPinTheMappingAndTheTrustLevel() external {
        terms.minTrustLevel = IThings.TrustLevel.None;
        vm.expectRevert(abi.encodeWithSelector(ColdChain.InvalidTerms.selector, ColdChain.TermsFault.TrustLevel));
        this.deploy();
        terms.position.mappingId = 0;
        vm.expectRevert(abi.encodeWithSelector(ColdChain.InvalidTerms.selector, ColdChain.TermsFault.Source));
        this.deploy();
    }

    function deploy() external {
        escrow = new ColdChain(terms);
    }

    function _offer() private {
        this.deploy();
        things.grantBinding(TRACKER, address(escrow), 8, escrow.requiredBinding());
        vm.prank(CARRIER);
        escrow.offer{value: 100 ether}();
    }

    function _begin() private {
        _offer();
        vm.prank(SHIPPER);
        escrow.fund{value: 10 ether}();
    }

    function _propose(address party, uint256 carrierShare) private {
        vm.prank(party);
        escrow.proposeCancellation(carrierShare);
    }

    /// @dev Returns a message for the slots from `from` up to `to`. On the road, slots 5 to 9 of every 15 are at 12 °C.
    function _message(uint64 from, uint64 to) private view returns (MockMessage memory) {
        MockReading[] memory readings = new MockReading[](2 * (to - from));
        for (uint64 slot = from; slot < to; slot++) {
            int256 degrees = slot < ARRIVAL && slot % 15 >= 5 && slot % 15 < 10 ? int256(1200) : int256(400);
            int256 position = slot < ARRIVAL ? ON_THE_ROAD : DESTINATION;
            uint64 timeMs = (START + slot * SLOT) * 1000;
            readings[2 * (slot - from)] = MockReading(TRACKER, "temperature", ISemantics.ValueKind.Number, degrees, -2, timeMs);
            readings[2 * (slot - from) + 1] = MockReading(TRACKER, "position", ISemantics.ValueKind.Position, position, 0, timeMs);
        }
        return MockMessage(TRACKER, "mapping", "model", IThings.TrustLevel.Device, _now() * 1000, readings);
    }

    function _report(uint64 from, uint64 to) private {
        things.receiveMessage(_message(from, to));
    }

    /// @dev Reports the trip from slot `from` on, in one burst at the time of the arrival.
    function _arrive(uint64 from) private {
        _blockAt(START + ARRIVAL * SLOT);
        _report(from, ARRIVAL + 1);
        things.endBlock();
    }

    function _now() private view returns (uint64) {
        return uint64(vm.getBlockTimestamp());
    }

    function _blockAt(uint64 time) private {
        vm.warp(time);
        things.endBlock();
    }

    function _expectSettlement(uint256 carrierShare) private {
        _blockAt(escrow.settlementTime());
        _expectShares(carrierShare);
    }

    /// @dev Checks that each party can withdraw its share once, that no funds are left, and that the tracker is free again.
    function _expectShares(uint256 carrierShare) private {
        require(escrow.phase() == ColdChain.Phase.Closed, "not settled");
        (uint256 unused, uint256 reserved) = things.balanceOf(address(escrow));
        require(unused != 0 && reserved == 0, "a deposit is still reserved");
        address wallet = address(0xa11e7);
        for (uint256 i = 0; i < 2; i++) {
            vm.prank(SHIPPER);
            escrow.withdraw(SHIPPER);
            vm.prank(CARRIER);
            escrow.withdraw(wallet);
        }
        require(SHIPPER.balance == 10 ether - carrierShare, "the shipper's share");
        require(wallet.balance == carrierShare + unused, "the carrier's share");
        require(address(escrow).balance == 0, "funds are left");
        things.reconfigure(TRACKER);
    }
}
