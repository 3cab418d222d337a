//! A signer with a signing record of its own, for a process that signs for nodes.
//!
//! A node's own record stands between one machine and its key. This one stands between a key and whoever asks:
//!
//! - **Once at a place.** Another statement for a height, round and step that was signed for is refused, whoever asks.
//! - **Durable before it leaves.** The record is synced before a signature is given away. After a failed write nothing is
//!   signed any more.
//! - **Only for who knows all.** A validator that has precommitted a block is bound by it in later rounds, and only the node
//!   that asked for the precommit knows why. So a new statement of a height must name the one before it. A node that has
//!   lost its log, or a second node with the same signer, signs nothing new until the next height.
//! - **The same again is the same.** What was signed at the current height is given again, to the same node after a restart
//!   as to a second one that says the same.
use super::{RecordFile, SigningGuard, SigningState};
use crate::{
    error::ConsensusError,
    files::{FileStore, MissingRecord},
    signing::{ChainIdentity, PublicKey, Signature, ValidatorSigner},
    statement::Statement,
};
use alloy_primitives::B256;
use std::{collections::VecDeque, fmt};

/// Signatures of a height that are remembered: those of twenty rounds. Of the ones before only the last counts.
pub const GIVEN_MAX: usize = 60;

/// A key with its signing record.
pub struct RecordingSigner {
    guard: SigningGuard,
    chain: ChainIdentity,
    store: Box<dyn FileStore>,
    file: RecordFile,
    /// Digests and signatures of the height that was signed last, the newest at the end.
    given: VecDeque<(B256, Signature)>,
    is_broken: bool,
}

impl RecordingSigner {
    /// Opens the record of this key, or makes it if that is allowed.
    ///
    /// # Errors
    /// As [`crate::ConsensusFiles::open`].
    pub fn open(
        signer: Box<dyn ValidatorSigner>,
        chain: ChainIdentity,
        mut store: Box<dyn FileStore>,
        missing: MissingRecord,
    ) -> Result<Self, ConsensusError> {
        let (file, state) = RecordFile::open_or_create(store.as_mut(), &chain, &signer.public_key(), missing)?;
        let guard = SigningGuard::over(signer, state);
        Ok(Self { guard, chain, store, file, given: VecDeque::new(), is_broken: false })
    }

    /// The key.
    pub fn public_key(&self) -> PublicKey {
        self.guard.public_key()
    }

    /// What was signed last.
    pub fn state(&self) -> &SigningState {
        self.guard.state()
    }

    /// Signs the bytes of a [`Statement`] of this chain. `last` is the digest of the last statement of its height that the
    /// asking node had signed; zero if there is none.
    ///
    /// # Errors
    /// [`ConsensusError::Malformed`], [`ConsensusError::SecondSignature`], [`ConsensusError::SignedUnknown`],
    /// [`ConsensusError::SilentThrough`]: refused.
    /// [`ConsensusError::File`]: the record cannot be written, and nothing is signed from then on.
    pub fn sign(&mut self, message: &[u8], last: B256) -> Result<Signature, ConsensusError> {
        let statement = Statement::parse(message, &self.chain)?;
        if self.is_broken {
            return Err(ConsensusError::RecordBroken);
        }
        let Some(place) = statement.place() else { return self.guard.sign(&statement, &self.chain) };
        let digest = statement.digest(&self.chain);
        if let Some((_, signature)) = self.given.iter().find(|(given, _)| *given == digest) {
            return Ok(*signature);
        }
        let before = *self.guard.state();
        let (height, round, _) = place;
        if height == before.height && place > before.place() && last != before.digest {
            return Err(ConsensusError::SignedUnknown { height, round, signed_round: before.round });
        }
        let signature = self.guard.sign(&statement, &self.chain)?;
        self.record(&statement)?;
        if height != before.height {
            self.given.clear();
        }
        if self.given.len() >= GIVEN_MAX {
            self.given.pop_front();
        }
        self.given.push_back((digest, signature));
        Ok(signature)
    }

    /// Writes down what was signed.
    fn record(&mut self, statement: &Statement) -> Result<(), ConsensusError> {
        let state = self.guard.state_mut();
        if let Some(lock) = statement.lock() {
            state.locked = Some(lock);
        }
        // Should the record move to a node, that needs the log on which the signatures stand.
        state.log_records = state.log_records.max(1);
        let state = *state;
        let written = self.file.write(self.store.as_mut(), &state);
        self.is_broken = written.is_err();
        written
    }
}

impl fmt::Debug for RecordingSigner {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RecordingSigner").field("state", self.state()).finish_non_exhaustive()
    }
}
