//! The ABI functions that retry, skip and show failed firings, and those that say who may.
//!
//! `keccak256(contract . 72)` holds the address of the contract's *operator*.
use super::{
    failures::{self, Counts},
    lane::Lane,
    record::Trigger,
};
use crate::{
    Frame,
    error::not_authorized,
    slots::address_word,
    things::{
        IThings::{self as abi, Firing, FiringKind},
        OPERATORS, Result,
        arrears::Arrears,
        custom,
    },
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

fn operator(frame: &mut Frame<'_>, contract: Address) -> Result<Address> {
    let slot = frame.mapping_of_account(OPERATORS, contract)?;
    Ok(Address::from_word(B256::from(frame.load(THINGS_ADDRESS, slot)?)))
}

fn appoint(frame: &mut Frame<'_>, account: Address, operator: Address) -> Result<()> {
    let slot = frame.mapping_of_account(OPERATORS, account)?;
    frame.store(THINGS_ADDRESS, slot, address_word(operator))?;
    frame.emit(THINGS_ADDRESS, &abi::OperatorSet { account, operator })
}

pub(in crate::things) fn set_operator(
    frame: &mut Frame<'_>,
    call: abi::setOperatorCall,
) -> Result<abi::setOperatorReturn> {
    let contract = frame.call().caller;
    // An empty slot would let the deployer claim the role again.
    appoint(frame, contract, if call.operator.is_zero() { contract } else { call.operator })?;
    Ok(abi::setOperatorReturn {})
}

pub(in crate::things) fn claim_operator(
    frame: &mut Frame<'_>,
    call: abi::claimOperatorCall,
) -> Result<abi::claimOperatorReturn> {
    let caller = frame.call().caller;
    frame.charge(frame.rules().gas.digest)?;
    if caller.create(call.nonce) != call.account || !operator(frame, call.account)?.is_zero() {
        return Err(not_authorized(caller));
    }
    appoint(frame, call.account, caller)?;
    Ok(abi::claimOperatorReturn {})
}

/// A failed firing that the caller may retry or skip.
struct Failure {
    trigger: Trigger,
    firing: Firing,
    /// The lane that it blocks, if it is a whole message.
    lane: Option<Lane>,
}

impl Failure {
    fn load(frame: &mut Frame<'_>, id: U256, number: u64) -> Result<Self> {
        let trigger = Trigger::load(frame, id)?;
        let caller = frame.call().caller;
        if caller != trigger.owner && (caller.is_zero() || caller != operator(frame, trigger.owner)?) {
            return Err(not_authorized(caller));
        }

        let not_failed = || custom(&abi::NotFailed { triggerId: id, number });
        let firing = failures::find(frame, &trigger, number)?.ok_or_else(not_failed)?;
        let lane = trigger.takes_messages.then(|| Lane::load(frame, &trigger, firing.thing)).transpose()?;
        if lane.as_ref().is_some_and(|lane| !lane.is_blocked()) || !trigger.outbox.can_be_mailed() {
            return Err(not_failed());
        }
        Ok(Self { trigger, firing, lane })
    }
}

pub(in crate::things) fn retry_firing(
    frame: &mut Frame<'_>,
    call: abi::retryFiringCall,
) -> Result<abi::retryFiringReturn> {
    let Failure { mut trigger, firing, lane } = Failure::load(frame, call.triggerId, call.number)?;
    if let Some(lane) = lane {
        lane.retry(frame, &mut trigger)?;
    } else {
        failures::remove(frame, &trigger, call.number)?;
        trigger.post_again(&firing);
    }
    trigger.commit(frame)?;
    frame.emit(THINGS_ADDRESS, &abi::FiringRetried { triggerId: call.triggerId, number: call.number })?;
    Ok(abi::retryFiringReturn {})
}

pub(in crate::things) fn skip_firing(
    frame: &mut Frame<'_>,
    call: abi::skipFiringCall,
) -> Result<abi::skipFiringReturn> {
    let Failure { mut trigger, firing, lane } = Failure::load(frame, call.triggerId, call.number)?;
    if let Some(lane) = lane {
        // The operator can be a party, so the contract learns of the loss before the device's next message.
        let notice = trigger.notice(frame, FiringKind::Skipped, 1);
        trigger.push(frame, &Firing { thing: firing.thing, timeMs: firing.timeMs, ..notice })?;
        lane.skip(frame, &mut trigger, call.number)?;
    } else {
        failures::remove(frame, &trigger, call.number)?;
    }
    trigger.commit(frame)?;
    frame.emit(THINGS_ADDRESS, &abi::FiringSkipped { triggerId: call.triggerId, number: call.number })?;
    Ok(abi::skipFiringReturn {})
}

pub(in crate::things) fn has_failed(frame: &mut Frame<'_>, call: abi::hasFailedCall) -> Result<bool> {
    let trigger = Trigger::load(frame, call.triggerId)?;
    Ok(failures::find(frame, &trigger, call.number)?.is_some())
}

/// Returns the numbers of the failed firings among a trigger's `depth` newest, the oldest first.
pub(in crate::things) fn failed_numbers(frame: &mut Frame<'_>, id: U256, depth: u64) -> Result<Vec<u64>> {
    let trigger = Trigger::load(frame, id)?;
    let failed = Counts::load(frame, &trigger)?.failed;
    let newest = trigger.outbox.firings;
    let mut numbers = Vec::new();
    for number in (newest.saturating_sub(depth).saturating_add(1)..=newest).rev() {
        if numbers.len() as u64 == failed {
            break;
        }
        numbers.extend(failures::find(frame, &trigger, number)?.map(|_| number));
    }
    numbers.reverse();
    Ok(numbers)
}

pub(in crate::things) fn delivery_of(frame: &mut Frame<'_>, call: abi::deliveryOfCall) -> Result<abi::DeliveryState> {
    let trigger = Trigger::load(frame, call.triggerId)?;
    let Counts { failed, waiting } = Counts::load(frame, &trigger)?;
    let arrears = Arrears::load(frame, trigger.owner)?;
    Ok(abi::DeliveryState {
        wholeMessages: trigger.takes_messages,
        evaluates: trigger.is_active(),
        paused: trigger.outbox.is_paused(),
        queued: trigger.outbox.len(),
        failed,
        blocked: waiting,
        operator: operator(frame, trigger.owner)?,
        debt: arrears.debt(),
        creditUntil: arrears.credit_until(frame).unwrap_or_default(),
    })
}
