//! Finds the end of a number in a text.

/// The characters that can separate thousands.
const GROUP_SEPARATORS: [char; 7] = [',', '.', '\'', '’', ' ', '\u{a0}', '\u{202f}'];

/// Returns the length of the sign, the digits and the fraction after a dot at the start of `text`, if it has digits.
pub(crate) fn number_end(text: &str) -> Option<usize> {
    let unsigned = without_sign(text);
    let whole = count_digits(unsigned);
    let fraction = unsigned.get(whole..)?.strip_prefix('.').map(count_digits).unwrap_or(0);
    let length = match (whole, fraction) {
        (0, 0) => return None,
        (whole, 0) => whole,
        (whole, fraction) => whole.saturating_add(fraction).saturating_add(1),
    };
    text.len().checked_sub(unsigned.len())?.checked_add(length)
}

/// Returns the length of the longest start of `text` that is one number in some locale, such as `8,9`, `1.234,5`,
/// `1'000`, `1.5e3` or `0x1f`. `text` must start with a number.
///
/// The mapping's `point` decides later what the separators mean, and rejects a number that does not agree with it.
pub(super) fn written_number_end(text: &str) -> usize {
    let unsigned = without_sign(text);
    let hexadecimal = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X"));
    let rest = match hexadecimal.filter(|digits| digits.starts_with(|first: char| first.is_ascii_hexdigit())) {
        Some(digits) => digits.trim_start_matches(|digit: char| digit.is_ascii_hexdigit()),
        None => after_exponent(after_mantissa(unsigned)),
    };
    text.len().saturating_sub(rest.len())
}

/// Skips the digits, their groups and the fraction.
fn after_mantissa(text: &str) -> &str {
    let mut rest = after_digits(text);
    let may_be_grouped = (1..=3).contains(&count_digits(text)) && !text.starts_with('0');

    // Groups have three digits. In India, all but the last have two.
    let mut separator = None;
    if may_be_grouped && let Some(first) = rest.chars().next().filter(|first| GROUP_SEPARATORS.contains(first)) {
        let mut next = rest;
        while let Some(group) = next.strip_prefix(first).filter(|group| (2..=3).contains(&count_digits(group))) {
            next = after_digits(group);
            if count_digits(group) == 3 {
                rest = next;
                separator = Some(first);
            }
        }
    }

    let fraction = rest.strip_prefix(|point: char| matches!(point, ',' | '.') && Some(point) != separator);
    fraction.filter(|digits| count_digits(digits) > 0).map_or(rest, after_digits)
}

fn after_exponent(text: &str) -> &str {
    let Some(exponent) = text.strip_prefix(['e', 'E']) else { return text };
    let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    if count_digits(digits) > 0 { after_digits(digits) } else { text }
}

fn without_sign(text: &str) -> &str {
    text.strip_prefix(['+', '-']).map_or(text, |rest| rest.trim_start_matches(' '))
}

fn count_digits(text: &str) -> usize {
    text.bytes().take_while(u8::is_ascii_digit).count()
}

fn after_digits(text: &str) -> &str {
    text.trim_start_matches(|digit: char| digit.is_ascii_digit())
}
