//! The limits of batches and queries. Those of batches decide whether a reader accepts one, so they may only grow.
use pervade_contracts::{Rules, private};

/// The rules whose limits belong to the format of batches and definitions. Every release must accept the same ones, and
/// keep reading those that it has stored, so a later protocol version changes them only together with that format.
const RULES: &Rules = Rules::V3;

/// The maximum number of messages in a batch.
pub const BATCH_MESSAGES_MAX: usize = 65_536;
/// The maximum number of messages of one device in a batch. Their spans take the last leaf.
pub const DEVICE_MESSAGES_MAX: usize = private::DEVICE_MESSAGES_MAX - 1;
/// The maximum total size in bytes of the device IDs, payloads and signatures in a batch.
pub const BATCH_BYTES_MAX: usize = 4 << 20;
/// The maximum size in bytes of an encoded submission or an exported batch. Every valid batch fits.
pub const ENCODED_BYTES_MAX: usize = 16 << 20;
/// The maximum size in bytes of a device ID.
pub const DEVICE_ID_BYTES_MAX: usize = RULES.limits.thing_id_bytes_max;
/// The maximum size in bytes of a payload.
pub const PAYLOAD_BYTES_MAX: usize = RULES.limits.payload_bytes_max;
/// The maximum size in bytes of the signature of a message.
pub const SIGNATURE_BYTES_MAX: usize = RULES.limits.signature_bytes_max;
/// The maximum size in bytes of the description in a definition.
pub const DESCRIPTION_BYTES_MAX: usize = RULES.limits.description_bytes_max;
/// The maximum number of devices in the scope of one export or import.
pub const SCOPE_DEVICES_MAX: usize = 8_192;
/// The maximum number of staged batches of a stream.
pub const STAGED_BATCHES_MAX: usize = 256;
/// The maximum number of messages in a page of results.
pub const PAGE_MESSAGES_MAX: usize = 10_000;
/// The total size in bytes of payloads and signatures at which a page of results ends.
pub const PAGE_BYTES_MAX: usize = 8 << 20;

/// The milliseconds in an hour.
pub const HOUR_MS: u64 = private::HOUR_MS;
/// The milliseconds of a minute, to which a header can round its times.
pub const MINUTE_MS: u64 = 60_000;
/// The milliseconds in a day, the unit of erasure.
pub const DAY_MS: u64 = 24 * HOUR_MS;
/// The maximum number of device keys that are enrolled at once, and so in one page. They fit into a JSON-RPC request.
pub const PAGE_KEYS_MAX: usize = 8_192;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_takes_whatever_a_gateway_accepts_under_any_rules() {
        for Rules { limits, .. } in Rules::SUPPORTED {
            assert!(limits.thing_id_bytes_max <= DEVICE_ID_BYTES_MAX && limits.payload_bytes_max <= PAYLOAD_BYTES_MAX);
            assert!(limits.signature_bytes_max <= SIGNATURE_BYTES_MAX);
            assert!(limits.description_bytes_max <= DESCRIPTION_BYTES_MAX);
        }
    }
}
