//! Tests of the queue, notices, suspension and deletion.
use super::*;
use FiringKind::{Dropped, Ended, Reconfigured, Resumed, Suspended, Triggered};
use pervade_contracts::{IPrecompile::NotAuthorized, IThings::SuspensionReason};

/// Returns the kind, number and dropped count of each call.
fn summary(firings: &[Firing]) -> Vec<(FiringKind, u64, u64)> {
    firings.iter().map(|firing| (firing.kind, firing.number, firing.dropped)).collect()
}

/// Creates a world with a trigger that fires on every temperature.
fn published(max_pending: u32) -> (World, U256) {
    published_in(World::new(), max_pending)
}

fn published_in(mut world: World, max_pending: u32) -> (World, U256) {
    let id = world.create(Trigger { maxPending: max_pending, ..world.on_temperature(TriggerKind::Published) });
    (world, id)
}

fn reconfigure(world: &mut World) {
    world.send(OWNER, &IThings::assignGatewaysCall { thing: world.thing, gateways: vec![RELAYER] });
}

#[test]
fn overflow_is_reported_with_the_next_entry_or_in_a_notice() {
    let (mut world, _) = published(2);
    world.report_new(5);
    assert_eq!(summary(&world.deliver()), [(Triggered, 1, 0), (Triggered, 2, 0), (Dropped, 0, 3)]);
    world.report_new(4);
    world.harness.system_gas = 624_000;
    assert_eq!(summary(&world.deliver()), [(Triggered, 3, 0)]);
    world.report_new(1);
    world.harness.system_gas = u64::MAX;
    assert_eq!(summary(&world.deliver()), [(Triggered, 4, 0), (Triggered, 5, 2)]);
    assert!(world.is_idle());
}

#[test]
fn notices_that_find_the_queue_full_are_merged() {
    let (mut world, _) = published(1);
    world.report(&[(1, 1), (2, 2)]);
    reconfigure(&mut world);
    reconfigure(&mut world);
    let calls = [world.deliver(), world.wait(1)].concat();
    assert_eq!(summary(&calls), [(Triggered, 1, 0), (Reconfigured, 0, 1)]);
}

#[test]
fn payers_take_turns_within_a_block() {
    let (mut world, _) = published(0);
    world.report_new(3);
    world.send(OTHER_CONTRACT, &IThings::createTriggerCall { trigger: world.on_temperature(TriggerKind::Published) });
    world.report_new(2);
    assert_eq!(run_scheduled(&mut world.harness), [1, 2, 1, 2, 1, 1, 1]);
}

#[test]
fn action_that_deletes_its_trigger_is_the_last_and_has_its_own_number() {
    let mut world = World::new();
    // The contract forwards the call to the precompile, which ignores the second argument.
    let action = IThings::deleteTriggerCall::SELECTOR.into();
    world.create(Trigger { action, ..world.on_temperature(TriggerKind::Published) });
    world.report_new(3);
    let fired = events::<IThings::Triggered>(&world.harness.run_scheduled_calls());
    assert_eq!(fired.iter().map(|event| (event.firing.number, event.succeeded)).collect::<Vec<_>>(), [(1, true)]);
    // One more block clears the discarded entries.
    assert!(world.wait(0).is_empty());
    assert!(world.is_idle() && world.balance(CONTRACT).1 == 0);
}

#[test]
fn evaluation_in_version_3_needs_a_minimum_balance_and_resumption_counts_the_missed_messages() {
    let mut world = World::version_3();
    let id = world.create(world.on_temperature(TriggerKind::Threshold));
    world.leave_funds(600_000 * BASE_FEE);
    world.report(&[(1, 4)]);
    assert_eq!(world.status(id), TriggerStatus::Active);
    world.leave_funds(500_000 * BASE_FEE);
    world.publish(vec![world.temperatures(world.thing, world.thing, &[(2, 12)]); 2]);
    let logged = events::<IThings::TriggerSuspended>(&world.harness.logs);
    assert_eq!(logged, [IThings::TriggerSuspended { triggerId: id, reason: SuspensionReason::Underfunded }]);
    world.leave_funds(0);
    let notices = world.deliver();
    assert_eq!((kinds(&notices), notices[0].value), (vec![Suspended], int(SuspensionReason::Underfunded as i64)));
    let funds = world.balance(CONTRACT);
    world.report(&[(3, 12)]);
    assert!(world.is_idle() && world.balance(CONTRACT) == funds);

    let resume = IThings::resumeTriggerCall { triggerId: id };
    world.fund(CONTRACT, 2 * CALL_WEI - funds.0 - 1);
    world.assert_reverts(OTHER, &resume, &IThings::Underfunded { needed: U256::from(2 * CALL_WEI) });
    pay(&mut world.harness, OTHER, U256::ONE, &resume).unwrap();
    world.assert_reverts(OTHER, &resume, &IThings::TriggerNotSuspended { triggerId: id });
    let notices = world.deliver();
    assert_eq!((kinds(&notices), notices[0].value), (vec![Resumed], int(3)));
}

#[test]
fn firings_are_delivered_as_far_as_the_balance_allows_and_the_rest_wait() {
    let (mut world, id) = published(0);
    world.report(&[(1, 1), (2, 2), (3, 3)]);
    world.leave_funds(CALL_WEI);
    assert_eq!(summary(&world.deliver()), [(Triggered, 1, 0)]);
    assert_eq!(world.status(id), TriggerStatus::Active, "the cost of the first call was not known in advance");
    let logs = world.harness.run_scheduled_calls();
    assert_eq!(events::<IThings::TriggerSuspended>(&logs).len(), 1);
    assert_eq!(events::<IThings::Triggered>(&logs)[0].firing.kind, Suspended);
    reconfigure(&mut world);
    assert!(world.wait(0).is_empty() && world.is_idle());
    world.fund(CONTRACT, FUNDS);
    world.resume(id);
    assert_eq!(
        summary(&world.deliver()),
        [(Triggered, 2, 0), (Triggered, 3, 0), (Reconfigured, 0, 0), (Resumed, 0, 0)]
    );
}

#[test]
fn withdrawal_by_an_earlier_action_suspends_a_planned_call() {
    let (mut world, id) = published(0);
    world.report(&[(1, 1), (2, 2)]);
    let planned = world.harness.as_protocol(THINGS_ADDRESS, |frame| pervade_precompiles::things::plan(frame, 1 << 40));
    world.leave_funds(0);
    let mut calls = 0;
    for (call, _) in planned.unwrap() {
        let start = |frame: &mut pervade_precompiles::Frame<'_>| pervade_precompiles::things::start_call(frame, call);
        calls += world.harness.step_at_base_fee(THINGS_ADDRESS, BASE_FEE, start).iter().count();
    }
    assert_eq!((calls, world.status(id)), (1, TriggerStatus::Suspended));
    world.fund(CONTRACT, FUNDS);
    world.resume(id);
    assert_eq!(kinds(&world.deliver()), [Triggered, Triggered, Resumed]);
}

#[test]
fn revoked_or_expired_grant_suspends_the_trigger() {
    let (mut world, id) = published(0);
    let thing = world.thing;
    let resume = IThings::resumeTriggerCall { triggerId: id };
    world.report(&[(1, 1)]);
    world.grant(thing, CONTRACT, 0b111);
    world.assert_reverts(OTHER, &resume, &NotAuthorized { caller: CONTRACT });
    world.send(OWNER, &IThings::grantCall { thing, consumer: CONTRACT, operations: WATCH, expiry: START });
    world.resume(id);
    world.report(&[(2, 2)]);
    assert_eq!(kinds(&world.deliver()), [Triggered, Suspended, Resumed, Triggered]);
    assert_eq!(world.wait(1), []);
    world.report(&[(3, 3)]);
    let notices = world.deliver();
    assert_eq!((kinds(&notices), notices[0].value), (vec![Suspended], int(SuspensionReason::NotAuthorized as i64)));
}

#[test]
fn trigger_on_two_things_needs_both_grants() {
    let mut world = World::new();
    let other = world.second_thing();
    world.create(Trigger { otherThing: other, ..world.on_thing(TriggerKind::Encountered) });
    world.grant(other, CONTRACT, 0);
    world.publish(vec![
        world.temperatures(world.thing, other, &[(1, 1)]),
        world.temperatures(other, world.thing, &[(1, 1)]),
    ]);
    assert_eq!(kinds(&world.deliver()), [Suspended]);
}

#[test]
fn every_change_by_the_things_owner_is_reported() {
    let (mut world, _) = published(0);
    let thing = world.thing;
    let device = crate::things::Device::new(3);
    let description = world.send(OTHER, &IThings::thingOfCall { thing }).description;
    world.send(OWNER, &IThings::updateCall { thing, description });
    world.send(OWNER, &IThings::rotateKeyCall { thing, keyType: IThings::KeyType::Secp256k1, key: device.key() });
    reconfigure(&mut world);
    world.send(OWNER, &IThings::setMinTrustLevelCall { thing, minimum: TrustLevel::Device });
    assert_eq!(kinds(&world.deliver()), [Reconfigured; 4]);
    world.send(OWNER, &IThings::retireCall { thing });
    assert_eq!(kinds(&world.deliver()), [Ended]);
    assert_eq!(world.balance(CONTRACT).1, 0);
}

#[test]
fn deletion_by_the_things_owner_delivers_the_queue_or_in_version_3_counts_it() {
    for (world, is_funded) in [(World::new(), true), (World::version_3(), true), (World::version_3(), false)] {
        let (mut world, id) = published_in(world, 2);
        let delete = IThings::deleteTriggerCall { triggerId: id };
        world.report_new(3);
        world.assert_reverts(OTHER, &delete, &NotAuthorized { caller: OTHER });
        world.send(OWNER, &delete);
        world.assert_reverts(OWNER, &delete, &IThings::TriggerEnded { triggerId: id });
        world.report(&[(1, 1)]);
        if is_funded {
            assert_eq!(summary(&world.deliver()), [(Triggered, 1, 0), (Triggered, 2, 0), (Ended, 0, 1)]);
        } else {
            world.leave_funds(0);
            assert_eq!(summary(&world.deliver()), [(Ended, 0, 3)]);
            // One more block clears the discarded entries.
            assert!(world.wait(0).is_empty());
        }
        assert!(world.is_idle() && world.balance(CONTRACT).1 == 0);
        world.send(CONTRACT, &delete);
    }
}

#[test]
fn owner_of_a_thing_cannot_delete_a_time_trigger_that_names_it() {
    let mut world = World::new();
    let id = world.create(Trigger { startTime: START + 1, ..world.on_thing(TriggerKind::AtTime) });
    world.assert_reverts(OWNER, &IThings::deleteTriggerCall { triggerId: id }, &NotAuthorized { caller: OWNER });
}

#[test]
fn deposit_pays_for_the_last_firing() {
    let mut world = World::new();
    world.create(Trigger { startTime: START + 1, ..world.on_thing(TriggerKind::AtTime) });
    world.leave_funds(0);
    assert_eq!(summary(&world.wait(1)), [(Triggered, 1, 0)]);
    assert!(world.is_idle() && world.balance(CONTRACT).1 == 0);
}

#[test]
fn suspended_silence_trigger_parks_its_timers_and_restarts_them() {
    let mut world = World::version_3();
    let id = world.create(Trigger { duration: 60, ..world.on_temperature(TriggerKind::Silence) });
    let subjects = [1, 2, 3].map(B256::repeat_byte);
    world.publish(subjects.map(|subject| world.temperatures(world.thing, subject, &[(1, 4)])).to_vec());
    world.leave_funds(20_000 * BASE_FEE - 1);
    assert_eq!(kinds(&world.wait(60)), [Suspended]);
    assert!(world.is_idle());
    world.fund(CONTRACT, FUNDS);
    world.harness.start_block(1_000);
    world.resume(id);
    assert_eq!(kinds(&world.deliver()), [Resumed]);
    assert_eq!(world.wait(59), []);
    let mut silent: Vec<_> = world.wait(1).iter().map(|firing| firing.subject).collect();
    silent.sort_unstable();
    assert_eq!(silent, subjects);
}

#[test]
fn triggers_do_not_carry_over_to_the_next_generation() {
    let mut world = World::new();
    let old: Vec<_> = (0..32).map(|_| world.create(world.on_thing(TriggerKind::Published))).collect();
    world.send(OWNER, &IThings::retireCall { thing: world.thing });
    assert_eq!(kinds(&world.deliver()), [Ended; 32]);
    assert_eq!(sensor(&mut world.harness, &[RELAYER], TrustLevel::Gateway), world.thing);
    world.grant(world.thing, CONTRACT, WATCH);
    world.assert_reverts(
        OTHER,
        &IThings::resumeTriggerCall { triggerId: old[0] },
        &IThings::TriggerEnded { triggerId: old[0] },
    );
    world.create(world.on_thing(TriggerKind::Published));
    world.report(&[(1, 1)]);
    // Only the new trigger fires. Its ID follows those of the 32 old ones.
    assert_eq!(run_scheduled(&mut world.harness), [33]);
}

#[test]
fn higher_fee_cap_does_not_raise_the_price() {
    let [low, high] = [BASE_FEE, 2 * BASE_FEE].map(|cap| {
        let mut world = World::new();
        world.create(Trigger { maxFeePerGas: cap.into(), ..world.on_thing(TriggerKind::Published) });
        world.report(&[(1, 1)]);
        let funds = world.balance(CONTRACT).0;
        assert_eq!(kinds(&world.deliver()), [Triggered]);
        funds - world.balance(CONTRACT).0
    });
    assert_eq!(low, high);
}

#[test]
fn discarded_queue_gets_no_system_transaction() {
    let (mut world, id) = published(0);
    world.report(&[(1, 1)]);
    world.send(CONTRACT, &IThings::deleteTriggerCall { triggerId: id });
    let planned = world.harness.as_protocol(THINGS_ADDRESS, |frame| pervade_precompiles::things::plan(frame, 1 << 40));
    assert!(planned.unwrap().is_empty());
}

#[test]
fn notice_does_not_start_another_period() {
    let mut world = World::new();
    let id = world.create(Trigger { startTime: START + 10, interval: 10, ..world.on_thing(TriggerKind::Every) });
    world.leave_funds(0);
    assert_eq!(kinds(&world.wait(10)), [Suspended]);
    world.fund(CONTRACT, FUNDS);
    world.resume(id);
    assert_eq!(kinds(&world.deliver()), [Triggered, Resumed]);
    assert_eq!(summary(&[world.wait(10), world.wait(1)].concat()), [(Triggered, 2, 0)]);
}

#[test]
fn suspension_in_version_3_reports_dropped_firings_only_after_the_whole_queue() {
    for (wei, calls) in [(9 * CALL_WEI, vec![(Triggered, 1, 0), (Suspended, 0, 2)]), (0, vec![(Suspended, 0, 0)])] {
        let (mut world, _) = published_in(World::version_3(), 1);
        world.report_new(3);
        world.grant(world.thing, CONTRACT, 0);
        world.leave_funds(wei);
        assert_eq!(summary(&world.deliver()), calls);
    }
}

#[test]
fn expired_grant_is_the_reason_even_if_the_funds_are_gone_too() {
    let (mut world, id) = published(0);
    world.send(OWNER, &IThings::grantCall { thing: world.thing, consumer: CONTRACT, operations: WATCH, expiry: START });
    world.leave_funds(0);
    world.wait(1);
    world.report(&[(1, 1)]);
    let logged = events::<IThings::TriggerSuspended>(&world.harness.logs);
    assert_eq!(logged, [IThings::TriggerSuspended { triggerId: id, reason: SuspensionReason::NotAuthorized }]);
}

#[test]
fn ended_trigger_keeps_its_deposit_until_its_last_call() {
    let (mut world, id) = published(0);
    world.send(OWNER, &IThings::deleteTriggerCall { triggerId: id });
    assert_eq!(world.balance(CONTRACT).1, 2 * CALL_WEI);
    assert_eq!((kinds(&world.deliver()), world.balance(CONTRACT).1), (vec![Ended], 0));
}
