//! `debug_traceCall`: a call under a tracer.
use super::{
    TRACE_BYTES_MAX, TraceError,
    bounded::Bounded,
    geth::{Tracer, inspector, is_exceeded, result},
    precompiles::{CALL_BYTES_MAX, PrecompileCalls},
    replay::{Ran, StateBefore},
};
use crate::{CallEnvironment, CallRequest, ExecutionError, call::Machine, context::PervadeContext, evm::PervadeEvm};
use alloy_rpc_types_trace::geth::{GethDebugTracingOptions, GethTrace, mux::MuxFrame};
use pervade_storage::StateView;
use revm::{
    Context, Inspector,
    context::{Evm, result::ResultAndState},
    interpreter::interpreter::EthInterpreter,
};
use std::cell::RefCell;

/// Traces a call as geth's `debug_traceCall` does. A call that reverts or halts has a trace like any other.
///
/// # Errors
/// As [`crate::call`], and a tracer that does not exist or notes too much.
pub fn trace_call(
    environment: &CallEnvironment<'_>,
    request: &CallRequest,
    options: GethDebugTracingOptions,
) -> Result<GethTrace, TraceError> {
    let mut bytes_left = TRACE_BYTES_MAX;
    match Tracer::new(options)? {
        Tracer::Geth(options) => trace(environment, request, &options, &mut bytes_left),
        Tracer::Mux(tracers) => {
            let traces = tracers.into_iter().map(|(tracer, options)| {
                let trace = trace(environment, request, &options, &mut bytes_left)?;
                Ok((tracer, trace))
            });
            Ok(MuxFrame(traces.collect::<Result<_, TraceError>>()?).into())
        }
        Tracer::Precompiles => {
            let inspector = Bounded::new(PrecompileCalls::default(), false, CALL_BYTES_MAX);
            let mut machine = Machine::new(environment, inspector)?;
            run_call(&mut machine, environment, request, environment.gas_max, Bounded::is_exceeded)?;
            Ok(GethTrace::JS(machine.inspector_mut().inner.take()))
        }
    }
}

fn trace(
    environment: &CallEnvironment<'_>,
    request: &CallRequest,
    options: &GethDebugTracingOptions,
    bytes_left: &mut usize,
) -> Result<GethTrace, TraceError> {
    let mut machine = Machine::new(environment, inspector(options, *bytes_left)?)?;
    let outcome = run_call(&mut machine, environment, request, environment.gas_max, is_exceeded)?;
    let Evm { ctx, inspector, .. }: &mut PervadeEvm<_, _> = machine.evm_mut();
    *bytes_left = bytes_left.saturating_sub(inspector.bytes());
    let Context { block, tx: transaction, journaled_state, .. } = ctx;
    let before = StateBefore(RefCell::new(&mut journaled_state.database));
    result(Ran { inspector, transaction, block, outcome: &outcome, before }, None)
}

/// Runs a request under the machine's inspector, with `gas_max` gas at most.
pub(super) fn run_call<'a, I>(
    machine: &mut Machine<'a, I>,
    environment: &CallEnvironment<'a>,
    request: &CallRequest,
    gas_max: u64,
    is_exceeded: impl Fn(&I) -> bool,
) -> Result<ResultAndState, TraceError>
where
    I: Inspector<PervadeContext<&'a StateView>, EthInterpreter>,
{
    let gas_limit = request.gas.unwrap_or(gas_max).min(gas_max);
    let transaction = machine.transaction(environment.spec.chain_id(), request, gas_limit)?;
    match machine.inspect_with_state(transaction) {
        Ok(outcome) => Ok(outcome),
        Err(_) if is_exceeded(machine.inspector_mut()) => Err(TraceError::Size { limit: TRACE_BYTES_MAX }),
        Err(error) => Err(ExecutionError::from(error).into()),
    }
}
