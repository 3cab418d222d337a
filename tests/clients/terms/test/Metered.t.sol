// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Counter} from "pervade/terms/Counters.sol";
import {MeteredTerms} from "pervade/terms/templates/MeteredTerms.sol";
import "./Fixture.sol";

/// @dev A household in Berlin whose meter reports every 15 minutes. Amounts are in cents.
contract MeteredTest is Fixture {
    enum Price { Fixed, TimeOfUse, Spot }

    int256 private constant OCTOBER = 31 days + 1 hours;
    int256 private constant STANDING_CHARGE = 950;
    ITerms private terms;

    function setUp() external {
        terms = vm.deployCode("MeteredTerms.sol");
    }

    function _parameters(Price price) private pure returns (MeteredTerms.Parameters memory p) {
        (p.standingCharge, p.unit, p.countsPerUnit, p.cycleSeconds) = (STANDING_CHARGE, "kW.h", 1_000, 1 days);
        Change[] memory prices = new Change[](price == Price.TimeOfUse ? 6 : 1);
        prices[0].value = price == Price.Fixed ? int256(31.17e6) : int256(1.5e6);
        for (uint256 i = 0; price == Price.TimeOfUse && i < 6; i++) {
            prices[i] = Change([int256(0), 2, 3, 11, 15, 22][i] * 1 hours, [int256(21), 9, 34, -2, 38, 21][i] * 1e6);
        }
        p.registers = new MeteredTerms.Register[](1);
        p.registers[0] = MeteredTerms.Register("Energy", Counter(1_350, 43_000, 1, 1e8), prices, 0, false, false, false, new Change[](0), 0);
        if (price == Price.Spot) (p.registers[0].spotFactor, p.spotSeconds, p.spotFloor, p.spotCap) = (1_000, 15 minutes, -50_000, 400_000);
    }

    /// @dev The meter rolls over on the first day.
    function _household(Price price, int256 duration) private pure returns (Input memory input) {
        input = _period(abi.encode(_parameters(price)), duration, price == Price.Spot ? 2 : 1);
        for (uint256 source = 0; source < input.series.length; source++) input.series[source] = new Reading[](uint256(duration / 15 minutes + 1));
        int256 register = 1e8 - 5_000;
        for (int256 i = 0; i <= duration / 15 minutes; i++) {
            input.series[0][uint256(i)] = Readings.pack(START + i * 15 minutes, register % 1e8, 0);
            if (price == Price.Spot) input.series[1][uint256(i)] = Readings.pack(START + i * 15 minutes, 20 * _noise(i + 7) - 3_000, 0);
            register += 50 + _noise(i) % 200;
        }
    }

    /// @dev Bills the time of an input as two periods, of which the first sees only the meter's `early` readings.
    function _twoBills(Input memory input, int256 boundary, Reading[] memory early) private view returns (Bill memory first, Bill memory second) {
        Reading[] memory all = input.series[0];
        input.series[0] = early;
        first = _evaluate(terms, Input(input.parameters, 0, input.start, boundary, boundary - input.start, input.utcOffsets, false, "", input.series));
        input.series[0] = _without(all, 0, boundary - first.deferredSeconds - 1 hours);
        second = _evaluate(terms, Input(input.parameters, 1, boundary, input.end, input.end - boundary, input.utcOffsets, true, first.carry, input.series));
        input.series[0] = all;
    }

    function _expectSum(Bill memory first, Bill memory second, int256 whole) private pure {
        Range memory sum = first.amount.plus(second.amount);
        _expect(sum, sum.estimate);
        vm.assertApproxEqAbs(sum.estimate - STANDING_CHARGE, whole, 1, "two bills, each rounded");
    }

    function test_AMonthWithA25HourDayMatchesTheIndependentCalculation() external view {
        for (uint256 i = 0; i < 3; i++) {
            Input memory input = _household(Price(i), OCTOBER);
            _expect(_evaluate(terms, input).amount, [Expected.FIXED_BILL, Expected.TIME_OF_USE_BILL, Expected.SPOT_BILL][i]);
            _measure(terms, input);
        }
    }

    function test_ExportedEnergyIsCredited() external view {
        MeteredTerms.Parameters memory p = _parameters(Price.Fixed);
        MeteredTerms.Register memory energy = p.registers[0];
        p.registers = new MeteredTerms.Register[](2);
        (p.registers[0], p.registers[1]) = (energy, MeteredTerms.Register("Export", energy.counter, energy.prices, 0, true, false, false, energy.restarts, 0));
        Input memory input = _period(abi.encode(p), 3 hours, 2);
        (input.series[0], input.series[1]) = (_hourly("[1, 1, 1, 1001]"), _hourly("[1, 40001, 80001, 101001]"));
        _expect(_evaluate(terms, input).amount, STANDING_CHARGE - 3_117);
    }

    function test_AMeterThatReportsAtSevenPastLosesNothing() external view {
        Input memory input = _period(abi.encode(_parameters(Price.TimeOfUse)), 2 days, 1);
        input.series[0] = new Reading[](194);
        for (int256 i = 0; i < 194; i++) input.series[0][uint256(i)] = Readings.pack(START - 8 minutes + i * 15 minutes, 5 + 1_500 * i, 0);
        (Bill memory first, Bill memory second) = _twoBills(input, START + 1 days, input.series[0]);
        vm.assertEq(first.deferredSeconds, 8 minutes, "deferred");
        // Two days at 6 kW.
        _expectSum(first, second, STANDING_CHARGE + 2 * 6 * (4 * 21 + 9 + 8 * 34 - 4 * 2 + 7 * 38));
    }

    function test_SixtyHoursAwayAcrossTheStartOfAPeriodLoseNothing() external view {
        int256 boundary = START + 2 days;
        for (uint256 i = 0; i < 3; i++) {
            Input memory input = _household(Price(i), 4 days);
            int256 perfect = _evaluate(terms, input).amount.estimate;
            Reading[] memory early = _without(input.series[0], boundary - 30 hours, input.end);
            (Bill memory first, Bill memory second) = _twoBills(input, boundary, early);
            _expectSum(first, second, perfect);

            // If the meter does not resend, only the price of that energy is open.
            input.series[0] = _without(input.series[0], boundary - 30 hours, boundary + 30 hours);
            (first, second) = _twoBills(input, boundary, early);
            Range memory sum = first.amount.plus(second.amount).plus(exactly(-STANDING_CHARGE));
            if (Price(i) == Price.Fixed) _expectSum(first, second, perfect);
            else require(sum.least < perfect && perfect < sum.most, "the range misses the truth");
        }
    }

    function test_AChargingSessionAcrossTheEndOfAPeriodIsBilledOnce() external view {
        Input memory input = _period(abi.encode(_parameters(Price.Fixed)), 6 hours, 1);
        // A session of 10 kWh, and one of 20 kWh from the third hour to the sixth.
        input.series[0] = _hourly("[1200500, 1210500, -1, 1210500, -1, -1, 1230500]");
        (Bill memory first, Bill memory second) = _twoBills(input, START + 4 hours, _without(input.series[0], START + 2 hours, input.end));
        _expect(first.amount, STANDING_CHARGE + 312);
        _expect(second.amount, STANDING_CHARGE + 623);
    }

    function test_SilenceIsDeferredUntilTheLastPeriodHoldsIt() external view {
        Input memory input = _period(abi.encode(_parameters(Price.TimeOfUse)), 2 hours, 1);
        (Bill memory first, Bill memory second) = _twoBills(input, START + 1 hours, input.series[0]);
        _expect(first.amount, STANDING_CHARGE);
        _expect(second.amount, STANDING_CHARGE, STANDING_CHARGE, STANDING_CHARGE + 2 * 43 * 21);
    }

    function test_LosingOnePercentOfAMonthSettlesWithinHalfAPercent() external view {
        Input memory input = _household(Price.TimeOfUse, OCTOBER);
        (Reading[] memory all, int256 tolerance) = (input.series[0], Expected.TIME_OF_USE_BILL / 200);
        for (uint256 seed = 0; seed < 5; seed++) {
            input.series[0] = _lossy(all, 1, seed);
            (int256 due, int256 held) = _evaluate(terms, input).split(tolerance);
            vm.assertEq(held, 0, "held");
            vm.assertApproxEqAbs(due, Expected.TIME_OF_USE_BILL, uint256(tolerance), "due");
        }
    }

    function test_AMeterThatLosesOnePercentHasLittleHeldAtSpotPrices() external view {
        Input memory input = _household(Price.Spot, 7 days);
        Reading[] memory all = input.series[0];
        int256 owed = _evaluate(terms, input).amount.estimate;
        uint256 holding;
        for (uint256 seed = 0; seed < 11; seed++) {
            input.series[0] = _lossy(all, 1, seed);
            (, int256 held) = _evaluate(terms, input).split(0);
            if (100 * held >= owed) holding++;
        }
        require(2 * holding < 11, "the median week holds 1% or more");
    }

    /// @dev The tariff and the hourly meters of docs/start/energy-community.md.
    function test_TheEnergyCommunityHasLittleHeldAtOnePercentLoss() external view {
        MeteredTerms.Parameters memory p = _parameters(Price.Fixed);
        Change[] memory prices = new Change[](5);
        for (uint256 i = 0; i < 5; i++) prices[i] = Change([int256(0), 7, 11, 15, 22][i] * 1 hours, [int256(21), 34, -2, 38, 21][i] * 1e6);
        p.standingCharge = 0;
        p.registers[0].prices = prices;
        p.registers[0].counter.maxStepSeconds = 90 minutes;
        Input memory input = _period(abi.encode(p), 1 days, 1);
        input.series[0] = _regular(START, START + 28 hours, 1 hours, 1_000_000, 500);
        _requireLittleHeld(terms, input);
    }

    function test_DroppingReadingsOrPricesGainsAtMostTheTolerance() external view {
        for (uint256 i = 0; i < 3; i++) {
            Input memory input = _household(Price(i), 1 days);
            (input.start, input.end) = (input.start + 37 minutes, input.end - 23 minutes);
            vm.assertEq(_largestGain(terms, input, 0, 90), 0, "without a tolerance");
            require(_largestGain(terms, input, 25, 90) <= 25, "with a tolerance");
        }
    }

    function test_RefusesSpotPricesWithoutASource() external {
        Input memory input = _period(abi.encode(_parameters(Price.Spot)), 1 days, 1);
        vm.expectRevert("the sources must be the registers, and then any published prices");
        terms.evaluate(input);
    }
}
