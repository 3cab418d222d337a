//! Tests that triggers respect grants, and that one consumer cannot use up a thing's trigger capacity.
use super::{
    CONTRACT, Device, OTHER, OTHER_CONTRACT, OWNER, RELAYER, harness, revert_of, send, trigger,
    triggers::{create_trigger, grant, observe, reading, run_scheduled},
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::WATCHERS_MAX;
use pervade_contracts::{
    IPrecompile,
    IThings::{self, TriggerKind},
};
use pervade_evm_ext::test_utils::{Harness, START};

const NOW_MS: u64 = START * 1_000;

fn allow(harness: &mut Harness, device: &Device, consumer: Address, operations: u8) {
    let call = IThings::grantCall { thing: device.thing(), consumer, operations, expiry: u64::MAX };
    send(harness, OWNER, &call).unwrap();
}

fn on_any_message(device: &Device) -> IThings::Trigger {
    IThings::Trigger { thing: device.thing(), property: B256::ZERO, ..trigger(TriggerKind::Published) }
}

fn publish(harness: &mut Harness, device: &Device, generation: u64, sequence: u64) {
    let message = device.message(generation, sequence, NOW_MS, b"x");
    send(harness, RELAYER, &IThings::publishCall { message }).unwrap();
}

#[test]
fn revoking_grant_suspends_triggers_until_granted_again() {
    let (mut harness, device) = (harness(), Device::new(7));
    grant(&mut harness, &device);
    let id = create_trigger(&mut harness, on_any_message(&device));
    publish(&mut harness, &device, 1, 1);
    assert_eq!(run_scheduled(&mut harness), [1]);
    allow(&mut harness, &device, CONTRACT, 0b111);
    publish(&mut harness, &device, 1, 2);
    assert_eq!(run_scheduled(&mut harness), Vec::<u64>::new());
    let resume = IThings::resumeTriggerCall { triggerId: id };
    assert!(revert_of(&mut harness, OTHER, &resume).is(&IPrecompile::NotAuthorized { caller: CONTRACT }));
    allow(&mut harness, &device, CONTRACT, 0b1000);
    send(&mut harness, OTHER, &resume).unwrap();
    publish(&mut harness, &device, 1, 3);
    assert_eq!(run_scheduled(&mut harness), [1]);
}

#[test]
fn two_thing_trigger_needs_both_grants() {
    let (mut harness, a, b) = (harness(), Device::new(7), Device::new(8));
    grant(&mut harness, &a);
    grant(&mut harness, &b);
    let config =
        IThings::Trigger { thing: a.thing(), otherThing: b.thing(), maxAge: 30, ..trigger(TriggerKind::Encountered) };
    create_trigger(&mut harness, config);
    allow(&mut harness, &b, CONTRACT, 0);
    observe(&mut harness, a.thing(), reading(b.thing(), 1, 0, NOW_MS));
    observe(&mut harness, b.thing(), reading(a.thing(), 1, 0, NOW_MS));
    assert_eq!(run_scheduled(&mut harness), Vec::<u64>::new());
}

#[test]
fn only_thing_owner_can_delete_others_triggers() {
    let (mut harness, device) = (harness(), Device::new(7));
    grant(&mut harness, &device);
    let id = create_trigger(&mut harness, on_any_message(&device));
    let time = IThings::Trigger { thing: device.thing(), firstTime: START + 9, ..trigger(TriggerKind::AtTime) };
    let timed = create_trigger(&mut harness, time);
    let delete = |id| IThings::deleteTriggerCall { triggerId: id };
    assert!(revert_of(&mut harness, OTHER, &delete(id)).is(&IPrecompile::NotAuthorized { caller: OTHER }));
    assert!(
        revert_of(&mut harness, OWNER, &delete(timed)).is(&IPrecompile::NotAuthorized { caller: OWNER }),
        "a time trigger does not watch the owner's thing"
    );
    send(&mut harness, OWNER, &delete(id)).unwrap();
    publish(&mut harness, &device, 1, 1);
    assert_eq!(run_scheduled(&mut harness), Vec::<u64>::new());
}

#[test]
fn trigger_is_bound_to_thing_generation() {
    let (mut harness, device) = (harness(), Device::new(7));
    grant(&mut harness, &device);
    for _ in 0..WATCHERS_MAX / 2 {
        create_trigger(&mut harness, on_any_message(&device));
    }
    send(&mut harness, OWNER, &IThings::retireCall { thing: device.thing() }).unwrap();
    grant(&mut harness, &device);
    publish(&mut harness, &device, 2, 1);
    assert_eq!(run_scheduled(&mut harness), Vec::<u64>::new());
    // Triggers of the old generation do not count against the limit.
    let id = create_trigger(&mut harness, on_any_message(&device));
    publish(&mut harness, &device, 2, 2);
    assert_eq!(run_scheduled(&mut harness), [id.to::<u64>()]);
}

#[test]
fn one_consumer_can_use_only_half_of_capacity() {
    let (mut harness, device) = (harness(), Device::new(7));
    grant(&mut harness, &device);
    allow(&mut harness, &device, OTHER_CONTRACT, 0b1000);
    let create_trigger = IThings::createTriggerCall { trigger: on_any_message(&device) };
    let mut own = 0;
    while send(&mut harness, CONTRACT, &create_trigger).is_ok() {
        own += 1;
    }
    assert_eq!(own, WATCHERS_MAX / 2);
    send(&mut harness, OTHER_CONTRACT, &create_trigger).unwrap();
    // Deleting a trigger frees its capacity.
    send(&mut harness, CONTRACT, &IThings::deleteTriggerCall { triggerId: U256::ONE }).unwrap();
    send(&mut harness, CONTRACT, &create_trigger).unwrap();
}
