//! Tests of inaccurate and stray fixes.
use super::*;
use FiringKind::{Backlog, Cleared, Triggered};
use pervade_contracts::Rules;

const RULES: &Rules = Rules::LATEST;
/// The degrees of latitude per meter at 52.52 degrees north.
const METER: f64 = 1.0 / 111_276.0;

/// Returns a world whose mapping reads accuracies in place of temperatures.
fn with_accuracies() -> World {
    const ACCURACY: &str = "urn:pervade:position/accuracy";
    let mut world = World::new();
    world.model = define_model(&mut world.harness, ACCURACY, 0);
    world.mapping = world.define_mapping(&PROGRAM.replace(TEMPERATURE, ACCURACY));
    world
}

/// Returns a world with a circle of 200 m or a square of 400 m around 52.52, 13.405, and a hysteresis of 100 m.
fn fenced(is_polygon: bool) -> World {
    let mut world = with_accuracies();
    let corners = [(-200.0, -0.003), (-200.0, 0.003), (200.0, 0.003), (200.0, -0.003)];
    let area = if is_polygon { corners.to_vec() } else { vec![(0.0, 0.0)] };
    let area = area.iter().map(|(north, east)| position(52.52 + north * METER, 13.405 + east)).collect();
    let base = world.on_thing(TriggerKind::Geofence);
    world.create(Trigger { area, radiusMeters: 200, hysteresis: U256::from(100), ..base });
    world
}

/// Sends fixes at this pace, given their meters north of the center. Returns the kind and index of each firing.
fn drive(world: &mut World, seconds: u64, meters: &[f64]) -> Vec<(FiringKind, u64)> {
    let fix =
        |(index, meters): (u64, &f64)| world.move_to(world.thing, index * seconds, 52.52 + meters * METER, 13.405);
    let calls = Vec::from_iter((0..).zip(meters).flat_map(fix));
    calls.iter().map(|it| (it.kind, (it.timeMs - ms(0)) / 1_000 / seconds)).collect()
}

/// Sends a fix with its accuracy in meters.
fn locate(world: &mut World, thing: B256, second: u64, north: f64, accuracy: u32) -> Vec<FiringKind> {
    let place = format!(r#"["{thing}",{:.7},13.405,{}]"#, 52.52 + north * METER, ms(second));
    let payload = format!(r#"{{"p":[{place}],"t":[["{thing}",{accuracy},{}]]}}"#, ms(second));
    world.publish(vec![world.message(thing, payload)]);
    kinds(&world.deliver())
}

/// From owntracks/ios#76: a parked tracker falls back to a cell tower, 2.2 km away.
#[test]
fn fix_that_may_be_on_either_side_of_the_fence_gives_only_a_notice() {
    for is_polygon in [false, true] {
        for (accuracy, expected) in [(3_000, &[Triggered, Backlog][..]), (8, &[Triggered, Cleared, Triggered])] {
            let mut world = fenced(is_polygon);
            let thing = world.thing;
            let fixes = [(0, 0.0, 8), (600, 2_225.0, accuracy), (1_200, 0.0, 8)];
            let calls = fixes.map(|(second, north, accuracy)| locate(&mut world, thing, second, north, accuracy));
            assert_eq!(calls.concat(), expected);
        }
    }
}

#[test]
fn accuracy_counts_only_beyond_the_noise_of_a_satellite_fix() {
    let noise = RULES.limits.position_noise_meters;
    for is_polygon in [false, true] {
        // The fix is half a meter or 100.5 meters inside.
        for (north, accuracy, kind) in
            [(199.5, 0, Triggered), (199.5, 1, Backlog), (99.5, 100, Triggered), (99.5, 101, Backlog)]
        {
            let mut world = fenced(is_polygon);
            let thing = world.thing;
            assert_eq!(locate(&mut world, thing, 0, north, noise + accuracy), [kind], "{north}, {accuracy}");
        }
    }
}

#[test]
fn fix_that_is_less_accurate_than_the_radius_gives_a_notice_instead_of_a_meeting() {
    for (excess, kind) in [(30, Triggered), (31, Backlog)] {
        let mut world = with_accuracies();
        let container = world.thing;
        let retailer = world.second_thing();
        let base = world.on_thing(TriggerKind::Colocated);
        world.create(Trigger { otherThing: retailer, radiusMeters: 30, interval: 60, ..base });
        locate(&mut world, retailer, 0, 0.0, 8);
        assert_eq!(locate(&mut world, container, 1, 0.0, RULES.limits.position_noise_meters + excess), [kind]);
    }
}

#[test]
fn inaccurate_fix_that_is_clearly_outside_gives_no_notice() {
    for (north, expected) in [(3_100.0, &[Backlog][..]), (3_200.0, &[])] {
        let mut world = fenced(false);
        let thing = world.thing;
        assert_eq!(locate(&mut world, thing, 0, north, 3_000), expected);
    }
}

#[test]
fn stray_fix_of_a_parked_tracker_gives_only_a_notice() {
    for (route, expected) in [
        (&[0.0, 9.0, 2_000.0, 5.0, 2_000.0, 0.0][..], &[(Triggered, 0), (Backlog, 2), (Backlog, 4)][..]),
        (&[900.0, 905.0, 0.0, 900.0], &[(Backlog, 2)]),
        // The tracker stays where it has jumped to, or moves on.
        (&[900.0, 905.0, 0.0, 0.0], &[(Triggered, 2)]),
        (&[900.0, 905.0, 0.0, -900.0], &[(Triggered, 2), (Cleared, 3)]),
        // It is parked only if two fixes are within 50 m, and jumps only by more than that.
        (&[900.0, 949.9, 0.0, 949.9], &[(Backlog, 2)]),
        (&[900.0, 950.1, 0.0, 950.1], &[(Triggered, 2), (Cleared, 3)]),
        (&[240.0, 240.0, 190.1], &[(Triggered, 2)]),
    ] {
        let mut world = fenced(false);
        assert_eq!(drive(&mut world, 600, route), expected, "{route:?}");
        assert_eq!(world.wait(1_200), [], "{route:?}");
        assert!(world.is_idle());
    }
}

#[test]
fn repeated_message_does_not_confirm_a_jump() {
    let mut world = fenced(false);
    assert_eq!(drive(&mut world, 600, &[900.0, 900.0, 0.0]), []);
    assert_eq!(world.move_to(world.thing, 1_200, 52.52, 13.405), []);
}

#[test]
fn jump_fires_when_twice_the_pause_before_it_has_passed_without_a_fix() {
    let [shortest, longest] = [RULES.limits.stray_wait_seconds_min, RULES.limits.stray_wait_seconds_max];
    for (pace, wait) in [(1, shortest), (600, 1_200), (longest / 2, longest)] {
        let mut world = fenced(false);
        assert_eq!(drive(&mut world, pace, &[900.0, 900.0, 0.0]), []);
        assert_eq!(world.wait(wait - 1), []);
        let calls = Vec::from_iter(world.wait(1).iter().map(|it| (it.kind, it.thing, it.value, it.timeMs, it.late)));
        assert_eq!(calls, [(Triggered, world.thing, position(52.52, 13.405), ms(2 * pace), false)]);
    }
    let slow = drive(&mut fenced(false), longest / 2 + 1, &[900.0, 900.0, 0.0]);
    assert_eq!(slow, [(Triggered, 2)], "a slow reporter does not wait");
}
