//! Decides which readings this node's queries leave out, and which messages they decode again.
//!
//! ```text
//!  state ──► CorrectionCache ──► Lens ─┬─► observation index ─┬─► Redecoder ──► queries, aggregates, charts, exports
//!                  │                   └─► private decoder ───┘
//!                  └──► events ──► sinks and archives, which keep the readings and apply each status
//! ```
//!
//! An owner is often a party to an agreement about its readings, and must not be able to hide them from the other party.
//! The nodes of such a party therefore apply a correction only once it has accepted it. All other nodes apply it at once.
mod calldata;
mod lens;
mod parties;
mod redecoder;

pub(crate) use lens::{Lens, Marks, ReadingKey};
pub use parties::CoveringAgreements;
pub(crate) use parties::Parties;
pub(crate) use redecoder::{RawMessage, Redecoder, Slot, with_value};

use crate::{
    HistoryError, HistoryStores,
    limits::OBSERVATIONS_MAX,
    observations::{HistoryQuery, Search},
    private::{latest_state, stream_of_device},
};
use alloy_primitives::{B256, U64};
use lens::CorrectionSet;
use parking_lot::{Mutex, MutexGuard};
use pervade_contracts::{
    IThings::{CorrectionChanged, CorrectionStep},
    corrections::CorrectionRecord,
};
use pervade_evm_ext::things;
use pervade_rpc_types::{Correction, CorrectionChange, CorrectionFilter, CorrectionStatus};
use pervade_storage::{Direction, ObservationOrder, ObservationOrigin, ObservationRecord};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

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
    /// Those that the member must accept, or has had to.
    to_accept: BTreeSet<u64>,
    applied: CorrectionSet,
    /// The applied and the pending ones.
    in_force: CorrectionSet,
}

impl Known {
    fn put(&mut self, id: u64, record: CorrectionRecord, status: CorrectionStatus) {
        self.applied.set(id, &record, status == CorrectionStatus::Applied);
        self.in_force.set(id, &record, status != CorrectionStatus::Withdrawn);
        let CorrectionRecord { range, author, reason, redecoding, .. } = record;
        let mapping_id = redecoding.map(|it| it.mapping);
        let before_block = redecoding.map(|it| U64::from(it.block));
        let [device, property] = [range.device, range.property].map(|name| (!name.is_zero()).then_some(name));
        let [from_time_ms, to_time_ms] = [range.times_ms.start, range.times_ms.end].map(U64::from);
        let thing = range.thing;
        let correction = Correction {
            id: U64::from(id),
            thing,
            device,
            property,
            from_time_ms,
            to_time_ms,
            mapping_id,
            before_block,
            author,
            reason,
            status,
            agreements: Vec::new(),
        };
        self.all.insert(id, correction);
    }
}

/// Returns the corrections of the latest state.
fn current(stores: &HistoryStores) -> Result<MutexGuard<'_, Known>, HistoryError> {
    let progress = stores.private.as_ref().map(|service| service.progress().borrow().clone());
    let member = progress.as_ref().and_then(|progress| progress.member);
    let mut state = latest_state(stores);
    let deadline = Instant::now() + stores.call_time_max;
    let mut known = stores.corrections.0.lock();
    loop {
        if known.member != member {
            *known = Known { member, ..Known::default() };
        }
        let first = known.changes;
        let changed = state.changed_corrections(first, CHANGES_PER_READ)?;
        if changed.is_empty() {
            return Ok(known);
        }
        // A node that has just started does not know its member yet, and must not act as if it had none.
        if member.is_none() && progress.as_ref().is_some_and(|progress| progress.block == 0) {
            return Err(HistoryError::PrivateBehind);
        }

        for (id, change) in changed.into_iter().zip(first..) {
            if Instant::now() > deadline {
                return Err(still_loading());
            }
            let record = state.correction(id)?.ok_or_else(|| not_in_state(id))?;
            let must_accept = match member.filter(|member| record.member != Some(*member)) {
                _ if known.all.contains_key(&id) => known.to_accept.contains(&id),
                // The agreements have locks of their own, whose holders can wait for this one.
                Some(member) if !record.is_withdrawn => {
                    MutexGuard::unlocked(&mut known, || stores.parties.includes(stores, &record, member))?
                }
                _ => false,
            };
            if (known.member, known.changes) != (member, change) {
                // Another call has gone on meanwhile.
                break;
            }

            let status = match member {
                _ if record.is_withdrawn => CorrectionStatus::Withdrawn,
                // Without its private store, a node cannot tell whose it is.
                None if progress.is_none() => CorrectionStatus::Pending,
                Some(member) if must_accept && !state.has_accepted_correction(id, member)? => CorrectionStatus::Pending,
                _ => CorrectionStatus::Applied,
            };
            known.to_accept.extend(must_accept.then_some(id));
            known.put(id, record, status);
            known.changes += 1;
        }
    }
}

fn still_loading() -> HistoryError {
    HistoryError::Internal { reason: "the node is still loading the corrections; try again".into() }
}

fn not_in_state(id: u64) -> HistoryError {
    HistoryError::Internal { reason: format!("the state lacks a change of correction {id}; try again") }
}

/// Describes a change. The correction's status is at least as new as that change.
pub(crate) fn after_change(stores: &HistoryStores, log: &CorrectionChanged) -> Result<CorrectionChange, HistoryError> {
    let known = current(stores)?;
    let correction = known.all.get(&log.id).filter(|_| log.change < known.changes).cloned();
    let correction = correction.ok_or_else(|| not_in_state(log.id))?;
    if correction.mapping_id.is_none() || correction.status != CorrectionStatus::Applied {
        return Ok(CorrectionChange { correction, adds_readings: false });
    }

    // A sink fetches the new values with the step that has applied the correction on this node.
    let mut state = latest_state(stores);
    let adds_readings = match known.member.filter(|_| known.to_accept.contains(&log.id)) {
        Some(member) => log.step == CorrectionStep::Accepted && state.member_of(log.account)? == Some(member),
        None => log.step == CorrectionStep::Made,
    };
    Ok(CorrectionChange { correction, adds_readings })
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
    let mut page =
        Vec::from_iter(known.all.range(first..).map(|(_, it)| it).filter(concerns).take(CORRECTIONS_MAX).cloned());
    drop(known);

    let Some(agreements) = stores.parties.agreements.get() else { return Ok(page) };
    let mut state = latest_state(stores);
    for correction in page.iter_mut().filter(|it| it.status != CorrectionStatus::Withdrawn) {
        let Some(record) = state.correction(correction.id.to())? else { continue };
        // The agreements are only advice, so the list does not fail while the node still reads them.
        match agreements.ids(&record, has_private_role) {
            Ok(ids) => correction.agreements = ids,
            Err(error) if error.is_damage() => return Err(error),
            Err(_) => break,
        }
    }
    Ok(page)
}

/// Returns the applied corrections that precede the one with this ID and have the same thing, oldest first.
pub fn applied_before(stores: &HistoryStores, id: u64, thing: B256) -> Result<Vec<u64>, HistoryError> {
    let known = current(stores)?;
    let earlier = known.all.range(..id).filter(|(_, it)| it.thing == thing && it.status == CorrectionStatus::Applied);
    Ok(earlier.map(|(id, _)| *id).collect())
}

/// Visits the values that a correction with a mapping gives one device, whatever the correction's status.
pub fn visit_new_values(
    stores: &HistoryStores,
    (id, correction): (u64, &CorrectionRecord),
    mut query: HistoryQuery,
    visit: &mut dyn FnMut(ObservationRecord),
) -> Result<(), HistoryError> {
    let deadline = Instant::now() + stores.call_time_max;
    let order = ObservationOrder::Time;
    let direction = Direction::Forward;
    while Instant::now() <= deadline {
        let mut history = query.history_through(stores, || Ok(Lens::of_correction(id, correction)))?;
        let page =
            history.search(Search { order, direction, limit: OBSERVATIONS_MAX, from_time_ms: None, shares: 1 })?;
        let records = page.items.into_iter().map(|found| found.observation.record);
        records.filter(|record| record.origin == ObservationOrigin::Redecoded).for_each(&mut *visit);
        query.cursor = page.next;
        if query.cursor.is_none() {
            return Ok(());
        }
    }
    Err(HistoryError::InvalidParams { reason: "decoding the messages of this correction again takes too long" })
}

fn fleet_of(stores: &HistoryStores, device: B256, has_private_role: bool) -> Result<Option<B256>, HistoryError> {
    let view = stores.storage().latest_view();
    let public = things::fleet_of(stores.spec(), &view, view.number(), device)?;
    Ok(public.or(stream_of_device(stores, device).filter(|_| has_private_role)))
}
