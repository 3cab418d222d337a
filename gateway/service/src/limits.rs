//! The limits of the gateway service. Durations are local time unless stated otherwise.
use pervade_pacing::Backoff;
use std::time::Duration;

/// The maximum number of concurrent attempts. Each may hold a socket for ten seconds.
pub const ATTEMPTS_RUNNING_MAX: usize = 256;
/// The maximum number of subscriptions. Each one holds a connection.
pub const SUBSCRIPTIONS_MAX: usize = 1_024;
/// The maximum number of tenants, so that each can have an attempt running.
pub const TENANTS_MAX: usize = ATTEMPTS_RUNNING_MAX;
/// The default gas budget for one period of a tenant that the operator has named. It suffices for a million signing
/// devices that report every 15 minutes, and for catching up with their backlog.
pub const BUDGET_GAS: u64 = 10_000_000_000;
/// The default gas budget for one period that all other accounts share.
pub const BUDGET_GAS_ANYONE: u64 = 100_000_000;
/// The default period of a gas budget. It is short, so that a burst is delayed only briefly.
pub const BUDGET_PERIOD: Duration = Duration::from_secs(60);
/// The maximum period of a gas budget.
pub const BUDGET_PERIOD_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// The default time between two public batches that are not full.
pub const BATCH_DELAY_MS: u64 = 100;
/// The maximum of that time. It is below the age of a message at which the alert rules fire.
pub const BATCH_DELAY_MS_MAX: u64 = 600_000;
/// The default interval between the commitments of a private stream that has messages.
pub const PRIVATE_COMMIT_INTERVAL: Duration = Duration::from_secs(5);
/// The number of messages from which a private batch hides their times among each other. A smaller one waits for the
/// end of their minute, and shows only that.
pub const PRIVATE_CROWD_MESSAGES: u64 = 32;
/// The duration of a `Silence` trigger below which a private stream does not make its messages wait for a minute. The
/// trigger counts from one commitment to the next, so the wait could pass for silence.
pub const PRIVATE_SHORT_SILENCE: Duration = Duration::from_secs(600);
/// The default time without a commitment after which a private stream gets a heartbeat.
pub const PRIVATE_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum of both intervals.
pub const PRIVATE_INTERVAL_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// The interval at which the task of a private stream checks for changes. It is also the minimum commit interval.
pub const PRIVATE_TICK: Duration = Duration::from_millis(100);
/// The maximum number of requests in progress. Further requests wait on chain.
pub const JOBS_MAX: usize = 8_192;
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
/// The maximum number of open commands in memory, which the tenants share equally. Newer ones wait on chain.
pub const COMMANDS_MAX: usize = 8_192;
/// The maximum number of commands that listen for a confirmation beyond the attempt timeout, which the tenants share
/// equally. Each one holds a connection.
pub const COMMAND_LISTENERS_MAX: usize = 512;
/// The assumed maximum time from the decision to send a command until the device or its broker has it. The order of
/// commands depends on it whenever a copy is not acknowledged.
pub const COMMAND_TRANSIT_MAX: Duration = Duration::from_secs(5);
/// The amount by which the timestamp of a new request may precede the host's time, including rounding.
pub const COMMAND_CLOCK_ERROR_SECONDS: u64 = 2;
/// The maximum number of iterations in which a new session only looks for signs of a restore, and sends no command.
pub const RESTORE_CHECKS_MAX: u8 = 8;
/// The smallest jump of the time of day that counts as a return to a memory snapshot. A node's time can arrive up to
/// [`NODE_CONNECT_TIMEOUT`] late.
pub const ROLLBACK_JUMP_SECONDS: u64 = 2 * NODE_CONNECT_TIMEOUT.as_secs();
/// The time after which an unconfirmed command yields to a newer one.
pub const COMMAND_YIELD_AFTER: Duration = pervade_bindings::limits::ATTEMPT_TIMEOUT;
/// The time after the submission of its claim in which one of several gateways may send a command.
pub const COMMAND_LEASE: Duration = Duration::from_secs(30);
/// The time after another gateway's claim at which its command can no longer be on its way.
pub const COMMAND_TAKEOVER: Duration = Duration::from_secs(50);
/// The time after which a sole gateway takes custody of an unfinished command.
pub const COMMAND_CUSTODY_DELAY: Duration = Duration::from_secs(5);
/// The delays between the attempts at a command.
pub const COMMAND_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(16));
/// The time before its deadline at which the work on a command ends, so that its outcome can still be reported.
pub const COMMAND_REPORT_SECONDS: u64 = 5;
/// The interval at which a response is rebroadcast while its request is open, for gateways that started late.
pub const REBROADCAST_INTERVAL: Duration = Duration::from_secs(2);
/// The longest wait for an event before the service checks its timers.
pub const IDLE: Duration = Duration::from_millis(250);
/// The minimum interval between two iterations of the service loop.
pub const LOOP_INTERVAL_MIN: Duration = Duration::from_millis(1);
/// The delay before retrying after a node error.
pub const NODE_RETRY: Duration = Duration::from_secs(1);
/// The time for which a starting gateway waits for its node before it subscribes to the things that it has stored.
pub const NODE_BOOT_WAIT: Duration = Duration::from_secs(2);
/// The longest delay between connections. It is an eighth of the outage so far, because each attempt costs traffic.
pub const NODE_RETRY_MAX: Duration = Duration::from_secs(60);
/// The time for which a connection must last to end an outage.
pub const NODE_STABLE_AFTER: Duration = Duration::from_secs(10);
/// The timeout of a connection to one node, and of its handshake.
pub const NODE_CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout of a call, which may be queued behind a backlog. The link's keepalives detect a break much sooner.
pub const NODE_CALL_TIMEOUT: Duration = Duration::from_secs(300);
/// The time without a block, while transactions are pending, after which the gateway tries the next node.
pub const NODE_STALL_MAX: Duration = Duration::from_secs(90);
/// The maximum size of a message from the node.
pub const NODE_MESSAGE_BYTES_MAX: usize = 64 << 20;
/// The maximum size of the unprocessed updates, and of each kind of relayed messages.
pub const PUSHED_BYTES_MAX: usize = 12 << 20;
/// The maximum number of pushed batches that wait for the publisher. It reads further ones from the node.
pub const PUSHED_BATCHES_MAX: usize = 2 * IN_FLIGHT_MAX;
/// The number of recent receipts and sent batches that are remembered.
pub const RECEIPTS_MAX: usize = 2 * IN_FLIGHT_MAX;
/// The time after the node's last message in which a pushed thing or grant is used without asking the node.
pub const AUTHORIZATION_AGE_MAX: Duration = Duration::from_secs(2);
/// The time after which a pending transaction makes the gateway ask for every block.
pub const FOLLOW_AFTER: Duration = Duration::from_secs(3);
/// The shortest interval between status reports to the node.
pub const STATUS_TICK: Duration = Duration::from_secs(1);
/// The interval between status reports in which only counters have changed.
pub const STATUS_INTERVAL: Duration = Duration::from_secs(20);
/// The size of a status as JSON for each multiple of which that interval is added again.
pub const STATUS_INTERVAL_BYTES: usize = 16 << 10;
/// The maximum number of unenrolled devices in a status report.
pub const WAITING_REPORTED_MAX: usize = 64;
/// The maximum number of remembered gas estimates for the reports of commands.
pub const COMMAND_ESTIMATES_MAX: u32 = 256;
/// The delay after which a pending transaction is resubmitted.
pub const RESUBMIT_AFTER: Duration = Duration::from_secs(5);
/// The delay after which a pending transaction is replaced with a higher fee.
pub const REPLACE_AFTER: Duration = Duration::from_secs(30);
/// The number of blocks that must have passed over a transaction before it is replaced.
pub const REPLACE_AFTER_BLOCKS: u64 = 3;
/// The longest wait for an event while unsigned messages are pending and other gateways take part in a stream.
pub const STREAM_POLL: Duration = Duration::from_millis(25);
/// The time for which messages wait for a new key after their thing has stopped naming this gateway.
pub const REASSIGNED_KEPT_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
/// The number of batches on chain after which the gateway leaves further blocks to the next iteration.
pub const STREAM_BATCHES_MAX: usize = 16;
/// The maximum number of things whose streams are looked up in one iteration.
pub const STREAM_LOOKUPS_MAX: usize = 32;
/// The age at which a message of another gateway is ignored. Those that still matter are repeated before that.
pub const PEER_MESSAGE_AGE_MAX: Duration = Duration::from_secs(10);
/// The interval at which the same reason for holding back messages is logged again.
pub const HELD_BACK_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum number of cached device keys, at about 500 bytes each.
pub const KEYS_MAX: usize = 262_144;
/// The interval at which the urgent things that send messages are looked up again. A trigger can end without a log.
pub const URGENCY_RECHECK: Duration = Duration::from_secs(60);
/// The maximum number of messages with an unverified signature that wait for a later block. Further ones are submitted
/// for the chain to verify.
pub const UNVERIFIED_MAX: usize = 4_096;
/// The time after which an unverified message is submitted anyway if no block arrives, because some chains make no
/// empty blocks. This is twice the usual interval between them.
pub const UNVERIFIED_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum time by which a message may be ahead and still be held until it is due. Beyond that, the device's clock
/// is assumed to be wrong.
pub const FUTURE_MAX: Duration = Duration::from_secs(10 * 60);
/// The maximum number of rejection reasons and of subscription errors in the status. The oldest entry is dropped first.
pub const REJECTIONS_SHOWN_MAX: usize = 64;
/// The maximum size of the cache of last messages in bytes.
pub const MESSAGE_CACHE_BYTES_MAX: usize = 64 << 20;
/// The maximum size of the cache of the devices that topics identify. It holds about 110,000 typical ones.
pub const DEVICES_BYTES_MAX: usize = 32 << 20;
/// The maximum number of fleet devices whose enrollment state is cached, at about 200 bytes each.
pub const INSTANCES_MAX: u32 = 262_144;
/// The maximum size of that cache in bytes. It applies first if the devices have many or long values.
pub const INSTANCES_BYTES_MAX: usize = 64 << 20;
/// The maximum number of devices that the status lists as waiting for enrollment. New entries replace existing ones.
pub const WAITING_SHOWN_MAX: usize = 1_024;
/// The maximum number of journal entries that are checked against the chain in one iteration.
pub const ENTRIES_CHECKED_MAX: usize = 4_096;
/// The interval at which an idle subscription notes that it is still running and connected.
pub const INTAKE_TICK: Duration = Duration::from_secs(1);
/// The delay before a subscription retries a failed read of the journal.
pub const JOURNAL_RETRY: Duration = Duration::from_secs(5);
/// The interval at which a full or failing journal is logged again.
pub const JOURNAL_LOG_INTERVAL: Duration = Duration::from_secs(60);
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
/// The maximum size of the encoded messages of a private batch, which keeps it below the node's request limit.
pub const PRIVATE_BATCH_BYTES_MAX: usize = 2 << 20;
/// The maximum number of pending commitments of one private stream.
pub const PRIVATE_BATCHES_IN_FLIGHT_MAX: usize = 8;
/// The delay before a private stream is retried. It doubles while its commitments fail.
pub const PRIVATE_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The maximum of that delay.
pub const PRIVATE_RETRY_DELAY_MAX: Duration = Duration::from_secs(8);
/// The time after which the status reports pending commitments as held back.
pub const PRIVATE_STALLED_AFTER: Duration = Duration::from_secs(15);
/// The time after the last message of a private subscription at which the hashes of its deliveries are destroyed.
pub const PRIVATE_RECEIPT_EXPIRY: Duration = Duration::from_secs(10 * 60);
/// The maximum number of topics of a private subscription whose last message is remembered, at about 30 bytes each.
pub const PRIVATE_TOPICS_MAX: u32 = if cfg!(test) { 64 } else { 1 << 18 };

const _: () = {
    let last_arrival = COMMAND_LEASE.as_secs() + COMMAND_YIELD_AFTER.as_secs() + COMMAND_TRANSIT_MAX.as_secs();
    assert!(COMMAND_TAKEOVER.as_secs() > last_arrival);
    assert!(PRIVATE_BATCH_BYTES_MAX < pervade_rpc_types::PRIVATE_SUBMISSION_BYTES_MAX);
    assert!(IN_FLIGHT_REQUESTS_MAX < IN_FLIGHT_MAX);
    assert!(WINDOW_SECONDS > WINDOW_SECONDS_LEFT_MIN);
    assert!(WINDOW_SECONDS_LEFT_MIN >= pervade_bindings::limits::ATTEMPT_TIMEOUT.as_secs());
    assert!(WINDOW_SECONDS_MAX >= WINDOW_SECONDS);
};
