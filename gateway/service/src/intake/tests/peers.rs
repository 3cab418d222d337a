//! Tests of a thing that has several gateways.
use super::*;
use futures_util::FutureExt;

async fn intake_of(journal: &Journal, feed: Feed) -> Intake {
    Intake::open(Arc::new(feed), Destinations::new(journal.clone(), StatusBoard::default())).await
}

#[tokio::test]
async fn acknowledges_what_the_standby_does_not_receive_only_once_it_has_left_the_journal() {
    for (has_peers, is_exclusive) in [(true, true), (true, false), (false, true)] {
        let journal = Journal::in_memory();
        let mut window = AckWindow::new();
        let feed = Feed { has_peers: has_peers.into(), accepts_unsigned: true.into(), ..Feed::default() };
        let mut intake = intake_of(&journal, feed).await;
        let connection = ConnectionId { is_exclusive, ..ConnectionId::default() };
        let identity = Identity { connection, ..Identity::default() };
        // The second message may be the retry of a sender that has had no answer.
        for body in ["a", "a", "b"] {
            intake.receive(InboundMessage { identity, ..window.put(body.into(), None) }).await;
        }

        let is_withheld = has_peers && is_exclusive;
        assert_eq!(payloads(&journal).await, if is_withheld { "a a? b" } else { "a a b" });
        assert_eq!(window.settled().now_or_never().is_none(), is_withheld);
        journal.remove(vec![1, 2, 3]).await.unwrap();
        for _ in 0..2 + usize::from(is_withheld) {
            assert!(window.settled().await.accepted);
        }
    }
}

#[tokio::test]
async fn quorum_refuses_a_repeated_payload_without_an_id_counter_or_timestamp() {
    for (needs_quorum, expected) in [(true, vec![false, false, true]), (false, vec![false, false, false, true, true])] {
        let journal = Journal::in_memory();
        let mut window = AckWindow::new();
        let time = serde_json::json!({"path": "$.t", "format": "unix-ms", "optional": true});
        let feed = dead_letters::feed(serde_json::json!({"value": "$.v", "time": time}));
        let feed = Feed { has_peers: true.into(), needs_quorum: needs_quorum.into(), ..feed };
        let mut intake = intake_of(&journal, feed).await;
        let dated = format!(r#"{{"v":1,"t":{}}}"#, journal.now_ms());
        for body in [r#"{"v":1}"#, r#"{"v":1}"#, r#"{"v":1,"counter":2}"#, &dated, &dated] {
            intake.receive(window.put(body.to_owned().into(), None)).await;
            assert!(window.settled().await.accepted);
        }

        assert_eq!(Vec::from_iter(journal.all().await.iter().map(|entry| entry.is_unique)), expected);
        let rejections = intake.to.status.get().rejections;
        let refused = rejections.first().map(|rejection| (rejection.reason.as_str(), rejection.messages));
        assert_eq!(refused, needs_quorum.then_some((AMBIGUOUS, 1)));
    }
}

#[tokio::test]
async fn quorum_drops_a_redelivery_without_an_id_after_a_restart() {
    for (needs_quorum, expected) in [(true, "a b c"), (false, "a b b? c")] {
        let journal = Journal::in_memory();
        let mut window = AckWindow::new();
        for (is_redelivered, bodies) in [(false, ["a", "b"]), (true, ["b", "c"])] {
            let feed = Feed { has_peers: true.into(), needs_quorum: needs_quorum.into(), ..Feed::default() };
            let mut intake = intake_of(&journal, Feed { accepts_unsigned: true.into(), ..feed }).await;
            let connection = ConnectionId { is_resumed: is_redelivered, ..ConnectionId::default() };
            let identity = Identity { connection, id: MessageId::Queued { id: None, position: None }, is_redelivered };
            for body in bodies {
                intake.receive(InboundMessage { identity, ..window.put(body.into(), None) }).await;
                assert!(window.settled().await.accepted);
            }
        }
        assert_eq!(payloads(&journal).await, expected);
    }
}

#[tokio::test]
async fn timestamp_identifies_the_backlog_of_a_lost_journal_however_late_it_arrives() {
    for is_resumed in [true, false] {
        let journal = Journal::in_memory();
        let mut window = AckWindow::new();
        let rule = serde_json::json!({"value": "$.v", "time": {"path": "$.t", "format": "unix-ms"}});
        let feed = || Feed { has_peers: true.into(), sessions: vec![1], ..dead_letters::feed(rule.clone()) };
        let connection = ConnectionId { is_resumed, ..ConnectionId::default() };
        let identity = Identity { connection, ..Identity::default() };
        let mut message = |time_ms: u64| {
            let body = format!(r#"{{"v":1,"t":{time_ms}}}"#);
            InboundMessage { identity, ..window.put(body.into(), None) }
        };
        let old_ms = journal.now_ms() - 3_600_000;
        intake_of(&journal, feed()).await.receive(message(old_ms)).await;

        // After a restart, the estimate says that the backlog has ended.
        let mut intake = intake_of(&journal, feed()).await;
        intake.gaps = Gaps::new(journal.now_ms(), journal.now_ms());
        let live_ms = journal.now_ms() + gaps::AHEAD_MS_MAX;
        for time_ms in [old_ms + 1, live_ms] {
            intake.receive(message(time_ms)).await;
        }

        // The publisher marks a message that may be older than its journal.
        let is_older = Vec::from_iter(journal.all().await.iter().map(|entry| entry.earliest_ms == 0));
        assert_eq!(is_older, [is_resumed, is_resumed, false]);
    }
}
