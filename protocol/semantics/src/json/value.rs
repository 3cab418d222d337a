//! The value tree that self-describing formats decode into.
use crate::{number::Decimal, recovery::Flaw};
use std::collections::BTreeMap;

/// A JSON value, extended with the byte strings of CBOR and the ABI.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DocumentValue {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// An exact decimal number.
    Number(Decimal),
    /// A string.
    Text(String),
    /// A byte string. JSON input never produces one.
    Bytes(Vec<u8>),
    /// An ordered list of values.
    Array(Vec<DocumentValue>),
    /// A map with unique keys. The order of keys in the document is not preserved.
    Object(BTreeMap<String, DocumentValue>),
    /// An unreadable part of a device's payload. The public parsers never produce one, and it is written as `null`.
    Invalid(Flaw),
}

impl DocumentValue {
    /// Returns the member `name` if this is an object that has it.
    pub fn get(&self, name: &str) -> Option<&Self> {
        self.as_object()?.get(name)
    }

    /// Returns the string if this is one.
    pub fn as_text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// Returns the number if this is one.
    pub fn as_number(&self) -> Option<&Decimal> {
        if let Self::Number(number) = self { Some(number) } else { None }
    }

    /// Returns the boolean if this is one.
    pub fn as_bool(&self) -> Option<bool> {
        if let Self::Bool(value) = self { Some(*value) } else { None }
    }

    /// Returns the elements if this is an array.
    pub fn as_array(&self) -> Option<&[Self]> {
        if let Self::Array(elements) = self { Some(elements) } else { None }
    }

    /// Returns the members if this is an object.
    pub fn as_object(&self) -> Option<&BTreeMap<String, Self>> {
        if let Self::Object(members) = self { Some(members) } else { None }
    }
}
