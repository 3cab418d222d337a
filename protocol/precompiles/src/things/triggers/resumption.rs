//! Pauses the delivery of triggers whose contract is out of funds, and resumes triggers once it has funds again.
//!
//! A *paused* trigger still evaluates, and keeps its firings. To its contract, it is suspended as `Underfunded`.
use super::{definition::DEPOSIT_CALLS, mailbox::Mailbox, outbox::Closing, record::Trigger, timers};
use crate::{
    Frame,
    error::not_authorized,
    things::{
        IThings::{self, SuspensionReason, TriggerStatus},
        Result,
        arrears::{self, Arrears},
        balances, custom,
        observations::unless_reverted,
        quotas,
    },
};
use alloy_primitives::{Address, U256};

/// Stops the delivery of a trigger until its contract has funds. The deposit pays for a notice ahead of the queue,
/// because a contract must not take the absence of firings for good news.
pub(super) fn pause(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<()> {
    trigger.outbox.is_held = true;
    trigger.outbox.closing = if trigger.deposit_calls > 0 { Closing::Suspended } else { Closing::None };
    trigger.is_log_pending |= trigger.is_active();
    if trigger.status != TriggerStatus::Suspended {
        trigger.reason = SuspensionReason::Underfunded;
    }
    Arrears::load(frame, trigger.owner)?.push_waiting(frame, trigger.id)
}

/// Collects the debt of a trigger's contract, and refills the trigger's deposit.
///
/// # Errors
/// Reverts without writing anything unless the funds also cover a call and the deposits of the contract's other triggers.
/// The trigger would otherwise only spend its deposit on another `Suspended` notice.
pub(super) fn pay(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<()> {
    let owner = trigger.owner;
    let deposit = trigger.missing_deposit();
    let mut needed = deposit;
    let mut arrears = frame.rules().features.owed_firings.then(|| Arrears::load(frame, owner)).transpose()?;
    if let Some(arrears) = &arrears {
        needed = deposit.max(arrears.missing_deposits(frame)?).saturating_add(arrears.debt());
    }
    needed = needed.saturating_add(trigger.call_cost(frame)?);
    if balances::load(frame, owner)?.0 < needed {
        return Err(custom(&IThings::Underfunded { needed }));
    }

    if let Some(arrears) = &mut arrears {
        let paid = arrears.collect(frame, U256::ZERO)?;
        balances::pay_beneficiary(frame, paid)?;
    }
    trigger.clear_missing_deposit(frame)?;
    if trigger.status != TriggerStatus::Ended {
        trigger.deposit_calls = DEPOSIT_CALLS;
    }
    balances::reserve(frame, owner, deposit)
}

/// Continues the delivery of a paused trigger, within a transaction.
///
/// # Errors
/// Reverts if its contract lacks the funds or the permission for a call.
pub(super) fn end_pause(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<()> {
    if !quotas::may_run(frame, trigger.owner)? {
        return Err(not_authorized(trigger.owner));
    }
    pay(frame, trigger)?;
    trigger.log_status(frame)?;
    trigger.continue_delivery(frame)?;
    trigger.is_log_pending = trigger.is_active();
    trigger.commit(frame)
}

/// Resumes and saves a trigger that waits for funds. Returns whether it no longer waits for them.
pub(super) fn try_resume(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<bool> {
    let is_out_of_credit =
        trigger.status == TriggerStatus::Suspended && trigger.reason == SuspensionReason::Underfunded;
    let is_finished = trigger.status == TriggerStatus::Ended && trigger.outbox.len() == 0;
    if is_finished || !(is_out_of_credit || trigger.outbox.is_paused()) {
        return Ok(true);
    }
    if !quotas::may_run(frame, trigger.owner)? || unless_reverted(pay(frame, trigger))?.is_none() {
        return Ok(false);
    }

    if is_out_of_credit
        && let Some(things) = trigger.things(frame)?
        && trigger.may_watch(frame, &things)?
    {
        trigger.resume(frame)?;
        timers::unpark(frame, trigger)?;
    } else {
        trigger.continue_delivery(frame)?;
    }
    trigger.is_log_pending |= trigger.is_active();
    trigger.save(frame)?;
    Ok(true)
}

/// Resumes one of the triggers that wait for a contract's funds, and queues the next such step.
pub(in crate::things) fn resume_next(frame: &mut Frame<'_>, contract: Address) -> Result<()> {
    // While the oldest call waits, any other trigger would only be paused again.
    let mailbox = Mailbox::load(frame, contract)?;
    if let Some((mail, _)) = mailbox.read(frame, mailbox.head)? {
        let mut oldest = Trigger::load(frame, mail.trigger)?;
        if oldest.outbox.is_paused() && !oldest.outbox.has_discarded(mail.index) && !try_resume(frame, &mut oldest)? {
            return Ok(());
        }
    }

    let Some(id) = Arrears::load(frame, contract)?.pop_waiting(frame)? else { return Ok(()) };
    let mut trigger = Trigger::load(frame, id)?;
    if try_resume(frame, &mut trigger)? {
        arrears::note_funds(frame, contract)
    } else {
        Arrears::load(frame, contract)?.push_waiting(frame, id)
    }
}
