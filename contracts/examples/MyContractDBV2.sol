// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {MyContractDB} from "./MyContractDB.sol";

/// @title The second version of MyContractDB, which keeps the data and adds an alarm
/// @notice Deploy it with the database of the first version, then call `handOver` on the first version.
contract MyContractDBV2 is MyContractDB {
    bytes32 internal constant ALARMS = "alarms";

    event Alarm(bytes32 indexed sensor, uint64 timeMs, int64 value);

    constructor(bytes32 inherited) MyContractDB(inherited) {}

    function setAlarm(bytes32 sensor, int64 above) external {
        if (sensorOf(sensor).owner != msg.sender) revert NotOwner(sensor);
        _put(ALARMS, sensor, abi.encodePacked(above));
    }

    function record(bytes32 sensor, uint64 timeMs, int64 value) external override {
        if (sensorOf(sensor).owner != msg.sender) revert NotOwner(sensor);
        _append(sensor, timeMs, abi.encodePacked(value));
        if (_exists(ALARMS, sensor) && value > int64(uint64(bytes8(_get(ALARMS, sensor))))) {
            emit Alarm(sensor, timeMs, value);
        }
    }
}
