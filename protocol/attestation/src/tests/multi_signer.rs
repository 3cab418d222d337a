//! Tests for COSE_Sign messages.
use super::{Signer, encode, map};
use crate::{AttestationError, CountingMeter, KeyType, Policy, Sign, Sign1, limits::SIGNATURES_MAX};
use coset::{
    CborSerializable, CoseSign, CoseSignBuilder, CoseSignature, CoseSignatureBuilder, HeaderBuilder, ProtectedHeader,
    TaggedCborSerializable, cbor::Value, iana,
};

const NONCE: [u8; 32] = [5; 32];

fn parse(bytes: &[u8]) -> Result<Sign, AttestationError> {
    Sign::parse(bytes, &mut CountingMeter::default())
}

fn accepted(signer: &Signer, bytes: &[u8]) -> bool {
    parse(bytes).is_ok_and(|message| message.verify(&signer.key(), &[], &mut CountingMeter::default()).is_ok())
}

fn header(signer: &Signer) -> HeaderBuilder {
    HeaderBuilder::new().algorithm(signer.algorithm())
}

fn message(payload: &[u8]) -> CoseSignBuilder {
    CoseSignBuilder::new().payload(payload.to_vec())
}

fn sign(message: CoseSignBuilder, signer: &Signer, signature: CoseSignatureBuilder) -> CoseSignBuilder {
    message.add_created_signature(signature.build(), &[], |bytes| signer.sign_message(bytes))
}

/// Builds a message with one signature per signer, each with its algorithm in the protected header.
fn signed(payload: &[u8], signers: &[Signer]) -> CoseSign {
    let usual = |signer: &Signer| CoseSignatureBuilder::new().protected(header(signer).build());
    signers.iter().fold(message(payload), |message, signer| sign(message, signer, usual(signer))).build()
}

/// Returns an empty signature with an unsupported algorithm.
fn unsupported() -> CoseSignature {
    CoseSignatureBuilder::new().protected(HeaderBuilder::new().algorithm(iana::Algorithm::ES512).build()).build()
}

fn is_invalid_message(bytes: &[u8]) -> bool {
    matches!(parse(bytes), Err(AttestationError::Message { .. }))
}

#[test]
fn accepts_each_signer_and_no_other_key() {
    let bytes = signed(b"content", &Signer::all()).to_tagged_vec().unwrap();
    let message = parse(&bytes).unwrap();
    assert_eq!(message.payload(), b"content");
    for signer in Signer::all() {
        let mut meter = CountingMeter::default();
        assert_eq!(message.verify(&signer.key(), &[], &mut meter), Ok(()));
        assert_eq!(meter.secp256k1 + meter.p256 + meter.ed25519, 1, "only signatures of the key's type are verified");
        assert_eq!(message.verify(&signer.key(), b"aad", &mut meter), Err(AttestationError::Signature));
        let other_signer = Signer::new(signer.key_type(), 8);
        assert_eq!(message.verify(&other_signer.key(), &[], &mut meter), Err(AttestationError::Signature));
    }
}

#[test]
fn signatures_are_not_transferable_between_sign_and_sign1() {
    let signer = Signer::new(KeyType::P256, 7);
    let single = signer.message(b"content");
    let multi = signed(b"content", &[Signer::new(KeyType::P256, 7)]);
    let [part] = multi.signatures.as_slice() else { panic!("one signature") };
    let mut moved = single.clone();
    moved.signature = part.signature.clone();
    let moved = Sign1::parse(&moved.to_vec().unwrap(), &mut CountingMeter::default()).unwrap();
    assert_eq!(moved.verify(&signer.key(), &[], &mut CountingMeter::default()), Err(AttestationError::Signature));
    let mut moved = multi.clone();
    moved.signatures[0].signature = single.signature;
    assert!(!accepted(&signer, &moved.to_vec().unwrap()));
}

#[test]
fn tags_determine_message_type() {
    let signer = Signer::new(KeyType::Ed25519, 7);
    let multi = signed(b"content", &[Signer::new(KeyType::Ed25519, 7)]).to_vec().unwrap();
    let single = signer.message(b"content").to_vec().unwrap();
    let tagged = |bytes: &[u8], tags: &[u64]| {
        let value: Value = coset::cbor::from_reader(bytes).unwrap();
        encode(&tags.iter().rev().fold(value, |value, tag| Value::Tag(*tag, Box::new(value))))
    };
    for tags in [&[][..], &[98], &[61, 98]] {
        assert!(accepted(&signer, &tagged(&multi, tags)), "{tags:?}");
    }
    for tags in [&[97][..], &[18], &[998], &[61], &[98, 98], &[61, 61, 98], &[61, 18], &[98, 61], &[98, 18]] {
        assert!(!accepted(&signer, &tagged(&multi, tags)), "{tags:?}");
    }
    for tags in [&[][..], &[98], &[18]] {
        assert!(parse(&tagged(&single, tags)).is_err(), "COSE_Sign1: {tags:?}");
        assert!(Sign1::parse(&tagged(&multi, tags), &mut CountingMeter::default()).is_err(), "COSE_Sign: {tags:?}");
    }
}

#[test]
fn the_algorithm_of_every_signature_must_be_protected() {
    let signer = Signer::new(KeyType::P256, 7);
    let valid = || signed(b"content", &[Signer::new(KeyType::P256, 7)]);
    let with = |part: CoseSignatureBuilder| {
        let mut multi = valid();
        multi.signatures.extend(sign(message(b"content"), &signer, part).build().signatures);
        parse(&multi.to_vec().unwrap())
    };
    let bare = CoseSignatureBuilder::new;
    assert!(with(bare().protected(header(&signer).build())).is_ok());
    assert_eq!(with(bare()), Err(AttestationError::AlgorithmNotProtected));
    assert_eq!(with(bare().unprotected(header(&signer).build())), Err(AttestationError::AlgorithmNotProtected));
    let both = with(bare().protected(header(&signer).build()).unprotected(header(&signer).build()));
    assert!(matches!(both, Err(AttestationError::Message { .. })));
    let mut outer = valid();
    outer.unprotected = header(&signer).build();
    assert!(accepted(&signer, &outer.to_vec().unwrap()), "the message's own headers need no algorithm");
}

#[test]
fn skips_unsupported_signatures_if_a_supported_one_remains() {
    let signer = Signer::new(KeyType::P256, 7);
    let mut message = signed(b"content", &[Signer::new(KeyType::P256, 7)]);
    message.signatures.insert(0, unsupported());
    assert!(accepted(&signer, &message.clone().to_vec().unwrap()));
    message.signatures.truncate(1);
    let alone = parse(&message.to_vec().unwrap());
    assert_eq!(alone, Err(AttestationError::UnsupportedAlgorithm { label: Some(-36) }));
}

#[test]
fn critical_headers_of_each_layer_must_be_understood() {
    let signer = Signer::new(KeyType::P256, 7);
    let known = |header: HeaderBuilder| header.key_id(b"id".to_vec()).add_critical(iana::HeaderParameter::Kid).build();
    let unknown = |header: HeaderBuilder| header.add_critical(iana::HeaderParameter::X5Chain).build();
    let with = |outer: coset::Header, inner: coset::Header| {
        let part = CoseSignatureBuilder::new().protected(inner);
        sign(message(b"content").protected(outer), &signer, part).build().to_vec().unwrap()
    };
    assert!(accepted(&signer, &with(known(HeaderBuilder::new()), known(header(&signer)))));
    assert!(is_invalid_message(&with(unknown(HeaderBuilder::new()), header(&signer).build())));
    assert!(is_invalid_message(&with(HeaderBuilder::new().build(), unknown(header(&signer)))));
}

#[test]
fn empty_protected_map_is_signed_as_empty_string() {
    let signer = Signer::new(KeyType::P256, 7);
    let mut message = signed(b"content", &[Signer::new(KeyType::P256, 7)]);
    message.protected = ProtectedHeader { original_data: Some(vec![0xa0]), ..ProtectedHeader::default() };
    assert!(accepted(&signer, &message.to_vec().unwrap()));
}

#[test]
fn rejects_empty_or_malformed_signature_lists() {
    let valid = signed(b"content", &[Signer::new(KeyType::P256, 7)]);
    let elements = || coset::AsCborValue::to_cbor_value(valid.clone()).unwrap().into_array().unwrap();
    let with = |index: usize, value: Value| {
        let mut elements = elements();
        elements[index] = value;
        parse(&encode(&Value::Array(elements))).unwrap_err()
    };
    let message = |error: AttestationError| matches!(error, AttestationError::Message { .. });
    assert!(message(with(3, Value::Array(vec![]))));
    assert!(message(with(3, Value::Array(vec![Value::Null]))));
    assert!(message(with(3, Value::Array(vec![Value::Array(vec![Value::Bytes(vec![]); 3])]))));
    assert!(message(with(3, Value::Array(vec![Value::Array(elements())]))), "four elements");
    assert!(message(with(3, Value::Map(vec![]))));
    assert!(message(with(0, Value::Null)));
    assert!(message(with(2, Value::Text("content".into()))));
    assert_eq!(with(2, Value::Null), AttestationError::DetachedPayload);
    let twice = Value::Map(vec![(Value::from(-70_001), Value::Null), (Value::from(-70_001), Value::Null)]);
    assert!(message(with(1, twice)));
    let longer = Value::Array([elements(), vec![Value::Null]].concat());
    assert!(is_invalid_message(&encode(&longer)));
}

#[test]
fn accepts_indefinite_lengths() {
    let signer = Signer::new(KeyType::Ed25519, 7);
    let bytes = signed(b"content", &[Signer::new(KeyType::Ed25519, 7)]).to_vec().unwrap();
    assert_eq!((bytes[0], &bytes[1..3]), (0x84, &[0x40, 0xa0][..]));
    let indefinite = [&[0x9f, 0x5f, 0xff, 0xbf, 0xff], &bytes[3..], &[0xff]].concat();
    assert!(accepted(&signer, &indefinite));
    assert!(parse(&indefinite[..indefinite.len() - 1]).is_err());
}

#[test]
fn ignores_nested_countersignatures() {
    let signer = Signer::new(KeyType::P256, 7);
    let mut inner = Vec::new();
    while inner.len() < 20_000 {
        let parts = Value::Array(vec![Value::Bytes(inner), Value::Map(vec![]), Value::Bytes(vec![])]);
        inner = map(&[(7, parts)]);
    }
    let Value::Map(nested) = coset::cbor::from_reader(&inner[..]).unwrap() else { panic!("a map") };
    let mut elements = signer.message(b"content").to_vec().unwrap();
    let mut value: Value = coset::cbor::from_reader(&elements[..]).unwrap();
    value.as_array_mut().unwrap()[1] = Value::Map(nested);
    elements = encode(&value);
    let message = Sign1::parse(&elements, &mut CountingMeter::default()).unwrap();
    assert_eq!(message.verify(&signer.key(), &[], &mut CountingMeter::default()), Ok(()));
}

#[test]
fn detects_any_bit_flip() {
    let signer = Signer::new(KeyType::P256, 7);
    let bytes = signed(b"some content", &[Signer::new(KeyType::P256, 7)]).to_tagged_vec().unwrap();
    assert!(accepted(&signer, &bytes));
    assert!(super::flips(&bytes).all(|flipped| !accepted(&signer, &flipped)));
}

#[test]
fn enforces_signature_count_limit() {
    let message = |count: usize| {
        let signers: Vec<_> = (1..=count).map(|seed| Signer::new(KeyType::Ed25519, seed as u8)).collect();
        parse(&signed(b"content", &signers).to_vec().unwrap())
    };
    assert!(message(SIGNATURES_MAX).is_ok());
    assert!(matches!(message(SIGNATURES_MAX + 1), Err(AttestationError::Limit { .. })));
}

#[test]
fn accepts_token_if_any_signer_is_an_issuer() {
    let issuer = Signer::new(KeyType::P256, 3);
    let policy =
        Policy::parse(&map(&[(1, Value::Array(vec![issuer.cose_key()]))]), &mut CountingMeter::default()).unwrap();
    let claims = map(&[(10, Value::Bytes(NONCE.to_vec()))]);
    let checks = |signers: &[Signer], tagged: bool| {
        let token = signed(&claims, signers);
        let token = if tagged { token.to_tagged_vec() } else { token.to_vec() }.unwrap();
        let mut meter = CountingMeter::default();
        policy.verify(&token, &NONCE, 0, &mut meter).map(|_| (meter.p256, meter.secp256k1, meter.ed25519))
    };
    let issuer = || Signer::new(KeyType::P256, 3);
    let other_signer = |key_type| Signer::new(key_type, 4);
    for tagged in [true, false] {
        assert_eq!(checks(&[issuer()], tagged), Ok((1, 0, 0)));
        assert_eq!(
            checks(&[other_signer(KeyType::P256), issuer()], tagged),
            Ok((2, 0, 0)),
            "each verification is charged"
        );
        assert_eq!(
            checks(&[other_signer(KeyType::Ed25519), issuer()], tagged),
            Ok((1, 0, 0)),
            "other key types are not tried"
        );
        let other_signers = [other_signer(KeyType::P256), other_signer(KeyType::Ed25519)];
        assert_eq!(checks(&other_signers, tagged), Err(AttestationError::Issuer));
    }
}

#[test]
fn charges_before_each_verification() {
    /// A meter that allows a fixed number of signature verifications.
    struct SignatureBudget(u64);
    impl crate::Meter for SignatureBudget {
        fn spend(&mut self, work: crate::Work) -> Result<(), crate::Exhausted> {
            if matches!(work, crate::Work::Signature(_)) {
                self.0 = self.0.checked_sub(1).ok_or(crate::Exhausted)?;
            }
            Ok(())
        }
    }
    let signers: Vec<_> = (10..14).map(|seed| Signer::new(KeyType::Ed25519, seed)).collect();
    let keys = signers.iter().skip(3).map(Signer::cose_key).collect();
    let policy = Policy::parse(&map(&[(1, Value::Array(keys))]), &mut CountingMeter::default()).unwrap();
    let token = signed(&map(&[(10, Value::Bytes(NONCE.to_vec()))]), &signers).to_tagged_vec().unwrap();
    assert!(policy.verify(&token, &NONCE, 0, &mut SignatureBudget(4)).is_ok());
    assert_eq!(
        policy.verify(&token, &NONCE, 0, &mut SignatureBudget(3)),
        Err(AttestationError::Exhausted(crate::Exhausted))
    );
}

#[test]
fn ignores_invalid_key_id() {
    let signer = Signer::new(KeyType::P256, 7);
    let mut message = coset::AsCborValue::to_cbor_value(signer.message(b"content")).unwrap();
    for id in [Value::Text("text-id".into()), Value::Bytes(Vec::new()), Value::Null] {
        message.as_array_mut().unwrap()[1] = Value::Map(vec![(Value::from(4), id)]);
        let message = Sign1::parse(&encode(&message), &mut CountingMeter::default()).unwrap();
        assert_eq!(message.key_id(), b"");
        assert_eq!(message.verify(&signer.key(), &[], &mut CountingMeter::default()), Ok(()));
    }
}

#[test]
fn token_has_the_type_of_its_tag_or_else_of_its_shape() {
    let issuer = Signer::new(KeyType::Ed25519, 3);
    let policy =
        Policy::parse(&map(&[(1, Value::Array(vec![issuer.cose_key()]))]), &mut CountingMeter::default()).unwrap();
    let claims = map(&[(10, Value::Bytes(NONCE.to_vec()))]);
    let messages = [issuer.message(&claims).to_vec().unwrap(), signed(&claims, &[issuer]).to_vec().unwrap()];
    // No tag, tag 18 and tag 98.
    for (tag, expected) in [(vec![], [true, true]), (vec![0xd2], [true, false]), (vec![0xd8, 98], [false, true])] {
        let tokens = messages.clone().map(|message| [tag.clone(), message].concat());
        let valid = tokens.map(|token| policy.verify(&token, &NONCE, 0, &mut CountingMeter::default()).is_ok());
        assert_eq!(valid, expected, "{tag:?}");
    }
}
