//! [`Tally`]: the counts and the order of many things, kept up to date so that a list does not read them all.
use super::{rows::Counts, table::CatalogEntry};
use alloy_primitives::{Address, B256, map::HashMap};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::Arc,
};

/// The length of a period, which sums the things whose newest reading is in it.
const PERIOD_MS: u64 = 4_096;

/// The things that have a tally. It never includes a fleet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Scope {
    All,
    Fleet(B256),
    Owner(Address),
}

fn scopes_of(entry: &CatalogEntry) -> impl Iterator<Item = Scope> + use<> {
    let known = &entry.registration;
    let scopes = [Some(Scope::All), known.fleet.map(Scope::Fleet), Some(Scope::Owner(known.owner))];
    (!known.is_fleet).then_some(scopes).into_iter().flatten().flatten()
}

/// The facts about a thing that decide how it counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Standing {
    pub(super) is_offline: bool,
    pub(super) is_alarmed: bool,
    pub(super) is_located: bool,
    pub(super) last_time_ms: Option<u64>,
}

/// The things of one scope.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// The counts, as if no reading were recent.
    counts: Counts,
    /// The number of things that are not offline, by the time of their newest reading.
    by_time: BTreeMap<u64, u32>,
    /// The same numbers by period.
    by_period: BTreeMap<u64, u32>,
    by_name: BTreeSet<(Arc<[u8]>, B256)>,
    alarmed: BTreeSet<B256>,
}

impl Tally {
    /// Returns the counts, given the time from which a reading is recent.
    pub(super) fn counts(&self, recent_ms: u64) -> Counts {
        let period = recent_ms / PERIOD_MS;
        let first = self.by_time.range(recent_ms..).take_while(|(time_ms, _)| **time_ms / PERIOD_MS == period);
        let online: u32 = first.chain(self.by_period.range(period + 1..)).map(|(_, count)| count).sum();
        Counts { online, stale: self.counts.stale - online, ..self.counts }
    }

    /// Returns the things in the order of their names.
    pub(super) fn by_name(&self) -> impl DoubleEndedIterator<Item = &B256> {
        self.by_name.iter().map(|(_, thing)| thing)
    }

    /// Returns the things with open alarms.
    pub(super) const fn alarmed(&self) -> &BTreeSet<B256> {
        &self.alarmed
    }

    /// Adds a thing to the counts with the step 1, or takes it out with -1.
    fn count(&mut self, thing: B256, standing: Standing, step: i32) {
        let add = |count: &mut u32| *count = count.saturating_add_signed(step);
        add(&mut self.counts.things);
        if standing.is_located {
            add(&mut self.counts.located);
        }
        if standing.is_alarmed {
            add(&mut self.counts.alarmed);
            if step > 0 {
                self.alarmed.insert(thing);
            } else {
                self.alarmed.remove(&thing);
            }
        }
        match standing.last_time_ms {
            _ if standing.is_offline => add(&mut self.counts.offline),
            None => add(&mut self.counts.unseen),
            Some(time_ms) => {
                add(&mut self.counts.stale);
                add_at(&mut self.by_time, time_ms, step);
                add_at(&mut self.by_period, time_ms / PERIOD_MS, step);
            }
        }
    }

    /// Records that the newest reading of a thing that is not offline has another time.
    fn redate(&mut self, before_ms: u64, after_ms: u64) {
        add_at(&mut self.by_time, before_ms, -1);
        add_at(&mut self.by_time, after_ms, 1);
        if before_ms / PERIOD_MS != after_ms / PERIOD_MS {
            add_at(&mut self.by_period, before_ms / PERIOD_MS, -1);
            add_at(&mut self.by_period, after_ms / PERIOD_MS, 1);
        }
    }
}

fn add_at(counts: &mut BTreeMap<u64, u32>, key: u64, step: i32) {
    let mut known = match counts.entry(key) {
        Entry::Occupied(known) => known,
        Entry::Vacant(new) => {
            new.insert(0_u32.saturating_add_signed(step));
            return;
        }
    };
    *known.get_mut() = known.get().saturating_add_signed(step);
    if *known.get() == 0 {
        known.remove();
    }
}

/// The tallies of all scopes that have things.
#[derive(Debug, Default)]
pub(super) struct Tallies(HashMap<Scope, Tally>);

impl Tallies {
    pub(super) fn get(&self, scope: Scope) -> Option<&Tally> {
        self.0.get(&scope)
    }

    pub(super) fn insert(&mut self, entry: &CatalogEntry) {
        for scope in scopes_of(entry) {
            let tally = self.0.entry(scope).or_default();
            tally.by_name.insert((entry.order.clone(), entry.thing));
            tally.count(entry.thing, entry.standing(), 1);
        }
    }

    pub(super) fn remove(&mut self, entry: &CatalogEntry) {
        for scope in scopes_of(entry) {
            let Some(tally) = self.0.get_mut(&scope) else { continue };
            tally.by_name.remove(&(entry.order.clone(), entry.thing));
            tally.count(entry.thing, entry.standing(), -1);
            if tally.by_name.is_empty() {
                self.0.remove(&scope);
            }
        }
    }

    /// Records a change of an entry's values or alarms.
    pub(super) fn update(&mut self, entry: &CatalogEntry, before: Standing) {
        let after = entry.standing();
        if after == before {
            return;
        }
        // Most readings change nothing but the time.
        let is_only_redated = !after.is_offline && after == Standing { last_time_ms: after.last_time_ms, ..before };
        for scope in scopes_of(entry) {
            let Some(tally) = self.0.get_mut(&scope) else { continue };
            if is_only_redated && let (Some(before_ms), Some(after_ms)) = (before.last_time_ms, after.last_time_ms) {
                tally.redate(before_ms, after_ms);
            } else {
                tally.count(entry.thing, before, -1);
                tally.count(entry.thing, after, 1);
            }
        }
    }
}
