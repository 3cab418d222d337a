//! Turns the instructions of one round of a loop into a trace.
//!
//! The recorder follows the interpreter with a stack of registers instead of values. It knows only the constants of the
//! code and the way that each branch has gone, so the trace is valid for any state that passes its checks.
use super::{
    operation::{Kind, Operation, Register},
    trace::{REGISTERS_MAX, Trace},
};
use alloy_primitives::{U256, map::HashMap};
use revm::{bytecode::opcode as op, interpreter::GasTable};
use std::collections::VecDeque;

/// The most instructions of one round.
const INSTRUCTIONS_MAX: usize = 1 << 12;
/// The most `ISZERO` instructions before a branch that become part of its check.
const NEGATIONS_MAX: usize = 3;

/// The state of a recording.
pub(super) enum Progress {
    Open,
    /// The interpreter is back at the start.
    Closed,
}

/// What a register holds.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Value {
    /// The value at this depth of the stack at the start of the round.
    Input(usize),
    Constant(U256),
    /// The result of an operation. The last field counts the earlier stores, if the result depends on them.
    Result(Kind, Register, Register, usize),
}

pub(super) struct Recorder<'a> {
    code: &'a [u8],
    prices: &'a GasTable,
    start: usize,
    /// The value of each register, in the order of execution.
    values: Vec<Value>,
    /// The register of each value, so that none is computed twice.
    registers: HashMap<Value, Register>,
    /// The part of the stack that the round has reached, from the top down.
    stack: VecDeque<Register>,
    inputs: Vec<Register>,
    growth: usize,
    stores: usize,
    instructions: usize,
    gas: u64,
}

impl<'a> Recorder<'a> {
    /// Begins a round at the offset `start`.
    pub(super) fn new(code: &'a [u8], prices: &'a GasTable, start: usize) -> Self {
        let (values, registers, stack, inputs) = Default::default();
        Self { code, prices, start, values, registers, stack, inputs, growth: 0, stores: 0, instructions: 0, gas: 0 }
    }

    /// Adds the instruction at `offset`, after which the interpreter has gone on to `next`. Returns `None` if the round
    /// cannot be a trace.
    pub(super) fn add(&mut self, offset: usize, next: usize) -> Option<Progress> {
        let opcode = *self.code.get(offset)?;
        let following = offset.checked_add(1)?;
        match opcode {
            op::JUMPDEST => {}
            op::POP => _ = self.pop()?,
            op::PUSH0..=op::PUSH32 => {
                let constant = self.constant(U256::try_from_be_slice(self.code.get(following..next)?)?)?;
                self.stack.push_front(constant);
            }
            op::DUP1..=op::DUP16 => {
                let copy = self.reach(opcode.wrapping_sub(op::DUP1).into())?;
                self.stack.push_front(copy);
            }
            op::SWAP1..=op::SWAP16 => {
                let depth = usize::from(opcode.wrapping_sub(op::SWAP1)).checked_add(1)?;
                self.reach(depth)?;
                self.stack.swap(0, depth);
            }
            op::JUMP => self.pop_target()?,
            op::JUMPI => {
                // If both ways lead to the next instruction, `next` does not show which one was taken.
                let target = self.reach(0)?;
                if self.constant_in(target)? == U256::from(following) {
                    return None;
                }
                self.pop_target()?;
                let condition = self.pop()?;
                self.expect(condition, next != following)?;
            }
            op::MSTORE => {
                let [at, value] = [self.pop()?, self.pop()?];
                self.register(Value::Result(Kind::Store, at, value, self.stores))?;
                self.stores = self.stores.checked_add(1)?;
            }
            _ => {
                let result = self.result_of(opcode)?;
                self.stack.push_front(result);
            }
        }

        self.growth = self.growth.max(self.stack.len().saturating_sub(self.inputs.len()));
        self.gas = self.gas.checked_add(self.prices[usize::from(opcode)].into())?;
        self.instructions = self.instructions.checked_add(1).filter(|count| *count <= INSTRUCTIONS_MAX)?;
        Some(if next == self.start { Progress::Closed } else { Progress::Open })
    }

    /// Takes the operands of an instruction from the stack, and returns its result.
    fn result_of(&mut self, opcode: u8) -> Option<Register> {
        let a = self.pop()?;
        let (kind, b) = match opcode {
            op::MLOAD => return self.register(Value::Result(Kind::Load, a, a, self.stores)),
            op::CALLDATALOAD => (Kind::LoadCalldata, a),
            op::ISZERO => (Kind::Equal, self.constant(U256::ZERO)?),
            op::NOT => (Kind::Xor, self.constant(U256::MAX)?),
            op::GT | op::SGT => {
                let b = self.pop()?;
                return self.calculated(if opcode == op::GT { Kind::Less } else { Kind::SignedLess }, b, a);
            }
            _ => (binary_kind(opcode)?, self.pop()?),
        };
        self.calculated(kind, a, b)
    }

    fn calculated(&mut self, kind: Kind, a: Register, b: Register) -> Option<Register> {
        let constant = self.constant_in(a).zip(self.constant_in(b)).and_then(|(a, b)| kind.calculate(&a, &b));
        self.register(constant.map_or(Value::Result(kind, a, b, 0), Value::Constant))
    }

    /// Adds the check that a condition is true, or that it is false.
    fn expect(&mut self, mut condition: Register, mut is_true: bool) -> Option<()> {
        for _ in 0..NEGATIONS_MAX {
            if let Value::Result(Kind::Equal, negated, zero, _) = *self.values.get(usize::from(condition))?
                && self.constant_in(zero) == Some(U256::ZERO)
            {
                condition = negated;
                is_true = !is_true;
            }
        }

        let either = |if_true, if_false| if is_true { if_true } else { if_false };
        let (kind, a, b) = match *self.values.get(usize::from(condition))? {
            Value::Constant(_) => return Some(()),
            Value::Result(Kind::Equal, a, b, _) => (either(Kind::ExpectEqual, Kind::ExpectUnequal), a, b),
            Value::Result(Kind::Less, a, b, _) => (either(Kind::ExpectLess, Kind::ExpectNotLess), a, b),
            Value::Result(Kind::SignedLess, a, b, _) => {
                (either(Kind::ExpectSignedLess, Kind::ExpectNotSignedLess), a, b)
            }
            _ => (either(Kind::ExpectUnequal, Kind::ExpectEqual), condition, self.constant(U256::ZERO)?),
        };
        self.register(Value::Result(kind, a, b, 0)).map(drop)
    }

    /// Takes the target of a jump from the stack. It must be a constant, so a round can call functions, but cannot return
    /// from the one in which it has begun.
    fn pop_target(&mut self) -> Option<()> {
        let target = self.pop()?;
        self.constant_in(target).map(drop)
    }

    fn pop(&mut self) -> Option<Register> {
        self.reach(0)?;
        self.stack.pop_front()
    }

    /// Returns the register at a depth of the stack.
    fn reach(&mut self, depth: usize) -> Option<Register> {
        while self.stack.len() <= depth {
            let input = self.register(Value::Input(self.inputs.len()))?;
            self.inputs.push(input);
            self.stack.push_back(input);
        }
        self.stack.get(depth).copied()
    }

    fn constant(&mut self, value: U256) -> Option<Register> {
        self.register(Value::Constant(value))
    }

    fn constant_in(&self, register: Register) -> Option<U256> {
        if let Value::Constant(value) = self.values.get(usize::from(register))? { Some(*value) } else { None }
    }

    fn register(&mut self, value: Value) -> Option<Register> {
        if let Some(known) = self.registers.get(&value) {
            return Some(*known);
        }
        let register = Register::try_from(self.values.len()).ok().filter(|it| usize::from(*it) < REGISTERS_MAX)?;
        self.values.push(value);
        self.registers.insert(value, register);
        Some(register)
    }

    /// Returns the trace of a closed round, unless the round changes the height of the stack.
    pub(super) fn finish(mut self) -> Option<Trace> {
        if self.stack.len() != self.inputs.len() {
            return None;
        }
        let mut updates = Vec::from_iter(self.inputs.iter().copied().zip(self.stack.iter().copied()));
        updates.retain(|(input, next)| input != next);
        // Updates happen one by one, so one that reads another input needs a copy of it.
        for (_, next) in &mut updates {
            if self.inputs.contains(next) {
                *next = self.register(Value::Result(Kind::Or, *next, *next, 0))?;
            }
        }

        let is_needed = self.needed(&updates);
        let mut varies = vec![false; self.values.len()];
        updates.iter().for_each(|(input, _)| varies[usize::from(*input)] = true);
        let (constants, invariants, body) = Default::default();
        let Self { inputs, growth, gas, .. } = self;
        let mut trace = Trace { constants, inputs, invariants, body, updates, growth, gas };
        for (value, result) in self.values.into_iter().zip(0..).filter(|(_, it)| is_needed[usize::from(*it)]) {
            match value {
                Value::Input(_) => {}
                Value::Constant(constant) => trace.constants.push((result, constant)),
                Value::Result(kind, a, b, _) => {
                    let has_changing_memory = matches!(kind, Kind::Load | Kind::Store) && self.stores > 0;
                    let is_varying = has_changing_memory || varies[usize::from(a)] || varies[usize::from(b)];
                    varies[usize::from(result)] = is_varying;
                    let operations = if is_varying { &mut trace.body } else { &mut trace.invariants };
                    operations.push(Operation { kind, a, b, result });
                }
            }
        }
        Some(trace)
    }

    /// Returns for each register whether an update, a check or an access to the memory depends on it.
    fn needed(&self, updates: &[(Register, Register)]) -> Vec<bool> {
        let mut is_needed = vec![false; self.values.len()];
        updates.iter().for_each(|(_, next)| is_needed[usize::from(*next)] = true);
        for (index, value) in self.values.iter().enumerate().rev() {
            if let Value::Result(kind, a, b, _) = *value
                && (is_needed[index] || !kind.is_pure())
            {
                [index, a.into(), b.into()].into_iter().for_each(|it| is_needed[it] = true);
            }
        }
        is_needed
    }
}

/// Returns the operation of an instruction that has two operands and a fixed price.
fn binary_kind(opcode: u8) -> Option<Kind> {
    Some(match opcode {
        op::ADD => Kind::Add,
        op::SUB => Kind::Subtract,
        op::MUL => Kind::Multiply,
        op::DIV => Kind::Divide,
        op::SDIV => Kind::SignedDivide,
        op::MOD => Kind::Remainder,
        op::SMOD => Kind::SignedRemainder,
        op::SIGNEXTEND => Kind::SignExtend,
        op::LT => Kind::Less,
        op::SLT => Kind::SignedLess,
        op::EQ => Kind::Equal,
        op::AND => Kind::And,
        op::OR => Kind::Or,
        op::XOR => Kind::Xor,
        op::SHL => Kind::ShiftLeft,
        op::SHR => Kind::ShiftRight,
        op::SAR => Kind::SignedShiftRight,
        _ => return None,
    })
}
