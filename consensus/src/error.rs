//! What can go wrong.
use alloy_primitives::B256;
use pervade_light::LightError;

/// Errors of this crate. None of them can be met by what a peer sends being accepted: bytes of peers are refused with an
/// [`crate::Offence`], and only their decoders' reasons show up here.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConsensusError {
    /// A validator set, certificate or header that does not hold.
    #[error(transparent)]
    Light(#[from] LightError),
    /// A secret key out of range.
    #[error("secret key: not between 1 and the order of secp256k1; generate one with `pervade keys new`")]
    SecretKey,
    /// Bytes that are not what they should be.
    #[error("{what}: {reason}")]
    Malformed {
        /// Kind of object.
        what: &'static str,
        /// What is wrong.
        reason: &'static str,
    },
    /// Evidence that proves nothing.
    #[error("evidence: {reason}")]
    Evidence {
        /// What is wrong with it.
        reason: &'static str,
    },
    /// A second signature was asked for where one was given.
    #[error(
        "refused a second signature at height {height}, round {round}: this key has signed height {signed_height}, round {signed_round}"
    )]
    SecondSignature {
        /// Height asked for.
        height: u64,
        /// Round asked for.
        round: u32,
        /// Height signed last.
        signed_height: u64,
        /// Round signed last.
        signed_round: u32,
    },
    /// The record was made anew, and does not know what was signed up to a height.
    #[error("refused a signature at height {height}: the record is silent through height {through}")]
    SilentThrough {
        /// Height asked for.
        height: u64,
        /// The last height at which nothing is signed.
        through: u64,
    },
    /// Something was signed at this height that the asking node does not know of.
    #[error(
        "refused a signature at height {height}, round {round}: in round {signed_round} this key has signed for another node, or \
         for this one before it lost its log. It signs for this node from the next height on"
    )]
    SignedUnknown {
        /// Height asked for.
        height: u64,
        /// Round asked for.
        round: u32,
        /// Round signed last.
        signed_round: u32,
    },
    /// The signer cannot be asked.
    #[error("the signer is away: {reason}")]
    SignerAway {
        /// What was tried, and what came of it.
        reason: String,
    },
    /// The signer does not sign this.
    #[error("the signer refuses: {reason}")]
    SignerRefused {
        /// Its word.
        reason: String,
    },
    /// A write has failed before: nobody knows what is on disk.
    #[error("an earlier write failed: nothing is signed or written until the process starts again")]
    RecordBroken,
    /// No signing record where there must be one.
    #[error(
        "{file}: missing. Without it this validator may sign twice. Put back the file of this key, or run without the key; \
         if this key has never signed on this chain, say so explicitly"
    )]
    SigningRecordMissing {
        /// Name of the file.
        file: &'static str,
    },
    /// A signing record nobody can read.
    #[error("{file}: damaged in every copy. Put back a copy of this key's file, or run without the key")]
    SigningRecordDamaged {
        /// Name of the file.
        file: &'static str,
    },
    /// A signing record of another chain or another key.
    #[error("{file}: belongs to {found}, expected {expected}")]
    SigningRecordForeign {
        /// Name of the file.
        file: &'static str,
        /// Consensus address or genesis in the file.
        found: B256,
        /// What was expected.
        expected: B256,
    },
    /// The disk failed.
    #[error("{file}: {action}: {source}")]
    File {
        /// Name of the file.
        file: String,
        /// What was tried.
        action: &'static str,
        /// Why it failed.
        source: std::io::Error,
    },
}
