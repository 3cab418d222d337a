use super::{
    layout::{Counters, StoredBatch},
    *,
};
use alloc::{collections::BTreeMap, vec, vec::Vec};
use alloy_primitives::{Bytes, keccak256};
use alloy_trie::{
    Nibbles,
    nodes::{ExtensionNode, LeafNode, RlpNode},
    proof::verify_proof,
};

fn numbered(number: u32) -> B256 {
    keccak256(number.to_be_bytes())
}

/// Returns a key that shares its first `shared` bytes with others, which gives the trie extension nodes.
fn key(number: u32, shared: usize) -> B256 {
    let mut key = numbered(number);
    key[..shared].fill(0x11);
    key
}

fn entries(count: u32) -> BTreeMap<B256, B256> {
    (0..count).map(|number| (key(number, [0, 3, 31][number as usize % 3]), numbered(!number))).collect()
}

#[test]
fn proves_the_value_or_the_absence_of_every_key() {
    for count in [0, 1, 2, 3, 17, 200] {
        let entries = entries(count);
        let absent = (1_000..1_032).map(|number| key(number, number as usize % 32));
        let keys: Vec<_> = entries.keys().copied().chain(absent).collect();
        let (found, proofs) = proofs(entries.clone().into_iter().rev(), &keys);
        assert_eq!(found, root(entries.clone()));
        for (key, proof) in keys.iter().zip(proofs) {
            let value = entries.get(key).copied();
            assert_eq!(verify(found, *key, &proof), Ok(value));
            verify_proof(found, Nibbles::unpack(key), value.map(|value| value.to_vec()), &proof).unwrap();
        }
    }
}

#[test]
fn no_other_proof_hides_or_changes_a_value() {
    let entries = entries(60);
    let keys: Vec<_> = entries.keys().copied().collect();
    let (root, proofs) = proofs(entries, &keys);
    for (key, proof) in keys.iter().zip(&proofs) {
        for length in 0..proof.len() {
            assert_eq!(verify(root, *key, &proof[..length]), Err(ProofError::WrongNodes));
            let mut changed = proof.clone();
            changed[length] = [&proof[length][..], &[0]].concat().into();
            assert_eq!(verify(root, *key, &changed), Err(ProofError::WrongNodes));
        }
        assert_eq!(verify(root, *key, &[&proof[..], &proof[..1]].concat()), Err(ProofError::WrongNodes));
        for other in proofs.iter().filter(|other| *other != proof) {
            assert!(verify(root, *key, other).is_err());
        }
    }
}

#[test]
fn rejects_roots_of_malformed_tries() {
    let path = Nibbles::unpack(B256::ZERO);
    let leaf = |key, bytes| Bytes::from(alloy_rlp::encode(LeafNode::new(key, vec![7; bytes])));
    let extended = |nibbles: usize, child: Bytes| {
        let extension = ExtensionNode::new(path.slice(..nibbles), RlpNode::from_rlp(&child));
        vec![alloy_rlp::encode(extension).into(), child]
    };
    let check = |proof: &[Bytes]| verify(keccak256(&proof[0]), B256::ZERO, proof);
    assert_eq!(check(&extended(2, leaf(path.slice(2..), 32))), Ok(Some(B256::repeat_byte(7))));
    for proof in [
        extended(2, leaf(path.slice(3..), 32)),
        extended(0, leaf(path, 32)),
        extended(64, leaf(Nibbles::new(), 32)),
        extended(62, leaf(path.slice(62..), 1)),
        vec![leaf(path.slice(1..), 32)],
        vec![leaf(path, 31)],
        vec![leaf(path, 33)],
        vec![[leaf(path, 32).to_vec(), vec![0; PROOF_NODE_BYTES_MAX]].concat().into()],
        vec![Bytes::new()],
        vec![Bytes::from_static(&[0xf9, 0xff, 0xff])],
    ] {
        assert_eq!(check(&proof), Err(ProofError::MalformedTrie), "{proof:?}");
    }
}

#[test]
fn a_leaf_binds_the_boundary_between_payload_and_signature() {
    let message = |payload, signature| MessageRef {
        time_ms: 1,
        mapping: B256::ZERO,
        possible_duplicate: false,
        is_backlog: false,
        payload,
        signature,
    };
    assert_ne!(leaf(B256::ZERO, message(b"ab", b"c")), leaf(B256::ZERO, message(b"a", b"bc")));
}

#[test]
fn a_batch_overlaps_every_second_that_it_touches() {
    let batch = BatchHeader { count: 1, firstMs: 10_999, lastMs: 20_000, ..BatchHeader::default() };
    let spans = [(0, 10), (0, 11), (20, 21), (21, u64::MAX), (15, 15)];
    assert_eq!(spans.map(|(from, to)| batch.overlaps(from, to)), [false, true, true, false, false]);
    assert!(!BatchHeader { count: 0, ..batch }.overlaps(0, 11), "a removed batch overlaps nothing");
}

#[test]
fn a_tombstone_applies_to_every_batch_that_touches_its_days() {
    let batch = BatchHeader { firstMs: 48 * HOUR_MS - 1, lastMs: 72 * HOUR_MS, ..BatchHeader::default() };
    let of_day = |day| Tombstone { firstDay: day, lastDay: day, ..Tombstone::default() };
    assert_eq!([0, 1, 2, 3, 4].map(|day| of_day(day).applies_to(&batch)), [false, true, true, true, false]);
}

#[test]
fn words_hold_the_largest_values_of_their_fields() {
    let last_ms = (1 << 46) - 1;
    let batch = StoredBatch {
        count: (1 << 24) - 1,
        first_ms: 1,
        last_ms,
        block_time: (1 << 36) - 1,
        block_number: (1 << 40) - 2,
        sequence: (1 << 40) - 1,
        gateway_index: (1 << 24) - 3,
    };
    assert_eq!(StoredBatch::from_word(batch.word()), batch);
    let counters =
        Counters { batches: (1 << 40) - 1, max_span_days: (1 << 24) - 1, gateways: 5, ..Counters::default() };
    assert_eq!(Counters::from_word(counters.word()), counters);
}
