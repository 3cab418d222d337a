//! Trucks with stray and stale fixes, doors, tunnels, late starts, sleeping trackers and covered docks, under the default terms.
use super::truth::{DRIVE_SECONDS, Route, shipment_with_doors};
use crate::support::{Agreement, DAY, HOUR, START, approaching, message, paid_by_default, total};
use pervade_terms::series::{Message, position};
use rand::{Rng, SeedableRng, rngs::StdRng};
use serde_json::json;
use std::{ops::Range, sync::Mutex, thread};

/// The default of `forgivenSeconds`, in readings.
const BUDGET_READINGS: usize = 9;
/// The number of trips that are billed at once.
const THREADS: usize = 4;

/// What can go wrong with the positions of one trip.
struct Tracker {
    /// Times at which it reports a fixed wrong position.
    strays: Vec<(Range<u64>, i128)>,
    /// A time in which it repeats its last position.
    stuck: Range<u64>,
}

impl Tracker {
    fn new(rng: &mut StdRng) -> Self {
        let stray = |rng: &mut StdRng| {
            let anywhere = position(rng.random_range(-800_000_000..800_000_000), 134_050_000);
            // Yesterday's stop at the same customer can stick for an hour. It was 20 m from today's.
            let (place, longest) =
                [(approaching(1), HOUR), (position(0, 0), HOUR), (anywhere, 300)][rng.random_range(0..3)];
            (span(rng, DAY, longest), place)
        };
        let strays = (0..rng.random_range(0..=3)).map(|_| stray(rng)).collect();
        let stuck = if rng.random_bool(0.3) { span(rng, DAY, HOUR) } else { 0..0 };
        Self { strays, stuck }
    }

    fn fix(&self, time: u64, truth: impl Fn(u64) -> i128) -> i128 {
        let stray = self.strays.iter().find(|(times, _)| times.contains(&time)).map(|(_, place)| *place);
        stray.unwrap_or_else(|| truth(if self.stuck.contains(&time) { self.stuck.start } else { time }))
    }
}

/// What a tracker sends at a stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AtRest {
    Reports,
    /// After its first fix, it sends no positions. If `is_logger_too`, it sends nothing.
    Sleeps {
        is_logger_too: bool,
    },
    /// It sends 0, 0. At the destination, it has one fix in the yard first.
    Covered,
}

impl AtRest {
    fn new(rng: &mut StdRng) -> Self {
        [Self::Reports, Self::Sleeps { is_logger_too: rng.random_bool(0.5) }, Self::Covered][rng.random_range(0..3)]
    }
}

/// Returns a time of five minutes up to `longest` that begins within some seconds after the start.
fn span(rng: &mut StdRng, within: u64, longest: u64) -> Range<u64> {
    let from = START + rng.random_range(0..within);
    from..from + rng.random_range(300..=longest)
}

/// Some harmless trips whose gaps fit the budget, and those of them that settle within 0.5%.
#[derive(Debug, Default)]
struct Harmless {
    count: usize,
    settled: usize,
}

#[derive(Debug, Default)]
struct Tally {
    without_origin: Harmless,
    /// A gap near the origin can hide an earlier pickup, after which the warm trailer would count.
    with_origin: Harmless,
    /// The further trips with an origin that have lost the evidence of a stop, which no budget replaces.
    unproved: Harmless,
    /// The trips whose range misses the true amount by more than the tolerance, and the largest such distance.
    missed: usize,
    largest_miss: i128,
    /// The held amounts of the carriers that drop no readings on purpose.
    held: Vec<i128>,
    /// What those carriers lose in all if no one decides, and the most that one of the others gains.
    honest_loss: i128,
    largest_gain: i128,
}

fn drive(agreements: &[Agreement; 2], seed: u64, tally: &Mutex<Tally>) {
    let rng = &mut StdRng::seed_from_u64(seed);
    // One carrier in five opens the doors in up to every hour, and drops those readings.
    let cheats = seed.is_multiple_of(5);
    let (stops, longest) = if cheats { (rng.random_range(1..=24), 1_500) } else { (rng.random_range(0..=2), 300) };
    let doors = Vec::from_iter((0..stops).map(|_| (span(rng, DAY, longest), rng.random_range(4.0..15.0))));
    // Every other trip has an origin. Its trailer is warm while it is empty, and its truck drives on after the delivery.
    let agreement = &agreements[seed as usize % 2];
    let stays = (seed % 2 == 1).then(|| [(); 2].map(|()| rng.random_range(1_800..=3_000)));
    let route = Route { arrival: START + rng.random_range(15 * HOUR..25 * HOUR), stops: stays };
    let at_rest = if stays.is_some() { AtRest::new(rng) } else { AtRest::Reports };
    let fences = route.in_fences();
    let truth = shipment_with_doors(rng, &agreement.boundaries, route, doors.clone());
    let tracker = Tracker::new(rng);
    let tunnel = if rng.random_bool(0.5) { span(rng, DAY, 1_800) } else { 0..0 };
    let switched_on = if rng.random_bool(0.3) { START + rng.random_range(0..=1_800) } else { 0 };

    let mut sources: [Vec<Message>; 2] = Default::default();
    let mut sequences = [0, 0];
    let mut missing = 0;
    let mut faults = Vec::new();
    for planned in truth.times.iter().copied() {
        let stop = fences.iter().position(|it| it.contains(&planned));
        let is_settled = stop.is_some_and(|it| planned - fences[it].start >= 300);
        let is_sent = match at_rest {
            AtRest::Sleeps { is_logger_too } if is_settled => [false, !is_logger_too],
            _ => [true, true],
        };
        let fix = tracker.fix(planned, |time| (truth.value)(0, time));
        let has_roof = at_rest == AtRest::Covered && (is_settled || stop == Some(0));
        let values = [if has_roof { position(0, 0) } else { fix }, (truth.value)(1, planned)];

        let is_hidden = cheats && doors.iter().any(|(times, _)| times.contains(&planned));
        let is_lost = is_hidden || planned < switched_on || tunnel.contains(&planned) || rng.random_ratio(1, 100);
        let is_on_the_way = planned >= START && planned < fences[1].start;
        missing += usize::from(is_lost && is_sent[1] && is_on_the_way);
        faults.extend((is_lost || fix != (truth.value)(0, planned)).then_some(planned));
        let clock = planned.saturating_add_signed(rng.random_range(-3..=3));
        for source in (0..2).filter(|it| is_sent[*it]) {
            sources[source].extend((!is_lost).then(|| message(sequences[source], clock, values[source])));
            sequences[source] += 1;
        }
    }
    // A short stop is proved by its few fixes, and a silent one by the two around it.
    let lacks_evidence = stays.is_some()
        && fences.iter().any(|fence| {
            let near = Vec::from_iter(faults.iter().filter(|it| (fence.start - 300..fence.end + 300).contains(it)));
            let is_edge = |time: &&u64| !(fence.start + 300..fence.end).contains(time);
            near.len() > 1 || (at_rest != AtRest::Reports && near.iter().any(is_edge))
        });

    let bills = agreement.bills(&sources);
    let (due, held) = total(&bills);
    let paid = paid_by_default(&bills);
    let owed = truth.owed;
    let miss = (due - owed).max(owed - due - held) - agreement.limits.tolerance;
    assert!(miss <= agreement.most_hidden, "seed {seed}: {owed} is owed, {due} due and {held} held");
    let is_complete = missing == 0 && at_rest == AtRest::Reports;
    assert!(miss <= 0 || !is_complete, "seed {seed}: without a gap, {owed} is owed, {due} due and {held} held");
    let mut tally = tally.lock().unwrap();
    tally.missed += usize::from(miss > 0);
    tally.largest_miss = tally.largest_miss.max(miss);
    if cheats {
        tally.largest_gain = tally.largest_gain.max(paid - owed);
        return;
    }
    tally.honest_loss += owed - paid;
    tally.held.push(held);
    if truth.is_well_within && missing <= BUDGET_READINGS {
        let settles = held == 0 && (due - owed).abs() * 200 <= owed;
        let group = match (stays, lacks_evidence) {
            (None, _) => &mut tally.without_origin,
            (_, false) => &mut tally.with_origin,
            (_, true) => &mut tally.unproved,
        };
        group.count += 1;
        group.settled += usize::from(settles);
        if !settles {
            println!("seed {seed}, {at_rest:?}: {missing} readings are missing, {due} is due and {held} held");
        }
    }
}

fn check(trips: u64) {
    let latitude = (approaching(DRIVE_SECONDS) >> 64) as f64 / 1e7;
    let origin = json!({"latitude": latitude.to_string(), "longitude": "13.405"});
    let agreements = [
        Agreement::example("cold-chain", |_| ()),
        Agreement::example("cold-chain", |file| file["parameters"]["origin"] = origin),
    ];
    let agreement = &agreements[0];
    let tally = Mutex::default();
    let drive_from = |first: u64| (first..trips).step_by(THREADS).for_each(|seed| drive(&agreements, seed, &tally));
    thread::scope(|scope| {
        for first in 0..THREADS as u64 {
            scope.spawn(move || drive_from(first));
        }
    });
    let Tally { without_origin, with_origin, unproved, missed, largest_miss, mut held, honest_loss, largest_gain } =
        tally.into_inner().unwrap();
    held.sort_unstable();
    let median = held[held.len() / 2];
    let mean = held.iter().sum::<i128>() / held.len() as i128;
    println!("Without an origin: {without_origin:?}; with one: {with_origin:?}; without evidence: {unproved:?}");
    println!("Honest trips hold {median} cents in the median, and {mean} in the mean");
    println!("{missed} ranges miss, by up to {largest_miss} cents; the review shows {}", agreement.most_hidden);
    let mean_loss = honest_loss / held.len() as i128;
    println!(
        "If no one decides, honest trips lose {mean_loss} cents in the mean, and a cheat gains up to {largest_gain}"
    );
    let shown = agreement.most_hidden + agreement.limits.tolerance;
    assert!(largest_gain <= shown, "withholding gains more than the review shows");
    for (Harmless { count, settled }, percent) in [(without_origin, 99), (with_origin, 95)] {
        assert!(count > 0 && settled * 100 >= count * percent, "fewer than {percent}% settle within 0.5%");
    }
    assert!(median * 100 < agreement.limits.highest, "the median trip holds 1% of the freight or more");
}

#[test]
fn long_real_trucks_earn_fair_pay() {
    check(40);
}

#[test]
fn slow_real_trucks_earn_fair_pay_in_1000_trips() {
    check(1_000);
}
