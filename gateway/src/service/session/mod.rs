//! The service loop. A [`Session`] lasts until a call to the node fails, and [`ServiceState`] holds the state that
//! outlives it.
mod blocks;
mod commands;
mod fleet_commands;
mod fleets;
mod instances;
mod private;
mod sending;
mod streams;
mod tenants;
mod updates;

use super::{
    admission::{AttemptSlots, EvictedJobs, Jobs},
    attempt::{AttemptOutcome, attempt},
    chain::{Chain, ChainHead, is_command},
    clock::{ChainClock, host_seconds},
    commands::Commands,
    diagnosis::Diagnoser,
    funds::FundsMonitor,
    intake::Destinations,
    job::{JobAction, JobTime},
    keys::KeyCache,
    limits::{IDLE, LIST_INTERVAL, LOOP_INTERVAL_MIN, NODE_RETRY, RESTORE_CHECKS_MAX},
    link::{Link, Mirror},
    message_cache::{CachedMessage, MessageCache},
    node::NodeRpc,
    ownership::Ownership,
    private::PrivateStreams,
    publisher::BatchId,
    response::{GatewayResponse, ResponseBody},
    status::{AttemptFailure, StatusBoard, count_attempt},
    subscriptions::{LookedUp, SubscriptionManager},
    transactions::Transactions,
    usage::{AttemptPermit, Usage},
};
use crate::{
    Bindings, GatewayError,
    journal::{Journal, JournalError},
};
use alloy_primitives::{Address, U256};
use alloy_signer_local::PrivateKeySigner;
use fleets::Fleets;
use parking_lot::Mutex;
use std::{collections::BTreeSet, sync::Arc, time::Instant};
use streams::Streams;
use tokio::task::JoinSet;

/// The purpose of one of the gateway's transactions.
#[derive(Debug)]
enum TransactionPurpose {
    Report,
    /// A claim of custody, with the time at which it was submitted.
    Custody(Instant),
    /// A batch of messages.
    Ingest(BatchId),
}

/// A finished attempt.
struct FinishedAttempt {
    request: U256,
    attempt: u32,
    outcome: Result<AttemptOutcome, GatewayError>,
}

/// The state that survives node errors: jobs, running attempts, subscriptions and queued messages.
pub(super) struct ServiceState {
    own: Address,
    bindings: Arc<Bindings>,
    /// The commands, once their records have been read from the journal.
    commands: Option<Commands>,
    /// The time at which the publisher found the last restore that the commands reflect.
    known_restore_ms: Option<u64>,
    jobs: Jobs,
    evicted: EvictedJobs,
    running: JoinSet<FinishedAttempt>,
    pub(super) subscriptions: SubscriptionManager,
    looked_up: LookedUp,
    journal: Journal,
    message_cache: Arc<Mutex<MessageCache>>,
    fleets: Fleets,
    private: PrivateStreams,
    funds: FundsMonitor,
    ownership: Ownership,
    usage: Usage,
    sent: sending::SentHistory,
}

impl ServiceState {
    pub(super) fn new(bindings: Arc<Bindings>, own: Address, journal: Journal, status: StatusBoard) -> Self {
        journal.set_tenants(bindings.tenants().limits().len());
        let ownership = Ownership::new(bindings.tenants().clone());
        let destinations = Destinations::new(journal.clone(), status);
        let message_cache = destinations.cache.clone();
        let (subscriptions, looked_up) =
            SubscriptionManager::new(own, bindings.clone(), ownership.clone(), destinations);
        Self {
            own,
            ownership,
            usage: Usage::new(bindings.tenants(), Instant::now()),
            bindings,
            commands: None,
            known_restore_ms: None,
            jobs: Jobs::new(),
            evicted: EvictedJobs::default(),
            running: JoinSet::new(),
            subscriptions,
            looked_up,
            journal,
            message_cache,
            fleets: Fleets::default(),
            private: PrivateStreams::default(),
            funds: FundsMonitor::default(),
            sent: sending::SentHistory::new(),
        }
    }
}

/// The state of one uninterrupted period of communication with the node.
pub(super) struct Session {
    chain: Chain,
    key: PrivateKeySigner,
    transactions: Transactions<TransactionPurpose>,
    status: StatusBoard,
    diagnoser: Diagnoser,
    head: ChainHead,
    clock: ChainClock,
    /// The number of the last processed block.
    processed_block: u64,
    /// Whether some open requests have no job. They are paged through until there is enough capacity to list them all
    /// again.
    has_more: bool,
    /// The time at which the last page was fetched, and the cursor of the next page.
    listed: (Instant, Option<U256>),
    /// The number of iterations for which commands may still wait for the publisher to catch up.
    restore_checks: u8,
    keys: KeyCache,
    streams: Streams,
    following: updates::Following,
}

impl Session {
    /// Starts a session by loading the chain head, the account's nonces and the open requests.
    pub(super) async fn open(
        node: Arc<dyn NodeRpc>,
        key: PrivateKeySigner,
        status: StatusBoard,
        state: &mut ServiceState,
    ) -> Result<Self, GatewayError> {
        let chain = Chain::open(node.clone()).await?;
        state.journal.bind(chain.domain.genesis_hash).await?;
        // The lists below cover the blocks so far.
        let first = chain.pushed(Mirror::take_update)?.map(|update| update.head);
        let head = match &first {
            Some(head) => head.into(),
            None => chain.head().await?,
        };
        state.journal.see_node(head.timestamp.to(), node.link().and_then(Link::node_seconds));
        let transactions = Transactions::open(&chain, &head, key.clone(), state.bindings.fees()).await?;
        let now = Instant::now();
        let mut session = Self {
            diagnoser: Diagnoser::start(chain.clone(), status.clone()),
            chain,
            key,
            transactions,
            status,
            head,
            clock: ChainClock::new(head.timestamp.to(), host_seconds(), now),
            processed_block: head.number.to(),
            has_more: false,
            listed: (now, None),
            restore_checks: RESTORE_CHECKS_MAX,
            keys: KeyCache::default(),
            streams: Streams::default(),
            following: updates::Following::default(),
        };
        if let Some(head) = &first {
            session.see_account(state, head);
        }
        session.open_private(state);
        // A new journal must follow the chain from before its first message.
        unless_disk_failed(session.open_publisher(state).await)?;
        session.list_requests(state).await?;
        unless_disk_failed(session.list_commands(state).await)?;
        // Blocks since the previous session are skipped, so query the current state instead.
        state.fleets.forget();
        state.subscriptions.scan_all(session.chain.clone(), state.private.ids());
        session.status.update(|status| {
            status.problem.clear();
            (status.head, status.lookups) = (session.processed_block, state.subscriptions.lookups());
        });
        Ok(session)
    }

    /// Runs until a call to the node fails and returns that error.
    pub(super) async fn run(mut self, state: &mut ServiceState) -> GatewayError {
        loop {
            if let Err(error) = self.step(state).await {
                return error;
            }
        }
    }

    /// Waits for an event and then runs one iteration of the service loop.
    pub(super) async fn step(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let (mut ended, delay) = (Vec::new(), IDLE.min(self.streams.delay()));
        let is_healthy = state.journal.summary().failure.is_none();
        tokio::select! {
            () = self.chain.wait_for_activity() => {}
            () = tokio::time::sleep(delay) => {}
            Some(done) = state.running.join_next() => ended.push(done),
            Some(()) = async { state.commands.as_mut()?.attempt_ended().await } => {}
            () = state.journal.wait_for_entry_after(state.fleets.checked_until()), if is_healthy => {}
            () = state.journal.wait_for_urgent() => self.streams.has_more = true,
            Some((id, lookup)) = state.looked_up.recv() => state.on_looked_up(id, lookup),
            Some(()) = self.streams.queries.wait() => {}
        }
        // Wait briefly, so that a burst of events is handled in one iteration.
        tokio::time::sleep(LOOP_INTERVAL_MIN).await;
        while let Some(done) = state.running.try_join_next() {
            ended.push(done);
        }
        while let Ok((id, lookup)) = state.looked_up.try_recv() {
            state.on_looked_up(id, lookup);
        }
        state.usage.renew(Instant::now());
        for done in ended {
            self.attempt_ended(state, done);
        }
        unless_disk_failed(self.check_entries(state).await)?;
        self.receive(state).await?;
        unless_disk_failed(self.run_commands(state).await)?;
        state.private.maintain(&state.journal);
        self.run_jobs(state).await?;
        unless_disk_failed(self.drive_streams(state).await)?;
        unless_disk_failed(state.subscriptions.save_assignments().await.map_err(GatewayError::from))?;
        self.update_status(state);
        Ok(())
    }

    fn now(&self) -> JobTime {
        let own = Instant::now();
        JobTime { chain: self.clock.seconds(own), own }
    }

    /// Loads all open reads. This runs at startup and whenever there are too many changes to process from logs.
    async fn list_requests(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let (mut open, mut cursor) = (BTreeSet::new(), None);
        self.has_more = false;
        loop {
            let (mut page, next) = self.chain.open_requests(state.own, cursor).await?;
            page.retain(|request| !is_command(request));
            open.extend(page.iter().map(|request| request.request_id));
            self.admit_requests(state, page).await?;
            cursor = next;
            if cursor.is_none() || self.has_more {
                break;
            }
        }
        if !self.has_more {
            state.jobs.retain(|id, _| open.contains(id));
        }
        self.list_responses(state).await
    }

    /// Fetches one page of open requests and readmits the evicted ones that are due.
    async fn list_page(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let (now, own) = (self.now(), state.own);
        let (last, cursor) = self.listed;
        if now.own.saturating_duration_since(last) < LIST_INTERVAL {
            return Ok(());
        }
        let (mut page, next) = self.chain.open_requests(own, cursor).await?;
        page.retain(|request| !is_command(request));
        self.listed = (now.own, next);
        let open = self.served_requests(state, page).await?;
        state.evicted.readmit(&mut state.jobs, open, own, now);
        self.list_responses(state).await
    }

    /// Performs the due actions of all jobs.
    async fn run_jobs(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let now = self.now();
        self.expire_jobs(state, now);
        let (mut all, mut slots) = (Vec::new(), AttemptSlots::new(state.running.len(), &state.jobs));
        for (id, job) in &mut state.jobs {
            let (tenant, usage) = (job.tenant, &state.usage);
            for action in job.actions(now, |attempt| slots.has_capacity(attempt) && usage.may_attempt(tenant, attempt))
            {
                let mut permit = None;
                if let JobAction::Attempt(attempt) = &action {
                    slots.acquire(*attempt);
                    permit = usage.start_attempt(tenant, *attempt);
                }
                all.push((*id, action, permit));
            }
        }
        for (id, action, permit) in all {
            match action {
                JobAction::Attempt(attempt) => self.start_attempt(state, id, attempt, permit),
                JobAction::Broadcast(response) => self.broadcast(&response).await?,
                JobAction::Report(report) => self.report(state, id, report).await?,
                JobAction::Custody => self.take_custody(state, id).await?,
            }
        }
        Ok(())
    }

    fn start_attempt(&self, state: &mut ServiceState, id: U256, number: u32, permit: Option<AttemptPermit>) {
        let Some(job) = state.jobs.get(&id) else { return };
        let (chain, bindings, request) = (self.chain.clone(), state.bindings.clone(), job.request.clone());
        let (ownership, tenant) = (state.ownership.clone(), job.tenant);
        let is_plain_read =
            request.input.is_empty() && request.provider.is_none() && !request.aggregation.is_device_signed();
        let is_current = |cached: &&CachedMessage| {
            is_plain_read && cached.feed.is_some_and(|feed| state.subscriptions.is_current_version(feed))
        };
        let property = (request.thing, request.affordance.as_str().into());
        let cached = state.message_cache.lock().get(&property).filter(is_current).cloned();
        state.running.spawn(async move {
            let _permit = permit;
            let outcome = match ownership.authorize(&chain, &request, tenant).await {
                Ok(Ok(served)) => {
                    Box::pin(attempt(&chain, &bindings, &request, &served, cached, Default::default())).await
                }
                Ok(Err(failure)) => Ok(failure.into()),
                Err(error) => Err(error),
            };
            if outcome.is_err() {
                // The attempt will be repeated. Delay it, because the node is busy or unreachable.
                tokio::time::sleep(NODE_RETRY).await;
            }
            FinishedAttempt { request: id, attempt: number, outcome }
        });
    }

    fn attempt_ended(&mut self, state: &mut ServiceState, done: Result<FinishedAttempt, tokio::task::JoinError>) {
        let FinishedAttempt { request, attempt, outcome } = match done {
            Ok(ended) => ended,
            Err(error) => {
                tracing::error!(%error, "attempt task failed");
                return;
            }
        };
        let Some(job) = state.jobs.get_mut(&request) else { return };
        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(error) => {
                tracing::warn!(%request, %error, "attempt interrupted by a node error");
                job.attempt_lost();
                return;
            }
        };
        count_attempt(outcome.code);
        if outcome.code != 0 {
            tracing::info!(%request, attempt, code = outcome.code, reason = outcome.reason, "attempt failed");
            let (code, reason) = (outcome.code, outcome.reason.clone());
            self.status.failed(AttemptFailure { request_id: request, attempt, code, reason });
        }
        let mut observed_at_ms = self.clock.milliseconds(Instant::now());
        if let Some(cached) = outcome.cached.clone() {
            observed_at_ms = observed_at_ms.min(cached.at_ms);
            if cached.feed.is_none() {
                let property = (job.request.thing, job.request.affordance.as_str().into());
                observed_at_ms =
                    state.message_cache.lock().put(property, CachedMessage { at_ms: observed_at_ms, ..cached });
            }
        }
        let request_hash = job.request.request_hash;
        job.attempt_done(attempt, &outcome, |code, result| {
            GatewayResponse::sign(
                &self.key,
                self.chain.domain,
                ResponseBody { request, request_hash, attempt, code, result, observed_at_ms },
            )
        });
    }

    fn update_status(&self, state: &ServiceState) {
        // The backlog is counted afterward, so that it includes all that has been received.
        let shared = state.subscriptions.shared();
        self.status.set_tenants(state.tenant_statuses());
        self.status.set_journal(&state.journal);
        // A lookup delivers its result before it stops being counted.
        let lookups = state.private.lookups().saturating_add(state.subscriptions.lookups());
        let private = state.private.statuses(&state.journal);
        self.status.update(|status| {
            (status.lookups, status.shared) = (lookups, shared);
            status.streams = self.streams.statuses.iter().cloned().chain(private).collect();
            status.head = self.processed_block;
            status.open_requests =
                state.jobs.len() + state.commands.as_ref().map_or(0, |all| all.backlog.iter().count());
            status.attempts = state.running.len() + state.commands.as_ref().map_or(0, Commands::attempts);
            status.transactions = self.transactions.waiting();
            status.subscriptions = state.subscriptions.len();
            let (version, supported) = (self.head.protocol_version(), pervade_client::PROTOCOL_VERSION);
            if std::mem::replace(&mut status.protocol_version, version) != version && version > supported {
                tracing::warn!(version, supported, "the chain has a newer protocol version; upgrade this gateway");
            }
        });
    }
}

/// Ignores a storage error of the journal, which reports and repairs it by itself. Reads do not need the journal,
/// so they are served in the meantime.
fn unless_disk_failed(result: Result<(), GatewayError>) -> Result<(), GatewayError> {
    match result {
        Err(GatewayError::Journal(JournalError::Storage(_))) => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests;
