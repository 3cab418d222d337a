//! A water meter whose telegrams are enciphered, set up from the command line alone.
use super::{
    Client, Mosquitto, allow,
    cellar::{named, pervade},
};
use crate::harness::{NodeOptions, RunningNode, dev_account};
use alloy_primitives::keccak256;
use eyre::ensure;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::ISemantics;
use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

/// A Kamstrup Multical 21 of wmbusmeters' tests, at 6,408 litres.
const TELEGRAM: &str = "2A442D2C998734761B168D2091D37CAC21E1D68CDAFFCD3DC452BD802913FF7B1706CA9E355D6C2701CC24";
const MAPPING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../contracts/models/water-meter/mbus-water.mapping.json");
const WAIT: Duration = Duration::from_secs(60);

/// Runs it.
///
/// # Errors
/// The chain does not get the meter's reading.
pub async fn enciphered_meter(folder: &Path) -> eyre::Result<()> {
    fs::create_dir_all(folder.join("broker"))?;
    let broker = Mosquitto::start(&folder.join("broker"))?;
    let (source, owner) = (format!("mqtt://127.0.0.1:{}/meter", broker.port), dev_account(0).address());
    let keys = format!("[[keys]]\ncipher = 'wmbus'\nfile = 'keys'\nsource = '{source}'\nregistered_by = ['{owner}']");
    let config = folder.join("gateway.toml").display().to_string();
    fs::write(&config, allow("mqtt", "127.0.0.1", "127.0.0.1", broker.port) + &keys)?;
    fs::write(folder.join("keys"), "76348799 28F64A24988064A079AA2C807D6102AE")?;
    let node = RunningNode::start(&NodeOptions::dev(&folder.join("node")).arg("--gateway").arg(&config)).await?;
    let url = node.rpc.url().to_owned();
    let client = Client::new(&url, dev_account(0)).await?;

    let defined = pervade(&url, &["mapping", "define", MAPPING])?;
    client.view(SEMANTICS_ADDRESS, &ISemantics::mappingOfCall { mappingId: named(&defined, "mapping")? }).await?;
    let add = ["thing", "add", "urn:example:water", "--mqtt", &source, "--cipher", "wmbus", "--mapping", MAPPING];
    let (thing, model) = (named(&pervade(&url, &add)?, "thing")?, named(&defined, "model")?);

    let property = keccak256("http://qudt.org/vocab/quantitykind/LiquidVolume");
    let latest = ISemantics::latestCall { source: thing, subject: thing, model, property };
    let (begun, mut again) = (Instant::now(), tokio::time::interval(Duration::from_millis(500)));
    // The broker drops what nobody has subscribed to yet, so the meter sends until the chain has it.
    while !client.view(SEMANTICS_ADDRESS, &latest).await.is_ok_and(|seen| seen.number.as_i64() == 6_408) {
        ensure!(begun.elapsed() < WAIT, "the reading is not on the chain");
        broker.publish("meter", vec![TELEGRAM.into()]).await?;
        again.tick().await;
    }
    Ok(())
}
