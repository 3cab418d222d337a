// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IContractDatabase} from "../../contracts/IContractDatabase.sol";
import {IGovernance} from "../../contracts/IGovernance.sol";
import {ISemantics} from "../../contracts/ISemantics.sol";
import {IThings} from "../../contracts/IThings.sol";

/// @notice A contract whose trigger action misbehaves in a configurable way.
contract Hostile {
    IThings constant THINGS = IThings(0x0000000000000000000000000000000000007101);
    IContractDatabase constant DATABASE = IContractDatabase(0x0000000000000000000000000000000000007102);
    ISemantics constant SEMANTICS = ISemantics(0x0000000000000000000000000000000000007103);
    IGovernance constant GOVERNANCE = IGovernance(0x0000000000000000000000000000000000007104);

    enum Behavior { Nothing, Revert, BurnGas, ReturnMegabyte, SelfDestruct, CallEverything, DeleteTrigger, ResumeTrigger, CreateTrigger }

    Behavior public behavior;
    uint256 public calls;
    /// @notice A bitmap of the precompile calls that succeeded.
    uint256 public outcomes;

    constructor(Behavior behavior_) payable {
        behavior = behavior_;
    }

    function watch(uint64 startTime) external payable returns (uint256) {
        return THINGS.createTrigger{value: msg.value}(_trigger(startTime));
    }

    function _trigger(uint64 startTime) private pure returns (IThings.Trigger memory trigger) {
        (trigger.kind, trigger.startTime, trigger.interval) = (IThings.TriggerKind.Every, startTime, 10);
        (trigger.action, trigger.actionGas, trigger.maxFeePerGas) = (this.act.selector, 2_000_000, 100 gwei);
    }

    function act(uint256 triggerId, IThings.Firing calldata) external {
        require(msg.sender == address(THINGS), "only the protocol");
        calls += 1;
        if (behavior == Behavior.Revert) revert("hostile revert");
        if (behavior == Behavior.BurnGas) while (true) {}
        if (behavior == Behavior.ReturnMegabyte) assembly { return(0, 1000000) }
        if (behavior == Behavior.SelfDestruct) selfdestruct(payable(address(THINGS)));
        if (behavior == Behavior.CallEverything) _callEverything(triggerId);
        if (behavior == Behavior.DeleteTrigger) THINGS.deleteTrigger(triggerId);
        if (behavior == Behavior.ResumeTrigger) _tryCall(0, address(THINGS), abi.encodeWithSignature("resumeTrigger(uint256)", triggerId));
        if (behavior == Behavior.CreateTrigger) THINGS.createTrigger(_trigger(uint64(block.timestamp)));
    }

    function _callEverything(uint256 triggerId) private {
        _tryCall(0, address(THINGS), abi.encodeCall(IThings.createTrigger, _trigger(uint64(block.timestamp))));
        _tryCall(1, address(THINGS), abi.encodeCall(IThings.fund, (address(this))));
        _tryCall(2, address(THINGS), abi.encodeCall(IThings.withdraw, (address(this), 1)));
        _tryCall(3, address(THINGS), abi.encodeCall(IThings.triggerOf, (triggerId)));
        _tryCall(4, address(DATABASE), abi.encodeCall(IContractDatabase.open, (bytes32(block.number))));
        _tryCall(5, address(SEMANTICS), abi.encodeCall(ISemantics.subjectOf, ("urn:example:box")));
        _tryCall(6, address(GOVERNANCE), abi.encodeCall(IGovernance.permissionsOf, (address(this))));
        // Each of the following calls reverts, for a different reason.
        _tryCall(7, address(GOVERNANCE), abi.encodeCall(IGovernance.vote, (1, true)));
        _tryCall(8, address(THINGS), abi.encodeCall(IThings.retryCallback, (1, 0)));
        _tryCall(9, address(THINGS), abi.encodeCall(IThings.withdraw, (address(this), type(uint256).max)));
        // Imitates the calldata of a system transaction.
        _tryCall(10, address(THINGS), abi.encode(triggerId | 1 << 248));
    }

    function _tryCall(uint256 bit, address to, bytes memory input) private {
        (bool succeeded,) = to.call(input);
        if (succeeded) outcomes |= 1 << bit;
    }

    receive() external payable {}
}
