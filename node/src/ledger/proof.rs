//! Proofs that stored or imported blocks were decided: their certificates, against the sets that the chain leads to.
use super::validators;
use crate::{NodeError, dev};
use alloy_primitives::{B256, Bytes};
use pervade_chainspec::{ChainSpec, ValidatorConfig};
use pervade_consensus::{ChainIdentity, CommitCertificate, Secp256k1Verifier, ValidatorSet, Verifier};
use pervade_light::LightError;
use pervade_storage::{Storage, StorageError};
use rayon::prelude::*;
use std::sync::Arc;

/// Wrong certificates that are named.
const PROBLEMS_MAX: usize = 100;

/// Checks certificates, mostly of one block after another.
#[derive(Clone)]
pub struct Certificates {
    spec: Arc<ChainSpec>,
    storage: Storage,
    verifier: Arc<dyn Verifier>,
    /// The set that was asked last.
    deciders: Option<ValidatorSet>,
}

impl Certificates {
    /// For the blocks of this chain.
    pub fn new(spec: Arc<ChainSpec>, storage: Storage) -> Self {
        Self { spec, storage, verifier: Arc::new(Secp256k1Verifier::default()), deciders: None }
    }

    /// With another scheme of signatures: for simulations.
    pub fn with_verifier(self, verifier: Arc<dyn Verifier>) -> Self {
        Self { verifier, ..self }
    }

    /// Whether this chain's blocks can prove themselves. Not without validators, and not where the first validator is that of
    /// every development network: its key is public.
    pub fn are_of_use(spec: &ChainSpec) -> bool {
        spec.pervade().is_some_and(|pervade| !dev::is_public(&pervade.validators))
    }

    /// Checks that more than two thirds of those who decide block `number` signed the block with this hash. Its parent must be
    /// stored.
    ///
    /// # Errors
    /// [`NodeError::Unproved`] with what does not hold; the set cannot be read.
    pub fn check(&mut self, number: u64, hash: B256, certificate: &Bytes) -> Result<(), NodeError> {
        let parent = number.saturating_sub(1);
        let named = self.storage.header(parent)?.map(|header| header.extra_data).unwrap_or_default();
        self.check_by(number, hash, certificate, &named, |own| validators(&own.spec, &own.storage, number))
    }

    /// [`Self::check`] against a set with this hash, whose members are read unless it was the last one.
    pub(crate) fn check_by(
        &mut self,
        number: u64,
        hash: B256,
        certificate: &Bytes,
        set_hash: &[u8],
        members: impl FnOnce(&Self) -> Result<Vec<ValidatorConfig>, StorageError>,
    ) -> Result<(), NodeError> {
        let unproved = |error: LightError| NodeError::Unproved { number, hash, reason: error.to_string() };
        let certificate = CommitCertificate::decode_exact(certificate).map_err(unproved)?;
        let deciders = match self.deciders.take().filter(|set| set.hash()[..] == *set_hash) {
            Some(deciders) => deciders,
            None => ValidatorSet::new(&members(self)?).map_err(unproved)?,
        };
        let chain = ChainIdentity { chain_id: self.spec.chain_id(), genesis_hash: self.spec.genesis_hash() };
        let checked = certificate.verify_block(number, hash, &chain, &deciders, &*self.verifier);
        self.deciders = Some(deciders);
        checked.map_err(unproved)
    }

    /// Checks the certificates of every `every`-th stored block, and adds what is wrong to `problems`. Answers how many there are:
    /// blocks that were imported without have none.
    ///
    /// # Errors
    /// A record cannot be read.
    pub fn check_stored(&self, every: u64, problems: &mut Vec<String>) -> Result<u64, NodeError> {
        let every = every.max(1);
        let head = self.storage.head().number();
        let checked = (0..head / every).into_par_iter().map_with(self.clone(), |certificates, index| {
            let number = (index + 1) * every;
            let Some(certificate) = certificates.storage.certificate(number)? else { return Ok((0, Vec::new())) };
            let hash = certificates.storage.block_hash(number)?.unwrap_or_default();
            match certificates.check(number, hash, &certificate) {
                Ok(()) => Ok((1, Vec::new())),
                Err(error @ NodeError::Unproved { .. }) => Ok((1, vec![error.to_string()])),
                Err(error) => Err(error),
            }
        });
        let (found, mut wrong) = checked.try_reduce(Default::default, |(some, mut wrong), (more, also)| {
            wrong.extend(also);
            wrong.truncate(PROBLEMS_MAX);
            Ok::<_, NodeError>((some + more, wrong))
        })?;
        problems.append(&mut wrong);
        Ok(found)
    }
}
