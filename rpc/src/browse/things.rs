//! `pervade_getThings`: the things of the chain, the newest first, each with what it said last.
//!
//! Logs say which there are. Where a node has none of the first blocks, those that were registered there follow from the state, in the
//! order of the hashes of their descriptions.
use super::{Place, logs::walk};
use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json},
    convert::Quantity,
    eth::LogQuery,
    observations::{Entries, EntryJson},
    params::{Arguments, Number, Number64},
};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolEvent;
use jsonrpsee::server::RegisterMethodError;
use pervade_chainspec::params::{THING_ID_BYTES_MAX, THINGS_ADDRESS};
use pervade_contracts::IThings;
use pervade_evm_ext::things::{self, ThingRecord};
use pervade_storage::{ContentPlace, Direction, LogFilter, ObservationFilter, ObservationPosition, StateView};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Things in one answer: each takes a read of its description.
const THINGS_MAX: u64 = 64;
/// Slots that name descriptions, and other long values, in one answer: each takes a few reads.
const SLOTS_MAX: usize = 4_096;
/// First byte of a cursor that is a place in the state, and no block.
const STATE_CURSOR: u8 = 1;
/// Characters of a title; what is longer is cut.
const TITLE_CHARS_MAX: usize = 256;

pub(super) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_getThings", 1, get_things)
}

#[derive(Deserialize, Default)]
#[serde(default, deny_unknown_fields)]
struct Filter {
    /// Things that belong to this account now.
    owner: Option<Address>,
    /// Part of their ids, in any case.
    text: Option<String>,
    cursor: Option<Number>,
    limit: Option<Number64>,
}

#[derive(Serialize)]
struct PageJson {
    things: Vec<ThingJson>,
    /// The cursor of the next page; `null` at the end.
    next: Option<Quantity<U256>>,
}

#[derive(Serialize)]
struct ThingJson {
    thing: B256,
    id: String,
    /// Of its description.
    title: Option<String>,
    owner: Address,
    #[serde(skip_serializing_if = "Option::is_none")]
    fleet: Option<B256>,
    /// What it said last, by itself or as an answer.
    latest: Option<EntryJson>,
}

fn get_things(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let Filter { owner, text, cursor, limit } = arguments.optional(0)?.unwrap_or_default();
    if text.as_ref().is_some_and(|text| text.len() > THING_ID_BYTES_MAX) {
        return Err(RpcError::argument(0, format!("text: an id has at most {THING_ID_BYTES_MAX} bytes")));
    }
    let mut page = Page {
        api,
        view: api.storage().latest_view(),
        owner,
        text: text.unwrap_or_default().to_lowercase(),
        limit: limit.map_or(THINGS_MAX, |Number64(limit)| limit.clamp(1, THINGS_MAX)),
        entries: Entries::default(),
        things: Vec::new(),
    };
    let next = match cursor.as_ref().and_then(|Number(cursor)| place(*cursor)) {
        Some(from) => page.add_older(&from)?.map(state_cursor),
        None => match page.add_logged(cursor)? {
            None if api.storage().first_block() > 0 => Some(state_cursor(ContentPlace::default())),
            next => next.map(|place| place.cursor()),
        },
    };
    json(&PageJson { things: page.things, next: next.map(Quantity) })
}

fn state_cursor(ContentPlace(place): ContentPlace) -> U256 {
    U256::from_be_slice(&[&[STATE_CURSOR][..], &place].concat())
}

/// The place in the state that a cursor is; `None`: it is one of logs.
fn place(cursor: U256) -> Option<ContentPlace> {
    let [STATE_CURSOR, place @ ..] = cursor.to_be_bytes::<32>() else { return None };
    Some(ContentPlace(place))
}

/// What is wanted, and what was found.
struct Page<'a> {
    api: &'a Api,
    view: StateView,
    owner: Option<Address>,
    text: String,
    limit: u64,
    entries: Entries,
    things: Vec<ThingJson>,
}

impl Page<'_> {
    fn add_logged(&mut self, cursor: Option<Number>) -> Result<Option<Place>, RpcError> {
        let mut seen = BTreeSet::new();
        walk(self.api, &registrations(self.owner, None), cursor, |_, receipts, (transaction, position, _)| {
            let log = receipts.get(transaction).and_then(|receipt| receipt.logs.get(position));
            let Some(id) = log.and_then(|log| log.topics().get(1)).copied() else { return Ok(true) };
            if !seen.insert(id) {
                return Ok(true);
            }
            // Its id is in the log: whom the text leaves out costs no look into the state.
            let registered = log.and_then(|log| IThings::ThingRegistered::decode_log_data(&log.data).ok());
            if registered.as_ref().is_none_or(|registered| self.has_text(&registered.id)) {
                // A thing that was registered anew is listed once, in its place of today.
                self.add(id, |record| registered.is_none_or(|registered| registered.generation == record.generation))?;
            }
            Ok(self.has_room())
        })
    }

    fn add_older(&mut self, from: &ContentPlace) -> Result<Option<ContentPlace>, RpcError> {
        let found = self.api.storage().content_slots(&THINGS_ADDRESS, from, SLOTS_MAX)?;
        for (slot, place) in found.slots {
            if !self.has_room() {
                return Ok(Some(place));
            }
            let thing = things::thing_described_at(self.api.spec(), &self.view, self.view.number(), slot)?;
            let Some(id) = thing else { continue };
            let mut is_in_logs = false;
            walk(self.api, &registrations(self.owner, Some(id)), None, |_, _, _| {
                is_in_logs = true;
                Ok(false)
            })?;
            if !is_in_logs {
                self.add(id, |_| true)?;
            }
        }
        Ok(found.next)
    }

    fn has_room(&self) -> bool {
        (self.things.len() as u64) < self.limit
    }

    fn has_text(&self, id: &str) -> bool {
        id.to_lowercase().contains(&self.text)
    }

    /// Adds a thing that is registered now, if it is wanted.
    fn add(&mut self, id: B256, is_wanted: impl FnOnce(&ThingRecord) -> bool) -> Result<(), RpcError> {
        let record = things::thing(self.api.spec(), &self.view, self.view.number(), id)?;
        let Some(record) = record.filter(|record| self.has_text(&record.id) && is_wanted(record)) else {
            return Ok(());
        };
        if self.owner.is_none_or(|owner| owner == record.owner) {
            self.things.push(summary(self.api, &mut self.entries, id, record)?);
        }
        Ok(())
    }
}

/// Logs that say which things there are, or which an account got; or whether a thing is among them.
fn registrations(owner: Option<Address>, thing: Option<B256>) -> LogQuery {
    let registered = IThings::ThingRegistered::SIGNATURE_HASH;
    let thing = thing.into_iter().collect();
    let topics = match owner {
        None => vec![vec![registered], thing],
        Some(owner) => {
            vec![vec![registered, IThings::ThingTransferred::SIGNATURE_HASH], thing, vec![owner.into_word()]]
        }
    };
    LogQuery::over_all(LogFilter { addresses: vec![THINGS_ADDRESS], topics })
}

fn summary(api: &Api, entries: &mut Entries, thing: B256, record: ThingRecord) -> Result<ThingJson, RpcError> {
    let filter = ObservationFilter {
        sources: vec![thing],
        direction: Direction::Backward,
        from: ObservationPosition { block: u64::MAX, ordinal: u32::MAX },
        ..ObservationFilter::default()
    };
    let latest = match api.storage().observations(&filter, 1)?.found.first() {
        Some((position, said)) => Some(entries.entry(api, position.block, said)?),
        None => None,
    };
    Ok(ThingJson {
        thing,
        id: record.id,
        title: title(&record.description),
        owner: record.owner,
        fleet: record.fleet,
        latest,
    })
}

/// The title of a Thing Description, if it has one.
fn title(description: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Titled {
        title: String,
    }
    let Titled { title } = serde_json::from_slice(description).ok()?;
    Some(title.chars().take(TITLE_CHARS_MAX).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_title_is_cut_at_its_limit() {
        let of = |count| title(format!("{{\"title\":\"{}\",\"id\":\"x\"}}", "ü".repeat(count)).as_bytes());
        assert_eq!(of(TITLE_CHARS_MAX).unwrap().chars().count(), TITLE_CHARS_MAX);
        assert_eq!(of(TITLE_CHARS_MAX + 1).unwrap().chars().count(), TITLE_CHARS_MAX);
        assert_eq!(title(b"{\"id\":\"x\"}"), None);
    }
}
