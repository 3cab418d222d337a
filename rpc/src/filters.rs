//! Polling filters. A filter holds a position in the chain, not results: what is new is read when it is asked for, so
//! a client that never asks costs nothing.
use crate::{RpcError, clients::Share, log_query::LogQuery};
use alloy_primitives::U256;
use parking_lot::Mutex;
use pervade_txpool::PooledTransaction;
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

/// Time between two looks for idle filters by those that want room.
const LOOK_PERIOD: Duration = Duration::from_secs(1);
/// How often idle filters are removed in the time after which one is idle.
const LOOKS_IN_IDLE_TIME: u32 = 5;

/// All polling filters, by id. Ids are random: nobody can poll or remove a stranger's filter by counting.
pub(crate) struct Filters {
    filters: Mutex<BTreeMap<U256, Filter>>,
    idle_max: Duration,
    /// When idle ones were looked for.
    looked: Mutex<Option<Instant>>,
}

pub(crate) struct Filter {
    kind: Kind,
    /// First block that was not told yet.
    next: u64,
    /// A poll for logs is being answered: others find nothing new until it is known how far the answer goes.
    is_telling: bool,
    used: Instant,
    /// One filter, and its bytes.
    _shares: [Option<Share>; 2],
}

pub(crate) enum Kind {
    Logs(Box<LogQuery>),
    Blocks,
    Transactions { feed: Receiver<PooledTransaction>, full: bool },
}

/// An answer with a filter's logs, while it is made.
pub(crate) struct Telling<'a> {
    pub(crate) filters: &'a Filters,
    pub(crate) id: U256,
    /// First block that is not in it.
    pub(crate) next: u64,
}

impl Drop for Telling<'_> {
    fn drop(&mut self) {
        if let Some(filter) = self.filters.filters.lock().get_mut(&self.id) {
            (filter.next, filter.is_telling) = (self.next, false);
        }
    }
}

/// What a filter has to tell.
pub(crate) enum News {
    Nothing,
    Blocks { first: u64, last: u64 },
    Logs { query: LogQuery, first: u64, last: u64 },
    Transactions { transactions: Vec<PooledTransaction>, full: bool },
}

impl Kind {
    /// Bytes that a filter of this kind takes.
    pub(crate) fn bytes(&self) -> usize {
        let query = match self {
            Self::Logs(query) => size_of::<LogQuery>().saturating_add(query.heap_bytes()),
            Self::Blocks | Self::Transactions { .. } => 0,
        };
        size_of::<Filter>().saturating_add(query)
    }
}

impl Filters {
    fn new(idle_max: Duration) -> Self {
        Self { filters: Mutex::default(), idle_max, looked: Mutex::default() }
    }

    /// None yet. A task of the present runtime removes idle ones, as long as somebody holds the filters.
    pub(crate) fn start(idle_max: Duration) -> Arc<Self> {
        let filters = Arc::new(Self::new(idle_max));
        let held = Arc::downgrade(&filters);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(idle_max / LOOKS_IN_IDLE_TIME).await;
                let Some(filters) = held.upgrade() else { return };
                filters.remove_idle();
            }
        });
        filters
    }

    pub(crate) fn install(&self, filter: Filter) -> U256 {
        let id = U256::from(rand::random::<u128>());
        self.filters.lock().insert(id, filter);
        id
    }

    /// Removes idle ones at once, though not for each of many that come together.
    pub(crate) fn make_room(&self) {
        let mut looked = self.looked.lock();
        if looked.is_some_and(|looked| looked.elapsed() < LOOK_PERIOD) {
            return;
        }
        *looked = Some(Instant::now());
        self.remove_idle();
    }

    fn remove_idle(&self) {
        self.filters.lock().retain(|_, filter| filter.used.elapsed() < self.idle_max);
    }

    pub(crate) fn remove(&self, id: U256) -> bool {
        self.filters.lock().remove(&id).is_some()
    }

    pub(crate) fn read<T>(&self, id: U256, read: impl FnOnce(&mut Filter) -> T) -> Result<T, RpcError> {
        let mut filters = self.filters.lock();
        let filter = filters.get_mut(&id).ok_or(RpcError::FilterNotFound)?;
        if filter.used.elapsed() >= self.idle_max {
            filters.remove(&id);
            return Err(RpcError::FilterNotFound);
        }
        filter.used = Instant::now();
        Ok(read(filter))
    }
}

impl Filter {
    pub(crate) fn new(kind: Kind, next: u64, shares: [Option<Share>; 2]) -> Self {
        Self { kind, next, is_telling: false, used: Instant::now(), _shares: shares }
    }

    pub(crate) fn query(&self) -> Option<LogQuery> {
        match &self.kind {
            Kind::Logs(query) => Some((**query).clone()),
            _ => None,
        }
    }

    pub(crate) fn news(&mut self, head: u64, blocks_max: u64) -> News {
        if let Kind::Transactions { feed, full } = &mut self.kind {
            return News::Transactions { transactions: drain(feed), full: *full };
        }
        let first = self.next;
        if first > head || self.is_telling {
            return News::Nothing;
        }
        let last = head.min(first.saturating_add(blocks_max - 1));
        if let Kind::Logs(query) = &self.kind
            && let Some((first, last)) = query.clamp(first, last)
        {
            // They may be too many for one answer: what was told is known when it is made.
            self.is_telling = true;
            return News::Logs { query: (**query).clone(), first, last };
        }
        self.next = last.saturating_add(1);
        match self.kind {
            Kind::Logs(_) => News::Nothing,
            _ => News::Blocks { first, last },
        }
    }
}

/// What the pool announced since the last poll. A feed that ran over has lost its oldest transactions.
fn drain(feed: &mut Receiver<PooledTransaction>) -> Vec<PooledTransaction> {
    let mut transactions = Vec::new();
    loop {
        match feed.try_recv() {
            Ok(transaction) => transactions.push(transaction),
            Err(TryRecvError::Lagged(_)) => {}
            Err(TryRecvError::Empty | TryRecvError::Closed) => return transactions,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::FILTER_IDLE_MAX;

    fn filter(kind: Kind, next: u64) -> Filter {
        Filter::new(kind, next, [None, None])
    }

    fn blocks(news: News) -> Option<(u64, u64)> {
        match news {
            News::Blocks { first, last } | News::Logs { first, last, .. } => Some((first, last)),
            _ => None,
        }
    }

    #[test]
    fn every_block_is_told_once_and_in_bounded_pieces() {
        let mut filter = filter(Kind::Blocks, 5);
        assert_eq!(blocks(filter.news(4, 10)), None);
        assert_eq!(blocks(filter.news(7, 2)), Some((5, 6)));
        assert_eq!(blocks(filter.news(7, 2)), Some((7, 7)));
        assert_eq!(blocks(filter.news(7, 2)), None);
    }

    #[test]
    fn a_log_filter_tells_only_of_its_range() {
        let query = LogQuery::new(serde_json::from_str(r#"{"fromBlock":"0x3","toBlock":"0x5"}"#).unwrap()).unwrap();
        let mut filter = filter(Kind::Logs(Box::new(query)), 1);
        assert_eq!(blocks(filter.news(2, 10)), None);
        assert_eq!(blocks(filter.news(9, 10)), Some((3, 5)));
        (filter.next, filter.is_telling) = (6, false);
        assert_eq!(blocks(filter.news(20, 10)), None);
    }

    #[test]
    fn logs_are_told_by_one_poll_at_a_time_and_again_if_it_failed() {
        let filters = Filters::new(FILTER_IDLE_MAX);
        let query = LogQuery::new(serde_json::from_str("{}").unwrap()).unwrap();
        let id = filters.install(filter(Kind::Logs(Box::new(query)), 1));
        let news = || blocks(filters.read(id, |filter| filter.news(9, 10)).unwrap());
        for next in [1, 5] {
            assert_eq!(news(), Some((1, 9)));
            assert_eq!(news(), None);
            drop(Telling { filters: &filters, id, next });
        }
        assert_eq!(news(), Some((5, 9)));
    }

    #[test]
    fn a_filter_that_nobody_asks_for_is_gone() {
        let mut filters = Filters::new(FILTER_IDLE_MAX);
        let (first, second) = (filters.install(filter(Kind::Blocks, 0)), filters.install(filter(Kind::Blocks, 0)));
        assert!(filters.read(first, |_| ()).is_ok());
        filters.idle_max = Duration::ZERO;
        assert!(matches!(filters.read(first, |_| ()), Err(RpcError::FilterNotFound)));
        filters.remove_idle();
        assert!(!filters.remove(second));
    }

    #[tokio::test]
    async fn idle_filters_are_removed_though_nobody_wants_room() {
        let filters = Filters::start(Duration::from_millis(20));
        filters.install(filter(Kind::Blocks, 0));
        let removed = tokio::time::timeout(Duration::from_secs(20), async {
            while !filters.filters.lock().is_empty() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        });
        removed.await.unwrap();
    }
}
