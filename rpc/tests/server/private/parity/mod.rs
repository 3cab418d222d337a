//! Checks that privacy changes who can see a reading, and nothing else that the book does not list.
mod agreements;
mod alarms;
mod corrections;
mod lookups;
mod meters;
mod model;
mod mutations;
mod redecoding;
mod replays;
mod twins;

use super::*;
use alloy_primitives::U64;
use model::{Model, Reading, Report, Signature};
use pervade_rpc_types::{EventFilter, EventKind};
use pervade_sinks::{EventId, Feed, Sink, SinkConfig, clamped_rfc3339};
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{collections::BTreeMap, ops::Range};
use twins::DEVICES;

const HOUR_MS: u64 = 3_600_000;
const ALWAYS: Range<u64> = 0..START_MS + 100 * DAY_MS;
const OBSERVATIONS: &str = "pervade_getObservations";

/// Returns one of a few times in three days, so that readings tie with each other and with the ends of periods.
fn random_time(random: &mut StdRng) -> u64 {
    START_MS - random.random_range(0..12) * 6 * HOUR_MS - random.random_range(0..2)
}

fn random_report(random: &mut StdRng, earlier: &[Report], now_ms: u64) -> Report {
    let device = DEVICES[random.random_range(0..2)];
    let value = earlier.len() as i64;
    let report = Report::valid(device, value, [random_time(random), random_time(random)]);
    let with_clock = |time_ms| Report { times_ms: [time_ms, report.times_ms[1]], signed_ms: now_ms, ..report };
    match random.random_range(0..16) {
        0 => Report { is_garbled: true, ..report },
        1 => Report { signature: Signature::Forged, ..report },
        2 => Report { signature: Signature::None, ..report },
        3 => with_clock(5_000),
        4 => with_clock(now_ms + 30_000 + random.random_range(0..2)),
        5 | 6 => earlier[random.random_range(0..earlier.len())],
        // A forgery must not use up the sequence number.
        7 => Report { signature: Signature::Valid, ..earlier[earlier.len() - 1] },
        8 => Report { signed_ms: 5_000, ..report },
        9 => Report { times_ms: [now_ms, now_ms + HOUR_MS + random.random_range(0..2)], signed_ms: now_ms, ..report },
        _ => report,
    }
}

/// Compares every way of reading a source with the published readings, which are in the order of their arrival.
async fn check(fixture: &Fixture, source: B256, period: &Range<u64>, published: &[Reading]) {
    check_queries(fixture, source, period, published).await;
    check_originals(fixture, source, period, published).await;
}

/// Checks that neither repeats nor corrections take a reading out of the original view, or out of a proof.
async fn check_originals(fixture: &Fixture, source: B256, period: &Range<u64>, published: &[Reading]) {
    assert_eq!(fixture.readings(OBSERVATIONS, source, period, json!({"original": true})).await, published);
    let (proved, completeness) = fixture.verified(&fixture.bundles(source, period).await).unwrap();
    assert_eq!((&proved[..], completeness.map(|it| it.device)), (published, Some(source)));
}

/// Compares the default queries with the readings that no correction covers, including their repeats.
async fn check_queries(fixture: &Fixture, source: B256, period: &Range<u64>, valid: &[Reading]) {
    let expected = &Model::distinct(valid)[..];
    let mut by_time = expected.to_vec();
    by_time.sort_by_key(|reading| reading.time_ms);
    for (order_by, mut expected) in [("block", expected.to_vec()), ("time", by_time.clone())] {
        for order in ["oldestFirst", "newestFirst"] {
            let more = json!({"orderBy": order_by, "order": order, "limit": "0x5"});
            assert_eq!(fixture.readings(OBSERVATIONS, source, period, more).await, expected, "{order_by}, {order}");
            expected.reverse();
        }
    }
    let mut latest = fixture.readings("pervade_getLatestValues", source, period, json!({"limit": "0x1"})).await;
    latest.sort_by_key(|reading| reading.property);
    let mut with_repeats = valid.to_vec();
    with_repeats.sort_by_key(|reading| reading.time_ms);
    assert_eq!(
        latest,
        Vec::from_iter(BTreeMap::from_iter(with_repeats.iter().map(|it| (it.property, *it))).into_values())
    );

    // On a slow machine a page ends early, so several pages can contribute to an hour.
    let by_hour = |parts: Vec<(u64, B256, u64, i64)>| {
        let mut hours = BTreeMap::<_, (u64, i64)>::new();
        for (start_ms, property, count, sum) in parts {
            let hour = hours.entry((start_ms, property)).or_default();
            *hour = (hour.0 + count, hour.1 + sum);
        }
        hours
    };
    let found = fixture
        .query("pervade_getAggregates", "aggregates", source, period, json!({"intervalMs": hex_of(HOUR_MS)}))
        .await;
    let found = found.iter().map(|it| {
        let fields = json!([it["startTimeMs"], it["property"], it["count"], it["sum"]]);
        let (start_ms, property, count, sum): (U64, _, _, String) = serde_json::from_value(fields).unwrap();
        (start_ms.to(), property, count, sum.parse().unwrap())
    });
    let readings = expected.iter().map(|it| (it.time_ms / HOUR_MS * HOUR_MS, it.property, 1, it.value));
    assert_eq!(by_hour(found.collect()), by_hour(readings.collect()));

    let property = keccak256("urn:t");
    let series =
        Vec::from_iter(by_time.iter().filter(|it| it.property == property).map(|it| json!([it.time_ms, it.value])));
    for points in [1_000, 2] {
        let filter = json!({
            "source": source, "subject": source, "property": property, "points": hex_of(points),
            "fromTimeMs": hex_of(period.start), "toTimeMs": hex_of(period.end),
        });
        let response = fixture.node.call("pervade_getSeries", json!([filter])).await;
        let found = Vec::from_iter(response["points"].as_array().unwrap().iter().map(|it| json!([it[0], it[1]])));
        assert!(found.len() as u64 <= points);
        if response["isComplete"] == true {
            assert_eq!(found, series);
        } else {
            // A slow machine returns a sample even if all points would fit.
            let mut rest = series.iter();
            assert!(found.iter().all(|point| rest.any(|it| it == point)), "{found:?} is no sample of {series:?}");
            assert_eq!([found.first(), found.last()], [series.first(), series.last()]);
        }
    }
    let lines = expected.iter().map(|it| json!([clamped_rfc3339(it.time_ms), it.value.to_string(), it.trust_level]));
    assert_eq!(fixture.exported(source, period).await, Vec::from_iter(lines));
}

async fn run_random_history(member: u32, seed: u64) -> (Fixture, Model) {
    println!("seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let mut fixture = Fixture::with_twins(member).await;
    let mut model = Model::default();
    read_during(&fixture, &ALWAYS).await;
    for device in DEVICES {
        fixture.count_readings(device).await;
    }
    let mut sent = vec![Report::valid(1, 0, [START_MS; 2]), Report::valid(SIGNING, 1, [START_MS; 2])];
    let mut delivered = 0;
    for _ in 0..5 {
        for _ in 0..random.random_range(1..20) {
            sent.push(random_report(&mut random, &sent, fixture.now_ms()));
        }
        sent[delivered..].iter().for_each(|report| model.add(report, fixture.now_ms()));
        fixture.deliver(&sent[delivered..]).await;
        delivered = sent.len();
        fixture.wait(random.random_range(1..20_000));
    }
    let [one, other] = [random_time(&mut random), random_time(&mut random)];
    for period in [ALWAYS, one.min(other)..one.max(other), START_MS..ALWAYS.end, fixture.now_ms() + 60_000..ALWAYS.end]
    {
        for device in DEVICES {
            for (source, path) in fixture.twins(device).into_iter().zip(["public", "private"]) {
                println!("{path} device {device} in {period:?}");
                check(&fixture, source, &period, &model.readings(device, &period)).await;
            }
        }
    }
    (fixture, model)
}

async fn read_during(fixture: &Fixture, period: &Range<u64>) {
    let stream = fixture.stream;
    let device = B256::ZERO;
    let from = period.start / 1_000;
    let to = period.end / 1_000;
    fixture.send(&IPrivateStreams::setReaderCall { stream, member: READER, device, fromTime: from, toTime: to }).await;
}

async fn values(fixture: &Fixture, source: B256) -> Vec<i64> {
    fixture.readings(OBSERVATIONS, source, &ALWAYS, json!({})).await.iter().map(|reading| reading.value).collect()
}

async fn gaps(fixture: &Fixture, device: u32, period: &Range<u64>) -> Vec<Value> {
    let gaps = fixture.query(OBSERVATIONS, "gaps", fixture.tag(device), period, json!({})).await;
    gaps.iter().map(|gap| gap["reason"].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn long_random_histories_give_the_readings_of_the_model_on_both_paths() {
    run_random_history(OWNER, 1).await;
    run_random_history(READER, rand::random()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_many_random_histories_give_the_readings_of_the_model() {
    for member in [OWNER, READER].repeat(15) {
        run_random_history(member, rand::random()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_postgres_stores_the_readings_of_the_model_for_both_paths() {
    let server = postgres::Postgres::start();
    let (fixture, model) = run_random_history(READER, rand::random()).await;
    let url = format!("postgres://test@/postgres?host={}", server.0.path().display());
    let config = SinkConfig { url, private: true, ..SinkConfig::default() };
    Sink::new(config, None).unwrap().catch_up(fixture.local()).await.unwrap();
    for device in DEVICES {
        let mut readings = Model::distinct(&model.readings(device, &ALWAYS));
        readings.sort_by_key(|it| (it.time_ms, it.value));
        let rows = Vec::from_iter(readings.iter().map(|it| format!("{}|{}|{}", it.time_ms, it.value, it.trust_level)));
        for id in [twins::public_id(device), device_id(device)] {
            let columns = "(extract(epoch FROM time) * 1000)::bigint, value, trust_level";
            let query = format!("SELECT {columns} FROM pervade.readings WHERE thing_id = '{id}' ORDER BY 1, 2");
            assert_eq!(server.query(&query), rows, "{id}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_and_erasures_select_a_late_backlog_by_event_time() {
    let mut fixture = Fixture::with_twins(READER).await;
    let ago = |days: u64| START_MS - days * DAY_MS;
    read_during(&fixture, &(ago(5)..ago(1))).await;
    let backlog = (1..).zip([[6, 6], [5, 5], [4, 4], [4, 3], [2, 1], [1, 0]]);
    fixture.deliver(&Vec::from_iter(backlog.map(|(value, days)| Report::valid(1, value, days.map(ago))))).await;
    assert_eq!(values(&fixture, fixture.tag(1)).await, [2, 102, 3, 103, 4, 104, 5, 105]);
    fixture.erase(Some(1), DAY - 4).await;
    assert_eq!(values(&fixture, fixture.tag(1)).await, [2, 102, 5, 105]);
    // The fourth message has taken a reading of the next day with it.
    for (days, is_erased) in [(5, false), (4, true), (3, true), (2, false)] {
        let period = ago(days)..ago(days) + 1;
        assert_eq!(gaps(&fixture, 1, &period).await, Vec::from_iter(is_erased.then_some("erased")));
        let (readings, proved) = fixture.verified(&fixture.bundles(fixture.tag(1), &period).await).unwrap();
        assert_eq!([readings.is_empty(), proved.unwrap().erased_batches > 0], [is_erased; 2]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_private_messages_are_reported() {
    let mut fixture = Fixture::with_twins(OWNER).await;
    let valid = Report::valid(SIGNING, 1, [START_MS; 2]);
    let forged = Report { signature: Signature::Forged, ..valid };
    fixture.deliver(&[forged, forged, Report { is_garbled: true, ..valid }, valid, valid]).await;
    assert_eq!(gaps(&fixture, SIGNING, &ALWAYS).await, ["undecodable", "badSignature"]);
    let filter = EventFilter { kinds: vec![EventKind::Reading], private: true, ..Default::default() };
    let exported = Feed::new(fixture.local(), filter).read(EventId::default()).await.unwrap();
    assert_eq!(Vec::from_iter(exported.rejected.iter().map(|gap| json!(gap.reason))), ["undecodable", "badSignature"]);
    let bundles = fixture.bundles(fixture.tag(SIGNING), &ALWAYS).await;
    let proved = fixture.verified(&bundles).unwrap().1.unwrap();
    assert_eq!([proved.messages, proved.bad_signatures, proved.without_readings, proved.replays], [5, 2, 1, 1]);
    let mut without_genesis = pervade_proofs::BundleVerifier::new(None, Some(fixture.node.storage.head().hash));
    assert!(without_genesis.verify(&bundles[0]).unwrap_err().to_string().contains("--from-genesis"));

    let old = fixture.private_message(&Report::valid(1, 2, [START_MS - DAY_MS; 2]));
    fixture.commit_messages(vec![old], |_, message| Span::at(message.time_ms)).await;
    assert_eq!(
        (values(&fixture, fixture.tag(1)).await.len(), gaps(&fixture, 1, &ALWAYS).await),
        (0, vec![json!("misdated")])
    );
    assert!(
        fixture.verified(&fixture.bundles(fixture.tag(1), &ALWAYS).await).unwrap_err().to_string().contains("declared")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_clocks_give_the_same_times_and_trust_levels() {
    let mut fixture = Fixture::with_twins(READER).await;
    let mut model = Model::default();
    read_during(&fixture, &ALWAYS).await;
    for device in DEVICES {
        fixture.count_readings(device).await;
        let now_ms = fixture.now_ms();
        let ahead = Report { signed_ms: now_ms, ..Report::valid(device, 1, [now_ms, now_ms + HOUR_MS]) };
        let reports = [ahead, Report::valid(device, 2, [5_000; 2])];
        let block_ms = fixture.deliver(&reports).await;
        for report in &reports {
            model.add(report, if device == SIGNING { block_ms } else { now_ms });
        }
        for (period, count) in [(ALWAYS, 4), (now_ms + HOUR_MS..ALWAYS.end, 1)] {
            let expected = model.readings(device, &period);
            assert_eq!(expected.len(), count);
            for source in fixture.twins(device) {
                check(&fixture, source, &period, &expected).await;
            }
        }
    }
}

/// This is the row about replays in the table in `docs/understand/private-streams.md`.
#[tokio::test(flavor = "multi_thread")]
async fn a_sequence_number_may_return_at_another_time_and_only_the_chain_knows_a_replay_without_one() {
    let mut fixture = Fixture::with_twins(OWNER).await;
    for _ in 0..2 {
        let reports = [Report::valid(SIGNING, 1, [fixture.now_ms(); 2]), Report::valid(SIGNING, 2, [5_000; 2])];
        fixture.deliver(&reports).await;
        fixture.wait(1);
    }
    let [public, private] = fixture.twins(SIGNING);
    assert_eq!(values(&fixture, public).await, [1, 101, 2, 102, 1, 101]);
    assert_eq!(values(&fixture, private).await, [1, 101, 2, 102].repeat(2));
    let entries = fixture.query(OBSERVATIONS, "observations", private, &ALWAYS, json!({})).await;
    let marks = entries.iter().map(|entry| entry["possibleDuplicate"] == true);
    assert_eq!(Vec::from_iter(marks), [false, false, true, true].repeat(2));
}
