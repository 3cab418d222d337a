//! Tests that no burst, failure or lack of funds loses a firing or changes the order of a contract's calls.
use super::{recording::*, *};
use FiringKind::{Cleared, Resumed, Suspended, Triggered};
use pervade_chainspec::Rules;
use pervade_contracts::{IPrecompile::NotAuthorized, IThings::SuspensionReason};
use pervade_precompiles::things::evaluation_gas;

const VERSIONS: [ProtocolVersion; 2] = [ProtocolVersion::V3, ProtocolVersion::V4];

fn current() -> World {
    World::recording(ProtocolVersion::LATEST)
}

/// Publishes one message for each temperature, in one transaction.
fn upload(world: &mut World, readings: impl IntoIterator<Item = (u64, i64)>) {
    let messages = readings.into_iter().map(|reading| world.temperatures(world.thing, world.thing, &[reading]));
    world.publish(messages.collect());
}

fn only_firings(calls: &[Call]) -> Vec<Firing> {
    firings_of(calls).into_iter().filter(|firing| firing.number != 0).collect()
}

#[test]
fn triggers_of_a_contract_are_called_in_the_order_of_the_readings() {
    let log_of = |version, is_one_message| {
        let mut world = World::recording(version);
        let hot = world.on_temperature(TriggerKind::Threshold);
        world.create(Trigger { comparison: IThings::Comparison::Less, hysteresis: U256::ZERO, ..hot.clone() });
        world.create(hot);
        world.create(world.on_temperature(TriggerKind::Published));
        let readings = [(1, 4), (2, 4), (3, 12), (4, 12), (5, 4), (6, 4)];
        if is_one_message {
            world.report(&readings)
        } else {
            upload(&mut world, readings)
        }
        let name = |call: &Call| match call.trigger.to() {
            1 => "cool".to_owned(),
            2 => "hot".to_owned(),
            _ => call.firing.number.to_string(),
        };
        world.settle().iter().map(name).collect::<Vec<_>>().join(" ")
    };
    for is_one_message in [false, true] {
        assert_eq!(log_of(ProtocolVersion::V4, is_one_message), "cool 1 2 hot 3 4 cool 5 6");
    }
    assert_eq!(log_of(ProtocolVersion::V3, false), "1 cool hot 2 cool 3 4 5 6");
}

#[test]
fn published_marks_late_readings_and_ignores_repeats() {
    let [old, new] = VERSIONS.map(|version| {
        let mut world = World::recording(version);
        world.create(world.on_temperature(TriggerKind::Published));
        world.create(world.on_thing(TriggerKind::Published));
        for reading in [(6, 6), (1, 1), (6, 6), (6, 7), (7, 7)] {
            world.report(&[reading]);
        }
        let calls = world.settle();
        let of = |id: u64| Vec::from_iter(calls.iter().filter(|call| call.trigger == id).map(|call| call.firing.late));
        assert_eq!(of(1), of(2));
        of(1)
    });
    assert_eq!(old, [false; 5]);
    assert_eq!(new, [false, true, false, false]);
}

#[test]
fn limit_on_a_property_without_numbers_is_refused() {
    let [old, new] = VERSIONS.map(|version| {
        let mut world = World::recording(version);
        let trigger = Trigger { property: keccak256(POSITION), ..world.on_temperature(TriggerKind::Threshold) };
        world.try_send(CONTRACT, &IThings::createTriggerCall { trigger })
    });
    assert!(old.is_ok());
    assert!(new.unwrap_err().is(&IThings::InvalidTrigger { fault: IThings::TriggerFault::NotNumeric }));
}

#[test]
fn empty_funds_delay_firings_and_funding_resumes_them() {
    let [old, new] = VERSIONS.map(|version| {
        let mut world = World::recording(version);
        let id = world.create(world.on_temperature(TriggerKind::Published));
        world.leave_funds(0);
        let mut calls = Vec::new();
        for second in 1..=15 {
            world.report(&[(second, second as i64)]);
            calls.extend(world.settle());
        }
        assert_eq!(kinds(&firings_of(&calls)), [Suspended]);
        assert_eq!(world.status(id), TriggerStatus::Suspended);

        world.fund(CONTRACT, FUNDS);
        let calls = world.settle();
        // A script that resumes after funding still succeeds.
        world.resume(id);
        calls
    });
    assert_eq!(old, []);
    assert_eq!(degrees(&only_firings(&new)), Vec::from_iter(1..=15));
    let last = &new.last().unwrap().firing;
    assert_eq!((last.kind, last.value), (Resumed, I256::ZERO));
}

#[test]
fn debt_is_the_unpaid_evaluation_and_is_collected() {
    let mut world = current();
    let id = world.create(world.on_temperature(TriggerKind::Threshold));
    world.leave_funds(0);
    world.report(&[(1, 4)]);
    let gas = evaluation_gas(&world.harness.logs);
    let state = world.delivery(id);
    let unpaid: u64 = state.debt.to();
    // The bill does not cover the slot that records the debt.
    assert!((gas - 20_000..=gas).contains(&(unpaid / BASE_FEE)), "{unpaid}, {gas}");
    assert_eq!(state.creditUntil, START + 30 * 86_400);

    world.fund(CONTRACT, FUNDS);
    world.report(&[(2, 4)]);
    let paid = world.harness.balance(world.harness.evm.ctx.block.beneficiary).to::<u64>();
    assert_eq!(world.balance(CONTRACT).0, FUNDS - paid);
    // The second reading finds its slots in place, and so costs no more than the first.
    assert!((unpaid + 1..=2 * unpaid).contains(&paid), "{unpaid}, {paid}");
    assert_eq!(world.delivery(id).debt, U256::ZERO);
}

#[test]
fn contract_learns_what_it_has_missed_after_its_credit_has_expired() {
    let mut world = current();
    let id = world.create(world.on_temperature(TriggerKind::Published));
    world.leave_funds(0);
    world.report(&[(1, 1)]);
    assert_eq!(kinds(&firings_of(&world.settle())), [Suspended]);
    // The unused gas of the notice would pay the debt.
    world.leave_funds(0);
    world.harness.start_block(Rules::LATEST.limits.credit_seconds);
    world.report(&[(2, 2)]);
    assert!(world.delivery(id).evaluates);
    world.harness.start_block(1);
    upload(&mut world, [(3, 3), (4, 4)]);
    world.report(&[(5, 5)]);
    assert!(!world.delivery(id).evaluates);

    world.fund(CONTRACT, FUNDS);
    let calls = firings_of(&world.settle());
    assert_eq!(kinds(&calls), [Triggered, Triggered, Suspended, Resumed]);
    assert_eq!(calls[3].value, int(3));
    world.report(&[(6, 6)]);
    assert_eq!(degrees(&firings_of(&world.settle())), [6]);
}

#[test]
fn unpaid_gas_is_bounded_by_what_the_sender_pays_and_loses_no_message() {
    let mut world = current();
    let ids = [(); 32].map(|()| world.watch_messages(world.thing));
    world.leave_funds(0);
    let limits = &Rules::LATEST.limits;
    for seconds in [0..1, 1..31] {
        upload(&mut world, seconds.map(|second| (second, 4)));
        let evaluation = evaluation_gas(&world.harness.logs);
        let credit = limits.credit_gas_base + limits.credit_gas_factor * world.harness.gas_used;
        assert!((limits.credit_gas_base..=credit).contains(&evaluation), "{evaluation}, {credit}");
    }
    assert_eq!(ids.map(|id| world.delivery(id).queued), [31; 32]);
}

#[test]
fn backlog_on_credit_costs_its_sender_nothing_more() {
    let [funded, unfunded] = [FUNDS / 2, 0].map(|funds| {
        let mut world = current();
        let id = world.watch_messages(world.thing);
        world.leave_funds(funds);
        upload(&mut world, (0..256).map(|second| (second, 4)));
        (world.harness.gas_used, world.delivery(id).queued)
    });
    assert_eq!(unfunded, (funded.0, 256));
}

#[test]
fn single_message_without_gas_to_spare_is_accepted_beyond_the_credit() {
    let run = |has_funds: bool, gas_limit| {
        let mut world = current();
        // Readings that cost their sender little, for as many triggers as two contracts may have.
        world.mapping =
            world.define_mapping(r#"{"observations": [{"property": "urn:temperature", "each": "$", "value": "@"}]}"#);
        for (contract, count) in [(CONTRACT, 32), (OTHER_CONTRACT, 16)] {
            for _ in 0..count {
                let trigger = world.on_temperature(TriggerKind::Published);
                world.send(contract, &IThings::createTriggerCall { trigger });
            }
            if !has_funds {
                let value = U256::from(world.balance(contract).0);
                world.send(contract, &IThings::withdrawCall { to: OTHER, value });
            }
        }
        world.harness.gas_limit = gas_limit;
        world.publish(vec![world.message(world.thing, format!("{:?}", Vec::from_iter(0..200)))]);
        (world.harness.gas_used, events::<IThings::TriggerSuspended>(&world.harness.logs).len())
    };
    let (plain, _) = run(true, 1 << 24);
    let (estimate, _) = run(false, 1 << 24);
    assert!(estimate > plain, "{plain}, {estimate}");
    assert_eq!(run(false, estimate), (estimate, 0));
    assert_eq!(run(false, plain), (plain, 48));
}

#[test]
fn silence_is_noticed_on_credit() {
    let mut world = current();
    world.create(Trigger { duration: 60, ..world.on_temperature(TriggerKind::Silence) });
    world.report(&[(1, 4)]);
    world.leave_funds(0);
    world.harness.start_block(60);
    assert_eq!(kinds(&firings_of(&world.settle())), [Suspended]);
    world.report(&[(2, 4)]);
    world.fund(CONTRACT, FUNDS);
    assert_eq!(kinds(&firings_of(&world.settle())), [Triggered, Cleared, Resumed]);
}

#[test]
fn every_trigger_with_a_waiting_firing_tells_its_contract_of_the_pause() {
    let mut world = current();
    let ids = [(); 3].map(|()| world.create(world.on_temperature(TriggerKind::Published)));
    world.report(&[(1, 1), (2, 2)]);
    world.leave_funds(0);
    let mut calls = world.settle();
    calls.sort_by_key(|call| call.trigger);
    assert_eq!(
        Vec::from_iter(calls.iter().map(|call| (call.trigger, call.firing.kind))),
        ids.map(|id| (id, Suspended))
    );
    assert!(calls.iter().all(|call| call.firing.value == int(SuspensionReason::Underfunded as i64)));
}

#[test]
fn loss_of_a_grant_precedes_the_later_firings_of_other_triggers() {
    let mut world = current();
    let counter = world.second_thing();
    world.create(Trigger { thing: counter, ..world.on_temperature(TriggerKind::Published) });
    world.create(world.on_temperature(TriggerKind::Published));
    world.report(&[(1, 1), (2, 2)]);
    world.grant(world.thing, CONTRACT, 0);
    world.report_of(counter, &[(3, 3)]);
    assert_eq!(kinds(&firings_of(&world.settle())), [Triggered, Triggered, Suspended, Triggered]);
}

/// Returns the number of alarms that a contract gets when this many devices cross a limit before any call runs.
fn alarms_of_a_burst(version: ProtocolVersion, devices: u64, has_funds: bool) -> usize {
    let mut world = World::recording(version);
    let (fleet, _) = world.fleet();
    world.create(Trigger { thing: fleet, ..world.on_temperature(TriggerKind::Threshold) });
    if !has_funds {
        world.leave_funds(0);
    }
    for first in (0..devices).step_by(50) {
        let instances = Vec::from_iter((first..first + 50).map(|number| vec![format!("d{number}")]));
        let things = world.send(OWNER, &IThings::enrollCall { fleet, instances });
        world.publish(things.iter().map(|thing| world.temperatures(*thing, *thing, &[(1, 12)])).collect());
    }
    world.fund(CONTRACT, FUNDS);
    let alarms = only_firings(&world.settle());
    alarms.iter().map(|firing| firing.thing).collect::<std::collections::BTreeSet<_>>().len()
}

#[test]
fn long_burst_loses_no_alarm_even_without_funds() {
    assert_eq!(alarms_of_a_burst(ProtocolVersion::V3, 1_100, true), 1_024);
    assert_eq!(alarms_of_a_burst(ProtocolVersion::V4, 4_000, false), 4_000);
}

#[test]
fn slow_hundred_thousand_devices_give_as_many_alarms() {
    assert_eq!(alarms_of_a_burst(ProtocolVersion::LATEST, 100_000, true), 100_000);
}

#[test]
fn reading_that_fires_nothing_costs_little_more_than_in_version_3() {
    let [old, new] = VERSIONS.map(|version| {
        let mut world = World::recording(version);
        world.create(world.on_temperature(TriggerKind::Threshold));
        world.report(&[(1, 4)]);
        world.report(&[(2, 4)]);
        evaluation_gas(&world.harness.logs)
    });
    assert!(10 * new <= 11 * old, "{old}, {new}");
}

#[test]
fn failed_firing_can_be_retried_once_and_holds_up_nothing() {
    let mut world = current();
    let id = world.create(world.on_temperature(TriggerKind::Published));
    world.fail_for(Some(world.thing));
    world.report(&[(1, 1), (2, 2)]);
    assert_eq!(world.settle(), []);
    world.fail_for(None);
    world.report(&[(3, 3)]);
    assert_eq!(degrees(&firings_of(&world.settle())), [3]);
    assert_eq!(world.delivery(id).failed, 2);

    let retry = IThings::retryFiringCall { triggerId: id, number: 1 };
    world.assert_reverts(OWNER, &retry, &NotAuthorized { caller: OWNER });
    world.send(CONTRACT, &retry);
    world.assert_reverts(CONTRACT, &retry, &IThings::NotFailed { triggerId: id, number: 1 });
    world.send(CONTRACT, &IThings::skipFiringCall { triggerId: id, number: 2 });
    let calls = firings_of(&world.settle());
    assert_eq!((degrees(&calls), calls[0].number), (vec![1], 1));
    assert_eq!(world.delivery(id).failed, 0);
}

#[test]
fn retry_of_a_schedule_does_not_start_another_period() {
    let mut world = current();
    let id = world.create(Trigger { startTime: START + 10, interval: 10, ..world.on_thing(TriggerKind::Every) });
    world.fail_for(Some(world.thing));
    world.harness.start_block(10);
    world.settle();
    world.fail_for(None);
    world.send(CONTRACT, &IThings::retryFiringCall { triggerId: id, number: 1 });
    assert_eq!(world.settle().len(), 1);
    world.harness.start_block(10);
    assert_eq!(Vec::from_iter(world.settle().iter().map(|call| call.firing.number)), [2]);
}

#[test]
fn deployer_can_become_the_operator_unless_the_contract_has_chosen() {
    let mut world = current();
    let account = OTHER.create(7);
    let claim = |nonce| IThings::claimOperatorCall { account, nonce };
    world.assert_reverts(OTHER, &claim(8), &NotAuthorized { caller: OTHER });
    world.assert_reverts(OWNER, &claim(7), &NotAuthorized { caller: OWNER });
    world.send(OTHER, &claim(7));
    assert_eq!(
        events::<IThings::OperatorSet>(&world.harness.logs),
        [IThings::OperatorSet { account, operator: OTHER }]
    );

    let refusing = OTHER.create(9);
    world.harness.call_free(refusing, THINGS_ADDRESS, &IThings::setOperatorCall { operator: Address::ZERO });
    let claim = IThings::claimOperatorCall { account: refusing, nonce: 9 };
    world.assert_reverts(OTHER, &claim, &NotAuthorized { caller: OTHER });
}

#[test]
fn firings_that_version_3_has_queued_are_delivered_once_after_an_upgrade() {
    for is_suspended in [false, true] {
        let mut old = World::recording(ProtocolVersion::V3);
        let id = old.create(old.on_temperature(TriggerKind::Published));
        upload(&mut old, [(1, 1), (2, 2)]);
        if is_suspended {
            old.leave_funds(0);
            assert_eq!(kinds(&firings_of(&old.settle())), [Suspended]);
        }

        let mut world = current();
        world.harness.evm.ctx.journaled_state.database = old.harness.evm.ctx.journaled_state.database.clone();
        world.harness.evm.ctx.block = old.harness.evm.ctx.block.clone();
        if is_suspended {
            world.fund(CONTRACT, FUNDS);
            world.resume(id);
        }
        world.report(&[(3, 3)]);
        let mut calls = world.settle();
        // Once its old queue is empty, the trigger keeps the order with the contract's other triggers.
        world.create(world.on_temperature(TriggerKind::Published));
        upload(&mut world, [(4, 4), (5, 5)]);
        calls.extend(world.settle());

        let firings = only_firings(&calls);
        assert_eq!(degrees(&firings), [1, 2, 3, 4, 4, 5, 5]);
        assert_eq!(Vec::from_iter(firings.iter().map(|firing| firing.number)), [1, 2, 3, 4, 1, 5, 2]);
    }
}

#[test]
fn deleted_trigger_leaves_the_other_calls_in_order() {
    let mut world = current();
    let [first, second] = [(); 2].map(|()| world.create(world.on_temperature(TriggerKind::Published)));
    upload(&mut world, [(1, 1), (2, 2), (3, 3)]);
    world.send(CONTRACT, &IThings::deleteTriggerCall { triggerId: second });
    let calls = world.settle();
    assert!(calls.iter().all(|call| call.trigger == first));
    assert_eq!(degrees(&firings_of(&calls)), [1, 2, 3]);
    assert!(world.is_idle());
}
