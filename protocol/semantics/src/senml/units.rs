//! Translates between SenML unit symbols and UCUM.

/// Returns the UCUM unit for a registered SenML unit (RFC 8428, section 12.1; RFC 8798) or a common unregistered one.
/// Returns `None` for reactive power and energy, and for levels with a reference such as `dBm`.
pub fn to_ucum(unit: &str) -> Option<&'static str> {
    UNITS.iter().chain(UNREGISTERED).find(|(name, _)| *name == unit).map(|(_, ucum)| *ucum)
}

/// Returns the first registered SenML symbol for a UCUM unit, for encoding.
pub(crate) fn from_ucum(ucum: &str) -> Option<&'static str> {
    UNITS.iter().find(|(_, known)| *known == ucum).map(|(name, _)| *name)
}

/// Returns whether `unit` is a secondary unit (RFC 8798, section 3, and later registrations), which requires a higher
/// pack version.
pub(crate) fn is_secondary(unit: &str) -> bool {
    SECONDARY.contains(&unit)
}

#[rustfmt::skip]
const SECONDARY: [&str; 39] = [
    "ms", "min", "h", "MHz", "kW", "kVA", "kvar", "Ah", "Wh", "kWh", "varh", "kvarh", "kVAh", "Wh/km", "KiB", "GB", "Mbit/s",
    "MB/s", "mV", "mA", "dBm", "ug/m3", "mm/h", "m/h", "ppm", "/100", "/1000", "hPa", "mm", "cm", "km", "km/h",
    "B/s", "ppb", "ppt", "VAh", "mg/l", "ug/l", "g/l",
];

/// Unregistered units, which are accepted when decoding but never emitted.
#[rustfmt::skip]
const UNREGISTERED: &[(&str, &str)] = &[
    ("%/1", "%"), ("A/m", "A/m"), ("C/m2", "C/m2"), ("F/m", "F/m"), ("H/m", "H/m"), ("N/C", "N/C"),
    ("Nm", "N.m"), ("Ohmm", "Ohm.m"), ("Sv/s", "Sv/s"), ("V/m", "V/m"), ("kPa", "kPa"), ("mS/m", "mS/m"),
    ("tbit/s", "Tbit/s"), ("m3/h", "m3/h"), ("us", "us"), ("W/sr", "W/sr"), ("kg/s", "kg/s"), ("dam", "dam"),
];

/// The registered units and their UCUM equivalents.
const UNITS: &[(&str, &str)] = &[
    // The generic percent comes first, so that it is preferred for encoding.
    ("/100", "%"),
    ("%EL", "%"),
    ("%RH", "%"),
    ("/", "1"),
    // SenML's `%` is a ratio, not a percentage: 0.5 means one half (RFC 8428, section 12.1, note 2).
    ("%", "1"),
    ("/1000", "[ppth]"),
    ("1/min", "/min"),
    ("1/s", "/s"),
    ("A", "A"),
    ("Ah", "A.h"),
    ("B", "By"),
    ("B/s", "By/s"),
    ("MB/s", "MBy/s"),
    ("Bq", "Bq"),
    ("C", "C"),
    ("Cel", "Cel"),
    ("F", "F"),
    ("GB", "GBy"),
    ("Gy", "Gy"),
    ("H", "H"),
    ("Hz", "Hz"),
    ("J", "J"),
    ("J/m", "J/m"),
    ("K", "K"),
    ("KiB", "KiBy"),
    ("MHz", "MHz"),
    ("Mbit/s", "Mbit/s"),
    ("N", "N"),
    ("Ohm", "Ohm"),
    ("Pa", "Pa"),
    ("S", "S"),
    ("S/m", "S/m"),
    ("Sv", "Sv"),
    ("T", "T"),
    ("V", "V"),
    ("W", "W"),
    ("W/m2", "W/m2"),
    ("Wb", "Wb"),
    ("Wh", "W.h"),
    ("beat/min", "/min"),
    ("beats", "1"),
    ("bit", "bit"),
    ("bit/s", "bit/s"),
    ("cd", "cd"),
    ("cd/m2", "cd/m2"),
    ("cm", "cm"),
    ("count", "1"),
    ("deg", "deg"),
    ("g", "g"),
    ("h", "h"),
    ("hPa", "hPa"),
    ("kW", "kW"),
    ("kWh", "kW.h"),
    ("kVA", "kV.A"),
    ("kat", "kat"),
    ("kg", "kg"),
    ("kg/m3", "kg/m3"),
    ("km", "km"),
    ("km/h", "km/h"),
    ("m/h", "m/h"),
    ("l", "l"),
    ("l/s", "l/s"),
    ("lat", "deg"),
    ("lm", "lm"),
    ("lon", "deg"),
    ("lx", "lx"),
    ("m", "m"),
    ("m/s", "m/s"),
    ("m/s2", "m/s2"),
    ("m2", "m2"),
    ("m3", "m3"),
    ("m3/s", "m3/s"),
    ("mA", "mA"),
    ("mV", "mV"),
    ("min", "min"),
    ("mm", "mm"),
    ("mm/h", "mm/h"),
    ("mol", "mol"),
    ("ms", "ms"),
    ("ppm", "[ppm]"),
    ("ppb", "[ppb]"),
    ("ppt", "[pptr]"),
    ("g/l", "g/l"),
    ("mg/l", "mg/l"),
    ("ug/l", "ug/l"),
    ("NTU", "[NTU]"),
    ("pH", "[pH]"),
    ("dB", "dB"),
    ("rad", "rad"),
    ("s", "s"),
    // The remaining battery life in seconds.
    ("EL", "s"),
    ("sr", "sr"),
    ("ug/m3", "ug/m3"),
    ("VA", "V.A"),
    ("VAh", "V.A.h"),
    ("VAs", "V.A.s"),
    ("kVAh", "kV.A.h"),
    ("Wh/km", "W.h/km"),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ucum::Unit;

    #[test]
    fn all_units_map_to_valid_ucum() {
        for (name, ucum) in UNITS.iter().chain(UNREGISTERED) {
            assert!(Unit::parse(ucum).is_ok(), "{name}: {ucum}");
        }
        assert_eq!((to_ucum("%RH"), to_ucum("lat"), to_ucum("dBm")), (Some("%"), Some("deg"), None));
    }

    #[test]
    fn encodes_only_registered_units() {
        for unit in ["kPa", "m3/h", "us"] {
            assert_eq!((to_ucum(unit), from_ucum(unit)), (Some(unit), None));
        }
        for ucum in ["By/s", "[ppb]", "[pptr]", "V.A.h", "mg/l", "ug/l", "g/l"] {
            assert!(from_ucum(ucum).is_some_and(is_secondary), "{ucum}");
        }
        assert_eq!(from_ucum("[NTU]").map(is_secondary), Some(false));
    }

    #[test]
    fn distinguishes_ratios_percentages_and_battery_units() {
        assert_eq!([to_ucum("%"), to_ucum("/"), to_ucum("/100")], [Some("1"), Some("1"), Some("%")]);
        assert_eq!([to_ucum("%EL"), to_ucum("EL")], [Some("%"), Some("s")]);
        let written = ["%", "1", "s", "deg", "/min"].map(from_ucum);
        assert_eq!(written, [Some("/100"), Some("/"), Some("s"), Some("deg"), Some("1/min")]);
    }
}
