//! What the next block asks of a transaction, as far as the transaction alone can tell.
use crate::PoolError;
use alloy_consensus::{Header, Transaction as _};
use alloy_eips::Typed2718;
use alloy_primitives::U256;
use pervade_chainspec::{BlockForks, ChainSpec, EthereumHardfork, params::TRANSACTION_GAS_MAX};
use pervade_evm_ext::{AdmissionError, check_fork_independent, check_transaction, is_merged_after, spec_id};
use pervade_storage::Transaction;
use revm::primitives::eip3860::MAX_INITCODE_SIZE;
use std::sync::Arc;

/// The rules of the block after the head, and what this node asks besides.
#[derive(Debug, Clone)]
pub(crate) struct NextBlockRules {
    pub(crate) spec: Arc<ChainSpec>,
    pub(crate) number: u64,
    /// Unix seconds.
    pub(crate) timestamp: u64,
    /// Paris rules or later hold.
    pub(crate) merged: bool,
    /// Wei per gas; `None` before London.
    pub(crate) base_fee: Option<u64>,
    /// Gas of the block.
    pub(crate) gas_limit: u64,
    /// Most gas of a transaction, from Osaka on.
    pub(crate) transaction_gas_limit: u64,
    /// Gas costs nothing, whatever transactions offer for it.
    pub(crate) free_gas: bool,
    /// Least tip that this node takes, wei per gas.
    pub(crate) min_tip: u128,
    /// This node takes legacy transactions without a chain id.
    pub(crate) takes_unprotected: bool,
}

impl NextBlockRules {
    /// The rules after `head`. `now_s`: a block is made no earlier than now, which may be past a fork's time.
    pub(crate) fn after(spec: &Arc<ChainSpec>, head: &Header, total_difficulty: U256, now_s: u64) -> NextBlockRules {
        let merged = is_merged_after(spec, total_difficulty);
        let (number, timestamp) = (head.number.saturating_add(1), head.timestamp.max(now_s));
        Self {
            spec: spec.clone(),
            number,
            timestamp,
            merged,
            base_fee: spec.next_base_fee(head, spec.forks_at(number, timestamp, merged)),
            gas_limit: head.gas_limit,
            transaction_gas_limit: spec.pervade().map_or(TRANSACTION_GAS_MAX, |chain| chain.transaction_gas_limit),
            free_gas: spec.has_free_gas(),
            min_tip: 0,
            takes_unprotected: false,
        }
    }

    /// Whether a transaction that was valid under `before` may be invalid now.
    pub(crate) fn stricter_than(&self, before: &Self) -> bool {
        spec_id(&self.forks()) != spec_id(&before.forks())
            || self.gas_limit < before.gas_limit
            || self.transaction_gas_limit < before.transaction_gas_limit
    }

    /// Checks all that needs neither sender nor state: [`Self::check_form`], then [`Self::check_next_block`], then
    /// [`Self::check_own`].
    pub(crate) fn check(&self, transaction: &Transaction) -> Result<(), PoolError> {
        self.check_form(transaction)?;
        self.check_next_block(transaction)?;
        self.check_own(transaction)
    }

    /// What every node of the chain says alike, whatever its head and its settings are. It is judged first, together
    /// with the signature: nodes must agree on whose fault a wrong transaction is.
    pub(crate) fn check_form(&self, transaction: &Transaction) -> Result<(), PoolError> {
        check_fork_independent(&self.spec, transaction).map_err(|error| self.refusal(transaction, error))
    }

    /// What the block after this node's head asks: a node that is behind may say otherwise.
    pub(crate) fn check_next_block(&self, transaction: &Transaction) -> Result<(), PoolError> {
        check_transaction(&self.spec, transaction, &self.forks()).map_err(|error| self.refusal(transaction, error))?;
        // These two limits come from the state.
        let gas = transaction.gas_limit();
        if gas > self.transaction_gas_limit && self.forks().is_active(EthereumHardfork::Osaka) {
            return Err(PoolError::GasLimitTooHigh { cap: self.transaction_gas_limit, gas });
        }
        if gas > self.gas_limit {
            return Err(PoolError::ExceedsBlockGasLimit);
        }
        if transaction.max_fee_per_blob_gas() == Some(0) {
            return Err(PoolError::BlobFeeTooLow);
        }
        Ok(())
    }

    /// What this node's operator asks: other nodes may say otherwise.
    pub(crate) fn check_own(&self, transaction: &Transaction) -> Result<(), PoolError> {
        if transaction.chain_id().is_none() && !self.takes_unprotected {
            return Err(PoolError::Unprotected);
        }
        let tip = transaction.max_priority_fee_per_gas().unwrap_or_else(|| transaction.max_fee_per_gas());
        if tip < self.min_tip {
            return Err(PoolError::TipTooLow { tip, needed: self.min_tip });
        }
        Ok(())
    }

    /// Blob transactions are taken on Ethereum's own chains.
    pub(crate) fn takes_blobs(&self) -> bool {
        self.spec.pervade().is_none()
    }

    fn forks(&self) -> BlockForks<'_> {
        self.spec.forks_at(self.number, self.timestamp, self.merged)
    }

    /// A broken rule in the words of geth's pool.
    fn refusal(&self, transaction: &Transaction, error: AdmissionError) -> PoolError {
        match error {
            AdmissionError::Type => self.unsupported(transaction),
            AdmissionError::ChainId { found } => PoolError::ChainId { found, expected: self.spec.chain_id() },
            AdmissionError::HighS | AdmissionError::Signature => PoolError::Signature,
            AdmissionError::Encoding(_) | AdmissionError::CostOverflow => {
                PoolError::Encoding { reason: error.to_string() }
            }
            AdmissionError::NonceMax => PoolError::NonceMax,
            AdmissionError::GasLimitCap { cap, gas_limit } => PoolError::GasLimitTooHigh { cap, gas: gas_limit },
            AdmissionError::TipAboveCap => PoolError::TipAboveFeeCap,
            AdmissionError::InitcodeSize { bytes } => PoolError::InitcodeSize { bytes, limit: MAX_INITCODE_SIZE },
            AdmissionError::NoBlobs => PoolError::NoBlobs,
            AdmissionError::TooManyBlobs { count, limit } => PoolError::TooManyBlobs { count, limit },
            AdmissionError::BlobHashVersion => PoolError::InvalidBlobs { reason: error.to_string() },
            AdmissionError::NoAuthorization => PoolError::NoAuthorizations,
            AdmissionError::IntrinsicGas { gas_limit, needed } => PoolError::IntrinsicGas { gas: gas_limit, needed },
            AdmissionError::FloorGas { gas_limit, needed } => PoolError::FloorGas { gas: gas_limit, needed },
        }
    }

    fn unsupported(&self, transaction: &Transaction) -> PoolError {
        let fork = match transaction {
            Transaction::Legacy(_) => "Spurious Dragon",
            Transaction::Eip2930(_) => "Berlin",
            Transaction::Eip1559(_) => "London",
            Transaction::Eip4844(_) if self.takes_blobs() => "Cancun",
            Transaction::Eip4844(_) => return PoolError::no_blob_transactions(),
            Transaction::Eip7702(_) => "Prague",
        };
        PoolError::TypeNotSupported { detail: format!(": type {} rejected, pool not yet in {fork}", transaction.ty()) }
    }
}
