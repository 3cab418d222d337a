//! The readings of the feed that corrections decode again.
use super::{AgreementFeed, page_through};
use crate::{
    HistoryError, HistoryStores,
    corrections::{Lens, Redecoder},
    observations::{corrected_times, rows_for},
    private::{SCAN_TIME_MAX, latest_state},
};
use alloy_primitives::U64;
use pervade_rpc_types::{EventFilter, EventId, EventKind, EventPage};
use pervade_storage::{NumberedObservation, NumberedPage, ObservationFilter, ObservationQuery};
use std::time::Instant;

/// Returns the public readings of whole blocks, as a view leaves them.
pub(super) fn public_readings(
    stores: &HistoryStores,
    filter: &ObservationFilter,
    lens: &Lens,
    limit: usize,
) -> Result<NumberedPage, HistoryError> {
    let storage = stores.storage();
    if corrected_times(stores, filter, lens)?.is_none() {
        return Ok(storage.numbered_observations(filter, limit)?);
    }

    let originals = storage.numbered_observations(&rows_for(filter), limit)?;
    let deadline = Instant::now() + SCAN_TIME_MAX;
    let mut redecoder = Redecoder::new(stores, lens.redecodings.clone());
    let mut page = NumberedPage { found: Vec::new(), last_block: originals.last_block };
    let row_of =
        |it: &NumberedObservation| (it.record.transaction, it.record.log, it.record.subject, it.record.time_ms);
    for of_block in originals.found.chunk_by(|one, other| one.block == other.block) {
        let block = of_block[0].block;
        for row in of_block.chunk_by(|one, other| row_of(one) == row_of(other)) {
            if redecoder.mapping_for(block, &row[0].record).is_none() {
                page.found.extend_from_slice(row);
                continue;
            }
            let records = redecoder.public_row(block, row.iter().map(|it| it.record.clone()).collect())?;
            page.found.extend(records.into_iter().zip(1..).map(|(record, index)| NumberedObservation {
                block,
                index,
                record,
            }));
        }
        if Instant::now() >= deadline {
            page.last_block = block;
            break;
        }
    }
    page.found.retain(|found| filter.accepts_names(&found.record) && !lens.is_invalid(&found.record));
    Ok(page)
}

/// Returns a page of the readings in the range of one correction, as it leaves them. The last page ends at the head.
///
/// It starts with the first block that the node has. Private readings need no block, and have no true transaction and log.
pub(super) fn page_of_correction(
    stores: &HistoryStores,
    agreements: &dyn AgreementFeed,
    filter: &EventFilter,
    id: u64,
    has_private_role: bool,
) -> Result<EventPage, HistoryError> {
    let storage = stores.storage();
    let mut state = latest_state(stores);
    let unknown = || HistoryError::argument(0, format!("correction: no correction with a mapping has the ID {id}"));
    let record = state.correction(id)?.ok_or_else(unknown)?;
    let end = record.redecoding.ok_or_else(unknown)?.block;
    let range = &record.range;
    let is_private = state.stream(range.thing)?.is_some();

    let mut from = filter.from_event.unwrap_or(EventId::start_of(filter.from_block.unwrap_or_default().to()));
    if !is_private {
        from = from.max(EventId::start_of(storage.first_indexed_block()));
    } else if !filter.private {
        from = EventId::start_of(end);
    }
    let from_ms = range.times_ms.start.max(filter.from_time_ms.unwrap_or_default().to());
    let to_ms = range.times_ms.end.min(filter.to_time_ms.unwrap_or(U64::MAX).to()).max(from_ms);
    let last = U64::from(end.saturating_sub(1));
    let mut narrowed = EventFilter {
        kinds: vec![EventKind::Reading],
        contract: Vec::new(),
        from_block: None,
        from_event: Some(from.min(EventId::start_of(end))),
        to_block: Some(filter.to_block.map_or(last, |to_block| to_block.min(last))),
        from_time_ms: Some(U64::from(from_ms)),
        to_time_ms: Some(U64::from(to_ms)),
        private: is_private && filter.private,
        without_blocks: is_private,
        only_stream: is_private.then_some(range.thing),
        ..filter.clone()
    };

    // The page leaves out other things' readings in any case. This only spares it from reading them.
    if filter.source.is_empty() && !range.device.is_zero() && (filter.private || !is_private) {
        narrowed.source = vec![range.device];
    } else if filter.source.is_empty() && filter.fleet.is_empty() && !is_private {
        let own = ObservationFilter { sources: vec![range.thing], ..ObservationFilter::default() };
        match storage.observations(&ObservationQuery::new(own, 1))?.found.is_empty() {
            true => narrowed.fleet = vec![range.thing],
            false => narrowed.source = vec![range.thing],
        }
    }

    let mut page = page_through(stores, agreements, &narrowed, Lens::of_correction(id, &record), has_private_role)?;
    page.rejected.clear();
    if page.next_event >= EventId::start_of(end) {
        page.next_event = page.next_event.max(EventId::start_of(page.head.to::<u64>().saturating_add(1)));
        page.next_block = U64::from(page.next_event.block);
    }
    Ok(page)
}
