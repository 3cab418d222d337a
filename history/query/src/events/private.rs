//! Finds the private readings of the commitments in a range of blocks.
use super::{
    BYTES_PER_EVENT,
    logs::{PrivateChange, PrivateLog},
};
use crate::{
    HistoryError, HistoryStores,
    private::{PrivateView, SCAN_TIME_MAX, Scan, ScanCursor, Selection, Visit, latest_state, stream_of_device},
};
use alloy_primitives::{B256, U64};
use pervade_contracts::{
    IPrivateStreams::AccessEnded,
    Rules,
    private::{Period, is_device_list},
};
use pervade_evm_ext::private::{PrivateState, Reader};
use pervade_private_store::{Access, Position, Scope};
use pervade_rpc_types::{BatchPosition, EventDetail, EventFilter, EventId, EventKind, LoggedEvent};
use pervade_storage::{ObservationRecord, StorageError};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    ops::{Range, RangeInclusive},
    sync::Arc,
    time::{Duration, Instant},
};

/// The number of a stream's batches after which a page without logs ends with the current block.
const STATE_BATCHES_MAX: u64 = 1_024;
/// The number of batches that are checked for an overlap with a granted span. The next one is assumed to overlap it.
const GRANT_BATCHES_MAX: u64 = 1_024;

/// A private reading and its position.
pub(super) struct PrivateReading {
    pub(super) id: EventId,
    pub(super) device_id: Arc<str>,
    pub(super) batch: u64,
    pub(super) record: ObservationRecord,
}

/// The private events of a page.
#[derive(Default)]
pub(super) struct PrivateEvents {
    pub(super) readings: Vec<PrivateReading>,
    /// The batches that the client will not get, each with the block in which it reports them.
    pub(super) gaps: Vec<(u64, LoggedEvent)>,
    /// The position at which the page must end, if it cannot cover all commitments.
    pub(super) end: Option<EventId>,
    /// The stream whose batch at that position is still being fetched.
    pub(super) waiting_for: Option<B256>,
    /// The member whose messages took the most time, if the page's time is up at that position.
    pub(super) slow_owner: Option<u32>,
}

/// Opens the store if a filter asks for private readings, explicitly or by naming a private stream.
pub(super) fn open<'a>(
    stores: &'a HistoryStores,
    filter: &EventFilter,
    has_private_role: bool,
) -> Result<Option<PrivateView<'a>>, HistoryError> {
    if !filter.kinds.contains(&EventKind::Reading) {
        return Ok(None);
    }
    let mut state = latest_state(stores);
    let mut streams = Vec::new();
    for name in filter.fleet.iter().chain(&filter.source) {
        if !has_private_role && stream_of_device(stores, *name).is_some() {
            return Err(HistoryError::PrivateRoleRequired);
        }
        streams.extend(state.stream(*name)?.map(|_| *name));
    }
    if streams.is_empty() && !filter.private {
        return Ok(None);
    }
    let view = PrivateView::open(stores, has_private_role)?;
    if streams.into_iter().all(|stream| view.is_reader(stream)) { Ok(Some(view)) } else { Err(HistoryError::NotReader) }
}

/// Returns the part of a stream that a filter selects, if any. The name of a stream stands for all of its devices.
fn select(view: &mut PrivateView<'_>, filter: &EventFilter, stream: B256) -> Result<Option<Selection>, HistoryError> {
    let is_whole = filter.source.is_empty() || filter.source.contains(&stream);
    let has_fleet = filter.fleet.is_empty() || filter.fleet.contains(&stream);
    let has_stream = filter.only_stream.is_none_or(|only| only == stream) && !filter.except_streams.contains(&stream);
    if !has_fleet || !has_stream {
        return Ok(None);
    }
    let record = view.stream(stream)?;
    let has_owner =
        filter.only_owner.is_none_or(|owner| owner == record.member) && !filter.except_owners.contains(&record.member);
    // Another stream is no device of this one, so its feed must not wait for this one's batches.
    let mut devices = Vec::from_iter(filter.source.iter().copied().filter(|name| !is_whole && !view.is_reader(*name)));
    if !has_owner || !(is_whole || (record.isFleet && !devices.is_empty())) {
        return Ok(None);
    }
    devices.sort_unstable();
    devices.dedup();
    Ok(Some(Selection { stream, devices, subjects: filter.subject.clone(), properties: filter.property.clone() }))
}

/// Stands in for the logs of the commitments up to block `last`, and lowers `last` if there are too many. It numbers
/// them within each block, and notes the times of these blocks.
pub(super) fn commitments_in_state(
    view: &mut PrivateView<'_>,
    filter: &EventFilter,
    first: u64,
    last: &mut u64,
    block_times: &mut BTreeMap<u64, u64>,
) -> Result<Vec<PrivateLog>, HistoryError> {
    let mut found = BTreeSet::new();
    for stream in Vec::from_iter(view.progress.streams.keys().copied()) {
        if select(view, filter, stream)?.is_none() {
            continue;
        }
        let before = view.batches_through(stream, first - 1)?;
        for batch in before + 1..=view.stream(stream)?.batches {
            let header = view.header(stream, batch)?;
            if header.blockNumber > *last {
                break;
            }
            if batch - before == STATE_BATCHES_MAX {
                *last = header.blockNumber;
            }
            block_times.insert(header.blockNumber, header.blockTime);
            found.insert((header.blockNumber, stream, batch));
        }
    }

    let mut logs: Vec<PrivateLog> = Vec::new();
    for (block, stream, batch) in found.into_iter().filter(|(block, ..)| *block <= *last) {
        let previous = logs.last().filter(|log| log.id.block == block).and_then(|log| log.id.log);
        let id = EventId::of_log(block, 0, previous.map_or(0, |log| log + 1));
        logs.push(PrivateLog { id, transaction_hash: B256::ZERO, stream, change: PrivateChange::Batch(batch) });
    }
    Ok(logs)
}

/// Returns the batches up to a block whose block times allow messages in a period.
fn candidate_batches(
    view: &mut PrivateView<'_>,
    stream: B256,
    period: Period,
    block: u64,
) -> Result<RangeInclusive<u64>, HistoryError> {
    let record = view.stream(stream)?;
    let count = view.batches_through(stream, block)?;
    let before = view.count_early(stream, count, |it| period.is_after_block(it.blockTime, record.maxLeadSeconds))?;
    let last = view.count_early(stream, count, |it| !period.is_before_block(it.blockTime, record.maxDelaySeconds))?;
    Ok(before + 1..=last)
}

/// Returns the part of a period in which some batches can have messages, given the stream's longest delay and lead.
fn narrow(
    view: &mut PrivateView<'_>,
    stream: B256,
    period: Period,
    batches: RangeInclusive<u64>,
) -> Result<Period, HistoryError> {
    let record = view.stream(stream)?;
    let earliest_time = view.header(stream, *batches.start())?.blockTime.saturating_sub(record.maxDelaySeconds);
    let latest_time = view.header(stream, *batches.end())?.blockTime.saturating_add(record.maxLeadSeconds);
    let latest_ms = latest_time.saturating_mul(1_000).saturating_add(Rules::LATEST.limits.observed_ahead_ms_max);
    let from_ms = period.from_ms.max(earliest_time.saturating_mul(1_000));
    let to_ms = period.to_ms.min(latest_ms.saturating_add(1));
    Ok(Period { from_ms, to_ms })
}

/// Returns the selected devices that a grant or a hold stands for, by the Unix seconds for which it has each. Device zero
/// is the whole stream.
fn devices_by_time(
    view: &mut PrivateView<'_>,
    scan: &Scan,
    device: B256,
    time: Range<u64>,
) -> Result<BTreeMap<(u64, u64), BTreeSet<B256>>, HistoryError> {
    let selected = BTreeSet::from_iter(scan.selection.devices.iter().copied());
    let mut found = BTreeMap::<_, BTreeSet<_>>::new();
    if is_device_list(device) {
        let tags = Some(&selected).filter(|it| !it.is_empty());
        for listed in view.listed_devices(scan.selection.stream, device, tags)? {
            let Range { start, end } = listed.cut(&time);
            found.entry((start, end)).or_default().insert(listed.tag);
        }
    } else if device.is_zero() || selected.is_empty() || selected.contains(&device) {
        found.insert((time.start, time.end), BTreeSet::from([device]));
    }
    found.retain(|(start, end), _| start < end);
    Ok(found)
}

/// Returns the Unix seconds for which a member could not read some of these devices before a log's block.
/// If that state is pruned, it returns all of their times, because a needless gap is better than a silent one.
fn new_spans(
    stores: &HistoryStores,
    log: &PrivateLog,
    member: u32,
    granted: &BTreeMap<(u64, u64), BTreeSet<B256>>,
) -> Result<BTreeSet<(u64, u64)>, StorageError> {
    let storage = stores.storage();
    let number = log.id.block - 1;
    let mut earlier = BTreeMap::<B256, Vec<Reader>>::new();
    match storage.view_at(number) {
        Ok(view) => {
            // Readers do not depend on the time.
            let mut state = PrivateState::new(stores.spec(), view, number, storage.head().header().timestamp);
            if state.stream(log.stream)?.is_some() {
                let devices = granted.values().flatten().copied().chain([B256::ZERO]).collect();
                for reader in state.readers_of(log.stream, &devices)?.into_iter().filter(|it| it.member == member) {
                    earlier.entry(reader.device).or_default().push(reader);
                }
            }
        }
        Err(StorageError::Pruned { .. }) => {}
        Err(error) => return Err(error),
    }

    let mut spans = BTreeSet::new();
    for (&(from_time, to_time), devices) in granted {
        for device in devices {
            let mut readers =
                Vec::from_iter([&B256::ZERO, device].into_iter().filter_map(|it| earlier.get(it)).flatten());
            readers.sort_by_key(|reader| reader.from_time);
            let mut start = from_time;
            for reader in readers {
                spans.insert((start, reader.from_time.min(to_time)));
                start = start.max(reader.to_time);
            }
            spans.insert((start, to_time));
        }
    }
    spans.retain(|(start, end)| start < end);
    Ok(spans)
}

/// Finds the batches of earlier blocks that a grant makes readable. Returns the first, and the period of their messages.
fn granted_batches(
    stores: &HistoryStores,
    view: &mut PrivateView<'_>,
    log: &PrivateLog,
    grant: &Reader,
    scan: &Scan,
) -> Result<Option<(u64, Period)>, HistoryError> {
    let stream = log.stream;
    let granted = devices_by_time(view, scan, grant.device, grant.from_time..grant.to_time)?;
    // The owner's member reads everything without a grant.
    if granted.is_empty() || grant.member == view.stream(stream)?.member {
        return Ok(None);
    }

    let mut found: Option<(u64, Period)> = None;
    for (start, end) in new_spans(stores, log, grant.member, &granted)? {
        let from_time = start.max(scan.times_ms.start() / 1_000);
        let to_time = end.min(scan.times_ms.end() / 1_000 + 1);
        if from_time >= to_time {
            continue;
        }
        let period = Period { from_ms: from_time.saturating_mul(1_000), to_ms: to_time.saturating_mul(1_000) };
        let (first, last) = candidate_batches(view, stream, period, log.id.block - 1)?.into_inner();
        for batch in first..=last {
            if batch - first == GRANT_BATCHES_MAX || view.header(stream, batch)?.overlaps(from_time, to_time) {
                let period = narrow(view, stream, period, batch..=last)?;
                let (earliest, known) = found.unwrap_or((batch, period));
                found = Some((earliest.min(batch), Period { to_ms: period.to_ms.max(known.to_ms), ..known }));
                break;
            }
        }
    }
    Ok(found)
}

/// The result of a search for what a member has missed.
enum Missed {
    Nothing,
    /// This batch and perhaps later ones, with messages in this period.
    Batches {
        first: u64,
        period: Period,
    },
    /// The time is up. The store remembers what has been checked, so the next search gets further.
    Unknown,
}

/// Finds what the node has not fetched of the messages that its member could read until a block.
fn missed(
    view: &mut PrivateView<'_>,
    ended: &AccessEnded,
    scan: &Scan,
    block: u64,
    deadline: Instant,
) -> Result<Missed, HistoryError> {
    let mut found = Missed::Nothing;
    for ((start, end), tags) in devices_by_time(view, scan, ended.device, ended.fromTime..ended.toTime)? {
        let selected = &scan.selection.devices;
        let scope = match (ended.device.is_zero(), selected.is_empty()) {
            (true, true) => Scope::Whole,
            (true, false) => Scope::Devices(selected.iter().copied().collect()),
            (false, _) => Scope::Devices(tags),
        };
        found = match (found, missed_during(view, &scope, start..end, scan, block, deadline)?) {
            (_, Missed::Unknown) => return Ok(Missed::Unknown),
            (Missed::Batches { first, period }, Missed::Batches { first: other, period: more }) => {
                let period = Period { from_ms: period.from_ms.min(more.from_ms), to_ms: period.to_ms.max(more.to_ms) };
                Missed::Batches { first: first.min(other), period }
            }
            (known, Missed::Nothing) => known,
            (_, new) => new,
        };
    }
    Ok(found)
}

/// Like [`missed`], for devices that the member could read for the same Unix seconds.
fn missed_during(
    view: &mut PrivateView<'_>,
    scope: &Scope,
    time: Range<u64>,
    scan: &Scan,
    block: u64,
    deadline: Instant,
) -> Result<Missed, HistoryError> {
    let stream = scan.selection.stream;
    // No device has the zero tag, so it passes only the batches that are held entirely.
    let tags = if let Scope::Devices(tags) = scope { tags.clone() } else { BTreeSet::from([B256::ZERO]) };
    let from_time = time.start.max(scan.times_ms.start() / 1_000);
    let to_time = time.end.min(scan.times_ms.end() / 1_000 + 1);
    let access = Access::during(from_time, to_time);
    let period = Period { from_ms: from_time.saturating_mul(1_000), to_ms: to_time.saturating_mul(1_000) };

    let (mut next, last) = candidate_batches(view, stream, period, block)?.into_inner();
    let store = view.store();
    while let Some(batch) = store.first_unchecked(stream, next..=last, &tags) {
        next = batch + 1;
        let header = view.header(stream, batch)?;
        if !header.overlaps(from_time, to_time) {
            continue;
        }
        if store.missing(stream, batch, scope, &access)?.is_some() {
            return Ok(Missed::Batches { first: batch, period: narrow(view, stream, period, batch..=last)? });
        }
        if Instant::now() >= deadline && store.first_unchecked(stream, batch..=batch, &tags).is_none() {
            return Ok(Missed::Unknown);
        }
    }
    Ok(Missed::Nothing)
}

/// Returns the event that reports a gap at the position of a log, with its block.
fn gap_at(log: &PrivateLog, batch: u64, period: Period, batch_block: Option<U64>) -> (u64, LoggedEvent) {
    let batch = U64::from(batch);
    let first_time_ms = U64::from(period.from_ms);
    let last_time_ms = U64::from(period.to_ms.saturating_sub(1));
    let stream = Some(log.stream);
    let event = LoggedEvent {
        transaction: log.id.transaction,
        log: log.id.log.unwrap_or_default(),
        transaction_hash: log.transaction_hash,
        thing: stream,
        detail: EventDetail::Gap { stream, batch: Some(batch), first_time_ms, last_time_ms, batch_block },
    };
    (log.id.block, event)
}

/// Returns the gap for a batch that the member may read, of a stream that the node does not store. The node may not be
/// listed yet, or its operator has declined the owner. If that changes, the client will have passed the batch.
fn unstored_gap(
    view: &mut PrivateView<'_>,
    filter: &EventFilter,
    log: &PrivateLog,
    batch: u64,
    grants: &[Reader],
) -> Result<Option<(u64, LoggedEvent)>, HistoryError> {
    if grants.is_empty() {
        return Ok(None);
    }
    let Some(Selection { devices, .. }) = select(view, filter, log.stream)? else { return Ok(None) };
    let header = view.header(log.stream, batch)?;
    let is_in_range = filter.from_time_ms.is_none_or(|from_ms| from_ms.to::<u64>() <= header.lastMs)
        && filter.to_time_ms.is_none_or(|to_ms| header.firstMs <= to_ms.to::<u64>());
    let is_granted = grants.iter().any(|grant| {
        let is_selected = grant.device.is_zero() || devices.is_empty() || devices.contains(&grant.device);
        is_selected && header.overlaps(grant.from_time, grant.to_time)
    });
    let period = Period { from_ms: header.firstMs, to_ms: header.lastMs.saturating_add(1) };
    Ok((is_in_range && is_granted).then(|| gap_at(log, batch, period, None)))
}

/// Reads the batches of commitments from the position `from` on. It stops with the message that reaches `limit`.
///
/// An owner decides what its messages cost, so the page also has a time limit, and names the owner that has used it up.
pub(super) fn read(
    stores: &HistoryStores,
    view: &mut PrivateView<'_>,
    filter: &EventFilter,
    logs: &[PrivateLog],
    from: EventId,
    limit: usize,
) -> Result<PrivateEvents, HistoryError> {
    let mut events = PrivateEvents::default();
    let mut weight = 0;
    let mut deadline = None;
    let mut times = BTreeMap::<u32, Duration>::new();
    let [from_time_ms, to_time_ms] = [filter.from_time_ms, filter.to_time_ms].map(|time| time.map(|time| time.to()));
    let time_max = stores.call_time_max.min(SCAN_TIME_MAX);
    let mut unstored = BTreeMap::new();

    for log in logs {
        let PrivateLog { id, stream, .. } = *log;
        let is_relevant = match &log.change {
            PrivateChange::Batch(_) if view.is_reader(stream) => true,
            PrivateChange::Batch(batch) => {
                let grants = match unstored.entry(stream) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(entry) => entry.insert(view.own_grants(stream)?),
                };
                events.gaps.extend(unstored_gap(view, filter, log, *batch, grants)?);
                false
            }
            PrivateChange::Granted(grant) => view.progress.member == Some(grant.member) && view.is_reader(stream),
            // Any owner can name the member as a reader, but only an agreement has its consent.
            PrivateChange::AccessEnded(ended) => {
                let is_named = view.progress.member.is_some_and(|member| ended.members.contains(&member));
                is_named && (ended.isHold || view.is_reader(stream))
            }
        };
        if !is_relevant || id < (EventId { private: None, ..from }) {
            continue;
        }
        let Some(selection) = select(view, filter, stream)? else { continue };
        let batch = match &log.change {
            PrivateChange::Batch(batch) => *batch,
            // The client may have passed commitments before the member could read their batches.
            PrivateChange::Granted(grant) => {
                let started = Instant::now();
                if deadline.is_some_and(|deadline| started >= deadline) {
                    events.end = Some(id.max(from));
                    break;
                }
                deadline = deadline.or(Some(started + time_max));
                let scan = Scan::new(selection, 1..=u64::MAX, from_time_ms, to_time_ms);
                if let Some((first, period)) = granted_batches(stores, view, log, grant, &scan)? {
                    let block = view.header(stream, first)?.blockNumber;
                    if EventId::start_of(block) < from {
                        events.gaps.push(gap_at(log, first, period, Some(U64::from(block))));
                    }
                }
                *times.entry(view.stream(stream)?.member).or_default() += started.elapsed();
                continue;
            }
            // A node that was down has passed the commitments without knowing that it could have fetched their batches.
            PrivateChange::AccessEnded(ended) => {
                let started = Instant::now();
                let scan = Scan::new(selection, 1..=u64::MAX, from_time_ms, to_time_ms);
                let found = missed(view, ended, &scan, id.block, *deadline.get_or_insert(started + time_max))?;
                *times.entry(view.stream(stream)?.member).or_default() += started.elapsed();
                match found {
                    Missed::Nothing => {}
                    Missed::Batches { first, period } => {
                        events.gaps.push(gap_at(log, first, period, None));
                    }
                    Missed::Unknown => {
                        events.end = Some(id.max(from));
                        break;
                    }
                }
                continue;
            }
        };
        let header = view.header(stream, batch)?;
        let mut scan = Scan::new(selection, batch..=batch, from_time_ms, to_time_ms);
        if header.lastMs < *scan.times_ms.start() || header.firstMs > *scan.times_ms.end() {
            continue;
        }

        // The page ends before a batch that it must wait for, so that the client does not skip its readings.
        let is_waiting = view.must_wait(stream, &header);
        if is_waiting || deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            events.end = Some(id.max(from));
            events.waiting_for = is_waiting.then_some(stream);
            break;
        }

        let started = Instant::now();
        scan.deadline = *deadline.get_or_insert(started + time_max);
        if view.is_missing(stream, batch) {
            let period = Period { from_ms: header.firstMs, to_ms: header.lastMs.saturating_add(1) };
            events.gaps.push(gap_at(log, batch, period, None));
        }

        let id_of = |Position { device, index: message, .. }, value| EventId {
            private: Some(BatchPosition { device, message, value }),
            ..id
        };
        let start = from.private.filter(|_| id < from).map(|at| ScanCursor {
            position: Position { batch, device: at.device, index: at.message },
            ..ScanCursor::default()
        });
        let paused = scan.run(view.store(), start, &mut |stored, _| {
            if weight >= limit {
                return Ok(Visit::Stop { values_done: 0 });
            }
            for (value, record) in view.decode(stream, stored)? {
                let id = id_of(stored.position, value);
                if id >= from && scan.accepts(&record) {
                    weight += 1 + record.data.len() / BYTES_PER_EVENT;
                    let device_id = stored.device_id.clone();
                    events.readings.push(PrivateReading { id, device_id, batch, record });
                }
            }
            Ok(Visit::Continue)
        })?;

        *times.entry(view.stream(stream)?.member).or_default() += started.elapsed();
        if let Some(paused) = paused {
            events.end = Some(id_of(paused.position, 0));
            break;
        }
    }

    // A page that has ended early without being full or waiting has run out of time.
    if events.end.is_some() && events.waiting_for.is_none() && weight < limit {
        events.slow_owner = times.into_iter().max_by_key(|(_, time)| *time).map(|(owner, _)| owner);
    }
    Ok(events)
}
