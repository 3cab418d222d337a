//! Units of a payload's numbers.
use super::{
    document::Members,
    operand::Operand,
    selector::{Context, Scope},
};
use crate::{
    cefact,
    error::Error,
    json::{Value, quoted},
    mapping::Format,
    meter::{Work, prices},
    model::ValueKind,
    number::{Rational, Rounding},
    reading::Reading,
    senml::{self, Record},
    ucum::{Conversion, Unit, usual},
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RuleUnit {
    /// The property's.
    Same,
    /// Named by the mapping.
    Fixed { text: String, conversion: Conversion },
    /// Named by the payload; else by the record, in the codes `of_record`.
    Found { operand: Operand, codes: Codes, of_record: Option<Codes> },
    /// Named by a record, if it has one.
    Record(Codes),
}

/// Whose names of units a payload uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Codes {
    /// UCUM, and usual spellings that are none of it.
    Ucum,
    /// UN/CEFACT Recommendation 20.
    Cefact,
    /// The registry of SenML.
    Senml,
}

/// Greatest common divisors of larger numbers cost more than they save.
const REDUCED_BITS_MAX: u64 = 512;

impl RuleUnit {
    /// Reads `unit` of a rule for a property of this kind, measured in `to`.
    pub(crate) fn compile(
        members: Members<'_>,
        kind: ValueKind,
        to: &str,
        context: &mut Context<'_>,
    ) -> Result<Self, Error> {
        let of_record = (context.format.has_records() && kind == ValueKind::Number).then_some(match context.format {
            Format::Sparkplug | Format::MBus => Codes::Ucum,
            _ => Codes::Senml,
        });
        match members.get("unit") {
            Some(_) if !matches!(kind, ValueKind::Number | ValueKind::Position) => {
                Err(members.wrong("unit", "only numbers have units"))
            }
            None => Ok(of_record.map_or(Self::Same, Self::Record)),
            Some(Value::Text(text)) => {
                let wrong = |error: Error| match usual(text).filter(|unit| Unit::parse(unit).is_ok()) {
                    Some(unit) => members.wrong("unit", format!("{error}; is it {}?", quoted(&unit))),
                    None => members.wrong("unit", error.to_string()),
                };
                let from = Unit::parse(text).map_err(wrong)?;
                let to = Unit::parse(if to.is_empty() && kind == ValueKind::Position { "deg" } else { to });
                let conversion = Conversion::new(&from, &to.map_err(wrong)?).map_err(wrong)?;
                let small = conversion.bits() <= REDUCED_BITS_MAX;
                let conversion = if small { conversion.reduced() } else { conversion };
                Ok(Self::Fixed { text: text.clone(), conversion })
            }
            Some(value) => {
                let at = members.at("unit");
                let members =
                    Members::new(value, &at, &["path", "codes", "match", "absent", "default", "enum", "otherwise"])?;
                if !members.has("path") {
                    return Err(members.wrong("path", "is missing: where the payload names its unit"));
                }
                let codes = match members.text("codes")? {
                    None | Some("ucum") => Codes::Ucum,
                    Some("cefact") => Codes::Cefact,
                    Some("senml") => Codes::Senml,
                    Some(_) => return Err(members.wrong("codes", "must be ucum, cefact or senml")),
                };
                Ok(Self::Found { operand: Operand::of(members, "path", context)?, codes, of_record })
            }
        }
    }

    /// The number in the unit of the property.
    ///
    /// # Errors
    /// [`Error::InvalidValue`] for what is no number; those of units that the payload names.
    pub(crate) fn convert(
        &self,
        to: &str,
        reading: &Reading,
        scope: Scope<'_>,
        work: &mut Work<'_>,
    ) -> Result<Rational, Error> {
        let not_a_number = || Error::InvalidValue { needed: reading.needed_number(), found: reading.shown() };
        // A text may name its unit itself: `21.5 °C`.
        if let (Self::Same, Some((number, unit))) = (self, reading.quantity()) {
            return converted(&number, unit, to, work).map_err(|error| match error {
                Error::InvalidUnit { .. } => not_a_number(),
                error => error,
            });
        }
        let number = reading.counted(work)?.ok_or_else(not_a_number)?;
        let own = |codes: Codes| match scope {
            Scope::Senml { current: Record { unit: Some(unit), .. }, .. } => Some((unit.clone(), codes)),
            _ => None,
        };
        let unit = match self {
            Self::Same => None,
            Self::Fixed { conversion, .. } => {
                work.number(number.bits().saturating_add(conversion.bits()))?;
                return conversion.apply(&number);
            }
            Self::Record(codes) => own(*codes),
            Self::Found { operand, codes, of_record } => match operand.evaluate(scope, work)? {
                Some(Reading::Number(number)) if *codes == Codes::Cefact => Some((code_of(&number)?, *codes)),
                Some(reading) => Some((reading.text()?, *codes)),
                None => of_record.and_then(own),
            },
        };
        let Some((text, codes)) = unit else { return Ok(number) };
        let unknown = |vocabulary: &str| Error::InvalidUnit {
            unit: text.clone(),
            reason: format!("no unit of {vocabulary} that UCUM has exactly"),
        };
        let named = match codes {
            Codes::Ucum => text.as_str(),
            Codes::Cefact => cefact::ucum_of(&text).ok_or_else(|| unknown("UN/CEFACT Recommendation 20"))?,
            Codes::Senml => senml::ucum_of(&text).ok_or_else(|| unknown("SenML"))?,
        };
        converted(&number, named, to, work)
    }
}

/// A number in another unit, from one that a payload names.
fn converted(number: &Rational, from: &str, to: &str, work: &mut Work<'_>) -> Result<Rational, Error> {
    if from == to {
        return Ok(number.clone());
    }
    work.spend(prices::UNIT_BYTE, from.len().saturating_add(to.len()))?;
    let to = Unit::parse(to)?;
    let between = |from: &str| Unit::parse(from).and_then(|from| Conversion::new(&from, &to));
    let conversion = match (between(from), usual(from)) {
        (Err(error), Some(unit)) => {
            work.spend(prices::UNIT_BYTE, unit.len())?;
            between(&unit).map_err(|_| error)
        }
        (conversion, _) => conversion,
    }?;
    work.number(number.bits().saturating_add(conversion.bits()))?;
    conversion.apply(number)
}

/// OPC UA writes a code as the number that its letters are: 4408652 is CEL (part 8, section 5.6.4.3).
fn code_of(number: &Rational) -> Result<String, Error> {
    let letters = number.to_scaled(0, Rounding::Exact)?.to_bytes_be().1;
    String::from_utf8(letters).map_err(|_| Error::InvalidValue {
        needed: "a code of UN/CEFACT Recommendation 20",
        found: Reading::Number(number.clone()).shown(),
    })
}
