use super::*;
use crate::NodeRpc;
use alloy_primitives::U64;
use pervade_rpc_types::{HoldReason, TypedDataDomain};
use serde_json::{
    Value, json,
    value::{RawValue, to_raw_value},
};
use std::sync::Arc;

/// A node that accepts every transaction and includes none.
struct IdleNode;

#[async_trait::async_trait]
impl NodeRpc for IdleNode {
    async fn call(&self, method: &'static str, _: Value) -> Result<Box<RawValue>, GatewayError> {
        let response = match method {
            "pervade_signingDomain" => {
                json!(TypedDataDomain { chain_id: 1, ..Default::default() })
            }
            "eth_sendRawTransaction" => json!(B256::ZERO),
            "eth_maxPriorityFeePerGas" => json!("0x5"),
            _ => json!("0x0"),
        };
        Ok(to_raw_value(&response).unwrap())
    }

    async fn wait_for_activity(&self) {}
}

fn head(number: u64, base_fee: u64) -> ChainHead {
    ChainHead {
        number: U64::from(number),
        timestamp: U64::ZERO,
        base_fee_per_gas: Some(U256::from(base_fee)),
        nonce: Default::default(),
    }
}

/// Returns a sender with two pending transactions of a million gas at a base fee of 10 wei.
async fn pending(balance: u64) -> (Chain, Transactions<()>) {
    let chain = Chain::open(Arc::new(IdleNode)).await.unwrap();
    let key = PrivateKeySigner::from_bytes(&B256::repeat_byte(7)).unwrap();
    let mut transactions = Transactions::open(&chain, &head(0, 10), key, FeeSettings::default()).await.unwrap();
    transactions.set_balance(U256::from(balance));
    for _ in 0..2 {
        transactions.send(&chain, &head(0, 10), Call::things(Bytes::new(), Some(1_000_000)), ()).await.unwrap();
    }
    (chain, transactions)
}

/// Returns the gas limit, maximum fee and tip of each pending transaction.
fn offers(transactions: &Transactions<()>) -> Vec<(u64, u128, u128)> {
    let sent = transactions.in_flight.values();
    sent.map(|sent| (sent.call.gas_limit, sent.fees.max_fee_per_gas, sent.fees.max_priority_fee_per_gas)).collect()
}

#[tokio::test]
async fn replaces_all_transactions_that_are_priced_out() {
    let (chain, mut transactions) = pending(u64::MAX).await;
    for (base_fee, offer, replacements) in [(40, (1_000_000, 40, 0), 0), (41, (1_000_000, 165, 1), 2)] {
        transactions.advance(&chain, &head(1, base_fee), 0).await.unwrap();
        assert_eq!((offers(&transactions), transactions.take_replacements().len()), (vec![offer; 2], replacements));
    }
}

#[tokio::test]
async fn cancels_transaction_whose_replacement_is_unaffordable() {
    let (chain, mut transactions) = pending(80_000_000).await;
    assert_eq!(transactions.constraint(&head(1, 100)).unwrap().reason, HoldReason::Funds);
    transactions.advance(&chain, &head(1, 100), 0).await.unwrap();
    assert_eq!((offers(&transactions), transactions.count(|()| true)), (vec![(TRANSFER_GAS, 401, 1); 2], 2));
}

#[tokio::test]
async fn outbids_others_only_if_blocks_pass_the_transaction_over() {
    let (chain, mut transactions) = pending(u64::MAX).await;
    transactions.stall = Some(Stall { since: Instant::now().checked_sub(REPLACE_AFTER).unwrap(), block: 0 });
    for (block, first) in [(REPLACE_AFTER_BLOCKS - 1, (1_000_000, 40, 0)), (REPLACE_AFTER_BLOCKS, (1_000_000, 80, 5))] {
        transactions.advance(&chain, &head(block, 10), 0).await.unwrap();
        assert_eq!(offers(&transactions), [first, (1_000_000, 40, 0)]);
    }
}
