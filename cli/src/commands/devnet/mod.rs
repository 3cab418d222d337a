//! `pervade devnet`: runs a local network with one process per validator.
//!
//! ```text
//! devnet ──stdin──► node0, node1, ...     a node stops when its standard input closes, so none outlives this process
//!    ▲                 │ stderr ──► DIR/nodeI/node.log
//!    └── JSON-RPC ◄────┘ pervade_nodeStatus, for the status line
//! ```
mod child;
mod display;
mod gateway;

use super::testnet::{METRICS_PORT_OFFSET, NetworkArgs, unix_time};
use crate::{
    CliError,
    node_dir::{CLIENT_FILE, NodeDir},
    testnet::{DATA_DIR, FUNDED_ACCOUNTS, GENESIS_FILE, Testnet, TestnetPlan, member_keystore, validator_dir},
};
use alloy_primitives::hex;
use child::Validator;
use clap::Args;
use display::StatusDisplay;
use gateway::DevnetGatewayArgs;
use pervade_files::{FileKind, read_text};
use pervade_node::{
    datadir::DataDir,
    dev::{MNEMONIC, mnemonic_accounts},
    shutdown::Shutdown,
};
use std::{
    fmt::Write,
    fs::{File, TryLockError},
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::interval;

/// The interval at which the validators are supervised and queried.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Arguments of `pervade devnet`.
#[derive(Debug, Args)]
pub struct DevnetArgs {
    /// Directory of the network. It is created on the first run and reused afterward
    #[arg(long, value_name = "DIR", default_value = "devnet")]
    pub dir: PathBuf,
    /// JSON-RPC port (HTTP and WebSocket) of the first validator. The others use the following ports
    #[arg(long = "http.port", value_name = "PORT", default_value_t = 8545)]
    pub http_port: u16,
    /// Port of the first validator's metrics and health probes. The others use the following ports [default:
    /// --http.port plus 1000]
    #[arg(long = "metrics.port", value_name = "PORT")]
    pub metrics_port: Option<u16>,
    /// The parameters of a new network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The gateway, if there is one.
    #[command(flatten)]
    pub gateway: DevnetGatewayArgs,
}

impl DevnetArgs {
    fn first_metrics_port(&self) -> u16 {
        self.metrics_port.unwrap_or(self.http_port.saturating_add(METRICS_PORT_OFFSET))
    }
}

/// Runs `pervade devnet` until it receives a signal.
///
/// # Errors
/// Returns an error if the directory contains a different network or a validator fails to start.
pub fn run(args: &DevnetArgs) -> Result<(), CliError> {
    super::block_on(serve(args))?
}

async fn serve(args: &DevnetArgs) -> Result<(), CliError> {
    let shutdown = Shutdown::default();
    shutdown.on_signals(crate::exit::force_exit)?;
    let testnet = open(args)?;
    // The lock is held until this process exits.
    let _lock = lock(args)?;
    let mut validators = Vec::new();
    let mut gateway = args.gateway.node_arguments(&testnet)?;
    let accounts = mnemonic_accounts(FUNDED_ACCOUNTS)?;
    for (index, (port, validator)) in (args.http_port..).zip(&testnet.validators).enumerate() {
        update_client_file(&validator.dir, port)?;
        let mut arguments = std::mem::take(&mut gateway);
        arguments.push(format!("--metrics=127.0.0.1:{}", usize::from(args.first_metrics_port()) + index));
        // The members of a network from `testnet init` have no development accounts.
        let member = accounts.get(index).and_then(|account| testnet.spec.pervade()?.members.id_of(account.address()));
        arguments.extend(member.map(|_| format!("--dev.unlock={index}")));
        validators.push(Validator::start(validator.dir.clone(), port, arguments)?);
    }
    if args.gateway.allows_http() {
        println!("waiting until the first validator's gateway is the chain's gateway");
        tokio::select! {
            () = shutdown.triggered() => {}
            result = elect_gateway(&testnet, &mut validators) => result?,
        }
    }
    println!("{}", banner(&testnet, args)?);
    let result = watch(&mut validators, &shutdown).await;
    for validator in &mut validators {
        validator.request_stop();
    }
    for validator in &mut validators {
        validator.wait_for_stop().await;
    }
    println!("stopped; run the same command again to resume the chain in {}", args.dir.display());
    result
}

/// Points a validator's `client.env`, if it has one, at the port of this run.
fn update_client_file(dir: &Path, port: u16) -> Result<(), CliError> {
    const ORIGIN: &str = "//127.0.0.1:";
    let script = read_text(dir.join(CLIENT_FILE), FileKind::SECRET).unwrap_or_default();
    let Some((start, rest)) = script.split_once(ORIGIN) else { return Ok(()) };
    let rest = rest.trim_start_matches(|character: char| character.is_ascii_digit());
    let updated = format!("{start}{ORIGIN}{port}{rest}");
    if updated == script {
        return Ok(());
    }
    NodeDir { dir: dir.to_owned() }.write(CLIENT_FILE, updated.as_bytes())
}

/// Waits for the validators, and has them vote for the gateway. It fails only if a validator does, because the network
/// is useful without that vote.
async fn elect_gateway(testnet: &Testnet, validators: &mut [Validator]) -> Result<(), CliError> {
    let mut ticker = interval(POLL_INTERVAL);
    for validator in validators.iter_mut() {
        while validator.remote.now().await.is_err() {
            validator.supervise()?;
            ticker.tick().await;
        }
    }
    if let Some(first) = validators.first()
        && let Err(error) = gateway::elect(testnet, &first.remote).await
    {
        println!("cannot vote for the gateway: {error}; run `pervade governance propose gateway` yourself");
    }
    Ok(())
}

/// Locks the directory so that no other process runs the same validators.
fn lock(args: &DevnetArgs) -> Result<File, CliError> {
    let path = args.dir.join(GENESIS_FILE);
    let file = File::open(&path).map_err(CliError::file("open", &path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => {
            let reason = format!(
                "another `pervade devnet` is running in {}: stop it, or choose another --dir, --http.port and \
                 --port",
                args.dir.display()
            );
            Err(CliError::Setting { setting: "dir", reason })
        }
        Err(TryLockError::Error(source)) => Err(CliError::File { action: "lock", path, source }),
    }
}

/// Opens the network in the directory, or creates it.
fn open(args: &DevnetArgs) -> Result<Testnet, CliError> {
    // The validators check their own data, but only after this process has opened their log files.
    let datadirs = (0..usize::MAX).map(|index| validator_dir(&args.dir, index));
    let datadirs = datadirs.take_while(|dir| dir.exists()).map(|dir| dir.join(DATA_DIR));
    for dir in datadirs.chain([args.dir.clone()]) {
        DataDir::checked(dir).map_err(|error| CliError::Setting {
            setting: "dir",
            reason: format!("{error}. For a new network, move {} away or choose another directory", args.dir.display()),
        })?;
    }
    let Some(testnet) = Testnet::open(&args.dir)? else {
        let plan = TestnetPlan {
            member_accounts: true,
            metrics_port: args.first_metrics_port(),
            ..args.network.plan(args.http_port)
        };
        check_ports(args, plan.validators)?;
        return Testnet::create(&args.dir, &plan, unix_time());
    };

    let has = testnet.validators.len();
    if let Some(requested) = args.network.validators.filter(|requested| *requested != has) {
        let reason = format!("{requested} requested, but the network in {} has {has}", args.dir.display());
        return Err(CliError::Setting { setting: "validators", reason });
    }
    check_ports(args, has)?;
    Ok(testnet)
}

/// Checks that each validator gets its ports.
fn check_ports(args: &DevnetArgs, validators: usize) -> Result<(), CliError> {
    for (setting, port) in [("http.port", args.http_port), ("metrics.port", args.first_metrics_port())] {
        if validators > usize::from(u16::MAX - port) {
            let reason = format!("{port} leaves no ports for {validators} validators");
            return Err(CliError::Setting { setting, reason });
        }
    }
    Ok(())
}

/// Supervises the validators until shutdown, or until one keeps failing.
async fn watch(validators: &mut [Validator], shutdown: &Shutdown) -> Result<(), CliError> {
    let mut display = StatusDisplay::new();
    let mut ticker = interval(POLL_INTERVAL);
    loop {
        tokio::select! {
            () = shutdown.triggered() => break,
            _ = ticker.tick() => {}
        }
        for validator in validators.iter_mut() {
            if let Some(message) = validator.supervise()? {
                display.print(&message);
            }
        }
        let statuses = tokio::select! {
            () = shutdown.triggered() => break,
            statuses = display::query_all(validators) => statuses,
        };
        display.show(&statuses);
    }
    display.finish();
    Ok(())
}

/// Returns the startup banner. The private keys in it are public, like the mnemonic.
fn banner(testnet: &Testnet, args: &DevnetArgs) -> Result<String, CliError> {
    let mut text = format!("\nExplorer: http://127.0.0.1:{}\n", args.http_port);
    // Writing to a string cannot fail.
    let _ = writeln!(text, "\nFunded accounts and private keys (chain ID {}):", testnet.spec.chain_id());
    for account in mnemonic_accounts(FUNDED_ACCOUNTS)? {
        let _ = writeln!(text, "  {}  0x{}", account.address(), hex::encode(account.to_bytes()));
    }
    let _ = writeln!(text, "\nMnemonic:  {MNEMONIC}\n\nMembers (name, account, keystore for --key):");
    for member in testnet.spec.pervade().into_iter().flat_map(|pervade| pervade.members.iter()) {
        let keystore = member_keystore(&args.dir, &member.name);
        if keystore.exists() {
            let _ = writeln!(text, "  {:<12}  {}  {}", member.name, member.admin, keystore.display());
        }
    }
    let _ = writeln!(text, "\nValidators (HTTP and WebSocket URL, account, log file):");
    for (port, validator) in (args.http_port..).zip(&testnet.validators) {
        let account = validator.account;
        let log = validator.dir.join(child::LOG_FILE);
        let _ = writeln!(text, "  http://127.0.0.1:{port}  {account}  {}", log.display());
    }
    let _ = writeln!(text, "\nMetrics of the first validator: http://127.0.0.1:{}/metrics", args.first_metrics_port());
    let _ = writeln!(text, "\nOpen a validator's URL in a browser to act as its member.");
    if pervade_host::IS_DEVELOPMENT_BUILD {
        let _ = writeln!(text, "\n{}", pervade_host::DEVELOPMENT_BUILD_NOTICE);
    }
    Ok(text)
}
