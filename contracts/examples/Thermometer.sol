// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../IThings.sol";
import {ThingClient} from "../ThingClient.sol";

/// @title A minimal contract that reads a sensor
contract Thermometer is ThingClient {
    bytes32 public immutable sensor;
    /// @notice The sensor's latest response, undecoded.
    string public reading;
    /// @notice The failure code of the latest request, or 0 if it succeeded.
    uint16 public failure;

    /// @param owner The account that owns the sensor.
    /// @param id The ID under which the sensor is registered.
    constructor(address owner, string memory id) {
        sensor = THINGS.resolve(owner, id);
    }

    /// @notice Requests the temperature. The value sent pays for the request.
    function ask() external payable returns (uint256 requestId) {
        return _read(sensor, "temperature", IThings.Aggregation.Gateway);
    }

    function _onResult(uint256, bytes calldata result) internal override {
        (reading, failure) = (string(result), 0);
    }

    function _onFailure(uint256, uint16 code) internal override {
        failure = code;
    }
}
