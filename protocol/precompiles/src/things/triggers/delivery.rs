//! Pays for a trigger's calls, and takes them from its queue.
//!
//! The queue is delivered with one system transaction per call. Planning only decides how many calls a trigger gets in a
//! block. Each system transaction then takes whatever is next, because an earlier action may have deleted the trigger or
//! withdrawn the funds.
use super::{
    failures,
    lane::Lane,
    mail::Mail,
    mailbox::{Cursor, Mailbox},
    outbox::{Closing, is_firing},
    record::Trigger,
    resumption, timers,
};
use crate::{
    Frame,
    things::{
        IThings::{Firing, FiringKind, SuspensionReason, TriggerKind, TriggerStatus},
        Result, balances,
        queue::{self, QueueEntry},
    },
};
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_sol_types::SolValue;
use pervade_contracts::ISemantics::{DecodedMessage, TrustLevel};

/// The source of the funds for a trigger's next call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::things) enum Funding {
    /// The owner's free balance pays, at most this many wei.
    Balance(U256),
    /// The deposit pays.
    Deposit,
    /// The balance may or may not suffice, depending on what the owner's earlier calls in this block cost.
    Uncertain,
}

/// One call of an action, whose maximum gas has been paid for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::things) struct Delivery {
    pub(in crate::things) owner: Address,
    /// The calldata. It is `None` for a whole message that must wait behind a failed one, and so needs no call.
    pub(in crate::things) input: Option<Bytes>,
    pub(in crate::things) action_gas: u64,
    /// The price in wei per gas.
    pub(in crate::things) price: u64,
    pub(in crate::things) firing: Firing,
    is_whole_message: bool,
}

/// The oldest entry of a mailbox.
struct Oldest {
    mailbox: Mailbox,
    mail: Mail,
    next: Cursor,
}

/// Returns how the next call that is not planned yet would be paid for, or `None` if there is no such call.
///
/// `promised` is the maximum cost of the owner's calls that are already planned. If the owner cannot pay even
/// without them, the trigger stops and its next call is the notice about that.
pub(in crate::things) fn next_funding(
    frame: &mut Frame<'_>,
    trigger: &mut Trigger,
    promised: U256,
) -> Result<Option<Funding>> {
    if trigger.outbox.billable_calls() > trigger.planned {
        let (free, _) = balances::load(frame, trigger.owner)?;
        let wei = trigger.call_cost(frame)?;
        if free >= promised.saturating_add(wei) {
            return Ok(Some(Funding::Balance(wei)));
        }
        if !promised.is_zero() {
            return Ok(Some(Funding::Uncertain));
        }
        hold(frame, trigger)?;
        trigger.save(frame)?;
    }
    Ok((trigger.outbox.calls() > trigger.planned).then_some(Funding::Deposit))
}

/// Stops a trigger without a call, because its owner may not run scheduled calls. A suspended trigger keeps its queue
/// until it is resumed.
pub(in crate::things) fn forbid(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<()> {
    match trigger.status {
        TriggerStatus::Active => trigger.suspend(frame, SuspensionReason::NotAuthorized)?,
        TriggerStatus::Ended => {
            trigger.discard_queue(frame)?;
        }
        _ => {}
    }
    trigger.outbox.is_held = true;
    trigger.outbox.closing = Closing::None;
    Ok(())
}

/// Stops delivering the queue, because the owner cannot pay for its next call.
fn hold(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<()> {
    let has_one_call = trigger.outbox.calls() == 1;
    if frame.rules().features.owed_firings {
        if trigger.is_active() || !has_one_call || trigger.deposit_calls == 0 {
            return resumption::pause(frame, trigger);
        }
        // A notice that is left from version 3 is already paid for by the deposit.
        if trigger.outbox.closing == Closing::None {
            trigger.outbox.closing = Closing::LastCall;
        }
    } else {
        match trigger.status {
            TriggerStatus::Active => trigger.suspend(frame, SuspensionReason::Underfunded)?,
            TriggerStatus::Ended if has_one_call => trigger.outbox.closing = Closing::LastCall,
            TriggerStatus::Ended => trigger.outbox.closing = Closing::Ended,
            _ => {}
        }
    }
    trigger.outbox.is_held = true;
    Ok(())
}

/// Takes the next call from the queue and debits its maximum cost. Returns `None` if no call is left.
pub(in crate::things) fn start(frame: &mut Frame<'_>, trigger: &mut Trigger) -> Result<Option<Delivery>> {
    trigger.planned = trigger.planned.saturating_sub(1);
    let wei = trigger.call_cost(frame)?;
    let has_mail = trigger.outbox.is_mailed && trigger.outbox.len() > 0;
    let mut oldest = if has_mail { oldest_of(frame, trigger)? } else { None };
    // Another trigger's entry is older if its planned call has not taken place.
    let is_in_order = !has_mail || oldest.is_some();

    let mut firing = None;
    if trigger.outbox.billable_calls() > 0 && is_in_order {
        match balances::take(frame, trigger.owner, wei)? {
            true => firing = Some(next_entry(frame, trigger, oldest.take())?),
            false => hold(frame, trigger)?,
        }
    }
    let closing = trigger.outbox.closing;
    if firing.is_none() && closing != Closing::None && (is_in_order || closing != Closing::LastCall) {
        trigger.release_deposit(frame, 1)?;
        if balances::take(frame, trigger.owner, wei)? {
            firing = Some(closing_call(frame, trigger, oldest)?);
        }
    }
    trigger.commit(frame)?;
    firing.map(|firing| prepare(frame, trigger, firing)).transpose()
}

/// Returns the oldest entry of the mailbox if it belongs to this trigger.
fn oldest_of(frame: &mut Frame<'_>, trigger: &Trigger) -> Result<Option<Oldest>> {
    let mailbox = Mailbox::load(frame, trigger.owner)?;
    let found = mailbox.read(frame, mailbox.head)?.filter(|(mail, _)| trigger.owns(mail));
    Ok(found.map(|(mail, next)| Oldest { mailbox, mail, next }))
}

/// Takes the oldest entry of the queue, or a `Dropped` notice if it is empty.
fn next_entry(frame: &mut Frame<'_>, trigger: &mut Trigger, oldest: Option<Oldest>) -> Result<Firing> {
    let is_retry = oldest.as_ref().is_some_and(|oldest| oldest.mail.is_retry);
    let entry = match oldest {
        Some(oldest) => Some(take_mail(frame, trigger, oldest)?),
        None => trigger.pop(frame)?,
    };
    let Some(entry) = entry else {
        let dropped = std::mem::take(&mut trigger.outbox.dropped);
        return Ok(Firing { dropped, ..trigger.notice(frame, FiringKind::Dropped, 0) });
    };

    trigger.push_deferred_notices(frame)?;
    let starts_period = trigger.config.kind == TriggerKind::Every && is_firing(entry.kind) && !is_retry;
    if starts_period && trigger.status != TriggerStatus::Ended {
        timers::schedule_next_period(frame, trigger)?;
    }
    Ok(entry)
}

fn take_mail(frame: &mut Frame<'_>, trigger: &mut Trigger, oldest: Oldest) -> Result<Firing> {
    let Oldest { mut mailbox, mail, next } = oldest;
    mailbox.remove_oldest(frame, next)?;
    trigger.outbox.head = trigger.outbox.head.saturating_add(1);
    // No trigger may be left whose turn would clear the discarded entries that follow.
    if mailbox.has_discarded && trigger.outbox.len() == 0 {
        queue::push(frame, trigger.owner, QueueEntry::DiscardedMail)?;
    }
    Ok(mail.firing.unpack(trigger.config.thing))
}

fn closing_call(frame: &mut Frame<'_>, trigger: &mut Trigger, oldest: Option<Oldest>) -> Result<Firing> {
    trigger.outbox.is_held = true;
    match std::mem::replace(&mut trigger.outbox.closing, Closing::None) {
        Closing::Suspended => {
            let dropped = if trigger.outbox.len() == 0 { std::mem::take(&mut trigger.outbox.dropped) } else { 0 };
            Ok(Firing { dropped, ..trigger.notice(frame, FiringKind::Suspended, trigger.reason as u64) })
        }
        Closing::Ended => {
            let notices = trigger.outbox.notices();
            let dropped = trigger.discard_queue(frame)?;
            Ok(Firing { dropped, ..trigger.notice(frame, FiringKind::Ended, notices) })
        }
        Closing::LastCall | Closing::None => {
            // A retry can still add a call.
            trigger.outbox.is_held = !frame.rules().features.owed_firings;
            next_entry(frame, trigger, oldest)
        }
    }
}

/// Encodes the call for an entry. An entry of a trigger on whole messages stands for the oldest message of its device.
fn prepare(frame: &mut Frame<'_>, trigger: &Trigger, mut firing: Firing) -> Result<Delivery> {
    let is_whole_message = trigger.takes_messages && is_firing(firing.kind);
    let arguments = if !trigger.takes_messages {
        Some((trigger.id, firing.clone()).abi_encode_params())
    } else if !is_whole_message {
        Some((trigger.id, firing.clone(), no_message()).abi_encode_params())
    } else if let Some((oldest, message)) = Lane::load(frame, trigger, firing.thing)?.start(frame, trigger)? {
        firing = oldest;
        let arguments = (trigger.id, firing.clone(), message).abi_encode_params();
        frame.charge_words(arguments.len(), frame.rules().gas.abi_word)?;
        Some(arguments)
    } else {
        None
    };
    Ok(Delivery {
        owner: trigger.owner,
        input: arguments.map(|arguments| [trigger.config.action.as_slice(), &arguments].concat().into()),
        action_gas: trigger.action_gas(),
        price: trigger.price(frame)?,
        firing,
        is_whole_message,
    })
}

/// Returns the message that accompanies a notice.
const fn no_message() -> DecodedMessage {
    DecodedMessage {
        thing: B256::ZERO,
        mappingId: B256::ZERO,
        trustLevel: TrustLevel::None,
        sequence: 0,
        timeMs: 0,
        late: false,
        possibleDuplicate: false,
        values: Vec::new(),
    }
}

/// Records the outcome of a call: it keeps a failed firing for a retry, and lets a device's next message follow.
pub(in crate::things) fn finish(frame: &mut Frame<'_>, id: U256, delivery: &Delivery, succeeded: bool) -> Result<()> {
    let firing = &delivery.firing;
    let is_kept = frame.rules().features.owed_firings && !succeeded && is_firing(firing.kind);
    if !is_kept && !delivery.is_whole_message {
        return Ok(());
    }
    let mut trigger = Trigger::load(frame, id)?;
    if is_kept {
        failures::keep(frame, &trigger, firing)?;
    }
    if delivery.is_whole_message {
        let lane = Lane::load(frame, &trigger, firing.thing)?;
        match succeeded {
            true => lane.advance(frame, &mut trigger, firing.number)?,
            false => lane.block(frame, &trigger)?,
        }
    }
    trigger.save(frame)
}
