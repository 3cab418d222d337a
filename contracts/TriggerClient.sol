// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "./IThings.sol";

/// @title Base contract for reacting to triggers
/// @notice The `_create...Trigger` functions create triggers. When one fires, `_onTrigger` runs in a system
/// transaction. The owner of each thing must have granted this contract permission to watch it.
///
/// Actions are paid from this contract's balance at the precompile, and creating a trigger deposits `msg.value` there.
/// Add functions that call `TRIGGERS.withdraw` to recover unused funds and `TRIGGERS.deleteTrigger` to delete a
/// trigger.
abstract contract TriggerClient {
    IThings internal constant TRIGGERS = IThings(0x0000000000000000000000000000000000007101);

    /// @notice An account other than the Things precompile called the action.
    error CallerIsNotTriggers(address caller);

    /// @dev The gas limit of an action. Unused gas is not charged. Creating a request takes about 500,000 gas. Override
    /// this function and the next two to change the default trigger settings.
    function _actionGas() internal view virtual returns (uint32) { return 1_000_000; }
    /// @dev The minimum trust level. By default, a trigger accepts whatever the thing's owner accepts.
    function _minTrustLevel() internal view virtual returns (IThings.TrustLevel) { return IThings.TrustLevel.None; }
    /// @dev An action waits while the base fee exceeds this cap. Triggers are long-lived, so the cap leaves a wide
    /// margin.
    function _actionFeePerGas() internal view virtual returns (uint128) { return uint128(block.basefee * 4 + 1 gwei); }

    /// @notice Creates a trigger that fires when a value crosses a threshold. It fires again only after the value has
    /// moved back by `hysteresis`.
    /// @param model The model of the mapping that decodes the thing's messages.
    /// @param property The keccak256 hash of the property's IRI.
    /// @param threshold The threshold in the model's unit, scaled by 10**exponent.
    /// @param hysteresis The hysteresis, in the same unit and scale.
    function _createThresholdTrigger(
        bytes32 thing,
        bytes32 model,
        bytes32 property,
        IThings.Comparison comparison,
        int256 threshold,
        int8 exponent,
        uint256 hysteresis
    ) internal returns (uint256 triggerId) {
        IThings.Trigger memory trigger = _trigger(IThings.TriggerKind.Threshold, thing, 0);
        (trigger.model, trigger.property, trigger.comparison) = (model, property, comparison);
        (trigger.threshold, trigger.exponent, trigger.hysteresis) = (threshold, exponent, hysteresis);
        return TRIGGERS.createTriggerWithTrustLevel{value: msg.value}(trigger, _minTrustLevel());
    }

    /// @notice Creates a trigger that fires when two things are within `meters` of each other, based on signed
    /// positions newer than `maxAge` seconds. It fires again only after they have been `hysteresis` meters farther
    /// apart than that.
    function _createProximityTrigger(bytes32 first, bytes32 second, uint32 meters, uint256 hysteresis, uint64 maxAge, uint32 maxFirings)
        internal
        returns (uint256 triggerId)
    {
        IThings.Trigger memory trigger = _trigger(IThings.TriggerKind.Colocated, first, maxFirings);
        (trigger.otherThing, trigger.radiusMeters) = (second, meters);
        (trigger.hysteresis, trigger.maxAge) = (hysteresis, maxAge);
        return TRIGGERS.createTriggerWithTrustLevel{value: msg.value}(trigger, _minTrustLevel());
    }

    /// @notice Creates a trigger that fires when two things report each other within `maxAge` seconds.
    function _createEncounterTrigger(bytes32 first, bytes32 second, uint64 maxAge, uint32 maxFirings) internal returns (uint256 triggerId) {
        IThings.Trigger memory trigger = _trigger(IThings.TriggerKind.Encountered, first, maxFirings);
        (trigger.otherThing, trigger.maxAge) = (second, maxAge);
        return TRIGGERS.createTriggerWithTrustLevel{value: msg.value}(trigger, _minTrustLevel());
    }

    /// @notice Creates a trigger that fires at `firstTime` and then every `interval` seconds.
    function _createTimeTrigger(uint64 firstTime, uint64 interval, uint32 maxFirings) internal returns (uint256 triggerId) {
        IThings.Trigger memory trigger = _trigger(IThings.TriggerKind.Every, 0, maxFirings);
        (trigger.firstTime, trigger.interval) = (firstTime, interval);
        return TRIGGERS.createTriggerWithTrustLevel{value: msg.value}(trigger, _minTrustLevel());
    }

    function _trigger(IThings.TriggerKind kind, bytes32 thing, uint32 maxFirings)
        internal
        view
        returns (IThings.Trigger memory trigger)
    {
        (trigger.kind, trigger.thing, trigger.maxFirings) = (kind, thing, maxFirings);
        (trigger.action, trigger.actionGas, trigger.maxFeePerGas) = (this.triggered.selector, _actionGas(), _actionFeePerGas());
    }

    /// @notice Receives a trigger firing from the precompile.
    function triggered(uint256 triggerId, bytes32 thing, bytes32 otherThing, int256 number, int8 exponent, uint64 timeMs) external {
        if (msg.sender != address(TRIGGERS)) revert CallerIsNotTriggers(msg.sender);
        _onTrigger(triggerId, thing, otherThing, number, exponent, timeMs);
    }

    function _onTrigger(uint256 triggerId, bytes32 thing, bytes32 otherThing, int256 number, int8 exponent, uint64 timeMs)
        internal
        virtual;
}
