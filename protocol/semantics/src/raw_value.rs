//! Raw scalar values from a payload, before a mapping interprets them.
use crate::{
    error::Error,
    json::{DocumentValue, quoted},
    meter::{ORDINARY_BITS_MAX, Work},
    number::{Decimal, Rational},
    text::number_end,
};

/// The maximum number of characters of a value that an error message includes.
const DISPLAY_CHARS_MAX: usize = 64;
/// The maximum length of a coordinate string, in bytes.
const COORDINATE_BYTES_MAX: usize = 32;
/// The maximum length of a string that is parsed as a number or boolean, in bytes. It allows for the maximum number of
/// digits and some whitespace.
const NUMBER_BYTES_MAX: usize = 1_100;
/// The maximum size of a number that an error message prints in full, in bits.
const DISPLAY_BITS_MAX: u64 = 512;

/// A scalar value that a selector found in a payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RawValue {
    Number(Rational),
    Text(String),
    Bool(bool),
    Bytes(Vec<u8>),
}

impl RawValue {
    /// Converts a tree value to a scalar. `null` yields `None`.
    pub(crate) fn from_value(value: &DocumentValue) -> Result<Option<Self>, Error> {
        Ok(Some(match value {
            DocumentValue::Null => return Ok(None),
            DocumentValue::Invalid(flaw) => return Err((*flaw).into()),
            DocumentValue::Bool(value) => Self::Bool(*value),
            DocumentValue::Number(number) => Self::Number(number.to_rational()),
            DocumentValue::Text(text) => Self::Text(text.clone()),
            DocumentValue::Bytes(bytes) => Self::Bytes(bytes.clone()),
            DocumentValue::Array(list) => return Err(not_a_scalar(format!("an array of {} elements", list.len()))),
            DocumentValue::Object(members) => match members.get("#text") {
                // An XML element that has both text and attributes.
                Some(DocumentValue::Text(text)) => Self::Text(text.clone()),
                _ => return Err(not_a_scalar(format!("an object of {} members", members.len()))),
            },
        }))
    }

    /// Converts the scalar to a tree value.
    ///
    /// # Errors
    /// Returns [`Error::Inexact`] if a number has no finite decimal expansion.
    pub(crate) fn to_value(&self, work: &mut Work<'_>) -> Result<DocumentValue, Error> {
        Ok(match self {
            Self::Number(number) => DocumentValue::Number(work.decimal(number)?),
            Self::Text(text) => DocumentValue::Text(text.clone()),
            Self::Bool(value) => DocumentValue::Bool(*value),
            Self::Bytes(bytes) => DocumentValue::Bytes(bytes.clone()),
        })
    }

    /// Returns the value as a number. Numeric strings are parsed. A boolean is no number, because some devices send
    /// `false` in place of a measurement that has failed.
    pub(crate) fn number(&self) -> Option<Rational> {
        match self {
            Self::Number(number) => Some(number.clone()),
            Self::Text(text) => parse_number(text),
            Self::Bool(_) | Self::Bytes(_) => None,
        }
    }

    /// Returns the value as a number where a flag is expected, so that booleans become 1 or 0.
    pub(crate) fn number_or_flag(&self) -> Option<Rational> {
        match self {
            Self::Bool(value) => Some(Rational::from(i64::from(*value))),
            other => other.number(),
        }
    }

    /// Splits a string such as `21.5 °C` into its number and unit.
    pub(crate) fn quantity(&self) -> Option<(Rational, &str)> {
        let Self::Text(text) = self else { return None };
        let text = text.trim();
        let (number, unit) = text.split_at_checked(number_end(text)?)?;
        let is_unit =
            unit.trim_start().starts_with(|first: char| !first.is_ascii_digit() && !"+-.,:;/".contains(first));
        parse_number(number).filter(|_| is_unit && parse_number(text).is_none()).map(|number| (number, unit.trim()))
    }

    /// Parses a coordinate with a hemisphere letter or minutes into degrees, for example `52.52 N`, `N 52 31.2` or
    /// `52°31'12.0"N`.
    pub(crate) fn degrees(&self) -> Option<Rational> {
        let Self::Text(text) = self else { return None };
        let text = text.trim();
        if text.len() > COORDINATE_BYTES_MAX {
            return None;
        }

        let is_hemisphere = |c: char| "NSEWnsew".contains(c);
        let hemisphere = text
            .chars()
            .next()
            .filter(|first| is_hemisphere(*first))
            .or(text.chars().next_back().filter(|last| is_hemisphere(*last)));
        let body = text.trim_matches(is_hemisphere).trim();
        let body = body.strip_prefix('+').unwrap_or(body);
        let digits = body.strip_prefix('-').unwrap_or(body);

        let parts: Vec<_> = digits.split(['°', '\'', '"', '′', '″', ' ']).filter(|part| !part.is_empty()).collect();
        if parts.len() > 3 || (hemisphere.is_none() && parts.len() < 2) {
            return None;
        }
        let (last, whole) = parts.split_last()?;
        // Only the last part may have a fraction. Otherwise the string could be a coordinate pair such as `52.52 13.4`.
        let is_integer = |part: &&str| part.bytes().all(|byte| byte.is_ascii_digit());
        if !whole.iter().all(is_integer) || !last.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
            return None;
        }

        // Start from the last part, and divide the sum so far by 60 for each part before it.
        let mut degrees = Rational::zero();
        for (position, part) in parts.iter().enumerate().rev() {
            let number = parse_number(part)?;
            // Allow exactly 60, because some devices round 59.96 up to 60.0.
            if position > 0 && number > Rational::from(60) {
                return None;
            }
            degrees = number.add(&degrees.divide(&Rational::from(60)).ok()?).ok()?;
        }

        // A minus sign and a southern or western hemisphere cancel each other.
        let is_negative =
            hemisphere.is_some_and(|hemisphere| "SWsw".contains(hemisphere)) != (digits.len() < body.len());
        Some(if is_negative { degrees.negated() } else { degrees })
    }

    /// Returns the "expected" text for a value that is not a number, with a hint at the mapping option that could fix
    /// it.
    pub(crate) fn expected_number(&self) -> &'static str {
        match self {
            Self::Text(text) if text.len() <= NUMBER_BYTES_MAX && parse_number(&with_point(text, ',')).is_some() => {
                "a number (set \"point\": \",\" for a decimal comma)"
            }
            Self::Text(text) if text.contains(|c: char| c.is_ascii_digit()) => {
                "a number (use \"match\" to extract it from a string)"
            }
            Self::Bool(_) => "a number (list a boolean in \"absent\", or give it a value with \"enum\")",
            _ => "a number",
        }
    }

    /// Converts the value to a string. Numbers become decimal digits, and bytes become `0x`-prefixed hexadecimal.
    ///
    /// # Errors
    /// Returns [`Error::Inexact`] if a number has no finite decimal expansion.
    pub(crate) fn text(&self, work: &mut Work<'_>) -> Result<String, Error> {
        Ok(match self {
            Self::Number(number) => work.decimal(number)?.to_string(),
            Self::Text(text) => text.clone(),
            Self::Bool(value) => value.to_string(),
            Self::Bytes(bytes) => format!("0x{}", alloy_primitives::hex::encode(bytes)),
        })
    }

    /// Formats the value for an error message, truncating it if necessary.
    pub(crate) fn describe(&self) -> String {
        let text = match self {
            Self::Number(number) if number.bits() > DISPLAY_BITS_MAX => format!("a number of {} bits", number.bits()),
            Self::Number(number) => match number.to_decimal() {
                Ok(number) => number.to_string(),
                Err(_) => format!("{}/{}", number.numerator(), number.denominator()),
            },
            Self::Text(text) => quoted(&text.chars().take(DISPLAY_CHARS_MAX).collect::<String>()),
            Self::Bool(value) => value.to_string(),
            Self::Bytes(bytes) => {
                format!("0x{}", alloy_primitives::hex::encode(bytes.get(..DISPLAY_CHARS_MAX).unwrap_or(bytes)))
            }
        };
        match text.char_indices().nth(DISPLAY_CHARS_MAX) {
            Some((end, _)) => format!("{}...", text.get(..end).unwrap_or_default()),
            None => text,
        }
    }

    /// Returns the size in bits of the number, or of the number that a string represents.
    pub(crate) fn bits(&self) -> u64 {
        match self {
            Self::Number(number) => number.bits(),
            Self::Text(text) => decimal(text).map_or(64, |number| number.bits().max(64)),
            _ => 64,
        }
    }

    /// Charges for converting the value to a number and returns the number. A short string can represent a huge number,
    /// so the cost is only charged when it is used as one.
    ///
    /// # Errors
    /// Returns an error if the meter is exhausted.
    pub(crate) fn metered_number(&self, work: &mut Work<'_>) -> Result<Option<Rational>, Error> {
        work.number(self.bits())?;
        Ok(self.number())
    }

    /// Returns the number of bytes that cloning the value copies.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::Bytes(bytes) => bytes.len(),
            _ => 0,
        }
    }

    /// Returns whether the value [matches](Self::loosely_equals) any of `values`. A numeric string is parsed only once.
    ///
    /// # Errors
    /// Returns an error if the meter is exhausted.
    pub(crate) fn is_one_of(&self, values: &[Self], work: &mut Work<'_>) -> Result<bool, Error> {
        self.matches_any(values, Self::number_or_flag, work)
    }

    /// Returns whether the value is in an `absent` list. A listed boolean never matches a number, which is a measurement.
    ///
    /// # Errors
    /// Returns an error if the meter is exhausted.
    pub(crate) fn is_absent(&self, sentinels: &[Self], work: &mut Work<'_>) -> Result<bool, Error> {
        self.matches_any(sentinels, Self::number, work)
    }

    /// Searches a list. `as_number` converts a listed value for the comparison with a number.
    fn matches_any(
        &self,
        values: &[Self],
        as_number: fn(&Self) -> Option<Rational>,
        work: &mut Work<'_>,
    ) -> Result<bool, Error> {
        if values.is_empty() {
            return Ok(false);
        }
        let bits = self.bits();
        let each = work.prices.parse_byte.max(work.prices.number_words.saturating_mul(bits.div_ceil(64)));
        work.spend(each, values.len())?;
        if matches!(self, Self::Number(_)) {
            // Comparing a number with strings requires parsing each string.
            work.spend(work.prices.parse_byte, values.iter().map(Self::size).fold(0, usize::saturating_add))?;
        }
        // `each` covers a product with a number of ordinary size.
        for value in values.iter().filter(|value| matches!(self, Self::Number(_)) || matches!(value, Self::Number(_))) {
            let listed_bits = value.bits();
            if listed_bits > ORDINARY_BITS_MAX {
                work.number(bits.saturating_add(listed_bits))?;
            }
        }
        let parsed = if let Self::Text(text) = self { parse_number(text).map(Self::Number) } else { None };
        let is_numeric = parsed.is_some() || matches!(self, Self::Number(_));
        Ok(values.iter().any(|value| match (self, value) {
            (Self::Text(_), Self::Number(_)) => parsed.as_ref().is_some_and(|number| value.loosely_equals(number)),
            (_, Self::Bool(_)) if is_numeric && as_number(value).is_none() => false,
            _ => value.loosely_equals(self),
        }))
    }

    /// Compares two values with the type coercions that `equals`, `absent` and `enum` use.
    pub(crate) fn loosely_equals(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Number(left), Self::Number(right)) => left == right,
            (Self::Number(number), Self::Bool(flag)) | (Self::Bool(flag), Self::Number(number)) => {
                *number == Rational::from(i64::from(*flag))
            }
            // XML and text payloads represent every value as a string.
            (number @ Self::Number(_), Self::Text(text)) | (Self::Text(text), number @ Self::Number(_)) => {
                parse_number(text) == number.number()
            }
            (Self::Bool(is_true), Self::Text(text)) | (Self::Text(text), Self::Bool(is_true)) => {
                parse_bool(text) == Some(*is_true)
            }
            _ => self == other,
        }
    }
}

/// Parses a boolean: `true`, `on`, `yes` or `1`, or their opposites, in any case.
pub(crate) fn parse_bool(text: &str) -> Option<bool> {
    if text.len() > NUMBER_BYTES_MAX {
        return None;
    }
    let is = |words: [&str; 4]| words.iter().any(|word| word.eq_ignore_ascii_case(text.trim()));
    if is(["true", "on", "yes", "1"]) { Some(true) } else { is(["false", "off", "no", "0"]).then_some(false) }
}

/// Parses a numeric string. In addition to JSON syntax, a leading plus sign and a missing integer part are accepted.
fn parse_number(text: &str) -> Option<Rational> {
    decimal(text).map(|number| number.to_rational())
}

/// Parses a numeric string like [`parse_number`], but returns a decimal.
fn decimal(text: &str) -> Option<Decimal> {
    if text.len() > NUMBER_BYTES_MAX {
        return None;
    }
    let text = text.trim();
    let number = Decimal::parse(text).or_else(|error| {
        let (sign, digits) = match text.strip_prefix('-') {
            Some(digits) => ("-", digits),
            None => ("", text.strip_prefix('+').unwrap_or(text)),
        };
        let digits = digits.trim_start();
        let zero = if digits.starts_with('.') { "0" } else { "" };
        if digits.starts_with(['+', '-']) { Err(error) } else { Decimal::parse(&format!("{sign}{zero}{digits}")) }
    });
    number.ok()
}

/// Normalizes a leading number that uses `point` as its decimal separator. Other dots, commas, apostrophes and spaces
/// are removed as thousands separators.
pub(crate) fn with_point(text: &str, point: char) -> String {
    let text = text.trim();
    let number = leading_number(text);
    let rest = text.get(number.len()..).unwrap_or_default();
    let digits = number.chars().filter(|c| *c == point || c.is_ascii_digit() || "+-".contains(*c));
    let digits: String = digits.map(|c| if c == point { '.' } else { c }).collect();
    format!("{digits}{rest}")
}

fn leading_number(text: &str) -> &str {
    let is_part = |c: char| c.is_ascii_digit() || "+-.,'’\u{a0}\u{202f} ".contains(c);
    text.split(|c| !is_part(c)).next().unwrap_or_default().trim_end()
}

/// Returns whether the separators that [`with_point`] removes can be thousands separators, unlike the dot in `21.5`.
pub(crate) fn groups_thousands(text: &str, point: char) -> bool {
    let number = leading_number(text.trim()).trim_start_matches(['+', '-', ' ']);
    let (whole, fraction) = number.split_once(point).unwrap_or((number, ""));
    let groups: Vec<_> = whole.split(|c: char| !c.is_ascii_digit()).collect();
    let is_grouped = match groups.as_slice() {
        [first, .., last] => (1..=3).contains(&first.len()) && *first != "0" && last.len() == 3,
        _ => true,
    };
    // A text without digits may be a sentinel, such as `--.-`.
    (is_grouped && !fraction.contains(['.', ','])) || !number.contains(|c: char| c.is_ascii_digit())
}

/// Returns the error for a selector that selects an array or object.
fn not_a_scalar(found: String) -> Error {
    Error::InvalidValue { needed: "a scalar value", found }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meter::WorkCounter;
    use num_bigint::BigInt;
    use pervade_rules::Rules;

    #[test]
    fn parses_coordinates_and_rejects_other_strings() {
        let degrees = |text: &str| RawValue::Text(text.to_owned()).degrees();
        for (text, expected) in [
            ("52.52 N", "52.52"),
            ("+52.52 N", "52.52"),
            ("W 13.4", "-13.4"),
            ("S 33 30", "-33.5"),
            ("52°30'60.0\"N", "3151/60"),
            ("-33 30.0", "-33.5"),
        ] {
            assert_eq!(degrees(text), Rational::parse(expected).ok(), "{text}");
        }
        // No GPS fix, coordinate pairs, and invalid minutes or seconds.
        for text in
            ["N", "", "52.52", "52.52 13.4", "52.52 -13.4", "52 -13", "52 60.1 N", "52 30 61 N", "1 2 3 4", "1e1 N"]
        {
            assert_eq!(degrees(text), None, "{text}");
        }
    }

    fn power_of_two(exponent: u64) -> RawValue {
        RawValue::Number(Rational::from(BigInt::from(1) << exponent))
    }

    #[test]
    fn enforces_length_limits_of_coordinates_and_booleans() {
        let degrees = |bytes: usize| RawValue::Text(format!("52{}N", " ".repeat(bytes - 3))).degrees();
        assert_eq!([COORDINATE_BYTES_MAX, COORDINATE_BYTES_MAX + 1].map(degrees), [Some(Rational::from(52)), None]);
        let flag = |bytes: usize| parse_bool(&format!("on{}", " ".repeat(bytes - 2)));
        assert_eq!([NUMBER_BYTES_MAX, NUMBER_BYTES_MAX + 1].map(flag), [Some(true), None]);
    }

    #[test]
    fn a_unit_starts_with_neither_a_digit_nor_a_separator() {
        assert_eq!(RawValue::Text("21 °C".into()).quantity(), Some((Rational::from(21), "°C")));
        for text in ["21 500", "21,5", "21:05", "21/5", "21-5"] {
            assert_eq!(RawValue::Text(text.into()).quantity(), None, "{text}");
        }
    }

    #[test]
    fn suggests_a_decimal_comma_only_for_a_number_within_the_length_limit() {
        let suggests = |text: String| RawValue::Text(text).expected_number().contains("decimal comma");
        let padded = |bytes: usize| format!("1,5{}", " ".repeat(bytes - 3));
        let texts = [padded(NUMBER_BYTES_MAX), padded(NUMBER_BYTES_MAX + 1), "t=1,5".to_owned()];
        assert_eq!(texts.map(suggests), [true, false, false]);
    }

    #[test]
    fn describes_a_large_number_by_its_size() {
        assert!(power_of_two(511).describe().starts_with("6703903964"));
        assert_eq!(power_of_two(512).describe(), "a number of 513 bits");
    }

    #[test]
    fn a_comparison_costs_the_words_of_the_number_but_at_least_one_parsed_byte() {
        let prices = &Rules::LATEST.work;
        let values = [1, 2, 3].map(power_of_two);
        for (exponent, each) in [(0, prices.parse_byte), (639, 10 * prices.number_words)] {
            let mut meter = WorkCounter::default();
            assert_eq!(power_of_two(exponent).is_one_of(&values, &mut Work::new(&mut meter)), Ok(false));
            assert_eq!(meter.work, 3 * each, "{exponent}");
        }
    }

    #[test]
    fn booleans_equal_zero_and_one() {
        for (number, expected) in [(0i64, [true, false]), (1, [false, true]), (2, [false, false])] {
            let value = RawValue::Number(Rational::from(number));
            assert_eq!([false, true].map(|flag| value.loosely_equals(&RawValue::Bool(flag))), expected, "{number}");
        }
    }

    #[test]
    fn separators_must_group_thousands_unless_there_are_no_digits() {
        for (text, expected) in [("1.500", true), ("0.500", false), ("21.5", false), ("--.-", true)] {
            assert_eq!(groups_thousands(text, ','), expected, "{text}");
        }
    }
}
