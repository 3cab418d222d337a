//! Runs light clients over links with 50% packet loss. Each device verifies a Contract Database value from one node,
//! before and after a change of the validator set.
use super::{LocalCluster, Namespaces, members::fund};
use crate::{
    gateway::AccountClient,
    harness::{Change, dev_account, pervade_binary, run_command},
};
use alloy_primitives::{B256, Bytes, U256, keccak256};
use alloy_sol_types::SolValue;
use eyre::{Context, bail, ensure};
use pervade_chainspec::params::CONTRACT_DATABASE_ADDRESS;
use std::{
    fmt,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

alloy_sol_types::sol! {
    /// The Contract Database functions that this scenario calls.
    contract IDatabase {
        function open(bytes32 salt) external returns (bytes32 database);
        function put(bytes32 database, bytes32 table, bytes32 key, bytes calldata value) external;
    }
}

/// The timeout of each wait for the network.
const WAIT: Duration = Duration::from_secs(60);
/// The index of the devices' network namespace.
const DEVICES: usize = 4;

/// The results of the `lossy` scenario.
#[derive(Debug, Clone)]
pub struct LossyReport {
    /// For each phase, the change of the validator set and the devices' verification times in ascending order.
    pub phases: Vec<(&'static str, Vec<Duration>)>,
}

/// Runs `devices` concurrent verifications before and after a validator is removed.
///
/// # Errors
/// Returns an error if a device fails to get the value, or gets a different one.
pub async fn lossy(dir: &Path, devices: usize) -> eyre::Result<LossyReport> {
    let namespaces = Namespaces::create(DEVICES + 1)?;
    let mut cluster = LocalCluster::create_in(dir, &namespaces, 200)?;
    cluster.start_all().await?;
    let node = cluster.node(0);
    let signers = (0..4).map(|index| cluster.voter(index)).collect::<eyre::Result<Vec<_>>>()?;
    fund(node, &signers.iter().map(|signer| signer.address()).collect::<Vec<_>>()).await?;

    let mut owner = AccountClient::new(node.rpc.url(), dev_account(1)).await?;
    let database = keccak256((owner.address(), B256::ZERO).abi_encode());
    owner.call(CONTRACT_DATABASE_ADDRESS, &IDatabase::openCall { salt: B256::ZERO }, U256::ZERO).await?;
    let value = Bytes::from(vec![7; 100]);
    let put = IDatabase::putCall { database, table: B256::ZERO, key: B256::ZERO, value: value.clone() };
    owner.call(CONTRACT_DATABASE_ADDRESS, &put, U256::ZERO).await?;

    let device = dir.join("device.json");
    let made = ["device", "new", "--id", "urn:example:lost", "--from-genesis"].map(Path::new);
    let made = run_command(made.into_iter().chain([cluster.genesis(), &device]))?;
    ensure!(made.status.success(), "{}", made.stderr);
    let device = device.to_string_lossy();
    let row = [database, B256::ZERO, B256::ZERO].map(|word| word.to_string());
    let arguments =
        [&["device", "verify", "--rpc", node.rpc.url(), &device, "--row"], &row.each_ref().map(String::as_str)[..]];
    let arguments = arguments.concat();
    let verify_all = || verify_all(&namespaces.name(DEVICES), &arguments, &value, devices);

    namespaces.lose_half(DEVICES)?;
    let mut phases = vec![("none (genesis set)", verify_all()?)];
    let voters: Vec<_> = signers.iter().take(3).collect();
    let enacted = Change::power(&signers[3], 0).pass(&node.rpc, &voters, WAIT).await?;
    // Wait for blocks that the three remaining validators decide.
    node.wait_for_height(enacted + 3, WAIT).await?;
    phases.push(("one validator removed by vote", verify_all()?));
    Ok(LossyReport { phases })
}

/// Runs `devices` concurrent verifications in a namespace and checks their output. Returns the sorted durations.
fn verify_all(namespace: &str, arguments: &[&str], value: &Bytes, devices: usize) -> eyre::Result<Vec<Duration>> {
    let pervade = pervade_binary()?;
    let verify_one = || -> eyre::Result<Duration> {
        let started_at = Instant::now();
        let mut command = Command::new("ip");
        command.args(["netns", "exec", namespace]).arg(&pervade).args(arguments);
        let output = command.output().wrap_err("failed to run `ip`")?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        ensure!(stdout.contains(&value.to_string()), "{stdout}{}", String::from_utf8_lossy(&output.stderr));
        Ok(started_at.elapsed())
    };
    let mut times = std::thread::scope(|scope| {
        let running: Vec<_> = (0..devices).map(|_| scope.spawn(verify_one)).collect();
        let ended = running.into_iter().map(|handle| handle.join().unwrap_or_else(|_| bail!("a thread panicked")));
        ended.collect::<eyre::Result<Vec<_>>>()
    })?;
    times.sort();
    Ok(times)
}

impl fmt::Display for LossyReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| validator set change | devices | median | slowest |")?;
        write!(f, "|---|---|---|---|")?;
        for (change, times) in &self.phases {
            let [median, slowest] =
                [times.get(times.len() / 2), times.last()].map(|time| time.copied().unwrap_or_default().as_secs_f32());
            write!(f, "\n| {change} | {} | {median:.1} s | {slowest:.1} s |", times.len())?;
        }
        Ok(())
    }
}
