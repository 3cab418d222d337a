//! Pins state and blocks against pruning.
use crate::{Storage, StorageError, directory::Store};
use std::sync::{Arc, atomic::Ordering};

/// A guard that prevents the state of a block, and of all later blocks, from being pruned until it is dropped.
#[must_use = "the state is held until this is dropped"]
pub struct HeldState(Arc<Store>);

impl Storage {
    /// Pins the state of block `number`, so that it can be exported while the node keeps running. There is only one
    /// pin, and a later call replaces it.
    ///
    /// # Errors
    /// Returns [`StorageError::Pruned`] if the state has already left the history window.
    pub fn hold_state(&self, number: u64) -> Result<HeldState, StorageError> {
        let store = self.store().clone();
        store.held_state.store(number, Ordering::SeqCst);
        let held = HeldState(store);
        held.0.check_state_retained(number)?;
        Ok(held)
    }
}

impl Storage {
    /// Pins the blocks from `first` onward until the next call, or releases the pin if `first` is `None`. New nodes
    /// that restore an earlier snapshot need these blocks.
    pub fn hold_blocks(&self, first: Option<u64>) {
        self.store().held_block.store(first.unwrap_or(u64::MAX), Ordering::SeqCst);
    }

    /// Delays the pruning of the blocks from `first` onward until the next call, but by at most `blocks_max` blocks.
    /// Sinks have not delivered these blocks yet.
    pub fn hold_undelivered_blocks(&self, first: Option<u64>, blocks_max: u64) {
        self.store().undelivered_blocks_max.store(blocks_max, Ordering::SeqCst);
        self.store().undelivered_block.store(first.unwrap_or(u64::MAX), Ordering::SeqCst);
    }

    /// Pins the blocks from `first` onward until the next call, without a limit, because the archive may need them.
    pub fn hold_unarchived_blocks(&self, first: Option<u64>) {
        self.store().unarchived_block.store(first.unwrap_or(u64::MAX), Ordering::SeqCst);
    }

    /// Returns the block of the last call of [`Self::hold_evidence_blocks`], or `u64::MAX` if there was none.
    pub fn first_evidence_block(&self) -> u64 {
        self.store().evidence_block.load(Ordering::SeqCst)
    }

    /// Works like [`Self::hold_undelivered_blocks`], for the blocks that open agreements need.
    pub fn hold_evidence_blocks(&self, first: u64, blocks_max: u64) {
        self.store().evidence_blocks_max.store(blocks_max, Ordering::SeqCst);
        self.store().evidence_block.store(first, Ordering::SeqCst);
    }
}

impl Drop for HeldState {
    fn drop(&mut self) {
        self.0.held_state.store(u64::MAX, Ordering::SeqCst);
    }
}
