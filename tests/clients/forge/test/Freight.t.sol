// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {DatabaseClient} from "pervade/DatabaseClient.sol";
import {Freight} from "pervade/examples/Freight.sol";
import {Shipment, ShipmentPage, ShipmentRows} from "pervade/examples/ShipmentRows.sol";
import {PervadeTest} from "pervade/test/PervadeTest.sol";

/// @dev A first version that has no tables.
contract Office is DatabaseClient {
    constructor() DatabaseClient(0, msg.sender) {}
}

/// @dev The next version, which declares a table when it takes over.
contract Dispatch is Freight {
    constructor(bytes32 inherited) Freight(inherited) {}

    function _onTakeOver() internal override {
        ShipmentRows.tableIn(database());
    }
}

/// @notice Tests that data in the Contract Database mock survives an upgrade.
contract FreightTest is PervadeTest {
    function setUp() public {
        _installPervade();
    }

    function test_SecondVersionInheritsRows() public {
        Freight first = new Freight(0);
        Shipment memory shipment;
        (shipment.status, shipment.customer, shipment.origin) = (1, address(0xc0de), "Oslo");
        uint256 id = first.create(shipment);
        first.setStatus(id, 2);
        Freight second = new Freight(first.database());
        first.handOver(address(second));
        second.setStatus(id, 3);
        second.create(shipment);
        ShipmentPage memory page = second.ofCustomer(address(0xc0de), 0, 10);
        require(page.ids.length == 2 && page.ids[1] == id, "unexpected row IDs");
        require(page.rows[1].status == 3 && page.rows[1].origin == "Oslo", "unexpected row values");
        require(second.countWith(3) == 1 && second.countWith(1) == 1, "unexpected counts");
        (bool succeeded,) = address(first).call(abi.encodeCall(first.setStatus, (id, 4)));
        require(!succeeded, "the first version must not be able to write");
    }

    function test_NewVersionDeclaresTable() public {
        Office first = new Office();
        Dispatch second = new Dispatch(first.database());
        first.handOver(address(second));
        Shipment memory shipment;
        shipment.customer = address(0xc0de);
        uint256 id = second.create(shipment);
        require(second.ofCustomer(address(0xc0de), 0, 10).ids[0] == id, "the customer index is missing the row");
    }
}
