//! What is inside a message: servers and queues put a device's bytes, as text, into messages of their own.
//!
//! ```text
//!  {"devEui": ..., "time": ..., "fPort": 85, "data": "AXVk..."}      rules of the mapping: the message
//!                                              └─ base64 ─► bytes ─► rules of the mapping inside: what the device said
//! ```
//!
//! The mapping inside is whole: the same document reads the device alone. What the message says about itself (time, subject,
//! port) holds for what is inside, unless that says so itself.
use super::{
    Format, Mapping, compile,
    document::Members,
    rule::{each, fields},
    selector::{Context, Selector},
    setting::{SETTING, Setting},
};
use crate::{
    base64,
    error::Error,
    json::Value,
    jsonpath::Path,
    limits::{CONTENT_DEPTH_MAX, PAYLOAD_BYTES_MAX},
    meter::{Work, prices},
    model::Model,
    reading::Reading,
};
use alloy_primitives::hex;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Content {
    pub(crate) value: Selector,
    pub(crate) encoding: Encoding,
    pub(crate) each: Option<Path>,
    /// The LoRaWAN port, which a layout may want in front.
    port: Option<Selector>,
    pub(crate) setting: Setting,
    pub(crate) required: bool,
    pub(crate) mapping: Mapping,
    /// Binary fields that make it apply.
    pub(crate) fields: Vec<String>,
}

/// How bytes, or a document, are written where only text or numbers can be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// As it is: text, bytes, or a part of the tree.
    None,
    Base64,
    Hex,
    /// Numbers of 16 bits, as Modbus has them.
    Registers,
    /// Numbers of 8 bits.
    Bytes,
}

const CONTENT: [&str; 7] = ["value", "encoding", "each", "port", "required", "mapping", "description"];

impl Content {
    /// Compiles the member `content` of a document.
    pub(crate) fn compile(
        document: Members<'_>,
        model: &Model,
        context: &mut Context<'_>,
        depth: usize,
    ) -> Result<Option<Self>, Error> {
        let Some(value) = document.get("content") else { return Ok(None) };
        if depth >= CONTENT_DEPTH_MAX {
            return Err(
                document.wrong("content", format!("messages are inside each other at most {CONTENT_DEPTH_MAX} times"))
            );
        }
        let at = document.at("content");
        let members = Members::new(value, &at, &[&CONTENT[..], &SETTING[..]].concat())?;
        let encoding = match members.text("encoding")? {
            None => Encoding::None,
            Some("base64") => Encoding::Base64,
            Some("hex") => Encoding::Hex,
            Some("registers") => Encoding::Registers,
            Some("bytes") => Encoding::Bytes,
            Some(_) => {
                return Err(members
                    .wrong("encoding", "must be base64, hex, registers or bytes; without it text is taken as it is"));
            }
        };
        let inside = members.get("mapping");
        let inside =
            inside.ok_or_else(|| members.wrong("mapping", "is missing: the mapping that reads what is inside"))?;
        let format = inside.get("format").and_then(Value::as_text).and_then(Format::of);
        let format = format.ok_or_else(|| members.wrong("mapping/format", "must say what is inside"))?;
        let mapping = compile::document(model, format, inside, &members.at("mapping"), depth.saturating_add(1))?;
        let each = each(members, context)?;
        context.in_each = each.is_some();
        let mut place =
            |name: &str| members.get(name).map(|value| context.selector(value, &members.at(name))).transpose();
        let value = place("value")?.ok_or_else(|| members.wrong("value", "is missing: where the content is"))?;
        let port = place("port")?;
        if port.is_none() && mapping.wants_port() {
            return Err(members.wrong("port", "is missing: the mapping inside reads the port first"));
        }
        let setting = Setting::compile(members, document, context)?;
        let fields = fields([&value].into_iter(), &setting);
        Ok(Some(Self { value, encoding, each, port, setting, required: members.flag("required")?, mapping, fields }))
    }

    /// The bytes that stand for the mapping inside.
    ///
    /// # Errors
    /// [`Error::InvalidValue`] for what is not in its encoding; [`Error::NoValue`] for a missing port.
    pub(crate) fn bytes(
        &self,
        value: Inside<'_>,
        port: Option<Reading>,
        work: &mut Work<'_>,
    ) -> Result<Vec<u8>, Error> {
        let size = match value {
            Inside::Reading(Reading::Text(text)) => text.len(),
            Inside::Reading(Reading::Bytes(bytes)) => bytes.len(),
            Inside::Tree(Value::Array(list)) => list.len(),
            _ => 0,
        };
        work.spend(if matches!(value, Inside::Tree(_)) { prices::STEP } else { prices::PARSE_BYTE }, size)?;
        let mut bytes = self.decoded(value)?;
        if self.mapping.wants_port() {
            let port = port.ok_or(Error::NoValue)?;
            let number = port.number().and_then(|number| u8::try_from(number.floor()).ok());
            bytes.insert(0, number.ok_or_else(|| Error::InvalidValue { needed: "a port", found: port.shown() })?);
        }
        if bytes.len() > PAYLOAD_BYTES_MAX {
            return Err(Error::limit("bytes of a payload", PAYLOAD_BYTES_MAX));
        }
        Ok(bytes)
    }

    /// Where the port is.
    pub(crate) fn port(&self) -> Option<&Selector> {
        self.port.as_ref().filter(|_| self.mapping.wants_port())
    }

    fn decoded(&self, value: Inside<'_>) -> Result<Vec<u8>, Error> {
        let (needed, decoded) = match (self.encoding, value) {
            (Encoding::None, Inside::Reading(Reading::Text(text))) => return Ok(text.clone().into_bytes()),
            (Encoding::None, Inside::Reading(Reading::Bytes(bytes))) => return Ok(bytes.clone()),
            (Encoding::Base64, value) => {
                // MIME breaks lines (RFC 2045).
                let digits = value.text().map(|text| text.split_ascii_whitespace().collect::<String>());
                ("base64", digits.and_then(|digits| base64::decode(&digits)))
            }
            (Encoding::Hex, value) => {
                let digits = value.text().map(|text| text.split([' ', ':', '-']).collect::<String>());
                ("hexadecimal digits", digits.and_then(|digits| hex::decode(digits).ok()))
            }
            (Encoding::Registers, value) => ("an array of numbers of 16 bits", value.words(2)),
            (Encoding::Bytes, value) => ("an array of numbers of 8 bits", value.words(1)),
            (Encoding::None, _) => ("text, bytes or a part of the tree", None),
        };
        decoded.ok_or_else(|| Error::InvalidValue { needed, found: value.shown() })
    }
}

/// What a message holds.
#[derive(Clone, Copy)]
pub(crate) enum Inside<'a> {
    Reading(&'a Reading),
    /// An array or an object.
    Tree(&'a Value),
}

impl<'a> Inside<'a> {
    fn text(self) -> Option<&'a str> {
        match self {
            Self::Reading(Reading::Text(text)) => Some(text),
            Self::Reading(Reading::Bytes(bytes)) => std::str::from_utf8(bytes).ok(),
            _ => None,
        }
    }

    /// Numbers of so many bytes, the high byte first. Registers may be written with a sign.
    fn words(self, width: usize) -> Option<Vec<u8>> {
        let Self::Tree(Value::Array(list)) = self else { return None };
        let mut bytes = Vec::with_capacity(list.len().saturating_mul(width));
        for value in list {
            let number = match value {
                Value::Text(text) => match text.strip_prefix("0x") {
                    Some(digits) => i32::from_str_radix(digits, 16).ok()?,
                    None => text.parse().ok()?,
                },
                value => value.as_number()?.to_i32()?,
            };
            let (low, high) = if width == 1 { (-0x80, 0xff) } else { (-0x8000, 0xffff) };
            if !(low..=high).contains(&number) {
                return None;
            }
            bytes.extend(number.to_be_bytes().into_iter().skip(4usize.saturating_sub(width)));
        }
        Some(bytes)
    }

    fn shown(self) -> String {
        match self {
            Self::Reading(reading) => reading.shown(),
            Self::Tree(Value::Array(list)) => format!("an array of {} elements", list.len()),
            Self::Tree(_) => "an object".to_owned(),
        }
    }
}
