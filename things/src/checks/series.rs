//! Objects if several sources of a thing write to one series of readings.
//!
//! A reading does not name the topic or register that it came from, so only its property and its subject tell two
//! sensors of one thing apart.
use crate::{
    chain::Result,
    description::{mappings_of, sources},
    plan::Plan,
};
use pervade_rpc_types::{Part, Sentence, sentence};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const CODE: &str = "shared-series";

/// A property of a device, or of one of its parts.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FixedSeries {
    property: String,
    /// The constant name of the part, as JSON.
    part: Option<String>,
}

/// Objects to the properties and events of a description whose readings cannot be told apart.
///
/// The owner can accept that, because one sensor can report on several topics. What `earlier` already has is only noted.
pub(crate) fn check(plan: &mut Plan<'_>, description: &Value, earlier: Option<&Value>) -> Result<()> {
    let shared = shared_series(plan, description)?;
    let accepted = earlier.map(|earlier| shared_series(plan, earlier)).transpose()?.unwrap_or_default();

    let mut reported = BTreeSet::new();
    for (series, names) in shared {
        let is_accepted = accepted.get(&series).is_some_and(|all| all.is_superset(&names));
        let listed = Sentence::join(names.iter().map(|name| Part::text(*name)), " and ");
        if !reported.insert((names, is_accepted)) {
            continue;
        }
        let message = sentence!(
            "{} count as one sensor, because each can report {}. If they are several, add each as a thing of its \
             own, or give each mapping its own `subject`.",
            listed,
            Part::text(series.property)
        );
        if is_accepted { plan.note(CODE, message) } else { plan.warn(CODE, message) }
    }
    Ok(())
}

/// Returns the series to which several sources write, with the names of those sources.
fn shared_series<'a>(plan: &mut Plan<'_>, description: &'a Value) -> Result<BTreeMap<FixedSeries, BTreeSet<&'a str>>> {
    let mut writers = BTreeMap::<FixedSeries, BTreeSet<&str>>::new();
    let sources: Vec<_> = sources(description).collect();
    if sources.len() < 2 {
        return Ok(writers);
    }

    for (name, affordance) in sources {
        for mapping in mappings_of(affordance) {
            let Some(defined) = plan.mapping(mapping)? else { continue };
            let document: Value = serde_json::from_slice(&defined.program).unwrap_or_default();
            for series in fixed_series(&document, &Value::Null) {
                writers.entry(series).or_default().insert(name.as_str());
            }
        }
    }
    writers.retain(|_, names| names.len() > 1);
    Ok(writers)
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
