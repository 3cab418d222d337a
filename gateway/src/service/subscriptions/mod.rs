//! Maintains subscriptions to the events and properties of all things that name this gateway.
mod shares;

use super::{
    chain::{Chain, RegisteredThing, TrustLevel},
    limits::{INCOMING_MAX, LOOKED_UP_MAX, LOOKUP_RETRY_DELAYS, REPEAT_LOG_INTERVAL, RESUBSCRIBE_DELAY},
    outages::{GapStart, OutageTracker},
    ownership::{OwnedThing, Ownership},
    status::{StatusBoard, SubscriptionError},
};
use crate::{
    AckHandle, Bindings, Delivery, Failure, FailureCode, GatewayError, Operation, Presence, Subscription, Thing,
    Variables,
};
use crate::{DescriptionOrigin, Principal, Tenant};
use alloy_primitives::{Address, B256, Bytes};
use pervade_contracts::{OFFLINE_MAPPING, fleet};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::{Semaphore, mpsc},
    task::AbortHandle,
};

/// The payload of the message that reports a device as online again. Like any message, it clears the offline state.
pub(crate) const ONLINE_PAYLOAD: &[u8] = b"pervade:online";

/// A received message that has not been parsed yet.
#[derive(Debug)]
pub(crate) struct ReceivedMessage {
    pub(crate) feed: Arc<Feed>,
    /// The thing that published the message, or its fleet until the instance is identified.
    pub(crate) thing: B256,
    pub(crate) variables: Variables,
    /// A warning that explains why other messages may have been lost.
    pub(crate) loss: Option<&'static str>,
    pub(crate) body: Bytes,
    pub(crate) presence: Option<Presence>,
    pub(crate) received_at: Instant,
    pub(crate) delivery: Delivery,
    /// The start of the gap, if the subscription had a recent outage in which other gateways may have published this
    /// message.
    pub(crate) missed: Option<GapStart>,
    /// The mapping that the description specifies, which applies if the message is an unsigned payload.
    pub(crate) mapping: B256,
    pub(crate) ack_handle: AckHandle,
}

/// The data that all messages of one subscription share.
#[derive(Debug, Default)]
pub(crate) struct Feed {
    /// The thing or fleet that the subscription belongs to.
    pub(crate) source: B256,
    /// The tenant that pays for the messages.
    pub(crate) tenant: Tenant,
    pub(crate) fleet: Option<FleetTemplate>,
    pub(crate) affordance: Arc<str>,
    /// The version of the source's description, if the subscription's last message can serve read requests.
    pub(crate) cache_version: Option<u64>,
}

/// The template that identifies the devices of a fleet.
#[derive(Debug)]
pub(crate) struct FleetTemplate {
    /// The fleet's ID, which contains placeholders.
    pub(crate) id: String,
    pub(crate) variables: Vec<String>,
}

/// A thing and its subscription tasks.
struct SubscribedThing {
    /// A number that identifies this version of the thing's description.
    version: u64,
    registered: RegisteredThing,
    principal: Principal,
    /// One task for each event or property, in the order of [`Thing::subscribed`].
    tasks: Vec<AbortHandle>,
    /// Whether all subscriptions fit within the limit.
    is_complete: bool,
}

impl Drop for SubscribedThing {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}

/// The manager of this gateway's subscriptions.
pub(crate) struct SubscriptionManager {
    own: Address,
    bindings: Arc<Bindings>,
    things: BTreeMap<B256, SubscribedThing>,
    arrivals: mpsc::Sender<ReceivedMessage>,
    looked_up: mpsc::Sender<(B256, Option<OwnedThing>)>,
    status: StatusBoard,
    /// The background task that looks up all things.
    scan: Option<AbortHandle>,
    /// The last description version that was assigned.
    last_version: u64,
    ownership: Ownership,
    /// Each tenant's slots for messages that are not on chain yet.
    message_slots: BTreeMap<Tenant, Arc<Semaphore>>,
    /// A token of which each refresh and each subscription holds a clone until its policy check is done.
    in_progress: Arc<()>,
}

/// The channels through which subscription and lookup tasks deliver results to the service.
pub(crate) struct SubscriptionEvents {
    pub(crate) arrivals: mpsc::Receiver<ReceivedMessage>,
    pub(crate) looked_up: mpsc::Receiver<(B256, Option<OwnedThing>)>,
}

impl SubscriptionManager {
    pub(crate) fn new(
        own: Address,
        bindings: Arc<Bindings>,
        ownership: Ownership,
        status: StatusBoard,
    ) -> (Self, SubscriptionEvents) {
        let (arrivals, arrived) = mpsc::channel(INCOMING_MAX);
        let (looked_up, found) = mpsc::channel(LOOKED_UP_MAX);
        let subscriptions = Self {
            own,
            message_slots: shares::message_slots(bindings.tenants()),
            bindings,
            things: BTreeMap::new(),
            arrivals,
            looked_up,
            status,
            scan: None,
            last_version: 0,
            ownership,
            in_progress: Arc::default(),
        };
        (subscriptions, SubscriptionEvents { arrivals: arrived, looked_up: found })
    }

    /// Returns the number of active subscriptions.
    pub(crate) fn len(&self) -> usize {
        self.things.values().flat_map(|subscribed| &subscribed.tasks).filter(|task| !task.is_finished()).count()
    }

    /// Returns whether the description version from [`Feed::cache_version`] is still subscribed to.
    pub(crate) fn is_current_version(&self, version: u64) -> bool {
        self.things.values().any(|subscribed| subscribed.version == version)
    }

    /// Returns whether `name` is a subscribed fleet.
    pub(crate) fn has_fleet(&self, name: B256) -> bool {
        self.things.get(&name).is_some_and(|subscribed| fleet::split_placeholder(&subscribed.registered.id).is_some())
    }

    /// Returns the gateways of a subscribed thing.
    pub(crate) fn gateways(&self, thing: B256) -> &[Address] {
        self.things.get(&thing).map(|subscribed| subscribed.registered.gateways.as_slice()).unwrap_or_default()
    }

    /// Returns the minimum trust level of a subscribed thing, which determines whether this gateway may attest its
    /// messages.
    pub(crate) fn trust_level(&self, thing: B256) -> TrustLevel {
        self.things.get(&thing).map(|subscribed| subscribed.registered.trust_level).unwrap_or_default()
    }

    /// Looks up all registered things in the background, canceling any earlier scan. Subscribed things are looked up
    /// too, because they may have been retired.
    pub(crate) fn scan_all(&mut self, chain: Chain) {
        let (found, ownership) = (self.looked_up.clone(), self.ownership.clone());
        let mut things: Vec<_> = self.things.keys().copied().collect();
        let (mut cursor, mut has_more) = (None, true);
        let scan = tokio::spawn(async move {
            loop {
                for thing in things {
                    look_up(&chain, &ownership, thing, &found).await;
                }
                if !has_more {
                    return;
                }
                (things, cursor) = match with_retries(&LOOKUP_RETRY_DELAYS, || chain.things(cursor)).await {
                    Ok(page) => page,
                    Err(error) => {
                        tracing::warn!(%error, "failed to list registered things");
                        return;
                    }
                };
                has_more = cursor.is_some();
            }
        });
        if let Some(earlier) = self.scan.replace(scan.abort_handle()) {
            earlier.abort();
        }
    }

    /// Looks up things that have changed, in the background.
    pub(crate) fn refresh(&self, chain: Chain, things: BTreeSet<B256>) {
        if things.is_empty() {
            return;
        }
        let (found, ownership, token) = (self.looked_up.clone(), self.ownership.clone(), self.in_progress.clone());
        tokio::spawn(async move {
            let _token = token;
            for thing in things {
                look_up(&chain, &ownership, thing, &found).await;
            }
        });
    }

    /// Starts, updates or stops a thing's subscriptions to match its current registration.
    pub(crate) fn set(&mut self, id: B256, thing: Option<OwnedThing>) {
        let is_subscribed = |thing: &RegisteredThing| {
            let has_subscriptions =
                || Thing::parse(thing.description.as_bytes()).is_ok_and(|thing| !thing.subscribable().is_empty());
            // Instances are covered by their fleet's subscription.
            thing.gateways.contains(&self.own) && thing.fleet.is_none() && has_subscriptions()
        };
        let Some(OwnedThing { registered, principal }) = thing.filter(|thing| is_subscribed(&thing.registered)) else {
            return self.remove(id);
        };
        let principal = match principal {
            Ok(principal) => principal,
            Err(failure) => return self.reject(id, &registered, &failure),
        };
        let is_same = |subscribed: &SubscribedThing| {
            subscribed.registered.description == registered.description && subscribed.principal == principal
        };
        if self.things.get(&id).is_some_and(is_same) {
            if let Some(subscribed) = self.things.get_mut(&id) {
                (subscribed.registered.gateways, subscribed.registered.trust_level) =
                    (registered.gateways, registered.trust_level);
            }
        } else {
            let before = self.tenant(id);
            self.last_version = self.last_version.saturating_add(1);
            self.things.insert(
                id,
                SubscribedThing {
                    version: self.last_version,
                    registered,
                    principal,
                    tasks: Vec::new(),
                    is_complete: false,
                },
            );
            self.status.clear_subscription_errors(id, None);
            if let Some(tenant) = before {
                // The thing keeps its place, and others get the subscriptions that it no longer needs.
                self.subscribe_missing(id);
                self.subscribe_postponed(tenant);
            }
        }
        self.subscribe_missing(id);
    }

    /// Starts a thing's missing subscriptions, up to its tenant's share.
    fn subscribe_missing(&mut self, id: B256) {
        let Some(subscribed) = self.things.get(&id).filter(|subscribed| !subscribed.is_complete) else { return };
        let (tasks, is_complete) = self.spawn_missing(id, subscribed);
        if let Some(subscribed) = self.things.get_mut(&id) {
            subscribed.tasks.extend(tasks);
            subscribed.is_complete = is_complete;
        }
    }

    /// Spawns the tasks for a thing's missing subscriptions. Returns them and whether the thing now has all of its
    /// tasks.
    fn spawn_missing(&self, id: B256, subscribed: &SubscribedThing) -> (Vec<AbortHandle>, bool) {
        let mut tasks = Vec::new();
        let Ok(thing) = Thing::parse(subscribed.registered.description.as_bytes()) else { return (tasks, true) };
        let tenant = subscribed.principal.tenant;
        let Some(slots) = self.message_slots.get(&tenant) else { return (tasks, true) };
        let free = self.free_subscriptions(tenant);
        for (operation, affordance) in thing.subscribable().into_iter().skip(subscribed.tasks.len()) {
            if tasks.len() >= free {
                self.postpone(id, affordance, tenant);
                return (tasks, false);
            }
            self.status.clear_subscription_errors(id, Some(&affordance));
            let RegisteredThing { id: fleet_id, description, .. } = &subscribed.registered;
            let variables = fleet::variables(fleet_id, description).into_iter().map(str::to_owned).collect();
            let cache_version = operation == Operation::ObserveProperty && thing.is_read_via_subscription(&affordance);
            let subscription_task = SubscriptionTask {
                feed: Arc::new(Feed {
                    source: id,
                    tenant,
                    fleet: thing.is_model().then(|| FleetTemplate { id: fleet_id.clone(), variables }),
                    affordance: affordance.as_str().into(),
                    cache_version: cache_version.then_some(subscribed.version),
                }),
                mapping: thing.mapping(operation, &affordance).unwrap_or_default(),
                thing: thing.clone().with_origin(DescriptionOrigin::Owner(subscribed.principal)),
                operation,
                // Include the thing ID, because a description does not need to have an `id`. Include the tenant,
                // so that a new owner does not inherit the previous one's session and queued messages.
                gateway: format!("{} {id} {tenant}", self.own),
                slots: slots.clone(),
                in_progress: Some(self.in_progress.clone()),
                bindings: self.bindings.clone(),
                arrivals: self.arrivals.clone(),
                delay: RESUBSCRIBE_DELAY,
                status: self.status.clone(),
            };
            let task = tokio::spawn(subscription_task.run());
            tasks.push(task.abort_handle());
        }
        (tasks, true)
    }
}

/// The task that forwards the messages of one event or property to the service.
struct SubscriptionTask {
    feed: Arc<Feed>,
    mapping: B256,
    thing: Thing,
    operation: Operation,
    gateway: String,
    /// The tenant's slots for messages. Without a free one, further messages wait at the broker.
    slots: Arc<Semaphore>,
    in_progress: Option<Arc<()>>,
    bindings: Arc<Bindings>,
    arrivals: mpsc::Sender<ReceivedMessage>,
    delay: Duration,
    status: StatusBoard,
}

impl SubscriptionTask {
    /// Runs the subscription until the service stops, or until it fails in a way that only a new description or
    /// configuration can fix. External failures, such as a rejected login or a malformed packet, are retried.
    async fn run(mut self) {
        let mut in_progress = self.in_progress.take();
        let Self { bindings, thing, operation, feed, gateway, .. } = &self;
        let (mut throttle, mut outages) = (LogThrottle::default(), OutageTracker::default());
        loop {
            let messages = match bindings.subscribe(thing, *operation, &feed.affordance, gateway).await {
                Ok(messages) => messages,
                Err(failure) => return self.warn(&failure, &mut throttle),
            };
            drop(in_progress.take());
            outages.on_outage(Instant::now());
            if self.forward(messages, &mut throttle, &mut outages).await.is_break() {
                return;
            }
            tokio::time::sleep(self.delay).await;
        }
    }

    /// Forwards messages until the subscription ends or the service stops.
    async fn forward(
        &self,
        mut messages: Subscription,
        throttle: &mut LogThrottle,
        outages: &mut OutageTracker,
    ) -> ControlFlow<()> {
        let mut telegram_throttle = LogThrottle::default();
        while let Some(next) = messages.next().await {
            match next {
                Ok(mut message) => {
                    message.ack_handle.slot = self.slots.clone().acquire_owned().await.ok();
                    if std::mem::take(throttle).0.is_some() {
                        self.status.clear_subscription_errors(self.feed.source, Some(&self.feed.affordance));
                    }
                    let (body, mapping) = match message.presence {
                        Some(Presence::Offline) => (Bytes::new(), OFFLINE_MAPPING),
                        Some(Presence::Online) => (Bytes::from_static(ONLINE_PAYLOAD), B256::ZERO),
                        // Copy the body, because a slice would keep the connection's whole buffer alive.
                        None => (Bytes::copy_from_slice(&message.body), self.mapping),
                    };
                    let arrived = ReceivedMessage {
                        thing: self.feed.source,
                        feed: self.feed.clone(),
                        variables: message.variables,
                        loss: message.loss,
                        body,
                        presence: message.presence,
                        received_at: message.received_at,
                        delivery: message.delivery,
                        missed: outages.on_message(self.status.head(), Instant::now()),
                        mapping,
                        ack_handle: message.ack_handle,
                    };
                    if self.arrivals.send(arrived).await.is_err() {
                        return ControlFlow::Break(());
                    }
                }
                // A radio receiver also picks up neighboring meters, so log these rejections only occasionally.
                Err(failure) if failure.is_rejected_telegram() => {
                    if telegram_throttle.is_new("", Instant::now()) {
                        self.warn(&failure, throttle);
                    }
                }
                Err(failure) => {
                    // A bad message is not an outage. Otherwise anyone who can publish to the topic could get valid
                    // messages treated as duplicates.
                    if !matches!(failure.code, FailureCode::TooLarge | FailureCode::Malformed) {
                        outages.on_outage(Instant::now());
                    }
                    self.warn(&failure, throttle);
                }
            }
        }
        ControlFlow::Continue(())
    }

    fn warn(&self, failure: &Failure, throttle: &mut LogThrottle) {
        if throttle.is_new(&failure.to_string(), Instant::now()) {
            let (thing, affordance) = (self.feed.source, &*self.feed.affordance);
            tracing::warn!(%thing, affordance, %failure, "subscription failed");
            self.status.set_subscription_error(SubscriptionError {
                thing,
                affordance: affordance.to_owned(),
                reason: failure.to_string(),
            });
        }
    }
}

/// The last logged error of a subscription and when it was logged.
#[derive(Debug, Default)]
struct LogThrottle(Option<(String, Instant)>);

impl LogThrottle {
    /// Returns whether an error should be logged, because it differs from the last one or enough time has passed.
    fn is_new(&mut self, error: &str, now: Instant) -> bool {
        let logged = self.0.as_ref().filter(|(logged, _)| logged == error);
        let is_new = logged.is_none_or(|(_, when)| now.saturating_duration_since(*when) >= REPEAT_LOG_INTERVAL);
        if is_new {
            self.0 = Some((error.to_owned(), now));
        }
        is_new
    }
}

/// Looks up a thing with retries and sends the result to the service.
async fn look_up(chain: &Chain, ownership: &Ownership, thing: B256, found: &mpsc::Sender<(B256, Option<OwnedThing>)>) {
    match with_retries(&LOOKUP_RETRY_DELAYS, || ownership.thing(chain, thing)).await {
        // Sending fails only if the service has stopped.
        Ok(registered) => drop(found.send((thing, registered)).await),
        Err(error) => tracing::warn!(%error, %thing, "failed to look up thing"),
    }
}

/// Calls the node, retrying after each of `delays` in case it is busy or starting.
async fn with_retries<T, F>(delays: &[Duration], call: impl Fn() -> F) -> Result<T, GatewayError>
where
    F: Future<Output = Result<T, GatewayError>>,
{
    for delay in delays {
        match call().await {
            Err(error) => tracing::debug!(%error, "node call failed; retrying"),
            result => return result,
        }
        tokio::time::sleep(*delay).await;
    }
    call().await
}

#[cfg(test)]
mod tests;
