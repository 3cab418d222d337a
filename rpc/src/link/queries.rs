//! The queries with which a gateway looks up keys, and resumes after it was disconnected.
use super::interests::{Interests, events};
use crate::{
    RpcError,
    api::{Api, Json, json},
    limits::{LOG_INDEX_BLOCKS, LOG_INDEX_PAGE},
};
use alloy_consensus::Transaction;
use alloy_primitives::{B256, U256};
use alloy_sol_types::SolEvent;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{IThings, Rules};
use pervade_evm_ext::{
    private::PrivateState,
    things::{KeyRecord, key_of},
};
use pervade_history::{browse::things_of_gateway, things::registered_thing};
use pervade_link::{BatchPage, Call, ThingKey, fingerprint};
use pervade_storage::{LogFilter, Receipt, RecoveredBlock};
use serde::de::DeserializeOwned;
use std::time::{Duration, Instant};

/// The time after which a search returns what it has found.
const PAGE_TIME_MAX: Duration = Duration::from_secs(1);
/// The number of batches after which a page ends with the current block.
const PAGE_BATCHES_MAX: usize = 16;
/// The maximum size of the batches and requests in a page or an update. The gateway asks for further ones singly.
pub(super) const CONTENT_BYTES_MAX: usize = 2 << 20;

pub(super) fn run(api: &Api, interests: &Interests, call: &Call) -> Result<Json, RpcError> {
    match call.method.as_str() {
        "link_things" => {
            let started = Instant::now();
            let [mut cursor] = params::<[Option<U256>; 1]>(call)?;
            loop {
                let (things, next) = things_of_gateway(&api.history, interests.hello.account, cursor)?;
                if !things.is_empty() || next.is_none() || started.elapsed() > PAGE_TIME_MAX {
                    return json(&(things, next));
                }
                cursor = next;
            }
        }
        "link_changed" => json(&changed(api, interests, params(call)?)?),
        "link_keys" => json(&keys(api, interests, &params::<Vec<B256>>(call)?)?),
        "link_hasShortSilence" => json(&has_short_silence(api, params(call)?)?),
        "link_batches" => json(&batches(api, interests, params(call)?)?),
        "link_receipt" => {
            let [hash]: [B256; 1] = params(call)?;
            let Some(at) = api.storage().transaction_location(&hash)? else { return json(&()) };
            let found = api.storage().block(at.block_number)?.zip(api.storage().receipts(at.block_number)?);
            json(&found.and_then(|(block, receipts)| receipt(&block, &receipts, at.index as usize)))
        }
        method => Err(RpcError::MethodNotFound { method: method.chars().take(64).collect() }),
    }
}

fn params<T: DeserializeOwned>(call: &Call) -> Result<T, RpcError> {
    serde_json::from_str(call.params.get()).map_err(|error| RpcError::argument(0, error.to_string()))
}

/// Watches things, and returns those that may no longer have the given fingerprint.
fn changed(api: &Api, interests: &Interests, known: Vec<(B256, B256)>) -> Result<Vec<B256>, RpcError> {
    known.iter().for_each(|(thing, _)| interests.watch(*thing));
    let started = Instant::now();
    let view = api.storage().latest_view();
    let mut changed = Vec::new();
    for (thing, expected) in known {
        if started.elapsed() > PAGE_TIME_MAX
            || registered_thing(&api.history, &view, thing)?.is_none_or(|found| fingerprint(&found) != expected)
        {
            changed.push(thing);
        }
    }
    Ok(changed)
}

/// Watches the things of up to one batch, and returns their keys.
fn keys(api: &Api, interests: &Interests, things: &[B256]) -> Result<Vec<Option<ThingKey>>, RpcError> {
    let things_max = Rules::LATEST.limits.batch_messages_max;
    if things.len() > things_max {
        return Err(RpcError::argument(things_max, format!("ask for at most {things_max} keys at once")));
    }
    things.iter().for_each(|thing| interests.watch(*thing));
    let view = api.storage().latest_view();
    let convert = |KeyRecord { key_type, key, generation, fleet }| ThingKey { key_type, key, generation, fleet };
    things.iter().map(|thing| Ok(key_of(api.spec(), &view, view.number(), *thing)?.map(convert))).collect()
}

/// Returns whether a `Silence` trigger of a private stream has a duration below these seconds.
fn has_short_silence(api: &Api, (stream, seconds): (B256, u64)) -> Result<bool, RpcError> {
    let head = api.storage().head();
    let view = api.storage().latest_view();
    let triggers =
        PrivateState::new(api.spec(), &view, view.number(), head.header().timestamp).open_triggers(stream)?;
    let mut working = triggers.iter().filter(|trigger| trigger.is_active && trigger.is_authorized);
    Ok(working.any(|it| it.config.kind == IThings::TriggerKind::Silence && it.config.duration < seconds))
}

/// Returns the first page of the gateway's batches in the blocks after `until`, up to `last`.
fn batches(api: &Api, interests: &Interests, [mut until, last]: [u64; 2]) -> Result<BatchPage, RpcError> {
    let storage = api.storage();
    let started = Instant::now();
    let oldest = storage.first_block();
    let last = last.min(storage.head().number());
    if oldest > until.saturating_add(1) {
        let timestamp = storage.header(oldest)?.ok_or(RpcError::HeaderNotFound)?.timestamp;
        return Ok(BatchPage::Pruned { oldest, timestamp });
    }
    let filter =
        LogFilter { addresses: vec![THINGS_ADDRESS], topics: vec![vec![IThings::BatchIngested::SIGNATURE_HASH]] };
    let mut batches = Vec::new();
    let mut budget = CONTENT_BYTES_MAX;
    while until < last && started.elapsed() <= PAGE_TIME_MAX {
        let end = last.min(until + LOG_INDEX_BLOCKS);
        let numbers = storage.blocks_with_logs(&filter, until + 1, end, LOG_INDEX_PAGE)?;
        for &number in &numbers {
            let (block, receipts) =
                storage.block(number)?.zip(storage.receipts(number)?).ok_or(RpcError::HeaderNotFound)?;
            for (index, receipt) in receipts.iter().enumerate() {
                batches.extend(interests.batch(&block, index, receipt, &mut budget));
            }
            until = number;
            if batches.len() >= PAGE_BATCHES_MAX || started.elapsed() > PAGE_TIME_MAX {
                return Ok(BatchPage::Found { until, batches });
            }
        }
        if numbers.len() < LOG_INDEX_PAGE {
            until = end;
        }
    }
    Ok(BatchPage::Found { until, batches })
}

pub(super) fn receipt(block: &RecoveredBlock, receipts: &[Receipt], index: usize) -> Option<pervade_link::Receipt> {
    let transaction = block.block.body.transactions.get(index)?;
    let receipt = receipts.get(index)?;
    let before = receipts.get(..index)?.last().map_or(0, |previous| previous.cumulative_gas_used);
    let refunds = events::<IThings::GatewayRefunded>(receipt);
    let wei = refunds.fold(U256::ZERO, |sum, refund| sum.saturating_add(refund.value));
    let price = U256::from(transaction.effective_gas_price(block.header().base_fee_per_gas));
    let refunded = wei.checked_div(price).unwrap_or_default().saturating_to();
    Some(pervade_link::Receipt {
        hash: *transaction.tx_hash(),
        is_success: receipt.status.coerce_status(),
        unrefunded_gas: receipt.cumulative_gas_used.saturating_sub(before).saturating_sub(refunded),
    })
}
