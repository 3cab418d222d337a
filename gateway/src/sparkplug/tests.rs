use super::*;
use alloy_primitives::hex;
use pervade_semantics::{Counter, Format, Mapping, Model};

/// Written by pysparkplug 0.6.1: bdSeq 0, Temperature (Int8, alias 1) -5, F (Float, alias 2) 21.5.
const BIRTH: &[u8] = &hex!(
    "0880d095ffbc3112120a0562645365711880d095ffbc3120085800121b0a0b54656d706572617475726510011880d095ffbc31200150fb01"
    "12130a014610021880d095ffbc312009650000ac411800"
);
/// By the same: alias 1 alone, -6.
const DATA: &[u8] = &hex!("08e8d795ffbc31120c100118e8d795ffbc3150fa011801");

fn host(topic: &str) -> Host {
    Host::new(&format!("spBv1.0/plant/{topic}")).unwrap()
}

fn take(host: &mut Host, topic: &str, payload: &[u8]) -> Vec<Event> {
    host.take(&format!("spBv1.0/plant/{topic}"), payload, Instant::now()).unwrap()
}

fn encoded(metrics: Vec<Metric>) -> Vec<u8> {
    Payload { metrics, timestamp: Some(u64::MAX) }.encode_to_vec()
}

fn death(session: u64) -> Vec<u8> {
    encoded(vec![Metric { name: Some("bdSeq".into()), long_value: Some(session), ..Metric::default() }])
}

fn temperature(events: &[Event]) -> i64 {
    let [Event::Data { payload, .. }] = events else { panic!("{events:?}") };
    let model = Model::parse(br#"{"iri":"urn:m","properties":[{"iri":"urn:t","unit":"Cel"}]}"#).unwrap();
    let program = br#"{"observations":[{"property":"urn:t","value":"Temperature"}]}"#;
    let mapping = Mapping::compile(&model, Format::Sparkplug, program).unwrap();
    mapping.normalize(Default::default(), payload, 0, &mut Counter::default()).unwrap()[0].number.as_i64()
}

#[test]
fn data_get_name_type_and_unit_from_the_birth() {
    let mut host = host("NDATA/line-1");
    assert_eq!(temperature(&take(&mut host, "NBIRTH/line-1", BIRTH)), -5);
    assert_eq!(temperature(&take(&mut host, "NDATA/line-1", DATA)), -6);
    let mut birth = Payload::decode(BIRTH).unwrap();
    birth.metrics[1].properties = Some(b"\x0a\x07engUnit\x12\x0a\x08\x0c\x42\x06[degF]".to_vec());
    take(&mut host, "NBIRTH/line-1", &birth.encode_to_vec());
    assert_eq!(temperature(&take(&mut host, "NDATA/line-1", DATA)), -21);
}

#[test]
fn data_do_not_get_the_bad_quality_of_the_birth() {
    let mut host = host("NDATA/line-1");
    let mut birth = Payload::decode(BIRTH).unwrap();
    birth.metrics[1].properties = Some(b"\x0a\x07Quality\x12\x04\x08\x03\x18\x00".to_vec());
    take(&mut host, "NBIRTH/line-1", &birth.encode_to_vec());
    assert_eq!(temperature(&take(&mut host, "NDATA/line-1", DATA)), -6);
}

#[test]
fn without_its_birth_an_edge_node_is_asked_for_it_now_and_then() {
    let (mut host, now) = (host("DDATA/+/+"), Instant::now());
    assert_eq!(host.begin(now), []);
    let mut at = |time: Duration| host.take("spBv1.0/plant/DDATA/line-1/lathe", DATA, now + time).unwrap();
    let asked = at(Duration::ZERO);
    let [Event::Rebirth { topic, payload, is_repeated: false }] = &asked[..] else { panic!("{asked:?}") };
    assert_eq!(topic, "spBv1.0/plant/NCMD/line-1");
    let metric = Payload::decode(&payload[..]).unwrap().metrics.remove(0);
    assert_eq!((metric.name.as_deref(), metric.boolean_value), (Some(REBIRTH), Some(true)));
    assert_eq!((at(REBIRTH_AGAIN - Duration::from_millis(1)).len(), at(REBIRTH_AGAIN).len()), (0, 1));
}

#[test]
fn devices_die_with_their_edge_node_unless_it_was_born_again() {
    let mut host = host("DDATA/line-1/+");
    for topic in ["NBIRTH/line-1", "DBIRTH/line-1/lathe", "DBIRTH/line-1/mill", "DBIRTH/line-1/saw"] {
        take(&mut host, topic, BIRTH);
    }
    let dead = |topic: &str| Event::Death { topic: format!("spBv1.0/plant/{topic}") };
    assert_eq!(take(&mut host, "DDEATH/line-1/saw", &[]), [dead("DDATA/line-1/saw")]);
    assert_eq!(take(&mut host, "NDEATH/line-1", &death(255)), []);
    assert!(matches!(host.begin(Instant::now())[..], [Event::Rebirth { .. }]));
    assert_eq!(take(&mut host, "DDATA/line-1/mill", DATA), [], "its aliases may have changed");
    take(&mut host, "NBIRTH/line-1", BIRTH);
    let all = ["NDATA/line-1", "DDATA/line-1/lathe", "DDATA/line-1/mill"].map(dead);
    assert_eq!(take(&mut host, "NDEATH/line-1", &death(1)), all);
    assert_eq!(host.bytes, 0);
    let unborn = take(&mut self::host("DDATA/line-1/mill"), "NDEATH/line-1", &death(0));
    assert_eq!(unborn, [dead("DDATA/line-1/mill")]);
}

#[test]
fn a_large_birth_comes_in_parts_and_aliases_cannot_grow_without_end() {
    let mut host = host("NDATA/a");
    let named = |alias: u64| Metric { name: Some(format!("{alias:01019}")), alias: Some(alias), ..Metric::default() };
    let parts = take(&mut host, "NBIRTH/a", &encoded((0..100).map(named).collect()));
    let metrics = |part: &Event| match part {
        Event::Data { payload, .. } if payload.len() <= PAYLOAD_BYTES_MAX => {
            Payload::decode(&payload[..]).unwrap().metrics.len()
        }
        _ => panic!("too large"),
    };
    assert_eq!(parts.iter().map(metrics).collect::<Vec<_>>(), [23, 23, 23, 23, 8]);
    let mut repeated = |times: usize| {
        let payload = encoded(vec![Metric { alias: Some(1), ..Metric::default() }; times]);
        host.take("spBv1.0/plant/NDATA/a", &payload, Instant::now()).is_ok()
    };
    assert!(repeated(COMPLETED_BYTES_MAX / 1_024) && !repeated(COMPLETED_BYTES_MAX / 1_024 + 1));
}

#[test]
fn births_are_forgotten_beyond_their_limits() {
    let mut host = host("NDATA/+");
    for node in 0..=NODES_MAX {
        take(&mut host, &format!("NBIRTH/{node}"), &[]);
    }
    assert_eq!(host.nodes.len(), NODES_MAX as usize);
    let large = encoded(vec![Metric { name: Some("n".repeat(BIRTHS_BYTES_MAX / 2)), ..Metric::default() }]);
    take(&mut host, "NBIRTH/a", &large);
    take(&mut host, "NBIRTH/b", &large);
    assert_eq!(host.nodes.len(), 1);
    let mut of_length =
        |bytes: usize| host.take(&format!("{:n<bytes$}", "spBv1.0/plant/NDATA/"), &[], Instant::now()).is_ok();
    assert!(of_length(NAME_BYTES_MAX) && !of_length(NAME_BYTES_MAX + 1));
    assert!(host.take("spBv1.0/plant/NDATA/b", &[0x0a], Instant::now()).is_err());
}

#[test]
fn compressed_payloads_are_read_up_to_a_limit() {
    use flate2::{
        Compression,
        read::{GzEncoder, ZlibEncoder},
    };
    let (mut gzip, mut zlib) =
        (GzEncoder::new(BIRTH, Compression::fast()), ZlibEncoder::new(BIRTH, Compression::fast()));
    for encoder in [&mut gzip as &mut dyn std::io::Read, &mut zlib] {
        let mut body = Vec::new();
        let length = u8::try_from(encoder.read_to_end(&mut body).unwrap()).unwrap();
        let wrapped = [&b"\x22\x12SPBV1.0_COMPRESSED\x2a"[..], &[length], &body].concat();
        assert_eq!(Payload::read(&wrapped, BIRTH.len()).unwrap(), Payload::decode(BIRTH).unwrap());
        assert!(Payload::read(&wrapped, BIRTH.len() - 1).is_err());
    }
}
