// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrivateStreams} from "pervade/IPrivateStreams.sol";
import {IThings} from "pervade/IThings.sol";
import {PrivateColdChain} from "pervade/examples/PrivateColdChain.sol";
import {PervadeTest} from "pervade/test/PervadeTest.sol";

interface Cheats {
    function deal(address account, uint256 balance) external;
    function expectRevert(bytes calldata data) external;
    function prank(address sender) external;
    function warp(uint256 time) external;
}

contract PrivateColdChainTest is PervadeTest {
    Cheats private constant VM = Cheats(address(uint160(uint256(keccak256("hevm cheat code")))));
    address private constant RETAILER = address(0xa11ce1);
    address private constant CARRIER = address(0xa11ce2);
    address private constant ARBITER = address(0xa11ce3);
    uint256 private constant PRICE = 10_000;
    uint64 private constant START = 2_000_000_000;
    uint64 private constant END = START + 3_600;
    uint64 private constant EXPIRY = END + 1_200;

    PrivateColdChain private escrow;
    uint256 private trigger;

    function setUp() external {
        _installPervade();
        VM.warp(START);
        VM.deal(CARRIER, 1 ether);
        VM.deal(RETAILER, PRICE);
        PrivateColdChain.Agreement memory a;
        (a.retailer, a.carrier, a.arbiter, a.retailerMember, a.price) = (RETAILER, CARRIER, ARBITER, 2, PRICE);
        (a.stream, a.device, a.mappingId, a.model, a.property) = ("fleet", "truck", "mapping", "model", "temperature");
        (a.limit, a.startTime, a.endTime, a.interval) = (8, START, END, 60);
        (a.allowedGap, a.allowedExposure, a.penaltyPerSecond) = (120, 300, 5);
        (a.commitSeconds, a.overduePenalty) = (600, 700);
        (a.responseSeconds, a.gracePeriod, a.arbitrationPeriod) = (600, 1_200, 86_400);
        escrow = new PrivateColdChain(a);
        things.grantBinding("fleet", address(escrow), 8, EXPIRY);
        VM.prank(CARRIER);
        escrow.offer{value: 1 ether}();
        trigger = escrow.exposureTrigger();
    }

    function test_TheRetailerCannotPayBeforeTheApproval() external {
        VM.expectRevert(abi.encodeWithSelector(PrivateColdChain.ApprovalRequired.selector, trigger));
        VM.prank(RETAILER);
        escrow.fund{value: PRICE}();
    }

    function test_ACoolTripIsPaidInFullAtTheExpiry() external {
        _drive(300);
        things.establishSlots(trigger, START, END, false);
        VM.expectRevert(abi.encodeWithSelector(PrivateColdChain.TooEarly.selector, EXPIRY));
        escrow.settle();
        _expire();
        _requireShares(PRICE);
        VM.prank(CARRIER);
        escrow.withdraw(CARRIER);
        require(CARRIER.balance == 1 ether + PRICE, "the carrier gets its share and the funds of the triggers");
    }

    function test_ExposureAndGapsBeyondTheirAllowancesArePenalized() external {
        _drive(300);
        things.establishSlots(trigger, START, END - 300, false);
        things.establishSlots(trigger, START + 600, START + 1_200, true);
        _expire();
        _requireShares(PRICE - (600 + (300 - 120) - 300) * 5);
    }

    function test_NoFactCanBeAddedAfterTheExpiry() external {
        _drive(300);
        VM.warp(EXPIRY);
        VM.expectRevert(abi.encodeWithSelector(IThings.TriggerEnded.selector, trigger));
        things.establishSlots(trigger, START, END, false);
        escrow.settle();
        _requireShares(0);
    }

    function test_EachOverdueCommitmentIsPenalized() external {
        _drive(1_200);
        things.establishSlots(trigger, START, END, false);
        _expire();
        _requireShares(PRICE - 3 * 700);
    }

    function test_TheCarrierCannotStopTheTriggers() external {
        _fund();
        VM.expectRevert(abi.encodeWithSelector(IPrivateStreams.Held.selector, trigger, EXPIRY));
        things.deleteTrigger(trigger);
        uint256 overdue = escrow.overdueTrigger();
        VM.expectRevert(abi.encodeWithSelector(IThings.Bound.selector, EXPIRY));
        things.deleteTrigger(overdue);
        things.drain(address(escrow));
        things.receiveCommitment("fleet");
        things.endBlock();
        require(escrow.overdueCount() == 7, "every remaining period counts");
    }

    function test_ADisputeHoldsOnlyWhatTheCarrierWouldGet() external {
        uint256 share = _dispute();
        require(escrow.phase() == PrivateColdChain.Phase.Disputed && escrow.held() == share, "held");
        VM.expectRevert(abi.encodeWithSelector(PrivateColdChain.NotAllowed.selector, CARRIER));
        VM.prank(CARRIER);
        escrow.award(share);
        VM.expectRevert(abi.encodeWithSelector(PrivateColdChain.WrongAmount.selector, share));
        VM.prank(ARBITER);
        escrow.award(share + 1);
        VM.prank(ARBITER);
        escrow.award(share);
        _requireShares(share);
    }

    function test_TheHeldAmountIsSplitIfTheArbiterDoesNotDecide() external {
        uint256 share = _dispute();
        uint64 deadline = escrow.arbitrationDeadline();
        VM.warp(deadline);
        VM.expectRevert(abi.encodeWithSelector(PrivateColdChain.TooEarly.selector, deadline + 1));
        escrow.split();
        VM.warp(deadline + 1);
        VM.expectRevert(abi.encodeWithSelector(PrivateColdChain.TooLate.selector, deadline));
        VM.prank(ARBITER);
        escrow.award(0);
        escrow.split();
        _requireShares(share / 2);
    }

    function _fund() private {
        things.approveTrigger(trigger);
        VM.prank(RETAILER);
        escrow.fund{value: PRICE}();
        things.endBlock();
    }

    /// @dev Runs the trip with a block every five minutes, and a commitment every `commitSeconds`.
    function _drive(uint64 commitSeconds) private {
        _fund();
        for (uint64 time = START + 300; time <= END; time += 300) {
            VM.warp(time);
            if ((time - START) % commitSeconds == 0) things.receiveCommitment("fleet");
            things.endBlock();
        }
    }

    function _expire() private {
        VM.warp(EXPIRY);
        things.endBlock();
    }

    /// @dev Ends a trip with a breach and a dispute, and returns the carrier's share without the dispute.
    function _dispute() private returns (uint256) {
        _drive(300);
        things.establishSlots(trigger, START, END, false);
        things.establishSlots(trigger, START, START + 600, true);
        things.reportDispute(trigger, 7);
        _expire();
        return PRICE - 300 * 5;
    }

    function _requireShares(uint256 carrierShare) private view {
        require(escrow.phase() == PrivateColdChain.Phase.Closed, "not closed");
        require(escrow.credit(CARRIER) == carrierShare && escrow.credit(RETAILER) == PRICE - carrierShare, "shares");
    }
}
