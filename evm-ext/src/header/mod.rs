//! Block validation without execution: the header against its parent, and the body against the header.
mod difficulty;
mod governed;
mod ommers;
mod rules;
#[cfg(test)]
mod tests;

pub(crate) use governed::{GovernedFields, check_governed, governed};

use crate::{BlockError, admission::check_transaction_form, roots};
use alloy_consensus::{Header, Transaction as _, proofs::calculate_ommers_root};
use alloy_hardforks::EthereumHardforks;
use alloy_primitives::U256;
use alloy_rlp::Encodable;
use pervade_chainspec::{BlockForks, ChainSpec};
use pervade_storage::{RecoveredBlock, Storage};

/// The maximum size of an RLP-encoded block (EIP-7934: 10 MiB minus 2 MiB for the consensus layer).
pub(crate) const BLOCK_RLP_BYTES_MAX: usize = 8 << 20;

/// Validates a block's header and body against Ethereum's rules, except for the seal, and against Pervade's rules on a
/// Pervade chain. `storage` is only used to look up the ancestors of ommers.
///
/// # Errors
/// Returns [`BlockError::Invalid`] if a field violates a rule, and [`BlockError::Transaction`] if the fork does not
/// support a transaction.
pub fn validate_block(
    spec: &ChainSpec,
    parent: &Header,
    parent_total_difficulty: U256,
    block: &RecoveredBlock,
    storage: &Storage,
) -> Result<(), BlockError> {
    let header = block.header();
    let merged = is_merged_after(spec, parent_total_difficulty);
    rules::check_child(spec, parent, header, merged)?;
    let forks = spec.forks_of(header, merged);
    check_body(spec, block, &forks)?;
    if merged && !block.block.body.ommers.is_empty() {
        return invalid("ommers", "must be empty after the merge".into());
    }
    ommers::check_ommers(spec, block, storage)
}

/// Returns whether post-merge rules apply to a block whose parent has this total difficulty (EIP-3675). They always do
/// on a Pervade chain.
pub fn is_merged_after(spec: &ChainSpec, parent_total_difficulty: U256) -> bool {
    spec.pervade().is_some() || spec.terminal_total_difficulty().is_some_and(|ttd| parent_total_difficulty >= ttd)
}

fn check_body(spec: &ChainSpec, block: &RecoveredBlock, forks: &BlockForks<'_>) -> Result<(), BlockError> {
    let header = block.header();
    let body = &block.block.body;
    for (index, transaction) in body.transactions.iter().enumerate() {
        check_transaction_form(spec, transaction, forks)
            .map_err(|reason| BlockError::Transaction { index, reason: reason.to_string() })?;
    }
    if calculate_ommers_root(&body.ommers) != header.ommers_hash {
        return invalid("sha3Uncles", "is not the hash of the block's ommers".into());
    }
    if roots::transactions_root(&body.transactions) != header.transactions_root {
        return invalid("transactionsRoot", "is not the root of the block's transactions".into());
    }
    let withdrawals_root = body.withdrawals.as_ref().map(|withdrawals| roots::withdrawals_root(withdrawals));
    if withdrawals_root != header.withdrawals_root {
        return invalid("withdrawalsRoot", "is not the root of the block's withdrawals".into());
    }
    if let Some(stated) = header.blob_gas_used {
        let blob_gas = body.transactions.iter().filter_map(|transaction| transaction.blob_gas_used());
        let used = blob_gas.fold(0u64, u64::saturating_add);
        if used != stated {
            return invalid("blobGasUsed", format!("is {stated}, but the transactions use {used}"));
        }
    }
    if forks.merged && forks.is_osaka_active_at_timestamp(forks.timestamp) {
        let bytes = block.block.length();
        if bytes > BLOCK_RLP_BYTES_MAX {
            return invalid("size", format!("{bytes} RLP bytes exceed the limit of {BLOCK_RLP_BYTES_MAX}"));
        }
    }
    Ok(())
}

fn invalid<T>(field: &'static str, reason: String) -> Result<T, BlockError> {
    Err(BlockError::Invalid { field, reason })
}
