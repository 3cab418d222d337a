//! Finds signed records in a message that only carries them, such as an OCPP call. This never happens in a block.
use super::{Mapping, signed::decoded};
use crate::{
    json::{self, DocumentValue},
    limits::DEPTH_MAX,
    meter::{Work, WorkCounter},
};
use alloy_primitives::B256;

/// The most JSON documents that can be nested in each other's strings. OCPP 1.6 needs two.
const DOCUMENTS_MAX: usize = 3;

impl Mapping {
    /// Returns the signed records among the strings of a JSON message, as text, hexadecimal or base64. Each is a payload
    /// for this mapping. The result is empty unless one of them can be decoded, and then includes the damaged ones.
    pub fn records_in(&self, message: &[u8]) -> Vec<Vec<u8>> {
        let Some(rule) = &self.signature_rule else { return Vec::new() };
        let Ok(document) = json::parse(message, DEPTH_MAX) else { return Vec::new() };
        let mut records = Vec::new();
        collect(&document, 1, &mut records);
        records.retain(|record| rule.split(record, &mut Work::new(&mut WorkCounter::default())).is_ok());
        let is_valid = |record: &Vec<u8>| self.read(B256::ZERO, record, 0, &mut WorkCounter::default()).is_ok();
        if records.iter().any(is_valid) { records } else { Vec::new() }
    }
}

fn collect(value: &DocumentValue, documents: usize, found: &mut Vec<Vec<u8>>) {
    match value {
        DocumentValue::Array(elements) => elements.iter().for_each(|it| collect(it, documents, found)),
        DocumentValue::Object(members) => members.values().for_each(|it| collect(it, documents, found)),
        DocumentValue::Text(text) => {
            let bytes = decoded(text.as_bytes());
            match json::parse(&bytes, DEPTH_MAX) {
                Ok(inner) if documents < DOCUMENTS_MAX => collect(&inner, documents.saturating_add(1), found),
                _ => found.push(bytes),
            }
        }
        _ => {}
    }
}
