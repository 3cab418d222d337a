//! Runs whole rounds of a recorded loop.
use super::operation::{Kind, Operation, Register, is_equal, is_less, is_signed_less};
use alloy_primitives::U256;
use revm::{
    context_interface::cfg::GasParams,
    interpreter::{Gas, STACK_LIMIT},
};

/// The most values of one round.
pub(super) const REGISTERS_MAX: usize = 1 << 10;
const WORD_BYTES: usize = 32;

/// The values of a round.
pub(super) struct Registers([U256; REGISTERS_MAX]);

impl Default for Registers {
    fn default() -> Self {
        Self([U256::ZERO; REGISTERS_MAX])
    }
}

impl Registers {
    // The remainder only spares the check of the bounds.
    #[inline(always)]
    fn get(&self, register: Register) -> &U256 {
        &self.0[usize::from(register) % REGISTERS_MAX]
    }

    #[inline(always)]
    fn set(&mut self, register: Register, value: U256) {
        self.0[usize::from(register) % REGISTERS_MAX] = value;
    }
}

/// The state of an interpreter.
pub(super) struct Machine<'a> {
    pub(super) stack: &'a mut [U256],
    pub(super) memory: &'a mut Vec<u8>,
    pub(super) calldata: &'a [u8],
    pub(super) gas: &'a mut Gas,
    pub(super) prices: &'a GasParams,
}

/// One round of a loop, which ends with as many values on the stack as it has found.
pub(super) struct Trace {
    pub(super) constants: Vec<(Register, U256)>,
    /// The registers of the values that the round finds on the stack, from the top down.
    pub(super) inputs: Vec<Register>,
    /// The operations that are the same in each round, and so run only once.
    pub(super) invariants: Vec<Operation>,
    pub(super) body: Vec<Operation>,
    /// The inputs that change, each with the register of its next value, which is not one of them.
    pub(super) updates: Vec<(Register, Register)>,
    /// The most values by which the stack grows during the round.
    pub(super) growth: usize,
    /// The gas of a round, without that for more memory.
    pub(super) gas: u64,
}

impl Trace {
    /// Runs as many whole rounds as follow the trace and leave `gas_kept`, and returns their number.
    pub(super) fn run(&self, machine: Machine<'_>, gas_kept: u64, registers: &mut Registers) -> u64 {
        let Machine { stack, memory, calldata, gas, prices } = machine;
        let Some(mut spare_gas) = gas.remaining().checked_sub(gas_kept) else { return 0 };
        if stack.len() < self.inputs.len() || stack.len().saturating_add(self.growth) > STACK_LIMIT {
            return 0;
        }
        self.constants.iter().for_each(|(register, value)| registers.set(*register, *value));
        self.inputs.iter().zip(stack.iter().rev()).for_each(|(register, value)| registers.set(*register, *value));

        let mut memory_cost = gas.memory().expansion_cost;
        let mut round = Round { memory, calldata, prices, memory_cost, spare_gas, overwritten: Vec::new() };
        if round.execute(&self.invariants, registers).is_none() {
            return 0;
        }

        let mut rounds = 0_u64;
        while let Some(rest) = spare_gas.checked_sub(self.gas) {
            let memory_bytes = round.memory.len();
            round.spare_gas = rest;
            round.overwritten.clear();
            if round.execute(&self.body, registers).is_none() {
                round.undo(memory_bytes);
                break;
            }
            self.updates.iter().for_each(|(input, next)| registers.set(*input, *registers.get(*next)));
            spare_gas = round.spare_gas;
            memory_cost = round.memory_cost;
            rounds = rounds.saturating_add(1);
        }

        self.inputs.iter().zip(stack.iter_mut().rev()).for_each(|(register, value)| *value = *registers.get(*register));
        gas.set_remaining(gas_kept.saturating_add(spare_gas));
        gas.memory_mut().set_words_num(round.memory.len() / WORD_BYTES, memory_cost);
        rounds
    }
}

/// The effects of a round that may still be abandoned.
struct Round<'a> {
    memory: &'a mut Vec<u8>,
    calldata: &'a [u8],
    prices: &'a GasParams,
    /// The gas that the memory has cost so far.
    memory_cost: u64,
    /// The gas that is left for more memory.
    spare_gas: u64,
    /// The offsets and the earlier contents of the words that the round has written.
    overwritten: Vec<(usize, [u8; WORD_BYTES])>,
}

impl Round<'_> {
    /// Returns `None` if the round must be left to the interpreter.
    fn execute(&mut self, operations: &[Operation], registers: &mut Registers) -> Option<()> {
        for operation in operations {
            let a = registers.get(operation.a);
            let b = registers.get(operation.b);
            match operation.kind {
                Kind::ExpectEqual => is_equal(a, b).then_some(())?,
                Kind::ExpectUnequal => (!is_equal(a, b)).then_some(())?,
                Kind::ExpectLess => is_less(a, b).then_some(())?,
                Kind::ExpectNotLess => (!is_less(a, b)).then_some(())?,
                Kind::ExpectSignedLess => is_signed_less(a, b).then_some(())?,
                Kind::ExpectNotSignedLess => (!is_signed_less(a, b)).then_some(())?,
                Kind::Store => self.store(offset(a)?, b)?,
                Kind::Load => registers.set(operation.result, word_at(self.memory, a)?),
                Kind::LoadCalldata => registers.set(operation.result, word_at(self.calldata, a)?),
                kind => registers.set(operation.result, kind.calculate(a, b)?),
            }
        }
        Some(())
    }

    fn store(&mut self, offset: usize, value: &U256) -> Option<()> {
        let end = offset.checked_add(WORD_BYTES)?;
        if end > self.memory.len() {
            let words = end.div_ceil(WORD_BYTES);
            let cost = self.prices.memory_cost(words);
            self.spare_gas = self.spare_gas.checked_sub(cost.checked_sub(self.memory_cost)?)?;
            self.memory_cost = cost;
            self.memory.resize(words.checked_mul(WORD_BYTES)?, 0);
        }
        let word = self.memory.get_mut(offset..)?.first_chunk_mut()?;
        self.overwritten.push((offset, std::mem::replace(word, value.to_be_bytes())));
        Some(())
    }

    /// Restores the memory, which had `memory_bytes` at the start of the round.
    fn undo(&mut self, memory_bytes: usize) {
        for (offset, earlier) in self.overwritten.iter().rev() {
            if let Some(word) = self.memory.get_mut(*offset..).and_then(<[u8]>::first_chunk_mut) {
                *word = *earlier;
            }
        }
        self.memory.truncate(memory_bytes);
    }
}

#[inline(always)]
fn offset(word: &U256) -> Option<usize> {
    let [offset, 0, 0, 0] = *word.as_limbs() else { return None };
    offset.try_into().ok()
}

/// Returns a word that lies wholly within some bytes.
#[inline(always)]
fn word_at(bytes: &[u8], at: &U256) -> Option<U256> {
    Some(U256::from_be_bytes(*bytes.get(offset(at)?..)?.first_chunk::<WORD_BYTES>()?))
}
