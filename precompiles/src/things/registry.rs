//! The registry of things, with their keys, owners and gateways.
//!
//! Registering a retired thing again starts a new generation, which invalidates the grants, signatures, sequence
//! numbers and triggers of the old one. A retired ID stays reserved: only its last owner, or an account that its last
//! key authorizes, can register it.
use super::{
    IThings, Result, THINGS, TrustLevel, custom, description,
    entry::{EntryKind, GATEWAYS, KEY, Thing, write_accounts},
    signatures::{digest_in, key_type, parse_key, signed_by},
    triggers::changes,
};
use crate::{
    Frame, PrecompileError,
    error::{check_limit, limit_exceeded, not_authorized},
    governance,
    slots::offset,
};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolValue;
use pervade_attestation::PublicKey;
use pervade_chainspec::params::{
    DESCRIPTION_BYTES_MAX, FLEET_VALUE_BYTES_MAX, FLEET_VARIABLES_MAX, PERMISSION_REGISTER, REQUEST_GATEWAYS_MAX,
    THING_ID_BYTES_MAX, THING_KEY_BYTES_MAX, THINGS_ADDRESS,
};
use pervade_contracts::{IPrecompile::Limit, Register, Takeover, fleet};

/// Loads a thing or fleet that the caller owns.
pub(super) fn owned(frame: &mut Frame<'_>, id: B256) -> Result<Thing> {
    let thing = Thing::load_any(frame, id)?;
    thing.check_owner(frame)?;
    Ok(thing)
}

/// Loads a single thing or fleet that the caller owns, in order to change a setting that instances inherit. Reverts
/// if a binding grant forbids that.
fn owned_non_instance(frame: &mut Frame<'_>, id: B256) -> Result<Thing> {
    let thing = owned(frame, id)?;
    if thing.kind() == EntryKind::Instance {
        return Err(custom(&IThings::InheritedFromFleet { thing: id }));
    }
    thing.check_unlocked(frame)?;
    Ok(thing)
}

fn invalid_description(diagnostic: String) -> PrecompileError {
    PrecompileError::with_diagnostic(&IThings::InvalidDescription {}, diagnostic)
}

fn check_description(frame: &mut Frame<'_>, id: &str, text: &[u8]) -> Result<()> {
    check_limit(Limit::DescriptionBytes, text.len(), DESCRIPTION_BYTES_MAX)?;
    description::charge(frame, text)?;
    description::check(id, text).map_err(invalid_description)
}

/// Validates that a Thing Model yields valid Thing Descriptions, even with the longest possible values.
pub(super) fn check_model(frame: &mut Frame<'_>, id: &str, model: &[u8]) -> Result<()> {
    check_limit(Limit::DescriptionBytes, model.len(), DESCRIPTION_BYTES_MAX)?;
    description::charge(frame, model)?;
    let model = str::from_utf8(model).ok().filter(|model| model.contains(fleet::MODEL_TYPE));
    let model = model.ok_or_else(|| invalid_description(format!("@type must be {}", fleet::MODEL_TYPE)))?;
    if fleet::split_placeholder(id).is_none_or(|(before, ..)| !before.contains(':')) {
        return Err(invalid_description("id must be a URI with a placeholder: urn:example:sensor:{{EUI}}".to_owned()));
    }
    let variables = fleet::variables(id, model);
    check_limit(Limit::FleetVariables, variables.len(), FLEET_VARIABLES_MAX)?;
    let longest = "x".repeat(FLEET_VALUE_BYTES_MAX);
    let all = |value| variables.iter().map(|name| (*name, value)).collect::<Vec<_>>();
    let mut sample = fleet::instance_id(id, &all("x")).map_err(invalid_description)?;
    sample.push_str(&"x".repeat(THING_ID_BYTES_MAX.saturating_sub(sample.len())));
    let described = fleet::describe(model, id, &sample, &all(&longest)).map_err(invalid_description)?;
    check_description(frame, &sample, described.as_bytes())
}

pub(super) fn may_register(frame: &mut Frame<'_>, account: Address) -> Result<bool> {
    let number = frame.call().block_number;
    Ok(governance::permissions_at(frame, account, number)? & PERMISSION_REGISTER != 0)
}

/// Checks that the caller may register things and that the ID has a valid length.
pub(super) fn check_registration(frame: &mut Frame<'_>, id: &str) -> Result<()> {
    let caller = frame.call().caller;
    if !may_register(frame, caller)? {
        return Err(not_authorized(caller));
    }
    if id.is_empty() || id.len() > THING_ID_BYTES_MAX {
        return Err(limit_exceeded(Limit::IdBytes, THING_ID_BYTES_MAX));
    }
    Ok(())
}

pub(super) fn register(frame: &mut Frame<'_>, call: IThings::registerCall) -> Result<B256> {
    let owner = frame.call().caller;
    check_registration(frame, &call.id)?;
    let id = match retired_name(&call) {
        Some(given) => given,
        None => name(frame, call.keyType, &call.id, owner)?,
    };
    let mut thing = Thing::at(frame, id)?;
    if thing.is_registered() || thing.kind() != EntryKind::Single {
        return Err(not_authorized(owner));
    }
    check_description(frame, &call.id, &call.description)?;
    let key = checked_key(frame, call.keyType, &call.key)?;
    check_possession(frame, &thing, key.as_ref(), &call)?;
    thing.register(frame, EntryKind::Single, call.keyType, owner, &call.id)?;
    frame.store_bytes(THINGS_ADDRESS, offset(thing.slot, KEY), &call.key)?;
    thing.set_description(frame, &call.description)?;
    let generation = thing.generation();
    frame.emit(THINGS_ADDRESS, &IThings::ThingRegistered { thing: id, owner, id: call.id, generation })?;
    Ok(id)
}

/// Returns the 32-byte on-chain identifier of a thing.
///
/// Without a key, an account cannot prove that an ID belongs to it. The identifier is then `keccak256(abi.encode(owner,
/// id))`, which no other account can claim.
pub(super) fn name(frame: &mut Frame<'_>, key_type: IThings::KeyType, id: &str, owner: Address) -> Result<B256> {
    match key_type {
        IThings::KeyType::None => frame.keccak(&(owner, id.to_owned()).abi_encode_params()),
        _ => frame.keccak(id.as_bytes()),
    }
}

/// Returns the name of a retired thing without a key, if the caller passed one as `possession`.
///
/// The name derives from the first owner, so a later owner has to state it.
fn retired_name(call: &IThings::registerCall) -> Option<B256> {
    if call.keyType == IThings::KeyType::None { B256::try_from(&call.possession[..]).ok() } else { None }
}

/// Returns the name of the registered thing whose description hash is stored in the slot `description`.
///
/// The name of a transferred thing without a key cannot be derived from the state, so the result is `None` for it.
pub(super) fn described_at(frame: &mut Frame<'_>, description: U256) -> Result<Option<B256>> {
    let Some(thing) = Thing::with_description_at(frame, description)? else { return Ok(None) };
    let name = match thing.kind() {
        EntryKind::Instance => thing.instance_name(frame)?,
        _ => {
            let id = thing.id(frame)?;
            name(frame, thing.key_type(), &id, thing.owner())?
        }
    };
    Ok((frame.mapping(THINGS, name)? == thing.slot).then_some(name))
}

/// Checks that the thing's key authorizes the caller and, for a retired thing, that its last owner or last key does.
fn check_possession(
    frame: &mut Frame<'_>,
    thing: &Thing,
    key: Option<&PublicKey>,
    call: &IThings::registerCall,
) -> Result<()> {
    let owner = frame.call().caller;
    let (last, is_free) = (thing.generation(), thing.is_free_for(owner));
    let Some(key) = key else {
        if !is_free {
            return Err(not_authorized(owner));
        }
        // A stated name must belong to an earlier thing with the same ID, so that the caller cannot choose arbitrary
        // names.
        let is_valid = match retired_name(call) {
            Some(_) => last > 0 && thing.id(frame)? == call.id,
            None => call.possession.is_empty(),
        };
        return if is_valid { Ok(()) } else { Err(custom(&IThings::InvalidProof {})) };
    };
    frame.charge_words(call.id.len(), crate::prices::KECCAK_WORD_GAS)?;
    let digest = if is_free {
        digest_in(frame, &Register { id: call.id.clone(), owner })?
    } else {
        // A former owner could replay an old signature, so this signature covers the generation.
        let last_key = frame.load_bytes(THINGS_ADDRESS, offset(thing.slot, KEY))?;
        if !call.key.iter().eq(&last_key) || thing.key_type() != call.keyType {
            return Err(not_authorized(owner));
        }
        digest_in(frame, &Takeover { id: call.id.clone(), owner, generation: last.saturating_add(1) })?
    };
    match signed_by(frame, key, digest, &call.possession)? {
        true => Ok(()),
        false => Err(custom(&IThings::InvalidProof {})),
    }
}

/// Validates and parses a public key. Returns `None` for a thing without a key.
fn checked_key(frame: &mut Frame<'_>, kind: IThings::KeyType, key: &[u8]) -> Result<Option<PublicKey>> {
    check_limit(Limit::KeyBytes, key.len(), THING_KEY_BYTES_MAX)?;
    if kind == IThings::KeyType::None && key.is_empty() {
        return Ok(None);
    }
    let kind = key_type(kind)?;
    parse_key(frame, kind, key)?.map(Some).ok_or_else(|| custom(&IThings::InvalidProof {}))
}

pub(super) fn update(frame: &mut Frame<'_>, call: IThings::updateCall) -> Result<IThings::updateReturn> {
    let thing = owned_non_instance(frame, call.thing)?;
    let id = thing.id(frame)?;
    if thing.kind() == EntryKind::Fleet {
        check_model(frame, &id, &call.description)?;
        let (before, after) = (thing.model(frame)?, String::from_utf8_lossy(&call.description));
        let variables = fleet::variables(&id, &before);
        if variables != fleet::variables(&id, &after) {
            let reason = format!("the variables of a fleet cannot change; they are {}", variables.join(", "));
            return Err(invalid_description(reason));
        }
    } else {
        check_description(frame, &id, &call.description)?;
    }
    let hash = thing.set_description(frame, &call.description)?;
    frame.emit(THINGS_ADDRESS, &IThings::ThingUpdated { thing: call.thing, descriptionHash: hash })?;
    changes::reconfigured(frame, call.thing, &thing)?;
    Ok(IThings::updateReturn {})
}

pub(super) fn rotate_key(frame: &mut Frame<'_>, call: IThings::rotateKeyCall) -> Result<IThings::rotateKeyReturn> {
    let mut thing = Thing::load(frame, call.thing)?;
    thing.check_owner(frame)?;
    thing.check_unlocked(frame)?;
    checked_key(frame, call.keyType, &call.key)?;
    thing.set_key_type(frame, call.keyType)?;
    frame.store_bytes(THINGS_ADDRESS, offset(thing.slot, KEY), &call.key)?;
    let event = IThings::KeyRotated { thing: call.thing, keyType: call.keyType, key: call.key };
    frame.emit(THINGS_ADDRESS, &event)?;
    changes::reconfigured(frame, call.thing, &thing)?;
    Ok(IThings::rotateKeyReturn {})
}

pub(super) fn transfer(
    frame: &mut Frame<'_>,
    call: IThings::transferThingCall,
) -> Result<IThings::transferThingReturn> {
    let mut thing = owned_non_instance(frame, call.thing)?;
    thing.set_owner(frame, call.owner)?;
    frame.emit(THINGS_ADDRESS, &IThings::ThingTransferred { thing: call.thing, owner: call.owner })?;
    changes::reconfigured(frame, call.thing, &thing)?;
    Ok(IThings::transferThingReturn {})
}

pub(super) fn retire(frame: &mut Frame<'_>, call: IThings::retireCall) -> Result<IThings::retireReturn> {
    let mut thing = owned(frame, call.thing)?;
    thing.check_unlocked(frame)?;
    thing.release_locks(frame)?;
    thing.retire(frame)?;
    frame.emit(THINGS_ADDRESS, &IThings::ThingRetired { thing: call.thing })?;
    changes::retired(frame, call.thing, &thing)?;
    Ok(IThings::retireReturn {})
}

pub(super) fn assign_gateways(
    frame: &mut Frame<'_>,
    call: IThings::assignGatewaysCall,
) -> Result<IThings::assignGatewaysReturn> {
    let thing = owned_non_instance(frame, call.thing)?;
    check_limit(Limit::Gateways, call.gateways.len(), REQUEST_GATEWAYS_MAX)?;
    let mut sorted = call.gateways.clone();
    sorted.sort_unstable();
    sorted.dedup();
    if sorted.len() != call.gateways.len() {
        return Err(custom(&IThings::DuplicateGateway {}));
    }
    write_accounts(frame, offset(thing.slot, GATEWAYS), &call.gateways)?;
    frame.emit(THINGS_ADDRESS, &IThings::GatewaysAssigned { thing: call.thing, gateways: call.gateways })?;
    changes::reconfigured(frame, call.thing, &thing)?;
    Ok(IThings::assignGatewaysReturn {})
}

pub(super) fn set_min_trust_level(
    frame: &mut Frame<'_>,
    call: IThings::setMinTrustLevelCall,
) -> Result<IThings::setMinTrustLevelReturn> {
    let mut thing = owned_non_instance(frame, call.thing)?;
    thing.set_min_trust_level(frame, call.minimum)?;
    frame.emit(THINGS_ADDRESS, &IThings::MinTrustLevelSet { thing: call.thing, minimum: call.minimum })?;
    changes::reconfigured(frame, call.thing, &thing)?;
    Ok(IThings::setMinTrustLevelReturn {})
}

pub(super) fn trust_level_of(frame: &mut Frame<'_>, call: IThings::minTrustLevelOfCall) -> Result<TrustLevel> {
    Ok(Thing::load_any(frame, call.thing)?.trust_level())
}

pub(super) fn thing_of(frame: &mut Frame<'_>, call: IThings::thingOfCall) -> Result<IThings::thingOfReturn> {
    let thing = Thing::load_any(frame, call.thing)?;
    let (id, description) = thing.id_and_description(frame)?;
    Ok(IThings::thingOfReturn {
        id,
        owner: thing.owner(),
        generation: thing.generation(),
        keyType: thing.key_type(),
        key: frame.load_bytes(THINGS_ADDRESS, offset(thing.slot, KEY))?.into(),
        description,
    })
}

pub(super) fn gateways_of(frame: &mut Frame<'_>, call: IThings::gatewaysOfCall) -> Result<Vec<Address>> {
    Thing::load_any(frame, call.thing)?.gateways(frame)
}
