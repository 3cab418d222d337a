//! Copies a data directory while its node may be running. Each store of the copy is in a state that a kill could leave.
use crate::{NodeError, datadir::DataDir};
use pervade_private_store::Store;
use pervade_records::{DATABASE_FILE, Records};
use pervade_storage::{copy_database, unless_deleted};
use rustix::fs::statvfs;
use std::{
    collections::BTreeMap,
    fs::{self, Metadata},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};
use walkdir::{DirEntry, WalkDir};

/// The most passes over a store whose files change while they are copied.
const PASSES_MAX: usize = 1_000;
/// The space that must stay free after copying, because a full disk would stop a running node.
const SPARE_BYTES: u64 = 256 << 20;

/// The total length of some files.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Size {
    pub(super) bytes: u64,
    /// The part that has other hard links.
    pub(super) linked_bytes: u64,
}

/// Copies all stores into the new directory `copy`, without the node key.
pub(super) fn copy_datadir(original: &DataDir, copy: &DataDir) -> Result<(), NodeError> {
    fs::create_dir(copy.root()).map_err(NodeError::file("create", copy.root()))?;
    check_space(original, copy.root())?;

    // The database comes first, so that the other stores have everything that its blocks refer to.
    fs::create_dir(copy.database()).map_err(NodeError::file("create", copy.database()))?;
    copy_database(&original.database(), &copy.database())?;
    if original.private().exists() {
        Store::backup(&original.private(), &copy.private()).map_err(private_error("copy", &original.private()))?;
    }

    // These stores write their files in place.
    for store in [DataDir::txpool, DataDir::consensus, DataDir::gateway] {
        copy_when_unchanged(&store(original), &store(copy)).map_err(NodeError::file("copy", store(original)))?;
    }
    // The database of agreements comes first, because a record that outgrows it becomes a file.
    let records = Records::database_bytes(&original.agreements());
    // These replace their other files atomically.
    for store in [DataDir::agreements, DataDir::sinks, DataDir::recoveries] {
        let copied = copy_changes(&store(original), &store(copy), &mut BTreeMap::new());
        copied.map_err(NodeError::file("copy", store(original)))?;
    }
    if let Some(bytes) = records.map_err(NodeError::file("read", original.agreements()))? {
        let file = copy.agreements().join(DATABASE_FILE);
        fs::write(&file, bytes).map_err(NodeError::file("write", &file))?;
    }
    for file in original.loose_files() {
        let copied = fs::copy(&file, copy.root().join(file.file_name().unwrap_or_default()));
        unless_deleted(copied).map_err(NodeError::file("copy", &file))?;
    }
    Ok(())
}

/// Returns a closure for `map_err` that wraps an error of the private store.
pub(super) fn private_error(
    action: &'static str,
    directory: &Path,
) -> impl FnOnce(pervade_private_store::Error) -> NodeError {
    let path = directory.to_owned();
    move |error| NodeError::File { action, path, source: io::Error::other(error) }
}

/// Fails unless the file system of `target` has room for the files that cannot be linked.
fn check_space(original: &DataDir, target: &Path) -> Result<(), NodeError> {
    let device = fs::metadata(target).map_err(NodeError::file("read", target))?.dev();
    let mut needed = SPARE_BYTES;
    for store in original.stores().iter().filter(|store| !store.directory.is_empty()) {
        for (file, metadata) in files_below(&original.root().join(store.directory)) {
            let can_link = metadata.dev() == device && file.extension().is_some_and(|extension| extension == "sst");
            if !can_link {
                needed += metadata.len();
            }
        }
    }

    let disk = statvfs(target).map_err(|error| NodeError::file("read", target)(error.into()))?;
    let available = disk.f_bavail.saturating_mul(disk.f_frsize);
    if available < needed {
        let reason = format!(
            "the rehearsal needs {} MiB in {}, which has {} MiB free; free some space, or choose another disk",
            needed >> 20,
            target.display(),
            available >> 20
        );
        return Err(NodeError::Setting { setting: "scratch", reason });
    }
    Ok(())
}

/// Measures the files below a directory.
pub(super) fn size_of_tree(directory: &Path) -> Size {
    let mut size = Size::default();
    for (_, metadata) in files_below(directory) {
        size.bytes += metadata.len();
        if metadata.nlink() > 1 {
            size.linked_bytes += metadata.len();
        }
    }
    size
}

/// Lists the files below a directory for an estimate, without those that vanish or are unreadable.
fn files_below(directory: &Path) -> impl Iterator<Item = (PathBuf, Metadata)> + use<> {
    let entries = WalkDir::new(directory).follow_links(true).into_iter().flatten();
    let files = entries.filter(|entry| entry.file_type().is_file());
    files.filter_map(|entry| Some((entry.path().to_owned(), entry.metadata().ok()?)))
}

/// The properties of a file of which every write changes one.
#[derive(PartialEq, Eq)]
struct Revision {
    inode: u64,
    bytes: u64,
    modified: (i64, i64),
}

impl Revision {
    fn of(file: &Metadata) -> Self {
        Self { inode: file.ino(), bytes: file.len(), modified: (file.mtime(), file.mtime_nsec()) }
    }
}

/// Copies a directory again and again, until a pass finds that no file has changed.
fn copy_when_unchanged(from: &Path, to: &Path) -> io::Result<()> {
    let mut copied = BTreeMap::new();
    for _ in 0..PASSES_MAX {
        if !copy_changes(from, to, &mut copied)? {
            return Ok(());
        }
    }
    Err(io::Error::other("its files change too fast; stop the node, or rehearse on a snapshot of the file system"))
}

/// Brings the copy of a directory up to date, and returns whether anything had changed. `copied` has the revision of
/// each file in the copy.
fn copy_changes(from: &Path, to: &Path, copied: &mut BTreeMap<PathBuf, Revision>) -> io::Result<bool> {
    let mut earlier = std::mem::take(copied);
    let mut has_changed = false;
    // Files precede directories, because a bookmark of agreements should not be newer than their records.
    let is_directory = |entry: &DirEntry| entry.file_type().is_dir();
    for entry in WalkDir::new(from).follow_links(true).sort_by_key(is_directory) {
        let Some(entry) = unless_deleted(entry.map_err(io::Error::from))? else { continue };
        let Some(metadata) = unless_deleted(fs::metadata(entry.path()))? else { continue };
        let target = to.join(entry.path().strip_prefix(from).map_err(io::Error::other)?);
        if metadata.is_dir() && !target.exists() {
            fs::create_dir(&target)?;
        } else if metadata.is_file() {
            let revision = Revision::of(&metadata);
            if earlier.remove(&target).as_ref() != Some(&revision) {
                has_changed = true;
                unless_deleted(fs::copy(entry.path(), &target))?;
            }
            copied.insert(target, revision);
        }
    }
    for deleted in earlier.keys() {
        has_changed = true;
        unless_deleted(fs::remove_file(deleted))?;
    }
    Ok(has_changed)
}
