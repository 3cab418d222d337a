//! Puts a directory into a state that a power loss could have left.
use super::{
    Shim,
    content::surviving_bytes,
    events::{FileEvent, parse_events},
    names::{DirectoryTree, NameLoss, TreeEntry, surviving_names},
};
use eyre::{Context, ContextCompat};
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// The recording of one run of a process. It is created before the process starts and consumed by [`lose_power`].
#[derive(Debug)]
pub struct FileRecording {
    root: PathBuf,
    side: PathBuf,
    before: DirectoryTree,
    sizes: BTreeMap<u64, u64>,
}

impl FileRecording {
    /// Prepares to record changes under `root`, creating it if necessary. Its current contents count as durable. The
    /// records are stored in the directory `side`, which is emptied first.
    ///
    /// # Errors
    /// Returns an error if a directory cannot be read or created.
    pub fn new(root: &Path, side: &Path) -> eyre::Result<Self> {
        fs::create_dir_all(root)?;
        if side.exists() {
            fs::remove_dir_all(side)?;
        }
        fs::create_dir_all(side)?;
        let root = root.canonicalize()?;
        let mut watch = Self {
            side: side.canonicalize()?,
            before: DirectoryTree::new(),
            sizes: BTreeMap::new(),
            root: root.clone(),
        };
        watch.scan(&root)?;
        Ok(watch)
    }

    /// Returns the environment variables for the process. Syncs of paths that match `ignored`, relative to the root,
    /// are not recorded.
    pub fn environment(&self, shim: &Shim, ignored: Option<&str>) -> Vec<(&'static str, OsString)> {
        let mut variables = vec![
            ("LD_PRELOAD", shim.path().into_os_string()),
            ("PERVADE_POWERLOSS_ROOT", self.root.clone().into_os_string()),
            ("PERVADE_POWERLOSS_SIDE", self.side.clone().into_os_string()),
        ];
        variables.extend(ignored.map(|pattern| ("PERVADE_POWERLOSS_IGNORE", OsString::from(pattern))));
        variables
    }

    fn scan(&mut self, path: &Path) -> eyre::Result<()> {
        let metadata = fs::symlink_metadata(path)?;
        if metadata.is_dir() {
            self.before.insert(path.to_owned(), TreeEntry::Directory);
            for entry in fs::read_dir(path)? {
                self.scan(&entry?.path())?;
            }
        } else {
            self.before.insert(path.to_owned(), TreeEntry::File(metadata.ino()));
            self.sizes.insert(metadata.ino(), metadata.len());
        }
        Ok(())
    }
}

/// The changes that a simulated power loss made to the directory.
#[derive(Debug, Default)]
pub struct PowerLossEffects {
    /// One line for each file or directory entry that differs from how the process left it.
    pub lines: Vec<String>,
    /// The number of recorded events.
    pub events: usize,
    /// The number of completed syncs among the events.
    pub syncs: usize,
}

/// Puts the watched directory into a state that a power loss could have left. The process must have exited. The result
/// depends only on the seed and the records.
///
/// # Errors
/// Returns an error if the records contain an unsupported operation, or if a file cannot be read or written.
pub fn lose_power(watch: FileRecording, seed: u64) -> eyre::Result<PowerLossEffects> {
    let rng = &mut StdRng::seed_from_u64(seed);
    let recorded = match fs::read(watch.side.join("events")) {
        // The process was killed before the shim was initialized.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        recorded => recorded.wrap_err("failed to read the shim's records")?,
    };
    let events = parse_events(&recorded)?;
    let syncs = events.iter().filter(|event| matches!(event, FileEvent::SyncEnd { .. })).count();
    let mut corruption = PowerLossEffects { events: events.len(), syncs, ..PowerLossEffects::default() };
    let loss = if rng.random_bool(0.5) { NameLoss::Independent } else { NameLoss::Journaled };
    let tree = surviving_names(&watch.before, &events, loss, rng, &mut corruption.lines);
    let files = files_now(&watch)?;

    let fresh = watch.root.with_extension("after-power-loss");
    for (path, entry) in &tree {
        let target = fresh.join(path.strip_prefix(&watch.root)?);
        match entry {
            TreeEntry::Directory => fs::create_dir_all(&target)?,
            TreeEntry::File(inode) => {
                let source = files.get(inode).wrap_err_with(|| format!("file {inode} of {}", path.display()))?;
                let start_size = watch.sizes.get(inode).copied().unwrap_or(0);
                match surviving_bytes(*inode, fs::read(source)?, start_size, &events, rng) {
                    None => fs::hard_link(source, &target)?,
                    Some((bytes, description)) => {
                        fs::write(&target, bytes)?;
                        corruption.lines.push(format!("{}: {description}", path.display()));
                    }
                }
            }
        }
    }
    fs::remove_dir_all(&watch.root)?;
    fs::rename(&fresh, &watch.root)?;
    fs::remove_dir_all(&watch.side)?;
    Ok(corruption)
}

/// Maps each inode to its current path. Unlinked and replaced files are in the side directory.
fn files_now(watch: &FileRecording) -> io::Result<BTreeMap<u64, PathBuf>> {
    fn add(dir: &Path, files: &mut BTreeMap<u64, PathBuf>) -> io::Result<()> {
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            let metadata = fs::symlink_metadata(&path)?;
            if metadata.is_dir() {
                add(&path, files)?;
            } else {
                files.insert(metadata.ino(), path);
            }
        }
        Ok(())
    }
    let mut files = BTreeMap::new();
    add(&watch.side, &mut files)?;
    add(&watch.root, &mut files)?;
    Ok(files)
}
