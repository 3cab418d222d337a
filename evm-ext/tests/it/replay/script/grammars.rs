//! The edges of what mappings, queries and payloads may contain: nesting, sizes, and features in each format.
use super::{devices::*, registry::variants, *};
use crate::replay::sweep;
use alloy_sol_types::SolValue;
use pervade_contracts::ISemantics::*;
use serde_json::{Value, json};

pub(super) fn record(chain: &mut Recorder) {
    let model = Telemetry::define(chain).model;
    documents(chain, model);
    nesting(chain, model);
    payloads(chain, model);
}

/// Defines a mapping that may be invalid.
fn try_define(chain: &mut Recorder, model: B256, format: Format, document: &Value) {
    chain.send(OWNER, defineMappingCall { model, format, program: bytes(document.to_string()) }).any();
}

/// Defines a mapping, and decodes payloads that may be invalid.
#[track_caller]
fn decode(chain: &mut Recorder, model: B256, format: Format, document: Value, payloads: Vec<Vec<u8>>) {
    let mapping = define_mapping(chain, model, format, &document.to_string());
    for payload in payloads {
        chain.send(OWNER, recordCall { mappingId: mapping, subject: word(3), payload: payload.into() }).any();
    }
}

fn documents(chain: &mut Recorder, model: B256) {
    // Each format allows only some of the members of a rule.
    for format in (0..).map_while(|index: u8| Format::try_from(index).ok()) {
        let (mut document, selector) = match format {
            Format::Binary => (json!({"layout": [{"name": "a", "bits": 8}]}), "a"),
            Format::Text => (json!({}), "{}"),
            Format::AbiCall => (json!({"call": "f(int8 a)"}), "a"),
            Format::AbiEvent => (json!({"event": "event E(int8 a)"}), "a"),
            Format::Protobuf => (json!({"schema": "message M { int32 a = 1; }"}), "$.a"),
            _ => (json!({}), "$.a"),
        };
        for (member, value) in
            [("aggregate", "sum"), ("each", "$.a"), ("over", "$.a"), ("subject", "@~"), ("compute", "a")]
        {
            document["observations"] = json!([{"property": "urn:t", "value": selector, member: value}]);
            try_define(chain, model, format, &document);
        }
    }
    let tree = json!({"time": {"path": "$.a", "format": "iso8601", "zone": "UTC", "tolerance": {"past": 1, "future": 1}, "fallback": true},
        "observations": [{"property": "urn:t", "value": "$.t", "scale": 2, "table": [[0, 1], [1, 2]], "decimals": 1, "required": true,
            "unit": {"path": "$.u", "codes": "senml"}, "when": {"not": {"path": "$.b", "minimum": 1}}}]});
    let binary = json!({"observations": [{"property": "urn:t", "value": "a"}], "layout": [
        {"name": "a", "bits": 8, "type": "int", "endian": "little", "offset": 1, "bit": 1, "optional": true},
        {"repeat": 2, "shared": true, "layout": [{"window": 1, "layout": [{"bytes": 1}]}]},
        {"switch": "a", "cases": {"1..2": []}, "otherwise": "stop"}]});
    for (format, document) in [(Format::Json, tree), (Format::Binary, binary)] {
        define_mapping(chain, model, format, &document.to_string());
        variants(&document).iter().for_each(|variant| try_define(chain, model, format, variant));
        chain.block();
    }
}

fn nesting(chain: &mut Recorder, model: B256) {
    let nested = |open: &[u8], leaf: &[u8], close: &[u8], depth| {
        [open.repeat(depth), leaf.to_vec(), close.repeat(depth)].concat()
    };
    let text =
        |open: &str, leaf: &str, close: &str, depth| format!("{}{leaf}{}", open.repeat(depth), close.repeat(depth));
    for depth in 15..=18 {
        for (format, document) in [
            (Format::Cbor, nested(&[0x81], &[1], &[], depth)),
            (Format::Cbor, nested(&[0xa1, 1], &[1], &[], depth)),
            (Format::Cbor, nested(&[0xd8, 99], &[1], &[], depth)),
            (Format::MessagePack, nested(&[0x91], &[1], &[], depth)),
            (Format::Xml, nested(b"<a>", b"1", b"</a>", depth)),
        ] {
            chain.send(OTHER, extractCall { format, document: document.into(), path: "$.z".into() }).any();
        }
        let condition = (0..depth).fold(json!("1"), |inner, _| json!({"not": inner}));
        for (member, value) in [("when", condition), ("compute", json!(text("(", "1", ")", depth)))] {
            let mut rule = json!({"property": "urn:t", "compute": "1"});
            rule[member] = value;
            try_define(chain, model, Format::Json, &json!({"observations": [rule]}));
        }
    }
    for count in 29..=34 {
        for path in [
            format!("${}", ".a".repeat(count)),
            format!("$[?{}]", text("(", "@.a==1", ")", count)),
            format!("$[?{}==1]", text("length(", "@.a", ")", count)),
            format!("${}", text("[?@", ".a", "]", count)),
        ] {
            chain.send(OTHER, extractCall { format: Format::Json, document: bytes("[{\"a\":1}]"), path }).any();
        }
    }
    chain.block();
}

fn payloads(chain: &mut Recorder, model: B256) {
    let rule = |property: &str, selector: &str| json!([{"property": property, "value": selector}]);
    let arguments = ("text", vec![-1i16], true).abi_encode_params();
    let selector = keccak256("f(string,int16[],bool)");
    let mut calls: Vec<_> =
        sweep::encodings(&arguments).iter().map(|arguments| [&selector[..4], arguments].concat()).collect();
    calls.push([&[0; 4], &arguments[..]].concat());
    decode(
        chain,
        model,
        Format::AbiCall,
        json!({"call": "f(string s, int16[] n, bool b)", "observations": rule("urn:s", "s")}),
        calls,
    );
    let log = (vec![keccak256("E(int16,bool)"), word(1)], bytes(word(1))).abi_encode_params();
    let event = json!({"event": "event E(int16 indexed n, bool b)", "observations": rule("urn:n1", "n")});
    decode(chain, model, Format::AbiEvent, event, sweep::encodings(&log));

    // A truncated list keeps its complete entries only if nothing depends on the end of the payload.
    let list = json!({"repeat": "rest", "layout": [{"name": "v", "bits": 16}]});
    for layout in [
        json!([list]),
        json!([{"name": "last", "offset": -1, "bits": 8}, {"offset": 0, "bits": 8}, list]),
        json!([{"name": "left", "compute": "payload.remaining"}, list]),
        json!([list, {"name": "after", "compute": "1"}]),
    ] {
        let payloads = (3..=5).map(|length| vec![1; length]).collect();
        decode(chain, model, Format::Binary, json!({"layout": layout, "observations": rule("urn:n1", "v")}), payloads);
    }
    // A rule in a repetition sees a field that follows it, and a filter costs gas for each element that it visits.
    let layout = json!([{"repeat": 2, "layout": [{"name": "v", "bits": 8}]}, {"name": "factor", "bits": 8}]);
    let scaled = json!({"layout": layout, "observations": [{"property": "urn:n1", "compute": "v * factor"}]});
    decode(chain, model, Format::Binary, scaled, vec![vec![2, 3, 5], vec![2, 3]]);
    let filtered = json!({"observations": rule("urn:n1", "$[?@.k == 9].v")});
    let elements = |count| format!(r#"[{}{{"k":9,"v":1}}]"#, r#"{"k":1},"#.repeat(count)).into_bytes();
    decode(chain, model, Format::Json, filtered, vec![elements(0), elements(40)]);
    let lines = |text: &str| text.split(';').map(|line| line.as_bytes().to_vec()).collect::<Vec<_>>();
    let position = json!([{"property": "urn:p", "position": {"latitude": "y={}", "longitude": {"constant": 0}}}]);
    let coordinates =
        lines("y=52°;y=52 1;y=52 1 2;y=52 1 2 3;y=N 52 1 2 3;y=52 60;y=52 1 60;y=52.5 1;y=-52 1 N;y=N;y=52 E");
    decode(chain, model, Format::Text, json!({"observations": position}), coordinates);
    let constant = json!([{"property": "urn:n1", "constant": 1}, {"property": "urn:n2", "value": "a={}"}]);
    decode(chain, model, Format::Text, json!({"observations": constant}), lines("a=1\nb=2\na=3;b=2;"));
    for serial in ["a%2Fb", "%41", "%4", "%zz", "a%20b", "a+b"] {
        chain.send(OTHER, subjectOfCall { identifier: format!("https://id.example/01/09506000134352/21/{serial}") });
        chain.send(OTHER, subjectOfCall { identifier: format!("urn:epc:id:sgtin:9506000.013435.{serial}") });
    }
}
