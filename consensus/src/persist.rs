//! The data that must be on disk before messages are sent.
use crate::sign_state::SignState;
use bytes::Bytes;

/// A batch of WAL records, with the new sign state if a signature is about to be sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Persist {
    /// The height of the records. If the WAL holds another height, they replace its records.
    pub height: u64,
    /// The payloads of the records to append, in order. See [`crate::wal`].
    pub records: Vec<Bytes>,
    /// The new sign state. If it is present, both files are synced. Otherwise the records are appended without a sync.
    pub signed: Option<SignState>,
}
