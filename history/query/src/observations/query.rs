//! [`HistoryQuery`]: a filter of observations, and the choice of the store that has them.
use super::history::{History, PublicCursor, public_history};
use crate::{
    HistoryError, HistoryStores,
    corrections::Lens,
    filters::check_sources_and_fleets,
    limits::{OBSERVATION_WAIT_MAX, OBSERVATIONS_MAX},
    private::{PrivateHistory, ScanCursor, Selection},
};
use alloy_primitives::{B256, Bytes};
use pervade_rpc_types::ReadingView;
use pervade_storage::{Direction, ObservationFilter, ObservationOrder};
use serde::Deserialize;
use std::ops::Range;

/// A filter of observations, with the order and the position of a page. An empty list of names matches any.
#[derive(Default, Clone)]
pub struct HistoryQuery {
    /// The position of the filter among the arguments of the client's call, which errors name.
    pub index: usize,
    /// Whether the client may read the private store.
    pub has_private_role: bool,
    /// Whether the client expects private readings, and wants an error if the node does not know the device.
    pub private: bool,
    /// Whether to include repeats, and to apply no correction.
    pub original: bool,
    /// The subjects.
    pub subject: Vec<B256>,
    /// The things, contracts or private devices that have reported.
    pub source: Vec<B256>,
    /// The fleets of the sources.
    pub fleet: Vec<B256>,
    /// The properties.
    pub property: Vec<B256>,
    /// The first block. The default is the genesis block.
    pub from_block: Option<BlockBound>,
    /// The last block. The default is the head.
    pub to_block: Option<BlockBound>,
    /// The first event time, in Unix milliseconds.
    pub from_time_ms: Option<u64>,
    /// The first event time after the range, in Unix milliseconds.
    pub to_time_ms: Option<u64>,
    /// The `next` of the previous page.
    pub cursor: Option<Bytes>,
    /// The most observations on the page, up to [`OBSERVATIONS_MAX`].
    pub limit: Option<u64>,
    /// The direction.
    pub order: Order,
    /// The key by which observations are sorted.
    pub order_by: OrderBy,
}

/// One end of a range of blocks.
#[derive(Debug, Clone, Copy)]
pub enum BlockBound {
    /// The oldest block that the node retains.
    Earliest,
    /// The head.
    Latest,
    /// The block with this number.
    Number(u64),
}

/// The direction of a page.
#[derive(Deserialize, Default, Clone, Copy)]
#[serde(rename_all = "camelCase")]
pub enum Order {
    /// Ascending.
    #[default]
    OldestFirst,
    /// Descending.
    NewestFirst,
}

/// The key by which a page is sorted.
#[derive(Deserialize, Default, Clone, Copy)]
#[serde(rename_all = "camelCase")]
pub enum OrderBy {
    /// The position in the chain.
    #[default]
    Block,
    /// The event time.
    Time,
}

impl HistoryQuery {
    /// Selects what a device has reported about itself in a range of event times.
    pub(crate) fn of_device(has_private_role: bool, device: B256, properties: &[B256], times_ms: Range<u64>) -> Self {
        let [from_time_ms, to_time_ms] = [times_ms.start, times_ms.end].map(Some);
        let source = vec![device];
        let property = properties.to_vec();
        Self { has_private_role, source, property, from_time_ms, to_time_ms, ..Self::default() }.with_subject(device)
    }

    /// Also selects the observations about other subjects.
    pub(crate) fn with_any_subject(self) -> Self {
        Self { subject: Vec::new(), ..self }
    }

    /// Accepts a history whose start is pruned.
    pub(crate) fn retained(self) -> Self {
        Self { from_block: Some(BlockBound::Earliest), ..self }
    }

    pub(crate) fn with_cursor(self, cursor: Bytes) -> Self {
        Self { cursor: Some(cursor), ..self }
    }

    /// Selects the retained readings of a thing, a fleet or one of its devices, as contracts have received them.
    pub(super) fn of_thing(thing: &pervade_rpc_types::RegisteredThing, has_private_role: bool) -> Self {
        let all = Self {
            has_private_role,
            private: thing.private,
            original: true,
            from_block: Some(BlockBound::Earliest),
            ..Self::default()
        };
        match thing.private_fleet || pervade_contracts::fleet::split_placeholder(&thing.id).is_some() {
            true => Self { fleet: vec![thing.thing], ..all },
            false => Self { source: vec![thing.thing], ..all },
        }
    }

    /// Selects only the observations about a subject.
    pub fn with_subject(self, subject: B256) -> Self {
        Self { subject: vec![subject], ..self }
    }

    /// Returns the criteria that select observations by name.
    pub fn names(&self) -> ObservationFilter {
        ObservationFilter {
            subjects: self.subject.clone(),
            sources: self.source.clone(),
            fleets: self.fleet.clone(),
            properties: self.property.clone(),
            ..ObservationFilter::default()
        }
    }

    /// Returns the private stream and devices that the filter names, or `None` if it is about public readings.
    fn selection(&self, stores: &HistoryStores) -> Result<Option<Selection>, HistoryError> {
        let names = self.names();
        let has_role = self.has_private_role;
        match Selection::of(stores, &names, has_role, self.private) {
            unknown @ (Ok(None) | Err(HistoryError::NotReader)) => {
                Selection::of_erased(stores, &names, has_role)?.map_or(unknown, |erased| Ok(Some(erased)))
            }
            known => known,
        }
    }

    /// Opens the history in the store that has the named readings.
    pub(crate) fn history<'a>(&self, stores: &'a HistoryStores) -> Result<Box<dyn History + 'a>, HistoryError> {
        let view = if self.original { ReadingView::Original } else { ReadingView::Corrected };
        self.history_through(stores, || Lens::of(stores, view))
    }

    /// Does the same as [`Self::history`] with a view of the caller's, which is taken after the blocks are resolved.
    pub(crate) fn history_through<'a>(
        &self,
        stores: &'a HistoryStores,
        lens: impl FnOnce() -> Result<Lens, HistoryError>,
    ) -> Result<Box<dyn History + 'a>, HistoryError> {
        check_sources_and_fleets(stores, self.index, &self.source, &self.fleet, self.has_private_role)?;
        Ok(match self.selection(stores)? {
            Some(selection) => {
                let cursor = self.cursor(ScanCursor::from_bytes)?;
                let range = self.resolve(stores)?;
                let lens = lens()?;
                Box::new(PrivateHistory::new(stores, self.has_private_role, selection, &range, lens, cursor)?)
            }
            None => {
                let cursor = self.cursor(PublicCursor::from_bytes)?;
                public_history(stores, self.filter(stores)?, lens()?, cursor)?
            }
        })
    }

    /// Returns the filter, with its blocks resolved and its ranges checked.
    fn resolve(&self, stores: &HistoryStores) -> Result<ObservationFilter, HistoryError> {
        let storage = stores.storage();
        let head = storage.head().number();
        let resolve = |bound| match bound {
            BlockBound::Earliest => None,
            BlockBound::Latest => Some(head),
            BlockBound::Number(number) => Some(number),
        };
        let from_block = self.from_block.map_or(Some(0), resolve);
        let last = self.to_block.map_or(Some(head), resolve).unwrap_or_else(|| storage.first_block());
        if from_block.is_some_and(|first| first > last) {
            return Err(HistoryError::InvalidParams { reason: "invalid block range params" });
        }
        if last > head {
            return Err(HistoryError::InvalidParams { reason: "block range extends beyond current head block" });
        }
        let Self { from_time_ms, to_time_ms, .. } = *self;
        if from_time_ms.zip(to_time_ms).is_some_and(|(from, to)| from > to) {
            return Err(HistoryError::argument(self.index, "fromTimeMs is after toTimeMs"));
        }
        Ok(ObservationFilter { from_block, to_block: Some(last), from_time_ms, to_time_ms, ..self.names() })
    }

    /// Returns the filter, once the index has reached its last block or is close to it.
    fn filter(&self, stores: &HistoryStores) -> Result<ObservationFilter, HistoryError> {
        let storage = stores.storage();
        let filter = self.resolve(stores)?;
        let last = filter.to_block.unwrap_or_default();
        // The index lags slightly behind the head. Wait, so that a client that has just seen a block also finds it here.
        storage.wait_until_indexed(last, OBSERVATION_WAIT_MAX);
        let indexed = storage.next_unindexed_block().ok_or(HistoryError::NotIndexed)?.saturating_sub(1);
        super::check_lag(storage, indexed, last)?;
        // Any account can postdate a match of a filter that accepts all sources, which must not fail the query.
        Ok(ObservationFilter { allows_postdated_gap: filter.sources.is_empty() && filter.fleets.is_empty(), ..filter })
    }

    fn cursor<T>(&self, decode: fn(&[u8]) -> Option<T>) -> Result<Option<T>, HistoryError> {
        let invalid = || HistoryError::argument(self.index, "invalid cursor");
        self.cursor.as_ref().map(|bytes| decode(bytes).ok_or_else(invalid)).transpose()
    }

    pub(super) fn order(&self) -> Result<(ObservationOrder, Direction), HistoryError> {
        let order = match self.order_by {
            OrderBy::Block => ObservationOrder::Chain,
            OrderBy::Time if self.names().has_time_order() => ObservationOrder::Time,
            OrderBy::Time => {
                return Err(HistoryError::argument(self.index, "orderBy: \"time\" requires a source or subject"));
            }
        };
        let direction = match self.order {
            Order::OldestFirst => Direction::Forward,
            Order::NewestFirst => Direction::Backward,
        };
        Ok((order, direction))
    }

    pub(super) fn limit(&self) -> usize {
        self.limit
            .map_or(OBSERVATIONS_MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX).clamp(1, OBSERVATIONS_MAX))
    }
}
