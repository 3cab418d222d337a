// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../../contracts/IThings.sol";
import {ThingClient} from "../../contracts/ThingClient.sol";

/// @title Queries a carrier's service for the cost of shipping a device
/// @notice The request goes through all gateways, and more than two thirds of them must return the same response.
/// Otherwise, the contract uses the agreed fallback price.
contract Shipping is ThingClient {
    bytes32 public immutable carrier;
    uint256 public immutable fallbackPrice;
    uint8 public immutable minGateways;

    /// @notice The price is in slot 0, so that tests can request a storage proof for it.
    uint256 public price;
    uint16 public failure;
    uint256 public lastRequest;

    error NotANumber();

    /// @param gateways_ The minimum number of gateways that must serve the carrier.
    constructor(bytes32 carrier_, uint256 fallbackPrice_, uint8 gateways_) {
        (carrier, fallbackPrice, minGateways) = (carrier_, fallbackPrice_, gateways_);
    }

    /// @param device The name of the shipped device, in letters and digits.
    function ask(string calldata device) external {
        bytes memory input = abi.encodePacked('{"uriVariables":{"device":"', device, '"}}');
        lastRequest =
            _request(carrier, IThings.Operation.ReadProperty, "shipmentCost", input, IThings.Aggregation.Identical, 0);
    }

    function _minGateways() internal view override returns (uint8) { return minGateways; }

    function _maxAttempts() internal pure override returns (uint8) { return 1; }

    function _onResult(uint256, bytes calldata result) internal override {
        price = _parse(result);
        failure = 0;
    }

    function _onFailure(uint256, uint16 code) internal override {
        price = fallbackPrice;
        failure = code;
    }

    function _parse(bytes calldata digits) private pure returns (uint256 number) {
        if (digits.length == 0 || digits.length > 30) revert NotANumber();
        for (uint256 i = 0; i < digits.length; i++) {
            uint8 digit = uint8(digits[i]);
            if (digit < 48 || digit > 57) revert NotANumber();
            number = number * 10 + digit - 48;
        }
    }
}
