//! One gap in a trip that also loses 1% of its readings, under the default terms: what the gap can hide, and what it costs.
//!
//! No breach beyond the tolerance may be paid in full with nothing held, unless it fits into one forgiven gap.
use super::truth::{Route, Truth, shipment_with_doors};
use crate::support::{Agreement, HOUR, START, message, paid_by_default, total};
use pervade_readings::series::Message;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::ops::Range;

const FREIGHT: i128 = 200_000;
const STEP_SECONDS: u64 = 300;
/// The readings that fit into the default of `forgivenSeconds`.
const FORGIVEN_READINGS: u64 = 2;

fn route(rng: &mut StdRng) -> Route {
    Route { arrival: START + rng.random_range(15 * HOUR..23 * HOUR), stops: None }
}

/// Returns the time of some readings that start after a number of steps.
fn readings(first: u64, count: u64) -> Range<u64> {
    START + first * STEP_SECONDS..START + (first + count) * STEP_SECONDS
}

/// Returns the messages of a logger that is switched on at the start. It has jitter, and loses 1% besides the gap.
fn transmit(truth: &Truth, gap: &Range<u64>, rng: &mut StdRng) -> [Vec<Message>; 2] {
    let mut sources: [Vec<Message>; 2] = Default::default();
    for (time, sequence) in truth.times.iter().copied().filter(|time| *time >= START).zip(0..) {
        let clock = time.saturating_add_signed(rng.random_range(-3..=3));
        if !rng.random_ratio(1, 100) && !gap.contains(&time) {
            for (source, messages) in sources.iter_mut().enumerate() {
                messages.push(message(sequence, clock, (truth.value)(source, time)));
            }
        }
    }
    sources
}

/// Returns the seeds of the trips whose hidden spell is a breach that is too long to forgive, but is paid in full.
fn unnoticed_breaches(agreement: &Agreement, trips: u64) -> Vec<u64> {
    let is_unnoticed = |seed: &u64| {
        let rng = &mut StdRng::seed_from_u64(*seed);
        // One spell in three is at the start, and one in three is a sudden frost.
        let first = if rng.random_ratio(1, 3) { 0 } else { rng.random_range(1..160) };
        let spell = readings(first, rng.random_range(FORGIVEN_READINGS + 1..=10));
        let degrees = if rng.random_ratio(1, 3) { -10.0 } else { rng.random_range(4.0..30.0) };
        let route = route(rng);
        let truth = shipment_with_doors(rng, &agreement.boundaries, route, vec![(spell.clone(), degrees)]);
        let is_breach = truth.owed < FREIGHT - agreement.limits.tolerance;
        is_breach && agreement.pay(&transmit(&truth, &spell, rng)) == (FREIGHT, 0)
    };
    (0..trips).filter(is_unnoticed).collect()
}

fn check_breaches(trips: u64) {
    let released = unnoticed_breaches(&Agreement::released_shipment(), trips);
    println!("The template of 0.4.0 pays {} of {trips} hidden spells in full", released.len());
    assert!(!released.is_empty(), "the checker finds nothing where 45 minutes are forgiven");
    assert_eq!(unnoticed_breaches(&Agreement::example("cold-chain", |_| ()), trips), [0; 0]);
}

#[test]
fn long_no_hidden_breach_is_paid_in_full() {
    check_breaches(30);
}

#[test]
fn slow_no_hidden_breach_is_paid_in_full_in_1000_trips() {
    check_breaches(1_000);
}

/// `--no-capture` shows what a tunnel costs a harmless trip whose logger does not resend.
#[test]
fn slow_a_tunnel_holds_only_what_it_can_hide() {
    const TRIPS: usize = 100;
    let agreement = Agreement::example("cold-chain", |_| ());
    for lost in [0, 2, 3, 4, 6, 9, 12] {
        let harmless_trip = |seed: u64| {
            let rng = &mut StdRng::seed_from_u64(seed);
            let route = route(rng);
            let truth = shipment_with_doors(rng, &agreement.boundaries, route, Vec::new());
            let tunnel = readings(rng.random_range(1..160), lost);
            truth.is_well_within.then(|| agreement.bills(&transmit(&truth, &tunnel, rng)))
        };
        let mut losses = Vec::new();
        for bills in (0..).filter_map(harmless_trip).take(TRIPS) {
            let (due, held) = total(&bills);
            assert!(due + held >= FREIGHT - agreement.limits.tolerance, "{due} is due and {held} held");
            losses.push(FREIGHT - paid_by_default(&bills));
        }

        losses.sort_unstable();
        let settled = losses.partition_point(|loss| loss * 200 <= FREIGHT);
        let median = losses[TRIPS / 2];
        let mean = losses.iter().sum::<i128>() / TRIPS as i128;
        println!(
            "{} min: {settled} of {TRIPS} settle; {median} cents are lost in the median, {mean} in the mean",
            5 * lost
        );
        assert!(lost > FORGIVEN_READINGS || median == 0, "a forgiven tunnel costs {median} cents");
    }
}
