//! Every limit of the gateway's service, with its reason. Times are of this process unless the name says otherwise.
use std::time::Duration;

/// Requests that a gateway works on at a time; the rest waits on the chain, which is the mailbox.
pub const JOBS_MAX: usize = 8_192;
/// Attempts under way at a time: each may hold a socket for ten seconds.
pub const ATTEMPTS_RUNNING_MAX: usize = 256;
/// The same of those that are not their request's first: things that are silent do not keep others waiting.
pub const ATTEMPTS_AGAIN_MAX: usize = ATTEMPTS_RUNNING_MAX / 2;
/// Requests that have made room for others and whose last attempt is remembered: 40 bytes each.
pub const SET_ASIDE_MAX: usize = 65_536;
/// Between two looks at a page of open requests, while there are more than jobs.
pub const LIST_AGAIN: Duration = Duration::from_secs(1);
/// Transactions of the gateway that are in no block yet.
pub const IN_FLIGHT_MAX: usize = 64;
/// The same of those for requests: however many requests end, messages of things get on.
pub const IN_FLIGHT_REQUESTS_MAX: usize = 56;
/// The first window of block time in which one gateway may act: an attempt's ten seconds, and five to begin.
pub const WINDOW_SECONDS: u64 = 15;
/// Windows double up to this: a thing that is offline for weeks is asked once an hour.
pub const WINDOW_SECONDS_MAX: u64 = 3_600;
/// Part of a window that its start is put off by at most, by the request's id: things that come back are not asked by all
/// that waits for them at once. One part in so many.
pub const WINDOW_JITTER_PARTS: u64 = 4;
/// What must be left of a window for its gateway to begin an attempt in it: else another gateway's begins meanwhile.
pub const WINDOW_SECONDS_LEFT_MIN: u64 = 10;
/// Silence after which the next gateway in rotation sends a report.
pub const TAKEOVER: Duration = Duration::from_secs(4);
/// A report that settled nothing is sent again after this.
pub const REPORT_AGAIN: Duration = Duration::from_secs(12);
/// A gateway says its word again while its request is open: whoever started late has not heard it.
pub const SPEAK_AGAIN: Duration = Duration::from_secs(2);
/// Longest wait for news from the node: then time itself is the news.
pub const IDLE: Duration = Duration::from_millis(250);
/// How often a node that is asked over HTTP is asked for its head.
pub const POLL: Duration = Duration::from_millis(100);
/// The same while transactions are in no block yet: what they free is taken up at once.
pub const BUSY_POLL: Duration = Duration::from_millis(5);
/// Shortest time between two looks at all jobs.
pub const LOOK_PERIOD: Duration = Duration::from_millis(1);
/// Wait before a node that does not answer is asked again.
pub const NODE_RETRY: Duration = Duration::from_secs(1);
/// Longest answer of a node over HTTP, bytes: a page of requests with inputs of 8 KiB as hex.
pub const NODE_ANSWER_BYTES_MAX: u32 = 64 << 20;
/// Longest wait for an answer of a node over HTTP.
pub const NODE_ANSWER_TIME: Duration = Duration::from_secs(10);
/// Blocks whose logs are read at once; a gateway that is further behind lists what is open instead.
pub const LOG_BLOCKS_MAX: u64 = 1_000;
/// Blocks that are looked through for what gateways have vouched for.
pub const VOUCHED_BLOCKS_MAX: u64 = 100_000;
/// A transaction in no block is given to the node again after this.
pub const SEND_AGAIN: Duration = Duration::from_secs(5);
/// A transaction in no block is replaced by a dearer one after this.
pub const REPLACE_AFTER: Duration = Duration::from_secs(30);
/// Messages of things that are held until a block has them.
pub const MAILBOX_MAX: usize = 32_768;
/// Other messages that are held under the number of one: all but one are forgeries. What does not fit is delivered again.
pub const RIVALS_MAX: usize = 8;
/// Things whose keys are remembered: some 250 bytes each.
pub const KEYS_MAX: usize = 16_384;
/// Keys that are read at one look: a fleet of thousands of things may begin to speak at once.
pub const KEYS_READ_MAX: usize = 1_024;
/// Of these so many at once.
pub const KEYS_AT_ONCE: usize = 64;
/// So long signatures are checked at one look.
pub const CHECK_TIME: Duration = Duration::from_millis(200);
/// Messages that no known key fits, until a later block shows that they are forged. Others are left to the chain.
pub const UNPROVEN_MAX: usize = 4_096;
/// They are left to the chain after this, too, where no block comes: a broker delivers no more while it waits for many. Twice the time between
/// empty blocks, as it mostly is.
pub const UNPROVEN_TIME: Duration = Duration::from_secs(20);
/// So much the gateway's clock may be behind that of a validator.
pub const CLOCKS_APART_MAX: Duration = Duration::from_secs(2);
/// Messages that have arrived and are not read yet, of all subscriptions; and those that are read at one look.
pub const ARRIVED_MAX: usize = 1_024;
/// Encoded messages of one transaction, bytes: with its head it stays below the 128 KiB that pools take.
pub const BATCH_BYTES_MAX: usize = 96 * 1024;
/// While transactions wait for a block, messages wait so long for others to fill their batch: a small one costs the node several times as
/// much for each.
pub const LINGER: Duration = Duration::from_millis(75);
/// So long messages are published before requests have their turn: after an absence each message is looked for on the chain.
pub const PUBLISH_TIME: Duration = Duration::from_secs(1);
/// A message from the future is sent again after this, and then after twice as long each time: every try costs gas.
pub const TOO_EARLY_AGAIN: Duration = Duration::from_secs(5);
/// A message may be so far in the future and is held until its time has come. What is further ahead has a wrong clock.
pub const FUTURE_MAX: Duration = Duration::from_secs(10 * 60);
/// A message that the node refuses by itself, as one that takes more gas than a transaction may have, is tried again after this.
pub const REFUSED_AGAIN: Duration = Duration::from_secs(5 * 60);
/// After so many tries it is given up: until then what refuses it, as a trigger that it wakes, may have changed.
pub const REFUSED_TRIES: u32 = 4;
/// Messages that come so soon after the start may be such that an earlier process or another gateway has published already.
pub const DOUBTFUL_AFTER_START: Duration = Duration::from_secs(60);
/// The same after the last failure of a link to a broker: a minute until it is tried again, and one for what has waited there.
pub const DOUBTFUL_AFTER_FAILURE: Duration = Duration::from_secs(2 * 60);
/// Blocks within which what a block has is acknowledged to the broker: what comes again later than that is another message. Some seconds
/// where blocks come fast.
pub const UNACKNOWLEDGED_BLOCKS: u64 = 64;
/// Troubles with messages of things that are counted; beyond them the oldest is forgotten.
pub const REFUSALS_SHOWN_MAX: usize = 64;
/// Last values of things that are remembered, bytes.
pub const LAST_HEARD_BYTES_MAX: usize = 64 << 20;
/// Devices of fleets of which it is remembered whether they are enrolled: some 200 bytes each.
pub const INSTANCES_MAX: u32 = 262_144;
/// So long the messages of a new device wait for the block that enrolls it.
pub const ENROLL_TIME: Duration = Duration::from_secs(20);
/// Devices that are shown as waiting to be enrolled; others take their places.
pub const WAITING_SHOWN_MAX: usize = 1_024;
/// Messages of a batch that more gateways must bring.
pub const QUORUM_MESSAGES_MAX: usize = 32;
/// Gas that each of them gets beyond the estimate: whoever completes a quorum pays for reading and keeping the message, and an estimate
/// cannot tell who that will be.
pub const QUORUM_MESSAGE_GAS: u64 = 1_000_000;
/// Subscriptions: each holds a connection.
pub const FOLLOWED_MAX: usize = 1_024;
/// Between questions for a thing that the node does not answer: it may be busy, or start again. Then the next thing has its turn.
pub const LOOK_UP_PAUSES: [Duration; 4] =
    [Duration::from_secs(1), Duration::from_secs(3), Duration::from_secs(9), Duration::from_secs(27)];
/// Between questions what a mapping makes of an answer, while the node is busy or away. Then the attempt is made again.
pub const READ_PAUSES: [Duration; 3] = [Duration::from_secs(1), Duration::from_secs(2), Duration::from_secs(4)];
/// Things that were looked up and wait to be followed.
pub const LOOKED_UP_MAX: usize = 64;
/// A trouble that lasts is logged again after this.
pub const SAY_AGAIN: Duration = Duration::from_secs(60);
/// A thing that cannot be followed for a reason that lasts, as a password that its broker refuses, is tried again after this:
/// whoever mends it need not know of the gateway. Seldom enough not to be taken for an attack.
pub const FOLLOW_AGAIN: Duration = Duration::from_secs(5 * 60);
/// The same trouble with a thing is logged again after this.
pub const SAME_TROUBLE_AGAIN: Duration = Duration::from_secs(60 * 60);
/// Failed requests whose reasons are remembered for the operator.
pub const FAILURES_SHOWN_MAX: usize = 32;
/// A reason that is shown, characters.
pub const REASON_CHARS_MAX: usize = 300;

const _: () = {
    assert!(IN_FLIGHT_REQUESTS_MAX < IN_FLIGHT_MAX);
    assert!(WINDOW_SECONDS > WINDOW_SECONDS_LEFT_MIN);
    assert!(WINDOW_SECONDS_LEFT_MIN >= crate::limits::ATTEMPT_TIMEOUT.as_secs());
    assert!(WINDOW_SECONDS_MAX >= WINDOW_SECONDS);
    assert!(DOUBTFUL_AFTER_FAILURE.as_secs() > crate::limits::RECONNECT_PAUSE_MAX.as_secs());
};
