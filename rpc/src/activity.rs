//! The methods behind the explorer's pages of accounts and transactions.
//!
//! Their results are small, and each call has the time limit of `eth_call`. Unlike traces, they need only the role `read`.
use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json},
    convert::Quantity,
    otterscan::contract_creator,
    params::{Arguments, Fixed, Number, Number64},
    replay::{locate, replay},
};
use alloy_primitives::{Address, B256, U256};
use jsonrpsee::server::RegisterMethodError;
use pervade_evm_ext::{TransactionFailure, transaction_failure};
use pervade_history::browse;
use pervade_storage::Involvement;
use serde::{Deserialize, Serialize};
use serde_json::json as value;

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_getTransactions", 1, transactions)?;
    heavy(module, "pervade_getTransactionFailure", 1, failure)?;
    heavy(module, "pervade_getContractCreator", 1, contract_creator)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct TransactionFilter {
    account: Address,
    #[serde(default)]
    only_creation: bool,
    cursor: Option<Number>,
    limit: Option<Number64>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TransactionPageJson {
    transactions: Vec<B256>,
    next: Option<Quantity<U256>>,
    /// The block in which the next page starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_block: Option<Quantity<u64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pruned_before: Option<Quantity<u64>>,
}

/// Returns the oldest block of a node that lacks earlier ones.
pub(crate) fn pruned_before(api: &Api) -> Option<Quantity<u64>> {
    let first = api.storage().first_block();
    (first > 1).then_some(Quantity(first))
}

fn transactions(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let TransactionFilter { account, only_creation, cursor, limit } = arguments.required(0)?;
    let wanted = if only_creation { Involvement::Created(account) } else { Involvement::Any(account) };
    let cursor = cursor.map(|Number(cursor)| cursor);
    let limit = limit.map(|Number64(limit)| limit);
    let page = browse::transactions(&api.history, wanted, cursor, limit)?;
    json(&TransactionPageJson {
        transactions: page.hashes,
        next: page.next.map(Quantity),
        next_block: page.next.map(|cursor| Quantity(browse::block_of_cursor(cursor))),
        pruned_before: pruned_before(api),
    })
}

fn failure(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let hash: B256 = arguments.required::<Fixed<32>>(0)?.into();
    let (block, index) = locate(api, &hash)?.ok_or(RpcError::TransactionNotFound)?;
    let receipts = api.storage().receipts(block.number())?.unwrap_or_default();
    if receipts.get(index).is_none_or(|receipt| receipt.status.coerce_status()) {
        return json(&());
    }
    match replay(api, &block, |environment| transaction_failure(environment, &block, index))? {
        Some(TransactionFailure::Reverted { output, origin }) => json(&value!({ "output": output, "origin": origin })),
        Some(TransactionFailure::Halted { message }) => json(&value!({ "halt": message })),
        None => json(&()),
    }
}
