//! Delivers a chain's events to other systems, and exports readings to files.
//!
//! ```text
//!  node ── pervade_getEvents ──► Feed ── batches ──► Sink ──► PostgreSQL, Kafka or a webhook
//!   ▲                              └──► ReadingWriter ──► CSV or JSON Lines
//!   └──────── position, problem ──────────────────────┘
//! ```
//!
//! # Invariants
//!
//! - An [`EventId`] is a position in the chain. It does not depend on the node or on the filter.
//! - A target moves its cursor only after the events before it are stored, so a failure can repeat events but cannot lose
//!   any. PostgreSQL stores both in one transaction, and so repeats none.
//! - A sink that stores private readings or device IDs also receives the erasures that cover them.
//! - A sink that stores readings also receives their corrections. It keeps invalid readings, because a correction can end.
//! - No data on the chain can block a sink. Values that a target cannot store are made to fit.
//!
//! # Non-goals
//!
//! A sink trusts its node and verifies nothing. It does not transform events.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
mod config;
mod contract;
mod cursor;
mod destination;
mod erasure_parts;
mod error;
mod event;
mod export;
mod feed;
mod sink;

pub use config::{ReadingFilter, SinkConfig, StartBlock, read_sinks_file, retired_thing_warning};
pub use cursor::{Backlog, Cursor};
pub use destination::read_cursor;
pub use error::{SinkError, with_causes};
pub use event::{Body, Event, PrivateBatch, Reading, RecordKind, Source, TIME_MS_MAX, clamped_rfc3339, format_day};
pub use export::{ExportFormat, ReadingWriter};
pub use feed::{Batch, Feed, NodeClient, call};
pub use pervade_rpc_types::EventId;
pub use sink::Sink;
