//! Tests the catalog without a chain. `rpc/tests/server/catalog.rs` and the browser tests cover the follower.
use super::{
    VALUES_MAX,
    alarms::{Alarm, AlarmKey, AlarmKind, Alarms},
    index::Group,
    map::{self, Bounds, CELLS_MAX, Grid, markers},
    query::{CatalogQuery, PAGE_MAX, alarm_page},
    rows::{Counts, Order, Selection, SortKey, contenders, count_instances, rows, scan},
    sketch::Sketch,
    table::{Catalog, Registration, Status},
    tally::Scope,
    values::{Column, LatestValue, LatestValues, Reading, to_float},
};
use alloy_primitives::{Address, B256, Bytes, I256, U256};
use pervade_storage::{ObservationOrigin, ObservationRecord};
use proptest::prelude::*;
use std::sync::Arc;

const PROPERTY: B256 = B256::repeat_byte(1);

fn name(number: usize) -> B256 {
    U256::from(number).into()
}

fn value(property: B256, kind: u8, number: U256, time_ms: u64, block: u64) -> LatestValue {
    let record = ObservationRecord {
        origin: ObservationOrigin::Observed,
        transaction: 0,
        log: Some(0),
        source: B256::ZERO,
        fleet: None,
        trust_level: 0,
        possible_duplicate: false,
        mapping_id: B256::ZERO,
        subject: B256::ZERO,
        property,
        kind,
        number,
        exponent: 0,
        time_ms,
        time_source: 0,
        unit: String::new(),
        data: Bytes::new(),
    };
    LatestValue::new(Arc::new(Column { property, iri: None, unit: String::new() }), block, &record)
}

fn number(number: i64, time_ms: u64, block: u64) -> LatestValue {
    value(PROPERTY, 0, I256::try_from(number).unwrap().into_raw(), time_ms, block)
}

fn position(latitude: i32, longitude: i32) -> LatestValue {
    let half = |degrees: i32| U256::from((i128::from(degrees) * 10_000_000).cast_unsigned());
    value(PROPERTY, 4, (half(latitude) << 128) | half(longitude), 1, 1)
}

/// Lists things whose IDs are `truck-0`, `truck-1` and so on.
fn trucks(mut catalog: Catalog, count: usize) -> Catalog {
    (0..count).for_each(|at| catalog.put(name(at), Registration { id: format!("truck-{at}"), ..Default::default() }));
    catalog
}

fn fleet(number: u8) -> B256 {
    B256::repeat_byte(0xf0 + number)
}

fn instance(fleet_number: u8, owner: u8) -> Registration {
    Registration { fleet: Some(fleet(fleet_number)), owner: Address::repeat_byte(owner), ..Default::default() }
}

fn alarm(thing: usize, kind: AlarmKind, block: u64) -> Alarm {
    let key = AlarmKey { thing: name(thing), trigger: kind as u64, subject: name(thing) };
    let contract = Address::ZERO;
    let is_late = false;
    Alarm { key, kind, contract, stream: None, value: None, time_ms: 0, block, is_late, is_open: true }
}

proptest! {
    #[test]
    fn page_matches_a_full_sort(
        values in prop::collection::vec(prop::option::of(-3_i64..3), 0..40),
        retired in 0_usize..40,
        start in 0_usize..45,
        length in 0_usize..45,
        is_descending in any::<bool>(),
    ) {
        let mut catalog = trucks(Catalog::default(), values.len());
        catalog.remove(&name(retired));
        for (at, known) in values.iter().enumerate() {
            known.iter().for_each(|known| catalog.observe(&name(at), number(*known, 1, 1)));
        }
        let mut expected: Vec<_> = (0..values.len()).filter(|at| *at != retired).collect();
        expected.sort_by_key(|at| (values[*at].is_none(), values[*at].map(|known| if is_descending { -known } else { known })));
        let order = Order { key: SortKey::Value { property: PROPERTY, unit: String::new() }, is_descending };
        let page = rows(&catalog, &Selection::default(), &order, start..start + length);
        prop_assert_eq!(page.total, expected.len());
        let expected: Vec<_> = expected.into_iter().skip(start).take(length).map(name).collect();
        prop_assert_eq!(page.entries.iter().map(|entry| entry.thing).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn clusters_hold_each_visible_thing_once(
        places in prop::collection::vec((-90..=90, -180..=180), 0..60),
        (west, width, columns) in (-180..180, 0..200, 0_u32..100),
    ) {
        let mut catalog = trucks(Catalog::default(), places.len());
        places.iter().enumerate().for_each(|(at, place)| catalog.observe(&name(at), position(place.0, place.1)));
        let view = Bounds { west: f64::from(west), east: f64::from(west + width), ..Bounds::WORLD };
        let found = markers(&catalog, &Selection::default(), Grid { view, columns, rows: 3 });
        let visible = places.iter().filter(|place| (west..=west + width).contains(&place.1)).count();
        prop_assert_eq!(found.clusters.iter().map(|cluster| cluster.counts.things as usize).sum::<usize>(), visible);
        prop_assert_eq!(found.extent.map(|extent| extent.south), places.iter().map(|place| place.0).min().map(f64::from));
        for cluster in &found.clusters {
            let inside = Selection { bounds: Some(cluster.bounds), ..Default::default() };
            prop_assert_eq!(rows(&catalog, &inside, &Order::default(), 0..0).counts, cluster.counts);
        }
    }

    #[test]
    fn index_finds_what_a_scan_finds_after_any_changes(
        changes in prop::collection::vec((0_usize..120, 0_u8..12, -20_i32..20, -20_i32..20), 0..600),
        (of_fleet, owner, has_bounds) in (prop::option::of(0_u8..2), prop::option::of(0_u8..2), any::<bool>()),
        (west, width) in (-20_i32..20, -1_i32..4),
    ) {
        let mut catalog = trucks(Catalog::default(), 120);
        for (time_ms, (thing, kind, latitude, longitude)) in (1_u64..).zip(changes) {
            match kind {
                0..4 => catalog.put(name(thing), instance(kind / 2, kind % 2)),
                4 => catalog.remove(&name(thing)),
                5 => catalog.clear_values(&name(thing)),
                _ => {
                    let mut moved = position(latitude, longitude);
                    moved.time_ms = time_ms;
                    catalog.observe(&name(thing), moved);
                }
            }
        }
        let selection = Selection {
            fleet: of_fleet.map(fleet),
            owner: owner.map(Address::repeat_byte),
            bounds: has_bounds.then_some(Bounds { south: -10.0, east: 10.0, ..Bounds::WORLD }),
            ..Default::default()
        };
        let selected = Vec::from_iter(catalog.entries().iter().filter(|entry| selection.covers(entry)));
        prop_assert_eq!(rows(&catalog, &selection, &Order::default(), 0..0).total, selected.len());

        let mut instances = Counts::default();
        for entry in selected.iter().filter(|entry| entry.registration.fleet == Some(fleet(0))) {
            instances.add(entry, 0);
        }
        prop_assert_eq!(count_instances(&catalog, &selection, fleet(0)), instances);

        let positions = Vec::from_iter(selected.iter().filter_map(|entry| entry.values.position));
        let view = Bounds { west: f64::from(west), east: f64::from(west + width), ..Bounds::WORLD };
        let found = markers(&catalog, &selection, Grid { view, columns: 2, rows: 2 });
        let shown = found.clusters.iter().map(|cluster| cluster.counts.things as usize).sum::<usize>();
        prop_assert_eq!(shown, positions.iter().filter(|at| view.contains(**at)).count());
        prop_assert_eq!(found.extent.is_none(), positions.is_empty());
        prop_assert!(positions.iter().all(|at| found.extent.is_some_and(|extent| extent.contains(*at))));
    }

    #[test]
    fn tally_gives_what_a_scan_gives_after_any_changes(
        changes in prop::collection::vec((0_usize..20, 0_u8..13, 0_u64..20_000), 0..200),
        (of_fleet, owner, only_alarmed) in (prop::option::of(0_u8..2), prop::option::of(0_u8..2), any::<bool>()),
        (by_alarms, is_descending, recent_ms) in (any::<bool>(), any::<bool>(), 0_u64..20_000),
        (start, length) in (0_usize..12, 0_usize..12),
    ) {
        let mut catalog = trucks(Catalog::default(), 20);
        for (thing, kind, time_ms) in changes {
            match kind {
                0..4 => catalog.put(name(thing), Registration { is_offline: time_ms < 2_000, ..instance(kind / 2, kind % 2) }),
                4 => catalog.remove(&name(thing)),
                5 => catalog.clear_values(&name(thing)),
                6 => catalog.raise(alarm(thing, AlarmKind::Silence, 1)),
                7 => catalog.raise(alarm(thing, AlarmKind::Threshold, 1)),
                8 => catalog.clear(alarm(thing, AlarmKind::Silence, 1).key),
                9 => catalog.observe(&name(thing), position(1, 1)),
                _ => catalog.observe(&name(thing), number(1, time_ms, 1)),
            }
        }
        let owner = owner.map(Address::repeat_byte);
        let selection = Selection { fleet: of_fleet.map(fleet), owner, only_alarmed, recent_ms, ..Default::default() };
        let order = Order { key: if by_alarms { SortKey::Alarms } else { SortKey::Name }, is_descending };
        let range = start..start + length;
        let pages = [rows(&catalog, &selection, &order, range.clone()), scan(&catalog, &selection, &order, range)];
        let [found, expected] =
            pages.map(|page| (page.counts, page.total, Vec::from_iter(page.entries.iter().map(|entry| entry.thing))));
        prop_assert_eq!(found, expected);
    }

    #[test]
    fn conversion_rounds_like_the_parser(small in any::<i64>(), shift in 0_u32..64, exponent in -12_i8..3) {
        let number = small >> shift;
        let parsed: f64 = format!("{number}e{exponent}").parse().unwrap();
        prop_assert_eq!(to_float(I256::try_from(number).unwrap(), exponent), parsed);
    }
}

#[test]
fn map_and_page_sizes_are_limited() {
    let mut catalog = trucks(Catalog::default(), 360);
    (0..360).for_each(|at| catalog.observe(&name(at), position(0, at as i32 - 180)));
    let count = |columns| {
        markers(&catalog, &Selection::default(), Grid { view: Bounds::WORLD, columns, rows: 1 }).clusters.len()
    };
    assert_eq!([count(CELLS_MAX), count(CELLS_MAX + 1)], [CELLS_MAX as usize; 2]);
    for limit in [PAGE_MAX, PAGE_MAX + 1] {
        let query = CatalogQuery { limit: Some(limit), ..CatalogQuery::default() };
        assert_eq!(query.range(), 0..PAGE_MAX as usize);
    }
}

#[test]
fn newest_value_wins_in_any_order() {
    let mut values = LatestValues::default();
    for (known, time_ms, block) in [(1, 10, 1), (2, 20, 3), (3, 20, 3), (4, 20, 2), (5, 15, 4)] {
        values.offer(number(known, time_ms, block));
    }
    assert_eq!((values.get(PROPERTY, ""), values.last_time_ms), (Some(&Reading::Number(2.0)), Some(20)));
    (0..VALUES_MAX).for_each(|at| values.offer(value(name(at), 0, U256::ZERO, 30 + at as u64, 5)));
    assert_eq!((values.all().len(), values.last_time_ms), (VALUES_MAX, Some(29 + VALUES_MAX as u64)));
}

#[test]
fn status_follows_readings_silence_and_death_certificates() {
    let mut catalog = trucks(Catalog::default(), 1);
    let status = |catalog: &Catalog, recent_ms| catalog.get(&name(0)).unwrap().status(recent_ms);
    assert_eq!(status(&catalog, 0), Status::Unseen);
    catalog.observe(&name(0), number(1, 100, 1));
    catalog.raise(alarm(0, AlarmKind::Threshold, 1));
    assert_eq!([status(&catalog, 100), status(&catalog, 101)], [Status::Online, Status::Stale]);
    for block in [2, 3] {
        catalog.raise(alarm(0, AlarmKind::Silence, block));
    }
    assert_eq!((status(&catalog, 0), catalog.get(&name(0)).unwrap().open_alarms), (Status::Offline, 2));
    assert_eq!(catalog.alarms.open_silences(), 1);
    catalog.clear(alarm(0, AlarmKind::Silence, 0).key);
    assert_eq!((status(&catalog, 0), catalog.alarms.open_silences()), (Status::Online, 0));
    catalog.put(name(0), Registration { is_offline: true, ..Default::default() });
    assert_eq!(status(&catalog, 0), Status::Offline);
    catalog.remove(&name(0));
    assert_eq!(catalog.alarms.open_count(), 0);
}

#[test]
fn retired_thing_keeps_its_name_while_it_has_alarms() {
    let mut catalog = trucks(Catalog::new(9, Alarms::new(1)), 9);
    catalog.raise(alarm(0, AlarmKind::Threshold, 1));
    (0..2).for_each(|thing| catalog.remove(&name(thing)));
    assert_eq!(catalog.retired(&name(0)).unwrap().registration.id, "truck-0");
    assert!(catalog.retired(&name(1)).is_none(), "it has no alarm");
    catalog.raise(alarm(0, AlarmKind::Silence, 2));
    assert_eq!((catalog.alarms.count(), catalog.alarms.open_count()), (1, 0));

    // Each further alarm displaces the previous one.
    for thing in 2..9 {
        catalog.raise(alarm(thing, AlarmKind::Threshold, 3));
        catalog.remove(&name(thing));
    }
    assert!(catalog.retired(&name(0)).is_none() && catalog.retired(&name(8)).is_some());
    catalog.put(name(8), Registration::default());
    assert!(catalog.retired(&name(8)).is_none());
}

#[test]
fn full_catalog_forgets_cleared_alarms_first_and_reports_other_losses() {
    assert!(trucks(Catalog::new(3, Alarms::new(2)), 4).is_truncated);
    let mut catalog = trucks(Catalog::new(3, Alarms::new(2)), 3);
    let blocks = |catalog: &Catalog| catalog.alarms.newest_first().map(|alarm| alarm.block).collect::<Vec<_>>();
    for (thing, block) in [(0, 1), (1, 2), (1, 3)] {
        catalog.raise(alarm(thing, AlarmKind::Threshold, block));
    }
    assert_eq!((blocks(&catalog), catalog.is_truncated), (vec![3, 1], false));
    catalog.raise(alarm(2, AlarmKind::Threshold, 4));
    assert_eq!((blocks(&catalog), catalog.is_truncated), (vec![4, 3], true));
    assert_eq!(catalog.get(&name(0)).unwrap().open_alarms, 0);
}

#[test]
fn list_of_alarms_says_from_which_block_it_is_complete() {
    let mut catalog = trucks(Catalog::new(3, Alarms::new(2)), 3);
    let oldest_block = |catalog: &Catalog| {
        let page = alarm_page(catalog, &CatalogQuery::default()).unwrap();
        serde_json::from_str::<serde_json::Value>(page.get()).unwrap().get("oldestBlock").unwrap().as_u64()
    };

    // Each alarm closes the previous one.
    catalog.raise(alarm(0, AlarmKind::Threshold, 10));
    catalog.raise(alarm(0, AlarmKind::Threshold, 20));
    assert_eq!(oldest_block(&catalog), None, "the list is full, but lacks nothing");
    catalog.raise(alarm(0, AlarmKind::Threshold, 30));
    assert_eq!(oldest_block(&catalog), Some(11));

    catalog.alarms.omit_before(25);
    catalog.raise(alarm(0, AlarmKind::Threshold, 40));
    assert_eq!(oldest_block(&catalog), Some(25), "forgetting the alarm of block 20 does not fill the later gap");
}

#[test]
fn search_reads_only_the_entries_that_can_match() {
    let mut catalog = trucks(Catalog::default(), 100);
    catalog.put(name(100), Registration { id: "Boiler-{{N}}".into(), is_fleet: true, ..Default::default() });
    catalog.put(name(7), Registration { id: "Boiler-7".into(), ..Default::default() });
    // The last entry moves to the place of the removed one.
    catalog.remove(&name(0));

    let candidates = |group: Option<Group>, text: &str| {
        Vec::from_iter(catalog.candidates(catalog.smallest(group), Sketch::of_text(text)).map(|entry| entry.thing))
    };
    assert_eq!(candidates(None, "boiler"), [name(100), name(7)]);
    assert_eq!(candidates(Some(Group::Fleets), ""), [name(100)]);
    assert_eq!(candidates(None, "7").len(), 100, "a text this short excludes nothing");
}

#[test]
fn map_reads_only_the_things_that_its_answer_needs() {
    let mut catalog = trucks(Catalog::default(), 5_000);
    let read =
        |catalog: &Catalog, selection: &Selection, view: Bounds| map::candidates(catalog, selection, view).count();
    let all = Selection::default();
    assert_eq!(read(&catalog, &all, Bounds::WORLD), 0, "no thing has a position");

    // Half of the things stand on a square of 50 by 50 degrees, and the first three form a fleet.
    (0..2_500).for_each(|at| catalog.observe(&name(at), position(at as i32 / 50, at as i32 % 50)));
    (0..3).for_each(|at| catalog.put(name(at), instance(0, 0)));
    assert_eq!(read(&catalog, &all, Bounds::WORLD), 2_500);
    assert_eq!(read(&catalog, &Selection { fleet: Some(fleet(0)), ..Default::default() }, Bounds::WORLD), 3);
    assert_eq!(read(&catalog, &Selection { thing: Some(name(9)), ..Default::default() }, Bounds::WORLD), 1);

    // The view has one row of the square. The south-western and the north-eastern corner set the extent.
    let view = Bounds { south: 19.5, north: 20.5, ..Bounds::WORLD };
    assert_eq!(read(&catalog, &all, view), 50 + 2);
    let found = markers(&catalog, &all, Grid { view, columns: 1, rows: 1 });
    assert_eq!(found.extent, Some(Bounds { west: 0.0, south: 0.0, east: 49.0, north: 49.0 }));
    assert_eq!(found.clusters.iter().map(|cluster| cluster.counts.things).sum::<u32>(), 50);
}

#[test]
fn list_reads_only_the_things_of_its_fleet_or_owner() {
    let mut catalog = trucks(Catalog::default(), 100);
    (0..3).for_each(|at| catalog.put(name(at), instance(0, 1)));
    catalog.put(name(3), instance(1, 1));
    let read = |selection: Selection| selection.candidates(&catalog, None).count();
    assert_eq!(read(Selection::default()), 100);
    assert_eq!(read(Selection { fleet: Some(fleet(0)), ..Default::default() }), 3);
    assert_eq!(read(Selection { owner: Some(Address::repeat_byte(1)), ..Default::default() }), 4);
    assert_eq!(read(Selection { fleet: Some(fleet(2)), ..Default::default() }), 0);
}

#[test]
fn first_page_reads_only_its_things_and_the_alarmed_ones() {
    let mut catalog = trucks(Catalog::default(), 1_000);
    catalog.raise(alarm(700, AlarmKind::Threshold, 1));
    let read = |key: SortKey, length: usize| {
        let order = Order { key, is_descending: true };
        let tally = catalog.tally(Scope::All).unwrap();
        contenders(&catalog, tally, &Selection::default(), &order, &(0..length)).map(|found| found.len())
    };
    assert_eq!([read(SortKey::Name, 0), read(SortKey::Name, 50), read(SortKey::Alarms, 50)], [0, 50, 51].map(Some));
    assert_eq!(read(SortKey::LastReading, 50), None, "this order needs a scan");
}

#[test]
fn list_of_open_alarms_or_of_a_thing_reads_no_other_alarms() {
    let mut catalog = trucks(Catalog::new(3, Alarms::new(100)), 3);
    // Each alarm of a thing closes its previous one. The catalog forgets those of blocks 1 to 3.
    for block in 1..=103 {
        let thing = usize::from([2, 50, 60].contains(&block));
        catalog.raise(alarm(thing, AlarmKind::Threshold, block));
    }
    let read = |thing: Option<B256>, is_open: Option<bool>| {
        Vec::from_iter(catalog.alarms.candidates(thing, is_open).map(|alarm| alarm.block))
    };
    assert_eq!(read(None, None).len(), 100);
    assert_eq!(read(None, Some(true)), [103, 60]);
    assert_eq!(read(Some(name(1)), None), [60, 50]);
}
