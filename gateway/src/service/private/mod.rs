//! Serves the private streams that name this gateway. Each has a task, so a large batch delays no request.
//!
//! ```text
//!  node ── definition ──► task ──► subscriptions ──► journal, encrypted
//!                          │ cut, stored first          │
//!  node ◄── messages ──────┤◄───────────────────────────┘
//!       ─── root ─────────►│
//!  chain ◄── commit ───────┴─► the chain's sequence number reaches the cut ──► messages removed, key destroyed
//! ```
//!
//! # Invariants
//! - Messages, device IDs and definitions go only to the node's private methods. The status, the metrics and the log
//!   above the level `debug` name only the stream.
//! - Each journaled message is committed exactly once and in order, unless its stream stops naming this gateway.
mod cuts;
mod feed;
mod ledger;
mod publisher;
mod task;

pub(crate) use feed::{PrivateFeed, unwrap_envelope};
pub(crate) use ledger::CommitRequest;

use super::{
    chain::Chain,
    limits::{PRIVATE_COMMITS_IN_FLIGHT_MAX, PRIVATE_RECEIPT_EXPIRY, PRIVATE_ROUND_TIME_MAX},
    ownership::Ownership,
    publisher::Hold,
    status::StatusBoard,
    subscriptions::Lookup,
};
use crate::{Journal, Tenant, config::PrivateSettings};
use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use pervade_rpc_types::{HoldReason, StreamStatus};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};
use task::StreamTask;
use tokio::{sync::mpsc, task::AbortHandle};

/// The parts of the service that the tasks use.
pub(super) struct Context {
    pub(super) own: Address,
    pub(super) chain: Chain,
    pub(super) journal: Journal,
    pub(super) dead_letters: super::dead_letters::DeadLetters,
    pub(super) ownership: Ownership,
    pub(super) status: StatusBoard,
    pub(super) settings: PrivateSettings,
    pub(super) looked_up: mpsc::Sender<(B256, Lookup)>,
    pub(super) commits: mpsc::Sender<CommitRequest>,
    /// Whether transactions of an earlier session or process are pending. They may contain commitments.
    pub(super) has_older_transactions: AtomicBool,
}

/// The state that a task shares with the service loop.
#[derive(Default)]
struct TaskState {
    status: StreamStatus,
    /// Whether the stream has changed on chain since the task started to look it up.
    is_outdated: bool,
    /// Whether neither the subscriptions nor the status reflect the last change yet.
    is_looking_up: bool,
    has_ended: bool,
    round_started: Option<Instant>,
}

/// The task of a stream. Dropping this stops it.
struct RunningStream {
    /// The tenant toward whose share the stream counts, or `None` if only the journal has named the stream so far.
    tenant: Option<Tenant>,
    state: Arc<Mutex<TaskState>>,
    task: AbortHandle,
}

impl Drop for RunningStream {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The tasks of all private streams.
pub(super) struct PrivateStreams {
    /// The context, from the first session on.
    context: Option<Arc<Context>>,
    streams: BTreeMap<B256, RunningStream>,
    pub(super) sender: mpsc::Sender<CommitRequest>,
    /// The transactions that the tasks want to send.
    pub(super) commits: mpsc::Receiver<CommitRequest>,
}

impl PrivateStreams {
    pub(super) fn new() -> Self {
        let (sender, commits) = mpsc::channel(PRIVATE_COMMITS_IN_FLIGHT_MAX);
        Self { context: None, streams: BTreeMap::new(), sender, commits }
    }

    /// Provides the context. A chain client stays usable after its session, so the first context is kept.
    pub(super) fn connect(&mut self, context: Context) {
        self.context.get_or_insert_with(|| Arc::new(context));
    }

    pub(super) fn set_has_older_transactions(&self, has_older: bool) {
        self.context.iter().for_each(|context| context.has_older_transactions.store(has_older, Ordering::Relaxed));
    }

    /// Returns the streams that have a task.
    pub(super) fn ids(&self) -> Vec<B256> {
        self.streams.keys().copied().collect()
    }

    /// Has a stream looked up again. Returns `false` if it has no task.
    pub(super) fn refresh(&mut self, stream: B256) -> bool {
        self.streams.get(&stream).is_some_and(|running| {
            let mut state = running.state.lock();
            (state.is_outdated, state.is_looking_up) = (true, true);
            !state.has_ended
        })
    }

    /// Starts or refreshes the task of a stream. Returns `false` if the tenant already has `share` other streams.
    pub(super) fn serve(&mut self, stream: B256, tenant: Tenant, share: usize) -> bool {
        if !self.refresh(stream) {
            self.streams.remove(&stream);
            if self.streams.values().filter(|running| running.tenant == Some(tenant)).count() >= share {
                return false;
            }
            self.spawn(stream);
        }
        self.streams.entry(stream).and_modify(|running| running.tenant = Some(tenant));
        true
    }

    /// Forgets the tasks that have ended, and starts one for each stream that has messages but no task.
    pub(super) fn maintain(&mut self, journal: &Journal) {
        self.streams.retain(|_, running| !running.state.lock().has_ended);
        let with_letters = self.context.as_ref().map(|context| context.dead_letters.private_streams());
        for stream in journal.private_streams().into_iter().chain(with_letters.unwrap_or_default()) {
            if !self.streams.contains_key(&stream) {
                self.spawn(stream);
            }
        }
    }

    fn spawn(&mut self, stream: B256) {
        let Some(context) = self.context.clone() else { return };
        let status = StreamStatus { id: stream, leader: context.own, ..StreamStatus::default() };
        let state = Arc::new(Mutex::new(TaskState { status, is_looking_up: true, ..TaskState::default() }));
        let task = tokio::spawn(StreamTask::new(context, stream, state.clone()).run()).abort_handle();
        self.streams.insert(stream, RunningStream { tenant: None, state, task });
    }

    /// Returns the number of streams whose last change is not in the status yet.
    pub(super) fn lookups(&self) -> usize {
        self.streams.values().filter(|running| running.state.lock().is_looking_up).count()
    }

    /// Returns the status of each stream. `constraint` is the reason why transactions are delayed, if it is known.
    pub(super) fn statuses(&self, journal: &Journal, constraint: Option<&Hold>) -> Vec<StreamStatus> {
        let status = |(stream, running): (&B256, &RunningStream)| {
            let state = running.state.lock();
            let messages = journal.private_backlog(*stream).map_or(0, |backlog| backlog.messages);
            let mut status = StreamStatus { messages, ..state.status.clone() };
            if state.round_started.is_some_and(|started| started.elapsed() >= PRIVATE_ROUND_TIME_MAX) {
                let stalled = "the chain does not include the gateway's commitments; check that it makes blocks";
                status.held_back = Some(constraint.map_or(HoldReason::Capacity, |hold| hold.reason));
                status.problem = constraint.map_or(stalled, |hold| hold.problem.as_str()).to_owned();
            }
            status
        };
        self.streams.iter().map(status).collect()
    }
}

/// Destroys the receipts of idle private subscriptions. After a start, they first get time to reconnect.
pub(super) async fn expire_receipts(journal: &Journal) {
    tokio::time::sleep(PRIVATE_RECEIPT_EXPIRY).await;
    loop {
        let before_ms = journal.now_ms().saturating_sub(PRIVATE_RECEIPT_EXPIRY.as_millis() as u64);
        // The journal reports its own failures, and the next pass tries again.
        let _ = journal.transact(move |transaction| transaction.expire_private_receipts(before_ms)).await;
        tokio::time::sleep(PRIVATE_RECEIPT_EXPIRY / 10).await;
    }
}

#[cfg(test)]
mod tests;
