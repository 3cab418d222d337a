//! Refuses the filters that can match nothing, because an empty page would look like an absence of readings.
use crate::{HistoryError, HistoryStores, private::latest_state};
use alloy_primitives::{B256, U64};
use pervade_evm_ext::things;

/// Checks that no source is a public fleet, and that no fleet is a device. A private stream can be either, and stands
/// for all of its devices. Unknown names pass, because they can be contracts or retired things.
///
/// # Errors
/// Returns an error about the argument at `index` if a name has the wrong kind, or if the state cannot be read.
pub fn check_sources_and_fleets(
    stores: &HistoryStores,
    index: usize,
    sources: &[B256],
    fleets: &[B256],
    has_private_role: bool,
) -> Result<(), HistoryError> {
    let view = stores.storage().latest_view();
    // Sinks poll with their filters, and a key is much cheaper to read than a description.
    let is_device = |name: B256| things::key_of(stores.spec(), &view, view.number(), name).map(|key| key.is_some());
    for &source in sources {
        if is_device(source)? {
            continue;
        }
        if things::thing(stores.spec(), &view, view.number(), source)?.is_some_and(|it| it.is_fleet && !it.is_private) {
            return Err(fleet_as_source(index, source));
        }
    }

    let private = stores.private.as_ref().filter(|_| has_private_role);
    for &fleet in fleets {
        if latest_state(stores).stream(fleet)?.is_some() {
            continue;
        }
        if is_device(fleet)? || private.is_some_and(|it| it.store().stream_of(fleet).is_some()) {
            return Err(HistoryError::argument(index, format!("fleet: {fleet} is a device; pass it as source")));
        }
    }
    Ok(())
}

/// Returns the error for a fleet that the argument at `index` names as a source.
pub(crate) fn fleet_as_source(index: usize, source: B256) -> HistoryError {
    HistoryError::argument(index, format!("source: {source} is a fleet; pass it as fleet, or name one of its devices"))
}

/// Checks that the blocks and the event times of a call's only argument are in order. The first block may directly
/// follow the last one, because a client continues there once it has read the whole range.
pub(crate) fn check_ranges(
    [from_block, to_block]: [Option<U64>; 2],
    [from_time_ms, to_time_ms]: [Option<U64>; 2],
) -> Result<(), HistoryError> {
    if let (Some(first), Some(last)) = (from_block, to_block)
        && first > last.saturating_add(U64::ONE)
    {
        return Err(HistoryError::argument(0, format!("the range starts at block {first}, after toBlock {last}")));
    }
    if from_time_ms.zip(to_time_ms).is_some_and(|(from, to)| from > to) {
        return Err(HistoryError::argument(0, "fromTimeMs is after toTimeMs"));
    }
    Ok(())
}
