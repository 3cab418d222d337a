//! Stores the records of agreements. A record has a name such as `HASH/items`, and is either a row or a file.
//!
//! ```text
//! DIR/records.redb   the small records, each with a checksum
//! DIR/records.pack   the small records of a backup, until the database has taken those that it lacks
//! DIR/NAME           a large record, or any record in the format of release 0.4.0; it hides a row with that name
//! ```
//!
//! # Invariants
//!
//! - A change is durable when its call returns. A change of a row waits for the disk once.
//! - The database is verified when it is opened, and each row when it is read. A damaged database is rebuilt from its
//!   intact rows, and each lost row becomes an empty file. If the lost rows are unknown, the store does not open.
//! - The bytes of a private record that was replaced or removed are in no file after the next [`Records::rewrite`].
//! - Other processes can read the store while one writes it, and never change it.
//!
//! # Non-goals
//!
//! This crate does not know the contents of records. It does not check files, which their readers compare with the
//! hashes on chain. To those readers, an empty file is a damaged record.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod contents;
mod database;
mod files;
mod frame;
mod lock;
mod tables;
#[cfg(test)]
mod tests;

use contents::Contents;
use database::Database;
use files::Files;
use frame::{Frame, ROW_BYTES_MAX};
use lock::DirectoryLock;
use parking_lot::{Mutex, MutexGuard};
use std::{
    collections::BTreeSet,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    io::{self, ErrorKind},
    path::Path,
};

/// The file with the small records.
pub const DATABASE_FILE: &str = "records.redb";
/// The file for the result of [`Records::pack`].
pub const PACK_FILE: &str = "records.pack";
/// The number of locks for writing. A write of a file waits for the disk twice, and those of other agreements rarely
/// wait for it.
const WRITERS: usize = 32;

/// Whether a record may outlast its removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Secrecy {
    /// Its old bytes may stay in the database's free pages. It is compressed.
    Public,
    /// Its old bytes must leave the database's file.
    Private,
}

/// The place of the small records.
enum Rows {
    /// They are files too.
    None,
    Live(Database),
    /// A copy in memory, which cannot be changed.
    Copied(Contents),
}

/// The records in one directory. Each method fails if the disk does, or with an error that names the damaged file.
pub struct Records {
    files: Files,
    rows: Rows,
    /// Each subdirectory has one of these locks, because a record can have only one writer at a time.
    writers: [Mutex<()>; WRITERS],
}

impl Records {
    /// Opens a directory in which every record is a file. The directory is created with the first record.
    pub fn in_files(directory: &Path) -> io::Result<Self> {
        let files = Files::new(directory);
        files.sync_directories()?;
        Ok(Self { files, rows: Rows::None, writers: Default::default() })
    }

    /// Opens a directory that has been [migrated](Self::migrate), repairs its database, and takes in any pack.
    pub fn open(directory: &Path) -> io::Result<Self> {
        let records = Self::in_files(directory)?;
        if let Some(problem) = Self::describe_absence(directory)? {
            return Err(io::Error::new(ErrorKind::InvalidData, problem));
        }
        Ok(Self { rows: Rows::Live(Database::open(directory)?), ..records })
    }

    /// Describes the loss if a migrated directory has neither a database nor a pack. It would otherwise seem empty.
    pub fn describe_absence(directory: &Path) -> io::Result<Option<String>> {
        let database = directory.join(DATABASE_FILE);
        // A pack is removed only after the database exists.
        let exists = directory.join(PACK_FILE).try_exists()? || database.try_exists()?;
        Ok((!exists).then(|| format!("{} is missing; {}", database.display(), contents::UNKNOWN_LOSS_REMEDY)))
    }

    /// Opens a directory of either kind only for reading, as [`Self::open`] would find it. It copies the small records
    /// into memory, and a running node waits for that with its writes.
    pub fn read_only(directory: &Path) -> io::Result<Self> {
        let contents = Contents::read_beside_writer(directory)?;
        Ok(Self { files: Files::new(directory), rows: Rows::Copied(contents), writers: Default::default() })
    }

    /// Moves the small records of a closed directory into its database. `secrecy_of` returns `None` for a file that is
    /// no record. After a crash, it can run again.
    pub fn migrate(directory: &Path, secrecy_of: impl Fn(&str) -> Option<Secrecy>) -> io::Result<()> {
        let files = Files::new(directory);
        let mut contents = Contents::read(directory)?;
        contents.require_complete()?;
        for name in files.all_names()? {
            if let Some(secrecy) = secrecy_of(&name)
                && files.length(&name)?.is_some_and(|length| (1..=ROW_BYTES_MAX as u64).contains(&length))
                && let Some(bytes) = files.read(&name, 0, u64::MAX)?
                && let Some(frame) = Frame::of_record(&name, &bytes, secrecy)
            {
                contents.replace_file(frame);
            }
        }
        contents.store(directory)
    }

    /// Rebuilds the database of a closed and migrated directory from its intact rows, even if the lost ones are unknown.
    pub fn salvage(directory: &Path) -> io::Result<()> {
        let _lock = DirectoryLock::exclusive(directory)?;
        let contents = Contents::read(directory)?;
        let is_intact = contents.problems().is_empty() && Self::describe_absence(directory)?.is_none();
        if is_intact { Ok(()) } else { contents.store(directory) }
    }

    /// Returns the bytes of a directory's database between two commits, if it has one.
    pub fn database_bytes(directory: &Path) -> io::Result<Option<Vec<u8>>> {
        let _lock = DirectoryLock::shared(directory)?;
        Files::new(directory).read(DATABASE_FILE, 0, u64::MAX)
    }

    /// Returns the small records of a directory as the contents of a [`PACK_FILE`], which has nothing of removed ones.
    pub fn pack(directory: &Path) -> io::Result<Vec<u8>> {
        Ok(Contents::read_beside_writer(directory)?.pack())
    }

    /// Describes the damage that [`Self::read_only`] has found, with its remedy.
    pub fn problems(&self) -> Vec<String> {
        if let Rows::Copied(contents) = &self.rows { contents.problems() } else { Vec::new() }
    }

    /// Returns a record, if it exists.
    pub fn get(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        self.read(name, 0, u64::MAX)
    }

    /// Returns up to `length` bytes of a record from `offset` on, if it exists.
    pub fn read(&self, name: &str, offset: u64, length: u64) -> io::Result<Option<Vec<u8>>> {
        let of_row = || {
            let mut bytes = self.row(name)?;
            if let Some(bytes) = &mut bytes {
                bytes.drain(..offset.min(bytes.len() as u64) as usize);
                bytes.truncate(length.min(bytes.len() as u64) as usize);
            }
            Ok(bytes)
        };
        find(|| self.files.read(name, offset, length), of_row)
    }

    /// Returns the length of a record, if it exists.
    pub fn length(&self, name: &str) -> io::Result<Option<u64>> {
        find(|| self.files.length(name), || self.row_length(name))
    }

    /// Returns the names within a subdirectory, or with `""` at the top. They include files that are no records.
    pub fn list(&self, directory: &str) -> io::Result<BTreeSet<String>> {
        let prefix = if directory.is_empty() { String::new() } else { format!("{directory}/") };
        let rows = match &self.rows {
            Rows::None => Vec::new(),
            Rows::Live(database) => database.read(|tables| tables::names(tables, &prefix))?,
            Rows::Copied(contents) => contents.names(&prefix),
        };
        let child = |name: &String| Some(name.strip_prefix(&prefix)?.split('/').next()?.to_owned());
        Ok(rows.iter().filter_map(child).chain(self.files.names_in(directory)?).collect())
    }

    /// Creates or replaces a record.
    pub fn put(&self, name: &str, bytes: &[u8], secrecy: Secrecy) -> io::Result<()> {
        let _writer = self.writer_of(name);
        let Some(database) = self.database()? else { return self.files.write(name, bytes) };

        // A backup that has copied the rows must still find a large record among the files.
        let file_length = self.files.length(name)?;
        let may_be_row = file_length.is_none_or(|length| length <= ROW_BYTES_MAX as u64);
        let Some(frame) = Frame::of_record(name, bytes, secrecy).filter(|_| may_be_row) else {
            self.files.write(name, bytes)?;
            return self.remove_row(name, secrecy);
        };

        if self.row(name)?.as_deref() != Some(bytes) {
            database.write(|tables| tables::change(tables, name, Some(frame), secrecy))?;
        }
        if file_length.is_some() { self.files.remove_durably(&[name.to_owned()]) } else { Ok(()) }
    }

    /// Removes a record, if it exists. A file can return after a power loss.
    pub fn remove(&self, name: &str, secrecy: Secrecy) -> io::Result<()> {
        let _writer = self.writer_of(name);
        self.remove_row(name, secrecy)?;
        self.files.remove(name)
    }

    /// Removes a subdirectory if it has no files.
    pub fn remove_directory(&self, directory: &str) {
        let _writer = self.writer_of(directory);
        self.files.remove_if_empty(directory);
    }

    /// Copies the rows into a new database if the old one may have bytes of private records that were replaced or
    /// removed. Returns whether it has. Writes wait meanwhile.
    pub fn rewrite(&self) -> io::Result<bool> {
        match self.database()? {
            Some(database) if database.read(tables::has_remains)? => database.rewrite().map(|()| true),
            _ => Ok(false),
        }
    }

    /// Returns the database, if there is one, or fails if the store is only for reading.
    fn database(&self) -> io::Result<Option<&Database>> {
        match &self.rows {
            Rows::None => Ok(None),
            Rows::Live(database) => Ok(Some(database)),
            Rows::Copied(_) => {
                Err(io::Error::new(ErrorKind::PermissionDenied, "the records are open only for reading"))
            }
        }
    }

    fn row(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        match &self.rows {
            Rows::None => Ok(None),
            Rows::Live(database) => {
                database.read(|tables| tables::record(tables, name))?.map(|it| it.bytes()).transpose()
            }
            Rows::Copied(contents) => contents.frame(name).map(Frame::bytes).transpose(),
        }
    }

    fn row_length(&self, name: &str) -> io::Result<Option<u64>> {
        match &self.rows {
            Rows::None => Ok(None),
            Rows::Live(database) => database.read(|tables| tables::length(tables, name)),
            Rows::Copied(contents) => Ok(contents.frame(name).map(Frame::record_length)),
        }
    }

    fn remove_row(&self, name: &str, secrecy: Secrecy) -> io::Result<()> {
        match self.database()? {
            Some(database) if self.row_length(name)?.is_some() => {
                database.write(|tables| tables::change(tables, name, None, secrecy))
            }
            _ => Ok(()),
        }
    }

    fn writer_of(&self, name: &str) -> MutexGuard<'_, ()> {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(name.split('/').next());
        self.writers[hash as usize % WRITERS].lock()
    }
}

/// Looks for a record among the files and the rows.
fn find<T>(
    of_file: impl Fn() -> io::Result<Option<T>>,
    of_row: impl FnOnce() -> io::Result<Option<T>>,
) -> io::Result<Option<T>> {
    if let Some(found) = of_file()? {
        return Ok(Some(found));
    }
    // A writer or a repair may just have replaced the row with a file.
    of_row()?.map_or_else(of_file, |found| Ok(Some(found)))
}
