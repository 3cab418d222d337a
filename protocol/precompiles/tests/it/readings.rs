//! Tests of the rules by which the message of a private device yields readings.
use alloy_primitives::{B256, I256, keccak256};
use p256::ecdsa::{
    Signature, SigningKey,
    signature::{Signer as _, hazmat::PrehashSigner},
};
use pervade_attestation::{CountingMeter, KeyType};
use pervade_contracts::{DeviceMessage, Rules, digest, private::MessageRef};
use pervade_evm_ext::test_utils::DOMAIN;
use pervade_readings::{DeviceKey, MessageFault, Readings, SignedId, Signer, is_signed_without_time};
use pervade_semantics::{DecodedPayload, Error, Observation, SignedPart, TimeSource, ValueKind, ValueRejected};

const ARRIVAL_MS: u64 = 1_700_000_000_000;
const TAG: B256 = B256::repeat_byte(1);
const MAPPING: B256 = B256::repeat_byte(2);
const PAYLOAD: &[u8] = b"payload";

fn secret() -> SigningKey {
    SigningKey::from_slice(&[7; 32]).unwrap()
}

/// Returns the device's key. A mapping's ID as the suffix makes it a meter key.
fn key(suffix: &[u8]) -> DeviceKey {
    let point = secret().verifying_key().to_encoded_point(false);
    DeviceKey::from_raw(KeyType::P256, &[point.as_bytes(), suffix].concat()).unwrap()
}

fn envelope(time_ms: u64) -> Vec<u8> {
    let claim = DeviceMessage {
        thing: TAG,
        generation: 1,
        sequence: 1,
        observedAtMs: time_ms,
        mappingId: MAPPING,
        payloadHash: keccak256(PAYLOAD),
    };
    let signature: Signature = secret().sign_prehash(digest(&claim, DOMAIN).as_slice()).unwrap();
    [TAG.as_slice(), &1u64.to_be_bytes(), &time_ms.to_be_bytes(), MAPPING.as_slice(), &signature.to_bytes()[..]]
        .concat()
}

fn message(envelope: &[u8]) -> MessageRef<'_> {
    MessageRef {
        time_ms: ARRIVAL_MS,
        mapping: MAPPING,
        possible_duplicate: false,
        is_backlog: false,
        payload: PAYLOAD,
        signature: envelope,
    }
}

fn value_at(time_ms: u64) -> DecodedPayload {
    let observation = Observation {
        subject: TAG,
        property: B256::ZERO,
        kind: ValueKind::Number,
        number: I256::ONE,
        exponent: 0,
        data: Vec::new(),
        unit: String::new(),
        time_ms,
        time_source: TimeSource::Payload,
    };
    DecodedPayload { observations: vec![observation], ..DecodedPayload::default() }
}

fn record_at(time_ms: u64) -> DecodedPayload {
    let signature: Signature = secret().sign(PAYLOAD);
    let record = SignedPart { bytes: PAYLOAD.to_vec(), signature: signature.to_bytes().to_vec(), sequence: 9 };
    DecodedPayload { signed: Some(record), ..value_at(time_ms) }
}

fn read(envelope: &[u8], key: Option<&DeviceKey>, decoded: DecodedPayload) -> Result<Readings, MessageFault> {
    let signer = key.map(|key| Signer { tag: TAG, key, domain: DOMAIN });
    pervade_readings::read(message(envelope), signer, &mut CountingMeter::default(), |_, _| Some(decoded))
}

fn latest_ms() -> u64 {
    ARRIVAL_MS + Rules::LATEST.limits.private_lead_ms_max
}

#[test]
fn text_of_a_key_names_its_type() {
    let key = key(&[]);
    let digits = hex::encode(key.as_bytes());
    let parsed = ["p256", "ed25519", "rsa"].map(|name| DeviceKey::parse(&format!("{name}:{digits}")));
    assert_eq!(parsed, [Some(key), None, None]);
}

#[test]
fn payload_is_invalid_only_if_it_has_values_and_all_are_rejected() {
    let rejection = ValueRejected { rule: String::new(), property: B256::ZERO, reason: Error::Inexact };
    for (valid, rejected, fault) in [(0, 0, None), (1, 0, None), (1, 1, None), (0, 1, Some(MessageFault::Payload))] {
        let mut decoded = DecodedPayload { rejected: vec![rejection.clone(); rejected], ..value_at(ARRIVAL_MS) };
        decoded.observations.truncate(valid);
        assert_eq!(read(&[], None, decoded).err(), fault, "{valid} valid, {rejected} rejected");
    }
}

#[test]
fn key_and_envelope_need_each_other() {
    assert_eq!(read(&[], Some(&key(&[])), value_at(ARRIVAL_MS)).err(), Some(MessageFault::Signature));
    assert_eq!(read(&envelope(ARRIVAL_MS), None, value_at(ARRIVAL_MS)).err(), Some(MessageFault::Signature));
}

#[test]
fn record_without_a_meter_key_needs_an_envelope() {
    assert_eq!(read(&[], None, record_at(ARRIVAL_MS)).err(), Some(MessageFault::Signature));
    let readings = read(&envelope(ARRIVAL_MS), Some(&key(&[])), record_at(ARRIVAL_MS)).unwrap();
    assert_eq!(readings.signed, Some(SignedId { sequence: 1, time_ms: ARRIVAL_MS, mapping: MAPPING }));
}

#[test]
fn record_of_a_meter_counts_only_with_its_own_times() {
    let key = key(MAPPING.as_slice());
    let signed = |time_ms| read(&[], Some(&key), record_at(time_ms)).map(|readings| readings.signed);
    assert_eq!(signed(latest_ms()), Ok(Some(SignedId { sequence: 9, time_ms: latest_ms(), mapping: MAPPING })));
    assert_eq!(signed(latest_ms() + 1), Err(MessageFault::Payload));
}

#[test]
fn arrival_replaces_a_time_that_is_too_far_ahead() {
    for (time_ms, expected) in [(latest_ms(), (latest_ms(), false)), (latest_ms() + 1, (ARRIVAL_MS, true))] {
        let readings = read(&envelope(time_ms), Some(&key(&[])), DecodedPayload::default()).unwrap();
        assert_eq!((readings.time_ms, readings.uses_arrival), expected, "in the envelope");
        let readings = read(&[], None, value_at(time_ms)).unwrap();
        assert_eq!((readings.observations[0].time_ms, readings.uses_arrival), expected, "in the payload");
    }
}

#[test]
fn clock_that_is_more_than_730_days_behind_is_not_set() {
    let oldest_ms = ARRIVAL_MS - 730 * 86_400_000;
    let envelopes = [Vec::new(), envelope(oldest_ms), envelope(oldest_ms - 1)];
    assert_eq!(envelopes.map(|envelope| is_signed_without_time(message(&envelope))), [false, false, true]);
}

#[test]
fn envelope_under_another_mapping_is_verified_but_counts_as_unsigned() {
    let key = key(&[]);
    let sent = envelope(ARRIVAL_MS);
    let remapped = MessageRef { mapping: TAG, ..message(&sent) };
    let read = |message, decoded| {
        let signer = Some(Signer { tag: TAG, key: &key, domain: DOMAIN });
        pervade_readings::read(message, signer, &mut CountingMeter::default(), |_, _| Some(decoded))
    };
    let stored = pervade_readings::read_verified(remapped, &key, |_| Some(value_at(ARRIVAL_MS)));
    for readings in [read(remapped, value_at(ARRIVAL_MS)), stored].map(Result::unwrap) {
        assert_eq!((readings.observations.len(), readings.signed, readings.is_remapped), (1, None, true));
    }
    let forged = MessageRef { payload: b"forged", ..remapped };
    assert_eq!(read(forged, value_at(ARRIVAL_MS)).err(), Some(MessageFault::Signature));
    assert_eq!(read(remapped, DecodedPayload::default()).err(), Some(MessageFault::Signature));
}

#[test]
fn record_under_another_mapping_has_the_key_that_a_public_meter_would_have() {
    for (registered, is_from_device) in [(MAPPING, true), (TAG, false)] {
        let own = key(registered.as_slice());
        assert_eq!(read(&[], Some(&own), record_at(ARRIVAL_MS)).unwrap().is_from_device(), is_from_device);
        let rotated = pervade_contracts::key_hash(1, key(MAPPING.as_slice()).as_bytes());
        assert_eq!(pervade_readings::series::key_id(1, own.as_bytes(), MAPPING), rotated);
    }
}
