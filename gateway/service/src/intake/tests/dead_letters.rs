//! Checks that every acknowledged message yields its readings once: at once, or after a replay.
use super::*;
use pervade_bindings::Unpacker;
use pervade_semantics::{Format, Mapping, SemanticModel};
use serde_json::{Value, json};

const COPY: B256 = B256::repeat_byte(9);
const OWN: Address = Address::repeat_byte(1);

pub(super) fn feed(mut rule: Value) -> Feed {
    let model = SemanticModel::parse(br#"{"iri": "urn:m", "properties": [{"iri": "urn:t"}]}"#).unwrap();
    rule["property"] = "urn:t".into();
    let mapping =
        Mapping::compile(&model, Format::Json, json!({"observations": [rule]}).to_string().as_bytes()).unwrap();
    let id = "urn:x".to_owned();
    let decoder = mapping.into();
    Feed { id, mapping: B256::repeat_byte(6), decoder, accepts_unsigned: true.into(), ..Feed::default() }
}

fn order(until_ms: u64, gateway: Option<Address>) -> ReplayOrder {
    ReplayOrder { until_ms, gateway, mappings: Default::default() }
}

/// Receives messages 20 s late, and returns what a gateway has after a restart that follows their acknowledgments.
async fn receive(directory: &std::path::Path, feed: Feed, bodies: &[&[u8]]) -> Destinations {
    let journal = Journal::open(directory, 16, OWN).unwrap();
    let mut window = AckWindow::new();
    let mut intake = Intake::open(Arc::new(feed), Destinations::new(journal.clone(), StatusBoard::default())).await;
    let received_at = Instant::now().checked_sub(Duration::from_secs(20)).unwrap();
    for body in bodies {
        intake.receive(InboundMessage { received_at, ..window.put(body.to_vec().into(), None) }).await;
        assert!(window.settled().await.accepted);
    }
    Destinations::new(journal, StatusBoard::default())
}

async fn replayed(to: &Destinations) -> Vec<JournaledMessage> {
    to.journal.all().await.into_iter().filter(|entry| entry.mapping == COPY).collect()
}

#[tokio::test]
async fn a_replay_publishes_once_what_the_new_mapping_decodes() {
    let directory = tempfile::tempdir().unwrap();
    let long = json!({"a": 0, "b": vec![json!({"v": 2, "pad": "x".repeat(400)}); 200]}).to_string();
    let bodies = [r#"{"a":0,"b":[{"v":0}]}"#, r#"{"a":0}"#, "{", long.as_str()].map(str::as_bytes);
    let bodies = [bodies.as_slice(), &[br#"{"b":[{"w":1},{"v":1}]}"#.as_slice()]].concat();
    let to = receive(directory.path(), feed(json!({"value": "$.b[0].v"})), &bodies).await;
    let fixed = || feed(json!({"each": "$.b", "value": "@.v"}));
    let started_ms = to.journal.now_ms();
    let others = [
        (order(1, None), fixed()),
        (order(u64::MAX, Some(Address::ZERO)), fixed()),
        (order(u64::MAX, None), Feed { owner: OWN, ..fixed() }),
        (order(u64::MAX, None), Feed { affordance: "other".into(), ..fixed() }),
        (order(u64::MAX, None), Feed { accepts_unsigned: false.into(), ..fixed() }),
    ];
    for (order, feed) in others {
        order.publish(&feed, &to, COPY, OWN).await.unwrap();
        assert_eq!((replayed(&to).await.len(), to.status.get().intake[&B256::ZERO].dead_letters), (0, 4));
    }
    for _ in 0..2 {
        order(u64::MAX, None).publish(&fixed(), &to, COPY, OWN).await.unwrap();
        let entries = replayed(&to).await;
        let text: String = entries.iter().map(|entry| String::from_utf8_lossy(&entry.payload)).collect();
        assert_eq!([0, 1, 2].map(|value| text.matches(&format!(r#""v":{value}"#)).count()), [0, 1, 200]);
        assert!(entries.iter().all(|entry| entry.arrived_at_ms < started_ms - 19_000 && !entry.is_possible_duplicate));
        let counts = &to.status.get().intake[&B256::ZERO];
        assert_eq!((counts.replayed, counts.dead_letters), (2, 2));
    }
}

#[tokio::test]
async fn a_message_is_not_acknowledged_without_its_letter() {
    let directory = tempfile::tempdir().unwrap();
    let mut window = AckWindow::new();
    let journal = Journal::open(directory.path(), 1, OWN).unwrap();
    let obstacle = directory.path().join("dead-letters");
    std::fs::write(&obstacle, "").unwrap();
    let to = Destinations::new(journal, StatusBoard::default());
    let mut intake = Intake::open(Arc::new(feed(json!({"value": "$.a"}))), to.clone()).await;
    let identity = Identity { id: MessageId::Keyed(1), ..Identity::default() };
    for is_writable in [false, true] {
        if is_writable {
            std::fs::remove_file(&obstacle).unwrap();
        }
        intake.receive(InboundMessage { identity, ..window.put(r#"{"b":1}"#.into(), None) }).await;
        assert_eq!(window.settled().await.accepted, is_writable);
    }
    order(u64::MAX, None).publish(&feed(json!({"value": "$.b"})), &to, COPY, OWN).await.unwrap();
    assert_eq!(payloads(&to.journal).await, r#"{"b":1} {"b":1}?"#);
}

#[tokio::test]
async fn private_letters_need_the_secret_and_keep_what_cannot_be_unpacked() {
    let directory = tempfile::tempdir().unwrap();
    let private = Arc::new(PrivateFeed::new(OWN, &[OWN], B256::repeat_byte(3), false));
    let unpacker = Some(Arc::new(Unpacker::decompressing())).into();
    let mut bomb = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut bomb, &vec![b' '; pervade_bindings::limits::BACKLOG_BYTES_MAX + 1]).unwrap();
    let bomb = bomb.finish().unwrap();
    let feed = Feed { private: Some(private.clone()), unpacker, ..feed(json!({"value": "$.a"})) };
    let letters = receive(directory.path(), feed, &[&bomb]).await.dead_letters;
    let file = letters.files(B256::ZERO).await.unwrap()[0];
    assert!(letters.read(file, Some(B256::ZERO)).await.unwrap().is_empty());
    let letter = letters.read(file, Some(private.salt)).await.unwrap().remove(0).letter;
    assert!(letter.is_packed && letter.payload == bomb);
    assert_eq!(letters.private_streams().len(), 1);
    letters.erase_all(B256::ZERO).await.unwrap();
    assert!(letters.private_streams().is_empty());
}

#[tokio::test]
async fn a_backlog_is_split_although_the_clock_is_not_set() {
    let directory = tempfile::tempdir().unwrap();
    let rule = json!({"each": "$", "value": "@.v", "time": {"path": "@.ts", "format": "unix-s"}});
    let backlog = json!(vec![json!({"v": 1, "ts": u32::MAX}); 300]).to_string();
    assert_eq!(receive(directory.path(), feed(rule), &[backlog.as_bytes()]).await.journal.all().await.len(), 2);
}

#[tokio::test]
async fn a_signed_message_of_a_fleet_is_replayed_only_for_its_own_device() {
    let directory = tempfile::tempdir().unwrap();
    let fleet = |path| Feed { is_fleet: true, ..feed(json!({ "value": path })) };
    let signed = |id: &str| {
        let thing = pervade_contracts::fleet::instance_name(B256::ZERO, id);
        let payload = Bytes::from(r#"{"b":1}"#);
        let mapping = B256::repeat_byte(6);
        json!({"thing": thing, "sequence": 1, "observedAtMs": 1, "mappingId": mapping, "payload": payload, "signature": "0x01"})
    };
    let [own, other] = ["urn:x", "urn:y"].map(|id| signed(id).to_string());
    let to = receive(directory.path(), fleet("$.a"), &[own.as_bytes(), other.as_bytes()]).await;
    order(u64::MAX, None).publish(&fleet("$.b"), &to, COPY, OWN).await.unwrap();
    assert_eq!((replayed(&to).await.len(), to.status.get().intake[&B256::ZERO].dead_letters), (1, 1));
}

#[tokio::test]
async fn a_signed_record_is_replayed_under_the_mapping_to_which_its_key_is_bound() {
    let directory = tempfile::tempdir().unwrap();
    let fixed = B256::repeat_byte(7);
    let record = include_bytes!("../../../../../contracts/models/smart-meter/ocmf.payload.txt");
    let to = receive(directory.path(), feed(json!({"value": "$.a"})), &[record]).await;
    let model = SemanticModel::parse(include_bytes!("../../../../../contracts/models/smart-meter/model.json")).unwrap();
    let program = include_bytes!("../../../../../contracts/models/smart-meter/ocmf.mapping.json");
    let decoder = Mapping::compile(&model, Format::Json, program).unwrap().into();
    let feed = Feed { mapping: fixed, decoder, ..feed(json!({"value": "$.a"})) };
    order(u64::MAX, None).publish(&feed, &to, COPY, OWN).await.unwrap();
    let entries: Vec<_> = to.journal.all().await.into_iter().filter(|entry| entry.mapping == fixed).collect();
    assert!(matches!(&entries[..], [entry] if entry.payload[..] == record[..]));
    assert_eq!(to.status.get().intake[&B256::ZERO].dead_letters, 0);
}

#[tokio::test]
async fn a_private_message_is_replayed_with_its_signature() {
    let directory = tempfile::tempdir().unwrap();
    let signed_for = B256::repeat_byte(6);
    let private = Arc::new(PrivateFeed::new(OWN, &[OWN], B256::repeat_byte(3), false));
    let stream = |mapping| Feed { private: Some(private.clone()), mapping, ..feed(json!({"value": "$.a"})) };
    let payload = Bytes::from(r#"{"a":1}"#);
    let body =
        json!({"sequence": 5, "observedAtMs": 9, "mappingId": signed_for, "payload": payload, "signature": "0x01"});
    let sent =
        unwrap_envelope(Message { payload: body.to_string().into_bytes().into(), ..Message::default() }).unwrap();
    // The journal hands this letter over if the device is not enrolled.
    let payload = envelope::rejoin(&sent.payload, &sent.signature).unwrap();
    let letter = crate::dead_letters::Letter { private_device: Some("urn:x".into()), payload, ..Default::default() };
    let to = receive(directory.path(), stream(signed_for), &[]).await;
    let (stored, is_stored) = tokio::sync::oneshot::channel();
    to.dead_letters.before(Box::new(|| stored.send(()).unwrap()), &stream(signed_for), letter, false)();
    is_stored.await.unwrap();

    order(u64::MAX, None).publish(&stream(signed_for), &to, COPY, OWN).await.unwrap();
    let entries: Vec<_> = to
        .journal
        .all_private(B256::ZERO)
        .await
        .into_iter()
        .map(|it| it.message)
        .map(|it| (it.mapping, it.payload, it.signature))
        .collect();
    assert_eq!(entries, [(signed_for, sent.payload, sent.signature)]);
}

#[tokio::test]
async fn a_private_message_for_a_wrong_mapping_is_replayed_under_the_marked_copy() {
    let wrong = (B256::repeat_byte(6), "$.a");
    let fixed = (B256::repeat_byte(7), "$.b");
    let private = Arc::new(PrivateFeed::new(OWN, &[OWN], B256::repeat_byte(3), false));
    let stream = |(mapping, path)| Feed { private: Some(private.clone()), mapping, ..feed(json!({"value": path})) };
    let payload = Bytes::from(r#"{"b":1}"#);
    let body = json!({"sequence": 5, "observedAtMs": 9, "mappingId": wrong.0, "payload": payload, "signature": "0x01"});
    for at_arrival in [wrong, fixed] {
        let directory = tempfile::tempdir().unwrap();
        let to = receive(directory.path(), stream(at_arrival), &[body.to_string().as_bytes()]).await;
        for at_replay in [wrong, fixed, fixed] {
            order(u64::MAX, None).publish(&stream(at_replay), &to, COPY, OWN).await.unwrap();
        }
        let all = Vec::from_iter(to.journal.all_private(B256::ZERO).await.into_iter().map(|it| it.message));
        assert_eq!(Vec::from_iter(all.iter().map(|it| it.mapping)), [wrong.0, COPY]);
        assert_eq!((&all[1].payload, &all[1].signature), (&payload, &all[0].signature));
    }
}
