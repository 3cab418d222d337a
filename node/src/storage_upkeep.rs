//! Background work on the database, which every node does: indexing transactions by account, and checking the blobs.
use crate::{blobs, shutdown::Shutdown};
use alloy_primitives::B256;
use pervade_storage::{Storage, StorageError};
use std::time::{Duration, Instant};

/// The pause while the index is complete, and between two steps of the check.
const PAUSE: Duration = Duration::from_secs(1);

struct StorageUpkeep {
    storage: Storage,
    /// The hash at which the check of the blobs continues, or `None` once it has ended.
    next_blob: Option<B256>,
    checked_at: Instant,
    /// Whether the last step of indexing has failed. Only the first failure in a row is logged.
    is_failing: bool,
}

impl StorageUpkeep {
    /// Does a bounded piece of work, and returns whether more is left now.
    fn step(&mut self) -> bool {
        if self.checked_at.elapsed() >= PAUSE {
            self.next_blob = self.next_blob.and_then(|from| blobs::patrol(&self.storage, from));
            self.checked_at = Instant::now();
        }
        match self.storage.index_accounts() {
            Ok(is_complete) => {
                self.is_failing = false;
                !is_complete
            }
            // Pruning has overtaken the step.
            Err(StorageError::BlockPruned { .. }) => false,
            Err(error) => {
                if !self.is_failing {
                    tracing::warn!(%error, "failed to index transactions by account; run `pervade datadir check`");
                }
                self.is_failing = true;
                false
            }
        }
    }
}

/// Runs until shutdown.
pub(crate) async fn run(storage: Storage, shutdown: Shutdown) {
    let mut upkeep =
        StorageUpkeep { storage, next_blob: Some(B256::ZERO), checked_at: Instant::now(), is_failing: false };
    while !shutdown.is_triggered() {
        // Tokio logs a panic.
        let Ok((has_more, returned)) = tokio::task::spawn_blocking(move || (upkeep.step(), upkeep)).await else {
            return;
        };
        upkeep = returned;
        if !has_more {
            let _ = tokio::time::timeout(PAUSE, shutdown.triggered()).await;
        }
    }
}
