// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "./pervade/IThings.sol";
import {PervasiveContract} from "./pervade/PervasiveContract.sol";
import {Services} from "./pervade/Services.sol";

/// @title NAME reads a sensor and stores its readings
contract NAME is PervasiveContract {
    bytes32 private constant READINGS = "readings";

    /// @notice The thing that this contract reads.
    bytes32 public immutable sensor;
    /// @notice The failure code of the latest request, or 0 if it succeeded.
    uint16 public failure;

    event Read(bytes32 indexed sensor, string value);

    /// @param sensorOwner The account that owns the sensor, as `pervade thing list` shows it.
    constructor(Services services_, string memory name, PervasiveContract previous, address sensorOwner, string memory sensorId)
        PervasiveContract(services_, name, previous, 0)
    {
        sensor = THINGS.resolve(sensorOwner, sensorId);
    }

    function version() external pure override returns (string memory) {
        return "1";
    }

    /// @notice Requests the sensor's temperature. The request is paid from the value sent and from the contract's
    /// remaining balance at the precompile, so only the upgrader may call this function.
    function ask() external payable onlyUpgrader returns (uint256 requestId) {
        return _read(sensor, "temperature", IThings.Aggregation.Gateway);
    }

    /// @return timeMs The time of the latest response, in Unix milliseconds.
    /// @return value The latest reading.
    function latest() external view returns (uint64 timeMs, string memory value) {
        bytes memory stored;
        (timeMs, stored) = _latest(READINGS);
        value = string(stored);
    }

    function _onResult(uint256, bytes calldata result) internal override {
        failure = 0;
        _append(READINGS, uint64(block.timestamp) * 1000, result);
        emit Read(sensor, string(result));
    }

    function _onFailure(uint256, uint16 code) internal override {
        failure = code;
    }
}
