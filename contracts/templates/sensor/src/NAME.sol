// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "./pervade/IThings.sol";
import {PervasiveContract} from "./pervade/PervasiveContract.sol";

/// @title NAME reads a sensor, stores its readings and raises an alarm when it is too warm
contract NAME is PervasiveContract {
    bytes32 private constant READINGS = "readings";
    bytes32 private constant TEMPERATURE = keccak256("http://qudt.org/vocab/quantitykind/Temperature");

    /// @notice The thing that this contract reads.
    bytes32 public immutable sensor;
    /// @notice The failure code of the latest request, or 0 if it succeeded.
    uint16 public failure;

    /// @notice The number of times that the temperature has risen above the limit.
    uint256 public alarms;

    event Read(bytes32 indexed sensor, string value);
    /// @notice The temperature has risen to `value * 10**exponent`.
    event TooWarm(uint64 timeMs, int256 value, int8 exponent);

    /// @param sensorOwner The account that owns the sensor, as `pervade thing list` shows it.
    constructor(address sensorOwner, string memory sensorId) PervasiveContract(0) {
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

    /// @notice Creates a trigger that calls this contract whenever the sensor reports a rise above `limit`. The value
    /// sent pays for the trigger.
    /// @param model The model of the sensor's mapping, as `pervade thing add` prints it.
    /// @param limit The highest allowed temperature, in the model's unit.
    function watch(bytes32 model, int256 limit) external payable onlyUpgrader returns (uint256 triggerId) {
        Condition memory tooWarm = Condition(model, TEMPERATURE, IThings.Comparison.Greater, limit, 0);
        return _createTrigger(_thresholdTrigger(sensor, tooWarm), msg.value);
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

    function _onFiring(uint256, IThings.Firing calldata firing) internal override {
        alarms += 1;
        emit TooWarm(firing.timeMs, firing.value, firing.exponent);
    }

    function _onFailure(uint256, uint16 code) internal override {
        failure = code;
    }
}
