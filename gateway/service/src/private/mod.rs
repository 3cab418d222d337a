//! Looks up the private streams that name this gateway. Each has a task, which fetches its definition from the node,
//! starts its subscriptions and hands it to the publisher.
//!
//! # Invariants
//! - Messages, device IDs and definitions go only to the node's private methods. The status, the metrics and the log
//!   above the level `debug` name only the stream.
//! - Each journaled message is committed exactly once and in order, unless its stream stops naming this gateway for a time.
mod feed;
mod join_logs;
mod joins;
mod task;

pub(crate) use feed::{Duty, PrivateFeed, unwrap_envelope};

use super::{
    chain::{Chain, ChainHead},
    limits::PRIVATE_RECEIPT_EXPIRY,
    publisher::{Hold, PrivateSource},
    status::StatusBoard,
    subscriptions::Lookup,
};
use crate::{GatewayError, config::PrivateSettings};
use alloy_primitives::{Address, B256};
use parking_lot::Mutex;
use pervade_bindings::{Tenant, Tenants};
use pervade_chainspec::{ProtocolVersion, params::DEV_CHAIN_ID};
use pervade_journal::Journal;
use pervade_private_store::Definition;
use pervade_rpc_types::StreamStatus;
use std::{collections::BTreeMap, sync::Arc};
use task::StreamTask;
use tokio::{sync::mpsc, task::AbortHandle};

/// Returns the tag of a device. Only the node has the keys that were enrolled in pages, on which their tags depend.
pub(crate) async fn tag_of(chain: &Chain, definition: &Definition, id: &str) -> Result<Option<B256>, GatewayError> {
    match definition.key_page() {
        Some(_) => chain.rpc("pervade_getPrivateTag", serde_json::json!([definition.stream(), id])).await,
        None => Ok(Some(definition.device(id).tag)),
    }
}

/// The parts of the service that the tasks use.
pub(super) struct Context {
    pub(super) own: Address,
    pub(super) chain: Chain,
    pub(super) journal: Journal,
    pub(super) dead_letters: super::dead_letters::DeadLetters,
    pub(super) tenants: Arc<Tenants>,
    pub(super) status: StatusBoard,
    pub(super) settings: PrivateSettings,
    pub(super) looked_up: mpsc::Sender<(B256, Lookup)>,
}

impl Context {
    /// Returns whether small batches hide when their messages arrive.
    ///
    /// A development network has nothing to hide. The node of a chain before version 4 may be unable to round times.
    fn hides_times(&self, head: &ChainHead) -> bool {
        self.chain.domain.chain_id != DEV_CHAIN_ID
            && head.protocol_version() >= ProtocolVersion::V4.get()
            && !self.settings.prefers_speed()
    }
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
    /// The tenant that pays for the commitments, while the stream may be published.
    payer: Option<Tenant>,
    /// Whether the publisher works on the stream, and the reason why it waits.
    is_published: bool,
    hold: Option<Hold>,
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
#[derive(Default)]
pub(super) struct PrivateStreams {
    /// The context, from the first session on.
    context: Option<Arc<Context>>,
    streams: BTreeMap<B256, RunningStream>,
}

impl PrivateStreams {
    /// Provides the context. A chain client stays usable after its session, so the first context is kept.
    pub(super) fn connect(&mut self, context: Context) {
        self.context.get_or_insert_with(|| Arc::new(context));
        // A stream may have left and returned meanwhile, so it is looked up before its messages are committed.
        for running in self.streams.values() {
            let mut state = running.state.lock();
            state.payer = None;
            state.is_outdated = true;
        }
    }

    /// Returns the streams for the next step of the publisher, which keeps them until [`Self::on_step`] lacks them.
    pub(super) fn hand_over(&self, head: &ChainHead) -> BTreeMap<B256, PrivateSource> {
        let source = |(stream, running): (&B256, &RunningStream)| {
            let context = self.context.as_ref()?;
            let mut state = running.state.lock();
            let source = PrivateSource {
                tenant: state.payer?,
                messages: context.journal.private_backlog(*stream).map_or(0, |backlog| backlog.messages),
                hides_times: context.hides_times(head),
                delay_ms: context.settings.commit_interval().as_millis() as u64,
                heartbeat_ms: context.settings.heartbeat_interval().as_millis() as u64,
            };
            state.is_published = true;
            Some((*stream, source))
        };
        self.streams.iter().filter_map(source).collect()
    }

    /// Records the streams that the publisher works on, each with the reason why it waits.
    pub(super) fn on_step(&self, mut holds: BTreeMap<B256, Option<Hold>>) {
        for (stream, running) in &self.streams {
            let mut state = running.state.lock();
            let hold = holds.remove(stream);
            state.is_published = hold.is_some();
            state.hold = hold.flatten();
        }
    }

    /// Returns the streams that have a task.
    pub(super) fn ids(&self) -> Vec<B256> {
        self.streams.keys().copied().collect()
    }

    /// Has a stream looked up again. Returns `false` if it has no task.
    pub(super) fn refresh(&mut self, stream: B256) -> bool {
        self.streams.get(&stream).is_some_and(|running| {
            let mut state = running.state.lock();
            state.is_outdated = true;
            state.is_looking_up = true;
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

    /// Returns the status of each stream.
    pub(super) fn statuses(&self, journal: &Journal) -> Vec<StreamStatus> {
        let status = |(stream, running): (&B256, &RunningStream)| {
            let state = running.state.lock();
            let messages = journal.private_backlog(*stream).map_or(0, |backlog| backlog.messages);
            let mut status = StreamStatus { messages, ..state.status.clone() };
            if let Some(hold) = state.hold.clone().filter(|_| status.held_back.is_none()) {
                status.held_back = Some(hold.reason);
                status.problem = hold.problem;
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
