//! Why messages or values of a thing do not count. Logs only say that; the reason is found by reading the message again.
use super::{names::Log, vocabulary};
use crate::{NodeError, remote::Remote};
use alloy_primitives::{B256, Bytes, U64};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_chainspec::params::{OBSERVED_AHEAD_MS_MAX, SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{ISemantics, IThings};
use pervade_gateway::service::refusal;
use pervade_semantics::{Counter, Mapping};
use serde::Deserialize;
use serde_json::json;
use std::collections::{BTreeMap, btree_map::Entry};

/// Characters of a payload that are shown.
const PAYLOAD_CHARS_MAX: usize = 80;

/// What of a thing's messages in these blocks does not count, a line for each reason. If it `has_values` in them, only those are read
/// again of which a log says so.
pub(super) async fn between(
    node: &Remote,
    thing: B256,
    (from, to): (u64, u64),
    has_values: bool,
) -> Result<Vec<String>, NodeError> {
    let mut kinds = vec![ISemantics::LeftOut::SIGNATURE_HASH, IThings::Skipped::SIGNATURE_HASH];
    if !has_values {
        kinds.extend([IThings::Vouched::SIGNATURE_HASH, IThings::Published::SIGNATURE_HASH]);
    }
    let filter = json!({
        "address": [SEMANTICS_ADDRESS, THINGS_ADDRESS], "fromBlock": U64::from(from), "toBlock": U64::from(to),
        "topics": [kinds, thing],
    });
    let logs: Vec<Log> = node.call("eth_getLogs", json!([filter])).await?;
    let (mut lines, mut mappings) = (Vec::new(), BTreeMap::new());
    for logs in logs.chunk_by(|one, next| one.transaction_hash == next.transaction_hash) {
        let before = lines.len();
        let Some(first) = logs.first() else { continue };
        for message in messages(node, first.transaction_hash).await?.iter().filter(|message| message.thing == thing) {
            if let Entry::Vacant(entry) = mappings.entry(message.mappingId) {
                entry.insert(vocabulary::fetch(node, message.mappingId).await.ok());
            }
            if let Some(Some(mapping)) = mappings.get(&message.mappingId) {
                lines.extend(reasons(mapping, message));
            }
        }
        if lines.len() == before {
            lines.extend(logs.iter().filter_map(told_by));
        }
    }
    lines.dedup();
    Ok(lines)
}

/// What a log says by itself of a message or a value that does not count.
fn told_by(log: &Log) -> Option<String> {
    if let Ok(skipped) = IThings::Skipped::decode_raw_log(&log.topics, &log.data) {
        return Some(format!("not taken: {}", refusal(skipped.code)));
    }
    if let Ok(IThings::Vouched { gateway, voucher, .. }) = IThings::Vouched::decode_raw_log(&log.topics, &log.data) {
        let line =
            format!("a vote of gateway {gateway}: a message counts once, when more than two thirds have brought it");
        return (voucher == IThings::Voucher::None).then_some(line);
    }
    let is_left_out = log.topics.first() == Some(&ISemantics::LeftOut::SIGNATURE_HASH);
    is_left_out.then(|| format!("left out: a value in transaction {}", log.transaction_hash))
}

/// The messages that a transaction publishes.
async fn messages(node: &Remote, hash: B256) -> Result<Vec<IThings::Message>, NodeError> {
    #[derive(Deserialize)]
    struct Transaction {
        input: Bytes,
    }
    let Transaction { input } = node.call("eth_getTransactionByHash", json!([hash])).await?;
    let batch = IThings::publishBatchCall::abi_decode(&input).map(|call| call.messages);
    Ok(batch.or_else(|_| IThings::publishCall::abi_decode(&input).map(|call| vec![call.message])).unwrap_or_default())
}

fn reasons(mapping: &Mapping, message: &IThings::Message) -> Vec<String> {
    let said = match mapping.read(message.thing, &message.payload, message.observedAtMs, &mut Counter::default()) {
        Ok(said) => said,
        Err(error) => return vec![format!("not taken: {error}")],
    };
    if said.observations.is_empty() && said.left_out.is_empty() {
        let text = std::str::from_utf8(&message.payload).ok().filter(|text| !text.contains(char::is_control));
        let text = text.map_or_else(|| message.payload.to_string(), str::to_owned);
        let text: String = text.chars().take(PAYLOAD_CHARS_MAX).collect();
        return vec![format!("no value: the mapping finds nothing in {text}; see `pervade mapping run --explain`")];
    }
    let ahead_ms = said.observations.iter().map(|one| one.time_ms.saturating_sub(message.observedAtMs)).max();
    let ahead = ahead_ms.filter(|ms| *ms > OBSERVED_AHEAD_MS_MAX).map(|ms| {
        format!("left out: a time {} s in the future; check the thing's clock and the mapping's `zone`", ms / 1_000)
    });
    said.left_out.iter().map(|left| format!("left out: {}", left.reason)).chain(ahead).collect()
}
