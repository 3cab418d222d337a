//! The prepaid balances that pay for callbacks and triggers. Each is a claim on the wei that the precompile's account
//! holds.
//!
//! `keccak256(account . 3)` holds the free wei in bits 0-127, and the wei reserved for open requests and for the
//! deposits of triggers in bits 128-255.
use super::{BALANCES, IThings, Result, arrears, custom};
use crate::{Frame, error::limit_exceeded, slots::Field};
use alloy_primitives::{Address, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IPrecompile::Limit;

const FREE: Field = Field::new(0, 128);
const RESERVED: Field = Field::new(128, 128);
const WEI_MAX: U256 = U256::from_limbs([u64::MAX, u64::MAX, 0, 0]);

/// Returns an account's free and reserved wei.
pub(super) fn load(frame: &mut Frame<'_>, account: Address) -> Result<(U256, U256)> {
    let slot = frame.mapping_of_account(BALANCES, account)?;
    let word = frame.load(THINGS_ADDRESS, slot)?;
    Ok((FREE.get(word), RESERVED.get(word)))
}

fn set(frame: &mut Frame<'_>, account: Address, free: U256, reserved: U256) -> Result<()> {
    // Limiting the sum ensures that releasing a reservation cannot fail.
    if free.saturating_add(reserved) > WEI_MAX {
        return Err(limit_exceeded(Limit::Balance, WEI_MAX));
    }
    let slot = frame.mapping_of_account(BALANCES, account)?;
    frame.store(THINGS_ADDRESS, slot, RESERVED.set(FREE.set(U256::ZERO, free), reserved))
}

/// Credits wei that was sent with the call.
pub(super) fn fund(frame: &mut Frame<'_>, account: Address, wei: U256) -> Result<()> {
    if wei.is_zero() {
        return Ok(());
    }
    let (free, reserved) = load(frame, account)?;
    set(frame, account, free.saturating_add(wei), reserved)?;
    arrears::note_funds(frame, account)?;
    frame.emit(THINGS_ADDRESS, &IThings::Funded { account, value: wei })
}

/// Credits wei that was debited from another balance.
pub(super) fn credit(frame: &mut Frame<'_>, account: Address, wei: U256) -> Result<()> {
    if wei.is_zero() {
        return Ok(());
    }
    let (free, reserved) = load(frame, account)?;
    set(frame, account, free.saturating_add(wei), reserved)
}

/// Debits free wei, which the caller must credit or pay out. Returns `false` if the balance is too low.
pub(super) fn take(frame: &mut Frame<'_>, account: Address, wei: U256) -> Result<bool> {
    if wei.is_zero() {
        return Ok(true);
    }
    let (free, reserved) = load(frame, account)?;
    let Some(left) = free.checked_sub(wei) else { return Ok(false) };
    set(frame, account, left, reserved)?;
    Ok(true)
}

/// Pays wei that was debited from a balance to the block's beneficiary.
pub(super) fn pay_beneficiary(frame: &mut Frame<'_>, wei: U256) -> Result<()> {
    if wei.is_zero() {
        return Ok(());
    }
    let beneficiary = frame.call().beneficiary;
    frame.transfer(THINGS_ADDRESS, beneficiary, wei)
}

/// Moves free wei to the reserved balance.
pub(super) fn reserve(frame: &mut Frame<'_>, account: Address, wei: U256) -> Result<()> {
    let (free, reserved) = load(frame, account)?;
    match free.checked_sub(wei) {
        Some(left) => set(frame, account, left, reserved.saturating_add(wei)),
        None => Err(custom(&IThings::Underfunded { needed: wei })),
    }
}

/// Ends a reservation of `wei`. The `spent` part is debited and the rest becomes free again.
pub(super) fn release(frame: &mut Frame<'_>, account: Address, wei: U256, spent: U256) -> Result<()> {
    let (free, reserved) = load(frame, account)?;
    let back = wei.saturating_sub(spent);
    set(frame, account, free.saturating_add(back), reserved.saturating_sub(wei))?;
    arrears::note_funds(frame, account)
}

pub(super) fn withdraw(frame: &mut Frame<'_>, call: IThings::withdrawCall) -> Result<IThings::withdrawReturn> {
    let account = frame.call().caller;
    if !take(frame, account, call.value)? {
        return Err(custom(&IThings::Underfunded { needed: call.value }));
    }
    frame.transfer(THINGS_ADDRESS, call.to, call.value)?;
    frame.emit(THINGS_ADDRESS, &IThings::Withdrawn { account, to: call.to, value: call.value })?;
    Ok(IThings::withdrawReturn {})
}
