// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

/// @title Errors that every precompile can revert with
/// @notice Revert data and logs are part of consensus, so they contain error codes and numbers but never text.
/// @dev The notice of each error in the interfaces is also the message that nodes, SDKs and the explorer display for it. A parameter
/// name in braces is replaced by the argument, or by the comment of the enum member if it has one. Rewording a notice does not affect
/// the chain. Enum members are encoded by position, so new members must be appended.
interface IPrecompile {
    /// @notice The quantity that exceeded a limit.
    enum Limit {
        /// The size in bytes of the Thing Description or Thing Model.
        DescriptionBytes,
        /// The size in bytes of the ID, which must not be empty.
        IdBytes,
        /// The size in bytes of the ID prefix.
        IdPrefixBytes,
        /// The size in bytes of the public key.
        KeyBytes,
        /// The number of variables in the Thing Model.
        FleetVariables,
        /// The number of items in one call.
        BatchItems,
        /// The number of gateways of the thing.
        Gateways,
        /// The operations bit mask of the grant.
        GrantOperations,
        /// The size in bytes of the payload.
        PayloadBytes,
        /// The size in bytes of the signature.
        SignatureBytes,
        /// The number of milliseconds by which the observation time lies after the block time.
        ClockSkewMs,
        /// The account's balance in wei.
        Balance,
        /// The size in bytes of the affordance name.
        AffordanceBytes,
        /// The size in bytes of the request's input.
        InputBytes,
        /// The size in bytes of the result, or maxResultBytes.
        ResultBytes,
        /// The value of maxAttempts.
        Attempts,
        /// The value of callbackGas or actionGas.
        CallbackGas,
        /// The number of seconds until the request's deadline.
        RequestLifetime,
        /// The number of open requests of the requester.
        RequesterRequests,
        /// The number of open requests to the thing.
        ThingRequests,
        /// The number of triggers on the thing or fleet.
        ThingTriggers,
        /// The value of maxPending.
        PendingFirings,
        /// The value of radiusMeters, or of a hysteresis in meters.
        RadiusMeters,
        /// The size in bytes of the value.
        ValueBytes,
        /// The size in bytes of the column declaration.
        ColumnsBytes,
        /// The number of indexes of the table.
        Indexes,
        /// The size in bytes of a sorted index's field.
        SortedIndexBytes,
        /// The number of rows ever added to the table.
        TableRows,
        /// The entry's time in Unix milliseconds.
        EntryTimeMs,
        /// The total size in bytes of the entries inserted between two existing entries.
        ChunkBytes,
        /// The number of keys of the provider.
        ProviderKeys,
        /// The number of blocks in the content proof.
        ContentBlocks,
        /// A size or count in a key, policy, attestation token or content proof.
        Attestation,
        /// The size in bytes of the mapping.
        MappingBytes,
        /// A size or count in a model, mapping, unit, query or payload.
        Semantics,
        /// The number of positions in the area.
        PolygonVertices,
        /// The number of accounts of the member.
        MemberAccounts,
        /// The number of nodes of the member.
        MemberNodes,
        /// The value of minReadings.
        MinReadings,
        /// The number of fleets that one account owns.
        OwnerFleets,
        /// The number of messages in the private batch.
        PrivateMessages,
        /// The number of readers of the private stream.
        Readers,
        /// The number of open triggers on the private stream.
        PrivateTriggers,
        /// The number of the member's open challenges in the private stream.
        Challenges,
        /// The number of pending erasures of the private stream, or of those for all devices of a fleet.
        PendingErasures,
        /// The number of devices or updates of the fleet command.
        CommandDevices,
        /// The number of accounts that the hold lets read.
        HoldReaders
    }

    /// @notice The calldata has no function selector.
    error MissingSelector();
    /// @notice The precompile has no function with selector {selector}.
    error UnknownFunction(bytes4 selector);
    /// @notice The arguments of function {selector} are malformed. They must use the standard ABI encoding.
    error MalformedArguments(bytes4 selector);
    /// @notice A static call cannot write.
    error WriteInStaticCall();
    /// @notice DELEGATECALL and CALLCODE cannot write; use CALL.
    error WriteInDelegateCall();
    /// @notice The function is not payable; call it without value.
    error NotPayable();
    /// @notice Account {caller} is not authorized to do this.
    error NotAuthorized(address caller);
    /// @notice The requested value does not exist.
    error NoValue();
    /// @notice A limit was exceeded. {limit}: at most {maximum}.
    error LimitExceeded(Limit limit, uint256 maximum);
    /// @notice The caller's share of a limit is used up. {limit}: the caller has {own}, and {taken} of {maximum} are in use.
    /// @dev An account may add an item only while it has fewer items than there are free slots.
    error ShareExceeded(Limit limit, uint256 own, uint256 taken, uint256 maximum);
    /// @notice The two arrays must have the same length, but have {first} and {second} elements.
    error LengthMismatch(uint256 first, uint256 second);
    /// @notice The precompile could not transfer the funds.
    error TransferFailed();
    /// @notice The precompile found inconsistent state. Unless the call used state overrides, this is a bug in the node.
    error InternalError();
}
