//! Sends the same backlog to a public and a private fleet through gateways that fail in turn, signed and unsigned,
//! and reads it back with the commands. `rpc/tests/server/private/parity` compares the queries in detail.
use alloy_primitives::{B256, Bytes, hex, keccak256};
use alloy_signer::SignerSync;
use pervade_contracts::{DeviceMessage, IThings, SigningDomain, digest};
use pervade_tests::gateway::{BrokerProtocol, CliTestbed, GatewayProcess, allow, gateway_key, printed_id, wait_until};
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

/// The device `a` on one path.
struct Twin {
    path: &'static str,
    /// The identifier that it signs, unless it has no key.
    thing: Option<B256>,
    mapping: B256,
    domain: SigningDomain,
}

impl Twin {
    const KEY: u32 = 3;

    async fn add(testbed: &CliTestbed, path: &'static str, flags: &str, is_signed: bool) -> eyre::Result<Self> {
        let key = gateway_key(Self::KEY).credential().verifying_key().to_encoded_point(true);
        let key = Bytes::copy_from_slice(key.as_bytes());
        let fleet = format!("urn:{path}:{{{{N}}}}");
        let add_fleet =
            |more: &str| testbed.run(&format!("fleet add {fleet} --mqtt BROKER/{path}/{{{{N}}}} {flags} {more}"));
        let (added, thing) = match (path, is_signed) {
            ("public", false) => (add_fleet("--admit 1")?, None),
            (_, false) => (add_fleet("--private")?, None),
            ("public", true) => {
                let added = testbed.run(&format!("thing add urn:public:a --mqtt BROKER/public/a {flags}"))?;
                let thing = printed_id(&added, "thing")?;
                let rotate = IThings::rotateKeyCall { thing, keyType: IThings::KeyType::Secp256k1, key };
                testbed.client().await?.things(&rotate).await?;
                (added, Some(thing))
            }
            (_, true) => {
                let added = add_fleet(&format!("--private --device-key urn:private:a=secp256k1:{}", hex::encode(key)))?;
                (added, Some(testbed.run(&format!("private tag {fleet} urn:private:a"))?.trim().parse()?))
            }
        };
        if path == "public" {
            testbed.run(&format!("readings count {}", if is_signed { "urn:public:a" } else { fleet.as_str() }))?;
        }
        Ok(Self {
            path,
            thing,
            mapping: printed_id(&added, "mapping")?,
            domain: testbed.node.rpc.signing_domain().await?,
        })
    }

    /// Returns a payload as the device sends it, with a signature by `key` if it signs.
    fn message(&self, key: u32, sequence: u64, time: u64, payload: String) -> eyre::Result<String> {
        let Some(thing) = self.thing else { return Ok(payload) };
        let time_ms = time * 1_000;
        let mapping = self.mapping;
        let hash = keccak256(&payload);
        let signed = DeviceMessage {
            thing,
            generation: 1,
            sequence,
            observedAtMs: time_ms,
            mappingId: mapping,
            payloadHash: hash,
        };
        let signature = gateway_key(key).sign_hash_sync(&digest(&signed, self.domain))?;
        let envelope = json!({
            "sequence": sequence, "observedAtMs": time_ms, "mappingId": mapping,
            "payload": hex::encode_prefixed(payload), "signature": hex::encode_prefixed(signature.as_bytes()),
        });
        Ok(envelope.to_string())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_unsigned_backlog_through_one_gateway_is_the_same_on_both_paths() -> eyre::Result<()> {
    compare_backlogs(1, false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_unsigned_backlog_through_two_gateways_is_the_same_on_both_paths() -> eyre::Result<()> {
    compare_backlogs(2, false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_signed_backlog_through_one_gateway_is_the_same_on_both_paths() -> eyre::Result<()> {
    compare_backlogs(1, true).await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_signed_backlog_through_two_gateways_is_the_same_on_both_paths() -> eyre::Result<()> {
    compare_backlogs(2, true).await
}

async fn compare_backlogs(gateway_count: u32, is_signed: bool) -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let config = allow("mqtt", "127.0.0.1", "127.0.0.1", testbed.broker.port()) + "\n[batch]\ndelay_ms = 200\n";
    let file = dir.path().join("mapping.json");
    let now = UNIX_EPOCH.elapsed()?.as_secs();
    let mut gateways = Vec::new();
    let rule = json!({"property": "http://qudt.org/vocab/quantitykind/Temperature", "value": "$.t"});
    let time = json!({"path": "$.at", "format": "unix-s"});
    fs::write(&file, json!({"format": "Json", "time": time, "observations": [rule]}).to_string())?;
    for index in 0..gateway_count {
        gateways.push(
            GatewayProcess::start(&dir.path().join(index.to_string()), index, testbed.node.rpc.url(), &config).await?,
        );
    }
    let [one, other] = [0, 1].map(|index| gateway_key(index).address());
    let model = format!("--mapping {} --model models/climate/model.json", file.display());
    let flags = format!("{model} --min-trust gateway --no-check --gateway {one}");
    let both = format!("{flags} --gateway {other}");
    let failover = testbed.run(&format!("thing add urn:single --private --mqtt BROKER/single {both}"));
    assert!(failover.unwrap_err().to_string().contains("no failover"));
    let flags = if gateway_count == 1 { flags } else { both };
    let mut twins = Vec::new();
    for path in PATHS {
        twins.push(Twin::add(&testbed, path, &flags, is_signed).await?);
    }

    // A retained message from outside the trip shows when the gateways have subscribed.
    let reading = |twin: &Twin, key, hours: u64| {
        let time = now - hours * 3_600;
        twin.message(key, hours, time, json!({"t": hours, "at": time}).to_string())
    };
    for twin in &twins {
        let path = twin.path;
        let first = reading(twin, Twin::KEY, 24)?;
        let port = testbed.broker.port().to_string();
        let topic = format!("{path}/a");
        let arguments = ["-h", "127.0.0.1", "-p", &port, "-q", "1", "-r", "-t", &topic, "-m", &first];
        assert!(Command::new("mosquitto_pub").args(arguments).status()?.success());
        wait_until("the first reading", async || Ok(!export(&testbed, path, "--to 9h")?.0.is_empty())).await?;
    }
    for gateway in &gateways {
        let url = format!("http://127.0.0.1:{}/metrics", gateway.metrics_port());
        // A signed message that another gateway has published counts as a duplicate.
        let outcomes = [r#"outcome="published""#, r#"outcome="duplicate""#];
        let is_settled = async || {
            let metrics = reqwest::get(&url).await?.text().await?;
            Ok(outcomes.iter().any(|outcome| metrics.contains(outcome)))
        };
        wait_until("the retained message", is_settled).await?;
    }
    for (index, hours, count) in [(0, [7, 6, 5], 3), (gateways.len() - 1, [2, 4, 3], 6)] {
        gateways[index].kill()?;
        for twin in &twins {
            let mut messages = Vec::from(hours.map(|hours| reading(twin, Twin::KEY, hours)));
            messages.insert(1, twin.message(Twin::KEY, 100 + hours[0], now, format!("{{garbled {count}")));
            if is_signed {
                messages.insert(1, reading(twin, Twin::KEY, 7));
                messages.insert(1, reading(twin, Twin::KEY + 1, 0));
            }
            let bodies = messages.into_iter().map(|message| message.map(String::into_bytes));
            testbed.broker.publish(&format!("{}/a", twin.path), bodies.collect::<eyre::Result<_>>()?).await?;
        }
        if gateway_count > 1 {
            wait_until("the other gateway", async || Ok(export(&testbed, "public", TRIP)?.0.len() >= count)).await?;
        }
        // A private device waits for its own gateway.
        gateways[index].restart().await?;
        for path in PATHS {
            wait_until("the readings", async || Ok(export(&testbed, path, TRIP)?.0.len() >= count)).await?;
        }
    }
    let expected = export(&testbed, "public", TRIP)?.0;
    let checkpoint = testbed.run("checkpoint")?;
    assert_eq!(
        Vec::from_iter(expected.iter().map(|it| it[1].clone())),
        ["7.00", "6.00", "5.00", "2.00", "4.00", "3.00"]
    );
    assert!(expected.iter().all(|it| it[2] == if is_signed { "device" } else { "gateway" }), "{expected:?}");
    for path in PATHS {
        assert_eq!(export(&testbed, path, TRIP)?, (expected.clone(), String::new()));
        assert!(export(&testbed, path, "--from 30m")?.0.is_empty());
        let bundle = format!("{} --checkpoint {}", dir.path().join(path).display(), checkpoint.trim());
        testbed.run(&format!("readings prove {bundle} --thing urn:{path}:a {TRIP}"))?;
        let report = testbed
            .run(&format!("verify {bundle} --from-genesis {}", dir.path().join("node/genesis.json").display()))?;
        // The single thing is older than its counting, so the chain cannot rule out earlier readings of the trip.
        let verdict = if is_signed && path == "public" { "\npartial " } else { "\ncomplete " };
        assert!(report.contains("6 readings, from 2.00 to 7.00") && report.contains(verdict), "{report}");
    }
    if gateway_count > 1 && !is_signed {
        remove_private_gateway(&testbed, &model, &gateways[0]).await?;
    }
    Ok(())
}

/// Checks the changes of gateways for which no handover is possible. The delivery test has those with one.
async fn remove_private_gateway(testbed: &CliTestbed, model: &str, remaining: &GatewayProcess) -> eyre::Result<()> {
    let [one, other] = [0, 1].map(|index| gateway_key(index).address());
    let fleet = "fleet add urn:private:{{N}} --mqtt BROKER/private/{{N}} --private --no-check";
    let remove = format!("{fleet} {model} --gateway {one}");
    let add = format!("{remove} --gateway {other} --gateway {}", gateway_key(2).address());
    for command in [&add, &format!("gateway replace {other} {one}")] {
        assert!(testbed.run(command).unwrap_err().to_string().contains("in transit"), "{command}");
    }
    let public = format!("fleet add urn:public:{{{{N}}}} --mqtt BROKER/public/{{{{N}}}} --no-check {model}");
    let replace = format!("{public} --gateway {}", gateway_key(2).address());
    assert!(testbed.run(&replace).unwrap_err().to_string().contains("in transit"));
    testbed.run(&format!("{replace} --gateway {one} --gateway {other}"))?;
    assert!(testbed.run(&format!("{remove} --no-handover"))?.contains("may keep queuing"));
    let url = format!("http://127.0.0.1:{}/metrics", remaining.metrics_port());
    let is_reported = async || Ok(reqwest::get(&url).await?.text().await?.contains(r#"outcome="loss-warning"} 1"#));
    wait_until("the gateway's report of the change", is_reported).await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_device_beyond_the_quota_waits_for_its_enrollment_on_both_paths() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "[batch]\ndelay_ms = 200").await?;
    for (path, flags) in PATHS.into_iter().zip(["--admit 1", "--admit 1 --private"]) {
        let fleet = format!("urn:{path}:{{{{N}}}}");
        let mapping = "models/climate/json-sensor.mapping.json";
        testbed.run(&format!("fleet add {fleet} --mqtt BROKER/{path}/{{{{N}}}} --mapping {mapping} {flags}"))?;
        for (device, label) in [("first", "\ndevice "), ("a", "\nwaiting ")] {
            testbed.publish(&format!("{path}/{device}"), r#"{"temperature":1}"#).await?;
            wait_until(label, async || Ok(testbed.run(&format!("thing show {fleet}"))?.contains(label))).await?;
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
