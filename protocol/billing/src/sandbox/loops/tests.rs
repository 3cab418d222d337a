//! Compares calls with and without traces, on random loops.
use super::LEARNED;
use crate::sandbox::{Fork, Terms};
use alloy_primitives::{B256, Bytes, U256, keccak256};
use pervade_rules::Rules;
use revm::{bytecode::opcode as op, interpreter::interpreter_types::Jumps};

/// A chain of hashes.
struct Random(B256);

impl Random {
    fn word(&mut self) -> U256 {
        self.0 = keccak256(self.0);
        self.0.into()
    }

    fn below(&mut self, end: usize) -> usize {
        self.word().as_limbs()[0] as usize % end
    }

    /// Returns a number that is often at an edge of an operation.
    fn operand(&mut self) -> U256 {
        let edge = U256::from([0, 1, 2, 8, 15, 30, 31, 32, 64, 127, 128, 129, 255, 256, 257][self.below(15)]);
        match self.below(6) {
            0 => self.word(),
            1 => self.word() >> self.below(256),
            2 => edge.wrapping_neg(),
            3 => U256::ONE << edge,
            _ => edge,
        }
    }
}

/// The number of values that a program keeps on the stack above its counter.
const VARIABLES: usize = 5;

struct Program {
    random: Random,
    code: Vec<u8>,
}

impl Program {
    fn push(&mut self, value: U256) {
        let bytes = value.to_be_bytes_trimmed_vec();
        self.code.push(op::PUSH0 + bytes.len() as u8);
        self.code.extend(bytes);
    }

    /// Pushes the target of a jump, and returns its place for [`Self::land`].
    fn target(&mut self) -> usize {
        self.code.extend([op::PUSH2, 0, 0]);
        self.code.len() - 2
    }

    fn land(&mut self, place: usize) {
        let here = (self.code.len() as u16).to_be_bytes();
        self.code[place..place + 2].copy_from_slice(&here);
        self.code.push(op::JUMPDEST);
    }

    /// Pushes an offset that is fixed, moves with the counter, or is anything.
    fn offset(&mut self, height: usize) {
        match self.random.below(40) {
            0 => self.expression(height, 1),
            1..20 => self.code.extend([op::PUSH1, self.random.below(70) as u8]),
            _ => self.code.extend([
                op::DUP1 + (VARIABLES + height) as u8,
                op::PUSH1,
                self.random.below(40) as u8,
                op::MUL,
            ]),
        }
    }

    /// Pushes one value on top of `height` temporary ones.
    fn expression(&mut self, height: usize, depth: usize) {
        match self.random.below(if depth == 0 { 3 } else { 10 }) {
            0 => {
                let value = self.random.operand();
                self.push(value);
            }
            1 | 2 => self.code.push(op::DUP1 + (height + self.random.below(VARIABLES + 1)) as u8),
            3 => {
                self.expression(height, depth - 1);
                self.code.push([op::ISZERO, op::NOT][self.random.below(2)]);
            }
            4 => {
                self.offset(height);
                self.code.push([op::MLOAD, op::CALLDATALOAD][self.random.below(2)]);
            }
            _ => {
                self.expression(height, depth - 1);
                self.expression(height + 1, depth - 1);
                let all = Vec::from_iter((op::ADD..=op::SMOD).chain(op::LT..=op::EQ).chain(op::AND..=op::XOR));
                let all = [&all[..], &[op::SIGNEXTEND, op::SHL, op::SHR, op::SAR]].concat();
                self.code.push(if self.random.below(100) == 0 { op::BYTE } else { all[self.random.below(all.len())] });
            }
        }
    }

    fn statements(&mut self, count_max: usize) {
        for _ in 0..self.random.below(count_max + 1) {
            let swap = op::SWAP1 + self.random.below(VARIABLES - 1) as u8;
            match self.random.below(8) {
                0 => self.code.push(swap),
                1 | 2 => {
                    self.expression(0, 2);
                    self.offset(1);
                    self.code.push(op::MSTORE);
                }
                3 | 4 => {
                    self.expression(0, 2);
                    let end = self.target();
                    self.code.push(op::JUMPI);
                    self.statements(count_max / 2);
                    self.land(end);
                }
                _ => {
                    self.expression(0, 3);
                    self.code.extend([swap, op::POP]);
                }
            }
        }
    }

    /// Returns a loop that counts its rounds, above a stack that is sometimes nearly full.
    fn random(seed: u64) -> Vec<u8> {
        let mut it = Self { random: Random(U256::from(seed).into()), code: Vec::new() };
        let filled = if it.random.below(20) == 0 { 1_010 + it.random.below(8) } else { 0 };
        it.code.resize(filled + 1, op::PUSH0);
        for _ in 0..VARIABLES {
            let value = it.random.operand();
            it.push(value);
        }

        let start = it.code.len();
        it.code.push(op::JUMPDEST);
        it.statements(6);
        let counter = op::SWAP1 + VARIABLES as u8 - 1;
        it.code.extend([counter, op::PUSH1, 1, op::ADD, counter]);
        if it.random.below(30) == 0 {
            it.code.push([op::POP, op::DUP1][it.random.below(2)]);
        }
        it.code.extend([op::DUP1 + VARIABLES as u8, op::PUSH1, 100, op::GT]);
        it.push(U256::from(start));
        it.code.push(op::JUMPI);
        it.code
    }
}

/// Checks that a call ends in the same state with and without traces.
fn compare(terms: &Terms, calldata: &Bytes, gas: u64, seed: u64) {
    let outcome = |uses_traces| {
        let (interpreter, result) = terms.interpret(Fork::of(Rules::V3), calldata.clone(), gas, uses_traces);
        let memory = interpreter.memory.context_memory().to_vec();
        (result, interpreter.bytecode.pc(), interpreter.gas, interpreter.stack.into_data(), memory)
    };
    assert_eq!(outcome(true), outcome(false), "seed {seed}: {}", terms.code());
}

#[test]
fn traces_leave_the_same_stack_memory_and_gas_as_the_interpreter() {
    let calldata = Bytes::from_iter((0..2_000_u32).map(|it| (it * it / 7) as u8));
    for seed in 0..3_000 {
        let terms = Terms::new(Program::random(seed).into(), Rules::V3);
        let gas = if seed % 4 == 0 { 2_000 + 5 * seed } else { 1_000_000 };
        compare(&terms, &calldata, gas, seed);
    }
}

#[test]
fn the_traces_of_an_earlier_call_change_no_call_with_other_data_or_code() {
    let inputs = [(2_000_u32, 7_u32), (4_000, 3), (50, 11)];
    let inputs = inputs.map(|(length, divisor)| Bytes::from_iter((0..length).map(|it| (it * it / divisor) as u8)));
    let mut inherited = 0;
    for seed in 0..500 {
        let terms = Terms::new(Program::random(seed).into(), Rules::V3);
        for (calldata, gas) in inputs.iter().zip([1_000_000, 2_000 + 5 * seed, 1_000_000]) {
            let is_known =
                LEARNED.with_borrow(|last| last.as_ref().is_some_and(|it| it.code_hash == terms.code_hash()));
            inherited += usize::from(is_known);
            compare(&terms, calldata, gas, seed);
        }
    }
    assert!(inherited > 50, "only {inherited} calls have begun with a trace");
}
