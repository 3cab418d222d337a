//! Decides whether a delivery is a message that the journal has had before.
//!
//! A message is only dropped if its identity proves that. A broker also marks a message as redelivered if the first
//! attempt never arrived, and devices repeat their payloads, so neither the mark nor equal bytes suffice.
use pervade_bindings::{ConnectionId, Identity, MessageId, QueuePosition, limits::UNSETTLED_MAX};
use pervade_journal::{DeliveryStatus, FeedState, Receipt, Repetition};
use std::collections::HashSet;

/// The time for which a receipt is kept on a connection without a backlog, in milliseconds. Such a connection fails its
/// keep-alive if an acknowledgment does not arrive for this long.
pub(super) const RECEIPT_MS_MIN: u64 = 120_000;
/// The maximum number of receipts of an MQTT subscription. Mosquitto 2.0.11 sends more than the window that the gateway
/// requests, so a full window can be journaled in addition to the messages whose acknowledgments were lost.
pub(super) const PACKET_RECEIPTS_MAX: u64 = 32_000;
/// The largest step from one packet ID to the next that counts as forward.
const ID_STEP_MAX: u16 = u16::MAX / 2;

/// A delivered message.
#[derive(Debug, Clone, Copy)]
pub(super) struct Delivered {
    pub(super) identity: Identity,
    /// The hash of the topic and the payload.
    pub(super) digest: u64,
    pub(super) is_retained: bool,
    /// Whether the broker may have dropped messages before this one.
    pub(super) follows_loss: bool,
    /// Whether the message has waited in the gateway. Acknowledgments can then be held up for any time, because the
    /// gateway reads the broker's replies only after the messages that precede them.
    pub(super) is_in_backlog: bool,
    pub(super) arrived_ms: u64,
}

/// The verdict on a delivery, and what the journal has to remember of it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Decision {
    pub(super) verdict: DeliveryStatus,
    pub(super) receipt: Option<Receipt>,
    /// For a message without an identity, the way in which it is compared with the last one of its topic.
    pub(super) repetition: Option<Repetition>,
}

/// The receipts of earlier connections.
#[derive(Debug, Default)]
struct History {
    receipts: HashSet<Receipt>,
    digests: HashSet<u64>,
    /// The receipts whose packet IDs a counting broker cannot have reused yet.
    recent_packets: HashSet<Receipt>,
    last_packet_id: u16,
    /// Whether there are several message IDs, and all of them differ.
    has_unique_ids: bool,
    /// The digests of the messages without an ID, in order.
    anonymous: Vec<u64>,
    /// The digests of the messages without an ID that this connection has redelivered.
    run: Vec<u64>,
    /// The first position in `anonymous` at which `run` can have started.
    run_start: usize,
    /// Whether some of the receipts have expired, which only those of a private stream do.
    is_incomplete: bool,
}

impl History {
    fn new(receipts: &[Receipt]) -> Self {
        let last_packet_id = receipts.last().map_or(0, |receipt| receipt.id as u16);
        let mut later = last_packet_id;
        let mut distance = 0_u64;
        let is_recent = |receipt: &&Receipt| {
            distance += u64::from(later.wrapping_sub(receipt.id as u16));
            later = receipt.id as u16;
            distance <= u64::from(ID_STEP_MAX)
        };
        let ids: Vec<u64> = receipts.iter().map(|receipt| receipt.id).filter(|id| *id != 0).collect();
        Self {
            receipts: receipts.iter().copied().collect(),
            digests: receipts.iter().map(|receipt| receipt.digest).collect(),
            recent_packets: receipts.iter().rev().take_while(is_recent).copied().collect(),
            last_packet_id,
            has_unique_ids: ids.len() > 1 && ids.iter().collect::<HashSet<_>>().len() == ids.len(),
            anonymous: receipts.iter().filter(|receipt| receipt.id == 0).map(|receipt| receipt.digest).collect(),
            ..Self::default()
        }
    }

    /// Returns whether the redeliveries so far, extended by `digest`, repeat consecutive journaled messages. A queue
    /// redelivers in its original order, so once they do not, all further ones are new.
    fn continues_run(&mut self, digest: u64) -> bool {
        let next = self.anonymous.get(self.run_start.saturating_add(self.run.len()));
        self.run.push(digest);
        if next == Some(&digest) {
            return true;
        }
        let rest = self.anonymous.get(self.run_start..).unwrap_or_default();
        let found = rest.windows(self.run.len()).position(|window| window == self.run);
        self.run_start = found.map_or(self.anonymous.len(), |offset| self.run_start.saturating_add(offset));
        found.is_some()
    }
}

/// The state of the current connection.
#[derive(Debug, Default)]
struct Connection {
    id: ConnectionId,
    /// Whether the journal had messages from this endpoint before the connection.
    is_known: bool,
    has_loss: bool,
    /// The first and the last packet ID.
    packet_ids: Option<[u16; 2]>,
    /// The sum of the steps from the first packet ID to the last.
    packet_distance: u64,
    history: Option<History>,
    /// The index of the next receipt at `marked_ms`. Earlier receipts expire [`RECEIPT_MS_MIN`] later.
    mark: u64,
    marked_ms: u64,
}

/// The recognizer of one subscription's redeliveries.
#[derive(Debug)]
pub(super) struct Redeliveries {
    /// The state that is stored with each message.
    pub(super) state: FeedState,
    connection: Option<Connection>,
}

impl Redeliveries {
    pub(super) fn new(state: FeedState) -> Self {
        Self { state, connection: None }
    }

    /// Forgets the current connection, because its subscription has ended.
    pub(super) fn disconnect(&mut self) {
        self.connection = None;
    }

    /// Switches to the connection of a message. Returns whether it is another one.
    pub(super) fn connect(&mut self, message: &Delivered) -> bool {
        let id = message.identity.connection;
        if self.connection.as_ref().is_some_and(|connection| connection.id == id) {
            return false;
        }
        let is_known = std::mem::replace(&mut self.state.endpoint, id.endpoint) == id.endpoint;
        if !is_known {
            self.state.offset = None;
            self.state.queue_epoch = 0;
        }
        if !id.is_resumed && !is_keyed(message) {
            self.state.first_receipt = self.state.next_receipt;
            self.state.reuses_ids = false;
        }
        let mark = self.state.first_receipt;
        let marked_ms = message.arrived_ms;
        self.connection = Some(Connection { id, is_known, mark, marked_ms, ..Connection::default() });
        true
    }

    /// Returns whether [`Self::load`] must be called before the verdict on a message.
    pub(super) fn needs_receipts(&self, message: &Delivered) -> bool {
        let is_repeated = match message.identity.id {
            MessageId::Offset(offset) => Some(offset) <= self.state.offset,
            MessageId::Packet { .. } | MessageId::Queued { .. } => message.identity.is_redelivered,
            MessageId::Keyed(_) => true,
            MessageId::None | MessageId::AtMostOnce => false,
        };
        let is_missing =
            |connection: &Connection| (connection.id.is_resumed || is_keyed(message)) && connection.history.is_none();
        is_repeated
            && self.state.first_receipt < self.state.next_receipt
            && self.connection.as_ref().is_some_and(is_missing)
    }

    /// Provides the stored receipts. They are kept in memory only while the connection redelivers.
    pub(super) fn load(&mut self, receipts: &[Receipt]) {
        if let Some(connection) = &mut self.connection {
            let is_incomplete = self.state.is_private && (receipts.len() as u64) < self.state.needed_receipts();
            connection.history = Some(History { is_incomplete, ..History::new(receipts) });
        }
    }

    /// Returns whether the loaded receipts show that a message with this digest has been journaled.
    pub(super) fn has_journaled(&self, digest: u64) -> bool {
        let history = self.connection.as_ref().and_then(|connection| connection.history.as_ref());
        history.is_some_and(|history| history.digests.contains(&digest))
    }

    /// Decides on the next message of the current connection.
    pub(super) fn decide(&mut self, message: &Delivered) -> Decision {
        let state = &mut self.state;
        let connection = self.connection.get_or_insert_default();
        connection.has_loss |= message.follows_loss;
        let digest = message.digest;
        let is_redelivered = message.identity.is_redelivered;

        let anonymous = |repetition| Decision {
            verdict: DeliveryStatus::New,
            receipt: None,
            repetition: Some(if message.is_retained { repetition } else { Repetition::New }),
        };
        let (receipt, mut verdict) = match message.identity.id {
            MessageId::None => return anonymous(Repetition::Last),
            MessageId::AtMostOnce => return anonymous(Repetition::Retained),
            MessageId::Packet { id, is_continued } => {
                let [first, last] = connection.packet_ids.unwrap_or([id, id.wrapping_sub(1)]);
                connection.packet_ids = Some([first, id]);
                connection.packet_distance += u64::from(id.wrapping_sub(last));
                state.reuses_ids |= !is_continued && !is_forward(last, id);
                // A broker that numbers its redeliveries anew starts at 1.
                let are_ids_reliable = !state.reuses_ids && first != 1;
                let receipt = Receipt { id: id.into(), digest };
                // The redeliveries start with the journaled messages. Later ones can have IDs of the previous cycle.
                let is_past_history = are_ids_reliable && connection.packet_distance > u64::from(ID_STEP_MAX);
                let history = connection.history.as_ref().filter(|_| is_redelivered && !is_past_history);
                (
                    receipt,
                    history.map_or(DeliveryStatus::New, |history| packet_verdict(history, receipt, are_ids_reliable)),
                )
            }
            MessageId::Queued { id, position } => {
                let receipt = Receipt { id: id.unwrap_or_default(), digest };
                let history = connection.history.as_mut().filter(|_| is_redelivered);
                let verdict = history.map_or(DeliveryStatus::New, |history| queued_verdict(history, receipt));
                (receipt, settle_by_position(state, position, is_redelivered, verdict))
            }
            MessageId::Keyed(id) => {
                let receipt = Receipt { id, digest };
                let is_new = connection.history.get_or_insert_default().receipts.insert(receipt);
                (receipt, if is_new { DeliveryStatus::New } else { DeliveryStatus::Duplicate })
            }
            MessageId::Offset(offset) => {
                let receipt = Receipt { id: offset, digest };
                if connection.history.as_ref().is_some_and(|history| history.receipts.contains(&receipt)) {
                    return Decision { verdict: DeliveryStatus::Duplicate, receipt: None, repetition: None };
                }
                state.offset = Some(offset);
                (receipt, DeliveryStatus::New)
            }
        };
        if verdict == DeliveryStatus::Duplicate {
            return Decision { verdict, receipt: None, repetition: None };
        }

        if is_redelivered && connection.history.as_ref().is_some_and(|history| history.is_incomplete) {
            verdict = DeliveryStatus::Uncertain;
        }
        if message.is_retained && connection.is_known {
            // A session that the broker has kept delivers every QoS 1 message, so a retained one is a second copy.
            let is_copy = connection.id.is_resumed && !connection.has_loss && !is_redelivered;
            verdict = if is_copy { DeliveryStatus::Duplicate } else { DeliveryStatus::Uncertain };
        }

        // Record the receipt, and let go of those that are too old or too many.
        state.next_receipt = state.next_receipt.saturating_add(1);
        if message.is_in_backlog {
            connection.marked_ms = message.arrived_ms;
        } else if message.arrived_ms.saturating_sub(connection.marked_ms) >= RECEIPT_MS_MIN {
            state.first_receipt = state.first_receipt.max(connection.mark);
            connection.mark = state.next_receipt;
            connection.marked_ms = message.arrived_ms;
        }
        let receipts_max = if connection.packet_ids.is_some() { PACKET_RECEIPTS_MAX } else { UNSETTLED_MAX as u64 };
        state.first_receipt = state.first_receipt.max(state.next_receipt.saturating_sub(receipts_max));

        // Any keyed message may be a retry, so its receipts stay in memory. Loading them again drops the expired ones.
        let is_needed = |history: &History| match is_keyed(message) {
            true => history.receipts.len() < 2 * UNSETTLED_MAX,
            false => is_redelivered,
        };
        connection.history.take_if(|history| !is_needed(history));
        Decision { verdict, receipt: Some(receipt), repetition: None }
    }
}

/// Returns whether the identity of a message is independent of its connection.
fn is_keyed(message: &Delivered) -> bool {
    matches!(message.identity.id, MessageId::Keyed(_))
}

/// Returns whether a packet ID follows another one, as a counter's next values do.
fn is_forward(earlier: u16, later: u16) -> bool {
    (1..=ID_STEP_MAX).contains(&later.wrapping_sub(earlier))
}

/// Decides on an MQTT message with the DUP flag. It has the packet ID of its first attempt (MQTT 5, section 4.4).
fn packet_verdict(history: &History, receipt: Receipt, are_ids_reliable: bool) -> DeliveryStatus {
    // The last ID is not the highest if uncertain redeliveries were journaled again.
    let is_later = is_forward(history.last_packet_id, receipt.id as u16) && !history.receipts.contains(&receipt);
    if are_ids_reliable && history.recent_packets.contains(&receipt) {
        DeliveryStatus::Duplicate
    } else if are_ids_reliable && is_later || !history.digests.contains(&receipt.digest) {
        DeliveryStatus::New
    } else {
        DeliveryStatus::Uncertain
    }
}

/// Resolves an uncertain verdict on an AMQP message by its place in the queue, and records the place of a new message.
fn settle_by_position(
    state: &mut FeedState,
    position: Option<QueuePosition>,
    is_redelivered: bool,
    mut verdict: DeliveryStatus,
) -> DeliveryStatus {
    if let Some(QueuePosition { epoch, number }) = position.filter(|_| state.queue_epoch != 0) {
        let is_journaled = epoch == state.queue_epoch && number <= state.queue_number;
        match verdict {
            DeliveryStatus::Uncertain => {
                verdict = if is_journaled { DeliveryStatus::Duplicate } else { DeliveryStatus::New }
            }
            // The place contradicts the receipts. Either these are gone, or the queue has dropped messages.
            DeliveryStatus::New if is_redelivered && is_journaled => return DeliveryStatus::Uncertain,
            DeliveryStatus::New | DeliveryStatus::Duplicate => {}
        }
    }
    match (verdict, position) {
        (DeliveryStatus::Duplicate, _) => {}
        (DeliveryStatus::New, Some(position)) => {
            (state.queue_epoch, state.queue_number) = (position.epoch, position.number)
        }
        (DeliveryStatus::New | DeliveryStatus::Uncertain, _) => state.queue_epoch = 0,
    }
    verdict
}

/// Decides on an AMQP message with the `redelivered` flag.
fn queued_verdict(history: &mut History, receipt: Receipt) -> DeliveryStatus {
    match receipt.id {
        0 if history.continues_run(receipt.digest) => DeliveryStatus::Uncertain,
        0 => DeliveryStatus::New,
        _ if !history.receipts.contains(&receipt) => DeliveryStatus::New,
        _ if history.has_unique_ids => DeliveryStatus::Duplicate,
        _ => DeliveryStatus::Uncertain,
    }
}
