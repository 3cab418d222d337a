//! Decides whether a signature may be made.
use super::{BlockAtRound, SignedStep, SigningState};
use crate::{
    error::ConsensusError,
    signing::{ChainIdentity, PublicKey, Signature, Signer, ValidatorSigner},
    statement::Statement,
};
use alloy_primitives::B256;
use bytes::Bytes;
use std::fmt;

/// A signer that cannot sign twice.
pub struct SigningGuard {
    signer: Box<dyn ValidatorSigner>,
    state: SigningState,
}

impl SigningGuard {
    /// Guards a key, which has signed `state` last.
    pub fn new(signer: Box<dyn Signer>, state: SigningState) -> Self {
        Self::over(Box::new(signer), state)
    }

    /// Guards any signer.
    pub fn over(signer: Box<dyn ValidatorSigner>, state: SigningState) -> Self {
        Self { signer, state }
    }

    /// The key.
    pub fn public_key(&self) -> PublicKey {
        self.signer.public_key()
    }

    /// Whether the signer keeps the signing record itself.
    pub fn keeps_record(&self) -> bool {
        self.signer.keeps_record()
    }

    /// What was signed last.
    pub fn state(&self) -> &SigningState {
        &self.state
    }

    /// Changes what goes with the last signature: lock, valid block, records of the log.
    pub fn state_mut(&mut self) -> &mut SigningState {
        &mut self.state
    }

    /// Signs a statement. The state must be on disk before the signature leaves.
    ///
    /// # Errors
    /// [`ConsensusError::SecondSignature`] unless its place is after the last one, or it is the last one again;
    /// [`ConsensusError::SilentThrough`]. Those of the signer.
    pub fn sign(&mut self, statement: &Statement, chain: &ChainIdentity) -> Result<Signature, ConsensusError> {
        let digest = statement.digest(chain);
        let Some(place) = statement.place() else { return self.signer.sign(statement, digest, B256::ZERO) };
        let (height, round, _) = place;
        let last = self.state.place();
        if place == last && digest == self.state.digest {
            return Ok(self.state.signature);
        }
        if height <= self.state.silent_through {
            return Err(ConsensusError::SilentThrough { height, through: self.state.silent_through });
        }
        if place <= last {
            let SigningState { height: signed_height, round: signed_round, .. } = self.state;
            return Err(ConsensusError::SecondSignature { height, round, signed_height, signed_round });
        }
        let before = if height == self.state.height { self.state.digest } else { B256::ZERO };
        let signature = self.signer.sign(statement, digest, before)?;
        self.advance(place, statement.block_hash(), digest, signature);
        Ok(signature)
    }

    /// Makes records of the log durable, for a signer that keeps the signing record itself.
    pub(crate) fn save(&mut self, height: u64, records: &[Bytes]) -> Result<(), ConsensusError> {
        self.signer.save(height, records)
    }

    /// Takes note of a signature of this key that was found elsewhere, in the log. Never moves back.
    pub fn learn(
        &mut self,
        height: u64,
        round: u32,
        step: SignedStep,
        block_hash: B256,
        digest: B256,
        signature: Signature,
    ) {
        if (height, round, step) > self.state.place() {
            self.advance((height, round, step), block_hash, digest, signature);
            // Another node of the same signer may have made it: the log must lead to its lock.
            if self.keeps_record() && step == SignedStep::Precommit && block_hash != B256::ZERO {
                self.state.locked = Some(BlockAtRound { round, block_hash });
            }
        }
    }

    fn advance(&mut self, place: (u64, u32, SignedStep), block_hash: B256, digest: B256, signature: Signature) {
        let (height, round, step) = place;
        if height != self.state.height {
            // Locks and records are of one height.
            self.state = SigningState { silent_through: self.state.silent_through, ..SigningState::default() };
        }
        self.state = SigningState { height, round, step, block_hash, digest, signature, ..self.state };
    }
}

impl fmt::Debug for SigningGuard {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SigningGuard").field("state", &self.state).finish_non_exhaustive()
    }
}
