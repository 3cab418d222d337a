//! Executes writes and invocations through one ordered queue per device.
//!
//! ```text
//!  open requests ──► backlog ──► queues ── start ──► binding ── connected ──► gate: journal ──► device
//!                                 │  ▲                                                           │
//!  chain ◄── claim, report ◄──────┘  └───────────────────── stage reached ◄──────────────────────┘
//! ```
//!
//! # Invariants
//! - A command leaves only after every older command of its device has ended and can no longer be on its way.
//! - A copy is in the journal before it leaves, and an outcome before it is reported or a newer command leaves.
//! - A second copy leaves only if the description declares that safe.
//! - With several gateways, only the one whose claim has won on chain sends a command or reports anything but unknown.
mod backlog;
mod command;
mod gate;
mod queue;
mod request;
mod store;

use super::{
    attempt::attempt,
    chain::{Chain, ThingRequest},
    clock::ChainClock,
    limits::COMMANDS_MAX,
    ownership::Ownership,
    status::{AttemptFailure, StatusBoard, count_attempt},
    usage::{AttemptPermit, Usage},
};
use crate::{
    command::Handover,
    dispatch::Bindings,
    journal::{Journal, JournalError},
    tenant::Tenant,
};
use alloy_primitives::{Address, U256};
use backlog::CommandBacklog;
use command::CommandVerdict;
use gate::{CommandGate, DurableQueues, Occupancy, WITHHELD, moment};
use queue::{Queues, Step};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::{
    sync::{Semaphore, oneshot},
    task::JoinSet,
};

/// A transaction that a command needs.
#[derive(Debug)]
pub(super) enum Submission {
    Claim,
    Report(CommandVerdict),
}

/// The parts of the service that an attempt uses.
#[derive(Clone)]
pub(super) struct AttemptContext {
    pub(super) chain: Chain,
    pub(super) clock: ChainClock,
    pub(super) bindings: Arc<Bindings>,
    pub(super) ownership: Ownership,
    pub(super) status: StatusBoard,
}

/// The open commands and their running attempts.
pub(super) struct Commands {
    pub(super) backlog: CommandBacklog,
    own: Address,
    tenants: usize,
    durable: Arc<DurableQueues>,
    /// Whether the backlog has followed the chain without a gap. Nothing is started otherwise.
    is_complete: bool,
    running: JoinSet<()>,
    /// The handles that stop the running attempts when they are dropped.
    stops: BTreeMap<U256, oneshot::Sender<()>>,
    listeners: BTreeMap<Tenant, Arc<Semaphore>>,
}

impl Commands {
    /// Loads the records from the journal. `newest` is at least the ID of every open request.
    pub(super) async fn open(
        journal: &Journal,
        own: Address,
        tenants: usize,
        newest: U256,
    ) -> Result<Self, JournalError> {
        let stored = store::load(journal, newest).await?;
        let queues = Queues::new(stored.records, stored.inherited, Instant::now());
        Ok(Self {
            backlog: CommandBacklog::new(0),
            own,
            tenants,
            durable: Arc::new(DurableQueues::new(queues, stored.block, journal.clone())),
            is_complete: false,
            running: JoinSet::new(),
            stops: BTreeMap::new(),
            listeners: BTreeMap::new(),
        })
    }

    /// Notes that the commands may reflect the chain up to a block.
    pub(super) fn see_block(&self, number: u64) {
        self.durable.block.fetch_max(number, Ordering::SeqCst);
    }

    /// Returns whether the open commands should be listed, given the node's latest block.
    pub(super) fn needs_listing(&self, head: u64) -> bool {
        (!self.is_complete || self.backlog.needs_listing()) && head >= self.durable.block.load(Ordering::SeqCst)
    }

    /// Suspends the commands, and returns an empty backlog for [`Self::finish_listing`]. Returns `None` if the node is
    /// behind the journal, because it would list finished commands as open.
    pub(super) fn begin_listing(&mut self, head: u64) -> Option<CommandBacklog> {
        self.is_complete = false;
        let journal = self.durable.block.load(Ordering::SeqCst);
        if head < journal {
            tracing::warn!(head, journal, "commands wait until the node reaches the journal's block");
            return None;
        }
        Some(CommandBacklog::new(COMMANDS_MAX / self.tenants.max(1)))
    }

    /// Resumes with the commands that were listed. `open` has the IDs of all open requests.
    pub(super) fn finish_listing(&mut self, backlog: CommandBacklog, open: &BTreeSet<U256>) {
        let (mut queues, now) = (self.durable.queues.lock(), Instant::now());
        queues.retain(open, now);
        // The thing of such a request has been transferred or retired.
        for (request, _) in self.backlog.iter().filter(|(request, _)| backlog.get(request.request_id).is_none()) {
            queues.close(request.request_id, false, now);
        }
        backlog.iter().for_each(|(request, tenant)| queues.insert(request::command(request, tenant, self.own), now));
        (self.backlog, self.is_complete) = (backlog, true);
    }

    /// Adds a new command.
    pub(super) fn admit(&mut self, request: ThingRequest, tenant: Tenant) {
        let command = request::command(&request, tenant, self.own);
        if self.is_complete {
            self.backlog.insert(request, tenant);
        }
        if self.backlog.get(command.id).is_some() {
            self.durable.queues.lock().insert(command, Instant::now());
        }
    }

    /// Notes that a claim has won. `submitted` is the time of its submission, if it is this process's claim.
    pub(super) fn claimed(&self, id: U256, submitted: Option<Instant>) {
        self.durable.queues.lock().claimed(id, submitted, Instant::now());
    }

    /// Notes that a request is closed, and stops its attempt. Returns its tenant if it was an open command.
    pub(super) fn close(&mut self, id: U256, is_reported: bool) -> Option<Tenant> {
        self.durable.queues.lock().close(id, is_reported, Instant::now());
        self.stops.remove(&id);
        self.backlog.remove(id)
    }

    /// Makes a submission due again.
    pub(super) fn defer(&self, id: U256) {
        self.durable.queues.lock().defer(id);
    }

    /// Returns the number of running attempts.
    pub(super) fn attempts(&self) -> usize {
        self.running.len()
    }

    /// Waits until an attempt has ended. Returns `None` at once if none is running.
    pub(super) async fn attempt_ended(&mut self) -> Option<()> {
        self.running.join_next().await.map(drop)
    }

    /// Starts and stops attempts. Returns the transactions that are due, once the journal has what they depend on.
    pub(super) async fn advance(
        &mut self,
        context: &AttemptContext,
        usage: &Usage,
    ) -> Result<Vec<(U256, Submission)>, JournalError> {
        while self.running.try_join_next().is_some() {}
        self.stops.retain(|_, stop| !stop.is_closed());
        let (mut permits, mut submissions) = (BTreeMap::new(), Vec::new());
        if !self.is_complete {
            return Ok(submissions);
        }
        let steps = self.durable.queues.lock().poll(moment(context.clock), |id, tenant, number| {
            let permit = usage.start_attempt(tenant, number).filter(|_| usage.has_budget(tenant));
            permit.map(|permit| permits.insert(id, (number, permit))).is_some()
        });
        for (id, step) in steps {
            match step {
                Step::Start => {
                    if let Some((number, permit)) = permits.remove(&id) {
                        self.start(id, number, permit, context.clone());
                    }
                }
                Step::Stop => drop(self.stops.remove(&id)),
                Step::Claim => submissions.push((id, Submission::Claim)),
                Step::Report(verdict) => submissions.push((id, Submission::Report(verdict))),
            }
        }
        self.durable.save().await?;
        Ok(submissions)
    }

    fn start(&mut self, id: U256, number: u32, _permit: AttemptPermit, context: AttemptContext) {
        let Some((request, tenant)) = self.backlog.get(id) else { return };
        let AttemptContext { chain, clock, bindings, ownership, status } = context;
        let (request, durable, (stop, stopped)) = (request.clone(), self.durable.clone(), oneshot::channel());
        let handover = Handover::through(CommandGate {
            id,
            deadline_ms: request.deadline.to::<u64>().saturating_mul(1_000),
            clock,
            durable: durable.clone(),
            listeners: self.listeners.entry(tenant).or_insert_with(|| gate::listeners(self.tenants)).clone(),
            occupancy: Occupancy::Attempt { _permit }.into(),
        });
        let left_ms = request::command(&request, tenant, self.own).cutoff_ms.saturating_sub(moment(clock).unix_ms);
        let cutoff = tokio::time::sleep(Duration::from_millis(left_ms));
        self.stops.insert(id, stop);
        self.running.spawn(async move {
            let work = Box::pin(async {
                match ownership.authorize(&chain, &request, tenant).await? {
                    Ok(served) => attempt(&chain, &bindings, &request, &served, None, handover.clone()).await,
                    Err(failure) => Ok(failure.into()),
                }
            });
            let outcome = tokio::select! {
                biased;
                _ = stopped => None,
                () = cutoff => None,
                outcome = work => outcome
                    .inspect_err(|error| tracing::warn!(request = %id, %error, "attempt interrupted by a node error"))
                    .ok(),
            };
            let (stage, now) = (handover.stage(), moment(clock));
            durable.queues.lock().end_attempt(id, gate::ending(stage, outcome.as_ref(), now.unix_ms), now);
            if let Some(outcome) = outcome.filter(|outcome| outcome.reason != WITHHELD) {
                let (code, reason) = (outcome.code, outcome.reason);
                count_attempt(code);
                if code != 0 {
                    tracing::info!(request = %id, attempt = number, code, ?stage, reason, "attempt failed");
                    status.failed(AttemptFailure { request_id: id, attempt: number, code, reason });
                }
            }
            // The service loop may be waiting for its node. The journal reports its own failures.
            let _ = durable.save().await;
        });
    }
}

#[cfg(test)]
mod tests;
