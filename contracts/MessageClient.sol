// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ISemantics} from "./ISemantics.sol";
import {IThings} from "./IThings.sol";
import {TriggerClient} from "./TriggerClient.sol";

/// @title Base contract for receiving whole messages
/// @notice `_watchMessages` creates a trigger, after which the chain calls `_onMessage` once for each message, in the order
/// in which the messages have reached the chain. If `_onMessage` reverts, that device's later messages wait, and the chain
/// retries. The contract can have other triggers too. The rules are in docs/reference/triggers.md.
abstract contract MessageClient is TriggerClient {
    /// @notice The message has no value for this property.
    error MissingValue(bytes32 property);

    /// @notice Receives a message or a notice from the precompile.
    function received(uint256 triggerId, IThings.Firing calldata firing, ISemantics.DecodedMessage calldata message) external {
        if (msg.sender != address(TRIGGERS)) revert CallerIsNotTriggers(msg.sender);
        if (firing.number == 0) _onNotice(triggerId, firing);
        else _onMessage(triggerId, message);
    }

    /// @dev Handles a message.
    function _onMessage(uint256 triggerId, ISemantics.DecodedMessage calldata message) internal virtual;

    /// @dev Override this function if the contract has other triggers.
    function _onFiring(uint256, IThings.Firing calldata) internal virtual override {}

    /// @dev Watches the messages of a thing or fleet that one mapping decodes. The contract relies on that mapping's units.
    /// @param value The wei to add to the balance from which the contract pays for its triggers.
    function _watchMessages(bytes32 thing, bytes32 mappingId, IThings.TrustLevel minTrustLevel, uint256 value)
        internal
        returns (uint256 triggerId)
    {
        IThings.Trigger memory trigger = _publishedTrigger(thing);
        trigger.mappingId = mappingId;
        trigger.minTrustLevel = minTrustLevel;
        trigger.action = this.received.selector;
        return TRIGGERS.createMessageTrigger{value: value}(trigger);
    }

    /// @dev Returns the index of a property's first value in a message, or the number of values if it has none.
    function _indexOf(ISemantics.DecodedMessage calldata message, bytes32 property) internal pure returns (uint256 index) {
        while (index < message.values.length && message.values[index].property != property) index++;
    }

    /// @dev Returns a property's first value in a message. Reverts if it has none, which holds up the device's later messages.
    function _valueOf(ISemantics.DecodedMessage calldata message, bytes32 property)
        internal
        pure
        returns (ISemantics.Observation calldata)
    {
        uint256 index = _indexOf(message, property);
        if (index == message.values.length) revert MissingValue(property);
        return message.values[index];
    }
}
