//! Checks the promise about late readings, with an oracle that only counts excursions in time order.
//!
//! Readings that arrive in order are evaluated exactly. A late one that meets the condition fires as late, once per batch,
//! and changes no state. A meeting in a backlog lies in the interval of a notice.
use super::{
    chain::Chain,
    generate::blank,
    history::{Content, Ids, Message, Operation, Point, Reading, Rule, Setup},
    private,
};
use alloy_primitives::{B256, I256, U256};
use pervade_contracts::IThings::{Comparison, Firing, FiringKind, Trigger, TriggerKind as Kind, TrustLevel};
use pervade_evm_ext::test_utils::{Harness, START};
use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};

const KINDS: [Kind; 5] = [Kind::Threshold, Kind::Geofence, Kind::Sustained, Kind::Colocated, Kind::Encountered];
/// A level is a number of degrees, or of steps of 11 meters. Up to this one, a reading is beyond the limit.
const LIMIT: i64 = 1;
/// The level that is in the margin if there is a hysteresis.
const MARGIN: i64 = 2;
/// The number of samples in a batch.
const BATCH: usize = 8;

#[derive(Debug, Clone, Copy)]
struct Sample {
    second: u64,
    is_other_thing: bool,
    level: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Devices {
    Single,
    Fleet,
    Private,
    PrivateFleet,
}

fn is_pair(kind: Kind) -> bool {
    matches!(kind, Kind::Colocated | Kind::Encountered)
}

/// Returns the number of times that a trigger fires for these samples in time order.
fn oracle(t: &Trigger, samples: &[Sample]) -> usize {
    let mut sorted = samples.to_vec();
    sorted.sort_by_key(|it| it.second);
    let mut latest = [None::<Sample>; 2];
    let mut is_raised = false;
    let mut run = 0;
    let mut firings = 0;
    for sample in sorted {
        latest[usize::from(sample.is_other_thing)] = Some(sample);
        let level = match latest {
            _ if !is_pair(t.kind) => sample.level,
            [Some(a), Some(b)] if t.interval == 0 || a.second.abs_diff(b.second) <= t.interval => {
                (a.level - b.level).abs()
            }
            _ => continue,
        };
        if t.kind == Kind::Encountered {
            latest = [None; 2];
            firings += 1;
            continue;
        }
        run = if level <= LIMIT { run + 1 } else { 0 };
        let fires = !is_raised && run >= t.minReadings.max(1);
        is_raised = fires || (is_raised && (level <= LIMIT || (level == MARGIN && !t.hysteresis.is_zero())));
        firings += usize::from(fires);
    }
    firings
}

fn position(level: i64) -> I256 {
    Point { latitude: level * 1_000, longitude: 0 }.pack()
}

/// Returns samples that alternate between the things of a pair. The last one is far from everything. For `Colocated`,
/// `thing` falls silent before the last four, so that only the grid finds an instance.
fn history(random: &mut StdRng, kind: Kind, count: u64) -> Vec<Sample> {
    let mut levels = [0, 0];
    let change = random.random_range(1..=6);
    let is_other_parked = random.random_ratio(1, 2);
    Vec::from_iter((0..=count).map(|index| {
        let is_other_thing =
            is_pair(kind) && ((count - index) % 2 == 1 || (kind == Kind::Colocated && count - index < 4));
        let level = &mut levels[usize::from(is_other_thing)];
        if random.random_ratio(change, 10) && !(is_other_thing && is_other_parked) {
            *level = random.random_range(0..5);
        }
        Sample { second: 2 * index, is_other_thing, level: if index == count { 9 } else { *level } }
    }))
}

struct Chains {
    public: Chain,
    private: (Harness, [B256; 2]),
}

impl Chains {
    fn new() -> Self {
        Self { public: Chain::precompile(), private: private::private_fleets() }
    }

    fn trigger(&self, kind: Kind, has_margin: bool, interval: u64) -> Trigger {
        let ids = self.public.ids;
        let base = Trigger { interval, ..blank(kind) };
        let near =
            Trigger { radiusMeters: 15, hysteresis: U256::from(if has_margin { 10 } else { 0 }), ..base.clone() };
        match kind {
            Kind::Geofence => Trigger { area: vec![position(0)], ..near },
            Kind::Colocated | Kind::Encountered => Trigger { otherThing: ids.things[1], ..near },
            _ => Trigger {
                model: ids.mappings[0].model,
                property: Rule::Temperature.property(),
                comparison: Comparison::LessOrEqual,
                threshold: I256::unchecked_from(LIMIT),
                hysteresis: U256::from(if has_margin { 2 } else { 0 }),
                minReadings: if kind == Kind::Sustained { 2 } else { 0 },
                ..base
            },
        }
    }

    /// Sends the samples, and returns the calls.
    fn run(&mut self, trigger: &Trigger, devices: Devices, samples: &[Sample]) -> Vec<Firing> {
        let ids = self.public.ids;
        let is_fleet = matches!(devices, Devices::Fleet | Devices::PrivateFleet);
        let (thing, device) = if is_fleet { (ids.fleet, ids.instances[0]) } else { (ids.things[0], ids.things[0]) };
        let trigger = Trigger { thing, ..trigger.clone() };
        let mut operations = vec![Operation::NextBlock(0)];
        for batch in samples.chunks(BATCH) {
            operations.push(Operation::Publish(batch.iter().map(|it| message(ids, &trigger, device, *it)).collect()));
        }
        // The last position can be a jump, which waits for its timer.
        operations.extend([600, 0].map(Operation::NextBlock));
        if matches!(devices, Devices::Private | Devices::PrivateFleet) {
            return private::evaluate(&mut self.private, ids, &trigger, &operations);
        }
        let setup = Setup { triggers: vec![trigger], is_private: false };
        self.public.run(&setup, &operations).remove(0).calls.into_iter().map(|call| call.firing).collect()
    }
}

fn message(ids: Ids, t: &Trigger, device: B256, sample: Sample) -> Message {
    let [thing, partner] = if sample.is_other_thing { [t.otherThing, device] } else { [device, t.otherThing] };
    let (rule, value) = match t.kind {
        Kind::Geofence | Kind::Colocated => (Rule::Position, position(sample.level)),
        _ => (Rule::Temperature, I256::unchecked_from(sample.level * 100)),
    };
    let subject = if t.kind == Kind::Encountered { partner } else { thing };
    let reading = Reading { rule, subject, value, timestamp_ms: Some(time_ms(sample)) };
    let content = Content::Mapped(ids.mappings[0]);
    let trust = TrustLevel::Gateway;
    Message { thing, content, trust, time_ms: START * 1_000, readings: vec![reading] }
}

/// Runs a check with several seeds for each kind and each sort of devices. Some seed must make it return `true`.
fn for_all(kinds: &[Kind], seeds: u64, mut check: impl FnMut(&mut Chains, &mut StdRng, Kind, Devices) -> bool) {
    let mut chains = Chains::new();
    for &kind in kinds {
        for devices in [Devices::Single, Devices::Fleet, Devices::Private, Devices::PrivateFleet] {
            let applies = |seed: &u64| {
                println!("{kind:?}, {devices:?}, seed {seed}");
                check(&mut chains, &mut StdRng::seed_from_u64(*seed), kind, devices)
            };
            assert!((0..seeds).filter(applies).count() > 0, "{kind:?}, {devices:?}: no seed has tested anything");
        }
    }
}

/// Returns a history in which a few readings are delayed, or a part is shuffled.
fn disordered(random: &mut StdRng, kind: Kind) -> Vec<Sample> {
    let length = [6, 12, 24, 48][random.random_range(0..4_usize)];
    let mut samples = history(random, kind, length);
    let end = samples.len() - 1;
    for _ in 0..random.random_range(1..4) {
        let start = random.random_range(0..end);
        let part = &mut samples[start..random.random_range(start..end) + 1];
        if random.random_ratio(1, 2) { part.shuffle(random) } else { part.rotate_left(1) }
    }
    samples
}

/// Returns whether a sample is older than an earlier one of its thing.
fn is_late(samples: &[Sample], index: usize) -> bool {
    let own = samples[index];
    samples[..index].iter().any(|it| it.is_other_thing == own.is_other_thing && it.second > own.second)
}

fn time_ms(sample: Sample) -> u64 {
    (START - 3_000 + sample.second) * 1_000
}

#[test]
fn long_readings_in_time_order_are_evaluated_exactly() {
    for_all(&KINDS, 10, |chains, random, kind, devices| {
        let trigger = chains.trigger(kind, random.random_ratio(1, 2), [3, 999][random.random_range(0..2_usize)]);
        let samples = history(random, kind, 150);
        let expected = oracle(&trigger, &samples);
        let pair = [(FiringKind::Triggered, false), (FiringKind::Cleared, false)];
        let calls = Vec::from_iter(chains.run(&trigger, devices, &samples).iter().map(|it| (it.kind, it.late)));
        assert_eq!(calls, pair[..if kind == Kind::Geofence { 2 } else { 1 }].repeat(expected), "{samples:?}");
        expected > 0
    });
}

#[test]
fn long_late_reading_that_meets_the_condition_fires_once_per_batch_and_changes_no_state() {
    for_all(&KINDS[..3], 100, |chains, random, kind, devices| {
        let trigger = chains.trigger(kind, random.random_ratio(1, 2), 0);
        let samples = disordered(random, kind);
        let calls = chains.run(&trigger, devices, &samples);
        let (late, live): (Vec<_>, Vec<_>) =
            calls.iter().filter(|it| it.kind == FiringKind::Triggered).partition(|it| it.late);

        let indexes = Vec::from_iter(0..samples.len());
        let punctual = Vec::from_iter(indexes.iter().filter(|it| !is_late(&samples, **it)).map(|it| samples[*it]));
        assert_eq!(live.len(), oracle(&trigger, &punctual), "{samples:?}");
        let is_due = |index: &&usize| is_late(&samples, **index) && samples[**index].level <= LIMIT;
        let due = indexes.chunks(BATCH).filter_map(|batch| batch.iter().find(is_due)).map(|it| time_ms(samples[*it]));
        assert_eq!(Vec::from_iter(late.iter().map(|it| it.timeMs)), Vec::from_iter(due), "{samples:?}");
        let has_warned = calls.iter().any(|it| it.late);
        let is_exact = live.len() == oracle(&trigger, &samples);
        assert!(is_exact || has_warned, "an excursion is missed or invented silently: {samples:?}");
        !late.is_empty()
    });
}

#[test]
fn long_meeting_in_a_backlog_lies_in_the_interval_of_a_notice() {
    for_all(&KINDS[3..], 100, |chains, random, kind, devices| {
        let trigger = chains.trigger(kind, random.random_ratio(1, 2), [3, 9][random.random_range(0..2_usize)]);
        let samples = disordered(random, kind);
        let calls = chains.run(&trigger, devices, &samples);
        let mut has_meeting = false;
        for (index, own) in samples.iter().enumerate() {
            let partners = || samples[..index].iter().filter(|it| it.is_other_thing != own.is_other_thing);
            let is_behind = is_late(&samples, index) || partners().any(|it| it.second > own.second + trigger.interval);
            let meets = |it: &Sample| {
                it.second.abs_diff(own.second) <= trigger.interval
                    && (kind == Kind::Encountered || (it.level - own.level).abs() <= LIMIT)
            };
            let covers = |it: &Firing| {
                it.kind == FiringKind::Backlog
                    && (it.thing == trigger.otherThing) == own.is_other_thing
                    && (it.timeMs..=it.value.as_u64()).contains(&time_ms(*own))
            };
            if is_behind && partners().any(meets) {
                assert!(calls.iter().any(covers), "{own:?} in {samples:?}");
                has_meeting = true;
            }
        }
        has_meeting
    });
}

/// The histories are short, so that one notice does not excuse many meetings.
#[test]
fn long_no_meeting_is_missed_silently_whatever_the_order_of_arrival() {
    for_all(&[Kind::Colocated], 600, |chains, random, kind, devices| {
        let trigger = chains.trigger(kind, random.random_ratio(1, 2), [3, 9, 999][random.random_range(0..3_usize)]);
        let mut samples = Vec::from_iter((0..random.random_range(4..10)).map(|index| Sample {
            second: 2 * index,
            is_other_thing: random.random(),
            level: random.random_range(0..4),
        }));
        if random.random() {
            let lags = [random.random_range(0..10), random.random_range(0..10)];
            samples.sort_by_key(|it| it.second + lags[usize::from(it.is_other_thing)]);
        } else {
            let delayed = random.random_range(0..samples.len());
            samples[delayed..].rotate_left(1);
        }

        let calls = chains.run(&trigger, devices, &samples);
        let meetings = calls.iter().filter(|it| it.kind == FiringKind::Triggered).count();
        let is_incomplete = meetings < oracle(&trigger, &samples);
        let has_notice = calls.iter().any(|it| it.kind == FiringKind::Backlog);
        assert!(has_notice || !is_incomplete, "{} s, {} m: {samples:?}", trigger.interval, trigger.hysteresis);
        is_incomplete
    });
}
