//! [`Followers`]: subscriptions to the events and properties of the things that name this gateway.
use super::{
    chain::{Chain, RegisteredThing, Voucher},
    limits::{ARRIVED_MAX, FOLLOW_AGAIN, FOLLOWED_MAX, LOOK_UP_PAUSES, LOOKED_UP_MAX, SAME_TROUBLE_AGAIN},
    link::{Link, Since},
    status::{StatusBoard, Unheard},
};
use crate::{Bindings, Delivery, Failure, FailureCode, GatewayError, Operation, Receipt, Subscription, Thing};
use alloy_primitives::{Address, B256, Bytes};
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
    /// The thing whose form brought it.
    pub(crate) thing: B256,
    pub(crate) body: Bytes,
    pub(crate) delivery: Delivery,
    /// Since when others may have brought it, if the link over which it came was lost shortly before.
    pub(crate) missed: Option<Since>,
    /// What the description says that its payload is read through, if it is one.
    pub(crate) mapping: B256,
    pub(crate) receipt: Receipt,
}

/// A thing that is followed.
struct Followed {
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
        let followers = Self { own, bindings, things: BTreeMap::new(), arrivals, looked_up, status, search: None };
        (followers, FollowerEvents { arrivals: arrived, looked_up: found })
    }

    /// Subscriptions that stand.
    pub(crate) fn len(&self) -> usize {
        self.things.values().flat_map(|followed| &followed.tasks).filter(|task| !task.is_finished()).count()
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
        let Some(registered) = registered.filter(|thing| thing.gateways.contains(&self.own)) else {
            self.things.remove(&id);
            self.status.heard(id, None);
            self.follow_waiting();
            return;
        };
        let is_same = |followed: &Followed| followed.registered.description == registered.description;
        if self.things.get(&id).is_some_and(is_same) {
            if let Some(followed) = self.things.get_mut(&id) {
                (followed.registered.gateways, followed.registered.voucher) = (registered.gateways, registered.voucher);
            }
        } else {
            self.things.insert(id, Followed { registered, tasks: Vec::new(), is_whole: false });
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
            let way = Way {
                id,
                mapping: thing.mapping(operation, &affordance).unwrap_or_default(),
                thing: thing.clone().with_origin(crate::Origin::Chain(id)),
                operation,
                affordance,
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
    id: B256,
    mapping: B256,
    thing: Thing,
    operation: Operation,
    affordance: String,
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
        let Self { bindings, thing, operation, affordance, gateway, .. } = &self;
        let (mut trouble, mut link) = (Trouble::default(), Link::default());
        loop {
            let messages = match bindings.subscribe(thing, *operation, affordance, gateway).await {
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
                        self.status.heard(self.id, Some(&self.affordance));
                    }
                    let arrived = Arrived {
                        thing: self.id,
                        body: Bytes(message.body),
                        delivery: message.delivery,
                        missed: link.heard(self.status.head(), Instant::now()),
                        mapping: self.mapping,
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
                    // One message that is too large says nothing about the link: else whoever writes to a topic could have others doubted.
                    if failure.code != FailureCode::TooLarge {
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
            let (thing, affordance) = (self.id, &self.affordance);
            tracing::warn!(%thing, affordance, %failure, "a thing cannot be followed");
            self.status.lost(Unheard { thing, affordance: affordance.clone(), reason: failure.to_string() });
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
mod tests {
    use super::*;
    use std::{net::IpAddr, pin::Pin};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[test]
    fn a_trouble_is_told_once_until_it_is_another_or_lasts() {
        let (mut trouble, start) = (Trouble::default(), Instant::now());
        assert!(trouble.is_new("refused", start));
        assert!(!trouble.is_new("refused", start + SAME_TROUBLE_AGAIN - Duration::from_millis(1)));
        assert!(trouble.is_new("refused", start + SAME_TROUBLE_AGAIN));
        assert!(trouble.is_new("unreachable", start));
        assert!(trouble.is_new("refused", start));
    }

    /// A node that never answers.
    struct Silent;

    #[async_trait::async_trait]
    impl crate::service::NodeRpc for Silent {
        async fn call(&self, method: &'static str, _: serde_json::Value) -> Result<serde_json::Value, GatewayError> {
            match method {
                "eth_chainId" => Ok("0x1".into()),
                _ => std::future::pending().await,
            }
        }

        async fn news(&self) {}
    }

    fn followers() -> (Followers, FollowerEvents) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("gateway.toml");
        std::fs::write(&file, "").unwrap();
        let bindings = Bindings::new(crate::GatewayConfig::read(&file).unwrap(), crate::SystemResolver).unwrap();
        Followers::new(Address::repeat_byte(1), Arc::new(bindings), StatusBoard::default())
    }

    #[tokio::test]
    async fn a_new_search_ends_the_one_before() {
        let chain = Chain::open(Arc::new(Silent)).await.unwrap();
        let (mut followers, _events) = followers();
        followers.look_for_all(chain.clone());
        let first = followers.search.clone().unwrap();
        tokio::task::yield_now().await;
        assert!(!first.is_finished());
        followers.look_for_all(chain);
        while !first.is_finished() {
            tokio::task::yield_now().await;
        }
        assert!(!followers.search.unwrap().is_finished());
    }

    #[tokio::test]
    async fn what_there_was_no_room_for_is_followed_when_there_is() {
        let (mut followers, _events) = followers();
        let registered = |events: usize| {
            let form = r#"{"forms": [{"href": "mqtt://broker.test/door"}]}"#;
            let events: Vec<String> = (0..events).map(|number| format!(r#""e{number}": {form}"#)).collect();
            let description = format!(
                r#"{{"@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "t", "security": "none",
                "securityDefinitions": {{"none": {{"scheme": "nosec"}}}}, "events": {{{}}}}}"#,
                events.join(", ")
            );
            Some(RegisteredThing { description, gateways: vec![Address::repeat_byte(1)], voucher: Voucher::None })
        };
        let [second, third] = [1, 2].map(B256::repeat_byte);
        let first = |number: usize| B256::left_padding_from(&number.to_be_bytes());
        (1..FOLLOWED_MAX).for_each(|number| followers.set(first(number), registered(1)));
        followers.set(second, registered(2));
        followers.set(third, registered(1));
        let tasks = |followers: &Followers, id: B256| followers.things[&id].tasks.len();
        assert_eq!((tasks(&followers, second), tasks(&followers, third)), (1, 0));
        followers.set(second, registered(2));
        assert_eq!(followers.len(), FOLLOWED_MAX);
        followers.set(first(1), None);
        assert_eq!((tasks(&followers, second), tasks(&followers, third)), (2, 0));
        followers.set(first(2), None);
        assert_eq!((tasks(&followers, second), tasks(&followers, third)), (2, 1));
        followers.set(second, registered(2));
        assert_eq!(followers.len(), FOLLOWED_MAX, "nothing is followed twice");
    }

    #[tokio::test]
    async fn a_question_that_fails_in_passing_is_asked_again() {
        let asked = std::cell::Cell::new(0);
        let answered_at = |number: usize| {
            asked.set(asked.get() + 1);
            let busy = || GatewayError::Node { method: "pervade_getThing", reason: "busy".to_owned() };
            std::future::ready(if asked.get() >= number { Ok(()) } else { Err(busy()) })
        };
        let pauses = [Duration::from_millis(1); 2];
        assert!(patiently(&pauses, || answered_at(3)).await.is_ok());
        asked.set(0);
        assert!(patiently(&pauses, || answered_at(4)).await.is_err());
        assert_eq!(asked.get(), 3, "others wait");
    }

    #[tokio::test]
    async fn what_a_broker_does_is_tried_again_and_what_the_operator_forbids_is_not() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let board = StatusBoard::default();
        let (asked, mut looked) = mpsc::unbounded_channel();
        let thing = |host: &str| {
            format!(
                r#"{{"@context": "https://www.w3.org/2022/wot/td/v1.1", "id": "urn:t", "title": "t", "security": "none",
                "securityDefinitions": {{"none": {{"scheme": "nosec"}}}},
                "events": {{"e": {{"forms": [{{"href": "mqtt://{host}:{port}/door"}}]}}}}}}"#
            )
        };
        let way = |rule: &str| {
            let folder = tempfile::tempdir().unwrap();
            let file = folder.path().join("gateway.toml");
            std::fs::write(&file, format!("{rule}[[alias]]\nhost = 'broker.test'\naddress = '127.0.0.1'\n")).unwrap();
            let config = crate::GatewayConfig::read(&file).unwrap();
            Way {
                id: B256::ZERO,
                mapping: B256::ZERO,
                thing: Thing::parse(thing("broker.test").as_bytes()).unwrap(),
                operation: Operation::SubscribeEvent,
                affordance: "e".to_owned(),
                gateway: "g".to_owned(),
                bindings: Arc::new(Bindings::new(config, Elsewhere(asked.clone())).unwrap()),
                arrivals: mpsc::channel(1).0,
                pause: Duration::from_millis(1),
                status: board.clone(),
            }
        };
        // Nothing is allowed: it ends.
        way("").follow().await;
        assert!(board.get().unheard[0].reason.contains("allow list"));
        let allowed = format!("[[allow]]\nscheme = 'mqtt'\nhost = 'broker.test'\nport = {port}\npath = '/**'\n");
        let following = tokio::spawn(way(&allowed).follow());
        // Of MQTT 5: "not authorized", then a welcome and a packet that is none; each twice, and once more to see it tried again.
        const REFUSAL: &[u8] = &[0x20, 3, 0, 0x87, 0];
        const NONSENSE: &[u8] = &[0x20, 3, 0, 0, 0, 0x00, 0];
        for answer in [REFUSAL, REFUSAL, NONSENSE, NONSENSE, REFUSAL] {
            let (mut broker, _) = listener.accept().await.unwrap();
            let _ = broker.read(&mut [0; 256]).await.unwrap();
            broker.write_all(answer).await.unwrap();
        }
        following.abort();
        // An address that is forbidden now may be another tomorrow.
        let mut elsewhere = way(&allowed.replace("broker.test", "elsewhere.test"));
        elsewhere.thing = Thing::parse(thing("elsewhere.test").as_bytes()).unwrap();
        let following = tokio::spawn(elsewhere.follow());
        for _ in 0..2 {
            looked.recv().await.unwrap();
        }
        following.abort();
    }

    /// Names lead to a network at home, and who looks is told.
    struct Elsewhere(mpsc::UnboundedSender<String>);

    impl crate::Resolve for Elsewhere {
        fn resolve(&self, name: String) -> Pin<Box<dyn Future<Output = std::io::Result<Vec<IpAddr>>> + Send + '_>> {
            self.0.send(name).unwrap();
            Box::pin(async { Ok(vec![IpAddr::from([192, 168, 1, 1])]) })
        }
    }
}
