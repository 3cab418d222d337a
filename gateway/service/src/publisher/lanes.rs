//! Keeps the times of a device's messages in order when several gateways publish them.
//!
//! A *lane* is the messages of one thing from one subscription. Every gateway receives them in the same order, but at
//! its own times. A message must therefore not be dated before its predecessor on chain. If another gateway missed it
//! and has published its successor, it must be dated before that one, so that it counts as a late reading.
use super::{
    limits::{ABSENT_AFTER_MS, RECENT_MARKS_MAX, TOLERANCE_MS},
    matching::Pending,
    store::{Result, Store, next_of_thing, read, write},
};
use alloy_primitives::B256;
use pervade_journal::{JournaledMessage, Table};
use prost::Message;
use std::collections::BTreeMap;

/// The [`Mark`]s that affect entries in the journal.
const MARKS: Table = Table("stream_lanes");

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Lane {
    thing: B256,
    feed: u32,
}

impl Lane {
    pub(super) fn of(entry: &JournaledMessage) -> Self {
        Self { thing: entry.thing, feed: entry.feed }
    }

    fn key(self) -> Vec<u8> {
        [self.thing.as_slice(), &self.feed.to_be_bytes()].concat()
    }
}

/// The newest message of a lane that is on chain.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(super) struct Mark {
    /// Its number in the journal.
    #[prost(uint64, tag = "1")]
    pub(super) number: u64,
    /// Its time on chain.
    #[prost(uint64, tag = "2")]
    pub(super) time_ms: u64,
}

impl Mark {
    /// Returns whether an entry is older than the mark's message, or could be dated before it.
    fn affects(&self, entry: &JournaledMessage) -> bool {
        entry.number < self.number || entry.earliest_ms < self.time_ms.saturating_add(TOLERANCE_MS)
    }
}

/// A mark that is kept in memory.
#[derive(Debug)]
struct RecentMark {
    mark: Mark,
    source: B256,
}

/// The marks of all lanes.
#[derive(Debug, Default)]
pub(super) struct Lanes {
    /// The marks that can affect messages that are not in the journal yet. Saving them would cost a write per message.
    recent: BTreeMap<Lane, RecentMark>,
}

impl Lanes {
    /// Returns a lane's mark, which is zero if it no longer affects any message.
    pub(super) fn mark(&self, store: &dyn Store, lane: Lane) -> Result<Mark> {
        match self.recent.get(&lane) {
            Some(recent) => Ok(recent.mark),
            None => Ok(read(store, MARKS, &lane.key())?.unwrap_or_default()),
        }
    }

    /// Returns the time with which to publish a message that arrived at `arrived_at_ms`.
    pub(super) fn time_of(&self, store: &dyn Store, lane: Lane, pending: &Pending, arrived_at_ms: u64) -> Result<u64> {
        match pending.overtaken_at_ms {
            Some(successor_ms) => Ok(arrived_at_ms.min(successor_ms.saturating_sub(1))),
            None => Ok(arrived_at_ms.max(self.mark(store, lane)?.time_ms)),
        }
    }

    /// Saves the mark of a new entry's lane if it affects the entry.
    pub(super) fn admit(&self, store: &mut dyn Store, entry: &JournaledMessage) -> Result<()> {
        let lane = Lane::of(entry);
        let mark = self.recent.get(&lane).map(|recent| &recent.mark).filter(|mark| mark.affects(entry));
        mark.map_or(Ok(()), |mark| write(store, MARKS, &lane.key(), mark))
    }

    /// Records that `entry` is on chain with the time `time_ms`.
    pub(super) fn advance(&mut self, store: &mut dyn Store, entry: &JournaledMessage, time_ms: u64) -> Result<()> {
        let lane = Lane::of(entry);
        let before = self.mark(store, lane)?;
        let mut mark = before;
        if entry.number > before.number {
            mark = Mark { number: entry.number, time_ms: time_ms.max(before.time_ms) };
        }
        let first = next_of_thing(store, entry.thing, 0)?;
        if first.as_ref().is_some_and(|first| first.number < entry.number) {
            let mut after = before.number;
            while let Some(earlier) = next_of_thing(store, entry.thing, after)?.filter(|one| one.number < entry.number)
            {
                after = earlier.number;
                if earlier.feed == entry.feed {
                    let mut pending = Pending::load(store, &earlier)?;
                    pending.overtaken_at_ms.get_or_insert(time_ms);
                    pending.save(store, &earlier)?;
                }
            }
        }
        match first.is_some_and(|first| mark.affects(&first)) {
            true => write(store, MARKS, &lane.key(), &mark)?,
            false => store.delete(MARKS, &lane.key())?,
        }
        self.recent.insert(lane, RecentMark { mark, source: entry.source });
        Ok(())
    }

    /// Forgets the marks that cannot affect new entries. `complete_until_ms` returns the time before which all messages
    /// of a subscribed source have been admitted.
    ///
    /// The age of a mark does not suffice, because a message keeps its arrival time while it waits for the journal.
    pub(super) fn clean_up(&mut self, now_ms: u64, complete_until_ms: impl Fn(B256) -> Option<u64>) {
        let has_capacity = self.recent.len() <= RECENT_MARKS_MAX;
        self.recent.retain(|_, recent| {
            let until_ms = complete_until_ms(recent.source).filter(|_| has_capacity).unwrap_or(now_ms).min(now_ms);
            until_ms.saturating_sub(recent.mark.time_ms) < ABSENT_AFTER_MS
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_a_limited_number_of_old_marks_until_their_source_has_caught_up() {
        for (count, complete_until_ms, kept) in [
            (1, None, 0),
            (1, Some(ABSENT_AFTER_MS), 0),
            (RECENT_MARKS_MAX, Some(ABSENT_AFTER_MS - 1), RECENT_MARKS_MAX),
            (RECENT_MARKS_MAX + 1, Some(0), 0),
        ] {
            let row =
                |feed| (Lane { thing: B256::ZERO, feed }, RecentMark { mark: Mark::default(), source: B256::ZERO });
            let mut lanes = Lanes { recent: (0_u32..).take(count).map(row).collect() };
            lanes.clean_up(10 * ABSENT_AFTER_MS, |_| complete_until_ms);
            assert_eq!(lanes.recent.len(), kept);
        }
    }
}
