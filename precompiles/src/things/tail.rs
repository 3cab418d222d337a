//! The protocol's own steps: from time to queue at the start of a block, from queue to system transactions at its end,
//! and the bookkeeping around each of them.
use super::{
    IThings, Item, Result, balances, price,
    queue::{self, Entry},
    quotas, requests,
    triggers::{self, Trigger},
    wheel,
};
use crate::Frame;
use alloy_primitives::{Address, Bytes, U256};
use pervade_chainspec::params::{
    CALLBACK_OVERHEAD_GAS, PASSED_OVER_MAX, POSTPONED_SECONDS, PROMOTIONS_MAX, STALE_ITEMS_MAX,
    SYSTEM_TRANSACTIONS_MAX, THINGS_ADDRESS,
};
use std::collections::{BTreeMap, BTreeSet};

/// Gas of a system transaction before anything runs, with 32 bytes of calldata (Yellow Paper, EIP-2028, EIP-7623).
pub(crate) const INTRINSIC_GAS: u64 = 24_000;

/// Gas of the system transaction that says that a trigger sleeps, at most.
const SLEEP_GAS: u64 = INTRINSIC_GAS + 60_000;

/// What the bookkeeping after a callback is paid as.
const END_GAS: u64 = 60_000;

/// A contract's function that a system transaction calls.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Callback {
    /// The contract.
    pub to: Address,
    /// Its calldata.
    pub input: Bytes,
    /// Its gas.
    pub gas: u64,
}

/// Start of a block: moves payers whom their time has made due into the queue, oldest first, as many as a block may.
pub fn promote(frame: &mut Frame<'_>) -> Result<()> {
    let now = frame.call().block_timestamp;
    for _ in 0..PROMOTIONS_MAX {
        let Some(time) = wheel::first(frame)?.filter(|time| *time <= now) else { return Ok(()) };
        let payer = wheel::take(frame, time)?;
        queue::push_second(frame, payer, time)?;
    }
    Ok(())
}

/// Whether work is due: then users leave its share of the block free.
pub fn is_due(frame: &mut Frame<'_>) -> Result<bool> {
    Ok(queue::front(frame)?.is_some())
}

/// When the next work is due that waits for a time; `None`: nothing waits.
pub(crate) fn next_time(frame: &mut Frame<'_>) -> Result<Option<u64>> {
    wheel::first(frame)
}

/// What becomes of the piece of work whose turn it is.
#[derive(PartialEq)]
enum Turn {
    /// It runs.
    Runs,
    /// There is more work than fits, and others pay more: it goes behind them.
    PassesOver,
    /// It is looked at again at this time.
    Waits(u64),
}

/// Work that may not even pay the base fee, or exceeds its payer's quota, leaves the queue for a while: enough of it would hold
/// everybody up.
fn turn(frame: &mut Frame<'_>, payer: Address, (callback_gas, max_fee): (u64, U256)) -> Result<Turn> {
    if U256::from(frame.call().base_fee) > max_fee {
        return Ok(Turn::Waits(frame.call().block_timestamp.saturating_add(POSTPONED_SECONDS)));
    }
    if U256::from(price::of_block(frame)?) > max_fee {
        return Ok(Turn::PassesOver);
    }
    // The protocol's own work needs no quota.
    if callback_gas > 0 && !quotas::allows(frame, payer, worst_gas(callback_gas))? {
        return Ok(Turn::Waits(quotas::next_period(frame)));
    }
    Ok(Turn::Runs)
}

/// End of a block's user transactions: takes the work that runs now off the queue, with the gas limit of each. Only work that could be
/// paid counts as congestion: who has no money must not make gas dear for the others.
pub fn plan(frame: &mut Frame<'_>, mut gas: u64) -> Result<Vec<(Item, u64)>> {
    let mut planned = Vec::new();
    let (mut passed_over, mut stale, mut is_congested) = (0usize, 0usize, false);
    let (mut taken, mut promised) = (BTreeSet::new(), BTreeMap::new());
    while planned.len() < SYSTEM_TRANSACTIONS_MAX && passed_over < PASSED_OVER_MAX && stale < STALE_ITEMS_MAX {
        let Some((payer, entry)) = queue::front(frame)? else { break };
        let found = next(frame, payer, entry)?.filter(|(item, _)| !taken.contains(&item.word()));
        let Some((item, bounds)) = found else {
            take(frame, payer, entry)?;
            stale = stale.saturating_add(1);
            continue;
        };
        let turn = turn(frame, payer, bounds)?;
        if turn != Turn::Runs {
            match turn {
                Turn::Waits(time) => postpone(frame, (payer, entry, item), time)?,
                _ => queue::rotate(frame, payer)?,
            }
            passed_over = passed_over.saturating_add(1);
            continue;
        }
        let (callback_gas, _) = bounds;
        let owed = promised.get(&payer).copied().unwrap_or(U256::ZERO);
        let owed = cost(frame, worst_gas(callback_gas))?.saturating_add(owed);
        // Requests have set their price aside.
        let is_paid = matches!(item, Item::Request(_)) || balances::of(frame, payer)?.0 >= owed;
        let limit = if is_paid { worst_gas(callback_gas) } else { SLEEP_GAS };
        let Some(left) = gas.checked_sub(limit) else {
            is_congested = is_paid && callback_gas > 0;
            break;
        };
        gas = left;
        take(frame, payer, entry)?;
        taken.insert(item.word());
        if let (Entry::Second(time), Item::Trigger(id)) = (entry, item) {
            triggers::fire_at(frame, id, time)?;
        }
        match item {
            Item::Trigger(id) if !is_paid => triggers::put_to_sleep(frame, id)?,
            Item::Trigger(_) => drop(promised.insert(payer, owed)),
            Item::Request(_) => {}
        }
        if is_paid && callback_gas > 0 {
            quotas::take(frame, payer, limit)?;
        }
        planned.push((item, limit));
    }
    price::note(frame, is_congested)?;
    Ok(planned)
}

/// Takes the front's piece of work out of the queue until a time.
fn postpone(frame: &mut Frame<'_>, (payer, entry, item): (Address, Entry, Item), until: u64) -> Result<()> {
    if let (Entry::Second(time), Item::Trigger(id)) = (entry, item) {
        triggers::fire_at(frame, id, time)?;
    }
    take(frame, payer, entry)?;
    wheel::put(frame, until, payer, item)
}

/// Gas of a callback, and the highest price that it may pay, wei.
type Price = (u64, U256);

/// The piece of work that an entry stands for, with its price; `None`: there is nothing to do any more.
fn next(frame: &mut Frame<'_>, payer: Address, entry: Entry) -> Result<Option<(Item, Price)>> {
    let item = match entry {
        Entry::Item(item) => Some(item),
        Entry::Second(time) => wheel::item(frame, time, payer)?,
    };
    let Some(item) = item else { return Ok(None) };
    match item {
        Item::Request(id) => Ok(requests::due(frame, id)?.map(|price| (item, price))),
        Item::Trigger(id) => {
            let timed = match entry {
                Entry::Second(time) => triggers::due_at(frame, id, time)?,
                Entry::Item(_) => None,
            };
            // One that was postponed is in a second, too.
            let found = if timed.is_some() { timed } else { Trigger::queued(frame, id)? };
            let Some(trigger) = found else { return Ok(None) };
            Ok(Some((item, (trigger.action_gas(frame)?.into(), trigger.max_fee(frame)?))))
        }
    }
}

/// Takes the front's piece of work; its payer waits for its next turn.
fn take(frame: &mut Frame<'_>, payer: Address, entry: Entry) -> Result<()> {
    match entry {
        Entry::Second(time) if wheel::drop_item(frame, time, payer)? => queue::rotate(frame, payer),
        _ => queue::pop(frame, payer),
    }
}

/// Start of a system transaction: the call to make, if it is to be made.
pub fn begin(frame: &mut Frame<'_>, item: Item) -> Result<Option<Callback>> {
    match item {
        Item::Trigger(id) => {
            let Some(mut trigger) = Trigger::find(frame, id)? else { return Ok(None) };
            if trigger.is_asleep() {
                frame.emit(THINGS_ADDRESS, &IThings::TriggerSlept { triggerId: trigger.id })?;
            }
            if !trigger.is_queued() {
                return Ok(None);
            }
            let action = triggers::action(frame, &trigger)?;
            let gas = u64::from(action.gas);
            let worst = cost(frame, worst_gas(gas))?;
            if !balances::take(frame, trigger.owner(), worst)? {
                triggers::settle(frame, &mut trigger, true)?;
                frame.emit(THINGS_ADDRESS, &IThings::TriggerSlept { triggerId: trigger.id })?;
                return Ok(None);
            }
            Ok(Some(Callback { to: trigger.owner(), input: action.input.into(), gas }))
        }
        Item::Request(id) => {
            let Some((request, input)) = requests::begin(frame, id)? else { return Ok(None) };
            Ok(Some(Callback { to: request.requester(), input, gas: request.callback_gas(frame)? }))
        }
    }
}

/// Bytes of a failed callback's output that its log has: a reason fits.
const REASON_BYTES_MAX: usize = 256;

/// Says why a contract's function failed: what it reverted with, or nothing if it ran out of gas.
///
/// # Errors
/// No gas for the log.
pub fn tell_failure(frame: &mut Frame<'_>, item: Item, output: &[u8]) -> Result<()> {
    let output = Bytes::copy_from_slice(output.get(..REASON_BYTES_MAX).unwrap_or(output));
    match item {
        Item::Trigger(id) => {
            frame.emit(THINGS_ADDRESS, &IThings::ActionFailed { triggerId: Trigger::id_of(id), output })
        }
        Item::Request(id) => frame.emit(THINGS_ADDRESS, &IThings::CallbackFailed { requestId: id, output }),
    }
}

/// End of a system transaction whose callback ran: pays for it, and notes the outcome. `gas_used` is that of beginning
/// and callback.
pub fn end(frame: &mut Frame<'_>, item: Item, succeeded: bool, gas_used: u64) -> Result<()> {
    match item {
        Item::Trigger(id) => {
            let Some(mut trigger) = Trigger::find(frame, id)? else { return Ok(()) };
            let worst = worst_gas(trigger.action_gas(frame)?.into());
            let used = pay(frame, trigger.owner(), worst, gas_used)?;
            quotas::give_back(frame, trigger.owner(), worst.saturating_sub(used))?;
            // The action may have taken its own trigger back.
            if trigger.is_queued() {
                triggers::settle(frame, &mut trigger, false)?;
            }
            let firing = trigger.firings(frame)?;
            frame.emit(THINGS_ADDRESS, &IThings::Triggered { triggerId: trigger.id, firing, succeeded })
        }
        Item::Request(id) => {
            let used = INTRINSIC_GAS.saturating_add(gas_used).saturating_add(END_GAS);
            let wei = cost(frame, used)?;
            let paid = requests::end(frame, id, succeeded, wei, used)?;
            pay_beneficiary(frame, paid)
        }
    }
}

/// What so much gas of due work costs in this block, wei.
fn cost(frame: &mut Frame<'_>, gas: u64) -> Result<U256> {
    Ok(U256::from(gas).saturating_mul(U256::from(price::of_block(frame)?)))
}

/// Gas of a system transaction at most.
fn worst_gas(callback_gas: u64) -> u64 {
    INTRINSIC_GAS.saturating_add(CALLBACK_OVERHEAD_GAS).saturating_add(callback_gas)
}

/// Of the price that was taken beforehand, the block's beneficiary gets that of the gas that was used, and the payer the
/// rest. Answers what was used.
fn pay(frame: &mut Frame<'_>, payer: Address, worst: u64, gas_used: u64) -> Result<u64> {
    let used = INTRINSIC_GAS.saturating_add(gas_used).saturating_add(END_GAS).min(worst);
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
