//! Computes a block's trie roots and logs bloom in parallel, encoding each item only once.
use alloy_consensus::{EMPTY_ROOT_HASH, Eip2718EncodableReceipt, TxReceipt};
use alloy_eips::{Encodable2718, eip4895::Withdrawal};
use alloy_primitives::{B256, Bloom};
use alloy_trie::root::{ordered_trie_root, ordered_trie_root_encoded, ordered_trie_root_with_encoder};
use pervade_storage::{Receipt, Transaction};
use rayon::prelude::*;

/// The minimum number of items that one parallel task encodes.
const ITEMS_PER_TASK: usize = 256;
/// The minimum number of items for which roots are computed on another thread.
const PARALLEL_ITEMS_MIN: usize = 64;

/// Runs the `state` and `roots` computations, in parallel if the block has enough receipts and logs. For a small block,
/// waking another thread takes longer than computing the roots.
pub(crate) fn join_state_and_roots<S: Send, R: Send>(
    receipts: &[Receipt],
    state: impl FnOnce() -> S + Send,
    roots: impl FnOnce() -> R + Send,
) -> (S, R) {
    // A batch of messages is one receipt with hundreds of logs.
    let items: usize = receipts.iter().map(|receipt| receipt.logs.len().max(1)).sum();
    if items < PARALLEL_ITEMS_MIN { (state(), roots()) } else { rayon::join(state, roots) }
}

/// Returns the root of the transactions trie.
pub(crate) fn transactions_root(transactions: &[Transaction]) -> B256 {
    if transactions.is_empty() {
        return EMPTY_ROOT_HASH;
    }
    let encoded: Vec<Vec<u8>> =
        transactions.par_iter().with_min_len(ITEMS_PER_TASK).map(Encodable2718::encoded_2718).collect();
    ordered_trie_root_encoded(&encoded)
}

/// Returns the root of the receipts trie and the bloom filter of all logs.
pub(crate) fn receipts_root(receipts: &[Receipt]) -> (B256, Bloom) {
    if receipts.is_empty() {
        return (EMPTY_ROOT_HASH, Bloom::ZERO);
    }
    let with_blooms: Vec<(&Receipt, Bloom)> =
        receipts.par_iter().with_min_len(ITEMS_PER_TASK).map(|receipt| (receipt, receipt.bloom())).collect();
    let mut bloom = Bloom::ZERO;
    for (receipt, receipt_bloom) in &with_blooms {
        if !receipt.logs.is_empty() {
            bloom.accrue_bloom(receipt_bloom);
        }
    }

    // All receipts pass through one buffer. Fresh memory for each would cost more than encoding them.
    let root = ordered_trie_root_with_encoder(&with_blooms, |(receipt, bloom), buffer| {
        buffer.reserve(receipt.eip2718_encoded_length_with_bloom(bloom));
        receipt.eip2718_encode_with_bloom(bloom, buffer);
    });
    (root, bloom)
}

/// Returns the root of the withdrawals trie (EIP-4895).
pub(crate) fn withdrawals_root(withdrawals: &[Withdrawal]) -> B256 {
    ordered_trie_root(withdrawals)
}
