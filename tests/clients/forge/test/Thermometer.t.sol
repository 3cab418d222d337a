// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "pervade/IThings.sol";
import {Thermometer} from "pervade/examples/Thermometer.sol";
import {PervadeTest} from "pervade/test/PervadeTest.sol";

/// Tests a contract that reads a thing, with a mock instead of the thing.
contract ThermometerTest is PervadeTest {
    Thermometer private thermometer;

    function setUp() external {
        _installPervade();
        things.addThing(address(this), "urn:example:sensor");
        thermometer = new Thermometer(address(this), "urn:example:sensor");
    }

    function test_ReceivesResult() external {
        uint256 requestId = thermometer.ask();
        require(things.respond(requestId, "21.5"), "the callback reverted");
        require(keccak256(bytes(thermometer.reading())) == keccak256("21.5"), "reading");
        (IThings.Status status,,) = things.statusOf(requestId);
        require(status == IThings.Status.Fulfilled, "status");
    }

    function test_RejectsTheIdOfAnotherOwner() external {
        try new Thermometer(address(1), "urn:example:sensor") {
            revert("deployed");
        } catch (bytes memory reason) {
            require(bytes4(reason) == IThings.UnknownId.selector, "error");
        }
    }

    function test_ReceivesFailure() external {
        require(things.fail(thermometer.ask(), 2), "the callback reverted");
        require(thermometer.failure() == 2, "failure");
    }
}
