//! [`Followers`]: subscriptions to the events and properties of the things that name this gateway.
use super::{
    chain::{Chain, RegisteredThing, Voucher},
    limits::{ARRIVED_MAX, FOLLOW_AGAIN, FOLLOWED_MAX, LOOK_UP_PAUSES, LOOKED_UP_MAX, SAME_TROUBLE_AGAIN},
    link::{Link, Since},
    status::{StatusBoard, Unheard},
};
use crate::{
    Bindings, Delivery, Failure, FailureCode, GatewayError, Operation, Receipt, Subscription, Thing, Variables,
};
use alloy_primitives::{Address, B256, Bytes};
use pervade_contracts::{OFFLINE_MAPPING, fleet};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, task::AbortHandle};

/// A message that came, not read yet.
#[derive(Debug)]
pub(crate) struct Arrived {
    pub(crate) feed: Arc<Feed>,
    /// The thing that it is of; its fleet until the device is looked up.
    pub(crate) thing: B256,
    pub(crate) variables: Variables,
    /// Why others may have been lost.
    pub(crate) loss: Option<&'static str>,
    pub(crate) body: Bytes,
    pub(crate) delivery: Delivery,
    /// Since when others may have brought it, if the link over which it came was lost shortly before.
    pub(crate) missed: Option<Since>,
    /// What the description says that its payload is read through, if it is one.
    pub(crate) mapping: B256,
    pub(crate) receipt: Receipt,
}

/// What the messages of one subscription have in common.
#[derive(Debug, Default)]
pub(crate) struct Feed {
    /// The thing or fleet whose form it is.
    pub(crate) source: B256,
    pub(crate) fleet: Option<Fleet>,
    pub(crate) affordance: Arc<str>,
    /// Names the source's description of the time, if the last message is the answer to a request to read.
    pub(crate) answers: Option<u64>,
}

/// What tells the devices of a fleet apart.
#[derive(Debug)]
pub(crate) struct Fleet {
    /// With placeholders.
    pub(crate) id: String,
    pub(crate) variables: Vec<String>,
}

/// A thing that is followed.
struct Followed {
    /// Another one for each description.
    number: u64,
    registered: RegisteredThing,
    /// One for each event or property, in their order.
    tasks: Vec<AbortHandle>,
    /// Whether there was room for all of them.
    is_whole: bool,
}

impl Drop for Followed {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}

/// Subscriptions of this gateway.
pub(crate) struct Followers {
    own: Address,
    bindings: Arc<Bindings>,
    things: BTreeMap<B256, Followed>,
    arrivals: mpsc::Sender<Arrived>,
    looked_up: mpsc::Sender<(B256, Option<RegisteredThing>)>,
    status: StatusBoard,
    /// Looks all things up.
    search: Option<AbortHandle>,
    /// Descriptions so far.
    count: u64,
}

/// What followers tell the service.
pub(crate) struct FollowerEvents {
    pub(crate) arrivals: mpsc::Receiver<Arrived>,
    pub(crate) looked_up: mpsc::Receiver<(B256, Option<RegisteredThing>)>,
}

impl Followers {
    pub(crate) fn new(own: Address, bindings: Arc<Bindings>, status: StatusBoard) -> (Self, FollowerEvents) {
        let (arrivals, arrived) = mpsc::channel(ARRIVED_MAX);
        let (looked_up, found) = mpsc::channel(LOOKED_UP_MAX);
        let followers =
            Self { own, bindings, things: BTreeMap::new(), arrivals, looked_up, status, search: None, count: 0 };
        (followers, FollowerEvents { arrivals: arrived, looked_up: found })
    }

    /// Subscriptions that stand.
    pub(crate) fn len(&self) -> usize {
        self.things.values().flat_map(|followed| &followed.tasks).filter(|task| !task.is_finished()).count()
    }

    /// Whether the description that [`Feed::answers`] names is still followed.
    pub(crate) fn still_follows(&self, number: u64) -> bool {
        self.things.values().any(|followed| followed.number == number)
    }

    /// Whether it is a fleet that is followed.
    pub(crate) fn has_fleet(&self, name: B256) -> bool {
        self.things.get(&name).is_some_and(|followed| fleet::split_placeholder(&followed.registered.id).is_some())
    }

    /// Gateways of a followed thing.
    pub(crate) fn gateways(&self, thing: B256) -> &[Address] {
        self.things.get(&thing).map(|followed| followed.registered.gateways.as_slice()).unwrap_or_default()
    }

    /// Whether this gateway may say what a followed thing did not sign, and whose word the thing's owner wants.
    pub(crate) fn voucher(&self, thing: B256) -> Voucher {
        self.things.get(&thing).map(|followed| followed.registered.voucher).unwrap_or_default()
    }

    /// Looks all things up that are registered, in the background; those that are followed, too, since they may be registered no
    /// more. Ends an earlier search.
    pub(crate) fn look_for_all(&mut self, chain: Chain) {
        let found = self.looked_up.clone();
        // The first page has no cursor, and the last one no next.
        let (mut things, mut next) = (self.things.keys().copied().collect::<Vec<_>>(), Some(None));
        let search = tokio::spawn(async move {
            loop {
                for thing in things {
                    look_up(&chain, thing, &found).await;
                }
                let Some(cursor) = next else { return };
                (things, next) = match patiently(&LOOK_UP_PAUSES, || chain.things(cursor)).await {
                    Ok((things, next)) => (things, next.map(Some)),
                    Err(error) => {
                        tracing::warn!(%error, "the registered things cannot be listed");
                        return;
                    }
                };
            }
        });
        if let Some(earlier) = self.search.replace(search.abort_handle()) {
            earlier.abort();
        }
    }

    /// Looks these up again, in the background: they have changed.
    pub(crate) fn look_again(&self, chain: Chain, things: BTreeSet<B256>) {
        if things.is_empty() {
            return;
        }
        let found = self.looked_up.clone();
        tokio::spawn(async move {
            for thing in things {
                look_up(&chain, thing, &found).await;
            }
        });
    }

    /// Follows a thing as it is now registered, or not any more.
    pub(crate) fn set(&mut self, id: B256, registered: Option<RegisteredThing>) {
        let is_followed = |thing: &RegisteredThing| {
            let speaks = || Thing::parse(thing.description.as_bytes()).is_ok_and(|thing| !thing.followed().is_empty());
            // An instance is heard with its fleet.
            thing.gateways.contains(&self.own) && thing.fleet.is_none() && speaks()
        };
        let Some(registered) = registered.filter(is_followed) else {
            if self.things.remove(&id).is_some() {
                self.status.heard(id, None);
                self.follow_waiting();
            }
            return;
        };
        let is_same = |followed: &Followed| followed.registered.description == registered.description;
        if self.things.get(&id).is_some_and(is_same) {
            if let Some(followed) = self.things.get_mut(&id) {
                (followed.registered.gateways, followed.registered.voucher) = (registered.gateways, registered.voucher);
            }
        } else {
            self.count = self.count.saturating_add(1);
            self.things.insert(id, Followed { number: self.count, registered, tasks: Vec::new(), is_whole: false });
            self.status.heard(id, None);
        }
        self.follow(id);
    }

    /// Follows what there was no room for.
    fn follow_waiting(&mut self) {
        let waiting: Vec<B256> =
            self.things.iter().filter(|(_, followed)| !followed.is_whole).map(|(id, _)| *id).collect();
        for id in waiting {
            if self.len() >= FOLLOWED_MAX {
                return;
            }
            self.follow(id);
        }
    }

    /// Follows what is not followed yet of a thing, as far as there is room.
    fn follow(&mut self, id: B256) {
        let Some(followed) = self.things.get(&id).filter(|followed| !followed.is_whole) else { return };
        let (tasks, is_whole) = self.follow_rest(id, followed);
        if let Some(followed) = self.things.get_mut(&id) {
            followed.tasks.extend(tasks);
            followed.is_whole = is_whole;
        }
    }

    /// New tasks for a thing, and whether it needs no more.
    fn follow_rest(&self, id: B256, followed: &Followed) -> (Vec<AbortHandle>, bool) {
        let mut tasks = Vec::new();
        let Ok(thing) = Thing::parse(followed.registered.description.as_bytes()) else { return (tasks, true) };
        for (operation, affordance) in thing.followed().into_iter().skip(followed.tasks.len()) {
            if self.len().saturating_add(tasks.len()) >= FOLLOWED_MAX {
                tracing::warn!(thing = %id, limit = FOLLOWED_MAX, "no more things can be followed");
                return (tasks, false);
            }
            let RegisteredThing { id: fleet_id, description, .. } = &followed.registered;
            let variables = fleet::variables(fleet_id, description).into_iter().map(str::to_owned).collect();
            let answers = operation == Operation::ObserveProperty && thing.is_read_by_listening(&affordance);
            let way = Way {
                feed: Arc::new(Feed {
                    source: id,
                    fleet: thing.is_model().then(|| Fleet { id: fleet_id.clone(), variables }),
                    affordance: affordance.as_str().into(),
                    answers: answers.then_some(followed.number),
                }),
                mapping: thing.mapping(operation, &affordance).unwrap_or_default(),
                thing: thing.clone().with_origin(crate::Origin::Chain(id)),
                operation,
                // Descriptions need not have an id.
                gateway: format!("{} {id}", self.own),
                bindings: self.bindings.clone(),
                arrivals: self.arrivals.clone(),
                pause: FOLLOW_AGAIN,
                status: self.status.clone(),
            };
            let task = tokio::spawn(way.follow());
            tasks.push(task.abort_handle());
        }
        (tasks, true)
    }
}

/// From one event or property of a thing to the service.
struct Way {
    feed: Arc<Feed>,
    mapping: B256,
    thing: Thing,
    operation: Operation,
    gateway: String,
    bindings: Arc<Bindings>,
    arrivals: mpsc::Sender<Arrived>,
    pause: Duration,
    status: StatusBoard,
}

impl Way {
    /// Follows until the service ends, or until nothing but another description or configuration can help. Whatever comes from
    /// outside, as a refusal or a packet that is none, is no reason to give up.
    async fn follow(self) {
        let Self { bindings, thing, operation, feed, gateway, .. } = &self;
        let (mut trouble, mut link) = (Trouble::default(), Link::default());
        loop {
            let messages = match bindings.subscribe(thing, *operation, &feed.affordance, gateway).await {
                Ok(messages) => messages,
                Err(failure) => return self.warn(&failure, &mut trouble),
            };
            link.lost(Instant::now());
            if self.forward(messages, &mut trouble, &mut link).await.is_break() {
                return;
            }
            tokio::time::sleep(self.pause).await;
        }
    }

    /// Hands messages over until their subscription ends, or the service does.
    async fn forward(&self, mut messages: Subscription, trouble: &mut Trouble, link: &mut Link) -> ControlFlow<()> {
        let mut unopened = Trouble::default();
        while let Some(next) = messages.next().await {
            match next {
                Ok(message) => {
                    if std::mem::take(trouble).0.is_some() {
                        self.status.heard(self.feed.source, Some(&self.feed.affordance));
                    }
                    let arrived = Arrived {
                        thing: self.feed.source,
                        feed: self.feed.clone(),
                        variables: message.variables,
                        loss: message.loss,
                        // A part of the connection's buffer would keep all of it.
                        body: Bytes::copy_from_slice(&message.body),
                        delivery: message.delivery,
                        missed: link.heard(self.status.head(), Instant::now()),
                        mapping: if message.is_death { OFFLINE_MAPPING } else { self.mapping },
                        receipt: message.receipt,
                    };
                    if self.arrivals.send(arrived).await.is_err() {
                        return ControlFlow::Break(());
                    }
                }
                // A receiver hears the neighbours' meters, too: one refusal is told now and then.
                Err(failure) if failure.is_unopened() => {
                    if unopened.is_new("", Instant::now()) {
                        self.warn(&failure, trouble);
                    }
                }
                Err(failure) => {
                    // One message that cannot be taken says nothing about the link: else whoever writes to a topic could have others doubted.
                    if !matches!(failure.code, FailureCode::TooLarge | FailureCode::Malformed) {
                        link.lost(Instant::now());
                    }
                    self.warn(&failure, trouble);
                }
            }
        }
        ControlFlow::Continue(())
    }

    fn warn(&self, failure: &Failure, trouble: &mut Trouble) {
        if trouble.is_new(&failure.to_string(), Instant::now()) {
            let (thing, affordance) = (self.feed.source, &*self.feed.affordance);
            tracing::warn!(%thing, affordance, %failure, "a thing cannot be followed");
            self.status.lost(Unheard { thing, affordance: affordance.to_owned(), reason: failure.to_string() });
        }
    }
}

/// What was last told of a thing that cannot be followed, and when.
#[derive(Debug, Default)]
struct Trouble(Option<(String, Instant)>);

impl Trouble {
    /// Whether this is to be told: it is another trouble than before, or a while has passed.
    fn is_new(&mut self, trouble: &str, now: Instant) -> bool {
        let told = self.0.as_ref().filter(|(told, _)| told == trouble);
        let is_new = told.is_none_or(|(_, when)| now.saturating_duration_since(*when) >= SAME_TROUBLE_AGAIN);
        if is_new {
            self.0 = Some((trouble.to_owned(), now));
        }
        is_new
    }
}

/// Looks a thing up. Others wait until it is found, or until the node has failed at it often enough.
async fn look_up(chain: &Chain, thing: B256, found: &mpsc::Sender<(B256, Option<RegisteredThing>)>) {
    match patiently(&LOOK_UP_PAUSES, || chain.thing(thing)).await {
        // An error says that the service has ended.
        Ok(registered) => drop(found.send((thing, registered)).await),
        Err(error) => tracing::warn!(%error, %thing, "a thing cannot be looked up"),
    }
}

/// Asks a node that may be busy, or starting, a few times.
async fn patiently<T, F>(pauses: &[Duration], ask: impl Fn() -> F) -> Result<T, GatewayError>
where
    F: Future<Output = Result<T, GatewayError>>,
{
    for pause in pauses {
        match ask().await {
            Err(error) => tracing::debug!(%error, "a question to the node is asked again"),
            answered => return answered,
        }
        tokio::time::sleep(*pause).await;
    }
    ask().await
}

#[cfg(test)]
mod tests;
