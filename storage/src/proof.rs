//! Merkle proofs.
use crate::Account;
use alloy_primitives::{Address, Bytes, U256};

/// A Merkle proof of an account and some of its slots (EIP-1186). Each proof lists RLP nodes from the root down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccountProof {
    /// The address of the account.
    pub address: Address,
    /// The account, or `None` if this is a proof of absence.
    pub account: Option<Account>,
    /// The proof nodes in the state trie.
    pub nodes: Vec<Bytes>,
    /// The key, value and storage trie proof of each slot, in the requested order.
    pub slots: Vec<(U256, U256, Vec<Bytes>)>,
}
