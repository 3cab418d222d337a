// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ISemantics} from "../ISemantics.sol";
import {IThings} from "../IThings.sol";
import {SemanticClient} from "../SemanticClient.sol";
import {TriggerClient} from "../TriggerClient.sol";

/// @title Proof of delivery without satellite positioning, using short-range radio
/// @notice Each device broadcasts a nonce and signs a message with the other device's ID and the nonce received from
/// it. The supplier is paid when both devices have recently received each other's nonce. After 30 days, the customer
/// can claim a refund. A device's owner can stop the trigger, so `claim` pays without it.
contract Encounter is TriggerClient, SemanticClient {
    /// @notice The model of the devices' messages. It has two properties: the nonce that a device sent, whose subject
    /// is the device itself, and the nonce that it received, whose subject is the other device.
    bytes32 public immutable model;
    bytes32 internal constant SENT = keccak256("urn:pervade:property:nonceSent");
    bytes32 internal constant RECEIVED = keccak256("urn:pervade:property:nonceReceived");
    /// @dev The maximum time between the two reports, in seconds.
    uint64 private constant MAX_GAP = 30;

    bytes32 public immutable courier;
    bytes32 public immutable door;
    address public immutable customer;
    address payable public immutable supplier;
    uint64 public immutable deadline;
    uint256 private immutable createdMs = block.timestamp * 1000;
    uint256 public trigger;
    bool public delivered;

    error NotCustomer(address caller);
    error AlreadyArmed();
    error NoEncounter();
    error TooEarly(uint64 deadline);

    constructor(bytes32 model_, bytes32 courier_, bytes32 door_, address payable supplier_) payable {
        (model, courier, door, supplier) = (model_, courier_, door_, supplier_);
        (customer, deadline) = (msg.sender, uint64(block.timestamp) + 30 days);
    }

    function arm() external payable {
        if (msg.sender != customer) revert NotCustomer(msg.sender);
        if (trigger != 0) revert AlreadyArmed();
        IThings.Trigger memory settings = _encounteredTrigger(courier, door, MAX_GAP);
        // The trigger releases funds, so it requires device signatures instead of gateway attestations.
        settings.minTrustLevel = IThings.TrustLevel.Device;
        settings.startTime = uint64(block.timestamp);
        trigger = _createTrigger(settings, msg.value);
    }

    /// @notice Pays the supplier if the latest messages of the two devices prove an encounter.
    function claim() external {
        uint256 first = SEMANTICS.latest(courier, door, model, RECEIVED).timeMs;
        uint256 last = SEMANTICS.latest(door, courier, model, RECEIVED).timeMs;
        if (first > last) (first, last) = (last, first);
        if (first >= createdMs && last - first <= MAX_GAP * 1000) _payIfNoncesMatch();
        if (!delivered) revert NoEncounter();
    }

    /// @notice After the deadline, refunds the price if it is still unpaid, and the unused trigger balance.
    function refund() external {
        if (block.timestamp <= deadline) revert TooEarly(deadline);
        _deleteTrigger(trigger);
        _withdrawTriggerFunds(customer);
        _payAll(customer);
    }

    function _onFiring(uint256, IThings.Firing calldata) internal override {
        _payIfNoncesMatch();
    }

    function _payIfNoncesMatch() private {
        if (delivered || block.timestamp > deadline) return;
        if (!_receivedNonce(courier, door) || !_receivedNonce(door, courier)) return;
        delivered = true;
        _payAll(supplier);
    }

    function _payAll(address to) private {
        (bool sent,) = to.call{value: address(this).balance}("");
        require(sent, "payment failed");
    }

    /// @dev Returns whether `listener` received the nonce that `sender` sent. Both values must be signed by their
    /// devices.
    function _receivedNonce(bytes32 listener, bytes32 sender) private view returns (bool) {
        requireTrustLevel(listener, sender, model, RECEIVED, ISemantics.TrustLevel.Device);
        requireTrustLevel(sender, sender, model, SENT, ISemantics.TrustLevel.Device);
        ISemantics.Observation memory received = SEMANTICS.latest(listener, sender, model, RECEIVED);
        ISemantics.Observation memory sent = SEMANTICS.latest(sender, sender, model, SENT);
        return keccak256(received.data) == keccak256(sent.data);
    }
}
