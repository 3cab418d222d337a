// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "../IPrecompile.sol";
import {IPrivateStreams} from "../IPrivateStreams.sol";
import {ISemantics} from "../ISemantics.sol";
import {IThings} from "../IThings.sol";
import {MockMessage, MockReading, MockTriggerRules} from "./MockTriggerRules.sol";

/// @title The triggers and grants of the Things mock
/// @notice Triggers follow docs/reference/triggers.md, which a differential test verifies. The test supplies readings with
/// `receiveMessage` or `receiveNumber`, and delivers the firings with `endBlock`. Any account can act as a thing's owner.
/// docs/understand/triggers.md lists the differences from the precompile.
abstract contract MockTriggers is MockTriggerRules {
    uint8 private constant WATCH = 1 << 3;
    /// @dev The gas of a system transaction besides its action.
    uint256 private constant CALL_OVERHEAD_GAS = 524_000;

    struct Grant { bool given; bool binding; uint8 operations; uint64 expiry; }

    uint256 public triggerCount;
    mapping(uint256 triggerId => Record) private _triggers;
    mapping(bytes32 thing => mapping(address consumer => Grant)) private _grants;
    mapping(address service => uint64) private _versions;
    /// @dev The consumers that have had a binding grant on a thing.
    mapping(bytes32 thing => address[]) private _bound;
    mapping(bytes32 instance => bytes32) private _fleetOf;
    mapping(bytes32 fleet => bytes32[]) private _instancesOf;

    // Functions for the contract under test.

    function triggerDeposit(IThings.Trigger memory trigger) public pure returns (uint256) {
        return 2 * (CALL_OVERHEAD_GAS + trigger.actionGas) * trigger.maxFeePerGas;
    }

    function createTrigger(IThings.Trigger calldata trigger) external payable returns (uint256 triggerId) {
        return _create(trigger, false);
    }

    function _create(IThings.Trigger memory trigger, bool isPrivate) internal returns (uint256) {
        if (msg.sender.code.length == 0) revert IThings.CallerIsNotContract();
        _validate(trigger);
        if (_isPair(trigger.kind) && _fleetOf[trigger.otherThing] == trigger.thing) revert IThings.InvalidTrigger(IThings.TriggerFault.SameThing);
        if (_isPair(trigger.kind) && _isFleet(trigger.otherThing)) revert IThings.IsFleet(trigger.otherThing);
        Record storage record = _triggers[++triggerCount];
        (record.id, record.owner, record.status) = (triggerCount, msg.sender, IThings.TriggerStatus.Active);
        (record.config, record.deposit, record.isPrivate) = (trigger, triggerDeposit(trigger), isPrivate);
        if (!_isAuthorized(record)) revert IPrecompile.NotAuthorized(msg.sender);
        if (_funds[msg.sender] + msg.value < record.deposit) revert IThings.Underfunded(record.deposit);
        _funds[msg.sender] = _funds[msg.sender] + msg.value - record.deposit;
        _deposits[msg.sender] += record.deposit;
        emit IThings.TriggerCreated(record.id, trigger.thing, msg.sender);
        _startTimers(record, _isFleet(trigger.thing));
        return record.id;
    }

    /// @notice Deletes a trigger. A caller other than its owner acts as the thing's owner.
    function deleteTrigger(uint256 triggerId) external {
        Record storage record = _existing(triggerId);
        bool ended = record.status == IThings.TriggerStatus.Ended;
        if (msg.sender == record.owner) {
            _discard(record);
        } else {
            if (_isTimed(record.config.kind)) revert IPrecompile.NotAuthorized(msg.sender);
            if (ended) revert IThings.TriggerEnded(triggerId);
            _requireUnbound(record.config.thing, record.owner);
            _end(record);
        }
        if (!ended) emit IThings.TriggerDeleted(triggerId);
    }

    function resumeTrigger(uint256 triggerId) external payable {
        Record storage record = _existing(triggerId);
        if (record.status == IThings.TriggerStatus.Ended) revert IThings.TriggerEnded(triggerId);
        if (record.status != IThings.TriggerStatus.Suspended) revert IThings.TriggerNotSuspended(triggerId);
        if (!_isAuthorized(record)) revert IPrecompile.NotAuthorized(record.owner);
        _funds[record.owner] += msg.value;
        if (_funds[record.owner] < record.deposit / 2) revert IThings.Underfunded(record.deposit / 2);
        _resume(record);
        _restartTimers(record);
    }

    function triggerOf(uint256 triggerId) external view returns (address, IThings.Trigger memory, IThings.TriggerStatus, uint64, uint32) {
        Record storage record = _existing(triggerId);
        return (record.owner, record.config, record.status, record.firings, uint32(_pending(record)));
    }

    /// @notice Always returns 0, because the mock has no evaluation budget.
    function skippedOf(uint256 triggerId) external view returns (uint64) {
        _existing(triggerId);
        return 0;
    }

    function exposureOf(uint256 triggerId, bytes32 thing, bytes32 subject, uint64 fromTime, uint64 toTime)
        external
        view
        returns (uint64 exposedSeconds, uint64 coveredSeconds, uint64 totalSeconds)
    {
        IThings.Trigger storage t = _existing(triggerId).config;
        if (t.kind != IThings.TriggerKind.Exposure) revert IThings.NotExposure(triggerId);
        if (_triggers[triggerId].isPrivate) revert IPrivateStreams.IsPrivate(t.thing);
        Track storage track = _states[triggerId].tracks[thing][subject];
        if (fromTime < t.startTime) fromTime = t.startTime;
        if (toTime > t.endTime) toTime = t.endTime;
        if (fromTime >= toTime) return (0, 0, 0);
        for (uint256 slot = (fromTime - t.startTime) / t.interval; t.startTime + slot * t.interval < toTime; slot++) {
            totalSeconds += t.interval;
            if (track.covered[slot]) coveredSeconds += t.interval;
            if (track.exposed[slot]) exposedSeconds += t.interval;
        }
    }

    function boundUntil(bytes32 thing, address consumer) public view returns (uint64 expiry) {
        (uint64 own, uint64 inherited) = (_bindingExpiry(thing, consumer), _bindingExpiry(_fleetOf[thing], consumer));
        return own > inherited ? own : inherited;
    }

    function releaseBinding(bytes32 thing, address consumer) external {
        if (!_grants[thing][consumer].binding) revert IThings.NotBound(consumer);
        if (msg.sender != consumer && _bindingExpiry(thing, consumer) != 0) revert IPrecompile.NotAuthorized(msg.sender);
        _grants[thing][consumer].binding = false;
        emit IThings.BindingReleased(thing, consumer);
    }

    /// @notice The mock has no grants for one version. To end one in a test, call `grant` without operations.
    function startVersion() external {
        emit IThings.VersionStarted(msg.sender, ++_versions[msg.sender]);
    }

    // Functions for the test.

    /// @notice Replaces the default, which allows `consumer` to watch the thing.
    function grant(bytes32 thing, address consumer, uint8 operations, uint64 expiry) public {
        _requireNotNarrowed(thing, consumer, operations, expiry);
        _requireNotNarrowed(_fleetOf[thing], consumer, operations, expiry);
        Grant storage given = _grants[thing][consumer];
        (given.given, given.binding) = (true, _bindingExpiry(thing, consumer) != 0);
        (given.operations, given.expiry) = (operations, expiry);
        emit IThings.Granted(thing, consumer, operations, expiry);
        for (uint256 id = 1; id <= triggerCount; id++) {
            Record storage record = _triggers[id];
            if (record.owner != consumer || !_watches(record, thing)) continue;
            if (!_isAuthorized(record)) _suspend(record, IThings.SuspensionReason.NotAuthorized);
            if (record.config.thing == _fleetOf[thing]) _reconfigured(record, thing);
        }
    }

    function grantBinding(bytes32 thing, address consumer, uint8 operations, uint64 expiry) external {
        if (operations & WATCH == 0 || expiry <= block.timestamp) revert IThings.InvalidBindingGrant();
        grant(thing, consumer, operations, expiry);
        _grants[thing][consumer].binding = true;
        _bound[thing].push(consumer);
        emit IThings.BindingGranted(thing, consumer, expiry);
    }

    /// @notice Makes `instance` an instance of `fleet`. Call this before creating triggers on the fleet.
    function setFleet(bytes32 instance, bytes32 fleet) public {
        if (_fleetOf[instance] == fleet) return;
        _fleetOf[instance] = fleet;
        _instancesOf[fleet].push(instance);
    }

    /// @notice Simulates a change of a thing's description, key, gateways, minimum trust level or owner. Reverts with Bound
    /// if a binding grant forbids it.
    function reconfigure(bytes32 thing) external {
        _requireUnlocked(thing);
        _requireUnlocked(_fleetOf[thing]);
        for (uint256 i = 0; i < _instancesOf[thing].length; i++) _requireUnlocked(_instancesOf[thing][i]);
        for (uint256 id = 1; id <= triggerCount; id++) {
            Record storage record = _triggers[id];
            if (_watches(record, thing) || _fleetOf[record.config.thing] == thing) _reconfigured(record, thing);
        }
    }

    /// @notice Sets an account's free balance to zero, as if its triggers had used it up.
    function drain(address account) external {
        _funds[account] = 0;
    }

    /// @notice Evaluates a message. Its firings are delivered by `endBlock`.
    function receiveMessage(MockMessage memory message) public {
        for (uint256 id = 1; id <= triggerCount; id++) {
            Record storage record = _triggers[id];
            if (!_watches(record, message.thing)) continue;
            if (!_isAuthorized(record)) _suspend(record, IThings.SuspensionReason.NotAuthorized);
            if (_funds[record.owner] == 0) _suspend(record, IThings.SuspensionReason.Underfunded);
            if (record.status == IThings.TriggerStatus.Suspended) record.missed++;
            else if (_mayWatch(message.thing, record.owner)) _evaluate(record, message);
        }
        _storeLatestTimes(message);
    }

    /// @notice Evaluates a signed message with one number about the thing itself. It has the block time and no mapping.
    function receiveNumber(bytes32 thing, bytes32 model, bytes32 property, int256 number, int8 exponent) external {
        MockReading[] memory readings = new MockReading[](1);
        readings[0] = MockReading(thing, property, ISemantics.ValueKind.Number, number, exponent, 0);
        receiveMessage(MockMessage(thing, 0, model, IThings.TrustLevel.Device, uint64(block.timestamp) * 1000, readings));
    }

    /// @notice Runs the end-of-block phase, which checks the timers and delivers all queues. Triggers that an action creates
    /// wait for the next call.
    function endBlock() external {
        uint256 count = triggerCount;
        for (uint256 id = 1; id <= count; id++) {
            Record storage record = _triggers[id];
            if (!_isAuthorized(record)) _suspend(record, IThings.SuspensionReason.NotAuthorized);
            _checkTimers(record);
            do {
                _continueRound(record);
                _deliver(record);
            } while (_hasRound(record));
        }
    }

    function _existing(uint256 triggerId) internal view returns (Record storage record) {
        record = _triggers[triggerId];
        if (record.id == 0) revert IThings.UnknownTrigger(triggerId);
    }

    function _isFleet(bytes32 thing) private view returns (bool) {
        return _instancesOf[thing].length != 0;
    }

    function _watches(Record storage record, bytes32 thing) private view returns (bool) {
        IThings.Trigger storage t = record.config;
        if (record.status == IThings.TriggerStatus.Ended || _isTimed(t.kind)) return false;
        return t.thing == thing || t.thing == _fleetOf[thing] || (_isPair(t.kind) && t.otherThing == thing);
    }

    function _isAuthorized(Record storage record) private view returns (bool) {
        IThings.Trigger storage t = record.config;
        return _isTimed(t.kind) || (_mayWatch(t.thing, record.owner) && (!_isPair(t.kind) || _mayWatch(t.otherThing, record.owner)));
    }

    function _mayWatch(bytes32 thing, address consumer) internal view override returns (bool) {
        Grant storage given = _grants[_grants[thing][consumer].given ? thing : _fleetOf[thing]][consumer];
        return !given.given || (given.operations & WATCH != 0 && given.expiry > block.timestamp) || boundUntil(thing, consumer) != 0;
    }

    function _bindingExpiry(bytes32 thing, address consumer) private view returns (uint64) {
        Grant storage given = _grants[thing][consumer];
        return given.binding && given.expiry > block.timestamp ? given.expiry : 0;
    }

    function _requireNotNarrowed(bytes32 thing, address consumer, uint8 operations, uint64 expiry) private view {
        uint64 until = _bindingExpiry(thing, consumer);
        if (until != 0 && (expiry < until || _grants[thing][consumer].operations & ~operations != 0)) revert IThings.Bound(until);
    }

    function _requireUnbound(bytes32 thing, address consumer) private view {
        uint64 until = boundUntil(thing, consumer);
        if (until != 0) revert IThings.Bound(until);
    }

    function _requireUnlocked(bytes32 thing) private view {
        for (uint256 i = 0; i < _bound[thing].length; i++) _requireUnbound(thing, _bound[thing][i]);
    }
}
