//! Groups the positions of things into the cells of a grid, so that a map has a bounded number of markers.
use super::{
    index::Group,
    rows::{Counts, Selection},
    table::{Catalog, CatalogEntry},
    values::Position,
};
use serde::{Deserialize, Serialize};

/// The maximum number of cells along each side of a map.
pub(super) const CELLS_MAX: u32 = 64;
/// The number of entries that a scan reads in the time of one step through the sorted positions.
const ENTRIES_PER_STEP: usize = 8;

/// An area in degrees, including its edges.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bounds {
    pub(super) west: f64,
    pub(super) south: f64,
    pub(super) east: f64,
    pub(super) north: f64,
}

impl Bounds {
    pub(super) const WORLD: Self = Self { west: -180.0, south: -90.0, east: 180.0, north: 90.0 };

    const fn at(Position { latitude, longitude }: Position) -> Self {
        Self { west: longitude, south: latitude, east: longitude, north: latitude }
    }

    fn extend(&mut self, Position { latitude, longitude }: Position) {
        (self.west, self.east) = (self.west.min(longitude), self.east.max(longitude));
        (self.south, self.north) = (self.south.min(latitude), self.north.max(latitude));
    }

    pub(super) fn contains(self, Position { latitude, longitude }: Position) -> bool {
        self.west <= longitude && longitude <= self.east && self.south <= latitude && latitude <= self.north
    }
}

/// The cells along one side of a map. They are aligned to zero degrees, so that clusters stay put while a map pans.
#[derive(Debug, Clone, Copy)]
struct Axis {
    step: f64,
    first: f64,
    /// The number of cells, including one for the misalignment.
    cells: usize,
}

impl Axis {
    fn new(from: f64, to: f64, cells: u32) -> Self {
        let cells = cells.clamp(1, CELLS_MAX);
        let step = (to - from) / f64::from(cells);
        Self { step, first: (from / step).floor(), cells: cells as usize + 1 }
    }

    fn cell(self, degrees: f64) -> usize {
        // The cast maps the NaN of an empty range to zero.
        (((degrees / self.step).floor() - self.first) as usize).min(self.cells - 1)
    }
}

/// The things in one cell.
#[derive(Debug, Clone)]
pub(super) struct Cluster<'a> {
    /// The mean of their positions.
    pub(super) center: Position,
    pub(super) bounds: Bounds,
    pub(super) counts: Counts,
    /// One of the things.
    pub(super) first: &'a CatalogEntry,
}

/// The visible part of a map, and the number of cells along its sides.
#[derive(Debug, Clone, Copy)]
pub(super) struct Grid {
    pub(super) view: Bounds,
    pub(super) columns: u32,
    pub(super) rows: u32,
}

/// The markers of a map.
pub(super) struct Markers<'a> {
    /// The area that contains all selected things, including those outside the view.
    pub(super) extent: Option<Bounds>,
    pub(super) clusters: Vec<Cluster<'a>>,
}

/// Returns the entries that decide a map, and maybe others, in the order of the catalog.
pub(super) fn candidates<'a>(
    catalog: &'a Catalog,
    selection: &Selection,
    view: Bounds,
) -> impl Iterator<Item = &'a CatalogEntry> + use<'a> {
    let places = visible_and_outermost(catalog, selection, view);
    let scanned = places.is_none().then(|| selection.candidates(catalog, Some(Group::Located)));
    let found = places.into_iter().flatten().map(move |place| &catalog.entries()[place]);
    scanned.into_iter().flatten().chain(found)
}

/// Returns the places of the things that may be in view, and of those that set the extent. Returns `None` if a scan of
/// the selected things is quicker.
fn visible_and_outermost(catalog: &Catalog, selection: &Selection, view: Bounds) -> Option<Vec<usize>> {
    if selection.thing.is_some() {
        return None;
    }
    let steps_max = selection.group(catalog, Some(Group::Located))?.len() / ENTRIES_PER_STEP;

    // Either band has all visible things. Walking both at once finds the shorter one for the price of that one.
    let [latitudes, longitudes] = catalog.index().bands(Some(view));
    let steps = latitudes.clone().zip(longitudes.clone()).take(steps_max).count();
    if steps == steps_max {
        return None;
    }
    let shorter = if latitudes.clone().nth(steps).is_none() { latitudes } else { longitudes };
    let mut places = Vec::from_iter(shorter.map(|(_, place)| *place));

    let is_selected = |place: &usize| {
        let entry = &catalog.entries()[*place];
        selection.covers(entry) && selection.accepts_state(entry)
    };
    for band in catalog.index().bands(selection.bounds) {
        let ascending = band.map(|(_, place)| *place);
        places.push(ascending.clone().take(steps_max).find(is_selected)?);
        places.push(ascending.rev().take(steps_max).find(is_selected)?);
    }
    places.sort_unstable();
    places.dedup();
    Some(places)
}

pub(super) fn markers<'a>(catalog: &'a Catalog, selection: &Selection, grid: Grid) -> Markers<'a> {
    let view = grid.view;
    let across = Axis::new(view.west, view.east, grid.columns);
    let up = Axis::new(view.south, view.north, grid.rows);
    let mut cells: Vec<Option<Cluster<'a>>> = vec![None; across.cells * up.cells];
    let mut extent = None;
    for entry in candidates(catalog, selection, view) {
        let is_selected = |_: &Position| selection.covers(entry) && selection.accepts_state(entry);
        let Some(at) = entry.values.position.filter(is_selected) else { continue };
        extent.get_or_insert(Bounds::at(at)).extend(at);
        if view.contains(at) {
            let empty = || Cluster { center: at, bounds: Bounds::at(at), counts: Counts::default(), first: entry };
            let cluster =
                cells[up.cell(at.latitude) * across.cells + across.cell(at.longitude)].get_or_insert_with(empty);
            cluster.counts.add(entry, selection.recent_ms);
            cluster.bounds.extend(at);
            let center = &mut cluster.center;
            let count = f64::from(cluster.counts.things);
            center.latitude += (at.latitude - center.latitude) / count;
            center.longitude += (at.longitude - center.longitude) / count;
        }
    }
    Markers { extent, clusters: cells.into_iter().flatten().collect() }
}
