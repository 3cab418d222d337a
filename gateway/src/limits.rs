//! The limits of the protocol bindings. Sizes are in bytes.
use std::time::Duration;

/// The maximum size of a Thing Description, equal to the on-chain limit.
pub const DESCRIPTION_BYTES_MAX: usize = pervade_chainspec::params::DESCRIPTION_BYTES_MAX;
/// The maximum size of a request's input, as stored on chain.
pub const INPUT_BYTES_MAX: usize = 8 * 1024;
/// The maximum size of a raw response. It exceeds the size of an on-chain result because a mapping may reduce the
/// response.
pub const RESPONSE_BYTES_MAX: usize = 256 * 1024;
/// The maximum size of a message that a device publishes. It fits the chain's largest payload (24 KiB) in a signed,
/// base64-encoded envelope.
pub const UPLINK_BYTES_MAX: usize = 64 * 1024;
/// The maximum number of delivered but unsettled messages per subscription connection.
///
/// The gateway requests this window from brokers, so it adds to their queue while the journal is stalled. It is also the
/// number of deliveries per subscription that the journal remembers to recognize redeliveries.
pub const UNSETTLED_MAX: usize = 16_384;
/// The maximum total size of the unsettled messages: 1 KiB for each typical message, or 256 of the largest.
pub const UNSETTLED_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The maximum total size of the blocks that prove IPFS content, which must fit into one on-chain report.
pub const CONTENT_BYTES_MAX: usize = 32 * 1024;
/// The maximum number of IPFS gateways. They are tried in order within a single attempt.
pub const IPFS_GATEWAYS_MAX: usize = 8;
/// The timeout of one attempt, covering DNS lookup, connection and response. The operator may lower it.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The initial delay before a subscription reconnects.
pub const RECONNECT_DELAY_MIN: Duration = Duration::from_millis(500);
/// The maximum reconnection delay, so that a recovered broker is noticed within a minute.
pub const RECONNECT_DELAY_MAX: Duration = Duration::from_secs(60);
/// The time for which a broker keeps the session of an offline gateway. It equals the maximum lifetime of a request.
pub const SESSION_EXPIRY: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// The maximum length of an expanded URL. Legitimate URLs are shorter.
pub const HREF_BYTES_MAX: usize = 2 * 1024;
/// The maximum length of a topic, queue name, exchange name or routing key. This is the limit of AMQP.
pub const NAME_BYTES_MAX: usize = 255;
/// The maximum number of topic levels that the name of a fleet's device may span. Each takes one subscription.
pub const NAME_LEVELS_MAX: usize = 8;
/// The maximum length of a client ID prefix. It keeps the whole ID within the 128 bytes that hosted brokers allow.
pub const CLIENT_ID_PREFIX_BYTES_MAX: usize = 100;
/// The maximum number of forms that are considered per affordance.
pub const FORMS_MAX: usize = 16;
/// The maximum nesting depth of `combo` security schemes.
pub const SECURITY_DEPTH_MAX: usize = 2;
/// The maximum number of security schemes that one form or `combo` may name.
pub const SECURITY_SCHEMES_MAX: usize = 8;
/// The maximum number of `@context` entries that are searched for prefixes.
pub const CONTEXTS_MAX: usize = 16;
/// The maximum nesting depth of objects and arrays in a protocol binding term. A list of headers has depth 2.
pub const TERM_DEPTH_MAX: usize = 4;
/// The maximum number of addresses that are taken from one DNS lookup.
pub const RESOLVED_ADDRESSES_MAX: usize = 16;
/// The maximum number of entries in each configuration list, such as rules, aliases, credentials and key files.
pub const CONFIGURED_MAX: usize = 1_024;
/// The maximum number of bytes read in one HTTP exchange. It covers the largest response in one-byte chunks, its
/// headers and any informational responses.
pub const HTTP_BYTES_MAX: u64 = 2 * 1024 * 1024;
/// The maximum size of a file with a secret or a certificate.
pub const SECRET_FILE_BYTES_MAX: u64 = 64 * 1024;
/// The maximum size of a meter key file, enough for 200,000 meters with two keys each.
pub const KEY_FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;

const _: () = {
    assert!(INPUT_BYTES_MAX <= RESPONSE_BYTES_MAX);
    assert!(DESCRIPTION_BYTES_MAX <= RESPONSE_BYTES_MAX);
    assert!(UPLINK_BYTES_MAX <= RESPONSE_BYTES_MAX);
    assert!(UNSETTLED_MAX <= u16::MAX as usize);
    assert!(UPLINK_BYTES_MAX <= UNSETTLED_BYTES_MAX);
};
