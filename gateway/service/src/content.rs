//! Proves a range of an IPFS file to the chain, with segments first if its blocks are too large for a report.
use crate::{
    GatewayError,
    chain::{Chain, ContentRange, unless_reverted},
    transactions::Call,
};
use alloy_primitives::{B256, Bytes};
use alloy_sol_types::{SolCall, SolValue};
use pervade_attestation::{ContentId, CountingMeter, Excerpt, shorten_proof};
use pervade_chainspec::params::CONTRACT_DATABASE_ADDRESS;
use pervade_contracts::{IContractDatabase, Rules};
use serde_json::json;

/// The gas of a segment's transaction besides its data, which covers the base fee of a transaction and two new slots.
const SEGMENT_GAS: u64 = 120_000;
/// The highest gas of a byte of calldata (EIP-7623).
const BYTE_GAS: u64 = 40;

/// A part of a large block, which the chain must have verified before the report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ContentSegment {
    digest: B256,
    offset: u64,
    input: Bytes,
}

impl ContentSegment {
    fn new(excerpt: &Excerpt<'_>) -> Self {
        let digest = excerpt.start.digest;
        let call = IContractDatabase::proveSegmentCall { digest, segment: excerpt.to_bytes().into() };
        Self { digest, offset: excerpt.start.offset as u64, input: call.abi_encode().into() }
    }

    /// Returns the hash of the block.
    pub(crate) fn digest(&self) -> B256 {
        self.digest
    }

    /// Returns the transaction. Its gas cannot be estimated while the segment before it is pending.
    pub(crate) fn call(&self) -> Call {
        let gas = SEGMENT_GAS + BYTE_GAS * self.input.len() as u64;
        Call { to: CONTRACT_DATABASE_ADDRESS, input: self.input.clone(), gas: Some(gas) }
    }
}

/// The result of a report for content, and the segments that it relies on.
pub(crate) struct ContentProof {
    /// `abi.encode(bytes[] blocks)`.
    pub(crate) result: Vec<u8>,
    pub(crate) segments: Vec<ContentSegment>,
}

/// Makes a proof from the verified blocks of a range. Returns `None` if the chain cannot take it.
///
/// # Errors
/// Returns an error if a call to the node fails.
pub(crate) async fn prove(
    chain: &Chain,
    range: &ContentRange,
    blocks: &[&[u8]],
) -> Result<Option<ContentProof>, GatewayError> {
    if let Some(result) = encode(blocks) {
        return Ok(Some(ContentProof { result, segments: Vec::new() }));
    }
    // Protocol version 3 has neither this function nor excerpts.
    if unless_reverted(proven_from(chain, B256::ZERO).await)?.is_none() {
        return Ok(None);
    }
    Ok(prove_with_excerpts(range, blocks))
}

fn prove_with_excerpts(range: &ContentRange, blocks: &[&[u8]]) -> Option<ContentProof> {
    let id = ContentId::parse(&range.cid).ok()?;
    let proof = shorten_proof(&id, range.offset.to(), range.length.to(), blocks, &mut CountingMeter::default()).ok()?;
    let result = encode(&proof.blocks)?;
    Some(ContentProof { result, segments: proof.segments.iter().map(ContentSegment::new).collect() })
}

/// Encodes the blocks if they fit into a report.
fn encode(blocks: &[impl AsRef<[u8]>]) -> Option<Vec<u8>> {
    let blocks: Vec<_> = blocks.iter().map(|block| Bytes::copy_from_slice(block.as_ref())).collect();
    Some((blocks,).abi_encode_params()).filter(|result| result.len() <= Rules::LATEST.limits.content_proof_bytes_max)
}

/// Removes the segments that the chain has verified, for this request or any other.
///
/// # Errors
/// Returns an error if a call to the node fails.
pub(crate) async fn drop_proven(chain: &Chain, segments: &mut Vec<ContentSegment>) -> Result<(), GatewayError> {
    let mut digests: Vec<_> = segments.iter().map(|segment| segment.digest).collect();
    digests.dedup();
    for digest in digests {
        let from = proven_from(chain, digest).await?;
        segments.retain(|segment| segment.digest != digest || segment.offset < from);
    }
    Ok(())
}

async fn proven_from(chain: &Chain, digest: B256) -> Result<u64, GatewayError> {
    chain.call_contract(CONTRACT_DATABASE_ADDRESS, &IContractDatabase::provenFromCall { digest }, json!({})).await
}
