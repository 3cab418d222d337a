//! Validates the configuration of a trigger, and decides which readings it matches.
use super::{
    cost,
    kinds::{Area, Reading},
    to_ms,
};
use crate::{
    error::limit_exceeded,
    things::{
        CALLBACK_OVERHEAD_GAS_WORST,
        IThings::{self, Trigger, TriggerFault, TriggerKind},
        Result, TrustLevel, custom,
    },
};
use alloy_primitives::{B256, U256};
use pervade_contracts::{IPrecompile::Limit, OFFLINE_MAPPING, Rules};
use pervade_semantics::ValueKind;

/// The number of calls that the deposit pays for: a `Suspended` and an `Ended` notice.
pub(super) const DEPOSIT_CALLS: u64 = 2;

/// Checks a configuration, apart from the things that it names.
pub(super) fn check(config: &Trigger, rules: &Rules) -> Result<()> {
    use TriggerKind::{Colocated, Encountered, Every, Geofence, Silence, Sustained, Threshold};
    let is = |kinds: &[TriggerKind]| kinds.contains(&config.kind);
    let hysteresis_meters = if is(&[Colocated, Geofence]) { config.hysteresis.saturating_to() } else { 0 };
    let limits: [(Limit, u64, u64); 6] = [
        (Limit::CallbackGas, config.actionGas.into(), rules.limits.callback_gas_max.into()),
        (Limit::PendingFirings, config.maxPending.into(), rules.limits.pending_firings_max.into()),
        (Limit::MinReadings, config.minReadings.into(), rules.limits.sustained_readings_max.into()),
        (Limit::RadiusMeters, config.radiusMeters.into(), rules.limits.radius_meters_max.into()),
        (Limit::RadiusMeters, hysteresis_meters, rules.limits.radius_meters_max.into()),
        (Limit::PolygonVertices, config.area.len() as u64, rules.limits.polygon_vertices_max),
    ];
    if let Some((limit, _, maximum)) = limits.into_iter().find(|(_, value, maximum)| value > maximum) {
        return Err(limit_exceeded(limit, maximum));
    }
    let times = [config.startTime, config.endTime, config.duration, config.interval];
    let faults = [
        (TriggerFault::MissingAction, config.actionGas == 0 || config.action.is_zero()),
        (TriggerFault::TimeOutOfRange, times.iter().any(|seconds| *seconds > rules.limits.trigger_seconds_max)),
        (TriggerFault::SameThing, is(&[Colocated, Encountered]) && config.thing == config.otherThing),
        (TriggerFault::MissingInterval, is(&[Every, Colocated]) && config.interval == 0),
        (TriggerFault::MissingProperty, is(&[Threshold, Sustained]) && config.property.is_zero()),
        (TriggerFault::HysteresisTooLarge, config.hysteresis.bit(255)),
        (TriggerFault::MissingDuration, is(&[Silence]) && config.duration == 0),
        (TriggerFault::MissingDuration, is(&[Sustained]) && config.duration == 0 && config.minReadings == 0),
        (TriggerFault::InvalidPeriod, config.endTime != 0 && config.endTime <= config.startTime),
        (TriggerFault::InvalidArea, is(&[Geofence]) && Area::of(config).is_none()),
    ];
    match faults.into_iter().find(|(_, applies)| *applies) {
        Some((fault, _)) => Err(custom(&IThings::InvalidTrigger { fault })),
        None => Ok(()),
    }
}

/// Returns the things or the fleet that a trigger watches.
pub(super) fn things(config: &Trigger) -> Vec<B256> {
    match config.kind {
        TriggerKind::AtTime | TriggerKind::Every => Vec::new(),
        TriggerKind::Colocated | TriggerKind::Encountered => vec![config.thing, config.otherThing],
        _ => vec![config.thing],
    }
}

/// Returns the maximum gas of a system transaction that calls the action.
pub(super) fn call_gas(config: &Trigger) -> u64 {
    CALLBACK_OVERHEAD_GAS_WORST.saturating_add(config.actionGas.into())
}

/// Returns the wei that the deposit reserves for a number of calls.
pub(super) fn deposit(config: &Trigger, calls: u64) -> U256 {
    cost(call_gas(config).saturating_mul(calls), config.maxFeePerGas)
}

/// Returns the number of entries at which the queue is full.
pub(super) fn capacity(config: &Trigger, rules: &Rules) -> u64 {
    match (config.kind, config.maxPending) {
        // A time trigger has at most one firing in its queue, which must not be lost to notices.
        (TriggerKind::AtTime | TriggerKind::Every, _) => u64::MAX,
        (_, 0) => rules.limits.pending_firings_default.into(),
        (_, entries) => entries.into(),
    }
}

/// Returns whether the trigger evaluates each message as one reading, instead of the readings in it.
pub(super) fn matches_messages(config: &Trigger) -> bool {
    matches!(config.kind, TriggerKind::Published | TriggerKind::Silence) && config.property.is_zero()
}

/// Returns whether the time of a property's latest value can stand for the quiet readings before it. That requires that
/// no filter hides a newer reading from the trigger.
pub(super) fn follows_latest_value(config: &Trigger) -> bool {
    config.kind == TriggerKind::Threshold
        && config.mappingId.is_zero()
        && config.minTrustLevel as u8 <= TrustLevel::Gateway as u8
        && config.endTime == 0
}

/// Returns whether another mapping than the trigger's can be a continuation of it, given that mapping's model.
pub(super) fn may_continue(
    rules: &Rules,
    config: &Trigger,
    mapping: B256,
    model: &crate::semantics::ModelLineage,
) -> bool {
    !model.earlier.is_empty() && !passes(config.mappingId, mapping) && rules.features.continued_mappings
}

/// Returns whether a message passes the filters that apply to all of its readings.
pub(super) fn accepts(config: &Trigger, trust_level: TrustLevel, mapping: B256, model: B256) -> bool {
    trust_level as u8 >= config.minTrustLevel as u8
        && passes(config.mappingId, mapping)
        && (config.property.is_zero() || config.model == model)
        && (config.kind != TriggerKind::Silence || mapping != OFFLINE_MAPPING)
}

/// Returns whether a reading has the trigger's subject, property, type and period.
pub(super) fn matches(config: &Trigger, reading: &Reading) -> bool {
    let has_type = match config.kind {
        TriggerKind::Threshold | TriggerKind::Sustained => {
            matches!(reading.kind, ValueKind::Number | ValueKind::Bool)
        }
        TriggerKind::Geofence | TriggerKind::Colocated => reading.kind == ValueKind::Position,
        _ => true,
    };
    has_type
        && passes(config.subject, reading.subject)
        && passes(config.property, reading.property)
        && reading.time_ms >= to_ms(config.startTime)
        && (config.endTime == 0 || reading.time_ms < to_ms(config.endTime))
}

/// Returns whether a value passes a filter. Zero passes every value.
fn passes(filter: B256, value: B256) -> bool {
    filter.is_zero() || filter == value
}
