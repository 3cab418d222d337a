//! Checks that the payload parsers terminate without panicking, and that parsed values survive a round trip.
#![no_main]
use alloy_primitives::B256;
use libfuzzer_sys::fuzz_target;
use pervade_semantics::{
    Format, Mapping, SemanticModel, WorkCounter, canonical, cbor, epcis, json, jsonpath::Query, limits::DEPTH_MAX,
    number::Decimal, senml, ucum::Unit,
};
use std::sync::LazyLock;

/// An arbitrary current time.
const NOW_MS: u64 = 1_700_000_000_000;

/// Mappings for the formats whose parsers are reachable only through a mapping.
static MAPPINGS: LazyLock<Vec<Mapping>> = LazyLock::new(|| {
    let model = br#"{"iri":"urn:m","properties":[{"iri":"urn:t","unit":"Cel"},{"iri":"urn:p","kind":"Position","unit":"deg"}]}"#;
    let model = SemanticModel::parse(model).expect("the model is valid");
    let rules = |value: &str| format!(r#"{{"observations":[{{"property":"urn:t","value":"{value}"}}]}}"#);
    let compile = |(format, program): (Format, String)| {
        Mapping::compile(&model, format, program.as_bytes()).expect("the mapping is valid")
    };
    let with = |member: &str, value: &str| rules(value).replacen('{', &format!("{{{member},"), 1);
    let schema = r#""schema":"message A { repeated A a = 1; sint32 t = 2; repeated float f = 3; string s = 4; }""#;
    let position = r#"{"observations":[{"property":"urn:p","position":{"latitude":"$.a","longitude":"$.b"}}]}"#;
    [
        (Format::Json, position.to_owned()),
        (Format::Protobuf, with(schema, "$.t")),
        (Format::AbiCall, with(r#""call":"f(int32[] t)""#, "t[0]")),
        (Format::AbiEvent, with(r#""event":"event E(int32 t)""#, "t")),
        (Format::Xml, rules("$.a")),
        (Format::MessagePack, rules("$.a")),
        (Format::MBus, rules("*temperature")),
        (Format::Sparkplug, rules("*")),
        (Format::Text, rules("{*}t={:number}{*}")),
        (Format::Text, rules("{}")),
    ]
    .map(compile)
    .into()
});

fuzz_target!(|bytes: &[u8]| {
    if let Ok(value) = json::parse(bytes, DEPTH_MAX) {
        assert_eq!(json::parse(json::write(&value).as_bytes(), DEPTH_MAX).as_ref(), Ok(&value));
    }
    if let Ok(value) = cbor::parse(bytes, DEPTH_MAX) {
        let written = cbor::write(&value);
        let again = cbor::parse(&written, DEPTH_MAX).expect("the encoder's output is valid");
        assert_eq!(cbor::write(&again), written);
    }
    let _ = senml::parse_json(bytes, NOW_MS, &mut WorkCounter::default());
    let _ = senml::parse_cbor(bytes, NOW_MS, &mut WorkCounter::default());
    let _ = epcis::parse(bytes);
    for mapping in MAPPINGS.iter() {
        let _ = mapping.read(B256::ZERO, bytes, NOW_MS, &mut WorkCounter::default());
    }
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = Decimal::parse(text);
        let _ = Query::parse(text);
        let _ = Unit::parse(text);
        let name = canonical(text);
        assert_eq!(canonical(&name), name, "canonicalization must be idempotent");
    }
});
