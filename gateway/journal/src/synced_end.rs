//! The note of how far the log has been synced, by which a lost end is told from a torn write.
//!
//! ```text
//!  salt (8) ‖ length of the synced chunks (8) ‖ CRC-32C (4)
//! ```
//!
//! It is overwritten after each sync of the log, and never synced itself, so a commit still waits for the disk only
//! once. A power loss can leave it outdated or torn. It then claims less than the log has, but never more.
use super::log::CRC;

/// The length of the chunks with one salt that are known to be durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SyncedEnd {
    pub(super) salt: u64,
    pub(super) bytes: u64,
}

impl SyncedEnd {
    pub(super) fn encode(self) -> Vec<u8> {
        let fields = [self.salt.to_be_bytes(), self.bytes.to_be_bytes()].concat();
        [fields.as_slice(), &CRC.checksum(&fields).to_be_bytes()].concat()
    }

    /// Decodes a note, unless it is torn or empty.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (salt, rest) = bytes.split_first_chunk()?;
        let end = Self { salt: u64::from_be_bytes(*salt), bytes: u64::from_be_bytes(*rest.first_chunk()?) };
        (end.encode() == bytes).then_some(end)
    }
}
