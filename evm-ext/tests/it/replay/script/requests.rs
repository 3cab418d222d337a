//! Requests with every aggregation, their reports, and their callbacks.
use super::{devices::*, *};
use crate::replay::sweep;
use alloy_sol_types::SolValue;
use pervade_contracts::{
    Custody, DeviceResponse, ISemantics, IThings::*, SignedResponse, ThingResponse, digest, thing_name,
};

const REQUESTER: Actor = consumer(0);
const KEY: Key = Key { kind: KeyType::Ed25519, seed: 53 };

/// Returns a request that reads the property `temp`.
pub(super) fn read(chain: &Recorder, thing: B256, aggregation: Aggregation) -> Request {
    Request {
        thing,
        operation: Operation::ReadProperty,
        affordance: "temp".into(),
        input: Bytes::new(),
        mappingId: B256::ZERO,
        aggregation,
        minGateways: 1,
        deadline: chain.now + 60,
        maxAttempts: 2,
        maxResultBytes: 1_024,
        onResult: SUCCEED.into(),
        onFailure: SUCCEED.into(),
        callbackGas: 100_000,
        maxFeePerGas: MAX_FEE,
    }
}

/// A request whose block is complete.
#[derive(Clone, Copy)]
pub(super) struct Open {
    pub(super) id: U256,
    pub(super) hash: B256,
}

impl Open {
    pub(super) fn of(chain: &mut Recorder, id: U256) -> Self {
        Self { id, hash: chain.get(OWNER, challengeOfCall { requestId: id }).requestHash }
    }

    #[track_caller]
    fn create(chain: &mut Recorder, request: Request) -> Self {
        let id = chain.get(REQUESTER, requestCall { request_: request });
        Self::of(chain, id)
    }

    fn by_gateway(self, chain: &Recorder, gateway: Actor, response: SignedResponse) -> SignedResponse {
        let SignedResponse { attempt, code, resultHash, observedAtMs, .. } = response;
        let signed =
            ThingResponse { requestId: self.id, requestHash: self.hash, attempt, code, resultHash, observedAtMs };
        SignedResponse { signature: gateway.sign(digest(&signed, chain.domain())), ..response }
    }

    /// Returns the responses of the first gateways, which observed them at different times.
    fn by_gateways(self, chain: &Recorder, responses: &[SignedResponse]) -> Vec<SignedResponse> {
        let sign = |((response, gateway), age_ms): ((&SignedResponse, Actor), u64)| {
            self.by_gateway(
                chain,
                gateway,
                SignedResponse { observedAtMs: response.observedAtMs - age_ms, ..response.clone() },
            )
        };
        responses.iter().zip(GATEWAYS).zip([30, 10, 40, 20]).map(sign).collect()
    }

    fn by_device(
        self,
        chain: &Recorder,
        response: SignedResponse,
        sign: impl Fn(B256) -> Bytes,
    ) -> Vec<SignedResponse> {
        let SignedResponse { code, resultHash, observedAtMs, .. } = response;
        let signature =
            sign(digest(&DeviceResponse { requestHash: self.hash, code, resultHash, observedAtMs }, chain.domain()));
        vec![SignedResponse { attempt: 0, signature, ..response }]
    }

    pub(super) fn report(self, code: u16, result: &[u8], responses: Vec<SignedResponse>) -> reportCall {
        let proof = (OTHER.address(), responses).abi_encode_params().into();
        reportCall { requestId: self.id, code, result: bytes(result), proof }
    }
}

/// Returns an unsigned response.
fn response(chain: &Recorder, code: u16, result: &[u8]) -> SignedResponse {
    let observed_at_ms = chain.now * 1_000;
    let signature = Bytes::new();
    SignedResponse {
        attempt: 1,
        code,
        result: Bytes::new(),
        resultHash: keccak256(result),
        observedAtMs: observed_at_ms,
        signature,
    }
}

/// Returns the report of a result that these gateways signed.
pub(super) fn respond(chain: &mut Recorder, id: U256, gateways: &[Actor], result: &[u8]) -> reportCall {
    let open = Open::of(chain, id);
    let responses = gateways.iter().map(|gateway| open.by_gateway(chain, *gateway, response(chain, 0, result)));
    open.report(0, result, responses.collect())
}

pub(super) fn record(chain: &mut Recorder) {
    let telemetry = Telemetry::define(chain);
    let id = "urn:requested";
    let description = bytes(description(id, telemetry.mapping, ""));
    chain.send(OWNER, registerCall { description, ..keyed_registration(chain, id, KEY) });
    let thing = serve(chain, thing_name(OWNER.address(), id));
    chain.send(OWNER, assignGatewaysCall { thing, gateways: addresses(&GATEWAYS) });
    chain.send(OWNER, fundCall { account: REQUESTER.address() }).value(ETHER * uint(100));
    creation(chain, thing);
    one_gateway(chain, thing);
    quorums(chain, thing);
    device(chain, thing);
    mapped(chain, thing, telemetry);
    callbacks(chain, thing);
    capacity(chain);
    underpriced(chain);
}

fn creation(chain: &mut Recorder, thing: B256) {
    let valid = read(chain, thing, Aggregation::Gateway);
    let now = chain.now;
    let with = |change: &dyn Fn(&mut Request)| {
        let mut request = valid.clone();
        change(&mut request);
        requestCall { request_: request }
    };
    chain.send(OTHER, quoteCall { request_: valid.clone() });
    let id = chain.get(REQUESTER, with(&|_| {}));
    chain.send(OTHER, requestOfCall { requestId: id });
    chain.send(OTHER, statusOfCall { requestId: uint(999) }).gives("UnknownRequest");
    chain.send(OWNER, with(&|_| {})).gives("CallerIsNotContract");
    chain.send(consumer(1), with(&|_| {})).gives("NotAuthorized");
    let faults: [(&str, fn(&mut Request)); 10] = [
        ("RequestFault.UnknownMapping", |request| request.mappingId = word(9)),
        ("RequestFault.UnknownProperty", |request| request.affordance = filler(128)),
        ("Limit.AffordanceBytes", |request| request.affordance = filler(129)),
        ("RequestFault.UnknownAction", |request| request.operation = Operation::InvokeAction),
        ("RequestFault.DeadlinePassed", |request| request.deadline -= 60),
        ("RequestFault.NoAttempts", |request| request.maxAttempts = 0),
        ("RequestFault.MissingCallback", |request| request.callbackGas = 0),
        ("RequestFault.MissingCallback", |request| request.onResult = [0; 4].into()),
        ("RequestFault.CommandAggregation", |request| {
            request.operation = Operation::WriteProperty;
            request.aggregation = Aggregation::Identical;
        }),
        ("Underfunded", |request| request.maxFeePerGas = 1 << 90),
    ];
    for (fault, change) in faults {
        chain.send(REQUESTER, with(&change)).gives(fault);
    }
    let limits: [(&str, usize, fn(&mut Request, usize)); 5] = [
        ("Limit.InputBytes", 8 << 10, |request, length| request.input = bytes(filler(length))),
        ("Limit.ResultBytes", 4 << 10, |request, length| request.maxResultBytes = length as u32),
        ("Limit.Attempts", 16, |request, count| request.maxAttempts = count as u8),
        ("Limit.CallbackGas", 2_000_000, |request, gas| request.callbackGas = gas as u32),
        ("TooFewGateways", 4, |request, count| {
            (request.aggregation, request.minGateways) = (Aggregation::Median, count as u8)
        }),
    ];
    for (name, max, change) in limits {
        chain.limit(REQUESTER, name, max, |number| with(&|request| change(request, number)));
    }
    chain.limit(REQUESTER, "Limit.RequestLifetime", 30 * 86_400, |seconds| {
        with(&|request| request.deadline = now + seconds as u64)
    });
    chain.send(REQUESTER, with(&|request| request.onFailure = [0; 4].into()));
    chain.send(OTHER, challengeOfCall { requestId: id + uint(1) }).gives("ReportFault.SameBlock");
    chain.send(OTHER, cancelCall { requestId: id }).gives("NotAuthorized");
    for canceled in [id + uint(2), id] {
        chain.send(REQUESTER, cancelCall { requestId: canceled });
    }
    chain.send(REQUESTER, cancelCall { requestId: id }).gives("WrongStatus");
    for (cursor, limit) in [(id + uint(3), 2), (U256::ZERO, 999), (id, 1), (U256::ZERO, 0)] {
        chain.send(OTHER, pendingCall { thing, cursor, limit: uint(limit) });
    }
    // Each operation needs its own bit of a grant that has not expired.
    let operations =
        [(Operation::ReadProperty, "temp"), (Operation::WriteProperty, "temp"), (Operation::InvokeAction, "open")];
    for (bits, expiry) in [(1, now), (2, now), (4, now), (7, now - 1)] {
        chain.send(OWNER, grantCall { operations: bits, expiry, ..grant(thing, consumer(1)) });
        for (operation, name) in operations {
            let request = with(&|request| (request.operation, request.affordance) = (operation, name.into()));
            chain.send(consumer(1), request).value(ETHER).any();
        }
    }
    // The last second accepts a report, and the next one expires the other requests.
    chain.wait(60);
    let report = respond(chain, id + uint(1), &GATEWAYS[..1], b"1");
    chain.send(OTHER, report);
    let late = respond(chain, id + uint(3), &GATEWAYS[..1], b"1");
    chain.wait(1);
    chain.send(OTHER, late).gives("Status.Expired");
    chain.blocks(3);
}

fn one_gateway(chain: &mut Recorder, thing: B256) {
    let open = Open::create(chain, read(chain, thing, Aggregation::Gateway));
    let custody = digest(&Custody { requestHash: open.hash }, chain.domain());
    let queue = |gateway: Actor| queueCall { requestId: open.id, signature: gateway.sign(custody) };
    chain.send(OTHER, queue(OTHER)).gives("InvalidProof");
    chain.send(OTHER, queue(GATEWAYS[1]));
    chain.send(OTHER, queue(GATEWAYS[1])).gives("WrongStatus");
    let result = filler(1_024).into_bytes();
    let valid = SignedResponse { attempt: 2, observedAtMs: chain.now * 1_000 + 30_000, ..response(chain, 0, &result) };
    let by = |chain: &Recorder, gateway, response| vec![open.by_gateway(chain, gateway, response)];
    for responses in [
        Vec::new(),
        by(chain, OTHER, valid.clone()),
        by(chain, GATEWAYS[0], SignedResponse { attempt: 3, ..valid.clone() }),
        by(chain, GATEWAYS[0], SignedResponse { code: 2, ..valid.clone() }),
        by(chain, GATEWAYS[0], SignedResponse { resultHash: word(1), ..valid.clone() }),
        by(chain, GATEWAYS[0], SignedResponse { observedAtMs: valid.observedAtMs + 1, ..valid.clone() }),
    ] {
        chain.send(OTHER, open.report(0, &result, responses)).gives("InvalidProof");
    }
    chain.send(OTHER, open.report(0, filler(1_025).as_bytes(), Vec::new())).gives("Limit.ResultBytes");
    chain.send(OTHER, open.report(10, b"", Vec::new())).gives("ReportFault.MalformedFailure");
    chain.send(OTHER, open.report(2, b"1", Vec::new())).gives("ReportFault.MalformedFailure");
    chain.send(OTHER, open.report(6, b"", Vec::new())).gives("ReportFault.UnexpectedNoQuorum");
    let report = open.report(0, &result, by(chain, GATEWAYS[0], valid));
    chain.send(OTHER, reportCall { proof: [&report.proof[..], &[0; 32]].concat().into(), ..report.clone() }).any();
    chain.send(OTHER, report);
    chain.block();
    chain.send(OTHER, statusOfCall { requestId: open.id });
    chain.send(OTHER, resultOfCall { requestId: open.id });
    for on_failure in [SUCCEED, REVERT, [0; 4]] {
        let open =
            Open::create(chain, Request { onFailure: on_failure.into(), ..read(chain, thing, Aggregation::Gateway) });
        chain.send(OTHER, open.report(9, b"", open.by_gateways(chain, &[response(chain, 9, b"")])));
    }
}

fn quorums(chain: &mut Recorder, thing: B256) {
    let report = |chain: &Recorder, open: Open, code, result: &[u8], responses: &[&SignedResponse]| {
        open.report(code, result, open.by_gateways(chain, &responses.iter().copied().cloned().collect::<Vec<_>>()))
    };
    let [a, b, c] = [b"a", b"b", b"c"].map(|result| response(chain, 0, result));
    let open = Open::create(chain, read(chain, thing, Aggregation::Identical));
    let twice = [0, 0, 1].map(|index| open.by_gateway(chain, GATEWAYS[index], a.clone()));
    chain.send(OTHER, open.report(0, b"a", twice.to_vec())).gives("InvalidProof");
    chain.send(OTHER, report(chain, open, 0, b"a", &[&a, &a])).gives("InvalidProof");
    chain.send(OTHER, report(chain, open, 0, b"a", &[&a, &a, &b])).gives("InvalidProof");
    chain.send(OTHER, report(chain, open, 6, b"", &[&a, &a, &b])).gives("InvalidProof");
    chain.send(OTHER, report(chain, open, 0, b"a", &[&a, &a, &a]));
    let open = Open::create(chain, read(chain, thing, Aggregation::Identical));
    chain.send(OTHER, report(chain, open, 6, b"", &[&a, &b, &c]));

    let numbers = [(300, -1), (-5, 0), (2, 1), (2_001, -2)].map(|(number, exponent)| {
        let result = (int(number), int(exponent)).abi_encode_params();
        SignedResponse { result: bytes(&result), ..response(chain, 0, &result) }
    });
    let open = Open::create(chain, read(chain, thing, Aggregation::Median));
    chain.send(OTHER, report(chain, open, 6, b"", &numbers.each_ref())).gives("InvalidProof");
    chain.send(OTHER, report(chain, open, 0, &numbers[3].result, &numbers.each_ref())).gives("InvalidProof");
    let lying = SignedResponse { resultHash: word(1), ..numbers[0].clone() };
    for responses in [&[&numbers[2]; 2][..], &[&numbers[2], &numbers[2], &lying], &[&numbers[2], &numbers[2], &a]] {
        chain.send(OTHER, report(chain, open, 0, &numbers[2].result, responses)).gives("InvalidProof");
    }
    for count in [64, 65] {
        chain.send(OTHER, open.report(0, b"", vec![a.clone(); count])).gives("InvalidProof");
    }
    chain.send(OTHER, report(chain, open, 0, &numbers[2].result, &numbers.each_ref()));
    // Gateways report the lower median of their codes for a device that they cannot reach.
    let failures = [4, 2, 7, 3].map(|code| response(chain, code, b""));
    let open = Open::create(chain, read(chain, thing, Aggregation::Device));
    chain.send(OTHER, report(chain, open, 4, b"", &failures.each_ref())).gives("InvalidProof");
    chain.send(OTHER, report(chain, open, 3, b"", &failures.each_ref()));
    // Two of three gateways are not more than two thirds.
    chain.send(OWNER, assignGatewaysCall { thing, gateways: addresses(&GATEWAYS[..3]) });
    let open = Open::create(chain, read(chain, thing, Aggregation::Identical));
    chain.send(OTHER, report(chain, open, 0, b"a", &[&a, &a])).gives("InvalidProof");
    chain.send(OTHER, report(chain, open, 6, b"", &[&a, &b]));
    chain.send(OWNER, assignGatewaysCall { thing, gateways: addresses(&GATEWAYS) });
}

fn device(chain: &mut Recorder, thing: B256) {
    let open = Open::create(chain, read(chain, thing, Aggregation::Device));
    let now = chain.now;
    let forged = open.by_device(chain, response(chain, 0, b"on"), |digest| Key { seed: 1, ..KEY }.sign(digest));
    chain.send(OTHER, open.report(0, b"on", forged)).gives("InvalidProof");
    let early = Open::create(chain, read(chain, thing, Aggregation::Device));
    for (ahead_ms, outcome) in [(30_001, "InvalidProof"), (30_000, "ok")] {
        let response = SignedResponse { observedAtMs: now * 1_000 + ahead_ms, ..response(chain, 0, b"on") };
        chain
            .send(OTHER, early.report(0, b"on", early.by_device(chain, response, |digest| KEY.sign(digest))))
            .gives(outcome);
    }
    for (age_ms, outcome) in [(30_001, "ReportFault.StaleResponse"), (30_000, "ok")] {
        let response = SignedResponse { observedAtMs: now * 1_000 - age_ms, ..response(chain, 0, b"on") };
        chain
            .send(OTHER, open.report(0, b"on", open.by_device(chain, response, |digest| KEY.sign(digest))))
            .gives(outcome);
    }
    let open = Open::create(chain, read(chain, thing, Aggregation::Attested));
    let forged =
        open.by_device(chain, response(chain, 0, b"on"), |digest| Key { seed: 1, ..KEY }.token(digest, 4, now + 1));
    chain.send(OTHER, open.report(0, b"on", forged)).gives("InvalidProof");
    for (expiry, nonce, outcome) in
        [(now, None, "InvalidProof"), (now + 1, Some(word(1)), "InvalidProof"), (now + 1, None, "ok")]
    {
        let responses =
            open.by_device(chain, response(chain, 0, b"on"), |digest| KEY.token(nonce.unwrap_or(digest), 4, expiry));
        chain.send(OTHER, open.report(0, b"on", responses)).gives(outcome);
    }
}

/// Covers results that a mapping decodes, which update the latest values unless their trust level is too low.
fn mapped(chain: &mut Recorder, thing: B256, Telemetry { mapping, .. }: Telemetry) {
    let request = |chain: &Recorder, aggregation| Request { mappingId: mapping, ..read(chain, thing, aggregation) };
    for payload in [&br#"{"t":7}"#[..], b"]", br#"{"t":7,"s":"a","b":true,"n":1}"#] {
        let open = Open::create(chain, request(chain, Aggregation::Device));
        let responses = open.by_device(chain, response(chain, 0, payload), |digest| KEY.sign(digest));
        chain.send(OTHER, open.report(0, payload, responses));
    }
    // Gateways decode with 2^28 seconds as the current time.
    let read_at_ms = (1 << 28) * 1_000;
    let observed = |number, exponent, source, time_ms| {
        let observation = ISemantics::Observation {
            subject: thing,
            property: keccak256("urn:t"),
            kind: ISemantics::ValueKind::Number,
            number: int(number),
            exponent,
            data: Bytes::new(),
            unit: "Cel".into(),
            timeMs: time_ms,
            timeSource: source,
        };
        (vec![observation],).abi_encode_params()
    };
    for minimum in [TrustLevel::None, TrustLevel::Gateway, TrustLevel::Quorum] {
        chain.send(OWNER, setMinTrustLevelCall { thing, minimum });
        let id = chain.get(REQUESTER, requestCall { request_: request(chain, Aggregation::Gateway) });
        for (exponent, outcome) in [(-1, "InvalidProof"), (-2, "ok")] {
            let report = respond(
                chain,
                id,
                &GATEWAYS[..1],
                &observed(150, exponent, ISemantics::TimeSource::Payload, read_at_ms - 5_000),
            );
            chain.send(OTHER, report).gives(outcome);
        }
        let open = Open::create(chain, request(chain, Aggregation::Median));
        let responses = [3, 1, 2, 4].map(|number| {
            let result = observed(number, -2, ISemantics::TimeSource::Message, read_at_ms);
            SignedResponse { result: bytes(&result), ..response(chain, 0, &result) }
        });
        chain.send(OTHER, open.report(0, &responses[2].result, open.by_gateways(chain, &responses)));
    }
    chain.send(OWNER, setMinTrustLevelCall { thing, minimum: TrustLevel::Gateway });
    let future_ms = chain.now * 1_000 + 30_001;
    for (source, time_ms) in [(0, read_at_ms + 30_000), (0, read_at_ms + 30_001), (0, future_ms), (2, read_at_ms)] {
        let result = observed(1, -2, ISemantics::TimeSource::try_from(source).unwrap(), time_ms);
        let request = Request { maxResultBytes: result.len() as u32, ..request(chain, Aggregation::Gateway) };
        let id = chain.get(REQUESTER, requestCall { request_: request });
        let report = respond(chain, id, &GATEWAYS[..1], &result);
        chain.send(OTHER, report).any();
    }
    // The observations in a result, and the numbers and the proof of a median, have ABI encodings of their own.
    let result = observed(1, -2, ISemantics::TimeSource::Message, read_at_ms);
    for result in sweep::encodings(&result) {
        let id = chain.get(REQUESTER, requestCall { request_: request(chain, Aggregation::Gateway) });
        let report = respond(chain, id, &GATEWAYS[..1], &result);
        chain.send(OTHER, report).any();
    }
    let report_median = |chain: &mut Recorder, result: &[u8]| {
        let open = Open::create(chain, read(chain, thing, Aggregation::Median));
        let response = SignedResponse { result: bytes(result), ..response(chain, 0, result) };
        open.report(0, result, open.by_gateways(chain, &vec![response; 3]))
    };
    let number = (int(7), int(-1)).abi_encode_params();
    for result in sweep::encodings(&number) {
        let report = report_median(chain, &result);
        chain.send(OTHER, report).any();
    }
    for index in 0..24 {
        let report = report_median(chain, &number);
        let proof = sweep::encodings(&report.proof).swap_remove(index).into();
        chain.send(OTHER, reportCall { proof, ..report }).any();
    }
    // A result does not speak for the thing if the request has an input, or the gateways or the description have changed.
    for change in 0..3 {
        let input = bytes(if change == 0 { "{}" } else { "" });
        let id =
            chain.get(REQUESTER, requestCall { request_: Request { input, ..request(chain, Aggregation::Gateway) } });
        if change == 1 {
            chain.send(OWNER, assignGatewaysCall { thing, gateways: addresses(&GATEWAYS[..2]) });
        } else if change == 2 {
            chain.send(OWNER, updateCall { thing, description: bytes(description("urn:requested", mapping, "")) });
        }
        let report = respond(chain, id, &GATEWAYS[..1], &observed(2, -2, ISemantics::TimeSource::Message, read_at_ms));
        chain.send(OTHER, report);
    }
}

fn callbacks(chain: &mut Recorder, thing: B256) {
    let failing = [(SUCCEED, 100), (REVERT, 100_000), (USE_ALL_GAS, 100_000)].map(|(selector, gas)| {
        let request =
            Request { onResult: selector.into(), callbackGas: gas, ..read(chain, thing, Aggregation::Gateway) };
        let id = chain.get(REQUESTER, requestCall { request_: request });
        let report = respond(chain, id, &GATEWAYS[..1], filler(400).as_bytes());
        chain.send(OTHER, report);
        id
    });
    chain.block();
    let retry = |gas: usize| retryCallbackCall { requestId: failing[0], callbackGas: gas as u32 };
    chain.send(REQUESTER, retry(99)).gives("RequestFault.LowerCallbackGas");
    chain.send(OTHER, retry(100)).gives("Underfunded");
    chain.send(OTHER, retry(100)).value(ETHER);
    chain.block();
    chain.limit(REQUESTER, "Limit.CallbackGas", 2_000_000, retry);
    // A parked result is kept for an hour.
    chain.wait(3_600);
    chain.send(REQUESTER, retryCallbackCall { requestId: failing[1], callbackGas: 100_000 });
    chain.wait(1);
    chain.send(REQUESTER, retryCallbackCall { requestId: failing[2], callbackGas: 100_000 }).gives("Status.Expired");
    chain.block();
    chain.send(OTHER, resultOfCall { requestId: failing[2] });
}

/// Postpones a callback that cannot pay the base fee, until another account pays for it.
fn underpriced(chain: &mut Recorder) {
    let fleet = fleet(chain, "urn:underpriced:{{N}}");
    let thing = chain.get(OWNER, enrollment(fleet, &["1"]))[0];
    chain.send(OWNER, grantCall { operations: 1, ..grant(thing, REQUESTER) });
    let request = Request { maxFeePerGas: 1, ..read(chain, thing, Aggregation::Gateway) };
    let id = chain.get(REQUESTER, requestCall { request_: request });
    let report = respond(chain, id, &GATEWAYS[..1], b"1");
    chain.send(OTHER, report);
    for postponements in 0..4 {
        chain.wait(10 << postponements);
    }
    chain.block();
    chain.send(OTHER, retryCallbackCall { requestId: id, callbackGas: 100_000 }).value(ETHER);
    chain.block();
}

fn capacity(chain: &mut Recorder) {
    let fleet = fleet(chain, "urn:popular:{{N}}");
    let thing = chain.get(OWNER, enrollment(fleet, &["1"]))[0];
    chain.send(OWNER, grantCall { operations: 1, ..grant(thing, REQUESTER) });
    let request = Request { onFailure: [0; 4].into(), ..read(chain, thing, Aggregation::Gateway) };
    let first = chain.get(REQUESTER, requestCall { request_: request.clone() });
    for count in 2..=129 {
        let outcome = if count <= 128 { "ok" } else { "Limit.ThingRequests" };
        chain.send(REQUESTER, requestCall { request_: request.clone() }).gives(outcome);
    }
    chain.send(OWNER, retireCall { thing });
    let report = respond(chain, first, &GATEWAYS[..1], b"1");
    chain.send(OTHER, report).gives("ReportFault.Superseded");
    chain.wait(61);
    chain.blocks(4);
}
