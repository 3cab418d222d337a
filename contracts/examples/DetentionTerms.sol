// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Arrivals, Geofence} from "../terms/Arrivals.sol";
import {Calendar} from "../terms/Calendar.sol";
import {Bill, ITerms, Input} from "../terms/ITerms.sol";
import {Range, exactly} from "../terms/Ranges.sol";
import {Reading} from "../terms/Readings.sol";
import {Sensor, Signal} from "../terms/Signals.sol";
import {Tracker, Trips} from "../terms/Trips.sol";

/// @title Detention of a truck
/// @notice Each stay at the dock has some free time. The rest is paid per started quarter hour, up to a cap per period.
/// The sources are the truck's position and, optionally, its accuracy in meters. A stay across the end of a period has free time in both.
contract DetentionTerms is ITerms {
    struct Parameters {
        int256 ratePerHour;
        int256 cap;
        int256 freeSeconds;
        Geofence dock;
        int256 maxStepSeconds;
    }

    int256 private constant MAX_METERS_PER_SECOND = 35;
    /// @dev A truck that is seen at the dock again within this time has not ended its stay, so a lost or stray fix gives no new free time.
    int256 private constant RETURN_SECONDS = 30 minutes;

    /// @notice Reverts unless the parameters are usable.
    function check(Parameters memory p) public pure {
        require(p.ratePerHour > 0 && p.cap > 0 && p.maxStepSeconds > 0, "ratePerHour, cap and maxStepSeconds must be positive");
        Arrivals.check(p.dock);
    }

    /// @inheritdoc ITerms
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = abi.decode(input.parameters, (Parameters));
        Tracker memory tracker = Tracker(p.maxStepSeconds, MAX_METERS_PER_SECOND, 0);
        Reading[] memory fixes = Arrivals.distances(input.series[0], p.dock);
        if (input.series.length > 1) Trips.doubtInaccurate(fixes, input.series[1], p.dock.radiusMeters);
        fixes = tracker.believed(fixes, RETURN_SECONDS);
        Sensor memory sensor = Sensor(p.maxStepSeconds, 1 days, MAX_METERS_PER_SECOND * 1 hours, 0, 100_000);
        Signal memory meters = Signal(fixes, sensor, input.start, exactly(input.end));
        Range memory quarters = meters.spells(0, 0, p.freeSeconds).excessSeconds.started(15 minutes);

        bill.add("Detention", quarters.estimate * 1e18 / 4, "h", quarters.times(p.ratePerHour).over(4));
        bill.clamp("Beyond the cap", 0, Calendar.prorated(input, p.cap));
    }
}
