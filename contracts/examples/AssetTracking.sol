// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../IThings.sol";
import {TriggerClient} from "../TriggerClient.sol";

/// @title Announces each arrival of a container at a retailer
/// @notice A container has arrived when it is within 50 meters of the retailer, based on signed positions that are at most a minute apart.
/// A backlog can hide a meeting from this trigger, so this contract moves no money. PayOnArrival.sol finds every meeting, and pays.
contract AssetTracking is TriggerClient {
    address public immutable owner = msg.sender;
    /// @notice One container, or a fleet of them.
    bytes32 public immutable containers;
    bytes32 public immutable retailer;
    uint256 public trigger;
    mapping(bytes32 container => uint256) public arrivals;

    event Arrived(bytes32 indexed container, uint64 timeMs);
    /// @notice The positions of a container or of the retailer in this interval were too late or too inaccurate to tell whether they add an arrival.
    event MaybeArrived(bytes32 indexed thing, uint64 fromMs, uint64 toMs);

    error NotOwner(address caller);
    error AlreadyArmed();

    constructor(bytes32 containers_, bytes32 retailer_) {
        (containers, retailer) = (containers_, retailer_);
    }

    /// @notice Creates the trigger, for which the value sent pays. The owners of the devices must have granted permission to watch them.
    function arm() external payable {
        if (msg.sender != owner) revert NotOwner(msg.sender);
        if (trigger != 0) revert AlreadyArmed();
        IThings.Trigger memory settings = _colocatedTrigger(containers, retailer, 50, 1 minutes);
        settings.hysteresis = 20;
        settings.minTrustLevel = IThings.TrustLevel.Device;
        settings.startTime = uint64(block.timestamp);
        trigger = _createTrigger(settings, msg.value);
    }

    /// @notice Deletes the trigger, and returns its unused balance.
    function disarm() external {
        if (msg.sender != owner) revert NotOwner(msg.sender);
        _deleteTrigger(trigger);
        trigger = 0;
        _withdrawTriggerFunds(owner);
    }

    function _onFiring(uint256, IThings.Firing calldata firing) internal override {
        bytes32 container = firing.thing == retailer ? firing.subject : firing.thing;
        // A late firing can repeat an arrival, because it leaves the trigger armed.
        if (firing.late) {
            emit MaybeArrived(container, firing.timeMs, firing.timeMs);
            return;
        }
        arrivals[container]++;
        emit Arrived(container, firing.timeMs);
    }

    function _onNotice(uint256, IThings.Firing calldata notice) internal override {
        if (notice.kind == IThings.FiringKind.Backlog) emit MaybeArrived(notice.thing, notice.timeMs, uint64(uint256(notice.value)));
    }
}
