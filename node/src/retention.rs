//! Decides which blocks a node with an archive may prune.
//!
//! The archiver copies a bill when it reaches the block that settled it. By then, the agent may have released the much
//! older blocks with the offer and the readings. The node therefore notes what it could prune now, and prunes that only
//! after the archive has passed the current head. Nothing is stored, because a restart merely delays pruning.
use crate::config::HistoryConfig;
use pervade_storage::{Holder, Storage};

const DAY_SECONDS: f64 = 86_400.0;

/// The blocks that a node needed at one moment.
#[derive(Clone, Copy)]
pub(crate) struct NeededBlocks {
    first: u64,
    head: u64,
}

impl NeededBlocks {
    /// Returns the blocks of the retention period and of open agreements.
    pub(crate) fn now(storage: &Storage, history: &HistoryConfig) -> Self {
        // An agreement that has released its blocks must have ended by `head`, so the order matters.
        let evidence = storage.hold_of(Holder::Agreements).map_or(u64::MAX, |hold| hold.first);
        let head = storage.head();
        let recent = match history.days {
            Some(days) => {
                let start = head.header().timestamp.saturating_sub((days * DAY_SECONDS).ceil() as u64);
                let time_of = |number| Some(storage.header(number).ok()??.timestamp);
                first_block_from(start, storage.first_block(), head.number(), time_of)
            }
            None => (head.number() + 1).saturating_sub(history.chain.unwrap_or(u64::MAX)),
        };
        Self { first: evidence.clamp(recent.saturating_sub(history.agreements), recent), head: head.number() }
    }
}

/// Returns the first block from `low` to `high` that is not known to be older than `time`.
fn first_block_from(time: u64, mut low: u64, mut high: u64, time_of: impl Fn(u64) -> Option<u64>) -> u64 {
    while low < high {
        let middle = low.midpoint(high);
        if time_of(middle).is_some_and(|found| found < time) { low = middle + 1 } else { high = middle }
    }
    low
}

/// The hold on pruning that follows the archiver.
#[derive(Default)]
pub(crate) struct ArchiveHold {
    first: u64,
    waiting: Option<NeededBlocks>,
}

impl ArchiveHold {
    /// Returns the first block to keep, given the first one that the archive lacks and the first that the node has.
    ///
    /// A restored node thus downloads what its archive lacks, but nothing older.
    pub(crate) fn first_held(
        &mut self,
        unarchived: Option<u64>,
        stored: u64,
        now: impl FnOnce() -> NeededBlocks,
    ) -> u64 {
        let obtainable = unarchived.map_or(stored, |unarchived| unarchived.min(stored));
        self.advance(unarchived.unwrap_or(0), now).max(obtainable)
    }

    /// Returns the first block that the archiver may still need, given the first one that the archive lacks.
    fn advance(&mut self, unarchived: u64, now: impl FnOnce() -> NeededBlocks) -> u64 {
        if let Some(passed) = self.waiting.take_if(|needed| needed.head < unarchived) {
            self.first = passed.first;
        }
        self.waiting.get_or_insert_with(now);
        self.first = self.first.min(unarchived);
        self.first
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_evidence_stays_until_the_archive_has_the_settlement() {
        let mut hold = ArchiveHold::default();
        let mut advance = |unarchived, first, head| hold.advance(unarchived, || NeededBlocks { first, head });
        // An agreement needs block 10 until block 200 settles it.
        assert_eq!(advance(90, 10, 100), 0);
        assert_eq!(advance(101, 150, 200), 10);
        assert_eq!(advance(200, 250, 300), 10);
        assert_eq!(advance(201, 350, 400), 150);
        assert_eq!(advance(120, 450, 500), 120, "the archive was restored from a backup");
    }

    #[test]
    fn a_restored_node_claims_the_blocks_that_its_archive_lacks() {
        let needed = || NeededBlocks { first: 900, head: 1_000 };
        let first_held = |unarchived| ArchiveHold::default().first_held(unarchived, 500, needed);
        assert_eq!([None, Some(600), Some(400)].map(first_held), [500, 500, 400]);
    }

    #[test]
    fn blocks_of_exactly_the_retention_age_are_kept() {
        // Blocks 4 to 20 are stored, and each second has two of them.
        let first = |time| first_block_from(time, 4, 20, |number| Some(number / 2));
        assert_eq!([0, 2, 3, 10, 11].map(first), [4, 4, 6, 20, 20]);
        assert_eq!(first_block_from(5, 4, 20, |_| None), 4);
    }
}
