//! Sends the same messages to public and private devices, and compares what their triggers deliver.
//!
//! Each private device has the name of its public twin as its tag.
use super::*;
use TriggerKind::{Colocated, Encountered, Geofence, Published, Silence, Sustained, Threshold};
use pervade_readings::Readings;
use pervade_semantics::EventTime;
use queries::{Decoder, Evaluator, PrivateMessage};
use rand::{Rng, SeedableRng, rngs::StdRng};

fn config(fleet: &Fleet, kind: TriggerKind) -> Trigger {
    let base =
        Trigger { endTime: EPOCH + 40_000, interval: 20, duration: 6, minReadings: 2, ..fleet.on_temperature(kind) };
    match kind {
        Geofence => Trigger { area: vec![position(50.0, 10.0)], radiusMeters: 200, ..fleet.on_thing(kind) },
        Colocated => Trigger { radiusMeters: 200, interval: 50, ..fleet.on_thing(kind) },
        Encountered => Trigger { interval: 200, ..base },
        Silence => Trigger { endTime: 0, interval: 0, ..base },
        _ => base,
    }
}

/// Returns the calls of a public and of a private trigger, on one device or on a fleet of two.
fn run(kind: TriggerKind, is_on_fleet: bool, seed: u64) -> [Vec<Firing>; 2] {
    let mut fleet = Fleet::new();
    let mut random = StdRng::seed_from_u64(seed);
    let (group, [first, second]) = fleet.world.fleet();
    let mapping = fleet.mapping;
    let model = fleet.model;
    let base = config(&fleet, kind);
    let is_pair = matches!(kind, Colocated | Encountered);
    let third = fleet.thing;
    let other = if is_pair { third } else { B256::ZERO };
    let public =
        fleet.create(Trigger { thing: if is_on_fleet { group } else { first }, otherThing: other, ..base.clone() });
    let depot = fleet.send(OWNER, &registration(2, true));
    fleet.grant(depot, CONTRACT, 0b1000);
    let reporting = Reporting { device: if is_on_fleet { B256::ZERO } else { first }, otherDevice: other, reporter: 0 };
    let id = fleet.open(Trigger { thing: fleet.stream, otherThing: depot, ..base }, reporting);
    let mut evaluator = fleet.query(|frame, _| Evaluator::new(frame, id, START));
    let decoder = fleet.query(|frame, _| Decoder::load(frame, mapping));

    let mut expected = Vec::new();
    let mut reported = Vec::new();
    for step in 0..60_u64 {
        let device = [first, second, third][random.random_range(0..3_usize)];
        let now = fleet.now() + 1;
        fleet.harness.start_block(1);
        // A quarter of the readings are late, and some are about another subject.
        let time = ms(100 + step * 10 - if random.random_ratio(1, 4) { 95 } else { 0 });
        let is_sighting = kind == Encountered || random.random_ratio(1, 8);
        let subject = if !is_sighting {
            device
        } else if device == third {
            first
        } else {
            third
        };
        let degrees = random.random_range(5..13);
        let latitude = random.random_range(50..52);
        let payload = format!(r#"{{"t":[["{subject}",{degrees},{time}]],"p":[["{device}",{latitude},10,{time}]]}}"#);
        let message = fleet.message(device, payload);
        let decoded = decoder.decode(device, EventTime::message(message.observedAtMs), &message.payload).unwrap();
        let readings =
            &Readings { observations: decoded.observations, time_ms: message.observedAtMs, ..Default::default() };
        fleet.publish(vec![message]);
        expected.extend(fleet.deliver());
        if device == first || device == other || (is_on_fleet && device == second) {
            let message = PrivateMessage { device, mapping, model, block_time: now, readings };
            reported.extend(fleet.query(|frame, _| evaluator.message(frame, message)));
            reported.extend(evaluator.end_batch());
        }
        reported.extend(fleet.query(|frame, _| evaluator.expire(frame, now + 1)).into_iter().map(|it| it.1));
    }
    fleet.send(CONTRACT, &IThings::deleteTriggerCall { triggerId: public });
    let mut delivered = Vec::new();
    for (firings, from) in reported.chunks(8).zip(0..) {
        fleet.send(OWNER, &abi::reportFiringsCall { triggerId: id, from, to: from + 1, firings: firings.to_vec() });
        delivered.extend(fleet.wait(1));
    }
    [expected, delivered]
}

#[test]
fn every_kind_fires_alike_for_public_and_private_devices_and_fleets_but_hides_the_reading() {
    for (kind, seed) in
        [Published, Threshold, Sustained, Geofence, Silence, Colocated, Encountered].into_iter().zip(0..)
    {
        for is_on_fleet in [false, true] {
            let [mut public, private] = run(kind, is_on_fleet, seed);
            assert!(!public.is_empty(), "{kind:?} never fires");
            for firing in &mut public {
                if firing.number != 0 {
                    firing.value = I256::ZERO;
                    firing.exponent = 0;
                }
                if firing.subject != firing.thing && !matches!(kind, Colocated | Encountered) {
                    firing.subject = B256::ZERO;
                }
            }
            assert_eq!(private, public, "{kind:?}, fleet: {is_on_fleet}");
        }
    }
}

#[test]
fn device_that_never_reports_again_fires_with_the_other_things_position() {
    let mut fleet = Fleet::new();
    let mapping = fleet.mapping;
    let model = fleet.model;
    let forklift = fleet.thing;
    let trigger = Trigger {
        thing: fleet.stream,
        otherThing: forklift,
        radiusMeters: 50,
        interval: 4,
        ..fleet.on_thing(Colocated)
    };
    let id = fleet.open(trigger, Reporting::default());
    let mut evaluator = fleet.query(|frame, _| Evaluator::new(frame, id, START));
    let decoder = fleet.query(|frame, _| Decoder::load(frame, mapping));
    // The truck's position is too old when the forklift reaches it.
    let moves = [(TRUCK, 1, 10, None), (VAN, 2, 11, None), (forklift, 5, 11, Some(VAN)), (forklift, 6, 10, None)];
    for (device, second, north, met) in moves {
        let payload = format!(r#"{{"t":[],"p":[["{device}",{north},10,{}]]}}"#, ms(second));
        let decoded = decoder.decode(device, EventTime::message(START * 1_000), payload.as_bytes()).unwrap();
        let readings = &Readings { observations: decoded.observations, ..Default::default() };
        let message = PrivateMessage { device, mapping, model, block_time: START + second, readings };
        let fired = fleet.query(|frame, _| evaluator.message(frame, message));
        let fired = Vec::from_iter(fired.iter().map(|it| (it.subject, it.timeMs, it.value)));
        assert_eq!(fired, Vec::from_iter(met.map(|tag| (tag, ms(second), I256::ZERO))));
    }
    assert_eq!(evaluator.next_timer(), None);
}

#[test]
fn silence_counts_from_the_resumption_and_ignores_the_messages_before_it() {
    let mut fleet = Fleet::new();
    let id = fleet.open(fleet.silence(), REPORTING);
    let stream = fleet.stream;
    fleet.grant(stream, CONTRACT, 0);
    fleet.send(OTHER, &abi::reportFiringsCall { triggerId: id, from: 0, to: 0, firings: Vec::new() });
    fleet.wait(500);
    fleet.grant(stream, CONTRACT, WATCH);
    fleet.resume(id);

    let mut evaluator = fleet.query(|frame, _| Evaluator::new(frame, id, START));
    assert_eq!([0, 1, 499, 500].map(|second| evaluator.was_suspended(START + second)), [false, true, true, false]);
    let fired = fleet.query(|frame, _| evaluator.expire(frame, START + 999));
    assert_eq!(Vec::from_iter(fired.iter().map(|(time, it)| (*time, it.kind))), [(START + 600, FiringKind::Triggered)]);
}

#[test]
fn a_remapped_record_fires_only_a_trigger_that_names_its_mapping() {
    for is_named in [false, true] {
        let mut fleet = Fleet::new();
        let device = fleet.thing;
        let mapping = fleet.mapping;
        let model = fleet.model;
        let named = if is_named { mapping } else { B256::ZERO };
        let trigger = Trigger { thing: fleet.stream, mappingId: named, ..fleet.on_thing(Published) };
        let id = fleet.open(trigger, Reporting { device, otherDevice: B256::ZERO, reporter: 0 });
        let mut evaluator = fleet.query(|frame, _| Evaluator::new(frame, id, START));
        let readings = &Readings { time_ms: ms(100), is_remapped: true, ..Default::default() };
        let message = PrivateMessage { device, mapping, model, block_time: fleet.now(), readings };
        assert_eq!(fleet.query(|frame, _| evaluator.message(frame, message)).len(), usize::from(is_named));
    }
}

#[test]
fn late_fix_causes_a_notice_if_the_evaluator_may_have_missed_a_stay() {
    // The tracker is inside at 50 degrees, and outside at 51.
    for (latitude, is_restarted) in [(50, false), (50, true), (51, false), (51, true)] {
        let mut fleet = Fleet::new();
        let mapping = fleet.mapping;
        let model = fleet.model;
        let trigger = Trigger { thing: fleet.stream, ..config(&fleet, Geofence) };
        let id = fleet.open(trigger, REPORTING);
        let mut evaluator = fleet.query(|frame, _| Evaluator::new(frame, id, START));
        let decoder = fleet.query(|frame, _| Decoder::load(frame, mapping));
        let block_time = fleet.now();

        for (second, north) in [(100, latitude), (50, 51)] {
            let payload = format!(r#"{{"t":[],"p":[["{TRUCK}",{north},10,{}]]}}"#, ms(second));
            let decoded = decoder.decode(TRUCK, EventTime::message(START * 1_000), payload.as_bytes()).unwrap();
            let readings = &Readings { observations: decoded.observations, ..Default::default() };
            let message = PrivateMessage { device: TRUCK, mapping, model, block_time, readings };
            fleet.query(|frame, _| evaluator.message(frame, message));
            if is_restarted {
                fleet.query(|frame, _| evaluator.assume_held(frame, TRUCK, TRUCK));
            }
        }
        assert_eq!(evaluator.end_batch().len(), usize::from(is_restarted), "{latitude}");
    }
}
