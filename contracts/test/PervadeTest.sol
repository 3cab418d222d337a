// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {MockDatabase} from "./MockDatabase.sol";
import {MockSemantics} from "./MockSemantics.sol";
import {MockThings} from "./MockThings.sol";

/// @dev Foundry's cheatcode for setting the code of an address.
interface Etch {
    function etch(address target, bytes calldata code) external;
}

/// @title Base contract for Foundry tests and scripts that use the precompiles
/// @notice Foundry runs its own EVM, even on a fork, and that EVM has only Ethereum's precompiles. Inherit from this
/// contract, alongside forge-std's Test if you use it, and call `_installPervade` in `setUp`. It installs mocks at the
/// precompiles' addresses, through which the test controls the things. Broadcast transactions still reach the real
/// precompiles.
abstract contract PervadeTest {
    MockThings internal constant things = MockThings(0x0000000000000000000000000000000000007101);
    MockDatabase internal constant database = MockDatabase(0x0000000000000000000000000000000000007102);
    MockSemantics internal constant semantics = MockSemantics(0x0000000000000000000000000000000000007103);

    function _installPervade() internal {
        Etch cheats = Etch(address(uint160(uint256(keccak256("hevm cheat code")))));
        cheats.etch(address(things), type(MockThings).runtimeCode);
        cheats.etch(address(database), type(MockDatabase).runtimeCode);
        cheats.etch(address(semantics), type(MockSemantics).runtimeCode);
    }
}
