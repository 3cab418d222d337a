//! Defines, extends and loads models.
//!
//! A model never changes, so nobody needs a permission to extend one. The extension is another model, whose ID commits to
//! the revisions before it. It affects only the things whose owners choose one of its mappings.
use super::{
    ISemantics, MODELS,
    errors::{revert, unknown_model},
    load_document, store_document,
};
use crate::{Frame, PrecompileError};
use alloy_primitives::B256;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::ModelDocument;
use pervade_semantics::{Property, SemanticModel};

/// The IDs of a model and of the revisions that it extends.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ModelLineage {
    /// The model's own ID.
    pub id: B256,
    /// The earlier revisions, oldest first.
    pub earlier: Vec<B256>,
}

impl ModelLineage {
    /// Returns the ID of each revision, oldest first.
    pub fn revisions(&self) -> impl Iterator<Item = B256> {
        self.earlier.iter().copied().chain([self.id])
    }

    /// Returns whether the model's readings count as those of `model`.
    pub fn includes(&self, model: B256) -> bool {
        self.revisions().any(|revision| revision == model)
    }

    /// Returns the ID under which a reader of the model `wanted` sees this one: `wanted` if it is included.
    pub fn seen_from(&self, wanted: B256) -> B256 {
        if self.includes(wanted) { wanted } else { self.id }
    }
}

/// A defined model.
pub(super) struct LoadedModel {
    pub(super) lineage: ModelLineage,
    pub(super) definition: SemanticModel,
}

pub(super) fn define(frame: &mut Frame<'_>, call: ISemantics::defineModelCall) -> Result<B256, PrecompileError> {
    store(frame, ModelDocument { iri: call.iri, properties: call.properties, earlier: Vec::new() })
}

pub(super) fn extend(frame: &mut Frame<'_>, call: ISemantics::extendModelCall) -> Result<B256, PrecompileError> {
    let base = document(frame, call.base)?;
    if call.added.is_empty() {
        let reason = "added: must contain at least one property";
        return Err(PrecompileError::with_diagnostic(&ISemantics::InvalidModel {}, reason));
    }
    store(frame, base.extended(call.base, call.added))
}

/// Validates and stores a model unless it exists, and returns its ID.
fn store(frame: &mut Frame<'_>, model: ModelDocument) -> Result<B256, PrecompileError> {
    let document = model.encode();
    frame.charge_words(document.len(), frame.rules().gas.model_word)?;
    let id = frame.keccak(&document)?;
    let slot = frame.mapping(MODELS, id)?;
    if !frame.load(SEMANTICS_ADDRESS, slot)?.is_zero() {
        return Ok(id);
    }
    for property in &model.properties {
        frame.charge(frame.rules().work.step)?;
        frame.charge_words(property.iri.len(), frame.rules().gas.keccak_word)?;
        frame.charge(
            frame.rules().work.unit_byte.saturating_mul(u64::try_from(property.unit.len()).unwrap_or(u64::MAX)),
        )?;
    }
    // The check for duplicates compares each property with all earlier ones.
    let pairs = model.properties.len().saturating_mul(model.properties.len());
    frame.charge(u64::try_from(pairs).unwrap_or(u64::MAX))?;
    let properties = model.properties.iter().map(property).collect::<Result<_, _>>()?;
    SemanticModel::new(model.iri.clone(), properties).map_err(revert)?;
    store_document(frame, slot, &document)?;
    frame.emit(SEMANTICS_ADDRESS, &ISemantics::ModelDefined { model: id, iri: model.iri })?;
    Ok(id)
}

pub(super) fn model_of(
    frame: &mut Frame<'_>,
    call: ISemantics::modelOfCall,
) -> Result<ISemantics::modelOfReturn, PrecompileError> {
    let ModelDocument { iri, properties, .. } = document(frame, call.model)?;
    Ok(ISemantics::modelOfReturn { iri, properties })
}

pub(super) fn revisions_of(
    frame: &mut Frame<'_>,
    call: ISemantics::revisionsOfCall,
) -> Result<Vec<ISemantics::Revision>, PrecompileError> {
    Ok(document(frame, call.model)?.earlier)
}

/// Returns whether a model is defined, and has this property with values that are neither numbers nor booleans.
pub(crate) fn is_without_numbers(frame: &mut Frame<'_>, model: B256, property: B256) -> Result<bool, PrecompileError> {
    use ISemantics::ValueKind::{Bytes, Position, Text};
    match document(frame, model) {
        Ok(model) => {
            Ok(model.properties.iter().any(|it| it.property == property && matches!(it.kind, Text | Bytes | Position)))
        }
        Err(PrecompileError::Revert(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Loads the model with this ID.
pub(super) fn load(frame: &mut Frame<'_>, id: B256) -> Result<LoadedModel, PrecompileError> {
    let ModelDocument { iri, properties, earlier } = document(frame, id)?;
    let properties = properties.iter().map(property).collect::<Result<_, _>>()?;
    let sizes = earlier.iter().map(|revision| revision.properties.into()).collect();
    Ok(LoadedModel {
        lineage: ModelLineage { id, earlier: earlier.iter().map(|revision| revision.model).collect() },
        definition: SemanticModel::from_validated(iri, properties).with_earlier_revisions(sizes),
    })
}

/// Loads a model, or returns `None` if it is not defined.
pub(super) fn find(frame: &mut Frame<'_>, id: B256) -> Result<Option<LoadedModel>, PrecompileError> {
    match load(frame, id) {
        Ok(model) => Ok(Some(model)),
        Err(PrecompileError::Revert(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

fn document(frame: &mut Frame<'_>, id: B256) -> Result<ModelDocument, PrecompileError> {
    let document = load_document(frame, MODELS, id)?.ok_or_else(|| unknown_model(id))?.bytes;
    frame.charge_words(document.len(), frame.rules().gas.abi_word)?;
    ModelDocument::decode(&document).ok_or_else(|| unknown_model(id))
}

fn property(property: &ISemantics::Property) -> Result<Property, PrecompileError> {
    let (kind, is_counter) = Property::kind_from_abi(property.kind as u8)
        .ok_or_else(|| PrecompileError::with_diagnostic(&ISemantics::InvalidModel {}, "unknown value kind"))?;
    Ok(Property {
        id: property.property,
        iri: property.iri.clone(),
        kind,
        unit: property.unit.clone(),
        exponent: property.exponent,
        minimum: property.minimum,
        maximum: property.maximum,
        is_counter,
    })
}
