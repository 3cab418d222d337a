//! `eth_estimateGas`: a binary search for the lowest gas limit at which a call succeeds.
use super::{
    CallEnvironment, CallRequest, halt_message,
    runner::{CallRunner, RunError},
};
use crate::{ExecutionError, governance::transaction_gas_limit};
use alloy_primitives::U256;
use revm::{
    context::{TxEnv, result::ExecutionResult},
    context_interface::result::HaltReason,
    primitives::hardfork::SpecId,
};

/// The gas cost of a plain transfer.
const TRANSFER_GAS: u64 = 21_000;
/// The free gas that the recipient of a value transfer receives (Yellow Paper, G_callstipend).
const CALL_STIPEND: u64 = 2_300;
/// The distance between the bounds at which the search stops, in thousandths of the upper bound.
const TOLERANCE_PER_MILLE: u64 = 15;

/// See [`super::estimate_gas`].
pub(super) fn estimate(environment: &CallEnvironment<'_>, request: &CallRequest) -> Result<u64, ExecutionError> {
    let mut runner = CallRunner::new(environment, ())?;
    let requested = request.gas.filter(|gas| *gas >= TRANSFER_GAS).unwrap_or(environment.header.gas_limit);
    let mut highest = requested.min(environment.gas_max);
    if runner.evm().ctx.cfg.spec.is_enabled_in(SpecId::OSAKA) {
        let CallEnvironment { spec, view, header, .. } = *environment;
        highest = highest.min(transaction_gas_limit(spec, view, header.number.saturating_add(1))?);
    }
    let base_fee = runner.evm().ctx.block.basefee;
    let transaction = runner.transaction(environment.spec.chain_id(), request, highest)?;
    // A call without a gas price is not charged, but it must still see the real base fee. For example, a request to a
    // thing reserves funds based on the base fee and would do less work if it were zero.
    runner.set_base_fee(base_fee);
    // The transaction will be included in a later block, in which storing the time changes a slot.
    if environment.block_overrides.time.is_none() {
        runner.advance_time();
    }
    highest = highest.min(affordable_gas(&mut runner, &transaction)?);
    let run = |runner: &mut CallRunner<'_>, gas_limit: u64| match runner.run(TxEnv { gas_limit, ..transaction.clone() })
    {
        Ok(result) => Ok(Some(result)),
        Err(RunError::TooLittleGas(_)) => Ok(None),
        Err(RunError::Other(error)) => Err(error),
    };
    let succeeds = |runner: &mut CallRunner<'_>, gas_limit: u64| {
        run(runner, gas_limit).map(|result| result.is_some_and(|result| result.is_success()))
    };

    // A transfer to an account without code needs no search.
    if let Some(to) = request.to
        && request.input.is_empty()
        && highest >= TRANSFER_GAS
        && !runner.account(to)?.has_code
        && succeeds(&mut runner, TRANSFER_GAS)?
    {
        return Ok(TRANSFER_GAS);
    }

    let (used, spent) = match run(&mut runner, highest)? {
        Some(ExecutionResult::Success { gas, .. }) => (gas.tx_gas_used(), gas.total_gas_spent().max(gas.tx_gas_used())),
        Some(ExecutionResult::Revert { output, .. }) => {
            let diagnostic = runner.evm().ctx.chain.diagnostic(&output);
            return Err(ExecutionError::Reverted { output, diagnostic });
        }
        Some(ExecutionResult::Halt { reason, .. }) if !matches!(reason, HaltReason::OutOfGas(_)) => {
            return Err(ExecutionError::Halted { message: halt_message(&reason) });
        }
        _ => return Err(ExecutionError::GasAllowance { allowance: highest }),
    };

    // Data that is indexed by time, such as a request to a thing, needs more new slots in some seconds than in others.
    // The search allows for the worst second. If no limit does, the result is `highest`, which suffices at present.
    runner.evm_mut().ctx.chain.charges_headroom = true;
    let mut lowest = used.saturating_sub(1);
    // Calls withhold 1/64 of the gas (EIP-150), so the result is probably slightly above the gas spent.
    let likely = spent.saturating_add(CALL_STIPEND).saturating_mul(64) / 63;
    if likely < highest {
        if succeeds(&mut runner, likely)? { highest = likely } else { lowest = likely }
    }
    while lowest.saturating_add(1) < highest {
        let width = highest.saturating_sub(lowest);
        if width.saturating_mul(1000) < highest.saturating_mul(TOLERANCE_PER_MILLE) {
            break;
        }
        // Most calls need little more gas than they use, so try at most twice the lower bound.
        let middle = lowest.midpoint(highest).min(lowest.saturating_mul(2));
        if succeeds(&mut runner, middle)? { highest = middle } else { lowest = middle }
    }
    Ok(highest)
}

/// Returns the amount of gas that the sender's balance can pay for at the transaction's gas price.
fn affordable_gas(runner: &mut CallRunner<'_>, transaction: &TxEnv) -> Result<u64, ExecutionError> {
    if transaction.gas_price == 0 {
        return Ok(u64::MAX);
    }
    let balance = runner.account(transaction.caller)?.balance;
    if transaction.value > U256::ZERO && transaction.value >= balance {
        return Err(ExecutionError::InvalidTransaction("insufficient funds for transfer".into()));
    }
    let left = balance.saturating_sub(transaction.value);
    Ok(left.checked_div(U256::from(transaction.gas_price)).map_or(u64::MAX, |gas| gas.saturating_to()))
}
