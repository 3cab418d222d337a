//! [`Plant`]: a broker, a development node with a gateway in it, and an engineer who only has the command line.
use super::{Broker, Client, Protocol, site::ether};
use crate::harness::{NodeOptions, RunningNode, dev_account, pervade_binary};
use alloy_primitives::{Address, B256, I256, U256};
use eyre::{ContextCompat, ensure};
use serde_json::{Value, json};
use std::{
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

/// The property that alarms watch.
pub const TEMPERATURE: &str = "http://qudt.org/vocab/quantitykind/Temperature";
const WAIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);
/// From a change to its alarm, at most.
const ALARM_MAX: Duration = Duration::from_secs(3);

alloy_sol_types::sol! {
    /// What is called of `Alarm.sol`.
    contract IAlarm {
        function arm(bytes32 thing, bytes32 model, string calldata property, int256 limit) external payable;
        function alarms() external view returns (uint256);
        function number() external view returns (int256);
    }
}

/// What an engineer tries devices with.
#[derive(Debug)]
pub struct Plant {
    /// The broker.
    pub broker: Broker,
    /// The node.
    pub node: RunningNode,
    options: NodeOptions,
    address: String,
}

impl Plant {
    /// Starts both.
    ///
    /// # Errors
    /// One does not start.
    pub async fn start(folder: &Path, protocol: Protocol) -> eyre::Result<Self> {
        Self::start_with(folder, protocol, "").await
    }

    /// The same with a configuration of the gateway, in which `BROKER` stands for the broker's address.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_with(folder: &Path, protocol: Protocol, config: &str) -> eyre::Result<Self> {
        let broker = Broker::start(protocol, &folder.join("broker")).await?;
        let address = format!("{}://127.0.0.1:{}", protocol.scheme(), broker.port());
        let options = NodeOptions::dev(&folder.join("node")).arg("--dev.period").arg("200ms");
        let options = options.arg("--dev.gaslimit").arg("200000000").arg("--gateway.allow").arg(&address);
        let file = folder.join("gateway.toml");
        std::fs::write(&file, config.replace("BROKER", &address))?;
        let options = options.arg("--gateway").arg(file.display().to_string());
        Ok(Self { broker, node: RunningNode::start(&options).await?, options, address })
    }

    /// `kill -9` of the node, and a new start.
    ///
    /// # Errors
    /// It does not come back.
    pub async fn restart(&mut self) -> eyre::Result<()> {
        self.node.kill()?;
        self.node = RunningNode::start_at(&self.options, self.node.ports).await?;
        Ok(())
    }

    /// A command line of `pervade`, in the folder `contracts`. `BROKER` stands for the broker's address.
    ///
    /// # Errors
    /// There is no such program.
    pub fn command(&self, line: &str) -> eyre::Result<Command> {
        let mut command = Command::new(pervade_binary()?);
        command.args(line.replace("BROKER", &self.address).split(' ')).env("PERVADE_RPC", self.node.rpc.url());
        command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../contracts"));
        Ok(command)
    }

    /// Runs such a line; what it prints.
    ///
    /// # Errors
    /// It fails.
    pub fn run(&self, line: &str) -> eyre::Result<String> {
        let output = self.command(line)?.output()?;
        let text = String::from_utf8(output.stdout)?;
        ensure!(output.status.success(), "pervade {line}: {text}{}", String::from_utf8_lossy(&output.stderr));
        Ok(text)
    }

    /// The account that the commands use.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn engineer(&self) -> eyre::Result<Client> {
        Client::new(self.node.rpc.url(), dev_account(0)).await
    }

    /// A device says something.
    ///
    /// # Errors
    /// The broker does not take it.
    pub async fn say(&self, topic: &str, payload: impl AsRef<[u8]>) -> eyre::Result<()> {
        self.broker.publish(topic, vec![payload.as_ref().to_vec()]).await
    }

    /// The temperatures that a thing has said, as `pervade_getObservations` has them.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn temperatures(&self, thing: B256) -> eyre::Result<Vec<Value>> {
        let filter = json!({ "source": thing, "fromBlock": "0x0", "order": "oldestFirst" });
        let page = self.node.rpc.call("pervade_getObservations", json!([filter])).await?;
        let all = page["observations"].as_array().wrap_err("no observations")?;
        Ok(all.iter().filter(|entry| entry["observation"]["iri"] == TEMPERATURE).cloned().collect())
    }

    /// A device says the same until the chain has a temperature of it: a broker drops what nobody has asked for yet.
    ///
    /// # Errors
    /// None comes.
    pub async fn introduce(&self, thing: B256, topic: &str, payload: &str) -> eyre::Result<()> {
        until("a first value", async || {
            self.say(topic, payload).await?;
            Ok(!self.temperatures(thing).await?.is_empty())
        })
        .await
    }

    /// Sets an alarm at 30 degrees on a thing, by a grant of it or its fleet, and has it say more. Answers with the contract, what it was
    /// told, and how long after the change.
    ///
    /// # Errors
    /// The alarm comes late, or not at all.
    pub async fn alarm(
        &self,
        granted: &str,
        (thing, model): (B256, B256),
        (topic, hot): (&str, &str),
    ) -> eyre::Result<(Address, i64, Duration)> {
        let alarm =
            self.engineer().await?.deploy(include_str!("../../contracts/Alarm.hex"), Vec::new(), U256::ZERO).await?;
        self.run(&format!("thing grant {granted} {alarm}"))?;
        let mut engineer = self.engineer().await?;
        let arm = IAlarm::armCall { thing, model, property: TEMPERATURE.into(), limit: I256::try_from(30)? };
        engineer.call(alarm, &arm, ether(1)).await?;
        self.say(topic, hot).await?;
        let after = engineer.wait_for(alarm, &IAlarm::alarmsCall {}, WAIT, |count| *count == U256::ONE).await?;
        ensure!(after < ALARM_MAX, "the alarm comes {after:?} after the change");
        Ok((alarm, engineer.view(alarm, &IAlarm::numberCall {}).await?.as_i64(), after))
    }
}

/// The identifier on the line of a step that a command has printed.
///
/// # Errors
/// There is none.
pub fn named(said: &str, step: &str) -> eyre::Result<B256> {
    let line = said.lines().find(|line| line.split_whitespace().next() == Some(step));
    let id = line.and_then(|line| line.split_whitespace().nth(1)).wrap_err_with(|| format!("no {step} in {said}"))?;
    Ok(id.parse()?)
}

/// Waits until something is so.
///
/// # Errors
/// It is not within a minute.
pub async fn until(what: &str, mut is_so: impl AsyncFnMut() -> eyre::Result<bool>) -> eyre::Result<()> {
    let begun = Instant::now();
    while !is_so().await? {
        ensure!(begun.elapsed() < WAIT, "{what} does not come within {WAIT:?}");
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}
