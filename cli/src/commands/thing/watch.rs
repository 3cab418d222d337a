//! `pervade thing watch`: streams a thing's observations from new blocks.
use super::{
    rejections,
    target::{NameArgs, node},
};
use crate::{
    CliError,
    commands::{names, text::printable},
    remote::Remote,
};
use alloy_primitives::{B256, U64};
use alloy_sol_types::SolEvent;
use pervade_bindings::{MAPPING_TERM, Tenants, Thing};
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{ISemantics, IThings};
use pervade_rpc_types::{
    GapReason, GatewayStatus, HistoryGap, HoldReason, KeyType, MessageRejection, ObservationEntry, ObservationPage,
    TimeSource,
};
use pervade_semantics::write_rfc3339;
use serde_json::json;
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    time::{Duration, UNIX_EPOCH},
};

/// The polling interval.
const PERIOD: Duration = Duration::from_millis(250);
/// The explanation of [`TimeSource::Fallback`].
pub(super) const FALLBACK_REMARK: &str =
    "the device's time is ambiguous, missing or implausible, so a substitute is used";

/// The problems that the node's embedded gateway reports for a thing.
#[derive(Default, PartialEq)]
pub(super) struct GatewayProblems {
    /// The number of rejected messages, by reason and origin.
    rejections: BTreeMap<String, u64>,
    /// The subscription errors, by property or event name.
    subscription_errors: BTreeMap<String, String>,
    /// The URIs of a fleet's devices that are not enrolled.
    waiting: BTreeSet<String>,
    /// The reason why the gateway does not serve the thing's owner, or holds back the thing's messages.
    tenant: Option<String>,
}

/// Prints each observation with its time and trust level until interrupted.
pub(super) async fn run(args: &NameArgs) -> Result<(), CliError> {
    let node = node(args);
    let thing = names::find(&node, &args.thing, args.owner).await?;
    let mut next: u64 = node.call::<U64>("eth_blockNumber", json!([])).await?.to::<u64>().saturating_add(1);
    let registered = names::get(&node, thing).await?;
    let is_fleet = registered.as_ref().is_some_and(names::has_devices);
    let is_private = registered.as_ref().is_some_and(|registered| registered.private);

    let mut instances = BTreeMap::new();
    let mut known =
        GatewayProblems { rejections: gateway_problems(&node, thing).await?.rejections, ..GatewayProblems::default() };
    println!("watching {thing} for new messages:");
    if let Some(registered) = registered
        && registered.key_type == KeyType::None
        && !is_private
        && let Some(advice) = advice(&registered.description)
    {
        println!("{advice}");
    }

    loop {
        let now = gateway_problems(&node, thing).await?;
        now.new_since(&known).iter().for_each(|line| println!("{}", printable(line)));
        now.waiting
            .difference(&known.waiting)
            .for_each(|id| println!("{} is waiting for `pervade fleet enroll`", printable(id)));
        known = now;

        tokio::time::sleep(PERIOD).await;
        let head: u64 = node.call::<U64>("eth_blockNumber", json!([])).await?.to();
        if head < next {
            continue;
        }
        if is_private {
            next = print_private(&node, thing, is_fleet, next, head).await?;
            continue;
        }
        let things = match is_fleet {
            true => active_instances(&node, thing, next, head, &mut instances).await?,
            false => vec![(thing, String::new())],
        };
        for (thing, label) in things {
            lines(&node, thing, next, head)
                .await?
                .iter()
                .for_each(|line| println!("{}", printable(&format!("{label}{line}"))));
        }
        next = head.saturating_add(1);
    }
}

/// Prints the readings of a private thing or fleet in a block range, and returns the next block to print. They reach a
/// reader's node after their block, so this prints nothing until the node has all of them or has disputed the rest.
async fn print_private(node: &Remote, thing: B256, is_fleet: bool, from: u64, to: u64) -> Result<u64, CliError> {
    let field = if is_fleet { "fleet" } else { "source" };
    let mut filter = json!({ field: thing, "fromBlock": U64::from(from), "toBlock": U64::from(to) });
    let mut labels = BTreeMap::new();
    loop {
        let page: ObservationPage = node.call("pervade_getObservations", json!([filter])).await?;
        let gaps = page.gaps.unwrap_or_default();
        if filter["cursor"].is_null() {
            if gaps.iter().any(|gap| gap.reason == GapReason::Fetching) {
                return Ok(from);
            }
            gaps.iter().filter(|gap| gap.reason == GapReason::Disputed).for_each(|gap| println!("{}", gap_line(gap)));
        }
        gaps.iter().filter(|gap| gap.reason.is_rejection()).for_each(|gap| println!("{}", gap_line(gap)));
        let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().saturating_mul(1_000);
        for entry in &page.observations {
            if is_fleet && let Entry::Vacant(label) = labels.entry(entry.source) {
                label
                    .insert(names::id_of(node, entry.source).await?.unwrap_or_else(|| entry.source.to_string()) + "  ");
            }
            let label = labels.get(&entry.source).map_or("", String::as_str);
            println!("{}", printable(&format!("{label}{}", line(entry, now_ms))));
        }
        let Some(cursor) = page.next else { return Ok(from.max(page.to_block.to::<u64>().saturating_add(1))) };
        filter["cursor"] = json!(cursor);
        filter["toBlock"] = json!(page.to_block);
    }
}

/// Describes a period for which the node cannot serve a private stream's readings.
pub(super) fn gap_line(gap: &HistoryGap) -> String {
    let [from, to] = [gap.from_time_ms, gap.to_time_ms].map(|time_ms| write_rfc3339(time_ms.to()));
    format!("gap: readings from {from} to {to} are {}", gap.reason.describe())
}

/// Returns the output lines for a thing's observations, rejections and presence changes in a block range.
async fn lines(node: &Remote, thing: B256, from: u64, to: u64) -> Result<Vec<String>, CliError> {
    let mut lines = Vec::new();
    let mut cursor = None;
    loop {
        let filter =
            json!({ "source": thing, "fromBlock": U64::from(from), "toBlock": U64::from(to), "cursor": cursor });
        let page: ObservationPage = node.call("pervade_getObservations", json!([filter])).await?;
        let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().saturating_mul(1_000);
        lines.extend(page.observations.iter().map(|entry| line(entry, now_ms)));
        cursor = page.next;
        if cursor.is_none() {
            let has_values = !lines.is_empty();
            lines.extend(rejections::between(node, thing, from, to, has_values).await?);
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

/// Returns the fleet's instances that have messages in a block range, each with its output prefix.
async fn active_instances(
    node: &Remote,
    fleet: B256,
    from: u64,
    to: u64,
    labels: &mut BTreeMap<B256, Option<String>>,
) -> Result<Vec<(B256, String)>, CliError> {
    let kinds = [
        ISemantics::Observed::SIGNATURE_HASH,
        ISemantics::ValueRejected::SIGNATURE_HASH,
        IThings::MessageAttested::SIGNATURE_HASH,
        IThings::Published::SIGNATURE_HASH,
        IThings::MessageRejected::SIGNATURE_HASH,
    ];
    let mut things = BTreeSet::new();
    // Query one block at a time, because the logs of several blocks may exceed the node's response limit.
    for block in (from..=to).map(U64::from) {
        let filter = json!({ "address": [THINGS_ADDRESS, SEMANTICS_ADDRESS], "topics": [kinds], "fromBlock": block, "toBlock": block });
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

/// Explains why a keyless thing cannot produce observations, if that is the case.
fn advice(description: &str) -> Option<&'static str> {
    let is_subscribable = Thing::parse(description.as_bytes()).is_ok_and(|thing| !thing.subscribable().is_empty());
    if !is_subscribable {
        return Some(
            "the thing has no subscribable property or event, so there will be no values: add a form with \
             \"op\": \"observeproperty\"",
        );
    }
    let advice = "the thing has no mapping, so there will be no values: run `pervade thing add` again with --mapping";
    (!description.contains(MAPPING_TERM)).then_some(advice)
}

/// Returns the problems of a thing, of a fleet with all its devices, or of one device and its fleet as a whole.
pub(super) async fn gateway_problems(node: &Remote, thing: B256) -> Result<GatewayProblems, CliError> {
    let status: Option<GatewayStatus> = node.call("pervade_gatewayStatus", json!([])).await?;
    let Some(status) = status else { return Ok(GatewayProblems::default()) };
    let registered = names::get(node, thing).await?;
    let instance = registered.as_ref().and_then(|registered| Some((registered.fleet?, registered.id.as_str())));
    let (source, device) = instance.map_or((thing, None), |(fleet, id)| (fleet, Some(id)));
    let mut problems = GatewayProblems::from_status(&status, source, device);
    if let Some(registered) = registered
        && registered.gateways.contains(&status.account)
    {
        // A private stream has the ID of its source. Price and funds hold back all streams.
        let stream = status.streams.iter().filter(|stream| {
            stream.id == source || matches!(stream.held_back, Some(HoldReason::Price | HoldReason::Funds))
        });
        let stream = stream.map(|stream| &stream.problem);
        problems.tenant = match status.tenant_of(registered.owner) {
            Some(tenant) => stream.chain([&tenant.problem]).find(|problem| !problem.is_empty()).cloned(),
            // A thing with subscriptions already has this reason as a subscription error.
            None => problems.subscription_errors.is_empty().then(|| Tenants::not_a_tenant(registered.owner).reason),
        };
    }
    Ok(problems)
}

impl GatewayProblems {
    /// Extracts one thing's problems from the gateway status. With `device`, those of other devices are omitted.
    fn from_status(status: &GatewayStatus, thing: B256, device: Option<&str>) -> Self {
        let waiting = status.waiting.values().filter(|device| device.fleet == thing);
        let rejections = status.rejections.iter().filter(|rejection| rejection.thing == thing);
        let rejections = rejections.filter(|one| one.device.is_empty() || device.is_none_or(|id| id == one.device));
        let describe = |one: &MessageRejection| {
            let labeled =
                |label: &str, text: &str| if text.is_empty() { String::new() } else { format!("; {label} {text}") };
            format!("{}{}{}", one.reason, labeled("device", &one.device), labeled("topic", &one.topic))
        };
        let errors = status.subscription_errors.iter().filter(|error| error.thing == thing);
        Self {
            waiting: waiting.map(|device| device.id.clone()).collect(),
            rejections: rejections.map(|rejection| (describe(rejection), rejection.messages)).collect(),
            subscription_errors: errors.map(|error| (error.affordance.clone(), error.reason.clone())).collect(),
            tenant: None,
        }
    }

    /// Returns a line for each problem that is new or has changed since `before`.
    pub(super) fn new_since(&self, before: &Self) -> Vec<String> {
        let rejections =
            self.rejections.iter().filter(|(reason, messages)| before.rejections.get(*reason) != Some(*messages));
        let subscription_errors = self
            .subscription_errors
            .iter()
            .filter(|(name, reason)| before.subscription_errors.get(*name) != Some(*reason));
        let subscription_errors =
            subscription_errors.map(|(name, reason)| format!("the gateway cannot subscribe to {name}: {reason}"));
        subscription_errors
            .chain(rejections.map(|(reason, messages)| format!("the gateway reports ({messages} so far): {reason}")))
            .chain(self.tenant.clone().filter(|_| self.tenant != before.tenant))
            .collect()
    }
}

/// Formats an observation with its time, property, value and trust level. The date is included unless it is that of
/// `now_ms`, and the subject unless it is the thing itself.
pub(super) fn line(entry: &ObservationEntry, now_ms: u64) -> String {
    let observation = &entry.observation;
    let timestamp = write_rfc3339(observation.time_ms.to());
    let (date, time) = timestamp.split_once('T').unwrap_or_default();
    let time = time.split('.').next().unwrap_or_default();
    let date = if write_rfc3339(now_ms).starts_with(date) { String::new() } else { format!("{date} ") };
    let subject = match observation.subject == entry.source {
        true => String::new(),
        false => format!("  subject {}", observation.subject),
    };
    let remark = match observation.time_source {
        TimeSource::Fallback => format!("  [{FALLBACK_REMARK}]"),
        TimeSource::Backlog => "  [dated by the arrival of a backlog]".to_owned(),
        TimeSource::Payload | TimeSource::Message => String::new(),
    };
    let property = observation.iri.clone().unwrap_or_else(|| observation.property.to_string());
    let trust_level = match (entry.trust_level, entry.gateway) {
        (Some(_), Some(gateway)) => format!("  (gateway {gateway:#x})"),
        (Some(trust_level), None) => format!("  ({trust_level})"),
        _ => String::new(),
    };
    let duplicate = if entry.possible_duplicate { "  [possible duplicate]" } else { "" };
    let replayed = if entry.replayed { "  [replayed]" } else { "" };
    let invalid = entry.correction.map(|id| format!("  [disputed by correction {id}]")).unwrap_or_default();
    let decoded = entry.decoded_by.map(|id| format!("  [decoded again by correction {id}]")).unwrap_or_default();
    let marks = format!("{remark}{replayed}{duplicate}{decoded}{invalid}");
    let value = &observation.value;
    let unit = &observation.unit;
    format!("{date}{time} UTC  {property}  {value} {unit}{subject}{trust_level}{marks}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_only_new_problems() {
        let thing = B256::repeat_byte(1);
        let status = |messages: u64| {
            let rejection =
                json!({"thing": thing, "device": "urn:a", "topic": "x/a", "reason": "unsigned", "messages": messages});
            let sibling = json!({"thing": thing, "device": "urn:b", "reason": "too large", "messages": 1});
            let other = json!({"thing": B256::ZERO, "reason": "another", "messages": 1});
            let subscription_errors = json!({"thing": thing, "affordance": "power", "reason": "on no allow list"});
            let status =
                json!({"rejections": [rejection, sibling, other], "subscriptionErrors": [subscription_errors]});
            GatewayProblems::from_status(&serde_json::from_value(status).unwrap(), thing, Some("urn:a"))
        };
        let first = status(1).new_since(&GatewayProblems::default());
        assert_eq!(
            first,
            [
                "the gateway cannot subscribe to power: on no allow list",
                "the gateway reports (1 so far): unsigned; device urn:a; topic x/a"
            ]
        );
        assert_eq!(status(1).new_since(&status(1)), [""; 0]);
        assert_eq!(
            status(2).new_since(&status(1)),
            ["the gateway reports (2 so far): unsigned; device urn:a; topic x/a"]
        );
    }

    #[test]
    fn explains_missing_form_or_mapping() {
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
    fn line_shows_time_value_unit_and_gateway() {
        let observation = pervade_rpc_types::ObservedValue {
            iri: Some("urn:t".into()),
            value: serde_json::value::to_raw_value(&21.5).unwrap(),
            unit: "Cel".into(),
            time_ms: U64::from(1_700_000_000_123u64),
            ..Default::default()
        };
        let gateway = alloy_primitives::Address::with_last_byte(1);
        let trust_level = Some(pervade_rpc_types::TrustLevel::Gateway);
        let entry = ObservationEntry { trust_level, gateway: Some(gateway), observation, ..Default::default() };
        assert_eq!(line(&entry, 1_700_000_009_000), format!("22:13:20 UTC  urn:t  21.5 Cel  (gateway {gateway:#x})"));
    }

    #[test]
    fn line_shows_other_date_other_subject_replaced_time_and_possible_duplicate() {
        let subject = B256::repeat_byte(7);
        let observation = pervade_rpc_types::ObservedValue {
            subject,
            iri: Some("urn:t".into()),
            value: serde_json::value::to_raw_value(&25).unwrap(),
            unit: "Cel".into(),
            time_ms: U64::from(4_000),
            time_source: TimeSource::Fallback,
            ..Default::default()
        };
        assert_eq!(
            line(&ObservationEntry { observation, possible_duplicate: true, ..Default::default() }, 86_400_000),
            format!(
                "1970-01-01 00:00:04 UTC  urn:t  25 Cel  subject {subject}  [{FALLBACK_REMARK}]  [possible duplicate]"
            )
        );
    }
}
