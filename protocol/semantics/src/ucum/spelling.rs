//! Translates common unit spellings such as `°C`, `kWh/m³` and `gal/min` to UCUM.
use crate::limits::UNIT_BYTES_MAX;

/// Returns the UCUM unit for a common spelling, or `None` if the translation changes nothing. Some spellings are also
/// valid UCUM with a different meaning: in UCUM, `C` is the coulomb.
pub(crate) fn from_common_spelling(text: &str) -> Option<String> {
    if text.len() > UNIT_BYTES_MAX {
        return None;
    }
    let plain = plain(text);
    let unit = match word(&plain) {
        Some(unit) => unit,
        None => product(&plain),
    };
    (unit != text).then_some(unit)
}

/// Replaces Unicode symbols with their ASCII equivalents and removes whitespace.
fn plain(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for c in text.chars().filter(|c| !c.is_whitespace()) {
        match c {
            '¹' => plain.push('1'),
            '²' | '₂' => plain.push('2'),
            '³' => plain.push('3'),
            '⁻' | '−' => plain.push('-'),
            'µ' | 'μ' => plain.push('u'),
            'Ω' | '\u{2126}' => plain.push_str("Ohm"),
            '·' | '⋅' | '*' => plain.push('.'),
            '℃' => plain.push_str("°C"),
            '℉' => plain.push_str("°F"),
            '^' => {}
            other => plain.push(other),
        }
    }
    plain
}

/// Translates a compound unit component by component.
fn product(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for part in text.split_inclusive(['/', '.', '(', ')']) {
        let unit = part.trim_end_matches(['/', '.', '(', ')']);
        let name = unit.trim_end_matches(|c: char| c.is_ascii_digit() || matches!(c, '-' | '+'));
        match word(name) {
            // Parenthesize a compound replacement, so that operators apply to all of it.
            Some(known) if known.contains(['/', '.']) => out.push_str(&format!("({known})")),
            Some(known) => out.push_str(&known),
            None => out.push_str(name),
        }
        out.push_str(part.get(name.len()..).unwrap_or_default());
    }
    out
}

/// Translates a single unit. Names of three or more characters are matched case-insensitively.
fn word(text: &str) -> Option<String> {
    let is = |known: &str| known == text || (known.len() >= 3 && known.eq_ignore_ascii_case(text));
    if let Some((_, unit)) = WORDS.iter().find(|(word, _)| is(word)) {
        return Some((*unit).to_owned());
    }
    METRIC.iter().find_map(|(word, unit)| {
        let prefix = text.strip_suffix(word).filter(|prefix| PREFIXES.contains(prefix))?;
        Some(format!("{prefix}{unit}"))
    })
}

/// The spellings that accept a prefix, longest first.
const METRIC: [(&str, &str); 9] = [
    ("varh", "V.A.h"),
    ("VArh", "V.A.h"),
    ("var", "V.A"),
    ("VAr", "V.A"),
    ("VAh", "V.A.h"),
    ("Wh", "W.h"),
    ("Ah", "A.h"),
    ("VA", "V.A"),
    ("B", "By"),
];
const PREFIXES: [&str; 12] = ["", "n", "u", "m", "k", "M", "G", "T", "Ki", "Mi", "Gi", "Ti"];

const WORDS: [(&str, &str); 89] = [
    ("C", "Cel"),
    ("°C", "Cel"),
    ("cel", "Cel"),
    ("degC", "Cel"),
    ("celsius", "Cel"),
    ("F", "[degF]"),
    ("°F", "[degF]"),
    ("degF", "[degF]"),
    ("fahrenheit", "[degF]"),
    ("°K", "K"),
    ("kelvin", "K"),
    ("°", "deg"),
    ("degrees", "deg"),
    ("%RH", "%"),
    ("%rH", "%"),
    ("percent", "%"),
    ("pct", "%"),
    ("ppm", "[ppm]"),
    ("ppb", "[ppb]"),
    // UCUM treats a weighting filter as an annotation, so it is dropped.
    ("dBA", "dB"),
    ("dB(A)", "dB"),
    ("hpa", "hPa"),
    ("kpa", "kPa"),
    ("bar", "bar"),
    ("psi", "[psi]"),
    ("mmHg", "mm[Hg]"),
    ("inHg", "[in_i'Hg]"),
    ("mmH2O", "mm[H2O]"),
    ("cmH2O", "cm[H2O]"),
    ("inH2O", "[in_i'H2O]"),
    ("rpm", "/min"),
    ("bpm", "/min"),
    ("mph", "[mi_i]/h"),
    ("kmh", "km/h"),
    ("kph", "km/h"),
    ("kn", "[kn_i]"),
    ("kt", "[kn_i]"),
    ("knots", "[kn_i]"),
    ("lpm", "L/min"),
    ("gpm", "[gal_us]/min"),
    ("cfm", "[cft_i]/min"),
    ("ohm", "Ohm"),
    ("lux", "lx"),
    ("gal", "[gal_us]"),
    ("CCF", "100.[cft_i]"),
    ("MCF", "1000.[cft_i]"),
    ("liter", "L"),
    ("litre", "L"),
    ("liters", "L"),
    ("litres", "L"),
    ("mi", "[mi_i]"),
    ("nmi", "[nmi_i]"),
    ("yd", "[yd_i]"),
    ("ft", "[ft_i]"),
    ("in", "[in_i]"),
    ("inch", "[in_i]"),
    ("ac", "[acr_us]"),
    ("ha", "har"),
    ("lb", "[lb_av]"),
    ("lbs", "[lb_av]"),
    ("oz", "[oz_av]"),
    ("st", "[stone_av]"),
    ("BTU", "[Btu_IT]"),
    ("sec", "s"),
    ("secs", "s"),
    ("seconds", "s"),
    ("mins", "min"),
    ("minutes", "min"),
    ("hr", "h"),
    ("hours", "h"),
    ("days", "d"),
    ("w", "wk"),
    ("weeks", "wk"),
    ("volt", "V"),
    ("volts", "V"),
    ("amp", "A"),
    ("amps", "A"),
    ("ampere", "A"),
    ("watt", "W"),
    ("watts", "W"),
    ("KW", "kW"),
    ("kWh", "kW.h"),
    ("hertz", "Hz"),
    ("pascal", "Pa"),
    ("meter", "m"),
    ("metre", "m"),
    ("meters", "m"),
    ("metres", "m"),
    ("fl.oz.", "[foz_us]"),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        number::{Decimal, Rounding},
        ucum::{Unit, convert},
    };

    #[test]
    fn all_spellings_map_to_valid_ucum() {
        let invalid: Vec<_> = WORDS.iter().filter(|(_, unit)| Unit::parse(unit).is_err()).collect();
        assert!(invalid.is_empty(), "{invalid:?}");
        assert_eq!(
            (from_common_spelling("°C").as_deref(), from_common_spelling("Cel"), from_common_spelling("m")),
            (Some("Cel"), None, None)
        );
        assert_eq!(
            from_common_spelling(&"²".repeat(UNIT_BYTES_MAX / 2)).map(|unit| unit.len()),
            Some(UNIT_BYTES_MAX / 2)
        );
        assert_eq!(from_common_spelling(&"²".repeat(UNIT_BYTES_MAX / 2 + 1)), None);
    }

    #[test]
    fn translates_symbols_products_and_prefixes() {
        for (text, to, expected) in [
            ("° F", "Cel", "-17.222"),
            ("kWh/m³", "J/m3", "3600000"),
            ("m³/min", "m3/h", "60"),
            ("gal/min", "L/min", "3.785"),
            ("ft/min", "m/s", "0.005"),
            ("ft³", "[cft_i]", "1"),
            ("m·hr⁻¹", "m/h", "1"),
            ("W/(m²⋅K)", "W/(m2.K)", "1"),
            ("W·m⁻²", "W/m2", "1"),
            ("µSv/h", "uSv/h", "1"),
            ("MΩ", "Ohm", "1000000"),
            ("KiB/s", "By/s", "1024"),
            ("mWh", "J", "3.6"),
            ("mVA", "V.A", "0.001"),
            ("€/Wh", "", ""),
            ("1/Wh", "/(W.h)", "1"),
            ("CCF", "[cft_i]", "100"),
            ("inH₂O", "Pa", "249.089"),
            ("cel", "K", "274.15"),
            ("HPA", "Pa", "100"),
            ("Percent", "%", "1"),
            ("KWH", "W.h", "1000"),
            ("kvarh", "V.A.h", "1000"),
        ] {
            let unit = from_common_spelling(text).unwrap_or_else(|| panic!("{text}"));
            let found = convert(&Decimal::from(1), &unit, to, -3, Rounding::HalfEven);
            let found = found.and_then(|number| Decimal::new(number, -3)?.to_rational().to_decimal());
            assert_eq!(found.map_or(String::new(), |number| number.to_string()), expected, "{text}: {unit}");
        }
    }
}
