//! Follows the messages of a private fleet through an embedded gateway whose node is killed.
use alloy_primitives::{B256, U64, U256, hex, keccak256};
use alloy_signer::SignerSync;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{DeviceMessage, IThings, SigningDomain, digest};
use pervade_tests::{
    gateway::{BrokerProtocol, CliTestbed, GatewayProcess, allow, gateway_key, printed_id, wait_until},
    harness::{parse_quantity, run_command},
};
use serde_json::{Value, json};
use std::{fs, time::UNIX_EPOCH};

const DEVICES: [&str; 2] = ["marked-a", "marked-b"];
const KILLS: usize = 3;
/// The messages of each device between two kills. They do not fit into one batch.
const MESSAGES: usize = 300;

async fn status(testbed: &CliTestbed) -> eyre::Result<Value> {
    Ok(testbed.node.rpc.call("pervade_gatewayStatus", json!([])).await?)
}

/// Returns the values of a device's readings, in order.
async fn readings(testbed: &CliTestbed, tag: B256) -> eyre::Result<Vec<Option<f64>>> {
    let mut filter = json!({ "source": tag, "fromBlock": "0x0", "order": "oldestFirst", "original": true });
    let mut numbers = Vec::new();
    loop {
        let page = testbed.node.rpc.call("pervade_getObservations", json!([filter])).await?;
        let entries = page["observations"].as_array().into_iter().flatten();
        numbers.extend(entries.map(|entry| entry["observation"]["value"].as_f64()));
        if page["next"].is_null() {
            return Ok(numbers);
        }
        filter["cursor"] = page["next"].clone();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_private_messages_are_committed_once_despite_kills_and_leave_no_trace() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "[batch]\ndelay_ms = 200").await?;
    let file = dir.path().join("mapping.json");
    let iri = "http://qudt.org/vocab/quantitykind/Temperature";
    fs::write(&file, json!({"format": "Json", "observations": [{"property": iri, "value": "$.t"}]}).to_string())?;
    let mapping = format!("--mapping {} --model models/climate/model.json", file.display());
    let added = testbed
        .run(&format!("fleet add urn:x:{{{{NAME}}}} --private --mqtt BROKER/marked-topic/{{{{NAME}}}} {mapping}"))?;
    let stream = printed_id(&added, "fleet")?;
    // Redeliveries that start with the packet ID 1 could be renumbered, so they would be kept and marked.
    testbed.publish("marked-topic/marked-first", r#"{"t":0}"#).await?;
    let first = testbed.node.rpc.call("pervade_getPrivateTag", json!([stream, "urn:x:marked-first"])).await?;
    let first = serde_json::from_value(first)?;
    wait_until("the first reading", async || Ok(readings(&testbed, first).await?.len() == 1)).await?;

    for kill in 0..KILLS {
        for device in DEVICES {
            let payload = |number| format!(r#"{{"t":{},"marked-payload":1}}"#, number as f64 / 100.0).into_bytes();
            let payloads = (kill * MESSAGES..(kill + 1) * MESSAGES).map(payload).collect();
            testbed.broker.publish(&format!("marked-topic/{device}"), payloads).await?;
        }
        testbed.restart().await?;
    }
    testbed.publish("marked-topic/marked-{", "marked-payload").await?;
    wait_until("the rejection of the last message, and an empty journal", async || {
        let status = status(&testbed).await?;
        Ok(status["rejections"][0].is_object() && status["messages"] == 0)
    })
    .await?;

    let expected: Vec<_> = (0..KILLS * MESSAGES).map(|number| Some(number as f64 / 100.0)).collect();
    for device in DEVICES {
        let tag = testbed.node.rpc.call("pervade_getPrivateTag", json!([stream, format!("urn:x:{device}")])).await?;
        let tag = serde_json::from_value(tag)?;
        wait_until("all readings", async || Ok(readings(&testbed, tag).await?.len() >= expected.len())).await?;
        assert_eq!(readings(&testbed, tag).await?, expected);
    }
    let mut visible = [status(&testbed).await?.to_string(), testbed.node.log()].concat().into_bytes();
    for name in ["journal.redb", "journal.log", "keys"] {
        visible.extend(fs::read(dir.path().join("node/gateway").join(name))?);
    }
    for marker in ["marked-".to_owned(), hex::encode("marked-")] {
        assert!(!visible.windows(marker.len()).any(|part| part == marker.as_bytes()), "found {marker}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_late_backlog_of_a_signing_device_counts_once_at_its_event_times() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let key = gateway_key(3);
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "[batch]\ndelay_ms = 200").await?;
    let file = dir.path().join("mapping.json");
    let iri = "http://qudt.org/vocab/quantitykind/Temperature";
    fs::write(&file, json!({"format": "Json", "observations": [{"property": iri, "value": "$.t"}]}).to_string())?;
    let public_key = hex::encode(key.credential().verifying_key().to_encoded_point(true));
    let flags = format!("--mapping {} --model models/climate/model.json --device-key", file.display());
    let added =
        testbed.run(&format!("thing add urn:x:truck --private --mqtt BROKER/truck {flags} secp256k1:{public_key}"))?;
    let thing = printed_id(&added, "thing")?;
    let mapping = printed_id(&added, "mapping")?;
    let rpc = &testbed.node.rpc;
    let domain = SigningDomain {
        chain_id: serde_json::from_value::<U64>(rpc.call("eth_chainId", json!([])).await?)?.to(),
        genesis_hash: serde_json::from_value(rpc.call("pervade_signingDomain", json!([])).await?["salt"].take())?,
    };
    let now_ms = UNIX_EPOCH.elapsed()?.as_secs() * 1_000;
    for (hours, signer) in [(7, &key), (7, &key), (5, &gateway_key(2)), (2, &key)] {
        let payload = json!({ "t": hours }).to_string();
        let time_ms = now_ms - hours * 3_600_000;
        let signed = DeviceMessage {
            thing,
            generation: 1,
            sequence: hours,
            observedAtMs: time_ms,
            mappingId: mapping,
            payloadHash: keccak256(&payload),
        };
        let signature = hex::encode_prefixed(signer.sign_hash_sync(&digest(&signed, domain))?.as_bytes());
        let envelope = json!({
            "sequence": hours, "observedAtMs": time_ms, "mappingId": mapping,
            "payload": hex::encode_prefixed(payload), "signature": signature,
        });
        testbed.publish("truck", envelope.to_string()).await?;
    }
    wait_until("the last reading", async || Ok(readings(&testbed, thing).await?.contains(&Some(2.0)))).await?;
    assert_eq!(readings(&testbed, thing).await?, [Some(7.0), Some(2.0)]);
    testbed.run("thing remove urn:x:truck --discard-waiting")?;
    for command in ["thing history urn:x:truck", "readings export - --thing urn:x:truck"] {
        for (period, count) in [("--from 8h --to 1h", 2), ("--from 30m", 0)] {
            let output = testbed.run(&format!("{command} {period}"))?;
            assert_eq!(output.matches("Temperature").count(), count, "{command} {period}: {output}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_correction_of_a_private_thing_changes_nothing_until_it_is_signed() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let add = format!("thing add urn:x:a --private --mqtt BROKER/a {}", super::explain::mapping(dir.path(), "v")?);
    let thing = printed_id(&testbed.run(&add)?, "thing")?;
    let account = testbed.client().await?.address();
    let ask = async |method: &str| testbed.node.rpc.call(method, json!([thing])).await;
    let correct = async |title: &str| {
        let request = json!([{ "account": account, "action": { "correct": { "thing": thing, "title": title } } }]);
        let action = testbed.node.rpc.call("pervade_prepareThingAction", request).await?;
        assert_eq!(action["isApproved"], true, "{action}");
        eyre::Ok(action)
    };

    // The node stores both versions, because it must have a definition before the chain names its hash.
    let registered = ask("pervade_getPrivateDefinition").await?;
    let accepted = correct("Accepted").await?;
    correct("Declined").await?;
    assert_eq!(ask("pervade_getPrivateDefinition").await?, registered);

    let input = hex::decode(accepted["transactions"][0]["data"].as_str().unwrap_or_default())?;
    testbed.client().await?.send(THINGS_ADDRESS.into(), input.into(), U256::ZERO).await?;
    wait_until("the new name", async || Ok(ask("pervade_getThingSettings").await?["title"] == "Accepted")).await?;

    // This command searches all stored versions for the registered one.
    assert_eq!(printed_id(&testbed.run(&add)?, "thing")?, thing);
    assert_ne!(ask("pervade_getThingSettings").await?["title"], "Declined");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_fleet_whose_definition_changed_after_the_backup_can_be_redefined() -> eyre::Result<()> {
    redefine_after_a_restore(" --admit 0").await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_redefined_fleet_admits_no_new_device_although_its_backup_had_no_quota() -> eyre::Result<()> {
    redefine_after_a_restore("").await
}

async fn redefine_after_a_restore(quota: &str) -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = super::explain::mapping(dir.path(), "v")?;
    let key = hex::encode(gateway_key(1).credential().verifying_key().to_encoded_point(true));
    let add = format!("fleet add urn:x:{{{{N}}}} --private --mqtt BROKER/f/{{{{N}}}} {mapping}");
    let fleet = printed_id(&testbed.run(&format!("{add}{quota} --device-key urn:x:k=secp256k1:{key}"))?, "fleet")?;
    if !quota.is_empty() {
        testbed.run("fleet enroll urn:x:{{N}} N=a")?;
    }
    let owner = testbed.client().await?.address();
    let deliver = async |testbed: &CliTestbed, count: usize| {
        testbed.publish("f/a", json!({ "v": count }).to_string()).await?;
        wait_until("the reading", async || {
            // The node resolves the ID once it has a message of the device.
            let resolved = testbed.node.rpc.call("pervade_resolveThing", json!(["urn:x:a", owner, true])).await;
            let Ok(tag) = resolved else { return Ok(false) };
            Ok(readings(testbed, serde_json::from_value(tag)?).await?.len() == count)
        })
        .await
    };
    deliver(&testbed, 1).await?;
    let log = fs::read_to_string(dir.path().join("broker/mosquitto.log"))?;
    assert_eq!(log.matches(", c0, ").count(), 1, "an enrollment must not interrupt the lasting session: {log}");
    let error = |result: eyre::Result<String>| result.map_or_else(|error| error.to_string(), |_| String::new());
    assert!(error(testbed.run(&format!("{add} --redefine"))).contains("no outdated definition"));

    // A restored store lacks the definitions since its backup.
    let definitions =
        || fs::read_dir(dir.path().join("node/private/definitions"))?.map(|file| Ok(file?.path())).collect();
    let saved: eyre::Result<Vec<_>> = definitions();
    assert!(testbed.run("fleet enroll urn:x:{{N}} --admit 5")?.contains("pervade backup"));
    let saved = saved?;
    definitions()?.iter().filter(|path| !saved.contains(path)).try_for_each(fs::remove_file)?;
    testbed.restart().await?;
    wait_until("the advice", async || Ok(error(testbed.run(&add)).contains("pass --redefine"))).await?;
    assert!(error(testbed.run(&format!("{add} --redefine --admit 1"))).contains("fleet enroll --admit"));
    assert_eq!(printed_id(&testbed.run(&format!("{add} --redefine"))?, "fleet")?, fleet);
    deliver(&testbed, 2).await?;

    let stored = testbed.node.rpc.call("pervade_getPrivateDefinition", json!([fleet])).await?;
    let text = String::from_utf8_lossy(&hex::decode(stored["definition"].as_str().unwrap_or_default())?).into_owned();
    assert!(text.contains(&key) && text.contains(r#""limit":0"#), "{text}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_alarms_and_exports_point_out_mistyped_names() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = super::explain::mapping(dir.path(), "v")?;
    let add = format!("fleet add urn:x:{{{{N}}}}:eu --private --admit 1 --mqtt BROKER/x/{{{{N}}}} {mapping}");
    let fleet = printed_id(&testbed.run(&add)?, "fleet")?;
    let alarm = |id: &str| testbed.run(&format!("thing alarm {id} --fleet {fleet} level --above 8"));
    assert!(alarm("urn:x:a:ue").unwrap_err().to_string().contains("has the form urn:x:{{N}}:eu"));
    assert!(alarm("urn:x:a:eu")?.contains("has no message of urn:x:a:eu"));

    testbed.publish("x/a", json!({ "v": 1 }).to_string()).await?;
    let export = |flags: &str| testbed.run(&format!("readings export - --format jsonl --thing {fleet} {flags}"));
    wait_until("the reading", async || Ok(!export("--retained")?.is_empty())).await?;
    assert!(!alarm("urn:x:a:eu")?.contains("has no message"));
    assert!(alarm("urn:x:b:eu").unwrap_err().to_string().contains("is not enrolled"));

    let reading: Value = serde_json::from_str(&export("--retained")?)?;
    let property = format!("--property {}", reading["propertyId"].as_str().unwrap_or_default());
    assert_eq!(export(&property)?.lines().count(), 1);
    assert_eq!(export(&format!("{property} --to 2001-01-01"))?, "", "a quiet period is no error");
    for flags in ["--subject urn:typo".to_owned(), format!("{property} --property urn:typo")] {
        assert!(export(&flags).unwrap_err().to_string().contains("no reading with urn:typo"), "{flags}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_commands_refuse_an_empty_range_of_time() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let prove = format!("readings prove {} --thing urn:y", dir.path().join("proof").display());
    for command in ["readings export -", "thing history urn:y", prove.as_str()] {
        for range in ["--from 2026-03-01 --to 2026-03-01", "--from 1h --to 8h"] {
            let error = testbed.run(&format!("{command} {range}")).unwrap_err().to_string();
            assert!(error.contains("is empty; its end is not included"), "{error}");
        }
    }

    let shortest = testbed.command("readings export - --from 1700000000000 --to 1700000000001")?.output()?;
    assert!(shortest.status.success());
    assert!(String::from_utf8(shortest.stderr)?.contains("no matching readings"));
    Ok(())
}

/// Moves a fleet away from a gateway that is down and back, with an erasure in between. The moves are direct calls, so
/// only the chain tells the gateway of them.
async fn check_return(loses_journal: bool) -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let config = allow("mqtt", "127.0.0.1", "127.0.0.1", testbed.broker.port()) + "[batch]\ndelay_ms = 200\n";
    let rpc = testbed.node.rpc.url();
    let mut first = GatewayProcess::start(&dir.path().join("first"), 0, rpc, &config).await?;
    let second = GatewayProcess::start(&dir.path().join("second"), 1, rpc, &config).await?;
    let is_subscribed = async |gateway: &GatewayProcess| -> eyre::Result<bool> {
        let status = gateway.status().await?;
        Ok(status["head"] != 0 && status["lookups"] == 0 && status["sources"][0]["state"] == "connected")
    };
    let added = testbed.run(&format!(
        "fleet add urn:x:{{{{N}}}} --private --mqtt BROKER/x/{{{{N}}}} --no-check --no-handover --gateway {} \
         --mapping models/climate/json-sensor.mapping.json",
        gateway_key(0).address()
    ))?;
    let fleet = printed_id(&added, "fleet")?;
    let assign = async |gateway: u32| -> eyre::Result<()> {
        let call = IThings::assignGatewaysCall { thing: fleet, gateways: vec![gateway_key(gateway).address()] };
        testbed.client().await?.things(&call).await.map(drop)
    };
    wait_until("the first gateway", async || is_subscribed(&first).await).await?;
    let tag: B256 =
        serde_json::from_value(testbed.node.rpc.call("pervade_getPrivateTag", json!([fleet, "urn:x:a"])).await?)?;
    let publish =
        async |temperature: u8| testbed.publish("x/a", json!({ "temperature": temperature }).to_string()).await;
    let has = async |value: f64| -> eyre::Result<bool> {
        Ok(readings(&testbed, tag).await.is_ok_and(|all| all.contains(&Some(value))))
    };

    // The control: a gateway that was only down gets what has waited for it.
    first.kill()?;
    publish(1).await?;
    first.restart().await?;
    wait_until("the waiting reading", async || has(1.0).await).await?;

    first.kill()?;
    assign(1).await?;
    wait_until("the second gateway", async || is_subscribed(&second).await).await?;
    publish(2).await?;
    wait_until("the reading to erase", async || has(2.0).await).await?;
    testbed.run(&format!("private erase {fleet} --yes"))?;

    assign(0).await?;
    if loses_journal {
        fs::remove_dir_all(dir.path().join("first/journal"))?;
    }
    first.restart().await?;
    wait_until("the return", async || is_subscribed(&first).await).await?;
    publish(3).await?;
    wait_until("the new reading", async || has(3.0).await).await?;
    assert_eq!(readings(&testbed, tag).await?, [Some(3.0)]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_stream_that_returns_to_a_gateway_that_was_down_gets_no_erased_reading() -> eyre::Result<()> {
    check_return(false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_stream_that_returns_to_a_gateway_without_its_journal_gets_no_erased_reading() -> eyre::Result<()> {
    check_return(true).await
}

/// A private fleet with enough devices that each of two gateways commits some of them.
struct SharedFleet {
    name: &'static str,
    id: B256,
}

impl SharedFleet {
    const DEVICES: usize = 8;

    fn add(testbed: &CliTestbed, name: &'static str) -> eyre::Result<Self> {
        let added = testbed.run(&format!(
            "fleet add urn:{name}:{{{{N}}}} --private --mqtt BROKER/{name}/{{{{N}}}} --no-check --no-handover \
             --gateway {} --mapping models/climate/json-sensor.mapping.json",
            gateway_key(0).address()
        ))?;
        Ok(Self { name, id: printed_id(&added, "fleet")? })
    }

    async fn assign(&self, testbed: &CliTestbed, gateways: &[u32]) -> eyre::Result<()> {
        let gateways = gateways.iter().map(|index| gateway_key(*index).address()).collect();
        testbed.client().await?.things(&IThings::assignGatewaysCall { thing: self.id, gateways }).await.map(drop)
    }

    /// Publishes a temperature for every device.
    async fn publish(&self, testbed: &CliTestbed, temperature: u8) -> eyre::Result<()> {
        let payload = json!({ "temperature": temperature }).to_string();
        for device in 0..Self::DEVICES {
            testbed.publish(&format!("{}/{device}", self.name), &payload).await?;
        }
        Ok(())
    }

    /// Returns the number of readings with a temperature.
    async fn count(&self, testbed: &CliTestbed, temperature: u8) -> eyre::Result<usize> {
        let mut count = 0;
        for device in 0..Self::DEVICES {
            let id = format!("urn:{}:{device}", self.name);
            let tag = testbed.node.rpc.call("pervade_getPrivateTag", json!([self.id, id])).await?;
            // The node does not know a device before its first message.
            let values = readings(testbed, serde_json::from_value(tag)?).await.unwrap_or_default();
            count += values.iter().filter(|value| **value == Some(f64::from(temperature))).count();
        }
        Ok(count)
    }

    async fn wait_for(&self, testbed: &CliTestbed, temperature: u8, count: usize) -> eyre::Result<()> {
        wait_until(self.name, async || Ok(self.count(testbed, temperature).await? >= count)).await
    }
}

async fn wait_for_sources(gateway: &GatewayProcess, count: usize) -> eyre::Result<()> {
    wait_until("the subscriptions", async || {
        let status = gateway.status().await?;
        let connected = status["sources"].as_array().into_iter().flatten().filter(|it| it["state"] == "connected");
        Ok(status["head"] != 0 && status["lookups"] == 0 && connected.count() == count)
    })
    .await
}

/// Restarts the node without any of the blocks that it has now.
async fn prune_all_blocks(testbed: &mut CliTestbed, datadir: &str) -> eyre::Result<()> {
    let head = parse_quantity(&testbed.node.rpc.call("eth_blockNumber", json!([])).await?)?;
    for _ in 0..320 {
        testbed.node.rpc.call("evm_mine", json!([])).await?;
    }
    let prune = || {
        let pruned = run_command(["datadir", "prune", "--datadir", datadir, "--keep", "10", "--keep-blocks", "300"])?;
        assert!(pruned.status.success(), "{pruned:?}");
        Ok(())
    };
    testbed.restart_after(prune).await?;

    let rpc = &testbed.node.rpc;
    assert!(parse_quantity(&rpc.call("eth_capabilities", json!([])).await?["receipts"]["oldestBlock"])? > head);
    wait_until(
        "the private store",
        async || Ok(rpc.call("pervade_privateStatus", json!([])).await?["isSynced"] == true),
    )
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_gateway_that_was_down_discards_only_the_backlogs_of_returns_although_its_node_has_pruned()
-> eyre::Result<()> {
    const ALL: usize = SharedFleet::DEVICES;
    let dir = tempfile::tempdir()?;
    let mut testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let config = allow("mqtt", "127.0.0.1", "127.0.0.1", testbed.broker.port()) + "[batch]\ndelay_ms = 200\n";
    let mut first = GatewayProcess::start(&dir.path().join("first"), 0, testbed.node.rpc.url(), &config).await?;
    let mut second = GatewayProcess::start(&dir.path().join("second"), 1, testbed.node.rpc.url(), &config).await?;

    // Two fleets leave the first gateway and return, one of them after an erasure. The other two never leave it.
    let erased = SharedFleet::add(&testbed, "erased")?;
    let returned = SharedFleet::add(&testbed, "returned")?;
    let stayed = SharedFleet::add(&testbed, "stayed")?;
    let untouched = SharedFleet::add(&testbed, "untouched")?;
    let fleets = [&erased, &returned, &stayed, &untouched];
    wait_for_sources(&first, 4).await?;
    first.kill()?;

    erased.assign(&testbed, &[1]).await?;
    returned.assign(&testbed, &[1]).await?;
    stayed.assign(&testbed, &[0, 1]).await?;
    wait_for_sources(&second, 3).await?;
    for fleet in fleets {
        fleet.publish(&testbed, 1).await?;
    }
    erased.wait_for(&testbed, 1, ALL).await?;
    returned.wait_for(&testbed, 1, ALL).await?;
    stayed.wait_for(&testbed, 1, 1).await?;
    testbed.run(&format!("private erase {} --yes", erased.id))?;
    erased.assign(&testbed, &[0, 1]).await?;
    returned.assign(&testbed, &[0]).await?;
    wait_for_sources(&second, 2).await?;
    second.stop().await?;

    Box::pin(prune_all_blocks(&mut testbed, &dir.path().join("node").display().to_string())).await?;
    stayed.assign(&testbed, &[0, 1, 2]).await?;
    stayed.assign(&testbed, &[0, 1]).await?;
    assert!(stayed.count(&testbed, 1).await? < ALL, "some readings must wait for the first gateway");
    first.restart().await?;
    second.restart().await?;
    wait_for_sources(&first, 4).await?;
    wait_for_sources(&second, 2).await?;

    // A new reading follows whatever a gateway commits of its backlog.
    for fleet in fleets {
        fleet.publish(&testbed, 2).await?;
    }
    let mut old_readings = Vec::new();
    for fleet in fleets {
        fleet.wait_for(&testbed, 2, ALL).await?;
        old_readings.push((fleet.name, fleet.count(&testbed, 1).await?));
    }
    assert_eq!(old_readings, [("erased", 0), ("returned", ALL), ("stayed", ALL), ("untouched", ALL)]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_export_of_all_private_streams_warns_of_erased_readings() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let warnings = |flags: &str| -> eyre::Result<String> {
        let output = testbed.command(&format!("readings export - {flags}"))?.output()?;
        assert!(output.status.success(), "{output:?}");
        Ok(String::from_utf8(output.stderr)?)
    };
    assert!(warnings("--private")?.contains("reads no private stream"));

    let mapping = super::explain::mapping(dir.path(), "v")?;
    let add = format!("fleet add urn:x:{{{{N}}}} --private --admit 1 --mqtt BROKER/x/{{{{N}}}} {mapping}");
    let fleet = printed_id(&testbed.run(&add)?, "fleet")?;
    testbed.publish("x/a", json!({ "v": 1 }).to_string()).await?;
    wait_until("the reading", async || Ok(testbed.run("readings export - --private")?.contains("urn:x:a"))).await?;
    assert_eq!(warnings("--private")?, "");

    testbed.run(&format!("private erase {fleet} --yes"))?;
    wait_until("the warning", async || Ok(warnings("--private")?.contains("are erased"))).await?;
    assert!(!warnings("--private --from 2100-01-01")?.contains("are erased"));

    testbed.run(&format!("thing remove {fleet} --discard-waiting"))?;
    assert!(warnings(&format!("--thing {fleet}"))?.contains("are erased"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_private_devices_get_an_alarm_before_their_first_reading() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let mapping = super::explain::mapping(dir.path(), "v")?;
    testbed.run(&format!("thing add urn:y --private --mqtt BROKER/y {mapping}"))?;
    testbed.run(&format!("fleet add urn:x:{{{{N}}}} --private --mqtt BROKER/x/{{{{N}}}} {mapping}"))?;
    for (thing, limit) in [("urn:y", 8), ("urn:x:{{N}}", 20), ("urn:x:a --fleet urn:x:{{N}}", 8)] {
        testbed.run(&format!("thing alarm {thing} level --above {limit}"))?;
    }
    let refusal = testbed.run("thing alarm a --fleet urn:x:{{N}} level --above 8").unwrap_err().to_string();
    assert!(refusal.contains("which starts with urn:x:"), "{refusal}");
    for (topic, value) in [("y", 9), ("x/b", 9), ("x/c", 21), ("x/a", 9)] {
        testbed.publish(topic, json!({ "v": value }).to_string()).await?;
    }
    let mut alarms = Vec::new();
    wait_until("an alarm of each trigger", async || {
        let page = testbed.node.rpc.call("pervade_getAlarms", json!([])).await?;
        alarms = page["alarms"].as_array().cloned().unwrap_or_default();
        Ok(alarms.len() >= 3)
    })
    .await?;
    alarms.sort_by_key(|alarm| alarm["triggerId"].to_string());
    let tags = Value::from_iter(alarms.iter().map(|alarm| alarm["thing"].clone()));
    assert_eq!(
        testbed.node.rpc.call("pervade_getThingIds", json!([tags, true])).await?,
        json!(["urn:y", "urn:x:c", "urn:x:a"])
    );
    Ok(())
}
