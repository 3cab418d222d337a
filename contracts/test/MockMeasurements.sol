// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IMeasurements} from "../IMeasurements.sol";
import {IPrecompile} from "../IPrecompile.sol";
import {MockPrivateStreams} from "./MockPrivateStreams.sol";

/// @title The measurements of the Things mock
/// @notice The mock does not check terms or evaluate readings. The test approves a measurement and sets its outcome, from any account.
abstract contract MockMeasurements is MockPrivateStreams {
    uint64 internal _measurements;
    mapping(uint64 measurement => IMeasurements.Progress) internal _progress;
    mapping(uint64 measurement => IMeasurements.Outcome) public outcomeOf;

    // Functions for the contract under test.

    function createMeasurement(IMeasurements.MeasurementTerms calldata) external returns (uint64 measurement) {
        _progress[measurement = ++_measurements].creator = msg.sender;
    }

    function cancelMeasurement(uint64 measurement) external {
        if (msg.sender != _progress[measurement].creator) revert IPrecompile.NotAuthorized(msg.sender);
        _advance(measurement, IMeasurements.Stage.Canceled);
    }

    function progressOf(uint64 measurement) external view returns (IMeasurements.Progress memory) {
        return _progress[measurement];
    }

    // Functions for the test.

    function approveMeasurement(uint64 measurement) external {
        _advance(measurement, IMeasurements.Stage.Measuring);
    }

    /// @notice Makes an outcome final.
    function finishMeasurement(uint64 measurement, IMeasurements.Outcome calldata outcome) external {
        _advance(measurement, IMeasurements.Stage.Final);
        outcomeOf[measurement] = outcome;
    }

    function _advance(uint64 measurement, IMeasurements.Stage next) internal {
        IMeasurements.Stage stage = _progress[measurement].stage;
        if (stage >= next || stage == IMeasurements.Stage.Final) revert IMeasurements.WrongStage(stage);
        _progress[measurement].stage = next;
    }
}
