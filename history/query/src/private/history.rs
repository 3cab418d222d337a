//! The [`History`] of a private stream.
use super::{PrivateView, Scan, ScanCursor, Selection, gaps::gap, scan::STEPS_MAX};
use crate::{
    HistoryError, HistoryStores,
    corrections::Lens,
    observations::{Coverage, Found, History, Page, Search},
};
use alloy_primitives::{Address, B256, U64};
use pervade_private_store::Position;
use pervade_rpc_types::{GapReason, ObservationEntry};
use pervade_storage::{Aggregator, ObservationAggregate, ObservationFilter, ObservationOrder, Summation};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    time::Instant,
};

/// The maximum number of a device's newest messages in which its latest values are sought.
const LATEST_MESSAGES_MAX: usize = 1_024;

/// The place of a private message, and its commitment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct CommittedMessage {
    pub(super) position: Position,
    pub(super) block_time: u64,
    pub(super) gateway: Address,
}

/// The history of a private stream within a range of blocks and event times.
pub(crate) struct PrivateHistory<'a> {
    view: PrivateView<'a>,
    scan: Scan,
    blocks: RangeInclusive<u64>,
    cursor: Option<ScanCursor>,
}

impl<'a> PrivateHistory<'a> {
    /// Resolves the range of a filter. It ends with the last block that the store has examined.
    pub(crate) fn new(
        stores: &'a HistoryStores,
        has_private_role: bool,
        selection: Selection,
        range: &ObservationFilter,
        lens: Lens,
        cursor: Option<ScanCursor>,
    ) -> Result<Self, HistoryError> {
        let mut view = PrivateView::open(stores, has_private_role)?;
        view.set_lens(lens);
        let stream = selection.stream;
        view.check_reader(stream)?;
        let first = range.from_block.unwrap_or(0).max(1);
        let last = range.to_block.unwrap_or(u64::MAX).min(view.progress.block);
        let before = view.batches_through(stream, first - 1)?;
        // The blocks of removed batches are unknown. The last one stands for all, so that their erasure is a gap.
        let follows_removal = before > 0 && view.header(stream, before)?.is_removed();
        let batches = before + u64::from(!follows_removal)..=view.batches_through(stream, last)?;
        let scan = Scan::new(selection, batches, range.from_time_ms, range.to_time_ms);
        // A batch that arrives during the search must not look as if it had been searched.
        view.find_gaps(&scan)?;
        Ok(Self { view, scan, blocks: first..=last, cursor })
    }
}

impl History for PrivateHistory<'_> {
    fn search(
        &mut self,
        Search { order, direction, limit, from_time_ms, shares }: Search,
    ) -> Result<Page<Found>, HistoryError> {
        let times_ms = from_time_ms.unwrap_or(0).max(*self.scan.times_ms.start())..=*self.scan.times_ms.end();
        let fresh = Scan::new(self.scan.selection.clone(), self.scan.batches.clone(), None, None);
        let scan = Scan { order, direction, times_ms, steps_max: STEPS_MAX / shares, ..fresh };
        let (items, next) = self.view.observations(&scan, self.cursor, limit)?;
        Ok(Page { items, next: next.map(ScanCursor::to_bytes) })
    }

    /// Searches the device's newest messages. The cursor counts the series on earlier pages.
    fn latest(&mut self, limit: usize) -> Result<Page<Found>, HistoryError> {
        self.view.set_lens(self.view.lens().clone().for_latest());
        let mut scan = self.scan.clone().newest_first(LATEST_MESSAGES_MAX);
        // No cursor resumes this search, so it gets the time of a call instead of that of a page.
        scan.deadline = Instant::now() + self.view.stores.call_time_max;
        // The number of series is only known if the filter names them. Any older message could have another one.
        let [subjects, properties] =
            [&scan.selection.subjects, &scan.selection.properties].map(|names| BTreeSet::from_iter(names).len());
        let has_all = |count: usize| count > 0 && count == subjects * properties;
        let mut latest: BTreeMap<[B256; 2], Found> = BTreeMap::new();
        let paused = self.view.visit(&scan, None, |found| {
            let key = [found.observation.record.subject, found.observation.record.property];
            if latest.get(&key).is_none_or(|known| known.shares_message_and_time(&found)) {
                latest.insert(key, found);
                return true;
            }
            !has_all(latest.len()) || latest.values().any(|known| known.shares_message_and_time(&found))
        })?;
        let unsearched = paused.filter(|_| !has_all(latest.len()));
        self.view.gaps.extend(unsearched.map(|at| gap(GapReason::NotSearched, None, 0..at.time_ms.saturating_add(1))));
        let skipped = self.cursor.map_or(0, |from| from.values_done as usize);
        let next = u32::try_from(skipped + limit).ok().filter(|done| (*done as usize) < latest.len());
        let next = next.map(|values_done| ScanCursor { values_done, ..ScanCursor::default() }.to_bytes());
        Ok(Page { items: latest.into_values().skip(skipped).take(limit).collect(), next })
    }

    fn aggregate(&mut self, summation: Summation) -> Result<Page<ObservationAggregate>, HistoryError> {
        let order =
            if self.scan.selection.devices.is_empty() { ObservationOrder::Chain } else { ObservationOrder::Time };
        let scan = Scan { order, ..self.scan.clone() };
        let mut aggregator = Aggregator::new(summation);
        let next = match scan.suits_rollups(summation.interval_ms) && self.view.lens().omissions.repeats {
            true => self.view.aggregate_batches(&scan, self.cursor, &mut aggregator)?,
            false => self.view.visit(&scan, self.cursor, |found| aggregator.add_record(found.observation.record))?,
        };
        Ok(Page { items: aggregator.finish(), next: next.map(ScanCursor::to_bytes) })
    }

    fn entries(&self, found: Vec<Found>) -> Result<Vec<ObservationEntry>, HistoryError> {
        self.view.entries(self.scan.selection.stream, found)
    }

    fn coverage(&mut self) -> Result<Coverage, HistoryError> {
        let [from_block, to_block] = [*self.blocks.start(), *self.blocks.end()].map(U64::from);
        Ok(Coverage { from_block, to_block, retained: None, gaps: Some(self.view.take_gaps(&self.scan)?) })
    }

    fn lens(&self) -> &Lens {
        self.view.lens()
    }
}
