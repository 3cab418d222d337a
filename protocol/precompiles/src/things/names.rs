//! Resolves an owner and an ID to the *name* of a thing, which is its 32-byte on-chain identifier.
//!
//! Every account has its own namespace, so no account can take or shadow an ID of another. A name is derived from the
//! ID and from the registering account or, for an instance, from the fleet. It survives transfers, so two indexes lead
//! from the current owner to it:
//!
//! ```text
//! keccak256(derived name . 31)   the name of the thing or fleet with this ID that the account received by transfer
//! keccak256(owner . 32)          bytes32[] names of the account's fleets, whose instances need no entry of their own
//! ```
use super::{
    IThings, OWNER_FLEETS, RECEIVED_NAMES, Result, THINGS, custom,
    entry::{EntryKind, Thing},
};
use crate::{
    Frame,
    error::check_limit,
    slots::{offset, word},
};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IPrecompile::Limit;

/// A single thing or fleet in an account's namespace. It may be unregistered, or belong to another account by now.
pub(super) struct Named {
    pub(super) name: B256,
    pub(super) thing: Thing,
}

/// Returns `keccak256(abi.encode(scope, id))`, where `scope` is an account or a fleet.
fn derive(frame: &mut Frame<'_>, scope: B256, id: &str) -> Result<B256> {
    frame.keccak(&(scope, id).abi_encode_params())
}

/// Returns the entry that `id` refers to in the namespace of `owner`.
pub(super) fn lookup(frame: &mut Frame<'_>, owner: Address, id: &str) -> Result<Named> {
    let derived = derive(frame, owner.into_word(), id)?;
    let slot = frame.mapping(RECEIVED_NAMES, derived)?;
    let name = B256::from(frame.load(THINGS_ADDRESS, slot)?);
    if !name.is_zero() {
        let thing = Thing::at(frame, name)?;
        if thing.owner() == owner {
            return Ok(Named { name, thing });
        }
    }
    Ok(Named { name: derived, thing: Thing::at(frame, derived)? })
}

/// Returns the entry in which `owner` can register `id`, or reverts.
pub(super) fn vacant(frame: &mut Frame<'_>, owner: Address, id: &str) -> Result<Named> {
    let named = lookup(frame, owner, id)?;
    if named.thing.is_registered() || !named.thing.is_free_for(owner) {
        return Err(custom(&IThings::IdInUse { thing: named.name }));
    }
    Ok(named)
}

/// Adds a thing or fleet to the namespace of the account that is about to receive it.
pub(super) fn receive(frame: &mut Frame<'_>, owner: Address, id: &str, name: B256) -> Result<()> {
    let known = lookup(frame, owner, id)?;
    if known.name != name && known.thing.is_owned_by(owner) {
        return Err(custom(&IThings::IdInUse { thing: known.name }));
    }
    let derived = derive(frame, owner.into_word(), id)?;
    let slot = frame.mapping(RECEIVED_NAMES, derived)?;
    frame.store(THINGS_ADDRESS, slot, if name == derived { U256::ZERO } else { word(name) })
}

/// The list of an account's fleets.
pub(super) struct OwnerFleets {
    slot: U256,
    first: U256,
    count: u64,
}

impl OwnerFleets {
    pub(super) fn load(frame: &mut Frame<'_>, owner: Address) -> Result<Self> {
        let slot = frame.mapping_of_account(OWNER_FLEETS, owner)?;
        Ok(Self { slot, first: frame.elements(slot)?, count: frame.load(THINGS_ADDRESS, slot)?.saturating_to() })
    }

    fn get(&self, frame: &mut Frame<'_>, index: u64) -> Result<B256> {
        Ok(frame.load(THINGS_ADDRESS, offset(self.first, index))?.into())
    }

    pub(super) fn add(self, frame: &mut Frame<'_>, fleet: B256) -> Result<()> {
        let count = U256::from(self.count.saturating_add(1));
        check_limit(Limit::OwnerFleets, count.saturating_to(), frame.rules().limits.owner_fleets_max)?;
        frame.store(THINGS_ADDRESS, offset(self.first, self.count), word(fleet))?;
        frame.store(THINGS_ADDRESS, self.slot, count)
    }

    pub(super) fn remove(self, frame: &mut Frame<'_>, fleet: B256) -> Result<()> {
        let last = self.count.saturating_sub(1);
        for index in 0..self.count {
            if self.get(frame, index)? == fleet {
                let moved = self.get(frame, last)?;
                frame.store(THINGS_ADDRESS, offset(self.first, index), word(moved))?;
                frame.store(THINGS_ADDRESS, offset(self.first, last), U256::ZERO)?;
                return frame.store(THINGS_ADDRESS, self.slot, U256::from(last));
            }
        }
        Ok(())
    }
}

/// Returns the names of all registered things, fleets and instances with this ID that `owner` owns.
pub(super) fn with_id(frame: &mut Frame<'_>, owner: Address, id: &str) -> Result<Vec<B256>> {
    if id.len() > frame.rules().limits.thing_id_bytes_max {
        return Ok(Vec::new());
    }
    let own = lookup(frame, owner, id)?;
    let mut names = Vec::from_iter(own.thing.is_owned_by(owner).then_some(own.name));
    let fleets = OwnerFleets::load(frame, owner)?;
    for index in 0..fleets.count {
        let fleet = fleets.get(frame, index)?;
        let name = derive(frame, fleet, id)?;
        if Thing::at(frame, name)?.is_registered() {
            names.push(name);
        }
    }
    Ok(names)
}

/// Executes `resolve`. No transaction can compare the instances of a received fleet with all of the owner's things, so
/// an ID stays with the thing that has had it the longest.
pub(super) fn resolve(frame: &mut Frame<'_>, call: IThings::resolveCall) -> Result<B256> {
    let names = with_id(frame, call.owner, &call.id)?;
    if let [only] = *names {
        return Ok(only);
    }
    let mut dated = Vec::with_capacity(names.len());
    for name in names {
        dated.push((Thing::at(frame, name)?.owned_since(frame)?, name));
    }
    let oldest = dated.into_iter().min_by_key(|(since, _)| *since);
    oldest.map(|(_, name)| name).ok_or_else(|| custom(&IThings::UnknownId { owner: call.owner }))
}

/// Returns the name of the registered thing whose description hash is stored in the slot `description`.
pub(super) fn described_at(frame: &mut Frame<'_>, description: U256) -> Result<Option<B256>> {
    let Some(thing) = Thing::with_description_at(frame, description)? else { return Ok(None) };
    let name = match thing.kind() {
        EntryKind::Instance => thing.instance_name(frame)?,
        _ => {
            let id = thing.id(frame)?;
            lookup(frame, thing.owner(), &id)?.name
        }
    };
    Ok((frame.mapping(THINGS, name)? == thing.slot).then_some(name))
}
