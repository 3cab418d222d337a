//! Random games between an honest party and an adversary, on the real contract.
//!
//! The adversary is the other party. It also holds a gateway key of the arbiter, one validator and every key that has
//! left the validator set. It censors its blocks, halts the chain, and withholds the readings of a source that it owns.
//! It proposes, replaces, declines and revives amendments, and can keep the named arbiter away. The terms are a model:
//! an amount is a price plus two readings, of which the tolerance covers only the smaller.
//!
//! `GAMES` sets the number of games, and `SEED` their random numbers.
mod adversary;
mod amending;
mod checker;
mod honest;

use super::*;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::collections::{BTreeMap, BTreeSet};

/// The least and the most that each reading of a payee can add to its amount.
const RANGES: [(i128, i128); 2] = [(0, TOLERANCE), (-10, 40)];
const TOLERANCE: i128 = 2;
const READINGS_MAX: i128 = RANGES[0].1 + RANGES[1].1;
const BEARERS: [Bearer; 3] = [Bearer::Supplier, Bearer::Customer, Bearer::Neither];
/// Games share a chain, so that whatever one leaves behind can harm the next.
const GAMES_PER_CHAIN: u64 = 200;
const BLOCKS_MAX: usize = 2_000;
/// The periods of an agreement with all of its extensions.
const ROUNDS: usize = 4;
/// The seconds after the start for which an absent arbiter stays away, if the honest party cannot replace it.
const ABSENCE: u64 = 250;

#[derive(Debug)]
struct Reading {
    value: i128,
    /// Whether it was committed before its period closed.
    is_committed: bool,
}

/// The physical truth of a period, and what its events have told the players.
#[derive(Debug, Default)]
struct Round {
    readings: Vec<[Reading; 2]>,
    /// The seconds after the end for which an honest source is down.
    outage: u64,
    /// Whether an honest source has lost its larger readings.
    has_gap: bool,
    deferred: u64,
    is_complete: bool,
    /// The stage with a running deadline, and the earliest time at which that passes.
    deadline: Option<(Stage, u64)>,
    /// The honest party's statements, with their version and stage.
    stated: Vec<(u16, Stage, Statement)>,
    decided: Option<Statement>,
    /// The money of the offer that was in force at the decision.
    money: Option<Money>,
    settled: Option<Vec<i128>>,
    is_corrected: bool,
}

impl Round {
    fn stage(&self) -> Stage {
        self.deadline.map_or(Stage::Open, |(stage, _)| stage)
    }

    fn price(&self, money: &Money) -> i128 {
        (money.maxCharge / self.readings.len() as u128).cast_signed() - READINGS_MAX
    }

    /// Returns what a payee is owed under an offer.
    fn truth(&self, payee: usize, money: &Money) -> i128 {
        self.price(money) + self.readings[payee].iter().map(|reading| reading.value).sum::<i128>()
    }

    /// Returns the least and the most that a payee can be owed by the committed readings.
    fn range(&self, payee: usize, money: &Money) -> (i128, i128) {
        let readings = self.readings[payee].iter().zip(RANGES);
        let ranges = readings.map(|(it, range)| if it.is_committed { (it.value, it.value) } else { range });
        let price = self.price(money);
        ranges.fold((price, price), |sum, range| (sum.0 + range.0, sum.1 + range.1))
    }
}

struct Game<'a> {
    deal: &'a mut Deal,
    random: &'a mut StdRng,
    /// How often each kind of ending has occurred in all games.
    seen: &'a mut BTreeMap<String, u64>,
    honest: Address,
    hostile: Address,
    is_source_hostile: bool,
    is_arbiter_absent: bool,
    rounds: Vec<Round>,
    /// The periods that both parties have funded, up to any notice.
    periods: u16,
    version: u16,
    /// All amendments that have been proposed.
    proposals: Vec<Offer>,
    /// The amendments that an account has signed, and that neither it nor their proposer has taken back.
    signatures: BTreeSet<(B256, Address)>,
    /// The payees and amounts of the lump sums that the escrow must have paid.
    lump_sums: Vec<(usize, i128)>,
    /// How often an arbiter has been called.
    disputes: i128,
    has_ended: bool,
}

impl<'a> Game<'a> {
    fn new(deal: &'a mut Deal, random: &'a mut StdRng, seen: &'a mut BTreeMap<String, u64>, sample: &Offer) -> Self {
        let periods = [1, 1, 2, 3][random.random_range(0..4)];
        let payees = random.random_range(1..=2usize);
        let (honest, hostile) = if random.random() { (SUPPLIER, CUSTOMER) } else { (CUSTOMER, SUPPLIER) };
        let mut offer = Offer { proposer: hostile, annexBytes: 1, ..offer(deal.now(), periods) };
        offer.payees = [SUPPLIER, PAYEE][..payees].to_vec();
        offer.annexRoot = B256::new(random.random());
        offer.money.maxCharge = READINGS_MAX.unsigned_abs() * payees as u128;
        offer.money.maxCredit = 10 * payees as u128;
        offer.money.gapBearer = BEARERS[random.random_range(0..3)];
        if random.random_ratio(1, 3) {
            offer.timing.minimumEnd = random.random_range(deal.now()..=offer.end());
            offer.timing.noticeSeconds = random.random_range(0..30);
        }
        match random.random_range(0..5) {
            0 => on_account(&mut offer),
            1 => offer.money.token = sample.money.token,
            _ => {}
        }
        match random.random_range(0..4) {
            0 => (offer.streams, offer.annexBytes) = (sample.streams.clone(), 0),
            1 | 2 => {}
            _ => offer.arbiter = Address::ZERO,
        }
        if random.random() {
            offer.referee = Address::ZERO;
        }
        deal.offer = offer;
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            let mut reading =
                |(low, high): (i128, i128)| Reading { value: random.random_range(low..=high), is_committed: false };
            let readings = (0..payees).map(|_| RANGES.map(&mut reading)).collect();
            let outage = random.random_range(0..=15);
            let deferred = random.random_range(0..2);
            rounds.push(Round {
                readings,
                outage,
                has_gap: random.random_ratio(1, 6),
                deferred,
                is_complete: random.random_ratio(1, 8),
                ..Round::default()
            });
        }
        Self {
            is_source_hostile: random.random(),
            is_arbiter_absent: random.random(),
            periods: random.random_range(1..=deal.offer.period_count()),
            deal,
            random,
            seen,
            honest,
            hostile,
            rounds,
            version: 0,
            proposals: Vec::new(),
            signatures: BTreeSet::new(),
            lump_sums: Vec::new(),
            disputes: 0,
            has_ended: false,
        }
    }

    fn play(&mut self) {
        // The adversary may have played this account in the previous game, and named one of its own keys.
        self.deal.set_agent(self.honest, AGENT);
        let before = self.balances();
        while self.deal.propose(self.periods).is_err() {
            assert!(self.periods < self.deal.offer.bound_periods(0, self.deal.now()));
            self.periods += 1;
        }
        self.deal.accept(self.honest, self.deal.offer.period_count()).unwrap();
        if self.deal.offer.is_on_account() {
            self.periods = self.deal.offer.period_count();
        }
        let mut censored = 0;
        for _ in 0..BLOCKS_MAX {
            if self.has_ended {
                // Corrections are still possible.
                (0..3).for_each(|_| self.negotiate());
                self.correct();
                self.correct_fee();
                return self.check(&before);
            }
            censored = if self.random.random_ratio(1, 40) { 8 } else { 0.max(censored - 1) };
            let proposer = if censored > 0 { 0 } else { self.random.random_range(0..4) };
            let is_halted = self.random.random_ratio(1, 50);
            self.deal.start_block(proposer, if is_halted { 40 } else { 9 });
            while self.random.random_ratio(3, 5) {
                self.attack();
            }
            // The first block after a halt comes before the backlog.
            if proposer != 0 && !is_halted {
                self.follow_protocol();
            }
            self.deal.end_block();
        }
        panic!("the funds are locked: {:?}", self.rounds);
    }

    /// Makes a call, and follows its events.
    fn call(&mut self, call: impl FnOnce(&mut Deal) -> Sent) -> Sent {
        let replaced = self.deal.offer.clone();
        call(self.deal)?;
        let is_amended = !self.deal.events::<abi::Amended>().is_empty();
        if is_amended {
            self.check_amendment(&replaced);
            self.follow_amendment();
        }
        let is_same_dispute = is_amended && self.deal.offer.arbiter == replaced.arbiter;
        for event in self.deal.events::<abi::StageStarted>() {
            self.rounds[usize::from(event.period)].deadline = Some((event.stage, event.earliestEnd));
            self.disputes += i128::from(event.stage == Stage::Disputed && !is_same_dispute);
        }
        for event in self.deal.events::<abi::Decided>() {
            let round = &mut self.rounds[usize::from(event.period)];
            assert!(round.decided.replace(event.statement).is_none(), "decided twice");
            round.money = Some(self.deal.offer.money.clone());
            if round.is_complete {
                self.periods = event.period + 1;
            }
        }
        for event in self.deal.events::<abi::Settled>() {
            assert!(self.rounds[usize::from(event.period)].settled.replace(event.amounts).is_none(), "settled twice");
            self.count(format!("{:?} with shares: {}", event.decider, !event.shares.is_empty()));
        }
        self.has_ended |= !self.deal.events::<abi::PhaseChanged>().is_empty();
        Ok(())
    }

    fn first_undecided(&self) -> usize {
        self.rounds.iter().take_while(|round| round.decided.is_some()).count()
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.random.random_range(0..choices.len())].clone()
    }

    fn count(&mut self, ending: String) {
        *self.seen.entry(ending).or_default() += 1;
    }
}

#[test]
fn long_the_adversary_gains_nothing_beyond_the_guarantee() {
    let setting = |name, default: u64| std::env::var(name).map_or(default, |value| value.parse().unwrap());
    let games = setting("GAMES", 600);
    let seed = setting("SEED", 0);
    let mut seen = BTreeMap::new();
    for chain in 0..games.div_ceil(GAMES_PER_CHAIN) {
        let seed = seed.wrapping_add(chain);
        println!("SEED={seed}");
        // The first agreement stays open, so the contract always has funds of others to lose.
        let mut deal = Deal::new(3).in_tokens().private(SUPPLIER).started();
        deal.set_policy(OPERATOR, &PARTIES, ROLE_ARBITER);
        let mut random = StdRng::seed_from_u64(seed);
        let sample = deal.offer.clone();
        (0..GAMES_PER_CHAIN).for_each(|_| Game::new(&mut deal, &mut random, &mut seen, &sample).play());
    }
    println!("{seen:#?}");
    assert_eq!(seen.len(), 14, "the games must reach six endings, seven kinds of amendment and a replaced validator");
}
