//! The journal, which persists acknowledged transactions across restarts.
//!
//! ```text
//! header, 40 bytes; the checksum covers the preceding 32 bytes
//! ┌──────────────┬────────────┬──────────────┬──────────┬──────────────┐
//! │ "PVTXPOOL" 8 │ format u32 │ reserved u32 │ salt 16  │ checksum 8   │
//! └──────────────┴────────────┴──────────────┴──────────┴──────────────┘
//! one record per sync, 28 bytes plus the body; the checksum covers the salt, the preceding 20 bytes and the body
//! ┌──────────┬──────────────┬────────────────┬───────────┬────────────┬──────┐
//! │ "PVTX" 4 │ sequence u64 │ body bytes u32 │ count u32 │ checksum 8 │ body │
//! └──────────┴──────────────┴────────────────┴───────────┴────────────┴──────┘
//! body: `count` entries
//! ┌───────────┬───────────┬──────────────────────────────┐
//! │ bytes u32 │ sender 20 │ EIP-2718 encoded transaction │
//! └───────────┴───────────┴──────────────────────────────┘
//!   a drop notice has the zero address as its sender and a transaction hash as its payload
//! zeros to the end of the file: space preallocated for later records
//! ```
//!
//! Integers are big-endian. A checksum is the first 8 bytes of a keccak-256 hash. Sequence numbers start at 1 and have
//! no gaps.
//!
//! # Crash recovery
//!
//! A record is only written after the previous one has been synced. A crash can therefore only tear the last record,
//! which has not been acknowledged, and that record is truncated on startup. An invalid record that is followed by a
//! valid one indicates corruption, and the file is rejected. Each file has a random salt, so transaction data cannot be
//! mistaken for a record.
//!
//! # Space management
//!
//! Space is preallocated in large steps, which makes a sync about three times faster because the file size does not
//! change. The file is append-only. Included transactions are recognized by their nonces, and any other removal is
//! recorded as a drop notice so that the transaction is not restored. When most entries are obsolete, the live
//! transactions are written to a new file that atomically replaces the old one. A pool that closes does that at a much
//! smaller size, so that the next start has little to read.
mod file;
mod format;
mod memory;
mod writer;

#[cfg(test)]
pub(crate) use file::RecordBuffer;
pub(crate) use file::{JournalEntry, JournalFile};
pub use memory::MemoryJournal;
pub use writer::Ticket;
pub(crate) use writer::{JournalWriter, LiveTransactions, Urgency};

use crate::PoolError;
use alloy_primitives::{Address, B256};

/// The sender that marks an entry as a drop notice. The zero address has no known key.
const DROPPED: Address = Address::ZERO;

/// The destination in which accepted transactions are made durable.
pub(crate) enum Journal {
    /// A file, written by a background thread.
    File(JournalWriter),
    /// Memory, synced by the caller that waits for it.
    Memory(MemoryJournal),
}

impl Journal {
    /// Queues a transaction. It is durable once [`Self::durable`] completes for the returned ticket.
    pub(crate) fn push(&self, sender: &Address, encoded: &[u8], urgency: Urgency) -> Ticket {
        match self {
            Self::File(writer) => writer.push(sender, encoded, urgency),
            Self::Memory(journal) => journal.push(sender, encoded),
        }
    }

    /// Queues a drop notice without waiting for it to become durable.
    pub(crate) fn push_dropped(&self, hash: &B256) {
        self.push(&DROPPED, hash.as_slice(), Urgency::Now);
    }

    /// Waits until the ticket's record is durable.
    pub(crate) async fn durable(&self, ticket: Ticket) -> Result<(), PoolError> {
        match self {
            Self::File(writer) => writer.durable(ticket).await,
            Self::Memory(journal) => {
                journal.sync();
                Ok(())
            }
        }
    }

    /// Returns an error if the journal has failed.
    pub(crate) fn failed(&self) -> Result<(), PoolError> {
        match self {
            Self::File(writer) => writer.failed(),
            Self::Memory(_) => Ok(()),
        }
    }

    /// Waits until the journal fails, and returns the error.
    pub(crate) async fn failure(&self) -> PoolError {
        match self {
            Self::File(writer) => writer.failure().await,
            Self::Memory(_) => std::future::pending().await,
        }
    }
}
