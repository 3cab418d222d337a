//! What a party does when a deadline is due, and an arbiter in place of parties without nodes.
use super::{Case, POSTPONED_PAUSE_SECONDS_MAX, PROCEED_DELAY_SECONDS};
use crate::{Result, context::Speaker, proposals::Proposal};
use pervade_agreements::PeriodRecord;
use pervade_contracts::agreements::{
    IAgreements::{proceedCall, settleByDefaultCall},
    Offer, Stage,
};
use pervade_sender::{Priority, Subject};

/// The number of items for which each check for a silent meter follows one pause later. Billing all of them again with
/// each reading would keep the node busy for weeks.
const ITEMS_PER_PAUSE: u32 = 16;

/// Starts the deadlines that are needed, and acts on those that have passed, each `lag` seconds late.
pub(super) fn proceed(case: &mut Case<'_>, speaker: Speaker, priority: Priority, lag: u64) -> Result<()> {
    let agreement = case.agreement;
    let offer = &*agreement.offer;
    let decided = agreement.state.decided;
    let progress = &mut case.task.memory.progress;
    let (_, seen) = *progress.insert(progress.filter(|(count, _)| *count == decided).unwrap_or((decided, case.now)));

    // An arbiter that steps in acts for both parties.
    let mut parties = vec![offer.supplier, offer.customer];
    if parties.contains(&speaker.account) {
        parties = vec![speaker.account];
    }
    let is_signed = |it: &Proposal<'_>| parties.iter().all(|party| it.is_signed_by(*party));
    let awaits_amendment = case.proposals.iter().any(|it| it.changes_period && is_signed(it));

    for (record, period) in agreement.periods.iter().zip(0..agreement.state.periods) {
        let state = &record.state;
        let end = agreement.period(period).end;
        let is_due = match state.stage {
            Stage::Open if period == decided && awaits_amendment => false,
            // An idle chain needs a transaction before any block shows that the period has ended.
            Stage::Open if agreement.time < end => case.has_come(end + PROCEED_DELAY_SECONDS + lag),
            Stage::Open if !state.hasDeadline => {
                let delay = PROCEED_DELAY_SECONDS + lag;
                has_waited(case, end, delay)? && case.has_come(seen + delay)
            }
            Stage::Open if period == decided => has_passed(case, record, lag) && !awaits_final_reading(case, end, lag)?,
            Stage::Open | Stage::Closed | Stage::Held if period <= decided => has_passed(case, record, lag),
            _ => false,
        };

        if !is_due {
            continue;
        }
        let subject = Subject::Stage { agreement: agreement.id, period };
        let offer = Offer::clone(offer);
        match record.decided.as_ref().map(|decided| decided.event.statement.clone()) {
            Some(statement) => {
                case.call(speaker, subject, priority, &settleByDefaultCall { offer, period, statement })?;
            }
            None => case.call(speaker, subject, priority, &proceedCall { offer, period })?,
        }
    }
    Ok(())
}

/// Returns whether the period with an `end` stays open for a meter that has been silent since the end of its item.
///
/// The next tenant's bill will use the meter's next reading. An estimate in this bill would not add up with that one.
fn awaits_final_reading(case: &mut Case<'_>, end: u64, lag: u64) -> Result<bool> {
    let offer = &case.agreement.offer;
    if !case.context.agreements.lacks_final_reading(case.agreement, case.now.saturating_sub(lag))? {
        return Ok(false);
    }
    let limit = end + u64::from(offer.timing.rulingSeconds) + lag;
    let rest = u64::from(offer.itemCount / ITEMS_PER_PAUSE) * POSTPONED_PAUSE_SECONDS_MAX;
    case.plan.rests_until = case.now + rest;
    case.plan.wake_at(limit.min(case.now + rest + POSTPONED_PAUSE_SECONDS_MAX));
    Ok(true)
}

/// Like [`Case::has_come`], for `delay` seconds after the response time that follows the end of a period.
///
/// That time is for late readings. None can arrive during a halt, and their backlog drains during the recovery.
pub(super) fn has_waited(case: &mut Case<'_>, end: u64, delay: u64) -> Result<bool> {
    let response_seconds = case.agreement.offer.timing.responseSeconds.into();
    let start = case.context.agreements.start_of_wait(case.agreement, end)?;
    let time = case.context.agreements.end_of_wait(start, response_seconds, case.now)?;
    Ok(case.has_come(time.map_or(case.now + POSTPONED_PAUSE_SECONDS_MAX, |time| time + delay)))
}

/// Like [`Case::has_come`], for `lag` seconds after the deadline of a period, which a halt can postpone.
pub(super) fn has_passed(case: &mut Case<'_>, record: &PeriodRecord, lag: u64) -> bool {
    let earliest = record.deadline.unwrap_or_default() + lag;
    if case.has_come(earliest) && !record.state.hasPassed {
        case.plan.wake_at(case.now + ((case.now - earliest) / 8).clamp(1, POSTPONED_PAUSE_SECONDS_MAX));
    }
    case.now >= earliest && record.state.hasPassed
}
