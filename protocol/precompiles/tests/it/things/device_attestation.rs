//! Tests of responses that carry the device's own attestation token.
use super::{
    CONTRACT, Device, OWNER,
    database_fetch::Provider,
    harness,
    requests::{device_response, invalid_proof, read, report_signed, status, submit},
    send, switch_version,
};
use alloy_primitives::{U256, hex};
use ed25519_dalek::Signer as _;
use pervade_chainspec::ProtocolVersion;
use pervade_contracts::{
    IThings::{self, Aggregation, Status},
    Register, Rules, SignedResponse, digest,
};
use pervade_evm_ext::test_utils::{DOMAIN, Harness, START};

/// Registers a device with this key and lets the contract read it.
fn registered(harness: &mut Harness, key: &Provider) -> Device {
    let device = Device::new(7);
    let possession = digest(&Register { id: device.id.clone(), owner: OWNER }, DOMAIN);
    let registration = IThings::registerCall {
        keyType: IThings::KeyType::Ed25519,
        key: key.0.verifying_key().as_bytes().to_vec().into(),
        possession: key.0.sign(possession.as_slice()).to_bytes().to_vec().into(),
        ..device.registration(OWNER)
    };
    let thing = send(harness, OWNER, &registration).unwrap();
    let grant = IThings::grantCall { thing, consumer: CONTRACT, operations: 1, expiry: u64::MAX };
    send(harness, OWNER, &grant).unwrap();
    device
}

/// Returns a response whose signature is an attestation token with the claims `{4: expiry, 10: nonce}`.
fn attested(harness: &mut Harness, device: &Device, key: &Provider, id: U256, expires_s: u64) -> SignedResponse {
    let base = device_response(&device.signer, id, 0, b"on");
    let nonce = base.digest(harness.request_hash(id));
    let claims = [&hex!("a2041b")[..], &expires_s.to_be_bytes(), &hex!("0a5820"), nonce.as_slice()].concat();
    SignedResponse { signature: key.sign(&claims).into(), ..base.fields }
}

#[test]
fn accepts_attested_response_until_token_expires() {
    let mut harness = harness();
    let key = Provider::new(3);
    let device = registered(&mut harness, &key);
    let id = submit(&mut harness, read(&device, Aggregation::Attested)).unwrap();
    let other = submit(&mut harness, read(&device, Aggregation::Attested)).unwrap();
    let expired = attested(&mut harness, &device, &key, id, START);
    assert_eq!(report_signed(&mut harness, id, 0, b"on", vec![expired]), Err(invalid_proof()));
    let wrong_key = attested(&mut harness, &device, &Provider::new(4), id, START + 1);
    assert_eq!(report_signed(&mut harness, id, 0, b"on", vec![wrong_key]), Err(invalid_proof()));
    let good = attested(&mut harness, &device, &key, id, START + 1);
    assert_eq!(
        report_signed(&mut harness, other, 0, b"on", vec![good.clone()]),
        Err(invalid_proof()),
        "the token is for another request"
    );
    assert_eq!(report_signed(&mut harness, id, 0, b"off", vec![good.clone()]), Err(invalid_proof()), "another result");
    report_signed(&mut harness, id, 0, b"on", vec![good]).unwrap();
    assert_eq!(status(&mut harness, id), (Status::Settled, 0));
}

#[test]
fn token_may_be_as_long_as_any_signature() {
    let mut harness = harness();
    let key = Provider::new(3);
    let device = registered(&mut harness, &key);
    let id = submit(&mut harness, read(&device, Aggregation::Attested)).unwrap();
    let base = device_response(&device.signer, id, 0, b"on");
    let nonce = base.digest(harness.request_hash(id));
    let maximum = Rules::LATEST.limits.signature_bytes_max;
    for (bytes, expected) in [(maximum + 1, Err(invalid_proof())), (maximum, Ok(()))] {
        // {10: nonce, 100: padding}
        let padding = vec![0u8; bytes - 117];
        let length = (padding.len() as u16).to_be_bytes();
        let claims = [&hex!("a20a5820")[..], nonce.as_slice(), &hex!("186459"), &length, &padding].concat();
        let signed = SignedResponse { signature: key.sign(&claims).into(), ..base.fields.clone() };
        assert_eq!(signed.signature.len(), bytes);
        assert_eq!(report_signed(&mut harness, id, 0, b"on", vec![signed]), expected);
    }
}

#[test]
fn psa_device_must_be_in_a_trusted_state_and_may_use_the_first_profile() {
    // The labels of the nonce and of the lifecycle: 10 and 2395, or -75008 and -75002.
    let current = (&hex!("0a")[..], &hex!("19095b")[..]);
    let first = (&hex!("3a000124ff")[..], &hex!("3a000124f9")[..]);
    let secured = 0x3000u16;
    let open_to_a_debugger = 0x5000;
    for ((nonce_label, state_label), state, expected) in [
        (current, secured, [true, true]),
        (current, open_to_a_debugger, [true, false]),
        (first, secured, [false, true]),
        (first, open_to_a_debugger, [false, false]),
    ] {
        let accepted = [ProtocolVersion::V3, ProtocolVersion::V4].map(|version| {
            let mut harness = harness();
            switch_version(&mut harness, version);
            let key = Provider::new(3);
            let device = registered(&mut harness, &key);
            let id = submit(&mut harness, read(&device, Aggregation::Attested)).unwrap();
            let base = device_response(&device.signer, id, 0, b"on");
            let nonce = base.digest(harness.request_hash(id));
            let claims =
                [&[0xa2][..], nonce_label, &hex!("5820"), nonce.as_slice(), state_label, &[0x19], &state.to_be_bytes()];
            let response = SignedResponse { signature: key.sign(&claims.concat()).into(), ..base.fields };
            report_signed(&mut harness, id, 0, b"on", vec![response]).is_ok()
        });
        assert_eq!(accepted, expected, "{state:#x}");
    }
}
