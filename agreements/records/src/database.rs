//! The open database. After any failure, its next use opens it again, which verifies and repairs it.
use crate::{
    DATABASE_FILE, PACK_FILE,
    contents::Contents,
    lock::DirectoryLock,
    tables::{self, describe, guarded, is_damage},
};
use parking_lot::{Mutex, RwLock};
use redb::Error;
use std::{
    io,
    path::{Path, PathBuf},
};

/// What must happen before the database is used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    Nothing,
    Opening,
    /// A commit gives the pages that it copies new checksums, so redb may no longer notice the damage.
    Rebuilding,
}

pub(crate) struct Database {
    directory: PathBuf,
    /// Lock it after the directory, which is locked for everything that changes the file.
    handle: RwLock<Option<redb::Database>>,
    need: Mutex<Need>,
}

impl Database {
    pub(crate) fn open(directory: &Path) -> io::Result<Self> {
        let is_ready = directory.join(DATABASE_FILE).try_exists()? && !directory.join(PACK_FILE).try_exists()?;
        let need = Mutex::new(if is_ready { Need::Opening } else { Need::Rebuilding });
        let database = Self { directory: directory.to_owned(), handle: RwLock::default(), need };
        drop(database.lock()?);
        Ok(database)
    }

    pub(crate) fn read<T>(&self, work: impl FnOnce(&redb::Database) -> Result<T, Error>) -> io::Result<T> {
        if *self.need.lock() != Need::Nothing {
            drop(self.lock()?);
        }
        self.run(work)
    }

    pub(crate) fn write(&self, work: impl FnOnce(&redb::Database) -> Result<(), Error>) -> io::Result<()> {
        let _lock = self.lock()?;
        self.run(work)
    }

    /// Replaces the file with one that has no free pages.
    pub(crate) fn rewrite(&self) -> io::Result<()> {
        let _lock = self.lock()?;
        self.run(|old| tables::create(&self.directory, |insert| tables::visit(old, insert)))?;
        self.require(Need::Opening);
        self.prepare()
    }

    fn run<T>(&self, work: impl FnOnce(&redb::Database) -> Result<T, Error>) -> io::Result<T> {
        let handle = self.handle.read();
        guarded(|| work(handle.as_ref().ok_or(Error::PreviousIo)?)).map_err(|error| {
            self.require(if is_damage(&error) { Need::Rebuilding } else { Need::Opening });
            describe(&self.directory, &error)
        })
    }

    fn require(&self, need: Need) {
        let mut known = self.need.lock();
        *known = need.max(*known);
    }

    /// Excludes other writers and the readers of other processes, and makes the database usable.
    fn lock(&self) -> io::Result<DirectoryLock> {
        let lock = DirectoryLock::exclusive(&self.directory)?;
        self.prepare().map(|()| lock)
    }

    /// Does what is needed. The caller has locked the directory.
    fn prepare(&self) -> io::Result<()> {
        if *self.need.lock() == Need::Nothing {
            return Ok(());
        }
        let mut handle = self.handle.write();
        close(handle.take());

        let open = || guarded(|| Ok(tables::builder().open(self.directory.join(DATABASE_FILE))?));
        let need = *self.need.lock();
        let opened = match (need == Need::Opening).then(open) {
            Some(opened) if !opened.as_ref().is_err_and(is_damage) => opened,
            _ => {
                let contents = Contents::read(&self.directory)?;
                contents.require_complete()?;
                contents.store(&self.directory)?;
                open()
            }
        };
        *handle = Some(opened.map_err(|error| describe(&self.directory, &error))?);
        *self.need.lock() = Need::Nothing;
        Ok(())
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        let _lock = DirectoryLock::exclusive(&self.directory);
        close(self.handle.get_mut().take());
    }
}

/// Closes a database. Every commit is durable, so a failure loses nothing.
fn close(database: Option<redb::Database>) {
    if let Some(database) = database {
        let _ = guarded(|| Ok(database.close()?));
    }
}
