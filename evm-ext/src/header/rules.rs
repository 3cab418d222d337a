//! Validates a header against its parent.
use super::{difficulty::difficulty, invalid};
use crate::BlockError;
use alloy_consensus::{EMPTY_OMMER_ROOT_HASH, EMPTY_ROOT_HASH, Header};
use alloy_eips::eip4844::DATA_GAS_PER_BLOB;
use alloy_hardforks::{EthereumHardfork, EthereumHardforks};
use alloy_primitives::{B64, B256, Bytes, keccak256};
use pervade_chainspec::{BlockForks, ChainSpec};

/// The maximum size of a header's extra data (Yellow Paper).
const EXTRA_DATA_BYTES_MAX: usize = 32;
/// The minimum block gas limit (Yellow Paper).
const GAS_LIMIT_MIN: u64 = 5_000;
/// The maximum block gas limit (EIP-1985).
const GAS_LIMIT_MAX: u64 = i64::MAX as u64;
/// The gas limit must change by less than the parent's gas limit divided by this number.
const GAS_LIMIT_BOUND_DIVISOR: u64 = 1024;
/// The factor by which the gas limit grows at London, so that the new target equals the old limit (EIP-1559).
const ELASTICITY: u64 = 2;
/// The required extra data of the first blocks of the DAO fork (EIP-779).
const DAO_EXTRA_DATA: &[u8] = b"dao-hard-fork";
/// The number of blocks that must have [`DAO_EXTRA_DATA`].
const DAO_EXTRA_BLOCKS: u64 = 10;

/// Checks a header against its parent. `merged` is whether post-merge rules apply to the block.
pub(super) fn check_child(spec: &ChainSpec, parent: &Header, header: &Header, merged: bool) -> Result<(), BlockError> {
    let forks = spec.forks_of(header, merged);
    if parent.number.checked_add(1) != Some(header.number) {
        return invalid("number", format!("{} does not follow the parent's {}", header.number, parent.number));
    }
    if header.gas_used > header.gas_limit {
        return invalid("gasUsed", format!("{} exceeds the gas limit {}", header.gas_used, header.gas_limit));
    }
    if header.extra_data.len() > EXTRA_DATA_BYTES_MAX {
        let bytes = header.extra_data.len();
        return invalid("extraData", format!("{bytes} bytes exceed the limit of {EXTRA_DATA_BYTES_MAX}"));
    }
    if spec.pervade().is_some() {
        check_pervade(parent, header)?;
    } else {
        check_ethereum(parent, header, &forks)?;
    }
    if merged {
        check_proof_of_stake(spec, header)?;
    }
    check_fees(spec, parent, header, &forks)?;
    check_presence(header, &forks)
}

fn check_ethereum(parent: &Header, header: &Header, forks: &BlockForks<'_>) -> Result<(), BlockError> {
    if header.timestamp <= parent.timestamp {
        return invalid("timestamp", format!("{} is not after the parent's {}", header.timestamp, parent.timestamp));
    }
    check_gas_limit(parent, header, forks)?;
    if let Some(dao) = forks.ethereum_fork_activation(EthereumHardfork::Dao).block_number() {
        let since = header.number.checked_sub(dao);
        if since.is_some_and(|blocks| blocks < DAO_EXTRA_BLOCKS)
            && header.extra_data != Bytes::from_static(DAO_EXTRA_DATA)
        {
            return invalid("extraData", "must be \"dao-hard-fork\" in the first ten blocks of the DAO fork".into());
        }
    }
    if !forks.merged {
        let expected = difficulty(parent, forks, header.timestamp);
        if header.difficulty != expected {
            return invalid("difficulty", format!("{}, must be {expected}", header.difficulty));
        }
    }
    Ok(())
}

fn check_gas_limit(parent: &Header, header: &Header, forks: &BlockForks<'_>) -> Result<(), BlockError> {
    let first_of_london = forks.ethereum_fork_activation(EthereumHardfork::London).transitions_at_block(header.number);
    let parent_limit = match first_of_london {
        true => parent.gas_limit.saturating_mul(ELASTICITY),
        false => parent.gas_limit,
    };
    let moved = header.gas_limit.abs_diff(parent_limit);
    if moved >= parent_limit / GAS_LIMIT_BOUND_DIVISOR {
        return invalid("gasLimit", format!("{} is too far from the parent's {parent_limit}", header.gas_limit));
    }
    if !(GAS_LIMIT_MIN..=GAS_LIMIT_MAX).contains(&header.gas_limit) {
        return invalid("gasLimit", format!("{}, must be {GAS_LIMIT_MIN} to {GAS_LIMIT_MAX}", header.gas_limit));
    }
    Ok(())
}

/// Checks the rules in which Pervade differs from Ethereum: a block may have its parent's timestamp, and there is no
/// randomness, beacon chain or blob gas. [`super::check_governed`] checks the gas limit, extra data and nonce.
fn check_pervade(parent: &Header, header: &Header) -> Result<(), BlockError> {
    if header.timestamp < parent.timestamp {
        return invalid("timestamp", format!("{} is before the parent's {}", header.timestamp, parent.timestamp));
    }
    if header.mix_hash != keccak256(header.parent_hash) {
        return invalid("mixHash", "must be the hash of the parent's hash".into());
    }
    if header.parent_beacon_block_root.is_some_and(|root| root != B256::ZERO) {
        return invalid("parentBeaconBlockRoot", "must be zero: there is no beacon chain".into());
    }
    if header.blob_gas_used.is_some_and(|gas| gas != 0) {
        return invalid("blobGasUsed", "must be zero: the chain has no blobs".into());
    }
    if header.excess_blob_gas.is_some_and(|gas| gas != 0) {
        return invalid("excessBlobGas", "must be zero: the chain has no blobs".into());
    }
    // A withdrawal creates funds, and only a beacon chain could authorize it.
    if header.withdrawals_root.is_some_and(|root| root != EMPTY_ROOT_HASH) {
        return invalid("withdrawalsRoot", "must be the root of an empty list: there is no beacon chain".into());
    }
    Ok(())
}

/// Checks the fields that are constant after the merge (EIP-3675). Pervade uses the nonce for protocol versions.
fn check_proof_of_stake(spec: &ChainSpec, header: &Header) -> Result<(), BlockError> {
    if !header.difficulty.is_zero() {
        return invalid("difficulty", format!("{}, must be zero after the merge", header.difficulty));
    }
    if header.nonce != B64::ZERO && spec.pervade().is_none() {
        return invalid("nonce", format!("{}, must be zero after the merge", header.nonce));
    }
    if header.ommers_hash != EMPTY_OMMER_ROOT_HASH {
        return invalid("sha3Uncles", "must be the hash of an empty list after the merge".into());
    }
    Ok(())
}

fn check_fees(spec: &ChainSpec, parent: &Header, header: &Header, forks: &BlockForks<'_>) -> Result<(), BlockError> {
    let base_fee = spec.next_base_fee(parent, *forks);
    if header.base_fee_per_gas != base_fee {
        return invalid("baseFeePerGas", format!("{:?}, must be {base_fee:?}", header.base_fee_per_gas));
    }
    let excess = spec.next_excess_blob_gas(parent, *forks);
    if header.excess_blob_gas != excess {
        return invalid("excessBlobGas", format!("{:?}, must be {excess:?}", header.excess_blob_gas));
    }
    if let (Some(used), Some(params)) = (header.blob_gas_used, forks.blob_params()) {
        let max = params.max_blob_gas_per_block();
        if used > max || !used.is_multiple_of(DATA_GAS_PER_BLOB) {
            return invalid("blobGasUsed", format!("{used}, must be whole blobs and at most {max}"));
        }
    }
    Ok(())
}

/// Checks that the header has exactly the optional fields that its fork defines.
fn check_presence(header: &Header, forks: &BlockForks<'_>) -> Result<(), BlockError> {
    let time = forks.timestamp;
    let shanghai = forks.merged && forks.is_shanghai_active_at_timestamp(time);
    let cancun = forks.merged && forks.is_cancun_active_at_timestamp(time);
    let prague = forks.merged && forks.is_prague_active_at_timestamp(time);
    let fields = [
        ("withdrawalsRoot", header.withdrawals_root.is_some(), shanghai),
        ("blobGasUsed", header.blob_gas_used.is_some(), cancun),
        ("parentBeaconBlockRoot", header.parent_beacon_block_root.is_some(), cancun),
        ("requestsHash", header.requests_hash.is_some(), prague),
        ("blockAccessListHash", header.block_access_list_hash.is_some(), false),
        ("slotNumber", header.slot_number.is_some(), false),
    ];
    for (field, present, expected) in fields {
        if present != expected {
            let reason = if expected { "is missing" } else { "belongs to a later fork" };
            return invalid(field, reason.into());
        }
    }
    Ok(())
}
