//! Models, mappings of every format, latest values, units, identifiers and bindings.
use super::{devices::*, *};
use alloy_sol_types::SolValue;
use pervade_contracts::ISemantics::*;
use pervade_semantics::SemanticModel;
use std::{
    fs,
    path::{Path, PathBuf},
};

pub(super) fn record(chain: &mut Recorder) {
    let telemetry = Telemetry::define(chain);
    definitions(chain, telemetry);
    latest_values(chain, telemetry);
    formats(chain, telemetry.model);
    bundled_examples(chain);
    extraction(chain);
    units(chain);
    identifiers(chain);
    bindings(chain, telemetry);
}

fn record_call(mapping: B256, payload: impl AsRef<[u8]>) -> recordCall {
    recordCall { mappingId: mapping, subject: word(1), payload: bytes(payload) }
}

fn normalize_call(mapping: B256, payload: Bytes) -> normalizeCall {
    normalizeCall { mappingId: mapping, subject: word(1), payload }
}

fn definitions(chain: &mut Recorder, Telemetry { model, mapping }: Telemetry) {
    let number = |iri: &str| property(iri, ValueKind::Number);
    let define = |properties| defineModelCall { iri: "urn:m".into(), properties };
    chain.send(OTHER, modelOfCall { model });
    chain.send(OTHER, mappingOfCall { mappingId: mapping });
    chain.send(OTHER, modelOfCall { model: mapping }).gives("UnknownModel");
    chain.send(OTHER, mappingOfCall { mappingId: model }).gives("UnknownMapping");
    chain
        .limit(OWNER, "Limit.Semantics", 64, |count| define((0..count).map(|n| number(&format!("urn:{n}"))).collect()));
    chain.limit(OWNER, "Limit.Semantics", 256, |length| define(vec![number(&format!("urn:{}", filler(length - 4)))]));
    chain.limit(OWNER, "InvalidModel", 31, |length| {
        define(vec![Property { unit: format!("{{{}}}", filler(length - 2)), ..number("urn:a") }])
    });
    for properties in [
        vec![],
        vec![number("urn:a"); 2],
        vec![Property { property: word(1), ..number("urn:a") }],
        vec![Property { unit: "furlong".into(), ..number("urn:a") }],
        vec![Property { unit: "m".into(), ..property("urn:a", ValueKind::Text) }],
        vec![Property { minimum: int(1), maximum: int(0), ..number("urn:a") }],
    ] {
        chain.send(OWNER, define(properties)).gives("InvalidModel");
    }

    let define = |program| defineMappingCall { model, format: Format::Json, program };
    let rules =
        |count| format!(r#"{{"observations":[{}]}}"#, vec![r#"{"property":"urn:t","value":"$.t"}"#; count].join(","));
    chain.limit(OWNER, "Limit.MappingBytes", 24 << 10, |length| define(padded(&rules(1), length)));
    chain.send(OWNER, define(bytes("{}"))).gives("InvalidMapping");
    for count in [128, 129] {
        chain.send(OWNER, define(bytes(rules(count)))).any();
    }
    let program = r#"{"time":{"path":"$.a","format":"%F %T","zone":"+01:00"},"observations":[{"property":"urn:t",
"compute":"if(a>1,a/3,-2)","with":{"a":"$.b[0]"},"unit":"[degF]","when":{"path":"$.c","in":[1,2]},"absent":[9]}]}"#;
    for program in chain.random.corrupted(program.as_bytes(), 60).into_iter().chain([bytes(program)]) {
        chain.send(OWNER, define(program)).any();
    }
    chain.limit(OWNER, "Limit.Semantics", 24 << 10, |length| normalize_call(mapping, padded(r#"{"t":1}"#, length)));
    let each = r#"{"observations":[{"property":"urn:n1","each":"$","value":"@"}]}"#;
    let each = define_mapping(chain, model, Format::Json, each);
    chain.limit(OWNER, "Limit.Semantics", 256, |count| normalize_call(each, bytes(format!("{:?}", vec![1; count]))));
    let other = define_model(chain, defineModelCall { iri: "urn:other".into(), properties: vec![number("urn:t")] });
    let other = define_mapping(chain, other, Format::Json, &rules(1));
    let translate = translateCall { from: mapping, to: other, subject: word(1), payload: bytes(r#"{"t":1.5}"#) };
    chain.send(OWNER, translate.clone()).gives("ModelMismatch");
    let cbor = define_mapping(chain, model, Format::Cbor, &rules(1));
    chain.send(OWNER, translateCall { to: cbor, ..translate });
    chain.block();
}

fn latest_values(chain: &mut Recorder, Telemetry { model, mapping }: Telemetry) {
    let source = OWNER.address().into_word();
    let now = chain.now;
    let latest = |iri: &str| latestCall { source, subject: word(1), model, property: keccak256(iri) };
    chain.send(OTHER, latest("urn:t")).gives("NoValue");
    chain.send(OWNER, record_call(mapping, r#"{"t":21.5,"lat":-33.5,"lon":151.25,"s":"open","b":true,"n":-7}"#));
    chain.send(OTHER, trustLevelOfCall { source, subject: word(1), model, property: keccak256("urn:t") });
    chain.send(OWNER, record_call(mapping, r#"{"t":200.01}"#)).gives("OutOfRange");
    chain.send(OWNER, record_call(mapping, r#"{"t":-90.01,"b":false}"#)).gives("ValueRejected");
    chain.send(OWNER, record_call(mapping, "]")).gives("MalformedPayload");
    for value in ["200", "-90", "0.005", "0.015", "-0.005", "-0.015", "0.00501", "\"70 °F\""] {
        chain.send(OWNER, record_call(mapping, format!(r#"{{"t":{value}}}"#)));
    }
    // A stored value is replaced if it is not newer, or if it is more than 30 seconds in the future.
    for (index, time) in [now - 1, now, now + 31, now + 1, now + 30, now + 2].into_iter().enumerate() {
        chain.send(OWNER, record_call(mapping, format!(r#"{{"ts":{time},"t":{index}}}"#)));
        chain.send(OTHER, latest("urn:t"));
    }
    for length in [31, 32, 1_024, 1_025, 0, 5] {
        chain.send(OWNER, record_call(mapping, format!(r#"{{"s":"{}","n":1e{}}}"#, filler(length), length % 70)));
        chain.send(OTHER, latest("urn:s"));
    }
    // This number needs more than one word.
    chain.send(OWNER, record_call(mapping, r#"{"n":-5e76}"#));
    for iri in ["urn:p", "urn:b", "urn:n4"] {
        chain.send(OTHER, latest(iri));
    }
    let pair = r#"{"observations":[{"property":"urn:n2","value":"$[0]"},{"property":"urn:n2","value":"$[1]"}]}"#;
    let pair = define_mapping(chain, model, Format::Json, pair);
    chain.send(OWNER, record_call(pair, "[1,2]"));
    chain.block();
}

/// Records a payload, translates it, and decodes corrupted copies.
#[track_caller]
pub(super) fn exercise(chain: &mut Recorder, mapping: B256, payload: &[u8], copies: usize) {
    chain.send(OWNER, record_call(mapping, payload)).gives("Observed");
    chain.send(OWNER, translateCall { from: mapping, to: mapping, subject: word(1), payload: bytes(payload) }).any();
    for payload in chain.random.corrupted(payload, copies) {
        chain.send(OWNER, normalize_call(mapping, payload)).any();
    }
}

/// Covers the formats that no bundled mapping uses.
fn formats(chain: &mut Recorder, model: B256) {
    let tree = r#""observations":[{"property":"urn:t","value":"$.t"},{"property":"urn:x","value":"$.x"}]"#;
    let call = [&keccak256("f(int32,bool)")[..4], &(-215i32, true).abi_encode_params()].concat();
    let examples: [(Format, &str, &[u8]); 6] = [
        (Format::Cbor, tree, &hex!("a2 6174 f94d60 6178 43010203")),
        (Format::MessagePack, tree, &hex!("82 a174 ca41ac0000 a178 c403010203")),
        (
            Format::Xml,
            r#""observations":[{"property":"urn:t","value":"$.a.t"},{"property":"urn:s","value":"$.a.s"}]"#,
            b"<?xml version=\"1.0\"?><a k='1'><t>21.5</t><!-- c --><s>a &lt; <![CDATA[b]]></s></a>",
        ),
        (
            Format::Text,
            r#""observations":[{"property":"urn:t","value":"T={:number}{*}"},{"property":"urn:b","value":"door {}"}]"#,
            b"T=-3.25 C\r\ndoor ON\n",
        ),
        (
            Format::Protobuf,
            r#""schema":"message R { sint32 t = 1; S s = 2; enum S { OFF = 0; ON = 1; } }",
"observations":[{"property":"urn:t","value":"$.t","scale":0.1},{"property":"urn:s","value":"$.s"}]"#,
            &hex!("08ad03 1001"),
        ),
        (
            Format::AbiCall,
            r#""call":"f(int32 t, bool b)","observations":[{"property":"urn:t","value":"t","scale":0.1},{"property":"urn:b","value":"b"}]"#,
            &call,
        ),
    ];
    for (format, members, payload) in examples {
        let mapping = define_mapping(chain, model, format, &format!("{{{members}}}"));
        exercise(chain, mapping, payload, 24);
        chain.block();
    }
}

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

fn sorted_entries(directory: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

fn bundled_examples(chain: &mut Recorder) {
    for directory in sorted_entries(&in_repository("contracts/models")).into_iter().filter(|path| path.is_dir()) {
        let parsed = SemanticModel::parse(&fs::read(directory.join("model.json")).unwrap()).unwrap();
        let properties = parsed.properties().iter().map(|known| Property {
            unit: known.unit.clone(),
            exponent: known.exponent,
            minimum: known.minimum,
            maximum: known.maximum,
            ..property(&known.iri, known.abi_kind().try_into().unwrap())
        });
        let model = define_model(chain, defineModelCall { iri: parsed.iri().into(), properties: properties.collect() });
        for file in sorted_entries(&directory) {
            let name = file.file_name().unwrap().to_str().unwrap();
            let payload = match name.rsplit_once(".payload.") {
                Some((_, "hex")) => hex::decode(fs::read_to_string(&file).unwrap().trim()).unwrap(),
                Some(_) => fs::read(&file).unwrap(),
                None => continue,
            };
            let program = directory.join(format!("{}.mapping.json", name.split('.').next().unwrap()));
            let program = fs::read_to_string(program).unwrap();
            let document: serde_json::Value = serde_json::from_str(&program).unwrap();
            let format = pervade_semantics::Format::from_name(document["format"].as_str().unwrap()).unwrap();
            let mapping = define_mapping(chain, model, (format as u8).try_into().unwrap(), &program);
            exercise(chain, mapping, &payload, 6);
            // A checksum keeps corrupted copies from reaching the decoder.
            if let Some(checksum) = document.get("checksum") {
                let program = program.replace(&format!(r#""checksum": {checksum}"#), r#""checksum": "none""#);
                let mapping = define_mapping(chain, model, (format as u8).try_into().unwrap(), &program);
                exercise(chain, mapping, &payload, 6);
            }
        }
        chain.block();
    }
}

fn extraction(chain: &mut Recorder) {
    let extract =
        |format, document: &[u8], path: &str| extractCall { format, document: bytes(document), path: path.into() };
    let document = br#"{"a":[1.50,"x",true,null,1e200],"b c":{"d":-0}}"#;
    chain.send(OTHER, extract(Format::Json, document, "$.a[0]"));
    for path in [
        "$.a[1]",
        "$.a[-3]",
        "$['b c'].d",
        "$.a[3]",
        "$.a[4]",
        "$.a",
        "$.z",
        "$.a[01]",
        "$.a[-0]",
        "$..a",
        "a",
        "$.a[ 0 ]",
        "$. a",
    ] {
        chain.send(OTHER, extract(Format::Json, document, path)).any();
    }
    chain.send(OTHER, extract(Format::Json, document, "$.[")).gives("InvalidQuery");
    // Mappings tolerate flaws, and `extract` does not.
    let telemetry = Telemetry::define(chain);
    let flawed = "+5 .5 5. 007 -0 1e 1E+1 0x10 1_0 NaN inf None True '5' \"5\" \"\\x\" \"\\ud800\" \"\t\" 5, 21,5 5} 5/**/ 5,\"t\":5 5,\"t\":6";
    for value in flawed.split(' ') {
        let document = format!(r#"{{"t":{value}}}"#);
        chain.send(OTHER, extract(Format::Json, document.as_bytes(), "$.t")).any();
        chain.send(OTHER, normalize_call(telemetry.mapping, bytes(document))).any();
    }
    for depth in [15, 16, 17] {
        let nested = format!("{}1{}", "[".repeat(depth), "]".repeat(depth));
        chain.send(OTHER, extract(Format::Json, nested.as_bytes(), &format!("${}", "[0]".repeat(depth)))).any();
    }
    let items = "1801 190001 3bffffffffffffffff f97c00 f90001 fb3ff199999999999a c249010000000000000000 c48221196ab3 5f4101ff 61ff f7 1c 0100";
    for item in items.split(' ') {
        chain.send(OTHER, extract(Format::Cbor, &hex::decode(item).unwrap(), "$")).any();
    }
    chain.send(OTHER, extract(Format::MessagePack, &hex!("91d1ff38"), "$[0]"));
    chain.send(OTHER, extract(Format::Xml, b"<a>1</a>", "$.a"));
    chain.send(OTHER, extract(Format::Binary, b"1", "$")).gives("InvalidMapping");
    chain.block();
}

fn units(chain: &mut Recorder) {
    let exact = |number, from: &str, to: &str, exponent| convertCall {
        number: int(number),
        exponent: 0,
        from: from.into(),
        to: to.into(),
        toExponent: exponent,
    };
    let rounded = |number, from: &str, to: &str, exponent| convertRoundedCall {
        number: int(number),
        exponent: 0,
        from: from.into(),
        to: to.into(),
        toExponent: exponent,
    };
    chain.send(OTHER, exact(212, "[degF]", "Cel", 0));
    chain.send(OTHER, exact(1, "[degF]", "Cel", -2)).gives("Inexact");
    chain.send(OTHER, exact(1, "m", "s", 0)).gives("Incommensurable");
    chain.send(OTHER, exact(1, "furlong", "m", 0)).gives("InvalidUnit");
    chain.send(OTHER, exact(1, "m", "m", -77)).gives("OutOfRange");
    for number in [5, 15, 25, 26, -5, -15, -26] {
        chain.send(OTHER, rounded(number, "mm", "cm", 0));
    }
    for unit in
        ["m99/m98", "m100/m99", "(m)", "m{a}", "m.", "/m-1", "m+1", "M", " m", "10.m", "0.m", "kkm", "k[in_i]", "m{ }"]
    {
        chain.send(OTHER, rounded(1, unit, "m", -3)).any();
    }
    // Every prefix and every unit of the UCUM table is converted to the unit that defines it.
    let table = fs::read_to_string(in_repository("protocol/semantics/data/ucum-essence.xml")).unwrap();
    let attribute = |element: &str, name: &str| {
        let value = element.split_once(&format!("{name}=\"")).unwrap().1.split('"').next().unwrap();
        value.replace("&apos;", "'")
    };
    for prefix in table.split("<prefix ").skip(1) {
        chain.send(OTHER, rounded(1, &format!("{}g", attribute(prefix, "Code")), "g", -30));
    }
    for (index, unit) in table.split("<unit ").skip(1).enumerate() {
        let definition = unit.split_once("<function").map_or(unit, |(_, function)| function);
        chain.send(OTHER, rounded(3, &attribute(unit, "Code"), &attribute(definition, "Unit"), -45)).any();
        if index % 64 == 0 {
            chain.block();
        }
    }
}

fn identifiers(chain: &mut Recorder) {
    for identifier in [
        "urn:epc:id:sgtin:9506000.013435.123",
        "urn:epc:id:sscc:0614141.1234567890",
        "https://shop.example/01/09506000134352/10/L7/21/123",
        "(01)09506000134352(21)123",
        "]d2010950600013435221123",
        "urn:dev:mac:0024BEFFFE804FF1",
        "00:24:BE:80:4F:F1",
        "urn:uuid:F81D4FAE-7DEC-11D0-A765-00A0C91E6BF6",
    ] {
        let corrupted = chain.random.corrupted(identifier.as_bytes(), 5);
        for identifier in [bytes(identifier)].into_iter().chain(corrupted) {
            chain.send(OTHER, subjectOfCall { identifier: String::from_utf8_lossy(&identifier).into() });
        }
    }
    chain.block();
}

fn bindings(chain: &mut Recorder, Telemetry { model, mapping }: Telemetry) {
    let mut define = |format, signature: &str| {
        let program = format!(r#"{{{signature},"observations":[{{"property":"urn:n1","value":"a"}}]}}"#);
        define_mapping(chain, model, format, &program)
    };
    let event = define(Format::AbiEvent, r#""event":"event E(int32 a)""#);
    let anonymous = define(Format::AbiEvent, r#""event":"event E(int32 a) anonymous""#);
    let call = define(Format::AbiCall, r#""call":"f(int32 a)""#);
    let emitter = OWNER.address().create(7);
    let topic0 = keccak256("E(int32)");
    let deployment = bytes(word(7));
    let bind = bindEventCall { emitter, topic0, mappingId: event, deployment: deployment.clone() };
    chain.send(OWNER, bind.clone());
    chain.send(OWNER, bindEventCall { mappingId: mapping, ..bind.clone() }).gives("BindingFault.WrongFormat");
    chain.send(OWNER, bindEventCall { mappingId: anonymous, ..bind.clone() }).gives("BindingFault.AnonymousEvent");
    chain.send(OWNER, bindEventCall { topic0: word(1), ..bind.clone() }).gives("BindingFault.OtherEvent");
    chain.send(OTHER, bindEventCall { emitter: OTHER.address(), deployment: Bytes::new(), ..bind });
    chain.send(OWNER, unbindEventCall { emitter, topic0, deployment });

    let target = OWNER.address().create2(word(1), word(2));
    let deployment = bytes([word(1), word(2)].concat());
    let selector = crate::replay::interfaces::selector(keccak256("f(int32)").as_slice()).unwrap();
    let bind = bindCallCall { target, selector, mappingId: call, deployment: deployment.clone() };
    chain.send(OWNER, bind.clone());
    chain.send(OWNER, bindCallCall { selector: SUCCEED.into(), ..bind }).gives("BindingFault.OtherFunction");
    chain.send(OWNER, unbindCallCall { target, selector, deployment });
}
