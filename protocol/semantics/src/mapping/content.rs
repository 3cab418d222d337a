//! Nested payloads. Network servers and queues wrap a device's payload in an envelope, usually as an encoded string.
//!
//! ```text
//!  {"devEui": ..., "time": ..., "fPort": 85, "data": "AXVk..."}      the outer mapping decodes the envelope
//!                                              └─ base64 ─► bytes ─► the inner mapping decodes the device's payload
//! ```
//!
//! The inner mapping is a complete document that can also decode the device's payload on its own. It inherits the
//! envelope's time, subject and port unless it specifies its own.
use super::{
    Format, Mapping, compile,
    document::Members,
    rule::{each, fields},
    selector::{CompileContext, Selector},
    setting::{SETTING, Setting},
};
use crate::{
    base64, error::Error, json::DocumentValue, jsonpath::Path, meter::Work, model::SemanticModel, raw_value::RawValue,
};
use alloy_primitives::hex;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Content {
    pub(crate) value: Selector,
    pub(crate) encoding: Encoding,
    pub(crate) each: Option<Path>,
    /// The selector of the LoRaWAN port, which is prepended to the payload if the inner layout expects it.
    pub(super) port: Option<Selector>,
    pub(crate) setting: Setting,
    pub(crate) required: bool,
    pub(crate) mapping: Mapping,
    /// The binary fields that trigger decoding of the content.
    pub(crate) fields: Arc<[String]>,
}

/// The encoding of a nested payload within its envelope.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// No encoding. The payload is a string, a byte string or a subtree.
    None,
    Base64,
    Hex,
    /// An array of 16-bit Modbus registers.
    Registers,
    /// An array of 8-bit integers.
    Bytes,
}

const CONTENT: [&str; 7] = ["value", "encoding", "each", "port", "required", "mapping", "description"];

impl Content {
    /// Compiles the `content` member of a document, if it has one.
    pub(crate) fn compile(
        document: Members<'_>,
        model: &SemanticModel,
        context: &mut CompileContext<'_>,
        depth: usize,
    ) -> Result<Option<Self>, Error> {
        let Some(value) = document.get("content") else { return Ok(None) };
        let depth_max = context.protocol.mapping.content_depth_max;
        if depth >= depth_max {
            return Err(document.invalid("content", format!("content may be nested at most {depth_max} levels deep")));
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
                return Err(members.invalid(
                    "encoding",
                    "must be base64, hex, registers or bytes; omit it to use the value unchanged",
                ));
            }
        };

        // The inner mapping is a document of its own, and shares no context with this one.
        let inner = members.get("mapping");
        let inner = inner.ok_or_else(|| members.invalid("mapping", "is required: it decodes the nested payload"))?;
        let format = inner.get("format").and_then(DocumentValue::as_text).and_then(Format::from_name);
        let format =
            format.ok_or_else(|| members.invalid("mapping/format", "must name the format of the nested payload"))?;
        let mapping =
            compile::document(model, format, inner, &members.at("mapping"), depth.saturating_add(1), context.protocol)?;

        let each = each(members, context)?;
        context.in_each = each.is_some();
        let mut selector_at =
            |name: &str| members.get(name).map(|value| context.selector(value, &members.at(name))).transpose();
        let value = selector_at("value")?
            .ok_or_else(|| members.invalid("value", "is required: it selects the nested payload"))?;
        let port = selector_at("port")?;
        if port.is_none() && mapping.expects_port() {
            return Err(members.invalid("port", "is required because the inner mapping reads the port"));
        }

        let setting = Setting::compile(members, document, context)?;
        let fields = fields([&value].into_iter(), &setting, members, context);
        Ok(Some(Self { value, encoding, each, port, setting, required: members.flag("required")?, mapping, fields }))
    }

    /// Decodes the nested payload to bytes and prepends the port if the inner mapping expects it.
    ///
    /// # Errors
    /// Returns [`Error::InvalidValue`] if the value does not match its encoding, and [`Error::NoValue`] if the port is
    /// missing.
    pub(crate) fn bytes(
        &self,
        value: NestedPayload<'_>,
        port: Option<RawValue>,
        work: &mut Work<'_>,
    ) -> Result<Vec<u8>, Error> {
        let size = match value {
            NestedPayload::RawValue(RawValue::Text(text)) => text.len(),
            NestedPayload::RawValue(RawValue::Bytes(bytes)) => bytes.len(),
            NestedPayload::Tree(DocumentValue::Array(list)) => list.len(),
            _ => 0,
        };
        work.spend(
            if matches!(value, NestedPayload::Tree(_)) { work.prices.step } else { work.prices.parse_byte },
            size,
        )?;
        let mut bytes = self.decoded(value)?;
        if self.mapping.expects_port() {
            let port = port.ok_or(Error::NoValue)?;
            work.large_number(port.bits())?;
            let number = port.number().and_then(|number| u8::try_from(number.floor()).ok());
            bytes.insert(0, number.ok_or_else(|| Error::InvalidValue { needed: "a port", found: port.describe() })?);
        }
        if bytes.len() > work.limits.payload_bytes_max {
            return Err(Error::limit("bytes of a payload", work.limits.payload_bytes_max));
        }
        Ok(bytes)
    }

    /// Returns the selector of the port if the inner mapping expects one.
    pub(crate) fn port(&self) -> Option<&Selector> {
        self.port.as_ref().filter(|_| self.mapping.expects_port())
    }

    fn decoded(&self, value: NestedPayload<'_>) -> Result<Vec<u8>, Error> {
        let (needed, decoded) = match (self.encoding, value) {
            (Encoding::None, NestedPayload::RawValue(RawValue::Text(text))) => return Ok(text.clone().into_bytes()),
            (Encoding::None, NestedPayload::RawValue(RawValue::Bytes(bytes))) => return Ok(bytes.clone()),
            (Encoding::Base64, value) => {
                // MIME inserts line breaks (RFC 2045).
                let digits = value.text().map(|text| text.split_ascii_whitespace().collect::<String>());
                ("base64", digits.and_then(|digits| base64::decode(&digits)))
            }
            (Encoding::Hex, value) => {
                let digits = value.text().map(|text| text.split([' ', ':', '-']).collect::<String>());
                ("hexadecimal digits", digits.and_then(|digits| hex::decode(digits).ok()))
            }
            (Encoding::Registers, value) => ("an array of 16-bit integers", value.words(2)),
            (Encoding::Bytes, value) => ("an array of 8-bit integers", value.words(1)),
            (Encoding::None, _) => ("a string, bytes or a subtree", None),
        };
        decoded.ok_or_else(|| Error::InvalidValue { needed, found: value.describe() })
    }
}

/// A nested payload as it appears in its envelope.
#[derive(Clone, Copy)]
pub(crate) enum NestedPayload<'a> {
    RawValue(&'a RawValue),
    /// An array or an object.
    Tree(&'a DocumentValue),
}

impl<'a> NestedPayload<'a> {
    fn text(self) -> Option<&'a str> {
        match self {
            Self::RawValue(RawValue::Text(text)) => Some(text),
            Self::RawValue(RawValue::Bytes(bytes)) => std::str::from_utf8(bytes).ok(),
            _ => None,
        }
    }

    /// Converts an array of integers to big-endian words of `width` bytes. The integers may be signed.
    fn words(self, width: usize) -> Option<Vec<u8>> {
        let Self::Tree(DocumentValue::Array(list)) = self else { return None };
        let mut bytes = Vec::with_capacity(list.len().saturating_mul(width));
        for value in list {
            let number = match value {
                DocumentValue::Text(text) => match text.strip_prefix("0x") {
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

    fn describe(self) -> String {
        match self {
            Self::RawValue(raw_value) => raw_value.describe(),
            Self::Tree(DocumentValue::Array(list)) => format!("an array of {} elements", list.len()),
            Self::Tree(_) => "an object".to_owned(),
        }
    }
}
