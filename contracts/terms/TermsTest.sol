// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {LibSort} from "solady/utils/LibSort.sol";
import {Bill, ITerms, Input} from "./ITerms.sol";
import {Range} from "./Ranges.sol";
import {Reading, Readings} from "./Readings.sol";
import {Change} from "./Tariffs.sol";

/// @title A base for Foundry tests of terms
/// @notice It needs no mock and no cheat code. `forge test -vv` prints what it reports.
abstract contract TermsTest {
    address private constant CONSOLE = 0x000000000000000000636F6e736F6c652e6c6f67;

    /// @notice Returns the only period of an agreement with one source. `parameters` is the ABI encoding of the terms' struct.
    function _onePeriod(bytes memory parameters, int256 start, int256 end, Reading[] memory series) internal pure returns (Input memory input) {
        input = Input(parameters, 0, start, end, end - start, new Change[](0), true, "", new Reading[][](1));
        input.series[0] = series;
    }

    /// @notice Returns readings at regular times from `start` to `end` inclusive, whose value changes by `change` in each step.
    function _regular(int256 start, int256 end, int256 stepSeconds, int256 value, int256 change) internal pure returns (Reading[] memory series) {
        series = new Reading[](uint256((end - start) / stepSeconds + 1));
        for (uint256 i = 0; i < series.length; i++) series[i] = Readings.pack(start + int256(i) * stepSeconds, value + int256(i) * change, 0);
    }

    /// @notice Evaluates terms, and requires a consistent bill.
    function _evaluate(ITerms terms, Input memory input) internal pure returns (Bill memory bill) {
        bill = terms.evaluate(input);
        int256 sum;
        for (uint256 i = 0; i < bill.lines.length; i++) sum += bill.lines[i].amount;
        require(sum == bill.amount.estimate, "the lines do not add up to the estimate");
        require(bill.amount.least <= sum && sum <= bill.amount.most, "the estimate is outside the range");
        require(bill.deferredSeconds >= 0, "deferredSeconds is negative");
        Range memory deferred = bill.deferredAmount;
        require(deferred.least <= deferred.estimate && deferred.estimate <= deferred.most, "the estimate of deferredAmount is outside its range");
        require(bill.deferredSeconds > 0 || (deferred.least == 0 && deferred.most == 0), "deferredAmount needs deferredSeconds");
        require(bill.deferredSeconds == 0 || !(input.isLast || bill.completedAt != 0), "the last bill defers something");
        require(bill.completedAt == 0 || (bill.completedAt > input.start && bill.completedAt <= input.end), "completedAt is outside the period");
    }

    /// @notice Drops readings in many ways, and returns the most that either party is then certain to get beyond its due.
    /// This is a search, so it proves no bound.
    /// @param input A last period whose readings decide the amount.
    function _largestGain(ITerms terms, Input memory input, int256 tolerance, uint256 trials) internal view returns (int256 gain) {
        (int256 owed, int256 open) = _evaluate(terms, input).split(0);
        require(input.isLast && open == 0, "the input must be a last period whose readings decide the amount");
        Reading[][] memory complete = input.series;
        for (uint256 trial = 0; trial < trials; trial++) {
            uint256 free = _freeMemory();
            input.series = _withhold(complete, trial);
            (int256 due, int256 held) = _evaluate(terms, input).split(tolerance);
            gain = Math.max(gain, Math.max(due - owed, owed - due - held));
            input.series = complete;
            _release(free);
        }
        _report("largest gain from missing readings", gain);
    }

    /// @notice Returns the median of what is held if an honest device loses each reading with a probability in percent.
    /// @param input A last period with complete readings.
    function _medianHeld(ITerms terms, Input memory input, int256 tolerance, uint256 percent, uint256 trials) internal view returns (int256 median) {
        Reading[][] memory complete = input.series;
        int256[] memory held = new int256[](trials);
        for (uint256 trial = 0; trial < trials; trial++) {
            uint256 free = _freeMemory();
            input.series = new Reading[][](complete.length);
            for (uint256 i = 0; i < complete.length; i++) input.series[i] = _lossy(complete[i], percent, _random(trial, i));
            (, held[trial]) = _evaluate(terms, input).split(tolerance);
            input.series = complete;
            _release(free);
        }
        LibSort.sort(held);
        median = held[trials / 2];
        _report("median amount held", median);
    }

    /// @notice Returns a series without the readings from one time to another, inclusive.
    function _without(Reading[] memory series, int256 from, int256 to) internal pure returns (Reading[] memory) {
        bool[] memory isDropped = new bool[](series.length);
        for (uint256 i = 0; i < series.length; i++) isDropped[i] = series[i].time() >= from && series[i].time() <= to;
        return _drop(series, isDropped);
    }

    /// @notice Returns a series that has lost each reading with a probability in percent.
    function _lossy(Reading[] memory series, uint256 percent, uint256 seed) internal pure returns (Reading[] memory) {
        bool[] memory isDropped = new bool[](series.length);
        for (uint256 i = 0; i < series.length; i++) isDropped[i] = _random(seed, i) % 100 < percent;
        return _drop(series, isDropped);
    }

    /// @notice Returns a series without some readings, and marks the gaps as sequence numbers would show them.
    function _drop(Reading[] memory series, bool[] memory isDropped) internal pure returns (Reading[] memory kept) {
        kept = new Reading[](series.length);
        uint256 count;
        for (uint256 i = 0; i < series.length; i++) {
            if (!isDropped[i]) kept[count++] = series[i].with(i > 0 && isDropped[i - 1] ? Readings.AFTER_GAP : 0);
        }
        Readings.truncate(kept, count);
    }

    /// @notice Returns the pseudorandom number at an index of a seed's sequence.
    function _random(uint256 seed, uint256 index) internal pure returns (uint256 result) {
        assembly ("memory-safe") {
            mstore(0, seed)
            mstore(32, index)
            result := keccak256(0, 64)
        }
    }

    /// @notice Prints a number to the console of Foundry or Hardhat.
    function _report(string memory label, int256 number) internal view {
        (bool isPrinted,) = CONSOLE.staticcall(abi.encodeWithSignature("log(string,int256)", label, number));
        require(isPrinted, "the console has refused a message");
    }

    /// @dev Drops random readings, a run, a start, an end, or the highest or lowest values, from one source or from all.
    function _withhold(Reading[][] memory complete, uint256 trial) private pure returns (Reading[][] memory result) {
        result = new Reading[][](complete.length);
        uint256 target = _random(trial, 0) % (2 * complete.length);
        for (uint256 source = 0; source < complete.length; source++) {
            Reading[] memory series = result[source] = complete[source];
            if (series.length == 0 || (target < complete.length && target != source)) continue;
            bool[] memory isDropped = new bool[](series.length);
            uint256 pivot = _random(trial, 1) % series.length;
            uint256 size = 1 + (_random(trial, 2) % series.length >> _random(trial, 3) % 6);
            for (uint256 i = 0; i < series.length; i++) {
                if (trial % 6 == 0) isDropped[i] = _random(trial, 4 + i) % series.length < size;
                else if (trial % 6 == 1) isDropped[i] = i >= pivot && i < pivot + size;
                else if (trial % 6 == 2) isDropped[i] = i < size;
                else if (trial % 6 == 3) isDropped[i] = i + size >= series.length;
                else if (trial % 6 == 4) isDropped[i] = series[i].value() > series[pivot].value();
                else isDropped[i] = series[i].value() < series[pivot].value();
            }
            result[source] = _drop(series, isDropped);
        }
    }

    function _freeMemory() private pure returns (uint256 pointer) {
        assembly {
            pointer := mload(0x40)
        }
    }

    /// @dev Frees what a trial has allocated, because the price of memory is quadratic.
    function _release(uint256 pointer) private pure {
        assembly {
            mstore(0x40, pointer)
        }
    }
}
