// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {DatabaseClient} from "./DatabaseClient.sol";
import {IThings} from "./IThings.sol";
import {SemanticClient} from "./SemanticClient.sol";
import {Services} from "./Services.sol";
import {ThingClient} from "./ThingClient.sol";
import {TriggerClient} from "./TriggerClient.sol";

/// @title Base contract for a named, upgradable application that uses things, the Contract Database and Semantics
/// @notice `_read`, `_write` and `_invoke` send requests to things, and `_createTrigger` reacts to
/// their data. `_put` and `_append` store values, and `latestNumber` reads an observation in any unit. The next version
/// is deployed with the address of this one. `handOver` then transfers the data and the service name to it.
///
/// The deployer becomes the permanent `upgrader`, so it must be an account that can call this contract. Do not deploy
/// through a factory, which Foundry does for `new C{salt: ...}` in a script.
abstract contract PervasiveContract is ThingClient, TriggerClient, DatabaseClient, SemanticClient {
    /// @notice The registry in which other contracts look up this contract by name.
    Services public immutable services;
    /// @notice The Semantics model whose properties this contract uses.
    bytes32 public immutable vocabulary;

    /// @param services_ The network's service registry.
    /// @param name The service name to claim. Later versions pass an empty string, because they inherit the name.
    /// @param previous The version whose data this contract takes over, or 0 for the first version.
    /// @param vocabulary_ The ID of a Semantics model.
    constructor(Services services_, string memory name, PervasiveContract previous, bytes32 vocabulary_)
        DatabaseClient(address(previous) == address(0) ? bytes32(0) : previous.database(), msg.sender)
    {
        (services, vocabulary) = (services_, vocabulary_);
        if (bytes(name).length > 0) services_.claim(name);
    }

    /// @return The human-readable version of the contract.
    function version() external pure virtual returns (string memory);

    /// @notice Withdraws unused funds that were deposited for requests and triggers.
    function withdraw(address to, uint256 value) external onlyUpgrader {
        THINGS.withdraw(to, value);
    }

    /// @notice Deletes a trigger. After a handover, the triggers of the old version keep firing and costing gas until
    /// they are deleted.
    function deleteTrigger(uint256 triggerId) external onlyUpgrader {
        TRIGGERS.deleteTrigger(triggerId);
    }

    /// @dev Override this function to handle trigger firings.
    function _onFiring(uint256, IThings.Firing calldata) internal virtual override {}
}
