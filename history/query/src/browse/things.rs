//! Lists the registered things, newest first, each with its latest observation, and finds one by its ID.
//!
//! The list comes from the registration logs. If the node lacks the earliest blocks, the things that were registered in
//! them are read from the state afterward, ordered by the hash of their description.
use super::{
    LogPageCursor,
    logs::{events, walk},
    matching,
};
use crate::{
    HistoryError, HistoryStores,
    corrections::Lens,
    lookup::names_with_id,
    observations::{EntryBuilder, Search, public_history},
    private::PrivateView,
};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IThings, Rules};
use pervade_evm_ext::{
    private::PrivateState,
    things::{self, ThingRecord},
};
use pervade_private_access::decode_log;
use pervade_rpc_types::{ReadingView, ThingPage, ThingSummary};
use pervade_storage::{ContentCursor, LogFilter, ObservationFilter, StateView};
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

/// The maximum number of things per page. Each requires reading its description.
const THINGS_MAX: u64 = 64;
/// The maximum number of blob slots to scan per page. Each requires a few reads.
const SLOTS_MAX: usize = 4_096;
/// The number of things from the logs that a page remembers while it scans the state.
const LOGGED_MAX: usize = 1 << 17;
/// The first byte of a cursor that points into the state rather than into the logs.
const STATE_CURSOR: u8 = 1;
/// The maximum length of a title, in characters. Longer titles are truncated.
const TITLE_CHARS_MAX: usize = 256;

/// The criteria and the position of a page of things.
#[derive(Default)]
pub struct ThingQuery {
    /// Matches the things that this account currently owns.
    pub owner: Option<Address>,
    /// Matches the things and fleets that name this gateway, without their instances.
    pub gateway: Option<Address>,
    /// Matches the instances of this fleet.
    pub fleet: Option<B256>,
    /// Matches the things with exactly this ID.
    pub id: Option<String>,
    /// Matches the things whose ID contains this string, ignoring case.
    pub text: Option<String>,
    /// The `next` of the previous page.
    pub cursor: Option<U256>,
    /// The most things on the page.
    pub limit: Option<u64>,
}

/// Resolves an ID like `IThings.resolve`, and returns each match with its owner. Without an owner, it searches the whole
/// chain. For a client with the role `private`, that includes the private devices that the node holds.
pub fn things_with_id(
    stores: &HistoryStores,
    id: &str,
    owner: Option<Address>,
    has_private_role: bool,
) -> Result<Vec<(B256, Address)>, HistoryError> {
    if id.len() > Rules::LATEST.limits.thing_id_bytes_max {
        return Err(HistoryError::argument(
            0,
            format!("a thing ID has at most {} bytes", Rules::LATEST.limits.thing_id_bytes_max),
        ));
    }
    let mut found: Vec<_> = match owner {
        Some(owner) => {
            let view = stores.storage().latest_view();
            let names = things::things_with_id(stores.spec(), &view, view.number(), owner, id)?;
            names.into_iter().map(|name| (name, owner)).collect()
        }
        None => owners_of(stores, id)?,
    };
    if let Some(mut private) = PrivateView::if_available(stores, has_private_role) {
        found.extend(owned_by(owner, private.with_id(id, false)?));
    }
    if found.is_empty() && has_private_role && hides_devices(stores) {
        return Err(HistoryError::PrivateBehind);
    }
    Ok(found)
}

/// Like [`things_with_id`], for retired things and the devices of retired private streams.
pub fn retired_with_id(
    stores: &HistoryStores,
    id: &str,
    owner: Option<Address>,
    has_private_role: bool,
) -> Result<Vec<(B256, Address)>, HistoryError> {
    let private = PrivateView::if_available(stores, has_private_role);
    let mut found = Vec::from_iter(retired(stores, id, owner)?);
    if let Some(mut private) = private {
        found.extend(owned_by(owner, private.with_id(id, true)?));
    }
    Ok(found)
}

fn owned_by(owner: Option<Address>, all: BTreeMap<B256, Address>) -> impl Iterator<Item = (B256, Address)> {
    all.into_iter().filter(move |(_, of)| owner.is_none_or(|owner| owner == *of))
}

/// Returns the thing that a search for an ID has found, or an error if it has found none or several.
pub fn only_thing(found: &[(B256, Address)], id: &str, owner: Option<Address>) -> Result<B256, HistoryError> {
    let reason = match (found, owner) {
        ([(thing, _)], _) => return Ok(*thing),
        ([], Some(owner)) => format!("account {owner} owns no thing with the ID {id}"),
        ([], None) => format!("no thing with the ID {id} is registered"),
        (several, _) => {
            let all: Vec<_> = several.iter().map(|(thing, owner)| format!("{thing} of {owner}")).collect();
            format!("several things have the ID {id}; specify the owner or the on-chain ID: {}", all.join(", "))
        }
    };
    Err(HistoryError::argument(0, reason))
}

/// Returns whether the private store may have devices that it cannot show now.
fn hides_devices(stores: &HistoryStores) -> bool {
    let progress = stores.private.as_ref().map(|service| service.progress().borrow().clone());
    progress.is_some_and(|progress| !progress.is_synced || !progress.erasing.is_empty())
}

/// Searches the retained logs for the retired things with this ID. Returns each with the account that registered it.
fn retired(stores: &HistoryStores, id: &str, owner: Option<Address>) -> Result<BTreeMap<B256, Address>, HistoryError> {
    let mut found = BTreeMap::new();
    let names = names_with_id(stores, id)?;
    if names.as_ref().is_some_and(BTreeSet::is_empty) {
        return Ok(found);
    }

    let filter = registrations(owner, names.unwrap_or_default());
    let mut cursor = None;
    let started = Instant::now();
    let view = stores.storage().latest_view();
    loop {
        let next = walk(stores, &filter, cursor, |_, receipts, (transaction, position, _)| {
            let log = receipts.get(transaction).and_then(|receipt| receipt.logs.get(position));
            if let Some(logged) = log.and_then(decode_log::<IThings::ThingRegistered>).filter(|logged| logged.id == id)
                && things::thing(stores.spec(), &view, view.number(), logged.thing)?.is_none()
            {
                found.insert(logged.thing, logged.owner);
            }
            Ok(true)
        })?;
        let Some(next) = next else { return Ok(found) };
        if started.elapsed() > stores.call_time_max {
            return Err(HistoryError::InvalidParams {
                reason: "searching retired things takes too long; use the on-chain ID",
            });
        }
        cursor = Some(next.cursor());
    }
}

/// Returns the things with this ID among all accounts, each with its owner. Of an ambiguous ID, it may return only some.
pub fn owners_of(stores: &HistoryStores, id: &str) -> Result<Vec<(B256, Address)>, HistoryError> {
    match indexed_owners(stores, id)? {
        Some(found) => Ok(found),
        None => search_owners(stores, id),
    }
}

/// Implements [`owners_of`], unless the chain has too many things for the index.
fn indexed_owners(stores: &HistoryStores, id: &str) -> Result<Option<Vec<(B256, Address)>>, HistoryError> {
    let Some(names) = names_with_id(stores, id)? else { return Ok(None) };
    let view = stores.storage().latest_view();
    let mut found = Vec::new();
    for name in names {
        let record = things::thing(stores.spec(), &view, view.number(), name)?;
        found.extend(record.filter(|record| record.id == id).map(|record| (name, record.owner)));
        if found.len() as u64 == THINGS_MAX {
            break;
        }
    }
    Ok(Some(found))
}

/// Implements [`owners_of`] by reading all registrations, until the ID is known to be unique or ambiguous.
fn search_owners(stores: &HistoryStores, id: &str) -> Result<Vec<(B256, Address)>, HistoryError> {
    let mut found = BTreeMap::new();
    let mut cursor = None;
    let started = Instant::now();
    loop {
        let page = page(stores, ThingQuery { id: Some(id.to_owned()), cursor, ..ThingQuery::default() })?;
        found.extend(page.things.iter().map(|thing| (thing.thing, thing.owner)));
        if page.next.is_none() || found.len() > 1 {
            return Ok(found.into_iter().collect());
        }
        if started.elapsed() > stores.call_time_max {
            return Err(HistoryError::InvalidParams {
                reason: "searching all accounts takes too long; specify the owner",
            });
        }
        cursor = page.next;
    }
}

/// Returns a page of the things and fleets that name a gateway, and the next cursor.
pub fn things_of_gateway(
    stores: &HistoryStores,
    gateway: Address,
    cursor: Option<U256>,
) -> Result<(Vec<B256>, Option<U256>), HistoryError> {
    let page = page(stores, ThingQuery { gateway: Some(gateway), cursor, ..ThingQuery::default() })?;
    Ok((page.things.iter().map(|listed| listed.thing).collect(), page.next))
}

/// Returns a page of the registered things.
pub fn page(stores: &HistoryStores, filter: ThingQuery) -> Result<ThingPage, HistoryError> {
    let ThingQuery { owner, gateway, fleet, id, text, cursor, limit } = filter;
    if fleet.is_some() && owner.is_some() {
        return Err(HistoryError::argument(0, "fleet: it cannot be combined with owner"));
    }
    if text.as_ref().is_some_and(|text| text.len() > Rules::LATEST.limits.thing_id_bytes_max) {
        return Err(HistoryError::argument(
            0,
            format!("text: a thing ID has at most {} bytes", Rules::LATEST.limits.thing_id_bytes_max),
        ));
    }
    let mut page = PageBuilder {
        stores,
        view: stores.storage().latest_view(),
        owner,
        gateway,
        fleet,
        id,
        text: text.unwrap_or_default().to_lowercase(),
        limit: limit.map_or(THINGS_MAX, |limit| limit.clamp(1, THINGS_MAX)),
        entries: EntryBuilder::default(),
        logged: BTreeSet::new(),
        things: Vec::new(),
    };

    // Only the logs can order several things with one ID.
    if let Some(id) = page.id.as_ref().filter(|_| cursor.is_none())
        && let Some(found) = indexed_owners(stores, id)?.filter(|found| found.len() < 2)
    {
        found.into_iter().try_for_each(|(name, _)| page.add(name, |_| Ok(true)))?;
        return Ok(ThingPage { things: page.things, next: None });
    }

    let next = match cursor.and_then(decode_state_cursor) {
        Some(from) => page.add_older(&from)?.map(state_cursor),
        None => match page.add_logged(cursor)? {
            None if stores.storage().first_block() > 0 => page.add_older(&ContentCursor::default())?.map(state_cursor),
            next => next.map(|position| position.cursor()),
        },
    };
    Ok(ThingPage { things: page.things, next })
}

/// Returns the devices of a public fleet. That includes the retired ones whose enrollment the node retains.
pub(crate) fn instances(stores: &HistoryStores, fleet: B256) -> Result<BTreeSet<B256>, HistoryError> {
    let view = stores.storage().latest_view();
    let started = Instant::now();
    let enrolled = events::<IThings::Enrolled>(stores, THINGS_ADDRESS, &[None, Some(fleet)])?;
    let mut found: BTreeSet<_> = enrolled.iter().map(|it| it.thing).collect();
    let mut next = (stores.storage().first_block() > 0).then(ContentCursor::default);
    while let Some(from) = next {
        if started.elapsed() > stores.call_time_max {
            return Err(HistoryError::InvalidParams { reason: "listing the fleet takes too long; query its devices" });
        }
        let page = stores.storage().content_slots(&THINGS_ADDRESS, &from, SLOTS_MAX)?;
        for (slot, _) in page.slots {
            if let Some(thing) = things::thing_described_at(stores.spec(), &view, view.number(), slot)?
                && things::fleet_of(stores.spec(), &view, view.number(), thing)? == Some(fleet)
            {
                found.insert(thing);
            }
        }
        next = page.next;
    }
    Ok(found)
}

/// Returns a page of the devices that the node holds of a private stream.
pub fn private_page(
    stores: &HistoryStores,
    has_private_role: bool,
    stream: B256,
    filter: &ThingQuery,
) -> Result<ThingPage, HistoryError> {
    if filter.owner.is_some() || filter.fleet.is_some() || filter.id.is_some() || filter.text.is_some() {
        return Err(HistoryError::argument(0, "privateStream: it can only be combined with cursor and limit"));
    }
    let limit = filter.limit.map_or(THINGS_MAX, |limit| limit.clamp(1, THINGS_MAX));
    let after = filter.cursor.map(B256::from);
    PrivateView::open(stores, has_private_role)?.devices(stream, after, limit as usize)
}

/// Returns a page of the private streams that an account owns. They come from the state, so every node lists them all.
pub fn private_streams(stores: &HistoryStores, owner: Address, filter: &ThingQuery) -> Result<ThingPage, HistoryError> {
    if filter.owner.is_some() || filter.fleet.is_some() || filter.id.is_some() || filter.text.is_some() {
        return Err(HistoryError::argument(0, "privateOwner: it can only be combined with cursor and limit"));
    }
    let limit = filter.limit.map_or(THINGS_MAX, |limit| limit.clamp(1, THINGS_MAX));
    let skipped: u64 = filter.cursor.unwrap_or_default().saturating_to();
    let view = stores.storage().latest_view();
    let mut state = PrivateState::new(stores.spec(), &view, view.number(), 0);
    let mut entries = EntryBuilder::default();
    let mut found = Vec::new();
    for (index, stream) in state.streams(skipped)?.into_iter().enumerate() {
        if found.len() as u64 == limit || index == SLOTS_MAX {
            return Ok(ThingPage { things: found, next: Some(U256::from(skipped + index as u64)) });
        }
        let record = things::thing(stores.spec(), &view, view.number(), stream)?;
        if let Some(record) = record.filter(|record| record.owner == owner) {
            found.push(summary(stores, &mut entries, stream, record)?);
        }
    }
    Ok(ThingPage { things: found, next: None })
}

fn state_cursor(ContentCursor(position): ContentCursor) -> U256 {
    U256::from_be_slice(&[&[STATE_CURSOR][..], &position].concat())
}

/// Decodes a state cursor, or returns `None` for a log cursor.
fn decode_state_cursor(cursor: U256) -> Option<ContentCursor> {
    let [STATE_CURSOR, position @ ..] = cursor.to_be_bytes::<32>() else { return None };
    Some(ContentCursor(position))
}

/// The filter of a page and the things that have been collected so far.
struct PageBuilder<'a> {
    stores: &'a HistoryStores,
    view: StateView,
    owner: Option<Address>,
    gateway: Option<Address>,
    fleet: Option<B256>,
    id: Option<String>,
    text: String,
    limit: u64,
    entries: EntryBuilder,
    /// Some of the things that are known to be in the retained logs.
    logged: BTreeSet<B256>,
    things: Vec<ThingSummary>,
}

impl PageBuilder<'_> {
    fn add_logged(&mut self, cursor: Option<U256>) -> Result<Option<LogPageCursor>, HistoryError> {
        let mut seen = BTreeSet::new();
        let any_registration = registrations(None, None);
        let filter = self.fleet.map_or_else(|| registrations(self.owner, None), enrollments);
        walk(self.stores, &filter, cursor, |_, receipts, (transaction, position, _)| {
            // An instance's first enrollment directly follows its registration.
            let position = position.saturating_sub(usize::from(self.fleet.is_some()));
            let log = receipts.get(transaction).and_then(|receipt| receipt.logs.get(position));
            let Some(id) = log.and_then(|log| log.topics().get(1)).copied() else { return Ok(true) };
            // The next log marks an instance, which saves reading the state for each device of a large fleet.
            let next = receipts.get(transaction).and_then(|receipt| receipt.logs.get(position + 1));
            let is_instance = next.is_some_and(|next| {
                next.address == THINGS_ADDRESS && next.topics().starts_with(&[IThings::Enrolled::SIGNATURE_HASH, id])
            });
            let is_later_enrollment =
                self.fleet.is_some() && !(is_instance && log.is_some_and(|log| any_registration.matches(log)));
            if is_later_enrollment || (is_instance && self.gateway.is_some()) || !seen.insert(id) {
                return Ok(true);
            }
            // The log contains the ID, so things that do not match the search string need no state read.
            let registered = log.and_then(|log| IThings::ThingRegistered::decode_log_data(&log.data).ok());
            if registered.as_ref().is_none_or(|registered| self.has_text(&registered.id)) {
                // A thing is listed only once, at its latest registration. A transfer also starts a generation.
                let stores = self.stores;
                self.add(id, |record| match registered {
                    Some(logged) if logged.generation != record.generation => {
                        Ok(last_registered_generation(stores, id)?.is_none_or(|last| last == logged.generation))
                    }
                    _ => Ok(true),
                })?;
            }
            Ok(self.has_capacity())
        })
    }

    fn add_older(&mut self, from: &ContentCursor) -> Result<Option<ContentCursor>, HistoryError> {
        let found = self.stores.storage().content_slots(&THINGS_ADDRESS, from, SLOTS_MAX)?;
        for (slot, position) in found.slots {
            if !self.has_capacity() {
                return Ok(Some(position));
            }
            let thing = things::thing_described_at(self.stores.spec(), &self.view, self.view.number(), slot)?;
            let Some(id) = thing else { continue };
            if !self.is_in_logs(id)? {
                self.add(id, |_| Ok(true))?;
            }
        }
        Ok(found.next)
    }

    /// Returns whether [`Self::add_logged`] finds a thing. One block can register thousands, so all are remembered.
    fn is_in_logs(&mut self, id: B256) -> Result<bool, HistoryError> {
        if self.logged.contains(&id) {
            return Ok(true);
        }
        let all = registrations(self.owner, None);
        let logged = &mut self.logged;
        walk(self.stores, &registrations(self.owner, Some(id)), None, |_, receipts, _| {
            if logged.len() > LOGGED_MAX {
                logged.clear();
            }
            let logs = matching(&all, receipts).into_iter();
            logged.extend(
                logs.filter_map(|(transaction, log, _)| receipts.get(transaction)?.logs.get(log)?.topics().get(1)),
            );
            Ok(false)
        })?;
        Ok(self.logged.contains(&id))
    }

    fn has_capacity(&self) -> bool {
        (self.things.len() as u64) < self.limit
    }

    fn has_text(&self, id: &str) -> bool {
        self.id.as_ref().is_none_or(|wanted| wanted == id) && id.to_lowercase().contains(&self.text)
    }

    /// Adds a thing if it is currently registered and matches the filter.
    fn add(
        &mut self,
        id: B256,
        is_wanted: impl FnOnce(&ThingRecord) -> Result<bool, HistoryError>,
    ) -> Result<(), HistoryError> {
        let record = things::thing(self.stores.spec(), &self.view, self.view.number(), id)?;
        let Some(record) =
            record.filter(|record| self.has_text(&record.id) && (self.fleet.is_none() || self.fleet == record.fleet))
        else {
            return Ok(());
        };
        let is_named = self.gateway.is_none_or(|gateway| record.fleet.is_none() && record.gateways.contains(&gateway));
        if is_named && self.owner.is_none_or(|owner| owner == record.owner) && is_wanted(&record)? {
            self.things.push(summary(self.stores, &mut self.entries, id, record)?);
        }
        Ok(())
    }
}

/// Returns the generation in a thing's newest registration log, if the search reaches one.
fn last_registered_generation(stores: &HistoryStores, thing: B256) -> Result<Option<u64>, HistoryError> {
    let mut generation = None;
    walk(stores, &registrations(None, Some(thing)), None, |_, receipts, (transaction, position, _)| {
        let log = receipts.get(transaction).and_then(|receipt| receipt.logs.get(position));
        let registered = log.and_then(|log| IThings::ThingRegistered::decode_log_data(&log.data).ok());
        generation = registered.map(|registered| registered.generation);
        Ok(false)
    })?;
    Ok(generation)
}

/// Returns the filter for registration logs, for some things or else for all. With an owner, it also matches transfers
/// to that owner.
fn registrations(owner: Option<Address>, things: impl IntoIterator<Item = B256>) -> LogFilter {
    let registered = IThings::ThingRegistered::SIGNATURE_HASH;
    let thing = things.into_iter().collect();
    let topics = match owner {
        None => vec![vec![registered], thing],
        Some(owner) => {
            vec![vec![registered, IThings::ThingTransferred::SIGNATURE_HASH], thing, vec![owner.into_word()]]
        }
    };
    LogFilter { addresses: vec![THINGS_ADDRESS], topics }
}

/// Returns the filter for the enrollment logs of a fleet.
fn enrollments(fleet: B256) -> LogFilter {
    let topics = vec![vec![IThings::Enrolled::SIGNATURE_HASH], Vec::new(), vec![fleet]];
    LogFilter { addresses: vec![THINGS_ADDRESS], topics }
}

fn summary(
    stores: &HistoryStores,
    entries: &mut EntryBuilder,
    thing: B256,
    record: ThingRecord,
) -> Result<ThingSummary, HistoryError> {
    let lens = Lens::of(stores, ReadingView::Corrected)?.for_latest();
    let filter = ObservationFilter { sources: vec![thing], ..ObservationFilter::default() };
    let found = public_history(stores, filter, lens, None)?.search(Search::newest(1))?.items;
    let found = Vec::from_iter(found.into_iter().map(|found| found.observation));
    let latest = entries.entries(stores, &found, true)?.pop();
    Ok(ThingSummary {
        thing,
        id: record.id,
        title: title(&record.description),
        owner: record.owner,
        fleet: record.fleet,
        latest,
    })
}

/// Returns the title of a Thing Description, if it has one.
pub(crate) fn title(description: &[u8]) -> Option<String> {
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
    fn truncates_long_title() {
        let title_of_length = |count| title(format!("{{\"title\":\"{}\",\"id\":\"x\"}}", "ü".repeat(count)).as_bytes());
        assert_eq!(title_of_length(TITLE_CHARS_MAX).unwrap().chars().count(), TITLE_CHARS_MAX);
        assert_eq!(title_of_length(TITLE_CHARS_MAX + 1).unwrap().chars().count(), TITLE_CHARS_MAX);
        assert_eq!(title(b"{\"id\":\"x\"}"), None);
    }
}
