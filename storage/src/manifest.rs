//! Repairs RocksDB's manifest after a power loss.
//!
//! A file's new length can reach the disk before its data, which leaves a last record that ends in zeros. RocksDB
//! ignores a truncated last record, but rejects a full-length record with a bad checksum. Removing the trailing zeros
//! turns the second case into the first.
//!
//! Any other corruption remains an error, because the record may have been synced and logs may have been deleted as a
//! result.
use std::{fs, io, path::Path};

/// The minimum number of trailing zeros that indicates a torn write. A complete record can end in a few zeros.
const ZEROS_MIN: usize = 8;

/// Removes the trailing zeros from the current manifest after RocksDB has rejected it. Returns whether the file was
/// truncated.
pub(crate) fn truncate_torn_tail(database_dir: &Path) -> io::Result<bool> {
    let current = fs::read_to_string(database_dir.join("CURRENT"))?;
    let path = database_dir.join(current.trim_end());
    let bytes = fs::read(&path)?;
    let zeros = bytes.iter().rev().take_while(|byte| **byte == 0).count();
    if zeros < ZEROS_MIN {
        return Ok(false);
    }
    let file = fs::File::options().write(true).open(&path)?;
    file.set_len(bytes.len().saturating_sub(zeros) as u64)?;
    file.sync_all()?;
    tracing::warn!(file = %path.display(), zeros, "truncated a manifest record torn by a power loss");
    Ok(true)
}
