// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../../contracts/IThings.sol";

/// @title Pays the supplier when the receiving dock confirms a delivery, or refunds the buyer after a deadline
/// @notice The dock is a thing. The first signed message that it publishes is the confirmation.
contract Delivery {
    IThings internal constant THINGS = IThings(0x0000000000000000000000000000000000007101);

    address public immutable buyer;
    address public immutable supplier;
    bytes32 public immutable dock;
    uint64 public immutable deadline;

    uint256 public confirmation;
    uint256 public expiry;
    uint256 public payments;
    uint256 public refunds;

    error CallerIsNotThings(address caller);
    error OnlyBuyer();
    error Begun();
    error NotPaid(address to);

    modifier onlyThings() {
        if (msg.sender != address(THINGS)) revert CallerIsNotThings(msg.sender);
        _;
    }

    constructor(address supplier_, bytes32 dock_, uint64 deadline_) payable {
        (buyer, supplier, dock, deadline) = (msg.sender, supplier_, dock_, deadline_);
    }

    /// @notice Creates the triggers. The dock's owner must have granted permission. The value sent pays for the
    /// triggers.
    function begin() external payable {
        if (msg.sender != buyer) revert OnlyBuyer();
        if (confirmation != 0) revert Begun();
        confirmation = THINGS.createTrigger{value: msg.value}(_trigger(IThings.TriggerKind.Published, this.confirmed.selector, 0));
        expiry = THINGS.createTrigger(_trigger(IThings.TriggerKind.AtTime, this.expired.selector, deadline));
    }

    function confirmed(uint256, IThings.Firing calldata firing) external onlyThings {
        if (firing.kind == IThings.FiringKind.Triggered && payments + refunds == 0) {
            payments = 1;
            _pay(supplier);
        }
    }

    function expired(uint256, IThings.Firing calldata firing) external onlyThings {
        if (firing.kind == IThings.FiringKind.Triggered && payments + refunds == 0) {
            refunds = 1;
            _pay(buyer);
        }
    }

    function _pay(address to) private {
        (bool paid,) = to.call{value: address(this).balance}("");
        if (!paid) revert NotPaid(to);
    }

    function _trigger(IThings.TriggerKind kind, bytes4 action, uint64 time) private view returns (IThings.Trigger memory t) {
        t.kind = kind;
        if (kind == IThings.TriggerKind.Published) t.thing = dock;
        t.startTime = time;
        t.maxFirings = 1;
        t.action = action;
        t.actionGas = 150_000;
        t.maxFeePerGas = uint128(block.basefee * 4);
    }
}
