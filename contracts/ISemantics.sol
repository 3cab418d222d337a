// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "./IPrecompile.sol";

/// @title Semantics, the precompile at 0x0000000000000000000000000000000000007103
/// @notice Decodes device payloads, contract events and contract calls into observations with exact numbers and units. A number
/// is `number * 10**exponent`. No computation uses floating point.
interface ISemantics is IPrecompile {
    enum Format { Json, Cbor, SenmlJson, SenmlCbor, Binary, Epcis, AbiEvent, AbiCall, Protobuf, Sparkplug, Text, MessagePack, Xml, MBus }

    /// @notice The type of a value. For a Position, `number` holds the WGS 84 latitude in its high 128 bits and the longitude in its
    /// low 128 bits, each as an int128 in units of 1e-7 degrees. A property can be a Counter, which accumulates
    /// like the register of a meter. Its values have the kind Number.
    enum ValueKind { Number, Text, Bool, Bytes, Position, Counter }

    /// @notice The strength of the proof behind a value, in ascending order. None: an account recorded it. Gateway: one of the
    /// thing's gateways attested it. Quorum: more than two thirds of them did. Device: the device signed it.
    enum TrustLevel { None, Gateway, Quorum, Device }

    /// @notice The origin of an observation's time. Payload: a timestamp in the payload. Message: the message's own time, which is the
    /// gateway's arrival time or the signing device's `observedAtMs`. Fallback: a substitute for a time that was missing or implausible.
    enum TimeSource { Payload, Message, Fallback }

    /// @notice The reason for InvalidBinding.
    enum BindingFault {
        /// An event needs a mapping of format AbiEvent, and a function needs one of format AbiCall.
        WrongFormat,
        /// The mapping decodes an anonymous event, which has no topic to bind.
        AnonymousEvent,
        /// The mapping decodes another event.
        OtherEvent,
        /// The mapping decodes another function.
        OtherFunction
    }

    /// @param property The keccak256 hash of the IRI.
    /// @param iri A term from a public vocabulary, such as SOSA, SAREF, QUDT or GS1.
    /// @param unit A case-sensitive UCUM unit of at most 31 bytes, or empty.
    /// @param exponent The scale of the property's numbers.
    /// @param minimum The lowest valid number at that scale.
    /// @param maximum The highest valid number at that scale.
    struct Property {
        bytes32 property;
        string iri;
        ValueKind kind;
        string unit;
        int8 exponent;
        int256 minimum;
        int256 maximum;
    }

    /// @notice A model that another one extends.
    /// @param properties The number of its properties, with which those of the other model start.
    struct Revision { bytes32 model; uint8 properties; }

    /// @param subject The thing or asset that the observation describes.
    /// @param number The value of a Number, Bool (0 or 1) or Position.
    /// @param data The value of a Text or Bytes.
    /// @param timeMs The time of the observation in Unix milliseconds.
    struct Observation {
        bytes32 subject;
        bytes32 property;
        ValueKind kind;
        int256 number;
        int8 exponent;
        bytes data;
        string unit;
        uint64 timeMs;
        TimeSource timeSource;
    }

    /// @notice A whole message of a device, as a trigger from IThings.createMessageTrigger delivers it.
    /// @param thing The device. For a trigger on a fleet, the instance.
    /// @param sequence The number that the device has signed, or zero if a gateway has attested the message.
    /// @param timeMs The newest time of the values in Unix milliseconds, or the time of the message if it has none.
    /// @param late A message of the same device with a later time has reached the chain before this one.
    /// @param possibleDuplicate A gateway could not rule out that it has published the message before.
    struct DecodedMessage {
        bytes32 thing;
        bytes32 mappingId;
        TrustLevel trustLevel;
        uint64 sequence;
        uint64 timeMs;
        bool late;
        bool possibleDuplicate;
        Observation[] values;
    }

    /// @notice One value of an Observed log.
    /// @param number The value of a Number, Bool (0 or 1) or Position. For a Text or Bytes, it is an index into the log's `data`.
    /// @param unit The UCUM unit as ASCII, right-padded with zeros.
    struct Value {
        bytes32 property;
        ValueKind kind;
        int256 number;
        int8 exponent;
        bytes32 unit;
    }

    event ModelDefined(bytes32 indexed model, string iri);
    event MappingDefined(bytes32 indexed mappingId, bytes32 indexed model, Format format);
    /// @notice Emitted when an event is bound to a mapping. A zero `mappingId` means that the binding was removed.
    /// @param previous The mapping that was bound until now, or zero.
    event EventBound(address indexed emitter, bytes32 indexed topic0, bytes32 indexed mappingId, bytes32 previous);
    /// @notice Emitted when a function is bound to a mapping. A zero `mappingId` means that the binding was removed.
    /// @param previous The mapping that was bound until now, or zero.
    event CallBound(address indexed target, bytes4 indexed selector, bytes32 indexed mappingId, bytes32 previous);
    /// @notice Emitted once for all values of a payload that have the same subject and time, so usually once per message.
    /// @param source The thing that reported the values, or the account that recorded them, as bytes32.
    /// @param possibleDuplicate Whether a gateway could not rule out that the message has been published before.
    /// @param data The contents of the Text and Bytes values.
    event Observed(bytes32 indexed source, bytes32 indexed subject, bytes32 indexed mappingId, uint64 timeMs, TimeSource timeSource, TrustLevel trustLevel, bool possibleDuplicate, Value[] values, bytes[] data);
    /// @notice Emitted for a value that was rejected while the rest of its payload was accepted.
    /// @param property The rejected property, or zero if a nested part of the payload could not be decoded.
    /// @param reason The ABI-encoded error that a payload with only this value would revert with.
    event ValueRejected(bytes32 indexed source, bytes32 indexed mappingId, bytes32 indexed property, bytes reason);

    /// @notice Model {model} is not defined.
    error UnknownModel(bytes32 model);
    /// @notice Mapping {mappingId} is not defined.
    error UnknownMapping(bytes32 mappingId);
    /// @notice The model is invalid.
    /// @dev The error message of eth_call and eth_estimateGas names the offending field.
    error InvalidModel();
    /// @notice The mapping is invalid.
    /// @dev The error message of eth_call and eth_estimateGas names the offending member and the fix.
    error InvalidMapping();
    /// @notice The mapping cannot be bound. {fault}.
    error InvalidBinding(BindingFault fault);
    /// @notice The two mappings use different models.
    error ModelMismatch();
    /// @notice The JSONPath query is invalid at byte {offset}.
    error InvalidQuery(uint256 offset);
    /// @notice The unit is not a valid UCUM unit, or has no exact conversion.
    error InvalidUnit();
    /// @notice The payload is malformed at offset {offset}, or a value has the wrong type.
    /// @param offset The byte offset in the payload. For SenML and EPCIS, it is the index of the record or event.
    error MalformedPayload(uint256 offset);
    /// @notice The units have different dimensions and cannot be converted.
    error Incommensurable();
    /// @notice The exact result needs more digits than the exponent allows.
    error Inexact();
    /// @notice The value is outside the range of property {property}.
    /// @param property Zero if the result of a conversion does not fit in an int256.
    error OutOfRange(bytes32 property);
    /// @notice The payload has no timestamp where the mapping expects one.
    error TimeNotFound();
    /// @notice The payload's time {timeMs} is more than {toleranceSeconds} seconds before the message's time. Check the device's clock.
    error TimeTooOld(uint64 timeMs, uint64 toleranceSeconds);
    /// @notice The fleet of {source} stores no latest values. Receive its readings with a trigger, or query them from a node.
    error LatestNotStored(bytes32 source);

    /// @notice Defines a model. Defining the same model again has no effect.
    /// @return model keccak256(abi.encode(iri, properties)).
    function defineModel(string calldata iri, Property[] calldata properties) external returns (bytes32 model);
    function modelOf(bytes32 model) external view returns (string memory iri, Property[] memory properties);
    /// @notice Defines the next revision of a model, with further properties. The readings of its mappings also count as those of
    /// `base`, so triggers and latest values continue. Anyone may extend any model, because `base` itself does not change. Defining the
    /// same revision again has no effect.
    /// @return model keccak256(abi.encode(iri, properties, earlier)), with all properties and the result of revisionsOf.
    function extendModel(bytes32 base, Property[] calldata added) external returns (bytes32 model);
    /// @return earlier The models that this one extends, oldest first.
    function revisionsOf(bytes32 model) external view returns (Revision[] memory earlier);
    /// @notice Defines a mapping. Defining the same mapping again has no effect.
    /// @param program A JSON document, as described in docs/reference/mappings.md.
    /// @return mappingId keccak256(abi.encode(model, format, program)).
    function defineMapping(bytes32 model, Format format, bytes calldata program) external returns (bytes32 mappingId);
    function mappingOf(bytes32 mappingId) external view returns (bytes32 model, Format format, bytes memory program);

    /// @notice Decodes a payload without storing anything. Observations without a timestamp get the block time.
    function normalize(bytes32 mappingId, bytes32 subject, bytes calldata payload) external view returns (Observation[] memory);
    /// @notice Decodes a payload with mapping `from` and encodes it with mapping `to`. Both must use the same model.
    function translate(bytes32 from, bytes32 to, bytes32 subject, bytes calldata payload) external view returns (bytes memory);
    /// @notice Decodes a payload, stores the latest values with the caller as their source, and emits Observed and
    /// ValueRejected. If a payload has several values with the same property and time, the first one becomes the latest value.
    function record(bytes32 mappingId, bytes32 subject, bytes calldata payload) external returns (uint256 observations);
    /// @notice Returns the latest value of a property, or reverts with NoValue or LatestNotStored.
    /// @param source A thing, or an account as bytes32(uint256(uint160(account))).
    function latest(bytes32 source, bytes32 subject, bytes32 model, bytes32 property) external view returns (Observation memory);

    /// @notice Returns the subject for an identifier. Different notations of a GS1 URN or Digital Link, a device URN or a MAC address
    /// yield the same subject.
    /// @return The keccak256 hash of the canonical notation, or of the string itself if it is none of these.
    function subjectOf(string calldata identifier) external pure returns (bytes32);
    /// @notice Returns the trust level of the value that `latest` returns.
    function trustLevelOf(bytes32 source, bytes32 subject, bytes32 model, bytes32 property) external view returns (TrustLevel);

    /// @notice Converts a number between UCUM units. Reverts with Inexact if the result has more digits than `toExponent` allows.
    function convert(int256 number, int8 exponent, string calldata from, string calldata to, int8 toExponent) external pure returns (int256);
    /// @notice Converts a number between UCUM units, rounding half to even.
    function convertRounded(int256 number, int8 exponent, string calldata from, string calldata to, int8 toExponent) external pure returns (int256);
    /// @notice Extracts one value from a document.
    /// @param path A singular JSONPath query (RFC 9535).
    /// @return kind Number, Text, Bool or Bytes.
    /// @return value abi.encode(int256 number, int8 exponent) for a Number, abi.encode(bool) for a Bool, and otherwise the raw bytes.
    function extract(Format format, bytes calldata document, string calldata path) external pure returns (ValueKind kind, bytes memory value);

    /// @notice Binds a mapping to a contract's event. The caller must be the contract, its deployer or the Governance precompile.
    /// @param deployment The proof that the caller deployed the contract: abi.encode(uint64 nonce) for CREATE, or
    /// abi.encode(bytes32 salt, bytes32 initCodeHash) for CREATE2. Other callers leave it empty.
    function bindEvent(address emitter, bytes32 topic0, bytes32 mappingId, bytes calldata deployment) external;
    /// @notice Binds a mapping to calls of a contract's function. The rules of bindEvent apply.
    function bindCall(address target, bytes4 selector, bytes32 mappingId, bytes calldata deployment) external;
    function unbindEvent(address emitter, bytes32 topic0, bytes calldata deployment) external;
    function unbindCall(address target, bytes4 selector, bytes calldata deployment) external;
}
