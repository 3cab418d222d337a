//! From the text of a mapping to the calls that define it.
use super::{
    models::{bundled_model, model_document, model_text},
    zone::zone_rule,
};
use alloy_primitives::{B256, keccak256};
use alloy_sol_types::SolCall;
use pervade_contracts::{
    ISemantics::{self, defineMappingCall, defineModelCall, extendModelCall},
    ModelDocument,
};
use pervade_rpc_types::MappingTexts;
use pervade_semantics::{
    Error, Format, Mapping, Property, SemanticModel,
    json::{self, DocumentValue},
    limits::DOCUMENT_DEPTH_MAX,
};
use std::sync::Arc;

/// A parsed mapping, which is not compiled yet.
#[derive(Debug)]
pub struct MappingSource {
    document: DocumentValue,
    program: Vec<u8>,
    /// The model that the text has contained. The document has only its IRI, as the chain expects.
    own_model: Option<DocumentValue>,
}

impl MappingSource {
    /// Parses a mapping.
    ///
    /// # Errors
    /// Returns the place and the reason if it is not JSON.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut document = json::parse(text.as_bytes(), DOCUMENT_DEPTH_MAX).map_err(|error| error.to_string())?;
        let own_model = take_model(&mut document);
        let program = if own_model.is_some() { json::write(&document) } else { text.to_owned() };
        Ok(Self { document, program: program.into_bytes(), own_model })
    }

    /// Returns whether the text has contained its model.
    pub const fn has_own_model(&self) -> bool {
        self.own_model.is_some()
    }

    /// Returns the model that the mapping contains, or else the bundled one that it names.
    ///
    /// # Errors
    /// Returns the reason if the contained model is invalid.
    pub fn default_model(&self) -> Result<Option<SemanticModel>, String> {
        if let Some(own) = &self.own_model {
            return SemanticModel::parse(json::write(own).as_bytes()).map(Some).map_err(|error| error.to_string());
        }
        // An envelope can leave the name of the model to its nested mapping.
        let mut levels = std::iter::successors(Some(&self.document), |&outer| outer.get("content")?.get("mapping"));
        let iri = levels.find_map(|level| level.get("model")).and_then(DocumentValue::as_text);
        let mut bundled =
            pervade_terms::offer::bundled_models().filter_map(|text| SemanticModel::parse(text.as_bytes()).ok());
        Ok(bundled.find(|model| Some(model.iri()) == iri))
    }

    /// Compiles the mapping against a model.
    ///
    /// # Errors
    /// Returns the place and the reason if the mapping is invalid.
    pub fn compile(self, model: &SemanticModel) -> Result<MappingDefinition, String> {
        let format = self.document.get("format").and_then(DocumentValue::as_text).and_then(Format::from_name);
        let format = format.ok_or_else(|| {
            let names: Vec<_> = Format::ALL.iter().map(|format| format.name()).collect();
            format!("/format: must be one of {}", names.join(", "))
        })?;
        match Mapping::compile(model, format, &self.program) {
            Ok(mapping) => Ok(MappingDefinition { mapping: Arc::new(mapping), program: self.program }),
            Err(error) => Err(match rule_of_zone(&error, &self.document) {
                Some(rule) => format!("{error}; the current rule for this time zone is {rule:?}"),
                None => error.to_string(),
            }),
        }
    }
}

/// Replaces a model that a mapping contains with its IRI, and returns it.
fn take_model(document: &mut DocumentValue) -> Option<DocumentValue> {
    let DocumentValue::Object(members) = document else { return None };
    let iri = members.get("model")?.get("iri")?.clone();
    members.insert("model".to_owned(), iri)
}

/// Returns the rule of the time zone whose name has caused an error.
fn rule_of_zone(error: &Error, document: &DocumentValue) -> Option<String> {
    let Error::InvalidMapping { at, .. } = error else { return None };
    let mut time = document;
    for name in at.strip_suffix("/zone")?.split('/').skip(1) {
        time = match (time.as_array(), name.parse::<usize>()) {
            (Some(list), Ok(index)) => list.get(index)?,
            _ => time.get(name)?,
        };
    }
    zone_rule(time.get("zone")?.as_text()?)
}

/// The definition of one revision of a model.
#[derive(Debug, Clone)]
pub struct ModelStep {
    /// The ID of the revision.
    pub id: B256,
    /// The call to the Semantics precompile.
    pub call: ModelCall,
}

/// A call that defines a revision of a model.
#[derive(Debug, Clone)]
pub enum ModelCall {
    /// The first revision.
    Define(defineModelCall),
    /// A later one.
    Extend(extendModelCall),
}

fn abi_property(property: &Property) -> ISemantics::Property {
    ISemantics::Property {
        property: property.id,
        iri: property.iri.clone(),
        kind: property.abi_kind().try_into().unwrap_or(ISemantics::ValueKind::__Invalid),
        unit: property.unit.clone(),
        exponent: property.exponent,
        minimum: property.minimum,
        maximum: property.maximum,
    }
}

/// A valid mapping with its model.
#[derive(Debug, Clone)]
pub struct MappingDefinition {
    /// The compiled mapping.
    pub mapping: Arc<Mapping>,
    /// Its document, as the chain stores it.
    pub program: Vec<u8>,
}

impl MappingDefinition {
    /// Compiles the texts that a client has sent.
    ///
    /// # Errors
    /// Returns the place and the reason if the mapping or the model is invalid or missing.
    pub fn of_texts(texts: &MappingTexts) -> Result<Self, String> {
        let source = MappingSource::parse(&texts.document)?;
        let model = match &texts.model {
            Some(text) => SemanticModel::parse(text.as_bytes()).map_err(|error| error.to_string())?,
            None => source.default_model()?.ok_or("/model: must be a whole model, or the IRI of a bundled one")?,
        };
        source.compile(&model)
    }

    /// Returns the texts from which [`Self::of_texts`] makes a definition with the same ID.
    pub fn texts(&self) -> MappingTexts {
        let document = String::from_utf8_lossy(&self.program).into_owned();
        MappingTexts { document, model: Some(model_text(self.mapping.model())) }
    }

    /// Returns one document with the mapping and, unless it is a bundled one, its model.
    pub(crate) fn whole_document(&self) -> DocumentValue {
        let mut document = json::parse(&self.program, DOCUMENT_DEPTH_MAX).unwrap_or(DocumentValue::Null);
        let model = self.mapping.model();
        let bundled = bundled_model(model.iri()).and_then(|it| SemanticModel::parse(it.to_string().as_bytes()).ok());
        if let DocumentValue::Object(members) = &mut document {
            let named = DocumentValue::Text(model.iri().to_owned());
            members.insert(
                "model".to_owned(),
                if bundled.as_ref() == Some(model) { named } else { model_document(model) },
            );
        }
        document
    }

    /// Returns the steps that define the model: one for each revision, oldest first.
    pub fn model_steps(&self) -> Vec<ModelStep> {
        let model = self.mapping.model();
        let mut document = ModelDocument { iri: model.iri().to_owned(), properties: Vec::new(), earlier: Vec::new() };
        let mut steps: Vec<ModelStep> = Vec::new();
        for revision in model.revisions() {
            let added: Vec<_> = revision.iter().map(abi_property).collect();
            let call = if let Some(base) = steps.last().map(|step| step.id) {
                document = document.extended(base, added.clone());
                ModelCall::Extend(extendModelCall { base, added })
            } else {
                document.properties.clone_from(&added);
                ModelCall::Define(defineModelCall { iri: document.iri.clone(), properties: added })
            };
            steps.push(ModelStep { id: document.id(), call });
        }
        steps
    }

    /// Returns the call that defines the mapping.
    pub fn mapping_call(&self) -> defineMappingCall {
        let index = Format::ALL.iter().zip(0u8..).find(|(known, _)| **known == self.mapping.format());
        let format = index.and_then(|(_, index)| ISemantics::Format::try_from(index).ok());
        let format = format.unwrap_or(ISemantics::Format::__Invalid);
        defineMappingCall { model: self.model_id(), format, program: self.program.clone().into() }
    }

    /// Returns the ID of the model.
    pub fn model_id(&self) -> B256 {
        self.model_steps().last().map(|step| step.id).unwrap_or_default()
    }

    /// Returns the ID of the mapping.
    pub fn id(&self) -> B256 {
        Self::id_of(&self.mapping_call())
    }

    /// Returns the ID of what a call defines, which is the hash of its arguments.
    pub(crate) fn id_of(call: &impl SolCall) -> B256 {
        let mut arguments = Vec::new();
        call.abi_encode_raw(&mut arguments);
        keccak256(arguments)
    }
}
