//! Follows the messages of a private fleet through an embedded gateway whose node is killed.
use alloy_primitives::{B256, hex};
use pervade_tests::gateway::{BrokerProtocol, CliTestbed, printed_id, wait_until};
use serde_json::{Value, json};
use std::fs;

const DEVICES: [&str; 2] = ["marked-a", "marked-b"];
const KILLS: usize = 3;
/// The messages of each device between two kills. They do not fit into one batch.
const MESSAGES: usize = 300;

async fn status(testbed: &CliTestbed) -> eyre::Result<Value> {
    Ok(testbed.node.rpc.call("pervade_gatewayStatus", json!([])).await?)
}

/// Returns the values of a device's readings, in order.
async fn readings(testbed: &CliTestbed, tag: B256) -> eyre::Result<Vec<Option<f64>>> {
    let (mut filter, mut numbers) = (json!({ "source": tag, "fromBlock": "0x0", "order": "oldestFirst" }), Vec::new());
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
    let mut testbed = CliTestbed::start_with(dir.path(), BrokerProtocol::Mqtt, "[private]\ncommit_ms = 200").await?;
    let (file, iri) = (dir.path().join("mapping.json"), "http://qudt.org/vocab/quantitykind/Temperature");
    fs::write(&file, json!({"format": "Json", "observations": [{"property": iri, "value": "$.t"}]}).to_string())?;
    let mapping = format!("--mapping {} --model models/climate/model.json", file.display());
    let added = testbed
        .run(&format!("fleet add urn:x:{{{{NAME}}}} --private --mqtt BROKER/marked-topic/{{{{NAME}}}} {mapping}"))?;
    let stream = printed_id(&added, "fleet")?;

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
    for name in ["journal.redb", "keys"] {
        visible.extend(fs::read(dir.path().join("node/gateway").join(name))?);
    }
    for marker in ["marked-".to_owned(), hex::encode("marked-")] {
        assert!(!visible.windows(marker.len()).any(|part| part == marker.as_bytes()), "found {marker}");
    }
    Ok(())
}
