//! Tests of the intake of private streams.
use super::*;
use crate::limits::PRIVATE_TOPICS_MAX;
use alloy_primitives::{hex, keccak256};
use pervade_private_store::DeviceMessage;
use pervade_private_store::{PAYLOAD_BYTES_MAX, SIGNATURE_BYTES_MAX};

const STREAM: B256 = B256::repeat_byte(5);
const OWN: Address = Address::repeat_byte(1);
const MAPPING: B256 = B256::repeat_byte(6);

async fn fleet_intake(journal: &Journal, own: Address, gateways: &[Address]) -> Intake {
    let private = Some(Arc::new(PrivateFeed::new(own, gateways, B256::ZERO, true)));
    let id = "urn:{{NAME}}".to_owned();
    let feed = Feed { source: STREAM, id, is_fleet: true, mapping: MAPPING, private, ..Feed::default() };
    let to = Destinations::new(journal.clone(), StatusBoard::default());
    Intake::open(Arc::new(feed), to).await
}

fn from(window: &mut AckWindow, device: &str, body: &str, identity: Identity) -> InboundMessage {
    let topic = format!("topic/{device}");
    let variables = vec![("NAME".to_owned(), device.to_owned())];
    InboundMessage { topic, variables, identity, ..window.put(body.to_owned().into(), None) }
}

fn packet(connection: u64, id: u16, is_redelivered: bool) -> Identity {
    let connection = ConnectionId { number: connection, endpoint: 1, is_resumed: true, is_exclusive: false };
    Identity { connection, id: MessageId::Packet { id, is_continued: false }, is_redelivered }
}

/// Returns the journal's payloads. A flagged one ends with a question mark.
async fn private_payloads(journal: &Journal) -> String {
    let show = |DeviceMessage { message, .. }: &DeviceMessage| {
        String::from_utf8_lossy(&message.payload).into_owned() + if message.possible_duplicate { "?" } else { "" }
    };
    journal.all_private(STREAM).await.iter().map(show).collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn no_file_status_or_cache_has_a_marker_or_its_hash() {
    let directory = tempfile::tempdir().unwrap();
    let mut window = AckWindow::new();
    let journal = Journal::open(directory.path(), 1, OWN).unwrap();
    let mut intake = fleet_intake(&journal, OWN, &[OWN]).await;
    let device = "marked-device";
    let body = "marked-payload";
    let at_most_once = Identity { id: MessageId::AtMostOnce, ..packet(1, 0, false) };
    for identity in [packet(1, 7, false), at_most_once] {
        intake.receive(from(&mut window, device, body, identity)).await;
    }
    intake.receive(from(&mut window, "marked-device/..", body, packet(1, 8, false))).await;
    intake.receive(from(&mut window, device, &body.repeat(2_000), packet(1, 9, false))).await;
    // The same search finds a public message.
    journal.push(JournaledMessage { payload: b"public-payload".into(), ..JournaledMessage::default() }).await;
    assert_eq!(private_payloads(&journal).await, "marked-payload marked-payload");

    // The log is compressed, but the database shows its rows as they are.
    journal.checkpoint().await;
    for _ in 0..4 {
        assert!(window.settled().await.accepted);
    }
    let files =
        ["", "dead-letters"].into_iter().flat_map(|name| std::fs::read_dir(directory.path().join(name)).unwrap());
    let files = files.map(|file| file.unwrap().path()).filter(|file| file.is_file());
    let files: Vec<u8> =
        files.filter(|file| !file.ends_with("reserve")).flat_map(|file| std::fs::read(file).unwrap()).collect();
    let has = |marker: &[u8]| files.windows(marker.len()).any(|part| part == marker);
    let topic = fingerprint([device.as_bytes(), &[0]]).to_be_bytes();
    let digest = fingerprint([&topic[..], body.as_bytes()]).to_be_bytes();
    let receipts = journal.transact(|transaction| transaction.receipts(Default::default())).await.unwrap();
    assert!(has(b"public-payload") && receipts[0].digest.to_be_bytes() == digest);
    assert!(!has(b"marked") && !has(&topic) && !has(&digest) && !has(keccak256(body).as_slice()));
    assert!(!has(hex::encode("marked").as_bytes()));
    let status = intake.to.status.get();
    assert!(status.rejections.len() == 2 && !format!("{status:?}").contains("marked"), "{status:?}");
    let thing = fleet::instance_name(STREAM, "urn:marked-device");
    assert!(intake.to.cache.lock().get(&(thing, "".into())).is_none());

    let erase = |transaction: &mut Transaction<'_>| {
        transaction.remove_private(STREAM, 2)?;
        transaction.expire_private_receipts(u64::MAX)
    };
    journal.transact(erase).await.unwrap();
    assert_eq!(std::fs::read(directory.path().join("keys")).unwrap(), [0; 64]);
}

#[tokio::test]
async fn only_one_of_two_devices_whose_values_form_the_same_id_is_journaled() {
    let journal = Journal::in_memory();
    let mut window = AckWindow::new();
    let private = Some(Arc::new(PrivateFeed::new(OWN, &[OWN], B256::ZERO, true)));
    let id = "urn:{{SITE}}:{{NAME}}".to_owned();
    let feed = Feed { source: STREAM, id, is_fleet: true, mapping: MAPPING, private, ..Feed::default() };
    let mut intake = Intake::open(Arc::new(feed), Destinations::new(journal.clone(), StatusBoard::default())).await;
    for (site, name, body, number) in [("a:b", "c", "first", 1), ("a", "b:c", "second", 2)] {
        let mut message = from(&mut window, name, body, packet(1, number, false));
        message.variables.push(("SITE".to_owned(), site.to_owned()));
        intake.receive(message).await;
        assert!(window.settled().await.accepted);
    }
    assert_eq!(private_payloads(&journal).await, "second");
    assert!(format!("{:?}", intake.to.status.get().rejections).contains("could get the same ID"));
}

#[tokio::test]
async fn drops_redeliveries_after_a_commit_and_flags_them_once_receipts_have_expired() {
    let journal = Journal::in_memory();
    let mut window = AckWindow::new();
    let mut deliver = async |connection, messages: &[(u16, &str, bool)]| {
        let mut intake = fleet_intake(&journal, OWN, &[OWN]).await;
        for (id, body, is_redelivered) in messages {
            intake.receive(from(&mut window, "d", body, packet(connection, *id, *is_redelivered))).await;
            assert!(window.settled().await.accepted);
        }
    };
    deliver(1, &[(5, "a", false), (6, "b", false)]).await;
    journal.transact(|transaction| transaction.remove_private(STREAM, 2)).await.unwrap();
    deliver(2, &[(6, "b", true), (7, "c", true)]).await;
    assert_eq!(private_payloads(&journal).await, "c");
    journal.transact(|transaction| transaction.expire_private_receipts(u64::MAX)).await.unwrap();
    deliver(3, &[(7, "c", true), (8, "d", false)]).await;
    assert_eq!(private_payloads(&journal).await, "c c? d");
}

#[tokio::test]
async fn flags_a_current_value_whose_topic_was_forgotten() {
    let journal = Journal::in_memory();
    let mut window = AckWindow::new();
    let identity = Identity { id: MessageId::None, ..packet(1, 0, false) };
    let mut current = |device: u32| {
        let message = from(&mut window, &device.to_string(), "a", identity);
        InboundMessage { delivery: Delivery::Retained, ..message }
    };
    let mut intake = fleet_intake(&journal, OWN, &[OWN]).await;
    for device in (0..PRIVATE_TOPICS_MAX).chain([0, PRIVATE_TOPICS_MAX, 1]) {
        intake.receive(current(device)).await;
    }
    fleet_intake(&journal, OWN, &[OWN]).await.receive(current(0)).await;
    assert_eq!(private_payloads(&journal).await, "a ".repeat(PRIVATE_TOPICS_MAX as usize + 1) + "a? a?");
}

#[tokio::test]
async fn gateways_divide_the_devices_unless_each_has_its_own_messages() {
    let devices_of = async |own, gateways: &[Address], is_exclusive| {
        let journal = Journal::in_memory();
        let mut window = AckWindow::new();
        let mut intake = fleet_intake(&journal, own, gateways).await;
        for id in 1..=90 {
            let mut identity = packet(1, id, false);
            identity.connection.is_exclusive = is_exclusive;
            intake.receive(from(&mut window, &id.to_string(), "a", identity)).await;
        }
        for _ in 1..=90 {
            assert!(window.settled().await.accepted);
        }
        journal.all_private(STREAM).await.into_iter().map(|message| message.device_id).collect::<Vec<_>>()
    };
    let gateways = [1, 2, 3].map(Address::repeat_byte);
    let mut all = Vec::new();
    for own in gateways {
        let devices = devices_of(own, &gateways, false).await;
        assert!((15..45).contains(&devices.len()), "{devices:?}");
        if own != gateways[2] {
            let later = devices_of(own, &gateways[..2], false).await;
            assert!(devices.iter().all(|device| later.contains(device)), "a device moved between remaining gateways");
        }
        let replace = |gateway| if gateway == gateways[1] { Address::repeat_byte(9) } else { gateway };
        assert_eq!(devices_of(replace(own), &gateways.map(replace), false).await, devices, "a new key moved a device");
        all.extend(devices);
    }
    let mut everything = devices_of(OWN, &gateways, true).await;
    all.sort();
    everything.sort();
    assert_eq!((all.len(), all), (90, everything));
}

#[test]
fn unwraps_envelopes_within_the_limits_of_a_batch() {
    let unwrap =
        |payload: Vec<u8>| unwrap_envelope(Message { mapping: MAPPING, payload: payload.into(), ..Message::default() });
    let signed = |bytes: usize| {
        let signature = "ab".repeat(bytes);
        format!(r#"{{"sequence": 7, "observedAtMs": 9, "payload": "0x2a", "signature": "0x{signature}"}}"#).into_bytes()
    };
    let message = unwrap(signed(1)).unwrap();
    let zero = "00".repeat(32);
    assert_eq!((message.mapping, &message.payload[..]), (MAPPING, &b"*"[..]));
    assert_eq!(hex::encode(message.signature), format!("{zero}00000000000000070000000000000009{zero}ab"));
    assert!(unwrap(signed(SIGNATURE_BYTES_MAX - 80)).is_ok() && unwrap(signed(SIGNATURE_BYTES_MAX - 79)).is_err());
    assert!(unwrap(vec![b'a'; PAYLOAD_BYTES_MAX]).is_ok() && unwrap(vec![b'a'; PAYLOAD_BYTES_MAX + 1]).is_err());
}

#[tokio::test]
async fn the_parts_of_a_redelivered_backlog_are_journaled_once() {
    use pervade_semantics::{Format, Mapping, SemanticModel};
    let model = SemanticModel::parse(br#"{"iri": "urn:m", "properties": [{"iri": "urn:t"}]}"#).unwrap();
    let rules = br#"{"observations": [{"property": "urn:t", "each": "$", "value": "@"}]}"#;
    let journal = Journal::in_memory();
    let mut window = AckWindow::new();
    let ones = |count| serde_json::json!(vec![1; count]).to_string();
    for identity in [packet(1, 7, false), packet(2, 7, true)] {
        let mut intake = fleet_intake(&journal, OWN, &[OWN]).await;
        intake.feed.accepts_unsigned.store(true, Ordering::Relaxed);
        intake.feed.decoder.set(Mapping::compile(&model, Format::Json, rules).unwrap()).unwrap();
        intake.receive(from(&mut window, "logger", &ones(300), identity)).await;
        assert!(window.settled().await.accepted);
        assert_eq!(private_payloads(&journal).await, format!("{0} {0}", ones(150)));
    }
}

#[tokio::test]
async fn drops_copies_without_a_signed_time_and_rejects_a_time_that_is_far_ahead() {
    let journal = Journal::in_memory();
    let mut window = AckWindow::new();
    let mut intake = fleet_intake(&journal, OWN, &[OWN]).await;
    let now_ms = journal.now_ms();
    let sent = [("a", 1, 0), ("a", 2, 0), ("a", 1, 0), ("b", 1, 0), ("a", 3, now_ms + 300_000), ("a", 4, 2 * now_ms)];
    for ((device, sequence, time_ms), id) in sent.into_iter().zip(1..) {
        let payload = hex::encode_prefixed(format!("{device}{sequence}"));
        let body =
            serde_json::json!({"sequence": sequence, "observedAtMs": time_ms, "payload": payload, "signature": "0xab"});
        intake.receive(from(&mut window, device, &body.to_string(), packet(1, id, false))).await;
        assert!(window.settled().await.accepted);
    }
    assert_eq!(private_payloads(&journal).await, "a1 a2 b1 a3");
    assert!(format!("{:?}", intake.to.status.get().rejections).contains("ten minutes"));
}

#[tokio::test]
async fn handover_loses_nothing_and_marks_every_copy_while_gateways_are_a_step_apart() {
    let all = [1, 2, 3].map(Address::repeat_byte);
    let mut window = AckWindow::new();
    let old = vec![all[0], all[1]];
    let new = vec![all[1], all[2]];
    let steps = [
        (&old[..], vec![]),
        (&all[..], vec![old.clone(), new.clone()]),
        (&all[..], vec![new.clone()]),
        (&new[..], vec![]),
    ];
    // Each pair of consecutive steps, with each set of gateways that have reached the later one.
    let cases = || (0..steps.len() - 1).flat_map(|step| (0..8).map(move |ahead: usize| (step, ahead)));
    let mut committed = Vec::new();
    for (index, own) in all.into_iter().enumerate() {
        let journal = Journal::in_memory();
        let mut intake = fleet_intake(&journal, own, &old).await;
        for (step, ahead) in cases() {
            let (gateways, handover) = steps[step + (ahead >> index & 1)].clone();
            let later = PrivateFeed::new(own, gateways, B256::ZERO, true).with_handover(handover, vec![]);
            intake.feed.private.as_ref().unwrap().follow(&later);
            for device in ["a", "b", "c", "d", "e", "f"] {
                intake.receive(from(&mut window, device, &format!("{step}{ahead}{device}"), Identity::default())).await;
            }
        }
        committed.extend(private_payloads(&journal).await.split(' ').map(str::to_owned));
    }
    let distinct = std::collections::BTreeSet::from_iter(committed.iter().map(|one| one.trim_end_matches('?')));
    assert_eq!(distinct.len(), cases().count() * 6);
    assert!(distinct.iter().all(|payload| committed.iter().filter(|one| one == payload).count() <= 1));
    assert!(!committed.iter().any(|one| one.starts_with('2') && one.ends_with('?')));
}

#[tokio::test]
async fn backlog_gets_a_mark_once_the_journal_has_seen_version_4() {
    for (version, is_marked) in [(3, false), (4, true)] {
        let journal = Journal::in_memory();
        crate::intake::note_protocol_version(journal.clone(), version).await;
        let mut window = AckWindow::new();
        let mut intake = fleet_intake(&journal, OWN, &[OWN]).await;
        // The subscription was last complete a minute ago, and then three hours ago.
        for (id, minutes) in [(1, 1), (2, 180)] {
            intake.gaps = Gaps::new(journal.now_ms() - minutes * 60_000, journal.now_ms());
            intake.receive(from(&mut window, "a", &id.to_string(), packet(1, id, false))).await;
        }
        let marks = Vec::from_iter(journal.all_private(STREAM).await.iter().map(|it| it.message.is_backlog));
        assert_eq!(marks, [false, is_marked], "version {version}");
    }
}
