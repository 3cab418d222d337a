// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Arrivals, Geofence} from "../terms/Arrivals.sol";
import {Bill, ITerms, Input} from "../terms/ITerms.sol";
import {Range, exactly} from "../terms/Ranges.sol";
import {Sensor, Signal} from "../terms/Signals.sol";

/// @title Detention of a truck
/// @notice Each stay at the dock has some free time. The rest is paid per started quarter hour, up to a cap per period.
/// The only source is the truck's position. A stay across the end of a period has free time in both.
contract DetentionTerms is ITerms {
    struct Parameters {
        int256 ratePerHour;
        int256 cap;
        int256 freeSeconds;
        Geofence dock;
        int256 maxStepSeconds;
    }

    int256 private constant MAX_METERS_PER_HOUR = 120_000;

    /// @notice Reverts unless the parameters are usable.
    function check(Parameters memory p) public pure {
        require(p.ratePerHour > 0 && p.cap > 0 && p.maxStepSeconds > 0, "ratePerHour, cap and maxStepSeconds must be positive");
        Arrivals.check(p.dock);
    }

    /// @inheritdoc ITerms
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = abi.decode(input.parameters, (Parameters));
        Sensor memory tracker = Sensor(p.maxStepSeconds, 1 days, MAX_METERS_PER_HOUR, 0, 100_000);
        Signal memory meters = Signal(Arrivals.distances(input.series[0], p.dock), tracker, input.start, exactly(input.end));
        Range memory quarters = meters.spells(0, 0, p.freeSeconds).excessSeconds.started(15 minutes);

        bill.add("Detention", quarters.estimate * 1e18 / 4, "h", quarters.times(p.ratePerHour).over(4));
        bill.clamp("Beyond the cap", 0, p.cap);
    }
}
