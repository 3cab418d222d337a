//! Compares the trigger precompile with a reference model in random histories.
//!
//! ```text
//!                   ┌─► split A ─► model = precompile
//! seed ─► history ──┤                          ║ the same firings
//!                   └─► split B ─► model = precompile
//! ```
//!
//! The model follows the specification. [`orders`] does not: it checks only the book's promise about late readings.
//!
//! A failure prints its seed. `make test-triggers SEED=N` runs that history alone.
mod chain;
mod fences;
mod generate;
mod geometry;
mod history;
mod model;
mod orders;
mod pairs;
mod private;

use chain::Chain;
use generate::{Generator, KINDS};
use history::{Ids, Operation, Outcome, Setup};
use parking_lot::Mutex;
use pervade_contracts::{
    IThings::{Firing, FiringKind, Trigger, TriggerKind as Kind},
    ProtocolVersion,
};
use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
};

/// The number of failed histories after which a run stops.
const FAILURES_MAX: usize = 10;
/// The number of consecutive seeds that the fast test checks.
const FAST_SEEDS: u64 = 100;

fn has_reading(firing: &Firing) -> bool {
    firing.number != 0 || firing.kind == FiringKind::Backlog
}

/// Removes the differences that the rules allow: the time of a notice, the order of subjects that fall silent in the
/// same block, and the order of the instances that one position meets.
fn normalized(mut outcome: Outcome, trigger: &Trigger) -> Outcome {
    outcome.calls.iter_mut().filter(|call| !has_reading(&call.firing)).for_each(|call| call.firing.timeMs = 0);
    let is_unordered = |firing: &Firing| {
        firing.kind == FiringKind::Triggered
            && (trigger.kind == Kind::Silence
                || (trigger.kind == Kind::Colocated && firing.thing == trigger.otherThing))
    };
    for run in
        outcome.calls.chunk_by_mut(|a, b| a.block == b.block && is_unordered(&a.firing) && is_unordered(&b.firing))
    {
        let numbers: Vec<_> = run.iter().map(|call| call.firing.number).collect();
        run.sort_by_key(|call| (call.firing.thing, call.firing.subject, call.firing.timeMs));
        run.iter_mut().zip(numbers).for_each(|(call, number)| call.firing.number = number);
    }
    outcome
}

fn assert_matches_model(name: &str, actual: &[Outcome], expected: &[Outcome], setup: &Setup, operations: &[Operation]) {
    for (index, trigger) in setup.triggers.iter().enumerate() {
        let [actual, expected] = [actual, expected].map(|outcomes| normalized(outcomes[index].clone(), trigger));
        if actual != expected {
            operations.iter().for_each(|operation| eprintln!("{operation:?}"));
            for (label, Outcome { calls, status, firings }) in [(name, actual), ("model", expected)] {
                eprintln!("{label}: {status:?}, {firings} firings");
                calls.iter().for_each(|call| eprintln!("  {call:?}"));
            }
            panic!("the {name} differs from the model for trigger {index}: {trigger:?}");
        }
    }
}

/// Asserts that two splits of a history differ only in the time of delivery, in late firings and in reported losses. Returns whether there
/// were firings to compare.
fn assert_split_is_irrelevant(trigger: &Trigger, has_future_reading: bool, outcomes: [&Outcome; 2]) -> bool {
    // These kinds date such a reading by its block, or let its block decide whether it makes later ones late.
    if has_future_reading
        && matches!(trigger.kind, Kind::Published | Kind::Sustained | Kind::Colocated | Kind::Encountered)
    {
        return false;
    }
    let counts_messages = trigger.kind == Kind::Published && trigger.property.is_zero();
    if counts_messages || matches!(trigger.kind, Kind::Silence | Kind::Every) {
        return false;
    }
    let [a, b] = outcomes.map(|outcome| {
        let live = outcome.calls.iter().map(|call| &call.firing);
        let live = live.filter(|it| it.number != 0 && (!it.late || trigger.kind == Kind::Published));
        let mut live = Vec::from_iter(live.map(|it| Firing { number: 0, ..it.clone() }));
        if trigger.kind == Kind::Colocated {
            live.sort_by_key(|it| (it.thing, it.subject));
        }
        live
    });
    let dropped = outcomes.map(|outcome| outcome.calls.iter().map(|call| call.firing.dropped as usize).sum::<usize>());
    // Late firings depend on the batches, and take up places in the queue and within `maxFirings`.
    let can_be_late = !matches!(trigger.kind, Kind::Published | Kind::AtTime);
    if can_be_late && (dropped != [0, 0] || trigger.maxFirings != 0) {
        return false;
    }
    if dropped == [0, 0] {
        assert_eq!(a, b, "{trigger:?}");
    } else if trigger.maxFirings == 0 {
        assert_eq!(a.len() + dropped[0], b.len() + dropped[1], "a loss was not reported: {trigger:?}");
    } else {
        // Dropped firings do not count toward the limit, so the two triggers may have ended at different readings.
        return false;
    }
    !a.is_empty()
}

/// Counts how often each behavior has occurred.
#[derive(Debug, Default)]
struct Coverage(BTreeMap<String, u64>);

impl Coverage {
    fn count(&mut self, behavior: String, has_occurred: bool) {
        *self.0.entry(behavior).or_default() += u64::from(has_occurred);
    }

    /// Records an outcome, and registers the behaviors that the trigger's kind should show in some history.
    fn record(&mut self, ids: &Ids, trigger: &Trigger, outcome: &Outcome) {
        use FiringKind::{Cleared, Dropped, Ended, Reconfigured, Resumed, Suspended, Triggered};
        let kind = trigger.kind;
        let mut count = |behavior: &str, applies: bool, test: &dyn Fn(&Firing) -> bool| {
            if applies {
                self.count(format!("{kind:?}: {behavior}"), outcome.calls.iter().any(|call| test(&call.firing)));
            }
        };
        let has_thing = !trigger.thing.is_zero();
        count("fires", true, &|firing| firing.kind == Triggered);
        count("fires for a fleet", has_thing, &|firing| trigger.thing == ids.fleet && firing.number != 0);
        count("fires for another subject", has_thing, &|firing| firing.number != 0 && firing.subject != firing.thing);
        let is_pair = matches!(kind, Kind::Colocated | Kind::Encountered);
        let takes_backlogs = is_pair || matches!(kind, Kind::Threshold | Kind::Sustained | Kind::Geofence);
        let marks_late = takes_backlogs || (kind == Kind::Published && !ids.is_version_3);
        count("fires late", marks_late, &|firing| firing.late && firing.kind == Triggered);
        count("clears late", kind == Kind::Geofence, &|firing| firing.late && firing.kind == Cleared);
        count("reports a backlog", is_pair || matches!(kind, Kind::Threshold | Kind::Sustained), &|firing| {
            firing.kind == FiringKind::Backlog
        });
        count("passes an instance", kind == Kind::Colocated, &|firing| {
            trigger.thing == ids.fleet && firing.number != 0 && firing.thing == trigger.otherThing
        });
        count("clears", matches!(kind, Kind::Silence | Kind::Geofence), &|firing| firing.kind == Cleared);
        count("clears a polygon", kind == Kind::Geofence, &|firing| firing.kind == Cleared && trigger.area.len() > 1);
        count("reports drops", matches!(kind, Kind::Every | Kind::Published), &|firing| {
            firing.number != 0 && firing.dropped != 0 || firing.kind == Dropped
        });
        count("overflows", matches!(kind, Kind::Threshold | Kind::Geofence), &|firing| firing.kind == Dropped);
        count("runs out of funds", has_thing && ids.is_version_3, &|firing| {
            firing.kind == Suspended && firing.value.as_i64() == 1
        });
        count("loses its grant", has_thing, &|firing| firing.kind == Suspended && firing.value.as_i64() == 2);
        count("misses messages", has_thing, &|firing| firing.kind == Resumed && firing.value.is_positive());
        count("is reconfigured", has_thing, &|firing| firing.kind == Reconfigured);
        count("is ended", has_thing, &|firing| firing.kind == Ended);
    }

    fn missing(&self) -> Vec<&String> {
        self.0.iter().filter(|(_, count)| **count == 0).map(|(behavior, _)| behavior).collect()
    }

    fn assert_complete(&self) {
        let missing = self.missing();
        assert!(missing.is_empty(), "no history covered {missing:?}");
        assert!(KINDS.iter().all(|kind| self.0.contains_key(&format!("{kind:?}: fires"))), "{self:?}");
    }
}

/// How often the more expensive checks run, as one in this many seeds.
#[derive(Clone, Copy)]
struct Sampling {
    second_split: u64,
}

impl Sampling {
    const ALL: Self = Self { second_split: 1 };
}

/// Returns a history, two splits of it, and the model's outcomes for each.
fn draw(seed: u64, ids: Ids) -> (Setup, [Vec<Operation>; 2], [Vec<Outcome>; 2]) {
    // In a few histories, a distance is so close to a limit that the model cannot decide. They are drawn again.
    (0..u64::from(u8::MAX))
        .find_map(|attempt| {
            let mut generator = Generator::new(seed + (attempt << 32), ids);
            let setup = generator.history();
            let splits = [generator.split(), generator.split()];
            let expected = [model::run(ids, &setup, &splits[0])?, model::run(ids, &setup, &splits[1])?];
            Some((setup, splits, expected))
        })
        .unwrap()
}

/// Returns the first seeds, and one for each behavior that they lack. The search runs only the model, which is cheap.
fn covering_seeds(version: ProtocolVersion) -> Vec<u64> {
    let ids = Chain::of_version(version).ids;
    let mut coverage = Coverage::default();
    let mut seeds = Vec::new();
    for seed in 0..5_000_u64 {
        let missing = coverage.missing().len();
        if seed >= FAST_SEEDS && missing == 0 {
            break;
        }
        let (setup, _, expected) = draw(seed, ids);
        for (trigger, outcome) in setup.triggers.iter().zip(&expected[0]) {
            coverage.record(&ids, trigger, outcome);
        }
        if seed < FAST_SEEDS || coverage.missing().len() < missing {
            seeds.push(seed);
        }
    }
    seeds
}

struct Checker<'a> {
    precompile: Chain,
    sampling: Sampling,
    coverage: &'a Mutex<Coverage>,
}

impl Checker<'_> {
    fn check(&mut self, seed: u64) {
        let ids = self.precompile.ids;
        let (setup, splits, expected) = draw(seed, ids);
        let first = self.precompile.run(&setup, &splits[0]);
        assert_matches_model("precompile", &first, &expected[0], &setup, &splits[0]);
        if seed.is_multiple_of(self.sampling.second_split) {
            assert_matches_model(
                "precompile",
                &self.precompile.run(&setup, &splits[1]),
                &expected[1],
                &setup,
                &splits[1],
            );
        }
        let has_future_reading = splits[0].iter().any(Operation::has_future_reading);
        let mut coverage = self.coverage.lock();
        for (index, trigger) in setup.triggers.iter().enumerate() {
            if assert_split_is_irrelevant(trigger, has_future_reading, [&first[index], &expected[1][index]]) {
                coverage.count(format!("{:?}: fires the same in two splits", trigger.kind), true);
            }
            coverage.record(&ids, trigger, &first[index]);
        }
    }
}

/// Checks one history for each seed, on all cores.
fn check(version: ProtocolVersion, seeds: impl Iterator<Item = u64> + Send, sampling: Sampling) -> Coverage {
    let seeds = Mutex::new(seeds);
    let failed = Mutex::new(Vec::new());
    let coverage = Mutex::default();
    let next_seed = || seeds.lock().next().filter(|_| failed.lock().len() < FAILURES_MAX);
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                let precompile = Chain::of_version(version);
                let mut checker = Checker { precompile, sampling, coverage: &coverage };
                while let Some(seed) = next_seed() {
                    if catch_unwind(AssertUnwindSafe(|| checker.check(seed))).is_err() {
                        eprintln!("seed {seed} failed");
                        failed.lock().push(seed);
                    }
                    if (seed + 1).is_multiple_of(10_000) {
                        println!("{} histories", seed + 1);
                    }
                }
            });
        }
    });
    let failed = failed.into_inner();
    assert!(failed.is_empty(), "the seeds {failed:?} failed; repeat one with `make test-triggers SEED=N`");
    coverage.into_inner()
}

#[test]
fn long_precompile_matches_the_model_in_any_split() {
    let version = ProtocolVersion::LATEST;
    check(version, covering_seeds(version).into_iter(), Sampling::ALL).assert_complete();
}

#[test]
fn long_version_3_matches_the_model_in_any_split() {
    let version = ProtocolVersion::V3;
    check(version, covering_seeds(version).into_iter(), Sampling::ALL).assert_complete();
}

#[test]
fn slow_precompile_matches_the_model_in_a_hundred_thousand_histories() {
    if let Some(seed) = std::env::var("TRIGGER_SEED").ok().filter(|seed| !seed.is_empty()) {
        let seed = seed.parse().expect("the seed must be a number");
        for version in [ProtocolVersion::V3, ProtocolVersion::LATEST] {
            check(version, seed..seed + 1, Sampling::ALL);
        }
        return;
    }
    let coverage = check(ProtocolVersion::LATEST, 0..100_000, Sampling { second_split: 5 });
    coverage.0.iter().for_each(|(behavior, count)| println!("{count:>7}  {behavior}"));
    coverage.assert_complete();
}
