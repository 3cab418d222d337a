//! Looks up the validator set of a block.
//!
//! ```text
//! header n: extraData = hash of the validator set of block n + 1
//! state:    every validator set that governance has created, with its first block
//! storage:  an index of the sets by block, written with each block that changes the set
//! ```
//!
//! The index is derived data and can be rebuilt from the headers and the state.
use super::Ledger;
use crate::NodeError;
use alloy_primitives::{B256, keccak256};
use pervade_chainspec::{ChainSpec, ValidatorConfig, decode_validator_set, encode_validator_set, validator_set_hash};
use pervade_evm_ext::governance::validator_set;
use pervade_storage::{Storage, StorageError, ValidatorChange};

/// Returns the validator set for block `number`, which may be at most one past the head.
///
/// # Errors
/// Returns an error if the validator set index cannot be read.
pub fn validators(spec: &ChainSpec, storage: &Storage, number: u64) -> Result<Vec<ValidatorConfig>, StorageError> {
    match storage.last_validator_change(number.saturating_sub(1))? {
        Some(change) => decode_validator_set(&change.next_validators).map_err(|error| corrupt(error.to_string())),
        None => Ok(spec.pervade().map(|pervade| pervade.validators.clone()).unwrap_or_default()),
    }
}

impl Ledger {
    /// Checks that the indexed validator set for the next block matches the head, and rebuilds the index if it does
    /// not.
    ///
    /// # Errors
    /// Returns an error if the headers and the state also disagree, which means that the data is corrupt.
    pub(super) fn check_validators(&self) -> Result<(), NodeError> {
        let head = self.head();
        if self.spec.pervade().is_none() {
            return Ok(());
        }
        let recorded = validators(&self.spec, &self.storage, head.number().saturating_add(1));
        if recorded.is_ok_and(|recorded| validator_set_hash(&recorded)[..] == head.header().extra_data[..]) {
            return Ok(());
        }
        tracing::warn!(height = head.number(), "validator set index does not match the chain; rebuilding it");
        let changes = self.reindex_validators()?;
        tracing::info!(changes, "rebuilt validator set index");
        Ok(())
    }

    /// Rebuilds the validator set index from the headers and the state. Returns the number of changes.
    ///
    /// # Errors
    /// Returns an error if a header references a set that is not in the state, which means that the data is corrupt.
    pub fn reindex_validators(&self) -> Result<usize, NodeError> {
        let view = self.storage.latest_view();
        // Changes before a snapshot were verified when the snapshot was imported.
        let first = self.storage.first_block();
        let mut changes = if first > 0 { self.storage.validator_changes(0, first, usize::MAX)? } else { Vec::new() };
        let header = self.storage.header(first)?.ok_or(StorageError::UnknownBlock { number: first })?;
        let mut set_hash = header.extra_data;
        for number in first.saturating_add(1)..=self.head().number() {
            let header = self.storage.header(number)?.ok_or(StorageError::UnknownBlock { number })?;
            if self.spec.pervade().is_none() || header.extra_data == set_hash {
                continue;
            }
            let set = encode_validator_set(&validator_set(&self.spec, &view, number.saturating_add(1))?);
            let found: B256 = keccak256(&set);
            if found[..] != header.extra_data[..] {
                let reason =
                    format!("block {number} references validator set {}, but the state has {found}", header.extra_data);
                return Err(corrupt(reason).into());
            }
            set_hash = header.extra_data;
            changes.push(ValidatorChange { number, next_validators: set.into() });
        }
        self.storage.replace_validator_changes(&changes)?;
        Ok(changes.len())
    }
}

fn corrupt(reason: String) -> StorageError {
    StorageError::Corrupt { column: "validator_changes", reason }
}
