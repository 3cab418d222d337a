// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IContractDatabase} from "../IContractDatabase.sol";
import {IThings} from "../IThings.sol";
import {ThingClient} from "../ThingClient.sol";
import {PartsOrder} from "./PartsOrder.sol";

/// @title An order of parts whose limit comes from a specification on IPFS, and whose price from the supplier's REST API
/// @notice The buyer calls `ask`, checks `celsiusMax` and `price` once they have arrived, and accepts them with `start`.
contract QuotedOrder is PartsOrder, ThingClient {
    IContractDatabase private constant CONTENT = IContractDatabase(0x0000000000000000000000000000000000007102);

    /// @notice The failure code of the last request, or zero.
    uint16 public failure;
    uint256 public specificationRequest;
    uint256 public quoteRequest;
    bytes32 private _quotes;
    bytes32 private _quoteMapping;
    bytes private _quoteInput;

    constructor(address supplier, uint64 end) PartsOrder(supplier, 0, end) {}

    /// @notice Reads the specification, and then asks for a quote for it. The value sent pays for both requests.
    /// @param specificationMapping A mapping that reports the highest temperature in whole degrees Celsius.
    /// @param quoteMapping A mapping that reports the price of one part in hundredths of an ether.
    function ask(string calldata cid, bytes32 specificationMapping, bytes32 quotes, bytes32 quoteMapping, string calldata quantity)
        external
        payable
    {
        require(msg.sender == BUYER && trigger == 0, "only the buyer asks, and only before the start");
        price = 0;
        failure = 0;
        quoteRequest = 0;
        _quotes = quotes;
        _quoteMapping = quoteMapping;
        _quoteInput = abi.encodePacked('{"uriVariables":{"specification":"', cid, '","quantity":"', quantity, '"}}');

        IThings.Request memory read = _buildRequest(0, IThings.Operation.ReadProperty, "", "", IThings.Aggregation.Gateway, specificationMapping);
        specificationRequest = CONTENT.fetchContent{value: msg.value}(bytes(cid), 0, 0, read);
    }

    /// @dev The answers to an earlier `ask` are ignored, so the terms cannot change after the start.
    function _onResult(uint256 requestId, bytes calldata result) internal override {
        int256 number = _observations(result)[0].number;
        if (requestId == specificationRequest) {
            celsiusMax = number;
            quoteRequest = _request(_quotes, IThings.Operation.ReadProperty, "quote", _quoteInput, IThings.Aggregation.Gateway, _quoteMapping);
        } else if (requestId == quoteRequest && number > 0) {
            // forge-lint: disable-next-line(unsafe-typecast)
            price = uint256(number) * 0.01 ether;
        }
    }

    function _onFailure(uint256 requestId, uint16 code) internal override {
        if (requestId == specificationRequest || requestId == quoteRequest) failure = code;
    }

    /// @dev The first callback creates a request, which takes more than the default.
    function _callbackGas() internal pure override returns (uint32) {
        return 1_000_000;
    }
}
