//! [`HeldState`]: a state that does not leave the history window while it is read.
use crate::{Storage, StorageError, directory::Store};
use std::sync::{Arc, atomic::Ordering};

/// The state after a block, and all later ones, stay until this is dropped.
#[must_use = "the state is held until this is dropped"]
pub struct HeldState(Arc<Store>);

impl Storage {
    /// Keeps the state after block `number`, however many blocks come: for who exports it while the node goes on. One at a time;
    /// the last one counts.
    ///
    /// # Errors
    /// [`StorageError::Pruned`] if it has left the window already.
    pub fn hold_state(&self, number: u64) -> Result<HeldState, StorageError> {
        let store = self.store().clone();
        store.held_state.store(number, Ordering::SeqCst);
        let held = HeldState(store);
        held.0.check_kept(number)?;
        Ok(held)
    }
}

impl Storage {
    /// Keeps blocks from `first` on, however old they get, until it is called again: new nodes that begin with the state before ask
    /// for them. `None`: none.
    pub fn hold_blocks(&self, first: Option<u64>) {
        self.store().held_block.store(first.unwrap_or(u64::MAX), Ordering::SeqCst);
    }
}

impl Drop for HeldState {
    fn drop(&mut self) {
        self.0.held_state.store(u64::MAX, Ordering::SeqCst);
    }
}
