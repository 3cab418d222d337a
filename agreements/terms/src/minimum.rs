//! The minimum per period, which is a positive `lowest`, for bills that leave some of their time to the next one.
//!
//! A period pays its minimum at once. Its *surplus* is what its billed time has cost beyond that minimum, and is negative
//! if that time has cost less. The next bill sets the deferred time off against the surplus, so that each period costs
//! the greater of its minimum and its own consumption.
use crate::{Bill, Carry, Input, Line, Range, Terms};

/// The surplus of a period without a minimum.
const UNBOUNDED: Range = Range { least: i128::MAX, estimate: i128::MAX, most: i128::MAX };

/// The part of a bill that belongs to earlier periods.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct EarlierTime {
    cost: Range,
    /// Whether the bill defers some of that time again.
    is_open: bool,
}

impl EarlierTime {
    /// Runs the terms of a bill again, only up to the start of its period. If they fail, any part of it can be earlier.
    pub(crate) fn of(terms: &Terms, input: &Input, bill: &Bill) -> Self {
        let is_open = bill.deferred_seconds > input.period.end.saturating_sub(input.period.start);
        let unknown = Range { least: bill.amount.least.min(0), estimate: 0, most: bill.amount.most.max(0) };
        let cost = terms.evaluate(&input.until_start(!is_open)).map_or(unknown, |it| it.amount);
        Self { cost, is_open }
    }

    /// Makes a bill charge its own time at least `lowest`, and the earlier time only beyond that time's minimum.
    /// Returns the estimate that the lines add up to.
    pub(crate) fn charge_minimum(self, bill: &mut Bill, carry: &Carry, lowest: i128) -> i128 {
        let stated = bill.amount;
        let cost = self.cost;
        let surplus = carry.surplus.unwrap_or(UNBOUNDED);
        let floor = if lowest > 0 { lowest } else { i128::MIN };
        let charge = |total: i128, earlier: i128, surplus: i128| {
            beyond_minimum(earlier, surplus).saturating_add(total.saturating_sub(earlier).max(floor))
        };

        // A gap across the start hides how the total divides. The charge is convex in the earlier part, so it is highest
        // at an end of that part's range, and lowest where that part just uses up the earlier minimum.
        let estimate = charge(stated.estimate, cost.estimate, surplus.estimate);
        bill.amount = Range { least: estimate, estimate, most: estimate };
        for surplus in [surplus.least, surplus.most] {
            for earlier in [cost.least, cost.most, surplus.saturating_neg().max(cost.least).min(cost.most)] {
                bill.amount.least = bill.amount.least.min(charge(stated.least, earlier, surplus));
                bill.amount.most = bill.amount.most.max(charge(stated.most, earlier, surplus));
            }
        }

        if bill.deferred_seconds > 0 {
            let own = stated.estimate.saturating_sub(cost.estimate).saturating_sub(lowest);
            let own = if lowest > 0 { Range { least: own, estimate: own, most: own } } else { UNBOUNDED };
            let next = if self.is_open { pooled(surplus.map(|it| it.saturating_add(cost.estimate)), own) } else { own };
            let deferred = bill.deferred_amount;
            bill.surplus = (next != UNBOUNDED).then_some(next);
            bill.deferred_amount = Range {
                least: beyond_minimum(deferred.least, next.least).min(beyond_minimum(deferred.least, next.most)),
                estimate: beyond_minimum(deferred.estimate, next.estimate),
                most: beyond_minimum(deferred.most, next.least).max(beyond_minimum(deferred.most, next.most)),
            };
        }

        let covered = beyond_minimum(cost.estimate, surplus.estimate).saturating_sub(cost.estimate);
        bill.lines.extend((covered != 0).then(|| Line::lump_sum("Covered by the earlier minimum", covered)));
        stated.estimate.saturating_add(covered)
    }
}

/// Returns what a further cost adds to a period that has paid at least its minimum.
fn beyond_minimum(cost: i128, surplus: i128) -> i128 {
    cost.max(surplus.saturating_neg()).saturating_add(surplus.min(0))
}

/// Returns the surplus of two periods that one silence spans. Its cost may use up both minimums, or only the smaller.
fn pooled(one: Range, other: Range) -> Range {
    let unused = |one: i128, other: i128| one.min(0).saturating_add(other.min(0));
    let most = one.most.saturating_add(other.most).max(one.most).max(other.most);
    let estimate = Some(unused(one.estimate, other.estimate)).filter(|it| *it < 0).unwrap_or(most);
    Range { least: unused(one.least, other.least), estimate, most }
}
