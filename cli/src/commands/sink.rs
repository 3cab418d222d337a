//! `pervade sink`: runs a sink next to a node, or makes a node forget one.
use crate::{
    CliError,
    remote::{Remote, RemoteArgs},
};
use clap::{Args, Subcommand};
use pervade_node::shutdown::Shutdown;
use pervade_rpc_types::{ARCHIVE_SINK, SinkReport, SinkStatus};
use pervade_sinks::{Sink, SinkConfig, SinkError};
use serde_json::json;
use std::{sync::Arc, time::Duration};

/// The timeout for one page of events.
pub(super) const PAGE_TIMEOUT: Duration = Duration::from_secs(60);
/// The time without a report after which the status mentions it, in seconds.
const SILENT_SECONDS_MAX: u64 = 60;

/// The subcommands of `pervade sink`.
#[derive(Debug, Subcommand)]
pub enum SinkCommand {
    /// Deliver events to PostgreSQL, Kafka or a webhook, in order, and retry until they are accepted
    Run(Box<RunArgs>),
    /// Make a node forget a sink that has been shut down for good, so that it no longer holds blocks or raises alerts
    Forget(ForgetArgs),
}

/// Arguments of `pervade sink run`.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// The node to read from.
    #[command(flatten)]
    pub remote: RemoteArgs,
    /// Exit after the events up to the current head, or at the first error
    #[arg(long)]
    pub once: bool,
    /// The target and the filter.
    #[command(flatten)]
    pub sink: SinkConfig,
}

/// Arguments of `pervade sink forget`.
#[derive(Debug, Args)]
pub struct ForgetArgs {
    /// Name of the sink, as `pervade status` shows it
    pub name: String,
    /// The node.
    #[command(flatten)]
    pub remote: RemoteArgs,
}

/// Runs a subcommand of `pervade sink`.
///
/// # Errors
/// Returns an error if a setting is invalid. With `--once`, it also returns the first error of the delivery.
pub fn run(command: SinkCommand) -> Result<(), CliError> {
    match command {
        SinkCommand::Run(args) => super::block_on(deliver(*args))?,
        SinkCommand::Forget(ForgetArgs { name, remote }) => {
            let method = if name == ARCHIVE_SINK { "pervade_submitArchiveStatus" } else { "pervade_submitSinkStatus" };
            let report = SinkReport { name, forget: true, ..SinkReport::default() };
            let node = Remote::new(remote.rpc);
            super::block_on(node.call::<bool>(method, json!([report])))?.map(drop)
        }
    }
}

async fn deliver(args: RunArgs) -> Result<(), CliError> {
    let node = Arc::new(Remote::new(args.remote.rpc).client(PAGE_TIMEOUT)?);
    let sink = Sink::new(args.sink, None).map_err(sink_error)?;
    if args.once {
        return sink.catch_up(node).await.map_err(sink_error);
    }
    let shutdown = Shutdown::default();
    shutdown.on_signals(crate::exit::force_exit)?;
    tokio::select! {
        () = shutdown.triggered() => {}
        () = sink.run(node) => {}
    }
    tracing::info!("sink stopped");
    Ok(())
}

pub(super) fn sink_error(error: SinkError) -> CliError {
    CliError::Call { reason: error.to_string() }
}

/// Formats a sink for `pervade status`.
pub(super) fn describe(sink: &SinkStatus) -> String {
    let mut notes = vec![match sink.next_block {
        Some(_) => format!("{} blocks ({} s) behind", sink.lag_blocks, sink.lag_seconds),
        None => "not started".to_owned(),
    }];
    notes.extend(sink.problem.map(|problem| format!("FAILING: {}; see the sink's log", problem.describe())));
    if sink.name.ends_with("-omitted") {
        notes.push("deliver these events again with --from-block, then delete the file CURSOR.omitted".to_owned());
    }
    if sink.silent_seconds > SILENT_SECONDS_MAX {
        notes.push(format!("no report for {} s", sink.silent_seconds));
    }
    format!("{}  {}", sink.name, notes.join(", "))
}
