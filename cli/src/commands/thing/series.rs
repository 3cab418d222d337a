//! Warns if several sources of a thing write to one series of readings.
//!
//! A reading does not name the topic or register that it came from, so only its property and its subject tell two
//! sensors of one thing apart.
use super::{alarm::mappings_of, merge, print_field};
use crate::{CliError, remote::Remote};
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::ISemantics;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// A property of a device, or of one of its parts.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FixedSeries {
    property: String,
    /// The constant name of the part, as JSON.
    part: Option<String>,
}

/// Warns of the properties and events of a description whose readings cannot be told apart.
///
/// That is no error, because one sensor can report on several topics.
///
/// # Errors
/// Returns an error if the node does not respond.
pub(super) async fn warn_of_shared(node: &Remote, description: &str) -> Result<(), CliError> {
    let description: Value = description.parse().unwrap_or_default();
    let sources: Vec<_> =
        merge::entries(&description["properties"]).chain(merge::entries(&description["events"])).collect();
    if sources.len() < 2 {
        return Ok(());
    }

    let mut writers = BTreeMap::<FixedSeries, BTreeSet<&str>>::new();
    for (name, affordance) in sources {
        for mapping in mappings_of(affordance) {
            let call = ISemantics::mappingOfCall { mappingId: mapping };
            let Some(defined) = node.view_unless_reverted(SEMANTICS_ADDRESS, &call).await? else { continue };
            let document: Value = serde_json::from_slice(&defined.program).unwrap_or_default();
            for series in fixed_series(&document, &Value::Null) {
                writers.entry(series).or_default().insert(name.as_str());
            }
        }
    }

    let mut reported = BTreeSet::new();
    for (series, names) in writers {
        let listed = Vec::from_iter(names.iter().copied()).join(" and ");
        if names.len() > 1 && reported.insert(names) {
            let advice = "If they are several, add each as a thing of its own, or give each mapping its own `subject`";
            let property = series.property;
            print_field(
                "warning",
                &format!("{listed} count as one sensor, because each can report {property}. {advice}"),
            );
        }
    }
    Ok(())
}

/// Returns the series of a mapping document whose subjects do not depend on the payload.
fn fixed_series(document: &Value, outer_subject: &Value) -> Vec<FixedSeries> {
    if !document.is_object() || document["format"] == "Epcis" {
        return Vec::new();
    }
    let default_subject = document.get("subject").unwrap_or(outer_subject);
    let content = &document["content"];
    let mut found = fixed_series(&content["mapping"], content.get("subject").unwrap_or(default_subject));

    for rule in document["observations"].as_array().into_iter().flatten() {
        let Some(property) = rule["property"].as_str() else { continue };
        let subject = rule.get("subject").unwrap_or(default_subject);
        let part = subject["part"].get("constant").map(Value::to_string);
        if part.is_some() || subject.is_null() || subject.as_str() == Some("given") {
            found.push(FixedSeries { property: property.to_owned(), part });
        }
    }
    found
}
