// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrivateStreams} from "../IPrivateStreams.sol";
import {IThings} from "../IThings.sol";
import {TriggerClient} from "../TriggerClient.sol";

/// @title Raises an alarm when a thing's value exceeds a limit
/// @notice The thing's owner grants this contract permission to watch it. `arm` creates a trigger, after which the
/// chain calls `_onFiring` once for each excursion, and for each backlog with a value above the limit.
/// The value sent to `arm` pays for the trigger and its deposit.
contract Alarm is TriggerClient {
    address public immutable owner = msg.sender;
    uint256 public trigger;
    uint256 public alarms;
    /// @notice The number of times that the trigger has missed readings or dropped alarms, or may have missed an excursion in a backlog.
    uint256 public interruptions;
    /// @notice The value that raised the last alarm, `number * 10**exponent`, and its time in Unix milliseconds.
    int256 public number;
    int8 public exponent;
    uint64 public timeMs;

    event TooHigh(bytes32 indexed thing, bytes32 indexed subject, int256 number, int8 exponent, uint64 timeMs);
    event Interrupted(IThings.FiringKind cause);

    error NotOwner(address caller);
    error AlreadyArmed();

    modifier onlyOwner() {
        if (msg.sender != owner) revert NotOwner(msg.sender);
        _;
    }

    /// @param thing The ID of the thing.
    /// @param model The model of the mapping that decodes the thing's messages.
    /// @param property The IRI of the property to watch.
    /// @param limit The limit, in whole units of the model. The alarm resets when the value falls one unit below it.
    function arm(bytes32 thing, bytes32 model, string calldata property, int256 limit) external payable onlyOwner {
        trigger = _createTrigger(_settings(thing, model, property, limit), msg.value);
    }

    /// @notice Like `arm`, for the device of a private fleet that has this tag.
    function armDevice(bytes32 fleet, bytes32 tag, bytes32 model, string calldata property, int256 limit) external payable onlyOwner {
        IThings.Trigger memory settings = _settings(fleet, model, property, limit);
        trigger = IPrivateStreams(address(TRIGGERS)).createPrivateTrigger{value: msg.value}(settings, IPrivateStreams.Reporting(tag, 0, 0));
    }

    /// @notice Deletes the trigger and refunds the unused balance. `arm` can then set another limit.
    function disarm() external onlyOwner {
        _deleteTrigger(trigger);
        trigger = 0;
        _withdrawTriggerFunds(owner);
    }

    function _settings(bytes32 thing, bytes32 model, string calldata property, int256 limit) private view returns (IThings.Trigger memory settings) {
        if (trigger != 0) revert AlreadyArmed();
        settings = _thresholdTrigger(thing, Condition(model, keccak256(bytes(property)), IThings.Comparison.Greater, limit, 0));
        settings.hysteresis = 1;
    }

    function _onFiring(uint256, IThings.Firing calldata firing) internal override {
        alarms++;
        (number, exponent, timeMs) = (firing.value, firing.exponent, firing.timeMs);
        emit TooHigh(firing.thing, firing.subject, firing.value, firing.exponent, firing.timeMs);
    }

    function _onNotice(uint256, IThings.Firing calldata notice) internal override {
        IThings.FiringKind kind = notice.kind;
        bool isLoss = kind == IThings.FiringKind.Dropped || kind == IThings.FiringKind.Skipped;
        if (isLoss || kind == IThings.FiringKind.Suspended || kind == IThings.FiringKind.Backlog) {
            interruptions++;
            emit Interrupted(kind);
        }
    }
}
