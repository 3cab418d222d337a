//! The Governance precompile: validators vote on members, validators, gateways, parameters, permissions and upgrades.
//!
//! ```text
//! propose, vote --> tally at current power --> more than 2/3 --> enact --> timelines, validator sets
//!                                                |       |                   (from block N + 2)
//!                                                |       '--> Waiting (too much power changes in one block) -->
//!                                                |            enacted in the end-of-block phase of a later block
//!                                                '--> a new consensus key must confirm first (invitations.rs)
//! ```
//!
//! The account's storage follows Solidity's layout:
//!
//! ```text
//! slot  content
//! 0     uint256 number of proposals; IDs start at 1
//! 1     mapping(uint256 id => Proposal)              proposals.rs
//! 2     mapping(uint256 id => mapping(address => uint8 vote)), 1 in favor, 2 against
//! 3     queue of waiting proposals: uint64 head, uint64 tail
//! 4     mapping(uint64 queue index => uint256 id)
//! 5     uint256 number of validator sets since genesis
//! 6     mapping(uint256 number => validator set)     validators.rs
//! 7     mapping(bytes32 parameter => Timeline)       timeline.rs
//! 8     mapping(address => Timeline) permissions
//! 9     address[] current and former gateways
//! 10    mapping(address => Timeline) whether the account is a gateway
//! 11    mapping(bytes32 fork => Timeline) activation time in Unix seconds
//! 12    mapping(address key => uint256 id) the proposal that a new key is invited to confirm
//! 13    uint256 number of members admitted by vote
//! 14    mapping(uint32 id => Member)                 members.rs
//! 15    mapping(bytes32 nameHash => uint32 id) of the members admitted by vote
//! 16    mapping(address => Account)                  accounts.rs
//! 17    bool whether any account has been revoked or any member expelled
//! 18-21 protocol versions                            upgrades.rs
//! ```
//!
//! Empty storage stands for the values in the chain specification. The genesis state therefore contains no governance
//! data, and the precompile can be activated at any block.
mod accounts;
mod actions;
mod admin;
mod invitations;
mod members;
mod parameters;
mod proposals;
#[cfg(test)]
mod tests;
mod timeline;
mod upgrades;
mod validators;

pub use accounts::{acting_member, is_attributed, is_expelled_gateway, member_of, permissions_at, record_creation};
pub(crate) use accounts::{quota_key, unexpelled_member};
pub use actions::{fork_time, gateways_at};
pub(crate) use members::check_member;
pub use members::{expelled_member_nodes, member_nodes};
pub use parameters::settings_at;
pub(crate) use parameters::{Parameter, value_at};
pub use proposals::{enact_waiting, invitation_of, proposal_count, vote_of, waiting_that_fits};
pub use upgrades::{
    ActiveVersion, ReadyPower, Upgrade, advance_upgrades, announced_version, ready_power, scheduled_upgrade, version_at,
};
pub use validators::set_at;

use crate::{Access, Frame, Precompile, PrecompileError, PrecompileRevert};
use alloy_primitives::{Bytes, U256};
use alloy_sol_types::SolCall;
use pervade_chainspec::{Announcement, ValidatorConfig, params::GOVERNANCE_ADDRESS};
use pervade_contracts::IGovernance::{self, ProposalFault};

const PROPOSAL_COUNT: U256 = U256::ZERO;
const PROPOSALS: U256 = U256::from_limbs([1, 0, 0, 0]);
const VOTES: U256 = U256::from_limbs([2, 0, 0, 0]);
const WAITING: U256 = U256::from_limbs([3, 0, 0, 0]);
const WAITING_IDS: U256 = U256::from_limbs([4, 0, 0, 0]);
const SET_COUNT: U256 = U256::from_limbs([5, 0, 0, 0]);
const SETS: U256 = U256::from_limbs([6, 0, 0, 0]);
const PARAMETERS: U256 = U256::from_limbs([7, 0, 0, 0]);
const PERMISSIONS: U256 = U256::from_limbs([8, 0, 0, 0]);
const GATEWAY_LIST: U256 = U256::from_limbs([9, 0, 0, 0]);
const GATEWAYS: U256 = U256::from_limbs([10, 0, 0, 0]);
const FORKS: U256 = U256::from_limbs([11, 0, 0, 0]);
const INVITATIONS: U256 = U256::from_limbs([12, 0, 0, 0]);
const ADMITTED_COUNT: U256 = U256::from_limbs([13, 0, 0, 0]);
const MEMBERS: U256 = U256::from_limbs([14, 0, 0, 0]);
const MEMBER_NAMES: U256 = U256::from_limbs([15, 0, 0, 0]);
const ACCOUNTS: U256 = U256::from_limbs([16, 0, 0, 0]);
const HAS_RESTRICTIONS: U256 = U256::from_limbs([17, 0, 0, 0]);
const VOTED_VERSION: U256 = U256::from_limbs([18, 0, 0, 0]);
const ACTIVATIONS: U256 = U256::from_limbs([19, 0, 0, 0]);
const SCHEDULED_UPGRADE: U256 = U256::from_limbs([20, 0, 0, 0]);
const ANNOUNCED_VERSIONS: U256 = U256::from_limbs([21, 0, 0, 0]);

/// The result of validating a proposal.
///
/// It is separate from [`PrecompileError`] because an invalid proposal only reverts when it is created. If it has become
/// invalid by the time it passes, it is marked as rejected.
type Validation<T = ()> = Result<T, PrecompileRevert>;

fn invalid(fault: ProposalFault) -> PrecompileRevert {
    PrecompileRevert::new(&IGovernance::InvalidProposal { fault })
}

/// Runs the protocol step before a block's transactions. If the block ends a recovery from a lost quorum, `recovered`
/// has the validators of the following blocks, sorted by account.
pub fn start_block(
    frame: &mut Frame<'_>,
    recovered: Option<&[ValidatorConfig]>,
    announcement: Option<Announcement>,
) -> Result<(), PrecompileError> {
    if let Some(set) = recovered {
        let next = frame.call().block_number.saturating_add(1);
        validators::store(frame, next, set)?;
    }
    advance_upgrades(frame, announcement)
}

/// The Governance precompile.
pub struct Governance;

impl Precompile for Governance {
    fn call(&self, frame: &mut Frame<'_>) -> Result<Bytes, PrecompileError> {
        use IGovernance as abi;
        match frame.active_selector(GOVERNANCE_ADDRESS)? {
            abi::validatorsCall::SELECTOR => frame.dispatch(Access::View, |frame, _: abi::validatorsCall| {
                Ok(to_abi_validators(set_at(frame, frame.call().block_number)?))
            }),
            abi::gatewaysCall::SELECTOR => frame
                .dispatch(Access::View, |frame, _: abi::gatewaysCall| gateways_at(frame, frame.call().block_number)),
            abi::parameterCall::SELECTOR => frame.dispatch(Access::View, |frame, call: abi::parameterCall| {
                let Some(parameter) = Parameter::named(call.name) else {
                    return Err(PrecompileError::custom(&abi::UnknownParameter { name: call.name }));
                };
                let value = U256::from(value_at(frame, parameter, frame.call().block_number)?);
                let (minimum, maximum) = parameter.range(frame.rules());
                Ok(abi::parameterReturn { value, minimum: U256::from(minimum), maximum: U256::from(maximum) })
            }),
            abi::permissionsOfCall::SELECTOR => frame.dispatch(Access::View, |frame, call: abi::permissionsOfCall| {
                permissions_at(frame, call.account, frame.call().block_number)
            }),
            abi::proposeCall::SELECTOR => frame.dispatch(Access::Write, proposals::propose),
            abi::voteCall::SELECTOR => frame.dispatch(Access::Write, proposals::vote),
            abi::joinCall::SELECTOR => frame.dispatch(Access::Write, proposals::join),
            abi::proposalOfCall::SELECTOR => frame.dispatch(Access::View, proposals::proposal_of),
            abi::proposalsCall::SELECTOR => frame.dispatch(Access::View, |frame, call: abi::proposalsCall| {
                let count: u64 = frame.load(GOVERNANCE_ADDRESS, PROPOSAL_COUNT)?.saturating_to();
                Ok(page_of_ids(frame, count, call.cursor, call.limit))
            }),
            abi::protocolVersionCall::SELECTOR => frame.dispatch(Access::View, upgrades::protocol_version),
            abi::supportedVersionCall::SELECTOR => frame
                .dispatch(Access::View, |frame, call: abi::supportedVersionCall| {
                    Ok(announced_version(frame, call.validator)?.get())
                }),
            abi::memberCountCall::SELECTOR => {
                frame.dispatch(Access::View, |frame, _: abi::memberCountCall| members::current_count(frame))
            }
            abi::memberCall::SELECTOR => {
                frame.dispatch(Access::View, |frame, call: abi::memberCall| members::member(frame, call.memberId))
            }
            abi::memberNamedCall::SELECTOR => frame.dispatch(Access::View, |frame, call: abi::memberNamedCall| {
                Ok(members::named(frame, &call.name)?.unwrap_or_default())
            }),
            abi::memberOfCall::SELECTOR => frame.dispatch(Access::View, members::member_of),
            abi::addAccountCall::SELECTOR => frame.dispatch(Access::Write, admin::add_account),
            abi::revokeAccountCall::SELECTOR => frame.dispatch(Access::Write, admin::revoke_account),
            abi::addNodeCall::SELECTOR => frame.dispatch(Access::Write, admin::add_node),
            abi::removeNodeCall::SELECTOR => frame.dispatch(Access::Write, admin::remove_node),
            abi::setAdminCall::SELECTOR => frame.dispatch(Access::Write, admin::set_admin),
            _ => Err(frame.unknown_function()),
        }
    }
}

fn to_abi_validators(set: Vec<ValidatorConfig>) -> Vec<IGovernance::Validator> {
    let to_abi =
        |v: ValidatorConfig| IGovernance::Validator { account: v.account, publicKey: v.public_key, power: v.power };
    set.into_iter().map(to_abi).collect()
}

fn page_of_ids(frame: &Frame<'_>, count: u64, cursor: U256, limit: U256) -> IGovernance::proposalsReturn {
    let first = cursor.saturating_to::<u64>().max(1);
    let entries =
        limit.saturating_to::<u64>().min(u64::try_from(frame.rules().limits.page_entries_max).unwrap_or(u64::MAX));
    let end = first.saturating_add(entries).min(count.saturating_add(1));
    let next = if end <= count && entries > 0 { end } else { 0 };
    IGovernance::proposalsReturn { proposalIds: (first..end).map(U256::from).collect(), next: U256::from(next) }
}
