//! Schemas: as much of the language of `.proto` files as says what messages hold.
use crate::{
    json::quoted,
    limits::{DEPTH_MAX, PROTOBUF_FIELDS_MAX, PROTOBUF_NAME_BYTES_MAX},
};
use std::collections::BTreeMap;

/// Messages and enums of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Schema {
    /// Position of the message that payloads are.
    pub(super) root: usize,
    pub(super) messages: Vec<Message>,
    pub(super) enums: Vec<BTreeMap<i32, String>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) fields: BTreeMap<u32, Field>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) label: Label,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Label {
    /// Has its default if it is not there.
    Implicit,
    Optional,
    Repeated,
    /// Pairs of a key of this kind and a value.
    Map(Kind),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Int32,
    Int64,
    Uint32,
    Uint64,
    Sint32,
    Sint64,
    Bool,
    Fixed32,
    Fixed64,
    Sfixed32,
    Sfixed64,
    Float,
    Double,
    Text,
    Bytes,
    /// Position among the enums.
    Enum(usize),
    /// Position among the messages.
    Message(usize),
}

const SCALARS: [(&str, Kind); 15] = [
    ("int32", Kind::Int32),
    ("int64", Kind::Int64),
    ("uint32", Kind::Uint32),
    ("uint64", Kind::Uint64),
    ("sint32", Kind::Sint32),
    ("sint64", Kind::Sint64),
    ("bool", Kind::Bool),
    ("fixed32", Kind::Fixed32),
    ("fixed64", Kind::Fixed64),
    ("sfixed32", Kind::Sfixed32),
    ("sfixed64", Kind::Sfixed64),
    ("float", Kind::Float),
    ("double", Kind::Double),
    ("string", Kind::Text),
    ("bytes", Kind::Bytes),
];

impl Schema {
    /// Reads a schema; payloads are of the message named `root`, or else of the first one.
    ///
    /// # Errors
    /// What is wrong, with the word where it shows.
    pub(crate) fn parse(text: &str, root: Option<&str>) -> Result<Self, String> {
        let mut parser =
            Parser { words: words(text), at: 0, package: "", messages: Vec::new(), enums: Vec::new(), fields: 0 };
        while let Some(word) = parser.next() {
            match word {
                "message" => parser.message("", 0)?,
                "enum" => parser.enumeration("")?,
                "package" => {
                    parser.package = parser.name()?;
                    parser.skip_statement();
                }
                "syntax" | "import" | "option" | "edition" => parser.skip_statement(),
                // What a server answers, and options of its authors.
                "service" | "extend" => parser.skip_block(),
                ";" => {}
                other => return Err(format!("{}: a message or an enum must stand here", quoted(other))),
            }
        }
        parser.add_known();
        parser.resolve(root)
    }
}

impl Schema {
    /// Names of the fields that a payload has.
    pub(crate) fn names(&self) -> Vec<String> {
        let root = self.messages.get(self.root);
        root.map(|message| message.fields.values().map(|field| field.name.clone()).collect()).unwrap_or_default()
    }
}

/// A name within its limit.
fn bounded(name: &str) -> Result<&str, String> {
    if name.len() > PROTOBUF_NAME_BYTES_MAX {
        return Err(format!("a name has at most {PROTOBUF_NAME_BYTES_MAX} bytes"));
    }
    Ok(name)
}

/// A field whose type is still a name.
struct Raw<'a> {
    number: u32,
    name: &'a str,
    kind: &'a str,
    label: Label,
}

/// Messages that schemas import, of two fields each: whole seconds, and the rest of them.
const KNOWN: [&str; 2] = ["google.protobuf.Timestamp", "google.protobuf.Duration"];

struct Parser<'a> {
    words: Vec<&'a str>,
    at: usize,
    /// Before the names of all types, where they are written in full.
    package: &'a str,
    /// By their full names, dots between.
    messages: Vec<(String, Vec<Raw<'a>>)>,
    enums: Vec<(String, BTreeMap<i32, String>)>,
    fields: usize,
}

impl<'a> Parser<'a> {
    fn next(&mut self) -> Option<&'a str> {
        let word = self.words.get(self.at).copied();
        self.at = self.at.saturating_add(1);
        word
    }

    fn expect(&mut self, word: &str) -> Result<(), String> {
        match self.next() {
            Some(found) if found == word => Ok(()),
            found => Err(format!("{}: {} must stand here", quoted(found.unwrap_or("the end")), quoted(word))),
        }
    }

    fn name(&mut self) -> Result<&'a str, String> {
        let name = self.next().unwrap_or_default();
        let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic() || matches!(c, '_' | '.'));
        if is_name { bounded(name) } else { Err(format!("{}: a name must stand here", quoted(name))) }
    }

    fn skip_statement(&mut self) {
        while self.next().is_some_and(|word| word != ";") {}
    }

    fn skip_block(&mut self) {
        let mut depth = 0usize;
        while let Some(word) = self.next() {
            match word {
                "{" => depth = depth.saturating_add(1),
                "}" if depth <= 1 => return,
                "}" => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
    }

    /// Adds what the schema names and does not have.
    fn add_known(&mut self) {
        let is_named = |known: &&str| {
            let mut kinds = self.messages.iter().flat_map(|(_, fields)| fields).map(|field| field.kind);
            kinds.any(|kind| kind.trim_start_matches('.') == *known)
        };
        let field = |number, name, kind| Raw { number, name, kind, label: Label::Implicit };
        for known in KNOWN.into_iter().filter(is_named).collect::<Vec<_>>() {
            let fields = vec![field(1, "seconds", "int64"), field(2, "nanos", "int32")];
            self.messages.push((known.to_owned(), fields));
        }
    }

    /// The name of a type without the package that it is in.
    fn in_package<'n>(&self, name: &'n str) -> &'n str {
        let name = name.trim_start_matches('.');
        let inside = name.strip_prefix(self.package).and_then(|rest| rest.strip_prefix('.'));
        inside.filter(|_| !self.package.is_empty()).unwrap_or(name)
    }

    /// `[deprecated = true]`
    fn skip_options(&mut self) {
        if self.words.get(self.at) == Some(&"[") {
            while self.next().is_some_and(|word| word != "]") {}
        }
    }

    fn message(&mut self, outer: &str, depth: usize) -> Result<(), String> {
        if depth >= DEPTH_MAX {
            return Err(format!("messages nest at most {DEPTH_MAX} times"));
        }
        let name = format!("{outer}{}", self.name()?);
        let inner = format!("{name}.");
        let position = self.messages.len();
        self.messages.push((name, Vec::new()));
        self.expect("{")?;
        let mut in_oneof = false;
        loop {
            let word = self.next().ok_or("a message is not closed")?;
            match word {
                "}" if in_oneof => in_oneof = false,
                "}" => return Ok(()),
                ";" => {}
                "message" => self.message(&inner, depth.saturating_add(1))?,
                "enum" => self.enumeration(&inner)?,
                "option" | "reserved" | "extensions" => self.skip_statement(),
                "oneof" if !in_oneof => {
                    self.name()?;
                    self.expect("{")?;
                    in_oneof = true;
                }
                _ => {
                    self.at = self.at.saturating_sub(1);
                    let field = self.field(in_oneof)?;
                    self.fields = self.fields.saturating_add(1);
                    if self.fields > PROTOBUF_FIELDS_MAX {
                        return Err(format!("a schema has at most {PROTOBUF_FIELDS_MAX} fields"));
                    }
                    if let Some((_, fields)) = self.messages.get_mut(position) {
                        fields.push(field);
                    }
                }
            }
        }
    }

    fn field(&mut self, in_oneof: bool) -> Result<Raw<'a>, String> {
        let first = self.name()?;
        let (label, kind) = match first {
            "repeated" => (Label::Repeated, self.name()?),
            "optional" | "required" => (Label::Optional, self.name()?),
            "map" => {
                self.expect("<")?;
                let key = self.name()?;
                let known =
                    SCALARS.iter().find(|(known, _)| *known == key && !["float", "double", "bytes"].contains(known));
                let (_, key) =
                    known.ok_or_else(|| format!("{}: keys of maps are string, bool or integers", quoted(key)))?;
                self.expect(",")?;
                let value = self.name()?;
                self.expect(">")?;
                (Label::Map(*key), value)
            }
            kind if in_oneof => (Label::Optional, kind),
            kind => (Label::Implicit, kind),
        };
        let name = self.name()?;
        self.expect("=")?;
        let number = self.next().unwrap_or_default();
        let number = number.parse().ok().filter(|number| (1..1 << 29).contains(number));
        let number = number.ok_or_else(|| format!("{name}: a field has a number from 1"))?;
        self.skip_options();
        self.expect(";")?;
        Ok(Raw { number, name, kind, label })
    }

    fn enumeration(&mut self, outer: &str) -> Result<(), String> {
        let name = format!("{outer}{}", self.name()?);
        let mut values = BTreeMap::new();
        self.expect("{")?;
        loop {
            match self.next().ok_or("an enum is not closed")? {
                "}" => break,
                ";" => {}
                "option" | "reserved" => self.skip_statement(),
                value => {
                    let value = bounded(value)?;
                    self.expect("=")?;
                    let number = self.next().unwrap_or_default();
                    let number = number.parse().map_err(|_| format!("{value}: a value of an enum has a number"))?;
                    values.entry(number).or_insert_with(|| value.to_owned());
                    self.skip_options();
                    self.expect(";")?;
                }
            }
        }
        self.enums.push((name, values));
        Ok(())
    }

    fn resolve(self, root: Option<&str>) -> Result<Schema, String> {
        let is_named = |(name, _): &(String, Vec<Raw<'_>>)| root.is_none_or(|root| self.in_package(root) == name);
        let position = self.messages.iter().position(is_named);
        let position = position.ok_or_else(|| format!("there is no message {}", root.unwrap_or("at all")))?;
        let mut messages = Vec::with_capacity(self.messages.len());
        for (scope, raw) in &self.messages {
            let mut message = Message::default();
            for field in raw {
                let kind = self.kind(scope, field.kind);
                let kind = kind.ok_or_else(|| format!("{}: there is no type {}", field.name, field.kind))?;
                let label = match (kind, field.label) {
                    (Kind::Message(_), Label::Implicit) => Label::Optional,
                    (_, label) => label,
                };
                let known = Field { name: field.name.to_owned(), kind, label };
                if message.fields.insert(field.number, known).is_some() {
                    return Err(format!("{}: its number stands twice", field.name));
                }
            }
            messages.push(message);
        }
        Ok(Schema { root: position, messages, enums: self.enums.into_iter().map(|(_, values)| values).collect() })
    }

    /// A type by its name, seen from inside a message: the innermost one counts.
    fn kind(&self, scope: &str, name: &str) -> Option<Kind> {
        if let Some((_, kind)) = SCALARS.iter().find(|(known, _)| *known == name) {
            return Some(*kind);
        }
        let name = self.in_package(name);
        let mut scope = Some(scope);
        while let Some(outer) = scope {
            let full = if outer.is_empty() { name.to_owned() } else { format!("{outer}.{name}") };
            if let Some(position) = self.messages.iter().position(|(known, _)| *known == full) {
                return Some(Kind::Message(position));
            }
            if let Some(position) = self.enums.iter().position(|(known, _)| *known == full) {
                return Some(Kind::Enum(position));
            }
            scope = match outer.rsplit_once('.') {
                Some((outer, _)) => Some(outer),
                None if outer.is_empty() => None,
                None => Some(""),
            };
        }
        None
    }
}

/// Names, numbers and single signs; comments and white space are left out.
fn words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let is_part = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-' | '+');
        let end = if rest.starts_with("//") {
            rest.find('\n')
        } else if rest.starts_with("/*") {
            rest.find("*/").map(|at| at.saturating_add(2))
        } else if first == '"' {
            rest.get(1..).and_then(|text| text.find('"')).map(|at| at.saturating_add(2))
        } else if is_part(first) {
            rest.find(|c| !is_part(c))
        } else {
            Some(first.len_utf8())
        };
        let (word, after) = rest.split_at_checked(end.unwrap_or(rest.len())).unwrap_or((rest, ""));
        if !word.starts_with("//") && !word.starts_with("/*") {
            words.push(word);
        }
        rest = after.trim_start();
    }
    words
}
