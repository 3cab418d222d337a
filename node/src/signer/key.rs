//! The key backends of a remote signer: an in-memory key or a hardware security module.
use alloy_primitives::B256;
use pervade_consensus::{ConsensusError, PublicKey, Secp256k1Signer, Signature, Signer, Statement, ValidatorSigner};
use std::sync::Arc;

/// A secp256k1 key that signs digests.
pub trait SigningKey: Send + Sync {
    /// Returns the public key.
    fn public_key(&self) -> PublicKey;

    /// Signs a digest, in the format of [`pervade_consensus::signing`].
    ///
    /// # Errors
    /// Returns [`ConsensusError::SignerUnavailable`] if the key backend does not respond.
    fn sign(&self, digest: B256) -> Result<Signature, ConsensusError>;
}

impl SigningKey for Secp256k1Signer {
    fn public_key(&self) -> PublicKey {
        Signer::public_key(self)
    }

    fn sign(&self, digest: B256) -> Result<Signature, ConsensusError> {
        Ok(Signer::sign(self, digest))
    }
}

/// An adapter that exposes a [`SigningKey`] as a [`ValidatorSigner`]. It has no slashing protection of its own.
pub(super) struct KeyAdapter(pub(super) Arc<dyn SigningKey>);

impl ValidatorSigner for KeyAdapter {
    fn public_key(&self) -> PublicKey {
        self.0.public_key()
    }

    fn sign(&mut self, _: &Statement, digest: B256, _: B256) -> Result<Signature, ConsensusError> {
        self.0.sign(digest)
    }
}
