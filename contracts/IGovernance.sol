// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "./IPrecompile.sol";

/// @title Governance, the precompile at 0x0000000000000000000000000000000000007104
/// @notice Lets validators vote on members, the validator set, the chain's gateways, parameters, permissions and upgrades. A proposal
/// is enacted as soon as more than two thirds of the current voting power supports it. If that happens in block N, the change takes
/// effect in block N+2.
interface IGovernance is IPrecompile {
    /// @param account The account that proposes and votes. It may be a contract.
    /// @param publicKey The compressed secp256k1 consensus key (33 bytes) that signs blocks.
    /// @param power The voting power in both consensus and governance.
    struct Validator { address account; bytes publicKey; uint64 power; }

    /// @notice An organization that takes part in the network.
    /// @param id The member's permanent number, from 1.
    /// @param admin The account that manages the member's accounts and nodes. It may be a contract.
    /// @param permissions The permissions of the member's accounts and of the contracts that they create; see permissionsOf.
    /// @param accounts The accounts that have not been revoked, including the admin. Created contracts are not listed.
    /// @param nodes The Ed25519 public keys of the member's nodes, which a closed network accepts as peers.
    struct Member { uint32 id; string name; address admin; uint8 permissions; bool expelled; address[] accounts; bytes32[] nodes; }

    enum Action { SetValidator, SetGateway, SetParameter, SetPermission, ScheduleFork, AdmitMember, ExpelMember, ScheduleUpgrade, CancelUpgrade }

    /// @notice The validators that must support a protocol version before it is activated: all of them, or those with more than two
    /// thirds of the voting power.
    enum Readiness { AllValidators, TwoThirds }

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
        /// The time is too soon for operators to prepare.
        ForkTooSoon,
        /// A member's name has 1 to 31 lowercase letters, digits, hyphens and dots.
        InvalidMemberName,
        /// The chain already has the maximum number of members.
        TooManyMembers,
        /// It lists too many nodes, or one node twice.
        InvalidMemberNodes,
        /// The admin account belongs to another member.
        AdminOfOtherMember,
        /// No member has this name, or it is already expelled.
        NotMember,
        /// One of the member's accounts is a validator; remove the validator first.
        MemberHasValidator,
        /// Only the version that follows the active one can be scheduled.
        NotNextVersion,
        /// No upgrade is scheduled.
        NoUpgradeScheduled
    }

    event Proposed(uint256 indexed proposalId, address indexed proposer, Action action, bytes arguments);
    event Voted(uint256 indexed proposalId, address indexed account, bool support);
    event Enacted(uint256 indexed proposalId, uint256 effectiveBlock);
    event MemberAccountSet(uint32 indexed memberId, address indexed account, bool enabled);
    event MemberNodeSet(uint32 indexed memberId, bytes32 indexed node, bool enabled);
    event MemberAdminSet(uint32 indexed memberId, address indexed admin, uint256 effectiveBlock);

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
    /// @notice Member {memberId} does not exist, or its admission has not taken effect yet.
    error UnknownMember(uint32 memberId);
    /// @notice The consent is not a signature by {account} of this member's name on this network.
    error InvalidConsent(address account);
    /// @notice Account {account} belongs to another member, which is permanent; use a new account.
    error AccountOfOtherMember(address account);
    /// @notice Account {account} does not belong to the caller's member, or has been revoked.
    error NotMemberAccount(address account);
    /// @notice Account {account} is the member's admin; appoint another admin first.
    error AccountIsAdmin(address account);
    /// @notice Node {node} is not one of the member's nodes.
    error UnknownNode(bytes32 node);

    /// @return The validator set of the current block.
    function validators() external view returns (Validator[] memory);
    /// @return The chain's gateways, which serve every thing that has no gateways of its own.
    function gateways() external view returns (address[] memory);
    /// @notice Returns the current value of a parameter and the range that a proposal may set.
    /// @param name The name of the parameter in ASCII, right-padded with zeros.
    function parameter(bytes32 name) external view returns (uint256 value, uint256 minimum, uint256 maximum);
    /// @return permissions A bit mask. Bit 0: send transactions. Bit 1: create contracts. Bit 2: register things. Bit 3: on a chain
    /// with free gas, create requests and triggers, which run within a gas quota. An account has its member's permissions, and a
    /// contract has those of the account behind its creation. Revoked accounts and expelled members have none.
    function permissionsOf(address account) external view returns (uint8 permissions);
    /// @notice Creates a proposal and casts the proposer's vote in favor. Only validators can propose.
    /// @param arguments The ABI-encoded arguments of the action:
    /// SetValidator (address account, bytes publicKey, uint64 power), where a power of 0 removes the validator;
    /// SetGateway (address account, bool enabled); SetParameter (bytes32 name, uint256 value);
    /// SetPermission (address account, uint8 permissions); ScheduleFork (string name, uint64 time);
    /// AdmitMember (string name, address admin, uint8 permissions, bytes32[] nodes), which replaces the admin and permissions of an
    /// existing member, adds to its nodes while there is room, and reinstates it if it was expelled; ExpelMember (string name);
    /// ScheduleUpgrade (uint16 version, uint64 time, Readiness readiness), which replaces a scheduled upgrade; CancelUpgrade ().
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

    /// @return version The protocol version of the current block.
    /// @return firstBlock The first block with this version.
    /// @return time The timestamp of the block that activated it, or 0 for the chain's first version.
    function protocolVersion() external view returns (uint16 version, uint64 firstBlock, uint64 time);
    /// @return The highest protocol version that the validator's node has last announced in a header, or else the chain's first version.
    function supportedVersion(address validator) external view returns (uint16);

    /// @return The number of members, including expelled ones. Their IDs run from 1 to this number.
    function memberCount() external view returns (uint32);
    /// @return The member with this ID.
    function member(uint32 memberId) external view returns (Member memory);
    /// @return memberId The ID of the member with this name, or 0 if there is none.
    function memberNamed(string calldata name) external view returns (uint32 memberId);
    /// @notice Returns the member behind an account or contract. A contract belongs to the member whose transaction or scheduled
    /// call created it, from the end of that transaction.
    /// @return memberId The member's ID, or 0 if there is none. Once it is set, it never changes.
    /// @return active Whether the account acts for the member. It is false after a revocation or expulsion.
    function memberOf(address account) external view returns (uint32 memberId, bool active);
    /// @notice Adds an account to the caller's member, or restores a revoked account or contract. Only the admin can call it.
    /// @param consent The account's EIP-712 signature (r, s, v) of `JoinMember(string member)` with the member's name. It is not
    /// needed if the account already belongs to the member.
    function addAccount(address account, bytes calldata consent) external;
    /// @notice Removes all permissions from an account or contract of the caller's member. The contracts that it created keep
    /// theirs. Only the admin can call it.
    function revokeAccount(address account) external;
    /// @notice Adds a node to the caller's member. Only the admin can call it.
    function addNode(bytes32 node) external;
    /// @notice Removes a node from the caller's member. Only the admin can call it.
    function removeNode(bytes32 node) external;
    /// @notice Makes another account or contract of the caller's member its admin, two blocks later. Only the admin can call it.
    function setAdmin(address admin) external;
}
