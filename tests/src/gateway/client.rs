//! A client that deploys and calls contracts from one account.
use crate::{
    harness::{DEV_CHAIN_ID, Fees, Proof, Rpc, parse_quantity, sign},
    journey::{
        abi::ISemantics::{self, Format},
        definition_id, model_call,
    },
};
use alloy_primitives::{Address, B256, Bytes, TxKind, U256};
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolCall;
use eyre::{ContextCompat, bail, ensure};
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(10);
const RECEIPT_MAX: Duration = Duration::from_secs(30);
const GAS: u64 = 8_000_000;

/// An account that sends transactions through one node and tracks its own nonce.
#[derive(Debug)]
pub struct AccountClient {
    /// The connection to the node.
    pub rpc: Rpc,
    /// The domain of the signatures of devices and gateways on the node's chain.
    pub domain: pervade_contracts::SigningDomain,
    key: PrivateKeySigner,
    nonce: u64,
}

impl AccountClient {
    /// Creates a client for the account of `key` on the node at `url`.
    ///
    /// # Errors
    /// Returns an error if the node does not respond.
    pub async fn new(url: &str, key: PrivateKeySigner) -> eyre::Result<Self> {
        let rpc = Rpc::new(url);
        let nonce = rpc.call("eth_getTransactionCount", json!([key.address(), "pending"])).await?;
        Ok(Self { domain: rpc.signing_domain().await?, rpc, key, nonce: parse_quantity(&nonce)?.to() })
    }

    /// Returns the account's address.
    pub fn address(&self) -> Address {
        self.key.address()
    }

    /// Deploys a contract from hex-encoded creation code and ABI-encoded constructor arguments.
    ///
    /// # Errors
    /// Returns an error if the transaction fails.
    pub async fn deploy(&mut self, code: &str, arguments: Vec<u8>, value: U256) -> eyre::Result<Address> {
        let mut code = hex::decode(code.trim())?;
        code.extend(arguments);
        let address = self.key.address().create(self.nonce);
        self.send(TxKind::Create, code.into(), value).await?;
        Ok(address)
    }

    /// Sends a transaction that calls a function, and returns its receipt.
    ///
    /// # Errors
    /// Returns an error if the transaction reverts.
    pub async fn call<C: SolCall>(&mut self, to: Address, call: &C, value: U256) -> eyre::Result<Value> {
        self.send(TxKind::Call(to), call.abi_encode().into(), value).await
    }

    /// Sends a transaction to the Things precompile, and returns its receipt.
    ///
    /// # Errors
    /// Returns an error if the transaction reverts.
    pub async fn things<C: SolCall>(&mut self, call: &C) -> eyre::Result<Value> {
        self.call(THINGS_ADDRESS, call, U256::ZERO).await
    }

    /// Defines a model from a JSON document in the format of `contracts/models`, and returns its ID.
    ///
    /// # Errors
    /// Returns an error if the transaction reverts.
    ///
    /// # Panics
    /// Panics if the document is not a valid model.
    pub async fn define_model(&mut self, document: &str) -> eyre::Result<B256> {
        let define = model_call(document);
        self.call(SEMANTICS_ADDRESS, &define, U256::ZERO).await?;
        Ok(definition_id(&define))
    }

    /// Defines a mapping for a model, and returns its ID.
    ///
    /// # Errors
    /// Returns an error if the transaction reverts.
    pub async fn define_mapping(&mut self, model: B256, format: Format, program: &str) -> eyre::Result<B256> {
        let program = program.as_bytes().to_vec().into();
        let define = ISemantics::defineMappingCall { model, format, program };
        self.call(SEMANTICS_ADDRESS, &define, U256::ZERO).await?;
        Ok(definition_id(&define))
    }

    /// Defines a model and a mapping for JSON payloads, and returns both IDs.
    ///
    /// # Errors
    /// Returns an error if a transaction reverts.
    ///
    /// # Panics
    /// Panics if `model` is not a valid model document.
    pub async fn define(&mut self, model: &str, mapping: &str) -> eyre::Result<(B256, B256)> {
        let model = self.define_model(model).await?;
        Ok((model, self.define_mapping(model, Format::Json, mapping).await?))
    }

    /// Sends one transaction for each call, then waits for all receipts.
    ///
    /// # Errors
    /// Returns an error if a transaction reverts.
    pub async fn call_all<C: SolCall>(&mut self, to: Address, calls: &[C]) -> eyre::Result<()> {
        let mut hashes = Vec::with_capacity(calls.len());
        for call in calls {
            hashes.push(self.submit(TxKind::Call(to), call.abi_encode().into(), U256::ZERO).await?);
        }
        for hash in hashes {
            self.receipt(hash).await?;
        }
        Ok(())
    }

    /// Sends a transaction, and returns its receipt.
    ///
    /// # Errors
    /// Returns an error if the transaction reverts.
    pub async fn send(&mut self, to: TxKind, data: Bytes, value: U256) -> eyre::Result<Value> {
        let hash = self.submit(to, data, value).await?;
        self.receipt(hash).await
    }

    async fn submit(&mut self, to: TxKind, data: Bytes, value: U256) -> eyre::Result<B256> {
        let (hash, raw) = sign(&self.key, DEV_CHAIN_ID, self.nonce, to, value, data, GAS, Fees::default());
        self.nonce += 1;
        self.rpc.call("eth_sendRawTransaction", json!([raw])).await?;
        Ok(hash)
    }

    async fn receipt(&self, hash: B256) -> eyre::Result<Value> {
        let started = Instant::now();
        loop {
            let receipt = self.rpc.call("eth_getTransactionReceipt", json!([hash])).await?;
            if !receipt.is_null() {
                ensure!(receipt["status"] == "0x1", "a transaction reverted: {receipt}");
                return Ok(receipt);
            }
            if started.elapsed() > RECEIPT_MAX {
                bail!("no receipt for {hash} within {RECEIPT_MAX:?}");
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Calls a view function.
    ///
    /// # Errors
    /// Returns an error if the call reverts or its result cannot be decoded.
    pub async fn view<C: SolCall>(&self, to: Address, call: &C) -> eyre::Result<C::Return> {
        let data = Bytes::from(call.abi_encode());
        let result = self.rpc.call("eth_call", json!([{ "to": to, "data": data }, "latest"])).await?;
        let bytes: Bytes = serde_json::from_value(result)?;
        Ok(C::abi_decode_returns(&bytes)?)
    }

    /// Polls a view function until its result satisfies `wanted`, and returns the elapsed time.
    ///
    /// # Errors
    /// Returns an error if the timeout expires.
    pub async fn wait_for<C: SolCall>(
        &self,
        to: Address,
        call: &C,
        time_max: Duration,
        wanted: impl Fn(&C::Return) -> bool,
    ) -> eyre::Result<Duration> {
        let started = Instant::now();
        loop {
            // Errors are retried, because the node may be restarting.
            if let Ok(result) = self.view(to, call).await
                && wanted(&result)
            {
                return Ok(started.elapsed());
            }
            if started.elapsed() > time_max {
                bail!("{} of {to} did not return the expected value within {time_max:?}", C::SIGNATURE);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Returns the balance of an account.
    ///
    /// # Errors
    /// Returns an error if the node does not respond.
    pub async fn balance(&self, account: Address) -> eyre::Result<U256> {
        parse_quantity(&self.rpc.call("eth_getBalance", json!([account, "latest"])).await?)
    }
}

/// Returns the value of a storage slot, verified with `eth_getProof` against the state root of the node's latest block.
///
/// # Errors
/// Returns an error if the proof is invalid.
pub async fn proved_slot(rpc: &Rpc, contract: Address, slot: U256) -> eyre::Result<U256> {
    let block = rpc.call("eth_getBlockByNumber", json!(["latest", false])).await?;
    let root: B256 = block["stateRoot"].as_str().wrap_err("no stateRoot")?.parse()?;
    let slots = [B256::from(slot)];
    let proof = Proof::fetch(rpc, contract, &slots, &block["number"]).await?;
    proof.verify(root, contract, &slots)?;
    Ok(proof.storage_proof.first().wrap_err("no proof of the slot")?.value)
}
