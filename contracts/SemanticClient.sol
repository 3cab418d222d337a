// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ISemantics} from "./ISemantics.sol";

/// @title Base contract for reading observations
/// @notice This contract has no storage. The caller decides whom to trust by naming the source of each observation.
abstract contract SemanticClient {
    ISemantics internal constant SEMANTICS = ISemantics(0x0000000000000000000000000000000000007103);

    /// @notice The value is missing, too old, or not a number.
    error NotFresh(bytes32 source, bytes32 subject, bytes32 property);

    /// @notice The trust level of the value is below the required minimum.
    error TrustLevelTooLow(bytes32 source, ISemantics.TrustLevel found);

    /// @return source The source ID under which the observations that `account` records are stored.
    function sourceOf(address account) internal pure returns (bytes32 source) {
        return bytes32(uint256(uint160(account)));
    }

    /// @return property The ID of the property with this IRI.
    function propertyOf(string memory iri) internal pure returns (bytes32 property) {
        return keccak256(bytes(iri));
    }

    /// @notice Returns the latest number, converted to `unit` and scaled to `exponent`. Reverts if it is older than
    /// `maxAge` seconds.
    function latestNumber(
        bytes32 source,
        bytes32 subject,
        bytes32 model,
        bytes32 property,
        uint256 maxAge,
        string memory unit,
        int8 exponent
    ) internal view returns (int256) {
        ISemantics.Observation memory found = SEMANTICS.latest(source, subject, model, property);
        bool old = uint256(found.timeMs) + maxAge * 1000 < block.timestamp * 1000;
        if (old || found.kind != ISemantics.ValueKind.Number) revert NotFresh(source, subject, property);
        return SEMANTICS.convertRounded(found.number, found.exponent, found.unit, unit, exponent);
    }

    /// @notice Reverts unless the latest value has at least the trust level `minimum`.
    function requireTrustLevel(bytes32 source, bytes32 subject, bytes32 model, bytes32 property, ISemantics.TrustLevel minimum) internal view {
        ISemantics.TrustLevel found = SEMANTICS.trustLevelOf(source, subject, model, property);
        if (found < minimum) revert TrustLevelTooLow(source, found);
    }

    /// @notice Splits a position into its latitude and longitude, both in units of 1e-7 degrees.
    function unpackPosition(int256 number) internal pure returns (int128 latitude, int128 longitude) {
        latitude = int128(number >> 128);
        longitude = int128(number);
    }

    /// @notice Records an event with its AbiEvent mapping, so that other contracts can read its values with `latest`. They
    /// also join the asset history, so do not bind the event as well. Without a subject in the mapping, this contract is it.
    /// @param topics The event's selector and indexed arguments, such as `abi.encode(Sealed.selector, container)`.
    /// @param data The other arguments, such as `abi.encode(temperature)`.
    function publishEvent(bytes32 mappingId, bytes memory topics, bytes memory data) internal returns (uint256 observations) {
        bytes32[] memory words = abi.decode(abi.encodePacked(uint256(32), topics.length / 32, topics), (bytes32[]));
        return recordOwn(mappingId, sourceOf(address(this)), abi.encode(words, data));
    }

    /// @notice Decodes a payload and records its observations with this contract as their source.
    function recordOwn(bytes32 mappingId, bytes32 subject, bytes memory payload) internal returns (uint256 observations) {
        return SEMANTICS.record(mappingId, subject, payload);
    }
}
