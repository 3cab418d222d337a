//! Reads the messages of private devices from the private store, and checks it against the commitments on chain.
use crate::{
    Agreements,
    error::{AgreementError, Deadline, Result, internal},
    evaluator::Evaluator,
    parallel::{in_parallel, threads_for},
};
use alloy_primitives::B256;
use parking_lot::Mutex;
use pervade_billing::{
    basis::is_omitted,
    sources::{Budget, Decoded, DeviceEdge, DeviceMessages, Devices, Neighbors, PASS_VALUES_MAX, span_of},
};
use pervade_contracts::private::{BatchHeader, Edge, Period, PrivateStream};
use pervade_history::{HistoryError, private::latest_state};
use pervade_private_access::{CounterSearch, Mappings, NeighborQuestion, NeighborSearch};
use pervade_private_store::{
    Access, Commitment, Erasure, LoadedBatch, MessageFault, ScanVisitor, Scope, Store, StoredMessage, Tombstone,
};
use pervade_readings::{
    Readings,
    series::{Sample, key_id},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{ControlFlow, Range, RangeInclusive},
};

/// The most missing batches that are listed at a time.
const MISSING_BATCHES_MAX: usize = 65_536;
/// The bytes of messages that each core inflates before all of them are decoded. They should fit into its cache.
const LOAD_BYTES: usize = 1 << 20;
/// The number of messages after which a core checks the deadline and the budget of the pass.
const CHECK_INTERVAL: usize = 16;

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
    let Some((store, record)) = open(evaluator, stream)? else { return Ok(Neighbors::new()) };
    let scan = StreamScan::new(evaluator, store, stream, &record, *edge.seconds(None).start())?;
    if scan.batches.is_empty() {
        return Ok(Neighbors::new());
    }

    let shares = Vec::from_iter(edges.chunks(share_size(edges.len())));
    let found = in_parallel(shares.len(), |index| -> Result<_> {
        let mut state = latest_state(&engine.stores);
        let is_omitted = |batch| !scan.counts(batch);
        let mut search = NeighborSearch {
            batches: scan.batches.start..=scan.batches.end - 1,
            is_omitted: &is_omitted,
            ..NeighborSearch::new(store, stream, engine.spec().signing_domain(), now(engine))
        };
        let mut found = Vec::new();
        let mut filtered = Vec::new();
        let mut questions = Vec::new();
        for &it in shares[index] {
            evaluator.deadline.check()?;
            if let Some(question) = question_of(&it) {
                filtered.push(it);
                questions.push(question);
            } else {
                found.extend(search.zone_end::<AgreementError>(&mut state, it.device, edge)?.map(|time| (it, time)));
            }
        }
        let times = search.neighbors::<AgreementError>(&mut state, &questions, &|| evaluator.deadline.check())?;
        found.extend(filtered.into_iter().zip(times).filter_map(|(it, time)| Some((it, time?))));
        Ok(found)
    })?;
    Ok(found.into_iter().flatten().collect())
}

/// Returns those of some devices that pass a test, which gets the device's tag. Each is given as its stream and its tag.
pub(crate) fn select_by_counters(
    evaluator: &Evaluator<'_>,
    devices: impl Iterator<Item = (B256, B256)>,
    test: impl Fn(&mut CounterSearch<'_>, B256) -> Result<bool> + Sync,
) -> Result<BTreeSet<(B256, B256)>> {
    let engine = evaluator.engine;
    let mut by_stream = BTreeMap::<B256, Vec<B256>>::new();
    for (stream, tag) in devices {
        by_stream.entry(stream).or_default().push(tag);
    }

    let mut selected = BTreeSet::new();
    for (stream, tags) in by_stream {
        let Some((store, _)) = open(evaluator, stream)? else { continue };
        let shares = Vec::from_iter(tags.chunks(share_size(tags.len())));
        let passed = in_parallel(shares.len(), |index| -> Result<_> {
            let domain = engine.spec().signing_domain();
            let state = latest_state(&engine.stores);
            let mut search = CounterSearch { store, stream, domain, state, mappings: Mappings::default() };
            let mut own = Vec::new();
            for &tag in shares[index] {
                if test(&mut search, tag)? {
                    own.push((stream, tag));
                }
            }
            Ok(own)
        })?;
        selected.extend(passed.into_iter().flatten());
    }
    Ok(selected)
}

fn question_of(it: &DeviceEdge) -> Option<NeighborQuestion> {
    it.filter.map(|filter| NeighborQuestion { device: it.device, edge: it.edge, filter })
}

/// Has the peers asked about some edges without a neighbor in the store. A reader's zone ends with a meter's nearest
/// message, so the reader would not notice a later one that its bill can use.
pub(crate) fn ask_for_neighbors<'b>(
    evaluator: &Evaluator<'_>,
    edges: impl Iterator<Item = &'b DeviceEdge>,
) -> Result<()> {
    let engine = evaluator.engine;
    let mut by_stream = BTreeMap::<B256, Vec<NeighborQuestion>>::new();
    for (stream, question) in edges.filter_map(|it| Some((it.stream, question_of(it)?))) {
        by_stream.entry(stream).or_default().push(question);
    }

    let mut state = latest_state(&engine.stores);
    for (stream, questions) in by_stream {
        let Some((store, record)) = open(evaluator, stream)? else { continue };
        let mut search = NeighborSearch::new(store, stream, engine.spec().signing_domain(), now(engine));
        let mut unanswered = Vec::new();
        for it in questions {
            if it.answered_through(store, stream, None) < record.batches
                && search.zone_end::<AgreementError>(&mut state, it.device, it.edge)?.is_some()
            {
                unanswered.push(it);
            }
        }
        ask(engine, stream, record.batches, unanswered);
    }
    Ok(())
}

fn ask(engine: &Agreements, stream: B256, last_batch: u64, questions: Vec<NeighborQuestion>) {
    if let Some(service) = engine.stores.private.as_deref().filter(|_| !questions.is_empty()) {
        service.ask_for_neighbors(stream, last_batch, questions);
    }
}

/// Returns how many of some devices each core gets.
fn share_size(devices: usize) -> usize {
    devices.div_ceil(threads_for(devices)).max(1)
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
        scan.read(devices, budget)?;
    }
    Ok(batches.len())
}

/// Asks the questions that [`collect`] would, without reading any message.
pub(crate) fn ask_for_gaps(evaluator: &Evaluator<'_>, stream: B256, devices: &Devices) -> Result<()> {
    if devices.values().any(|device| !device.far_ends.is_empty())
        && let Some((store, record)) = open(evaluator, stream)?
    {
        let from_time = seconds(&span_of(devices)).start;
        StreamScan::new(evaluator, store, stream, &record, from_time)?.missing(&record, devices)?;
    }
    Ok(())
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
    ///
    /// Between a far end's edge and its neighbor, the owner's answer accounts for a batch. Without one, this asks for it.
    fn missing(&self, record: &PrivateStream, devices: &Devices) -> Result<Vec<u64>> {
        let tags = &BTreeSet::from_iter(devices.keys().copied());
        let times = Vec::from_iter(devices.iter().map(|(tag, device)| (*tag, seconds(&device.shared_ms))));
        let gaps = Vec::from_iter(devices.iter().flat_map(|(tag, device)| self.gaps(*tag, device)));
        let mut questions = BTreeSet::new();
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
            let mut lacking = self.lacking(batch, overlapping.map(|(tag, _)| *tag).collect(), &access)?;
            let open_gaps = Vec::from_iter(gaps.iter().filter(|gap| gap.is_open_in(&header)));
            lacking.append(&mut self.lacking_in_gaps(batch, &open_gaps)?);

            if !lacking.is_empty() {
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
                lacking.retain(|tag| !erasure.covers_batch(Some(*tag)));
                missing.extend((!lacking.is_empty()).then_some(batch));
                questions.extend(open_gaps.iter().filter(|gap| lacking.contains(&gap.tag)).map(|gap| gap.question));
            }
            if missing.len() == MISSING_BATCHES_MAX {
                break;
            }
        }
        ask(self.evaluator.engine, self.stream, self.batches.end - 1, Vec::from_iter(questions));
        Ok(missing)
    }

    fn gaps(&self, tag: B256, device: &DeviceMessages) -> Vec<Gap> {
        let needed = seconds(&device.span_ms);
        let mut gaps = Vec::new();
        for end in &device.far_ends {
            let Some(question) = question_of(&end.at) else { continue };
            let (first, last) = question.edge.seconds(end.neighbor).into_inner();
            gaps.push(Gap {
                tag,
                question,
                seconds: first.max(needed.start)..last.saturating_add(1).min(needed.end),
                answered_through: question.answered_through(self.store, self.stream, end.neighbor),
            });
        }
        gaps
    }

    /// Returns the devices of which the store can lack messages of a batch in some gaps.
    fn lacking_in_gaps(&self, batch: u64, gaps: &[&Gap]) -> Result<BTreeSet<B256>> {
        let access = gaps.iter().fold(Access::default(), |all, it| all.with(it.tag, it.seconds.start, it.seconds.end));
        let lacking = self.lacking(batch, gaps.iter().map(|it| it.tag).collect(), &access)?;
        let is_kept = self.evaluator.keeps_evidence
            && !lacking.is_empty()
            && self.store.batch(self.stream, batch)?.is_some_and(|messages| !messages.is_empty());
        Ok(if is_kept { BTreeSet::new() } else { lacking })
    }

    /// Returns those of some devices of which the store can lack messages in a batch that `access` allows.
    fn lacking(&self, batch: u64, tags: BTreeSet<B256>, access: &Access) -> Result<BTreeSet<B256>> {
        if tags.is_empty() {
            return Ok(tags);
        }
        Ok(match self.store.missing(self.stream, batch, &Scope::Devices(tags), access)? {
            Some(Scope::Devices(lacking)) => lacking,
            _ => BTreeSet::new(),
        })
    }

    /// Gives the devices their messages. The cores take turns between inflating different batches and decoding for
    /// different devices, so that no work is done twice.
    fn read(&self, devices: &mut Devices, budget: &Budget) -> Result<()> {
        let times_ms = span_of(devices);
        let mut wanted = Vec::from_iter(devices.iter_mut().map(|(tag, messages)| (*tag, messages)));
        // Each core gets neighbors, and so can skip most pages.
        wanted.sort_by_cached_key(|(tag, _)| self.store.place_of(self.stream, *tag));
        let (tags, mut devices): (Vec<_>, Vec<_>) =
            wanted.into_iter().map(|(tag, it)| (tag, Receiver::new(it))).unzip();
        let batches = self.batches.start..=self.batches.end - 1;
        let Some(scan) = self.store.scan(self.stream, &tags, &batches, times_ms)? else { return Ok(()) };

        // The devices of a fleet usually report together, so each has a message in each batch.
        let channels: usize = devices.iter().map(|it| it.messages.channels.len()).sum();
        let expected = scan.batch_count().min(PASS_VALUES_MAX.saturating_sub(budget.values()) / channels.max(1));
        for device in &mut devices {
            device.messages.reserve(expected);
        }

        let size = share_size(tags.len());
        let mut shares = Vec::new();
        for (tags, devices) in tags.chunks(size).zip(devices.chunks_mut(size)) {
            shares.push(Mutex::new(Share { visitor: scan.visitor(tags)?, devices, mappings: Mappings::default() }));
        }
        while !shares.is_empty() && !scan.is_finished() && !budget.is_exceeded() {
            self.evaluator.deadline.check()?;
            let mut loaded =
                Vec::from_iter(in_parallel(shares.len(), |_| scan.load(LOAD_BYTES))?.into_iter().flatten());
            loaded.retain(|batch| self.counts(batch.number()));
            loaded.sort_unstable_by_key(LoadedBatch::number);
            in_parallel(shares.len(), |index| self.decode(&mut shares[index].lock(), &loaded, budget))?;
        }

        drop(shares);
        for device in devices {
            device.messages.trim();
        }
        Ok(())
    }

    fn decode(&self, share: &mut Share<'_, '_>, batches: &[LoadedBatch], budget: &Budget) -> Result<()> {
        let engine = self.evaluator.engine;
        let mut state = latest_state(&engine.stores);
        let domain = engine.spec().signing_domain();
        let Share { visitor, devices, mappings } = share;
        let mut own_budget = budget.branch();
        let mut count = 0_usize;
        let mut add = |index: usize, stored: &StoredMessage| -> Result<_> {
            let device = &mut devices[index];
            if device.messages.needs(&stored.span.times_ms()) {
                device.add(stored, mappings.read(&mut state, domain, stored)?, &own_budget);
            }
            count += 1;
            if count.is_multiple_of(CHECK_INTERVAL) {
                self.evaluator.deadline.check()?;
                budget.absorb(&mut own_budget);
                if budget.is_exceeded() {
                    return Ok(ControlFlow::Break(()));
                }
            }
            Ok(ControlFlow::Continue(()))
        };

        for batch in batches {
            if visitor.visit(batch, &mut add)?.is_break() {
                break;
            }
        }
        budget.absorb(&mut own_budget);
        Ok(())
    }
}

/// The time from an edge that reaches far to the neighbor of one source.
struct Gap {
    tag: B256,
    question: NeighborQuestion,
    seconds: Range<u64>,
    /// The last batch in which, by the owner's word, the gap has no reading for the source.
    answered_through: u64,
}

impl Gap {
    /// Returns whether a batch overlaps the gap, and no answer holds for it.
    const fn is_open_in(&self, batch: &BatchHeader) -> bool {
        self.answered_through < batch.number && batch.overlaps(self.seconds.start, self.seconds.end)
    }
}

/// The devices whose messages one core decodes.
struct Share<'a, 'b> {
    visitor: ScanVisitor,
    devices: &'a mut [Receiver<'b>],
    mappings: Mappings,
}

/// A device during a scan.
struct Receiver<'a> {
    messages: &'a mut DeviceMessages,
    /// The mapping of the latest signed message, and the [`key_id`] of the device's key under it.
    key: Option<(B256, B256)>,
}

impl<'a> Receiver<'a> {
    fn new(messages: &'a mut DeviceMessages) -> Self {
        Self { messages, key: None }
    }

    fn add(&mut self, stored: &StoredMessage, readings: Result<Readings, MessageFault>, budget: &Budget) {
        let readings = match readings {
            Ok(readings) => readings,
            Err(fault) => return self.messages.rejected.entry(describe(fault)).or_default().add(stored.span.first_ms),
        };
        let mapping = stored.message.mapping;
        let key = readings.signed.and(stored.key.as_ref()).map(|key| {
            self.key.take_if(|(known, _)| *known != mapping);
            self.key.get_or_insert_with(|| (mapping, key_id(key.key_type() as u8, key.as_bytes(), mapping))).1
        });
        self.messages.add(&Decoded::private(&readings, mapping, key), budget);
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
