//! Checks that the reference in `docs` matches the code.

use pervade_rpc::reference::{fill, openrpc};
use serde_json::Value;
use std::{collections::BTreeSet, env, fs, path::Path};

/// Asserts that a file in `docs/reference` is up to date, or rewrites it if `REWRITE` is set.
fn assert_written(file: &str, expected: impl Fn(&str) -> String) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference").join(file);
    let found = fs::read_to_string(&path).unwrap_or_default();
    let expected = expected(&found);
    if env::var_os("REWRITE").is_some() {
        return fs::write(&path, &expected).unwrap();
    }
    let difference = expected.lines().zip(found.lines()).find(|(expected, found)| expected != found);
    assert!(expected == found, "docs/reference/{file} is out of date; run `make reference`: {difference:#?}");
}

#[test]
fn generated_reference_is_up_to_date() {
    let document = serde_json::to_string_pretty(&openrpc().unwrap()).unwrap() + "\n";
    assert_written("openrpc.json", |_| document.clone());
    assert_written("json-rpc.md", |text| fill(text).unwrap());
}

#[test]
fn referenced_and_defined_types_match() {
    let document = openrpc().unwrap();
    let text = document.to_string();
    let named = text.split("#/components/schemas/").skip(1).filter_map(|rest| rest.split('"').next());
    let defined = document["components"]["schemas"].as_object().unwrap().keys().map(String::as_str);
    assert_eq!(named.collect::<BTreeSet<_>>(), defined.collect::<BTreeSet<_>>());
}

#[test]
fn a_method_has_its_parameters_errors_and_cost() {
    let document = openrpc().unwrap();
    let method = |name: &str| document["methods"].as_array().unwrap().iter().find(|method| method["name"] == name);
    let balance = method("eth_getBalance").unwrap();
    assert_eq!(balance["params"][1]["required"], Value::Bool(false));
    assert_eq!((&balance["errors"][1]["code"], &balance["tags"][0]["name"]), (&4444.into(), &"past".into()));
}
