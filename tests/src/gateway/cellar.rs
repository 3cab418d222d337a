//! A cellar: an ordinary sensor, which signs nothing, on an ordinary broker, and an alarm in a contract. Nobody writes a line of code but
//! the contract's.
use super::{Client, Mosquitto, site::ether};
use crate::harness::{NodeOptions, RunningNode, dev_account, pervade_binary};
use alloy_primitives::{Address, B256, U256, keccak256};
use alloy_sol_types::SolEvent;
use eyre::{ContextCompat, ensure};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;
use serde_json::json;
use std::{
    fmt,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

const ID: &str = "urn:example:cellar";
const TOPIC: &str = "plant/cellar";
const TEMPERATURE: &str = "http://qudt.org/vocab/quantitykind/Temperature";
const WAIT: Duration = Duration::from_secs(30);
/// From a change to its alarm, at most.
const ALARM_MAX: Duration = Duration::from_secs(3);

alloy_sol_types::sol! {
    /// What the scenario calls of `Alarm.sol`.
    contract IAlarm {
        function arm(bytes32 thing, bytes32 model, string calldata property, int256 limit) external payable;
        function alarms() external view returns (uint256);
        function number() external view returns (int256);
    }
}

/// What came of it.
#[derive(Debug, Clone, Copy)]
pub struct CellarReport {
    /// From the change at the broker to the alarm in the contract.
    pub alarm_after: Duration,
}

impl fmt::Display for CellarReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the alarm comes {:.2} s after the change", self.alarm_after.as_secs_f64())
    }
}

/// Runs it.
///
/// # Errors
/// There is no alarm, or one too many, or a value counts twice.
pub async fn cellar(folder: &Path) -> eyre::Result<CellarReport> {
    std::fs::create_dir_all(folder.join("broker"))?;
    let broker = Mosquitto::start(&folder.join("broker"))?;
    let allowed = format!("mqtt://127.0.0.1:{}/plant", broker.port);
    let options = NodeOptions::dev(&folder.join("node")).arg("--dev.period").arg("200ms");
    let mut node = RunningNode::start(&options.clone().arg("--gateway.allow").arg(&allowed)).await?;
    let options = options.arg("--gateway.allow").arg(&allowed);
    let url = node.rpc.url().to_owned();

    let mapping = root().join("contracts/models/climate/json-sensor.mapping.json");
    let topic = format!("mqtt://127.0.0.1:{}/{TOPIC}", broker.port);
    let mapping = mapping.to_str().wrap_err("a path in UTF-8")?;
    let said = pervade(&url, &["thing", "add", ID, "--mqtt", &topic, "--mapping", mapping])?;
    let (thing, model) = (named(&said, "thing")?, named(&said, "model")?);
    let mut engineer = Client::new(&url, dev_account(0)).await?;
    let alarm = engineer.deploy(include_str!("../../contracts/Alarm.hex"), Vec::new(), U256::ZERO).await?;
    pervade(&url, &["thing", "grant", ID, &alarm.to_string()])?;
    let mut engineer = Client::new(&url, dev_account(0)).await?;
    let arm =
        IAlarm::armCall { thing, model, property: TEMPERATURE.into(), limit: alloy_primitives::I256::try_from(30)? };
    engineer.call(alarm, &arm, ether(1)).await?;

    // The broker drops what nobody has asked it for: the first value is said until the chain has it.
    let cool = br#"{"temperature": 21.5}"#.to_vec();
    let first = async {
        loop {
            broker.publish(TOPIC, vec![cool.clone()]).await?;
            if !vouched(&engineer, thing, &cool).await?.is_empty() {
                return Ok::<_, eyre::Error>(());
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    };
    tokio::time::timeout(WAIT, first).await??;
    ensure!(alarms(&engineer, alarm).await? == 0, "21.5 degrees are an alarm");
    let hot = br#"{"temperature": 31.25}"#.to_vec();
    broker.publish(TOPIC, vec![hot.clone()]).await?;
    let alarm_after = engineer.wait_for(alarm, &IAlarm::alarmsCall {}, WAIT, |count| *count == U256::ONE).await?;
    ensure!(alarm_after < ALARM_MAX, "the alarm comes {alarm_after:?} after the change");
    let number = engineer.view(alarm, &IAlarm::numberCall {}).await?;
    ensure!(number.as_i64() == 3_125, "the contract was told {number}");

    // Somebody who sends to the topic cannot have the gateway speak for another thing.
    let forged = json!({
        "thing": B256::repeat_byte(1), "sequence": 1, "observedAtMs": 1, "payload": "0x01", "signature": "0x",
    });
    broker.publish(TOPIC, vec![forged.to_string().into_bytes()]).await?;

    // A broker keeps values. Whoever comes back hears them again, and they are no news.
    node.kill()?;
    node = RunningNode::start_at(&options, node.ports).await?;
    let last = br#"{"temperature": 29.75}"#.to_vec();
    broker.publish(TOPIC, vec![last.clone()]).await?;
    let begun = std::time::Instant::now();
    while vouched(&engineer, thing, &last).await.unwrap_or_default().is_empty() {
        ensure!(begun.elapsed() < WAIT, "nothing comes through after the restart");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    ensure!(vouched(&engineer, thing, &hot).await?.len() == 1, "a message counts twice");
    ensure!(alarms(&engineer, alarm).await? == 1, "one change is two alarms");
    drop(node);
    Ok(CellarReport { alarm_after })
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Runs a command of the binary against a node; what it prints.
pub(super) fn pervade(url: &str, arguments: &[&str]) -> eyre::Result<String> {
    let output = Command::new(pervade_binary()?).args(arguments).args(["--rpc", url]).output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "pervade {}: {text}{errors}", arguments.join(" "));
    Ok(text)
}

/// The identifier on the line of a step.
pub(super) fn named(said: &str, step: &str) -> eyre::Result<B256> {
    let line = said.lines().find(|line| line.split_whitespace().next() == Some(step));
    let id = line.and_then(|line| line.split_whitespace().nth(1)).wrap_err_with(|| format!("no {step} in {said}"))?;
    Ok(id.parse()?)
}

/// Blocks' words of gateways that the thing said this.
async fn vouched(client: &Client, thing: B256, payload: &[u8]) -> eyre::Result<Vec<serde_json::Value>> {
    let topics = json!([IThings::Vouched::SIGNATURE_HASH, thing, keccak256(payload)]);
    let filter = json!({ "fromBlock": "0x0", "address": THINGS_ADDRESS, "topics": topics });
    Ok(serde_json::from_value(client.rpc.call("eth_getLogs", json!([filter])).await?)?)
}

async fn alarms(client: &Client, alarm: Address) -> eyre::Result<u64> {
    Ok(client.view(alarm, &IAlarm::alarmsCall {}).await?.to())
}
