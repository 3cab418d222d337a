//! The Pervade gateway, which executes on-chain requests against devices and forwards their messages to the chain.
//!
//! The crate has two layers. [`Bindings`] turns the forms of a Thing Description into single requests and subscriptions
//! over each supported protocol (see [`Profile`]). [`service`] builds on it to track open requests, retry them, sign and
//! aggregate responses, and send transactions.
//!
//! ```text
//!  description ──► forms ─────┐                                     ┌─► response of one attempt
//!  input ──► variables, data ─┴─► target ──► policy ──► binding ────┴─► messages, each with an ack handle
//!                                              ▲
//!                          configuration: allow list, aliases, credentials
//! ```
//!
//! # Invariants
//! - Sockets are only opened to targets on the operator's allow list. A non-public address also needs an alias. Each
//!   host name is resolved once per connection and the address is pinned. Redirects are not followed.
//! - Every allow rule, credential and key file serves only the tenants and operations that it lists.
//! - Credentials come only from the operator's files, are sent only to their configured host and port, and are never
//!   logged.
//! - An attempt ends within [`limits::ATTEMPT_TIMEOUT`], unless it only listens for the confirmation of a command. Its
//!   response is limited to [`limits::RESPONSE_BYTES_MAX`], which is enforced while it is being received.
//! - A deliverable message is acknowledged to its broker only after the subscriber calls [`AckHandle::accept`].
//! - No description, input or device data can cause a panic.
//!
//! # Non-goals
//! The gateway is not a broker. Its [`Journal`] holds messages only until they are on chain. It relies on brokers to
//! queue messages while it is down, and on the chain to record open requests.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![deny(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing))]

mod address;
mod amqp;
mod binding;
mod call;
mod coap;
mod command;
mod compression;
mod config;
mod device_field;
mod dispatch;
mod error;
mod exchange;
mod filter;
mod http;
mod identity;
mod idle;
mod ipfs;
mod journal;
pub mod limits;
mod modbus;
mod mqtt;
mod opcua;
mod policy;
mod polling;
mod profile;
mod registry;
mod sampling;
mod scheme;
pub mod service;
mod sparkplug;
mod subscription;
mod target;
mod telegram;
mod template;
mod tenant;
mod thing;
mod tls;
mod transport;
mod unpacker;
mod webhook;

pub use command::{COMMAND_TERM, CommandOutcome};
pub use compression::{COMPRESSION_TERM, decompress};
pub use config::GatewayConfig;
pub use device_field::{DEVICE_FIELD_TERM, DEVICE_TERM};
pub use dispatch::{Bindings, ProbeReport};
pub use error::{Failure, FailureCode, GatewayError, JournalError, MessageOrigin};
pub use exchange::BindingResponse;
pub use filter::{IGNORED_LEVELS_TERM, NAME_LEVELS_TERM};
pub use identity::{ConnectionId, Identity, MessageId, QueuePosition, StreamPosition, Variables};
pub use ipfs::IpfsContent;
pub use journal::{JOURNAL_MEGABYTES_DEFAULT, Journal};
pub use modbus::{
    ABSENT_TERM, BITS_TERM, DELAY_TERM, ECHO_TERM, MAX_REGISTERS_TERM, MESSAGE_WAIT_TERM, OFFSET_TERM,
    SCALE_FACTOR_TERM, SCALE_TERM, TIMEOUT_TERM,
};
pub use mqtt::{WILL_FIELD_TERM, WILL_PAYLOAD_TERM, WILL_TOPIC_TERM};
pub use policy::{Resolve, SystemResolver};
pub use profile::{CommandDelivery, Corroboration, MessageDelivery, Profile};
pub use sampling::{DEADBAND_TERM, HEARTBEAT_TERM, INTERVAL_TERM, READ_BACK_TERM};
pub use scheme::Scheme;
pub use subscription::{AckHandle, Delivery, InboundMessage, Presence, Subscription};
pub use telegram::CIPHER_TERM;
pub use tenant::{Principal, Tenant, Tenants};
pub use thing::{Assignment, DescriptionOrigin, Input, MAPPING_TERM, Operation, Thing};
pub use webhook::{SECRETS_TERM, SENDER_TERM, SecretHash, WEBHOOK_BASE, WebhookSender};
