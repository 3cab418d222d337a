//! Observations and their canonical form.
use super::TimeSource;
use crate::{
    error::Error,
    json::DocumentValue,
    limits::TEXT_BYTES_MAX,
    meter::Work,
    model::{POSITION_EXPONENT, Property, ValueKind, from_i256, to_i256},
    number::{Decimal, Rational, Rounding},
    raw_value::{RawValue, parse_bool},
};
use alloy_primitives::{B256, I256, U256, hex};
use num_bigint::BigInt;
use std::collections::BTreeMap;

/// A decoded value in canonical form, with its subject, property, unit and time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observation {
    /// The thing or asset that the observation describes.
    pub subject: B256,
    /// The Keccak-256 hash of the property's IRI.
    pub property: B256,
    /// The type of the value.
    pub kind: ValueKind,
    /// The value of a `Number`, `Bool` (0 or 1) or `Position`. A position holds the latitude in the high 128 bits and
    /// the longitude in the low 128 bits, in units of 1e-7 degree.
    pub number: I256,
    /// The decimal exponent. The actual value is `number * 10^exponent`.
    pub exponent: i8,
    /// The value of a `Text` or `Bytes` observation.
    pub data: Vec<u8>,
    /// The UCUM unit.
    pub unit: String,
    /// The observation time, in Unix milliseconds.
    pub time_ms: u64,
    /// The origin of the time.
    pub time_source: TimeSource,
}

/// 90 degrees, in units of 1e-7 degree.
const RIGHT_ANGLE: i128 = 900_000_000;

impl Observation {
    /// Converts the observation to a JSON object for display.
    pub fn to_value(&self, iri: &str) -> DocumentValue {
        let text = |text: String| DocumentValue::Text(text);
        let number = || {
            Decimal::new(from_i256(self.number), i32::from(self.exponent))
                .map_or(DocumentValue::Null, DocumentValue::Number)
        };
        let value = match self.kind {
            ValueKind::Number => number(),
            ValueKind::Bool => DocumentValue::Bool(self.number != I256::ZERO),
            ValueKind::Text => text(String::from_utf8_lossy(&self.data).into_owned()),
            ValueKind::Bytes => text(format!("0x{}", hex::encode(&self.data))),
            ValueKind::Position => {
                let (latitude, longitude) = unpack(self.number);
                let degrees = |number: i128| {
                    Decimal::new(number, i32::from(POSITION_EXPONENT))
                        .map_or(DocumentValue::Null, DocumentValue::Number)
                };
                let members = [("latitude", degrees(latitude)), ("longitude", degrees(longitude))];
                DocumentValue::Object(members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
            }
        };
        let members = [
            ("subject", text(self.subject.to_string())),
            ("property", text(iri.to_owned())),
            ("value", value),
            ("unit", text(self.unit.clone())),
            ("time", text(crate::calendar::write_rfc3339(self.time_ms))),
            ("timeSource", text(self.time_source.name().to_owned())),
        ];
        DocumentValue::Object(
            members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect::<BTreeMap<_, _>>(),
        )
    }

    /// Returns whether the observation is in canonical form for `property`. This is always true for the results of
    /// [`crate::Mapping::normalize`].
    pub fn is_canonical(&self, property: &Property) -> bool {
        let is_number = |exponent: i8| self.exponent == exponent && self.data.is_empty();
        let is_data = || self.number.is_zero() && self.exponent == 0 && self.data.len() <= TEXT_BYTES_MAX;
        let fits = match property.kind {
            ValueKind::Number => {
                is_number(property.exponent) && (property.minimum..=property.maximum).contains(&self.number)
            }
            ValueKind::Position => {
                let (latitude, longitude) = unpack(self.number);
                is_number(POSITION_EXPONENT) && position(latitude, longitude).is_some()
            }
            ValueKind::Bool => is_number(0) && (self.number.is_zero() || self.number == I256::ONE),
            ValueKind::Text => is_data() && std::str::from_utf8(&self.data).is_ok(),
            ValueKind::Bytes => is_data(),
        };
        fits && self.property == property.id && self.kind == property.kind && self.unit == property.unit
    }

    /// Returns the numeric value in the property's unit.
    pub(crate) fn rational(&self) -> Result<Rational, Error> {
        Ok(Decimal::new(from_i256(self.number), i32::from(self.exponent))?.to_rational())
    }
}

/// Returns an observation of a property that has no value, subject or time yet.
pub(super) fn unset(property: &Property) -> Observation {
    Observation {
        subject: B256::ZERO,
        property: property.id,
        kind: property.kind,
        number: I256::ZERO,
        exponent: 0,
        data: Vec::new(),
        unit: property.unit.clone(),
        time_ms: 0,
        time_source: TimeSource::Message,
    }
}

/// Converts a raw value, already in the property's unit, to a canonical observation. The caller must set the subject
/// and time.
///
/// # Errors
/// Returns [`Error::OutOfRange`] if the value is out of range, [`Error::Inexact`] if `exact` is set and rounding would
/// be needed, and [`Error::InvalidValue`] if the value has the wrong type.
pub(crate) fn observe(
    property: &Property,
    raw_value: &RawValue,
    exact: bool,
    work: &mut Work<'_>,
) -> Result<Observation, Error> {
    let kind = |needed| Error::InvalidValue { needed, found: raw_value.describe() };
    let mut observation = unset(property);

    match property.kind {
        ValueKind::Number => {
            let number = raw_value.number().ok_or_else(|| kind(raw_value.expected_number()))?;
            let rounding = if exact { Rounding::Exact } else { Rounding::HalfEven };
            let scaled = number.to_scaled(i32::from(property.exponent), rounding)?;
            let in_range = |number: &I256| (property.minimum..=property.maximum).contains(number);
            let number = to_i256(&scaled).filter(in_range);
            observation.number = number.ok_or_else(|| out_of_range(property, scaled))?;
            observation.exponent = property.exponent;
        }
        ValueKind::Bool => {
            let flag = match raw_value {
                RawValue::Bool(flag) => Some(*flag),
                RawValue::Text(text) => parse_bool(text),
                other => other.number().and_then(|number| {
                    if number == Rational::one() { Some(true) } else { number.is_zero().then_some(false) }
                }),
            };
            let flag = flag.ok_or_else(|| kind("true, false, 0 or 1 (use \"enum\" for other codes)"))?;
            observation.number = if flag { I256::ONE } else { I256::ZERO };
        }
        ValueKind::Text => observation.data = bounded(raw_value.text(work)?.into_bytes())?,
        ValueKind::Bytes => {
            observation.data = bounded(match raw_value {
                RawValue::Bytes(bytes) => bytes.clone(),
                RawValue::Text(text) => match text.strip_prefix("0x") {
                    Some(digits) => hex::decode(digits).map_err(|_| kind("a 0x-prefixed hexadecimal string"))?,
                    None => text.clone().into_bytes(),
                },
                _ => return Err(kind("bytes")),
            })?;
        }
        ValueKind::Position => return Err(kind("latitude and longitude")),
    }
    Ok(observation)
}

/// Builds a position observation from latitude and longitude in degrees.
///
/// # Errors
/// Returns [`Error::OutOfRange`] if either coordinate is out of range.
pub(crate) fn observe_position(property: &Property, degrees: [&Rational; 2]) -> Result<Observation, Error> {
    let out_of_range = |degrees: &Rational, limit: &str| Error::OutOfRange {
        property: property.id,
        iri: property.iri.clone(),
        value: RawValue::Number(degrees.clone()).describe(),
        limit: format!("outside ±{limit} degrees, the range"),
    };
    let mut scaled = [0i128; 2];
    for ((slot, degrees), limit) in scaled.iter_mut().zip(degrees).zip([RIGHT_ANGLE, RIGHT_ANGLE.saturating_mul(2)]) {
        let number = degrees.to_scaled(i32::from(POSITION_EXPONENT), Rounding::HalfEven)?;
        let number = i128::try_from(number).ok().filter(|number| number.unsigned_abs() <= limit.unsigned_abs());
        let bound = if limit == RIGHT_ANGLE { "90" } else { "180" };
        *slot = number.ok_or_else(|| out_of_range(degrees, bound))?;
    }
    let [latitude, longitude] = scaled;
    Ok(Observation { number: pack(latitude, longitude), exponent: POSITION_EXPONENT, ..unset(property) })
}

/// Packs a latitude and a longitude in units of 1e-7 degree, if they are in range.
pub(super) fn position(latitude: i128, longitude: i128) -> Option<I256> {
    let limit = RIGHT_ANGLE.unsigned_abs();
    let is_in_range = latitude.unsigned_abs() <= limit && longitude.unsigned_abs() <= limit.saturating_mul(2);
    is_in_range.then(|| pack(latitude, longitude))
}

/// Builds the error that names the bound that a value violates.
fn out_of_range(property: &Property, scaled: BigInt) -> Error {
    let is_above = scaled > from_i256(property.maximum);
    let describe = |number: BigInt| match Decimal::new(number, i32::from(property.exponent)) {
        Ok(number) => RawValue::Number(number.to_rational()).describe(),
        Err(_) => "a number with too many digits".to_owned(),
    };
    let limit = describe(from_i256(if is_above { property.maximum } else { property.minimum }));
    let side = if is_above { format!("above {limit}, the maximum") } else { format!("below {limit}, the minimum") };
    Error::OutOfRange { property: property.id, iri: property.iri.clone(), value: describe(scaled), limit: side }
}

/// Packs the latitude into the high 128 bits and the longitude into the low 128 bits.
fn pack(latitude: i128, longitude: i128) -> I256 {
    let high = U256::from_be_slice(&latitude.to_be_bytes()).wrapping_shl(128);
    I256::from_raw(high | U256::from_be_slice(&longitude.to_be_bytes()))
}

/// Unpacks a position into latitude and longitude, in units of 1e-7 degree.
pub(crate) fn unpack(number: I256) -> (i128, i128) {
    let bytes = number.to_be_bytes::<32>();
    let half = |from: usize| {
        let bytes = bytes.get(from..).and_then(|bytes| bytes.first_chunk::<16>()).copied().unwrap_or_default();
        i128::from_be_bytes(bytes)
    };
    (half(0), half(16))
}

fn bounded(bytes: Vec<u8>) -> Result<Vec<u8>, Error> {
    if bytes.len() > TEXT_BYTES_MAX { Err(Error::limit("bytes of a value", TEXT_BYTES_MAX)) } else { Ok(bytes) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Format, Mapping, SemanticModel, WorkCounter};

    #[test]
    fn canonical_values_reach_the_limits_of_their_kind() {
        let model = br#"{"iri":"urn:m","properties":[
            {"iri":"urn:s","kind":"Text"}, {"iri":"urn:b","kind":"Bool"}, {"iri":"urn:p","kind":"Position"}]}"#;
        let model = SemanticModel::parse(model).unwrap();
        let [text, flag, position] = [0, 1, 2].map(|index: usize| &model.properties()[index]);
        let of_length = |bytes| {
            observe(text, &RawValue::Text("x".repeat(bytes)), false, &mut Work::new(&mut WorkCounter::default()))
        };
        assert_eq!(of_length(TEXT_BYTES_MAX + 1), Err(Error::limit("bytes of a value", TEXT_BYTES_MAX)));
        let mut longest = of_length(TEXT_BYTES_MAX).unwrap();
        assert!(longest.is_canonical(text));
        longest.data.push(b'x');
        assert!(!longest.is_canonical(text));
        assert!(
            observe(flag, &RawValue::Bool(false), false, &mut Work::new(&mut WorkCounter::default()))
                .unwrap()
                .is_canonical(flag)
        );
        let mut place = observe_position(position, [&Rational::zero(); 2]).unwrap();
        for (longitude, is_canonical) in [(1_800_000_000, true), (1_800_000_001, false), (-1_800_000_001, false)] {
            place.number = pack(0, longitude);
            assert_eq!(place.is_canonical(position), is_canonical, "{longitude}");
        }
    }

    #[test]
    fn decoded_observations_are_canonical_and_altered_ones_are_not() {
        let model = br#"{"iri":"urn:m","properties":[
            {"iri":"urn:t","unit":"Cel","exponent":-1,"minimum":-40,"maximum":85},
            {"iri":"urn:p","kind":"Position","unit":"deg"}, {"iri":"urn:b","kind":"Bool"}, {"iri":"urn:s","kind":"Text"}]}"#;
        let model = SemanticModel::parse(model).unwrap();
        let program = br#"{"observations":[{"property":"urn:t","value":"$.t"},{"property":"urn:b","value":"$.b"},
            {"property":"urn:p","position":{"latitude":"$.y","longitude":"$.x"}},{"property":"urn:s","value":"$.s"}]}"#;
        let mapping = Mapping::compile(&model, Format::Json, program).unwrap();
        let payload = br#"{"t":21.5,"b":true,"x":-180,"y":90,"s":"on"}"#;
        let found = mapping.normalize(B256::ZERO, payload, 7, &mut WorkCounter::default()).unwrap();
        assert_eq!(found.len(), 4);
        let property_of = |observation: &Observation| {
            model.properties().iter().find(|known| known.id == observation.property).unwrap()
        };
        let changes: [fn(&mut Observation); 6] = [
            |observation| observation.exponent = 1,
            |observation| observation.number = I256::MAX,
            |observation| observation.unit.push('x'),
            |observation| observation.data = vec![0xff],
            |observation| observation.property = B256::ZERO,
            |observation| observation.kind = ValueKind::Bytes,
        ];
        for observation in found {
            assert!(observation.is_canonical(property_of(&observation)), "{observation:?}");
            for (index, change) in changes.iter().enumerate() {
                let mut other = observation.clone();
                change(&mut other);
                assert!(!other.is_canonical(property_of(&observation)), "{index}: {other:?}");
            }
        }
    }
}
