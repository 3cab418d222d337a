//! The durable-head marker, a small file next to the database that records the last durable head.
//!
//! RocksDB treats the first corrupt record in its write-ahead log as the end of the log. This is correct after a power
//! loss, which only affects unacknowledged writes. It is wrong if the disk has lost acknowledged blocks, but RocksDB
//! cannot distinguish the two cases. The head is therefore also written to this file after each synced commit, without
//! a separate sync. The marker can lag behind the database, but it is only ahead if blocks were lost.
//!
//! The file has two 64-byte slots that are written alternately, so that a torn write leaves the older slot intact:
//!
//! ```text
//! 4 bytes    "PVW1"
//! be8        sequence number; the slot with the higher one is current
//! be8        block number
//! 32 bytes   block hash
//! 12 bytes   checksum: the start of the keccak-256 hash of the preceding 52 bytes
//! ```
use crate::{StorageError, memory_disk::MemoryDisk};
use alloy_primitives::{B256, keccak256};
use std::{
    fs::{File, OpenOptions},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

const FILE: &str = "head";
const SLOT_BYTES: usize = 64;
const MAGIC: [u8; 4] = *b"PVW1";

/// The destination for durable-head updates.
pub(crate) enum DurableHeadMarker {
    /// Updates are discarded, because the directory is read-only.
    Disabled,
    /// Updates are written to the marker file.
    File(DurableHeadFile),
    /// Updates are written to an in-memory disk.
    Memory(MemoryDisk),
}

impl DurableHeadMarker {
    /// Records a head that is durable in the database.
    pub(crate) fn record(&mut self, number: u64, hash: &B256) -> Result<(), StorageError> {
        match self {
            Self::Disabled => Ok(()),
            Self::File(marker) => marker.record(number, hash),
            Self::Memory(disk) => {
                disk.set_durable_head(number, *hash);
                Ok(())
            }
        }
    }

    /// Syncs the marker, which is required before the head is unwound.
    pub(crate) fn sync(&self) -> Result<(), StorageError> {
        match self {
            Self::Disabled | Self::Memory(_) => Ok(()),
            Self::File(marker) => marker.sync(),
        }
    }
}

/// The open marker file.
pub(crate) struct DurableHeadFile {
    path: PathBuf,
    file: File,
    sequence: u64,
}

impl DurableHeadFile {
    /// Opens or creates the marker file in `dir`.
    pub(crate) fn open(dir: &Path) -> Result<Self, StorageError> {
        let path = dir.join(FILE);
        let opened = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&path);
        let file = opened.map_err(|source| StorageError::Directory { path: path.clone(), source })?;
        let newest = newest(&file).map_err(|source| StorageError::Directory { path: path.clone(), source })?;
        let sequence = newest.map_or(0, |(sequence, ..)| sequence);
        Ok(Self { path, file, sequence })
    }

    /// Returns the head recorded in `dir`, if any.
    pub(crate) fn read(dir: &Path) -> Result<Option<(u64, B256)>, StorageError> {
        let path = dir.join(FILE);
        let recorded = File::open(&path).and_then(|file| newest(&file));
        match recorded {
            Ok(newest) => Ok(newest.map(|(_, number, hash)| (number, hash))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(StorageError::Directory { path, source }),
        }
    }

    /// Records a head that is durable in the database.
    pub(crate) fn record(&mut self, number: u64, hash: &B256) -> Result<(), StorageError> {
        self.sequence = self.sequence.wrapping_add(1);
        let offset = (self.sequence % 2).saturating_mul(SLOT_BYTES as u64);
        let written = self.file.write_all_at(&encode(self.sequence, number, hash), offset);
        written.map_err(|source| StorageError::Directory { path: self.path.clone(), source })
    }

    /// Syncs the marker, which is required before the head is unwound.
    pub(crate) fn sync(&self) -> Result<(), StorageError> {
        self.file.sync_data().map_err(|source| StorageError::Directory { path: self.path.clone(), source })
    }
}

#[cfg(test)]
impl DurableHeadFile {
    /// Opens the file read-only, so that every write fails.
    pub(crate) fn unwritable(dir: &Path) -> Self {
        let path = dir.join(FILE);
        Self { file: File::open(&path).unwrap(), path, sequence: 0 }
    }
}

fn encode(sequence: u64, number: u64, hash: &B256) -> [u8; SLOT_BYTES] {
    let mut slot = [0; SLOT_BYTES];
    slot[..4].copy_from_slice(&MAGIC);
    slot[4..12].copy_from_slice(&sequence.to_be_bytes());
    slot[12..20].copy_from_slice(&number.to_be_bytes());
    slot[20..52].copy_from_slice(hash.as_slice());
    let checksum = keccak256(&slot[..52]);
    slot[52..].copy_from_slice(&checksum[..12]);
    slot
}

fn decode(slot: &[u8; SLOT_BYTES]) -> Option<(u64, u64, B256)> {
    let sequence = u64::from_be_bytes(slot[4..12].try_into().ok()?);
    let number = u64::from_be_bytes(slot[12..20].try_into().ok()?);
    let hash = B256::from_slice(&slot[20..52]);
    (encode(sequence, number, &hash) == *slot).then_some((sequence, number, hash))
}

fn newest(file: &File) -> io::Result<Option<(u64, u64, B256)>> {
    let mut slots = Vec::with_capacity(2);
    for offset in [0, SLOT_BYTES as u64] {
        let mut slot = [0; SLOT_BYTES];
        match file.read_exact_at(&mut slot, offset) {
            Ok(()) => slots.extend(decode(&slot)),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
            Err(error) => return Err(error),
        }
    }
    Ok(slots.into_iter().max_by_key(|(sequence, ..)| *sequence))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;

    #[test]
    fn slot_matches_golden_bytes() {
        let slot = encode(1, 2, &B256::repeat_byte(3));
        let head = format!("5056573100000000000000010000000000000002{}", "03".repeat(32));
        assert_eq!(hex::encode(&slot[..52]), head);
        assert_eq!(decode(&slot), Some((1, 2, B256::repeat_byte(3))));
    }

    #[test]
    fn reads_latest_slot_and_falls_back_after_a_torn_write() {
        let dir = tempfile::tempdir().unwrap();
        let mut marker = DurableHeadFile::open(dir.path()).unwrap();
        assert_eq!(DurableHeadFile::read(dir.path()).unwrap(), None);
        let hash = B256::repeat_byte(7);
        for number in [1, 2, 3] {
            marker.record(number, &hash).unwrap();
        }
        assert_eq!(DurableHeadFile::read(dir.path()).unwrap(), Some((3, hash)));
        marker.file.write_all_at(&[0xff; 10], SLOT_BYTES as u64 + 30).unwrap();
        assert_eq!(DurableHeadFile::read(dir.path()).unwrap(), Some((2, hash)));
        drop(marker);

        let mut marker = DurableHeadFile::open(dir.path()).unwrap();
        marker.record(9, &hash).unwrap();
        assert_eq!(DurableHeadFile::read(dir.path()).unwrap(), Some((9, hash)));
        assert_eq!(DurableHeadFile::read(&dir.path().join("missing")).unwrap(), None);
    }
}
