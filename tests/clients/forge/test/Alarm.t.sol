// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Alarm} from "pervade/examples/Alarm.sol";
import {IThings} from "pervade/IThings.sol";
import {ISemantics} from "pervade/ISemantics.sol";
import {MockMessage, MockReading} from "pervade/test/MockTriggerRules.sol";
import {PervadeTest} from "pervade/test/PervadeTest.sol";

contract AlarmTest is PervadeTest {
    Alarm private alarm;

    function setUp() external {
        _installPervade();
        alarm = new Alarm();
        alarm.arm{value: 1 ether}("cellar", "climate", "urn:temperature", 8);
    }

    function test_ABurstRaisesOneAlarmPerExcursion() external {
        int8[9] memory burst = [int8(4), 12, 3, 15, 2, 20, 21, 5, 30];
        for (uint256 i = 0; i < burst.length; i++) things.receiveNumber("cellar", "climate", keccak256("urn:temperature"), burst[i], 0);
        require(alarm.alarms() == 0, "delivered before the end of the block");
        things.endBlock();
        require(alarm.alarms() == 4 && alarm.number() == 30, "alarms");
    }

    function test_ALateValueThatMayBeAnotherExcursionIsAPossibleAlarm() external {
        // The values at 200 and 400 ms are late, and the trigger has not kept the normal one between them.
        uint16[5] memory timesMs = [100, 300, 500, 200, 400];
        MockReading[] memory readings = new MockReading[](5);
        for (uint256 i = 0; i < 5; i++) {
            readings[i] = MockReading("cellar", keccak256("urn:temperature"), ISemantics.ValueKind.Number, i < 3 ? int256(4) : int256(12), 0, timesMs[i]);
        }
        things.receiveMessage(MockMessage("cellar", 0, "climate", IThings.TrustLevel.Gateway, 500, readings));
        things.endBlock();
        require(alarm.alarms() == 1 && alarm.possibleAlarms() == 1, "alarms");
    }

    function test_ASuspensionIsAnInterruption() external {
        things.drain(address(alarm));
        things.receiveNumber("cellar", "climate", keccak256("urn:temperature"), 12, 0);
        things.endBlock();
        require(alarm.alarms() == 0 && alarm.interruptions() == 1, "interruptions");
    }

    function test_NoticesAreNotAlarms() external {
        things.reconfigure("cellar");
        things.deleteTrigger(alarm.trigger());
        things.endBlock();
        require(alarm.alarms() == 0, "alarms");
        uint256 before = address(this).balance;
        alarm.disarm();
        require(address(this).balance - before == 1 ether, "the unused funds and the deposit");
    }

    receive() external payable {}
}
