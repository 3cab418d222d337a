//! Tests of trigger conditions, funding and limits.
use super::{CONTRACT, Device, MODEL, OTHER, OWNER, PROPERTY, RELAYER, harness, revert_of, send, trigger};
use alloy_primitives::{B256, FixedBytes, I256, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::{CALLBACK_GAS_MAX, RADIUS_METERS_MAX, THINGS_ADDRESS, WATCHERS_MAX};
use pervade_contracts::{
    IPrecompile,
    IThings::{self, TriggerKind, TrustLevel},
};
use pervade_evm_ext::test_utils::{Harness, START};
use pervade_precompiles::things::{self, Observation, ScheduledCall, finish_call, plan, promote, start_call};

const NOW_MS: u64 = START * 1_000;

pub(super) fn create_trigger(harness: &mut Harness, config: IThings::Trigger) -> U256 {
    send(harness, CONTRACT, &IThings::createTriggerCall { trigger: config }).unwrap()
}

pub(super) fn grant(harness: &mut Harness, device: &Device) {
    device.register(harness);
    let call = IThings::grantCall { thing: device.thing(), consumer: CONTRACT, operations: 8, expiry: u64::MAX };
    send(harness, OWNER, &call).unwrap();
}

/// Runs the scheduled calls as a block would, and returns the IDs of the triggers whose actions were called.
pub(super) fn run_scheduled(harness: &mut Harness) -> Vec<u64> {
    actions(harness).into_iter().map(|(id, ..)| id).collect()
}

/// Runs the scheduled calls and returns each action's trigger ID, thing and other thing.
pub(super) fn actions(harness: &mut Harness) -> Vec<(u64, B256, B256)> {
    let items = harness
        .as_protocol_with_logs(THINGS_ADDRESS, |frame| {
            promote(frame)?;
            plan(frame, 1 << 40)
        })
        .unwrap();
    let mut called = Vec::new();
    for (item, _) in items {
        harness
            .as_protocol_with_logs(THINGS_ADDRESS, |frame| {
                if let Some(callback) = start_call(frame, item)? {
                    finish_call(frame, item, true, 50_000)?;
                    if let ScheduledCall::Trigger(_) = item {
                        called.push(SolValue::abi_decode_params(&callback.input[4..]).unwrap());
                    }
                }
                Ok(())
            })
            .unwrap();
    }
    called
}

pub(super) fn reading(subject: B256, number: i64, exponent: i8, time_ms: u64) -> Observation {
    Observation {
        subject,
        model: MODEL,
        property: PROPERTY,
        is_position: false,
        number: I256::try_from(number).unwrap(),
        exponent,
        time_ms,
    }
}

pub(super) fn observe(harness: &mut Harness, thing: B256, observation: Observation) {
    let done = harness.as_protocol_with_logs(THINGS_ADDRESS, |frame| {
        let reporter = things::ReportingThing::load(frame, thing)?;
        things::observe(frame, &reporter, std::slice::from_ref(&observation), TrustLevel::Device)
    });
    done.unwrap();
}

#[test]
fn time_trigger_fires_once_and_periodic_trigger_repeats() {
    let mut harness = harness();
    let once = create_trigger(&mut harness, IThings::Trigger { firstTime: START + 10, ..trigger(TriggerKind::AtTime) });
    let every = IThings::Trigger { firstTime: START + 5, interval: 10, maxFirings: 3, ..trigger(TriggerKind::Every) };
    let every = create_trigger(&mut harness, every);
    let (once, every) = (once.to::<u64>(), every.to::<u64>());
    assert_eq!(run_scheduled(&mut harness), Vec::<u64>::new());
    let mut fired = Vec::new();
    for _ in 0..40 {
        harness.next_block(1);
        let now = harness.block().1 - START;
        fired.extend(run_scheduled(&mut harness).into_iter().map(|id| (now, id)));
    }
    assert_eq!(fired, [(5, every), (10, once), (15, every), (25, every)]);
}

#[test]
fn missed_firings_are_coalesced() {
    let mut harness = harness();
    let config = IThings::Trigger { firstTime: START, interval: 10, ..trigger(TriggerKind::Every) };
    create_trigger(&mut harness, config);
    assert_eq!(run_scheduled(&mut harness), [1]);
    harness.next_block(95);
    assert_eq!(run_scheduled(&mut harness), [1]);
    assert_eq!(run_scheduled(&mut harness), Vec::<u64>::new());
    harness.next_block(4);
    assert_eq!(run_scheduled(&mut harness), Vec::<u64>::new());
    harness.next_block(1);
    assert_eq!(run_scheduled(&mut harness), [1], "the original schedule resumes at second 100");
}

#[test]
fn threshold_fires_on_crossing_and_rearms_after_hysteresis() {
    let (mut harness, device) = (harness(), Device::new(7));
    grant(&mut harness, &device);
    let thing = device.thing();
    let config = IThings::Trigger {
        thing,
        threshold: I256::try_from(300).unwrap(),
        exponent: -1,
        hysteresis: U256::from(20),
        ..trigger(TriggerKind::Threshold)
    };
    create_trigger(&mut harness, config);
    // The threshold is 30.0, and the trigger re-arms at 28.0. The values use different exponents.
    let steps = [
        (299, -1, false),
        (300, -1, false),
        (30_001, -3, true),
        (40, 0, false),
        (281, -1, false),
        (31, 0, false),
        (28, 0, false),
        (301, -1, true),
    ];
    for (step, (number, exponent, fires)) in steps.into_iter().enumerate() {
        observe(&mut harness, thing, reading(thing, number, exponent, NOW_MS + step as u64));
        assert_eq!(run_scheduled(&mut harness).len(), usize::from(fires), "step {step}");
    }
}

#[test]
fn scheduled_action_is_not_queued_twice() {
    let (mut harness, device) = (harness(), Device::new(7));
    grant(&mut harness, &device);
    let thing = device.thing();
    create_trigger(&mut harness, IThings::Trigger { thing, property: B256::ZERO, ..trigger(TriggerKind::Published) });
    for sequence in 0..3 {
        let message = device.message(1, sequence, NOW_MS, b"x");
        send(&mut harness, RELAYER, &IThings::publishCall { message }).unwrap();
    }
    assert_eq!(run_scheduled(&mut harness), [1]);
    assert_eq!(run_scheduled(&mut harness), Vec::<u64>::new());
    let message = device.message(1, 9, NOW_MS, b"x");
    send(&mut harness, RELAYER, &IThings::publishCall { message }).unwrap();
    assert_eq!(run_scheduled(&mut harness), [1]);
}

fn position(latitude: f64, longitude: f64) -> I256 {
    let unit = |degrees: f64| i128::from((degrees * 1e7).round() as i64);
    let high = U256::from_be_slice(&unit(latitude).to_be_bytes()) << 128;
    I256::from_raw(high | U256::from_be_slice(&unit(longitude).to_be_bytes()))
}

#[test]
fn colocation_fires_once_until_things_separate() {
    let (mut harness, container, retailer) = (harness(), Device::new(7), Device::new(8));
    grant(&mut harness, &container);
    grant(&mut harness, &retailer);
    let config = IThings::Trigger {
        thing: container.thing(),
        otherThing: retailer.thing(),
        radiusMeters: 50,
        hysteresis: U256::from(20),
        maxAge: 60,
        ..trigger(TriggerKind::Colocated)
    };
    create_trigger(&mut harness, config);
    let mut step = 0;
    let mut at = |harness: &mut Harness, device: &Device, meters: f64, age: u64| {
        step += 1;
        let latitude = 63.4 + meters / 111_450.0;
        let reading = Observation {
            number: position(latitude, 10.4),
            is_position: true,
            ..reading(device.thing(), 0, -7, NOW_MS + step - age * 1_000)
        };
        observe(harness, device.thing(), reading);
        run_scheduled(harness).len()
    };
    assert_eq!(at(&mut harness, &retailer, 0.0, 61), 0);
    assert_eq!(at(&mut harness, &container, 10.0, 0), 0, "the retailer's position is stale");
    assert_eq!(at(&mut harness, &retailer, 0.0, 0), 1);
    assert_eq!(at(&mut harness, &container, 49.0, 0), 0);
    assert_eq!(at(&mut harness, &container, 55.0, 0), 0, "jitter around the radius");
    assert_eq!(at(&mut harness, &container, 45.0, 0), 0);
    assert_eq!(at(&mut harness, &container, 71.0, 0), 0, "far enough to re-arm");
    assert_eq!(at(&mut harness, &container, 51.0, 0), 0);
    assert_eq!(at(&mut harness, &container, 49.0, 0), 1);
}

#[test]
fn encounter_needs_recent_reports_from_both_things() {
    let (mut harness, a, b) = (harness(), Device::new(7), Device::new(8));
    grant(&mut harness, &a);
    grant(&mut harness, &b);
    let (a, b) = (a.thing(), b.thing());
    let config = IThings::Trigger { thing: a, otherThing: b, maxAge: 30, ..trigger(TriggerKind::Encountered) };
    create_trigger(&mut harness, config);
    let meet = |harness: &mut Harness, source: B256, other: B256, time_ms: u64| {
        observe(harness, source, reading(other, 1, 0, time_ms));
        run_scheduled(harness).len()
    };
    assert_eq!(meet(&mut harness, a, b, NOW_MS), 0, "one side alone");
    assert_eq!(meet(&mut harness, a, b, NOW_MS), 0);
    assert_eq!(meet(&mut harness, b, a, NOW_MS - 31_000), 0, "stale");
    assert_eq!(meet(&mut harness, b, a, NOW_MS), 1);
    assert_eq!(meet(&mut harness, b, a, NOW_MS + 1), 0, "the other report was already consumed");
    harness.next_block(10);
    assert_eq!(meet(&mut harness, b, a, NOW_MS + 5_000), 0);
    assert_eq!(meet(&mut harness, a, b, NOW_MS + 6_000), 1);
}

#[test]
fn encounter_consumes_each_report_once() {
    let (mut harness, a, b) = (harness(), Device::new(7), Device::new(8));
    grant(&mut harness, &a);
    grant(&mut harness, &b);
    let (a, b) = (a.thing(), b.thing());
    let config = IThings::Trigger { thing: a, otherThing: b, maxAge: 30, ..trigger(TriggerKind::Encountered) };
    create_trigger(&mut harness, config);
    let meet = |harness: &mut Harness, source: B256, other: B256, time_ms: u64| {
        observe(harness, source, reading(other, 1, 0, time_ms));
        run_scheduled(harness).len()
    };
    // Block timestamps are in seconds, but observation times are in milliseconds.
    assert_eq!(meet(&mut harness, a, b, NOW_MS + 300), 0);
    assert_eq!(meet(&mut harness, b, a, NOW_MS + 200), 1);
    assert_eq!(meet(&mut harness, b, a, NOW_MS + 400), 0, "the other report was already consumed");
    assert_eq!(meet(&mut harness, a, b, NOW_MS + 500), 1, "within the same second as the last firing");
    // The two reports fall into different seconds and blocks.
    assert_eq!(meet(&mut harness, a, b, NOW_MS + 990), 0);
    harness.next_block(1);
    assert_eq!(meet(&mut harness, b, a, NOW_MS + 1_010), 1);
}

#[test]
fn encounter_tolerates_clock_skew() {
    let (mut harness, a, b) = (harness(), Device::new(7), Device::new(8));
    grant(&mut harness, &a);
    grant(&mut harness, &b);
    let (a, b) = (a.thing(), b.thing());
    let config = IThings::Trigger { thing: a, otherThing: b, maxAge: 60, ..trigger(TriggerKind::Encountered) };
    create_trigger(&mut harness, config);
    let meet = |harness: &mut Harness, source: B256, other: B256, time_ms: u64| {
        observe(harness, source, reading(other, 1, 0, time_ms));
        run_scheduled(harness).len()
    };
    const AHEAD_MS: u64 = 29_000;
    for encounter in 0..3 {
        let now_ms = NOW_MS + encounter * 1_000;
        assert_eq!(meet(&mut harness, a, b, now_ms + AHEAD_MS), 0, "{encounter}: one side alone");
        assert_eq!(meet(&mut harness, b, a, now_ms), 1, "{encounter}");
        harness.next_block(1);
    }
    assert_eq!(meet(&mut harness, b, a, NOW_MS + 4_000), 0, "the other report was already consumed");
}

#[test]
fn unfunded_trigger_is_suspended_until_resumed() {
    let mut harness = harness();
    let config = IThings::Trigger { firstTime: START + 1, interval: 1, ..trigger(TriggerKind::Every) };
    let id = create_trigger(&mut harness, config);
    harness.evm.ctx.block.basefee = 1_000_000_000;
    harness.next_block(1);
    // Unmetered protocol steps do not see the harness's base fee, so it is passed explicitly.
    let price = U256::from(1_000_000_000u64);
    let run = |harness: &mut Harness| {
        harness.step_at_base_fee(THINGS_ADDRESS, 1_000_000_000, |frame| {
            promote(frame)?;
            let items = plan(frame, 1 << 40)?;
            let mut called = 0;
            for (item, _) in items {
                called += usize::from(start_call(frame, item)?.is_some());
            }
            Ok(called)
        })
    };
    assert_eq!(run(&mut harness), 0);
    let suspended = |harness: &mut Harness| {
        harness.evm.ctx.block.basefee = 0;
        send(harness, OTHER, &IThings::triggerOfCall { triggerId: id }).unwrap().suspended
    };
    assert!(suspended(&mut harness));
    let needed = price * U256::from(24_000u64 + 500_000 + 100_000);
    let fund = IThings::fundCall { account: CONTRACT };
    harness.send(OWNER, THINGS_ADDRESS, needed, &fund).unwrap();
    send(&mut harness, OTHER, &IThings::resumeTriggerCall { triggerId: id }).unwrap();
    assert!(!suspended(&mut harness));
    revert_of(&mut harness, OTHER, &IThings::resumeTriggerCall { triggerId: id });
    harness.next_block(1);
    assert_eq!(run(&mut harness), 1);
}

#[test]
fn creating_trigger_needs_contract_grant_and_capacity() {
    let (mut harness, device) = (harness(), Device::new(7));
    device.register(&mut harness);
    let config = IThings::Trigger { thing: device.thing(), ..trigger(TriggerKind::Published) };
    let call = IThings::createTriggerCall { trigger: config.clone() };
    assert!(revert_of(&mut harness, OTHER, &call).is(&IThings::CallerIsNotContract {}));
    assert!(revert_of(&mut harness, CONTRACT, &call).is(&IPrecompile::NotAuthorized { caller: CONTRACT }));
    let expiry = harness.block().1;
    let grant = IThings::grantCall { thing: device.thing(), consumer: CONTRACT, operations: 8, expiry };
    send(&mut harness, OWNER, &grant).unwrap();
    for _ in 0..WATCHERS_MAX / 2 {
        create_trigger(&mut harness, config.clone());
    }
    let [own, taken, maximum] = [32, 32, 64].map(U256::from);
    let exceeded = IPrecompile::ShareExceeded { limit: IPrecompile::Limit::PropertyTriggers, own, taken, maximum };
    assert!(revert_of(&mut harness, CONTRACT, &call).is(&exceeded));
    send(&mut harness, CONTRACT, &IThings::deleteTriggerCall { triggerId: U256::from(3) }).unwrap();
    revert_of(&mut harness, CONTRACT, &IThings::deleteTriggerCall { triggerId: U256::from(3) });
    revert_of(&mut harness, OTHER, &IThings::deleteTriggerCall { triggerId: U256::from(4) });
    create_trigger(&mut harness, config);
    harness.next_block(1);
    assert!(revert_of(&mut harness, CONTRACT, &call).is(&IPrecompile::NotAuthorized { caller: CONTRACT }), "expired");
}

#[test]
fn enforces_trigger_limits() {
    let (mut harness, a, b) = (harness(), Device::new(7), Device::new(8));
    grant(&mut harness, &a);
    grant(&mut harness, &b);
    let near = IThings::Trigger {
        thing: a.thing(),
        otherThing: b.thing(),
        radiusMeters: RADIUS_METERS_MAX,
        actionGas: CALLBACK_GAS_MAX,
        ..trigger(TriggerKind::Colocated)
    };
    create_trigger(&mut harness, near.clone());
    let wrong = [
        IThings::Trigger { radiusMeters: RADIUS_METERS_MAX + 1, ..near.clone() },
        IThings::Trigger { actionGas: CALLBACK_GAS_MAX + 1, ..near.clone() },
        IThings::Trigger { actionGas: 0, ..near.clone() },
        IThings::Trigger { action: FixedBytes::ZERO, ..near.clone() },
        IThings::Trigger { otherThing: a.thing(), ..near },
        IThings::Trigger { interval: 0, firstTime: START, ..trigger(TriggerKind::Every) },
        IThings::Trigger { firstTime: 1 << 40, ..trigger(TriggerKind::AtTime) },
        IThings::Trigger { thing: a.thing(), property: B256::ZERO, ..trigger(TriggerKind::Threshold) },
    ];
    for (index, config) in wrong.into_iter().enumerate() {
        let failure = send(&mut harness, CONTRACT, &IThings::createTriggerCall { trigger: config }).map(|_| ());
        assert!(failure.is_err(), "{index}");
    }
    create_trigger(&mut harness, IThings::Trigger { firstTime: (1 << 40) - 1, ..trigger(TriggerKind::AtTime) });
}
