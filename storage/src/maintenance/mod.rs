//! Maintenance operations on a data directory, as used by `pervade datadir stats | check | prune`.
mod check;
mod checksums;
mod content;
mod prune;
mod stats;

pub use check::{CheckProgress, CheckReport, CheckStage};
pub use content::ContentReport;
pub use prune::PruneReport;
pub use stats::{ColumnStats, DatabaseStats};
