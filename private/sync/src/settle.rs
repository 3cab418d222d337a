//! Applies the chain's commitments and tombstones to the store.
//!
//! The follower does this for all streams in turn, so another member can delay it with streams of its own. Whatever a
//! payment depends on therefore settles its stream itself. Several threads can do so at once.
use crate::{Result, chain::Head};
use alloy_primitives::B256;
use pervade_contracts::private::{self as on_chain, HoldHistory, PrivateStream};
use pervade_private_store::{Commitment, Header, Store, Tombstone};
use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant},
};

/// The time after which the remaining tombstones of a stream wait for the next call.
const ERASURE_TIME_TARGET: Duration = Duration::from_secs(1);

/// Promotes the staged batches that have been committed and returns their numbers. It discards those that never can be.
/// `info` must come from `head`.
pub(crate) fn settle_staged(head: &mut Head<'_>, store: &Store, id: B256, info: &PrivateStream) -> Result<Vec<u64>> {
    let is_erasing = store.tombstone_count(id) < info.tombstones;
    let mut decided = BTreeMap::<_, Vec<_>>::new();
    let mut promoted = Vec::new();
    for header in store.staged(id) {
        if header.sequence <= head.state.sequence(id, header.gateway)? {
            decided.entry((header.gateway, header.sequence)).or_default().push(header);
        } else if info.isRetired || (is_erasing && is_orphaned(head, id, &header)?) {
            // A removed gateway may return, so its batches stay until an erasure might concern them.
            store.discard(id, &header)?;
        }
    }
    for number in (1..=info.batches).rev() {
        if decided.is_empty() {
            break;
        }
        let batch = head.batch(id, number)?;
        if decided.remove(&(batch.gateway, batch.sequence)).is_some() && store.promote(id, &Commitment::from(&batch))? {
            promoted.push(number);
        }
    }
    decided.values().flatten().try_for_each(|header| store.discard(id, header))?;
    Ok(promoted)
}

/// Returns whether the gateway of a staged batch has been removed without committing it. The batch can be newer than
/// `head`, so this reads the latest state.
fn is_orphaned(head: &Head<'_>, id: B256, header: &Header) -> Result<bool> {
    let mut state = head.refreshed()?.state;
    Ok(!state.gateways(id)?.contains(&header.gateway) && state.sequence(id, header.gateway)? < header.sequence)
}

/// Records new tombstones for a limited time, which hides what they cover. The follower rewrites the files later.
/// Returns whether all are recorded.
pub(crate) fn record_tombstones(head: &mut Head<'_>, store: &Store, id: B256) -> Result<bool> {
    let first = store.recorded_tombstones(id);
    let new = head.state.tombstones(id, first)?;
    let holds = head.state.hold_history(id, &new)?;
    let started = Instant::now();
    for tombstone in &new {
        store.record_tombstone(id, tombstone.index, &Tombstone::new(tombstone, &holds))?;
        if started.elapsed() >= ERASURE_TIME_TARGET {
            break;
        }
    }
    Ok(store.recorded_tombstones(id) >= first + new.len() as u64)
}

/// The follower's progress through the tombstones of a stream.
#[derive(Default)]
pub(crate) struct Eraser {
    /// The number of tombstones that are known to be applied.
    pub(crate) applied: u64,
    /// The following ones, if the last call has left any.
    rest: VecDeque<on_chain::Tombstone>,
    /// The holds that `rest` spares. They take far less memory than the exceptions of many tombstones would.
    holds: HoldHistory,
}

impl Eraser {
    pub(crate) fn has_work_left(&self) -> bool {
        !self.rest.is_empty()
    }

    /// Reads the tombstones that the store lacks, unless some are left.
    pub(crate) fn load(&mut self, head: &mut Head<'_>, store: &Store, id: B256) -> Result<()> {
        if self.rest.is_empty() {
            self.applied = store.tombstone_count(id);
            let new = head.state.tombstones(id, self.applied)?;
            self.holds = head.state.hold_history(id, &new)?;
            self.rest = new.into();
        }
        Ok(())
    }

    /// Applies the loaded tombstones for a limited time. A single one can take minutes.
    pub(crate) fn apply(&mut self, store: &Store, id: B256) -> Result<()> {
        // After an error, the list is read again.
        let mut rest = std::mem::take(&mut self.rest);
        let holds = std::mem::take(&mut self.holds);
        let started = Instant::now();
        while let Some(tombstone) = rest.pop_front() {
            store.apply_tombstone(id, self.applied, &Tombstone::new(&tombstone, &holds))?;
            tracing::info!(stream = %id, index = self.applied, "applied a tombstone to the private store");
            self.applied += 1;
            if started.elapsed() >= ERASURE_TIME_TARGET {
                break;
            }
        }
        if !rest.is_empty() {
            self.rest = rest;
            self.holds = holds;
        }
        Ok(())
    }
}
