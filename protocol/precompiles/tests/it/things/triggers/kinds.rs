//! Tests of each kind of trigger.
use super::*;
use FiringKind::{Backlog, Cleared, Dropped, Triggered};
use pervade_contracts::{IThings::Comparison, OFFLINE_MAPPING};
use pervade_precompiles::things::is_trigger_raised;

#[test]
fn time_triggers_fire_on_schedule() {
    let mut world = World::new();
    world.create(Trigger { startTime: START + 10, ..world.on_thing(TriggerKind::AtTime) });
    world.create(Trigger { startTime: START + 5, interval: 10, maxFirings: 3, ..world.on_thing(TriggerKind::Every) });
    let mut fired = Vec::new();
    for second in 1..=40 {
        for firing in world.wait(1) {
            assert_eq!(firing.timeMs, (START + second) * 1_000);
            fired.push((second, firing.number));
        }
    }
    // `AtTime` fires at second 10. `Every` fires at 5, 15 and 25, and numbers its firings separately.
    assert_eq!(fired, [(5, 1), (10, 1), (15, 2), (25, 3)]);
    assert!(world.is_idle() && world.balance(CONTRACT).1 == 0, "both deposits are released");
}

#[test]
fn every_reports_missed_periods_and_stops_at_its_end_time() {
    let mut world = World::new();
    let every = Trigger { startTime: START, endTime: START + 150, interval: 10, ..world.on_thing(TriggerKind::Every) };
    let id = world.create(every);
    let mut calls = |seconds| -> Vec<_> {
        world.wait(seconds).iter().map(|call| (call.kind, call.timeMs / 1_000 - START, call.dropped)).collect()
    };
    assert_eq!(calls(0), [(Triggered, 0, 0)]);
    assert_eq!(calls(95), [(Triggered, 10, 0)]);
    assert_eq!(calls(4), []);
    assert_eq!(calls(1), [(Triggered, 100, 8)]);
    assert_eq!(calls(100), [(Triggered, 110, 0)]);
    assert_eq!(calls(0), [(Dropped, 200, 3)], "the periods at 120, 130 and 140 seconds");
    assert!(world.is_idle() && world.status(id) == TriggerStatus::Ended);
}

#[test]
fn threshold_compares_exactly_across_exponents() {
    // The limit is 30, and the trigger is armed again at 28.
    for (threshold, hysteresis, exponent) in [(30, 2, 0), (3_000, 200, -2), (3_000_000, 200_000, -5)] {
        let mut world = World::new();
        let threshold = int(threshold);
        let hysteresis = U256::from(hysteresis);
        world.create(Trigger { threshold, hysteresis, exponent, ..world.on_temperature(TriggerKind::Threshold) });
        world.report(&[(1, 30), (2, 31), (3, 40), (4, 29), (5, 32), (6, 28), (7, 33)]);
        assert_eq!(degrees(&world.deliver()), [31, 33], "exponent {exponent}");
    }
}

#[test]
fn threshold_supports_every_comparison() {
    for (comparison, fired) in [
        (Comparison::Less, vec![7, 6]),
        (Comparison::LessOrEqual, vec![7, 8]),
        (Comparison::Equal, vec![8, 8]),
        (Comparison::NotEqual, vec![7, 9, 6]),
        (Comparison::GreaterOrEqual, vec![8]),
        (Comparison::Greater, vec![9]),
    ] {
        let mut world = World::new();
        world.create(Trigger { comparison, hysteresis: U256::ZERO, ..world.on_temperature(TriggerKind::Threshold) });
        world.report(&[(1, 7), (2, 8), (3, 9), (4, 8), (5, 6)]);
        assert_eq!(degrees(&world.deliver()), fired, "{comparison:?}");
    }
}

#[test]
fn filters_select_readings() {
    // Later versions refuse the threshold on a position.
    let mut world = World::version_3();
    let thing = world.thing;
    let other = B256::repeat_byte(7);
    let all = world.on_temperature(TriggerKind::Published);
    for trigger in [
        Trigger { subject: other, ..all.clone() },
        Trigger { startTime: EPOCH + 2, endTime: EPOCH + 3, ..all.clone() },
        Trigger { mappingId: world.mapping, maxFirings: 1, ..all.clone() },
        Trigger { mappingId: other, ..all.clone() },
        Trigger { model: other, ..all.clone() },
        Trigger { minTrustLevel: TrustLevel::Quorum, ..all.clone() },
        Trigger { kind: TriggerKind::Threshold, property: keccak256(POSITION), ..all },
        world.on_thing(TriggerKind::Published),
    ] {
        world.create(trigger);
    }
    world.report(&[(1, 1), (2, 2), (3, 3)]);
    world.publish(vec![world.temperatures(thing, other, &[(4, 4)])]);
    let mut fired = events::<IThings::Triggered>(&world.harness.run_scheduled_calls());
    fired.sort_by_key(|event| event.triggerId);
    let fired: Vec<_> = fired.iter().map(|event| (event.triggerId.to::<u8>(), event.firing.value.as_i64())).collect();
    assert_eq!(fired, [(1, 400), (2, 200), (3, 100), (8, 0), (8, 0)]);
    assert_eq!(world.move_to(thing, 5, 63.4, 10.4).len(), 1, "a position is not a number");
}

#[test]
fn sustained_counts_distinct_readings_without_gaps() {
    let mut world = World::new();
    world.create(Trigger { minReadings: 3, interval: 10, ..world.on_temperature(TriggerKind::Sustained) });
    world.report(&[(1, 9), (2, 9), (3, 8), (4, 9), (5, 9), (5, 9), (16, 9), (26, 9)]);
    assert_eq!(world.deliver(), [], "an interruption, a duplicate and a gap");
    world.report(&[(27, 10), (28, 11), (29, 11), (30, 11), (31, 7), (32, 9), (33, 9), (34, 12)]);
    assert_eq!(degrees(&world.deliver()), [10, 12]);
}

#[test]
fn sustained_fires_when_a_run_lasts_for_its_duration() {
    let mut world = World::new();
    world.create(Trigger { duration: 60, ..world.on_temperature(TriggerKind::Sustained) });
    world.report(&[(100, 9), (159, 10), (160, 11), (200, 4), (230, 12), (231, 13), (290, 14)]);
    assert_eq!(degrees(&world.deliver()), [11, 14]);
}

#[test]
fn silence_calls_nothing_while_readings_arrive_and_reports_recovery() {
    let mut world = World::new();
    world.create(Trigger { duration: 60, ..world.on_thing(TriggerKind::Silence) });
    for minute in 1..=5 {
        world.harness.start_block(60);
        world.report(&[(minute, 4)]);
        assert_eq!(world.harness.run_scheduled_calls(), [], "a reading in the block of the deadline is in time");
    }
    assert_eq!(world.wait(59), []);
    world.publish(vec![IThings::Message { mappingId: OFFLINE_MAPPING, ..world.message(world.thing, String::new()) }]);
    let silent = world.wait(100);
    assert_eq!((kinds(&silent), silent[0].timeMs), (vec![Triggered], (START + 360) * 1_000));
    assert!(world.is_idle());
    world.report(&[(6, 4)]);
    assert_eq!(kinds(&world.deliver()), [Cleared]);
    assert_eq!(world.wait(60)[0].number, 3);
}

#[test]
fn silence_detects_a_thing_that_never_reports_and_then_follows_its_subjects() {
    for reports_in_time in [false, true] {
        let mut world = World::new();
        let thing = world.thing;
        let probe = B256::repeat_byte(7);
        world.create(Trigger { duration: 60, endTime: START + 200, ..world.on_temperature(TriggerKind::Silence) });
        let mut calls = world.wait(if reports_in_time { 59 } else { 60 });
        for _ in 0..2 {
            world.publish(vec![world.temperatures(thing, probe, &[(1, 4)])]);
            calls.extend(world.wait(100));
        }
        let calls: Vec<_> = calls.iter().map(|call| (call.kind, call.subject)).collect();
        let expected = [(Triggered, thing), (Cleared, thing), (Triggered, probe), (Cleared, probe)];
        assert_eq!(calls, expected[if reports_in_time { 2 } else { 0 }..], "the second deadline is after endTime");
        assert!(world.is_idle());
    }
}

/// The degrees of latitude per meter at 63.4 degrees north.
const METER: f64 = 1.0 / 111_470.0;

#[test]
fn circular_geofence_has_hysteresis() {
    let mut world = World::new();
    let area = vec![position(63.4, 10.4)];
    let hysteresis = U256::from(20);
    world.create(Trigger { area, radiusMeters: 50, hysteresis, ..world.on_thing(TriggerKind::Geofence) });
    let steps = [(51.0, None), (49.0, Some(Triggered)), (69.0, None), (0.0, None), (71.0, Some(Cleared)), (60.0, None)];
    for (second, (meters, fired)) in (0..).zip(steps) {
        let firings = world.move_to(world.thing, second, 63.4 + meters * METER, 10.4);
        assert_eq!(kinds(&firings), Vec::from_iter(fired), "{meters} m");
    }
}

#[test]
fn polygon_may_be_concave_and_cross_the_date_line() {
    let mut world = World::new();
    // A square on the equator with a notch from the north, down to its center.
    let vertices = [(-1.0, 179.0), (-1.0, -179.0), (1.0, -179.0), (0.0, 180.0), (1.0, 179.0)];
    let area = vertices.map(|(latitude, longitude)| position(latitude, longitude)).to_vec();
    world.create(Trigger { area, hysteresis: U256::from(1_000), ..world.on_thing(TriggerKind::Geofence) });
    // At the equator, 0.009 degrees of longitude are 1,002 m.
    for (second, (latitude, longitude, fired)) in (0..).zip([
        (-0.5, 0.0, None),
        (0.5, 180.0, None),
        (0.0, 178.0, None),
        (-0.5, -180.0, Some(Triggered)),
        (0.0, -178.9911, None),
        (0.0, -178.991, Some(Cleared)),
        // Without this move, the tracker would count as parked.
        (0.0, -178.0, None),
        (0.5, 179.5, Some(Triggered)),
        (-1.006, 178.994, None),
        (-1.007, 178.993, Some(Cleared)),
        (0.0, -179.5, Some(Triggered)),
    ]) {
        let firings = world.move_to(world.thing, second, latitude, longitude);
        assert_eq!(kinds(&firings), Vec::from_iter(fired), "{latitude}, {longitude}");
        assert!(firings.iter().all(|firing| firing.value == position(latitude, longitude)));
    }
}

#[test]
fn colocation_fires_once_until_the_things_separate() {
    let mut world = World::new();
    let container = world.thing;
    let retailer = world.second_thing();
    let near =
        Trigger { otherThing: retailer, radiusMeters: 50, interval: 60, ..world.on_thing(TriggerKind::Colocated) };
    world.create(Trigger { hysteresis: U256::from(20), ..near });
    let mut at = |thing, second, meters: f64| world.move_to(thing, second, -63.4 + meters * METER, -10.4);
    assert_eq!(at(retailer, 0, 0.0), []);
    assert_eq!(at(container, 61, 10.0), [], "the retailer's position is too old");
    let fired = at(retailer, 61, 0.0);
    assert_eq!((fired[0].thing, fired[0].subject), (retailer, container));
    for (second, meters) in [(62, 55.0), (63, 45.0), (64, 71.0), (65, 51.0)] {
        assert_eq!(at(container, second, meters), [], "{meters} m");
    }
    assert_eq!(at(container, 121, 49.0).len(), 1);
    assert_eq!(at(container, 121, 71.0), []);
    assert_eq!(at(container, 121, 49.0).len(), 1, "a position replaces one with the same time");
}

#[test]
fn encounter_needs_a_new_report_from_each_thing() {
    let mut world = World::new();
    let a = world.thing;
    let b = world.second_thing();
    world.create(Trigger { otherThing: b, interval: 30, ..world.on_thing(TriggerKind::Encountered) });
    let mut meet = |source, other, second| {
        world.publish(vec![world.temperatures(source, other, &[(second, 1)])]);
        world.deliver().first().map(|firing| (firing.kind, firing.timeMs))
    };
    assert_eq!(meet(a, b, 100), None);
    assert_eq!(meet(b, b, 100), None, "the subject is not the other thing");
    assert_eq!(meet(b, a, 69), Some((Backlog, ms(69))), "31 seconds before the newest report");
    assert_eq!(meet(b, a, 70), Some((Triggered, ms(100))));
    assert_eq!(meet(b, a, 71), None, "the other report has been used");
    assert_eq!(meet(a, b, 100), None, "a repeated report is not a new one");
    assert_eq!(meet(a, b, 101), None, "in the order of times, the report at 100 has used the one at 71");
    assert_eq!(meet(b, a, 102), Some((Triggered, ms(102))));
}

#[test]
fn reading_of_another_property_is_ignored() {
    let mut world = World::new();
    world.create(world.on_temperature(TriggerKind::Published));
    assert_eq!(world.move_to(world.thing, 1, 63.4, 10.4), []);
}

#[test]
fn offline_report_counts_as_published() {
    let mut world = World::new();
    world.create(world.on_thing(TriggerKind::Published));
    world.publish(vec![IThings::Message { mappingId: OFFLINE_MAPPING, ..world.message(world.thing, String::new()) }]);
    assert_eq!(kinds(&world.deliver()), [Triggered]);
}

#[test]
fn trigger_is_raised_from_its_firing_for_as_long_as_its_condition_holds() {
    for (kind, duration, expected) in [
        (TriggerKind::Threshold, 0, [(1, true), (0, true), (0, true), (0, false)]),
        (TriggerKind::Sustained, 10, [(0, false), (1, true), (0, true), (0, false)]),
    ] {
        let mut world = World::new();
        let period = Trigger { startTime: EPOCH, endTime: EPOCH + 40, interval: 10, ..world.on_temperature(kind) };
        let id = world.create(Trigger { duration, ..period });
        let thing = world.thing;
        let found = [(0, 9), (10, 9), (20, 9), (30, 4)].map(|reading| {
            world.report(&[reading]);
            let raised = world.harness.as_protocol(THINGS_ADDRESS, |frame| is_trigger_raised(frame, id, thing, thing));
            (world.deliver().len(), raised.unwrap())
        });
        assert_eq!(found, expected, "{kind:?}, {duration}");
    }
}

#[test]
fn silence_fires_only_for_a_deadline_before_its_end_time() {
    for (end, firings) in [(60, 0), (61, 1)] {
        let mut world = World::new();
        world.create(Trigger { duration: 60, endTime: START + end, ..world.on_thing(TriggerKind::Silence) });
        assert_eq!(world.wait(60).len(), firings);
    }
}

#[test]
fn silence_keeps_monitoring_a_thing_that_was_the_first_subject() {
    let mut world = World::new();
    world.create(Trigger { duration: 60, ..world.on_temperature(TriggerKind::Silence) });
    let subjects = [world.thing, B256::repeat_byte(7)];
    world.publish(subjects.map(|subject| world.temperatures(world.thing, subject, &[(1, 4)])).to_vec());
    assert_eq!(kinds(&world.wait(60)), [Triggered; 2]);
}
