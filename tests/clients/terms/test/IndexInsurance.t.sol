// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Counter} from "pervade/terms/Counters.sol";
import {IndexInsuranceTerms} from "pervade/terms/templates/IndexInsuranceTerms.sol";
import "./Fixture.sol";

/// @dev A sum of 10,000.00 is insured on three gauges that report tenths of a millimeter every hour.
contract IndexInsuranceTest is Fixture {
    int256 private constant SUM = 1_000_000;
    ITerms private terms;

    function setUp() external {
        terms = vm.deployCode("IndexInsuranceTerms.sol");
    }

    function _season(int256 strike, int256 exit, int256 hourCount) private pure returns (Input memory input) {
        input = _period(abi.encode(IndexInsuranceTerms.Parameters(SUM, strike, exit, "mm", 10, Counter(90 minutes, 1_000, 1, 0), new Change[](0))), hourCount * 1 hours, 3);
        for (uint256 gauge = 0; gauge < 3; gauge++) {
            input.series[gauge] = new Reading[](uint256(hourCount + 1));
            int256 total = 4_000;
            for (int256 i = 0; i <= hourCount; i++) {
                input.series[gauge][uint256(i)] = Readings.pack(START + i * 1 hours, total, 0);
                if (_noise(i) < 60) total += _noise(i + int256(gauge)) % 20;
            }
        }
    }

    function test_ADroughtMatchesTheIndependentCalculation() external view {
        Input memory input = _season(800, 110, 720);
        Bill memory bill = _evaluate(terms, input);
        _expect(bill.amount, Expected.DROUGHT_PAYOUT);
        vm.assertEq(bill.lines[0].quantity, Expected.RAIN * 1e17, "rain");
        _measure(terms, input);
    }

    function test_AFloodPaysFromTheStrikeUpToTheSumInsured() external view {
        _expect(_evaluate(terms, _season(Expected.RAIN + 1, 900, 720)).amount, 0);
        _expect(_evaluate(terms, _season(Expected.RAIN - 1, Expected.RAIN + 3, 720)).amount, SUM / 4);
        _expect(_evaluate(terms, _season(1, 2, 720)).amount, SUM);
    }

    function test_AGapLosesNoRainAndSilenceIsNoDrought() external view {
        Input memory input = _season(800, 110, 720);
        for (uint256 gauge = 0; gauge < 3; gauge++) input.series[gauge] = _without(input.series[gauge], START + 1 days, START + 20 days);
        _expect(_evaluate(terms, input).amount, Expected.DROUGHT_PAYOUT);
        input.series[0] = new Reading[](0);
        Range memory payout = _evaluate(terms, input).amount;
        require(payout.least > 0 && payout.least <= Expected.DROUGHT_PAYOUT && Expected.DROUGHT_PAYOUT <= payout.most && payout.most < SUM, "one fails");
        input.series[1] = new Reading[](0);
        _expect(_evaluate(terms, input).amount, 0, 0, SUM);
    }

    function test_APeriodThatEndsEarlyHasItsShareOfTheStrikeAndTheSum() external view {
        // Half of a period with twice the strike, the exit and the length has half of the sum insured.
        Input memory input = _season(1_600, 220, 720);
        input.periodSeconds *= 2;
        vm.assertApproxEqAbs(_evaluate(terms, input).amount.estimate, Expected.DROUGHT_PAYOUT / 2, 1, "payout");
    }

    function test_DroppingReadingsGainsNothing() external view {
        vm.assertEq(_largestGain(terms, _season(200, 0, 96), 0, 90), 0, "gain");
    }
}
