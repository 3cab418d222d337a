// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../IThings.sol";
import {ThingClient} from "../ThingClient.sol";

/// @title Sends its owner's commands and logs their outcomes
/// @notice Only contracts can create requests, so `pervade thing write` and `pervade thing invoke` deploy this one.
contract Commander is ThingClient {
    address private immutable _owner = msg.sender;

    event Ended(uint256 indexed requestId, CommandOutcome outcome);

    error CallerIsNotOwner(address caller);

    function request(IThings.Request memory command) external payable returns (uint256 requestId) {
        if (msg.sender != _owner) revert CallerIsNotOwner(msg.sender);
        (command.onResult, command.onFailure) = (this.thingResult.selector, this.thingFailure.selector);
        return THINGS.request{value: msg.value}(command);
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
