//! Random histories in which one party lies, compared with outcomes that are computed directly from the readings.
use super::*;
use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};

const SEEDS: u64 = 24;

/// Counts the excursions in the order of time. At the same time, the colder reading comes first.
fn excursions(mut readings: Vec<(u64, i64)>) -> u64 {
    readings.sort_unstable();
    let (mut excursions, mut is_armed) = (0, true);
    for (_, degrees) in &readings {
        excursions += u64::from(is_armed && *degrees > 8);
        is_armed = *degrees <= 7 || (is_armed && *degrees <= 8);
    }
    excursions
}

struct History {
    fleet: Fleet,
    random: StdRng,
    trigger: U256,
    batches: Vec<Batch>,
    readings: Vec<(u64, i64)>,
    seen: u64,
}

impl History {
    fn new(seed: u64) -> Self {
        let (mut fleet, mut random) = (Fleet::new(), StdRng::seed_from_u64(seed));
        let trigger = fleet.open(Fleet::threshold);
        // Short spans have readings with the same time, and long ones spread over the tree of marks.
        let span = [12, 400, 3_200, 90_000][seed as usize % 4];
        let readings: Vec<_> = (0..40).map(|_| (random.random_range(0..span), random.random_range(6..11))).collect();
        let commit = |chunk: &[(u64, i64)]| {
            let messages = chunk.chunks(2).map(|pair| (TRUCK, fleet.readings(TRUCK, pair))).collect();
            fleet.commit(messages)
        };
        let batches = readings.chunks(8).map(commit).collect();
        Self { fleet, random, trigger, batches, readings, seen: 0 }
    }

    /// Delivers the firings, and updates the outcome that the contract has seen.
    fn observe(&mut self) {
        for call in events::<IThings::Triggered>(&self.fleet.harness.run_scheduled_calls()) {
            assert_eq!(call.firing.kind, FiringKind::Triggered);
            self.seen += 1;
        }
        assert_eq!(self.fleet.state(self.trigger).changes.div_ceil(2), self.seen);
    }

    /// Endorses random marks at the times of real readings.
    fn lie(&mut self, account: Address) {
        let random = &mut self.random;
        let marks = (0..4).map(|_| mark(self.readings[random.random_range(0..40)].0, random.random())).collect();
        self.fleet.send(account, &abi::endorseCall { triggerId: self.trigger, marks });
    }

    fn step(&mut self, liar: u32) {
        let id = self.trigger;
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
        let id = self.trigger;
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

#[test]
fn any_order_of_facts_stays_within_the_true_outcome_and_reaches_it() {
    for seed in 0..SEEDS {
        let mut history = History::new(seed);
        let expected = excursions(history.readings.clone());
        let (liar, cooperates) = (if history.random.random() { CARRIER } else { RETAILER }, history.random.random());
        for _ in 0..history.random.random_range(0..30) {
            history.step(liar);
            history.observe();
            assert!(history.seen <= expected, "seed {seed}: {:?} exceeds {expected:?}", history.seen);
        }
        history.finish(cooperates);
        history.observe();
        assert_eq!(history.seen, expected, "seed {seed}");
    }
}
