//! Remembers which blocks have which events of each agreement, so that reading one rarely searches the log index.
//!
//! Each block is read once for all agreements. The blocks are chosen by their headers, not by the index, so an event
//! that is not found here does not exist. Older agreements, and those with very many events, are left to the index.
use crate::{
    Agreements,
    error::Result,
    logs::{header, receipts},
};
use alloy_primitives::{B256, BloomInput, Log, U256};
use alloy_sol_types::SolEvent;
use pervade_contracts::agreements::{AGREEMENTS_ADDRESS, IAgreements::Involved};
use pervade_storage::{LogFilter, Storage};
use std::{collections::BTreeSet, ops::RangeInclusive};

/// The most blocks that are read at once. After a longer gap, only these are known.
const NEW_BLOCKS_MAX: u64 = 256;
/// The most mentions in memory. They take about 25 MiB, and are enough for about 40,000 shipments.
const MENTIONS_MAX: usize = 1 << 19;
/// The most mentions that one search visits. The index is faster for more.
const SEARCHED_MAX: usize = 1_024;

/// An event of an agreement in a block.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Mention {
    id: u64,
    block: u64,
    /// The [`suffix`] of the event's signature.
    signature: u32,
    /// The [`suffix`] of the topic after the ID, such as a period or the hash of an offer.
    subject: u32,
}

/// Shortens a topic. A collision only makes a reader visit one more block.
fn suffix(topic: &B256) -> u32 {
    let [.., a, b, c, d] = topic.0;
    u32::from_be_bytes([a, b, c, d])
}

/// All mentions in the blocks from `first` to `last`.
#[derive(Debug, Default)]
pub(crate) struct Mentions {
    all: BTreeSet<Mention>,
    first: u64,
    last: u64,
    /// The hash of the block `last`. A development node can replace its blocks.
    hash: B256,
}

impl Mentions {
    /// Reads the blocks that are new since the last call.
    pub(crate) fn follow(&mut self, storage: &Storage) {
        let head = storage.head();
        if head.hash == self.hash {
            return;
        }
        if storage.block_hash(self.last).ok().flatten() != Some(self.hash) {
            *self = Self::default();
        }

        for number in (self.last + 1..=head.number()).rev() {
            // If a block is pruned or damaged, only the readers that need it get an error.
            if head.number() - number >= NEW_BLOCKS_MAX || self.read(storage, number).is_err() {
                self.first = self.first.max(number + 1);
                break;
            }
            self.trim(MENTIONS_MAX);
        }
        self.last = head.number();
        self.hash = head.hash;
    }

    fn read(&mut self, storage: &Storage, number: u64) -> Result<()> {
        if header(storage, number)?.logs_bloom.contains_input(BloomInput::Raw(AGREEMENTS_ADDRESS.as_slice())) {
            for log in receipts(storage, number)?.iter().flat_map(|receipt| &receipt.logs) {
                self.note(number, log);
            }
        }
        Ok(())
    }

    fn note(&mut self, block: u64, log: &Log) {
        let [signature, id, rest @ ..] = log.topics() else { return };
        // An offer can involve thousands of names, and no reader of one agreement searches for them.
        if log.address != AGREEMENTS_ADDRESS || *signature == Involved::SIGNATURE_HASH {
            return;
        }
        if let Ok(id) = u64::try_from(U256::from_be_bytes(id.0)) {
            let subject = rest.first().map_or(0, suffix);
            self.all.insert(Mention { id, block, signature: suffix(signature), subject });
        }
    }

    /// Forgets the blocks with the older half of the mentions, if there are too many.
    fn trim(&mut self, mentions_max: usize) {
        if self.all.len() <= mentions_max {
            return;
        }
        let mut blocks = Vec::from_iter(self.all.iter().map(|it| it.block));
        let median = *blocks.select_nth_unstable(self.all.len() / 2).1;
        self.first = self.first.max(median + 1);
        self.all.retain(|it| it.block > median);
    }

    /// Implements [`known_blocks`].
    fn find(&self, id: u64, filter: &LogFilter, blocks: RangeInclusive<u64>) -> Option<Vec<u64>> {
        if *blocks.start() < self.first {
            return None;
        }
        let accepts = |position: usize, value: u32| {
            filter.topics.get(position).is_none_or(|any| any.is_empty() || any.iter().any(|it| suffix(it) == value))
        };
        let start = Mention { id, block: *blocks.start(), ..Mention::default() };
        let own = self.all.range(start..).take_while(|it| it.id == id && it.block <= *blocks.end());

        let mut found = Vec::new();
        for (searched, mention) in own.enumerate() {
            if searched == SEARCHED_MAX {
                return None;
            }
            if accepts(0, mention.signature) && accepts(2, mention.subject) {
                found.push(mention.block);
            }
        }
        found.dedup();
        Some(found)
    }
}

/// Returns the blocks that can match a filter for the agreement `id` in ascending order, or `None` if only the log index
/// can tell.
pub(crate) fn known_blocks(
    engine: &Agreements,
    id: u64,
    filter: &LogFilter,
    blocks: RangeInclusive<u64>,
) -> Option<Vec<u64>> {
    let mut mentions = engine.cache.mentions.lock();
    mentions.follow(engine.storage());
    mentions.find(id, filter, blocks)
}

/// Like [`Storage::newest_blocks_with_logs`], with a filter for the agreement `id`.
pub(crate) fn newest_blocks(
    engine: &Agreements,
    id: u64,
    filter: &LogFilter,
    blocks: RangeInclusive<u64>,
    limit: usize,
) -> Result<(Vec<u64>, Option<u64>)> {
    match known_blocks(engine, id, filter, blocks.clone()) {
        Some(found) => Ok((found.into_iter().rev().take(limit).collect(), None)),
        None => Ok(engine.storage().newest_blocks_with_logs(filter, *blocks.start(), *blocks.end(), limit)?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logs::{filter_for, topic};
    use alloy_primitives::{Address, Bytes};
    use pervade_contracts::agreements::IAgreements::{Settled, Stated};

    const STATED: B256 = Stated::SIGNATURE_HASH;
    const SETTLED: B256 = Settled::SIGNATURE_HASH;

    fn log(signature: B256, id: u64, period: u64) -> Log {
        Log::new_unchecked(AGREEMENTS_ADDRESS, vec![signature, topic(id), topic(period)], Bytes::new())
    }

    /// Returns the mentions of one statement on agreement 1 in each block from 1 to `last`.
    fn stated_until(last: u64) -> Mentions {
        let mut mentions = Mentions::default();
        (1..=last).for_each(|block| mentions.note(block, &log(STATED, 1, 0)));
        mentions
    }

    #[test]
    fn a_search_finds_only_the_blocks_in_which_the_agreement_itself_has_the_event() {
        let mut mentions = stated_until(3);
        mentions.note(1, &log(SETTLED, 2, 0));
        mentions.note(2, &Log { address: Address::ZERO, ..log(SETTLED, 1, 0) });
        mentions.note(3, &log(SETTLED, 1, 0));
        mentions.note(4, &log(SETTLED, 1, 1));
        assert_eq!(mentions.find(1, &filter_for(1, &[STATED, SETTLED]), 2..=3), Some(vec![2, 3]));

        let mut filter = filter_for(1, &[SETTLED]);
        assert_eq!(mentions.find(1, &filter, 0..=9), Some(vec![3, 4]));
        filter.topics.push(vec![topic(1)]);
        assert_eq!(mentions.find(1, &filter, 0..=9), Some(vec![4]));
    }

    #[test]
    fn forgotten_blocks_and_floods_are_left_to_the_index() {
        let filter = filter_for(1, &[STATED]);
        let mut mentions = stated_until(5);
        mentions.trim(5);
        assert_eq!(mentions.find(1, &filter, 1..=5), Some(vec![1, 2, 3, 4, 5]));
        mentions.trim(4);
        assert_eq!(mentions.find(1, &filter, 3..=5), None);
        assert_eq!(mentions.find(1, &filter, 4..=5), Some(vec![4, 5]));

        let most = SEARCHED_MAX as u64;
        let flooded = stated_until(most + 1);
        assert_eq!(flooded.find(1, &filter, 1..=most).map(|found| found.len()), Some(SEARCHED_MAX));
        assert_eq!(flooded.find(1, &filter, 1..=most + 1), None);
    }
}
