//! Compares the filters of a trigger with what its device can report, and with what it has reported.
use super::{
    problem,
    thing::{Device, MAPPINGS_MAX},
};
use crate::{HistoryError, HistoryStores};
use alloy_primitives::B256;
use pervade_contracts::{
    ISemantics::ValueKind,
    IThings::{Trigger, TriggerKind},
};
use pervade_evm_ext::mapping;
use pervade_rpc_types::{KeyType, Part, Sentence, StageProblem, TrustLevel, sentence};
use pervade_semantics::SemanticModel;
use pervade_storage::{IndexedObservation, ObservationRecord};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of alternatives that a fix lists.
const LISTED_MAX: usize = 12;

/// A device and the mappings that it is known to use.
pub(super) struct Matcher<'a> {
    device: &'a Device,
    mappings: BTreeMap<B256, MappingTarget>,
    stores: &'a HistoryStores,
}

/// The model of a mapping, which takes far less memory than the mapping.
struct MappingTarget {
    model: pervade_evm_ext::ModelLineage,
    definition: SemanticModel,
}

/// Returns whether a trigger evaluates readings, and not whole messages or the time.
pub(super) fn needs_readings(config: &Trigger) -> bool {
    !config.property.is_zero() || matches!(config.kind, TriggerKind::Geofence | TriggerKind::Colocated)
}

fn accepts(config: &Trigger, kind: u8) -> bool {
    match config.kind {
        TriggerKind::Threshold | TriggerKind::Sustained => {
            [ValueKind::Number as u8, ValueKind::Bool as u8].contains(&kind)
        }
        TriggerKind::Geofence | TriggerKind::Colocated => kind == ValueKind::Position as u8,
        _ => true,
    }
}

fn passes(filter: B256, value: B256) -> bool {
    filter.is_zero() || filter == value
}

fn list<T: ToString>(items: impl Iterator<Item = T>) -> Part {
    let distinct: BTreeSet<_> = items.map(|item| item.to_string()).collect();
    Part::text(distinct.into_iter().take(LISTED_MAX).collect::<Vec<_>>().join(", "))
}

fn recreate(reason: impl Into<Sentence>, with: impl Into<Sentence>) -> Option<StageProblem> {
    problem(reason, sentence!("create the trigger again with {}", with.into()))
}

impl<'a> Matcher<'a> {
    pub(super) fn new(stores: &'a HistoryStores, device: &'a Device) -> Result<Self, HistoryError> {
        let used = device.readings.iter().flatten().map(|reading| &reading.record.mapping_id);
        let mut mappings = BTreeMap::new();
        for id in device.mappings.iter().flatten().chain(used).collect::<BTreeSet<_>>().into_iter().take(MAPPINGS_MAX) {
            mappings.extend(mapping(stores.spec(), stores.storage().latest_view(), *id)?.map(|stored| {
                (*id, MappingTarget { model: stored.model, definition: stored.mapping.model().clone() })
            }));
        }
        Ok(Self { device, mappings, stores })
    }

    /// Returns the device's mappings that continue the one which a trigger names.
    pub(super) fn continuations(&self, config: &Trigger) -> Result<BTreeSet<B256>, HistoryError> {
        let load = |id: B256| mapping(self.stores.spec(), self.stores.storage().latest_view(), id);
        let mut found = BTreeSet::new();
        let Some(named) = load(config.mappingId)? else { return Ok(found) };
        for (id, _) in self.mappings.iter().filter(|(_, it)| !it.model.earlier.is_empty()) {
            if load(*id)?.is_some_and(|later| later.mapping.continues(&named.mapping)) {
                found.insert(*id);
            }
        }
        Ok(found)
    }

    /// Returns the reason why no future message of the device can match.
    pub(super) fn mistake(&self, config: &Trigger, continuations: &BTreeSet<B256>) -> Option<StageProblem> {
        let thing = &self.device.thing;
        let wanted = TrustLevel::from_abi(config.minTrustLevel as u8)?;
        let signs = thing.key_type != KeyType::None;
        let best = if thing.trust_level == TrustLevel::Gateway { TrustLevel::Gateway } else { TrustLevel::Quorum };
        let was_reached = self.device.readings.iter().flatten().any(|it| it.record.trust_level >= wanted as u8);
        if !signs && !was_reached && wanted as u8 > best as u8 {
            let reason = format!("it needs the trust level {wanted}, but the thing's messages reach only {best}");
            return recreate(reason, "a lower minTrustLevel, or give the thing a key or a quorum of gateways");
        }

        // A device that signs chooses its mappings. The earlier ones of any other device no longer apply.
        let named = self.device.mappings.as_ref().filter(|named| !signs && !named.is_empty());
        let mut current: Vec<_> =
            self.mappings.iter().filter(|(id, _)| named.is_none_or(|named| named.contains(*id))).collect();
        if current.is_empty() || self.mappings.len() == MAPPINGS_MAX {
            return None;
        }

        // Each step narrows the mappings. It first lists those that remain, to suggest them as the fix.
        let ids = list(current.iter().map(|(id, _)| id));
        current.retain(|(id, _)| passes(config.mappingId, **id) || continuations.contains(*id));
        if current.is_empty() {
            return recreate(
                sentence!("the thing does not use the mapping {}", config.mappingId),
                sentence!("zero or {}", ids),
            );
        }

        let models =
            list(current.iter().map(|(_, stored)| format!("{} ({})", stored.model.id, stored.definition.iri())));
        current.retain(|(_, stored)| config.property.is_zero() || stored.model.includes(config.model));
        if current.is_empty() {
            return recreate(sentence!("the thing does not use the model {}", config.model), models);
        }

        let properties = || current.iter().flat_map(|(_, stored)| stored.definition.properties());
        let selected = || properties().filter(|property| passes(config.property, property.id));
        if selected().next().is_none() {
            let with = sentence!("the keccak256 hash of one of {}", list(properties().map(|property| &property.iri)));
            return recreate(sentence!("the model has no property {}", config.property), with);
        }
        let reason =
            sentence!("its kind cannot evaluate the type of {}", list(selected().map(|property| &property.iri)));
        recreate(reason, "a number for a limit, or a position for an area")
            .filter(|_| !selected().any(|property| accepts(config, property.kind as u8)))
    }

    /// Returns the recent readings that pass the filters of a trigger that was created in a block, if readings are
    /// available, and the filter that has removed the last of them.
    pub(super) fn filter(
        &self,
        config: &Trigger,
        continuations: &BTreeSet<B256>,
        created: u64,
    ) -> (Option<Vec<&'a ObservationRecord>>, Option<StageProblem>) {
        let Some(all) = &self.device.readings else { return (None, None) };
        let mut left = all.iter().collect::<Vec<_>>();
        let mut cause = None;
        // The cause is the first filter that leaves no reading. The later filters change nothing.
        let mut keep = |is_kept: &dyn Fn(&IndexedObservation) -> bool, otherwise| {
            if !left.is_empty() {
                left.retain(|reading| is_kept(reading));
                cause = if left.is_empty() { otherwise } else { None };
            }
        };

        let has_model =
            |id| config.property.is_zero() || self.mappings.get(&id).is_none_or(|it| it.model.includes(config.model));
        keep(
            &|IndexedObservation { record, .. }| {
                passes(config.property, record.property)
                    && (passes(config.mappingId, record.mapping_id) || continuations.contains(&record.mapping_id))
                    && has_model(record.mapping_id)
                    && accepts(config, record.kind)
            },
            problem(
                "no recent message has a value for its property",
                "check the property's rule with `pervade mapping run --explain`",
            ),
        );
        keep(
            &|it| it.record.trust_level >= config.minTrustLevel as u8,
            recreate(
                "the readings are below its minimum trust level",
                "a lower minTrustLevel, or have the device sign",
            ),
        );
        let subjects = sentence!("zero or {}", list(all.iter().map(|it| it.record.subject)));
        keep(
            &|it| passes(config.subject, it.record.subject),
            recreate(sentence!("no reading has the subject {}", config.subject), subjects),
        );
        let period = config.startTime..if config.endTime == 0 { u64::MAX } else { config.endTime };
        keep(
            &|it| period.contains(&(it.record.time_ms / 1_000)),
            recreate(
                "the readings are outside its period",
                "another startTime or endTime, or correct the device's clock",
            ),
        );
        keep(
            &|it| it.block >= created,
            problem("all readings are older than the trigger", "wait for the next message"),
        );

        (Some(left.into_iter().map(|it| &it.record).collect()), cause)
    }
}
