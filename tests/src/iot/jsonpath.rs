//! Runs the JSONPath compliance test suite.
//!
//! Invalid selectors must be rejected and valid ones must parse. Pervade evaluates only singular queries, so the
//! results of those are compared, and all other queries must be recognized as non-singular.
use super::Verdict;
use pervade_semantics::{
    json::{self, DocumentValue},
    jsonpath::{Path, Query},
};

/// The maximum nesting depth of the suite's documents.
const DEPTH_MAX: usize = 64;

/// Runs the cases of a file. Returns `None` if the file is not part of the suite.
pub(super) fn run(file: &std::path::Path, content: &[u8]) -> Option<Vec<(String, Result<(), Verdict>)>> {
    if file.extension()? != "json" {
        return None;
    }
    let document: serde_json::Value = serde_json::from_slice(content).ok()?;
    let tests = document.get("tests").unwrap_or(&document).as_array()?;
    tests.first()?.get("selector")?;
    let name = |test: &serde_json::Value| test["name"].as_str().unwrap_or_default().to_owned();
    Some(tests.iter().map(|test| (name(test), run_case(test))).collect())
}

fn run_case(test: &serde_json::Value) -> Result<(), Verdict> {
    let selector = test["selector"].as_str().ok_or_else(|| Verdict::Failed("no selector".into()))?;
    let query = Query::parse(selector);
    if test["invalid_selector"] == true {
        return super::expect(false, query);
    }
    let query = query?;
    let Some(path) = query.singular() else {
        return match Path::parse(selector) {
            Err(_) => Ok(()),
            Ok(_) => Err(Verdict::Failed("accepted as a singular query".into())),
        };
    };
    let read = |value: &serde_json::Value| json::parse(value.to_string().as_bytes(), DEPTH_MAX);
    let document = read(&test["document"])?;
    let found: Vec<DocumentValue> = path.find(&document, &document).cloned().into_iter().collect();
    let expected =
        test.get("results").map_or_else(|| vec![&test["result"]], |all| all.as_array().into_iter().flatten().collect());
    for expected in expected {
        if read(expected)? == DocumentValue::Array(found.clone()) {
            return Ok(());
        }
    }
    Err(Verdict::Failed(format!("found {}", json::write(&DocumentValue::Array(found)))))
}
