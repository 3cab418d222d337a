// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

/// A baseline for gas comparisons that stores `bytes` in its own storage instead of the Contract Database.
contract StoredBytes {
    mapping(bytes32 => bytes) private values;

    function put(bytes32 key, bytes calldata value) external {
        values[key] = value;
    }

    function get(bytes32 key) external view returns (bytes memory) {
        return values[key];
    }
}
