//! Tests for single-signer and quorum verification.
use super::{Signer, encode, flips, untagged};
use crate::{AttestationError, CountingMeter, KeyType, PublicKey, verify_quorum, verify_signed};
use coset::{TaggedCborSerializable, cbor::Value};

const DATA: &[u8] = b"{\"price\": 42}";

fn signers(count: u8) -> Vec<Signer> {
    let types = [KeyType::Secp256k1, KeyType::P256, KeyType::Ed25519];
    (1..=count).map(|seed| Signer::new(types[usize::from(seed) % 3], seed)).collect()
}

fn keys(signers: &[Signer]) -> Vec<PublicKey> {
    signers.iter().map(Signer::key).collect()
}

fn quorum(messages: &[Vec<u8>]) -> Vec<u8> {
    encode(&Value::Array(messages.iter().cloned().map(Value::Bytes).collect()))
}

#[test]
fn accepts_any_listed_key_and_detects_bit_flips() {
    let signers = signers(4);
    let keys = keys(&signers);
    for signer in &signers {
        let message = signer.message(DATA).to_tagged_vec().unwrap();
        assert_eq!(verify_signed(&keys, &message, &mut CountingMeter::default()).unwrap().bytes, DATA);
        for flipped in flips(&message) {
            // Unprotected headers are not signed, but this message has none, so every flip must fail.
            assert!(verify_signed(&keys, &flipped, &mut CountingMeter::default()).is_err());
        }
    }
    let unknown_signer_message = Signer::new(KeyType::P256, 99).message(DATA).to_tagged_vec().unwrap();
    assert_eq!(
        verify_signed(&keys, &unknown_signer_message, &mut CountingMeter::default()),
        Err(AttestationError::Signature)
    );
}

#[test]
fn quorum_needs_more_than_two_thirds_on_same_payload() {
    let signers = signers(6);
    let keys = keys(&signers);
    let signed_by = |numbers: &[usize], data: &[u8]| -> Vec<Vec<u8>> {
        numbers.iter().map(|number| untagged(signers[*number].message(data))).collect()
    };
    let check = |messages: &[Vec<u8>]| verify_quorum(&keys, &quorum(messages), &mut CountingMeter::default());
    assert_eq!(check(&signed_by(&[5, 0, 2, 1, 4], DATA)).unwrap().bytes, DATA);
    assert_eq!(
        check(&signed_by(&[0, 1, 2, 3], DATA)),
        Err(AttestationError::Signature),
        "four of six is not more than two thirds"
    );
    assert!(check(&signed_by(&[0, 1, 2, 3, 3], DATA)).is_err(), "duplicate signer");
    assert!(check(&[signed_by(&[0, 1, 2, 3], DATA), signed_by(&[4], b"other")].concat()).is_err());
    assert!(check(&signed_by(&[0, 1, 2, 3, 4, 5, 0], DATA)).is_err(), "more messages than keys");
    assert!(check(&[]).is_err());
    // Messages may also be embedded directly instead of being wrapped in byte strings.
    let items: Vec<u8> = [&[0x85][..], &signed_by(&[0, 1, 2, 3, 4], DATA).concat()].concat();
    assert_eq!(verify_quorum(&keys, &items, &mut CountingMeter::default()).unwrap().bytes, DATA);
    assert!(
        verify_quorum(&keys, &signed_by(&[0], DATA)[0], &mut CountingMeter::default()).is_err(),
        "a single message is not an array of messages"
    );
}
