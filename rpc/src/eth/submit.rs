//! Submits transactions with `eth_sendRawTransaction` and `eth_sendRawTransactionSync` (EIP-7966), which also waits for
//! the receipt.
//!
//! `eth_sendRawTransaction` is the node's hottest method. It only decodes the hex and passes the bytes to the pool,
//! which returns once the transaction is on disk. The calls of a batch run concurrently and share one journal write.
use super::receipts::wait_for_receipt;
use crate::{
    RpcError,
    api::{Api, Cost, Json, Module, asynchronous, json},
    limits::RpcLimits,
    params::{Arguments, Data, Number64},
};
use alloy_primitives::{B256, Bytes, U256};
use alloy_rlp::Header;
use jsonrpsee::{server::RegisterMethodError, types::Params};
use serde::Deserialize;
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

pub(super) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    asynchronous(module, "eth_sendRawTransaction", 1, Cost::Light, |params, api, _| async move {
        let encoded = encoded(&api, &params, 1)?;
        json(&submit(&api, encoded).await?)
    })?;
    asynchronous(module, "eth_sendRawTransactionSync", 2, Cost::Waits, |params, api, _| async move {
        let encoded = encoded(&api, &params, 2)?;
        let wait = wait_time(&Arguments::new(&params, 2)?, &api.limits)?;
        submit_and_wait(api, encoded, wait).await
    })
}

/// Adds a transaction to the pool and, once it is durable, broadcasts it.
pub(super) async fn submit(api: &Api, encoded: Bytes) -> Result<B256, RpcError> {
    if let Some(reason) = api.spec().other_client_advice() {
        return Err(RpcError::InvalidParams { reason });
    }
    let Some(cluster) = &api.context.cluster else { return Ok(api.pool().submit(encoded).await?) };
    let hash = api.pool().submit(encoded.clone()).await?;
    cluster.publish(hash, encoded);
    Ok(hash)
}

/// Parses the first argument as an encoded transaction, and checks it against the fee cap.
fn encoded(api: &Api, params: &Params<'_>, arguments_max: usize) -> Result<Bytes, RpcError> {
    // The fast path parses in one pass. The fallback produces a precise error.
    let Data(encoded) = match params.parse::<(Data,)>() {
        Ok((data,)) => data,
        Err(_) => Arguments::new(params, arguments_max)?.required(0)?,
    };
    let cap = api.limits.transaction_fee_max;
    if !cap.is_zero()
        && let Some(fee) = fee_max(&encoded)
        && fee > cap
    {
        return Err(RpcError::FeeCap { fee, cap });
    }
    Ok(encoded)
}

/// Returns an encoded transaction's gas limit times its price, without decoding the other fields. Returns `None` for
/// invalid input, which the pool then rejects.
fn fee_max(encoded: &[u8]) -> Option<U256> {
    let (first, typed) = encoded.split_first()?;
    // The price follows the nonce (legacy), the chain ID and nonce (type 1), or the chain ID, nonce and tip (types 2 to
    // 4).
    let (mut fields, skipped) = match first {
        0x01 => (typed, 2),
        0x02..=0x04 => (typed, 3),
        _ => (encoded, 1),
    };
    fields = Header::decode_bytes(&mut fields, true).ok()?;
    if *first == 0x03 && fields.first().is_some_and(|byte| *byte >= 0xc0) {
        // A blob transaction with a sidecar nests the transaction in another list.
        fields = Header::decode_bytes(&mut fields, true).ok()?;
    }
    for _ in 0..skipped {
        Header::decode_bytes(&mut fields, false).ok()?;
    }
    let mut number = || U256::try_from_be_slice(Header::decode_bytes(&mut fields, false).ok()?);
    number()?.checked_mul(number()?).or(Some(U256::MAX))
}

/// A timeout in milliseconds, as a number or as a quantity.
#[derive(Deserialize)]
#[serde(untagged)]
enum Milliseconds {
    Plain(u64),
    Quantity(Number64),
}

fn wait_time(arguments: &Arguments<'_>, limits: &RpcLimits) -> Result<Duration, RpcError> {
    let wait = match arguments.optional(1)? {
        None | Some(Milliseconds::Plain(0) | Milliseconds::Quantity(Number64(0))) => limits.sync_time_default,
        Some(Milliseconds::Plain(ms) | Milliseconds::Quantity(Number64(ms))) => Duration::from_millis(ms),
    };
    Ok(wait.min(limits.sync_time_max))
}

async fn submit_and_wait(api: Arc<Api>, encoded: Bytes, wait: Duration) -> Result<Json, RpcError> {
    // Subscribe before the transaction can be included.
    let heads = api.context.heads.subscribe();
    let started = Instant::now();
    let hash = submit(&api, encoded).await?;
    wait_for_receipt(&api, &hash, heads, started + wait).await?.ok_or_else(|| timed_out(hash, started))
}

fn timed_out(hash: B256, started: Instant) -> RpcError {
    RpcError::SyncTimeout { hash, waited_ms: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_consensus::{SignableTransaction, TxEip1559, TxEip2930, TxEip4844, TxEip7702, TxLegacy};
    use alloy_eips::Encodable2718;
    use alloy_primitives::Signature;
    use pervade_storage::Transaction;
    use proptest::prelude::*;

    fn encode(transaction: impl Into<Transaction>) -> Vec<u8> {
        transaction.into().encoded_2718()
    }

    #[test]
    fn reads_maximum_fee_of_every_transaction_type() {
        let sig = Signature::new(U256::from(1), U256::from(2), false);
        let gas_limit = 21_000;
        let price = 7_000_000_000u128;
        let legacy = TxLegacy { gas_limit, gas_price: price, nonce: 300, ..Default::default() };
        let with_list = TxEip2930 { gas_limit, gas_price: price, chain_id: 1337, ..Default::default() };
        let dynamic = TxEip1559 { gas_limit, max_fee_per_gas: price, chain_id: 1, ..Default::default() };
        let blob = TxEip4844 { gas_limit, max_fee_per_gas: price, ..Default::default() };
        let set_code = TxEip7702 { gas_limit, max_fee_per_gas: price, ..Default::default() };
        for encoded in [
            encode(legacy.into_signed(sig)),
            encode(with_list.into_signed(sig)),
            encode(dynamic.into_signed(sig)),
            encode(blob.into_signed(sig)),
            encode(set_code.into_signed(sig)),
        ] {
            assert_eq!(fee_max(&encoded), Some(U256::from(21_000u64) * U256::from(price)));
        }
    }

    #[test]
    fn sync_timeout_has_default_and_maximum() {
        let limits = RpcLimits::default();
        let wait = |params| wait_time(&Arguments::new(&Params::new(Some(params)), 2).unwrap(), &limits);
        assert_eq!(wait("[\"0x\"]").unwrap(), limits.sync_time_default);
        assert_eq!(wait("[\"0x\",5]").unwrap(), Duration::from_millis(5));
        assert_eq!(wait("[\"0x\",\"0x10\"]").unwrap(), Duration::from_millis(16));
        assert_eq!(wait("[\"0x\",60000]").unwrap(), limits.sync_time_max);
        assert_eq!(wait("[\"0x\",60001]").unwrap(), limits.sync_time_max);
        assert!(wait("[\"0x\",-1]").is_err());
    }

    proptest! {
        #[test]
        fn fee_parser_does_not_panic_on_arbitrary_input(bytes: Vec<u8>) {
            let _ = fee_max(&bytes);
        }
    }
}
