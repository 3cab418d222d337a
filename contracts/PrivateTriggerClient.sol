// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrivateStreams} from "./IPrivateStreams.sol";
import {IThings} from "./IThings.sol";
import {TriggerClient} from "./TriggerClient.sol";

/// @title Base contract for reacting to the triggers of a private stream
/// @notice Build a Threshold, Exposure, Geofence or Silence trigger with the helpers of TriggerClient, with the stream as its
/// thing. Set `mappingId` for all but Silence, and pass it to `_createPrivateTrigger`. Once the stream's owner has approved
/// it, `_onFiring` learns its outcomes, but no readings. It needs protocol version 2. The rules are in
/// docs/reference/private-streams.md.
///
/// A fact counts only once both members have endorsed it or someone has disclosed its reading. The absence of a firing
/// therefore means nothing before the trigger's expiry, or if the trigger is disputed.
abstract contract PrivateTriggerClient is TriggerClient {
    IPrivateStreams internal constant PRIVATE_STREAMS = IPrivateStreams(address(0x7101));

    /// @dev Handles the owner's approval, from which the trigger is open.
    function _onApproved(uint256 triggerId) internal virtual {}

    /// @dev Handles a dispute: the counterparty states that it has not received `batch`. The chain cannot tell whether the
    /// owner withheld it or the counterparty is lying, so do not penalize either. Use `_isDisputed` before you pay out,
    /// because a notice can be delayed.
    function _onDispute(uint256 triggerId, uint64 batch) internal virtual {}

    /// @dev Handles the other notices, including Ended at a private trigger's expiry.
    function _onOtherNotice(uint256 triggerId, IThings.Firing calldata notice) internal virtual {}

    function _onNotice(uint256 triggerId, IThings.Firing calldata notice) internal virtual override {
        if (notice.kind == IThings.FiringKind.Approved) _onApproved(triggerId);
        else if (notice.kind == IThings.FiringKind.Disputed) _onDispute(triggerId, uint64(uint256(notice.value)));
        else _onOtherNotice(triggerId, notice);
    }

    /// @dev Like `_createTrigger`, for one device of the private stream `trigger.thing`.
    function _createPrivateTrigger(IThings.Trigger memory trigger, IPrivateStreams.Terms memory terms, uint256 value)
        internal
        returns (uint256 triggerId)
    {
        return PRIVATE_STREAMS.createPrivateTrigger{value: value}(trigger, terms);
    }

    /// @dev Fires when a stream's gateways have sent no commitment or heartbeat for `duration` seconds, and with Cleared at
    /// the next one. This is an ordinary trigger: pass it to `_createTrigger`, with a grant on the stream.
    function _overdueCommitmentTrigger(bytes32 stream, uint64 duration) internal view returns (IThings.Trigger memory) {
        return _silenceTrigger(stream, duration);
    }

    /// @dev Returns whether the stream's owner has approved a private trigger. This stays true after the trigger has ended.
    function _isApproved(uint256 triggerId) internal view returns (bool) {
        (, uint64 approvedAt,,) = PRIVATE_STREAMS.privateTriggerOf(triggerId);
        return approvedAt != 0;
    }

    /// @dev Returns whether a batch that a private trigger counts has been disputed.
    function _isDisputed(uint256 triggerId) internal view returns (bool) {
        (,,, uint64 disputedBatch) = PRIVATE_STREAMS.privateTriggerOf(triggerId);
        return disputedBatch != 0;
    }
}
