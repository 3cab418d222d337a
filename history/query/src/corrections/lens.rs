//! [`Lens`]: the corrections that one call applies, and those that it only names.
use super::current;
use crate::{HistoryError, HistoryStores};
use alloy_primitives::B256;
use pervade_contracts::corrections::{CorrectionRecord, InvalidRanges, Redecodings};
use pervade_rpc_types::ReadingView;
use pervade_storage::{ObservationOrigin, ObservationRecord, Omissions};
use std::sync::Arc;

/// Some corrections of both kinds.
#[derive(Clone, Default)]
pub(super) struct CorrectionSet {
    invalid: Arc<InvalidRanges>,
    redecodings: Arc<Redecodings>,
}

impl CorrectionSet {
    pub(super) fn set(&mut self, id: u64, record: &CorrectionRecord, is_included: bool) {
        match record.redecoding {
            Some(redecoding) => Arc::make_mut(&mut self.redecodings).set(id, &record.range, redecoding, is_included),
            None => Arc::make_mut(&mut self.invalid).set(id, &record.range, is_included),
        }
    }
}

/// What a view does to the stored readings. The default leaves them as they are.
#[derive(Clone, Default)]
pub(crate) struct Lens {
    pub(crate) omissions: Omissions,
    pub(crate) redecodings: Arc<Redecodings>,
    /// The corrections that a reading names if they cover it.
    marked: CorrectionSet,
}

/// The corrections that concern one reading of a view.
#[derive(Clone, Copy, Default)]
pub(crate) struct Marks {
    /// One that covers the reading, and that the view does not apply.
    pub(crate) correction: Option<u64>,
    pub(crate) decoded_by: Option<u64>,
}

/// What the corrections select a reading by.
#[derive(Clone, Copy)]
pub(crate) struct ReadingKey {
    pub(crate) block: u64,
    pub(crate) source: B256,
    pub(crate) fleet: Option<B256>,
    pub(crate) property: B256,
    pub(crate) time_ms: u64,
    pub(crate) mapping: B256,
    pub(crate) is_redecoded: bool,
}

impl ReadingKey {
    pub(crate) fn of(block: u64, record: &ObservationRecord) -> Self {
        let ObservationRecord { source, fleet, property, time_ms, mapping_id: mapping, .. } = *record;
        let is_redecoded = record.origin == ObservationOrigin::Redecoded;
        Self { block, source, fleet, property, time_ms, mapping, is_redecoded }
    }
}

impl Lens {
    /// Returns a view of the corrections of the latest state.
    pub(crate) fn of(stores: &HistoryStores, view: ReadingView) -> Result<Self, HistoryError> {
        let distinct = Omissions { repeats: true, ..Omissions::default() };
        if view == ReadingView::Distinct {
            return Ok(Self { omissions: distinct, ..Self::default() });
        }
        let known = current(stores)?;
        let marked = known.in_force.clone();
        if view == ReadingView::Original {
            return Ok(Self { marked, ..Self::default() });
        }
        let CorrectionSet { invalid, redecodings } = known.applied.clone();
        Ok(Self { omissions: Omissions { invalid, ..distinct }, redecodings, marked })
    }

    /// Returns the view that applies only one correction with a mapping, whatever its status.
    pub(crate) fn of_correction(id: u64, record: &CorrectionRecord) -> Self {
        let mut only = CorrectionSet::default();
        only.set(id, record, true);
        let omissions = Omissions { repeats: true, ..Omissions::default() };
        Self { omissions, redecodings: only.redecodings, ..Self::default() }
    }

    /// Returns the view of a search for latest values.
    pub(crate) fn for_latest(self) -> Self {
        Self { omissions: self.omissions.for_latest(), ..self }
    }

    /// Returns whether no correction has changed between two views.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.omissions.invalid, &other.omissions.invalid)
            && Arc::ptr_eq(&self.redecodings, &other.redecodings)
    }

    /// Returns the ID of each correction that the view applies, with its device, or else its thing or fleet.
    pub(crate) fn targets(&self) -> impl Iterator<Item = (u64, B256)> {
        let ranges = self.omissions.invalid.iter().chain(self.redecodings.ranges().iter());
        ranges.map(|(id, range)| (*id, if range.device.is_zero() { range.thing } else { range.device }))
    }

    pub(crate) fn is_invalid(&self, record: &ObservationRecord) -> bool {
        self.omissions.invalid.covering(record.source, record.fleet, record.property, record.time_ms).is_some()
    }

    /// Returns the correction with which the view decodes a record's message again, if any.
    pub(crate) fn redecoding_of(&self, block: u64, record: &ObservationRecord) -> Option<u64> {
        self.redecodings.covering(record.source, record.fleet, record.time_ms, block).map(|(id, _)| id)
    }

    pub(crate) fn marks(&self, key: ReadingKey) -> Marks {
        let ReadingKey { block, source, fleet, property, time_ms, .. } = key;
        let applied = self.redecodings.covering(source, fleet, time_ms, block).map(|(id, _)| id);
        let newest = self.marked.redecodings.covering(source, fleet, time_ms, block);
        let unapplied = newest.filter(|(id, it)| Some(*id) != applied && it.mapping != key.mapping).map(|(id, _)| id);
        let correction = self.marked.invalid.covering(source, fleet, property, time_ms).or(unapplied);
        Marks { correction, decoded_by: applied.filter(|_| key.is_redecoded) }
    }
}
