//! Lets the owner of a thing pay the gateway that submits its messages.
//!
//! `keccak256(gateway . keccak256(owner . 22))` holds the wei that the gateway may still take from the owner's balance.
//!
//! An owner pays for the execution and the calldata of its accepted messages, and for their share of the rest of the
//! transaction. It pays the base fee but no tip, which the gateway could choose freely.
use super::{ALLOWANCES, IThings, Result, balances};
use crate::Frame;
use alloy_primitives::{Address, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use std::collections::BTreeMap;

/// Returns the gas that is refunded for these bytes of calldata.
pub(super) fn calldata_gas(frame: &Frame<'_>, bytes: &[u8]) -> u64 {
    let gas = &frame.rules().gas;
    bytes.iter().map(|byte| if *byte == 0 { gas.refund_zero_byte } else { gas.refund_byte }).sum()
}

/// The gas of one call's messages, by owner.
pub(super) struct Refunds {
    /// The value of [`Frame::gas_spent`] at the start of the call.
    started: u64,
    /// The value of [`Frame::gas_spent`] at the start of the current message.
    message_started: u64,
    /// The gas of all calldata that counts. Padding and trailing bytes do not.
    calldata_gas: u64,
    all: Bill,
    bills: BTreeMap<Address, Bill>,
}

#[derive(Default)]
struct Bill {
    messages: u64,
    gas: u64,
}

impl Bill {
    fn add(&mut self, gas: u64) {
        (self.messages, self.gas) = (self.messages.saturating_add(1), self.gas.saturating_add(gas));
    }
}

impl Refunds {
    /// Starts to account for a call whose arguments cost `calldata_gas`.
    pub(super) fn start(frame: &Frame<'_>, calldata_gas: u64) -> Self {
        let started = frame.gas_spent();
        Self { started, message_started: started, calldata_gas, all: Bill::default(), bills: BTreeMap::new() }
    }

    pub(super) fn start_message(&mut self, frame: &Frame<'_>) {
        self.message_started = frame.gas_spent();
    }

    /// Bills the current message to `payer`, which is `None` unless the message was accepted.
    pub(super) fn end_message(&mut self, frame: &Frame<'_>, payer: Option<Address>, calldata_gas: u64) {
        let gas = frame.gas_spent().saturating_sub(self.message_started).saturating_add(calldata_gas);
        self.all.add(gas);
        if let Some(payer) = payer {
            self.bills.entry(payer).or_default().add(gas);
        }
    }

    /// Returns the number of owners that have a bill.
    pub(super) fn payers(&self) -> u64 {
        self.bills.len() as u64
    }

    /// Pays the caller. A contract gets nothing, because it does not pay for the transaction.
    pub(super) fn pay(self, frame: &mut Frame<'_>) -> Result<()> {
        if !frame.is_top_level() {
            return Ok(());
        }
        let executed = frame.gas_spent().saturating_sub(self.started);
        let mut unbilled =
            executed.saturating_add(self.calldata_gas).saturating_add(frame.rules().gas.refund_transaction);
        let share = unbilled.saturating_sub(self.all.gas).checked_div(self.all.messages).unwrap_or_default();
        for (owner, bill) in self.bills {
            // The bills can exceed the total if one message earns a storage refund by undoing the write of another.
            let gas = share.saturating_mul(bill.messages).saturating_add(bill.gas).min(unbilled);
            unbilled = unbilled.saturating_sub(gas);
            pay_bill(frame, owner, gas.saturating_add(frame.rules().gas.refund_payment))?;
        }
        Ok(())
    }
}

fn pay_bill(frame: &mut Frame<'_>, owner: Address, gas: u64) -> Result<()> {
    let gateway = frame.call().caller;
    let gas_before = frame.gas_left();
    let allowance = Allowance::load(frame, owner, gateway)?;
    if allowance.available.is_zero() {
        return Ok(());
    }
    let base_fee = U256::from(frame.call().base_fee);
    let price = |gas: u64| base_fee.saturating_mul(U256::from(gas));
    let value = match price(gas) < allowance.available {
        true => price(gas),
        false => price(gas.saturating_sub(frame.rules().gas.refund_clearing)).min(allowance.available),
    };
    if balances::take(frame, owner, value)? {
        frame.store(THINGS_ADDRESS, allowance.slot, allowance.remaining.saturating_sub(value))?;
        frame.transfer(THINGS_ADDRESS, gateway, value)?;
        frame.emit(THINGS_ADDRESS, &IThings::GatewayRefunded { owner, gateway, gas, value })?;
    }
    frame.charge(frame.rules().gas.refund_payment.saturating_sub(gas_before.saturating_sub(frame.gas_left())))
}

struct Allowance {
    slot: U256,
    remaining: U256,
    /// The part of `remaining` that the owner's free balance covers.
    available: U256,
}

impl Allowance {
    fn load(frame: &mut Frame<'_>, owner: Address, gateway: Address) -> Result<Self> {
        let slot = allowance_slot(frame, owner, gateway)?;
        let remaining = frame.load(THINGS_ADDRESS, slot)?;
        let available = if remaining.is_zero() { remaining } else { remaining.min(balances::load(frame, owner)?.0) };
        Ok(Self { slot, remaining, available })
    }
}

fn allowance_slot(frame: &mut Frame<'_>, owner: Address, gateway: Address) -> Result<U256> {
    let of_owner = frame.mapping_of_account(ALLOWANCES, owner)?;
    frame.mapping_of_account(of_owner, gateway)
}

pub(super) fn set_allowance(
    frame: &mut Frame<'_>,
    call: IThings::setAllowanceCall,
) -> Result<IThings::setAllowanceReturn> {
    let owner = frame.call().caller;
    let sent = frame.call().value;
    balances::fund(frame, owner, sent)?;
    let slot = allowance_slot(frame, owner, call.gateway)?;
    frame.store(THINGS_ADDRESS, slot, U256::from(call.value))?;
    frame.emit(THINGS_ADDRESS, &IThings::AllowanceSet { owner, gateway: call.gateway, value: call.value })?;
    Ok(IThings::setAllowanceReturn {})
}

pub(super) fn allowance_of(
    frame: &mut Frame<'_>,
    call: IThings::allowanceOfCall,
) -> Result<IThings::allowanceOfReturn> {
    let Allowance { remaining, available, .. } = Allowance::load(frame, call.owner, call.gateway)?;
    Ok(IThings::allowanceOfReturn { remaining: remaining.saturating_to(), available: available.saturating_to() })
}
