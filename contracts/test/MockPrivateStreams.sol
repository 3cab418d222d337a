// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrivateStreams} from "../IPrivateStreams.sol";
import {IThings} from "../IThings.sol";
import {MockMessage} from "./MockTriggerRules.sol";
import {MockTriggers} from "./MockTriggers.sol";

/// @title The private triggers of the Things mock
/// @notice The mock acts as an honest reporter, and has no members, readers or batches. Pass a device's tag to `receiveMessage`.
/// `triggerOf` returns the tags in place of the streams. `createTrigger` takes every thing for a public one.
abstract contract MockPrivateStreams is MockTriggers {
    mapping(uint256 triggerId => IPrivateStreams.Reporting) private _reporting;

    function createPrivateTrigger(IThings.Trigger memory trigger, IPrivateStreams.Reporting memory reporting) external payable returns (uint256 triggerId) {
        (trigger.thing, trigger.otherThing) = (_tag(trigger.thing, reporting.device), _tag(trigger.otherThing, reporting.otherDevice));
        triggerId = _create(trigger, true);
        _reporting[triggerId] = reporting;
    }

    function privateTriggerOf(uint256 triggerId) external view returns (IPrivateStreams.Reporting memory, uint64) {
        if (!_existing(triggerId).isPrivate) revert IPrivateStreams.NotPrivateTrigger(triggerId);
        return (_reporting[triggerId], 0);
    }

    /// @notice Evaluates a commitment or heartbeat, which the ordinary triggers on a stream see as a message without readings.
    function receiveCommitment(bytes32 stream) external {
        MockMessage memory message;
        (message.thing, message.trustLevel, message.timeMs) = (stream, IThings.TrustLevel.Gateway, uint64(block.timestamp) * 1000);
        receiveMessage(message);
    }

    function _tag(bytes32 stream, bytes32 device) private returns (bytes32) {
        if (device == 0 || device == stream) return stream;
        setFleet(device, stream);
        return device;
    }
}
