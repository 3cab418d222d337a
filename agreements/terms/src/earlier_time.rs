//! The minimum and the cap of each period, for bills that leave some of their time to a later one.
//!
//! A period pays its minimum, which is a positive `lowest`, at once. Its *surplus* is what its billed time has cost beyond
//! that minimum, and is negative if that time has cost less. A later bill divides its total among the periods that it
//! covers, so that each of them costs its own consumption within its own limits.
use crate::{Bill, DEFERRED_PERIODS_MAX, DeferredPeriod, Input, Limits, Line, Range, Terms};

/// The surplus of a period without a minimum.
const UNBOUNDED: Range = exactly(i128::MAX);

/// The part of a bill that belongs to earlier periods.
#[derive(Debug, Clone, Default)]
pub(crate) struct EarlierTime {
    /// The periods, oldest first, each with the part of the bill up to its end.
    periods: Vec<(DeferredPeriod, Range)>,
    /// The end of the bill's own time, in Unix seconds.
    end: u64,
}

impl EarlierTime {
    /// Runs the terms of a bill again up to the end of each earlier period, unless no limit depends on that.
    /// If they fail, any part of the bill can be earlier.
    pub(crate) fn of(terms: &Terms, input: &Input, bill: &Bill, limits: Limits) -> Self {
        let end = input.period.end;
        let mut periods = input.carry.periods.clone();
        let has_own_limit = limits.lowest > 0 || reaches_cap(bill, limits);
        if periods.is_empty() && has_own_limit && input.carry.deferred_seconds > 0 {
            periods.push(DeferredPeriod::unlimited(input.period.start));
        }

        let billed_until = end.saturating_sub(bill.deferred_seconds);
        let unknown = Range { least: bill.amount.least.min(0), estimate: 0, most: bill.amount.most.max(0) };
        let with_cost = |period: DeferredPeriod| {
            let earlier = input.until(period.end, period.end <= billed_until);
            (period, terms.evaluate(&earlier).map_or(unknown, |it| it.amount))
        };
        Self { periods: periods.into_iter().map(with_cost).collect(), end }
    }

    /// Makes a bill charge each period within its limits, and records the periods that it defers.
    /// Returns the estimate that the lines add up to.
    pub(crate) fn apply(&self, bill: &mut Bill, limits: Limits) -> i128 {
        let total = bill.amount;
        bill.periods = self.deferred_periods(bill, limits);
        let stated = self.charge_minimum(bill, limits.lowest);
        if !self.periods.is_empty() {
            self.remove_excess(&mut bill.amount, total, limits.highest);
        }
        stated
    }

    fn cost(&self) -> Range {
        self.periods.last().map(|(_, cost)| *cost).unwrap_or_default()
    }

    /// Returns each period with its own part of the bill.
    fn shares(&self) -> impl Iterator<Item = (DeferredPeriod, Range)> {
        self.periods.iter().scan(Range::default(), |before, &(period, cost)| {
            let share = Range {
                least: cost.least.saturating_sub(before.most),
                estimate: cost.estimate.saturating_sub(before.estimate),
                most: cost.most.saturating_sub(before.least),
            };
            *before = cost;
            Some((period, share))
        })
    }

    /// Returns the periods of which a bill of the terms defers some time, or none if none of them has a limit.
    fn deferred_periods(&self, bill: &Bill, limits: Limits) -> Vec<DeferredPeriod> {
        let own = DeferredPeriod {
            end: self.end,
            cost: bill.amount.estimate.saturating_sub(self.cost().estimate),
            lowest: if limits.lowest > 0 { limits.lowest } else { i128::MIN },
            highest: if reaches_cap(bill, limits) { limits.highest } else { i128::MAX },
        };
        let billed_until = self.end.saturating_sub(bill.deferred_seconds);
        let open = self.shares().filter(|(period, _)| period.end > billed_until);
        let updated = open.map(|(it, share)| DeferredPeriod { cost: it.cost.saturating_add(share.estimate), ..it });
        let mut periods = Vec::from_iter(updated.chain((bill.deferred_seconds > 0).then_some(own)));
        if periods.len() > DEFERRED_PERIODS_MAX {
            let oldest = periods.remove(0);
            periods[0] = oldest.joined(periods[0]);
        }
        if periods.iter().any(DeferredPeriod::is_limited) { periods } else { Vec::new() }
    }

    /// Makes a bill charge its own time at least `lowest`, and each earlier period only beyond its minimum.
    /// Returns the estimate that the lines add up to.
    fn charge_minimum(&self, bill: &mut Bill, lowest: i128) -> i128 {
        let stated = bill.amount;
        let cost = self.cost();
        let floor = if lowest > 0 { lowest } else { i128::MIN };
        let charges = self.shares().map(|(period, share)| beyond_minimum(share.estimate, period.surplus()));
        let charged = charges.fold(0, i128::saturating_add);
        bill.amount = stated.map(|total| charged.saturating_add(total.saturating_sub(cost.estimate).max(floor)));

        let doubt = self.periods.iter().map(|(_, it)| it.most.saturating_sub(it.least)).fold(0, i128::saturating_add);
        if doubt > 0 {
            // The pooled surplus assumes that no period has a credit which another one's cost hides.
            let has_credit = self.shares().any(|(period, share)| share.estimate < 0 && period.lowest > 0);
            let unpooled_most = if has_credit { bill.amount.most.saturating_add(doubt) } else { i128::MIN };
            let Range { least, most, .. } = self.pooled_charge(stated, floor);
            let estimate = bill.amount.estimate;
            bill.amount = Range { least: least.min(estimate), estimate, most: most.max(unpooled_most).max(estimate) };
        }

        let next = pooled_surplus(bill.periods.iter());
        let deferred = bill.deferred_amount;
        bill.deferred_amount = Range {
            least: beyond_minimum(deferred.least, next.least).min(beyond_minimum(deferred.least, next.most)),
            estimate: beyond_minimum(deferred.estimate, next.estimate),
            most: beyond_minimum(deferred.most, next.least).max(beyond_minimum(deferred.most, next.most)),
        };

        let covered = charged.saturating_sub(cost.estimate);
        bill.lines.extend((covered != 0).then(|| Line::lump_sum("Covered by the earlier minimum", covered)));
        stated.estimate.saturating_add(covered)
    }

    /// Returns the bounds of the charge if a gap hides how a total divides among the periods.
    fn pooled_charge(&self, total: Range, floor: i128) -> Range {
        let cost = self.cost();
        let surplus = pooled_surplus(self.periods.iter().map(|(period, _)| period));
        let charge = |total: i128, earlier: i128, surplus: i128| {
            beyond_minimum(earlier, surplus).saturating_add(total.saturating_sub(earlier).max(floor))
        };

        // The charge is convex in the earlier part, so it is highest at an end of that part's range, and lowest where
        // that part just uses up the earlier minimum.
        let mut bounds = exactly(charge(total.estimate, cost.estimate, surplus.estimate));
        for surplus in [surplus.least, surplus.most] {
            for earlier in [cost.least, cost.most, surplus.saturating_neg().max(cost.least).min(cost.most)] {
                bounds.least = bounds.least.min(charge(total.least, earlier, surplus));
                bounds.most = bounds.most.max(charge(total.most, earlier, surplus));
            }
        }
        bounds
    }

    /// Takes off an amount what each period has cost beyond its highest amount. `total` is what the terms have billed.
    fn remove_excess(&self, amount: &mut Range, total: Range, highest: i128) {
        let cost = self.cost();
        let excess = |total: i128, earlier: i128, share_of: fn(Range) -> i128| {
            let own = total.saturating_sub(earlier).saturating_sub(highest).max(0);
            self.shares().map(|(period, share)| period.excess(share_of(share))).fold(own, i128::saturating_add)
        };
        // A period that has an excess still costs all that it had room for.
        let room = self.periods.iter().map(|(period, _)| period.room()).fold(highest, i128::min);

        let estimate = amount.estimate.saturating_sub(excess(total.estimate, cost.estimate, |it| it.estimate));
        let least = amount.least.saturating_sub(excess(total.least, cost.least, |it| it.most));
        let most = amount.most.saturating_sub(excess(total.most, cost.most, |it| it.least));
        *amount = Range { least: least.max(amount.least.min(room)).min(estimate), estimate, most: most.max(estimate) };
    }
}

const fn exactly(amount: i128) -> Range {
    Range { least: amount, estimate: amount, most: amount }
}

/// Returns whether a bill of the terms and the time that it defers can exceed the highest amount.
fn reaches_cap(bill: &Bill, limits: Limits) -> bool {
    bill.amount.most.saturating_add(bill.deferred_amount.most.max(0)) > limits.highest
}

/// Returns what a further cost adds to a period that has paid at least its minimum.
fn beyond_minimum(cost: i128, surplus: i128) -> i128 {
    cost.max(surplus.saturating_neg()).saturating_add(surplus.min(0))
}

/// Returns the surplus of the periods that one silence spans. Its cost may use up all minimums, or only the smallest.
fn pooled_surplus<'a>(periods: impl Iterator<Item = &'a DeferredPeriod>) -> Range {
    let pooled = |one: Range, other: Range| {
        let unused = |one: i128, other: i128| one.min(0).saturating_add(other.min(0));
        let most = one.most.saturating_add(other.most).max(one.most).max(other.most);
        let estimate = Some(unused(one.estimate, other.estimate)).filter(|it| *it < 0).unwrap_or(most);
        Range { least: unused(one.least, other.least), estimate, most }
    };
    let surpluses = Vec::from_iter(periods.map(|it| exactly(it.surplus())));
    let has_minimum = surpluses.iter().any(|it| *it != UNBOUNDED);
    surpluses.into_iter().reduce(pooled).filter(|_| has_minimum).unwrap_or(UNBOUNDED)
}
