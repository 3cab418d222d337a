//! Finds the places where a mapping of protocol version 1 can record a wrong value without notice.
use super::{
    Format, Mapping,
    content::Content,
    operand::Operand,
    rule::{Rule, RuleValue},
    setting::Setting,
    time::{Time, TimeFormat},
    unit::RuleUnit,
};
use crate::{
    binary::{Field, LayoutItem},
    json::DocumentValue,
    protobuf::Schema,
};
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
    /// A number in Protocol Buffers has the wire type that the schema declares.
    WireType,
    /// A submessage or a `oneof` occurs only once.
    Occurrence,
    /// A Sparkplug metric is readable, and has one value and one unit.
    Metric,
    /// An exponent after a fraction of a second is part of the time.
    Fraction,
    /// An aggregate is needed only at the first of its records.
    Aggregate,
    /// A requirement is met if there is nothing to apply it to.
    Required,
    /// The records of coordinates and their property are in degrees.
    Degrees,
    /// A number to encode has no bits in the gaps of a mask.
    Mask,
    /// A time that is computed from `now` is as reliable as a timestamp.
    Clock,
}

impl fmt::Display for Guess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Checksum => "checksums are not verified",
            Self::Unit => "a unit that is not found is assumed",
            Self::LocalTime => "the repeated hour at the end of daylight saving time is dated too early",
            Self::Separator => "an unexpected decimal separator is dropped",
            Self::Variable => "an unreadable variable is replaced by its default",
            Self::WireType => "a number of the wrong wire type is misread",
            Self::Occurrence => "a submessage or oneof that occurs twice is misread",
            Self::Metric => "flaws and changes of unit in Sparkplug metrics go unnoticed",
            Self::Fraction => "an exponent in a fraction of a second shifts the time",
            Self::Aggregate => "an aggregate is missing at all of its records but the first",
            Self::Required => "required is ignored if nothing matches",
            Self::Degrees => "a position can be stored in a unit other than degrees",
            Self::Mask => "bits outside a mask are encoded",
            Self::Clock => "a time that is computed from a reset clock is not marked",
        })
    }
}

/// Returns the guesses of a mapping that was compiled from `document`, including those of nested mappings.
pub(super) fn find(document: &DocumentValue, mapping: &Mapping) -> Vec<Guess> {
    let (format, schema, content) = (mapping.format, mapping.schema.as_ref(), mapping.content.as_deref());
    let mut settings = mapping.rules.iter().map(|rule| &rule.setting).chain(content.map(|content| &content.setting));
    let checks = [
        (Guess::Checksum, format == Format::MBus),
        (Guess::WireType, schema.is_some_and(Schema::has_numbers)),
        (Guess::Occurrence, schema.is_some_and(Schema::has_submessage_or_oneof)),
        (Guess::Metric, format == Format::Sparkplug),
        (Guess::Clock, settings.clone().any(reads_now)),
        (Guess::Fraction, format == Format::Epcis || settings.any(reads_fraction)),
        (Guess::Aggregate, format.has_records() && has_inner_aggregate("", document)),
        (Guess::Required, mapping.rules.iter().any(|rule| rule.required && rule.each.is_some())),
        (Guess::Required, content.is_some_and(|content| content.required && may_not_match(content, mapping))),
        (Guess::Degrees, mapping.rules.iter().any(|rule| assumes_degrees(rule, mapping))),
        (Guess::Mask, content.is_none() && plain_fields(mapping).into_iter().flatten().any(has_mask_with_gaps)),
    ];
    let mut found: BTreeSet<_> = checks.into_iter().filter_map(|(guess, applies)| applies.then_some(guess)).collect();
    if let Some(content) = content {
        // A nested payload is never encoded.
        found.extend(content.mapping.guesses().iter().copied().filter(|guess| *guess != Guess::Mask));
    }
    collect("", document, &mut found);
    Vec::from_iter(found)
}

fn reads_now(setting: &Setting) -> bool {
    matches!(setting.time.as_deref(), Some(Time::FromPayload { parts, .. }) if parts.iter().any(Operand::reads_now))
}

fn reads_fraction(setting: &Setting) -> bool {
    match setting.time.as_deref() {
        Some(Time::FromPayload { format: TimeFormat::Text(_), .. }) => true,
        Some(Time::FromPayload { format: TimeFormat::Written(pattern, _), .. }) => pattern.ends_in_seconds(),
        _ => false,
    }
}

/// Returns whether the member `name` has an aggregate that is not the whole value of a rule, outside nested mappings.
fn has_inner_aggregate(name: &str, value: &DocumentValue) -> bool {
    match value {
        DocumentValue::Array(list) => list.iter().any(|element| has_inner_aggregate(name, element)),
        DocumentValue::Object(members) if name != "mapping" => {
            (name != "observations" && members.contains_key("aggregate"))
                || members.iter().any(|(name, member)| has_inner_aggregate(name, member))
        }
        _ => false,
    }
}

/// Returns whether a payload can lack the element, record, line or field that `content` applies to.
fn may_not_match(content: &Content, mapping: &Mapping) -> bool {
    match mapping.format {
        Format::Binary => plain_fields(mapping).is_none(),
        Format::Text => true,
        format => format.has_records() || content.each.is_some(),
    }
}

fn assumes_degrees(rule: &Rule, mapping: &Mapping) -> bool {
    let property = mapping.model.properties().get(rule.property);
    let has_other_unit = property.is_some_and(|property| !matches!(property.unit.as_str(), "" | "deg"));
    let ignores_unit = mapping.format.has_records() && !matches!(rule.unit, RuleUnit::Fixed { .. });
    matches!(rule.value, RuleValue::Position { .. }) && (has_other_unit || ignores_unit)
}

/// Returns all binary fields if the layout has no other items. Only such a layout can be encoded.
fn plain_fields(mapping: &Mapping) -> Option<Vec<&Field>> {
    let items = mapping.layout.as_ref()?.items.iter();
    let fields = items.map(|item| if let LayoutItem::Field(field) = item { Some(field) } else { None });
    fields.chain(mapping.inline.iter().map(Some)).collect()
}

fn has_mask_with_gaps(field: &Field) -> bool {
    field.mask.as_ref().is_some_and(|mask| mask.magnitude().count_ones() != mask.bits())
}

/// Adds the guesses that the member `name` of a mapping document leads to, at any depth.
fn collect(name: &str, value: &DocumentValue, found: &mut BTreeSet<Guess>) {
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
