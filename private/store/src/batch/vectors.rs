//! Checks the test vectors in the specification of private streams, which an independent implementation has computed.
use super::{Leaf, trie_leaves};
use crate::Span;
use alloy_primitives::{Address, B256, keccak256};
use pervade_contracts::private::{self, MessageRef};

const PAGE: &str = include_str!("../../../../docs/specification/private-streams.md");
const SECRET: B256 = B256::repeat_byte(0x11);
const TEMPLATE: &str = "urn:example:truck:{{N}}";

#[track_caller]
fn assert_listed(name: &str, value: B256) {
    let row = format!("| {name} | `{value}` |");
    assert!(PAGE.lines().any(|line| line == row), "the specification lacks {row}");
}

fn blinded_id() -> B256 {
    private::blinded_id(private::device_salt(SECRET, TEMPLATE), TEMPLATE)
}

fn stream() -> B256 {
    private::stream_name(Address::repeat_byte(0x22), blinded_id())
}

fn tag(device: u8) -> B256 {
    let id = format!("urn:example:truck:{device}");
    private::instance_tag(stream(), private::device_salt(SECRET, &id), &id)
}

fn leaves(device: u8) -> Vec<Leaf> {
    let payload = format!(r#"{{"t":{device}}}"#);
    let leaf = |index: u8| {
        let message = MessageRef {
            time_ms: 1_900_000_000_000 + 1_000 * u64::from(device) + u64::from(index),
            mapping: B256::repeat_byte(0x44),
            possible_duplicate: index == 1,
            is_backlog: false,
            payload: payload.as_bytes(),
            signature: if index == 2 { &[0x55; 65] } else { &[] },
        };
        let span = Span { first_ms: message.time_ms - 60_000, last_ms: message.time_ms };
        Leaf { index, span, hash: private::leaf(keccak256([device, index]), message) }
    };
    (0..=device % 3).map(leaf).collect()
}

/// Returns the trie key and value of a device.
fn entry(device: u8) -> (B256, B256) {
    (
        private::trie_key(tag(device), Address::repeat_byte(0x33), 7),
        private::device_value(&trie_leaves(&leaves(device))),
    )
}

#[test]
fn hashes_match_the_specification() {
    assert_listed("Blinded ID", blinded_id());
    assert_listed("Stream", stream());
    assert_listed("Definition hash", private::definition_hash(SECRET, TEMPLATE, b"{}"));
    assert_listed("Salt of device 2", private::device_salt(SECRET, "urn:example:truck:2"));
    assert_listed("Tag of device 2", tag(2));
    for Leaf { index, hash, .. } in leaves(2) {
        assert_listed(&format!("Leaf {index} of device 2"), hash);
    }
    assert_listed("Key of device 2", entry(2).0);
    assert_listed("Value of device 2", entry(2).1);
}

#[test]
fn roots_and_proofs_match_the_specification() {
    for count in [1, 2, 5, 7, 9] {
        let (root, proofs) = private::proofs((1..=count).map(entry), &[entry(1).0, entry(10).0]);
        assert_listed(&format!("Root of {count}"), root);
        assert_eq!(private::root((1..=count).rev().map(entry)), root);
        for (device, proof) in [1, 10].into_iter().zip(proofs) {
            assert_listed(&format!("Proof of {count} for device {device}"), keccak256(proof.concat()));
            let (key, value) = entry(device);
            assert_eq!(private::verify(root, key, &proof), Ok((device <= count).then_some(value)));
        }
    }
}
