//! Random histories in which one party lies, compared with outcomes that are computed directly from the readings.
use super::*;
use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};
use std::collections::BTreeSet;

const SEEDS: u64 = 24;

/// The outcome of the threshold and of the exposure trigger.
#[derive(Debug, Default, PartialEq)]
struct Outcome {
    excursions: u64,
    exposed_seconds: u64,
    covered_seconds: u64,
    exposure_firings: u64,
}

impl Outcome {
    /// Sorts the readings by time. At the same time, the colder one comes first.
    fn of(mut readings: Vec<(u64, i64)>) -> Self {
        readings.sort_unstable();
        let (mut excursions, mut is_armed) = (0, true);
        for (_, degrees) in &readings {
            excursions += u64::from(is_armed && *degrees > 8);
            is_armed = *degrees <= 7 || (is_armed && *degrees <= 8);
        }
        let seconds_above = |limit| {
            let above = readings.iter().filter(|(second, degrees)| *second < 3_000 && *degrees > limit);
            above.map(|(second, _)| second / 10).collect::<BTreeSet<_>>().len() as u64 * 10
        };
        let (exposed_seconds, covered_seconds) = (seconds_above(8), seconds_above(i64::MIN));
        Self { excursions, exposed_seconds, covered_seconds, exposure_firings: (exposed_seconds >= 25).into() }
    }

    fn is_within(&self, all: &Self) -> bool {
        self.excursions <= all.excursions
            && self.exposed_seconds <= all.exposed_seconds
            && self.covered_seconds <= all.covered_seconds
            && self.exposure_firings <= all.exposure_firings
    }
}

struct History {
    fleet: Fleet,
    random: StdRng,
    /// The threshold and the exposure trigger.
    triggers: [U256; 2],
    batches: Vec<Batch>,
    readings: Vec<(u64, i64)>,
    seen: Outcome,
}

impl History {
    fn new(seed: u64) -> Self {
        let (mut fleet, mut random) = (Fleet::new(), StdRng::seed_from_u64(seed));
        let triggers = [fleet.open(Fleet::threshold), fleet.open(Fleet::exposure)];
        // Short spans have readings with the same time, and long ones spread over the tree of marks.
        let span = [12, 400, 3_200, 90_000][seed as usize % 4];
        let readings: Vec<_> = (0..40).map(|_| (random.random_range(0..span), random.random_range(6..11))).collect();
        let commit = |chunk: &[(u64, i64)]| {
            let messages = chunk.chunks(2).map(|pair| (TRUCK, fleet.readings(TRUCK, pair))).collect();
            fleet.commit(messages)
        };
        let batches = readings.chunks(8).map(commit).collect();
        Self { fleet, random, triggers, batches, readings, seen: Outcome::default() }
    }

    /// Delivers the firings, and updates the outcome that the contract has seen.
    fn observe(&mut self) {
        for call in events::<IThings::Triggered>(&self.fleet.harness.run_scheduled_calls()) {
            assert_eq!(call.firing.kind, FiringKind::Triggered);
            let seen = &mut self.seen;
            *if call.triggerId == self.triggers[0] { &mut seen.excursions } else { &mut seen.exposure_firings } += 1;
        }
        (self.seen.exposed_seconds, self.seen.covered_seconds) = self.fleet.exposed(self.triggers[1]);
        assert_eq!(self.fleet.state(self.triggers[0]).changes.div_ceil(2), self.seen.excursions);
    }

    /// Endorses random marks at the times of real readings, and random slots.
    fn lie(&mut self, account: Address) {
        let random = &mut self.random;
        let marks = (0..4).map(|_| mark(self.readings[random.random_range(0..40)].0, random.random())).collect();
        self.fleet.send(account, &abi::endorseCall { triggerId: self.triggers[0], marks, slots: vec![] });
        let covered = U256::from_limbs([(); 4].map(|()| random.random::<u64>() & 0x5555_5555_5555_5555));
        let bits = if random.random() { covered } else { covered | (covered << 1) };
        let slots = vec![SlotWord { index: random.random_range(0..2), bits }];
        self.fleet.send(account, &abi::endorseCall { triggerId: self.triggers[1], marks: vec![], slots });
    }

    fn step(&mut self, liar: u32) {
        let id = self.triggers[self.random.random_range(0..2)];
        let mut known = self.batches.clone();
        known.shuffle(&mut self.random);
        known.truncate(self.random.random_range(1..=known.len()));
        match self.random.random_range(0..4) {
            0 => self.lie(if liar == CARRIER { OWNER } else { OTHER }),
            1 => {
                let disclosures = vec![known[0].disclosure(TRUCK, self.random.random_range(0..4))];
                self.fleet.send(RELAYER, &abi::discloseCall { triggerId: id, disclosures });
            }
            party => {
                let judge = self.fleet.judge(id, &known);
                self.fleet.run_agent(&judge, if party == 2 { CARRIER } else { RETAILER });
            }
        }
    }

    /// Completes the outcome, either together or by the disclosures of one party.
    fn finish(&mut self, cooperates: bool) {
        for id in self.triggers {
            let judge = self.fleet.judge(id, &self.batches);
            if cooperates {
                while self.fleet.run_agent(&judge, CARRIER) | self.fleet.run_agent(&judge, RETAILER) {}
            } else {
                let disclosure = |unproven: &queries::Unproven| {
                    let source = unproven.source.unwrap();
                    let whole = self.batches[source.batch as usize - 1].disclosure(TRUCK, source.index);
                    Disclosure { readingTimeMs: source.time_ms, ..whole }
                };
                let disclosures = self.fleet.unproven(&judge).iter().map(disclosure).collect();
                self.fleet.send(RELAYER, &abi::discloseCall { triggerId: id, disclosures });
            }
            assert_eq!(self.fleet.unproven(&judge), []);
        }
    }
}

#[test]
fn any_order_of_facts_stays_within_the_true_outcome_and_reaches_it() {
    for seed in 0..SEEDS {
        let mut history = History::new(seed);
        let expected = Outcome::of(history.readings.clone());
        let (liar, cooperates) = (if history.random.random() { CARRIER } else { RETAILER }, history.random.random());
        for _ in 0..history.random.random_range(0..30) {
            history.step(liar);
            history.observe();
            assert!(history.seen.is_within(&expected), "seed {seed}: {:?} exceeds {expected:?}", history.seen);
        }
        history.finish(cooperates);
        history.observe();
        assert_eq!(history.seen, expected, "seed {seed}");
    }
}
