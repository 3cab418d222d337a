//! Builds a catalog of a private stream's devices for one call. The shared catalog never contains private data.
use super::{
    rows::{self, Counts},
    table::{Catalog, CatalogEntry, Registration},
    tally::Standing,
    values::{Column, LatestValue, LatestValues, Position},
};
use crate::{
    HistoryError, HistoryStores,
    corrections::Lens,
    observations::{EntryBuilder, Found},
    private::{PrivateView, Selection},
};
use alloy_primitives::{B256, map::B256Map};
use parking_lot::Mutex;
use pervade_private_store::Statistics;
use pervade_rpc_types::ReadingView;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// The maximum number of devices. They are the first in the order of their tags.
const DEVICES_MAX: usize = 2_048;
/// The time after which no more devices are added.
const BUILD_TIME_MAX: Duration = Duration::from_secs(1);

/// Lists the private fleets that the node's member owns or may read. Only the owner knows their IDs.
pub(super) fn fleets(view: &mut PrivateView<'_>) -> Result<Catalog, HistoryError> {
    let mut catalog = Catalog::default();
    for stream in view.progress.clone().streams.keys().copied() {
        let record = view.stream(stream)?;
        if record.isFleet && !record.isRetired {
            let id = view.id_of(stream)?.unwrap_or_else(|| stream.to_string());
            catalog.put(stream, Registration { id, owner: record.owner, is_fleet: true, ..Registration::default() });
        }
    }
    Ok(catalog)
}

/// What the counts need of the devices of each stream, so that a call decodes only the devices with new messages.
#[derive(Default)]
pub(crate) struct PrivateStandings(Mutex<B256Map<Standings>>);

/// The standings of a stream's first devices. It has no IDs and no values.
#[derive(Default)]
struct Standings {
    /// The corrections under which the devices were read.
    lens: Lens,
    /// The size of the stream at the last call.
    size: Statistics,
    /// The last batch that `size` is known to include.
    batch: u64,
    devices: B256Map<Standing>,
    /// The devices that are still to be read, the next one last.
    unread: Vec<B256>,
}

impl Standings {
    /// Forgets what the changes since the last call have outdated.
    fn follow(&mut self, view: &mut PrivateView<'_>, stream: B256, lens: &Lens) -> Result<(), HistoryError> {
        let size = view.store().statistics(stream);
        let known = self.size;
        let is_intact = self.lens.is_same(lens) && known.tombstones == size.tombstones && !self.devices.is_empty();
        if is_intact && (known.batches, known.messages, known.devices) == (size.batches, size.messages, size.devices) {
            return Ok(());
        }

        // If later batches do not explain the growth, an earlier one has arrived, which can concern any device.
        let added = if is_intact { view.positions_after(stream, self.batch)? } else { None };
        let tags = Vec::from_iter(view.store().devices(stream, None, DEVICES_MAX)?.into_iter().map(|it| it.tag));
        if let Some(added) = added.filter(|added| known.messages + added.len() as u64 == size.messages) {
            for position in added {
                self.devices.remove(&position.device);
                self.batch = self.batch.max(position.batch);
            }
            self.devices.retain(|tag, _| tags.binary_search(tag).is_ok());
        } else {
            self.devices.clear();
            let block = view.complete_block(stream);
            self.batch = view.batches_through(stream, block)?;
        }
        self.unread = tags.into_iter().rev().filter(|tag| !self.devices.contains_key(tag)).collect();
        self.lens = lens.clone();
        self.size = size;
        Ok(())
    }
}

/// Returns the standings of a stream's first devices, and whether it has further ones.
fn standings(
    stores: &HistoryStores,
    view: &mut PrivateView<'_>,
    stream: B256,
    started: Instant,
) -> Result<(B256Map<Standing>, bool), HistoryError> {
    let lens = Lens::of(stores, ReadingView::Corrected)?;
    let mut all = stores.standings.0.lock();
    let known = all.entry(stream).or_default();
    known.follow(view, stream, &lens)?;
    view.set_lens(lens.for_latest());
    while started.elapsed() <= BUILD_TIME_MAX
        && let Some(&tag) = known.unread.last()
    {
        let mut values = LatestValues::default();
        for Found { observation, .. } in view.newest(stream, tag)?.into_iter().rev() {
            let column = Column { property: observation.record.property, iri: None, unit: String::new() };
            values.offer(LatestValue::new(Arc::new(column), observation.block, &observation.record));
        }
        let is_located = values.position.is_some();
        known.devices.insert(tag, Standing { is_located, last_time_ms: values.last_time_ms, ..Standing::default() });
        known.unread.pop();
    }
    Ok((known.devices.clone(), (known.devices.len() as u64) < known.size.devices))
}

/// Counts the devices of a stream. Those that the limits exclude count without a status.
pub(super) fn count(
    stores: &HistoryStores,
    view: &mut PrivateView<'_>,
    stream: B256,
    instances: &rows::Selection,
    started: Instant,
) -> Result<Counts, HistoryError> {
    let mut counts = Counts::default();
    if view.check_reader(stream).is_ok() && started.elapsed() <= BUILD_TIME_MAX {
        let mut add = |entry: &CatalogEntry| {
            if instances.covers(entry) && instances.accepts_state(entry) {
                counts.add(entry, instances.recent_ms);
            }
        };
        let is_truncated = if instances.text.is_empty() && instances.bounds.is_none() {
            let (devices, is_truncated) = standings(stores, view, stream, started)?;
            let mut entry = CatalogEntry::default();
            entry.registration.owner = view.stream(stream)?.owner;
            for (tag, standing) in devices {
                entry.thing = tag;
                entry.registration.fleet = (tag != stream).then_some(stream);
                entry.values.last_time_ms = standing.last_time_ms;
                // Without bounds, any position counts the same.
                entry.values.position = standing.is_located.then_some(Position { latitude: 0.0, longitude: 0.0 });
                add(&entry);
            }
            is_truncated
        } else {
            let devices = build(stores, view, &Selection { stream, ..Selection::default() }, started)?;
            devices.entries().iter().for_each(add);
            devices.is_truncated
        };
        if !is_truncated {
            return Ok(counts);
        }
    }
    Ok(Counts { things: u32::try_from(view.store().statistics(stream).devices).unwrap_or(u32::MAX), ..counts })
}

/// Lists the selected devices, each with its newest values, for a call that started at `started`.
pub(super) fn build(
    stores: &HistoryStores,
    view: &mut PrivateView<'_>,
    selection: &Selection,
    started: Instant,
) -> Result<Catalog, HistoryError> {
    let stream = selection.stream;
    view.check_reader(stream)?;
    view.set_lens(Lens::of(stores, ReadingView::Corrected)?.for_latest());
    let store = view.store();
    let owner = view.stream(stream)?.owner;
    let devices = match selection.devices.first() {
        Some(tag) => Vec::from_iter(store.device(stream, *tag)?),
        None => store.devices(stream, None, DEVICES_MAX + 1)?,
    };
    let mut catalog = Catalog::default();
    let mut iris = EntryBuilder::default();
    catalog.is_loading = false;
    for device in devices {
        if catalog.entries().len() == DEVICES_MAX || started.elapsed() > BUILD_TIME_MAX {
            catalog.is_truncated = true;
            break;
        }
        let fleet = (device.tag != stream).then_some(stream);
        catalog.put(device.tag, Registration { id: device.id, owner, fleet, ..Registration::default() });
        for Found { observation, .. } in view.newest(stream, device.tag)?.into_iter().rev() {
            let record = &observation.record;
            let iri = iris.iri(stores, record.mapping_id, record.property)?;
            let column = Arc::new(Column { property: record.property, iri, unit: record.unit.clone() });
            catalog.observe(&device.tag, LatestValue::new(column, observation.block, &observation.record));
        }
    }
    Ok(catalog)
}
