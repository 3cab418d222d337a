//! Stops a public thing from publishing the MQTT messages of its owner's private stream.
use super::{AddArgs, alarm::private_description, merge, names, print_field};
use crate::{CliError, account::Account};
use alloy_primitives::U64;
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
        let path = path.replace("%20", " ").replace("%7B", "{").replace("%7D", "}");
        let filter = form["mqv:filter"].as_str().map_or(path, str::to_owned);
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
            (Some(left), Some(right)) if covers(left, right) || covers(right, left) => {}
            _ => return false,
        }
    }
}

/// Returns whether one level of a filter, such as `plug-{{N}}`, matches `level`.
fn covers(pattern: &str, level: &str) -> bool {
    match (pattern.split_once("{{"), pattern.rsplit_once("}}")) {
        (Some((prefix, _)), Some((_, suffix))) => level.starts_with(prefix) && level.ends_with(suffix),
        _ => pattern == "+" || pattern == level,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_overlap_if_a_topic_matches_both() {
        for (other, expected) in [
            ("a/plug-1", true),
            ("a/plug-{{ID}}", true),
            ("+/{{ID}}", true),
            ("a/#", true),
            ("a/lamp-{{N}}", false),
            ("a/plug-1/state", false),
            ("b/#", false),
        ] {
            assert_eq!(filters_overlap("a/plug-{{N}}", other), expected, "{other}");
            assert_eq!(filters_overlap(other, "a/plug-{{N}}"), expected, "{other}");
        }
    }
}
