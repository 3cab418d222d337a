//! Follows the chain from a trusted header to the head, through the headers at which the validator set changes.
//!
//! The `extraData` of each header is the hash of the set that decides the *next* block. A client that knows the set of
//! one height can therefore verify any later header up to and including the next change. A quorum of that set has
//! signed the header, and its `extraData` commits to the following set.
//!
//! ```text
//! genesis (trusted)          header 700                        header 4200                       head
//! extraData = hash(A) ─────► signed by A, extraData = hash(B) ─► signed by B, extraData = hash(C) ─► signed by C
//! ```
//!
//! # Security
//!
//! Verification assumes that attackers never control more than a third of the voting power of any set, **including
//! former sets**. The keys of two thirds of an old set can sign an alternative history from that point (a long-range
//! attack). A client that starts from a recent trusted [`LightState`] is not exposed to earlier sets.
use crate::{
    CommitCertificate, LightError, ValidatorConfig, ValidatorSet,
    signing::{ChainIdentity, Verifier},
};
use alloc::vec::Vec;
use alloy_primitives::B256;

/// A header with its proof of finality. The caller must compute `block_hash` from the same header that `extra_data`
/// comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LightStep {
    /// The height of the header.
    pub height: u64,
    /// The hash of the header.
    pub block_hash: B256,
    /// The header's `extraData`, which is the hash of the next validator set.
    pub extra_data: B256,
    /// The commit certificate of the header.
    pub certificate: CommitCertificate,
    /// The members of the next validator set. They are required only if the set changes at this header.
    pub next_validators: Option<Vec<ValidatorConfig>>,
}

/// A trusted header and the validator set that decides the next block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LightState {
    /// The height of the header.
    pub height: u64,
    /// The hash of the header.
    pub block_hash: B256,
    /// The set that decides all following blocks until the next change.
    pub validators: ValidatorSet,
}

impl LightState {
    /// Creates a state from a header that is already trusted, such as the genesis block or a checkpoint.
    ///
    /// # Errors
    /// Returns [`LightError::LightStep`] if `extra_data` is not the hash of `validators`, or the errors of
    /// [`ValidatorSet::new`].
    pub fn from_trusted(
        height: u64,
        block_hash: B256,
        extra_data: B256,
        validators: &[ValidatorConfig],
    ) -> Result<Self, LightError> {
        let validators = verified_set(height, extra_data, validators)?;
        Ok(Self { height, block_hash, validators })
    }

    /// Advances to a later header. Intermediate headers may be skipped if none of them changes the validator set.
    ///
    /// # Errors
    /// Returns an error, and leaves the state unchanged, if the height does not increase, the certificate is invalid,
    /// or the new validator set is missing or does not match `extra_data`.
    pub fn advance(
        &mut self,
        step: &LightStep,
        chain: &ChainIdentity,
        verifier: &dyn Verifier,
    ) -> Result<(), LightError> {
        let reject = |reason| Err(LightError::LightStep { height: step.height, reason });
        if step.height <= self.height {
            return reject("height is not above the trusted height");
        }
        step.certificate.verify_block(step.height, step.block_hash, chain, &self.validators, verifier)?;
        if step.extra_data != self.validators.hash() {
            let Some(next) = &step.next_validators else {
                return reject("the validator set changes, but the new set was not provided");
            };
            self.validators = verified_set(step.height, step.extra_data, next)?;
        }
        self.height = step.height;
        self.block_hash = step.block_hash;
        Ok(())
    }
}

fn verified_set(height: u64, extra_data: B256, members: &[ValidatorConfig]) -> Result<ValidatorSet, LightError> {
    let set = ValidatorSet::new(members)?;
    if set.hash() != extra_data {
        return Err(LightError::LightStep {
            height,
            reason: "extraData does not match the hash of the provided validator set",
        });
    }
    Ok(set)
}
