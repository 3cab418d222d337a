//! A device that `pervade device publish` drives reboots, sends a backlog that is weeks old, and repeats its messages.
use alloy_primitives::{B256, U64};
use pervade_client::{Device, Ed25519Key, Key, SigningDomain};
use pervade_tests::gateway::{BrokerProtocol, CliTestbed, printed_id, wait_until};
use serde_json::{Value, from_value, json};

const ID: &str = "urn:example:logger";
const MAPPING: &str = "--mapping models/climate/json-sensor.mapping.json";
/// The number of hourly readings in the backlog.
const HOURS: u64 = 96;

async fn late_and_repeated_messages_count_once(is_private: bool) -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "[batch]\ndelay_ms = 200\n").await?;
    let mut owner = testbed.client().await?;
    let secret = B256::repeat_byte(7);
    let genesis_hash = from_value(testbed.node.rpc.call("pervade_signingDomain", json!([])).await?["salt"].take())?;
    let key = Ed25519Key::new(&secret);
    let mut add = format!("thing add {ID} --mqtt BROKER/logger {MAPPING}");
    if is_private {
        add += &format!(" --private --device-key ed25519:{}", hex::encode(key.public_key()));
    } else {
        let description = json!({
            "@context": "https://www.w3.org/2022/wot/td/v1.1", "id": ID, "title": "Logger",
            "securityDefinitions": { "none": { "scheme": "nosec" } }, "security": "none",
        });
        let device = Device::new(owner.address(), ID, key, SigningDomain { chain_id: 1337, genesis_hash });
        owner.things(&device.registration(description.to_string().as_bytes())?).await?;
    }
    let thing = printed_id(&testbed.run(&add)?, "thing")?;
    let [file, trip] = ["logger.json", "trip.csv"].map(|name| dir.path().join(name));
    let contents = json!({
        "owner": owner.address(), "id": ID, "keyType": "ed25519", "key": secret, "chainId": 1337,
        "genesisHash": genesis_hash, "trusted": genesis_hash,
    });
    std::fs::write(&file, contents.to_string())?;
    let publish =
        |rest: &str| testbed.run(&format!("device publish {} --thing {thing} {MAPPING} {rest}", file.display()));

    let start = pervade_tests::gateway::now_ms() / 1_000 - 60 * 86_400;
    let at = |hour: u64| start + hour * 3_600;
    let rows = Vec::from_iter((0..HOURS).map(|hour| format!("{},4\n", at(hour))));
    std::fs::write(&trip, format!("time,temperature\n{}", rows.concat()))?;
    let reading = |hour: u64, to: &str| publish(&format!(r#"{{"temperature":5}} --at {} {to}"#, at(hour)));
    let mut backlog = publish(&format!("--csv {} --print", trip.display()))?;
    // A refused payload takes no number, and a message for an unreachable broker stays in the outbox.
    assert!(publish(&format!("{} --print", "x".repeat(24_577))).is_err());
    assert!(reading(HOURS, "--mqtt mqtt://127.0.0.1:1/logger").is_err());
    backlog += &reading(HOURS + 1, "--print")?;
    let sequence = |line: &str| serde_json::from_str::<Value>(line).unwrap()["sequence"].as_u64().unwrap();
    let numbers = Vec::from_iter(backlog.lines().map(sequence));
    assert_eq!(numbers, Vec::from_iter(numbers[0]..numbers[0] + HOURS + 2));

    // The device loses its storage, and the first message of its next boot arrives before the backlog.
    std::fs::remove_file(file.with_extension("outbox"))?;
    let live = reading(HOURS + 2, "--print")?;
    assert!(sequence(&live) > numbers[0] + HOURS + 2);
    testbed.publish_until_observed(thing, "logger", live.trim()).await?;
    for last_hour in [HOURS + 3, HOURS + 4] {
        let copies = backlog.lines().rev().chain(backlog.lines().take(9)).map(|line| line.as_bytes().to_vec());
        testbed.broker.publish("logger", copies.collect()).await?;
        reading(last_hour, "--mqtt BROKER/logger")?;
        let mut times = Vec::new();
        wait_until("the backlog", async || {
            times.clear();
            for entry in testbed.observations(thing).await? {
                times.push(from_value::<U64>(entry["observation"]["timeMs"].clone())?.to::<u64>() / 1_000);
            }
            Ok((0..=last_hour).all(|hour| times.contains(&at(hour))))
        })
        .await?;
        assert_eq!(times.len() as u64, last_hour + 1);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_public_device_resends_across_a_reboot() -> eyre::Result<()> {
    late_and_repeated_messages_count_once(false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_private_device_resends_across_a_reboot() -> eyre::Result<()> {
    late_and_repeated_messages_count_once(true).await
}
