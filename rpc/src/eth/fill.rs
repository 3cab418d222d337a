//! `eth_fillTransaction`, which fills in the missing fields of a transaction.
use super::{call, fees};
use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json},
    convert::{CallArguments, UnsentTransactionJson, call_request},
    params::Arguments,
};
use alloy_consensus::EthereumTypedTransaction;
use alloy_eips::eip2718::Encodable2718;
use jsonrpsee::server::RegisterMethodError;
use pervade_evm_ext::{CallRequest, TransactionDefaults, unsigned_transaction};
use pervade_storage::Transaction;
use serde_json::json as value;

pub(super) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "eth_fillTransaction", 1, |api, arguments| {
        let request = complete(api, read(arguments)?)?;
        let nonce = api.next_nonce(request.from.unwrap_or_default())?;
        to_response(&transaction(api, &request, nonce)?)
    })
}

/// Serializes a transaction as the result of `eth_signTransaction` or `eth_fillTransaction`.
pub(super) fn to_response(transaction: &Transaction) -> Result<Json, RpcError> {
    let raw = alloy_primitives::Bytes::from(transaction.encoded_2718());
    json(&value!({ "raw": raw, "tx": UnsentTransactionJson(transaction) }))
}

/// Parses the first argument and checks that it can be a transaction.
pub(super) fn read(arguments: &Arguments<'_>) -> Result<CallRequest, RpcError> {
    let request = call_request(arguments.required::<CallArguments>(0)?)?;
    if request.to.is_none() && request.input.is_empty() {
        return Err(RpcError::Execution { reason: "contract creation without any data provided".into() });
    }
    Ok(request)
}

/// Fills in missing fees and a missing gas limit. The fee cap is twice the base fee plus the suggested tip, because the
/// base fee can rise before inclusion.
pub(super) fn complete(api: &Api, mut request: CallRequest) -> Result<CallRequest, RpcError> {
    if request.gas_price.is_none() {
        let tip = match request.max_priority_fee_per_gas {
            Some(tip) => tip,
            None => fees::suggested_tip(api)?.min(request.max_fee_per_gas.unwrap_or(u128::MAX)),
        };
        let base_fee = api.storage().head().header().base_fee_per_gas.map_or(0, u128::from);
        request.max_priority_fee_per_gas = Some(tip);
        request.max_fee_per_gas.get_or_insert(base_fee.saturating_mul(2).saturating_add(tip));
    }
    if request.gas.is_none() {
        request.gas = Some(call::estimate(api, request.clone())?);
    }
    Ok(request)
}

/// Builds the transaction for a complete request, with a zero signature. `nonce` applies unless the request has its
/// own.
pub(super) fn transaction(api: &Api, request: &CallRequest, nonce: u64) -> Result<Transaction, RpcError> {
    let chain_id = api.spec().chain_id();
    let nonce = request.nonce.unwrap_or(nonce);
    let defaults = TransactionDefaults { chain_id, nonce, gas_limit: request.gas.unwrap_or_default() };
    let unsigned = unsigned_transaction(request, &defaults)?;
    let signature = *unsigned.signature();
    Ok(match unsigned.into_typed_transaction() {
        // Add replay protection (EIP-155), as wallets do.
        EthereumTypedTransaction::Legacy(mut legacy) => {
            legacy.chain_id = Some(chain_id);
            Transaction::new_unhashed(legacy.into(), signature)
        }
        other => Transaction::new_unhashed(other, signature),
    })
}
