// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IContractDatabase} from "./IContractDatabase.sol";
import {IThings} from "./IThings.sol";
import {ThingClient} from "./ThingClient.sol";

/// @title Base contract for reading any range of a file on IPFS
/// @notice IPFS stores a file in chunks of 256 KiB by default, and a transaction can prove only one of them. `_readFile` therefore
/// sends two requests for a range that crosses into the next chunk. Each read ends with one call of `_onFile` or `_onFileFailure`.
/// A contract that also sends other requests overrides `_onResult` and `_onFailure`, and calls `super` if `_isFileRequest` holds.
abstract contract FileClient is ThingClient {
    IContractDatabase private constant CONTENT = IContractDatabase(0x0000000000000000000000000000000000007102);
    uint64 private constant CHUNK_BYTES = 256 * 1024;

    /// @dev The two requests of a read, which are the same if it needs only one.
    struct Part { uint120 first; uint120 second; bool otherHasFailed; }

    /// @dev The requests whose callbacks have not run yet.
    mapping(uint256 requestId => Part) private _parts;

    /// @notice A mapping cannot decode a part of a range; pass the bytes that `_onFile` receives to the Semantics precompile.
    error FileWithMapping();

    /// @param length The number of bytes. Zero reads to the end of the file, which must then be in the same chunk.
    /// @param request The settings, as for `fetchContent` but without a mapping. `msg.value` must pay for two such requests.
    function _readFile(bytes memory cid, uint64 offset, uint32 length, IThings.Request memory request) internal returns (uint256 readId) {
        uint32 head = uint32(CHUNK_BYTES - offset % CHUNK_BYTES);
        if (head > length) head = length;
        if (request.mappingId != 0) revert FileWithMapping();
        readId = CONTENT.fetchContent{value: msg.value}(cid, offset, head, request);
        uint256 second = head == length ? readId : CONTENT.fetchContent(cid, offset + head, length - head, request);
        _parts[readId] = _parts[second] = Part(uint120(readId), uint120(second), false);
    }

    function _onFile(uint256 readId, bytes memory data) internal virtual;
    function _onFileFailure(uint256 readId, uint16 code) internal virtual;

    function _isFileRequest(uint256 requestId) internal view returns (bool) {
        return _parts[requestId].first != 0;
    }

    function _onResult(uint256 requestId, bytes calldata result) internal virtual override {
        (Part memory part, uint256 other) = _takePart(requestId);
        if (part.otherHasFailed || _isFileRequest(other)) return;
        if (other == requestId) return _onFile(requestId, result);
        bytes memory rest = THINGS.resultOf(other);
        _onFile(part.first, other == part.first ? bytes.concat(rest, result) : bytes.concat(result, rest));
    }

    function _onFailure(uint256 requestId, uint16 code) internal virtual override {
        (Part memory part, uint256 other) = _takePart(requestId);
        if (_isFileRequest(other)) _parts[other].otherHasFailed = true;
        if (!part.otherHasFailed) _onFileFailure(part.first, code);
    }

    function _takePart(uint256 requestId) private returns (Part memory part, uint256 other) {
        part = _parts[requestId];
        other = requestId == part.first ? part.second : part.first;
        delete _parts[requestId];
    }
}
