//! The history of validator sets. The first set comes from the genesis file, and each later one is stored in full.
//!
//! ```text
//! Set at keccak256(number . 6), numbered from 1:
//!   +0        bits 0-63 first block of the set, 64-95 number of validators
//!   +1 + 2i   validator i, sorted by account: bits 0-159 account, 160-223 power, 224-231 first byte of its key
//!   +2 + 2i   the other 32 bytes of the key
//! ```
use super::{ProposalFault, SET_COUNT, SETS, Validation, invalid};
use crate::{
    Frame, PrecompileError,
    slots::{Field, offset},
};
use alloy_primitives::{Address, Bytes, U256};
use pervade_chainspec::{ValidatorConfig, check_validator_set, params::GOVERNANCE_ADDRESS};
use std::{cmp::Ordering, collections::BTreeMap};

const FROM_BLOCK: Field = Field::new(0, 64);
const COUNT: Field = Field::new(64, 32);
const ACCOUNT: Field = Field::new(0, 160);
const POWER: Field = Field::new(160, 64);
const KEY_HEAD: Field = Field::new(224, 8);

/// Returns the validator set of a block, according to the proposals enacted so far.
pub fn set_at(frame: &mut Frame<'_>, number: u64) -> Result<Vec<ValidatorConfig>, PrecompileError> {
    let set = number_at(frame, number)?;
    read(frame, set)
}

/// Returns whether an account is a validator in a block. It reads only a few slots, because the scheduler can ask for
/// every call of a block.
pub(super) fn contains(frame: &mut Frame<'_>, account: Address, number: u64) -> Result<bool, PrecompileError> {
    let set = number_at(frame, number)?;
    if set == 0 {
        return Ok(frame.call().chain.validators.iter().any(|validator| validator.account == account));
    }
    let slot = frame.mapping_of(SETS, U256::from(set))?;
    let mut low = 0u64;
    let mut high = head(frame, set)?.1;
    while low < high {
        let middle = low.midpoint(high);
        let word = frame.load(GOVERNANCE_ADDRESS, offset(slot, middle.saturating_mul(2).saturating_add(1)))?;
        match ACCOUNT.get_address(word).cmp(&account) {
            Ordering::Less => low = middle.saturating_add(1),
            Ordering::Equal => return Ok(true),
            Ordering::Greater => high = middle,
        }
    }
    Ok(false)
}

/// Returns the number of the set that applies in a block.
fn number_at(frame: &mut Frame<'_>, number: u64) -> Result<u64, PrecompileError> {
    // Most queries are for recent blocks, and at most two sets lie in the future, so try the end first.
    let count: u64 = frame.load(GOVERNANCE_ADDRESS, SET_COUNT)?.saturating_to();
    let mut low = 0u64;
    let mut high = count;
    if let Some(recent) = count.checked_sub(2)
        && recent > 0
        && head(frame, recent)?.0 <= number
    {
        low = recent;
    }
    // Binary search for the last set whose first block is at or before `number`. Set 0 is the genesis set.
    while low < high {
        let middle = high.saturating_sub(high.saturating_sub(low) >> 1);
        match head(frame, middle)?.0 <= number {
            true => low = middle,
            false => high = middle.saturating_sub(1),
        }
    }
    Ok(low)
}

/// Returns the first block and the members of the newest set. The first block of the genesis set is 0.
pub(super) fn latest(frame: &mut Frame<'_>) -> Result<(u64, Vec<ValidatorConfig>), PrecompileError> {
    let count: u64 = frame.load(GOVERNANCE_ADDRESS, SET_COUNT)?.saturating_to();
    let from_block = if count == 0 { 0 } else { head(frame, count)?.0 };
    Ok((from_block, read(frame, count)?))
}

/// Stores the set that applies from `from_block`, replacing a set that an earlier change stored for the same block.
pub(super) fn store(frame: &mut Frame<'_>, from_block: u64, set: &[ValidatorConfig]) -> Result<(), PrecompileError> {
    let count: u64 = frame.load(GOVERNANCE_ADDRESS, SET_COUNT)?.saturating_to();
    let replaces = count > 0 && head(frame, count)?.0 == from_block;
    let number = if replaces { count } else { count.saturating_add(1) };
    let slot = frame.mapping_of(SETS, U256::from(number))?;
    let length = u64::try_from(set.len()).unwrap_or(u64::MAX);
    let head = COUNT.set_u64(FROM_BLOCK.set_u64(U256::ZERO, from_block), length);
    frame.store(GOVERNANCE_ADDRESS, slot, head)?;
    for (index, validator) in (0u64..).zip(set) {
        let (key_head, key_tail) = validator.public_key.split_at_checked(1).unwrap_or_default();
        let word = ACCOUNT.set_address(U256::ZERO, validator.account);
        let word = POWER.set_u64(word, validator.power);
        let word = KEY_HEAD.set_u64(word, key_head.first().copied().unwrap_or_default().into());
        let at = index.saturating_mul(2);
        frame.store(GOVERNANCE_ADDRESS, offset(slot, at.saturating_add(1)), word)?;
        let tail = U256::try_from_be_slice(key_tail).unwrap_or_default();
        frame.store(GOVERNANCE_ADDRESS, offset(slot, at.saturating_add(2)), tail)?;
    }
    frame.store(GOVERNANCE_ADDRESS, SET_COUNT, U256::from(number))
}

fn head(frame: &mut Frame<'_>, number: u64) -> Result<(u64, u64), PrecompileError> {
    let slot = frame.mapping_of(SETS, U256::from(number))?;
    let head = frame.load(GOVERNANCE_ADDRESS, slot)?;
    Ok((FROM_BLOCK.get_u64(head), COUNT.get_u64(head)))
}

fn read(frame: &mut Frame<'_>, number: u64) -> Result<Vec<ValidatorConfig>, PrecompileError> {
    if number == 0 {
        let mut genesis = frame.call().chain.validators.clone();
        genesis.sort_by_key(|validator| validator.account);
        return Ok(genesis);
    }
    let (_, count) = head(frame, number)?;
    let slot = frame.mapping_of(SETS, U256::from(number))?;
    let mut set = Vec::new();
    for index in 0..count {
        let at = index.saturating_mul(2);
        let word = frame.load(GOVERNANCE_ADDRESS, offset(slot, at.saturating_add(1)))?;
        let tail = frame.load(GOVERNANCE_ADDRESS, offset(slot, at.saturating_add(2)))?;
        let mut public_key = vec![KEY_HEAD.get(word).byte(0)];
        public_key.extend(tail.to_be_bytes::<32>());
        set.push(ValidatorConfig {
            account: ACCOUNT.get_address(word),
            public_key: public_key.into(),
            power: POWER.get_u64(word),
        });
    }
    Ok(set)
}

/// Returns `set` with one validator added, updated or, if `power` is 0, removed. The inner error explains why the
/// result would be invalid.
///
/// A new account with a validator's key replaces that validator, so that a member can change its voter in one step.
pub(super) fn changed(
    frame: &mut Frame<'_>,
    set: &[ValidatorConfig],
    account: Address,
    public_key: &Bytes,
    power: u64,
) -> Result<Validation<Vec<ValidatorConfig>>, PrecompileError> {
    let mut after: Vec<_> = set.iter().filter(|validator| validator.account != account).cloned().collect();
    if power > 0 {
        if after.len() == set.len() {
            after.retain(|validator| validator.public_key != *public_key);
        }
        after.push(ValidatorConfig { account, public_key: public_key.clone(), power });
        after.sort_by_key(|validator| validator.account);
    } else if after.len() == set.len() {
        return Ok(Err(invalid(ProposalFault::NotValidator).with_diagnostic(account)));
    }
    // Validation checks that each key is a point on the curve.
    frame.charge(frame.rules().gas.secp256k1.saturating_mul(u64::try_from(after.len()).unwrap_or(u64::MAX)))?;
    Ok(check_validator_set(&after)
        .map(|()| after)
        .map_err(|reason| invalid(ProposalFault::InvalidValidatorSet).with_diagnostic(reason)))
}

/// Returns whether `after` may follow `before` in the next block.
///
/// Neither the added nor the removed power may exceed a third of the total. A new key for the same account counts as
/// both.
pub(super) fn may_follow(frame: &Frame<'_>, before: &[ValidatorConfig], after: &[ValidatorConfig]) -> bool {
    if before.len() < frame.rules().limits.power_change_validators_min {
        return true;
    }
    let powers = |set: &[ValidatorConfig]| -> BTreeMap<(Address, Bytes), u64> {
        set.iter().map(|validator| ((validator.account, validator.public_key.clone()), validator.power)).collect()
    };
    let before = powers(before);
    let after = powers(after);
    let gained = |from: &BTreeMap<_, u64>, to: &BTreeMap<_, u64>| {
        let gain =
            |(validator, power): (&_, &u64)| power.saturating_sub(from.get(validator).copied().unwrap_or_default());
        to.iter().map(gain).fold(0u64, u64::saturating_add)
    };
    let total = before.values().copied().fold(0u64, u64::saturating_add);
    let changed = gained(&before, &after).max(gained(&after, &before));
    changed.saturating_mul(frame.rules().limits.power_change_divisor) <= total
}
