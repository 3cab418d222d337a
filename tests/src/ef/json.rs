//! Helpers that read the fields of a JSON test fixture.
use super::Verdict;
use alloy_primitives::{Address, B256, Bytes, U256, hex};
use serde_json::Value;

/// Returns a test failure with the given cause.
pub(super) fn failed<T>(cause: impl Into<String>) -> Result<T, Verdict> {
    Err(Verdict::Failed(cause.into()))
}

/// Returns a required string field.
pub(super) fn text<'a>(object: &'a Value, field: &str) -> Result<&'a str, Verdict> {
    object[field].as_str().ok_or_else(|| Verdict::Failed(format!("the test has no string field {field}")))
}

/// Decodes a hex string.
pub(super) fn bytes(value: &str) -> Result<Bytes, Verdict> {
    Ok(hex::decode(value)?.into())
}

/// Parses a `0x`-prefixed hex number or a decimal number.
pub(super) fn number(value: &str) -> Result<U256, Verdict> {
    let (digits, radix) = match value.strip_prefix("0x") {
        Some("") => ("0", 16),
        Some(digits) => (digits, 16),
        None => (value, 10),
    };
    Ok(U256::from_str_radix(digits, radix)?)
}

/// Returns an optional number field.
pub(super) fn number_field(object: &Value, field: &str) -> Result<Option<U256>, Verdict> {
    object[field].as_str().map(number).transpose()
}

/// Returns an optional 64-bit number field.
pub(super) fn u64_field(object: &Value, field: &str) -> Result<Option<u64>, Verdict> {
    Ok(number_field(object, field)?.map(u64::try_from).transpose()?)
}

/// Returns an optional hash field, padding shorter values with leading zeros.
pub(super) fn hash_field(object: &Value, field: &str) -> Result<Option<B256>, Verdict> {
    Ok(number_field(object, field)?.map(B256::from))
}

/// Returns an optional address field.
pub(super) fn address_field(object: &Value, field: &str) -> Result<Option<Address>, Verdict> {
    object[field].as_str().map(|text| Ok(text.parse()?)).transpose()
}
