//! Lets other processes copy the database between two commits. redb's own mode for that would sync twice per commit.
use std::{
    fs::File,
    io::{self, ErrorKind},
    path::Path,
};

/// A lock on a directory. It also excludes the other threads of this process.
pub(crate) struct DirectoryLock(File);

impl DirectoryLock {
    pub(crate) fn exclusive(directory: &Path) -> io::Result<Self> {
        Self::take(directory, File::lock)
    }

    /// Returns `None` if the directory does not exist.
    pub(crate) fn shared(directory: &Path) -> io::Result<Option<Self>> {
        match Self::take(directory, File::lock_shared) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            lock => lock.map(Some),
        }
    }

    fn take(directory: &Path, lock: fn(&File) -> io::Result<()>) -> io::Result<Self> {
        let file = File::open(directory)?;
        loop {
            match lock(&file) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                locked => return locked.map(|()| Self(file)),
            }
        }
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Closing the file would leave the lock to a child process that is just being spawned.
        let _ = self.0.unlock();
    }
}
