// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Shipment, ShipmentPage} from "../../contracts/examples/ShipmentRows.sol";

/// @notice An equivalent of the Freight example that uses Solidity mappings and arrays.
contract PlainFreight {
    struct Position { uint64 timeMs; int32 latitude; int32 longitude; }

    address public immutable operator;
    uint256 public last;
    mapping(uint256 id => Shipment) private shipments;
    mapping(address customer => uint256[]) private idsOf;
    mapping(uint256 id => Position[]) private positions;

    event Written(uint256 indexed id);
    event Moved(uint256 indexed id, int32 latitude, int32 longitude);

    error NotCompany(address caller);

    modifier onlyCompany() {
        if (msg.sender != operator) revert NotCompany(msg.sender);
        _;
    }

    constructor() {
        operator = msg.sender;
    }

    function create(Shipment calldata shipment) external onlyCompany returns (uint256 id) {
        id = _add(shipment);
    }

    /// @notice Like `create`, but also indexes the shipment by customer.
    function createListed(Shipment calldata shipment) external onlyCompany returns (uint256 id) {
        id = _add(shipment);
        idsOf[shipment.customer].push(id);
    }

    function _add(Shipment calldata shipment) private returns (uint256 id) {
        id = ++last;
        shipments[id] = shipment;
        emit Written(id);
    }

    function setStatus(uint256 id, uint8 status) external onlyCompany {
        shipments[id].status = status;
        emit Written(id);
    }

    function statusOf(uint256 id) external view returns (uint8) {
        return shipments[id].status;
    }

    function ofCustomer(address customer, uint256 cursor, uint256 limit) external view returns (ShipmentPage memory page) {
        uint256[] storage all = idsOf[customer];
        uint256 end = cursor == 0 ? all.length : cursor;
        uint256 count = end < limit ? end : limit;
        (page.ids, page.rows) = (new uint256[](count), new Shipment[](count));
        for (uint256 i = 0; i < count; i++) {
            page.ids[i] = all[end - 1 - i];
            page.rows[i] = shipments[page.ids[i]];
        }
        page.next = end - count;
    }

    function countWith(uint8 status) external view returns (uint256 found) {
        for (uint256 id = 1; id <= last; id++) if (shipments[id].status == status) found++;
    }

    function recordPosition(uint256 id, int32 latitude, int32 longitude) external onlyCompany {
        positions[id].push(Position(uint64(block.timestamp) * 1000, latitude, longitude));
        emit Moved(id, latitude, longitude);
    }
}
