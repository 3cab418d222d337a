//! Parses SenML packs (RFC 8428) in JSON and CBOR and resolves their base fields.
//!
//! A base field applies until a later record overrides it. A resolved record has its full name, its unit, its value
//! including the base value, and an absolute time. Records that contain only base fields are dropped.
mod record;
mod units;

pub(crate) use record::VERSION_WITH_MORE_UNITS;
pub use record::{Measurement, Record, resolve};
pub(crate) use record::{resolve_with, to_milliseconds};
pub use units::to_ucum;
pub(crate) use units::{from_ucum, is_secondary};

use crate::{cbor, error::Error, json, limits::DEPTH_MAX, meter::Meter};

/// Parses and resolves a JSON pack. Relative times count from `now_ms` (Unix milliseconds). `meter` is charged for
/// resolving the records, but not for parsing.
///
/// # Errors
/// Returns any error from [`json::parse`] or [`resolve`].
pub fn parse_json(bytes: &[u8], now_ms: u64, meter: &mut dyn Meter) -> Result<Vec<Record>, Error> {
    resolve(&json::parse(bytes, DEPTH_MAX)?, now_ms, meter)
}

/// Parses and resolves a CBOR pack. Relative times count from `now_ms` (Unix milliseconds). `meter` is charged for
/// resolving the records, but not for parsing.
///
/// # Errors
/// Returns any error from [`cbor::parse`] or [`resolve`].
pub fn parse_cbor(bytes: &[u8], now_ms: u64, meter: &mut dyn Meter) -> Result<Vec<Record>, Error> {
    resolve(&cbor::parse(bytes, DEPTH_MAX)?, now_ms, meter)
}
