//! The request and override types of a call.
use alloy_eips::{eip2930::AccessList, eip4895::Withdrawal, eip7702::SignedAuthorization};
use alloy_primitives::{Address, B256, Bytes, U256};
use std::collections::BTreeMap;

/// The parameters of a call. Missing fields take the same defaults as in geth.
#[derive(Debug, Clone, Default)]
pub struct CallRequest {
    /// The sender. Defaults to the zero address.
    pub from: Option<Address>,
    /// The callee, or `None` to create a contract.
    pub to: Option<Address>,
    /// The gas limit. The environment's cap is both the default and the maximum.
    pub gas: Option<u64>,
    /// The legacy gas price, in wei per gas.
    pub gas_price: Option<u128>,
    /// The EIP-1559 fee cap, in wei per gas.
    pub max_fee_per_gas: Option<u128>,
    /// The EIP-1559 priority fee, in wei per gas.
    pub max_priority_fee_per_gas: Option<u128>,
    /// The EIP-4844 fee cap, in wei per blob gas.
    pub max_fee_per_blob_gas: Option<u128>,
    /// The EIP-4844 versioned blob hashes.
    pub blob_versioned_hashes: Option<Vec<B256>>,
    /// The value to send, in wei.
    pub value: Option<U256>,
    /// The calldata, or the init code of a contract creation.
    pub input: Bytes,
    /// The nonce, which defaults to the sender's. It is not checked, but determines the address of a created contract.
    pub nonce: Option<u64>,
    /// The EIP-155 chain ID. If set, it must match the chain.
    pub chain_id: Option<u64>,
    /// The EIP-2930 access list.
    pub access_list: Option<AccessList>,
    /// The EIP-7702 authorizations.
    pub authorization_list: Option<Vec<SignedAuthorization>>,
}

/// The account overrides of a call, by address.
pub type StateOverrides = BTreeMap<Address, AccountOverride>;

/// The fields of an account to override.
#[derive(Debug, Clone, Default)]
pub struct AccountOverride {
    /// The balance, in wei.
    pub balance: Option<U256>,
    /// The nonce.
    pub nonce: Option<u64>,
    /// The code.
    pub code: Option<Bytes>,
    /// A replacement for the whole storage. Slots that are not listed are zero.
    pub state: Option<BTreeMap<U256, U256>>,
    /// Individual slots to replace. It cannot be combined with `state`.
    pub state_diff: Option<BTreeMap<U256, U256>>,
    /// The address to which the precompile at this address is moved.
    pub move_precompile_to: Option<Address>,
}

/// The header fields to override for a call.
#[derive(Debug, Clone, Default)]
pub struct BlockOverrides {
    /// The block number.
    pub number: Option<U256>,
    /// The difficulty (before the merge).
    pub difficulty: Option<U256>,
    /// The timestamp, in Unix seconds.
    pub time: Option<u64>,
    /// The block gas limit.
    pub gas_limit: Option<u64>,
    /// The beneficiary.
    pub coinbase: Option<Address>,
    /// The value of `PREVRANDAO`.
    pub random: Option<B256>,
    /// The base fee, in wei per gas.
    pub base_fee: Option<u64>,
    /// The blob base fee, in wei per blob gas.
    pub blob_base_fee: Option<u128>,
    /// The parent beacon block root (EIP-4788). Applies only to simulated blocks.
    pub beacon_root: Option<B256>,
    /// The withdrawals (EIP-4895). Applies only to simulated blocks.
    pub withdrawals: Option<Vec<Withdrawal>>,
}
