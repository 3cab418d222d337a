//! Examines one agreement on a worker thread, and plans what the node does about it. Times are Unix seconds.
//!
//! [`Case`] finds the roles that the node has in the agreement, and the module of each role adds its calls to the [`Plan`].
mod amendments;
mod arbiter;
mod billing;
mod deadlines;
mod memory;
mod party;
mod plan;
mod records;
mod start;
mod task;

pub(crate) use memory::Memory;
pub(crate) use plan::{Plan, Planned};
pub(crate) use task::Task;

use crate::{
    Result,
    context::{Context, Speaker, store_error},
    policy::first_time_of_offer,
    problems::with_remedy,
    proposals::Proposal,
    risks::Risk,
};
use alloy_sol_types::SolCall;
use pervade_agreements::{Agreement, AgreementError};
use pervade_contracts::agreements::{AGREEMENTS_ADDRESS, Phase, Stage};
use pervade_sender::{Action, Priority, Subject};
use std::time::Duration;

/// The time that a period gets to settle at once, or the chain to pass its end, before the agent starts a deadline.
const PROCEED_DELAY_SECONDS: u64 = 3;
/// The longest pause between two checks of a deadline that a halt has postponed.
const POSTPONED_PAUSE_SECONDS_MAX: u64 = 10;
/// The most time that a bill may leave to the next one before the operator is told. A meter that reports daily leaves less.
const DEFERRED_SECONDS_MAX: u64 = 2 * 86_400;
/// The time for which new readings do not make the agent bill a period again while its statement waits for a block.
const SENDING_TIME_MAX: Duration = Duration::from_secs(30);

/// An agreement during a turn.
struct Case<'a> {
    context: &'a Context,
    task: &'a mut Task,
    agreement: &'a Agreement,
    proposals: &'a [Proposal<'a>],
    plan: &'a mut Plan,
    now: u64,
    /// The time since the agreement has ended, or zero.
    ended_seconds: u64,
}

impl Case<'_> {
    fn examine(&mut self) -> Result<()> {
        let context = self.context;
        let agreement = self.agreement;
        let offer = &*agreement.offer;
        let phase = agreement.state.phase;
        let is_party = context.serves_party(offer)?;
        self.plan.is_neutral = !is_party;
        let is_own = context.serves(offer.proposer)?;
        let is_in_force = matches!(phase, Phase::Active | Phase::Ended);

        let mut first_time = agreement.first_kept_time();
        if !is_own && !is_in_force {
            let offered = context.storage().header(agreement.state.offeredBlock)?;
            first_time = first_time_of_offer(first_time, offered.map_or(agreement.time, |it| it.timestamp));
        }
        let first_block = context.block_before(first_time)?.min(agreement.state.offeredBlock);
        self.plan.need_block(first_block);

        let pair = self.task.turn.pair;
        let proposer = if offer.proposer == offer.supplier { pair.supplier } else { pair.customer };
        context.offered_bytes.lock().remove(&(proposer, agreement.id));
        if is_own || (is_party && is_in_force) {
            agreement.versions.iter().try_for_each(|it| context.records.keep(it.hash)).map_err(store_error)?;
        }

        if !is_in_force {
            start::start_if_complete(self)?;
            return records::examine_offer(self, proposer, is_party);
        }

        let is_current = |offer| agreement.offer_with(offer).is_some();
        context.records.drop_proposals(agreement.id, is_current).map_err(store_error)?;
        if offer.is_amendment() && !is_party && amendments::is_replaced(self)? {
            self.plan.is_over = true;
            return Ok(());
        }

        records::fetch_wanted(self)?;
        amendments::examine_amendments(self, is_party)?;
        if phase == Phase::Active {
            if !std::mem::replace(&mut self.task.memory.has_checked_retention, true)
                && let Some(problem) = context.agreements.retention_warning(agreement)
            {
                tracing::warn!(agreement = agreement.id, %problem, "an agreement can outlast the node's blocks");
            }
            // Peers prune too, so a party gets its evidence now instead of at the period's end.
            if is_party && let Some(first) = context.agreements.missing_history(agreement)? {
                self.plan.need_blocks_before(first);
                self.plan.wake_at(self.now + POSTPONED_PAUSE_SECONDS_MAX);
                self.plan.exposure.fail(with_remedy(&AgreementError::NoHistory { first_block: first }));
            }
            self.examine_periods(is_party)?;
            self.plan.watch_from = self.plan.watch_from.max(self.plan.rests_until);
        }
        // A referee reviews corrections after the end, and an owner reviews amendments.
        let needs_logs = is_party || context.serves(offer.referee)? || context.serves_owner(offer)?;
        let unread_notes = if needs_logs { records::keep_logs(self)?.filter(|_| is_party) } else { None };

        // A payment note or a correction causes another turn, which must not renew the time.
        if let Some(block) = agreement.end_block().filter(|_| is_party)
            && let Some(end) = context.block_time(block)?
        {
            context.records.keep_for_invoices(first_block, end).map_err(store_error)?;
        }
        records::keep_bills(self, is_party)?;
        if let Some(block) = unread_notes {
            self.plan.need_block(block);
            return Err(AgreementError::NoHistory { first_block: context.storage().first_block() });
        }

        if phase == Phase::Ended {
            // The records are complete, so a pending correction needs no earlier blocks.
            self.plan.first_block = Some(agreement.block);
            let is_pending = |it: &Proposal<'_>| self.now < amendments::clearing_time(it);
            self.plan.is_over = self.plan.calls.is_empty() && !self.proposals.iter().any(is_pending);
        }
        Ok(())
    }

    fn examine_periods(&mut self, is_party: bool) -> Result<()> {
        let context = self.context;
        let agreement = self.agreement;
        let offer = &*agreement.offer;
        let index = agreement.state.decided;
        let parties = context.speakers([offer.supplier, offer.customer])?;
        let arbiters = context.arbiters(offer)?;
        party::check_funding(self)?;

        match (parties.first(), arbiters.first()) {
            (Some(party), _) => deadlines::proceed(self, *party, Priority::Defense, 0)?,
            // The arbiter steps in for parties without nodes. No one pays it for that, so its budget applies.
            (_, Some(arbiter)) => {
                deadlines::proceed(self, *arbiter, Priority::Outcome, offer.timing.responseSeconds.into())?
            }
            _ => {}
        }

        let held = agreement.periods.iter().filter(|period| is_party && period.state.stage == Stage::Held);
        for decided in held.filter_map(|period| period.decided.as_ref()) {
            self.plan.exposure.hold(Risk::Held, offer, &decided.event.statement);
        }

        let Some(period) = agreement.periods.get(usize::from(index)).filter(|_| index < agreement.state.periods) else {
            return Ok(());
        };
        // A silent meter's bills hold nothing until the last one, so no other risk shows it.
        let deferred_seconds = agreement.period(index).start.saturating_sub(agreement.state.billedUntil);
        if is_party && deferred_seconds > DEFERRED_SECONDS_MAX {
            self.plan.exposure.raise(Risk::Silence);
        }

        let is_disputed = period.state.stage == Stage::Disputed;
        let arbiters = if is_disputed { arbiters } else { Vec::new() };
        if is_party && is_disputed {
            self.plan.exposure.raise(Risk::Arbiter);
        }

        for account in [offer.supplier, offer.customer, offer.arbiter] {
            if let Some(problem) = context.missing_agent(account)? {
                self.plan.exposure.fail(problem);
            }
        }

        if period.state.stage == Stage::Open {
            return party::state_open(self, period, &parties);
        }
        arbiter::rule(self, period, &arbiters)?;
        party::state_closed(self, period, &parties)
    }

    /// Returns whether a time has come, and otherwise asks for a turn at that time.
    fn has_come(&mut self, time: u64) -> bool {
        if self.now < time {
            self.plan.wake_at(time);
        }
        self.now >= time
    }

    fn call(&mut self, speaker: Speaker, subject: Subject, priority: Priority, call: &impl SolCall) -> Result<()> {
        let gas_limit = Some(self.agreement.offer.step_gas_limit(self.context.validators()?.len()));
        // Whoever has taken over an account can have made any number of agreements, so the budget applies to them.
        let priority = if speaker.is_revoked { priority.max(Priority::Outcome) } else { priority };
        let pair = self.task.turn.pair;
        // A budget needs an estimate, and so does an amendment, which can exceed the gas limit of a step.
        let needs_estimate = priority != Priority::Defense || matches!(subject, Subject::Amendment { .. });
        let parties = (!needs_estimate).then(|| pair.parties());
        let action = Action::new(subject, pair.customer, priority, call);
        let action = Action { to: AGREEMENTS_ADDRESS, gas_limit, parties, ..action };
        self.plan.calls.push(Planned { key: speaker.key, action });
        Ok(())
    }
}
