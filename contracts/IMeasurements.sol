// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "./IPrecompile.sol";
import {IThings} from "./IThings.sol";

/// @title Measurements, which are part of the Things precompile at 0x0000000000000000000000000000000000007101
/// @notice A measurement reduces the readings of one public or private device in one period to an outcome on which a payment can depend.
/// Unlike a trigger, it has no funds, quota, permission or callback that a party could take away. Agreement.sol is an escrow for one.
/// docs/specification/measurements.md specifies these functions. Times are in Unix seconds.
interface IMeasurements is IPrecompile {
    /// @notice A measurement of a public device goes from Grace directly to Final.
    enum Stage {
        /// The supplier has not approved the measurement.
        Proposed,
        /// The period has not ended.
        Measuring,
        /// The period has ended, and stored readings can still be submitted.
        Grace,
        /// The parties' nodes are stating the outcome.
        Stating,
        /// The parties have not agreed, and the arbiter's node is fetching the readings.
        Collecting,
        /// The arbiter's node is to decide with the readings that it has.
        Ruling,
        /// The outcome is final.
        Final,
        /// The measurement was canceled, or it is private and its customer did not confirm it within the period.
        Canceled
    }

    /// @notice The reason for InvalidMeasurement.
    enum MeasurementFault {
        /// The supplier and the customer must be two different, nonzero accounts.
        Parties,
        /// For a private device, the supplier, the customer and the arbiter must act for three different members.
        Members,
        /// A private fleet needs the tag of a device. For any other thing, the device must be zero.
        Device,
        /// The mapping must be defined, and its model must have the property as a number or a boolean.
        Property,
        /// The endTime must be in the future, below 2^37, and a whole number of intervals after startTime.
        Period,
        /// The destination must be empty, or a circle or polygon for a model with exactly one position.
        Destination,
        /// The key must be empty or valid for keyType. For a public thing, it must be the registered key.
        Key,
        /// The graceSeconds must not be zero, or less than the interval with a key and no destination. A private device needs responseSeconds.
        Deadlines,
        /// The stated times must fit the period, and there must be one total for each meter.
        Statement
    }

    /// @param supplier The owner of the device, who loses from every gap.
    /// @param arbiter An account of the member whose node decides if the parties' nodes disagree. A public device needs none.
    /// @param thing A public thing or a private stream.
    /// @param device The tag of a device in a private fleet, or zero.
    /// @param key The device's public key, or empty. With a key, only its signed messages count, and a missing sequence number is a gap.
    /// The device must number its messages consecutively, in the order of their readings.
    /// @param subject The asset that the readings describe, or zero for the device itself.
    /// @param threshold A slot is exposed if `value comparison threshold * 10**exponent` holds for one of its readings.
    /// @param destination Empty, the center of a circle, or 3 to 16 vertices. Slots that end after the first position in it do not count.
    /// @param interval The length of a slot in seconds. Each slot needs a reading.
    /// @param graceSeconds The time to submit stored readings after endTime, or after a public device's arrival is on chain.
    /// @param responseSeconds The time for the parties to state the outcome, and then for the arbiter to fetch the readings.
    struct MeasurementTerms {
        address supplier;
        address customer;
        address arbiter;
        bytes32 thing;
        bytes32 device;
        IThings.KeyType keyType;
        bytes key;
        bytes32 mappingId;
        bytes32 subject;
        bytes32 property;
        IThings.Comparison comparison;
        int256 threshold;
        int8 exponent;
        int256[] destination;
        uint32 radiusMeters;
        uint64 startTime;
        uint64 endTime;
        uint32 interval;
        uint32 graceSeconds;
        uint32 responseSeconds;
    }

    /// @param gapSeconds The length of the slots that are neither exposed nor known to be within the limit.
    /// @param arrivalTime The time of the first position at the destination, or zero.
    struct Outcome { uint64 exposedSeconds; uint64 gapSeconds; uint64 arrivalTime; }

    /// @notice A member's part in the measurement of a private device. It is all zeros for a public device.
    struct Participant { uint32 member; bool hasStated; Outcome statement; }

    /// @param deadline The earliest time at which the stage times out, or zero. A halt of the chain postpones it.
    /// @param closedAt The time at which the grace period ended, or zero.
    /// @param lastBatch The last batch of a private stream that the statements cover.
    /// @param needsConfirmation Whether the device is private and the customer has not called confirmMeasurement.
    /// @param rulingDeposit The wei for the arbiter's gas that confirmMeasurement takes, or zero once they are paid out.
    struct Progress {
        address creator;
        Stage stage;
        uint64 deadline;
        uint64 closedAt;
        uint64 lastBatch;
        Participant supplier;
        Participant customer;
        Participant arbiter;
        bool needsConfirmation;
        uint128 rulingDeposit;
    }

    event MeasurementCreated(uint64 indexed measurement, bytes32 indexed thing, address indexed creator);
    event MeasurementApproved(uint64 indexed measurement, uint32 indexed customerMember, uint32 indexed arbiterMember);
    event MeasurementConfirmed(uint64 indexed measurement);
    event MeasurementCanceled(uint64 indexed measurement);
    event StatementSubmitted(uint64 indexed measurement, uint32 indexed member, Outcome statement);

    /// @notice Measurement {measurement} does not exist.
    error UnknownMeasurement(uint64 measurement);
    /// @notice The measurement is invalid. {fault}.
    error InvalidMeasurement(MeasurementFault fault);
    /// @notice This is not possible at this stage. {stage}.
    error WrongStage(Stage stage);
    /// @notice Member {member} has already stated the outcome.
    error AlreadyStated(uint32 member);
    /// @notice Measurement {measurement} forbids this change until its outcome is final.
    error UnderMeasurement(uint64 measurement);

    /// @notice Proposes a measurement. It has no effect until the supplier approves it.
    function createMeasurement(MeasurementTerms calldata terms) external returns (uint64 measurement);
    /// @notice Starts a measurement of the caller's device. Until it is final or canceled, the settings of a public thing and its fleet are
    /// locked, and the readings of a private device are shared with the customer and cannot be erased. Public messages count from now on.
    function approveMeasurement(uint64 measurement) external;
    /// @notice Lets the customer consent to an approved measurement of a private device, without which no node works on it. Send the
    /// rulingDeposit with the call, or have it in the caller's balance. It is sent back unless the arbiter is needed.
    function confirmMeasurement(uint64 measurement) external payable;
    /// @notice Ends a measurement that is not final. Only its creator can call this.
    function cancelMeasurement(uint64 measurement) external;
    /// @notice States the outcome for a private device, once per member. It is final if both parties state the same, or if the arbiter
    /// states it. The arbiter gets the rulingDeposit, even if the parties have just ended their dispute. Nodes call this automatically.
    function submitStatement(uint64 measurement, Outcome calldata statement) external;
    /// @notice Counts the readings of the caller's public thing or fleet from the next block on, so that proof bundles can show that
    /// none is missing. Approving a measurement other than a total does the same.
    /// It adds gas to each message, and cannot be undone.
    function countReadings(bytes32 thing) external;
    /// @notice For a total (see ITotals), the property is zero and the interval is the maxGapSeconds of its tariff.
    function termsOf(uint64 measurement) external view returns (MeasurementTerms memory);
    function progressOf(uint64 measurement) external view returns (Progress memory);
    /// @notice Returns the final outcome or, for a public device, the outcome so far.
    function outcomeOf(uint64 measurement) external view returns (Outcome memory);
}
