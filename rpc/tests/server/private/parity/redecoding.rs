//! Messages that are decoded again, the corrections in the explorer's catalog, and the mark of a backlog.
use super::{agreements::archive, *};
use pervade_archiver::ReadingQuery;
use pervade_contracts::{
    IThings,
    batch::{self, BACKLOG_SECONDS_MIN},
};
use pervade_rpc_types::ReadingView;
use pervade_sinks::{ExportFormat, ReadingWriter};
use std::time::{Duration, Instant};

/// A mapping from before the firmware has renamed the humidity.
const OUTDATED: &str = r#"{"time":{"path":"$.tAt","format":"unix-ms"},"observations":[
    {"property":"urn:t","value":"$.t"},{"property":"urn:h","value":"$.humidity"}]}"#;

/// Returns a node whose devices have each sent ten messages under [`OUTDATED`], and the mapping that reads them whole.
async fn after_renaming(member: u32) -> (Fixture, B256) {
    let mut fixture = Fixture::with_twins(member).await;
    read_during(&fixture, &ALWAYS).await;
    let corrected = fixture.mapping;
    fixture.mapping = fixture.define_mapping(OUTDATED).await;
    let reports = (0..10).flat_map(|value| DEVICES.map(|it| Report::valid(it, value, [START_MS + value as u64; 2])));
    fixture.deliver(&Vec::from_iter(reports)).await;
    (fixture, corrected)
}

async fn humidities(fixture: &Fixture, source: B256) -> Vec<i64> {
    let found = fixture.readings(OBSERVATIONS, source, &ALWAYS, json!({"property": keccak256("urn:h")})).await;
    found.iter().map(|reading| reading.value).collect()
}

/// Returns the hash of the storage that has the latest values of contracts.
async fn stored_by_semantics(fixture: &Fixture) -> String {
    let proof = fixture.node.call("eth_getProof", json!([SEMANTICS_ADDRESS, [], "latest"])).await;
    proof["storageHash"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn all_values_of_a_renamed_field_return_until_the_correction_is_withdrawn() {
    let (fixture, corrected) = after_renaming(OWNER).await;
    let sources = DEVICES.map(|device| fixture.twins(device)).concat();
    let on_chain = stored_by_semantics(&fixture).await;
    for source in &sources {
        assert_eq!(humidities(&fixture, *source).await, [0; 0]);
    }

    let ids = fixture.decode_again(None, corrected, &(START_MS..START_MS + 10)).await;
    for source in &sources {
        assert_eq!(humidities(&fixture, *source).await, Vec::from_iter(100..110));
        let entries = fixture.query(OBSERVATIONS, "observations", *source, &ALWAYS, json!({})).await;
        let is_marked =
            |it: &Value| it["trustLevel"] == "gateway" && it["decodedBy"].is_string() && it["correction"].is_null();
        assert!(entries.len() == 20 && entries.iter().all(is_marked), "{entries:?}");
        let originals = fixture.query(OBSERVATIONS, "observations", *source, &ALWAYS, json!({"original": true})).await;
        assert!(originals.len() == 10 && originals.iter().all(|it| it["correction"].is_string()), "{originals:?}");
    }
    assert_eq!(stored_by_semantics(&fixture).await, on_chain);

    fixture.withdraw(&ids).await;
    for source in fixture.twins(SIGNING) {
        let readings = fixture.readings(OBSERVATIONS, source, &ALWAYS, json!({})).await;
        assert_eq!(Vec::from_iter(readings.iter().map(|it| it.trust_level.as_str())), ["device"; 10]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mapping_that_reads_nothing_loses_nothing_and_one_with_other_times_moves_nothing() {
    let (fixture, _) = after_renaming(OWNER).await;
    let period = START_MS..START_MS + 10;
    let blind = fixture.define_mapping(r#"{"observations":[{"property":"urn:t","value":"$.nothing"}]}"#).await;
    fixture.decode_again(Some(1), blind, &period).await;
    for source in fixture.twins(1) {
        assert_eq!(values(&fixture, source).await, Vec::from_iter(0..10));
    }

    let undated = fixture.define_mapping(r#"{"observations":[{"property":"urn:h","value":"$.h"}]}"#).await;
    fixture.decode_again(Some(1), undated, &period).await;
    for source in fixture.twins(1) {
        let readings = fixture.readings(OBSERVATIONS, source, &ALWAYS, json!({})).await;
        assert!(readings.iter().map(|it| (it.time_ms, it.value)).eq(period.clone().zip(100..)), "{readings:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reading_from_before_a_renaming_stays_but_one_that_the_new_mapping_ignores_goes() {
    let mut fixture = Fixture::with_twins(OWNER).await;
    fixture.deliver(&[1, 2].map(|value| Report::valid(1, value, [START_MS + value as u64; 2]))).await;
    let ignoring = r#"{"time":{"path":"$.tAt","format":"unix-ms"},"observations":[
        {"property":"urn:t","value":"$.t"},{"property":"urn:h","value":"$.h","absent":[102]}]}"#;

    for (program, expected) in [(OUTDATED, &[1, 101, 2, 102][..]), (ignoring, &[1, 101, 2])] {
        let mapping = fixture.define_mapping(program).await;
        fixture.decode_again(Some(1), mapping, &(0..fixture.now_ms() + 10)).await;
        for source in fixture.twins(1) {
            assert_eq!(values(&fixture, source).await, expected, "{program}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_message_without_a_mapping_gains_readings() {
    let mut fixture = Fixture::with_twins(OWNER).await;
    let corrected = std::mem::take(&mut fixture.mapping);
    fixture.deliver(&[Report::valid(1, 7, [START_MS; 2])]).await;
    assert_eq!(values(&fixture, fixture.tag(1)).await, [0; 0]);
    fixture.decode_again(Some(1), corrected, &(0..fixture.now_ms())).await;
    assert_eq!(values(&fixture, fixture.tag(1)).await, [7, 107]);
}

/// Returns the new values that a feed delivers from a cursor on. It starts again from the cursor's text for each page.
async fn delivered(fixture: &Fixture, cursor: &mut String) -> Vec<String> {
    let kinds = vec![EventKind::Reading, EventKind::Correction];
    let filter = EventFilter { kinds, private: true, limit: Some(U64::from(3)), ..EventFilter::default() };
    let mut values = Vec::new();
    loop {
        let mut position = cursor.parse().unwrap();
        let batches = Feed::new(fixture.local(), filter.clone()).advance(&mut position).await.unwrap();
        for event in batches.iter().flat_map(|batch| &batch.events).filter(|event| event.decoded_by().is_some()) {
            let pervade_sinks::Body::Reading(reading) = &event.body else { panic!("{event:?}") };
            values.push(reading.text.clone());
        }
        if std::mem::replace(cursor, position.to_string()) == *cursor {
            return values;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sink_of_a_member_that_is_no_party_gets_the_new_values_at_once_and_only_once() {
    let (fixture, corrected) = after_renaming(READER).await;
    let ids = fixture.decode_again(Some(1), corrected, &(START_MS..START_MS + 4)).await;
    let mut cursor = EventId::start_of(1).to_string();
    assert_eq!(delivered(&fixture, &mut cursor).await.len(), 2 * 8);
    fixture.accept(ids[0]).await;
    assert_eq!(delivered(&fixture, &mut cursor).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn another_partys_sink_gets_the_new_values_once_and_only_after_it_accepts() {
    let (fixture, corrected) = after_renaming(READER).await;
    let fixture = super::agreements::with_reader_as_party(fixture).await;
    let ids = fixture.decode_again(Some(1), corrected, &(START_MS..START_MS + 4)).await;
    let mut cursor = EventId::start_of(1).to_string();
    for &id in &ids {
        fixture.send_as(&arbiter_key(), THINGS_ADDRESS, &IThings::acceptCorrectionCall { id }).await;
    }
    assert_eq!(delivered(&fixture, &mut cursor).await, [""; 0]);
    assert_eq!(humidities(&fixture, fixture.tag(1)).await, [0; 0]);

    for id in ids {
        fixture.accept(id).await;
        assert_eq!(delivered(&fixture, &mut cursor).await, ["0", "100", "1", "101", "2", "102", "3", "103"]);
    }
    // A new sink meets three changes of each correction, which all have the status `applied`.
    assert_eq!(delivered(&fixture, &mut EventId::start_of(1).to_string()).await.len(), 2 * 8);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_reaches_the_new_values_in_the_archive() {
    let (fixture, corrected) = after_renaming(OWNER).await;
    fixture.decode_again(None, corrected, &(START_MS..START_MS + 10)).await;
    let directory = tempfile::tempdir().unwrap();
    let count = async || {
        let archive = archive::archive_of(&fixture, directory.path(), true).await;
        let lines =
            archive::exported(&archive, &ReadingQuery { private: true, ..ReadingQuery::default() }).await.unwrap();
        lines.iter().filter(|line| line["thing"] == json!(fixture.tag(1))).count()
    };
    assert_eq!(count().await, 20);
    fixture.erase(Some(1), DAY).await;
    assert_eq!(count().await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_of_the_original_names_the_corrections() {
    let (fixture, corrected) = after_renaming(OWNER).await;
    let invalid = fixture.invalidate(Some(1), B256::ZERO, &(START_MS..START_MS + 1)).await;
    let decoded = fixture.decode_again(Some(1), corrected, &(START_MS + 1..START_MS + 2)).await;
    let directory = tempfile::tempdir().unwrap();
    let archive = archive::archive_of(&fixture, directory.path(), true).await;
    let query = ReadingQuery { private: true, original: true, ..ReadingQuery::default() };
    let lines = archive::exported(&archive, &query).await.unwrap();

    for (twin, source) in fixture.twins(1).into_iter().enumerate() {
        let [kinds, view] = [json!(["reading"]), json!(ReadingView::Original)];
        let filter = json!({"kinds": kinds, "view": view, "source": [source], "private": true});
        let events = Feed::new(fixture.local(), serde_json::from_value(filter).unwrap()).read(EventId::default()).await;
        let mut file = Vec::new();
        ReadingWriter::for_originals(&mut file, ExportFormat::Csv).unwrap().write(&events.unwrap().events).unwrap();
        let file = String::from_utf8(file).unwrap();
        let marks = Vec::from_iter(file.lines().take(4).map(|line| line.rsplit(',').next().unwrap()));
        assert_eq!(marks, ["correction", &invalid[twin].to_string(), &decoded[twin].to_string(), ""]);

        let own = lines.iter().filter(|line| line["thing"] == json!(source));
        let marks = Vec::from_iter(own.take(3).map(|line| line["correction"].as_u64()));
        assert_eq!(marks, [Some(invalid[twin]), Some(decoded[twin]), None]);
    }
}

/// Waits until the catalog lists these values for both twins of device 1.
async fn await_listed(fixture: &Fixture, expected: &[f64]) {
    let started = Instant::now();
    for thing in fixture.twins(1) {
        loop {
            let page = fixture.node.call("pervade_getCatalog", json!([{"thing": thing}])).await;
            let values = page["things"][0]["values"].as_array().into_iter().flatten();
            let mut values = Vec::from_iter(values.map(|it| it["value"].as_f64().unwrap()));
            values.sort_by(f64::total_cmp);
            if values == expected {
                break;
            }
            assert!(started.elapsed() < Duration::from_secs(60), "expected {expected:?}, but got {page}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_catalog_follows_corrections() {
    let (mut fixture, corrected) = after_renaming(OWNER).await;
    await_listed(&fixture, &[9.0]).await;
    let invalid = fixture.invalidate(None, B256::ZERO, &(START_MS + 8..START_MS + 100)).await;
    await_listed(&fixture, &[7.0]).await;
    // The second message shows that the catalog has followed the first, which is invalid.
    fixture.deliver(&[Report::valid(1, 50, [START_MS + 50; 2]), Report::valid(1, 20, [START_MS + 7; 2])]).await;
    await_listed(&fixture, &[20.0]).await;

    let decoded = fixture.decode_again(Some(1), corrected, &(START_MS..START_MS + 100)).await;
    await_listed(&fixture, &[20.0, 120.0]).await;
    fixture.withdraw(&invalid).await;
    await_listed(&fixture, &[50.0, 150.0]).await;
    fixture.withdraw(&decoded).await;
    await_listed(&fixture, &[50.0]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_that_is_only_the_arrival_of_a_backlog_says_so() {
    let fixture = Fixture::with_twins(OWNER).await;
    let [thing, _] = fixture.twins(1);
    let undated = fixture.define_mapping(r#"{"observations":[{"property":"urn:t","value":"$.t"}]}"#).await;
    let limit = BACKLOG_SECONDS_MIN;
    let sent = [(undated, limit), (undated, limit - 1), (fixture.mapping, limit)];
    let entries = sent.into_iter().zip(0..).map(|((mapping, delay_seconds), value)| batch::Entry {
        device: batch::Device::Thing(thing),
        mapping,
        time_ms: fixture.now_ms() + value,
        delay_seconds,
        possible_duplicate: false,
        payload: Report::valid(1, value as i64, [START_MS; 2]).payload().into_bytes().into(),
        signed: None,
    });
    let owner = signer().address();
    let stream = batch::Stream { owner, gateways: vec![owner], is_quorum: false };
    let batch = batch::Batch { stream, parent: B256::ZERO, entries: entries.collect() }.encode().into();
    fixture.send(&IThings::ingestCall { batch, confirmations: Default::default() }).await;
    let sources = async || {
        let readings = fixture.readings(OBSERVATIONS, thing, &ALWAYS, json!({})).await;
        Vec::from_iter(readings.iter().map(|it| (it.value, it.time_source.as_str())))
    };
    assert_eq!(sources().await, [(0, "backlog"), (1, "message"), (2, "payload"), (102, "payload")]);

    // The mark outlasts a correction, which finds the messages in the batch.
    let other = fixture.define_mapping(r#"{"observations":[{"property":"urn:h","value":"$.h"}]}"#).await;
    fixture.decode_again(Some(1), other, &(0..fixture.now_ms())).await;
    assert_eq!(sources().await, [(100, "backlog"), (101, "message"), (102, "payload")]);
}
