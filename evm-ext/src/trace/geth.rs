//! The geth-style tracers, including Pervade's precompile tracer.
use super::{
    PRECOMPILE_TRACER, TraceEnvironment, TraceError,
    bounded::BoundedInspector,
    decode::PrecompileAbi,
    precompiles::{CALL_BYTES_MAX, PrecompileCalls},
    replay::{ReplayTransaction, TracedRun, replay},
};
use alloy_primitives::B256;
use alloy_rpc_types_trace::geth::{
    CallFrame, DefaultFrame, GethDebugBuiltInTracerType as BuiltIn, GethDebugTracerType as TracerType,
    GethDebugTracingOptions, GethDefaultTracingOptions, GethTrace, StructLog,
    mux::{MuxConfig, MuxFrame},
};
use pervade_chainspec::params::SYSTEM_ACCOUNT;
use pervade_storage::RecoveredBlock;
use revm::{
    context::result::{ExecutionResult, HaltReason},
    interpreter::CallInputs,
};
use revm_inspectors::tracing::{
    DebugInspector, DebugInspectorError, GethTraceBuilder, TraceLimitBehavior, TraceLimits, TracingInspector,
    TransactionContext,
};
use std::ops::Range;

/// The maximum memory for the traces of one request, enough for about 400,000 steps with ten stack items each.
pub const TRACE_BYTES_MAX: usize = 256 << 20;

/// The tracer that a request selects.
pub(super) enum Tracer {
    /// One of geth's built-in tracers.
    Geth(GethDebugTracingOptions),
    /// Several of geth's tracers. The transaction is executed once for each of them.
    Mux(Vec<(TracerType, GethDebugTracingOptions)>),
    Precompiles,
}

impl Tracer {
    /// Validates the options of a `debug_trace*` request and selects the tracer.
    pub(super) fn new(options: GethDebugTracingOptions) -> Result<Self, TraceError> {
        match &options.tracer {
            Some(TracerType::JsTracer(name)) if name == PRECOMPILE_TRACER => Ok(Self::Precompiles),
            Some(TracerType::JsTracer(name)) if !name.is_empty() => {
                let known = "callTracer, flatCallTracer, prestateTracer, 4byteTracer, muxTracer, noopTracer";
                let name: String = name.chars().take(40).collect();
                Err(TraceError::Tracer(format!(
                    "unknown tracer {name:?}; the supported tracers are {known}, erc7562Tracer and \
                     {PRECOMPILE_TRACER}"
                )))
            }
            Some(TracerType::BuiltInTracer(BuiltIn::MuxTracer)) => {
                let config: MuxConfig = options.tracer_config.into_mux_config().map_err(invalid)?;
                let tracers = config.0.into_iter().map(|(tracer, config)| {
                    let options = GethDebugTracingOptions {
                        tracer: Some(tracer.clone()),
                        tracer_config: config.unwrap_or_default(),
                        ..GethDebugTracingOptions::default()
                    };
                    // Reject invalid options before executing anything.
                    DebugInspector::new(options.clone()).map_err(invalid)?;
                    Ok((tracer, options))
                });
                Ok(Self::Mux(tracers.collect::<Result<_, TraceError>>()?))
            }
            _ => {
                DebugInspector::new(options.clone()).map_err(invalid)?;
                Ok(Self::Geth(options))
            }
        }
    }
}

fn invalid(error: impl std::fmt::Display) -> TraceError {
    TraceError::Tracer(error.to_string())
}

/// Traces the `wanted` transactions of a block like geth's `debug_traceTransaction`, and passes each trace to `each`.
///
/// # Errors
/// Returns an error if the tracer is unknown, a time or size limit is exceeded, the state cannot be read, or `each`
/// fails.
pub fn trace_transactions(
    environment: &TraceEnvironment<'_>,
    block: &RecoveredBlock,
    wanted: Range<usize>,
    options: GethDebugTracingOptions,
    mut each: impl FnMut(usize, GethTrace) -> Result<(), TraceError>,
) -> Result<(), TraceError> {
    let tracer = Tracer::new(options)?;
    if let Tracer::Precompiles = tracer {
        let idle = || BoundedInspector::new(PrecompileCalls::default(), false, CALL_BYTES_MAX);
        return replay(environment, block, wanted, idle(), |replayed| {
            let index = replayed.index;
            let calls = replayed.run(idle(), BoundedInspector::is_exceeded)?.inspector.inner.take();
            each(index, GethTrace::JS(calls))
        });
    }
    let idle = BoundedInspector::new(DebugInspector::Noop(Default::default()), false, TRACE_BYTES_MAX);
    let mut bytes_left = TRACE_BYTES_MAX;
    replay(environment, block, wanted, idle, |replayed| {
        let transaction_context = TransactionContext::default()
            .with_block_hash(block.hash)
            .with_tx_index(replayed.index)
            .with_tx_hash(hash(block, replayed.index));
        let trace = match &tracer {
            Tracer::Geth(options) => trace(replayed, options, transaction_context, &mut bytes_left)?,
            Tracer::Mux(tracers) => {
                let traces = tracers.iter().map(|(tracer, options)| {
                    Ok((tracer.clone(), trace(replayed, options, transaction_context, &mut bytes_left)?))
                });
                MuxFrame(traces.collect::<Result<_, TraceError>>()?).into()
            }
            Tracer::Precompiles => GethTrace::default(),
        };
        each(replayed.index, trace)
    })
}

fn hash(block: &RecoveredBlock, index: usize) -> B256 {
    block.block.body.transactions.get(index).map(|transaction| *transaction.tx_hash()).unwrap_or_default()
}

fn trace(
    replayed: &mut ReplayTransaction<'_, '_, BoundedInspector<DebugInspector>>,
    options: &GethDebugTracingOptions,
    transaction_context: TransactionContext,
    bytes_left: &mut usize,
) -> Result<GethTrace, TraceError> {
    let run = replayed.run(inspector(options, *bytes_left)?, is_exceeded)?;
    *bytes_left = bytes_left.saturating_sub(run.inspector.bytes());
    result(run, Some(transaction_context))
}

/// Creates a size-limited inspector for the tracer in `options`.
pub(super) fn inspector(
    options: &GethDebugTracingOptions,
    bytes_max: usize,
) -> Result<BoundedInspector<DebugInspector>, TraceError> {
    let limits = TraceLimits::default().set_max_recorded_bytes(Some(bytes_max)).set_behavior(TraceLimitBehavior::Halt);
    let inner = match DebugInspector::new(options.clone()).map_err(invalid)? {
        DebugInspector::CallTracer(inner, config) => DebugInspector::CallTracer(inner.with_limits(limits), config),
        DebugInspector::PreStateTracer(inner, config) => {
            DebugInspector::PreStateTracer(inner.with_limits(limits), config)
        }
        DebugInspector::FlatCallTracer(inner) => DebugInspector::FlatCallTracer(inner.with_limits(limits)),
        DebugInspector::Erc7562Tracer(inner, config) => {
            DebugInspector::Erc7562Tracer(inner.with_limits(limits), config)
        }
        DebugInspector::Default(inner, config) => DebugInspector::Default(inner.with_limits(limits), config),
        other => other,
    };
    let records_steps = matches!(inner, DebugInspector::Default(..) | DebugInspector::Erc7562Tracer(..));
    let excludes = tracing(&inner).is_some_and(|inner| inner.config().exclude_precompile_calls);
    let bounded = BoundedInspector::new(inner, records_steps, bytes_max);
    Ok(if excludes { bounded.before_calls(exclude_ethereum_precompiles) } else { bounded })
}

/// Makes the flat call tracer omit calls to Ethereum's precompiles, but keep those to Pervade's.
fn exclude_ethereum_precompiles(inspector: &mut DebugInspector, inputs: &CallInputs) {
    if let DebugInspector::FlatCallTracer(inner) = inspector {
        inner.config_mut().exclude_precompile_calls = PrecompileAbi::at(&inputs.bytecode_address).is_none();
    }
}

/// Returns whether execution was aborted because the trace grew too large.
pub(super) fn is_exceeded(inspector: &BoundedInspector<DebugInspector>) -> bool {
    inspector.is_exceeded() || tracing(&inspector.inner).is_some_and(TracingInspector::limit_exceeded)
}

fn tracing(inspector: &DebugInspector) -> Option<&TracingInspector> {
    match inspector {
        DebugInspector::CallTracer(inner, _)
        | DebugInspector::PreStateTracer(inner, _)
        | DebugInspector::FlatCallTracer(inner)
        | DebugInspector::Erc7562Tracer(inner, _)
        | DebugInspector::Default(inner, _) => Some(inner),
        _ => None,
    }
}

/// Builds the trace from a completed run.
pub(super) fn result(
    run: TracedRun<'_, '_, BoundedInspector<DebugInspector>>,
    transaction_context: Option<TransactionContext>,
) -> Result<GethTrace, TraceError> {
    let TracedRun { inspector, transaction, block, outcome, mut before } = run;
    if let DebugInspector::Default(inner, options) = &inspector.inner
        && transaction.caller == SYSTEM_ACCOUNT
    {
        return Ok(steps_of_callback(inner, *options, &outcome.result).into());
    }
    let trace = inspector.inner.get_result(transaction_context, transaction, block, outcome, &mut before);
    match trace {
        Ok(mut trace) => {
            match &mut trace {
                GethTrace::CallTracer(frame) => add_revert_reasons(frame),
                GethTrace::Default(frame) => frame.struct_logs.iter_mut().for_each(omit_empty_fields),
                _ => {}
            }
            Ok(trace)
        }
        Err(DebugInspectorError::Database(error)) => Err(error.into()),
        Err(error) => Err(invalid(error)),
    }
}

/// Returns the steps of a system transaction, which are those of the contract that the precompile calls. The trace
/// builder starts at the outermost call and follows its instructions. A precompile has none, so the contract's call is
/// moved to the root.
fn steps_of_callback(
    inspector: &TracingInspector,
    options: GethDefaultTracingOptions,
    result: &ExecutionResult<HaltReason>,
) -> DefaultFrame {
    let mut nodes = inspector.traces().nodes().to_vec();
    if nodes.len() > 1 {
        nodes.swap(0, 1);
    }
    let output = result.output().cloned().unwrap_or_default();
    let mut frame = GethTraceBuilder::new(nodes).geth_traces(result.tx_gas_used(), output, options);
    frame.failed = !result.is_success();
    frame.struct_logs.iter_mut().for_each(omit_empty_fields);
    frame
}

/// Omits the empty fields of a step, as geth does.
fn omit_empty_fields(step: &mut StructLog) {
    step.refund_counter = step.refund_counter.filter(|refund| *refund > 0);
    step.memory = step.memory.take().filter(|memory| !memory.is_empty());
    step.return_data = step.return_data.take().filter(|data| !data.is_empty());
    step.storage = step.storage.take().filter(|storage| !storage.is_empty());
}

/// Adds a revert reason to reverted precompile calls. geth decodes only Solidity's built-in errors.
fn add_revert_reasons(frame: &mut CallFrame) {
    if frame.error.is_some() && frame.revert_reason.is_none() && frame.to.as_ref().and_then(PrecompileAbi::at).is_some()
    {
        frame.revert_reason = frame.output.as_ref().and_then(|output| pervade_contracts::explain_revert(output));
    }
    frame.calls.iter_mut().for_each(add_revert_reasons);
}
