//! An EVM interpreter without a chain.
mod loops;

use crate::{Bill, Input, PARTS_MAX, call::abi};
use alloy_primitives::{B256, Bytes, hex, keccak256};
use alloy_sol_types::{Panic, Revert, SolCall, SolError};
use loops::Loops;
use pervade_contracts::agreements::PERIODS_MAX;
use pervade_rules::{ProtocolVersion, Rules};
use revm::{
    bytecode::{Bytecode, OpCode, opcode as op},
    context_interface::{Host, host::DummyHost},
    interpreter::{
        CallInput, GasTable, InputsImpl, Instruction, InstructionResult, InstructionTable, Interpreter,
        InterpreterAction, SharedMemory, instruction_table,
        instructions::gas_table_spec,
        interpreter::{EthInterpreter, ExtBytecode},
        interpreter_types::{Jumps, LoopControl},
    },
    primitives::hardfork::SpecId,
};
use std::{
    cell::RefCell,
    fmt,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// The most characters of a revert reason that a [`Failure`] keeps.
const REASON_CHARS_MAX: usize = 300;

/// The Ethereum fork that each version gives the sandbox, oldest first. A version without an entry keeps that of its
/// predecessor. The chain's own fork does not matter.
static FORKS: [(ProtocolVersion, Fork); 1] = [(ProtocolVersion::V3, Fork::new(SpecId::CANCUN))];

/// The prices of an Ethereum fork.
struct Fork {
    spec: SpecId,
    gas: GasTable,
}

impl Fork {
    const fn new(spec: SpecId) -> Self {
        Self { spec, gas: gas_table_spec(spec) }
    }

    fn of(rules: &Rules) -> &'static Self {
        let (_, fork) = FORKS.iter().rfind(|(since, _)| *since <= rules.version).unwrap_or(&FORKS[0]);
        fork
    }
}

static INSTRUCTIONS: InstructionTable<EthInterpreter, DummyHost> = {
    let mut table = instruction_table::<EthInterpreter, DummyHost>();
    let mut opcode = 0;
    while opcode < table.len() {
        if !is_pure(opcode as u8) {
            table[opcode] = Instruction::unknown();
        }
        opcode = opcode.saturating_add(1);
    }
    table
};

/// Returns whether the result of an instruction depends only on the code and the calldata. `CALLVALUE`, which Solidity
/// checks in every function, is zero.
const fn is_pure(opcode: u8) -> bool {
    matches!(
        opcode,
        op::STOP..=op::SAR
            | op::KECCAK256
            | op::CALLVALUE..=op::CODECOPY
            | op::RETURNDATASIZE
            | op::RETURNDATACOPY
            | op::POP..=op::MSTORE8
            | op::JUMP..=op::MSIZE
            | op::JUMPDEST
            | op::MCOPY..=op::SWAP16
            | op::RETURN
            | op::REVERT
            | op::INVALID
    )
}

/// The reason why terms yield no bill.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The code has reverted. The reason is short, and has no control characters.
    #[error("the terms revert: {0}")]
    Reverted(String),
    /// The code has used up this much gas.
    #[error("the terms need more than {0} gas; look for an endless loop, or for memory that a loop allocates")]
    OutOfGas(u64),
    /// The code has reached an instruction with this name.
    #[error(
        "the terms use the instruction {0}; they must be pure, compiled for Cancun, and call no contract, precompile \
         or console.log"
    )]
    Forbidden(&'static str),
    /// The code is not a valid program.
    #[error("the terms stop with the EVM error {0}")]
    Halted(String),
    /// The input or the result exceeds a limit.
    #[error("the call has {found} {what}, but the limit is {limit}")]
    TooLarge {
        /// What is counted.
        what: &'static str,
        /// The actual number.
        found: usize,
        /// The greatest allowed number.
        limit: usize,
    },
    /// The result is not a consistent bill.
    #[error("the terms return an invalid bill: {0}")]
    InvalidBill(&'static str),
}

pub(crate) const fn within(what: &'static str, found: usize, limit: usize) -> Result<(), Failure> {
    if found > limit { Err(Failure::TooLarge { what, found, limit }) } else { Ok(()) }
}

/// The runtime code of terms, ready to run under the rules of one protocol version. It is cheap to clone.
#[derive(Clone)]
pub struct Terms {
    code: Bytecode,
    hash: B256,
    rules: &'static Rules,
    interrupt: Option<Arc<Interrupt>>,
}

/// A caller's way to stop work whose result it no longer waits for.
struct Interrupt {
    is_due: Box<dyn Fn() -> bool + Send + Sync>,
    has_happened: AtomicBool,
}

impl fmt::Debug for Terms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Terms").field("hash", &self.hash).field("version", &self.rules.version).finish_non_exhaustive()
    }
}

impl Terms {
    /// Analyzes runtime code. For an agreement, `rules` are those of the block of its first offer.
    pub fn new(code: Bytes, rules: &'static Rules) -> Self {
        Self { hash: keccak256(&code), code: Bytecode::new_legacy(code), rules, interrupt: None }
    }

    /// Runs a pure constructor, and returns the terms that it would deploy.
    ///
    /// # Errors
    /// Returns the reason why the constructor does not return.
    pub fn from_creation_code(code: Bytes, rules: &'static Rules) -> Result<Self, Failure> {
        let deployed = Self::new(code, rules).call(Bytes::new())?;
        Ok(Self::new(deployed, rules))
    }

    /// Returns the same code under other rules, without analyzing it again.
    #[must_use]
    pub fn under(&self, rules: &'static Rules) -> Self {
        Self { rules, ..self.clone() }
    }

    /// Runs `work` with terms that call `is_over` once per `gas_base`, and stop if it holds. Returns `None` if they have
    /// stopped, so that no bill ever depends on the caller's clock.
    pub fn until<T>(
        &self,
        is_over: impl Fn() -> bool + Send + Sync + 'static,
        work: impl FnOnce(&Self) -> T,
    ) -> Option<T> {
        let interrupt = Arc::new(Interrupt { is_due: Box::new(is_over), has_happened: false.into() });
        let result = work(&Self { interrupt: Some(interrupt.clone()), ..self.clone() });
        (!interrupt.has_happened.load(Ordering::Relaxed)).then_some(result)
    }

    /// Returns whether the work must stop. [`Self::until`] then drops its result.
    pub(crate) fn is_interrupted(&self) -> bool {
        let Some(interrupt) = self.interrupt.as_ref().filter(|it| (it.is_due)()) else { return false };
        interrupt.has_happened.store(true, Ordering::Relaxed);
        true
    }

    /// Returns the rules under which the code runs.
    pub const fn rules(&self) -> &'static Rules {
        self.rules
    }

    /// Returns the runtime code.
    pub fn code(&self) -> Bytes {
        self.code.original_bytes()
    }

    /// Returns the Keccak-256 hash of the runtime code, which an offer names.
    pub const fn code_hash(&self) -> B256 {
        self.hash
    }

    /// Returns the bill as the terms state it, without the limits of an offer. If the parameters change within the
    /// period, the terms run once for each part, which takes its carry from the previous one.
    ///
    /// # Errors
    /// Returns the reason why there is no consistent bill.
    pub fn evaluate(&self, input: &Input) -> Result<Bill, Failure> {
        // The limits run the terms again for each of these, and evidence can come from anyone.
        within("deferred periods", input.carry.periods.len(), PERIODS_MAX)?;
        if input.changes.is_empty() {
            return self.evaluate_part(input);
        }
        within("parts of its period", input.changes.len().saturating_add(1), PARTS_MAX)?;

        let mut bill = Bill::default();
        let mut carry = input.carry.clone();
        let mut readings = 0_usize;
        for index in 0..=input.changes.len() {
            let part = input.part(index, carry, self.rules);
            // Terms that defer everything get each reading again in every part, and would get its gas again too.
            readings = readings.saturating_add(part.readings());
            within("readings in all parts", readings, self.rules.terms.readings_max.saturating_mul(2))?;
            bill = bill.followed_by(self.evaluate_part(&part)?, part.period.start, part.period.end)?;
            if bill.completed_at.is_some() {
                break;
            }
            carry = bill.next();
        }
        Ok(bill)
    }

    fn evaluate_part(&self, input: &Input) -> Result<Bill, Failure> {
        let limits = &self.rules.terms;
        within("sources", input.series.len(), limits.sources_max)?;
        within("readings", input.readings(), limits.readings_max)?;
        within("bytes of parameters", input.parameters.len(), limits.parameters_bytes_max)?;
        let bill = Bill::decode(&self.call_with_readings(input.calldata(), input.readings())?)?;
        bill.check(input, self.rules)?;
        Ok(bill)
    }

    /// Returns whether a bill can be complete before its period ends. It can, unless the terms declare otherwise.
    pub fn can_complete(&self) -> bool {
        let answer = self.call(abi::canCompleteCall {}.abi_encode().into());
        !answer.is_ok_and(|bytes| bytes[..] == [0; 32])
    }

    /// Calls a function that takes no readings, such as `check`, and returns its result.
    ///
    /// # Errors
    /// Returns the reason why the code does not return.
    pub fn call(&self, calldata: Bytes) -> Result<Bytes, Failure> {
        self.call_with_readings(calldata, 0)
    }

    /// Calls a function with the gas for a number of readings, and returns its result.
    ///
    /// # Errors
    /// Returns the reason why the code does not return.
    pub fn call_with_readings(&self, calldata: Bytes, readings: usize) -> Result<Bytes, Failure> {
        let limits = &self.rules.terms;
        let gas = limits.gas_base.saturating_add(limits.gas_per_reading.saturating_mul(readings as u64));
        let (mut interpreter, result) = self.interpret(Fork::of(self.rules), calldata, gas, true);
        let Some(result) = result else {
            return Err(Failure::OutOfGas(gas.saturating_sub(interpreter.gas.remaining())));
        };

        if interpreter.bytecode.action().is_none() {
            interpreter.halt(result);
        }
        let action = interpreter.take_next_action();
        let InterpreterAction::Return(end) = action else { return Err(Failure::Forbidden("CALL")) };
        match end.result {
            InstructionResult::Return | InstructionResult::Stop => {
                within("bytes in its result", end.output.len(), limits.result_bytes_max).map(|()| end.output)
            }
            InstructionResult::Revert => Err(Failure::Reverted(reason(&end.output))),
            InstructionResult::OutOfGas
            | InstructionResult::MemoryOOG
            | InstructionResult::MemoryLimitOOG
            | InstructionResult::InvalidOperandOOG => Err(Failure::OutOfGas(gas)),
            InstructionResult::OpcodeNotFound => {
                let opcode = self.code().get(interpreter.bytecode.pc().saturating_sub(1)).copied();
                Err(Failure::Forbidden(opcode.and_then(OpCode::new).map_or("INVALID", OpCode::as_str)))
            }
            other => Err(Failure::Halted(format!("{other:?}"))),
        }
    }

    /// Runs the code until it ends, or until it is interrupted and so has no result.
    fn interpret(
        &self,
        fork: &Fork,
        calldata: Bytes,
        gas: u64,
        uses_traces: bool,
    ) -> (Interpreter<EthInterpreter>, Option<InstructionResult>) {
        let input = InputsImpl { input: CallInput::Bytes(calldata.clone()), ..Default::default() };
        let code = ExtBytecode::new_with_hash(self.code.clone(), self.hash);
        let buffer = Rc::new(RefCell::new(Vec::new()));
        let memory = SharedMemory::new_with_buffer(buffer.clone());
        let mut interpreter = Interpreter::<EthInterpreter>::new(memory, code, input, true, fork.spec, gas);
        let mut host = DummyHost::new(fork.spec);
        let prices = host.gas_params().clone();
        let mut step =
            |interpreter: &mut Interpreter<EthInterpreter>| interpreter.step(&INSTRUCTIONS, &fork.gas, &mut host);
        let mut loops = Loops::new(self, fork, &calldata, &buffer);

        let gas_base = self.rules.terms.gas_base;
        let mut next_check = gas.saturating_sub(gas_base);
        let result = loop {
            if interpreter.bytecode.opcode() == op::JUMPDEST
                && uses_traces
                && loops.is_hot(interpreter.bytecode.pc())
                && let Err(result) = loops.advance(&mut interpreter, &prices, next_check, &mut step)
            {
                break Some(result);
            }
            if let Err(result) = step(&mut interpreter) {
                break Some(result);
            }
            if interpreter.gas.remaining() < next_check {
                next_check = interpreter.gas.remaining().saturating_sub(gas_base);
                if self.is_interrupted() {
                    break None;
                }
            }
        };
        loops.finish();
        (interpreter, result)
    }
}

/// Shortens another member's text, and removes what could control a terminal.
pub(crate) fn printable(text: &str) -> String {
    text.chars().take(REASON_CHARS_MAX).map(|it| if it.is_control() { ' ' } else { it }).collect()
}

fn reason(output: &[u8]) -> String {
    if let Ok(Revert { reason }) = Revert::abi_decode(output) {
        return printable(&reason);
    }
    match (Panic::abi_decode(output).ok().and_then(|panic| panic.kind()), output.get(..4)) {
        (Some(kind), _) => kind.as_str().to_owned(),
        (None, Some(selector)) => format!("custom error 0x{}", hex::encode(selector)),
        (None, None) => "no reason is given; check that they implement ITerms, and take these parameters".to_owned(),
    }
}
