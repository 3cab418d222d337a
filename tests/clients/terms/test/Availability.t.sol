// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {AvailabilityTerms} from "pervade/terms/templates/AvailabilityTerms.sol";
import "./Fixture.sol";

/// @dev A fee of 5,000.00, less 10% below an availability of 98%, and 25% below 95%. The machine reports every minute.
contract AvailabilityTest is Fixture {
    int256 private constant FEE = 500_000;
    ITerms private terms;

    function setUp() external {
        terms = vm.deployCode("AvailabilityTerms.sol");
    }

    function _machine(int256 minuteCount) private pure returns (Input memory input) {
        AvailabilityTerms.Parameters memory p = AvailabilityTerms.Parameters(FEE, new AvailabilityTerms.Tier[](2), new string[](2), 90, 3 minutes);
        (p.tiers[0], p.tiers[1]) = (AvailabilityTerms.Tier(980_000, 50_000), AvailabilityTerms.Tier(950_000, 125_000));
        (p.downStates[0], p.downStates[1]) = ("off", "fault");
        input = _period(abi.encode(p), minuteCount * 1 minutes, 1);
        input.series[0] = new Reading[](uint256(minuteCount + 1));
        int256 running = Readings.text("running");
        for (int256 i = 0; i <= minuteCount; i++) input.series[0][uint256(i)] = Readings.pack(START + i * 1 minutes, running, 0);
    }

    function _fail(Input memory input, uint256 from, uint256 count) private pure returns (Input memory) {
        for (uint256 i = from; i < from + count; i++) input.series[0][i] = input.series[0][i].withValue(Readings.text("fault"));
        return input;
    }

    function test_AMonthMatchesTheIndependentCalculation() external view {
        Input memory input = _machine(43_200);
        for (uint256 i = 0; i < 4_320; i++) if (_noise(int256(i)) < 5) _fail(input, 10 * i, 10);
        Bill memory bill = _evaluate(terms, input);
        _expect(bill.amount, FEE);
        vm.assertEq(bill.lines[1].quantity, Expected.DOWN_MINUTES * 1e18, "downtime");
        _measure(terms, input);
    }

    function test_ACreditStartsJustBelowItsTarget() external view {
        for (uint256 i = 0; i < 4; i++) {
            _expect(_evaluate(terms, _fail(_machine(500), 7, [10, 11, 25, 26][i])).amount, FEE - [int256(0), 50_000, 50_000, 125_000][i]);
        }
    }

    function test_APartOfAPeriodHasItsShareOfTheFeeAndTheCredit() external view {
        Input memory input = _fail(_machine(500), 7, 11);
        input.periodSeconds *= 4;
        _expect(_evaluate(terms, input).amount, (FEE - 50_000) / 4);
    }

    function test_LostReportsCostNothingAndSilenceIsHeld() external view {
        Input memory input = _fail(_machine(1_440), 100, 7);
        Reading[] memory all = input.series[0];
        for (uint256 seed = 0; seed < 6; seed++) {
            input.series[0] = _lossy(all, [1, 3, 10][seed % 3], seed);
            _expect(_evaluate(terms, input).amount, FEE);
        }
        input.series[0] = _without(all, START + 3 hours, input.end);
        _expect(_evaluate(terms, input).amount, FEE - 125_000, FEE, FEE);
    }

    function test_DroppingReportsGainsNothing() external view {
        vm.assertEq(_largestGain(terms, _fail(_fail(_machine(300), 50, 4), 297, 4), 0, 90), 0, "gain");
    }

    function test_TheSearchExposesAFalseAssumption() external view {
        Input memory input = _machine(300);
        for (uint256 i = 1; i <= 7; i++) _fail(input, 20 * i, 1);
        vm.assertEq(_largestGain(terms, input, 0, 12), 50_000, "faults that are shorter than the terms assume");
    }
}
