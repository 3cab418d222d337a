//! Read-only mapping queries for the rest of the node.
use super::{ModelLineage, bindings, mappings};
use crate::{Frame, PrecompileError};
use alloy_primitives::{Address, B256};
use pervade_semantics::Mapping;
use std::sync::Arc;

/// A defined mapping. It is immutable, because its ID is the hash of its definition.
#[derive(Debug, Clone)]
pub struct StoredMapping {
    /// The ID of the mapping's model.
    pub model: ModelLineage,
    /// The compiled mapping.
    pub mapping: Arc<Mapping>,
    /// The size of the mapping document in bytes.
    pub program_bytes: usize,
}

impl StoredMapping {
    /// Returns the ID and IRI of each property of the model.
    pub fn iris(&self) -> impl Iterator<Item = (B256, &str)> {
        self.mapping.model().properties().iter().map(|property| (property.id, property.iri.as_str()))
    }
}

/// Loads a mapping.
///
/// # Errors
/// Returns an error if the mapping does not exist or the state cannot be read.
pub fn mapping(frame: &mut Frame<'_>, id: B256) -> Result<StoredMapping, PrecompileError> {
    let found = mappings::load(frame, id)?;
    Ok(StoredMapping { model: found.model, mapping: found.mapping, program_bytes: found.program_bytes })
}

/// Returns the documents whose hashes are the IDs of a mapping and of its model, or none if it does not exist.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn mapping_documents(frame: &mut Frame<'_>, id: B256) -> Result<Vec<Vec<u8>>, PrecompileError> {
    let Some(mapping) = super::load_document(frame, super::MAPPINGS, id)? else { return Ok(Vec::new()) };
    let model = mapping.bytes.first_chunk().map(|model| B256::new(*model)).unwrap_or_default();
    let model = super::load_document(frame, super::MODELS, model)?;
    Ok([mapping].into_iter().chain(model).map(|document| document.bytes.to_vec()).collect())
}

/// Returns the size by which the observation index charges for loading a mapping, or zero if it does not exist.
///
/// It is that of the mapping's document plus one byte per word of its model, which takes about as long to load.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn mapping_bytes(frame: &mut Frame<'_>, id: B256) -> Result<usize, PrecompileError> {
    let documents = mapping_documents(frame, id)?;
    let [mapping, model] = documents.as_slice() else { return Ok(0) };
    Ok(mapping.len().saturating_add(model.len().div_ceil(32)))
}

/// Returns the mapping that is bound to a contract's event (by topic 0) or function (by selector), or zero.
///
/// # Errors
/// Returns an error if the state cannot be read.
pub fn binding(frame: &mut Frame<'_>, contract: Address, key: B256) -> Result<B256, PrecompileError> {
    bindings::binding(frame, contract, key)
}
