//! The ledger: proposes, validates and commits blocks.
//!
//! ```text
//!   propose(attributes, source) ─┐
//!                                ├─► ExecutedBlock ──► commit ──► the head, durable
//!   validate(block) ─────────────┘
//! ```
//! Plain functions of the chain's rules and the stored head: no threads, no clock, no network. Whoever decides blocks
//! (one validator's producer, an import, a consensus engine) drives it. What `propose` and `validate` return may be
//! dropped freely: until `commit` nothing is written.
mod catch_up;
mod cluster;
mod importer;
mod proof;
mod recovery;
mod undecided;
mod validators;

pub use cluster::{ClusterLedger, ProposedBlock, Verdict};
pub use importer::{Importer, Trust};
pub use proof::Certificates;
pub use recovery::replay_lost_state;
pub use validators::validators;

use crate::NodeError;
use alloy_consensus::Header;
use alloy_primitives::{Bytes, U256};
use pervade_chainspec::{BeneficiaryRule, ChainSpec};
use pervade_evm_ext::{
    BlockError, KnownSenders, Proposal, ProposalAttributes, TransactionSource, execute_block, is_merged_after,
    propose_block, recover_block, validate_block,
};
use pervade_storage::{Block, ExecutedBlock, RecoveredBlock, StateView, Storage, StorageError};
use std::sync::Arc;

/// Proposes, validates and commits blocks on the head of one data directory. Clones share it.
#[derive(Clone)]
pub struct Ledger {
    spec: Arc<ChainSpec>,
    storage: Storage,
}

impl Ledger {
    /// The ledger of an opened data directory. State that a crash lost is executed again first, and the record of the
    /// validators is held against the head.
    ///
    /// # Errors
    /// The stored blocks cannot be executed again, or lead to other validators than they name: the data is damaged.
    pub fn open(spec: Arc<ChainSpec>, storage: Storage) -> Result<Self, NodeError> {
        replay_lost_state(&spec, &storage)?;
        let ledger = Self { spec, storage };
        ledger.check_validators()?;
        Ok(ledger)
    }

    /// The chain's rules.
    pub fn spec(&self) -> &Arc<ChainSpec> {
        &self.spec
    }

    /// Where blocks are kept.
    pub fn storage(&self) -> &Storage {
        &self.storage
    }

    /// The newest block.
    pub fn head(&self) -> Arc<RecoveredBlock> {
        self.storage.head()
    }

    /// Builds a block on the head from what `source` offers. Writes nothing.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn propose(
        &self,
        attributes: &ProposalAttributes,
        source: &mut dyn TransactionSource,
    ) -> Result<Proposal, NodeError> {
        let head = self.storage.head();
        let view = self.storage.latest_view();
        propose_block(&self.spec, head.header(), head.hash, &view, attributes, source)
            .map_err(|e| NodeError::Propose { number: head.number().saturating_add(1), source: Box::new(e) })
    }

    /// Recovers the senders of a block that came from elsewhere. `known` answers for transactions whose sender is
    /// known already.
    ///
    /// # Errors
    /// A signature is invalid.
    pub fn recover(block: Block, known: KnownSenders<'_>) -> Result<RecoveredBlock, NodeError> {
        let number = block.header.number;
        // Recovery takes the block, so that what an error needs is taken first: the hash costs little beside it.
        let hash = block.header.hash_slow();
        recover_block(block, known).map_err(|e| NodeError::Block { number, hash, source: Box::new(e) })
    }

    /// Checks a block as the child of the head, and executes it. Writes nothing.
    ///
    /// # Errors
    /// The block is invalid ([`NodeError::Block`] with field and reason), or the state cannot be read.
    pub fn validate(&self, block: Arc<RecoveredBlock>) -> Result<ExecutedBlock, NodeError> {
        let (number, hash) = (block.number(), block.hash);
        let head = self.storage.head();
        let before = total_difficulty(&self.storage, head.number())?;
        self.validate_on(&head, before, &self.storage.latest_view(), block).map_err(|e| NodeError::Block {
            number,
            hash,
            source: Box::new(e),
        })
    }

    /// `before` and `view`: total difficulty and state after `head`. The set that decides the block must be stored.
    fn validate_on(
        &self,
        head: &RecoveredBlock,
        before: U256,
        view: &StateView,
        block: Arc<RecoveredBlock>,
    ) -> Result<ExecutedBlock, BlockError> {
        if block.header().parent_hash != head.hash {
            let reason =
                format!("is {}, but the head is block {} ({})", block.header().parent_hash, head.number(), head.hash);
            return Err(BlockError::Invalid { field: "parentHash", reason });
        }
        validate_block(&self.spec, head.header(), before, &block, &self.storage)?;
        self.check_beneficiary(block.header())?;
        let merged = is_merged_after(&self.spec, before);
        let after = before.saturating_add(block.header().difficulty);
        execute_block(&self.spec, view, block, merged, after)
    }

    /// The round of a block is not known here, so any validator that decides it may be paid. Consensus holds fresh proposals
    /// to their own proposer.
    fn check_beneficiary(&self, header: &Header) -> Result<(), BlockError> {
        let paid = header.beneficiary;
        let reason = match self.spec.pervade().map(|pervade| pervade.beneficiary) {
            Some(BeneficiaryRule::Fixed { address }) if paid != address => format!("{paid}, the chain's is {address}"),
            Some(BeneficiaryRule::Proposer) => {
                let deciders = validators(&self.spec, &self.storage, header.number)?;
                if deciders.iter().any(|validator| validator.account == paid) {
                    return Ok(());
                }
                format!("{paid} is no validator's account")
            }
            _ => return Ok(()),
        };
        Err(BlockError::Invalid { field: "beneficiary", reason })
    }

    /// Makes a block the head: durable when this returns. Its parent must be the head.
    ///
    /// # Errors
    /// Fatal: the write failed, and the node must stop.
    pub fn commit(&self, executed: ExecutedBlock) -> Result<(), NodeError> {
        Ok(self.storage.commit(executed)?)
    }

    /// Like [`Self::commit`] for bulk import, with the block's certificate if there is one: durable at the next [`Self::sync`].
    ///
    /// # Errors
    /// As [`Self::commit`].
    pub fn commit_unsynced(&self, executed: ExecutedBlock, certificate: Option<&Bytes>) -> Result<(), NodeError> {
        Ok(self.storage.commit_unsynced(executed, certificate)?)
    }

    /// Waits until everything committed is durable and its state is written.
    ///
    /// # Errors
    /// As [`Self::commit`].
    pub fn sync(&self) -> Result<(), NodeError> {
        Ok(self.storage.sync()?)
    }
}

/// Sum of difficulties up to and with a stored block.
fn total_difficulty(storage: &Storage, number: u64) -> Result<U256, StorageError> {
    storage.total_difficulty(number)?.ok_or(StorageError::UnknownBlock { number })
}
