//! Resolves the subject of an observation.
use super::{
    document::Members,
    operand::{Operand, OperandSource},
    selector::{CompileContext, Scope, Selector},
};
use crate::{
    error::Error,
    identifier::{self, Gs1Key},
    json::DocumentValue,
    meter::Work,
    model::to_i256,
    number::Rounding,
    raw_value::RawValue,
};
use alloy_primitives::{B256, U256, hex, keccak256};
use num_bigint::BigInt;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Subject {
    /// The caller's subject, or for EPCIS every identifier in the event's `what`.
    Default,
    /// The caller's subject.
    Given,
    /// An identifier from the payload.
    Named(Operand),
    /// A named part of the default subject, such as one of its sensors, or that subject itself if there is no name.
    Part(Operand),
    /// An EUI-64 or a MAC address.
    Eui(Operand),
    /// The EPC of an RFID tag.
    Epc(Operand),
    /// The output of a barcode scanner.
    Barcode(Operand),
    /// A GS1 primary key and its qualifiers, each with its application identifier.
    Gs1 { primary: (&'static str, Operand), qualifiers: Vec<(&'static str, Operand)> },
}

/// The GS1 keys that a document may use: member name, application identifier, and the same pair for each qualifier.
const KEYS: [(&str, &str, &[(&str, &str)]); 5] = [
    ("gtin", "01", &[("serial", "21"), ("lot", "10")]),
    ("sscc", "00", &[]),
    ("gln", "414", &[("extension", "254")]),
    ("grai", "8003", &[]),
    ("giai", "8004", &[]),
];

impl Subject {
    pub(crate) fn compile(value: &DocumentValue, at: &str, context: &mut CompileContext<'_>) -> Result<Self, Error> {
        if value.as_text() == Some("given") {
            return Ok(Self::Given);
        }
        let part = |members: Members<'_>, name: &str, context: &mut CompileContext<'_>| match members.get(name) {
            Some(value) => Operand::standalone(value, &members.at(name), context).map(Some),
            None => Ok(None),
        };
        for (name, build) in [
            ("eui", Self::Eui as fn(Operand) -> Self),
            ("epc", Self::Epc),
            ("barcode", Self::Barcode),
            ("part", Self::Part),
        ] {
            if value.get(name).is_some() {
                return Ok(part(Members::new(value, at, &[name])?, name, context)?.map_or(Self::Default, build));
            }
        }
        if let Some((name, identifier, others)) = KEYS.iter().find(|(name, ..)| value.get(name).is_some()) {
            let known: Vec<_> = [*name].into_iter().chain(others.iter().map(|(name, _)| *name)).collect();
            let members = Members::new(value, at, &known)?;
            let Some(primary) = part(members, name, context)? else { return Ok(Self::Default) };
            let mut qualifiers = Vec::new();
            for (name, identifier) in *others {
                qualifiers.extend(part(members, name, context)?.map(|operand| (*identifier, operand)));
            }
            return Ok(Self::Gs1 { primary: (identifier, primary), qualifiers });
        }
        Operand::standalone(value, at, context).map(Self::Named)
    }

    /// Returns whether the subject is an identifier in the payload. A part's name is unique only within its device.
    pub(crate) fn is_read(&self) -> bool {
        let is_selected = |operand: &Operand| !operand.selectors().is_empty();
        match self {
            Self::Default | Self::Given | Self::Part(_) => false,
            Self::Named(operand) | Self::Eui(operand) | Self::Epc(operand) | Self::Barcode(operand) => {
                is_selected(operand)
            }
            Self::Gs1 { primary, qualifiers } => {
                qualifiers.iter().chain([primary]).any(|(_, operand)| is_selected(operand))
            }
        }
    }

    /// Returns all subjects of an observation. `defaults` apply if the rule has no `subject`, and `given` is the
    /// caller's subject.
    ///
    /// # Errors
    /// Returns [`Error::InvalidValue`] if the identifier is missing or invalid.
    pub(crate) fn resolve(
        &self,
        scope: Scope<'_>,
        defaults: &[B256],
        given: B256,
        work: &mut Work<'_>,
    ) -> Result<Vec<B256>, Error> {
        let required = |operand: &Operand, work: &mut Work<'_>| {
            let raw_value = operand.evaluate(scope, work)?.ok_or_else(|| {
                let location = operand.selectors().first().map_or(String::new(), |selector| format!(" at {selector}"));
                Error::InvalidValue { needed: "a subject", found: format!("nothing{location}") }
            })?;
            if let RawValue::Text(text) = &raw_value {
                work.spend(work.prices.parse_byte, text.len())?;
            }
            Ok::<_, Error>(raw_value)
        };

        match self {
            Self::Default => Ok(defaults.to_vec()),
            Self::Given => Ok(vec![given]),
            Self::Named(operand) => {
                if let OperandSource::Select(Selector::Tree(path)) = &operand.source
                    && let Some(DocumentValue::Array(list)) = scope.tree(path, work)?
                {
                    let mut found = Vec::with_capacity(list.len().min(work.limits.observations_max));
                    for value in list {
                        work.step()?;
                        let Some(raw_value) = RawValue::from_value(value)? else { continue };
                        work.spend(
                            work.prices.parse_byte,
                            if let RawValue::Text(text) = &raw_value { text.len() } else { 0 },
                        )?;
                        found.push(to_subject(&raw_value, work)?);
                    }
                    return Ok(found);
                }
                Ok(vec![to_subject(&required(operand, work)?, work)?])
            }
            Self::Part(operand) => {
                let Some(name) = operand.evaluate(scope, work)? else { return Ok(defaults.to_vec()) };
                let name = name.text(work)?;
                work.spend(work.prices.parse_byte, name.len().saturating_add(32).saturating_mul(defaults.len()))?;
                Ok(defaults.iter().map(|whole| keccak256([whole.as_slice(), name.as_bytes()].concat())).collect())
            }
            Self::Eui(operand) => {
                let raw_value = required(operand, work)?;
                let name = identifier::parse_server_eui(&to_identifier(&raw_value, work)?);
                let name = name.ok_or_else(|| invalid("an EUI-64 or a MAC address", &raw_value))?;
                Ok(vec![keccak256(name)])
            }
            Self::Epc(operand) => {
                let raw_value = required(operand, work)?;
                let name = identifier::parse_reader_epc(&to_identifier(&raw_value, work)?);
                Ok(vec![keccak256(name.ok_or_else(|| invalid("an EPC (hexadecimal, base64 or a URN)", &raw_value))?)])
            }
            Self::Barcode(operand) => {
                let raw_value = required(operand, work)?;
                let link = identifier::barcode(&to_identifier(&raw_value, work)?);
                Ok(vec![keccak256(link.ok_or_else(|| invalid("a barcode with a GS1 key", &raw_value))?)])
            }
            Self::Gs1 { primary: (identifier, operand), qualifiers } => {
                let raw_value = required(operand, work)?;
                let mut key =
                    Gs1Key { primary: (identifier, to_identifier(&raw_value, work)?), qualifiers: Vec::new() };
                for (identifier, operand) in qualifiers {
                    if let Some(raw_value) = operand.evaluate(scope, work)? {
                        key.qualifiers.push((identifier, to_identifier(&raw_value, work)?));
                    }
                }
                let link =
                    identifier::link(&key).ok_or_else(|| invalid("a GS1 key with a valid check digit", &raw_value))?;
                Ok(vec![keccak256(link)])
            }
        }
    }
}

fn invalid(needed: &'static str, found: &RawValue) -> Error {
    Error::InvalidValue { needed, found: found.describe() }
}

/// Converts an identifier to a string. Bytes become hexadecimal digits.
fn to_identifier(raw_value: &RawValue, work: &mut Work<'_>) -> Result<String, Error> {
    match raw_value {
        RawValue::Bytes(bytes) => Ok(hex::encode(bytes)),
        other => other.text(work),
    }
}

/// Converts an identifier to a subject. Up to 32 bytes are left-padded, longer byte strings are hashed, strings are
/// hashed in canonical form, and numbers become a 256-bit word.
fn to_subject(raw_value: &RawValue, work: &mut Work<'_>) -> Result<B256, Error> {
    let word = |number: BigInt| to_i256(&number).map(|number| B256::from(number.into_raw()));
    match raw_value {
        RawValue::Text(text) => match text.strip_prefix("0x").filter(|digits| digits.len() == 64) {
            Some(digits) => digits.parse().map_err(|_| invalid("0x and 64 hexadecimal digits", raw_value)),
            None => Ok(identifier::subject(text)),
        },
        RawValue::Bytes(bytes) if bytes.len() <= 32 => Ok(B256::left_padding_from(bytes)),
        RawValue::Bytes(bytes) => work.spend(work.prices.scan_byte, bytes.len()).map(|()| keccak256(bytes)),
        RawValue::Bool(flag) => Ok(B256::from(U256::from(u8::from(*flag)))),
        RawValue::Number(number) => {
            work.large_number(number.bits())?;
            let integer = number.to_scaled(0, Rounding::Exact)?;
            // An identifier above the int256 range is treated as a uint256.
            let wrapped = if integer.bits() == 256 { integer - (BigInt::from(1) << 256u32) } else { integer };
            word(wrapped).ok_or_else(|| invalid("a subject of at most 256 bits", raw_value))
        }
    }
}
