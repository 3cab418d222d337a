//! Converts the parameters of any terms between what people write and what the terms take.
//!
//! ```text
//!  {"high": "8"} ── defaults, notation ──► raw {"high": "800"} ◄── ABI of `check` ──► bytes
//! ```
//!
//! A template's labels, units and defaults are in `forms.json`, and never come from an offer. Custom terms bring their
//! own, which nothing can verify, so their values are also shown as the integers that the code receives.
mod abi;
mod defaults;
mod notation;
#[cfg(test)]
mod tests;

pub(crate) use defaults::{check_price_changes, match_price_notation, omit_default_temperatures};
pub use notation::Scales;
pub(crate) use notation::{count_decimals, is_price_per, spot_decimals};

use crate::{
    money::{format_decimal, unit_label},
    offer::{At, OfferError, example, invalid},
    say,
    templates::{self, TemplateBuild},
};
use abi::Shape;
use alloy_dyn_abi::DynSolType;
use alloy_json_abi::Function;
use alloy_primitives::{B256, Bytes, I256, Selector};
use notation::Notation;
use pervade_billing::{Failure, Terms};
use pervade_contracts::agreements::ITEM_BYTES_MAX;
use pervade_rpc_types::{ChartLimit, CustomTerms, FieldKind, FormField, FormSource, Sentence, TermsForm, sentence};
use pervade_rules::Rules;
use pervade_semantics::Property;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::{collections::BTreeMap, ops::RangeInclusive, sync::LazyLock};

/// The most bytes of parameters under any version, as this limit can only grow. Running terms applies their own.
const PARAMETERS_BYTES_MAX: usize = Rules::LATEST.terms.parameters_bytes_max;

/// The templates, for which the review knows what the parameters mean.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum TemplateKind {
    ColdChain,
    Metered,
    Availability,
    IndexInsurance,
}

impl TemplateKind {
    /// Returns the template whose runtime code has a hash.
    pub(crate) fn of_code(hash: B256) -> Option<Self> {
        serde_json::from_value(templates::by_code_hash(hash)?.name.as_str().into()).ok()
    }
}

/// What the ABI does not say about a parameter.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
struct Annotation {
    label: String,
    help: String,
    notation: Notation,
    default: Option<String>,
    /// A description of a default that depends on other values.
    hint: Option<String>,
    is_assumption: bool,
    /// Whether no form asks for the value.
    is_derived: bool,
    /// Whether people write a list as one word, which the defaults expand.
    is_word: bool,
    /// Whether the value is a threshold for the probes.
    is_limit: bool,
}

#[derive(Debug, Clone, Default, Deserialize)]
struct Annotations {
    title: String,
    description: String,
    sources: Vec<FormSource>,
    /// The parameters by their path without indexes, such as `tiers.credit`.
    fields: BTreeMap<String, Annotation>,
}

static FORMS: LazyLock<BTreeMap<TemplateKind, Annotations>> =
    LazyLock::new(|| serde_json::from_str(include_str!("forms.json")).unwrap_or_default());

/// One value of the parameters that is neither a struct nor an array.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ParameterValue {
    /// The path without indexes.
    pub key: String,
    pub label: String,
    pub shown: Sentence,
    pub number: Option<i128>,
    pub text: Option<String>,
    pub is_assumption: bool,
}

/// The parameters of some terms: their types, names and units.
#[derive(Debug, Clone)]
pub struct Schema {
    pub(crate) kind: Option<TemplateKind>,
    name: &'static str,
    selector: Selector,
    shape: Shape,
    annotations: Annotations,
}

impl Schema {
    /// Returns the schema of one build of a template.
    ///
    /// # Errors
    /// Returns an error if the template has no form.
    pub fn of_template(template: &'static TemplateBuild) -> Result<Self, OfferError> {
        let kind: TemplateKind = serde_json::from_value(template.name.as_str().into()).at("terms")?;
        let annotations = FORMS.get(&kind).ok_or("the template has no form").at("terms")?.clone();
        Ok(Self { kind: Some(kind), name: &template.name, ..Self::new(&template.abi, annotations)? })
    }

    /// Returns the schema that the author of custom terms states.
    ///
    /// # Errors
    /// Returns an error if the ABI has no usable function `check`, or if a unit is invalid.
    pub fn of_custom(terms: &CustomTerms) -> Result<Self, OfferError> {
        let mut schema = Self::new(&terms.abi, Annotations { title: "Custom terms".into(), ..Default::default() })?;
        annotate(&schema.shape, "", &mut schema.annotations.fields);
        for (key, unit) in &terms.units {
            let path = format!("terms.units.{key}");
            let field = schema.annotations.fields.get_mut(key).ok_or("there is no such parameter").at(&path)?;
            field.notation = Notation::try_from(unit.clone()).at(&path)?;
        }
        Ok(schema)
    }

    /// Returns the schema of the code with a hash. What an offer states counts only if the code is no template.
    ///
    /// # Errors
    /// Returns an error if custom terms come without a usable ABI.
    pub fn of_code(hash: B256, stated: Option<&CustomTerms>) -> Result<Self, OfferError> {
        match templates::by_code_hash(hash) {
            Some(template) => Self::of_template(template),
            None => Self::of_custom(stated.ok_or("custom terms need the ABI of their function `check`").at("terms")?),
        }
    }

    fn new(abi: &[Value], annotations: Annotations) -> Result<Self, OfferError> {
        let parse = || {
            let entry = abi.iter().find(|it| is_check(it))?.to_string();
            let function: Function = (entry.len() <= ITEM_BYTES_MAX).then(|| serde_json::from_str(&entry).ok())??;
            let [input] = function.inputs.as_slice() else { return None };
            let shape = Shape::of(input, 0).filter(|shape| matches!(shape, Shape::Group(_)))?;
            Some(Self { kind: None, name: "custom", selector: function.selector(), shape, annotations })
        };
        parse().ok_or("the terms need a function `check` that takes one struct, nested at most 8 deep").at("terms.abi")
    }

    /// Returns the name of the terms for people.
    pub fn title(&self) -> &str {
        &self.annotations.title
    }

    /// Describes the inputs of a form.
    pub fn form(&self) -> TermsForm {
        let Annotations { title, description, sources, .. } = self.annotations.clone();
        let example = example(self.name).and_then(|text| serde_json::from_str(text).ok());
        let fields = self.field(&self.shape, "").fields;
        TermsForm { name: self.name.into(), title, description, sources, fields, example }
    }

    fn annotation(&self, key: &str) -> &Annotation {
        static NONE: LazyLock<Annotation> = LazyLock::new(Annotation::default);
        self.annotations.fields.get(key).unwrap_or(&NONE)
    }

    fn field(&self, shape: &Shape, key: &str) -> FormField {
        let Annotation { label, help, notation, default, hint, is_assumption, .. } = self.annotation(key).clone();
        let (kind, fields) = match shape {
            Shape::Group(members) => {
                let members = members.iter().map(|(name, shape)| (join(key, ".", name), shape));
                let asked = members.filter(|(key, _)| !self.annotation(key).is_derived);
                (FieldKind::Group, asked.map(|(key, shape)| self.field(shape, &key)).collect())
            }
            Shape::List { .. } if self.annotation(key).is_word => (FieldKind::Text, Vec::new()),
            Shape::List { element, .. } => (FieldKind::List, vec![self.field(element, key)]),
            Shape::Leaf(DynSolType::Bool) => (FieldKind::Bool, Vec::new()),
            Shape::Leaf(DynSolType::Int(_) | DynSolType::Uint(_)) => match notation {
                Notation::Money(_) | Notation::Price | Notation::Spot => (FieldKind::Money, Vec::new()),
                Notation::Duration => (FieldKind::Duration, Vec::new()),
                Notation::Time | Notation::Clock => (FieldKind::Text, Vec::new()),
                _ => (FieldKind::Number, Vec::new()),
            },
            Shape::Leaf(_) => (FieldKind::Text, Vec::new()),
        };
        let default = default.or(hint);
        let is_optional = match kind {
            FieldKind::Group => fields.iter().all(|it: &FormField| it.is_optional),
            _ => default.is_some() || kind == FieldKind::Bool,
        };
        let unit = if let Notation::Decimal(_, unit) = notation { Some(unit_label(&unit)) } else { None };
        let name = key.rsplit('.').next().unwrap_or_default().to_owned();
        FormField { name, label, help, kind, unit, is_optional, default, is_assumption, fields }
    }

    /// Converts the parameters of an offer file into raw ones. `span` is the time of the whole agreement.
    pub(crate) fn parse(
        &self,
        given: Map<String, Value>,
        scales: Scales<'_>,
        span: RangeInclusive<u64>,
    ) -> Result<Value, OfferError> {
        let mut given = Value::Object(given);
        if let Some(kind) = self.kind {
            defaults::complete(kind, &mut given, scales, span)?;
        }
        if self.kind == Some(TemplateKind::ColdChain) && self.has_parameter("forgivenLossPercent") {
            defaults::complete_forgiven_losses(&mut given);
        }
        Walk { schema: self, scales, root: &given }.parse(&self.shape, &given, "", "parameters")
    }

    /// Returns whether the terms take a parameter. An earlier build of a template can lack one.
    fn has_parameter(&self, name: &str) -> bool {
        matches!(&self.shape, Shape::Group(members) if members.iter().any(|(own, _)| own == name))
    }

    /// Converts raw parameters into those of an offer file, without the ones that [`Self::parse`] derives.
    pub(crate) fn written(&self, raw: &Value, scales: Scales<'_>, span: &RangeInclusive<u64>) -> Map<String, Value> {
        let mut written = Walk { schema: self, scales, root: raw }.write(&self.shape, raw, "");
        if self.kind.is_some() {
            defaults::abbreviate(&mut written, scales, span);
        }
        written.as_object().cloned().unwrap_or_default()
    }

    pub(crate) fn encode(&self, raw: &Value) -> Result<Bytes, OfferError> {
        let bytes = self.shape.encode(raw)?;
        let limit = PARAMETERS_BYTES_MAX;
        if bytes.len() > limit {
            return Err(invalid("parameters", format!("they take {} bytes, but the limit is {limit}", bytes.len())));
        }
        Ok(bytes.into())
    }

    /// Returns raw parameters, or `None` unless the bytes are exactly their encoding.
    pub(crate) fn decode(&self, bytes: &[u8]) -> Option<Value> {
        (bytes.len() <= PARAMETERS_BYTES_MAX).then(|| self.shape.decode(bytes))?
    }

    /// Calls `check`. Its selector depends on all types, so this also fails if the ABI misstates one.
    pub(crate) fn check(&self, terms: &Terms, parameters: &[u8]) -> Result<(), Failure> {
        terms.call([self.selector.as_slice(), parameters].concat().into()).map(drop)
    }

    /// Returns every value of raw parameters.
    pub(crate) fn values(&self, raw: &Value, scales: Scales<'_>) -> Vec<ParameterValue> {
        let mut values = Vec::new();
        Walk { schema: self, scales, root: raw }.show(&self.shape, raw, "", "", &mut values);
        values
    }

    /// Returns whether a parameter is a threshold for the readings of a source.
    pub(crate) fn is_limit(&self, key: &str, source: usize) -> bool {
        let it = self.annotation(key);
        (it.is_limit && source > 0) || (it.notation == Notation::Source(source) && !it.is_assumption)
    }

    /// Returns the number of registers in encoded parameters of the metered template.
    pub fn register_count(&self, parameters: &[u8]) -> usize {
        list(&self.decode(parameters).unwrap_or_default()["registers"]).len()
    }

    /// Returns the thresholds that encoded parameters set for the readings of a source.
    pub fn limits(&self, parameters: &[u8], scales: Scales<'_>, source: usize) -> Vec<ChartLimit> {
        let values = self.decode(parameters).map(|raw| self.values(&raw, scales)).unwrap_or_default();
        // The accuracy of a shipment's positions is no probe.
        let has_limits = |it: &&Property| !it.is_counter && (self.kind.is_none() || it.unit != "m");
        let limit = |it: ParameterValue| {
            let decimals = -i32::from(scales.sources.get(source).filter(has_limits)?.exponent);
            Some(ChartLimit { value: format_decimal(I256::unchecked_from(it.number?), decimals), label: it.label })
        };
        values.into_iter().filter(|it| self.is_limit(&it.key, source)).filter_map(limit).collect()
    }
}

/// One pass through the parameters of an item.
struct Walk<'a> {
    schema: &'a Schema,
    scales: Scales<'a>,
    root: &'a Value,
}

impl Walk<'_> {
    fn parse(&self, shape: &Shape, given: &Value, key: &str, path: &str) -> Result<Value, OfferError> {
        match (shape, given) {
            (Shape::Group(members), Value::Object(_) | Value::Null) => {
                let names: Vec<_> = members.iter().map(|(name, _)| name.as_str()).collect();
                let mut stated = given.as_object().into_iter().flat_map(Map::keys);
                if let Some(unknown) = stated.find(|it| !names.contains(&it.as_str())) {
                    return Err(invalid(path, format!("{unknown:?} is none of {}", names.join(", "))));
                }
                let member = |(name, shape): &(String, Shape)| {
                    let raw = self.parse(shape, &given[name], &join(key, ".", name), &join(path, ".", name));
                    raw.map(|raw| (name.clone(), raw))
                };
                members.iter().map(member).collect::<Result<_, _>>().map(Value::Object)
            }
            (Shape::Group(_), _) => Err(invalid(path, "give an object")),
            (Shape::List { element, .. }, Value::Array(all)) => {
                all.iter().enumerate().map(|(i, it)| self.parse(element, it, key, &format!("{path}[{i}]"))).collect()
            }
            (Shape::List { .. }, _) => Err(invalid(path, "give a list")),
            (Shape::Leaf(DynSolType::Bool), Value::Bool(_) | Value::Null) => Ok((given.as_bool() == Some(true)).into()),
            (Shape::Leaf(DynSolType::Bool), _) => Err(invalid(path, "give true or false")),
            (Shape::Leaf(ty), _) => {
                let Annotation { notation, default, .. } = self.schema.annotation(key);
                let value = default.clone().filter(|_| given.is_null()).map_or_else(|| written(given), Ok).at(path)?;
                if !matches!(ty, DynSolType::Int(_) | DynSolType::Uint(_)) {
                    return Ok(value.into());
                }
                notation.parse(value.trim(), self.scales, text(&self.root["unit"])).map(Value::String).at(path)
            }
        }
    }

    fn write(&self, shape: &Shape, raw: &Value, key: &str) -> Value {
        match shape {
            Shape::Group(members) => {
                let member = |(name, shape): &(String, Shape)| {
                    let key = join(key, ".", name);
                    let is_asked = !self.schema.annotation(&key).is_derived;
                    is_asked.then(|| (name.clone(), self.write(shape, &raw[name], &key)))
                };
                Value::Object(members.iter().filter_map(member).collect())
            }
            Shape::List { element, .. } => list(raw).iter().map(|it| self.write(element, it, key)).collect(),
            Shape::Leaf(DynSolType::Int(_) | DynSolType::Uint(_)) => {
                let notation = &self.schema.annotation(key).notation;
                notation.write(text(raw), self.scales, text(&self.root["unit"]), self.is_weekly()).into()
            }
            Shape::Leaf(_) => raw.clone(),
        }
    }

    /// Returns whether the prices of a meter repeat weekly.
    fn is_weekly(&self) -> bool {
        int(&self.root["cycleSeconds"]) > 86_400
    }

    /// Returns what follows a list's label for one element: the day and time of a price, or else a number.
    fn element_name(&self, key: &str, index: usize, raw: &Value) -> String {
        if self.schema.kind == Some(TemplateKind::Metered) && key == "registers.prices" {
            format!(" ({})", Notation::Clock.show(text(&raw["from"]), self.scales, "", self.is_weekly()))
        } else {
            format!(" {}", index + 1)
        }
    }

    fn show(&self, shape: &Shape, raw: &Value, key: &str, label: &str, values: &mut Vec<ParameterValue>) {
        let Annotation { notation, is_assumption, .. } = self.schema.annotation(key);
        let (shown, number, content) = match shape {
            Shape::Group(members) => {
                for (name, shape) in members {
                    let key = join(key, ".", name);
                    self.show(
                        shape,
                        &raw[name],
                        &key,
                        &join(label, " / ", &self.schema.annotation(&key).label),
                        values,
                    );
                }
                return;
            }
            Shape::List { element, .. } => {
                // Without its number, the only list in a list would look like the outer one.
                let is_numbered = list(raw).len() > 1 || matches!(**element, Shape::List { .. });
                for (index, it) in list(raw).iter().enumerate() {
                    let name = if is_numbered { self.element_name(key, index, it) } else { String::new() };
                    self.show(element, it, key, &format!("{label}{name}"), values);
                }
                return;
            }
            Shape::Leaf(DynSolType::Int(_) | DynSolType::Uint(_)) => {
                let mut shown = notation.show(text(raw), self.scales, text(&self.root["unit"]), self.is_weekly());
                if self.schema.kind.is_none() && *notation != Notation::Plain {
                    shown = sentence!("{}, which the author reads as {}", text(raw), shown);
                }
                (shown, Some(int(raw)), None)
            }
            Shape::Leaf(DynSolType::Bool) => {
                (if raw.as_bool() == Some(true) { "yes" } else { "no" }.into(), None, None)
            }
            Shape::Leaf(DynSolType::String) => (say::quote(text(raw)), None, Some(text(raw).to_owned())),
            Shape::Leaf(_) => (say::text(text(raw)), None, None),
        };

        let key = key.to_owned();
        let label = label.to_owned();
        let is_assumption = *is_assumption;
        values.push(ParameterValue { key, label, shown, number, text: content, is_assumption });
    }
}

/// Annotates the members of custom terms by the conventions of the library.
fn annotate(shape: &Shape, key: &str, fields: &mut BTreeMap<String, Annotation>) {
    match shape {
        Shape::Leaf(_) => {}
        Shape::List { element, .. } => annotate(element, key, fields),
        Shape::Group(members) => {
            // Only the structs Sensor and Counter start with this member.
            let is_assumption = !key.is_empty() && members.first().is_some_and(|it| it.0 == "maxStepSeconds");
            for (name, shape) in members {
                let key = join(key, ".", name);
                // Two members can differ only in what a label drops, and a change must show which one it is about.
                let is_unique = members.iter().filter(|(other, _)| label_of(other) == label_of(name)).count() == 1;
                let label = if is_unique { label_of(name) } else { format!("{name:?}") };
                let notation = if name.ends_with("Seconds") { Notation::Duration } else { Notation::Plain };
                annotate(shape, &key, fields);
                fields.insert(key, Annotation { label, notation, is_assumption, ..Default::default() });
            }
        }
    }
}

/// Returns a member's name in words, such as `Per day` for `perDay`.
pub(crate) fn label_of(name: &str) -> String {
    if name == "maxStepSeconds" {
        return "Longest regular time between readings".to_owned();
    }
    let mut label = String::new();
    for (index, letter) in name.char_indices() {
        if index > 0 && letter.is_ascii_uppercase() {
            label.push(' ');
        }
        label.push(if index == 0 { letter.to_ascii_uppercase() } else { letter.to_ascii_lowercase() });
    }
    label
}

pub(crate) fn is_check(entry: &Value) -> bool {
    entry["type"] == "function" && entry["name"] == "check"
}

fn join(parent: &str, separator: &str, name: &str) -> String {
    if parent.is_empty() { name.to_owned() } else { format!("{parent}{separator}{name}") }
}

/// Returns a string, or a JSON number that cannot have been rounded on its way.
fn written(given: &Value) -> Result<String, String> {
    match given {
        Value::String(text) => Ok(text.clone()),
        Value::Number(number) if number.to_string().len() <= 15 => Ok(number.to_string()),
        Value::Null => Err("a value is required".into()),
        _ => Err("write the value as a string".into()),
    }
}

/// Returns a raw integer, limited to 128 bits, or zero if there is none.
pub(crate) fn int(raw: &Value) -> i128 {
    let limit = |digits: &str| if digits.starts_with('-') { i128::MIN } else { i128::MAX };
    raw.as_str().map_or(0, |digits| digits.parse().unwrap_or_else(|_| limit(digits)))
}

pub(crate) fn text(raw: &Value) -> &str {
    raw.as_str().unwrap_or_default()
}

pub(crate) fn list(raw: &Value) -> &[Value] {
    raw.as_array().map(Vec::as_slice).unwrap_or_default()
}
