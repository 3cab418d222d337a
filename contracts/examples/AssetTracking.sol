// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../IThings.sol";
import {TriggerClient} from "../TriggerClient.sol";

/// @title An escrow that pays the supplier when a container reaches the retailer
/// @notice The container has arrived when it is within 50 meters of the retailer, based on signed positions that are
/// at most a minute apart. The payment needs no user transaction. If the deadline passes first, the customer can claim
/// a refund. ColdChain.sol is a more complete escrow.
contract AssetTracking is TriggerClient {
    /// @dev The maximum time between the two positions, in seconds.
    uint64 private constant MAX_GAP = 60;

    address public immutable customer;
    address payable public immutable supplier;
    bytes32 public immutable container;
    bytes32 public immutable retailer;
    uint64 public immutable deadline;
    /// @notice The amount that the supplier receives, in wei.
    uint256 public price;
    uint256 public trigger;

    event Arrived(uint64 timeMs, uint256 paid);

    error NotCustomer(address caller);
    error AlreadyArmed();
    error TooEarly(uint64 deadline);

    constructor(bytes32 container_, bytes32 retailer_, address payable supplier_, uint64 deadline_) payable {
        (customer, supplier, deadline) = (msg.sender, supplier_, deadline_);
        (container, retailer) = (container_, retailer_);
        price = msg.value;
    }

    /// @notice Creates the trigger. The owners of both things must have granted permission to watch them. The value
    /// sent pays for the trigger.
    function arm() external payable {
        if (msg.sender != customer) revert NotCustomer(msg.sender);
        if (trigger != 0) revert AlreadyArmed();
        IThings.Trigger memory settings = _colocatedTrigger(container, retailer, 50, MAX_GAP);
        settings.hysteresis = 20;
        // The trigger releases funds, so it requires device signatures instead of gateway attestations.
        settings.minTrustLevel = IThings.TrustLevel.Device;
        settings.startTime = uint64(block.timestamp);
        trigger = _createTrigger(settings, msg.value);
    }

    /// @notice After the deadline, refunds the price if it is still unpaid, and the unused trigger balance.
    function refund() external {
        if (block.timestamp <= deadline) revert TooEarly(deadline);
        _deleteTrigger(trigger);
        _withdrawTriggerFunds(customer);
        _pay(customer);
    }

    function _onFiring(uint256, IThings.Firing calldata firing) internal override {
        if (block.timestamp > deadline || price == 0) return;
        emit Arrived(firing.timeMs, price);
        _pay(supplier);
    }

    function _pay(address to) private {
        uint256 wei_ = price;
        price = 0;
        (bool sent,) = to.call{value: wei_}("");
        require(sent, "payment failed");
    }
}
