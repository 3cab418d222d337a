//! The service loop. A [`Session`] lasts until a call to the node fails, and [`ServiceState`] holds the state that
//! outlives it.
mod blocks;
mod duplicates;
mod fleets;
mod messages;
mod sending;
mod signatures;
mod tenants;

use super::{
    admission::{AttemptSlots, EvictedJobs, Jobs},
    attempt::{AttemptOutcome, attempt},
    chain::{Chain, ChainHead, RequestOperation},
    clock::{ChainClock, host_seconds},
    funds::FundsMonitor,
    job::{JobAction, JobTime},
    keys::KeyCache,
    limits::{BUSY_POLL, IDLE, INCOMING_MAX, LINGER, LIST_INTERVAL, LOOP_INTERVAL_MIN, NODE_RETRY},
    mailbox::{Mailboxes, MessageKey},
    message_cache::{CachedMessage, MessageCache},
    node::NodeRpc,
    ownership::{OwnedThing, Ownership},
    rejections::RejectionLog,
    response::{GatewayResponse, ResponseBody},
    status::{AttemptFailure, StatusBoard, count_attempt},
    subscriptions::{SubscriptionEvents, SubscriptionManager},
    transactions::Transactions,
    usage::{AttemptPermit, Usage},
};
use crate::{Bindings, GatewayError, Tenant};
use alloy_primitives::{Address, B256, U256};
use alloy_signer_local::PrivateKeySigner;
use fleets::Fleets;
use messages::MessageGas;
use signatures::SignedMessage;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// The maximum number of requests per `pervade_getResponses` call.
const RESPONSES_PAGE: usize = 256;

/// The purpose of one of the gateway's transactions.
#[derive(Debug)]
enum TransactionPurpose {
    Report,
    Custody,
    Enroll,
    Publish(Tenant, Vec<MessageKey>),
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
    jobs: Jobs,
    evicted: EvictedJobs,
    running: JoinSet<FinishedAttempt>,
    subscriptions: SubscriptionManager,
    events: SubscriptionEvents,
    /// The messages whose signatures have not been checked yet.
    signed: VecDeque<SignedMessage>,
    /// The messages whose signatures do not match the known key of their thing.
    unverified: VecDeque<SignedMessage>,
    mailbox: Mailboxes,
    rejections: RejectionLog,
    message_cache: MessageCache,
    fleets: Fleets,
    /// The last sequence number of an attested message. It tracks the time in microseconds, so numbers are not reused
    /// after a restart.
    last_number: u64,
    funds: FundsMonitor,
    ownership: Ownership,
    usage: Usage,
}

impl ServiceState {
    pub(super) fn new(bindings: Arc<Bindings>, own: Address, status: StatusBoard) -> Self {
        let ownership = Ownership::new(bindings.tenants().clone());
        let (subscriptions, events) = SubscriptionManager::new(own, bindings.clone(), ownership.clone(), status);
        Self {
            own,
            ownership,
            usage: Usage::new(bindings.tenants(), Instant::now()),
            bindings,
            jobs: Jobs::new(),
            evicted: EvictedJobs::default(),
            running: JoinSet::new(),
            subscriptions,
            events,
            signed: VecDeque::new(),
            unverified: VecDeque::new(),
            mailbox: Mailboxes::default(),
            rejections: RejectionLog::default(),
            message_cache: MessageCache::default(),
            fleets: Fleets::default(),
            last_number: 0,
            funds: FundsMonitor::default(),
        }
    }
}

/// The state of one uninterrupted period of communication with the node.
pub(super) struct Session {
    chain: Chain,
    key: PrivateKeySigner,
    transactions: Transactions<TransactionPurpose>,
    status: StatusBoard,
    started: Instant,
    head: ChainHead,
    clock: ChainClock,
    /// The number of the last processed block.
    processed_block: u64,
    /// Whether some open requests have no job. They are paged through until there is enough capacity to list them all
    /// again.
    has_more: bool,
    /// The time at which the last page was fetched, and the cursor of the next page.
    listed: (Instant, Option<U256>),
    message_gas: BTreeMap<Tenant, MessageGas>,
    keys: KeyCache,
    /// The latest block when the session started.
    opened_at: u64,
    /// A cache of the block in which this gateway last attested for each thing before the session started.
    last_attested: BTreeMap<B256, u64>,
}

impl Session {
    /// Starts a session by loading the chain head, the account's nonces and the open requests.
    pub(super) async fn open(
        node: Arc<dyn NodeRpc>,
        key: PrivateKeySigner,
        status: StatusBoard,
        state: &mut ServiceState,
    ) -> Result<Self, GatewayError> {
        let chain = Chain::open(node).await?;
        let head = chain.head().await?;
        let transactions = Transactions::open(&chain, &head, key.clone()).await?;
        let now = Instant::now();
        let mut session = Self {
            chain,
            key,
            transactions,
            status,
            started: now,
            head,
            clock: ChainClock::new(head.timestamp.to(), host_seconds(), now),
            processed_block: head.number.to(),
            has_more: false,
            listed: (now, None),
            message_gas: BTreeMap::new(),
            keys: KeyCache::default(),
            opened_at: head.number.to(),
            last_attested: BTreeMap::new(),
        };
        session.list_requests(state).await?;
        // Blocks since the previous session are skipped, so query the current state instead.
        state.mailbox.recheck_all(now);
        state.fleets.forget();
        state.subscriptions.scan_all(session.chain.clone());
        session.status.update(|status| {
            status.problem.clear();
            status.head = session.processed_block;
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
        let (mut ended, mut arrived) = (Vec::new(), Vec::new());
        let capacity = state
            .mailbox
            .capacity()
            .saturating_sub(state.fleets.len())
            .min(INCOMING_MAX)
            .saturating_sub(state.signed.len());
        let delay = match self.transactions.waiting() {
            _ if !state.signed.is_empty() || state.fleets.has_work() => Duration::ZERO,
            0 => IDLE,
            _ => BUSY_POLL,
        };
        tokio::select! {
            () = self.chain.wait_for_activity() => {}
            () = tokio::time::sleep(delay) => {}
            Some(done) = state.running.join_next() => ended.push(done),
            Some(message) = state.events.arrivals.recv(), if capacity > 0 => arrived.push(message),
            Some((id, thing)) = state.events.looked_up.recv() => self.on_looked_up(state, id, thing),
        }
        // Wait briefly, so that a burst of events is handled in one iteration.
        tokio::time::sleep(LOOP_INTERVAL_MIN).await;
        while let Some(done) = state.running.try_join_next() {
            ended.push(done);
        }
        while let Ok((id, thing)) = state.events.looked_up.try_recv() {
            self.on_looked_up(state, id, thing);
        }
        while arrived.len() < capacity
            && let Ok(message) = state.events.arrivals.try_recv()
        {
            arrived.push(message);
        }
        state.usage.renew(Instant::now());
        self.receive(state, arrived).await;
        self.process_fleet_messages(state).await?;
        for done in ended {
            self.attempt_ended(state, done);
        }
        if self.chain.head_number().await? != self.head.number {
            self.head = self.chain.head().await?;
            if self.clock.see(self.head.timestamp.to(), Instant::now()) {
                // The clock was ahead, so requests may have been dropped as expired by mistake.
                self.has_more = true;
            }
            self.process_blocks(state).await?;
        }
        self.collect_responses(state).await?;
        self.run_jobs(state).await?;
        self.publish(state, if self.transactions.waiting() > 0 { LINGER } else { Duration::ZERO }).await?;
        self.update_status(state);
        Ok(())
    }

    fn now(&self) -> JobTime {
        let own = Instant::now();
        JobTime { chain: self.clock.seconds(own), own }
    }

    /// Loads all open requests. This runs at startup and whenever there are too many changes to process from logs.
    async fn list_requests(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let (mut open, mut cursor) = (BTreeSet::new(), None);
        self.has_more = false;
        loop {
            let (page, next) = self.chain.open_requests(state.own, cursor).await?;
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
        Ok(())
    }

    /// Fetches one page of open requests and readmits the evicted ones that are due.
    async fn list_page(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let (now, own) = (self.now(), state.own);
        let (last, cursor) = self.listed;
        if now.own.saturating_duration_since(last) < LIST_INTERVAL {
            return Ok(());
        }
        let (page, next) = self.chain.open_requests(own, cursor).await?;
        self.listed = (now.own, next);
        let (open, tenants) = self.served_requests(state, page).await?;
        state.evicted.readmit(&mut state.jobs, open.into_iter(), own, now);
        state.assign_tenants(&tenants);
        Ok(())
    }

    /// Collects the responses of other gateways.
    async fn collect_responses(&mut self, state: &mut ServiceState) -> Result<(), GatewayError> {
        let request_ids: Vec<_> =
            state.jobs.values().filter(|job| job.needs_responses()).map(|job| job.request.request_id).collect();
        let now_ms = self.now().chain.saturating_mul(1_000);
        for page in request_ids.chunks(RESPONSES_PAGE) {
            for message in self.chain.responses(page).await? {
                let Some(response) =
                    GatewayResponse::decode(&message).filter(|response| response.is_acceptable(now_ms))
                else {
                    continue;
                };
                let Some(job) = state.jobs.get_mut(&response.request) else { continue };
                if let Some(gateway) = response.signer(self.chain.id).filter(|gateway| *gateway != state.own) {
                    job.record_response(gateway, response);
                }
            }
        }
        Ok(())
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
        let is_plain_read = request.operation == RequestOperation::ReadProperty
            && request.input.is_empty()
            && request.provider.is_none()
            && !request.aggregation.is_device_signed();
        let is_current = |cached: &&CachedMessage| {
            is_plain_read && cached.feed.is_some_and(|feed| state.subscriptions.is_current_version(feed))
        };
        let cached =
            state.message_cache.get(&(request.thing, request.affordance.as_str().into())).filter(is_current).cloned();
        state.running.spawn(async move {
            let _permit = permit;
            let outcome = match ownership.authorize(&chain, &request, tenant).await {
                Ok(Ok(served)) => Box::pin(attempt(&chain, &bindings, &request, &served, cached)).await,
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
                observed_at_ms = state.message_cache.put(property, CachedMessage { at_ms: observed_at_ms, ..cached });
            }
        }
        job.attempt_done(attempt, &outcome, |code, result| {
            GatewayResponse::sign(
                &self.key,
                self.chain.id,
                ResponseBody { request, attempt, code, result, observed_at_ms },
            )
        });
    }

    fn update_status(&self, state: &ServiceState) {
        self.status.set_tenants(state.tenant_statuses());
        self.status.update(|status| {
            status.lookups = state.subscriptions.lookups();
            status.head = self.processed_block;
            status.open_requests = state.jobs.len();
            status.attempts = state.running.len();
            status.transactions = self.transactions.waiting();
            status.subscriptions = state.subscriptions.len();
            status.messages =
                [state.mailbox.len(), state.signed.len(), state.unverified.len(), state.fleets.len()].iter().sum();
        });
    }
}

#[cfg(test)]
mod tests;
