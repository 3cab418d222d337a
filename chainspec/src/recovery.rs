//! The recoveries from a lost quorum that a node's operator has accepted. They are not part of the genesis file.
use crate::ValidatorConfig;
use alloy_primitives::{B256, Bytes};

/// Two consecutive blocks that are final without a certificate. The second one replaces the validator set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovery {
    /// The number of the second block.
    pub number: u64,
    /// The validators of the blocks after it, sorted by account.
    pub validators: Vec<ValidatorConfig>,
    /// The blocks, oldest first.
    pub blocks: [RecoveryBlock; 2],
}

/// A block of a [`Recovery`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecoveryBlock {
    /// The block hash.
    pub hash: B256,
    /// The RLP-encoded block.
    pub bytes: Bytes,
}

impl Recovery {
    /// Returns the number of the first block.
    pub fn first(&self) -> u64 {
        self.number.saturating_sub(1)
    }

    /// Returns block `number`, if it is one of the two.
    pub fn block(&self, number: u64) -> Option<&RecoveryBlock> {
        self.blocks.get(usize::try_from(number.checked_sub(self.first())?).ok()?)
    }
}
