//! Devices as they are sold, on real brokers, brought to the chain by commands alone.
use alloy_primitives::{B256, hex, keccak256};
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{ISemantics, IThings, fleet::instance_name};
use pervade_tests::gateway::{GatewayProcess, Plant, Protocol, allow, gateway_key, named, until};
use serde_json::{Value, json};
use std::{fs, process::Command};

const JSON: &str = "--mapping models/climate/json-sensor.mapping.json";

async fn values(plant: &Plant, thing: B256) -> eyre::Result<Vec<f64>> {
    Ok(plant.temperatures(thing).await?.iter().filter_map(|entry| entry["observation"]["value"].as_f64()).collect())
}

async fn status(plant: &Plant) -> eyre::Result<Value> {
    Ok(plant.node.rpc.call("pervade_gatewayStatus", json!([])).await?)
}

fn mosquitto(program: &str, plant: &Plant, topic: &str) -> Command {
    let mut command = Command::new(program);
    command.args(["-h", "127.0.0.1", "-p", &plant.broker.port().to_string(), "-q", "1", "-t", topic]);
    command
}

fn retain(plant: &Plant, topic: &str, payload: &str) {
    assert!(mosquitto("mosquitto_pub", plant, topic).args(["-r", "-m", payload]).status().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn lorawan_devices_join_a_fleet_by_its_rule_and_give_an_alarm() -> eyre::Result<()> {
    let folder = tempfile::tempdir()?;
    let plant = Plant::start(folder.path(), Protocol::Mqtt).await?;
    let mapping = folder.path().join("uplink.json");
    fs::write(
        &mapping,
        plant.run("mapping wrap envelopes/chirpstack.json models/climate/milesight-em300.mapping.json")?,
    )?;
    let id = "urn:dev:mac:{{EUI}}";
    let topics = "application/+/device/{{EUI}}/event/up";
    let said = plant.run(&format!(
        "fleet add {id} --mqtt BROKER/{topics} --mapping {} --model models/climate/model.json --admit 2 --admit-prefix urn:dev:mac:1",
        mapping.display()
    ))?;
    let fleet = named(&said, "fleet")?;
    let thing = |eui: &str| instance_name(fleet, &format!("urn:dev:mac:{eui}"));
    let topic = |eui: &str| format!("application/7/device/{eui}/event/up");
    let uplink =
        |eui: &str, data: &str| json!({ "deviceInfo": { "devEui": eui }, "fPort": 85, "data": data }).to_string();
    let (mild, hot) = ("AXVkA2cQAQRoYA==", "AXVkA2dAAQRoYA==");
    let (first, second, stranger) = ("1000000000000001", "1000000000000002", "2000000000000001");
    plant.introduce(thing(first), &topic(first), &uplink(first, mild)).await?;
    for (eui, data) in [(stranger, hot), (second, hot), (second, mild)] {
        plant.say(&topic(eui), uplink(eui, data)).await?;
    }
    until("the first messages of a new device", async || Ok(values(&plant, thing(second)).await? == [32.0, 27.2]))
        .await?;
    let watched = (thing(first), named(&said, "model")?);
    assert_eq!(plant.alarm(id, watched, (&topic(first), &uplink(first, hot))).await?.1, 3_200);
    let status = status(&plant).await?;
    assert_eq!(status["subscriptions"], 1);
    assert_eq!(status["waiting"][thing(stranger).to_string()]["messages"], 1);
    assert_eq!(plant.temperatures(thing(second)).await?[0]["gateway"], status["account"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn zigbee_devices_wait_for_a_yes_and_are_not_heard_once_removed() -> eyre::Result<()> {
    let folder = tempfile::tempdir()?;
    let mut plant = Plant::start(folder.path(), Protocol::Mqtt).await?;
    let (id, topic) = ("urn:example:room:{{NAME}}", "zigbee2mqtt/Cold room");
    let mapping = "--mapping models/climate/zigbee2mqtt-climate.mapping.json";
    let said = plant.run(&format!("fleet add {id} --mqtt BROKER/zigbee2mqtt/{{{{NAME}}}} {mapping}"))?;
    let message = |degrees: f64| json!({ "linkquality": 120, "temperature": degrees, "voltage": 3025 }).to_string();
    until("a device that waits", async || {
        plant.say(topic, message(4.0)).await?;
        Ok(plant.run(&format!("fleet show {id}"))?.contains("waiting    NAME=Cold room"))
    })
    .await?;
    let thing = named(&plant.run(&format!("fleet enroll {id} --waiting"))?, "thing")?;
    plant.restart().await?;
    plant.introduce(thing, topic, &message(4.0)).await?;
    let own = "urn:example:room:Cold%20room";
    assert_eq!(plant.alarm(own, (thing, named(&said, "model")?), (topic, &message(31.0))).await?.1, 3_100);
    plant.run(&format!("thing remove {own}"))?;
    until("a refusal", async || {
        plant.say(topic, message(5.0)).await?;
        Ok(status(&plant).await?["refusals"].to_string().contains("removed from the fleet"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sensor_behind_an_amqp_queue_gives_an_alarm() -> eyre::Result<()> {
    let folder = tempfile::tempdir()?;
    let plant = Plant::start(folder.path(), Protocol::Amqp).await?;
    let said = plant.run(&format!("thing add urn:example:oven --amqp BROKER/%2F/oven {JSON}"))?;
    let watched = (named(&said, "thing")?, named(&said, "model")?);
    plant.introduce(watched.0, "oven", r#"{"temperature": 20}"#).await?;
    assert_eq!(plant.alarm("urn:example:oven", watched, ("oven", r#"{"temperature": 45}"#)).await?.1, 4_500);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sparkplug_device_is_read_by_its_birth_and_is_offline_after_the_death_of_its_node() -> eyre::Result<()> {
    // By pysparkplug 0.6.1: bdSeq 0 and Temperature (Int8, alias 1) -5; then alias 1 alone, -6.
    let birth = hex!(
        "0880d095ffbc3112120a0562645365711880d095ffbc3120085800121b0a0b54656d706572617475726510011880d095ffbc31200150fb01"
    );
    let data = hex!("08e8d795ffbc31120c100118e8d795ffbc3150fa011801");
    let folder = tempfile::tempdir()?;
    let plant = Plant::start(folder.path(), Protocol::Mqtt).await?;
    let mut edge_node = mosquitto("mosquitto_sub", &plant, "spBv1.0/plant/NCMD/line-1");
    let mut edge_node = edge_node.args(["-C", "1", "-W", "90"]).stdout(std::process::Stdio::null()).spawn()?;
    let said = plant.run(
        "fleet add urn:example:{{DEVICE}} --mqtt BROKER/spBv1.0/plant/DDATA/+/{{DEVICE}} --admit 9 \
         --mapping models/climate/sparkplug-climate.mapping.json",
    )?;
    let thing = instance_name(named(&said, "fleet")?, "urn:example:freezer");
    let say = async |topic: &str, payload: &[u8]| plant.say(&format!("spBv1.0/plant/{topic}"), payload).await;
    until("a request for the birth", async || {
        say("DDATA/line-1/freezer", &data).await?;
        Ok(edge_node.try_wait()?.is_some_and(|status| status.success()))
    })
    .await?;
    let (engineer, of_node) = (plant.engineer().await?, &birth[..27]);
    let is_offline = async || engineer.view(THINGS_ADDRESS, &IThings::isOfflineCall { thing }).await;
    for life in 1..=2 {
        say("NBIRTH/line-1", of_node).await?;
        say("DBIRTH/line-1/freezer", &birth).await?;
        say("DDATA/line-1/freezer", &data).await?;
        until("both values", async || Ok(values(&plant, thing).await? == [-5.0, -6.0].repeat(life))).await?;
        assert!(!is_offline().await?);
        say("NDEATH/line-1", of_node).await?;
        until("the death", &is_offline).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn three_gateways_of_four_enroll_a_device_and_bring_each_message_once_and_in_order() -> eyre::Result<()> {
    let folder = tempfile::tempdir()?;
    let plant = Plant::start(folder.path(), Protocol::Mqtt).await?;
    let config = allow("mqtt", "127.0.0.1", "127.0.0.1", plant.broker.port());
    let mut gateways = Vec::new();
    for index in 0..3 {
        gateways.push(
            GatewayProcess::start(&folder.path().join(index.to_string()), index, plant.node.rpc.url(), &config).await?,
        );
    }
    retain(&plant, "door/1", r#"{"temperature": 1}"#);
    let accounts: String = (0..3).map(|index| format!(" --gateway {}", gateway_key(index).address())).collect();
    let silent = alloy_primitives::Address::repeat_byte(1);
    let fleet = "fleet add urn:example:{{N}} --mqtt BROKER/door/{{N}} --admit 1 --voucher gateways";
    let said = plant.run(&format!("{fleet} {JSON}{accounts} --gateway {silent}"))?;
    let thing = instance_name(named(&said, "fleet")?, "urn:example:1");
    until("the retained value", async || Ok(values(&plant, thing).await? == [1.0])).await?;
    let all = [1.0, 2.0, 3.0, 2.0, 3.0, 2.0, 2.0, 2.0, 4.0];
    let messages = all[1..].iter().map(|degrees| json!({ "temperature": degrees }).to_string().into_bytes());
    plant.broker.publish("door/1", messages.collect()).await?;
    until("the last value", async || Ok(values(&plant, thing).await?.contains(&4.0))).await?;
    assert_eq!(values(&plant, thing).await?, all);
    assert_eq!(plant.temperatures(thing).await?[0]["voucher"], "gateways");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retained_value_counts_once_and_an_old_topic_no_more() -> eyre::Result<()> {
    let folder = tempfile::tempdir()?;
    let mut plant = Plant::start(folder.path(), Protocol::Mqtt).await?;
    retain(&plant, "old", r#"{"temperature": 1}"#);
    let thing = named(&plant.run(&format!("thing add urn:example:t --mqtt BROKER/old {JSON}"))?, "thing")?;
    until("the retained value", async || Ok(values(&plant, thing).await? == [1.0])).await?;
    plant.say("old", r#"{"temperature": 1.5}"#).await?;
    until("one that is not retained", async || Ok(values(&plant, thing).await? == [1.0, 1.5])).await?;
    plant.restart().await?;
    // What the broker queues comes before what it has retained; the second refusal after both.
    for messages in 1..=2 {
        plant.say("old", "no JSON").await?;
        until("a refusal", async || Ok(status(&plant).await?["refusals"][0]["messages"] == messages)).await?;
    }
    retain(&plant, "new", r#"{"temperature": 2}"#);
    plant.run(&format!("thing add urn:example:t --mqtt BROKER/new {JSON}"))?;
    until("the new topic", async || Ok(values(&plant, thing).await?.contains(&2.0))).await?;
    plant.say("old", r#"{"temperature": 3}"#).await?;
    plant.say("new", r#"{"temperature": 4}"#).await?;
    until("the last value", async || Ok(values(&plant, thing).await?.contains(&4.0))).await?;
    assert_eq!(values(&plant, thing).await?, [1.0, 1.5, 2.0, 4.0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_and_try_say_which_value_is_left_out_and_why() -> eyre::Result<()> {
    let folder = tempfile::tempdir()?;
    let plant = Plant::start(folder.path(), Protocol::Mqtt).await?;
    let payload = r#"{"temperature": 21.5, "humidity": 250}"#;
    let tells = |text: &str| {
        text.contains("21.5") && text.lines().any(|line| line.contains("left out") && line.contains("250"))
    };
    retain(&plant, "t/1", payload);
    let tried = plant.run(&format!("gateway try BROKER/t/{{{{N}}}} {JSON}"))?;
    assert!(tells(&tried), "{tried}");
    plant.run(&format!("fleet add urn:example:{{{{N}}}} --mqtt BROKER/t/{{{{N}}}} --admit 1 {JSON}"))?;
    let file = folder.path().join("watched");
    let mut watch = plant.command("thing watch urn:example:{{N}}")?.stdout(fs::File::create(&file)?).spawn()?;
    let told = until("a reason", async || {
        plant.say("t/1", payload).await?;
        Ok(tells(&fs::read_to_string(&file)?))
    })
    .await;
    let nothing = until("a payload without values", async || {
        plant.say("t/1", r#"{"temp": 3}"#).await?;
        Ok(fs::read_to_string(&file)?.contains(r#"finds nothing in {"temp": 3}"#))
    })
    .await;
    watch.kill()?;
    watch.wait()?;
    told.and(nothing)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_enciphered_meter_is_read_on_the_chain_alone_and_in_a_fleet() -> eyre::Result<()> {
    // A Kamstrup Multical 21 of wmbusmeters' tests, at 6,408 litres.
    let telegram = "2A442D2C998734761B168D2091D37CAC21E1D68CDAFFCD3DC452BD802913FF7B1706CA9E355D6C2701CC24";
    let (folder, owner) = (tempfile::tempdir()?, pervade_tests::harness::dev_account(0).address());
    fs::write(folder.path().join("keys"), "76348799 28F64A24988064A079AA2C807D6102AE")?;
    let keys =
        format!("[[keys]]\ncipher = 'wmbus'\nfile = 'keys'\nsource = 'BROKER/meter/*'\nregistered_by = ['{owner}']");
    let plant = Plant::start_with(folder.path(), Protocol::Mqtt, &keys).await?;
    let (mapping, engineer) = ("models/water-meter/mbus-water.mapping.json", plant.engineer().await?);
    let defined = plant.run(&format!("mapping define {mapping}"))?;
    let call = ISemantics::mappingOfCall { mappingId: named(&defined, "mapping")? };
    let model = engineer.view(SEMANTICS_ADDRESS, &call).await?.model;
    let add = |what: &str| plant.run(&format!("{what} --cipher wmbus --mapping {mapping}"));
    let alone = named(&add("thing add urn:example:water --mqtt BROKER/meter/1")?, "thing")?;
    let fleet = named(&add("fleet add urn:example:{{N}} --mqtt BROKER/meter/{{N}} --admit 1")?, "fleet")?;
    let property = keccak256("http://qudt.org/vocab/quantitykind/LiquidVolume");
    for thing in [alone, instance_name(fleet, "urn:example:1")] {
        let latest = ISemantics::latestCall { source: thing, subject: thing, model, property };
        until("the reading", async || {
            plant.say("meter/1", telegram).await?;
            Ok(engineer.view(SEMANTICS_ADDRESS, &latest).await.is_ok_and(|seen| seen.number.as_i64() == 6_408))
        })
        .await?;
    }
    Ok(())
}
