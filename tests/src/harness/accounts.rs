//! The ten development accounts, and helpers that sign transactions.
use alloy_consensus::{SignableTransaction, TxEip1559, TxEnvelope};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, B256, Bytes, TxKind, U256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use pervade_node::dev::mnemonic_accounts;
use std::sync::LazyLock;

/// The chain ID of `pervade node --dev`.
pub const DEV_CHAIN_ID: u64 = 1337;
static DEV_ACCOUNTS: LazyLock<Vec<PrivateKeySigner>> =
    LazyLock::new(|| mnemonic_accounts(10).expect("the mnemonic is a constant"));

/// The fees that a transaction offers, in wei per gas.
#[derive(Debug, Clone, Copy)]
pub struct Fees {
    /// The maximum of the base fee plus the priority fee.
    pub max_fee: u128,
    /// The priority fee.
    pub tip: u128,
}

impl Default for Fees {
    /// Returns fees that are far above the base fee of a development chain.
    fn default() -> Self {
        Self { max_fee: 100_000_000_000, tip: 1_000_000_000 }
    }
}

/// Returns the development account with the given index.
///
/// # Panics
/// Panics if `index` is greater than 9.
pub fn dev_account(index: u32) -> PrivateKeySigner {
    DEV_ACCOUNTS[index as usize].clone()
}

/// Returns all ten development accounts.
pub fn dev_accounts() -> Vec<PrivateKeySigner> {
    DEV_ACCOUNTS.clone()
}

/// Signs an ether transfer. Returns the transaction's hash and its EIP-2718 encoding.
pub fn sign_transfer(
    signer: &PrivateKeySigner,
    chain_id: u64,
    nonce: u64,
    to: Address,
    value: U256,
    fees: Fees,
) -> (B256, Bytes) {
    sign(signer, chain_id, nonce, TxKind::Call(to), value, Bytes::new(), 21_000, fees)
}

/// Signs a contract call.
pub fn sign_call(
    signer: &PrivateKeySigner,
    chain_id: u64,
    nonce: u64,
    to: Address,
    input: Bytes,
    gas: u64,
    fees: Fees,
) -> (B256, Bytes) {
    sign(signer, chain_id, nonce, TxKind::Call(to), U256::ZERO, input, gas, fees)
}

/// Signs a contract deployment. The contract's address is `signer.address().create(nonce)`.
pub fn sign_deploy(
    signer: &PrivateKeySigner,
    chain_id: u64,
    nonce: u64,
    code: Bytes,
    gas: u64,
    fees: Fees,
) -> (B256, Bytes) {
    sign(signer, chain_id, nonce, TxKind::Create, U256::ZERO, code, gas, fees)
}

/// Signs an arbitrary EIP-1559 transaction.
#[expect(clippy::too_many_arguments, reason = "the fields of a transaction")]
pub fn sign(
    signer: &PrivateKeySigner,
    chain_id: u64,
    nonce: u64,
    to: TxKind,
    value: U256,
    input: Bytes,
    gas_limit: u64,
    fees: Fees,
) -> (B256, Bytes) {
    let transaction = TxEip1559 {
        chain_id,
        nonce,
        gas_limit,
        max_fee_per_gas: fees.max_fee,
        max_priority_fee_per_gas: fees.tip,
        to,
        value,
        input,
        ..Default::default()
    };
    let signature = signer.sign_hash_sync(&transaction.signature_hash()).expect("a local key signs any hash");
    let signed = TxEnvelope::from(transaction.into_signed(signature));
    (*signed.tx_hash(), signed.encoded_2718().into())
}
