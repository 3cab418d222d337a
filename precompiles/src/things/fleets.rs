//! Fleets, whose instances share one Thing Model and differ in the values of its variables. See `entry.rs` for the
//! storage layout.
use super::{
    FLEET_COUNT, FLEETS, IThings, Result, TrustLevel, custom,
    entry::{ENROLLMENT_QUOTA, EntryKind, FLEET_NUMBER, PREFIX, Thing, VOTES},
    quorum, registry,
    triggers::changes,
};
use crate::{
    Frame, PrecompileError,
    error::{check_limit, not_authorized},
    slots::{offset, word},
};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::{BATCH_MESSAGES_MAX, ENROLL_INSTANCES_MAX, THING_ID_BYTES_MAX, THINGS_ADDRESS};
use pervade_contracts::{IPrecompile::Limit, fleet};

/// The gas for validating an instance's values, and for building and hashing its ID.
const INSTANCE_GAS: u64 = 3_000;

pub(super) fn register(frame: &mut Frame<'_>, call: IThings::registerFleetCall) -> Result<B256> {
    let owner = frame.call().caller;
    registry::check_registration(frame, &call.id)?;
    let name = registry::name(frame, IThings::KeyType::None, &call.id, owner)?;
    let mut entry = Thing::at(frame, name)?;
    if entry.is_registered() || !entry.is_free_for(owner) {
        return Err(not_authorized(owner));
    }
    registry::check_model(frame, &call.id, &call.model)?;
    let number = frame.load(THINGS_ADDRESS, FLEET_COUNT)?.saturating_add(U256::ONE);
    frame.store(THINGS_ADDRESS, FLEET_COUNT, number)?;
    let numbered = frame.mapping_of(FLEETS, number)?;
    frame.store(THINGS_ADDRESS, numbered, word(name))?;
    frame.store(THINGS_ADDRESS, offset(entry.slot, FLEET_NUMBER), number)?;
    entry.register(frame, EntryKind::Fleet, IThings::KeyType::None, owner, &call.id)?;
    entry.set_description(frame, &call.model)?;
    let generation = entry.generation();
    frame.emit(THINGS_ADDRESS, &IThings::ThingRegistered { thing: name, owner, id: call.id, generation })?;
    Ok(name)
}

fn load(frame: &mut Frame<'_>, name: B256) -> Result<Thing> {
    let entry = Thing::load_any(frame, name)?;
    if entry.kind() != EntryKind::Fleet {
        return Err(custom(&IThings::NotFleet { thing: name }));
    }
    Ok(entry)
}

pub(super) fn set_enrollment_quota(
    frame: &mut Frame<'_>,
    call: IThings::setEnrollmentQuotaCall,
) -> Result<IThings::setEnrollmentQuotaReturn> {
    let entry = load(frame, call.fleet)?;
    entry.check_owner(frame)?;
    check_limit(Limit::IdPrefixBytes, call.prefix.len(), THING_ID_BYTES_MAX)?;
    frame.store(THINGS_ADDRESS, offset(entry.slot, ENROLLMENT_QUOTA), U256::from(call.quota))?;
    frame.store_bytes(THINGS_ADDRESS, offset(entry.slot, PREFIX), call.prefix.as_bytes())?;
    frame.emit(
        THINGS_ADDRESS,
        &IThings::EnrollmentQuotaSet { fleet: call.fleet, quota: call.quota, prefix: call.prefix },
    )?;
    Ok(IThings::setEnrollmentQuotaReturn {})
}

pub(super) fn enrollment_quota_of(
    frame: &mut Frame<'_>,
    call: IThings::enrollmentQuotaOfCall,
) -> Result<IThings::enrollmentQuotaOfReturn> {
    let entry = load(frame, call.fleet)?;
    let quota = match registry::may_register(frame, entry.owner())? {
        true => frame.load(THINGS_ADDRESS, offset(entry.slot, ENROLLMENT_QUOTA))?.saturating_to(),
        false => 0,
    };
    let prefix = frame.load_bytes(THINGS_ADDRESS, offset(entry.slot, PREFIX))?;
    Ok(IThings::enrollmentQuotaOfReturn { quota, prefix: String::from_utf8(prefix).unwrap_or_default() })
}

pub(super) fn enroll(frame: &mut Frame<'_>, call: IThings::enrollCall) -> Result<Vec<B256>> {
    check_limit(Limit::BatchItems, call.instances.len(), ENROLL_INSTANCES_MAX)?;
    let entry = load(frame, call.fleet)?;
    let (caller, owner) = (frame.call().caller, entry.owner());
    let mut enrollment = match caller == owner && registry::may_register(frame, owner)? {
        true => None,
        false => Some(GatewayEnrollment::load(frame, call.fleet, &entry, caller)?),
    };
    let (fleet_id, model) = (entry.id(frame)?, entry.model(frame)?);
    let variables = fleet::variables(&fleet_id, &model);
    let mut names = Vec::with_capacity(call.instances.len());
    for values in &call.instances {
        frame.charge(INSTANCE_GAS)?;
        let invalid = |reason: String| PrecompileError::with_diagnostic(&IThings::InvalidInstance {}, reason);
        if values.len() != variables.len() {
            return Err(invalid(format!("an instance needs one value for each of {}", variables.join(", "))));
        }
        let named: Vec<_> = variables.iter().copied().zip(values.iter().map(String::as_str)).collect();
        let id = fleet::instance_id(&fleet_id, &named).map_err(invalid)?;
        let name = fleet::instance_name(call.fleet, &id);
        let mut instance = Thing::at(frame, name)?;
        if let Some(enrollment) = &mut enrollment
            && (instance.fleet().is_some() || !enrollment.admits(frame, &entry, &id, values)?)
        {
            names.push(B256::ZERO);
            continue;
        }
        let is_changed = instance.is_registered() && instance.values(frame)? != *values;
        if is_changed {
            instance.check_unlocked(frame)?;
        } else if !instance.is_registered() {
            instance.join(frame, &entry)?;
            let generation = instance.generation();
            frame.emit(THINGS_ADDRESS, &IThings::ThingRegistered { thing: name, owner, id, generation })?;
        }
        instance.set_values(frame, name, values)?;
        frame.emit(THINGS_ADDRESS, &IThings::Enrolled { thing: name, fleet: call.fleet })?;
        if is_changed {
            changes::reconfigured(frame, name, &instance)?;
        }
        names.push(name);
    }
    Ok(names)
}

pub(super) fn instances_of(frame: &mut Frame<'_>, call: IThings::instancesOfCall) -> Result<Vec<IThings::Instance>> {
    check_limit(Limit::BatchItems, call.things.len(), BATCH_MESSAGES_MAX)?;
    let instance = |name| {
        let entry = Thing::at(frame, name)?;
        let fleet = entry.fleet();
        let values = if fleet.is_some() && entry.is_registered() { entry.values(frame)? } else { Vec::new() };
        Ok(IThings::Instance { fleet: fleet.unwrap_or_default(), values })
    };
    call.things.into_iter().map(instance).collect()
}

/// The enrollment quota as it applies to a call from one of the fleet's gateways.
struct GatewayEnrollment {
    rule: IThings::enrollmentQuotaOfReturn,
    gateway: quorum::Voter,
}

impl GatewayEnrollment {
    fn load(frame: &mut Frame<'_>, fleet: B256, entry: &Thing, caller: Address) -> Result<Self> {
        let gateways = entry.gateways(frame)?;
        let gateway = quorum::Voter::among(frame, &gateways)?;
        let gateway = gateway.ok_or_else(|| not_authorized(caller))?;
        Ok(Self { rule: enrollment_quota_of(frame, IThings::enrollmentQuotaOfCall { fleet })?, gateway })
    }

    /// Records the gateway's vote for a new device. Uses up one unit of the quota and returns `true` if the device can
    /// be enrolled.
    fn admits(&mut self, frame: &mut Frame<'_>, entry: &Thing, id: &str, values: &[String]) -> Result<bool> {
        let Some(left) = self.rule.quota.checked_sub(1).filter(|_| id.starts_with(&self.rule.prefix)) else {
            return Ok(false);
        };
        if entry.trust_level() != TrustLevel::Gateway && self.gateway.quorum > 1 {
            let device = frame.keccak(&(entry.generation(), self.gateway.list, values).abi_encode_params())?;
            let slot = frame.mapping(offset(entry.slot, VOTES), device)?;
            let voters = frame.load(THINGS_ADDRESS, slot)?.saturating_to::<u64>() | self.gateway.bit;
            let is_enough = voters.count_ones() >= self.gateway.quorum;
            frame.store(THINGS_ADDRESS, slot, if is_enough { U256::ZERO } else { U256::from(voters) })?;
            if !is_enough {
                return Ok(false);
            }
        }
        self.rule.quota = left;
        frame.store(THINGS_ADDRESS, offset(entry.slot, ENROLLMENT_QUOTA), U256::from(left))?;
        Ok(true)
    }
}
