//! Determines the event time from which a pruned node has all observations.
//!
//! A pruned block can hold an observation that is dated after the first retained block. Usually the difference is less
//! than [`LEAD_MS_MAX`]. The exceptions are *postdated*, and are recorded by name, so that a wrong clock or a hostile
//! account does not affect the queries for other sources. Any account can report on any subject, so a query that
//! accepts all sources can [allow a gap](ObservationFilter::allows_postdated_gap) instead of failing.
//! Only the times from the earliest postdated observation to the latest are affected, so a reading that is dated
//! decades ahead does not disturb the queries for today.
use super::{ObservationFilter, ObservationIndex, ObservationRecord};
use crate::{
    StorageError,
    backend::Database,
    batch::DatabaseBatch,
    codec::{RecordCursor, meta, observation::key},
    columns::Column,
};
use alloy_primitives::B256;
use pervade_chainspec::Rules;
use std::{collections::BTreeMap, ops::Range};

/// The most by which an observation is normally ahead of its block. A message may be ahead of its block, and by default
/// a timestamp in its payload may be ahead of the message by the same amount. Blocks that this node has never indexed
/// are assumed to stay within this limit.
const LEAD_MS_MAX: u64 = Rules::LATEST.limits.observed_ahead_ms_max.saturating_mul(2);

/// The start of the history on a node that lacks the earlier blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetainedHistory {
    /// The first block whose observations are retained.
    pub block: u64,
    /// The event time from which all observations that match the filter are retained, in Unix milliseconds.
    pub time_ms: u64,
    /// The same without the postdated observations, so that no account can move it.
    pub usual_time_ms: u64,
    /// No pruned match is dated from [`Self::usual_time_ms`] up to this time, which is at most [`Self::time_ms`].
    pub postdated_from_ms: u64,
}

/// A set of observations whose postdated ones are recorded together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    All,
    Source(B256),
    Subject(B256),
    Fleet(B256),
}

impl Scope {
    fn key(self) -> Vec<u8> {
        match self {
            Self::All => meta::POSTDATED.to_vec(),
            Self::Source(name) => [meta::POSTDATED, &[0], name.as_slice()].concat(),
            Self::Subject(name) => [meta::POSTDATED, &[1], name.as_slice()].concat(),
            Self::Fleet(name) => [meta::POSTDATED, &[2], name.as_slice()].concat(),
        }
    }

    fn postdated(self, database: &Database) -> Result<Option<Postdated>, StorageError> {
        let Some(record) = database.get(Column::Meta, &self.key())? else { return Ok(None) };
        let mut cursor = RecordCursor::new(Column::Meta.name(), &record);
        Ok(Some(Postdated {
            first_block: cursor.integer()?,
            earliest_ms: cursor.integer()?,
            latest_ms: cursor.integer()?,
            lead_ms: cursor.integer()?,
        }))
    }
}

/// A summary of the postdated observations of a [`Scope`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Postdated {
    first_block: u64,
    /// Their earliest time. Together with the latest, it bounds the effect of a single wrong date.
    earliest_ms: u64,
    latest_ms: u64,
    /// The most by which one was ahead of its block. It bounds the effect of a clock that is always ahead.
    lead_ms: u64,
}

impl Postdated {
    fn merged(self, other: Self) -> Self {
        Self {
            first_block: self.first_block.min(other.first_block),
            earliest_ms: self.earliest_ms.min(other.earliest_ms),
            latest_ms: self.latest_ms.max(other.latest_ms),
            lead_ms: self.lead_ms.max(other.lead_ms),
        }
    }
}

/// Adds to `batch` the records of the postdated observations of a block with the Unix time `timestamp` in seconds.
pub(super) fn put_postdated(
    database: &Database,
    batch: &mut DatabaseBatch,
    number: u64,
    timestamp: u64,
    observations: &[ObservationRecord],
) -> Result<(), StorageError> {
    let mut summaries = BTreeMap::<Scope, Postdated>::new();
    for record in observations {
        let lead_ms = record.time_ms.saturating_sub(timestamp.saturating_mul(1_000));
        if lead_ms <= LEAD_MS_MAX {
            continue;
        }
        let own = Postdated { first_block: number, earliest_ms: record.time_ms, latest_ms: record.time_ms, lead_ms };
        let scopes = [Scope::All, Scope::Source(record.source), Scope::Subject(record.subject)];
        for scope in scopes.into_iter().chain(record.fleet.map(Scope::Fleet)) {
            summaries.entry(scope).and_modify(|known| *known = known.merged(own)).or_insert(own);
        }
    }

    for (scope, new) in summaries {
        let all = scope.postdated(database)?.map_or(new, |known| known.merged(new));
        batch.put(Column::Meta, &scope.key(), &key(&[all.first_block, all.earliest_ms, all.latest_ms, all.lead_ms]))?;
    }
    Ok(())
}

/// Returns the times that a postdated match of the filter can have in the blocks before `first`, whose time is
/// `first_ms`. The range is empty if there is no such match.
fn pruned_times_ms(
    database: &Database,
    filter: &ObservationFilter,
    first: u64,
    first_ms: u64,
) -> Result<Range<u64>, StorageError> {
    let covering = |scopes: &[Scope]| {
        let mut start_ms = u64::MAX;
        let mut end_ms = 0;
        for scope in scopes {
            if let Some(pruned) = scope.postdated(database)?.filter(|postdated| postdated.first_block < first) {
                let latest_ms = pruned.latest_ms.min(first_ms.saturating_add(pruned.lead_ms));
                start_ms = pruned.earliest_ms.min(start_ms);
                end_ms = latest_ms.saturating_add(1).max(end_ms);
            }
        }
        Ok::<_, StorageError>(start_ms..end_ms)
    };

    let mut times_ms = covering(&[Scope::All])?;
    let criteria: [(_, fn(B256) -> Scope); 3] =
        [(&filter.sources, Scope::Source), (&filter.subjects, Scope::Subject), (&filter.fleets, Scope::Fleet)];
    // A match has one name from each list.
    for (names, scope) in criteria {
        if !times_ms.is_empty() && !names.is_empty() {
            let scopes: Vec<_> = names.iter().copied().map(scope).collect();
            let named = covering(&scopes)?;
            times_ms = times_ms.start.max(named.start)..times_ms.end.min(named.end);
        }
    }
    Ok(times_ms)
}

impl RetainedHistory {
    /// Implements [`crate::Storage::retained_history`].
    pub(crate) fn read(index: ObservationIndex<'_>, filter: &ObservationFilter) -> Result<Option<Self>, StorageError> {
        Self::read_up_to(index, filter, u64::MAX)
    }

    /// Like [`Self::read`], but ignores pruned observations that are still dated in the future. As in the
    /// state, they must not hide the values that have arrived since.
    pub(super) fn read_until_now(
        index: ObservationIndex<'_>,
        filter: &ObservationFilter,
    ) -> Result<Option<Self>, StorageError> {
        Self::read_up_to(index, filter, index.store.head().header().timestamp.saturating_mul(1_000))
    }

    fn read_up_to(
        index: ObservationIndex<'_>,
        filter: &ObservationFilter,
        last_ms: u64,
    ) -> Result<Option<Self>, StorageError> {
        let store = index.store;
        loop {
            let block = index.first_indexed_block();
            if block == 1 {
                return Ok(None);
            }
            match store.header(block)? {
                Some(header) => {
                    let block_ms = header.timestamp.saturating_mul(1_000);
                    let postdated = pruned_times_ms(&store.database, filter, block, block_ms)?;
                    let is_ignored = postdated.is_empty() || postdated.end.saturating_sub(1) > last_ms;
                    let usual_time_ms = block_ms.saturating_add(LEAD_MS_MAX).saturating_add(1);
                    let time_ms = if is_ignored { usual_time_ms } else { usual_time_ms.max(postdated.end) };
                    let postdated_from_ms = postdated.start.clamp(usual_time_ms, time_ms);
                    return Ok(Some(Self { block, time_ms, usual_time_ms, postdated_from_ms }));
                }
                // The block was pruned just now.
                None if index.first_indexed_block() > block => {}
                None => return Err(StorageError::UnknownBlock { number: block }),
            }
        }
    }
}
