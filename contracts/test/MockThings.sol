// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "../IPrecompile.sol";
import {IThings} from "../IThings.sol";
import {MockMeasurements} from "./MockMeasurements.sol";

/// @title A mock of the Things precompile in which the test responds on behalf of things
/// @notice PervadeTest installs it at the precompile's address. It stores requests without validating them or charging for
/// them. `respond` and `fail` call the contract back as the chain would. MockTriggers adds the triggers, and
/// MockMeasurements the private ones. Functions that it does not implement revert with NotMocked.
contract MockThings is MockMeasurements {
    uint256 public requestCount;

    struct RequestRecord { address requester; uint64 created; IThings.Status status; uint16 code; bytes result; }
    mapping(uint256 => RequestRecord) private _records;
    mapping(uint256 => IThings.Request) private _requests;
    mapping(bytes32 => bool) private _isAdded;

    /// @notice The precompile has this function, but the mock does not implement it.
    error NotMocked(bytes4 selector);

    // Functions for the contract under test.

    /// @notice Resolves the IDs that the test has passed to `addThing`.
    function resolve(address owner, string calldata id) external view returns (bytes32 thing) {
        thing = keccak256(abi.encode(owner, id));
        if (!_isAdded[thing]) revert IThings.UnknownId(owner);
    }

    function quote(IThings.Request calldata) external pure returns (uint256) {
        return 0;
    }

    function request(IThings.Request calldata request_) external payable returns (uint256 requestId) {
        requestId = ++requestCount;
        _requests[requestId] = request_;
        _records[requestId] = RequestRecord(msg.sender, uint64(block.timestamp), IThings.Status.Pending, 0, "");
        _funds[msg.sender] += msg.value;
        emit IThings.Requested(requestId, request_.thing, msg.sender);
    }

    function cancel(uint256 requestId) external {
        if (_records[requestId].requester != msg.sender) revert IPrecompile.NotAuthorized(msg.sender);
        _open(requestId);
        _settle(requestId, IThings.Status.Canceled, 0, "");
    }

    function requestOf(uint256 requestId) external view returns (address, IThings.Request memory, uint64) {
        RequestRecord storage stored = _records[requestId];
        if (stored.requester == address(0)) revert IThings.UnknownRequest(requestId);
        return (stored.requester, _requests[requestId], stored.created);
    }

    function statusOf(uint256 requestId) external view returns (IThings.Status, uint16, bytes32) {
        RequestRecord storage stored = _records[requestId];
        return (stored.status, stored.code, stored.result.length == 0 ? bytes32(0) : keccak256(stored.result));
    }

    function resultOf(uint256 requestId) external view returns (bytes memory) {
        return _records[requestId].result;
    }

    function fund(address account) external payable {
        _funds[account] += msg.value;
        emit IThings.Funded(account, msg.value);
    }

    function balanceOf(address account) external view returns (uint256 free, uint256 reserved) {
        return (_funds[account], _deposits[account]);
    }

    function withdraw(address to, uint256 value) external {
        if (_funds[msg.sender] < value) revert IThings.Underfunded(value);
        _funds[msg.sender] -= value;
        emit IThings.Withdrawn(msg.sender, to, value);
        (bool sent,) = to.call{value: value}("");
        require(sent, "transfer failed");
    }

    // Functions for the test.

    /// @notice Makes `resolve` find a thing, and returns the identifier that the chain would give it.
    function addThing(address owner, string calldata id) external returns (bytes32 thing) {
        thing = keccak256(abi.encode(owner, id));
        _isAdded[thing] = true;
    }

    /// @notice Delivers a result by calling the requester's `onResult` with the request's `callbackGas`.
    /// @return succeeded Whether the callback succeeded. If it reverted, the request is parked, as on a real chain.
    function respond(uint256 requestId, bytes calldata result) external returns (bool succeeded) {
        IThings.Request storage stored = _open(requestId);
        succeeded = _call(requestId, stored.callbackGas, abi.encodeWithSelector(stored.onResult, requestId, result));
        _settle(requestId, succeeded ? IThings.Status.Fulfilled : IThings.Status.Parked, 0, result);
    }

    /// @notice Fails a request and calls the requester's `onFailure`, if it has one.
    /// @param code The failure code: 1 timeout, 2 unreachable, 3 rejected, 4 malformed, 5 too large, 6 no quorum, 7 not
    /// allowed, 8 mapping failed.
    function fail(uint256 requestId, uint16 code) external returns (bool succeeded) {
        IThings.Request storage stored = _open(requestId);
        succeeded = stored.onFailure == 0
            || _call(requestId, stored.callbackGas, abi.encodeWithSelector(stored.onFailure, requestId, code));
        _settle(requestId, IThings.Status.Failed, code, "");
    }

    function _open(uint256 requestId) private view returns (IThings.Request storage) {
        IThings.Status status = _records[requestId].status;
        if (status == IThings.Status.None) revert IThings.UnknownRequest(requestId);
        if (status != IThings.Status.Pending) revert IThings.WrongStatus(status);
        return _requests[requestId];
    }

    function _call(uint256 requestId, uint32 gas_, bytes memory data) private returns (bool succeeded) {
        (succeeded,) = _records[requestId].requester.call{gas: gas_}(data);
    }

    function _settle(uint256 requestId, IThings.Status status, uint16 code, bytes memory result) private {
        RequestRecord storage stored = _records[requestId];
        (stored.status, stored.code, stored.result) = (status, code, result);
        emit IThings.StatusChanged(requestId, status, code, result.length == 0 ? bytes32(0) : keccak256(result));
    }

    fallback() external {
        revert NotMocked(msg.sig);
    }
}
