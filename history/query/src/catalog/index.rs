//! [`CatalogIndex`]: finds the entries that a query can select, so that it does not read the others.
//!
//! It names an entry by its *place* in the catalog's vector.
use super::{
    map::Bounds,
    table::{CatalogEntry, Registration},
    values::{Position, UNITS_PER_DEGREE},
};
use alloy_primitives::{Address, B256, map::HashMap};
use std::collections::{BTreeSet, btree_set};

/// The members of a group that has none.
static NO_PLACES: BTreeSet<usize> = BTreeSet::new();

/// The entries that share a property.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Group {
    Fleets,
    InstancesOf(B256),
    OwnedBy(Address),
    /// The entries that have a position.
    Located,
}

fn groups_of(registration: &Registration) -> impl Iterator<Item = Group> + use<> {
    let kind = if registration.is_fleet { Some(Group::Fleets) } else { registration.fleet.map(Group::InstancesOf) };
    kind.into_iter().chain([Group::OwnedBy(registration.owner)])
}

/// The places of the entries in a range of latitudes or longitudes, each after its coordinate, in ascending order.
pub(super) type Band<'a> = btree_set::Range<'a, (i64, usize)>;

/// The places of the entries by group and by position.
#[derive(Debug, Default)]
pub(super) struct CatalogIndex {
    groups: HashMap<Group, BTreeSet<usize>>,
    by_latitude: BTreeSet<(i64, usize)>,
    by_longitude: BTreeSet<(i64, usize)>,
}

impl CatalogIndex {
    pub(super) fn members(&self, group: Group) -> &BTreeSet<usize> {
        self.groups.get(&group).unwrap_or(&NO_PLACES)
    }

    /// Returns the bands of an area's latitudes and of its longitudes. Each of them contains the whole area.
    pub(super) fn bands(&self, area: Option<Bounds>) -> [Band<'_>; 2] {
        let unbounded = Bounds { west: f64::MIN, south: f64::MIN, east: f64::MAX, north: f64::MAX };
        let Bounds { west, south, east, north } = area.unwrap_or(unbounded);
        [band(&self.by_latitude, south, north), band(&self.by_longitude, west, east)]
    }

    pub(super) fn insert(&mut self, place: usize, entry: &CatalogEntry) {
        for group in groups_of(&entry.registration) {
            self.groups.entry(group).or_default().insert(place);
        }
        self.relocate(place, None, entry.values.position);
    }

    pub(super) fn remove(&mut self, place: usize, entry: &CatalogEntry) {
        for group in groups_of(&entry.registration) {
            self.leave(group, place);
        }
        self.relocate(place, entry.values.position, None);
    }

    /// Records that an entry has gained, changed or lost its position.
    pub(super) fn relocate(&mut self, place: usize, before: Option<Position>, after: Option<Position>) {
        if before == after {
            return;
        }
        if let Some(at) = before {
            self.by_latitude.remove(&(coordinate(at.latitude), place));
            self.by_longitude.remove(&(coordinate(at.longitude), place));
        } else {
            self.groups.entry(Group::Located).or_default().insert(place);
        }
        if let Some(at) = after {
            self.by_latitude.insert((coordinate(at.latitude), place));
            self.by_longitude.insert((coordinate(at.longitude), place));
        } else {
            self.leave(Group::Located, place);
        }
    }

    fn leave(&mut self, group: Group, place: usize) {
        let Some(members) = self.groups.get_mut(&group) else { return };
        members.remove(&place);
        if members.is_empty() {
            self.groups.remove(&group);
        }
    }
}

fn band(sorted: &BTreeSet<(i64, usize)>, from: f64, to: f64) -> Band<'_> {
    // A client can send reversed edges, for which `range` would panic.
    let first = coordinate(from);
    let last = coordinate(to).max(first);
    sorted.range((first, 0)..=(last, usize::MAX))
}

/// Converts degrees back to the units of a reading. The cast saturates.
fn coordinate(degrees: f64) -> i64 {
    (degrees * UNITS_PER_DEGREE).round() as i64
}
