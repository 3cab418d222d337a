//! Builds a catalog of a private stream's devices for one call. The shared catalog never contains private data.
use super::{
    table::{Catalog, Registration},
    values::{Column, LatestValue},
};
use crate::{
    RpcError,
    api::Api,
    observations::EntryBuilder,
    private::{PrivateView, Selection},
};
use pervade_storage::IndexedObservation;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// The maximum number of devices. They are the first in the order of their tags.
const DEVICES_MAX: usize = 2_048;
/// The time after which no more devices are added.
const BUILD_TIME_MAX: Duration = Duration::from_secs(1);

/// Lists the selected devices, each with the values of its latest message.
pub(super) fn build(api: &Api, has_private_role: bool, selection: &Selection) -> Result<Catalog, RpcError> {
    let (mut view, stream, started) = (PrivateView::open(api, has_private_role)?, selection.stream, Instant::now());
    view.check_reader(stream)?;
    let (store, owner) = (view.store(), view.stream(stream)?.owner);
    let devices = match selection.devices.first() {
        Some(tag) => Vec::from_iter(store.device(stream, *tag)?),
        None => store.devices(stream, None, DEVICES_MAX + 1)?,
    };
    let (mut catalog, mut iris) = (Catalog::default(), EntryBuilder::default());
    catalog.is_loading = false;
    for device in devices {
        if catalog.entries().len() == DEVICES_MAX || started.elapsed() > BUILD_TIME_MAX {
            catalog.is_truncated = true;
            break;
        }
        let fleet = (device.tag != stream).then_some(stream);
        catalog.put(device.tag, Registration { id: device.id, owner, fleet, ..Registration::default() });
        let Some(latest) = store.latest(stream, device.tag)? else { continue };
        for record in view.decode(stream, &latest)? {
            let iri = iris.iri(api, record.mapping_id, record.property)?;
            let column = Arc::new(Column { property: record.property, iri, unit: record.unit.clone() });
            let observation = IndexedObservation { block: latest.block_number, record };
            catalog.observe(&device.tag, LatestValue::new(column, &observation));
        }
    }
    Ok(catalog)
}
