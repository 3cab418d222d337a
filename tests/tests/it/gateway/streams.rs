//! Follows unsigned messages through failover, a handover, a missing quorum and fee caps, with a real node and broker.
use alloy_primitives::{Address, B256, U256};
use pervade_contracts::fleet::instance_name;
use pervade_tests::gateway::{
    AlarmProbe, BrokerProtocol, CliTestbed, GatewayProcess, allow, gateway_key, now_ms, printed_id, wait_until,
    write_gateway,
};
use serde_json::{Value, json};
use std::{path::Path, time::Duration};

alloy_sol_types::sol! {
    function alarms() external view returns (uint256);
}

const ADD: &str = "thing add urn:example:t --mqtt BROKER/t --mapping models/climate/json-sensor.mapping.json";

/// A thing on the topic `t` whose gateways are separate processes.
struct Deployment {
    testbed: CliTestbed,
    gateways: Vec<GatewayProcess>,
    thing: B256,
    model: B256,
}

impl Deployment {
    async fn start(dir: &Path, count: u32, trust_level: &str) -> eyre::Result<Self> {
        let testbed = CliTestbed::start(dir, BrokerProtocol::Mqtt).await?;
        let config = allow("mqtt", "127.0.0.1", "127.0.0.1", testbed.broker.port());
        let mut gateways = Vec::new();
        for index in 0..count {
            gateways.push(
                GatewayProcess::start(&dir.join(index.to_string()), index, testbed.node.rpc.url(), &config).await?,
            );
        }
        // A retained message shows when each gateway has subscribed.
        let mut retain = std::process::Command::new("mosquitto_pub");
        retain.args(["-h", "127.0.0.1", "-p", &testbed.broker.port().to_string(), "-q", "1", "-t", "t", "-r"]);
        assert!(retain.args(["-m", r#"{"temperature":0}"#]).status()?.success());
        let accounts: String = (0..count).map(|index| format!(" --gateway {}", gateway_key(index).address())).collect();
        let added = testbed.run(&format!("{ADD} --min-trust {trust_level}{accounts}"))?;
        let deployment =
            Self { testbed, gateways, thing: printed_id(&added, "thing")?, model: printed_id(&added, "model")? };
        for gateway in &deployment.gateways {
            let url = format!("http://127.0.0.1:{}/metrics", gateway.metrics_port());
            let is_settled = async || Ok(reqwest::get(&url).await?.text().await?.contains(r#"outcome="published""#));
            wait_until("the retained message", is_settled).await?;
        }
        Ok(deployment)
    }

    /// Waits until the chain has `count` temperatures and all journals are empty, so that no more can follow.
    async fn settled_values(&self, count: usize) -> eyre::Result<Vec<i64>> {
        wait_until("the messages", async || Ok(values(&self.testbed, self.thing).await?.len() >= count)).await?;
        for gateway in &self.gateways {
            // A gateway that has just started needs a moment to receive what the broker has queued.
            let is_connected = async || Ok(gateway.status().await?["sources"][0]["state"] == "connected");
            wait_until("the broker", is_connected).await?;
            let head = self.testbed.node.rpc.call("eth_blockNumber", json!([])).await?;
            let head = serde_json::from_value::<U256>(head)?.to::<u64>();
            self.testbed.node.wait_for_height(head + 6, Duration::from_secs(60)).await?;
            let is_done = |status: Value| status["messages"] == 0;
            wait_until("an empty journal", async || Ok(is_done(gateway.status().await?))).await?;
        }
        values(&self.testbed, self.thing).await
    }

    async fn transactions(&self, gateway: usize) -> eyre::Result<Value> {
        let account = gateway_key(gateway as u32).address();
        Ok(self.testbed.node.rpc.call("eth_getTransactionCount", json!([account, "latest"])).await?)
    }

    async fn leader(&self) -> eyre::Result<usize> {
        let leader: Address = serde_json::from_value(self.gateways[0].status().await?["streams"][0]["leader"].clone())?;
        Ok((0..self.gateways.len()).find(|index| gateway_key(*index as u32).address() == leader).unwrap())
    }
}

async fn send(testbed: &CliTestbed, degrees: &[i64]) -> eyre::Result<()> {
    let payload = |degrees| json!({ "temperature": degrees }).to_string().into_bytes();
    testbed.broker.publish("t", degrees.iter().map(payload).collect()).await
}

async fn values(testbed: &CliTestbed, thing: B256) -> eyre::Result<Vec<i64>> {
    let entries = testbed.temperatures(thing).await?;
    Ok(entries.iter().filter_map(|entry| Some(entry["observation"]["value"].as_f64()? as i64)).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_fallback_gateway_adds_no_alarm_after_a_burst_and_takes_over_without_loss() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut deployment = Deployment::start(dir.path(), 2, "gateway").await?;
    let probe = AlarmProbe {
        thing: deployment.thing,
        model: deployment.model,
        topic: "t",
        hot_payload: r#"{"temperature":35}"#,
    };
    let (alarm, ..) = deployment.testbed.alarm("urn:example:t", probe).await?;
    let leader = deployment.leader().await?;
    let client = deployment.testbed.client().await?;
    let before = deployment.transactions(1 - leader).await?;
    let burst = [4, 4, 35, 35, 35, 4].repeat(5);
    let mut expected = vec![0, 35];
    for (is_killed, alarms) in [(false, 6), (true, 11)] {
        if is_killed {
            deployment.gateways[leader].kill()?;
        }
        send(&deployment.testbed, &burst).await?;
        expected.extend(&burst);
        if is_killed {
            wait_until("the takeover", async || Ok(values(&deployment.testbed, deployment.thing).await? == expected))
                .await?;
            deployment.gateways[leader].restart().await?;
        }
        assert_eq!(deployment.settled_values(expected.len()).await?, expected);
        assert_eq!(client.view(alarm, &alarmsCall {}).await?, U256::from(alarms));
        assert_eq!(deployment.transactions(1 - leader).await? == before, !is_killed, "only the leader pays");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_second_fleet_moves_from_a_gateway_that_keeps_messages_of_the_first() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let config = allow("mqtt", "127.0.0.1", "127.0.0.1", testbed.broker.port());
    let rpc = testbed.node.rpc.url();
    let old_dir = dir.path().join("old");
    // With this delay, every message but the first stays in the journal.
    let mut old = GatewayProcess::start(&old_dir, 0, rpc, &format!("{config}[batch]\ndelay_ms = 600000\n")).await?;
    let _new = GatewayProcess::start(&dir.path().join("new"), 1, rpc, &config).await?;
    let add = |name: &str, gateway: u32| {
        format!(
            "fleet add urn:{name}:{{{{N}}}} --mqtt BROKER/{name}/{{{{N}}}} --admit 1 --no-check --gateway {} \
             --mapping models/climate/json-sensor.mapping.json",
            gateway_key(gateway).address()
        )
    };
    let payload = |count: usize| json!({ "temperature": count as f64 / 10.0 }).to_string();
    let first = instance_name(printed_id(&testbed.run(&add("first", 0))?, "fleet")?, "urn:first:1");
    testbed.publish_until_observed(first, "first/1", &payload(0)).await?;
    testbed.publish("first/1", payload(1)).await?;
    wait_until("a waiting message", async || Ok(old.status().await?["messages"].as_u64() > Some(0))).await?;
    testbed.run(&format!("{} --no-handover", add("first", 1)))?;
    old.kill()?;
    write_gateway(&old_dir, 0, &config)?;
    old.restart().await?;
    let second = instance_name(printed_id(&testbed.run(&add("second", 0))?, "fleet")?, "urn:second:1");
    testbed.publish_until_observed(second, "second/1", &payload(0)).await?;

    // The device keeps sending during the handover.
    let started_ms = now_ms();
    let mut command = testbed.command(&add("second", 1))?;
    let handover = tokio::task::spawn_blocking(move || command.output());
    let mut sent = 0;
    while !handover.is_finished() {
        assert!(now_ms() < started_ms + 120_000, "the handover does not end");
        sent += 1;
        testbed.publish("second/1", payload(sent)).await?;
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    let output = handover.await??;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(String::from_utf8(output.stdout)?.contains("to publish its backlog"));
    wait_until("every reading", async || {
        let readings = testbed.temperatures(second).await?;
        let has = |count: usize| {
            readings.iter().any(|entry| entry["observation"]["value"].as_f64() == Some(count as f64 / 10.0))
        };
        Ok((1..=sent).all(has))
    })
    .await?;

    // As a control, a handover that waited for the whole journal would still be waiting.
    let journal = old.status().await?["journal"].clone();
    assert!(journal["oldestMs"].as_u64().is_some_and(|oldest_ms| oldest_ms < started_ms), "{journal}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_backlog_without_a_quorum_is_shown_and_confirmed_when_gateways_return() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut deployment = Deployment::start(dir.path(), 4, "quorum --drop-repeats").await?;
    let leader = deployment.leader().await?;
    let before = deployment.transactions(leader).await?;
    let away = [(leader + 1) % 4, (leader + 2) % 4];
    away.iter().try_for_each(|index| deployment.gateways[*index].kill())?;
    let backlog = [1, 2, 1, 1, 2].repeat(6);
    let payload = |(degrees, counter): (&i64, u8)| json!({ "temperature": degrees, "counter": counter }).to_string();
    let messages = backlog.iter().zip(1..).map(payload).map(String::into_bytes);
    deployment.testbed.broker.publish("t", messages.collect()).await?;
    let stream = async || eyre::Ok(deployment.gateways[leader].status().await?["streams"][0].clone());
    wait_until("the report", async || Ok(stream().await?["heldBack"] == "quorum")).await?;
    assert_eq!((stream().await?["unconfirmed"].clone(), deployment.transactions(leader).await?), (json!(30), before));
    for index in away {
        deployment.gateways[index].restart().await?;
    }
    assert_eq!(deployment.settled_values(31).await?[1..], backlog);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn long_batches_shrink_under_the_fee_cap_of_the_node_and_pay_no_tip() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut testbed = CliTestbed::start(dir.path(), BrokerProtocol::Mqtt).await?;
    let thing = printed_id(&testbed.run(ADD)?, "thing")?;
    testbed.publish_until_observed(thing, "t", r#"{"temperature":0}"#).await?;
    // The base fee is a million wei, so this pays for 400,000 gas and then for 10,000.
    testbed.restart_with(&["--rpc.txfeecap", "0.0000004"]).await?;
    let burst: Vec<i64> = (1..=60).collect();
    send(&testbed, &burst).await?;
    wait_until("the burst", async || Ok(values(&testbed, thing).await?.ends_with(&burst))).await?;
    let last = testbed.temperatures(thing).await?.pop().unwrap();
    let transaction = testbed.node.rpc.call("eth_getTransactionByHash", json!([last["transactionHash"]])).await?;
    assert_eq!(transaction["maxPriorityFeePerGas"], "0x0");
    testbed.restart_with(&["--rpc.txfeecap", "0.00000001"]).await?;
    send(&testbed, &[61]).await?;
    let stream =
        async || eyre::Ok(testbed.node.rpc.call("pervade_gatewayStatus", json!([])).await?["streams"][0].clone());
    wait_until("the report", async || Ok(stream().await?["heldBack"] == "price")).await?;
    assert!(stream().await?["problem"].as_str().unwrap().contains("--rpc.txfeecap"));
    testbed.restart().await?;
    wait_until("the last message", async || Ok(values(&testbed, thing).await?.ends_with(&[59, 60, 61]))).await
}
