//! Corrects a mapping and replays the messages that it could not decode, using `pervade` commands.
use super::explain::{explained, fails, mapping, start};
use alloy_primitives::{Address, B256};
use pervade_tests::gateway::{CliTestbed, GatewayProcess, allow, gateway_key, now_ms, printed_id, wait_until};
use serde_json::{Value, json};

/// Waits for `count` readings, and returns the value of each, whether it is replayed, and whether it precedes `time_ms`.
async fn readings(testbed: &CliTestbed, field: &str, id: B256, count: usize, time_ms: u64) -> eyre::Result<Value> {
    let mut found = Vec::new();
    wait_until("the readings", async || {
        let page = testbed.node.rpc.call("pervade_getObservations", json!([{ field: id, "original": true }])).await?;
        found = page["observations"].as_array().cloned().unwrap_or_default();
        Ok(found.len() >= count)
    })
    .await?;
    let row = |entry: &Value| -> eyre::Result<Value> {
        let time: alloy_primitives::U64 = serde_json::from_value(entry["observation"]["timeMs"].clone())?;
        Ok(json!([entry["observation"]["value"], entry["replayed"] == true, time.to::<u64>() <= time_ms]))
    };
    found.iter().map(row).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_replay_by_a_quorum_survives_a_kill_and_is_marked() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = &start(dir.path()).await?;
    let config = allow("mqtt", "127.0.0.1", "127.0.0.1", testbed.broker.port());
    let mut remote = GatewayProcess::start(&dir.path().join("remote"), 2, testbed.node.rpc.url(), &config).await?;
    let embedded: Address =
        serde_json::from_value(testbed.node.rpc.call("pervade_gatewayStatus", json!([])).await?["account"].take())?;
    let flags = format!("--min-trust quorum --gateway {embedded} --gateway {}", gateway_key(2).address());
    let add =
        |member| testbed.run(&format!("thing add urn:x:a --mqtt BROKER/a {flags} {}", mapping(dir.path(), member)?));
    add("wrong")?;
    explained(testbed, "urn:x:a", |output| output.contains("connected  2 ")).await?;
    let start_time = now_ms() / 1_000 - 600;
    let dated = |value: u64, slot: u64| json!({"v": value, "ts": (start_time + 60 * slot) * 1_000}).to_string();
    for payload in [dated(50, 0), json!({"v": 51}).to_string(), "{}".into()] {
        testbed.publish("a", payload).await?;
    }
    explained(testbed, "urn:x:a", |output| output.matches("3 kept").count() == 2).await?;
    wait_until("an empty journal", async || Ok(remote.status().await?["messages"] == 0)).await?;
    let received_ms = now_ms();
    remote.kill()?;

    // The order takes effect once the quorum is back.
    let added = add("v")?;
    assert_eq!(testbed.run("thing replay urn:x:a")?.matches("has not finished yet").count(), 2);
    explained(testbed, "urn:x:a", |output| output.contains("1 kept, 2 replayed")).await?;
    let thing = printed_id(&added, "thing")?;
    remote.restart().await?;
    readings(testbed, "source", thing, 2, 0).await?;
    testbed.publish("a", dated(52, 1)).await?;
    let expected = json!([[50, true, true], [51, true, true], [52, false, true]]);
    assert_eq!(readings(testbed, "source", thing, 3, received_ms).await?, expected);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_private_letters_stay_private_and_are_erased_with_their_device() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut testbed = start(dir.path()).await?;
    let add = |member| {
        mapping(dir.path(), member)
            .map(|flag| "fleet add urn:x:{{N}} --private --mqtt BROKER/p/{{N}} ".to_owned() + &flag)
    };
    let stream = printed_id(&testbed.run(&add("wrong")?)?, "fleet")?;
    for (device, payload) in [("a", r#"{"v":1,"marked":1}"#), ("b", r#"{"v":2}"#), ("a", r#"{"marked":1}"#)] {
        testbed.publish(&format!("p/marked-{device}"), payload).await?;
    }
    explained(&testbed, "urn:x:{{N}}", |output| output.contains("3 kept")).await?;
    fails(&testbed, "urn:x:marked-a", "decoded", "matches no rule").await?;
    let files = || std::fs::read_dir(dir.path().join("node/gateway/dead-letters"));
    let mut visible = testbed.node.rpc.call("pervade_getGateways", json!([])).await?.to_string() + &testbed.node.log();
    for file in files()? {
        visible += &std::fs::read_to_string(file?.path())?;
    }
    assert!(!visible.contains("marked") && !visible.contains(&alloy_primitives::hex::encode("marked")));

    let received_ms = now_ms();
    assert!(testbed.run("private erase urn:x:{{N}} --device urn:x:marked-b --yes")?.contains("may hold copies"));
    let mistyped = testbed.run("private erase urn:x:{{N}} --device urn:x:makred-b --yes");
    assert!(mistyped.unwrap_err().to_string().contains("--unknown-device"));
    explained(&testbed, "urn:x:{{N}}", |output| output.contains("2 kept")).await?;
    testbed.restart().await?;
    wait_until("the node", async || {
        Ok(testbed.node.rpc.call("pervade_privateStatus", json!([])).await?["isSynced"] == true)
    })
    .await?;
    testbed.run(&add("v")?)?;
    testbed.publish("p/marked-a", r#"{"v":3}"#).await?;
    readings(&testbed, "fleet", stream, 1, 0).await?;
    testbed.run("thing replay urn:x:{{N}}")?;
    assert_eq!(readings(&testbed, "fleet", stream, 2, received_ms).await?, json!([[3, false, false], [1, true, true]]));
    explained(&testbed, "urn:x:marked-a", |output| output.contains("committed  2 ") && !output.contains("fails at"))
        .await?;
    testbed.run("thing remove urn:x:{{N}} --discard-waiting")?;
    wait_until("the erasure", async || Ok(files()?.next().is_none())).await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_what_a_binding_cannot_read_is_kept_or_counted_as_evicted() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = &start(dir.path()).await?;
    let mapping = mapping(dir.path(), "v")?;
    testbed.run(&format!("thing add urn:x:edge --mqtt BROKER/spBv1.0/g/NDATA/n {mapping}"))?;
    // The first is not Sparkplug, and the second has no birth.
    for payload in [r#"{"v":1}"#, "\x12\x04\x10\x01\x50\x07"] {
        testbed.publish("spBv1.0/g/NDATA/n", payload).await?;
    }
    explained(testbed, "urn:x:edge", |output| output.contains("2 kept")).await?;
    assert!(testbed.run("thing replay urn:x:edge")?.contains("0 replayed since its start, 2 still kept"));
    testbed.run(&format!("thing add urn:x:a --mqtt BROKER/a {mapping}"))?;
    for bytes in [(8 << 20) + 4_096, 8 << 20] {
        testbed.publish("a", vec![b'a'; bytes]).await?;
    }
    explained(testbed, "urn:x:a", |output| output.contains("1 kept, 0 replayed, 1 evicted")).await
}

/// A replay before the enrollment, and a message that also fails to decode, must neither lose nor repeat anything.
async fn replays_after_an_enrollment(flags: &str) -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = &start(dir.path()).await?;
    let id = "urn:x:{{N}}";
    let add = |member| {
        testbed.run(&format!("fleet add {id} {flags} --mqtt BROKER/f/{{{{N}}}} {}", mapping(dir.path(), member)?))
    };
    let fleet = printed_id(&add("v")?, "fleet")?;
    for payload in [r#"{"w":1}"#, r#"{"v":2,"w":2}"#] {
        testbed.publish("f/new", payload).await?;
    }
    explained(testbed, id, |output| output.contains("2 kept")).await?;
    fails(testbed, id, "committed", "not enrolled").await?;
    let received_ms = now_ms();
    let replayed = testbed.run("thing replay urn:x:{{N}}")?;
    assert!(replayed.contains("1 replayed since its start, 2 still kept"), "{replayed}");
    add("w")?;
    assert!(testbed.run("fleet enroll urn:x:{{N}} N=new")?.contains("pervade thing replay"));
    assert!(!testbed.run("fleet enroll urn:x:{{N}} --admit 0")?.contains("pervade thing replay"));
    testbed.run("thing replay urn:x:{{N}}")?;
    explained(testbed, id, |output| output.contains("0 kept, 3 replayed")).await?;
    let found = readings(testbed, "fleet", fleet, 2, received_ms).await?;
    let one = json!([1, true, true]);
    let two = json!([2, true, true]);
    assert!(found == json!([one, two]) || found == json!([two, one]), "{found}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_private_batch_that_is_staged_twice_leaves_each_letter_once() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = &start(dir.path()).await?;
    let id = "urn:x:{{N}}";
    let add = |member| {
        let flags = "--private --admit 0 --mqtt BROKER/f/{{N}}";
        testbed.run(&format!("fleet add {id} {flags} {}", mapping(dir.path(), member)?))
    };
    add("wrong")?;
    testbed.run("fleet enroll urn:x:{{N}} 1 2")?;
    // The batch of the third device is empty, so it is staged again once those before it are committed.
    for device in 1..=3 {
        let payloads = (0..200).map(|value| json!({ "v": value % 100 }).to_string().into_bytes());
        testbed.broker.publish(&format!("f/{device}"), payloads.collect()).await?;
    }
    explained(testbed, id, |output| output.contains("600 kept")).await?;
    // A message that is first staged under another mapping gets a second, marked letter.
    wait_until("an empty journal", async || {
        Ok(testbed.node.rpc.call("pervade_gatewayStatus", json!([])).await?["messages"] == 0)
    })
    .await?;
    add("v")?;
    for _ in 0..2 {
        testbed.publish("f/1", r#"{"v":-1}"#).await?;
        let replayed = testbed.run("thing replay urn:x:{{N}}")?;
        assert!(replayed.contains(", 200 still kept"), "{replayed}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_messages_from_before_an_enrollment_are_replayed_once() -> eyre::Result<()> {
    replays_after_an_enrollment("--min-trust gateway").await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_private_messages_from_before_an_enrollment_are_replayed_once() -> eyre::Result<()> {
    replays_after_an_enrollment("--private --admit 0").await
}
