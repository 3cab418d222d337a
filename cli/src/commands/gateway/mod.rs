//! `pervade gateway`: runs a standalone gateway against any node, or tests the connection to a device.
pub(super) mod allowance;
mod list;
mod probe;
mod replace;

pub use allowance::AllowanceArgs;
pub use probe::TryArgs;
pub use replace::ReplaceArgs;

use crate::remote::{Remote, RemoteArgs};
use clap::{ArgGroup, Args, Subcommand};
use pervade_gateway::{
    JOURNAL_MEGABYTES_DEFAULT, Tenant,
    service::{Gateway, Link, NodeDialer, StatusBoard},
};
use pervade_node::{
    NodeError,
    gateway::{bindings, open_journal},
    keys, metrics,
    shutdown::Shutdown,
};
use std::{net::SocketAddr, path::PathBuf, sync::Arc};

/// Arguments of `pervade gateway`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(group = ArgGroup::new("served").args(["allow", "webhooks"]).multiple(true))]
pub struct GatewayArgs {
    /// An optional subcommand. Without one, the gateway runs.
    #[command(subcommand)]
    pub command: Option<GatewayCommand>,
    /// JSON-RPC URL of the node. It must serve the eth and pervade namespaces. Append /KEY to pass an API key
    #[arg(
        long,
        env = "PERVADE_RPC",
        hide_env_values = true,
        value_name = "URL",
        default_value = "http://127.0.0.1:8545"
    )]
    pub rpc: String,
    /// TOML file with the gateway's allowed URLs and credentials
    #[arg(long, env = "PERVADE_GATEWAY", value_name = "FILE", required_unless_present = "served")]
    pub config: Option<PathBuf>,
    /// Additional URL prefixes that the gateway may connect to, such as mqtt://localhost/plant
    #[arg(long, env = "PERVADE_GATEWAY_ALLOW", value_name = "URLS", value_delimiter = ',')]
    pub allow: Vec<String>,
    /// Receive webhooks over HTTP on this address. For HTTPS, use the webhook section of the file instead
    #[arg(long, env = "PERVADE_GATEWAY_WEBHOOKS", value_name = "ADDR:PORT")]
    pub webhooks: Option<SocketAddr>,
    /// Accounts whose things may use --allow and --webhooks, or * for anyone
    #[arg(long, env = "PERVADE_GATEWAY_TENANTS", value_name = "ACCOUNTS", value_delimiter = ',', requires = "served")]
    pub tenants: Vec<Tenant>,
    /// Keystore (version 3) of the gateway's account, by which things and requests refer to it; see `pervade keys new`
    #[arg(long, env = "PERVADE_GATEWAY_KEY", value_name = "FILE", required = true)]
    pub key: Option<PathBuf>,
    /// File whose first line is the keystore password. If unset, prompt for it
    #[arg(long, env = "PERVADE_GATEWAY_PASSWORD", value_name = "FILE")]
    pub password: Option<PathBuf>,
    /// Directory in which device messages are kept until they are on chain. It must survive restarts
    #[arg(long, env = "PERVADE_GATEWAY_JOURNAL_DIR", value_name = "DIR", required = true)]
    pub journal_dir: Option<PathBuf>,
    /// Megabytes of device messages that the journal holds before the gateway stops acknowledging them
    #[arg(
        long,
        env = "PERVADE_GATEWAY_JOURNAL_SIZE",
        value_name = "MB",
        default_value_t = JOURNAL_MEGABYTES_DEFAULT,
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    pub journal_size: u64,
    /// Serve /metrics, /status, /health and /ready on this address
    #[arg(long, env = "PERVADE_METRICS", value_name = "ADDR:PORT")]
    pub metrics: Option<SocketAddr>,
}

/// The subcommands of `pervade gateway`.
#[derive(Debug, Subcommand)]
pub enum GatewayCommand {
    /// Test one exchange with a device without a chain: show the selected form, whether it is allowed, and the response
    Try(TryArgs),
    /// Show the last contact, the backlog and the failing sources of each gateway of a node
    List(RemoteArgs),
    /// As the owner of things, set or show how much a gateway may charge you for the gas of their messages
    Allowance(AllowanceArgs),
    /// As the owner of things, move all of them and your allowance to a gateway's new key
    Replace(ReplaceArgs),
}

/// Runs `pervade gateway` until it receives a signal.
///
/// # Errors
/// Returns an error if a file is invalid, the journal cannot be opened or the metrics address cannot be bound. Requests to an unreachable node are
/// retried.
pub fn run(args: &GatewayArgs) -> Result<(), NodeError> {
    match &args.command {
        Some(GatewayCommand::Try(args)) => super::block_on(probe::run(args))?,
        Some(GatewayCommand::Replace(args)) => super::block_on(replace::run(args))?,
        Some(GatewayCommand::Allowance(args)) => super::block_on(allowance::run(args))?,
        Some(GatewayCommand::List(args)) => super::block_on(list::run(&Remote::new(&args.rpc)))?,
        None => super::block_on(serve(args))?,
    }
}

async fn serve(args: &GatewayArgs) -> Result<(), NodeError> {
    let shutdown = Shutdown::default();
    shutdown.on_signals(crate::exit::force_exit)?;
    let bindings = bindings(args.config.as_deref(), &args.allow, &args.tenants, args.webhooks)?;
    let missing = |setting| NodeError::Setting { setting, reason: "is required".into() };
    let keystore = args.key.as_deref().ok_or_else(|| missing("key"))?;
    let journal_dir = args.journal_dir.as_deref().ok_or_else(|| missing("journal-dir"))?;
    let key = keys::read_keystore(keystore, &keys::read_password(args.password.as_deref())?)?;
    let node = NodeDialer::new(&Vec::from_iter(args.rpc.split(',').map(str::to_owned)), None, &[])
        .map(Link::new)
        .map_err(|error| NodeError::Gateway(Box::new(error)))?;
    let status = StatusBoard::default();
    if let Some(addr) = args.metrics {
        metrics::install();
        let bound = metrics::serve_gateway(addr, status.clone(), shutdown.clone()).await?;
        tracing::info!(metrics = %bound, "metrics server started");
    }
    let journal = open_journal(journal_dir, args.journal_size, key.address()).await?;
    let gateway = Gateway::new(Arc::new(node), bindings, key, journal, status);
    tracing::info!(account = %gateway.account(), rpc = pervade_client::rpc::redact_url(&args.rpc), "gateway started");
    tokio::select! {
        () = shutdown.triggered() => {}
        () = Box::pin(gateway.run()) => {}
    }
    tracing::info!("gateway stopped");
    Ok(())
}
