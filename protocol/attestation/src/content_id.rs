//! Content identifiers (CID versions 0 and 1), which address a block by its hash.
use crate::{AttestationError, Meter, Work, error::limit, limits::CONTENT_ID_BYTES_MAX, work::sha256};
use alloy_primitives::keccak256;
use cid::{
    Cid, Version,
    multibase::{self, Base},
};
use std::fmt;

/// A content identifier (CID) that uses a supported hash function.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ContentId {
    cid: Cid,
    hash: HashFunction,
}

/// The hash function of a CID, from the multicodec table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum HashFunction {
    /// 0x00: The digest is the block itself.
    Identity,
    /// 0x12: SHA2-256.
    Sha2_256,
    /// 0x1b: Keccak-256.
    Keccak256,
    /// 0x1e: BLAKE3 with 32 bytes of output.
    Blake3,
}

/// The format of a block, from the multicodec table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Codec {
    /// 0x55: Raw file contents.
    Raw,
    /// 0x70: A dag-pb node.
    DagPb,
    /// Any other codec, identified by its code.
    Other(u64),
}

const RAW: u64 = 0x55;
const DAG_PB: u64 = 0x70;
/// The multibase encodings accepted for textual CIDs: base16, base64, and those used by IPFS tools and subdomain
/// gateways. The list is explicit because all nodes must accept the same input, even if the library adds encodings.
const BASES: [Base; 9] = [
    Base::Base16Lower,
    Base::Base16Upper,
    Base::Base32Lower,
    Base::Base32Upper,
    Base::Base36Lower,
    Base::Base36Upper,
    Base::Base58Btc,
    Base::Base64,
    Base::Base64Url,
];
/// The digest length of every supported hash function except identity, in bytes.
const DIGEST_BYTES: usize = 32;

impl ContentId {
    /// Parses a CID in binary or text form. Text is either `Qm…` (version 0) or multibase (version 1). The forms are
    /// unambiguous because a binary CID starts with 0x01 or 0x12.
    ///
    /// # Errors
    /// Returns an error if the CID is malformed, is too long, or uses an unsupported hash function.
    pub fn parse(bytes: &[u8]) -> Result<Self, AttestationError> {
        limit("bytes in a content identifier", bytes.len(), CONTENT_ID_BYTES_MAX)?;
        if matches!(bytes.first(), Some(0x01 | 0x12)) {
            return Self::parse_binary(bytes);
        }
        let text = std::str::from_utf8(bytes).ok().filter(|text| text.is_ascii());
        let text = text.ok_or(malformed("neither a binary CID nor ASCII text"))?;
        Self::parse_binary(&decode_text(text).ok_or(malformed("not a valid CIDv0 or CIDv1"))?)
    }

    /// Parses a binary CID, as found in links and archives.
    ///
    /// # Errors
    /// Returns the same errors as [`Self::parse`]. Trailing bytes are an error.
    pub fn parse_binary(bytes: &[u8]) -> Result<Self, AttestationError> {
        limit("bytes in a content identifier", bytes.len(), CONTENT_ID_BYTES_MAX)?;
        let (id, rest) = Self::split(bytes)?;
        if rest.is_empty() { Ok(id) } else { Err(malformed("trailing bytes")) }
    }

    /// Parses a binary CID at the start of `bytes` and returns it with the remaining input.
    ///
    /// # Errors
    /// Returns an error if the CID is malformed or uses an unsupported hash function.
    pub fn split(bytes: &[u8]) -> Result<(Self, &[u8]), AttestationError> {
        let mut rest = bytes;
        let cid = Cid::read_bytes(&mut rest).map_err(|_| malformed("not a valid CIDv0 or CIDv1"))?;
        // Reject non-minimal varints, so that each CID has exactly one binary encoding.
        if !bytes.starts_with(&cid.to_bytes()) {
            return Err(malformed("not in canonical form"));
        }
        Ok((Self::supported(cid)?, rest))
    }

    fn supported(cid: Cid) -> Result<Self, AttestationError> {
        let multihash = cid.hash();
        let hash = match multihash.code() {
            0x00 => HashFunction::Identity,
            0x12 => HashFunction::Sha2_256,
            0x1b => HashFunction::Keccak256,
            0x1e => HashFunction::Blake3,
            code => return Err(AttestationError::UnsupportedHash { code }),
        };
        // Reject truncated digests, which are weaker.
        if hash != HashFunction::Identity && multihash.digest().len() != DIGEST_BYTES {
            return Err(malformed("digest is not 32 bytes"));
        }
        Ok(Self { cid, hash })
    }

    /// Computes the version 1 CID of a block.
    ///
    /// # Errors
    /// Returns an error if the meter is exhausted, or if the identity hash is used for a block of more than 64 bytes.
    pub fn for_block(
        codec: Codec,
        hash: HashFunction,
        block: &[u8],
        meter: &mut dyn Meter,
    ) -> Result<Self, AttestationError> {
        let codec = match codec {
            Codec::Raw => RAW,
            Codec::DagPb => DAG_PB,
            Codec::Other(code) => code,
        };
        let digest = hash.digest(block, meter)?;
        let multihash = multihash::Multihash::wrap(hash.code(), &digest)
            .map_err(|_| malformed("digest is longer than 64 bytes"))?;
        Ok(Self { cid: Cid::new_v1(codec, multihash), hash })
    }

    /// Returns the format of the block.
    pub fn codec(&self) -> Codec {
        match self.cid.codec() {
            RAW => Codec::Raw,
            DAG_PB => Codec::DagPb,
            other => Codec::Other(other),
        }
    }

    /// Returns the hash function.
    pub fn hash(&self) -> HashFunction {
        self.hash
    }

    /// Returns the digest if an [`Excerpt`](crate::Excerpt) can stand for the block, which needs raw data and SHA-256.
    pub(crate) fn excerpt_digest(&self) -> Option<alloy_primitives::B256> {
        let is_supported = self.codec() == Codec::Raw && self.hash == HashFunction::Sha2_256;
        self.cid.hash().digest().try_into().ok().filter(|_| is_supported)
    }

    /// Returns the binary encoding.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.cid.to_bytes()
    }

    /// Verifies that `block` hashes to this CID.
    ///
    /// # Errors
    /// Returns [`AttestationError::BlockMismatch`] if the hash differs, or an error if the meter is exhausted.
    pub fn check(&self, block: &[u8], meter: &mut dyn Meter) -> Result<(), AttestationError> {
        if self.hash.digest(block, meter)? == self.cid.hash().digest() {
            Ok(())
        } else {
            Err(AttestationError::BlockMismatch)
        }
    }
}

impl HashFunction {
    fn code(self) -> u64 {
        match self {
            Self::Identity => 0x00,
            Self::Sha2_256 => 0x12,
            Self::Keccak256 => 0x1b,
            Self::Blake3 => 0x1e,
        }
    }

    fn digest(self, block: &[u8], meter: &mut dyn Meter) -> Result<Vec<u8>, AttestationError> {
        meter.spend(Work::Hash { bytes: block.len() })?;
        Ok(match self {
            Self::Identity => block.to_vec(),
            Self::Sha2_256 => sha256(block).to_vec(),
            Self::Keccak256 => keccak256(block).to_vec(),
            Self::Blake3 => blake3::hash(block).as_bytes().to_vec(),
        })
    }
}

impl fmt::Display for ContentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cid.fmt(f)
    }
}

impl fmt::Debug for ContentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cid.fmt(f)
    }
}

/// Decodes a textual CID to its binary form.
fn decode_text(text: &str) -> Option<Vec<u8>> {
    if Version::is_v0_str(text) {
        return Base::Base58Btc.decode(text).ok();
    }
    let (base, bytes) = multibase::decode(text).ok()?;
    BASES.contains(&base).then_some(bytes)
}

fn malformed(reason: &'static str) -> AttestationError {
    AttestationError::ContentId { reason }
}
