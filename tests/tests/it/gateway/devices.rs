//! Connects off-the-shelf devices on real brokers to the chain, using only `pervade` commands.
use alloy_primitives::{B256, hex, keccak256};
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{ISemantics, IThings, fleet::instance_name};
use pervade_tests::gateway::{
    AlarmProbe, BrokerProtocol, CliTestbed, GatewayProcess, allow, gateway_key, printed_id, wait_until,
};
use serde_json::{Value, json};
use std::{fs, process::Command};

const JSON: &str = "--mapping models/climate/json-sensor.mapping.json";

async fn values(testbed: &CliTestbed, thing: B256) -> eyre::Result<Vec<f64>> {
    Ok(testbed.temperatures(thing).await?.iter().filter_map(|entry| entry["observation"]["value"].as_f64()).collect())
}

async fn status(testbed: &CliTestbed) -> eyre::Result<Value> {
    Ok(testbed.node.rpc.call("pervade_gatewayStatus", json!([])).await?)
}

fn mosquitto(program: &str, testbed: &CliTestbed, topic: &str) -> Command {
    let mut command = Command::new(program);
    command.args(["-h", "127.0.0.1", "-p", &testbed.broker.port().to_string(), "-q", "1", "-t", topic]);
    command
}

fn retain(testbed: &CliTestbed, topic: &str, payload: &str) {
    assert!(mosquitto("mosquitto_pub", testbed, topic).args(["-r", "-m", payload]).status().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn long_lorawan_devices_are_enrolled_by_prefix_and_raise_an_alarm() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = dir.path().join("uplink.json");
    fs::write(
        &mapping,
        testbed.run("mapping wrap envelopes/chirpstack.json models/climate/milesight-em300.mapping.json")?,
    )?;
    let id = "urn:dev:mac:{{EUI}}";
    let topics = "application/+/device/{{EUI}}/event/up";
    let output = testbed.run(&format!(
        "fleet add {id} --mqtt BROKER/{topics} --mapping {} --model models/climate/model.json --admit 2 --admit-prefix urn:dev:mac:1",
        mapping.display()
    ))?;
    let fleet = printed_id(&output, "fleet")?;
    let thing = |eui: &str| instance_name(fleet, &format!("urn:dev:mac:{eui}"));
    let topic = |eui: &str| format!("application/7/device/{eui}/event/up");
    let uplink =
        |eui: &str, data: &str| json!({ "deviceInfo": { "devEui": eui }, "fPort": 85, "data": data }).to_string();
    let mild = "AXVkA2cQAQRoYA==";
    let hot = "AXVkA2dAAQRoYA==";
    let first = "1000000000000001";
    let second = "1000000000000002";
    let unlisted = "2000000000000001";
    testbed.publish_until_observed(thing(first), &topic(first), &uplink(first, mild)).await?;
    for (eui, data) in [(unlisted, hot), (second, hot), (second, mild)] {
        testbed.publish(&topic(eui), uplink(eui, data)).await?;
    }
    wait_until("the first messages of a new device", async || {
        Ok(values(&testbed, thing(second)).await? == [32.0, 27.2])
    })
    .await?;
    let model = printed_id(&output, "model")?;
    let hot_payload = &uplink(first, hot);
    let probe = AlarmProbe { thing: thing(first), model, topic: &topic(first), hot_payload };
    assert_eq!(testbed.alarm(id, probe).await?.1, 3_200);
    let status = status(&testbed).await?;
    assert_eq!(status["subscriptions"], 1);
    assert_eq!(status["waiting"][thing(unlisted).to_string()]["messages"], 1);
    assert_eq!(testbed.temperatures(thing(second)).await?[0]["gateway"], status["account"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_zigbee_devices_wait_for_enrollment_and_are_rejected_after_removal() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let id = "urn:example:room:{{NAME}}";
    let topic = "zigbee2mqtt/Cold room";
    let mapping = "--mapping models/climate/zigbee2mqtt-climate.mapping.json";
    let output = testbed.run(&format!("fleet add {id} --mqtt BROKER/zigbee2mqtt/{{{{NAME}}}} {mapping}"))?;
    let message = |degrees: f64| json!({ "linkquality": 120, "temperature": degrees, "voltage": 3025 }).to_string();
    wait_until("a device that awaits enrollment", async || {
        testbed.publish(topic, message(4.0)).await?;
        Ok(testbed.run(&format!("thing show {id}"))?.contains("waiting    NAME=Cold room"))
    })
    .await?;
    let thing = printed_id(&testbed.run(&format!("fleet enroll {id} --waiting"))?, "thing")?;
    testbed.restart().await?;
    testbed.publish_until_observed(thing, topic, &message(4.0)).await?;
    let instance = "urn:example:room:Cold%20room";
    let probe = AlarmProbe { thing, model: printed_id(&output, "model")?, topic, hot_payload: &message(31.0) };
    assert_eq!(testbed.alarm(instance, probe).await?.1, 3_100);
    testbed.run(&format!("thing remove {instance}"))?;
    wait_until("a rejection", async || {
        testbed.publish(topic, message(5.0)).await?;
        Ok(status(&testbed).await?["rejections"].to_string().contains("removed from the fleet"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_amqp_sensor_raises_an_alarm() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Amqp).await?;
    let output = testbed.run(&format!("thing add urn:example:oven --amqp BROKER/%2F/oven {JSON}"))?;
    let thing = printed_id(&output, "thing")?;
    let model = printed_id(&output, "model")?;
    testbed.publish_until_observed(thing, "oven", r#"{"temperature": 20}"#).await?;
    let probe = AlarmProbe { thing, model, topic: "oven", hot_payload: r#"{"temperature": 45}"# };
    assert_eq!(testbed.alarm("urn:example:oven", probe).await?.1, 4_500);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_sparkplug_aliases_resolve_from_birth_and_node_death_marks_device_offline() -> eyre::Result<()> {
    // Generated with pysparkplug 0.6.1. The birth has bdSeq 0 and Temperature (Int8, alias 1) = -5. The data has only
    // alias 1 = -6.
    let birth = hex!(
        "0880d095ffbc3112120a0562645365711880d095ffbc3120085800121b0a0b54656d706572617475726510011880d095ffbc31200150fb01"
    );
    let data = hex!("08e8d795ffbc31120c100118e8d795ffbc3150fa011801");
    let dir = tempfile::tempdir()?;
    let mut testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mut edge_node = mosquitto("mosquitto_sub", &testbed, "spBv1.0/plant/NCMD/line-1");
    let mut edge_node = edge_node.args(["-C", "1", "-W", "90"]).stdout(std::process::Stdio::null()).spawn()?;
    let add = |id: &str, node: &str| {
        testbed.run(&format!(
            "fleet add urn:example:{id} --mqtt BROKER/spBv1.0/plant/DDATA/{node}/{{{{DEVICE}}}} --admit 9 \
             --mapping models/climate/sparkplug-climate.mapping.json"
        ))
    };
    assert!(add("{{DEVICE}}", "+").is_err_and(|error| format!("{error:?}").contains("edge node")));
    let output = add("{{NODE}}:{{DEVICE}}", "{{NODE}}")?;
    let thing = instance_name(printed_id(&output, "fleet")?, "urn:example:line-1:freezer");
    let topic = |name: &str| format!("spBv1.0/plant/{name}");
    wait_until("a rebirth request", async || {
        testbed.publish(&topic("DDATA/line-1/freezer"), &data[..]).await?;
        Ok(edge_node.try_wait()?.is_some_and(|status| status.success()))
    })
    .await?;
    let node_payload = &birth[..27];
    for session in 1..=2 {
        testbed.publish(&topic("NBIRTH/line-1"), node_payload).await?;
        testbed.publish(&topic("DBIRTH/line-1/freezer"), &birth[..]).await?;
        testbed.publish(&topic("DDATA/line-1/freezer"), &data[..]).await?;
        wait_until("both values", async || Ok(values(&testbed, thing).await? == [-5.0, -6.0].repeat(session))).await?;
        // The first death reaches a gateway that has not seen the device since its start.
        if session == 1 {
            testbed.restart().await?;
        }
        let client = testbed.client().await?;
        let is_offline = async || client.view(THINGS_ADDRESS, &IThings::isOfflineCall { thing }).await;
        assert!(!is_offline().await?);
        testbed.publish(&topic("NDEATH/line-1"), node_payload).await?;
        wait_until("the death certificate", &is_offline).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_quorum_of_gateways_enrolls_a_device_and_delivers_messages_once_in_order() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let config = allow("mqtt", "127.0.0.1", "127.0.0.1", testbed.broker.port());
    let mut gateways = Vec::new();
    for index in 0..3 {
        gateways.push(
            GatewayProcess::start(&dir.path().join(index.to_string()), index, testbed.node.rpc.url(), &config).await?,
        );
    }
    retain(&testbed, "door/1", r#"{"temperature": 1}"#);
    let accounts: String = (0..3).map(|index| format!(" --gateway {}", gateway_key(index).address())).collect();
    let silent = alloy_primitives::Address::repeat_byte(1);
    let fleet = "fleet add urn:example:{{N}} --mqtt BROKER/door/{{N}} --admit 1 --min-trust quorum";
    let add = format!("{fleet} {JSON}{accounts} --gateway {silent}");
    let refusal = testbed.run(&add).unwrap_err().to_string();
    assert!(refusal.contains("the mapping reads no timestamp"), "{refusal}");
    let output = testbed.run(&format!("{add} --drop-repeats"))?;
    let thing = instance_name(printed_id(&output, "fleet")?, "urn:example:1");
    wait_until("the retained value", async || Ok(values(&testbed, thing).await? == [1.0])).await?;
    let all = [1.0, 2.0, 3.0, 2.0, 3.0, 2.0, 2.0, 2.0, 4.0];
    let payload = |(degrees, counter): (&f64, u8)| json!({ "temperature": degrees, "counter": counter }).to_string();
    let messages = all[1..].iter().zip(1..).map(payload).map(String::into_bytes);
    testbed.broker.publish("door/1", messages.collect()).await?;
    wait_until("the last value", async || Ok(values(&testbed, thing).await?.contains(&4.0))).await?;
    assert_eq!(values(&testbed, thing).await?, all);
    assert_eq!(testbed.temperatures(thing).await?[0]["trustLevel"], "quorum");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_retained_value_counts_once_and_old_topic_is_unsubscribed() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    retain(&testbed, "old", r#"{"temperature": 1}"#);
    let thing = printed_id(&testbed.run(&format!("thing add urn:example:t --mqtt BROKER/old {JSON}"))?, "thing")?;
    wait_until("the retained value", async || Ok(values(&testbed, thing).await? == [1.0])).await?;
    testbed.publish("old", r#"{"temperature": 1.5}"#).await?;
    wait_until("a value that is not retained", async || Ok(values(&testbed, thing).await? == [1.0, 1.5])).await?;
    testbed.restart().await?;
    // The broker sends queued messages before retained ones, so the second rejection comes after both.
    for messages in 1..=2 {
        testbed.publish("old", "no JSON").await?;
        wait_until("a rejection", async || Ok(status(&testbed).await?["rejections"][0]["messages"] == messages))
            .await?;
    }
    retain(&testbed, "new", r#"{"temperature": 2}"#);
    testbed.run(&format!("thing add urn:example:t --mqtt BROKER/new {JSON}"))?;
    wait_until("the new topic", async || Ok(values(&testbed, thing).await?.contains(&2.0))).await?;
    testbed.publish("old", r#"{"temperature": 3}"#).await?;
    testbed.publish("new", r#"{"temperature": 4}"#).await?;
    wait_until("the last value", async || Ok(values(&testbed, thing).await?.contains(&4.0))).await?;
    assert_eq!(values(&testbed, thing).await?, [1.0, 1.5, 2.0, 4.0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_and_try_explain_rejected_values() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let payload = r#"{"temperature": 21.5, "humidity": 250}"#;
    let explains = |text: &str| {
        text.contains("21.5") && text.lines().any(|line| line.contains("rejected") && line.contains("250"))
    };
    retain(&testbed, "t/1", payload);
    let tried = testbed.run(&format!("gateway try BROKER/t/{{{{N}}}} {JSON}"))?;
    assert!(explains(&tried), "{tried}");
    testbed.run(&format!("fleet add urn:example:{{{{N}}}} --mqtt BROKER/t/{{{{N}}}} --admit 1 {JSON}"))?;
    let file = dir.path().join("watched");
    let mut watch = testbed.command("thing watch urn:example:{{N}}")?.stdout(fs::File::create(&file)?).spawn()?;
    let explained = wait_until("the reason for the rejection", async || {
        testbed.publish("t/1", payload).await?;
        Ok(explains(&fs::read_to_string(&file)?))
    })
    .await;
    let nothing = wait_until("a payload without values", async || {
        testbed.publish("t/1", r#"{"temp": 3}"#).await?;
        Ok(fs::read_to_string(&file)?.contains(r#"decodes nothing from {"temp": 3}"#))
    })
    .await;
    watch.kill()?;
    watch.wait()?;
    explained.and(nothing)
}

#[tokio::test(flavor = "multi_thread")]
async fn long_encrypted_meter_is_read_as_a_thing_and_as_a_fleet_instance() -> eyre::Result<()> {
    // A Kamstrup Multical 21 telegram from the wmbusmeters tests, with a reading of 6,408 liters.
    let telegram = "2A442D2C998734761B168D2091D37CAC21E1D68CDAFFCD3DC452BD802913FF7B1706CA9E355D6C2701CC24";
    let dir = tempfile::tempdir()?;
    let owner = pervade_tests::harness::dev_account(0).address();
    fs::write(dir.path().join("keys"), "76348799 28F64A24988064A079AA2C807D6102AE")?;
    let keys = format!("[[keys]]\ncipher = 'wmbus'\nfile = 'keys'\nsource = 'BROKER/meter/*'\ntenants = ['{owner}']\n")
        + "operations = ['subscribe']";
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, &keys).await?;
    let mapping = "models/water-meter/mbus-water.mapping.json";
    let client = testbed.client().await?;
    let defined = testbed.run(&format!("mapping define {mapping}"))?;
    let call = ISemantics::mappingOfCall { mappingId: printed_id(&defined, "mapping")? };
    let model = client.view(SEMANTICS_ADDRESS, &call).await?.model;
    let add = |what: &str| testbed.run(&format!("{what} --cipher wmbus --mapping {mapping}"));
    let added = add("thing add urn:example:water --mqtt BROKER/meter/1")?;
    assert!(added.contains("a recorded telegram can pass for a new one"), "{added}");
    let alone = printed_id(&added, "thing")?;
    let fleet = printed_id(&add("fleet add urn:example:{{N}} --mqtt BROKER/meter/{{N}} --admit 1")?, "fleet")?;
    let property = keccak256("http://qudt.org/vocab/quantitykind/LiquidVolume");
    for thing in [alone, instance_name(fleet, "urn:example:1")] {
        let latest = ISemantics::latestCall { source: thing, subject: thing, model, property };
        wait_until("the reading", async || {
            testbed.publish("meter/1", telegram).await?;
            Ok(client.view(SEMANTICS_ADDRESS, &latest).await.is_ok_and(|seen| seen.number.as_i64() == 6_408))
        })
        .await?;
    }
    let names_register = |output: &str| output.contains("no rule reads") && output.contains("volume storage 1");
    super::explain::explained(&testbed, "urn:example:water", names_register).await
}
