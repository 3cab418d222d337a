//! Tests of late readings. `trigger_model::orders` adds random orders.
use super::*;
use FiringKind::{Backlog, Cleared, Triggered};
use pervade_precompiles::things::{evaluation_gas, is_trigger_raised};

#[test]
fn late_reading_beyond_the_limit_fires_once_per_batch_and_changes_no_state() {
    for (kind, records_every_reading) in
        [(TriggerKind::Threshold, false), (TriggerKind::Threshold, true), (TriggerKind::Sustained, true)]
    {
        let mut world = World::new();
        let thing = world.thing;
        let mapping = if records_every_reading { world.mapping } else { B256::ZERO };
        let id = world.create(Trigger { mappingId: mapping, minReadings: 1, ..world.on_temperature(kind) });
        let mut batch = |readings: &[(u64, i64)]| {
            world.report(readings);
            let raised = world.harness.as_protocol(THINGS_ADDRESS, |frame| is_trigger_raised(frame, id, thing, thing));
            let firings = Vec::from_iter(world.deliver().into_iter().filter(|it| it.kind != Backlog));
            (Vec::from_iter(degrees(&firings).into_iter().zip(firings.iter().map(|it| it.late))), raised.unwrap())
        };
        assert_eq!(batch(&[(10, 4), (30, 4)]), (vec![], false));
        assert_eq!(batch(&[(11, 4), (12, 8)]), (vec![], false), "neither is beyond the limit");
        assert_eq!(batch(&[(13, 12), (14, 4), (15, 13)]), (vec![(12, true)], false));
        assert_eq!(batch(&[(16, 14), (31, 15)]), (vec![(14, true), (15, false)], true));
        assert_eq!(batch(&[(17, 4), (32, 16)]), (vec![], true), "a late normal reading does not arm the trigger");
    }
}

#[test]
fn each_device_and_subject_of_a_batch_has_its_own_late_firing() {
    let mut world = World::new();
    let (fleet, [a, b]) = world.fleet();
    let probe = B256::repeat_byte(7);
    world.create(Trigger { thing: fleet, ..world.on_temperature(TriggerKind::Threshold) });
    let sources = [(a, a), (b, b), (a, probe)];
    for readings in [&[(9, 4)][..], &[(1, 12), (2, 13)]] {
        world.publish(sources.repeat(2).iter().map(|(thing, of)| world.temperatures(*thing, *of, readings)).collect());
    }
    assert_eq!(Vec::from_iter(world.deliver().iter().map(|it| (it.thing, it.subject))), sources);
}

#[test]
fn sustained_run_that_has_a_late_reading_fires_late() {
    let mut world = World::new();
    world.create(Trigger { minReadings: 3, ..world.on_temperature(TriggerKind::Sustained) });
    world.report(&[(1, 9), (2, 9), (5, 4)]);
    assert_eq!(world.deliver(), []);
    world.report(&[(3, 10), (4, 4)]);
    assert_eq!(Vec::from_iter(world.deliver().iter().map(|it| (it.timeMs, it.late))), [(ms(3), true)]);
}

/// Returns a world whose mapping accepts times up to ten minutes in the future.
fn with_tolerant_clock() -> World {
    let mut world = World::new();
    let tolerant = r#""unix-ms", "tolerance": {"past": 200000, "future": 600}"#;
    world.mapping = world.define_mapping(&PROGRAM.replace(r#""unix-ms""#, tolerant));
    world
}

#[test]
fn reading_from_the_future_makes_no_other_one_late_or_punctual() {
    for kind in [TriggerKind::Threshold, TriggerKind::Sustained] {
        let mut world = with_tolerant_clock();
        world.create(Trigger { minReadings: 1, ..world.on_temperature(kind) });
        // The second of these is five minutes ahead of the block.
        for reading in [(20, 4), (START - EPOCH + 300, 4), (10, 12), (21, 13)] {
            world.report(&[reading]);
        }
        assert_eq!(Vec::from_iter(world.deliver().iter().map(|it| it.late)), [true, false], "{kind:?}");
    }
}

#[test]
fn threshold_knows_a_late_reading_after_its_fleet_has_stopped_keeping_latest_values() {
    let mut world = World::new();
    let (fleet, [device, _]) = world.fleet();
    world.create(Trigger { thing: fleet, ..world.on_temperature(TriggerKind::Threshold) });
    world.report_of(device, &[(20, 4)]);
    world.send(OWNER, &IThings::setOptionsCall { thing: fleet, options: pervade_contracts::OPTION_NO_LATEST });
    assert_eq!(kinds(&world.deliver()), [FiringKind::Reconfigured]);
    // The reading at 20 separates two excursions.
    world.report_of(device, &[(10, 12), (30, 13)]);
    assert_eq!(degrees(&world.deliver()), [12, 13]);
}

#[test]
fn threshold_writes_only_for_a_reading_that_changes_its_state() {
    let mut world = World::new();
    world.create(world.on_temperature(TriggerKind::Threshold));
    let [_, quiet, _, warm, back] = [(1, 4), (2, 4), (3, 12), (4, 12), (5, 4)].map(|reading| {
        world.report(&[reading]);
        evaluation_gas(&world.harness.logs)
    });
    assert!(quiet == warm && back > quiet, "{quiet}, {warm}, {back}");
}

#[test]
fn late_fix_fires_if_it_is_inside_or_interrupts_the_current_stay() {
    let mut world = World::new();
    let thing = world.thing;
    let area = vec![position(63.0, 10.0)];
    world.create(Trigger { area, radiusMeters: 50, ..world.on_thing(TriggerKind::Geofence) });
    for (second, north, expected) in [
        (10, 64.0, None),
        (3, 63.0, Some((Triggered, true))),
        (4, 64.0, None),
        (20, 63.0, Some((Triggered, false))),
        (30, 63.0, None),
        (19, 64.0, None),
        (21, 64.0, Some((Cleared, true))),
        (31, 63.0, None),
        // The tracker is parked, so its jump fires only with the next fix.
        (1_000, 64.0, None),
        (1_010, 64.0, Some((Cleared, false))),
        // Once the stay has ended, only a notice can say that it may have been two.
        (999, 64.0, Some((Backlog, true))),
        (1_000, 64.0, None),
        // After a return, the backlog of the trip cannot split a stay.
        (1_020, 64.5, None),
        (1_030, 63.0, Some((Triggered, false))),
        (1_029, 64.0, None),
        (1_000, 64.0, None),
        (999, 64.0, Some((Backlog, true))),
    ] {
        let calls = Vec::from_iter(world.move_to(thing, second, north, 10.0).iter().map(|it| (it.kind, it.late)));
        assert_eq!(calls, Vec::from_iter(expected), "the fix at {second}");
    }
}

/// Returns a world with a trigger on a container or on its fleet, and the container and the retailer.
fn colocation(is_on_fleet: bool, interval: u64) -> (World, [B256; 2]) {
    let mut world = World::new();
    let (fleet, [container, _]) = world.fleet();
    let retailer = world.thing;
    let thing = if is_on_fleet { fleet } else { container };
    let base = world.on_thing(TriggerKind::Colocated);
    world.create(Trigger { thing, otherThing: retailer, radiusMeters: 50, interval, ..base });
    (world, [container, retailer])
}

#[test]
fn backlog_near_the_partner_gives_one_notice_with_its_interval() {
    for (is_on_fleet, is_swapped) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut world, mut things) = colocation(is_on_fleet, 10);
        things.rotate_left(is_swapped.into());
        let [offline, parked] = things;
        (1..=20).for_each(|step| assert_eq!(world.move_to(parked, 10 * step, 10.0, 10.0), []));
        // Only the positions at 10 degrees are near any position of the partner.
        let backlog = [(30, 12.0), (60, 10.0), (40, 10.0), (50, 10.0), (70, 12.0)];
        world.publish(backlog.map(|(second, north)| world.fix(offline, second, north, 10.0)).to_vec());
        let calls = Vec::from_iter(world.deliver().iter().map(|it| (it.kind, it.thing, it.timeMs, it.value.as_u64())));
        if is_on_fleet && is_swapped {
            assert_eq!(
                calls,
                [(Backlog, offline, ms(30), ms(70))],
                "any position may split a meeting with some instance"
            );
            continue;
        }
        assert_eq!(calls, [(Backlog, offline, ms(40), ms(60))]);
        assert_eq!(world.move_to(offline, 80, 12.0, 10.0), [], "the partner has never been there");
    }
}

#[test]
fn position_that_lags_by_more_than_the_tolerance_for_clocks_gives_a_notice_despite_a_long_interval() {
    for (lag, expected) in [(30, &[][..]), (31, &[Backlog])] {
        let (mut world, [container, forklift]) = colocation(true, 3_600);
        for (second, north) in [(0, 10.0), (10, 11.0), (100, 11.0)] {
            world.move_to(forklift, second, north, 10.0);
        }
        assert_eq!(kinds(&world.move_to(container, 100 - lag, 10.0, 10.0)), expected);
    }
}

#[test]
fn late_position_that_matches_the_partners_newest_one_fires_late() {
    for (is_on_fleet, is_swapped) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut world, mut things) = colocation(is_on_fleet, 100);
        things.rotate_left(is_swapped.into());
        let [offline, parked] = things;
        world.move_to(parked, 0, 10.0, 10.0);
        world.move_to(offline, 50, 11.0, 10.0);
        world.publish([20, 21].map(|second| world.fix(offline, second, 10.0, 10.0)).to_vec());
        let calls = Vec::from_iter(world.deliver().iter().map(|it| (it.kind, it.timeMs, it.late)));
        assert_eq!(calls, [(Triggered, ms(20), true), (Backlog, ms(20), true)]);
        let live = world.move_to(offline, 51, 10.0, 10.0);
        assert_eq!((kinds(&live), live[0].late), (vec![Triggered], false), "the late meeting has changed no state");
    }
}

#[test]
fn trigger_that_ends_without_funds_keeps_its_firings_and_notices() {
    let (mut world, [container, retailer]) = colocation(false, 10);
    world.move_to(retailer, 100, 10.0, 10.0);
    for second in [10, 20, 100] {
        world.publish(vec![world.fix(container, second, 10.0, 10.0)]);
    }
    world.send(OWNER, &IThings::deleteTriggerCall { triggerId: U256::ONE });
    world.leave_funds(0);
    assert_eq!(kinds(&world.deliver()), [FiringKind::Suspended]);
    world.fund(CONTRACT, FUNDS);
    assert_eq!(
        kinds(&world.wait(0)),
        [FiringKind::Backlog, FiringKind::Backlog, FiringKind::Triggered, FiringKind::Ended]
    );
}

/// Sends one warm reading per minute to a `Sustained` trigger of three minutes, each dated this many seconds after its
/// block. Returns the index of the reading that fires.
fn minute_of_the_alarm(interval: u64, leads: [u64; 5]) -> Option<usize> {
    let mut world = with_tolerant_clock();
    world.create(Trigger { duration: 180, interval, ..world.on_temperature(TriggerKind::Sustained) });
    leads.into_iter().position(|lead| {
        world.harness.start_block(60);
        world.report(&[(world.harness.block().1 - EPOCH + lead, 12)]);
        !world.deliver().is_empty()
    })
}

#[test]
fn reading_from_the_future_neither_delays_nor_hastens_a_sustained_trigger() {
    for interval in [0, 90] {
        for leads in [[0; 5], [500, 0, 0, 0, 0], [0, 500, 0, 0, 0], [0, 0, 0, 500, 0], [500, 100, 0, 0, 0], [500; 5]] {
            assert_eq!(minute_of_the_alarm(interval, leads), Some(3), "{interval}, {leads:?}");
        }
    }
}

#[test]
fn batch_of_a_fast_clock_keeps_its_spacing() {
    for (last, firings) in [(479, 0), (480, 1)] {
        let mut world = with_tolerant_clock();
        world.create(Trigger { duration: 180, ..world.on_temperature(TriggerKind::Sustained) });
        world.report(&[300, 400, last].map(|lead| (START - EPOCH + lead, 12)));
        assert_eq!(world.deliver().len(), firings);
    }
}

#[test]
fn normal_backlog_within_an_excursion_gives_a_notice() {
    for (kind, records_every_reading) in
        [(TriggerKind::Threshold, false), (TriggerKind::Threshold, true), (TriggerKind::Sustained, true)]
    {
        for (live, backlog, has_notice) in [
            (&[(10, 12), (30, 13)][..], 4, true),
            (&[(10, 12), (30, 13), (31, 4), (32, 12)], 4, true),
            // The backlog is within the hysteresis, or before or after the only excursion.
            (&[(10, 12), (30, 13)], 8, false),
            (&[(10, 4), (30, 13)], 4, false),
            (&[(9, 12), (10, 13), (30, 4)], 4, false),
        ] {
            let mut world = World::new();
            let mapping = if records_every_reading { world.mapping } else { B256::ZERO };
            world.create(Trigger { mappingId: mapping, minReadings: 1, ..world.on_temperature(kind) });
            live.iter().for_each(|reading| world.report(&[*reading]));
            world.deliver();
            world.report(&[(15, backlog), (20, backlog)]);
            let calls = Vec::from_iter(world.deliver().iter().map(|it| (it.kind, it.timeMs, it.value.as_u64())));
            assert_eq!(calls, Vec::from_iter(has_notice.then_some((Backlog, ms(15), ms(20)))), "{kind:?}, {live:?}");
        }
    }
}

/// Sends positions to each sort of `Colocated` trigger, with the two things in either role, and checks the calls. A
/// position is the index of its thing, its second and its latitude.
#[track_caller]
fn assert_calls(interval: u64, route: &[(usize, u64, f64)], expected: &[FiringKind]) {
    for (is_on_fleet, is_swapped) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut world, mut things) = colocation(is_on_fleet, interval);
        things.rotate_left(is_swapped.into());
        let calls =
            route.iter().flat_map(|(index, second, north)| world.move_to(things[*index], *second, *north, 10.0));
        assert_eq!(kinds(&Vec::from_iter(calls)), expected, "fleet: {is_on_fleet}, swapped: {is_swapped}");
    }
}

#[test]
fn thing_that_was_away_while_the_other_was_silent_meets_it_again() {
    for (north, expected) in [(11.0, &[Triggered; 2][..]), (10.0, &[Triggered])] {
        let meeting = [(0, 0, 10.0), (1, 0, 10.0)];
        for trip in [
            &[(0, 100, north), (0, 200, 10.0), (1, 200, 10.0)][..],
            &[(0, 100, north), (1, 200, 10.0), (0, 200, 10.0)],
            &[(0, 50, 10.0), (0, 60, 10.0), (0, 100, north), (0, 150, 10.0), (0, 200, 10.0), (1, 200, 10.0)],
        ] {
            assert_calls(10, &[&meeting[..], trip].concat(), expected);
        }
    }
}

#[test]
fn things_that_travel_together_meet_once() {
    let route = [(0, 0, 10.0), (1, 1, 10.0), (0, 60, 10.1), (1, 61, 10.1), (1, 120, 10.2), (0, 121, 10.2)];
    assert_calls(10, &route, &[Triggered]);
}

#[test]
fn slightly_lagging_position_gives_a_notice_only_near_the_recent_ones_of_the_partner() {
    // Both have been all over the area. One then passes 10 degrees in steps of 111 m, just before the other reports.
    let earlier = [(0, 0, 9.0), (1, 0, 12.0), (0, 100, 13.0), (1, 100, 8.0), (0, 200, 9.999), (1, 200, 10.02)];
    let pass = [(0, 295, 10.0), (0, 300, 10.001), (0, 305, 10.002)];
    for (north, expected) in [(10.0, &[Backlog][..]), (10.021, &[])] {
        assert_calls(3_600, &[&earlier[..], &pass, &[(1, 296, north)]].concat(), expected);
    }
}

#[test]
fn late_position_that_splits_a_meeting_gives_a_notice_even_after_its_end() {
    let meeting = [(0, 0, 10.0), (1, 0, 10.0), (0, 100, 10.0)];
    for end in [&[][..], &[(0, 110, 11.0)]] {
        assert_calls(3_600, &[&meeting[..], end, &[(0, 50, 11.0)]].concat(), &[Triggered, Backlog]);
    }
}

#[test]
fn backlog_from_after_the_last_meeting_gives_no_notice() {
    for (second, expected) in [(10, &[Backlog][..]), (11, &[])] {
        let (mut world, [container, retailer]) = colocation(true, 3_600);
        world.move_to(retailer, 0, 10.0, 10.0);
        for (second, north) in [(0, 10.0), (10, 11.0), (100, 12.0)] {
            world.move_to(container, second, north, 10.0);
        }
        assert_eq!(kinds(&world.move_to(container, second, 11.0, 10.0)), expected);
    }
}

#[test]
fn slight_lag_gives_a_notice_during_a_meeting_only_if_it_may_hide_a_parting() {
    // One thing goes 44 m north and returns. If the other was 44 m south meanwhile, the two were apart.
    for (north, south, expected) in
        [(10.0004, 9.9996, &[Triggered, Backlog][..]), (10.0004, 10.0, &[Triggered]), (10.0001, 9.9999, &[Triggered])]
    {
        assert_calls(60, &[(0, 0, 10.0), (1, 0, 10.0), (0, 10, north), (0, 20, 10.0), (1, 11, south)], expected);
    }
}

#[test]
fn things_that_travel_together_give_no_notice_if_one_lags() {
    let route = [(0, 0, 10.0), (1, 1, 10.0), (1, 61, 10.1), (0, 60, 10.1), (0, 121, 10.2), (1, 120, 10.2)];
    assert_calls(10, &route, &[Triggered]);
}

#[test]
fn late_reading_that_interrupts_a_sustained_run_gives_a_notice() {
    // A value of 8 is within the hysteresis.
    for (late, expected) in [((6, 4), &[Backlog][..]), ((6, 8), &[Backlog]), ((8, 4), &[])] {
        let mut world = World::new();
        world.create(Trigger { minReadings: 2, ..world.on_temperature(TriggerKind::Sustained) });
        world.report(&[(4, 12), (7, 12), (9, 4)]);
        assert_eq!(kinds(&world.deliver()), [Triggered]);
        world.report(&[late]);
        assert_eq!(kinds(&world.deliver()), expected, "{late:?}");
    }
}

#[test]
fn normal_backlog_gives_a_notice_for_a_short_run_only_while_that_can_still_fire() {
    for (live, second, expected) in [
        (&[(4, 12), (7, 12)][..], 6, &[Backlog][..]),
        // The reading precedes the run, or the run has ended without a firing.
        (&[(4, 12), (7, 12)], 3, &[]),
        (&[(4, 12), (7, 12), (9, 4)], 6, &[]),
    ] {
        let mut world = World::new();
        world.create(Trigger { minReadings: 3, ..world.on_temperature(TriggerKind::Sustained) });
        world.report(live);
        world.report(&[(second, 4)]);
        assert_eq!(kinds(&world.deliver()), expected, "{live:?}, {second}");
    }
}

#[test]
fn silence_after_a_fast_clock_counts_from_the_start_time() {
    let mut world = with_tolerant_clock();
    world.create(Trigger { duration: 60, startTime: START + 20, ..world.on_temperature(TriggerKind::Silence) });
    world.report(&[(START - EPOCH + 25, 4)]);
    assert_eq!(world.wait(79), []);
    assert_eq!(Vec::from_iter(world.wait(1).iter().map(|it| it.timeMs)), [(START + 80) * 1_000]);
}

/// Returns the kinds of the calls for fixes at these seconds, inside or outside a circle.
fn fence_calls(fixes: &[(u64, bool)]) -> Vec<FiringKind> {
    let mut world = with_tolerant_clock();
    let thing = world.thing;
    world.create(Trigger {
        area: vec![position(52.0, 13.0)],
        radiusMeters: 200,
        ..world.on_thing(TriggerKind::Geofence)
    });
    let send =
        |&(second, is_inside): &(u64, bool)| world.move_to(thing, second, if is_inside { 52.0 } else { 52.1 }, 13.0);
    kinds(&Vec::from_iter(fixes.iter().flat_map(send)))
}

#[test]
fn entry_from_the_future_hides_no_late_exit() {
    let calls = fence_calls(&[(0, false), (START - EPOCH + 300, true), (120, true), (60, false)]);
    assert_eq!(calls, [FiringKind::Triggered, FiringKind::Cleared]);
}

#[test]
fn stray_fix_from_the_future_is_not_confirmed_by_its_duplicate() {
    let now = START - EPOCH;
    let calls =
        fence_calls(&[(now - 120, false), (now - 60, false), (now + 300, true), (now + 300, true), (now, false)]);
    assert_eq!(calls, [FiringKind::Backlog]);
}

#[test]
fn reading_from_the_future_makes_no_other_one_late_when_its_time_comes() {
    let mut world = with_tolerant_clock();
    let now = START - EPOCH;
    world.create(world.on_temperature(TriggerKind::Threshold));
    world.report(&[(now + 50, 4)]);
    assert_eq!(world.wait(25), []);
    world.report(&[(now + 25, 12)]);
    world.report(&[(now + 26, 12)]);
    assert_eq!(Vec::from_iter(world.deliver().iter().map(|it| it.late)), [false]);
}

#[test]
fn retired_device_of_a_fleet_does_not_fall_silent() {
    let mut world = World::new();
    let (fleet, [retired, other]) = world.fleet();
    world.create(Trigger { thing: fleet, duration: 20, ..world.on_temperature(TriggerKind::Silence) });
    world.report_of(retired, &[(0, 4)]);
    world.report_of(other, &[(0, 4)]);
    world.send(OWNER, &IThings::retireCall { thing: retired });
    let calls = world.wait(20);
    let silent = calls.iter().filter(|it| it.kind == FiringKind::Triggered);
    assert_eq!(Vec::from_iter(silent.map(|it| it.thing)), [other]);
    assert!(world.is_idle());
}
