// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../../contracts/IThings.sol";
import {ThingClient} from "../../contracts/ThingClient.sol";
import {TriggerClient} from "../../contracts/TriggerClient.sol";

/// @title Closes a valve whenever a sensor publishes a message
contract Reflex is ThingClient, TriggerClient {
    bytes32 private valve;

    function connect(bytes32 sensor, bytes32 valve_) external payable {
        valve = valve_;
        _createTrigger(_publishedTrigger(sensor), msg.value);
    }

    function close(bytes32[20] calldata valves) external {
        for (uint256 i; i < valves.length; i++) _write(valves[i], "open", "false");
    }

    function _onFiring(uint256, IThings.Firing calldata) internal override { _write(valve, "open", "false"); }

    function _onResult(uint256, bytes calldata) internal override {}

    function _onFailure(uint256, uint16) internal override {}
}
