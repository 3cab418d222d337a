//! Tests of prepaid balances.
use super::host;
use crate::things::balances;
use alloy_primitives::{Address, U256};
use pervade_chainspec::params::THINGS_ADDRESS;

#[test]
fn free_and_reserved_wei_together_fit_in_128_bits() {
    let account = Address::repeat_byte(1);
    let balance = host().run(THINGS_ADDRESS, |frame| {
        balances::credit(frame, account, U256::from(u128::MAX))?;
        balances::reserve(frame, account, U256::from(10))?;
        assert!(balances::credit(frame, account, U256::ONE).is_err());
        balances::release(frame, account, U256::from(10), U256::from(3))?;
        balances::load(frame, account)
    });
    assert_eq!(balance.unwrap(), (U256::from(u128::MAX - 3), U256::ZERO));
}
