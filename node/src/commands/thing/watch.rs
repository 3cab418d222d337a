//! `pervade thing watch`: what a thing says, as blocks have it.
use super::{NameArgs, names, node, refused};
use crate::{NodeError, remote::Remote};
use alloy_primitives::{B256, U64};
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;
use pervade_gateway::{MAPPING_TERM, Thing};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    time::Duration,
};

/// How often the node is asked.
const PERIOD: Duration = Duration::from_millis(250);
const DAY_SECONDS: u64 = 86_400;

/// What the node's own gateway cannot do for a thing.
#[derive(Default, PartialEq)]
pub(super) struct Troubles {
    /// Messages that it could not bring to the chain, by reason.
    refused: BTreeMap<String, u64>,
    /// Why it does not hear a property or an event, by its name.
    unheard: BTreeMap<String, String>,
    /// Ids of a fleet's devices that are not enrolled.
    waiting: BTreeSet<String>,
}

/// Prints each value with its time and who vouched for it, until it is interrupted.
pub(super) async fn run(args: &NameArgs) -> Result<(), NodeError> {
    let node = node(args);
    let thing = names::find(&node, &args.thing, None).await?;
    let mut next: u64 = node.call::<U64>("eth_blockNumber", json!([])).await?.to::<u64>().saturating_add(1);
    let registered = names::get(&node, thing).await?;
    let is_fleet = registered.as_ref().is_some_and(|registered| names::is_fleet(&registered.id));
    let source = registered.as_ref().and_then(|registered| registered.fleet).unwrap_or(thing);
    let mut instances = BTreeMap::new();
    let mut known = Troubles { refused: troubles(&node, source).await?.refused, ..Troubles::default() };
    println!("watching {thing}; what comes into blocks from now on:");
    if let Some(registered) = registered
        && registered.key_type == "none"
        && let Some(advice) = advice(&registered.description)
    {
        println!("{advice}");
    }
    loop {
        let now = troubles(&node, source).await?;
        now.news(&known).iter().for_each(|line| println!("{line}"));
        now.waiting.difference(&known.waiting).for_each(|id| println!("{id} waits for `pervade fleet enroll`"));
        known = now;
        tokio::time::sleep(PERIOD).await;
        let head: u64 = node.call::<U64>("eth_blockNumber", json!([])).await?.to();
        if head < next {
            continue;
        }
        let things = match is_fleet {
            true => speakers(&node, thing, (next, head), &mut instances).await?,
            false => vec![(thing, String::new())],
        };
        for (thing, label) in things {
            lines(&node, thing, (next, head)).await?.iter().for_each(|line| println!("{label}{line}"));
        }
        next = head.saturating_add(1);
    }
}

/// What a thing said in some blocks, and what of it does not count.
async fn lines(node: &Remote, thing: B256, (from, to): (u64, u64)) -> Result<Vec<String>, NodeError> {
    let (mut lines, mut cursor) = (Vec::new(), Value::Null);
    loop {
        let filter =
            json!({ "source": thing, "fromBlock": U64::from(from), "toBlock": U64::from(to), "cursor": cursor });
        let page: Value = node.call("pervade_getObservations", json!([filter])).await?;
        lines.extend(page["observations"].as_array().into_iter().flatten().map(line));
        cursor = page["next"].clone();
        if cursor.is_null() {
            let has_values = !lines.is_empty();
            lines.extend(refused::between(node, thing, (from, to), has_values).await?);
            let topics = [IThings::PresenceChanged::SIGNATURE_HASH, thing];
            let filter = json!({ "address": THINGS_ADDRESS, "topics": topics, "fromBlock": U64::from(from), "toBlock": U64::from(to) });
            for log in node.call::<Vec<names::Log>>("eth_getLogs", json!([filter])).await? {
                let is_offline = IThings::PresenceChanged::abi_decode_data(&log.data).is_ok_and(|(offline,)| offline);
                lines.push(if is_offline { "offline: its values are stale" } else { "online again" }.to_owned());
            }
            return Ok(lines);
        }
    }
}

/// The instances of a fleet that have messages in some blocks, each with what stands before its lines.
async fn speakers(
    node: &Remote,
    fleet: B256,
    (from, to): (u64, u64),
    labels: &mut BTreeMap<B256, Option<String>>,
) -> Result<Vec<(B256, String)>, NodeError> {
    let kinds =
        [IThings::Vouched::SIGNATURE_HASH, IThings::Published::SIGNATURE_HASH, IThings::Skipped::SIGNATURE_HASH];
    let mut things = BTreeSet::new();
    // The logs of several blocks may be more than a node answers with.
    for block in (from..=to).map(U64::from) {
        let filter = json!({ "address": THINGS_ADDRESS, "topics": [kinds], "fromBlock": block, "toBlock": block });
        let logs: Vec<names::Log> = node.call("eth_getLogs", json!([filter])).await?;
        things.extend(logs.iter().filter_map(|log| log.topics.get(1).copied()));
    }
    for thing in &things {
        if let Entry::Vacant(entry) = labels.entry(*thing)
            && let Some(found) = names::get(node, *thing).await?
        {
            entry.insert((found.fleet == Some(fleet)).then(|| format!("{}  ", found.id)));
        }
    }
    Ok(things.into_iter().filter_map(|thing| Some((thing, labels.get(&thing)?.clone()?))).collect())
}

/// Why a thing that does not sign has no values.
fn advice(description: &str) -> Option<&'static str> {
    let is_followed = Thing::parse(description.as_bytes()).is_ok_and(|thing| !thing.followed().is_empty());
    if !is_followed {
        return Some(
            "nothing that it says by itself can be followed, so there are no values: a form with \
             \"op\": \"observeproperty\" is needed",
        );
    }
    let advice = "no mapping reads what it says, so there are no values: `pervade thing add` it again with --mapping";
    (!description.contains(MAPPING_TERM)).then_some(advice)
}

pub(super) async fn troubles(node: &Remote, thing: B256) -> Result<Troubles, NodeError> {
    let status: Value = node.call("pervade_gatewayStatus", json!([])).await?;
    Ok(Troubles::of(&status, thing))
}

impl Troubles {
    /// Those with one thing.
    fn of(status: &Value, thing: B256) -> Self {
        let own = |member: &str| {
            let all = status[member].as_array().into_iter().flatten();
            all.filter(move |one| one["thing"].as_str().and_then(|text| text.parse().ok()) == Some(thing))
        };
        let text = |one: &Value, member: &str| one[member].as_str().unwrap_or_default().to_owned();
        let waiting = status["waiting"].as_object().into_iter().flat_map(|all| all.values());
        Self {
            waiting: waiting.filter(|one| one["fleet"] == json!(thing)).map(|one| text(one, "id")).collect(),
            refused: own("refusals")
                .map(|one| (text(one, "reason"), one["messages"].as_u64().unwrap_or_default()))
                .collect(),
            unheard: own("unheard").map(|one| (text(one, "affordance"), text(one, "reason"))).collect(),
        }
    }

    /// What was not so before.
    pub(super) fn news(&self, before: &Self) -> Vec<String> {
        let refused = self.refused.iter().filter(|(reason, messages)| before.refused.get(*reason) != Some(*messages));
        let unheard = self.unheard.iter().filter(|(name, reason)| before.unheard.get(*name) != Some(*reason));
        let unheard = unheard.map(|(name, reason)| format!("the gateway does not hear {name}: {reason}"));
        unheard.chain(refused.map(|(reason, messages)| format!("not taken ({messages} so far): {reason}"))).collect()
    }
}

/// An observation for people: time, property, value, whose word it is.
fn line(entry: &Value) -> String {
    let said = &entry["observation"];
    let time_ms: u64 = said["timeMs"].as_str().and_then(|text| text.parse::<U64>().ok()).unwrap_or_default().to();
    let second = (time_ms / 1_000) % DAY_SECONDS;
    let (hour, minute, second) = (second / 3_600, second / 60 % 60, second % 60);
    let property = said["iri"].as_str().or(said["property"].as_str()).unwrap_or("?");
    let unit = said["unit"].as_str().unwrap_or_default();
    let voucher = match (entry["voucher"].as_str(), entry["gateway"].as_str()) {
        (Some(_), Some(gateway)) => format!("  (gateway {gateway})"),
        (Some(voucher), None) => format!("  ({voucher})"),
        _ => String::new(),
    };
    format!("{hour:02}:{minute:02}:{second:02} UTC  {property}  {} {unit}{voucher}", said["value"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trouble_is_told_when_it_is_new() {
        let thing = B256::repeat_byte(1);
        let status = |messages: u64| {
            let refusal = json!({"thing": thing, "reason": "unsigned", "messages": messages});
            let other = json!({"thing": B256::ZERO, "reason": "another", "messages": 1});
            let unheard = json!({"thing": thing, "affordance": "power", "reason": "on no allow list"});
            Troubles::of(&json!({"refusals": [refusal, other], "unheard": [unheard]}), thing)
        };
        let first = status(1).news(&Troubles::default());
        assert_eq!(first, ["the gateway does not hear power: on no allow list", "not taken (1 so far): unsigned"]);
        assert_eq!(status(1).news(&status(1)), [""; 0]);
        assert_eq!(status(2).news(&status(1)), ["not taken (2 so far): unsigned"]);
    }

    #[test]
    fn what_is_missing_is_said() {
        let advice = |op: &str, more: &str| {
            let form = format!(r#"{{"href": "mqtt://b.example/t"{op}}}"#);
            advice(&format!(r#"{{"properties": {{"t": {{"forms": [{form}]{more}}}}}}}"#))
        };
        let observed = r#", "op": "observeproperty""#;
        assert!(advice("", "").unwrap().contains("observeproperty"));
        assert!(advice(observed, "").unwrap().contains("--mapping"));
        assert_eq!(advice(observed, r#", "pervade:mapping": "0x01""#), None);
    }

    #[test]
    fn a_line_has_time_value_unit_and_whose_word_it_is() {
        let entry = json!({
            "voucher": "gateway", "gateway": "0x01",
            "observation": { "iri": "urn:t", "value": 21.5, "unit": "Cel", "timeMs": U64::from(1_700_000_000_123u64) },
        });
        assert_eq!(line(&entry), "22:13:20 UTC  urn:t  21.5 Cel  (gateway 0x01)");
    }
}
