//! Compares a value with a trigger's threshold, exactly and for any exponents.
use super::Reading;
use crate::things::IThings::{Comparison, Trigger};
use alloy_primitives::I256;
use num_bigint::{BigInt, Sign};
use std::ops::{MulAssign, Sub};

/// The position of a value relative to a limit, or of a point relative to an area.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Side {
    /// The value is far enough from the limit to arm the trigger again.
    Back,
    /// The condition does not hold, but the value is within the hysteresis.
    Margin,
    /// The trigger's condition holds.
    Beyond,
}

impl Side {
    /// Compares a numeric reading with the threshold.
    pub(crate) fn of_value(config: &Trigger, reading: &Reading) -> Self {
        Self::of_small_value(config, reading).unwrap_or_else(|| Self::of_any_value(config, reading))
    }

    /// Returns `None` unless all numbers fit in 64 bits.
    fn of_small_value(config: &Trigger, reading: &Reading) -> Option<Self> {
        let signed = |number: I256| i64::try_from(number).ok().map(i128::from);
        let hysteresis = i64::try_from(config.hysteresis).ok()?.into();
        let factor = 10_i64.checked_pow(reading.exponent.abs_diff(config.exponent).into())?.into();
        Some(Self::compare(config, reading, [signed(reading.value)?, signed(config.threshold)?, hysteresis, factor]))
    }

    fn of_any_value(config: &Trigger, reading: &Reading) -> Self {
        let signed = |number: I256| BigInt::from_signed_bytes_be(&number.to_be_bytes::<32>());
        let hysteresis = BigInt::from_bytes_be(Sign::Plus, &config.hysteresis.to_be_bytes::<32>());
        let factor = BigInt::from(10u8).pow(reading.exponent.abs_diff(config.exponent).into());
        Self::compare(config, reading, [signed(reading.value), signed(config.threshold), hysteresis, factor])
    }

    /// Compares numbers of a type that can hold their products. `factor` is the ratio of their scales.
    #[allow(clippy::arithmetic_side_effects, reason = "the type is large enough")]
    fn compare<T: Clone + Ord + MulAssign + Sub<Output = T>>(
        config: &Trigger,
        reading: &Reading,
        [mut value, mut threshold, mut hysteresis, factor]: [T; 4],
    ) -> Self {
        if reading.exponent >= config.exponent {
            value *= factor;
        } else {
            threshold *= factor.clone();
            hysteresis *= factor;
        }
        let is_beyond = match config.comparison {
            Comparison::Less => value < threshold,
            Comparison::LessOrEqual => value <= threshold,
            Comparison::Equal => value == threshold,
            Comparison::NotEqual => value != threshold,
            Comparison::GreaterOrEqual => value >= threshold,
            Comparison::Greater => value > threshold,
            Comparison::__Invalid => false,
        };
        let distance = if value < threshold { threshold - value } else { value - threshold };
        match is_beyond {
            true => Self::Beyond,
            false if distance >= hysteresis => Self::Back,
            false => Self::Margin,
        }
    }

    /// Compares a distance in millimeters with the radius.
    pub(crate) fn of_distance(config: &Trigger, distance_mm: u64) -> Self {
        let radius_mm = u64::from(config.radiusMeters).saturating_mul(1_000);
        if distance_mm <= radius_mm {
            Self::Beyond
        } else if distance_mm > radius_mm.saturating_add(hysteresis_mm(config)) {
            Self::Back
        } else {
            Self::Margin
        }
    }
}

/// Returns the hysteresis of a trigger on positions, in millimeters.
pub(super) fn hysteresis_mm(config: &Trigger) -> u64 {
    config.hysteresis.saturating_to::<u64>().saturating_mul(1_000)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::things::IThings::TriggerKind;
    use alloy_primitives::{B256, U256};
    use proptest::{prelude::*, sample::select};

    fn number() -> impl Strategy<Value = i64> {
        prop_oneof![-30..30_i64, select(vec![i64::MIN, i64::MAX]), any::<i64>()]
    }

    proptest! {
        #[test]
        fn small_numbers_are_compared_like_large_ones(
            (value, threshold, hysteresis) in (number(), number(), number()),
            exponents in [-9..=9_i8, -9..=9],
            comparison in 0..6_u8,
        ) {
            let config = Trigger {
                comparison: comparison.try_into().unwrap(),
                threshold: I256::unchecked_from(threshold),
                hysteresis: U256::from(hysteresis.max(0)),
                exponent: exponents[0],
                ..Trigger::new(TriggerKind::Threshold, [1; 4], 1, 0)
            };
            let value = I256::unchecked_from(value);
            let reading = Reading { value, exponent: exponents[1], ..Reading::of_message(B256::ZERO, 0) };
            prop_assert_eq!(Side::of_small_value(&config, &reading), Some(Side::of_any_value(&config, &reading)));
        }
    }
}
