//! Tests of requests from creation to callback, with each aggregation.
pub(super) use super::responses::{custody, device_response, report, report_signed, response};
use super::{CONTRACT, Device, OTHER, OTHER_CONTRACT, OWNER, RELAYER, harness, pay, revert_of, send};
use alloy_primitives::{B256, Bytes, FixedBytes, I256, U256};
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::SolValue;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile,
    IThings::{self, Aggregation, Operation, Status},
    Rules, SignedResponse,
};
use pervade_evm_ext::test_utils::{Failure, Harness, START};
use pervade_precompiles::things::{finish_call, plan, promote, start_call};

pub(super) fn gateway(number: u8) -> PrivateKeySigner {
    PrivateKeySigner::from_bytes(&B256::repeat_byte(0x60 + number)).unwrap()
}

/// Creates a device with this many gateways, which the contract may read, write and invoke.
pub(super) fn prepared(gateways: u8) -> (Harness, Device) {
    let mut harness = harness();
    let device = Device::new(7);
    device.register(&mut harness);
    let thing = device.thing();
    let grant = IThings::grantCall { thing, consumer: CONTRACT, operations: 0b111, expiry: u64::MAX };
    send(&mut harness, OWNER, &grant).unwrap();
    let gateways = (0..gateways).map(|number| gateway(number).address()).collect();
    send(&mut harness, OWNER, &IThings::assignGatewaysCall { thing, gateways }).unwrap();
    (harness, device)
}

pub(super) fn read(device: &Device, aggregation: Aggregation) -> IThings::Request {
    IThings::Request {
        thing: device.thing(),
        operation: Operation::ReadProperty,
        affordance: "temp".into(),
        input: Bytes::new(),
        mappingId: B256::ZERO,
        aggregation,
        minGateways: 4,
        deadline: START + 100,
        maxAttempts: 3,
        maxResultBytes: 1_024,
        onResult: FixedBytes([1; 4]),
        onFailure: FixedBytes([2; 4]),
        callbackGas: 100_000,
        maxFeePerGas: 0,
    }
}

pub(super) fn submit(harness: &mut Harness, params: IThings::Request) -> Result<U256, Failure> {
    send(harness, CONTRACT, &IThings::requestCall { request_: params })
}

pub(super) fn status(harness: &mut Harness, id: U256) -> (Status, u16) {
    let status = send(harness, OTHER, &IThings::statusOfCall { requestId: id }).unwrap();
    (status.status, status.code)
}

/// Runs the scheduled calls as a block would, and returns the calldata of the callbacks.
pub(super) fn run_scheduled(harness: &mut Harness, succeeded: bool) -> Vec<Bytes> {
    let items = harness.as_protocol_with_logs(THINGS_ADDRESS, |frame| {
        promote(frame)?;
        plan(frame, 1 << 40)
    });
    let mut called = Vec::new();
    for (item, _) in items.unwrap() {
        let done = harness.as_protocol_with_logs(THINGS_ADDRESS, |frame| {
            let Some(callback) = start_call(frame, item)? else { return Ok(()) };
            called.push(callback.input.clone());
            finish_call(frame, &callback, succeeded, 50_000)
        });
        done.unwrap();
    }
    called
}

pub(super) fn invalid_proof() -> Failure {
    use alloy_sol_types::SolError;
    Failure::Revert(IThings::InvalidProof {}.abi_encode().into())
}

#[test]
fn single_gateway_response_settles_request_and_reaches_callback() {
    let (mut harness, device) = prepared(4);
    let id = submit(&mut harness, read(&device, Aggregation::Gateway)).unwrap();
    assert_eq!(status(&mut harness, id), (Status::Pending, 0));
    let unauthorized = response(&gateway(9), id, 0, b"21");
    assert_eq!(report(&mut harness, id, 0, b"21", vec![unauthorized]), Err(invalid_proof()));
    let good = || vec![response(&gateway(2), id, 0, b"21")];
    assert_eq!(report(&mut harness, id, 0, b"22", good()), Err(invalid_proof()), "another result");
    assert_eq!(report(&mut harness, id, 2, b"", good()), Err(invalid_proof()), "another code");
    report(&mut harness, id, 0, b"21", good()).unwrap();
    assert_eq!(status(&mut harness, id), (Status::Settled, 0));
    assert!(report(&mut harness, id, 0, b"21", good()).is_err(), "a request settles only once");
    let input = (id, Bytes::from_static(b"21")).abi_encode_params();
    assert_eq!(run_scheduled(&mut harness, true), [Bytes::from([&[1; 4][..], &input].concat())]);
    assert_eq!(status(&mut harness, id), (Status::Fulfilled, 0));
    assert_eq!(send(&mut harness, OTHER, &IThings::resultOfCall { requestId: id }).unwrap(), b"21"[..]);
    assert!(run_scheduled(&mut harness, true).is_empty());
}

#[test]
fn identical_needs_quorum_of_equal_responses() {
    let (mut harness, device) = prepared(4);
    let id = submit(&mut harness, read(&device, Aggregation::Identical)).unwrap();
    let signed_by = |numbers: &[u8], result: &[u8]| -> Vec<_> {
        numbers.iter().map(|number| response(&gateway(*number), id, 0, result)).collect()
    };
    assert_eq!(report(&mut harness, id, 0, b"5", signed_by(&[0, 1], b"5")), Err(invalid_proof()));
    assert_eq!(
        report(&mut harness, id, 0, b"5", signed_by(&[0, 1, 1], b"5")),
        Err(invalid_proof()),
        "a gateway counts only once"
    );
    let disagreeing = [signed_by(&[0, 1], b"5"), signed_by(&[2], b"6")].concat();
    assert_eq!(report(&mut harness, id, 0, b"5", disagreeing), Err(invalid_proof()));
    report(&mut harness, id, 0, b"5", signed_by(&[3, 1, 0], b"5")).unwrap();
    assert_eq!(status(&mut harness, id), (Status::Settled, 0));
}

#[test]
fn no_quorum_failure_requires_proof() {
    let (mut harness, device) = prepared(4);
    let id = submit(&mut harness, read(&device, Aggregation::Identical)).unwrap();
    let responses = |results: &[&[u8]]| -> Vec<_> {
        (0u8..).zip(results).map(|(number, result)| response(&gateway(number), id, 0, result)).collect()
    };
    assert_eq!(
        report(&mut harness, id, 6, b"", responses(&[b"5", b"6"])),
        Err(invalid_proof()),
        "a quorum is still possible"
    );
    report(&mut harness, id, 6, b"", responses(&[b"5", b"5", b"6", b"7"])).unwrap();
    let calls = run_scheduled(&mut harness, true);
    assert_eq!(calls, [Bytes::from([&[2; 4][..], &(id, U256::from(6)).abi_encode_params()].concat())]);
    assert_eq!(status(&mut harness, id), (Status::Failed, 6));
    let single = submit(&mut harness, read(&device, Aggregation::Gateway)).unwrap();
    assert!(report(&mut harness, single, 6, b"", vec![response(&gateway(0), single, 6, b"")]).is_err());
}

#[test]
fn rejects_gateway_signature_with_eip_155_recovery_id() {
    let (mut harness, device) = prepared(1);
    let id = submit(&mut harness, read(&device, Aggregation::Gateway)).unwrap();
    let valid = response(&gateway(0), id, 0, b"7").signed_for(harness.request_hash(id));
    let with = |more: u8| {
        let mut signature = valid.signature.to_vec();
        signature[64] += more;
        SignedResponse { signature: signature.into(), ..valid.clone() }
    };
    // The values 35 and 36 are those of EIP-155 transactions with chain ID 0.
    assert_eq!(report_signed(&mut harness, id, 0, b"7", vec![with(8)]), Err(invalid_proof()));
    report_signed(&mut harness, id, 0, b"7", vec![with(0)]).unwrap();
}

#[test]
fn median_selects_lower_middle_across_exponents() {
    let (mut harness, device) = prepared(4);
    let id = submit(&mut harness, read(&device, Aggregation::Median)).unwrap();
    let number = |number: i64, exponent: i64| {
        (I256::try_from(number).unwrap(), I256::try_from(exponent).unwrap()).abi_encode_params()
    };
    let values = [number(215, -1), number(21, 0), number(-3, 2), number(2_200, -2)];
    let responses =
        || -> Vec<_> { (0u8..).zip(&values).map(|(index, value)| response(&gateway(index), id, 0, value)).collect() };
    for (index, value) in values.iter().enumerate() {
        if index != 1 {
            assert_eq!(report(&mut harness, id, 0, value, responses()), Err(invalid_proof()), "{index}");
        }
    }
    let mut forged = responses();
    forged[0].fields.result = number(1, 0).into();
    assert_eq!(report(&mut harness, id, 0, &values[1], forged), Err(invalid_proof()));
    report(&mut harness, id, 0, &values[1], responses()).unwrap();
}

#[test]
fn device_response_is_valid_only_for_same_generation() {
    let (mut harness, device) = prepared(0);
    let first = submit(&mut harness, read(&device, Aggregation::Device)).unwrap();
    let second = submit(&mut harness, read(&device, Aggregation::Device)).unwrap();
    let results = |id| vec![device_response(&device.signer, id, 0, b"on")];
    assert_eq!(
        report(&mut harness, first, 0, b"on", vec![device_response(&gateway(0), first, 0, b"on")]),
        Err(invalid_proof())
    );
    report(&mut harness, first, 0, b"on", results(first)).unwrap();
    send(&mut harness, OWNER, &IThings::retireCall { thing: device.thing() }).unwrap();
    device.register(&mut harness);
    let failure = report(&mut harness, second, 0, b"on", results(second)).unwrap_err();
    assert!(failure.is(&IThings::InvalidReport { fault: IThings::ReportFault::Superseded }));
}

#[test]
fn failure_of_signing_device_needs_gateway_quorum_or_device_signature() {
    for aggregation in [Aggregation::Device, Aggregation::Attested] {
        let (mut harness, device) = prepared(4);
        let id = submit(&mut harness, read(&device, aggregation)).unwrap();
        let failures = |codes: &[u16]| -> Vec<_> {
            (0u8..).zip(codes).map(|(number, code)| response(&gateway(number), id, *code, b"")).collect()
        };
        assert_eq!(report(&mut harness, id, 2, b"", failures(&[2, 2])), Err(invalid_proof()), "two of four");
        let twice = vec![response(&gateway(0), id, 2, b""); 3];
        assert_eq!(report(&mut harness, id, 2, b"", twice), Err(invalid_proof()), "a gateway counts only once");
        let unauthorized = [failures(&[2, 2]), vec![response(&gateway(9), id, 2, b"")]].concat();
        assert_eq!(report(&mut harness, id, 2, b"", unauthorized), Err(invalid_proof()));
        for other in [0, 6, 10] {
            assert_eq!(
                report(&mut harness, id, 2, b"", failures(&[2, 2, other])),
                Err(invalid_proof()),
                "code {other}"
            );
        }
        assert_eq!(
            report(&mut harness, id, 1, b"", failures(&[2, 1, 2])),
            Err(invalid_proof()),
            "not the lower median"
        );
        assert!(
            report(&mut harness, id, 6, b"", failures(&[2, 2, 2])).is_err(),
            "code 6 does not apply to this aggregation"
        );
        report(&mut harness, id, 1, b"", failures(&[2, 1, 1, 4])).unwrap();
        assert_eq!(status(&mut harness, id), (Status::Settled, 1));
        let calls = run_scheduled(&mut harness, true);
        assert_eq!(calls, [Bytes::from([&[2; 4][..], &(id, U256::from(1)).abi_encode_params()].concat())]);
    }
    let (mut harness, device) = prepared(4);
    let id = submit(&mut harness, read(&device, Aggregation::Device)).unwrap();
    let signed_by = |signer: &PrivateKeySigner| vec![device_response(signer, id, 3, b"")];
    assert_eq!(
        report(&mut harness, id, 3, b"", signed_by(&gateway(0))),
        Err(invalid_proof()),
        "attempt 0 is reserved for the device"
    );
    report(&mut harness, id, 3, b"", signed_by(&device.signer)).unwrap();
    assert_eq!(status(&mut harness, id), (Status::Settled, 3));
}

#[test]
fn accepts_reports_until_deadline_then_expires() {
    let (mut harness, device) = prepared(1);
    let on_time = submit(&mut harness, read(&device, Aggregation::Gateway)).unwrap();
    let late = submit(&mut harness, read(&device, Aggregation::Gateway)).unwrap();
    harness.next_block(100);
    assert!(run_scheduled(&mut harness, true).is_empty());
    report(&mut harness, on_time, 0, b"", vec![response(&gateway(0), on_time, 0, b"")]).unwrap();
    assert_eq!(run_scheduled(&mut harness, true).len(), 1);
    harness.next_block(1);
    let failure = report(&mut harness, late, 0, b"", vec![response(&gateway(0), late, 0, b"")]).unwrap_err();
    assert!(failure.is(&IThings::WrongStatus { status: Status::Expired }));
    assert!(
        run_scheduled(&mut harness, true).is_empty(),
        "the request expires first, and its callback runs in the next block"
    );
    assert_eq!(status(&mut harness, late), (Status::Expired, 1));
    let calls = run_scheduled(&mut harness, true);
    assert_eq!(calls, [Bytes::from([&[2; 4][..], &(late, U256::ONE).abi_encode_params()].concat())]);
    assert_eq!(status(&mut harness, late), (Status::Expired, 1));
    assert_eq!(status(&mut harness, on_time), (Status::Fulfilled, 0));
}

#[test]
fn failed_callback_parks_result_until_retry_or_expiry() {
    let (mut harness, device) = prepared(1);
    let id = submit(&mut harness, read(&device, Aggregation::Gateway)).unwrap();
    report(&mut harness, id, 0, b"7", vec![response(&gateway(0), id, 0, b"7")]).unwrap();
    assert_eq!(run_scheduled(&mut harness, false).len(), 1);
    assert_eq!(status(&mut harness, id), (Status::Parked, 0));
    send(&mut harness, CONTRACT, &IThings::retryCallbackCall { requestId: id, callbackGas: 100_000 }).unwrap();
    assert_eq!(run_scheduled(&mut harness, false).len(), 1);
    harness.next_block(7 * 86_400);
    assert!(run_scheduled(&mut harness, true).is_empty());
    assert_eq!(status(&mut harness, id), (Status::Parked, 0), "the last second of seven days");
    harness.next_block(1);
    let late = revert_of(&mut harness, CONTRACT, &IThings::retryCallbackCall { requestId: id, callbackGas: 100_000 });
    assert!(
        late.is(&IThings::WrongStatus { status: Status::Expired }),
        "a parked request cannot be retried after its expiry time"
    );
    run_scheduled(&mut harness, true);
    assert_eq!(status(&mut harness, id), (Status::Expired, 0));
    assert!(send(&mut harness, OTHER, &IThings::resultOfCall { requestId: id }).unwrap().is_empty());
    let failure = revert_of(&mut harness, OTHER, &IThings::retryCallbackCall { requestId: id, callbackGas: 100_000 });
    assert!(failure.is(&IThings::WrongStatus { status: Status::Expired }));
}

#[test]
fn anyone_can_fund_retry_with_more_gas() {
    let (mut harness, device) = prepared(1);
    let params = IThings::Request { maxFeePerGas: 5, ..read(&device, Aggregation::Gateway) };
    harness.send(OTHER, THINGS_ADDRESS, U256::from(1 << 30), &IThings::fundCall { account: CONTRACT }).unwrap();
    let id = send(&mut harness, CONTRACT, &IThings::requestCall { request_: params }).unwrap();
    report(&mut harness, id, 0, b"7", vec![response(&gateway(0), id, 0, b"7")]).unwrap();
    run_scheduled(&mut harness, false);
    let more = |gas| IThings::retryCallbackCall { requestId: id, callbackGas: gas };
    let price = U256::from((24_000 + 500_000 + Rules::LATEST.limits.callback_gas_max) * 5);
    assert!(
        revert_of(&mut harness, OTHER, &more(Rules::LATEST.limits.callback_gas_max))
            .is(&IThings::Underfunded { needed: price })
    );
    let limit = IPrecompile::LimitExceeded {
        limit: IPrecompile::Limit::CallbackGas,
        maximum: U256::from(Rules::LATEST.limits.callback_gas_max),
    };
    assert!(revert_of(&mut harness, CONTRACT, &more(Rules::LATEST.limits.callback_gas_max + 1)).is(&limit));
    let less = harness.send(OTHER, THINGS_ADDRESS, price, &more(99_999)).map(|_| ()).unwrap_err();
    assert!(less.is(&IThings::InvalidRequest { fault: IThings::RequestFault::LowerCallbackGas }));
    harness.send(OTHER, THINGS_ADDRESS, price, &more(Rules::LATEST.limits.callback_gas_max)).unwrap();
    let stored = send(&mut harness, OTHER, &IThings::requestOfCall { requestId: id }).unwrap();
    assert_eq!(stored.request_.callbackGas, Rules::LATEST.limits.callback_gas_max);
    run_scheduled(&mut harness, true);
    assert_eq!(status(&mut harness, id), (Status::Fulfilled, 0));
}

#[test]
fn funds_are_reserved_and_released() {
    let (mut harness, device) = prepared(1);
    let params = IThings::Request { maxFeePerGas: 5, ..read(&device, Aggregation::Gateway) };
    let quote = send(&mut harness, OTHER, &IThings::quoteCall { request_: params.clone() }).unwrap();
    assert_eq!(quote, U256::from((24_000 + 500_000 + 100_000) * 5));
    assert!(
        revert_of(&mut harness, CONTRACT, &IThings::requestCall { request_: params.clone() })
            .is(&IThings::Underfunded { needed: quote })
    );
    let call = IThings::requestCall { request_: params };
    let id = pay(&mut harness, CONTRACT, quote + U256::from(3), &call).unwrap();
    let balance = |harness: &mut Harness| {
        let balance = send(harness, OTHER, &IThings::balanceOfCall { account: CONTRACT }).unwrap();
        (balance.free, balance.reserved)
    };
    assert_eq!(balance(&mut harness), (U256::from(3), quote));
    assert!(
        revert_of(&mut harness, OTHER, &IThings::cancelCall { requestId: id })
            .is(&IPrecompile::NotAuthorized { caller: OTHER })
    );
    send(&mut harness, CONTRACT, &IThings::cancelCall { requestId: id }).unwrap();
    assert_eq!(balance(&mut harness), (quote + U256::from(3), U256::ZERO));
    assert_eq!(status(&mut harness, id), (Status::Canceled, 0));
}

#[test]
fn gateway_takes_custody_of_request_for_offline_thing() {
    let (mut harness, device) = prepared(1);
    let id = submit(&mut harness, read(&device, Aggregation::Gateway)).unwrap();
    let request_hash = harness.request_hash(id);
    let custody = |signer: &PrivateKeySigner| custody(signer, id, request_hash);
    assert!(revert_of(&mut harness, RELAYER, &custody(&gateway(5))).is(&IThings::InvalidProof {}));
    send(&mut harness, RELAYER, &custody(&gateway(0))).unwrap();
    assert_eq!(status(&mut harness, id), (Status::Queued, 0));
    let again = revert_of(&mut harness, RELAYER, &custody(&gateway(0)));
    assert!(again.is(&IThings::WrongStatus { status: Status::Queued }));
    report(&mut harness, id, 0, b"", vec![response(&gateway(0), id, 0, b"")]).unwrap();
}

#[test]
fn open_requests_are_listed_in_order_and_limited() {
    let (mut harness, device) = prepared(1);
    let of_one = Rules::LATEST.limits.thing_requests_max / 2;
    let ids: Vec<U256> =
        (0..of_one).map(|_| submit(&mut harness, read(&device, Aggregation::Gateway)).unwrap()).collect();
    assert!(
        submit(&mut harness, read(&device, Aggregation::Gateway)).is_err(),
        "one requester may use only half of the limit"
    );
    let grant = IThings::grantCall { thing: device.thing(), consumer: OTHER_CONTRACT, operations: 1, expiry: u64::MAX };
    send(&mut harness, OWNER, &grant).unwrap();
    let call = IThings::requestCall { request_: read(&device, Aggregation::Gateway) };
    let others = send(&mut harness, OTHER_CONTRACT, &call).unwrap();
    send(&mut harness, OTHER_CONTRACT, &IThings::cancelCall { requestId: others }).unwrap();
    let page = |harness: &mut Harness, cursor: U256, limit: u64| {
        let call = IThings::pendingCall { thing: device.thing(), cursor, limit: U256::from(limit) };
        let page = send(harness, OTHER, &call).unwrap();
        (page.requestIds, page.next)
    };
    assert_eq!(page(&mut harness, U256::ZERO, 2), (ids[..2].to_vec(), ids[2]));
    for id in [ids[0], ids[3], *ids.last().unwrap()] {
        send(&mut harness, CONTRACT, &IThings::cancelCall { requestId: id }).unwrap();
    }
    let left: Vec<_> = ids.iter().copied().filter(|id| ![ids[0], ids[3], ids[ids.len() - 1]].contains(id)).collect();
    let (first, next) = page(&mut harness, U256::ZERO, 100);
    let (second, next2) = page(&mut harness, next, 1_000);
    assert_eq!(([first, second].concat(), next2), (left, U256::ZERO));
    submit(&mut harness, read(&device, Aggregation::Gateway)).unwrap();
}

#[test]
fn rejects_requests_that_exceed_limits_or_are_inconsistent() {
    let (mut harness, device) = prepared(3);
    let good = read(&device, Aggregation::Gateway);
    let edge = IThings::Request {
        deadline: START + Rules::LATEST.limits.request_seconds_max,
        maxAttempts: Rules::LATEST.limits.request_attempts_max,
        callbackGas: Rules::LATEST.limits.callback_gas_max,
        maxResultBytes: Rules::LATEST.limits.request_result_bytes_max as u32,
        input: vec![b' '; Rules::LATEST.limits.request_input_bytes_max].into(),
        ..good.clone()
    };
    submit(&mut harness, edge.clone()).unwrap();
    let command = IThings::Request { operation: Operation::InvokeAction, affordance: "open".into(), ..good.clone() };
    submit(&mut harness, command.clone()).unwrap();
    let wrong = [
        IThings::Request { deadline: edge.deadline + 1, ..edge.clone() },
        IThings::Request { maxAttempts: Rules::LATEST.limits.request_attempts_max + 1, ..edge.clone() },
        IThings::Request { maxAttempts: 0, ..edge.clone() },
        IThings::Request { callbackGas: Rules::LATEST.limits.callback_gas_max + 1, ..edge.clone() },
        IThings::Request { maxResultBytes: Rules::LATEST.limits.request_result_bytes_max as u32 + 1, ..edge.clone() },
        IThings::Request { input: vec![b' '; Rules::LATEST.limits.request_input_bytes_max + 1].into(), ..edge },
        IThings::Request { deadline: START, ..good.clone() },
        IThings::Request { callbackGas: 0, ..good.clone() },
        IThings::Request { onResult: FixedBytes::ZERO, ..good.clone() },
        IThings::Request { affordance: "pressure".into(), ..good.clone() },
        IThings::Request { affordance: "open".into(), ..good.clone() },
        IThings::Request { thing: B256::ZERO, ..good.clone() },
        IThings::Request { mappingId: B256::repeat_byte(1), ..good.clone() },
        IThings::Request { aggregation: Aggregation::Identical, ..command.clone() },
        IThings::Request { aggregation: Aggregation::Median, ..command },
    ];
    for (index, params) in wrong.into_iter().enumerate() {
        assert!(submit(&mut harness, params).is_err(), "{index}");
    }
    let few =
        submit(&mut harness, IThings::Request { aggregation: Aggregation::Identical, ..good.clone() }).unwrap_err();
    assert!(few.is(&IThings::TooFewGateways { gateways: U256::from(3) }));
    let nameless = IThings::Request { thing: B256::ZERO, ..read(&device, Aggregation::Device) };
    assert!(submit(&mut harness, nameless).unwrap_err().is(&IThings::UnknownThing { thing: B256::ZERO }));
    let call = IThings::requestCall { request_: good };
    assert!(revert_of(&mut harness, OTHER, &call).is(&IThings::CallerIsNotContract {}));
}

#[test]
fn quorum_needs_a_gateway_even_without_a_minimum() {
    let (mut harness, device) = prepared(0);
    let params = IThings::Request { minGateways: 0, ..read(&device, Aggregation::Identical) };
    assert!(submit(&mut harness, params).unwrap_err().is(&IThings::TooFewGateways { gateways: U256::ZERO }));
}

#[test]
fn requester_may_retry_with_the_same_gas_from_its_balance() {
    let (mut harness, device) = prepared(1);
    let params = IThings::Request { maxFeePerGas: 5, ..read(&device, Aggregation::Gateway) };
    let id = pay(&mut harness, CONTRACT, U256::from(1 << 30), &IThings::requestCall { request_: params }).unwrap();
    report(&mut harness, id, 0, b"7", vec![response(&gateway(0), id, 0, b"7")]).unwrap();
    run_scheduled(&mut harness, false);
    send(&mut harness, CONTRACT, &IThings::retryCallbackCall { requestId: id, callbackGas: 100_000 }).unwrap();
    assert_eq!(status(&mut harness, id), (Status::Settled, 0));
}
