//! The methods that return transactions, as JSON or in their signed encoding.
use super::blocks::{by_hash, by_number};
use crate::{
    RpcError,
    api::{Api, Json, Module, json, light},
    block_id::BlockId,
    convert::{BlockLocation, TransactionJson},
    params::{Arguments, Fixed, Number64},
};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{B256, Bytes};
use jsonrpsee::server::RegisterMethodError;
use pervade_storage::{Transaction, TransactionLocation};

pub(super) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    light(module, "eth_getTransactionByHash", 1, |api, arguments| transaction(api, &hash(arguments)?))?;
    light(module, "eth_getTransactionByBlockHashAndIndex", 2, |api, arguments| {
        transaction_in(api, arguments, by_hash(arguments)?)
    })?;
    light(module, "eth_getTransactionByBlockNumberAndIndex", 2, |api, arguments| {
        transaction_in(api, arguments, by_number(arguments)?)
    })?;
    light(module, "eth_getRawTransactionByHash", 1, |api, arguments| {
        json(&raw_transaction(api, &hash(arguments)?)?.unwrap_or_default())
    })?;
    light(module, "eth_getRawTransactionByBlockHashAndIndex", 2, |api, arguments| {
        raw_transaction_in(api, arguments, by_hash(arguments)?)
    })?;
    light(module, "eth_getRawTransactionByBlockNumberAndIndex", 2, |api, arguments| {
        raw_transaction_in(api, arguments, by_number(arguments)?)
    })
}

/// Parses the first argument as a transaction hash.
fn hash(arguments: &Arguments<'_>) -> Result<B256, RpcError> {
    Ok(arguments.required::<Fixed<32>>(0)?.into())
}

fn transaction(api: &Api, hash: &B256) -> Result<Json, RpcError> {
    // Read the pool first. It drops a transaction only after its block is stored, so one of the two always has it.
    let pooled = api.pool().get(hash);
    if let Some(at) = api.storage().transaction_location(hash)? {
        return transaction_at(api, at);
    }
    json(&pooled.as_ref().map(|pooled| TransactionJson {
        transaction: &pooled.transaction,
        sender: pooled.sender,
        location: None,
    }))
}

/// Returns the signed encoding (EIP-2718) of a transaction in a block or in the pool.
pub(crate) fn raw_transaction(api: &Api, hash: &B256) -> Result<Option<Bytes>, RpcError> {
    let pooled = api.pool().get(hash);
    Ok(match api.storage().transaction_location(hash)? {
        Some(at) => api.storage().transaction(at)?.map(|(transaction, _)| encoded(&transaction)),
        None => pooled.map(|pooled| encoded(&pooled.transaction)),
    })
}

fn encoded(transaction: &Transaction) -> Bytes {
    transaction.encoded_2718().into()
}

fn location(api: &Api, arguments: &Arguments<'_>, id: BlockId) -> Result<Option<TransactionLocation>, RpcError> {
    let Number64(index) = arguments.required(1)?;
    Ok(match (api.number(id)?, u32::try_from(index)) {
        (Some(block_number), Ok(index)) => Some(TransactionLocation { block_number, index }),
        _ => None,
    })
}

fn transaction_in(api: &Api, arguments: &Arguments<'_>, id: BlockId) -> Result<Json, RpcError> {
    match location(api, arguments, id)? {
        Some(at) => transaction_at(api, at),
        None => json(&()),
    }
}

fn raw_transaction_in(api: &Api, arguments: &Arguments<'_>, id: BlockId) -> Result<Json, RpcError> {
    let found = match location(api, arguments, id)? {
        Some(at) => api.storage().transaction(at)?,
        None => None,
    };
    json(&found.map(|(transaction, _)| encoded(&transaction)).unwrap_or_default())
}

fn transaction_at(api: &Api, at: TransactionLocation) -> Result<Json, RpcError> {
    let Some((transaction, sender)) = api.storage().transaction(at)? else { return json(&()) };
    let Some(location) = block_location(api, at)? else { return json(&()) };
    json(&TransactionJson { transaction: &transaction, sender, location: Some(location) })
}

/// Returns the block fields that the JSON of a transaction needs.
pub(super) fn block_location(api: &Api, at: TransactionLocation) -> Result<Option<BlockLocation>, RpcError> {
    let has_free_gas = api.spec().has_free_gas();
    let head = api.storage().head();
    if head.number() == at.block_number {
        return Ok(Some(BlockLocation { has_free_gas, ..BlockLocation::new(&head, u64::from(at.index)) }));
    }
    let Some(header) = api.storage().header(at.block_number)? else { return Ok(None) };
    let Some(block_hash) = api.storage().block_hash(at.block_number)? else { return Ok(None) };
    Ok(Some(BlockLocation {
        block_hash,
        block_number: at.block_number,
        timestamp: header.timestamp,
        base_fee: header.base_fee_per_gas,
        has_free_gas,
        index: u64::from(at.index),
    }))
}
