//! JSON (RFC 8259) with exact numbers, and the value tree that all self-describing formats decode into.
//!
//! Where the RFC leaves a choice, the parser is strict. It rejects duplicate keys, unpaired surrogate escapes, and
//! anything other than whitespace after the value. Numbers are restricted only by the limits on digits and exponents.
//! Mappings fall back to a tolerant parser for the payloads of devices.
pub(crate) mod outline;
mod reader;
mod tolerant;
mod value;
mod writer;

pub use reader::{parse, parse_allow_duplicates};
pub(crate) use tolerant::parse_tolerant;
pub use value::DocumentValue;
pub(crate) use writer::quoted;
pub use writer::write;
