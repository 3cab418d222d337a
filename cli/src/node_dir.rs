//! The directory that holds a node's settings and keys.
use crate::CliError;
use clap::Args;
use std::{
    fs::{self, DirBuilder},
    os::unix::fs::{DirBuilderExt, MetadataExt, lchown},
    path::{Path, PathBuf},
};

/// The directories of the packaged systemd service.
const SERVICE_DIR: &str = "/etc/pervade";
const SERVICE_DATA_DIR: &str = "/var/lib/pervade";
/// The name of the shell script that points `pervade` commands at the node.
pub(crate) const CLIENT_FILE: &str = "client.env";

/// The location of a node's settings and keys.
#[derive(Debug, Args)]
pub struct NodeDir {
    /// Directory of the node's settings and keys, in which the node runs
    #[arg(long, value_name = "DIR", default_value = SERVICE_DIR)]
    pub dir: PathBuf,
}

impl NodeDir {
    /// Returns the data directory of the packaged service, if this is the directory of its settings.
    pub(crate) fn service_datadir(&self) -> Option<&'static Path> {
        let is_service = self.dir.canonicalize().is_ok_and(|dir| dir == Path::new(SERVICE_DIR));
        Some(Path::new(SERVICE_DATA_DIR)).filter(|datadir| is_service && datadir.exists())
    }

    /// Returns the likely directory of the settings for a data directory: that of the service, or else its parent.
    pub(crate) fn of_datadir(datadir: &Path) -> Self {
        let is_service = datadir.canonicalize().is_ok_and(|dir| dir == Path::new(SERVICE_DATA_DIR));
        Self { dir: if is_service { Path::new(SERVICE_DIR) } else { pervade_host::fs::parent(datadir) }.to_owned() }
    }

    /// Gives a file that root has created to the node's user: that of the service, or else the owner of the directory.
    pub(crate) fn hand_over(&self, path: &Path) -> Result<(), CliError> {
        // Root's shell runs the client file, so the node's user must not be able to change it.
        if !rustix::process::geteuid().is_root() || path.ends_with(CLIENT_FILE) {
            return Ok(());
        }
        let owner = fs::metadata(self.service_datadir().unwrap_or(&self.dir));
        let changed = owner.and_then(|owner| lchown(path, Some(owner.uid()), Some(owner.gid())));
        changed.map_err(CliError::file("set the owner of", path))
    }

    /// Creates a directory and its parents durably and for the node's user only, unless it exists.
    pub(crate) fn create_dir(&self, path: &Path) -> Result<(), CliError> {
        if path.exists() {
            return Ok(());
        }
        self.create_dir(pervade_host::fs::parent(path))?;
        create_private_dir(path)?;
        if self.dir.exists() { self.hand_over(path) } else { Ok(()) }
    }

    /// Creates or replaces a file in the directory, for the node's user only.
    pub(crate) fn write(&self, name: &str, contents: &[u8]) -> Result<(), CliError> {
        let path = self.dir.join(name);
        pervade_host::fs::replace_with_mode(&path, contents, 0o600).map_err(CliError::file("write", &path))?;
        self.hand_over(&path)
    }
}

/// Creates a new directory durably and for the current user only.
pub(crate) fn create_private_dir(path: &Path) -> Result<(), CliError> {
    let created = DirBuilder::new().mode(0o700).create(path);
    created.and_then(|()| pervade_host::fs::sync_parent(path)).map_err(CliError::file("create", path))
}
