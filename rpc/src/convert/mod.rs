//! Converts between chain data and the JSON of Ethereum's OpenRPC specification.
//!
//! The output types borrow their data, so blocks and receipts are serialized without being copied.
mod block;
mod call;
mod log;
mod proof;
mod quantity;
mod receipt;
mod transaction;

pub(crate) use block::{BlockJson, HeaderJson, OmmerJson, Transactions};
pub(crate) use call::{BlockArguments, CallArguments, StateArguments, block_overrides, call_request, state_overrides};
pub(crate) use log::LogJson;
pub(crate) use proof::ProofJson;
pub(crate) use quantity::{Hex256, Quantity};
pub(crate) use receipt::ReceiptJson;
pub(crate) use transaction::{TransactionJson, UnsentTransactionJson};

use alloy_consensus::Transaction as _;
use alloy_primitives::B256;
use pervade_storage::{RecoveredBlock, Transaction};

/// The location of a transaction in a block, with the block's fields that its JSON needs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BlockLocation {
    /// The block hash.
    pub(crate) block_hash: B256,
    /// The block number.
    pub(crate) block_number: u64,
    /// The block's timestamp, in Unix seconds.
    pub(crate) timestamp: u64,
    /// The block's base fee.
    pub(crate) base_fee: Option<u64>,
    /// Whether gas is free, regardless of the fees that transactions offer.
    pub(crate) has_free_gas: bool,
    /// The transaction's index in the block.
    pub(crate) index: u64,
}

impl BlockLocation {
    /// Returns the location of the transaction at `index` in `block`, assuming that gas is not free.
    pub(crate) fn new(block: &RecoveredBlock, index: u64) -> Self {
        let header = block.header();
        Self {
            block_hash: block.hash,
            block_number: header.number,
            timestamp: header.timestamp,
            base_fee: header.base_fee_per_gas,
            has_free_gas: false,
            index,
        }
    }

    /// Returns the effective gas price of a transaction in this block, in wei.
    pub(crate) fn gas_price(&self, transaction: &Transaction) -> u128 {
        if self.has_free_gas { 0 } else { transaction.effective_gas_price(self.base_fee) }
    }
}
