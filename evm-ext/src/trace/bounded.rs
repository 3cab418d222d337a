//! [`BoundedInspector`]: aborts execution when a trace uses too much memory.
use revm::{
    Inspector,
    context_interface::{ContextTr, context::ContextError},
    interpreter::{
        CallInputs, CallOutcome, CreateInputs, CreateOutcome, FrameInput, Interpreter, interpreter::EthInterpreter,
        interpreter_types::LoopControl,
    },
    primitives::{Address, Log, U256},
};

/// The estimated size of a recorded step in bytes, excluding its stack.
const STEP_BYTES: usize = 256;
/// The estimated size of a recorded call in bytes, excluding its input and output.
const CALL_BYTES: usize = 512;

/// Wraps an inspector and estimates the memory that it records: the inputs and outputs of calls, logs and, optionally,
/// steps with their stacks.
pub(super) struct BoundedInspector<I> {
    pub(super) inner: I,
    records_steps: bool,
    bytes: usize,
    bytes_max: usize,
    before_call: fn(&mut I, &CallInputs),
}

impl<I> BoundedInspector<I> {
    pub(super) fn new(inner: I, records_steps: bool, bytes_max: usize) -> Self {
        Self { inner, records_steps, bytes: 0, bytes_max, before_call: |_, _| {} }
    }

    /// Sets a hook that can configure the inner inspector before each call.
    pub(super) fn before_calls(self, before_call: fn(&mut I, &CallInputs)) -> Self {
        Self { before_call, ..self }
    }

    /// Returns the estimated number of bytes recorded so far.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether the limit was exceeded, which aborts execution.
    pub(super) fn is_exceeded(&self) -> bool {
        self.bytes > self.bytes_max
    }

    fn count<CTX: ContextTr>(&mut self, context: &mut CTX, bytes: usize) {
        self.bytes = self.bytes.saturating_add(bytes);
        if self.is_exceeded() && context.error().is_ok() {
            *context.error() = Err(ContextError::Custom("trace too large".into()));
        }
    }
}

impl<CTX: ContextTr, I: Inspector<CTX, EthInterpreter>> Inspector<CTX, EthInterpreter> for BoundedInspector<I> {
    fn initialize_interp(&mut self, interpreter: &mut Interpreter<EthInterpreter>, context: &mut CTX) {
        self.inner.initialize_interp(interpreter, context);
    }

    fn step(&mut self, interpreter: &mut Interpreter<EthInterpreter>, context: &mut CTX) {
        if self.records_steps {
            let stack = interpreter.stack.len().saturating_mul(size_of::<U256>());
            self.count(context, stack.saturating_add(STEP_BYTES));
        }
        if self.is_exceeded() {
            interpreter.bytecode.action().take();
            interpreter.bytecode.reset_action();
            interpreter.halt_fatal();
            return;
        }
        self.inner.step(interpreter, context);
    }

    fn step_end(&mut self, interpreter: &mut Interpreter<EthInterpreter>, context: &mut CTX) {
        if !self.is_exceeded() {
            self.inner.step_end(interpreter, context);
        }
    }

    fn log(&mut self, context: &mut CTX, log: Log) {
        self.count(context, log.data.data.len().saturating_add(CALL_BYTES));
        self.inner.log(context, log);
    }

    fn call(&mut self, context: &mut CTX, inputs: &mut CallInputs) -> Option<CallOutcome> {
        self.count(context, inputs.input.len().saturating_add(CALL_BYTES));
        (self.before_call)(&mut self.inner, inputs);
        self.inner.call(context, inputs)
    }

    fn call_end(&mut self, context: &mut CTX, inputs: &CallInputs, outcome: &mut CallOutcome) {
        self.count(context, outcome.result.output.len());
        self.inner.call_end(context, inputs, outcome);
    }

    fn create(&mut self, context: &mut CTX, inputs: &mut CreateInputs) -> Option<CreateOutcome> {
        self.count(context, inputs.init_code().len().saturating_add(CALL_BYTES));
        self.inner.create(context, inputs)
    }

    fn create_end(&mut self, context: &mut CTX, inputs: &CreateInputs, outcome: &mut CreateOutcome) {
        self.count(context, outcome.result.output.len());
        self.inner.create_end(context, inputs, outcome);
    }

    fn selfdestruct(&mut self, contract: Address, target: Address, value: U256) {
        Inspector::<CTX, EthInterpreter, FrameInput>::selfdestruct(&mut self.inner, contract, target, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use revm::{
        Context, InspectEvm, MainBuilder, MainContext,
        context::{TxEnv, result::ExecutionResult},
        inspector::NoOpInspector,
        primitives::TxKind,
    };

    /// Runs a transaction, and returns the number of bytes counted and whether it succeeded.
    fn count(kind: TxKind, data: Vec<u8>, bytes_max: usize) -> (usize, bool) {
        let mut evm =
            Context::mainnet().build_mainnet_with_inspector(BoundedInspector::new(NoOpInspector, false, bytes_max));
        let transaction = TxEnv { kind, data: data.into(), gas_limit: 1_000_000, ..TxEnv::default() };
        let result = evm.inspect_one_tx(transaction);
        (evm.inspector.bytes(), matches!(result, Ok(ExecutionResult::Success { .. })))
    }

    #[test]
    fn counts_call_output() {
        // The identity precompile returns its input.
        let echo = TxKind::Call(Address::with_last_byte(4));
        let bytes = CALL_BYTES + 100 + 100;
        assert_eq!(count(echo, vec![1; 100], bytes), (bytes, true));
        assert_eq!(count(echo, vec![1; 100], bytes - 1), (bytes, false));
        // PUSH2 1000 PUSH0 RETURN deploys 1,000 zero bytes.
        let code = vec![0x61, 0x03, 0xe8, 0x5f, 0xf3];
        assert_eq!(count(TxKind::Create, code, usize::MAX), (CALL_BYTES + 5 + 1_000, true));
    }
}
