//! The limits of the gateway service. Durations are local time unless stated otherwise.
use std::time::Duration;

/// The maximum number of requests in progress. Further requests wait on chain.
pub const JOBS_MAX: usize = 8_192;
/// The maximum number of concurrent attempts. Each may hold a socket for ten seconds.
pub const ATTEMPTS_RUNNING_MAX: usize = 256;
/// The maximum number of concurrent retries, so that unresponsive devices cannot starve new requests.
pub const RETRIES_RUNNING_MAX: usize = ATTEMPTS_RUNNING_MAX / 2;
/// The maximum number of evicted requests whose last attempt is remembered, at 40 bytes each.
pub const EVICTED_JOBS_MAX: usize = 65_536;
/// The interval between fetching pages of open requests while the job table is full.
pub const LIST_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of pending transactions.
pub const IN_FLIGHT_MAX: usize = 64;
/// The maximum number of pending transactions for requests. The remainder is reserved for device messages.
pub const IN_FLIGHT_REQUESTS_MAX: usize = 56;
/// The length of the first attempt window in block time: ten seconds for the attempt and five to start it.
pub const WINDOW_SECONDS: u64 = 15;
/// The maximum length of a window. Windows double up to this, so a device that stays offline is retried hourly.
pub const WINDOW_SECONDS_MAX: u64 = 3_600;
/// The divisor that limits a window's jitter to a fraction of its length. The jitter is derived from the request ID and
/// spreads out the retries to a device that comes back online.
pub const WINDOW_JITTER_PARTS: u64 = 4;
/// The time that must remain in a window to start an attempt, so that it does not overlap with the next gateway's.
pub const WINDOW_SECONDS_LEFT_MIN: u64 = 10;
/// The delay after which the next gateway in the rotation takes over.
pub const TAKEOVER: Duration = Duration::from_secs(4);
/// The interval at which a report is resent while its request remains open.
pub const REPORT_RETRY_INTERVAL: Duration = Duration::from_secs(12);
/// The interval at which a response is rebroadcast while its request is open, for gateways that started late.
pub const REBROADCAST_INTERVAL: Duration = Duration::from_secs(2);
/// The longest wait for an event before the service checks its timers.
pub const IDLE: Duration = Duration::from_millis(250);
/// The interval at which a node is polled for new blocks over HTTP.
pub const POLL: Duration = Duration::from_millis(100);
/// The polling interval while transactions are pending, so that freed capacity is reused promptly.
pub const BUSY_POLL: Duration = Duration::from_millis(5);
/// The minimum interval between two iterations of the service loop.
pub const LOOP_INTERVAL_MIN: Duration = Duration::from_millis(1);
/// The delay before retrying after a node error.
pub const NODE_RETRY: Duration = Duration::from_secs(1);
/// The timeout of a JSON-RPC call over HTTP.
pub const NODE_CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of blocks whose logs are read at once. A gateway that is further behind lists the open requests
/// instead.
pub const LOG_BLOCKS_MAX: u64 = 1_000;
/// The maximum number of blocks that are searched for earlier gateway attestations.
pub const ATTESTATION_SEARCH_BLOCKS_MAX: u64 = 100_000;
/// The delay after which a pending transaction is resubmitted.
pub const RESUBMIT_AFTER: Duration = Duration::from_secs(5);
/// The delay after which a pending transaction is replaced with a higher fee.
pub const REPLACE_AFTER: Duration = Duration::from_secs(30);
/// The maximum number of device messages that are held until they are on chain.
pub const MAILBOX_MAX: usize = 32_768;
/// The maximum number of conflicting messages that are held for one sequence number. At most one of them is genuine.
/// Further ones are left to the broker to redeliver.
pub const CONFLICTS_MAX: usize = 8;
/// The maximum number of cached device keys, at about 250 bytes each.
pub const KEYS_MAX: usize = 16_384;
/// The maximum number of keys loaded per iteration. Thousands of devices may start publishing at once.
pub const KEYS_READ_MAX: usize = 1_024;
/// The maximum number of concurrent key lookups.
pub const KEY_LOOKUPS_MAX: usize = 64;
/// The time budget for verifying signatures in one iteration.
pub const CHECK_TIME: Duration = Duration::from_millis(200);
/// The maximum number of messages with an unverified signature that wait for a later block. Further ones are submitted
/// for the chain to verify.
pub const UNVERIFIED_MAX: usize = 4_096;
/// The time after which an unverified message is submitted anyway if no block arrives, because a broker stops
/// delivering when too many messages are unacknowledged. This is twice the usual interval between empty blocks.
pub const UNVERIFIED_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum amount by which the gateway's clock may lag behind a validator's.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_secs(2);
/// The capacity of the channel for incoming messages of all subscriptions, and the maximum processed per iteration.
pub const INCOMING_MAX: usize = 1_024;
/// The maximum size of the encoded messages in one transaction, which keeps it below the pool limit of 128 KiB.
pub const BATCH_BYTES_MAX: usize = 96 * 1024;
/// The time for which messages wait for their batch to fill while transactions are pending. A small batch costs the
/// node several times as much per message.
pub const LINGER: Duration = Duration::from_millis(75);
/// The time budget for publishing messages in one iteration. After an outage, every message needs a duplicate check,
/// which must not starve requests.
pub const PUBLISH_TIME: Duration = Duration::from_secs(1);
/// The initial delay before resending a message with a future timestamp. It doubles each time because every retry costs
/// gas.
pub const FUTURE_RETRY_DELAY: Duration = Duration::from_secs(5);
/// The maximum time by which a message may be ahead and still be held until it is due. Beyond that, the device's clock
/// is assumed to be wrong.
pub const FUTURE_MAX: Duration = Duration::from_secs(10 * 60);
/// The delay before retrying a message that the node rejects on its own, for example because it exceeds the transaction
/// gas limit.
pub const REJECTED_RETRY_DELAY: Duration = Duration::from_secs(5 * 60);
/// The number of rejections after which a message is dropped. Retries can help because the cause, such as a low
/// transaction gas limit, may go away.
pub const REJECTIONS_MAX: u32 = 4;
/// The period after startup in which messages are checked for having been published by an earlier process or another
/// gateway.
pub const DEDUP_AFTER_START: Duration = Duration::from_secs(60);
/// The period after a broker connection failure in which messages are checked for duplicates: one minute to reconnect
/// and one to drain the backlog.
pub const DEDUP_AFTER_OUTAGE: Duration = Duration::from_secs(2 * 60);
/// The number of blocks within which a published message is assumed to be acknowledged to the broker. An identical
/// payload that arrives later counts as a new message. With fast blocks, this is a few seconds.
pub const UNACKNOWLEDGED_BLOCKS: u64 = 64;
/// The maximum number of rejection reasons and of subscription errors in the status. The oldest entry is dropped first.
pub const REJECTIONS_SHOWN_MAX: usize = 64;
/// The maximum size of the cache of last messages in bytes.
pub const MESSAGE_CACHE_BYTES_MAX: usize = 64 << 20;
/// The maximum number of fleet devices whose enrollment state is cached, at about 200 bytes each.
pub const INSTANCES_MAX: u32 = 262_144;
/// The time for which the messages of a new device wait for its enrollment.
pub const ENROLL_TIME: Duration = Duration::from_secs(20);
/// The maximum number of devices that the status lists as waiting for enrollment. New entries replace existing ones.
pub const WAITING_SHOWN_MAX: usize = 1_024;
/// The maximum number of messages in a batch that need a quorum of gateways.
pub const QUORUM_MESSAGES_MAX: usize = 32;
/// The extra gas for each message that needs a quorum. The gateway that completes the quorum pays for decoding and
/// storing the message, which an estimate cannot predict.
pub const QUORUM_MESSAGE_GAS: u64 = 1_000_000;
/// The maximum number of subscriptions. Each one holds a connection.
pub const SUBSCRIPTIONS_MAX: usize = 1_024;
/// The maximum number of tenants, so that each can have an attempt running.
pub const TENANTS_MAX: usize = ATTEMPTS_RUNNING_MAX;
/// The default gas budget of a tenant for one period.
pub const BUDGET_GAS: u64 = 100_000_000;
/// The default period of a gas budget. It is short, so that a burst is delayed only briefly.
pub const BUDGET_PERIOD: Duration = Duration::from_secs(60);
/// The maximum period of a gas budget.
pub const BUDGET_PERIOD_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// The maximum number of blocks in one query for registrations and transfers.
pub const OWNERSHIP_PAGE_BLOCKS: u64 = 100_000;
/// The delays between retries of a failed thing lookup, in case the node is busy or restarting. After the last retry,
/// the thing is skipped.
pub const LOOKUP_RETRY_DELAYS: [Duration; 4] =
    [Duration::from_secs(1), Duration::from_secs(3), Duration::from_secs(9), Duration::from_secs(27)];
/// The delays between retries of a mapping call while the node is busy or unreachable. After the last retry, the
/// attempt is repeated.
pub const MAPPING_RETRY_DELAYS: [Duration; 3] =
    [Duration::from_secs(1), Duration::from_secs(2), Duration::from_secs(4)];
/// The capacity of the channel for things that were looked up but not yet subscribed to.
pub const LOOKED_UP_MAX: usize = 64;
/// The interval at which insufficient funds are logged again.
pub const FUNDS_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The delay before resubscribing after a permanent failure, such as a rejected password. It lets the gateway recover
/// without a restart, and is long enough not to look like an attack.
pub const RESUBSCRIBE_DELAY: Duration = Duration::from_secs(5 * 60);
/// The interval at which the same problem with a thing is logged again.
pub const REPEAT_LOG_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// The maximum number of failed attempts in the status.
pub const FAILURES_SHOWN_MAX: usize = 32;
/// The maximum length of a failure reason in characters.
pub const REASON_CHARS_MAX: usize = 300;

const _: () = {
    assert!(IN_FLIGHT_REQUESTS_MAX < IN_FLIGHT_MAX);
    assert!(WINDOW_SECONDS > WINDOW_SECONDS_LEFT_MIN);
    assert!(WINDOW_SECONDS_LEFT_MIN >= crate::limits::ATTEMPT_TIMEOUT.as_secs());
    assert!(WINDOW_SECONDS_MAX >= WINDOW_SECONDS);
    assert!(DEDUP_AFTER_OUTAGE.as_secs() > crate::limits::RECONNECT_DELAY_MAX.as_secs());
};
