//! The addresses of the precompiles.
use alloy_primitives::{Address, address};

/// The address of the Things precompile.
pub const THINGS_ADDRESS: Address = address!("0000000000000000000000000000000000007101");
/// The address of the Contract Database precompile.
pub const CONTRACT_DATABASE_ADDRESS: Address = address!("0000000000000000000000000000000000007102");
/// The address of the Semantics precompile.
pub const SEMANTICS_ADDRESS: Address = address!("0000000000000000000000000000000000007103");
/// The address of the Governance precompile.
pub const GOVERNANCE_ADDRESS: Address = address!("0000000000000000000000000000000000007104");
/// The addresses of all four precompiles, in ascending order.
pub const PRECOMPILE_ADDRESSES: [Address; 4] =
    [THINGS_ADDRESS, CONTRACT_DATABASE_ADDRESS, SEMANTICS_ADDRESS, GOVERNANCE_ADDRESS];
/// The address of `Agreements.sol`, which is an ordinary contract in the genesis state.
pub const AGREEMENTS_ADDRESS: Address = address!("0000000000000000000000000000000000007105");
