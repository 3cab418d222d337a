//! Builds a catalog of a private stream's devices for one call. The shared catalog never contains private data.
use super::{
    rows::{self, Counts},
    table::{Catalog, Registration},
    values::{Column, LatestValue},
};
use crate::{
    HistoryError, HistoryStores,
    corrections::Lens,
    observations::{EntryBuilder, Found},
    private::{PrivateView, Selection},
};
use alloy_primitives::B256;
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

/// Counts the devices of a fleet. Those that [`build`] does not reach count without a status.
pub(super) fn count(
    stores: &HistoryStores,
    view: &mut PrivateView<'_>,
    stream: B256,
    instances: &rows::Selection,
    started: Instant,
) -> Result<Counts, HistoryError> {
    let mut counts = Counts::default();
    if view.check_reader(stream).is_ok() && started.elapsed() <= BUILD_TIME_MAX {
        let devices = build(stores, view, &Selection { stream, ..Selection::default() }, started)?;
        let selected =
            devices.entries().iter().filter(|entry| instances.covers(entry) && instances.accepts_state(entry));
        selected.for_each(|entry| counts.add(entry, instances.recent_ms));
        if !devices.is_truncated {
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
            catalog.observe(&device.tag, LatestValue::new(column, &observation));
        }
    }
    Ok(catalog)
}
