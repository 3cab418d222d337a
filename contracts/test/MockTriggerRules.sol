// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "../IPrecompile.sol";
import {ISemantics} from "../ISemantics.sol";
import {IThings} from "../IThings.sol";
import {MockGeodesy} from "./MockGeodesy.sol";
import {MockMeetings} from "./MockMeetings.sol";
import {MockTimeline} from "./MockTimeline.sol";
import {MockTrack} from "./MockTrack.sol";
import {MockTriggerQueues} from "./MockTriggerQueues.sol";

/// @notice A decoded value.
/// @param value The number, 0 or 1 for a boolean, or a packed position.
/// @param timeMs The timestamp in the payload, or zero to use the time of the message.
struct MockReading {
    bytes32 subject;
    bytes32 property;
    ISemantics.ValueKind kind;
    int256 value;
    int8 exponent;
    uint64 timeMs;
}

/// @notice A message that the chain has accepted and decoded. A `mappingId` of 1 marks a death certificate.
struct MockMessage {
    bytes32 thing;
    bytes32 mappingId;
    bytes32 model;
    IThings.TrustLevel trustLevel;
    uint64 timeMs;
    MockReading[] readings;
}

/// @title The part of the Things mock that decides when each kind of trigger fires
abstract contract MockTriggerRules is MockTriggerQueues {
    bytes32 private constant DEATH_CERTIFICATE = bytes32(uint256(1));

    /// @dev The number of firings that one position can cause in a Colocated trigger.
    uint256 private constant MEETINGS_MAX = 5;

    /// @dev The state of a trigger for one thing and subject.
    struct Track {
        MockTrack.Track points;             // Threshold, Geofence.
        MockTimeline.Timeline timeline;     // Sustained.
        mapping(uint256 slot => bool) covered;
        mapping(uint256 slot => bool) exposed;
        uint64 exposedSeconds;
        uint256 timer;                      // Silence: the index in `timers` plus one.
    }

    struct Timer { bytes32 thing; bytes32 subject; uint64 due; bool running; bool silent; }

    /// @dev The latest report of one of the two things of an Encountered trigger.
    struct Report { uint64 timeMs; bool unused; uint64 decidesFromMs; bool notified; }

    struct State {
        mapping(bytes32 thing => mapping(bytes32 subject => Track)) tracks;
        Timer[] timers;
        bool awaitsFirstReading;            // Silence: the first timer stands for any subject.
        mapping(bytes32 thing => mapping(bytes32 subject => Report)) reports;
        mapping(bytes32 thing => MockMeetings.Pair) pairs;
        MockMeetings.Move[] trail;          // Colocated: the positions of `otherThing`, as they have arrived.
        int8 exponent;                      // Colocated: that of the positions.
        MockMeetings.Round round;
        uint64 nextTime;                    // AtTime, Every.
    }

    mapping(uint256 triggerId => State) internal _states;
    /// @dev The time of the latest value of each thing, subject, model and property.
    mapping(bytes32 key => uint64) private _latestMs;

    /// @dev Rejects the settings that the precompile rejects.
    function _validate(IThings.Trigger memory t) internal view {
        IThings.TriggerKind kind = t.kind;
        bool exposure = kind == IThings.TriggerKind.Exposure;
        _require(t.action != 0 && t.actionGas != 0, IThings.TriggerFault.MissingAction);
        _limit(t.actionGas, IPrecompile.Limit.CallbackGas, 2_000_000);
        _require(t.maxFeePerGas >= block.basefee, IThings.TriggerFault.FeeCapTooLow);
        _require((t.startTime | t.endTime | t.duration | t.interval) < 1 << 37, IThings.TriggerFault.TimeOutOfRange);
        _require(t.hysteresis < 1 << 255, IThings.TriggerFault.HysteresisTooLarge);
        _require(t.endTime == 0 ? !exposure : t.endTime > t.startTime, IThings.TriggerFault.InvalidPeriod);
        _limit(t.maxPending, IPrecompile.Limit.PendingFirings, 65_536);
        _limit(t.minReadings, IPrecompile.Limit.MinReadings, 65_535);
        _limit(t.radiusMeters, IPrecompile.Limit.RadiusMeters, 100_000);
        if (_isNumeric(kind)) _require(t.property != 0, IThings.TriggerFault.MissingProperty);
        if (_isSpatial(kind)) _limit(t.hysteresis, IPrecompile.Limit.RadiusMeters, 100_000);
        if (_isPair(kind)) _require(t.thing != t.otherThing, IThings.TriggerFault.SameThing);
        if (exposure || kind == IThings.TriggerKind.Every) _require(t.interval != 0, IThings.TriggerFault.MissingInterval);
        if (exposure) {
            _require((t.endTime - t.startTime) % t.interval == 0, IThings.TriggerFault.InvalidPeriod);
            _limit((t.endTime - t.startTime) / t.interval, IPrecompile.Limit.ExposureSlots, 32_768);
        } else if (kind == IThings.TriggerKind.Sustained) {
            _require(t.duration != 0 || t.minReadings != 0, IThings.TriggerFault.MissingDuration);
        } else if (kind == IThings.TriggerKind.Silence) {
            _require(t.duration != 0, IThings.TriggerFault.MissingDuration);
        } else if (kind == IThings.TriggerKind.Geofence) {
            _limit(t.area.length, IPrecompile.Limit.PolygonVertices, 16);
            _require(MockGeodesy.isValidArea(t.area, t.radiusMeters), IThings.TriggerFault.InvalidArea);
        }
    }

    function _startTimers(Record storage record, bool onFleet) internal {
        (State storage state, IThings.Trigger storage t) = (_states[record.id], record.config);
        state.nextTime = t.startTime;
        if (t.kind != IThings.TriggerKind.Silence || onFleet) return;
        state.timers.push(Timer(t.thing, t.subject == 0 ? t.thing : t.subject, 0, true, false));
        state.awaitsFirstReading = true;
        _restartTimers(record);
    }

    function _restartTimers(Record storage record) internal {
        (State storage state, IThings.Trigger storage t) = (_states[record.id], record.config);
        uint64 from = state.awaitsFirstReading && t.startTime > block.timestamp ? t.startTime : uint64(block.timestamp);
        for (uint256 i = 0; i < state.timers.length; i++) {
            if (state.timers[i].due < from + t.duration) state.timers[i].due = from + t.duration;
        }
    }

    /// @dev Fires what has become due by the block time.
    function _checkTimers(Record storage record) internal {
        if (record.status != IThings.TriggerStatus.Active) return;
        (State storage state, IThings.Trigger storage t) = (_states[record.id], record.config);
        IThings.Firing memory firing;
        for (uint256 i = 0; i < state.timers.length; i++) {
            Timer storage timer = state.timers[i];
            if (!timer.running || timer.due > block.timestamp || (t.endTime != 0 && timer.due >= t.endTime)) continue;
            if (_funds[record.owner] == 0) return _suspend(record, IThings.SuspensionReason.Underfunded);
            (timer.running, timer.silent) = (false, true);
            (firing.thing, firing.subject, firing.timeMs) = (timer.thing, timer.subject, timer.due * 1000);
            _fire(record, firing);
        }
        if (!_isTimed(t.kind) || state.nextTime > block.timestamp) return;
        firing.timeMs = state.nextTime * 1000;
        _fire(record, firing);
        if (t.kind == IThings.TriggerKind.AtTime) record.status = IThings.TriggerStatus.Ended;
        if (record.status == IThings.TriggerStatus.Ended) return;
        uint64 until = t.endTime != 0 && t.endTime <= block.timestamp ? t.endTime - 1 : uint64(block.timestamp);
        uint64 missed = (until - state.nextTime) / t.interval;
        record.dropped += missed;
        state.nextTime += (missed + 1) * t.interval;
        if (t.endTime != 0 && state.nextTime >= t.endTime) record.status = IThings.TriggerStatus.Ended;
    }

    /// @dev Evaluates a message of a thing that the trigger watches.
    function _evaluate(Record storage record, MockMessage memory message) internal {
        IThings.Trigger storage t = record.config;
        if (message.trustLevel < t.minTrustLevel || (t.mappingId != 0 && t.mappingId != message.mappingId)) return;
        if (t.kind == IThings.TriggerKind.Silence && message.mappingId == DEATH_CERTIFICATE) return;
        if (t.property == 0 && (t.kind == IThings.TriggerKind.Published || t.kind == IThings.TriggerKind.Silence)) {
            return _evaluateReading(record, message, MockReading(message.thing, 0, ISemantics.ValueKind.Number, 0, 0, 0), 0);
        }
        for (uint256 i = 0; i < message.readings.length; i++) {
            MockReading memory reading = message.readings[i];
            if (t.property != 0 && (t.property != reading.property || t.model != message.model)) continue;
            if (_isNumeric(t.kind) && reading.kind != ISemantics.ValueKind.Number && reading.kind != ISemantics.ValueKind.Bool) continue;
            if (_isSpatial(t.kind) && reading.kind != ISemantics.ValueKind.Position) continue;
            _evaluateReading(record, message, reading, t.kind == IThings.TriggerKind.Threshold ? _latestBefore(message, i) : 0);
        }
    }

    function _evaluateReading(Record storage record, MockMessage memory message, MockReading memory reading, uint64 latestMs) private {
        IThings.Trigger storage t = record.config;
        IThings.Firing memory firing;
        (firing.thing, firing.subject, firing.value, firing.exponent) = (message.thing, reading.subject, reading.value, reading.exponent);
        firing.timeMs = reading.timeMs == 0 ? message.timeMs : reading.timeMs;
        if (record.status != IThings.TriggerStatus.Active || (t.subject != 0 && t.subject != reading.subject)) return;
        if (firing.timeMs < t.startTime * 1000 || (t.endTime != 0 && firing.timeMs >= t.endTime * 1000)) return;

        Track storage track = _states[record.id].tracks[message.thing][reading.subject];
        bool fires;
        if (t.kind == IThings.TriggerKind.Published) fires = true;
        else if (t.kind == IThings.TriggerKind.Exposure) fires = _exposure(t, track, firing);
        else if (t.kind == IThings.TriggerKind.Silence) fires = _silence(_states[record.id], t, track, firing);
        else if (t.kind == IThings.TriggerKind.Colocated) _colocated(record, firing);
        else if (t.kind == IThings.TriggerKind.Encountered) fires = _encountered(record, firing);
        else if (t.kind == IThings.TriggerKind.Geofence) _geofence(record, track, firing);
        else if (t.kind == IThings.TriggerKind.Sustained) fires = _sustained(t, track, firing, reading.timeMs != 0);
        else _threshold(record, track, firing, latestMs);
        if (fires) _fire(record, firing);
    }

    function _storeLatestTimes(MockMessage memory message) internal {
        for (uint256 i = 0; i < message.readings.length; i++) {
            bytes32 key = _latestKey(message, message.readings[i]);
            if (_isInFuture(_latestMs[key])) _latestMs[key] = 0;
        }
        for (uint256 i = 0; i < message.readings.length; i++) {
            bytes32 key = _latestKey(message, message.readings[i]);
            uint64 timeMs = message.readings[i].timeMs == 0 ? message.timeMs : message.readings[i].timeMs;
            if (timeMs > _latestMs[key]) _latestMs[key] = timeMs;
        }
    }

    /// @dev Returns the time of a property's latest value before the reading at `index`.
    function _latestBefore(MockMessage memory message, uint256 index) private view returns (uint64 latestMs) {
        bytes32 key = _latestKey(message, message.readings[index]);
        if (!_isInFuture(_latestMs[key])) latestMs = _latestMs[key];
        for (uint256 i = 0; i < index; i++) {
            if (_latestKey(message, message.readings[i]) == key) latestMs = _latest(latestMs, message, i);
        }
    }

    function _latest(uint64 latestMs, MockMessage memory message, uint256 index) private view returns (uint64) {
        uint64 timeMs = message.readings[index].timeMs == 0 ? message.timeMs : message.readings[index].timeMs;
        return timeMs > latestMs && !_isInFuture(timeMs) ? timeMs : latestMs;
    }

    function _isInFuture(uint64 timeMs) private view returns (bool) {
        return timeMs > (block.timestamp + 30) * 1000;
    }

    function _latestKey(MockMessage memory message, MockReading memory reading) private pure returns (bytes32) {
        return keccak256(abi.encode(message.thing, reading.subject, message.model, reading.property));
    }

    /// @dev Queues a copy of a firing, which `_fire` would change.
    function _call(Record storage record, IThings.Firing memory firing, IThings.FiringKind kind, bool late) private {
        IThings.Firing memory copy = abi.decode(abi.encode(firing), (IThings.Firing));
        (copy.kind, copy.late) = (kind, late);
        _fire(record, copy);
    }

    function _cross(Record storage record, Track storage track, IThings.Firing memory firing, uint8 side) private {
        MockTrack.Calls memory calls = MockTrack.step(track.points, firing.timeMs, side, record.config.kind == IThings.TriggerKind.Geofence);
        if (calls.undecided) _call(record, firing, IThings.FiringKind.Undecided, calls.late);
        if (calls.clearsLate) _call(record, firing, IThings.FiringKind.Cleared, true);
        if (calls.clears) _call(record, firing, IThings.FiringKind.Cleared, calls.late);
        if (calls.fires) _call(record, firing, IThings.FiringKind.Triggered, calls.late);
    }

    function _side(bool beyond, bool back) private pure returns (uint8) {
        return beyond ? MockTrack.BEYOND : back ? MockTrack.BACK : 0;
    }

    function _threshold(Record storage record, Track storage track, IThings.Firing memory firing, uint64 latestMs) private {
        IThings.Trigger storage t = record.config;
        uint8 side;
        {
            (bool beyond, bool back) = _compare(t, firing);
            side = _side(beyond, back);
        }
        bool mayOmit = !record.isPrivate && t.mappingId == 0 && t.minTrustLevel <= IThings.TrustLevel.Gateway && t.endTime == 0;
        if (mayOmit && MockTrack.omits(track.points, t, firing.timeMs, side, !_isInFuture(firing.timeMs), latestMs)) return;
        _cross(record, track, firing, side);
    }

    function _sustained(IThings.Trigger storage t, Track storage track, IThings.Firing memory firing, bool timestamped) private returns (bool) {
        (bool beyond, bool back) = _compare(t, firing);
        return MockTimeline.step(track.timeline, t, MockTimeline.Sample(firing.timeMs, beyond, back, 0), timestamped, firing);
    }

    function _exposure(IThings.Trigger storage t, Track storage track, IThings.Firing memory firing) private returns (bool) {
        (bool beyond,) = _compare(t, firing);
        return _expose(t, track, firing, beyond);
    }

    function _expose(IThings.Trigger storage t, Track storage track, IThings.Firing memory firing, bool beyond) internal returns (bool) {
        uint256 slot = (firing.timeMs / 1000 - t.startTime) / t.interval;
        track.covered[slot] = true;
        if (!beyond || track.exposed[slot]) return false;
        track.exposed[slot] = true;
        bool wasBelow = track.exposedSeconds < t.duration;
        track.exposedSeconds += t.interval;
        (firing.value, firing.exponent) = (int256(uint256(track.exposedSeconds)), 0);
        return wasBelow && track.exposedSeconds >= t.duration;
    }

    function _silence(State storage state, IThings.Trigger storage t, Track storage track, IThings.Firing memory firing)
        private
        returns (bool cleared)
    {
        Timer memory restarted = Timer(firing.thing, firing.subject, _roundedTime(t, firing.thing) + t.duration, true, false);
        if (track.timer == 0) {
            if (!state.awaitsFirstReading) state.timers.push(restarted);
            (track.timer, state.awaitsFirstReading) = (state.timers.length, false);
        }
        Timer storage timer = state.timers[track.timer - 1];
        (cleared, firing.kind, firing.subject) = (timer.silent, IThings.FiringKind.Cleared, timer.subject);
        state.timers[track.timer - 1] = restarted;
    }

    /// @dev Returns the block time, rounded up to the resolution if the Silence trigger watches a fleet.
    function _roundedTime(IThings.Trigger storage t, bytes32 thing) private view returns (uint64 time) {
        uint64 resolution = t.interval < t.duration ? t.interval : t.duration;
        time = uint64(block.timestamp);
        if (thing != t.thing && resolution != 0) time += (resolution - (time + uint32(bytes4(thing))) % resolution) % resolution;
    }

    function _geofence(Record storage record, Track storage track, IThings.Firing memory firing) private {
        IThings.Trigger storage t = record.config;
        int256[] memory area = t.area;
        int256 outside;
        if (area.length == 1) outside = MockGeodesy.chord(area[0], firing.value) - _meters(t.radiusMeters);
        else if (!MockGeodesy.contains(area, firing.value)) outside = MockGeodesy.distanceToEdge(area, firing.value) + 1;
        _cross(record, track, firing, _side(outside <= 0, outside > _meters(t.hysteresis)));
    }

    function _colocated(Record storage record, IThings.Firing memory firing) private {
        (State storage state, IThings.Trigger storage t) = (_states[record.id], record.config);
        MockMeetings.Move memory move = MockMeetings.Move(firing.timeMs, firing.thing == t.otherThing, false, false, firing.value);
        bytes32 first = move.ofOtherThing ? t.thing : firing.thing;
        if (move.ofOtherThing) {
            state.trail.push(move);
            state.exponent = firing.exponent;
            MockMeetings.request(state.round, t);
        } else if (first != t.thing && !state.pairs[first].hasOwn) {
            state.round.instances.push(first);
        }
        _meet(record, first, move, firing);
    }

    function _hasRound(Record storage record) internal view returns (bool) {
        uint256 due = _states[record.id].round.due;
        return record.status == IThings.TriggerStatus.Active && due != 0 && due <= block.timestamp;
    }

    /// @dev Visits the instances of a round that is due, while the queue has room for their calls.
    function _continueRound(Record storage record) internal {
        State storage state = _states[record.id];
        while (_hasRound(record) && (_pending(record) == 0 || _pending(record) + MEETINGS_MAX < _capacity(record))) {
            if (_funds[record.owner] == 0) return _suspend(record, IThings.SuspensionReason.Underfunded);
            bytes32 instance = MockMeetings.advance(state.round, record.config);
            if (!_mayWatch(instance, record.owner)) continue;
            IThings.Firing memory firing;
            firing.exponent = state.exponent;
            _meet(record, instance, state.trail[state.trail.length - 1], firing);
        }
    }

    function _mayWatch(bytes32 thing, address consumer) internal view virtual returns (bool);

    /// @dev Lets the pair of `first` catch up and evaluate `move`, which a notice reports.
    function _meet(Record storage record, bytes32 first, MockMeetings.Move memory move, IThings.Firing memory firing) private {
        (State storage state, IThings.Trigger storage t) = (_states[record.id], record.config);
        MockMeetings.Calls memory calls = MockMeetings.step(state.pairs[first], t, state.trail, move);
        (firing.thing, firing.subject) = move.ofOtherThing ? (t.otherThing, first) : (first, t.otherThing);
        (firing.value, firing.timeMs) = (move.position, move.timeMs);
        if (calls.undecided || calls.count > MEETINGS_MAX) _call(record, firing, IThings.FiringKind.Undecided, calls.late);
        for (uint256 i = 0; i < calls.count && i < MEETINGS_MAX; i++) {
            move = calls.meetings[i];
            (firing.thing, firing.subject) = move.ofOtherThing ? (t.otherThing, first) : (first, t.otherThing);
            (firing.value, firing.timeMs) = (move.position, move.timeMs);
            _call(record, firing, IThings.FiringKind.Triggered, calls.late);
        }
    }

    function _encountered(Record storage record, IThings.Firing memory firing) private returns (bool fires) {
        (State storage state, IThings.Trigger storage t) = (_states[record.id], record.config);
        if ((firing.thing == t.otherThing) == (firing.subject == t.otherThing)) return false;
        (Report storage own, Report storage other) = (state.reports[firing.thing][firing.subject], state.reports[firing.subject][firing.thing]);
        uint64 timeMs = firing.timeMs;
        if (timeMs == own.timeMs) return false;
        bool undecided = timeMs < own.timeMs || timeMs < other.decidesFromMs;
        if (undecided && !own.notified) _call(record, firing, IThings.FiringKind.Undecided, false);
        (own.notified, other.notified) = (undecided, undecided);
        if (timeMs < own.timeMs) return false;
        own.decidesFromMs = !own.unused ? own.timeMs : _isWithinGap(t, own.timeMs, timeMs) ? timeMs : own.timeMs + t.interval * 1000 + 1;
        (own.timeMs, own.unused) = (timeMs, true);
        if (other.timeMs == 0 || !_isWithinGap(t, timeMs, other.timeMs)) return false;
        (fires, own.unused, other.unused) = (other.unused, !other.unused && timeMs >= other.timeMs, false);
        if (other.timeMs > timeMs) firing.timeMs = other.timeMs;
    }

    /// @dev Compares at the finer of the two scales. Unlike the precompile, this reverts if a scaled number overflows.
    function _compare(IThings.Trigger storage t, IThings.Firing memory firing) private view returns (bool beyond, bool back) {
        int256 digits = int256(t.exponent) - firing.exponent;
        int256 unit = digits > 0 ? int256(10 ** uint256(digits)) : int256(1);
        int256 excess = firing.value * (digits < 0 ? int256(10 ** uint256(-digits)) : int256(1)) - t.threshold * unit;
        bool[6] memory holds = [excess < 0, excess <= 0, excess == 0, excess != 0, excess >= 0, excess > 0];
        beyond = holds[uint8(t.comparison)];
        back = !beyond && uint256((excess < 0 ? -excess : excess) / unit) >= t.hysteresis;
    }

    function _isWithinGap(IThings.Trigger storage t, uint64 firstMs, uint64 secondMs) private view returns (bool) {
        return t.interval == 0 || _difference(firstMs, secondMs) <= t.interval * 1000;
    }

    function _isTimed(IThings.TriggerKind kind) internal pure returns (bool) {
        return kind == IThings.TriggerKind.AtTime || kind == IThings.TriggerKind.Every;
    }

    function _isPair(IThings.TriggerKind kind) internal pure returns (bool) {
        return kind == IThings.TriggerKind.Colocated || kind == IThings.TriggerKind.Encountered;
    }

    function _isNumeric(IThings.TriggerKind kind) private pure returns (bool) {
        return kind == IThings.TriggerKind.Threshold || kind == IThings.TriggerKind.Sustained || kind == IThings.TriggerKind.Exposure;
    }

    function _isSpatial(IThings.TriggerKind kind) private pure returns (bool) {
        return kind == IThings.TriggerKind.Geofence || kind == IThings.TriggerKind.Colocated;
    }

    function _difference(uint64 a, uint64 b) private pure returns (uint64) {
        return a > b ? a - b : b - a;
    }

    function _meters(uint256 meters) private pure returns (int256) {
        return int256(meters) * MockGeodesy.METER;
    }

    function _require(bool holds, IThings.TriggerFault fault) internal pure {
        if (!holds) revert IThings.InvalidTrigger(fault);
    }

    function _limit(uint256 value, IPrecompile.Limit limit, uint256 maximum) private pure {
        if (value > maximum) revert IPrecompile.LimitExceeded(limit, maximum);
    }
}
