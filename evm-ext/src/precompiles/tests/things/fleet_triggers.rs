//! One trigger on a fleet watches each of its instances.
use super::{
    CONTRACT, OTHER, OWNER, RELAYER,
    fleets::{enroll, fleet},
    harness, refusal, send, trigger,
    triggers::{actions, due, observe, seen, watch},
    vouched::{message, vouch},
};
use crate::precompiles::harness::{Harness, START};
use alloy_primitives::{B256, I256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings::{self, TriggerKind, Voucher};
use pervade_precompiles::things::{begin, plan};

/// A fleet that the contract may watch, and two of its instances.
fn granted(harness: &mut Harness) -> (B256, [B256; 2]) {
    let name = fleet(harness, &[RELAYER], Voucher::Gateway);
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

/// Things say numbers in one block; answers for which of them actions are called.
fn alarms(harness: &mut Harness, said: &[(B256, i64)]) -> Vec<B256> {
    harness.next_block(1);
    for (thing, number) in said {
        let now_ms = harness.block().1 * 1_000;
        observe(harness, *thing, seen(*thing, *number, 0, now_ms));
    }
    actions(harness).into_iter().map(|(_, thing, _)| thing).collect()
}

#[test]
fn each_instance_crosses_a_threshold_by_itself_also_one_that_comes_later() {
    let mut harness = harness();
    let (name, [a, b]) = granted(&mut harness);
    let id = watch(&mut harness, above_30(name));
    observe(&mut harness, a, seen(a, 31, 0, START * 1_000));
    assert_eq!(actions(&mut harness), [(id.to::<u64>(), a, name)]);
    assert_eq!(alarms(&mut harness, &[(a, 32), (b, 20)]), [B256::ZERO; 0], "the other one's value does not arm it");
    let late = enroll(&mut harness, OWNER, name, "3").unwrap();
    assert_eq!(alarms(&mut harness, &[(a, 33), (b, 31), (b, 32), (late, 40)]), [b, late]);
    assert_eq!(alarms(&mut harness, &[(a, 28), (b, 29), (a, 31), (b, 31)]), [a]);
    assert_eq!(send(&mut harness, OTHER, &IThings::triggerOfCall { triggerId: id }).unwrap().firings, 4);

    send(&mut harness, OWNER, &IThings::retireCall { thing: b }).unwrap();
    enroll(&mut harness, OWNER, name, "2").unwrap();
    assert_eq!(alarms(&mut harness, &[(b, 31)]), [b], "a new generation begins armed");
}

#[test]
fn messages_wake_the_triggers_of_an_instance_and_of_its_fleet_and_an_interval_is_each_instance_s_own() {
    let mut harness = harness();
    let (name, [a, b]) = granted(&mut harness);
    let any = |thing| IThings::Trigger { thing, property: B256::ZERO, interval: 10, ..trigger(TriggerKind::Published) };
    watch(&mut harness, any(name));
    watch(&mut harness, any(b));
    for (thing, fired) in [(a, vec![1]), (a, vec![]), (b, vec![2, 1])] {
        assert_eq!(vouch(&mut harness, RELAYER, &message(thing, B256::ZERO, "open")).0, 0);
        assert_eq!(due(&mut harness), fired);
    }
}

#[test]
fn an_instance_s_own_grant_takes_it_out_and_the_fleet_s_puts_the_trigger_to_sleep() {
    let mut harness = harness();
    let name = fleet(&mut harness, &[RELAYER], Voucher::Gateway);
    let refused = refusal(&mut harness, CONTRACT, &IThings::watchCall { trigger: above_30(name) });
    assert!(refused.is(&IThings::NotAuthorized { caller: CONTRACT }));
    send(&mut harness, OWNER, &grant(name, 8)).unwrap();
    let [a, b] = ["1", "2"].map(|value| enroll(&mut harness, OWNER, name, value).unwrap());
    let id = watch(&mut harness, above_30(name));
    send(&mut harness, OWNER, &grant(a, 0)).unwrap();
    assert_eq!(alarms(&mut harness, &[(a, 31), (b, 31), (b, 0)]), [b]);

    send(&mut harness, OWNER, &grant(name, 0)).unwrap();
    send(&mut harness, OWNER, &grant(a, 8)).unwrap();
    assert!(alarms(&mut harness, &[(a, 31)]).is_empty());
    assert!(send(&mut harness, OTHER, &IThings::triggerOfCall { triggerId: id }).unwrap().asleep);
    send(&mut harness, OWNER, &grant(name, 8)).unwrap();
    send(&mut harness, OTHER, &IThings::wakeCall { triggerId: id }).unwrap();
    assert_eq!(alarms(&mut harness, &[(a, 31), (b, 31)]), [a]);
}

#[test]
fn actions_that_cannot_be_paid_put_it_to_sleep_and_fire_again_when_it_is_woken() {
    let mut harness = harness();
    let (name, [a, b]) = granted(&mut harness);
    let id = watch(&mut harness, above_30(name));
    for thing in [a, b] {
        observe(&mut harness, thing, seen(thing, 31, 0, START * 1_000));
    }
    harness.step_at_base_fee(THINGS_ADDRESS, 1_000_000_000, |frame| {
        for (item, _) in plan(frame, 1 << 40)? {
            assert_eq!(begin(frame, item)?, None);
        }
        Ok(())
    });
    assert!(send(&mut harness, OTHER, &IThings::triggerOfCall { triggerId: id }).unwrap().asleep);
    send(&mut harness, OTHER, &IThings::wakeCall { triggerId: id }).unwrap();
    assert_eq!(alarms(&mut harness, &[(a, 31), (b, 31)]), [a, b]);
}

#[test]
fn it_ends_for_all_instances_with_its_last_firing_or_when_the_fleet_s_owner_takes_it_back() {
    let mut harness = harness();
    let (name, [a, b]) = granted(&mut harness);
    watch(&mut harness, IThings::Trigger { maxFirings: 1, ..above_30(name) });
    assert_eq!(alarms(&mut harness, &[(a, 31), (b, 31)]), [a]);

    let id = watch(&mut harness, above_30(name));
    observe(&mut harness, a, seen(a, 31, 0, START * 1_000));
    let of_instance = id | U256::ONE << 64;
    let unknown = refusal(&mut harness, OWNER, &IThings::unwatchCall { triggerId: of_instance });
    assert!(unknown.is(&IThings::UnknownTrigger { triggerId: of_instance }));
    let unwatch = IThings::unwatchCall { triggerId: id };
    assert!(refusal(&mut harness, OTHER, &unwatch).is(&IThings::NotAuthorized { caller: OTHER }));
    send(&mut harness, OWNER, &unwatch).unwrap();
    assert!(alarms(&mut harness, &[(b, 31)]).is_empty());
}

#[test]
fn a_fleet_is_nowhere_and_meets_nobody() {
    let mut harness = harness();
    let (name, [a, _]) = granted(&mut harness);
    for kind in [TriggerKind::Colocated, TriggerKind::Encountered] {
        let watch = IThings::watchCall { trigger: IThings::Trigger { thing: name, otherThing: a, ..trigger(kind) } };
        assert!(refusal(&mut harness, CONTRACT, &watch).reason().contains("one of its instances"));
    }
}
