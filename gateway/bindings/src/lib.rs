//! The gateway's protocol bindings. [`Bindings`] turns the forms of a Thing Description into single requests and
//! subscriptions, within the operator's access policy.
//!
//! ```text
//!  description ──► forms ─────┐                                     ┌─► response of one attempt
//!  input ──► variables, data ─┴─► target ──► policy ──► binding ────┴─► messages, each with an ack handle
//!                                              ▲
//!                          configuration: allow list, aliases, credentials
//! ```
//!
//! | Modules | Responsibility |
//! |---|---|
//! | `protocols` | One folder for each protocol, and the list of them |
//! | `binding`, `profile`, `scheme` | What a protocol implements and declares |
//! | `dispatch`, `context`, `call`, `exchange` | Selecting a form and running its binding |
//! | `thing`, `template`, `target`, `filter` | Reading descriptions, URLs and topic filters |
//! | `policy`, `address`, `transport`, `tls`, `idle` | Deciding on connections, and opening them |
//! | `command` | The progress and the outcome of a command |
//! | `subscription`, `session`, `identity`, `polling`, `sampling` | Receiving and acknowledging messages |
//! | `unpacker`, `compression`, `telegram`, `device_field`, `sparkplug` | Opening payloads |
//! | `ipfs` | Fetching and verifying content |
//! | `config`, `tenant` | The operator's settings, and the accounts that they serve |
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
//! The bindings know neither the journal nor the node, and store no messages. Budgets and retries of requests are left
//! to the caller.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![deny(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing))]

mod address;
mod binding;
mod call;
mod coalescing;
mod command;
mod compression;
mod config;
mod context;
mod device_field;
mod dispatch;
mod error;
mod exchange;
mod filter;
mod identity;
mod idle;
mod ipfs;
pub mod limits;
mod policy;
mod polling;
mod profile;
mod protocols;
mod sampling;
mod scheme;
mod session;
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

pub use command::{COMMAND_TERM, CommandOutcome, Gate, Handover, Stage};
pub use compression::{COMPRESSION_TERM, decompress};
pub use config::BindingsConfig;
pub use device_field::{DEVICE_FIELD_TERM, DEVICE_TERM};
pub use dispatch::{Bindings, ProbeReport};
pub use error::{ConfigError, Failure, FailureCode, MessageOrigin};
pub use exchange::BindingResponse;
pub use filter::{IGNORED_LEVELS_TERM, NAME_LEVELS_TERM};
pub use identity::{ConnectionId, Identity, MessageId, QueuePosition, StreamPosition, Variables, fingerprint};
pub use policy::{Resolve, SystemResolver};
pub use profile::{CommandDelivery, MessageDelivery, Profile};
pub use protocols::*;
pub use sampling::{DEADBAND_TERM, HEARTBEAT_TERM, INTERVAL_TERM, READ_BACK_TERM};
pub use scheme::Scheme;
pub use session::BrokerSession;
pub use sparkplug::{
    is_sparkplug_data,
    payload::{Metric, MetricValue, MetricValues, Payload},
    unplaced_sparkplug_topics,
};
pub use subscription::{
    AckHandle, AckWindow, Delivery, InboundMessage, Presence, Resumption, Settlement, Subscription,
};
pub use target::percent_decoded;
pub use telegram::{CIPHER_TERM, TelegramCounter};
pub use tenant::{Principal, Tenant, Tenants};
pub use thing::{Assignment, DescriptionOrigin, Input, MAPPING_TERM, Operation, Thing};
pub use tls::{known_time, note_time, noted_time_ms};
pub use transport::Transport;
pub use unpacker::Unpacker;
