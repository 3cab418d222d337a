// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "./IPrecompile.sol";

/// @title Things, the precompile at 0x0000000000000000000000000000000000007101
/// @notice Connects contracts to devices. A contract sends a request to an affordance of a thing, gateways execute it, and the result
/// arrives as a callback. Devices also publish messages, and contracts create triggers on those messages or on the time.
/// Times are in Unix seconds, except for names that end in Ms, which are in milliseconds.
interface IThings is IPrecompile {
    /// @notice The type of a thing's public key. A thing with type None does not sign its messages.
    enum KeyType { Secp256k1, P256, Ed25519, None }

    /// @notice The strength of the proof behind a thing's data, in ascending order. Gateway: one of its gateways attested the data.
    /// Quorum: more than two thirds of them did. Device: the device signed it. As a minimum, None sets no requirement.
    /// This enum is identical to ISemantics.TrustLevel.
    enum TrustLevel { None, Gateway, Quorum, Device }

    enum Operation { ReadProperty, WriteProperty, InvokeAction }

    /// @notice The rule that turns responses into the result of a request.
    /// Gateway: one of the request's gateways signs the result.
    /// Identical: more than two thirds of them sign the same bytes.
    /// Median: more than two thirds of them sign a number each, and the result is the lower median.
    /// Device: the device signs the result.
    /// Attested: the device signs an attestation token (COSE_Sign1) whose nonce is the digest of the response.
    /// WriteProperty and InvokeAction must be executed only once, so they cannot use Identical or Median.
    enum Aggregation { Gateway, Identical, Median, Device, Attested }

    /// @notice The status of a request. Pending: it is waiting for a response. Queued: a gateway holds it until the device is online.
    /// Settled: it has an outcome and its callback is scheduled. Parked: its callback failed and can be retried.
    enum Status { None, Pending, Queued, Settled, Fulfilled, Failed, Expired, Canceled, Parked }

    /// @notice The condition of a trigger. docs/reference/triggers.md specifies each kind.
    enum TriggerKind { AtTime, Every, Threshold, Colocated, Encountered, Published, Sustained, Silence, Geofence }

    /// @notice The status of a trigger. An ended trigger evaluates nothing, but can still have firings to deliver. So can a
    /// suspended one, which evaluates only if its owner is out of funds and has credit left.
    enum TriggerStatus { None, Active, Suspended, Ended }

    /// @notice The reason why an action is called. Triggered and Cleared are firings, and the others are notices.
    /// Triggered: the condition is met. Cleared: a silent subject has reported again, or a position has left a geofence.
    /// Dropped: the queue exceeded maxPending. Skipped: `value` messages were not fully evaluated, or skipFiring has removed one.
    /// Suspended: the trigger has stopped, and `value` is a SuspensionReason. Resumed: it is active again and has missed `value` messages.
    /// Reconfigured: the settings of `thing` have changed. Ended: the thing's owner deleted the trigger, or retired or
    /// transferred the thing.
    /// Backlog: the readings of `thing` from `timeMs` to `value` were too late or too inaccurate to evaluate, so they may hide a firing.
    enum FiringKind { Triggered, Cleared, Dropped, Skipped, Suspended, Resumed, Reconfigured, Ended, Backlog }

    /// @notice The reason why a trigger is suspended. Underfunded: its owner cannot pay, or has used up its quota for evaluation.
    /// NotAuthorized: its owner has no watch grant, or no permission to run scheduled calls.
    enum SuspensionReason { None, Underfunded, NotAuthorized }

    enum Comparison { Less, LessOrEqual, Equal, NotEqual, GreaterOrEqual, Greater }

    /// @notice What has happened to a correction.
    enum CorrectionStep { Made, Accepted, Withdrawn }

    /// @notice The reason for InvalidCorrection.
    enum CorrectionFault {
        /// Its range must end after its start, and not in the future.
        Range,
        /// Its range must not start before the caller got the thing.
        EarlierOwner,
        /// Only a private fleet takes a device, so name a public device as the thing.
        Device,
        /// Its reason must have 1 to 256 bytes.
        Reason,
        /// No correction has this ID.
        Unknown,
        /// It has been withdrawn.
        Withdrawn,
        /// Its mapping is not defined.
        Mapping
    }

    /// @notice The reason for InvalidRequest.
    enum RequestFault {
        /// No mapping has this mappingId; define the mapping first, or use zero for the raw response.
        UnknownMapping,
        /// The Thing Description has no property with this name.
        UnknownProperty,
        /// The Thing Description has no action with this name.
        UnknownAction,
        /// The deadline has passed; it must be later than the block time.
        DeadlinePassed,
        /// The value of maxAttempts must be at least 1.
        NoAttempts,
        /// The values of onResult and callbackGas must not be zero.
        MissingCallback,
        /// WriteProperty and InvokeAction are executed only once, so they cannot use Identical or Median aggregation.
        CommandAggregation,
        /// Fetched data carries its own proof, so it cannot use Median aggregation.
        FetchAggregation,
        /// A content request must use ReadProperty and an empty input.
        ContentOperation,
        /// A content request without a thing cannot use Device or Attested aggregation; use Gateway or Identical.
        ContentAggregation,
        /// A retry must not lower callbackGas.
        LowerCallbackGas
    }

    /// @notice The reason for InvalidReport.
    enum ReportFault {
        /// A failure must have a code from 1 to 9 and an empty result.
        MalformedFailure,
        /// Code 6 (no quorum) is only valid with Identical or Median aggregation.
        UnexpectedNoQuorum,
        /// A response cannot be reported in the block that created its request.
        SameBlock,
        /// The device signed a time more than 30 seconds before the request was created; check its clock.
        StaleResponse,
        /// The thing was transferred or retired after the request was created, so the request can only fail.
        Superseded
    }

    /// @notice The reason for InvalidBatch.
    enum BatchFault {
        /// The batch is larger than 112 KiB; split it.
        TooLarge,
        /// The first byte of the batch is not a known version.
        UnknownVersion,
        /// The batch is truncated, refers to a missing group, or contains an invalid number or string.
        Malformed,
        /// The batch is not in its canonical encoding.
        NotCanonical,
        /// A batch must have 1 to 256 entries.
        EntryCount,
        /// A stream must have 1 to 64 gateways.
        GatewayCount,
        /// The ID of an instance is longer than 256 bytes.
        IdTooLong,
        /// An entry that enrolls an instance must have 1 to 8 values.
        ValueCount,
        /// Each confirmation must have 65 bytes, and there must not be more of them than gateways.
        MalformedConfirmations,
        /// A confirmation is not signed for this batch by one of the stream's gateways.
        ForeignConfirmation,
        /// The batch is not confirmed by more than two thirds of the stream's gateways.
        NoQuorum
    }

    /// @notice The reason for InvalidTrigger.
    enum TriggerFault {
        /// The values of action and actionGas must not be zero.
        MissingAction,
        /// Every and Colocated triggers need an interval of at least one second.
        MissingInterval,
        /// Colocated and Encountered triggers need two different things, or a fleet and a thing outside it.
        SameThing,
        /// Threshold and Sustained triggers need a property.
        MissingProperty,
        /// The hysteresis must be below 2^255.
        HysteresisTooLarge,
        /// A Silence trigger needs a duration, and a Sustained trigger needs a duration or minReadings.
        MissingDuration,
        /// The endTime must be later than startTime.
        InvalidPeriod,
        /// The area must be one position with a nonzero radiusMeters, or at least 3 positions that span less than 180 degrees of longitude.
        InvalidArea,
        /// The startTime, endTime, duration and interval must be in seconds and below 2^37.
        TimeOutOfRange,
        /// The value of maxFeePerGas must be at least the block's base fee.
        FeeCapTooLow,
        /// Threshold and Sustained triggers need a number or a boolean; to react to text, use createMessageTrigger.
        NotNumeric,
        /// A trigger on whole messages must be of the kind Published, on a public thing or fleet, without a property or maxPending.
        NotOnMessages
    }

    // The enum types are qualified so that alloy can resolve them where IContractDatabase uses this struct.
    struct Request {
        bytes32 thing;
        IThings.Operation operation;
        string affordance;      // The name of the property or action in the Thing Description.
        bytes input;            // JSON {"uriVariables": {...}, "data": ...}, or empty.
        bytes32 mappingId;      // Decodes the response into abi.encode(ISemantics.Observation[]). Zero returns the raw bytes.
                                // Only a mapping that the affordance lists updates the thing, and only if the input is empty.
        IThings.Aggregation aggregation;
        uint8 minGateways;      // Identical, Median: the request reverts if the thing has fewer gateways.
        uint64 deadline;
        uint8 maxAttempts;
        uint32 maxResultBytes;
        bytes4 onResult;        // The selector of f(uint256 requestId, bytes result).
        bytes4 onFailure;       // The selector of f(uint256 requestId, uint16 code), or zero.
        uint32 callbackGas;
        uint128 maxFeePerGas;   // In wei. The callback is postponed while gas costs more.
    }

    // alloy supports structs of at most 24 members, which this one has. Its enum types are qualified for IPrivateStreams.
    /// @notice The configuration of a trigger. Leave the fields that its kind does not use at zero.
    struct Trigger {
        IThings.TriggerKind kind;
        bytes32 thing;          // The thing or fleet whose readings are evaluated.
        bytes32 otherThing;     // Colocated, Encountered. It cannot be a fleet.
        bytes32 subject;        // Zero matches every subject.
        bytes32 model;
        bytes32 property;       // Published, Silence: zero matches each message once. Geofence, Colocated: zero matches every position.
        bytes32 mappingId;      // Zero matches every mapping.
        IThings.TrustLevel minTrustLevel;
        uint64 startTime;       // AtTime, Every: the first firing. Other kinds ignore earlier readings.
        uint64 endTime;         // Readings at or after this time are ignored. Zero means no end.
        IThings.Comparison comparison; // Threshold, Sustained.
        int256 threshold;       // Threshold, Sustained: the limit, in units of 10**exponent.
        int8 exponent;
        uint256 hysteresis;     // The margin that re-arms the trigger, in the threshold's units or in meters.
        uint32 minReadings;     // Sustained.
        uint64 duration;        // Sustained, Silence: in seconds.
        uint64 interval;        // In seconds. Every: the period. Colocated: the age beyond which a position never matches. Sustained,
                                // Encountered: the maximum time between two readings, or zero for no limit. Silence on a fleet: the resolution.
        uint32 radiusMeters;    // Colocated, and a circular Geofence.
        int256[] area;          // Geofence: the center, or 3 to 16 vertices, packed as ISemantics positions.
        uint32 maxFirings;      // Zero means no limit.
        uint32 maxPending;      // The capacity of the queue. Zero means no limit, so that no firing is dropped.
        bytes4 action;          // The selector of f(uint256 triggerId, Firing firing).
        uint32 actionGas;
        uint128 maxFeePerGas;   // In wei. The action is postponed while gas costs more.
    }

    /// @notice The argument of a trigger's action: a firing or a notice.
    struct Firing {
        IThings.FiringKind kind;
        uint64 number;          // 1, 2, 3 and so on, without gaps. Zero for a notice.
        uint64 dropped;         // The number of firings that were dropped since the previous call.
        bytes32 thing;          // The device. For a trigger on a fleet, the instance.
        bytes32 subject;
        int256 value;           // In units of 10**exponent.
        int8 exponent;
        uint64 timeMs;
        bool late;              // The reading was older than the newest one, so it may belong to an excursion that has fired or ended.
    }

    /// @notice What holds up the calls of a trigger, and the standing of its owner.
    struct DeliveryState {
        bool wholeMessages;     // createMessageTrigger has created the trigger.
        bool evaluates;         // New messages are evaluated, possibly on credit.
        bool paused;            // No call takes place until the owner has funds, or may run scheduled calls again.
        uint64 queued;          // The firings and notices that wait for their turn.
        uint64 failed;          // The firings whose action has failed, and that have not been retried with success or skipped.
        uint64 blocked;         // The whole messages that have failed or wait behind one that has.
        address operator;       // The account that may retry and skip for the owner, or zero.
        uint256 debt;           // The wei that the owner owes for evaluation.
        uint64 creditUntil;     // The time after which that debt stops the evaluation, or zero.
    }

    /// @notice A message from a device. The device signs the EIP-712 struct
    /// DeviceMessage(bytes32 thing,uint64 generation,uint64 sequence,uint64 observedAtMs,bytes32 mappingId,bytes32 payloadHash)
    /// in the domain (name "Pervade", version "1", chainId, verifyingContract 0x…7101, salt: the genesis hash). The signature is either a
    /// raw signature or a COSE_Sign1 whose payload is the digest.
    struct Message { bytes32 thing; uint64 sequence; uint64 observedAtMs; bytes32 mappingId; bytes payload; bytes signature; }

    /// @param fleet The instance's fleet, or zero if the thing is not an instance.
    /// @param values The values of the fleet's variables. Empty if the instance is retired.
    struct Instance { bytes32 fleet; string[] values; }

    /// @notice Emitted for an accepted unsigned message that yields no ISemantics.Observed log, such as a message without a mapping or a
    /// death certificate.
    event MessageAttested(bytes32 indexed thing, bytes32 payloadHash, uint64 timeMs, TrustLevel trustLevel, bool possibleDuplicate);
    /// @notice Emitted when a batch becomes the head of its stream. The batch is in the calldata of the transaction.
    /// @param position 1 for the stream's first batch, 2 for the next, and so on.
    /// @param accepted A bitmap in which bit i is set if entry i was published. The others emitted MessageRejected.
    event BatchIngested(bytes32 indexed stream, address indexed gateway, uint64 position, bytes32 head, uint256 accepted);
    /// @notice Emitted for a batch whose parent is not the head of its stream, or of its queue of signed batches. The batch has no other effect.
    event BatchStale(bytes32 indexed stream, address indexed gateway, bytes32 batchHash, bytes32 parent);
    event AllowanceSet(address indexed owner, address indexed gateway, uint128 value);
    /// @notice Emitted when an owner pays a gateway `value` wei for the `gas` of its accepted messages. If the allowance or the owner's
    /// balance is too low, `value` is less than `gas` times the base fee.
    event GatewayRefunded(address indexed owner, address indexed gateway, uint64 gas, uint256 value);
    event MinTrustLevelSet(bytes32 indexed thing, TrustLevel minimum);
    event OptionsSet(bytes32 indexed thing, uint8 options);
    event ThingRegistered(bytes32 indexed thing, address indexed owner, string id, uint64 generation);
    /// @notice Emitted after ThingRegistered for a new instance, and on its own when the values of an instance change.
    event Enrolled(bytes32 indexed thing, bytes32 indexed fleet);
    event EnrollmentQuotaSet(bytes32 indexed fleet, uint32 quota, string prefix);
    event PresenceChanged(bytes32 indexed thing, bool offline);
    event ThingUpdated(bytes32 indexed thing, bytes32 descriptionHash);
    /// @param to The zero address if the offer is withdrawn.
    event TransferOffered(bytes32 indexed thing, address indexed to, uint32 offer);
    event ThingTransferred(bytes32 indexed thing, address indexed owner, uint64 generation);
    event KeyRotated(bytes32 indexed thing, KeyType keyType, bytes key);
    event ThingRetired(bytes32 indexed thing);
    event GatewaysAssigned(bytes32 indexed thing, address[] gateways);
    event Granted(bytes32 indexed thing, address indexed consumer, uint8 operations, uint64 expiry);
    event VersionStarted(address indexed service, uint64 version);
    event Requested(uint256 indexed requestId, bytes32 indexed thing, address indexed requester, Operation operation, string affordance);
    event StatusChanged(uint256 indexed requestId, Status indexed status, uint16 code, bytes32 resultHash);
    /// @notice Emitted for an accepted signed message that yields no ISemantics.Observed log.
    event Published(bytes32 indexed thing, uint64 indexed sequence, bytes32 payloadHash);
    /// @notice Emitted once after the messages of a call, if it has accepted signed ones.
    /// @param signers For each of them in order, abi.encodePacked(uint64 sequence, bytes16 keyHash, uint16 logs). The hash is the start of
    /// keccak256(abi.encodePacked(keyType, key)), and `logs` counts the message's Observed logs, which have the trust level Device.
    event MessagesSigned(bytes signers);
    /// @param sequence The sequence number of the message, or zero in the batch of a stream.
    /// @param index The index of the message in its batch.
    /// @param code One of the codes of publishBatch.
    /// @param reason The cause as an ABI-encoded error, such as UnknownThing or the error of the mapping.
    event MessageRejected(bytes32 indexed thing, uint64 indexed sequence, uint16 index, uint16 code, bytes reason);
    event TriggerCreated(uint256 indexed triggerId, bytes32 indexed thing, address indexed owner);
    /// @notice Emitted for each call of an action.
    event Triggered(uint256 indexed triggerId, Firing firing, bool succeeded);
    /// @param output The first 256 bytes of the action's revert data. Empty if the action ran out of gas.
    event ActionFailed(uint256 indexed triggerId, bytes output);
    /// @param output The first 256 bytes of the callback's revert data. Empty if the callback ran out of gas.
    event CallbackFailed(uint256 indexed requestId, bytes output);
    event FiringRetried(uint256 indexed triggerId, uint64 number);
    event FiringSkipped(uint256 indexed triggerId, uint64 number);
    event OperatorSet(address indexed account, address indexed operator);
    event TriggerSuspended(uint256 indexed triggerId, SuspensionReason reason);
    event TriggerResumed(uint256 indexed triggerId);
    event TriggerDeleted(uint256 indexed triggerId);
    /// @param gas The gas that the transaction used to evaluate triggers. The owners of the triggers paid for it, not the sender.
    event TriggersEvaluated(uint256 gas);
    /// @notice The evaluation budget ran out before `messages` messages were fully evaluated.
    /// @param thing The trigger's thing or fleet.
    /// @param triggerId The affected trigger, or 0 for all active triggers on `thing`.
    event MessagesSkipped(bytes32 indexed thing, uint256 indexed triggerId, uint64 messages);
    event BindingGranted(bytes32 indexed thing, address indexed consumer, uint64 expiry);
    event BindingReleased(bytes32 indexed thing, address indexed consumer);
    /// @param thing The single thing or the fleet whose readings the correction covers.
    /// @param change The number of earlier CorrectionChanged events on the chain.
    event CorrectionChanged(uint64 indexed id, bytes32 indexed thing, CorrectionStep step, address account, uint64 change);
    event Funded(address indexed account, uint256 value);
    event Withdrawn(address indexed account, address to, uint256 value);

    /// @notice Thing {thing} is not registered.
    error UnknownThing(bytes32 thing);
    /// @notice Account {owner} owns no thing or fleet with this ID.
    error UnknownId(address owner);
    /// @notice The ID is taken by thing {thing}, which the caller owns or has transferred; retire it or use another ID.
    error IdInUse(bytes32 thing);
    /// @notice Offer {offer} is not the current offer of this thing to the caller; read it with transferOfferOf.
    error UnknownOffer(uint32 offer);
    /// @notice The instances of a fleet cannot change while it is offered to {to}; withdraw the offer first.
    error TransferPending(address to);
    /// @notice Request {requestId} does not exist.
    error UnknownRequest(uint256 requestId);
    /// @notice Trigger {triggerId} does not exist.
    error UnknownTrigger(uint256 triggerId);
    /// @notice The Thing Description or Thing Model is invalid.
    /// @dev The error message of eth_call and eth_estimateGas names the offending member.
    error InvalidDescription();
    /// @notice The values of the instance are invalid.
    /// @dev The error message of eth_call and eth_estimateGas names the offending value.
    error InvalidInstance();
    /// @notice The request is invalid. {fault}.
    error InvalidRequest(RequestFault fault);
    /// @notice The report is invalid. {fault}.
    error InvalidReport(ReportFault fault);
    /// @notice The batch is invalid. {fault}.
    error InvalidBatch(BatchFault fault);
    /// @notice Thing {thing} is not in the batch's stream; check its owner, gateways and minimum trust level.
    error WrongStream(bytes32 thing);
    /// @notice Thing {thing} needs a quorum of gateways; submit its messages and enrollment with ingest.
    error QuorumRequired(bytes32 thing);
    /// @notice Fleet {fleet} does not let its gateways enroll this device; raise the enrollment quota or change its prefix.
    error EnrollmentDenied(bytes32 fleet);
    /// @notice Only a transaction can call this function, not a contract.
    error CallerIsNotAccount();
    /// @notice The trigger is invalid. {fault}.
    error InvalidTrigger(TriggerFault fault);
    /// @notice The key, signature or proof is invalid, or its signer is not allowed to sign for this thing or request.
    error InvalidProof();
    /// @notice A message with sequence number {sequence} has already been published.
    error Replayed(uint64 sequence);
    /// @notice Another message has used sequence number {sequence}; make the device count from a higher boot number, or upgrade the chain to protocol version 4.
    error SequenceReused(uint64 sequence);
    /// @notice Mapping {mappingId} does not exist, cannot decode the payload, or decodes only times in the future from it.
    error PayloadRejected(bytes32 mappingId);
    /// @notice The operation is not allowed while the request's status is {status}.
    error WrongStatus(Status status);
    /// @notice The request needs more gateways than the {gateways} available; assign gateways or lower minGateways.
    error TooFewGateways(uint256 gateways);
    /// @notice A gateway is listed twice.
    error DuplicateGateway();
    /// @notice Thing {thing} is a fleet; use one of its instances.
    error IsFleet(bytes32 thing);
    /// @notice Thing {thing} is not a fleet.
    error NotFleet(bytes32 thing);
    /// @notice The options {options} are invalid. They add up 1 (urgent) and 2 (no latest values), and 2 cannot be taken back.
    error InvalidOptions(uint8 options);
    /// @notice Instance {thing} inherits this setting from its fleet; change it on the fleet.
    error InheritedFromFleet(bytes32 thing);
    /// @notice Trigger {triggerId} has been deleted or has reached its last firing.
    error TriggerEnded(uint256 triggerId);
    /// @notice Trigger {triggerId} is not suspended.
    error TriggerNotSuspended(uint256 triggerId);
    /// @notice Firing {number} of trigger {triggerId} has not failed, or cannot be retried or skipped before its queued calls have run.
    error NotFailed(uint256 triggerId, uint64 number);
    /// @notice A binding grant forbids this change until time {until}; wait until then, or ask the consumer to release the grant.
    error Bound(uint64 until);
    /// @notice A binding grant must include the watch operation and expire in the future.
    error InvalidBindingGrant();
    /// @notice The correction is invalid. {fault}.
    error InvalidCorrection(CorrectionFault fault);
    /// @notice Account {consumer} has no binding grant on this thing.
    error NotBound(address consumer);
    /// @notice The consumer's version is {current}, where 0 means that it is not a service. Check its code, and grant to that version.
    error OtherVersion(uint64 current);
    /// @notice The funds are insufficient: {needed} wei are needed.
    error Underfunded(uint256 needed);
    /// @notice Only a contract can create requests and triggers, because it has to receive the call.
    error CallerIsNotContract();

    /// @notice Registers a thing that the caller owns.
    /// @param key A curve point of 33, 64 or 65 bytes, or an Ed25519 key of 32 bytes. Empty for KeyType.None.
    /// @param possession The key's signature over Register(string id,address owner), which proves possession of the key.
    /// For a thing without a key, leave this empty.
    /// @return thing keccak256(abi.encode(msg.sender, id)), so no account can claim another's ID. If the caller has retired a thing with
    /// this ID that it received by transfer, that thing is registered again and keeps its identifier.
    function register(string calldata id, KeyType keyType, bytes calldata key, bytes calldata description, bytes calldata possession) external returns (bytes32 thing);
    /// @notice Replaces the Thing Description of a thing, or the Thing Model of a fleet.
    function update(bytes32 thing, bytes calldata description) external;
    function rotateKey(bytes32 thing, KeyType keyType, bytes calldata key) external;
    /// @notice Returns the identifier of the thing, fleet or instance with this ID that `owner` currently owns. Reverts with UnknownId if
    /// there is none. If a fleet's instance shares its ID with another of the owner's things, the one that the owner has had longer wins.
    function resolve(address owner, string calldata id) external view returns (bytes32 thing);
    /// @notice Offers a thing or fleet to `to`, replacing any earlier offer. The zero address withdraws the offer. The instances of an
    /// offered fleet cannot be enrolled or changed.
    /// @return offer The number that `to` passes to acceptTransfer.
    function offerTransfer(bytes32 thing, address to) external returns (uint32 offer);
    /// @notice Makes the caller the owner of a thing or fleet that was offered to it. The thing keeps its identifier, and starts a new
    /// generation as if it had just been registered: it has no key, grants, gateways, minimum trust level or enrollment quota. Its
    /// triggers end and its open requests can only fail. The same applies to every instance of a fleet, which stays enrolled.
    /// @param description The Thing Description, or the Thing Model of a fleet. It replaces that of the previous owner.
    function acceptTransfer(bytes32 thing, uint32 offer, bytes calldata description) external;
    /// @return to The zero address if the thing is not offered.
    function transferOfferOf(bytes32 thing) external view returns (address to, uint32 offer);
    function retire(bytes32 thing) external;
    /// @notice Sets the gateways that serve the thing. Open requests keep the gateways that they were created with.
    /// @param gateways An empty list selects the chain's gateways.
    function assignGateways(bytes32 thing, address[] calldata gateways) external;
    /// @notice Sets the minimum trust level for the thing's data.
    /// None accepts only data that the device signed if it has a key, and otherwise the results of requests with any aggregation.
    /// Gateway and Quorum also accept unsigned messages that one of the thing's gateways, or more than two thirds of them, attest.
    /// Device accepts only data that the device signed.
    /// Results below the minimum still reach the requester, but do not update the latest values or fire triggers.
    function setMinTrustLevel(bytes32 thing, TrustLevel minimum) external;
    function minTrustLevelOf(bytes32 thing) external view returns (TrustLevel minimum);
    /// @notice Sets the options of a thing or fleet, which instances inherit.
    /// @param options A bit mask. 1: messages are urgent. 2: a public fleet stores no latest values, which cannot be taken back.
    function setOptions(bytes32 thing, uint8 options) external;
    function optionsOf(bytes32 thing) external view returns (uint8 options);
    /// @notice Counts the readings of the caller's public thing or fleet from the next block on, so that proof bundles can show that
    /// none is missing. It adds gas to each message, and cannot be undone.
    function countReadings(bytes32 thing) external;
    /// @notice Marks readings of the caller's thing or fleet as invalid, so that queries and exports leave them out. The readings stay, and
    /// bills, triggers and the latest values of contracts do not change. It needs protocol version 4.
    /// @param device The tag of one device of a private fleet, or zero.
    /// @param property The only property to mark, or zero for all.
    /// @param toTimeMs The first event time after the range, in Unix milliseconds.
    /// @param reason A text that all members can read.
    /// @return id The number of the correction, from 1.
    function invalidateReadings(bytes32 thing, bytes32 device, bytes32 property, uint64 fromTimeMs, uint64 toTimeMs, string calldata reason) external returns (uint64 id);
    /// @notice Has queries and exports decode the messages of earlier blocks again, with another mapping. The new values replace the readings
    /// in the range, and keep their times. The other parameters and the limits are those of invalidateReadings.
    function decodeAgain(bytes32 thing, bytes32 device, bytes32 mappingId, uint64 fromTimeMs, uint64 toTimeMs, string calldata reason) external returns (uint64 id);
    /// @notice Makes the nodes of the caller's member apply another member's correction.
    function acceptCorrection(uint64 id) external;
    /// @notice Ends a correction for everyone. The caller must be its author or the thing's owner.
    function withdrawCorrection(uint64 id) external;
    /// @notice Allows `consumer` to use the thing until `expiry`.
    /// @param operations A bit mask with 1 << uint8(Operation) for each operation, and 1 << 3 to watch the thing with triggers.
    function grant(bytes32 thing, address consumer, uint8 operations, uint64 expiry) external;
    /// @notice Like `grant`, but the grant ends when the consumer starts its next version.
    /// @param version The consumer's current version, so that an upgrade just before this call cannot get the grant.
    function grantVersion(bytes32 thing, address consumer, uint8 operations, uint64 expiry, uint32 version) external;
    /// @notice Reports that the caller is about to run other code. Service.sol calls this. The first call starts version 1.
    function startVersion() external;
    function thingOf(bytes32 thing) external view returns (string memory id, address owner, uint64 generation, KeyType keyType, bytes memory key, bytes memory description);
    function gatewaysOf(bytes32 thing) external view returns (address[] memory);
    function grantOf(bytes32 thing, address consumer) external view returns (uint8 operations, uint64 expiry);
    /// @notice Like grant, but the owner cannot withdraw the grant, delete the consumer's triggers, or reconfigure, transfer or retire the
    /// thing until `expiry`. A binding grant on an instance also locks the settings of its fleet.
    function grantBinding(bytes32 thing, address consumer, uint8 operations, uint64 expiry) external;
    /// @notice Turns a binding grant into an ordinary one. The consumer can call this at any time, and anyone can after the expiry.
    function releaseBinding(bytes32 thing, address consumer) external;
    /// @return expiry Zero if the consumer has no binding grant in force on the thing or its fleet.
    function boundUntil(bytes32 thing, address consumer) external view returns (uint64 expiry);

    /// @notice Registers a fleet with its Thing Model. The instances inherit the fleet's owner, gateways, minimum trust level and
    /// grants, which are set with the functions above. Retiring a fleet retires its instances.
    /// @param id The template for the IDs of the instances, such as urn:example:sensor:{{EUI}}.
    /// @return fleet keccak256(abi.encode(msg.sender, id)).
    function registerFleet(string calldata id, bytes calldata model) external returns (bytes32 fleet);
    /// @notice Adds instances to a fleet. The owner can also change the values of existing instances. The fleet's gateways can only add
    /// new instances, within the enrollment quota, and only if one gateway suffices. A quorum of gateways enrolls with ingest.
    /// @param instances For each instance, the values of the placeholders in the ID and the model, sorted by placeholder name.
    /// @return things keccak256(abi.encode(fleet, id)) for each instance, or zero if a gateway's call did not enroll it.
    function enroll(bytes32 fleet, string[][] calldata instances) external returns (bytes32[] memory things);
    /// @notice Allows the fleet's gateways to enroll `quota` more devices whose IDs start with `prefix`. More than two thirds of the
    /// gateways must enroll the same device, unless the fleet's minimum trust level is Gateway.
    function setEnrollmentQuota(bytes32 fleet, uint32 quota, string calldata prefix) external;
    function enrollmentQuotaOf(bytes32 fleet) external view returns (uint32 quota, string memory prefix);
    function instancesOf(bytes32[] calldata things) external view returns (Instance[] memory);

    /// @return value The maximum cost of the request in wei.
    function quote(Request calldata request_) external view returns (uint256 value);
    /// @notice Creates a request. The value sent is added to the caller's balance in this precompile, and the quoted amount is reserved
    /// from that balance. Unused funds can be withdrawn.
    function request(Request calldata request_) external payable returns (uint256 requestId);
    function cancel(uint256 requestId) external;
    /// @notice Records that a gateway holds the request until the device is online again. Only that gateway
    /// can call this for a write or an invocation.
    /// @param signature The gateway's signature over Custody(bytes32 requestHash).
    function queue(uint256 requestId, bytes calldata signature) external;
    /// @notice Settles a request with a result or a failure code. Any account can submit the proof.
    function report(uint256 requestId, uint16 code, bytes calldata result, bytes calldata proof) external;
    /// @notice Retries a failed callback with the same gas or more. A caller other than the requester must send the maximum cost of the
    /// callback as value. Unused funds are credited to the requester. If gas is free, the caller must share the requester's quota.
    function retryCallback(uint256 requestId, uint32 callbackGas) external payable;
    function requestOf(uint256 requestId) external view returns (address requester, Request memory request_, uint64 created);
    /// @notice Returns the values that bind signatures to a request. They exist once the block that created the request is complete.
    /// @return challenge keccak256(abi.encode(requestId, the hash of that block)).
    /// @return requestHash The EIP-712 struct hash of
    /// RequestContent(bytes32 thing,uint8 operation,string affordance,bytes input,bytes32 challenge).
    function challengeOf(uint256 requestId) external view returns (bytes32 challenge, bytes32 requestHash);
    function statusOf(uint256 requestId) external view returns (Status status, uint16 code, bytes32 resultHash);
    function resultOf(uint256 requestId) external view returns (bytes memory result);
    /// @notice Returns a page of the thing's open requests, oldest first.
    function pending(bytes32 thing, uint256 cursor, uint256 limit) external view returns (uint256[] memory requestIds, uint256 next);

    /// @notice Publishes a message. If it has no signature, the caller attests it. The caller must then be one of the thing's gateways
    /// and suffice for its minimum trust level, and the message is not deduplicated.
    function publish(Message calldata message) external;
    /// @notice Publishes several messages. A rejected message emits MessageRejected and does not affect the others.
    /// @return codes For each message, 0: accepted; 1: unknown thing; 2: already published; 3: observed in the future;
    /// 4: invalid signature, or the caller cannot attest the message; 5: the mapping rejects the payload; 6: payload or signature too long;
    /// 7 (only in ingest): the thing is not in the batch's stream.
    function publishBatch(Message[] calldata messages) external returns (uint16[] memory codes);
    /// @notice Publishes a batch of unsigned messages exactly once. Only a transaction from one of the stream's gateways can call this.
    /// A stream comprises the things that have the same owner, gateways and minimum trust level (Gateway or Quorum). Each batch names
    /// the previous one as its parent. A batch whose parent is not the stream's head only emits BatchStale.
    /// A batch of signed messages has no stream and no confirmations. Any account can send it, as a compact form of publishBatch.
    /// Unless its parent is zero, that must be the last signed batch of the same sender and owner. That owner only names a queue.
    /// @dev A call from the zero address is a dry run for gas estimates. It checks neither the caller, the parent nor the quorum.
    /// @param batch The encoded batch, as specified in docs/specification/things.md.
    /// @param confirmations The concatenated 65-byte signatures of other gateways over BatchConfirmation(bytes32 batchHash). If the
    /// minimum trust level is Quorum, they and the caller must be more than two thirds of the gateways.
    /// @return accepted A bitmap in which bit i is set if entry i was published.
    function ingest(bytes calldata batch, bytes calldata confirmations) external returns (uint256 accepted);
    /// @param stream keccak256(abi.encode(owner, gateways, minimum == Quorum)) for the things and fleets with these settings.
    /// For a queue of signed batches, it is keccak256(abi.encode(owner, sender)), and only the head is set.
    /// @return head The keccak256 hash of the stream's last batch, or zero if it has none.
    /// @return position The number of its batches.
    /// @return blockNumber The block that contains the last batch.
    function streamHead(bytes32 stream) external view returns (bytes32 head, uint64 position, uint64 blockNumber);
    /// @notice Returns whether the thing's last message was a death certificate, which is a message with mappingId 1. The latest values
    /// of an offline thing are stale.
    function isOffline(bytes32 thing) external view returns (bool);
    /// @notice Returns whether any message has used a sequence number.
    function isPublished(bytes32 thing, uint64 sequence) external view returns (bool);
    /// @notice Returns the fingerprints of up to one batch of published messages. A fingerprint is a nonzero hash of the payload
    /// and the time of the first message with the sequence number. Unused sequence numbers and unknown things yield zero.
    function fingerprintsOf(bytes32[] calldata things, uint64[] calldata sequences) external view returns (uint32[] memory);
    /// @notice Returns whether each of up to one batch of signed messages is published. Unlike isPublished, it tells apart the messages
    /// of a device that has restarted its sequence numbers. It needs protocol version 4.
    function arePublished(bytes32[] calldata things, uint64[] calldata sequences, uint64[] calldata timesMs, bytes32[] calldata payloadHashes) external view returns (bool[] memory);

    /// @return value The amount in wei that createTrigger reserves to pay for the Suspended and Ended notices.
    function triggerDeposit(Trigger calldata trigger) external view returns (uint256 value);
    /// @notice Creates a trigger that calls the caller. The value sent is added to the caller's balance in this precompile. The deposit is
    /// reserved from that balance, and the rest pays for evaluation and delivery.
    function createTrigger(Trigger calldata trigger) external payable returns (uint256 triggerId);
    /// @notice Like createTrigger for the kind Published, but the action is f(uint256 triggerId, Firing firing, ISemantics.DecodedMessage message).
    /// The message of a notice is empty. If the action fails, the device's later messages wait until a retry succeeds or the message
    /// is skipped. The chain retries after 10 seconds, and doubles that delay each time.
    function createMessageTrigger(Trigger calldata trigger) external payable returns (uint256 triggerId);
    /// @notice Deletes a trigger. The caller must own the trigger, or one of the things that it watches unless a binding grant is in force.
    /// For the trigger's owner, this succeeds even if the trigger has already ended.
    function deleteTrigger(uint256 triggerId) external;
    /// @notice Resumes a suspended trigger once its owner has funds and a grant again. Any account can call this. The value sent is added
    /// to the balance of the trigger's owner. A trigger that lacks only funds also resumes by itself when its owner is funded.
    function resumeTrigger(uint256 triggerId) external payable;
    /// @return owner The contract that created the trigger.
    /// @return trigger The configuration.
    /// @return status The status.
    /// @return firings The number of firings that have been queued, including those already delivered.
    /// @return pending_ The number of firings and notices in the queue.
    function triggerOf(uint256 triggerId) external view returns (address owner, Trigger memory trigger, TriggerStatus status, uint64 firings, uint32 pending_);
    function deliveryOf(uint256 triggerId) external view returns (DeliveryState memory state);
    /// @notice Returns whether the action has failed for the firing with this number, which can then be retried or skipped.
    function hasFailed(uint256 triggerId, uint64 number) external view returns (bool);
    /// @notice Queues a failed firing again, behind the owner's other calls. The caller must be the trigger's owner or its operator.
    function retryFiring(uint256 triggerId, uint64 number) external;
    /// @notice Gives up a failed firing. For a whole message, the owner gets a Skipped notice, and then the device's later messages.
    /// The caller must be the trigger's owner or its operator.
    function skipFiring(uint256 triggerId, uint64 number) external;
    /// @notice Names the account that may retry and skip the caller's firings. Zero leaves that to the caller alone.
    function setOperator(address operator) external;
    /// @notice Makes the caller the operator of a contract that it has deployed, unless that contract has or has refused one.
    /// @param nonce The nonce with which the caller has deployed the contract.
    function claimOperator(address account, uint64 nonce) external;

    /// @notice Adds the value sent to the balance from which `account` pays for callbacks and triggers.
    function fund(address account) external payable;
    function balanceOf(address account) external view returns (uint256 free, uint256 reserved);
    function withdraw(address to, uint256 value) external;
    /// @notice Lets `gateway` take up to `value` wei from the caller's balance in this precompile. When the gateway's transaction calls
    /// ingest or publishBatch, it is refunded the base fee for the gas of the caller's accepted messages. The value sent is added to the
    /// caller's balance.
    function setAllowance(address gateway, uint128 value) external payable;
    /// @return remaining The wei that are left of the allowance.
    /// @return available The lesser of `remaining` and the owner's free balance.
    function allowanceOf(address owner, address gateway) external view returns (uint128 remaining, uint128 available);
}
