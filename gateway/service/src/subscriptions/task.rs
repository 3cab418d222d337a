//! The task that runs one subscription and hands its messages to the journal.
use super::{
    Feed,
    assignments::{load_devices, load_mapping, store_devices},
    brokers::locate_rivals,
    client_ids::{load_prefix, prefix_key, store_prefix, with_stored_prefix},
    drain::{Drain, Predecessors, Start},
    sparkplug::{note_device, recall_devices},
    stale::discard_unknown_session,
};
use crate::{
    chain::Chain,
    intake::{Destinations, Intake, ReplayOrder},
    limits::{INTAKE_TICK, REPEAT_LOG_INTERVAL},
    rejections::Origin,
    status::{SubscriptionError, count_messages},
};
use alloy_primitives::Address;
use pervade_bindings::{
    Bindings, Failure, FailureCode, MessageOrigin, Operation, Resumption, Subscription, Thing,
    limits::{ATTEMPT_TIMEOUT, RECONNECT_BACKOFF},
};
use pervade_rpc_types::SourceState;
use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::sync::watch;

/// The interval at which a new subscription is checked for a connection, for which `pervade thing add` waits.
const CONNECT_TICK: Duration = Duration::from_millis(25);

/// The shortest time between two writes of a subscription's Sparkplug devices.
const DEVICES_INTERVAL: Duration = Duration::from_secs(1);

/// The number of failed connections after which a session is not drained. Its successor's messages wait meanwhile.
pub(super) const DRAIN_FAILURES_MAX: usize = 3;
const UNDRAINED: &str =
    "the previous topic or queue could not be read, so any messages that wait there are not published";

/// The task that forwards the messages of one event or property.
pub(super) struct SubscriptionTask {
    pub(super) feed: Arc<Feed>,
    pub(super) thing: Thing,
    pub(super) operation: Operation,
    pub(super) gateway: String,
    pub(super) in_progress: Option<Arc<()>>,
    pub(super) bindings: Arc<Bindings>,
    pub(super) to: Destinations,
    pub(super) delay: Duration,
    pub(super) predecessors: Predecessors,
}

impl SubscriptionTask {
    /// Reads the mapping, and then calls [`Self::run`]. Receiving must not depend on the node, so further attempts
    /// and a replay of dead letters are made while the subscription runs.
    pub(super) async fn run_with_mapping(
        self,
        order: Option<Arc<ReplayOrder>>,
        chain: watch::Receiver<Option<Chain>>,
        own: Address,
    ) {
        let to = self.to.clone();
        // The last problem was that of another description.
        to.status.count(self.feed.source, |counts| counts.problem.clear());
        let feed = self.feed.clone();
        let journal = self.to.journal.clone();
        let mut backoff = RECONNECT_BACKOFF;
        let mut is_loaded = load_mapping(&feed, &journal, &chain).await;
        let connected = chain.borrow().clone();
        if let Some((chain, topic)) = connected.zip(self.thing.topic(self.operation, &feed.affordance)) {
            Box::pin(recall_devices(&feed, &topic, &journal, &chain)).await;
        }

        let retries = async {
            while !is_loaded {
                tokio::time::sleep(backoff.fail()).await;
                is_loaded = load_mapping(&feed, &journal, &chain).await;
            }
            while let Some(order) = &order {
                let chain = chain.borrow().clone().filter(|_| feed.unpacker.lock().is_some());
                if let Some(chain) = chain
                    && Box::pin(order.run(&feed, &to, &chain, own)).await.is_ok()
                {
                    break;
                }
                tokio::time::sleep(backoff.fail()).await;
            }
            // The subscriptions of a thing share the order, and the last one to finish reports it.
            if let Some(order) = order.and_then(Arc::into_inner) {
                to.status.count(feed.source, |counts| counts.replayed_until_ms = order.until_ms);
            }
            std::future::pending().await
        };
        tokio::select! {
            () = Box::pin(self.run()) => {}
            () = retries => {}
        }
    }

    /// Runs the subscription until it fails in a way that only a new description or configuration can fix. External
    /// failures, such as a rejected login or a malformed packet, are retried.
    pub(super) async fn run(mut self) {
        let mut in_progress = self.in_progress.take();
        let mut predecessors = std::mem::take(&mut self.predecessors);
        let Self { bindings, thing, operation, feed, gateway, .. } = &self;
        let mut throttle = LogThrottle::default();

        // A subscription that the policy does not allow fails below.
        if bindings.check(thing, *operation, &feed.affordance).await.is_ok() {
            let mut backoff = RECONNECT_BACKOFF;
            while let Err(failure) = Box::pin(self.prepare(&mut predecessors)).await {
                feed.state.set(SourceState::Failing);
                self.warn(&failure, &mut throttle);
                in_progress = None;
                tokio::time::sleep(if failure.transient { backoff.fail() } else { self.delay }).await;
            }
        }

        let mut intake = Intake::open(feed.clone(), self.to.clone()).await;
        let _drain = Box::pin(self.leave_former_client_id(&mut predecessors, intake.resumption().is_stale)).await;
        let mut devices = load_devices(feed, &self.to.journal).await.unwrap_or_default();
        let mut inherited = feed.inherited_position(&self.to.journal).await;
        loop {
            let mut resumption = Resumption { known_devices: devices.iter().cloned().collect(), ..intake.resumption() };
            resumption.position = resumption.position.or(inherited.take());
            // A session with a new name is not a lost one.
            resumption.known_endpoint.take_if(|_| predecessors.has_overlap);
            let resumed = bindings.resume(thing, *operation, &feed.affordance, gateway, resumption);
            let messages = match resumed.await {
                Ok(messages) => messages,
                Err(failure) => {
                    feed.complete_until_ms.store(u64::MAX, Ordering::Relaxed);
                    feed.state.set(SourceState::Failing);
                    return self.warn(&failure, &mut throttle);
                }
            };
            if !predecessors.await_connection() {
                Box::pin(self.follow(&mut predecessors, &messages, &mut intake)).await;
            }
            self.forward(messages, &mut predecessors, &mut throttle, &mut intake, &mut devices, in_progress.take())
                .await;
            feed.state.set(SourceState::Failing);
            tokio::time::sleep(self.delay).await;
        }
    }

    /// Takes the steps that have to precede the first connection.
    async fn prepare(&self, predecessors: &mut Predecessors) -> Result<(), Failure> {
        locate_rivals(self, predecessors).await?;
        if predecessors.has_same_session {
            predecessors.decide(false);
            predecessors.wait().await;
        }
        discard_unknown_session(self, predecessors.may_be_continued()).await
    }

    /// Records the prefix of the session's client ID. If the operator has changed that prefix, this instead returns
    /// the drain of the former session, unless its backlog `is_stale`.
    async fn leave_former_client_id(&self, predecessors: &mut Predecessors, is_stale: bool) -> Option<Drain> {
        let session = self.bindings.session(&self.thing, self.operation, &self.feed.affordance)?;
        let current = self.bindings.client_id_prefix(&session)?;
        let key = prefix_key(&self.feed);
        let stored = load_prefix(key, &self.to.journal).await;
        if stored.as_ref() == Some(&current) {
            return None;
        }
        if stored.is_none() || is_stale {
            store_prefix(key, current, &self.to.journal).await;
            return None;
        }

        let task = Self {
            feed: self.feed.clone(),
            thing: self.thing.clone(),
            operation: self.operation,
            gateway: self.gateway.clone(),
            in_progress: None,
            bindings: self.bindings.clone(),
            to: self.to.clone(),
            delay: self.delay,
            predecessors: Predecessors::default(),
        };
        let drain = Drain::start(task, session, Start::After(self.feed.key));
        predecessors.add_overlap(&drain);
        Some(drain)
    }

    /// Waits until the predecessors have ended. If any awaits a connection, `messages` must have reached its broker.
    async fn follow(&self, predecessors: &mut Predecessors, messages: &Subscription, intake: &mut Intake) {
        if !predecessors.decide(messages.has_started_anew()) {
            self.report_undrained(intake);
        }
        let has_waited = tokio::select! {
            biased;
            has_waited = predecessors.wait() => has_waited,
            () = Box::pin(record_renewal(messages, intake)) => true,
        };
        // The predecessors write the state of the subscription too.
        if has_waited {
            *intake = Box::pin(Intake::open(self.feed.clone(), self.to.clone())).await;
        }
        if std::mem::take(&mut predecessors.has_overlap) {
            intake.on_overlap_ended();
        }
    }

    fn report_undrained(&self, intake: &Intake) {
        // Only a source that has delivered a message is likely to have more.
        if intake.known_endpoint().is_some() {
            count_messages("loss-warning", 1);
            self.to.status.reject(self.feed.source, UNDRAINED);
        }
    }

    /// Forwards what the broker has queued for a subscription that has been replaced, and ends its session.
    pub(super) async fn drain(mut self) {
        self.predecessors.wait().await;
        let journal = &self.to.journal;
        let key = prefix_key(&self.feed);
        let thing = with_stored_prefix(self.thing.clone(), key, journal).await;
        Box::pin(self.forward_backlog(&thing)).await;

        // Any further session of this subscription has the current prefix.
        let session = self.bindings.session(&self.thing, self.operation, &self.feed.affordance);
        if let Some(prefix) = session.and_then(|session| self.bindings.client_id_prefix(&session)) {
            store_prefix(key, prefix, journal).await;
        }
    }

    async fn forward_backlog(&self, thing: &Thing) {
        let Self { bindings, operation, feed, gateway, to, .. } = self;
        // The journal keeps the mapping until this has ended, so no node is needed.
        load_mapping(feed, &to.journal, &watch::channel(None).1).await;
        let mut intake = Intake::open(feed.clone(), to.clone()).await;
        let resumption = Resumption { is_final: true, ..intake.resumption() };
        // A subscription that the policy does not allow has had no session.
        let Ok(mut messages) = bindings.resume(thing, *operation, &feed.affordance, gateway, resumption).await else {
            return;
        };
        *feed.unpacker.lock() = Some(Arc::new(messages.take_unpacker()));

        let mut failures = 0;
        while let Some(next) = messages.next().await {
            match next {
                Ok(message) => intake.receive(message).await,
                Err(Failure { message: Some(origin), reason, code, .. }) => self.reject(&origin, code, reason),
                Err(failure) => {
                    failures += 1;
                    if failures == DRAIN_FAILURES_MAX || !failure.transient {
                        return self.report_undrained(&intake);
                    }
                }
            }
        }
    }

    /// Forwards messages until the subscription ends. Holds `in_progress` until the outcome of the first connection is
    /// in the status.
    async fn forward(
        &self,
        mut messages: Subscription,
        predecessors: &mut Predecessors,
        throttle: &mut LogThrottle,
        intake: &mut Intake,
        devices: &mut BTreeSet<String>,
        mut in_progress: Option<Arc<()>>,
    ) {
        *self.feed.unpacker.lock() = Some(Arc::new(messages.take_unpacker()));
        let started = Instant::now();
        let started_ms = self.to.journal.now_ms();
        let mut was_connected = false;
        let mut has_unsaved_devices = false;
        let mut next_save = started;

        loop {
            if has_unsaved_devices && Instant::now() >= next_save {
                has_unsaved_devices = store_devices(&self.feed, devices, &self.to.journal).await.is_err();
                next_save = Instant::now() + DEVICES_INTERVAL;
            }

            let is_connected = messages.is_connected();
            if is_connected && !was_connected {
                Box::pin(self.follow(predecessors, &messages, intake)).await;
                if throttle.is_outage {
                    self.clear_error(throttle);
                }
                intake.on_session(!messages.has_started_anew()).await;
                self.feed.state.set(SourceState::Connected);
                if messages.is_renewed() {
                    intake.on_renewed(messages.has_left_position()).await;
                }
                intake.on_connected(started_ms).await;
            }
            was_connected = is_connected;
            in_progress.take_if(|_| is_connected || started.elapsed() > ATTEMPT_TIMEOUT + INTAKE_TICK);

            // The timeout lets a silent subscription report its connection and its progress.
            let tick = if in_progress.is_some() { CONNECT_TICK } else { INTAKE_TICK };
            let next = match tokio::time::timeout(tick, messages.next()).await {
                Ok(Some(next)) => next,
                Ok(None) => return,
                Err(_) if messages.is_connected() && predecessors.await_connection() => continue,
                Err(_) if messages.is_connected() => {
                    intake.on_idle().await;
                    continue;
                }
                Err(_) => {
                    if started.elapsed() > ATTEMPT_TIMEOUT {
                        self.feed.state.set(SourceState::Failing);
                    }
                    intake.on_disconnected();
                    continue;
                }
            };

            match next {
                Ok(message) => {
                    // A backlog arrives before the broker has confirmed the subscription.
                    if predecessors.await_connection() {
                        Box::pin(self.follow(predecessors, &messages, intake)).await;
                    }
                    self.clear_error(throttle);
                    has_unsaved_devices |= note_device(devices, &message);
                    intake.receive(message).await;
                }
                Err(Failure { message: Some(origin), reason, code, .. }) => self.reject(&origin, code, reason),
                Err(failure) => {
                    // A bad message is not an outage. Otherwise anyone who can publish to the topic could make valid
                    // messages look old.
                    if !matches!(failure.code, FailureCode::TooLarge | FailureCode::Malformed) {
                        self.feed.state.set(SourceState::Failing);
                        intake.on_disconnected();
                    }
                    self.warn(&failure, throttle);
                    in_progress = None;
                    was_connected &= messages.is_connected();
                }
            }
        }
    }

    /// Reports a message that the binding could not deliver.
    fn reject(&self, origin: &MessageOrigin, code: FailureCode, reason: String) {
        count_messages("rejected", 1);
        if origin.is_discarded {
            self.to.dead_letters.count_lost(self.feed.source);
        }
        let reason = self.feed.conceal(code, reason);
        self.to.status.reject(Origin::of(&self.feed, &origin.variables, &origin.topic), &reason);
        self.to.status.count_received(self.feed.source, reason);
    }

    fn clear_error(&self, throttle: &mut LogThrottle) {
        if std::mem::take(throttle).logged.is_some() {
            self.feed.state.set(SourceState::Connected);
            self.to.status.clear_subscription_errors(self.feed.source, Some(&self.feed.label));
        }
    }

    fn warn(&self, failure: &Failure, throttle: &mut LogThrottle) {
        let failure = &Failure::new(failure.code, self.feed.conceal(failure.code, failure.reason.clone()));
        throttle.is_outage =
            matches!(failure.code, FailureCode::Unreachable | FailureCode::Timeout | FailureCode::RejectedByThing);
        if throttle.is_new(&failure.to_string(), Instant::now()) {
            let thing = self.feed.source;
            let affordance = self.feed.label.as_str();
            tracing::warn!(%thing, affordance, %failure, "subscription failed");
            self.to.status.set_subscription_error(SubscriptionError {
                thing,
                affordance: affordance.to_owned(),
                reason: failure.to_string(),
            });
        }
    }
}

/// Records the renewal of a session whose messages still wait for its predecessors. A restart or a further change would
/// otherwise take the new session for the stale one, and delete its backlog. This never returns, because the wait
/// for the predecessors must not be canceled.
async fn record_renewal(messages: &Subscription, intake: &mut Intake) {
    while !messages.is_renewed() {
        tokio::time::sleep(CONNECT_TICK).await;
    }
    intake.on_renewed(messages.has_left_position()).await;
    std::future::pending().await
}

/// The last logged error of a subscription and when it was logged.
#[derive(Debug, Default)]
pub(super) struct LogThrottle {
    logged: Option<(String, Instant)>,
    /// Whether the last error ends with the next connection. Any other lasts until a message arrives.
    is_outage: bool,
}

impl LogThrottle {
    /// Returns whether an error should be logged, because it differs from the last one or enough time has passed.
    pub(super) fn is_new(&mut self, error: &str, now: Instant) -> bool {
        let logged = self.logged.as_ref().filter(|(logged, _)| logged == error);
        let is_new = logged.is_none_or(|(_, when)| now.saturating_duration_since(*when) >= REPEAT_LOG_INTERVAL);
        if is_new {
            self.logged = Some((error.to_owned(), now));
        }
        is_new
    }
}
