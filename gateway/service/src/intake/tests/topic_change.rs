//! Tests of a change of a thing's topic or event, against Mosquitto.
use super::{Destinations, start_broker};
use crate::{
    GatewayConfig, GatewaySetup,
    chain::{RegisteredThing, TrustLevel},
    ownership::OwnedThing,
    private::PrivateFeed,
    status::StatusBoard,
    subscriptions::SubscriptionManager,
};
use alloy_primitives::{Address, B256};
use pervade_bindings::{Bindings, Tenant};
use pervade_journal::Journal;
use pervade_rpc_types::SourceState;
use pervade_testkit::Mosquitto;
use serde_json::json;
use std::{process::Command, sync::Arc, time::Duration};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};

const THING: B256 = B256::ZERO;
const OWN: Address = Address::ZERO;

/// A broker, and a gateway that serves one thing.
struct Site {
    broker: Mosquitto,
    journal: Journal,
    is_private: bool,
    /// What the next assignment of a private stream says of its past.
    has_joined: bool,
    has_erasures: bool,
    /// The `client_id_prefix` at the next start of the gateway.
    prefix: &'static str,
    /// The name of the thing's event in the next assignment.
    event: &'static str,
    /// The ports of further brokers that the gateway may use.
    other_ports: Vec<u16>,
    gateway: Option<(SubscriptionManager, Arc<Bindings>)>,
}

async fn eventually(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !condition().await {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_secs(60), waiting).await.expect(what);
}

impl Site {
    fn new(is_private: bool) -> Self {
        Self {
            broker: start_broker(),
            journal: Journal::in_memory(),
            is_private,
            has_joined: false,
            has_erasures: false,
            prefix: "",
            event: "e",
            other_ports: Vec::new(),
            gateway: None,
        }
    }

    /// Gives the thing a topic, or takes it from the gateway. Returns once the change is complete.
    async fn assign(&mut self, topic: Option<&str>) {
        let manager = self.begin_change(self.broker.port, topic).await;
        let status = manager.destinations.status.clone();
        let is_connected = async || status.get().sources.iter().all(|source| source.state == SourceState::Connected);
        eventually("a connection", is_connected).await;
        manager.save_assignments().await.unwrap();
    }

    /// Gives the thing a topic at the broker on `port`, and waits for the end of the change without saving it.
    async fn move_to(&mut self, port: u16, topic: &str) {
        let status = self.begin_change(port, Some(topic)).await.destinations.status.clone();
        let is_connected =
            async || matches!(&status.get().sources[..], [source] if source.state == SourceState::Connected);
        eventually("a connection", is_connected).await;
    }

    /// Tells the gateway of a topic at the broker on `port`, and starts the gateway if it is down.
    async fn begin_change(&mut self, port: u16, topic: Option<&str>) -> &mut SubscriptionManager {
        let url = format!("mqtt://127.0.0.1:{port}");
        if self.gateway.is_none() {
            let directory = tempfile::tempdir().unwrap();
            let file = directory.path().join("gateway.toml");
            let section = format!("[[broker]]\nhost = '127.0.0.1'\nclient_id_prefix = '{}'\n", self.prefix);
            std::fs::write(&file, section).unwrap();
            let mut config = GatewayConfig::read(&file).unwrap();
            for allowed in self.other_ports.iter().chain([&self.broker.port]) {
                config.bindings.allow_url(&format!("mqtt://127.0.0.1:{allowed}"), &[Tenant::Anyone]).unwrap();
            }
            let GatewaySetup { bindings, settings } = config.into_setup();
            let to = Destinations::new(self.journal.clone(), StatusBoard::default());
            let (mut manager, _) = SubscriptionManager::new(OWN, bindings.clone(), settings, to);
            manager.load_assignments().await.unwrap();
            self.gateway = Some((manager, bindings));
        }
        let (manager, bindings) = self.gateway.as_mut().unwrap();

        let thing = topic.map(|topic| {
            let description = json!({ "events": { (self.event): { "forms": [{ "href": url, "mqv:topic": topic }] } } });
            let registered = RegisteredThing {
                id: "urn:door".to_owned(),
                description: description.to_string(),
                gateways: vec![OWN],
                trust_level: TrustLevel::Gateway,
                ..Default::default()
            };
            OwnedThing { registered, principal: bindings.tenants().principal(OWN) }
        });
        match thing {
            Some(thing) if self.is_private => {
                let mut feed = PrivateFeed::new(OWN, &[OWN], B256::ZERO, false);
                feed.has_joined = self.has_joined;
                feed.has_erasures = self.has_erasures;
                manager.set_private(THING, thing, Arc::new(feed));
            }
            thing => manager.set(THING, thing),
        }
        manager
    }

    async fn stop_gateway(&mut self) {
        let (manager, _) = self.gateway.take().unwrap();
        let status = manager.destinations.status.clone();
        drop(manager);
        eventually("the end of the subscription", async || status.get().sources.is_empty()).await;
    }

    /// Publishes a message. Returns whether a session has a subscription for it.
    fn publish(&self, topic: &str, payload: &str) -> bool {
        let mut command = Command::new("mosquitto_pub");
        command.args(["-h", "127.0.0.1", "-p", &self.broker.port.to_string(), "-V", "5", "-q", "1", "-d"]);
        let output = command.args(["-t", topic, "-m", payload]).output().unwrap();
        assert!(output.status.success());
        String::from_utf8_lossy(&output.stdout).contains("RC:0")
    }

    /// Publishes `last`, and returns the payloads in the journal once it is among them.
    async fn payloads_until(&self, topic: &str, last: &str) -> Vec<String> {
        self.publish(topic, last);
        let payloads = async || {
            let public = self.journal.all().await.into_iter().map(|entry| entry.payload);
            let private = self.journal.all_private(THING).await.into_iter().map(|one| one.message.payload);
            let all = public.chain(private);
            let mut texts = Vec::from_iter(all.map(|payload| String::from_utf8_lossy(&payload).into_owned()));
            // A change can cut off an acknowledgment, and the journal then gets a marked copy.
            texts.dedup();
            texts
        };
        eventually(last, async || payloads().await.iter().any(|payload| payload == last)).await;
        payloads().await
    }
}

/// A single topic keeps its client ID across the change, and a filter does not.
#[tokio::test]
async fn long_messages_that_wait_for_the_old_topic_are_published_first() {
    for (old, new, is_private) in [("old/1", "new/1", false), ("old/+", "new/+", false), ("old/1", "new/+", true)] {
        let mut site = Site::new(is_private);
        site.assign(Some(old)).await;
        site.stop_gateway().await;
        assert!(site.publish("old/1", "a") && site.publish("old/1", "b"));

        site.assign(Some(new)).await;
        let has_session = site.publish("old/1", "late");
        assert_eq!(site.payloads_until("new/1", "c").await, ["a", "b", "c"], "{old}");
        assert!(!has_session, "{old} still has a session");
    }
}

#[tokio::test]
async fn long_what_was_sent_in_between_does_not_return_with_the_old_topic() {
    for (old, interim) in [("old/+", Some("new/+")), ("old/1", Some("new/1")), ("old/+", None)] {
        let mut site = Site::new(true);
        site.assign(Some(old)).await;
        site.payloads_until("old/1", "a").await;
        site.assign(interim).await;
        site.publish("old/1", "erased");
        site.assign(Some(old)).await;
        assert_eq!(site.payloads_until("old/1", "b").await, ["a", "b"], "{interim:?}");

        // The new session survives a restart.
        site.stop_gateway().await;
        site.publish("old/1", "c");
        site.assign(Some(old)).await;
        assert_eq!(site.payloads_until("old/1", "d").await, ["a", "b", "c", "d"], "{interim:?}");
    }
}

#[tokio::test]
async fn long_renamed_event_is_drained_and_comes_back_without_a_backlog() {
    // The control keeps its event and its topic, and so its session.
    for (event, topic, expected) in
        [("renamed", "new/1", &["a", "b", "c"][..]), ("e", "old/1", &["a", "b", "between", "c"])]
    {
        let has_ended = event == "renamed";
        let mut site = Site::new(false);
        site.assign(Some("old/1")).await;
        site.payloads_until("old/1", "a").await;
        site.stop_gateway().await;
        assert!(site.publish("old/1", "b"));

        // The old event stays in the status until it has been drained, so this waits for that too.
        site.event = event;
        site.assign(Some(topic)).await;
        let abandoned = site.journal.transact(|transaction| transaction.abandoned_sessions(THING)).await.unwrap();
        assert_eq!(abandoned.is_empty(), !has_ended, "{event}");
        assert_eq!(site.publish("old/1", "between"), !has_ended, "{event}");

        site.event = "e";
        site.assign(Some("old/1")).await;
        assert_eq!(site.payloads_until("old/1", "c").await, expected, "{event}");
        assert!(!site.journal.all().await.last().unwrap().is_possible_duplicate, "{event}");
    }
}

#[tokio::test]
async fn long_renewed_session_survives_a_restart_while_it_waits_for_a_drain() {
    // The system accepts connections to this socket, and nothing answers them.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent_port = silent.local_addr().unwrap().port();
    let mut site = Site { other_ports: vec![silent_port], ..Site::new(true) };
    site.assign(Some("old/+")).await;
    site.assign(None).await;
    // The control: what the stale session has queued is discarded.
    assert!(site.publish("old/1", "erased"));
    site.begin_change(silent_port, Some("new/+")).await.save_assignments().await.unwrap();

    let status = site.begin_change(site.broker.port, Some("old/+")).await.destinations.status.clone();
    let abandoned = || site.journal.transact(|transaction| transaction.abandoned_sessions(THING));
    eventually("the renewal", async || abandoned().await.unwrap().is_empty()).await;
    assert_eq!(status.get().sources[0].state, SourceState::Connecting, "the drain has ended first");
    eventually("the new session", async || site.publish("old/1", "a")).await;
    site.stop_gateway().await;

    // From now on the other broker closes each connection, so the drain gives up quickly.
    tokio::spawn(async move { while silent.accept().await.is_ok() {} });
    site.assign(Some("old/+")).await;
    assert_eq!(site.payloads_until("old/1", "b").await, ["a", "b"]);
}

/// Makes a broker reachable on a second port too, as under another name.
fn forward(listener: TcpListener, port: u16) {
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut broker = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut broker).await });
        }
    });
}

#[tokio::test]
async fn long_return_to_an_earlier_name_of_the_broker_keeps_what_waits_there() {
    // The control is another broker. The session at the first one is deleted, so that it collects no copies.
    for (interim, expected) in
        [("alias", &["a", "waiting", "b"][..]), ("typo", &["a", "waiting", "b"]), ("other", &["a", "b"])]
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let other = start_broker();
        let port = if interim == "other" { other.port } else { listener.local_addr().unwrap().port() };
        let mut site = Site { other_ports: vec![port], ..Site::new(true) };
        if interim == "alias" {
            forward(listener, site.broker.port);
        } else {
            tokio::spawn(async move { while listener.accept().await.is_ok() {} });
        }
        site.assign(Some("old/1")).await;
        site.payloads_until("old/1", "a").await;

        let manager = site.begin_change(port, Some("old/1")).await;
        manager.save_assignments().await.unwrap();
        // No broker answers at the mistyped port, and its owner corrects it while the gateway runs.
        if interim != "typo" {
            let status = manager.destinations.status.clone();
            let is_connected =
                async || matches!(&status.get().sources[..], [source] if source.state == SourceState::Connected);
            eventually("a connection", is_connected).await;
            manager.save_assignments().await.unwrap();
            site.stop_gateway().await;
        }
        assert_eq!(site.publish("old/1", "waiting"), interim != "other");
        site.assign(Some("old/1")).await;
        assert_eq!(site.payloads_until("old/1", "b").await, expected, "{interim}");
    }
}

#[tokio::test]
async fn long_messages_that_wait_at_the_old_broker_are_published_first() {
    // The control is another name of the same broker, whose session must stay.
    for (topic, is_private, is_alias, has_typo) in
        [("old/1", false, false, false), ("old/+", true, false, true), ("old/1", true, true, false)]
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let spare_port = listener.local_addr().unwrap().port();
        let other = start_broker();
        let port = if is_alias { spare_port } else { other.port };
        let mut site = Site { other_ports: vec![spare_port, other.port], ..Site::new(is_private) };
        if is_alias {
            forward(listener, site.broker.port);
        } else {
            tokio::spawn(async move { while listener.accept().await.is_ok() {} });
        }
        site.assign(Some(topic)).await;
        site.stop_gateway().await;
        assert!(site.publish("old/1", "a") && site.publish("old/1", "b"));

        if has_typo {
            let status = site.begin_change(spare_port, Some(topic)).await.destinations.status.clone();
            let has_failed = async || status.get().sources.iter().any(|source| source.state == SourceState::Failing);
            eventually("the report of the typo", has_failed).await;
        }
        site.move_to(port, topic).await;
        if !is_alias {
            assert!(!site.publish("old/1", "late"), "the old broker still has a session");
            site.broker = other;
        }
        assert_eq!(site.payloads_until("old/1", "c").await, ["a", "b", "c"], "{topic} {is_alias}");
    }
}

#[tokio::test]
async fn long_crash_after_the_first_connection_of_a_move_leaves_nothing_at_the_old_broker() {
    // The control is another name of the same broker. It has a session at the restart too, which must stay.
    for (is_private, is_alias) in [(false, false), (true, false), (true, true)] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let other = start_broker();
        let port = if is_alias { listener.local_addr().unwrap().port() } else { other.port };
        let mut site = Site { other_ports: vec![port], has_erasures: is_alias, ..Site::new(is_private) };
        forward(listener, site.broker.port);
        site.assign(Some("door")).await;
        site.stop_gateway().await;

        // The gateway connects to the new address, and its journal keeps nothing of that.
        let journal = std::mem::replace(&mut site.journal, Journal::in_memory());
        site.move_to(port, "door").await;
        site.stop_gateway().await;
        site.journal = journal;
        assert!(site.publish("door", "a") && site.publish("door", "b"));

        site.move_to(port, "door").await;
        if !is_alias {
            assert!(!site.publish("door", "late"), "the old broker still has a session");
            site.broker = other;
        }
        assert_eq!(site.payloads_until("door", "c").await, ["a", "b", "c"], "{is_private} {is_alias}");
    }
}

#[tokio::test]
async fn long_private_stream_does_not_return_to_a_session_that_a_new_journal_has_not_seen_it_leave() {
    // The controls have erased nothing, or have only lost the journal.
    for (has_joined, has_erasures, interim, is_discarded) in [
        (true, false, None, true),
        (false, true, Some("new/+"), true),
        (false, false, Some("new/+"), false),
        (false, true, None, false),
    ] {
        let mut site = Site::new(true);
        site.assign(Some("old/+")).await;
        site.stop_gateway().await;
        site = Site { journal: Journal::in_memory(), has_joined, has_erasures, ..site };
        if interim.is_some() {
            site.assign(interim).await;
        }
        assert!(site.publish("old/1", "earlier"));
        site.assign(Some("old/+")).await;
        site.payloads_until("old/1", "a").await;

        // The new session survives a restart.
        site.stop_gateway().await;
        assert!(site.publish("old/1", "b"));
        site.assign(Some("old/+")).await;
        let expected = &["earlier", "a", "b", "c"][usize::from(is_discarded)..];
        assert_eq!(site.payloads_until("old/1", "c").await, expected, "{has_joined} {has_erasures} {interim:?}");
    }
}

#[tokio::test]
async fn long_messages_that_wait_under_the_old_client_id_are_published_first() {
    // The control has lost the journal, and with it the old prefix.
    for (topic, is_private, expected) in
        [("old/1", false, &["a", "b", "c"][..]), ("old/+", true, &["a", "b", "c"]), ("old/1", false, &["c"])]
    {
        let mut site = Site::new(is_private);
        site.assign(Some(topic)).await;
        site.payloads_until("old/1", "a").await;
        site.stop_gateway().await;
        assert!(site.publish("old/1", "b"));
        if expected == ["c"] {
            site.journal = Journal::in_memory();
        }

        site.prefix = "plant-";
        site.assign(Some(topic)).await;
        assert_eq!(site.payloads_until("old/1", "c").await, expected, "{topic}");
        let warnings = site.gateway.as_ref().unwrap().0.destinations.status.get().rejections;
        assert!(warnings.is_empty(), "{warnings:?}");
    }
}

#[tokio::test]
async fn long_renamed_event_on_the_same_topic_keeps_its_messages_in_order() {
    let mut site = Site::new(false);
    site.assign(Some("door")).await;
    site.stop_gateway().await;
    assert!(site.publish("door", "a"));

    // The drain unsubscribes the old session, so the new one has to be there for a message that arrives meanwhile.
    site.event = "renamed";
    site.begin_change(site.broker.port, Some("door")).await;
    eventually("the drain", async || !site.journal.all().await.is_empty()).await;
    assert_eq!(site.payloads_until("door", "b").await, ["a", "b"]);

    // The control comes after the overlap, and has no mark.
    site.move_to(site.broker.port, "door").await;
    assert_eq!(site.payloads_until("door", "c").await, ["a", "b", "c"]);
    assert!(!site.journal.all().await.last().unwrap().is_possible_duplicate);
}
