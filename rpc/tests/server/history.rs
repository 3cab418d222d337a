//! Tests queries by event time and fleet, latest values, aggregates, series and pruned history.

use super::{
    harness::{TestNode, config},
    observations::{record, values},
};
use alloy_primitives::{B256, I256, U64};
use pervade_rpc::limits::OBSERVATION_LAG_BLOCKS_MAX;
use pervade_rpc_types::{GapReason, HistoryGap};
use pervade_storage::{BlockObservations, HistoryMode, ObservationOrigin, ObservationRecord, StorageOptions};
use serde_json::{Value, json};

const DEVICE: B256 = B256::repeat_byte(1);
const OTHER: B256 = B256::repeat_byte(2);
const FLEET: B256 = B256::repeat_byte(3);
const TEMPERATURE: B256 = B256::repeat_byte(4);
const HUMIDITY: B256 = B256::repeat_byte(5);
const HOUR_MS: u64 = 3_600_000;

/// Returns a temperature of the device, in hundredths.
fn reading(time_ms: u64, hundredths: i64) -> ObservationRecord {
    ObservationRecord {
        source: DEVICE,
        subject: DEVICE,
        fleet: Some(FLEET),
        trust_level: 2,
        property: TEMPERATURE,
        number: I256::try_from(hundredths).unwrap().into_raw(),
        time_ms,
        ..record(0, ObservationOrigin::Observed)
    }
}

/// Mines and indexes one block for each list of observations.
async fn index(node: &TestNode, blocks: Vec<Vec<ObservationRecord>>) {
    node.mine_logs(blocks.len() as u64).await;
    node.storage.start_observation_index(1).unwrap();
    for (number, observations) in (1..).zip(blocks) {
        node.storage.put_observations(number, &BlockObservations { observations, bindings: Vec::new() }).unwrap();
    }
}

/// Starts a node whose last block has a late reading and a possible duplicate.
async fn fleet_node() -> TestNode {
    let node = TestNode::start().await;
    let other = ObservationRecord { source: OTHER, subject: OTHER, ..reading(2_500, 1_000) };
    let stranger = ObservationRecord { source: B256::ZERO, subject: B256::ZERO, fleet: None, ..reading(2_500, 9_900) };
    let blocks = vec![
        vec![reading(2_000, 150), ObservationRecord { property: HUMIDITY, ..reading(2_000, 4_050) }],
        vec![reading(3_000, 325), other, stranger],
        vec![reading(1_000, -25), ObservationRecord { possible_duplicate: true, ..reading(2_999, 325) }],
    ];
    index(&node, blocks).await;
    node
}

#[tokio::test(flavor = "multi_thread")]
async fn filters_by_event_time_and_fleet() {
    let node = fleet_node().await;
    let find = async |filter: Value| node.call("pervade_getObservations", json!([filter])).await;
    let by_time = find(json!({"source": DEVICE, "property": TEMPERATURE, "orderBy": "time"})).await;
    assert_eq!(values(&by_time), [-0.25, 1.5, 3.25, 3.25]);
    let field = |name: &str| [2, 3].map(|index| by_time["observations"][index][name].clone());
    assert_eq!(field("possibleDuplicate"), [true, false]);
    assert_eq!(
        (field("trustLevel"), field("fleet")),
        ([json!("quorum"), json!("quorum")], [json!(FLEET), json!(FLEET)])
    );
    let range = json!({"fleet": FLEET, "fromTimeMs": U64::from(2_500), "toTimeMs": U64::from(3_000)});
    assert_eq!(values(&find(range).await), [10.0, 3.25]);
    let newest = find(json!({"fleet": FLEET, "order": "newestFirst", "limit": "0x2"})).await;
    assert_eq!(values(&newest), [3.25, -0.25]);
    let rest =
        find(json!({"fleet": FLEET, "order": "newestFirst", "cursor": newest["next"], "fromBlock": "0x2"})).await;
    assert_eq!(values(&rest), [10.0, 3.25]);
    for (method, invalid) in [
        ("pervade_getObservations", json!({"fleet": FLEET, "orderBy": "time"})),
        ("pervade_getObservations", json!({"fromTimeMs": "0x2", "toTimeMs": "0x1"})),
        ("pervade_getObservations", json!({"intervalMs": "0x1"})),
        ("pervade_getLatestValues", json!({"source": [DEVICE, OTHER]})),
        ("pervade_getAggregates", json!({"source": DEVICE, "intervalMs": "0x0"})),
        ("pervade_getSeries", json!({"source": DEVICE})),
    ] {
        assert_eq!(node.error(method, json!([invalid])).await.0, -32602, "{method} {invalid}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn latest_values_ignore_late_readings() {
    let node = fleet_node().await;
    let latest = node.call("pervade_getLatestValues", json!([{"source": DEVICE}])).await;
    assert_eq!(
        (values(&latest), &latest["observations"][0]["blockNumber"]),
        (vec![json!(3.25), json!(40.5)], &json!("0x2"))
    );
    let earlier = json!([{"source": DEVICE, "property": TEMPERATURE, "toTimeMs": U64::from(2_000)}]);
    assert_eq!(values(&node.call("pervade_getLatestValues", earlier).await), [-0.25]);
}

#[tokio::test(flavor = "multi_thread")]
async fn aggregates_count_possible_duplicates_unless_excluded() {
    let node = fleet_node().await;
    let aggregates = async |exclude: bool| {
        let filter = json!({"fleet": FLEET, "property": TEMPERATURE, "intervalMs": "0x7d0", "excludePossibleDuplicates": exclude});
        node.call("pervade_getAggregates", json!([filter])).await["aggregates"].clone()
    };
    let all = aggregates(false).await;
    assert_eq!(
        (&all[0]["startTimeMs"], &all[0]["mean"], &all[2]),
        (&json!("0x0"), &json!("-0.25000000"), &Value::Null)
    );
    let expected = json!({
        "startTimeMs": "0x7d0", "property": TEMPERATURE, "iri": null, "unit": "Cel", "exponent": -2, "count": 4,
        "possibleDuplicates": 1, "min": "1.50", "max": "10.00", "sum": "18.00", "mean": "4.50000000",
    });
    assert_eq!(all[1], expected);
    let certain = &aggregates(true).await[1];
    assert_eq!(
        [&certain["count"], &certain["possibleDuplicates"], &certain["mean"]],
        [&json!(3), &json!(0), &json!("4.91666667")]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn series_is_complete_or_evenly_sampled() {
    let node = TestNode::start().await;
    index(&node, (1..=30).map(|number| vec![reading(number * 1_000, number as i64 * 100)]).collect()).await;
    let series = async |points: u64, from_ms: u64, to_ms: u64| {
        let [points, from_ms, to_ms] = [points, from_ms, to_ms].map(U64::from);
        let filter = json!({
            "source": DEVICE, "subject": DEVICE, "property": TEMPERATURE, "points": points, "fromTimeMs": from_ms, "toTimeMs": to_ms,
        });
        node.call("pervade_getSeries", json!([filter])).await
    };
    let blocks = |series: &Value| -> Vec<u64> {
        series["points"].as_array().unwrap().iter().map(|point| point[2].as_u64().unwrap()).collect()
    };
    let whole = series(30, 0, HOUR_MS).await;
    assert_eq!((&whole["isComplete"], blocks(&whole).len()), (&json!(true), 30));
    assert_eq!(whole["points"][1], json!([2_000, 2, 2]), "time, value, block");
    let thinned = series(4, 0, HOUR_MS).await;
    assert_eq!((&thinned["isComplete"], blocks(&thinned)), (&json!(false), vec![1, 11, 21, 30]));
    let part = series(3, 5_000, 8_000).await;
    assert_eq!((&part["isComplete"], blocks(&part)), (&json!(true), vec![5, 6, 7]));
}

#[tokio::test(flavor = "multi_thread")]
async fn pruned_history_is_an_error_in_every_method() {
    let spec = (*TestNode::start().await.spec).clone();
    let options = StorageOptions { history: HistoryMode::Window { blocks: 1 }, ..StorageOptions::default() };
    let node = TestNode::start_on(spec, options, config(), |_| ()).await;
    let silent = ObservationRecord { source: OTHER, subject: OTHER, ..reading(1_000, 150) };
    let now_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    let humidity = |time_ms| ObservationRecord { property: HUMIDITY, ..reading(time_ms, 4_000) };
    // The retained humidity is a late reading, which must not pass for the latest one.
    let pruned = vec![reading(1_000, 150), humidity(2_000), silent];
    index(&node, vec![pruned, vec![reading(now_ms + HOUR_MS, 250), humidity(1_000)]]).await;
    // The 256 ancestors of the oldest state are never pruned.
    for _ in 0..256 {
        node.storage.put_observations(node.mine().block.number(), &BlockObservations::default()).unwrap();
    }
    assert_eq!(node.storage.prune_blocks(1).unwrap(), 2);
    let latest = node.call("pervade_getLatestValues", json!([{"source": DEVICE}])).await;
    assert_eq!((values(&latest), &latest["retained"]["fromBlock"]), (vec![json!(2.5)], &json!("0x2")));
    let from_first = json!([{"source": DEVICE, "fromBlock": "0x1"}]);
    assert_eq!(node.error("pervade_getLatestValues", from_first).await.0, 4444);
    let from_time_ms = &latest["retained"]["fromTimeMs"];
    for (method, mut filter) in [
        ("pervade_getObservations", json!({"source": DEVICE})),
        ("pervade_getLatestValues", json!({"source": OTHER})),
        ("pervade_getAggregates", json!({"fleet": FLEET, "intervalMs": "0x1"})),
        ("pervade_getSeries", json!({"source": DEVICE, "subject": DEVICE, "property": TEMPERATURE})),
    ] {
        let null = Value::Null;
        for (from_block, from_time_ms, is_pruned) in [
            (&null, &null, true),
            (&json!("0x1"), &null, true),
            (&null, &json!("0x3e8"), true),
            (&json!("0x2"), &null, false),
            (&json!("earliest"), &json!("0x3e8"), false),
            (&null, from_time_ms, false),
        ] {
            filter["fromBlock"] = from_block.clone();
            filter["fromTimeMs"] = from_time_ms.clone();
            let response = node.response(method, json!([filter])).await;
            match is_pruned {
                true => assert_eq!(response["error"]["code"], 4444, "{method} {filter}"),
                false => assert_eq!(response["result"]["retained"], latest["retained"], "{method} {filter}"),
            }
        }
    }
    assert_eq!(node.error("pervade_getAssetHistory", json!([DEVICE])).await.0, 4444);
}

#[tokio::test(flavor = "multi_thread")]
async fn pruned_postdated_reading_fails_only_the_queries_that_name_its_source() {
    let spec = (*TestNode::start().await.spec).clone();
    let options = StorageOptions { history: HistoryMode::Window { blocks: 1 }, ..StorageOptions::default() };
    let node = TestNode::start_on(spec, options, config(), |_| ()).await;
    let now_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    let far_ms = now_ms + 24 * HOUR_MS;
    let near_ms = now_ms + HOUR_MS;
    let postdated = ObservationRecord { source: OTHER, fleet: None, ..reading(far_ms, 150) };
    index(&node, vec![vec![postdated], vec![reading(near_ms, 250)]]).await;
    for _ in 0..256 {
        node.storage.put_observations(node.mine().block.number(), &BlockObservations::default()).unwrap();
    }
    assert_eq!(node.storage.prune_blocks(1).unwrap(), 2);
    let usual_ms = node.storage.header(2).unwrap().unwrap().timestamp * 1_000 + 60_001;
    let query = async |mut filter: Value, from_ms: u64| {
        filter["fromTimeMs"] = json!(U64::from(from_ms));
        node.response("pervade_getObservations", json!([filter])).await
    };
    let gaps = |page: &Value| {
        let gaps = serde_json::from_value::<Option<Vec<HistoryGap>>>(page["gaps"].clone()).unwrap().unwrap_or_default();
        Vec::from_iter(gaps.iter().map(|gap| (gap.reason, gap.from_time_ms.to::<u64>(), gap.to_time_ms.to::<u64>())))
    };
    // Both readings of the subject are postdated, and the index keeps one summary of them.
    let gap = vec![(GapReason::NotSearched, near_ms, far_ms + 1)];
    for (filter, expected) in [
        (json!({"subject": DEVICE}), gap.clone()),
        (json!({"property": TEMPERATURE}), gap),
        (json!({"subject": DEVICE, "fromBlock": "0x2"}), Vec::new()),
        (json!({"subject": DEVICE, "source": DEVICE}), Vec::new()),
    ] {
        let page = &query(filter, usual_ms).await["result"];
        assert_eq!((values(page), gaps(page)), (vec![json!(2.5)], expected));
    }
    assert_eq!(query(json!({"subject": DEVICE}), usual_ms - 1).await["error"]["code"], 4444);
    assert_eq!(query(json!({"source": OTHER}), usual_ms).await["error"]["code"], 4444);

    // A period that ends before the postdated readings is complete.
    for (name, value, to_ms) in [("subject", DEVICE, near_ms), ("source", OTHER, far_ms)] {
        let page = &query(json!({name: value, "toTimeMs": U64::from(to_ms)}), usual_ms).await["result"];
        assert!(page.is_object() && gaps(page).is_empty(), "{name}: {page}");
    }
    let including = json!({"source": OTHER, "toTimeMs": U64::from(far_ms + 1)});
    assert_eq!(query(including, usual_ms).await["error"]["code"], 4444);
}

#[tokio::test(flavor = "multi_thread")]
async fn query_fails_while_the_index_is_far_behind() {
    let node = TestNode::start().await;
    index(&node, vec![vec![reading(1_000, 150)]]).await;
    for _ in 0..=OBSERVATION_LAG_BLOCKS_MAX {
        node.mine();
    }
    let near = node.call("pervade_getObservations", json!([{"toBlock": U64::from(1 + OBSERVATION_LAG_BLOCKS_MAX)}]));
    let (near, (_, message)) = tokio::join!(near, node.error("pervade_getObservations", json!([])));
    assert_eq!(near["toBlock"], "0x1");
    assert!(message.contains("has reached block 1;"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_hourly_aggregates_of_a_month_fit_one_page_and_count_every_reading() {
    let node = TestNode::start().await;
    let minute = |minute: u64| reading(minute * 60_000, 2_000 + (minute % 60) as i64);
    index(&node, (0..720).map(|hour| (hour * 60..(hour + 1) * 60).map(minute).collect()).collect()).await;
    node.storage.flush_and_compact().unwrap();
    let page = node.call("pervade_getAggregates", json!([{"source": DEVICE, "intervalMs": U64::from(HOUR_MS)}])).await;
    let hours = page["aggregates"].as_array().unwrap();
    assert_eq!((hours.len(), &page["next"]), (720, &Value::Null));
    assert!(hours.iter().all(|hour| hour["count"] == 60 && hour["mean"] == "20.29500000"));

    let mut cursor = Value::Null;
    let mut readings = 0;
    while readings == 0 || !cursor.is_null() {
        let page = node.call("pervade_getObservations", json!([{"source": DEVICE, "cursor": cursor}])).await;
        readings += values(&page).len();
        cursor = page["next"].clone();
    }
    assert_eq!(readings, 720 * 60);
}
