// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Calendar} from "../Calendar.sol";
import {Counter} from "../Counters.sol";
import {Bill, ITerms, Input} from "../ITerms.sol";
import {Range, Ranges, exactly} from "../Ranges.sol";
import {Reading} from "../Readings.sol";
import {Restarts} from "../Restarts.sol";
import {Change} from "../Tariffs.sol";
import {Usage, Usages} from "../Usages.sol";

/// @title A payout for too little or too much of something that accumulates, such as rain
/// @notice Each source is the counter of one gauge. The index is the median of their increases in the period, so one failed gauge of
/// three matters little. The insurer pays, and is therefore the agreement's customer. No estimate for a silent gauge creates a
/// payout. A period that ends early has its share of the strike, the exit and the sum insured.
contract IndexInsuranceTerms is ITerms {
    /// @param strike The index at which the payout starts, at the scale of the readings.
    /// @param exit The index at which the payout reaches `sumInsured`. It is below `strike` for a drought, and above it for a flood.
    /// @param countsPerUnit The increase of a gauge that makes one `unit`.
    /// @param restarts The schedule by which the gauges return to zero, or none for lifetime totals.
    struct Parameters {
        int256 sumInsured;
        int256 strike;
        int256 exit;
        string unit;
        int256 countsPerUnit;
        Counter gauge;
        Change[] restarts;
    }

    /// @notice Reverts unless the parameters are usable.
    function check(Parameters memory p) public pure {
        require(p.sumInsured > 0 && p.countsPerUnit > 0, "sumInsured and countsPerUnit must be positive");
        require(p.strike >= 0 && p.exit >= 0 && p.strike != p.exit, "strike and exit must differ, and not be negative");
        p.gauge.check();
        Restarts.check(p.restarts);
    }

    /// @notice Tells agents that no bill is complete before its period ends.
    function canComplete() external pure returns (bool) {
        return false;
    }

    /// @inheritdoc ITerms
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = abi.decode(input.parameters, (Parameters));
        check(p);
        require(input.series.length > 0, "the sources must be at least one gauge");
        Range[] memory totals = new Range[](input.series.length);
        for (uint256 i = 0; i < totals.length; i++) {
            Reading[] memory series = Restarts.total(p.gauge, p.restarts, input.series[i]);
            Usage memory usage = Usages.between(p.gauge, series, input.start, input.end);
            // A gauge's own history would let the insured party extend a dry week by cutting the link.
            if (p.exit < p.strike) usage.assumedPerDay = p.strike * 1 days / input.periodSeconds + 1;
            totals[i] = usage.quantity();
        }

        Range memory index = Ranges.median(totals);
        Range memory beyond = index.times(input.periodSeconds).plus(exactly(-p.strike * (input.end - input.start)));
        Range memory payout = beyond.times(p.sumInsured).over((p.exit - p.strike) * input.periodSeconds);
        payout = payout.clamp(0, Calendar.prorated(input, p.sumInsured));
        bill.add("Payout for the index", index.estimate * 1e18 / p.countsPerUnit, p.unit, payout);
    }
}
