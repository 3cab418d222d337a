//! One period, from its end to its payment.
//!
//! One party is honest. The other orders all transactions, states anything or nothing, censors, and chooses when the
//! chain halts and when the honest node is down. If it owns the source, it also decides which readings are committed,
//! and who gets them when. A public source is the case in which everyone gets them at once. The hostile party can also
//! keep the named arbiter away.
//!
//! There are two readings, and a set of them is a bit mask. A good reading earns its mask in money, so the tolerance
//! covers the small one but not the large one. A hostile statement matters only by being equal to the honest one or
//! not, so it is a move and not a part of the state.
use super::{Model, Promise, explore};

const READINGS: [u8; 2] = [1, 4];
const ALL: u8 = 5;
const SETS: [u8; 4] = [0, 1, 4, ALL];
const TOLERANCE: u8 = 1;
/// The waiting time in blocks. It exceeds an outage and a short run of censoring proposers, of one block each.
const WAIT: u8 = 3;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    MissingIsWorstCase,
    EstimateIsAlwaysDue,
    FailurePaysNothing,
    FailureIsNeverStated,
    SilenceIsConsent,
    AnyAccountStates,
    NoArbiter,
    EarlyStatementCloses,
    StatementOutlivesStage,
    NoEarlyStatements,
    OnlyOwnerSuppliesEvidence,
    ArbiterDoesNotWait,
    ArbiterWaitsForever,
    HaltsCount,
    AnyProposerEndsStage,
    WaitCoversOnlyOutage,
    AbsentArbiterStays,
    TimeoutReleases,
    NewArbiterDoesNotWait,
    DefaultIsHalf,
    DefaultIsRefund,
    BearerAcceptsEstimate,
    NoDefault,
}
use Fault::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Bill {
    least: u8,
    most: u8,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    #[default]
    Open,
    Closed,
    Disputed,
    Held(Bill),
    Settled(u8),
    /// Settled without a ruling, with the amount that was paid and the loss that the honest party's review has shown.
    Unruled(u8, u8),
}
use Stage::*;

/// Who bears missing readings.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Bearer {
    Honest,
    Hostile,
    Neither,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Arbiter {
    #[default]
    Named,
    Absent,
    /// The validators, or an arbiter that the referee has approved.
    Replaced,
}

/// The one disturbance of a play, in addition to single censored blocks.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Disturbance {
    Halt,
    Outage,
    LongCensorship,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    stage: Stage,
    elapsed: u8,
    committed: u8,
    at_honest: u8,
    at_arbiter: u8,
    statement: Option<Bill>,
    arbiter: Arbiter,
    was_censored: bool,
    was_disturbed: bool,
}

#[derive(Debug, Clone, Copy)]
struct Game {
    fault: Option<Fault>,
    is_supplier_hostile: bool,
    /// The readings that an honest owner has, or `None` if the hostile party owns the source.
    honest_source: Option<u8>,
    /// The good readings, and therefore the amount that is owed.
    good: u8,
    /// The readings for which the terms revert, loop or return nonsense.
    fails_for: Option<u8>,
    /// Whether the other party cooperates after all.
    is_peaceful: bool,
}

impl Game {
    fn has(&self, fault: Fault) -> bool {
        self.fault == Some(fault)
    }

    /// Returns the estimate that is worst for the honest party.
    fn estimate(&self, bill: Bill) -> u8 {
        if self.is_supplier_hostile { bill.most } else { bill.least }
    }

    fn evaluate(&self, readings: u8) -> Option<Bill> {
        let exactly = |amount| Bill { least: amount, most: amount };
        let bill = Bill { least: self.good & readings, most: self.good | (ALL & !readings) };
        match (self.fails_for == Some(readings), self.fault) {
            (true, Some(FailureIsNeverStated)) => None,
            (true, Some(FailurePaysNothing)) => Some(exactly(0)),
            (true, _) => Some(Bill { least: 0, most: ALL }),
            (_, Some(MissingIsWorstCase)) => Some(exactly(bill.least)),
            _ if bill.most - bill.least <= TOLERANCE || self.has(EstimateIsAlwaysDue) => {
                Some(exactly(self.estimate(bill)))
            }
            _ => Some(bill),
        }
    }

    fn enter(&self, state: State, stage: Stage) -> State {
        match stage {
            Settled(_) | Unruled(..) => State { stage, ..State::default() },
            Held(_) => State { stage, elapsed: 0, statement: None, committed: 0, at_arbiter: 0, ..state },
            Closed if !self.has(StatementOutlivesStage) => State { stage, elapsed: 0, statement: None, ..state },
            _ => State { stage, elapsed: 0, ..state },
        }
    }

    /// Applies equal statements of the parties, or the statement of the arbiter.
    fn decide(&self, state: State, bill: Bill) -> State {
        if bill.least == bill.most {
            self.enter(state, Settled(bill.least))
        } else if state.stage != Open || self.has(EarlyStatementCloses) {
            self.enter(state, Held(bill))
        } else {
            state
        }
    }

    /// Lets the honest node state, which it does only with every committed reading.
    fn state(&self, state: State) -> State {
        let may_state = state.at_honest == state.committed && !(state.stage == Open && self.has(NoEarlyStatements));
        if may_state { State { statement: self.evaluate(state.committed), ..state } } else { state }
    }

    /// Does everything that the honest party owes.
    fn follow_protocol(&self, mut state: State) -> State {
        if let (Open, Some(readings)) = (state.stage, self.honest_source) {
            state.committed = readings;
            state.at_honest = readings;
        }
        if state.stage == Disputed && (self.honest_source.is_some() || !self.has(OnlyOwnerSuppliesEvidence)) {
            state.at_arbiter |= state.at_honest;
        }
        self.state(state)
    }

    /// Ends a block, after which the stage has run for `blocks` more.
    fn end_block(&self, state: State, blocks: u8, is_censored: bool) -> State {
        let length = match state.stage {
            Closed => 1,
            Disputed if self.has(ArbiterDoesNotWait) => 1,
            _ => WAIT - u8::from(self.has(WaitCoversOnlyOutage)),
        };
        let state = State { elapsed: length.min(state.elapsed + blocks), was_censored: is_censored, ..state };
        if is_censored && !self.has(AnyProposerEndsStage) {
            return state;
        }
        let has_passed = blocks > 0 && state.elapsed == length;
        let may_rule = state.at_arbiter == state.committed || (has_passed && !self.has(ArbiterWaitsForever));
        match state.stage {
            Open if has_passed => self.enter(state, Closed),
            Closed if has_passed && state.statement.is_none() && self.has(SilenceIsConsent) => self.lie(state),
            Closed if has_passed => self.enter(state, Disputed),
            Disputed if state.arbiter == Arbiter::Absent && has_passed => self.appeal(state),
            Disputed if state.arbiter == Arbiter::Absent => state,
            Disputed if may_rule && !self.has(NoArbiter) => {
                self.evaluate(state.at_arbiter).map_or(state, |bill| self.decide(state, bill))
            }
            _ => state,
        }
    }

    /// Lets the honest party hand an overdue dispute to another arbiter, which has no readings yet.
    fn appeal(&self, state: State) -> State {
        let replaced = State { arbiter: Arbiter::Replaced, at_arbiter: 0, ..state };
        match self.fault {
            Some(AbsentArbiterStays) => state,
            Some(TimeoutReleases) => self.lie(state),
            Some(NewArbiterDoesNotWait) => replaced,
            _ => self.enter(replaced, Disputed),
        }
    }

    /// Lets the hostile party decide alone.
    fn lie(&self, state: State) -> State {
        self.enter(state, Settled(self.estimate(Bill { least: 0, most: ALL })))
    }

    /// Returns the state after a ruling by a referee who finds the truth, and those after no ruling.
    fn release(&self, state: State, bill: Bill, bearer: Bearer) -> Vec<State> {
        let held = bill.most - bill.least;
        let middle = bill.least + held / 2;
        let worst = self.estimate(bill);
        let (by_default, shown) = match bearer {
            Bearer::Honest => (worst, held),
            Bearer::Hostile => (bill.least + bill.most - worst, 0),
            Bearer::Neither => (middle, held.div_ceil(2)),
        };
        let by_default = match self.fault {
            Some(NoDefault) => return Vec::new(),
            Some(DefaultIsHalf) => middle,
            Some(DefaultIsRefund) => bill.least,
            _ => by_default,
        };
        let mut stages = vec![Settled(self.good.clamp(bill.least, bill.most)), Unruled(by_default, shown)];
        // The hostile party accepts the estimate.
        if bearer == Bearer::Honest || self.has(BearerAcceptsEstimate) {
            stages.push(Unruled(middle, shown));
        }
        stages.into_iter().map(|stage| self.enter(state, stage)).collect()
    }

    fn disturb(&self, state: State, disturbance: Disturbance) -> State {
        let state = State { was_disturbed: true, ..state };
        match disturbance {
            // The first block after a halt comes before the backlog, even if its proposer is honest.
            Disturbance::Halt => self.end_block(state, if self.has(HaltsCount) { WAIT } else { 0 }, false),
            Disturbance::Outage => self.end_block(state, 1, false),
            Disturbance::LongCensorship => self.end_block(state, WAIT, true),
        }
    }

    /// Returns the ways in which one reading can travel.
    fn deliveries(&self, state: State, reading: u8) -> Vec<State> {
        let committed = state.committed | reading;
        let at_honest = state.at_honest | reading;
        let is_committed = committed == state.committed;
        match (self.honest_source, state.stage) {
            (Some(readings), Open) if readings & reading != 0 => vec![State { committed, at_honest, ..state }],
            (None, Open) => vec![State { committed, ..state }, State { committed, at_honest, ..state }],
            (None, Closed) if is_committed => vec![State { at_honest, ..state }],
            (_, Disputed) if is_committed => vec![State { at_arbiter: state.at_arbiter | reading, ..state }],
            _ => Vec::new(),
        }
    }
}

impl Model for Game {
    type State = State;

    fn is_over(&self, state: State) -> Result<bool, Promise> {
        let loss = |paid: u8| match self.is_supplier_hostile {
            true => paid.saturating_sub(self.good),
            false => self.good.saturating_sub(paid),
        };
        let is_decidable = self.honest_source.unwrap_or(state.at_honest) == ALL && self.fails_for != Some(ALL);
        let undisputed = self.honest_source.and_then(|readings| self.evaluate(readings));
        let is_waiting = |bill: Bill| bill.least == bill.most;
        match state.stage {
            Settled(paid) if loss(paid) > TOLERANCE => Err(Promise::FairPay),
            Unruled(paid, shown) if loss(paid) > shown => Err(Promise::SilenceWinsNothing),
            Settled(_) | Unruled(..) => Ok(true),
            Held(_) if is_decidable => Err(Promise::Automatic),
            Closed if self.is_peaceful && undisputed.is_some_and(is_waiting) => Err(Promise::Prompt),
            _ => Ok(false),
        }
    }

    fn successors(&self, state: State) -> Vec<State> {
        if let Held(bill) = state.stage {
            let bearers = [Bearer::Honest, Bearer::Hostile, Bearer::Neither];
            return bearers.into_iter().flat_map(|bearer| self.release(state, bill, bearer)).collect();
        }
        let agree = |state: State| state.statement.map_or(state, |bill| self.decide(state, bill));
        if self.is_peaceful {
            return vec![self.end_block(agree(self.follow_protocol(state)), 1, false)];
        }
        let mut next = vec![self.end_block(self.follow_protocol(state), 1, false), self.state(state), agree(state)];
        if !state.was_censored {
            next.push(self.end_block(state, 1, true));
        }
        if !state.was_disturbed {
            let all = [Disturbance::Halt, Disturbance::Outage, Disturbance::LongCensorship];
            next.extend(all.map(|disturbance| self.disturb(state, disturbance)));
        }
        if state.stage == Closed && state.statement.is_some() {
            next.push(self.enter(state, Disputed));
        }
        if state.stage == Disputed && state.arbiter == Arbiter::Named {
            next.push(State { arbiter: Arbiter::Absent, ..state });
        }
        if state.stage == Disputed && self.has(AnyAccountStates) {
            next.push(self.lie(state));
        }
        next.extend(READINGS.into_iter().flat_map(|reading| self.deliveries(state, reading)));
        next
    }
}

fn games(fault: Option<Fault>) -> Vec<Game> {
    let mut games = Vec::new();
    let choices = [None, Some(ALL), Some(4), Some(1), Some(0)];
    for (fails_for, honest_source) in choices.into_iter().flat_map(|first| choices.map(|second| (first, second))) {
        for (good, is_supplier_hostile) in SETS.into_iter().flat_map(|good| [(good, false), (good, true)]) {
            let game = Game { fault, is_supplier_hostile, honest_source, good, fails_for, is_peaceful: false };
            games.extend([game, Game { is_peaceful: true, ..game }]);
        }
    }
    games
}

#[test]
fn no_party_gains_more_than_the_tolerance_or_stalls() {
    assert_eq!(explore(games(None)).err(), None);
}

#[test]
fn each_planted_fault_breaks_its_promise() {
    let cases: [(Promise, &[Fault]); 8] = [
        (Promise::FairPay, &[MissingIsWorstCase, EstimateIsAlwaysDue, FailurePaysNothing]),
        (Promise::FairPay, &[SilenceIsConsent, AnyAccountStates, TimeoutReleases]),
        (Promise::SilenceWinsNothing, &[DefaultIsHalf, DefaultIsRefund, BearerAcceptsEstimate]),
        (Promise::Automatic, &[EarlyStatementCloses, StatementOutlivesStage, OnlyOwnerSuppliesEvidence]),
        (Promise::Automatic, &[ArbiterDoesNotWait, HaltsCount, AnyProposerEndsStage, WaitCoversOnlyOutage]),
        (Promise::Automatic, &[NewArbiterDoesNotWait]),
        (Promise::Prompt, &[NoEarlyStatements]),
        (Promise::Ends, &[FailureIsNeverStated, NoArbiter, ArbiterWaitsForever, AbsentArbiterStays, NoDefault]),
    ];
    for (promise, faults) in cases {
        for fault in faults {
            assert_eq!(explore(games(Some(*fault))), Err(promise), "{fault:?}");
        }
    }
}
