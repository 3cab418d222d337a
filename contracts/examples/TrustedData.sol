// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {DatabaseClient} from "../DatabaseClient.sol";
import {FileClient} from "../FileClient.sol";
import {IThings} from "../IThings.sol";

/// @title Fetches verifiable off-chain data
/// @notice `ask` fetches data signed by a provider, and `askFile` fetches part of a file by its content identifier. The
/// precompile verifies the proof before the callback, so the gateway need not be trusted. Anyone can request any file,
/// so files are stored separately from the provider's data.
contract TrustedData is FileClient, DatabaseClient {
    bytes32 private constant RESPONSES = "responses";
    bytes32 private constant FILES = "files";
    /// @dev The maximum size of a value in the Contract Database.
    uint32 private constant FILE_BYTES_MAX = 24 * 1024;

    bytes32 public immutable thing;
    bytes32 public immutable provider;
    uint16 public failure;
    /// @notice The request that has fetched `data`.
    uint240 public latestRequest;
    /// @dev The database key under which the result of each file request is stored.
    mapping(uint256 requestId => bytes32 key) private _files;

    constructor(bytes32 thing_, bytes32 provider_) DatabaseClient(0, msg.sender) {
        (thing, provider) = (thing_, provider_);
    }

    function ask(string calldata property) external payable returns (uint256 requestId) {
        IThings.Request memory request =
            _buildRequest(thing, IThings.Operation.ReadProperty, property, "", IThings.Aggregation.Gateway, 0);
        return DATABASE.fetch{value: msg.value}(provider, request);
    }

    /// @param length The number of bytes to fetch, or 0 for the whole file.
    function askFile(bytes calldata cid, uint64 offset, uint32 length) external payable returns (uint256 requestId) {
        IThings.Request memory request =
            _buildRequest(thing, IThings.Operation.ReadProperty, "file", "", IThings.Aggregation.Gateway, 0);
        request.maxResultBytes = length == 0 ? FILE_BYTES_MAX : length;
        // Enough gas to store the result. If the callback still runs out of gas, `retryCallback` can repeat it.
        request.callbackGas = 250_000 + 70 * request.maxResultBytes;
        requestId = _readFile(cid, offset, length, request);
        _files[requestId] = keccak256(abi.encode(cid, offset, length));
    }

    /// @notice Returns the provider's latest data, or empty bytes if none has arrived yet.
    function data() external view returns (bytes memory) {
        return _exists(RESPONSES, "latest") ? _get(RESPONSES, "latest") : bytes("");
    }

    /// @notice Returns the bytes that `askFile` fetched for the same arguments.
    function file(bytes calldata cid, uint64 offset, uint32 length) external view returns (bytes memory) {
        return _get(FILES, keccak256(abi.encode(cid, offset, length)));
    }

    function _onResult(uint256 requestId, bytes calldata result) internal override {
        if (_isFileRequest(requestId)) return super._onResult(requestId, result);
        // The result of an earlier request can arrive later.
        if (requestId < latestRequest) return;
        latestRequest = uint240(requestId);
        _put(RESPONSES, "latest", result);
        failure = 0;
    }

    function _onFailure(uint256 requestId, uint16 code) internal override {
        if (_isFileRequest(requestId)) return super._onFailure(requestId, code);
        failure = code;
    }

    function _onFile(uint256 readId, bytes memory content) internal override {
        _put(FILES, _files[readId], content);
        failure = 0;
    }

    function _onFileFailure(uint256, uint16 code) internal override {
        failure = code;
    }
}
