//! The records that are files, each at the path that is its name.
use parking_lot::Mutex;
use pervade_host::fs::{parent, replace_with_mode, sync_parent};
use std::{
    collections::BTreeSet,
    fs::{self, DirBuilder, File},
    io::{self, ErrorKind, Read, Seek, SeekFrom},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

pub(crate) struct Files {
    directory: PathBuf,
    /// Held while `directory` is created, so that no one writes into it before it is durable.
    creator: Mutex<()>,
}

impl Files {
    pub(crate) fn new(directory: &Path) -> Self {
        Self { directory: directory.to_owned(), creator: Mutex::default() }
    }

    /// Makes the existing directories durable. A write trusts them, although a crash can have come between creating and
    /// syncing one.
    pub(crate) fn sync_directories(&self) -> io::Result<()> {
        if self.directory.is_dir() {
            sync_parent(&self.directory)?;
            File::open(&self.directory)?.sync_all()?;
        }
        Ok(())
    }

    pub(crate) fn length(&self, name: &str) -> io::Result<Option<u64>> {
        Ok(if_exists(fs::metadata(self.directory.join(name)))?.map(|metadata| metadata.len()))
    }

    /// Returns up to `length` bytes from `offset` on.
    pub(crate) fn read(&self, name: &str, offset: u64, length: u64) -> io::Result<Option<Vec<u8>>> {
        let Some(mut file) = if_exists(File::open(self.directory.join(name)))? else { return Ok(None) };
        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(offset))?;
        file.take(length).read_to_end(&mut bytes).map(|_| Some(bytes))
    }

    /// Returns the names in a subdirectory, which need not exist.
    pub(crate) fn names_in(&self, directory: &str) -> io::Result<Vec<String>> {
        let entries = if_exists(fs::read_dir(self.directory.join(directory)))?.into_iter().flatten();
        entries.map(|entry| entry.map(|it| it.file_name().to_string_lossy().into_owned())).collect()
    }

    /// Returns the names of the files at the top and in the subdirectories.
    pub(crate) fn all_names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for name in self.names_in("")? {
            if self.directory.join(&name).is_dir() {
                names.extend(self.names_in(&name)?.iter().map(|child| format!("{name}/{child}")));
            } else {
                names.push(name);
            }
        }
        Ok(names)
    }

    /// Replaces a file durably. A subdirectory can have only one writer at a time.
    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let creator = self.creator.lock();
        create_directory(&self.directory)?;
        drop(creator);

        let path = self.directory.join(name);
        create_directory(parent(&path))?;
        replace_with_mode(&path, bytes, 0o600)
    }

    pub(crate) fn remove(&self, name: &str) -> io::Result<()> {
        if_exists(fs::remove_file(self.directory.join(name))).map(drop)
    }

    /// Returns whether it has removed the subdirectory.
    pub(crate) fn remove_if_empty(&self, directory: &str) -> bool {
        fs::remove_dir(self.directory.join(directory)).is_ok()
    }

    /// Removes files for good, with the subdirectories that this leaves empty.
    pub(crate) fn remove_durably(&self, names: &[String]) -> io::Result<()> {
        names.iter().try_for_each(|name| self.remove(name))?;
        for directory in BTreeSet::from_iter(names.iter().filter_map(|name| Some(name.rsplit_once('/')?.0))) {
            if !self.remove_if_empty(directory) {
                File::open(self.directory.join(directory))?.sync_all()?;
            }
        }
        File::open(&self.directory)?.sync_all()
    }
}

fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Creates a directory durably, unless it exists.
fn create_directory(directory: &Path) -> io::Result<()> {
    if directory.is_dir() {
        return Ok(());
    }
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    sync_parent(directory).inspect_err(|_| drop(fs::remove_dir(directory)))
}
