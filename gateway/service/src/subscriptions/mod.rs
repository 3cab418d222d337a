//! Maintains subscriptions to the events and properties of all things that name this gateway.
mod assignments;
mod brokers;
mod client_ids;
mod drain;
mod feed;
mod mapping;
mod sparkplug;
mod stale;
mod task;
mod unpublished;

pub(crate) use feed::Feed;

use super::{
    chain::{Chain, RegisteredThing},
    intake::{Destinations, ReplayOrder},
    limits::{LOOKED_UP_MAX, LOOKUP_RETRY_DELAYS, RESUBSCRIBE_DELAY},
    ownership::{OwnedThing, look_up_thing},
    private::PrivateFeed,
    status::{StatusBoard, SubscriptionError},
};
use crate::{GatewayError, config::ServiceSettings};
use alloy_primitives::{Address, B256, keccak256};
use assignments::{Assignments, StoredThing};
use drain::{Drain, Predecessors, Start};
use mapping::FeedMapping;
use pervade_bindings::{
    Assignment, Bindings, BrokerSession, DescriptionOrigin, Failure, Operation, Principal, Tenant, Tenants, Thing,
    fingerprint,
};
use pervade_contracts::fleet;
use pervade_journal::{FeedId, JournalError, JournaledMessage};
use pervade_rpc_types::{SharedSource, TrustLevel};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use task::SubscriptionTask;
use tokio::{
    sync::{mpsc, watch},
    task::AbortHandle,
};
use unpublished::Unpublished;

/// The result of looking up a thing.
pub(crate) enum Lookup {
    /// The thing is not a private stream of this gateway. `None` means that it is not registered.
    Public(Option<OwnedThing>),
    /// The thing is a private stream that names this gateway. It has this principal, or is not served for this reason.
    Private(Result<Principal, Failure>),
    /// The task of a private stream has put the ID and the description of its definition into the thing.
    Defined(OwnedThing, Arc<PrivateFeed>),
    /// The task of a private stream has found that it no longer names this gateway.
    Undefined,
}

/// A running subscription. Dropping it stops its task.
struct RunningFeed {
    feed: Arc<Feed>,
    operation: Operation,
    /// The name from which those of its sessions are derived.
    gateway: String,
    session: Option<BrokerSession>,
    task: AbortHandle,
}

/// The session of a subscription that has been stopped, with the [`Feed::former_names`] for its successor.
struct ReplacedSession {
    feed: FeedId,
    session: BrokerSession,
    names: Vec<u64>,
    is_unchecked: bool,
}

impl RunningFeed {
    fn replaced(&self) -> Option<ReplacedSession> {
        let feed = &self.feed;
        let session = self.session.clone()?;
        let mut names = BTreeSet::new();
        if feed.private.is_some() {
            names.extend(feed.url_sessions().iter().copied());
        }
        if !feed.has_connected.load(Ordering::Relaxed) {
            names.extend(&feed.former_names);
        }
        let is_unchecked = feed.is_unchecked.load(Ordering::Relaxed);
        Some(ReplacedSession { feed: feed.key, session, names: Vec::from_iter(names), is_unchecked })
    }

    fn is_finished(&self) -> bool {
        self.task.is_finished()
    }
}

impl Drop for RunningFeed {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A thing and its subscription tasks.
struct SubscribedThing {
    /// A number that identifies this version of the thing's description.
    version: u64,
    registered: RegisteredThing,
    principal: Principal,
    private: Option<Arc<PrivateFeed>>,
    /// One task for each event or property, in the order of [`Thing::subscribed`].
    tasks: Vec<RunningFeed>,
    /// Whether all subscriptions fit within the limit.
    is_complete: bool,
    /// The sessions of earlier descriptions.
    drains: Vec<Drain>,
    /// The sessions of the previous description, if there is one.
    replaced: Option<Vec<ReplacedSession>>,
}

impl SubscribedThing {
    /// Returns whether sessions have yet to be drained or checked.
    fn is_changing(&self) -> bool {
        self.drains.iter().any(Drain::is_running) || self.feeds().any(|feed| feed.is_unchecked.load(Ordering::Relaxed))
    }

    /// Returns the stopped subscriptions whose form has named the same place at the same broker as `session`.
    fn replaced_at<'a>(&'a self, session: &'a BrokerSession) -> impl Iterator<Item = &'a ReplacedSession> {
        self.replaced.iter().flatten().filter(|old| old.session.is_same(session))
    }

    /// Returns whether the subscription `key` can find erased readings in `session`, because it has just come there.
    fn may_find_stale(&self, key: FeedId, session: &BrokerSession) -> bool {
        let Some(private) = &self.private else { return false };
        let has_come = private.has_joined || (private.has_erasures && self.replaced.is_some());
        let is_continued = self.replaced_at(session).any(|old| old.feed == key && !old.is_unchecked);
        has_come && !is_continued && !session.is_transferable()
    }

    /// Returns the [`Feed::former_key`] of the subscription `key`.
    fn former_key(&self, key: FeedId, session: &BrokerSession) -> Option<FeedId> {
        let is_renamed = session.is_transferable() && self.replaced_at(session).all(|old| old.feed != key);
        self.replaced_at(session).next().filter(|_| is_renamed).map(|old| old.feed)
    }

    /// Returns the [`Feed::former_names`] of the subscription `key`, which now uses `session`.
    fn former_names(&self, key: FeedId, session: Option<&BrokerSession>) -> Vec<u64> {
        let is_same =
            |old: &&ReplacedSession| old.feed == key && session.is_some_and(|new| old.session.has_same_name(new));
        self.replaced.iter().flatten().find(is_same).map(|old| old.names.clone()).unwrap_or_default()
    }

    fn sessions(&self) -> Vec<u64> {
        self.tasks.iter().flat_map(|task| &task.feed.sessions).copied().collect()
    }

    /// Returns the subscription of an entry. Private and replayed entries are only recognized by their mapping.
    fn feed_of(&self, entry: &JournaledMessage) -> Option<&Arc<Feed>> {
        let feeds = self.tasks.iter().map(|running| &running.feed);
        feeds.filter(|feed| feed.private.is_some() || feed.owner == entry.owner).max_by_key(|feed| {
            (fingerprint([feed.affordance.as_bytes()]) as u32 == entry.feed, feed.has_mapping_of(entry))
        })
    }

    fn handover(&self) -> Vec<Vec<Address>> {
        self.private.as_ref().map(|private| private.handover()).unwrap_or_default()
    }

    fn feeds(&self) -> impl Iterator<Item = &Feed> {
        self.tasks.iter().map(|running| &*running.feed)
    }

    fn complete_until_ms(&self) -> u64 {
        self.feeds().map(|feed| feed.complete_until_ms.load(Ordering::Relaxed)).min().unwrap_or_default()
    }
}

/// The manager of this gateway's subscriptions.
pub(crate) struct SubscriptionManager {
    own: Address,
    bindings: Arc<Bindings>,
    settings: Arc<ServiceSettings>,
    things: BTreeMap<B256, SubscribedThing>,
    assignments: Assignments,
    pub(crate) destinations: Destinations,
    unpublished: Unpublished,
    looked_up: mpsc::Sender<(B256, Lookup)>,
    status: StatusBoard,
    /// The background task that looks up all things.
    scan: Option<AbortHandle>,
    /// The client of the current session.
    chain: watch::Sender<Option<Chain>>,
    /// The last description version that was assigned.
    last_version: u64,
    /// A token that each scan and refresh holds, and each subscription until its first connection has an outcome.
    in_progress: Arc<()>,
}

/// The channel through which lookup tasks deliver things to the service.
pub(crate) type LookedUp = mpsc::Receiver<(B256, Lookup)>;

impl SubscriptionManager {
    pub(crate) fn new(
        own: Address,
        bindings: Arc<Bindings>,
        settings: Arc<ServiceSettings>,
        destinations: Destinations,
    ) -> (Self, LookedUp) {
        let (looked_up, found) = mpsc::channel(LOOKED_UP_MAX);
        let subscriptions = Self {
            own,
            bindings,
            settings,
            things: BTreeMap::new(),
            assignments: Assignments::default(),
            status: destinations.status.clone(),
            destinations,
            unpublished: Unpublished::new(),
            looked_up,
            scan: None,
            chain: watch::Sender::default(),
            last_version: 0,
            in_progress: Arc::default(),
        };
        (subscriptions, found)
    }

    /// Returns the channel through which other tasks deliver their lookups.
    pub(crate) fn lookup_sender(&self) -> mpsc::Sender<(B256, Lookup)> {
        self.looked_up.clone()
    }

    /// Turns entries that leave the journal without being published into dead letters.
    pub(crate) async fn keep(&mut self, entries: &[JournaledMessage]) {
        self.unpublished.keep(entries, &self.things, &self.destinations).await;
    }

    /// Returns the things, fleets and private streams that are urgent, or whose senders wait for the publication.
    pub(crate) fn urgent(&self) -> BTreeSet<B256> {
        let is_awaited = |feed: &Feed| feed.is_withholding.load(Ordering::Relaxed);
        let urgent = self.things.iter().filter(|(_, thing)| thing.registered.urgent || thing.feeds().any(is_awaited));
        urgent.map(|(id, _)| *id).collect()
    }

    /// Returns whether the description version from [`Feed::cache_version`] is still subscribed to.
    pub(crate) fn is_current_version(&self, version: u64) -> bool {
        self.things.values().any(|subscribed| subscribed.version == version)
    }

    /// Returns whether `name` is a subscribed fleet.
    pub(crate) fn has_fleet(&self, name: B256) -> bool {
        self.things.get(&name).is_some_and(|subscribed| fleet::split_placeholder(&subscribed.registered.id).is_some())
    }

    /// Returns the topic of a fleet's messages with a mapping, with the given placeholder values.
    pub(crate) fn topic(&self, fleet: B256, mapping: B256, variables: &[(String, String)]) -> Option<String> {
        let topic = super::diagnosis::topic_of(&self.things.get(&fleet)?.registered.description, mapping)?;
        Some(variables.iter().fold(topic, |topic, (name, value)| topic.replace(&format!("{{{{{name}}}}}"), value)))
    }

    /// Returns the gateways of a subscribed thing.
    pub(crate) fn gateways(&self, thing: B256) -> &[Address] {
        self.things.get(&thing).map(|subscribed| subscribed.registered.gateways.as_slice()).unwrap_or_default()
    }

    /// Looks up the things that name this gateway in the background, canceling any earlier scan. Subscribed things and the
    /// `known` private streams are looked up too, because they may have been retired.
    pub(crate) fn scan_all(&mut self, chain: Chain, known: Vec<B256>) {
        self.chain.send_replace(Some(chain.clone()));
        let own = self.own;
        let found = self.looked_up.clone();
        let tenants = self.bindings.tenants().clone();
        let mut first: BTreeSet<_> = self.things.keys().chain(&self.assignments.stored).copied().chain(known).collect();
        let mut cursor = None;
        let mut has_more = true;
        let public = self.things.iter().filter(|(_, subscribed)| subscribed.private.is_none());
        let known = public.map(|(id, subscribed)| (*id, pervade_link::fingerprint(&subscribed.registered))).collect();
        let token = self.in_progress.clone();
        let scan = tokio::spawn(async move {
            let _token = token;
            let mut current = BTreeSet::from_iter(chain.unchanged(known).await.unwrap_or_default());
            first.extend(private_streams(&chain, own).await);
            let mut things = Vec::from_iter(first);
            loop {
                for thing in things {
                    if current.insert(thing) {
                        look_up(&chain, &tenants, own, thing, &found).await;
                    }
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
        let found = self.looked_up.clone();
        let tenants = self.bindings.tenants().clone();
        let token = self.in_progress.clone();
        let own = self.own;
        tokio::spawn(async move {
            let _token = token;
            for thing in things {
                look_up(&chain, &tenants, own, thing, &found).await;
            }
        });
    }

    /// Starts, updates or stops a thing's subscriptions to match its current registration.
    pub(crate) fn set(&mut self, id: B256, thing: Option<OwnedThing>) {
        self.update(id, thing, None);
    }

    /// Starts or updates the subscriptions of a private stream. `thing` has the ID and description of its definition.
    pub(crate) fn set_private(&mut self, id: B256, thing: OwnedThing, private: Arc<PrivateFeed>) {
        self.update(id, Some(thing), Some(private));
    }

    fn apply(&mut self, id: B256, thing: Option<OwnedThing>, private: Option<Arc<PrivateFeed>>) {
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
        if let Some(former) = self.former_accounts().into_iter().find(|former| registered.gateways.contains(former)) {
            // Two gateways with copies of one journal would take each other's sessions and messages.
            let failure = Failure::not_allowed(format!(
                "the thing also names {former}, whose journal this gateway continues; remove that account from the \
                 thing, or give this gateway a new journal"
            ));
            return if private.is_some() {
                self.reject_private(id, &failure)
            } else {
                self.reject(id, &registered, &failure)
            };
        }

        // With the same description, generation, owner and private feed, the running subscriptions only take the new settings.
        let is_same_thing = |subscribed: &SubscribedThing| {
            subscribed.registered.generation == registered.generation
                && subscribed.principal == principal
                && subscribed.private == private
        };
        let is_same = |subscribed: &SubscribedThing| {
            is_same_thing(subscribed) && subscribed.registered.description == registered.description
        };
        if self.things.get(&id).is_some_and(is_same) {
            if let Some(subscribed) = self.things.get_mut(&id) {
                subscribed.registered.gateways = registered.gateways;
                subscribed.registered.trust_level = registered.trust_level;
                subscribed.registered.urgent = registered.urgent;
                let has_peers = private.is_none() && subscribed.registered.gateways.len() > 1;
                for running in &subscribed.tasks {
                    running.feed.has_peers.store(has_peers, Ordering::Relaxed);
                    running.feed.is_urgent.store(registered.urgent, Ordering::Relaxed);
                    running
                        .feed
                        .accepts_unsigned
                        .store(registered.trust_level.accepts_attestations(), Ordering::Relaxed);
                    running.feed.needs_quorum.store(registered.trust_level == TrustLevel::Quorum, Ordering::Relaxed);
                }
            }
        } else {
            let before = self.tenant(id);
            let earlier = self.things.remove(&id).filter(is_same_thing);
            let replaced = earlier.as_ref().map(|it| it.tasks.iter().filter_map(RunningFeed::replaced).collect());
            let drains = earlier.map(|earlier| self.drain(earlier, &registered.description)).unwrap_or_default();
            self.last_version = self.last_version.saturating_add(1);
            self.things.insert(
                id,
                SubscribedThing {
                    version: self.last_version,
                    registered,
                    principal,
                    private,
                    tasks: Vec::new(),
                    is_complete: false,
                    drains,
                    replaced,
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

    /// Stops the subscriptions of a thing's earlier description, and drains the sessions that `description` leaves.
    fn drain(&self, earlier: SubscribedThing, description: &str) -> Vec<Drain> {
        let SubscribedThing { registered, principal, tasks, mut drains, .. } = earlier;
        drains.retain(Drain::is_running);
        drains.iter().for_each(Drain::end_overlap);
        let Ok(old) = Thing::parse(registered.description.as_bytes()) else { return drains };
        let Ok(new) = Thing::parse(description.as_bytes()) else { return drains };
        let new = new.with_origin(DescriptionOrigin::Owner(principal));
        let subscribable = new.subscribable();
        let mut added = subscribable.clone();
        added.retain(|next| !tasks.iter().any(|it| it.operation == next.0 && *it.feed.affordance == next.1));
        for running in tasks {
            running.task.abort();
            let Some(session) = running.session.clone() else { continue };
            let RunningFeed { feed, operation, gateway, .. } = &running;
            let session_of =
                |(operation, affordance): &(Operation, String)| self.bindings.session(&new, *operation, affordance);
            let successor = subscribable.iter().find(|next| next.0 == *operation && next.1 == *feed.affordance);
            let next = successor.and_then(session_of);
            drains.retain(|drain| drain.reconsider(feed.key, next.as_ref()));
            let is_continued = match session.is_transferable() {
                true => subscribable.iter().filter_map(session_of).any(|next| session.is_same(&next)),
                false => next.as_ref().is_some_and(|next| session.is_same(next)),
            };
            if is_continued {
                continue;
            }

            let renamed = added.iter().find(|next| session_of(next).is_some_and(|next| session.is_same(&next)));
            let start = if next.is_some_and(|next| session.is_continued_by(&next)) {
                Start::IfElsewhere
            } else if let Some((operation, affordance)) = renamed {
                Start::After(feed_key(feed_name(gateway, *operation, affordance)))
            } else {
                Start::Now
            };
            let task = SubscriptionTask {
                feed: feed.clone(),
                thing: old.clone().with_origin(DescriptionOrigin::Owner(principal)),
                operation: *operation,
                gateway: gateway.clone(),
                in_progress: None,
                bindings: self.bindings.clone(),
                to: self.destinations.clone(),
                delay: RESUBSCRIBE_DELAY,
                predecessors: Predecessors::among(&drains, feed.key, None),
            };
            drains.push(Drain::start(task, session, start));
        }
        drains
    }

    /// Starts a thing's missing subscriptions, up to its tenant's share.
    fn subscribe_missing(&mut self, id: B256) {
        let Some(subscribed) = self.things.get(&id).filter(|subscribed| !subscribed.is_complete) else { return };
        let (tasks, is_complete) = self.spawn_missing(id, subscribed);
        if let Some(subscribed) = self.things.get_mut(&id) {
            self.assignments.changed.insert(id);
            subscribed.tasks.extend(tasks);
            subscribed.is_complete = is_complete;
        }
    }

    /// Spawns the tasks for a thing's missing subscriptions. Returns them and whether the thing now has all of its
    /// tasks.
    fn spawn_missing(&self, id: B256, subscribed: &SubscribedThing) -> (Vec<RunningFeed>, bool) {
        let mut tasks = Vec::new();
        let Ok(thing) = Thing::parse(subscribed.registered.description.as_bytes()) else { return (tasks, true) };
        let tenant = subscribed.principal.tenant;
        let free = self.free_subscriptions(tenant);
        let private = subscribed.private.as_ref();

        let subscribable = thing.subscribable();
        let orders = std::iter::repeat_n(ReplayOrder::of(&thing).map(Arc::new), subscribable.len());
        let missing = subscribable.into_iter().zip(orders).enumerate().skip(subscribed.tasks.len());
        for (index, ((operation, affordance), order)) in missing {
            let label = if private.is_some() { format!("#{}", index + 1) } else { affordance.clone() };
            if tasks.len() >= free {
                self.postpone(id, label, tenant);
                return (tasks, false);
            }
            self.status.clear_subscription_errors(id, Some(&label));

            let cache_version = operation == Operation::ObserveProperty && thing.is_read_via_subscription(&affordance);
            // Include the thing ID, because a description does not need to have an `id`. Include the tenant, so that a
            // new owner does not inherit the previous one's session and queued messages. Include the generation, because
            // the messages since a thing's retirement may belong to a private stream.
            let generation = subscribed.registered.generation;
            let salt = private.map(|private| format!(" {}", private.salt)).unwrap_or_default();
            let gateway = format!("{} {id} {generation} {tenant}{salt}", self.session_account());
            let name = feed_name(&gateway, operation, &affordance);
            let mapping = thing.mapping(operation, &affordance).unwrap_or_default();
            let sessions = assignments::sessions(name, &thing, operation, &affordance);
            let assigned = thing
                .clone()
                .with_origin(DescriptionOrigin::Owner(subscribed.principal))
                .with_assignment(Assignment { thing: id, gateway: self.webhook_account(&subscribed.registered) });
            let session = self.bindings.session(&assigned, operation, &affordance);
            let key = feed_key(name);
            let feed = Arc::new(Feed {
                key,
                former_names: subscribed.former_names(key, session.as_ref()),
                former_key: session.as_ref().and_then(|session| subscribed.former_key(key, session)),
                is_unchecked: session.as_ref().is_some_and(|session| subscribed.may_find_stale(key, session)).into(),
                has_connected: AtomicBool::new(false),
                has_unsaved_end: sessions.iter().any(|session| self.assignments.ended.contains(session)),
                sessions,
                source: id,
                id: subscribed.registered.id.clone(),
                is_fleet: private.map_or(thing.is_model(), |private| private.is_fleet),
                tenant,
                owner: subscribed.principal.owner,
                affordance: affordance.as_str().into(),
                mapping,
                replay_mapping: order.as_ref().and_then(|order| order.mappings.get(&mapping).copied()),
                decoder: FeedMapping::default(),
                drops_repeats: thing
                    .member(operation.affordances())
                    .and_then(|all| all.get(&affordance)?.get("pervade:dropRepeats")?.as_bool())
                    .unwrap_or_default(),
                unpacker: None.into(),
                cache_version: cache_version.then_some(subscribed.version),
                accepts_unsigned: subscribed.registered.trust_level.accepts_attestations().into(),
                needs_quorum: (subscribed.registered.trust_level == TrustLevel::Quorum).into(),
                has_peers: (private.is_none() && subscribed.registered.gateways.len() > 1).into(),
                is_urgent: subscribed.registered.urgent.into(),
                is_withholding: AtomicBool::new(false),
                is_waiting: AtomicBool::new(false),
                complete_until_ms: AtomicU64::new(0),
                exclusive_at_ms: AtomicU64::new(0),
                private: private.cloned(),
                state: self.status.sources().add(id, label.clone()),
                label,
            });

            let subscription_task = SubscriptionTask {
                feed: feed.clone(),
                thing: assigned,
                operation,
                gateway: gateway.clone(),
                in_progress: Some(self.in_progress.clone()),
                bindings: self.bindings.clone(),
                to: self.destinations.clone(),
                delay: RESUBSCRIBE_DELAY,
                predecessors: Predecessors::among(&subscribed.drains, feed.key, session.as_ref()),
            };
            let task = tokio::spawn(subscription_task.run_with_mapping(order, self.chain.subscribe(), self.own));
            tasks.push(RunningFeed { feed, operation, gateway, session, task: task.abort_handle() });
        }
        (tasks, true)
    }

    // How far the subscriptions have received their messages.

    /// Returns, for each subscribed public thing or fleet, the time before which all of its messages have been journaled or
    /// will never arrive. It is in Unix milliseconds, and 0 while it is unknown.
    pub(crate) fn progress(&self) -> BTreeMap<B256, u64> {
        let public = self.things.iter().filter(|(_, subscribed)| subscribed.private.is_none());
        public.map(|(id, subscribed)| (*id, subscribed.complete_until_ms())).collect()
    }

    /// Returns the things and fleets that have a message waiting for space in the journal.
    pub(crate) fn waiting(&self) -> BTreeSet<B256> {
        let feeds = self.things.values().flat_map(SubscribedThing::feeds);
        feeds.filter(|feed| feed.is_waiting.load(Ordering::Relaxed)).map(|feed| feed.source).collect()
    }

    /// Returns the public things and fleets with several gateways whose subscriptions are all connected.
    pub(crate) fn connected(&self) -> BTreeSet<B256> {
        let is_connected = |feed: &Feed| feed.has_peers.load(Ordering::Relaxed) && feed.state.is_connected();
        let connected = self.things.iter().filter(|(_, thing)| thing.is_complete && thing.feeds().all(is_connected));
        connected.map(|(id, _)| *id).collect()
    }

    /// Returns the things with several gateways or a handover that have all their subscriptions, and would keep their
    /// assignment after a restart.
    pub(crate) fn shared(&self) -> BTreeMap<B256, SharedSource> {
        let shared = |(id, thing): (&B256, &SubscribedThing)| {
            let gateways = &thing.registered.gateways;
            let handover = thing.handover();
            let is_applied = thing.is_complete && !self.assignments.changed.contains(id);
            let source = (is_applied && (gateways.len() > 1 || !handover.is_empty())).then(|| SharedSource {
                assignment: SharedSource::assignment_of(gateways, &handover),
                received_until_ms: thing.complete_until_ms(),
                published_until_ms: 0,
                exclusive_at_ms: thing
                    .feeds()
                    .map(|feed| feed.exclusive_at_ms.load(Ordering::Relaxed))
                    .max()
                    .unwrap_or_default(),
            });
            Some((*id, source?))
        };
        self.things.iter().filter_map(shared).collect()
    }

    // The division of the subscriptions among the tenants.

    /// Returns the tenant of a subscribed thing or fleet.
    pub(crate) fn tenant(&self, thing: B256) -> Option<Tenant> {
        self.things.get(&thing).map(|subscribed| subscribed.principal.tenant)
    }

    /// Returns the number of active subscriptions.
    pub(crate) fn len(&self) -> usize {
        self.things.values().flat_map(|subscribed| &subscribed.tasks).filter(|task| !task.is_finished()).count()
    }

    /// Returns the number of active subscriptions of each tenant.
    pub(crate) fn counts(&self) -> BTreeMap<Tenant, usize> {
        let mut counts = BTreeMap::<Tenant, usize>::new();
        for subscribed in self.things.values() {
            let count = counts.entry(subscribed.principal.tenant).or_default();
            *count = count.saturating_add(subscribed.tasks.iter().filter(|task| !task.is_finished()).count());
        }
        counts
    }

    /// Returns the number of scans, refreshes and first connections whose results are not in the status yet.
    pub(crate) fn lookups(&self) -> usize {
        // Count the tasks first, because each sends its result before it drops its token.
        let running = Arc::strong_count(&self.in_progress).saturating_sub(1);
        running.saturating_add(self.looked_up.max_capacity().saturating_sub(self.looked_up.capacity()))
    }

    /// Returns a tenant's share of the subscriptions.
    pub(crate) fn share(&self, tenant: Tenant) -> usize {
        self.settings.tenants.get(&tenant).map_or(0, |limits| limits.subscriptions)
    }

    /// Returns the unused part of a tenant's share of the subscriptions.
    fn free_subscriptions(&self, tenant: Tenant) -> usize {
        self.share(tenant).saturating_sub(self.counts().get(&tenant).copied().unwrap_or_default())
    }

    /// Stops a thing's subscriptions and gives them to the other things of its tenant.
    fn remove(&mut self, id: B256) {
        self.status.clear_subscription_errors(id, None);
        if let Some(tenant) = self.things.remove(&id).map(|subscribed| subscribed.principal.tenant) {
            self.status.forget_counts(id);
            self.subscribe_postponed(tenant);
        }
    }

    /// Stops the subscriptions of a thing that the gateway does not serve, and lists the reason in the status.
    fn reject(&mut self, id: B256, registered: &RegisteredThing, failure: &Failure) {
        self.remove(id);
        tracing::debug!(thing = %id, %failure, "ignoring thing");
        let affordances = Thing::parse(registered.description.as_bytes()).map(|thing| thing.subscribable());
        // The reason is the same for all affordances, and the list of errors is short.
        if let Some((_, affordance)) = affordances.unwrap_or_default().into_iter().next() {
            self.status.set_subscription_error(SubscriptionError {
                thing: id,
                affordance,
                reason: failure.to_string(),
            });
        }
    }

    /// Lists the reason why the gateway does not serve a private stream.
    pub(crate) fn reject_private(&self, thing: B256, failure: &Failure) {
        self.status.set_subscription_error(SubscriptionError {
            thing,
            affordance: String::new(),
            reason: failure.to_string(),
        });
    }

    /// Reports that a subscription has to wait because its tenant's share is used up.
    pub(crate) fn postpone(&self, thing: B256, affordance: String, tenant: Tenant) {
        let share = self.share(tenant);
        tracing::warn!(%thing, %tenant, share, "subscription limit reached");
        let reason = format!(
            "tenant {tenant} has used its share of {share} subscriptions; use a fleet, or have the operator raise \
             subscriptions in its [[tenant]] section"
        );
        self.status.set_subscription_error(SubscriptionError { thing, affordance, reason });
    }

    /// Starts the subscriptions of a tenant that were postponed because of its share.
    fn subscribe_postponed(&mut self, tenant: Tenant) {
        let waiting = self.things.iter().filter(|(_, thing)| !thing.is_complete && thing.principal.tenant == tenant);
        for id in waiting.map(|(id, _)| *id).collect::<Vec<_>>() {
            if self.free_subscriptions(tenant) == 0 {
                return;
            }
            self.subscribe_missing(id);
        }
    }

    // The assignments that the journal stores, and the accounts that it has had.

    /// Applies a thing's registration, and notes the changes for the next save.
    fn update(&mut self, id: B256, thing: Option<OwnedThing>, private: Option<Arc<PrivateFeed>>) {
        // If the description has changed while the gateway was down, the stored one has the sessions to drain.
        if let Some(thing) = &thing
            && !self.assignments.changed.contains(&id)
            && let Entry::Occupied(stored) = self.assignments.dormant.entry(id)
            && stored.get().registered.generation == thing.registered.generation
            && stored.get().registered.description != thing.registered.description
        {
            let stored = stored.remove();
            self.set_stored(id, stored);
        }

        if let Some((running, later)) = self.things.get(&id).and_then(|it| it.private.as_ref()).zip(private.as_ref()) {
            running.follow(later);
        }
        let before = self.sessions_in_use(id);
        let is_private = private.is_some();
        self.apply(id, thing, private);
        let after = self.sessions_in_use(id);
        self.assignments.ended.extend(before.into_iter().filter(|session| !after.contains(session)));
        self.assignments.changed.insert(id);
        if is_private && !self.things.get(&id).is_some_and(|subscribed| subscribed.is_complete) {
            self.assignments.suspended.insert(id);
        } else {
            self.assignments.suspended.remove(&id);
        }
    }

    fn sessions_in_use(&self, id: B256) -> Vec<u64> {
        self.things.get(&id).map(SubscribedThing::sessions).unwrap_or_default()
    }

    /// Returns the other accounts that this gateway has had, oldest first.
    fn former_accounts(&self) -> Vec<Address> {
        let mut accounts = self.destinations.journal.accounts();
        let current = accounts.pop();
        accounts.retain(|account| Some(*account) != current);
        accounts
    }

    /// Returns the account that names the sessions at brokers. It stays the same, so a new key finds their queues.
    fn session_account(&self) -> Address {
        self.destinations.journal.accounts().first().copied().unwrap_or(self.own)
    }

    /// Returns the newest account for which a description lists a secret, so that senders can keep theirs.
    fn webhook_account(&self, thing: &RegisteredThing) -> Address {
        let description = thing.description.to_ascii_lowercase();
        let accounts = self.destinations.journal.accounts();
        accounts.into_iter().rfind(|account| description.contains(&format!("{account:x}"))).unwrap_or(self.own)
    }

    /// Loads the stored things. Every scan looks them up again, which removes those that no longer name this gateway.
    pub(crate) async fn load_assignments(&mut self) -> Result<(), JournalError> {
        self.assignments.load(&self.destinations.journal).await
    }

    /// Subscribes to the stored things about which no node has answered yet.
    pub(crate) fn collect_offline(&mut self) {
        let mut dormant = std::mem::take(&mut self.assignments.dormant);
        dormant.retain(|id, _| !self.assignments.changed.contains(id));
        if !dormant.is_empty() {
            tracing::info!(things = dormant.len(), "collecting from the stored assignments until a node is ready");
            dormant.into_iter().for_each(|(id, thing)| self.set_stored(id, thing));
            self.status.update(|status| status.subscriptions = self.len());
        }
    }

    /// Keeps the stored assignment of a thing that its owner has yet to move to this gateway's new key. Returns `false`
    /// for any other thing.
    pub(crate) fn keep_until_replaced(&mut self, id: B256, thing: &OwnedThing) -> bool {
        let is_kept =
            thing.principal.is_ok() && self.destinations.journal.awaits_replacement(&thing.registered.gateways);
        if is_kept && let Some(stored) = self.assignments.dormant.remove(&id) {
            self.set_stored(id, stored);
        }
        is_kept
    }

    /// Subscribes to a stored thing.
    fn set_stored(&mut self, id: B256, StoredThing { mut registered, feed, handover }: StoredThing) {
        let former = self.former_accounts();
        if !registered.gateways.contains(&self.own) {
            registered.gateways.iter_mut().filter(|one| former.contains(one)).for_each(|one| *one = self.own);
        }
        let private = feed.map(|(salt, is_fleet)| {
            PrivateFeed::with_salt(self.own, &registered.gateways, salt, is_fleet).with_handover(handover, former)
        });
        let thing = OwnedThing { principal: self.bindings.tenants().principal(registered.owner), registered };
        self.update(id, Some(thing), private.map(Arc::new));
    }

    /// Stores the things that have changed.
    pub(crate) async fn save_assignments(&mut self) -> Result<(), JournalError> {
        self.assignments.save(&self.things, &self.destinations.journal, self.own).await
    }
}

/// Returns the name of a subscription. `gateway` is that of a [`RunningFeed`].
fn feed_name(gateway: &str, operation: Operation, affordance: &str) -> B256 {
    keccak256(format!("{gateway} {} {affordance}", operation.name()))
}

fn feed_key(name: B256) -> FeedId {
    FeedId(name.first_chunk().copied().unwrap_or_default())
}

/// Looks up a thing with retries and sends the result to the service.
async fn look_up(chain: &Chain, tenants: &Tenants, own: Address, thing: B256, found: &mpsc::Sender<(B256, Lookup)>) {
    let classify = |thing: Option<OwnedThing>| match thing {
        Some(owned) if owned.registered.private && owned.registered.gateways.contains(&own) => {
            Lookup::Private(owned.principal)
        }
        other => Lookup::Public(other),
    };
    match with_retries(&LOOKUP_RETRY_DELAYS, || look_up_thing(chain, tenants, thing)).await.map(classify) {
        // Sending fails only if the service has stopped.
        Ok(lookup) => drop(found.send((thing, lookup)).await),
        Err(error) => tracing::warn!(%error, %thing, "failed to look up thing"),
    }
}

/// Lists the private streams that name the gateway `own`.
async fn private_streams(chain: &Chain, own: Address) -> Vec<B256> {
    let mut streams = Vec::new();
    let mut cursor = None;
    loop {
        let page = with_retries(&LOOKUP_RETRY_DELAYS, || chain.private_streams(own, cursor)).await;
        let page =
            page.inspect_err(|error| tracing::warn!(%error, "failed to list private streams")).unwrap_or_default();
        streams.extend(page.streams);
        cursor = page.next;
        if cursor.is_none() {
            return streams;
        }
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
