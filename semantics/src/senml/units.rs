//! SenML's own unit names as UCUM units.

/// The UCUM unit of a unit in SenML's registries (RFC 8428, section 12.1; RFC 8798), or of one that devices write besides. `None` for
/// those that have none here: reactive power and energy, and levels with a reference, such as `dBm`.
pub fn ucum_of(unit: &str) -> Option<&'static str> {
    UNITS.iter().chain(UNREGISTERED).find(|(name, _)| *name == unit).map(|(_, ucum)| *ucum)
}

/// The registered name of a UCUM unit, for writing; the first in the table.
pub(crate) fn senml_of(ucum: &str) -> Option<&'static str> {
    UNITS.iter().find(|(_, known)| *known == ucum).map(|(name, _)| *name)
}

/// Whether a pack with this unit says that it has such units: the secondary ones (RFC 8798, section 3, and later entries).
pub(crate) fn is_secondary(unit: &str) -> bool {
    SECONDARY.contains(&unit)
}

#[rustfmt::skip]
const SECONDARY: [&str; 39] = [
    "ms", "min", "h", "MHz", "kW", "kVA", "kvar", "Ah", "Wh", "kWh", "varh", "kvarh", "kVAh", "Wh/km", "KiB", "GB", "Mbit/s",
    "MB/s", "mV", "mA", "dBm", "ug/m3", "mm/h", "m/h", "ppm", "/100", "/1000", "hPa", "mm", "cm", "km", "km/h",
    "B/s", "ppb", "ppt", "VAh", "mg/l", "ug/l", "g/l",
];

/// Read, and never written.
#[rustfmt::skip]
const UNREGISTERED: &[(&str, &str)] = &[
    ("%/1", "%"), ("A/m", "A/m"), ("C/m2", "C/m2"), ("F/m", "F/m"), ("H/m", "H/m"), ("N/C", "N/C"),
    ("Nm", "N.m"), ("Ohmm", "Ohm.m"), ("Sv/s", "Sv/s"), ("V/m", "V/m"), ("kPa", "kPa"), ("mS/m", "mS/m"),
    ("tbit/s", "Tbit/s"), ("m3/h", "m3/h"), ("us", "us"), ("W/sr", "W/sr"), ("kg/s", "kg/s"), ("dam", "dam"),
];

/// Registered units.
const UNITS: &[(&str, &str)] = &[
    // Percent whatever it is of; the others say what they are of.
    ("/100", "%"),
    ("%EL", "%"),
    ("%RH", "%"),
    ("/", "1"),
    // No percentage, whatever it looks like: 0.5 is a half (RFC 8428, section 12.1, note 2).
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
    // What is left of a battery.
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
    fn every_unit_named_is_one_of_ucum() {
        for (name, ucum) in UNITS.iter().chain(UNREGISTERED) {
            assert!(Unit::parse(ucum).is_ok(), "{name}: {ucum}");
        }
        assert_eq!((ucum_of("%RH"), ucum_of("lat"), ucum_of("dBm")), (Some("%"), Some("deg"), None));
    }

    #[test]
    fn only_registered_units_are_written() {
        for unit in ["kPa", "m3/h", "us"] {
            assert_eq!((ucum_of(unit), senml_of(unit)), (Some(unit), None));
        }
        for ucum in ["By/s", "[ppb]", "[pptr]", "V.A.h", "mg/l", "ug/l", "g/l"] {
            assert!(senml_of(ucum).is_some_and(is_secondary), "{ucum}");
        }
        assert_eq!(senml_of("[NTU]").map(is_secondary), Some(false));
    }

    #[test]
    fn a_ratio_is_no_percentage_and_a_battery_has_seconds() {
        assert_eq!([ucum_of("%"), ucum_of("/"), ucum_of("/100")], [Some("1"), Some("1"), Some("%")]);
        assert_eq!([ucum_of("%EL"), ucum_of("EL")], [Some("%"), Some("s")]);
        let written = ["%", "1", "s", "deg", "/min"].map(senml_of);
        assert_eq!(written, [Some("/100"), Some("/"), Some("s"), Some("deg"), Some("1/min")]);
    }
}
