//! Tests of the validation of triggers, and of each limit at its edge.
use super::*;
use TriggerKind::{AtTime, Colocated, Encountered, Every, Geofence, Published, Silence, Sustained, Threshold};
use pervade_contracts::{
    IPrecompile::{self, Limit},
    IThings::{TriggerFault, createTriggerCall},
    Rules,
};

#[test]
fn each_limit_is_accepted_and_one_more_is_rejected() {
    let mut world = World::new();
    let area = vec![position(0.0, 0.0)];
    let base = Trigger { area, radiusMeters: 1, minReadings: 1, interval: 1, ..world.on_temperature(Threshold) };
    let cases: [(Limit, u64, fn(&mut Trigger, u32)); 6] = [
        (Limit::CallbackGas, Rules::LATEST.limits.callback_gas_max.into(), |t, n| t.actionGas = n),
        (Limit::PendingFirings, Rules::LATEST.limits.pending_firings_max.into(), |t, n| t.maxPending = n),
        (Limit::MinReadings, Rules::LATEST.limits.sustained_readings_max.into(), |t, n| {
            (t.kind, t.minReadings) = (Sustained, n)
        }),
        (Limit::RadiusMeters, Rules::LATEST.limits.radius_meters_max.into(), |t, n| {
            (t.kind, t.radiusMeters) = (Geofence, n)
        }),
        (Limit::RadiusMeters, Rules::LATEST.limits.radius_meters_max.into(), |t, n| {
            (t.kind, t.hysteresis) = (Geofence, U256::from(n))
        }),
        (Limit::PolygonVertices, Rules::LATEST.limits.polygon_vertices_max, |t, n| {
            t.kind = Geofence;
            t.area = (0..n).map(|n| position(f64::from(n % 2), n.into())).collect();
        }),
    ];
    for (limit, maximum, set) in cases {
        let mut trigger = base.clone();
        set(&mut trigger, maximum as u32);
        let id = world.create(trigger.clone());
        assert_eq!(world.send(OTHER, &IThings::triggerOfCall { triggerId: id }).trigger, trigger);
        set(&mut trigger, maximum as u32 + 1);
        let exceeded = IPrecompile::LimitExceeded { limit, maximum: U256::from(maximum) };
        world.assert_reverts(CONTRACT, &createTriggerCall { trigger }, &exceeded);
    }
}

#[test]
fn invalid_configuration_names_its_fault() {
    let mut world = World::new();
    let on = |kind| world.on_temperature(kind);
    let polygon = |east| vec![position(0.0, -90.0), position(1.0, 0.0), position(0.0, east)];
    let valid = [
        Trigger { startTime: Rules::LATEST.limits.trigger_seconds_max, ..on(AtTime) },
        Trigger { startTime: 1, endTime: 4, ..on(Published) },
        Trigger { hysteresis: U256::MAX >> 1, ..on(Threshold) },
        Trigger { area: polygon(89.999_999_9), ..on(Geofence) },
    ];
    let invalid = [
        (TriggerFault::MissingAction, Trigger { actionGas: 0, ..on(Published) }),
        (TriggerFault::MissingAction, Trigger { action: [0; 4].into(), ..on(Published) }),
        (
            TriggerFault::TimeOutOfRange,
            Trigger { startTime: Rules::LATEST.limits.trigger_seconds_max + 1, ..on(AtTime) },
        ),
        (TriggerFault::TimeOutOfRange, Trigger { duration: u64::MAX, ..on(Silence) }),
        (TriggerFault::MissingInterval, on(Every)),
        (TriggerFault::MissingInterval, on(Colocated)),
        (TriggerFault::SameThing, Trigger { otherThing: world.thing, ..on(Colocated) }),
        (TriggerFault::SameThing, Trigger { otherThing: world.thing, ..on(Encountered) }),
        (TriggerFault::MissingProperty, world.on_thing(Threshold)),
        (TriggerFault::HysteresisTooLarge, Trigger { hysteresis: U256::ONE << 255, ..on(Threshold) }),
        (TriggerFault::MissingDuration, on(Silence)),
        (TriggerFault::MissingDuration, on(Sustained)),
        (TriggerFault::InvalidPeriod, Trigger { startTime: 5, endTime: 5, ..on(Published) }),
        (TriggerFault::InvalidArea, Trigger { area: vec![position(0.0, 0.0)], ..on(Geofence) }),
        (TriggerFault::InvalidArea, Trigger { area: vec![position(90.1, 0.0)], radiusMeters: 1, ..on(Geofence) }),
        (TriggerFault::InvalidArea, Trigger { area: polygon(1.0)[..2].to_vec(), ..on(Geofence) }),
        (TriggerFault::InvalidArea, Trigger { area: polygon(90.0), ..on(Geofence) }),
        (TriggerFault::FeeCapTooLow, Trigger { maxFeePerGas: (BASE_FEE - 1).into(), ..on(Published) }),
    ];
    for (fault, trigger) in invalid {
        world.assert_reverts(CONTRACT, &createTriggerCall { trigger }, &IThings::InvalidTrigger { fault });
    }
    for trigger in valid {
        world.create(trigger);
    }
}

#[test]
fn creation_needs_a_contract_with_a_grant_and_the_deposit() {
    let mut world = World::new();
    let create = createTriggerCall { trigger: world.on_thing(Published) };
    let deposit = world.send(OTHER, &IThings::triggerDepositCall { trigger: create.trigger.clone() });
    assert_eq!(deposit, U256::from(2 * CALL_WEI));
    world.assert_reverts(OWNER, &create, &IThings::CallerIsNotContract {});
    world.grant(world.thing, OTHER_CONTRACT, 0b111);
    world.assert_reverts(OTHER_CONTRACT, &create, &IPrecompile::NotAuthorized { caller: OTHER_CONTRACT });
    world.leave_funds(2 * CALL_WEI - 1);
    world.assert_reverts(CONTRACT, &create, &IThings::Underfunded { needed: deposit });
    pay(&mut world.harness, CONTRACT, U256::ONE, &create).unwrap();
    assert_eq!(world.balance(CONTRACT), (0, 2 * CALL_WEI));
}

#[test]
fn accounts_share_the_places_on_a_thing_and_suspended_triggers_keep_theirs() {
    let code = pervade_evm_ext::test_utils::forwarder(THINGS_ADDRESS, 0xf1);
    let contracts: Vec<_> = (0xc1..=0xc8).map(|byte| (Address::repeat_byte(byte), &code[..])).collect();
    let chain = pervade_chainspec::PervadeConfig::new(Vec::new(), 200_000_000);
    let mut world = World::on(Harness::with_code(chain, &[OWNER, OTHER, RELAYER], &contracts));
    let create = createTriggerCall { trigger: world.on_thing(Published) };
    let fill = |world: &mut World, contract| {
        world.grant(world.thing, contract, WATCH);
        (0..).take_while(|_| world.harness.send(OWNER, contract, U256::from(1u64 << 40), &create).is_ok()).count()
    };
    // Each account may take half of the places that are still free, of 64 in all.
    assert_eq!(fill(&mut world, CONTRACT), 32);
    let [own, taken, maximum] = [32, 32, 64].map(U256::from);
    let limit = Limit::ThingTriggers;
    world.assert_reverts(CONTRACT, &create, &IPrecompile::ShareExceeded { limit, own, taken, maximum });
    world.grant(world.thing, CONTRACT, 0);
    let shares: Vec<_> = contracts[1..].iter().map(|(contract, _)| fill(&mut world, *contract)).collect();
    assert_eq!(shares, [16, 8, 4, 2, 1, 1, 0]);
    world.assert_reverts(OTHER_CONTRACT, &create, &IPrecompile::LimitExceeded { limit, maximum });
    world.grant(world.thing, CONTRACT, WATCH);
    world.resume(U256::ONE);
    world.send(CONTRACT, &IThings::deleteTriggerCall { triggerId: U256::from(3) });
    assert_eq!(fill(&mut world, contracts[7].0), 1);
    while !world.is_idle() {
        world.deliver();
    }
    world.report(&[]);
    // The other accounts have 32 triggers, and have gained the deleted one's place. Only one of the first account's
    // triggers was resumed.
    assert_eq!(world.deliver().len(), 34);
}

#[test]
fn default_queue_of_version_3_holds_1024_firings() {
    let mut world = World::version_3();
    let id = world.create(world.on_thing(Published));
    for count in [256, 256, 256, 256, 1] {
        world.publish(vec![
            IThings::Message { mappingId: B256::ZERO, ..world.message(world.thing, String::new()) };
            count
        ]);
    }
    let found = world.send(OTHER, &IThings::triggerOfCall { triggerId: id });
    assert_eq!((found.firings, found.pending_), (1_024, Rules::V3.limits.pending_firings_default));
}

#[test]
fn trigger_on_a_private_stream_has_a_reporter_unless_it_asks_for_the_commitments() {
    use pervade_contracts::IPrivateStreams::{NotPrivateTrigger, privateTriggerOfCall, registerPrivateCall};
    let mut world = World::on(super::private::harness_with_members());
    let id = B256::repeat_byte(1);
    let register = registerPrivateCall { blindedId: id, isFleet: true, definitionHash: id, gateways: vec![RELAYER] };
    world.thing = world.send(OWNER, &register);
    world.grant(world.thing, CONTRACT, WATCH);
    let on_commitments = Trigger { otherThing: world.thing, ..world.on_thing(Published) };
    for trigger in [
        world.on_thing(Published),
        Trigger { duration: 100, ..world.on_thing(Silence) },
        Trigger { otherThing: world.thing, ..world.on_temperature(Published) },
        Trigger { mappingId: world.mapping, ..on_commitments.clone() },
    ] {
        let id = world.create(trigger);
        assert_eq!(world.send(OWNER, &privateTriggerOfCall { triggerId: id }).reporting.reporter, 1);
    }
    let id = world.create(on_commitments);
    world.assert_reverts(OWNER, &privateTriggerOfCall { triggerId: id }, &NotPrivateTrigger { triggerId: id });
}
