//! Trucks with stray and stale fixes, doors, tunnels, late starts, sleeping trackers and covered docks, under the default terms.
//!
//! Every range must contain the true amount, up to what the review shows. Of the harmless trips with ordinary gaps, 99%
//! must settle. A gap is a report time that lacks a temperature or a true position, from the start of the period to the
//! end of the stop that delivers. A tunnel, a late start and the silence of a sleeping tracker are not ordinary.
use super::truth::{DRIVE_SECONDS, Route, shipment_with_doors};
use crate::support::{Agreement, DAY, HOUR, START, approaching, message, paid_by_default, total};
use pervade_readings::series::{Message, position};
use rand::{Rng, SeedableRng, rngs::StdRng};
use serde_json::json;
use std::{ops::Range, sync::Mutex, thread};

/// The most gaps that are ordinary.
const ORDINARY_GAPS_MAX: usize = 9;
/// The longest time that loading or unloading takes.
const STAY_SECONDS_MAX: u64 = 3_000;
/// The number of trips that are billed at once.
const THREADS: usize = 4;

/// What can go wrong with the positions of one trip.
struct Tracker {
    /// Times at which it reports a fixed wrong position.
    strays: Vec<(Range<u64>, i128)>,
    /// A time in which it repeats its last position.
    stuck: Range<u64>,
    /// Whether it freezes its position while it is parked. Otherwise each fix has a little noise.
    freezes: bool,
}

impl Tracker {
    fn new(rng: &mut StdRng, freezes: bool) -> Self {
        let stray = |rng: &mut StdRng| {
            let anywhere = position(rng.random_range(-800_000_000..800_000_000), 134_050_000);
            // Yesterday's stop at the same customer can stick for an hour. It was 20 m from today's.
            let (place, longest) =
                [(approaching(1), HOUR), (position(0, 0), HOUR), (anywhere, 300)][rng.random_range(0..3)];
            (span(rng, DAY, longest), place)
        };
        let strays = (0..rng.random_range(0..=3)).map(|_| stray(rng)).collect();
        let stuck = if rng.random_bool(0.3) { span(rng, DAY, HOUR) } else { 0..0 };
        Self { strays, stuck, freezes }
    }

    /// Returns a true position as this tracker measures it.
    fn measure(&self, time: u64, position: i128) -> i128 {
        position + if self.freezes { 0 } else { i128::from(time / 300 % 7) }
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
    fn silent(rng: &mut StdRng) -> Self {
        [Self::Sleeps { is_logger_too: rng.random_bool(0.5) }, Self::Covered][rng.random_range(0..2)]
    }
}

/// Returns a time of five minutes up to `longest` that begins within some seconds after the start.
fn span(rng: &mut StdRng, within: u64, longest: u64) -> Range<u64> {
    let from = START + rng.random_range(0..within);
    from..from + rng.random_range(300..=longest)
}

/// Some harmless trips, and those of them that settle within 0.5%.
#[derive(Debug, Default)]
struct Harmless {
    count: usize,
    settled: usize,
}

impl Harmless {
    fn add(&mut self, settles: bool) {
        self.count += 1;
        self.settled += usize::from(settles);
    }
}

/// The offers, which have the default terms apart from what their names say.
struct Offers {
    without_origin: Agreement,
    with_origin: Agreement,
    /// It has an origin, and takes a silence for a stop.
    for_sleepers: Agreement,
}

#[derive(Debug, Default)]
struct Tally {
    ordinary: Harmless,
    /// The trips with a tunnel or a late start, whose trackers report at rest.
    interrupted: Harmless,
    /// The other trips whose trackers report at rest.
    erratic: Harmless,
    /// The trips whose trackers are silent at rest, under the offer that allows for that.
    sleeping: Harmless,
    /// The trips whose range misses the true amount by more than the tolerance, and the largest such distance.
    missed: usize,
    largest_miss: i128,
    /// The held amounts of the carriers that drop no readings on purpose, and whose trackers report at rest.
    held: Vec<i128>,
    /// Those of them without a tunnel or a late start.
    held_uninterrupted: Vec<i128>,
    /// What those carriers lose in all if no one decides, and the most that one of the others gains.
    honest_loss: i128,
    largest_gain: i128,
}

fn drive(offers: &Offers, seed: u64, tally: &Mutex<Tally>) {
    let rng = &mut StdRng::seed_from_u64(seed);
    // One carrier in five opens the doors in up to every hour, and drops those readings.
    let cheats = seed.is_multiple_of(5);
    let (stops, longest) = if cheats { (rng.random_range(1..=24), 1_500) } else { (rng.random_range(0..=2), 300) };
    let doors = Vec::from_iter((0..stops).map(|_| (span(rng, DAY, longest), rng.random_range(4.0..15.0))));
    // Three trips in four have an origin. The trailer is then warm while it is empty, and drives on after the delivery.
    let has_origin = !seed.is_multiple_of(4);
    let agreement = if has_origin { &offers.with_origin } else { &offers.without_origin };
    let stays = has_origin.then(|| [(); 2].map(|()| rng.random_range(1_800..=STAY_SECONDS_MAX)));
    let route = Route { arrival: START + rng.random_range(15 * HOUR..25 * HOUR), stops: stays };
    let at_rest = if seed % 4 == 3 { AtRest::silent(rng) } else { AtRest::Reports };
    let fences = route.in_fences();
    let truth = shipment_with_doors(rng, &agreement.boundaries, route, doors.clone());
    let tracker = Tracker::new(rng, seed % 8 < 4);
    let tunnel = if rng.random_bool(0.5) { span(rng, DAY, 1_800) } else { 0..0 };
    let switched_on = if rng.random_bool(0.3) { START + rng.random_range(0..=1_800) } else { 0 };

    let mut sources: [Vec<Message>; 2] = Default::default();
    let mut sequences = [0, 0];
    let mut lost = 0;
    let mut gaps = 0;
    let delivering = START..fences[1].end.min(fences[1].start + STAY_SECONDS_MAX);
    for planned in truth.times.iter().copied() {
        let stop = fences.iter().position(|it| it.contains(&planned));
        let is_settled = stop.is_some_and(|it| planned - fences[it].start >= 300);
        let is_sent = match at_rest {
            AtRest::Sleeps { is_logger_too } if is_settled => [false, !is_logger_too],
            _ => [true, true],
        };
        let true_fix = |time| tracker.measure(time, (truth.value)(0, time));
        let fix = tracker.fix(planned, true_fix);
        let has_roof = at_rest == AtRest::Covered && (is_settled || stop == Some(0));
        let values = [if has_roof { position(0, 0) } else { fix }, (truth.value)(1, planned)];

        let is_hidden = cheats && doors.iter().any(|(times, _)| times.contains(&planned));
        let is_lost = is_hidden || planned < switched_on || tunnel.contains(&planned) || rng.random_ratio(1, 100);
        if delivering.contains(&planned) {
            lost += usize::from(is_lost);
            gaps += usize::from(is_lost || !is_sent[0] || values[0] != true_fix(planned));
        }
        let clock = planned.saturating_add_signed(rng.random_range(-3..=3));
        for source in (0..2).filter(|it| is_sent[*it]) {
            sources[source].extend((!is_lost).then(|| message(sequences[source], clock, values[source])));
            sequences[source] += 1;
        }
    }

    let owed = truth.owed;
    let shown = offers.with_origin.most_hidden;
    let settles = |(due, held): (i128, i128)| held == 0 && (due - owed).abs() * 200 <= owed;
    let miss_of = |(due, held): (i128, i128)| {
        let miss = (due - owed).max(owed - due - held) - agreement.limits.tolerance;
        assert!(miss <= shown, "seed {seed}: {owed} is owed, {due} due and {held} held");
        miss
    };
    let bills = agreement.bills(&sources);
    let (due, held) = total(&bills);
    let paid = paid_by_default(&bills);
    let miss = miss_of((due, held));
    let is_complete = lost == 0 && at_rest == AtRest::Reports;
    assert!(miss <= 0 || !is_complete, "seed {seed}: without a gap, {owed} is owed, {due} due and {held} held");
    let as_sleeper = (at_rest != AtRest::Reports).then(|| offers.for_sleepers.pay(&sources));
    let miss = miss.max(as_sleeper.map_or(0, miss_of));

    let mut tally = tally.lock().unwrap();
    tally.missed += usize::from(miss > 0);
    tally.largest_miss = tally.largest_miss.max(miss);
    if cheats {
        tally.largest_gain = tally.largest_gain.max(paid - owed);
        return;
    }
    if let Some(pay) = as_sleeper {
        assert!(gaps > ORDINARY_GAPS_MAX, "seed {seed}: a silent stop is ordinary");
        if truth.is_well_within {
            tally.sleeping.add(settles(pay));
        }
        return;
    }
    tally.honest_loss += owed - paid;
    tally.held.push(held);
    let is_interrupted = !tunnel.is_empty() || switched_on > 0;
    tally.held_uninterrupted.extend((!is_interrupted).then_some(held));
    if truth.is_well_within {
        let settles = settles((due, held));
        match (is_interrupted, gaps) {
            (true, _) => tally.interrupted.add(settles),
            (false, 0..=ORDINARY_GAPS_MAX) => tally.ordinary.add(settles),
            (false, _) => tally.erratic.add(settles),
        }
        if !settles && !is_interrupted {
            println!("seed {seed}: {lost} of {gaps} gaps are lost readings, {due} is due and {held} held");
        }
    }
}

fn check(trips: u64) {
    let latitude = (approaching(DRIVE_SECONDS) >> 64) as f64 / 1e7;
    let origin = json!({"latitude": latitude.to_string(), "longitude": "13.405"});
    let offers = Offers {
        without_origin: Agreement::example("cold-chain", |_| ()),
        with_origin: Agreement::example("cold-chain", |file| file["parameters"]["origin"] = origin.clone()),
        for_sleepers: Agreement::example("cold-chain", |file| {
            file["parameters"]["origin"] = origin.clone();
            file["parameters"]["sleepMeters"] = json!("7500");
        }),
    };
    let agreement = &offers.with_origin;
    let tally = Mutex::default();
    let drive_from = |first: u64| (first..trips).step_by(THREADS).for_each(|seed| drive(&offers, seed, &tally));
    thread::scope(|scope| {
        for first in 0..THREADS as u64 {
            scope.spawn(move || drive_from(first));
        }
    });
    let mut tally = tally.into_inner().unwrap();
    let median_of = |amounts: &mut [i128]| *amounts.select_nth_unstable(amounts.len() / 2).1;
    let median = median_of(&mut tally.held);
    let uninterrupted = median_of(&mut tally.held_uninterrupted);
    let Tally {
        ordinary, interrupted, erratic, sleeping, missed, largest_miss, held, honest_loss, largest_gain, ..
    } = tally;
    let mean = held.iter().sum::<i128>() / held.len() as i128;
    println!("Ordinary: {ordinary:?}; interrupted: {interrupted:?}; erratic: {erratic:?}; sleeping: {sleeping:?}");
    println!("Honest trips hold {median} cents in the median, and {mean} in the mean");
    println!("{missed} ranges miss, by up to {largest_miss} cents; the review shows {}", agreement.most_hidden);
    let mean_loss = honest_loss / held.len() as i128;
    println!(
        "If no one decides, honest trips lose {mean_loss} cents in the mean, and a cheat gains up to {largest_gain}"
    );
    let shown = agreement.most_hidden + agreement.limits.tolerance;
    assert!(largest_gain <= shown, "withholding gains more than the review shows");
    let Harmless { count, settled } = ordinary;
    assert!(count > 0 && settled * 100 >= count * 99, "fewer than 99% settle within 0.5%");
    assert!(
        uninterrupted * 100 < agreement.limits.highest,
        "the median uninterrupted trip holds 1% of the freight or more"
    );
}

#[test]
fn long_real_trucks_earn_fair_pay() {
    check(40);
}

#[test]
fn slow_real_trucks_earn_fair_pay_in_1000_trips() {
    check(1_000);
}
