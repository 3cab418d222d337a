//! The minimum and the cap of each period, for bills that leave some of their time to a later one.
//!
//! A period pays its minimum, which is a positive `lowest`, at once. Its *surplus* is what its billed time has cost beyond
//! that minimum, and is negative if that time has cost less. A later bill divides its total among the periods that it
//! covers, so that each of them costs its own consumption within its own limits.
use crate::{Bill, DeferredPeriod, Input, Limits, Line, Range, Terms};

/// The surplus of a period without a minimum.
const UNBOUNDED: Range = exactly(i128::MAX);

/// The part of a bill that belongs to earlier periods.
#[derive(Debug, Clone, Default)]
pub(crate) struct EarlierTime {
    /// The periods, oldest first, each with the part of the bill up to its end.
    periods: Vec<(DeferredPeriod, Range)>,
    /// What the terms defer again of those periods.
    deferred: Range,
    /// The end of the bill's own time, in Unix seconds.
    end: u64,
    /// What the bill's own time would cost without any readings, if a limit depends on that.
    silent: Option<Range>,
}

impl EarlierTime {
    /// Runs the terms of a bill again up to the end of each earlier period, unless no limit depends on that.
    /// If they fail, any part of the bill can be earlier.
    pub(crate) fn of(terms: &Terms, input: &Input, bill: &Bill, limits: Limits) -> Self {
        let end = input.period.end;
        let mut periods = input.carry.periods.clone();
        let reach = reach_of(bill.amount, bill.deferred_amount);
        let has_own_limit = limits.lowest > 0 || reach.least < limits.lowest || reach.most > limits.highest;
        if periods.is_empty() && has_own_limit && input.carry.deferred_seconds > 0 {
            periods.push(DeferredPeriod::unlimited(input.period.start));
        }

        let billed_until = end.saturating_sub(bill.deferred_seconds);
        let unknown = Range { least: bill.amount.least.min(0), estimate: 0, most: bill.amount.most.max(0) };
        let mut earlier = Self { end, ..Self::default() };
        for period in periods {
            let part = terms.evaluate(&input.until(period.end, period.end <= billed_until)).ok();
            earlier.deferred = part.as_ref().map(|it| it.deferred_amount).unwrap_or_default();
            earlier.periods.push((period, part.map_or(unknown, |it| it.amount)));
        }

        // Most bills stay far from their limits, and so need no further call.
        let own = earlier.own_reach(reach, earlier.cost());
        let is_divided = bill.deferred_seconds > 0 || !earlier.periods.is_empty();
        if is_divided && (own.least < limits.lowest || own.most > limits.highest) {
            let unbounded = Range { least: i128::MIN, estimate: 0, most: i128::MAX };
            earlier.silent = Some(terms.evaluate(&input.without_readings()).map_or(unbounded, |it| it.amount));
        }
        earlier
    }

    /// Makes a bill charge each period within its limits, and records the periods that it defers.
    /// Returns the estimate that the lines add up to.
    pub(crate) fn apply(&self, bill: &mut Bill, limits: Limits) -> i128 {
        let total = bill.amount;
        let own = self.own_period(bill, limits);
        bill.periods = self.deferred_periods(own, bill.deferred_seconds);
        // Without earlier time, only a minimum needs more than the limits of the whole bill.
        let floor = if own.lowest > 0 || !self.periods.is_empty() { own.lowest } else { i128::MIN };
        let stated = self.charge_minimum(bill, floor);
        if !self.periods.is_empty() {
            self.remove_excess(&mut bill.amount, total, own, limits);
            self.narrow(&mut bill.amount, total);
        }
        stated
    }

    /// Returns what remains of a bill's reach without the earlier periods, if those have a cost within `cost`.
    fn own_reach(&self, reach: Range, cost: Range) -> Range {
        let earlier = reach_of(Range { least: cost.most, most: cost.least, ..cost }, self.deferred);
        Range {
            least: reach.least.saturating_sub(earlier.least),
            estimate: reach.estimate.saturating_sub(earlier.estimate),
            most: reach.most.saturating_sub(earlier.most),
        }
    }

    /// Returns the bill's own period, with those limits that the terms can pass in it.
    ///
    /// The default limits are the range of a period without readings. Treating them as real ones would hold money in
    /// a long gap, because the ranges of its periods overlap.
    fn own_period(&self, bill: &Bill, limits: Limits) -> DeferredPeriod {
        let reach = reach_of(exactly(bill.amount.estimate), bill.deferred_amount);
        let own = self.own_reach(reach, exactly(self.cost().estimate));
        // Terms that count events can bill more than silence shows. The slack covers the rounding of several calls.
        let slack = |limit: i128| (limit.saturating_abs() / 100).saturating_add(2);
        let has_floor = self.silent.is_some_and(|it| it.least < limits.lowest)
            || own.least < limits.lowest.saturating_sub(slack(limits.lowest));
        let has_cap = self.silent.is_some_and(|it| it.most > limits.highest)
            || own.most > limits.highest.saturating_add(slack(limits.highest));
        DeferredPeriod {
            end: self.end,
            cost: own.estimate,
            lowest: if limits.lowest > 0 || has_floor { limits.lowest } else { i128::MIN },
            highest: if has_cap { limits.highest } else { i128::MAX },
        }
    }

    /// Returns the sum of the widths of the costs up to each period's end.
    fn doubt(&self) -> i128 {
        self.periods.iter().map(|(_, it)| it.most.saturating_sub(it.least)).fold(0, i128::saturating_add)
    }

    /// Keeps a small gap from causing a large hold. No charge changes by more than the costs from which it follows.
    fn narrow(&self, amount: &mut Range, total: Range) {
        let bound = |cost: i128| amount.estimate.saturating_add(cost.saturating_sub(total.estimate));
        let least = amount.least.max(bound(total.least).saturating_sub(self.doubt()));
        let most = amount.most.min(bound(total.most).saturating_add(self.doubt()));
        *amount = Range { least, most, ..*amount };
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

    /// Returns the periods of which the bill defers some time, or none if none of them has a limit.
    fn deferred_periods(&self, own: DeferredPeriod, deferred_seconds: u64) -> Vec<DeferredPeriod> {
        let billed_until = self.end.saturating_sub(deferred_seconds);
        let open = self.shares().filter(|(period, _)| period.end > billed_until);
        let updated = open.map(|(it, share)| DeferredPeriod { cost: it.cost.saturating_add(share.estimate), ..it });
        let periods = Vec::from_iter(updated.chain((deferred_seconds > 0).then_some(own)));
        if periods.iter().any(DeferredPeriod::is_limited) { periods } else { Vec::new() }
    }

    /// Makes a bill charge its own time at least `floor`, and each earlier period only beyond its minimum.
    /// Returns the estimate that the lines add up to.
    fn charge_minimum(&self, bill: &mut Bill, floor: i128) -> i128 {
        let stated = bill.amount;
        let cost = self.cost();
        let charges = self.shares().map(|(period, share)| beyond_minimum(share.estimate, period.surplus()));
        let charged = charges.fold(0, i128::saturating_add);
        bill.amount = stated.map(|total| charged.saturating_add(total.saturating_sub(cost.estimate).max(floor)));

        let doubt = self.doubt();
        if doubt > 0 {
            // The pooled surplus assumes that no period has a credit which another one's cost hides.
            let has_credit = self.shares().any(|(period, share)| share.estimate < 0 && period.lowest != i128::MIN);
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
    fn remove_excess(&self, amount: &mut Range, total: Range, own: DeferredPeriod, limits: Limits) {
        let highest = limits.highest;
        let cost = self.cost();
        let excess = |total: i128, earlier: i128, highest: i128, share_of: fn(Range) -> i128| {
            let own = total.saturating_sub(earlier).saturating_sub(highest).max(0);
            self.shares().map(|(period, share)| period.excess(share_of(share))).fold(own, i128::saturating_add)
        };
        // A period that has an excess still costs all that it had room for, less what the others can credit.
        let room = self.periods.iter().map(|(period, _)| period.room()).fold(highest, i128::min);
        let room = self.periods.iter().fold(room, |room, _| room.saturating_add(limits.lowest.min(0)));

        let estimate = amount.estimate.saturating_sub(excess(total.estimate, cost.estimate, highest, |it| it.estimate));
        let least = amount.least.saturating_sub(excess(total.least, cost.least, own.highest, |it| it.most));
        let most = amount.most.saturating_sub(excess(total.most, cost.most, highest, |it| it.least));
        *amount = Range { least: least.max(amount.least.min(room)).min(estimate), estimate, most: most.max(estimate) };
    }
}

const fn exactly(amount: i128) -> Range {
    Range { least: amount, estimate: amount, most: amount }
}

/// Returns the bounds of an amount together with what its deferred time can add.
fn reach_of(amount: Range, deferred: Range) -> Range {
    Range {
        least: amount.least.saturating_add(deferred.least.min(0)),
        most: amount.most.saturating_add(deferred.most.max(0)),
        ..amount
    }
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
