//! Read-only calls for `eth_call`, `eth_estimateGas` and `eth_createAccessList`.
//!
//! A call runs on a temporary state on top of a [`StateView`], in the environment of one block, with overrides, a gas
//! cap and a deadline. It follows the rules for transactions, except those on the nonce, the sender's code (EIP-3607)
//! and the block gas limit.
mod access_list;
mod estimate;
mod fees;
mod handler;
mod limits;
mod overrides;
mod quick;
mod request;
mod result;
mod runner;

pub(crate) use handler::{CallHandler, halt_on_nonce_overflow};
pub(crate) use limits::{Exceeded, RequestLimits, STEP_GAS};
pub(crate) use overrides::apply_overrides;
pub use quick::{QUICK_CALL_GAS_MAX, quick_call};
pub use request::{AccountOverride, BlockOverrides, CallRequest, StateOverrides};
pub(crate) use result::invalid_message;
pub use result::{AccessListResult, CallOutcome, CallResult, halt_message, revert_reason};

use crate::ExecutionError;
use alloy_consensus::Header;
use pervade_chainspec::ChainSpec;
use pervade_storage::StateView;
pub(crate) use runner::CallRunner;
use std::time::Duration;

/// The state, block and limits with which a call runs.
#[derive(Clone)]
pub struct CallEnvironment<'a> {
    /// The chain specification.
    pub spec: &'a ChainSpec,
    /// The state that the call starts from.
    pub view: &'a StateView,
    /// The header of the block in which the call runs.
    pub header: &'a Header,
    /// The overrides to apply to `header`.
    pub block_overrides: BlockOverrides,
    /// The overrides to apply to `view`.
    pub state_overrides: StateOverrides,
    /// The maximum gas limit of a call, which is also the default.
    pub gas_max: u64,
    /// The time after which the call is aborted.
    pub time_max: Duration,
}

/// Runs a call (`eth_call`). A revert or halt is returned as a result, not as an error.
///
/// # Errors
/// Returns [`ExecutionError::InvalidTransaction`] with geth's message if the call is invalid, for example because of
/// insufficient funds. Also returns an error if the call times out or the state cannot be read.
pub fn call(environment: &CallEnvironment<'_>, request: &CallRequest) -> Result<CallResult, ExecutionError> {
    let mut runner = CallRunner::new(environment, ())?;
    let gas_limit = request.gas.unwrap_or(environment.gas_max).min(environment.gas_max);
    let transaction = runner.transaction(environment.spec.chain_id(), request, gas_limit)?;
    let result = runner.run(transaction)?;
    Ok(CallResult::new(result, &runner.evm().ctx.chain))
}

/// Returns the lowest gas limit at which the call succeeds, to within 1.5% (`eth_estimateGas`). Timers, deadlines and
/// data with the block's time are priced at their worst case, so that the limit also suffices in a later second.
///
/// # Errors
/// Returns the errors of [`call`]. If the call fails at every gas limit, returns [`ExecutionError::Reverted`],
/// [`ExecutionError::Halted`] or [`ExecutionError::GasAllowance`].
pub fn estimate_gas(environment: &CallEnvironment<'_>, request: &CallRequest) -> Result<u64, ExecutionError> {
    estimate::estimate(environment, request)
}

/// Returns an access list with all accounts and slots that the call touches (`eth_createAccessList`).
///
/// # Errors
/// Returns the errors of [`call`]. A revert or halt is reported in [`AccessListResult::error`] instead.
pub fn create_access_list(
    environment: &CallEnvironment<'_>,
    request: &CallRequest,
) -> Result<AccessListResult, ExecutionError> {
    access_list::create(environment, request)
}
