//! Tells a manifest of RocksDB that a power loss has torn from one that has lost durable records.
//!
//! # A torn record
//!
//! A file's new length can reach the disk before its data, which leaves a last record that ends in zeros. RocksDB
//! ignores a truncated last record, but rejects a full-length record with a bad checksum. Removing the trailing zeros
//! turns the second case into the first.
//!
//! Any other corruption remains an error, because the record may have been synced and logs may have been deleted as a
//! result.
//!
//! # Lost records
//!
//! RocksDB opens a manifest that was cut off anywhere, and deletes the tables that the lost records had added. One
//! column then lacks some writes while the others have them. The [`ManifestMarker`] therefore records how much of the
//! manifest is durable. The marker is not synced, so it can lag, but it is only ahead if records were lost.
//!
//! ```text
//! be8        the length of the manifest
//! 32 bytes   the keccak-256 hash of "PVM1", that length and the manifest's file name
//! ```
//!
//! A marker with another hash is damaged or describes an earlier manifest, and is ignored.
use crate::{StorageError, copy::unless_deleted, error::REPAIR};
use alloy_primitives::keccak256;
use std::{
    fs, io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

/// The marker's file. It is among RocksDB's own files, so that it moves with them.
const MARKER_FILE: &str = "manifest-length";
const MAGIC: [u8; 4] = *b"PVM1";

/// The minimum number of trailing zeros that indicates a torn write. A complete record can end in a few zeros.
const ZEROS_MIN: usize = 8;

/// Removes the trailing zeros from the current manifest after RocksDB has rejected it. Returns whether the file was
/// truncated.
pub(crate) fn truncate_torn_tail(database_dir: &Path) -> io::Result<bool> {
    let path = database_dir.join(current_name(database_dir)?);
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

fn current_name(database_dir: &Path) -> io::Result<String> {
    Ok(fs::read_to_string(database_dir.join("CURRENT"))?.trim_end().to_owned())
}

fn encode_marker(name: &str, length: u64) -> Vec<u8> {
    let length = length.to_be_bytes();
    let hash = keccak256([MAGIC.as_slice(), length.as_slice(), name.as_bytes()].concat());
    [length.as_slice(), hash.as_slice()].concat()
}

/// Checks that the current manifest is at least as long as its marker says.
pub(crate) fn check_length(database_dir: &Path) -> Result<(), StorageError> {
    let failed = |source| StorageError::Directory { path: database_dir.into(), source };
    // The marker is read first, because a running node may extend both files.
    let marker = unless_deleted(fs::read(database_dir.join(MARKER_FILE))).map_err(failed)?.unwrap_or_default();
    let Some(durable) = marker.first_chunk::<8>().copied().map(u64::from_be_bytes) else { return Ok(()) };
    let name = current_name(database_dir).map_err(failed)?;
    if marker != encode_marker(&name, durable) {
        return Ok(());
    }

    // RocksDB reports a missing manifest itself.
    let path = database_dir.join(name);
    let found = unless_deleted(fs::metadata(&path)).map_err(failed)?.map_or(durable, |metadata| metadata.len());
    if found >= durable {
        return Ok(());
    }
    let reason = format!("{} has {found} bytes, but {durable} were durable; {REPAIR}", path.display());
    Err(StorageError::Corrupt { column: "database", reason })
}

/// Removes the marker of a deleted database, because a new one reuses the names of its manifests.
pub(crate) fn remove_marker(database_dir: &Path) -> io::Result<()> {
    unless_deleted(fs::remove_file(database_dir.join(MARKER_FILE))).map(drop)
}

/// The writer of the marker. It records the length for the last time when it is dropped.
pub(crate) struct ManifestMarker {
    database_dir: PathBuf,
    /// The manifest and the length that the marker has.
    recorded: Option<(PathBuf, u64)>,
}

impl ManifestMarker {
    pub(crate) fn new(database_dir: &Path) -> Self {
        let mut marker = Self { database_dir: database_dir.into(), recorded: None };
        marker.update();
        marker
    }

    /// Records the manifest's length if it has changed. After a failure, the marker lags until the next call.
    pub(crate) fn update(&mut self) {
        // RocksDB deletes a manifest when it starts the next one, so the recorded one shows every change.
        if let Some((path, length)) = &self.recorded
            && fs::metadata(path).is_ok_and(|metadata| metadata.len() == *length)
        {
            return;
        }
        match unless_deleted(self.record()) {
            Ok(recorded) => self.recorded = recorded,
            Err(error) => tracing::warn!(%error, "failed to record the length of the database's manifest"),
        }
    }

    fn record(&self) -> io::Result<(PathBuf, u64)> {
        let name = current_name(&self.database_dir)?;
        let path = self.database_dir.join(&name);
        let manifest = fs::File::open(&path)?;
        let length = manifest.metadata()?.len();
        // RocksDB may be between writing a record and syncing it.
        manifest.sync_data()?;

        let marker_path = self.database_dir.join(MARKER_FILE);
        let marker = fs::File::options().write(true).create(true).truncate(false).open(marker_path)?;
        marker.write_all_at(&encode_marker(&name, length), 0)?;
        Ok((path, length))
    }
}

impl Drop for ManifestMarker {
    fn drop(&mut self) {
        self.update();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        RulesStamp, StorageOptions,
        backend::{Database, handle},
        batch::DatabaseBatch,
        columns::Column,
        open::{DATABASE, FIRST_TRACKED_VERSION, open_database},
    };
    use pervade_chainspec::ProtocolVersion;

    const ENTRY: &[u8] = b"entry";

    fn open(dir: &Path, read_only: bool) -> Result<Database, StorageError> {
        open_database(dir, &StorageOptions { read_only, ..StorageOptions::default() })
    }

    fn put(database: &Database, column: Column) {
        let mut batch = DatabaseBatch::default();
        batch.put(column, ENTRY, &[]).unwrap();
        database.write(batch, true).unwrap();
    }

    fn flush(database: &Database, column: Column) {
        let rocks = database.rocks().unwrap();
        rocks.flush_cf(handle(rocks, column).unwrap()).unwrap();
    }

    fn truncate(file: &Path, length: u64) {
        fs::File::options().write(true).open(file).unwrap().set_len(length).unwrap();
    }

    fn current_manifest(dir: &Path) -> PathBuf {
        let database_dir = dir.join(DATABASE);
        database_dir.join(current_name(&database_dir).unwrap())
    }

    /// Opens a directory as `datadir check` does, and asserts that the log index has its entry.
    fn assert_intact(dir: &Path) {
        let database = open(dir, true).unwrap();
        assert!(database.get(Column::LogIndex, ENTRY).unwrap().is_some());
    }

    /// Asserts that both `datadir check` and a node refuse a directory, and name the cause and the remedy.
    fn assert_refused(dir: &Path, cause: &str) {
        for read_only in [true, false] {
            let error = open(dir, read_only).map(drop).expect_err("the loss went unnoticed").to_string();
            assert!(error.contains(cause) && error.contains(REPAIR), "{error}");
        }
    }

    #[test]
    fn marker_matches_golden_bytes() {
        let hash = keccak256(b"PVM1\0\0\0\0\0\0\x01\x02MANIFEST-000005");
        let expected = [[0_u8, 0, 0, 0, 0, 0, 1, 2].as_slice(), hash.as_slice()].concat();
        assert_eq!(encode_marker("MANIFEST-000005", 0x102), expected);
    }

    /// Writes a database under a protocol version. It has two logs, and the first has the only copy of the index's entry.
    fn write_two_logs(dir: &Path, version: ProtocolVersion) {
        fs::write(dir.join("rules"), RulesStamp::for_versions(version, version).encoded()).unwrap();
        let database = open(dir, false).unwrap();
        put(&database, Column::LogIndex);
        put(&database, Column::Headers);
        flush(&database, Column::Headers);
        put(&database, Column::Meta);
    }

    #[test]
    fn database_of_version_3_opens_read_only_with_the_options_of_release_0_4_0() {
        let dir = tempfile::tempdir().unwrap();
        write_two_logs(dir.path(), ProtocolVersion::V3);
        let column = Column::LogIndex.name();
        let options = rocksdb::Options::default();
        let rocks = rocksdb::DB::open_cf_for_read_only(&options, dir.path().join(DATABASE), [column], false).unwrap();
        assert!(rocks.get_cf(rocks.cf_handle(column).unwrap(), ENTRY).unwrap().is_some());
    }

    #[test]
    fn lost_log_that_only_an_index_needs_is_refused() {
        for is_deleted in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            write_two_logs(dir.path(), FIRST_TRACKED_VERSION);
            assert_intact(dir.path());

            let files = fs::read_dir(dir.path().join(DATABASE)).unwrap().map(|file| file.unwrap().path());
            let oldest = files.filter(|path| path.extension().is_some_and(|it| it == "log")).min().unwrap();
            if is_deleted {
                fs::remove_file(oldest).unwrap();
            } else {
                truncate(&oldest, 0);
            }
            assert_refused(dir.path(), "WAL");
        }
    }

    #[test]
    fn manifest_that_has_lost_the_table_of_an_index_is_refused() {
        for is_killed in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            let database = open(dir.path(), false).unwrap();
            put(&database, Column::LogIndex);
            let before_flush = fs::metadata(current_manifest(dir.path())).unwrap().len();
            flush(&database, Column::LogIndex);

            // Without a shutdown, only a later commit updates the marker.
            let copy = tempfile::tempdir().unwrap();
            if is_killed {
                put(&database, Column::Meta);
            } else {
                drop(database);
            }
            crate::copy::copy_database(dir.path(), copy.path()).unwrap();
            assert_intact(copy.path());

            truncate(&current_manifest(copy.path()), before_flush);
            assert_refused(copy.path(), "MANIFEST-");
        }
    }

    #[test]
    fn damaged_marker_is_ignored() {
        let dir = tempfile::tempdir().unwrap();
        put(&open(dir.path(), false).unwrap(), Column::LogIndex);
        let path = dir.path().join(DATABASE).join(MARKER_FILE);
        let mut marker = fs::read(&path).unwrap();
        marker[0] ^= 1;
        fs::write(&path, marker).unwrap();
        assert_intact(dir.path());
    }
}
