//! Selectors: where in a payload a value is.
use super::{document::Members, setting::Shared};
use crate::{
    binary::{Field, Layout, Scopes, compile_field, is_inline},
    error::Error,
    json::{Value, quoted},
    jsonpath::Path,
    limits::RULES_MAX,
    mapping::Format,
    meter::{Work, prices},
    reading::Reading,
    senml::{Measurement, Record},
    text::{Line, Lines, Pattern},
};
use std::fmt;

/// The place of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Selector {
    /// In a tree: JSON, CBOR, EPCIS, ABI.
    Tree(Path),
    /// The name that a member of an object has for which the rule runs, or a record: `@~`.
    Key,
    /// A property of the metric that a rule is at.
    Property(String),
    /// A field of a binary layout, or of a line of text.
    Field(String),
    /// Records of SenML.
    Record(RecordSelector),
}

impl Selector {
    /// The field that it names.
    pub(crate) fn field(&self) -> Option<String> {
        if let Self::Field(name) = self { Some(name.clone()) } else { None }
    }

    /// The records that it names.
    pub(crate) fn record(&self) -> Option<&RecordSelector> {
        if let Self::Record(selector) = self { Some(selector) } else { None }
    }
}

/// SenML records by name, or by its beginning and end, or by unit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RecordSelector {
    pub(crate) name: Option<String>,
    pub(crate) prefix: Option<String>,
    pub(crate) suffix: Option<String>,
    pub(crate) unit: Option<String>,
}

impl RecordSelector {
    pub(crate) fn fits(&self, record: &Record) -> bool {
        self.name.as_ref().is_none_or(|name| *name == record.name)
            && self.between(&record.name)
            && (self.unit.is_none() || self.unit == record.unit)
    }

    /// LwM2M: seen from `/3303/1/5700`, the selector `/3303/*/5701` means instance 1 and no other.
    fn leaves_instance(&self, current: &Record, other: &Record) -> bool {
        let (Some(object), Some(resource)) = (&self.prefix, &self.suffix) else { return false };
        let instance = other.name.strip_suffix(resource.as_str()).unwrap_or_default();
        let is_of_object = object.len() > 1
            && object.starts_with('/')
            && resource.starts_with('/')
            && current.name.starts_with(object.as_str());
        is_of_object && !current.name.strip_prefix(instance).is_some_and(|rest| rest.starts_with('/'))
    }

    fn between(&self, name: &str) -> bool {
        let rest = match &self.prefix {
            Some(prefix) => name.strip_prefix(prefix.as_str()),
            None => Some(name),
        };
        rest.is_some_and(|rest| self.suffix.as_ref().is_none_or(|suffix| rest.ends_with(suffix)))
    }
}

/// What rules are compiled against.
pub(crate) struct Context<'a> {
    pub(crate) format: Format,
    pub(crate) layout: Option<&'a Layout>,
    /// Names of parameters of an event or call; other formats do not know theirs.
    pub(crate) parameters: Option<Vec<String>>,
    /// Names of fields that a binary layout or lines of text can have.
    pub(crate) fields: Vec<String>,
    /// Fields found in rules so far.
    pub(crate) inline: Vec<Field>,
    /// Of text: patterns, and those found in rules so far.
    pub(crate) lines: Lines,
    /// Selectors may begin with `@`.
    pub(crate) in_each: bool,
    /// What the document says for all rules, as far as one has asked.
    pub(crate) shared: Shared,
}

impl Context<'_> {
    /// Compiles the selector at `at`.
    pub(crate) fn selector(&mut self, value: &Value, at: &str) -> Result<Selector, Error> {
        match (self.format, value) {
            (Format::Binary, Value::Text(name)) => self.field_named(name, at),
            (Format::Binary, Value::Object(_)) => self.inline_field(value, at),
            (Format::Binary, _) => Err(Error::mapping(at, "must be the name of a field, or a field")),
            (Format::Text, Value::Text(text)) if text.contains('{') => self.inline_pattern(text, at),
            (Format::Text, Value::Text(name)) => self.field_named(name, at),
            (Format::Text, _) => Err(Error::mapping(at, "must be a pattern such as \"{} °C\", or a name of \"lines\"")),
            (format, Value::Text(text)) if format.has_records() && text == "@~" => Ok(Selector::Key),
            (Format::Sparkplug, Value::Text(text)) if text.starts_with("@.") => {
                Ok(Selector::Property(text.get(2..).unwrap_or_default().to_owned()))
            }
            (format, _) if format.has_records() => record(value, at).map(Selector::Record),
            (_, Value::Text(text)) if text == "@~" && self.in_each => Ok(Selector::Key),
            (_, Value::Text(text)) => self.path(text, at).map(Selector::Tree),
            _ => Err(Error::mapping(at, "must be a query of RFC 9535, such as \"$.data.temperature\"")),
        }
    }

    /// A name in an expression, without a selector of its own.
    pub(crate) fn named(&mut self, name: &str, at: &str) -> Result<Selector, Error> {
        match self.format {
            format if format.has_records() => {
                Err(Error::mapping(at, format!("\"with\" must say which record {name} is")))
            }
            Format::Binary | Format::Text => self.selector(&Value::Text(name.to_owned()), at),
            _ if self.in_each => self.path(&format!("@.{name}"), at).map(Selector::Tree),
            _ => self.path(&format!("$.{name}"), at).map(Selector::Tree),
        }
    }

    /// A singular query; of events and calls also the name of a parameter.
    pub(crate) fn path(&self, text: &str, at: &str) -> Result<Path, Error> {
        let rooted = text.starts_with(['$', '@']);
        let abi = matches!(self.format, Format::AbiCall | Format::AbiEvent);
        let path = if rooted || !abi { Path::first(text) } else { Path::first(&format!("$.{text}")) };
        let path = path.map_err(|error| Error::mapping(at, error.to_string()))?;
        if path.relative && !self.in_each {
            return Err(Error::mapping(at, "@ stands for an element of \"each\", which the rule does not have"));
        }
        let what = if abi { "parameter" } else { "field of the schema" };
        if let (Some(parameters), false, Some(crate::jsonpath::Step::Name(first))) =
            (&self.parameters, path.relative, path.steps.first())
            && !parameters.contains(first)
        {
            return Err(Error::mapping(at, format!("no {what} is named {first}; there are {}", parameters.join(", "))));
        }
        Ok(path)
    }

    fn field_named(&self, name: &str, at: &str) -> Result<Selector, Error> {
        if self.fields.iter().any(|known| known == name) {
            return Ok(Selector::Field(name.to_owned()));
        }
        let reason = match (self.format, self.fields.is_empty()) {
            (Format::Text, true) => {
                format!("{} has no braces where the value is, and there are no \"lines\"", quoted(name))
            }
            _ => format!("no field is named {name}; there are {}", self.fields.join(", ")),
        };
        Err(Error::mapping(at, reason))
    }

    /// A pattern that stands in a rule; the same one is read once.
    fn inline_pattern(&mut self, text: &str, at: &str) -> Result<Selector, Error> {
        let pattern = part(text, at)?;
        if let Some((name, _)) = self.lines.inline.iter().find(|(_, known)| *known == pattern) {
            return Ok(Selector::Field(name.clone()));
        }
        if self.lines.inline.len() >= RULES_MAX {
            return Err(Error::limit("patterns in rules", RULES_MAX));
        }
        let name = format!("@{text}");
        self.lines.inline.push((name.clone(), pattern));
        Ok(Selector::Field(name))
    }

    fn inline_field(&mut self, value: &Value, at: &str) -> Result<Selector, Error> {
        let layout = self.layout.ok_or_else(|| Error::mapping(at, "a field without a layout"))?;
        let mut field = compile_field(value, at, layout)?;
        if self.inline.len() >= RULES_MAX {
            return Err(Error::limit("fields in rules", RULES_MAX));
        }
        let name = format!("@{}", self.inline.len());
        // Rules, not payloads, say which values must be there.
        field.optional = true;
        field.name = Some(name.clone());
        self.inline.push(field);
        Ok(Selector::Field(name))
    }
}

/// A pattern with one value: `{} °C`.
pub(crate) fn part(text: &str, at: &str) -> Result<Pattern, Error> {
    let pattern = Pattern::parse(text).map_err(|reason| Error::mapping(at, reason))?;
    match pattern.names().collect::<Vec<_>>().as_slice() {
        [""] => Ok(pattern),
        _ => Err(Error::mapping(at, "must have one {} where the value is; {*} stands for what may be anything")),
    }
}

fn record(value: &Value, at: &str) -> Result<RecordSelector, Error> {
    if let Value::Text(text) = value {
        if text.matches('*').count() > 1 {
            return Err(Error::mapping(
                at,
                "at most one * stands for anything: give the beginning or the end of the name",
            ));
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

/// As an author would write it; of fields in rules what they are.
impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tree(path) => path.fmt(f),
            Self::Key => f.write_str("@~"),
            Self::Property(name) => write!(f, "@.{name}"),
            Self::Field(name) if name.contains('{') => f.write_str(&quoted(name.trim_start_matches('@'))),
            Self::Field(name) if is_inline(name) => f.write_str("the field of the rule"),
            Self::Field(name) => f.write_str(name),
            Self::Record(RecordSelector { name: Some(name), .. }) => f.write_str(name),
            Self::Record(RecordSelector { prefix, suffix, unit, .. }) => {
                write!(f, "{}*{}", prefix.as_deref().unwrap_or_default(), suffix.as_deref().unwrap_or_default())?;
                unit.as_ref().map_or(Ok(()), |unit| write!(f, " in {unit}"))
            }
        }
    }
}

/// What a payload holds, and where in it a rule is.
#[derive(Clone, Copy)]
pub(crate) enum Scope<'a> {
    Tree {
        root: &'a Value,
        current: &'a Value,
        key: Option<&'a str>,
    },
    Binary(&'a Scopes),
    Senml {
        pack: &'a [Record],
        current: &'a Record,
    },
    /// Lines of text, and the position of one of them.
    Text {
        lines: &'a [Line],
        current: usize,
    },
}

impl<'a> Scope<'a> {
    /// The value at a selector. None if nothing, or nothing that is a value, is there.
    pub(crate) fn select(&self, selector: &Selector, work: &mut Work<'_>) -> Result<Option<Reading>, Error> {
        match (self, selector) {
            (Self::Tree { .. }, Selector::Tree(path)) => match self.tree(path, work)? {
                Some(value) => Reading::from_value(value),
                None => Ok(None),
            },
            (Self::Tree { key, .. }, Selector::Key) => Ok(key.map(|key| Reading::Text(key.to_owned()))),
            (Self::Text { lines, current }, Selector::Field(name)) => {
                // What other lines say holds for this one: what stands before it first.
                let (before, after) = lines.split_at_checked(current.saturating_add(1)).unwrap_or((lines, &[]));
                let mut looked_at = 0usize;
                let found = before.iter().rev().chain(after).find_map(|line| {
                    looked_at = looked_at.saturating_add(1);
                    line.get(name)
                });
                work.spend(prices::PARSE_BYTE, looked_at)?;
                Ok(found.map(|text| Reading::Text(text.clone())))
            }
            (Self::Binary(scopes), Selector::Field(name)) => Ok(scopes.get(name)?.cloned()),
            (Self::Senml { current, .. }, Selector::Key) => Ok(Some(Reading::Text(current.name.clone()))),
            (Self::Senml { current, .. }, Selector::Property(name)) => {
                current.other.get(name).map_or(Ok(None), Reading::from_value)
            }
            (Self::Senml { pack, current }, Selector::Record(selector)) => {
                if selector.fits(current) {
                    return Ok(reading_of(current));
                }
                // One of the same time, and of these the one with the nearest name: the longitude of this latitude, the unit of this
                // instance.
                let mut nearest: Option<((bool, usize), &Record)> = None;
                work.spend(prices::SCAN_ENTRY, pack.len())?;
                let mut looked_at = 0usize;
                for record in pack.iter().filter(|record| selector.fits(record)) {
                    looked_at = looked_at.saturating_add(record.name.len());
                    let rank = (record.time_ms == current.time_ms, common(&record.name, &current.name));
                    if nearest.is_none_or(|(best, _)| rank > best) && !selector.leaves_instance(current, record) {
                        nearest = Some((rank, record));
                    }
                }
                work.spend(prices::SCAN_BYTE, looked_at)?;
                Ok(nearest.and_then(|(_, record)| reading_of(record)))
            }
            _ => Ok(None),
        }
    }

    /// The value in the tree at a path.
    pub(crate) fn tree(&self, path: &Path, work: &mut Work<'_>) -> Result<Option<&'a Value>, Error> {
        let Self::Tree { root, current, .. } = self else { return Ok(None) };
        let mut looked_at = 0;
        let found = path.search(root, current, &mut looked_at);
        work.spend(prices::STEP, looked_at)?;
        Ok(found)
    }
}

/// Bytes at the beginnings and ends of two names that are the same.
fn common(one: &str, other: &str) -> usize {
    let equal = |(one, other): &(u8, u8)| one == other;
    let beginning = one.bytes().zip(other.bytes()).take_while(equal).count();
    beginning.saturating_add(one.bytes().rev().zip(other.bytes().rev()).take_while(equal).count())
}

/// The value of a record, or else its sum.
pub(crate) fn reading_of(record: &Record) -> Option<Reading> {
    Some(match (&record.value, &record.sum) {
        (Some(Measurement::Number(number)), _) | (None, Some(number)) => Reading::Number(number.to_rational()),
        (Some(Measurement::Text(text)), _) => Reading::Text(text.clone()),
        (Some(Measurement::Bool(truth)), _) => Reading::Bool(*truth),
        (Some(Measurement::Data(bytes)), _) => Reading::Bytes(bytes.clone()),
        (None, None) => return None,
    })
}
