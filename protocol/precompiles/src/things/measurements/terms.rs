//! Validates the terms of a measurement.
use crate::{
    Frame,
    error::limit_exceeded,
    governance,
    things::{
        IThings::{self, Trigger, TriggerKind},
        Result, custom,
        entry::Thing,
        observations::load_decoder,
        private::StreamRecord,
        signatures::parse_key,
        triggers,
    },
};
use pervade_attestation::{KeyType, PublicKey};
use pervade_contracts::{
    IMeasurements::{InvalidMeasurement, MeasurementFault, MeasurementTerms},
    IPrecompile::Limit,
};
use pervade_semantics::ValueKind;

pub(super) fn require(holds: bool, fault: MeasurementFault) -> Result<()> {
    if holds { Ok(()) } else { Err(custom(&InvalidMeasurement { fault })) }
}

/// Returns the limit and the destination in the form in which triggers compare readings with them.
pub(super) fn condition(terms: &MeasurementTerms) -> Trigger {
    Trigger {
        comparison: terms.comparison,
        threshold: terms.threshold,
        exponent: terms.exponent,
        area: terms.destination.clone(),
        radiusMeters: terms.radiusMeters,
        ..Trigger::new(TriggerKind::Exposure, [0; 4], 0, 0)
    }
}

/// Returns the pinned key, unless it is empty.
pub(super) fn key(frame: &mut Frame<'_>, key_type: IThings::KeyType, bytes: &[u8]) -> Result<Option<PublicKey>> {
    let key = match KeyType::from_index(key_type as u8) {
        Some(key_type) if !bytes.is_empty() => parse_key(frame, key_type, bytes)?,
        _ => None,
    };
    require(key.is_some() || bytes.is_empty(), MeasurementFault::Key).map(|()| key)
}

/// Checks the terms against the current state. Returns the members of the supplier, the customer and the arbiter, which
/// are zero for a public thing.
pub(super) fn check(frame: &mut Frame<'_>, terms: &MeasurementTerms) -> Result<[u32; 3]> {
    check_common(frame, terms)?;
    check_numbers(frame, terms)?;
    check_readings(frame, terms)?;
    let (thing, key) = (Thing::load(frame, terms.thing)?, key(frame, terms.keyType, &terms.key)?);
    if !thing.is_private() {
        require(terms.device.is_zero(), MeasurementFault::Device)?;
        require(key.is_none() || key == thing.key(frame)?, MeasurementFault::Key)?;
        return Ok([0; 3]);
    }
    let settings = StreamRecord::load(frame, terms.thing)?.settings(frame)?;
    require(settings.is_fleet != terms.device.is_zero() && terms.device != terms.thing, MeasurementFault::Device)?;
    members(frame, terms)
}

/// Checks the parties and the deadlines, which totals have too.
pub(super) fn check_common(frame: &Frame<'_>, terms: &MeasurementTerms) -> Result<()> {
    let MeasurementTerms { supplier, customer, .. } = *terms;
    require(!supplier.is_zero() && !customer.is_zero() && supplier != customer, MeasurementFault::Parties)?;
    let maximum = frame.rules().limits.response_seconds_max;
    if terms.graceSeconds.max(terms.responseSeconds) > maximum {
        return Err(limit_exceeded(Limit::ResponseSeconds, maximum));
    }
    require(terms.endTime > frame.call().block_timestamp, MeasurementFault::Period)?;
    require(terms.graceSeconds != 0, MeasurementFault::Deadlines)
}

/// Returns the members of the supplier, the customer and the arbiter for a private stream.
pub(super) fn members(frame: &mut Frame<'_>, terms: &MeasurementTerms) -> Result<[u32; 3]> {
    require(terms.responseSeconds != 0, MeasurementFault::Deadlines)?;
    // The members follow from the accounts that are paid, so the terms cannot let one party speak for the other.
    let mut members = [StreamRecord::load(frame, terms.thing)?.settings(frame)?.member, 0, 0];
    for (index, account) in [(1, terms.customer), (2, terms.arbiter)] {
        let member = governance::acting_member(frame, account)?.unwrap_or_default();
        require(!members.contains(&member), MeasurementFault::Members)?;
        members[index] = member;
    }
    Ok(members)
}

fn check_numbers(frame: &Frame<'_>, terms: &MeasurementTerms) -> Result<()> {
    let (limits, interval) = (&frame.rules().limits, u64::from(terms.interval));
    let sizes: [(Limit, u64, u64); 2] = [
        (Limit::MeasuredSlots, terms.slots(), limits.measured_slots_max),
        (Limit::RadiusMeters, terms.radiusMeters.into(), limits.radius_meters_max.into()),
    ];
    if let Some((limit, _, maximum)) = sizes.into_iter().find(|(_, value, maximum)| value > maximum) {
        return Err(limit_exceeded(limit, maximum));
    }
    let is_period = terms.slots() > 0
        && terms.startTime >= interval
        && terms.endTime.saturating_sub(terms.startTime).is_multiple_of(interval)
        && terms.endTime <= limits.trigger_seconds_max;
    require(is_period, MeasurementFault::Period)?;
    // The last slot is then complete only with a reading after the period.
    let needs_next_reading = !terms.key.is_empty() && terms.destination.is_empty();
    require(!needs_next_reading || terms.graceSeconds >= terms.interval, MeasurementFault::Deadlines)
}

fn check_readings(frame: &mut Frame<'_>, terms: &MeasurementTerms) -> Result<()> {
    let decoder = load_decoder(frame, terms.mappingId)?;
    let properties = || decoder.iter().flat_map(|decoder| decoder.compiled().model().properties());
    let kind = properties().find(|property| property.id == terms.property).map(|property| property.kind);
    require(matches!(kind, Some(ValueKind::Number | ValueKind::Bool)), MeasurementFault::Property)?;
    let is_area = terms.destination.len() as u64 <= frame.rules().limits.polygon_vertices_max
        && properties().filter(|property| property.kind == ValueKind::Position).count() == 1
        && triggers::has_area(&condition(terms));
    require(terms.destination.is_empty() || is_area, MeasurementFault::Destination)
}
