// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../../contracts/IThings.sol";
import {ThingClient} from "../../contracts/ThingClient.sol";

/// @title Sends arbitrary requests to things and emits their outcomes
contract Remote is ThingClient {
    event Completed(uint256 indexed requestId, uint16 code, bytes result);

    function ask(bytes32 thing, IThings.Operation operation, string calldata affordance, bytes calldata input) external payable {
        _request(thing, operation, affordance, input, IThings.Aggregation.Gateway, 0);
    }

    function _onResult(uint256 requestId, bytes calldata result) internal override { emit Completed(requestId, 0, result); }

    function _onFailure(uint256 requestId, uint16 code) internal override { emit Completed(requestId, code, ""); }
}
