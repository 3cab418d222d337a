//! `debug_traceCall`: runs a call with a tracer.
use super::{
    TRACE_BYTES_MAX, TraceError,
    bounded::BoundedInspector,
    geth::{Tracer, inspector, is_exceeded, result},
    precompiles::{CALL_BYTES_MAX, PrecompileCalls},
    replay::{StateBefore, TracedRun},
};
use crate::{
    CallEnvironment, CallRequest, ExecutionError,
    call::{CallRunner, RequestLimits},
    context::PervadeContext,
    evm::PervadeEvm,
};
use alloy_rpc_types_trace::geth::{GethDebugTracingOptions, GethTrace, mux::MuxFrame};
use pervade_storage::StateView;
use revm::{
    Context, Inspector,
    context::{Evm, result::ResultAndState},
    interpreter::interpreter::EthInterpreter,
};
use std::cell::RefCell;

/// Traces a call like geth's `debug_traceCall`. A call that reverts or halts still produces a trace.
///
/// # Errors
/// Returns the errors of [`crate::call`]. Also returns an error if the tracer is unknown or the trace is too large.
pub fn trace_call(
    environment: &CallEnvironment<'_>,
    request: &CallRequest,
    options: GethDebugTracingOptions,
) -> Result<GethTrace, TraceError> {
    let mut bytes_left = TRACE_BYTES_MAX;
    let limits = RequestLimits::start(environment.time_max, environment.gas_max);
    match Tracer::new(options)? {
        Tracer::Geth(options) => trace(environment, request, &options, &limits, &mut bytes_left),
        Tracer::Mux(tracers) => {
            let traces = tracers.into_iter().map(|(tracer, options)| {
                let trace = trace(environment, request, &options, &limits, &mut bytes_left)?;
                Ok((tracer, trace))
            });
            Ok(MuxFrame(traces.collect::<Result<_, TraceError>>()?).into())
        }
        Tracer::Precompiles => {
            let inspector = BoundedInspector::new(PrecompileCalls::default(), false, CALL_BYTES_MAX);
            let mut runner = CallRunner::new(environment, inspector)?;
            run_call(&mut runner, environment, request, environment.gas_max, BoundedInspector::is_exceeded)?;
            Ok(GethTrace::JS(runner.inspector_mut().inner.take()))
        }
    }
}

fn trace(
    environment: &CallEnvironment<'_>,
    request: &CallRequest,
    options: &GethDebugTracingOptions,
    limits: &RequestLimits,
    bytes_left: &mut usize,
) -> Result<GethTrace, TraceError> {
    let mut runner = CallRunner::new(environment, inspector(options, *bytes_left)?)?;
    // Each tracer runs the call again, within one deadline.
    limits.start_over();
    runner.evm_mut().ctx.journaled_state.database.limits = limits.clone();
    let outcome = run_call(&mut runner, environment, request, environment.gas_max, is_exceeded)?;
    let Evm { ctx, inspector, .. }: &mut PervadeEvm<_, _> = runner.evm_mut();
    *bytes_left = bytes_left.saturating_sub(inspector.bytes());
    let Context { block, tx: transaction, journaled_state, .. } = ctx;
    let before = StateBefore(RefCell::new(&mut journaled_state.database));
    result(TracedRun { inspector, transaction, block, outcome: &outcome, before }, None)
}

/// Runs a request with the runner's inspector and at most `gas_max` gas.
pub(super) fn run_call<'a, I>(
    runner: &mut CallRunner<'a, I>,
    environment: &CallEnvironment<'a>,
    request: &CallRequest,
    gas_max: u64,
    is_exceeded: impl Fn(&I) -> bool,
) -> Result<ResultAndState, TraceError>
where
    I: Inspector<PervadeContext<&'a StateView>, EthInterpreter>,
{
    let gas_limit = request.gas.unwrap_or(gas_max).min(gas_max);
    let transaction = runner.transaction(environment.spec.chain_id(), request, gas_limit)?;
    match runner.inspect_with_state(transaction) {
        Ok(outcome) => Ok(outcome),
        Err(_) if is_exceeded(runner.inspector_mut()) => Err(TraceError::Size { limit: TRACE_BYTES_MAX }),
        Err(error) => Err(ExecutionError::from(error).into()),
    }
}
