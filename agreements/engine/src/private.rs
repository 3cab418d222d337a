//! Reads the messages of private devices from the private store, and checks it against the commitments on chain.
use crate::{
    Agreements,
    error::{AgreementError, Deadline, Result, internal},
    evaluator::Evaluator,
    parallel::in_parallel,
};
use alloy_primitives::B256;
use pervade_billing::{
    basis::is_omitted,
    sources::{Budget, Decoded, DeviceEdge, Devices, Neighbors, span_of},
};
use pervade_contracts::private::{Edge, Period, PrivateStream};
use pervade_history::{HistoryError, private::latest_state};
use pervade_private_access::{Mappings, NeighborSearch};
use pervade_private_store::{Access, Commitment, Erasure, MessageFault, Scope, Store, StoredMessage, Tombstone};
use pervade_readings::series::{Sample, key_id};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{ControlFlow, Range, RangeInclusive},
    thread,
};

/// The most missing batches that are listed at a time.
const MISSING_BATCHES_MAX: usize = 65_536;

/// Returns the store and a stream's record, once the store hides all that is erased. An unknown stream has neither.
fn open<'a>(evaluator: &Evaluator<'a>, stream: B256) -> Result<Option<(&'a Store, PrivateStream)>> {
    let service = evaluator.engine.stores.private.as_deref().ok_or(HistoryError::NotReader)?;
    let store = service.store();
    let progress = service.progress().borrow().clone();
    let Some(record) = latest_state(&evaluator.engine.stores).stream(stream)? else { return Ok(None) };
    if !progress.is_synced {
        return Err(HistoryError::PrivateBehind.into());
    }

    // Erased readings must not count. Waiting for the follower would let an owner delay a statement with more erasures.
    if store.statistics(stream).batches > 0 {
        let mut state = latest_state(&evaluator.engine.stores);
        let all = evaluator.engine.stores.tombstones.get(&mut state, stream, record.tombstones)?;
        // The cache can have later tombstones, whose holds this state lacks.
        let new = all.get(store.recorded_tombstones(stream) as usize..record.tombstones as usize).unwrap_or_default();
        let holds = state.hold_history(stream, new)?;
        for tombstone in new {
            evaluator.deadline.check()?;
            store.record_tombstone(stream, tombstone.index, &Tombstone::new(tombstone, &holds))?;
        }
    }
    Ok(Some((store, record)))
}

/// Finds the neighbors of some devices at one edge, in the batches that count. [`collect`] then checks that no nearer one
/// is missing.
pub(crate) fn neighbors(
    evaluator: &Evaluator<'_>,
    stream: B256,
    edge: Edge,
    edges: &[DeviceEdge],
) -> Result<Neighbors> {
    let engine = evaluator.engine;
    let mut found = Neighbors::new();
    let Some((store, record)) = open(evaluator, stream)? else { return Ok(found) };
    let scan = StreamScan::new(evaluator, store, stream, &record, *edge.seconds(None).start())?;
    if scan.batches.is_empty() {
        return Ok(found);
    }

    let mut state = latest_state(&engine.stores);
    let is_omitted = |batch| !scan.counts(batch);
    let mut search = NeighborSearch {
        batches: scan.batches.start..=scan.batches.end - 1,
        is_omitted: &is_omitted,
        ..NeighborSearch::new(store, stream, engine.spec().signing_domain(), now(engine))
    };
    for &it in edges {
        evaluator.deadline.check()?;
        found.extend(search.find::<AgreementError>(&mut state, it.device, edge)?.map(|time| (it, time)));
    }
    Ok(found)
}

fn now(engine: &Agreements) -> u64 {
    engine.storage().head().header().timestamp
}

/// Returns the Unix seconds that have any of some Unix milliseconds.
fn seconds(span_ms: &RangeInclusive<u64>) -> Range<u64> {
    span_ms.start() / 1_000..span_ms.end() / 1_000 + 1
}

/// Collects the messages of some devices of a stream on all cores, and returns the number of missing batches.
pub(crate) fn collect(
    evaluator: &Evaluator<'_>,
    stream: B256,
    devices: &mut Devices,
    budget: &Budget,
) -> Result<usize> {
    let Some((store, record)) = open(evaluator, stream)? else { return Ok(0) };
    let span_ms = span_of(devices);
    let times = seconds(&span_ms);
    let scan = StreamScan::new(evaluator, store, stream, &record, times.start)?;
    let batches = scan.missing(&record, devices)?;
    if !batches.is_empty() && !evaluator.allows_missing {
        return Err(AgreementError::NoBatches { stream, batches, devices: devices.keys().copied().collect(), times });
    }

    if !scan.batches.is_empty() {
        let mut wanted = Vec::from_iter(std::mem::take(devices));
        // Each core gets neighbors, so that few pages are inflated twice.
        wanted.sort_by_cached_key(|(tag, _)| store.place_of(stream, *tag));
        let cores = if wanted.len() > 1 { thread::available_parallelism().map_or(1, usize::from) } else { 1 };
        let shares = Vec::from_iter(wanted.chunks(wanted.len().div_ceil(cores).max(1)));
        let read = in_parallel(shares.len(), |index| scan.read(shares[index].iter().cloned().collect(), budget))?;
        devices.extend(read.into_iter().flatten());
    }
    Ok(batches.len())
}

/// Implements [`Agreements::visit_values`].
pub(crate) fn visit_values(
    engine: &Agreements,
    stream: B256,
    batch: u64,
    deadline: Deadline,
    visit: &mut dyn FnMut(B256, Option<i128>),
) -> Result<()> {
    let store = engine.stores.private.as_deref().ok_or(HistoryError::NotReader)?.store();
    let mut state = latest_state(&engine.stores);
    let mut mappings = Mappings::default();
    let domain = engine.spec().signing_domain();
    for stored in store.batch(stream, batch)?.ok_or(HistoryError::NotReader)? {
        let device = stored.position.device;
        if deadline.check().is_err() {
            visit(device, None);
            continue;
        }
        let observations = mappings.read(&mut state, domain, &stored)?.unwrap_or_default().observations;
        observations.iter().filter_map(|it| Sample::from(it).value).for_each(|it| visit(device, Some(it)));
    }
    Ok(())
}

/// The batches of one stream that can count.
struct StreamScan<'a> {
    evaluator: &'a Evaluator<'a>,
    store: &'a Store,
    stream: B256,
    batches: Range<u64>,
}

impl<'a> StreamScan<'a> {
    fn new(
        evaluator: &'a Evaluator<'a>,
        store: &'a Store,
        stream: B256,
        record: &PrivateStream,
        from_time: u64,
    ) -> Result<Self> {
        let mut state = latest_state(&evaluator.engine.stores);
        let mut first_unless = |is_early: &dyn Fn(u64, u64) -> bool| -> Result<u64> {
            let mut low = 1_u64;
            let mut high = record.batches + 1;
            while low < high {
                let middle = low.midpoint(high);
                let header = state.batch(stream, middle)?.ok_or_else(unknown_batch)?;
                if is_early(header.blockNumber, header.blockTime) { low = middle + 1 } else { high = middle }
            }
            Ok(low)
        };
        let period = Period { from_ms: from_time * 1_000, to_ms: u64::MAX };
        let first = first_unless(&|_, time| period.is_after_block(time, record.maxLeadSeconds))?;
        Ok(Self { evaluator, store, stream, batches: first..first_unless(&|block, _| block <= evaluator.block)? })
    }

    fn counts(&self, batch: u64) -> bool {
        !is_omitted(self.evaluator.omitted, self.stream, batch)
    }

    /// Returns the batches that overlap the time of a device, and for which the store cannot account. Each device has a
    /// time of its own, outside of which no one has to deliver it.
    fn missing(&self, record: &PrivateStream, devices: &Devices) -> Result<Vec<u64>> {
        let tags = &BTreeSet::from_iter(devices.keys().copied());
        let times = Vec::from_iter(devices.iter().map(|(tag, device)| (*tag, seconds(&device.span_ms))));
        let mut state = latest_state(&self.evaluator.engine.stores);
        let mut missing = Vec::new();
        let tombstones = self.evaluator.engine.stores.tombstones.get(&mut state, self.stream, record.tombstones)?;
        let tombstones = tombstones.get(..record.tombstones as usize).unwrap_or_default();
        // The exceptions are read only once a batch lacks something, which is rare.
        let mut holds = None;
        let mut with_exceptions = BTreeMap::new();
        let access = times.iter().fold(Access::default(), |all, (tag, time)| all.with(*tag, time.start, time.end));
        let unchecked = |first| self.store.first_unchecked(self.stream, first..=self.batches.end - 1, tags);
        let batches = std::iter::successors(unchecked(self.batches.start), |batch| unchecked(batch + 1));
        for batch in batches.filter(|batch| self.counts(*batch)) {
            self.evaluator.deadline.check()?;
            let header = state.batch(self.stream, batch)?.ok_or_else(unknown_batch)?;
            let overlapping = times.iter().filter(|(_, time)| header.overlaps(time.start, time.end));
            let wanted = BTreeSet::from_iter(overlapping.map(|(tag, _)| *tag));
            if !wanted.is_empty()
                && let Some(Scope::Devices(lacking)) =
                    self.store.missing(self.stream, batch, &Scope::Devices(wanted), &access)?
            {
                let known = match holds.take() {
                    Some(known) => known,
                    None => state.hold_history_of(self.stream, &Vec::from_iter(tags.iter().copied()), tombstones)?,
                };
                let mut applying = Vec::new();
                for it in tombstones.iter().filter(|it| it.applies_to(&header)) {
                    applying
                        .push(with_exceptions.entry(it.index).or_insert_with(|| Tombstone::new(it, &known)).clone());
                }
                holds = Some(known);
                let erasure = Erasure::of(&Commitment::from(&header), applying);
                missing.extend(lacking.iter().any(|tag| !erasure.covers_batch(Some(*tag))).then_some(batch));
            }
            if missing.len() == MISSING_BATCHES_MAX {
                break;
            }
        }
        Ok(missing)
    }

    fn read(&self, mut devices: Devices, budget: &Budget) -> Result<Devices> {
        let engine = self.evaluator.engine;
        let batches = self.batches.start..=self.batches.end - 1;
        let mut state = latest_state(&engine.stores);
        let mut mappings = Mappings::default();
        let domain = engine.spec().signing_domain();
        let tags = devices.keys().copied().collect();
        let times_ms = span_of(&devices);
        let mut keys = BTreeMap::new();

        self.store.scan(self.stream, &tags, &batches, &times_ms, |messages: &[StoredMessage]| -> Result<_> {
            for stored in messages.iter().filter(|it| self.counts(it.position.batch)) {
                let tag = stored.position.device;
                let mapping = stored.message.mapping;
                let Some(device) = devices.get_mut(&tag).filter(|it| stored.span.overlaps(&it.span_ms)) else {
                    continue;
                };
                self.evaluator.deadline.check()?;
                let readings = match mappings.read(&mut state, domain, stored)? {
                    Ok(readings) => readings,
                    Err(fault) => {
                        device.rejected.entry(describe(fault)).or_default().add(stored.span.first_ms);
                        continue;
                    }
                };

                let key = readings.signed.and(stored.key.as_ref()).map(|it| {
                    *keys.entry((tag, mapping)).or_insert_with(|| key_id(it.key_type() as u8, it.as_bytes(), mapping))
                });
                device.add(&Decoded::private(&readings, mapping, key), budget);
            }
            Ok(if budget.is_exceeded() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        Ok(devices)
    }
}

fn unknown_batch() -> AgreementError {
    internal("a committed batch is not in the state")
}

const fn describe(fault: MessageFault) -> &'static str {
    match fault {
        MessageFault::Signature => "the message has no valid signature; check the device's key",
        MessageFault::Payload => "the mapping rejects the payload; try it with `pervade mapping run`",
        MessageFault::Misdated => "the owner has committed the message under another time than it has",
    }
}
