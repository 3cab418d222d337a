// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../../contracts/IThings.sol";
import {ThingClient} from "../../contracts/ThingClient.sol";
import {TriggerClient} from "../../contracts/TriggerClient.sol";

/// @title Watches a fleet, and answers each reading of a sensor with a command that carries the same number
contract Echo is ThingClient, TriggerClient {
    bytes32 private valve;
    uint256 private probe;
    /// @notice The number of firings for the fleet, and of notices.
    uint256 public alarms;

    function connect(bytes32 sensor, bytes32 model, bytes32 property, bytes32 valve_) external payable {
        IThings.Trigger memory trigger = _publishedTrigger(sensor);
        (trigger.model, trigger.property, valve) = (model, property, valve_);
        probe = _createTrigger(trigger, msg.value);
    }

    function watchThreshold(bytes32 fleet, bytes32 model, bytes32 property) external payable {
        _createTrigger(_thresholdTrigger(fleet, Condition(model, property, IThings.Comparison.Greater, 90, 0)), msg.value);
    }

    function watchSilence(bytes32 fleet) external payable {
        IThings.Trigger memory trigger = _silenceTrigger(fleet, 10 minutes);
        trigger.interval = 5 minutes; // The resolution.
        _createTrigger(trigger, msg.value);
    }

    function _onFiring(uint256 id, IThings.Firing calldata firing) internal override {
        if (id != probe) {
            alarms++;
            return;
        }
        bytes memory digits;
        for (uint256 rest = uint256(firing.value); rest > 0; rest /= 10) digits = abi.encodePacked(uint8(48 + rest % 10), digits);
        _write(valve, "state", digits);
    }

    function _onNotice(uint256, IThings.Firing calldata) internal override { alarms++; }

    function _onResult(uint256, bytes calldata) internal override {}

    function _onFailure(uint256, uint16) internal override {}
}
