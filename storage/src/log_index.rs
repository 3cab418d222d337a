//! The log index, which finds the blocks that contain logs with a given address or topic.
//!
//! Each distinct address and topic in a block's logs has one key that ends in the block number, so the blocks for one
//! value form a sorted run of keys. A filter is a conjunction of disjunctions. Each disjunction merges its runs, and
//! the conjunction intersects them by seeking to the next candidate. Blocks that cannot match are never read.
use crate::{
    Direction, LogFilter, Receipt, StorageError,
    backend::{Database, ReadPattern},
    codec::key::LogKey,
    columns::Column,
    directory::Store,
    records::RecordIterator,
};

/// The maximum number of topics in a log.
const TOPICS_MAX: usize = 4;
/// The topics that share one key if they are equal. A thing is usually both source and subject of its `Observed` logs,
/// so this halves the keys that a fleet adds.
const PAIR: [u8; 2] = [1, 2];
/// The maximum number of run lookups in one resumable search. Without it, criteria that never occur in the same block
/// would cause a scan of the whole chain.
pub(crate) const LOOKUPS_MAX: usize = 1 << 18;

/// Returns the distinct index keys for a block's receipts, in order.
pub(crate) fn keys(receipts: &[Receipt]) -> Vec<LogKey> {
    let mut keys = Vec::new();
    // The logs of a batch repeat their address and most topics.
    let mut previous = [None; TOPICS_MAX + 2];
    for log in receipts.iter().flat_map(|receipt| &receipt.logs) {
        let topics = log.data.topics();
        let is_pair = topics.get(1) == topics.get(2);
        let of_topics = (0u8..).zip(topics).filter(|(position, _)| !is_pair || *position != PAIR[1]);
        let of_topics = of_topics.map(|(position, topic)| match is_pair && position == PAIR[0] {
            true => LogKey::TopicPair(*topic),
            false => LogKey::Topic(position, *topic),
        });
        let of_log = [LogKey::Any, LogKey::Address(log.address)].into_iter().chain(of_topics);
        for (key, previous) in of_log.zip(&mut previous) {
            if previous.replace(key) != Some(key) {
                keys.push(key);
            }
        }
    }
    keys.sort_unstable();
    keys.dedup();
    keys
}

/// The range and limits of a search in the log index.
#[derive(Clone, Copy)]
struct LogSearch {
    direction: Direction,
    /// The block at which the search starts.
    from: u64,
    /// The last block to consider, in the direction of the search.
    end: u64,
    /// The maximum number of blocks to return.
    limit: usize,
    /// The number of run lookups after which the search stops early.
    lookups_max: usize,
}

/// A reader of the log index.
pub(crate) struct LogIndex<'a> {
    store: &'a Store,
}

impl<'a> LogIndex<'a> {
    pub(crate) fn new(store: &'a Store) -> Self {
        Self { store }
    }

    /// Implements [`crate::Storage::oldest_blocks_with_logs`].
    pub(crate) fn oldest_blocks(
        &self,
        filter: &LogFilter,
        first: u64,
        last: u64,
        limit: usize,
        lookups_max: usize,
    ) -> Result<(Vec<u64>, Option<u64>), StorageError> {
        let head = self.store.head().number();
        let check_state_retained = || self.store.check_has_block(first.max(1).min(head));
        check_state_retained()?;
        let end = last.min(head);
        let search = LogSearch { direction: Direction::Forward, from: first, end, limit, lookups_max };
        let found = self.search_logs(filter, search)?;
        // Check again, because blocks pruned during the search would be silently missing from the result.
        check_state_retained().map(|()| found)
    }

    /// Implements [`crate::Storage::newest_blocks_with_logs`].
    pub(crate) fn newest_blocks(
        &self,
        filter: &LogFilter,
        first: u64,
        last: u64,
        limit: usize,
    ) -> Result<(Vec<u64>, Option<u64>), StorageError> {
        let from = last.min(self.store.head().number());
        let search = LogSearch { direction: Direction::Backward, from, end: first, limit, lookups_max: LOOKUPS_MAX };
        self.search_logs(filter, search)
    }

    /// Returns the matching blocks, and the block at which to resume if the search reached its work limit.
    fn search_logs(&self, filter: &LogFilter, search: LogSearch) -> Result<(Vec<u64>, Option<u64>), StorageError> {
        let LogSearch { direction, from, end, limit, lookups_max } = search;
        let database = &self.store.database;
        // The last topics are usually the rarest. If they skip far or find nothing, the others need few seeks or none.
        let criteria = criteria(filter).into_iter().rev();
        let mut criteria =
            Vec::from_iter(criteria.map(|unopened| LogCriterion { database, direction, unopened, runs: Vec::new() }));

        let lookups_per_round = criteria.iter().map(|it| it.unopened.len()).fold(0, usize::saturating_add);
        let mut lookups = 0usize;
        let mut blocks = Vec::new();
        let mut candidate = from;
        while blocks.len() < limit {
            // The first round always runs, so that a resumed search makes progress.
            if lookups > lookups_max {
                return Ok((blocks, Some(candidate)));
            }
            lookups = lookups.saturating_add(lookups_per_round);
            // The candidate matches if no criterion advances it during a round.
            let before = candidate;
            for criterion in &mut criteria {
                match criterion.next_from(candidate)? {
                    Some(number) => candidate = number,
                    None => return Ok((blocks, None)),
                }
            }
            if direction.is_before(&end, &candidate) {
                break;
            }
            if candidate == before || criteria.len() == 1 {
                blocks.push(candidate);
                let next = match direction {
                    Direction::Forward => candidate.checked_add(1),
                    Direction::Backward => candidate.checked_sub(1),
                };
                let Some(next) = next else { break };
                candidate = next;
            }
        }
        Ok((blocks, None))
    }
}

/// Converts a filter to a conjunction of at least one disjunction.
fn criteria(filter: &LogFilter) -> Vec<Vec<LogKey>> {
    let addresses = filter.addresses.iter().map(|address| LogKey::Address(*address)).collect();
    let topics = (0u8..).zip(filter.topics.iter().take(TOPICS_MAX));
    let topics = topics.map(|(position, topics)| {
        let pairs = topics.iter().filter(|_| PAIR.contains(&position)).map(|topic| LogKey::TopicPair(*topic));
        topics.iter().map(|topic| LogKey::Topic(position, *topic)).chain(pairs).collect()
    });
    let mut criteria: Vec<Vec<LogKey>> = std::iter::once(addresses).chain(topics).collect();
    criteria.retain(|keys| !keys.is_empty());
    if criteria.is_empty() {
        criteria.push(vec![LogKey::Any]);
    }
    criteria
}

/// A disjunction: the blocks that contain any of several values.
struct LogCriterion<'a> {
    database: &'a Database,
    direction: Direction,
    /// The values, until the first search turns them into runs.
    unopened: Vec<LogKey>,
    runs: Vec<LogRun<'a>>,
}

/// An iterator over the blocks that contain one value.
struct LogRun<'a> {
    key: LogKey,
    direction: Direction,
    records: RecordIterator<'a>,
    /// The current block, or `None` if the run is exhausted.
    at: Option<u64>,
}

impl LogCriterion<'_> {
    /// Returns the first matching block at or after `number` in the search direction.
    fn next_from(&mut self, number: u64) -> Result<Option<u64>, StorageError> {
        for key in std::mem::take(&mut self.unopened) {
            let records = self.database.records(Column::LogIndex, &key.prefix(), ReadPattern::Lookup)?;
            let mut run = LogRun { key, direction: self.direction, records, at: None };
            run.seek(number)?;
            self.runs.push(run);
        }
        for run in &mut self.runs {
            if run.at.is_some_and(|at| self.direction.is_before(&at, &number)) {
                run.seek(number)?;
            }
        }
        Ok(self.direction.first(self.runs.iter().filter_map(|run| run.at)))
    }
}

impl LogRun<'_> {
    fn seek(&mut self, number: u64) -> Result<(), StorageError> {
        if self.direction == Direction::Backward {
            self.records.seek_for_prev(self.key.at(number));
            return self.read();
        }
        // The target is usually the next key, and a step is cheaper than a seek.
        if self.at.is_some_and(|at| at.checked_add(1) == Some(number)) && self.records.valid() {
            self.records.next();
            self.read()?;
            if self.at.is_none_or(|at| at >= number) {
                return Ok(());
            }
        }
        self.records.seek(self.key.at(number));
        self.read()
    }

    fn read(&mut self) -> Result<(), StorageError> {
        // A backward seek can land on the last key of the previous run.
        let key = self.records.key().filter(|key| key.starts_with(&self.key.prefix()));
        self.at = match key {
            None => None,
            Some(key) => {
                let number = key.get(key.len().saturating_sub(8)..).and_then(|bytes| bytes.try_into().ok());
                let corrupt = || StorageError::Corrupt {
                    column: Column::LogIndex.name(),
                    reason: format!("invalid key length {}", key.len()),
                };
                Some(u64::from_be_bytes(number.ok_or_else(corrupt)?))
            }
        };
        self.records.status().map_err(StorageError::database("read log index"))
    }
}
