//! Parses the subset of XML 1.0 that devices use: elements, attributes, text and the five predefined entities.
//!
//! A document becomes an object whose only member is the root element. Elements are converted as follows:
//!
//! ```text
//!  <temperature>21.5</temperature>              "21.5" (the trimmed text)
//!  <value unit="C">21.5</value>                 {"@unit": "C", "#text": "21.5"}
//!  <s><v>1</v><v>2</v></s>                      {"v": ["1", "2"]}
//! ```
//!
//! Namespace prefixes and declarations are dropped. Document type declarations are rejected, which rules out custom
//! entities.
mod reader;

pub(crate) use reader::parse;

use crate::json::DocumentValue;
use std::collections::BTreeMap;

/// A parsed XML element.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Element {
    /// The local name, without a namespace prefix.
    pub(crate) name: String,
    pub(crate) attributes: Vec<(String, String)>,
    pub(crate) children: Vec<Element>,
    /// The element's own text nodes, concatenated and trimmed.
    pub(crate) text: String,
}

impl Element {
    /// Returns the first child with the given name.
    pub(crate) fn child(&self, name: &str) -> Option<&Self> {
        self.children.iter().find(|child| child.name == name)
    }

    /// Returns the value of an attribute.
    pub(crate) fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Converts this root element to the value tree of its document.
    pub(crate) fn into_document(self) -> DocumentValue {
        DocumentValue::Object(BTreeMap::from([(self.name.clone(), self.into_value())]))
    }

    fn into_value(self) -> DocumentValue {
        if self.attributes.is_empty() && self.children.is_empty() {
            return DocumentValue::Text(self.text);
        }
        let mut members = BTreeMap::new();
        for (name, value) in self.attributes {
            members.insert(format!("@{name}"), DocumentValue::Text(value));
        }
        if !self.text.is_empty() {
            members.insert("#text".to_owned(), DocumentValue::Text(self.text));
        }
        let mut children: BTreeMap<String, Vec<DocumentValue>> = BTreeMap::new();
        for child in self.children {
            children.entry(child.name.clone()).or_default().push(child.into_value());
        }
        members.extend(children.into_iter().map(|(name, mut values)| match values.len() {
            1 => (name, values.remove(0)),
            _ => (name, DocumentValue::Array(values)),
        }));
        DocumentValue::Object(members)
    }
}
