//! Models and mappings of files, defined on a chain.
use super::say;
use crate::{NodeError, account::Account, commands::mapping::load, remote::Remote};
use alloy_primitives::B256;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::ISemantics;
use pervade_semantics::{Error, Format, Mapping, Model, Property, ValueKind};
use std::path::Path;

/// Defines the mapping of a file and its model, unless the chain has them; the mapping's identifier.
///
/// # Errors
/// A file is wrong, or the chain refuses it.
pub(in crate::commands) async fn define(
    account: &Account,
    file: &Path,
    model: Option<&Path>,
) -> Result<B256, NodeError> {
    let (mapping, program) = load(file, model)?;
    define_compiled(account, &file.display().to_string(), &mapping, program).await
}

/// As [`define`], by the text of both files. The mapping reads JSON.
///
/// # Errors
/// As [`define`].
pub(in crate::commands) async fn define_text(
    account: &Account,
    name: &str,
    model: &[u8],
    program: &[u8],
) -> Result<B256, NodeError> {
    let wrong = |error: Error| NodeError::Mapping { file: name.into(), reason: error.to_string() };
    let model = Model::parse(model).map_err(wrong)?;
    let mapping = Mapping::compile(&model, Format::Json, program).map_err(wrong)?;
    define_compiled(account, name, &mapping, program.to_vec()).await
}

async fn define_compiled(
    account: &Account,
    name: &str,
    mapping: &Mapping,
    program: Vec<u8>,
) -> Result<B256, NodeError> {
    let properties = mapping.model().properties().iter().map(|property| ISemantics::Property {
        property: property.id,
        iri: property.iri.clone(),
        kind: kind(property.kind),
        unit: property.unit.clone(),
        exponent: property.exponent,
        minimum: property.minimum,
        maximum: property.maximum,
    });
    let iri = mapping.model().iri().to_owned();
    let define = ISemantics::defineModelCall { iri: iri.clone(), properties: properties.collect() };
    // Both identifiers are hashes of what is defined: what `eth_call` answers is what there will be, or is.
    let model = account.ask(SEMANTICS_ADDRESS, &define).await?;
    if account.ask(SEMANTICS_ADDRESS, &ISemantics::modelOfCall { model }).await.is_err() {
        account.send(SEMANTICS_ADDRESS, &define).await?;
    }
    say("model", &format!("{model}  {iri}"));
    let define = ISemantics::defineMappingCall { model, format: format(mapping.format()), program: program.into() };
    let id = account.ask(SEMANTICS_ADDRESS, &define).await?;
    if account.ask(SEMANTICS_ADDRESS, &ISemantics::mappingOfCall { mappingId: id }).await.is_err() {
        account.send(SEMANTICS_ADDRESS, &define).await?;
    }
    say("mapping", &format!("{id}  {name}"));
    Ok(id)
}

/// A mapping that the chain has.
pub(super) async fn fetch(node: &Remote, id: B256) -> Result<Mapping, NodeError> {
    let mapping = node.ask(None, SEMANTICS_ADDRESS, &ISemantics::mappingOfCall { mappingId: id }).await?;
    let model = node.ask(None, SEMANTICS_ADDRESS, &ISemantics::modelOfCall { model: mapping.model }).await?;
    let property = |found: ISemantics::Property| {
        let ISemantics::Property { property: id, iri, kind, unit, exponent, minimum, maximum } = found;
        Some(Property { id, iri, kind: *ValueKind::ALL.get(kind as usize)?, unit, exponent, minimum, maximum })
    };
    let compile = || {
        let model = Model::new(model.iri, model.properties.into_iter().map(property).collect::<Option<_>>()?).ok()?;
        Mapping::compile(&model, *Format::ALL.get(mapping.format as usize)?, &mapping.program).ok()
    };
    compile().ok_or_else(|| node.wrong(format!("this version cannot read the mapping {id}")))
}

fn kind(kind: ValueKind) -> ISemantics::ValueKind {
    match kind {
        ValueKind::Number => ISemantics::ValueKind::Number,
        ValueKind::Text => ISemantics::ValueKind::Text,
        ValueKind::Bool => ISemantics::ValueKind::Bool,
        ValueKind::Bytes => ISemantics::ValueKind::Bytes,
        ValueKind::Position => ISemantics::ValueKind::Position,
    }
}

fn format(format: Format) -> ISemantics::Format {
    let place = Format::ALL.iter().zip(0u8..).find(|(known, _)| **known == format).map(|(_, place)| place);
    place.and_then(|place| ISemantics::Format::try_from(place).ok()).unwrap_or(ISemantics::Format::__Invalid)
}
