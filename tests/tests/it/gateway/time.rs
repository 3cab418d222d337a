//! Follows wrong clocks, subjects and last wills from Mosquitto to contracts and the command line.
use alloy_primitives::{Address, B256, I256, U256, keccak256, utils::parse_ether};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IPrivateStreams, IThings, fleet::instance_name};
use pervade_testkit::Process;
use pervade_tests::gateway::{BrokerProtocol, CliTestbed, now_ms, printed_id, wait_until};
use serde_json::{Value, json};
use std::{fs, path::Path, process::Command};

alloy_sol_types::sol! {
    function arm(bytes32 thing, bytes32 model, string calldata property, int256 limit) external payable;
    function alarms() external view returns (uint256);
}

const TEMPERATURE: &str = "http://qudt.org/vocab/quantitykind/Temperature";

/// Adds the thing `urn:example:t` on the topic `t`, waits until `normal` is observed, and arms an alarm at 8 °C.
async fn add_with_alarm(testbed: &CliTestbed, dir: &Path, rule: Value, normal: &str) -> eyre::Result<(B256, Address)> {
    let file = dir.join("mapping.json");
    fs::write(&file, json!({"format": "Json", "observations": [rule]}).to_string())?;
    let mapping = format!("--mapping {} --model models/climate/model.json", file.display());
    let added = testbed.run(&format!("thing add urn:example:t --mqtt BROKER/t {mapping}"))?;
    let thing = printed_id(&added, "thing")?;
    let model = printed_id(&added, "model")?;
    testbed.publish_until_observed(thing, "t", normal).await?;
    let alarm =
        testbed.client().await?.deploy(include_str!("../../../contracts/Alarm.hex"), Vec::new(), U256::ZERO).await?;
    testbed.run(&format!("thing grant urn:example:t {alarm}"))?;
    let arm = armCall { thing, model, property: TEMPERATURE.into(), limit: I256::try_from(8)? };
    testbed.client().await?.call(alarm, &arm, parse_ether("1")?).await?;
    Ok((thing, alarm))
}

async fn watch(testbed: &CliTestbed, file: &Path) -> eyre::Result<Process> {
    let watch = Process::spawn(testbed.command("thing watch urn:example:t")?.stdout(fs::File::create(file)?))?;
    wait_for_text(file, "watching").await?;
    Ok(watch)
}

async fn wait_for_text(file: &Path, text: &str) -> eyre::Result<()> {
    wait_until(text, async || Ok(fs::read_to_string(file)?.contains(text))).await
}

async fn wait_for_alarms(testbed: &CliTestbed, alarm: Address, count: u64) -> eyre::Result<()> {
    let client = testbed.client().await?;
    wait_until("the alarms", async || Ok(client.view(alarm, &alarmsCall {}).await? == U256::from(count))).await
}

async fn wait_for_offline(testbed: &CliTestbed, thing: B256, offline: bool) -> eyre::Result<()> {
    let client = testbed.client().await?;
    let call = IThings::isOfflineCall { thing };
    wait_until("the presence", async || Ok(client.view(THINGS_ADDRESS, &call).await? == offline)).await
}

fn mosquitto(program: &str, testbed: &CliTestbed, topic: &str) -> Command {
    let mut command = Command::new(program);
    command.args(["-h", "127.0.0.1", "-p", &testbed.broker.port().to_string(), "-q", "1", "-t", topic]);
    command
}

/// Connects a client with a retained will, and cuts its connection.
async fn die(testbed: &CliTestbed, dir: &Path, topic: &str, will: &str) -> eyre::Result<()> {
    let file = dir.join("received");
    let mut client = mosquitto("mosquitto_sub", testbed, "ping");
    client.args(["--will-topic", topic, "--will-payload", will, "--will-qos", "1", "--will-retain"]);
    let _client = Process::spawn(client.stdout(fs::File::create(&file)?))?;
    wait_until("the client", async || {
        testbed.publish("ping", "connected").await?;
        Ok(fs::read_to_string(&file)?.contains("connected"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_clock_that_falls_to_1970_still_raises_the_alarm_and_is_reported() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let rule = json!({"property": TEMPERATURE, "value": "$.t", "time": {"path": "$.ts", "format": "unix-s"}});
    let reading = |seconds: u64, degrees: i64| json!({"ts": seconds, "t": degrees}).to_string();
    let (thing, alarm) = add_with_alarm(&testbed, dir.path(), rule, &reading(now_ms() / 1_000 - 10, 4)).await?;
    let file = dir.path().join("watched");
    let _watch = watch(&testbed, &file).await?;
    for payload in [reading(4, 25), reading(304, 26)] {
        testbed.publish("t", payload).await?;
    }
    wait_for_alarms(&testbed, alarm, 1).await?;
    wait_for_text(&file, "26").await?;
    wait_for_text(&file, "missing or implausible").await?;
    let recorded = testbed.temperatures(thing).await?;
    let sources = [recorded.first(), recorded.last()].map(|entry| entry.unwrap()["observation"]["timeSource"].clone());
    assert_eq!(sources, ["payload", "fallback"]);
    assert!(testbed.run("thing show urn:example:t")?.contains("missing or implausible"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_devices_in_one_message_have_their_own_alarms() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let rule = json!({"property": TEMPERATURE, "each": "$", "value": "@.t", "subject": "@.id"});
    let (_, alarm) = add_with_alarm(&testbed, dir.path(), rule, r#"[{"id":"a","t":4}]"#).await?;
    let file = dir.path().join("watched");
    let _watch = watch(&testbed, &file).await?;
    for _ in 0..3 {
        testbed.publish("t", r#"[{"id":"a","t":4},{"id":"b","t":12}]"#).await?;
    }
    testbed.publish("t", r#"[{"id":"c","t":15}]"#).await?;
    wait_for_text(&file, &format!("Cel  subject {}", keccak256("c"))).await?;
    wait_for_alarms(&testbed, alarm, 2).await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_last_will_marks_a_thing_offline_until_its_next_message() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let added = testbed.run(
        "fleet add urn:example:{{N}} --mqtt BROKER/tele/{{N}}/SENSOR --will-topic tele/{{N}}/LWT --admit 1 \
         --mapping models/climate/json-sensor.mapping.json",
    )?;
    let thing = instance_name(printed_id(&added, "fleet")?, "urn:example:plug");
    testbed.publish_until_observed(thing, "tele/plug/SENSOR", r#"{"temperature": 1}"#).await?;
    for (topic, payload) in [("tele/plug/LWT", "Online"), ("tele/plug/SENSOR", r#"{"temperature": 2}"#)] {
        die(&testbed, dir.path(), "tele/plug/LWT", "Offline").await?;
        wait_for_offline(&testbed, thing, true).await?;
        testbed.publish(topic, payload).await?;
        wait_for_offline(&testbed, thing, false).await?;
    }
    // The broker still retains the will. What it queues comes before that, and the second rejection after both.
    testbed.restart().await?;
    for messages in 1..=2 {
        testbed.publish("tele/plug/SENSOR", "no JSON").await?;
        wait_until("a rejection", async || {
            let status = testbed.node.rpc.call("pervade_gatewayStatus", json!([])).await?;
            Ok(status["rejections"][0]["messages"] == messages)
        })
        .await?;
    }
    assert!(!testbed.client().await?.view(THINGS_ADDRESS, &IThings::isOfflineCall { thing }).await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn owntracks_will_needs_no_options() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let topic = "owntracks/jane/phone";
    let mapping = "--mapping models/position/owntracks.mapping.json";
    let thing =
        printed_id(&testbed.run(&format!("thing add urn:example:t --mqtt BROKER/{topic} {mapping}"))?, "thing")?;
    let now = now_ms() / 1_000;
    die(&testbed, dir.path(), topic, &json!({"_type": "lwt", "tst": now}).to_string()).await?;
    wait_for_offline(&testbed, thing, true).await?;
    testbed.publish(topic, json!({"_type": "location", "tst": now, "lat": 52, "lon": 10}).to_string()).await?;
    wait_for_offline(&testbed, thing, false).await
}

#[test]
fn mapping_run_warns_about_a_time_that_is_not_found() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mapping = dir.path().join("mapping.json");
    let payload = dir.path().join("payload.json");
    let document = json!({"format": "Json", "time": {"path": "$.timestmap", "format": "unix-s"},
        "observations": [{"property": TEMPERATURE, "value": "$.t"}]});
    fs::write(&mapping, document.to_string())?;
    fs::write(&payload, r#"{"timestamp": 1800000000, "t": 4}"#)?;
    let model = Path::new(env!("CARGO_MANIFEST_DIR")).join("../contracts/models/climate/model.json");
    let mut run = Command::new(pervade_tests::harness::pervade_binary()?);
    let output = run.args(["mapping", "run"]).args([&mapping, &payload]).arg("--model").arg(model).output()?;
    let printed = String::from_utf8(output.stdout)?;
    let warned = String::from_utf8(output.stderr)?;
    assert!(printed.contains(r#""timeSource":"fallback""#), "{printed}");
    assert!(warned.contains("the time was not found") && warned.contains("$.timestmap"), "{warned}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_excursions_in_a_batch_a_late_backlog_and_the_end_of_a_day_each_raise_an_alarm() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let start_ms = now_ms() - 400 * 300_000;
    let batch = |first: u64, values: &[i32]| {
        let readings = values.iter().zip(first..).map(|(t, slot)| json!({"ts": start_ms + slot * 300_000, "t": t}));
        readings.collect::<Value>().to_string()
    };
    let rule =
        json!({"property": TEMPERATURE, "each": "$", "value": "@.t", "time": {"path": "@.ts", "format": "unix-ms"}});
    let (_, alarm) = add_with_alarm(&testbed, dir.path(), rule, &batch(0, &[4])).await?;
    let day = [vec![4; 278], vec![20; 10]].concat();
    for (payload, alarms) in
        [batch(10, &[12, 4]), batch(20, &[30, 4]), batch(15, &[19]), batch(30, &day)].iter().zip(1..)
    {
        testbed.publish("t", payload).await?;
        wait_for_alarms(&testbed, alarm, alarms).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_zero_after_a_restart_of_a_meter_is_rejected_and_adds_no_consumption() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    testbed.run("thing add urn:x:a --mqtt BROKER/a --mapping models/energy-meter/tasmota-energy.mapping.json")?;
    let today = String::from_utf8(Command::new("date").args(["-u", "+%F"]).output()?.stdout)?;
    for (total, count) in [94.5, 0.0, 94.501].into_iter().zip(1..) {
        testbed.publish("a", json!({"ENERGY": {"Total": total}}).to_string()).await?;
        wait_until("the reading", async || Ok(testbed.run("thing history urn:x:a")?.lines().count() == count)).await?;
    }
    let property = "http://qudt.org/vocab/quantitykind/ActiveEnergy";
    let shown = testbed.run(&format!("thing consumption urn:x:a --property {property} --from {}", today.trim()))?;
    assert!(shown.contains(" 1 W.h  (meters: 1, rejected readings: 1)"), "{shown}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn gap_in_a_sparkplug_sequence_is_explained() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    testbed.run(
        "thing add urn:x:a --mqtt BROKER/spBv1.0/g/NDATA/n --mapping models/climate/sparkplug-climate.mapping.json",
    )?;
    for (kind, sequence) in [("NBIRTH", 0), ("NDATA", 1), ("NDATA", 2), ("NDATA", 9)] {
        testbed.publish(&format!("spBv1.0/g/{kind}/n"), [0x18_u8, sequence]).await?;
    }
    super::explain::explained(&testbed, "urn:x:a", |output| output.contains("6 of the edge node's messages were lost"))
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_death_of_an_edge_node_covers_devices_that_a_new_journal_has_not_seen() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let added = testbed.run(
        "fleet add urn:x:{{NODE}}:{{DEVICE}} --mqtt BROKER/spBv1.0/g/DDATA/{{NODE}}/{{DEVICE}} --admit 2 \
         --mapping models/climate/sparkplug-climate.mapping.json",
    )?;
    let fleet = printed_id(&added, "fleet")?;
    let [dying, living] = ["urn:x:a:mill", "urn:x:b:saw"].map(|id| instance_name(fleet, id));
    // The birth has the metric Temperature, an Int32 with the value 21.
    let birth = b"\x12\x11\x0a\x0bTemperature\x20\x03\x50\x15";
    for (thing, device) in [(dying, "a/mill"), (living, "b/saw")] {
        testbed.publish(&format!("spBv1.0/g/DBIRTH/{device}"), birth).await?;
        wait_until("the birth", async || Ok(!testbed.observations(thing).await?.is_empty())).await?;
    }

    testbed.restart_after(|| Ok(fs::remove_dir_all(dir.path().join("node/gateway"))?)).await?;
    // The broker queues the death if the gateway has not reconnected yet.
    testbed.publish("spBv1.0/g/NDEATH/a", "").await?;
    let client = testbed.client().await?;
    let is_offline = async |thing| client.view(THINGS_ADDRESS, &IThings::isOfflineCall { thing }).await;
    wait_until("the death", async || is_offline(dying).await).await?;
    assert!(!is_offline(living).await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_death_of_an_edge_node_covers_private_devices_that_a_new_journal_has_not_seen() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "[batch]\ndelay_ms = 200").await?;
    let added = testbed.run(
        "fleet add urn:x:{{NODE}}:{{DEVICE}} --private --mqtt BROKER/spBv1.0/g/DDATA/{{NODE}}/{{DEVICE}} \
         --mapping models/climate/sparkplug-climate.mapping.json",
    )?;
    let stream = printed_id(&added, "fleet")?;
    let committed = async |testbed: &CliTestbed| -> eyre::Result<u32> {
        let client = testbed.client().await?;
        let record = client.view(THINGS_ADDRESS, &IPrivateStreams::privateStreamOfCall { stream }).await?;
        let mut messages = 0;
        for batch in 1..=record.batches {
            messages += client.view(THINGS_ADDRESS, &IPrivateStreams::batchOfCall { stream, batch }).await?.count;
        }
        Ok(messages)
    };
    testbed.publish("spBv1.0/g/DBIRTH/a/mill", b"\x12\x11\x0a\x0bTemperature\x20\x03\x50\x15").await?;
    wait_until("the birth", async || {
        let page = testbed.node.rpc.call("pervade_getThings", json!([{ "privateStream": stream }])).await?;
        Ok(page["things"][0]["id"] == "urn:x:a:mill")
    })
    .await?;
    assert_eq!(committed(&testbed).await?, 1);

    testbed.restart_after(|| Ok(fs::remove_dir_all(dir.path().join("node/gateway"))?)).await?;
    testbed.publish("spBv1.0/g/NDEATH/a", "").await?;
    wait_until("the death", async || Ok(committed(&testbed).await? == 2)).await
}
