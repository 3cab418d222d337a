// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ISemantics} from "pervade/ISemantics.sol";
import {IThings} from "pervade/IThings.sol";
import {QuotedOrder} from "pervade/examples/QuotedOrder.sol";
import {CHEATS} from "pervade/test/Cheats.sol";
import {PervadeTest} from "pervade/test/PervadeTest.sol";

interface Formatting {
    function toString(uint256 value) external pure returns (string memory);
}

/// Tests an order whose specification allows 90 degrees, at a quoted price of 12.5 ether per part.
/// The machine makes 20 parts, of which 11 to 15 are too hot.
contract PartsOrderTest is PervadeTest {
    address private constant SUPPLIER = address(0x5a);
    string private constant COUNT = "urn:example:partCount";
    string private constant TEMPERATURE = "http://qudt.org/vocab/quantitykind/Temperature";
    string private constant SPECIFICATION = "90";

    QuotedOrder private order;
    bytes32 private quotes;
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
        order = new QuotedOrder(SUPPLIER, end);
        things.grantBinding(machine, address(order), 8, end); // 8 permits triggers
        quotes = devices.addThing(address(this), "urn:example:quotes", "quote");
        things.grant(quotes, address(order), 1, end); // 1 permits reads
        devices.addChainGateway();
        _runBlocks();

        (, bytes32 specificationMapping) = devices.addMapping(TEMPERATURE, "Cel", 0);
        (, bytes32 quoteMapping) = devices.addMapping("urn:example:price", "", -2);
        order.ask{value: 1 ether}(devices.cidOf(bytes(SPECIFICATION)), specificationMapping, quotes, quoteMapping, "20");
        _endBlock();
        devices.respondWithFile(order.specificationRequest(), bytes(SPECIFICATION));
        _runBlocks();
    }

    function test_QuoteIsAskedForTheSpecificationAndTheQuantity() external view {
        // `printf 90 | ipfs add --cid-version=1` prints this identifier.
        string memory expected = '{"uriVariables":{"specification":"bafkreidj6wocoo3om2nmgktn2xq3fs3dgm6ywacps2lei6xofvbczzrxmm","quantity":"20"}}';
        (, IThings.Request memory request,) = things.requestOf(order.quoteRequest());
        require(keccak256(request.input) == keccak256(bytes(expected)) && order.celsiusMax() == 90, "request");
    }

    function test_OrderDoesNotStartWithoutAQuote() external {
        devices.fail(order.quoteRequest(), 2);
        _runBlocks();
        require(order.failure() == 2, "failure");
        try order.start{value: 1 ether}(machine, mappingId) {
            revert("started");
        } catch Error(string memory reason) {
            require(keccak256(bytes(reason)) == keccak256("the order has no price"), reason);
        }
    }

    function test_BacklogBehindTheLiveValuePaysOnlyForGoodParts() external {
        _start();
        _deposit(250 ether);
        _report(20);
        _runBlocks();
        require(SUPPLIER.balance == 0, "paid before the backlog");
        for (uint256 part = 1; part < 20; part++) _report(part);
        _runBlocks();
        require(SUPPLIER.balance == 15 * 12.5 ether, "amount");
    }

    function test_WithheldReportStopsThePaymentOfItsLot() external {
        _start();
        _deposit(250 ether);
        for (uint256 part = 1; part <= 20; part++) if (part != 12) _report(part);
        _runBlocks();
        require(SUPPLIER.balance == 10 * 12.5 ether && order.completeThrough(machine) == 11, "amount");
    }

    function test_PaymentWaitsForTheBuyersMoney() external {
        _start();
        for (uint256 part = 1; part <= 12; part++) _report(part);
        _runBlocks();
        require(SUPPLIER.balance == 0 && things.deliveryOf(order.trigger()).blocked == 3, "parts 10 to 12 wait");
        _deposit(250 ether);
        CHEATS.warp(block.timestamp + 10);
        _runBlocks();
        require(SUPPLIER.balance == 10 * 12.5 ether, "amount");
    }

    function _start() private {
        devices.respondWithPayload(order.quoteRequest(), "12.50");
        _endBlock();
        order.start{value: 1 ether}(machine, mappingId);
    }

    function _report(uint256 part) private {
        string memory celsius = part >= 11 && part <= 15 ? "95" : "85";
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
