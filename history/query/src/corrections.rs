//! Decides which readings this node's queries leave out.
//!
//! ```text
//!  state ──► CorrectionCache ──► Omissions ─┬─► observation index ─┬─► queries, aggregates, charts, exports
//!                  │                        └─► private decoder ───┘
//!                  └──► events ──► sinks and archives, which keep the readings and apply each status
//! ```
//!
//! An owner is often a party to an agreement about its readings, and must not be able to hide them from the other party.
//! A member's nodes therefore apply a correction only if that member has made or accepted it. A node without a member
//! applies all.
use crate::{
    HistoryError, HistoryStores,
    private::{latest_state, stream_of_device},
};
use alloy_primitives::{B256, U64};
use parking_lot::{Mutex, MutexGuard};
use pervade_contracts::corrections::{CorrectionRecord, InvalidRanges};
use pervade_evm_ext::things;
use pervade_rpc_types::{Correction, CorrectionFilter, CorrectionStatus, ReadingView};
use pervade_storage::Omissions;
use std::{collections::BTreeMap, sync::Arc, time::Instant};

/// The maximum number of corrections per response.
pub const CORRECTIONS_MAX: usize = 256;
/// The number of changes that are read from the state between two checks of the time.
const CHANGES_PER_READ: usize = 1_024;

/// All corrections of the chain, at up to 700 bytes each. It follows the state's list of changes when a query needs it.
#[derive(Default)]
pub(crate) struct CorrectionCache(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// The member for which the statuses hold.
    member: Option<u32>,
    /// The number of changes that have been read.
    changes: u64,
    all: BTreeMap<u64, Correction>,
    applied: Arc<InvalidRanges>,
    /// The applied and the pending ones.
    in_force: Arc<InvalidRanges>,
}

impl Known {
    fn put(&mut self, id: u64, record: CorrectionRecord, status: CorrectionStatus) {
        let CorrectionRecord { range, author, reason, .. } = record;
        Arc::make_mut(&mut self.applied).set(id, &range, status == CorrectionStatus::Applied);
        Arc::make_mut(&mut self.in_force).set(id, &range, status != CorrectionStatus::Withdrawn);
        let [device, property] = [range.device, range.property].map(|name| (!name.is_zero()).then_some(name));
        let [from_time_ms, to_time_ms] = [range.times_ms.start, range.times_ms.end].map(U64::from);
        let thing = range.thing;
        let correction =
            Correction { id: U64::from(id), thing, device, property, from_time_ms, to_time_ms, author, reason, status };
        self.all.insert(id, correction);
    }
}

/// Returns the corrections of the latest state.
fn current(stores: &HistoryStores) -> Result<MutexGuard<'_, Known>, HistoryError> {
    let mut known = stores.corrections.0.lock();
    let progress = stores.private.as_ref().map(|service| service.progress().borrow().clone());
    let member = progress.as_ref().and_then(|progress| progress.member);
    if known.member != member {
        *known = Known { member, ..Known::default() };
    }

    let mut state = latest_state(stores);
    let deadline = Instant::now() + stores.call_time_max;
    loop {
        let changed = state.changed_corrections(known.changes, CHANGES_PER_READ)?;
        if changed.is_empty() {
            return Ok(known);
        }
        // A node that has just started does not know its member yet, and must not act as if it had none.
        if member.is_none() && progress.as_ref().is_some_and(|progress| progress.block == 0) {
            return Err(HistoryError::PrivateBehind);
        }
        if Instant::now() > deadline {
            return Err(HistoryError::Internal {
                reason: "the node is still loading the corrections; try again".into(),
            });
        }

        for id in changed {
            let record = state.correction(id)?.ok_or_else(|| not_in_state(id))?;
            let status = match member {
                _ if record.is_withdrawn => CorrectionStatus::Withdrawn,
                // Without its private store, a node cannot tell whose it is.
                None if progress.is_none() => CorrectionStatus::Pending,
                Some(member) if record.member != Some(member) && !state.has_accepted_correction(id, member)? => {
                    CorrectionStatus::Pending
                }
                _ => CorrectionStatus::Applied,
            };
            known.put(id, record, status);
            known.changes += 1;
        }
    }
}

fn not_in_state(id: u64) -> HistoryError {
    HistoryError::Internal { reason: format!("the state lacks a change of correction {id}; try again") }
}

/// Returns what a view of the readings leaves out.
pub(crate) fn omissions(stores: &HistoryStores, view: ReadingView) -> Result<Omissions, HistoryError> {
    Ok(match view {
        ReadingView::Original => Omissions::default(),
        ReadingView::Distinct => Omissions { repeats: true, ..Omissions::default() },
        ReadingView::Corrected => Omissions { repeats: true, invalid: current(stores)?.applied.clone() },
    })
}

/// Returns the corrections that have not been withdrawn, whether or not this node applies them.
pub(crate) fn in_force(stores: &HistoryStores) -> Result<Arc<InvalidRanges>, HistoryError> {
    Ok(current(stores)?.in_force.clone())
}

/// Returns a correction with a status that is at least as new as one of its changes.
pub(crate) fn after_change(stores: &HistoryStores, id: u64, change: u64) -> Result<Correction, HistoryError> {
    let known = current(stores)?;
    known.all.get(&id).filter(|_| change < known.changes).cloned().ok_or_else(|| not_in_state(id))
}

/// Returns up to [`CORRECTIONS_MAX`] corrections in the order of their IDs, including withdrawn ones.
pub fn list(
    stores: &HistoryStores,
    filter: CorrectionFilter,
    has_private_role: bool,
) -> Result<Vec<Correction>, HistoryError> {
    let fleet = filter.thing.map(|thing| fleet_of(stores, thing, has_private_role)).transpose()?.flatten();
    let concerns = |it: &&Correction| {
        filter.thing.is_none_or(|thing| {
            it.thing == thing || it.device == Some(thing) || (it.device.is_none() && Some(it.thing) == fleet)
        })
    };
    let first = filter.after.unwrap_or_default().to::<u64>().saturating_add(1);
    let known = current(stores)?;
    Ok(known.all.range(first..).map(|(_, it)| it).filter(concerns).take(CORRECTIONS_MAX).cloned().collect())
}

fn fleet_of(stores: &HistoryStores, device: B256, has_private_role: bool) -> Result<Option<B256>, HistoryError> {
    let view = stores.storage().latest_view();
    let public = things::fleet_of(stores.spec(), &view, view.number(), device)?;
    Ok(public.or(stream_of_device(stores, device).filter(|_| has_private_role)))
}
