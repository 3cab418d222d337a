//! A single-pass JSON parser.
use super::DocumentValue;
use crate::{error::Error, number::Decimal};
use std::collections::BTreeMap;

/// Parses one JSON value. Arrays and objects may be nested `depth_max` levels deep.
///
/// # Errors
/// Returns [`Error::MalformedPayload`] if the input violates RFC 8259 or a rule of [this module](super), and
/// [`Error::LimitExceeded`] if it is nested too deeply or a number is too large.
pub fn parse(text: &[u8], depth_max: usize) -> Result<DocumentValue, Error> {
    read(text, depth_max, ParseOptions::default())
}

/// Parses JSON like [`parse`], but keeps the last of several duplicate keys, as ECMAScript does. This is for formats
/// whose official examples contain duplicate keys.
///
/// # Errors
/// Returns the same errors as [`parse`], except for duplicate keys.
pub fn parse_allow_duplicates(text: &[u8], depth_max: usize) -> Result<DocumentValue, Error> {
    read(text, depth_max, ParseOptions { allow_duplicates: true })
}

/// The deviations from strict parsing that are tolerated.
#[derive(Debug, Clone, Copy, Default)]
struct ParseOptions {
    allow_duplicates: bool,
}

fn read(text: &[u8], depth_max: usize, options: ParseOptions) -> Result<DocumentValue, Error> {
    let text = std::str::from_utf8(text).map_err(|error| Error::payload(error.valid_up_to(), "invalid UTF-8"))?;
    let mut reader = JsonReader { text, at: 0, depth_max, options };
    reader.skip_whitespace();
    let value = reader.value(0)?;
    reader.skip_whitespace();
    match reader.peek() {
        None => Ok(value),
        Some(_) => Err(reader.error("trailing characters after the value")),
    }
}

struct JsonReader<'a> {
    text: &'a str,
    at: usize,
    depth_max: usize,
    options: ParseOptions,
}

impl<'a> JsonReader<'a> {
    fn value(&mut self, depth: usize) -> Result<DocumentValue, Error> {
        match self.peek() {
            Some(b'{') => self.object(self.nested_depth(depth)?),
            Some(b'[') => self.array(self.nested_depth(depth)?),
            Some(b'"') => self.string().map(DocumentValue::Text),
            Some(b't') => self.literal("true", DocumentValue::Bool(true)),
            Some(b'f') => self.literal("false", DocumentValue::Bool(false)),
            Some(b'n') => self.literal("null", DocumentValue::Null),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(_) => Err(self.error("expected a JSON value")),
            None => Err(self.error("unexpected end of input")),
        }
    }

    fn nested_depth(&self, depth: usize) -> Result<usize, Error> {
        if depth >= self.depth_max {
            return Err(Error::limit("nested values", self.depth_max));
        }
        Ok(depth.saturating_add(1))
    }

    fn object(&mut self, depth: usize) -> Result<DocumentValue, Error> {
        self.advance(1);
        let mut members = BTreeMap::new();
        self.skip_whitespace();
        if self.take(b'}') {
            return Ok(DocumentValue::Object(members));
        }
        loop {
            self.skip_whitespace();
            let name_at = self.at;
            if self.peek() != Some(b'"') {
                return Err(self.error("expected an object key"));
            }
            let name = self.string()?;
            self.skip_whitespace();
            if !self.take(b':') {
                return Err(self.error("expected a colon"));
            }
            self.skip_whitespace();
            let value = self.value(depth)?;
            if members.insert(name, value).is_some() && !self.options.allow_duplicates {
                return Err(Error::payload(name_at, "duplicate object key"));
            }
            self.skip_whitespace();
            if self.take(b'}') {
                return Ok(DocumentValue::Object(members));
            }
            if !self.take(b',') {
                return Err(self.error("expected a comma or a closing brace"));
            }
        }
    }

    fn array(&mut self, depth: usize) -> Result<DocumentValue, Error> {
        self.advance(1);
        let mut elements = Vec::new();
        self.skip_whitespace();
        if self.take(b']') {
            return Ok(DocumentValue::Array(elements));
        }
        loop {
            self.skip_whitespace();
            elements.push(self.value(depth)?);
            self.skip_whitespace();
            if self.take(b']') {
                return Ok(DocumentValue::Array(elements));
            }
            if !self.take(b',') {
                return Err(self.error("expected a comma or a closing bracket"));
            }
        }
    }

    fn literal(&mut self, word: &str, value: DocumentValue) -> Result<DocumentValue, Error> {
        if !self.rest().starts_with(word) {
            return Err(self.error("expected a JSON value"));
        }
        self.advance(word.len());
        Ok(value)
    }

    /// Checks the number grammar (RFC 8259, section 6) and converts the number with [`Decimal::parse`].
    fn number(&mut self) -> Result<DocumentValue, Error> {
        let start = self.at;
        self.take(b'-');
        let whole_at = self.at;
        let whole = self.digits()?;
        if whole > 1 && self.byte(whole_at) == Some(b'0') {
            return Err(Error::payload(whole_at, "leading zeros are not allowed"));
        }
        if self.take(b'.') {
            self.digits()?;
        }
        if self.take(b'e') || self.take(b'E') {
            if !self.take(b'+') {
                self.take(b'-');
            }
            self.digits()?;
        }
        let text = self.text.get(start..self.at).unwrap_or_default();
        Decimal::parse(text).map(DocumentValue::Number)
    }

    fn digits(&mut self) -> Result<usize, Error> {
        let count = self.rest().bytes().take_while(u8::is_ascii_digit).count();
        if count == 0 {
            return Err(self.error("expected a digit"));
        }
        self.advance(count);
        Ok(count)
    }

    fn string(&mut self) -> Result<String, Error> {
        self.advance(1);
        let mut out = String::new();
        loop {
            let rest = self.rest();
            let plain = rest.bytes().take_while(|byte| !matches!(byte, b'"' | b'\\' | 0..=0x1f)).count();
            out.push_str(rest.get(..plain).unwrap_or_default());
            self.advance(plain);
            match self.peek() {
                Some(b'"') => {
                    self.advance(1);
                    return Ok(out);
                }
                Some(b'\\') => {
                    let (character, length) = escape(self.rest().as_bytes()).map_err(|reason| self.error(reason))?;
                    out.push(character);
                    self.advance(length);
                }
                Some(_) => return Err(self.error("unescaped control character in a string")),
                None => return Err(self.error("unterminated string")),
            }
        }
    }

    fn skip_whitespace(&mut self) {
        let count = self.rest().bytes().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r')).count();
        self.advance(count);
    }

    fn rest(&self) -> &'a str {
        self.text.get(self.at..).unwrap_or_default()
    }

    fn byte(&self, at: usize) -> Option<u8> {
        self.text.as_bytes().get(at).copied()
    }

    fn peek(&self) -> Option<u8> {
        self.byte(self.at)
    }

    fn take(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        if found {
            self.advance(1);
        }
        found
    }

    fn advance(&mut self, count: usize) {
        self.at = self.at.saturating_add(count);
    }

    fn error(&self, reason: &'static str) -> Error {
        Error::payload(self.at, reason)
    }
}

/// Decodes the escape sequence at the start of `text`. Returns its character and its length in bytes.
pub(super) fn escape(text: &[u8]) -> Result<(char, usize), &'static str> {
    let character = match text.get(1).ok_or("unterminated string")? {
        b'u' => return unicode_escape(text),
        b'"' => '"',
        b'\\' => '\\',
        b'/' => '/',
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        _ => return Err("invalid escape sequence"),
    };
    Ok((character, 2))
}

/// Decodes one `\uXXXX` sequence, or two that form a surrogate pair.
fn unicode_escape(text: &[u8]) -> Result<(char, usize), &'static str> {
    let unit = |at: usize| {
        let digits = text.get(at..)?.strip_prefix(b"\\u")?.get(..4)?;
        let code = digits.iter().try_fold(0, |code: u32, digit| Some(code << 4 | char::from(*digit).to_digit(16)?))?;
        u16::try_from(code).ok()
    };
    let first = unit(0).ok_or("expected four hexadecimal digits")?;
    let character = char::decode_utf16([first].into_iter().chain(unit(6))).next().and_then(Result::ok);
    character.map(|character| (character, character.len_utf16().saturating_mul(6))).ok_or("unpaired surrogate")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{json::write, limits::DEPTH_MAX};

    fn read(text: &str) -> Result<DocumentValue, Error> {
        parse(text.as_bytes(), DEPTH_MAX)
    }

    #[test]
    fn rejects_duplicate_keys_unless_allowed() {
        let text = br#"{"a":1,"b":2,"a":3}"#;
        assert!(parse(text, DEPTH_MAX).is_err());
        assert_eq!(write(&parse_allow_duplicates(text, DEPTH_MAX).unwrap()), r#"{"a":3,"b":2}"#);
    }

    fn offset(text: &[u8]) -> Option<usize> {
        match parse(text, DEPTH_MAX) {
            Err(Error::MalformedPayload { offset, .. }) => Some(offset),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn round_trip_is_canonical() {
        let text = " {\"b\" : [1.50, -0, true, null, \"\\u00e9\\ud83d\\ude00\\n\\/\"], \"a\": {} } ";
        assert_eq!(write(&read(text).unwrap()), "{\"a\":{},\"b\":[1.5,0,true,null,\"é😀\\n/\"]}");
    }

    #[test]
    fn errors_include_byte_offset() {
        let cases: [(&[u8], usize); 18] = [
            (b"", 0),
            (b"{\"a\":1,}", 7),
            (b"[1 2]", 3),
            (b"[01]", 1),
            (b"[1.]", 3),
            (b"[.5]", 1),
            (b"[1e]", 3),
            (b"tru", 0),
            (b"\"a\nb\"", 2),
            (b"\"abc", 4),
            (b"\"\\x\"", 1),
            (b"\"\\ud800\"", 1),
            (b"\"\\udc00\\ud800\"", 1),
            (b"\"\\u12g4\"", 1),
            (b"1 2", 2),
            (b"{\"a\":1,\"a\":2}", 7),
            (b"\"\xff\"", 1),
            (b"\xef\xbb\xbf1", 0),
        ];
        for (text, expected) in cases {
            assert_eq!(offset(text), Some(expected), "{}", String::from_utf8_lossy(text));
        }
    }

    #[test]
    fn enforces_depth_limit() {
        let nested = |depth: usize| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        assert!(read(&nested(DEPTH_MAX)).is_ok());
        assert_eq!(read(&nested(DEPTH_MAX + 1)), Err(Error::limit("nested values", DEPTH_MAX)));
    }

    #[test]
    fn rejects_oversized_numbers() {
        for text in [format!("[{}]", "9".repeat(10_000)), format!("[1e{}]", "9".repeat(10_000))] {
            assert!(matches!(read(&text), Err(Error::LimitExceeded { .. })));
        }
        assert!(read(&format!("1{}e-10000", "0".repeat(10_000))).is_ok());
    }
}
