//! Validates W3C Web of Things (WoT) Thing Descriptions 1.1 at registration.
//!
//! The checks cover the types, mandatory members and enumerations of the information model (TD 1.1, chapter 5, and the
//! JSON schema in appendix B). They also cover rules that the schema cannot express: member names are unique, security
//! names are defined, a combo scheme refers to defined schemes, and at most one link has `rel` `type`. Terms from other
//! vocabularies are allowed wherever the standard allows them, and are not validated.
//!
//! The error strings are off-chain diagnostics. On chain, every failure is `InvalidDescription()`.
mod affordances;
mod schema;
mod security;

use alloy_primitives::B256;
use pervade_chainspec::params::DESCRIPTION_DEPTH_MAX;
use pervade_semantics::json::{self, Value};
use std::collections::BTreeMap;

/// The gas per word for parsing and validating a description.
pub(super) const CHECK_WORD_GAS: u64 = 200;
/// The maximum number of characters of a member name that an error shows.
const NAME_CHARACTERS_SHOWN: usize = 32;
/// The contexts that may be a description's only or first `@context` (TD 1.1, 5.3.1.1), including that of TD 1.0.
const CONTEXTS: [&str; 3] =
    ["https://www.w3.org/2022/wot/td/v1.1", "https://www.w3.org/2019/wot/td/v1", "http://www.w3.org/ns/td"];
/// The operations allowed in top-level forms (TD 1.1, 5.3.4.2).
const ROOT_OPERATIONS: &[&str] = &[
    "readallproperties",
    "writeallproperties",
    "readmultipleproperties",
    "writemultipleproperties",
    "observeallproperties",
    "unobserveallproperties",
    "queryallactions",
    "subscribeallevents",
    "unsubscribeallevents",
];

type Members = BTreeMap<String, Value>;
type Checked = Result<(), String>;

/// Validates that a document is a Thing Description of the thing with this ID.
///
/// # Errors
/// Returns the path of the first invalid member and the reason.
pub fn check(id: &str, document: &[u8]) -> Result<(), String> {
    let parsed = json::parse(document, DESCRIPTION_DEPTH_MAX).map_err(|error| format!("not JSON: {error}"))?;
    let thing = object(&parsed, "the document")?;
    // `id` is optional since TD 1.1 (5.3.1.1) and defaults to the registered ID.
    if text(thing, "id", "id")?.is_some_and(|named| named != id) {
        return Err(format!("id differs from the registered id {id}"));
    }
    if !is_uri(id) {
        return Err("id is not a URI".to_owned());
    }
    check_context(thing)?;
    required_text(thing, "title", "")?;
    texts(thing, "")?;
    type_declaration(thing, "")?;
    for member in ["support", "base"] {
        text(thing, member, member)?;
    }
    for member in ["created", "modified"] {
        if let Some(time) = text(thing, member, member)?
            && !is_date_time(time)
        {
            return Err(format!("{member} is not a date and time (RFC 3339)"));
        }
    }
    check_version(thing)?;
    security::check_definitions(thing)?;
    security::check_names(thing, thing, "")?;
    if !thing.contains_key("security") {
        return Err("security is missing".to_owned());
    }
    check_profile(thing)?;
    if let Some(definitions) = members(thing, "schemaDefinitions", "schemaDefinitions")? {
        not_empty(definitions.len(), "schemaDefinitions")?;
        for (name, definition) in definitions {
            schema::check(definition, &named("schemaDefinitions", name))?;
        }
    }
    affordances::uri_variables(thing, "")?;
    check_links(thing)?;
    affordances::check(thing)?;
    if let Some(forms) = thing.get("forms") {
        affordances::check_forms(thing, forms, "forms", ROOT_OPERATIONS, true)?;
    }
    Ok(())
}

/// The term that lists the mappings of a property or action, as one mapping ID or an array of them.
const MAPPING_TERM: &str = "pervade:mapping";

/// Looks up an affordance in the `properties`, `actions` or `events` of a validated description.
///
/// Returns `None` if it does not exist, and otherwise whether it allows `mapping`. An affordance that lists no mappings
/// allows all.
pub(super) fn affordance(document: &[u8], kind: &str, name: &str, mapping: B256) -> Option<bool> {
    let thing = json::parse(document, DESCRIPTION_DEPTH_MAX).ok()?;
    let affordance = thing.get(kind)?.get(name)?;
    let Some(named) = affordance.get(MAPPING_TERM) else { return Some(true) };
    let is_it = |named: &Value| named.as_text().and_then(|text| text.parse().ok()) == Some(mapping);
    Some(is_it(named) || named.as_array().is_some_and(|list| list.iter().any(is_it)))
}

fn check_context(thing: &Members) -> Checked {
    let Some(context) = thing.get("@context") else { return Err("@context is missing".to_owned()) };
    let known = |value: Option<&Value>| value.and_then(Value::as_text).is_some_and(|text| CONTEXTS.contains(&text));
    let Some(list) = context.as_array() else {
        return if known(Some(context)) {
            Ok(())
        } else {
            Err("@context is not that of a Thing Description".to_owned())
        };
    };
    if !known(list.first()) {
        return Err("@context does not start with that of a Thing Description".to_owned());
    }
    for value in list.iter().skip(1) {
        match value {
            Value::Text(_) | Value::Object(_) => {}
            _ => return Err("@context contains an element that is neither a URI nor an object".to_owned()),
        }
    }
    Ok(())
}

fn check_version(thing: &Members) -> Checked {
    let Some(version) = members(thing, "version", "version")? else { return Ok(()) };
    required_text(version, "instance", "version")?;
    text(version, "model", "version.model").map(|_| ())
}

fn check_profile(thing: &Members) -> Checked {
    match thing.get("profile") {
        None | Some(Value::Text(_)) => Ok(()),
        Some(Value::Array(list)) if !list.is_empty() && list.iter().all(|value| value.as_text().is_some()) => Ok(()),
        Some(_) => Err("profile is neither a URI nor a list of them".to_owned()),
    }
}

fn check_links(thing: &Members) -> Checked {
    let Some(links) = list(thing, "links", "links")? else { return Ok(()) };
    let mut types = 0usize;
    for (index, link) in links.iter().enumerate() {
        let path = format!("links[{index}]");
        let link = object(link, &path)?;
        required_text(link, "href", &path)?;
        for member in ["type", "anchor"] {
            text(link, member, &format!("{path}.{member}"))?;
        }
        let rel = text(link, "rel", &format!("{path}.rel"))?;
        if rel == Some("type") {
            types = types.saturating_add(1);
        }
        if rel == Some("tm:extends") {
            return Err(format!("{path}.rel is only allowed in Thing Models"));
        }
        if let Some(sizes) = text(link, "sizes", &format!("{path}.sizes"))? {
            let digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
            let shaped = sizes.split_once('x').is_some_and(|(width, height)| {
                digits(width) && height.starts_with(|first: char| first.is_ascii_digit())
            });
            if rel != Some("icon") || !shaped {
                return Err(format!("{path}.sizes is only allowed for icons, in the form 16x16"));
            }
        }
        check_language(link, &path)?;
    }
    if types > 1 { Err("links refer to more than one model with rel type".to_owned()) } else { Ok(()) }
}

fn check_language(link: &Members, path: &str) -> Checked {
    let fits = |value: &Value| value.as_text().is_some_and(is_language_tag);
    match link.get("hreflang") {
        None => Ok(()),
        Some(Value::Array(tags)) if tags.iter().all(fits) => Ok(()),
        Some(tag) if fits(tag) => Ok(()),
        Some(_) => Err(format!("{path}.hreflang is not a language tag (BCP 47)")),
    }
}

/// Returns whether a tag consists of subtags of one to eight letters and digits, the first with letters only (BCP 47,
/// 2.1).
fn is_language_tag(tag: &str) -> bool {
    let subtag = |part: &str| (1..=8).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let first = tag.split('-').next().unwrap_or_default();
    tag.split('-').all(subtag) && first.bytes().all(|byte| byte.is_ascii_alphabetic())
}

/// Returns whether a string has a scheme, a colon and a non-empty remainder (RFC 3986, 3).
fn is_uri(text: &str) -> bool {
    let Some((scheme, rest)) = text.split_once(':') else { return false };
    let in_scheme = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.');
    scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && scheme.bytes().all(in_scheme)
        && !rest.is_empty()
        && !text
            .bytes()
            .any(|byte| byte <= b' ' || matches!(byte, b'<' | b'>' | b'"' | b'{' | b'}' | b'|' | b'\\' | b'^' | b'`'))
}

/// Returns whether a string is a date and time such as `2018-11-13T20:20:39+00:00` (RFC 3339, 5.6).
fn is_date_time(text: &str) -> bool {
    let bytes = text.as_bytes();
    let digit_at = |at: usize| bytes.get(at).is_some_and(u8::is_ascii_digit);
    let date = "dddd-dd-ddTdd:dd:dd";
    let shaped = date.bytes().enumerate().all(|(at, shape)| match shape {
        b'd' => digit_at(at),
        b'T' => matches!(bytes.get(at), Some(b'T' | b't' | b' ')),
        _ => bytes.get(at) == Some(&shape),
    });
    let number = |from: usize| text.get(from..from.saturating_add(2)).and_then(|part| part.parse::<u8>().ok());
    let in_range = |from: usize, max: u8, min: u8| number(from).is_some_and(|n| (min..=max).contains(&n));
    if !(shaped && in_range(5, 12, 1) && in_range(8, 31, 1) && in_range(11, 23, 0) && in_range(14, 59, 0)) {
        return false;
    }
    let mut rest = text.get(date.len()..).unwrap_or_default();
    if let Some(fraction) = rest.strip_prefix('.') {
        let digits = fraction.bytes().take_while(u8::is_ascii_digit).count();
        if digits == 0 {
            return false;
        }
        rest = fraction.get(digits..).unwrap_or_default();
    }
    match rest.as_bytes() {
        [b'Z' | b'z'] => true,
        [b'+' | b'-', h1, h2, b':', m1, m2] => [h1, h2, m1, m2].iter().all(|byte| byte.is_ascii_digit()),
        _ => false,
    }
}

fn not_empty(length: usize, path: &str) -> Checked {
    if length == 0 { Err(format!("{path} is empty")) } else { Ok(()) }
}

fn object<'v>(value: &'v Value, path: &str) -> Result<&'v Members, String> {
    value.as_object().ok_or_else(|| format!("{path} is not an object"))
}

fn members<'v>(parent: &'v Members, name: &str, path: &str) -> Result<Option<&'v Members>, String> {
    parent.get(name).map(|value| object(value, path)).transpose()
}

fn list<'v>(parent: &'v Members, name: &str, path: &str) -> Result<Option<&'v [Value]>, String> {
    let array = |value: &'v Value| value.as_array().ok_or_else(|| format!("{path} is not a list"));
    parent.get(name).map(array).transpose()
}

fn text<'v>(parent: &'v Members, name: &str, path: &str) -> Result<Option<&'v str>, String> {
    let text = |value: &'v Value| value.as_text().ok_or_else(|| format!("{path} is not a string"));
    parent.get(name).map(text).transpose()
}

fn flag(parent: &Members, name: &str, path: &str) -> Checked {
    match parent.get(name) {
        None | Some(Value::Bool(_)) => Ok(()),
        Some(_) => Err(format!("{path}.{name} is neither true nor false")),
    }
}

fn required_text<'v>(parent: &'v Members, name: &str, path: &str) -> Result<&'v str, String> {
    let path = join(path, name);
    text(parent, name, &path)?.ok_or_else(|| format!("{path} is missing"))
}

/// Reads a string or an array of strings. An empty array is an error unless `may_be_empty` is set.
fn text_or_texts<'v>(parent: &'v Members, name: &str, path: &str, may_be_empty: bool) -> Result<Vec<&'v str>, String> {
    match parent.get(name) {
        None => Ok(Vec::new()),
        Some(Value::Text(text)) => Ok(vec![text]),
        Some(Value::Array(list)) => {
            if !may_be_empty {
                not_empty(list.len(), path)?;
            }
            let texts: Option<Vec<_>> = list.iter().map(Value::as_text).collect();
            texts.ok_or_else(|| format!("{path} contains a value that is not a string"))
        }
        Some(_) => Err(format!("{path} is neither a string nor a list of strings")),
    }
}

/// Validates `title`, `description` and their multi-language variants.
fn texts(parent: &Members, path: &str) -> Checked {
    for name in ["title", "description"] {
        text(parent, name, &join(path, name))?;
    }
    for name in ["titles", "descriptions"] {
        let path = join(path, name);
        if let Some(by_language) = members(parent, name, &path)?
            && by_language.values().any(|value| value.as_text().is_none())
        {
            return Err(format!("{path} contains a value that is not a string"));
        }
    }
    Ok(())
}

/// Validates `@type`, which must not declare a Thing Model.
fn type_declaration(parent: &Members, path: &str) -> Checked {
    let path = join(path, "@type");
    match text_or_texts(parent, "@type", &path, true)?.contains(&"tm:ThingModel") {
        true => Err(format!("{path}: a Thing Model cannot be registered as a thing; register it as a fleet")),
        false => Ok(()),
    }
}

fn join(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}

/// Appends a user-defined member name to a path. The name is truncated, because every nested check copies the path.
fn named(path: &str, name: &str) -> String {
    let end = name.char_indices().nth(NAME_CHARACTERS_SHOWN).map_or(name.len(), |(end, _)| end);
    join(path, name.get(..end).unwrap_or_default())
}

#[cfg(test)]
mod tests;
