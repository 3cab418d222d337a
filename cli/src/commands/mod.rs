//! The subcommands, one module each. A module defines the command's arguments, runs it and prints the result.
mod abi;
mod address;
pub mod admin;
pub mod agreement;
mod amount;
pub mod backup;
pub mod checkpoint;
mod corrections;
pub mod datadir;
pub mod deploy;
pub mod device;
pub mod devnet;
pub mod explain;
pub mod export;
pub mod founding;
pub mod fund;
pub mod gateway;
pub mod genesis;
pub mod governance;
pub mod import;
pub mod invoke;
pub mod keys;
pub mod mapping;
mod names;
pub mod new_contract;
pub mod node;
mod prepared;
pub mod private;
pub mod readings;
pub mod recovery;
pub mod reference;
pub mod register_abi;
mod roster;
pub mod signer;
pub mod sink;
mod snapshot;
pub mod status;
pub mod tables;
pub mod testnet;
mod text;
pub mod thing;
mod time;
pub mod verify;
mod verify_bill;
mod verify_bundle;

use crate::{CliError, testnet::CONFIG_FILE};
use clap::Args;
use pervade_node::{
    config::{ChainOptions, HistoryOptions, StoreOptions, storage_options},
    datadir::DataDir,
};
use pervade_storage::StorageOptions;
use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};
use text::print_field;

/// The arguments of commands that open a data directory without running a node.
#[derive(Debug, Clone, Default, Args)]
pub struct DataDirArgs {
    /// The chain and the data directory.
    #[command(flatten)]
    pub chain: ChainOptions,
    /// The storage settings.
    #[command(flatten)]
    pub store: StoreOptions,
    /// The history retention settings.
    #[command(flatten)]
    pub history: HistoryOptions,
}

impl DataDirArgs {
    /// Returns the data directory.
    ///
    /// # Errors
    /// Returns an error if `--datadir` is not set, or was written under other rules.
    pub fn datadir(&self) -> Result<DataDir, CliError> {
        let missing =
            || CliError::Setting { setting: "datadir", reason: "is required; specify a data directory".into() };
        Ok(DataDir::checked(self.chain.datadir.as_ref().ok_or_else(missing)?)?)
    }

    /// Returns the data directory for writing. Logs a warning if root is about to write into another user's directory.
    ///
    /// # Errors
    /// Returns the errors of [`Self::datadir`], or an error if it is the directory of a node's settings instead.
    pub fn datadir_to_write(&self) -> Result<DataDir, CliError> {
        let datadir = self.datadir()?;
        // The genesis file beside the settings would make their directory pass for a new data directory.
        if self.chain.chain.is_none() && datadir.root().join(CONFIG_FILE).exists() && !datadir.database().exists() {
            let root = datadir.root().display();
            let reason = format!(
                "{root} has settings but no database; specify the node's data directory, or --chain for a new one"
            );
            return Err(CliError::Setting { setting: "datadir", reason });
        }
        // A directory that does not exist yet will be owned by root.
        let owner = fs::metadata(datadir.root()).map_or(0, |root| root.uid());
        if rustix::process::geteuid().is_root() && owner != 0 {
            tracing::warn!(
                datadir = %datadir.root().display(),
                owner,
                "writing as root into another user's directory; run `chown -R` afterward, or that user's node \
                 cannot open it"
            );
        }
        Ok(datadir)
    }

    /// Returns the database options.
    ///
    /// # Errors
    /// Returns an error if a value is out of range.
    pub fn storage_options(&self) -> Result<StorageOptions, CliError> {
        Ok(storage_options(&self.store.clone().or_defaults(false), &self.history.clone().or_defaults(false))?)
    }
}

/// Creates a file atomically. `write` writes and syncs a temporary file, which is then renamed, so a file with the
/// final name is always complete.
fn write_new<T>(file: &Path, write: impl FnOnce(&Path) -> Result<T, CliError>) -> Result<T, CliError> {
    if file.exists() {
        let exists =
            io::Error::new(io::ErrorKind::AlreadyExists, "the file already exists; delete it or choose another name");
        return Err(CliError::file("write", file)(exists));
    }
    let mut unfinished = file.as_os_str().to_owned();
    unfinished.push(".part");
    let unfinished = PathBuf::from(unfinished);
    let written = write(&unfinished).inspect_err(|_| {
        // Report the write error even if the cleanup fails.
        let _ = fs::remove_file(&unfinished);
    })?;
    pervade_host::fs::persist(&unfinished, file).map_err(CliError::file("write", file))?;
    Ok(written)
}

/// Runs a command's future on a new Tokio runtime.
fn block_on<T>(future: impl Future<Output = T>) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = runtime.map_err(|e| CliError::Stopped { part: "the runtime", reason: e.to_string() })?;
    Ok(run_on(&runtime, future))
}

/// Runs a future behind a trait object. Otherwise the compiler optimizes a copy of it, and of all that it awaits, for
/// each of the three places in which Tokio may poll it.
fn run_on<T>(runtime: &tokio::runtime::Runtime, future: impl Future<Output = T>) -> T {
    let future: std::pin::Pin<Box<dyn Future<Output = T> + '_>> = Box::pin(future);
    runtime.block_on(future)
}
