//! The response of `pervade_getAggregates`, and the exact arithmetic that combines its pages.
use crate::{HistoryGap, RetainedHistory};
use alloc::{
    format,
    string::{String, ToString},
    vec::Vec,
};
use alloy_primitives::{B256, Bytes, U64, U512, aliases::I512};
use core::num::NonZeroU64;
use serde::{Deserialize, Serialize};

/// The number of digits that a mean has in addition to those of the values.
pub const MEAN_EXTRA_DIGITS: u8 = 6;
/// The maximum size of a number in an aggregate, which is that of a sum of 2^64 values of 256 bits.
const NUMBER_BITS_MAX: usize = 320;

/// A page of aggregates. Each observation counts on exactly one page, so several pages can contribute to one interval.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct AggregatePage {
    /// The first block that was searched.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub from_block: U64,
    /// The last block that was searched. Pass it as `toBlock` for the following pages.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub to_block: U64,
    /// The start of the node's history, or `None` if it has the whole chain.
    pub retained: Option<RetainedHistory>,
    /// The parts of the range that the node cannot serve. A public page has this member only if there are some.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "Vec<HistoryGap>"))]
    pub gaps: Option<Vec<HistoryGap>>,
    /// The aggregates of the intervals that are not empty, in time order.
    #[cfg_attr(feature = "schemars", schemars(length(max = 4096)))]
    pub aggregates: Vec<Aggregate>,
    /// The cursor of the next page, or `None` on the last page.
    #[cfg_attr(feature = "schemars", schemars(with = "Option<crate::schema::Bytes>"))]
    pub next: Option<Bytes>,
}

/// The summary of the observations in one interval that have the same subject, property, unit and scale.
///
/// The numbers are in units of `10^exponent`. In JSON they are decimal strings, such as `"21.50"`.
///
/// They are exact, except that `mean` is rounded half to even after six more digits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "AggregateJson", try_from = "AggregateJson")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Aggregate {
    /// The start of the interval, in Unix milliseconds.
    pub start_time_ms: u64,
    /// The subject. It is absent if the things report about themselves, or if the query merges subjects.
    pub subject: Option<B256>,
    /// The property's ID.
    pub property: B256,
    /// The property's IRI, or `None` if its model is not available.
    pub iri: Option<String>,
    /// The unit of the values.
    pub unit: String,
    /// The decimal scale of the values.
    pub exponent: i8,
    /// The number of observations.
    pub count: NonZeroU64,
    /// The number of counted observations that are marked as possible duplicates.
    pub possible_duplicates: u64,
    /// The lowest value.
    pub min: I512,
    /// The highest value.
    pub max: I512,
    /// The sum of the values.
    pub sum: I512,
}

impl Aggregate {
    /// Returns the key that orders aggregates. Those with equal keys belong together.
    pub fn key(&self) -> (u64, B256, String, i8, Option<B256>) {
        (self.start_time_ms, self.property, self.unit.clone(), self.exponent, self.subject)
    }

    /// Adds an aggregate with the same [`Self::key`] from another page.
    pub fn merge(&mut self, other: &Self) {
        self.count = self.count.saturating_add(other.count.get());
        self.possible_duplicates = self.possible_duplicates.saturating_add(other.possible_duplicates);
        (self.min, self.max) = (self.min.min(other.min), self.max.max(other.max));
        self.sum = self.sum.saturating_add(other.sum);
    }

    /// Formats the minimum, maximum or sum as an exact decimal number.
    pub fn decimal(&self, number: I512) -> String {
        decimal(number.is_negative(), number.unsigned_abs(), self.exponent.into())
    }

    /// Formats the mean with [`MEAN_EXTRA_DIGITS`] more digits than the values, rounded half to even.
    pub fn mean(&self) -> String {
        let count = U512::from(self.count.get());
        let scaled = self.sum.unsigned_abs().saturating_mul(U512::from(10u64.pow(MEAN_EXTRA_DIGITS.into())));
        let (quotient, remainder) = scaled.div_rem(count);
        let rest = count - remainder;
        let rounds_up = remainder > rest || (remainder == rest && quotient.bit(0));
        let exponent = i32::from(self.exponent) - i32::from(MEAN_EXTRA_DIGITS);
        decimal(self.sum.is_negative(), quotient + U512::from(u8::from(rounds_up)), exponent)
    }
}

/// Formats `magnitude * 10^exponent` with exactly `-exponent` decimal places, or none if the exponent is positive.
pub(crate) fn decimal(is_negative: bool, magnitude: U512, exponent: i32) -> String {
    let sign = if is_negative && !magnitude.is_zero() { "-" } else { "" };
    let digits = magnitude.to_string();
    let places = exponent.unsigned_abs() as usize;
    if exponent >= 0 {
        return format!("{sign}{digits}{}", "0".repeat(if magnitude.is_zero() { 0 } else { places }));
    }
    let digits = format!("{digits:0>width$}", width = places + 1);
    let (whole, fraction) = digits.split_at(digits.len() - places);
    format!("{sign}{whole}.{fraction}")
}

/// Reverses [`decimal`].
fn parse_decimal(text: &str, exponent: i8) -> Option<I512> {
    let zeros = "0".repeat(if text == "0" { 0 } else { exponent.try_into().unwrap_or(0) });
    let number = I512::from_dec_str(&text.strip_suffix(zeros.as_str())?.replace('.', "")).ok()?;
    let magnitude = number.unsigned_abs();
    let is_exact = decimal(number.is_negative(), magnitude, exponent.into()) == text;
    (is_exact && magnitude.bit_len() <= NUMBER_BITS_MAX).then_some(number)
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
struct AggregateJson {
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    start_time_ms: U64,
    /// The subject. It is absent if the things report about themselves, or if the query merges subjects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    subject: Option<B256>,
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Hash"))]
    property: B256,
    iri: Option<String>,
    unit: String,
    exponent: i8,
    count: NonZeroU64,
    possible_duplicates: u64,
    min: String,
    max: String,
    sum: String,
    mean: String,
}

impl From<Aggregate> for AggregateJson {
    fn from(aggregate: Aggregate) -> Self {
        let [min, max, sum] = [aggregate.min, aggregate.max, aggregate.sum].map(|number| aggregate.decimal(number));
        let mean = aggregate.mean();
        let Aggregate { start_time_ms, subject, property, iri, unit, exponent, count, possible_duplicates, .. } =
            aggregate;
        let start_time_ms = U64::from(start_time_ms);
        Self { start_time_ms, subject, property, iri, unit, exponent, count, possible_duplicates, min, max, sum, mean }
    }
}

impl TryFrom<AggregateJson> for Aggregate {
    type Error = String;

    fn try_from(json: AggregateJson) -> Result<Self, String> {
        let AggregateJson { start_time_ms, subject, property, iri, unit, exponent, count, possible_duplicates, .. } =
            json;
        let number = |text: &str| {
            parse_decimal(text, exponent).ok_or_else(|| format!("{text} is not a number with exponent {exponent}"))
        };
        let min = number(&json.min)?;
        let max = number(&json.max)?;
        let sum = number(&json.sum)?;
        let start_time_ms = start_time_ms.to();
        Ok(Self { start_time_ms, subject, property, iri, unit, exponent, count, possible_duplicates, min, max, sum })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn aggregate(sum: i64, count: u64, exponent: i8) -> Aggregate {
        let number = I512::try_from(sum).unwrap();
        let count = NonZeroU64::new(count).unwrap();
        Aggregate {
            start_time_ms: 0,
            subject: None,
            property: B256::ZERO,
            iri: None,
            unit: "Cel".into(),
            exponent,
            count,
            possible_duplicates: 1,
            min: number,
            max: number,
            sum: number,
        }
    }

    #[test]
    fn mean_is_rounded_half_to_even() {
        for (sum, count, exponent, mean) in [
            (4_301, 2, -2, "21.50500000"),
            (-2, 3, 0, "-0.666667"),
            (1, 2_000_000, 0, "0.000000"),
            (3, 2_000_000, 0, "0.000002"),
            (-5, 2_000_000, 0, "-0.000002"),
            (-1, 2_000_000, 0, "0.000000"),
            (1, 3, 8, "33333300"),
        ] {
            assert_eq!(aggregate(sum, count, exponent).mean(), mean);
        }
    }

    #[test]
    fn numbers_round_trip_as_decimal_strings() {
        for (sum, exponent, text) in
            [(2_150, -2, "21.50"), (-5, -3, "-0.005"), (0, -1, "0.0"), (0, 3, "0"), (-70, 2, "-7000")]
        {
            let json = serde_json::to_value(aggregate(sum, 1, exponent)).unwrap();
            assert_eq!(json["sum"], text);
            assert_eq!(serde_json::from_value::<Aggregate>(json).unwrap(), aggregate(sum, 1, exponent));
        }
        for (text, exponent) in [("21.5", -2), ("2150", -2), ("15", 1), ("", 0), (&"9".repeat(100), 0)] {
            assert_eq!(parse_decimal(text, exponent), None, "{text}");
        }
    }

    #[test]
    fn merges_pages() {
        let mut merged = aggregate(10, 1, 0);
        merged.merge(&aggregate(-4, 2, 0));
        assert_eq!([merged.min, merged.max, merged.sum].map(|number| merged.decimal(number)), ["-4", "10", "6"]);
        assert_eq!((merged.count.get(), merged.possible_duplicates, merged.mean()), (3, 2, "2.000000".into()));
    }
}
