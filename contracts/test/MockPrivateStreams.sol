// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrivateStreams} from "../IPrivateStreams.sol";
import {IThings} from "../IThings.sol";
import {MockMessage} from "./MockTriggerRules.sol";
import {MockTriggers} from "./MockTriggers.sol";

/// @title The private triggers of the Things mock
/// @notice The mock has no members, readers, batches or proofs. The test approves a trigger and establishes its facts
/// directly, from any account. `endBlock` delivers the firings, and ends the triggers that have expired.
abstract contract MockPrivateStreams is MockTriggers {
    struct PrivateTrigger {
        IPrivateStreams.Terms terms;
        uint64 approvedAt;
        uint64 changes;
        IPrivateStreams.Mark[] marks;       // Sorted by time. Of two marks with the same time, the one that is back is first.
    }

    mapping(uint256 triggerId => PrivateTrigger) private _agreements;

    // Functions for the contract under test.

    function createPrivateTrigger(IThings.Trigger memory trigger, IPrivateStreams.Terms memory terms) external payable returns (uint256 triggerId) {
        if (trigger.startTime == 0) trigger.startTime = uint64(block.timestamp);
        if (terms.device == 0) terms.device = trigger.thing;
        _validateTerms(trigger, terms);
        Record storage record = _create(trigger, terms.expiry);
        _agreements[triggerId = record.id].terms = terms;
        emit IPrivateStreams.ApprovalRequested(triggerId, trigger.thing, terms);
    }

    function privateTriggerOf(uint256 triggerId) external view returns (IPrivateStreams.Terms memory, uint64, uint64) {
        _private(triggerId);
        PrivateTrigger storage agreement = _agreements[triggerId];
        return (agreement.terms, agreement.approvedAt, agreement.changes);
    }

    // Functions for the test.

    /// @notice Approves a trigger on behalf of the stream's owner.
    function approveTrigger(uint256 triggerId) external {
        Record storage record = _unexpired(triggerId);
        if (_agreements[triggerId].approvedAt != 0) revert IPrivateStreams.AlreadyApproved(triggerId);
        _agreements[triggerId].approvedAt = uint64(block.timestamp);
        _notify(record, IThings.FiringKind.Approved, 0);
        emit IPrivateStreams.TriggerApproved(triggerId, record.config.thing);
    }

    /// @notice Establishes that the device of a trigger was beyond the limit, inside the area or
    /// silent at this time, or that it was back.
    function establishMark(uint256 triggerId, uint64 timeMs, bool beyond) external {
        Record storage record = _approved(triggerId);
        IThings.Trigger storage t = record.config;
        uint64 endTime = t.endTime == 0 ? record.expiry : t.endTime;
        _requireFact(timeMs >= t.startTime * 1000 && timeMs < endTime * 1000, IPrivateStreams.FactFault.OutsidePeriod);
        PrivateTrigger storage agreement = _agreements[triggerId];
        IPrivateStreams.Mark[] storage marks = agreement.marks;
        uint256 index = _insert(marks, IPrivateStreams.Mark(timeMs, beyond));
        if (t.kind == IThings.TriggerKind.Published || t.kind == IThings.TriggerKind.Exposure) {
            if (index == 0 || _order(marks[index - 1]) != _order(marks[index])) _count(record, marks[index]);
            return;
        }
        bool late = index + 1 < marks.length;
        // A mark between two others adds two changes of side or none.
        if ((index != 0 && marks[index - 1].beyond) == beyond || (late && marks[index + 1].beyond == beyond)) return;
        _changeSide(record, marks[index], late);
        if (late) _changeSide(record, marks[index + 1], late);
    }

    /// @notice Evaluates a commitment or heartbeat, which the ordinary triggers on a stream see as a message without readings.
    function receiveCommitment(bytes32 stream) external {
        MockMessage memory message;
        (message.thing, message.trustLevel, message.timeMs) = (stream, IThings.TrustLevel.Gateway, uint64(block.timestamp) * 1000);
        receiveMessage(message);
    }

    function _requireNotHeld(Record storage record) internal view override {
        if (_agreements[record.id].approvedAt != 0) revert IPrivateStreams.Held(record.id, record.expiry);
    }

    function _validateTerms(IThings.Trigger memory t, IPrivateStreams.Terms memory terms) private view {
        if (t.kind == IThings.TriggerKind.Silence) {
            _requireTerms((t.mappingId | t.property | t.subject) == 0, IPrivateStreams.TermsFault.SilenceFilter);
        } else {
            _requireTerms(
                t.kind != IThings.TriggerKind.Colocated && t.kind != IThings.TriggerKind.Encountered
                    && t.kind != IThings.TriggerKind.AtTime && t.kind != IThings.TriggerKind.Every,
                IPrivateStreams.TermsFault.UnsupportedKind
            );
            _requireTerms(t.mappingId != 0, IPrivateStreams.TermsFault.InvalidMapping);
        }
        bool signs = t.minTrustLevel == IThings.TrustLevel.Device && t.kind != IThings.TriggerKind.Silence;
        _requireTerms(signs || t.minTrustLevel <= IThings.TrustLevel.Gateway, IPrivateStreams.TermsFault.TrustLevelTooHigh);
        _requireTerms(
            terms.expiry > block.timestamp && terms.expiry > t.startTime && terms.expiry >= t.endTime && terms.expiry < 1 << 37,
            IPrivateStreams.TermsFault.InvalidExpiry
        );
        _requireTerms(terms.responseSeconds != 0, IPrivateStreams.TermsFault.MissingResponseTime);
    }

    function _count(Record storage record, IPrivateStreams.Mark storage mark) private {
        IThings.Firing memory firing = _firing(record.id, mark.timeMs);
        firing.kind = IThings.FiringKind.Triggered;
        Track storage track = _states[record.id].tracks[firing.thing][firing.subject];
        if (record.config.kind == IThings.TriggerKind.Published ? mark.beyond : _expose(record.config, track, firing, mark.beyond)) _fire(record, firing);
    }

    function _changeSide(Record storage record, IPrivateStreams.Mark storage mark, bool late) private {
        _agreements[record.id].changes++;
        if (!mark.beyond && (record.config.kind == IThings.TriggerKind.Threshold || record.config.kind == IThings.TriggerKind.Sustained)) return;
        IThings.Firing memory firing = _firing(record.id, mark.timeMs);
        (firing.kind, firing.late) = (mark.beyond ? IThings.FiringKind.Triggered : IThings.FiringKind.Cleared, late);
        _fire(record, firing);
    }

    /// @dev Adds a mark, and returns its index.
    function _insert(IPrivateStreams.Mark[] storage marks, IPrivateStreams.Mark memory mark) private returns (uint256 index) {
        marks.push(mark);
        for (index = marks.length - 1; index > 0 && _order(marks[index - 1]) > _order(mark); index--) marks[index] = marks[index - 1];
        marks[index] = mark;
    }

    function _order(IPrivateStreams.Mark memory mark) private pure returns (uint256) {
        return uint256(mark.timeMs) * 2 + (mark.beyond ? 1 : 0);
    }

    function _firing(uint256 triggerId, uint64 timeMs) private view returns (IThings.Firing memory firing) {
        (bytes32 device, bytes32 subject) = (_agreements[triggerId].terms.device, _existing(triggerId).config.subject);
        (firing.thing, firing.subject, firing.timeMs) = (device, subject == 0 ? device : subject, timeMs);
    }

    function _private(uint256 triggerId) private view returns (Record storage record) {
        record = _existing(triggerId);
        if (record.expiry == 0) revert IPrivateStreams.NotPrivateTrigger(triggerId);
    }

    function _unexpired(uint256 triggerId) private view returns (Record storage record) {
        record = _private(triggerId);
        if (record.status == IThings.TriggerStatus.Ended || block.timestamp >= record.expiry) revert IThings.TriggerEnded(triggerId);
    }

    function _approved(uint256 triggerId) private view returns (Record storage record) {
        record = _unexpired(triggerId);
        if (_agreements[triggerId].approvedAt == 0) revert IPrivateStreams.NotApproved(triggerId);
    }

    function _requireTerms(bool holds, IPrivateStreams.TermsFault fault) private pure {
        if (!holds) revert IPrivateStreams.InvalidTerms(fault);
    }

    function _requireFact(bool holds, IPrivateStreams.FactFault fault) private pure {
        if (!holds) revert IPrivateStreams.InvalidFact(fault);
    }
}
