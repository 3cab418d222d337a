// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Calendar} from "../terms/Calendar.sol";
import {Counter} from "../terms/Counters.sol";
import {Bill, ITerms, Input} from "../terms/ITerms.sol";
import {Range, exactly} from "../terms/Ranges.sol";
import {Window} from "../terms/Tariffs.sol";
import {Usage, Usages} from "../terms/Usages.sol";

/// @title A flat fee with a daily allowance in peak hours
/// @notice Energy is included in the fee, except for what exceeds an allowance in the local peak hours of a day from Monday to Friday.
/// The only source is a meter in Wh. A day that the billed time cuts has the whole allowance.
contract DailyAllowanceTerms is ITerms {
    /// @param peakFrom The local time at which the peak hours start, in seconds since midnight.
    struct Parameters {
        int256 fee;
        int256 pricePerKwh;
        int256 allowance;
        int256 peakFrom;
        int256 peakUntil;
        Counter meter;
    }

    int256 private constant SATURDAY = 5;

    /// @notice Reverts unless the parameters are usable.
    function check(Parameters memory p) public pure {
        require(p.fee > 0 && p.pricePerKwh > 0 && p.allowance >= 0, "fee and pricePerKwh must be positive, and allowance must not be negative");
        require(p.peakFrom >= 0 && p.peakFrom < p.peakUntil && p.peakUntil <= 1 days, "the peak hours must lie within one day");
        p.meter.check();
    }

    /// @inheritdoc ITerms
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = abi.decode(input.parameters, (Parameters));
        Window[] memory peakHours = Calendar.dailyHours(input, p.peakFrom, p.peakUntil);
        Usage memory day = Usages.between(p.meter, input.series[0], input.start, input.start);
        Range memory excess;
        while (day.to < input.end) {
            day.from = day.to;
            day.to = Calendar.endOfDay(input, day.from);
            if (Calendar.weekday(input, day.from) >= SATURDAY) continue;
            (Range memory inPeakHours,) = day.cost(peakHours);
            excess = excess.plus(inPeakHours.beyond(p.allowance));
        }

        bill.add("Fee", exactly(Calendar.prorated(input, p.fee)));
        bill.add("Beyond the daily allowance", excess.estimate * 1e15, "kW.h", excess.times(p.pricePerKwh).over(1000));
    }
}
