// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "./IPrecompile.sol";

/// @title Governance, the precompile at 0x0000000000000000000000000000000000007104
/// @notice Lets validators vote on the validator set, the chain's gateways, parameters, permissions and forks. A proposal is
/// enacted as soon as more than two thirds of the current voting power supports it. If that happens in block N, the change takes
/// effect in block N+2.
interface IGovernance is IPrecompile {
    /// @param account The account that proposes and votes. It may be a contract.
    /// @param publicKey The compressed secp256k1 consensus key (33 bytes) that signs blocks.
    /// @param power The voting power in both consensus and governance.
    struct Validator { address account; bytes publicKey; uint64 power; }

    enum Action { SetValidator, SetGateway, SetParameter, SetPermission, ScheduleFork }

    /// @notice The status of a proposal. Waiting: it has passed, but too much voting power would change in one block, so a later
    /// block enacts it.
    enum ProposalStatus { None, Open, Waiting, Enacted, Rejected, Expired }

    /// @notice The reason for InvalidProposal.
    enum ProposalFault {
        /// The arguments are too long.
        ArgumentsTooLong,
        /// The arguments do not match the action.
        MalformedArguments,
        /// It would expire before anyone can vote.
        ExpiryPassed,
        /// The expiry is too far in the future.
        ExpiryTooLate,
        /// The account is reserved for the protocol.
        ReservedAccount,
        /// The account is not a validator.
        NotValidator,
        /// The resulting validator set would be invalid.
        InvalidValidatorSet,
        /// It would change more than a third of the voting power; make the change in smaller steps.
        PowerChangeTooLarge,
        /// The account is already a gateway.
        AlreadyGateway,
        /// The account is not a gateway.
        NotGateway,
        /// The chain already has the maximum number of gateways.
        TooManyGateways,
        /// It names an unknown parameter.
        UnknownParameter,
        /// The value is outside the range of the parameter.
        ParameterOutOfRange,
        /// The value of emptyBlockPeriodMs must be 0, or not below blockPeriodMs.
        BlockPeriodConflict,
        /// The value of transactionGasLimit must not be above gasLimit.
        GasLimitConflict,
        /// The permissions must be 0 to 15.
        UnknownPermission,
        /// It names an unknown fork; the forks are things, contractDatabase and semantics.
        UnknownFork,
        /// The genesis file already sets the activation of this fork.
        ForkInGenesis,
        /// The fork is already active.
        ForkActive,
        /// The fork time is too soon for operators to prepare.
        ForkTooSoon
    }

    event Proposed(uint256 indexed proposalId, address indexed proposer, Action action, bytes arguments);
    event Voted(uint256 indexed proposalId, address indexed account, bool support);
    event Enacted(uint256 indexed proposalId, uint256 effectiveBlock);

    /// @notice Proposal {proposalId} does not exist.
    error UnknownProposal(uint256 proposalId);
    /// @notice The proposal no longer accepts votes, because its status is {status}.
    error ProposalNotOpen(ProposalStatus status);
    /// @notice The proposal is invalid. {fault}.
    error InvalidProposal(ProposalFault fault);
    /// @notice Account {account} has already voted, and a vote cannot be changed.
    error AlreadyVoted(address account);
    /// @notice The parameter {name} does not exist.
    error UnknownParameter(bytes32 name);
    /// @notice The validator set of that block is not decided yet. It is known up to block {lastKnown}.
    error ValidatorSetUndecided(uint256 lastKnown);

    /// @return The validator set of the current block.
    function validators() external view returns (Validator[] memory);
    /// @return The validator set of the given block, which can be at most one block ahead.
    function validatorsAt(uint256 blockNumber) external view returns (Validator[] memory);
    /// @return The chain's gateways, which serve every thing that has no gateways of its own.
    function gateways() external view returns (address[] memory);
    /// @notice Returns the current value of a parameter and the range that a proposal may set.
    /// @param name The name of the parameter in ASCII, right-padded with zeros.
    function parameter(bytes32 name) external view returns (uint256 value, uint256 minimum, uint256 maximum);
    /// @return permissions A bit mask. Bit 0: send transactions. Bit 1: create contracts. Bit 2: register things. Bit 3: on a chain
    /// with free gas, create requests and triggers, which run within a gas quota.
    function permissionsOf(address account) external view returns (uint8 permissions);
    /// @notice Creates a proposal and casts the proposer's vote in favor. Only validators can propose.
    /// @param arguments The ABI-encoded arguments of the action:
    /// SetValidator (address account, bytes publicKey, uint64 power), where a power of 0 removes the validator;
    /// SetGateway (address account, bool enabled); SetParameter (bytes32 name, uint256 value);
    /// SetPermission (address account, uint8 permissions); ScheduleFork (string name, uint64 time).
    /// @param expiry The last time at which votes are accepted, in Unix seconds.
    function propose(Action action, bytes calldata arguments, uint64 expiry) external returns (uint256 proposalId);
    /// @notice Casts a vote. Each validator account votes once. A proposal that adds a new consensus key also needs that key's
    /// confirmation: once the proposal has passed, the node that holds the key votes from the key's own account, which enacts it.
    function vote(uint256 proposalId, bool support) external;
    /// @notice Confirms the proposal that adds the caller as a new consensus key. This function cannot cast any other vote, so a
    /// remote signer can safely sign it on request.
    function join(uint256 proposalId) external;
    /// @notice Returns a proposal. While it is open, its votes are weighted with the current validator set.
    function proposalOf(uint256 proposalId) external view returns (address proposer, Action action, bytes memory arguments, uint64 expiry, uint64 powerFor, uint64 powerAgainst, ProposalStatus status);
    /// @notice Returns a page of proposal IDs. `next` is the cursor of the next page, or 0 on the last page.
    /// @param cursor The ID of the first proposal to return, or 0 for the first page.
    function proposals(uint256 cursor, uint256 limit) external view returns (uint256[] memory proposalIds, uint256 next);
}
