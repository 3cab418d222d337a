//! The registry: who a thing is, whose, and who may use it.
//!
//! A thing that is retired and registered again has a new generation; grants, signatures, sequences and triggers of the old
//! one mean nothing any more. Its id stays with its last owner and its last key: nobody has it without the word of one.
use super::{
    IThings, Result, THINGS, Voucher, custom, description,
    entry::{GATEWAYS, KEY, Kind, Thing, write_accounts},
    signatures::{digest_in, key_type, parse_key, signed_by},
};
use crate::{Frame, PrecompileError, governance, slots::offset};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::{
    DESCRIPTION_BYTES_MAX, FLEET_VALUE_BYTES_MAX, FLEET_VARIABLES_MAX, PERMISSION_REGISTER, REQUEST_GATEWAYS_MAX,
    THING_ID_BYTES_MAX, THING_KEY_BYTES_MAX, THINGS_ADDRESS,
};
use pervade_contracts::{Register, Takeover, fleet};
use pervade_evidence::PublicKey;

/// Operations of a grant: read, write, invoke, watch.
const OPERATIONS_ALL: u8 = 0b1111;

/// A thing or a fleet of the caller's.
fn owned(frame: &mut Frame<'_>, id: B256) -> Result<Thing> {
    let thing = Thing::load_any(frame, id)?;
    thing.check_owner(frame)?;
    Ok(thing)
}

/// The same for what an instance has from its fleet.
fn owned_by_itself(frame: &mut Frame<'_>, id: B256) -> Result<Thing> {
    let thing = owned(frame, id)?;
    if thing.kind() == Kind::Instance {
        return Err(PrecompileError::reason("an instance has this from its fleet: change it there"));
    }
    Ok(thing)
}

pub(super) fn exceeded(what: &str, limit: usize) -> PrecompileError {
    custom(&IThings::LimitExceeded { what: what.to_owned(), limit: U256::from(limit) })
}

fn check_description(frame: &mut Frame<'_>, id: &str, text: &[u8]) -> Result<()> {
    if text.len() > DESCRIPTION_BYTES_MAX {
        return Err(exceeded("description", DESCRIPTION_BYTES_MAX));
    }
    frame.charge_words(text.len(), description::CHECK_WORD_GAS)?;
    description::check(id, text).map_err(|reason| custom(&IThings::InvalidDescription { reason }))
}

/// Checks that a Thing Model gives Thing Descriptions, also with the longest values.
pub(super) fn check_model(frame: &mut Frame<'_>, id: &str, model: &[u8]) -> Result<()> {
    if model.len() > DESCRIPTION_BYTES_MAX {
        return Err(exceeded("description", DESCRIPTION_BYTES_MAX));
    }
    frame.charge_words(model.len(), description::CHECK_WORD_GAS)?;
    let invalid = |reason: String| custom(&IThings::InvalidDescription { reason });
    let model = str::from_utf8(model).ok().filter(|model| model.contains(fleet::MODEL_TYPE));
    let model = model.ok_or_else(|| invalid(format!("@type must be {}", fleet::MODEL_TYPE)))?;
    if fleet::split_placeholder(id).is_none_or(|(before, ..)| !before.contains(':')) {
        return Err(invalid("id must be a URI with a placeholder: urn:example:sensor:{{EUI}}".to_owned()));
    }
    let variables = fleet::variables(id, model);
    if variables.len() > FLEET_VARIABLES_MAX {
        return Err(exceeded("variables", FLEET_VARIABLES_MAX));
    }
    let longest = "x".repeat(FLEET_VALUE_BYTES_MAX);
    let all = |value| variables.iter().map(|name| (*name, value)).collect::<Vec<_>>();
    let mut sample = fleet::instance_id(id, &all("x")).map_err(invalid)?;
    sample.push_str(&"x".repeat(THING_ID_BYTES_MAX.saturating_sub(sample.len())));
    let described = fleet::describe(model, (id, &sample), &all(&longest)).map_err(invalid)?;
    check_description(frame, &sample, described.as_bytes())
}

pub(super) fn may_register(frame: &mut Frame<'_>, account: Address) -> Result<bool> {
    let number = frame.call().block_number;
    Ok(governance::permissions_at(frame, account, number)? & PERMISSION_REGISTER != 0)
}

/// Checks that the caller may register something with this id.
pub(super) fn check_registration(frame: &mut Frame<'_>, id: &str) -> Result<()> {
    let caller = frame.call().caller;
    if !may_register(frame, caller)? {
        return Err(custom(&IThings::NotAuthorized { caller }));
    }
    if id.is_empty() || id.len() > THING_ID_BYTES_MAX {
        return Err(exceeded("id", THING_ID_BYTES_MAX));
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
    if thing.is_registered() || thing.kind() != Kind::Single {
        return Err(custom(&IThings::NotAuthorized { caller: owner }));
    }
    check_description(frame, &call.id, &call.description)?;
    let key = checked_key(frame, call.keyType, &call.key)?;
    check_possession(frame, &thing, key.as_ref(), &call)?;
    thing.begin(frame, (Kind::Single, call.keyType), owner, &call.id)?;
    frame.store_bytes(THINGS_ADDRESS, offset(thing.slot, KEY), &call.key)?;
    thing.set_description(frame, &call.description)?;
    let generation = thing.generation();
    frame.emit(THINGS_ADDRESS, &IThings::ThingRegistered { thing: id, owner, id: call.id, generation })?;
    Ok(id)
}

/// What names a thing on the chain. Nobody can prove that an id without a key is his, so it stands below the account that
/// registers it: `keccak256(abi.encode(owner, id))`, where nobody else can.
pub(super) fn name(frame: &mut Frame<'_>, key_type: IThings::KeyType, id: &str, owner: Address) -> Result<B256> {
    match key_type {
        IThings::KeyType::None => frame.keccak(&(owner, id.to_owned()).abi_encode_params()),
        _ => frame.keccak(id.as_bytes()),
    }
}

/// The name of the retired thing without a key that is to come back: its last owner gives it in place of a signature, since it
/// stands below the first owner.
fn retired_name(call: &IThings::registerCall) -> Option<B256> {
    if call.keyType == IThings::KeyType::None { B256::try_from(&call.possession[..]).ok() } else { None }
}

/// The thing whose description a slot names, if it is registered now. `None` also for one without a key that its first owner has
/// given away: its name does not follow from the state.
pub(super) fn described_at(frame: &mut Frame<'_>, description: U256) -> Result<Option<B256>> {
    let Some(thing) = Thing::with_description_at(frame, description)? else { return Ok(None) };
    let name = match thing.kind() {
        Kind::Instance => thing.instance_name(frame)?,
        _ => {
            let id = thing.id(frame)?;
            name(frame, thing.key_type(), &id, thing.owner())?
        }
    };
    Ok((frame.mapping(THINGS, name)? == thing.slot).then_some(name))
}

/// Whether the thing's key lets the caller have it, and, if it was retired, its last owner or key.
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
            return Err(custom(&IThings::NotAuthorized { caller: owner }));
        }
        // A name that is given must be that of a thing with this id: others are not his to choose.
        let is_his = match retired_name(call) {
            Some(_) => last > 0 && thing.id(frame)? == call.id,
            None => call.possession.is_empty(),
        };
        return if is_his { Ok(()) } else { Err(custom(&IThings::InvalidProof {})) };
    };
    frame.charge_words(call.id.len(), crate::prices::KECCAK_WORD_GAS)?;
    let digest = if is_free {
        digest_in(frame, &Register { id: call.id.clone(), owner })?
    } else {
        // Whoever had it once could show an old signature again: this one names the generation.
        let last_key = frame.load_bytes(THINGS_ADDRESS, offset(thing.slot, KEY))?;
        if !call.key.iter().eq(&last_key) || thing.key_type() != call.keyType {
            return Err(custom(&IThings::NotAuthorized { caller: owner }));
        }
        digest_in(frame, &Takeover { id: call.id.clone(), owner, generation: last.saturating_add(1) })?
    };
    match signed_by(frame, key, digest, &call.possession)? {
        true => Ok(()),
        false => Err(custom(&IThings::InvalidProof {})),
    }
}

/// A key as it is stated; `None` for a thing without one.
fn checked_key(frame: &mut Frame<'_>, kind: IThings::KeyType, key: &[u8]) -> Result<Option<PublicKey>> {
    if key.len() > THING_KEY_BYTES_MAX {
        return Err(exceeded("key", THING_KEY_BYTES_MAX));
    }
    if kind == IThings::KeyType::None && key.is_empty() {
        return Ok(None);
    }
    let kind = key_type(kind)?;
    parse_key(frame, kind, key)?.map(Some).ok_or_else(|| custom(&IThings::InvalidProof {}))
}

pub(super) fn update(frame: &mut Frame<'_>, call: IThings::updateCall) -> Result<IThings::updateReturn> {
    let thing = owned_by_itself(frame, call.thing)?;
    let id = thing.id(frame)?;
    if thing.kind() == Kind::Fleet {
        check_model(frame, &id, &call.description)?;
        let (before, after) = (thing.model(frame)?, String::from_utf8_lossy(&call.description));
        let variables = fleet::variables(&id, &before);
        if variables != fleet::variables(&id, &after) {
            let reason = format!("the variables must stay those that the instances have: {}", variables.join(", "));
            return Err(custom(&IThings::InvalidDescription { reason }));
        }
    } else {
        check_description(frame, &id, &call.description)?;
    }
    let hash = thing.set_description(frame, &call.description)?;
    frame.emit(THINGS_ADDRESS, &IThings::ThingUpdated { thing: call.thing, descriptionHash: hash })?;
    Ok(IThings::updateReturn {})
}

pub(super) fn rotate_key(frame: &mut Frame<'_>, call: IThings::rotateKeyCall) -> Result<IThings::rotateKeyReturn> {
    let mut thing = Thing::load(frame, call.thing)?;
    thing.check_owner(frame)?;
    checked_key(frame, call.keyType, &call.key)?;
    thing.set_key_type(frame, call.keyType)?;
    frame.store_bytes(THINGS_ADDRESS, offset(thing.slot, KEY), &call.key)?;
    let event = IThings::KeyRotated { thing: call.thing, keyType: call.keyType, key: call.key };
    frame.emit(THINGS_ADDRESS, &event)?;
    Ok(IThings::rotateKeyReturn {})
}

pub(super) fn transfer(
    frame: &mut Frame<'_>,
    call: IThings::transferThingCall,
) -> Result<IThings::transferThingReturn> {
    let mut thing = owned_by_itself(frame, call.thing)?;
    thing.set_owner(frame, call.owner)?;
    frame.emit(THINGS_ADDRESS, &IThings::ThingTransferred { thing: call.thing, owner: call.owner })?;
    Ok(IThings::transferThingReturn {})
}

pub(super) fn retire(frame: &mut Frame<'_>, call: IThings::retireCall) -> Result<IThings::retireReturn> {
    owned(frame, call.thing)?.retire(frame)?;
    frame.emit(THINGS_ADDRESS, &IThings::ThingRetired { thing: call.thing })?;
    Ok(IThings::retireReturn {})
}

pub(super) fn assign_gateways(
    frame: &mut Frame<'_>,
    call: IThings::assignGatewaysCall,
) -> Result<IThings::assignGatewaysReturn> {
    let thing = owned_by_itself(frame, call.thing)?;
    if call.gateways.len() > REQUEST_GATEWAYS_MAX {
        return Err(exceeded("gateways", REQUEST_GATEWAYS_MAX));
    }
    let mut sorted = call.gateways.clone();
    sorted.sort_unstable();
    sorted.dedup();
    if sorted.len() != call.gateways.len() {
        return Err(PrecompileError::reason("a gateway is named twice"));
    }
    write_accounts(frame, offset(thing.slot, GATEWAYS), &call.gateways)?;
    frame.emit(THINGS_ADDRESS, &IThings::GatewaysAssigned { thing: call.thing, gateways: call.gateways })?;
    Ok(IThings::assignGatewaysReturn {})
}

pub(super) fn set_voucher(frame: &mut Frame<'_>, call: IThings::setVoucherCall) -> Result<IThings::setVoucherReturn> {
    let mut thing = owned_by_itself(frame, call.thing)?;
    thing.set_voucher(frame, call.least)?;
    frame.emit(THINGS_ADDRESS, &IThings::VoucherSet { thing: call.thing, least: call.least })?;
    Ok(IThings::setVoucherReturn {})
}

pub(super) fn voucher_of(frame: &mut Frame<'_>, call: IThings::voucherOfCall) -> Result<Voucher> {
    Ok(Thing::load_any(frame, call.thing)?.voucher())
}

pub(super) fn grant(frame: &mut Frame<'_>, call: IThings::grantCall) -> Result<IThings::grantReturn> {
    let thing = owned(frame, call.thing)?;
    if call.operations & !OPERATIONS_ALL != 0 {
        return Err(exceeded("operations", usize::from(OPERATIONS_ALL)));
    }
    thing.set_grant(frame, call.consumer, (call.operations, call.expiry))?;
    let IThings::grantCall { thing, consumer, operations, expiry } = call;
    frame.emit(THINGS_ADDRESS, &IThings::Granted { thing, consumer, operations, expiry })?;
    Ok(IThings::grantReturn {})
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

pub(super) fn grant_of(frame: &mut Frame<'_>, call: IThings::grantOfCall) -> Result<IThings::grantOfReturn> {
    let (operations, expiry) = Thing::load_any(frame, call.thing)?.grant(frame, call.consumer)?;
    Ok(IThings::grantOfReturn { operations, expiry })
}
