//! Tests of ranges of IPFS blocks that are too large for one transaction.
use super::*;
use pervade_attestation::{
    Codec, ContentId, CountingMeter, Excerpt, HashFunction, ShortProof, limits::SEGMENT_BYTES, shorten_proof,
};
use pervade_contracts::limits::TRANSACTION_GAS_MAX;

/// Returns a block in which no run of bytes repeats, and its identifier.
fn block_of(length: usize) -> (ContentId, Vec<u8>) {
    let block: Vec<u8> = (0u32..).flat_map(u32::to_be_bytes).take(length).collect();
    (ContentId::for_block(Codec::Raw, HashFunction::Sha2_256, &block, &mut CountingMeter::default()).unwrap(), block)
}

fn shorten<'a>(id: &ContentId, block: &'a [u8], offset: usize, length: usize) -> ShortProof<'a> {
    shorten_proof(id, offset as u64, length as u64, &[block], &mut CountingMeter::default()).unwrap()
}

fn verify(id: &ContentId, offset: usize, length: usize, block: &[u8]) -> abi::verifyContentCall {
    let blocks = vec![Bytes::copy_from_slice(block)];
    abi::verifyContentCall { cid: id.to_bytes().into(), offset: offset as u64, length: length as u32, blocks }
}

fn prove(segment: &Excerpt<'_>) -> abi::proveSegmentCall {
    abi::proveSegmentCall { digest: segment.start.digest, segment: segment.to_bytes().into() }
}

fn assert_invalid<C: SolCall>(harness: &mut Harness, call: &C, what: &str) {
    assert!(send(harness, BOB, call).is_err_and(|failure| failure.is(&abi::InvalidContent {})), "{what}");
}

#[test]
fn a_chunk_of_one_mebibyte_is_read_with_ordinary_transactions() {
    let (mut harness, _) = opened();
    let (id, block) = block_of(1 << 20);
    let proof = shorten(&id, &block, 100, 24 << 10);
    let read = verify(&id, 100, 24 << 10, &proof.blocks[0]);
    assert_invalid(&mut harness, &read, "no segment is proven");
    assert_invalid(&mut harness, &prove(&proof.segments[1]), "the last segment comes first");

    for segment in &proof.segments {
        send(&mut harness, BOB, &prove(segment)).unwrap();
        assert!(harness.gas_used < TRANSACTION_GAS_MAX / 4);
    }
    assert_eq!(send(&mut harness, BOB, &read).unwrap(), block[100..100 + (24 << 10)]);
    assert!(harness.gas_used < TRANSACTION_GAS_MAX / 4);

    // A repeated segment does not undo the progress, and later reads need no further ones.
    send(&mut harness, ALICE, &prove(&proof.segments[0])).unwrap();
    let digest = proof.segments[0].start.digest;
    assert_eq!(send(&mut harness, BOB, &abi::provenFromCall { digest }).unwrap(), SEGMENT_BYTES as u64);
    let across = 5 * SEGMENT_BYTES - 3;
    let later = verify(&id, across, 9, &shorten(&id, &block, across, 9).blocks[0]);
    assert_eq!(send(&mut harness, BOB, &later).unwrap(), block[across..across + 9]);

    // A call, which has more gas than a transaction, can also pass the whole block.
    let whole = verify(&id, 7, 9, &block);
    assert_eq!(send(&mut harness, BOB, &whole).unwrap(), block[7..16]);
    let (mut old, _) = opened_in_version_3();
    assert!(send(&mut old, BOB, &whole).is_err());
    let last = (1 << 20) - 9;
    assert_invalid(&mut old, &verify(&id, last, 9, &shorten(&id, &block, last, 9).blocks[0]), "version 3");
}

#[test]
fn the_end_of_a_block_proves_itself_with_any_padding() {
    let (mut harness, _) = opened();
    for extra in [1, 55, 56, 63, 64, 65, 119, 120] {
        let (id, block) = block_of(SEGMENT_BYTES + extra);
        let proof = shorten(&id, &block, SEGMENT_BYTES, extra);
        assert!(proof.segments.is_empty());
        let read = send(&mut harness, BOB, &verify(&id, SEGMENT_BYTES, extra, &proof.blocks[0]));
        assert_eq!(read.unwrap(), block[SEGMENT_BYTES..], "{extra}");
    }
}

#[test]
fn no_byte_of_an_excerpt_or_a_segment_can_change() {
    let (mut harness, _) = opened();
    let (id, block) = block_of(2 * SEGMENT_BYTES + 70);
    let offset = 2 * SEGMENT_BYTES - 10;
    let proof = shorten(&id, &block, offset, 5);
    let excerpt = &proof.blocks[0];
    let flipped = |bytes: &[u8], at: usize| {
        let mut bytes = bytes.to_vec();
        bytes[at] ^= 0x40;
        bytes
    };

    let last = prove(&proof.segments[0]);
    for at in 0..last.segment.len() {
        let forged = abi::proveSegmentCall { segment: flipped(&last.segment, at).into(), ..last.clone() };
        assert_invalid(&mut harness, &forged, &format!("byte {at} of the segment"));
    }
    send(&mut harness, BOB, &last).unwrap();
    assert_eq!(send(&mut harness, BOB, &verify(&id, offset, 5, excerpt)).unwrap(), block[offset..offset + 5]);
    for at in 0..excerpt.len() {
        assert!(send(&mut harness, BOB, &verify(&id, offset, 5, &flipped(excerpt, at))).is_err(), "byte {at}");
    }
    assert_invalid(&mut harness, &verify(&id, offset - 64, 5, excerpt), "before the excerpt");
    assert_invalid(&mut harness, &verify(&id, offset, 11, excerpt), "beyond the excerpt");
    let short = abi::proveSegmentCall { segment: excerpt.clone().into(), ..last };
    assert_invalid(&mut harness, &short, "less than a segment");
}
