// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {DatabaseClient} from "./DatabaseClient.sol";
import {IThings} from "./IThings.sol";
import {SemanticClient} from "./SemanticClient.sol";
import {ThingClient} from "./ThingClient.sol";
import {TriggerClient} from "./TriggerClient.sol";

/// @title Base contract for one version of a service that uses things, the Contract Database and Semantics
/// @notice `_read`, `_write` and `_invoke` send requests to things, and `_createTrigger` reacts to
/// their data. `_put` and `_append` store values, and `latestNumber` reads an observation in any unit. Service.sol runs the
/// version at a permanent address. The constructor can therefore set only immutables. Set state and declare tables in
/// `_onTakeOver`, and add state variables only after those of the previous version.
///
/// The deployer becomes the permanent `upgrader`, so it must be an account that can call this contract. Do not deploy
/// through a factory, which Foundry does for `new C{salt: ...}` in a script.
abstract contract PervasiveContract is ThingClient, TriggerClient, DatabaseClient, SemanticClient {
    address private immutable _deployedAt = address(this);
    /// @notice The Semantics model whose properties this contract uses.
    bytes32 public immutable vocabulary;

    /// @param vocabulary_ The ID of a Semantics model.
    constructor(bytes32 vocabulary_) DatabaseClient(0, msg.sender) {
        vocabulary = vocabulary_;
    }

    /// @notice Returns whether `account` can upgrade its services to this address, which is false for a service itself.
    function isVersionOf(address account) external view returns (bool) {
        return account == upgrader && address(this) == _deployedAt;
    }

    /// @notice Prepares the service for this version. Service.sol calls this at each upgrade.
    function activate() external onlyUpgrader {
        if (DATABASE.ownerOf(database()) == address(0)) _openDatabase();
        _onTakeOver();
    }

    /// @return The human-readable version of the contract.
    function version() external pure virtual returns (string memory);

    /// @notice Withdraws unused funds that were deposited for requests and triggers.
    function withdraw(address to, uint256 value) external onlyUpgrader {
        THINGS.withdraw(to, value);
    }

    /// @notice Resumes a suspended trigger, such as after a new grant for this version. The value sent adds to the funds.
    function resumeTrigger(uint256 triggerId) external payable onlyUpgrader {
        TRIGGERS.resumeTrigger{value: msg.value}(triggerId);
    }

    /// @notice Deletes a trigger, which any version of the service may have created.
    function deleteTrigger(uint256 triggerId) external onlyUpgrader {
        TRIGGERS.deleteTrigger(triggerId);
    }

    /// @dev Override this function to handle trigger firings.
    function _onFiring(uint256, IThings.Firing calldata) internal virtual override {}
}
