//! The on-disk format of the WAL.
//!
//! The WAL is a single file that is overwritten at each new height. It keeps its length, so that a sync writes only
//! data, and does not wait for the file system's journal. Integers are big-endian:
//!
//! ```text
//! offset  bytes  content
//! 0       8      "PVCLOG01"
//! 8       ...    records, each:
//!                  +0       4   payload length n
//!                  +4       8   height
//!                  +12      4   sequence number within the height, starting at 0
//!                  +16      n   payload: see the `entry` module
//!                  +16+n    16  first half of keccak256(previous checksum, bytes 0 to 16+n of this record);
//!                               the first record uses "PVCLOG01" as the previous checksum
//! ...     16     end mark: first half of keccak256(last checksum), which the next record overwrites
//! ```
//!
//! The checksums are chained, so stale records are never mistaken for new ones. Recovery stops at the first record that
//! has a bad checksum, another height or the wrong sequence number. The end mark tells stale bytes from a torn record.
//!
//! The sign state records how many WAL records its signature depends on. If at least that many are intact, the
//! remaining bytes are a *torn tail*: no sent message depends on them, and the next append truncates them. If fewer are
//! intact, the WAL is *corrupt* and the node does not sign at that height.
use super::LockedBlock;
use crate::{
    ChainIdentity, ValidatorSet,
    error::ConsensusError,
    files::{FileStore, file_error},
};
use alloy_primitives::Keccak256;
use bytes::Bytes;
use pervade_chainspec::params;

/// The name of the WAL file.
pub const WAL_FILE: &str = "log";
/// The maximum size of a record payload, in bytes. It fits the largest block body and its hash.
pub const WAL_RECORD_BYTES_MAX: usize = params::BLOCK_BODY_BYTES_MAX + 1024;

const MAGIC: &[u8; 8] = b"PVCLOG01";
const HEADER_BYTES: usize = 16;
const CHECKSUM_BYTES: usize = 16;
/// The length to which a longer file is cut at a new height. It fits a round of votes of the largest validator set.
pub(crate) const KEPT_BYTES_MAX: u64 = 64 << 10;

/// The contents of the WAL after recovery.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RecoveredWal {
    /// The height of the records, or 0 if there are none.
    pub height: u64,
    /// The payloads of the intact records.
    pub records: Vec<Bytes>,
    /// The number of bytes after the last intact record, or 0 if the end mark follows that record.
    pub torn_bytes: u64,
    /// Whether records that a signature depends on are missing.
    pub is_corrupt: bool,
}

impl RecoveredWal {
    /// Marks the WAL as corrupt unless it has at least `records` records at this height.
    pub(crate) fn require(&mut self, height: u64, records: u32) {
        let intact = if self.height == height { self.records.len() } else { 0 };
        self.is_corrupt = (records as usize) > intact;
    }

    /// Returns the stored block with the latest polka. If the WAL is intact, the node has no lock from a later round.
    pub fn locked_block(&self, chain: &ChainIdentity, validators: &ValidatorSet) -> Option<LockedBlock> {
        LockedBlock::latest(self, chain, validators)
    }
}

/// An open WAL file.
#[derive(Debug, Clone)]
pub struct WalFile {
    height: u64,
    records: u32,
    bytes: u64,
    /// The checksum of the last record, or the magic bytes if there is none.
    chain: Vec<u8>,
    /// Whether the file must be truncated to `bytes` before the next append.
    is_dirty: bool,
}

impl WalFile {
    /// Opens the WAL and recovers its intact records.
    ///
    /// # Errors
    /// Returns [`ConsensusError::File`] if I/O fails.
    pub fn open(store: &mut dyn FileStore) -> Result<(Self, RecoveredWal), ConsensusError> {
        let content = Bytes::from(store.read(WAL_FILE).map_err(file_error(WAL_FILE, "read"))?.unwrap_or_default());
        let mut recovered = RecoveredWal::default();
        let mut at = 0_usize;
        let mut chain = MAGIC.to_vec();
        if content.starts_with(MAGIC) {
            at = MAGIC.len();
            while let Some((height, payload, end)) = intact_record(&content, at, recovered.records.len(), &chain) {
                if !recovered.records.is_empty() && height != recovered.height {
                    break;
                }
                recovered.height = height;
                recovered.records.push(payload);
                chain = content.get(end.saturating_sub(CHECKSUM_BYTES)..end).unwrap_or_default().to_vec();
                at = end;
            }
        }
        let tail = content.get(at..).unwrap_or_default();
        if !tail.starts_with(&end_mark(&chain)) {
            recovered.torn_bytes = tail.len() as u64;
        }
        let records = u32::try_from(recovered.records.len()).unwrap_or(u32::MAX);
        let is_dirty = !tail.is_empty();
        let file = Self { height: recovered.height, records, bytes: at as u64, chain, is_dirty };
        Ok((file, recovered))
    }

    /// Appends records without syncing. The first append at a new height starts over.
    ///
    /// # Errors
    /// Returns [`ConsensusError::File`] if I/O fails.
    pub fn append(&mut self, store: &mut dyn FileStore, height: u64, payloads: &[Bytes]) -> Result<(), ConsensusError> {
        if payloads.is_empty() {
            return Ok(());
        }
        if height != self.height {
            store.truncate(WAL_FILE, KEPT_BYTES_MAX).map_err(file_error(WAL_FILE, "truncate"))?;
            *self = Self { height, records: 0, bytes: 0, chain: MAGIC.to_vec(), is_dirty: false };
        }
        if self.is_dirty {
            store.truncate(WAL_FILE, self.bytes).map_err(file_error(WAL_FILE, "truncate"))?;
            self.is_dirty = false;
        }
        let mut batch = if self.bytes == 0 { MAGIC.to_vec() } else { Vec::new() };
        for payload in payloads {
            append_record(&mut batch, height, self.records, payload, &mut self.chain);
            self.records = self.records.saturating_add(1);
        }
        let end = self.bytes.saturating_add(batch.len() as u64);
        batch.extend(end_mark(&self.chain));
        store.write(WAL_FILE, self.bytes, &batch).map_err(file_error(WAL_FILE, "write"))?;
        self.bytes = end;
        Ok(())
    }

    /// Makes all appended records durable.
    ///
    /// # Errors
    /// Returns [`ConsensusError::File`] if I/O fails.
    pub fn sync(&mut self, store: &mut dyn FileStore) -> Result<(), ConsensusError> {
        store.sync(WAL_FILE).map_err(file_error(WAL_FILE, "sync"))
    }
}

fn append_record(batch: &mut Vec<u8>, height: u64, number: u32, payload: &[u8], chain: &mut Vec<u8>) {
    let start = batch.len();
    batch.extend(u32::try_from(payload.len()).unwrap_or(u32::MAX).to_be_bytes());
    batch.extend(height.to_be_bytes());
    batch.extend(number.to_be_bytes());
    batch.extend(payload);
    *chain = checksum(chain, batch.get(start..).unwrap_or_default());
    batch.extend(chain.iter());
}

fn end_mark(chain: &[u8]) -> Vec<u8> {
    checksum(chain, &[])
}

fn checksum(chain: &[u8], record: &[u8]) -> Vec<u8> {
    let mut hasher = Keccak256::new();
    hasher.update(chain);
    hasher.update(record);
    hasher.finalize().iter().take(CHECKSUM_BYTES).copied().collect()
}

/// Returns the height, payload and end offset of the record at `at`, if it is intact and has the expected sequence
/// number.
fn intact_record(content: &Bytes, at: usize, number: usize, chain: &[u8]) -> Option<(u64, Bytes, usize)> {
    let header = content.get(at..)?;
    let length = u32::from_be_bytes(*header.first_chunk()?) as usize;
    if length > WAL_RECORD_BYTES_MAX {
        return None;
    }
    let height = u64::from_be_bytes(*header.get(4..)?.first_chunk()?);
    let found = u32::from_be_bytes(*header.get(12..)?.first_chunk()?);
    let checked = HEADER_BYTES.saturating_add(length);
    let end = checked.saturating_add(CHECKSUM_BYTES);
    let is_intact = checksum(chain, header.get(..checked)?) == header.get(checked..end)?;
    if !is_intact || found as usize != number {
        return None;
    }
    let start = at.saturating_add(HEADER_BYTES);
    Some((height, content.slice(start..start.saturating_add(length)), at.saturating_add(end)))
}
