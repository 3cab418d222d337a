//! Filters, counts and sorts the things of the catalog.
use super::{
    index::Group,
    map::Bounds,
    sketch::Sketch,
    table::{Catalog, CatalogEntry, Status},
    tally::{Scope, Tally},
    values::Reading,
};
use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};
use std::{cmp::Ordering, collections::BTreeSet, ops::Range};

/// The criteria that select things. Fleets never match.
#[derive(Debug, Default)]
pub(super) struct Selection {
    pub(super) thing: Option<B256>,
    pub(super) fleet: Option<B256>,
    pub(super) owner: Option<Address>,
    /// A part of the title or the ID, in lowercase.
    pub(super) text: String,
    pub(super) bounds: Option<Bounds>,
    pub(super) status: Option<Status>,
    pub(super) only_alarmed: bool,
    /// The time from which a reading is recent, in Unix milliseconds.
    pub(super) recent_ms: u64,
}

impl Selection {
    /// Returns the scope that has exactly the covered things, if there is one.
    fn scope(&self) -> Option<Scope> {
        if self.thing.is_some() || self.bounds.is_some() || !self.text.is_empty() {
            return None;
        }
        match (self.fleet, self.owner) {
            (None, None) => Some(Scope::All),
            (Some(fleet), None) => Some(Scope::Fleet(fleet)),
            (None, Some(owner)) => Some(Scope::Owner(owner)),
            (Some(_), Some(_)) => None,
        }
    }

    /// Returns the smallest group that has all the selected things of the group `within`, if any group does.
    pub(super) fn group<'a>(&self, catalog: &'a Catalog, within: Option<Group>) -> Option<&'a BTreeSet<usize>> {
        let located = self.bounds.map(|_| Group::Located);
        let groups = [within, self.fleet.map(Group::InstancesOf), self.owner.map(Group::OwnedBy), located];
        catalog.smallest(groups.into_iter().flatten())
    }

    /// Returns the entries that a query must read to find the selected things, or those of them in the group `within`.
    pub(super) fn candidates<'a>(
        &self,
        catalog: &'a Catalog,
        within: Option<Group>,
    ) -> impl Iterator<Item = &'a CatalogEntry> + use<'a> {
        let only = self.thing.and_then(|thing| catalog.get(&thing));
        let group = self.group(catalog, within);
        let searched = self.thing.is_none().then(|| catalog.candidates(group, Sketch::of_text(&self.text)));
        searched.into_iter().flatten().chain(only)
    }

    /// Returns whether a thing meets all criteria other than those on its status and alarms.
    pub(super) fn covers(&self, entry: &CatalogEntry) -> bool {
        let registration = &entry.registration;
        !registration.is_fleet
            && self.thing.is_none_or(|thing| thing == entry.thing)
            && (self.fleet.is_none() || self.fleet == registration.fleet)
            && self.owner.is_none_or(|owner| owner == registration.owner)
            && self.bounds.is_none_or(|bounds| entry.values.position.is_some_and(|at| bounds.contains(at)))
            && (self.text.is_empty() || entry.search.contains(&self.text))
    }

    pub(super) fn accepts_state(&self, entry: &CatalogEntry) -> bool {
        self.status.is_none_or(|status| status == entry.status(self.recent_ms))
            && (!self.only_alarmed || entry.open_alarms > 0)
    }
}

/// The number of things in total, with each status, with open alarms, and with a position.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(super) struct Counts {
    pub(super) things: u32,
    pub(super) online: u32,
    pub(super) unseen: u32,
    pub(super) stale: u32,
    pub(super) offline: u32,
    pub(super) alarmed: u32,
    pub(super) located: u32,
}

impl Counts {
    pub(super) const fn plus(self, other: Self) -> Self {
        Self {
            things: self.things.saturating_add(other.things),
            online: self.online.saturating_add(other.online),
            unseen: self.unseen.saturating_add(other.unseen),
            stale: self.stale.saturating_add(other.stale),
            offline: self.offline.saturating_add(other.offline),
            alarmed: self.alarmed.saturating_add(other.alarmed),
            located: self.located.saturating_add(other.located),
        }
    }

    pub(super) fn add(&mut self, entry: &CatalogEntry, recent_ms: u64) {
        self.things += 1;
        self.alarmed += u32::from(entry.open_alarms > 0);
        self.located += u32::from(entry.values.position.is_some());
        match entry.status(recent_ms) {
            Status::Online => self.online += 1,
            Status::Unseen => self.unseen += 1,
            Status::Stale => self.stale += 1,
            Status::Offline => self.offline += 1,
        }
    }
}

/// The column by which things are sorted.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum SortKey {
    /// The title, and then the ID.
    #[default]
    Name,
    /// The connection status.
    Status,
    /// The number of open alarms.
    Alarms,
    /// The time of the newest reading.
    LastReading,
    /// The latest value of a property.
    Value {
        /// The property.
        property: B256,
        /// The unit. A value in another one counts as missing.
        unit: String,
    },
}

/// The order of a list. Things without a value come last in both directions, and ties are sorted by name.
#[derive(Debug, Clone, Default)]
pub(super) struct Order {
    pub(super) key: SortKey,
    pub(super) is_descending: bool,
}

/// A thing with the value by which it is sorted.
struct Keyed<'a> {
    entry: &'a CatalogEntry,
    rank: Option<u64>,
    reading: Option<&'a Reading>,
}

impl Order {
    fn keyed<'a>(&self, entry: &'a CatalogEntry, recent_ms: u64) -> Keyed<'a> {
        let (rank, reading) = match &self.key {
            SortKey::Name => (None, None),
            SortKey::Status => (Some(entry.status(recent_ms) as u64), None),
            SortKey::Alarms => (Some(entry.open_alarms.into()), None),
            SortKey::LastReading => (entry.values.last_time_ms, None),
            SortKey::Value { property, unit } => (None, entry.values.get(*property, unit)),
        };
        Keyed { entry, rank, reading }
    }

    fn compare(&self, one: &Keyed<'_>, other: &Keyed<'_>) -> Ordering {
        let directed = |order: Ordering| if self.is_descending { order.reverse() } else { order };
        let is_missing = |keyed: &Keyed<'_>| keyed.rank.is_none() && keyed.reading.is_none();
        let by_key = match (one.rank, other.rank, one.reading, other.reading) {
            (Some(one), Some(other), ..) => directed(one.cmp(&other)),
            (.., Some(one), Some(other)) => directed(one.compare(other)),
            _ => is_missing(one).cmp(&is_missing(other)),
        };
        by_key.then_with(|| {
            let order = by_name(one.entry, other.entry);
            if matches!(self.key, SortKey::Name) { directed(order) } else { order }
        })
    }
}

pub(super) fn by_name(one: &CatalogEntry, other: &CatalogEntry) -> Ordering {
    one.order.cmp(&other.order).then_with(|| one.thing.cmp(&other.thing))
}

/// Returns the items that would be in `range` after sorting, in time proportional to the number of all items.
pub(super) fn sorted_range<T>(mut items: Vec<T>, range: Range<usize>, compare: impl Fn(&T, &T) -> Ordering) -> Vec<T> {
    if range.end < items.len() {
        items.select_nth_unstable_by(range.end, &compare);
        items.truncate(range.end);
    }
    if range.start >= items.len() {
        return Vec::new();
    }
    items.select_nth_unstable_by(range.start, &compare);
    let mut page = items.split_off(range.start);
    page.sort_unstable_by(compare);
    page
}

/// A page of things.
pub(super) struct Rows<'a> {
    /// The counts of the things that the selection covers, whatever their status and alarms.
    pub(super) counts: Counts,
    /// The number of matching things on all pages.
    pub(super) total: usize,
    pub(super) entries: Vec<&'a CatalogEntry>,
}

pub(super) fn rows<'a>(catalog: &'a Catalog, selection: &Selection, order: &Order, range: Range<usize>) -> Rows<'a> {
    let tally = selection.scope().filter(|_| selection.status.is_none()).and_then(|scope| catalog.tally(scope));
    let Some(tally) = tally else { return scan(catalog, selection, order, range) };
    let Some(needed) = contenders(catalog, tally, selection, order, &range) else {
        return scan(catalog, selection, order, range);
    };
    let counts = tally.counts(selection.recent_ms);
    let total = if selection.only_alarmed { counts.alarmed } else { counts.things };
    let found = Vec::from_iter(needed.into_iter().map(|entry| order.keyed(entry, selection.recent_ms)));
    let page = sorted_range(found, range, |one, other| order.compare(one, other));
    Rows { counts, total: total as usize, entries: page.into_iter().map(|keyed| keyed.entry).collect() }
}

/// Returns selected things that include all up to the end of a page, or `None` if only a scan can find those.
pub(super) fn contenders<'a>(
    catalog: &'a Catalog,
    tally: &Tally,
    selection: &Selection,
    order: &Order,
    range: &Range<usize>,
) -> Option<Vec<&'a CatalogEntry>> {
    let entry = |thing: &B256| catalog.get(thing);
    let alarmed = tally.alarmed().iter().filter_map(entry);
    Some(match order.key {
        _ if range.is_empty() => Vec::new(),
        _ if selection.only_alarmed => alarmed.collect(),
        SortKey::Name if order.is_descending => tally.by_name().rev().filter_map(entry).take(range.end).collect(),
        SortKey::Name => tally.by_name().filter_map(entry).take(range.end).collect(),
        SortKey::Alarms => {
            let calm = tally.by_name().filter_map(entry).filter(|it| it.open_alarms == 0);
            alarmed.chain(calm.take(range.end)).collect()
        }
        _ => return None,
    })
}

/// Implements [`rows`] by reading every thing that the selection can cover.
pub(super) fn scan<'a>(catalog: &'a Catalog, selection: &Selection, order: &Order, range: Range<usize>) -> Rows<'a> {
    let mut counts = Counts::default();
    let mut found = Vec::new();
    for entry in selection.candidates(catalog, None).filter(|entry| selection.covers(entry)) {
        counts.add(entry, selection.recent_ms);
        if selection.accepts_state(entry) {
            found.push(order.keyed(entry, selection.recent_ms));
        }
    }
    let total = found.len();
    let page = sorted_range(found, range, |one, other| order.compare(one, other));
    Rows { counts, total, entries: page.into_iter().map(|keyed| keyed.entry).collect() }
}

/// Counts the selected instances of a fleet.
pub(super) fn count_instances(catalog: &Catalog, selection: &Selection, fleet: B256) -> Counts {
    let has_all = selection.scope().is_some_and(|scope| [Scope::All, Scope::Fleet(fleet)].contains(&scope));
    if has_all && selection.status.is_none() && !selection.only_alarmed {
        return catalog.tally(Scope::Fleet(fleet)).map(|tally| tally.counts(selection.recent_ms)).unwrap_or_default();
    }

    let mut counts = Counts::default();
    // The index cannot intersect groups, and a smaller one would be read again for each fleet of a page.
    for entry in catalog.candidates(catalog.smallest([Group::InstancesOf(fleet)]), Sketch::default()) {
        if selection.covers(entry) && selection.accepts_state(entry) {
            counts.add(entry, selection.recent_ms);
        }
    }
    counts
}
