//! Commit certificates, which prove that a block is final.
//!
//! The RLP encoding is `[height, round, blockHash, [[address, signature], ...]]`, with the signatures in strictly
//! ascending order of consensus address. Each one signs a precommit for that block, height and round, as specified in
//! [`crate::signing`]. Certificates are not part of the chain, so two nodes may hold different ones for the same block.
use crate::{
    LightError, ValidatorSet, limits,
    signing::{ChainIdentity, Signature, Verifier, VoteKind, digest},
};
use alloc::vec::Vec;
use alloy_primitives::{Address, B256};
use alloy_rlp::{Decodable, Encodable, RlpDecodable, RlpEncodable};

/// The maximum size of an encoded certificate, in bytes. It fits [`limits::VALIDATORS_MAX`] signatures of 90 bytes each
/// and the other fields.
pub const CERTIFICATE_BYTES_MAX: usize = 12 << 10;

/// Precommits for one block from more than two thirds of the voting power.
#[derive(Debug, Clone, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub struct CommitCertificate {
    /// The height of the block.
    pub height: u64,
    /// The round in which the block was decided.
    pub round: u32,
    /// The hash of the block.
    pub block_hash: B256,
    /// The precommit signatures.
    pub signatures: Vec<CommitSignature>,
}

/// One validator's precommit in a certificate.
#[derive(Debug, Clone, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub struct CommitSignature {
    /// The consensus address of the signer.
    pub address: Address,
    /// The signature of the precommit.
    pub signature: Signature,
}

impl CommitCertificate {
    /// Returns the RLP encoding, which is used on disk and on the wire.
    pub fn encoded(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.length());
        self.encode(&mut bytes);
        bytes
    }

    /// Decodes a certificate from RLP.
    ///
    /// # Errors
    /// Returns [`LightError::Malformed`] if the input is invalid, exceeds a limit or has trailing bytes.
    pub fn decode_exact(bytes: &[u8]) -> Result<Self, LightError> {
        let malformed = |reason| LightError::Malformed { what: "certificate", reason };
        if bytes.len() > CERTIFICATE_BYTES_MAX {
            return Err(malformed("exceeds the maximum size"));
        }
        let mut rest = bytes;
        let certificate = Self::decode(&mut rest).map_err(|_| malformed("invalid RLP"))?;
        if !rest.is_empty() {
            return Err(malformed("trailing bytes"));
        }
        if certificate.signatures.len() > limits::VALIDATORS_MAX {
            return Err(malformed("too many signatures"));
        }
        Ok(certificate)
    }

    /// Verifies that more than two thirds of `validators` precommitted this block on `chain`.
    ///
    /// # Errors
    /// Returns an error if the signers are out of order, a signer is not a validator, the voting power is insufficient,
    /// or a signature is invalid.
    pub fn verify(
        &self,
        chain: &ChainIdentity,
        validators: &ValidatorSet,
        verifier: &dyn Verifier,
    ) -> Result<(), LightError> {
        let height = self.height;
        if self.signatures.is_empty() {
            return Err(LightError::Unsigned { height });
        }
        let mut signed = 0_u64;
        let mut previous: Option<Address> = None;
        for CommitSignature { address, .. } in &self.signatures {
            if previous.is_some_and(|previous| previous >= *address) {
                return Err(LightError::CertificateOrder { height, address: *address });
            }
            previous = Some(*address);
            let member = validators.get(address).ok_or(LightError::CertificateSigner { height, address: *address })?;
            signed = signed.saturating_add(member.power);
        }
        // Check the voting power first, because signature verification is expensive.
        if self.block_hash == B256::ZERO || !validators.is_quorum(signed) {
            return Err(LightError::CertificatePower { height, signed, total: validators.total_power() });
        }
        let precommit = digest(&chain.vote_bytes(VoteKind::Precommit, height, self.round, self.block_hash));
        for CommitSignature { address, signature } in &self.signatures {
            let is_valid =
                validators.get(address).is_some_and(|member| verifier.verify(precommit, signature, &member.public_key));
            if !is_valid {
                return Err(LightError::CertificateSignature { height, address: *address });
            }
        }
        Ok(())
    }

    /// Verifies the certificate like [`Self::verify`], and checks that it is for the given block.
    ///
    /// # Errors
    /// Returns [`LightError::CertificateMismatch`] if it is for another block, or the errors of [`Self::verify`].
    pub fn verify_block(
        &self,
        height: u64,
        block_hash: B256,
        chain: &ChainIdentity,
        validators: &ValidatorSet,
        verifier: &dyn Verifier,
    ) -> Result<(), LightError> {
        if self.height != height || self.block_hash != block_hash {
            return Err(LightError::CertificateMismatch { height: self.height, block_hash: self.block_hash });
        }
        self.verify(chain, validators, verifier)
    }

    /// Returns the consensus addresses of the validators whose signatures are absent.
    pub fn missing(&self, validators: &ValidatorSet) -> Vec<Address> {
        let signed = |address: &Address| self.signatures.iter().any(|signature| signature.address == *address);
        validators.members().iter().map(|member| member.address).filter(|address| !signed(address)).collect()
    }
}
