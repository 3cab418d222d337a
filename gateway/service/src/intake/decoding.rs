//! Decodes a message as the chain will.
use super::split::{self, Fit};
use crate::{diagnosis::with_advice, envelope, subscriptions::Feed};
use alloy_primitives::Bytes;
use pervade_journal::Journal;
use pervade_semantics::{EventTime, WorkCounter};
use std::sync::atomic::Ordering;

/// The number of bytes of a public payload that the status quotes.
const QUOTED_BYTES_MAX: usize = 160;

/// The result of decoding a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Decoded {
    /// The message is fine, or does not use the subscription's mapping. It has parts if it had to be split.
    Usable(Vec<Bytes>),
    /// The message has readings, but some of its values are rejected.
    Flawed(Vec<Bytes>),
    TooLarge,
    Unmatched,
    Invalid(String),
    /// A private device has signed for another mapping, but the subscription's also yields readings.
    OtherMapping,
    /// The gateway has not been able to read the mapping.
    Unknown,
}

impl Decoded {
    /// Returns the parts of a message that needs no dead letter.
    pub(crate) fn parts(&self) -> Option<&[Bytes]> {
        if let Self::Usable(parts) | Self::Flawed(parts) = self { Some(parts) } else { None }
    }
}

pub(crate) fn decode(feed: &Feed, body: &[u8], arrived_ms: u64, journal: &Journal) -> Decoded {
    let signed = envelope::find(body, feed.source);
    let names_other = signed.as_ref().is_some_and(|it| it.mappingId != feed.mapping && !it.mappingId.is_zero());
    let is_remappable = names_other && feed.private.is_some();
    let (payload, time_ms) = match &signed {
        Some(signed) if signed.mappingId == feed.mapping || is_remappable => (&signed.payload[..], signed.observedAtMs),
        None if feed.accepts_unsigned.load(Ordering::Relaxed) => (body, arrived_ms),
        _ => return Decoded::Usable(Vec::new()),
    };

    let Some(mapping) = feed.decoder.get() else { return Decoded::Unknown };
    let time = EventTime::of_message(time_ms, arrived_ms);
    let read = |payload: &[u8]| match feed.private {
        Some(_) => mapping.read_private(feed.source, payload, time),
        None => mapping.read_message(feed.source, payload, time, &mut WorkCounter::default()),
    };
    let mut result = read(payload);
    let mut parts = Vec::new();
    if is_remappable {
        let has_readings = result.is_ok_and(|decoded| !decoded.observations.is_empty());
        return if has_readings { Decoded::OtherMapping } else { Decoded::Usable(parts) };
    }

    // Only an unsigned payload can be split, because a signature covers the whole.
    if signed.is_none() && !result.as_ref().is_ok_and(|decoded| decoded.rejected.is_empty()) {
        match split::fit(&mapping, payload) {
            Fit::Whole => {}
            // A clock that is behind would put all of their readings in the future.
            Fit::Parts(found) if !journal.is_clock_set() => return Decoded::Usable(found),
            Fit::Parts(found) => parts = found,
            Fit::TooLarge => return Decoded::TooLarge,
        }
    }

    // The first part with readings stands for the message.
    for part in &parts {
        result = read(part);
        if result.as_ref().is_ok_and(|decoded| !decoded.observations.is_empty()) {
            break;
        }
    }
    match result {
        Ok(decoded) if decoded.observations.is_empty() => Decoded::Unmatched,
        Ok(decoded) if !decoded.rejected.is_empty() => Decoded::Flawed(parts),
        Ok(_) => Decoded::Usable(parts),
        Err(error) => Decoded::Invalid(with_advice(&error)),
    }
}

/// Returns the start of a payload as text without control characters, or else in hex.
pub(super) fn quote(payload: &[u8]) -> String {
    let start = payload.get(..QUOTED_BYTES_MAX).unwrap_or(payload);
    match std::str::from_utf8(payload)
        .is_ok_and(|text| !text.contains(|it: char| it.is_control() && !it.is_whitespace()))
    {
        true => String::from_utf8_lossy(start).replace(char::is_control, " "),
        false => alloy_primitives::hex::encode_prefixed(start),
    }
}
