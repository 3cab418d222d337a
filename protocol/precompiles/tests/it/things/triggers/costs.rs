//! Tests of who pays for evaluation, and of its gas budget.
use super::{super::Device, *};
use pervade_chainspec::Rules;
use pervade_precompiles::things::evaluation_gas;

#[test]
fn senders_gas_is_independent_of_triggers() {
    let run = |triggers: usize, gas_limit: u64| {
        let mut world = World::new();
        for _ in 0..triggers {
            // A trigger that ends clears a slot, which would earn the sender a refund.
            world.create(Trigger { maxFirings: 2, ..world.on_temperature(TriggerKind::Published) });
        }
        world.harness.gas_limit = gas_limit;
        let messages = vec![world.temperatures(world.thing, world.thing, &[(1, 4), (2, 12)])];
        let is_accepted = world.try_send(RELAYER, &IThings::publishBatchCall { messages }).is_ok();
        let gas_used = world.harness.gas_used;
        (is_accepted, gas_used, world.deliver().len())
    };
    let (_, gas, _) = run(0, 1 << 24);
    assert_eq!(run(32, 1 << 24), (true, gas, 64));
    assert_eq!(run(32, gas), (true, gas, 64));
    assert_eq!(run(32, gas - 1), (false, gas - 1, 0));
}

#[test]
fn owners_pay_the_beneficiary_for_the_logged_gas() {
    let mut world = World::new();
    world.create(world.on_temperature(TriggerKind::Threshold));
    world.send(OTHER_CONTRACT, &IThings::createTriggerCall { trigger: world.on_temperature(TriggerKind::Published) });
    let beneficiary = world.harness.evm.ctx.block.beneficiary;
    let balances = |world: &mut World| {
        let [first, second] = [CONTRACT, OTHER_CONTRACT].map(|contract| world.balance(contract).0);
        [first, second, world.harness.balance(THINGS_ADDRESS).to(), world.harness.balance(beneficiary).to()]
    };
    world.report(&[(1, 4)]);
    let before = balances(&mut world);
    world.report(&[(2, 4), (3, 4)]);
    let wei = evaluation_gas(&world.harness.logs) * BASE_FEE;
    let after = balances(&mut world);
    let quiet = before[0] - after[0];
    let firing = before[1] - after[1];
    assert!(0 < quiet && quiet < firing, "{quiet}, {firing}");
    assert_eq!([quiet + firing, before[2] - after[2], after[3] - before[3]], [wei; 3]);
}

#[test]
fn message_without_triggers_is_not_evaluated() {
    let mut world = World::new();
    let id = world.create(world.on_thing(TriggerKind::Published));
    world.send(CONTRACT, &IThings::deleteTriggerCall { triggerId: id });
    world.report(&[(1, 4)]);
    assert_eq!(evaluation_gas(&world.harness.logs), 0);
}

#[test]
fn relaying_contract_advances_the_gas_and_is_reimbursed() {
    let mut world = World::new();
    let thing = world.thing;
    world.send(OWNER, &IThings::assignGatewaysCall { thing, gateways: vec![OTHER_CONTRACT] });
    let relay = |world: &mut World| {
        let message = world.temperatures(thing, thing, &[(1, 4)]);
        world.send(OTHER_CONTRACT, &IThings::publishCall { message });
        assert_eq!(evaluation_gas(&world.harness.logs), 0);
        world.harness.gas_used
    };
    relay(&mut world);
    let plain = relay(&mut world);
    world.create(world.on_temperature(TriggerKind::Published));
    let funds = world.balance(CONTRACT).0;
    let advanced = relay(&mut world) - plain;
    let paid = funds - world.balance(CONTRACT).0;
    assert_eq!(world.balance(OTHER_CONTRACT).0, FUNDS + paid);
    assert!((advanced..advanced + 15_000).contains(&(paid / BASE_FEE)), "{advanced} gas for {paid} wei");
    assert_eq!(world.deliver().len(), 1);
}

#[test]
fn expensive_triggers_can_neither_fail_a_single_message_nor_take_the_budget_of_a_cheap_one() {
    let mut world = World::recording(ProtocolVersion::LATEST);
    for _ in 0..32 {
        let trigger = world.on_temperature(TriggerKind::Published);
        world.send(OTHER_CONTRACT, &IThings::createTriggerCall { trigger });
    }
    let cheap = world.create(Trigger { subject: world.thing, ..world.on_temperature(TriggerKind::Threshold) });
    // Each of 32 triggers takes a new slot for each of 100 subjects, which exceeds the budget.
    let rows = (1..100).map(|subject| format!(r#"["{}",4,{}]"#, B256::with_last_byte(subject), ms(1)));
    let rows = Vec::from_iter(rows.chain([format!(r#"["{}",12,{}]"#, world.thing, ms(1))]));
    world.publish(vec![world.message(world.thing, format!(r#"{{"t":[{}],"p":[]}}"#, rows.join(",")))]);
    let gas = evaluation_gas(&world.harness.logs);
    let budget = Rules::LATEST.limits.evaluation_gas_max;
    let step = Rules::LATEST.limits.trigger_step_gas_max;
    // The gas that was set aside for posting about 2,500 firings is an upper bound.
    assert!((budget - step - 1_500_000..=budget).contains(&gas), "{gas}");
    let logged = events::<IThings::MessagesSkipped>(&world.harness.logs);
    assert_eq!(logged.len(), 32);
    let skipped = logged.iter().find(|log| (log.thing, log.triggerId) == (world.thing, U256::ONE)).unwrap().messages;
    let mut calls = Vec::new();
    while !world.is_idle() {
        calls.extend(events::<IThings::Triggered>(&world.harness.run_scheduled_calls()));
    }
    let of =
        |id| -> Vec<_> { calls.iter().filter(|call| call.triggerId == id).map(|call| call.firing.clone()).collect() };
    assert_eq!(degrees(&of(cheap)), [12]);
    let (firings, notices): (Vec<_>, Vec<_>) = of(U256::ONE).into_iter().partition(|call| call.number > 0);
    assert_eq!((kinds(&notices), notices[0].value, skipped), (vec![FiringKind::Skipped], int(1), 1));
    assert!((50..100).contains(&firings.len()), "{}", firings.len());
}

#[test]
fn batch_needs_a_gas_limit_in_proportion_to_its_evaluation_but_does_not_pay_for_it() {
    let run = |gas_limit: u64| {
        let mut world = World::new();
        for _ in 0..32 {
            world.watch_messages(world.thing);
        }
        world.harness.gas_limit = gas_limit;
        let messages =
            Vec::from_iter((0..10).map(|second| world.temperatures(world.thing, world.thing, &[(second, 4)])));
        let is_accepted = world.try_send(RELAYER, &IThings::publishBatchCall { messages }).is_ok();
        (is_accepted, world.harness.gas_used, evaluation_gas(&world.harness.logs))
    };
    let (_, gas, evaluation) = run(1 << 24);
    let enough = evaluation / Rules::LATEST.limits.evaluation_gas_factor;
    assert!(enough > 10 * gas, "{gas}, {evaluation}");
    assert_eq!(run(enough), (true, gas, evaluation));
    assert_eq!(run(enough / 2), (false, enough / 2, 0));
}

#[test]
fn batch_beyond_the_budget_fails_whatever_its_gas_limit_and_its_halves_lose_nothing() {
    let mut world = World::recording(ProtocolVersion::LATEST);
    let ids = [(); 32].map(|()| world.watch_messages(world.thing));
    world.harness.gas_limit = 2 * Rules::LATEST.limits.evaluation_gas_max;
    let messages = Vec::from_iter((0..60).map(|second| world.temperatures(world.thing, world.thing, &[(second, 4)])));
    assert!(world.try_send(RELAYER, &IThings::publishBatchCall { messages: messages.clone() }).is_err());
    messages.chunks(30).for_each(|half| world.publish(half.to_vec()));
    assert_eq!(ids.map(|id| world.delivery(id).queued), [60; 32]);
}

#[test]
fn triggers_that_version_3_cannot_load_within_the_budget_are_notified_without_another_message() {
    let mut world = World::version_3();
    let (fleet, _) = world.fleet();
    let mut things: Vec<_> = (0..64).map(|number| world.enroll(fleet, &number.to_string())).collect();
    things.sort_unstable();
    for thing in things.iter().cycle().take(64 * 32) {
        world.create(Trigger { thing: *thing, ..world.on_temperature(TriggerKind::Threshold) });
    }
    world.publish(things.iter().map(|thing| world.temperatures(*thing, *thing, &[])).collect());
    assert!(evaluation_gas(&world.harness.logs) <= Rules::LATEST.limits.evaluation_gas_max);
    let logged = events::<IThings::MessagesSkipped>(&world.harness.logs);
    let last = logged.last().unwrap();
    assert_eq!((last.thing, last.triggerId, last.messages), (things[63], U256::ZERO, 1));
    let mut calls = Vec::new();
    while !world.is_idle() {
        calls.extend(events::<IThings::Triggered>(&world.harness.run_scheduled_calls()));
    }
    assert!(calls.iter().all(|call| (call.firing.kind, call.firing.value) == (FiringKind::Skipped, int(1))));
    let notices = [0, 63].map(|index| calls.iter().filter(|call| call.firing.thing == things[index]).count());
    assert_eq!((notices, calls.len()), ([0, 32], 32 * logged.len()));
}

#[test]
fn trigger_that_version_3_cuts_short_is_notified_although_it_has_no_firing_to_deliver() {
    let mut world = World::version_3();
    for _ in 0..32 {
        let area = vec![position(63.0, 10.0)];
        world.create(Trigger { area, radiusMeters: 50, ..world.on_thing(TriggerKind::Geofence) });
    }
    // Each of 32 triggers pays more than 2,000 gas for each of 1,024 positions, which exceeds the budget.
    let rows =
        |first: u64| Vec::from_iter((first..first + 8).map(|it| format!(r#"["{}",1,1,{}]"#, world.thing, ms(it))));
    let message = |number: u64| world.message(world.thing, format!(r#"{{"p":[{}]}}"#, rows(8 * number).join(",")));
    let messages = (0..128).map(message).collect();
    world.publish(messages);
    assert_eq!(kinds(&world.deliver()), [FiringKind::Skipped; 32]);
}

/// Returns a batch with a signed message of each of two things. [`RELAYER`] serves both, and [`OTHER`] only the first.
fn signed_batch(has_triggers: bool) -> (World, IThings::publishBatchCall) {
    let mut world = World::new();
    let mut messages = Vec::new();
    for (device, gateways) in [(Device::new(7), vec![OTHER, RELAYER]), (Device::new(8), vec![RELAYER])] {
        let thing = device.thing();
        device.register(&mut world.harness);
        world.send(OWNER, &IThings::assignGatewaysCall { thing, gateways });
        world.grant(thing, CONTRACT, WATCH);
        if has_triggers {
            world.create(Trigger { thing, ..world.on_thing(TriggerKind::Published) });
        }
        messages.push(device.message(1, 1, ms(1), b"4"));
    }
    (world, IThings::publishBatchCall { messages })
}

#[test]
fn owner_and_gateway_of_all_things_and_any_sender_for_one_thing_get_the_separate_budget() {
    for (sender, things) in [(OWNER, 2), (RELAYER, 2), (OTHER, 1)] {
        let run = |has_triggers| {
            let (mut world, mut batch) = signed_batch(has_triggers);
            batch.messages.drain(..2 - things);
            world.send(sender, &batch);
            (world.harness.gas_used, world.deliver().len())
        };
        assert_eq!(run(true), (run(false).0, things), "{sender}");
    }
}

#[test]
fn gateway_pays_for_checking_very_long_lists_of_gateways() {
    let run = |others: u8| {
        let mut world = World::new();
        let mut messages = Vec::new();
        for device in (7..11).map(Device::new) {
            let thing = device.thing();
            device.register(&mut world.harness);
            let gateways = (1..=others).map(Address::with_last_byte).chain([RELAYER]).collect();
            world.send(OWNER, &IThings::assignGatewaysCall { thing, gateways });
            world.grant(thing, CONTRACT, WATCH);
            world.create(Trigger { thing, ..world.on_thing(TriggerKind::Published) });
            messages.push(device.message(1, 1, ms(1), b"4"));
        }
        world.send(RELAYER, &IThings::publishBatchCall { messages });
        assert!(evaluation_gas(&world.harness.logs) > 0, "the gateway keeps the separate budget");
        world.harness.gas_used
    };
    assert_eq!(run(11), run(0));
    assert!(run(63) > run(0) + 4 * 64 * 2_100);
}

#[test]
fn stranger_that_mixes_things_advances_the_gas_and_cannot_lose_a_message() {
    let (mut world, batch) = signed_batch(false);
    world.send(OTHER, &batch);
    let plain = world.harness.gas_used;

    let (mut world, batch) = signed_batch(true);
    let enough = std::mem::replace(&mut world.harness.gas_limit, plain + 50_000);
    assert!(world.try_send(OTHER, &batch).is_err());
    world.harness.gas_limit = enough;
    let funds = world.balance(CONTRACT).0;
    assert_eq!(world.send(OTHER, &batch), [0, 0], "the sequence numbers are still unused");
    assert_eq!(evaluation_gas(&world.harness.logs), 0);
    let paid = funds - world.balance(CONTRACT).0;
    assert!(paid > 0 && world.balance(OTHER).0 == paid, "{paid}");
    assert_eq!(world.deliver().len(), 2);
}

#[test]
fn caller_that_advances_the_gas_fails_instead_of_skipping() {
    let mut world = World::new();
    let thing = world.thing;
    world.send(OWNER, &IThings::assignGatewaysCall { thing, gateways: vec![OTHER_CONTRACT] });
    for _ in 0..32 {
        world.watch_messages(thing);
    }
    world.harness.gas_limit = 2 * Rules::LATEST.limits.evaluation_gas_max;
    let mut relay = |count: u64| {
        let messages =
            Vec::from_iter((count..2 * count).map(|second| world.temperatures(thing, thing, &[(second, 4)])));
        world.try_send(OTHER_CONTRACT, &IThings::publishBatchCall { messages }).is_ok()
    };
    assert_eq!([relay(20), relay(100)], [true, false]);
}

#[test]
fn check_that_the_sender_pays_for_still_decides_who_gets_the_separate_budget() {
    let run = |sender, more_triggers: usize| {
        let (mut world, batch) = signed_batch(true);
        world.thing = batch.messages[0].thing;
        let gateways = (1..=62).map(Address::with_last_byte).chain([OTHER, RELAYER]).collect();
        world.send(OWNER, &IThings::assignGatewaysCall { thing: world.thing, gateways });
        for _ in 0..more_triggers {
            world.create(world.on_thing(TriggerKind::Published));
        }
        // Later messages are cheaper than the first ones, so that they do not cover the check.
        world.send(sender, &batch);
        let messages = [7, 8].map(|number| Device::new(number).message(1, 2, ms(2), b"4")).to_vec();
        assert_eq!(world.send(sender, &IThings::publishBatchCall { messages }), [0, 0]);
        (evaluation_gas(&world.harness.logs) > 0, world.harness.gas_used)
    };
    assert_eq!(run(RELAYER, 1), (true, run(RELAYER, 0).1));
    assert!(!run(OTHER, 0).0);
}

#[test]
fn gateways_of_a_thing_are_read_once_for_all_of_its_messages() {
    let [one, two] = [vec![OTHER], vec![OTHER, RELAYER]].map(|gateways| {
        let (mut world, mut batch) = signed_batch(true);
        let device = Device::new(7);
        world.send(OWNER, &IThings::assignGatewaysCall { thing: device.thing(), gateways });
        batch.messages.insert(1, device.message(1, 2, ms(2), b"4"));
        assert_eq!(world.send(OTHER, &batch), [0, 0, 0]);
        world.harness.gas_used
    });
    assert_eq!(two - one, Rules::LATEST.gas.cold_slot);
}

#[test]
fn grant_on_the_watched_thing_or_fleet_is_not_checked_for_each_message() {
    let mut world = World::new();
    let (fleet, [a, b]) = world.fleet();
    world.grant(a, CONTRACT, WATCH);
    for (thing, source) in [(world.thing, world.thing), (a, a), (fleet, b)] {
        world.create(Trigger { thing, ..world.on_temperature(TriggerKind::Threshold) });
        let [_, one, two] = [1, 1, 2].map(|count| {
            world.publish(vec![world.temperatures(source, source, &[]); count]);
            evaluation_gas(&world.harness.logs)
        });
        assert_eq!(two - one, Rules::LATEST.gas.trigger_step);
    }
}

#[test]
fn only_the_precompiles_own_event_counts_as_evaluation_gas() {
    let event = IThings::TriggersEvaluated::SIGNATURE_HASH;
    for (address, topic, gas) in [(THINGS_ADDRESS, event, 7), (CONTRACT, event, 0), (THINGS_ADDRESS, B256::ZERO, 0)] {
        let log = Log::new_unchecked(address, vec![topic], B256::with_last_byte(7).into());
        assert_eq!(evaluation_gas(&[log]), gas);
    }
}
