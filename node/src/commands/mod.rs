//! One module a subcommand: reads its arguments, does its work, prints for people.
pub mod admin;
pub mod database;
pub mod db;
pub mod device;
pub mod devnet;
pub mod export;
pub mod gateway;
pub mod genesis;
pub mod governance;
pub mod import;
pub mod keys;
pub mod mapping;
pub mod new_contract;
pub mod node;
pub mod reference;
pub mod signer;
pub mod snapshot;
pub mod status;
pub mod testnet;
pub mod thing;
pub mod verify;

use crate::{
    NodeError,
    cli::{Cli, Command, GenesisCommand},
    config::{ChainOptions, HistoryOptions, StoreOptions, storage_options},
    datadir::DataDir,
    logging,
};
use clap::Args;
use pervade_storage::StorageOptions;
use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// The settings of commands that open a data directory without running a node.
#[derive(Debug, Clone, Default, Args)]
pub struct DataDirArgs {
    /// Chain and data directory.
    #[command(flatten)]
    pub chain: ChainOptions,
    /// How the directory is kept.
    #[command(flatten)]
    pub store: StoreOptions,
    /// How much history is kept.
    #[command(flatten)]
    pub history: HistoryOptions,
}

impl DataDirArgs {
    /// The directory.
    ///
    /// # Errors
    /// None is named.
    pub fn datadir(&self) -> Result<DataDir, NodeError> {
        let missing =
            || NodeError::Setting { setting: "datadir", reason: "is missing: say where the chain is kept".into() };
        self.chain.datadir.clone().map(DataDir::new).ok_or_else(missing)
    }

    /// [`Self::datadir`], to write into it. Who does so as root is told what that means for the node of another user.
    ///
    /// # Errors
    /// As [`Self::datadir`].
    pub fn datadir_to_write(&self) -> Result<DataDir, NodeError> {
        let datadir = self.datadir()?;
        // One that is not there yet will be root's.
        let owner = fs::metadata(datadir.root()).map_or(0, |root| root.uid());
        if rustix::process::geteuid().is_root() && owner != 0 {
            tracing::warn!(
                datadir = %datadir.root().display(),
                owner,
                "root writes into another user's directory: give all in it back with `chown -R`, or that user's node cannot open it"
            );
        }
        Ok(datadir)
    }

    /// Options of its database.
    ///
    /// # Errors
    /// A value out of range.
    pub fn storage_options(&self) -> Result<StorageOptions, NodeError> {
        storage_options(&self.store.clone().or_defaults(false), &self.history.clone().or_defaults(false))
    }
}

/// Runs what the command line says.
///
/// # Errors
/// The command's own.
pub fn run(cli: Cli) -> Result<(), NodeError> {
    let verbosity = cli.verbosity();
    let log = cli.log.clone();
    if let Command::Node(args) = cli.command {
        return node::run(*args, log, verbosity);
    }
    logging::init(&log.or_defaults(false), verbosity.unwrap_or(3))?;
    match cli.command {
        Command::Node(_) => Ok(()),
        Command::Devnet(args) => devnet::run(&args),
        Command::Gateway(args) => gateway::run(&args),
        Command::Signer(args) => signer::run(&args),
        Command::Testnet(command) => testnet::run(command),
        Command::Status(args) => status::run(&args),
        Command::Verify(args) => verify::run(&args),
        Command::Import(args) => import::run(&args),
        Command::Export(args) => export::run(&args),
        Command::Snapshot(command) => snapshot::run(&command),
        Command::Genesis(GenesisCommand::New(args)) => genesis::new(args),
        Command::Genesis(GenesisCommand::Check(args)) => genesis::check(args),
        Command::Admin(command) => admin::run(command),
        Command::Governance(command) => governance::run(command),
        Command::Keys(command) => keys::run(command),
        Command::Db(command) => db::run(&command),
        Command::Database(command) => database::run(&command),
        Command::Device(command) => device::run(command),
        Command::Mapping(command) => mapping::run(command),
        Command::Completions(args) => reference::completions(&args),
        Command::Man(args) => reference::man(&args),
        Command::Thing(command) => thing::run(command),
        Command::Fleet(command) => thing::fleet::run(command),
        Command::NewContract(args) => new_contract::run(&args),
    }
}

/// Makes a new file. `write` writes and syncs it under another name: one of its own name is whole, whatever ends the process.
fn write_new<T>(file: &Path, write: impl FnOnce(&Path) -> Result<T, NodeError>) -> Result<T, NodeError> {
    if file.exists() {
        return Err(NodeError::file("write", file)(io::ErrorKind::AlreadyExists.into()));
    }
    let mut unfinished = file.as_os_str().to_owned();
    unfinished.push(".part");
    let unfinished = PathBuf::from(unfinished);
    let written = write(&unfinished).inspect_err(|_| {
        // Whatever becomes of it, the error is the one to tell.
        let _ = fs::remove_file(&unfinished);
    })?;
    fs::rename(&unfinished, file).map_err(NodeError::file("write", file))?;
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(folder).and_then(|folder| folder.sync_all()).map_err(NodeError::file("write", file))?;
    Ok(written)
}

/// A line for people: a step that was taken, or something that is so.
fn say(what: &str, which: &str) {
    println!("{what:<11}{which}");
}

/// Runs a command's future on a runtime of its own.
fn block_on<T>(future: impl Future<Output = T>) -> Result<T, NodeError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = runtime.map_err(|e| NodeError::Stopped { part: "the runtime", reason: e.to_string() })?;
    Ok(runtime.block_on(future))
}
