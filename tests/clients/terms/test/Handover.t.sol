// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {HandoverTerms} from "pervade/examples/HandoverTerms.sol";
import "./Fixture.sol";

/// @dev At 60 degrees north, a container passes a retailer after 5 of 10 minutes. There, 1e-7 degrees of longitude are 5.56 mm.
contract HandoverTest is Fixture {
    ITerms private terms = vm.deployCode("HandoverTerms.sol");

    function _passing(int64 east) private pure returns (Input memory input) {
        input = _period(abi.encode(HandoverTerms.Parameters(300, 50, 60, 90)), 10 minutes, 2);
        input.series[0] = _regular(START, START + 11 minutes, 60, Readings.position(60e7 - 5e5, east), Readings.position(1e5, 0));
        input.series[1] = _regular(START, START + 11 minutes, 60, Readings.position(60e7, 0), 0);
    }

    function test_PaysOnlyForAMeetingWithinTheRadiusAndThePeriod() external view {
        Input memory near = _passing(8_900);
        _expect(_evaluate(terms, near).amount, 300);
        _expect(_evaluate(terms, _passing(9_300)).amount, 0);
        near.end = START + 5 minutes - 1;
        _expect(_evaluate(terms, near).amount, 0);
    }

    function test_AStrayFixOrTwoTrackersWithoutOneAreNoMeeting() external view {
        // The container passes 11 km to the east.
        Input memory input = _passing(0.2e7);
        _expect(_evaluate(terms, input).amount, 0);
        input.series[0][5] = input.series[1][5];
        _expect(_evaluate(terms, input).amount, 0, 0, 300);
        input.series[0][5] = input.series[1][5] = input.series[1][5].withValue(Readings.position(0, 0));
        _expect(_evaluate(terms, input).amount, 0, 0, 300);
    }

    function test_AnInaccurateFixProvesNoMeeting() external view {
        Input memory input = _passing(0);
        Reading[][] memory all = new Reading[][](4);
        (all[0], all[1], all[2]) = (input.series[0], input.series[1], _regular(START, START + 11 minutes, 60, 50, 0));
        input.series = all;
        _expect(_evaluate(terms, input).amount, 300);
        all[2][5] = all[2][5].withValue(51);
        _expect(_evaluate(terms, input).amount, 0, 0, 300);
    }

    function test_LosingOnePercentOfThePositionsHoldsNothing() external view {
        _requireLittleHeld(terms, _passing(0));
    }

    function test_HidingTheMeetingHoldsThePrice() external view {
        for (uint256 source = 0; source < 2; source++) {
            Input memory input = _passing(0);
            input.series[source] = _without(input.series[source], START + 210, START + 390);
            _expect(_evaluate(terms, input).amount, 0, 0, 300);
        }
        vm.assertEq(_largestGain(terms, _passing(0), 0, 40), 0, "gain");
    }
}
