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
//! - A block that cannot be read gets an entry for all accounts. A search that reaches it fails until it is readable.
//! - The hash of the last indexed block shows whether the chain still has those blocks. Otherwise the index starts over.
use crate::{
    Direction, RecoveredBlock, StorageError, Transaction,
    backend::ReadPattern,
    batch::DatabaseBatch,
    codec::{
        RecordCursor,
        key::{INVOLVED_PREFIX, block_key, involved_block, involved_prefix, unreadable_prefix},
        meta,
    },
    columns::Column,
    directory::Store,
    records::RecordIterator,
};
use alloy_consensus::Transaction as _;
use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use std::{ops::Range, sync::Arc};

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
        // An iterator sees the database as of its creation, so the extent must be older.
        let indexed = self.extent()?.blocks;
        let listed = Entries::open(store, involved_prefix(wanted))?;
        let unreadable = Entries::open(store, unreadable_prefix())?;
        let head = store.head().number();
        let from = match direction {
            Direction::Forward => from.max(first_with_transactions(store)),
            Direction::Backward => from.min(head),
        };
        Ok(AccountBlocks { store, direction, listed, unreadable, indexed, head, next: Some(from) })
    }

    /// Returns the extent, which is empty and follows the head unless the index is known to fit the chain.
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
            && readable_hash(store, last) == Some(extent.last_hash)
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
        let mut step = Step { store, batch: DatabaseBatch::default(), work: 0, blocks: 0, read_error: None };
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
        step.read_error.map_or(Ok(is_complete), Err)
    }
}

/// Returns the first retained block other than the genesis block.
fn first_with_transactions(store: &Store) -> u64 {
    store.first_block().max(1)
}

/// Returns a block that the chain must have, unless it has just been pruned.
fn retained_block(store: &Store, number: u64) -> Result<Arc<RecoveredBlock>, StorageError> {
    store.block(number)?.ok_or(StorageError::UnknownBlock { number })
}

/// Returns the hash of a block, if its header can be read.
fn readable_hash(store: &Store, number: u64) -> Option<B256> {
    store.block_hash(number).ok().flatten()
}

/// The changes of one bounded step.
struct Step<'a> {
    store: &'a Store,
    batch: DatabaseBatch,
    /// The number of blocks, transactions and entries that have been read.
    work: usize,
    blocks: usize,
    /// The error of an unreadable block. It ends the step, so that a passing failure of the disk marks few blocks.
    read_error: Option<StorageError>,
}

impl Step<'_> {
    const fn has_capacity(&self) -> bool {
        self.work < ACCOUNT_INDEX_STEP_MAX && self.read_error.is_none()
    }

    /// Adds the entries of a block, and returns its hash, or zero if even that is unreadable.
    fn add_block(&mut self, number: u64) -> Result<B256, StorageError> {
        let block = match retained_block(self.store, number) {
            Ok(block) => block,
            Err(error @ StorageError::BlockPruned { .. }) => return Err(error),
            Err(error) => {
                self.batch.put(Column::LogIndex, &[&unreadable_prefix()[..], &block_key(number)].concat(), &[])?;
                self.read_error = Some(error);
                return Ok(readable_hash(self.store, number).unwrap_or_default());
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

/// The entries with one prefix.
struct Entries<'a> {
    prefix: [u8; 22],
    records: RecordIterator<'a>,
}

impl<'a> Entries<'a> {
    fn open(store: &'a Store, prefix: [u8; 22]) -> Result<Self, StorageError> {
        let records = store.database.records(Column::LogIndex, &prefix, ReadPattern::Lookup)?;
        Ok(Self { prefix, records })
    }

    /// Returns the first block from `from` on that has an entry.
    fn nearest(&mut self, from: u64, direction: Direction) -> Result<Option<u64>, StorageError> {
        let key = [&self.prefix[..], &block_key(from)].concat();
        match direction {
            Direction::Forward => self.records.seek(key),
            Direction::Backward => self.records.seek_for_prev(key),
        }
        self.records.status().map_err(StorageError::database("read the index by account"))?;
        self.records.key().filter(|key| key.starts_with(&self.prefix)).map(involved_block).transpose()
    }
}

/// An iterator over the retained blocks that can have a transaction of one account.
pub struct AccountBlocks<'a> {
    store: &'a Store,
    direction: Direction,
    /// The blocks with a transaction of the account.
    listed: Entries<'a>,
    /// The blocks that could not be read for the index.
    unreadable: Entries<'a>,
    indexed: Range<u64>,
    head: u64,
    /// The first block that has not been considered yet.
    next: Option<u64>,
}

impl AccountBlocks<'_> {
    /// Returns the first block from the indexed block `from` on that has an entry, or else is not indexed.
    fn skip_from(&mut self, from: u64) -> Result<Option<u64>, StorageError> {
        let listed = self.listed.nearest(from, self.direction)?.filter(|number| self.indexed.contains(number));
        let unreadable = self.unreadable.nearest(from, self.direction)?.filter(|number| self.indexed.contains(number));
        let entries = listed.into_iter().chain(unreadable);
        Ok(match self.direction {
            Direction::Forward => entries.min().or(Some(self.indexed.end)),
            Direction::Backward => entries.max().or(self.indexed.start.checked_sub(1)),
        })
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
