// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "./IPrecompile.sol";
import {IThings} from "./IThings.sol";

/// @title Private streams, which are part of the Things precompile at 0x0000000000000000000000000000000000007101
/// @notice Keeps the messages of a thing or fleet off chain. The chain stores commitments to them, the members that may read them, and the
/// firings of triggers. docs/specification/private-streams.md specifies these functions.
/// Times are in Unix seconds, except for names that end in Ms. A day is a Unix time divided by 86,400. A device is named by its tag.
interface IPrivateStreams is IPrecompile {
    /// @notice The reason for InvalidCommitment.
    enum CommitmentFault {
        /// A batch must have a root, and a heartbeat must have neither a root nor times.
        Malformed,
        /// The values of firstMs and lastMs must be in order.
        InvalidSpan
    }

    /// @param member The member of the owner, which may read everything.
    /// @param batches The number of batches. They are numbered from 1.
    /// @param lastCommitTime The block time of the last batch or heartbeat, or zero.
    /// @param maxDelaySeconds The longest time from the first message of a batch to its commitment.
    /// @param maxLeadSeconds The most by which a batch ends later than 30 seconds after its commitment.
    /// @param retentionDays Zero if readings are kept until they are erased.
    /// @param tombstones The number of tombstones.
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

    /// @notice The commitment to a batch. Once expire has removed it, all fields but the number are zero.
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

    /// @notice The devices of a private trigger, and whom its contract trusts.
    /// @param device The tag of a device in the stream `thing`, or zero for all of its devices.
    /// @param otherDevice Colocated, Encountered: the tag of a device in the stream `otherThing`, or zero if that is a single thing.
    /// One thing of a pair can be public. Its tag is then zero.
    /// @param reporter The member whose nodes evaluate the readings. Zero stands for the member of the stream's owner.
    struct Reporting { bytes32 device; bytes32 otherDevice; uint32 reporter; }

    /// @notice Days that an agreement held when a tombstone was made, for a device or for all devices if `device` is zero.
    struct SparedDays { bytes32 device; uint32 firstDay; uint32 lastDay; }

    /// @notice An order to erase the messages of a device, or of all devices if `device` is zero, from firstDay through lastDay.
    /// @param throughBatch The last batch that it applies to.
    /// @param time The block time at which it took effect.
    /// @param index Its position among the tombstones of the stream, from 0.
    /// @param reachDays The most days by which a message can reach beyond the erased days. Holds that are further away are no exceptions.
    /// @param sparesHolds Whether it can have exceptions, which tombstoneOf returns. A message that touches one of them is kept.
    struct Tombstone { bytes32 device; uint32 firstDay; uint32 lastDay; uint64 throughBatch; uint64 time; uint64 index; uint32 reachDays; bool sparesHolds; }

    event PrivateStreamRegistered(bytes32 indexed stream, address indexed owner, bool isFleet, bytes32 definitionHash, address[] gateways);
    event DefinitionUpdated(bytes32 indexed stream, bytes32 definitionHash);
    event ReaderSet(bytes32 indexed stream, uint32 indexed member, bytes32 device, uint64 fromTime, uint64 toTime);
    /// @notice Emitted when members lose all or part of this span. Their sinks then report what their nodes have not fetched.
    /// @param isHold Whether an agreement had granted the span, instead of setReader.
    event AccessEnded(bytes32 indexed stream, bytes32 device, uint64 fromTime, uint64 toTime, bool isHold, uint32[] members);
    event RetentionSet(bytes32 indexed stream, uint32 retentionDays);
    /// @param batch The number of the batch, or zero for a heartbeat.
    event Committed(bytes32 indexed stream, address indexed gateway, uint64 batch, uint64 sequence, bytes32 root, uint32 count);
    event Challenged(bytes32 indexed stream, uint32 indexed member, uint64 batch, uint64 deadline);
    event ChallengeWithdrawn(bytes32 indexed stream, uint32 indexed member, uint64 batch);
    /// @notice Emitted when a challenge has outlasted its deadline. The chain cannot tell whether the owner or the reader is at fault.
    event DisputeDeclared(bytes32 indexed stream, uint32 indexed member, uint64 batch);
    event ErasureRequested(bytes32 indexed stream, uint64 indexed erasure, bytes32 device, uint32 firstDay, uint32 lastDay);
    /// @param erasure Zero if the retention period caused the tombstone.
    event Erased(bytes32 indexed stream, uint64 indexed erasure, Tombstone tombstone);

    /// @notice Thing {thing} is a private stream, whose description, keys and readings the chain cannot see. Query a reader's node, or use createPrivateTrigger, commandFleet or updateDefinition.
    error IsPrivate(bytes32 thing);
    /// @notice Thing {thing} is not a private stream.
    error NotPrivate(bytes32 thing);
    /// @notice Account {account} does not act for a member; add it to a member first.
    error MemberRequired(address account);
    /// @notice A private stream needs at least one gateway of its own.
    error GatewayRequired();
    /// @notice Another change of the stream came first; repeat yours.
    error DefinitionChanged();
    /// @notice Device {device} is not valid here; use zero for a single thing, and one device's tag for a fleet, whose devices the chain cannot list.
    error InvalidDevice(bytes32 device);
    /// @notice The gateway's next batch must have sequence number {expected}.
    error WrongSequence(uint64 expected);
    /// @notice The commitment is invalid. {fault}.
    error InvalidCommitment(CommitmentFault fault);
    /// @notice The stream has no batch {batch}.
    error UnknownBatch(uint64 batch);
    /// @notice Trigger {triggerId} is not a private trigger.
    error NotPrivateTrigger(uint256 triggerId);
    /// @notice A report must continue from the cursor {expected}, and advance it if there are firings.
    error WrongCursor(uint64 expected);
    /// @notice A report can contain only Triggered and Cleared firings and Backlog notices of the trigger's devices, and Skipped notices.
    error InvalidFiring();
    /// @notice Member {member} is not a reader of this device; add it as a reader first.
    error NotReader(uint32 member);
    /// @notice Member {member} already has this challenge open.
    error AlreadyRaised(uint32 member);
    /// @notice Member {member} has no such challenge open.
    error NotOpen(uint32 member);
    /// @notice The response time lasts through time {deadline}; try again after that.
    error ResponsePending(uint64 deadline);
    /// @notice The value of firstDay must not be greater than lastDay.
    error InvalidDays();
    /// @notice Erasure {erasure} is not pending.
    error UnknownErasure(uint64 erasure);
    /// @notice No batch is both older than the retention period and free of agreements.
    error NothingExpired();

    /// @notice Registers a private stream that the caller owns. The caller must belong to a member. IThings.assignGateways, retire and the
    /// functions for grants and allowances apply to the stream. Once it is retired, it cannot be registered again.
    /// @param blindedId The salted hash of the ID. The stream's on-chain ID is urn:pervade:private: and this hash in lowercase hex.
    /// @return stream keccak256(abi.encode(msg.sender, the on-chain ID)).
    function registerPrivate(bytes32 blindedId, bool isFleet, bytes32 definitionHash, address[] calldata gateways) external returns (bytes32 stream);
    /// @param previousHash The hash of the definition that the caller has changed, so that no concurrent change is lost.
    function updateDefinition(bytes32 stream, bytes32 previousHash, bytes32 definitionHash) external;
    /// @notice Lets a member read the batches that overlap the time from `fromTime` up to but excluding `toTime`. This replaces the span of
    /// the same member and device, and an empty span removes it.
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
    /// @notice Tells a gateway whether it has been added to the stream after an absence, and has not committed since. Needs protocol version 4.
    /// @param accounts The current and the former accounts of one gateway, at most 64. It is absent while the stream names none of them.
    /// @return isKnown False if the gateway has been named since version 3 and has not committed under a later version. Only the logs can tell then.
    /// @return blockNumber The block of the assignment that ended the absence, or zero. A registration ends no absence.
    function joinOf(bytes32 stream, address[] calldata accounts) external view returns (bool isKnown, uint64 blockNumber);
    /// @notice Returns the span that setReader stored for exactly this member and device, or zeros.
    function readerOf(bytes32 stream, uint32 member, bytes32 device) external view returns (uint64 fromTime, uint64 toTime);

    /// @notice Like IThings.createTrigger on a private stream, but for chosen devices or another reporter, which must be a reader. The caller
    /// needs a grant to watch each stream. Firings have the device's tag as `thing`, and carry no reading. The reporter can invent or withhold
    /// them, so base payments on an agreement.
    function createPrivateTrigger(IThings.Trigger calldata trigger, Reporting calldata reporting) external payable returns (uint256 triggerId);
    /// @return reporting Its device is zero only for a whole fleet, and its reporter is never zero.
    /// @return cursor The `to` of the last report, or zero. Nodes use 2^24 times the block time that they have reached, plus a count.
    function privateTriggerOf(uint256 triggerId) external view returns (Reporting memory reporting, uint64 cursor);
    /// @notice Queues firings, and Skipped and Backlog notices, whose `number` and `dropped` are ignored. Only the reporter's accounts can call this.
    /// @param from The current cursor, so that a repeated report fails.
    /// @param to The new cursor.
    function reportFirings(uint256 triggerId, uint64 from, uint64 to, IThings.Firing[] calldata firings) external;

    /// @notice States that the caller's member has not received a valid copy of a batch. The deadline is in ten minutes.
    /// @param device The device for which the member may read the batch, or zero if it may read all of it.
    function challenge(bytes32 stream, uint64 batch, bytes32 device) external;
    function withdrawChallenge(bytes32 stream, uint64 batch) external;
    /// @notice Turns a challenge into a dispute after its deadline. Any account can call this. The member's feeds then report the batch
    /// as a gap instead of waiting for it. Its triggers skip the batch, and no agreement is affected.
    function declareDispute(bytes32 stream, uint32 member, uint64 batch) external;

    /// @notice Orders the erasure of a device's messages from firstDay through lastDay. It takes effect at once, and stays
    /// pending for the messages that agreements hold. It also applies to a retired stream.
    /// @param device Zero for all devices.
    /// @return erasure The number of the erasure within the stream, from 1.
    /// @return isComplete False if the erasure is pending.
    function erase(bytes32 stream, bytes32 device, uint32 firstDay, uint32 lastDay) external returns (uint64 erasure, bool isComplete);
    /// @notice Repeats a pending erasure for what agreements have released. It ends once they hold none of its messages. Any account can call this.
    function completeErasure(bytes32 stream, uint64 erasure) external;
    /// @notice Erases the messages that are older than the retention period, except those that agreements hold. Any account can call this.
    function expire(bytes32 stream) external;
    /// @notice Returns a tombstone, and its exceptions for one device and for the whole stream. They never change.
    /// @param device The tag of a device, or zero for only the exceptions for the whole stream.
    function tombstoneOf(bytes32 stream, uint64 index, bytes32 device) external view returns (Tombstone memory tombstone, SparedDays[] memory spared);
}
