//! Applies a correction to the messages that a pass has collected.
use crate::{
    error::{Result, refused},
    evaluator::Evaluator,
};
use alloy_primitives::{B256, I256};
use pervade_billing::sources::{Channel, DeviceMessages};
use pervade_contracts::corrections::CorrectionRecord;
use pervade_evm_ext::{mapping, things};
use pervade_history::{
    corrections::visit_new_values,
    observations::{BlockBound, HistoryQuery},
};
use pervade_readings::series::{Message, Provenance, Sample, Samples, value_of};
use pervade_rpc_types::sentence;
use pervade_semantics::{TimeSource, ValueKind};
use pervade_storage::ObservationRecord;
use std::collections::{BTreeMap, BTreeSet};

/// A correction of readings, with its ID.
pub(crate) struct AppliedCorrection {
    pub(super) id: u64,
    pub(super) record: CorrectionRecord,
}

impl AppliedCorrection {
    pub(crate) const fn is_invalidation(&self) -> bool {
        self.record.redecoding.is_none()
    }

    /// Corrects the messages of a public device, or of a device in a private `stream`.
    pub(crate) fn apply(
        &self,
        evaluator: &Evaluator<'_>,
        stream: Option<B256>,
        name: B256,
        device: &mut DeviceMessages,
    ) -> Result<()> {
        let engine = evaluator.engine;
        let range = &self.record.range;
        let view = engine.storage().latest_view();
        let fleet =
            if stream.is_some() { stream } else { things::fleet_of(engine.spec(), &view, view.number(), name)? };
        if range.thing != fleet.unwrap_or(name) || ![B256::ZERO, name].contains(&range.device) {
            return Ok(());
        }

        let Some(redecoding) = self.record.redecoding else {
            let is_covered = |channel: &Channel| [B256::ZERO, channel.property].contains(&range.property);
            for (_, messages) in device.channels.iter_mut().filter(|(channel, _)| is_covered(channel)) {
                remove_samples(messages, |time_ms| range.times_ms.contains(&time_ms));
            }
            return Ok(());
        };

        let from_ms = range.times_ms.start.max(*device.span_ms.start());
        let to_ms = range.times_ms.end.min(device.span_ms.end().saturating_add(1)).max(from_ms);
        let query = HistoryQuery {
            has_private_role: evaluator.has_private_role,
            source: vec![name],
            from_block: Some(BlockBound::Earliest),
            to_block: Some(BlockBound::Number(evaluator.block)),
            from_time_ms: Some(from_ms),
            to_time_ms: Some(to_ms),
            ..HistoryQuery::default()
        };
        let mut times = BTreeSet::new();
        let mut values = Vec::new();
        visit_new_values(&engine.stores, (self.id, &self.record), query, &mut |record| {
            times.insert(record.time_ms);
            values.extend(device.channels.keys().any(|channel| channel.property == record.property).then_some(record));
        })?;

        for (channel, messages) in &mut device.channels {
            self.check_scale(evaluator, redecoding.mapping, &device.mappings, channel.property)?;
            let is_own = |it: &&ObservationRecord| {
                it.property == channel.property && [B256::ZERO, it.subject].contains(&channel.subject)
            };
            replace_samples(messages, &times, values.iter().filter(is_own), &device.mappings);
        }
        Ok(())
    }

    /// Checks that the new values of a property mean what the terms take them for.
    fn check_scale(&self, evaluator: &Evaluator<'_>, new: B256, named: &BTreeSet<B256>, property: B256) -> Result<()> {
        let engine = evaluator.engine;
        let mut scales = Vec::new();
        for id in named.iter().chain([&new]) {
            let Some(stored) = mapping(engine.spec(), engine.storage().latest_view(), *id)? else { continue };
            let found = stored.mapping.model().properties().iter().find(|it| it.id == property);
            scales.extend(found.map(|it| (it.kind, it.unit.clone(), it.exponent)));
        }
        scales.dedup();
        if scales.len() > 1 {
            let reason =
                sentence!("correction {} changes the unit or scale of a source; give the amount instead", self.id);
            return Err(refused("readings", reason));
        }
        Ok(())
    }
}

/// Removes the samples with some times. A message that loses all of them is missing, and so counts as a gap.
fn remove_samples(messages: &mut Vec<Message>, is_removed: impl Fn(u64) -> bool) {
    messages.retain_mut(|message| {
        let was_empty = message.samples.is_empty();
        message.samples.retain(|sample| !is_removed(sample.time_ms));
        was_empty || !message.samples.is_empty()
    });
}

/// Replaces the samples with some times. A new value keeps the trust, the key and the number of its message, and counts
/// under each mapping that a source names.
fn replace_samples<'a>(
    messages: &mut Vec<Message>,
    times: &BTreeSet<u64>,
    values: impl Iterator<Item = &'a ObservationRecord>,
    named: &BTreeSet<B256>,
) {
    let mut originals = BTreeMap::new();
    for message in messages.iter() {
        let own = message.samples.iter().map(|sample| sample.time_ms).chain([message.time_ms]);
        for time_ms in own.filter(|time_ms| times.contains(time_ms)) {
            originals.entry(time_ms).or_insert_with(|| Message { samples: Samples::new(), ..message.clone() });
        }
    }
    remove_samples(messages, |time_ms| times.contains(&time_ms));

    for record in values {
        let time_ms = record.time_ms;
        let kind = ValueKind::ALL.get(usize::from(record.kind));
        let value = kind.and_then(|kind| value_of(*kind, I256::from_raw(record.number), &record.data));
        // Only queries tell a backlog from the time of any other message.
        let time_source = TimeSource::ALL.get(usize::from(record.time_source)).copied().unwrap_or(TimeSource::Message);
        let unsigned = Provenance { trust: record.trust_level, ..Provenance::default() };
        let original = originals.get(&time_ms).cloned();
        let original = original.unwrap_or(Message { provenance: unsigned, time_ms, ..Message::default() });
        messages.extend(named.iter().map(|mapping| Message {
            provenance: Provenance { mapping: *mapping, ..original.provenance },
            samples: [Sample { time_ms, time_source, value }].into(),
            ..original
        }));
    }
}
