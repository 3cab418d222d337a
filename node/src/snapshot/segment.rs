//! Segments: consecutive old blocks with their receipts and certificates, which peers send during a backfill.
//!
//! ```text
//! be4           length of the segment, including these four bytes
//! for each block, newest first, as RLP strings:   block │ certificate │ one receipt (EIP-2718) per transaction
//! ```
use super::proof::find_body_mismatch;
use crate::ledger::Ledger;
use alloy_consensus::{ReceiptWithBloom, TxReceipt, proofs::ordered_trie_root_with_encoder};
use alloy_eips::{Decodable2718, Encodable2718};
use alloy_primitives::{B256, Bytes};
use alloy_rlp::Encodable;
use pervade_chainspec::{ChainSpec, params::BLOCK_BODY_BYTES_MAX};
use pervade_storage::{Block, ExecutedBlock, Receipt, Storage, StorageError};
use std::sync::Arc;

/// The size at which a segment is full. It holds about 500 empty blocks.
const FULL_BYTES: usize = 512 << 10;
/// The maximum size of a segment, ten times the log data that the default gas limit can pay for.
const SEGMENT_BYTES_MAX: usize = 256 << 20;
const LENGTH_BYTES: usize = 4;

/// Reads the segment that starts with block `newest`. Returns `None` if that block or its certificate is not stored.
pub(super) fn read(storage: &Storage, newest: u64) -> Result<Option<Vec<u8>>, StorageError> {
    let mut segment = vec![0; LENGTH_BYTES];
    for number in (storage.first_block().max(1)..=newest).rev() {
        let found = (storage.block(number)?, storage.certificate(number)?, storage.receipts(number)?);
        let (Some(block), Some(certificate), Some(receipts)) = found else { break };
        alloy_rlp::encode(&block.block)[..].encode(&mut segment);
        certificate.encode(&mut segment);
        for receipt in receipts.iter() {
            receipt.clone().into_with_bloom().encoded_2718()[..].encode(&mut segment);
        }
        if segment.len() >= FULL_BYTES {
            break;
        }
    }
    let bytes = u32::try_from(segment.len()).unwrap_or(u32::MAX);
    segment[..LENGTH_BYTES].copy_from_slice(&bytes.to_be_bytes());
    Ok(length(&segment).map(|_| segment))
}

/// Returns the declared length of the segment that starts with `prefix`, or `None` if it is empty or too long.
pub(super) fn length(prefix: &[u8]) -> Option<usize> {
    let length = u32::from_be_bytes(*prefix.first_chunk()?) as usize;
    (LENGTH_BYTES < length && length <= SEGMENT_BYTES_MAX).then_some(length)
}

/// Decodes and verifies a segment, from the block with `hash` down to block `oldest` at most. The hash authenticates
/// everything except the certificates.
///
/// # Errors
/// Returns a description of the forged data.
pub(super) fn verify(
    spec: &ChainSpec,
    segment: &[u8],
    mut hash: B256,
    oldest: u64,
) -> Result<Vec<(ExecutedBlock, Bytes)>, String> {
    let mut rest = segment.get(LENGTH_BYTES..).unwrap_or_default();
    let mut blocks = Vec::new();
    loop {
        let block = verify_block(string(&mut rest)?, hash)?;
        let certificate = Bytes::copy_from_slice(string(&mut rest)?);
        let receipts = verify_receipts(&mut rest, &block)?;
        let number = block.header.number;
        hash = block.header.parent_hash;
        let executed = ExecutedBlock {
            block: Arc::new(Ledger::recover(block, &|_| None).map_err(|error| error.to_string())?),
            receipts: Arc::new(receipts),
            state: Arc::default(),
            // Blocks decided by validators have no difficulty.
            total_difficulty: spec.genesis_header().difficulty,
            next_validators: None,
        };
        blocks.push((executed, certificate));
        if rest.is_empty() || number <= oldest || segment.len() - rest.len() >= FULL_BYTES {
            return Ok(blocks);
        }
    }
}

fn verify_block(bytes: &[u8], hash: B256) -> Result<Block, String> {
    if bytes.len() > BLOCK_BODY_BYTES_MAX {
        return Err(format!("a block has more than {BLOCK_BODY_BYTES_MAX} bytes"));
    }
    let block: Block = alloy_rlp::decode_exact(bytes).map_err(|error| format!("RLP: {error}"))?;
    if block.header.hash_slow() != hash {
        return Err(format!("the header does not hash to {hash}"));
    }
    match find_body_mismatch(&block) {
        Some(field) => Err(format!("the {field} of block {hash} do not match its header")),
        None => Ok(block),
    }
}

/// Verifies the receipts root before decoding, because forged receipts could expand to many times their size in memory.
fn verify_receipts(rest: &mut &[u8], block: &Block) -> Result<Vec<Receipt>, String> {
    let encoded = block.body.transactions.iter().map(|_| string(rest)).collect::<Result<Vec<_>, _>>()?;
    let root = ordered_trie_root_with_encoder(&encoded, |receipt, out| out.extend_from_slice(receipt));
    if root != block.header.receipts_root {
        return Err(format!("the receipts of block {} do not match its header", block.header.number));
    }
    let decode = |bytes| ReceiptWithBloom::<Receipt>::decode_2718_exact(bytes).map(|decoded| decoded.receipt);
    encoded.into_iter().map(decode).collect::<Result<_, _>>().map_err(|error| error.to_string())
}

fn string<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], String> {
    alloy_rlp::Header::decode_bytes(rest, false).map_err(|error| format!("RLP: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segment_and_block_sizes_are_limited() {
        let is_accepted = |bytes: usize| length(&(bytes as u32).to_be_bytes()).is_some();
        let edges = [LENGTH_BYTES, LENGTH_BYTES + 1, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MAX + 1];
        assert_eq!(edges.map(is_accepted), [false, true, true, false]);
        let error_for = |bytes| verify_block(&vec![0; bytes], B256::ZERO).unwrap_err();
        assert!(error_for(BLOCK_BODY_BYTES_MAX).starts_with("RLP"));
        assert!(error_for(BLOCK_BODY_BYTES_MAX + 1).contains("more than"));
    }
}
