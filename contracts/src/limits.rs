//! The limits that the precompiles enforce on their arguments. They are consensus rules, so changing one is a hard
//! fork.

/// The transaction gas limit that every chain supports (EIP-7825). A chain may allow more.
pub const TRANSACTION_GAS_MAX: u64 = 1 << 24;
/// The maximum number of entries in a page that a precompile returns.
pub const PAGE_ENTRIES_MAX: usize = 256;

// --- Things ---------------------------------------------------------------------------------------------

/// The maximum size of a Thing Description in bytes. For comparison, node-wot serves 11 KB for a thing with two
/// properties on a host with two addresses.
pub const DESCRIPTION_BYTES_MAX: usize = 16 << 10;
/// The maximum nesting depth of a Thing Description. It is twice the depth of the examples in the standard.
pub const DESCRIPTION_DEPTH_MAX: usize = 32;
/// The maximum size of a thing's ID in bytes.
pub const THING_ID_BYTES_MAX: usize = 256;
/// The maximum number of fleets that one account owns. Resolving an ID searches all of them.
pub const OWNER_FLEETS_MAX: usize = 256;
/// The maximum number of variables of a fleet.
pub const FLEET_VARIABLES_MAX: usize = 8;
/// The maximum size of a fleet variable's value in bytes. A UUID takes 36.
pub const FLEET_VALUE_BYTES_MAX: usize = 64;
/// The maximum number of instances in one `enroll` call. This many fit in a transaction's gas even with the longest
/// values.
pub const ENROLL_INSTANCES_MAX: usize = 96;
/// The maximum size of a thing's public key in bytes, which is that of an uncompressed curve point (SEC 1).
pub const THING_KEY_BYTES_MAX: usize = 65;
/// The maximum size of a device or gateway signature in bytes. It is large enough for a COSE_Sign1.
pub const SIGNATURE_BYTES_MAX: usize = 1_024;
/// The maximum size of a message's payload in bytes.
pub const PAYLOAD_BYTES_MAX: usize = 24 << 10;
/// The maximum number of messages in a batch.
pub const BATCH_MESSAGES_MAX: usize = 256;
/// The maximum size of an encoded batch for `ingest` in bytes. With a confirmation from each gateway, it fits in a
/// transaction of 128 KiB.
pub const BATCH_BYTES_MAX: usize = 112 << 10;
/// The maximum size in bytes of the body of a message that nodes relay between gateways. It holds a batch and a header.
pub const RELAY_BODY_BYTES_MAX: usize = BATCH_BYTES_MAX + 1_024;
/// The time after which a relayed message expires, in milliseconds. Its time may also lie this far in the future.
pub const RELAY_LIFETIME_MS: u64 = 60_000;
/// The maximum number of streams in one call to `pervade_getStreamMessages`.
pub const RELAY_STREAMS_MAX: usize = 1_024;
/// The maximum number of milliseconds by which an observation time may lie after the block time.
pub const OBSERVED_AHEAD_MS_MAX: u64 = 30_000;
/// The fixed Unix time, in seconds, that gateways use as "now" when they decode a response with a mapping.
///
/// With a fixed time, all gateways get the same result even for relative timestamps such as "5 s ago". The chain then
/// shifts timestamps up to this value to the time at which the response was observed. The value lies in 1978, before
/// any real timestamp: even clocks that were never set start in 1980.
pub const READ_AT_SECONDS: u64 = 1 << 28;
/// The maximum number of active and suspended triggers on one thing or fleet.
pub const THING_TRIGGERS_MAX: u64 = 64;
/// The default capacity of a trigger's queue.
pub const PENDING_FIRINGS_DEFAULT: u32 = 1_024;
/// The maximum capacity of a trigger's queue.
pub const PENDING_FIRINGS_MAX: u32 = 65_536;
/// The maximum number of slots of an `Exposure` trigger. At one minute each, they last three weeks.
pub const EXPOSURE_SLOTS_MAX: u64 = 32_768;
/// The maximum `minReadings` of a `Sustained` trigger.
pub const SUSTAINED_READINGS_MAX: u32 = 65_535;
/// The maximum number of vertices of a `Geofence` trigger's polygon.
pub const POLYGON_VERTICES_MAX: u64 = 16;
/// The maximum radius and hysteresis of a `Colocated` or `Geofence` trigger in meters.
pub const RADIUS_METERS_MAX: u32 = 100_000;
/// The maximum gas limit of a callback or trigger action.
pub const CALLBACK_GAS_MAX: u32 = 2_000_000;
/// The maximum of a trigger's times and durations in seconds. It rejects a current time that is given in milliseconds.
pub const TRIGGER_SECONDS_MAX: u64 = (1 << 37) - 1;
/// The maximum size of a request's input in bytes.
pub const REQUEST_INPUT_BYTES_MAX: usize = 8 << 10;
/// The maximum size of a request's result in bytes.
pub const REQUEST_RESULT_BYTES_MAX: usize = 4 << 10;
/// The maximum size of a content request's result in bytes. It equals the maximum size of a Contract Database value.
pub const CONTENT_RESULT_BYTES_MAX: usize = DATABASE_VALUE_BYTES_MAX;
/// The maximum total size in bytes of the blocks that prove content in one report. It allows one inner node and two
/// leaves of 32 KiB each, which fit in a transaction.
pub const CONTENT_PROOF_BYTES_MAX: usize = 96 << 10;
/// The maximum size of an affordance name in bytes.
pub const AFFORDANCE_BYTES_MAX: usize = 128;
/// The maximum number of attempts for a request.
pub const REQUEST_ATTEMPTS_MAX: u8 = 16;
/// The maximum number of open requests to one thing.
pub const THING_REQUESTS_MAX: u64 = 256;
/// The maximum number of open requests of one requester.
pub const REQUESTER_REQUESTS_MAX: u64 = 4_096;
/// The maximum lifetime of a request in seconds (30 days).
pub const REQUEST_SECONDS_MAX: u64 = 30 * 86_400;
/// The maximum number of gateways of a request. A report can contain a signature from each of them.
pub const REQUEST_GATEWAYS_MAX: usize = 64;

// --- Contract Database ----------------------------------------------------------------------------------

/// The maximum size of a Contract Database value in bytes. It equals the maximum contract code size (EIP-170), because
/// blobs and code are stored in the same table.
pub const DATABASE_VALUE_BYTES_MAX: usize = 24 * 1024;
/// The maximum number of keys in one `getMany` call.
pub const DATABASE_KEYS_MAX: usize = 256;
/// The maximum number of rows in one `putMany` call, or entries in one `appendMany` call. A transaction's gas pays for
/// this many new rows of 320 bytes.
pub const DATABASE_WRITES_MAX: usize = 128;
/// The maximum size of a table's column declaration in bytes.
pub const DATABASE_COLUMNS_BYTES_MAX: usize = 1_024;
/// The maximum number of indexes of a table.
pub const DATABASE_INDEXES_MAX: usize = 8;
/// The maximum number of keys of a provider. Verifying a response costs up to one signature check for each key.
pub const DATABASE_PROVIDER_KEYS_MAX: usize = 16;
