//! Finds the values of ordinary JSON in place, without building a tree.
//!
//! An outline exists only for documents that [`parse`](super::parse) accepts, but not for all of them. It has no errors of
//! its own: the caller parses any other document.
use crate::{
    jsonpath::PathStep,
    limits::{DEPTH_MAX, DIGITS_MAX},
};

/// The most members of an object, which are searched one by one.
pub(crate) const MEMBERS_MAX: usize = 32;
/// The number of values for which an outline has room at first.
const VALUES_EXPECTED: usize = 16;

/// The values of a document in the order of the text.
pub(crate) struct Outline<'a>(Vec<Entry<'a>>);

#[derive(Clone, Copy)]
struct Entry<'a> {
    /// The name of a member, or empty.
    name: &'a [u8],
    value: Token<'a>,
    /// The number of entries that the value takes, including this one.
    size: usize,
}

/// A value without its contents.
#[derive(Clone, Copy)]
pub(crate) enum Token<'a> {
    Null,
    Bool(bool),
    /// A number without an exponent, as it is written.
    Number(&'a [u8]),
    /// A string without escapes, which is valid UTF-8.
    Text(&'a [u8]),
    Array,
    Object,
}

/// A value with its contents.
#[derive(Clone, Copy)]
pub(crate) struct Node<'a>(&'a [Entry<'a>]);

impl<'a> Outline<'a> {
    /// Returns the outline of a document without escapes, exponents or large objects.
    pub(crate) fn of(text: &'a [u8]) -> Option<Self> {
        let mut outline = Self(Vec::with_capacity(VALUES_EXPECTED));
        let rest = outline.value(&[], text, 0)?;
        without_whitespace(rest).is_empty().then_some(outline)
    }

    pub(crate) fn root(&self) -> Node<'_> {
        Node(&self.0)
    }

    /// Adds the value at the start of `text`, and returns what follows it.
    #[inline(always)]
    fn value(&mut self, name: &'a [u8], text: &'a [u8], depth: usize) -> Option<&'a [u8]> {
        let (value, rest) = match without_whitespace(text) {
            [b'{', rest @ ..] => return self.container(Entry { name, value: Token::Object, size: 1 }, rest, depth),
            [b'[', rest @ ..] => return self.container(Entry { name, value: Token::Array, size: 1 }, rest, depth),
            [b'"', rest @ ..] => string(rest).map(|(text, rest)| (Token::Text(text), rest))?,
            [b't', b'r', b'u', b'e', rest @ ..] => (Token::Bool(true), rest),
            [b'f', b'a', b'l', b's', b'e', rest @ ..] => (Token::Bool(false), rest),
            [b'n', b'u', b'l', b'l', rest @ ..] => (Token::Null, rest),
            text => number(text).map(|(digits, rest)| (Token::Number(digits), rest))?,
        };
        self.0.push(Entry { name, value, size: 1 });
        Some(rest)
    }

    /// Adds an array or an object whose opening bracket has been read, and returns what follows it.
    fn container(&mut self, entry: Entry<'a>, mut text: &'a [u8], depth: usize) -> Option<&'a [u8]> {
        if depth >= DEPTH_MAX {
            return None;
        }
        let is_object = matches!(entry.value, Token::Object);
        let closing = if is_object { b'}' } else { b']' };
        let start = self.0.len();
        self.0.push(entry);
        if let Some(rest) = without_whitespace(text).strip_prefix(&[closing]) {
            return Some(rest);
        }

        loop {
            let mut name: &[u8] = &[];
            if is_object {
                (name, text) = string(without_whitespace(text).strip_prefix(b"\"")?)?;
                text = without_whitespace(text).strip_prefix(b":")?;
                let mut earlier = Node(self.0.get(start..)?).children().zip(1..);
                if earlier.any(|(member, count)| count == MEMBERS_MAX || member.has_name(name)) {
                    return None;
                }
            }
            let (separator, rest) =
                without_whitespace(self.value(name, text, depth.saturating_add(1))?).split_first()?;
            text = rest;
            if *separator == closing {
                self.0.get_mut(start)?.size = self.0.len().saturating_sub(start);
                return Some(text);
            }
            if *separator != b',' {
                return None;
            }
        }
    }
}

impl<'a> Node<'a> {
    pub(crate) fn token(self) -> Token<'a> {
        self.0.first().map_or(Token::Null, |entry| entry.value)
    }

    /// Returns the elements of an array, or the members of an object in the order of the text.
    pub(crate) fn children(self) -> impl Iterator<Item = Self> {
        let mut rest = self.0.get(1..).unwrap_or_default();
        std::iter::from_fn(move || {
            let child;
            (child, rest) = rest.split_at_checked(rest.first()?.size)?;
            Some(Self(child))
        })
    }

    /// Returns the value at a path of names and of indexes that are not negative.
    pub(crate) fn find(self, steps: &[PathStep]) -> Option<Self> {
        steps.iter().try_fold(self, |node, step| match (node.token(), step) {
            (Token::Object, PathStep::Name(name)) => node.children().find(|member| member.has_name(name.as_bytes())),
            (Token::Array, PathStep::Index(index)) => node.children().nth(usize::try_from(*index).ok()?),
            _ => None,
        })
    }

    fn has_name(self, name: &[u8]) -> bool {
        self.0.first().is_some_and(|entry| entry.name == name)
    }
}

fn without_whitespace(mut text: &[u8]) -> &[u8] {
    while let [b' ' | b'\t' | b'\n' | b'\r', rest @ ..] = text {
        text = rest;
    }
    text
}

/// Splits off a string whose opening quote has been read.
fn string(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let (content, rest) = text.split_at(text.iter().position(|byte| matches!(byte, b'"' | b'\\' | 0..=0x1f))?);
    let is_valid = content.is_ascii() || str::from_utf8(content).is_ok();
    Some((content, rest.strip_prefix(b"\"").filter(|_| is_valid)?))
}

/// Splits off a number. An exponent stays behind, where the caller finds no separator.
fn number(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut rest = match text.strip_prefix(b"-").unwrap_or(text) {
        [b'0', rest @ ..] => rest,
        digits => after_digits(digits)?,
    };
    if let [b'.', fraction @ ..] = rest {
        rest = after_digits(fraction)?;
    }
    let length = text.len().saturating_sub(rest.len());
    (length <= DIGITS_MAX).then(|| text.split_at(length))
}

/// Skips at least one digit.
fn after_digits(text: &[u8]) -> Option<&[u8]> {
    let count = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    text.get(count..).filter(|_| count > 0)
}
