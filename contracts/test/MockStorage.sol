// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

/// @title The first base contract of every mock, which keeps its variables apart from those of the precompile
/// @dev On a fork, a mock inherits the storage that the real precompile has written at the same address. The precompiles
/// derive all of their slots from the first few, so a mock that skips those starts empty.
abstract contract MockStorage {
    uint256[1024] private _precompileSlots;
}
