//! The index by account, which finds the blocks with the transactions of an account.
//!
//! ```text
//!  first retained block          first                       next          head
//!  ├─── to be indexed, last ─────├───────── indexed ─────────├─── first ───┤
//! ```
//!
//! - A caller advances the index in the background, so commits do no work for it. A search treats every block outside
//!   the indexed range as a candidate, and is therefore right however far the index has come.
//! - An entry only names a candidate. Pruning, unwinding and release 0.4.0 know nothing of the entries, and leave them.
//! - The hash of the last indexed block shows whether the chain still has those blocks. Otherwise the index starts over.
use crate::{
    Direction, StorageError, Transaction,
    backend::ReadPattern,
    batch::DatabaseBatch,
    blocks::read_block,
    codec::{
        RecordCursor,
        key::{INVOLVED_PREFIX, block_key, involved_block, involved_prefix},
        meta,
    },
    columns::Column,
    directory::Store,
    records::RecordIterator,
};
use alloy_consensus::Transaction as _;
use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use std::ops::Range;

/// The number of blocks, transactions or entries after which a step ends.
pub const ACCOUNT_INDEX_STEP_MAX: usize = 4_096;
/// The number of empty blocks after which the progress is written. Writing it for each would add to an idle node's writes.
const UNSAVED_BLOCKS_MAX: usize = 1_024;

/// The part that an account has in a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Involvement {
    /// The account is the sender, the recipient or the new contract.
    Any(Address),
    /// The account is the new contract.
    Created(Address),
}

impl Involvement {
    /// Returns the parts that accounts have in a transaction. Its internal calls do not count.
    pub fn in_transaction(transaction: &Transaction, sender: Address) -> impl Iterator<Item = Self> + use<> {
        let created = transaction.is_create().then(|| sender.create(transaction.nonce()));
        let accounts = [Some(sender), transaction.to(), created];
        accounts.into_iter().flatten().map(Self::Any).chain(created.map(Self::Created))
    }
}

/// The blocks whose entries are complete.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Extent {
    blocks: Range<u64>,
    /// The hash of the block before `blocks.end`.
    last_hash: B256,
}

impl Extent {
    fn encode(&self) -> Vec<u8> {
        [&block_key(self.blocks.start)[..], &block_key(self.blocks.end), self.last_hash.as_slice()].concat()
    }

    fn decode(record: &[u8]) -> Result<Self, StorageError> {
        let mut cursor = RecordCursor::new(Column::Meta.name(), record);
        let extent = Self { blocks: cursor.u64()?..cursor.u64()?, last_hash: B256::from(cursor.array::<32>()?) };
        cursor.end()?;
        Ok(extent)
    }
}

/// The in-memory state of the index.
#[derive(Default)]
pub(crate) struct AccountIndexState {
    /// The extent after the last step. It can be ahead of the marker by empty blocks.
    extent: Mutex<Option<Extent>>,
    /// The state of the steps, whose lock also keeps them apart.
    progress: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    /// The number of blocks that have been indexed since the marker was written.
    unsaved_blocks: usize,
    /// The key at which the deletion of the entries of pruned blocks resumes.
    sweep_from: Option<Vec<u8>>,
}

/// Reads and advances the index.
pub(crate) struct AccountIndex<'a> {
    store: &'a Store,
}

impl<'a> AccountIndex<'a> {
    pub(crate) fn new(store: &'a Store) -> Self {
        Self { store }
    }

    /// Implements [`crate::Storage::blocks_with_account`].
    pub(crate) fn search(
        &self,
        wanted: Involvement,
        from: u64,
        direction: Direction,
    ) -> Result<AccountBlocks<'a>, StorageError> {
        let store = self.store;
        // The iterator sees the database as of its creation, so the extent must be the older of the two.
        let indexed = self.extent()?.blocks;
        let prefix = involved_prefix(wanted);
        let records = store.database.records(Column::LogIndex, &prefix, ReadPattern::Lookup)?;
        let head = store.head().number();
        let from = match direction {
            Direction::Forward => from.max(first_with_transactions(store)),
            Direction::Backward => from.min(head),
        };
        Ok(AccountBlocks { store, direction, prefix, records, indexed, head, next: Some(from) })
    }

    /// Returns the extent, which is empty and follows the head if the index is new or does not fit the chain.
    fn extent(&self) -> Result<Extent, StorageError> {
        let store = self.store;
        let mut known = store.accounts.extent.lock().clone();
        if known.is_none() {
            let record = store.database.get(Column::Meta, meta::ACCOUNTS_INDEXED)?;
            known = record.map(|record| Extent::decode(&record)).transpose()?;
        }

        let head = store.head();
        if let Some(extent) = known
            && let Some(last) = extent.blocks.end.checked_sub(1)
            && (store.first_block().saturating_sub(1)..=head.number()).contains(&last)
            && store.block_hash(last)? == Some(extent.last_hash)
        {
            return Ok(extent);
        }
        let next = head.number().saturating_add(1);
        Ok(Extent { blocks: next..next, last_hash: head.hash })
    }

    /// Implements [`crate::Storage::index_accounts`].
    pub(crate) fn advance(&self) -> Result<bool, StorageError> {
        let store = self.store;
        let mut progress = store.accounts.progress.lock();
        let mut extent = self.extent()?;
        let mut step = Step { store, batch: DatabaseBatch::default(), work: 0, blocks: 0 };
        let head = store.head().number();
        let first = first_with_transactions(store);

        // Most searches are for recent transactions, so the new blocks come first.
        while extent.blocks.end <= head && step.has_capacity() {
            extent.last_hash = step.add_block(extent.blocks.end)?;
            extent.blocks.end = extent.blocks.end.saturating_add(1);
        }
        while extent.blocks.start > first && step.has_capacity() {
            extent.blocks.start = extent.blocks.start.saturating_sub(1);
            step.add_block(extent.blocks.start)?;
        }

        // A sweep reads all entries. Once half of the blocks are pruned, that is about two for each one that it deletes.
        if first.saturating_sub(extent.blocks.start) > extent.blocks.end.saturating_sub(first) {
            extent.blocks.start = first;
            progress.sweep_from = Some(INVOLVED_PREFIX.to_vec());
        }
        if let Some(from) = progress.sweep_from.take() {
            progress.sweep_from = step.sweep(&from, extent.blocks.start)?;
        }

        let is_complete = extent.blocks.start <= first && extent.blocks.end > head && progress.sweep_from.is_none();
        progress.unsaved_blocks = progress.unsaved_blocks.saturating_add(step.blocks);
        if step.batch.len() > 0 || progress.unsaved_blocks >= UNSAVED_BLOCKS_MAX {
            step.batch.put(Column::Meta, meta::ACCOUNTS_INDEXED, &extent.encode())?;
            store.database.write(step.batch, false)?;
            progress.unsaved_blocks = 0;
        }
        *store.accounts.extent.lock() = Some(extent);
        Ok(is_complete)
    }
}

/// Returns the first retained block other than the genesis block.
fn first_with_transactions(store: &Store) -> u64 {
    store.first_block().max(1)
}

/// The changes of one bounded step.
struct Step<'a> {
    store: &'a Store,
    batch: DatabaseBatch,
    /// The number of blocks, transactions and entries that have been read.
    work: usize,
    blocks: usize,
}

impl Step<'_> {
    const fn has_capacity(&self) -> bool {
        self.work < ACCOUNT_INDEX_STEP_MAX
    }

    /// Adds the entries of a block, and returns its hash.
    fn add_block(&mut self, number: u64) -> Result<B256, StorageError> {
        let store = self.store;
        let block = match store.recent.get(number) {
            Some(recent) => recent.block.clone(),
            None => {
                let stored = store.explain_missing(number, read_block(&store.database, number))?;
                stored.ok_or(StorageError::UnknownBlock { number })?.into()
            }
        };

        // RocksDB inserts sorted keys faster.
        let transactions = block.block.body.transactions.iter().zip(&block.senders);
        let mut parts = Vec::from_iter(transactions.flat_map(|(it, sender)| Involvement::in_transaction(it, *sender)));
        parts.sort_unstable();
        parts.dedup();
        for part in parts {
            self.batch.put(Column::LogIndex, &[&involved_prefix(part)[..], &block_key(number)].concat(), &[])?;
        }

        self.work = self.work.saturating_add(block.senders.len().max(1));
        self.blocks = self.blocks.saturating_add(1);
        Ok(block.hash)
    }

    /// Deletes the entries of the blocks before `first`, from a key on. Returns the key at which to resume, if any.
    fn sweep(&mut self, from: &[u8], first: u64) -> Result<Option<Vec<u8>>, StorageError> {
        let store = self.store;
        let mut records = store.database.records(Column::LogIndex, &INVOLVED_PREFIX, ReadPattern::Scan)?;
        records.seek(from);
        while let Some(key) = records.key().filter(|_| self.has_capacity()) {
            if involved_block(key)? < first {
                self.batch.delete(Column::LogIndex, key)?;
            }
            self.work = self.work.saturating_add(1);
            records.next();
        }
        records.status().map_err(StorageError::database("read the index by account"))?;
        Ok(records.key().map(<[u8]>::to_vec))
    }
}

/// An iterator over the retained blocks that can have a transaction of one account.
pub struct AccountBlocks<'a> {
    store: &'a Store,
    direction: Direction,
    prefix: [u8; 22],
    records: RecordIterator<'a>,
    indexed: Range<u64>,
    head: u64,
    /// The first block that has not been considered yet.
    next: Option<u64>,
}

impl AccountBlocks<'_> {
    /// Returns the first block from the indexed block `from` on that has an entry, or else is not indexed.
    fn skip_from(&mut self, from: u64) -> Result<Option<u64>, StorageError> {
        let key = [&self.prefix[..], &block_key(from)].concat();
        let unindexed = match self.direction {
            Direction::Forward => {
                self.records.seek(key);
                Some(self.indexed.end)
            }
            Direction::Backward => {
                self.records.seek_for_prev(key);
                self.indexed.start.checked_sub(1)
            }
        };
        self.records.status().map_err(StorageError::database("read the index by account"))?;

        let listed = self.records.key().filter(|key| key.starts_with(&self.prefix)).map(involved_block).transpose()?;
        Ok(listed.filter(|number| self.indexed.contains(number)).or(unindexed))
    }
}

impl Iterator for AccountBlocks<'_> {
    type Item = Result<u64, StorageError>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut number = self.next.take()?;
        let first = first_with_transactions(self.store);
        if self.direction == Direction::Forward {
            // Pruning can overtake a search, which must not take that for the end.
            number = number.max(first);
        }
        if self.indexed.contains(&number) {
            number = match self.skip_from(number) {
                Ok(found) => found?,
                Err(error) => return Some(Err(error)),
            };
        }
        if !(first..=self.head).contains(&number) {
            return None;
        }
        self.next = self.direction.after(number);
        Some(Ok(number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;

    #[test]
    fn extent_matches_golden_bytes() {
        let extent = Extent { blocks: 1..0x0203, last_hash: B256::repeat_byte(0xab) };
        assert_eq!(hex::encode(extent.encode()), format!("00000000000000010000000000000203{}", "ab".repeat(32)));
        assert_eq!(Extent::decode(&extent.encode()).unwrap(), extent);
    }
}
