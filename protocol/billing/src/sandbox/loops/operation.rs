//! The operations of a trace.
use alloy_primitives::U256;
use revm::interpreter::instructions::i256::{i256_div, i256_mod};

/// The index of a value in [`Registers`](super::trace::Registers).
pub(super) type Register = u16;

/// An operation on the values `a` and `b`. `a` is the operand that the EVM has on top of its stack.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Kind {
    Add,
    Subtract,
    Multiply,
    Divide,
    SignedDivide,
    Remainder,
    SignedRemainder,
    SignExtend,
    Less,
    SignedLess,
    Equal,
    And,
    Or,
    Xor,
    ShiftLeft,
    ShiftRight,
    SignedShiftRight,
    /// The word of the calldata at `a`.
    LoadCalldata,
    /// The word of the memory at `a`.
    Load,
    /// Writes `b` to the memory at `a`.
    Store,
    // Each of these ends the round unless it holds.
    ExpectEqual,
    ExpectUnequal,
    ExpectLess,
    ExpectNotLess,
    ExpectSignedLess,
    ExpectNotSignedLess,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Operation {
    pub(super) kind: Kind,
    pub(super) a: Register,
    pub(super) b: Register,
    pub(super) result: Register,
}

impl Kind {
    /// Returns whether the operation neither fails nor writes, so that it can be left out if no one needs its result.
    pub(super) fn is_pure(self) -> bool {
        self <= Self::LoadCalldata
    }

    /// Returns the result of an operation that depends only on its operands.
    #[inline(always)]
    pub(super) fn calculate(self, a: &U256, b: &U256) -> Option<U256> {
        Some(match self {
            Self::Add => a.wrapping_add(*b),
            Self::Subtract => a.wrapping_sub(*b),
            Self::Multiply => a.wrapping_mul(*b),
            Self::Divide => a.checked_div(*b).unwrap_or_default(),
            Self::SignedDivide => i256_div(*a, *b),
            Self::Remainder => a.checked_rem(*b).unwrap_or_default(),
            Self::SignedRemainder => i256_mod(*a, *b),
            Self::SignExtend => {
                let unused = 248_u32.saturating_sub(bit_count(a).saturating_mul(8));
                shift_right(&shift_left(b, unused), unused, true)
            }
            Self::Less => U256::from(is_less(a, b)),
            Self::SignedLess => U256::from(is_signed_less(a, b)),
            Self::Equal => U256::from(is_equal(a, b)),
            Self::And => a & b,
            Self::Or => a | b,
            Self::Xor => a ^ b,
            Self::ShiftLeft => shift_left(b, bit_count(a)),
            Self::ShiftRight => shift_right(b, bit_count(a), false),
            Self::SignedShiftRight => shift_right(b, bit_count(a), true),
            _ => return None,
        })
    }
}

/// Returns the high and the low half of a word.
#[inline(always)]
fn halves(word: &U256) -> (u128, u128) {
    let [a, b, c, d] = word.as_limbs().map(u128::from);
    ((d << 64) | c, (b << 64) | a)
}

#[inline(always)]
fn joined(high: u128, low: u128) -> U256 {
    U256::from_limbs([low as u64, (low >> 64) as u64, high as u64, (high >> 64) as u64])
}

#[inline(always)]
pub(super) fn is_equal(a: &U256, b: &U256) -> bool {
    halves(a) == halves(b)
}

#[inline(always)]
pub(super) fn is_less(a: &U256, b: &U256) -> bool {
    halves(a) < halves(b)
}

#[inline(always)]
pub(super) fn is_signed_less(a: &U256, b: &U256) -> bool {
    let signed = |(high, low): (u128, u128)| (high.cast_signed(), low);
    signed(halves(a)) < signed(halves(b))
}

/// Returns a number of bits, of which all from 256 on have the same effect.
#[inline(always)]
fn bit_count(word: &U256) -> u32 {
    match *word.as_limbs() {
        [count @ ..256, 0, 0, 0] => count as u32,
        _ => 256,
    }
}

#[inline(always)]
fn shift_left(word: &U256, bits: u32) -> U256 {
    let (high, low) = halves(word);
    match bits {
        0 => *word,
        1..128 => joined(high.wrapping_shl(bits) | low.wrapping_shr(bits.wrapping_neg()), low.wrapping_shl(bits)),
        128..256 => joined(low.wrapping_shl(bits), 0),
        _ => U256::ZERO,
    }
}

#[inline(always)]
fn shift_right(word: &U256, bits: u32, is_signed: bool) -> U256 {
    let (high, low) = halves(word);
    let fill = if is_signed { (high.cast_signed() >> 127).cast_unsigned() } else { 0 };
    // A wrapping shift takes its count modulo 128.
    let upper = (high ^ fill).wrapping_shr(bits) ^ fill;
    match bits {
        0 => *word,
        1..128 => joined(upper, low.wrapping_shr(bits) | high.wrapping_shl(bits.wrapping_neg())),
        128..256 => joined(fill, upper),
        _ => joined(fill, fill),
    }
}
