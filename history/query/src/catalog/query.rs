//! The queries of the catalog. Each reads the entries that its criteria can select, and returns a bounded result.
//!
//! A result borrows from the locked catalog, so it is returned as JSON.
use super::{
    CatalogHandle,
    alarms::{Alarm, AlarmKind, AlarmStream},
    index::Group,
    map::{self, Bounds, Cluster, Grid},
    private,
    rows::{self, Counts, Order, Selection, SortKey},
    sketch::Sketch,
    table::{Catalog, CatalogEntry, Status},
    values::{LatestValue, Position, ValueJson},
};
use crate::{HistoryError, HistoryStores, private::PrivateView};
use alloy_primitives::{Address, B256, U64, map::B256Map};
use parking_lot::RwLockReadGuard;
use pervade_storage::ObservationFilter;
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use std::{
    borrow::Cow,
    ops::{Deref, Range},
    time::{Instant, SystemTime},
};

/// The maximum number of things, fleets or alarms per page.
pub(super) const PAGE_MAX: u64 = 1_000;
/// The number of them per page if the call has no limit.
const PAGE_DEFAULT: u64 = 50;
/// The default age up to which a reading shows that its thing is online.
const RECENT_MS_DEFAULT: u64 = 3_600_000;
/// The default number of cells along each side of a map.
const CELLS_DEFAULT: u32 = 16;

/// The criteria of all queries, each of which ignores those that do not concern it.
#[derive(Default)]
pub struct CatalogQuery {
    /// Whether the client may read the private store.
    pub has_private_role: bool,
    /// One thing, or one private device.
    pub thing: Option<B256>,
    /// The fleet of the things, which may be private.
    pub fleet: Option<B256>,
    /// Their owner.
    pub owner: Option<Address>,
    /// A part of the title or the ID, in any case.
    pub text: String,
    /// The area of their positions.
    pub bounds: Option<Bounds>,
    /// Their status.
    pub status: Option<Status>,
    /// Whether to select only things with open alarms.
    pub alarmed: bool,
    /// The age up to which a reading shows that its thing is online.
    pub recent_ms: Option<u64>,
    /// The number of results before the page.
    pub offset: Option<u64>,
    /// The most results on the page.
    pub limit: Option<u64>,
    /// The column by which things are sorted.
    pub sort: SortKey,
    /// Whether that order is reversed.
    pub descending: bool,
    /// Whether the counts of all things include the private devices.
    pub count_private: bool,
    /// Whether to select only open alarms, or only the others.
    pub open: Option<bool>,
    /// Whether to select only the alarms of which the chain cannot tell if their condition holds.
    pub unresolved: bool,
    /// The visible part of a map. The default is the world.
    pub view: Option<Bounds>,
    /// The number of cells from west to east.
    pub columns: Option<u32>,
    /// The number of cells from south to north.
    pub rows: Option<u32>,
}

impl CatalogQuery {
    fn selection(&self) -> Selection {
        let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
        let age_ms = self.recent_ms.unwrap_or(RECENT_MS_DEFAULT);
        Selection {
            thing: self.thing,
            fleet: self.fleet,
            owner: self.owner,
            text: self.text.to_lowercase(),
            bounds: self.bounds,
            status: self.status,
            only_alarmed: self.alarmed,
            recent_ms: u64::try_from(now_ms).unwrap_or(u64::MAX).saturating_sub(age_ms),
        }
    }

    /// Returns the private stream that the query names, if any.
    fn private(&self, stores: &HistoryStores) -> Result<Option<crate::private::Selection>, HistoryError> {
        let [sources, fleets] = [self.thing, self.fleet].map(Vec::from_iter);
        let names = ObservationFilter { sources, fleets, ..ObservationFilter::default() };
        crate::private::Selection::of(stores, &names, self.has_private_role, false)
    }

    /// Returns the shared catalog, or one of the private stream that the query names.
    fn catalog<'a>(
        &self,
        stores: &HistoryStores,
        shared: Option<&'a CatalogHandle>,
    ) -> Result<Box<dyn Deref<Target = Catalog> + 'a>, HistoryError> {
        Ok(match self.private(stores)?.filter(|_| shared.is_some()) {
            Some(selection) => {
                let mut view = PrivateView::open(stores, self.has_private_role)?;
                Box::new(Box::new(private::build(stores, &mut view, &selection, Instant::now())?))
            }
            None => Box::new(read(shared)?),
        })
    }

    pub(super) fn range(&self) -> Range<usize> {
        let start = self.offset.map_or(0, |offset| usize::try_from(offset).unwrap_or(usize::MAX));
        let limit = self.limit.map_or(PAGE_DEFAULT, |limit| limit.min(PAGE_MAX));
        start..start.saturating_add(limit as usize)
    }
}

fn read(shared: Option<&CatalogHandle>) -> Result<RwLockReadGuard<'_, Catalog>, HistoryError> {
    Ok(shared.ok_or(HistoryError::NoCatalog)?.read())
}

/// A result together with the state of the catalog.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Response<T> {
    is_loading: bool,
    is_truncated: bool,
    open_alarms: usize,
    #[serde(flatten)]
    result: T,
}

fn respond(catalog: &Catalog, result: impl Serialize) -> Result<Box<RawValue>, HistoryError> {
    let Catalog { is_loading, is_truncated, .. } = *catalog;
    Ok(to_raw_value(&Response { is_loading, is_truncated, open_alarms: catalog.alarms.open_count(), result })?)
}

#[derive(Serialize)]
struct NameJson<'a> {
    thing: B256,
    id: Cow<'a, str>,
    title: Option<&'a str>,
    owner: Address,
    #[serde(skip_serializing_if = "Option::is_none")]
    fleet: Option<B256>,
}

impl<'a> NameJson<'a> {
    fn of(CatalogEntry { thing, registration: known, .. }: &'a CatalogEntry) -> Self {
        let id = Cow::Borrowed(known.id.as_str());
        let title = known.title.as_deref();
        Self { thing: *thing, id, title, owner: known.owner, fleet: known.fleet }
    }

    /// Returns the name of an alarm's thing if it is selected. A private device is known only by its tag.
    fn of_alarm(catalog: &'a Catalog, alarm: &Alarm, selection: &Selection) -> Option<Self> {
        let thing = alarm.key.thing;
        let asks_for_state = selection.bounds.is_some() || selection.status.is_some() || selection.only_alarmed;
        let entry = catalog.get(&thing).or(catalog.retired(&thing).filter(|_| !asks_for_state));
        let Some(AlarmStream { id: stream, owner }) = alarm.stream else {
            return entry.filter(|entry| selection.covers(entry) && selection.accepts_state(entry)).map(Self::of);
        };
        let fleet = (thing != stream).then_some(stream);
        // A reporter can claim any tag, which must not put an alarm on a public thing.
        let is_selected = (entry.is_none() || fleet.is_none())
            && selection.thing.is_none_or(|selected| selected == thing)
            && (selection.fleet.is_none() || selection.fleet == fleet)
            && selection.owner.is_none_or(|selected| selected == owner)
            && !asks_for_state
            && (selection.text.is_empty() || thing.to_string().contains(&selection.text));
        is_selected.then(|| Self { thing, id: thing.to_string().into(), title: None, owner, fleet })
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ThingJson<'a> {
    #[serde(flatten)]
    name: NameJson<'a>,
    status: Status,
    open_alarms: u32,
    last_time_ms: Option<U64>,
    values: Vec<ValueJson<'a>>,
}

#[derive(Serialize)]
struct ThingsJson<'a> {
    counts: Counts,
    total: usize,
    things: Vec<ThingJson<'a>>,
}

/// Returns a sorted page of things, with their counts.
pub fn things(
    stores: &HistoryStores,
    shared: Option<&CatalogHandle>,
    query: &CatalogQuery,
) -> Result<Box<RawValue>, HistoryError> {
    let counts_private = query.count_private && query.thing.or(query.fleet).is_none() && query.has_private_role;
    let mut private_counts = Counts::default();
    if let Some(mut view) = PrivateView::if_available(stores, counts_private) {
        let started = Instant::now();
        let progress = view.progress.clone();
        for &stream in progress.streams.keys() {
            if !view.stream(stream)?.isRetired {
                private_counts =
                    private_counts.plus(private::count(stores, &mut view, stream, &query.selection(), started)?);
            }
        }
    }
    let catalog = query.catalog(stores, shared)?;
    let selection = query.selection();
    let order = Order { key: query.sort.clone(), is_descending: query.descending };
    let found = rows::rows(&catalog, &selection, &order, query.range());
    let things = found.entries.into_iter().map(|entry| ThingJson {
        name: NameJson::of(entry),
        status: entry.status(selection.recent_ms),
        open_alarms: entry.open_alarms,
        last_time_ms: entry.values.last_time_ms.map(U64::from),
        values: entry.values.all().iter().map(LatestValue::json).collect(),
    });
    respond(
        &catalog,
        ThingsJson { counts: found.counts.plus(private_counts), total: found.total, things: things.collect() },
    )
}

#[derive(Serialize)]
struct FleetJson<'a> {
    #[serde(flatten)]
    name: NameJson<'a>,
    counts: Counts,
}

#[derive(Serialize)]
struct FleetsJson<'a> {
    total: usize,
    fleets: Vec<FleetJson<'a>>,
}

/// Returns a page of fleets, each with the counts of its things.
pub fn fleets(
    stores: &HistoryStores,
    shared: Option<&CatalogHandle>,
    query: &CatalogQuery,
) -> Result<Box<RawValue>, HistoryError> {
    let selection = query.selection();
    let instances = Selection { text: String::new(), ..query.selection() };
    let is_listed = |entry: &&CatalogEntry| {
        entry.registration.is_fleet
            && selection.fleet.is_none_or(|fleet| fleet == entry.thing)
            && selection.owner.is_none_or(|owner| owner == entry.registration.owner)
            && entry.search.contains(&selection.text)
    };

    // The shared catalog has no private fleets, so they are read for each call that may see them.
    let mut private_fleets = Catalog::default();
    let mut private_counts: B256Map<Counts> = B256Map::default();
    if let Some(mut view) = PrivateView::if_available(stores, query.has_private_role) {
        let started = Instant::now();
        private_fleets = private::fleets(&mut view)?;
        for fleet in private_fleets.entries().iter().filter(is_listed) {
            private_counts.insert(fleet.thing, private::count(stores, &mut view, fleet.thing, &instances, started)?);
        }
    }

    let catalog = read(shared)?;
    let public_fleets = catalog.candidates(catalog.smallest([Group::Fleets]), Sketch::of_text(&selection.text));
    let found: Vec<_> = public_fleets.chain(private_fleets.entries()).filter(is_listed).collect();
    let total = found.len();
    let page = rows::sorted_range(found, query.range(), |one, other| rows::by_name(one, other));

    let fleets = page.into_iter().map(|fleet| {
        let private = private_counts.get(&fleet.thing).copied();
        let counts = private.unwrap_or_else(|| rows::count_instances(&catalog, &instances, fleet.thing));
        FleetJson { name: NameJson::of(fleet), counts }
    });
    respond(&catalog, FleetsJson { total, fleets: fleets.collect() })
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AlarmJson<'a> {
    #[serde(flatten)]
    name: NameJson<'a>,
    trigger_id: U64,
    kind: AlarmKind,
    contract: Address,
    subject: B256,
    value: Option<f64>,
    time_ms: U64,
    block_number: U64,
    private: bool,
    late: bool,
    open: bool,
    retired: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AlarmsJson<'a> {
    total: usize,
    oldest_block: Option<u64>,
    alarms: Vec<AlarmJson<'a>>,
}

/// Returns a page of alarms, newest first.
pub fn alarms(shared: Option<&CatalogHandle>, query: &CatalogQuery) -> Result<Box<RawValue>, HistoryError> {
    let catalog = read(shared)?;
    alarm_page(&catalog, query)
}

pub(super) fn alarm_page(catalog: &Catalog, query: &CatalogQuery) -> Result<Box<RawValue>, HistoryError> {
    let selection = query.selection();
    let range = query.range();
    let mut page = AlarmsJson { total: 0, oldest_block: catalog.alarms.oldest_block(), alarms: Vec::new() };
    let is_wanted = |alarm: &&Alarm| {
        query.open.is_none_or(|is_open| is_open == alarm.is_open) && (!query.unresolved || alarm.is_unresolved())
    };
    for alarm in catalog.alarms.candidates(query.thing, query.open).filter(is_wanted) {
        let Some(name) = NameJson::of_alarm(catalog, alarm, &selection) else { continue };
        if range.contains(&page.total) {
            page.alarms.push(AlarmJson {
                name,
                trigger_id: U64::from(alarm.key.trigger),
                kind: alarm.kind,
                contract: alarm.contract,
                subject: alarm.key.subject,
                value: alarm.value,
                time_ms: U64::from(alarm.time_ms),
                block_number: U64::from(alarm.block),
                private: alarm.stream.is_some(),
                late: alarm.is_late,
                open: alarm.is_open,
                retired: catalog.retired(&alarm.key.thing).is_some(),
            });
        }
        page.total += 1;
    }
    respond(catalog, page)
}

#[derive(Serialize)]
struct ClusterJson<'a> {
    center: Position,
    bounds: Bounds,
    counts: Counts,
    /// The thing, if it is alone in its cell.
    only: Option<NameJson<'a>>,
}

#[derive(Serialize)]
struct MapJson<'a> {
    extent: Option<Bounds>,
    clusters: Vec<ClusterJson<'a>>,
}

/// Returns the markers of a map.
pub fn markers(
    stores: &HistoryStores,
    shared: Option<&CatalogHandle>,
    query: &CatalogQuery,
) -> Result<Box<RawValue>, HistoryError> {
    let grid = Grid {
        view: query.view.unwrap_or(Bounds::WORLD),
        columns: query.columns.unwrap_or(CELLS_DEFAULT),
        rows: query.rows.unwrap_or(CELLS_DEFAULT),
    };
    let catalog = query.catalog(stores, shared)?;
    let found = map::markers(&catalog, &query.selection(), grid);
    let clusters = found.clusters.into_iter().map(|Cluster { center, bounds, counts, first }| ClusterJson {
        center,
        bounds,
        counts,
        only: (counts.things == 1).then(|| NameJson::of(first)),
    });
    respond(&catalog, MapJson { extent: found.extent, clusters: clusters.collect() })
}
