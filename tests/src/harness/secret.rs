//! Writes secret files with the permissions that `pervade` requires.
use std::{
    fs::OpenOptions,
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

/// Writes a file that only its owner can read and write. An existing file keeps its permissions.
///
/// # Errors
/// Returns an error if the file cannot be written.
pub fn write_secret(file: &Path, bytes: impl AsRef<[u8]>) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(file)?;
    file.write_all(bytes.as_ref())
}
