//! The limits that do not depend on the protocol version. The others are in [`Rules`].
use crate::Rules;

/// The transaction gas limit that every chain supports (EIP-7825). A chain may allow more.
pub const TRANSACTION_GAS_MAX: u64 = 1 << 24;

/// The maximum size in bytes of the reason for a correction.
pub const CORRECTION_REASON_BYTES_MAX: usize = 256;

/// The maximum size in bytes of the body of a message that nodes relay between gateways. It holds a batch and a header.
pub const RELAY_BODY_BYTES_MAX: usize = Rules::LATEST.limits.batch_bytes_max + 1_024;
/// The time after which a relayed message expires, in milliseconds. Its time may also lie this far in the future.
pub const RELAY_LIFETIME_MS: u64 = 60_000;
/// The fixed Unix time, in seconds, that gateways use as "now" when they decode a response with a mapping.
///
/// With a fixed time, all gateways get the same result even for relative timestamps such as "5 s ago". The chain then
/// shifts timestamps up to this value to the time at which the response was observed. The value lies in 1978, before
/// any real timestamp: even clocks that were never set start in 1980.
pub const READ_AT_SECONDS: u64 = 1 << 28;
