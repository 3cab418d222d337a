//! Keeps the calls of a contract's triggers in the order of its mailbox while a block is planned.
//!
//! Each trigger with calls has an entry in the queue of scheduled calls. That entry earns the contract a turn, and the
//! mailbox decides which trigger's call the turn goes to.
use super::{
    mailbox::{Cursor, Mailbox},
    record::Trigger,
    resumption,
};
use crate::{
    Frame, PrecompileError,
    things::{
        Result,
        queue::{self, QueueEntry},
    },
};
use alloy_primitives::Address;

/// What a trigger's turn goes to.
pub(in crate::things) enum Turn {
    /// The trigger's own next call. If that is an entry of the mailbox, this has the position after it.
    Own(Option<Cursor>),
    /// An earlier call of another trigger, and the position after it.
    Other(Box<Trigger>, Cursor),
    /// Nothing, because a discarded entry has been removed instead.
    Cleared,
    /// Nothing before the calls that are already planned have run.
    Later,
}

/// Decides what a trigger's turn goes to. `planned` is the position after its contract's planned calls, if any.
///
/// If an earlier call waits for funds, the trigger is paused too, and the turn goes to the notice about that.
pub(in crate::things) fn next_turn(
    frame: &mut Frame<'_>,
    trigger: &mut Trigger,
    planned: Option<Cursor>,
) -> Result<Turn> {
    if !trigger.is_mail_next() {
        return Ok(Turn::Own(None));
    }
    let mut mailbox = Mailbox::load(frame, trigger.owner)?;
    let found = mailbox.read(frame, planned.unwrap_or(mailbox.head))?;
    let (mail, next) = found.ok_or_else(|| PrecompileError::internal("an outbox has more entries than its mailbox"))?;
    if trigger.owns(&mail) {
        return Ok(Turn::Own(Some(next)));
    }

    let mut other = Trigger::load(frame, mail.trigger)?;
    let is_discarded = other.outbox.has_discarded(mail.index);
    if planned.is_some() && (is_discarded || other.outbox.is_paused()) {
        return Ok(Turn::Later);
    }
    if is_discarded {
        mailbox.remove_oldest(frame, next)?;
        return Ok(Turn::Cleared);
    }
    if other.outbox.is_paused() && !resumption::try_resume(frame, &mut other)? {
        resumption::pause(frame, trigger)?;
        return Ok(Turn::Own(None));
    }
    Ok(Turn::Other(Box::new(other), next))
}

/// Removes the oldest entry of a contract's mailbox if it has been discarded, and queues the next such step.
pub(in crate::things) fn clear_discarded_mail(frame: &mut Frame<'_>, contract: Address) -> Result<()> {
    let mut mailbox = Mailbox::load(frame, contract)?;
    let Some((mail, next)) = mailbox.read(frame, mailbox.head)? else { return Ok(()) };
    if !Trigger::load(frame, mail.trigger)?.outbox.has_discarded(mail.index) {
        return Ok(());
    }
    mailbox.remove_oldest(frame, next)?;
    if mailbox.is_empty() { Ok(()) } else { queue::push(frame, contract, QueueEntry::DiscardedMail) }
}
