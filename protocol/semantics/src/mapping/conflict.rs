//! Finds different numbers for one subject, property and time.
use super::{DecodedPayload, Mapping, Observation, TimeSource, ValueRejected};
use crate::{
    error::Error,
    json,
    meter::Work,
    model::{Property, ValueKind},
};
use alloy_primitives::B256;
use std::collections::{BTreeMap, BTreeSet};

/// The property, subject and time of an observation.
type ReadingKey = (B256, B256, u64);

fn key(observation: &Observation) -> ReadingKey {
    (observation.property, observation.subject, observation.time_ms)
}

/// Returns two different observations for each key that has them.
fn find<'o>(observations: impl IntoIterator<Item = &'o Observation>) -> BTreeMap<ReadingKey, [&'o Observation; 2]> {
    let mut firsts = BTreeMap::new();
    let mut conflicts = BTreeMap::new();
    for observation in observations {
        let first = *firsts.entry(key(observation)).or_insert(observation);
        if first.number != observation.number {
            conflicts.entry(key(observation)).or_insert([first, observation]);
        }
    }
    conflicts
}

/// Describes one of a property's conflicts, if it has any.
fn describe(conflicts: &BTreeMap<ReadingKey, [&Observation; 2]>, property: &Property) -> Option<String> {
    let (_, pair) = conflicts.range((property.id, B256::ZERO, 0)..).next().filter(|(key, _)| key.0 == property.id)?;
    let [first, second] = pair.map(|it| it.to_value("").get("value").map(json::write).unwrap_or_default());
    Some(format!(
        "{first} and {second} for {} at the same time; select one, or give each its own subject or time",
        property.iri
    ))
}

/// Rejects all conflicting values of counters, because nothing tells which of them is the meter's total.
///
/// # Errors
/// Returns the conflict if its property has a required rule, or an error if the meter is exhausted.
pub(super) fn reject_counters(
    mapping: &Mapping,
    decoded: &mut DecodedPayload,
    work: &mut Work<'_>,
) -> Result<(), Error> {
    if decoded.observations.len() < 2 {
        return Ok(());
    }

    let properties = mapping.model.properties();
    let counters: Vec<_> = properties.iter().filter(|it| it.is_counter).map(|it| it.id).collect();
    // Readings of different times can share a substitute time, and bills do not count them.
    let is_checked = |it: &Observation| it.time_source != TimeSource::Fallback && counters.contains(&it.property);
    let mut checked: Vec<_> = decoded.observations.iter().filter(|it| is_checked(it)).collect();
    if checked.len() < 2 {
        return Ok(());
    }

    work.spend(work.prices.step, checked.len())?;

    // Conflicts are rare, and sorting rules them out for less than it costs to list them.
    checked.sort_unstable_by(|a, b| (a.time_ms, &a.property, &a.subject).cmp(&(b.time_ms, &b.property, &b.subject)));
    if checked.array_windows().all(|[a, b]| a.number == b.number || key(a) != key(b)) {
        return Ok(());
    }

    let conflicts = find(decoded.observations.iter().filter(|it| is_checked(it)));
    for (position, property) in properties.iter().enumerate() {
        let Some(found) = describe(&conflicts, property) else { continue };
        let reason = Error::InvalidValue { needed: "a counter without conflicting values", found };
        if mapping.layers().flat_map(|layer| &layer.rules).any(|rule| rule.required && rule.property == position) {
            return Err(reason);
        }
        decoded.rejected.push(ValueRejected { rule: "/observations".to_owned(), property: property.id, reason });
    }

    let keys: BTreeSet<_> = conflicts.into_keys().collect();
    decoded.observations.retain(|it| !(keys.contains(&key(it)) && is_checked(it)));
    Ok(())
}

/// Describes the conflicts that decoding accepts, because they may be a series of samples.
pub(super) fn remaining(mapping: &Mapping, decoded: &DecodedPayload) -> Vec<String> {
    let conflicts = find(decoded.observations.iter().filter(|it| it.kind == ValueKind::Number));
    mapping.model.properties().iter().filter_map(|property| describe(&conflicts, property)).collect()
}
