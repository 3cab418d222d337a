//! Things that are retired and added again, and alarms that outlive their firings.
use pervade_tests::{
    gateway::{BrokerProtocol, CliTestbed, printed_id, wait_until},
    harness::run_command,
};
use serde_json::json;

const MAPPING: &str = "--mapping models/climate/json-sensor.mapping.json";

fn payload(degrees: u32) -> String {
    json!({ "temperature": degrees }).to_string()
}

async fn wait_for_open_alarms(testbed: &CliTestbed, count: u64) -> eyre::Result<()> {
    wait_until("the open alarms", async || {
        let page = testbed.node.rpc.call("pervade_getAlarms", json!([])).await?;
        Ok(page["isLoading"] == false && page["openAlarms"] == count)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_thing_that_returns_publishes_nothing_of_its_private_time() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let add = format!("thing add urn:a --mqtt BROKER/a {MAPPING}");
    let thing = printed_id(&testbed.run(&add)?, "thing")?;
    testbed.publish_until_observed(thing, "a", &payload(1)).await?;
    testbed.run("thing remove urn:a")?;

    testbed.run(&format!("{add} --private"))?;
    let history = async || {
        testbed.publish("a", payload(77)).await?;
        let output = testbed.command("thing history urn:a")?.output()?;
        let warns = String::from_utf8(output.stderr)?.contains(&format!("name {thing} instead"));
        Ok(warns && String::from_utf8(output.stdout)?.contains("77"))
    };
    wait_until("a private reading, and the warning of the public ones", history).await?;
    let exported = testbed.command("readings export - --thing urn:a")?.output()?;
    assert!(String::from_utf8(exported.stderr)?.contains(&format!("name {thing} instead")));
    testbed.run("thing remove urn:a")?;

    testbed.run(&add)?;
    let values = async || -> eyre::Result<Vec<f64>> {
        let all = testbed.temperatures(thing).await?;
        Ok(all.iter().filter_map(|it| it["observation"]["value"].as_f64()).collect())
    };
    wait_until("a reading of the new generation", async || {
        testbed.publish("a", payload(2)).await?;
        Ok(values().await?.contains(&2.0))
    })
    .await?;
    assert!(!values().await?.contains(&77.0));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_device_of_a_fleet_that_becomes_private_points_to_its_public_readings() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let add = format!("fleet add urn:f:{{{{N}}}} --mqtt BROKER/f/{{{{N}}}} {MAPPING}");
    testbed.run(&add)?;
    let device = printed_id(&testbed.run("fleet enroll urn:f:{{N}} 1")?, "thing")?;
    assert!(testbed.run("thing remove urn:f:{{N}}")?.contains("Its readings stay under the identifier"));

    testbed.run(&format!("{add} --private --admit 1"))?;
    wait_until("the warning", async || {
        testbed.publish("f/1", payload(77)).await?;
        let output = testbed.command("thing history urn:f:1")?.output()?;
        Ok(String::from_utf8(output.stderr)?.contains(&format!("name {device} instead")))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_an_alarm_stays_open_after_an_enrollment_and_after_pruning() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    testbed.run(&format!("fleet add urn:f:{{{{N}}}} --mqtt BROKER/f/{{{{N}}}} {MAPPING}"))?;
    let device = printed_id(&testbed.run("fleet enroll urn:f:{{N}} 1")?, "thing")?;
    testbed.run("thing alarm urn:f:{{N}} temperature --above 8")?;
    testbed.publish_until_observed(device, "f/1", &payload(20)).await?;
    wait_for_open_alarms(&testbed, 1).await?;

    testbed.run("thing remove urn:f:1")?;
    wait_for_open_alarms(&testbed, 0).await?;
    testbed.run("fleet enroll urn:f:{{N}} 1")?;
    wait_for_open_alarms(&testbed, 1).await?;

    for _ in 0..400 {
        testbed.node.rpc.call("evm_mine", json!([])).await?;
    }
    let datadir = dir.path().join("node").display().to_string();
    let prune = || {
        let pruned = run_command(["datadir", "prune", "--datadir", &datadir, "--keep", "10", "--keep-blocks", "300"])?;
        assert!(pruned.status.success(), "{pruned:?}");
        Ok(())
    };
    assert!(testbed.node.rpc.call("pervade_getAlarms", json!([])).await?["oldestBlock"].is_null());
    testbed.restart_after(prune).await?;
    assert!(testbed.run("thing show urn:f:1")?.contains("grants from before block"));
    wait_for_open_alarms(&testbed, 1).await?;
    assert!(testbed.node.rpc.call("pervade_getAlarms", json!([])).await?["oldestBlock"].as_u64() > Some(1));
    testbed.publish("f/1", payload(4)).await?;
    wait_for_open_alarms(&testbed, 0).await?;

    // The node no longer has the device's registration.
    testbed.run("thing remove urn:f:1")?;
    let file = dir.path().join("devices.csv");
    std::fs::write(&file, "N\n1\n")?;
    let refusal = testbed.run(&format!("fleet enroll urn:f:{{{{N}}}} --csv {}", file.display())).unwrap_err();
    assert!(refusal.to_string().contains("urn:f:1 was retired"), "{refusal}");
    Ok(())
}
