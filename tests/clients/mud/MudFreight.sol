// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {StoreCore} from "@latticexyz/store/src/StoreCore.sol";
import {StoreRead} from "@latticexyz/store/src/StoreRead.sol";
import {Customers, Positions, Shipments, ShipmentsData} from "./codegen/index.sol";

/// @notice PlainFreight implemented on MUD Store tables. The contract is its own store, so no call goes through a
/// World.
contract MudFreight is StoreRead {
    address private immutable operator = msg.sender;
    uint256 private last;

    error NotCompany(address caller);

    modifier onlyCompany() {
        if (msg.sender != operator) revert NotCompany(msg.sender);
        _;
    }

    constructor() {
        StoreCore.initialize();
        StoreCore.registerInternalTables();
        Shipments._register();
        Customers._register();
        Positions._register();
    }

    function create(ShipmentsData calldata shipment) public onlyCompany returns (uint256 id) {
        id = ++last;
        Shipments._set(id, shipment);
    }

    function createListed(ShipmentsData calldata shipment) external returns (uint256 id) {
        id = create(shipment);
        Customers._push(shipment.customer, id);
    }

    function setStatus(uint256 id, uint8 status) external onlyCompany {
        Shipments._setStatus(id, status);
    }

    function statusOf(uint256 id) external view returns (uint8) {
        return Shipments._getStatus(id);
    }

    function countWith(uint8 status) external view returns (uint256 found) {
        for (uint256 id = 1; id <= last; id++) if (Shipments._getStatus(id) == status) found++;
    }

    function recordPosition(uint256 id, int32 latitude, int32 longitude) external onlyCompany {
        uint128 position = uint128(block.timestamp) << 64 | uint128(uint32(latitude)) << 32 | uint32(longitude);
        Positions._push(id, position);
    }
}
