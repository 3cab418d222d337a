//! Helpers for asserting that a genesis file is rejected.
use pervade_chainspec::{ChainSpec, ChainSpecError};
use serde_json::Value;

/// Asserts that `json` is rejected at `field` with a message that contains `reason`.
pub fn assert_rejected(json: &[u8], field: &str, reason: &str) {
    match ChainSpec::from_json("test.json", json) {
        Err(ChainSpecError::Field { file, field: found, reason: found_reason }) => {
            assert_eq!(file, "test.json");
            assert_eq!(found, field, "reason: {found_reason}");
            assert!(found_reason.contains(reason), "{field}: {found_reason:?} does not contain {reason:?}");
        }
        other => panic!("{field}: expected a field error ({reason}), got {other:?}"),
    }
}

/// Sets the field at a JSON pointer, or removes it if `value` is `None`, and returns the serialized genesis.
pub fn with_field(mut genesis: Value, pointer: &str, value: Option<Value>) -> Vec<u8> {
    let (parent, key) = pointer.rsplit_once('/').unwrap();
    let parent = genesis.pointer_mut(parent).unwrap();
    match (parent, value) {
        (Value::Object(fields), Some(value)) => drop(fields.insert(key.to_owned(), value)),
        (Value::Object(fields), None) => drop(fields.remove(key).unwrap()),
        (Value::Array(items), Some(value)) => items[key.parse::<usize>().unwrap()] = value,
        _ => panic!("no field at {pointer}"),
    }
    genesis.to_string().into_bytes()
}
