//! Serves headers, blocks, receipts and transactions in their consensus encoding.
use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json, json_bytes, light, not_found},
    block_id::BlockId,
    eth::raw_transaction,
    limits::SLOTS_MAX,
    params::{Arguments, Data, Fixed},
};
use alloy_consensus::TxReceipt;
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{B256, Bytes};
use jsonrpsee::server::RegisterMethodError;
use pervade_storage::{HashedSlot, RecoveredBlock};
use serde_json::{Map, json as value};
use std::sync::Arc;

pub(super) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    light(module, "debug_getRawHeader", 1, |api, arguments| {
        json_bytes(&alloy_rlp::encode(block(api, arguments)?.header()))
    })?;
    heavy(module, "debug_getRawBlock", 1, |api, arguments| {
        json_bytes(&alloy_rlp::encode(&block(api, arguments)?.block))
    })?;
    heavy(module, "debug_getRawReceipts", 1, receipts)?;
    light(module, "debug_getRawTransaction", 1, |api, arguments| {
        let hash = arguments.required::<Fixed<32>>(0)?.into();
        json(&raw_transaction(api, &hash)?.unwrap_or_default())
    })?;
    heavy(module, "debug_storageRangeAt", 5, storage_range)?;
    // Invalid blocks are rejected before they are stored, so the list is always empty.
    light(module, "debug_getBadBlocks", 0, |_, _| json::<[Bytes]>(&[]))
}

/// Returns the block that the first argument identifies.
pub(super) fn block(api: &Api, arguments: &Arguments<'_>) -> Result<Arc<RecoveredBlock>, RpcError> {
    let id: BlockId = arguments.required(0)?;
    api.block(id)?.ok_or_else(|| not_found(id))
}

/// Returns a page of an account's storage at the start of a block, ordered by slot hash, and the key of the next page.
/// The transaction index is accepted for compatibility with geth, and ignored.
fn storage_range(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let block = block(api, arguments)?;
    arguments.required::<u64>(1)?;
    let address = arguments.required::<Fixed<20>>(2)?.into();
    let Data(start) = arguments.required(3)?;
    if start.len() > B256::len_bytes() {
        return Err(RpcError::argument(3, "hex string has more than 32 bytes"));
    }
    let count = usize::try_from(arguments.required::<u64>(4)?).unwrap_or(usize::MAX).min(SLOTS_MAX);
    let view = api.storage().view_at(block.number().saturating_sub(1))?;
    let mut slots = view.slots_from(&address, B256::right_padding_from(&start), count.saturating_add(1))?;
    let next = (slots.len() > count).then(|| slots.pop()).flatten();
    let entry = |slot: HashedSlot| {
        let key = slot.slot.map(B256::from);
        (slot.hash.to_string(), value!({ "key": key, "value": B256::from(slot.value) }))
    };
    let storage: Map<_, _> = slots.into_iter().map(entry).collect();
    json(&value!({ "storage": storage, "nextKey": next.map(|slot| slot.hash) }))
}

fn receipts(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let block = block(api, arguments)?;
    let receipts = api.storage().receipts(block.number())?.ok_or(RpcError::HeaderNotFound)?;
    let encoded = receipts.iter().map(|receipt| Bytes::from(receipt.with_bloom_ref().encoded_2718()));
    json(&encoded.collect::<Vec<_>>())
}
