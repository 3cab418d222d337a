//! [`Batch`]: what one trigger remembers of late readings while it evaluates one transaction or private batch.
use super::{kinds::Reading, step::firing_of};
use crate::things::IThings::{Firing, FiringKind};
use alloy_primitives::{B256, I256, U256};
use std::collections::{BTreeMap, BTreeSet};

/// The late firings and the backlogs of the current batch. None of this is stored.
#[derive(Debug, Default)]
pub(super) struct Batch {
    /// The kind, thing and subject of each late firing.
    fired: BTreeSet<(u8, B256, B256)>,
    /// For each thing, the first and last Unix millisecond of the readings that may hide a firing.
    backlogs: BTreeMap<B256, [u64; 2]>,
}

impl Batch {
    /// Marks a firing as late, and returns it unless the batch already has one of its kind for its thing and subject.
    pub(super) fn late(&mut self, firing: Firing) -> Option<Firing> {
        self.fired.insert((firing.kind as u8, firing.thing, firing.subject)).then_some(Firing { late: true, ..firing })
    }

    /// Extends the interval of a thing's `Backlog` notice.
    pub(super) fn add_backlog(&mut self, thing: B256, time_ms: u64) {
        let [first_ms, last_ms] = self.backlogs.entry(thing).or_insert([time_ms; 2]);
        *first_ms = time_ms.min(*first_ms);
        *last_ms = time_ms.max(*last_ms);
    }

    /// Returns the number of `Backlog` notices that are due at the end of the batch.
    pub(super) fn notices_left(&self) -> u64 {
        self.backlogs.len() as u64
    }

    /// Removes and returns the next `Backlog` notice.
    pub(super) fn next_notice(&mut self) -> Option<Firing> {
        let (thing, [first_ms, last_ms]) = self.backlogs.pop_first()?;
        let notice = firing_of(FiringKind::Backlog, thing, &Reading::of_message(B256::ZERO, first_ms));
        Some(Firing { value: I256::from_raw(U256::from(last_ms)), late: true, ..notice })
    }
}
