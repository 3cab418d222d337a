//! RocksDB's manifest after a power loss.
//!
//! A file may grow before its bytes reach the disk: the record that was being appended then ends in zeros. RocksDB ignores a last
//! record that is short, but refuses one that has its length and a wrong checksum. Cutting the zeros off makes the second the first.
//! Other damage stays an error: that record may have been synced, and logs deleted because of it.
use std::{fs, io, path::Path};

/// Zeros that show an unfinished write. A whole record may end in a few.
const ZEROS_MIN: usize = 8;

/// Cuts the zeros off the end of the current manifest in a database's folder, which RocksDB has refused; whether there were any.
pub(crate) fn cut_unwritten_end(folder: &Path) -> io::Result<bool> {
    let current = fs::read_to_string(folder.join("CURRENT"))?;
    let path = folder.join(current.trim_end());
    let bytes = fs::read(&path)?;
    let zeros = bytes.iter().rev().take_while(|byte| **byte == 0).count();
    if zeros < ZEROS_MIN {
        return Ok(false);
    }
    let file = fs::File::options().write(true).open(&path)?;
    file.set_len(bytes.len().saturating_sub(zeros) as u64)?;
    file.sync_all()?;
    tracing::warn!(file = %path.display(), zeros, "cut off the end of a write that a power loss interrupted");
    Ok(true)
}
