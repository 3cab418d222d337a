//! Decodes plain-text payloads, such as single values, meter and logger lines, and NMEA sentences.
//!
//! Each line is matched against the patterns in `lines`, where the first match wins, and against every inline pattern
//! of the rules. The captured values become the fields of that line.
mod number;
mod pattern;

pub(crate) use number::number_end;
pub(crate) use pattern::Pattern;

use crate::{error::Error, meter::Work};
use std::{borrow::Cow, collections::BTreeMap};

/// The patterns of a text mapping.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LinePatterns {
    /// The patterns from `lines`. Their placeholder names are field names.
    pub(crate) patterns: Vec<Pattern>,
    /// The inline patterns from rules, each with its field name.
    pub(crate) inline: Vec<(String, Pattern)>,
}

/// The values captured from one line, by field name.
pub(crate) type Line = BTreeMap<String, String>;

impl LinePatterns {
    /// Matches each line of a payload. Lines that yield no value are dropped.
    ///
    /// # Errors
    /// Returns an error if the meter is exhausted or the step limit is exceeded.
    pub(crate) fn read(&self, payload: &[u8], work: &mut Work<'_>) -> Result<Vec<Line>, Error> {
        let mut found = Vec::new();
        for text in
            decoded(payload).split(['\n', '\r']).filter(|line| !line.trim_matches(pattern::is_ignorable).is_empty())
        {
            let mut line = Line::new();
            for pattern in &self.patterns {
                charge_match(text, work)?;
                if let Some(values) = pattern.read(text) {
                    line.extend(values.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
                    break;
                }
            }
            for (name, pattern) in &self.inline {
                charge_match(text, work)?;
                let value = pattern.read(text).and_then(|values| values.first().map(|(_, value)| (*value).to_owned()));
                line.extend(value.map(|value| (name.clone(), value)));
            }
            if !line.is_empty() {
                found.push(line);
            }
        }
        Ok(found)
    }
}

/// Returns the lines in the order in which a field is searched: the current one, the preceding ones, and the following.
pub(crate) fn nearest_first(lines: &[Line], current: usize) -> impl Iterator<Item = &Line> {
    let (before, after) = lines.split_at_checked(current.saturating_add(1)).unwrap_or((lines, &[]));
    before.iter().rev().chain(after)
}

/// Charges for matching `text` against one pattern.
pub(crate) fn charge_match(text: &str, work: &mut Work<'_>) -> Result<(), Error> {
    work.step()?;
    work.spend(work.prices.scan_byte, text.len())
}

/// Decodes a document as UTF-16 if it has that byte order mark, and otherwise like [`lossless`]. The mark is removed.
pub(crate) fn decoded(bytes: &[u8]) -> Cow<'_, str> {
    from_utf16(bytes).map_or_else(|| lossless(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes)), Cow::Owned)
}

/// Decodes UTF-8. Any other byte is read as ISO 8859-1, which embedded devices often use for `°` and `µ`.
pub(crate) fn lossless(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return Cow::Borrowed(text);
    }
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    Cow::Owned(text)
}

/// Decodes a document that starts with a UTF-16 byte order mark, as Windows programs write it.
pub(crate) fn from_utf16(bytes: &[u8]) -> Option<String> {
    let (pairs, _) = bytes.as_chunks::<2>();
    let (unit, pairs): (fn([u8; 2]) -> u16, _) = match pairs {
        [[0xff, 0xfe], pairs @ ..] => (u16::from_le_bytes, pairs),
        [[0xfe, 0xff], pairs @ ..] => (u16::from_be_bytes, pairs),
        _ => return None,
    };
    let characters = char::decode_utf16(pairs.iter().copied().map(unit));
    Some(characters.map(|character| character.unwrap_or(char::REPLACEMENT_CHARACTER)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meter::WorkCounter;
    use pervade_rules::Rules;

    #[test]
    fn each_pattern_pays_for_each_line_that_is_not_blank() {
        let patterns = ["T={t}", "{h}"].map(|text| Pattern::parse(text, Rules::LATEST).unwrap()).to_vec();
        let lines = LinePatterns { patterns, inline: Vec::new() };
        let prices = &Rules::LATEST.work;
        let mut counter = WorkCounter::default();
        assert_eq!(lines.read(b"21.5\n \0 \n", &mut Work::new(&mut counter)).unwrap().len(), 1);
        assert_eq!(counter.work, 2 * (prices.step + 4 * prices.scan_byte));
    }
}
