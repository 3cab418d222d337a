//! Tests the history methods against a model, and the reports of missing data.
use super::*;
use crate::observations::{record, values};
use pervade_storage::{ObservationOrigin, ObservationRecord};
use rand::{Rng, SeedableRng, rngs::StdRng};

/// Returns the values on all pages of a query.
pub(super) async fn all_values(fixture: &Fixture, mut filter: Value) -> Vec<Value> {
    let mut found = Vec::new();
    loop {
        let page = fixture.node.call("pervade_getObservations", json!([filter])).await;
        assert_eq!(page["gaps"], json!([]));
        found.extend(values(&page));
        filter["cursor"] = page["next"].clone();
        if page["next"].is_null() {
            return found;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_pages_match_a_model_in_every_order() {
    let seed = rand::random();
    println!("seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let mut fixture = Fixture::start(OWNER).await;
    // Batches overlap in time, and many messages share a time.
    let mut model = Vec::new();
    for batch in 0..5 {
        let mut sent: Vec<Sent> =
            (0..9).map(|index| (index % 3, random.random_range(0..6) * 500, batch * 10 + i64::from(index))).collect();
        sent.sort_by_key(|sent| sent.1);
        fixture.commit(&sent).await;
        let block = fixture.node.storage.head().number();
        model.extend(sent.into_iter().map(|(device, after_ms, value)| (block, fixture.tag(device), after_ms, value)));
    }
    model.sort_by_key(|(block, tag, ..)| (*block, *tag));
    let blocks = model[9].0..=model[35].0;
    let two = [fixture.tag(0), fixture.tag(2)];
    for (is_whole, order_by) in [(true, "block"), (false, "block"), (false, "time")] {
        for (order, is_narrow) in
            [("oldestFirst", false), ("newestFirst", false), ("oldestFirst", true), ("newestFirst", true)]
        {
            let mut filter = json!({"order": order, "orderBy": order_by, "limit": hex_of(random.random_range(1..8))});
            filter[if is_whole { "fleet" } else { "source" }] =
                if is_whole { json!(fixture.stream) } else { json!(two) };
            let mut expected = model.clone();
            expected.retain(|(_, tag, ..)| is_whole || two.contains(tag));
            if is_narrow {
                let bounds = [*blocks.start(), *blocks.end(), START_MS + 500, START_MS + 2_000];
                for (field, bound) in ["fromBlock", "toBlock", "fromTimeMs", "toTimeMs"].into_iter().zip(bounds) {
                    filter[field] = json!(hex_of(bound));
                }
                expected.retain(|(block, _, after_ms, _)| blocks.contains(block) && (500..2_000).contains(after_ms));
            }
            if order_by == "time" {
                expected.sort_by_key(|sent| sent.2);
            }
            let mut expected: Vec<_> = expected.iter().flat_map(|sent| [json!(sent.3), json!(sent.3 + 100)]).collect();
            if order == "newestFirst" {
                expected.reverse();
            }
            assert_eq!(all_values(&fixture, filter.clone()).await, expected, "{filter}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn private_device_has_provenance_latest_values_aggregates_and_a_catalog() {
    let mut fixture = Fixture::start(OWNER).await;
    fixture.commit(&Vec::from_iter((10..=20).map(|second| (1, second * 1_000, second as i64)))).await;
    fixture.commit(&[(1, 9_000, -7), (2, 9_000, 50)]).await;
    let node = &fixture.node;
    let tag = fixture.tag(1);
    let temperature = keccak256("urn:t");

    let page = node.call("pervade_getAssetHistory", json!([tag, {"order": "newestFirst", "limit": "0x1"}])).await;
    let entry = &page["observations"][0];
    let head = node.storage.head();
    assert_eq!(entry["transactionHash"], json!(head.block.body.transactions[0].tx_hash()));
    assert_eq!((&entry["blockHash"], &entry["fleet"]), (&json!(head.hash), &json!(fixture.stream)));
    assert_eq!((&entry["private"], &entry["trustLevel"]), (&json!(true), &json!("gateway")));
    assert_eq!((&entry["gateway"], &entry["observation"]["iri"]), (&json!(signer().address()), &json!("urn:h")));

    let mut filter = json!({"source": tag, "limit": "0x1"});
    let mut latest = Vec::new();
    for is_last in [false, true] {
        let page = node.call("pervade_getLatestValues", json!([filter])).await;
        assert_eq!((page["next"].is_null(), &page["gaps"]), (is_last, &json!([])));
        filter["cursor"] = page["next"].clone();
        latest.extend(values(&page).iter().map(|value| value.as_i64().unwrap()));
    }
    latest.sort_unstable();
    assert_eq!(latest, [20, 120], "a backlog does not replace newer values");

    let filter = json!([{"fleet": fixture.stream, "property": temperature, "intervalMs": hex_of(10_000)}]);
    let page = node.call("pervade_getAggregates", filter).await;
    let summary = |it: &Value| json!([it["count"], it["min"], it["max"], it["sum"]]);
    let found: Vec<_> = page["aggregates"].as_array().unwrap().iter().map(summary).collect();
    assert_eq!(json!(found), json!([[2, "-7", "50", "43"], [10, "10", "19", "145"], [1, "20", "20", "20"]]));

    for (points, expected) in [(12, Vec::from_iter([-7].into_iter().chain(10..=20))), (3, vec![-7, 15, 20])] {
        let filter = json!([{"source": tag, "subject": tag, "property": temperature, "points": hex_of(points)}]);
        let series = node.call("pervade_getSeries", filter).await;
        let found: Vec<_> = series["points"].as_array().unwrap().iter().map(|point| point[1].clone()).collect();
        assert_eq!((json!(found), &series["isComplete"]), (json!(expected), &json!(points == 12)));
    }

    let catalog = node.call("pervade_getCatalog", json!([{"fleet": fixture.stream, "descending": true}])).await;
    assert_eq!((&catalog["total"], &catalog["things"][0]["id"]), (&json!(2), &json!(device_id(2))));
    assert_eq!(catalog["things"][0]["values"][0]["value"], 50.0);
    let first = node.call("pervade_getThings", json!([{"privateStream": fixture.stream, "limit": "0x1"}])).await;
    let rest =
        node.call("pervade_getThings", json!([{"privateStream": fixture.stream, "cursor": first["next"]}])).await;
    let tags = BTreeSet::from([tag, fixture.tag(2)]);
    assert_eq!(
        json!([first["things"][0]["thing"], rest["things"][0]["thing"], rest["next"]]),
        json!([tags.first(), tags.last(), null])
    );
    let mixed = json!([{"source": [tag, B256::repeat_byte(1)]}]);
    assert!(node.error("pervade_getObservations", mixed).await.1.contains("one private stream"));
}

#[tokio::test(flavor = "multi_thread")]
async fn latest_values_report_the_period_beyond_the_search_limit() {
    // Only the number of messages may end the search.
    let config = crate::harness::limited(|limits| limits.call_time_max = std::time::Duration::from_secs(3_600));
    let mut fixture = Fixture::start_with(OWNER, true, config).await;
    for batch in 0..8 {
        fixture.commit(&Vec::from_iter((1..=128).map(|index| (1, batch * 128 + index, 0)))).await;
    }
    let filter = json!([{"source": fixture.tag(1)}]);
    assert_eq!(fixture.node.call("pervade_getLatestValues", filter.clone()).await["gaps"], json!([]));
    fixture.commit(&[(1, 0, 0)]).await;
    let named = json!([{"source": fixture.tag(1), "subject": fixture.tag(1), "property": keccak256("urn:t")}]);
    assert_eq!(fixture.node.call("pervade_getLatestValues", named).await["gaps"], json!([]));
    let gaps = &fixture.node.call("pervade_getLatestValues", filter).await["gaps"];
    assert_eq!((&gaps[0]["reason"], &gaps[0]["toTimeMs"]), (&json!("notSearched"), &json!(hex_of(START_MS + 1))));
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_messages_are_reported_as_gaps() {
    let mut fixture = Fixture::start(READER).await;
    fixture.add_reader(None, 60_000).await;
    fixture.withheld.extend([3, 4]);
    for (value, after_ms) in (1..).zip([0, 60_000, 70_000, 80_000, DAY_MS]) {
        fixture.commit(&[(1, after_ms, value), (2, after_ms, value)]).await;
    }
    fixture.dispute(4).await;
    fixture.erase(Some(2), DAY + 1).await;
    let query = async |device, from_ms, to_ms| {
        let filter = json!([{
            "source": fixture.tag(device), "property": keccak256("urn:t"),
            "fromTimeMs": hex_of(START_MS + from_ms), "toTimeMs": hex_of(START_MS + to_ms),
        }]);
        let page = fixture.node.call("pervade_getObservations", filter).await;
        let after = |time: &Value| u64::from_str_radix(&time.as_str().unwrap()[2..], 16).unwrap() - START_MS;
        let gaps = page["gaps"].as_array().unwrap().iter();
        json!([
            values(&page),
            Vec::from_iter(gaps.map(|gap| json!([gap["reason"], after(&gap["fromTimeMs"]), after(&gap["toTimeMs"])])))
        ])
    };
    let gaps = json!([["fetching", 70_000, 70_001], ["disputed", 80_000, 80_001], ["notReader", 0, 60_000]]);
    assert_eq!(query(1, 0, DAY_MS + 1).await, json!([[2, 5], gaps]));
    fixture.service.progress.send_modify(|progress| Arc::make_mut(progress).missing.clear());
    assert_eq!(
        query(1, 0, DAY_MS + 1).await,
        json!([[2, 5], gaps]),
        "batches that the node has not examined count too"
    );
    assert_eq!(query(1, 60_000, 70_000).await, json!([[2], []]));
    assert_eq!(query(2, 90_000, DAY_MS + 1).await, json!([[], [["erased", DAY_MS / 2, DAY_MS + 1]]]));
}

#[tokio::test(flavor = "multi_thread")]
async fn erased_device_loses_its_id_but_not_its_gap() {
    let mut fixture = Fixture::start(OWNER).await;
    fixture.commit(&[(1, 0, 1), (2, 0, 2)]).await;
    fixture.erase(Some(1), DAY).await;
    let ids =
        fixture.node.call("pervade_getThingIds", json!([[fixture.tag(1), fixture.tag(2), fixture.stream], true])).await;
    assert_eq!(ids, json!([null, device_id(2), fixture.definition.id]));
    let page = fixture.node.call("pervade_getLatestValues", json!([{"source": fixture.tag(1)}])).await;
    assert_eq!((&page["observations"], &page["gaps"][0]["reason"]), (&json!([]), &json!("erased")));
}

#[tokio::test(flavor = "multi_thread")]
async fn tombstone_cannot_hide_the_public_observations_of_its_name() {
    let fixture = Fixture::start(OWNER).await;
    let number = fixture.node.mine().block.number();
    let observations = vec![ObservationRecord { source: fixture.tag(1), ..record(1, ObservationOrigin::Observed) }];
    fixture.node.storage.put_observations(number, &BlockObservations { observations, bindings: Vec::new() }).unwrap();
    fixture.erase(Some(1), DAY).await;
    let filter = json!([{"source": fixture.tag(1), "intervalMs": "0x1"}]);
    assert_eq!(fixture.node.call("pervade_getAggregates", filter).await["aggregates"][0]["count"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn private_fleet_is_listed_only_for_the_role() {
    let mut fixture = Fixture::start(OWNER).await;
    fixture.commit(&[(1, 0, 1), (2, 0, 2)]).await;
    let fleet = fixture.node.call("pervade_getFleets", json!([{}])).await["fleets"][0].take();
    assert_eq!(
        json!([fleet["id"], fleet["counts"]["things"], fleet["counts"]["stale"]]),
        json!([fixture.definition.id, 2, 2])
    );
    let overview = json!([{"countPrivate": true}]);
    assert_eq!(fixture.node.call("pervade_getCatalog", overview.clone()).await["counts"], fleet["counts"]);
    fixture.use_key(OTHER_KEY);
    assert_eq!(fixture.node.call("pervade_getCatalog", overview).await["counts"]["things"], 0);
    assert_eq!(fixture.node.call("pervade_getFleets", json!([{}])).await["total"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn counts_of_a_private_fleet_follow_its_batches_and_erasures() {
    let mut fixture = Fixture::start(OWNER).await;
    // Only a reading after the first hour is recent.
    let counts = async |fixture: &Fixture| {
        let now_ms = u64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap();
        let query = json!([{"recentMs": hex_of(now_ms - START_MS - 3_600_000)}]);
        let counts = fixture.node.call("pervade_getFleets", query).await["fleets"][0]["counts"].take();
        json!([counts["things"], counts["online"], counts["stale"]])
    };
    fixture.commit(&[(1, 0, 1), (2, 0, 2)]).await;
    assert_eq!(counts(&fixture).await, json!([2, 0, 2]));
    fixture.commit(&[(2, 7_200_000, 3), (3, 0, 4)]).await;
    assert_eq!(counts(&fixture).await, json!([3, 1, 2]));
    fixture.erase(Some(2), DAY).await;
    assert_eq!(counts(&fixture).await, json!([2, 0, 2]));
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_erasure_blocks_only_its_own_stream() {
    let mut fixture = Fixture::start(OWNER).await;
    fixture.commit(&[(1, 0, 1)]).await;
    for (stream, is_served) in [(B256::repeat_byte(1), true), (fixture.stream, false)] {
        fixture.service.progress.send_modify(|progress| Arc::make_mut(progress).erasing = [stream].into());
        for (method, params, marker) in [
            ("pervade_getObservations", json!([{"source": fixture.tag(1)}]), "urn:t"),
            ("pervade_getEvents", json!([{"kinds": ["reading"], "private": true}]), "urn:t"),
            ("pervade_getThing", json!([fixture.tag(1)]), "meter-1"),
            ("pervade_resolveThing", json!([device_id(1)]), "result"),
        ] {
            assert_eq!(fixture.node.response(method, params).await.to_string().contains(marker), is_served, "{method}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn store_that_is_behind_does_not_deny_a_device() {
    let mut fixture = Fixture::start(OWNER).await;
    fixture.commit(&[(1, 0, 1)]).await;
    for (is_synced, erasing) in [(false, None), (true, Some(fixture.stream))] {
        fixture.service.progress.send_modify(|progress| {
            let progress = Arc::make_mut(progress);
            progress.is_synced = is_synced;
            progress.erasing = erasing.into_iter().collect();
        });
        for (key, expected) in [(PRIVATE_KEY, "has not caught up"), (OTHER_KEY, "no thing with the ID")] {
            fixture.use_key(key);
            let (_, message) = fixture.node.error("pervade_resolveThing", json!([device_id(1)])).await;
            assert!(message.contains(expected), "{message}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn owner_reports_a_partial_batch_that_it_has_not_examined() {
    // A restored owner has what a reader of one device has returned.
    let mut fixture = Fixture::start(READER).await;
    fixture.add_reader(Some(1), 0).await;
    fixture.commit(&[(1, 0, 1), (2, 0, 2)]).await;
    fixture.service.progress.send_modify(|progress| {
        let progress = Arc::make_mut(progress);
        progress.member = Some(OWNER);
        progress.streams = [(fixture.stream, 0)].into();
    });
    let page = fixture.node.call("pervade_getObservations", json!([{"fleet": fixture.stream}])).await;
    assert_eq!(page["gaps"][0]["reason"], "fetching", "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_aggregates_follow_grants_late_batches_and_erasures() {
    let mut fixture = Fixture::start(READER).await;
    fixture.add_reader(Some(1), 0).await;
    fixture.withheld.extend([1]);
    fixture.commit(&[(1, 0, 1), (2, 0, 2)]).await;
    fixture.commit(&[(1, 60_000, 4), (2, 90_000, 8), (2, 120_000, 16)]).await;
    let sum = async |fixture: &Fixture, from_ms: u64| {
        let mut filter = json!({
            "fleet": fixture.stream, "property": keccak256("urn:t"),
            "intervalMs": hex_of(3_600_000), "fromTimeMs": hex_of(START_MS + from_ms),
        });
        let mut sum = 0;
        loop {
            let page = fixture.node.call("pervade_getAggregates", json!([filter])).await;
            for hour in page["aggregates"].as_array().unwrap() {
                sum += hour["sum"].as_str().unwrap().parse::<i64>().unwrap();
            }
            filter["cursor"] = page["next"].clone();
            if page["next"].is_null() {
                return sum;
            }
        }
    };
    assert_eq!([sum(&fixture, 0).await, sum(&fixture, 0).await], [4, 4]);
    fixture.add_reader(Some(2), 0).await;
    assert_eq!([sum(&fixture, 0).await, sum(&fixture, 60_001).await, sum(&fixture, 120_000).await], [28, 24, 16]);
    fixture.withheld.clear();
    fixture.follow();
    assert_eq!(sum(&fixture, 0).await, 31);
    fixture.erase(Some(2), DAY).await;
    assert_eq!(sum(&fixture, 0).await, 5);
}
