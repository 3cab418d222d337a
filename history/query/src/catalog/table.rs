//! [`Catalog`]: the things, fleets and alarms, and the changes that the follower makes to them.
use super::{
    ALARMS_MAX, THINGS_MAX,
    alarms::{Alarm, AlarmKey, AlarmKind, Alarms},
    index::{CatalogIndex, Group},
    sketch::Sketch,
    tally::{Scope, Standing, Tallies, Tally},
    values::{LatestValue, LatestValues},
};
use alloy_primitives::{
    Address, B256,
    map::{B256Map, B256Set},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};

/// The facts about a thing or fleet that come from the registry.
#[derive(Debug, Clone, Default)]
pub(super) struct Registration {
    pub(super) id: String,
    pub(super) title: Option<String>,
    pub(super) owner: Address,
    pub(super) fleet: Option<B256>,
    pub(super) is_fleet: bool,
    pub(super) is_offline: bool,
}

/// The connection status of a thing, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Status {
    /// The thing has a recent reading.
    Online,
    /// It has no reading that this node retains.
    Unseen,
    /// Its readings are old.
    Stale,
    /// It has sent a death certificate, or has an open `Silence` alarm.
    Offline,
}

/// A thing or fleet.
#[derive(Debug, Default)]
pub(super) struct CatalogEntry {
    pub(super) thing: B256,
    pub(super) registration: Registration,
    /// The title and the ID in lowercase.
    pub(super) search: Box<str>,
    /// The key that sorts by title and ID.
    pub(super) order: Arc<[u8]>,
    pub(super) values: LatestValues,
    pub(super) open_alarms: u32,
    /// The number of the open alarms that report silence.
    silences: u32,
    /// Whether the thing has ever had an alarm.
    has_alarms: bool,
}

impl CatalogEntry {
    fn register(&mut self, registration: Registration) {
        let Registration { id, title, .. } = &registration;
        self.search = format!("{}\n{id}", title.as_ref().unwrap_or(id)).to_lowercase().into();
        self.order = natural_order(&self.search);
        self.registration = registration;
    }

    pub(super) const fn standing(&self) -> Standing {
        Standing {
            is_offline: self.registration.is_offline || self.silences > 0,
            is_alarmed: self.open_alarms > 0,
            is_located: self.values.position.is_some(),
            last_time_ms: self.values.last_time_ms,
        }
    }

    /// Returns the status, given the time from which a reading is recent.
    pub(super) const fn status(&self, recent_ms: u64) -> Status {
        match self.values.last_time_ms {
            _ if self.standing().is_offline => Status::Offline,
            None => Status::Unseen,
            Some(time_ms) if time_ms >= recent_ms => Status::Online,
            Some(_) => Status::Stale,
        }
    }
}

/// Returns a key under which numbers sort by value, so that `truck-9` precedes `truck-10`.
fn natural_order(text: &str) -> Arc<[u8]> {
    let mut key = Vec::with_capacity(text.len() + 4);
    for run in text.as_bytes().chunk_by(|one, next| one.is_ascii_digit() == next.is_ascii_digit()) {
        let digits = run.first().is_some_and(u8::is_ascii_digit);
        let run = if digits { &run[run.iter().take_while(|digit| **digit == b'0').count()..] } else { run };
        if digits {
            key.extend([b'0', u8::try_from(run.len()).unwrap_or(u8::MAX)]);
        }
        key.extend_from_slice(run);
    }
    key.into()
}

/// All things, fleets and alarms.
#[derive(Debug)]
pub(super) struct Catalog {
    /// The entries in no particular order. A scan of a vector is several times faster than one of a map.
    entries: Vec<CatalogEntry>,
    /// The sketch of each entry, in the same order.
    sketches: Vec<Sketch>,
    places: B256Map<usize>,
    index: CatalogIndex,
    tallies: Tallies,
    /// The retired things that have alarms, without their values.
    retired: B256Map<CatalogEntry>,
    things_max: usize,
    pub(super) alarms: Alarms,
    /// Whether the follower is still reading the state or catching up with the chain.
    pub(super) is_loading: bool,
    /// Whether a thing or an open alarm did not fit.
    pub(super) is_truncated: bool,
}

impl Default for Catalog {
    fn default() -> Self {
        Self::new(THINGS_MAX, Alarms::new(ALARMS_MAX))
    }
}

impl Catalog {
    pub(super) fn new(things_max: usize, alarms: Alarms) -> Self {
        let (entries, sketches, places, index, tallies, retired) = Default::default();
        Self {
            entries,
            sketches,
            places,
            index,
            tallies,
            retired,
            things_max,
            alarms,
            is_loading: true,
            is_truncated: false,
        }
    }

    pub(super) fn entries(&self) -> &[CatalogEntry] {
        &self.entries
    }

    pub(super) const fn index(&self) -> &CatalogIndex {
        &self.index
    }

    /// Returns the tally of a scope, unless it has no things.
    pub(super) fn tally(&self, scope: Scope) -> Option<&Tally> {
        self.tallies.get(scope)
    }

    /// Returns the places of the smallest of some groups, which include all that the groups have in common.
    pub(super) fn smallest(&self, groups: impl IntoIterator<Item = Group>) -> Option<&BTreeSet<usize>> {
        groups.into_iter().map(|group| self.index.members(group)).min_by_key(|members| members.len())
    }

    /// Returns the entries that can match a search, among some places or else among all. The caller must still check
    /// each one.
    pub(super) fn candidates<'a>(
        &'a self,
        places: Option<&'a BTreeSet<usize>>,
        wanted: Sketch,
    ) -> impl Iterator<Item = &'a CatalogEntry> {
        let all = if places.is_none() { self.sketches.as_slice() } else { &[] };
        let all = all.iter().zip(&self.entries).filter(move |(sketch, _)| sketch.covers(wanted));
        let some = places.into_iter().flatten().filter(move |place| self.sketches[**place].covers(wanted));
        all.map(|(_, entry)| entry).chain(some.map(move |place| &self.entries[*place]))
    }

    pub(super) fn get(&self, thing: &B256) -> Option<&CatalogEntry> {
        self.entries.get(*self.places.get(thing)?)
    }

    /// Returns a thing that is retired and has alarms.
    pub(super) fn retired(&self, thing: &B256) -> Option<&CatalogEntry> {
        self.retired.get(thing)
    }

    /// Changes the values or the alarms of a thing, if it is listed.
    fn change(&mut self, thing: &B256, change: impl FnOnce(&mut CatalogEntry)) {
        let Some(&place) = self.places.get(thing) else { return };
        let entry = &mut self.entries[place];
        let (position, standing) = (entry.values.position, entry.standing());
        change(entry);
        self.index.relocate(place, position, entry.values.position);
        self.tallies.update(entry, standing);
    }

    /// Adds a thing or fleet, or updates its registration.
    pub(super) fn put(&mut self, thing: B256, registration: Registration) {
        if let Some(&place) = self.places.get(&thing) {
            self.tallies.remove(&self.entries[place]);
        } else {
            if self.entries.len() >= self.things_max {
                self.is_truncated = true;
                return;
            }
            self.places.insert(thing, self.entries.len());
            let has_alarms = self.retired.remove(&thing).is_some();
            self.entries.push(CatalogEntry { thing, has_alarms, ..CatalogEntry::default() });
            self.sketches.push(Sketch::default());
        }
        if let Some(&place) = self.places.get(&thing) {
            let entry = &mut self.entries[place];
            self.index.remove(place, entry);
            entry.register(registration);
            self.index.insert(place, entry);
            self.tallies.insert(entry);
            self.sketches[place] = Sketch::of_text(&entry.search);
        }
    }

    /// Keeps the name of a retired thing for its alarms.
    pub(super) fn put_retired(&mut self, thing: B256, registration: Registration) {
        // Names outlive the alarms that are forgotten. Waiting until half are unused keeps the scans rare.
        if self.retired.len() > 2 * self.alarms.count() {
            let alarmed: B256Set = self.alarms.newest_first().map(|alarm| alarm.key.thing).collect();
            self.retired.retain(|thing, _| alarmed.contains(thing));
        }
        let mut entry = CatalogEntry { thing, ..CatalogEntry::default() };
        entry.register(registration);
        self.retired.insert(thing, entry);
    }

    /// Removes a thing or fleet, and clears its alarms. They stay listed under its name.
    pub(super) fn remove(&mut self, thing: &B256) {
        self.alarms.open_of_thing(*thing).into_iter().for_each(|key| self.clear(key));
        let Some(place) = self.places.remove(thing) else { return };
        let removed = self.entries.swap_remove(place);
        self.sketches.swap_remove(place);
        self.index.remove(place, &removed);
        self.tallies.remove(&removed);
        if let Some(moved) = self.entries.get(place) {
            self.index.remove(self.entries.len(), moved);
            self.index.insert(place, moved);
            self.places.insert(moved.thing, place);
        }
        if removed.has_alarms {
            self.put_retired(*thing, removed.registration);
        }
    }

    /// Offers a value to a thing. Other sources are ignored.
    pub(super) fn observe(&mut self, source: &B256, value: LatestValue) {
        self.observe_all(source, [value]);
    }

    /// Offers several values to a thing, and returns whether it has an open alarm.
    pub(super) fn observe_all(&mut self, source: &B256, values: impl IntoIterator<Item = LatestValue>) -> bool {
        let mut is_alarmed = false;
        self.change(source, |entry| {
            values.into_iter().for_each(|value| entry.values.offer(value));
            is_alarmed = entry.open_alarms > 0;
        });
        is_alarmed
    }

    /// Forgets the latest values of a thing.
    pub(super) fn clear_values(&mut self, thing: &B256) {
        self.change(thing, |entry| entry.values = LatestValues::default());
    }

    /// Records an alarm of a listed or retired thing, or of a private device. An open one replaces the previous alarm
    /// with its key.
    pub(super) fn raise(&mut self, mut alarm: Alarm) {
        if alarm.is_open {
            self.clear(alarm.key);
        }
        if alarm.stream.is_none() && self.retired.contains_key(&alarm.key.thing) {
            alarm.is_open = false;
        } else if alarm.stream.is_none() {
            if !self.places.contains_key(&alarm.key.thing) {
                return;
            }
            self.change(&alarm.key.thing, |entry| {
                entry.has_alarms = true;
                entry.open_alarms += u32::from(alarm.is_open);
                entry.silences += u32::from(alarm.is_open && alarm.kind == AlarmKind::Silence);
            });
        }
        self.alarms.push(alarm);
        if let Some(oldest) = self.alarms.forget_cleared() {
            self.is_truncated = true;
            self.clear(oldest);
            self.alarms.forget_cleared();
        }
    }

    /// Clears the open alarm with this key, if there is one.
    pub(super) fn clear(&mut self, key: AlarmKey) {
        let Some(&Alarm { kind, stream: None, .. }) = self.alarms.clear(key) else { return };
        self.change(&key.thing, |entry| {
            entry.open_alarms = entry.open_alarms.saturating_sub(1);
            entry.silences = entry.silences.saturating_sub(u32::from(kind == AlarmKind::Silence));
        });
    }
}
