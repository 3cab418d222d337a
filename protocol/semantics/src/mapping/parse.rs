//! Parses the payloads of the formats that can recover from flaws.
use super::Format;
use crate::{
    cbor,
    error::Error,
    json::{self, DocumentValue},
    limits::DEPTH_MAX,
    mbus, message_pack,
    meter::Work,
    recovery::Recovery,
    senml::{self, Record},
    xml,
};

/// Parses a JSON, CBOR, MessagePack or XML payload.
pub(super) fn tree(
    format: Format,
    payload: &[u8],
    recovery: &mut Recovery,
    work: &mut Work<'_>,
) -> Result<DocumentValue, Error> {
    match format {
        Format::Cbor | Format::SenmlCbor => cbor::parse_with(payload, DEPTH_MAX, recovery),
        Format::MessagePack => message_pack::parse(payload, DEPTH_MAX, recovery),
        Format::Xml => Ok(xml::parse(payload, DEPTH_MAX)?.into_document()),
        _ => json::parse(payload, DEPTH_MAX).or_else(|_| {
            work.spend(work.prices.parse_cbor_byte, payload.len())?;
            json::parse_tolerant(payload, DEPTH_MAX, recovery)
        }),
    }
}

/// Parses a SenML or M-Bus payload.
pub(super) fn records(
    format: Format,
    payload: &[u8],
    now_ms: u64,
    recovery: &mut Recovery,
    work: &mut Work<'_>,
) -> Result<Vec<Record>, Error> {
    if format == Format::MBus {
        return mbus::parse(payload, now_ms, recovery, work);
    }
    let pack = tree(format, payload, recovery, work)?;
    senml::resolve_with(&pack, now_ms, recovery, work.meter())
}

/// Returns whether a value could be read at all.
pub(super) fn is_readable(value: &DocumentValue) -> bool {
    !matches!(value, DocumentValue::Invalid(_))
}
