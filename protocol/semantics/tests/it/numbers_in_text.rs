//! `{:number}` reads a number to its end, or rejects it. Mappings of version 3 keep their results.
use alloy_primitives::B256;
use pervade_rules::Rules;
use pervade_semantics::{Format, Mapping, SemanticModel, WorkCounter};
use serde_json::{Value, json};

/// Returns the value in tenths, or the error.
fn read(rules: &'static Rules, format: Format, mut document: Value, payload: &str) -> String {
    let model = SemanticModel::parse(br#"{"iri":"urn:m","properties":[{"iri":"urn:t","exponent":-1}]}"#).unwrap();
    document["observations"][0]["property"] = "urn:t".into();
    let mapping = Mapping::compile_with(&model, format, document.to_string().as_bytes(), rules).unwrap();
    match mapping.normalize(B256::ZERO, payload.as_bytes(), 1_700_000_000_000, &mut WorkCounter::default()) {
        Ok(found) => found[0].number.to_string(),
        Err(error) => error.to_string(),
    }
}

fn read_line(rules: &'static Rules, pattern: &str, point: Option<&str>, line: &str) -> String {
    let mut rule = json!({"value": pattern});
    if let Some(point) = point {
        rule["point"] = point.into();
    }
    read(rules, Format::Text, json!({"observations": [rule]}), line)
}

#[test]
fn a_number_is_read_to_its_end() {
    for (line, point, whole, cut) in [
        ("T=8,9 C", Some(","), "89", "80"),
        ("T=-0,9 C", Some(","), "-9", "0"),
        ("T=1.234,5 C", Some(","), "12345", "12340"),
        ("T=1 234,5 C", Some(","), "12345", "10"),
        ("T=1,234,567.5 C", Some("."), "12345675", "10"),
        ("T=12,34,567 C", Some("."), "12345670", "120"),
        ("T=1'234.5 C", Some("."), "12345", "10"),
        ("T=1.5e3 C", None, "15000", "15"),
    ] {
        assert_eq!(read_line(Rules::V4, "T={:number}{*}", point, line), whole, "{line}");
        assert_eq!(read_line(Rules::V3, "T={:number}{*}", point, line), cut, "{line}");
    }
}

#[test]
fn a_comma_without_point_is_rejected_by_name() {
    for line in ["T=-0,9 C", "T=1,234.5 C"] {
        let error = read_line(Rules::V4, "T={:number}{*}", None, line);
        assert!(error.contains("comma"), "{line}: {error}");
    }
    assert_ne!(read_line(Rules::V4, "T={:number}{*}", None, "T=0x1f"), "0");
}

#[test]
fn separators_between_values_still_end_a_number() {
    for (pattern, line, expected) in [
        ("T={:number},{*}", "T=8,9", "80"),
        ("T={:number} {*}", "T=21 100", "210"),
        ("T={:number}{*}", "T=21.5,45", "215"),
        ("T={:number}{*}", "T=21,H=45", "210"),
        ("T={:number}{*}", "T=21 1465839830", "210"),
        ("T={:number}{*}", "T=5ext", "50"),
        ("T={:number}{*:number}", "T=21 100", "210"),
    ] {
        for rules in Rules::SUPPORTED {
            assert_eq!(read_line(rules, pattern, None, line), expected, "{pattern}: {line}");
        }
    }
}

#[test]
fn lines_and_match_read_numbers_alike() {
    let lines = json!({"lines": ["T={t:number},H={h:number}"], "observations": [{"value": "t", "point": ","}]});
    assert_eq!(read(Rules::V4, Format::Text, lines, "T=8,9,H=40,5"), "89");
    let matched = json!({"observations": [{"value": "$.t", "match": "{:number}{*}", "point": ","}]});
    assert_eq!(read(Rules::V4, Format::Json, matched, r#"{"t": "8,9 C"}"#), "89");
}
