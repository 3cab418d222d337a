//! Encodes binary payloads. Only layouts that consist of fields with constant offsets and sizes are supported.
use super::super::Mapping;
use crate::{
    binary::{BitOrder, Endian, Field, FieldKind, FieldSize, Layout, LayoutItem, is_inline, put},
    error::Error,
    expression::Expression,
    json::quoted,
    meter::Work,
    number::{Rational, Rounding},
    raw_value::RawValue,
};
use num_bigint::{BigInt, Sign};
use std::collections::BTreeMap;

pub(super) fn write(
    mapping: &Mapping,
    values: &BTreeMap<String, RawValue>,
    work: &mut Work<'_>,
) -> Result<Vec<u8>, Error> {
    let layout = mapping.layout.as_ref().ok_or(Error::NoValue)?;
    let start = usize::from(layout.port).saturating_mul(8);
    let bytes_max = work.limits.payload_bytes_max;
    let mut writer = PacketWriter { layout, bytes_max, start, at: start, payload: vec![0; usize::from(layout.port)] };
    if let (true, Some(RawValue::Number(port))) = (layout.port, values.get("port")) {
        put(&mut writer.payload, 0, 8, layout.order, Endian::Big, &port.to_scaled(0, Rounding::Exact)?);
    }
    for (position, item) in layout.items.iter().enumerate() {
        work.step()?;
        let LayoutItem::Field(field) = item else {
            return Err(Error::mapping(
                format!("/layout/{position}"),
                "only layouts that consist of plain fields can be encoded",
            ));
        };
        writer.field(field, values, &format!("/layout/{position}"), work)?;
    }
    for field in &mapping.inline {
        work.step()?;
        writer.field(field, values, "/observations", work)?;
    }
    Ok(writer.payload)
}

struct PacketWriter<'a> {
    layout: &'a Layout,
    bytes_max: usize,
    start: usize,
    at: usize,
    payload: Vec<u8>,
}

impl PacketWriter<'_> {
    fn field(
        &mut self,
        field: &Field,
        values: &BTreeMap<String, RawValue>,
        at: &str,
        work: &mut Work<'_>,
    ) -> Result<(), Error> {
        if let Some(offset) = &field.offset {
            let offset = constant(offset, work)?
                .ok_or_else(|| Error::mapping(at, "encoding requires a constant, non-negative offset"))?;
            self.at = offset.saturating_mul(8).saturating_add(field.bit).saturating_add(self.start);
        }

        let size = match &field.size {
            FieldSize::Bits(bits) => *bits,
            FieldSize::Bytes(bytes) => constant(bytes, work)?
                .ok_or_else(|| Error::mapping(at, "encoding requires a constant field size"))?
                .saturating_mul(8),
            FieldSize::Rest => return Err(Error::mapping(at, "encoding requires a constant field size")),
        };

        // Check before allocating, because a mapping may specify any offset and size.
        if self.at.saturating_add(size).div_ceil(8) > self.bytes_max {
            return Err(Error::limit("bytes of a payload", self.bytes_max));
        }
        // Fields may overlap, so the size of the payload does not pay for them.
        work.spend(work.prices.scan_byte, size / 8)?;

        let raw = match field.name.as_ref().and_then(|name| values.get(name)) {
            Some(raw_value) => encode(field, raw_value, size, at, work)?,
            None => BigInt::ZERO,
        };
        let order: BitOrder = self.layout.order;
        let byte_string = matches!(field.kind, FieldKind::Text | FieldKind::Hex | FieldKind::Bytes);
        let endian = if byte_string { Endian::Big } else { field.endian };
        put(&mut self.payload, self.at, size, order, endian, &raw);
        self.at = self.at.saturating_add(size);
        Ok(())
    }
}

/// Returns the bits of a field as an unsigned integer.
fn encode(field: &Field, raw_value: &RawValue, size: usize, at: &str, work: &mut Work<'_>) -> Result<BigInt, Error> {
    if matches!(field.kind, FieldKind::Text | FieldKind::Hex | FieldKind::Bytes) {
        let mut bytes = match (field.kind, raw_value) {
            (FieldKind::Hex, RawValue::Text(text)) => {
                alloy_primitives::hex::decode(text).map_err(|_| Error::NoValue)?
            }
            (_, RawValue::Text(text)) => text.clone().into_bytes(),
            (_, RawValue::Bytes(bytes)) => bytes.clone(),
            _ => return Err(Error::NoValue),
        };
        if bytes.len() > size / 8 {
            return Err(Error::limit("bytes of a field", size / 8));
        }
        bytes.resize(size / 8, 0);
        return Ok(BigInt::from_bytes_be(Sign::Plus, &bytes));
    }

    // Undo the field's transformations, in the reverse order of reading.
    work.large_number(raw_value.bits())?;
    let mut number = raw_value.number_or_flag().ok_or(Error::NoValue)?;
    if let Some(add) = &field.add {
        number = work.calculate(Rational::subtract, &number, add)?;
    }
    if let Some(scale) = &field.scale {
        number = work.calculate(Rational::divide, &number, scale)?;
    }
    let integer = number.to_scaled(0, Rounding::Exact)?;

    let mut width = u64::try_from(size).unwrap_or(u64::MAX).saturating_sub(field.shift);
    if let Some(mask) = &field.mask {
        width = width.min(mask.bits());
    }
    let negative = integer.sign() == Sign::Minus;
    let half = BigInt::from(1) << width.saturating_sub(1);
    let magnitude = if negative { -&integer } else { integer.clone() };
    let (fits, raw) = match field.kind {
        FieldKind::Signed => (
            magnitude < half || (negative && magnitude == half),
            if negative { (&half << 1u32) - &magnitude } else { magnitude },
        ),
        FieldKind::SignMagnitude => (magnitude < half, if negative { &half + &magnitude } else { magnitude }),
        FieldKind::Decimal { signed } => {
            let raw = BigInt::parse_bytes(magnitude.to_string().as_bytes(), 16).unwrap_or_default();
            // The minus sign occupies the top digit, or the top bit in a signed field.
            let (mark, bits) = if signed { (1u32, 1) } else { (0xf, 4) };
            let digit_bits = if negative || signed { width.saturating_sub(bits) } else { width };
            let minus = BigInt::from(if negative { mark } else { 0 }) << width.saturating_sub(bits);
            (raw.bits() <= digit_bits, raw + minus)
        }
        FieldKind::Unsigned | FieldKind::Bool => (!negative && magnitude.bits() <= width, magnitude),
        FieldKind::Float => return Err(Error::mapping(at, "cannot encode a float field")),
        FieldKind::Text | FieldKind::Hex | FieldKind::Bytes => (false, magnitude),
    };
    if !fits {
        return Err(Error::limit("bits of a field", size));
    }

    if let Some(mask) = &field.mask
        && (&raw & mask) != raw
    {
        let field = match &field.name {
            Some(name) if !is_inline(name) => quoted(name),
            _ => format!(
                "at offset {}",
                field.offset.as_ref().map_or(Ok(None), |offset| constant(offset, work))?.unwrap_or(0)
            ),
        };
        let bits = u64::try_from(size).unwrap_or(u64::MAX);
        return Err(Error::OutsideMask { field, raw: format!("{raw:#x}"), mask: format!("{mask:#x}"), bits });
    }

    Ok(raw << field.shift)
}

/// Evaluates a constant expression.
fn constant(expression: &Expression, work: &mut Work<'_>) -> Result<Option<usize>, Error> {
    let names: Vec<Option<Rational>> = vec![None; expression.names().len()];
    match expression.evaluate(&names, work) {
        Err(error) if !error.affects_one_value() => Err(error),
        value => Ok(value.ok().flatten().and_then(|value| value.to_scaled(0, Rounding::Exact).ok()?.try_into().ok())),
    }
}
