//! [`Subjects`]: the sensors among which an offer must choose, because one series must come from one sensor.
use alloy_primitives::{B256, keccak256};
use pervade_semantics::{json::DocumentValue, subject};
use std::collections::BTreeSet;

/// The character between the name of a subject and that of its part, as in `1#L2`.
const SEPARATOR: char = '#';

/// The subjects that a mapping can give to the readings of one property.
#[derive(Debug, Clone, Default)]
pub(crate) struct Subjects {
    /// The names of the parts that the mapping spells out.
    parts: BTreeSet<String>,
    /// Whether a payload can name further parts.
    has_other_parts: bool,
    /// Whether a reading can be about the whole, instead of a part.
    has_whole: bool,
    /// Whether the payload names the whole, which is otherwise the device.
    names_whole: bool,
    /// Whether there can be parts of parts, or parts that the mapping does not name by a listed text.
    has_unlisted_parts: bool,
}

impl Subjects {
    /// Collects the subjects of all rules for the property with an IRI, including those in nested mappings.
    pub(super) fn of(document: &DocumentValue, iri: &str) -> Self {
        let mut subjects = Self::default();
        let mut enclosing = Vec::new();
        let mut layer = Some(document);
        while let Some(mapping) = layer {
            // An event names its items, although the mapping does not say so.
            subjects.names_whole |= mapping.get("format").and_then(DocumentValue::as_text) == Some("Epcis");
            let default = mapping.get("subject");
            let rules = mapping.get("observations").and_then(DocumentValue::as_array).unwrap_or_default();
            for rule in rules.iter().filter(|rule| rule.get("property").and_then(DocumentValue::as_text) == Some(iri)) {
                subjects.add(enclosing.iter().copied().chain(rule.get("subject").or(default)));
            }
            let Some(content) = mapping.get("content") else { break };
            enclosing.extend(content.get("subject").or(default));
            layer = content.get("mapping");
        }
        subjects
    }

    /// Adds the subjects of one rule, given the settings that apply to it from the outside in.
    fn add<'a>(&mut self, settings: impl Iterator<Item = &'a DocumentValue>) {
        let mut is_whole = true;
        let mut is_nested = false;
        for setting in settings.filter(|it| it.as_text() != Some("given")) {
            let Some(operand) = setting.get("part") else {
                self.names_whole = true;
                is_whole = true;
                continue;
            };
            self.has_unlisted_parts |= is_nested || operand.get("absent").is_some_and(|it| *it != DocumentValue::Null);
            is_nested = true;
            // The parts of a part follow its name, and are no choice of their own.
            if is_whole {
                let codes = operand.get("enum").and_then(DocumentValue::as_object);
                let values = codes.into_iter().flat_map(|codes| codes.values());
                let names = values.chain(operand.get("otherwise")).chain(operand.get("constant"));
                let names = Vec::from_iter(names.filter(|it| **it != DocumentValue::Null));
                self.has_unlisted_parts |= names.iter().any(|it| it.as_text().is_none());
                let names = Vec::from_iter(names.into_iter().filter_map(DocumentValue::as_text).map(str::to_owned));
                self.has_other_parts |= names.is_empty();
                self.parts.extend(names);
                is_whole = operand.get("absent").is_some() || operand.get("otherwise") == Some(&DocumentValue::Null);
            }
        }
        self.has_whole |= is_whole;
    }

    /// Returns whether a source without a subject could mix several sensors of a device.
    pub(crate) fn has_parts(&self) -> bool {
        self.has_other_parts || !self.parts.is_empty()
    }

    /// Returns whether the device itself has readings beside its parts, as the first channel of a plug does.
    pub(crate) fn includes_device(&self) -> bool {
        self.has_whole && !self.names_whole
    }

    /// Returns whether a reading of the device with the subject `own` can have a subject, or `None` if that depends on
    /// its messages.
    pub(crate) fn can_give(&self, subject: B256, own: B256) -> Option<bool> {
        if subject.is_zero() {
            return Some(true);
        }
        // Without any rule, only the format decides.
        if self.names_whole || !(self.has_whole || self.has_parts()) {
            return None;
        }
        let is_listed = (self.has_whole && subject == own) || self.parts.iter().any(|it| part(own, it) == subject);
        (is_listed || !(self.has_other_parts || self.has_unlisted_parts)).then_some(is_listed)
    }

    /// Returns the subject with a name, or `None` if the mapping has no such sensor. The device has the ID `id` and the
    /// subject `own`.
    pub(super) fn find(&self, name: &str, id: &str, own: B256) -> Option<B256> {
        if let Ok(hash) = name.parse() {
            return Some(hash);
        }
        if !self.has_parts() {
            return Some(if name == id { own } else { subject(name) });
        }
        if name == id && !self.names_whole {
            return Some(own);
        }

        let mut names = name.split(SEPARATOR);
        let whole = if self.names_whole { subject(names.next().filter(|it| !self.parts.contains(*it))?) } else { own };
        let is_known = |part: &str| self.has_other_parts || self.parts.contains(part);
        names.clone().next().is_none_or(is_known).then(|| names.fold(whole, part))
    }

    /// Lists the names that a person can choose from, for the device with the ID `id`.
    pub(super) fn choices(&self, id: &str) -> String {
        let whole = if self.names_whole { "urn:dev:mac:EUI" } else { id };
        let prefix = if self.names_whole { format!("{whole}{SEPARATOR}") } else { String::new() };
        let mut choices = Vec::from_iter(self.parts.iter().map(|part| format!("{prefix}{part}")));
        if self.has_other_parts {
            choices.push(format!("the sensors in its messages by name or number (such as {prefix}1)"));
        }
        if self.has_whole {
            choices.push(format!("{whole} (the built-in or first sensor)"));
        }
        choices.join(", ")
    }
}

fn part(whole: B256, name: &str) -> B256 {
    keccak256([whole.as_slice(), name.as_bytes()].concat())
}
