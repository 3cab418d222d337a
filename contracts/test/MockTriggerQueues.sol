// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../IThings.sol";
import {MockStorage} from "./MockStorage.sol";

/// @title The part of the Things mock that queues and delivers firings and notices
abstract contract MockTriggerQueues is MockStorage {
    uint32 private constant PENDING_DEFAULT = 1024;
    uint256 private constant FAILURE_BYTES_MAX = 256;

    struct Record {
        uint256 id;
        address owner;
        IThings.Trigger config;
        IThings.TriggerStatus status;
        uint256 deposit;
        bool isPrivate;
        uint64 firings;
        uint64 dropped;                     // Firings that were dropped and are not reported yet.
        uint64 missed;                      // Messages during the current suspension.
        IThings.SuspensionReason suspension; // Set until the Suspended notice is delivered or queued.
        bool reconfigured;                  // A Reconfigured notice is waiting for space in the queue.
        uint256 delivered;                  // The index of the queue's first pending entry.
        IThings.Firing[] queue;
    }

    mapping(address account => uint256) internal _funds;
    mapping(address account => uint256) internal _deposits;

    function _pending(Record storage record) internal view returns (uint256) {
        return record.queue.length - record.delivered;
    }

    /// @dev Numbers and queues a firing, or drops it if the queue is full.
    function _fire(Record storage record, IThings.Firing memory firing) internal {
        if (record.status != IThings.TriggerStatus.Active) return;
        if (_isFull(record)) {
            record.dropped++;
            return;
        }
        if (record.isPrivate) {
            IThings.Trigger storage t = record.config;
            if (t.kind != IThings.TriggerKind.Exposure) (firing.value, firing.exponent) = (0, 0);
            if (firing.subject != firing.thing && t.subject == 0 && t.otherThing == 0) firing.subject = 0;
        }
        if (firing.kind == IThings.FiringKind.Undecided) return _push(record, firing);
        firing.number = ++record.firings;
        _push(record, firing);
        if (record.firings == record.config.maxFirings) record.status = IThings.TriggerStatus.Ended;
    }

    /// @dev Queues a notice, even if the queue is full.
    function _notify(Record storage record, IThings.FiringKind kind, uint64 value) internal {
        _push(record, _notice(record, kind, value));
    }

    function _suspend(Record storage record, IThings.SuspensionReason reason) internal {
        if (record.status != IThings.TriggerStatus.Active) return;
        (record.status, record.suspension, record.missed) = (IThings.TriggerStatus.Suspended, reason, 0);
        emit IThings.TriggerSuspended(record.id, reason);
    }

    function _resume(Record storage record) internal {
        record.status = IThings.TriggerStatus.Active;
        if (record.suspension != IThings.SuspensionReason.None) _push(record, _takeSuspension(record));
        _push(record, _notice(record, IThings.FiringKind.Resumed, record.missed));
        _queueDeferred(record);
        emit IThings.TriggerResumed(record.id);
    }

    /// @dev Ends a trigger on behalf of the thing's owner.
    function _end(Record storage record) internal {
        if (record.suspension != IThings.SuspensionReason.None) _push(record, _takeSuspension(record));
        if (record.reconfigured) _push(record, _notice(record, IThings.FiringKind.Reconfigured, 0));
        (record.status, record.reconfigured) = (IThings.TriggerStatus.Ended, false);
        _push(record, _notice(record, IThings.FiringKind.Ended, 0));
    }

    /// @dev Ends a trigger on behalf of its owner.
    function _discard(Record storage record) internal {
        (record.status, record.suspension) = (IThings.TriggerStatus.Ended, IThings.SuspensionReason.None);
        (record.delivered, record.dropped) = (record.queue.length, 0);
        _releaseDeposit(record);
    }

    function _reconfigured(Record storage record, bytes32 thing) internal {
        if (record.status != IThings.TriggerStatus.Active || _isFull(record)) {
            record.reconfigured = true;
            return;
        }
        IThings.Firing memory notice = _notice(record, IThings.FiringKind.Reconfigured, 0);
        notice.thing = thing;
        _push(record, notice);
    }

    /// @dev Delivers everything that the owner or the deposit can pay for.
    function _deliver(Record storage record) internal {
        while (true) {
            uint256 calls = _pending(record) + (_owesDropped(record) ? 1 : 0);
            bool ended = record.status == IThings.TriggerStatus.Ended;
            if (_pending(record) == 0 && record.suspension != IThings.SuspensionReason.None) {
                // The notice also reports the dropped firings, so no Dropped notice is needed.
                _push(record, _takeSuspension(record));
                _call(record, record.queue[record.delivered++]);
            } else if (calls != 0 && (_funds[record.owner] != 0 || (ended && calls == 1))) {
                if (_pending(record) == 0) _push(record, _notice(record, IThings.FiringKind.Dropped, 0));
                IThings.Firing memory next = record.queue[record.delivered++];
                _queueDeferred(record);
                _call(record, next);
            } else if (calls != 0 && ended) {
                for (; _pending(record) != 0; record.delivered++) {
                    IThings.Firing storage lost = record.queue[record.delivered];
                    record.dropped += lost.dropped + (lost.number == 0 ? 0 : 1);
                }
                _end(record);
            } else if (calls != 0 && record.status == IThings.TriggerStatus.Active) {
                _suspend(record, IThings.SuspensionReason.Underfunded);
            } else if (record.suspension != IThings.SuspensionReason.None) {
                _call(record, _takeSuspension(record));
            } else {
                if (ended) _releaseDeposit(record);
                return;
            }
        }
    }

    /// @dev An Every trigger reports missed periods with its next firing, if there will be one.
    function _owesDropped(Record storage record) private view returns (bool) {
        return record.dropped != 0 && (record.config.kind != IThings.TriggerKind.Every || record.status == IThings.TriggerStatus.Ended);
    }

    function _queueDeferred(Record storage record) private {
        if (!record.reconfigured) return;
        record.reconfigured = false;
        _reconfigured(record, record.config.thing);
    }

    function _call(Record storage record, IThings.Firing memory firing) private {
        (bool succeeded, bytes memory output) =
            record.owner.call{gas: record.config.actionGas}(abi.encodeWithSelector(record.config.action, record.id, firing));
        if (!succeeded) {
            if (output.length > FAILURE_BYTES_MAX) assembly ("memory-safe") { mstore(output, FAILURE_BYTES_MAX) }
            emit IThings.ActionFailed(record.id, output);
        }
        emit IThings.Triggered(record.id, firing, succeeded);
    }

    function _releaseDeposit(Record storage record) private {
        _deposits[record.owner] -= record.deposit;
        _funds[record.owner] += record.deposit;
        record.deposit = 0;
    }

    function _isFull(Record storage record) private view returns (bool) {
        return _pending(record) >= _capacity(record);
    }

    function _capacity(Record storage record) internal view returns (uint256) {
        return record.config.maxPending == 0 ? PENDING_DEFAULT : record.config.maxPending;
    }

    function _push(Record storage record, IThings.Firing memory entry) private {
        (entry.dropped, record.dropped) = (record.dropped, 0);
        record.queue.push(entry);
    }

    function _takeSuspension(Record storage record) private returns (IThings.Firing memory notice) {
        notice = _notice(record, IThings.FiringKind.Suspended, uint8(record.suspension));
        record.suspension = IThings.SuspensionReason.None;
    }

    function _notice(Record storage record, IThings.FiringKind kind, uint64 value) private view returns (IThings.Firing memory notice) {
        (notice.kind, notice.thing) = (kind, record.config.thing);
        (notice.value, notice.timeMs) = (int256(uint256(value)), uint64(block.timestamp) * 1000);
    }
}
