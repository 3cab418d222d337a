// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "./IPrecompile.sol";
import {IThings} from "./IThings.sol";

/// @title Private streams, which are part of the Things precompile at 0x0000000000000000000000000000000000007101
/// @notice Keeps the messages of a thing or fleet off chain. The chain stores commitments to them, the members that may read them, and the
/// outcomes of triggers. docs/reference/private-streams.md specifies these functions.
/// Times are in Unix seconds, except for names that end in Ms. A day is a Unix time divided by 86,400. A device is named by its tag.
interface IPrivateStreams is IPrecompile {
    /// @notice The reason for InvalidCommitment.
    enum CommitmentFault {
        /// A batch must have a root, and a heartbeat must have neither a root nor times.
        Malformed,
        /// The values of firstMs and lastMs must be in order.
        InvalidSpan
    }

    /// @notice The reason for InvalidTerms.
    enum TermsFault {
        /// A private trigger watches the messages of one device, so it cannot be a Colocated, Encountered, AtTime or Every trigger.
        UnsupportedKind,
        /// Every kind but Silence needs the mappingId of a defined mapping, and that mapping's model.
        InvalidMapping,
        /// A private Silence trigger counts every message, so its mappingId, property and subject must be zero.
        SilenceFilter,
        /// Private streams have no quorum, and a Silence trigger checks no signatures. Use the minTrustLevel Gateway, or Device for other kinds.
        TrustLevelTooHigh,
        /// The expiry must be in the future, after startTime, not before endTime, and below 2^37.
        InvalidExpiry,
        /// The value of responseSeconds must be at least 1.
        MissingResponseTime
    }

    /// @notice The reason for InvalidFact.
    enum FactFault {
        /// This kind of trigger does not have this kind of fact. No message proves a Sustained or Silence trigger, because they depend on the absence of others.
        WrongKind,
        /// The time or batch is outside the trigger's period.
        OutsidePeriod,
        /// The message does not have the trigger's mapping.
        WrongMapping,
        /// The proof does not show that the batch contains this message or device.
        NotCommitted,
        /// A silence can only be claimed once it has lasted for the trigger's duration.
        SilenceNotOver,
        /// The response time of the claim would not end before the trigger expires.
        ClaimTooLate,
        /// The device's tag does not bind this key.
        WrongKey,
        /// The message does not have a valid signature of the device, or lacks the signed time that the minTrustLevel Device needs.
        NotSigned
    }

    /// @param member The member of the owner, which may read everything.
    /// @param batches The number of batches. They are numbered from 1.
    /// @param lastCommitTime The block time of the last batch or heartbeat, or zero.
    /// @param maxDelaySeconds The longest time from the first message of a batch to its commitment.
    /// @param maxLeadSeconds The most by which a batch ends later than 30 seconds after its commitment.
    /// @param retentionDays Zero if readings are kept until they are erased.
    /// @param tombstones The number of completed erasures.
    /// @param revision A number that grows with each change to the definition, retention, readers, open triggers, holds, challenges or erasures.
    struct PrivateStream {
        address owner;
        uint32 member;
        bool isFleet;
        bool isRetired;
        bytes32 definitionHash;
        uint64 batches;
        uint64 lastCommitTime;
        uint64 maxDelaySeconds;
        uint64 maxLeadSeconds;
        uint32 retentionDays;
        uint64 tombstones;
        uint64 revision;
    }

    /// @notice The commitment to a batch.
    /// @param sequence The gateway's own number for the batch.
    /// @param firstMs The earliest arrival time or event time of the messages.
    /// @param lastMs The latest such time.
    /// @param blockTime The time of the block that contains the commitment.
    struct BatchHeader {
        uint64 number;
        bytes32 root;
        address gateway;
        uint64 sequence;
        uint32 count;
        uint64 firstMs;
        uint64 lastMs;
        uint64 blockNumber;
        uint64 blockTime;
    }

    /// @notice The agreement behind a private trigger.
    /// @param device The tag of the device. For a stream of a single thing, zero also stands for that thing.
    /// @param counterparty The ID of the member that relies on the trigger.
    /// @param expiry The time at which the trigger ends. Leave enough time after endTime for late batches and disclosures.
    /// @param responseSeconds The time that the owner has to refute a claim of silence.
    struct Terms { bytes32 device; uint32 counterparty; uint64 expiry; uint32 responseSeconds; }

    /// @notice A fact of a trigger.
    /// @param beyond True if the device was beyond the limit, inside the area or silent at this time, and false if it was back.
    struct Mark { uint64 timeMs; bool beyond; }

    /// @notice A message as its gateway delivered it.
    /// @param signature Empty, or the rest of the device's signed envelope.
    struct PrivateMessage { uint64 timeMs; bytes32 mappingId; bool possibleDuplicate; bytes payload; bytes signature; }

    /// @notice The proof that a tag binds a public key. It does not reveal the device's ID.
    /// @param unkeyed The tag that an instance would have without a key, or the blinded ID that a single thing would have.
    /// @param keyType An IThings.KeyType.
    /// @param key Empty for an unsigned message.
    struct KeyProof { bytes32 unkeyed; uint8 keyType; bytes key; }

    /// @notice A message with the proof that it was committed.
    /// @param leaves The leaves of all of the device's messages in the batch, in order.
    /// @param proof The trie nodes from the batch's root to the device.
    /// @param readingTimeMs If this is not zero, only the message's readings with this time are evaluated.
    struct Disclosure { uint64 batch; PrivateMessage message; bytes32 salt; bytes32[] leaves; bytes[] proof; uint64 readingTimeMs; KeyProof signer; }

    /// @notice An order to erase the messages of a device, or of all devices if `device` is zero, from firstDay through lastDay.
    /// @param throughBatch The last batch that it applies to.
    /// @param time The block time at which it took effect.
    struct Tombstone { bytes32 device; uint32 firstDay; uint32 lastDay; uint64 throughBatch; uint64 time; }

    event PrivateStreamRegistered(bytes32 indexed stream, address indexed owner, bool isFleet, bytes32 definitionHash, address[] gateways);
    event DefinitionUpdated(bytes32 indexed stream, bytes32 definitionHash);
    event ReaderSet(bytes32 indexed stream, uint32 indexed member, bytes32 device, uint64 fromTime, uint64 toTime);
    event RetentionSet(bytes32 indexed stream, uint32 retentionDays);
    /// @param batch The number of the batch, or zero for a heartbeat.
    event Committed(bytes32 indexed stream, address indexed gateway, uint64 batch, uint64 sequence, bytes32 root, uint32 count);
    /// @notice Emitted after IThings.TriggerCreated. The trigger has no effect until the stream's owner approves it.
    event ApprovalRequested(uint256 indexed triggerId, bytes32 indexed stream, Terms terms);
    event TriggerApproved(uint256 indexed triggerId, bytes32 indexed stream);
    event Endorsed(uint256 indexed triggerId, uint32 indexed member);
    event Disclosed(uint256 indexed triggerId, uint64 batch, bytes32 leaf);
    event SilenceClaimed(uint256 indexed triggerId, uint32 indexed member, uint64 time, uint64 deadline);
    event SilenceRefuted(uint256 indexed triggerId, uint32 indexed member, uint64 batch);
    event SilenceConcluded(uint256 indexed triggerId, uint32 indexed member, uint64 time);
    event Challenged(bytes32 indexed stream, uint32 indexed member, uint64 batch, uint64 deadline);
    event ChallengeWithdrawn(bytes32 indexed stream, uint32 indexed member, uint64 batch);
    /// @notice Emitted when a challenge has outlasted its deadline. The chain cannot tell whether the owner or the reader is at fault.
    event DisputeDeclared(bytes32 indexed stream, uint32 indexed member, uint64 batch);
    event ErasureRequested(bytes32 indexed stream, uint64 indexed erasure, bytes32 device, uint32 firstDay, uint32 lastDay);
    /// @param erasure Zero if the retention period caused the tombstone.
    /// @param index The position of the tombstone among those of the stream, from 0.
    event Erased(bytes32 indexed stream, uint64 indexed erasure, uint64 index, Tombstone tombstone);

    /// @notice Thing {thing} is a private stream, whose description, keys and readings the chain cannot see. Query a reader's node, or use createPrivateTrigger, commandFleet or updateDefinition.
    error IsPrivate(bytes32 thing);
    /// @notice Thing {thing} is not a private stream.
    error NotPrivate(bytes32 thing);
    /// @notice Account {account} does not act for a member; add it to a member first.
    error MemberRequired(address account);
    /// @notice A private stream needs at least one gateway of its own.
    error GatewayRequired();
    /// @notice Device {device} is not valid here; use zero for a single thing, and one device's tag for a fleet, whose devices the chain cannot list.
    error InvalidDevice(bytes32 device);
    /// @notice The gateway's next batch must have sequence number {expected}.
    error WrongSequence(uint64 expected);
    /// @notice The commitment is invalid. {fault}.
    error InvalidCommitment(CommitmentFault fault);
    /// @notice The stream has no batch {batch}.
    error UnknownBatch(uint64 batch);
    /// @notice The private trigger is invalid. {fault}.
    error InvalidTerms(TermsFault fault);
    /// @notice Trigger {triggerId} is not a private trigger.
    error NotPrivateTrigger(uint256 triggerId);
    /// @notice The stream's owner has not approved trigger {triggerId}.
    error NotApproved(uint256 triggerId);
    /// @notice Trigger {triggerId} is already approved.
    error AlreadyApproved(uint256 triggerId);
    /// @notice Member {member} is not a reader of this device for the whole time; add it as a reader first.
    error NotReader(uint32 member);
    /// @notice Private trigger {triggerId} forbids this change until it ends, at time {expiry} at the latest.
    error Held(uint256 triggerId, uint64 expiry);
    /// @notice The fact is invalid. {fault}.
    error InvalidFact(FactFault fault);
    /// @notice Member {member} already has this claim or challenge open.
    error AlreadyRaised(uint32 member);
    /// @notice Member {member} has no such claim or challenge open.
    error NotOpen(uint32 member);
    /// @notice The response time lasts through time {deadline}; try again after that.
    error ResponsePending(uint64 deadline);
    /// @notice The value of firstDay must not be greater than lastDay.
    error InvalidDays();
    /// @notice Erasure {erasure} is not pending.
    error UnknownErasure(uint64 erasure);
    /// @notice No batch is both older than the retention period and free of open triggers and agreements.
    error NothingExpired();

    /// @notice Registers a private stream that the caller owns. The caller must belong to a member. IThings.assignGateways, retire and the
    /// functions for grants and allowances apply to the stream. Once it is retired, it cannot be registered again.
    /// @param blindedId The salted hash of the ID. The stream's on-chain ID is urn:pervade:private: and this hash in lowercase hex.
    /// @return stream keccak256(abi.encode(msg.sender, the on-chain ID)).
    function registerPrivate(bytes32 blindedId, bool isFleet, bytes32 definitionHash, address[] calldata gateways) external returns (bytes32 stream);
    function updateDefinition(bytes32 stream, bytes32 definitionHash) external;
    /// @notice Lets a member read the batches that overlap the time from `fromTime` up to but excluding `toTime`. This replaces the span of
    /// the same member and device, and an empty span removes it. It cannot take away what an open trigger needs.
    /// @param device Zero for the whole stream.
    /// @param toTime type(uint64).max for no end.
    function setReader(bytes32 stream, uint32 member, bytes32 device, uint64 fromTime, uint64 toTime) external;
    /// @param retentionDays The number of whole days after a batch's own day for which it is kept. Zero means no limit.
    function setRetention(bytes32 stream, uint32 retentionDays) external;
    /// @notice Commits to a batch. Only the stream's gateways can call this, and they are refunded as for IThings.ingest. With a count of
    /// zero, it is a heartbeat, whose root and times must be zero and whose sequence number is ignored.
    /// @param sequence 1 for the caller's first batch in this stream, 2 for the next, and so on.
    /// @return batch The number of the batch, or zero for a heartbeat.
    function commit(bytes32 stream, uint64 sequence, bytes32 root, uint32 count, uint64 firstMs, uint64 lastMs) external returns (uint64 batch);
    /// @notice Also describes a retired stream.
    function privateStreamOf(bytes32 stream) external view returns (PrivateStream memory);
    function batchOf(bytes32 stream, uint64 batch) external view returns (BatchHeader memory);
    /// @return sequence The sequence number of the gateway's last batch, or zero.
    function sequenceOf(bytes32 stream, address gateway) external view returns (uint64 sequence);
    /// @notice Returns the span that setReader stored for exactly this member and device, or zeros.
    function readerOf(bytes32 stream, uint32 member, bytes32 device) external view returns (uint64 fromTime, uint64 toTime);

    /// @notice Like IThings.createTrigger, for one device of the private stream `trigger.thing`. It needs the owner's approval instead of
    /// a grant. A startTime of zero is replaced by the block time. Firings have the device's tag as `thing`, and carry no reading.
    /// The trigger receives an Approved notice when it is approved, and an Ended notice at its expiry.
    function createPrivateTrigger(IThings.Trigger calldata trigger, Terms calldata terms) external payable returns (uint256 triggerId);
    /// @notice Opens a trigger on the caller's stream. The counterparty must be a reader of the device from startTime to the expiry. Until
    /// the trigger ends, the caller cannot delete it, shorten that access, erase the readings or retire the stream.
    function approveTrigger(uint256 triggerId) external;
    /// @return terms The terms. Their device is never zero.
    /// @return approvedAt The time of the approval, or zero.
    /// @return changes The number of changes of side that the established marks show. It is odd while the device is beyond the limit.
    function privateTriggerOf(uint256 triggerId) external view returns (Terms memory terms, uint64 approvedAt, uint64 changes);
    /// @notice States facts on behalf of the caller's member, which must be the owner's member or the counterparty. A fact is established
    /// once both have stated it.
    function endorse(uint256 triggerId, Mark[] calldata marks) external;
    /// @notice Establishes the facts in committed messages. Any account can call this. The messages become public permanently.
    function disclose(uint256 triggerId, Disclosure[] calldata disclosures) external;
    /// @notice Claims that no message of the device was committed in the trigger's duration up to and including `time`. The caller's
    /// member must be a reader of the device for the trigger's whole period, and can have one open claim per trigger.
    function claimSilence(uint256 triggerId, uint64 time) external;
    /// @notice Proves that a batch has messages of the device. This refutes the claims that cover the batch's block time, and establishes
    /// that the device was back at that time. Any account can call this, even if there is no claim.
    function refuteSilence(uint256 triggerId, uint64 batch, bytes[] calldata proof) external;
    /// @notice Establishes a member's claim after its response time. Any account can call this.
    function concludeSilence(uint256 triggerId, uint32 member) external;

    /// @notice States that the caller's member has not received a valid copy of a batch. The deadline is in ten minutes.
    /// @param device The device for which the member may read the batch, or zero if it may read all of it.
    function challenge(bytes32 stream, uint64 batch, bytes32 device) external;
    function withdrawChallenge(bytes32 stream, uint64 batch) external;
    /// @notice Turns a challenge into a dispute after its deadline. Any account can call this. The member's feeds then report the batch
    /// as a gap instead of waiting for it. No trigger or agreement is affected.
    function declareDispute(bytes32 stream, uint32 member, uint64 batch) external;

    /// @notice Orders the erasure of a device's messages from firstDay through lastDay. It takes effect at once unless an open trigger
    /// or agreement covers any of them. It also applies to a retired stream.
    /// @param device Zero for all devices.
    /// @return erasure The number of the erasure within the stream, from 1.
    /// @return isComplete False if the erasure is pending.
    function erase(bytes32 stream, bytes32 device, uint32 firstDay, uint32 lastDay) external returns (uint64 erasure, bool isComplete);
    /// @notice Completes a pending erasure that no open trigger or agreement covers any longer. Any account can call this.
    function completeErasure(bytes32 stream, uint64 erasure) external;
    /// @notice Erases the days that are older than the retention period and than every open trigger and agreement. Any account can call this.
    function expire(bytes32 stream) external;
    function tombstoneOf(bytes32 stream, uint64 index) external view returns (Tombstone memory);
}
