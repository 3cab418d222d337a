//! Parses and formats parameter values with units, such as `5s`, `60M`, `20%` and `0.01ether`.
use pervade_node::config::parse_duration;
use std::time::Duration;

/// The on-chain unit of a parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    Gas,
    Milliseconds,
    Seconds,
    Percent,
    Wei,
}

/// The on-chain names and units of the parameters that governance can change.
pub(super) const PARAMETERS: [(&str, Unit); 8] = [
    ("gasLimit", Unit::Gas),
    ("transactionGasLimit", Unit::Gas),
    ("blockPeriodMs", Unit::Milliseconds),
    ("emptyBlockPeriodMs", Unit::Milliseconds),
    ("systemGasSharePercent", Unit::Percent),
    ("fetchFee", Unit::Wei),
    ("parkedSeconds", Unit::Seconds),
    ("quotaGas", Unit::Gas),
];

/// The time units as length in milliseconds and display name, longest first.
const TIMES: [(u64, &str); 5] =
    [(86_400_000, "days"), (3_600_000, "hours"), (60_000, "minutes"), (1_000, "s"), (1, "ms")];
/// The currency denominations and their decimals.
const DENOMINATIONS: [(&str, usize); 3] = [("ether", 18), ("gwei", 9), ("wei", 0)];
/// The maximum number of decimals in a formatted amount.
const AMOUNT_DECIMALS_MAX: usize = 6;

impl Unit {
    /// Returns the unit of a parameter.
    pub(super) fn for_parameter(parameter: &str) -> Option<Self> {
        PARAMETERS.iter().find(|(name, _)| *name == parameter).map(|(_, unit)| *unit)
    }

    /// Parses a value with its unit.
    ///
    /// # Errors
    /// Returns a message that describes the expected format.
    pub(super) fn read(self, text: &str) -> Result<u64, String> {
        let text = text.trim();
        let end = text.find(|c: char| !c.is_ascii_digit() && !matches!(c, '.' | '_' | ',')).unwrap_or(text.len());
        let (number, unit) = text.split_at(end);
        // A comma may be a decimal comma. Only gas is shown with commas, and only plain gas has no decimals.
        let is_grouped_gas = self == Self::Gas && matches!(unit.trim(), "" | "gas");
        if number.contains(',') && !is_grouped_gas {
            return Err(format!("`{text}` is ambiguous; omit the comma, and write decimals with a point"));
        }
        let number = number.replace(['_', ','], "");
        let unit = unit.trim();
        let value = match self {
            Self::Gas => match unit {
                "" | "gas" => decimal(&number, 0),
                "M" => decimal(&number, 6),
                "G" => decimal(&number, 9),
                _ => None,
            },
            Self::Percent => Some(unit).filter(|unit| matches!(*unit, "" | "%")).and_then(|_| decimal(&number, 0)),
            Self::Wei if unit.is_empty() => Some(0).filter(|_| decimal(&number, 0) == Some(0)),
            Self::Wei => DENOMINATIONS
                .iter()
                .find(|(name, _)| *name == unit)
                .and_then(|(_, decimals)| decimal(&number, *decimals)),
            Self::Milliseconds => time_ms(&number, unit),
            Self::Seconds => time_ms(&number, unit).filter(|ms| ms % 1_000 == 0).map(|ms| ms / 1_000),
        };
        let expected = match self {
            Self::Gas => "an amount of gas such as 60000000 or 60M",
            Self::Percent => "a percentage such as 20%",
            Self::Wei => "an amount with a unit, such as 0.01ether, 5gwei or 100wei",
            Self::Milliseconds => "a duration with a unit, such as 500ms, 2s or 5m",
            Self::Seconds => "a duration in whole seconds with a unit, such as 30s, 12h or 7d",
        };
        value.ok_or_else(|| format!("`{text}` is not {expected}"))
    }

    /// Formats a value for display.
    pub(super) fn write(self, value: u64) -> String {
        match self {
            Self::Gas => format!("{} gas", grouped(value)),
            Self::Percent => format!("{value} %"),
            Self::Milliseconds => time(value),
            Self::Seconds => value.checked_mul(1_000).map_or_else(|| format!("{} s", grouped(value)), time),
            Self::Wei => format_wei(value.into()),
        }
    }
}

/// Formats an amount in the largest denomination that shows it exactly with few decimals.
pub(crate) fn format_wei(wei: u128) -> String {
    for (name, decimals) in DENOMINATIONS {
        let one = 10u128.pow(u32::try_from(decimals).unwrap_or_default());
        let integer = wei / one;
        let rest = wei % one;
        let fraction = format!("{rest:0>decimals$}");
        let fraction = if decimals == 0 { "" } else { fraction.trim_end_matches('0') };
        if fraction.len() <= AMOUNT_DECIMALS_MAX && (wei == 0 || wei >= one / 1_000) {
            let point = if fraction.is_empty() { "" } else { "." };
            return format!("{integer}{point}{fraction} {name}");
        }
    }
    format!("{wei} wei")
}

/// Formats a rounded duration such as `6 days`, `12 minutes` or `40 s`, in the largest unit that fits at least twice.
pub(crate) fn format_duration(seconds: u64) -> String {
    let units = [(86_400, "days"), (3_600, "hours"), (60, "minutes")];
    let unit = units.iter().find(|(length_s, _)| seconds >= 2 * length_s);
    unit.map_or_else(
        || format!("{seconds} s"),
        |(length_s, name)| format!("{} {name}", (seconds + length_s / 2) / length_s),
    )
}

fn time_ms(number: &str, unit: &str) -> Option<u64> {
    if unit.is_empty() {
        return Some(0).filter(|_| decimal(number, 0) == Some(0));
    }
    let duration = parse_duration(&format!("{number}{unit}"))?;
    u64::try_from(duration.as_millis()).ok().filter(|ms| Duration::from_millis(*ms) == duration)
}

fn time(ms: u64) -> String {
    let unit = TIMES.iter().find(|(length_ms, _)| ms > 0 && ms.is_multiple_of(*length_ms));
    unit.map_or_else(
        || "0 s".to_owned(),
        |(length_ms, name)| match (ms / length_ms, *name) {
            (1, "days" | "hours" | "minutes") => format!("1 {}", name.trim_end_matches('s')),
            (count, name) => format!("{count} {name}"),
        },
    )
}

/// Parses a number with at most `decimals` decimal places and scales it by `10^decimals`, without floating point.
fn decimal(number: &str, decimals: usize) -> Option<u64> {
    let (integer, fraction) = number.split_once('.').unwrap_or((number, ""));
    if integer.is_empty() || fraction.len() > decimals || fraction.contains('.') {
        return None;
    }
    format!("{integer}{fraction:0<decimals$}").parse().ok()
}

/// Formats a number with thousands separators.
fn grouped(value: u64) -> String {
    let digits = value.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_and_formats_values_with_units() {
        for (unit, text, value, shown) in [
            (Unit::Gas, "60M", 60_000_000, "60,000,000 gas"),
            (Unit::Gas, "30_000_000", 30_000_000, "30,000,000 gas"),
            (Unit::Gas, "1.5G", 1_500_000_000, "1,500,000,000 gas"),
            (Unit::Milliseconds, "500ms", 500, "500 ms"),
            (Unit::Milliseconds, "2.5s", 2_500, "2500 ms"),
            (Unit::Milliseconds, "0", 0, "0 s"),
            (Unit::Milliseconds, "5m", 300_000, "5 minutes"),
            (Unit::Seconds, "7d", 604_800, "7 days"),
            (Unit::Seconds, "24h", 86_400, "1 day"),
            (Unit::Percent, "20%", 20, "20 %"),
            (Unit::Wei, "0.01ether", 10_000_000_000_000_000, "0.01 ether"),
            (Unit::Wei, "5 gwei", 5_000_000_000, "5 gwei"),
            (Unit::Wei, "0", 0, "0 ether"),
            (Unit::Wei, "7wei", 7, "7 wei"),
        ] {
            assert_eq!(unit.read(text), Ok(value), "{text}");
            assert_eq!(unit.write(value), shown, "{text}");
        }
    }

    #[test]
    fn rejects_ambiguous_value_with_format_hint() {
        for (unit, text, expected) in [
            (Unit::Milliseconds, "5", "500ms, 2s or 5m"),
            (Unit::Milliseconds, "0.5ms", "500ms, 2s or 5m"),
            (Unit::Seconds, "1500ms", "whole seconds"),
            (Unit::Wei, "1", "0.01ether"),
            (Unit::Wei, "0.1wei", "0.01ether"),
            (Unit::Gas, "", "60M"),
            (Unit::Gas, "1.5", "60M"),
            (Unit::Gas, "99999999999999999999", "60M"),
            (Unit::Percent, "20 ether", "20%"),
        ] {
            let error = unit.read(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn rejects_a_comma_that_may_be_a_decimal_comma() {
        for (unit, text) in [(Unit::Wei, "0,001ether"), (Unit::Milliseconds, "0,5s"), (Unit::Gas, "60,5M")] {
            assert!(unit.read(text).unwrap_err().contains("omit the comma"), "{text}");
        }
        assert_eq!(Unit::Gas.read("60,000,000 gas"), Ok(60_000_000));
    }

    #[test]
    fn duration_uses_largest_unit_that_fits_twice() {
        let days_7 = 604_800;
        let days_6_and_a_half = 561_600;
        for (seconds, expected) in [
            (0, "0 s"),
            (119, "119 s"),
            (120, "2 minutes"),
            (7_200, "2 hours"),
            (days_6_and_a_half - 1, "6 days"),
            (days_6_and_a_half, "7 days"),
            (days_7 - 1, "7 days"),
        ] {
            assert_eq!(format_duration(seconds), expected);
        }
    }

    #[test]
    fn every_documented_parameter_has_a_unit() {
        let book = include_str!("../../../../docs/understand/governance.md");
        let parameters = book.split("## Parameters").nth(1).and_then(|rest| rest.split("\n## ").next()).unwrap();
        let names: Vec<_> = parameters.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next()).collect();
        assert_eq!(names, PARAMETERS.map(|(name, _)| name));
    }
}
