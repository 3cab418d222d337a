//! [`History`]: the searches that a store provides to the history methods, and those of the observation index.
use super::{
    EntryBuilder,
    redecoded::{RedecodedHistory, Resume, corrected_times},
};
use crate::{HistoryError, HistoryStores, corrections::Lens, private::CommittedMessage};
use alloy_primitives::{B256, Bytes, U64};
use pervade_rpc_types::{GapReason, HistoryGap, ObservationEntry, RetainedHistory};
use pervade_storage::{
    AggregateQuery, Direction, IndexedObservation, OBSERVATION_STEPS_MAX, ObservationAggregate, ObservationCursor,
    ObservationFilter, ObservationOrder, ObservationPage, ObservationQuery, SearchedBlocks, Storage, StorageError,
    Summation,
};
use std::ops::RangeInclusive;

/// An observation from either store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Found {
    pub(crate) observation: IndexedObservation,
    /// The message of a private observation.
    pub(crate) message: Option<CommittedMessage>,
}

impl Found {
    pub(crate) fn shares_message_and_time(&self, other: &Self) -> bool {
        (self.message, self.observation.record.time_ms) == (other.message, other.observation.record.time_ms)
    }
}

/// Some results, and the cursor of the rest if there may be any.
pub(crate) struct Page<T> {
    pub(crate) items: Vec<T>,
    pub(crate) next: Option<Bytes>,
}

/// A search for observations within a [`History`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Search {
    pub(crate) order: ObservationOrder,
    pub(crate) direction: Direction,
    pub(crate) limit: usize,
    /// An event time before which to skip observations, in Unix milliseconds.
    pub(crate) from_time_ms: Option<u64>,
    /// The number of searches that share the work limit of one call.
    pub(crate) shares: usize,
}

impl Search {
    /// Returns the search for the observations with the latest event times.
    pub(crate) const fn newest(limit: usize) -> Self {
        Self { order: ObservationOrder::Time, direction: Direction::Backward, limit, from_time_ms: None, shares: 1 }
    }
}

/// The part of a filter's range that the searches have covered.
pub(crate) struct Coverage {
    pub(crate) from_block: U64,
    pub(crate) to_block: U64,
    pub(crate) retained: Option<RetainedHistory>,
    pub(crate) gaps: Option<Vec<HistoryGap>>,
}

/// The observations that match a filter in one store, from a client's cursor on. All times are event times.
pub(crate) trait History {
    fn search(&mut self, search: Search) -> Result<Page<Found>, HistoryError>;
    /// Returns the latest observation of each subject and property. The first value of the last message wins a tie.
    fn latest(&mut self, limit: usize) -> Result<Page<Found>, HistoryError>;
    fn aggregate(&mut self, summation: Summation) -> Result<Page<ObservationAggregate>, HistoryError>;
    /// Adds their provenance to observations.
    fn entries(&self, found: Vec<Found>) -> Result<Vec<ObservationEntry>, HistoryError>;
    fn coverage(&mut self) -> Result<Coverage, HistoryError>;
    fn lens(&self) -> &Lens;
}

/// Returns the periods of `blocks` in which the index skipped logs or calls that may match these sources and fleets.
/// Their subjects, properties and event times are unknown, and they have no fleet.
///
/// # Errors
/// Returns an error if the index cannot be read.
pub fn skipped_gaps(
    storage: &Storage,
    sources: &[B256],
    fleets: &[B256],
    blocks: RangeInclusive<u64>,
) -> Result<Vec<HistoryGap>, StorageError> {
    let any = (sources.is_empty() && fleets.is_empty()).then_some(None);
    let mut gaps = Vec::new();
    for device in sources.iter().copied().map(Some).chain(any) {
        if let Some(period) = storage.skipped_period(device, blocks.clone())? {
            let seconds = [*period.start(), period.end().saturating_add(1)];
            let [from_time_ms, to_time_ms] = seconds.map(|time| U64::from(time.saturating_mul(1_000)));
            gaps.push(HistoryGap { reason: GapReason::Undecodable, device, from_time_ms, to_time_ms });
        }
    }
    Ok(gaps)
}

/// The history in the observation index.
pub(super) struct PublicHistory<'a> {
    pub(super) stores: &'a HistoryStores,
    pub(super) filter: ObservationFilter,
    pub(super) cursor: Option<ObservationCursor>,
    pub(super) searched: SearchedBlocks,
    pub(super) lens: Lens,
}

/// Opens a view of the observation index, from its start or from a client's cursor on.
pub(crate) fn public_history<'a>(
    stores: &'a HistoryStores,
    filter: ObservationFilter,
    lens: Lens,
    cursor: Option<PublicCursor>,
) -> Result<Box<dyn History + 'a>, HistoryError> {
    let corrected_ms = corrected_times(stores, &filter, &lens)?;
    let filter = ObservationFilter { omissions: lens.omissions.clone(), ..filter };
    let index = PublicHistory { stores, filter, cursor: None, searched: SearchedBlocks::default(), lens };
    Ok(match (corrected_ms, cursor) {
        (None, None) => Box::new(index),
        (None, Some(PublicCursor::Index(cursor))) => Box::new(PublicHistory { cursor: Some(cursor), ..index }),
        (Some(times_ms), None) => Box::new(RedecodedHistory::new(index, times_ms, Resume::default())),
        (Some(times_ms), Some(PublicCursor::Redecoded(at))) => Box::new(RedecodedHistory::new(index, times_ms, at)),
        _ => {
            let reason = "cursor: a correction has changed these readings since the previous page; start again";
            return Err(HistoryError::InvalidParams { reason });
        }
    })
}

/// A cursor of [`public_history`].
pub(crate) enum PublicCursor {
    Index(ObservationCursor),
    Redecoded(Resume),
}

impl PublicCursor {
    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Resume::from_bytes(bytes).map(Self::Redecoded).or_else(|| ObservationCursor::from_bytes(bytes).map(Self::Index))
    }
}

impl PublicHistory<'_> {
    fn query(&self, limit: usize) -> ObservationQuery {
        ObservationQuery { cursor: self.cursor, ..ObservationQuery::new(self.filter.clone(), limit) }
    }

    /// Returns the part of the filter's times in which pruned blocks can have postdated matches.
    fn postdated(&self) -> Option<HistoryGap> {
        let filter = &self.filter;
        let retained = self.searched.retained?;
        let from_ms = retained.postdated_from_ms.max(filter.from_time_ms.unwrap_or(0));
        let to_ms = retained.time_ms.min(filter.to_time_ms.unwrap_or(u64::MAX));
        let [from_time_ms, to_time_ms] = [from_ms, to_ms].map(U64::from);
        let gap = HistoryGap { reason: GapReason::NotSearched, device: None, from_time_ms, to_time_ms };
        (filter.allows_postdated_gap && filter.from_block? < retained.block && from_ms < to_ms).then_some(gap)
    }

    fn page(&mut self, ObservationPage { found, next, searched }: ObservationPage) -> Page<Found> {
        self.searched = searched;
        let items = found.into_iter().map(|observation| Found { observation, message: None }).collect();
        Page { items, next: next.map(|cursor| cursor.to_bytes()) }
    }
}

impl History for PublicHistory<'_> {
    fn search(
        &mut self,
        Search { order, direction, limit, from_time_ms, shares }: Search,
    ) -> Result<Page<Found>, HistoryError> {
        let mut query =
            ObservationQuery { order, direction, steps_max: OBSERVATION_STEPS_MAX / shares, ..self.query(limit) };
        query.filter.from_time_ms = query.filter.from_time_ms.max(from_time_ms);
        Ok(self.page(self.stores.storage().observations(&query)?))
    }

    fn latest(&mut self, limit: usize) -> Result<Page<Found>, HistoryError> {
        // The latest values are normally among the retained ones, so a query without a start fails only if there are none.
        let has_start = self.filter.from_block != Some(0) || self.filter.from_time_ms.is_some();
        let found = match self.stores.storage().latest_observations(&self.query(limit)) {
            Err(pruned @ StorageError::ObservationsPruned { .. }) if !has_start => {
                self.filter.from_block = None;
                let found = self.stores.storage().latest_retained_observations(&self.query(limit))?;
                if found.found.is_empty() && found.next.is_none() && self.cursor.is_none() {
                    return Err(pruned.into());
                }
                found
            }
            found => found?,
        };
        Ok(self.page(found))
    }

    fn aggregate(&mut self, summation: Summation) -> Result<Page<ObservationAggregate>, HistoryError> {
        let filter = self.filter.clone();
        let cursor = self.cursor;
        let steps_max = OBSERVATION_STEPS_MAX;
        let query = AggregateQuery { filter, summation, cursor, steps_max };
        let page = self.stores.storage().aggregate_observations(&query)?;
        self.searched = page.searched;
        Ok(Page { items: page.found, next: page.next.map(|cursor| cursor.to_bytes()) })
    }

    fn entries(&self, found: Vec<Found>) -> Result<Vec<ObservationEntry>, HistoryError> {
        let found: Vec<_> = found.into_iter().map(|found| found.observation).collect();
        EntryBuilder::default().entries(self.stores, &found, self.filter.from_block.is_none())
    }

    fn coverage(&mut self) -> Result<Coverage, HistoryError> {
        let SearchedBlocks { first, last, retained } = self.searched;
        let retained = retained
            .map(|from| RetainedHistory { from_block: U64::from(from.block), from_time_ms: U64::from(from.time_ms) });
        let skipped = skipped_gaps(self.stores.storage(), &self.filter.sources, &self.filter.fleets, first..=last)?;
        let gaps = Some(Vec::from_iter(skipped.into_iter().chain(self.postdated()))).filter(|it| !it.is_empty());
        Ok(Coverage { from_block: U64::from(first), to_block: U64::from(last), retained, gaps })
    }

    fn lens(&self) -> &Lens {
        &self.lens
    }
}
