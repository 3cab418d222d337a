//! The member behind each account and contract, and the permissions that follow from it.
//!
//! ```text
//! contract --created by--> account --belongs to--> member
//!
//! Account at keccak256(account . 16):
//!   bits 0-159    for a contract, the account behind its creation; that account has no creator itself
//!   bits 160-191  the ID of the member that added the account
//!   bit 192       whether the member has revoked it
//! ```
//!
//! Neither link can be removed or replaced. An account therefore cannot escape an expulsion or obtain a new quota by
//! changing members, and the consent that it gave to a member cannot be replayed against another one.
use super::{ACCOUNTS, HAS_RESTRICTIONS, PERMISSIONS, invitations, members, timeline, validators};
use crate::{
    Frame, PrecompileError,
    slots::{Field, address_word},
};
use alloy_primitives::{Address, U256};
use pervade_chainspec::{
    PermissionRule,
    params::{GOVERNANCE_ADDRESS, PERMISSION_SEND, PERMISSIONS_ALL},
};

const CREATOR: Field = Field::new(0, 160);
const MEMBER: Field = Field::new(160, 32);
const IS_REVOKED: Field = Field::new(192, 1);

type Result<T> = std::result::Result<T, PrecompileError>;

/// An account or contract, with the account and the member behind it.
pub(super) struct Account {
    slot: U256,
    word: U256,
    /// The account behind the creation of a contract, or the account itself.
    root: Address,
    pub(super) member: Option<u32>,
}

impl Account {
    pub(super) fn load(frame: &mut Frame<'_>, address: Address) -> Result<Self> {
        let mut account = Self::load_own(frame, address)?;
        if account.member.is_none() && account.root != address {
            account.member = Self::load_own(frame, account.root)?.member;
        }
        Ok(account)
    }

    /// Loads an account without the member of its creator.
    fn load_own(frame: &mut Frame<'_>, address: Address) -> Result<Self> {
        let slot = frame.mapping_of_account(ACCOUNTS, address)?;
        let word = frame.load(GOVERNANCE_ADDRESS, slot)?;
        let stored = MEMBER.is_set(word).then(|| MEMBER.get(word).saturating_to::<u32>());
        let member = stored.or_else(|| frame.call().chain.members.id_of(address));
        let root = if CREATOR.is_set(word) { CREATOR.get_address(word) } else { address };
        Ok(Self { slot, word, root, member })
    }

    pub(super) fn is_revoked(&self) -> bool {
        IS_REVOKED.is_set(self.word)
    }

    /// Binds the account to a member, and lifts its revocation.
    pub(super) fn join(&self, frame: &mut Frame<'_>, member: u32) -> Result<()> {
        let word = IS_REVOKED.set_u64(MEMBER.set_u64(self.word, member.into()), 0);
        frame.store(GOVERNANCE_ADDRESS, self.slot, word)
    }

    pub(super) fn revoke(&self, frame: &mut Frame<'_>) -> Result<()> {
        note_restriction(frame)?;
        frame.store(GOVERNANCE_ADDRESS, self.slot, IS_REVOKED.set_u64(self.word, 1))
    }
}

/// Records that an account has been revoked or a member expelled. Until then, a chain without permissions does not have
/// to look up the sender of each transaction.
pub(super) fn note_restriction(frame: &mut Frame<'_>) -> Result<()> {
    frame.store(GOVERNANCE_ADDRESS, HAS_RESTRICTIONS, U256::ONE)
}

/// Returns the ID of the member behind an account or contract, even if the account is revoked or the member expelled.
pub fn member_of(frame: &mut Frame<'_>, account: Address) -> Result<Option<u32>> {
    Ok(Account::load(frame, account)?.member)
}

/// Returns the member behind an account or contract, even a revoked one, unless that member is expelled.
pub(crate) fn unexpelled_member(frame: &mut Frame<'_>, address: Address) -> Result<Option<u32>> {
    let number = frame.call().block_number;
    let Some(id) = member_of(frame, address)? else { return Ok(None) };
    Ok(members::standing_at(frame, id, number)?.filter(|standing| !standing.is_expelled).map(|_| id))
}

/// Returns whether a gateway has ceased to count in block `number`, because its member is expelled.
pub fn is_expelled_gateway(frame: &mut Frame<'_>, gateway: Address, number: u64) -> Result<bool> {
    if !frame.rules().features.expelled_gateways || frame.load(GOVERNANCE_ADDRESS, HAS_RESTRICTIONS)?.is_zero() {
        return Ok(false);
    }
    let Some(id) = member_of(frame, gateway)? else { return Ok(false) };
    Ok(members::standing_at(frame, id, number)?.is_some_and(|standing| standing.is_expelled))
}

/// Returns the member that an account acts for, unless the account is revoked or the member expelled.
///
/// A contract acts only for the member whose admin it is. Anyone may be able to call its other contracts.
pub fn acting_member(frame: &mut Frame<'_>, address: Address) -> Result<Option<u32>> {
    let account = Account::load(frame, address)?;
    let number = frame.call().block_number;
    let Some(id) = account.member.filter(|_| !account.is_revoked()) else { return Ok(None) };
    let standing = members::standing_at(frame, id, number)?.filter(|standing| !standing.is_expelled);
    Ok(standing.filter(|standing| account.root == address || standing.admin == address).map(|_| id))
}

/// Returns the key of the gas quota that an account draws on. All accounts and contracts of a member have the same key,
/// as do an account without a member and its contracts.
pub(crate) fn quota_key(frame: &mut Frame<'_>, account: Address) -> Result<U256> {
    let account = Account::load(frame, account)?;
    Ok(account.member.map_or(address_word(account.root), |id| MEMBER.set_u64(U256::ZERO, id.into())))
}

/// Returns whether an account or contract has a member or a recorded creator, so that it answers for what it creates.
pub fn is_attributed(frame: &mut Frame<'_>, address: Address) -> Result<bool> {
    let account = Account::load_own(frame, address)?;
    Ok(account.member.is_some() || account.root != address)
}

/// Records that `creator` is behind a new contract.
///
/// This applies to a creator without a member too. Otherwise its contracts could create others in their callers' names.
pub fn record_creation(frame: &mut Frame<'_>, creator: Address, contract: Address) -> Result<()> {
    let creator = Account::load(frame, creator)?;
    let contract = Account::load_own(frame, contract)?;
    let mut word = CREATOR.set_address(contract.word, creator.root);
    // A vote may have named the address as an admin before the contract existed.
    if let (None, Some(id)) = (contract.member, creator.member) {
        word = MEMBER.set_u64(word, id.into());
    }
    frame.store(GOVERNANCE_ADDRESS, contract.slot, word)
}

/// Returns the permission bits of an account or contract in a block.
///
/// - A validator has all permissions, so that it can always vote.
/// - Otherwise, a revoked account and the accounts of an expelled member have none.
/// - Otherwise, every account has all permissions on a chain without permissions.
/// - Otherwise, an account has those of its member and those that a vote gave to it. A contract also has those of the
///   account behind its creation. An invited consensus key may send transactions.
pub fn permissions_at(frame: &mut Frame<'_>, address: Address, number: u64) -> Result<u8> {
    let is_open = frame.call().chain.permissions == PermissionRule::Off;
    if is_open && frame.load(GOVERNANCE_ADDRESS, HAS_RESTRICTIONS)?.is_zero() {
        return Ok(PERMISSIONS_ALL);
    }
    let account = Account::load(frame, address)?;
    let standing = match account.member {
        Some(id) => members::standing_at(frame, id, number)?,
        None => None,
    };
    if account.is_revoked() || standing.is_some_and(|standing| standing.is_expelled) {
        return Ok(if validators::contains(frame, address, number)? { PERMISSIONS_ALL } else { 0 });
    }
    let mut permissions = if is_open { PERMISSIONS_ALL } else { standing.map_or(0, |standing| standing.permissions) };
    for holder in std::iter::once(address).chain((account.root != address).then_some(account.root)) {
        if permissions != PERMISSIONS_ALL {
            let slot = frame.mapping_of_account(PERMISSIONS, holder)?;
            permissions |= timeline::at(frame, slot, number)?.map_or(0, |voted| voted.saturating_to::<u8>());
        }
        if permissions == PERMISSIONS_ALL || validators::contains(frame, holder, number)? {
            return Ok(PERMISSIONS_ALL);
        }
    }
    let is_invited = !invitations::invited_proposal(frame, address)?.is_zero();
    Ok(if is_invited { permissions | PERMISSION_SEND } else { permissions })
}
