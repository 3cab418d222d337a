//! What the precompiles take from their callers. Nodes must agree on these numbers: a change makes another protocol.

/// Gas that every chain allows a transaction (EIP-7825). A chain may allow more.
pub const TRANSACTION_GAS_MAX: u64 = 1 << 24;
/// Entries of a page of a list that a precompile answers with.
pub const PAGE_ENTRIES_MAX: usize = 256;

// --- Things ---------------------------------------------------------------------------------------------

/// A Thing Description, bytes. What node-wot serves of a thing with two properties on a machine with two addresses has 11 KB.
pub const DESCRIPTION_BYTES_MAX: usize = 16 << 10;
/// Nesting of a Thing Description: twice what the examples of the standard have.
pub const DESCRIPTION_DEPTH_MAX: usize = 32;
/// A thing's id, bytes: URIs are far shorter.
pub const THING_ID_BYTES_MAX: usize = 256;
/// Variables of a fleet.
pub const FLEET_VARIABLES_MAX: usize = 8;
/// The value of a fleet's variable, bytes: a UUID has 36.
pub const FLEET_VALUE_BYTES_MAX: usize = 64;
/// Instances of one `enroll`: with the longest values they fit a transaction's gas.
pub const ENROLL_INSTANCES_MAX: usize = 96;
/// A thing's key, bytes: an uncompressed point (SEC 1).
pub const THING_KEY_BYTES_MAX: usize = 65;
/// A signature of a thing or gateway, bytes: a COSE_Sign1 fits.
pub const SIGNATURE_BYTES_MAX: usize = 1_024;
/// Payload of a thing's message, bytes.
pub const PAYLOAD_BYTES_MAX: usize = 24 << 10;
/// Messages of a batch.
pub const BATCH_MESSAGES_MAX: usize = 256;
/// How far a message may claim to be ahead of the block's time, milliseconds.
pub const OBSERVED_AHEAD_MS_MAX: u64 = 30_000;
/// What gateways take for now when they read an answer through a mapping, seconds since 1970: so all of them read the same, `5 s ago` too. The
/// chain moves times up to it to when the answer was observed. No thing speaks of the years up to 1978; clocks that were never set begin in 1980.
pub const READ_AT_SECONDS: u64 = 1 << 28;
/// How long gateways that vouch for a thing may take to say the same message, seconds of block time. The same payload after that is a new
/// message. Twice as long as a gateway waits at most before it takes over from three others.
pub const SAME_MESSAGE_SECONDS: u64 = 60;
/// Triggers on a property of a thing: each observation looks at all of them.
pub const WATCHERS_MAX: u64 = 64;
/// Radius of a colocation trigger, metres.
pub const RADIUS_METRES_MAX: u32 = 100_000;
/// Gas that a callback or action may ask for.
pub const CALLBACK_GAS_MAX: u32 = 2_000_000;
/// Shortest period of `Every`, seconds.
pub const TRIGGER_INTERVAL_SECONDS_MIN: u64 = 1;
/// Input of a request, bytes.
pub const REQUEST_INPUT_BYTES_MAX: usize = 8 << 10;
/// Result of a request, bytes.
pub const REQUEST_RESULT_BYTES_MAX: usize = 4 << 10;
/// Result of a request for content, bytes: as much as a value of the Contract Database.
pub const CONTENT_RESULT_BYTES_MAX: usize = DATABASE_VALUE_BYTES_MAX;
/// Blocks that prove content, in one report, bytes: a node and two leaves of 32 KiB each. A transaction carries them.
pub const CONTENT_PROOF_BYTES_MAX: usize = 96 << 10;
/// Name of an affordance, bytes.
pub const AFFORDANCE_BYTES_MAX: usize = 128;
/// Attempts of a request.
pub const REQUEST_ATTEMPTS_MAX: u8 = 16;
/// Open requests of a thing.
pub const THING_REQUESTS_MAX: u64 = 256;
/// Open requests of a requester.
pub const REQUESTER_REQUESTS_MAX: u64 = 4_096;
/// Life of a request, seconds: 30 days.
pub const REQUEST_SECONDS_MAX: u64 = 30 * 86_400;
/// Gateways that a request may be served by: each one's signature is in the report.
pub const REQUEST_GATEWAYS_MAX: usize = 64;

// --- Contract Database ----------------------------------------------------------------------------------

/// A value of the Contract Database, bytes: the largest code of a contract (EIP-170), with which it shares its table.
pub const DATABASE_VALUE_BYTES_MAX: usize = 24 * 1024;
/// Keys of one `getMany`.
pub const DATABASE_KEYS_MAX: usize = 256;
/// Rows of one `putMany`, entries of one `appendMany`: as many new rows of 320 bytes as a transaction's gas pays for.
pub const DATABASE_WRITES_MAX: usize = 128;
/// Columns of a table, as text, bytes.
pub const DATABASE_COLUMNS_BYTES_MAX: usize = 1_024;
/// Indexes of a table.
pub const DATABASE_INDEXES_MAX: usize = 8;
/// Keys of a provider. An answer costs a signature check for each.
pub const DATABASE_PROVIDER_KEYS_MAX: usize = 16;
