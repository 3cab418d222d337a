//! Decodes CBOR (RFC 8949) into the same value tree as JSON, and encodes it deterministically.
//!
//! ```text
//!  CBOR                                    value
//!  integer, bignum (tags 2, 3)             number
//!  decimal fraction, bigfloat (tags 4, 5)  number
//!  binary16, 32, 64                        its exact number; null for infinities and NaN
//!  text string, byte string                string, bytes
//!  array                                   array
//!  map                                     object; integer keys become decimal names, byte string keys 0x-prefixed hex
//!  array as a map key (LwM2M 1.2)          nested objects
//!  true, false, null, undefined            true, false, null, null
//!  any other tag                           the tagged item
//! ```
//!
//! Both definite and indefinite lengths are supported. No memory is allocated for a declared length before its data has
//! been read. Duplicate keys, keys of other types and unassigned simple values are rejected.
mod reader;
mod writer;

pub use reader::parse;
pub(crate) use reader::parse_with;
pub use writer::write;
