//! Tests the feed as sinks and exports read it.
use super::*;
use crate::observations::record;
use alloy_primitives::U64;
use pervade_rpc_types::{EventFilter, EventKind};
use pervade_sinks::{Backlog, Body, Cursor, Event, EventId, ExportFormat, Feed, ReadingWriter, RecordKind};
use pervade_storage::{ObservationOrigin, ObservationRecord};

/// Reads until the feed stops, and returns the events of each page.
pub(super) async fn pages(fixture: &Fixture, filter: EventFilter, from: &mut EventId) -> Vec<Vec<Event>> {
    let mut feed = Feed::new(fixture.local(), filter);
    let mut pages = Vec::new();
    loop {
        let batch = feed.read(*from).await.unwrap();
        if std::mem::replace(from, batch.next) == batch.next {
            return pages;
        }
        pages.push(batch.events);
    }
}

/// Returns the lines of an export.
pub(super) async fn export(fixture: &Fixture, limit: u64, from: &mut EventId) -> Vec<Value> {
    let filter = EventFilter {
        kinds: vec![EventKind::Reading],
        private: true,
        limit: Some(U64::from(limit)),
        ..Default::default()
    };
    let pages = pages(fixture, filter, from).await;
    assert!(pages.iter().all(|page| page.len() as u64 <= limit + 1), "a page ends with the message that fills it");
    lines(&pages.concat())
}

fn lines(events: &[Event]) -> Vec<Value> {
    let mut file = Vec::new();
    ReadingWriter::new(&mut file, ExportFormat::Jsonl).unwrap().write(events).unwrap();
    serde_json::Deserializer::from_slice(&file).into_iter().map(Result::unwrap).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn ids_depend_neither_on_the_page_size_nor_on_the_scope_of_the_reader() {
    let mut exports = Vec::new();
    for (member, limit) in [(OWNER, 1_000), (OWNER, 3), (READER, 1)] {
        let mut fixture = Fixture::start(member).await;
        fixture.add_reader(Some(2), 0).await;
        for batch in 0..2 {
            fixture.commit(&Vec::from_iter((0..12).map(|index| (index % 4, batch, i64::from(index))))).await;
        }
        exports.push(export(&fixture, limit, &mut EventId::default()).await);
        let public = EventFilter { kinds: vec![EventKind::Reading], ..Default::default() };
        assert_eq!(pages(&fixture, public, &mut EventId::default()).await.concat(), [], "a sink must opt in");
    }
    let ids: Vec<_> = exports[0].iter().map(|line| line["id"].as_str().unwrap()).collect();
    assert!(ids.len() == 48 && ids.is_sorted_by(|one, next| one < next), "{ids:?}");
    assert_eq!(exports[0], exports[1]);
    exports[0].retain(|line| line["thingId"] == device_id(2));
    assert_eq!((exports[0].len(), &exports[0]), (12, &exports[2]));
    assert_eq!((&exports[2][0]["private"], &exports[2][0]["day"]), (&json!(true), &json!("2024-10-04")));
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_waits_for_a_batch_until_it_arrives_or_is_disputed() {
    let mut fixture = Fixture::start(READER).await;
    fixture.add_reader(None, 0).await;
    fixture.withheld.extend([2, 3]);
    for value in 1..=4 {
        fixture.commit(&[(1, 0, value)]).await;
    }
    let mut from = EventId::default();
    let mut texts = async |fixture: &Fixture| {
        json!(Vec::from_iter(export(fixture, 100, &mut from).await.iter().step_by(2).map(|line| line["text"].clone())))
    };
    assert_eq!(texts(&fixture).await, json!(["1"]));
    let filter = json!([{"kinds": ["reading", "erasure"], "fleet": [fixture.stream]}]);
    assert_eq!(fixture.node.call("pervade_getEvents", filter.clone()).await["waitingFor"], json!(fixture.stream));
    fixture.withheld.remove(&2);
    fixture.wait(1);
    assert_eq!(texts(&fixture).await, json!(["2"]));
    fixture.dispute(3).await;
    assert_eq!(texts(&fixture).await, json!(["4"]));

    fixture.erase(Some(1), DAY).await;
    let page = fixture.node.call("pervade_getEvents", filter).await;
    let details: Vec<_> = page["blocks"].as_array().unwrap().iter().map(|block| &block["logs"][0]["detail"]).collect();
    let stream = fixture.stream;
    let time = hex_of(START_MS);
    let gap = json!({"stream": stream, "batch": "0x3", "firstTimeMs": time, "lastTimeMs": time});
    let erasure =
        json!({"stream": stream, "device": fixture.tag(1), "firstDay": DAY, "lastDay": DAY, "throughBatch": "0x4"});
    assert_eq!(json!(details), json!([{"gap": gap}, {"erasure": erasure}]));
    assert!(!page.to_string().contains("secret"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_skips_no_batch_while_the_node_has_no_member() {
    let mut fixture = Fixture::start(READER).await;
    fixture.add_reader(None, 0).await;
    fixture.withheld.insert(2);
    for value in 1..=2 {
        fixture.commit(&[(1, 0, value)]).await;
    }
    // Such a node may read nothing, so it misses nothing.
    fixture.service.progress.send_modify(|progress| {
        let progress = Arc::make_mut(progress);
        progress.member = None;
        progress.missing.clear();
        progress.streams.insert(fixture.stream, progress.block);
    });
    let mut from = EventId::default();
    assert_eq!(export(&fixture, 100, &mut from).await[0]["text"], "1");

    fixture.withheld.remove(&2);
    fixture.wait(1);
    assert_eq!(export(&fixture, 100, &mut from).await[0]["text"], "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_reports_the_batches_that_the_node_had_not_fetched_when_its_access_ended() {
    for is_withheld in [true, false] {
        let mut fixture = Fixture::start(READER).await;
        fixture.add_reader(Some(1), 0).await;
        fixture.withheld.extend(is_withheld.then_some(2));
        for value in 1..=3 {
            fixture.commit(&[(1, 0, value)]).await;
        }
        let stream = fixture.stream;
        let device = fixture.tag(1);
        fixture.send(&IPrivateStreams::setReaderCall { stream, member: READER, device, fromTime: 0, toTime: 0 }).await;

        let filter = EventFilter { kinds: vec![EventKind::Reading], private: true, ..Default::default() };
        let events = pages(&fixture, filter, &mut EventId::default()).await.concat();
        let gaps = events.iter().filter_map(|event| match &event.body {
            Body::Record(RecordKind::Gap, members) => members["batch"].as_u64(),
            _ => None,
        });
        assert_eq!(Vec::from_iter(gaps), Vec::from_iter(is_withheld.then_some(2)));
        assert_eq!(lines(&events).len(), if is_withheld { 4 } else { 6 });
    }
}

/// Reads as a sink does until the cursor stops. Returns the number of readings, and the first batch of each gap.
async fn readings_and_gaps(feed: &mut Feed, cursor: &mut Cursor) -> (usize, Vec<u64>) {
    let mut events = Vec::new();
    loop {
        let before = cursor.clone();
        events.extend(feed.advance(cursor).await.unwrap().into_iter().flat_map(|batch| batch.events));
        if *cursor == before {
            break;
        }
    }
    let gaps = events.iter().filter_map(|event| match &event.body {
        Body::Record(RecordKind::Gap, members) => members["batch"].as_u64(),
        _ => None,
    });
    (lines(&events).len(), gaps.collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_reports_the_batches_that_are_granted_after_it_has_passed_them() {
    const HOUR_MS: u64 = 3_600_000;
    let mut fixture = Fixture::start(READER).await;
    for hour in 1..=3 {
        fixture.commit(&[(1, hour * HOUR_MS, 7)]).await;
    }
    let filter =
        EventFilter { kinds: vec![EventKind::Reading], private: true, limit: Some(U64::ONE), ..Default::default() };
    let new_feed = || Feed::new(fixture.local(), filter.clone());
    let mut feed = new_feed();
    let mut cursor = Cursor::default();
    assert_eq!(readings_and_gaps(&mut feed, &mut cursor).await, (0, vec![]));

    // Batch N has the message of hour N. A grant for the future, and a repeated one, make no further batch readable.
    for (device, from_hour, gap) in [(None, 4, None), (None, 2, Some(2)), (Some(1), 2, None), (None, 0, Some(1))] {
        fixture.add_reader(device, from_hour * HOUR_MS).await;
        let expected = (0, Vec::from_iter(gap));
        assert_eq!(readings_and_gaps(&mut new_feed(), &mut cursor.clone()).await, expected, "after a restart");
        assert_eq!(readings_and_gaps(&mut feed, &mut cursor).await, expected);
    }

    // A new sink gets both values of each message, although it reads them on other pages than the grants.
    assert_eq!(readings_and_gaps(&mut new_feed(), &mut Cursor::default()).await, (6, vec![]));

    // The sink's log names the block from which a new sink gets the readings of the last grant.
    let last_grant = EventId::start_of(fixture.node.storage.head().number());
    let first_batch = fixture.state().batch(fixture.stream, 1).unwrap().unwrap();
    assert_eq!(new_feed().read(last_grant).await.unwrap().first_passed_block, Some(first_batch.blockNumber));
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_reports_the_granted_batches_of_a_stream_that_the_node_does_not_store() {
    const HOUR_MS: u64 = 3_600_000;
    let mut fixture = Fixture::start(READER).await;
    fixture.add_reader(None, 2 * HOUR_MS).await;
    fixture.withheld.extend([1, 2, 3]);
    for hour in 1..=3 {
        fixture.commit(&[(1, hour * HOUR_MS, 7)]).await;
    }

    // The operator has declined the owner, or the node is not listed yet. The controls are a member without a grant, and none.
    for (member, awaited_member, gaps) in [
        (Some(READER), None, vec![2, 3]),
        (None, Some(READER), vec![2, 3]),
        (None, Some(OWNER), vec![1, 2, 3]),
        (Some(READER + 1), None, vec![]),
        (None, None, vec![]),
    ] {
        let block = fixture.node.storage.head().number();
        let progress = PrivateProgress { member, awaited_member, is_synced: true, block, ..Default::default() };
        fixture.service.progress.send_replace(Arc::new(progress));
        let filter = EventFilter { kinds: vec![EventKind::Reading], private: true, ..Default::default() };
        let found = readings_and_gaps(&mut Feed::new(fixture.local(), filter), &mut Cursor::default()).await;
        assert_eq!(found, (0, gaps), "{member:?} {awaited_member:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_finds_the_same_private_readings_without_their_blocks() {
    let mut fixture = Fixture::start(OWNER).await;
    for value in 1..=3 {
        fixture.commit(&[(1, 0, value), (2, 1, value)]).await;
    }
    let without_position = |mut line: Value| {
        ["id", "transactionIndex", "logIndex"].into_iter().for_each(|name| line[name] = Value::Null);
        line
    };
    let expected =
        Vec::from_iter(export(&fixture, 100, &mut EventId::default()).await.into_iter().map(without_position));
    assert_eq!(expected.len(), 12);
    add_public(&fixture);
    fixture.follow();

    let filter = EventFilter {
        kinds: vec![EventKind::Reading],
        private: true,
        without_blocks: true,
        limit: Some(U64::from(1)),
        ..Default::default()
    };
    let found = lines(&pages(&fixture, filter, &mut EventId::default()).await.concat());
    assert_eq!(Vec::from_iter(found.into_iter().map(without_position)), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_that_starts_after_a_missing_batch_does_not_wait_for_it() {
    let mut fixture = Fixture::start(READER).await;
    fixture.add_reader(None, 0).await;
    fixture.withheld.extend([1, 3]);
    fixture.commit(&[(1, 0, 1)]).await;
    let mut from = EventId::start_of(fixture.node.storage.head().number() + 1);
    for value in 2..=4 {
        fixture.commit(&[(1, 0, value)]).await;
    }
    let lines = export(&fixture, 100, &mut from).await;
    assert_eq!(Vec::from_iter(lines.iter().step_by(2).map(|line| &line["text"])), ["2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_of_one_stream_does_not_wait_for_another_fleet() {
    let mut fixture = Fixture::start(READER).await;
    fixture.add_reader(None, 0).await;
    fixture.withheld.insert(1);
    fixture.commit(&[(1, 0, 1)]).await;
    let other = B256::repeat_byte(7);
    fixture.service.progress.send_modify(|progress| Arc::make_mut(progress).streams.extend([(other, u64::MAX)]));
    for (source, waiting_for) in [(fixture.tag(1), json!(fixture.stream)), (other, Value::Null)] {
        let filter = json!([{"kinds": ["reading"], "private": true, "source": [source]}]);
        assert_eq!(fixture.node.call("pervade_getEvents", filter).await["waitingFor"], waiting_for);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn long_large_block_is_split_only_for_a_client_that_accepts_it() {
    // Each reading weighs 512 events, so 128 of them fill a page exactly.
    let fixture = Fixture::start(OWNER).await;
    let data = vec![b'a'; 511 * 128];
    let reading = ObservationRecord { kind: 1, data: data.into(), ..record(1, ObservationOrigin::Observed) };
    let mut from = EventId::default();
    for (count, lengths) in [(128, &[128][..]), (129, &[128, 1])] {
        let number = fixture.node.mine().block.number();
        let observations = (0..count).map(|log| ObservationRecord { log: Some(log), ..reading.clone() }).collect();
        fixture
            .node
            .storage
            .put_observations(number, &BlockObservations { observations, bindings: Vec::new() })
            .unwrap();
        let filter = EventFilter { kinds: vec![EventKind::Reading], ..Default::default() };
        assert_eq!(Vec::from_iter(pages(&fixture, filter, &mut from).await.iter().map(Vec::len)), lengths);
        let whole =
            fixture.node.call("pervade_getEvents", json!([{"kinds": ["reading"], "fromBlock": hex_of(number)}])).await;
        assert_eq!(whole["blocks"][0]["readings"].as_array().unwrap().len(), count as usize);
    }
}

/// Adds a block with a public reading.
pub(super) fn add_public(fixture: &Fixture) {
    let number = fixture.node.mine().block.number();
    let observations = vec![record(1, ObservationOrigin::Observed)];
    fixture.node.storage.put_observations(number, &BlockObservations { observations, bindings: Vec::new() }).unwrap();
    fixture.follow();
}

#[tokio::test(flavor = "multi_thread")]
async fn withheld_batch_delays_no_public_reading_and_loses_nothing() {
    let mut fixture = Fixture::start(READER).await;
    fixture.add_reader(None, 0).await;
    fixture.withheld.extend([2, 4]);
    for value in 1..=5 {
        fixture.commit(&[(1, 0, value), (2, 0, value)]).await;
        add_public(&fixture);
    }
    let filter =
        EventFilter { kinds: vec![EventKind::Reading], private: true, limit: Some(U64::ONE), ..Default::default() };
    let mut cursor = Cursor::default();
    let mut ids = Vec::new();
    for (arrived, batches) in [(0, 1), (2, 3), (4, 5)] {
        fixture.withheld.remove(&arrived);
        fixture.follow();
        // The sink restarts after every batch that moves its cursor.
        loop {
            let read = Feed::new(fixture.local(), filter.clone()).advance(&mut cursor.clone()).await.unwrap();
            let Some(batch) = read.into_iter().find(|batch| batch.end() != cursor) else { break };
            ids.extend(
                lines(&batch.events).iter().map(|line| line["id"].as_str().unwrap().parse::<EventId>().unwrap()),
            );
            cursor = batch.end().to_string().parse().unwrap();
        }
        let (private, public): (Vec<EventId>, Vec<_>) = ids.iter().partition(|id| id.private.is_some());
        assert_eq!((public.len(), private.len(), cursor.delayed.is_empty()), (5, 4 * batches, batches == 5));
        assert!(private.is_sorted_by(|one, next| one < next));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_owner_gets_one_page_between_two_pages_of_other_events() {
    // Each private message uses up the time of a page.
    let config = crate::harness::limited(|limits| limits.call_time_max = std::time::Duration::ZERO);
    let mut fixture = Fixture::start_with(OWNER, true, config).await;
    fixture.commit(&[(1, 0, 1), (1, 0, 2), (1, 0, 3), (1, 0, 4)]).await;
    add_public(&fixture);
    let filter = EventFilter { kinds: vec![EventKind::Reading], private: true, ..Default::default() };
    let mut feed = Feed::new(fixture.local(), filter);
    let mut cursor = Cursor::default();
    let mut ids = Vec::new();
    for expected in [(0, 2), (1, 4), (1, 6), (1, 8), (1, 8)] {
        let batches = feed.advance(&mut cursor).await.unwrap();
        ids.extend(batches.iter().flat_map(|batch| &batch.events).map(|event| event.id));
        let (private, public): (Vec<EventId>, Vec<_>) = ids.iter().partition(|id| id.private.is_some());
        assert_eq!(((public.len(), private.len()), cursor.delayed.is_empty()), (expected, expected.1 == 8));
        assert!(private.is_sorted_by(|one, next| one < next));
    }
    // Further backlogs get the owner no more pages. The second has no batches, so one page would remove it.
    let backlogs = [fixture.stream, B256::repeat_byte(u8::MAX)].map(|stream| Backlog {
        owner: OWNER,
        stream: Some(stream),
        correction: None,
    });
    cursor.delayed.extend(backlogs.map(|backlog| (backlog, EventId::start_of(1))));
    assert_eq!((feed.advance(&mut cursor).await.unwrap().len(), cursor.delayed.len()), (2, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn long_missing_streams_delay_no_other_within_the_quota_of_their_owner() {
    let mut fixture = Fixture::start(OWNER).await;
    let mut streams = Vec::new();
    for _ in 0..10 {
        fixture.definition.secret = keccak256(fixture.definition.secret);
        fixture.stream = fixture.definition.stream();
        fixture.batches = 0;
        let blinded = fixture.definition.blinded_id();
        let hash = fixture.definition.hash();
        let gateways = vec![signer().address()];
        fixture
            .send(&IPrivateStreams::registerPrivateCall {
                blindedId: blinded,
                isFleet: true,
                definitionHash: hash,
                gateways,
            })
            .await;
        fixture.commit(&[(1, 0, 0)]).await;
        streams.push(fixture.definition.clone());
    }
    for definition in &streams {
        fixture.definition = definition.clone();
        fixture.stream = definition.stream();
        fixture.batches = 1;
        fixture.commit(&[(1, 0, 1)]).await;
    }
    let filter = EventFilter { kinds: vec![EventKind::Reading], private: true, ..Default::default() };
    // Each step has the streams that wait, and the number of streams that have been delivered after it.
    // Further streams of the owner wait throughout, so that the ninth reaches the quota or exceeds it.
    for (further, steps) in [(1_015, [(0..9, 1), (1..9, 2), (0..0, 10)]), (1_016, [(0..9, 0), (8..9, 8), (0..0, 10)])] {
        let mut cursor = Cursor::default();
        let mut ids = BTreeSet::new();
        let lost = Vec::from_iter((0..further).map(|index: usize| keccak256(index.to_be_bytes())));
        let backlogs = lost.iter().map(|stream| Backlog { owner: OWNER, stream: Some(*stream), correction: None });
        cursor.delayed.extend(backlogs.map(|backlog| (backlog, EventId::start_of(1))));
        for (waiting, delivered) in steps {
            let waiting = Vec::from_iter(streams[waiting].iter().map(Definition::stream).chain(lost.clone()));
            fixture.service.progress.send_modify(|progress| {
                let progress = Arc::make_mut(progress);
                progress.streams = waiting.iter().map(|it| (*it, 0)).collect();
                progress.missing = waiting.iter().map(|it| (*it, vec![1..=1])).collect();
            });
            loop {
                let read = Feed::new(fixture.local(), filter.clone()).advance(&mut cursor.clone()).await.unwrap();
                let Some(batch) = read.into_iter().find(|batch| batch.end() != cursor) else { break };
                assert!(lines(&batch.events).iter().all(|line| ids.insert(line["id"].to_string())), "a duplicate");
                cursor = batch.end().to_string().parse().unwrap();
            }
            assert_eq!((ids.len(), cursor.delayed.len() == further), (4 * delivered, delivered == 10));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_has_the_same_events_after_it_has_left_the_state() {
    use pervade_contracts::{IFleetCommands::commandFleetCall, IThings};
    let fixture = Fixture::start(OWNER).await;
    let key = signer();
    // The contract forwards its calldata to the Things precompile.
    let code = hex::decode("6e365f5f375f5f365f5f6171015af1005f52600f6011f3").unwrap();
    let receipt = fixture.transact(&key, TxKind::Create, U256::ZERO, code).await;
    let consumer = receipt["contractAddress"].as_str().unwrap().parse().unwrap();
    let thing = fixture.stream;
    fixture.send(&IThings::grantCall { thing, consumer, operations: 7, expiry: u64::MAX }).await;
    let command = IThings::Request {
        thing,
        operation: IThings::Operation::InvokeAction,
        affordance: "open".into(),
        input: Default::default(),
        mappingId: B256::ZERO,
        aggregation: IThings::Aggregation::Gateway,
        minGateways: 1,
        deadline: fixture.node.storage.head().header().timestamp + 600,
        maxAttempts: 1,
        maxResultBytes: 0,
        onResult: [1; 4].into(),
        onFailure: Default::default(),
        callbackGas: 1,
        maxFeePerGas: 0,
    };
    fixture.send_as(&key, consumer, &commandFleetCall { command, devices: vec![fixture.tag(1)] }).await;
    fixture.send_as(&key, consumer, &IThings::cancelCall { requestId: U256::ONE }).await;
    let read = async || {
        let filter = EventFilter { kinds: vec![EventKind::Request], ..Default::default() };
        format!("{:?}", pages(&fixture, filter, &mut EventId::default()).await.concat())
    };
    let before = read().await;
    fixture.wait(90 * 86_400);
    assert!(before.contains("open") && fixture.node.call("pervade_getRequest", json!(["0x1"])).await.is_null());
    assert_eq!(read().await, before);
}
