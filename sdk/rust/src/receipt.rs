//! Verifies a transaction's receipt against the header of its block.
use crate::{ProofError, ReceiptProof};
use alloc::vec::Vec;
use alloy_consensus::{Header, ReceiptEnvelope};
use alloy_eips::Decodable2718;
use alloy_primitives::{B256, Bytes, keccak256};
use alloy_trie::{Nibbles, proof::verify_proof};

pub use alloy_primitives::Log;

/// A verified receipt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProvedReceipt {
    /// Whether the transaction succeeded. A failed transaction has no effect except for its fee and nonce.
    pub succeeded: bool,
    /// The logs that the transaction emitted.
    pub logs: Vec<Log>,
}

/// Verifies the receipt of the transaction with the given hash against a verified header.
///
/// # Errors
/// Returns an error if the transaction or the receipt is not at the claimed index of the block.
pub fn verify_receipt(proof: &ReceiptProof, header: &Header, transaction: B256) -> Result<ProvedReceipt, ProofError> {
    let key = Nibbles::unpack(alloy_rlp::encode(proof.transaction_index.to::<u64>()));
    let is_valid = |root, value: &Bytes, nodes| verify_proof(root, key, Some(value.to_vec()), nodes).is_ok();
    if keccak256(&proof.transaction) != transaction
        || !is_valid(header.transactions_root, &proof.transaction, &proof.transaction_proof)
    {
        return Err(ProofError::Transaction);
    }
    if !is_valid(header.receipts_root, &proof.receipt, &proof.proof) {
        return Err(ProofError::Receipt);
    }
    let receipt =
        ReceiptEnvelope::decode_2718(&mut &proof.receipt[..]).map_err(|_| ProofError::Malformed { what: "receipt" })?;
    Ok(ProvedReceipt { succeeded: receipt.status(), logs: receipt.logs().to_vec() })
}
