//! The customer's consent to a private measurement, and its deposit for the arbiter's gas.
//!
//! Without them, a supplier could make other members' nodes work on, and pay for, any number of measurements.
use super::{
    Roster,
    record::{Measurement, Role},
};
use crate::{
    Frame,
    error::not_authorized,
    governance,
    things::{IThings, Result, balances, custom},
};
use alloy_primitives::{Address, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IMeasurements::{self as abi, Stage};

/// Returns the deposit in wei. It does not depend on the current base fee, which the parties may be able to lower.
pub(super) fn deposit(frame: &Frame<'_>, meters: usize) -> u128 {
    let prices = &frame.rules().gas;
    let gas = prices.ruling_meter.saturating_mul(meters as u64).saturating_add(prices.ruling);
    u128::from(gas).saturating_mul(u128::from(frame.call().chain.base_fee.initial()))
}

pub(super) fn confirm(
    frame: &mut Frame<'_>,
    call: abi::confirmMeasurementCall,
) -> Result<abi::confirmMeasurementReturn> {
    let mut measurement = Measurement::load(frame, call.measurement)?;
    let (caller, sent, needed) = (frame.call().caller, frame.call().value, U256::from(measurement.deposit));
    if caller != measurement.terms.customer {
        return Err(not_authorized(caller));
    }
    measurement.require_stage(measurement.stage == Stage::Measuring && measurement.needs_confirmation)?;
    balances::fund(frame, caller, sent)?;
    if !balances::take(frame, caller, needed)? {
        return Err(custom(&IThings::Underfunded { needed }));
    }
    measurement.needs_confirmation = false;
    measurement.save_members(frame)?;
    Roster::Private.push(frame, measurement.id)?;
    frame.emit(THINGS_ADDRESS, &abi::MeasurementConfirmed { measurement: measurement.id })?;
    Ok(abi::confirmMeasurementReturn {})
}

impl Measurement {
    const fn holds_deposit(&self) -> bool {
        !self.needs_confirmation && self.deposit != 0
    }

    /// Pays out the deposit, if there is one.
    pub(super) fn pay_deposit(&mut self, frame: &mut Frame<'_>, to: Address) -> Result<()> {
        if !self.holds_deposit() {
            return Ok(());
        }
        frame.transfer(THINGS_ADDRESS, to, U256::from(std::mem::take(&mut self.deposit)))?;
        self.save_members(frame)
    }

    /// Pays the caller if it is the arbiter of a dispute that the parties have ended, and returns whether it is. They
    /// could otherwise make each ruling revert at the arbiter's expense.
    pub(super) fn pay_late_arbiter(&mut self, frame: &mut Frame<'_>) -> Result<bool> {
        let caller = frame.call().caller;
        let is_late = self.is_over()
            && self.holds_deposit()
            && governance::acting_member(frame, caller)? == Some(self.member(Role::Arbiter));
        if is_late {
            self.pay_deposit(frame, caller)?;
        }
        Ok(is_late)
    }
}
