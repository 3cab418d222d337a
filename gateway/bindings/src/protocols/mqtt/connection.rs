//! A connection to a broker over MQTT 5 or 3.1.1.
//!
//! Only the packet codec of `rumqttc` is used. Its event loop is unsuitable because it resolves host names itself,
//! verifies the certificate against the address that it connects to, and controls acknowledgments and reconnection.
use super::{
    broker::BrokerTerms,
    packets::{self, ConnectError, ConnectOptions, Incoming, MqttMessage, OVERHEAD_BYTES, Version},
};
use crate::{error::Failure, transport::Transport};
use bytes::{Buf, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The capacity to reserve for one read. Without it, the buffer grows by only 64 bytes at a time.
const READ_BYTES: usize = 16 * 1024;

/// An open MQTT connection.
pub(super) struct MqttConnection {
    transport: Box<dyn Transport>,
    version: Version,
    terms: BrokerTerms,
    received: BytesMut,
    /// The number of bytes of an oversized message that remain to be discarded.
    discard_bytes: usize,
    packet_bytes_max: usize,
    next_id: u16,
    /// The number of sent packets to which the broker has yet to respond.
    unanswered: usize,
}

impl MqttConnection {
    /// Performs the MQTT handshake.
    pub(super) async fn open(
        transport: Box<dyn Transport>,
        version: Version,
        options: &ConnectOptions,
    ) -> Result<Self, ConnectError> {
        let packet_bytes_max = options.payload_bytes_max.saturating_add(OVERHEAD_BYTES);
        let mut connection = Self {
            transport,
            version,
            terms: BrokerTerms::default(),
            received: BytesMut::new(),
            discard_bytes: 0,
            packet_bytes_max,
            next_id: 0,
            unanswered: 0,
        };
        let mut bytes = BytesMut::new();
        packets::connect(version, options, &mut bytes)?;
        connection.send(&bytes).await?;
        let packet = match connection.packet().await {
            // Some brokers close the connection when they do not support the protocol version.
            Ok(None) | Err(_) if version == Version::V5 => return Err(ConnectError::OtherVersion),
            Ok(None) => {
                let advice = "check that the port expects this scheme, and that the broker allows the client";
                return Err(Failure::unreachable(format!("broker closed the connection; {advice}")).into());
            }
            Err(failure) => return Err(failure.into()),
            Ok(Some(RawPacket::Complete(packet))) => packet,
            Ok(Some(RawPacket::TooLarge { .. })) => {
                return Err(Failure::malformed("CONNACK packet is too large").into());
            }
        };
        connection.terms = packets::read_connack(version, packet)?;
        Ok(connection)
    }

    /// Returns what the broker has announced for this connection.
    pub(super) fn terms(&self) -> BrokerTerms {
        self.terms
    }

    pub(super) fn version(&self) -> Version {
        self.version
    }

    /// Subscribes to a topic with QoS 1.
    pub(super) async fn subscribe(&mut self, topic: &str) -> Result<(), Failure> {
        let id = self.id();
        let mut bytes = BytesMut::new();
        packets::subscribe(self.version, id, topic, &mut bytes)?;
        self.send(&bytes).await
    }

    /// Unsubscribes from a topic.
    pub(super) async fn unsubscribe(&mut self, topic: &str) -> Result<(), Failure> {
        let id = self.id();
        let mut bytes = BytesMut::new();
        packets::unsubscribe(self.version, id, topic, &mut bytes)?;
        self.send(&bytes).await
    }

    /// Publishes a message with QoS 1.
    pub(super) async fn publish(&mut self, message: MqttMessage) -> Result<(), Failure> {
        let id = self.id();
        let mut bytes = BytesMut::new();
        packets::publish(self.version, id, message, &mut bytes)?;
        if let Some(limit) = self.terms.packet_bytes_max.filter(|limit| bytes.len() > *limit as usize) {
            return Err(Failure::rejected_by_broker(&format!("it accepts packets of at most {limit} bytes")));
        }
        self.send(&bytes).await
    }

    /// Publishes a message with QoS 0.
    pub(super) async fn publish_qos0(&mut self, message: MqttMessage) -> Result<(), Failure> {
        let mut bytes = BytesMut::new();
        packets::publish(self.version, 0, message, &mut bytes)?;
        self.send(&bytes).await
    }

    /// Acknowledges messages by packet ID. The ID 0 marks a message that needs no acknowledgment and is skipped.
    pub(super) async fn acknowledge(&mut self, ids: &[u16]) -> Result<(), Failure> {
        let mut bytes = BytesMut::new();
        for id in ids.iter().filter(|id| **id != 0) {
            packets::acknowledge(self.version, *id, &mut bytes)?;
        }
        self.send(&bytes).await
    }

    pub(super) async fn ping(&mut self) -> Result<(), Failure> {
        self.unanswered = self.unanswered.saturating_add(1);
        // PINGREQ is the same in both protocol versions.
        self.send(&[0xc0, 0]).await
    }

    /// Returns whether the broker has yet to respond to a packet.
    pub(super) fn awaits_response(&self) -> bool {
        self.unanswered > 0
    }

    /// Checks that the connection works, and discards everything up to the last response that the broker owes.
    pub(super) async fn synchronize(&mut self) -> Result<(), Failure> {
        self.ping().await?;
        while self.awaits_response() {
            if let Incoming::MqttMessage(MqttMessage { id, .. }) | Incoming::TooLarge { id, .. } = self.next().await? {
                self.acknowledge(&[id]).await?;
            }
        }
        Ok(())
    }

    /// Sends DISCONNECT, ignoring any error.
    pub(super) async fn close(mut self) {
        let _ = self.send(&[0xe0, 0]).await;
    }

    /// Receives the next packet from the broker. This method is cancel safe.
    pub(super) async fn next(&mut self) -> Result<Incoming, Failure> {
        let packet = self.packet().await?.ok_or_else(|| Failure::unreachable("broker closed the connection"))?;
        self.decode(packet)
    }

    /// Returns the next packet if an earlier read has already brought it.
    pub(super) fn next_buffered(&mut self) -> Result<Option<Incoming>, Failure> {
        self.split_packet()?.map(|packet| self.decode(packet)).transpose()
    }

    fn decode(&mut self, packet: RawPacket) -> Result<Incoming, Failure> {
        match packet {
            RawPacket::TooLarge { id, topic } => Ok(Incoming::TooLarge { id, topic }),
            RawPacket::Complete(bytes) => {
                // These are PUBACK, SUBACK, UNSUBACK and PINGRESP.
                let is_response = matches!(bytes.first().map(|byte| byte >> 4), Some(4 | 9 | 11 | 13));
                self.unanswered = self.unanswered.saturating_sub(is_response.into());
                packets::read(self.version, bytes)
            }
        }
    }

    /// Reads the next raw packet, or returns `None` at the end of the stream.
    async fn packet(&mut self) -> Result<Option<RawPacket>, Failure> {
        loop {
            if let Some(packet) = self.split_packet()? {
                return Ok(Some(packet));
            }
            if self.received.len() == self.received.capacity() {
                self.received.reserve(READ_BYTES);
            }
            let read = self.transport.read_buf(&mut self.received).await;
            if read.map_err(|error| Failure::unreachable(error.to_string()))? == 0 {
                return Ok(None);
            }
        }
    }

    /// Splits the next packet off the receive buffer if it is complete. For an oversized packet, the header is
    /// sufficient.
    fn split_packet(&mut self) -> Result<Option<RawPacket>, Failure> {
        // The buffer is empty afterward if more has to be discarded.
        let discarded = self.discard_bytes.min(self.received.len());
        self.received.advance(discarded);
        self.discard_bytes = self.discard_bytes.saturating_sub(discarded);

        let Some((head, body)) = lengths(&self.received)? else { return Ok(None) };
        let whole = head.saturating_add(body);
        if whole <= self.packet_bytes_max {
            let is_complete = self.received.len() >= whole;
            return Ok(is_complete.then(|| RawPacket::Complete(self.received.split_to(whole))));
        }
        let first = self.received.first().copied().unwrap_or_default();
        if first >> 4 != 3 {
            return Err(Failure::malformed("broker sent an oversized packet"));
        }
        // This is a PUBLISH packet. Its topic precedes the packet ID.
        let after = self.received.get(head..).unwrap_or_default();
        let Some((length, rest)) = after.split_first_chunk() else { return Ok(None) };
        let Some((topic, rest)) = rest.split_at_checked(u16::from_be_bytes(*length).into()) else { return Ok(None) };
        let topic = String::from_utf8_lossy(topic).into_owned();
        let id = if first & 0b110 == 0 {
            0
        } else {
            let Some(id) = rest.first_chunk() else { return Ok(None) };
            u16::from_be_bytes(*id)
        };
        self.discard_bytes = whole;
        Ok(Some(RawPacket::TooLarge { id, topic }))
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        let sent = async {
            self.transport.write_all(bytes).await?;
            self.transport.flush().await
        };
        sent.await.map_err(|error| Failure::unreachable(error.to_string()))
    }

    /// Returns the ID for a packet to which the broker will respond.
    fn id(&mut self) -> u16 {
        self.unanswered = self.unanswered.saturating_add(1);
        self.next_id = self.next_id.checked_add(1).unwrap_or(1);
        self.next_id
    }
}

enum RawPacket {
    Complete(BytesMut),
    TooLarge { id: u16, topic: String },
}

/// Returns the lengths of a packet's fixed header and of its remainder, or `None` if more bytes are needed.
fn lengths(bytes: &[u8]) -> Result<Option<(usize, usize)>, Failure> {
    let mut body = 0_usize;
    for index in 0..4_usize {
        let Some(byte) = bytes.get(index.saturating_add(1)) else { return Ok(None) };
        body |= usize::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            return Ok(Some((index.saturating_add(2), body)));
        }
    }
    Err(Failure::malformed("broker sent a packet with an invalid length"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::FailureCode;

    async fn connected(packet_bytes_max: usize) -> (MqttConnection, tokio::io::DuplexStream) {
        let (near, far) = tokio::io::duplex(64 * 1024);
        let received = BytesMut::new();
        let connection = MqttConnection {
            transport: Box::new(near),
            version: Version::V311,
            terms: BrokerTerms::default(),
            received,
            discard_bytes: 0,
            packet_bytes_max,
            next_id: 0,
            unanswered: 0,
        };
        (connection, far)
    }

    /// Encodes an MQTT 3.1.1 PUBLISH packet with QoS 1 on topic `t` and a total length of `bytes`.
    fn message(id: u16, bytes: usize) -> Vec<u8> {
        let body = bytes - if bytes - 2 < 128 { 2 } else { 3 };
        let mut packet = vec![0x32];
        if body < 128 {
            packet.push(u8::try_from(body).unwrap());
        } else {
            packet.extend([u8::try_from(body & 0x7f).unwrap() | 0x80, u8::try_from(body >> 7).unwrap()]);
        }
        packet.extend([0, 1, b't']);
        packet.extend(id.to_be_bytes());
        packet.resize(bytes, b'x');
        packet
    }

    #[tokio::test]
    async fn skips_oversized_packet_across_reads() {
        let (mut connection, mut far) = connected(1_000).await;
        let mut bytes = message(1, 1_000);
        bytes.extend(message(2, 1_001));
        bytes.extend(message(3, 20));
        let send = async {
            for part in bytes.chunks(7) {
                far.write_all(part).await.unwrap();
            }
        };
        let receive = async {
            let Incoming::MqttMessage(first) = connection.next().await.unwrap() else { panic!() };
            assert_eq!((first.id, first.topic.as_str(), first.payload.len()), (1, "t", 1_000 - 8));
            assert!(matches!(connection.next().await.unwrap(), Incoming::TooLarge { id: 2, .. }));
            let Incoming::MqttMessage(third) = connection.next().await.unwrap() else { panic!() };
            assert_eq!((third.id, third.payload.len()), (3, 20 - 7));
        };
        tokio::join!(send, receive);
        drop(far);
        assert_eq!(connection.next().await.unwrap_err().code, FailureCode::Unreachable);
    }

    #[tokio::test]
    async fn rejects_malformed_packets() {
        for bytes in [&[0x30, 0xff, 0xff, 0xff, 0xff][..], &[0x20, 0xff, 0xff, 0x7f], &[0x40, 1, 0], &[0x00, 0]] {
            let (mut connection, mut far) = connected(1_000).await;
            far.write_all(bytes).await.unwrap();
            assert_eq!(connection.next().await.unwrap_err().code, FailureCode::Malformed, "{bytes:x?}");
        }
    }
}
