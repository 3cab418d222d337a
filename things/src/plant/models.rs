//! Proposes a mapping for each value of a controller.
//!
//! A value goes to the property of a shared model that has its name and a compatible unit, so that contracts can treat
//! it like that of any other device. All other values form a model of the thing's own.
use super::options::Affordances;
use crate::{
    description::is_group,
    error::{InputError, invalid},
};
use pervade_semantics::{
    Format, Mapping, Property, SemanticModel, ValueKind, WorkCounter, limits::PROPERTIES_MAX, subject, ucum::Unit,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The shared models that suit controllers. The first one that takes the most values is used.
///
/// `climate` is none of them, because its ranges would reject the temperature of an oven and the voltage of the mains.
const MODELS: [&str; 3] = [
    include_str!("process-climate.json"),
    include_str!("../../../contracts/models/energy-meter/model.json"),
    include_str!("../../../contracts/models/machine-state/model.json"),
];
/// The words that a value's name may omit from the start of a property's name.
const QUALIFIERS: [&str; 4] = ["", "relative", "active", "electric"];
/// The scale of the fractional numbers in a thing's own model.
const EXPONENT: i8 = -6;

/// The documents that decode one value.
#[derive(Debug)]
pub struct Decoder {
    /// The IRI of the model's property, or the first of several with their number.
    pub iri: String,
    /// The model.
    pub model: Value,
    /// The mapping.
    pub mapping: Value,
}

/// Returns a decoder for each property that fits the best shared model. `chosen` has the IRIs that the user has picked.
pub(super) fn shared_decoders(
    properties: &Affordances,
    chosen: &BTreeMap<String, String>,
    model: Option<&str>,
    notes: &mut Vec<String>,
) -> Result<BTreeMap<String, Decoder>, InputError> {
    let models = model.map_or_else(|| MODELS.to_vec(), |text| vec![text]);
    let mut best = BTreeMap::new();
    for text in models {
        let document: Value = serde_json::from_str(text).map_err(|error| invalid("model", error.to_string()))?;
        let found = shared(&document, properties, chosen)?;
        if found.len() > best.len() {
            best = found;
        }
    }
    if let Some((name, iri)) = chosen.iter().find(|(name, _)| !best.contains_key(*name)) {
        let reason =
            format!("{name}: the model has no unused property {iri} with a compatible type and unit; see --model");
        return Err(invalid("register", reason));
    }
    for (name, decoder) in &best {
        let mut all = decoder.model["properties"].as_array().into_iter().flatten();
        let Some(property) = all.find(|it| it["iri"] == decoder.iri) else { continue };
        if let (Some(minimum), Some(maximum)) = (property.get("minimum"), property.get("maximum")) {
            notes.push(format!(
                "{name}: values outside of {minimum} to {maximum} are rejected; for another range, pass --model"
            ));
        }
        if let Some(unit) = property["unit"].as_str().filter(|_| properties[name].get("unit").is_none()) {
            notes.push(format!(
                "{name}: unit ASSUMED to be {unit}; if it is not, use the register option unit=, or --model"
            ));
        }
    }
    Ok(best)
}

/// A scalar within the payload of a property.
struct Scalar {
    name: String,
    path: String,
    /// The property of the thing's own model.
    property: Value,
}

/// Returns decoders into models of the thing's own, and notes the names of the values that none of them maps.
pub(super) fn own_decoders(id: &str, properties: &Affordances, notes: &mut Vec<String>) -> BTreeMap<String, Decoder> {
    // A mapping has one model, so the scalars of a property stay together.
    let mut models = Vec::<Vec<(&String, Vec<Scalar>)>>::new();
    let mut room = 0;
    for (name, schema) in properties {
        let mut scalars = Vec::new();
        collect(id, name, "$.value", schema, &mut scalars, notes);
        if let Some(first) = scalars.get(PROPERTIES_MAX) {
            notes.push(format!(
                "not mapped: {name} from {} on, because a model has at most {PROPERTIES_MAX} properties",
                first.name
            ));
            scalars.truncate(PROPERTIES_MAX);
        }
        if scalars.len() > room {
            models.push(Vec::new());
            room = PROPERTIES_MAX;
        }
        room -= scalars.len();
        if let Some(model) = models.last_mut() {
            model.push((name, scalars));
        }
    }

    if models.iter().flatten().flat_map(|(_, scalars)| scalars).any(|scalar| scalar.property["exponent"] == EXPONENT) {
        notes.push(format!("numbers are rounded to {} decimals; for smaller values, pass --model", -EXPONENT));
    }

    let mut decoders = BTreeMap::new();
    for members in models {
        let all: Vec<_> = members.iter().flat_map(|(_, scalars)| scalars).map(|scalar| &scalar.property).collect();
        let model = json!({"iri": id, "properties": all});
        for (name, scalars) in &members {
            let rule = |Scalar { path, property, .. }: &Scalar| {
                let mut rule = json!({"property": property["iri"], "value": path});
                if property.get("unit").is_some() && properties[*name].get("unit").is_some() {
                    rule["unit"] = json!({"path": "$.unit"});
                }
                rule
            };
            let Some(first) = scalars.first().and_then(|first| first.property["iri"].as_str()) else { continue };
            let iri =
                if scalars.len() == 1 { first.to_owned() } else { format!("{first} and {} more", scalars.len() - 1) };
            let mapping = document(id, &scalars.iter().map(rule).collect::<Vec<_>>());
            decoders.insert((*name).clone(), Decoder { iri, model: model.clone(), mapping });
        }
    }
    decoders
}

/// Adds the scalars of a schema, and stops after one more than a model can hold.
fn collect(id: &str, name: &str, path: &str, schema: &Value, scalars: &mut Vec<Scalar>, notes: &mut Vec<String>) {
    if scalars.len() > PROPERTIES_MAX {
        return;
    }
    if let Some(members) = schema["properties"].as_object() {
        for (member, inner) in members {
            let name = if is_group(schema) { member.clone() } else { format!("{name}.{member}") };
            collect(id, &name, &format!("{path}[{}]", json!(member)), inner, scalars, notes);
        }
    } else if let Some(length @ 1..) = schema["maxItems"].as_u64() {
        let mut item = schema["items"].clone();
        item["unit"] = schema["unit"].clone();
        (0..length).for_each(|index| {
            collect(id, &format!("{name}.{index}"), &format!("{path}[{index}]"), &item, scalars, notes)
        });
    } else if let Some(property) = own_property(id, name, schema) {
        scalars.push(Scalar { name: name.to_owned(), path: path.to_owned(), property });
    } else {
        notes.push(format!("not mapped: {name}, because it is empty or its type is not supported"));
    }
}

/// Returns the decoders for the values that fit a model. Each of its properties takes at most one value.
fn shared(
    document: &Value,
    properties: &Affordances,
    chosen: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, Decoder>, InputError> {
    let model = SemanticModel::parse(document.to_string().as_bytes());
    let model = model.map_err(|error| invalid("model", error.to_string()))?;
    let mut found = BTreeMap::new();
    for property in model.properties() {
        let by_choice = properties.iter().filter(|(name, _)| chosen.get(*name) == Some(&property.iri));
        let by_name = properties.iter().filter(|(name, _)| !chosen.contains_key(*name) && is_named(property, name));
        let mut unused = by_choice.chain(by_name).filter(|(name, _)| !found.contains_key(*name));
        if let Some((name, schema)) = unused.find(|(_, schema)| fits(&model, property, schema)) {
            let mapping =
                mapping(model.iri(), &property.iri, schema.get("unit").is_some() && !property.unit.is_empty());
            found.insert(name.clone(), Decoder { iri: property.iri.clone(), model: document.clone(), mapping });
        }
    }
    Ok(found)
}

fn is_named(property: &Property, name: &str) -> bool {
    let plain = |text: &str| text.chars().filter(|it| it.is_alphanumeric()).collect::<String>().to_lowercase();
    let own = plain(property.iri.rsplit(['/', '#', ':']).next().unwrap_or_default());
    let name = plain(name);
    QUALIFIERS.iter().any(|qualifier| own.strip_prefix(qualifier) == Some(name.as_str()))
}

/// Returns whether a value has the kind of a property and a unit that the chain can convert. A value without a unit is
/// taken to be in the property's.
fn fits(model: &SemanticModel, property: &Property, schema: &Value) -> bool {
    if kind(schema) != Some(property.kind) {
        return false;
    }
    let Some(unit) = schema.get("unit").filter(|_| property.kind == ValueKind::Number) else { return true };
    // The trial uses a model without limits, because the trial value is arbitrary.
    let unlimited = json!({"iri": model.iri(), "properties": [{"iri": property.iri, "unit": property.unit}]});
    let program = mapping(model.iri(), &property.iri, true);
    let payload = json!({"value": 1, "unit": unit});
    let read = SemanticModel::parse(unlimited.to_string().as_bytes()).and_then(|model| {
        let mapping = Mapping::compile(&model, Format::Json, program.to_string().as_bytes())?;
        mapping.read(subject(""), payload.to_string().as_bytes(), 0, &mut WorkCounter::default())
    });
    read.is_ok_and(|reading| !reading.observations.is_empty())
}

fn kind(schema: &Value) -> Option<ValueKind> {
    match schema["type"].as_str()? {
        "number" | "integer" => Some(ValueKind::Number),
        "boolean" => Some(ValueKind::Bool),
        "string" => Some(ValueKind::Text),
        _ => None,
    }
}

/// Returns the property of the thing's own model for a value.
fn own_property(id: &str, name: &str, schema: &Value) -> Option<Value> {
    let encode = |byte: u8| match byte {
        _ if byte.is_ascii_alphanumeric() || b"-._".contains(&byte) => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    let mut property = json!({"iri": format!("{id}#{}", name.bytes().map(encode).collect::<String>())});
    match kind(schema)? {
        ValueKind::Bool => property["kind"] = "Bool".into(),
        ValueKind::Text => property["kind"] = "Text".into(),
        _ => {
            property["exponent"] = if schema["type"] == "integer" { 0 } else { EXPONENT }.into();
            if let Some(unit) = schema["unit"].as_str().filter(|unit| Unit::parse(unit).is_ok()) {
                property["unit"] = unit.into();
            }
        }
    }
    Some(property)
}

/// Returns the mapping that reads the gateway's payload into one property.
fn mapping(model: &str, property: &str, has_unit: bool) -> Value {
    let mut rule = json!({"property": property, "value": "$.value"});
    if has_unit {
        rule["unit"] = json!({"path": "$.unit"});
    }
    document(model, &[rule])
}

fn document(model: &str, rules: &[Value]) -> Value {
    let time = json!({"path": "$.time", "format": "rfc3339", "optional": true});
    json!({"model": model, "format": "Json", "time": time, "observations": rules})
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "urn:example:oven";

    fn proposed(properties: &Value) -> BTreeMap<String, Decoder> {
        let properties = properties.as_object().unwrap();
        let mut found = own_decoders(ID, properties, &mut Vec::new());
        found.extend(shared_decoders(properties, &BTreeMap::new(), None, &mut Vec::new()).unwrap());
        found
    }

    /// Returns the value that the chain decodes from a payload.
    fn decoded(decoder: &Decoder, payload: &Value) -> String {
        let model = SemanticModel::parse(decoder.model.to_string().as_bytes()).unwrap();
        let mapping = Mapping::compile(&model, Format::Json, decoder.mapping.to_string().as_bytes()).unwrap();
        let reading = mapping.read(subject(""), payload.to_string().as_bytes(), 0, &mut WorkCounter::default());
        pervade_semantics::json::write(reading.unwrap().observations[0].to_value("").get("value").unwrap())
    }

    #[test]
    fn a_value_joins_a_shared_model_only_if_its_name_and_unit_fit() {
        let found = proposed(&json!({
            "Temperature": {"type": "number", "unit": "°F"},
            "humidity": {"type": "number", "unit": "g/m3"},
            "Door open": {"type": "boolean"},
            "Profile": {"type": "array"},
        }));
        let iris: Vec<_> = found.values().map(|decoder| decoder.iri.as_str()).collect();
        let temperature = "http://qudt.org/vocab/quantitykind/Temperature";
        assert_eq!(iris, ["urn:example:oven#Door%20open", temperature, "urn:example:oven#humidity"]);
        assert_eq!(decoded(&found["Temperature"], &json!({"value": 41.9, "unit": "°F"})), "5.5");
        assert_eq!(decoded(&found["humidity"], &json!({"value": 7.25, "unit": "g/m3"})), "7.25");
        assert_eq!(decoded(&found["Door open"], &json!({"value": true})), "true");
    }

    #[test]
    fn neither_the_mains_nor_an_oven_is_out_of_range() {
        let voltage = json!({"type": "number", "unit": "V"});
        let temperature = json!({"type": "number", "unit": "Cel"});
        for properties in [json!({"voltage": voltage}), json!({"voltage": voltage, "temperature": temperature})] {
            assert_eq!(decoded(&proposed(&properties)["voltage"], &json!({"value": 230, "unit": "V"})), "230");
        }
        let oven = proposed(&json!({"temperature": temperature}));
        assert_eq!(decoded(&oven["temperature"], &json!({"value": 210.25, "unit": "Cel"})), "210.25");
    }

    #[test]
    fn a_chosen_property_must_exist() {
        let properties = json!({"air": {"type": "number", "unit": "Cel"}});
        let choose = |iri: &str| {
            shared_decoders(
                properties.as_object().unwrap(),
                &[("air".into(), iri.into())].into(),
                None,
                &mut Vec::new(),
            )
        };
        assert!(choose("http://qudt.org/vocab/quantitykind/Temperature").unwrap()["air"].iri.ends_with("Temperature"));
        assert!(choose("http://qudt.org/vocab/quantitykind/Voltage").is_err());
    }
}
