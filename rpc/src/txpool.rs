//! The `txpool` namespace, which reports the contents of the transaction pool.
use crate::{
    RpcError,
    api::{Api, Module, heavy, json, light},
    convert::{Quantity, TransactionJson},
    limits::POOL_CONTENT_BYTES_MAX,
    params::Fixed,
};
use alloy_consensus::Transaction as _;
use alloy_primitives::Address;
use jsonrpsee::server::RegisterMethodError;
use pervade_txpool::{PoolContent, PooledTransaction};
use serde::{Serialize, Serializer};
use std::{collections::BTreeMap, sync::Arc};

/// The approximate JSON size of a transaction without its input, in bytes.
const TRANSACTION_JSON_BYTES: usize = 700;

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    light(module, "txpool_status", 0, |api, _| {
        let status = api.pool().status();
        let quantity = |count: usize| Quantity(count as u64);
        json(&BTreeMap::from([("pending", quantity(status.pending)), ("queued", quantity(status.queued))]))
    })?;
    heavy(module, "txpool_content", 0, |api, _| {
        let content = content(api)?;
        let part = |part: &BySender| by_sender(part, |tx| PooledTransactionJson(tx.clone()));
        json(&BTreeMap::from([("pending", part(&content.pending)), ("queued", part(&content.queued))]))
    })?;
    heavy(module, "txpool_contentFrom", 1, |api, arguments| {
        let sender = Address::from(arguments.required::<Fixed<20>>(0)?);
        let content = api.pool().content_from(&sender);
        let part = |part: &BySender| -> ByNonce<PooledTransactionJson> {
            part.get(&sender).map(|nonces| by_nonce(nonces, |tx| PooledTransactionJson(tx.clone()))).unwrap_or_default()
        };
        json(&BTreeMap::from([("pending", part(&content.pending)), ("queued", part(&content.queued))]))
    })?;
    heavy(module, "txpool_inspect", 0, |api, _| {
        let content = content(api)?;
        let part = |part: &BySender| by_sender(part, |tx| summary(tx));
        json(&BTreeMap::from([("pending", part(&content.pending)), ("queued", part(&content.queued))]))
    })
}

/// Returns the whole pool if it fits in one response. `txpool_contentFrom` works regardless of the pool's size.
fn content(api: &Api) -> Result<PoolContent, RpcError> {
    let pool = api.pool();
    let status = pool.status();
    // Check the size before copying anything. Each byte takes two hex digits.
    let bytes = 2 * pool.bytes() + TRANSACTION_JSON_BYTES * (status.pending + status.queued);
    if bytes > POOL_CONTENT_BYTES_MAX {
        let what = "the size in bytes of the pool's content (use txpool_contentFrom for one sender) is";
        return Err(RpcError::LimitExceeded { what, limit: POOL_CONTENT_BYTES_MAX as u64 });
    }
    Ok(pool.content())
}

type BySender = BTreeMap<Address, BTreeMap<u64, Arc<PooledTransaction>>>;
/// A map by nonce. Nonces are serialized as decimal strings.
type ByNonce<T> = BTreeMap<u64, T>;

fn by_nonce<T>(
    nonces: &BTreeMap<u64, Arc<PooledTransaction>>,
    convert: impl Fn(&Arc<PooledTransaction>) -> T,
) -> ByNonce<T> {
    nonces.iter().map(|(nonce, tx)| (*nonce, convert(tx))).collect()
}

/// Converts transactions that are grouped by sender. Senders are serialized with their checksum (EIP-55).
fn by_sender<T>(part: &BySender, convert: impl Fn(&Arc<PooledTransaction>) -> T) -> BTreeMap<String, ByNonce<T>> {
    part.iter().map(|(sender, nonces)| (sender.to_checksum(None), by_nonce(nonces, &convert))).collect()
}

struct PooledTransactionJson(Arc<PooledTransaction>);

impl Serialize for PooledTransactionJson {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        TransactionJson { transaction: &self.0.transaction, sender: self.0.sender, location: None }
            .serialize(serializer)
    }
}

/// Returns a one-line summary in geth's format.
fn summary(pooled: &PooledTransaction) -> String {
    let tx = &pooled.transaction;
    let to = tx.to().map_or_else(|| "contract creation".to_owned(), |to| to.to_checksum(None));
    format!("{to}: {} wei + {} gas × {} wei", tx.value(), tx.gas_limit(), tx.max_fee_per_gas())
}
