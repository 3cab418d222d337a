use super::*;
use pervade_contracts::Rules;
use std::sync::Arc;
use tokio::sync::Semaphore;

const THING: B256 = B256::repeat_byte(1);
const BAD_SIGNATURE: u16 = 4;
const NONE: [u64; 0] = [];

/// The mailbox of a thing's only gateway. Entries are numbered from 1.
struct MailboxFixture {
    mailbox: Mailbox,
    last_number: u64,
    now: Instant,
}

impl MailboxFixture {
    /// Queues messages with the given sequence numbers and equal payloads.
    fn with(sequences: impl IntoIterator<Item = u64>) -> Self {
        let mut fixture = Self { mailbox: Mailbox::default(), last_number: 0, now: Instant::now() };
        sequences.into_iter().for_each(|sequence| fixture.put(sequence, 1, 0));
        fixture
    }

    fn put(&mut self, sequence: u64, bytes: usize, rank: u32) {
        let (payload, signature) = (vec![0; bytes].into(), vec![0; 64].into());
        let message =
            IThings::Message { thing: THING, sequence, observedAtMs: 1, mappingId: B256::ZERO, payload, signature };
        let slot = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        self.last_number += 1;
        self.mailbox.put(HeldMessage { number: self.last_number, message, _slot: slot }, rank, self.now);
    }

    fn batch(&mut self) -> Batch {
        self.mailbox.batch(self.now, Rules::LATEST.limits.batch_messages_max, Duration::ZERO)
    }

    /// Sends the next batch and returns its entry numbers.
    fn send(&mut self) -> Vec<u64> {
        let numbers = self.batch().numbers;
        self.mailbox.set_sent(&numbers);
        numbers
    }

    fn reject(&mut self, sequence: u64, code: u16) -> RejectionHandling {
        self.mailbox.on_chain_rejection((THING, sequence), code, self.now)
    }
}

#[test]
fn sends_in_order_of_arrival_and_finishes_only_after_inclusion() {
    let mut fixture = MailboxFixture::with([9, 3, 7]);
    assert_eq!(fixture.send(), [1, 2, 3]);
    assert_eq!((fixture.send(), fixture.mailbox.finished.len()), (vec![], 0), "all are in flight");
    assert!(fixture.mailbox.published((THING, 3)) && !fixture.mailbox.published((THING, 3)));
    assert_eq!((fixture.mailbox.finished, fixture.mailbox.messages.len()), (vec![2], 2));
}

#[test]
fn copies_are_sent_once_and_finished_together() {
    let mut fixture = MailboxFixture::with([1, 1]);
    assert_eq!([fixture.send(), fixture.send()], [vec![1], vec![]]);
    fixture.mailbox.published((THING, 1));
    assert_eq!((fixture.send(), fixture.mailbox.finished), (vec![], vec![1, 2]));
}

#[test]
fn later_messages_do_not_overtake_those_of_a_failed_or_forgotten_transaction() {
    for is_mined in [true, false] {
        let mut fixture = MailboxFixture::with([1]);
        let sent = fixture.send();
        match is_mined {
            true => fixture.mailbox.requeue(&sent, fixture.now),
            false => fixture.mailbox.requeue_all(fixture.now),
        }
        fixture.put(2, 1, 0);
        assert_eq!(fixture.send(), NONE);
        fixture.now += TAKEOVER;
        assert_eq!((fixture.batch().is_retried, fixture.send()), (is_mined, vec![1, 2]));
        fixture.put(3, 1, 0);
        assert!(!fixture.batch().is_retried);
    }
}

#[test]
fn fallback_gateways_wait_for_their_turn() {
    let gateways: Vec<_> = (1..=4).map(Address::repeat_byte).collect();
    let senders = |delay: Duration| {
        let send = |own: &Address| {
            let mut fixture = MailboxFixture::with([]);
            fixture.put(1, 1, message_rank(THING, &gateways, *own));
            fixture.now += delay;
            fixture.send().len()
        };
        gateways.iter().map(send).sum::<usize>()
    };
    assert_eq!([0, 1, 3].map(|turns| senders(TAKEOVER * turns)), [1, 2, 4]);
}

#[test]
fn enforces_batch_count_and_size_limits() {
    let mut fixture = MailboxFixture::with(0..=Rules::LATEST.limits.batch_messages_max as u64);
    assert_eq!([fixture.send().len(), fixture.send().len()], [Rules::LATEST.limits.batch_messages_max, 1]);
    let mut fixture = MailboxFixture::with([]);
    (0..5).for_each(|sequence| fixture.put(sequence, BATCH_BYTES_MAX / 4 - 9 * 32 - 64, 0));
    assert_eq!([fixture.send(), fixture.send()], [vec![1, 2, 3, 4], vec![5]]);
}

#[test]
fn postpones_and_eventually_drops_message_rejected_by_node() {
    let mut fixture = MailboxFixture::with([1, 2]);
    for _ in 1..REJECTIONS_MAX {
        assert_eq!(fixture.batch().numbers, [1, 2]);
        assert!(!fixture.mailbox.rejected(1, fixture.now));
        assert_eq!(fixture.batch().numbers, [2]);
        fixture.now += REJECTED_RETRY_DELAY;
    }
    assert!(fixture.mailbox.rejected(1, fixture.now));
    assert_eq!((fixture.send(), fixture.mailbox.finished), (vec![2], vec![1]));
}

#[test]
fn rejected_forgery_makes_way_for_genuine_message() {
    let mut fixture = MailboxFixture::with([1, 1]);
    fixture.put(1, 20, 0);
    assert_eq!(fixture.reject(1, BAD_SIGNATURE), RejectionHandling::Unknown, "this gateway has not sent it");
    assert_eq!(fixture.send(), [1]);
    assert!(matches!(fixture.reject(1, BAD_SIGNATURE), RejectionHandling::Permanent(_)));
    assert_eq!((fixture.send(), fixture.mailbox.finished), (vec![3], vec![1, 2]));
}

#[test]
fn resends_future_message_with_backoff_and_lets_others_pass() {
    let mut fixture = MailboxFixture::with([1]);
    for delay in [FUTURE_RETRY_DELAY, FUTURE_RETRY_DELAY * 2, FUTURE_RETRY_DELAY * 4] {
        assert_eq!(fixture.send(), [1]);
        assert_eq!(fixture.reject(1, FUTURE), RejectionHandling::TooEarly);
        fixture.now += delay - Duration::from_millis(1);
        assert_eq!(fixture.send(), NONE);
        fixture.now += Duration::from_millis(1);
    }
    fixture.send();
    fixture.reject(1, FUTURE);
    fixture.put(1, 20, 0);
    assert_eq!(fixture.send(), [2], "the first message may be a forgery");
}

#[test]
fn batch_is_ready_when_full_or_after_linger() {
    let (mut fixture, linger) = (MailboxFixture::with([1]), Duration::from_millis(10));
    let size =
        |fixture: &mut MailboxFixture, delay| fixture.mailbox.batch(fixture.now + delay, 2, linger).numbers.len();
    assert_eq!([size(&mut fixture, linger - Duration::from_nanos(1)), size(&mut fixture, linger)], [0, 1]);
    fixture.put(2, 1, 0);
    assert_eq!(size(&mut fixture, Duration::ZERO), 2);
}
