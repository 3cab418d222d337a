//! Decides which private messages get the mark of a backlog.
//!
//! Release 0.4.0 cannot read the mark, so it needs protocol version 4. The journal remembers that version, because a
//! gateway receives the backlog of its own downtime before it has reached a node.
use pervade_contracts::{ProtocolVersion, batch::BACKLOG_SECONDS_MIN};
use pervade_journal::{Journal, JournalError, JournaledMessage, Table, Transaction};

/// A table with one row if the chain allows the mark.
const MARKS: Table = Table("backlog marks");
const KEY: &[u8] = b"allowed";

pub(super) const fn allows_marks(protocol_version: u16) -> bool {
    protocol_version >= ProtocolVersion::V4.get()
}

/// Remembers a protocol version that allows the mark.
pub(crate) async fn note_protocol_version(journal: Journal, version: u16) {
    if allows_marks(version) {
        // The journal reports its own failures, and the next start tries again.
        let _ = journal.transact(|transaction| transaction.put(MARKS, KEY, &[1])).await;
    }
}

/// Returns whether [`note_protocol_version`] has ever had such a version.
pub(super) fn has_noted_marks(transaction: &Transaction<'_>) -> Result<bool, JournalError> {
    Ok(transaction.get(MARKS, KEY)?.is_some())
}

/// Returns whether a message may have waited at its source for long. A retained value is still the current one.
pub(super) const fn is_backlog(entry: &JournaledMessage, is_retained: bool) -> bool {
    !is_retained && entry.arrived_at_ms.saturating_sub(entry.earliest_ms) >= BACKLOG_SECONDS_MIN as u64 * 1_000
}
