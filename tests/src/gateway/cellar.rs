//! A cellar: an ordinary sensor, which signs nothing, on an ordinary broker, and an alarm in a contract. Nobody writes a line of code but
//! the contract's.
use super::{Plant, Protocol, named, plant::IAlarm, until};
use alloy_primitives::{B256, U256};
use eyre::ensure;
use serde_json::json;
use std::{fmt, path::Path, time::Duration};

const ID: &str = "urn:example:cellar";
const TOPIC: &str = "plant/cellar";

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
    let mut plant = Plant::start(folder, Protocol::Mqtt).await?;
    let said = plant
        .run(&format!("thing add {ID} --mqtt BROKER/{TOPIC} --mapping models/climate/json-sensor.mapping.json"))?;
    let (thing, model) = (named(&said, "thing")?, named(&said, "model")?);
    plant.introduce(thing, TOPIC, r#"{"temperature": 21.5}"#).await?;
    let (alarm, number, alarm_after) = plant.alarm(ID, (thing, model), (TOPIC, r#"{"temperature": 31.25}"#)).await?;
    ensure!(number == 3_125, "the contract was told {number}");

    // Somebody who sends to the topic cannot have the gateway speak for another thing.
    let forged = json!({
        "thing": B256::repeat_byte(1), "sequence": 1, "observedAtMs": 1, "payload": "0x01", "signature": "0x",
    });
    plant.say(TOPIC, forged.to_string()).await?;

    // What was not acknowledged comes again, and is no news. Nor is a value below the limit an alarm.
    plant.restart().await?;
    plant.say(TOPIC, r#"{"temperature": 21.75}"#).await?;
    plant.say(TOPIC, r#"{"temperature": 29.75}"#).await?;
    let times = async |degrees: f64| {
        eyre::Ok(
            plant.temperatures(thing).await?.iter().filter(|entry| entry["observation"]["value"] == degrees).count(),
        )
    };
    until("a value after the restart", async || Ok(times(29.75).await? > 0)).await?;
    ensure!(times(31.25).await? == 1, "a message counts twice");
    let alarms = plant.engineer().await?.view(alarm, &IAlarm::alarmsCall {}).await?;
    ensure!(alarms == U256::ONE, "one change is {alarms} alarms");
    Ok(CellarReport { alarm_after })
}
