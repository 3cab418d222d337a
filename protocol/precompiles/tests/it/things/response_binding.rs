//! Tests that a signature is valid only for the request that its signer saw, and only after that request was created.
//!
//! The harness has no real blocks. `evm-ext/tests/it/blocks/requests.rs` tests that the challenge cannot be predicted.
use super::{
    RELAYER,
    requests::{
        custody, device_response, gateway, invalid_proof, prepared, read, report, report_signed, response, submit,
    },
    revert_of, send,
};
use alloy_primitives::{B256, Bytes};
use pervade_contracts::{
    IThings::{self, Aggregation, Operation, ReportFault},
    RequestContent, Rules,
};
use pervade_evm_ext::test_utils::START;

#[test]
fn signature_for_other_content_is_rejected() {
    for aggregation in [Aggregation::Device, Aggregation::Gateway] {
        let (mut harness, device) = prepared(1);
        let input = Bytes::from_static(br#"{"data":5}"#);
        let write = IThings::Request {
            operation: Operation::WriteProperty,
            input: input.clone(),
            ..read(&device, aggregation)
        };
        let id = submit(&mut harness, write).unwrap();
        let challenge = send(&mut harness, RELAYER, &IThings::challengeOfCall { requestId: id }).unwrap().challenge;
        let asked = RequestContent { thing: device.thing(), operation: 1, affordance: "temp".into(), input, challenge };
        let answer = match aggregation {
            Aggregation::Device => device_response(&device.signer, id, 0, b"done"),
            _ => response(&gateway(0), id, 0, b"done"),
        };
        // A gateway forwards something else than the contract asked for, and the device signs what it has received.
        for forwarded in [
            RequestContent { thing: B256::repeat_byte(1), ..asked.clone() },
            RequestContent { operation: 0, ..asked.clone() },
            RequestContent { affordance: "humidity".into(), ..asked.clone() },
            RequestContent { input: Bytes::from_static(br#"{"data":6}"#), ..asked.clone() },
            RequestContent { challenge: B256::ZERO, ..asked.clone() },
        ] {
            let signed = vec![answer.signed_for(forwarded.hash())];
            assert_eq!(report_signed(&mut harness, id, 0, b"done", signed), Err(invalid_proof()), "{forwarded:?}");
            let queue = custody(&gateway(0), id, forwarded.hash());
            assert!(revert_of(&mut harness, RELAYER, &queue).is(&IThings::InvalidProof {}), "{forwarded:?}");
        }
        send(&mut harness, gateway(0).address(), &custody(&gateway(0), id, asked.hash())).unwrap();
        report_signed(&mut harness, id, 0, b"done", vec![answer.signed_for(asked.hash())]).unwrap();
    }
}

#[test]
fn device_cannot_sign_a_time_before_the_request() {
    let (mut harness, device) = prepared(0);
    let id = submit(&mut harness, read(&device, Aggregation::Device)).unwrap();
    let at = |time_ms| {
        let mut answer = device_response(&device.signer, id, 0, b"on");
        answer.fields.observedAtMs = time_ms;
        vec![answer]
    };
    let earliest_ms = START * 1_000 - Rules::LATEST.limits.observed_ahead_ms_max;
    let failure = report(&mut harness, id, 0, b"on", at(earliest_ms - 1)).unwrap_err();
    assert!(failure.is(&IThings::InvalidReport { fault: ReportFault::StaleResponse }));
    report(&mut harness, id, 0, b"on", at(earliest_ms)).unwrap();
}

#[test]
fn request_hash_is_charged_per_word_of_the_affordance_and_input_together() {
    let (mut harness, device) = prepared(0);
    let [one_word, two_words] = [32, 33].map(|bytes: usize| {
        let input = vec![b' '; bytes - "temp".len()].into();
        let id = submit(&mut harness, IThings::Request { input, ..read(&device, Aggregation::Device) }).unwrap();
        send(&mut harness, RELAYER, &IThings::challengeOfCall { requestId: id }).unwrap();
        harness.gas_used
    });
    assert_eq!(two_words - one_word, Rules::LATEST.gas.keccak_word);
}
