//! The background writer, which writes state updates in order, several per unsynced batch.
//!
//! RocksDB's write-ahead log is ordered, so a crash preserves a prefix of the writes and never a state without its
//! block.
//!
//! ```text
//! commit ──► queue (bounded by blocks and bytes) ──► raise writing_to ──► write a group ──► drop its layers
//! ```
//!
//! Consecutive blocks tend to change the same accounts and upper trie nodes. The writer therefore groups blocks, and
//! writes only the final value of each key as its current record. Until then, reads are served from the layers.
use crate::{
    RecoveredBlock, StateUpdate, StorageError, batch::DatabaseBatch, codec::key::block_key, codec::meta,
    columns::Column, directory::Store, group::write_group, history, old_blocks,
};
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, atomic::Ordering},
    thread::{self, JoinHandle},
    time::Duration,
};

/// The maximum number of blocks with unwritten state. At most one more than this is replayed after a crash.
pub(crate) const UNWRITTEN_BLOCKS_MAX: usize = 16;
/// The maximum size of unwritten state. A single block may exceed it.
pub(crate) const UNWRITTEN_BYTES_MAX: usize = 128 << 20;
/// The maximum number of blocks per group.
const GROUP_BLOCKS_MAX: usize = 8;
/// The size of pending state at which a group is written without waiting for more blocks.
pub(crate) const GROUP_BYTES_MAX: usize = 16 << 20;
/// The time to wait for another block before writing a partial group. Chains with a shorter block period always write
/// full groups.
const GROUP_WAIT_MS: u64 = 1_500;
/// The same if all pending blocks are idle. It exceeds the default period of empty blocks, so that they share a group.
const IDLE_GROUP_WAIT_MS: u64 = 15_000;
/// The number of blocks whose history is pruned per written block. It exceeds one so that pruning catches up with a
/// shortened window.
const PRUNED_BLOCKS_PER_BLOCK: usize = 4;

/// The queue of state updates that have not been written yet.
#[derive(Default)]
pub(crate) struct WriteQueue {
    state: Mutex<QueueState>,
    changed: Condvar,
    /// Whether there is no writer thread, in which case waiting callers write the updates themselves.
    manual: bool,
}

#[derive(Default)]
struct QueueState {
    pending: VecDeque<Arc<StateUpdate>>,
    bytes: usize,
    /// The number of threads blocked on the writer. While there are any, it does not wait for a full group.
    waiting: usize,
    /// Whether the queue has had a block that is not idle since it was last empty.
    is_busy: bool,
    closing: bool,
    paused: bool,
}

impl QueueState {
    const fn group_wait(&self) -> Duration {
        Duration::from_millis(if self.is_busy { GROUP_WAIT_MS } else { IDLE_GROUP_WAIT_MS })
    }
}

/// Whether a block only keeps an idle chain going.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BlockPace {
    /// The block has no transactions, and comes too late to share a group with its parent.
    Idle,
    Busy,
}

impl BlockPace {
    pub(crate) fn of(block: &RecoveredBlock, parent: &RecoveredBlock) -> Self {
        let pause_ms = block.header().timestamp.saturating_sub(parent.header().timestamp).saturating_mul(1_000);
        // A node can serve no snapshot until it has written the state of the first block.
        let is_idle = block.senders.is_empty() && pause_ms > GROUP_WAIT_MS && parent.number() > 0;
        if is_idle { Self::Idle } else { Self::Busy }
    }
}

impl WriteQueue {
    /// Creates a queue without a writer thread; see [`write_oldest`].
    pub(crate) fn manual() -> Self {
        Self { manual: true, ..Self::default() }
    }

    pub(crate) fn push(&self, update: Arc<StateUpdate>, pace: BlockPace) {
        let mut state = self.state.lock();
        state.is_busy = pace == BlockPace::Busy || (state.is_busy && !state.pending.is_empty());
        state.bytes = state.bytes.saturating_add(update.bytes());
        state.pending.push_back(update);
        metrics::gauge!("pervade_storage_unwritten_blocks").set(state.pending.len() as f64);
        self.changed.notify_all();
    }

    /// Waits until the queue has capacity for `blocks` more blocks. `bytes` is the state size of all but the last of
    /// them.
    pub(crate) fn wait_for_capacity(&self, store: &Store, blocks: usize, bytes: usize) -> Result<(), StorageError> {
        self.wait(store, |state| {
            state.pending.len().saturating_add(blocks) <= UNWRITTEN_BLOCKS_MAX
                && state.bytes.saturating_add(bytes) < UNWRITTEN_BYTES_MAX
        })
    }

    /// Waits until all updates are written.
    pub(crate) fn wait_until_empty(&self, store: &Store) -> Result<(), StorageError> {
        self.wait(store, |state| state.pending.is_empty())
    }

    fn wait(&self, store: &Store, done: impl Fn(&QueueState) -> bool) -> Result<(), StorageError> {
        while self.manual && !done(&self.state.lock()) {
            write_oldest(store)?;
        }
        let mut state = self.state.lock();
        if done(&state) {
            return Ok(());
        }
        state.waiting = state.waiting.saturating_add(1);
        self.changed.notify_all();
        let waited = self.wait_locked(&mut state, store, done);
        state.waiting = state.waiting.saturating_sub(1);
        waited
    }

    fn wait_locked(
        &self,
        state: &mut MutexGuard<'_, QueueState>,
        store: &Store,
        done: impl Fn(&QueueState) -> bool,
    ) -> Result<(), StorageError> {
        while !done(state) {
            store.database.check_writable("wait for the background writer")?;
            self.changed.wait(state);
        }
        Ok(())
    }

    /// Waits for the next group of updates. Returns `None` when the writer should exit.
    fn next(&self) -> Option<Vec<Arc<StateUpdate>>> {
        let mut state = self.state.lock();
        loop {
            if state.pending.is_empty() || state.paused {
                if state.closing {
                    return None;
                }
                self.changed.wait(&mut state);
                continue;
            }
            let urgent = state.closing || state.waiting > 0;
            let full = state.pending.len() >= GROUP_BLOCKS_MAX || state.bytes >= GROUP_BYTES_MAX;
            if !urgent && !full {
                let wait = state.group_wait();
                let more = self.changed.wait_for(&mut state, wait);
                if !more.timed_out() || state.paused {
                    continue;
                }
            }
            return Some(state.pending.iter().take(GROUP_BLOCKS_MAX).cloned().collect());
        }
    }

    fn written(&self, group: &[Arc<StateUpdate>]) {
        let mut state = self.state.lock();
        for update in group {
            state.pending.pop_front();
            state.bytes = state.bytes.saturating_sub(update.bytes());
        }
        metrics::gauge!("pervade_storage_unwritten_blocks").set(state.pending.len() as f64);
        self.changed.notify_all();
    }

    /// Makes the writer exit once the queue is empty, or immediately if it is paused.
    fn close(&self) {
        self.state.lock().closing = true;
        self.changed.notify_all();
    }

    /// Wakes all waiters so that they notice a storage failure.
    fn wake(&self) {
        let _state = self.state.lock();
        self.changed.notify_all();
    }

    pub(crate) fn pause(&self, paused: bool) {
        self.state.lock().paused = paused;
        self.changed.notify_all();
    }
}

/// The writer thread. Dropping it writes the pending updates and joins the thread.
pub(crate) struct BackgroundWriter {
    store: Arc<Store>,
    thread: Option<JoinHandle<()>>,
}

impl BackgroundWriter {
    pub(crate) fn start(store: Arc<Store>) -> Result<Self, StorageError> {
        let work = store.clone();
        let spawned = thread::Builder::new().name("storage-writer".into()).spawn(move || run(&work));
        let thread = spawned.map_err(|source| StorageError::Directory { path: store.dir.clone(), source })?;
        Ok(Self { store, thread: Some(thread) })
    }
}

impl Drop for BackgroundWriter {
    fn drop(&mut self) {
        self.store.queue.close();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join(); // The thread reports its own failures.
        }
    }
}

/// Writes one group on a queue without a writer thread. Returns `false` if the queue is empty or has a thread.
pub(crate) fn write_oldest(store: &Store) -> Result<bool, StorageError> {
    if !store.queue.manual {
        return Ok(false);
    }
    let group: Vec<_> = store.queue.state.lock().pending.iter().take(GROUP_BLOCKS_MAX).cloned().collect();
    if group.is_empty() {
        return Ok(false);
    }
    // The pruning position is not remembered between calls. Searching from zero is cheap on short simulated chains.
    let mut prune_from = 0;
    write(store, &group, &mut prune_from)?;
    store.queue.written(&group);
    Ok(true)
}

fn run(store: &Store) {
    let mut prune_from = 0;
    while let Some(group) = store.queue.next() {
        // Catch panics, so that callers waiting for capacity are woken with an error.
        let written = catch_unwind(AssertUnwindSafe(|| write(store, &group, &mut prune_from)));
        let failure = match written {
            Ok(Ok(())) => {
                store.queue.written(&group);
                continue;
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the background writer panicked".to_owned(),
        };
        store.database.fail(failure);
        store.queue.wake();
        return;
    }
}

fn write(store: &Store, group: &[Arc<StateUpdate>], prune_from: &mut u64) -> Result<(), StorageError> {
    let (Some(first), Some(last)) = (group.first(), group.last()) else { return Ok(()) };
    let number = last.number;
    let mut batch = DatabaseBatch::default();
    let first_kept = store.options.history.first_kept(number).min(store.holds.first_held_state());
    let first_state = store.first_state.fetch_max(first_kept, Ordering::SeqCst).max(first_kept);
    // This batch's own history is not in the database yet, so it cannot be pruned.
    let prunable = first_state.min(first.number.saturating_sub(1));
    if (*prune_from).max(1) <= prunable {
        // Persist the marker with every deletion, so that a restart with a longer window does not serve pruned state.
        batch.put(Column::Meta, meta::FIRST_STATE, &block_key(first_state))?;
        let blocks_max = PRUNED_BLOCKS_PER_BLOCK.saturating_mul(group.len());
        let pruned = history::prune(&store.database, &mut batch, *prune_from, prunable, blocks_max)?;
        *prune_from = pruned.next;
        metrics::counter!("pervade_storage_content_freed_bytes").increment(pruned.freed.bytes);
    }
    let _moving = store.options.blocks_kept.map(|_| store.moving_first_block.lock());
    old_blocks::prune_incrementally(store, &mut batch, group.len() as u64)?;
    // Write after pruning, so that a blob that is freed and stored again in this batch survives.
    write_group(&mut batch, group)?;

    store.writing_to.store(number, Ordering::SeqCst);
    batch.merge();
    metrics::counter!("pervade_storage_state_written_bytes").increment(batch.size_bytes() as u64);
    store.database.write(batch, false)?;
    let mut tip = store.tip.write();
    *tip = Arc::new(tip.without_written(number));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Block;
    use alloy_primitives::{Address, B256};

    fn block(timestamp: u64, transactions: usize) -> RecoveredBlock {
        let mut block = Block::default();
        block.header.number = 1;
        block.header.timestamp = timestamp;
        RecoveredBlock { hash: B256::ZERO, block, senders: vec![Address::ZERO; transactions] }
    }

    #[test]
    fn only_idle_blocks_wait_for_the_next_empty_block() {
        let queue = WriteQueue::default();
        let wait_ms_after = |seconds, transactions| {
            queue.push(Arc::default(), BlockPace::of(&block(seconds, transactions), &block(0, 0)));
            queue.state.lock().group_wait().as_millis() as u64
        };
        assert_eq!(wait_ms_after(10, 0), IDLE_GROUP_WAIT_MS);
        assert_eq!(wait_ms_after(10, 1), GROUP_WAIT_MS);
        assert_eq!(wait_ms_after(10, 0), GROUP_WAIT_MS, "the block with a transaction is still pending");

        queue.written(&[Arc::default(), Arc::default(), Arc::default()]);
        assert_eq!(wait_ms_after(2, 0), IDLE_GROUP_WAIT_MS);
        assert_eq!(wait_ms_after(1, 0), GROUP_WAIT_MS);
    }
}
