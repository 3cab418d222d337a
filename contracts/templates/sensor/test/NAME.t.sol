// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {NAME} from "../src/NAME.sol";
import {Service} from "../src/pervade/Service.sol";
import {Services} from "../src/pervade/Services.sol";
import {PervadeTest} from "../src/pervade/test/PervadeTest.sol";

contract NAMETest is PervadeTest {
    bytes32 private constant MODEL = "climate";
    bytes32 private constant TEMPERATURE = keccak256("http://qudt.org/vocab/quantitykind/Temperature");

    function test_EachExcursionRaisesOneAlarm() external {
        _installPervade();
        bytes32 sensor = things.addThing(address(this), "urn:example:thermometer");
        NAME version = new NAME(address(this), "urn:example:thermometer");
        NAME subject = NAME(address(new Service(new Services(), "NAME", address(version))));
        things.grant(sensor, address(subject), 8, type(uint64).max); // The bit 8 permits triggers.
        subject.watch{value: 1 ether}(MODEL, 30);

        int256[5] memory degrees = [int256(21), 31, 32, 25, 35];
        for (uint256 i = 0; i < degrees.length; i++) things.receiveNumber(sensor, MODEL, TEMPERATURE, degrees[i], 0);
        things.endBlock();
        require(subject.alarms() == 2, "two excursions");
    }
}
