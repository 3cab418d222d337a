//! `pervade_draftMapping`: drafts or adjusts a mapping for a form, and tries it on examples.
use crate::{
    chain::{Chain, NodeAccess, Result, bad_request},
    mapping::{
        MappingDefinition, bundled_model,
        draft::{self, UnknownFields, Wishes},
        model_text, set_zone, zone_rule,
    },
};
use alloy_primitives::B256;
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::{ISemantics, Rules};
use pervade_gateway::with_advice;
use pervade_rpc_types::{
    DraftField, MappingDraft, MappingDraftRequest, MappingTexts, MessagePreview, PreviewReading, TimeSource, UnitBasis,
};
use pervade_semantics::{
    EventTime, Mapping, Property, SemanticModel, ValueKind, WorkCounter,
    json::{self, DocumentValue},
    limits::{DEPTH_MAX, DOCUMENT_DEPTH_MAX},
    ucum::Unit,
};
use serde_json::{Value, value::RawValue};
use std::collections::{BTreeMap, BTreeSet};

/// The number of examples of one request.
const EXAMPLES_MAX: usize = 8;

/// Drafts a mapping from examples, or adjusts a given one, and decodes the examples as the chain would now.
///
/// # Errors
/// Returns an error if the request is too large, or names a model, mapping or zone that does not exist. A mapping that
/// does not work is a result.
pub fn draft_mapping(node: NodeAccess<'_>, request: &MappingDraftRequest) -> Result<MappingDraft> {
    let chain = Chain::new(node)?;
    let examples = split_examples(&request.examples)?;
    let unknown_zone = |name| bad_request(format!("zone: {name} is not an IANA time zone, such as Europe/Berlin"));
    let zone = request.zone.as_ref().map(|name| zone_rule(name).ok_or_else(|| unknown_zone(name))).transpose()?;
    let models = pervade_terms::offer::bundled_models().filter_map(|text| text.parse::<Value>().ok());
    let models: BTreeSet<_> = models.filter_map(|model| model["iri"].as_str().map(str::to_owned)).collect();
    let mut result = MappingDraft { models: models.into_iter().collect(), ..MappingDraft::default() };

    // A unit that is only half typed must not hide the form's fields.
    let mut units = request.units.clone();
    for (field, unit) in &request.units {
        if let Err(error) = Unit::parse(unit) {
            result.problem = Some(format!("the unit of {field}: {error}"));
            units.remove(field);
        }
    }

    let document = match (&request.document, request.mapping) {
        (Some(text), _) => json::parse(text.as_bytes(), DOCUMENT_DEPTH_MAX).map_err(|error| error.to_string()),
        (None, Some(id)) => {
            let found = chain.mapping(id)?.ok_or_else(|| bad_request(format!("mapping: {id} is not defined")))?;
            Ok(found.whole_document())
        }
        (None, None) => {
            let wishes = Wishes {
                model: request.model.as_ref().map(|name| chosen_model(&chain, name)).transpose()?,
                units: units.clone().into_iter().collect(),
                properties: request.properties.clone().into_iter().collect(),
                total: request.total.clone(),
                time: request.time.clone(),
            };
            drafted(&examples, &wishes, &mut result)
        }
    };
    let mut document = match document {
        Ok(document) => document,
        Err(problem) => return Ok(MappingDraft { problem: Some(problem), ..result }),
    };

    let compile = |document: &DocumentValue| {
        MappingDefinition::of_texts(&MappingTexts { document: json::write(document), model: None })
    };
    result.zone = set_zone(&mut document, zone.as_deref());
    if (request.document.is_some() || request.mapping.is_some())
        && let Ok(given) = compile(&document)
    {
        result.fields = set_units(&mut document, given.mapping.model(), &units);
    }
    result.document = Some(json::write(&document));
    match compile(&document) {
        Ok(valid) => result.previews = examples.iter().map(|it| preview(&valid.mapping, it, chain.now)).collect(),
        Err(problem) => result.problem = result.problem.take().or(Some(problem)),
    }
    Ok(result)
}

/// Divides what a user has pasted into messages.
fn split_examples(text: &str) -> Result<Vec<Vec<u8>>> {
    let trimmed = text.trim();
    let values = serde_json::Deserializer::from_str(trimmed).into_iter::<&RawValue>();
    let values: Option<Vec<_>> = values.map(|value| Some(value.ok()?.get().as_bytes().to_vec())).collect();
    let examples = match (trimmed.strip_prefix("0x").and_then(|digits| hex::decode(digits).ok()), values) {
        _ if trimmed.is_empty() => Vec::new(),
        (Some(bytes), _) => vec![bytes],
        (None, Some(values)) if trimmed.starts_with(['{', '[']) => values,
        _ => vec![text.as_bytes().to_vec()],
    };

    let bytes_max = Rules::LATEST.mapping.payload_bytes_max;
    if examples.len() > EXAMPLES_MAX || examples.iter().map(Vec::len).sum::<usize>() > bytes_max {
        return Err(bad_request(format!(
            "examples: use at most {EXAMPLES_MAX} messages, with {bytes_max} bytes in all"
        )));
    }
    Ok(examples)
}

fn chosen_model(chain: &Chain<'_>, name: &str) -> Result<Value> {
    let unknown =
        || bad_request(format!("model: {name} is neither the IRI of a bundled model nor the ID of a defined one"));
    let Ok(model) = name.parse::<B256>() else { return bundled_model(name).ok_or_else(unknown) };
    let defined = chain.read(SEMANTICS_ADDRESS, &ISemantics::modelOfCall { model })?.ok_or_else(unknown)?;
    let property = |found: ISemantics::Property| {
        let ISemantics::Property { property: id, iri, kind, unit, exponent, minimum, maximum } = found;
        let (kind, is_counter) = Property::kind_from_abi(kind as u8)?;
        Some(Property { id, iri, kind, unit, exponent, minimum, maximum, is_counter })
    };
    let properties = defined.properties.into_iter().filter_map(property).collect();
    let earlier = chain.read(SEMANTICS_ADDRESS, &ISemantics::revisionsOfCall { model })?.unwrap_or_default();
    let sizes = earlier.iter().map(|revision| revision.properties.into()).collect();
    let model = SemanticModel::from_validated(defined.iri, properties).with_earlier_revisions(sizes);
    Ok(model_text(&model).parse::<Value>()?)
}

/// Returns a draft, and puts what explains it into `result`.
fn drafted(
    examples: &[Vec<u8>],
    wishes: &Wishes,
    result: &mut MappingDraft,
) -> std::result::Result<DocumentValue, String> {
    let documents: Option<Vec<_>> = examples.iter().map(|example| json::parse(example, DEPTH_MAX).ok()).collect();
    let documents = documents.filter(|documents| !documents.is_empty());
    let documents = documents.ok_or("a mapping can be drafted only from complete JSON messages")?;
    let proposal = draft::attempt(&documents, wishes, UnknownFields::Ignore)?;

    result.problem = result.problem.take().or(proposal.problem);
    result.time = proposal.document["time"]["path"].as_str().map(str::to_owned);
    result.fields = proposal.fields;
    result.properties = proposal.properties;
    result.times = proposal.times;
    result.totals = proposal.totals;
    result.notes = proposal.notes;
    json::parse(proposal.document.to_string().as_bytes(), DOCUMENT_DEPTH_MAX).map_err(|error| error.to_string())
}

/// Sets the units of the rules that read a single field, and returns those fields.
fn set_units(document: &mut DocumentValue, model: &SemanticModel, units: &BTreeMap<String, String>) -> Vec<DraftField> {
    let mut fields = Vec::new();
    let mut model_units = BTreeMap::new();
    for rule in items(document, "observations") {
        let text = |name: &str| rule.get(name).and_then(DocumentValue::as_text).map(str::to_owned);
        let iri = text("property");
        let property = model.properties().iter().find(|property| Some(&property.iri) == iri.as_ref());
        let (Some(path), Some(property)) = (text("value"), property) else { continue };
        let field = text("each").map_or_else(|| path.clone(), |each| path.replacen('@', &format!("{each}[*]"), 1));
        let is_in_payload = rule.get("unit").is_some_and(|unit| unit.as_text().is_none());
        let wished = units.get(&field).filter(|_| property.kind == ValueKind::Number);
        let unit = wished.cloned().or(text("unit")).or(Some(property.unit.clone()).filter(|unit| !unit.is_empty()));

        if let Some(wished) = wished {
            set_text(rule, "unit", wished);
            model_units.extend(property.unit.is_empty().then(|| (property.iri.clone(), wished)));
        }
        let basis = match &unit {
            _ if is_in_payload && wished.is_none() => UnitBasis::Payload,
            Some(_) => UnitBasis::Given,
            None => UnitBasis::Unknown,
        };
        let unit = unit.filter(|_| basis == UnitBasis::Given);
        let unit_basis = (property.kind == ValueKind::Number).then_some(basis);
        fields.push(DraftField { field, example: None, property: iri, unit, unit_basis });
    }

    // A number without a unit cannot be converted, so its property gets the unit too.
    if let DocumentValue::Object(members) = document
        && let Some(own_model) = members.get_mut("model")
    {
        for property in items(own_model, "properties") {
            let iri = property.get("iri").and_then(DocumentValue::as_text).unwrap_or_default();
            if let Some(unit) = model_units.get(iri).copied() {
                set_text(property, "unit", unit);
            }
        }
    }
    fields
}

fn items<'a>(object: &'a mut DocumentValue, name: &str) -> &'a mut [DocumentValue] {
    let DocumentValue::Object(members) = object else { return &mut [] };
    match members.get_mut(name) {
        Some(DocumentValue::Array(items)) => items,
        _ => &mut [],
    }
}

fn set_text(object: &mut DocumentValue, name: &str, text: &str) {
    if let DocumentValue::Object(members) = object {
        members.insert(name.to_owned(), DocumentValue::Text(text.to_owned()));
    }
}

/// Decodes a message that arrives at `now`, with the tolerances that the chain applies to its time.
fn preview(mapping: &Mapping, payload: &[u8], now: u64) -> MessagePreview {
    let arrival = EventTime::message(now.saturating_mul(1_000));
    let decoded = match mapping.read_message(B256::ZERO, payload, arrival, &mut WorkCounter::default()) {
        Ok(decoded) => decoded,
        Err(error) => return MessagePreview { readings: Vec::new(), rejections: vec![with_advice(&error)] },
    };

    let mut readings = Vec::new();
    for observation in &decoded.observations {
        let property = mapping.model().properties().iter().find(|property| property.id == observation.property);
        readings.push(PreviewReading {
            iri: property.map(|property| property.iri.clone()).unwrap_or_default(),
            kind: observation.kind.name().to_owned(),
            value: observation.to_value("").get("value").map(json::write).unwrap_or_default(),
            unit: observation.unit.clone(),
            time_ms: observation.time_ms,
            time_source: TimeSource::from_abi(observation.time_source as u8).unwrap_or_default(),
        });
    }
    let rejections: BTreeSet<_> = decoded.rejected.iter().map(|rejected| with_advice(&rejected.reason)).collect();
    MessagePreview { readings, rejections: rejections.into_iter().collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_text_is_divided_into_a_bounded_number_of_messages() {
        assert_eq!(split_examples(" {\"a\":1}\n[2]{}").unwrap(), [&b"{\"a\":1}"[..], b"[2]", b"{}"]);
        assert_eq!(split_examples("0x01ff").unwrap(), [[1, 255]]);
        assert_eq!(split_examples("1 2").unwrap(), [b"1 2"]);
        assert!(split_examples(&"{}".repeat(EXAMPLES_MAX)).is_ok());
        assert!(split_examples(&"{}".repeat(EXAMPLES_MAX + 1)).is_err());
    }
}
