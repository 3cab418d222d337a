//! An exhaustive check of the settlement game, which shares no code with the implementation.
//!
//! One party is honest. The other orders all transactions, proposes runs of blocks without the honest ones, and chooses
//! when the chain halts. A trip has one reading per slot, and pays one unit for each slot that is known to be cold.
//! Sets of slots are bit masks. `docs/decisions/0070-measurements.md` discusses the results.
use alloy_primitives::map::HashMap;
use std::collections::BTreeSet;

const SLOTS: u8 = 2;
const ALL: u8 = (1 << SLOTS) - 1;
/// The length of a stage in blocks. A run of censoring blocks can be longer.
const STAGE_BLOCKS: u8 = 2;
const CENSORED_BLOCKS_MAX: u8 = STAGE_BLOCKS + 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Party {
    Supplier,
    Customer,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Safeguard {
    /// Statements must be equal, or the arbiter decides. Otherwise the outcome is their bitwise AND.
    Arbiter,
    /// A halt does not count toward a deadline.
    Uptime,
    /// A deadline passes only in a block of an honest proposer.
    HonestProposer,
    /// The supplier cannot alter a reading.
    PinnedKey,
    /// A gap costs as much as a warm slot. Otherwise it is free.
    CostlyGaps,
}
use Safeguard::*;

const DESIGN: [Safeguard; 5] = [Arbiter, Uptime, HonestProposer, PinnedKey, CostlyGaps];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Attack {
    Halt,
    Censor,
    Forge,
    Withhold,
    Lie,
    StaySilent,
}
use Attack::*;

const ATTACKS: [Attack; 6] = [Halt, Censor, Forge, Withhold, Lie, StaySilent];

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Statement {
    covered: u8,
    exposed: u8,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Stage {
    #[default]
    Grace,
    Stating,
    Collecting,
    Ruling,
    Final(Statement),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct State {
    stage: Stage,
    elapsed: u8,
    censored: u8,
    has_halted: bool,
    /// Whether the current block already has the honest transactions.
    has_honest: bool,
    committed: Statement,
    at_customer: u8,
    at_arbiter: u8,
    statements: [Option<Statement>; 2],
}

struct Game<'a> {
    rules: &'a [Safeguard],
    attacks: &'a [Attack],
    hostile: Party,
    warm: u8,
}

impl Game<'_> {
    fn can(&self, party: Party, attack: Attack) -> bool {
        self.hostile == party && self.attacks.contains(&attack)
    }

    fn state(&self, mut state: State, party: Party, statement: Statement) -> State {
        if matches!(state.stage, Stage::Grace | Stage::Final(_)) {
            return state;
        }
        state.statements[party as usize].get_or_insert(statement);
        match state.statements {
            [Some(first), Some(second)] if first == second => State { stage: Stage::Final(first), ..state },
            [Some(_), Some(_)] if state.stage == Stage::Stating => self.time_out(state),
            _ => state,
        }
    }

    fn time_out(&self, state: State) -> State {
        let [first, second] = state.statements.map(Option::unwrap_or_default);
        let both = Statement { covered: first.covered & second.covered, exposed: first.exposed & second.exposed };
        let stage = match state.stage {
            Stage::Grace => Stage::Stating,
            Stage::Stating if self.rules.contains(&Arbiter) => Stage::Collecting,
            Stage::Stating => Stage::Final(both),
            _ => Stage::Ruling,
        };
        State { stage, elapsed: 0, ..state }
    }

    /// Does everything that the nodes owe, unless an attack lets the hostile one refrain from it.
    fn follow_protocol(&self, mut state: State) -> State {
        if !self.can(Party::Supplier, Withhold) {
            if state.stage == Stage::Grace {
                let exposed = state.committed.exposed | (self.warm & !state.committed.covered);
                state.committed = Statement { covered: ALL, exposed };
            }
            (state.at_customer, state.at_arbiter) = (state.committed.covered, state.committed.covered);
        }
        for (party, held) in [(Party::Supplier, state.committed.covered), (Party::Customer, state.at_customer)] {
            if held == state.committed.covered && !self.can(party, StaySilent) {
                state = self.state(state, party, state.committed);
            }
        }
        let held = state.at_arbiter | if self.hostile == Party::Customer { 0 } else { state.at_customer };
        if state.stage == Stage::Ruling || (state.stage == Stage::Collecting && held == state.committed.covered) {
            state.stage = Stage::Final(Statement { covered: held, exposed: held & state.committed.exposed });
        }
        State { has_honest: true, ..state }
    }

    fn end_block(&self, state: State, blocks: u8, has_honest_proposer: bool) -> State {
        let state = State { elapsed: STAGE_BLOCKS.min(state.elapsed + blocks), has_honest: false, ..state };
        let may_pass = has_honest_proposer || !self.rules.contains(&HonestProposer);
        if blocks > 0 && state.elapsed == STAGE_BLOCKS && may_pass { self.time_out(state) } else { state }
    }

    fn successors(&self, state: State) -> Vec<State> {
        let mut next = Vec::new();
        if state.has_honest {
            next.push(self.end_block(State { censored: 0, ..state }, 1, true));
        } else {
            next.push(self.follow_protocol(state));
            if self.attacks.contains(&Censor) && state.censored < CENSORED_BLOCKS_MAX {
                next.push(self.end_block(State { censored: state.censored + 1, ..state }, 1, false));
            }
            // The first block after a halt comes before the backlog, even if its proposer is honest.
            if self.attacks.contains(&Halt) && !state.has_halted {
                let blocks = if self.rules.contains(&Uptime) { 0 } else { STAGE_BLOCKS };
                next.push(self.end_block(State { has_halted: true, ..state }, blocks, true));
            }
        }
        let Statement { covered, exposed } = state.committed;
        for slot in (0..SLOTS).map(|index| 1 << index).filter(|_| self.hostile == Party::Supplier) {
            if covered & slot != 0 {
                next.push(State { at_customer: state.at_customer | slot, ..state });
                next.push(State { at_arbiter: state.at_arbiter | slot, ..state });
            } else if state.stage == Stage::Grace {
                let commit = |exposed| State { committed: Statement { covered: covered | slot, exposed }, ..state };
                next.push(commit(exposed | (self.warm & slot)));
                next.extend(
                    (self.attacks.contains(&Forge) && !self.rules.contains(&PinnedKey)).then(|| commit(exposed)),
                );
            }
        }
        for covered in (0..=ALL).filter(|_| self.attacks.contains(&Lie)) {
            next.extend(
                (0..=ALL).map(|any| self.state(state, self.hostile, Statement { covered, exposed: any & covered })),
            );
        }
        next.retain(|next| *next != state);
        next
    }

    /// Returns whether the honest party can lose from this state, and checks that every play ends.
    fn can_lose(&self, state: State, seen: &mut HashMap<State, Option<bool>>) -> bool {
        if let Stage::Final(Statement { covered, exposed }) = state.stage {
            let paid = if self.rules.contains(&CostlyGaps) { covered } else { ALL } & !exposed;
            let (paid, owed) = (paid.count_ones(), (ALL & !self.warm).count_ones());
            return if self.hostile == Party::Supplier { paid > owed } else { paid < owed };
        }
        if let Some(known) = seen.get(&state) {
            return known.unwrap_or_else(|| panic!("a play can go on forever from {state:?}"));
        }
        seen.insert(state, None);
        let can_lose = self.successors(state).into_iter().any(|next| self.can_lose(next, seen));
        seen.insert(state, Some(can_lose));
        can_lose
    }
}

/// Returns the parties that can gain on any trip.
fn winners(rules: &[Safeguard], attacks: &[Attack]) -> BTreeSet<Party> {
    let wins =
        |hostile, warm| Game { rules, attacks, hostile, warm }.can_lose(State::default(), &mut HashMap::default());
    [Party::Supplier, Party::Customer]
        .into_iter()
        .filter(|hostile| (0..=ALL).any(|warm| wins(*hostile, warm)))
        .collect()
}

#[test]
fn no_party_can_gain_or_stall() {
    assert_eq!(winners(&DESIGN, &ATTACKS), [].into());
}

#[test]
fn every_safeguard_is_necessary() {
    for removed in DESIGN {
        let rules: Vec<_> = DESIGN.into_iter().filter(|safeguard| *safeguard != removed).collect();
        assert!(!winners(&rules, &ATTACKS).is_empty(), "{removed:?}");
    }
}

#[test]
fn merged_endorsements_with_deadlines_in_real_time_lose_to_each_single_attack() {
    let winners = |attacks: &[Attack]| winners(&[CostlyGaps], attacks);
    assert_eq!(winners(&[]), [].into());
    for attack in [Halt, Censor, StaySilent] {
        assert_eq!(winners(&[attack]), [Party::Customer].into(), "{attack:?}");
    }
    assert_eq!(winners(&[Lie]), [Party::Supplier, Party::Customer].into());
    assert_eq!(winners(&[Forge]), [Party::Supplier].into());
}
