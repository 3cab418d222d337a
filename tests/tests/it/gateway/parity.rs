//! Sends the same backlog to a public and a private fleet through two gateways that fail in turn, and reads it back
//! with the commands. `rpc/tests/server/private/parity` compares the queries in detail.
use pervade_tests::gateway::{BrokerProtocol, CliTestbed, GatewayProcess, allow, gateway_key, wait_until};
use serde_json::{Value, json};
use std::{fs, process::Command, time::UNIX_EPOCH};

const PATHS: [&str; 2] = ["public", "private"];
const TRIP: &str = "--from 8h --to 1h";

/// Returns the time, the value and the trust level of each exported reading, and the warnings.
fn export(testbed: &CliTestbed, path: &str, period: &str) -> eyre::Result<(Vec<Value>, String)> {
    let output =
        testbed.command(&format!("readings export - --format jsonl --thing urn:{path}:a {period}"))?.output()?;
    let lines = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    let readings = lines.map(|line| line.map(|it| json!([it["time"], it["text"], it["trustLevel"]])));
    Ok((readings.collect::<Result<_, _>>()?, String::from_utf8(output.stderr)?))
}

#[tokio::test(flavor = "multi_thread")]
async fn backlog_gives_the_same_exports_and_complete_bundles_on_both_paths_despite_failures() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let config = allow("mqtt", "127.0.0.1", "127.0.0.1", testbed.broker.port()) + "\n[private]\ncommit_ms = 200\n";
    let (file, now, mut gateways) = (dir.path().join("mapping.json"), UNIX_EPOCH.elapsed()?.as_secs(), Vec::new());
    let rule = json!({"property": "http://qudt.org/vocab/quantitykind/Temperature", "value": "$.t"});
    let time = json!({"path": "$.at", "format": "unix-s"});
    fs::write(&file, json!({"format": "Json", "time": time, "observations": [rule]}).to_string())?;
    for index in 0..2 {
        gateways.push(
            GatewayProcess::start(&dir.path().join(index.to_string()), index, testbed.node.rpc.url(), &config).await?,
        );
    }
    let [one, other] = [0, 1].map(|index| gateway_key(index).address());
    let model = format!("--mapping {} --model models/climate/model.json", file.display());
    let flags = format!("{model} --min-trust gateway --no-check --gateway {one} --gateway {other}");
    let failover = testbed.run(&format!("thing add urn:single --private --mqtt BROKER/single {flags}"));
    assert!(failover.unwrap_err().to_string().contains("no failover"));
    for (path, more) in PATHS.into_iter().zip(["--admit 1", "--private"]) {
        testbed.run(&format!("fleet add urn:{path}:{{{{N}}}} --mqtt BROKER/{path}/{{{{N}}}} {flags} {more}"))?;
    }
    testbed.run("readings count urn:public:{{N}}")?;

    // A retained message from outside the trip shows when the gateways have subscribed.
    let payload = |hours: u64| json!({"t": hours, "at": now - hours * 3_600}).to_string();
    for path in PATHS {
        let (port, topic) = (testbed.broker.port().to_string(), format!("{path}/a"));
        let arguments = ["-h", "127.0.0.1", "-p", &port, "-q", "1", "-r", "-t", &topic, "-m", &payload(24)];
        assert!(Command::new("mosquitto_pub").args(arguments).status()?.success());
        wait_until("the first reading", async || Ok(!export(&testbed, path, "--to 9h")?.0.is_empty())).await?;
    }
    for gateway in &gateways {
        let url = format!("http://127.0.0.1:{}/metrics", gateway.metrics_port());
        let is_settled = async || Ok(reqwest::get(&url).await?.text().await?.contains(r#"outcome="published""#));
        wait_until("the retained message", is_settled).await?;
    }
    for (gateway, (hours, count)) in gateways.iter_mut().zip([([7, 6, 5], 3), ([2, 4, 3], 6)]) {
        gateway.kill()?;
        for path in PATHS {
            let mut payloads = Vec::from(hours.map(|hours| payload(hours).into_bytes()));
            payloads.insert(1, format!("{{garbled {count}").into_bytes());
            testbed.broker.publish(&format!("{path}/a"), payloads).await?;
        }
        wait_until("the other gateway", async || Ok(export(&testbed, "public", TRIP)?.0.len() >= count)).await?;
        // A private device waits for its own gateway.
        gateway.restart().await?;
        wait_until("the private readings", async || Ok(export(&testbed, "private", TRIP)?.0.len() >= count)).await?;
    }
    let (expected, checkpoint) = (export(&testbed, "public", TRIP)?.0, testbed.run("checkpoint")?);
    assert_eq!(
        Vec::from_iter(expected.iter().map(|it| it[1].clone())),
        ["7.00", "6.00", "5.00", "2.00", "4.00", "3.00"]
    );
    for path in PATHS {
        assert_eq!(export(&testbed, path, TRIP)?, (expected.clone(), String::new()));
        assert!(export(&testbed, path, "--from 30m")?.0.is_empty());
        let bundle = format!("{} --checkpoint {}", dir.path().join(path).display(), checkpoint.trim());
        testbed.run(&format!("readings prove {bundle} --thing urn:{path}:a {TRIP}"))?;
        let report = testbed.run(&format!("verify {bundle}"))?;
        assert!(report.contains("6 readings, from 2.00 to 7.00") && report.contains("\ncomplete "), "{report}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn device_beyond_the_quota_waits_for_its_enrollment_on_both_paths() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "[private]\ncommit_ms = 200").await?;
    for (path, flags) in PATHS.into_iter().zip(["--admit 1", "--admit 1 --private"]) {
        let (fleet, mapping) = (format!("urn:{path}:{{{{N}}}}"), "models/climate/json-sensor.mapping.json");
        testbed.run(&format!("fleet add {fleet} --mqtt BROKER/{path}/{{{{N}}}} --mapping {mapping} {flags}"))?;
        for (device, label) in [("first", "\ndevice "), ("a", "\nwaiting ")] {
            testbed.publish(&format!("{path}/{device}"), r#"{"temperature":1}"#).await?;
            wait_until(label, async || Ok(testbed.run(&format!("fleet show {fleet}"))?.contains(label))).await?;
        }
        assert!(export(&testbed, path, "--from 1h")?.0.is_empty());
        testbed.run(&format!("fleet enroll {fleet} --waiting"))?;
        wait_until("a reading of the enrolled device", async || {
            testbed.publish(&format!("{path}/a"), r#"{"temperature":2}"#).await?;
            Ok(export(&testbed, path, "--from 1h")?.0.iter().any(|reading| reading[1] == "2.00"))
        })
        .await?;
    }
    Ok(())
}
