//! The queries of sinks and archives: the feed of events, the IDs of things, and whole blocks.
mod blocks;
mod candidates;
mod logs;
mod private;
mod readings;
mod redecoded;

pub use blocks::archive_blocks;

use crate::{
    HistoryError, HistoryStores,
    corrections::{Lens, Marks, ReadingKey},
    filters::{check_ranges, check_sources_and_fleets},
    limits::{OBSERVATION_VALUES_MAX, OBSERVATION_WAIT_MAX},
    private::PrivateView,
};
use alloy_primitives::{B256, Log, U64};
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings::ThingRegistered;
use pervade_evm_ext::things;
use pervade_rpc_types::{
    AgreementEvent, BatchReadings, BlockEvents, CompactReading, EventFilter, EventId, EventKind, EventPage, KnownBlock,
    LoggedEvent, ReadingView,
};
use pervade_storage::{LogFilter, NumberedObservation, ObservationFilter, ObservationRecord, Storage, StorageError};
use private::{PrivateEvents, PrivateReading};
use std::collections::BTreeMap;

/// The number of events after which a page ends with the current block. That is about 1.5 MB of readings.
const EVENTS_MAX: usize = 32_768;
/// The number of public events after which a page ends within a block, if the client accepts that.
const SPLIT_EVENTS: usize = 2 * EVENTS_MAX;
/// The number of bytes of data that count as one more event against these limits.
const BYTES_PER_EVENT: usize = 128;
/// The maximum number of blocks to read in search of the registration of a retired thing.
const REGISTRATION_BLOCKS_MAX: usize = 4;

/// Turns the logs of the Agreements contract into events.
pub trait AgreementFeed {
    /// Returns the signatures of the logs that can become events.
    fn signatures(&self) -> &[B256];

    /// Returns the event for a log, if there is one and the filter selects it.
    fn event(&self, log: &Log, filter: &EventFilter) -> Result<Option<AgreementEvent>, HistoryError>;
}

/// Returns the latest block in the observation index, after waiting briefly for the index to reach the head.
pub(crate) fn indexed_head(storage: &Storage) -> Result<u64, HistoryError> {
    storage.wait_until_indexed(storage.head().number(), OBSERVATION_WAIT_MAX);
    Ok(storage.next_unindexed_block().ok_or(HistoryError::NotIndexed)?.saturating_sub(1))
}

/// Returns the error for a block that was expected to exist.
pub fn missing_block(storage: &Storage, number: u64) -> StorageError {
    match storage.first_block() {
        first if number < first => StorageError::BlockPruned { number, first },
        _ => StorageError::UnknownBlock { number },
    }
}

/// Returns a page of the feed of events.
pub fn page(
    stores: &HistoryStores,
    agreements: &dyn AgreementFeed,
    filter: &EventFilter,
    has_private_role: bool,
) -> Result<EventPage, HistoryError> {
    let lists = [&filter.source, &filter.fleet, &filter.subject, &filter.property].map(Vec::len);
    if lists.into_iter().chain([filter.contract.len()]).any(|length| length > OBSERVATION_VALUES_MAX) {
        return Err(HistoryError::argument(0, format!("each list accepts at most {OBSERVATION_VALUES_MAX} values")));
    }
    let from_block = filter.from_event.map(|from| U64::from(from.block)).or(filter.from_block);
    check_ranges([from_block, filter.to_block], [filter.from_time_ms, filter.to_time_ms])?;
    // Other events, such as the notices of a fleet's trigger, can name a fleet as their thing.
    if filter.kinds.contains(&EventKind::Reading) {
        check_sources_and_fleets(stores, 0, &filter.source, &filter.fleet, has_private_role)?;
    }
    if let Some(id) = filter.correction {
        return redecoded::page_of_correction(stores, agreements, filter, id.to(), has_private_role);
    }
    let lens = Lens::of(stores, filter.view.unwrap_or(ReadingView::Distinct))?;
    page_through(stores, agreements, filter, lens, has_private_role)
}

/// Returns the page of a filter that has been checked.
fn page_through(
    stores: &HistoryStores,
    agreements: &dyn AgreementFeed,
    filter: &EventFilter,
    lens: Lens,
    has_private_role: bool,
) -> Result<EventPage, HistoryError> {
    let storage = stores.storage();
    let head = indexed_head(storage)?;
    // The block may not be there yet, but the call that finds it is also the first to return later events.
    if let Some(KnownBlock { number, hash }) = filter.known_block
        && storage.block_hash(number.to())?.is_some_and(|own| own != hash)
    {
        let reason = format!("knownBlock: this node has another block {number}, so the chain has been replaced");
        return Err(HistoryError::argument(0, reason));
    }
    let mut view = private::open(stores, filter, has_private_role)?;
    if let Some(view) = &mut view {
        view.set_lens(lens.clone());
    }
    let from = match (filter.from_event, filter.from_block) {
        (Some(_), Some(_)) => return Err(HistoryError::argument(0, "specify at most one of fromBlock and fromEvent")),
        (Some(from), None) => from,
        (None, first) => EventId::start_of(first.map_or_else(|| storage.first_indexed_block(), |first| first.to())),
    };
    let from = from.max(EventId::start_of(1));
    let examined = view.as_ref().map_or(head, |view| view.progress.block);
    let first = from.block;
    let mut last = filter.to_block.map_or(head, |last| last.to()).min(head).min(examined);
    let mut page = EventPage {
        genesis_hash: stores.spec().genesis_hash(),
        from_block: U64::from(first),
        next_block: U64::from(first),
        next_event: from,
        head: U64::from(head.min(examined)),
        ..EventPage::default()
    };
    if let Some(view) = &view {
        let blocks = filter.except_streams.iter().map(|stream| (*stream, U64::from(view.complete_block(*stream))));
        page.stalled = blocks.filter(|(_, block)| *block < U64::from(examined)).collect();
    }
    // A sink that has switched nodes can be ahead of this one.
    if first > last {
        return Ok(page);
    }
    let limit = filter.limit.map_or(EVENTS_MAX, |limit| limit.saturating_to::<usize>().clamp(1, EVENTS_MAX));

    // Each step can shorten the range. They are ordered by cost, so that little work is discarded.
    let candidates = match filter.without_blocks || filter.correction.is_some() {
        true => Vec::new(),
        false => candidates::candidates(storage, agreements, filter, view.is_some(), first, &mut last)?,
    };
    let mut public = Vec::new();
    let mut skipped = Vec::new();
    let is_only_private = filter.without_blocks || filter.only_owner.is_some() || filter.only_stream.is_some();
    if filter.kinds.contains(&EventKind::Reading) && !is_only_private {
        skipped = logs::skipped(storage, filter, first.max(storage.first_indexed_block()), &mut last)?;
        let filter = ObservationFilter {
            subjects: filter.subject.clone(),
            sources: filter.source.clone(),
            fleets: filter.fleet.clone(),
            properties: filter.property.clone(),
            from_block: Some(first),
            to_block: Some(last),
            from_time_ms: filter.from_time_ms.map(|time| time.to()),
            to_time_ms: filter.to_time_ms.map(|time| time.to()),
            allows_postdated_gap: false,
            omissions: lens.omissions.clone(),
        };
        let numbered = redecoded::public_readings(stores, &filter, &lens, limit)?;
        public = numbered.found;
        last = numbered.last_block;
    }
    let logs::Logs { events: mut logged, private: mut private_logs } =
        logs::read(stores, agreements, filter, &candidates, limit, &mut last)?;
    let mut block_times = BTreeMap::new();
    if let Some(view) = view.as_mut().filter(|_| filter.without_blocks) {
        private_logs = private::commitments_in_state(view, filter, first, &mut last, &mut block_times)?;
    }
    let found =
        view.as_mut().map(|view| private::read(stores, view, filter, &private_logs, from, limit)).transpose()?;
    let PrivateEvents { readings: mut private, gaps, end: private_end, waiting_for, slow_owner } =
        found.unwrap_or_default();
    logged.extend(gaps.into_iter().chain(skipped).map(|(block, gap)| (block, 1, gap)));
    logged.sort_by_key(|(block, _, log)| (*block, log.log));
    if filter.correction.is_some() {
        logged.clear();
        public.retain(|found| lens.redecoding_of(found.block, &found.record).is_some());
        private.retain(|found| lens.redecoding_of(found.id.block, &found.record).is_some());
    }
    // The readings that a correction leaves as they are belong to it too, so that they can replace the originals as a whole.
    let marks = |block, record: &ObservationRecord| match filter.correction {
        Some(id) => Marks { correction: None, decoded_by: Some(id.to()) },
        None => lens.marks(ReadingKey::of(block, record)),
    };

    let mut end = private_end.unwrap_or(EventId::start_of(last.saturating_add(1)));
    let log_id = |block: u64, log: &LoggedEvent| EventId::of_log(block, log.transaction, log.log);
    if filter.from_event.is_some() || view.is_some() {
        let readings = public.iter().map(|found| (reading_id(found), 1 + found.record.data.len() / BYTES_PER_EVENT));
        let weights = readings.chain(logged.iter().map(|(block, weight, log)| (log_id(*block, log), *weight)));
        end = split(weights.filter(|(id, _)| (from..end).contains(id)).collect(), SPLIT_EVENTS).unwrap_or(end);
    }
    let range = from..end;
    let mut packer = readings::ReadingPacker::new(stores);
    let mut blocks: BTreeMap<u64, BlockEvents> = BTreeMap::new();
    for (block, _, log) in logged.into_iter().filter(|(block, _, log)| range.contains(&log_id(*block, log))) {
        blocks.entry(block).or_default().logs.push(log);
    }
    public.retain(|found| range.contains(&reading_id(found)));
    for block in public.chunk_by(|one, other| one.block == other.block) {
        let readings = block
            .iter()
            .map(|found| packer.pack(&found.record, found.index, marks(found.block, &found.record), &mut page));
        blocks.entry(block[0].block).or_default().readings = readings.collect::<Result<_, _>>()?;
    }
    let private = &private[..private.partition_point(|found| found.id < end)];
    let mut device_ids = BTreeMap::new();
    for batch in private.chunk_by(|one, other| (one.id.block, one.id.log) == (other.id.block, other.id.log)) {
        let mut readings = Vec::with_capacity(batch.len());
        for PrivateReading { id, device_id, record, .. } in batch {
            let at = id.private.unwrap_or_default();
            let packed = packer.pack(record, at.value, marks(id.block, record), &mut page)?;
            device_ids.entry(packed.source).or_insert_with(|| device_id.to_string());
            readings.push((at.message, CompactReading { transaction: id.transaction, log: id.log, ..packed }));
        }
        let packed = BatchReadings { batch: U64::from(batch[0].batch), readings };
        blocks.entry(batch[0].id.block).or_default().batches.push(packed);
    }
    for (number, events) in blocks {
        let time = match block_times.get(&number) {
            Some(time) => *time,
            None => storage.header(number)?.ok_or_else(|| missing_block(storage, number))?.timestamp,
        };
        page.blocks.push(BlockEvents { number: U64::from(number), timestamp: U64::from(time), ..events });
    }
    page.rejected = view.as_mut().map(PrivateView::take_rejected).unwrap_or_default();
    page.device_ids = device_ids.into_iter().collect();
    page.waiting_for = waiting_for.filter(|_| private_end == Some(end));
    if let Some((view, stream)) = view.as_mut().zip(page.waiting_for) {
        page.waiting_for_owner = Some(view.stream(stream)?.member);
    }
    page.next_block = U64::from(end.block);
    page.next_event = end;
    let number = end.block.saturating_sub(u64::from(end == EventId::start_of(end.block)));
    page.last_block = storage.block_hash(number)?.map(|hash| KnownBlock { number: U64::from(number), hash });
    page.slow_owner = slow_owner;
    Ok(page)
}

const fn reading_id(found: &NumberedObservation) -> EventId {
    let NumberedObservation { block, index, record } = found;
    EventId { block: *block, transaction: record.transaction, log: record.log, index: *index, private: None }
}

/// Returns the first event that follows events with a total weight of at least `limit`.
fn split(mut weights: Vec<(EventId, usize)>, limit: usize) -> Option<EventId> {
    weights.sort_by_key(|(id, _)| *id);
    let mut total = 0;
    weights.into_iter().find_map(|(id, weight)| {
        let is_full = total >= limit;
        total += weight;
        is_full.then_some(id)
    })
}

/// Returns the IDs of things, including retired ones. With `is_private`, it also finds those of private devices.
pub fn thing_ids(
    stores: &HistoryStores,
    names: &[B256],
    is_private: bool,
    has_private_role: bool,
) -> Result<Vec<Option<String>>, HistoryError> {
    let view = stores.storage().latest_view();
    let mut registered = BTreeMap::new();

    let mut private = is_private.then(|| PrivateView::open(stores, has_private_role)).transpose()?;
    let mut ids = Vec::with_capacity(names.len());
    for thing in names {
        if let Some(id) = private.as_mut().map(|private| private.id_of(*thing)).transpose()?.flatten() {
            ids.push(Some(id));
            continue;
        }
        if let Some(record) = things::thing(stores.spec(), &view, view.number(), *thing)? {
            ids.push(Some(record.id));
            continue;
        }
        if !registered.contains_key(thing) {
            read_registrations(stores.storage(), *thing, names, &mut registered)?;
        }
        ids.push(registered.get(thing).cloned());
    }
    Ok(ids)
}

/// Reads the blocks that registered `thing`, and records the IDs of all `wanted` things that they registered.
fn read_registrations(
    storage: &Storage,
    thing: B256,
    wanted: &[B256],
    registered: &mut BTreeMap<B256, String>,
) -> Result<(), StorageError> {
    let topics = vec![vec![ThingRegistered::SIGNATURE_HASH], vec![thing]];
    let filter = LogFilter { addresses: vec![THINGS_ADDRESS], topics };
    // A registration is the first log of its thing, so the oldest candidate is nearly always the right one.
    let blocks = match storage.blocks_with_logs(&filter, storage.first_block(), u64::MAX, REGISTRATION_BLOCKS_MAX) {
        Err(StorageError::BlockPruned { .. }) => Vec::new(),
        blocks => blocks?,
    };
    for number in blocks {
        let receipts = storage.receipts(number)?.unwrap_or_default();
        let logs = receipts.iter().flat_map(|receipt| &receipt.logs).filter(|log| log.address == THINGS_ADDRESS);
        let logs = logs.filter(|log| log.topics().first() == Some(&ThingRegistered::SIGNATURE_HASH));
        let events = logs.filter_map(|log| ThingRegistered::decode_log_data(&log.data).ok());
        registered.extend(events.filter(|event| wanted.contains(&event.thing)).map(|event| (event.thing, event.id)));
        if registered.contains_key(&thing) {
            break;
        }
    }
    Ok(())
}
