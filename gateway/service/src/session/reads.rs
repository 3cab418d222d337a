//! Runs a job for each open read: makes its attempts, exchanges responses with other gateways, and reports the result.
use super::{
    SessionContext,
    sender::TransactionSender,
    tenants::{note_if_held_back, served_requests},
};
use crate::{
    GatewayError,
    admission::{EvictedJobs, Jobs},
    aggregation::Report,
    attempt::{AttemptOutcome, attempt},
    chain::{RequestStatus, ThingRequest, is_command},
    content::drop_proven,
    job::JobAction,
    limits::{JOBS_MAX, LIST_INTERVAL, NODE_RETRY},
    message_cache::{CachedMessage, MessageCache},
    ownership::authorize,
    response::GatewayResponse,
    status::{AttemptFailure, count_attempt},
    subscriptions::SubscriptionManager,
    usage::AttemptPermit,
};
use alloy_primitives::{Bytes, U256};
use parking_lot::Mutex;
use pervade_bindings::Tenant;
use pervade_link::{RelayMessage, ToNode};
use std::{collections::BTreeSet, sync::Arc, time::Instant};
use tokio::task::{JoinError, JoinSet};

/// The maximum number of requests per `pervade_getResponses` call.
const RESPONSES_PAGE: usize = 256;

/// A finished attempt.
struct FinishedAttempt {
    request: U256,
    attempt: u32,
    outcome: Result<AttemptOutcome, GatewayError>,
}

/// The open reads that this gateway serves.
pub(super) struct Reads {
    jobs: Jobs,
    evicted: EvictedJobs,
    running: JoinSet<FinishedAttempt>,
    /// The attempts that have left `running`, but have not been passed to their jobs yet.
    ended: Vec<Result<FinishedAttempt, JoinError>>,
    message_cache: Arc<Mutex<MessageCache>>,
    /// Whether some open requests have no job. They are paged through until there is enough capacity to list them all
    /// again.
    pub(super) has_more: bool,
    /// The time at which the last page was fetched, and the cursor of the next page.
    listed: (Instant, Option<U256>),
}

impl Reads {
    pub(super) fn new(message_cache: Arc<Mutex<MessageCache>>) -> Self {
        let jobs = Jobs::new();
        let evicted = EvictedJobs::default();
        let running = JoinSet::new();
        Self {
            jobs,
            evicted,
            running,
            ended: Vec::new(),
            message_cache,
            has_more: false,
            listed: (Instant::now(), None),
        }
    }

    /// Prepares for a new session, which starts with the first page.
    pub(super) fn restart(&mut self) {
        self.has_more = false;
        self.listed = (Instant::now(), None);
    }

    /// Returns the number of jobs.
    pub(super) fn open_requests(&self) -> usize {
        self.jobs.len()
    }

    /// Returns the number of running attempts.
    pub(super) fn attempts(&self) -> usize {
        self.running.len()
    }

    /// Admits those of `requests` that this gateway serves.
    pub(super) async fn admit(
        &mut self,
        context: &SessionContext,
        requests: Vec<ThingRequest>,
    ) -> Result<(), GatewayError> {
        let requests = served_requests(context, &self.jobs, requests).await?;
        let now = context.now();
        for request in requests {
            self.has_more |= !self.evicted.admit(&mut self.jobs, request, context.own, now);
        }
        Ok(())
    }

    /// Records that a gateway has taken custody of a request.
    pub(super) fn claimed(&mut self, id: U256) {
        if let Some(job) = self.jobs.get_mut(&id) {
            job.request.status = RequestStatus::Queued;
        }
    }

    /// Forgets a request that has been closed. Returns its tenant if it had a job.
    pub(super) fn close(&mut self, id: U256) -> Option<Tenant> {
        self.evicted.forget(id);
        self.jobs.remove(&id).map(|job| job.tenant)
    }

    /// Loads all open reads. This runs at startup and whenever there are too many changes to process from logs.
    pub(super) async fn list(&mut self, context: &SessionContext) -> Result<(), GatewayError> {
        let mut open = BTreeSet::new();
        let mut cursor = None;
        self.has_more = false;
        loop {
            let (mut page, next) = context.chain.open_requests(context.own, cursor).await?;
            page.retain(|request| !is_command(request));
            open.extend(page.iter().map(|request| request.request_id));
            self.admit(context, page).await?;
            cursor = next;
            if cursor.is_none() || self.has_more {
                break;
            }
        }
        if !self.has_more {
            self.jobs.retain(|id, _| open.contains(id));
        }
        self.list_responses(context).await
    }

    /// Looks for the open requests that have no job, if there are any.
    pub(super) async fn list_more(&mut self, context: &SessionContext) -> Result<(), GatewayError> {
        match self.has_more {
            true if self.jobs.len() < JOBS_MAX / 2 => self.list(context).await,
            true => self.list_page(context).await,
            false => Ok(()),
        }
    }

    /// Fetches one page of open requests and readmits the evicted ones that are due.
    async fn list_page(&mut self, context: &SessionContext) -> Result<(), GatewayError> {
        let now = context.now();
        let own = context.own;
        let (last, cursor) = self.listed;
        if now.own.saturating_duration_since(last) < LIST_INTERVAL {
            return Ok(());
        }
        let (mut page, next) = context.chain.open_requests(own, cursor).await?;
        page.retain(|request| !is_command(request));
        self.listed = (now.own, next);
        let open = served_requests(context, &self.jobs, page).await?;
        self.evicted.readmit(&mut self.jobs, open, own, now);
        self.list_responses(context).await
    }

    /// Loads the responses that other gateways have sent before the jobs were listed.
    async fn list_responses(&mut self, context: &SessionContext) -> Result<(), GatewayError> {
        let request_ids: Vec<_> =
            self.jobs.values().filter(|job| job.needs_responses()).map(|job| job.request.request_id).collect();
        for page in request_ids.chunks(RESPONSES_PAGE) {
            self.record_responses(context, &context.chain.responses(page).await?);
        }
        Ok(())
    }

    /// Passes the responses of other gateways to their jobs.
    pub(super) fn record_responses(&mut self, context: &SessionContext, messages: &[Bytes]) {
        let now_ms = context.now().chain.saturating_mul(1_000);
        for response in messages.iter().filter_map(|message| GatewayResponse::decode(message)) {
            if let Some(job) = self.jobs.get_mut(&response.request)
                && job.request.request_hash == response.request_hash
                && response.is_acceptable(now_ms)
                && let Some(gateway) = response.signer(context.chain.domain).filter(|gateway| *gateway != context.own)
            {
                job.record_response(gateway, response);
            }
        }
    }

    /// Removes the jobs whose deadline has passed, and performs the due actions of the others.
    pub(super) async fn run(
        &mut self,
        context: &SessionContext,
        sender: &mut TransactionSender,
        subscriptions: &SubscriptionManager,
    ) -> Result<(), GatewayError> {
        let now = context.now();
        let usage = &sender.spending.usage;
        for (id, job) in self.jobs.extract_if(.., |_, job| job.is_over(now)) {
            note_if_held_back(&context.status, usage, id, job.tenant);
        }
        let mut all = Vec::new();
        for (id, job) in &mut self.jobs {
            let tenant = job.tenant;
            for action in job.actions(now, |attempt| usage.may_attempt(tenant, attempt)) {
                let mut permit = None;
                if let JobAction::Attempt(attempt) = &action {
                    permit = usage.start_attempt(tenant, *attempt);
                }
                all.push((*id, action, permit));
            }
        }
        for (id, action, permit) in all {
            match action {
                JobAction::Attempt(attempt) => self.start_attempt(context, subscriptions, id, attempt, permit),
                JobAction::Broadcast(response) => {
                    context.chain.notify(ToNode::Relay(RelayMessage::Response(response.encode()))).await?;
                }
                JobAction::Report(report) => self.report(context, sender, id, report).await?,
                JobAction::Custody => self.take_custody(context, sender, id).await?,
            }
        }
        Ok(())
    }

    async fn report(
        &mut self,
        context: &SessionContext,
        sender: &mut TransactionSender,
        id: U256,
        report: Report,
    ) -> Result<(), GatewayError> {
        let Some(job) = self.jobs.get_mut(&id) else { return Ok(()) };
        if !sender.may_send_for_request(job.tenant) || sender.is_proving(&job.segments) {
            job.defer_report();
            return Ok(());
        }
        drop_proven(&context.chain, &mut job.segments).await?;
        if !job.segments.is_empty() {
            job.segments_sent();
            return sender.send_segments(context, id, job.tenant, &job.segments).await;
        }
        sender.send_report(context, &job.request, job.tenant, report).await
    }

    async fn take_custody(
        &mut self,
        context: &SessionContext,
        sender: &mut TransactionSender,
        id: U256,
    ) -> Result<(), GatewayError> {
        let Some(job) = self.jobs.get_mut(&id) else { return Ok(()) };
        if !sender.may_send_for_request(job.tenant) {
            job.defer_custody();
            return Ok(());
        }
        sender.send_custody(context, &job.request, job.tenant).await
    }

    fn start_attempt(
        &mut self,
        context: &SessionContext,
        subscriptions: &SubscriptionManager,
        id: U256,
        number: u32,
        permit: Option<AttemptPermit>,
    ) {
        let Some(job) = self.jobs.get(&id) else { return };
        let chain = context.chain.clone();
        let bindings = context.bindings.clone();
        let request = job.request.clone();
        let tenant = job.tenant;
        let is_plain_read =
            request.input.is_empty() && request.provider.is_none() && !request.aggregation.is_device_signed();
        let is_current = |cached: &&CachedMessage| {
            is_plain_read && cached.feed.is_some_and(|feed| subscriptions.is_current_version(feed))
        };
        let property = (request.thing, request.affordance.as_str().into());
        let cached = self.message_cache.lock().get(&property).filter(is_current).cloned();
        self.running.spawn(async move {
            let _permit = permit;
            let outcome = match authorize(&chain, bindings.tenants(), &request, tenant).await {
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

    /// Waits until an attempt ends, or returns `None` if none is running. It is cancel safe.
    pub(super) async fn wait_for_attempt(&mut self) -> Option<()> {
        self.ended.push(self.running.join_next().await?);
        Some(())
    }

    /// Passes the outcomes of the attempts that have ended to their jobs.
    pub(super) fn finish_attempts(&mut self, context: &mut SessionContext) {
        while let Some(done) = self.running.try_join_next() {
            self.ended.push(done);
        }
        for done in std::mem::take(&mut self.ended) {
            self.finish_attempt(context, done);
        }
    }

    fn finish_attempt(&mut self, context: &mut SessionContext, done: Result<FinishedAttempt, JoinError>) {
        let FinishedAttempt { request, attempt, outcome } = match done {
            Ok(ended) => ended,
            Err(error) => {
                tracing::error!(%error, "attempt task failed");
                return;
            }
        };
        let Some(job) = self.jobs.get_mut(&request) else { return };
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
            let code = outcome.code;
            let reason = outcome.reason.clone();
            context.status.failed(AttemptFailure { request_id: request, attempt, code, reason });
        }

        let mut observed_at_ms = context.clock.milliseconds(Instant::now());
        if let Some(cached) = outcome.cached.clone() {
            observed_at_ms = observed_at_ms.min(cached.at_ms);
            if cached.feed.is_none() {
                let property = (job.request.thing, job.request.affordance.as_str().into());
                observed_at_ms =
                    self.message_cache.lock().put(property, CachedMessage { at_ms: observed_at_ms, ..cached });
            }
        }

        if let Some(wait) = outcome.retry_after {
            job.postpone(wait, context.now());
        }
        let request_hash = job.request.request_hash;
        job.attempt_done(attempt, &outcome, |code, result| {
            let response = GatewayResponse {
                request,
                request_hash,
                attempt,
                code,
                result,
                observed_at_ms,
                signature: Bytes::new(),
            };
            response.sign(&context.key, context.chain.domain)
        });
    }
}
