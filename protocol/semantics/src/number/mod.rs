//! Exact numbers: decimals for parsing and formatting, and rationals for arithmetic.
//!
//! Rounding only happens on request and is always half to even. Every number has a bounded size.
mod binary;
mod decimal;
mod rational;
mod small;
pub(crate) mod transcendental;

pub(crate) use binary::to_float64;
pub use binary::{float16, float32, float64};
pub use decimal::Decimal;
pub use rational::{Rational, Rounding};
pub(crate) use small::SmallRational;

use crate::error::Error;
use num_bigint::BigInt;
use std::sync::LazyLock;

/// The powers of five up to 5^1100. Converting the smallest binary64 value, 2^-1074, needs 5^1074.
static POWERS_OF_FIVE: LazyLock<Vec<BigInt>> = LazyLock::new(|| {
    let mut power = BigInt::from(1);
    let mut powers = Vec::with_capacity(1_101);
    for _ in 0..=1_100 {
        powers.push(power.clone());
        power *= 5u32;
    }
    powers
});

/// Every 64th power of five, up to the maximum decimal exponent.
static FAR_POWERS_OF_FIVE: LazyLock<Vec<BigInt>> = LazyLock::new(|| {
    let step = BigInt::from(5).pow(64);
    let mut power = BigInt::from(1);
    let mut powers = Vec::with_capacity(65);
    for _ in 0..=64 {
        powers.push(power.clone());
        power *= &step;
    }
    powers
});

/// Returns `number / 2^power`, computed as `number * 5^power * 10^-power`, or `None` if `power` exceeds 1,100.
pub(crate) fn divided_by_power_of_two(number: BigInt, power: u32) -> Option<Result<Decimal, Error>> {
    let five = POWERS_OF_FIVE.get(usize::try_from(power).ok()?)?;
    let exponent = i32::try_from(power).ok()?.saturating_neg();
    Some(Decimal::new(number * five, exponent))
}

fn lookup(table: &'static [BigInt], position: u32) -> Option<&'static BigInt> {
    usize::try_from(position).ok().and_then(|position| table.get(position))
}

/// Returns 10 to the power of `exponent`.
pub(crate) fn power_of_ten(exponent: u32) -> BigInt {
    if let Some(five) = lookup(&POWERS_OF_FIVE, exponent) {
        return five << exponent;
    }
    match (lookup(&FAR_POWERS_OF_FIVE, exponent / 64), lookup(&POWERS_OF_FIVE, exponent % 64)) {
        (Some(far), Some(near)) => (far * near) << exponent,
        _ => BigInt::from(10).pow(exponent),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn power_of_ten_is_correct_inside_and_outside_tables() {
        for exponent in [0, 1, 63, 64, 1_100, 1_101, 1_151, 1_152, 4_096, 4_159, 4_160, 5_000] {
            assert_eq!(power_of_ten(exponent), BigInt::from(10).pow(exponent), "{exponent}");
        }
    }
}
