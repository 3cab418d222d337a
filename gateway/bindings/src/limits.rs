//! The limits of the protocol bindings. Sizes are in bytes.
use pervade_chainspec::Rules;
use pervade_pacing::Backoff;
use rustix::process::{Resource, getrlimit};
use std::time::Duration;

/// The maximum size of a Thing Description, equal to the on-chain limit.
pub const DESCRIPTION_BYTES_MAX: usize = Rules::LATEST.limits.description_bytes_max;
/// The maximum size of a request's input, as stored on chain.
pub const INPUT_BYTES_MAX: usize = 8 * 1024;
/// The maximum size of a raw response. It exceeds the size of an on-chain result because a mapping may reduce the
/// response.
pub const RESPONSE_BYTES_MAX: usize = 256 * 1024;
/// The maximum size of a message that a device publishes. It fits the chain's largest payload (24 KiB) in a signed,
/// base64-encoded envelope.
pub const UPLINK_BYTES_MAX: usize = 64 * 1024;
/// The same limit for brokers, webhooks and decompressed payloads, which can hold a backlog that the gateway splits.
pub const BACKLOG_BYTES_MAX: usize = 1024 * 1024;
/// The largest message that is read from a broker, if only to keep it as a dead letter.
pub const KEPT_BYTES_MAX: usize = UNSETTLED_BYTES_MAX / 2;
/// The length of the start of a larger AMQP message that its dead letter keeps, so that its sender can be found.
pub const KEPT_START_BYTES: usize = 1_024;
/// The maximum number of delivered but unsettled messages per subscription connection.
///
/// The gateway requests this window from brokers, so it adds to their queue while the journal is stalled. It is also the
/// number of deliveries per subscription that the journal remembers to recognize redeliveries, except for MQTT.
pub const UNSETTLED_MAX: usize = 16_384;
/// The maximum total size of the unsettled messages: 1 KiB for each typical message, or 256 of the largest.
pub const UNSETTLED_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The maximum total size of the blocks that prove IPFS content: two chunks of 1 MiB, and the nodes above them.
pub const CONTENT_BYTES_MAX: usize = (2 * 1024 + 256) * 1024;
/// The maximum number of IPFS gateways. They are tried in order within a single attempt.
pub const IPFS_GATEWAYS_MAX: usize = 8;
/// The timeout of one attempt, covering DNS lookup, connection and response. The operator may lower it.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time after which a broker drops a command that has no request, such as that of `pervade gateway try`.
pub const TRIAL_COMMAND_LIFETIME: Duration = Duration::from_secs(5 * 60);
/// The maximum number of MQTT topics that a description may name for the confirmation of a command.
pub const REPLY_TOPICS_MAX: usize = 4;
/// The time for which the connection of a command stays open for the next one.
pub const IDLE_CONNECTION_TIME: Duration = Duration::from_secs(10);
/// The maximum number of such connections of one binding. The oldest one is closed first.
pub const IDLE_CONNECTIONS_MAX: usize = 256;
/// The time within which such a connection must show that it works.
pub const IDLE_CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout of a connection check from a user's machine, which often cannot reach the device at all.
pub const DIRECT_PROBE_TIMEOUT: Duration = Duration::from_secs(4);
/// The delays before a subscription reconnects. A recovered broker is noticed within a minute.
pub const RECONNECT_BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(60));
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
/// The maximum number of bytes read in one HTTP exchange. It covers the largest IPFS content, or a thing's largest
/// response in one-byte chunks, with its headers and any informational responses.
pub const HTTP_BYTES_MAX: u64 = 3 * 1024 * 1024;
/// The maximum size of a meter key file, enough for 200,000 meters with two keys each.
pub const KEY_FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// The maximum size of the requests of one webhook that are being read or wait for its subscription. It holds 10,000
/// uplinks of a LoRaWAN server.
pub const WEBHOOK_WAITING_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The maximum size of the request line and headers of a webhook request.
pub const WEBHOOK_HEAD_BYTES_MAX: usize = 16 * 1024;
/// The time that a sender has for each of the TLS handshake, the headers and the body of a webhook request.
pub const WEBHOOK_READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which a request waits for its webhook, which is missing after a start or a change of the description.
pub const WEBHOOK_ROUTE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time for which a webhook request waits for the journal. ChirpStack gives up after five seconds.
pub const WEBHOOK_JOURNAL_TIMEOUT: Duration = Duration::from_secs(4);
/// The time between two samples of a Modbus or OPC UA value, unless its form specifies one.
pub const SAMPLING_INTERVAL_DEFAULT: Duration = Duration::from_secs(1);
/// The time after which an unchanged value is reported again, unless its form specifies one.
pub const HEARTBEAT_DEFAULT: Duration = Duration::from_secs(60);
/// The minimum sampling interval and heartbeat, which limits the load that a description can put on a controller.
pub const SAMPLING_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// The maximum sampling interval and heartbeat.
pub const SAMPLING_INTERVAL_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// The maximum number of values in a group, which is the number of properties that its model can have.
pub const GROUP_MEMBERS_MAX: usize = pervade_semantics::limits::PROPERTIES_MAX;
/// The number of consecutive polls that may take longer than their interval before that is listed as a problem.
pub const LATE_POLLS_MAX: u32 = 2;
/// The time that a device has to show a written value, unless its form specifies one.
pub const READ_BACK_TIME_DEFAULT: Duration = Duration::from_secs(3);
/// The longest such time that a form may specify. It must end within the attempt.
pub const READ_BACK_TIME_MAX: Duration = Duration::from_secs(8);
/// The time between two reads of a written value.
pub const READ_BACK_INTERVAL: Duration = Duration::from_millis(250);
/// The default time that a Modbus server has to respond. Meanwhile, the other units behind it have to wait.
pub const MODBUS_RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum timeout, delay and wait between messages that a Modbus form may specify.
pub const MODBUS_TIME_MAX: Duration = Duration::from_secs(8);
/// The default wait between an RTU response and the next request, in which the unit releases the line.
pub const MODBUS_SERIAL_WAIT: Duration = Duration::from_millis(30);
/// The time for which an idle Modbus line collects reads before it combines them.
pub const MODBUS_GATHERING_TIME: Duration = Duration::from_millis(10);
/// The number of consecutive requests without a response after which a Modbus unit or address counts as dead.
pub const MODBUS_SILENCES_MAX: u32 = 2;
/// The time that the living units of a Modbus line get, as a multiple of the time that is spent on the dead ones.
pub const MODBUS_RETRY_FACTOR: u32 = 19;
/// The time for which a Modbus line remembers how its units have behaved.
pub const MODBUS_MEMORY: Duration = Duration::from_secs(60 * 60);
/// The maximum number of silent units and addresses that a Modbus line remembers.
pub const MODBUS_FAULTS_MAX: usize = 4_096;
/// The maximum number of bytes that are searched for a Modbus response. This is four of the longest RTU frames.
pub const MODBUS_RECEIVED_BYTES_MAX: usize = 1_024;
/// The maximum number of addresses in one Modbus read. This is the protocol's limit for registers.
pub const MODBUS_READ_REGISTERS_MAX: usize = 125;
/// The maximum number of addresses in one Modbus write. This is the protocol's limit for registers.
pub const MODBUS_WRITE_REGISTERS_MAX: usize = 123;
/// The time for which an OPC UA server is asked to keep the session of a lost connection.
pub const OPCUA_SESSION_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval at which the gateway checks that an OPC UA server is still running.
pub const OPCUA_KEEP_ALIVE: Duration = Duration::from_secs(5);
/// The maximum size of one OPC UA message.
pub const OPCUA_MESSAGE_BYTES_MAX: usize = 2 * RESPONSE_BYTES_MAX;
/// The maximum number of input arguments of an OPC UA method, and of output arguments.
pub const OPCUA_ARGUMENTS_MAX: usize = 32;
/// The maximum number of OPC UA nodes that are browsed, including the one at which browsing starts.
pub const OPCUA_BROWSED_NODES_MAX: usize = 4_096;
/// The maximum nesting depth of the definition of an OPC UA structure.
pub const OPCUA_STRUCTURE_DEPTH_MAX: usize = 8;
/// The maximum number of data types that one OPC UA structure uses.
pub const OPCUA_STRUCTURE_TYPES_MAX: usize = 128;
/// The maximum number of fields and elements in the structures of one OPC UA value.
pub const OPCUA_STRUCTURE_VALUES_MAX: usize = 16_384;
/// The maximum time for browsing a server.
pub const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(120);

/// Returns the maximum number of open connections to the webhook server, which is a quarter of the limit on open files,
/// from 512 to 4,096. A further one waits, or displaces an older one.
pub fn webhook_connections_max() -> usize {
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    (files / 4).clamp(512, 4_096) as usize
}

const _: () = {
    assert!((CONTENT_BYTES_MAX as u64) < HTTP_BYTES_MAX);
    assert!(INPUT_BYTES_MAX <= RESPONSE_BYTES_MAX);
    assert!(DESCRIPTION_BYTES_MAX <= RESPONSE_BYTES_MAX);
    assert!(UPLINK_BYTES_MAX <= RESPONSE_BYTES_MAX);
    assert!(UNSETTLED_MAX <= u16::MAX as usize);
    assert!(UPLINK_BYTES_MAX <= UNSETTLED_BYTES_MAX);
};
