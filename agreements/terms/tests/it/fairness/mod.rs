//! Compares the pay for an imperfect device with the pay for a perfect one, under each template's default terms.
//!
//! ```text
//!  physical truth ─┬─► independent calculation ───────────────────────────► owed
//!                  └─► device: loss, jitter, drift, reboots, outage ─► bills ─► due, held
//! ```
//!
//! `--no-capture` shows the share of the pay that is held, and what is paid if no one decides.
mod gaps;
mod trucks;
mod truth;

use crate::support::{Agreement, DAY, HOUR, START, device, message, paid_by_default, total};
use pervade_billing::Evidence;
use pervade_readings::series::Message;
use rand::{Rng, SeedableRng, rngs::StdRng};
use serde_json::json;
use truth::Truth;

/// The times after a period at which agents first state it, and at which it closes.
const STATED: u64 = HOUR;
const CLOSED: u64 = 4 * DAY;

#[derive(Debug, Clone, Copy)]
struct Faults {
    loss_percent: u32,
    resends: bool,
}

const FAULTS: [Faults; 3] = [
    Faults { loss_percent: 1, resends: true },
    Faults { loss_percent: 1, resends: false },
    Faults { loss_percent: 10, resends: false },
];

/// Returns the messages of one source with their times of arrival.
fn transmit(truth: &Truth, source: usize, faults: Faults, rng: &mut StdRng) -> Vec<(u64, Message)> {
    let first = truth.times[0];
    let last = truth.times[truth.times.len() - 1];
    let drift_ppm = rng.random_range(-20..=20i64);
    let outage_start = rng.random_range(first..last);
    let outage = outage_start..outage_start + rng.random_range(0..=60 * HOUR);
    let mut sent = Vec::new();
    let mut sequence = 1u64 << 32;
    let mut previous = 0;
    for planned in truth.times.iter().copied() {
        // A device reboots twice on average, and misses that reading.
        if rng.random_ratio(2, truth.times.len() as u32) {
            sequence = ((sequence >> 32) + 1) << 32;
            continue;
        }
        // A change of state cannot be reported before it happens.
        let jitter = rng.random_range(if truth.changes.contains(&planned) { 0 } else { -3 }..=3i64);
        let time = planned.saturating_add_signed(jitter).max(previous + 1);
        let clock = time.saturating_add_signed((planned - first).cast_signed() * drift_ppm / 1_000_000);
        sequence += 1;
        previous = time;
        let is_lost = rng.random_ratio(faults.loss_percent, 100);
        if !is_lost || faults.resends {
            let arrival = if outage.contains(&time) { outage.end } else { time } + u64::from(is_lost) * 2 * HOUR;
            sent.push((arrival, message(sequence, clock, (truth.value)(source, time))));
        }
    }
    sent
}

/// Settles each period as two honest agents do: at once if nothing is held, and otherwise at the closing.
fn settle(agreement: &Agreement, sent: &[Vec<(u64, Message)>]) -> Vec<Evidence> {
    let mut bills = Vec::new();
    for (index, end) in agreement.boundaries[1..].iter().enumerate() {
        let carry = bills.last().map(Evidence::next).unwrap_or_default();
        let bill_at = |time: u64| {
            let arrived = sent.iter().map(|all| all.iter().filter(|it| it.0 <= time).map(|it| it.1.clone()).collect());
            agreement.bill(index, &carry, &Vec::from_iter(arrived.map(device)))
        };
        let stated = bill_at(end + STATED);
        bills.push(if stated.split().held == 0 { stated } else { bill_at(end + CLOSED) });
    }
    bills
}

#[derive(Default, Clone, Copy)]
struct Tally {
    /// The agreements that should settle by themselves, and those of them that did, within 0.5%.
    promised: usize,
    kept: usize,
    held_periods: usize,
    held: i128,
    owed: i128,
    /// The agreements that hold 1% of their pay or more.
    holding: usize,
    /// What is paid if no one decides, and the agreements in which that is over 1% from what is owed.
    paid: i128,
    mispaid: usize,
}

fn check(name: &str, periods: usize) {
    let (simulate, period, count): (fn(&mut StdRng, &[u64]) -> Truth, _, usize) = match name {
        "cold-chain" => (truth::shipment, "26h", 1),
        "household" => (truth::household, "7 days", 4),
        "metered" => (truth::bakery, "7 days", 4),
        "availability" => (truth::press, "24h", 1),
        _ => (truth::rain, "30 days", 1),
    };
    let agreement = Agreement::example(if name == "household" { "metered" } else { name }, |file| {
        file["period"] = json!(period);
        file["periods"] = json!(count);
        if name == "cold-chain" {
            file["parameters"]["lateSeconds"] = json!("2h");
        }
        for gauge in file["sources"].as_array_mut().unwrap().iter_mut().filter(|_| name == "index-insurance") {
            gauge["unit"] = json!("mm");
            gauge["decimals"] = json!(2);
        }
    });
    assert_eq!(agreement.boundaries[0], START);
    let tolerance = agreement.limits.tolerance * count as i128 + agreement.most_hidden;
    let mut tallies = [Tally::default(); FAULTS.len()];
    let mut outside = Vec::new();
    for seed in 0..periods / count {
        let mut rng = StdRng::seed_from_u64(seed as u64);
        let truth = simulate(&mut rng, &agreement.boundaries);
        if seed < 20 {
            let perfect = |source| {
                truth.times.iter().zip(0..).map(|(time, n)| message(n, *time, (truth.value)(source, *time))).collect()
            };
            assert_eq!(agreement.pay(&Vec::from_iter((0..truth.sources).map(perfect))), (truth.owed, 0), "seed {seed}");
        }
        for (faults, tally) in FAULTS.into_iter().zip(&mut tallies) {
            let sent = Vec::from_iter((0..truth.sources).map(|source| transmit(&truth, source, faults, &mut rng)));
            let bills = settle(&agreement, &sent);
            let (due, held) = total(&bills);
            let owed = truth.owed;
            if !(due - tolerance..=due + held + tolerance).contains(&owed) {
                outside.push(format!("seed {seed}, {faults:?}: {owed} is owed, {due} due and {held} held"));
            }
            let held_periods = bills.iter().filter(|it| it.split().held > 0).count();
            if faults.loss_percent == 1 && (faults.resends || truth.is_well_within) {
                tally.promised += 1;
                tally.kept += usize::from(held == 0 && (due - owed).abs() * 200 <= owed);
            }
            tally.held_periods += held_periods;
            tally.held += held;
            tally.holding += usize::from(held > 0 && held * 100 >= owed);
            tally.owed += owed;
            let paid = paid_by_default(&bills);
            tally.paid += paid;
            tally.mispaid += usize::from((paid - owed).abs() * 100 > owed);
        }
    }
    for (faults, Tally { promised, kept, held_periods, held, owed, holding, paid, mispaid }) in
        FAULTS.into_iter().zip(tallies)
    {
        let share = 100.0 * held as f64 / owed as f64;
        println!("{name}, {faults:?}: {kept} of {promised} settle; {held_periods} periods hold {share:.3}% of the pay");
        assert!(faults.loss_percent > 1 || 2 * holding < periods / count, "the median agreement holds 1% or more");
        println!("  If no one decides, {:.3}% of what is owed is paid", 100.0 * paid as f64 / owed as f64);
        assert!(faults.loss_percent > 1 || 2 * mispaid < periods / count, "the median agreement is paid over 1% amiss");
    }
    assert!(outside.is_empty(), "beyond the tolerance and the forgiven gaps, {tolerance}: {outside:#?}");
    assert!(tallies.iter().all(|it| it.kept * 100 >= it.promised * 99), "fewer than 99% settle within 0.5%");
}

#[test]
fn long_imperfect_devices_earn_fair_pay() {
    for template in pervade_terms::templates::all() {
        check(template.name, 12);
    }
}

#[test]
fn slow_cold_chain_is_fair_in_1000_periods() {
    check("cold-chain", 1_000);
}

#[test]
fn slow_metered_is_fair_in_1000_periods() {
    check("metered", 1_000);
}

#[test]
fn slow_a_household_is_fair_in_1000_periods() {
    check("household", 1_000);
}

#[test]
fn slow_availability_is_fair_in_1000_periods() {
    check("availability", 1_000);
}

#[test]
fn slow_index_insurance_is_fair_in_1000_periods() {
    check("index-insurance", 1_000);
}
