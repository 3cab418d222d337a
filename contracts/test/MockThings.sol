// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IFleetCommands} from "../IFleetCommands.sol";
import {IPrecompile} from "../IPrecompile.sol";
import {IThings} from "../IThings.sol";
import {MockPrivateStreams} from "./MockPrivateStreams.sol";

/// @title A mock of the Things precompile in which the test responds on behalf of things
/// @notice PervadeTest installs it at the precompile's address. It stores requests without validating them or charging for
/// them. `respond`, `fail`, `endDevice` and `expireRequest` call the contract back as the chain would, and
/// reject outcomes that break the guarantees of commands. MockTriggers adds the triggers, and
/// MockPrivateStreams the private ones. Functions that it does not implement revert with NotMocked.
contract MockThings is MockPrivateStreams {
    uint256 public requestCount;

    struct RequestRecord { address requester; uint64 created; IThings.Status status; uint16 code; bytes result; }
    mapping(uint256 => RequestRecord) private _records;
    mapping(uint256 => IThings.Request) private _requests;
    mapping(bytes32 => bool) private _isAdded;
    mapping(uint256 => bytes32[]) private _devices;
    mapping(uint256 => mapping(bytes32 => IFleetCommands.DeviceStatus)) private _statuses;
    /// @dev The number of devices with each status. The mock claims all of them at once.
    mapping(uint256 => uint16[8]) private _counts;
    /// @dev The newest command that each device has received, and the newest write to each of its properties.
    mapping(bytes32 => uint256) private _received;
    mapping(bytes32 => mapping(string => uint256)) private _written;

    /// @notice The device has received a newer command, no newer write replaces this one, or the deadline has not passed.
    error ImpossibleOutcome(uint256 requestId);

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

    function request(IThings.Request calldata request_) public payable returns (uint256 requestId) {
        requestId = ++requestCount;
        _requests[requestId] = request_;
        _records[requestId] = RequestRecord(msg.sender, uint64(block.timestamp), IThings.Status.Pending, 0, "");
        _funds[msg.sender] += msg.value;
        emit IThings.Requested(requestId, request_.thing, msg.sender, request_.operation, request_.affordance);
        if (request_.operation == IThings.Operation.WriteProperty) _written[request_.thing][request_.affordance] = requestId;
    }

    function commandFleet(IThings.Request calldata command, bytes32[] calldata devices) external payable returns (uint256 requestId) {
        if (devices.length > 1024) revert IPrecompile.LimitExceeded(IPrecompile.Limit.CommandDevices, 1024);
        bool isCommand = command.operation != IThings.Operation.ReadProperty;
        _require(isCommand && command.aggregation == IThings.Aggregation.Gateway && command.mappingId == 0, IFleetCommands.FleetCommandFault.UnsupportedRequest);
        _require(devices.length > 0, IFleetCommands.FleetCommandFault.DeviceList);
        requestId = request(command);
        _devices[requestId] = devices;
        _counts[requestId][1] = uint16(devices.length);
        for (uint256 i = 0; i < devices.length; i++) {
            _require(_statuses[requestId][devices[i]] == IFleetCommands.DeviceStatus.Pending, IFleetCommands.FleetCommandFault.DeviceList);
            _statuses[requestId][devices[i]] = IFleetCommands.DeviceStatus.Claimed;
            if (command.operation == IThings.Operation.WriteProperty) _written[devices[i]][command.affordance] = requestId;
        }
    }

    function devicesOf(uint256 requestId) external view returns (bytes32[] memory devices, IFleetCommands.DeviceStatus[] memory statuses) {
        devices = _devices[requestId];
        _require(devices.length > 0, IFleetCommands.FleetCommandFault.SingleRequest);
        statuses = new IFleetCommands.DeviceStatus[](devices.length);
        bool isClosed = _records[requestId].status != IThings.Status.Pending;
        for (uint256 i = 0; i < devices.length; i++) {
            statuses[i] = _statuses[requestId][devices[i]];
            if (isClosed && statuses[i] == IFleetCommands.DeviceStatus.Claimed) statuses[i] = IFleetCommands.DeviceStatus.Unknown;
        }
    }

    function summaryOf(uint256 requestId) external view returns (IFleetCommands.CommandSummary memory) {
        uint16[8] storage n = _counts[requestId];
        _require(_devices[requestId].length > 0, IFleetCommands.FleetCommandFault.SingleRequest);
        uint16 open = _records[requestId].status == IThings.Status.Pending ? n[1] : 0;
        return IFleetCommands.CommandSummary(open, n[2] + n[1] - open, n[3], n[4], n[5], n[6], n[7]);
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
        _checkSingle(requestId, 0);
        return _finish(requestId, 0, result);
    }

    /// @notice Fails a request and calls the requester's `onFailure`, if it has one.
    /// @param code The failure code: 1 timeout, 2 unreachable, 3 rejected, 4 malformed, 5 too large, 6 no quorum, 7 not
    /// allowed, 8 mapping failed. For a command, see `ThingClient._commandOutcome`.
    function fail(uint256 requestId, uint16 code) external returns (bool succeeded) {
        if (code == 0 || code > 9) revert IThings.InvalidReport(IThings.ReportFault.MalformedFailure);
        _checkSingle(requestId, code);
        return _finish(requestId, code, "");
    }

    /// @notice Gives one device of a fleet command its outcome. The last one calls the requester back.
    /// @return succeeded False if that callback reverted.
    function endDevice(uint256 requestId, bytes32 device, IFleetCommands.DeviceStatus outcome) external returns (bool succeeded) {
        IFleetCommands.DeviceStatus claimed = IFleetCommands.DeviceStatus.Claimed;
        _require(_statuses[requestId][device] == claimed && outcome > claimed, IFleetCommands.FleetCommandFault.MalformedUpdate);
        uint16 code = [1, 0, 3, 9, 2, 4][uint8(outcome) - 2];
        _checkOutcome(requestId, device, code);
        _statuses[requestId][device] = outcome;
        bool isShared = ++_counts[requestId][uint8(outcome)] == _devices[requestId].length;
        return --_counts[requestId][1] > 0 || _finish(requestId, isShared ? code : 1, "");
    }

    /// @notice Ends a request whose deadline has passed, with the code 1.
    function expireRequest(uint256 requestId) external returns (bool succeeded) {
        if (block.timestamp <= _open(requestId).deadline) revert ImpossibleOutcome(requestId);
        _settle(requestId, IThings.Status.Expired, 1, "");
        return _callFailure(requestId, 1);
    }

    function _require(bool isValid, IFleetCommands.FleetCommandFault fault) private pure {
        if (!isValid) revert IFleetCommands.InvalidFleetCommand(fault);
    }

    function _checkSingle(uint256 requestId, uint16 code) private {
        _require(_devices[requestId].length == 0, IFleetCommands.FleetCommandFault.WholeRequest);
        _checkOutcome(requestId, _requests[requestId].thing, code);
    }

    function _checkOutcome(uint256 requestId, bytes32 device, uint16 code) private {
        IThings.Request storage stored = _open(requestId);
        if (block.timestamp > stored.deadline) revert IThings.WrongStatus(IThings.Status.Expired);
        if (stored.operation == IThings.Operation.ReadProperty) return;
        bool isReplaceable = stored.operation == IThings.Operation.WriteProperty && _written[device][stored.affordance] > requestId;
        bool isReceived = code == 0 || code == 3;
        if ((code == 9 && !isReplaceable) || (isReceived && _received[device] > requestId)) revert ImpossibleOutcome(requestId);
        if (isReceived) _received[device] = requestId;
    }

    function _finish(uint256 requestId, uint16 code, bytes memory result) private returns (bool succeeded) {
        _settle(requestId, IThings.Status.Settled, code, result);
        if (code != 0) succeeded = _callFailure(requestId, code);
        else succeeded = _call(requestId, abi.encodeWithSelector(_requests[requestId].onResult, requestId, result));
        _settle(requestId, code != 0 ? IThings.Status.Failed : succeeded ? IThings.Status.Fulfilled : IThings.Status.Parked, code, result);
    }

    function _callFailure(uint256 requestId, uint16 code) private returns (bool succeeded) {
        bytes4 selector = _requests[requestId].onFailure;
        return selector == 0 || _call(requestId, abi.encodeWithSelector(selector, requestId, code));
    }

    function _open(uint256 requestId) private view returns (IThings.Request storage) {
        IThings.Status status = _records[requestId].status;
        if (status == IThings.Status.None) revert IThings.UnknownRequest(requestId);
        if (status != IThings.Status.Pending) revert IThings.WrongStatus(status);
        return _requests[requestId];
    }

    function _call(uint256 requestId, bytes memory data) private returns (bool succeeded) {
        (succeeded,) = _records[requestId].requester.call{gas: _requests[requestId].callbackGas}(data);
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
