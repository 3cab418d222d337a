//! Tests for COSE_Sign1 messages.
use super::{Signer, encode, untagged};
use crate::{AttestationError, CountingMeter, KeyType, Sign1};
use coset::{CoseSign1Builder, HeaderBuilder, ProtectedHeader, TaggedCborSerializable, cbor::Value, iana};
use pervade_rules::Rules;

fn parse(bytes: &[u8]) -> Result<Sign1, AttestationError> {
    Sign1::parse(bytes, &mut CountingMeter::default())
}

fn accepted(signer: &Signer, bytes: &[u8]) -> bool {
    parse(bytes).is_ok_and(|message| message.verify(&signer.key(), &[], &mut CountingMeter::default()).is_ok())
}

#[test]
fn verifies_each_algorithm_with_its_key_type() {
    for signer in Signer::all() {
        let bytes = untagged(signer.message(b"content"));
        let message = parse(&bytes).unwrap();
        assert_eq!(message.payload(), b"content");
        let mut meter = CountingMeter::default();
        assert_eq!(message.verify(&signer.key(), &[], &mut meter), Ok(()));
        assert_eq!(meter.secp256k1 + meter.p256 + meter.ed25519, 1);
        assert!(meter.hashed_words > 0);
        for other in Signer::all().iter().filter(|other| other.key_type() != signer.key_type()) {
            assert_eq!(message.verify(&other.key(), &[], &mut meter), Err(AttestationError::Signature));
        }
        let other_signer = Signer::new(signer.key_type(), 8);
        assert_eq!(message.verify(&other_signer.key(), &[], &mut meter), Err(AttestationError::Signature));
    }
}

#[test]
fn signature_covers_external_aad() {
    let signer = Signer::new(KeyType::P256, 7);
    let protected = HeaderBuilder::new().algorithm(iana::Algorithm::ES256).build();
    let builder = CoseSign1Builder::new().protected(protected).payload(b"content".to_vec());
    let message = builder.create_signature(b"aad", |bytes| signer.sign_message(bytes)).build();
    let message = parse(&untagged(message)).unwrap();
    assert_eq!(message.verify(&signer.key(), b"aad", &mut CountingMeter::default()), Ok(()));
    assert_eq!(message.verify(&signer.key(), b"", &mut CountingMeter::default()), Err(AttestationError::Signature));
}

#[test]
fn accepts_only_sign1_and_cwt_tags() {
    let signer = Signer::new(KeyType::Ed25519, 7);
    let bare = untagged(signer.message(b"content"));
    let tagged = |tags: &[u64]| {
        let mut value: Value = coset::cbor::from_reader(&bare[..]).unwrap();
        for tag in tags.iter().rev() {
            value = Value::Tag(*tag, Box::new(value));
        }
        accepted(&signer, &encode(&value))
    };
    assert!(tagged(&[]) && tagged(&[18]) && tagged(&[61, 18]));
    for others in [&[17][..], &[98], &[998], &[61], &[18, 18], &[61, 61, 18], &[61, 17], &[18, 61]] {
        assert!(!tagged(others), "{others:?}");
    }
}

#[test]
fn the_algorithm_must_be_protected() {
    let signer = Signer::new(KeyType::P256, 7);
    let header = HeaderBuilder::new().algorithm(iana::Algorithm::ES256).build();
    let bare = || CoseSign1Builder::new().payload(b"content".to_vec());
    let outside = signer.signed(bare().unprotected(header.clone()));
    assert_eq!(parse(&untagged(outside)), Err(AttestationError::AlgorithmNotProtected));
    assert_eq!(parse(&untagged(signer.signed(bare()))), Err(AttestationError::AlgorithmNotProtected));
    let both = signer.signed(bare().protected(header.clone()).unprotected(header));
    assert!(matches!(parse(&untagged(both)), Err(AttestationError::Message { .. })));
    let empty = ProtectedHeader { original_data: Some(vec![0xa0]), ..ProtectedHeader::default() };
    let mut message = signer.signed(bare());
    message.protected = empty;
    assert_eq!(parse(&untagged(message)), Err(AttestationError::AlgorithmNotProtected));
}

#[test]
fn reports_unsupported_algorithms() {
    let signer = Signer::new(KeyType::P256, 7);
    for algorithm in [iana::Algorithm::ES384, iana::Algorithm::PS256, iana::Algorithm::HMAC_256_256] {
        let header = HeaderBuilder::new().algorithm(algorithm).build();
        let message = signer.signed(CoseSign1Builder::new().protected(header).payload(vec![1]));
        assert!(matches!(parse(&untagged(message)), Err(AttestationError::UnsupportedAlgorithm { label: Some(_) })));
    }
}

#[test]
fn critical_headers_must_be_understood() {
    let signer = Signer::new(KeyType::P256, 7);
    let message = |header: HeaderBuilder| {
        let header = header.algorithm(iana::Algorithm::ES256).build();
        accepted(&signer, &untagged(signer.signed(CoseSign1Builder::new().protected(header).payload(vec![1]))))
    };
    assert!(message(HeaderBuilder::new().key_id(b"id".to_vec()).add_critical(iana::HeaderParameter::Kid)));
    assert!(!message(HeaderBuilder::new().add_critical(iana::HeaderParameter::X5Chain)));
    let private = coset::RegisteredLabelWithPrivate::PrivateUse(-70_001);
    assert!(!message(HeaderBuilder::new().add_critical_label(private).value(-70_001, Value::Null)));
    assert!(message(HeaderBuilder::new().value(-70_001, Value::Null)), "not critical");
}

#[test]
fn rejects_detached_payload() {
    let signer = Signer::new(KeyType::P256, 7);
    let mut message = signer.message(b"content");
    message.payload = None;
    assert_eq!(parse(&untagged(message)), Err(AttestationError::DetachedPayload));
}

#[test]
fn detects_any_bit_flip() {
    for signer in Signer::all() {
        let bytes = signer.message(b"some content").to_tagged_vec().unwrap();
        assert!(accepted(&signer, &bytes));
        assert!(super::flips(&bytes).all(|flipped| !accepted(&signer, &flipped)));
    }
}

#[test]
fn enforces_message_size_limit() {
    let signer = Signer::new(KeyType::Ed25519, 7);
    let with_payload = |payload: usize| untagged(signer.message(&vec![1; payload]));
    let payload = Rules::LATEST.attestation.token_bytes_max - (with_payload(20_000).len() - 20_000);
    assert_eq!(with_payload(payload).len(), Rules::LATEST.attestation.token_bytes_max);
    assert!(accepted(&signer, &with_payload(payload)));
    assert!(matches!(parse(&with_payload(payload + 1)), Err(AttestationError::Limit { .. })));
}
