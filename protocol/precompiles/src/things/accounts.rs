//! Stores lists of accounts.
use super::Result;
use crate::{
    Frame,
    slots::{address_word, offset},
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

/// Reads an `address[]`.
pub(super) fn read_accounts(frame: &mut Frame<'_>, slot: U256) -> Result<Vec<Address>> {
    let count: u64 = frame.load(THINGS_ADDRESS, slot)?.saturating_to();
    let first = frame.elements(slot)?;
    let mut accounts = Vec::new();
    for index in 0..count {
        accounts.push(Address::from_word(B256::from(frame.load(THINGS_ADDRESS, offset(first, index))?)));
    }
    Ok(accounts)
}

/// Writes an `address[]`.
pub(super) fn write_accounts(frame: &mut Frame<'_>, slot: U256, accounts: &[Address]) -> Result<()> {
    let before: u64 = frame.load(THINGS_ADDRESS, slot)?.saturating_to();
    let after = u64::try_from(accounts.len()).unwrap_or(u64::MAX);
    let first = frame.elements(slot)?;
    frame.store(THINGS_ADDRESS, slot, U256::from(after))?;
    for (index, account) in (0u64..).zip(accounts) {
        frame.store(THINGS_ADDRESS, offset(first, index), address_word(*account))?;
    }
    for index in after..before {
        frame.store(THINGS_ADDRESS, offset(first, index), U256::ZERO)?;
    }
    Ok(())
}
