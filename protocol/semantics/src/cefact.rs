//! Translates UN/CEFACT Recommendation 20 unit codes that have an exact UCUM equivalent.
use std::{collections::BTreeMap, sync::LazyLock};

/// The translation table. Each line of the data file holds a code and its UCUM unit.
static CODES: LazyLock<BTreeMap<&'static str, &'static str>> =
    LazyLock::new(|| include_str!("../data/cefact.txt").lines().filter_map(|line| line.split_once(' ')).collect());

/// Returns the UCUM unit for a code, or `None` if the code is unknown or has no exact equivalent.
pub fn to_ucum(code: &str) -> Option<&'static str> {
    CODES.get(code).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ucum::Unit;

    #[test]
    fn all_codes_map_to_valid_ucum() {
        let invalid: Vec<_> = CODES.iter().filter(|(_, ucum)| Unit::parse(ucum).is_err()).collect();
        assert!(invalid.is_empty(), "{invalid:?}");
        assert_eq!(CODES.len(), include_str!("../data/cefact.txt").lines().count());
    }

    #[test]
    fn codes_match_the_recommendation() {
        for (code, ucum) in [
            ("CEL", Some("Cel")),
            ("KWH", Some("kW.h")),
            ("MWH", Some("MW.h")),
            ("KVA", Some("kV.A")),
            ("4L", Some("MBy")),
            ("C37", Some("kbit")),
            ("C81", Some("rad")),
            // A dose and a logarithmic unit have no exact equivalent.
            ("E27", None),
            ("Q30", None),
        ] {
            assert_eq!(to_ucum(code), ucum, "{code}");
        }
    }
}
