//! Evaluates the messages of one call for all of their triggers, within a gas budget and at the owners' expense.
//!
//! Evaluation is the last thing that a call does. If the transaction called the precompile directly, nothing can revert
//! it afterward, so it runs on a meter of its own and the sender's gas is not affected. That is only for senders that
//! [`Inbox::may_share_budget`] accepts. Any other caller advances the gas.
//!
//! A call that exceeds the budget runs out of gas, so its sender publishes the messages again with more gas or in smaller
//! batches. A single message cannot be split, and no trigger may keep it off the chain. Only then do triggers skip, as
//! they do in version 3 for any number of messages.
//!
//! Triggers are independent of each other, so each one works through its own messages. The trigger that has used the
//! least gas takes the next step, which shares the budget max-min fairly.
use super::{
    billing::{Bills, Settlement},
    inbox::Inbox,
    job::Job,
    list::{TriggerList, Watched},
    mailbox::Mailbox,
    record::Trigger,
    sorter::Sorter,
};
use crate::{
    Access, Frame, PrecompileError,
    things::{
        IThings, Result, balances,
        queue::{self, QueueEntry},
    },
};
use alloy_primitives::{Bytes, Log, U256};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_chainspec::params::THINGS_ADDRESS;
use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

/// Executes an ABI function that accepts messages, and then evaluates their triggers.
pub(in crate::things) fn dispatch<C: SolCall>(
    frame: &mut Frame<'_>,
    function: fn(&mut Frame<'_>, C, &mut Inbox) -> Result<C::Return>,
) -> Result<Bytes> {
    let mut inbox = Inbox::default();
    let output = frame.dispatch(Access::Write, |frame, call| function(frame, call, &mut inbox))?;
    if !inbox.is_empty() {
        let mut evaluation = Evaluation::start(frame, &inbox)?;
        let jobs = evaluation.load(frame, &inbox)?;
        evaluation.run(frame, jobs)?;
        evaluation.settle(frame)?;
    }
    Ok(output)
}

/// Returns the gas that a transaction with these logs used to evaluate triggers, in addition to its sender's gas.
pub fn evaluation_gas(logs: &[Log]) -> u64 {
    // Only the transaction's own call of the precompile emits this log, and only as its last action.
    let is_match = |log: &&Log| {
        log.address == THINGS_ADDRESS && log.topics().first() == Some(&IThings::TriggersEvaluated::SIGNATURE_HASH)
    };
    let event = logs.last().filter(is_match).and_then(|log| IThings::TriggersEvaluated::decode_log_data(log).ok());
    event.map_or(0, |event| event.gas.saturating_to())
}

/// The gas accounting of one evaluation.
struct Evaluation {
    /// Whether the evaluation runs on its own meter. Otherwise the caller advances the gas.
    is_detached: bool,
    /// Whether the call fails instead of skipping messages, because its sender can split them.
    is_divisible: bool,
    /// The gas that the caller had spent and left before the evaluation.
    caller_spent: u64,
    caller_left: u64,
    gas_at_start: u64,
    /// The gas that is set aside for the work after the last step.
    reserved: u64,
    bills: Bills,
    sorter: Sorter,
    /// The lists whose `Skipped` notices have been scheduled.
    notified: BTreeSet<Watched>,
}

impl Evaluation {
    fn start(frame: &mut Frame<'_>, inbox: &Inbox) -> Result<Self> {
        let mut caller_spent = frame.gas_spent();
        let mut caller_left = frame.gas_left();
        let free_gas = caller_spent.saturating_mul(2);
        let mut is_detached = frame.detach_gas();
        let mut gas_at_start = frame.gas_left();
        if is_detached {
            // The check starts on the separate meter, so that triggers add nothing to a gateway's gas. Nobody pays for
            // that, so once it has cost twice as much as the messages, the caller pays for all of it.
            let may_share = inbox.may_share_budget(frame, free_gas)?;
            if may_share != Some(true) {
                frame.attach_gas()?;
                let may_share = may_share.is_none() && inbox.may_share_budget(frame, u64::MAX)? == Some(true);
                caller_spent = frame.gas_spent();
                caller_left = frame.gas_left();
                is_detached = may_share && frame.detach_gas();
                gas_at_start = frame.gas_left();
            }
        }

        // A call that may fail needs no limit on credit, because it fails at the end if its sender cannot pay enough.
        let is_divisible = frame.rules().features.owed_firings && inbox.is_divisible();
        let sender_gas = if is_divisible { u64::MAX } else { caller_spent.saturating_add(caller_left) };
        Ok(Self {
            is_detached,
            is_divisible,
            caller_spent,
            caller_left,
            gas_at_start,
            reserved: 0,
            bills: Bills::new(frame, sender_gas),
            sorter: Sorter::default(),
            notified: BTreeSet::new(),
        })
    }

    /// Fails a call that may fail later, once its gas limit no longer covers the work so far. No block counts that work
    /// after a failure, and only the gas that the sender loses pays for it.
    fn check_gas_limit(&self, frame: &Frame<'_>) -> Result<()> {
        let gas_limit = self.caller_spent.saturating_add(self.caller_left);
        let covered = gas_limit.saturating_mul(frame.rules().limits.evaluation_gas_factor);
        if self.is_detached && self.is_divisible && self.gas_used(frame) > covered {
            return Err(PrecompileError::OutOfGas);
        }
        Ok(())
    }

    /// Logs that messages are skipped for lack of budget, or fails the call if its caller can avoid that.
    fn skip(&self, frame: &mut Frame<'_>, event: &IThings::MessagesSkipped) -> Result<()> {
        if self.is_divisible || !self.is_detached {
            return Err(PrecompileError::OutOfGas);
        }
        frame.emit(THINGS_ADDRESS, event)
    }

    /// Schedules the `Skipped` notices of a trigger and of the others in its lists. The budget has no room for them, so
    /// the end-of-block phase queues them, in the caller's turn.
    fn notify(&mut self, frame: &mut Frame<'_>, id: U256, lists: impl IntoIterator<Item = Watched>) -> Result<()> {
        let known = self.notified.len();
        self.notified.extend(lists);
        if self.notified.len() == known {
            return Ok(());
        }
        let caller = frame.call().caller;
        queue::push(frame, caller, QueueEntry::Skipped(id))
    }

    fn gas_used(&self, frame: &Frame<'_>) -> u64 {
        self.gas_at_start.saturating_sub(frame.gas_left())
    }

    /// Returns whether `gas` more would stay within `budget`.
    fn fits(&self, frame: &Frame<'_>, gas: u64, budget: u64) -> bool {
        self.gas_used(frame).saturating_add(self.reserved).saturating_add(gas) <= budget
    }

    /// Loads the active triggers. At most half of the budget goes into this, and the remaining lists are skipped.
    fn load<'a>(&mut self, frame: &mut Frame<'_>, inbox: &'a Inbox) -> Result<Vec<Job<'a>>> {
        let mut jobs = BTreeMap::<U256, Job<'a>>::new();
        for (watched, messages) in inbox.by_list() {
            let mut list = TriggerList::load(frame, watched)?;
            let count = messages.len() as u64;
            if list.has_suspended() {
                list.messages = list.messages.saturating_add(count);
            }
            if self.fits(
                frame,
                list.active_count().saturating_mul(frame.rules().limits.trigger_load_gas_max),
                frame.rules().limits.evaluation_gas_max / 2,
            ) {
                self.reserved = self.reserved.saturating_add(frame.rules().gas.trigger_list_skip);
                let before = frame.gas_left();
                let members = list.active_members(frame)?;
                let member_gas = before.saturating_sub(frame.gas_left()).checked_div(list.active_count());
                for member in members {
                    let job = match jobs.entry(member.id) {
                        Entry::Occupied(entry) => entry.into_mut(),
                        Entry::Vacant(entry) => entry.insert(self.load_job(frame, member.id)?),
                    };
                    // Building a map from sorted entries needs no search for each.
                    job.messages.append(&mut BTreeMap::from_iter(messages.iter().copied()));
                    self.reserved = self.reserved.saturating_add(frame.rules().gas.trigger_list);
                    self.bills.add(
                        frame,
                        member.owner,
                        frame.rules().gas.trigger_list.saturating_add(member_gas.unwrap_or_default()),
                    );
                }
            } else {
                let event = IThings::MessagesSkipped { thing: watched.name, triggerId: U256::ZERO, messages: count };
                self.skip(frame, &event)?;
                list.skipped = list.skipped.saturating_add(count);
                if let Some(member) = list.first_active_member(frame)? {
                    self.notify(frame, member.id, [watched])?;
                }
            }
            list.save(frame)?;
        }
        Ok(jobs.into_values().collect())
    }

    fn load_job<'a>(&mut self, frame: &mut Frame<'_>, id: U256) -> Result<Job<'a>> {
        self.check_gas_limit(frame)?;
        let before = frame.gas_left();
        let trigger = Trigger::load(frame, id)?;
        if self.bills.open(frame, trigger.owner)? {
            // Any owner may need a page for its `Skipped` notices.
            let page_gas = if frame.rules().features.owed_firings { Mailbox::posting_gas(frame.rules(), 0) } else { 0 };
            let gas = frame.rules().gas.trigger_settlement.saturating_add(page_gas.saturating_mul(2));
            self.reserved = self.reserved.saturating_add(gas);
        }
        self.reserved = self.reserved.saturating_add(frame.rules().gas.trigger_skip);
        self.bills.add(frame, trigger.owner, before.saturating_sub(frame.gas_left()));
        Ok(Job::new(trigger))
    }

    fn run(&mut self, frame: &mut Frame<'_>, jobs: Vec<Job<'_>>) -> Result<()> {
        let mut waiting: BTreeMap<_, _> = jobs.into_iter().map(|job| (job.priority(), Box::new(job))).collect();
        while let Some((_, mut job)) = waiting.pop_first() {
            self.check_gas_limit(frame)?;
            let before = frame.gas_left();
            let has_budget =
                self.fits(frame, frame.rules().limits.trigger_step_gas_max, frame.rules().limits.evaluation_gas_max);
            job.note_progress();
            if has_budget {
                let can_pay = self.bills.allows_step(frame, job.trigger.owner)?;
                job.step(frame, can_pay)?;
            } else {
                self.skip_rest(frame, &mut job)?;
            }

            let mail = std::mem::take(&mut job.trigger.unposted);
            let posting_gas = self.sorter.add(frame, job.trigger.owner, &mut job.progress, mail);
            self.reserved = self.reserved.saturating_add(posting_gas);
            job.trigger.log_status(frame)?;
            // Without budget, the end-of-block phase schedules the call of the notice.
            if has_budget {
                job.trigger.save(frame)?
            } else {
                job.trigger.store(frame)?
            }

            let gas = before.saturating_sub(frame.gas_left()).saturating_add(posting_gas);
            job.gas = job.gas.saturating_add(gas);
            self.bills.add(frame, job.trigger.owner, gas);
            if has_budget && job.trigger.is_active() && job.messages_left() > 0 {
                waiting.insert(job.priority(), job);
            }
        }
        Ok(())
    }

    /// Gives up the remaining messages of a job for lack of budget.
    fn skip_rest(&mut self, frame: &mut Frame<'_>, job: &mut Job<'_>) -> Result<()> {
        let messages = job.messages_left();
        let trigger = &mut job.trigger;
        self.skip(frame, &IThings::MessagesSkipped { thing: trigger.config.thing, triggerId: trigger.id, messages })?;
        trigger.marks.skipped = trigger.marks.skipped.saturating_add(messages);
        if frame.rules().features.owed_firings && trigger.outbox.can_be_mailed() {
            // The notice must precede what the contract's other triggers fire for these messages.
            trigger.push_deferred_notices(frame)?;
        }
        self.notify(frame, trigger.id, trigger.watches.iter().map(|watch| watch.thing))
    }

    /// Posts the firings, debits the owners, and pays the beneficiary or reimburses the caller.
    fn settle(mut self, frame: &mut Frame<'_>) -> Result<()> {
        self.sorter.post(frame, &mut self.bills)?;
        let Settlement { gas: billed_gas, paid, sender_gas_min } = self.bills.settle(frame)?;
        if !self.is_detached {
            let caller = frame.call().caller;
            return balances::credit(frame, caller, paid);
        }
        // The last step on credit can exceed what the sender's gas covers, which must not fail a single message.
        let missing = sender_gas_min.saturating_sub(self.caller_spent);
        frame.charge_caller(if self.is_divisible { missing } else { missing.min(self.caller_left) })?;
        balances::pay_beneficiary(frame, paid)?;
        // Nobody is billed for lists without active triggers, but they take up space in the block too.
        let gas = billed_gas.max(self.gas_at_start.saturating_sub(frame.gas_left()));
        frame.emit(THINGS_ADDRESS, &IThings::TriggersEvaluated { gas: U256::from(gas) })
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::tests::{THING, create, inbox_of, run},
        *,
    };

    #[test]
    fn list_is_loaded_if_it_fits_half_of_the_budget_and_sets_gas_aside() {
        run(|frame| {
            create(frame, 1)?;
            create(frame, 2)?;
            let inbox = inbox_of(frame, &[THING.name])?;
            let limits = &frame.rules().limits;
            let gas = &frame.rules().gas;
            let most = limits.evaluation_gas_max / 2 - 2 * limits.trigger_load_gas_max;
            let page = 2 * Mailbox::posting_gas(frame.rules(), 0);
            let aside =
                2 * (gas.trigger_list + gas.trigger_skip) + page + gas.trigger_settlement + gas.trigger_list_skip;
            for (reserved, expected) in [(most, (2, aside)), (most + 1, (0, 0))] {
                let mut evaluation = Evaluation { reserved, ..Evaluation::start(frame, &inbox)? };
                assert_eq!((evaluation.load(frame, &inbox)?.len(), evaluation.reserved - reserved), expected);
            }
            Ok(())
        });
    }
}
