// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Arrivals, Geofence} from "pervade/terms/Arrivals.sol";
import {Calendar} from "pervade/terms/Calendar.sol";
import {Counter} from "pervade/terms/Counters.sol";
import {EventLog} from "pervade/terms/Events.sol";
import {Corner, Polygons} from "pervade/terms/Polygons.sol";
import {Ranges} from "pervade/terms/Ranges.sol";
import {Restarts} from "pervade/terms/Restarts.sol";
import {Condition, Sensor, Signal, Signals, Spells} from "pervade/terms/Signals.sol";
import {Tariffs} from "pervade/terms/Tariffs.sol";
import {Stay, Tracker} from "pervade/terms/Trips.sol";
import {Baseline, Usage, Usages} from "pervade/terms/Usages.sol";
import "./Fixture.sol";

/// @dev Each measure of the library, for a day of an honest device that reports every five minutes and loses 1% of its readings.
/// The range must contain the result of complete readings, and its median width must be below 1% of that result.
contract LossesTest is Fixture {
    int256 private constant END = START + 1 days;
    int256 private constant STEP = 5 minutes;
    uint256 private constant TRIALS = 21;

    function _day() private pure returns (Reading[] memory) {
        return _regular(START - 4 * STEP, END + 4 * STEP, STEP, 0, 0);
    }

    function _check(function(Reading[] memory) external view returns (Range[] memory) measure, Reading[] memory series) private view {
        Range[] memory truth = measure(series);
        uint256[] memory wide = new uint256[](truth.length);
        for (uint256 seed = 0; seed < TRIALS; seed++) {
            Range[] memory open = measure(_lossy(series, 1, seed));
            for (uint256 i = 0; i < truth.length; i++) {
                _expect(truth[i], truth[i].estimate);
                require(truth[i].estimate > 0, "the case measures nothing");
                require(open[i].least <= truth[i].estimate && truth[i].estimate <= open[i].most, "the range misses the truth");
                if (100 * (open[i].most - open[i].least) >= truth[i].estimate) wide[i]++;
            }
        }
        for (uint256 i = 0; i < truth.length; i++) _report("trials with a width of 1% or more", int256(wide[i]));
        for (uint256 i = 0; i < truth.length; i++) require(2 * wide[i] < TRIALS, "the median width is 1% or more");
    }

    function signals(Reading[] memory series) external pure returns (Range[] memory all) {
        all = new Range[](13);
        Signal memory room = Signal(series, Sensor(STEP * 3 / 2, 1 hours, 2_00, -30_00, 50_00), START, exactly(END));
        all[0] = room.secondsWithin(15_00, 22_00);
        all[1] = room.secondsOutside(15_00, 22_00);
        all[2] = room.mean();
        (all[3], all[4]) = room.extremes();
        all[5] = room.areaAbove(15_00);
        all[6] = room.areaBelow(30_00);
        all[7] = room.meanKineticTemperature();
        Spells memory spells = room.spells(22_01, 50_00, 1 hours);
        (all[8], all[9], all[10]) = (spells.count, spells.longestSeconds, spells.excessSeconds);
        all[11] = Signals.secondsOfBoth(Condition(room, 20_00, 50_00), Condition(room, 0, 24_00));
        (all[12],) = Usages.between(Counter(1 days, 100, 0, 0), _regular(START, END, 1 hours, 1, 50), START, END).cost(room.asTariff());
    }

    function test_Signals() external view {
        // A room warms from 18 °C to 25.2 °C at noon, and cools again.
        Reading[] memory series = _day();
        for (uint256 i = 0; i < series.length; i++) {
            int256 fromNoon = (series[i].time() - START - 12 hours) / STEP;
            series[i] = series[i].withValue(25_20 - 5 * (fromNoon < 0 ? -fromNoon : fromNoon));
        }
        _check(this.signals, series);
    }

    function counters(Reading[] memory series) external pure returns (Range[] memory all) {
        all = new Range[](7);
        Counter memory meter = Counter(int64(STEP * 3 / 2), 43_000, 1, 0);
        Usage memory usage = Usages.between(meter, series, START, END);
        all[0] = usage.quantity();
        (all[1],) = usage.cost(Calendar.dailyHours(_period("", 1 days, 0), 6 hours, 22 hours));
        (all[2],) = usage.cost(Tariffs.spot(_regular(START, END, 15 minutes, 1_000, 7), 15 minutes, 0, 9_000, START, END));
        all[3] = usage.peak(15 minutes);
        all[4] = Ranges.percentile(usage.intervals(1 hours), 95);
        Baseline memory baseline;
        baseline.time = START;
        all[5] = Usages.take(meter, series, baseline, END, true).quantity();

        // The same meter returns to zero at noon.
        Change[] memory schedule = new Change[](1);
        schedule[0] = Change(START - 12 hours, 1 days);
        int256 atNoon;
        for (uint256 i = 0; i < series.length; i++) {
            if (series[i].time() <= START + 12 hours) atNoon = series[i].value();
            else series[i] = series[i].withValue(series[i].value() - atNoon);
        }
        all[6] = Usages.between(meter, Restarts.total(meter, schedule, series), START, END).quantity();
    }

    function test_Counters() external view {
        // A workshop draws 1.2 to 3.6 kW, and 18 kW more from 08:00 to 10:00.
        Reading[] memory series = _day();
        int256 total;
        for (uint256 i = 0; i < series.length; i++) {
            int256 second = series[i].time() - START;
            total += 100 + _noise(int256(i)) % 200 + (second > 8 hours && second <= 10 hours ? int256(1_500) : int256(0));
            series[i] = series[i].withValue(total);
        }
        _check(this.counters, series);
    }

    function events(Reading[] memory series) external pure returns (Range[] memory all) {
        all = new Range[](2);
        all[0] = EventLog(Counter(1 hours, 100, 0, 0), series, START, END).quantity();
        all[1] = Arrivals.firstReport(series, 40, START, END).plus(exactly(-START));
    }

    /// @dev No later reading makes up for a lost event, so this holds only while most periods lose none.
    function test_HourlyEvents() external view {
        _check(this.events, _regular(START, END + 2 hours, 1 hours, 20, 1));
    }

    function trips(Reading[] memory positions) external pure returns (Range[] memory all) {
        all = new Range[](4);
        Tracker memory tracker = Tracker(STEP * 3 / 2, 30, 10 minutes);
        Reading[] memory meters = tracker.believed(Arrivals.distances(positions, Geofence(52e7, 13e7, 300)), 30 minutes);
        Stay memory stay = tracker.firstStay(meters, exactly(START), END);
        (all[0], all[1]) = (stay.arrival, stay.departure);
        all[2] = tracker.firstAbsence(meters, START + 11 hours, END);
        Corner[] memory yard = new Corner[](3);
        (yard[0], yard[1], yard[2]) = (Corner(51.998e7, 12.99e7), Corner(51.998e7, 13.01e7), Corner(52.002e7, 13e7));
        all[3] = tracker.firstStay(tracker.believed(Polygons.distances(positions, yard), 30 minutes), exactly(START), END).arrival;
        for (uint256 i = 0; i < all.length; i++) all[i] = all[i].plus(exactly(-START));
    }

    function test_Trips() external view {
        // A truck drives north at 20 m/s, and stands at the dock from 10:00 to 14:00.
        Reading[] memory series = _day();
        for (uint256 i = 0; i < series.length; i++) {
            int256 second = series[i].time() - START;
            int256 driven = second < 10 hours ? second - 10 hours : second > 14 hours ? second - 14 hours : int256(0);
            series[i] = series[i].withValue(Readings.position(int64(52e7 + 1_800 * driven), 13e7));
        }
        _check(this.trips, series);
    }
}
