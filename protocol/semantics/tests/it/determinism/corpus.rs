//! Pins the behavior of the mappings of each protocol version with digests over a corpus. The files of a later
//! version have what it adds or changes.
//!
//! The corpus has random mappings and payloads, a frozen copy of the mappings of real devices with corrupted variants,
//! and every one-byte edit of a sample of each grammar. The edits find a parser that accepts more than it did.
use crate::determinism::{
    outcome::Outcomes,
    random::{Case, Random, model},
};
use alloy_primitives::keccak256;
use pervade_rules::Rules;
use pervade_semantics::{Format, SemanticModel, cefact, senml};
use serde_json::Value;
use std::{collections::BTreeMap, fs, path::PathBuf};

fn path(rules: &Rules, file: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "tests/determinism", &format!("v{}", rules.version), file].iter().collect()
}

fn lines(rules: &Rules, file: &str) -> Vec<Value> {
    fs::read_to_string(path(rules, file)).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn format_of(line: &Value) -> Format {
    Format::from_name(line["format"].as_str().unwrap()).unwrap()
}

/// Compares digests with a committed file. `REWRITE` creates a missing file, but never overwrites one.
fn assert_pinned(rules: &Rules, file: &str, actual: &str) {
    if std::env::var_os("REWRITE").is_some() && !path(rules, file).exists() {
        fs::write(path(rules, file), actual).unwrap();
    }
    let pinned = fs::read_to_string(path(rules, file)).unwrap();
    let changed: Vec<_> = pinned.lines().zip(actual.lines()).filter(|(pinned, actual)| pinned != actual).collect();
    assert!(
        pinned == actual,
        "{file} of version {} changed (pinned, actual): {changed:#?}\nSee \"Change a rule\" in CONTRIBUTING.md.",
        rules.version
    );
}

#[test]
fn random_mappings_and_payloads_keep_their_results() {
    for rules in Rules::RELEASED {
        assert_random_results(rules);
    }
}

fn assert_random_results(rules: &'static Rules) {
    let (model, mut random) = (model(), Random(1));
    let formats: Vec<_> = rules.formats.iter().map(|name| Format::from_name(name).unwrap()).collect();
    let mut groups = BTreeMap::new();
    for _ in 0..7_000 {
        let Case { format, document, payload, kinds } = random.case(&formats);
        let outcomes = groups.entry(kinds[0]).or_insert_with(|| Outcomes::new(rules));
        if let Some(mapping) = outcomes.compile(&model, format, document.as_bytes()) {
            let observations = outcomes.decode(&mapping, &payload);
            outcomes.encode(&mapping, &observations);
            outcomes.decode(&mapping, &corrupt(&payload, &mut random));
        }
    }
    assert!(groups.len() == formats.len() && groups.values().all(|outcomes| outcomes.decoded >= 20));
    assert_pinned(
        rules,
        "random.digests",
        &groups.into_iter().map(|(name, outcomes)| outcomes.line(name)).collect::<String>(),
    );
}

/// Truncates the bytes, or removes, repeats or changes one of them.
fn corrupt(bytes: &[u8], random: &mut Random) -> Vec<u8> {
    let (before, after) = bytes.split_at(random.next(bytes.len().max(1)));
    let Some((byte, rest)) = after.split_first() else { return vec![random.next(256) as u8] };
    match random.next(5) {
        0 => before.to_vec(),
        1 => [before, rest].concat(),
        2 => [before, &[*byte], after].concat(),
        3 => [before, &[byte ^ (1 << random.next(8))], rest].concat(),
        _ => [before, &[random.next(256) as u8], rest].concat(),
    }
}

#[test]
fn mappings_of_real_devices_keep_their_results_and_their_compiled_form() {
    for rules in Rules::RELEASED {
        assert_device_results(rules);
    }
}

fn assert_device_results(rules: &'static Rules) {
    let (mut model, mut random) = (model(), Random(2));
    let (mut results, mut compiled) = (String::new(), String::new());
    for (number, line) in (1..).zip(lines(rules, "devices.jsonl")) {
        // A model applies to the mappings that follow it.
        if let Some(document) = line["model"].as_str() {
            model = SemanticModel::parse(document.as_bytes()).unwrap();
            continue;
        }
        let (format, document) = (format_of(&line), line["mapping"].as_str().unwrap().as_bytes());
        let mut outcomes = Outcomes::new(rules);
        let mapping = outcomes.compile(&model, format, document).unwrap();
        compiled += &format!("line {number}: {}\n", keccak256(format!("{mapping:?}")));
        for payload in line["payloads"].as_array().unwrap() {
            let payload = hex::decode(payload.as_str().unwrap()).unwrap();
            let observations = outcomes.decode(&mapping, &payload);
            outcomes.encode(&mapping, &observations);
            for _ in 0..60 {
                outcomes.decode(&mapping, &corrupt(&payload, &mut random));
            }
            for _ in 0..20 {
                if let Some(mapping) = outcomes.compile(&model, format, &corrupt(document, &mut random)) {
                    outcomes.decode(&mapping, &payload);
                }
            }
        }
        assert!(outcomes.decoded > 0, "line {number}");
        results += &outcomes.line(&format!("line {number}"));
    }
    assert_pinned(rules, "devices.digests", &results);
    assert_pinned(rules, "compiled.digests", &compiled);
}

/// Returns the text and its variants, or `None` if it does not mark a part with `«` and `»`.
///
/// A variant lacks a byte of that part or the rest of it, or has any other byte inserted or in its place.
fn edits(text: &str, is_hex: bool) -> Option<Vec<Vec<u8>>> {
    let (before, rest) = text.split_once('«')?;
    let (part, after) = rest.split_once('»')?;
    let [before, part, after] = [before, part, after].map(|text| bytes(text, is_hex));
    let alphabet: Vec<u8> = if is_hex { (0..=255).collect() } else { (0..=128).chain([0xa0, 0xb0, 0xff]).collect() };
    let mut parts = vec![part.clone()];
    for at in 0..=part.len() {
        let (head, tail) = part.split_at(at);
        parts.extend(alphabet.iter().map(|byte| [head, &[*byte], tail].concat()));
        if let Some(rest) = tail.get(1..) {
            parts.extend(alphabet.iter().map(|byte| [head, &[*byte], rest].concat()));
            parts.extend([head.to_vec(), [head, rest].concat()]);
        }
    }
    Some(parts.iter().map(|part| [&before[..], part, &after].concat()).collect())
}

fn bytes(text: &str, is_hex: bool) -> Vec<u8> {
    if is_hex { hex::decode(text).unwrap() } else { text.into() }
}

#[test]
fn parsers_accept_and_reject_the_same_input() {
    for rules in Rules::RELEASED {
        assert_grammar_results(rules);
    }
}

fn assert_grammar_results(rules: &'static Rules) {
    let (model, mut results) = (model(), String::new());
    for line in lines(rules, "grammars.jsonl") {
        let (name, format) = (line["name"].as_str().unwrap(), format_of(&line));
        let (document, is_hex) = (line["mapping"].as_str().unwrap(), line["hex"].is_string());
        let payload = line[if is_hex { "hex" } else { "text" }].as_str().unwrap();
        let payloads = edits(payload, is_hex).unwrap_or_else(|| vec![bytes(payload, is_hex)]);
        let mut outcomes = Outcomes::new(rules);
        for document in edits(document, false).unwrap_or_else(|| vec![document.into()]) {
            let mapping = outcomes.compile(&model, format, &document);
            for payload in &payloads {
                if let Some(mapping) = &mapping {
                    outcomes.decode(mapping, payload);
                }
                if ["json", "cbor", "message-pack"].contains(&name) {
                    outcomes.extract(format, payload);
                }
                assert!(outcomes.decoded > 0, "the unedited sample {name} must be valid");
            }
        }
        results += &outcomes.line(name);
    }
    assert_pinned(rules, "grammars.digests", &results);
}

#[test]
fn unit_codes_keep_their_meaning() {
    let characters =
        || ('0'..='9').chain('A'..='Z').chain('a'..='z').chain(['%', '/']).map(String::from).chain([String::new()]);
    let longer = |codes: Vec<String>| {
        codes.iter().flat_map(|code| characters().map(move |last| format!("{code}{last}"))).collect()
    };
    let codes: Vec<String> = longer(longer(characters().collect()));
    let mut results = String::new();
    for (name, to_ucum) in [("cefact", cefact::to_ucum as fn(&str) -> _), ("senml", senml::to_ucum)] {
        let table: BTreeMap<_, _> = codes.iter().filter_map(|code| Some((code, to_ucum(code)?))).collect();
        results += &format!("{name}: {} codes, {}\n", table.len(), keccak256(format!("{table:?}")));
    }
    assert_pinned(Rules::V1, "units.digests", &results);
}
