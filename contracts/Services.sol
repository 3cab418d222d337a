// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

/// @notice A versioned service. `successor` returns the active version, or 0 if the called contract is the active one.
interface IVersioned {
    function successor() external view returns (address);
}

/// @title Registry of services by name
/// @notice Deploy one per network. A name belongs to the first contract that claims it and passes to that contract's
/// later versions. A lookup returns the active version without any update to the registry.
contract Services {
    mapping(bytes32 nameHash => address) private claims;

    event Claimed(bytes32 indexed nameHash, address indexed service, string name);

    error NameTaken(string name, address by);
    error UnknownService(string name);

    /// @notice Claims a name for the calling contract.
    function claim(string calldata name) external {
        bytes32 nameHash = keccak256(bytes(name));
        if (claims[nameHash] != address(0)) revert NameTaken(name, claims[nameHash]);
        claims[nameHash] = msg.sender;
        emit Claimed(nameHash, msg.sender, name);
    }

    /// @return service The active version of the contract that claimed the name.
    function find(string calldata name) external view returns (address service) {
        service = claims[keccak256(bytes(name))];
        if (service == address(0)) revert UnknownService(name);
        address active = IVersioned(service).successor();
        if (active != address(0)) service = active;
    }
}
