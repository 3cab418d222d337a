//! JSON values that track their path, with parsers for geth's encodings of numbers, hashes and bytes.
//!
//! Values remain raw text until they are parsed as a specific type. This preserves all digits of a number (mainnet's
//! terminal total difficulty does not fit in a float), lets every error name its path, and detects duplicate fields.
use crate::error::FieldError;
use alloy_primitives::{Address, B256, Bytes, U256};
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::{collections::BTreeMap, fmt};

/// An unparsed JSON value and its path in the document.
#[derive(Debug, Clone)]
pub(crate) struct JsonValue<'a> {
    path: String,
    raw: &'a RawValue,
}

impl<'a> JsonValue<'a> {
    /// Returns the root value after checking that the document is well-formed JSON.
    pub(crate) fn document(json: &'a [u8]) -> Result<Self, FieldError> {
        let text = std::str::from_utf8(json).map_err(|error| {
            FieldError::new("JSON", format!("not UTF-8 text after byte {}; save it as UTF-8", error.valid_up_to()))
        })?;
        let raw = serde_json::from_str(text)
            .map_err(|error| FieldError::new("JSON", format!("{error}; the file must be one JSON object")))?;
        Ok(Self { path: String::new(), raw })
    }

    /// Wraps a value from another document, using `path` in errors.
    pub(crate) fn at(path: String, raw: &'a RawValue) -> Self {
        Self { path, raw }
    }

    /// Returns the JSON path, such as `config.pervade.validators[2].publicKey`. The root's path is `JSON`.
    pub(crate) fn path(&self) -> &str {
        if self.path.is_empty() { "JSON" } else { &self.path }
    }

    /// Returns the raw text of the value.
    pub(crate) fn text(&self) -> &'a str {
        self.raw.get()
    }

    pub(crate) fn is_null(&self) -> bool {
        self.text() == "null"
    }

    pub(crate) fn reject(&self, reason: impl Into<String>) -> FieldError {
        FieldError::new(self.path(), reason)
    }

    fn expected(&self, description: &str) -> FieldError {
        let text = self.text();
        let quoted: String = text.chars().take(QUOTED_CHARS_MAX).collect();
        let ellipsis = if quoted.len() < text.len() { "..." } else { "" };
        self.reject(format!("expected {description}, found {quoted}{ellipsis}"))
    }

    pub(crate) fn object(&self) -> Result<JsonObject<'a>, FieldError> {
        if !self.text().starts_with('{') {
            return Err(self.expected("an object"));
        }
        let entries = read(self.raw, EntriesVisitor).map_err(|error| self.reject(error.to_string()))?;
        let mut fields = BTreeMap::new();
        for (key, raw) in entries {
            let path = if self.path.is_empty() { key.clone() } else { format!("{}.{key}", self.path) };
            let value = Self { path, raw };
            if let Some(first) = fields.insert(key, value) {
                return Err(first.reject("the field appears twice; keep one"));
            }
        }
        Ok(JsonObject { path: self.path.clone(), fields })
    }

    pub(crate) fn array(&self) -> Result<Vec<Self>, FieldError> {
        if !self.text().starts_with('[') {
            return Err(self.expected("an array"));
        }
        let items = read(self.raw, ElementsVisitor).map_err(|error| self.reject(error.to_string()))?;
        Ok(items
            .into_iter()
            .enumerate()
            .map(|(index, raw)| Self { path: format!("{}[{index}]", self.path), raw })
            .collect())
    }

    pub(crate) fn bool(&self) -> Result<bool, FieldError> {
        match self.text() {
            "true" => Ok(true),
            "false" => Ok(false),
            _ => Err(self.expected("true or false")),
        }
    }

    pub(crate) fn string(&self) -> Result<String, FieldError> {
        serde_json::from_str(self.text()).map_err(|_| self.expected("a string"))
    }

    /// Parses an unsigned integer from a JSON number, a decimal string or a `0x` hexadecimal string.
    pub(crate) fn u256(&self) -> Result<U256, FieldError> {
        const EXPECTED: &str = "a whole number (digits, or a string in decimal or 0x hexadecimal)";
        let string;
        let text = if self.text().starts_with('"') {
            string = self.string()?;
            string.as_str()
        } else {
            self.text()
        };
        let (digits, radix) = match strip_prefix(text) {
            Some(hex) => (hex, 16),
            None => (text, 10),
        };
        if digits.is_empty() || !digits.chars().all(|digit| digit.is_digit(radix)) {
            return Err(self.expected(EXPECTED));
        }
        U256::from_str_radix(digits, u64::from(radix)).map_err(|_| self.reject("the number exceeds 256 bits"))
    }

    pub(crate) fn u64(&self) -> Result<u64, FieldError> {
        u64::try_from(self.u256()?)
            .map_err(|_| self.reject(format!("the number exceeds {} (64 bits): {}", u64::MAX, self.text())))
    }

    /// Parses hexadecimal bytes, with or without `0x`.
    pub(crate) fn bytes(&self) -> Result<Bytes, FieldError> {
        let string = self.hex_string()?;
        let digits = strip_prefix(&string).unwrap_or(&string);
        if digits.len() % 2 == 1 {
            return Err(self.reject(format!("an odd number of hex digits ({}); each byte needs two", digits.len())));
        }
        alloy_primitives::hex::decode(digits).map(Bytes::from).map_err(|_| self.expected("hexadecimal bytes"))
    }

    /// Parses a 32-byte hash from 64 hex digits, with or without `0x`.
    pub(crate) fn b256(&self) -> Result<B256, FieldError> {
        let bytes = self.bytes()?;
        B256::try_from(bytes.as_ref())
            .map_err(|_| self.reject(format!("{} bytes; expected 32 (64 hex digits)", bytes.len())))
    }

    /// Parses a 20-byte address from 40 hex digits, with or without `0x`.
    pub(crate) fn address(&self) -> Result<Address, FieldError> {
        let string = self.hex_string()?;
        address(&string).map_err(|reason| self.reject(reason))
    }

    /// Parses a storage value from up to 64 hex digits, padding it on the left.
    pub(crate) fn word(&self) -> Result<B256, FieldError> {
        let string = self.hex_string()?;
        word(&string).map_err(|reason| self.reject(reason))
    }

    fn hex_string(&self) -> Result<String, FieldError> {
        if !self.text().starts_with('"') {
            return Err(self.expected("a string of hexadecimal digits"));
        }
        self.string()
    }
}

/// The maximum number of characters of an invalid value that an error message quotes.
const QUOTED_CHARS_MAX: usize = 80;

/// The unconsumed fields of a JSON object. [`JsonObject::reject_unknown_fields`] reports any that remain after parsing.
#[derive(Debug)]
pub(crate) struct JsonObject<'a> {
    path: String,
    fields: BTreeMap<String, JsonValue<'a>>,
}

impl<'a> JsonObject<'a> {
    /// Removes and returns a field. As in geth, `null` is treated as absent.
    pub(crate) fn take(&mut self, key: &str) -> Option<JsonValue<'a>> {
        self.fields.remove(key).filter(|value| !value.is_null())
    }

    pub(crate) fn required(&mut self, key: &str) -> Result<JsonValue<'a>, FieldError> {
        self.take(key).ok_or_else(|| FieldError::new(self.path_of(key), "required, but missing"))
    }

    /// Removes a field and parses it with `reader`.
    pub(crate) fn read<T>(
        &mut self,
        key: &str,
        reader: impl FnOnce(&JsonValue<'a>) -> Result<T, FieldError>,
    ) -> Result<Option<T>, FieldError> {
        self.take(key).map(|value| reader(&value)).transpose()
    }

    pub(crate) fn path_of(&self, key: &str) -> String {
        if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) }
    }

    /// Returns the unconsumed fields, ordered by name.
    pub(crate) fn rest(&self) -> impl Iterator<Item = (&str, &JsonValue<'a>)> {
        self.fields.iter().map(|(key, value)| (key.as_str(), value))
    }

    /// Returns an error that lists the `known` fields if any field is unconsumed.
    pub(crate) fn reject_unknown_fields(&self, known: &[&str]) -> Result<(), FieldError> {
        match self.fields.values().next() {
            Some(value) => Err(value.reject(format!("unknown field; expected one of {}", known.join(", ")))),
            None => Ok(()),
        }
    }
}

/// Parses an address from 40 hex digits, with or without `0x`.
pub(crate) fn address(text: &str) -> Result<Address, String> {
    let digits = strip_prefix(text).unwrap_or(text);
    let bytes = alloy_primitives::hex::decode(digits).map_err(|_| "not an address: expected 40 hex digits")?;
    Address::try_from(bytes.as_slice())
        .map_err(|_| format!("not an address: {} hex digits instead of 40", digits.len()))
}

/// Parses a storage key or value from up to 64 hex digits, with or without `0x`, padding it on the left.
pub(crate) fn word(text: &str) -> Result<B256, String> {
    let digits = strip_prefix(text).unwrap_or(text);
    if digits.len() > 64 {
        return Err(format!("{} hex digits; a storage key or value has at most 64", digits.len()));
    }
    let bytes = alloy_primitives::hex::decode(format!("{digits:0>64}"))
        .map_err(|_| "not a storage key or value: expected hexadecimal digits")?;
    B256::try_from(bytes.as_slice()).map_err(|error| error.to_string())
}

fn strip_prefix(text: &str) -> Option<&str> {
    text.strip_prefix("0x").or_else(|| text.strip_prefix("0X"))
}

fn read<'a, S: DeserializeSeed<'a>>(raw: &'a RawValue, seed: S) -> Result<S::Value, serde_json::Error> {
    let mut deserializer = serde_json::Deserializer::from_str(raw.get());
    seed.deserialize(&mut deserializer)
}

/// A visitor that collects an object's entries in order, including duplicates.
struct EntriesVisitor;

impl<'a> DeserializeSeed<'a> for EntriesVisitor {
    type Value = Vec<(String, &'a RawValue)>;
    fn deserialize<D: Deserializer<'a>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'a> Visitor<'a> for EntriesVisitor {
    type Value = Vec<(String, &'a RawValue)>;
    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }
    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = map.next_entry()? {
            entries.push(entry);
        }
        Ok(entries)
    }
}

/// A visitor that collects an array's elements.
struct ElementsVisitor;

impl<'a> DeserializeSeed<'a> for ElementsVisitor {
    type Value = Vec<&'a RawValue>;
    fn deserialize<D: Deserializer<'a>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_seq(self)
    }
}

impl<'a> Visitor<'a> for ElementsVisitor {
    type Value = Vec<&'a RawValue>;
    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an array")
    }
    fn visit_seq<A: SeqAccess<'a>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = seq.next_element()? {
            items.push(item);
        }
        Ok(items)
    }
}
