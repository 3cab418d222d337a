//! [`ModelDocument`]: a model as the Semantics precompile stores it.
use crate::ISemantics::{Property, Revision};
use alloc::{string::String, vec::Vec};
use alloy_primitives::{B256, keccak256};
use alloy_sol_types::SolValue;

/// The first word of a document with earlier revisions: the offset of its IRI, which follows three words instead of two.
const EXTENSION_OFFSET: B256 = B256::with_last_byte(3 * 32);

/// A model. Its ID is the hash of its encoding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModelDocument {
    /// The model's IRI.
    pub iri: String,
    /// All properties, starting with those of the earlier revisions.
    pub properties: Vec<Property>,
    /// The models that this one extends, oldest first.
    pub earlier: Vec<Revision>,
}

impl ModelDocument {
    /// Decodes a stored document.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes.starts_with(EXTENSION_OFFSET.as_slice()) {
            let (iri, properties, earlier) = <(String, Vec<Property>, Vec<Revision>)>::abi_decode_params(bytes).ok()?;
            return Some(Self { iri, properties, earlier });
        }
        let (iri, properties) = <(String, Vec<Property>)>::abi_decode_params(bytes).ok()?;
        Some(Self { iri, properties, earlier: Vec::new() })
    }

    /// Returns `abi.encode(iri, properties)`, or `abi.encode(iri, properties, earlier)` for an extension.
    pub fn encode(&self) -> Vec<u8> {
        match self.earlier.is_empty() {
            true => (self.iri.clone(), self.properties.clone()).abi_encode_params(),
            false => (self.iri.clone(), self.properties.clone(), self.earlier.clone()).abi_encode_params(),
        }
    }

    /// Returns the model's ID.
    pub fn id(&self) -> B256 {
        keccak256(self.encode())
    }

    /// Returns the next revision of this model, whose ID is `id`.
    #[must_use]
    pub fn extended(mut self, id: B256, added: Vec<Property>) -> Self {
        self.earlier.push(Revision { model: id, properties: u8::try_from(self.properties.len()).unwrap_or(u8::MAX) });
        self.properties.extend(added);
        self
    }
}
