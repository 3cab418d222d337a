//! Tests of triggers on a fleet, which apply to each of its instances.
use super::{
    CONTRACT, OTHER, OWNER, RELAYER,
    fleets::{enroll, fleet},
    gateway_attestation::{attest, message},
    harness, revert_of, send, trigger,
    triggers::{actions, create_trigger, observe, reading, run_scheduled},
};
use alloy_primitives::{B256, I256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IPrecompile,
    IThings::{self, TriggerKind, TrustLevel},
};
use pervade_evm_ext::test_utils::{Harness, START};
use pervade_precompiles::things::{plan, start_call};

/// Creates a fleet that the contract may watch, with two instances.
fn granted(harness: &mut Harness) -> (B256, [B256; 2]) {
    let name = fleet(harness, &[RELAYER], TrustLevel::Gateway);
    send(harness, OWNER, &grant(name, 8)).unwrap();
    (name, ["1", "2"].map(|value| enroll(harness, OWNER, name, value).unwrap()))
}

fn grant(thing: B256, operations: u8) -> IThings::grantCall {
    IThings::grantCall { thing, consumer: CONTRACT, operations, expiry: u64::MAX }
}

fn above_30(thing: B256) -> IThings::Trigger {
    let (threshold, hysteresis) = (I256::try_from(30).unwrap(), U256::from(2));
    IThings::Trigger { thing, threshold, hysteresis, ..trigger(TriggerKind::Threshold) }
}

/// Observes the values in a new block and returns the things for which actions ran.
fn alarms(harness: &mut Harness, values: &[(B256, i64)]) -> Vec<B256> {
    harness.next_block(1);
    for (thing, number) in values {
        let now_ms = harness.block().1 * 1_000;
        observe(harness, *thing, reading(*thing, *number, 0, now_ms));
    }
    actions(harness).into_iter().map(|(_, thing, _)| thing).collect()
}

#[test]
fn threshold_is_tracked_per_instance_including_later_ones() {
    let mut harness = harness();
    let (name, [a, b]) = granted(&mut harness);
    let id = create_trigger(&mut harness, above_30(name));
    observe(&mut harness, a, reading(a, 31, 0, START * 1_000));
    assert_eq!(actions(&mut harness), [(id.to::<u64>(), a, name)]);
    assert_eq!(
        alarms(&mut harness, &[(a, 32), (b, 20)]),
        [B256::ZERO; 0],
        "another instance's value does not re-arm the trigger"
    );
    let late = enroll(&mut harness, OWNER, name, "3").unwrap();
    assert_eq!(alarms(&mut harness, &[(a, 33), (b, 31), (b, 32), (late, 40)]), [b, late]);
    assert_eq!(alarms(&mut harness, &[(a, 28), (b, 29), (a, 31), (b, 31)]), [a]);
    assert_eq!(send(&mut harness, OTHER, &IThings::triggerOfCall { triggerId: id }).unwrap().firings, 4);

    send(&mut harness, OWNER, &IThings::retireCall { thing: b }).unwrap();
    enroll(&mut harness, OWNER, name, "2").unwrap();
    assert_eq!(alarms(&mut harness, &[(b, 31)]), [b], "a new generation starts armed");
}

#[test]
fn message_fires_instance_and_fleet_triggers_with_per_instance_interval() {
    let mut harness = harness();
    let (name, [a, b]) = granted(&mut harness);
    let any = |thing| IThings::Trigger { thing, property: B256::ZERO, interval: 10, ..trigger(TriggerKind::Published) };
    create_trigger(&mut harness, any(name));
    create_trigger(&mut harness, any(b));
    for (thing, fired) in [(a, vec![1]), (a, vec![]), (b, vec![2, 1])] {
        assert_eq!(attest(&mut harness, RELAYER, &message(thing, B256::ZERO, "open")).0, 0);
        assert_eq!(run_scheduled(&mut harness), fired);
    }
}

#[test]
fn revoked_instance_grant_excludes_it_and_revoked_fleet_grant_suspends() {
    let mut harness = harness();
    let name = fleet(&mut harness, &[RELAYER], TrustLevel::Gateway);
    let failure = revert_of(&mut harness, CONTRACT, &IThings::createTriggerCall { trigger: above_30(name) });
    assert!(failure.is(&IPrecompile::NotAuthorized { caller: CONTRACT }));
    send(&mut harness, OWNER, &grant(name, 8)).unwrap();
    let [a, b] = ["1", "2"].map(|value| enroll(&mut harness, OWNER, name, value).unwrap());
    let id = create_trigger(&mut harness, above_30(name));
    send(&mut harness, OWNER, &grant(a, 0)).unwrap();
    assert_eq!(alarms(&mut harness, &[(a, 31), (b, 31), (b, 0)]), [b]);

    send(&mut harness, OWNER, &grant(name, 0)).unwrap();
    send(&mut harness, OWNER, &grant(a, 8)).unwrap();
    assert!(alarms(&mut harness, &[(a, 31)]).is_empty());
    assert!(send(&mut harness, OTHER, &IThings::triggerOfCall { triggerId: id }).unwrap().suspended);
    send(&mut harness, OWNER, &grant(name, 8)).unwrap();
    send(&mut harness, OTHER, &IThings::resumeTriggerCall { triggerId: id }).unwrap();
    assert_eq!(alarms(&mut harness, &[(a, 31), (b, 31)]), [a]);
}

#[test]
fn unfunded_fleet_trigger_is_suspended_and_fires_after_resume() {
    let mut harness = harness();
    let (name, [a, b]) = granted(&mut harness);
    let id = create_trigger(&mut harness, above_30(name));
    for thing in [a, b] {
        observe(&mut harness, thing, reading(thing, 31, 0, START * 1_000));
    }
    harness.step_at_base_fee(THINGS_ADDRESS, 1_000_000_000, |frame| {
        for (item, _) in plan(frame, 1 << 40)? {
            assert_eq!(start_call(frame, item)?, None);
        }
        Ok(())
    });
    assert!(send(&mut harness, OTHER, &IThings::triggerOfCall { triggerId: id }).unwrap().suspended);
    send(&mut harness, OTHER, &IThings::resumeTriggerCall { triggerId: id }).unwrap();
    assert_eq!(alarms(&mut harness, &[(a, 31), (b, 31)]), [a, b]);
}

#[test]
fn fleet_trigger_ends_after_last_firing_or_deletion_by_owner() {
    let mut harness = harness();
    let (name, [a, b]) = granted(&mut harness);
    create_trigger(&mut harness, IThings::Trigger { maxFirings: 1, ..above_30(name) });
    assert_eq!(alarms(&mut harness, &[(a, 31), (b, 31)]), [a]);

    let id = create_trigger(&mut harness, above_30(name));
    observe(&mut harness, a, reading(a, 31, 0, START * 1_000));
    let of_instance = id | U256::ONE << 64;
    let unknown = revert_of(&mut harness, OWNER, &IThings::deleteTriggerCall { triggerId: of_instance });
    assert!(unknown.is(&IThings::UnknownTrigger { triggerId: of_instance }));
    let delete = IThings::deleteTriggerCall { triggerId: id };
    assert!(revert_of(&mut harness, OTHER, &delete).is(&IPrecompile::NotAuthorized { caller: OTHER }));
    send(&mut harness, OWNER, &delete).unwrap();
    assert!(alarms(&mut harness, &[(b, 31)]).is_empty());
}

#[test]
fn rejects_two_thing_triggers_on_fleet() {
    let mut harness = harness();
    let (name, [a, _]) = granted(&mut harness);
    for kind in [TriggerKind::Colocated, TriggerKind::Encountered] {
        let create_trigger =
            IThings::createTriggerCall { trigger: IThings::Trigger { thing: name, otherThing: a, ..trigger(kind) } };
        assert!(revert_of(&mut harness, CONTRACT, &create_trigger).reason().contains("one of its instances"));
    }
}
