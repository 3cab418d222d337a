//! The stored state of subscriptions, by which redeliveries are recognized after a restart.
use pervade_bindings::TelegramCounter;
use prost::Message;

/// The maximum number of topics whose last message is remembered.
pub(super) const LATEST_VALUES_MAX: u64 = if cfg!(test) { 64 } else { 1 << 20 };

/// The identifier of a subscription, which stays the same across restarts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeedId(pub [u8; 16]);

impl FeedId {
    /// Returns the key of one of the subscription's rows.
    pub(super) fn key(self, suffix: u64) -> Vec<u8> {
        [self.0.as_slice(), &suffix.to_be_bytes()].concat()
    }
}

/// The state of a subscription after its last journaled message.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct FeedState {
    /// The hash of the broker and the topics or queue that the other fields refer to.
    #[prost(fixed64, tag = "1")]
    pub endpoint: u64,
    /// The index of the oldest receipt that is still needed.
    #[prost(uint64, tag = "2")]
    pub first_receipt: u64,
    /// The index that the next receipt gets.
    #[prost(uint64, tag = "3")]
    pub next_receipt: u64,
    /// Whether the broker has been seen to reuse a packet ID without cycling through the others.
    #[prost(bool, tag = "4")]
    pub reuses_ids: bool,
    /// The offset of the last message, if the source is a stream.
    #[prost(uint64, optional, tag = "5")]
    pub offset: Option<u64>,
    /// The arrival time of the last message in Unix milliseconds.
    #[prost(uint64, tag = "6")]
    pub arrived_at_ms: u64,
    /// The time up to which all messages of the source have been received, in Unix milliseconds.
    #[prost(uint64, tag = "7")]
    pub complete_until_ms: u64,
    /// The [`pervade_bindings::QueuePosition`] of the last message. The epoch is 0 if it has none.
    #[prost(fixed64, tag = "8")]
    pub queue_epoch: u64,
    /// The number of that position.
    #[prost(uint64, tag = "9")]
    pub queue_number: u64,
    /// Whether the subscription belongs to a private stream, so that its receipts are encrypted.
    #[prost(bool, tag = "10")]
    pub is_private: bool,
    /// The time at which the journal took over a session that it did not know, in Unix milliseconds, or 0.
    #[prost(uint64, tag = "11")]
    pub inherited_at_ms: u64,
}

impl FeedState {
    /// Returns the number of receipts that are still needed.
    pub fn needed_receipts(&self) -> u64 {
        self.next_receipt.saturating_sub(self.first_receipt)
    }
}

/// The record of a delivery whose acknowledgment may not have reached the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Receipt {
    /// The packet ID, the stream offset or the hash of the message ID. It is 0 if the message has none of them.
    pub id: u64,
    /// The hash of the topic and the payload.
    pub digest: u64,
}

/// The treatment of a message that may repeat the last one of its topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repetition {
    /// The message is a new reading, even if it has the same payload.
    New,
    /// The message is the source's last one. It is dropped if the journal has had it, and is new otherwise.
    Last,
    /// Like `Last`, but the message may also be older than the journal's last one, so it is flagged if it differs.
    Retained,
}

/// A message without an identity, which is remembered as the last one of its topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LatestValue {
    /// The hash of the topic.
    pub topic: u64,
    /// The hash by which a repetition of the message is recognized.
    pub digest: u64,
    /// The treatment of the message if it repeats the previous one.
    pub repetition: Repetition,
}

impl LatestValue {
    /// Compares the message with the digest of the `previous` one of its topic. `may_be_forgotten` says that a topic
    /// without such a digest may have had messages nevertheless.
    pub fn compare(self, previous: Option<u64>, may_be_forgotten: bool) -> DeliveryStatus {
        match (self.repetition, previous) {
            (Repetition::New, _) => DeliveryStatus::New,
            (_, Some(previous)) if previous == self.digest => DeliveryStatus::Duplicate,
            (_, None) if may_be_forgotten => DeliveryStatus::Uncertain,
            (Repetition::Retained, Some(_)) => DeliveryStatus::Uncertain,
            (Repetition::Retained | Repetition::Last, _) => DeliveryStatus::New,
        }
    }
}

/// The changes that one message makes to the state of its subscription.
#[derive(Debug, Clone, Copy)]
pub struct FeedUpdate {
    /// The subscription.
    pub id: FeedId,
    /// The state after the message.
    pub state: FeedState,
    /// The receipt with the index before [`FeedState::next_receipt`].
    pub receipt: Option<Receipt>,
    /// The message as the last one of its topic, if it has no identity.
    pub latest: Option<LatestValue>,
    /// The counter of a telegram, if it is the highest of its meter.
    pub counter: Option<TelegramCounter>,
}

/// The relation of a delivery to the journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryStatus {
    /// The journal has not had the message.
    New,
    /// The message may be new or a duplicate.
    Uncertain,
    /// The journal has had the message.
    Duplicate,
}
