//! Members, which validators admit and expel by vote.
//!
//! ```text
//! Member at keccak256(id . 14):
//!   +0  string name; empty until a member from the genesis file changes its accounts or nodes
//!   +1  Timeline of its standing: bits 0-159 admin, 160-167 permissions, 168 expelled
//!   +2  address[] accounts
//!   +3  bytes32[] nodes
//! ```
use super::{
    ADMITTED_COUNT, IGovernance, MEMBER_NAMES, MEMBERS, ProposalFault, Validation,
    accounts::{self, Account},
    actions::check_permission,
    invalid, timeline, validators,
};
use crate::{
    Frame, PrecompileError,
    slots::{Field, address_word, offset, word},
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::{NodeId, is_member_name, params::GOVERNANCE_ADDRESS};
use std::collections::BTreeSet;

const STANDING: u64 = 1;
const ACCOUNT_LIST: u64 = 2;
const NODE_LIST: u64 = 3;
const ADMIN: Field = Field::new(0, 160);
const PERMISSIONS: Field = Field::new(160, 8);
const IS_EXPELLED: Field = Field::new(168, 1);
/// The block number that selects the latest standing, even if it does not apply yet.
pub(super) const LATEST: u64 = u64::MAX;

type Result<T> = std::result::Result<T, PrecompileError>;

/// The part of a member that changes with a delay.
#[derive(Debug, Clone, Copy)]
pub(super) struct Standing {
    pub(super) admin: Address,
    pub(super) permissions: u8,
    pub(super) is_expelled: bool,
}

/// Returns a member's standing in a block, or `None` if it had not been admitted by then.
pub(super) fn standing_at(frame: &mut Frame<'_>, id: u32, number: u64) -> Result<Option<Standing>> {
    let slot = frame.mapping_of(MEMBERS, U256::from(id))?;
    Ok(match timeline::at(frame, offset(slot, STANDING), number)? {
        Some(word) => Some(Standing {
            admin: ADMIN.get_address(word),
            permissions: PERMISSIONS.get(word).saturating_to(),
            is_expelled: IS_EXPELLED.is_set(word),
        }),
        None => frame.call().chain.members.with_id(id).map(|member| Standing {
            admin: member.admin,
            permissions: member.permissions,
            is_expelled: false,
        }),
    })
}

pub(super) fn set_standing(frame: &mut Frame<'_>, id: u32, from_block: u64, standing: Standing) -> Result<()> {
    let slot = frame.mapping_of(MEMBERS, U256::from(id))?;
    let word = PERMISSIONS.set_u64(address_word(standing.admin), standing.permissions.into());
    timeline::set(frame, offset(slot, STANDING), from_block, IS_EXPELLED.set_u64(word, standing.is_expelled.into()))
}

/// The part of a member that changes at once.
pub(super) struct Roster {
    slot: U256,
    pub(super) name: String,
    pub(super) accounts: Vec<Address>,
    pub(super) nodes: Vec<B256>,
}

impl Roster {
    /// Loads the roster of a member. It is empty if the member does not exist.
    pub(super) fn load(frame: &mut Frame<'_>, id: u32) -> Result<Self> {
        let slot = frame.mapping_of(MEMBERS, U256::from(id))?;
        let name = String::from_utf8(frame.load_bytes(GOVERNANCE_ADDRESS, slot)?).unwrap_or_default();
        let chain = frame.call().chain;
        if let Some(member) = chain.members.with_id(id).filter(|_| name.is_empty()) {
            charge_entries(frame, member.accounts.len().saturating_add(member.nodes.len()))?;
            let nodes = member.nodes.iter().map(|node| node.0).collect();
            return Ok(Self { slot, name: member.name.clone(), accounts: member.all_accounts().collect(), nodes });
        }
        let accounts = load_list(frame, offset(slot, ACCOUNT_LIST))?.into_iter().map(Address::from_word).collect();
        Ok(Self { slot, name, accounts, nodes: load_list(frame, offset(slot, NODE_LIST))? })
    }

    pub(super) fn save(&self, frame: &mut Frame<'_>) -> Result<()> {
        frame.store_bytes(GOVERNANCE_ADDRESS, self.slot, self.name.as_bytes())?;
        let accounts: Vec<_> = self.accounts.iter().map(|account| account.into_word()).collect();
        store_list(frame, offset(self.slot, ACCOUNT_LIST), &accounts)?;
        store_list(frame, offset(self.slot, NODE_LIST), &self.nodes)
    }

    /// Lists an account, unless it is listed already. Returns `false` if the list is full.
    pub(super) fn list(&mut self, frame: &Frame<'_>, account: Address) -> bool {
        if !self.accounts.contains(&account) {
            self.accounts.push(account);
        }
        self.accounts.len() <= frame.rules().limits.member_accounts_max
    }
}

/// Removes an item by moving the last one into its place, which rewrites one slot. Returns whether it was present.
pub(super) fn remove<T: PartialEq>(list: &mut Vec<T>, item: &T) -> bool {
    list.iter().position(|listed| listed == item).map(|index| list.swap_remove(index)).is_some()
}

fn charge_entries(frame: &mut Frame<'_>, entries: usize) -> Result<()> {
    frame.charge(frame.rules().gas.genesis_entry.saturating_mul(entries as u64))
}

fn load_list(frame: &mut Frame<'_>, slot: U256) -> Result<Vec<B256>> {
    let length: u64 = frame.load(GOVERNANCE_ADDRESS, slot)?.saturating_to();
    let first = frame.elements(slot)?;
    (0..length).map(|index| frame.load(GOVERNANCE_ADDRESS, offset(first, index)).map(B256::from)).collect()
}

fn store_list(frame: &mut Frame<'_>, slot: U256, items: &[B256]) -> Result<()> {
    let length_before: usize = frame.load(GOVERNANCE_ADDRESS, slot)?.saturating_to();
    let first = frame.elements(slot)?;
    for index in 0..length_before.max(items.len()) {
        let item = items.get(index).copied().unwrap_or_default();
        frame.store(GOVERNANCE_ADDRESS, offset(first, index as u64), word(item))?;
    }
    frame.store(GOVERNANCE_ADDRESS, slot, U256::from(items.len()))
}

/// Returns the number of members, including those whose admission has not taken effect yet.
fn count(frame: &mut Frame<'_>) -> Result<u32> {
    let admitted = frame.load(GOVERNANCE_ADDRESS, ADMITTED_COUNT)?;
    Ok(admitted.saturating_add(U256::from(frame.call().chain.members.len())).saturating_to())
}

/// Returns the number of members in the current block. Admissions take effect in the order of their IDs.
pub(super) fn current_count(frame: &mut Frame<'_>) -> Result<u32> {
    let mut id = count(frame)?;
    let number = frame.call().block_number;
    while id > 0 && standing_at(frame, id, number)?.is_none() {
        id = id.saturating_sub(1);
    }
    Ok(id)
}

fn name_slot(frame: &mut Frame<'_>, name: &str) -> Result<U256> {
    let hash = frame.keccak(name.as_bytes())?;
    frame.mapping(MEMBER_NAMES, hash)
}

/// Returns the ID of the member with this name, even if its admission has not taken effect yet.
pub(super) fn named(frame: &mut Frame<'_>, name: &str) -> Result<Option<u32>> {
    let chain = frame.call().chain;
    frame.charge_words(name.len(), frame.rules().gas.member_name_word)?;
    charge_entries(frame, chain.members.len())?;
    if let Some((id, _)) = (1..).zip(chain.members.iter()).find(|(_, member)| member.name == name) {
        return Ok(Some(id));
    }
    let slot = name_slot(frame, name)?;
    Ok(Some(frame.load(GOVERNANCE_ADDRESS, slot)?.saturating_to::<u32>()).filter(|id| *id != 0))
}

/// Reverts unless a member has been admitted by the current block.
pub(crate) fn check_member(frame: &mut Frame<'_>, id: u32) -> Result<()> {
    let standing = standing_at(frame, id, frame.call().block_number)?;
    standing.map(drop).ok_or_else(|| PrecompileError::custom(&IGovernance::UnknownMember { memberId: id }))
}

/// Returns a member as of the current block.
pub(super) fn member(frame: &mut Frame<'_>, id: u32) -> Result<IGovernance::Member> {
    let Some(standing) = standing_at(frame, id, frame.call().block_number)? else {
        return Err(PrecompileError::custom(&IGovernance::UnknownMember { memberId: id }));
    };
    let Roster { name, accounts, nodes, .. } = Roster::load(frame, id)?;
    let Standing { admin, permissions, is_expelled } = standing;
    Ok(IGovernance::Member { id, name, admin, permissions, expelled: is_expelled, accounts, nodes })
}

/// Returns the nodes of each member that is not expelled, by its ID. Several members can list the same node. A vote
/// counts as soon as it is enacted, because connections are not part of consensus.
pub fn member_nodes(frame: &mut Frame<'_>) -> Result<Vec<(u32, Vec<NodeId>)>> {
    nodes_if(frame, |standing| !standing.is_expelled)
}

/// Like [`member_nodes`], but for the members that are expelled.
pub fn expelled_member_nodes(frame: &mut Frame<'_>) -> Result<Vec<(u32, Vec<NodeId>)>> {
    nodes_if(frame, |standing| standing.is_expelled)
}

fn nodes_if(frame: &mut Frame<'_>, is_selected: fn(Standing) -> bool) -> Result<Vec<(u32, Vec<NodeId>)>> {
    let mut members = Vec::new();
    let chain = frame.call().chain;
    for id in 1..=count(frame)? {
        if !standing_at(frame, id, LATEST)?.is_some_and(is_selected) {
            continue;
        }
        // This runs after every block, so it does not load the accounts.
        let slot = frame.mapping_of(MEMBERS, U256::from(id))?;
        let nodes = match chain.members.with_id(id) {
            Some(member) if frame.load(GOVERNANCE_ADDRESS, slot)?.is_zero() => member.nodes.clone(),
            _ => load_list(frame, offset(slot, NODE_LIST))?.into_iter().map(NodeId).collect(),
        };
        members.push((id, nodes));
    }
    Ok(members)
}

/// The arguments of `AdmitMember`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Admission {
    pub(super) name: String,
    pub(super) admin: Address,
    pub(super) permissions: u8,
    pub(super) nodes: Vec<B256>,
}

impl Admission {
    pub(super) fn check(&self, frame: &mut Frame<'_>) -> Result<Validation> {
        if !is_member_name(&self.name) {
            return Ok(Err(invalid(ProposalFault::InvalidMemberName)));
        }
        if let Err(reason) = check_permission(self.admin, self.permissions) {
            return Ok(Err(reason));
        }
        let id = named(frame, &self.name)?;
        if Account::load(frame, self.admin)?.member.is_some_and(|member| Some(member) != id) {
            return Ok(Err(invalid(ProposalFault::AdminOfOtherMember).with_diagnostic(self.admin)));
        }
        if id.is_none() && count(frame)? as usize >= frame.rules().limits.members_max {
            return Ok(Err(invalid(ProposalFault::TooManyMembers)
                .with_diagnostic(format!("at most {}", frame.rules().limits.members_max))));
        }
        if self.nodes.len() > frame.rules().limits.member_nodes_max
            || self.nodes.iter().collect::<BTreeSet<_>>().len() != self.nodes.len()
        {
            return Ok(Err(invalid(ProposalFault::InvalidMemberNodes)
                .with_diagnostic(format!("at most {}", frame.rules().limits.member_nodes_max))));
        }
        Ok(Ok(()))
    }

    /// Admits a new member, or reinstates and updates an existing one. The admission must be valid.
    pub(super) fn enact(&self, frame: &mut Frame<'_>, from_block: u64) -> Result<()> {
        let id = match named(frame, &self.name)? {
            Some(id) => id,
            None => {
                let admitted = frame.load(GOVERNANCE_ADDRESS, ADMITTED_COUNT)?.saturating_add(U256::ONE);
                frame.store(GOVERNANCE_ADDRESS, ADMITTED_COUNT, admitted)?;
                let id = count(frame)?;
                let slot = name_slot(frame, &self.name)?;
                frame.store(GOVERNANCE_ADDRESS, slot, U256::from(id))?;
                id
            }
        };
        let mut roster = Roster { name: self.name.clone(), ..Roster::load(frame, id)? };
        // A vote never removes a node, because disconnecting validators could halt the chain. A full list does not block
        // the vote: the new admin can make room.
        for node in &self.nodes {
            if roster.nodes.len() < frame.rules().limits.member_nodes_max && !roster.nodes.contains(node) {
                roster.nodes.push(*node);
            }
        }
        // Whoever holds the previous admin key must not be able to block the vote by filling the list.
        if !roster.list(frame, self.admin)
            && let Some(previous) = standing_at(frame, id, LATEST)?
        {
            remove(&mut roster.accounts, &previous.admin);
            Account::load(frame, previous.admin)?.revoke(frame)?;
        }
        roster.save(frame)?;
        Account::load(frame, self.admin)?.join(frame, id)?;
        set_standing(
            frame,
            id,
            from_block,
            Standing { admin: self.admin, permissions: self.permissions, is_expelled: false },
        )
    }
}

/// Returns the ID and the latest standing of the member with this name, unless it is expelled.
fn active(frame: &mut Frame<'_>, name: &str) -> Result<Option<(u32, Standing)>> {
    let Some(id) = named(frame, name)? else { return Ok(None) };
    Ok(standing_at(frame, id, LATEST)?.filter(|standing| !standing.is_expelled).map(|standing| (id, standing)))
}

/// Checks that a member can be expelled. It must have no validator, which would keep its permissions and its vote, but
/// lose its connections.
pub(super) fn check_expulsion(frame: &mut Frame<'_>, name: &str) -> Result<Validation> {
    let Some((id, _)) = active(frame, name)? else { return Ok(Err(invalid(ProposalFault::NotMember))) };
    for validator in validators::latest(frame)?.1 {
        if accounts::member_of(frame, validator.account)? == Some(id) {
            return Ok(Err(invalid(ProposalFault::MemberHasValidator).with_diagnostic(validator.account)));
        }
    }
    Ok(Ok(()))
}

pub(super) fn expel(frame: &mut Frame<'_>, name: &str, from_block: u64) -> Result<()> {
    let Some((id, standing)) = active(frame, name)? else { return Ok(()) };
    accounts::note_restriction(frame)?;
    set_standing(frame, id, from_block, Standing { is_expelled: true, ..standing })
}

pub(super) fn member_of(frame: &mut Frame<'_>, call: IGovernance::memberOfCall) -> Result<IGovernance::memberOfReturn> {
    let account = Account::load(frame, call.account)?;
    let id = account.member.unwrap_or_default();
    let standing = standing_at(frame, id, frame.call().block_number)?;
    let active = !account.is_revoked() && standing.is_some_and(|standing| !standing.is_expelled);
    Ok(IGovernance::memberOfReturn { memberId: id, active })
}
