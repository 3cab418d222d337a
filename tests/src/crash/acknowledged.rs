//! Records the data that a node has acknowledged, and checks that it survives a crash.
use crate::harness::{Rpc, RpcFailure, parse_quantity};
use alloy_primitives::B256;
use rand::{rngs::StdRng, seq::IteratorRandom};
use serde_json::{Value, json};
use std::{collections::BTreeMap, fmt};

/// The number of calls per JSON-RPC batch during a check.
const BATCH: usize = 100;
/// The maximum number of characters of a value in a message.
const PREVIEW_CHARS: usize = 300;
/// The number of items of each kind from earlier rounds that a check samples.
const OLD_SAMPLE: usize = 300;

/// A description of acknowledged data that is missing or has changed.
#[derive(Debug, Clone)]
pub struct Loss(String);

impl Loss {
    pub(super) fn new(description: String) -> Self {
        Self(description)
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The data that a node has acknowledged so far.
#[derive(Debug, Default)]
pub struct Acknowledged {
    /// The transactions that the pool accepted, with the round of each.
    transactions: BTreeMap<B256, usize>,
    /// The served receipts and their rounds, by transaction hash.
    receipts: BTreeMap<B256, (usize, Value)>,
    /// The served blocks and their rounds, by number.
    blocks: BTreeMap<u64, (usize, Value)>,
    /// The highest result of `eth_blockNumber`.
    head: u64,
    round: usize,
}

impl Acknowledged {
    /// Assigns all subsequent records to `round`.
    pub fn start_round(&mut self, round: usize) {
        self.round = round;
    }

    /// Records that the pool accepted a transaction.
    pub fn transaction(&mut self, hash: B256) {
        self.transactions.insert(hash, self.round);
    }

    /// Records a served receipt.
    pub fn receipt(&mut self, hash: B256, receipt: Value) {
        self.receipts.entry(hash).or_insert((self.round, receipt));
    }

    /// Records a served block.
    pub fn block(&mut self, number: u64, block: Value) {
        self.blocks.entry(number).or_insert((self.round, block));
    }

    /// Records a served head number.
    pub fn head(&mut self, number: u64) {
        self.head = self.head.max(number);
    }

    /// Returns up to `limit` hashes of transactions whose receipt has not been served yet.
    pub fn without_receipt(&self, limit: usize) -> Vec<B256> {
        self.transactions.keys().filter(|hash| !self.receipts.contains_key(*hash)).take(limit).copied().collect()
    }

    /// Returns the numbers of recorded transactions, receipts and blocks.
    pub fn counts(&self) -> (usize, usize, usize) {
        (self.transactions.len(), self.receipts.len(), self.blocks.len())
    }

    /// Checks a restarted node against all records of the last round and a sample of the earlier ones. If `everything`
    /// is set, checks all records.
    ///
    /// # Errors
    /// Returns an error if the node stops responding.
    pub async fn check(&self, rpc: &Rpc, everything: bool, rng: &mut StdRng) -> Result<Vec<Loss>, RpcFailure> {
        let mut losses = Vec::new();
        let head = rpc.call("eth_blockNumber", json!([])).await?;
        let head = parse_quantity(&head).map(|number| number.saturating_to::<u64>()).unwrap_or(0);
        if head < self.head {
            losses.push(Loss::new(format!("the head went back from {} to {head}", self.head)));
        }
        let select = |all: Vec<(B256, usize)>, rng: &mut StdRng| -> Vec<B256> {
            let (new, old): (Vec<_>, Vec<_>) = all.into_iter().partition(|(_, round)| *round == self.round);
            let count = if everything { old.len() } else { OLD_SAMPLE };
            new.into_iter().chain(old.into_iter().choose_multiple(rng, count)).map(|(hash, _)| hash).collect()
        };
        let transactions = select(self.transactions.iter().map(|(hash, round)| (*hash, *round)).collect(), rng);
        let receipts = select(self.receipts.iter().map(|(hash, (round, _))| (*hash, *round)).collect(), rng);
        let blocks: Vec<u64> = {
            let (new, old): (Vec<_>, Vec<_>) = self.blocks.iter().partition(|(_, (round, _))| *round == self.round);
            let count = if everything { old.len() } else { OLD_SAMPLE };
            new.into_iter().chain(old.into_iter().choose_multiple(rng, count)).map(|(number, _)| *number).collect()
        };

        let mut included = Vec::new();
        for (hash, found) in query_all(rpc, "eth_getTransactionByHash", &transactions, |hash| json!([hash])).await? {
            match found {
                Value::Null => losses.push(Loss::new(format!("acknowledged transaction {hash} is missing"))),
                found if !found["blockHash"].is_null() => included.push(hash),
                _ => {}
            }
        }
        for (hash, found) in query_all(rpc, "eth_getTransactionReceipt", &included, |hash| json!([hash])).await? {
            if found.is_null() {
                losses.push(Loss::new(format!("included transaction {hash} has no receipt")));
            }
        }
        for (hash, found) in query_all(rpc, "eth_getTransactionReceipt", &receipts, |hash| json!([hash])).await? {
            let served = &self.receipts[&hash].1;
            if found != *served {
                losses.push(Loss::new(format!(
                    "the receipt of {hash} changed from {} to {}",
                    preview(served),
                    preview(&found)
                )));
            }
        }
        for (number, found) in
            query_all(rpc, "eth_getBlockByNumber", &blocks, |number| json!([format!("0x{number:x}"), false])).await?
        {
            let served = &self.blocks[&number].1;
            if found != *served {
                losses.push(Loss::new(format!(
                    "block {number} changed from {} to {}",
                    preview(served),
                    preview(&found)
                )));
            }
        }
        Ok(losses)
    }
}

/// Formats a value for a message, truncated to [`PREVIEW_CHARS`] characters.
fn preview(value: &Value) -> String {
    value.to_string().chars().take(PREVIEW_CHARS).collect()
}

/// Calls `method` once per key, in batches. A call that returns an error yields `null`, because the item is not served.
async fn query_all<K: Copy>(
    rpc: &Rpc,
    method: &str,
    keys: &[K],
    params: impl Fn(K) -> Value,
) -> Result<Vec<(K, Value)>, RpcFailure> {
    let mut responses = Vec::with_capacity(keys.len());
    for keys in keys.chunks(BATCH) {
        let calls = keys.iter().map(|key| (method, params(*key))).collect();
        let results = rpc.batch(calls).await?;
        responses.extend(keys.iter().copied().zip(results.into_iter().map(|result| result.unwrap_or(Value::Null))));
    }
    Ok(responses)
}
