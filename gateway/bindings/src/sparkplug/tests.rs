use super::*;
use alloy_primitives::hex;
use pervade_contracts::Rules;
use pervade_semantics::{Format, Mapping, SemanticModel, WorkCounter};

/// A birth produced by pysparkplug 0.6.1: bdSeq = 0, Temperature (Int8, alias 1) = -5, F (Float, alias 2) = 21.5.
const BIRTH: &[u8] = &hex!(
    "0880d095ffbc3112120a0562645365711880d095ffbc3120085800121b0a0b54656d706572617475726510011880d095ffbc31200150fb01"
    "12130a014610021880d095ffbc312009650000ac411800"
);
/// A data message produced by pysparkplug 0.6.1: alias 1 = -6, without a name.
const DATA: &[u8] = &hex!("08e8d795ffbc31120c100118e8d795ffbc3150fa011801");

fn host(topic: &str) -> SparkplugHost {
    SparkplugHost::new(&format!("spBv1.0/plant/{topic}")).unwrap()
}

fn handle_message(host: &mut SparkplugHost, topic: &str, payload: &[u8]) -> Vec<SparkplugEvent> {
    host.handle_message(&format!("spBv1.0/plant/{topic}"), payload, Instant::now()).unwrap()
}

fn encoded(metrics: Vec<Metric>) -> Vec<u8> {
    Payload { metrics, timestamp: Some(u64::MAX), seq: None }.encode_to_vec()
}

fn death(session: u64) -> Vec<u8> {
    encoded(vec![Metric {
        name: Some("bdSeq".into()),
        values: Some(MetricValue::Long(session).into()),
        ..Metric::default()
    }])
}

fn temperature(events: &[SparkplugEvent]) -> i64 {
    let [SparkplugEvent::Data { payload, .. }] = events else { panic!("{events:?}") };
    let model = SemanticModel::parse(br#"{"iri":"urn:m","properties":[{"iri":"urn:t","unit":"Cel"}]}"#).unwrap();
    let program = br#"{"observations":[{"property":"urn:t","value":"Temperature"}]}"#;
    let mapping = Mapping::compile(&model, Format::Sparkplug, program).unwrap();
    mapping.normalize(Default::default(), payload, 0, &mut WorkCounter::default()).unwrap()[0].number.as_i64()
}

#[test]
fn data_inherits_name_type_and_unit_from_birth() {
    let mut host = host("NDATA/line-1");
    assert_eq!(temperature(&handle_message(&mut host, "NBIRTH/line-1", BIRTH)), -5);
    assert_eq!(temperature(&handle_message(&mut host, "NDATA/line-1", DATA)), -6);
    let mut birth = Payload::decode(BIRTH).unwrap();
    birth.metrics[1].properties = vec![b"\x0a\x07engUnit\x12\x0a\x08\x0c\x42\x06[degF]".to_vec()];
    handle_message(&mut host, "NBIRTH/line-1", &birth.encode_to_vec());
    assert_eq!(temperature(&handle_message(&mut host, "NDATA/line-1", DATA)), -21);
}

#[test]
fn data_does_not_inherit_bad_quality_from_birth() {
    let mut host = host("NDATA/line-1");
    let mut birth = Payload::decode(BIRTH).unwrap();
    birth.metrics[1].properties = vec![b"\x0a\x07Quality\x12\x04\x08\x03\x18\x00".to_vec()];
    handle_message(&mut host, "NBIRTH/line-1", &birth.encode_to_vec());
    assert_eq!(temperature(&handle_message(&mut host, "NDATA/line-1", DATA)), -6);
}

#[test]
fn keeps_the_order_and_every_occurrence_of_values_and_properties() {
    for (fields, expected) in [
        (&b"\x58\x08\x50\x07"[..], 7),
        (&b"\x50\x07\x58\x08"[..], 8),
        (&b"\x8a\x01\x00\x8a\x01\x00\x50\x07"[..], 7),
        (&b"\x4a\x13\x0a\x07engUnit\x12\x08\x42\x06[degF]\x4a\x00\x50\x32"[..], 10),
    ] {
        let metric = [&b"\x0a\x0bTemperature"[..], fields].concat();
        let payload = [vec![0x12, u8::try_from(metric.len()).unwrap()], metric].concat();
        assert_eq!(Payload::decode(payload.as_slice()).unwrap().encode_to_vec(), payload);
        let mut host = host("NDATA/a");
        for topic in ["NBIRTH/a", "NDATA/a"] {
            assert_eq!(temperature(&handle_message(&mut host, topic, &payload)), expected, "{topic}");
        }
    }
}

#[test]
fn rate_limits_rebirth_requests() {
    let mut host = host("DDATA/+/+");
    let now = Instant::now();
    assert_eq!(host.on_connect(now), []);
    let mut at = |time: Duration| host.handle_message("spBv1.0/plant/DDATA/line-1/lathe", DATA, now + time).unwrap();
    let events = at(Duration::ZERO);
    let [SparkplugEvent::Rebirth { topic, payload, is_repeated: false }, SparkplugEvent::Unborn] = &events[..] else {
        panic!("{events:?}")
    };
    assert_eq!(topic, "spBv1.0/plant/NCMD/line-1");
    let metric = Payload::decode(&payload[..]).unwrap().metrics.remove(0);
    assert_eq!(
        (metric.name.as_deref(), metric.values),
        (Some(REBIRTH.as_bytes()), Some(MetricValue::Boolean(true).into()))
    );
    assert_eq!((at(REBIRTH_INTERVAL - Duration::from_millis(1)).len(), at(REBIRTH_INTERVAL).len()), (1, 2));
}

fn numbered(payload: &[u8], seq: u64) -> Vec<u8> {
    Payload { seq: Some(seq), ..Payload::decode(payload).unwrap() }.encode_to_vec()
}

#[test]
fn gap_in_the_shared_sequence_is_reported_and_triggers_a_rebirth() {
    let mut host = SparkplugHost { checks_sequence: true, ..host("DDATA/line-1/mill") };
    let mut send = |topic: &str, payload: &[u8], seq| handle_message(&mut host, topic, &numbered(payload, seq));
    send("NBIRTH/line-1", BIRTH, 0);
    send("DBIRTH/line-1/mill", BIRTH, 1);
    assert_eq!(send("DDATA/line-1/lathe", DATA, 2), [], "another device only advances the sequence");
    assert_eq!(send("NDATA/line-1", DATA, 3), []);
    assert_eq!(temperature(&send("DDATA/line-1/mill", DATA, 4)), -6);
    let events = send("DDATA/line-1/mill", DATA, 8);
    assert_eq!(temperature(&events[..1]), -6, "the message itself still counts");
    let [_, SparkplugEvent::Gap { missing: 3, .. }, SparkplugEvent::Rebirth { topic, .. }] = &events[..] else {
        panic!("{events:?}")
    };
    assert_eq!(topic, "spBv1.0/plant/NCMD/line-1");
    assert!(matches!(send("NDATA/line-1", DATA, 10)[..], [SparkplugEvent::Gap { missing: 1, .. }]));
    send("NBIRTH/line-1", BIRTH, 0);
    assert_eq!(temperature(&send("DBIRTH/line-1/mill", BIRTH, 1)), -5);
}

#[test]
fn sequence_is_only_checked_with_all_topics_of_the_edge_node() {
    let mut host = host("DDATA/line-1/mill");
    let kinds = |scope| host.topics(scope).join(" ").replace("spBv1.0/plant/", "").replace("/line-1", "");
    assert_eq!(kinds(TopicScope::Own), "NBIRTH DBIRTH/mill NDEATH DDEATH/mill DDATA/mill");
    assert_eq!(kinds(TopicScope::EdgeNode), "NBIRTH DBIRTH/+ NDEATH DDEATH/+ NDATA DDATA/+");
    handle_message(&mut host, "DBIRTH/line-1/mill", BIRTH);
    assert_eq!(temperature(&handle_message(&mut host, "DDATA/line-1/mill", &numbered(DATA, 40))), -6);
}

#[test]
fn string_that_is_not_utf8_does_not_fail_the_message() {
    let mut birth = Payload::decode(BIRTH).unwrap();
    birth.metrics[2].name = Some(b"K\xfchler".into());
    birth.metrics[2].values = Some(MetricValue::Text(b"\xb5S".into()).into());
    assert_eq!(temperature(&handle_message(&mut host("NDATA/a"), "NBIRTH/a", &birth.encode_to_vec())), -5);
}

#[test]
fn edge_node_death_covers_devices_unless_outdated() {
    let mut host = host("DDATA/line-1/+");
    for topic in ["NBIRTH/line-1", "DBIRTH/line-1/lathe", "DBIRTH/line-1/mill", "DBIRTH/line-1/saw"] {
        handle_message(&mut host, topic, BIRTH);
    }
    assert_eq!(handle_message(&mut host, "DDEATH/line-1/saw", &[]), [dead("DDATA/line-1/saw")]);
    assert_eq!(handle_message(&mut host, "NDEATH/line-1", &death(255)), []);
    assert!(matches!(host.on_connect(Instant::now())[..], [SparkplugEvent::Rebirth { .. }]));
    assert_eq!(
        handle_message(&mut host, "DDATA/line-1/mill", DATA),
        [SparkplugEvent::Unborn],
        "its aliases may have changed"
    );
    handle_message(&mut host, "NBIRTH/line-1", BIRTH);
    let all = ["NDATA/line-1", "DDATA/line-1/lathe", "DDATA/line-1/mill"].map(dead);
    assert_eq!(handle_message(&mut host, "NDEATH/line-1", &death(1)), all);
    assert_eq!(host.bytes, 0);
    let unborn = handle_message(&mut self::host("DDATA/line-1/mill"), "NDEATH/line-1", &death(0));
    assert_eq!(unborn, [dead("DDATA/line-1/mill")]);
}

#[test]
fn splits_large_birth_and_bounds_alias_expansion() {
    let mut host = host("NDATA/a");
    let named =
        |alias: u64| Metric { name: Some(format!("{alias:01019}").into()), alias: Some(alias), ..Metric::default() };
    let parts = handle_message(&mut host, "NBIRTH/a", &encoded((0..100).map(named).collect()));
    let metrics = |part: &SparkplugEvent| match part {
        SparkplugEvent::Data { payload, .. } if payload.len() <= Rules::LATEST.limits.payload_bytes_max => {
            Payload::decode(&payload[..]).unwrap().metrics.len()
        }
        _ => panic!("too large"),
    };
    // Each of the 100 metrics takes a little more than 1 KiB, so 23 fit into a payload of 24 KiB.
    assert_eq!(parts.iter().map(metrics).collect::<Vec<_>>(), [23, 23, 23, 23, 8]);
    let mut repeated = |times: usize| {
        let payload = encoded(vec![Metric { alias: Some(1), ..Metric::default() }; times]);
        host.handle_message("spBv1.0/plant/NDATA/a", &payload, Instant::now()).is_ok()
    };
    assert!(repeated(COMPLETED_BYTES_MAX / 1_024) && !repeated(COMPLETED_BYTES_MAX / 1_024 + 1));
}

#[test]
fn evicts_births_beyond_limits() {
    let mut host = host("NDATA/+");
    for node in 0..=NODES_MAX {
        handle_message(&mut host, &format!("NBIRTH/{node}"), &[]);
    }
    assert_eq!(host.nodes.len(), NODES_MAX as usize);
    let large = encoded(vec![Metric { name: Some(vec![b'n'; BIRTHS_BYTES_MAX / 2]), ..Metric::default() }]);
    handle_message(&mut host, "NBIRTH/a", &large);
    handle_message(&mut host, "NBIRTH/b", &large);
    assert_eq!(host.nodes.len(), 1);
    let mut accepts_topic_length = |bytes: usize| {
        host.handle_message(&format!("{:n<bytes$}", "spBv1.0/plant/NDATA/"), &[], Instant::now()).is_ok()
    };
    assert!(accepts_topic_length(NAME_BYTES_MAX) && !accepts_topic_length(NAME_BYTES_MAX + 1));
    assert!(host.handle_message("spBv1.0/plant/NDATA/b", &[0x0a], Instant::now()).is_err());
}

#[test]
fn enforces_decompression_limit() {
    use flate2::{
        Compression,
        read::{GzEncoder, ZlibEncoder},
    };
    let mut gzip = GzEncoder::new(BIRTH, Compression::fast());
    let mut zlib = ZlibEncoder::new(BIRTH, Compression::fast());
    for encoder in [&mut gzip as &mut dyn std::io::Read, &mut zlib] {
        let mut body = Vec::new();
        let length = u8::try_from(encoder.read_to_end(&mut body).unwrap()).unwrap();
        let wrapped = [&b"\x22\x12SPBV1.0_COMPRESSED\x2a"[..], &[length], &body].concat();
        assert_eq!(Payload::read(&wrapped, BIRTH.len()).unwrap(), Payload::decode(BIRTH).unwrap());
        assert!(Payload::read(&wrapped, BIRTH.len() - 1).is_err());
    }
}

#[test]
fn death_after_a_start_covers_the_remembered_devices_and_is_reported() {
    let mut host = host("DDATA/+/+");
    let topic = "spBv1.0/plant/DDATA/line-1/lathe";
    host.remember(topic);
    assert!(matches!(host.on_connect(Instant::now())[..], [SparkplugEvent::Rebirth { .. }]));
    assert_eq!(handle_message(&mut host, "DDATA/line-1/lathe", DATA), [SparkplugEvent::Unborn]);
    let events = handle_message(&mut host, "NDEATH/line-1", &death(3));
    assert!(events.contains(&SparkplugEvent::Death { topic: topic.to_owned() }), "{events:?}");
    let unknown = |node: &str| SparkplugEvent::UnknownDevices { topic: format!("spBv1.0/plant/NDEATH/{node}") };
    assert!(events.contains(&unknown("line-1")), "{events:?}");

    // The birth of one device says nothing about the others.
    handle_message(&mut host, "DBIRTH/line-3/mill", BIRTH);
    handle_message(&mut host, "NBIRTH/line-4", BIRTH);
    for (node, is_reported) in [("line-2", true), ("line-3", true), ("line-4", false), ("line-4", false)] {
        let events = handle_message(&mut host, &format!("NDEATH/{node}"), &death(0));
        assert_eq!(events.contains(&unknown(node)), is_reported, "{node}");
    }
}

fn dead(topic: &str) -> SparkplugEvent {
    SparkplugEvent::Death { topic: format!("spBv1.0/plant/{topic}") }
}

#[test]
fn whatever_is_not_born_again_after_a_connection_is_dead() {
    let mut host = host("DDATA/+/+");
    for device in ["silent/lathe", "reduced/mill", "reduced/saw", "stubborn/drill", "forbidden/press"] {
        host.remember(&format!("spBv1.0/plant/DDATA/{device}"));
    }
    let connected_at = Instant::now();
    host.on_connect(connected_at);
    for (topic, payload) in [("NBIRTH/reduced", BIRTH), ("DBIRTH/reduced/mill", BIRTH), ("DDATA/stubborn/drill", DATA)]
    {
        host.handle_message(&format!("spBv1.0/plant/{topic}"), payload, connected_at).unwrap();
    }

    let mut expire = |elapsed| host.expire(connected_at + elapsed, |topic| !topic.ends_with("forbidden"));
    assert_eq!(expire(BIRTH_TIMEOUT - Duration::from_millis(1)), []);
    let deaths = expire(BIRTH_TIMEOUT);
    assert_eq!(deaths.len(), 2, "{deaths:?}");
    assert!(deaths.contains(&dead("DDATA/silent/lathe")) && deaths.contains(&dead("DDATA/reduced/saw")));
    assert_eq!(expire(2 * BIRTH_TIMEOUT), []);
}

#[test]
fn death_counts_if_the_edge_node_may_have_restarted_unseen() {
    let mut host = host("DDATA/line-1/mill");
    handle_message(&mut host, "NBIRTH/line-1", &death(5));
    assert_eq!(handle_message(&mut host, "NDEATH/line-1", &death(0)), [], "this connection has had a later birth");
    host.on_connect(Instant::now());
    assert!(handle_message(&mut host, "NDEATH/line-1", &death(0)).contains(&dead("DDATA/line-1/mill")));
}

#[test]
fn device_of_an_unknown_edge_node_is_dead_unless_it_reports() {
    let mut host = host("DDATA/+/+");
    for device in ["lathe", "mill", "drill"] {
        host.remember(&format!("spBv1.0/plant/DDATA/+/{device}"));
    }
    let connected_at = Instant::now();
    assert_eq!(host.on_connect(connected_at), [], "a wildcard cannot be asked for a birth");
    // The controls show their edge nodes, one with a birth and one with data.
    handle_message(&mut host, "DBIRTH/line-1/mill", BIRTH);
    handle_message(&mut host, "DDATA/line-2/drill", DATA);

    assert_eq!(host.expire(connected_at + BIRTH_TIMEOUT, |_| true), [dead("DDATA/+/lathe")]);
    assert!(handle_message(&mut host, "NDEATH/line-2", &death(0)).contains(&dead("DDATA/line-2/drill")));
}
