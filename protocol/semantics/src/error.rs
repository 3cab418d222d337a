//! The crate's error type.
use crate::{calendar::write_rfc3339, json::quoted};
use alloy_primitives::B256;

/// The label of the step limit. Exceeding it ends the decoding of the payload.
pub(crate) const STEPS: &str = "steps";
/// The label of the work limit. Exceeding it fails the payload.
pub(crate) const WORK: &str = "work units";
/// The label of the observation limit. Exceeding it ends the decoding of the payload.
pub(crate) const OBSERVATIONS: &str = "observations";

/// An error from validating a model, compiling a mapping, decoding a payload or converting a number.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The model is invalid.
    #[error("invalid model: {at}: {reason}")]
    InvalidModel {
        /// The location of the error, as a JSON pointer or a field name.
        at: String,
        /// A description of the problem.
        reason: String,
    },
    /// The mapping document is invalid.
    #[error("invalid mapping: {at}: {reason}")]
    InvalidMapping {
        /// The location of the error: a JSON pointer into the document, or `byte N` if the document is not valid JSON.
        at: String,
        /// A description of the problem.
        reason: String,
    },
    /// A JSONPath query violates RFC 9535 or uses an unsupported feature.
    #[error("invalid query at byte {offset}: {reason}")]
    InvalidQuery {
        /// The byte offset in the query.
        offset: usize,
        /// A description of the problem.
        reason: &'static str,
    },
    /// The payload is not valid in its format.
    #[error("malformed payload at byte {offset}: {reason}")]
    MalformedPayload {
        /// The byte offset in the payload. For SenML and EPCIS errors it can be the index of the record or event.
        offset: usize,
        /// A description of the problem.
        reason: &'static str,
    },
    /// A unit is not valid UCUM or has no exact conversion.
    #[error("unit {}: {reason}", quoted(.unit))]
    InvalidUnit {
        /// The unit expression.
        unit: String,
        /// A description of the problem.
        reason: String,
    },
    /// Two units have different dimensions.
    #[error("cannot convert {} to {}", quoted(.from), quoted(.to))]
    Incommensurable {
        /// The source unit.
        from: String,
        /// The target unit.
        to: String,
    },
    /// The result cannot be represented exactly at the requested precision.
    #[error("the result cannot be represented exactly at the requested precision")]
    Inexact,
    /// A value is outside its property's range.
    #[error("{value} is {limit} of {iri}")]
    OutOfRange {
        /// The Keccak-256 hash of the property's IRI.
        property: B256,
        /// The property's IRI.
        iri: String,
        /// The value, in the property's unit.
        value: String,
        /// The violated bound, for example `above 100, the maximum`.
        limit: String,
    },
    /// A value has the wrong type or format.
    #[error("expected {needed}, found {found}")]
    InvalidValue {
        /// A description of the expected value.
        needed: &'static str,
        /// A description of the actual value.
        found: String,
    },
    /// A required value is missing.
    #[error("no value")]
    NoValue,
    /// The payload has no timestamp where the mapping expects one.
    #[error("the time was not found in the payload")]
    TimeNotFound,
    /// A timestamp lies further before its message than the mapping tolerates.
    #[error("the time {} is more than {} before the message's time", write_rfc3339(*.time_ms), span(*.tolerance_seconds))]
    TimeTooOld {
        /// The timestamp in Unix milliseconds.
        time_ms: u64,
        /// The mapping's past tolerance.
        tolerance_seconds: u64,
    },
    /// A timestamp lies further after its message than the mapping tolerates.
    #[error("the time {} is more than {} after the message's time", write_rfc3339(*.time_ms), span(*.tolerance_seconds))]
    TimeAhead {
        /// The timestamp in Unix milliseconds.
        time_ms: u64,
        /// The mapping's future tolerance.
        tolerance_seconds: u64,
    },
    /// The input exceeds one of the [`limits`](crate::limits).
    #[error("{what} exceed the limit of {limit}")]
    LimitExceeded {
        /// The quantity that is limited.
        what: &'static str,
        /// The maximum amount.
        limit: u64,
    },
    /// A number to encode has bits outside the mask of its binary field.
    #[error(
        "the field {field} cannot hold {raw}, which has bits outside its mask {mask}; change the value or the mask"
    )]
    OutsideMask {
        /// The field's name, or its offset if it is defined in a rule.
        field: String,
        /// The raw number, in hexadecimal.
        raw: String,
        /// The mask, in hexadecimal.
        mask: String,
        /// The size of the field in bits.
        bits: u64,
    },
    /// The [`Meter`](crate::Meter) ran out of budget.
    #[error("work budget exhausted")]
    OutOfWork,
}

impl Error {
    pub(crate) fn payload(offset: usize, reason: &'static str) -> Self {
        Self::MalformedPayload { offset, reason }
    }

    pub(crate) fn mapping(at: impl Into<String>, reason: impl Into<String>) -> Self {
        Self::InvalidMapping { at: at.into(), reason: reason.into() }
    }

    /// Returns whether the error affects only one value, so that the rest of the payload can still be used.
    pub(crate) fn affects_one_value(&self) -> bool {
        match self {
            Self::OutOfWork => false,
            Self::LimitExceeded { what, .. } => !matches!(*what, STEPS | WORK | OBSERVATIONS),
            _ => true,
        }
    }

    pub(crate) fn limit(what: &'static str, limit: usize) -> Self {
        Self::LimitExceeded { what, limit: u64::try_from(limit).unwrap_or(u64::MAX) }
    }
}

/// Formats a duration in seconds, or in days if it is several whole days.
fn span(seconds: u64) -> String {
    match (seconds / 86_400, seconds % 86_400) {
        (days @ 2.., 0) => format!("{days} days"),
        _ => format!("{seconds} s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_payload_strings_without_unicode_escapes() {
        // A combining mark without a base letter, and a character that older compilers' Unicode tables lack.
        let unit = "\u{301}\u{1fae9}\"\\\n".to_owned();
        let error = Error::InvalidUnit { unit, reason: "unknown".to_owned() };
        assert_eq!(error.to_string(), "unit \"\u{301}\u{1fae9}\\\"\\\\\\n\": unknown");
        let error = Error::Incommensurable { from: "m".to_owned(), to: "°".to_owned() };
        assert_eq!(error.to_string(), "cannot convert \"m\" to \"°\"");
    }

    #[test]
    fn gives_a_tolerance_in_days_if_it_is_several_whole_days() {
        assert_eq!([30, 86_400, 172_800, 172_801].map(span), ["30 s", "86400 s", "2 days", "172801 s"]);
    }
}
