//! The validators as the arbiter.
//!
//! Four validators of equal power can be replaced by four others during a dispute. One of each set is hostile, and so
//! is every key that has left. An honest validator can have a damaged index or no history. Sets are bit masks.
use super::{Model, Promise, explore};

const OLD: u8 = 0x0f;
const NEW: u8 = 0xf0;
const HOSTILE: u8 = 0x11;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    OneStatementDecides,
    SetOfClosingBlockCounts,
    StatementsOutliveValidators,
    IndexIsTrusted,
    NoBackfill,
}
use Fault::*;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    is_replaced: bool,
    /// The validators that have checked their history against certified blocks, and completed it.
    checked: u8,
    right: u8,
    /// The validators that have made one and the same false statement.
    wrong: u8,
}

#[derive(Debug)]
struct Validators(Option<Fault>);

impl Validators {
    fn eligible(&self, state: State) -> u8 {
        if state.is_replaced && self.0 != Some(SetOfClosingBlockCounts) { NEW } else { OLD }
    }
}

impl Model for Validators {
    type State = State;

    fn is_over(&self, state: State) -> Result<bool, Promise> {
        let counted = if self.0 == Some(StatementsOutliveValidators) { OLD | NEW } else { self.eligible(state) };
        let needed = if self.0 == Some(OneStatementDecides) { 1 } else { OLD.count_ones() / 3 + 1 };
        let decides = |statements: u8| (statements & counted).count_ones() >= needed;
        if decides(state.wrong) { Err(Promise::FairPay) } else { Ok(decides(state.right)) }
    }

    fn successors(&self, state: State) -> Vec<State> {
        let mut next = vec![State { is_replaced: true, ..state }];
        let hostile = if state.is_replaced { HOSTILE | OLD } else { HOSTILE };
        for validator in (0..8).map(|index| 1 << index).filter(|it| self.eligible(state) & it != 0) {
            let is_checked = state.checked & validator != 0;
            if hostile & validator != 0 || (!is_checked && self.0 == Some(IndexIsTrusted)) {
                next.push(State { wrong: state.wrong | validator, ..state });
            } else if is_checked {
                next.push(State { right: state.right | validator, ..state });
            } else if validator & OLD != 0 || self.0 != Some(NoBackfill) {
                next.push(State { checked: state.checked | validator, ..state });
            }
        }
        next
    }
}

#[test]
fn the_validators_decide_rightly_while_they_are_replaced() {
    assert_eq!(explore([Validators(None)]).err(), None);
}

#[test]
fn each_planted_fault_breaks_its_promise() {
    for fault in [OneStatementDecides, SetOfClosingBlockCounts, StatementsOutliveValidators, IndexIsTrusted] {
        assert_eq!(explore([Validators(Some(fault))]), Err(Promise::FairPay), "{fault:?}");
    }
    assert_eq!(explore([Validators(Some(NoBackfill))]), Err(Promise::Ends));
}
