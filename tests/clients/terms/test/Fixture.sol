// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Bill, ITerms, Input} from "pervade/terms/ITerms.sol";
import {Range, exactly} from "pervade/terms/Ranges.sol";
import {Reading, Readings} from "pervade/terms/Readings.sol";
import {Change} from "pervade/terms/Tariffs.sol";
import {TermsTest} from "pervade/terms/TermsTest.sol";
import {Expected} from "./Expected.sol";

interface Vm {
    function assertEq(int256, int256, string calldata) external pure;
    function assertApproxEqAbs(int256, int256, uint256, string calldata) external pure;
    function deployCode(string calldata) external returns (ITerms);
    function expectRevert(bytes calldata) external;
    function readFile(string calldata) external view returns (string memory);
    function parseJson(string calldata) external pure returns (bytes memory);
    function parseJsonIntArray(string calldata, string calldata) external pure returns (int256[] memory);
}

abstract contract Fixture is TermsTest {
    Vm internal constant vm = Vm(address(uint160(uint256(keccak256("hevm cheat code")))));
    /// @dev The start of October 1, 2026 in Berlin.
    int256 internal constant START = 1_790_805_600;

    /// @dev The same function as in expected.mjs.
    function _noise(int256 i) internal pure returns (int256) {
        return (7919 * i * i + 104_729 * i + 13) % 1009;
    }

    /// @dev Returns hourly readings from a JSON array, in which -1 stands for a lost one.
    function _hourly(string memory json) internal pure returns (Reading[] memory) {
        return _hourly(vm.parseJsonIntArray(json, "$"));
    }

    function _hourly(int256[] memory values) internal pure returns (Reading[] memory series) {
        bool[] memory isLost = new bool[](values.length);
        series = new Reading[](values.length);
        for (uint256 i = 0; i < values.length; i++) (series[i], isLost[i]) = (Readings.pack(START + int256(i) * 1 hours, values[i], 0), values[i] == -1);
        return _drop(series, isLost);
    }

    function _period(bytes memory parameters, int256 duration, uint256 sources) internal pure returns (Input memory) {
        Change[] memory berlin = new Change[](2);
        (berlin[0], berlin[1]) = (Change(0, 2 hours), Change(1_792_890_000, 1 hours));
        return Input(parameters, 0, START, START + duration, duration, berlin, true, "", new Reading[][](sources));
    }

    function _expect(Range memory range, int256 least, int256 estimate, int256 most) internal pure {
        vm.assertEq(range.least, least, "least");
        vm.assertEq(range.estimate, estimate, "estimate");
        vm.assertEq(range.most, most, "most");
    }

    function _expect(Range memory range, int256 value) internal pure {
        _expect(range, value, value, value);
    }

    /// @dev Requires that most of 11 periods that lose 1% of their readings hold less than 1% of their amount.
    function _requireLittleHeld(ITerms terms, Input memory input) internal view {
        require(100 * _medianHeld(terms, input, 0, 1, 11) < _evaluate(terms, input).amount.estimate, "the median period holds 1% or more");
    }

    /// @dev Reports the gas per reading, and requires it to stay below 10,000.
    function _measure(ITerms terms, Input memory input) internal view {
        uint256 readings;
        for (uint256 i = 0; i < input.series.length; i++) readings += input.series[i].length;
        bytes memory call = abi.encodeCall(terms.evaluate, (input));
        uint256 gas = gasleft();
        (bool isDone,) = address(terms).staticcall{gas: 10_000 * readings}(call);
        _report("gas per reading", int256((gas - gasleft()) / readings));
        require(isDone, "the terms need too much gas");
    }
}
