//! The chain parameters that proposals can change, each within a fixed range. A parameter has its genesis value until a
//! proposal changes it.
use super::{
    PARAMETERS,
    ProposalFault::{self, BlockPeriodConflict, GasLimitConflict},
    Validation, invalid, timeline,
};
use crate::{Frame, PrecompileError};
use alloy_primitives::{B256, U256};
use pervade_chainspec::{PervadeConfig, Rules, params};

/// A chain parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Parameter {
    /// The block gas limit.
    GasLimit,
    /// The transaction gas limit.
    TransactionGasLimit,
    /// The minimum time between blocks with transactions, in milliseconds.
    BlockPeriodMs,
    /// The maximum time without a block, in milliseconds.
    EmptyBlockPeriodMs,
    /// The percentage of the block gas limit that is reserved for system transactions.
    SystemGasSharePercent,
    /// The fee in wei that a request pays to the gateways and the relayer that settle it.
    FetchFee,
    /// The number of seconds for which the result of a parked request is retained.
    ParkedSeconds,
    /// The gas that a payer's scheduled calls may use per period on a chain with free gas.
    QuotaGas,
}

impl Parameter {
    pub(crate) const ALL: [Self; 8] = [
        Self::GasLimit,
        Self::TransactionGasLimit,
        Self::BlockPeriodMs,
        Self::EmptyBlockPeriodMs,
        Self::SystemGasSharePercent,
        Self::FetchFee,
        Self::ParkedSeconds,
        Self::QuotaGas,
    ];

    /// Returns the parameter's on-chain name.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::GasLimit => "gasLimit",
            Self::TransactionGasLimit => "transactionGasLimit",
            Self::BlockPeriodMs => "blockPeriodMs",
            Self::EmptyBlockPeriodMs => "emptyBlockPeriodMs",
            Self::SystemGasSharePercent => "systemGasSharePercent",
            Self::FetchFee => "fetchFee",
            Self::ParkedSeconds => "parkedSeconds",
            Self::QuotaGas => "quotaGas",
        }
    }

    /// Looks up a parameter by its name, right-padded with zeros.
    pub(crate) fn named(name: B256) -> Option<Self> {
        Self::ALL.into_iter().find(|parameter| parameter.key() == name)
    }

    /// Returns the parameter's name, right-padded with zeros.
    pub(crate) fn key(self) -> B256 {
        B256::right_padding_from(self.name().as_bytes())
    }

    /// Returns the minimum and maximum value.
    pub(crate) const fn range(self, rules: &Rules) -> (u64, u64) {
        let limits = &rules.limits;
        match self {
            Self::GasLimit => (limits.gas_limit_min, limits.gas_limit_max),
            Self::TransactionGasLimit => (params::TRANSACTION_GAS_MAX, limits.transaction_gas_limit_max),
            Self::BlockPeriodMs => (0, limits.block_period_ms_max),
            Self::EmptyBlockPeriodMs => (0, limits.empty_block_period_ms_max),
            Self::SystemGasSharePercent => (limits.system_gas_share_percent_min, limits.system_gas_share_percent_max),
            Self::FetchFee => (0, limits.fetch_fee_max),
            Self::ParkedSeconds => (limits.parked_seconds_min, limits.parked_seconds_max),
            Self::QuotaGas => (limits.quota_gas_min, limits.quota_gas_max),
        }
    }

    fn genesis(self, chain: &PervadeConfig, rules: &Rules) -> u64 {
        let limits = &rules.limits;
        match self {
            Self::GasLimit => chain.gas_limit,
            Self::TransactionGasLimit => chain.transaction_gas_limit,
            Self::BlockPeriodMs => chain.block_period_ms,
            Self::EmptyBlockPeriodMs => chain.empty_block_period_ms,
            Self::SystemGasSharePercent => chain.system_gas_share_percent,
            Self::FetchFee => 0,
            Self::ParkedSeconds => limits.parked_seconds_default,
            Self::QuotaGas => limits.quota_gas_default,
        }
    }
}

/// Returns the value of a parameter in a block.
pub(crate) fn value_at(frame: &mut Frame<'_>, parameter: Parameter, number: u64) -> Result<u64, PrecompileError> {
    let slot = frame.mapping(PARAMETERS, parameter.key())?;
    let voted = timeline::at(frame, slot, number)?;
    Ok(voted.map_or_else(|| parameter.genesis(frame.call().chain, frame.rules()), |value| value.saturating_to()))
}

/// Returns the chain's configuration with the parameter values of a block.
pub fn settings_at(frame: &mut Frame<'_>, number: u64) -> Result<PervadeConfig, PrecompileError> {
    let mut settings = frame.call().chain.clone();
    settings.gas_limit = value_at(frame, Parameter::GasLimit, number)?;
    settings.transaction_gas_limit = value_at(frame, Parameter::TransactionGasLimit, number)?;
    settings.block_period_ms = value_at(frame, Parameter::BlockPeriodMs, number)?;
    settings.empty_block_period_ms = value_at(frame, Parameter::EmptyBlockPeriodMs, number)?;
    settings.system_gas_share_percent = value_at(frame, Parameter::SystemGasSharePercent, number)?;
    Ok(settings)
}

/// Validates a new value against the parameter's range and against related parameters.
pub(super) fn check(
    frame: &mut Frame<'_>,
    parameter: Parameter,
    value: U256,
) -> Result<Validation<u64>, PrecompileError> {
    let (minimum, maximum) = parameter.range(frame.rules());
    let name = parameter.name();
    let Some(value) = u64::try_from(value).ok().filter(|value| (minimum..=maximum).contains(value)) else {
        let diagnostic = format!("{name} must be {minimum} to {maximum}");
        return Ok(Err(invalid(ProposalFault::ParameterOutOfRange).with_diagnostic(diagnostic)));
    };
    // Compare with the other parameter's value after all enacted changes have taken effect.
    let mut latest = |other| value_at(frame, other, u64::MAX);
    let (is_consistent, fault) = match parameter {
        Parameter::BlockPeriodMs => {
            (periods_are_consistent(latest(Parameter::EmptyBlockPeriodMs)?, value), BlockPeriodConflict)
        }
        Parameter::EmptyBlockPeriodMs => {
            (periods_are_consistent(value, latest(Parameter::BlockPeriodMs)?), BlockPeriodConflict)
        }
        Parameter::GasLimit => (latest(Parameter::TransactionGasLimit)? <= value, GasLimitConflict),
        Parameter::TransactionGasLimit => (value <= latest(Parameter::GasLimit)?, GasLimitConflict),
        _ => return Ok(Ok(value)),
    };
    Ok(if is_consistent { Ok(value) } else { Err(invalid(fault)) })
}

/// Returns whether the empty block period is disabled or at least as long as the block period.
fn periods_are_consistent(empty_ms: u64, period_ms: u64) -> bool {
    empty_ms == 0 || empty_ms >= period_ms
}

/// Sets the value that a parameter has from `from_block` onward.
pub(super) fn set(
    frame: &mut Frame<'_>,
    parameter: Parameter,
    value: u64,
    from_block: u64,
) -> Result<(), PrecompileError> {
    let slot = frame.mapping(PARAMETERS, parameter.key())?;
    timeline::set(frame, slot, from_block, U256::from(value))
}
