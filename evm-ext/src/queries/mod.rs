//! Read-only queries of the precompiles' state after a block, for use by the rest of the node.
mod database;
pub mod governance;
pub mod private;
mod semantics;
pub mod things;
pub mod upgrades;
pub mod urgency;

pub use database::{database_entries, database_page};
pub use semantics::{binding, mapping, mapping_bytes};
