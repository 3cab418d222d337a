//! Tests that the catalog follows the registry and the observation index, and that a restart rebuilds it.

use super::{
    browse::{register, send_to_things, things_node},
    harness::{TestNode, config},
    observations::record,
};
use alloy_primitives::B256;
use pervade_contracts::{IThings, fleet::instance_name, thing_name};
use pervade_rpc::{RpcConfig, RpcContext, serve};
use pervade_storage::{BlockObservations, ObservationOrigin, ObservationRecord};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const FLEET_ID: &str = "urn:dev:truck-{{N}}";

fn with_explorer() -> RpcConfig {
    RpcConfig { explorer: true, ..config() }
}

fn model(title: &str) -> Vec<u8> {
    let model = json!({
        "@context": "https://www.w3.org/2022/wot/td/v1.1", "@type": "tm:ThingModel", "id": FLEET_ID, "title": title,
        "securityDefinitions": {"open": {"scheme": "nosec"}}, "security": "open",
    });
    model.to_string().into_bytes()
}

/// Indexes the new blocks. The last one gets a reading of each thing, where `n` stands for `n + 0.05` degrees.
fn index(node: &TestNode, readings: &[(B256, u64)]) {
    let head = node.storage.head().number();
    let reading = |&(source, n): &(B256, u64)| ObservationRecord { source, ..record(n, ObservationOrigin::Observed) };
    for number in node.storage.next_unindexed_block().unwrap()..=head {
        let observations = readings.iter().filter(|_| number == head).map(reading).collect();
        node.storage.put_observations(number, &BlockObservations { observations, bindings: Vec::new() }).unwrap();
    }
}

/// Waits until the things that match `filter` have these titles, and returns the page.
async fn listed(node: &TestNode, filter: Value, titles: &[&str]) -> Value {
    let started = Instant::now();
    loop {
        let page = node.call("pervade_getCatalog", json!([filter])).await;
        let found: Vec<_> = page["things"].as_array().unwrap().iter().map(|thing| thing["title"].clone()).collect();
        if json!(found) == json!(titles) && page["isLoading"] == false {
            return page;
        }
        assert!(started.elapsed() < Duration::from_secs(60), "expected {titles:?}, but got {page}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn follows_fleets_and_readings_and_is_rebuilt_from_the_state() {
    let mut context: Option<RpcContext> = None;
    let mut node = things_node(with_explorer(), |given| context = Some(given.clone())).await;
    node.storage.start_observation_index(1).unwrap();
    let fleet = thing_name(node.signer.address(), FLEET_ID);
    let truck = |number: u32| instance_name(fleet, &format!("urn:dev:truck-{number}"));
    register(&node, 0, "urn:dev:lathe").await;
    send_to_things(&node, 1, &IThings::registerFleetCall { id: FLEET_ID.into(), model: model("Truck {{N}}").into() })
        .await;
    let instances = ["10", "9", "11"].map(|number| vec![number.to_owned()]).to_vec();
    send_to_things(&node, 2, &IThings::enrollCall { fleet, instances }).await;
    index(&node, &[(truck(9), 4), (truck(10), 7), (truck(9), 3)]);
    listed(&node, json!({}), &["<b>urn:dev:lathe</b>", "Truck 9", "Truck 10", "Truck 11"]).await;

    send_to_things(&node, 3, &IThings::updateCall { thing: fleet, description: model("Van {{N}}").into() }).await;
    send_to_things(&node, 4, &IThings::retireCall { thing: truck(11) }).await;
    index(&node, &[]);
    let column = json!({"property": record(0, ObservationOrigin::Observed).property, "unit": "Cel"});
    let warmest = json!({"fleet": fleet, "sort": {"value": column}, "descending": true});
    let page = listed(&node, warmest.clone(), &["Van 10", "Van 9"]).await;
    let last = &page["things"][1];
    assert_eq!((&last["values"][0]["value"], &last["status"]), (&json!(4.05), &json!("stale")));
    let fleets = node.call("pervade_getFleets", json!([{"text": "VAN"}])).await;
    assert_eq!((&fleets["fleets"][0]["thing"], &fleets["fleets"][0]["counts"]), (&json!(fleet), &page["counts"]));

    // The registrations are now older than the blocks that a new catalog follows.
    (0..70).for_each(|_| drop(node.mine()));
    index(&node, &[]);
    node.rpc = serve(with_explorer(), context.unwrap()).await.unwrap();
    node.url = format!("http://{}", node.rpc.http.unwrap());
    assert_eq!(listed(&node, warmest, &["Van 10", "Van 9"]).await, page);

    send_to_things(&node, 5, &IThings::retireCall { thing: fleet }).await;
    index(&node, &[]);
    listed(&node, json!({}), &["<b>urn:dev:lathe</b>"]).await;
    listed(&node, json!({"text": "x".repeat(256)}), &[]).await;
    for invalid in [json!({"text": "x".repeat(257)}), json!({"open": true}), json!({"sort": "color"})] {
        assert_eq!(node.error("pervade_getCatalog", json!([invalid])).await.0, -32602, "{invalid}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn list_of_a_fleet_has_each_instance_once_and_nothing_else() {
    let node = things_node(config(), |_| {}).await;
    let fleet = thing_name(node.signer.address(), FLEET_ID);
    send_to_things(&node, 0, &IThings::registerFleetCall { id: FLEET_ID.into(), model: model("Truck {{N}}").into() })
        .await;
    for (nonce, numbers) in [(1, ["1", "2"]), (2, ["1", "3"])] {
        let instances = numbers.map(|number| vec![number.to_owned()]).to_vec();
        send_to_things(&node, nonce, &IThings::enrollCall { fleet, instances }).await;
    }
    register(&node, 3, "urn:dev:lathe").await;

    let mut filter = json!({"fleet": fleet, "limit": "0x1"});
    for number in [3, 2, 1] {
        let page = node.call("pervade_getThings", json!([filter])).await;
        assert_eq!(page["things"][0]["id"], format!("urn:dev:truck-{number}"));
        filter["cursor"] = page["next"].clone();
    }
    assert_eq!(node.call("pervade_getThings", json!([filter])).await["things"], json!([]));
    assert_eq!(node.call("pervade_getThings", json!([{}])).await["things"][0]["id"], "urn:dev:lathe");
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_refuse_a_fleet_as_source_and_a_device_as_fleet() {
    let node = things_node(config(), |_| {}).await;
    node.storage.start_observation_index(1).unwrap();
    let fleet = thing_name(node.signer.address(), FLEET_ID);
    let truck = instance_name(fleet, "urn:dev:truck-9");
    send_to_things(&node, 0, &IThings::registerFleetCall { id: FLEET_ID.into(), model: model("Truck {{N}}").into() })
        .await;
    send_to_things(&node, 1, &IThings::enrollCall { fleet, instances: vec![vec!["9".to_owned()]] }).await;
    index(&node, &[]);

    for (field, right, wrong, advice) in [("source", truck, fleet, "as fleet"), ("fleet", fleet, truck, "as source")] {
        for (method, filter) in [
            ("pervade_getObservations", json!({field: wrong})),
            ("pervade_getAggregates", json!({field: wrong, "intervalMs": "0x1"})),
            (
                "pervade_getConsumption",
                json!({field: wrong, "interval": "day", "fromDate": "2024-10-04", "toDate": "2024-10-05"}),
            ),
            ("pervade_getEvents", json!({"kinds": ["reading"], field: [wrong]})),
            ("pervade_getProofBundle", json!({field: wrong})),
        ] {
            let (_, message) = node.error(method, json!([filter])).await;
            assert!(message.contains(advice), "{method}: {message}");
        }
        node.call("pervade_getObservations", json!([{field: right}])).await;
        node.call("pervade_getEvents", json!([{"kinds": ["firing"], field: [wrong]}])).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn loads_if_the_index_lacks_the_oldest_blocks() {
    let node = things_node(with_explorer(), |_| {}).await;
    (0..2).for_each(|_| drop(node.mine()));
    node.storage.start_observation_index(2).unwrap();
    register(&node, 0, "urn:dev:lathe").await;
    index(&node, &[]);
    listed(&node, json!({}), &["<b>urn:dev:lathe</b>"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn needs_the_explorer() {
    let node = things_node(config(), |_| ()).await;
    assert!(node.error("pervade_getAlarms", json!([])).await.1.contains("--http.explorer"));
}
