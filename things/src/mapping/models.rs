//! The bundled models and envelopes, and the documents of models that are on chain.
use alloy_primitives::I256;
use pervade_semantics::{
    Property, SemanticModel, from_i256,
    json::{self, DocumentValue},
    number::Decimal,
};
use serde_json::Value;
use std::collections::BTreeMap;

macro_rules! envelope {
    ($name:literal) => {
        ($name, include_str!(concat!("../../../contracts/envelopes/", $name, ".json")))
    };
}

/// The name and the text of the envelope of each LoRaWAN network server.
pub const NETWORK_SERVERS: [(&str, &str); 7] = [
    envelope!("chirpstack"),
    envelope!("chirpstack-3"),
    envelope!("helium"),
    envelope!("loriot"),
    envelope!("the-things-stack"),
    envelope!("thingpark"),
    envelope!("aws-iot-core-lorawan"),
];

/// The bundled models that a draft chooses from. Of equally good ones, it takes the first.
pub(super) const MODELS: [&str; 5] = [
    include_str!("../../../contracts/models/climate/model.json"),
    include_str!("../../../contracts/models/energy-meter/model.json"),
    include_str!("../../../contracts/models/position/model.json"),
    include_str!("../../../contracts/models/machine-state/model.json"),
    include_str!("../../../contracts/models/cold-chain/model.json"),
];

/// Returns the bundled model with this IRI.
pub fn bundled_model(iri: &str) -> Option<Value> {
    let mut all = pervade_terms::offer::bundled_models().filter_map(|text| serde_json::from_str::<Value>(text).ok());
    all.find(|model| model["iri"] == iri)
}

/// Returns a document that parses into the same model.
pub fn model_text(model: &SemanticModel) -> String {
    json::write(&model_document(model))
}

pub(super) fn model_document(model: &SemanticModel) -> DocumentValue {
    let mut properties = Vec::new();
    for (added, revision) in model.revisions().zip(1..) {
        properties.extend(added.iter().map(|property| property_document(property, revision)));
    }
    let properties = DocumentValue::Array(properties);
    let iri = DocumentValue::Text(model.iri().to_owned());
    DocumentValue::Object(BTreeMap::from([("iri".to_owned(), iri), ("properties".to_owned(), properties)]))
}

fn property_document(property: &Property, revision: i32) -> DocumentValue {
    let kind = if property.is_counter { "Counter" } else { property.kind.name() };
    let exponent = i32::from(property.exponent);
    let mut members = BTreeMap::new();

    // Defaults are left out, because the document has a size limit.
    for (name, text, default) in
        [("iri", property.iri.as_str(), ""), ("kind", kind, "Number"), ("unit", property.unit.as_str(), "")]
    {
        if text != default {
            members.insert(name.to_owned(), DocumentValue::Text(text.to_owned()));
        }
    }
    if revision != 1 {
        members.insert("revision".to_owned(), DocumentValue::Number(revision.into()));
    }
    if exponent != 0 {
        members.insert("exponent".to_owned(), DocumentValue::Number(exponent.into()));
    }
    for (name, bound, default) in [("minimum", property.minimum, I256::MIN), ("maximum", property.maximum, I256::MAX)] {
        if bound != default {
            let number = Decimal::new(from_i256(bound), exponent).map_or(DocumentValue::Null, DocumentValue::Number);
            members.insert(name.to_owned(), number);
        }
    }
    DocumentValue::Object(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_written_model_is_the_same_model() {
        let grown = r#"{"iri":"urn:m","properties":[{"iri":"urn:t"},{"iri":"urn:h","revision":2}]}"#;
        for text in pervade_terms::offer::bundled_models().chain([grown]) {
            let model = SemanticModel::parse(text.as_bytes()).unwrap();
            assert_eq!(SemanticModel::parse(model_text(&model).as_bytes()).unwrap(), model);
        }
    }
}
