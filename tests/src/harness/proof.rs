//! Fetches account and storage proofs and verifies them against a state root.
use super::Rpc;
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_trie::{Nibbles, TrieAccount, proof::verify_proof};
use eyre::{WrapErr, ensure};
use serde::Deserialize;
use serde_json::{Value, json};

/// The response of `eth_getProof` (EIP-1186). It is untrusted until [`Self::verify`] succeeds.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Proof {
    /// The account's nonce.
    pub nonce: U256,
    /// The account's balance, in wei.
    pub balance: U256,
    storage_hash: B256,
    code_hash: B256,
    account_proof: Vec<Bytes>,
    /// The storage proofs, in the order in which the slots were requested.
    pub storage_proof: Vec<SlotProof>,
}

/// The proof of one storage slot in a [`Proof`].
#[derive(Debug, Deserialize)]
pub struct SlotProof {
    /// The slot's value, which is zero for an empty slot.
    pub value: U256,
    proof: Vec<Bytes>,
}

impl Proof {
    /// Fetches the proof of an account and some of its slots. `block` is a block number or tag.
    ///
    /// # Errors
    /// Returns an error if the call fails or the response is malformed.
    pub async fn fetch(rpc: &Rpc, address: Address, slots: &[B256], block: &Value) -> eyre::Result<Self> {
        let response = rpc.call("eth_getProof", json!([address, slots, block])).await?;
        serde_json::from_value(response).wrap_err("eth_getProof")
    }

    /// Verifies the account and all requested slots against a state root.
    ///
    /// # Errors
    /// Returns an error if a Merkle proof is invalid or a slot is missing.
    pub fn verify(&self, root: B256, address: Address, slots: &[B256]) -> eyre::Result<()> {
        let account = TrieAccount {
            nonce: self.nonce.saturating_to(),
            balance: self.balance,
            storage_root: self.storage_hash,
            code_hash: self.code_hash,
        };
        let untouched = self.nonce.is_zero() && self.balance.is_zero() && self.code_hash == keccak256([]);
        let leaf = (!untouched).then(|| alloy_rlp::encode(account));
        verify_proof(root, Nibbles::unpack(keccak256(address)), leaf, &self.account_proof)?;
        ensure!(self.storage_proof.len() == slots.len(), "{} of {} slots", self.storage_proof.len(), slots.len());
        for (slot, proven) in slots.iter().zip(&self.storage_proof) {
            let leaf = (!proven.value.is_zero()).then(|| alloy_rlp::encode(proven.value));
            verify_proof(self.storage_hash, Nibbles::unpack(keccak256(slot)), leaf, &proven.proof)?;
        }
        Ok(())
    }
}
