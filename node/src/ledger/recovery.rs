//! Crash recovery: re-executes the blocks whose state was not written yet.
use super::total_difficulty;
use crate::NodeError;
use pervade_chainspec::ChainSpec;
use pervade_evm_ext::{execute_block, is_merged_after};
use pervade_storage::{Storage, StorageError};

/// Re-executes the blocks between the written state and the head, and returns their number.
///
/// A block becomes durable before its state, so the latest blocks may have no state after a crash. The executor and
/// storage check each result against the state root in the stored header.
///
/// # Errors
/// Returns an error if a result does not match its header. The data is then corrupt, or was written by an incompatible
/// version.
pub fn replay_lost_state(spec: &ChainSpec, storage: &Storage) -> Result<u64, NodeError> {
    let mut replayed = 0;
    while let Some((number, last)) = storage.blocks_to_replay() {
        if replayed == 0 {
            tracing::info!(first = number, last, "re-executing blocks to recover their state");
        }
        let block = storage.block(number)?.ok_or(StorageError::UnknownBlock { number })?;
        spec.check_supported(number, spec.version_of(block.header()))?;
        let parent = number.checked_sub(1).ok_or(StorageError::UnknownBlock { number })?;
        let parent_difficulty = total_difficulty(storage, parent)?;
        let total = parent_difficulty.saturating_add(block.header().difficulty);
        let merged = is_merged_after(spec, parent_difficulty);
        let view = storage.view_at(parent)?;
        let hash = block.hash;
        let executed = execute_block(spec, &view, block, merged, total).map_err(|e| NodeError::Block {
            number,
            hash,
            source: Box::new(e),
        })?;
        storage.replay(executed)?;
        replayed += 1;
    }
    Ok(replayed)
}
