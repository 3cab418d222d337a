// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IFleetCommands} from "./IFleetCommands.sol";
import {IThings} from "./IThings.sol";
import {ThingClient} from "./ThingClient.sol";

/// @title Base contract for commanding the devices of a fleet or a private stream
/// @notice A command reaches `_onResult` only if every device has confirmed it, and `_onFailure` otherwise. `FLEETS.summaryOf` counts
/// the outcomes, and `FLEETS.devicesOf` lists them. Like `_write`, these functions forward all of `msg.value`.
abstract contract FleetClient is ThingClient {
    IFleetCommands internal constant FLEETS = IFleetCommands(address(THINGS));

    /// @notice Requests a write to a property of each device.
    /// @param devices Instances of the fleet, or tags if `fleet` is a private stream.
    /// @param data The new value, as JSON.
    function _writeFleet(bytes32 fleet, bytes32[] memory devices, string memory property, bytes memory data) internal returns (uint256 requestId) {
        return _commandFleet(fleet, devices, IThings.Operation.WriteProperty, property, data);
    }

    /// @notice Requests the invocation of an action on each device.
    /// @param data The input as JSON, or empty.
    function _invokeFleet(bytes32 fleet, bytes32[] memory devices, string memory action, bytes memory data) internal returns (uint256 requestId) {
        return _commandFleet(fleet, devices, IThings.Operation.InvokeAction, action, data);
    }

    function _commandFleet(bytes32 fleet, bytes32[] memory devices, IThings.Operation operation, string memory affordance, bytes memory data)
        private
        returns (uint256 requestId)
    {
        if (data.length > 0) data = abi.encodePacked('{"data":', data, "}");
        IThings.Request memory command = _buildRequest(fleet, operation, affordance, data, IThings.Aggregation.Gateway, 0);
        return FLEETS.commandFleet{value: msg.value}(command, devices);
    }
}
