//! Messages, and the encoding in which a gateway submits them.
use crate::{
    Invalid, Span,
    codec::{Put, Reader},
    limits::*,
    readings::within,
};
use alloy_primitives::{B256, Bytes};
use pervade_attestation::CountingMeter;
use pervade_contracts::{OFFLINE_MAPPING, private::MessageRef};
use pervade_readings::{MessageFault, Readings, SignedId, Signer};
use pervade_semantics::{DecodedPayload, EventTime};
use std::fmt;

const VERSION: u8 = 1;

const POSSIBLE_DUPLICATE: u8 = 1;
const NEW_MAPPING: u8 = 2;
const SIGNED: u8 = 4;
const BACKLOG: u8 = 8;

/// A message as a gateway received it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Message {
    /// The time of arrival, in Unix milliseconds.
    pub time_ms: u64,
    /// The ID of the mapping that decodes the payload.
    pub mapping: B256,
    /// Whether the source may have delivered the message before.
    pub possible_duplicate: bool,
    /// Whether the message may have waited at its source for long. Release 0.4.0 rejects such a message, so gateways set
    /// this only from protocol version 4 on.
    pub is_backlog: bool,
    /// The payload.
    pub payload: Bytes,
    /// The rest of the device's signed envelope, or empty.
    pub signature: Bytes,
}

impl Message {
    /// Returns the size of the payload and the signature in bytes.
    pub fn size(&self) -> usize {
        self.payload.len() + self.signature.len()
    }

    /// Returns the identity that the message's envelope claims, without checking the signature.
    pub fn claimed_id(&self) -> Option<SignedId> {
        SignedId::claimed_by(self.into())
    }

    /// Returns the span to declare. `decode` applies the message's mapping, given the message's time.
    pub fn date(&self, decode: impl FnOnce(EventTime) -> Option<DecodedPayload>) -> Span {
        let [first_ms, last_ms] = pervade_readings::event_times(self.into(), decode);
        Span { first_ms, last_ms }
    }

    /// Checks the signature, decodes the payload as [`Self::date`] does, and checks the times against the declared span.
    /// The caller drops replays.
    ///
    /// # Errors
    /// Returns the reason why the message yields no readings.
    pub fn read(
        &self,
        declared: Span,
        signer: Option<Signer<'_>>,
        decode: impl FnOnce(EventTime) -> Option<DecodedPayload>,
    ) -> Result<Readings, MessageFault> {
        if self.is_raw() && self.signature.is_empty() {
            return Ok(Readings::default());
        }
        let decode = |time| if self.is_raw() { Some(DecodedPayload::default()) } else { decode(time) };
        let meter = &mut CountingMeter::default();
        within(declared, pervade_readings::read(self.into(), signer, meter, |_, time| decode(time))?)
    }

    pub(crate) fn is_raw(&self) -> bool {
        self.mapping.is_zero() || self.mapping == OFFLINE_MAPPING
    }
}

impl From<MessageRef<'_>> for Message {
    fn from(message: MessageRef<'_>) -> Self {
        let MessageRef { time_ms, mapping, possible_duplicate, is_backlog, payload, signature } = message;
        let payload = Bytes::copy_from_slice(payload);
        let signature = Bytes::copy_from_slice(signature);
        Self { time_ms, mapping, possible_duplicate, is_backlog, payload, signature }
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Message")
            .field("time_ms", &self.time_ms)
            .field("size", &self.size())
            .finish_non_exhaustive()
    }
}

/// A message with the ID of its device.
#[derive(Clone, PartialEq, Eq)]
pub struct DeviceMessage {
    /// The ID of the thing, or of the fleet's instance.
    pub device_id: String,
    /// The message.
    pub message: Message,
}

impl DeviceMessage {
    /// Returns the number of bytes that count toward [`BATCH_BYTES_MAX`].
    pub fn size(&self) -> usize {
        self.device_id.len() + self.message.size()
    }
}

impl fmt::Debug for DeviceMessage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("DeviceMessage").field("message", &self.message).finish_non_exhaustive()
    }
}

/// Encodes the messages of a batch for submission to a node.
pub fn encode_messages(messages: &[DeviceMessage]) -> Vec<u8> {
    let mut out = vec![VERSION];
    let mut codec = MessageCodec::default();
    out.put_length(messages.len());
    for DeviceMessage { device_id, message } in messages {
        out.put_bytes(device_id.as_bytes());
        codec.put(&mut out, message);
    }
    out
}

/// Decodes the result of [`encode_messages`].
///
/// # Errors
/// Returns an error if the encoding is malformed or exceeds a limit.
pub fn decode_messages(bytes: &[u8]) -> Result<Vec<DeviceMessage>, Invalid> {
    Invalid::check("the size of the submission", bytes.len(), ENCODED_BYTES_MAX)?;
    let mut reader = Reader(bytes);
    let mut codec = MessageCodec::default();
    reader.version(VERSION)?;
    let messages = reader.list("the number of messages", BATCH_MESSAGES_MAX, |reader| {
        let device_id = reader.text("the size of a device ID", DEVICE_ID_BYTES_MAX)?;
        Ok(DeviceMessage { device_id, message: codec.read(reader)?.into() })
    })?;
    reader.finish()?;
    Ok(messages)
}

/// Encodes or decodes a run of messages, each relative to the one before it.
#[derive(Default)]
pub(crate) struct MessageCodec {
    time_ms: u64,
    mapping: B256,
}

impl MessageCodec {
    pub fn put(&mut self, out: &mut Vec<u8>, message: &Message) {
        let is_new_mapping = message.mapping != self.mapping;
        let is_signed = !message.signature.is_empty();
        out.push(
            (u8::from(message.possible_duplicate) * POSSIBLE_DUPLICATE)
                | (u8::from(is_new_mapping) * NEW_MAPPING)
                | (u8::from(is_signed) * SIGNED)
                | (u8::from(message.is_backlog) * BACKLOG),
        );
        out.put_time(message.time_ms, self.time_ms);
        if is_new_mapping {
            out.extend(message.mapping);
        }
        out.put_bytes(&message.payload);
        if is_signed {
            out.put_bytes(&message.signature);
        }
        self.time_ms = message.time_ms;
        self.mapping = message.mapping;
    }

    pub fn read<'a>(&mut self, reader: &mut Reader<'a>) -> Result<MessageRef<'a>, Invalid> {
        let flags = reader.byte("the flags of a message")?;
        if flags & !(POSSIBLE_DUPLICATE | NEW_MAPPING | SIGNED | BACKLOG) != 0 {
            return Err(Invalid::Malformed("the flags of a message"));
        }
        self.time_ms = reader.time("the time of a message", self.time_ms)?;
        if flags & NEW_MAPPING != 0 {
            self.mapping = reader.array("a mapping ID")?.into();
        }
        let payload = reader.bytes("the size of a payload", PAYLOAD_BYTES_MAX)?;
        let signature = match flags & SIGNED {
            0 => &[],
            _ => reader.bytes("the size of a signature", SIGNATURE_BYTES_MAX)?,
        };
        Ok(MessageRef {
            time_ms: self.time_ms,
            mapping: self.mapping,
            possible_duplicate: flags & POSSIBLE_DUPLICATE != 0,
            is_backlog: flags & BACKLOG != 0,
            payload,
            signature,
        })
    }
}
