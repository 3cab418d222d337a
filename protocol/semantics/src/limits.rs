//! The limits of numbers, units and the mapping language that are the same in every protocol version.
//!
//! The limits that a version may change are in [`pervade_rules::MappingLimits`].

/// The maximum size of one binary field, and of the fixed part of an ABI signature's encoding, in bytes.
pub const FIELD_BYTES_MAX: usize = 24 * 1024;
/// The maximum nesting depth of payloads, conditions and binary layouts. Real device formats use fewer than six levels.
pub const DEPTH_MAX: usize = 16;
/// The maximum nesting depth of mappings, models and Thing Descriptions.
pub const DOCUMENT_DEPTH_MAX: usize = 64;
/// The maximum number of significant digits in a number. Every binary64 value fits exactly (at most 767 digits).
pub const DIGITS_MAX: usize = 1_024;
/// The maximum magnitude of a decimal exponent. Canonical numbers need less than 300, and binary64 values less than
/// 1,100.
pub const EXPONENT_MAX: i32 = 4_096;
/// The maximum size of the numerator or denominator of an intermediate result, in bits.
pub const RATIONAL_BITS_MAX: u64 = 32_768;
/// The maximum length of a unit expression, in bytes.
pub const UNIT_BYTES_MAX: usize = 256;
/// The maximum length of the unit of a model's property, in bytes. Logs hold it as a zero-terminated `bytes32`.
pub const PROPERTY_UNIT_BYTES_MAX: usize = 31;
/// The maximum nesting depth of parentheses in a unit expression.
pub const UNIT_DEPTH_MAX: usize = 16;
/// The maximum exponent of a unit component, and of each base dimension of a whole unit. No physical unit needs more.
pub const UNIT_EXPONENT_MAX: i32 = 99;
/// The maximum size of the numerator or denominator of a unit's factor, in bits.
pub const UNIT_BITS_MAX: u64 = 8_192;
/// The maximum number of properties in a model.
pub const PROPERTIES_MAX: usize = 64;
/// The maximum length of an IRI, in bytes.
pub const IRI_BYTES_MAX: usize = 256;
/// The maximum size of a number in a mapping document, in bits, including its power of ten. It fits any binary64 value
/// as programs usually print it.
pub const CONSTANT_BITS_MAX: u64 = 1_536;
/// The maximum length of an observation's string or byte string value, in bytes.
pub const TEXT_BYTES_MAX: usize = 1_024;
/// The maximum length of a query, expression, pattern or signature in a mapping, in bytes.
pub const SELECTOR_BYTES_MAX: usize = 1_024;
/// The maximum number of names and indices in a singular query.
pub const QUERY_SEGMENTS_MAX: usize = 32;
/// The maximum nesting depth of filter expressions in a query.
pub const QUERY_DEPTH_MAX: usize = 32;
/// The maximum number of nodes in an expression.
pub const EXPRESSION_NODES_MAX: usize = 128;
/// The maximum magnitude of an integer exponent in an expression. It covers the scale factors that meters use.
pub const POWER_MAX: u32 = 128;
/// The maximum number of fields in a Protocol Buffers schema.
pub const PROTOBUF_FIELDS_MAX: usize = 256;
/// The maximum length of a name in a Protocol Buffers schema, in bytes. A single payload byte can cause the name to be
/// copied.
pub const PROTOBUF_NAME_BYTES_MAX: usize = 128;
/// The maximum number of sentinel values in an `absent` list.
pub const ABSENT_VALUES_MAX: usize = 64;
/// The maximum length of a text that delimits the signed part of a payload, in bytes.
pub const MARKER_BYTES_MAX: usize = 32;
/// The maximum number of points in a lookup table.
pub const TABLE_POINTS_MAX: usize = 256;
/// The maximum width of a numeric binary field, in bits.
pub const FIELD_BITS_MAX: u64 = 256;
/// The default for how far a timestamp may lie before its message, in seconds (730 days). An older one comes from a
/// clock that was reset. Meters legitimately report values from the end of the previous billing year.
pub const PAST_TOLERANCE_SECONDS: u64 = 730 * 86_400;
/// The largest past tolerance that a mapping can declare, in seconds (100 years).
pub const PAST_TOLERANCE_SECONDS_MAX: usize = 36_525 * 86_400;
/// The default for how far a timestamp may lie after its message, in seconds.
pub const FUTURE_TOLERANCE_SECONDS: u64 = 30;
/// The largest future tolerance that a mapping can declare, in seconds. A value from the future remains the latest
/// value until its time has passed.
pub const FUTURE_TOLERANCE_SECONDS_MAX: usize = 86_400;
/// The largest distance between a repeated local time and its message at which the reading counts as live, in seconds.
pub const LIVE_SECONDS_MAX: u64 = 300;

const _: () = assert!(DEPTH_MAX < DOCUMENT_DEPTH_MAX);
// Two numbers of maximum size can still be multiplied.
const _: () = assert!(RATIONAL_BITS_MAX > 2 * 4 * (EXPONENT_MAX as u64 + DIGITS_MAX as u64) / 2);
