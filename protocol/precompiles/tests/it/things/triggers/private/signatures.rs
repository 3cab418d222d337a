//! An owner that forges, strips or replays the signatures of its device.
use super::*;
use crate::things::Device;
use pervade_attestation::KeyType;
use pervade_contracts::{DeviceMessage, digest, private::KeyProof};

fn key_proof(device: &Device) -> KeyProof {
    KeyProof { unkeyed: TRUCK, keyType: KeyType::Secp256k1 as u8, key: device.key() }
}

fn signed(fleet: &mut Fleet, device: &Device, tag: B256, time_ms: u64) -> PrivateMessage {
    let message = fleet.readings(tag, &[(1, 9)]);
    let (mapping, hash) = (message.mappingId, keccak256(&message.payload));
    let claim = DeviceMessage {
        thing: tag,
        generation: 1,
        sequence: 7,
        observedAtMs: time_ms,
        mappingId: mapping,
        payloadHash: hash,
    };
    let signature = device.sign(digest(&claim, fleet.query(|frame, _| Ok(frame.call().domain))));
    let envelope = [&tag[..], &7_u64.to_be_bytes(), &time_ms.to_be_bytes(), &mapping[..], &signature[..]].concat();
    PrivateMessage { signature: envelope.into(), ..message }
}

#[test]
fn only_a_message_that_the_device_has_signed_and_dated_fires_and_only_once() {
    let (device, forger) = (Device::new(1), Device::new(2));
    let key = DeviceKey::from_raw(KeyType::Secp256k1, &device.key()).unwrap();
    for is_fleet in [true, false] {
        let (mut fleet, mut tag) = (Fleet::new(), key.bind(TRUCK));
        if !is_fleet {
            tag = fleet.send(OWNER, &abi::registerPrivateCall { blindedId: tag, ..registration(2, false) });
            fleet.stream = tag;
            fleet.set_reader(RETAILER, B256::ZERO, 0, u64::MAX).unwrap();
        }
        let each_message = Trigger { kind: TriggerKind::Published, property: B256::ZERO, ..fleet.threshold() };
        let [id, lenient] = [TrustLevel::Device, TrustLevel::Gateway].map(|level| {
            fleet.open_with(Trigger { minTrustLevel: level, ..each_message.clone() }, Terms { device: tag, ..TERMS })
        });
        let (valid, cold) = (signed(&mut fleet, &device, tag, ms(5)), fleet.readings(tag, &[(1, 0)]));
        let messages = [
            signed(&mut fleet, &forger, tag, ms(2)),
            PrivateMessage { payload: cold.payload.clone(), ..valid.clone() },
            signed(&mut fleet, &device, VAN, ms(3)),
            signed(&mut fleet, &device, tag, 0),
            cold,
            valid.clone(),
            PrivateMessage { timeMs: valid.timeMs - 1, ..valid },
        ];
        let batch = fleet.commit(messages.map(|message| (tag, message)).to_vec());
        let judge = fleet.judge_of(id, std::slice::from_ref(&batch), tag, Some(&key));
        let source = Some(queries::Source { batch: 1, index: 5, time_ms: ms(5) });
        assert_eq!(fleet.unproven(&judge), [queries::Unproven { mark: mark(5, true), source }]);

        let with = |index, signer| vec![Disclosure { signer, ..batch.disclosure(tag, index) }];
        for (id, rejected) in [(id, 5), (lenient, 3)] {
            let call = |index, signer| abi::discloseCall { triggerId: id, disclosures: with(index, signer) };
            fleet.assert_reverts(OWNER, &call(0, key_proof(&forger)), &invalid(FactFault::WrongKey));
            for index in 0..rejected {
                for signer in [key_proof(&device), KeyProof::default()] {
                    fleet.assert_reverts(OWNER, &call(index, signer), &invalid(FactFault::NotSigned));
                }
            }
            assert_eq!([5, 6].map(|index| fleet.disclose(id, with(index, key_proof(&device))).len()), [1, 0]);
        }
    }
}
