//! Verifies accounts and storage slots against a state root.
use crate::ProofError;
use alloc::vec::Vec;
use alloy_primitives::{Address, B256, Bytes, KECCAK256_EMPTY, U256, keccak256};
use alloy_trie::{EMPTY_ROOT_HASH, Nibbles, TrieAccount, proof::verify_proof};

/// The response of `eth_getProof` (EIP-1186). Its content is accessible only through [`Self::verify`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "camelCase"))]
pub struct AccountProof {
    nonce: U256,
    balance: U256,
    storage_hash: B256,
    code_hash: B256,
    account_proof: Vec<Bytes>,
    storage_proof: Vec<SlotProof>,
}

/// The proof of one storage slot in an [`AccountProof`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Deserialize))]
pub struct SlotProof {
    value: U256,
    proof: Vec<Bytes>,
}

/// A verified account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProvedAccount {
    /// The account's nonce.
    pub nonce: u64,
    /// The account's balance, in wei.
    pub balance: U256,
    /// The Keccak-256 hash of the account's code.
    pub code_hash: B256,
    /// The values of the requested slots, in request order. An unset slot is zero.
    pub slots: Vec<U256>,
}

impl SlotProof {
    /// Creates a proof from the claimed value and the storage trie nodes, starting at the root.
    pub const fn new(value: U256, proof: Vec<Bytes>) -> Self {
        Self { value, proof }
    }
}

impl AccountProof {
    /// Creates a proof from the claimed account and the state trie nodes, starting at the root.
    pub const fn new(account: TrieAccount, account_proof: Vec<Bytes>, storage_proof: Vec<SlotProof>) -> Self {
        let TrieAccount { nonce, balance, storage_root, code_hash, .. } = account;
        let nonce = U256::from_limbs([nonce, 0, 0, 0]);
        Self { nonce, balance, storage_hash: storage_root, code_hash, account_proof, storage_proof }
    }

    /// Verifies the account at `address` and the given slots against the state root of a verified header.
    ///
    /// # Errors
    /// Returns an error if a Merkle proof is invalid or a slot is missing.
    pub fn verify(&self, state_root: B256, address: Address, slots: &[B256]) -> Result<ProvedAccount, ProofError> {
        let nonce = u64::try_from(self.nonce).map_err(|_| ProofError::Account)?;
        let account =
            TrieAccount { nonce, balance: self.balance, storage_root: self.storage_hash, code_hash: self.code_hash };
        let path = Nibbles::unpack(keccak256(address));
        let is_valid = |leaf| verify_proof(state_root, path, leaf, &self.account_proof).is_ok();
        // An account that is proved absent must be empty, including its storage.
        let is_empty = nonce == 0
            && self.balance.is_zero()
            && (self.code_hash == KECCAK256_EMPTY || self.code_hash.is_zero())
            && self.storage_hash == EMPTY_ROOT_HASH;
        if !(is_valid(Some(alloy_rlp::encode(account))) || is_empty && is_valid(None)) {
            return Err(ProofError::Account);
        }
        if self.storage_proof.len() != slots.len() {
            return Err(ProofError::Slots { expected: slots.len(), found: self.storage_proof.len() });
        }
        let slots = slots.iter().zip(&self.storage_proof).map(|(slot, claimed)| {
            let leaf = (!claimed.value.is_zero()).then(|| alloy_rlp::encode(claimed.value));
            let proved = verify_proof(self.storage_hash, Nibbles::unpack(keccak256(slot)), leaf, &claimed.proof);
            proved.map(|()| claimed.value).map_err(|_| ProofError::Slot { slot: *slot })
        });
        let slots = slots.collect::<Result<_, _>>()?;
        Ok(ProvedAccount { nonce, balance: self.balance, code_hash: self.code_hash, slots })
    }
}
