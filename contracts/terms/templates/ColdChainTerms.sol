// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Arrivals, Geofence} from "../Arrivals.sol";
import {Bill, ITerms, Input} from "../ITerms.sol";
import {Range, exactly} from "../Ranges.sol";
import {Reading, Readings} from "../Readings.sol";
import {Sensor, Signal, Signals} from "../Signals.sol";
import {Stay, Tracker, Trips} from "../Trips.sol";

/// @title The freight for a load that must stay within a band of temperatures from its pickup to its delivery
/// @notice The first source shows the trip: a tracker's positions, or a receiver's scans. The others are probes, in hundredths
/// of a degree Celsius. The worst probe counts for each penalty.
contract ColdChainTerms is ITerms {
    /// @dev The number of steps within which two excursions and returns can be two probes that report in turn.
    int256 private constant ALTERNATION_STEPS = 5;

    /// @param allowedSeconds The time outside the band from `low` to `high` that costs nothing.
    /// @param meanLimit The highest mean kinetic temperature that costs nothing.
    /// @param frozenSeconds The longest time at or below `freezing` for which any freight is paid. That time is rounded to minutes.
    /// @param latePenalty The penalty for a late delivery. A load that is not delivered within the period may never be, so its freight is held.
    /// @param lateSeconds The last part of the period, in which a delivery is late.
    /// @param handover The text that the receiver scans. If it is empty, the load is delivered by a stop at `destination`.
    /// @param origin The place of the pickup. If its center is 0, 0, temperatures count from the start of the period, and the tracker
    /// must only have been away from the destination.
    /// @param staySeconds The shortest stop that is a pickup or a delivery.
    /// @param forgivenSeconds The missing time of each probe that is taken to lie between its neighbors. That never hides freezing.
    /// @param forgivenLossPercent The share of each probe's readings that is also forgiven, if they are lost one at a time.
    /// @param hasAccuracy Whether the last source is no probe, but the accuracy of the positions in meters.
    /// @param sleepMeters The distance from a stop within which a tracker that has slept, or had no fix, has one again. With zero,
    /// a silence is never a stop. Otherwise a truck that drives through as an outage begins can earn the freight.
    /// @param maxWarmingPerHour The fastest change with open doors, which bounds the gaps that are not forgiven.
    /// @param probe The assumptions about the probes. Its `maxChangePerHour` bounds cooling. The tracker reports as often as they do.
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
        int256 lateSeconds;
        string handover;
        Geofence destination;
        Geofence origin;
        int256 staySeconds;
        int256 forgivenSeconds;
        uint8 forgivenLossPercent;
        bool hasAccuracy;
        int256 maxMetersPerSecond;
        int256 sleepMeters;
        int256 maxWarmingPerHour;
        Sensor probe;
    }

    /// @dev Times that are not in the period are its end plus one.
    /// @param start The time from which temperatures count.
    /// @param unloading The delivery, which is its `arrival`. A scan proves it at once.
    struct Trip {
        Range start;
        Range pickup;
        Stay unloading;
    }

    /// @dev What the worst probes show.
    struct Exposure {
        Range outside;
        Range frozen;
        Range mean;
    }

    /// @notice Reverts unless the parameters are usable.
    function check(Parameters calldata) external pure {
        // A second decoder would not fit the limit on code size.
        _checked(msg.data[4:]);
    }

    /// @notice Returns the scan or the place that can prove the delivery, as `ITerms` describes.
    function completingValue(bytes memory parameters) external pure returns (int256 value, int256 radiusMeters) {
        Parameters memory p = abi.decode(parameters, (Parameters));
        if (bytes(p.handover).length > 0) return (Readings.text(p.handover), 0);
        return (Readings.position(p.destination.latitude, p.destination.longitude), p.destination.radiusMeters);
    }

    /// @inheritdoc ITerms
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = _checked(input.parameters);
        require(input.series.length >= (p.hasAccuracy ? 3 : 2), "the sources must include a probe");
        Trip memory trip = _trip(p, input);
        Stay memory unloading = trip.unloading;

        bool isAwaited;
        Exposure memory worst = Exposure(exactly(0), exactly(0), exactly(type(int128).min));
        for (uint256 i = 1; i < input.series.length - (p.hasAccuracy ? 1 : 0); i++) {
            if (_expose(p, input, trip, input.series[i], worst)) isAwaited = true;
        }

        // Without rounding, a second of jitter in three readings of five minutes would decide the whole freight.
        Range memory frozen = worst.frozen.over(1 minutes).times(1 minutes);
        Range memory outside = worst.outside.beyond(p.allowedSeconds);
        bill.add("Freight", exactly(p.price));
        bill.add("Excursions beyond the allowance", outside.estimate * 1e18 / 1 minutes, "min", outside.times(-p.penaltyPerHour).over(1 hours));
        bill.add("Mean kinetic temperature", worst.mean.estimate * 1e16, "Cel", worst.mean.exceeds(p.meanLimit).times(-p.meanPenalty));
        bill.add("Freezing", frozen.estimate * 1e18 / 1 minutes, "min", frozen.exceeds(p.frozenSeconds).times(-p.price));
        bill.add("Late delivery", unloading.arrival.exceeds(_due(p, input, unloading)).times(-p.latePenalty));
        if (unloading.arrival.most > input.end) {
            // No reading of the period shows whether the load arrives later. It is estimated as lost if it has certainly not arrived.
            Range memory isLost = Range(0, unloading.arrival.exceeds(input.end).least, 1);
            bill.add("No delivery", isLost.times(Math.min(p.latePenalty - p.price, 0)));
        }
        if (trip.pickup.most > input.end) bill.add("No pickup", trip.pickup.exceeds(input.end).times(-p.price));
        if (unloading.doubts & Trips.PARKED != 0) bill.add("Delivery assumed from a silence", exactly(0));
        bill.clamp("Penalties beyond the freight", 0, p.price);

        // A logger may still send what it has stored, and an early settlement would forgive whatever that shows.
        if (isAwaited && bill.amount.least == bill.amount.most) return bill;
        // Likewise, later fixes can show that a stop in doubt was none.
        if (unloading.provedAt <= input.end && unloading.doubts == 0) bill.completedAt = unloading.provedAt;
    }

    function _checked(bytes memory parameters) private pure returns (Parameters memory p) {
        p = abi.decode(parameters, (Parameters));
        require(p.price > 0, "price must be positive");
        require(p.penaltyPerHour | p.meanPenalty | p.latePenalty >= 0, "penalties must not be negative");
        require(p.allowedSeconds | p.frozenSeconds | p.forgivenSeconds | p.lateSeconds >= 0, "durations must not be negative");
        require(p.freezing < p.low && p.low < p.high && p.low < p.meanLimit, "low must be above freezing, and below high and meanLimit");
        // Narrower limits would declare every gap harmless.
        require(p.probe.lowest <= p.freezing && p.probe.highest > p.high && p.probe.highest > p.meanLimit, "the probe must reach beyond all limits");
        require(p.probe.maxChangePerHour > 0 && p.maxWarmingPerHour > 0, "maxChangePerHour and maxWarmingPerHour must be positive");
        Signals.check(p.probe);
        if (bytes(p.handover).length > 0) {
            require(!_hasOrigin(p) && !p.hasAccuracy, "origin and accuracy need a tracker, so remove handover");
            return p;
        }
        _tracker(p).check();
        require(p.sleepMeters >= 0 && p.sleepMeters <= 50_000, "sleepMeters must be 0 to 50,000");
        Arrivals.check(p.destination);
        if (!_hasOrigin(p)) return p;
        Arrivals.check(p.origin);
        int256 center = Readings.position(p.origin.latitude, p.origin.longitude);
        int256 apart = Arrivals.distance(center, p.destination, Arrivals.cosine(p.destination.latitude));
        // A truck that is any closer has not left the destination.
        require(apart > p.origin.radiusMeters + 500, "origin and destination must be over 500 m apart");
    }

    function _trip(Parameters memory p, Input memory input) private pure returns (Trip memory trip) {
        trip.start = exactly(input.start);
        trip.pickup = trip.start;
        if (bytes(p.handover).length > 0) {
            trip.unloading.arrival = Arrivals.firstReport(input.series[0], Readings.text(p.handover), input.start, input.end);
            trip.unloading.provedAt = trip.unloading.arrival.most;
            return trip;
        }

        Tracker memory tracker = _tracker(p);
        Reading[] memory remaining = _metersTo(p, input, p.destination, 0);
        if (_hasOrigin(p)) return _tripFromOrigin(p, input, remaining);
        trip.pickup = tracker.firstAbsence(remaining, input.start, input.end);
        trip.unloading = tracker.confirmedStay(remaining, trip.pickup, input.end);
    }

    /// @dev Returns the time after which a delivery is late. The next regular fix is in time if the speed allows a punctual arrival.
    function _due(Parameters memory p, Input memory input, Stay memory unloading) private pure returns (int256 due) {
        due = input.end - p.lateSeconds;
        if (unloading.enteredAt != 0 && unloading.enteredAt <= due) due = Math.min(due + p.probe.maxStepSeconds, input.end);
    }

    /// @dev Returns the trip that ends with the first delivery after the truck was at the origin.
    function _tripFromOrigin(Parameters memory p, Input memory input, Reading[] memory remaining) private pure returns (Trip memory trip) {
        Tracker memory tracker = _tracker(p);
        Reading[] memory driven = _metersTo(p, input, p.origin, input.start);
        int256 start = input.start;
        Stay memory loading = tracker.firstStay(driven, exactly(start), input.end);
        // If the truck soon stops at the origin, a tracker that is switched on late is taken to have missed no earlier pickup.
        if (loading.provedAt != 0 && loading.arrival.estimate <= start + _lateStart(p) && driven[0].time() > start) {
            start = driven[0].time();
            loading = tracker.firstStay(driven, exactly(start), input.end);
        }
        Range memory loaded = loading.departure.max(exactly(start));
        // The period can start as the truck leaves, and its logger can be switched on after that.
        bool isUnderWay = tracker.startsInside(driven, start, _lateStart(p))
            && (loading.provedAt == 0 || Trips.isSeenOutside(driven, start, loading.arrival.estimate));
        trip.start = isUnderWay ? exactly(input.start) : loaded;
        // A silence or a late start near the origin is no pickup if the truck has only stood at a destination close by.
        trip.pickup = trip.start.max(tracker.firstAbsence(remaining, input.start, input.end));
        trip.pickup.least = trip.start.least;
        trip.unloading = tracker.confirmedStay(remaining, trip.pickup, input.end);

        if (isUnderWay && loading.provedAt != 0) {
            // A truck that comes back for good without a delivery has picked up nothing.
            trip.pickup = loaded.min(trip.unloading.arrival);
            // A late logger only shows that the truck can have come from the origin. A trip that it shows in full may be the real one.
            if (driven[0].time() > start && driven[0].value() > 0) {
                Stay memory second = tracker.confirmedStay(remaining, loaded, input.end);
                if (second.provedAt != 0) {
                    second.arrival = trip.unloading.arrival.union(second.arrival);
                    second.enteredAt = trip.unloading.enteredAt;
                    trip.unloading = second;
                }
            }
        }

        // Positions do not show at which stop the truck was loaded. Counting only from the last one would let a return erase a breach.
        Range memory last = tracker.lastDeparture(driven, trip.start.most, trip.unloading.arrival.most);
        trip.start = Range(trip.start.least, last.estimate, last.most);
    }

    function _metersTo(Parameters memory p, Input memory input, Geofence memory fence, int256 coveredFrom) private pure returns (Reading[] memory kept) {
        Reading[] memory all = Arrivals.distances(input.series[0], fence);
        if (p.hasAccuracy) Trips.doubtInaccurate(all, input.series[input.series.length - 1], fence.radiusMeters);
        // That time covers one lost or stray fix.
        kept = _tracker(p).believed(all, p.probe.maxStepSeconds * 3 / 2);
        if (p.sleepMeters > 0) _tracker(p).assumeParked(kept, all, p.sleepMeters, coveredFrom);
    }

    /// @dev Raises `worst` to what a probe shows. Returns whether a forgiven gap lacks more than one reading.
    function _expose(Parameters memory p, Input memory input, Trip memory trip, Reading[] memory series, Exposure memory worst)
        private pure returns (bool isAwaited)
    {
        Sensor memory sensor = p.probe;
        int256 agreedChange = sensor.maxChangePerHour;
        Signal memory probe = Signal(series, sensor, Math.min(trip.start.least, input.end - 1), trip.unloading.arrival);
        probe.end = probe.end.clamp(probe.start + 1, input.end);
        probe.doubtImpossible();
        probe.doubtAlternating(p.low, Math.min(p.high, p.meanLimit), ALTERNATION_STEPS * sensor.maxStepSeconds);
        // A first reading within one step is on time. A later one says nothing about the load at its pickup, which may have been frozen.
        probe.padStart(sensor.maxStepSeconds);
        probe.doubtStart();
        Range memory start = trip.start.min(exactly(input.end - 1));

        // Doors warm a load quickly, and it recovers quickly. Only a fast change below the band says that it can also freeze quickly.
        probe.heedChanges(type(int128).min, p.low - 1);
        worst.frozen = worst.frozen.max(_fromAnyStart(p, probe, start, _frozen));

        sensor.maxChangePerHour = Math.max(sensor.maxChangePerHour, p.maxWarmingPerHour);
        probe.heedChanges(type(int128).min, type(int128).max);
        int256 earlySeconds = trip.unloading.arrival.most <= input.end ? p.forgivenSeconds : int256(0);
        probe.padEnd(earlySeconds + sensor.maxStepSeconds);
        isAwaited = probe.forgiveWithSingles(p.forgivenSeconds, int256(uint256(p.forgivenLossPercent))) > sensor.maxStepSeconds;
        worst.outside = worst.outside.max(_fromAnyStart(p, probe, start, _outside));
        worst.mean = worst.mean.max(_fromAnyStart(p, probe, start, _mean));
        // What one probe has shown says nothing about the next.
        sensor.maxChangePerHour = agreedChange;
    }

    /// @dev Measures a signal from the estimated, the earliest and the latest start, if the positions leave the time of the pickup open.
    function _fromAnyStart(
        Parameters memory p,
        Signal memory probe,
        Range memory start,
        function(Parameters memory, Signal memory) pure returns (Range memory) measure
    ) private pure returns (Range memory result) {
        result = measure(p, _from(probe, start.estimate));
        if (start.least < start.estimate) result = result.union(measure(p, probe));
        if (start.most > start.estimate) result = result.union(measure(p, _from(probe, start.most)));
    }

    function _from(Signal memory probe, int256 start) private pure returns (Signal memory) {
        return Signal(probe.series, probe.sensor, start, probe.end.max(exactly(start + 1)));
    }

    function _frozen(Parameters memory p, Signal memory probe) private pure returns (Range memory) {
        return probe.secondsWithin(type(int128).min, p.freezing);
    }

    function _outside(Parameters memory p, Signal memory probe) private pure returns (Range memory) {
        return probe.secondsOutside(p.low, p.high);
    }

    function _mean(Parameters memory, Signal memory probe) private pure returns (Range memory) {
        return probe.meanKineticTemperature();
    }

    /// @dev Returns the seconds after the start by which a tracker must be switched on.
    function _lateStart(Parameters memory p) private pure returns (int256) {
        return p.forgivenSeconds + p.probe.maxStepSeconds;
    }

    function _tracker(Parameters memory p) private pure returns (Tracker memory) {
        return Tracker(p.probe.maxStepSeconds, p.maxMetersPerSecond, p.staySeconds);
    }

    function _hasOrigin(Parameters memory p) private pure returns (bool) {
        return p.origin.latitude != 0 || p.origin.longitude != 0;
    }
}
