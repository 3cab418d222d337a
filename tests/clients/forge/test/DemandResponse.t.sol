// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FleetClient, IFleetCommands, IThings} from "pervade/FleetClient.sol";
import {DemandResponse, ISemantics} from "pervade/examples/DemandResponse.sol";
import {PervadeTest} from "pervade/test/PervadeTest.sol";

interface CommandCheats {
    function warp(uint256 time) external;
    function expectPartialRevert(bytes4 selector) external;
}

/// Tests the demand-response example, and the rules that the mock applies to commands.
contract DemandResponseTest is PervadeTest, FleetClient {
    CommandCheats private constant vm = CommandCheats(address(uint160(uint256(keccak256("hevm cheat code")))));
    bytes32 private constant ENERGY = keccak256("http://qudt.org/vocab/quantitykind/ActiveEnergy");
    bytes4 private constant IMPOSSIBLE = bytes4(keccak256("ImpossibleOutcome(uint256)"));
    address private constant HOME = address(0xa11ce);

    bytes32[] private pumps = [bytes32("obeys"), "restarts", "unsigned", "silent", "reset", "new"];
    CommandOutcome private outcome;
    IThings.TrustLevel private level;

    function setUp() external {
        _installPervade();
    }

    function test_PaysOnlyPumpsWhoseSignedReadingsShowThePause() external {
        DemandResponse program = new DemandResponse{value: 6}("fleet", "model", 50, 1);
        for (uint256 i = 0; i < 6; i++) program.enroll(pumps[i], HOME);
        for (uint256 i = 0; i < 5; i++) meter(pumps[i], 1000);
        uint256 requestId = program.pause(1 hours);
        // The reply of the only pump that obeys is lost.
        for (uint256 i = 1; i < 6; i++) things.endDevice(requestId, pumps[i], IFleetCommands.DeviceStatus.Confirmed);
        vm.warp(program.end());
        require(things.expireRequest(requestId) && things.summaryOf(requestId).unknown == 1, "summary");
        meter("obeys", 1050);
        meter("restarts", 1051);
        meter("unsigned", 1000);
        semantics.setTrustLevel("unsigned", "unsigned", "model", ENERGY, ISemantics.TrustLevel.Quorum);
        meter("reset", 3);
        meter("new", 3);
        program.claim("obeys");
        for (uint256 i = 0; i < 6; i++) {
            vm.expectPartialRevert(DemandResponse.NotProven.selector);
            program.claim(pumps[i]);
        }
        require(HOME.balance == 1, "reward");
        vm.expectPartialRevert(DemandResponse.NotAllowed.selector);
        program.close();
    }

    function test_FleetCommandHasTheOutcomeThatAllDevicesShare() external {
        for (uint8 last = 3; last <= 4; last++) {
            uint256 requestId = _writeFleet("fleet", pumps, "power", "0");
            for (uint256 i = 0; i < 6; i++) things.endDevice(requestId, pumps[i], IFleetCommands.DeviceStatus(i < 5 ? 3 : last));
            require(outcome == (last == 3 ? CommandOutcome.Confirmed : CommandOutcome.Unknown), "outcome");
            require(level == IThings.TrustLevel.Gateway, "trust level");
        }
    }

    function test_MockRejectsOutcomesThatNoGatewayReports() external {
        (uint256 older, uint256 newer, uint256 late) = (_write("valve", "open", "1"), _write("valve", "open", "0"), _invoke("valve", "dose", ""));
        vm.expectPartialRevert(IMPOSSIBLE);
        things.fail(newer, 9);
        things.respond(newer, "");
        vm.expectPartialRevert(IMPOSSIBLE);
        things.respond(older, "");
        require(things.fail(older, 9) && outcome == CommandOutcome.Replaced, "replaced");
        vm.warp(block.timestamp + 1 hours + 1);
        vm.expectPartialRevert(IThings.WrongStatus.selector);
        things.respond(late, "");
        require(things.expireRequest(late) && outcome == CommandOutcome.Unknown && level == IThings.TrustLevel.None, "expired");
    }

    function meter(bytes32 pump, int256 energyWh) private {
        ISemantics.Observation memory reading;
        (reading.subject, reading.property, reading.number, reading.unit) = (pump, ENERGY, energyWh, "W.h");
        reading.timeMs = uint64(block.timestamp * 1000);
        semantics.setLatest(pump, "model", reading);
    }

    function _onResult(uint256 requestId, bytes calldata) internal override {
        (outcome, level) = (CommandOutcome.Confirmed, _commandTrustLevel(requestId));
    }

    function _onFailure(uint256 requestId, uint16 code) internal override {
        (outcome, level) = (_commandOutcome(code), _commandTrustLevel(requestId));
    }
}
