//! [`LightClient`]: from a hash that is trusted to the chain's head, through nodes that are not.
use crate::{AccountProof, ProofError};
use alloc::{borrow::ToOwned, vec::Vec};
use alloy_consensus::Header;
use alloy_primitives::{Address, B256, Bytes, U256, address, keccak256};
use alloy_rlp::Decodable;
use pervade_light::{
    CommitCertificate, LightState, LightStep, Secp256k1Verifier, ValidatorConfig, decode_validator_set,
    encode_validator_set, signing::ChainIdentity,
};

/// Contract that keeps hashes of past blocks (EIP-2935).
pub const HISTORY_ADDRESS: Address = address!("0000F90827F1C53a10cb7A02335B175320002935");
/// Blocks whose hashes it keeps.
pub const HISTORY_BLOCKS: u64 = 8_191;

/// A header with the certificate that decided it, as `pervade_getCommitCertificate` answers.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct CertifiedHeader {
    /// RLP of the header.
    pub header: Bytes,
    /// The certificate; none if the node has none.
    pub certificate: Option<Bytes>,
}

/// A header that names other validators than those who decided it, as `pervade_getValidatorChanges` answers.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "camelCase"))]
pub struct ValidatorChange {
    /// The header.
    #[cfg_attr(feature = "serde", serde(flatten))]
    pub block: CertifiedHeader,
    /// Who decides what follows.
    pub next_validators: Vec<ValidatorConfig>,
}

/// A header that is believed, and the validators that decide what follows it.
///
/// A node can hide new blocks; it cannot make any up, unless more than a third of a set that once decided blocks signs what it
/// likes. So look at the header's time, too.
pub struct LightClient {
    chain: ChainIdentity,
    verifier: Secp256k1Verifier,
    state: LightState,
    validators: Vec<ValidatorConfig>,
    encoded: Bytes,
    header: Header,
}

impl LightClient {
    /// Begins at the block with this hash, which is trusted: the genesis block, or a checkpoint. `header` and `validators`
    /// may come from any node.
    ///
    /// # Errors
    /// The header does not have the hash, or names other validators.
    pub fn new(
        chain: ChainIdentity,
        trusted: B256,
        header: &[u8],
        validators: &[ValidatorConfig],
    ) -> Result<Self, ProofError> {
        let decoded = decode_header(header)?;
        if keccak256(header) != trusted {
            return Err(ProofError::Ancestor { number: decoded.number });
        }
        Ok(Self {
            chain,
            verifier: Secp256k1Verifier::default(),
            state: LightState::begin(decoded.number, trusted, named(&decoded), validators)?,
            validators: validators.to_vec(),
            encoded: Bytes::copy_from_slice(header),
            header: decoded,
        })
    }

    /// Where it is, to go on from after a restart.
    ///
    /// ```text
    /// 0   4   bytes of the header, big-endian
    /// 4       header, RLP
    ///         validators, as the header's extraData hashes them
    /// ```
    pub fn save(&self) -> Vec<u8> {
        let length = u32::try_from(self.encoded.len()).unwrap_or(u32::MAX);
        [&length.to_be_bytes()[..], &self.encoded, &encode_validator_set(&self.validators)].concat()
    }

    /// Goes on from what [`Self::save`] gave. It is trusted: keep it where nobody else writes.
    ///
    /// # Errors
    /// The bytes are damaged.
    pub fn restore(chain: ChainIdentity, saved: &[u8]) -> Result<Self, ProofError> {
        let damaged = ProofError::Malformed { what: "the saved state" };
        let Some((length, rest)) = saved.split_first_chunk::<4>() else { return Err(damaged) };
        let length = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        let Some((header, validators)) = rest.split_at_checked(length) else { return Err(damaged) };
        Self::new(chain, keccak256(header), header, &decode_validator_set(validators)?)
    }

    /// The chain that it follows.
    #[cfg(feature = "http")]
    pub(crate) const fn chain(&self) -> ChainIdentity {
        self.chain
    }

    /// The newest header that is believed.
    pub const fn header(&self) -> &Header {
        &self.header
    }

    /// Its hash.
    pub const fn hash(&self) -> B256 {
        self.state.block_hash
    }

    /// Takes a step to a block that names other validators.
    ///
    /// # Errors
    /// It is not decided by the validators in office, or not after the header that is believed.
    pub fn follow(&mut self, change: &ValidatorChange) -> Result<(), ProofError> {
        self.advance(&change.block, Some(&change.next_validators))
    }

    /// Takes a step to a later block. `false`: it names other validators; there is a change to follow before it.
    ///
    /// # Errors
    /// It is not decided by the validators in office, or before the header that is believed. An honest node shows such a block
    /// when other validators have decided in between, and this block brings the known ones back: follow its changes first.
    pub fn finish(&mut self, block: &CertifiedHeader) -> Result<bool, ProofError> {
        if keccak256(&block.header) == self.hash() {
            return Ok(true);
        }
        if named(&decode_header(&block.header)?) != self.state.validators.hash() {
            return Ok(false);
        }
        self.advance(block, None)?;
        Ok(true)
    }

    fn advance(&mut self, block: &CertifiedHeader, next: Option<&[ValidatorConfig]>) -> Result<(), ProofError> {
        let header = decode_header(&block.header)?;
        let certificate = block.certificate.as_ref().ok_or(ProofError::NoCertificate { number: header.number })?;
        let step = LightStep {
            height: header.number,
            block_hash: keccak256(&block.header),
            extra_data: named(&header),
            certificate: CommitCertificate::decode_exact(certificate)?,
            next_validators: next.map(ToOwned::to_owned),
        };
        let before = self.state.validators.hash();
        self.state.advance(&step, &self.chain, &self.verifier)?;
        // Nobody has looked at a list that comes with a header which names the same validators as before.
        if let Some(next) = next.filter(|_| self.state.validators.hash() != before) {
            self.validators = next.to_vec();
        }
        (self.encoded, self.header) = (block.header.clone(), header);
        Ok(())
    }

    /// The slot of [`HISTORY_ADDRESS`] that holds the hash of an earlier block; `None` if the head has forgotten it.
    pub fn history_slot(&self, number: u64) -> Option<B256> {
        let age = self.header.number.checked_sub(number)?;
        let place = number.checked_rem(HISTORY_BLOCKS)?;
        (1..=HISTORY_BLOCKS).contains(&age).then(|| B256::from(U256::from(place)))
    }

    /// An earlier header, by the hash that the chain itself keeps of it. `proof` is of [`HISTORY_ADDRESS`] and
    /// [`Self::history_slot`], at the block that is believed.
    ///
    /// # Errors
    /// The header is not an ancestor of the one that is believed, or too old.
    pub fn ancestor(&self, header: &[u8], proof: &AccountProof) -> Result<Header, ProofError> {
        let decoded = decode_header(header)?;
        let unknown = ProofError::Ancestor { number: decoded.number };
        let Some(slot) = self.history_slot(decoded.number) else { return Err(unknown) };
        let proved = proof.verify(self.header.state_root, HISTORY_ADDRESS, &[slot])?;
        let kept = proved.slots.first().copied().unwrap_or_default();
        if B256::from(kept) == keccak256(header) { Ok(decoded) } else { Err(unknown) }
    }
}

/// Hash of the set that decides the next block; zero, which is no set's, where the header has none.
fn named(header: &Header) -> B256 {
    B256::try_from(&header.extra_data[..]).unwrap_or_default()
}

pub(crate) fn decode_header(mut bytes: &[u8]) -> Result<Header, ProofError> {
    match Header::decode(&mut bytes) {
        Ok(header) if bytes.is_empty() => Ok(header),
        _ => Err(ProofError::Malformed { what: "a header" }),
    }
}
