//! Decodes Protocol Buffers into the same value tree as JSON, using a schema in `.proto` syntax.
//!
//! ```text
//!  message Reading { uint32 id = 1; sint32 t = 2; repeated float x = 3; }
//!  08 07 10 2b  ──►  {"id": 7, "t": -22, "x": []}
//! ```
//!
//! - A missing field without a label takes its proto3 default (0, false, "" or the enum's zero value). Missing
//!   `optional`, `oneof` and message fields are absent.
//! - A member of a `oneof` clears the one before it.
//! - Enums decode to their names, floats to their exact values, and maps to objects.
//! - Unknown fields are skipped. Groups are rejected.
mod reader;
mod schema;

pub(crate) use reader::parse;
pub(crate) use schema::Schema;
