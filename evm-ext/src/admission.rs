//! What a transaction must keep whatever the state is.
use crate::spec_id;
use alloy_consensus::Transaction as _;
use alloy_hardforks::EthereumHardforks;
use pervade_chainspec::{BlockForks, ChainSpec, params::TRANSACTION_GAS_MAX};
use pervade_storage::Transaction;
use revm::{
    context_interface::cfg::GasParams,
    primitives::{eip3860::MAX_INITCODE_SIZE, hardfork::SpecId},
};

/// Gas that a transaction needs before its first instruction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IntrinsicGas {
    /// For being a transaction, its data, lists and created contract.
    pub intrinsic: u64,
    /// Least gas that it uses, by its data (EIP-7623); zero before Prague.
    pub floor: u64,
}

/// Why a transaction is invalid whatever the state is. Words are geth's where geth has them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AdmissionError {
    /// The fork or the chain does not have this type, or replay protection (EIP-155).
    #[error("transaction type not supported")]
    Type,
    /// Signed for another chain.
    #[error("invalid chain id for signer")]
    ChainId {
        /// The transaction's.
        found: u64,
    },
    /// EIP-2.
    #[error("invalid transaction v, r, s values")]
    HighS,
    /// The bytes are no transaction.
    #[error("{0}")]
    Encoding(String),
    /// No key made the signature.
    #[error("invalid sender")]
    Signature,
    /// EIP-2681.
    #[error("nonce has max value")]
    NonceMax,
    /// EIP-7825.
    #[error("transaction gas limit too high (cap: {cap}, tx: {gas_limit})")]
    GasLimitCap {
        /// Allowed.
        cap: u64,
        /// The transaction's.
        gas_limit: u64,
    },
    /// EIP-1559.
    #[error("max priority fee per gas higher than max fee per gas")]
    TipAboveCap,
    /// What its gas can cost has more than 256 bits.
    #[error("gas limit times price exceeds 256 bits")]
    CostOverflow,
    /// EIP-3860.
    #[error("max initcode size exceeded: code size {bytes} limit {MAX_INITCODE_SIZE}")]
    InitcodeSize {
        /// The transaction's.
        bytes: usize,
    },
    /// EIP-4844.
    #[error("blob transaction without blobs")]
    NoBlobs,
    /// EIP-4844, EIP-7594.
    #[error("too many blobs in transaction")]
    TooManyBlobs {
        /// The transaction's.
        count: usize,
        /// Allowed.
        limit: usize,
    },
    /// EIP-4844.
    #[error("blob hash version mismatch")]
    BlobHashVersion,
    /// EIP-7702.
    #[error("EIP-7702 transaction with empty auth list")]
    NoAuthorization,
    /// The gas limit does not cover the intrinsic gas.
    #[error("intrinsic gas too low: have {gas_limit}, want {needed}")]
    IntrinsicGas {
        /// The transaction's.
        gas_limit: u64,
        /// Least possible.
        needed: u64,
    },
    /// EIP-7623.
    #[error("insufficient gas for floor data gas cost: have {gas_limit}, want {needed}")]
    FloorGas {
        /// The transaction's.
        gas_limit: u64,
        /// Least possible.
        needed: u64,
    },
}

/// Checks all rules of a transaction that do not depend on the state, for a block with these forks.
///
/// # Errors
/// The first rule that it breaks.
pub fn check_transaction(
    spec: &ChainSpec,
    transaction: &Transaction,
    forks: &BlockForks<'_>,
) -> Result<IntrinsicGas, AdmissionError> {
    check_fork_independent(spec, transaction)?;
    check_transaction_form(spec, transaction, forks)?;
    let spec_id = spec_id(forks);
    let bytes = transaction.input().len();
    if spec_id.is_enabled_in(SpecId::SHANGHAI) && transaction.is_create() && bytes > MAX_INITCODE_SIZE {
        return Err(AdmissionError::InitcodeSize { bytes });
    }
    let gas_limit = transaction.gas_limit();
    // On a chain of ours votes decide the cap, and so the state does.
    if spec.pervade().is_none() && spec_id.is_enabled_in(SpecId::OSAKA) && gas_limit > TRANSACTION_GAS_MAX {
        return Err(AdmissionError::GasLimitCap { cap: TRANSACTION_GAS_MAX, gas_limit });
    }
    check_blobs(transaction, forks)?;
    let gas = intrinsic_gas(transaction, spec_id);
    if gas.intrinsic > gas_limit {
        return Err(AdmissionError::IntrinsicGas { gas_limit, needed: gas.intrinsic });
    }
    if gas.floor > gas_limit {
        return Err(AdmissionError::FloorGas { gas_limit, needed: gas.floor });
    }
    Ok(gas)
}

/// The rules of [`check_transaction`] that hold in every fork: all nodes agree on them, whatever their heads are.
///
/// # Errors
/// The first rule that it breaks.
pub fn check_fork_independent(spec: &ChainSpec, transaction: &Transaction) -> Result<(), AdmissionError> {
    if transaction.max_priority_fee_per_gas().is_some_and(|tip| tip > transaction.max_fee_per_gas()) {
        return Err(AdmissionError::TipAboveCap);
    }
    check_chain_id(spec, transaction)?;
    if transaction.nonce() == u64::MAX {
        return Err(AdmissionError::NonceMax);
    }
    match transaction.authorization_list() {
        Some([]) => Err(AdmissionError::NoAuthorization),
        _ => Ok(()),
    }
}

/// What a transaction must keep before the state is asked: its type, replay protection (EIP-155) and signature (EIP-2)
/// are those of the fork. Everything else is checked at execution.
///
/// # Errors
/// The rule that it breaks.
pub(crate) fn check_transaction_form(
    spec: &ChainSpec,
    transaction: &Transaction,
    forks: &BlockForks<'_>,
) -> Result<(), AdmissionError> {
    let (number, time) = (forks.number, forks.timestamp);
    let allowed = match transaction {
        Transaction::Legacy(signed) => match signed.tx().chain_id {
            Some(_) => forks.is_spurious_dragon_active_at_block(number),
            None => true,
        },
        Transaction::Eip2930(_) => forks.is_berlin_active_at_block(number),
        Transaction::Eip1559(_) => forks.is_london_active_at_block(number),
        Transaction::Eip4844(_) => {
            forks.merged && forks.is_cancun_active_at_timestamp(time) && spec.pervade().is_none()
        }
        Transaction::Eip7702(_) => forks.merged && forks.is_prague_active_at_timestamp(time),
    };
    if !allowed {
        return Err(AdmissionError::Type);
    }
    check_chain_id(spec, transaction)?;
    if forks.is_homestead_active_at_block(number) && transaction.signature().normalize_s().is_some() {
        return Err(AdmissionError::HighS);
    }
    Ok(())
}

fn check_chain_id(spec: &ChainSpec, transaction: &Transaction) -> Result<(), AdmissionError> {
    match transaction.chain_id() {
        Some(found) if found != spec.chain_id() => Err(AdmissionError::ChainId { found }),
        _ => Ok(()),
    }
}

fn check_blobs(transaction: &Transaction, forks: &BlockForks<'_>) -> Result<(), AdmissionError> {
    let Some(hashes) = transaction.blob_versioned_hashes() else { return Ok(()) };
    let limit = forks.blob_params().map_or(0, |params| usize::try_from(params.max_blobs_per_tx).unwrap_or(usize::MAX));
    if hashes.is_empty() {
        return Err(AdmissionError::NoBlobs);
    }
    if hashes.len() > limit {
        return Err(AdmissionError::TooManyBlobs { count: hashes.len(), limit });
    }
    if hashes.iter().any(|hash| hash.first() != Some(&BLOB_HASH_VERSION)) {
        return Err(AdmissionError::BlobHashVersion);
    }
    Ok(())
}

/// First byte of a blob's hash (EIP-4844).
const BLOB_HASH_VERSION: u8 = 1;

/// Gas that a transaction needs before its first instruction.
fn intrinsic_gas(transaction: &Transaction, spec_id: SpecId) -> IntrinsicGas {
    // Not by way of a `TxEnv`: making one recovers the signer of every authorization.
    let (accounts, slots) = transaction.access_list().map_or((0, 0), |list| {
        (list.len() as u64, list.iter().map(|item| item.storage_keys.len() as u64).sum::<u64>())
    });
    let authorizations = transaction.authorization_list().map_or(0, |list| list.len() as u64);
    let (input, is_create) = (transaction.input(), transaction.is_create());
    let gas = GasParams::new_spec(spec_id).initial_tx_gas(input, is_create, accounts, slots, authorizations, None);
    let floor = if spec_id.is_enabled_in(SpecId::PRAGUE) { gas.floor_gas() } else { 0 };
    IntrinsicGas { intrinsic: gas.initial_total_gas(), floor }
}
