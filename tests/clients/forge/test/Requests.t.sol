// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "pervade/IPrecompile.sol";
import {IThings} from "pervade/IThings.sol";
import {ThingClient} from "pervade/ThingClient.sol";
import {Thermometer} from "pervade/examples/Thermometer.sol";
import {Fixture} from "./Fixture.sol";

/// Writes a property, and can refuse the result.
contract Thermostat is ThingClient {
    CommandOutcome public outcome;
    IThings.TrustLevel public level;
    bool public isBroken;

    function setBroken(bool isBroken_) external {
        isBroken = isBroken_;
    }

    function set(bytes32 thing) external payable returns (uint256 requestId) {
        return _write(thing, "temperature", "19");
    }

    function retry(uint256 requestId) external {
        THINGS.retryCallback(requestId, _callbackGas());
    }

    function _onResult(uint256 requestId, bytes calldata) internal override {
        require(!isBroken, "broken");
        (outcome, level) = (CommandOutcome.Confirmed, _commandTrustLevel(requestId));
    }

    function _onFailure(uint256 requestId, uint16 code) internal override {
        (outcome, level) = (_commandOutcome(code), _commandTrustLevel(requestId));
    }
}

/// Tests the requests of the Things precompile. The failure codes are those of docs/reference/things.md.
contract RequestsTest is Fixture {
    Thermometer private thermometer;
    Thermostat private thermostat;

    function setUp() public override {
        super.setUp();
        thermometer = new Thermometer(address(this), SENSOR_ID);
        thermostat = new Thermostat();
        _grant(address(thermometer), READ);
    }

    function test_ResultArrivesAtTheEndOfTheBlock() external {
        uint256 requestId = _ask();
        devices.respond(requestId, "21.5");
        require(_status(requestId) == IThings.Status.Settled && bytes(thermometer.reading()).length == 0, "delivered early");
        _endBlock();
        require(_equals(bytes(thermometer.reading()), "21.5"), "reading");
        require(_status(requestId) == IThings.Status.Fulfilled, "status");
    }

    function test_FailureReachesTheContract() external {
        devices.fail(_ask(), 2);
        _endBlock();
        require(thermometer.failure() == 2, "failure");
    }

    function test_RequestWithoutResponseExpires() external {
        uint256 requestId = _ask();
        // ThingClient's requests live for an hour.
        _wait(1 hours);
        _endBlock();
        require(_status(requestId) == IThings.Status.Pending, "expired early");
        _wait(1);
        _endBlock();
        require(_status(requestId) == IThings.Status.Expired, "not expired");
        _endBlock();
        require(thermometer.failure() == 1, "failure");
    }

    function test_ResponseNeedsALaterBlock() external {
        uint256 requestId = thermometer.ask{value: 1 ether}();
        vm.expectRevert(abi.encodeWithSelector(IThings.InvalidReport.selector, IThings.ReportFault.SameBlock));
        devices.respond(requestId, "21.5");
        vm.roll(block.number + 10);
        devices.respond(requestId, "21.5");
    }

    function test_RequestEmitsItsEvent() external {
        vm.expectEmit(false, true, true, true, address(things));
        emit IThings.Requested(0, sensor, address(thermometer), IThings.Operation.ReadProperty, "temperature");
        thermometer.ask{value: 1 ether}();
    }

    function test_RequestWithoutFundsReverts() external {
        vm.expectPartialRevert(IThings.Underfunded.selector);
        thermometer.ask();
    }

    function test_IdOfAnotherOwnerIsUnknown() external {
        vm.expectRevert(abi.encodeWithSelector(IThings.UnknownId.selector, STRANGER));
        things.resolve(STRANGER, SENSOR_ID);
    }

    function test_CommandNeedsAGrant() external {
        vm.expectRevert(abi.encodeWithSelector(IPrecompile.NotAuthorized.selector, thermostat));
        thermostat.set{value: 1 ether}(sensor);
        devices.respond(_command(), "");
        _endBlock();
        require(thermostat.outcome() == ThingClient.CommandOutcome.Confirmed, "outcome");
        require(thermostat.level() == IThings.TrustLevel.Gateway, "trust level");
    }

    function test_OnlyTheOwnerGrants() external {
        vm.prank(STRANGER);
        vm.expectRevert(abi.encodeWithSelector(IPrecompile.NotAuthorized.selector, STRANGER));
        things.grant(sensor, STRANGER, READ, type(uint64).max);
    }

    function test_CallbackThatRevertsIsParkedAndCanBeRetried() external {
        uint256 requestId = _command();
        thermostat.setBroken(true);
        devices.respond(requestId, "");
        vm.expectEmit(address(things));
        emit IThings.CallbackFailed(requestId, abi.encodeWithSignature("Error(string)", "broken"));
        _endBlock();
        require(_status(requestId) == IThings.Status.Parked, "not parked");
        thermostat.setBroken(false);
        thermostat.retry(requestId);
        _endBlock();
        require(_status(requestId) == IThings.Status.Fulfilled, "not fulfilled");
    }

    function test_CallbackIsPaidFromTheDeposit() external {
        uint256 heldBefore = address(things).balance;
        uint256 earnedBefore = block.coinbase.balance;
        devices.respond(_ask(), "21.5");
        _endBlock();
        (uint256 free, uint256 reserved) = things.balanceOf(address(thermometer));
        uint256 earned = block.coinbase.balance - earnedBefore;
        (uint256 gatewayFee,) = things.balanceOf(devices.GATEWAY());
        require(earned > 0 && reserved == 0 && free + gatewayFee + earned == 1 ether, "the deposit");
        require(address(things).balance - heldBefore == 1 ether - earned, "the precompile's balance");
    }

    function _ask() private returns (uint256 requestId) {
        requestId = thermometer.ask{value: 1 ether}();
        _endBlock();
    }

    function _command() private returns (uint256 requestId) {
        _grant(address(thermostat), WRITE);
        requestId = thermostat.set{value: 1 ether}(sensor);
        _endBlock();
    }

    function _status(uint256 requestId) private view returns (IThings.Status status) {
        (status,,) = things.statusOf(requestId);
    }
}
