//! Defines and loads models.
use super::{
    ISemantics, MODELS,
    errors::{revert, unknown_model},
    load_document, store_document,
};
use crate::{Frame, PrecompileError};
use alloy_primitives::B256;
use alloy_sol_types::{SolCall, SolValue};
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_semantics::{Property, SemanticModel};

/// The IRI and properties of a model. The model's ID is the hash of their ABI encoding.
type Document = (String, Vec<ISemantics::Property>);

pub(super) fn define(frame: &mut Frame<'_>, call: ISemantics::defineModelCall) -> Result<B256, PrecompileError> {
    let document = call.abi_encode().split_off(4);
    frame.charge_words(document.len(), frame.rules().gas.model_word)?;
    let id = frame.keccak(&document)?;
    let slot = frame.mapping(MODELS, id)?;
    if !frame.load(SEMANTICS_ADDRESS, slot)?.is_zero() {
        return Ok(id);
    }
    for property in &call.properties {
        frame.charge(frame.rules().work.step)?;
        frame.charge_words(property.iri.len(), frame.rules().gas.keccak_word)?;
        frame.charge(
            frame.rules().work.unit_byte.saturating_mul(u64::try_from(property.unit.len()).unwrap_or(u64::MAX)),
        )?;
    }
    // The check for duplicates compares each property with all earlier ones.
    let pairs = call.properties.len().saturating_mul(call.properties.len());
    frame.charge(u64::try_from(pairs).unwrap_or(u64::MAX))?;
    let properties = call.properties.iter().map(property).collect::<Result<_, _>>()?;
    SemanticModel::new(call.iri.clone(), properties).map_err(revert)?;
    store_document(frame, slot, &document)?;
    frame.emit(SEMANTICS_ADDRESS, &ISemantics::ModelDefined { model: id, iri: call.iri })?;
    Ok(id)
}

pub(super) fn model_of(
    frame: &mut Frame<'_>,
    call: ISemantics::modelOfCall,
) -> Result<ISemantics::modelOfReturn, PrecompileError> {
    let (iri, properties) = document(frame, call.model)?;
    Ok(ISemantics::modelOfReturn { iri, properties })
}

/// Loads the model with this ID.
pub(super) fn load(frame: &mut Frame<'_>, id: B256) -> Result<SemanticModel, PrecompileError> {
    let (iri, properties) = document(frame, id)?;
    let properties = properties.iter().map(property).collect::<Result<_, _>>()?;
    Ok(SemanticModel::from_validated(iri, properties))
}

/// Returns whether a model is defined, and has this property with values that are neither numbers nor booleans.
pub(crate) fn is_without_numbers(frame: &mut Frame<'_>, model: B256, property: B256) -> Result<bool, PrecompileError> {
    use ISemantics::ValueKind::{Bytes, Position, Text};
    match document(frame, model) {
        Ok((_, all)) => Ok(all.iter().any(|it| it.property == property && matches!(it.kind, Text | Bytes | Position))),
        Err(PrecompileError::Revert(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

fn document(frame: &mut Frame<'_>, id: B256) -> Result<Document, PrecompileError> {
    let document = load_document(frame, MODELS, id)?.ok_or_else(|| unknown_model(id))?.bytes;
    frame.charge_words(document.len(), frame.rules().gas.abi_word)?;
    Document::abi_decode_params(&document).map_err(|_| unknown_model(id))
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
