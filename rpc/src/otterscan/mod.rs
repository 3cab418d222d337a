//! The `ots` namespace (API level 8), which the Otterscan block explorer needs. It is disabled by default.
mod blocks;
mod search;

use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json, light, state},
    params::{Arguments, Fixed},
    replay::{locate, replay},
};
use alloy_consensus::Transaction as _;
use alloy_primitives::{Address, B256, Bytes, KECCAK256_EMPTY};
use jsonrpsee::server::RegisterMethodError;
use pervade_evm_ext::{call_entries, contract_creation, internal_operations};
use pervade_storage::{Direction, Involvement, StateReader, StateView, StorageError};
use serde_json::json as value;

/// The supported version of the Otterscan API.
const API_LEVEL: u8 = 8;

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    light(module, "ots_getApiLevel", 0, |_, _| json(&API_LEVEL))?;
    state(module, "ots_hasCode", 2, 1, |api, arguments| {
        let view = api.view(arguments.optional(1)?.unwrap_or(crate::block_id::BlockId::LATEST))?;
        json(&has_code(&view, &address(arguments)?)?)
    })?;
    heavy(module, "ots_getInternalOperations", 1, |api, arguments| {
        let (block, index) = locate(api, &hash(arguments)?)?.ok_or(RpcError::TransactionNotFound)?;
        json(&replay(api, &block, |environment| internal_operations(environment, &block, index))?)
    })?;
    heavy(module, "ots_traceTransaction", 1, |api, arguments| {
        let (block, index) = locate(api, &hash(arguments)?)?.ok_or(RpcError::TransactionNotFound)?;
        json(&replay(api, &block, |environment| call_entries(environment, &block, index))?.0)
    })?;
    heavy(module, "ots_getTransactionError", 1, transaction_error)?;
    heavy(module, "ots_getTransactionBySenderAndNonce", 2, by_sender_and_nonce)?;
    heavy(module, "ots_getContractCreator", 1, contract_creator)?;
    blocks::register(module)?;
    search::register(module)
}

/// The first argument as an address.
fn address(arguments: &Arguments<'_>) -> Result<Address, RpcError> {
    Ok(arguments.required::<Fixed<20>>(0)?.into())
}

fn hash(arguments: &Arguments<'_>) -> Result<B256, RpcError> {
    Ok(arguments.required::<Fixed<32>>(0)?.into())
}

fn has_code(view: &StateView, address: &Address) -> Result<bool, StorageError> {
    Ok(view.account(address)?.is_some_and(|account| account.code_hash != KECCAK256_EMPTY))
}

/// Returns the revert data of a failed transaction, or empty bytes for a successful one.
fn transaction_error(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let (block, index) = locate(api, &hash(arguments)?)?.ok_or(RpcError::TransactionNotFound)?;
    let receipts = api.storage().receipts(block.number())?.unwrap_or_default();
    if receipts.get(index).is_none_or(|receipt| receipt.status.coerce_status()) {
        return json(&Bytes::new());
    }
    json(&replay(api, &block, |environment| call_entries(environment, &block, index))?.1)
}

/// Finds the first block whose state satisfies a monotonic predicate, by binary search over the retained states. A
/// right `guess` ends the search after two steps.
fn first_block(
    api: &Api,
    guess: Option<u64>,
    predicate: impl Fn(&StateView) -> Result<bool, StorageError>,
) -> Result<Option<u64>, RpcError> {
    let mut before = api.storage().first_state();
    let mut since = api.storage().head().number();
    if !predicate(&api.storage().view_at(since)?)? {
        return Ok(None);
    }
    if predicate(&api.storage().view_at(before)?)? {
        // The predicate became true in genesis or before the oldest retained state.
        return Ok((before == 0).then_some(0));
    }
    let mut guesses = guess.into_iter().flat_map(|number| [number, number.saturating_sub(1)]);
    while since.saturating_sub(before) > 1 {
        let middle = guesses.find(|it| before < *it && *it < since).unwrap_or_else(|| before.midpoint(since));
        if predicate(&api.storage().view_at(middle)?)? { since = middle } else { before = middle }
    }
    Ok(Some(since))
}

fn by_sender_and_nonce(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let sender = address(arguments)?;
    let nonce = blocks::number(arguments, 1)? as u64;
    let used = |view: &StateView| Ok(view.account(&sender)?.is_some_and(|account| account.nonce > nonce));
    let Some(block) = first_block(api, None, used)?.map(|number| api.storage().block(number)).transpose()?.flatten()
    else {
        return json(&());
    };
    let mut transactions = block.block.body.transactions.iter().zip(&block.senders);
    let found = transactions.find(|(transaction, from)| **from == sender && (**transaction).nonce() == nonce);
    json(&found.map(|(transaction, _)| *transaction.tx_hash()))
}

pub(crate) fn contract_creator(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let contract = address(arguments)?;
    // The index knows the contracts that a transaction has created directly.
    let mut indexed = api.storage().blocks_with_account(Involvement::Created(contract), 0, Direction::Forward)?;
    let guess = indexed.next().transpose()?;
    // Genesis contracts have no creator.
    let number = first_block(api, guess, |view| has_code(view, &contract))?.filter(|number| *number > 0);
    let Some(block) = number.map(|number| api.storage().block(number)).transpose()?.flatten() else {
        return json(&());
    };
    let creation = replay(api, &block, |environment| contract_creation(environment, &block, contract))?;
    let creator_json = creation.and_then(|(index, creator)| {
        let transaction = block.block.body.transactions.get(index)?;
        Some(value!({ "hash": transaction.tx_hash(), "creator": creator }))
    });
    json(&creator_json)
}
