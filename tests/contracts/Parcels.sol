// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {DatabaseClient} from "../../contracts/DatabaseClient.sol";
import {IContractDatabase} from "../../contracts/IContractDatabase.sol";
import {Shipment, ShipmentRows} from "../../contracts/examples/ShipmentRows.sol";

/// @notice Stores the rows of Freight in a table without indexes. It can also be used behind a proxy.
contract Parcels is DatabaseClient {
    constructor() DatabaseClient(0, msg.sender) {
        _declare();
    }

    /// @notice The initializer, which a proxy calls once.
    function initialize() external {
        _openDatabase();
        _declare();
    }

    function _declare() private {
        DATABASE.declare(database(), "parcels", "", new IContractDatabase.Index[](0));
    }

    function create(Shipment calldata shipment) external returns (bytes32 id) {
        return DATABASE.add(database(), "parcels", ShipmentRows.encode(shipment));
    }
}
