//! Tests of binding grants against an owner who tries to disable the consumer's trigger.
use super::*;
use crate::things::Device;
use pervade_contracts::{
    IPrecompile::NotAuthorized,
    IThings::{Bound, KeyType},
};

const EXPIRY: u64 = START + 1_000;

fn binding(thing: B256, consumer: Address, expiry: u64) -> IThings::grantBindingCall {
    IThings::grantBindingCall { thing, consumer, operations: WATCH | 1, expiry }
}

fn release(thing: B256, consumer: Address) -> IThings::releaseBindingCall {
    IThings::releaseBindingCall { thing, consumer }
}

/// Returns the calls that change a single thing or a fleet. The last one retires it.
fn changes_of_settings(world: &mut World, thing: B256) -> Vec<Vec<u8>> {
    let description = world.send(OTHER, &IThings::thingOfCall { thing }).description;
    vec![
        IThings::updateCall { thing, description }.abi_encode(),
        IThings::assignGatewaysCall { thing, gateways: vec![OWNER] }.abi_encode(),
        IThings::setMinTrustLevelCall { thing, minimum: TrustLevel::Device }.abi_encode(),
        IThings::offerTransferCall { thing, to: OTHER }.abi_encode(),
        IThings::retireCall { thing }.abi_encode(),
    ]
}

/// Returns the calls that weaken the consumer's position on a device, apart from retiring it.
fn changes_of_device(thing: B256, id: U256) -> Vec<Vec<u8>> {
    let grant = |operations, expiry| IThings::grantCall { thing, consumer: CONTRACT, operations, expiry }.abi_encode();
    vec![
        grant(1, EXPIRY),
        grant(WATCH, EXPIRY),
        grant(WATCH | 1, EXPIRY - 1),
        IThings::grantBindingCall { operations: WATCH, ..binding(thing, CONTRACT, u64::MAX) }.abi_encode(),
        IThings::deleteTriggerCall { triggerId: id }.abi_encode(),
        IThings::rotateKeyCall { thing, keyType: KeyType::Secp256k1, key: Device::new(3).key() }.abi_encode(),
    ]
}

fn try_as_owner(world: &mut World, input: &[u8]) -> Result<Bytes, Failure> {
    world.harness.transact(OWNER, THINGS_ADDRESS, U256::ZERO, input.to_vec().into())
}

#[track_caller]
fn assert_bound(world: &mut World, calls: &[Vec<u8>]) {
    for (index, input) in calls.iter().enumerate() {
        let result = try_as_owner(world, input);
        assert!(result.as_ref().is_err_and(|failure| failure.is(&Bound { until: EXPIRY })), "call {index}: {result:?}");
    }
}

#[test]
fn owner_cannot_disable_a_trigger_until_the_binding_grant_has_expired() {
    let mut world = World::new();
    let thing = world.thing;
    world.send(OWNER, &binding(thing, CONTRACT, EXPIRY));
    let id = world.create(world.on_temperature(TriggerKind::Threshold));
    let mut attacks = [changes_of_device(thing, id), changes_of_settings(&mut world, thing)].concat();
    // Widening the grant is allowed and does not undo the binding.
    world.grant(thing, CONTRACT, 0b1111);
    world.assert_reverts(OWNER, &binding(thing, CONTRACT, EXPIRY - 1), &Bound { until: EXPIRY });
    world.harness.start_block(1_000);
    assert_bound(&mut world, &attacks);
    world.assert_reverts(OWNER, &release(thing, CONTRACT), &NotAuthorized { caller: OWNER });
    assert_eq!(world.send(OTHER, &IThings::boundUntilCall { thing, consumer: CONTRACT }), EXPIRY);
    world.report(&[(1, 12)]);
    assert_eq!(degrees(&world.deliver()), [12]);

    world.harness.start_block(1);
    assert_eq!(world.send(OTHER, &IThings::boundUntilCall { thing, consumer: CONTRACT }), 0);
    // This call would bind the owner again.
    attacks.remove(3);
    for input in attacks {
        try_as_owner(&mut world, &input).unwrap();
    }
}

#[test]
fn binding_on_a_fleet_or_an_instance_locks_both() {
    for is_on_fleet in [true, false] {
        let mut world = World::new();
        let (fleet, [instance, sibling]) = world.fleet();
        let thing = if is_on_fleet { fleet } else { instance };
        world.send(OWNER, &binding(thing, CONTRACT, EXPIRY));
        let id = world.create(Trigger { thing, ..world.on_temperature(TriggerKind::Threshold) });
        let retire = |thing| IThings::retireCall { thing }.abi_encode();
        let attacks = [changes_of_device(instance, id), changes_of_settings(&mut world, fleet), vec![retire(instance)]];
        assert_bound(&mut world, &attacks.concat());
        assert_eq!(try_as_owner(&mut world, &retire(sibling)).is_err(), is_on_fleet);
        let revoke = IThings::grantCall { thing: fleet, consumer: CONTRACT, operations: 0, expiry: 0 };
        assert_eq!(world.try_send(OWNER, &revoke).is_err(), is_on_fleet);
        assert_eq!(world.enroll(fleet, "1"), instance, "the same values are no change");
        world.enroll(fleet, "3");
        world.report_of(instance, &[(1, 12)]);
        assert_eq!(degrees(&world.deliver()), [12]);
    }
}

#[test]
fn binding_locks_the_values_of_an_instance() {
    let mut world = World::new();
    let model = Device { id: "urn:example:{{A}}".to_owned(), ..Device::new(1) }.description();
    let model = model.replace(r#""T""#, r#""{{B}}", "@type": "tm:ThingModel""#).into_bytes().into();
    let fleet = world.send(OWNER, &IThings::registerFleetCall { id: "urn:example:{{A}}".to_owned(), model });
    let enroll = |b: &str| IThings::enrollCall { fleet, instances: vec![vec!["a".to_owned(), b.to_owned()]] };
    let thing = world.send(OWNER, &enroll("topic"))[0];
    world.send(OWNER, &binding(thing, CONTRACT, EXPIRY));
    world.create(Trigger { thing, ..world.on_thing(TriggerKind::Published) });
    world.assert_reverts(OWNER, &enroll("other"), &Bound { until: EXPIRY });
    world.send(CONTRACT, &release(thing, CONTRACT));
    world.send(OWNER, &enroll("other"));
    assert_eq!(kinds(&world.deliver()), [FiringKind::Reconfigured]);
}

#[test]
fn binding_on_a_fleet_overrules_an_earlier_denial_on_an_instance() {
    let mut world = World::new();
    let (fleet, [denied, other]) = world.fleet();
    world.grant(denied, CONTRACT, 0);
    world.send(OWNER, &binding(fleet, CONTRACT, EXPIRY));
    world.create(Trigger { thing: fleet, ..world.on_temperature(TriggerKind::Threshold) });
    // Grants that change nothing cannot use up the consumer's funds with notices.
    world.grant(other, CONTRACT, 0b1111);
    world.report_of(denied, &[(1, 12)]);
    assert_eq!(degrees(&world.deliver()), [12]);
}

#[test]
fn lock_lasts_until_every_binding_is_released() {
    let mut world = World::new();
    let thing = world.thing;
    let retire = IThings::retireCall { thing };
    world.send(OWNER, &binding(thing, CONTRACT, EXPIRY - 1));
    world.send(OWNER, &binding(thing, CONTRACT, EXPIRY));
    world.send(OWNER, &binding(thing, OTHER_CONTRACT, START + 10));
    world.send(CONTRACT, &release(thing, CONTRACT));
    world.assert_reverts(CONTRACT, &release(thing, CONTRACT), &IThings::NotBound { consumer: CONTRACT });
    assert_eq!(world.send(OTHER, &IThings::grantOfCall { thing, consumer: CONTRACT }).expiry, EXPIRY);
    world.harness.start_block(11);
    world.assert_reverts(OWNER, &retire, &Bound { until: EXPIRY });
    world.send(OWNER, &release(thing, OTHER_CONTRACT));
    world.send(OWNER, &retire);
}

#[test]
fn expired_binding_of_a_retired_instance_does_not_prolong_a_later_lock() {
    let mut world = World::new();
    let (fleet, [a, b]) = world.fleet();
    world.send(OWNER, &binding(a, CONTRACT, START + 10));
    world.harness.start_block(11);
    world.send(OWNER, &IThings::retireCall { thing: a });
    world.send(OWNER, &binding(b, CONTRACT, EXPIRY));
    world.send(CONTRACT, &release(b, CONTRACT));
    world.send(OWNER, &IThings::retireCall { thing: fleet });
}

#[test]
fn only_the_owner_can_bind_and_only_to_a_future_watch_grant() {
    let mut world = World::new();
    let thing = world.thing;
    world.assert_reverts(OTHER, &binding(thing, CONTRACT, EXPIRY), &NotAuthorized { caller: OTHER });
    world.assert_reverts(OWNER, &binding(thing, CONTRACT, START), &IThings::InvalidBindingGrant {});
    let without_watch = IThings::grantBindingCall { operations: 0b111, ..binding(thing, CONTRACT, EXPIRY) };
    world.assert_reverts(OWNER, &without_watch, &IThings::InvalidBindingGrant {});
    world.send(OWNER, &binding(thing, CONTRACT, START + 1));
}

#[test]
fn a_bound_owner_may_grant_more_with_the_same_expiry() {
    let mut world = World::new();
    let thing = world.thing;
    world.send(OWNER, &binding(thing, CONTRACT, EXPIRY));
    let until = |expiry| IThings::grantCall { thing, consumer: CONTRACT, operations: 0b1111, expiry };
    world.assert_reverts(OWNER, &until(EXPIRY - 1), &Bound { until: EXPIRY });
    world.send(OWNER, &until(EXPIRY));
}
