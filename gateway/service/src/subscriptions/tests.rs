use super::{task::LogThrottle, *};
use crate::{
    GatewayConfig, GatewaySetup,
    limits::{REPEAT_LOG_INTERVAL, SUBSCRIPTIONS_MAX},
};
use pervade_bindings::{BindingsConfig, Resolve, StreamPosition};
use pervade_journal::{Append, FeedState, FeedUpdate, Journal};
use std::{net::IpAddr, pin::Pin, time::Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[test]
fn logs_error_once_until_it_changes_or_persists() {
    let mut throttle = LogThrottle::default();
    let start = Instant::now();
    assert!(throttle.is_new("rejected", start));
    assert!(!throttle.is_new("rejected", start + REPEAT_LOG_INTERVAL - Duration::from_millis(1)));
    assert!(throttle.is_new("rejected", start + REPEAT_LOG_INTERVAL));
    assert!(throttle.is_new("unreachable", start));
    assert!(throttle.is_new("rejected", start));
}

/// A mock node that responds only to `pervade_signingDomain`.
struct HangingNode;

#[async_trait::async_trait]
impl crate::NodeRpc for HangingNode {
    async fn call(
        &self,
        method: &'static str,
        _: serde_json::Value,
    ) -> Result<Box<serde_json::value::RawValue>, GatewayError> {
        match method {
            "pervade_signingDomain" => {
                Ok(serde_json::value::to_raw_value(&pervade_rpc_types::TypedDataDomain::default()).unwrap())
            }
            _ => std::future::pending().await,
        }
    }

    async fn wait_for_activity(&self) {}
}

fn destinations(status: StatusBoard) -> Destinations {
    Destinations::new(Journal::in_memory(), status)
}

fn subscriptions() -> (SubscriptionManager, LookedUp) {
    subscriptions_of(&[Tenant::Anyone])
}

fn subscriptions_of(tenants: &[Tenant]) -> (SubscriptionManager, LookedUp) {
    let mut config = GatewayConfig::default();
    config.bindings.allow_url("mqtt://elsewhere.test", tenants).unwrap();
    let GatewaySetup { bindings, settings } = config.into_setup();
    SubscriptionManager::new(Address::repeat_byte(1), bindings, settings, destinations(StatusBoard::default()))
}

#[tokio::test]
async fn tenant_cannot_take_the_subscriptions_of_another() {
    let [greedy, victim, outsider] = [0xa, 0xb, 0xc].map(Address::repeat_byte);
    let (mut subscriptions, _events) = subscriptions_of(&[greedy, victim].map(Tenant::Account));
    let tenants = subscriptions.bindings.tenants().clone();
    let thing = |owner: Address| {
        let description = r#"{"events": {"e": {"forms": [{"href": "mqtt://elsewhere.test/door"}]}}}"#.to_owned();
        let registered = RegisteredThing { description, gateways: vec![Address::repeat_byte(1)], ..Default::default() };
        Some(OwnedThing { registered, principal: tenants.principal(owner) })
    };
    let id = |number: usize| B256::left_padding_from(&number.to_be_bytes());
    let last_error = |subscriptions: &SubscriptionManager| subscriptions.status.get().subscription_errors[0].clone();
    (0..SUBSCRIPTIONS_MAX).for_each(|number| subscriptions.set(id(number), thing(outsider)));
    assert_eq!(subscriptions.len(), 0);
    assert!(last_error(&subscriptions).reason.contains(&format!("owner {outsider} is not a tenant")));
    (0..SUBSCRIPTIONS_MAX).for_each(|number| subscriptions.set(id(number), thing(greedy)));
    assert!(last_error(&subscriptions).reason.contains(&format!("tenant {greedy} has used its share of 512")));
    subscriptions.set(B256::repeat_byte(1), thing(victim));
    let counts = |subscriptions: &SubscriptionManager| subscriptions.counts().into_values().collect::<Vec<_>>();
    assert_eq!(counts(&subscriptions), [SUBSCRIPTIONS_MAX / 2, 1]);
    // A new owner gets a new subscription, whose version does not match the values that the old one cached.
    let version = subscriptions.things[&id(0)].version;
    subscriptions.set(id(0), thing(victim));
    assert!(!subscriptions.is_current_version(version));
    assert_eq!(counts(&subscriptions), [SUBSCRIPTIONS_MAX / 2, 2], "a postponed subscription took the free place");
}

#[tokio::test]
async fn new_scan_cancels_previous_one() {
    let chain = Chain::open(Arc::new(HangingNode)).await.unwrap();
    let (mut subscriptions, _events) = subscriptions();
    subscriptions.scan_all(chain.clone(), Vec::new());
    let first = subscriptions.scan.clone().unwrap();
    tokio::task::yield_now().await;
    assert!(!first.is_finished());
    subscriptions.scan_all(chain, Vec::new());
    while !first.is_finished() {
        tokio::task::yield_now().await;
    }
    assert!(!subscriptions.scan.unwrap().is_finished());
}

#[tokio::test]
async fn starts_postponed_subscriptions_when_capacity_frees_up() {
    let (mut subscriptions, _events) = subscriptions();
    let principal = subscriptions.bindings.tenants().principal(Address::ZERO);
    let registered = |events: usize| {
        let form = r#"{"forms": [{"href": "mqtt://broker.test/door"}]}"#;
        let events: Vec<String> = (0..events).map(|number| format!(r#""e{number}": {form}"#)).collect();
        let description = format!(
            r#"{{"@context": "https://www.w3.org/2022/wot/td/v1.1", "title": "t", "security": "none",
                "securityDefinitions": {{"none": {{"scheme": "nosec"}}}}, "events": {{{}}}}}"#,
            events.join(", ")
        );
        let registered = RegisteredThing { description, gateways: vec![Address::repeat_byte(1)], ..Default::default() };
        Some(OwnedThing { registered, principal: principal.clone() })
    };
    let [second, third] = [1, 2].map(B256::repeat_byte);
    let first = |number: usize| B256::left_padding_from(&number.to_be_bytes());
    (1..SUBSCRIPTIONS_MAX).for_each(|number| subscriptions.set(first(number), registered(1)));
    subscriptions.set(second, registered(2));
    subscriptions.set(third, registered(1));
    let tasks = |subscriptions: &SubscriptionManager, id: B256| subscriptions.things[&id].tasks.len();
    assert_eq!((tasks(&subscriptions, second), tasks(&subscriptions, third)), (1, 0));
    subscriptions.set(second, registered(2));
    assert_eq!(subscriptions.len(), SUBSCRIPTIONS_MAX);
    subscriptions.set(first(1), None);
    assert_eq!((tasks(&subscriptions, second), tasks(&subscriptions, third)), (2, 0));
    subscriptions.set(first(2), None);
    assert_eq!((tasks(&subscriptions, second), tasks(&subscriptions, third)), (2, 1));
    subscriptions.set(second, registered(2));
    assert_eq!(subscriptions.len(), SUBSCRIPTIONS_MAX, "no subscription is duplicated");
}

#[tokio::test]
async fn retries_failed_node_call() {
    let calls = std::cell::Cell::new(0);
    let succeed_on_call = |number: usize| {
        calls.set(calls.get() + 1);
        let busy = || GatewayError::Node { method: "pervade_getThing", reason: "busy".to_owned() };
        std::future::ready(if calls.get() >= number { Ok(()) } else { Err(busy()) })
    };
    let delays = [Duration::from_millis(1); 2];
    assert!(with_retries(&delays, || succeed_on_call(3)).await.is_ok());
    calls.set(0);
    assert!(with_retries(&delays, || succeed_on_call(4)).await.is_err());
    assert_eq!(calls.get(), 3, "retries are bounded");
}

#[tokio::test]
async fn retries_broker_errors_but_not_policy_rejections() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let board = StatusBoard::default();
    let (calls, mut lookups) = mpsc::unbounded_channel();
    let thing = |host: &str| {
        format!(
            r#"{{"@context": "https://www.w3.org/2022/wot/td/v1.1", "id": "urn:t", "title": "t", "security": "none",
                "securityDefinitions": {{"none": {{"scheme": "nosec"}}}},
                "events": {{"e": {{"forms": [{{"href": "mqtt://{host}:{port}/door"}}]}}}}}}"#
        )
    };
    let subscription_task = |rule: &str| {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("gateway.toml");
        std::fs::write(&file, format!("{rule}[[alias]]\nhost = 'broker.test'\naddress = '127.0.0.1'\n")).unwrap();
        let config = BindingsConfig::read(&file).unwrap();
        SubscriptionTask {
            feed: Arc::new(Feed { affordance: "e".into(), ..Feed::default() }),
            thing: Thing::parse(thing("broker.test").as_bytes()).unwrap(),
            operation: Operation::SubscribeEvent,
            gateway: "g".to_owned(),
            in_progress: None,
            bindings: Arc::new(Bindings::new(config, PrivateResolver(calls.clone())).unwrap()),
            delay: Duration::from_millis(1),
            predecessors: Predecessors::default(),
            to: destinations(board.clone()),
        }
    };
    // The task ends if the allow list does not cover the form.
    subscription_task("").run().await;
    assert!(board.get().subscription_errors[0].reason.contains("allow list"));
    let allowed = format!("[[allow]]\nscheme = 'mqtt'\nhost = 'broker.test'\nport = {port}\npath = '/**'\n")
        + "tenants = ['*']\noperations = ['subscribe']\n";
    let running = tokio::spawn(subscription_task(&allowed).run());
    // MQTT 5 replies: "not authorized", or a successful CONNACK followed by a malformed packet. Each is sent twice, and
    // a final connection proves the last retry.
    const NOT_AUTHORIZED: &[u8] = &[0x20, 3, 0, 0x87, 0];
    const MALFORMED: &[u8] = &[0x20, 3, 0, 0, 0, 0x00, 0];
    for response in [NOT_AUTHORIZED, NOT_AUTHORIZED, MALFORMED, MALFORMED, NOT_AUTHORIZED] {
        let (mut broker, _) = listener.accept().await.unwrap();
        let _ = broker.read(&mut [0; 256]).await.unwrap();
        broker.write_all(response).await.unwrap();
    }
    running.abort();
    // A host that resolves to a forbidden address is retried, because its DNS record may change.
    let mut private_host = subscription_task(&allowed.replace("broker.test", "elsewhere.test"));
    private_host.thing = Thing::parse(thing("elsewhere.test").as_bytes()).unwrap();
    let running = tokio::spawn(private_host.run());
    for _ in 0..2 {
        lookups.recv().await.unwrap();
    }
    running.abort();
}

/// A resolver that returns a private address and reports every lookup.
struct PrivateResolver(mpsc::UnboundedSender<String>);

impl Resolve for PrivateResolver {
    fn resolve(&self, name: String) -> Pin<Box<dyn Future<Output = std::io::Result<Vec<IpAddr>>> + Send + '_>> {
        self.0.send(name).unwrap();
        Box::pin(async { Ok(vec![IpAddr::from([192, 168, 1, 1])]) })
    }
}

const OLD_KEY: Address = Address::repeat_byte(1);
const DOORS: [B256; 3] = [B256::repeat_byte(1), B256::repeat_byte(2), B256::repeat_byte(3)];

fn door(manager: &SubscriptionManager, gateway: Address) -> OwnedThing {
    let description = r#"{"events": {"e": {"forms": [{"href": "mqtt://broker.test/door"}]}}}"#.to_owned();
    let registered = RegisteredThing { description, gateways: vec![gateway], ..Default::default() };
    OwnedThing { registered, principal: manager.bindings.tenants().principal(Address::ZERO) }
}

/// Returns a manager that has just started with a journal in which [`DOORS`] name [`OLD_KEY`].
async fn restarted(directory: &std::path::Path, own: Address) -> SubscriptionManager {
    drop(Journal::open(directory, 1, OLD_KEY).unwrap());
    let journal = Journal::open(directory, 1, own).unwrap();
    let [mut before, mut after] = [OLD_KEY, own].map(|own| {
        let mut manager = subscriptions().0;
        manager.own = own;
        manager.destinations.journal = journal.clone();
        manager
    });
    let to = std::mem::replace(&mut before.destinations, destinations(StatusBoard::default()));
    for id in DOORS {
        before.set(id, Some(door(&before, OLD_KEY)));
    }
    before.destinations = to;
    before.save_assignments().await.unwrap();
    after.load_assignments().await.unwrap();
    after
}

#[tokio::test]
async fn collects_the_things_that_the_node_had_not_listed_when_the_link_broke() {
    let directory = tempfile::tempdir().unwrap();
    let mut manager = restarted(directory.path(), OLD_KEY).await;
    manager.set(DOORS[0], None);
    manager.save_assignments().await.unwrap();
    manager.set(DOORS[1], None);
    manager.collect_offline();
    assert!(manager.things.keys().eq(&DOORS[2..]));
}

#[tokio::test]
async fn new_key_collects_for_the_things_that_still_name_the_old_one() {
    let directory = tempfile::tempdir().unwrap();
    let new_key = Address::repeat_byte(2);
    let mut manager = restarted(directory.path(), new_key).await;
    for (id, gateway) in DOORS.into_iter().zip([OLD_KEY, new_key, Address::ZERO]) {
        assert_eq!(manager.keep_until_replaced(id, &door(&manager, gateway)), gateway == OLD_KEY);
    }
    assert!(manager.things.keys().eq(&DOORS[..1]));
    let version = manager.last_version;
    manager.set(DOORS[0], Some(door(&manager, new_key)));
    assert!(manager.is_current_version(version), "the replacement interrupted the subscription");
}

#[tokio::test]
async fn renamed_event_continues_at_the_offset_of_its_stream() {
    let (mut manager, _lookups) = subscriptions();
    let mut assign = |event: &str, queue: &str| {
        let description =
            format!(r#"{{"events": {{"{event}": {{"forms": [{{"href": "amqp://broker.test/v/{queue}"}}]}}}}}}"#);
        let mut thing = door(&manager, OLD_KEY);
        thing.registered.description = description;
        manager.set(DOORS[0], Some(thing));
        manager.things[&DOORS[0]].tasks[0].feed.clone()
    };
    let first = assign("first", "log");
    let renamed = assign("renamed", "log");
    let control = assign("third", "other");

    let state = FeedState { offset: Some(41), ..FeedState::default() };
    let feed = Some(FeedUpdate { id: first.key, state, receipt: None, latest: None, counter: None });
    let journal = &manager.destinations.journal;
    journal.append(Tenant::Anyone, Append { parts: Vec::new(), entry: None, feed, on_synced: Box::new(|| ()) }).await;
    journal.flush().await;
    assert_eq!(renamed.inherited_position(journal).await, Some(StreamPosition::Inherited(41)));
    assert_eq!(control.former_key, None);
}
