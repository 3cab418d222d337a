//! The write-ahead log (WAL). It records the consensus inputs of the current height in order, so that a restarted node
//! can restore the state in which it signed.
mod entry;
mod file;
mod journal;
mod locked;

pub(crate) use entry::{BlockValidity, WalEntry, timeout_step};
#[cfg(test)]
pub(crate) use file::KEPT_BYTES_MAX;
pub use file::{RecoveredWal, WAL_FILE, WAL_RECORD_BYTES_MAX, WalFile};
pub(crate) use journal::WalBuffer;
pub use locked::LockedBlock;
