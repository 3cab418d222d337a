//! A counter across three periods, each of which is decided as `period` checks.
//!
//! The counter has a reading at each time from 0 to 6, and advances by one unit between two of them. Every evaluation
//! can see other readings, and can fail. The time after the last reading gets an estimate, which is too high or too
//! low. Any period can be the last one that is funded, and an amendment can cut it for a move. A set of units is a bit
//! mask. Amendments have changed the price of each unit, which can be negative.
use super::{Model, Promise, explore};

const PERIOD: u8 = 2;
const END: u8 = 3 * PERIOD;
const PRICES: [i8; END as usize] = [3, -2, 1, 2, 2, -1];
/// What the meter's history can suggest for one unit.
const ESTIMATES: [i8; 2] = [0, 4];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    /// A period starts at the last earlier reading that it sees.
    NoCarry,
    FailureKeepsCarry,
    /// Only the last period of the offer is told that it is the last.
    DefersToUnfundedPeriod,
    /// A move ends the agreement with the running period, although the next tenant pays from the move.
    MoveKeepsWholePeriod,
    /// An amendment can end the agreement with a period that was not billed as the last one.
    EndsWithDecidedPeriod,
    EstimateIsNotDeducted,
    HighEstimateIsNotRefunded,
    NewPriceAppliesToBacklog,
}
use Fault::*;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    start: u8,
    /// The time of the last billed reading.
    carry: u8,
    /// What the last bill has charged for the time after that reading.
    estimate: i8,
    /// The units that a bill has charged or held.
    billed: u8,
    is_billed_twice: bool,
    paid: i8,
    has_ended: bool,
}

#[derive(Debug)]
struct Meter(Option<Fault>);

fn cost(from: u8, to: u8) -> i8 {
    PRICES[from.into()..to.into()].iter().sum()
}

impl Meter {
    /// Closes a period that ends at `end`, and whose bill reaches `to` or has failed.
    fn close(&self, state: State, end: u8, to: Option<u8>, estimate_per_unit: i8) -> State {
        // A failure holds everything up to the end, and the referee finds its cost.
        let until = if self.0 == Some(MoveKeepsWholePeriod) && state.has_ended { state.start + PERIOD } else { end };
        let until = to.filter(|to| *to < end).unwrap_or(until);
        let units = (1 << until) - (1 << state.carry);
        let measured = match self.0 {
            Some(NewPriceAppliesToBacklog) if until > state.start => {
                cost(state.start, until)
                    + cost(state.start, state.start + 1) * (state.start - state.carry).cast_signed()
            }
            _ => cost(state.carry, until),
        };
        let deducted = match self.0 {
            Some(EstimateIsNotDeducted) => 0,
            Some(HighEstimateIsNotRefunded) if state.estimate > 0 => state.estimate.min(measured),
            _ => state.estimate,
        };
        let estimate = estimate_per_unit * end.saturating_sub(until).cast_signed();
        State {
            start: end,
            carry: if self.0 == Some(FailureKeepsCarry) && to.is_none() { state.carry } else { until },
            estimate,
            billed: state.billed | units,
            is_billed_twice: state.billed & units != 0,
            paid: state.paid + measured + estimate - deducted,
            ..state
        }
    }
}

impl Model for Meter {
    type State = State;

    fn is_over(&self, state: State) -> Result<bool, Promise> {
        if state.is_billed_twice || (state.has_ended && state.billed != (1 << state.start) - 1) {
            Err(Promise::BilledOnce)
        } else if state.has_ended && state.paid != cost(0, state.start) {
            Err(Promise::FairPay)
        } else {
            Ok(state.has_ended)
        }
    }

    fn successors(&self, state: State) -> Vec<State> {
        let mut next = Vec::new();
        if state.start == 0 || self.0 == Some(EndsWithDecidedPeriod) {
            next.push(State { has_ended: true, ..state });
        }
        let whole = state.start + PERIOD;
        let starts = if self.0 == Some(NoCarry) { 0..=state.start } else { state.carry..=state.carry };
        for carry in starts {
            for (end, has_ended) in [(whole - 1, true), (whole, true), (whole, whole == END)] {
                // The last period holds what it cannot prove. Any other stops at the last reading that it sees.
                let is_last = if self.0 == Some(DefersToUnfundedPeriod) { end == END } else { has_ended };
                for to in (if is_last { end } else { carry }..=end).map(Some).chain([None]) {
                    let state = State { carry, has_ended, ..state };
                    next.extend(ESTIMATES.map(|estimate| self.close(state, end, to, estimate)));
                }
            }
        }
        next
    }
}

#[test]
fn each_increase_is_billed_and_paid_once() {
    assert_eq!(explore([Meter(None)]).err(), None);
}

#[test]
fn each_planted_fault_breaks_its_promise() {
    for fault in [NoCarry, FailureKeepsCarry, DefersToUnfundedPeriod, MoveKeepsWholePeriod, EndsWithDecidedPeriod] {
        assert_eq!(explore([Meter(Some(fault))]), Err(Promise::BilledOnce), "{fault:?}");
    }
    for fault in [EstimateIsNotDeducted, HighEstimateIsNotRefunded, NewPriceAppliesToBacklog] {
        assert_eq!(explore([Meter(Some(fault))]), Err(Promise::FairPay), "{fault:?}");
    }
}
