// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrivateStreams} from "../../contracts/IPrivateStreams.sol";
import {IThings} from "../../contracts/IThings.sol";
import {TriggerClient} from "../../contracts/TriggerClient.sol";

/// @title Creates any private trigger for any caller, and counts its Triggered firings
contract PrivateWatcher is TriggerClient {
    mapping(uint256 triggerId => uint256) public firings;

    /// @notice Takes the arguments of `createPrivateTrigger`, and fills in the action.
    function createPrivateTrigger(IThings.Trigger memory trigger, IPrivateStreams.Reporting memory reporting) external payable returns (uint256) {
        IThings.Trigger memory base = _silenceTrigger(trigger.thing, 0);
        (trigger.action, trigger.actionGas, trigger.maxFeePerGas) = (base.action, base.actionGas, base.maxFeePerGas);
        return IPrivateStreams(address(TRIGGERS)).createPrivateTrigger{value: msg.value}(trigger, reporting);
    }

    function deleteTrigger(uint256 triggerId) external {
        _deleteTrigger(triggerId);
    }

    function _onFiring(uint256 triggerId, IThings.Firing calldata firing) internal override {
        if (firing.kind == IThings.FiringKind.Triggered) firings[triggerId]++;
    }
}
