//! `pervade testnet`: generates the files for a network of validators.
use super::genesis::{BASE_FEE_DEFAULT, base_fee};
use crate::{
    CliError,
    testnet::{CONFIG_FILE, GENESIS_FILE, Testnet, TestnetPlan},
};
use clap::{Args, Subcommand};
use pervade_chainspec::{BaseFeeRule, params};
use pervade_p2p::PORT_DEFAULT;
use std::{
    path::PathBuf,
    time::{SystemTime, UNIX_EPOCH},
};

/// The default block period of a generated network, in milliseconds. It is shorter than the genesis default because
/// these networks are used interactively.
const BLOCK_PERIOD_MS: u64 = 200;
/// The number of validators of a new network.
const VALIDATORS_DEFAULT: usize = 4;
/// The balance of each funded account in ether.
const BALANCE_ETHER: u64 = 10_000;
/// The offset of a node's metrics port from its JSON-RPC port, so that several networks on one machine do not collide.
pub(super) const METRICS_PORT_OFFSET: u16 = 1_000;

/// The subcommands of `pervade testnet`.
#[derive(Debug, Subcommand)]
pub enum TestnetCommand {
    /// Generate the genesis, keys, node settings and a Docker Compose file. For real hosts, see `pervade member init`
    Init(InitArgs),
}

/// Arguments of `pervade testnet init`.
#[derive(Debug, Args)]
pub struct InitArgs {
    /// Output directory, which must not contain a network yet
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// The parameters of the network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// JSON-RPC HTTP port of the first node
    #[arg(long = "http.port", value_name = "PORT", default_value_t = 8545)]
    pub http_port: u16,
    /// For tests: address of a validator in a network namespace; repeat for each validator, in order
    #[arg(long = "host", value_name = "ADDRESS", hide = true)]
    pub hosts: Vec<String>,
    /// For tests: make the well-known accounts the members' admins, as on a devnet
    #[arg(long, hide = true)]
    pub member_accounts: bool,
    /// For tests: balance of each funded account
    #[arg(long, value_name = "ETHER", default_value_t = BALANCE_ETHER, hide = true)]
    pub balance: u64,
}

/// The parameters of a new network.
#[derive(Debug, Clone, Args)]
pub struct NetworkArgs {
    /// Number of validators of a new network [default: 4]
    #[arg(long, value_name = "N")]
    pub validators: Option<usize>,
    /// Name of the member that runs a validator of a new network; repeat for each validator, in order [default: member0,
    /// member1, ...]
    #[arg(long = "member", value_name = "NAME")]
    pub members: Vec<String>,
    /// Let any peer connect to a new network, instead of only the members' nodes
    #[arg(long)]
    pub open: bool,
    /// Chain ID (EIP-155) of a new network
    #[arg(long, value_name = "ID", default_value_t = params::DEV_CHAIN_ID)]
    pub chain_id: u64,
    /// Minimum time between blocks with transactions in a new network, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = BLOCK_PERIOD_MS)]
    pub block_period_ms: u64,
    /// Maximum time between blocks in a new network, in milliseconds; 0 disables empty blocks
    #[arg(long, value_name = "MS", default_value_t = params::EMPTY_BLOCK_PERIOD_MS_DEFAULT)]
    pub empty_block_period_ms: u64,
    /// Block gas limit of a new network
    #[arg(long, value_name = "GAS", default_value_t = params::GAS_LIMIT_DEFAULT)]
    pub gas_limit: u64,
    /// Base fee rule of a new network, in wei per gas: dynamic, dynamic:MINIMUM, fixed:VALUE or zero
    #[arg(long, value_name = "RULE", default_value = BASE_FEE_DEFAULT, value_parser = base_fee)]
    pub base_fee: BaseFeeRule,
    /// Peer-to-peer port of the first node in a new network
    #[arg(long, value_name = "PORT", default_value_t = PORT_DEFAULT)]
    pub port: u16,
}

impl NetworkArgs {
    /// Returns the plan for a network on this machine.
    pub fn plan(&self, http_port: u16) -> TestnetPlan {
        TestnetPlan {
            validators: self.validators.unwrap_or(VALIDATORS_DEFAULT),
            chain_id: self.chain_id,
            block_period_ms: self.block_period_ms,
            empty_block_period_ms: self.empty_block_period_ms,
            gas_limit: self.gas_limit,
            base_fee: self.base_fee,
            balance_ether: BALANCE_ETHER,
            member_accounts: false,
            members: self.members.clone(),
            closed: !self.open,
            hosts: Vec::new(),
            port: self.port,
            http_port,
            metrics_port: http_port.saturating_add(METRICS_PORT_OFFSET),
        }
    }
}

/// Runs `pervade testnet`.
///
/// # Errors
/// Returns an error if the directory already contains a network, the parameters are invalid, or a file cannot be
/// written.
pub fn run(command: TestnetCommand) -> Result<(), CliError> {
    let TestnetCommand::Init(args) = command;
    let mut plan = args.network.plan(args.http_port);
    plan.hosts = args.hosts;
    plan.member_accounts = args.member_accounts;
    plan.balance_ether = args.balance;
    // Port 0 lets the system choose, so no offset applies.
    if args.http_port == 0 {
        plan.metrics_port = 0;
    }
    let testnet = Testnet::create(&args.dir, &plan, unix_time())?;
    println!("chain id   {}", testnet.spec.chain_id());
    println!("genesis    {} ({})", testnet.spec.genesis_hash(), args.dir.join(GENESIS_FILE).display());
    for (index, validator) in testnet.validators.iter().enumerate() {
        let endpoints = plan.endpoints(index);
        println!(
            "node {index:<6}{} at {}:{} ({})",
            validator.account,
            endpoints.host,
            endpoints.port,
            validator.dir.display()
        );
    }
    println!("keys       of each member's admin, voter and treasury in {}", args.dir.join("keys").display());
    println!("Start each node in its directory: pervade node --config {CONFIG_FILE}");
    Ok(())
}

/// Returns the current Unix time in seconds.
pub(super) fn unix_time() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}
