// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ISemantics} from "pervade/ISemantics.sol";
import {IThings} from "pervade/IThings.sol";
import {SemanticClient} from "pervade/SemanticClient.sol";
import {AssetTracking} from "pervade/examples/AssetTracking.sol";
import {MockMessage, MockReading} from "pervade/test/MockTriggerRules.sol";
import {PervadeTest} from "pervade/test/PervadeTest.sol";

/// @notice Tests contracts that use triggers and latest values, with mocks instead of things.
contract AssetTrackingTest is PervadeTest, SemanticClient {
    function setUp() external {
        _installPervade();
    }

    function test_ArrivalsOfAFleetsContainerAreCounted() external {
        things.setFleet("container", "fleet");
        AssetTracking tracking = new AssetTracking("fleet", "retailer");
        tracking.arm{value: 1 ether}();
        _report("retailer", 0, IThings.TrustLevel.Device);
        _report("container", 0, IThings.TrustLevel.Gateway);
        _report("container", 5000, IThings.TrustLevel.Device);
        require(tracking.arrivals("container") == 0, "counted an unsigned or distant position");
        _report("container", 4000, IThings.TrustLevel.Device);
        _report("container", 9000, IThings.TrustLevel.Device);
        _report("container", 0, IThings.TrustLevel.Device);
        require(tracking.arrivals("container") == 2, "two arrivals");
    }

    /// @param latitude In units of 1e-7 degrees, which are 1.1 cm each.
    function _report(bytes32 thing, int256 latitude, IThings.TrustLevel trustLevel) private {
        MockReading[] memory readings = new MockReading[](1);
        readings[0] = MockReading(thing, "geo", ISemantics.ValueKind.Position, latitude << 128, 0, 0);
        things.receiveMessage(MockMessage(thing, "mapping", "model", trustLevel, uint64(block.timestamp) * 1000, readings));
        things.endBlock();
    }

    function test_LatestNumberIsRescaled() external {
        ISemantics.Observation memory observation;
        (observation.subject, observation.property, observation.unit) = ("cellar", "temperature", "Cel");
        (observation.number, observation.exponent, observation.timeMs) = (2150, -2, uint64(block.timestamp) * 1000);
        semantics.setLatest("cellar", "climate", observation);
        require(latestNumber("cellar", "cellar", "climate", "temperature", 60, "Cel", 0) == 22, "21.5 is rounded to 22");
        observation.number = -2050;
        semantics.setLatest("cellar", "climate", observation);
        require(latestNumber("cellar", "cellar", "climate", "temperature", 60, "Cel", 0) == -20, "-20.5 is rounded to -20");
        requireTrustLevel("cellar", "cellar", "climate", "temperature", ISemantics.TrustLevel.Device);
        semantics.setTrustLevel("cellar", "cellar", "climate", "temperature", ISemantics.TrustLevel.Gateway);
        require(semantics.trustLevelOf("cellar", "cellar", "climate", "temperature") == ISemantics.TrustLevel.Gateway, "the trust level was not stored");
    }
}
