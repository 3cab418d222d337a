//! The commands scenario. A contract opens lockers while its gateways are killed at random. No locker may be opened
//! twice.
use super::{AccountClient, GatewayProcess, HttpService, SimulatedDevice, allow, gateway_key, testbed::ether};
use crate::harness::{NodeOptions, RunningNode, dev_account};
use alloy_primitives::{Address, U256};
use eyre::{bail, ensure};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IThings, Rules};
use rand::{Rng, SeedableRng, rngs::StdRng};
use serde_json::json;
use std::{
    fmt,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    time::{Duration, Instant},
};

const GATEWAYS: u32 = 3;
/// The number of lockers that one transaction requests.
const LOCKERS_PER_TRANSACTION: u64 = 10;
const POLL: Duration = Duration::from_millis(50);
/// The delay between opening a locker and responding, during which a gateway can be killed.
const RESPONSE_DELAY: Duration = Duration::from_millis(200);
/// The deposit for all callbacks, in ether.
const FUNDS: u64 = 100;

alloy_sol_types::sol! {
    /// The functions of `Lockers.sol` that the scenario calls.
    contract ILockers {
        function open(bytes32 wall, uint256 first, uint256 count) external;
        function done() external view returns (uint256);
        function failed() external view returns (uint256);
    }
}

/// The options of the commands scenario.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct CommandOptions {
    /// Number of commands
    #[arg(long, default_value_t = 1_000)]
    pub count: u64,
    /// Average time between two kills, in milliseconds
    #[arg(long, default_value_t = 2_000)]
    pub every_ms: u64,
    /// Seed that decides which gateway is killed and when
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Timeout for the whole run, in seconds
    #[arg(long, default_value_t = 1_800)]
    pub seconds: u64,
}

/// The results of the commands scenario.
#[derive(Debug, Clone, Copy)]
pub struct CommandReport {
    /// The number of commands that the contract sent.
    pub commands: u64,
    /// The number of callbacks with a gateway's signed confirmation that the command was executed.
    pub receipts: u64,
    /// The number of callbacks that reported a failure or an expiry.
    pub failures: u64,
    /// The number of lockers that were opened, each exactly once.
    pub opened: u64,
    /// The number of times that the device received a command that it had already executed.
    pub repeated: u64,
    /// The number of times that a gateway was killed.
    pub kills: u64,
    /// The duration of the run.
    pub elapsed: Duration,
}

impl fmt::Display for CommandReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| commands | receipts | failures | opened | retries | kills | time |")?;
        writeln!(f, "|---|---|---|---|---|---|---|")?;
        let Self { commands, receipts, failures, opened, repeated, kills, elapsed } = self;
        let seconds = elapsed.as_secs_f64();
        write!(f, "| {commands} | {receipts} | {failures} | {opened} | {repeated} | {kills} | {seconds:.0} s |")
    }
}

/// Runs the commands scenario with three gateways.
///
/// # Errors
/// Returns an error if a locker was opened twice, if a receipt exists for a locker that was not opened, or if a command
/// has no outcome before the timeout.
pub async fn command_once(dir: &Path, options: CommandOptions) -> eyre::Result<CommandReport> {
    println!("seed {}", options.seed);
    let device = HttpService::start(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), "opened").await?;
    device.state.lock().delay = RESPONSE_DELAY;
    let node = NodeOptions::dev(&dir.join("node")).arg("--dev.period").arg("200ms");
    let node = RunningNode::start(&node.arg("--dev.gaslimit").arg("200000000")).await?;
    let config = allow("http", "lockers.test", "127.0.0.1", device.address.port()) + &super::large_budget();
    let mut gateways = Vec::new();
    for index in 0..GATEWAYS {
        let home = dir.join(format!("gateway{index}"));
        gateways.push(GatewayProcess::start(&home, index, node.rpc.url(), &config).await?);
    }
    let mut owner = AccountClient::new(node.rpc.url(), dev_account(0)).await?;
    let lockers = owner.deploy(include_str!("../../contracts/Lockers.hex"), Vec::new(), U256::ZERO).await?;
    owner.call(THINGS_ADDRESS, &IThings::fundCall { account: lockers }, ether(FUNDS)).await?;

    let started = Instant::now();
    let mut kills = 0;
    let sending = async {
        send_commands(&mut owner, lockers, device.address.port(), options.count).await?;
        wait_for_outcomes(&owner, lockers, options, started).await
    };
    let (receipts, failures) = tokio::select! {
        done = sending => done?,
        failed = kill_at_random(&mut gateways, options, &mut kills) => return Err(failed),
    };
    let elapsed = started.elapsed();
    let state = device.state.lock();
    let twice: Vec<_> = state.executed.iter().filter(|(_, times)| **times > 1).collect();
    ensure!(twice.is_empty(), "commands were executed more than once, with different idempotency keys: {twice:?}");
    let (keys, opened) = (state.keys.len() as u64, state.executed.len() as u64);
    ensure!(keys == opened, "{keys} keys opened {opened} lockers");
    ensure!(receipts <= opened && opened <= options.count, "{receipts} receipts for {opened} opened lockers");
    ensure!(receipts + failures == options.count, "{receipts} receipts and {failures} failures");
    let repeated = state.keys.values().sum::<u64>() - keys;
    Ok(CommandReport { commands: options.count, receipts, failures, opened, repeated, kills, elapsed })
}

/// Makes the contract open all lockers. They are spread over several things, because each thing has a limit on open
/// requests.
async fn send_commands(owner: &mut AccountClient, lockers: Address, port: u16, count: u64) -> eyre::Result<()> {
    let accounts: Vec<_> = (0..GATEWAYS).map(|index| gateway_key(index).address()).collect();
    let mut sent = 0;
    while sent < count {
        let wall = SimulatedDevice::new(owner, &format!("wall-{sent}"));
        let href = format!("http://lockers.test:{port}/{sent}/open");
        let affordances = json!({ "actions": { "open": { "forms": [{ "href": href }] } } });
        wall.register(owner, &affordances, &accounts).await?;
        wall.grant(owner, lockers).await?;
        // One account may use half of a thing's limit on open requests.
        let wall_size = (count - sent).min(Rules::LATEST.limits.thing_requests_max / 2);
        for first in (0..wall_size).step_by(LOCKERS_PER_TRANSACTION as usize) {
            let count = U256::from(LOCKERS_PER_TRANSACTION.min(wall_size - first));
            let open = ILockers::openCall { wall: wall.id(), first: U256::from(first), count };
            owner.call(lockers, &open, U256::ZERO).await?;
        }
        sent += wall_size;
    }
    Ok(())
}

/// Waits until every command has succeeded or failed, and returns both counts.
async fn wait_for_outcomes(
    owner: &AccountClient,
    lockers: Address,
    options: CommandOptions,
    started: Instant,
) -> eyre::Result<(u64, u64)> {
    loop {
        let done: u64 = owner.view(lockers, &ILockers::doneCall {}).await?.to();
        let failed: u64 = owner.view(lockers, &ILockers::failedCall {}).await?.to();
        if done + failed >= options.count {
            return Ok((done, failed));
        }
        if started.elapsed() > Duration::from_secs(options.seconds) {
            bail!("{done} done and {failed} failed of {} after {} s", options.count, options.seconds);
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Repeatedly kills a random gateway and restarts it. Returns only if that fails.
async fn kill_at_random(gateways: &mut [GatewayProcess], options: CommandOptions, kills: &mut u64) -> eyre::Report {
    let mut rng = StdRng::seed_from_u64(options.seed);
    loop {
        let pause = rng.random_range(options.every_ms / 2..=options.every_ms.saturating_mul(3) / 2);
        tokio::time::sleep(Duration::from_millis(pause)).await;
        let victim = rng.random_range(0..gateways.len());
        if let Err(error) = gateways[victim].kill() {
            return error;
        }
        *kills += 1;
        let downtime = rng.random_range(0..=options.every_ms);
        tokio::time::sleep(Duration::from_millis(downtime)).await;
        if let Err(error) = gateways[victim].restart().await {
            return error;
        }
    }
}
