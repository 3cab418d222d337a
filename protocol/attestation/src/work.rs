//! Metering: callers are charged for each operation before it is performed.
use crate::{KeyType, SignatureCache};
use aws_lc_rs::digest;
use pervade_rules::{AttestationLimits, Features, Rules};

/// An operation that is about to be performed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// Hashing data with any hash function.
    Hash {
        /// The input length in bytes.
        bytes: usize,
    },
    /// Decoding data into memory.
    Decode {
        /// The input length in bytes.
        bytes: usize,
    },
    /// Decoding one public key into a curve point.
    Key,
    /// Verifying one signature, including decoding its key.
    Signature(KeyType),
}

/// A budget that pays for operations.
pub trait Meter {
    /// Charges for `work` before it is performed.
    ///
    /// # Errors
    /// Returns [`Exhausted`] if the budget is insufficient. The operation is then not performed.
    fn spend(&mut self, work: Work) -> Result<(), Exhausted>;

    /// Returns the limits of the protocol version under which the work is done. The default is the newest version.
    fn limits(&self) -> &'static AttestationLimits {
        &Rules::LATEST.attestation
    }

    /// Returns the features of that version.
    fn features(&self) -> &'static Features {
        &Rules::LATEST.features
    }

    /// Returns the cache in which signatures are looked up once they are paid for. The default is none.
    fn cache(&self) -> Option<&dyn SignatureCache> {
        None
    }
}

/// The error returned when a meter runs out of budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("work budget exhausted")]
pub struct Exhausted;

/// A [`Meter`] that counts operations and never runs out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CountingMeter {
    /// The number of 32-byte words hashed, rounded up per operation.
    pub hashed_words: u64,
    /// The number of 32-byte words decoded, rounded up per operation.
    pub decoded_words: u64,
    /// The number of keys decoded.
    pub keys: u64,
    /// The number of secp256k1 signatures verified.
    pub secp256k1: u64,
    /// The number of P-256 signatures verified.
    pub p256: u64,
    /// The number of Ed25519 signatures verified.
    pub ed25519: u64,
}

impl Meter for CountingMeter {
    fn spend(&mut self, work: Work) -> Result<(), Exhausted> {
        let (counter, amount) = match work {
            Work::Hash { bytes } => (&mut self.hashed_words, words(bytes)),
            Work::Decode { bytes } => (&mut self.decoded_words, words(bytes)),
            Work::Key => (&mut self.keys, 1),
            Work::Signature(KeyType::Secp256k1) => (&mut self.secp256k1, 1),
            Work::Signature(KeyType::P256) => (&mut self.p256, 1),
            Work::Signature(KeyType::Ed25519) => (&mut self.ed25519, 1),
        };
        *counter = counter.saturating_add(amount);
        Ok(())
    }
}

/// Computes SHA-256 with AWS-LC, which is twice as fast as portable code on CPUs without SHA extensions.
pub(crate) fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest::digest(&digest::SHA256, bytes).as_ref());
    hash
}

fn words(bytes: usize) -> u64 {
    u64::try_from(bytes.div_ceil(32)).unwrap_or(u64::MAX)
}
