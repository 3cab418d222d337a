//! The account with which commands send transactions through a node.
use crate::{
    CliError,
    remote::{Remote, RemoteArgs, describe_error},
};
use alloy_primitives::{Address, Bytes, TxKind, U64, U256};
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolCall;
use clap::Args;
use pervade_chainspec::params::{DEV_CHAIN_ID, THINGS_ADDRESS};
use pervade_client::{Call, ClientError, PricingPolicy, Secp256k1Key, TransactionSender};
use pervade_contracts::limits::TRANSACTION_GAS_MAX;
use pervade_node::{dev::mnemonic_accounts, keys};
use serde_json::{Value, json};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// The maximum time to wait for a transaction to be included.
const BLOCK_TIME_MAX: Duration = Duration::from_secs(90);
/// The maximum number of times that a transaction is sent if it fails in its block.
const ATTEMPTS_MAX: usize = 3;
/// Twice the base fee, and 20% more gas than estimated.
const PRICING: PricingPolicy = PricingPolicy { gas_margin_divisor: 5, ..PricingPolicy::DEFAULT };

/// The node to connect to and the account to send from.
#[derive(Debug, Clone, Args)]
pub struct AccountArgs {
    /// The node.
    #[command(flatten)]
    pub remote: RemoteArgs,
    /// Keystore of the sending account. A development chain defaults to its first funded account, or to its validator
    /// for votes
    #[arg(long, env = "PERVADE_KEY", value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// File whose first line is the keystore password. If unset, prompt for it
    #[arg(long, env = "PERVADE_PASSWORD", value_name = "FILE")]
    pub password: Option<PathBuf>,
}

/// Opens a keystore. Those that `pervade devnet` writes have no password.
pub(crate) fn open_keystore(file: &Path, password: Option<&Path>, chain_id: u64) -> Result<PrivateKeySigner, CliError> {
    if chain_id == DEV_CHAIN_ID
        && let Ok(key) = keys::read_keystore(file, "")
    {
        return Ok(key);
    }
    Ok(keys::unlock_keystore(file, password)?)
}

/// Opens a keystore. Without one, returns the first funded account of a development chain, and `None` on any other.
pub(crate) fn open_or_default(
    file: Option<&Path>,
    password: Option<&Path>,
    chain_id: u64,
) -> Result<Option<PrivateKeySigner>, CliError> {
    match file {
        Some(file) => open_keystore(file, password, chain_id).map(Some),
        None if chain_id == DEV_CHAIN_ID => Ok(mnemonic_accounts(1)?.pop()),
        None => Ok(None),
    }
}

/// A signing account with a connection to a node.
#[derive(Debug)]
pub struct Account {
    /// The node through which the account sends.
    pub node: Remote,
    signer: pervade_client::Account<Secp256k1Key>,
}

impl Account {
    /// Fetches the chain ID from the node and opens the keystore.
    ///
    /// # Errors
    /// Returns an error if the request fails, if the keystore cannot be opened, or if `--key` is missing outside a
    /// development chain.
    pub async fn open(args: &AccountArgs) -> Result<Self, CliError> {
        let node = Remote::new(&args.remote.rpc);
        let chain_id: u64 = node.call::<U64>("eth_chainId", json!([])).await?.to();
        let Some(key) = open_or_default(args.key.as_deref(), args.password.as_deref(), chain_id)? else {
            let reason =
                "is missing; pass the keystore of the sending account (create one with `pervade keys new`)".into();
            return Err(CliError::Setting { setting: "key", reason });
        };
        Self::new(node, &key, chain_id)
    }

    /// Creates an account from a key that is already loaded.
    ///
    /// # Errors
    /// Returns an error if the request for the chain ID fails.
    pub async fn with_key(node: Remote, key: PrivateKeySigner) -> Result<Self, CliError> {
        let chain_id = node.call::<U64>("eth_chainId", json!([])).await?.to();
        Self::new(node, &key, chain_id)
    }

    /// Returns the account's address.
    pub fn address(&self) -> Address {
        self.signer.address()
    }

    /// Returns the nonce with which the account has deployed a contract, if it has.
    ///
    /// # Errors
    /// Returns an error if the node cannot be reached.
    pub async fn deployment_nonce(&self, contract: Address) -> Result<Option<u64>, CliError> {
        let address = self.address();
        let count: U64 = self.node.call("eth_getTransactionCount", json!([address, "latest"])).await?;
        Ok((0..count.to()).find(|nonce| address.create(*nonce) == contract))
    }

    /// Calls a contract function from this account at the latest block, without sending a transaction.
    ///
    /// # Errors
    /// Returns an error if the request fails or the call reverts.
    pub async fn view<C: SolCall>(&self, to: Address, call: &C) -> Result<C::Return, CliError> {
        self.node.view(Some(self.address()), to, call).await
    }

    /// Calls a contract function in a transaction and waits for its inclusion. The return value comes from a dry run
    /// before sending.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::transact`].
    pub async fn send<C: SolCall>(&self, to: Address, call: &C) -> Result<C::Return, CliError> {
        let returned = self.view(to, call).await?;
        self.transact(to, U256::ZERO, call.abi_encode().into()).await?;
        Ok(returned)
    }

    /// Makes independent calls with a transaction each, and waits for all of them at once.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::transact`]. Some of the other calls may then have taken effect.
    pub async fn send_all<C: SolCall>(&self, to: Address, calls: &[C]) -> Result<(), CliError> {
        let Some((last, others)) = calls.split_last() else { return Ok(()) };
        let failed = |error: ClientError| self.node.error(describe_error(&error, to == THINGS_ADDRESS));
        let client = self.node.client(BLOCK_TIME_MAX)?;
        let sender = TransactionSender::new(&client, PRICING);
        let fees = sender.suggested_fees().await.map_err(failed)?;
        let time = self.node.now().await?;
        let mut hashes = Vec::new();
        for call in others {
            let mut call = Call::function(to, call, 0);
            call.gas_limit = sender.gas_limit(self.address(), &call, Some(time)).await.map_err(failed)?;
            hashes.push(sender.send(&self.signer, &call, fees).await.map_err(failed)?.hash);
        }
        // The last transaction has the highest nonce, so its inclusion implies that of the others.
        self.send(to, last).await?;
        for (call, hash) in others.iter().zip(hashes) {
            if self.node.call::<Value>("eth_getTransactionReceipt", json!([hash])).await?["status"] != "0x1" {
                self.send(to, call).await?;
            }
        }
        Ok(())
    }

    /// Sends a transaction, waits for its inclusion and returns its JSON receipt.
    ///
    /// # Errors
    /// Returns an error if the transaction reverts, cannot be paid for or is not included in time.
    pub async fn transact(&self, to: Address, value: U256, input: Bytes) -> Result<Value, CliError> {
        self.submit(TxKind::Call(to), value, input).await
    }

    /// Deploys a contract from its creation code, and returns its address.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::transact`].
    pub async fn deploy(&self, code: Bytes) -> Result<Address, CliError> {
        self.deploy_with_value(code, U256::ZERO).await
    }

    /// Like [`Self::deploy`], but sends `value` wei to the constructor.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::transact`].
    pub async fn deploy_with_value(&self, code: Bytes, value: U256) -> Result<Address, CliError> {
        let receipt = self.submit(TxKind::Create, value, code).await?;
        let address = receipt["contractAddress"].as_str().and_then(|address| address.parse::<Address>().ok());
        address
            .ok_or_else(|| self.node.error(format!("transaction {} created no contract", receipt["transactionHash"])))
    }

    /// The state can change between the estimate and the block. A transaction that fails there has no effect, so it is
    /// estimated again: that yields either the reason for the revert, or the gas for another attempt.
    pub(crate) async fn submit(&self, to: TxKind, value: U256, input: Bytes) -> Result<Value, CliError> {
        let failed = |error: ClientError| self.node.error(describe_error(&error, to == TxKind::Call(THINGS_ADDRESS)));
        let client = self.node.client(BLOCK_TIME_MAX)?;
        let sender = TransactionSender::new(&client, PRICING);
        let mut call = Call { to, value, input, gas_limit: 0 };
        let mut receipt = Value::Null;
        for _ in 0..ATTEMPTS_MAX {
            let time = self.node.now().await?;
            let estimate = sender.gas_limit(self.address(), &call, Some(time)).await.map_err(failed)?;
            // The state may have changed back, so another attempt gets more gas in any case.
            call.gas_limit = estimate.max(call.gas_limit * 2).min(TRANSACTION_GAS_MAX);
            let fees = sender.suggested_fees().await.map_err(failed)?;
            let signed = sender.sign(&self.signer, &call, fees).await.map_err(failed)?;
            receipt = sender.submit_and_wait(&signed.raw).await.map_err(failed)?;
            match receipt["status"].as_str() {
                Some("0x1") => return Ok(receipt),
                Some("0x0") => {}
                _ => return Err(self.node.error(format!("the receipt of {} has no status", signed.hash))),
            }
        }
        Err(self.node.error(format!(
            "the transaction passed its dry run but reverted {ATTEMPTS_MAX} times; pass {} to debug_traceTransaction",
            receipt["transactionHash"]
        )))
    }

    /// Returns the SDK account, for callers that sign many transactions and manage the nonces themselves.
    pub const fn signer(&self) -> &pervade_client::Account<Secp256k1Key> {
        &self.signer
    }

    fn new(node: Remote, key: &PrivateKeySigner, chain_id: u64) -> Result<Self, CliError> {
        let signer = pervade_client::Account::new(Secp256k1Key::new(&key.to_bytes())?, chain_id)?;
        Ok(Self { node, signer })
    }
}
