// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ISemantics} from "pervade/ISemantics.sol";
import {PartsOrder} from "pervade/examples/PartsOrder.sol";
import {CHEATS} from "pervade/test/Cheats.sol";
import {PervadeTest} from "pervade/test/PervadeTest.sol";

interface Formatting {
    function toString(uint256 value) external pure returns (string memory);
}

/// Tests an order of 12.5 ether per part. The machine makes 20 parts, of which 11 to 15 are too hot.
contract PartsOrderTest is PervadeTest {
    address private constant SUPPLIER = address(0x5a);
    string private constant COUNT = "urn:example:partCount";
    string private constant TEMPERATURE = "http://qudt.org/vocab/quantitykind/Temperature";

    PartsOrder private order;
    bytes32 private machine;
    bytes32 private mappingId;

    function setUp() external {
        _installPervade();
        machine = devices.addThing(address(this), "urn:example:press", "state");
        ISemantics.Property[] memory properties = new ISemantics.Property[](2);
        properties[0] = _number(COUNT);
        properties[1] = _number(TEMPERATURE);
        string memory program = string.concat(
            '{"observations": [{"property": "', COUNT, '", "value": "$.part"}, {"property": "', TEMPERATURE, '", "value": "$.celsius"}]}'
        );
        mappingId = semantics.defineMapping(semantics.defineModel("urn:example:machine", properties), ISemantics.Format.Json, bytes(program));

        uint64 end = uint64(block.timestamp + 30 days);
        order = new PartsOrder(SUPPLIER, 12.5 ether, end);
        things.grantBinding(machine, address(order), 8, end); // 8 permits triggers
        order.start{value: 1 ether}(machine, mappingId);
    }

    function test_BacklogBehindTheLiveValuePaysOnlyForGoodParts() external {
        _deposit(250 ether);
        _report(20);
        _runBlocks();
        require(SUPPLIER.balance == 0, "paid before the backlog");
        for (uint256 part = 1; part < 20; part++) _report(part);
        _runBlocks();
        require(SUPPLIER.balance == 15 * 12.5 ether, "amount");
    }

    function test_WithheldReportStopsThePaymentOfItsLot() external {
        _deposit(250 ether);
        for (uint256 part = 1; part <= 20; part++) if (part != 12) _report(part);
        _runBlocks();
        require(SUPPLIER.balance == 10 * 12.5 ether && order.completeThrough(machine) == 11, "amount");
    }

    function test_PaymentWaitsForTheBuyersMoney() external {
        for (uint256 part = 1; part <= 12; part++) _report(part);
        _runBlocks();
        require(SUPPLIER.balance == 0 && things.deliveryOf(order.trigger()).blocked == 3, "parts 10 to 12 wait");
        _deposit(250 ether);
        CHEATS.warp(block.timestamp + 10);
        _runBlocks();
        require(SUPPLIER.balance == 10 * 12.5 ether, "amount");
    }

    function _report(uint256 part) private {
        string memory celsius = part >= 11 && part <= 15 ? "95" : "70";
        devices.publish(machine, mappingId, abi.encodePacked('{"part": ', Formatting(address(CHEATS)).toString(part), ', "celsius": ', celsius, "}"));
    }

    function _deposit(uint256 amount) private {
        (bool isSent,) = address(order).call{value: amount}("");
        require(isSent, "deposit");
    }

    /// A block of a development node has room for three calls.
    function _runBlocks() private {
        for (uint256 i = 0; i < 8; i++) _endBlock();
    }

    function _number(string memory iri) private pure returns (ISemantics.Property memory) {
        return ISemantics.Property({
            property: keccak256(bytes(iri)), iri: iri, kind: ISemantics.ValueKind.Number, unit: "", exponent: 0, minimum: 0, maximum: 1e9
        });
    }
}
