//! The latest values of a thing, in a form that is small and quick to compare.
use super::VALUES_MAX;
use alloy_primitives::{B256, I256, U64, hex};
use pervade_contracts::ISemantics::ValueKind;
use pervade_storage::ObservationRecord;
use serde::Serialize;
use std::{cmp::Ordering, sync::Arc};

/// The maximum number of bytes that are kept of a string or a byte string.
const DATA_BYTES_MAX: usize = 64;
/// The number of position units in a degree.
pub(super) const UNITS_PER_DEGREE: f64 = 1e7;

/// A property in one unit. Values are only compared within a column.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Column {
    pub(super) property: B256,
    pub(super) iri: Option<String>,
    pub(super) unit: String,
}

/// A WGS 84 position in degrees.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(super) struct Position {
    pub(super) latitude: f64,
    pub(super) longitude: f64,
}

/// A value for display. The observation index has the exact one.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(tag = "kind", content = "value", rename_all = "camelCase")]
pub(super) enum Reading {
    Number(f64),
    Text(Box<str>),
    Bool(bool),
    Bytes(Box<str>),
    Position(Position),
}

impl Reading {
    fn of(record: &ObservationRecord) -> Self {
        let data = record.data.get(..DATA_BYTES_MAX).unwrap_or(&record.data[..]);
        match ValueKind::try_from(record.kind) {
            Ok(ValueKind::Number) => Self::Number(to_float(I256::from_raw(record.number), record.exponent)),
            Ok(ValueKind::Bool) => Self::Bool(!record.number.is_zero()),
            Ok(ValueKind::Text) => Self::Text(String::from_utf8_lossy(data).into()),
            Ok(ValueKind::Position) => {
                // Each coordinate fits in the low 64 bits of its half.
                let [longitude, _, latitude, _] = record.number.into_limbs();
                let degrees = |units: u64| units.cast_signed() as f64 / UNITS_PER_DEGREE;
                Self::Position(Position { latitude: degrees(latitude), longitude: degrees(longitude) })
            }
            _ => Self::Bytes(hex::encode_prefixed(data).into()),
        }
    }

    /// Orders values by kind and then by content. Positions run from south to north.
    pub(super) fn compare(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Number(one), Self::Number(other)) => one.total_cmp(other),
            (Self::Bool(one), Self::Bool(other)) => one.cmp(other),
            (Self::Text(one), Self::Text(other)) | (Self::Bytes(one), Self::Bytes(other)) => one.cmp(other),
            (Self::Position(one), Self::Position(other)) => one.latitude.total_cmp(&other.latitude),
            _ => self.rank().cmp(&other.rank()),
        }
    }

    const fn rank(&self) -> u8 {
        match self {
            Self::Number(_) => 0,
            Self::Text(_) => 1,
            Self::Bool(_) => 2,
            Self::Bytes(_) => 3,
            Self::Position(_) => 4,
        }
    }
}

/// Returns the floating-point number that is closest to `number * 10^exponent`.
pub(super) fn to_float(number: I256, exponent: i8) -> f64 {
    match (i32::try_from(number), exponent) {
        // Both operands are exact, so the quotient is rounded correctly.
        (Ok(small), -9..=0) => f64::from(small) / f64::from(10_u32.pow(exponent.unsigned_abs().into())),
        _ => format!("{number}e{exponent}").parse().unwrap_or_default(),
    }
}

/// The latest value of one property.
#[derive(Debug, Clone)]
pub(super) struct LatestValue {
    pub(super) column: Arc<Column>,
    pub(super) reading: Reading,
    pub(super) time_ms: u64,
    /// The block and the log, which decide between values with the same time.
    message: (u64, Option<u32>),
}

impl LatestValue {
    pub(super) fn new(column: Arc<Column>, block: u64, record: &ObservationRecord) -> Self {
        Self { column, reading: Reading::of(record), time_ms: record.time_ms, message: (block, record.log) }
    }

    pub(super) fn json(&self) -> ValueJson<'_> {
        ValueJson { column: &self.column, reading: &self.reading, time_ms: U64::from(self.time_ms) }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ValueJson<'a> {
    #[serde(flatten)]
    column: &'a Column,
    #[serde(flatten)]
    reading: &'a Reading,
    time_ms: U64,
}

/// The latest value of each property of a thing, for any subject.
#[derive(Debug, Clone, Default)]
pub(super) struct LatestValues {
    values: Vec<LatestValue>,
    /// The newest event time of any reading, in Unix milliseconds.
    pub(super) last_time_ms: Option<u64>,
    /// The newest position.
    pub(super) position: Option<Position>,
}

impl LatestValues {
    /// Keeps a value unless a newer one is known. As in the state, the first value of the last message wins a tie.
    pub(super) fn offer(&mut self, value: LatestValue) {
        self.last_time_ms = self.last_time_ms.max(Some(value.time_ms));
        let is_position = matches!(value.reading, Reading::Position(_));
        match self.values.iter().position(|known| known.column.property == value.column.property) {
            Some(at) if (self.values[at].time_ms, self.values[at].message) < (value.time_ms, value.message) => {
                self.values[at] = value;
            }
            None if self.values.len() < VALUES_MAX => {
                self.values.reserve_exact(1);
                self.values.push(value);
            }
            _ => return,
        }
        if is_position {
            let positions = self.values.iter().filter_map(|value| match value.reading {
                Reading::Position(position) => Some((value.time_ms, position)),
                _ => None,
            });
            self.position = positions.max_by_key(|(time_ms, _)| *time_ms).map(|(_, position)| position);
        }
    }

    pub(super) fn all(&self) -> &[LatestValue] {
        &self.values
    }

    pub(super) fn get(&self, property: B256, unit: &str) -> Option<&Reading> {
        let found = self.values.iter().find(|value| value.column.property == property && value.column.unit == unit);
        found.map(|value| &value.reading)
    }
}
