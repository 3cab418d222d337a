//! Tests of signed messages: replay protection, ordering and signature verification.
use super::{CONTRACT, Device, OWNER, RELAYER, harness, revert_of, send, trigger};
use alloy_primitives::{Address, B256, I256, U256, b256, hex, keccak256};
use pervade_chainspec::params::{SEMANTICS_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    DeviceMessage, IPrecompile, ISemantics, IThings, Rules, SigningDomain, digest, sequence::fingerprint, thing_name,
};
use pervade_evm_ext::test_utils::{DOMAIN, START};
use pervade_precompiles::things::is_due;
use proptest::prelude::*;
use std::collections::BTreeSet;

const NOW_MS: u64 = START * 1_000;

fn publish(message: IThings::Message) -> IThings::publishCall {
    IThings::publishCall { message }
}

#[test]
fn rejects_replay_from_any_relayer() {
    let mut harness = harness();
    let device = Device::new(7);
    device.register(&mut harness);
    let message = device.message(1, 5, NOW_MS, b"21.5");
    send(&mut harness, RELAYER, &publish(message.clone())).unwrap();
    assert!(revert_of(&mut harness, OWNER, &publish(message)).is(&IThings::Replayed { sequence: 5 }));
    let mut published = |sequence| {
        let call = IThings::isPublishedCall { thing: device.thing(), sequence };
        send(&mut harness, OWNER, &call).unwrap()
    };
    assert_eq!([4, 5, 6, 261].map(&mut published), [false, true, false, false]);
    let unknown = B256::repeat_byte(9);
    let mut all = |things: &[B256], sequences: &[u64]| {
        let call = IThings::fingerprintsOfCall { things: things.to_vec(), sequences: sequences.to_vec() };
        send(&mut harness, OWNER, &call)
    };
    assert_eq!(
        all(&[device.thing(), device.thing(), unknown], &[5, 6, 5]).unwrap(),
        [fingerprint(keccak256("21.5"), NOW_MS), 0, 0]
    );
    assert!(all(&[device.thing()], &[]).unwrap_err().reason().starts_with("LengthMismatch: "));
    assert_eq!(
        all(&[unknown; Rules::LATEST.limits.batch_messages_max], &[0; Rules::LATEST.limits.batch_messages_max])
            .unwrap()
            .len(),
        Rules::LATEST.limits.batch_messages_max
    );
    assert!(
        all(&[unknown; Rules::LATEST.limits.batch_messages_max + 1], &[0; Rules::LATEST.limits.batch_messages_max + 1])
            .is_err()
    );
}

#[test]
fn version_3_tells_every_message_of_a_restarted_device_from_copies() {
    let mut harness = harness();
    super::switch_version(&mut harness, pervade_chainspec::ProtocolVersion::V3);
    let device = Device::new(7);
    device.register(&mut harness);
    // One device has no clock, and the other reports the same value every minute. Their numbers fill 16 words each.
    let changing = |index: u64| device.message(1, index % 128, 0, index.to_string().as_bytes());
    let constant = |index: u64| device.message(1, 128 + index % 128, NOW_MS - 60_000 * (256 - index), b"21.5");
    for message in [&changing as &dyn Fn(u64) -> IThings::Message, &constant] {
        for index in 0..128 {
            send(&mut harness, RELAYER, &publish(message(index))).unwrap();
        }
        for index in 0..128 {
            let sequence = message(index).sequence;
            assert!(revert_of(&mut harness, RELAYER, &publish(message(index))).is(&IThings::Replayed { sequence }));
            let failure = revert_of(&mut harness, RELAYER, &publish(message(128 + index)));
            assert!(failure.is(&IThings::SequenceReused { sequence }), "{index}");
        }
    }
}

#[test]
fn rejects_modified_message() {
    let mut harness = harness();
    let device = Device::new(7);
    device.register(&mut harness);
    let good = device.message(1, 5, NOW_MS, b"21.5");
    let changes: [fn(&mut IThings::Message); 5] = [
        |message| message.sequence = 6,
        |message| message.observedAtMs -= 1,
        |message| message.payload = b"99".to_vec().into(),
        |message| message.mappingId = B256::repeat_byte(1),
        |message| message.signature = message.signature[..64].to_vec().into(),
    ];
    for (index, change) in changes.iter().enumerate() {
        let mut message = good.clone();
        change(&mut message);
        let failure = send(&mut harness, RELAYER, &publish(message)).map(|_| ());
        // The last change only removes the recovery ID, which leaves the signature valid.
        assert_eq!(failure.is_err(), index < 4, "{index}");
    }
    let old_generation = device.message(2, 7, NOW_MS, b"");
    assert!(revert_of(&mut harness, RELAYER, &publish(old_generation)).is(&IThings::InvalidProof {}));
}

#[test]
fn enforces_clock_skew_and_payload_limits() {
    let mut harness = harness();
    let device = Device::new(7);
    device.register(&mut harness);
    let latest = NOW_MS + Rules::LATEST.limits.observed_ahead_ms_max;
    send(&mut harness, RELAYER, &publish(device.message(1, 1, latest, b""))).unwrap();
    let early = revert_of(&mut harness, RELAYER, &publish(device.message(1, 2, latest + 1, b"")));
    assert!(early.reason().contains("after the block"));
    let payload = vec![1; Rules::LATEST.limits.payload_bytes_max + 1];
    send(&mut harness, RELAYER, &publish(device.message(1, 3, NOW_MS, &payload[1..]))).unwrap();
    let limit = U256::from(Rules::LATEST.limits.payload_bytes_max);
    let exceeded = IPrecompile::LimitExceeded { limit: IPrecompile::Limit::PayloadBytes, maximum: limit };
    assert!(revert_of(&mut harness, RELAYER, &publish(device.message(1, 4, NOW_MS, &payload))).is(&exceeded));
}

#[test]
fn batch_continues_after_rejected_messages_and_returns_codes() {
    let mut harness = harness();
    let device = Device::new(7);
    device.register(&mut harness);
    let mut forged = device.message(1, 3, NOW_MS, b"a");
    forged.payload = b"b".to_vec().into();
    let mut mapped = device.message(1, 4, NOW_MS, b"a");
    mapped.mappingId = B256::repeat_byte(1);
    let messages = vec![
        device.message(1, 1, NOW_MS, b"a"),
        device.message(1, 1, NOW_MS, b"a"),
        forged,
        Device::new(8).message(1, 1, NOW_MS, b"a"),
        device.message(1, 9, NOW_MS + 60_000, b"a"),
        device.message(1, 10, NOW_MS, &vec![0; Rules::LATEST.limits.payload_bytes_max + 1]),
        device.message(1, 2, NOW_MS, b"a"),
    ];
    let codes = send(&mut harness, RELAYER, &IThings::publishBatchCall { messages }).unwrap();
    // Accepted, replayed, wrong signature, unknown thing, in the future, too long, and accepted.
    assert_eq!(codes, [0, 2, 4, 1, 3, 6, 0]);
    assert_eq!(harness.logs.len(), 8, "one log for each message, and MessagesSigned");
    let too_many = vec![device.message(1, 1, NOW_MS, b""); Rules::LATEST.limits.batch_messages_max + 1];
    revert_of(&mut harness, RELAYER, &IThings::publishBatchCall { messages: too_many });
    let largest = vec![device.message(1, 1, NOW_MS, b"a"); Rules::LATEST.limits.batch_messages_max];
    let codes = send(&mut harness, RELAYER, &IThings::publishBatchCall { messages: largest }).unwrap();
    assert_eq!(codes, vec![2; Rules::LATEST.limits.batch_messages_max]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn each_sequence_is_accepted_exactly_once(sequences in prop::collection::vec(prop_oneof![0u64..600, any::<u64>()], 1..40)) {
        let mut harness = harness();
        let device = Device::new(7);
        device.register(&mut harness);
        let mut seen = BTreeSet::new();
        for sequence in sequences {
            let accepted = send(&mut harness, RELAYER, &publish(device.message(1, sequence, NOW_MS, b""))).is_ok();
            prop_assert_eq!(accepted, seen.insert(sequence));
        }
    }
}

#[test]
fn mapped_message_updates_latest_value_and_fires_triggers() {
    let mut harness = harness();
    let device = Device::new(7);
    device.register(&mut harness);
    let thing = device.thing();
    let grant = IThings::grantCall { thing, consumer: CONTRACT, operations: 8, expiry: u64::MAX };
    send(&mut harness, OWNER, &grant).unwrap();
    let property = ISemantics::Property {
        property: keccak256("urn:temperature"),
        iri: "urn:temperature".into(),
        kind: ISemantics::ValueKind::Number,
        unit: "Cel".into(),
        exponent: -1,
        minimum: I256::MIN,
        maximum: I256::MAX,
    };
    let define = ISemantics::defineModelCall { iri: "urn:model".into(), properties: vec![property] };
    let model = harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &define).unwrap();
    let program = r#"{"observations":[{"property":"urn:temperature","value":"$.t","unit":"Cel"}]}"#;
    let format = ISemantics::Format::Json;
    let define = ISemantics::defineMappingCall { model, format, program: program.as_bytes().into() };
    let mapping = harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &define).unwrap();
    let trigger = IThings::Trigger {
        thing,
        model,
        property: keccak256("urn:temperature"),
        threshold: I256::try_from(30).unwrap(),
        ..trigger(IThings::TriggerKind::Threshold)
    };
    send(&mut harness, CONTRACT, &IThings::createTriggerCall { trigger }).unwrap();
    let messages = vec![
        device.mapped_message(1, 1, NOW_MS, mapping, br#"{"t": 29.9}"#),
        device.mapped_message(1, 2, NOW_MS, mapping, br#"{"t": 31"#),
    ];
    let codes = send(&mut harness, RELAYER, &IThings::publishBatchCall { messages }).unwrap();
    // Code 5 rejects the truncated payload.
    assert_eq!(codes, [0, 5]);
    assert!(!harness.as_protocol(THINGS_ADDRESS, is_due).unwrap());
    let message = device.mapped_message(1, 2, NOW_MS + 1, mapping, br#"{"t": 30.1}"#);
    send(&mut harness, RELAYER, &publish(message)).unwrap();
    assert!(harness.as_protocol(THINGS_ADDRESS, is_due).unwrap());
    let latest =
        ISemantics::latestCall { source: thing, subject: thing, model, property: keccak256("urn:temperature") };
    let latest = harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &latest).unwrap();
    assert_eq!((latest.number, latest.exponent, latest.timeMs), (I256::try_from(301).unwrap(), -1, NOW_MS + 1));
}

#[test]
fn message_for_another_network_with_the_same_chain_id_is_rejected() {
    let mut harness = harness();
    let device = Device::new(7);
    device.register(&mut harness);
    let message = device.message(1, 1, START * 1_000, b"21.5");
    let signed = DeviceMessage::of(&message, 1, keccak256(&message.payload));
    let elsewhere = device.sign(digest(&signed, SigningDomain { genesis_hash: B256::repeat_byte(1), ..DOMAIN }));
    let replayed = IThings::publishCall { message: IThings::Message { signature: elsewhere, ..message.clone() } };
    assert!(revert_of(&mut harness, RELAYER, &replayed).is(&IThings::InvalidProof {}));
    send(&mut harness, RELAYER, &IThings::publishCall { message }).unwrap();
}

/// Checks the test vector in `docs/connect/program-a-device.md`.
#[test]
fn signature_matches_documented_test_vector() {
    let device = Device::new(7);
    let signed = DeviceMessage {
        thing: thing_name(Address::repeat_byte(0x22), &device.id),
        generation: 1,
        sequence: 5,
        observedAtMs: 1_700_000_000_000,
        mappingId: B256::ZERO,
        payloadHash: keccak256("21.5"),
    };
    let domain = SigningDomain { chain_id: 1337, genesis_hash: B256::repeat_byte(0x11) };
    let digest = digest(&signed, domain);
    assert_eq!(domain.eip712().separator(), b256!("0e3f6987f67e873b4a260558ff2cf8014d56fdd9618afe9b93ccc7ef6ff5c28a"));
    assert_eq!(digest, b256!("d5293f07d31f7f28cd6b3df178084bdfe11cc46eedb5456feada16af84784a88"));
    let signature = hex!(
        "985ccee87117886b9dbbcde21cf9ea854f8f6231c7a1c79e02e856d05f4900d7"
        "1cdb44df335d29932f4067540eda666eac6ab55946ef09be05cde42948c537521b"
    );
    assert_eq!(device.sign(digest)[..], signature);
}
