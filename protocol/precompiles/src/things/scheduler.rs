//! Schedules and accounts for system transactions.
//!
//! At the start of a block, [`promote`] moves due calls from the timer wheel to the queue. In the end-of-block phase,
//! [`plan`] checks the timers in the queue and selects its calls. [`start_call`] and [`finish_call`] run before and
//! after each call.
use super::{
    IThings, Result, ScheduledCall,
    backoff::Backoff,
    balances, price,
    queue::{self, QueueEntry},
    quotas,
    requests::{self, Request},
    triggers::{
        self, Cursor, Trigger, Turn, changes, cost,
        delivery::{self, Delivery, Funding},
    },
    uptime::Clock,
    wheel,
};
use crate::Frame;
use alloy_primitives::{Address, Bytes, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use std::collections::{BTreeMap, BTreeSet};

/// The contract call that a system transaction makes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Callback {
    /// The contract to call.
    pub to: Address,
    /// The calldata.
    pub input: Bytes,
    /// The gas limit.
    pub gas: u64,
    purpose: Purpose,
}

/// The reason for a [`Callback`], with the data that [`finish_call`] needs.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Purpose {
    Request(U256),
    Trigger(U256, Delivery),
}

/// Moves payers with due calls from the timer wheel to the queue, oldest first and up to the limit per block.
pub fn promote(frame: &mut Frame<'_>) -> Result<()> {
    let now = frame.call().block_timestamp;
    for _ in 0..frame.rules().limits.promotions_max {
        let Some(time) = wheel::first(frame)?.filter(|time| *time <= now) else { return Ok(()) };
        let payer = wheel::take(frame, time)?;
        queue::push(frame, payer, QueueEntry::Second(time))?;
    }
    Ok(())
}

/// Returns whether any call is queued. If so, user transactions must leave the system share of the block's gas free.
pub fn is_due(frame: &mut Frame<'_>) -> Result<bool> {
    Ok(queue::front(frame)?.is_some())
}

/// Returns the earliest time at which a timer or a running deadline needs a block.
pub(crate) fn next_time(frame: &mut Frame<'_>) -> Result<Option<u64>> {
    Clock::load(frame)?.next_due(frame)
}

/// Dequeues the calls that run in this block's end-of-block phase, and returns each with its gas limit.
///
/// Only calls that are paid for count as congestion, so that a payer without funds cannot raise the price for others.
pub fn plan(frame: &mut Frame<'_>, gas: u64) -> Result<Vec<(ScheduledCall, u64)>> {
    let mut plan = Plan { gas_left: gas, ..Plan::default() };
    while plan.is_open(frame) {
        let Some((payer, entry)) = queue::front(frame)? else { break };
        let item = match entry {
            QueueEntry::Second(time) => wheel::item(frame, time, payer)?,
            _ => Some(entry),
        };
        let front = Front { payer, entry };
        match item {
            Some(QueueEntry::Call(ScheduledCall::Request(id))) => plan.add_request(frame, front, id)?,
            Some(QueueEntry::Call(ScheduledCall::Trigger(id))) => plan.add_action(frame, front, id)?,
            Some(QueueEntry::Timer(timer)) => {
                plan.checks = plan.checks.saturating_add(1);
                // The action runs in the timer's turn, instead of waiting behind the payer's other timers.
                match triggers::check_timer(frame, timer)? {
                    Some(call) => front.replace(frame, call)?,
                    None => front.take(frame)?,
                }
            }
            Some(QueueEntry::Sweep(fleet_number)) => {
                plan.checks = plan.checks.saturating_add(1);
                front.take(frame)?;
                changes::sweep(frame, payer, fleet_number)?;
            }
            Some(QueueEntry::Discarded(entries)) => {
                plan.checks = plan.checks.saturating_add(1);
                front.take(frame)?;
                Trigger::clear_discarded(frame, entries)?;
            }
            Some(QueueEntry::Skipped(id)) => {
                front.take(frame)?;
                plan.checks = plan.checks.saturating_add(changes::notify_skipped(frame, id)?);
            }
            Some(QueueEntry::DiscardedMail) => {
                plan.checks = plan.checks.saturating_add(1);
                front.take(frame)?;
                triggers::clear_discarded_mail(frame, payer)?;
            }
            Some(QueueEntry::Funded) => {
                plan.checks = plan.checks.saturating_add(1);
                front.take(frame)?;
                triggers::resume_next(frame, payer)?;
            }
            Some(QueueEntry::Second(_)) | None => plan.take_stale(frame, front)?,
        }
    }
    for (payer, call) in plan.next_block {
        queue::push(frame, payer, call)?;
    }
    price::note(frame, plan.is_congested)?;
    Ok(plan.calls)
}

/// The entry at the front of the queue.
#[derive(Clone, Copy)]
struct Front {
    payer: Address,
    entry: QueueEntry,
}

impl Front {
    /// Replaces the entry's next item.
    fn replace(self, frame: &mut Frame<'_>, call: ScheduledCall) -> Result<()> {
        match self.entry {
            QueueEntry::Second(time) => wheel::replace_item(frame, time, self.payer, call.into()),
            _ => queue::replace_front(frame, self.payer, call.into()),
        }
    }

    /// Removes the entry's next item, and moves its payer to the end of the ring if it has more.
    fn take(self, frame: &mut Frame<'_>) -> Result<()> {
        match self.entry {
            QueueEntry::Second(time) if wheel::drop_item(frame, time, self.payer)? => queue::rotate(frame, self.payer),
            _ => queue::pop(frame, self.payer),
        }
    }
}

/// The limits of a call.
struct CallLimits {
    /// The gas of the callback or action. It is zero for the expiry of a request.
    callback_gas: u64,
    /// The maximum gas price in wei.
    max_fee: U256,
}

/// The end-of-block phase as planned so far.
#[derive(Default)]
struct Plan {
    calls: Vec<(ScheduledCall, u64)>,
    gas_left: u64,
    is_full: bool,
    is_congested: bool,
    skipped: usize,
    stale: usize,
    checks: u64,
    requests: BTreeSet<U256>,
    /// The maximum cost in wei of the planned actions that each payer's free balance pays for.
    promised: BTreeMap<Address, U256>,
    /// The position in each payer's mailbox after its planned calls.
    cursors: BTreeMap<Address, Cursor>,
    /// The calls that return to the queue after planning.
    next_block: Vec<(Address, ScheduledCall)>,
}

impl Plan {
    fn is_open(&self, frame: &Frame<'_>) -> bool {
        !self.is_full
            && self.calls.len() < frame.rules().limits.system_transactions_max
            && self.skipped < frame.rules().limits.skipped_calls_max
            && self.stale < frame.rules().limits.stale_items_max
            && self.checks < frame.rules().limits.timer_checks_max as u64
    }

    fn take_stale(&mut self, frame: &mut Frame<'_>, front: Front) -> Result<()> {
        self.stale = self.stale.saturating_add(1);
        front.take(frame)
    }

    fn add_request(&mut self, frame: &mut Frame<'_>, front: Front, id: U256) -> Result<()> {
        let due = requests::due(frame, id)?.filter(|_| !self.requests.contains(&id));
        let Some((callback_gas, max_fee)) = due else { return self.take_stale(frame, front) };
        let request = Request::load(frame, id)?;
        let call = ScheduledCall::Request(id);
        let backoff = request.backoff(frame)?;
        if backoff.is_waiting(frame) {
            return self.take_stale(frame, front);
        }
        let is_withheld = callback_gas > 0 && !quotas::may_run(frame, front.payer)?;
        if !is_withheld && U256::from(frame.call().base_fee) > max_fee {
            let backoff = backoff.next(frame);
            request.set_backoff(frame, backoff)?;
            return self.postpone(frame, front, call, backoff.until);
        }
        let limits = match is_withheld {
            true => CallLimits { callback_gas: 0, max_fee: U256::MAX },
            false => CallLimits { callback_gas, max_fee },
        };
        // A request's cost was reserved when it was created.
        if self.add(frame, front, call, call, limits)? {
            request.set_backoff(frame, Backoff::default())?;
            self.requests.insert(id);
            if is_withheld {
                requests::withhold_callback(frame, id)?;
            }
        }
        Ok(())
    }

    fn add_action(&mut self, frame: &mut Frame<'_>, front: Front, id: U256) -> Result<()> {
        let found = Trigger::find(frame, id)?.filter(|trigger| !trigger.backoff.is_waiting(frame));
        let Some(mut trigger) = found else { return self.take_stale(frame, front) };
        if !quotas::may_run(frame, front.payer)? {
            delivery::forbid(frame, &mut trigger)?;
        }
        let call = ScheduledCall::Trigger(id);
        let (mut other, cursor) =
            match triggers::next_turn(frame, &mut trigger, self.cursors.get(&front.payer).copied())? {
                Turn::Own(cursor) => (None, cursor),
                Turn::Other(other, cursor) => (Some(other), Some(cursor)),
                Turn::Cleared => {
                    self.checks = self.checks.saturating_add(1);
                    return queue::rotate(frame, front.payer);
                }
                Turn::Later => return self.defer(frame, front, call),
            };

        let served = other.as_deref_mut().unwrap_or(&mut trigger);
        let promised = self.promised.get(&front.payer).copied().unwrap_or_default();
        let (max_fee, wei) = match delivery::next_funding(frame, served, promised)? {
            Some(Funding::Balance(wei)) => (served.max_fee(), wei),
            // Waiting for a lower base fee would let a trigger without funds cause work forever.
            Some(Funding::Deposit) => (served.max_fee().max(U256::from(frame.call().base_fee)), U256::ZERO),
            Some(Funding::Uncertain) => return self.defer(frame, front, call),
            None => {
                self.take_stale(frame, front)?;
                return trigger.dequeued(frame, 0);
            }
        };
        if U256::from(frame.call().base_fee) > max_fee {
            return self.back_off(frame, front, &mut trigger);
        }

        // A trigger that has just been paused sends its notice instead of the entry.
        let cursor = cursor.filter(|_| served.is_mail_next());
        let limits = CallLimits { callback_gas: served.action_gas(), max_fee };
        if !self.add(frame, front, call, served.call(), limits)? {
            return trigger.save(frame);
        }
        self.promised.insert(front.payer, promised.saturating_add(wei));
        self.cursors.extend(cursor.map(|cursor| (front.payer, cursor)));
        match other {
            Some(mut other) => {
                other.plan_call(frame)?;
                trigger.dequeued(frame, 0)
            }
            None => trigger.dequeued(frame, 1),
        }
    }

    /// Lets the front call wait for the next block.
    fn defer(&mut self, frame: &mut Frame<'_>, front: Front, call: ScheduledCall) -> Result<()> {
        self.skipped = self.skipped.saturating_add(1);
        self.next_block.push((front.payer, call));
        front.take(frame)
    }

    /// Lets the front call, which belongs to `trigger`, wait for a lower base fee.
    fn back_off(&mut self, frame: &mut Frame<'_>, front: Front, trigger: &mut Trigger) -> Result<()> {
        trigger.backoff = trigger.backoff.next(frame);
        self.postpone(frame, front, trigger.call(), trigger.backoff.until)?;
        trigger.save(frame)
    }

    /// Returns the front call to the timer wheel, so that calls that cannot run do not block the others.
    fn postpone(&mut self, frame: &mut Frame<'_>, front: Front, call: ScheduledCall, until: u64) -> Result<()> {
        self.skipped = self.skipped.saturating_add(1);
        front.take(frame)?;
        wheel::put(frame, until, front.payer, call)
    }

    /// Plans `call`, whose cap covers the base fee, in the turn of the front call `queued` if it can run in this block.
    /// Returns whether it does.
    fn add(
        &mut self,
        frame: &mut Frame<'_>,
        front: Front,
        queued: ScheduledCall,
        call: ScheduledCall,
        limits: CallLimits,
    ) -> Result<bool> {
        let gas = worst_gas(frame, limits.callback_gas);
        let has_callback = limits.callback_gas > 0;
        if has_callback && !quotas::allows(frame, front.payer, gas)? {
            let until = quotas::book_period(frame, front.payer)?;
            return self.postpone(frame, front, queued, until).map(|()| false);
        }
        if U256::from(price::of_block(frame)?) > limits.max_fee {
            self.skipped = self.skipped.saturating_add(1);
            return queue::rotate(frame, front.payer).map(|()| false);
        }
        let Some(gas_left) = self.gas_left.checked_sub(gas) else {
            self.is_full = true;
            self.is_congested = has_callback;
            return Ok(false);
        };
        self.gas_left = gas_left;
        front.take(frame)?;
        if has_callback {
            quotas::take(frame, front.payer, gas)?;
        }
        self.calls.push((call, gas));
        Ok(true)
    }
}

/// Starts a system transaction, and returns the contract call to make, if any.
pub fn start_call(frame: &mut Frame<'_>, item: ScheduledCall) -> Result<Option<Callback>> {
    // Only the overridden state of a simulation can ask for more.
    let gas_max = u64::from(frame.rules().limits.callback_gas_max);
    match item {
        ScheduledCall::Trigger(id) => {
            let Some(mut trigger) = Trigger::find(frame, id)? else { return Ok(None) };
            let Some(delivery) = delivery::start(frame, &mut trigger)? else { return Ok(None) };
            let gas = delivery.action_gas.min(gas_max);
            let Some(input) = delivery.input.clone() else {
                let used = frame.rules().gas.scheduled_intrinsic.saturating_add(frame.gas_spent());
                return settle(frame, &delivery, gas, used).map(|()| None);
            };
            Ok(Some(Callback { to: delivery.owner, input, gas, purpose: Purpose::Trigger(id, delivery) }))
        }
        ScheduledCall::Request(id) => {
            let Some((request, input)) = requests::start_call(frame, id)? else { return Ok(None) };
            let gas = request.callback_gas(frame)?.min(gas_max);
            Ok(Some(Callback { to: request.requester(), input, gas, purpose: Purpose::Request(id) }))
        }
    }
}

/// Emits `ActionFailed` or `CallbackFailed` with the call's revert data, which is empty if it ran out of gas.
///
/// # Errors
/// Returns an error if there is not enough gas for the log.
pub fn emit_failure(frame: &mut Frame<'_>, item: ScheduledCall, output: &[u8]) -> Result<()> {
    let output = Bytes::copy_from_slice(output.get(..frame.rules().limits.reason_bytes_max).unwrap_or(output));
    match item {
        ScheduledCall::Trigger(id) => frame.emit(THINGS_ADDRESS, &IThings::ActionFailed { triggerId: id, output }),
        ScheduledCall::Request(id) => frame.emit(THINGS_ADDRESS, &IThings::CallbackFailed { requestId: id, output }),
    }
}

/// Finishes a system transaction whose callback ran: charges its gas and records the outcome.
///
/// `gas_used` is the gas of [`start_call`] and of the callback.
pub fn finish_call(frame: &mut Frame<'_>, callback: &Callback, succeeded: bool, gas_used: u64) -> Result<()> {
    let used = frame
        .rules()
        .gas
        .scheduled_intrinsic
        .saturating_add(gas_used)
        .saturating_add(frame.rules().gas.scheduled_finish);
    match &callback.purpose {
        Purpose::Trigger(id, delivery) => {
            let before = frame.gas_left();
            delivery::finish(frame, *id, delivery, succeeded)?;
            settle(frame, delivery, callback.gas, used.saturating_add(before.saturating_sub(frame.gas_left())))?;
            let firing = delivery.firing.clone();
            frame.emit(THINGS_ADDRESS, &IThings::Triggered { triggerId: *id, firing, succeeded })
        }
        Purpose::Request(id) => {
            let wei = cost(used, price::of_block(frame)?);
            let paid = requests::finish_call(frame, *id, succeeded, wei, used)?;
            balances::pay_beneficiary(frame, paid)
        }
    }
}

/// Refunds what a trigger's call with this gas limit has not used, and pays the rest to the beneficiary.
fn settle(frame: &mut Frame<'_>, delivery: &Delivery, action_gas: u64, used: u64) -> Result<()> {
    let worst = worst_gas(frame, action_gas);
    let unused = worst.saturating_sub(used);
    balances::credit(frame, delivery.owner, cost(unused, delivery.price))?;
    balances::pay_beneficiary(frame, cost(used.min(worst), delivery.price))?;
    quotas::give_back(frame, delivery.owner, unused)
}

/// Returns the maximum gas of a system transaction with this callback gas limit.
fn worst_gas(frame: &Frame<'_>, callback_gas: u64) -> u64 {
    let rules = frame.rules();
    rules.gas.scheduled_intrinsic.saturating_add(rules.limits.callback_overhead_gas).saturating_add(callback_gas)
}
