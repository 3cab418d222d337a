//! A mapping records the true value or reports a fault.
use crate::bundled_models::{bundled, payload};
use alloy_primitives::B256;
use pervade_semantics::{
    EventTime, Format, Mapping, SemanticModel, TimeSource, WorkCounter, limits::LIVE_SECONDS_MAX, parse_rfc3339,
};
use serde_json::{Value, json};

fn compile(format: Format, document: &Value) -> Mapping {
    let model = SemanticModel::parse(br#"{"iri":"urn:m","properties":[{"iri":"urn:e","unit":"W.h"}]}"#).unwrap();
    Mapping::compile(&model, format, document.to_string().as_bytes()).unwrap()
}

fn compile_rule(format: Format, mut rule: Value) -> Mapping {
    rule["property"] = "urn:e".into();
    compile(format, &json!({"observations": [rule]}))
}

/// Returns the values, or `None` if the payload is rejected.
fn values(mapping: &Mapping, payload: &[u8]) -> Option<Vec<String>> {
    let found = mapping.normalize(B256::ZERO, payload, 0, &mut WorkCounter::default()).ok()?;
    Some(found.iter().map(|observation| observation.number.to_string()).collect())
}

/// Returns the values, joined with spaces.
fn joined_values(format: Format, document: &Value, payload: &[u8]) -> String {
    values(&compile(format, document), payload).unwrap_or_default().join(" ")
}

fn protobuf_values(field: &str, path: &str, digits: &str) -> String {
    let schema = format!("message A {{ {field} = 1; }} message N {{ int32 t = 1; repeated int32 r = 2; N n = 3; }}");
    let document = json!({"schema": schema, "message": "A", "observations": [{"property": "urn:e", "value": path}]});
    joined_values(Format::Protobuf, &document, &hex::decode(digits.replace(' ', "")).unwrap())
}

/// Reads a metric with these fields besides its name.
fn sparkplug_values(fields: &[u8]) -> String {
    let payload = [&[0x12, u8::try_from(fields.len() + 3).unwrap(), 0x0a, 1, b'm'][..], fields].concat();
    joined_values(Format::Sparkplug, &json!({"observations": [{"property": "urn:e", "value": "m"}]}), &payload)
}

#[test]
fn a_time_that_is_computed_from_a_reset_clock_is_marked() {
    let rule = json!({"value": "$.v", "time": {"compute": "now - age", "format": "unix-s"}});
    let mapping = compile_rule(Format::Json, rule);
    let source = |claimed_ms: u64| {
        let time = EventTime::of_message(claimed_ms, 1_800_000_000_000);
        let decoded = mapping.read_message(B256::ZERO, br#"{"v":1,"age":5}"#, time, &mut WorkCounter::default());
        decoded.unwrap().observations[0].time_source
    };
    assert_eq!(source(1_800_000_000_000), TimeSource::Payload);
    assert_eq!(source(0), TimeSource::Fallback);
}

#[test]
fn a_number_needs_its_wire_type() {
    for (field, path, digits, expected) in [
        ("float t", "$.t", "0d0000a841", "21"),
        ("double t", "$.t", "0d0000ac41", ""),
        ("int32 t", "$.t", "0d0000ac41", ""),
        ("repeated fixed32 t", "$.t[0]", "0807", ""),
        ("map<string, fixed64> t", "$.t.a", "0a05 0a0161 1007", ""),
    ] {
        assert_eq!(protobuf_values(field, path, digits), expected, "{field}");
    }
    assert_eq!(sparkplug_values(&[0x55, 7, 0, 0, 0]), "");
}

#[test]
fn the_occurrences_of_a_submessage_are_merged() {
    for (field, path, digits, expected) in [
        ("N n", "$.n.t", "0a020807 0a021001", "7"),
        ("N n", "$.n.t", "0a020807 0a020800", "0"),
        ("N n", "$.n.t", "0a020807 0801 0a00", ""),
        ("N n", "$.n.r[0]", "0a021007 0a021001", "7"),
        ("N n", "$.n.n.t", "0a041a020807 0a021a00", "7"),
        ("repeated N n", "$.n[1].t", "0a020807 0a00", "0"),
        ("map<string, N> n", "$.n.a.t", "0a09 0a0161 12020807 1200", "7"),
    ] {
        assert_eq!(protobuf_values(field, path, digits), expected, "{digits}");
    }
}

#[test]
fn the_last_member_of_a_oneof_clears_the_others() {
    let fields = "oneof x { int32 a = 2; int32 b = 3; N n = 4; } oneof y { int32 c = 5; } A inner";
    for (path, digits, expected) in [
        ("$.a", "1007 1808", ""),
        ("$.b", "1007 1808", "8"),
        ("$.a", "1007 2808", "7"),
        ("$.n.t", "22020807 2200", "7"),
        ("$.n.t", "22020807 1001 2200", "0"),
        ("$.inner.a", "0a021007 0a021808", ""),
        ("$.inner.a", "0a021007 0a022808", "7"),
    ] {
        assert_eq!(protobuf_values(fields, path, digits), expected, "{path} {digits}");
    }
    assert_eq!(sparkplug_values(&[0x50, 7, 0x58, 8]), "8");
}

#[test]
fn the_last_unit_of_a_metric_counts() {
    let fields = b"\x50\x07\x4a\x21\x0a\x07engUnit\x12\x05\x42\x03W.h\x0a\x07engUnit\x12\x06\x42\x04kW.h";
    assert_eq!(sparkplug_values(fields), "7000");
}

#[test]
fn a_fraction_of_a_second_has_no_exponent() {
    for (time, expected) in [("1970-01-01T00:00:00.000", "7"), ("1970-01-01T00:00:00.0e4", "")] {
        for format in ["iso8601", "%FT%T"] {
            let clock = json!({"path": "$.t", "format": format, "zone": "UTC", "fallback": false});
            let document = json!({"time": clock, "observations": [{"property": "urn:e", "value": "$.e"}]});
            let payload = json!({"t": time, "e": 7}).to_string();
            assert_eq!(joined_values(Format::Json, &document, payload.as_bytes()), expected, "{format}");
        }
        let document = json!({"observations": [{"property": "urn:e", "value": "$.when.offsetMinutes"}]});
        let event = json!({
            "type": "ObjectEvent", "action": "ADD", "epcList": ["urn:a"],
            "eventTime": format!("{time}Z"), "eventTimeZoneOffset": "+00:07",
        });
        assert_eq!(joined_values(Format::Epcis, &document, event.to_string().as_bytes()), expected);
    }
}

/// Counts the flipped bits and dropped bytes that lead to a value that the meter has not sent.
fn wrong_values(mapping: &Mapping, frame: &[u8]) -> usize {
    let sent = values(mapping, frame).unwrap();
    assert!(!sent.is_empty());
    let replaced = |at: usize, bytes: &[u8]| [&frame[..at], bytes, &frame[at + 1..]].concat();
    let flipped = (0..frame.len() * 8).map(|bit| replaced(bit / 8, &[frame[bit / 8] ^ (1 << (bit % 8))]));
    let corrupt = flipped.chain((0..frame.len()).map(|at| replaced(at, &[])));
    corrupt
        .filter_map(|frame| values(mapping, &frame))
        .filter(|found| found.iter().any(|value| !sent.contains(value)))
        .count()
}

#[test]
fn no_corrupt_frame_yields_a_wrong_value() {
    let bytes = |digits| hex::decode(digits).unwrap();
    let wired = "681f1f68080172785634122d2c3504010000000c06341200000a5a15020413393000007516";
    let format_a = "1e442d2c785634123504442c7a010000000c06341200000a5a15020445861339300000e54b";
    for (format, selector, frame) in [
        (Format::Text, "1-0:1.8.1({}*kWh)", payload("smart-meter/dsmr")),
        (Format::Text, "$GPGSV,{},{*}", b"$GPGSV,1,1,00*79\r\n".to_vec()),
        (Format::MBus, "energy", bytes(wired)),
    ] {
        let rules = json!([{"property": "urn:e", "value": selector}]);
        let unchecked = compile(format, &json!({"observations": rules, "checksum": "none"}));
        assert!(wrong_values(&unchecked, &frame) > 0, "{selector}");
        assert_eq!(wrong_values(&compile(format, &json!({"observations": rules})), &frame), 0, "{selector}");
    }
    let energy = json!([{"property": "urn:e", "value": "energy"}]);
    let register = json!([{"property": "urn:e", "value": {"offset": 4, "bits": 16}}]);
    for (format, document, frame, expected) in [
        (Format::MBus, json!({"observations": energy}), format_a, "1234000"),
        (
            Format::MBus,
            json!({"checksum": "mbus", "observations": energy}),
            "20442d2c7856341235047a010000000c06341200000a5a15020413393000000f54",
            "1234000",
        ),
        (Format::Binary, json!({"checksum": "modbus", "observations": register}), "01030000000ac5cd", "10"),
    ] {
        let mapping = compile(format, &document);
        assert_eq!(values(&mapping, &bytes(frame)).unwrap(), [expected]);
        assert_eq!(wrong_values(&mapping, &bytes(frame)), 0, "{document}");
    }
    for example in ["smart-meter/dsmr", "energy-meter/dlms-kamstrup", "energy-meter/dlms-push.aidon"] {
        assert_eq!(wrong_values(&bundled(example.split('.').next().unwrap()), &payload(example)), 0, "{example}");
    }
}

#[test]
fn truncated_telegram_is_rejected_unless_the_mapping_opts_out() {
    let rules = json!([{"property": "urn:e", "value": "1-0:1.8.1({}*kWh)"}]);
    let telegram = payload("smart-meter/dsmr");
    let read =
        |document: Value, bytes: &[u8]| values(&compile(Format::Text, &document), bytes).map(|found| found.len());
    assert_eq!(read(json!({"observations": rules}), &telegram.repeat(2)), Some(2));
    for part in [&telegram[..200], &telegram[20..]] {
        assert_eq!(read(json!({"observations": rules}), part), None);
        assert_eq!(read(json!({"observations": rules, "checksum": "none"}), part), Some(1));
    }
}

#[test]
fn lost_record_is_not_taken_for_an_absent_one() {
    let unit = json!({"value": "e", "unit": {"path": "unit", "default": "W.h"}});
    let own_unit = json!({"value": "*/e", "unit": {"path": "*/unit"}});
    let sum = json!({"value": "*/e", "aggregate": "sum"});
    for (rule, payload, expected) in [
        (&unit, r#"[{"n":"e","v":3}]"#, "3"),
        (&unit, r#"[{"n":"e","v":3},{"n":"unit","vs":"kW"#, ""),
        (&unit, r#"[{"n":"e","v":3},"#, ""),
        (&unit, r#"[{"n":"e","v":3},{"n":"unit","vs":1}]"#, ""),
        // The unit has arrived, or the lost record is another one.
        (&unit, r#"[{"n":"e","v":3},{"n":"unit","vs":"kWh"},{"n":"x"#, "3000"),
        (&unit, r#"[{"n":"e","v":3},{"n":"rssi","vs":1}]"#, "3"),
        // The second meter must not borrow the unit of the first.
        (&own_unit, r#"[{"n":"a/e","v":3},{"n":"a/unit","vs":"kWh"},{"n":"b/e","v":4},{"n":"b/u"#, "3000"),
        (&sum, r#"[{"n":"a/e","v":3},{"n":"b/e","v":4}]"#, "7"),
        (&sum, r#"[{"n":"a/e","v":3},{"n":"b/e","v"#, ""),
    ] {
        let found = values(&compile_rule(Format::SenmlJson, rule.clone()), payload.as_bytes());
        assert_eq!(found.unwrap_or_default().join(" "), expected, "{payload}");
    }

    // An M-Bus telegram with 7 Wh, and then 5 Wh in tariff 1.
    let with = json!({"a": "energy", "b": "energy tariff 1"});
    let total = compile_rule(Format::MBus, json!({"compute": "a + default(b, 0)", "with": with}));
    let telegram = [0x01, 0x03, 0x07, 0x81, 0x10, 0x03, 0x05];
    assert_eq!(values(&total, &telegram).unwrap(), ["12"]);
    assert_eq!(values(&total, &telegram[..3]).unwrap(), ["7"]);
    assert_eq!(values(&total, &telegram[..6]), None);

    // A Sparkplug payload with the metric e = 3, and then a metric whose name is a number.
    let metric = b"\x12\x05\x0a\x01e\x50\x03".as_slice();
    let sparkplug = compile_rule(Format::Sparkplug, unit);
    assert_eq!(values(&sparkplug, metric).unwrap(), ["3"]);
    assert_eq!(values(&sparkplug, &[metric, b"\x12\x02\x08\x01".as_slice()].concat()), None);
}

#[test]
fn units_separators_and_variables_are_not_guessed() {
    let unit = json!({"value": "$.v", "unit": {"path": "$.u"}});
    let comma = json!({"value": "$.v", "point": ","});
    let stated = json!({"value": "e", "unit": {"path": "unit", "default": "W.h"}});
    let sum = json!({"compute": "a + default(b, 0)"});
    for (format, rule, payload, expected) in [
        (Format::Json, &unit, r#"{"v":309}"#, None),
        (Format::Json, &unit, r#"{"v":309,"u":"kWh"}"#, Some("309000")),
        (Format::SenmlJson, &stated, r#"[{"n":"e","v":309}]"#, Some("309")),
        (Format::SenmlJson, &stated, r#"[{"n":"e","v":309,"u":"kWh"}]"#, Some("309000")),
        (Format::SenmlJson, &stated, r#"[{"n":"e","v":3,"u":"Wh"},{"n":"unit","vs":"kWh"}]"#, Some("3000")),
        (Format::Json, &comma, r#"{"v":"21.5"}"#, None),
        (Format::Json, &comma, r#"{"v":"1234.567"}"#, None),
        (Format::Json, &comma, r#"{"v":"1,234.5"}"#, None),
        (Format::Json, &comma, r#"{"v":"-1.234.567,0"}"#, Some("-1234567")),
        (Format::Json, &sum, r#"{"a":5,"b":"ERR"}"#, None),
        (Format::Json, &sum, r#"{"a":5,"b":""}"#, Some("5")),
        (Format::Json, &sum, r#"{"a":5}"#, Some("5")),
    ] {
        let found = values(&compile_rule(format, rule.clone()), payload.as_bytes()).map(|found| found.concat());
        assert_eq!(found.as_deref(), expected, "{payload}");
    }
}

fn local_time(zone: &str) -> Mapping {
    compile_rule(Format::Json, json!({"constant": 1, "time": {"path": "$", "format": "unix-s", "zone": zone}}))
}

fn dated(mapping: &Mapping, local: &Value, arrival: i64) -> (i64, TimeSource) {
    let arrival = EventTime::message(arrival as u64 * 1_000);
    let decoded = mapping.read_message(B256::ZERO, local.to_string().as_bytes(), arrival, &mut WorkCounter::default());
    let found = &decoded.unwrap().observations[0];
    (found.time_ms as i64 / 1_000, found.time_source)
}

const BERLIN: &str = "CET-1CEST,M3.5.0,M10.5.0/3";

#[test]
fn local_times_are_right_if_live_and_right_or_marked_if_late() {
    // Each change of the clock is given with the offsets before and after it, in minutes.
    for (zone, change, before, after) in [
        (BERLIN, "2026-10-25T01:00:00Z", 120, 60),
        (BERLIN, "2026-03-29T01:00:00Z", 60, 120),
        ("EST5EDT,M3.2.0,M11.1.0", "2026-11-01T06:00:00Z", -240, -300),
        ("<+1030>-10:30<+11>-11,M10.1.0,M4.1.0", "2026-04-04T15:00:00Z", 660, 630),
        ("IST-1GMT0,M10.5.0,M3.5.0/1", "2026-10-25T01:00:00Z", 60, 0),
    ] {
        let mapping = local_time(zone);
        let change = parse_rfc3339(change).unwrap() / 1_000;
        let repeated = change - 60 * (before - after)..change + 60 * (before - after);
        for time in (change - 7_200..change + 7_200).step_by(300) {
            let local = json!(time + 60 * if time < change { before } else { after });
            for delay in [-30, 0, LIVE_SECONDS_MAX as i64] {
                assert_eq!(dated(&mapping, &local, time + delay), (time, TimeSource::Payload), "{zone} {local}");
            }
            let late = dated(
                &mapping,
                &local,
                time.max(change - 1) + if time < change { 86_400 } else { LIVE_SECONDS_MAX as i64 + 1 },
            );
            match repeated.contains(&time) {
                true => assert!(
                    late.1 == TimeSource::Fallback && (repeated.start..change).contains(&late.0),
                    "{zone} {local}"
                ),
                false => assert_eq!(late, (time, TimeSource::Payload), "{zone} {local}"),
            }
        }
    }
}

#[test]
fn skipped_time_is_marked_and_an_offset_is_never_ambiguous() {
    let rule = json!({"property": "urn:e", "constant": 1, "time": {"path": "$", "format": "iso8601", "zone": BERLIN}});
    let mapping = compile(Format::Json, &json!({"observations": [rule]}));
    let source = |local: &str| dated(&mapping, &json!(local), 1_800_000_000).1;
    assert_eq!(["2026-03-29T02:30:00", "2026-10-25T02:30:00"].map(source), [TimeSource::Fallback; 2]);
    assert_eq!(["2026-10-25T02:30:00+01:00", "2026-10-25T02:30:00+02:00"].map(source), [TimeSource::Payload; 2]);
}

#[test]
fn a_boolean_is_no_measurement() {
    for rule in [
        json!({"value": "$.v"}),
        json!({"value": "$.v", "unit": "kW.h"}),
        json!({"value": "$.v", "scale": 10}),
        json!({"compute": "v / 10"}),
        json!({"compute": "if(v > 5, 1, 2)"}),
        json!({"compute": "default(v, 1)"}),
        json!({"over": "$.list", "value": "@", "aggregate": "sum"}),
    ] {
        let mapping = compile_rule(Format::Json, rule.clone());
        assert_eq!(values(&mapping, br#"{"v":0,"list":[0]}"#).unwrap().len(), 1, "{rule}");
        let error = mapping
            .normalize(B256::ZERO, br#"{"v":false,"list":[false]}"#, 0, &mut WorkCounter::default())
            .unwrap_err();
        assert!(error.to_string().contains("list a boolean in"), "{rule}: {error}");
    }
}

#[test]
fn a_boolean_can_be_tested_or_given_a_value() {
    for rule in [
        json!({"value": "$.v", "enum": {"false": 7, "true": 8}}),
        json!({"compute": "if(v, 8, 7)"}),
        json!({"compute": "7 * !default(v, 1)"}),
        json!({"compute": "7 * (v == 0 || v)"}),
    ] {
        assert_eq!(values(&compile_rule(Format::Json, rule.clone()), br#"{"v":false}"#).unwrap(), ["7"], "{rule}");
    }
}

#[test]
fn an_absent_false_keeps_real_zeros() {
    let mapping = compile_rule(Format::Json, json!({"value": "$.v", "absent": [false], "default": 7}));
    for (value, expected) in [(json!(false), "7"), (json!("false"), "7"), (json!(0), "0"), (json!("0"), "0")] {
        assert_eq!(values(&mapping, json!({"v": value}).to_string().as_bytes()).unwrap(), [expected], "{value}");
    }
}
