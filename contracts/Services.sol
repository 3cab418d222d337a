// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

/// @title Registry of services by name
/// @notice Deploy one per network. A name belongs to the first contract that claims it, usually a Service.sol.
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

    /// @return service The contract that claimed the name.
    function find(string calldata name) external view returns (address service) {
        service = claims[keccak256(bytes(name))];
        if (service == address(0)) revert UnknownService(name);
    }
}
