//! Stops a public thing from publishing the MQTT messages of its owner's private stream.
use super::{AddArgs, alarm::private_description, merge, names, print_field};
use crate::{CliError, account::Account};
use alloy_primitives::U64;
use pervade_bindings::percent_decoded;
use pervade_rpc_types::ThingPage;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use url::Url;

/// The number of an account's things or private streams whose topics are compared.
const COMPARED_THINGS_MAX: usize = 100;

/// An MQTT topic filter, which may have wildcards and placeholders.
#[derive(PartialEq, Eq)]
struct BrokerTopic {
    /// The broker's host. The port is ignored, because a broker can listen on several.
    host: String,
    filter: String,
}

impl BrokerTopic {
    /// Returns the topic of a form, if the form uses MQTT.
    fn of_form(form: &Value, base: &str) -> Option<Self> {
        let href = form["href"].as_str()?;
        let url = Url::parse(href).or_else(|_| Url::parse(base)?.join(href)).ok()?;
        let host = url.host_str()?.to_lowercase();
        let path = url.path().strip_prefix('/').unwrap_or_default();
        let path = String::from_utf8_lossy(&percent_decoded(path)).into_owned();
        let named =
            [&form["mqv:topic"], &form["mqv:filter"], &form["mqv:filter"][0]].into_iter().find_map(Value::as_str);
        let filter = named.map_or(path, str::to_owned);
        (url.scheme().starts_with("mqtt") && !filter.is_empty()).then_some(Self { host, filter })
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.host == other.host && filters_overlap(&self.filter, &other.filter)
    }
}

/// Compares the topics that the description `draft` adds to `earlier` with the account's other topics.
///
/// A private stream gets only a warning, so that it can start before the public thing is retired.
///
/// # Errors
/// Returns an error if a public thing would receive the messages of a private stream.
pub(super) async fn check(
    account: &Account,
    args: &AddArgs,
    draft: &str,
    earlier: Option<&str>,
) -> Result<(), CliError> {
    let earlier = topics(earlier.unwrap_or_default());
    let mut added = topics(draft);
    added.retain(|topic| !earlier.contains(topic));
    if added.is_empty() {
        return Ok(());
    }
    if args.private.private {
        warn_of_public_things(account, &added).await
    } else {
        check_private_streams(account, &added).await
    }
}

async fn check_private_streams(account: &Account, added: &[BrokerTopic]) -> Result<(), CliError> {
    let streams = names::private_streams(&account.node, account.address()).await?;
    let mut compared = 0;
    for listed in streams.iter().take(COMPARED_THINGS_MAX) {
        let Ok(description) = private_description(account, listed.thing).await else { continue };
        if let Some(topic) = shared_topic(&description, added) {
            let reason = format!(
                "is required, because every member could otherwise read messages that your private stream {} \
                 receives from {topic}. To publish them, retire that stream or use another account",
                listed.thing
            );
            return Err(CliError::Setting { setting: "private", reason });
        }
        compared += 1;
    }
    if compared < streams.len() {
        print_field("note", "not all of your private streams were compared; check that none uses this topic");
    }
    Ok(())
}

async fn warn_of_public_things(account: &Account, added: &[BrokerTopic]) -> Result<(), CliError> {
    let query = json!([{ "owner": account.address(), "limit": U64::from(COMPARED_THINGS_MAX) }]);
    // A node without an index cannot list things.
    let page: Option<ThingPage> = account.node.call("pervade_getThings", query).await.ok();
    let things: BTreeSet<_> =
        page.iter().flat_map(|page| &page.things).map(|it| it.fleet.unwrap_or(it.thing)).collect();
    for thing in things {
        let Some(known) = names::get(&account.node, thing).await?.filter(|known| !known.private) else { continue };
        if let Some(topic) = shared_topic(&known.description, added) {
            let problem = format!("every member can still read the messages of {topic} through a public thing");
            print_field("warning", &format!("{problem}; retire it with `pervade thing remove {thing}`"));
        }
    }
    if page.is_none_or(|page| page.next.is_some()) {
        print_field("note", "not all of your public things were compared; check that none uses this topic");
    }
    Ok(())
}

fn shared_topic(description: &str, added: &[BrokerTopic]) -> Option<String> {
    topics(description).into_iter().find(|topic| added.iter().any(|new| new.overlaps(topic))).map(|topic| topic.filter)
}

fn topics(description: &str) -> Vec<BrokerTopic> {
    let document: Value = description.parse().unwrap_or_default();
    let base = document["base"].as_str().unwrap_or_default();
    let mut topics = Vec::new();
    for (_, affordance) in merge::entries(&document["properties"]).chain(merge::entries(&document["events"])) {
        let forms = affordance["forms"].as_array().into_iter().flatten();
        topics.extend(forms.filter_map(|form| BrokerTopic::of_form(form, base)));
    }
    topics
}

fn filters_overlap(one: &str, other: &str) -> bool {
    let mut one = one.split('/');
    let mut other = other.split('/');
    loop {
        match (one.next(), other.next()) {
            (Some("#"), _) | (_, Some("#")) | (None, None) => return true,
            (Some(left), Some(right)) if levels_overlap(left, right) => {}
            _ => return false,
        }
    }
}

/// Returns whether some text matches two levels of filters, such as `plug-{{N}}` and `{{N}}-power`.
fn levels_overlap(one: &str, other: &str) -> bool {
    match (fixed_ends(one), fixed_ends(other)) {
        (Some((start, end)), Some((other_start, other_end))) => {
            (start.starts_with(other_start) || other_start.starts_with(start))
                && (end.ends_with(other_end) || other_end.ends_with(end))
        }
        (Some((start, end)), None) => other.starts_with(start) && other.ends_with(end),
        (None, Some((start, end))) => one.starts_with(start) && one.ends_with(end),
        (None, None) => one == other,
    }
}

/// Returns the text before and after the placeholders or the wildcard of a level, if it has any.
fn fixed_ends(level: &str) -> Option<(&str, &str)> {
    if level == "+" {
        return Some(("", ""));
    }
    Some((level.split_once("{{")?.0, level.rsplit_once("}}")?.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_is_the_same_in_each_notation() {
        let topic = |form: Value| BrokerTopic::of_form(&form, "").map(|it| it.filter);
        for form in [
            json!({"href": "mqtt://broker/kühl/1"}),
            json!({"href": "mqtt://broker/k%c3%bchl/%31"}),
            json!({"href": "mqtt://broker", "mqv:topic": "kühl/1"}),
            json!({"href": "mqtt://broker", "mqv:filter": ["kühl/1"]}),
        ] {
            assert_eq!(topic(form).as_deref(), Some("kühl/1"));
        }
    }

    #[test]
    fn filters_overlap_if_a_topic_matches_both() {
        for (other, expected) in [
            ("a/plug-1", true),
            ("a/plug-{{ID}}", true),
            ("+/{{ID}}", true),
            ("a/#", true),
            ("a/{{N}}-power", true),
            ("a/lamp-{{N}}", false),
            ("a/plug-1/state", false),
            ("b/#", false),
        ] {
            assert_eq!(filters_overlap("a/plug-{{N}}", other), expected, "{other}");
            assert_eq!(filters_overlap(other, "a/plug-{{N}}"), expected, "{other}");
        }
    }
}
