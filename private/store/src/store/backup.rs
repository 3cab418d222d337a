//! Copies a store that another process may be writing.
//!
//! Between erasures, files only grow, appear atomically, or vanish from the staging directory. Each file is copied
//! before those that it refers to or moves into, so the copy is a state from which [`crate::Store::open`] recovers.
use super::{
    DEFINITIONS_DIRECTORY, FORMAT_FILE, STREAMS_DIRECTORY, files,
    keys::KEYS_DIRECTORY,
    segment::Segment,
    stream::{ANSWERS_FILE, DEVICES_FILE, STAGED_DIRECTORY, TOMBSTONES_FILE},
};
use crate::{Error, error::At};
use std::{fs::File, io, path::Path};

/// A path within a store. The store itself is the directory with the empty path.
#[derive(Debug, Clone, Copy)]
pub enum StoreEntry<'a> {
    /// A directory, which comes before its contents.
    Directory(&'a Path),
    /// A file, which need not exist.
    File(&'a Path),
}

type Visitor<'a> = dyn FnMut(StoreEntry<'_>) -> Result<(), Error> + 'a;

/// Implements [`Store::backup`](super::Store::backup).
pub fn copy_store(from: &Path, to: &Path) -> Result<(), Error> {
    if to.try_exists().at(to)? {
        return Err(Error::Io { path: to.to_owned(), source: io::ErrorKind::AlreadyExists.into() });
    }
    visit_store(from, &mut |entry| match entry {
        StoreEntry::Directory(name) => files::create_directory(&to.join(name)),
        StoreEntry::File(name) => files::copy(&from.join(name), &to.join(name)),
    })
}

/// Implements [`Store::visit_files`](super::Store::visit_files).
pub fn visit_store(root: &Path, visit: &mut Visitor<'_>) -> Result<(), Error> {
    let streams = Path::new(STREAMS_DIRECTORY);
    visit(StoreEntry::Directory(Path::new("")))?;
    visit(StoreEntry::Directory(streams))?;
    files::list(&root.join(streams))?.iter().try_for_each(|name| visit_stream(root, &streams.join(name), visit))?;
    visit_directory(root, Path::new(DEFINITIONS_DIRECTORY), visit)?;
    visit_directory(root, Path::new(KEYS_DIRECTORY), visit)?;
    // The format file comes last, because opening the store rejects a copy without it.
    visit(StoreEntry::File(Path::new(FORMAT_FILE)))
}

fn visit_stream(root: &Path, stream: &Path, visit: &mut Visitor<'_>) -> Result<(), Error> {
    let _lock = files::lock_directory(&root.join(stream), File::lock_shared)?;
    visit(StoreEntry::Directory(stream))?;
    visit(StoreEntry::File(&stream.join(ANSWERS_FILE)))?;
    visit_directory(root, &stream.join(STAGED_DIRECTORY), visit)?;
    for number in files::list(&root.join(stream))?.iter().filter_map(|name| Segment::parse_name(name)) {
        let segment = Segment::new(stream, number);
        visit(StoreEntry::File(&segment.index_path()))?;
        visit(StoreEntry::File(&segment.path))?;
    }
    [DEVICES_FILE, TOMBSTONES_FILE].iter().try_for_each(|name| visit(StoreEntry::File(&stream.join(name))))
}

fn visit_directory(root: &Path, directory: &Path, visit: &mut Visitor<'_>) -> Result<(), Error> {
    visit(StoreEntry::Directory(directory))?;
    files::list(&root.join(directory))?.iter().try_for_each(|name| visit(StoreEntry::File(&directory.join(name))))
}
