//! Finds the agreements that name a device, through the log index.
use crate::{
    Agreements,
    error::{Deadline, Result},
    logs::{PAGE_BLOCKS, decode, receipts},
};
use alloy_primitives::B256;
use alloy_sol_types::SolEvent;
use pervade_contracts::agreements::{AGREEMENTS_ADDRESS, IAgreements::Involved, Offer, SharedStream};
use pervade_evm_ext::things;
use pervade_history::private::latest_state;
use pervade_storage::LogFilter;
use std::collections::BTreeSet;

/// Returns the names under which an offer can list a device: its own, and that of its fleet.
pub(crate) fn names_of(engine: &Agreements, has_private_role: bool, device: B256) -> Result<Vec<B256>> {
    let view = engine.storage().latest_view();
    let stream =
        engine.stores.private.as_ref().filter(|_| has_private_role).and_then(|it| it.store().stream_of(device));
    let fleet = things::fleet_of(engine.spec(), &view, view.number(), device)?;
    Ok([Some(device), fleet, stream].into_iter().flatten().collect())
}

/// Returns the entries of an offer on chain, with one for each device of its lists.
pub(crate) fn shares(engine: &Agreements, offer: &Offer) -> Result<Vec<SharedStream>> {
    let mut all = Vec::new();
    for shared in &offer.streams {
        if shared.is_list() {
            let devices = latest_state(&engine.stores).listed_devices(shared.stream, shared.device, None)?;
            all.extend(devices.iter().map(|it| shared.for_listed(it)));
        } else {
            all.push(shared.clone());
        }
    }
    Ok(all)
}

/// Returns the agreements whose offers or proposed amendments list one of some names, in the latest `blocks_max`
/// retained blocks that have any.
pub(crate) fn involving(
    engine: &Agreements,
    names: &[B256],
    blocks_max: usize,
    deadline: Deadline,
) -> Result<BTreeSet<u64>> {
    let mut all = BTreeSet::new();
    visit_involving(engine, names, blocks_max, deadline, &mut |ids| {
        all.extend(ids);
        Ok(())
    })?;
    Ok(all)
}

/// Visits the same agreements as [`involving`] block by block, newest first, so that a timeout loses only the oldest.
pub(crate) fn visit_involving(
    engine: &Agreements,
    names: &[B256],
    blocks_max: usize,
    deadline: Deadline,
    visit: &mut dyn FnMut(Vec<u64>) -> Result<()>,
) -> Result<()> {
    let storage = engine.storage();
    let topics = vec![vec![Involved::SIGNATURE_HASH], Vec::new(), names.to_vec()];
    let filter = LogFilter { addresses: vec![AGREEMENTS_ADDRESS], topics };
    let mut blocks_left = blocks_max;
    let mut next = Some(storage.latest_view().number());
    while let Some(last) = next.filter(|_| blocks_left > 0) {
        deadline.check()?;
        let page = blocks_left.min(PAGE_BLOCKS);
        let (blocks, rest) = storage.newest_blocks_with_logs(&filter, storage.first_block(), last, page)?;
        blocks_left = blocks_left.saturating_sub(blocks.len());
        next = rest.or_else(|| blocks.get(page - 1)?.checked_sub(1)).filter(|it| *it >= storage.first_block());
        for number in blocks {
            deadline.check()?;
            let all = receipts(storage, number)?;
            let events = all.iter().flat_map(|receipt| &receipt.logs).filter_map(decode::<Involved>);
            visit(events.filter(|event| names.contains(&event.name)).map(|event| event.id).collect())?;
        }
    }
    Ok(())
}
