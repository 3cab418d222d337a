//! `pervade private`: manages the readers, triggers, erasures and backups of private streams.
mod access;
mod erasure;
mod pinned_key;
mod readers;
mod status;
pub(super) mod terms;
mod triggers;

pub(super) use access::{Members, check_chain, node_status, stream_on_chain};
pub(super) use pinned_key::check_pinned_keys;
pub(super) use readers::set_reader;

use super::{
    admin::{self, SocketArgs},
    print_field,
};
use crate::remote::{Remote, RemoteArgs};
use access::StreamAccess;
use clap::{Args, Subcommand};
use pervade_node::NodeError;
use pervade_rpc_types::PrivateBackup;
use serde_json::json;
use std::{
    io::{self, IsTerminal},
    path::PathBuf,
    time::{Duration, UNIX_EPOCH},
};

/// The maximum time to wait for a backup.
const BACKUP_TIME_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The subcommands of `pervade private`. `pervade thing add --private` and `pervade fleet add --private` create streams.
#[derive(Debug, Subcommand)]
pub enum PrivateCommand {
    /// Show the streams that the node's member owns or reads, and whether the node has all of their batches
    Status(RemoteArgs),
    /// Print the tag by which contracts and the chain know a device
    Tag(TagArgs),
    /// Add, remove and list the members that may read a stream
    #[command(subcommand)]
    Reader(readers::ReaderCommand),
    /// List the triggers that are open or waiting for approval, with their terms
    Triggers(triggers::TriggersArgs),
    /// As a stream's owner, review a contract's trigger and approve it
    Approve(triggers::TriggerArgs),
    /// Establish a trigger's outcome by making the fewest necessary readings public, permanently
    Prove(triggers::TriggerArgs),
    /// As a stream's owner, erase the readings of a device or of the whole stream from the nodes of all readers
    Erase(erasure::EraseArgs),
    /// As a stream's owner, have readings erased automatically after a number of days
    Retention(erasure::RetentionArgs),
    /// Copy the private store of a running node to a new directory on its machine
    Backup(BackupArgs),
}

/// Arguments of `pervade private tag`.
#[derive(Debug, Args)]
pub struct TagArgs {
    /// ID of the private thing or fleet, or its 0x-prefixed on-chain identifier
    #[arg(value_name = "STREAM")]
    pub stream: String,
    /// Full ID of a device of the fleet. Without it, the stream's identifier is printed, which is a single thing's tag
    #[arg(value_name = "DEVICE")]
    pub device: Option<String>,
    /// A node of the owner or of a reader.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Arguments of `pervade private backup`.
#[derive(Debug, Args)]
pub struct BackupArgs {
    /// Directory for the copy. It must not exist yet, and the node's user must be able to create it
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// The node's IPC socket.
    #[command(flatten)]
    pub socket: SocketArgs,
}

/// Runs `pervade private`.
///
/// # Errors
/// Returns an error if the node does not grant the role `private`, or if the chain rejects a transaction.
pub fn run(command: &PrivateCommand) -> Result<(), NodeError> {
    match command {
        PrivateCommand::Status(args) => super::block_on(status::run(&Remote::new(&args.rpc)))?,
        PrivateCommand::Tag(args) => super::block_on(tag(args))?,
        PrivateCommand::Reader(command) => super::block_on(readers::run(command))?,
        PrivateCommand::Triggers(args) => super::block_on(triggers::list(args))?,
        PrivateCommand::Approve(args) => super::block_on(triggers::approve(args))?,
        PrivateCommand::Prove(args) => super::block_on(triggers::prove(args))?,
        PrivateCommand::Erase(args) => super::block_on(erasure::erase(args))?,
        PrivateCommand::Retention(args) => super::block_on(erasure::set_retention(args))?,
        PrivateCommand::Backup(args) => backup(args),
    }
}

async fn tag(args: &TagArgs) -> Result<(), NodeError> {
    let node = Remote::new(&args.remote.rpc);
    let stream = StreamAccess::find(&node, &args.stream).await?;
    let tag = stream.device(&node, args.device.as_deref()).await?;
    println!("{}", if tag.is_zero() { stream.identifier } else { tag });
    Ok(())
}

fn backup(args: &BackupArgs) -> Result<(), NodeError> {
    // The node has another working directory.
    let directory = std::path::absolute(&args.directory).map_err(NodeError::file("create", &args.directory))?;
    let directory = directory.display().to_string();
    let (socket, params) = (args.socket.path(), json!([directory]));
    let backup: PrivateBackup = admin::call_within(&socket, "admin_backupPrivateStore", params, BACKUP_TIME_MAX)?;
    print_field("backup", &format!("{} bytes in {directory}", backup.bytes));
    print_field("warning", "the copy is not encrypted, and later erasures do not reach it");
    Ok(())
}

/// Asks the user to confirm a step that cannot be undone, unless `--yes` was given.
pub(super) fn confirm(question: &str, is_confirmed: bool) -> Result<(), NodeError> {
    if is_confirmed {
        return Ok(());
    }
    if !io::stdin().is_terminal() {
        let reason = "is required without a terminal; review the output above, and repeat the command with it".into();
        return Err(NodeError::Setting { setting: "yes", reason });
    }
    eprint!("{question} [y/N] ");
    let mut reply = String::new();
    io::stdin().read_line(&mut reply).map_err(NodeError::file("read", "standard input"))?;
    match reply.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(NodeError::Call { reason: "canceled".into() }),
    }
}

/// Returns the current time in Unix seconds.
pub(super) fn now() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

/// Formats a time in Unix seconds.
pub(super) fn format_time(time: u64) -> String {
    let text = pervade_semantics::write_rfc3339(time.saturating_mul(1_000)).replace('T', " ");
    format!("{} UTC", text.split(['.', 'Z']).next().unwrap_or_default())
}
