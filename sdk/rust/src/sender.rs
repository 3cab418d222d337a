//! Builds, prices, signs and submits transactions through a node.
use crate::{Account, Call, ClientError, Fees, Key, PricingPolicy, RpcClient, SignedTransaction, rpc::request};
use alloc::{vec, vec::Vec};
use alloy_primitives::{Address, B256, Bytes, U64, U256, keccak256};
use pervade_contracts::limits::TRANSACTION_GAS_MAX;
use serde::Deserialize;
use serde_json::{Value, json};

/// Sends transactions through a node.
///
/// The sender trusts the node's nonces, estimates, fees and receipts. [`crate::ChainClient`] builds on it, and takes fees and
/// receipts from verified blocks instead.
///
/// # Examples
/// ```no_run
/// use alloy_primitives::{Address, B256, Bytes, U256};
/// use pervade_client::{Account, Call, HttpRpcClient, PricingPolicy, Secp256k1Key, TransactionSender};
///
/// # async fn run(secret: B256, recipient: Address) -> Result<(), pervade_client::ClientError> {
/// let client = HttpRpcClient::new("http://127.0.0.1:8545")?;
/// let account = Account::new(Secp256k1Key::new(&secret)?, 1337)?;
/// let sender = TransactionSender::new(&client, PricingPolicy::DEFAULT);
///
/// let transfer = Call { to: recipient.into(), value: U256::from(1), input: Bytes::new(), gas_limit: 21_000 };
/// let transaction = sender.send(&account, &transfer, sender.suggested_fees().await?).await?;
/// println!("sent {}", transaction.hash);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct TransactionSender<'a, C> {
    client: &'a C,
    pricing: PricingPolicy,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct BlockBaseFee {
    base_fee_per_gas: Option<U256>,
}

impl<'a, C: RpcClient> TransactionSender<'a, C> {
    /// Creates a sender that uses the given client and margins.
    pub const fn new(client: &'a C, pricing: PricingPolicy) -> Self {
        Self { client, pricing }
    }

    /// Estimates the gas of a call and returns a gas limit that includes the margins. The call's own limit is ignored.
    ///
    /// `timestamp` overrides the block time, in Unix seconds. Set it if the call depends on the time, because the latest block of
    /// an idle chain can be old.
    ///
    /// # Errors
    /// Returns an error if the request fails or the call reverts.
    pub async fn gas_limit(&self, from: Address, call: &Call, timestamp: Option<u64>) -> Result<u64, ClientError> {
        let mut transaction = json!({ "from": from, "value": call.value, "input": call.input });
        if let (Some(to), Some(fields)) = (call.to.to(), transaction.as_object_mut()) {
            fields.insert("to".into(), json!(to));
        }
        let mut params = vec![transaction];
        if let Some(timestamp) = timestamp {
            params.extend([json!("latest"), json!({}), json!({ "time": U64::from(timestamp) })]);
        }
        let estimate: U64 = request(self.client, "eth_estimateGas", params).await?;
        Ok(self.pricing.gas_limit(estimate.to()).min(TRANSACTION_GAS_MAX))
    }

    /// Returns fees that are based on the node's latest base fee and suggested tip.
    ///
    /// # Errors
    /// Returns an error if a request fails.
    pub async fn suggested_fees(&self) -> Result<Fees, ClientError> {
        let head: BlockBaseFee =
            request(self.client, "eth_getBlockByNumber", vec![json!("latest"), json!(false)]).await?;
        let tip: U256 = request(self.client, "eth_maxPriorityFeePerGas", Vec::new()).await?;
        Ok(self.pricing.fees(head.base_fee_per_gas.unwrap_or_default().saturating_to(), tip.saturating_to()))
    }

    /// Signs a call with the account's next nonce, counting the transactions in the node's pool.
    ///
    /// # Errors
    /// Returns an error if the request fails or the key fails to sign.
    pub async fn sign<K: Key>(
        &self,
        account: &Account<K>,
        call: &Call,
        fees: Fees,
    ) -> Result<SignedTransaction, ClientError> {
        let params = vec![json!(account.address()), json!("pending")];
        let nonce: U64 = request(self.client, "eth_getTransactionCount", params).await?;
        Ok(account.sign(call, nonce.to(), fees)?)
    }

    /// Signs a call and submits it, without waiting for its inclusion.
    ///
    /// # Errors
    /// Returns the errors of [`Self::sign`] and [`Self::submit`].
    pub async fn send<K: Key>(
        &self,
        account: &Account<K>,
        call: &Call,
        fees: Fees,
    ) -> Result<SignedTransaction, ClientError> {
        let signed = self.sign(account, call, fees).await?;
        self.submit(&signed.raw).await?;
        Ok(signed)
    }

    /// Submits a signed transaction. Submitting a transaction that the node already has succeeds.
    ///
    /// # Errors
    /// Returns an error if the request fails or the node rejects the transaction.
    pub async fn submit(&self, raw: &Bytes) -> Result<(), ClientError> {
        let sent = request::<B256>(self.client, "eth_sendRawTransaction", vec![json!(raw)]).await;
        let Err(rejection @ ClientError::Rpc { .. }) = sent else { return sent.map(|_| ()) };
        // If the response to an earlier attempt was lost, the transaction is already in the pool or in a block.
        let known = self.client.call("eth_getTransactionByHash", vec![json!(keccak256(raw))]).await?;
        if known.is_null() { Err(rejection) } else { Ok(()) }
    }

    /// Submits a signed transaction, waits for its inclusion and returns the JSON receipt (EIP-7966).
    ///
    /// The request stays open until the next block, so use a client with a long timeout and without hedging.
    ///
    /// # Errors
    /// Returns an error if the request fails, or if the node rejects the transaction or does not include it in time.
    pub async fn submit_and_wait(&self, raw: &Bytes) -> Result<Value, ClientError> {
        self.client.call("eth_sendRawTransactionSync", vec![json!(raw)]).await
    }
}
