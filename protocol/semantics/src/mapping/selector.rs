//! Selectors, which locate a value in a payload.
use super::{document::Members, setting::SettingsCache};
use crate::{
    binary::{Field, Layout, Scopes, compile_field, is_inline},
    error::Error,
    json::{DocumentValue, quoted},
    jsonpath::Path,
    mapping::Format,
    meter::Work,
    raw_value::RawValue,
    recovery::Recovery,
    senml::{Measurement, Record},
    text::{Line, LinePatterns, Pattern, nearest_first},
};
use pervade_rules::Rules;
use std::{cmp::Reverse, fmt};

/// The location of a value in a payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Selector {
    /// A path in a tree format such as JSON, CBOR, EPCIS or ABI.
    Tree(Path),
    /// The name of the current object member or record (`@~`).
    Key,
    /// A property of the current Sparkplug metric.
    Property(String),
    /// A field of a binary layout or a text line.
    Field(String),
    /// Matching records of SenML, Sparkplug or M-Bus.
    Record(RecordSelector),
}

impl Selector {
    /// Returns the field name if this selects a field.
    pub(crate) fn field(&self) -> Option<String> {
        if let Self::Field(name) = self { Some(name.clone()) } else { None }
    }

    /// Returns the record selector if this selects records.
    pub(crate) fn record(&self) -> Option<&RecordSelector> {
        if let Self::Record(selector) = self { Some(selector) } else { None }
    }
}

/// A filter that matches records by name, name prefix, name suffix or unit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RecordSelector {
    pub(crate) name: Option<String>,
    pub(crate) prefix: Option<String>,
    pub(crate) suffix: Option<String>,
    pub(crate) unit: Option<String>,
}

impl RecordSelector {
    pub(crate) fn matches(&self, record: &Record) -> bool {
        self.name.as_ref().is_none_or(|name| *name == record.name)
            && self.matches_affixes(&record.name)
            && (self.unit.is_none() || self.unit == record.unit)
    }

    /// Returns whether `other` belongs to a different LwM2M instance than `current`. From `/3303/1/5700`, the selector
    /// `/3303/*/5701` may only match instance 1.
    fn is_other_instance(&self, current: &Record, other: &Record) -> bool {
        let (Some(object), Some(resource)) = (&self.prefix, &self.suffix) else { return false };
        let instance = other.name.strip_suffix(resource.as_str()).unwrap_or_default();
        let is_same_object = object.len() > 1
            && object.starts_with('/')
            && resource.starts_with('/')
            && current.name.starts_with(object.as_str());
        is_same_object && !current.name.strip_prefix(instance).is_some_and(|rest| rest.starts_with('/'))
    }

    /// Returns how the name of each matching record ends.
    pub(super) fn ending(&self) -> &str {
        self.name.as_deref().or(self.suffix.as_deref()).unwrap_or_default()
    }

    /// Returns whether the matching record `other` belongs to `current`, so that no lost record could fit better.
    fn is_own(&self, current: &Record, other: &Record) -> bool {
        let stem = self.suffix.as_deref().and_then(|suffix| other.name.strip_suffix(suffix));
        distance_ms(other, current) == Some(0) && stem.is_none_or(|stem| current.name.starts_with(stem))
    }

    fn matches_affixes(&self, name: &str) -> bool {
        let rest = match &self.prefix {
            Some(prefix) => name.strip_prefix(prefix.as_str()),
            None => Some(name),
        };
        rest.is_some_and(|rest| self.suffix.as_ref().is_none_or(|suffix| rest.ends_with(suffix)))
    }
}

/// The state that is needed to compile the rules of one document.
pub(crate) struct CompileContext<'a> {
    /// The rules of the protocol version that defines the mapping.
    pub(crate) protocol: &'static Rules,
    pub(crate) format: Format,
    pub(crate) layout: Option<&'a Layout>,
    /// The valid top-level names: ABI parameters or Protocol Buffers fields. It is `None` for formats without a schema.
    pub(crate) parameters: Option<Vec<String>>,
    /// The field names that the binary layout or the line patterns define, sorted.
    pub(crate) fields: Vec<String>,
    /// The inline binary fields collected from rules so far.
    pub(crate) inline: Vec<Field>,
    /// The line patterns of a text mapping, including the inline patterns collected so far.
    pub(crate) lines: LinePatterns,
    /// Whether the current rule has `each`, which allows selectors to start with `@`.
    pub(crate) in_each: bool,
    /// The JSON pointer of the first expression that reads `now`.
    pub(crate) now_at: Option<String>,
    /// The number of implicit variables so far. Each is a whole operand, but can take only two bytes to write.
    pub(crate) variables: usize,
    /// The document-level settings that have been compiled so far.
    pub(crate) shared: SettingsCache,
}

impl CompileContext<'_> {
    /// Compiles the selector at the JSON pointer `at`.
    pub(crate) fn selector(&mut self, value: &DocumentValue, at: &str) -> Result<Selector, Error> {
        match (self.format, value) {
            (Format::Binary, DocumentValue::Text(name)) => self.field_named(name, at),
            (Format::Binary, DocumentValue::Object(_)) => self.inline_field(value, at),
            (Format::Binary, _) => Err(Error::mapping(at, "must be a field name or an inline field definition")),
            (Format::Text, DocumentValue::Text(text)) if text.contains('{') => self.inline_pattern(text, at),
            (Format::Text, DocumentValue::Text(name)) => self.field_named(name, at),
            (Format::Text, _) => {
                Err(Error::mapping(at, "must be a pattern such as \"{} °C\" or a name defined in \"lines\""))
            }
            (format, DocumentValue::Text(text)) if format.has_records() && text == "@~" => Ok(Selector::Key),
            (Format::Sparkplug, DocumentValue::Text(text)) if text.starts_with("@.") => {
                Ok(Selector::Property(text.get(2..).unwrap_or_default().to_owned()))
            }
            (format, _) if format.has_records() => record(value, at).map(Selector::Record),
            (_, DocumentValue::Text(text)) if text == "@~" && self.in_each => Ok(Selector::Key),
            (_, DocumentValue::Text(text)) => self.path(text, at).map(Selector::Tree),
            _ => Err(Error::mapping(at, "must be a JSONPath query (RFC 9535), such as \"$.data.temperature\"")),
        }
    }

    /// Compiles the implicit selector of an expression variable that `with` does not define.
    pub(crate) fn named(&mut self, name: &str, at: &str) -> Result<Selector, Error> {
        match self.format {
            format if format.has_records() => {
                Err(Error::mapping(at, format!("\"with\" must select a record for the variable {name}")))
            }
            Format::Binary | Format::Text => self.selector(&DocumentValue::Text(name.to_owned()), at),
            _ if self.in_each => self.path(&format!("@.{name}"), at).map(Selector::Tree),
            _ => self.path(&format!("$.{name}"), at).map(Selector::Tree),
        }
    }

    /// Compiles a JSONPath query. For events and calls, a bare parameter name is also accepted.
    pub(crate) fn path(&self, text: &str, at: &str) -> Result<Path, Error> {
        let rooted = text.starts_with(['$', '@']);
        let abi = matches!(self.format, Format::AbiCall | Format::AbiEvent);
        let path = if rooted || !abi {
            Path::parse_with_filters(text)
        } else {
            Path::parse_with_filters(&format!("$.{text}"))
        };
        let path = path.map_err(|error| Error::mapping(at, error.to_string()))?;
        if path.relative && !self.in_each {
            return Err(Error::mapping(at, "@ refers to the current element and requires \"each\""));
        }
        let what = if abi { "parameter" } else { "schema field" };
        if let (Some(parameters), false, Some(crate::jsonpath::PathStep::Name(first))) =
            (&self.parameters, path.relative, path.steps.first())
            && !parameters.contains(first)
        {
            return Err(Error::mapping(
                at,
                format!("unknown {what} {first}; expected one of {}", parameters.join(", ")),
            ));
        }
        Ok(path)
    }

    pub(super) fn has_field(&self, name: &str) -> bool {
        self.fields.binary_search_by(|known| known.as_str().cmp(name)).is_ok()
    }

    fn field_named(&self, name: &str, at: &str) -> Result<Selector, Error> {
        if self.has_field(name) {
            return Ok(Selector::Field(name.to_owned()));
        }
        let reason = match (self.format, self.fields.is_empty()) {
            (Format::Text, true) => {
                format!("{} has no {{}} placeholder and the mapping defines no \"lines\"", quoted(name))
            }
            _ => format!("unknown field {name}; expected one of {}", self.fields.join(", ")),
        };
        Err(Error::mapping(at, reason))
    }

    /// Compiles a pattern that appears inline in a rule. Identical patterns are matched only once.
    fn inline_pattern(&mut self, text: &str, at: &str) -> Result<Selector, Error> {
        let pattern = part(text, at, self.protocol)?;
        if let Some((name, _)) = self.lines.inline.iter().find(|(_, known)| *known == pattern) {
            return Ok(Selector::Field(name.clone()));
        }
        if self.lines.inline.len() >= self.protocol.mapping.rules_max {
            return Err(Error::limit("patterns in rules", self.protocol.mapping.rules_max));
        }
        let name = format!("@{text}");
        self.lines.inline.push((name.clone(), pattern));
        Ok(Selector::Field(name))
    }

    fn inline_field(&mut self, value: &DocumentValue, at: &str) -> Result<Selector, Error> {
        let layout = self.layout.ok_or_else(|| Error::mapping(at, "an inline field requires a binary layout"))?;
        let mut field = compile_field(value, at, layout)?;
        if self.inline.len() >= self.protocol.mapping.rules_max {
            return Err(Error::limit("fields in rules", self.protocol.mapping.rules_max));
        }
        let name = format!("@{}", self.inline.len());
        // The rule's `required` flag decides whether a missing value is an error.
        field.optional = true;
        field.name = Some(name.clone());
        self.inline.push(field);
        Ok(Selector::Field(name))
    }
}

/// Compiles a pattern with exactly one unnamed placeholder, such as `{} °C`.
pub(crate) fn part(text: &str, at: &str, protocol: &Rules) -> Result<Pattern, Error> {
    let pattern = Pattern::parse(text, protocol).map_err(|reason| Error::mapping(at, reason))?;
    match pattern.names().collect::<Vec<_>>().as_slice() {
        [""] => Ok(pattern),
        _ => Err(Error::mapping(at, "must have exactly one {} placeholder for the value; use {*} as a wildcard")),
    }
}

fn record(value: &DocumentValue, at: &str) -> Result<RecordSelector, Error> {
    if let DocumentValue::Text(text) = value {
        if text.matches('*').count() > 1 {
            return Err(Error::mapping(at, "at most one * wildcard is allowed; specify a prefix, a suffix or both"));
        }
        let some = |part: &str| Some(part.to_owned()).filter(|part| !part.is_empty());
        return Ok(match text.split_once('*') {
            Some((prefix, suffix)) => {
                RecordSelector { prefix: some(prefix), suffix: some(suffix), ..Default::default() }
            }
            None => RecordSelector { name: Some(text.clone()), ..Default::default() },
        });
    }
    let members = Members::new(value, at, &["name", "prefix", "suffix", "unit"])?;
    let text = |name: &str| members.text(name).map(|text| text.map(str::to_owned));
    Ok(RecordSelector { name: text("name")?, prefix: text("prefix")?, suffix: text("suffix")?, unit: text("unit")? })
}

/// Formats the selector as it is written in a mapping. An inline binary field is shown as a description.
impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tree(path) => path.fmt(f),
            Self::Key => f.write_str("@~"),
            Self::Property(name) => write!(f, "@.{name}"),
            Self::Field(name) if name.contains('{') => f.write_str(&quoted(name.trim_start_matches('@'))),
            Self::Field(name) if is_inline(name) => f.write_str("the rule's inline field"),
            Self::Field(name) => f.write_str(name),
            Self::Record(RecordSelector { name: Some(name), .. }) => f.write_str(name),
            Self::Record(RecordSelector { prefix, suffix, unit, .. }) => {
                write!(f, "{}*{}", prefix.as_deref().unwrap_or_default(), suffix.as_deref().unwrap_or_default())?;
                unit.as_ref().map_or(Ok(()), |unit| write!(f, " in {unit}"))
            }
        }
    }
}

/// A parsed payload and the position within it at which a rule is evaluated.
#[derive(Clone, Copy)]
pub(crate) enum Scope<'a> {
    Tree {
        root: &'a DocumentValue,
        current: &'a DocumentValue,
        key: Option<&'a str>,
    },
    Binary(&'a Scopes),
    Senml {
        pack: &'a [Record],
        current: &'a Record,
        /// What is missing from the pack because it could not be read.
        recovery: &'a Recovery,
    },
    /// The lines of a text payload and the index of the current line.
    Text {
        lines: &'a [Line],
        current: usize,
    },
}

impl<'a> Scope<'a> {
    /// Returns the value that a selector selects, or `None` if it is missing or null.
    pub(crate) fn select(&self, selector: &Selector, work: &mut Work<'_>) -> Result<Option<RawValue>, Error> {
        match (self, selector) {
            (Self::Tree { .. }, Selector::Tree(path)) => match self.tree(path, work)? {
                Some(value) => RawValue::from_value(value),
                None => Ok(None),
            },
            (Self::Tree { key, .. }, Selector::Key) => Ok(key.map(|key| RawValue::Text(key.to_owned()))),
            (Self::Text { lines, current }, Selector::Field(name)) => {
                let mut visited = 0usize;
                let found = nearest_first(lines, *current).find_map(|line| {
                    visited = visited.saturating_add(1);
                    line.get(name)
                });
                work.spend(work.prices.parse_byte, visited)?;
                Ok(found.map(|text| RawValue::Text(text.clone())))
            }
            (Self::Binary(scopes), Selector::Field(name)) => Ok(scopes.get(name)?.cloned()),
            (Self::Senml { current, .. }, Selector::Key) => Ok(Some(RawValue::Text(current.name.clone()))),
            (Self::Senml { current, .. }, Selector::Property(name)) => {
                current.other.get(name).map_or(Ok(None), RawValue::from_value)
            }
            (Self::Senml { .. }, Selector::Record(selector)) => Ok(self.record(selector, work)?.and_then(record_value)),
            _ => Ok(None),
        }
    }

    /// Returns the record that a selector selects, or the payload's flaw if that record may have been lost.
    pub(super) fn record(&self, selector: &RecordSelector, work: &mut Work<'_>) -> Result<Option<&'a Record>, Error> {
        let Self::Senml { pack, current, recovery } = *self else { return Ok(None) };
        if selector.matches(current) {
            return Ok(Some(current));
        }
        // Prefer a record with the same time, then the one with the most similar name, and then the closest in time.
        // This pairs a latitude with its own longitude, and a value with the unit of its own instance.
        let mut nearest: Option<(_, &Record)> = None;
        work.spend(work.prices.scan_entry, pack.len())?;
        let mut visited = 0usize;
        for record in pack.iter().filter(|record| selector.matches(record)) {
            visited = visited.saturating_add(record.name.len());
            let distance = distance_ms(record, current);
            let rank = (distance == Some(0), similarity(&record.name, &current.name), distance.map(Reverse));
            if nearest.is_none_or(|(best, _)| rank > best) && !selector.is_other_instance(current, record) {
                nearest = Some((rank, record));
            }
        }
        work.spend(work.prices.scan_byte, visited)?;

        let found = nearest.map(|(_, record)| record);
        if !found.is_some_and(|record| selector.is_own(current, record)) {
            recovery.check_none_lost(selector.ending(), work)?;
        }
        Ok(found)
    }

    /// Returns the subtree that a path selects.
    pub(crate) fn tree(&self, path: &Path, work: &mut Work<'_>) -> Result<Option<&'a DocumentValue>, Error> {
        let Self::Tree { root, current, .. } = self else { return Ok(None) };
        let mut visited = 0;
        let found = path.search(root, current, &mut visited);
        work.spend(work.prices.step, visited)?;
        Ok(found)
    }
}

/// Returns the time between two records, or `None` if only one of them is dated. That time would depend on when the
/// message arrives.
pub(super) fn distance_ms(record: &Record, other: &Record) -> Option<u64> {
    (record.is_time_relative == other.is_time_relative).then_some(record.time_ms.abs_diff(other.time_ms))
}

/// Returns the length of the common prefix plus the length of the common suffix of two names.
fn similarity(name_a: &str, name_b: &str) -> usize {
    let equal = |(name_a, name_b): &(u8, u8)| name_a == name_b;
    let prefix_len = name_a.bytes().zip(name_b.bytes()).take_while(equal).count();
    prefix_len.saturating_add(name_a.bytes().rev().zip(name_b.bytes().rev()).take_while(equal).count())
}

/// Returns a record's value, or its sum if it has no value.
pub(crate) fn record_value(record: &Record) -> Option<RawValue> {
    Some(match (&record.value, &record.sum) {
        (Some(Measurement::Number(number)), _) | (None, Some(number)) => RawValue::Number(number.to_rational()),
        (Some(Measurement::Text(text)), _) => RawValue::Text(text.clone()),
        (Some(Measurement::Bool(flag)), _) => RawValue::Bool(*flag),
        (Some(Measurement::Data(bytes)), _) => RawValue::Bytes(bytes.clone()),
        (None, None) => return None,
    })
}
