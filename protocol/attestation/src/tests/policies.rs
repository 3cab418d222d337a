//! Tests for attestation policies.
use super::{Signer, encode, map};
use crate::{
    AttestationError, Claims, CountingMeter, DebugStatus, KeyType, Policy,
    limits::{
        NONCE_BYTES_MAX, NONCE_BYTES_MIN, POLICY_DEBUG_STATUSES_MAX, TOKEN_AHEAD_S_MAX, TOKEN_MEASUREMENTS_MAX,
        TOKEN_NONCES_MAX,
    },
};
use coset::{CoseSign1Builder, HeaderBuilder, TaggedCborSerializable, cbor::Value};
use pervade_rules::Rules;
use sha2::{Digest, Sha256};

const NOW_S: u64 = 1_000_000;
const NONCE: [u8; 32] = [5; 32];

fn bytes(bytes: &[u8]) -> Value {
    Value::Bytes(bytes.to_vec())
}

fn policy(signer: &Signer, more: &[(i64, Value)]) -> Vec<u8> {
    let mut entries = vec![(1, Value::Array(vec![signer.cose_key()]))];
    entries.extend_from_slice(more);
    map(&entries)
}

/// Verifies a token that has the nonce and `claims` against a policy with the additional entries `more`.
fn verify(more: &[(i64, Value)], claims: &[(i64, Value)]) -> Result<Claims, AttestationError> {
    let signer = Signer::new(KeyType::Ed25519, 3);
    let policy = Policy::parse(&policy(&signer, more), &mut CountingMeter::default())?;
    let mut all = vec![(10, bytes(&NONCE))];
    all.extend_from_slice(claims);
    policy.verify(&signer.token(&all), &NONCE, NOW_S, &mut CountingMeter::default())
}

#[test]
fn measures_age_from_issue_time_to_block_time() {
    let age = [(2, Value::from(100))];
    let issued = |at: u64| verify(&age, &[(6, Value::from(at))]).map(|claims| claims.issued_s);
    assert_eq!(issued(NOW_S - 100), Ok(Some(NOW_S - 100)));
    assert_eq!(issued(NOW_S - 101), Err(AttestationError::Age { reason: "too old" }));
    assert!(issued(NOW_S + TOKEN_AHEAD_S_MAX).is_ok());
    assert_eq!(issued(NOW_S + TOKEN_AHEAD_S_MAX + 1), Err(AttestationError::Age { reason: "not yet valid" }));
    assert_eq!(verify(&age, &[]), Err(AttestationError::Age { reason: "missing issue time" }));
    assert!(verify(&[], &[(6, Value::from(1))]).is_ok(), "the policy has no maximum age");
    assert!(matches!(verify(&[], &[(6, Value::Float(1.0))]), Err(AttestationError::Claim { label: 6, .. })));
}

#[test]
fn enforces_not_before_and_expiry() {
    assert!(verify(&[], &[(4, Value::from(NOW_S + 1))]).is_ok());
    assert_eq!(verify(&[], &[(4, Value::from(NOW_S))]), Err(AttestationError::Age { reason: "expired" }));
    assert!(verify(&[], &[(5, Value::from(NOW_S))]).is_ok());
    let late = NOW_S + TOKEN_AHEAD_S_MAX + 1;
    assert!(verify(&[], &[(5, Value::from(late - 1))]).is_ok());
    assert_eq!(verify(&[], &[(5, Value::from(late))]), Err(AttestationError::Age { reason: "not yet valid" }));
}

#[test]
fn enforces_debug_status() {
    for min in 0..=4 {
        for status in 0..=4 {
            let at_least = verify(&[(3, Value::from(min))], &[(263, Value::from(status))]);
            assert_eq!(at_least.is_ok(), status >= min, "{min} {status}");
            let exactly = verify(&[(3, Value::Array(vec![Value::from(min)]))], &[(263, Value::from(status))]);
            assert_eq!(exactly.is_ok(), status == min, "{min} {status}");
        }
        assert_eq!(verify(&[(3, Value::from(min))], &[]), Err(AttestationError::DebugStatus));
    }
    assert!(matches!(verify(&[], &[(263, Value::from(5))]), Err(AttestationError::Claim { label: 263, .. })));
    assert!(DebugStatus::Enabled < DebugStatus::DisabledFullyAndPermanently);
}

#[test]
fn all_measurements_must_be_accepted() {
    let body = b"software measurement".to_vec();
    let digest = Sha256::digest(&body).to_vec();
    let entry = Value::Array(vec![Value::from(258), Value::Bytes(body)]);
    let component = Value::Map(vec![(Value::from(2), bytes(&[8; 32])), (Value::from(5), bytes(&[9; 32]))]);
    let both = [(273, Value::Array(vec![entry])), (2399, Value::Array(vec![component]))];
    let accepted = |digests: &[&[u8]]| {
        let digests = Value::Array(digests.iter().map(|digest| bytes(digest)).collect());
        verify(&[(4, digests)], &both).map(|claims| claims.measurements.len())
    };
    assert_eq!(accepted(&[&digest, &[8; 32], &[7; 32]]), Ok(2));
    assert_eq!(accepted(&[&digest]), Err(AttestationError::Measurement));
    assert_eq!(accepted(&[]), Err(AttestationError::Measurement));
    let none = verify(&[(4, Value::Array(vec![bytes(&[8; 32])]))], &[]);
    assert_eq!(none, Err(AttestationError::Measurement), "a token without measurements");
}

#[test]
fn accepts_any_of_the_token_nonces() {
    let two_nonces = Value::Array(vec![bytes(&[1; 8]), bytes(&NONCE)]);
    let signer = Signer::new(KeyType::Ed25519, 3);
    let policy = Policy::parse(&policy(&signer, &[]), &mut CountingMeter::default()).unwrap();
    let verify =
        |nonces: Value| policy.verify(&signer.token(&[(10, nonces)]), &NONCE, NOW_S, &mut CountingMeter::default());
    assert!(verify(two_nonces).is_ok());
    assert_eq!(verify(bytes(&NONCE[..31])), Err(AttestationError::Nonce));
    assert_eq!(
        policy.verify(&signer.token(&[]), &NONCE, NOW_S, &mut CountingMeter::default()),
        Err(AttestationError::Nonce)
    );
    let accepts_length = |length: usize| {
        Claims::parse(&map(&[(10, Value::Bytes(vec![1; length]))]), &mut CountingMeter::default()).is_ok()
    };
    assert!(accepts_length(NONCE_BYTES_MIN) && accepts_length(NONCE_BYTES_MAX));
    assert!(!accepts_length(NONCE_BYTES_MIN - 1) && !accepts_length(NONCE_BYTES_MAX + 1));
}

#[test]
fn key_id_selects_issuer() {
    let signer = Signer::new(KeyType::P256, 3);
    let other = Signer::new(KeyType::P256, 4);
    let named = |signer: &Signer, id: &[u8]| {
        let mut key = signer.cose_key().into_map().unwrap();
        key.push((Value::from(2), bytes(id)));
        Value::Map(key)
    };
    let policy = map(&[(1, Value::Array(vec![named(&other, b"b"), named(&signer, b"a")]))]);
    let policy = Policy::parse(&policy, &mut CountingMeter::default()).unwrap();
    let token = |id: &[u8]| {
        let protected = HeaderBuilder::new().algorithm(signer.algorithm()).build();
        let unprotected = HeaderBuilder::new().key_id(id.to_vec()).build();
        let claims = map(&[(10, bytes(&NONCE))]);
        let message = CoseSign1Builder::new().protected(protected).unprotected(unprotected).payload(claims);
        signer.signed(message).to_tagged_vec().unwrap()
    };
    let checks = |token: &[u8]| {
        let mut meter = CountingMeter::default();
        policy.verify(token, &NONCE, NOW_S, &mut meter).map(|_| meter.p256)
    };
    assert_eq!(checks(&token(b"a")), Ok(1), "only the key with that ID is tried");
    assert_eq!(checks(&token(b"b")), Err(AttestationError::Issuer), "wrong key ID");
    assert_eq!(checks(&signer.token(&[(10, bytes(&NONCE))])), Ok(2), "all keys are tried without a key ID");
    let unnamed = Policy::parse(&self::policy(&signer, &[]), &mut CountingMeter::default()).unwrap();
    let claims = unnamed.verify(&token(b"b"), &NONCE, NOW_S, &mut CountingMeter::default());
    assert!(claims.is_ok(), "a key without an ID is tried for any key ID");
}

#[test]
fn rejects_malformed_policies() {
    let signer = Signer::new(KeyType::P256, 3);
    let assert_rejected =
        |encoded: &[u8]| assert!(Policy::parse(encoded, &mut CountingMeter::default()).is_err(), "{encoded:?}");
    assert!(Policy::parse(&policy(&signer, &[]), &mut CountingMeter::default()).is_ok());
    assert_rejected(&policy(&signer, &[(5, Value::from(1))]));
    assert_rejected(&policy(&signer, &[(1, Value::Array(vec![signer.cose_key()]))]));
    assert_rejected(&policy(&signer, &[(2, Value::from(-1))]));
    assert_rejected(&policy(&signer, &[(3, Value::from(5))]));
    assert_rejected(&policy(&signer, &[(4, bytes(&[1; 32]))]));
    assert_rejected(&policy(&signer, &[(4, Value::Array(vec![bytes(&[1; 65])]))]));
    assert_rejected(&map(&[(1, Value::Array(vec![]))]));
    assert_rejected(&map(&[]));
    assert_rejected(&encode(&Value::Array(vec![])));
    assert_rejected(&[policy(&signer, &[]), vec![0]].concat());
}

#[test]
fn enforces_policy_and_token_limits() {
    let parse = |encoded: &[u8]| Policy::parse(encoded, &mut CountingMeter::default());
    let is_limit = |result: Result<Policy, AttestationError>| matches!(result, Err(AttestationError::Limit { .. }));
    let issuers = |count: usize| {
        let signer = Signer::new(KeyType::Ed25519, 3);
        map(&[(1, Value::Array(vec![signer.cose_key(); count]))])
    };
    assert!(parse(&issuers(Rules::LATEST.attestation.policy_issuers_max)).is_ok());
    assert!(is_limit(parse(&issuers(Rules::LATEST.attestation.policy_issuers_max + 1))));
    let signer = Signer::new(KeyType::Ed25519, 3);
    let digests = |count: usize| policy(&signer, &[(4, Value::Array(vec![bytes(&[1; 20]); count]))]);
    assert!(parse(&digests(Rules::LATEST.attestation.policy_measurements_max)).is_ok());
    assert!(is_limit(parse(&digests(Rules::LATEST.attestation.policy_measurements_max + 1))));
    let statuses = |count: usize| policy(&signer, &[(3, Value::Array(vec![Value::from(1); count]))]);
    assert!(parse(&statuses(POLICY_DEBUG_STATUSES_MAX)).is_ok());
    assert!(is_limit(parse(&statuses(POLICY_DEBUG_STATUSES_MAX + 1))));
    assert!(is_limit(parse(&vec![0; Rules::LATEST.attestation.policy_bytes_max + 1])));

    let claims = |label: i64, value: Value, count: usize| {
        Claims::parse(&map(&[(label, Value::Array(vec![value; count]))]), &mut CountingMeter::default())
    };
    let component = Value::Map(vec![(Value::from(2), bytes(&[8; 32]))]);
    assert!(claims(2399, component.clone(), TOKEN_MEASUREMENTS_MAX).is_ok());
    assert!(matches!(claims(2399, component, TOKEN_MEASUREMENTS_MAX + 1), Err(AttestationError::Limit { .. })));
    assert!(claims(10, bytes(&NONCE), TOKEN_NONCES_MAX).is_ok());
    assert!(matches!(claims(10, bytes(&NONCE), TOKEN_NONCES_MAX + 1), Err(AttestationError::Limit { .. })));
}

#[test]
fn known_claims_must_have_their_type() {
    for (label, value, reason) in [
        (262, Value::Bool(false), "expected a boolean"),
        (266, Value::Map(vec![(Value::from("radio"), Value::Map(vec![]))]), "expected a map"),
        (272, Value::Array(vec![Value::Array(vec![Value::from(258), bytes(&[1])])]), "expected an array"),
    ] {
        assert!(verify(&[], &[(label, value)]).is_ok(), "{label}");
        assert_eq!(verify(&[], &[(label, Value::from(1))]), Err(AttestationError::Claim { label, reason }));
    }
}
