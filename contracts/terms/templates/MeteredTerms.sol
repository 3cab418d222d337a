// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Calendar} from "../Calendar.sol";
import {Counter} from "../Counters.sol";
import {EventLog, Events} from "../Events.sol";
import {History} from "../Histories.sol";
import {Bill, ITerms, Input} from "../ITerms.sol";
import {Range, exactly} from "../Ranges.sol";
import {Reading, Readings} from "../Readings.sol";
import {Restarts} from "../Restarts.sol";
import {Change, Tariffs, Window} from "../Tariffs.sol";
import {Baseline, Usage, Usages} from "../Usages.sol";

/// @title The bill of one meter, at fixed, time-of-use or spot prices
/// @notice Each register is a source. Published prices, if a register uses them, are the last source. A charging station is best billed by
/// the lifetime register in its records, so each session counts once, even if its record is lost.
contract MeteredTerms is ITerms {
    /// @dev Prices are in millionths of the currency's smallest unit.
    int256 private constant PRICE_SCALE = 1e6;
    /// @dev The carry has room for this many registers.
    uint256 private constant REGISTERS_MAX = 16;
    /// @dev The largest carry that a node accepts.
    uint256 private constant CARRY_BYTES_MAX = 24 * 1024;

    /// @param prices The prices per `unit` by the second of the cycle. A fixed price has one entry.
    /// @param spotFactor What one step of the published price adds to the price, or zero. It is 1,000 for cents per MWh and a bill in kWh.
    /// @param isCredit Whether the supplier pays for this register, as for exported energy.
    /// @param isSessions Whether each reading is the quantity of one session, instead of a running total.
    /// @param isIdleWhenSilent Whether nothing is used before the first reading and after the last, as at a charging station.
    /// @param restarts The schedule by which the counter returns to zero, or none for a lifetime total.
    /// @param assumedPerDay The increase per day that estimates a silence while the meter has no history of its own.
    struct Register {
        string label;
        Counter counter;
        Change[] prices;
        int256 spotFactor;
        bool isCredit;
        bool isSessions;
        bool isIdleWhenSilent;
        Change[] restarts;
        int256 assumedPerDay;
    }

    /// @param standingCharge The fixed amount per period.
    /// @param countsPerUnit The increase of a register that makes one `unit`, such as 1,000 for readings in Wh and a bill in kWh.
    /// @param cycleSeconds A day or a week.
    /// @param spotSeconds The time for which a published price applies. It counts from `spotFloor` to `spotCap`, at its own scale.
    struct Parameters {
        int256 standingCharge;
        string unit;
        int256 countsPerUnit;
        Register[] registers;
        int256 cycleSeconds;
        int256 spotSeconds;
        int256 spotFloor;
        int256 spotCap;
    }

    /// @dev The parameters that apply to a register up to `end`. Published prices are not carried, because they can be late too.
    struct Pricing {
        int256 end;
        Change[] prices;
        int256 cycleSeconds;
        int256 spotFactor;
        int256 spotSeconds;
        int256 spotFloor;
        int256 spotCap;
        int128 maxPerHour;
    }

    /// @dev What the carry has of one register. The next bill may have other prices, which must not apply to the deferred time.
    /// @param countsPerUnit What the prices refer to. It is negative for a credit.
    /// @param pricings What applies after the baseline, newest first.
    struct Progress {
        Baseline baseline;
        int256 countsPerUnit;
        Pricing[] pricings;
    }

    /// @notice Reverts unless the parameters are usable.
    function check(Parameters calldata) external pure {
        // A second decoder would not fit the limit on code size.
        _checked(msg.data[4:]);
    }

    /// @notice Tells agents that no bill is complete before its period ends.
    function canComplete() external pure returns (bool) {
        return false;
    }

    /// @inheritdoc ITerms
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = _checked(input.parameters);
        uint256 count = p.registers.length;
        require(input.series.length == count + (p.spotSeconds > 0 ? 1 : 0), "the sources must be the registers, and then any published prices");
        Progress[] memory all = input.carry.length > 0 ? abi.decode(input.carry, (Progress[])) : new Progress[](count);
        Window[] memory spot;
        if (p.spotSeconds > 0) spot = Tariffs.spot(input.series[count], p.spotSeconds, p.spotFloor, p.spotCap, input.start, input.end);

        for (uint256 i = 0; i < count; i++) {
            if (input.carry.length == 0) all[i].baseline.time = input.start;
            _addPricing(all[i], input, p, p.registers[i]);
        }
        // Time whose prices the carry has no room for cannot be deferred.
        if (abi.encode(all).length > CARRY_BYTES_MAX) input.isLast = true;

        bill.add("Standing charge", exactly(Calendar.prorated(input, p.standingCharge) * PRICE_SCALE * p.countsPerUnit));
        for (uint256 i = 0; i < count; i++) {
            _addRegister(bill, input, p, i, all[i].baseline, _tariff(input, all[i], p.registers[i].counter, spot));
            _dropBilledPricings(all[i]);
        }
        bill.round(PRICE_SCALE * p.countsPerUnit);
        bill.carry = abi.encode(all);
    }

    /// @dev Returns the parameters, or reverts unless they are usable.
    function _checked(bytes memory parameters) private pure returns (Parameters memory p) {
        p = abi.decode(parameters, (Parameters));
        require(p.registers.length > 0 && p.registers.length <= REGISTERS_MAX, "there must be 1 to 16 registers");
        require(p.countsPerUnit > 0, "countsPerUnit must be positive");
        require(p.cycleSeconds == 1 days || p.cycleSeconds == 1 weeks, "cycleSeconds must be a day or a week");
        require(p.spotSeconds == 0 || (p.spotSeconds > 0 && p.spotFloor < p.spotCap), "spotSeconds must be positive, and spotFloor below spotCap");
        for (uint256 i = 0; i < p.registers.length; i++) {
            Register memory register = p.registers[i];
            register.counter.check();
            Restarts.check(register.restarts);
            Tariffs.check(register.prices, p.cycleSeconds);
            require(register.spotFactor == 0 || (register.spotFactor > 0 && p.spotSeconds > 0), "spotFactor must be positive, and needs spotSeconds");
            require(register.assumedPerDay >= 0 && register.assumedPerDay <= register.counter.limit(1 days), "assumedPerDay must be within maxPerHour");
        }
    }

    /// @dev Extends the newest pricing to the end of the input, or adds one if the parameters have changed.
    function _addPricing(Progress memory progress, Input memory input, Parameters memory p, Register memory register) private pure {
        Pricing memory pricing =
            Pricing(input.start, register.prices, p.cycleSeconds, register.spotFactor, p.spotSeconds, p.spotFloor, p.spotCap, register.counter.maxPerHour);
        Pricing[] memory earlier = progress.pricings;
        int256 countsPerUnit = register.isCredit ? -p.countsPerUnit : p.countsPerUnit;
        require(earlier.length == 0 || countsPerUnit == progress.countsPerUnit, "unit or isCredit has changed");
        progress.countsPerUnit = countsPerUnit;

        if (earlier.length == 0 || keccak256(abi.encode(earlier[0])) != keccak256(abi.encode(pricing))) {
            progress.pricings = new Pricing[](earlier.length + 1);
            for (uint256 i = 0; i < earlier.length; i++) progress.pricings[i + 1] = earlier[i];
        }
        pricing.end = input.end;
        progress.pricings[0] = pricing;
    }

    /// @dev Returns the prices since the baseline. `spot` has the published prices for the newest pricing, which all registers share.
    /// It also raises the counter's limit to the highest one of that time.
    function _tariff(Input memory input, Progress memory progress, Counter memory counter, Window[] memory spot)
        private pure returns (Window[] memory tariff)
    {
        for (uint256 i = 0; i < progress.pricings.length; i++) {
            Pricing memory it = progress.pricings[i];
            if (it.maxPerHour > counter.maxPerHour) counter.maxPerHour = it.maxPerHour;
            // The node also asks for the cost up to an earlier period's end, which this register may have passed.
            int256 from = Math.min(progress.baseline.time, it.end);
            Window[] memory prices = Tariffs.timeOfUse(it.prices, it.cycleSeconds, input.utcOffsets, from, it.end);
            if (it.spotFactor > 0) {
                if (i > 0) spot = Tariffs.spot(input.series[input.series.length - 1], it.spotSeconds, it.spotFloor, it.spotCap, it.end, it.end);
                prices = Tariffs.plus(prices, spot, it.spotFactor);
            }
            tariff = i == 0 ? prices : Tariffs.until(prices, it.end, tariff);
        }
    }

    function _dropBilledPricings(Progress memory progress) private pure {
        Pricing[] memory pricings = progress.pricings;
        uint256 count;
        while (count < pricings.length && pricings[count].end > progress.baseline.time) count++;
        assembly ("memory-safe") {
            mstore(pricings, count)
        }
    }

    /// @dev Bills a register since its baseline, moves the baseline, and defers the rest.
    function _addRegister(Bill memory bill, Input memory input, Parameters memory p, uint256 index, Baseline memory baseline, Window[] memory tariff)
        private pure
    {
        Register memory register = p.registers[index];
        (Range memory cost, int256 counts, Range memory deferred) = register.isSessions
            ? _takeSessions(input, register, input.series[index], baseline, tariff)
            : _takeCounter(input, register, input.series[index], baseline, tariff);
        if (register.isCredit) (cost, deferred) = (cost.times(-1), deferred.times(-1));
        counts = counts * 1e18 / p.countsPerUnit;
        bill.add(register.label, counts, p.unit, cost);
        bill.defer(input.end - baseline.time, deferred);
    }

    function _takeCounter(Input memory input, Register memory register, Reading[] memory series, Baseline memory baseline, Window[] memory tariff)
        private pure returns (Range memory cost, int256 counts, Range memory deferred)
    {
        Usage memory usage = Usages.takeRestarting(register.counter, register.restarts, series, baseline, input.end, input.isLast);
        // A meter that has never reported may be broken rather than idle.
        if (register.isIdleWhenSilent && series.length > 0) {
            usage.history = History(0, 0, 0, 0);
            if (usage.readings.length == 0 || usage.readings[0].time() > usage.from) usage.from = Math.max(usage.from, series[0].time());
            usage.to = Math.min(usage.to, series[series.length - 1].time());
        } else {
            usage.assumedPerDay = register.assumedPerDay;
        }
        (cost, counts) = usage.cost(tariff);
        deferred = usage.deferredCost(baseline, tariff, input.end);
    }

    function _takeSessions(Input memory input, Register memory register, Reading[] memory series, Baseline memory baseline, Window[] memory tariff)
        private pure returns (Range memory cost, int256 counts, Range memory deferred)
    {
        EventLog memory sessions = Events.take(register.counter, series, baseline.time, input.end, input.isLast);
        baseline.time = sessions.to;
        (deferred,) = EventLog(register.counter, series, sessions.to, input.end).cost(tariff);
        if (register.isIdleWhenSilent && series.length > 0) {
            series[0] = Reading.wrap(Reading.unwrap(series[0]) & ~Readings.AFTER_GAP);
            sessions.to = Math.min(sessions.to, series[series.length - 1].time());
        }
        (cost, counts) = sessions.cost(tariff);
    }
}
