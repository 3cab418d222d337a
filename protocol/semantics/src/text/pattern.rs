//! Text patterns: literal text with placeholders in braces.
//!
//! ```text
//!  {} °C                                   a value followed by a literal
//!  1-0:1.8.1({}*kWh)                       a value between two literals
//!  $GPGGA,{time},{latitude},{north},{*}    named values and a wildcard
//!  {*}temperature={:number}{*}             a value that extends to the end of a number
//!  T{t:4}H{h:3}                            fixed-width values
//! ```
//!
//! A pattern must match the whole input. A placeholder ends at the first occurrence of the next pattern element, so
//! matching needs no backtracking. Whitespace around values and at both ends is ignored.
use super::number::{number_end, written_number_end};
use crate::limits::SELECTOR_BYTES_MAX;
use pervade_rules::Rules;

/// A compiled text pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pattern(Vec<PatternItem>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum PatternItem {
    /// Text that must match exactly.
    Literal(String),
    /// Whitespace that separates two values.
    Space,
    Value {
        name: CaptureName,
        size: CaptureWidth,
    },
}

/// The name of a placeholder.
#[derive(Debug, Clone, PartialEq, Eq)]
enum CaptureName {
    /// The wildcard `{*}`, which is not captured.
    Skipped,
    /// A captured value. The name is empty for `{}`.
    Named(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CaptureWidth {
    /// Extends to the next pattern element.
    Open,
    /// Matches an optional sign, digits and an optional fraction after a dot, whatever follows.
    PlainNumber,
    /// Matches a number to its end, with any decimal comma, thousands separators and exponent.
    Number,
    Characters(usize),
}

impl Pattern {
    /// Compiles a pattern under the rules that define its mapping.
    ///
    /// # Errors
    /// Returns a message that describes the problem.
    pub(crate) fn parse(text: &str, rules: &Rules) -> Result<Self, String> {
        if text.len() > SELECTOR_BYTES_MAX {
            return Err(format!("pattern is longer than {SELECTOR_BYTES_MAX} bytes"));
        }

        let mut items = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('{') {
            push(&mut items, before);
            // `{{` is a literal brace.
            if let Some(after) = after.strip_prefix('{') {
                push(&mut items, "{");
                rest = after;
                continue;
            }
            let (inside, tail) = after.split_once('}').ok_or("unclosed brace; use {{ for a literal brace")?;
            items.push(value(inside, rules)?);
            rest = tail;
        }
        push(&mut items, rest);

        let mut items: Vec<_> = items.into_iter().map(trimmed).collect();
        let is_space = |item: Option<&PatternItem>| item == Some(&PatternItem::Space);
        if is_space(items.first()) {
            items.remove(0);
        }
        if is_space(items.last()) {
            items.pop();
        }

        for pair in items.windows(2) {
            if let [
                PatternItem::Value { size: CaptureWidth::Open, .. },
                PatternItem::Value { size: CaptureWidth::Open | CaptureWidth::Characters(_), .. },
            ] = pair
            {
                return Err(
                    "adjacent placeholders are ambiguous; add a separator or give the first one a width".to_owned()
                );
            }
        }
        Ok(Self(items))
    }

    /// Returns the names of the captured values. The name of `{}` is empty.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|item| match item {
            PatternItem::Value { name: CaptureName::Named(name), .. } => Some(name.as_str()),
            _ => None,
        })
    }

    /// Returns the captured names and values, or `None` if the input does not match.
    pub(crate) fn read<'p, 't>(&'p self, text: &'t str) -> Option<Vec<(&'p str, &'t str)>> {
        let mut rest = text.trim_matches(is_ignorable);
        let mut found = Vec::new();
        for (position, item) in self.0.iter().enumerate() {
            rest = match item {
                PatternItem::Literal(text) => rest.trim_start().strip_prefix(text.as_str())?,
                PatternItem::Space => Some(rest.trim_start()).filter(|trimmed| trimmed.len() < rest.len())?,
                PatternItem::Value { name, size } => {
                    let rest = rest.trim_start();
                    let following = self.0.get(position.saturating_add(1)..).unwrap_or_default();
                    let end = match size {
                        CaptureWidth::Open => end(rest, following)?,
                        CaptureWidth::PlainNumber => number_end(rest)?,
                        CaptureWidth::Number => end_of_number(rest, following.first())?,
                        CaptureWidth::Characters(count) => {
                            rest.char_indices().map(|(at, _)| at).chain([rest.len()]).nth(*count)?
                        }
                    };
                    let (value, tail) = rest.split_at_checked(end)?;
                    if let CaptureName::Named(name) = name {
                        found.push((name.as_str(), value.trim()));
                    }
                    tail
                }
            };
        }
        rest.trim().is_empty().then_some(found)
    }
}

/// Appends literal text, merging it with a preceding literal.
fn push(items: &mut Vec<PatternItem>, text: &str) {
    match items.last_mut() {
        _ if text.is_empty() => {}
        Some(PatternItem::Literal(before)) => before.push_str(text),
        _ => items.push(PatternItem::Literal(text.to_owned())),
    }
}

/// Trims a literal. A literal that consists only of whitespace becomes a separator.
fn trimmed(item: PatternItem) -> PatternItem {
    match item {
        PatternItem::Literal(text) if text.trim().is_empty() => PatternItem::Space,
        PatternItem::Literal(text) => PatternItem::Literal(text.trim().to_owned()),
        value => value,
    }
}

/// Parses the contents of a placeholder: a name and an optional width.
fn value(inside: &str, rules: &Rules) -> Result<PatternItem, String> {
    let (name, size) = inside.split_once(':').unwrap_or((inside, ""));
    let size = match size {
        "" => CaptureWidth::Open,
        "number" if rules.features.uncut_numbers => CaptureWidth::Number,
        "number" => CaptureWidth::PlainNumber,
        count => match count.parse() {
            Ok(count) if (1..=SELECTOR_BYTES_MAX).contains(&count) => CaptureWidth::Characters(count),
            _ => return Err(format!("{{{inside}}}: expected \"number\" or a character count after the colon")),
        },
    };
    let is_name = |name: &str| {
        name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.'))
            && !name.starts_with(|first: char| first.is_ascii_digit())
    };
    match name {
        "*" => Ok(PatternItem::Value { name: CaptureName::Skipped, size }),
        name if is_name(name) => Ok(PatternItem::Value { name: CaptureName::Named(name.to_owned()), size }),
        _ => Err(format!("{{{inside}}}: a name may contain letters, digits and _; use {{*}} as a wildcard")),
    }
}

/// Returns the end offset of a placeholder that has no fixed width.
fn end(text: &str, following: &[PatternItem]) -> Option<usize> {
    match following {
        [] => Some(text.len()),
        // A final literal matches at the end of the input, because the pattern must cover all of it.
        [PatternItem::Literal(last)] => text.trim_end().strip_suffix(last.as_str()).map(str::len),
        [PatternItem::Literal(next), ..] => text.find(next.as_str()),
        [PatternItem::Space, ..] => text.find(char::is_whitespace),
        [PatternItem::Value { .. }, ..] => {
            text.char_indices().map(|(at, _)| at).find(|at| text.get(*at..).and_then(number_end).is_some())
        }
    }
}

/// Returns the end offset of `{:number}`. A separator belongs to the number, unless the pattern itself names it next.
fn end_of_number(text: &str, next: Option<&PatternItem>) -> Option<usize> {
    let plain = number_end(text)?;
    let rest = text.get(plain..)?;
    let is_separated = match next {
        Some(PatternItem::Literal(literal)) => rest.trim_start().starts_with(literal.as_str()),
        Some(PatternItem::Space | PatternItem::Value { size: CaptureWidth::Number, .. }) => rest.starts_with(' '),
        _ => false,
    };
    Some(if is_separated { plain } else { written_number_end(text).max(plain) })
}

/// Returns whether a character is whitespace or a control character, such as serial framing or a NUL terminator.
pub(super) fn is_ignorable(c: char) -> bool {
    c.is_whitespace() || c.is_control()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(pattern: &str, text: &str) -> Option<String> {
        let pattern = Pattern::parse(pattern, Rules::LATEST).unwrap_or_else(|error| panic!("{pattern}: {error}"));
        let found = pattern.read(text)?;
        Some(found.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn captures_placeholder_values() {
        for (pattern, text, expected) in [
            ("{}", "21.5", "=21.5"),
            ("{air.t_1}", "21.5", "air.t_1=21.5"),
            ("{} °C", "21.5°C", "=21.5"),
            ("{} °C", " 21.5  °C\r\n", "=21.5"),
            ("1-0:1.8.1({}*kWh)", "1-0:1.8.1(000123.456*kWh)", "=000123.456"),
            ("$GPGGA,{*},{y},{ns},{*}", "$GPGGA,092750.000,5321.6802,N,00630.3372,W,1,8", "y=5321.6802 ns=N"),
            ("{*}temperature={:number}{*}", "weather,at=x temperature=82.5,h=3 1465839830100400200", "=82.5"),
            ("{a}{b:number}{c:number}{*}", "0+22.5-3.1+48", "a= b=0 c=+22.5"),
            ("{*:1}{t:number}{p:number}", "0+22.5-1013", "t=+22.5 p=-1013"),
            ("T{t:4}H{h:3}", "T0215H048", "t=0215 h=048"),
            ("{a} {b}", "1 \t 2", "a=1 b=2"),
            ("{}m", "5 mm", "=5 m"),
            ("{{\"t\":{}}", "{\"t\":5}", "=5"),
            ("ST,{*},{:number}kg", "ST,GS,+  12.34 kg", "=+  12.34"),
            ("{x:2}{y:1}", "äöü", "x=äö y=ü"),
            ("", "\0", ""),
        ] {
            assert_eq!(read(pattern, text).as_deref(), Some(expected), "{pattern}: {text}");
        }
        for (pattern, text) in [
            ("{} °C", "21.5 °F"),
            ("{} °C", "21.5 °C max"),
            ("T={}", "MAT=3"),
            ("{a} {b}", "12"),
            ("{a:1} {b}", "12"),
            ("{a:3}", "12"),
            ("{:number}", "-"),
            ("{*}{:number}", "none"),
            ("", "x"),
        ] {
            assert_eq!(read(pattern, text), None, "{pattern}: {text}");
        }
    }

    #[test]
    fn rejects_invalid_or_ambiguous_patterns() {
        for pattern in ["{", "{a}{b}", "{a}{b:2}", "{a b}", "{a:x}", "{a:0}", "{1}", "{*a}"] {
            assert!(Pattern::parse(pattern, Rules::LATEST).is_err(), "{pattern}");
        }
        assert!(Pattern::parse(&"x".repeat(SELECTOR_BYTES_MAX), Rules::LATEST).is_ok());
        assert!(Pattern::parse(&"x".repeat(SELECTOR_BYTES_MAX + 1), Rules::LATEST).is_err());
    }
}
