// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FleetClient} from "../FleetClient.sol";
import {IThings} from "../IThings.sol";

/// @title Sends its owner's commands and logs their outcomes
/// @notice Only contracts can create requests, so `pervade thing write` and `pervade thing invoke` deploy this one.
contract Commander is FleetClient {
    address private immutable _owner = msg.sender;

    event Ended(uint256 indexed requestId, CommandOutcome outcome);

    error CallerIsNotOwner(address caller);

    function request(IThings.Request memory command) external payable returns (uint256 requestId) {
        return THINGS.request{value: msg.value}(_adopt(command));
    }

    function commandFleet(IThings.Request memory command, bytes32[] calldata devices) external payable returns (uint256 requestId) {
        return FLEETS.commandFleet{value: msg.value}(_adopt(command), devices);
    }

    function _adopt(IThings.Request memory command) private view returns (IThings.Request memory) {
        if (msg.sender != _owner) revert CallerIsNotOwner(msg.sender);
        (command.onResult, command.onFailure) = (this.thingResult.selector, this.thingFailure.selector);
        return command;
    }

    /// @notice Returns the unused funds to the owner.
    function refund() external {
        (uint256 free,) = THINGS.balanceOf(address(this));
        THINGS.withdraw(_owner, free);
    }

    function _onResult(uint256 requestId, bytes calldata) internal override {
        emit Ended(requestId, CommandOutcome.Confirmed);
    }

    function _onFailure(uint256 requestId, uint16 code) internal override {
        emit Ended(requestId, _commandOutcome(code));
    }
}
