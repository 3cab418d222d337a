//! The information by which each protocol identifies a delivery.
use alloy_primitives::Keccak256;

/// The identity of a delivered message, as far as its protocol has one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Identity {
    /// The connection that delivered the message.
    pub connection: ConnectionId,
    /// The identifier of the message.
    pub id: MessageId,
    /// Whether the broker has tried to deliver the message before. That delivery may never have arrived.
    pub is_redelivered: bool,
}

/// One connection of a subscription.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ConnectionId {
    /// The number of the connection within its subscription.
    pub number: u64,
    /// A hash of the server and of the topics, queue or resource. Identifiers are only valid for one endpoint.
    pub endpoint: u64,
    /// Whether the broker has kept the messages that were published while the gateway was not connected.
    pub is_resumed: bool,
    /// Whether the other gateways of the thing do not get the messages that this one does, as with a webhook or a named
    /// queue.
    pub is_exclusive: bool,
}

/// The identifier that a protocol gives to a message.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum MessageId {
    /// The message is a CoAP notification or an HTTP response, which is never delivered again.
    #[default]
    None,
    /// The message has MQTT QoS 0. It is never delivered again, unless it is retained.
    AtMostOnce,
    /// The message has MQTT QoS 1.
    Packet {
        /// The packet identifier, which the broker may reuse once it has been acknowledged.
        id: u16,
        /// Whether the previous message came from the same packet.
        is_continued: bool,
    },
    /// The message comes from an AMQP queue.
    Queued {
        /// The hash of its `message-id`, if it has one.
        id: Option<u64>,
        /// Its place in the queue, if the gateway's acknowledgments are counted.
        position: Option<QueuePosition>,
    },
    /// The message comes from a RabbitMQ stream, at this offset.
    Offset(u64),
    /// The sender has given the message a key, of which this is the hash. It repeats the key if it retries.
    Keyed(u64),
}

/// The place of a message among those that an AMQP queue has delivered. A redelivery has the same place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueuePosition {
    /// A random number other than 0 that identifies the count. A count starts with a message's first delivery.
    pub epoch: u64,
    /// The number of the message within the count, starting at 1.
    pub number: u64,
}

/// The place at which a subscription to a RabbitMQ stream continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamPosition {
    /// After the last accepted message.
    After {
        /// The [`ConnectionId::endpoint`] of the stream.
        endpoint: u64,
        /// The offset of the message.
        offset: u64,
    },
    /// After this offset, up to which a subscription with another name has read the same stream.
    Inherited(u64),
    /// At the time of the first connection, in Unix milliseconds, because no message has arrived since.
    Since(u64),
}

/// Returns the first 64 bits of the Keccak-256 hash of a list of byte strings.
pub fn fingerprint<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> u64 {
    let mut hasher = Keccak256::new();
    for part in parts {
        hasher.update((part.len() as u64).to_be_bytes());
        hasher.update(part);
    }
    hasher.finalize().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Placeholder names and the values that they have in a topic.
pub type Variables = Vec<(String, String)>;
