//! Accepts the records that a meter signs in its own format, once per key and sequence number.
//!
//! The numbers are recorded as in `sequences.rs`, but as a bitmap, and with the hash of the key's point in place of the
//! generation. A meter signs no generation, so its records stay used after a new registration, while an exchanged
//! meter starts over.
use super::{
    Result,
    entry::{StoredKey, Thing},
    messages::invalid_proof,
    observations::{latest_ms, message_time},
    recorder::{Checked, Content, Origin, Recorder},
    sequences::SequenceNumber,
};
use crate::{
    Frame,
    meter::{GasMeter, verified},
    slots::word,
};

/// The fingerprint of every record. The text around a record may vary, so a copy can have another payload.
const FINGERPRINT: u32 = 1;

/// Returns the key that must have signed a message's payload, if the thing has a meter key and the message has values.
pub(super) fn key_for(frame: &mut Frame<'_>, thing: &Thing, content: Content<'_>) -> Result<Option<StoredKey>> {
    if content.has_mapping() && thing.has_meter_key() { thing.key(frame) } else { Ok(None) }
}

/// Verifies and publishes a record. A rejected one writes nothing.
pub(super) fn accept(
    recorder: &mut Recorder<'_>,
    frame: &mut Frame<'_>,
    thing: Thing,
    key: &StoredKey,
    content: Content<'_>,
) -> Checked<()> {
    let decoded = recorder.read(frame, content)?;
    let signed = decoded.as_ref().and_then(|decoded| decoded.payload.signed.as_ref()).ok_or_else(invalid_proof)?;
    verified(key.public.verify_record(content.mapping, &signed.bytes, &signed.signature, &mut GasMeter(frame)))?
        .ok_or_else(invalid_proof)?;
    let sequence = signed.sequence;
    let series = word(frame.keccak(&key.public.point())?);
    let number = SequenceNumber::load_of_meter(frame, &thing, series, sequence)?;
    number.check_unused(FINGERPRINT)?;
    number.use_for(frame, FINGERPRINT)?;
    // The sender chooses the time of the message, with which it could keep the record out of a trigger's period.
    let times = decoded.iter().flat_map(|decoded| &decoded.payload.observations).map(|reading| reading.time_ms);
    let time_ms = times.max().unwrap_or_else(|| message_time(frame, content.time_ms).ms);
    let content = Content { time_ms: time_ms.min(latest_ms(frame)), ..content };
    Ok(recorder.record_signed(frame, thing, content, decoded, Origin { key: key.hash, sequence })?)
}
