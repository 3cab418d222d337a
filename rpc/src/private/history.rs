//! The history methods for a private stream: observations, latest values, aggregates and series.
use super::{PrivateView, Scan, ScanCursor, Selection, Visit, gaps::gap};
use crate::{RpcError, api::Api, observations::EntryBuilder};
use alloy_primitives::{Address, B256, Bytes, I256, U64, aliases::I512};
use pervade_private_streams::StoredMessage;
use pervade_rpc_types::{
    Aggregate, AggregatePage, GapReason, HistoryGap, ObservationEntry, ObservationPage, ReadingKind,
};
use pervade_storage::{
    AGGREGATES_MAX, Direction, IndexedObservation, ObservationFilter, ObservationOrder, ObservationRecord,
};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    num::NonZeroU64,
    ops::RangeInclusive,
};

/// The maximum number of a device's newest messages in which its latest values are sought.
const LATEST_MESSAGES_MAX: usize = 1_024;
/// The maximum number of messages in which each point of a sampled series is sought.
const SAMPLE_MESSAGES_MAX: usize = 64;

/// An observation with the commitment of its message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PrivateObservation {
    pub(crate) observation: IndexedObservation,
    batch: u64,
    block_time: u64,
    gateway: Address,
    message_time_ms: u64,
}

impl PrivateObservation {
    fn new(stored: &StoredMessage, record: ObservationRecord) -> Self {
        let StoredMessage { block_number: block, block_time, gateway, .. } = *stored;
        let (batch, message_time_ms) = (stored.position.batch, stored.message.time_ms);
        Self { observation: IndexedObservation { block, record }, batch, block_time, gateway, message_time_ms }
    }
}

impl PrivateView<'_> {
    /// Offers the selected observations of a scan to `take`, until it returns `false`.
    fn visit(
        &mut self,
        scan: &Scan<'_>,
        from: Option<ScanCursor>,
        mut take: impl FnMut(&StoredMessage, ObservationRecord) -> bool,
    ) -> Result<Option<ScanCursor>, RpcError> {
        scan.run(self.store(), from, &mut |stored, skipped| {
            let mut records = self.decode(scan.selection.stream, stored)?;
            if scan.direction == Direction::Backward {
                records.reverse();
            }
            for (record, values_done) in records.into_iter().zip(0..).skip(skipped as usize) {
                if scan.selection.accepts(&record) && !take(stored, record) {
                    return Ok(Visit::Stop { values_done });
                }
            }
            Ok(Visit::Continue)
        })
    }

    /// Returns up to `limit` observations of a scan, and the cursor of the rest.
    pub(crate) fn observations(
        &mut self,
        scan: &Scan<'_>,
        from: Option<ScanCursor>,
        limit: usize,
    ) -> Result<(Vec<PrivateObservation>, Option<ScanCursor>), RpcError> {
        let mut found = Vec::new();
        let next = self.visit(scan, from, |stored, record| {
            let has_capacity = found.len() < limit;
            found.extend(has_capacity.then(|| PrivateObservation::new(stored, record)));
            has_capacity
        })?;
        Ok((found, next))
    }

    /// Adds the block, the transaction and the log of their commitments to observations.
    pub(super) fn entries(
        &self,
        stream: B256,
        found: Vec<PrivateObservation>,
    ) -> Result<Vec<ObservationEntry>, RpcError> {
        let (mut builder, mut logs, mut entries) = (EntryBuilder::default(), BTreeMap::new(), Vec::new());
        for PrivateObservation { observation, batch, block_time, gateway, .. } in found {
            let IndexedObservation { block, record } = observation;
            let log = match logs.entry(batch) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(new) => *new.insert(self.commitment_log(stream, batch, block)?),
            };
            let entry = match log {
                Some((transaction, log)) => {
                    builder.build(self.api, block, &ObservationRecord { transaction, log: Some(log), ..record })?
                }
                None => ObservationEntry {
                    block_timestamp: U64::from(block_time),
                    from: gateway,
                    ..builder.without_provenance(self.api, block, &record)?
                },
            };
            entries.push(ObservationEntry { private: true, gateway: Some(gateway), ..entry });
        }
        Ok(entries)
    }
}

/// A query of a private stream within a range of blocks and message times.
pub(crate) struct PrivateQuery<'a> {
    view: PrivateView<'a>,
    scan: Scan<'a>,
    blocks: RangeInclusive<u64>,
    pub(crate) gaps: Vec<HistoryGap>,
}

impl<'a> PrivateQuery<'a> {
    /// Resolves the range of a filter. It ends with the last block that the store has examined.
    pub(crate) fn new(
        api: &'a Api,
        has_private_role: bool,
        selection: &'a Selection,
        range: &ObservationFilter,
    ) -> Result<Self, RpcError> {
        let (mut view, stream) = (PrivateView::open(api, has_private_role)?, selection.stream);
        view.check_reader(stream)?;
        let first = range.from_block.unwrap_or(0).max(1);
        let last = range.to_block.unwrap_or(u64::MAX).min(view.progress.block);
        let batches = view.batches_through(stream, first - 1)? + 1..=view.batches_through(stream, last)?;
        let scan = Scan::new(selection, batches, range.from_time_ms, range.to_time_ms);
        let gaps = view.gaps(&scan)?;
        Ok(Self { view, scan, blocks: first..=last, gaps })
    }

    pub(crate) fn observations(
        mut self,
        (order, direction): (ObservationOrder, Direction),
        from: Option<ScanCursor>,
        limit: usize,
    ) -> Result<ObservationPage, RpcError> {
        if order == ObservationOrder::Time {
            self.require_devices()?;
        }
        let (found, next) = self.view.observations(&Scan { order, direction, ..self.scan.clone() }, from, limit)?;
        self.page(found, next.map(ScanCursor::to_bytes))
    }

    fn require_devices(&self) -> Result<(), RpcError> {
        let reason = "source: name a device of the private fleet, instead of the whole fleet";
        if self.scan.selection.devices.is_empty() { Err(RpcError::InvalidParams { reason }) } else { Ok(()) }
    }

    fn page(self, found: Vec<PrivateObservation>, next: Option<Bytes>) -> Result<ObservationPage, RpcError> {
        Ok(ObservationPage {
            from_block: U64::from(*self.blocks.start()),
            to_block: U64::from(*self.blocks.end()),
            retained: None,
            observations: self.view.entries(self.scan.selection.stream, found)?,
            gaps: Some(self.gaps),
            next,
        })
    }

    /// Returns the latest observation of each subject and property among a device's newest messages. The cursor counts
    /// the series on earlier pages.
    pub(crate) fn latest_values(mut self, from: Option<ScanCursor>, limit: usize) -> Result<ObservationPage, RpcError> {
        self.require_devices()?;
        let (order, direction) = (ObservationOrder::Time, Direction::Backward);
        let scan = Scan { order, direction, steps_max: LATEST_MESSAGES_MAX, ..self.scan.clone() };
        let (view, selection) = (&mut self.view, scan.selection);
        let mut latest: BTreeMap<[B256; 2], PrivateObservation> = BTreeMap::new();
        // The number of series is only known if the filter names them. Any older message could have another one.
        let [subjects, properties] =
            [&selection.subjects, &selection.properties].map(|names| BTreeSet::from_iter(names).len());
        let mut is_done = false;
        let paused = scan.run(view.store(), None, &mut |stored, _| {
            let records = view.decode(selection.stream, stored)?;
            for record in records.into_iter().filter(|record| selection.accepts(record)) {
                // As in the state, the first value of the last message wins a tie.
                let key = [record.subject, record.property];
                if latest.get(&key).is_none_or(|known| known.observation.record.time_ms < record.time_ms) {
                    latest.insert(key, PrivateObservation::new(stored, record));
                }
            }
            is_done = !latest.is_empty() && latest.len() == subjects * properties;
            Ok(if is_done { Visit::Stop { values_done: 0 } } else { Visit::Continue })
        })?;
        let unsearched = paused.filter(|_| !is_done).map(|at| *scan.times_ms.start()..at.time_ms.saturating_add(1));
        self.gaps.extend(unsearched.map(|times_ms| gap(GapReason::NotSearched, None, times_ms)));
        let skipped = from.map_or(0, |from| from.values_done as usize);
        let next = u32::try_from(skipped + limit).ok().filter(|done| (*done as usize) < latest.len());
        let next = next.map(|values_done| ScanCursor { values_done, ..ScanCursor::default() }.to_bytes());
        self.page(latest.into_values().skip(skipped).take(limit).collect(), next)
    }

    pub(crate) fn aggregates(
        mut self,
        interval_ms: NonZeroU64,
        excludes_possible_duplicates: bool,
        from: Option<ScanCursor>,
    ) -> Result<AggregatePage, RpcError> {
        let by_time = !self.scan.selection.devices.is_empty();
        let order = if by_time { ObservationOrder::Time } else { ObservationOrder::Chain };
        let mut groups: BTreeMap<(u64, B256, String, i8), (B256, Aggregate)> = BTreeMap::new();
        let next = self.view.visit(&Scan { order, ..self.scan.clone() }, from, |_, record| {
            let is_numeric =
                matches!(ReadingKind::from_abi(record.kind), Some(ReadingKind::Number | ReadingKind::Bool));
            if !is_numeric || (record.possible_duplicate && excludes_possible_duplicates) {
                return true;
            }
            let ObservationRecord { property, unit, exponent, mapping_id, time_ms, .. } = record;
            let (start_time_ms, number) = (time_ms - time_ms % interval_ms, widen(I256::from_raw(record.number)));
            let (is_full, possible_duplicates) = (groups.len() == AGGREGATES_MAX, u64::from(record.possible_duplicate));
            match groups.entry((start_time_ms, property, unit, exponent)) {
                Entry::Vacant(_) if is_full => return false,
                Entry::Vacant(new) => {
                    let (iri, unit, count, [min, max, sum]) = (None, new.key().2.clone(), NonZeroU64::MIN, [number; 3]);
                    let first = Aggregate {
                        start_time_ms,
                        property,
                        iri,
                        unit,
                        exponent,
                        count,
                        possible_duplicates,
                        min,
                        max,
                        sum,
                    };
                    new.insert((mapping_id, first));
                }
                Entry::Occupied(known) => {
                    let (_, all) = known.into_mut();
                    all.count = all.count.saturating_add(1);
                    all.possible_duplicates += possible_duplicates;
                    (all.min, all.max, all.sum) =
                        (all.min.min(number), all.max.max(number), all.sum.wrapping_add(number));
                }
            }
            true
        })?;
        let mut iris = EntryBuilder::default();
        let aggregates = groups.into_values().map(|(mapping_id, aggregate)| {
            Ok(Aggregate { iri: iris.iri(self.view.api, mapping_id, aggregate.property)?, ..aggregate })
        });
        Ok(AggregatePage {
            from_block: U64::from(*self.blocks.start()),
            to_block: U64::from(*self.blocks.end()),
            retained: None,
            aggregates: aggregates.collect::<Result<_, RpcError>>()?,
            gaps: Some(self.gaps),
            next: next.map(ScanCursor::to_bytes),
        })
    }

    /// Returns up to `points` observations by event time, and whether they are all instead of an even sample.
    pub(crate) fn series(&mut self, points: usize) -> Result<(Vec<IndexedObservation>, bool), RpcError> {
        self.require_devices()?;
        let scan = Scan { order: ObservationOrder::Time, ..self.scan.clone() };
        let (mut found, next) = self.view.observations(&scan, None, points)?;
        if let Some(oldest) = found.first().filter(|_| next.is_some()) {
            found = self.sample(&scan, oldest.clone(), points)?;
        }
        let mut found: Vec<_> = found.into_iter().map(|found| found.observation).collect();
        found.sort_by_key(|found| found.record.time_ms);
        Ok((found, next.is_none()))
    }

    fn sample(
        &mut self,
        scan: &Scan<'_>,
        oldest: PrivateObservation,
        points: usize,
    ) -> Result<Vec<PrivateObservation>, RpcError> {
        // A sample needs a lookup for each point, so it gets more time than a page.
        let scan = Scan {
            steps_max: SAMPLE_MESSAGES_MAX,
            deadline: scan.deadline + self.view.api.limits.call_time_max,
            ..scan.clone()
        };
        let mut first_of = |scan: Scan<'_>| {
            let mut first = None;
            self.view.visit(&scan, None, |stored, record| {
                first = Some(PrivateObservation::new(stored, record));
                false
            })?;
            Ok::<_, RpcError>(first)
        };
        let start_ms = oldest.message_time_ms;
        let mut found = vec![oldest];
        let backward = Scan { direction: Direction::Backward, steps_max: LATEST_MESSAGES_MAX, ..scan.clone() };
        let Some(newest) = first_of(backward)? else { return Ok(found) };
        let (width_ms, intervals) = (newest.message_time_ms.saturating_sub(start_ms), points - 1);
        for point in 1..intervals {
            // The product of two 64-bit numbers needs 128 bits.
            let time_ms = start_ms + (u128::from(width_ms) * point as u128 / intervals as u128) as u64;
            if found.last().is_none_or(|before| before.message_time_ms < time_ms) {
                found.extend(first_of(Scan { times_ms: time_ms..=*scan.times_ms.end(), ..scan.clone() })?);
            }
        }
        if found.last() != Some(&newest) {
            found.push(newest);
        }
        Ok(found)
    }
}

fn widen(number: I256) -> I512 {
    let ([a, b, c, d], sign) = (number.into_limbs(), if number.is_negative() { u64::MAX } else { 0 });
    I512::from_limbs([a, b, c, d, sign, sign, sign, sign])
}
