//! Recovers the senders of transactions.
use crate::BlockError;
use alloy_consensus::transaction::SignerRecoverable;
use alloy_primitives::Address;
use pervade_storage::{Block, RecoveredBlock, Transaction};
use rayon::prelude::*;

/// The minimum number of recoveries per parallel task. Each takes tens of microseconds.
const TRANSACTIONS_PER_TASK: usize = 8;
/// The minimum number of transactions for which the thread pool is woken. The senders of a new block are usually known,
/// and looking up a few dozen takes less time than that.
const PARALLEL_TRANSACTIONS_MIN: usize = 64;

/// A lookup of senders that are already known, for example from the pool. If it returns `None`, the sender is recovered
/// from the signature.
pub type KnownSenders<'a> = &'a (dyn Fn(&Transaction) -> Option<Address> + Sync);

/// Returns the senders of the transactions, recovering in parallel those that `known` does not provide.
///
/// Signatures with a high `s` value (EIP-2) are accepted here. [`crate::validate_block`] rejects them from Homestead
/// on.
///
/// # Errors
/// Returns [`BlockError::Transaction`] for a transaction with an invalid signature.
pub fn recover_senders(transactions: &[Transaction], known: KnownSenders<'_>) -> Result<Vec<Address>, BlockError> {
    let recover = |(index, transaction): (usize, &Transaction)| {
        known(transaction).map_or_else(
            || {
                transaction.recover_signer_unchecked().map_err(|_| BlockError::Transaction {
                    index,
                    reason: "failed to recover the sender from the signature".into(),
                })
            },
            Ok,
        )
    };
    if transactions.len() < PARALLEL_TRANSACTIONS_MIN {
        return transactions.iter().enumerate().map(recover).collect();
    }
    transactions.par_iter().enumerate().with_min_len(TRANSACTIONS_PER_TASK).map(recover).collect()
}

/// Computes the hash of a block and recovers its senders.
///
/// # Errors
/// Returns the errors of [`recover_senders`].
pub fn recover_block(block: Block, known: KnownSenders<'_>) -> Result<RecoveredBlock, BlockError> {
    let senders = recover_senders(&block.body.transactions, known)?;
    Ok(RecoveredBlock { hash: block.header.hash_slow(), block, senders })
}
