// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "./IPrecompile.sol";
import {IThings} from "./IThings.sol";

/// @title Totals, which are part of the Things precompile at 0x0000000000000000000000000000000000007101
/// @notice A total is a measurement whose outcome is one number per meter: the increases of its counters, weighted by a tariff.
/// Approve, cancel and follow it with IMeasurements. examples/Metered.sol is an escrow for one.
/// docs/specification/totals.md specifies these functions. Times are in Unix seconds, and quantities at the scale of their property.
interface ITotals is IPrecompile {
    /// @notice Estimated: a gap hides which weight applies, so the lowest possible one does, or a meter with a key advanced across
    /// an end of the period. Doubtful: the fallback applies to some time.
    enum Quality { Measured, Estimated, Doubtful }

    enum Role { Supplier, Customer, Arbiter }

    /// @notice The reason for InvalidTotal.
    enum TotalFault {
        /// A tariff needs at least two ascending boundaries below 2^37, and a maxGapSeconds above zero and below the first boundary.
        Boundaries,
        /// A tariff needs registers with different properties, and each needs one weight per window.
        Weights,
        /// A register needs a maxPerHour that is not zero, and fallbackMin <= fallbackMax <= maxPerHour.
        Rates,
        /// At maxPerHour, a register could make a full turn within one window or gap; use shorter ones.
        Modulus,
        /// There must be a meter, and each device and each meter key may serve only one.
        Meters,
        /// The tariff and the meters must be defined first.
        Undefined,
        /// The mapping must be defined, and its model must have each register's property with the kind Counter.
        Counter,
        /// Each device must be the thing itself, an enrolled instance of the public fleet, or a tag of the private fleet.
        Device,
        /// An exchange needs a listed meter, a past time after its previous exchange, and two values for each register.
        Exchange,
        /// Totals have the functions of ITotals, and other measurements have submitStatement and outcomeOf.
        Kind,
        /// Several private meters are shared as a whole fleet. Its owner must first make the customer a reader of that, from maxGapSeconds
        /// before the period until as long after it. Otherwise use a total per meter, or a fleet per customer.
        Reader
    }

    /// @notice One counter of each meter, such as its import.
    /// @param maxPerHour The largest possible increase per hour, such as the rated power.
    /// @param resolution The size of the steps in which the counter advances.
    /// @param modulus The value at which the counter rolls over to zero, or zero.
    /// @param fallbackMin The increase per hour that is assumed while the real one is unknown and the weight is positive.
    /// @param fallbackMax The same while the weight is negative. Withholding never pays as long as the real rate is between the two.
    /// @param weights The price of one unit in each window. The supplier pays a negative one.
    struct Register {
        bytes32 property;
        uint64 maxPerHour;
        uint64 resolution;
        uint64 modulus;
        uint64 fallbackMin;
        uint64 fallbackMax;
        int64[] weights;
    }

    /// @param boundaries The start of the period and the end of each window.
    /// @param maxGapSeconds The longest time between two readings that is not a gap.
    struct Tariff { uint64[] boundaries; uint32 maxGapSeconds; Register[] registers; }

    /// @param device A public thing or instance, a private thing, or the tag of a device in a private fleet.
    /// @param key The device's public key, or empty. With a key, only its signed messages count.
    struct Meter { bytes32 device; IThings.KeyType keyType; bytes key; }

    /// @notice The other members are those of IMeasurements.MeasurementTerms.
    /// @param thing A thing or fleet. With more than one meter of a private fleet, the customer must be a reader of the whole fleet.
    /// @param tariff The result of defineTariff.
    /// @param meters The result of defineMeters.
    struct TotalTerms {
        address supplier;
        address customer;
        address arbiter;
        bytes32 thing;
        bytes32 mappingId;
        bytes32 tariff;
        bytes32 meters;
        uint32 graceSeconds;
        uint32 responseSeconds;
    }

    /// @notice The replacement or reset of a meter. All members see these values.
    /// @param meter The index in the list of meters.
    /// @param successor The device and key from now on, which may be the same.
    /// @param last The last value of each register of the old meter.
    /// @param first The first value of each register of the new meter.
    struct Exchange { uint32 meter; uint64 time; Meter successor; uint64[] last; uint64[] first; }

    struct Total { int128 amount; Quality quality; }

    event TotalCreated(uint64 indexed measurement, TotalTerms terms);
    event TotalApproved(uint64 indexed measurement, bytes32 indexed thing);
    event MeterExchanged(uint64 indexed measurement, Exchange exchange);
    event TotalsSubmitted(uint64 indexed measurement, uint32 indexed member, bytes32 totalsHash);
    event TotalsReported(uint64 indexed measurement, uint32 first, Total[] totals);

    /// @notice The total is invalid. {fault}.
    error InvalidTotal(TotalFault fault);

    /// @notice Stores a tariff, which any number of totals can use. Its ID is `keccak256(abi.encode(tariff))`.
    function defineTariff(Tariff calldata tariff) external returns (bytes32 id);
    /// @notice Stores a list of meters, which any number of totals can use. Its ID is `keccak256(abi.encode(meters))`.
    function defineMeters(Meter[] calldata meters) external returns (bytes32 id);
    /// @notice Proposes a total. It has no effect until the supplier calls approveMeasurement.
    function createTotal(TotalTerms calldata terms) external returns (uint64 measurement);
    /// @notice Lets the creator declare an exchange, until the grace period ends. Public messages of a new device or key count from now on.
    function declareExchange(uint64 measurement, Exchange calldata exchange) external;
    /// @notice States the totals of all private meters, by the rules of submitStatement. Nodes call this automatically.
    function submitTotals(uint64 measurement, Total[] calldata totals) external;
    /// @notice Lets the creator of final totals start the time for corrections, which does not count halts of the chain. The deadline
    /// of IMeasurements.progressOf is zero again once that time is up. It can be up to 30 days.
    function openCorrections(uint64 measurement, uint32 correctionSeconds) external;
    function tariffOf(bytes32 id) external view returns (Tariff memory);
    function metersOf(bytes32 id) external view returns (Meter[] memory);
    function totalTermsOf(uint64 measurement) external view returns (TotalTerms memory);
    function exchangesOf(uint64 measurement) external view returns (Exchange[] memory);
    /// @notice Returns a member's statement, which is empty if there is none.
    function statedTotalsOf(uint64 measurement, Role role) external view returns (Total[] memory);
    /// @notice Returns the final totals of up to `count` meters. Each public one costs about 5,500 gas per window and register.
    function totalsOf(uint64 measurement, uint32 first, uint32 count) external view returns (Total[] memory);
    /// @notice Like totalsOf, but also emits the totals, so that a receipt proves them without trust in the caller.
    function reportTotals(uint64 measurement, uint32 first, uint32 count) external returns (Total[] memory);
}
