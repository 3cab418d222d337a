//! Runs the hot loops of terms without the EVM's stack.
//!
//! Terms spend their time in a few loops over the readings, and most instructions there only move values or jump. Once the
//! interpreter has passed a `JUMPDEST` often enough, one round from there is recorded as a [`Trace`]: straight code on
//! registers, in which each branch is a check that it goes the same way again.
//!
//! ```text
//!  interpreter ──hot JUMPDEST──► Recorder ──back at the start──► Trace ──whole rounds──► interpreter
//! ```
//!
//! A round of a trace either has exactly the interpreter's effects on the stack, the memory and the gas, or has none. The
//! interpreter runs each round that takes another branch, fails or lacks gas, so it alone produces results and errors.
//!
//! A trace depends only on the code and the prices. A thread that bills many items therefore records each loop once.
mod operation;
mod recorder;
#[cfg(test)]
mod tests;
mod trace;

use super::{Fork, Terms};
use alloy_primitives::B256;
use recorder::{Progress, Recorder};
use revm::{
    context_interface::cfg::GasParams,
    interpreter::{InstructionResult, Interpreter, interpreter::EthInterpreter, interpreter_types::Jumps},
    primitives::hardfork::SpecId,
};
use std::{cell::RefCell, collections::BTreeMap};
use trace::{Machine, Registers, Trace};

/// The visit of a `JUMPDEST` at which a round is recorded. If that fails, the count wraps around before the next attempt.
const HOT_VISITS: u8 = 24;
/// The count of a `JUMPDEST` that has a trace.
const HAS_TRACE: u8 = u8::MAX;
/// The most instructions that one call records, which bounds the time and the memory that hostile terms can waste.
const RECORDED_MAX: usize = 1 << 15;
/// The most credit of a trace. A whole round earns one, and the abandoned round that ends each run costs one. A trace
/// without credit is dropped, so it cannot waste much more work than it has done.
const CREDIT_MAX: u64 = 8;
/// The most traces that are kept for the next call. Each takes less than 64 KiB.
const KEPT_TRACES_MAX: usize = 32;

thread_local! {
    /// What the last call with a trace on this thread has learned.
    static LEARNED: RefCell<Option<Learned>> = const { RefCell::new(None) };
}

/// What calls have found out about the loops of some code, at the prices of one fork.
struct Learned {
    code_hash: B256,
    spec: SpecId,
    /// The visits of each offset in the code.
    visits: Vec<u8>,
    /// The traces by their offset, each with its credit.
    traces: BTreeMap<usize, (Trace, u64)>,
    registers: Option<Box<Registers>>,
}

impl Learned {
    /// Takes over what this thread knows of some terms, if anything.
    fn take(terms: &Terms, spec: SpecId) -> Self {
        let code_hash = terms.hash;
        let is_same = |it: &mut Self| it.code_hash == code_hash && it.spec == spec;
        let Some(mut learned) = LEARNED.with_borrow_mut(|last| last.take_if(is_same)) else {
            let visits = vec![0; terms.code.original_byte_slice().len()];
            return Self { code_hash, spec, visits, traces: BTreeMap::new(), registers: None };
        };

        // Only the visits of one call make an offset hot. One that has failed to be a trace keeps waiting.
        for visits in &mut learned.visits {
            *visits = if *visits < HOT_VISITS { 0 } else { *visits };
        }
        learned
    }
}

/// The loops of one call.
pub(super) struct Loops<'a> {
    code: &'a [u8],
    calldata: &'a [u8],
    /// The buffer of the interpreter's memory.
    memory: &'a RefCell<Vec<u8>>,
    fork: &'a Fork,
    learned: Learned,
    recorded: usize,
}

impl<'a> Loops<'a> {
    pub(super) fn new(terms: &'a Terms, fork: &'a Fork, calldata: &'a [u8], memory: &'a RefCell<Vec<u8>>) -> Self {
        let code = terms.code.original_byte_slice();
        Self { code, calldata, memory, fork, learned: Learned::take(terms, fork.spec), recorded: 0 }
    }

    /// Ends the call, and leaves its traces to the next one on this thread.
    pub(super) fn finish(self) {
        if (1..=KEPT_TRACES_MAX).contains(&self.learned.traces.len()) {
            LEARNED.set(Some(self.learned));
        }
    }

    /// Notes that the interpreter is at a `JUMPDEST`, and returns whether it is worth calling [`Self::advance`].
    #[inline]
    pub(super) fn is_hot(&mut self, offset: usize) -> bool {
        let Some(visits) = self.learned.visits.get_mut(offset) else { return false };
        if *visits == HAS_TRACE {
            return true;
        }
        *visits = if *visits == HAS_TRACE - 1 { 0 } else { visits.wrapping_add(1) };
        *visits == HOT_VISITS
    }

    /// Runs or records the loop at a hot `JUMPDEST`. A trace leaves at least `gas_kept`, and `step` executes one
    /// instruction.
    ///
    /// # Errors
    /// Returns the error of `step`, which ends the call.
    #[inline(never)]
    pub(super) fn advance(
        &mut self,
        interpreter: &mut Interpreter<EthInterpreter>,
        prices: &GasParams,
        gas_kept: u64,
        mut step: impl FnMut(&mut Interpreter<EthInterpreter>) -> Result<(), InstructionResult>,
    ) -> Result<(), InstructionResult> {
        let start = interpreter.bytecode.pc();
        if let Some((trace, credit)) = self.learned.traces.get_mut(&start) {
            let machine = Machine {
                stack: interpreter.stack.data_mut(),
                memory: &mut self.memory.borrow_mut(),
                calldata: self.calldata,
                gas: &mut interpreter.gas,
                prices,
            };
            let rounds = trace.run(machine, gas_kept, self.learned.registers.get_or_insert_default());
            *credit = credit.saturating_add(rounds).saturating_sub(1).min(CREDIT_MAX);
            if *credit == 0 {
                self.learned.traces.remove(&start);
                self.set_visits(start, HOT_VISITS);
            }
            return Ok(());
        }

        let mut recorder = Recorder::new(self.code, &self.fork.gas, start);
        while self.recorded < RECORDED_MAX && interpreter.gas.remaining() >= gas_kept {
            self.recorded = self.recorded.saturating_add(1);
            let offset = interpreter.bytecode.pc();
            step(interpreter)?;
            match recorder.add(offset, interpreter.bytecode.pc()) {
                None => break,
                Some(Progress::Open) => {}
                Some(Progress::Closed) => {
                    if let Some(trace) = recorder.finish() {
                        self.learned.traces.insert(start, (trace, CREDIT_MAX));
                        self.set_visits(start, HAS_TRACE);
                    }
                    break;
                }
            }
        }
        Ok(())
    }

    fn set_visits(&mut self, offset: usize, count: u8) {
        if let Some(visits) = self.learned.visits.get_mut(offset) {
            *visits = count;
        }
    }
}
