//! The node's own records: the positions of sinks, and the saved lists of agreements.
//!
//! Both are records in the store of agreements once that store has its database, which release 0.4.0 cannot open anyway.
//! Until then, and on a chain without agreements, each is the file that release 0.4.0 reads. Such a file takes precedence
//! over the record until the next write removes it, so a crash during the move loses nothing.
//!
//! RocksDB would suit neither. The lists have private amounts, and the positions must outlast a database that is moved
//! away or left out of a backup.
use crate::{NodeError, datadir::DataDir};
use pervade_agreement_agent::{FORMAT, RecordStore};
use pervade_formats::checked_json;
use pervade_host::fs::{parent, replace_with_mode, sync_parent};
use pervade_records::{Records, Secrecy};
use std::{fs, io, path::PathBuf, sync::Arc};

/// The name of the saved lists within the store of agreements.
pub const LISTS_RECORD: &str = "lists.json";

/// One of the node's own records.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Note {
    SinkPositions,
    Lists,
}

impl Note {
    const fn name(self) -> &'static str {
        match self {
            Self::SinkPositions => "sink-positions.json",
            Self::Lists => LISTS_RECORD,
        }
    }

    /// Returns the file in which release 0.4.0 keeps the note.
    pub(crate) fn old_file(self, datadir: &DataDir) -> PathBuf {
        match self {
            Self::SinkPositions => datadir.sinks().join("positions.json"),
            Self::Lists => datadir.lists(),
        }
    }

    /// Returns the file that the record has if it is large, or leaves empty if it is lost.
    pub(crate) fn record_file(self, datadir: &DataDir) -> PathBuf {
        datadir.agreements().join(self.name())
    }
}

/// The notes of one data directory.
#[derive(Clone)]
pub(crate) struct Notes {
    datadir: DataDir,
    store: Option<Arc<RecordStore>>,
}

impl Notes {
    /// `store` is the directory's store of agreements, if the chain has agreements.
    pub(crate) fn new(datadir: &DataDir, store: Option<Arc<RecordStore>>) -> Self {
        Self { datadir: datadir.clone(), store }
    }

    /// Opens the notes only for reading. The node may be running.
    pub(crate) fn read_only(datadir: &DataDir) -> Result<Self, NodeError> {
        let directory = datadir.agreements();
        let store = RecordStore::read_only(&directory).map_err(NodeError::file("read", &directory))?;
        Ok(Self::new(datadir, Some(Arc::new(store))))
    }

    fn database(&self) -> Option<&Records> {
        self.store.as_deref()?.database()
    }

    /// Describes the damage that [`Self::read_only`] has found in the database, which may have lost a note.
    pub(crate) fn damage(&self) -> Option<String> {
        let directory = self.datadir.agreements();
        let absence = FORMAT.migrated_for(&directory).and_then(|_| Records::describe_absence(&directory).ok()?);
        absence.or(self.database()?.problems().into_iter().next())
    }

    /// Returns whether a note is in the file of release 0.4.0.
    pub(crate) fn has_old_file(&self, note: Note) -> bool {
        note.old_file(&self.datadir).exists()
    }

    /// Returns the path by which messages name a note.
    pub(crate) fn path(&self, note: Note) -> PathBuf {
        if self.database().is_none() || self.has_old_file(note) {
            note.old_file(&self.datadir)
        } else {
            note.record_file(&self.datadir)
        }
    }

    /// Returns the JSON of a note, if it exists. A wrong checksum is an error of the kind [`io::ErrorKind::InvalidData`],
    /// and a lost record is empty.
    pub(crate) fn read(&self, note: Note) -> io::Result<Option<Vec<u8>>> {
        let bytes = match (fs::read(note.old_file(&self.datadir)), self.database()) {
            (Ok(bytes), _) => Some(bytes),
            (Err(error), _) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            (Err(_), Some(database)) => database.get(note.name())?,
            (Err(_), None) => None,
        };
        let Some(bytes) = bytes else { return Ok(None) };
        Ok(Some(checked_json::verify(&bytes)?.into_owned()))
    }

    /// Replaces a note durably with a JSON object. It gets a checksum, because the store does not check large records.
    pub(crate) fn write(&self, note: Note, json: &[u8]) -> io::Result<()> {
        let bytes = checked_json::with_checksum(json);
        if let Some(database) = self.database() {
            // No erasure changes the lists. As a private record, each save would copy the database and delay erasures.
            database.put(note.name(), &bytes, Secrecy::Public)?;
            return self.remove_old_file(note);
        }
        let file = note.old_file(&self.datadir);
        fs::create_dir_all(parent(&file))?;
        replace_with_mode(&file, &bytes, 0o600)
    }

    /// Removes a note, if it exists. The next rewrite of the database removes its earlier versions from the disk.
    pub(crate) fn remove(&self, note: Note) -> io::Result<()> {
        if let Some(database) = self.database() {
            database.remove(note.name(), Secrecy::Private)?;
        }
        self.remove_old_file(note)
    }

    fn remove_old_file(&self, note: Note) -> io::Result<()> {
        let file = note.old_file(&self.datadir);
        match fs::remove_file(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| sync_parent(&file)),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Opens the notes as a node does that starts at a protocol version.
    pub(crate) fn open_at(datadir: &DataDir, protocol_version: u16) -> Notes {
        fs::create_dir_all(datadir.agreements()).unwrap();
        FORMAT.migrate(&datadir.agreements(), protocol_version).unwrap();
        Notes::new(datadir, Some(Arc::new(RecordStore::open(datadir.agreements(), None, None).unwrap())))
    }

    #[test]
    fn files_of_release_0_4_0_move_into_the_database_only_at_version_4() {
        const OLD: &[u8] = br#"{"written":"by release 0.4.0"}"#;
        const NEW: &[u8] = br#"{"written":"by this release"}"#;
        for note in [Note::SinkPositions, Note::Lists] {
            let directory = tempfile::tempdir().unwrap();
            let datadir = DataDir::new(directory.path());
            let file = note.old_file(&datadir);
            let stored = || Notes::read_only(&datadir).unwrap().read(note).unwrap();
            fs::create_dir_all(parent(&file)).unwrap();
            fs::write(&file, OLD).unwrap();
            assert_eq!(stored().unwrap(), OLD);

            // Until the activation, release 0.4.0 must find what this one writes.
            open_at(&datadir, 3).write(note, NEW).unwrap();
            assert_eq!(fs::read(&file).unwrap(), checked_json::with_checksum(NEW));
            assert_eq!(fs::read_dir(datadir.agreements()).unwrap().count(), 0);

            let notes = open_at(&datadir, 4);
            assert_eq!(notes.read(note).unwrap().unwrap(), NEW);
            notes.write(note, NEW).unwrap();
            assert!(!file.exists() && !note.record_file(&datadir).exists());
            assert_eq!(stored().unwrap(), NEW);

            // A crash has come between the commit and the removal of the file, so the write was never acknowledged.
            fs::write(&file, OLD).unwrap();
            assert_eq!(stored().unwrap(), OLD);
            notes.remove(note).unwrap();
            assert_eq!(stored(), None);
        }
    }

    #[test]
    fn damage_to_lists_that_are_too_large_for_the_database_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        let datadir = DataDir::new(directory.path());
        let notes = open_at(&datadir, 4);
        let json = format!(r#"{{"rows":"{}"}}"#, "1".repeat(100_000));
        notes.write(Note::Lists, json.as_bytes()).unwrap();
        assert_eq!(notes.read(Note::Lists).unwrap().unwrap(), json.as_bytes());

        let file = notes.path(Note::Lists);
        fs::write(&file, fs::read_to_string(&file).unwrap().replacen("11", "10", 1)).unwrap();
        assert_eq!(notes.read(Note::Lists).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
