//! Edge cases of aggregates, required values, positions, masks and Sparkplug metrics.
use alloy_primitives::{B256, U256};
use pervade_semantics::{Error, Format, Mapping, SemanticModel, WorkCounter};
use serde_json::{Value, json};

fn compile(format: Format, document: &Value) -> Result<Mapping, Error> {
    let model = br#"{"iri":"urn:m","properties":[{"iri":"urn:n"},
        {"iri":"urn:deg","kind":"Position","unit":"deg"}, {"iri":"urn:rad","kind":"Position","unit":"rad"}]}"#;
    let model = SemanticModel::parse(model).unwrap();
    Mapping::compile(&model, format, document.to_string().as_bytes())
}

/// Returns the numbers or the error.
fn read(format: Format, document: &Value, payload: &str) -> String {
    let mapping = compile(format, document).unwrap();
    match mapping.normalize(B256::ZERO, payload.as_bytes(), 1_700_000_000_000, &mut WorkCounter::default()) {
        Ok(found) => found.iter().map(|value| value.number.to_string()).collect::<Vec<_>>().join(" "),
        Err(Error::NoValue) => "no value".to_owned(),
        Err(error) => error.to_string(),
    }
}

fn number_rule(mut rule: Value) -> Value {
    rule["property"] = "urn:n".into();
    json!({"observations": [rule]})
}

#[test]
fn an_aggregate_has_a_value_at_each_of_its_records() {
    let pack = r#"[{"n":"L1","v":1},{"n":"L2","v":2},{"n":"L1","v":10,"t":-1},{"n":"L2","v":20,"t":-1}]"#;
    let sum = json!({"value": "L*", "aggregate": "sum"});
    for (rule, expected) in [
        (json!({"compute": "a - b", "with": {"a": "L2", "b": sum}}), "-1 -10"),
        (json!({"compute": "a - b", "with": {"a": "L*", "b": sum}}), "-2 -1 -20 -10"),
        (json!({"compute": "a - b", "with": {"a": sum, "b": "L2"}}), "1 10"),
        (json!({"value": "L*", "aggregate": "sum", "required": true}), "3 30"),
    ] {
        assert_eq!(read(Format::SenmlJson, &number_rule(rule), pack), expected);
    }
}

#[test]
fn required_fails_a_payload_in_which_nothing_matches() {
    let inner = json!({"format": "Json", "observations": [{"property": "urn:n", "value": "$"}]});
    for required in [true, false] {
        let content = |value: &str| json!({"content": {"value": value, "required": required, "mapping": inner}});
        let mut list = content("@");
        let mut packet = content("a");
        list["content"]["each"] = "$.a".into();
        packet["layout"] = json!([{"name": "n", "bits": 8},
            {"repeat": "n", "layout": [{"name": "a", "type": "text", "bytes": 1}]}]);
        let each = number_rule(json!({"each": "$.a", "value": "@", "required": required}));
        for (format, document, present, missing) in [
            (Format::SenmlJson, content("a"), r#"[{"n":"a","vs":"7"}]"#, r#"[{"n":"b","vs":"7"}]"#),
            (Format::Text, content("a={}"), "a=7", "b=7"),
            (Format::Binary, packet, "\u{1}7", "\0"),
            (Format::Json, list, r#"{"a":["7"]}"#, "{}"),
            (Format::Json, each.clone(), r#"{"a":[7]}"#, "{}"),
            (Format::Json, each, r#"{"a":[7]}"#, r#"{"a":[]}"#),
        ] {
            assert_eq!(read(format, &document, present), "7", "{document}");
            assert_eq!(read(format, &document, missing), if required { "no value" } else { "" }, "{document}");
        }
    }
}

#[test]
fn positions_are_stored_in_degrees() {
    let rule =
        |iri: &str| json!({"observations": [{"property": iri, "position": {"latitude": "y", "longitude": "x"}}]});
    assert!(compile(Format::SenmlJson, &rule("urn:rad")).unwrap_err().to_string().contains("stored in degrees"));

    let position = |north: &str, east: &str| {
        read(Format::SenmlJson, &rule("urn:deg"), &format!(r#"[{{"n":"y","v":{north}}},{{"n":"x","v":{east}}}]"#))
    };
    // The coordinates are multiples of 1e-7 degree, in the two halves of the number.
    let packed = |north: u64, east: u64| U256::from_limbs([east, 0, north, 0]).to_string();
    assert_eq!(position("1", "2"), packed(10_000_000, 20_000_000));
    assert_eq!(position(r#"1,"u":"rad""#, "2"), packed(572_957_795, 20_000_000));
    assert_eq!(position(r#"2,"u":"lat""#, r#"1,"u":"rad""#), packed(20_000_000, 572_957_795));
    let error = position("1", r#"2,"u":"Cel""#);
    assert!(error.contains("Cel"), "{error}");
}

#[test]
fn members_that_would_be_ignored_are_rejected() {
    let position = json!({"observations": [{"property": "urn:deg", "position": {"latitude": "y", "longitude": "x"}}]});
    let rule = |name: &str, member: Value| number_rule(json!({"value": "$.a", name: member}));
    let when = |test: &str, value: Value| rule("when", json!({"path": "$.b", test: value}));
    let time = |path: Value| rule("time", json!({"path": path, "format": "iso8601"}));
    let field = |kind: &str| {
        let mut document = number_rule(json!({"value": "a"}));
        document["layout"] = json!([{"name": "a", "bytes": 1, "type": kind}]);
        document
    };
    let first = "/observations/0";
    let first_time = "/observations/0/time";
    let first_when = "/observations/0/when";
    let first_unit = "/observations/0/unit";
    for (format, mut document, at, name, value) in [
        (Format::SenmlJson, position.clone(), first, "absent", json!([0])),
        (Format::SenmlJson, position, first, "scale", json!(0.5)),
        (Format::Json, rule("scale", json!(2)), first, "with", json!({"b": "$.b"})),
        (Format::Json, when("exists", json!(true)), first_when, "minimum", json!(3)),
        (Format::Json, when("equals", json!(1)), first_when, "in", json!([2])),
        (Format::Json, when("in", json!([1])), first_when, "maximum", json!(0)),
        (Format::Json, when("minimum", json!(1)), first_when, "with", json!({})),
        (Format::Json, time(json!("$.t")), first_time, "compute", json!("t + 1")),
        (Format::Json, time(json!({"value": "$.t"})), first_time, "absent", json!([0])),
        (Format::Json, time(json!(["$.d", "$.t"])), first_time, "absent", json!([0])),
        (Format::Json, rule("unit", json!({"path": {"value": "$.u"}})), first_unit, "default", json!("1")),
        (Format::Binary, field("uint"), "/layout/0", "bit", json!(4)),
        (Format::Binary, field("hex"), "/layout/0", "mask", json!(15)),
        (Format::Binary, field("bool"), "/layout/0", "scale", json!(2)),
    ] {
        compile(format, &document).unwrap();
        document.pointer_mut(at).unwrap()[name] = value;
        let error = compile(format, &document).unwrap_err().to_string();
        assert!(error.contains(&format!("{at}/{name}")), "{document}: {error}");
    }
}

#[test]
fn bits_outside_a_mask_are_not_encoded() {
    let source = compile(Format::Json, &number_rule(json!({"value": "$"}))).unwrap();
    for (shift, mask, number, expected) in
        [(0, 240, "15", None), (0, 240, "16", Some(vec![0x10])), (4, 5, "2", None), (4, 5, "5", Some(vec![0x50]))]
    {
        let mut document = number_rule(json!({"value": "a"}));
        document["layout"] = json!([{"name": "a", "bits": 8, "shift": shift, "mask": mask}]);
        let mut meter = WorkCounter::default();
        let values = source.normalize(B256::ZERO, number.as_bytes(), 0, &mut meter).unwrap();
        let written = compile(Format::Binary, &document).unwrap().write(&values, &mut meter).ok();
        assert_eq!(written, expected);
    }
}

#[test]
fn unreadable_sparkplug_data_is_reported() {
    let mapping = compile(Format::Sparkplug, &number_rule(json!({"value": "m*"}))).unwrap();
    let decode = |digits: &str| {
        mapping.read(B256::ZERO, &hex::decode(digits.replace(' ', "")).unwrap(), 0, &mut WorkCounter::default())
    };
    for (flaw, digits) in [
        ("payload timestamp", "0a00 1205 0a016d 5007"),
        ("metric timestamp", "1207 0a016d 1a00 5007"),
        ("property", "120e 0a016d 5007 4a07 0a0161 12021a00"),
        ("key without a value", "120a 0a016d 5007 4a03 0a0161"),
        ("no name", "1202 5007"),
        ("is_definition", "120f 0a016d 920109 2a00 1205 0a0161 5007"),
        ("cell", "1211 0a016d 8a010b 120161 1803 2204 0a020a00"),
        ("column without a type", "120f 0a016d 8a0109 120161 2204 0a020807"),
    ] {
        assert!(matches!(decode(digits), Err(Error::MalformedPayload { .. })), "{flaw}");
        // An intact metric with its own timestamp still counts.
        let both = format!("{digits} 1207 0a016d 1801 5008");
        let decoded = decode(&both).unwrap();
        assert_eq!((decoded.observations.len(), decoded.rejected.len()), (1, 1), "{flaw}");
        assert_eq!(decoded.rejected[0].rule, "/format");
    }
}

#[test]
fn a_mask_violation_names_the_field_and_the_fix() {
    let source = compile(Format::Json, &number_rule(json!({"value": "$"}))).unwrap();
    let values = source.normalize(B256::ZERO, b"15", 0, &mut WorkCounter::default()).unwrap();
    for (value, field) in [(json!("a"), r#""a""#), (json!({"offset": 1, "bits": 8, "mask": 240}), "at offset 1")] {
        let mut document = number_rule(json!({"value": value}));
        document["layout"] = json!([{"name": "a", "bits": 8, "mask": 240}]);
        let target = compile(Format::Binary, &document).unwrap();
        let error = target.write(&values, &mut WorkCounter::default()).unwrap_err();
        let reason = "cannot hold 0xf, which has bits outside its mask 0xf0; change the value or the mask";
        assert_eq!(error.to_string(), format!("the field {field} {reason}"));
    }
}
