//! The registry of things, with their keys, owners and gateways.
//!
//! Registering a retired thing again starts a new generation, which invalidates the grants, signatures, sequence
//! numbers, requests and triggers of the old one. Only its last owner can do that.
use super::{
    IThings, Result, TrustLevel, custom, description,
    entry::{EntryKind, GATEWAYS, Thing, write_accounts},
    names::{self, Named, OwnerFleets},
    private::{StreamRecord, record_assignment},
    signatures::{digest_in, key_type, parse_key, signed_by},
    transfers::Offer,
    triggers::changes,
};
use crate::{
    Frame, PrecompileError,
    error::{check_limit, limit_exceeded, not_authorized},
    governance,
    slots::offset,
};
use alloy_primitives::{Address, B256};
use pervade_attestation::PublicKey;
use pervade_chainspec::params::{PERMISSION_REGISTER, THINGS_ADDRESS};
use pervade_contracts::{IPrecompile::Limit, IPrivateStreams, Register, fleet};

/// Loads a thing or fleet that the caller owns.
pub(super) fn owned(frame: &mut Frame<'_>, id: B256) -> Result<Thing> {
    let thing = Thing::load_any(frame, id)?;
    thing.check_owner(frame)?;
    Ok(thing)
}

/// Loads a single thing or fleet that the caller owns, in order to change a setting that instances inherit. Reverts
/// if a binding grant forbids that.
pub(super) fn owned_non_instance(frame: &mut Frame<'_>, id: B256) -> Result<Thing> {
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
    check_limit(Limit::DescriptionBytes, text.len(), frame.rules().limits.description_bytes_max)?;
    description::charge(frame, text)?;
    description::check_with(id, text, frame.rules()).map_err(invalid_description)
}

/// Validates that a Thing Model yields valid Thing Descriptions, even with the longest possible values.
pub(super) fn check_model(frame: &mut Frame<'_>, id: &str, model: &[u8]) -> Result<()> {
    check_limit(Limit::DescriptionBytes, model.len(), frame.rules().limits.description_bytes_max)?;
    description::charge(frame, model)?;
    let model = str::from_utf8(model).ok().filter(|model| model.contains(fleet::MODEL_TYPE));
    let model = model.ok_or_else(|| invalid_description(format!("@type must be {}", fleet::MODEL_TYPE)))?;
    if fleet::split_placeholder(id).is_none_or(|(before, ..)| !before.contains(':')) {
        return Err(invalid_description("id must be a URI with a placeholder: urn:example:sensor:{{EUI}}".to_owned()));
    }
    let variables = fleet::variables(id, model);
    check_limit(Limit::FleetVariables, variables.len(), frame.rules().limits.fleet_variables_max)?;
    let longest = "x".repeat(frame.rules().limits.fleet_value_bytes_max);
    let all = |value| variables.iter().map(|name| (*name, value)).collect::<Vec<_>>();
    let mut sample = fleet::instance_id_with(id, &all("x"), &frame.rules().limits).map_err(invalid_description)?;
    sample.push_str(&"x".repeat(frame.rules().limits.thing_id_bytes_max.saturating_sub(sample.len())));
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
    if id.is_empty() || id.len() > frame.rules().limits.thing_id_bytes_max {
        return Err(limit_exceeded(Limit::IdBytes, frame.rules().limits.thing_id_bytes_max));
    }
    Ok(())
}

pub(super) fn register(frame: &mut Frame<'_>, call: IThings::registerCall) -> Result<B256> {
    let owner = frame.call().caller;
    check_registration(frame, &call.id)?;
    let Named { name: id, mut thing } = names::vacant(frame, owner, &call.id)?;
    check_description(frame, &call.id, &call.description)?;
    let key = checked_key(frame, call.keyType, &call.key)?;
    check_possession(frame, key.as_ref(), &call)?;
    thing.register(frame, EntryKind::Single, call.keyType, owner, &call.id)?;
    thing.set_key(frame, call.keyType, &call.key)?;
    thing.set_description(frame, &call.description)?;
    thing.set_owned_since(frame)?;
    let generation = thing.generation();
    frame.emit(THINGS_ADDRESS, &IThings::ThingRegistered { thing: id, owner, id: call.id, generation })?;
    Ok(id)
}

/// Checks that the thing's key, if it has one, authorizes the caller to register it.
fn check_possession(frame: &mut Frame<'_>, key: Option<&PublicKey>, call: &IThings::registerCall) -> Result<()> {
    // A meter signs nothing but its records.
    let is_valid = match key.filter(|key| key.meter_mapping().is_none()) {
        None => call.possession.is_empty(),
        Some(key) => {
            frame.charge_words(call.id.len(), frame.rules().gas.keccak_word)?;
            let signed = Register { id: call.id.clone(), owner: frame.call().caller };
            let digest = digest_in(frame, &signed)?;
            signed_by(frame, key, digest, &call.possession)?
        }
    };
    if is_valid { Ok(()) } else { Err(custom(&IThings::InvalidProof {})) }
}

/// Validates and parses a public key. Returns `None` for a thing without a key.
fn checked_key(frame: &mut Frame<'_>, kind: IThings::KeyType, key: &[u8]) -> Result<Option<PublicKey>> {
    if key.len() != PublicKey::METER_KEY_BYTES {
        check_limit(Limit::KeyBytes, key.len(), frame.rules().limits.thing_key_bytes_max)?;
    }
    if kind == IThings::KeyType::None && key.is_empty() {
        return Ok(None);
    }
    let kind = key_type(kind)?;
    parse_key(frame, kind, key)?.map(Some).ok_or_else(|| custom(&IThings::InvalidProof {}))
}

/// Validates a new Thing Description for a single thing, or a new Thing Model for a fleet.
pub(super) fn check_replacement(frame: &mut Frame<'_>, thing: &Thing, id: &str, description: &[u8]) -> Result<()> {
    if thing.kind() != EntryKind::Fleet {
        return check_description(frame, id, description);
    }
    check_model(frame, id, description)?;
    let before = thing.model(frame)?;
    let after = String::from_utf8_lossy(description);
    let variables = fleet::variables(id, &before);
    if variables != fleet::variables(id, &after) {
        let reason = format!("the variables of a fleet cannot change; they are {}", variables.join(", "));
        return Err(invalid_description(reason));
    }
    Ok(())
}

pub(super) fn update(frame: &mut Frame<'_>, call: IThings::updateCall) -> Result<IThings::updateReturn> {
    let thing = owned_non_instance(frame, call.thing)?;
    thing.check_public(call.thing)?;
    let id = thing.id(frame)?;
    check_replacement(frame, &thing, &id, &call.description)?;
    let hash = thing.set_description(frame, &call.description)?;
    frame.emit(THINGS_ADDRESS, &IThings::ThingUpdated { thing: call.thing, descriptionHash: hash })?;
    changes::reconfigured(frame, call.thing, &thing)?;
    Ok(IThings::updateReturn {})
}

pub(super) fn rotate_key(frame: &mut Frame<'_>, call: IThings::rotateKeyCall) -> Result<IThings::rotateKeyReturn> {
    let mut thing = Thing::load(frame, call.thing)?;
    thing.check_owner(frame)?;
    thing.check_unlocked(frame)?;
    thing.check_public(call.thing)?;
    checked_key(frame, call.keyType, &call.key)?;
    thing.set_key(frame, call.keyType, &call.key)?;
    let event = IThings::KeyRotated { thing: call.thing, keyType: call.keyType, key: call.key };
    frame.emit(THINGS_ADDRESS, &event)?;
    changes::reconfigured(frame, call.thing, &thing)?;
    Ok(IThings::rotateKeyReturn {})
}

pub(super) fn retire(frame: &mut Frame<'_>, call: IThings::retireCall) -> Result<IThings::retireReturn> {
    let mut thing = owned(frame, call.thing)?;
    thing.check_unlocked(frame)?;
    if thing.kind() == EntryKind::Instance {
        Offer::load(frame, &thing.settings())?.check_not_pending()?;
    }
    if thing.is_private() {
        StreamRecord::load(frame, call.thing)?.check_not_held(frame)?;
    }
    thing.release_locks(frame)?;
    if thing.kind() == EntryKind::Fleet {
        OwnerFleets::load(frame, thing.owner())?.remove(frame, call.thing)?;
    }
    thing.retire(frame)?;
    frame.emit(THINGS_ADDRESS, &IThings::ThingRetired { thing: call.thing })?;
    changes::generation_ended(frame, call.thing, &thing)?;
    Ok(IThings::retireReturn {})
}

/// Checks the gateways of a thing or fleet. A private stream never falls back to the chain's gateways.
pub(super) fn check_gateways(frame: &Frame<'_>, thing: &Thing, gateways: &[Address]) -> Result<()> {
    check_limit(Limit::Gateways, gateways.len(), frame.rules().limits.request_gateways_max)?;
    let mut sorted = gateways.to_vec();
    sorted.sort_unstable();
    sorted.dedup();
    if sorted.len() != gateways.len() {
        return Err(custom(&IThings::DuplicateGateway {}));
    }
    if thing.is_private() && gateways.is_empty() { Err(custom(&IPrivateStreams::GatewayRequired {})) } else { Ok(()) }
}

pub(super) fn assign_gateways(
    frame: &mut Frame<'_>,
    call: IThings::assignGatewaysCall,
) -> Result<IThings::assignGatewaysReturn> {
    let thing = owned_non_instance(frame, call.thing)?;
    check_gateways(frame, &thing, &call.gateways)?;
    if thing.is_private() {
        record_assignment(frame, call.thing, &call.gateways)?;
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
    thing.check_public(call.thing)?;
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
        key: thing.key_bytes(frame)?.into(),
        description,
    })
}

pub(super) fn gateways_of(frame: &mut Frame<'_>, call: IThings::gatewaysOfCall) -> Result<Vec<Address>> {
    Thing::load_any(frame, call.thing)?.gateways(frame)
}
