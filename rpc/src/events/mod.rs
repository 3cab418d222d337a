//! The methods for sinks: the feed of events, the IDs of things, and the reports of a sink's position.
mod logs;
mod readings;

use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json},
    limits::{OBSERVATION_VALUES_MAX, OBSERVATION_WAIT_MAX},
    params::Arguments,
};
use alloy_primitives::{B256, U64};
use alloy_sol_types::SolEvent;
use jsonrpsee::server::RegisterMethodError;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings::ThingRegistered;
use pervade_evm_ext::things;
use pervade_rpc_types::{BlockEvents, EventFilter, EventKind, EventPage, SinkReport};
use pervade_storage::{LogFilter, ObservationFilter, Storage, StorageError};
use std::collections::BTreeMap;

/// The number of events after which a page ends with the current block. That is about 1.5 MB of readings.
const EVENTS_MAX: u64 = 32_768;
/// The maximum number of things in one `pervade_getThingIds` call.
const THING_IDS_MAX: usize = 1_024;
/// The maximum number of blocks to read in search of the registration of a retired thing.
const REGISTRATION_BLOCKS_MAX: usize = 4;

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_getEvents", 1, |api, arguments| json(&page(api, &arguments.required(0)?)?))?;
    heavy(module, "pervade_getThingIds", 1, thing_ids)?;
    heavy(module, "pervade_submitSinkStatus", 1, |api, arguments| {
        let report: SinkReport = arguments.required(0)?;
        let sinks = api.context.sinks.as_ref().ok_or(RpcError::NotIndexed)?;
        sinks.submit(&report).map_err(|reason| RpcError::argument(0, reason))?;
        json(&true)
    })
}

/// Returns the latest block in the observation index, after waiting briefly for the index to reach the head.
pub(crate) fn indexed_head(storage: &Storage) -> Result<u64, RpcError> {
    storage.wait_until_indexed(storage.head().number(), OBSERVATION_WAIT_MAX);
    Ok(storage.next_unindexed_block().ok_or(RpcError::NotIndexed)?.saturating_sub(1))
}

/// Returns the error for a block that was expected to exist.
pub(crate) fn missing_block(storage: &Storage, number: u64) -> StorageError {
    match storage.first_block() {
        first if number < first => StorageError::BlockPruned { number, first },
        _ => StorageError::UnknownBlock { number },
    }
}

fn page(api: &Api, filter: &EventFilter) -> Result<EventPage, RpcError> {
    let lists = [&filter.source, &filter.fleet, &filter.subject, &filter.property].map(Vec::len);
    if lists.into_iter().chain([filter.contract.len()]).any(|length| length > OBSERVATION_VALUES_MAX) {
        return Err(RpcError::argument(0, format!("each list accepts at most {OBSERVATION_VALUES_MAX} values")));
    }
    let storage = api.storage();
    let head = indexed_head(storage)?;
    let first = filter.from_block.map_or_else(|| storage.first_indexed_block(), |first| first.to::<u64>().max(1));
    let mut last = filter.to_block.map_or(head, |last| last.to::<u64>().min(head));
    let mut page = EventPage {
        genesis_hash: api.spec().genesis_hash(),
        from_block: U64::from(first),
        next_block: U64::from(first),
        head: U64::from(head),
        ..EventPage::default()
    };
    // A sink that has switched nodes can be ahead of this one.
    if first > last {
        return Ok(page);
    }
    let limit = filter.limit.map_or(EVENTS_MAX, |limit| limit.to::<u64>().clamp(1, EVENTS_MAX));
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);

    // Each step can shorten the range. They are ordered by cost, so that little work is discarded.
    let candidates = logs::candidates(storage, filter, first, &mut last)?;
    let mut found = Vec::new();
    if filter.kinds.contains(&EventKind::Reading) {
        let filter = ObservationFilter {
            subjects: filter.subject.clone(),
            sources: filter.source.clone(),
            fleets: filter.fleet.clone(),
            properties: filter.property.clone(),
            from_block: Some(first),
            to_block: Some(last),
            from_time_ms: filter.from_time_ms.map(|time| time.to()),
            to_time_ms: filter.to_time_ms.map(|time| time.to()),
        };
        let numbered = storage.numbered_observations(&filter, limit)?;
        (found, last) = (numbered.found, numbered.last_block);
    }
    let mut blocks: BTreeMap<u64, BlockEvents> = BTreeMap::new();
    for (number, logs) in logs::read(api, filter, &candidates, limit, &mut last)? {
        blocks.entry(number).or_default().logs = logs;
    }
    let mut packer = readings::ReadingPacker::new(api);
    for block in found.chunk_by(|one, other| one.block == other.block).take_while(|block| block[0].block <= last) {
        let readings = block.iter().map(|found| packer.pack(found, &mut page));
        blocks.entry(block[0].block).or_default().readings = readings.collect::<Result<_, _>>()?;
    }
    for (number, events) in blocks {
        let header = storage.header(number)?.ok_or_else(|| missing_block(storage, number))?;
        page.blocks.push(BlockEvents { number: U64::from(number), timestamp: U64::from(header.timestamp), ..events });
    }
    page.next_block = U64::from(last.saturating_add(1));
    Ok(page)
}

fn thing_ids(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let names: Vec<B256> = arguments.required(0)?;
    if names.len() > THING_IDS_MAX {
        return Err(RpcError::argument(0, format!("at most {THING_IDS_MAX} things are accepted")));
    }
    let (view, mut registered) = (api.storage().latest_view(), BTreeMap::new());
    let mut ids = Vec::with_capacity(names.len());
    for thing in &names {
        if let Some(record) = things::thing(api.spec(), &view, view.number(), *thing)? {
            ids.push(Some(record.id));
            continue;
        }
        if !registered.contains_key(thing) {
            read_registrations(api.storage(), *thing, &names, &mut registered)?;
        }
        ids.push(registered.get(thing).cloned());
    }
    json(&ids)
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
