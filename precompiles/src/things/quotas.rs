//! Gas quotas for chains with free gas.
//!
//! Each payer's callbacks and actions may use a fixed amount of gas per period. Calls that exceed it wait for the next
//! period, behind the calls of other payers. `keccak256(payer . 16)` holds the period number in bits 0-63, and the gas
//! used in that period in bits 64-127.
//!
//! On a chain with permissions, creating a request or trigger needs the quota permission. Either the contract or the
//! sender of the transaction must have it. Scheduled calls need none, because they were authorized when they were
//! created.
use super::{QUOTAS, Result};
use crate::{
    Frame,
    error::not_authorized,
    governance::{self, Parameter},
    slots::Field,
};
use alloy_primitives::{Address, U256};
use pervade_chainspec::{
    PermissionRule,
    params::{PERMISSION_QUOTA, QUOTA_PERIOD_SECONDS, SYSTEM_ACCOUNT, THINGS_ADDRESS},
};

const PERIOD: Field = Field::new(0, 64);
const USED: Field = Field::new(64, 64);

fn has_prices(frame: &Frame<'_>) -> bool {
    !frame.call().chain.has_free_gas()
}

/// Checks that a payer may schedule calls for free.
pub(super) fn check_permission(frame: &mut Frame<'_>, payer: Address) -> Result<()> {
    if has_prices(frame) || frame.call().chain.permissions == PermissionRule::Off {
        return Ok(());
    }
    let (origin, number) = (frame.call().origin, frame.call().block_number);
    if origin == SYSTEM_ACCOUNT {
        return Ok(());
    }
    for account in [payer, origin] {
        if governance::permissions_at(frame, account, number)? & PERMISSION_QUOTA != 0 {
            return Ok(());
        }
    }
    Err(not_authorized(payer))
}

fn period(frame: &Frame<'_>) -> u64 {
    frame.call().block_timestamp.checked_div(QUOTA_PERIOD_SECONDS).unwrap_or_default()
}

/// Returns the start of the next period in Unix seconds.
pub(super) fn next_period(frame: &Frame<'_>) -> u64 {
    period(frame).saturating_add(1).saturating_mul(QUOTA_PERIOD_SECONDS)
}

/// Returns the slot of a payer's quota and the gas used in the current period.
fn used(frame: &mut Frame<'_>, payer: Address) -> Result<(U256, u64)> {
    let slot = frame.mapping_of_account(QUOTAS, payer)?;
    let word = frame.load(THINGS_ADDRESS, slot)?;
    let is_current = PERIOD.get_u64(word) == period(frame);
    Ok((slot, if is_current { USED.get_u64(word) } else { 0 }))
}

fn set_used(frame: &mut Frame<'_>, slot: U256, gas: u64) -> Result<()> {
    let word = PERIOD.set_u64(U256::ZERO, period(frame));
    frame.store(THINGS_ADDRESS, slot, USED.set_u64(word, gas))
}

/// Returns whether the payer's remaining quota covers `gas`.
pub(super) fn allows(frame: &mut Frame<'_>, payer: Address, gas: u64) -> Result<bool> {
    if has_prices(frame) {
        return Ok(true);
    }
    let (_, used) = used(frame, payer)?;
    let number = frame.call().block_number;
    Ok(used.saturating_add(gas) <= governance::value_at(frame, Parameter::QuotaGas, number)?)
}

/// Deducts gas from a payer's quota. The caller must have checked [`allows`].
pub(super) fn take(frame: &mut Frame<'_>, payer: Address, gas: u64) -> Result<()> {
    if has_prices(frame) {
        return Ok(());
    }
    let (slot, used) = used(frame, payer)?;
    set_used(frame, slot, used.saturating_add(gas))
}

/// Refunds gas that was deducted in this block but not used.
pub(super) fn give_back(frame: &mut Frame<'_>, payer: Address, gas: u64) -> Result<()> {
    if has_prices(frame) {
        return Ok(());
    }
    let (slot, used) = used(frame, payer)?;
    set_used(frame, slot, used.saturating_sub(gas))
}
