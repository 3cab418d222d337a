// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IMeasurements} from "../IMeasurements.sol";
import {IPrecompile} from "../IPrecompile.sol";
import {ITotals} from "../ITotals.sol";
import {MockMeasurements} from "./MockMeasurements.sol";

/// @title The totals of the Things mock
/// @notice The mock does not check terms or evaluate readings. The test approves a total, sets its result and ends the time for
/// corrections, from any account.
abstract contract MockTotals is MockMeasurements {
    mapping(bytes32 id => bytes encoded) private _meterLists;
    mapping(uint64 measurement => bytes encoded) private _results;

    // Functions for the contract under test.

    function defineTariff(ITotals.Tariff calldata) external pure returns (bytes32 id) {
        return keccak256(msg.data[4:]);
    }

    function defineMeters(ITotals.Meter[] calldata) external returns (bytes32 id) {
        id = keccak256(msg.data[4:]);
        _meterLists[id] = msg.data[4:];
    }

    function metersOf(bytes32 id) external view returns (ITotals.Meter[] memory) {
        if (_meterLists[id].length == 0) revert ITotals.InvalidTotal(ITotals.TotalFault.Undefined);
        return abi.decode(_meterLists[id], (ITotals.Meter[]));
    }

    function createTotal(ITotals.TotalTerms calldata) external returns (uint64 measurement) {
        _progress[measurement = ++_measurements].creator = msg.sender;
    }

    function declareExchange(uint64 measurement, ITotals.Exchange calldata exchange) external {
        if (msg.sender != _at(measurement, IMeasurements.Stage.Measuring).creator) revert IPrecompile.NotAuthorized(msg.sender);
        emit ITotals.MeterExchanged(measurement, exchange);
    }

    function openCorrections(uint64 measurement, uint32 correctionSeconds) external {
        if (msg.sender != _at(measurement, IMeasurements.Stage.Final).creator) revert IPrecompile.NotAuthorized(msg.sender);
        _progress[measurement].deadline = uint64(block.timestamp) + correctionSeconds;
    }

    function totalsOf(uint64 measurement, uint32 first, uint32 count) public view returns (ITotals.Total[] memory page) {
        _at(measurement, IMeasurements.Stage.Final);
        ITotals.Total[] memory all = abi.decode(_results[measurement], (ITotals.Total[]));
        uint256 rest = all.length > first ? all.length - first : 0;
        page = new ITotals.Total[](rest < count ? rest : count);
        for (uint256 i; i < page.length; ++i) page[i] = all[first + i];
    }

    function reportTotals(uint64 measurement, uint32 first, uint32 count) external returns (ITotals.Total[] memory page) {
        page = totalsOf(measurement, first, count);
        emit ITotals.TotalsReported(measurement, first, page);
    }

    // Functions for the test.

    /// @notice Makes the totals final. There must be one for each meter.
    function finishTotal(uint64 measurement, ITotals.Total[] memory totals) external {
        _advance(measurement, IMeasurements.Stage.Final);
        _results[measurement] = abi.encode(totals);
    }

    function endCorrections(uint64 measurement) external {
        _progress[measurement].deadline = 0;
    }

    function _at(uint64 measurement, IMeasurements.Stage stage) private view returns (IMeasurements.Progress storage progress) {
        progress = _progress[measurement];
        if (progress.stage != stage) revert IMeasurements.WrongStage(progress.stage);
    }
}
