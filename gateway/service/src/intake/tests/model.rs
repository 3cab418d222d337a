//! Tests of the recognition of redeliveries against models of brokers.
use super::super::redelivery::{Delivered, PACKET_RECEIPTS_MAX, RECEIPT_MS_MIN, Redeliveries};
use pervade_bindings::{ConnectionId, Identity, MessageId, QueuePosition, limits::UNSETTLED_MAX};
use pervade_journal::{DeliveryStatus, FeedState, Receipt};
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::collections::VecDeque;

/// The way in which a broker identifies its messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Broker {
    /// MQTT packet IDs from a counter, as in Mosquitto.
    Counting,
    /// The lowest MQTT packet ID that is not in flight.
    LowestFree,
    /// MQTT packet IDs that start at 1 on each connection, even for redeliveries, as in RabbitMQ.
    Renumbering,
    AmqpWithoutIds,
    /// No message IDs, but the broker keeps the count of the acknowledgments.
    AmqpCounted,
    AmqpWithUniqueIds,
    AmqpWithConstantId,
}

/// A gateway whose journal is a list of receipts.
struct Gateway {
    redeliveries: Redeliveries,
    receipts: Vec<Receipt>,
    connection: u64,
    now_ms: u64,
    has_backlog: bool,
}

impl Gateway {
    fn new() -> Self {
        let redeliveries = Redeliveries::new(FeedState::default());
        Self { redeliveries, receipts: Vec::new(), connection: 0, now_ms: 0, has_backlog: false }
    }

    fn restart(&mut self) {
        self.redeliveries = Redeliveries::new(self.redeliveries.state);
        self.connection += 1;
    }

    fn receive(&mut self, id: MessageId, is_redelivered: bool, digest: u64) -> DeliveryStatus {
        let connection =
            ConnectionId { number: self.connection, endpoint: 1, is_resumed: self.connection > 0, is_exclusive: false };
        let identity = Identity { connection, id, is_redelivered };
        let is_in_backlog = self.has_backlog;
        let arrived_ms = self.now_ms;
        let message =
            Delivered { identity, digest, is_retained: false, follows_loss: false, is_in_backlog, arrived_ms };
        self.redeliveries.connect(&message);
        if self.redeliveries.needs_receipts(&message) {
            self.redeliveries.load(&self.receipts[self.redeliveries.state.first_receipt as usize..]);
        }
        let decision = self.redeliveries.decide(&message);
        self.receipts.extend(decision.receipt);
        decision.verdict
    }
}

fn queued(id: Option<u64>) -> MessageId {
    MessageId::Queued { id, position: None }
}

fn counted(epoch: u64, number: u64) -> MessageId {
    MessageId::Queued { id: None, position: Some(QueuePosition { epoch, number }) }
}

fn packet(id: u16) -> MessageId {
    MessageId::Packet { id, is_continued: false }
}

/// Sends a door's messages through a broker whose connection fails with messages and acknowledgments in flight.
/// Returns the number of flagged messages.
fn simulate(broker: Broker, rng: &mut StdRng) -> usize {
    let payloads: Vec<u64> = (0..600).map(|_| rng.random_range(0..2)).collect();
    let mut gateway = Gateway::new();
    let mut journaled = 0;
    let mut flagged = 0;
    // The unacknowledged messages with their packet IDs, and how many of them this connection has delivered.
    let mut in_flight = VecDeque::<(usize, u16)>::new();
    let mut delivered = 0;
    let mut sent = 0;
    let mut redelivered_until = 0;
    let mut last_id = if broker == Broker::Counting { 65_300 } else { 0 };
    while journaled < payloads.len() {
        match rng.random_range(0..20) {
            0..7 if sent < payloads.len() && in_flight.len() < 8 => {
                last_id = last_id % u16::MAX + 1;
                let lowest = (1..).find(|id| in_flight.iter().all(|(_, used)| used != id)).unwrap();
                in_flight.push_back((sent, if broker == Broker::LowestFree { lowest } else { last_id }));
                sent += 1;
            }
            7..14 if delivered < in_flight.len() => {
                let (index, id) = in_flight[delivered];
                delivered += 1;
                let id = match broker {
                    Broker::AmqpWithoutIds => queued(None),
                    Broker::AmqpCounted => counted(1, index as u64 + 1),
                    Broker::AmqpWithUniqueIds => queued(Some(index as u64 + 1)),
                    Broker::AmqpWithConstantId => queued(Some(1)),
                    _ => packet(id),
                };
                let is_redelivered = index < redelivered_until;
                match gateway.receive(id, is_redelivered, payloads[index]) {
                    DeliveryStatus::New => assert_eq!(index, journaled, "{broker:?}: an unflagged duplicate"),
                    DeliveryStatus::Duplicate => assert!(index < journaled, "{broker:?}: message {index} was lost"),
                    DeliveryStatus::Uncertain => {
                        assert!(is_redelivered, "{broker:?}: message {index} was not in flight during a fault");
                        flagged += 1;
                    }
                }
                journaled = journaled.max(index + 1);
            }
            14..19 if delivered > 0 => {
                in_flight.pop_front();
                delivered -= 1;
            }
            19 if journaled > 1 => {
                gateway.restart();
                delivered = 0;
                redelivered_until = sent;
                if broker == Broker::Renumbering {
                    in_flight.iter_mut().zip(1..).for_each(|((_, id), new)| *id = new);
                    last_id = in_flight.len() as u16;
                }
            }
            _ => {}
        }
    }
    flagged
}

#[test]
fn long_loses_nothing_and_flags_every_duplicate_whatever_the_broker() {
    use Broker::*;
    let seed = rand::random();
    println!("seed {seed}");
    let rng = &mut StdRng::seed_from_u64(seed);
    for _ in 0..5 {
        for broker in [LowestFree, Renumbering, AmqpWithoutIds, AmqpWithConstantId] {
            assert!(simulate(broker, rng) > 0, "{broker:?} has no identity");
        }
        assert_eq!(simulate(AmqpWithUniqueIds, rng), 0);
        assert_eq!(simulate(AmqpCounted, rng), 0);
        assert!(simulate(Counting, rng) <= 80, "only a connection that starts with the ID 1 is uncertain");
    }
}

#[test]
fn door_that_reopens_during_a_crash_ends_up_open() {
    let mut gateway = Gateway::new();
    let [open, closed] = [1, 2];
    gateway.receive(packet(7), false, open);
    gateway.receive(packet(8), false, closed);
    gateway.restart();
    let verdicts = [(7, open), (8, closed), (9, open)].map(|(id, payload)| gateway.receive(packet(id), true, payload));
    assert_eq!(verdicts, [DeliveryStatus::Duplicate, DeliveryStatus::Duplicate, DeliveryStatus::New]);
}

#[test]
fn packet_id_from_previous_cycle_proves_nothing() {
    let mut gateway = Gateway::new();
    for id in [7, 30_000, 60_000, 6] {
        gateway.receive(packet(id), false, 1);
    }
    gateway.restart();
    assert_eq!(gateway.receive(packet(7), true, 1), DeliveryStatus::Uncertain);
}

#[test]
fn interrupted_redelivery_does_not_make_later_duplicates_look_new() {
    let mut gateway = Gateway::new();
    for id in 1..=4 {
        gateway.receive(packet(id), false, 1);
    }
    for id in [1, 3] {
        gateway.restart();
        assert_eq!(gateway.receive(packet(id), true, 1), DeliveryStatus::Uncertain);
    }
}

#[test]
fn amqp_redeliveries_are_new_from_where_they_leave_the_journaled_order() {
    let mut gateway = Gateway::new();
    for payload in [1, 2, 2, 1] {
        gateway.receive(queued(None), false, payload);
    }
    gateway.restart();
    let verdicts = [2, 1, 2, 2].map(|payload| gateway.receive(queued(None), true, payload));
    assert_eq!(
        verdicts,
        [DeliveryStatus::Uncertain, DeliveryStatus::Uncertain, DeliveryStatus::New, DeliveryStatus::New]
    );
}

#[test]
fn queue_position_decides_only_if_the_last_journaled_message_had_one() {
    let mut gateway = Gateway::new();
    for number in 1..=4 {
        gateway.receive(counted(1, number), false, 1);
    }
    gateway.restart();
    assert_eq!(gateway.receive(counted(2, 1), true, 1), DeliveryStatus::New);
    gateway.receive(queued(None), false, 1);
    gateway.restart();
    assert_eq!([1, 2].map(|number| gateway.receive(counted(2, number), true, 1)), [DeliveryStatus::Uncertain; 2]);
}

#[test]
fn slowly_journaled_backlog_is_recognized_if_none_of_its_acknowledgments_arrived() {
    let mut gateway = Gateway { has_backlog: true, ..Gateway::new() };
    for number in 1..=1_000 {
        gateway.now_ms += RECEIPT_MS_MIN / 100;
        gateway.receive(counted(1, number), false, number % 2);
    }
    gateway.restart();
    for number in 1..=1_100 {
        let expected = if number <= 1_000 { DeliveryStatus::Duplicate } else { DeliveryStatus::New };
        assert_eq!(gateway.receive(counted(1, number), true, number % 2), expected, "message {number}");
    }
}

#[test]
fn redelivery_is_flagged_if_its_queue_position_contradicts_the_receipts() {
    let mut gateway = Gateway::new();
    for number in 1..=3 {
        gateway.receive(counted(1, number), false, number);
    }
    gateway.restart();
    let verdicts = [2, 3, 4].map(|number| gateway.receive(counted(1, number), true, 10 + number));
    assert_eq!(verdicts, [DeliveryStatus::Uncertain, DeliveryStatus::Uncertain, DeliveryStatus::New]);
}

/// Mosquitto 2.0.11 sends a further window with each acknowledgment, so its whole queue can be in flight.
#[test]
fn redeliveries_beyond_the_window_are_neither_lost_nor_repeated() {
    let id = |index: u64| packet(((index + 100) % u64::from(u16::MAX)) as u16 + 1);
    for journaled in [1, UNSETTLED_MAX as u64 + 1, PACKET_RECEIPTS_MAX] {
        for acknowledged in [0, journaled] {
            let mut gateway = Gateway::new();
            assert!((0..journaled).all(|index| gateway.receive(id(index), false, 1) == DeliveryStatus::New));
            gateway.restart();
            for index in acknowledged..100_000 {
                let expected = if index < journaled { DeliveryStatus::Duplicate } else { DeliveryStatus::New };
                assert_eq!(gateway.receive(id(index), true, 1), expected, "{journaled} {acknowledged} {index}");
            }
        }
    }
}

#[test]
fn stream_offset_identifies_a_message_unless_the_stream_was_replaced() {
    let mut gateway = Gateway::new();
    for offset in 0..3 {
        gateway.receive(MessageId::Offset(offset), false, 1);
    }
    gateway.restart();
    let messages = [(1, 1), (2, 1), (3, 1), (0, 2)];
    let verdicts = messages.map(|(offset, payload)| gateway.receive(MessageId::Offset(offset), false, payload));
    assert_eq!(
        verdicts,
        [DeliveryStatus::Duplicate, DeliveryStatus::Duplicate, DeliveryStatus::New, DeliveryStatus::New]
    );
    assert_eq!(gateway.redeliveries.state.offset, Some(0));
}

#[test]
fn receipts_expire_by_count_and_by_time_on_a_working_connection() {
    let mut gateway = Gateway::new();
    let receive = |gateway: &mut Gateway, now_ms| {
        gateway.now_ms = now_ms;
        gateway.receive(queued(None), false, 1);
        gateway.redeliveries.state.first_receipt as usize
    };
    assert!((0..UNSETTLED_MAX).all(|_| receive(&mut gateway, 0) == 0));
    assert_eq!(receive(&mut gateway, 0), 1);
    gateway.restart();
    let times = [0, RECEIPT_MS_MIN, 2 * RECEIPT_MS_MIN - 1, 2 * RECEIPT_MS_MIN];
    assert_eq!(times.map(|ms| receive(&mut gateway, 86_400_000 + ms)), [2, 3, 4, UNSETTLED_MAX + 3]);
}
