// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Arrivals, Geofence} from "../Arrivals.sol";
import {Bill, ITerms, Input} from "../ITerms.sol";
import {Range, exactly} from "../Ranges.sol";
import {Readings} from "../Readings.sol";
import {Sensor, Signal, Signals} from "../Signals.sol";

/// @title The freight for a load that must stay within a band of temperatures until it is delivered
/// @notice The first source shows the delivery: a tracker's positions, or a receiver's scans. The others are probes, in hundredths
/// of a degree Celsius. The worst probe counts for each penalty.
contract ColdChainTerms is ITerms {
    /// @param allowedSeconds The time outside the band from `low` to `high` that costs nothing.
    /// @param meanLimit The highest mean kinetic temperature that costs nothing.
    /// @param frozenSeconds The longest time at or below `freezing` for which any freight is paid. That time is rounded to minutes.
    /// @param latePenalty The penalty if the load is not delivered within the period. The terms cannot tell a late load from a lost one.
    /// @param handover The text that the receiver scans. If it is empty, the load is delivered on reaching `destination`.
    /// @param probe The assumptions about the probes. The tracker reports as often as they do.
    struct Parameters {
        int256 price;
        int256 low;
        int256 high;
        int256 allowedSeconds;
        int256 penaltyPerHour;
        int256 meanLimit;
        int256 meanPenalty;
        int256 freezing;
        int256 frozenSeconds;
        int256 latePenalty;
        string handover;
        Geofence destination;
        int256 maxMetersPerSecond;
        Sensor probe;
    }

    /// @notice Reverts unless the parameters are usable.
    function check(Parameters memory p) public pure {
        require(p.price > 0, "price must be positive");
        require(p.penaltyPerHour >= 0 && p.meanPenalty >= 0 && p.latePenalty >= 0, "penalties must not be negative");
        require(p.allowedSeconds >= 0 && p.frozenSeconds >= 0, "allowedSeconds and frozenSeconds must not be negative");
        require(p.freezing < p.low && p.low < p.high && p.low < p.meanLimit, "low must be above freezing, and below high and meanLimit");
        // Narrower limits would declare every gap harmless.
        require(p.probe.lowest <= p.freezing && p.probe.highest > p.high && p.probe.highest > p.meanLimit, "the probe must reach beyond all limits");
        require(p.probe.maxChangePerHour > 0, "maxChangePerHour must be positive");
        Signals.check(p.probe);
        if (bytes(p.handover).length > 0) return;
        require(p.maxMetersPerSecond > 0, "maxMetersPerSecond must be positive");
        Arrivals.check(p.destination);
    }

    /// @inheritdoc ITerms
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = abi.decode(input.parameters, (Parameters));
        check(p);
        require(input.series.length >= 2, "the sources must be the delivery and at least one probe");
        Range memory delivery = bytes(p.handover).length > 0
            ? Arrivals.firstReport(input.series[0], Readings.text(p.handover), input.start, input.end)
            : Arrivals.arrival(Arrivals.distances(input.series[0], p.destination), p.probe.maxStepSeconds, p.maxMetersPerSecond, input.start, input.end);

        (Range memory outside, Range memory frozen, Range memory mean) = (exactly(0), exactly(0), exactly(type(int128).min));
        for (uint256 i = 1; i < input.series.length; i++) {
            Signal memory probe = Signal(input.series[i], p.probe, input.start, delivery.min(exactly(input.end)));
            probe.doubtImpossible();
            outside = outside.max(probe.secondsOutside(p.low, p.high));
            frozen = frozen.max(probe.secondsWithin(type(int128).min, p.freezing));
            mean = mean.max(probe.meanKineticTemperature());
        }

        // Without rounding, a second of jitter in three readings of five minutes would decide the whole freight.
        frozen = frozen.over(1 minutes).times(1 minutes);
        outside = outside.beyond(p.allowedSeconds);
        bill.add("Freight", exactly(p.price));
        bill.add("Excursions beyond the allowance", outside.estimate * 1e18 / 1 minutes, "min", outside.times(-p.penaltyPerHour).over(1 hours));
        bill.add("Mean kinetic temperature", mean.estimate * 1e16, "Cel", mean.exceeds(p.meanLimit).times(-p.meanPenalty));
        bill.add("Freezing", frozen.estimate * 1e18 / 1 minutes, "min", frozen.exceeds(p.frozenSeconds).times(-p.price));
        bill.add("Late delivery", delivery.exceeds(input.end).times(-p.latePenalty));
        bill.clamp("Penalties beyond the freight", 0, p.price);
        if (delivery.most <= input.end) bill.completedAt = delivery.most;
    }
}
