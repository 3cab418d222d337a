//! Tests of subscriptions that end and come back.
use super::{Destinations, payloads, publish, start_broker};
use crate::{
    GatewayConfig, GatewaySetup,
    chain::{RegisteredThing, TrustLevel},
    intake::{Intake, RETURNED, UNRECORDED},
    ownership::OwnedThing,
    status::StatusBoard,
    subscriptions::{Feed, SubscriptionManager},
};
use alloy_primitives::{Address, B256};
use pervade_bindings::{AckWindow, ConnectionId, Identity, InboundMessage, MessageId, StreamPosition, Tenant};
use pervade_journal::Journal;
use std::{sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

const POLL: Duration = Duration::from_millis(10);

/// Waits for the first entry with a payload, and returns whether it is marked.
async fn is_marked(journal: &Journal, payload: char) -> bool {
    loop {
        if let Some((_, rest)) = payloads(journal).await.split_once(payload) {
            return rest.starts_with('?');
        }
        sleep(POLL).await;
    }
}

/// Returns the marks of a message before, during and after a period in which the thing has another title, or
/// does not name the gateway. `is_saved` is whether the journal learns of that period before it ends.
async fn marks(interim: Option<&str>, is_saved: bool) -> [bool; 3] {
    let broker = start_broker();
    let journal = Journal::in_memory();
    let url = format!("mqtt://127.0.0.1:{}", broker.port);
    let mut config = GatewayConfig::default();
    config.bindings.allow_url(&format!("{url}/door"), &[Tenant::Anyone]).unwrap();
    let GatewaySetup { bindings, settings } = config.into_setup();
    let thing = |title: &str| {
        let description = format!(
            r#"{{"title": "{title}", "securityDefinitions": {{"none": {{"scheme": "nosec"}}}}, "security": "none",
                "events": {{"e": {{"forms": [{{"href": "{url}/door"}}]}}}}}}"#
        );
        let gateways = vec![Address::ZERO];
        let trust_level = TrustLevel::Gateway;
        let registered = RegisteredThing { description, gateways, trust_level, ..Default::default() };
        OwnedThing { registered, principal: bindings.tenants().principal(Address::ZERO) }
    };
    let to = Destinations::new(journal.clone(), StatusBoard::default());
    let (mut manager, _lookups) = SubscriptionManager::new(Address::ZERO, bindings.clone(), settings, to);
    publish(&broker, "a");
    manager.set(B256::ZERO, Some(thing("first")));
    manager.save_assignments().await.unwrap();
    let before = is_marked(&journal, 'a').await;
    manager.set(B256::ZERO, interim.map(thing));
    if is_saved {
        manager.save_assignments().await.unwrap();
    }
    let count_abandoned = || journal.transact(|transaction| Ok(transaction.abandoned_sessions(B256::ZERO)?.len()));
    publish(&broker, "b");
    manager.set(B256::ZERO, Some(thing("third")));
    manager.save_assignments().await.unwrap();
    let during = is_marked(&journal, 'b').await;
    while count_abandoned().await.unwrap() > 0 {
        sleep(POLL).await;
    }
    publish(&broker, "c");
    [before, during, is_marked(&journal, 'c').await]
}

#[tokio::test]
async fn long_marks_only_what_mosquitto_queued_while_the_subscription_had_ended() {
    for (interim, has_ended) in [(None, true), (Some("second"), false)] {
        let found = timeout(Duration::from_secs(60), Box::pin(marks(interim, true))).await.unwrap();
        assert_eq!(found, [false, has_ended, false], "{interim:?}");
    }
}

#[tokio::test]
async fn marks_the_backlog_of_a_subscription_that_returns_before_its_end_is_saved() {
    let found = timeout(Duration::from_secs(60), Box::pin(marks(None, false))).await.unwrap();
    assert_eq!(found, [false, true, false]);
}

#[tokio::test]
async fn warns_once_of_a_resumed_session_that_had_ended_or_is_unknown() {
    let known = Journal::in_memory();
    let mut window = AckWindow::new();
    for (journal, has_unsaved_end, is_resumed, expected) in [
        (known.clone(), false, false, None),
        (known.clone(), false, true, None),
        (known, true, true, Some((RETURNED, 1))),
        (Journal::in_memory(), false, true, Some((UNRECORDED, 1))),
    ] {
        let feed = Feed { sessions: vec![1], has_unsaved_end, accepts_unsigned: true.into(), ..Feed::default() };
        let mut intake = Intake::open(Arc::new(feed), Destinations::new(journal, StatusBoard::default())).await;
        let connection = ConnectionId { is_resumed, ..ConnectionId::default() };
        let identity = Identity { connection, ..Identity::default() };
        for body in ["a", "b"] {
            intake.receive(InboundMessage { identity, ..window.put(body.into(), None) }).await;
        }
        let warnings = intake.to.status.get().rejections;
        assert_eq!(warnings.first().map(|warning| (warning.reason.as_str(), warning.messages)), expected);
    }
}

#[tokio::test]
async fn private_stream_does_not_return_to_a_stale_offset_after_a_restart() {
    // The control has renewed the session of another source.
    for has_left_position in [true, false] {
        let journal = Journal::in_memory();
        let mut window = AckWindow::new();
        let mut intake = super::intake(&journal).await;
        let connection = ConnectionId { endpoint: 7, ..ConnectionId::default() };
        let identity = Identity { connection, id: MessageId::Offset(3), is_redelivered: false };
        intake.receive(InboundMessage { identity, ..window.put("a".into(), None) }).await;
        assert!(window.settled().await.accepted);

        let returned_ms = journal.now_ms();
        intake.needs_new_session = true;
        intake.on_renewed(has_left_position).await;
        match super::intake(&journal).await.resumption().position {
            Some(StreamPosition::Since(since_ms)) => assert!(has_left_position && since_ms >= returned_ms),
            position => {
                assert!(!has_left_position);
                assert_eq!(position, Some(StreamPosition::After { endpoint: 7, offset: 3 }));
            }
        }
    }
}
