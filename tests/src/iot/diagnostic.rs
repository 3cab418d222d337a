//! A parser for the subset of CBOR diagnostic notation (RFC 8949, section 8) that the test suites use.
use std::{iter::Peekable, str::Chars};

/// A CBOR item.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum CborItem {
    Integer(i128),
    Bytes(Vec<u8>),
    Text(String),
    Array(Vec<CborItem>),
    Map(Vec<(CborItem, CborItem)>),
    Tag(u64, Box<CborItem>),
    Simple(u8),
    Float(f64),
}

impl CborItem {
    /// Encodes the item with the shortest integer and length encodings.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write(&mut out);
        out
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Integer(number) if *number >= 0 => head(0, *number as u64, out),
            Self::Integer(number) => head(1, (-1 - *number) as u64, out),
            Self::Bytes(bytes) => {
                head(2, bytes.len() as u64, out);
                out.extend(bytes);
            }
            Self::Text(text) => {
                head(3, text.len() as u64, out);
                out.extend(text.bytes());
            }
            Self::Array(items) => {
                head(4, items.len() as u64, out);
                items.iter().for_each(|item| item.write(out));
            }
            Self::Map(entries) => {
                head(5, entries.len() as u64, out);
                for (key, value) in entries {
                    key.write(out);
                    value.write(out);
                }
            }
            Self::Tag(tag, inner) => {
                head(6, *tag, out);
                inner.write(out);
            }
            Self::Simple(value) => head(7, u64::from(*value), out),
            Self::Float(number) => {
                out.push(0xfb);
                out.extend(number.to_be_bytes());
            }
        }
    }
}

fn head(major: u8, argument: u64, out: &mut Vec<u8>) {
    let major = major << 5;
    match argument {
        0..24 => out.push(major | argument as u8),
        24..0x100 => out.extend([major | 24, argument as u8]),
        0x100..0x1_0000 => {
            out.push(major | 25);
            out.extend((argument as u16).to_be_bytes());
        }
        0x1_0000..0x1_0000_0000 => {
            out.push(major | 26);
            out.extend((argument as u32).to_be_bytes());
        }
        _ => {
            out.push(major | 27);
            out.extend(argument.to_be_bytes());
        }
    }
}

/// Parses one item.
pub(super) fn parse(text: &str) -> Result<CborItem, String> {
    let mut parser = DiagnosticParser(text.chars().peekable());
    let item = parser.item()?;
    parser.skip_whitespace()?;
    match parser.0.next() {
        None => Ok(item),
        Some(more) => Err(format!("unexpected {more:?} after the item")),
    }
}

struct DiagnosticParser<'a>(Peekable<Chars<'a>>);

impl DiagnosticParser<'_> {
    /// Skips whitespace, commas and comments. A comment is enclosed in slashes or follows a `#`.
    fn skip_whitespace(&mut self) -> Result<(), String> {
        while let Some(next) = self.0.peek() {
            match next {
                '/' => {
                    self.0.next();
                    self.0.by_ref().find(|character| *character == '/').ok_or("unterminated comment")?;
                }
                '#' => {
                    self.0.by_ref().find(|character| *character == '\n');
                }
                ',' => {
                    self.0.next();
                }
                blank if blank.is_whitespace() => {
                    self.0.next();
                }
                _ => return Ok(()),
            }
        }
        Ok(())
    }

    fn item(&mut self) -> Result<CborItem, String> {
        self.skip_whitespace()?;
        match self.0.peek().copied().ok_or("expected an item")? {
            '{' => self.map(),
            '[' => Ok(CborItem::Array(self.items('[', ']')?)),
            '<' => self.embedded(),
            '"' => Ok(CborItem::Text(self.quoted('"')?)),
            '\'' => Ok(CborItem::Bytes(self.quoted('\'')?.into_bytes())),
            _ => self.word(),
        }
    }

    fn map(&mut self) -> Result<CborItem, String> {
        self.0.next();
        let mut entries = Vec::new();
        loop {
            self.skip_whitespace()?;
            if self.0.next_if_eq(&'}').is_some() {
                return Ok(CborItem::Map(entries));
            }
            let key = self.item()?;
            self.skip_whitespace()?;
            self.0.next_if_eq(&':').ok_or("expected a colon after the key")?;
            entries.push((key, self.item()?));
        }
    }

    fn items(&mut self, open: char, close: char) -> Result<Vec<CborItem>, String> {
        self.0.next_if_eq(&open).ok_or("expected an opening bracket")?;
        let mut items = Vec::new();
        loop {
            self.skip_whitespace()?;
            if self.0.next_if_eq(&close).is_some() {
                return Ok(items);
            }
            items.push(self.item()?);
        }
    }

    /// Parses `<< item, ... >>`, a byte string that contains the encoded items.
    fn embedded(&mut self) -> Result<CborItem, String> {
        self.0.next();
        let items = self.items('<', '>')?;
        self.0.next_if_eq(&'>').ok_or("<< without >>")?;
        Ok(CborItem::Bytes(items.iter().flat_map(CborItem::encode).collect()))
    }

    fn quoted(&mut self, quote: char) -> Result<String, String> {
        self.0.next();
        let mut text = String::new();
        loop {
            match self.0.next().ok_or("unterminated string")? {
                '\\' => match self.0.next().ok_or("unterminated string")? {
                    'n' => text.push('\n'),
                    't' => text.push('\t'),
                    'r' => text.push('\r'),
                    other => text.push(other),
                },
                end if end == quote => return Ok(text),
                character => text.push(character),
            }
        }
    }

    /// Parses a number, a simple value, a tag, or a byte string with an encoding prefix.
    fn word(&mut self) -> Result<CborItem, String> {
        let mut word = String::new();
        while let Some(next) = self.0.next_if(|next| next.is_alphanumeric() || matches!(next, '-' | '+' | '.' | '_')) {
            word.push(next);
        }
        match (word.as_str(), self.0.peek()) {
            ("h", Some('\'')) => {
                let digits = self.quoted('\'')?;
                let bare: String = digits.chars().filter(|digit| !digit.is_whitespace()).collect();
                hex::decode(bare).map(CborItem::Bytes).map_err(|error| error.to_string())
            }
            ("b64", Some('\'')) => {
                let digits = self.quoted('\'')?;
                super::claims::base64url(&digits).map(CborItem::Bytes).ok_or("malformed base64".to_owned())
            }
            ("true", _) => Ok(CborItem::Simple(21)),
            ("false", _) => Ok(CborItem::Simple(20)),
            ("null", _) => Ok(CborItem::Simple(22)),
            ("undefined", _) => Ok(CborItem::Simple(23)),
            (tag, Some('(')) => {
                let tag = tag.parse().map_err(|_| format!("invalid tag {tag:?}"))?;
                let mut inner = self.items('(', ')')?;
                match (inner.pop(), inner.is_empty()) {
                    (Some(item), true) => Ok(CborItem::Tag(tag, Box::new(item))),
                    _ => Err("a tag must contain exactly one item".into()),
                }
            }
            (number, _) => match (number.parse(), number.parse()) {
                (Ok(integer), _) => Ok(CborItem::Integer(integer)),
                (_, Ok(float)) => Ok(CborItem::Float(float)),
                _ => Err(format!("invalid item {number:?}")),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodes_diagnostic_notation() {
        let encode = |text: &str| hex::encode(parse(text).unwrap().encode());
        assert_eq!(
            encode("{1: -7, / kid / 4: h'31 31', \"a\": [true, null]}"),
            "a301260442313161618 2f5f6".replace(' ', "")
        );
        assert_eq!(encode("18([<< {1: 2} >>, 'x', 1000000])"), "d28343a101024178 1a000f4240".replace(' ', ""));
        assert_eq!(encode("-256"), "38ff");
        assert!(parse("{1}").is_err() && parse("[1").is_err() && parse("1 2").is_err());
    }
}
