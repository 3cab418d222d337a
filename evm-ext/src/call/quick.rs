//! Runs a call with a small gas limit, and keeps the result only if the full limit would give the same one.
//!
//! Gas is the only strict bound on the work of a call, because a single instruction can hash megabytes. A call can
//! notice a lower limit in four ways, and each of them discards the result:
//!
//! - It pays for its gas, which changes the sender's balance.
//! - A frame halts, possibly because it ran out of gas.
//! - It uses the value of `GAS`, other than as the gas argument of a call that follows directly (as in ERC-7562, rule
//!   OP-012). Proxies and Solidity's external calls use only that form.
//! - It creates a contract. Before Homestead, a creation without enough gas for its code still succeeds.
//!
//! Precompiles are never run, because some of them load data or run triggers on another gas meter.
use super::{CallEnvironment, CallRequest, CallResult, CallRunner, fees};
use pervade_chainspec::params::PRECOMPILE_ADDRESSES;
use revm::{
    Inspector,
    bytecode::opcode::{CALL, CALLCODE, DELEGATECALL, GAS, STATICCALL},
    context_interface::{ContextTr, JournalTr},
    interpreter::{
        CallInputs, CallOutcome, CreateInputs, CreateOutcome, Interpreter, interpreter::EthInterpreter,
        interpreter_types::Jumps,
    },
};

/// The gas limit of a [`quick_call`]. It allows fewer than 40 reads of the state, or about a millisecond of computation.
pub const QUICK_CALL_GAS_MAX: u64 = 100_000;

/// Returns the result of [`call`](super::call) if it can be computed with [`QUICK_CALL_GAS_MAX`] gas.
///
/// Returns `None` for any other call, and for any error.
pub fn quick_call(environment: &CallEnvironment<'_>, request: &CallRequest) -> Option<CallResult> {
    let moves_precompile = environment.state_overrides.values().any(|account| account.move_precompile_to.is_some());
    if PRECOMPILE_ADDRESSES.contains(&request.to?) || moves_precompile || !fees::from_request(request).ok()?.is_free() {
        return None;
    }
    let mut runner = CallRunner::without_head_hash(environment, GasDependence::default()).ok()?;
    let gas_limit = request.gas.unwrap_or(u64::MAX).min(environment.gas_max).min(QUICK_CALL_GAS_MAX);
    let transaction = runner.transaction(environment.spec.chain_id(), request, gas_limit).ok()?;
    let result = runner.inspect(transaction).ok()?;
    let evm = runner.evm();
    (!evm.inspector.is_possible).then(|| CallResult::new(result, &evm.ctx.chain))
}

/// An inspector that detects whether the result of a call can depend on its gas limit.
#[derive(Default)]
struct GasDependence {
    is_possible: bool,
    /// Whether the previous instruction was `GAS`.
    follows_gas: bool,
}

impl<CTX: ContextTr> Inspector<CTX, EthInterpreter> for GasDependence {
    fn step(&mut self, interpreter: &mut Interpreter<EthInterpreter>, _: &mut CTX) {
        let opcode = interpreter.bytecode.opcode();
        self.is_possible |= self.follows_gas && !matches!(opcode, CALL | CALLCODE | DELEGATECALL | STATICCALL);
        self.follows_gas = opcode == GAS;
    }

    fn call(&mut self, context: &mut CTX, inputs: &mut CallInputs) -> Option<CallOutcome> {
        let is_precompile = context.journal().precompile_addresses().contains(&inputs.bytecode_address);
        self.is_possible |= is_precompile;
        is_precompile
            .then(|| CallOutcome::new_oog(inputs.gas_limit, inputs.return_memory_offset.clone(), inputs.reservoir))
    }

    fn call_end(&mut self, _: &mut CTX, _: &CallInputs, outcome: &mut CallOutcome) {
        self.is_possible |= !outcome.result.result.is_ok_or_revert();
    }

    fn create(&mut self, _: &mut CTX, _: &mut CreateInputs) -> Option<CreateOutcome> {
        self.is_possible = true;
        None
    }
}
