use super::*;
use crate::{
    Tenant,
    service::limits::MAILBOX_MAX,
    subscription::{AckWindow, Settlement},
};

const THING: B256 = B256::repeat_byte(1);

fn message(sequence: u64, bytes: usize) -> IThings::Message {
    IThings::Message {
        thing: THING,
        sequence,
        observedAtMs: 1,
        mappingId: B256::ZERO,
        payload: vec![0; bytes].into(),
        signature: vec![0; 64].into(),
    }
}

/// The mailbox of a thing's only gateway, and the broker's side of the connection.
struct MailboxFixture {
    mailbox: Mailbox,
    broker: AckWindow,
    now: Instant,
}

impl MailboxFixture {
    fn new() -> Self {
        Self { mailbox: Mailbox::default(), broker: AckWindow::new(), now: Instant::now() }
    }

    fn put(&mut self, message: IThings::Message, maybe_duplicate: bool) {
        let ack_handle = self.broker.put(bytes::Bytes::new(), None).ack_handle;
        let own = Address::repeat_byte(1);
        let rank = message_rank((message.thing, message.sequence), &[own], own);
        self.mailbox.put(message, ack_handle, rank, self.now, maybe_duplicate);
    }

    fn send(&mut self) -> Vec<u64> {
        let batch = self.mailbox.batch(self.now, BATCH_MESSAGES_MAX).messages;
        let keys: Vec<MessageKey> = batch.iter().map(|message| (message.thing, message.sequence)).collect();
        self.mailbox.set_sent(&keys);
        keys.into_iter().map(|(_, sequence)| sequence).collect()
    }
}

#[tokio::test]
async fn acknowledges_message_only_after_inclusion() {
    let mut fixture = MailboxFixture::new();
    fixture.put(message(1, 10), false);
    fixture.put(message(2, 10), false);
    assert_eq!(fixture.send(), [1, 2]);
    assert_eq!(fixture.send(), [0u64; 0], "both are in flight");
    assert!(fixture.mailbox.published((THING, 2)));
    assert_eq!(fixture.broker.settled().await, Settlement { number: 1, bytes: 0, accepted: true });
    assert_eq!(fixture.mailbox.len(), 1);
    assert!(!fixture.mailbox.published((THING, 2)), "it was already removed");
}

#[tokio::test]
async fn duplicate_delivery_is_sent_once_and_acknowledged_twice() {
    let mut fixture = MailboxFixture::new();
    fixture.put(message(1, 10), false);
    fixture.put(message(1, 10), false);
    assert_eq!(fixture.send(), [1]);
    fixture.mailbox.published((THING, 1));
    for number in [0, 1] {
        assert_eq!(fixture.broker.settled().await, Settlement { number, bytes: 0, accepted: true });
    }
}

#[tokio::test]
async fn acknowledges_permanent_rejection_and_resends_future_message() {
    let mut fixture = MailboxFixture::new();
    fixture.put(message(1, 10), false);
    fixture.put(message(2, 10), false);
    assert_eq!(
        fixture.mailbox.on_chain_rejection((THING, 1), 4, fixture.now),
        RejectionHandling::Unknown,
        "this gateway has not sent it"
    );
    fixture.send();
    assert_eq!(fixture.mailbox.on_chain_rejection((THING, 1), 4, fixture.now), RejectionHandling::Permanent);
    assert_eq!(fixture.broker.settled().await, Settlement { number: 0, bytes: 0, accepted: true });
    assert_eq!(fixture.mailbox.on_chain_rejection((THING, 2), FUTURE, fixture.now), RejectionHandling::TooEarly);
    assert!(fixture.send().is_empty());
    fixture.now += FUTURE_RETRY_DELAY;
    assert_eq!(fixture.send(), [2]);
}

#[test]
fn checks_and_resends_messages_of_failed_transaction() {
    let mut fixture = MailboxFixture::new();
    fixture.put(message(1, 10), false);
    fixture.send();
    fixture.mailbox.requeue(&[(THING, 1)], fixture.now);
    fixture.now += TAKEOVER;
    assert!(fixture.send().is_empty(), "it may already be on chain");
    assert_eq!(fixture.mailbox.possible_duplicates(fixture.now), [((THING, 1), DuplicateRisk::Sent)]);
    fixture.mailbox.mark_new((THING, 1));
    fixture.put(message(2, 10), false);
    assert!(fixture.mailbox.batch(fixture.now, BATCH_MESSAGES_MAX).is_retried);
    assert_eq!(fixture.send(), [1, 2]);
    fixture.put(message(3, 10), false);
    assert!(!fixture.mailbox.batch(fixture.now, BATCH_MESSAGES_MAX).is_retried, "this message has not failed");
}

#[test]
fn checks_possible_duplicates_before_sending() {
    let mut fixture = MailboxFixture::new();
    fixture.put(message(1, 10), true);
    assert!(fixture.send().is_empty());
    assert_eq!(fixture.mailbox.possible_duplicates(fixture.now), [((THING, 1), DuplicateRisk::Sent)]);
}

#[test]
fn fallback_gateways_wait_for_their_turn() {
    let gateways: Vec<_> = (1..=4).map(Address::repeat_byte).collect();
    let now = Instant::now();
    let due = |seconds: u64, sequence: u64| {
        let later = now + Duration::from_secs(seconds);
        let due_count = |own: &Address| {
            let (mut mailbox, mut broker) = (Mailbox::default(), AckWindow::new());
            let ack_handle = broker.put(bytes::Bytes::new(), None).ack_handle;
            mailbox.put(message(sequence, 1), ack_handle, message_rank((THING, sequence), &gateways, *own), now, false);
            mailbox.possible_duplicates(later).len() + mailbox.batch(later, 1).messages.len()
        };
        gateways.iter().map(due_count).sum::<usize>()
    };
    for sequence in 0..20 {
        assert_eq!(due(0, sequence), 1, "one gateway sends immediately");
        assert_eq!(due(TAKEOVER.as_secs(), sequence), 2, "the next gateway takes over");
        assert_eq!(due(3 * TAKEOVER.as_secs(), sequence), 4);
    }
}

#[test]
fn enforces_batch_count_and_size_limits() {
    let mut fixture = MailboxFixture::new();
    let limit = u64::try_from(BATCH_MESSAGES_MAX).unwrap();
    for sequence in 0..=limit {
        fixture.put(message(sequence, 1), false);
    }
    assert_eq!(fixture.send().len(), BATCH_MESSAGES_MAX);
    assert_eq!(fixture.send(), [limit]);

    let mut fixture = MailboxFixture::new();
    let large = BATCH_BYTES_MAX / 4 - 9 * 32 - 64;
    for sequence in 0..5 {
        fixture.put(message(sequence, large), false);
    }
    assert_eq!(fixture.send(), [0, 1, 2, 3]);
    assert_eq!(fixture.send(), [4]);
}

#[test]
fn enforces_capacity_limit() {
    let (mut mailboxes, mut broker) = (Mailboxes::default(), AckWindow::new());
    let limit = u64::try_from(MAILBOX_MAX).unwrap();
    for sequence in 0..limit {
        assert!(mailboxes.capacity() > 0);
        let ack_handle = broker.put(bytes::Bytes::new(), None).ack_handle;
        mailboxes.of(Tenant::Anyone).put(message(sequence, 1), ack_handle, 0, Instant::now(), false);
    }
    assert_eq!(mailboxes.capacity(), 0);
    mailboxes.published((THING, 0));
    assert!(mailboxes.capacity() > 0);
}

#[tokio::test]
async fn postpones_and_eventually_drops_message_rejected_by_node() {
    let mut fixture = MailboxFixture::new();
    fixture.put(message(1, 10), false);
    fixture.now += Duration::from_secs(1);
    fixture.put(message(2, 10), false);
    let next = |fixture: &MailboxFixture| {
        let batch = fixture.mailbox.batch(fixture.now, 1).messages;
        batch.first().map(|message| message.sequence)
    };
    assert_eq!(next(&fixture), Some(1));
    assert!(!fixture.mailbox.rejected((THING, 1), true, fixture.now), "the node is busy");
    assert_eq!(next(&fixture), Some(2));
    fixture.now += TAKEOVER;
    for _ in 1..REJECTIONS_MAX {
        assert!(!fixture.mailbox.rejected((THING, 1), false, fixture.now));
        assert_eq!(next(&fixture), Some(2));
        fixture.now += REJECTED_RETRY_DELAY;
    }
    assert!(fixture.mailbox.rejected((THING, 1), false, fixture.now));
    assert_eq!(fixture.broker.settled().await, Settlement { number: 0, bytes: 0, accepted: true });
    assert_eq!((fixture.mailbox.len(), next(&fixture)), (1, Some(2)));
}

#[test]
fn orders_by_due_time_not_sequence_number() {
    let mut fixture = MailboxFixture::new();
    for sequence in [9, 3, 7] {
        fixture.put(message(sequence, 10), true);
        fixture.now += Duration::from_secs(1);
    }
    let candidates: Vec<u64> =
        fixture.mailbox.possible_duplicates(fixture.now).into_iter().map(|((_, sequence), _)| sequence).collect();
    assert_eq!(candidates, [9, 3, 7]);
    candidates.into_iter().for_each(|sequence| fixture.mailbox.mark_new((THING, sequence)));
    assert_eq!(fixture.send(), [9, 3, 7]);
}

#[tokio::test]
async fn rejected_forgery_makes_way_for_genuine_message() {
    let mut fixture = MailboxFixture::new();
    let accepted = |number: u64| Settlement { number, bytes: 0, accepted: true };
    let bytes = |fixture: &MailboxFixture| fixture.mailbox.message((THING, 1)).map(|message| message.payload.len());
    for length in [10, 20, 20, 30] {
        fixture.put(message(1, length), false);
    }
    assert_eq!((fixture.mailbox.len(), bytes(&fixture)), (1, Some(10)), "the first message is not replaced");
    assert_eq!(fixture.send(), [1]);
    assert_eq!(fixture.mailbox.on_chain_rejection((THING, 1), 4, fixture.now), RejectionHandling::Permanent);
    assert_eq!(fixture.broker.settled().await, accepted(0));
    assert_eq!((fixture.send(), bytes(&fixture)), (vec![1], Some(20)));
    assert!(fixture.mailbox.published((THING, 1)));
    for number in 1..=3 {
        assert_eq!(fixture.broker.settled().await, accepted(number));
    }
    assert_eq!(fixture.mailbox.len(), 0);
}

#[test]
fn future_forgery_does_not_block_genuine_message() {
    let mut fixture = MailboxFixture::new();
    fixture.put(message(1, 10), false);
    fixture.put(message(1, 20), false);
    for length in [20, 10] {
        fixture.send();
        assert_eq!(fixture.mailbox.on_chain_rejection((THING, 1), FUTURE, fixture.now), RejectionHandling::TooEarly);
        assert_eq!(fixture.mailbox.message((THING, 1)).unwrap().payload.len(), length);
        fixture.now += FUTURE_RETRY_DELAY;
    }
}

#[tokio::test]
async fn releases_conflicting_messages_beyond_limit() {
    let mut fixture = MailboxFixture::new();
    for length in 0..=CONFLICTS_MAX {
        fixture.put(message(1, length), false);
    }
    fixture.put(message(1, CONFLICTS_MAX + 1), false);
    let number = u64::try_from(CONFLICTS_MAX).unwrap() + 1;
    assert_eq!(fixture.broker.settled().await, Settlement { number, bytes: 0, accepted: false });
}

#[test]
fn resends_future_message_with_exponential_backoff() {
    let mut fixture = MailboxFixture::new();
    fixture.put(message(1, 10), false);
    for delay in [FUTURE_RETRY_DELAY, FUTURE_RETRY_DELAY * 2, FUTURE_RETRY_DELAY * 4] {
        assert_eq!(fixture.send(), [1]);
        assert_eq!(fixture.mailbox.on_chain_rejection((THING, 1), FUTURE, fixture.now), RejectionHandling::TooEarly);
        fixture.now += delay - Duration::from_millis(1);
        assert!(fixture.send().is_empty());
        fixture.now += Duration::from_millis(1);
    }
}

#[test]
fn new_message_does_not_inherit_delay_of_forgery() {
    let mut fixture = MailboxFixture::new();
    let first = |fixture: &MailboxFixture| fixture.mailbox.message((THING, 1)).map(|message| message.payload.len());
    fixture.put(message(1, 10), false);
    fixture.send();
    fixture.put(message(1, 20), false);
    assert_eq!(first(&fixture), Some(10), "the first message is in flight");
    fixture.mailbox.on_chain_rejection((THING, 1), FUTURE, fixture.now);
    assert_eq!(first(&fixture), Some(20));
    fixture.put(message(1, 30), false);
    assert_eq!((first(&fixture), fixture.send()), (Some(30), vec![1]));
}

#[test]
fn batch_is_ready_when_full_or_after_linger() {
    let (mut fixture, linger) = (MailboxFixture::new(), Duration::from_millis(10));
    assert!(!fixture.mailbox.has_batch(fixture.now, 1, Duration::ZERO));
    fixture.put(message(1, 10), false);
    assert!(!fixture.mailbox.has_batch(fixture.now + linger - Duration::from_nanos(1), 2, linger));
    assert!(fixture.mailbox.has_batch(fixture.now + linger, 2, linger));
    fixture.put(message(2, 10), false);
    assert!(fixture.mailbox.has_batch(fixture.now, 2, linger));
}
