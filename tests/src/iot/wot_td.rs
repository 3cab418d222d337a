//! Runs the Eclipse Thingweb playground's Thing Descriptions. Valid ones must be accepted and invalid ones rejected.
use super::Verdict;
use pervade_chainspec::Rules;
use pervade_precompiles::things::check_description;
use serde_json::Value;
use std::path::Path;

const TOO_LONG: &str = "description above the size limit";

pub(super) fn run(file: &Path, content: &[u8]) -> Option<Vec<(String, Result<(), Verdict>)>> {
    file.extension().filter(|extension| *extension == "json")?;
    let valid = match file.parent()?.file_name()?.to_str()? {
        "valid" | "warning" => true,
        "invalid" => false,
        _ => return None,
    };
    // Skip Thing Models, which are stored outside the `tds` directory.
    if !file.ancestors().any(|directory| directory.ends_with("tds")) {
        return None;
    }
    Some(vec![(String::new(), check(valid, content))])
}

fn check(valid: bool, content: &[u8]) -> Result<(), Verdict> {
    if content.len() > Rules::LATEST.limits.description_bytes_max {
        return Err(Verdict::Skipped(TOO_LONG));
    }
    let document: Value = serde_json::from_slice(content)?;
    let id = document["id"].as_str().unwrap_or("urn:none");
    match (valid, check_description(id, content)) {
        (true, Ok(())) | (false, Err(_)) => Ok(()),
        (true, Err(reason)) => Err(Verdict::Failed(format!("rejected a valid description: {reason}"))),
        (false, Ok(())) => Err(Verdict::Failed("accepted an invalid description".to_owned())),
    }
}
