//! Defines models and mappings on chain, and reads them back.
use super::files::load;
use crate::{CliError, account::Account, commands::text::print_field, remote::Remote};
use alloy_primitives::B256;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::ISemantics;
use pervade_gateway::{compile_mapping, defining_version, mapping_slot};
use pervade_rpc_types::MappingTexts;
use pervade_semantics::Mapping;
use pervade_things::mapping::{MappingDefinition, ModelCall, ModelStep};
use serde_json::json;
use std::path::Path;

/// A mapping with the name under which a command prints it.
pub(in crate::commands) struct NamedMapping {
    pub(in crate::commands) name: String,
    pub(in crate::commands) definition: MappingDefinition,
}

impl NamedMapping {
    /// Loads a mapping file or a bundled mapping.
    pub(in crate::commands) fn load(file: &Path, model: Option<&Path>) -> Result<Self, CliError> {
        Ok(Self { name: file.display().to_string(), definition: load(file, model)? })
    }

    /// Compiles a generated mapping.
    pub(in crate::commands) fn compile(name: String, model: String, document: String) -> Result<Self, CliError> {
        match MappingDefinition::of_texts(&MappingTexts { document, model: Some(model) }) {
            Ok(definition) => Ok(Self { name, definition }),
            Err(reason) => Err(CliError::Mapping { file: name.into(), reason }),
        }
    }

    /// Defines the mapping and its model if they do not exist yet. Returns the mapping ID.
    pub(in crate::commands) async fn define(&self, account: &Account) -> Result<B256, CliError> {
        for ModelStep { id: model, call } in self.definition.model_steps() {
            let query = ISemantics::modelOfCall { model };
            if account.node.view_unless_reverted(SEMANTICS_ADDRESS, &query).await?.is_none() {
                match call {
                    ModelCall::Define(call) => account.send(SEMANTICS_ADDRESS, &call).await?,
                    ModelCall::Extend(call) => account.send(SEMANTICS_ADDRESS, &call).await?,
                };
            }
        }
        let id = self.definition.id();
        let query = ISemantics::mappingOfCall { mappingId: id };
        if account.node.view_unless_reverted(SEMANTICS_ADDRESS, &query).await?.is_none() {
            account.send(SEMANTICS_ADDRESS, &self.definition.mapping_call()).await?;
        }
        self.print();
        Ok(id)
    }

    /// Prints the IDs of the model and the mapping.
    pub(in crate::commands) fn print(&self) {
        let definition = &self.definition;
        print_field("model", &format!("{}  {}", definition.model_id(), definition.mapping.model().iri()));
        print_field("mapping", &format!("{}  {}", definition.id(), self.name));
    }
}

/// Returns the ID of the mapping in `file`, without asking a node.
pub(in crate::commands) fn id_of_file(file: &Path) -> Result<B256, CliError> {
    Ok(load(file, None)?.id())
}

/// Reads a mapping and its model from the chain and compiles them as the version that defined them.
pub(in crate::commands) async fn fetch(node: &Remote, id: B256) -> Result<Mapping, CliError> {
    let mapping = node.view(None, SEMANTICS_ADDRESS, &ISemantics::mappingOfCall { mappingId: id }).await?;
    let model = node.view(None, SEMANTICS_ADDRESS, &ISemantics::modelOfCall { model: mapping.model }).await?;
    let head = node.call("eth_getStorageAt", json!([SEMANTICS_ADDRESS, mapping_slot(id), "latest"])).await?;
    let compiled = compile_mapping(&mapping, model, defining_version(head));
    compiled.ok_or_else(|| node.error(format!("this version cannot read the mapping {id}")))
}
