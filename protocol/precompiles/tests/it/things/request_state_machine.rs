//! Model-based test of the request lifecycle, which checks every status, transition and balance.
//!
//! ```text
//! Pending ──queue──► Queued        Pending, Queued ──report──► Settled | Failed (no onFailure)
//! Pending, Queued ──cancel──► Canceled      ──deadline──► Expired, then its callback
//! Settled ──callback──► Fulfilled | Failed | Parked ──retry──► Settled      Parked ──7 days──► Expired
//! ```
use super::{
    CONTRACT, OTHER, OWNER, RELAYER, pay,
    requests::{custody, gateway, prepared, read, report, response, status},
    send,
};
use alloy_primitives::{FixedBytes, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IThings::{self, Aggregation, Status},
    Rules,
};
use pervade_evm_ext::test_utils::{Failure, Harness, START};
use pervade_precompiles::things::{ScheduledCall, finish_call, plan, promote, start_call};
use proptest::prelude::*;
use std::collections::{BTreeMap, VecDeque};

/// The wei that a request reserves: 524,000 gas of overhead plus the callback gas, at 2 wei per gas.
const RESERVED: u64 = (524_000 + 100_000) * 2;

#[derive(Debug, Clone)]
enum Step {
    Create {
        lifetime: u64,
        has_on_failure: bool,
    },
    Queue(usize),
    Report {
        request: usize,
        code: u16,
    },
    Cancel(usize),
    Retry(usize),
    /// Advances the time and runs the scheduled calls. The bits of `outcomes` select the callbacks that succeed.
    Block {
        seconds: u64,
        outcomes: u8,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let request = 0usize..6;
    let step = prop_oneof![
        3 => (1u64..40, any::<bool>()).prop_map(|(lifetime, has_on_failure)| Step::Create { lifetime, has_on_failure }),
        2 => request.clone().prop_map(Step::Queue),
        3 => (request.clone(), prop_oneof![3 => Just(0u16), 1 => 1u16..6, 1 => 6u16..12])
            .prop_map(|(request, code)| Step::Report { request, code }),
        1 => request.clone().prop_map(Step::Cancel),
        2 => request.prop_map(Step::Retry),
        4 => (prop_oneof![6 => 0u64..15, 1 => Just(Rules::LATEST.limits.parked_seconds_default), 1 => Just(Rules::LATEST.limits.parked_seconds_default + 1)], any::<u8>())
            .prop_map(|(seconds, outcomes)| Step::Block { seconds, outcomes }),
    ];
    prop::collection::vec(step, 1..40)
}

/// A request in the reference model.
#[derive(Debug, Clone)]
struct ModelRequest {
    status: Status,
    code: u16,
    deadline: u64,
    has_on_failure: bool,
    /// The scheduled callback: `true` for the result and `false` for the failure.
    callback: Option<bool>,
    parked_until: u64,
    reserved: u64,
}

impl ModelRequest {
    fn is_open(&self) -> bool {
        matches!(self.status, Status::Pending | Status::Queued)
    }
}

/// The reference model of the request lifecycle.
#[derive(Default)]
struct Model {
    now: u64,
    requests: Vec<ModelRequest>,
    scheduled: VecDeque<usize>,
    /// The requests to check at each time, in insertion order.
    timers: BTreeMap<u64, Vec<usize>>,
    free: u64,
}

impl Model {
    fn create(&mut self, lifetime: u64, has_on_failure: bool) {
        let deadline = self.now + lifetime;
        self.timers.entry(deadline + 1).or_default().push(self.requests.len());
        self.requests.push(ModelRequest {
            status: Status::Pending,
            code: 0,
            deadline,
            has_on_failure,
            callback: None,
            parked_until: 0,
            reserved: RESERVED,
        });
        self.free -= RESERVED;
    }

    fn release(&mut self, request: usize) {
        self.free += std::mem::take(&mut self.requests[request].reserved);
    }

    fn queue(&mut self, request: usize) -> bool {
        let entry = &mut self.requests[request];
        let allowed = entry.status == Status::Pending;
        if allowed {
            entry.status = Status::Queued;
        }
        allowed
    }

    fn report(&mut self, request: usize, code: u16) -> bool {
        let now = self.now;
        let entry = &mut self.requests[request];
        // Code 6 applies only to aggregations of several responses, and 9 is the highest code.
        if !entry.is_open() || now > entry.deadline || code == 6 || code > 9 {
            return false;
        }
        entry.code = code;
        if code != 0 && !entry.has_on_failure {
            entry.status = Status::Failed;
            self.release(request);
        } else {
            entry.status = Status::Settled;
            entry.callback = Some(code == 0);
            self.scheduled.push_back(request);
        }
        true
    }

    fn cancel(&mut self, request: usize) -> bool {
        let allowed = self.requests[request].is_open();
        if allowed {
            self.requests[request].status = Status::Canceled;
            self.release(request);
        }
        allowed
    }

    fn retry(&mut self, request: usize) -> bool {
        let allowed = self.requests[request].status == Status::Parked && self.free >= RESERVED;
        if allowed {
            let entry = &mut self.requests[request];
            entry.status = Status::Settled;
            entry.callback = Some(true);
            entry.reserved = RESERVED;
            self.free -= RESERVED;
            self.scheduled.push_back(request);
        }
        allowed
    }

    /// Advances the time, processes expiries and scheduled calls, and returns the requests whose callbacks run.
    fn block(&mut self, seconds: u64) -> Vec<usize> {
        self.now += seconds;
        let later = self.timers.split_off(&(self.now + 1));
        for request in std::mem::replace(&mut self.timers, later).into_values().flatten() {
            let entry = &self.requests[request];
            let over = match entry.status {
                Status::Parked => self.now > entry.parked_until,
                _ => entry.is_open(),
            };
            if over {
                self.scheduled.push_back(request);
            }
        }
        let mut called = Vec::new();
        for request in std::mem::take(&mut self.scheduled) {
            let entry = &mut self.requests[request];
            match entry.status {
                Status::Pending | Status::Queued => {
                    entry.status = Status::Expired;
                    entry.code = 1;
                    if entry.has_on_failure {
                        entry.callback = Some(false);
                        self.scheduled.push_back(request);
                    } else {
                        self.release(request);
                    }
                }
                Status::Parked => entry.status = Status::Expired,
                _ if entry.callback.is_some() => called.push(request),
                _ => {}
            }
        }
        called
    }

    fn called(&mut self, request: usize, succeeded: bool) {
        self.release(request);
        let now = self.now;
        let entry = &mut self.requests[request];
        let is_result = entry.callback.take().unwrap();
        match (is_result, succeeded) {
            (false, _) if entry.status == Status::Expired => {}
            (false, _) => entry.status = Status::Failed,
            (true, true) => entry.status = Status::Fulfilled,
            (true, false) => {
                entry.status = Status::Parked;
                entry.parked_until = now + Rules::LATEST.limits.parked_seconds_default;
                self.timers.entry(entry.parked_until + 1).or_default().push(request);
            }
        }
    }
}

/// Runs the same block on the chain and returns the requests whose callbacks ran, in order.
fn run_block(harness: &mut Harness, seconds: u64, outcomes: u8) -> Vec<usize> {
    harness.next_block(seconds);
    let items = harness.as_protocol_with_logs(THINGS_ADDRESS, |frame| {
        promote(frame)?;
        plan(frame, 1 << 40)
    });
    let mut called = Vec::new();
    for (item, _) in items.unwrap() {
        let done = harness.as_protocol_with_logs(THINGS_ADDRESS, |frame| {
            let Some(callback) = start_call(frame, item)? else { return Ok(()) };
            let ScheduledCall::Request(id) = item else { return Ok(()) };
            let request = id.to::<usize>() - 1;
            assert_eq!(callback.input[3], if callback.input[0] == 1 { 1 } else { 2 });
            called.push(request);
            finish_call(frame, &callback, succeeds(outcomes, request), 50_000)
        });
        done.unwrap();
    }
    called
}

fn succeeds(outcomes: u8, request: usize) -> bool {
    outcomes >> (request % 8) & 1 == 1
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn request_lifecycle_matches_model(steps in steps()) {
        let (mut harness, device) = prepared(1);
        let mut model = Model { now: START, free: RESERVED * 4, ..Model::default() };
        let fund = IThings::fundCall { account: CONTRACT };
        pay(&mut harness, OWNER, U256::from(model.free), &fund).unwrap();
        for step in steps {
            let entry = model.requests.len();
            let id = |request: usize| U256::from(request + 1);
            let exists = |request: &usize| *request < entry;
            let done = |result: Result<(), Failure>| result.is_ok();
            let (found, expected) = match step.clone() {
                Step::Create { lifetime, has_on_failure } => {
                    let on_failure = if has_on_failure { [2; 4] } else { [0; 4] };
                    let params = IThings::Request {
                        deadline: model.now + lifetime,
                        onFailure: FixedBytes(on_failure),
                        maxFeePerGas: 2,
                        ..read(&device, Aggregation::Gateway)
                    };
                    let found = send(&mut harness, CONTRACT, &IThings::requestCall { request_: params }).map(|_| ());
                    let allowed = entry < 6 && model.free >= RESERVED;
                    if allowed {
                        model.create(lifetime, has_on_failure);
                    }
                    // The model holds at most six requests, so cancel the extra one and end the test case.
                    if entry >= 6 && found.is_ok() {
                        send(&mut harness, CONTRACT, &IThings::cancelCall { requestId: U256::from(entry + 1) }).unwrap();
                        return Ok(());
                    }
                    (done(found), allowed)
                }
                Step::Queue(request) if exists(&request) => {
                    let queue = custody(&gateway(0), id(request), harness.request_hash(id(request)));
                    let found = send(&mut harness, RELAYER, &queue).map(|_| ());
                    (done(found), model.queue(request))
                }
                Step::Report { request, code } if exists(&request) => {
                    let result: &[u8] = if code == 0 { b"7" } else { b"" };
                    let responses = vec![response(&gateway(0), id(request), code, result)];
                    (done(report(&mut harness, id(request), code, result, responses)), model.report(request, code))
                }
                Step::Cancel(request) if exists(&request) => {
                    let found = send(&mut harness, CONTRACT, &IThings::cancelCall { requestId: id(request) }).map(|_| ());
                    (done(found), model.cancel(request))
                }
                Step::Retry(request) if exists(&request) => {
                    let found = send(&mut harness, CONTRACT, &IThings::retryCallbackCall { requestId: id(request), callbackGas: 100_000 }).map(|_| ());
                    (done(found), model.retry(request))
                }
                Step::Block { seconds, outcomes } => {
                    let expected = model.block(seconds);
                    prop_assert_eq!(&run_block(&mut harness, seconds, outcomes), &expected);
                    for request in expected {
                        model.called(request, succeeds(outcomes, request));
                    }
                    (true, true)
                }
                _ => continue,
            };
            prop_assert_eq!(found, expected, "{:?}", step);
            for (request, entry) in model.requests.iter().enumerate() {
                prop_assert_eq!(status(&mut harness, id(request)), (entry.status, entry.code), "{} {:?}", request, step);
            }
            let balance = send(&mut harness, OTHER, &IThings::balanceOfCall { account: CONTRACT }).unwrap();
            let reserved: u64 = model.requests.iter().map(|entry| entry.reserved).sum();
            prop_assert_eq!((balance.free, balance.reserved), (U256::from(model.free), U256::from(reserved)));
        }
    }
}
