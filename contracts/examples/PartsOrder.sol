// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ISemantics} from "../ISemantics.sol";
import {IThings} from "../IThings.sol";
import {NumberedClient} from "../NumberedClient.sol";

/// @title Pays a supplier for each part that its machines have made without overheating
/// @notice A machine reports each part with its count and its temperature. Once all ten reports of a lot have arrived, the contract
/// pays for the lot's good parts. The buyer sends the money to this contract, and gets the rest back after the order's end.
contract PartsOrder is NumberedClient {
    bytes32 private constant COUNT = keccak256("urn:example:partCount");
    bytes32 private constant TEMPERATURE = keccak256("http://qudt.org/vocab/quantitykind/Temperature");
    uint64 private constant LOT = 10;

    address public immutable BUYER = msg.sender;
    address public immutable SUPPLIER;
    /// @notice The Unix second until which the supplier can report parts.
    uint64 public immutable END;
    /// @notice The wei for one good part.
    uint256 public price;
    /// @notice The highest temperature of a good part.
    int256 public celsiusMax = 80;
    uint256 public trigger;
    mapping(bytes32 machine => mapping(uint64 lot => uint256)) public goodParts;

    event Paid(bytes32 indexed machine, uint64 throughPart, uint256 amount);

    constructor(address supplier, uint256 price_, uint64 end) {
        SUPPLIER = supplier;
        price = price_;
        END = end;
    }

    receive() external payable {}

    /// @notice Starts to watch a machine or a fleet. The value sent pays for the trigger.
    /// @param mappingId A mapping that reports the count, and the temperature in whole degrees Celsius.
    function start(bytes32 machines, bytes32 mappingId) external payable {
        require(msg.sender == BUYER && trigger == 0, "only the buyer starts, and only once");
        require(price > 0, "the order has no price");
        require(TRIGGERS.boundUntil(machines, address(this)) >= END, "the machines need a binding grant until the end");
        trigger = _watchMessages(machines, mappingId, IThings.TrustLevel.Device, msg.value);
    }

    /// @notice Returns the remaining money to the buyer, once the order has ended and all reports have been handled.
    function close() external {
        IThings.DeliveryState memory delivery = TRIGGERS.deliveryOf(trigger);
        // forge-lint: disable-next-line(block-timestamp)
        require(block.timestamp > END && delivery.queued + delivery.blocked == 0, "parts may still be owed");
        _deleteTrigger(trigger);
        _withdrawTriggerFunds(BUYER);
        _sendMoney(BUYER, address(this).balance);
    }

    function _numberOf(ISemantics.DecodedMessage calldata message) internal pure override returns (uint64) {
        return uint64(uint256(_valueOf(message, COUNT).number));
    }

    function _onNumbered(uint64 part, ISemantics.DecodedMessage calldata message) internal override {
        if (_valueOf(message, TEMPERATURE).number <= celsiusMax) goodParts[message.thing][(part - 1) / LOT]++;
    }

    function _onComplete(bytes32 machine, uint64 first, uint64 last) internal override {
        uint256 parts;
        for (uint64 lot = (first - 1) / LOT; lot < last / LOT; lot++) parts += goodParts[machine][lot];
        if (parts == 0) return;
        emit Paid(machine, last - last % LOT, parts * price);
        _sendMoney(SUPPLIER, parts * price);
    }

    /// @dev If the money does not suffice, the message fails. The chain retries it, so no part goes unpaid.
    function _sendMoney(address to, uint256 amount) private {
        (bool isSent,) = to.call{value: amount}("");
        require(isSent, "the payment has failed");
    }
}
