// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "./IThings.sol";

/// @title Base contract for reacting to triggers
/// @notice Each `_...Trigger` function returns the settings for one kind of trigger. Set any optional fields, such as
/// `hysteresis`, `mappingId` or `minTrustLevel`, and pass the result to `_createTrigger`. The chain then calls
/// `_onFiring` and `_onNotice` in system transactions. The owner of each thing must have granted this contract
/// permission to watch it. The rules are in docs/reference/triggers.md.
///
/// Triggers are paid from this contract's balance at the precompile. Add a function that calls `_deleteTrigger` and
/// `_withdrawTriggerFunds`, or the unused funds are lost.
abstract contract TriggerClient {
    IThings internal constant TRIGGERS = IThings(0x0000000000000000000000000000000000007101);

    /// @notice A condition on a number, which holds if `value comparison threshold * 10**exponent`.
    /// @param model The model of the mapping that decodes the thing's messages.
    /// @param property The keccak256 hash of the property's IRI.
    /// @param threshold The threshold in the model's unit.
    struct Condition {
        bytes32 model;
        bytes32 property;
        IThings.Comparison comparison;
        int256 threshold;
        int8 exponent;
    }

    /// @notice An account other than the Things precompile called the action.
    error CallerIsNotTriggers(address caller);

    /// @notice Receives a firing or a notice from the precompile.
    function triggered(uint256 triggerId, IThings.Firing calldata firing) external {
        if (msg.sender != address(TRIGGERS)) revert CallerIsNotTriggers(msg.sender);
        if (firing.number == 0) _onNotice(triggerId, firing);
        else _onFiring(triggerId, firing);
    }

    /// @dev Handles a firing. Its kind is Triggered, or Cleared for Silence and Geofence. `firing.late` marks a reading
    /// from a backlog, which says nothing about the present. If the handler reverts, later firings go on, and this
    /// contract or its operator can call `TRIGGERS.retryFiring`.
    function _onFiring(uint256 triggerId, IThings.Firing calldata firing) internal virtual;

    /// @dev Handles a notice that the trigger has lost data, has stopped or resumed, or that its thing has changed.
    /// Override it if the contract draws conclusions from the absence of firings.
    function _onNotice(uint256 triggerId, IThings.Firing calldata notice) internal virtual {}

    /// @dev Returns the default gas limit of an action. Unused gas is not charged, but the deposit grows with the limit.
    /// Creating a request takes about 500,000 gas.
    function _actionGas() internal view virtual returns (uint32) { return 1_000_000; }

    /// @dev Returns the default fee cap. An action waits while gas costs more. Triggers are long-lived, so the cap
    /// leaves a wide margin.
    function _actionFeePerGas() internal view virtual returns (uint128) { return uint128(block.basefee * 4 + 1 gwei); }

    /// @dev Adds `value` wei to this contract's balance at the precompile and creates the trigger. The balance must
    /// cover `TRIGGERS.triggerDeposit(trigger)`, and what is left pays for evaluation and delivery.
    function _createTrigger(IThings.Trigger memory trigger, uint256 value) internal returns (uint256 triggerId) {
        return TRIGGERS.createTrigger{value: value}(trigger);
    }

    /// @dev Deletes a trigger and discards its queue. Does nothing if the ID is zero.
    function _deleteTrigger(uint256 triggerId) internal {
        if (triggerId != 0) TRIGGERS.deleteTrigger(triggerId);
    }

    /// @dev Sends this contract's free balance at the precompile to `to`. Remaining triggers will be suspended.
    function _withdrawTriggerFunds(address to) internal {
        (uint256 free,) = TRIGGERS.balanceOf(address(this));
        if (free != 0) TRIGGERS.withdraw(to, free);
    }

    /// @dev Fires once, in the first block at or after `time`.
    function _atTimeTrigger(uint64 time) internal view returns (IThings.Trigger memory trigger) {
        trigger = _defaults(IThings.TriggerKind.AtTime, 0);
        trigger.startTime = time;
    }

    /// @dev Fires at `startTime` and then every `interval` seconds.
    function _everyTrigger(uint64 startTime, uint64 interval) internal view returns (IThings.Trigger memory trigger) {
        trigger = _defaults(IThings.TriggerKind.Every, 0);
        (trigger.startTime, trigger.interval) = (startTime, interval);
    }

    /// @dev Fires on every message. Set `model` and `property` to fire on every reading of one property instead.
    function _publishedTrigger(bytes32 thing) internal view returns (IThings.Trigger memory) {
        return _defaults(IThings.TriggerKind.Published, thing);
    }

    /// @dev Fires when the condition starts to hold. Set `hysteresis` to ignore noise around the threshold.
    function _thresholdTrigger(bytes32 thing, Condition memory condition) internal view returns (IThings.Trigger memory) {
        return _withCondition(IThings.TriggerKind.Threshold, thing, condition);
    }

    /// @dev Fires when the condition has held for `minReadings` readings in a row, or for `duration` seconds. One of the
    /// two may be zero. Set `interval` to limit the time between two readings of a run.
    function _sustainedTrigger(bytes32 thing, Condition memory condition, uint32 minReadings, uint64 duration)
        internal
        view
        returns (IThings.Trigger memory trigger)
    {
        trigger = _withCondition(IThings.TriggerKind.Sustained, thing, condition);
        (trigger.minReadings, trigger.duration) = (minReadings, duration);
    }

    /// @dev Fires when the thing has sent no message for `duration` seconds, and with Cleared when it reports again.
    /// On a fleet, an `interval` lets it wait up to that much longer, and write less state.
    function _silenceTrigger(bytes32 thing, uint64 duration) internal view returns (IThings.Trigger memory trigger) {
        trigger = _defaults(IThings.TriggerKind.Silence, thing);
        trigger.duration = duration;
    }

    /// @dev Fires when the thing enters a circle, and with Cleared when it leaves.
    /// @param center A position, as `_position` returns it.
    function _circleTrigger(bytes32 thing, int256 center, uint32 radiusMeters) internal view returns (IThings.Trigger memory trigger) {
        trigger = _defaults(IThings.TriggerKind.Geofence, thing);
        (trigger.area, trigger.radiusMeters) = (new int256[](1), radiusMeters);
        trigger.area[0] = center;
    }

    /// @dev Fires when the thing enters a polygon of 3 to 16 vertices, and with Cleared when it leaves.
    function _polygonTrigger(bytes32 thing, int256[] memory vertices) internal view returns (IThings.Trigger memory trigger) {
        trigger = _defaults(IThings.TriggerKind.Geofence, thing);
        trigger.area = vertices;
    }

    /// @dev Fires when two things report positions that are at most `radiusMeters` and `maxGap` seconds apart. `first` can be a fleet.
    /// `maxGap` must not be zero, and must cover the time for which a parked device stays silent.
    function _colocatedTrigger(bytes32 first, bytes32 second, uint32 radiusMeters, uint64 maxGap)
        internal
        view
        returns (IThings.Trigger memory trigger)
    {
        trigger = _defaults(IThings.TriggerKind.Colocated, first);
        (trigger.otherThing, trigger.radiusMeters, trigger.interval) = (second, radiusMeters, maxGap);
    }

    /// @dev Fires when two things report each other at most `maxGap` seconds apart.
    function _encounteredTrigger(bytes32 first, bytes32 second, uint64 maxGap) internal view returns (IThings.Trigger memory trigger) {
        trigger = _defaults(IThings.TriggerKind.Encountered, first);
        (trigger.otherThing, trigger.interval) = (second, maxGap);
    }

    /// @dev Packs a latitude and a longitude, both in units of 1e-7 degrees, into a position.
    function _position(int128 latitude, int128 longitude) internal pure returns (int256) {
        return (int256(latitude) << 128) | int256(uint256(uint128(longitude)));
    }

    function _withCondition(IThings.TriggerKind kind, bytes32 thing, Condition memory condition)
        private
        view
        returns (IThings.Trigger memory trigger)
    {
        trigger = _defaults(kind, thing);
        (trigger.model, trigger.property, trigger.comparison) = (condition.model, condition.property, condition.comparison);
        (trigger.threshold, trigger.exponent) = (condition.threshold, condition.exponent);
    }

    function _defaults(IThings.TriggerKind kind, bytes32 thing) private view returns (IThings.Trigger memory trigger) {
        (trigger.kind, trigger.thing) = (kind, thing);
        (trigger.action, trigger.actionGas, trigger.maxFeePerGas) = (this.triggered.selector, _actionGas(), _actionFeePerGas());
    }
}
