//! Fleets, whose instances share one Thing Model and differ in the values of its variables. See `entry.rs` for the
//! storage layout.
use super::{
    FLEET_COUNT, FLEETS, IThings, Result, TrustLevel, custom,
    entry::{ENROLLMENT_QUOTA, EntryKind, FLEET_NUMBER, PREFIX, Thing},
    names::{self, Named, OwnerFleets},
    registry,
    transfers::Offer,
    triggers::changes,
};
use crate::{
    Frame, PrecompileError,
    error::{check_limit, not_authorized},
    slots::{offset, word},
};
use alloy_primitives::{B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IPrecompile::Limit, fleet};

pub(super) fn register(frame: &mut Frame<'_>, call: IThings::registerFleetCall) -> Result<B256> {
    let owner = frame.call().caller;
    registry::check_registration(frame, &call.id)?;
    let Named { name, thing: mut entry } = names::vacant(frame, owner, &call.id)?;
    OwnerFleets::load(frame, owner)?.add(frame, name)?;
    registry::check_model(frame, &call.id, &call.model)?;
    let number = frame.load(THINGS_ADDRESS, FLEET_COUNT)?.saturating_add(U256::ONE);
    frame.store(THINGS_ADDRESS, FLEET_COUNT, number)?;
    let numbered = frame.mapping_of(FLEETS, number)?;
    frame.store(THINGS_ADDRESS, numbered, word(name))?;
    frame.store(THINGS_ADDRESS, offset(entry.slot, FLEET_NUMBER), number)?;
    entry.register(frame, EntryKind::Fleet, IThings::KeyType::None, owner, &call.id)?;
    entry.set_description(frame, &call.model)?;
    entry.set_owned_since(frame)?;
    let generation = entry.generation();
    frame.emit(THINGS_ADDRESS, &IThings::ThingRegistered { thing: name, owner, id: call.id, generation })?;
    Ok(name)
}

pub(super) fn load(frame: &mut Frame<'_>, name: B256) -> Result<Thing> {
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
    check_limit(Limit::IdPrefixBytes, call.prefix.len(), frame.rules().limits.thing_id_bytes_max)?;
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
    let quota = match registry::may_register(frame, entry.owner())? && !Offer::load(frame, &entry)?.is_pending() {
        true => frame.load(THINGS_ADDRESS, offset(entry.slot, ENROLLMENT_QUOTA))?.saturating_to(),
        false => 0,
    };
    let prefix = frame.load_bytes(THINGS_ADDRESS, offset(entry.slot, PREFIX))?;
    Ok(IThings::enrollmentQuotaOfReturn { quota, prefix: String::from_utf8(prefix).unwrap_or_default() })
}

pub(super) fn enroll(frame: &mut Frame<'_>, call: IThings::enrollCall) -> Result<Vec<B256>> {
    check_limit(Limit::BatchItems, call.instances.len(), frame.rules().limits.enroll_instances_max)?;
    let entry = load(frame, call.fleet)?;
    Offer::load(frame, &entry)?.check_not_pending()?;
    let caller = frame.call().caller;
    if caller == entry.owner() && registry::may_register(frame, caller)? {
        let template = Template::load(frame, call.fleet, entry)?;
        let enroll = |values: &Vec<String>| {
            let instance = template.instance(frame, values)?;
            template.enroll(frame, instance)
        };
        return call.instances.iter().map(enroll).collect();
    }
    let gateways = entry.gateways(frame)?;
    if !gateways.contains(&caller) {
        return Err(not_authorized(caller));
    }
    if gateways.len() > 1 && entry.trust_level() != TrustLevel::Gateway {
        return Err(custom(&IThings::QuorumRequired { thing: call.fleet }));
    }
    let mut enrollment = GatewayEnrollment::load(frame, call.fleet, entry)?;
    let admit = |values: &Vec<String>| {
        let instance = enrollment.instance(frame, values)?;
        Ok(enrollment.admit(frame, instance)?.unwrap_or_default())
    };
    call.instances.iter().map(admit).collect()
}

pub(super) fn instances_of(frame: &mut Frame<'_>, call: IThings::instancesOfCall) -> Result<Vec<IThings::Instance>> {
    check_limit(Limit::BatchItems, call.things.len(), frame.rules().limits.batch_messages_max)?;
    let instance = |name| {
        let entry = Thing::at(frame, name)?;
        let fleet = entry.fleet();
        let values = if fleet.is_some() && entry.is_registered() { entry.values(frame)? } else { Vec::new() };
        Ok(IThings::Instance { fleet: fleet.unwrap_or_default(), values })
    };
    call.things.into_iter().map(instance).collect()
}

/// The parts of a fleet from which its instances are derived.
struct Template {
    name: B256,
    entry: Thing,
    id: String,
    variables: Vec<String>,
}

/// An instance with valid values, which may not be enrolled yet.
pub(super) struct Candidate<'a> {
    pub(super) id: String,
    name: B256,
    entry: Thing,
    values: &'a [String],
}

impl Template {
    fn load(frame: &mut Frame<'_>, name: B256, entry: Thing) -> Result<Self> {
        let id = entry.id(frame)?;
        let model = entry.model(frame)?;
        let variables = fleet::variables(&id, &model).into_iter().map(str::to_owned).collect();
        Ok(Self { name, entry, id, variables })
    }

    fn instance<'a>(&self, frame: &mut Frame<'_>, values: &'a [String]) -> Result<Candidate<'a>> {
        frame.charge(frame.rules().gas.instance)?;
        let invalid = |reason: String| PrecompileError::with_diagnostic(&IThings::InvalidInstance {}, reason);
        if values.len() != self.variables.len() {
            return Err(invalid(format!("an instance needs one value for each of {}", self.variables.join(", "))));
        }
        let named: Vec<_> = self.variables.iter().zip(values).collect();
        let id = fleet::instance_id_with(&self.id, &named, &frame.rules().limits).map_err(invalid)?;
        let name = fleet::instance_name(self.name, &id);
        Ok(Candidate { id, name, entry: Thing::at(frame, name)?, values })
    }

    /// Enrolls an instance or changes its values, and returns its name.
    fn enroll(&self, frame: &mut Frame<'_>, candidate: Candidate<'_>) -> Result<B256> {
        let Candidate { id, name, entry: mut instance, values } = candidate;
        let is_changed = instance.is_registered() && instance.values(frame)? != values;
        if is_changed {
            instance.check_unlocked(frame)?;
        } else if !instance.is_registered() {
            instance.join(frame, &self.entry)?;
            let owner = self.entry.owner();
            let generation = instance.generation();
            frame.emit(THINGS_ADDRESS, &IThings::ThingRegistered { thing: name, owner, id, generation })?;
        }
        instance.set_values(frame, name, values)?;
        frame.emit(THINGS_ADDRESS, &IThings::Enrolled { thing: name, fleet: self.name })?;
        if is_changed {
            changes::reconfigured(frame, name, &instance)?;
        }
        Ok(name)
    }
}

/// Enrolls new devices within the enrollment quota, on behalf of enough of the fleet's gateways.
pub(super) struct GatewayEnrollment {
    template: Template,
    rule: IThings::enrollmentQuotaOfReturn,
}

impl GatewayEnrollment {
    pub(super) fn load(frame: &mut Frame<'_>, fleet: B256, entry: Thing) -> Result<Self> {
        let rule = enrollment_quota_of(frame, IThings::enrollmentQuotaOfCall { fleet })?;
        Ok(Self { template: Template::load(frame, fleet, entry)?, rule })
    }

    /// Derives an instance from its values, or reverts if they are invalid.
    pub(super) fn instance<'a>(&self, frame: &mut Frame<'_>, values: &'a [String]) -> Result<Candidate<'a>> {
        self.template.instance(frame, values)
    }

    /// Enrolls an instance and returns its name. Returns `None` if it has been enrolled before, or the quota or the
    /// prefix excludes it.
    pub(super) fn admit(&mut self, frame: &mut Frame<'_>, candidate: Candidate<'_>) -> Result<Option<B256>> {
        let is_eligible = candidate.entry.fleet().is_none() && candidate.id.starts_with(&self.rule.prefix);
        let Some(left) = self.rule.quota.checked_sub(1).filter(|_| is_eligible) else { return Ok(None) };
        self.rule.quota = left;
        frame.store(THINGS_ADDRESS, offset(self.template.entry.slot, ENROLLMENT_QUOTA), U256::from(left))?;
        self.template.enroll(frame, candidate).map(Some)
    }
}
