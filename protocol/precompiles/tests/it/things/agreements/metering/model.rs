//! Compares public and private totals with a reference model in random histories, which are shuffled, duplicated and
//! split differently each time. The model keeps all readings, knows which are false, and prices second by second.
//! `trigger_model` runs it together with the models of the triggers.
use super::*;
use pervade_semantics::counter;
use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};

const METERS: usize = 12;

/// Returns the true readings of a meter, at irregular times and often with a rollover.
fn history(random: &mut StdRng, device: usize) -> Vec<Sample> {
    let (mut values, density) = ([random.random_range(99_700..100_000), 500], random.random_range(0.02..0.6));
    let every_second = (BEGIN - 15..END + 15).filter_map(|time| {
        values = values.map(|value| (value + random.random_range(1..=3)) % 100_000);
        random.random_bool(density).then_some(Sample { device, time, values })
    });
    every_second.collect()
}

fn expected(samples: &[Sample], weights: [[i64; 2]; 3]) -> Bill {
    let (mut amount, mut is_estimated, mut is_doubtful) = (0, false, false);
    for register in [0, 1] {
        let price = |second: u64| weights[(second - BEGIN) as usize / 40][register];
        let mut unknown: Vec<_> = (BEGIN..END).collect();
        for pair in samples.windows(2) {
            let (from, to) = (pair[0].time, pair[1].time);
            let (seconds, is_gap) = (from.max(BEGIN)..to.min(END), to - from > 15);
            if seconds.is_empty() || (is_gap && seconds != (from..to)) {
                continue;
            }
            let increase = (100_000 + pair[1].values[register] - pair[0].values[register]) % 100_000;
            let units = increase * (seconds.end - from) / (to - from) - increase * (seconds.start - from) / (to - from);
            let mut prices: Vec<_> = seconds.clone().flat_map(|second| [price(second); 3]).collect();
            prices.sort_unstable();
            amount += prices[..units as usize].iter().sum::<i64>();
            is_estimated |= is_gap && prices.first() != prices.last();
            unknown.retain(|second| !seconds.contains(second));
        }
        amount += unknown.iter().map(|second| 3 * price(*second).min(0)).sum::<i64>();
        is_doubtful |= !unknown.is_empty();
    }
    let quality = if is_estimated { Quality::Estimated } else { Quality::Measured };
    bill(amount.into(), if is_doubtful { Quality::Doubtful } else { quality })
}

fn after_reset(values: [u64; 2]) -> [u64; 2] {
    values.map(|value| (value + 20_000) % 100_000)
}

fn bills(
    visibility: Visibility,
    random: &mut StdRng,
    samples: &[Sample],
    resets: &[Sample],
    weights: [[i64; 2]; 3],
) -> Vec<Bill> {
    let mut community = Community::new(visibility, METERS).funded(short_tariff(weights));
    let mut all: Vec<_> = samples.iter().flat_map(|sample| vec![*sample; random.random_range(1..=2)]).collect();
    all.shuffle(random);
    community.trip.block(END + 15 - START);
    all.chunks(random.random_range(5..150)).for_each(|batch| community.submit(batch));
    for &Sample { device, time, values } in resets {
        let (successor, first) = (community.meters[device].clone(), after_reset(values).into());
        community.exchange(Exchange { meter: device as u32, time, successor, last: values.into(), first });
    }
    community.close()
}

pub(super) fn random_weights(random: &mut StdRng) -> [[i64; 2]; 3] {
    [(); 3].map(|()| [random.random_range(-10..40), random.random_range(-20..5)])
}

/// Checks the histories of one seed, and returns the qualities of their totals.
pub(crate) fn check_totals(seed: u64) -> Vec<u8> {
    let random = &mut StdRng::seed_from_u64(seed);
    let (weights, mut samples, mut resets, mut model) = (random_weights(random), Vec::new(), Vec::new(), Vec::new());
    for device in 0..METERS {
        let mut history = history(random, device);
        model.push(expected(&history, weights));
        // A reset that is declared with its true values changes nothing.
        let index = random.random_range(0..=2 * history.len());
        resets.extend(history.get(index).copied());
        history.iter_mut().skip(index).for_each(|sample| sample.values = after_reset(sample.values));
        samples.extend(history);
        samples.push(Sample { device, time: random.random_range(BEGIN - 15..END + 15), values: [50_000, 0] });
    }
    for visibility in [Public, Private] {
        assert_eq!(bills(visibility, random, &samples, &resets, weights), model, "seed {seed}, {visibility:?}");
    }
    model.iter().map(|bill| bill.quality).collect()
}

#[test]
fn a_verifier_with_all_readings_gets_the_total_of_the_chain_even_for_noise() {
    let random = &mut StdRng::seed_from_u64(1);
    let weights = random_weights(random);
    let mut noise = |device| Sample {
        device,
        time: random.random_range(BEGIN - 20..END + 20),
        values: [random.random_range(0..60), random.random_range(0..3)],
    };
    let samples: Vec<_> = (0..60 * METERS).map(|index| noise(index % METERS)).collect();
    let Tariff { boundaries, registers, .. } = short_tariff(weights);
    let counter = counter::Counter { max_per_hour: 10_800, resolution: 1, modulus: 100_000 };
    let register =
        |it: Register| counter::Register { counter, fallback_min: 0, fallback_max: 10_800, weights: it.weights };
    let tariff = counter::Tariff { boundaries, max_gap: 15, registers: registers.into_iter().map(register).collect() };
    for (device, bill) in bills(Public, random, &samples, &[], weights).into_iter().enumerate() {
        let total = tariff.total(&[0, 1].map(|register| {
            let own = samples.iter().filter(|sample| sample.device == device);
            let readings = own.map(|sample| counter::Reading { time: sample.time, value: sample.values[register] });
            counter::Series { readings: readings.collect(), ..counter::Series::default() }
        }));
        assert_eq!((bill.amount, bill.quality), (total.amount, total.quality as u8));
    }
}
