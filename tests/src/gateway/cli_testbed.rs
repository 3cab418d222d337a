//! A testbed for command-line workflows: a broker and a development node with a built-in gateway.
use super::{AccountClient, Broker, BrokerProtocol, testbed::ether};
use crate::harness::{NodeOptions, RunningNode, dev_account, pervade_binary};
use alloy_primitives::{Address, B256, I256, U256};
use eyre::{ContextCompat, ensure};
use serde_json::{Value, json};
use std::{
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

/// The property that alarms monitor.
pub const TEMPERATURE: &str = "http://qudt.org/vocab/quantitykind/Temperature";
const WAIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);
/// The maximum time from a temperature change until its alarm.
const ALARM_MAX: Duration = Duration::from_secs(3);

alloy_sol_types::sol! {
    /// The functions of `Alarm.sol` that the tests call.
    contract IAlarm {
        function arm(bytes32 thing, bytes32 model, string calldata property, int256 limit) external payable;
        function alarms() external view returns (uint256);
        function number() external view returns (int256);
    }
}

/// A broker and a node with a gateway, which tests configure with `pervade` commands.
#[derive(Debug)]
pub struct CliTestbed {
    /// The broker.
    pub broker: Broker,
    /// The node.
    pub node: RunningNode,
    options: NodeOptions,
    address: String,
}

/// A thing to set an alarm on, and the message that raises the alarm.
#[derive(Debug, Clone, Copy)]
pub struct AlarmProbe<'a> {
    /// The thing to monitor.
    pub thing: B256,
    /// The model of its observations.
    pub model: B256,
    /// The topic on which the device publishes.
    pub topic: &'a str,
    /// A payload with a temperature above 30 °C.
    pub hot_payload: &'a str,
}

impl CliTestbed {
    /// Starts the broker and the node.
    ///
    /// # Errors
    /// Returns an error if either fails to start.
    pub async fn start(dir: &Path, protocol: BrokerProtocol) -> eyre::Result<Self> {
        Self::start_with(dir, protocol, "").await
    }

    /// Like [`Self::start`], but with a gateway configuration, in which `BROKER` is replaced by the broker's URL.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::start`].
    pub async fn start_with(dir: &Path, protocol: BrokerProtocol, config: &str) -> eyre::Result<Self> {
        let broker = Broker::start(protocol, &dir.join("broker")).await?;
        let address = format!("{}://127.0.0.1:{}", protocol.scheme(), broker.port());
        let options = NodeOptions::dev(&dir.join("node")).arg("--dev.period").arg("200ms");
        let options = options.arg("--dev.gaslimit").arg("200000000").arg("--gateway.allow").arg(&address);
        let file = dir.join("gateway.toml");
        std::fs::write(&file, config.replace("BROKER", &address))?;
        let options = options.arg("--gateway").arg(file.display().to_string());
        let node = RunningNode::start(&options).await?;
        let is_synced = async || Ok(node.rpc.call("pervade_privateStatus", json!([])).await?["isSynced"] == true);
        wait_until("the private store", is_synced).await?;
        Ok(Self { broker, node, options, address })
    }

    /// Kills the node with SIGKILL and starts it again.
    ///
    /// # Errors
    /// Returns an error if the node fails to restart.
    pub async fn restart(&mut self) -> eyre::Result<()> {
        self.restart_with(&[]).await
    }

    /// Like [`Self::restart`], but with additional arguments for this run of the node.
    ///
    /// # Errors
    /// Returns an error if the node fails to restart.
    pub async fn restart_with(&mut self, arguments: &[&str]) -> eyre::Result<()> {
        self.node.kill()?;
        let options = arguments.iter().fold(self.options.clone(), |options, argument| options.arg(*argument));
        self.node = RunningNode::start_at(&options, self.node.ports).await?;
        Ok(())
    }

    /// Like [`Self::restart`], but calls a function while the node is stopped.
    ///
    /// # Errors
    /// Returns an error if the function fails, or the node fails to restart.
    pub async fn restart_after(&mut self, work: impl FnOnce() -> eyre::Result<()>) -> eyre::Result<()> {
        self.node.kill()?;
        work()?;
        self.node = RunningNode::start_at(&self.options, self.node.ports).await?;
        Ok(())
    }

    /// Builds a `pervade` command that runs in the `contracts` directory. `BROKER` is replaced by the broker's URL.
    ///
    /// # Errors
    /// Returns an error if the `pervade` binary is not found.
    pub fn command(&self, line: &str) -> eyre::Result<Command> {
        let mut command = Command::new(pervade_binary()?);
        command.args(line.replace("BROKER", &self.address).split(' ')).env("PERVADE_RPC", self.node.rpc.url());
        command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../contracts"));
        Ok(command)
    }

    /// Runs a command line as described in [`Self::command`], and returns its standard output.
    ///
    /// # Errors
    /// Returns an error if the command fails.
    pub fn run(&self, line: &str) -> eyre::Result<String> {
        let output = self.command(line)?.output()?;
        let text = String::from_utf8(output.stdout)?;
        ensure!(output.status.success(), "pervade {line}: {text}{}", String::from_utf8_lossy(&output.stderr));
        Ok(text)
    }

    /// Returns a client for the account that the commands use.
    ///
    /// # Errors
    /// Returns an error if the node does not respond.
    pub async fn client(&self) -> eyre::Result<AccountClient> {
        AccountClient::new(self.node.rpc.url(), dev_account(0)).await
    }

    /// Publishes a payload as a device would.
    ///
    /// # Errors
    /// Returns an error if the broker does not acknowledge it.
    pub async fn publish(&self, topic: &str, payload: impl AsRef<[u8]>) -> eyre::Result<()> {
        self.broker.publish(topic, vec![payload.as_ref().to_vec()]).await
    }

    /// Returns a thing's observations, oldest first. It reads all pages, because a busy node ends a page early.
    ///
    /// # Errors
    /// Returns an error if the node does not respond.
    pub async fn observations(&self, thing: B256) -> eyre::Result<Vec<Value>> {
        let mut filter = json!({ "source": thing, "fromBlock": "0x0", "order": "oldestFirst", "original": true });
        let mut all = Vec::new();
        loop {
            let page = self.node.rpc.call("pervade_getObservations", json!([filter])).await?;
            all.extend_from_slice(page["observations"].as_array().wrap_err("no observations")?);
            if page["next"].is_null() {
                return Ok(all);
            }
            filter["cursor"] = page["next"].clone();
        }
    }

    /// Returns a thing's temperature observations from `pervade_getObservations`, oldest first.
    ///
    /// # Errors
    /// Returns an error if the node does not respond.
    pub async fn temperatures(&self, thing: B256) -> eyre::Result<Vec<Value>> {
        let all = self.observations(thing).await?;
        Ok(all.into_iter().filter(|entry| entry["observation"]["iri"] == TEMPERATURE).collect())
    }

    /// Publishes a payload repeatedly until the chain has a temperature for the thing. The broker drops messages until
    /// the gateway has subscribed.
    ///
    /// # Errors
    /// Returns an error if no temperature arrives in time.
    pub async fn publish_until_observed(&self, thing: B256, topic: &str, payload: &str) -> eyre::Result<()> {
        wait_until("a first value", async || {
            self.publish(topic, payload).await?;
            Ok(!self.temperatures(thing).await?.is_empty())
        })
        .await
    }

    /// Deploys an alarm with a limit of 30 °C, grants it access to `granted` (the thing or its fleet), and raises it.
    ///
    /// Returns the contract's address, the value that it received, and the time until the alarm.
    ///
    /// # Errors
    /// Returns an error if the alarm is late or missing.
    pub async fn alarm(&self, granted: &str, probe: AlarmProbe<'_>) -> eyre::Result<(Address, i64, Duration)> {
        let AlarmProbe { thing, model, topic, hot_payload } = probe;
        let alarm =
            self.client().await?.deploy(include_str!("../../contracts/Alarm.hex"), Vec::new(), U256::ZERO).await?;
        self.run(&format!("thing grant {granted} {alarm}"))?;
        let mut client = self.client().await?;
        let arm = IAlarm::armCall { thing, model, property: TEMPERATURE.into(), limit: I256::try_from(30)? };
        client.call(alarm, &arm, ether(1)).await?;
        self.publish(topic, hot_payload).await?;
        let after = client.wait_for(alarm, &IAlarm::alarmsCall {}, WAIT, |count| *count == U256::ONE).await?;
        ensure!(after < ALARM_MAX, "the alarm was raised too late, {after:?} after the change");
        Ok((alarm, client.view(alarm, &IAlarm::numberCall {}).await?.as_i64(), after))
    }
}

/// Returns the ID that follows the label `step` in a command's output.
///
/// # Errors
/// Returns an error if the output has no such line.
pub fn printed_id(output: &str, step: &str) -> eyre::Result<B256> {
    let line = output.lines().find(|line| line.split_whitespace().next() == Some(step));
    let id = line.and_then(|line| line.split_whitespace().nth(1)).wrap_err_with(|| format!("no {step} in {output}"))?;
    Ok(id.parse()?)
}

/// Polls `condition` until it holds.
///
/// # Errors
/// Returns an error if it does not hold within a minute.
pub async fn wait_until(what: &str, mut condition: impl AsyncFnMut() -> eyre::Result<bool>) -> eyre::Result<()> {
    let started = Instant::now();
    while !condition().await? {
        ensure!(started.elapsed() < WAIT, "timed out after {WAIT:?} waiting for {what}");
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}
