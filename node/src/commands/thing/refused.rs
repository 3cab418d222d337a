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

/// What of a thing's messages in these blocks does not count, a line for each reason.
pub(super) async fn between(node: &Remote, thing: B256, (from, to): (u64, u64)) -> Result<Vec<String>, NodeError> {
    let filter = json!({
        "address": [SEMANTICS_ADDRESS, THINGS_ADDRESS], "fromBlock": U64::from(from), "toBlock": U64::from(to),
        "topics": [[ISemantics::LeftOut::SIGNATURE_HASH, IThings::Skipped::SIGNATURE_HASH], thing],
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
            lines.extend(logs.iter().map(|log| match IThings::Skipped::decode_raw_log(&log.topics, &log.data) {
                Ok(skipped) => format!("not taken: {}", refusal(skipped.code)),
                Err(_) => format!("left out: a value in transaction {}", log.transaction_hash),
            }));
        }
    }
    lines.dedup();
    Ok(lines)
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
    let ahead_ms = said.observations.iter().map(|one| one.time_ms.saturating_sub(message.observedAtMs)).max();
    let ahead = ahead_ms.filter(|ms| *ms > OBSERVED_AHEAD_MS_MAX).map(|ms| {
        format!("left out: a time {} s in the future; check the thing's clock and the mapping's `zone`", ms / 1_000)
    });
    said.left_out.iter().map(|left| format!("left out: {}", left.reason)).chain(ahead).collect()
}
