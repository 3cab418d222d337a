//! Runs the observer on a background thread.
use super::Observer;
use crate::{NodeError, shutdown::Shutdown};
use pervade_chainspec::ChainSpec;
use pervade_rpc::ObservedBlock;
use pervade_storage::Storage;
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    thread::{self, JoinHandle},
    time::Duration,
};
use tokio::sync::broadcast;

/// The maximum time to wait for a block before checking for shutdown.
const WAIT_MAX: Duration = Duration::from_millis(100);

/// The thread that keeps the observation index of a running node up to date.
pub struct ObserverThread {
    thread: JoinHandle<()>,
}

impl ObserverThread {
    /// Starts the thread. Blocks that are committed after this call are announced once they are indexed.
    /// Backfilled blocks are indexed once they reach back to `backfill_to`, if a backfill is configured.
    ///
    /// # Errors
    /// Returns an error if the thread cannot be spawned.
    pub fn start(
        spec: Arc<ChainSpec>,
        storage: Storage,
        backfill_to: Option<u64>,
        announced: broadcast::Sender<Arc<ObservedBlock>>,
        shutdown: Shutdown,
    ) -> Result<Self, NodeError> {
        let announce_after = storage.head().number();
        let work = move || {
            let mut observer = Observer::new(spec, storage);
            let index = || run(&mut observer, announce_after, backfill_to, &announced, &shutdown);
            let error = match catch_unwind(AssertUnwindSafe(index)) {
                Ok(Ok(())) => return,
                Ok(Err(error)) => error.to_string(),
                Err(_) => "its thread panicked".to_owned(),
            };
            // The chain continues without the index. If a write failed, storage has already stopped the node.
            observer.storage.set_index_stopped();
            tracing::error!(%error, "observation indexing stopped; restart the node or run `pervade datadir reindex`");
        };
        let thread = thread::Builder::new().name("observer".into()).spawn(work);
        let thread = thread.map_err(|e| NodeError::Stopped { part: "the observer", reason: e.to_string() })?;
        Ok(Self { thread })
    }

    /// Waits for the thread to finish. Call this after triggering the shutdown.
    pub fn join(self) {
        // Errors and panics have already been logged.
        let _ = self.thread.join();
    }
}

fn run(
    observer: &mut Observer,
    announce_after: u64,
    backfill_to: Option<u64>,
    announced: &broadcast::Sender<Arc<ObservedBlock>>,
    shutdown: &Shutdown,
) -> Result<(), NodeError> {
    observer.prepare()?;
    while !shutdown.is_triggered() {
        match observer.advance()? {
            Some(observed) if observed.number > announce_after && announced.receiver_count() > 0 => {
                // Sending only fails if the last subscriber has just left.
                let _ = announced.send(Arc::new(observed));
            }
            Some(observed) => observer.recycle(observed),
            None if backfill_to.is_none_or(|target| observer.storage.first_block() <= target.max(1))
                && observer.advance_backfill()? => {}
            None => {
                let head = observer.storage.next_unindexed_block().map_or(0, |next| next.saturating_sub(1));
                observer.storage.wait_for_block_after(head, WAIT_MAX);
            }
        }
    }
    Ok(())
}
