//! Derives the EVM environment from a block header.
use crate::{net_gas_metering, spec_id};
use alloy_consensus::Header;
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::{BlockForks, ChainSpec};
use revm::{
    context::{BlockEnv, CfgEnv, TxEnv},
    context_interface::block::BlobExcessGasAndPrice,
    precompile::{PrecompileSpecId, Precompiles},
    primitives::hardfork::SpecId,
};
use std::collections::BTreeMap;

/// Returns whether post-merge rules (Paris or later) apply to a header. They always do on a Pervade chain.
pub fn is_merged(spec: &ChainSpec, header: &Header) -> bool {
    spec.pervade().is_some()
        || spec.terminal_total_difficulty().is_some_and(|ttd| ttd.is_zero() || header.difficulty.is_zero())
}

/// The configuration and block environment of the EVM.
pub(crate) struct Environment {
    pub(crate) cfg: CfgEnv,
    pub(crate) block: BlockEnv,
    /// Whether `SSTORE` is priced according to EIP-1283.
    pub(crate) net_gas_metering: bool,
    /// The hash of the genesis block, to which the signatures of devices and gateways are bound.
    pub(crate) genesis_hash: B256,
}

/// Returns the EVM environment for a header.
pub(crate) fn environment(spec: &ChainSpec, forks: &BlockForks<'_>, header: &Header) -> Environment {
    let spec_id = spec_id(forks);
    let mut cfg = CfgEnv::new_with_spec(spec_id).with_chain_id(spec.chain_id());
    let blob_params = forks.blob_params();
    if let Some(params) = &blob_params {
        cfg.set_max_blobs_per_tx(params.max_blobs_per_tx);
    }
    let blob_excess_gas_and_price = blob_params.map(|params| {
        let excess_blob_gas = header.excess_blob_gas.unwrap_or_default();
        BlobExcessGasAndPrice { excess_blob_gas, blob_gasprice: params.calc_blob_fee(excess_blob_gas) }
    });
    let merged = spec_id.is_enabled_in(SpecId::MERGE);
    let block = BlockEnv {
        number: U256::from(header.number),
        beneficiary: header.beneficiary,
        timestamp: U256::from(header.timestamp),
        gas_limit: header.gas_limit,
        basefee: header.base_fee_per_gas.unwrap_or_default(),
        difficulty: if merged { U256::ZERO } else { header.difficulty },
        prevrandao: merged.then_some(header.mix_hash),
        blob_excess_gas_and_price,
        slot_num: 0,
    };
    let net_gas_metering = forks.has_net_gas_metering();
    if net_gas_metering {
        net_gas_metering::set_base_price(&mut cfg);
    }
    Environment { cfg, block, net_gas_metering, genesis_hash: spec.genesis_hash() }
}

/// Sets a transaction's fees to zero on a chain with free gas, so that the sender needs no funds even if the wallet set
/// a price. A priority fee above the fee cap is left unchanged and still fails validation.
pub(crate) fn waive_fees(transaction: &mut TxEnv) {
    let tip = transaction.gas_priority_fee.unwrap_or_default();
    if tip <= transaction.gas_price {
        transaction.gas_price = 0;
        transaction.gas_priority_fee = transaction.gas_priority_fee.map(|_| 0);
    }
}

/// Returns the addresses of the Ethereum precompiles that are active in a block, keyed by their EIP-7910 names.
pub fn precompile_names(forks: &BlockForks<'_>) -> BTreeMap<String, Address> {
    let precompiles = Precompiles::new(PrecompileSpecId::from_spec_id(spec_id(forks)));
    let known = precompiles.addresses().filter_map(|address| precompiles.get(address));
    known.map(|precompile| (precompile.id().name().to_owned(), *precompile.address())).collect()
}
