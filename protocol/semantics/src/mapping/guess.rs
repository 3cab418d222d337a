//! Finds the places where a mapping of protocol version 1 can record a wrong value without notice.
use crate::json::DocumentValue;
use std::{collections::BTreeSet, fmt};

/// An assumption that only mappings of protocol version 1 make.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Guess {
    /// A frame is intact.
    Checksum,
    /// A unit that is not found is the property's, and a default unit is better than the record's.
    Unit,
    /// A repeated local time is its first occurrence.
    LocalTime,
    /// Any separator other than `point` groups thousands.
    Separator,
    /// A variable that is not a number is missing.
    Variable,
}

impl fmt::Display for Guess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Checksum => "checksums are not verified",
            Self::Unit => "a unit that is not found is assumed",
            Self::LocalTime => "the repeated hour at the end of daylight saving time is dated too early",
            Self::Separator => "an unexpected decimal separator is dropped",
            Self::Variable => "an unreadable variable is replaced by its default",
        })
    }
}

/// Adds the guesses that the member `name` of a mapping document leads to, at any depth.
pub(super) fn collect(name: &str, value: &DocumentValue, found: &mut BTreeSet<Guess>) {
    match value {
        _ if name == "description" => {}
        DocumentValue::Array(list) => list.iter().for_each(|element| collect(name, element, found)),
        DocumentValue::Object(members) => {
            found.extend((name == "unit").then_some(Guess::Unit));
            members.iter().for_each(|(name, member)| collect(name, member, found));
        }
        DocumentValue::Text(text) => found.extend(match name {
            "zone" if text.contains(',') => Some(Guess::LocalTime),
            "point" => Some(Guess::Separator),
            "compute" if text.contains("default") => Some(Guess::Variable),
            "format" if text == "MBus" => Some(Guess::Checksum),
            // A layout that looks for the flag of an HDLC frame.
            "when" | "switch" if text.to_ascii_lowercase().contains("0x7e") => Some(Guess::Checksum),
            // A pattern for a line of IEC 62056-21 or NMEA 0183.
            _ if text.contains("({") || (text.starts_with('$') && text.contains(",{")) => Some(Guess::Checksum),
            _ => None,
        }),
        _ => {}
    }
}
