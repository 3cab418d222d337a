// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "../IPrecompile.sol";
import {ISemantics} from "../ISemantics.sol";
import {MockStorage} from "./MockStorage.sol";

/// @title A mock of the Semantics precompile that returns the observations set by the test
/// @notice PervadeTest installs it at the precompile's address. Functions that it does not implement revert with
/// NotMocked.
contract MockSemantics is MockStorage {
    mapping(bytes32 => ISemantics.Observation) private _latest;
    mapping(bytes32 => ISemantics.Observation[]) private _normalized;
    mapping(bytes32 => uint8) private _levelsBelowDevice;

    /// @notice The precompile has this function, but the mock does not implement it.
    error NotMocked(bytes4 selector);

    function latest(bytes32 source, bytes32 subject, bytes32 model, bytes32 property)
        external
        view
        returns (ISemantics.Observation memory observation)
    {
        observation = _latest[keccak256(abi.encode(source, subject, model, property))];
        if (observation.timeMs == 0) revert IPrecompile.NoValue();
    }

    /// @notice Returns `TrustLevel.Device`, unless the test has set another level with `setTrustLevel`.
    function trustLevelOf(bytes32 source, bytes32 subject, bytes32 model, bytes32 property) external view returns (ISemantics.TrustLevel) {
        bytes32 key = keccak256(abi.encode(source, subject, model, property));
        return ISemantics.TrustLevel(uint8(ISemantics.TrustLevel.Device) - _levelsBelowDevice[key]);
    }

    /// @notice Converts between scales. Converting between units reverts with NotMocked.
    function convertRounded(int256 number, int8 exponent, string calldata from, string calldata to, int8 toExponent)
        external
        pure
        returns (int256 rounded)
    {
        if (keccak256(bytes(from)) != keccak256(bytes(to))) revert NotMocked(msg.sig);
        int256 digits = int256(exponent) - toExponent;
        if (digits >= 0) return number * int256(10 ** uint256(digits));
        int256 divisor = int256(10 ** uint256(-digits));
        rounded = number / divisor;
        int256 rest = number < 0 ? -(number % divisor) : number % divisor;
        bool up = rest > divisor - rest || (rest == divisor - rest && rounded % 2 != 0);
        if (up) rounded += number < 0 ? -1 : int256(1);
    }

    function normalize(bytes32 mappingId, bytes32, bytes calldata payload) external view returns (ISemantics.Observation[] memory) {
        return _normalized[keccak256(abi.encode(mappingId, payload))];
    }

    /// @notice Sets the observation that `latest` returns. Its `timeMs` must not be 0.
    function setLatest(bytes32 source, bytes32 model, ISemantics.Observation calldata observation) external {
        _latest[keccak256(abi.encode(source, observation.subject, model, observation.property))] = observation;
    }

    /// @notice Sets the trust level that `trustLevelOf` returns.
    function setTrustLevel(bytes32 source, bytes32 subject, bytes32 model, bytes32 property, ISemantics.TrustLevel trustLevel) external {
        _levelsBelowDevice[keccak256(abi.encode(source, subject, model, property))] = uint8(ISemantics.TrustLevel.Device) - uint8(trustLevel);
    }

    /// @notice Sets the observations that `normalize` returns for a payload.
    function setNormalized(bytes32 mappingId, bytes calldata payload, ISemantics.Observation[] calldata observations) external {
        ISemantics.Observation[] storage stored = _normalized[keccak256(abi.encode(mappingId, payload))];
        while (stored.length > 0) stored.pop();
        for (uint256 i = 0; i < observations.length; i++) stored.push(observations[i]);
    }

    fallback() external {
        revert NotMocked(msg.sig);
    }
}
