// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Counter} from "pervade/terms/Counters.sol";
import {Tariffs, Window} from "pervade/terms/Tariffs.sol";
import {Baseline, Usage, Usages} from "pervade/terms/Usages.sol";
import "./Fixture.sol";

contract CountersTest is Fixture {
    /// @dev The fields are in alphabetical order, as parseJson needs.
    struct Case {
        int256[] hourly;
        bool isKnown;
        int128[] limits;
        string name;
        int256 quantity;
    }

    function _meter(int128 modulus) private pure returns (Counter memory) {
        return Counter(1 hours, 100, 0, modulus);
    }

    function _cost(string memory readings, string memory prices) private pure returns (Range memory cost) {
        int256 end = START + 3 hours;
        (cost,) = Usages.between(_meter(0), _hourly(readings), START, end).cost(Tariffs.spot(_hourly(prices), 1 hours, -10, 50, START, end));
    }

    function test_OnlyPlausibleIncreasesCount() external view {
        Case[] memory cases = abi.decode(vm.parseJson(vm.readFile("counters.json")), (Case[]));
        require(cases.length > 0, "no cases");
        for (uint256 i = 0; i < cases.length; i++) {
            Case memory it = cases[i];
            int256 length = int256(it.hourly.length - 1) * 1 hours;
            Usage memory usage = Usages.between(Counter(1 hours, it.limits[0], it.limits[1], it.limits[2]), _hourly(it.hourly), START, START + length);
            for (uint256 j = 0; j < 2; j++) {
                Range memory range = j == 0 ? usage.quantity() : usage.peak(length);
                vm.assertEq(range.least, it.quantity, it.name);
                require(range.estimate == it.quantity && (range.most == it.quantity) == it.isKnown, it.name);
            }
        }
    }

    function test_AnExchangeJoinsTwoMetersWhereverAPeriodEnds() external pure {
        // The new meter starts lower, at zero, or at a value that the old one could have reached.
        int256[3] memory firsts = [int256(67), 0, 520];
        for (uint256 i = 0; i < firsts.length; i++) {
            Reading[] memory series = _hourly("[500, 510, 514, 0, 0]");
            series[3] = Readings.pack(START + 2 hours, firsts[i], Readings.NEW_DEVICE);
            series[4] = Readings.pack(START + 3 hours, firsts[i] + 13, 0);
            for (int256 end = START; end <= START + 3 hours; end += 30 minutes) {
                for (int256 delay = 1; delay < 2 hours; delay += 1 hours) {
                    Baseline memory baseline;
                    baseline.time = START;
                    Range memory first = Usages.take(_meter(0), _without(series, end + delay, type(int256).max), baseline, end, false).quantity();
                    _expect(first.plus(Usages.take(_meter(0), series, baseline, START + 3 hours, true).quantity()), 27);
                }
            }
        }
    }

    function test_EachIncreaseIsBilledOnceWhicheverReadingsEachPeriodSees() external pure {
        Reading[] memory series = _hourly("[9800, 9850, 9850, 9930, 9999, 70, 71, 160, 200, 290, 333]");
        for (uint256 seed = 0; seed < 300; seed++) {
            Baseline memory baseline;
            baseline.time = START;
            int256 sum;
            for (uint256 period = 1; period <= 4; period++) {
                bool[] memory isLost = new bool[](series.length);
                for (uint256 i = 1; i < 10; i++) isLost[i] = _random(seed, 16 * period + i) % 2 == 0;
                Range memory part = Usages.take(_meter(10_000), _drop(series, isLost), baseline, START + int256(period) * 150 minutes, period == 4).quantity();
                _expect(part, part.estimate);
                sum += part.estimate;
            }
            vm.assertEq(sum, 533, "sum");
        }
    }

    function test_SharesOfAGapAreOpenButTheirEstimatesAddUp() external pure {
        Reading[] memory series = _hourly("[0, -1, -1, 100]");
        _expect(Usages.between(_meter(0), series, START, START + 2 hours).quantity(), 0, 66, 100);
        _expect(Usages.between(_meter(0), series, START + 2 hours, START + 3 hours).quantity(), 0, 34, 100);
    }

    function test_AGapOrAMissingPriceLeavesTheCostOpen() external pure {
        _expect(_cost("[0, 10, 30, 90]", "[30, -5, 99]"), 10 * 30 - 20 * 5 + 60 * 50);
        _expect(_cost("[0, -1, -1, 90]", "[30, -5, 10]"), -5 * 90, 30 * 35, 30 * 90);
        _expect(_cost("[0, -1, -1, 90]", "[7, 7, 7]"), 7 * 90);
        _expect(_cost("[0, 0, 20, 21]", "[30, -1]"), -10 * 21, 30 * 21, 50 * 21);
        _expect(_cost("[0, 0, 20, 21]", "[-1]"), -10 * 21, 0, 50 * 21);
        _expect(_cost("[0, 7]", "[30, -5, 10]"), 210 - 5 * 201, 210, 210 + 10 * 201);
    }

    function test_RisingReadingsAreAddedOnlyUpToARolloverANewPriceOrTheEnd() external pure {
        Window[] memory tariff = new Window[](2);
        (tariff[0], tariff[1]) = (Window(START + 5 hours, 1, 1, 1), Window(START + 9 hours, 1_000, 1_000, 1_000));
        Reading[] memory series = _hourly("[970, 980, 990, 5, 10, 30, 31, 33, 37, 45]");
        (Range memory cost, int256 quantity) = Usages.between(_meter(1_000), series, START, START + 8 hours).cost(tariff);
        _expect(cost, 60 + 7 * 1_000);
        vm.assertEq(quantity, 67, "quantity");
    }

    function test_OneFaultAmongOrdinaryReadingsIsFound() external pure {
        require(_meter(1_000).accepted(_hourly("[700, 800, 901, 999]")).length == 4, "the limit allows for a truncated second");
        string[4] memory faults = ["[700, 800, 902]", "[800, 900, 1000]", "[700, 800, 799]", "[-2, 0, 10]"];
        for (uint256 i = 0; i < faults.length; i++) require(_meter(1_000).accepted(_hourly(faults[i])).length == 2, faults[i]);
    }

    function test_AWeeklyTariffSkipsTheMissingHourInMarch() external pure {
        // Summer time starts on Sunday, March 29, 2026 at 01:00 UTC.
        int256 change = 1_774_746_000;
        (Change[] memory prices, Change[] memory offsets) = (new Change[](3), new Change[](2));
        (prices[0], prices[1], prices[2]) = (Change(0, 1), Change(6 days + 2 hours, 2), Change(6 days + 3 hours, 3));
        (offsets[0], offsets[1]) = (Change(0, 1 hours), Change(change, 2 hours));
        Window[] memory tariff = Tariffs.timeOfUse(prices, 1 weeks, offsets, change - 1 days, change + 1 days);
        require(tariff.length == 3 && tariff[0].end == change && tariff[1].end == change + 21 hours, "windows");
        require(tariff[0].low == 1 && tariff[1].low == 3 && tariff[2].low == 1, "prices");
    }
}
