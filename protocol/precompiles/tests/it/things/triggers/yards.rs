//! Tests of `Colocated` triggers on a fleet of parked containers.
use super::*;
use FiringKind::{Reconfigured, Resumed, Skipped, Suspended, Triggered};
use pervade_contracts::Rules;
use pervade_precompiles::things::evaluation_gas;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::collections::BTreeSet;

/// The age in seconds beyond which a position never matches.
const AGE: u64 = 3_600;

/// A fleet of containers that have reported once, and a forklift.
struct Yard {
    world: World,
    containers: Vec<B256>,
}

impl Yard {
    fn new(places: &[(f64, f64)]) -> Self {
        Self::on(World::new(), places)
    }

    fn on(mut world: World, places: &[(f64, f64)]) -> Self {
        let (fleet, _) = world.fleet();
        let base = world.on_thing(TriggerKind::Colocated);
        world.create(Trigger { thing: fleet, otherThing: world.thing, radiusMeters: 50, interval: AGE, ..base });
        let containers = Vec::from_iter((0..places.len()).map(|number| world.enroll(fleet, &format!("c{number}"))));
        for (container, (north, east)) in containers.iter().zip(places) {
            assert_eq!(world.move_to(*container, 0, *north, *east), []);
        }
        Self { world, containers }
    }

    /// Moves the forklift, and returns the gas of the evaluation.
    fn drive(&mut self, second: u64, north: f64, east: f64) -> u64 {
        self.world.publish(vec![self.world.fix(self.world.thing, second, north, east)]);
        evaluation_gas(&self.world.harness.logs)
    }

    fn calls(&mut self) -> Vec<Firing> {
        let mut calls = Vec::new();
        while !self.world.is_idle() {
            calls.extend(self.world.wait(0));
        }
        calls
    }

    /// Returns the indexes of the containers that have fired.
    fn met(&mut self) -> BTreeSet<usize> {
        let calls = self.calls();
        assert!(calls.iter().all(|it| it.kind == Triggered && it.thing == self.world.thing), "{calls:?}");
        calls.iter().map(|call| self.containers.iter().position(|it| *it == call.subject).unwrap()).collect()
    }
}

#[test]
fn container_that_never_reports_again_fires_in_the_forklifts_block_once_per_visit() {
    let mut yard = Yard::new(&[(10.0, 10.0), (11.0, 10.0)]);
    for (second, north, met) in [(1, 10.0, Some(0)), (2, 10.0, None), (3, 11.0, Some(1)), (4, 10.0, Some(0))] {
        let calls = yard.world.move_to(yard.world.thing, second, north, 10.0);
        let calls = Vec::from_iter(calls.iter().map(|it| (it.subject, it.value, it.timeMs)));
        assert_eq!(
            calls,
            Vec::from_iter(met.map(|it: usize| (yard.containers[it], position(north, 10.0), ms(second))))
        );
        assert!(yard.world.is_idle(), "no timer is left");
    }
}

#[test]
fn position_older_than_the_interval_never_matches_and_leaves_the_grid() {
    let mut yard = Yard::new(&[(10.0, 10.0), (11.0, 10.0)]);
    yard.drive(AGE, 10.0, 10.0);
    assert_eq!(yard.met(), [0].into());
    let [first, _, third] = [1, 2, 3].map(|seconds| yard.drive(AGE + seconds, 11.0, 10.0));
    assert_eq!(yard.met(), [].into());
    assert!(third < first, "{first}, {third}");
    yard.drive(AGE + 4, 10.0, 10.0);
    assert_eq!(kinds(&yard.world.move_to(yard.containers[0], AGE + 5, 10.0, 10.0)), [Triggered], "a second visit");
}

/// The expected distances come from GeographicLib.
#[test]
fn search_finds_exactly_the_containers_within_the_radius_anywhere_on_earth() {
    use geographiclib_rs::{DirectGeodesic, Geodesic, InverseGeodesic};
    let earth = Geodesic::wgs84();
    for (seed, (north, east)) in (0..).zip([(52.5, 13.4), (0.0, 0.0), (-16.8, 180.0), (90.0, 0.0)]) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut place = || -> (f64, f64) {
            let (north, east): (f64, f64) =
                earth.direct(north, east, random.random_range(0.0..360.0), random.random_range(0.0..120.0));
            ((north * 1e7).round() / 1e7, (east * 1e7).round() / 1e7)
        };
        let mut places = [(); 24].map(|()| place());
        let mut yard = Yard::new(&places);
        let mut together = BTreeSet::new();
        for second in 1..=24 {
            let forklift = place();
            let is_near = |(north, east): (f64, f64)| {
                let meters: f64 = earth.inverse(north, east, forklift.0, forklift.1);
                assert!((meters - 50.0).abs() > 0.002, "seed {seed}: rounding would decide");
                meters < 50.0
            };
            let near = BTreeSet::from_iter((0..places.len()).filter(|index| is_near(places[*index])));
            yard.drive(second, forklift.0, forklift.1);
            assert_eq!(yard.met(), &near - &together, "seed {seed}, second {second}");
            together = near;

            // One container moves, which reorders the lists.
            let moved = second as usize - 1;
            places[moved] = place();
            let was_together = together.remove(&moved);
            together.extend(is_near(places[moved]).then_some(moved));
            let calls = yard.world.move_to(yard.containers[moved], second, places[moved].0, places[moved].1);
            assert_eq!(calls.len(), usize::from(together.contains(&moved) && !was_together), "seed {seed}");
        }
    }
}

#[test]
fn search_leaves_out_denied_and_retired_instances() {
    let mut yard = Yard::new(&[(10.0, 10.0); 3]);
    yard.world.grant(yard.containers[0], CONTRACT, 0);
    yard.world.send(OWNER, &IThings::retireCall { thing: yard.containers[1] });
    assert_eq!(kinds(&yard.calls()), [Reconfigured; 2]);
    yard.drive(1, 10.0, 10.0);
    assert_eq!(yard.met(), [2].into());
}

#[test]
fn only_containers_nearby_add_to_the_gas_of_a_position() {
    let [alone, distant, nearby] = [(0, 11.0), (20, 11.0), (20, 10.0)].map(|(count, north)| {
        let mut yard = Yard::new(&[vec![(10.0, 10.0)], vec![(north, 10.0); count]].concat());
        yard.drive(1, 10.0, 10.0);
        yard.drive(2, 10.0, 10.0)
    });
    let each = (nearby - alone) / 20;
    println!("{alone} gas, and {each} for each container nearby");
    assert!(alone == distant && each < 7_000, "{alone}, {distant}, {nearby}");
}

#[test]
fn long_search_stops_with_a_notice_when_the_balance_or_the_budget_is_used_up() {
    // Later versions continue on credit.
    let mut yard = Yard::on(World::version_3(), &[(10.0, 10.0); 20]);
    yard.world.leave_funds(2 * Rules::LATEST.limits.evaluation_balance_gas * BASE_FEE);
    yard.drive(1, 10.0, 10.0);
    assert!(yard.world.balance(CONTRACT).0 > 0, "no step costs more than the balance must cover");
    yard.world.fund(CONTRACT, FUNDS);
    yard.world.resume(U256::ONE);
    let notices = Vec::from_iter(yard.calls().iter().filter(|it| it.number == 0).map(|it| (it.kind, it.value)));
    assert_eq!(notices, [(Suspended, int(1)), (Resumed, int(1))]);

    // Each meeting costs more than 40,000 gas.
    let mut yard = Yard::new(&vec![(10.0, 10.0); 1_600]);
    yard.drive(1, 10.0, 10.0);
    let calls = events::<IThings::Triggered>(&yard.world.run_until_idle());
    assert_eq!(calls.last().map(|it| (it.firing.kind, it.firing.value)), Some((Skipped, int(1))));
}
