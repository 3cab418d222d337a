//! Fractions of machine words, for the numbers that devices usually send.
use super::{Rational, Rounding};
use std::cmp::Ordering;

/// A fraction with exactly the numerator and the denominator that a [`Rational`] would have, because the size of both
/// sets the price of arithmetic. Each operation returns `None` if its result does not fit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SmallRational {
    numerator: i64,
    denominator: i64,
}

impl SmallRational {
    pub(crate) fn of(number: &Rational) -> Option<Self> {
        let numerator = number.numerator().try_into().ok()?;
        Some(Self { numerator, denominator: number.denominator().try_into().ok()? })
    }

    /// Converts a text that is known to have the form `-?digits[.digits]`.
    pub(crate) fn from_digits(mut text: &[u8]) -> Option<Self> {
        let is_negative = text.first() == Some(&b'-');
        text = text.get(usize::from(is_negative)..)?;
        let append = |number: i64, digit: &u8| number.checked_mul(10)?.checked_add(i64::from(digit & 0xf));

        let mut numerator = 0;
        while let [digit @ b'0'..=b'9', rest @ ..] = text {
            numerator = append(numerator, digit)?;
            text = rest;
        }
        let mut fraction = text.get(1..).unwrap_or_default();
        while let [rest @ .., b'0'] = fraction {
            fraction = rest;
        }
        let mut denominator = 1_i64;
        for digit in fraction {
            numerator = append(numerator, digit)?;
            denominator = denominator.checked_mul(10)?;
        }
        Some(Self { numerator: if is_negative { numerator.checked_neg()? } else { numerator }, denominator })
    }

    /// See [`Rational::bits`].
    pub(crate) fn bits(self) -> u64 {
        let both = self.numerator.unsigned_abs() | self.denominator.unsigned_abs();
        u64::BITS.saturating_sub(both.leading_zeros()).into()
    }

    /// See [`Rational::add`].
    pub(crate) fn add(self, other: Self) -> Option<Self> {
        if self.denominator == other.denominator {
            return Some(Self { numerator: self.numerator.checked_add(other.numerator)?, ..self });
        }
        let left = self.numerator.checked_mul(other.denominator)?;
        let numerator = left.checked_add(other.numerator.checked_mul(self.denominator)?)?;
        Some(Self { numerator, denominator: self.denominator.checked_mul(other.denominator)? })
    }

    /// See [`Rational::multiply`].
    pub(crate) fn multiply(self, other: Self) -> Option<Self> {
        let numerator = self.numerator.checked_mul(other.numerator)?;
        Some(Self { numerator, denominator: self.denominator.checked_mul(other.denominator)? })
    }

    /// See [`Rational::to_scaled`]. It also returns `None` where that fails.
    pub(crate) fn to_scaled(self, exponent: i32, rounding: Rounding) -> Option<i128> {
        let power = i128::from(10_i64.checked_pow(exponent.unsigned_abs())?);
        let mut numerator = i128::from(self.numerator);
        let mut denominator = i128::from(self.denominator);
        if exponent < 0 {
            numerator = numerator.wrapping_mul(power);
        } else {
            denominator = denominator.wrapping_mul(power);
        }
        if denominator == 1 {
            return Some(numerator);
        }

        // Products of two words cannot wrap, and neither can twice the remainder.
        let quotient = numerator.checked_div_euclid(denominator)?;
        let remainder = numerator.wrapping_sub(quotient.wrapping_mul(denominator));
        if remainder != 0 && rounding == Rounding::Exact {
            return None;
        }
        let is_up = match remainder.wrapping_mul(2).cmp(&denominator) {
            Ordering::Less => false,
            Ordering::Greater => true,
            Ordering::Equal => quotient & 1 == 1,
        };
        quotient.checked_add(is_up.into())
    }
}
