// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ISemantics} from "./ISemantics.sol";
import {IThings} from "./IThings.sol";

/// @title Base contract for sending requests to things
/// @notice `_read`, `_write` and `_invoke` create requests with default settings. The precompile delivers the result to
/// `_onResult` or the failure to `_onFailure`. No other caller can invoke the callbacks.
///
/// Requests are paid from this contract's balance at the precompile, so any caller that may create a request spends
/// that balance. Deposit with `THINGS.fund`, or send value with the request. Add a function that calls
/// `THINGS.withdraw` to recover unused funds.
///
/// Each `_read`, `_write` and `_invoke` forwards all of `msg.value`. A function that creates several requests must
/// create the others with `THINGS.request(_buildRequest(...))`. Otherwise they draw on the contract's own ether.
abstract contract ThingClient {
    IThings internal constant THINGS = IThings(0x0000000000000000000000000000000000007101);

    /// @notice The outcome of a write or an invocation. Only a confirmed one reaches `_onResult`. After Refused, Replaced and
    /// NotSent, the device has not executed the command. After HandedOver and Unknown, it may have.
    enum CommandOutcome { Unknown, Confirmed, Refused, Replaced, NotSent, HandedOver }

    /// @notice An account other than the Things precompile called a callback.
    error CallerIsNotThings(address caller);

    modifier onlyThings() {
        if (msg.sender != address(THINGS)) revert CallerIsNotThings(msg.sender);
        _;
    }

    /// @dev The default request settings. Override these functions to change them.
    function _requestLifetime() internal view virtual returns (uint64 seconds_) { return 1 hours; }
    function _maxAttempts() internal view virtual returns (uint8) { return 4; }
    function _maxResultBytes() internal view virtual returns (uint32) { return 1024; }
    /// @dev Enough to store a 1 KiB result in the Contract Database. Storing it in a state variable takes 800,000 gas.
    function _callbackGas() internal view virtual returns (uint32) { return 300_000; }
    function _maxFeePerGas() internal view virtual returns (uint128) { return uint128(block.basefee * 4); }
    function _minGateways() internal view virtual returns (uint8) { return 4; }

    /// @notice Requests the value of a property. With `Aggregation.Gateway`, the response of any one gateway is
    /// accepted.
    function _read(bytes32 thing, string memory property, IThings.Aggregation aggregation) internal returns (uint256 requestId) {
        return _request(thing, IThings.Operation.ReadProperty, property, "", aggregation, 0);
    }

    /// @notice Requests the value of a property and decodes it with a mapping. Pass the result to `_observations`.
    function _readThrough(bytes32 mappingId, bytes32 thing, string memory property, IThings.Aggregation aggregation)
        internal
        returns (uint256 requestId)
    {
        return _request(thing, IThings.Operation.ReadProperty, property, "", aggregation, mappingId);
    }

    /// @notice Decodes the result of a request that has a mapping.
    function _observations(bytes memory result) internal pure returns (ISemantics.Observation[] memory) {
        return abi.decode(result, (ISemantics.Observation[]));
    }

    /// @notice Requests a write to a property.
    /// @param data The new value, as JSON.
    function _write(bytes32 thing, string memory property, bytes memory data) internal returns (uint256 requestId) {
        bytes memory input = abi.encodePacked('{"data":', data, "}");
        return _request(thing, IThings.Operation.WriteProperty, property, input, IThings.Aggregation.Gateway, 0);
    }

    /// @notice Requests the invocation of an action.
    /// @param data The input as JSON, or empty.
    function _invoke(bytes32 thing, string memory action, bytes memory data) internal returns (uint256 requestId) {
        bytes memory input = data.length == 0 ? data : abi.encodePacked('{"data":', data, "}");
        return _request(thing, IThings.Operation.InvokeAction, action, input, IThings.Aggregation.Gateway, 0);
    }

    /// @notice Interprets the code that `_onFailure` receives for a write or an invocation. It never returns Confirmed.
    function _commandOutcome(uint16 code) internal pure returns (CommandOutcome) {
        if (code == 2 || code == 7) return CommandOutcome.NotSent;
        if (code == 3) return CommandOutcome.Refused;
        if (code == 4 || code == 5 || code == 8) return CommandOutcome.HandedOver;
        return code == 9 ? CommandOutcome.Replaced : CommandOutcome.Unknown;
    }

    /// @notice Returns who stands behind the outcome of a command. Device: it has signed its confirmation. Gateway: at least one gateway
    /// has attested the outcome. None: the command is open, was canceled or has expired.
    function _commandTrustLevel(uint256 requestId) internal view returns (IThings.TrustLevel) {
        (IThings.Status status, uint16 code,) = THINGS.statusOf(requestId);
        bool hasTimedOut = status == IThings.Status.Expired && code != 0;
        if (status < IThings.Status.Settled || status == IThings.Status.Canceled || hasTimedOut) return IThings.TrustLevel.None;
        (, IThings.Request memory command,) = THINGS.requestOf(requestId);
        return code == 0 && command.aggregation >= IThings.Aggregation.Device ? IThings.TrustLevel.Device : IThings.TrustLevel.Gateway;
    }

    /// @param input JSON of the form {"uriVariables": {...}, "data": ...}, or empty.
    /// @param mappingId The mapping that decodes the response, or 0 to receive the raw bytes.
    function _request(
        bytes32 thing,
        IThings.Operation operation,
        string memory affordance,
        bytes memory input,
        IThings.Aggregation aggregation,
        bytes32 mappingId
    ) internal returns (uint256 requestId) {
        return THINGS.request{value: msg.value}(_buildRequest(thing, operation, affordance, input, aggregation, mappingId));
    }

    /// @dev Builds a request with the default settings. The Contract Database's `fetch` takes the same struct.
    function _buildRequest(
        bytes32 thing,
        IThings.Operation operation,
        string memory affordance,
        bytes memory input,
        IThings.Aggregation aggregation,
        bytes32 mappingId
    ) internal view returns (IThings.Request memory) {
        return IThings.Request({
            thing: thing,
            operation: operation,
            affordance: affordance,
            input: input,
            mappingId: mappingId,
            aggregation: aggregation,
            minGateways: _minGateways(),
            deadline: uint64(block.timestamp) + _requestLifetime(),
            maxAttempts: _maxAttempts(),
            maxResultBytes: _maxResultBytes(),
            onResult: this.thingResult.selector,
            onFailure: this.thingFailure.selector,
            callbackGas: _callbackGas(),
            maxFeePerGas: _maxFeePerGas()
        });
    }

    /// @notice Receives the result of a request from the precompile.
    function thingResult(uint256 requestId, bytes calldata result) external onlyThings {
        _onResult(requestId, result);
    }

    /// @notice Receives the failure code of a request from the precompile.
    function thingFailure(uint256 requestId, uint16 code) external onlyThings {
        _onFailure(requestId, code);
    }

    function _onResult(uint256 requestId, bytes calldata result) internal virtual;
    function _onFailure(uint256 requestId, uint16 code) internal virtual;
}
