//! Reads the almost-JSON that devices produce with `printf`, string concatenation and fixed-size buffers.
use super::{DocumentValue, reader::escape};
use crate::{error::Error, number::Decimal, recovery::Recovery, text};
use std::collections::BTreeMap;

/// The words that mean "no value", in any case and with any sign.
const NO_VALUE: [&str; 8] = ["null", "nan", "nan(ind)", "inf", "infinity", "none", "nil", "undefined"];

/// Parses a payload that [`parse`](super::parse) rejects, and records its flaws in `recovery`.
///
/// # Errors
/// Returns an error if the payload is neither an array, an object nor a readable scalar.
pub(crate) fn parse_tolerant(bytes: &[u8], depth_max: usize, recovery: &mut Recovery) -> Result<DocumentValue, Error> {
    let transcoded = text::from_utf16(bytes);
    let bytes = transcoded.as_ref().map_or(bytes, String::as_bytes);
    let at = if bytes.starts_with("\u{feff}".as_bytes()) { '\u{feff}'.len_utf8() } else { 0 };
    let mut reader = TolerantReader { bytes, at, depth_max, recovery };
    let root = reader.value(0, Parent::None)?;
    if reader.recovery.proceed().is_err() {
        return Ok(root);
    }
    let next = reader.next_token();
    let trailing = reader.error("trailing characters after the value");
    match (next, root) {
        (_, DocumentValue::Invalid(flaw)) => Err(reader.recovery.first.clone().unwrap_or(flaw.into())),
        (None, root) => Ok(root),
        // A surplus bracket has closed the root before its last members.
        (Some(b','), root @ (DocumentValue::Array(_) | DocumentValue::Object(_))) => {
            reader.recovery.close(root, Err(trailing), reader.at)
        }
        (_, root @ (DocumentValue::Array(_) | DocumentValue::Object(_))) => {
            reader.recovery.skip(trailing).map(|()| root)
        }
        _ => Err(trailing),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Parent {
    None,
    Array,
    Object,
}

struct TolerantReader<'a, 'r> {
    bytes: &'a [u8],
    at: usize,
    depth_max: usize,
    recovery: &'r mut Recovery,
}

impl<'a> TolerantReader<'a, '_> {
    fn value(&mut self, depth: usize, parent: Parent) -> Result<DocumentValue, Error> {
        let inner = depth.saturating_add(1);
        match self.next_token() {
            Some(b'{' | b'[') if depth >= self.depth_max => {
                let start = self.at;
                self.skip_container()?;
                self.recovery.invalid(Error::limit("nested values", self.depth_max), start)
            }
            Some(b'{') => {
                let mut members = BTreeMap::new();
                let outcome = self.members(&mut members, inner);
                self.recovery.close(DocumentValue::Object(members), outcome, self.at)
            }
            Some(b'[') => {
                let mut elements = Vec::new();
                let outcome = self.elements(&mut elements, inner);
                self.recovery.close(DocumentValue::Array(elements), outcome, self.at)
            }
            Some(quote @ (b'"' | b'\'')) => self.string(quote).map(DocumentValue::Text),
            Some(_) => self.word(parent),
            None => Err(self.error("unexpected end of input")),
        }
    }

    fn members(&mut self, members: &mut BTreeMap<String, DocumentValue>, depth: usize) -> Result<(), Error> {
        self.advance(1);
        loop {
            while self.take(b',') {}
            if self.take(b'}') {
                return Ok(());
            }
            let name_at = self.at;
            let name = self.key()?;
            if !self.take(b':') {
                return Err(self.error("expected a colon"));
            }
            let value = self.value(depth, Parent::Object)?;
            let next = self.next_token();
            // A string before anything else has lost its closing quote, and contains text that is not part of it.
            if value.as_text().is_some() && !matches!(next, None | Some(b',' | b'}' | b'"')) {
                return Err(self.error("expected a comma or a closing brace"));
            }
            self.recovery.insert(members, name, value, name_at)?;
            self.recovery.proceed()?;
            match next {
                Some(b',' | b'}' | b'"') => {}
                Some(_) => return Err(self.error("expected a comma or a closing brace")),
                None => return Err(self.error("unexpected end of input")),
            }
        }
    }

    /// Skips an array or object of any depth.
    fn skip_container(&mut self) -> Result<(), Error> {
        let mut open = 0usize;
        loop {
            match self.next_token().ok_or_else(|| Error::limit("nested values", self.depth_max))? {
                b'"' => drop(self.string(b'"')?),
                byte => {
                    open = open.saturating_add(usize::from(matches!(byte, b'{' | b'[')));
                    open = open.saturating_sub(usize::from(matches!(byte, b'}' | b']')));
                    self.advance(1);
                }
            }
            if open == 0 {
                return Ok(());
            }
        }
    }

    fn key(&mut self) -> Result<String, Error> {
        if let Some(quote @ (b'"' | b'\'')) = self.next_token() {
            return self.string(quote);
        }
        match self.take_while(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            [] => Err(self.error("expected an object key")),
            name => Ok(text::lossless(name).into_owned()),
        }
    }

    fn elements(&mut self, elements: &mut Vec<DocumentValue>, depth: usize) -> Result<(), Error> {
        self.advance(1);
        while !self.take(b']') {
            elements.push(self.value(depth, Parent::Array)?);
            self.recovery.proceed()?;
            match self.next_token() {
                Some(b',') => self.advance(1),
                Some(b']' | b'{' | b'[') => {}
                Some(_) => return Err(self.error("expected a comma or a closing bracket")),
                None => return Err(self.error("unexpected end of input")),
            }
        }
        Ok(())
    }

    /// Reads an unquoted value.
    fn word(&mut self, parent: Parent) -> Result<DocumentValue, Error> {
        let start = self.at;
        self.take_while(|byte| !matches!(byte, b',' | b'{' | b'}' | b'[' | b']' | b'"' | 0));
        // In `{"t":21,5}`, the value is not 21.
        while parent == Parent::Object && self.is_at_digit_group() {
            self.advance(1);
            self.take_while(|byte| byte.is_ascii_digit() || byte == b'.');
        }
        let word = self.bytes.get(start..self.at).unwrap_or_default().trim_ascii();
        match self.next_token() {
            // The last digits may be missing.
            None if parent != Parent::None => return Err(self.error("unexpected end of input")),
            Some(b'{' | b'[') => return Err(Error::payload(start, "expected a JSON value")),
            _ => {}
        }
        match scalar(&text::lossless(word)) {
            Ok(value) => Ok(value),
            Err(Error::MalformedPayload { .. }) => {
                let reason = if word.contains(&b',') { "the number has a comma" } else { "expected a JSON value" };
                self.recovery.invalid(Error::payload(start, reason), start)
            }
            Err(error) => self.recovery.invalid(error, start),
        }
    }

    /// Returns whether the cursor is at a comma that is followed by digits, which are not an unquoted key.
    fn is_at_digit_group(&self) -> bool {
        let Some(after) = self.rest().strip_prefix(b",") else { return false };
        let digits = after.iter().take_while(|byte| byte.is_ascii_digit()).count();
        digits > 0 && !after.get(digits..).unwrap_or_default().trim_ascii_start().starts_with(b":")
    }

    /// Reads a string. Control characters, invalid escape sequences and quotes that no delimiter follows stand for
    /// themselves.
    fn string(&mut self, quote: u8) -> Result<String, Error> {
        self.advance(1);
        let mut out = String::new();
        loop {
            out.push_str(&text::lossless(self.take_while(|byte| byte != quote && byte != b'\\')));
            let (character, length) = match self.rest() {
                [] => return Err(self.error("unterminated string")),
                [b'\\', b'\'', ..] => ('\'', 2),
                rest @ [b'\\', ..] => escape(rest).unwrap_or(('\\', 1)),
                [_, after @ ..] if ends_string(after) => {
                    self.advance(1);
                    return Ok(out);
                }
                _ => (char::from(quote), 1),
            };
            out.push(character);
            self.advance(length);
        }
    }

    /// Skips whitespace and returns the next byte. A NUL byte ends the payload, as it ends a C string.
    fn next_token(&mut self) -> Option<u8> {
        self.take_while(|byte| byte.is_ascii_whitespace());
        self.rest().first().copied().filter(|byte| *byte != 0)
    }

    fn take(&mut self, byte: u8) -> bool {
        let found = self.next_token() == Some(byte);
        self.advance(usize::from(found));
        found
    }

    fn take_while(&mut self, matches: impl Fn(u8) -> bool) -> &'a [u8] {
        let rest = self.rest();
        let count = rest.iter().take_while(|byte| matches(**byte)).count();
        self.advance(count);
        rest.get(..count).unwrap_or_default()
    }

    fn rest(&self) -> &'a [u8] {
        self.bytes.get(self.at..).unwrap_or_default()
    }

    fn advance(&mut self, count: usize) {
        self.at = self.at.saturating_add(count);
    }

    fn error(&self, reason: &'static str) -> Error {
        Error::payload(self.at, reason)
    }
}

/// Returns whether a quote that is followed by `after` closes its string.
fn ends_string(after: &[u8]) -> bool {
    match after.trim_ascii_start() {
        [] | [b',' | b':' | b'}' | b']' | 0, ..] => true,
        // The string ends in an unescaped quote.
        [b'"', b',' | b'}' | b']', ..] => false,
        // The comma before the next key is missing.
        [b'"', ..] => true,
        _ => false,
    }
}

/// Parses a literal or a number, which may have a plus sign, leading zeros, or no digits on one side of its point.
fn scalar(word: &str) -> Result<DocumentValue, Error> {
    let unsigned = word.strip_prefix(['-', '+']).unwrap_or(word);
    if NO_VALUE.iter().any(|known| unsigned.eq_ignore_ascii_case(known)) {
        return Ok(DocumentValue::Null);
    }
    if word.eq_ignore_ascii_case("true") || word.eq_ignore_ascii_case("false") {
        return Ok(DocumentValue::Bool(word.eq_ignore_ascii_case("true")));
    }
    let sign = if word.starts_with('-') { "-" } else { "" };
    let zero = if unsigned.starts_with('.') && unsigned.len() > 1 { "0" } else { "" };
    let digits = unsigned.strip_suffix('.').filter(|whole| !whole.contains('.')).unwrap_or(unsigned);
    if digits.starts_with('-') {
        return Err(Error::payload(0, "not a number"));
    }
    Decimal::parse(&format!("{sign}{zero}{digits}")).map(DocumentValue::Number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::write;

    /// Unreadable values and the lost rest of an object are written as `null`.
    #[test]
    fn keeps_exactly_the_readable_values() {
        for (text, expected) in [
            ("[True,FALSE]", "[true,false]"),
            ("[.5,.,e5]", "[0.5,null,null]"),
            (r"['a\',b\u00e9']", r#"["a',bé"]"#),
            ("{a:1,234.5,b:2}", r#"{"a":null,"b":2}"#),
            ("{a:1,2:3}", r#"{"2":3,"a":1}"#),
            ("{a:[1]?", "{\"a\":[1],\"\u{ffff}\":null}"),
            // The third level exceeds the depth limit.
            ("[[1],[[2]],3]", "[[1],[null],3]"),
        ] {
            assert_eq!(
                write(&parse_tolerant(text.as_bytes(), 2, &mut Recovery::enabled()).unwrap()),
                expected,
                "{text}"
            );
        }
    }
}
