//! Schedules and accounts for system transactions.
//!
//! At the start of a block, [`promote`] moves due calls from the timer wheel to the queue. In the end-of-block phase,
//! [`plan`] selects calls from the queue, and [`start_call`] and [`finish_call`] run before and after each of them.
use super::{
    IThings, Result, ScheduledCall, balances, price,
    queue::{self, QueueEntry},
    quotas, requests,
    triggers::{self, Trigger},
    wheel,
};
use crate::Frame;
use alloy_primitives::{Address, Bytes, U256};
use pervade_chainspec::params::{
    CALLBACK_OVERHEAD_GAS, POSTPONED_SECONDS, PROMOTIONS_MAX, SKIPPED_CALLS_MAX, STALE_ITEMS_MAX,
    SYSTEM_TRANSACTIONS_MAX, THINGS_ADDRESS,
};
use std::collections::{BTreeMap, BTreeSet};

/// The intrinsic gas of a system transaction with 32 bytes of calldata (Yellow Paper, EIP-2028, EIP-7623).
pub(crate) const INTRINSIC_GAS: u64 = 24_000;

/// The gas limit of the system transaction that announces a suspended trigger.
const SUSPEND_GAS: u64 = INTRINSIC_GAS + 60_000;

/// The flat gas that is charged for the accounting after a callback.
const FINISH_GAS: u64 = 60_000;

/// The contract call that a system transaction makes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Callback {
    /// The contract to call.
    pub to: Address,
    /// The calldata.
    pub input: Bytes,
    /// The gas limit.
    pub gas: u64,
}

/// Moves payers with due calls from the timer wheel to the queue, oldest first and up to the limit per block.
pub fn promote(frame: &mut Frame<'_>) -> Result<()> {
    let now = frame.call().block_timestamp;
    for _ in 0..PROMOTIONS_MAX {
        let Some(time) = wheel::first(frame)?.filter(|time| *time <= now) else { return Ok(()) };
        let payer = wheel::take(frame, time)?;
        queue::push_second(frame, payer, time)?;
    }
    Ok(())
}

/// Returns whether any call is queued. If so, user transactions must leave the system share of the block's gas free.
pub fn is_due(frame: &mut Frame<'_>) -> Result<bool> {
    Ok(queue::front(frame)?.is_some())
}

/// Returns the earliest time in the timer wheel, or `None` if the wheel is empty.
pub(crate) fn next_time(frame: &mut Frame<'_>) -> Result<Option<u64>> {
    wheel::first(frame)
}

/// The decision about the call at the front of the queue.
#[derive(PartialEq)]
enum Decision {
    /// The call runs in this block.
    Run,
    /// The call's maximum fee is below the congestion price, so its payer moves to the end of the ring.
    Skip,
    /// The call returns to the timer wheel until this time.
    Postpone(u64),
}

/// Decides what to do with the front call.
///
/// A call that cannot pay the base fee or exceeds its payer's quota leaves the queue for a while. Otherwise many such
/// calls could block all others.
fn decide(frame: &mut Frame<'_>, payer: Address, (callback_gas, max_fee): (u64, U256)) -> Result<Decision> {
    if U256::from(frame.call().base_fee) > max_fee {
        return Ok(Decision::Postpone(frame.call().block_timestamp.saturating_add(POSTPONED_SECONDS)));
    }
    if U256::from(price::of_block(frame)?) > max_fee {
        return Ok(Decision::Skip);
    }
    // An expiry has no callback and needs no quota.
    if callback_gas > 0 && !quotas::allows(frame, payer, worst_gas(callback_gas))? {
        return Ok(Decision::Postpone(quotas::next_period(frame)));
    }
    Ok(Decision::Run)
}

/// Dequeues the calls that run in this block's end-of-block phase, and returns each with its gas limit.
///
/// Only calls that can be paid for count as congestion, so that a payer without funds cannot raise the price for
/// others.
pub fn plan(frame: &mut Frame<'_>, mut gas: u64) -> Result<Vec<(ScheduledCall, u64)>> {
    let mut planned = Vec::new();
    let (mut skipped, mut stale, mut is_congested) = (0usize, 0usize, false);
    let (mut taken, mut promised) = (BTreeSet::new(), BTreeMap::new());
    while planned.len() < SYSTEM_TRANSACTIONS_MAX && skipped < SKIPPED_CALLS_MAX && stale < STALE_ITEMS_MAX {
        let Some((payer, entry)) = queue::front(frame)? else { break };
        let found = next(frame, payer, entry)?.filter(|(item, _)| !taken.contains(&item.word()));
        let Some((item, bounds)) = found else {
            take(frame, payer, entry)?;
            stale = stale.saturating_add(1);
            continue;
        };
        let decision = decide(frame, payer, bounds)?;
        if decision != Decision::Run {
            match decision {
                Decision::Postpone(time) => postpone(frame, payer, entry, item, time)?,
                _ => queue::rotate(frame, payer)?,
            }
            skipped = skipped.saturating_add(1);
            continue;
        }
        let (callback_gas, _) = bounds;
        let owed = promised.get(&payer).copied().unwrap_or(U256::ZERO);
        let owed = cost(frame, worst_gas(callback_gas))?.saturating_add(owed);
        // A request's cost was reserved when it was created.
        let is_paid = matches!(item, ScheduledCall::Request(_)) || balances::load(frame, payer)?.0 >= owed;
        let limit = if is_paid { worst_gas(callback_gas) } else { SUSPEND_GAS };
        let Some(left) = gas.checked_sub(limit) else {
            is_congested = is_paid && callback_gas > 0;
            break;
        };
        gas = left;
        take(frame, payer, entry)?;
        taken.insert(item.word());
        if let (QueueEntry::Second(time), ScheduledCall::Trigger(id)) = (entry, item) {
            triggers::fire_at(frame, id, time)?;
        }
        match item {
            ScheduledCall::Trigger(id) if !is_paid => triggers::suspend(frame, id)?,
            ScheduledCall::Trigger(_) => drop(promised.insert(payer, owed)),
            ScheduledCall::Request(_) => {}
        }
        if is_paid && callback_gas > 0 {
            quotas::take(frame, payer, limit)?;
        }
        planned.push((item, limit));
    }
    price::note(frame, is_congested)?;
    Ok(planned)
}

/// Moves the front call from the queue back to the timer wheel.
fn postpone(frame: &mut Frame<'_>, payer: Address, entry: QueueEntry, item: ScheduledCall, until: u64) -> Result<()> {
    if let (QueueEntry::Second(time), ScheduledCall::Trigger(id)) = (entry, item) {
        triggers::fire_at(frame, id, time)?;
    }
    take(frame, payer, entry)?;
    wheel::put(frame, until, payer, item)
}

/// The gas limit of a callback, and its maximum gas price in wei.
type CallLimits = (u64, U256);

/// Resolves a queue entry to its next call and that call's limits. Returns `None` if the entry is stale.
fn next(frame: &mut Frame<'_>, payer: Address, entry: QueueEntry) -> Result<Option<(ScheduledCall, CallLimits)>> {
    let item = match entry {
        QueueEntry::Call(item) => Some(item),
        QueueEntry::Second(time) => wheel::item(frame, time, payer)?,
    };
    let Some(item) = item else { return Ok(None) };
    match item {
        ScheduledCall::Request(id) => Ok(requests::due(frame, id)?.map(|price| (item, price))),
        ScheduledCall::Trigger(id) => {
            let timed = match entry {
                QueueEntry::Second(time) => triggers::due_at(frame, id, time)?,
                QueueEntry::Call(_) => None,
            };
            // The bucket can also hold a queued trigger that was postponed.
            let found = if timed.is_some() { timed } else { Trigger::queued(frame, id)? };
            let Some(trigger) = found else { return Ok(None) };
            Ok(Some((item, (trigger.action_gas(frame)?.into(), trigger.max_fee(frame)?))))
        }
    }
}

/// Removes the front call, and moves its payer to the end of the ring if it has more.
fn take(frame: &mut Frame<'_>, payer: Address, entry: QueueEntry) -> Result<()> {
    match entry {
        QueueEntry::Second(time) if wheel::drop_item(frame, time, payer)? => queue::rotate(frame, payer),
        _ => queue::pop(frame, payer),
    }
}

/// Starts a system transaction, and returns the contract call to make, if any.
pub fn start_call(frame: &mut Frame<'_>, item: ScheduledCall) -> Result<Option<Callback>> {
    match item {
        ScheduledCall::Trigger(id) => {
            let Some(mut trigger) = Trigger::find(frame, id)? else { return Ok(None) };
            if trigger.is_suspended() {
                frame.emit(THINGS_ADDRESS, &IThings::TriggerSuspended { triggerId: trigger.id })?;
            }
            if !trigger.is_queued() {
                return Ok(None);
            }
            let action = triggers::action(frame, &trigger)?;
            let gas = u64::from(action.gas);
            let worst = cost(frame, worst_gas(gas))?;
            if !balances::take(frame, trigger.owner(), worst)? {
                triggers::settle(frame, &mut trigger, true)?;
                frame.emit(THINGS_ADDRESS, &IThings::TriggerSuspended { triggerId: trigger.id })?;
                return Ok(None);
            }
            Ok(Some(Callback { to: trigger.owner(), input: action.input.into(), gas }))
        }
        ScheduledCall::Request(id) => {
            let Some((request, input)) = requests::start_call(frame, id)? else { return Ok(None) };
            Ok(Some(Callback { to: request.requester(), input, gas: request.callback_gas(frame)? }))
        }
    }
}

/// The maximum number of bytes of revert data in the log of a failed call. It is enough for a typical error message.
const REASON_BYTES_MAX: usize = 256;

/// Emits `ActionFailed` or `CallbackFailed` with the call's revert data, which is empty if it ran out of gas.
///
/// # Errors
/// Returns an error if there is not enough gas for the log.
pub fn emit_failure(frame: &mut Frame<'_>, item: ScheduledCall, output: &[u8]) -> Result<()> {
    let output = Bytes::copy_from_slice(output.get(..REASON_BYTES_MAX).unwrap_or(output));
    match item {
        ScheduledCall::Trigger(id) => {
            frame.emit(THINGS_ADDRESS, &IThings::ActionFailed { triggerId: Trigger::id_of(id), output })
        }
        ScheduledCall::Request(id) => frame.emit(THINGS_ADDRESS, &IThings::CallbackFailed { requestId: id, output }),
    }
}

/// Finishes a system transaction whose callback ran: charges its gas and records the outcome.
///
/// `gas_used` is the gas of [`start_call`] and of the callback.
pub fn finish_call(frame: &mut Frame<'_>, item: ScheduledCall, succeeded: bool, gas_used: u64) -> Result<()> {
    match item {
        ScheduledCall::Trigger(id) => {
            let Some(mut trigger) = Trigger::find(frame, id)? else { return Ok(()) };
            let worst = worst_gas(trigger.action_gas(frame)?.into());
            let used = pay(frame, trigger.owner(), worst, gas_used)?;
            quotas::give_back(frame, trigger.owner(), worst.saturating_sub(used))?;
            // The action may have deleted its own trigger.
            if trigger.is_queued() {
                triggers::settle(frame, &mut trigger, false)?;
            }
            let firing = trigger.firings(frame)?;
            frame.emit(THINGS_ADDRESS, &IThings::Triggered { triggerId: trigger.id, firing, succeeded })
        }
        ScheduledCall::Request(id) => {
            let used = INTRINSIC_GAS.saturating_add(gas_used).saturating_add(FINISH_GAS);
            let wei = cost(frame, used)?;
            let paid = requests::finish_call(frame, id, succeeded, wei, used)?;
            pay_beneficiary(frame, paid)
        }
    }
}

/// Returns the cost in wei of `gas` for a scheduled call in this block.
fn cost(frame: &mut Frame<'_>, gas: u64) -> Result<U256> {
    Ok(U256::from(gas).saturating_mul(U256::from(price::of_block(frame)?)))
}

/// Returns the maximum gas of a system transaction with this callback gas limit.
fn worst_gas(callback_gas: u64) -> u64 {
    INTRINSIC_GAS.saturating_add(CALLBACK_OVERHEAD_GAS).saturating_add(callback_gas)
}

/// Pays the beneficiary for the gas used, refunds the rest of the prepayment to the payer, and returns the gas charged.
fn pay(frame: &mut Frame<'_>, payer: Address, worst: u64, gas_used: u64) -> Result<u64> {
    let used = INTRINSIC_GAS.saturating_add(gas_used).saturating_add(FINISH_GAS).min(worst);
    let (taken, spent) = (cost(frame, worst)?, cost(frame, used)?);
    balances::credit(frame, payer, taken.saturating_sub(spent))?;
    pay_beneficiary(frame, spent)?;
    Ok(used)
}

fn pay_beneficiary(frame: &mut Frame<'_>, wei: U256) -> Result<()> {
    if wei.is_zero() {
        return Ok(());
    }
    let beneficiary = frame.call().beneficiary;
    frame.transfer(THINGS_ADDRESS, beneficiary, wei)
}
