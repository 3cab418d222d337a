//! Grants, which allow a consumer to use a thing, and binding grants, which also lock the thing's settings.
//!
//! ```text
//! Grant at keccak256(consumer . thing + 5):
//!   bits 0-63 expiry, 64-71 operations, 72-135 generation, 136-199 expiry and 200-207 operations of the binding terms,
//!   208-239 the only version of the consumer that has the grant, or zero for all
//! Locks at thing + 14:
//!   bits 0-63 generation, 64-159 lock for its own binding grants, 160-255 lock for those on a fleet's instances
//! Lock: bits 0-31 number of unreleased binding grants, 32-95 their latest expiry
//! ```
use super::{
    IThings, Result, VERSIONS, custom,
    entry::{EntryKind, GRANTS, LOCKS, Thing},
    registry::owned,
    triggers::changes,
};
use crate::{
    Frame,
    error::{limit_exceeded, not_authorized},
    slots::{Field, offset},
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IPrecompile::Limit;

/// The bit of a grant that allows the consumer to watch the thing with triggers.
pub(super) const WATCH_BIT: u8 = 3;
/// The mask of all operations of a grant: read, write, invoke and watch.
const OPERATIONS_ALL: u8 = 0b1111;

const TERMS: Field = Field::new(0, 72);
const GRANT_GENERATION: Field = Field::new(72, 64);
const BINDING_TERMS: Field = Field::new(136, 72);
const VERSION: Field = Field::new(208, 32);
const EXPIRY: Field = Field::new(0, 64);
const OPERATIONS: Field = Field::new(64, 8);

const LOCKS_GENERATION: Field = Field::new(0, 64);
const OWN_LOCK: Field = Field::new(64, 96);
const INSTANCES_LOCK: Field = Field::new(160, 96);
const LOCK_COUNT: Field = Field::new(0, 32);
const LOCK_EXPIRY: Field = Field::new(32, 64);

/// A set of operations that is allowed up to and including `expiry`, in Unix seconds.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Terms {
    operations: u8,
    pub(super) expiry: u64,
}

impl Terms {
    fn from_bits(bits: U256) -> Self {
        Self { operations: OPERATIONS.get(bits).byte(0), expiry: EXPIRY.get_u64(bits) }
    }

    fn bits(self) -> U256 {
        OPERATIONS.set_u64(EXPIRY.set_u64(U256::ZERO, self.expiry), self.operations.into())
    }

    pub(super) fn allows(self, bit: u8, now: u64) -> bool {
        self.operations & 1u8.checked_shl(bit.into()).unwrap_or_default() != 0 && now <= self.expiry
    }

    fn covers(self, other: Self) -> bool {
        self.operations & other.operations == other.operations && self.expiry >= other.expiry
    }
}

/// A consumer's grant on one thing or fleet.
#[derive(Debug, Clone, Copy)]
pub(super) struct Grant {
    pub(super) terms: Terms,
    /// The terms that the owner has committed to. They remain after their expiry, until they are released.
    pub(super) binding: Option<Terms>,
    /// The version of the consumer with which `terms` end, or zero.
    version: u64,
}

impl Grant {
    /// Returns the grant on this very entry in its current generation.
    pub(super) fn load(frame: &mut Frame<'_>, thing: &Thing, consumer: Address) -> Result<Option<Self>> {
        if thing.kind() == EntryKind::Instance && !thing.has_own_grants() {
            return Ok(None);
        }
        let slot = frame.mapping_of_account(offset(thing.slot, GRANTS), consumer)?;
        let word = frame.load(THINGS_ADDRESS, slot)?;
        let binding = Some(BINDING_TERMS.get(word)).filter(|bits| !bits.is_zero()).map(Terms::from_bits);
        let mut grant = Self { terms: Terms::from_bits(TERMS.get(word)), binding, version: VERSION.get_u64(word) };
        if grant.version != 0 && grant.version != version_of(frame, consumer)? {
            grant.terms = binding.unwrap_or_default();
        }
        Ok((GRANT_GENERATION.get_u64(word) == thing.generation()).then_some(grant))
    }

    /// Returns the grant on the fleet of an instance.
    pub(super) fn of_fleet(frame: &mut Frame<'_>, thing: &Thing, consumer: Address) -> Result<Option<Self>> {
        if thing.fleet().is_some() { Self::load(frame, &thing.settings(), consumer) } else { Ok(None) }
    }

    /// Returns the binding terms that are in force for a consumer, on the thing and on its fleet.
    pub(super) fn bindings(frame: &mut Frame<'_>, thing: &Thing, consumer: Address) -> Result<Vec<Terms>> {
        let grants = [Self::load(frame, thing, consumer)?, Self::of_fleet(frame, thing, consumer)?];
        let now = frame.call().block_timestamp;
        Ok(grants.into_iter().filter_map(|grant| grant?.binding).filter(|terms| now <= terms.expiry).collect())
    }

    fn store(self, frame: &mut Frame<'_>, thing: &mut Thing, consumer: Address) -> Result<()> {
        if thing.kind() == EntryKind::Instance {
            thing.set_has_own_grants(frame)?;
        }
        let slot = frame.mapping_of_account(offset(thing.slot, GRANTS), consumer)?;
        let word = BINDING_TERMS.set(self.terms.bits(), self.binding.unwrap_or_default().bits());
        let word = VERSION.set_u64(word, self.version);
        frame.store(THINGS_ADDRESS, slot, GRANT_GENERATION.set_u64(word, thing.generation()))
    }
}

/// A consumer's grant on one thing or fleet, for the rest of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GrantRecord {
    /// The bit mask of `IThings.grant`.
    pub operations: u8,
    /// The last Unix second in which the operations are allowed.
    pub expiry: u64,
    /// The expiry of the binding terms, or zero if there are none.
    pub binding_expiry: u64,
    /// The only version of the consumer that has the grant, or zero for all.
    pub version: u64,
}

/// Returns the grant on this very thing or fleet. Unlike `grantOf`, it never returns that of an instance's fleet.
///
/// # Errors
/// Returns an error if the thing is not registered or the state cannot be read.
pub fn own_grant(frame: &mut Frame<'_>, name: B256, consumer: Address) -> Result<Option<GrantRecord>> {
    let thing = Thing::load_any(frame, name)?;
    Ok(Grant::load(frame, &thing, consumer)?.map(|Grant { terms, binding, version }| GrantRecord {
        operations: terms.operations,
        expiry: terms.expiry,
        binding_expiry: binding.map_or(0, |binding| binding.expiry),
        version,
    }))
}

/// Returns the latest expiry of the unreleased binding grants on a thing, or on a fleet and its instances.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn binding_expiry(frame: &mut Frame<'_>, name: B256) -> Result<Option<u64>> {
    let thing = Thing::at(frame, name)?;
    let locks = Locks::load(frame, &thing)?;
    Ok(locks.own_expiry().max(locks.instances_expiry()))
}

/// What can end a grant before its expiry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum GrantKind {
    /// The owner.
    Revocable,
    /// The owner, or the end of this version of the consumer.
    OneVersion(u64),
    /// Nothing, until the consumer releases it.
    Binding,
}

/// The locks that binding grants put on one entry in its current generation.
pub(super) struct Locks {
    slot: U256,
    word: U256,
}

impl Locks {
    pub(super) fn load(frame: &mut Frame<'_>, thing: &Thing) -> Result<Self> {
        let slot = offset(thing.slot, LOCKS);
        let stored = frame.load(THINGS_ADDRESS, slot)?;
        let is_current = LOCKS_GENERATION.get_u64(stored) == thing.generation();
        let word = if is_current { stored } else { LOCKS_GENERATION.set_u64(U256::ZERO, thing.generation()) };
        Ok(Self { slot, word })
    }

    /// Returns the number of the entry's own unreleased binding grants.
    pub(super) fn own_count(&self) -> i64 {
        LOCK_COUNT.get(OWN_LOCK.get(self.word)).saturating_to()
    }

    /// Returns the latest expiry of the entry's own binding grants, unless all are released.
    pub(super) fn own_expiry(&self) -> Option<u64> {
        self.expiry(OWN_LOCK)
    }

    /// Returns the latest expiry of the binding grants on a fleet's instances, unless all are released.
    pub(super) fn instances_expiry(&self) -> Option<u64> {
        self.expiry(INSTANCES_LOCK)
    }

    fn expiry(&self, field: Field) -> Option<u64> {
        let lock = field.get(self.word);
        (!lock.is_zero()).then_some(LOCK_EXPIRY.get_u64(lock))
    }

    /// Adds `count` binding grants to the lock of a thing and to that of its fleet, and extends both to `expiry`.
    pub(super) fn change(frame: &mut Frame<'_>, thing: &Thing, count: i64, expiry: u64) -> Result<()> {
        let fleet = thing.fleet().map(|_| (thing.settings(), INSTANCES_LOCK));
        for (entry, field) in [(*thing, OWN_LOCK)].into_iter().chain(fleet) {
            let Self { slot, word } = Self::load(frame, &entry)?;
            let lock = field.get(word);
            let lock = match LOCK_COUNT.get_u64(lock).saturating_add_signed(count) {
                0 => U256::ZERO,
                count => LOCK_EXPIRY.set_u64(U256::from(count), LOCK_EXPIRY.get_u64(lock).max(expiry)),
            };
            frame.store(THINGS_ADDRESS, slot, field.set(word, lock))?;
        }
        Ok(())
    }
}

/// Returns the number of versions that an account has started.
fn version_of(frame: &mut Frame<'_>, account: Address) -> Result<u64> {
    let slot = frame.mapping_of_account(VERSIONS, account)?;
    Ok(frame.load(THINGS_ADDRESS, slot)?.saturating_to())
}

/// Replaces a consumer's grant.
fn give(frame: &mut Frame<'_>, name: B256, consumer: Address, terms: Terms, kind: GrantKind) -> Result<()> {
    let is_binding = kind == GrantKind::Binding;
    let mut thing = owned(frame, name)?;
    let Terms { operations, expiry } = terms;
    if operations & !OPERATIONS_ALL != 0 {
        return Err(limit_exceeded(Limit::GrantOperations, OPERATIONS_ALL));
    }
    if is_binding && !terms.allows(WATCH_BIT, frame.call().block_timestamp.saturating_add(1)) {
        return Err(custom(&IThings::InvalidBindingGrant {}));
    }
    if let Some(binding) = Grant::bindings(frame, &thing, consumer)?.into_iter().find(|binding| !terms.covers(*binding))
    {
        return Err(custom(&IThings::Bound { until: binding.expiry }));
    }
    let mut binding = Grant::load(frame, &thing, consumer)?.and_then(|grant| grant.binding);
    frame.emit(THINGS_ADDRESS, &IThings::Granted { thing: name, consumer, operations, expiry })?;
    if is_binding {
        let is_new = binding.replace(terms).is_none();
        Locks::change(frame, &thing, is_new.into(), expiry)?;
        frame.emit(THINGS_ADDRESS, &IThings::BindingGranted { thing: name, consumer, expiry })?;
    }
    let version = if let GrantKind::OneVersion(version) = kind { version } else { 0 };
    Grant { terms, binding, version }.store(frame, &mut thing, consumer)?;
    changes::granted(frame, name, &thing, consumer)
}

pub(super) fn grant(frame: &mut Frame<'_>, call: IThings::grantCall) -> Result<IThings::grantReturn> {
    give(
        frame,
        call.thing,
        call.consumer,
        Terms { operations: call.operations, expiry: call.expiry },
        GrantKind::Revocable,
    )?;
    Ok(IThings::grantReturn {})
}

pub(super) fn grant_version(
    frame: &mut Frame<'_>,
    call: IThings::grantVersionCall,
) -> Result<IThings::grantVersionReturn> {
    let current = version_of(frame, call.consumer)?;
    if current == 0 || current != u64::from(call.version) {
        return Err(custom(&IThings::OtherVersion { current }));
    }
    let terms = Terms { operations: call.operations, expiry: call.expiry };
    give(frame, call.thing, call.consumer, terms, GrantKind::OneVersion(current))?;
    Ok(IThings::grantVersionReturn {})
}

/// Ends the caller's grants for one version. The count is here, because new code could rewrite a proxy's own storage.
pub(super) fn start_version(
    frame: &mut Frame<'_>,
    _: IThings::startVersionCall,
) -> Result<IThings::startVersionReturn> {
    let service = frame.call().caller;
    let slot = frame.mapping_of_account(VERSIONS, service)?;
    let version = version_of(frame, service)?.saturating_add(1);
    frame.store(THINGS_ADDRESS, slot, U256::from(version))?;
    frame.emit(THINGS_ADDRESS, &IThings::VersionStarted { service, version })?;
    Ok(IThings::startVersionReturn {})
}

pub(super) fn grant_binding(
    frame: &mut Frame<'_>,
    call: IThings::grantBindingCall,
) -> Result<IThings::grantBindingReturn> {
    give(
        frame,
        call.thing,
        call.consumer,
        Terms { operations: call.operations, expiry: call.expiry },
        GrantKind::Binding,
    )?;
    Ok(IThings::grantBindingReturn {})
}

pub(super) fn release_binding(
    frame: &mut Frame<'_>,
    call: IThings::releaseBindingCall,
) -> Result<IThings::releaseBindingReturn> {
    let IThings::releaseBindingCall { thing: name, consumer } = call;
    let mut thing = Thing::load_any(frame, name)?;
    let Some(Grant { terms, binding: Some(binding), version }) = Grant::load(frame, &thing, consumer)? else {
        return Err(custom(&IThings::NotBound { consumer }));
    };
    let caller = frame.call().caller;
    if caller != consumer && frame.call().block_timestamp <= binding.expiry {
        return Err(not_authorized(caller));
    }
    Grant { terms, binding: None, version }.store(frame, &mut thing, consumer)?;
    Locks::change(frame, &thing, -1, 0)?;
    frame.emit(THINGS_ADDRESS, &IThings::BindingReleased { thing: name, consumer })?;
    Ok(IThings::releaseBindingReturn {})
}

pub(super) fn grant_of(frame: &mut Frame<'_>, call: IThings::grantOfCall) -> Result<IThings::grantOfReturn> {
    let thing = Thing::load_any(frame, call.thing)?;
    let grant = match Grant::load(frame, &thing, call.consumer)? {
        None => Grant::of_fleet(frame, &thing, call.consumer)?,
        own => own,
    };
    let Terms { operations, expiry } = grant.map(|grant| grant.terms).unwrap_or_default();
    Ok(IThings::grantOfReturn { operations, expiry })
}

pub(super) fn bound_until(frame: &mut Frame<'_>, call: IThings::boundUntilCall) -> Result<u64> {
    Thing::load_any(frame, call.thing)?.bound_until(frame, call.consumer)
}
