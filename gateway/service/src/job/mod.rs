//! The state machine for one open read. It decides what the gateway does next and performs no I/O.
use super::{
    aggregation::{AggregationState, Report, Reporter, Responses, aggregate, proof},
    attempt::{AttemptOutcome, SelfProof},
    chain::{RequestStatus, ThingRequest},
    content::ContentSegment,
    limits::{REBROADCAST_INTERVAL, REPORT_RETRY_INTERVAL, TAKEOVER, WINDOW_SECONDS, WINDOW_SECONDS_LEFT_MIN},
    response::GatewayResponse,
    rotation::{self, AttemptWindow},
};
use alloy_primitives::{Address, Bytes};
use pervade_bindings::Tenant;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// A point in time, on both the chain's clock and the local one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct JobTime {
    /// The estimated block time in Unix seconds.
    pub(crate) chain: u64,
    /// The local monotonic time.
    pub(crate) own: Instant,
}

/// A step that the gateway must take for a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum JobAction {
    /// Start the attempt with this number.
    Attempt(u32),
    /// Broadcast this gateway's response to the other gateways.
    Broadcast(GatewayResponse),
    /// Send the report that settles the request.
    Report(Report),
    /// Take custody of the request because the device is offline.
    Custody,
}

/// The part of a job that outlives its eviction.
#[derive(Debug, Clone, Copy)]
pub(crate) struct JobProgress {
    /// The index of the last window in which this gateway made an attempt.
    window: u32,
    postponed_until: Option<u64>,
}

/// The gateway's state for one open request.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) request: ThingRequest,
    /// The tenant whose access, budget and share the request uses. It is set on admission.
    pub(crate) tenant: Tenant,
    /// The segments that the report waits for, in the order in which they are sent.
    pub(crate) segments: Vec<ContentSegment>,
    own: Address,
    responses: Responses,
    proved: Option<Report>,
    /// The number of unproven segments when some were last sent.
    unproven_before: Option<usize>,
    /// The index of the last window in which this gateway made an attempt.
    attempted: Option<u32>,
    /// The block time before which the device wants no retry, in Unix seconds.
    postponed_until: Option<u64>,
    running: bool,
    is_offline: bool,
    custody_taken: bool,
    last_broadcast: Option<Instant>,
    ready_since: Option<Instant>,
    reported: Option<Instant>,
    /// The number of reports sent. Since the request is still open, none of them has settled it.
    reports: u32,
}

impl Job {
    pub(crate) fn new(request: ThingRequest, own: Address) -> Self {
        Self {
            request,
            tenant: Tenant::Anyone,
            segments: Vec::new(),
            own,
            responses: Responses::new(),
            proved: None,
            unproven_before: None,
            attempted: None,
            postponed_until: None,
            running: false,
            is_offline: false,
            custody_taken: false,
            last_broadcast: None,
            ready_since: None,
            reported: None,
            reports: 0,
        }
    }

    /// Recreates the job of an evicted request.
    pub(crate) fn resume(request: ThingRequest, own: Address, progress: Option<JobProgress>) -> Self {
        let attempted = progress.map(|progress| progress.window);
        let postponed_until = progress.and_then(|progress| progress.postponed_until);
        Self { attempted, postponed_until, ..Self::new(request, own) }
    }

    /// Returns what [`Self::resume`] needs, if this gateway has made an attempt.
    pub(crate) fn progress(&self) -> Option<JobProgress> {
        Some(JobProgress { window: self.attempted?, postponed_until: self.postponed_until })
    }

    /// Returns whether the job can be evicted: its first attempt is over and it has nothing to broadcast or report.
    pub(crate) fn is_evictable(&self, now: JobTime) -> bool {
        let first_ends = self.request.created.to::<u64>().saturating_add(WINDOW_SECONDS);
        let is_new = self.attempted.is_none() && now.chain < first_ends;
        !is_new && !self.running && self.proved.is_none() && !self.responses.contains_key(&self.own)
    }

    /// Returns whether this gateway's next attempt is due.
    pub(crate) fn is_due(&self, now: JobTime) -> bool {
        self.window(now).is_some_and(|window| self.is_attempt_due(window, now))
    }

    /// Returns whether an attempt is running.
    pub(crate) fn is_running(&self) -> bool {
        self.running
    }

    /// Returns whether the job needs the responses of other gateways.
    pub(crate) fn needs_responses(&self) -> bool {
        self.request.gateways.len() > 1
    }

    /// Returns whether the request's deadline has passed.
    pub(crate) fn is_over(&self, now: JobTime) -> bool {
        now.chain > self.request.deadline.to::<u64>()
    }

    /// Records a gateway's response unless a later one is known. The caller must have verified that `gateway` signed
    /// it.
    pub(crate) fn record_response(&mut self, gateway: Address, response: GatewayResponse) {
        if !self.request.gateways.contains(&gateway) || response.attempt > u32::from(self.request.max_attempts) {
            return;
        }
        let known = self.responses.get(&gateway);
        if known.is_none_or(|known| (known.attempt, known.observed_at_ms) < (response.attempt, response.observed_at_ms))
        {
            self.responses.insert(gateway, response);
        }
    }

    fn window(&self, now: JobTime) -> Option<AttemptWindow> {
        let request = &self.request;
        AttemptWindow::at(request.request_id, request.created.to(), request.max_attempts, now.chain)
    }

    fn is_last(&self, attempt: u32) -> bool {
        attempt >= u32::from(self.request.max_attempts)
    }

    /// Returns the actions to take now, in order, and records them as taken. An attempt is only started if `may_try`
    /// accepts its number.
    pub(crate) fn actions(&mut self, now: JobTime, may_try: impl Fn(u32) -> bool) -> Vec<JobAction> {
        let mut actions = Vec::new();
        let window = self.window(now);
        actions.extend(self.due_broadcast(now));
        if let Some((report, rank)) = self.report(window, now) {
            let since = *self.ready_since.get_or_insert(now.own);
            let is_turn = now.own.saturating_duration_since(since) >= TAKEOVER.saturating_mul(rank);
            let is_due =
                self.reported.is_none_or(|last| now.own.saturating_duration_since(last) >= REPORT_RETRY_INTERVAL);
            if is_turn && is_due {
                self.reported = Some(now.own);
                self.reports = self.reports.saturating_add(1);
                actions.push(JobAction::Report(report));
            }
            if !self.distrusts_responses() {
                return actions;
            }
        } else {
            self.ready_since = None;
        }
        if let Some(window) = window.filter(|window| may_try(window.attempt()) && self.is_attempt_due(*window, now)) {
            self.running = true;
            self.attempted = Some(window.index);
            actions.push(JobAction::Attempt(window.attempt()));
        }
        if self.is_offline && !self.custody_taken && self.request.status == RequestStatus::Pending {
            self.custody_taken = true;
            actions.push(JobAction::Custody);
        }
        actions
    }

    /// Returns whether reports based only on other gateways' responses keep failing. Those responses may be fabricated
    /// and lack the proof that the chain requires, so this gateway then reads the property itself.
    fn distrusts_responses(&self) -> bool {
        self.reports > 1 && self.proved.is_none() && !self.responses.contains_key(&self.own)
    }

    fn due_broadcast(&mut self, now: JobTime) -> Option<JobAction> {
        if !self.needs_responses() {
            return None;
        }
        let response = self.responses.get(&self.own)?;
        let is_due =
            self.last_broadcast.is_none_or(|last| now.own.saturating_duration_since(last) >= REBROADCAST_INTERVAL);
        is_due.then(|| {
            self.last_broadcast = Some(now.own);
            JobAction::Broadcast(response.clone())
        })
    }

    /// Returns the report that settles the request, if any, and this gateway's rank among the reporters.
    fn report(&self, window: Option<AttemptWindow>, now: JobTime) -> Option<(Report, u32)> {
        if let Some(report) = &self.proved {
            let rank = if self.request.aggregation.needs_quorum() { self.rank() } else { 0 };
            return Some((report.clone(), rank));
        }
        match self.aggregation_state(&self.responses) {
            AggregationState::Open => None,
            AggregationState::Settled(report) => Some((report, self.rank())),
            AggregationState::Impossible(report) => {
                let is_over = self.disagrees_in_one_attempt() || self.are_attempts_exhausted(window, now);
                is_over.then(|| (report, self.rank()))
            }
        }
    }

    fn aggregation_state(&self, responses: &Responses) -> AggregationState {
        let request = &self.request;
        let reporter = Reporter { account: self.own, failed_reports: self.reports };
        aggregate(request.aggregation, !request.mapping_id.is_zero(), request.gateways.len(), responses, reporter)
    }

    /// Returns this gateway's rank for reporting. The gateway that executed the request is first, and the others follow
    /// in rotation order.
    fn rank(&self) -> u32 {
        let request = &self.request;
        let rank = |attempt| rotation::rank(request.request_id, attempt, &request.gateways, self.own);
        if request.aggregation.needs_quorum() || request.aggregation.is_device_signed() {
            return rank(0).unwrap_or(u32::MAX);
        }
        match self.responses.get(&self.own) {
            Some(_) => 0,
            None => rank(0).map_or(u32::MAX, |rank| rank.saturating_add(1)),
        }
    }

    /// Returns whether the responses of a single attempt rule out a quorum. Responses from different attempts may
    /// differ just because the device's state changed, and a retry can resolve that.
    fn disagrees_in_one_attempt(&self) -> bool {
        let attempts: BTreeSet<u32> = self.responses.values().map(|response| response.attempt).collect();
        attempts.into_iter().any(|attempt| {
            let same_attempt = self.responses.iter().filter(|(_, response)| response.attempt == attempt);
            let same_attempt: Responses =
                same_attempt.map(|(gateway, response)| (*gateway, response.clone())).collect();
            matches!(self.aggregation_state(&same_attempt), AggregationState::Impossible(_))
        })
    }

    /// Returns whether no attempt remains that could still produce a quorum.
    fn are_attempts_exhausted(&self, window: Option<AttemptWindow>, now: JobTime) -> bool {
        let Some(window) = window else { return true };
        let all_new = self.responses.values().all(|response| self.is_last(response.attempt));
        self.is_last(window.attempt()) && (all_new || now.chain >= window.starts_at.saturating_add(WINDOW_SECONDS))
    }

    fn is_attempt_due(&self, window: AttemptWindow, now: JobTime) -> bool {
        let is_postponed = self.postponed_until.is_some_and(|until| now.chain < until);
        if self.running || self.attempted == Some(window.index) || is_postponed {
            return false;
        }
        let request = &self.request;
        let gateways = &self.request.gateways;
        if request.aggregation.needs_quorum() || gateways.len() == 1 {
            return true;
        }
        let is_chosen = rotation::rank(request.request_id, window.attempt(), gateways, self.own) == Some(0)
            || self.must_confirm_failure(window.attempt());
        let has_time = window.ends_at.saturating_sub(now.chain) >= WINDOW_SECONDS_LEFT_MIN;
        is_chosen && (has_time || self.is_last(window.attempt()))
    }

    /// Returns whether another gateway has reported that a self-signing device failed in this attempt. Such a failure
    /// needs a quorum, so every gateway repeats the read.
    fn must_confirm_failure(&self, attempt: u32) -> bool {
        self.request.aggregation.is_device_signed()
            && self.responses.values().any(|response| response.attempt == attempt && response.code != 0)
    }

    /// Discards an attempt that was interrupted by a node error, so that it can be repeated.
    pub(crate) fn attempt_lost(&mut self) {
        self.running = false;
        self.attempted = None;
    }

    /// Makes the report due again because there was no capacity to send it.
    pub(crate) fn defer_report(&mut self) {
        self.reported = None;
        self.reports = self.reports.saturating_sub(1);
    }

    /// Records that segments were sent instead of the report. The report is due again at once, unless none of the segments
    /// has been proven since the last time.
    pub(crate) fn segments_sent(&mut self) {
        if self.unproven_before.replace(self.segments.len()) != Some(self.segments.len()) {
            self.defer_report();
        }
    }

    /// Makes the custody transaction due again because there was no capacity to send it.
    pub(crate) fn defer_custody(&mut self) {
        self.custody_taken = false;
    }

    /// Delays the next attempt as the device has asked. Call this before [`Self::attempt_done`].
    pub(crate) fn postpone(&mut self, wait: Duration, now: JobTime) {
        // Block time is rounded down, so the wait counts from the next second.
        let seconds = wait.as_millis().div_ceil(1_000) as u64;
        self.postponed_until = Some(now.chain.saturating_add(seconds).saturating_add(1));
    }

    /// Returns whether the wait that the device has asked for leaves no time for an attempt.
    fn is_postponed_too_long(&self) -> bool {
        let Some(until) = self.postponed_until else { return false };
        let request = &self.request;
        let ends_at = until.saturating_add(WINDOW_SECONDS_LEFT_MIN);
        let window = AttemptWindow::at(request.request_id, request.created.to(), request.max_attempts, ends_at);
        window.is_none() || until >= request.deadline.to::<u64>()
    }

    /// Records the outcome of an attempt. `sign` creates this gateway's response from a code and a result.
    pub(crate) fn attempt_done(
        &mut self,
        attempt: u32,
        outcome: &AttemptOutcome,
        sign: impl FnOnce(u16, Bytes) -> Option<GatewayResponse>,
    ) {
        self.running = false;
        if let Some(self_proof) = &outcome.self_proof {
            if let SelfProof::ContentHash { segments } = self_proof {
                self.segments.clone_from(segments);
            }
            self.proved = Some(self.self_proven_report(self_proof, outcome));
            return;
        }
        let retry_may_succeed = outcome.transient
            || (outcome.is_gateway_specific()
                && self.request.gateways.len() > 1
                && !self.request.aggregation.needs_quorum());
        if retry_may_succeed && !self.is_last(attempt) && !self.is_postponed_too_long() {
            let is_responsible = !self.request.aggregation.needs_quorum() || self.rank() == 0;
            self.is_offline |= outcome.transient && is_responsible;
            return;
        }
        if let Some(response) = sign(outcome.code, outcome.result.clone()) {
            self.record_response(self.own, response);
            self.last_broadcast = None;
        }
    }

    fn self_proven_report(&self, self_proof: &SelfProof, outcome: &AttemptOutcome) -> Report {
        let response = match self_proof {
            SelfProof::SignedByThing { observed_at_ms, signature } => Some(GatewayResponse {
                request: self.request.request_id,
                request_hash: self.request.request_hash,
                attempt: 0,
                code: outcome.code,
                result: outcome.result.clone(),
                observed_at_ms: *observed_at_ms,
                signature: signature.clone(),
            }),
            SelfProof::ContentHash { .. } => None,
        };
        let proof = proof(response.iter(), false, self.own);
        Report { code: outcome.code, result: outcome.result.clone(), proof }
    }
}

#[cfg(test)]
mod tests;
