//! Gives each field a property and a rule. A rule counts only if it decodes every value that the examples have for it.
use super::{
    fields::{Field, number, plain},
    meaning::{ACCURACY, Meaning},
    position::Position,
    trial::Examples,
};
use alloy_primitives::keccak256;
use pervade_rpc_types::UnitBasis;
use pervade_semantics::{ValueKind, json, limits::PROPERTIES_MAX};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The scale of a generated property, unless an example has more decimals.
const EXPONENT: i32 = -6;
/// The ends of the IRIs of the properties that the template `cold-chain` accepts at only one scale. A generated
/// model has that scale unless it rounds an example, so that one more field does not make a device unfit for agreements.
const FIXED_SCALES: [(&str, i32); 2] = [("/Temperature", -2), (ACCURACY, 0)];

/// The use that is made of a model's properties.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Use {
    /// The user has chosen the model, and with it the rounding.
    Chosen,
    /// A property takes a field only if it does not round the field's values.
    Lossless,
    /// The properties lend their IRIs and units to a generated model, which also takes all other fields.
    Vocabulary,
}

/// The rules for one model.
#[derive(Default)]
pub(super) struct Draft {
    pub(super) properties: Vec<Value>,
    pub(super) rules: Vec<Value>,
    /// A line for the user about each rule.
    pub(super) report: Vec<String>,
    /// The places of the fields that the mapping reads.
    pub(super) used: BTreeSet<String>,
    /// The IRI of each field's property, by its place.
    pub(super) targets: BTreeMap<String, String>,
    /// The unit in which each field is read, by its place.
    pub(super) units: BTreeMap<String, (String, UnitBasis)>,
    /// The places of latitudes.
    pub(super) coordinates: BTreeSet<String>,
    /// The reason why a field has no rule, by its place.
    pub(super) failures: BTreeMap<String, String>,
}

/// The fields of the examples with their meanings.
pub(super) struct Survey<'a> {
    pub(super) examples: &'a Examples,
    pub(super) fields: Vec<(&'a Field, Meaning)>,
}

impl Survey<'_> {
    pub(super) fn draft(&self, properties: &[Value], usage: Use) -> Draft {
        let mut draft = Draft::default();
        for property in properties {
            if draft.properties.iter().any(|taken| taken["iri"] == property["iri"]) {
                continue;
            }
            if property["kind"] == ValueKind::Position.name() {
                self.add_position(&mut draft, property);
            } else {
                self.add_shared(&mut draft, property, usage);
            }
        }
        // Numbers come first, because they may use a text as their unit, and matter more if the model is full.
        let mut rest: Vec<_> = self.fields.iter().filter(|_| usage == Use::Vocabulary).collect();
        rest.sort_by_key(|(_, meaning)| meaning.kind == ValueKind::Text);
        for (field, meaning) in rest {
            if !draft.used.contains(&field.place()) && meaning.assigned.is_none() {
                let mut iri = own_iri(&field.label);
                while draft.properties.iter().any(|taken| taken["iri"] == iri) {
                    iri.push('_');
                }
                let unit = meaning.unit.as_ref().map_or("", |(unit, _)| unit);
                self.add(&mut draft, &generated_property(&iri, unit, field, meaning), field, meaning, usage);
            }
        }
        draft
    }

    /// Gives a model's property to the first field that has its name and fits it.
    fn add_shared(&self, draft: &mut Draft, property: &Value, usage: Use) {
        let text = |name: &str| property[name].as_str().unwrap_or_default();
        let iri = text("iri");
        let unit = text("unit");
        let kind = property["kind"].as_str().filter(|kind| *kind != "Counter").unwrap_or("Number");
        let name = plain(iri.rsplit(['/', '#', ':']).next().unwrap_or_default());
        // A property that the user has assigned to a field takes no other, and that field gets no other property.
        let assigned = Some(iri).filter(|_| self.fields.iter().any(|(_, it)| it.assigned.as_deref() == Some(iri)));
        let candidates =
            self.fields.iter().filter(|(_, it)| it.kind.name() == kind && it.assigned.as_deref() == assigned);
        for (field, meaning) in candidates {
            let is_namesake =
                usage == Use::Chosen && [plain(&field.name), plain(&field.label.concat())].contains(&name);
            let is_meant = assigned.is_some() || is_namesake || meaning.property.is_some_and(|end| iri.ends_with(end));
            if draft.used.contains(&field.place()) || !is_meant {
                continue;
            }
            let mut meaning = meaning.clone();
            if meaning.unit.is_none() && !unit.is_empty() {
                if !is_namesake || field.unit.is_some() {
                    draft.failures.insert(field.place(), "its unit is unknown; pass --unit".to_owned());
                    continue;
                }
                meaning.unit = Some((unit.to_owned(), UnitBasis::Assumed));
            }
            let generated = (usage == Use::Vocabulary).then(|| generated_property(iri, unit, field, &meaning));
            if let Some(mut scaled) = generated.clone()
                && let Some((_, exponent)) = FIXED_SCALES.into_iter().find(|(end, _)| iri.ends_with(end))
            {
                scaled["exponent"] = exponent.into();
                if self.add(draft, &scaled, field, &meaning, Use::Lossless) {
                    return;
                }
            }
            if self.add(draft, generated.as_ref().unwrap_or(property), field, &meaning, usage) {
                return;
            }
        }
    }

    fn add_position(&self, draft: &mut Draft, property: &Value) {
        let fields = self.fields.iter().map(|(field, _)| *field);
        let fields: Vec<_> = fields.filter(|field| !draft.used.contains(&field.place())).collect();
        let Some(position) = Position::find(&fields) else { return };
        let Position { latitude, longitude } = position;
        let rule = json!({"position": {"latitude": latitude.selector(), "longitude": longitude.selector()}});
        if !self.try_rule(draft, property, latitude, rule, "") {
            return;
        }
        draft.used.insert(longitude.place());
        draft.coordinates.insert(latitude.place());

        // The condition is added after the trial, because an example may have no fix.
        let (condition, line) = position.condition(&fields);
        draft.report.push(format!("    {line}"));
        if let Some(rule) = draft.rules.last_mut() {
            rule["when"] = condition;
        }
    }

    fn add(&self, draft: &mut Draft, property: &Value, field: &Field, meaning: &Meaning, usage: Use) -> bool {
        let mut rule = json!({"value": field.selector()});
        let is_record = field.unit.as_ref().is_some_and(|stated| stated.path.is_none());
        match (&meaning.unit, field.unit.as_ref().and_then(|stated| stated.path.as_ref())) {
            (Some((_, UnitBasis::Payload)), Some(path)) => rule["unit"] = json!({"path": path}),
            (Some((_, UnitBasis::Payload)), None) => {}
            (Some((unit, _)), _) => rule["unit"] = unit.as_str().into(),
            // The record's own unit has no equivalent, and would be rejected.
            (None, _) if is_record && meaning.kind == ValueKind::Number => rule["unit"] = "1".into(),
            (None, _) => {}
        }
        // Few temperatures in Fahrenheit have an exact equivalent at any scale.
        if usage == Use::Lossless && meaning.unit.as_ref().is_some_and(|(unit, _)| unit != "[degF]") {
            let mut exact = in_series(rule.clone(), field);
            exact["exact"] = true.into();
            if self.examples.values(property, &exact).is_err() {
                return false;
            }
        }
        let remark = match &meaning.unit {
            Some((unit, UnitBasis::Assumed)) => format!(" (unit ASSUMED to be {unit})"),
            Some((unit, UnitBasis::Name)) => format!(" (unit {unit} taken from the name)"),
            None if meaning.kind == ValueKind::Number => " (unit unknown)".to_owned(),
            _ => String::new(),
        };
        let is_added = self.try_rule(draft, property, field, rule, &remark);
        draft.units.extend(meaning.unit.clone().filter(|_| is_added).map(|unit| (field.place(), unit)));
        is_added
    }

    /// Adds a rule if it decodes all values of its field, and otherwise notes why it does not.
    fn try_rule(&self, draft: &mut Draft, property: &Value, field: &Field, rule: Value, remark: &str) -> bool {
        let mut rule = in_series(rule, field);
        let values = match draft.rules.len() {
            PROPERTIES_MAX.. => Err(format!("a model has at most {PROPERTIES_MAX} properties")),
            _ => self.examples.values(property, &rule),
        };
        let first = match values.as_deref() {
            Ok(values @ [first, ..]) if values.len() >= field.values.len() => json::write(first),
            other => {
                let reason = other.err().map_or("a rule does not find all of its values", String::as_str);
                draft.failures.insert(field.place(), reason.to_owned());
                return false;
            }
        };
        let iri = property["iri"].as_str().unwrap_or_default();
        let unit = property["unit"].as_str().unwrap_or_default();
        draft.report.push(format!("  {} as {iri}: {}{remark}", field.place(), format!("{first} {unit}").trim_end()));
        let paths = [Some(field.path.as_str()), rule["unit"]["path"].as_str(), rule["time"]["path"].as_str()];
        draft.used.extend(paths.into_iter().flatten().map(|path| field.locate(path)));
        draft.targets.insert(field.place(), iri.to_owned());
        rule["property"] = iri.into();
        draft.rules.push(rule);
        draft.properties.push(property.clone());
        true
    }
}

impl Draft {
    /// Returns a model with exactly the draft's properties.
    pub(super) fn model(&self) -> Value {
        let hash = keccak256(json!(self.properties).to_string());
        json!({"iri": format!("urn:pervade:draft:{}", hex::encode(&hash[..4])), "properties": self.properties})
    }
}

fn in_series(mut rule: Value, field: &Field) -> Value {
    if let Some(series) = &field.series {
        rule["each"] = series.path.as_str().into();
        rule["time"] = series.time.clone();
        if let Some(part) = &series.part {
            rule["subject"] = json!({"part": part});
        }
    }
    rule
}

fn own_iri(label: &[String]) -> String {
    let name = if label.is_empty() { "value".to_owned() } else { label.join(".") };
    format!("urn:pervade:field:{}", url::form_urlencoded::byte_serialize(name.as_bytes()).collect::<String>())
}

fn generated_property(iri: &str, unit: &str, field: &Field, meaning: &Meaning) -> Value {
    if meaning.kind != ValueKind::Number {
        return json!({"iri": iri, "kind": meaning.kind.name()});
    }
    let exponent = field.values.iter().filter_map(number).map(|value| value.exponent()).fold(EXPONENT, i32::min);
    let mut property = json!({"iri": iri, "exponent": exponent});
    if meaning.is_total {
        property["kind"] = "Counter".into();
    }
    if !unit.is_empty() {
        property["unit"] = unit.into();
    }
    property
}
