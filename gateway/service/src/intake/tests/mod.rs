//! Tests of the intake with a real journal, and with Mosquitto.
mod abandoned;
mod dead_letters;
mod lost_session;
mod model;
mod peers;
mod private;
mod telegrams;
mod topic_change;

use super::*;
use alloy_primitives::Address;
use pervade_bindings::{
    AckWindow, Bindings, BindingsConfig, ConnectionId, DescriptionOrigin, Identity, MessageId, Operation, Subscription,
    SystemResolver, Tenant, Thing,
};
use pervade_contracts::Rules;
use pervade_testkit::Mosquitto;
use std::{
    process::Command,
    time::{Duration, Instant},
};

async fn intake(journal: &Journal) -> Intake {
    let feed = Feed { accepts_unsigned: true.into(), ..Feed::default() };
    let to = Destinations::new(journal.clone(), StatusBoard::default());
    Intake::open(Arc::new(feed), to).await
}

/// Returns the journal's payloads. A flagged one ends with a question mark.
async fn payloads(journal: &Journal) -> String {
    let show = |entry: &JournaledMessage| {
        String::from_utf8_lossy(&entry.payload).into_owned() + if entry.is_possible_duplicate { "?" } else { "" }
    };
    journal.all().await.iter().map(show).collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn dates_messages_by_arrival_and_in_order_across_restarts() {
    let journal = Journal::in_memory();
    let mut window = AckWindow::new();
    for waited_seconds in [20, 10, 15] {
        let received_at = Instant::now().checked_sub(Duration::from_secs(waited_seconds)).unwrap();
        intake(&journal).await.receive(InboundMessage { received_at, ..window.put("warm".into(), None) }).await;
        assert!(window.settled().await.accepted);
    }
    let times: Vec<u64> = journal.all().await.iter().map(|entry| entry.arrived_at_ms).collect();
    assert!((19_990..29_000).contains(&(journal.now_ms() - times[0])), "{times:?}");
    assert!(times[1] >= times[0] + 9_990 && times[2] == times[1], "{times:?}");
}

#[tokio::test]
async fn marks_only_what_was_received_while_a_predecessor_overlapped() {
    let journal = Journal::in_memory();
    let mut window = AckWindow::new();
    let mut intake = intake(&journal).await;
    let during = window.put("a".into(), None);
    intake.on_overlap_ended();
    intake.receive(during).await;
    let received_at = Instant::now() + Duration::from_millis(1);
    intake.receive(InboundMessage { received_at, ..window.put("b".into(), None) }).await;
    for _ in 0..2 {
        assert!(window.settled().await.accepted);
    }
    assert_eq!(payloads(&journal).await, "a? b");
}

#[tokio::test]
async fn drops_the_retries_of_keyed_messages_across_restarts() {
    let journal = Journal::in_memory();
    let mut window = AckWindow::new();
    for run in [[(1, "a"), (1, "a"), (2, "a")], [(2, "a"), (3, "a"), (3, "b")], [(1, "a"), (3, "b"), (4, "c")]] {
        let mut intake = intake(&journal).await;
        for (key, body) in run {
            let identity = Identity { id: MessageId::Keyed(key), ..Identity::default() };
            intake.receive(InboundMessage { identity, ..window.put(body.into(), None) }).await;
            assert!(window.settled().await.accepted);
        }
    }
    assert_eq!(payloads(&journal).await, "a a a b c");
}

/// From merbanan/rtl_433#2718.
#[tokio::test]
async fn drops_a_repeated_measurement_only_if_it_has_its_own_time() {
    for (drops_repeats, format, expected) in [(true, "unix-ms", 2), (false, "unix-ms", 4), (true, "s-ago", 4)] {
        let journal = Journal::in_memory();
        let mut window = AckWindow::new();
        let rule = serde_json::json!({"value": "$.v", "time": {"path": "$.t", "format": format}});
        let feed = Arc::new(Feed { drops_repeats, ..dead_letters::feed(rule) });
        let mut intake = Intake::open(feed.clone(), Destinations::new(journal.clone(), StatusBoard::default())).await;
        let time = if format == "s-ago" { 5 } else { journal.now_ms() };
        let body = |value| format!(r#"{{"t":{time},"v":{value}}}"#);
        for value in [1, 1, 2, 1] {
            intake.receive(window.put(body(value).into(), None)).await;
        }
        assert_eq!(journal.all().await.len(), expected, "{drops_repeats} {format}");
        let entry = JournaledMessage { arrived_at_ms: journal.now_ms(), ..JournaledMessage::default() };
        let mut is_repeat = |digest: u32| intake.repeats.is_repeat(&feed, digest.into(), body(1).as_bytes(), &entry);
        assert!(!(0..=repeats::REMEMBERED_MAX).any(&mut is_repeat));
        assert_eq!([1, 0].map(is_repeat), [expected == 2, false]);
    }
}

#[tokio::test]
async fn marks_a_measurement_that_may_repeat_one_from_before_a_restart() {
    let journal = Journal::in_memory();
    let mut window = AckWindow::new();
    let rule = serde_json::json!({"value": "$.v", "time": {"path": "$.t", "format": "unix-ms"}});
    let feed = Arc::new(Feed { drops_repeats: true, ..dead_letters::feed(rule) });
    let old_ms = journal.now_ms() - 60_000;
    for time_ms in [old_ms, old_ms, journal.now_ms() + 25_000] {
        let mut intake = Intake::open(feed.clone(), Destinations::new(journal.clone(), StatusBoard::default())).await;
        intake.receive(window.put(format!(r#"{{"t":{time_ms},"v":1}}"#).into(), None)).await;
        assert!(window.settled().await.accepted);
    }
    let marks: Vec<_> = journal.all().await.iter().map(|entry| entry.is_possible_duplicate).collect();
    assert_eq!(marks, [false, true, false]);
}

#[tokio::test]
async fn stream_without_a_message_resumes_at_its_first_connection() {
    let journal = Journal::in_memory();
    let first = journal.now_ms();
    for (started_ms, position) in [(first, None), (first + 1, Some(first)), (first + 2, Some(first))] {
        let mut intake = intake(&journal).await;
        assert_eq!(intake.resumption().position, position.map(StreamPosition::Since));
        intake.on_connected(started_ms).await;
    }
}

#[tokio::test]
async fn acknowledges_and_reports_what_the_chain_would_reject() {
    let journal = Journal::in_memory();
    let mut window = AckWindow::new();
    let mut intake = intake(&journal).await;
    let signed = |ms| format!(r#"{{"sequence": 1, "observedAtMs": {ms}, "payload": "0x", "signature": "0x01"}}"#);
    for body in [
        "a".repeat(Rules::LATEST.limits.payload_bytes_max),
        "a".repeat(Rules::LATEST.limits.payload_bytes_max + 1),
        signed(u64::MAX),
    ] {
        intake.receive(window.put(body.into(), None)).await;
    }
    intake.feed.accepts_unsigned.store(false, Ordering::Relaxed);
    for body in ["unsigned".to_owned(), signed(1)] {
        intake.receive(window.put(body.into(), None)).await;
    }
    for _ in 0..5 {
        assert!(window.settled().await.accepted);
    }
    let kinds: Vec<_> = journal.all().await.iter().map(|entry| entry.kind).collect();
    assert_eq!((kinds, intake.to.status.get().rejections.len()), (vec![EntryKind::Unsigned, EntryKind::Signed], 3));
    let latest_ms = FUTURE_MAX.as_millis() as u64;
    assert!(!is_far_ahead(latest_ms, 0) && is_far_ahead(latest_ms + 1, 0));
}

#[tokio::test]
async fn simulated_uplink_is_acknowledged_and_listed_but_neither_published_nor_kept() {
    let journal = Journal::in_memory();
    let mut window = AckWindow::new();
    let mut intake = intake(&journal).await;
    let uplink = |is_simulated: bool| {
        let ids = r#""end_device_ids":{"device_id":"hall"}"#;
        format!(r#"{{{ids},"uplink_message":{{"f_port":1,"frm_payload":"AQ=="}},"simulated":{is_simulated}}}"#)
    };
    let of_another_sender = r#"{"simulated":true}"#.to_owned();
    for body in [uplink(true), uplink(false), of_another_sender.clone()] {
        intake.receive(window.put(body.into(), None)).await;
        assert!(window.settled().await.accepted);
    }
    assert_eq!(payloads(&journal).await, format!("{} {of_another_sender}", uplink(false)));
    assert_eq!(intake.to.status.get().rejections[0].reason, SIMULATED);
    assert!(intake.to.dead_letters.files(B256::ZERO).await.unwrap().is_empty());
}

#[tokio::test]
async fn current_value_without_identity_is_journaled_only_if_it_is_not_the_last_message() {
    use Delivery::{First, Retained};
    for (id, expected) in [(MessageId::None, "a a b a"), (MessageId::AtMostOnce, "a a b a?")] {
        let journal = Journal::in_memory();
        let mut window = AckWindow::new();
        let identity = Identity { connection: ConnectionId::default(), id, is_redelivered: false };
        for (body, delivery) in [("a", Retained), ("a", First), ("b", First), ("b", Retained), ("a", Retained)] {
            intake(&journal)
                .await
                .receive(InboundMessage { identity, delivery, ..window.put(body.into(), None) })
                .await;
        }
        assert_eq!(payloads(&journal).await, expected);
    }
}

fn start_broker() -> Mosquitto {
    Mosquitto::start("allow_anonymous true").unwrap()
}

/// Publishes retained messages with QoS 1.
fn publish(broker: &Mosquitto, payloads: &str) {
    let port = broker.port.to_string();
    for payload in payloads.split(' ') {
        let mut command = Command::new("mosquitto_pub");
        command.args(["-h", "127.0.0.1", "-p", &port, "-t", "door", "-q", "1", "-r", "-m", payload]);
        assert!(command.output().unwrap().status.success());
    }
}

async fn subscribe(broker: &Mosquitto) -> Subscription {
    let url = format!("mqtt://127.0.0.1:{}/door", broker.port);
    let mut config = BindingsConfig::default();
    config.allow_url(&url, &[Tenant::Anyone]).unwrap();
    let description = format!(
        r#"{{"securityDefinitions": {{"none": {{"scheme": "nosec"}}}}, "security": "none",
            "events": {{"e": {{"forms": [{{"href": "{url}"}}]}}}}}}"#
    );
    let thing = Thing::parse(description.as_bytes()).unwrap().with_origin(DescriptionOrigin::Operator);
    let bindings = Bindings::new(config, SystemResolver).unwrap();
    bindings.subscribe(&thing, Operation::SubscribeEvent, "e", "gateway").await.unwrap()
}

async fn next(messages: &mut Subscription) -> InboundMessage {
    tokio::time::timeout(Duration::from_secs(60), messages.next()).await.unwrap().unwrap().unwrap()
}

#[tokio::test]
async fn mosquitto_delivers_repeated_payloads_once_across_a_crash() {
    let broker = start_broker();
    let directory = tempfile::tempdir().unwrap();
    let open = || Journal::open(directory.path(), 1, Address::ZERO).unwrap();
    publish(&broker, "closed");
    let journal = open();
    let mut messages = subscribe(&broker).await;
    let mut first = intake(&journal).await;
    first.receive(next(&mut messages).await).await;
    journal.flush().await;
    // The acknowledgment is sent while the gateway waits for the next message.
    let publishing = tokio::task::spawn_blocking(move || {
        publish(&broker, "open closed open closed open");
        broker
    });
    // The gateway crashes after it has journaled three messages, whose acknowledgments are lost, and received two more.
    let mut lost = AckWindow::new();
    let mut held = Vec::new();
    for index in 0..5 {
        let mut message = next(&mut messages).await;
        held.push(std::mem::replace(&mut message.ack_handle, lost.put("".into(), None).ack_handle));
        if index < 3 {
            first.receive(message).await;
        }
    }
    let broker = publishing.await.unwrap();
    drop((messages, first, journal));
    publish(&broker, "closed");
    let journal = open();
    let mut messages = subscribe(&broker).await;
    let mut second = intake(&journal).await;
    let mut redelivered = 0;
    loop {
        let message = next(&mut messages).await;
        let is_retained = message.delivery == Delivery::Retained;
        redelivered += usize::from(message.identity.is_redelivered);
        second.receive(message).await;
        if is_retained {
            break;
        }
    }
    assert!(redelivered >= 5);
    assert_eq!(payloads(&journal).await, "closed open closed open closed open closed");
}
