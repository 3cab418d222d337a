//! Verifies the commit certificates of stored or imported blocks against the chain's validator sets.
use super::validators;
use crate::{NodeError, dev};
use alloy_primitives::{B256, Bytes};
use pervade_chainspec::{ChainSpec, RecoveryBlock, ValidatorConfig};
use pervade_consensus::{ChainIdentity, CommitCertificate, Secp256k1Verifier, ValidatorSet, Verifier};
use pervade_light::LightError;
use pervade_storage::{Storage, StorageError};
use rayon::prelude::*;
use std::sync::Arc;

/// The maximum number of invalid certificates to report.
const PROBLEMS_MAX: usize = 100;

/// Verifies commit certificates. It is optimized for consecutive blocks.
#[derive(Clone)]
pub struct Certificates {
    spec: Arc<ChainSpec>,
    storage: Storage,
    verifier: Arc<dyn Verifier>,
    /// The most recently used validator set.
    validator_set: Option<ValidatorSet>,
}

impl Certificates {
    /// Creates a verifier for the blocks of this chain.
    pub fn new(spec: Arc<ChainSpec>, storage: Storage) -> Self {
        Self { spec, storage, verifier: Arc::new(Secp256k1Verifier::default()), validator_set: None }
    }

    /// Replaces the signature verifier. The simulator uses this.
    pub fn with_verifier(self, verifier: Arc<dyn Verifier>) -> Self {
        Self { verifier, ..self }
    }

    /// Returns whether certificates prove anything on this chain. They do not if it has no validators, or if it starts
    /// with the development validator, whose key is public.
    pub fn are_meaningful(spec: &ChainSpec) -> bool {
        spec.pervade().is_some_and(|pervade| !dev::is_public(&pervade.validators))
    }

    /// Verifies that a quorum of the validators of block `number` signed `hash`. The block's parent must be stored.
    ///
    /// # Errors
    /// Returns [`NodeError::Unverified`] if the certificate is invalid, or an error if the validator set cannot be read.
    pub fn check(&mut self, number: u64, hash: B256, certificate: &Bytes) -> Result<(), NodeError> {
        let parent = number.saturating_sub(1);
        let set_hash = self.storage.header(parent)?.map(|header| header.extra_data).unwrap_or_default();
        self.check_by(number, hash, certificate, &set_hash, |this| validators(&this.spec, &this.storage, number))
    }

    /// Like [`Self::check`], but uses the validator set with the hash `set_hash`. `members` is only called if that set
    /// is not cached.
    pub(crate) fn check_by(
        &mut self,
        number: u64,
        hash: B256,
        certificate: &Bytes,
        set_hash: &[u8],
        members: impl FnOnce(&Self) -> Result<Vec<ValidatorConfig>, StorageError>,
    ) -> Result<(), NodeError> {
        let unverified = |error: LightError| NodeError::Unverified { number, hash, reason: error.to_string() };
        let certificate = CommitCertificate::decode_exact(certificate).map_err(unverified)?;
        if let Some(planned) = self.spec.recovery_block(number) {
            return check_planned(planned, number, hash, &certificate);
        }
        let validator_set = match self.validator_set.take().filter(|set| set.hash()[..] == *set_hash) {
            Some(validator_set) => validator_set,
            None => ValidatorSet::new(&members(self)?).map_err(unverified)?,
        };
        let chain = ChainIdentity { chain_id: self.spec.chain_id(), genesis_hash: self.spec.genesis_hash() };
        let checked = certificate.verify_block(number, hash, &chain, &validator_set, &*self.verifier);
        self.validator_set = Some(validator_set);
        checked.map_err(unverified)
    }

    /// Verifies the certificate of every `step`-th stored block and appends the failures to `problems`. Returns the
    /// number of certificates checked. Blocks that were imported without a certificate are skipped.
    ///
    /// # Errors
    /// Returns an error if the database cannot be read.
    pub fn check_stored(&self, step: u64, problems: &mut Vec<String>) -> Result<u64, NodeError> {
        let step = step.max(1);
        let head = self.storage.head().number();
        let checked = (0..head / step).into_par_iter().map_with(self.clone(), |certificates, index| {
            let number = (index + 1) * step;
            let Some(certificate) = certificates.storage.certificate(number)? else { return Ok((0, Vec::new())) };
            let hash = certificates.storage.block_hash(number)?.unwrap_or_default();
            match certificates.check(number, hash, &certificate) {
                Ok(()) => Ok((1, Vec::new())),
                Err(error @ NodeError::Unverified { .. }) => Ok((1, vec![error.to_string()])),
                Err(error) => Err(error),
            }
        });
        let (found, mut failures) =
            checked.try_reduce(Default::default, |(count, mut failures), (other_count, other_failures)| {
                failures.extend(other_failures);
                failures.truncate(PROBLEMS_MAX);
                Ok::<_, NodeError>((count + other_count, failures))
            })?;
        problems.append(&mut failures);
        Ok(found)
    }
}

/// Checks a block at a height of an accepted recovery, where only the hash counts.
pub(crate) fn check_planned(
    planned: &RecoveryBlock,
    number: u64,
    hash: B256,
    certificate: &CommitCertificate,
) -> Result<(), NodeError> {
    if hash == planned.hash && (certificate.height, certificate.block_hash) == (number, hash) {
        return Ok(());
    }
    Err(NodeError::Unverified { number, hash, reason: format!("the accepted recovery has {}", planned.hash) })
}
