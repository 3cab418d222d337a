//! Compiles the binary layout of a mapping document.
use super::{BitOrder, Endian, Field, FieldKind, FieldSize, Layout, LayoutItem, Otherwise, SwitchCase, is_inline};
use crate::{
    error::Error,
    expression::{Expression, evaluate::signed},
    json::DocumentValue,
    limits::{ABSENT_VALUES_MAX, DEPTH_MAX, FIELD_BITS_MAX, FIELD_BYTES_MAX},
    mapping::Members,
    number::{Rational, Rounding},
    raw_value::RawValue,
};
use num_bigint::{BigInt, Sign};

/// The JSON members that a field may have.
const FIELD: [&str; 15] = [
    "name",
    "bits",
    "bytes",
    "type",
    "signed",
    "endian",
    "offset",
    "bit",
    "shift",
    "mask",
    "scale",
    "add",
    "absent",
    "optional",
    "description",
];

/// The byte order and bit order of fields that do not specify their own.
#[derive(Clone, Copy)]
struct FieldDefaults {
    endian: Endian,
    order: BitOrder,
}

/// Compiles the `layout`, `endian`, `bitOrder` and `port` members of a document.
pub(crate) fn compile_layout(document: Members<'_>) -> Result<Layout, Error> {
    let order = match document.text("bitOrder")? {
        None | Some("msb") => BitOrder::MsbFirst,
        Some("lsb") => BitOrder::LsbFirst,
        Some(_) => return Err(document.invalid("bitOrder", "must be \"msb\" or \"lsb\"")),
    };
    let default_endian = if order == BitOrder::LsbFirst { Endian::Little } else { Endian::Big };
    let endian = endian(document)?.unwrap_or(default_endian);
    let items = items(document, "layout", FieldDefaults { endian, order }, 0)?;
    let looks_ahead = reads_after_repetition(&items, &mut false);
    Ok(Layout { order, endian, port: document.flag("port")?, items, looks_ahead })
}

/// Returns whether `items` read a field after a repetition that has its own scope.
fn reads_after_repetition(items: &[LayoutItem], repeated: &mut bool) -> bool {
    items.iter().any(|item| match item {
        LayoutItem::Field(field) => *repeated && field.name.is_some(),
        LayoutItem::Compute { .. } => *repeated,
        LayoutItem::When { then, otherwise, .. } => {
            reads_after_repetition(then, repeated) || reads_after_repetition(otherwise, repeated)
        }
        LayoutItem::Switch { cases, otherwise, .. } => {
            cases.iter().any(|case| reads_after_repetition(&case.items, repeated))
                || matches!(otherwise, Otherwise::Items(items) if reads_after_repetition(items, repeated))
        }
        LayoutItem::Repeat { shared: false, .. } => {
            *repeated = true;
            false
        }
        LayoutItem::Repeat { items, .. } | LayoutItem::Window { items, .. } => reads_after_repetition(items, repeated),
    })
}

/// Compiles an inline field, which appears in a rule instead of the layout. The layout provides the defaults.
pub(crate) fn compile_field(value: &DocumentValue, at: &str, layout: &Layout) -> Result<Field, Error> {
    let members = Members::new(value, at, &FIELD)?;
    if !members.has("offset") {
        return Err(members.invalid("offset", "is required for a field outside the layout"));
    }
    field(members, FieldDefaults { endian: layout.endian, order: layout.order })
}

fn endian(members: Members<'_>) -> Result<Option<Endian>, Error> {
    match members.text("endian")? {
        None => Ok(None),
        Some("big" | "ABCD") => Ok(Some(Endian::Big)),
        Some("little" | "DCBA") => Ok(Some(Endian::Little)),
        Some("CDAB") => Ok(Some(Endian::LowWordFirst)),
        Some("BADC") => Ok(Some(Endian::SwappedBytes)),
        Some(_) => {
            Err(members.invalid("endian", "must be \"big\" or \"ABCD\", \"little\" or \"DCBA\", \"CDAB\" or \"BADC\""))
        }
    }
}

fn items(members: Members<'_>, name: &str, defaults: FieldDefaults, depth: usize) -> Result<Vec<LayoutItem>, Error> {
    let list = members.array(name)?.unwrap_or_default();
    compile_items(list, &members.at(name), defaults, depth)
}

fn compile_items(
    list: &[DocumentValue],
    at: &str,
    defaults: FieldDefaults,
    depth: usize,
) -> Result<Vec<LayoutItem>, Error> {
    if depth > DEPTH_MAX {
        return Err(Error::mapping(at, format!("layouts may be nested at most {DEPTH_MAX} levels deep")));
    }
    let depth = depth.saturating_add(1);
    let each =
        list.iter().enumerate().map(|(position, value)| item(value, &format!("{at}/{position}"), defaults, depth));
    each.collect()
}

fn item(value: &DocumentValue, at: &str, defaults: FieldDefaults, depth: usize) -> Result<LayoutItem, Error> {
    if value.get("compute").is_some() {
        let members = Members::new(value, at, &["name", "compute", "description"])?;
        let name = name(members)?.ok_or_else(|| members.invalid("name", "is required for a computed field"))?;
        return Ok(LayoutItem::Compute { name, expression: expression(members, "compute")? });
    }
    if value.get("when").is_some() {
        let members = Members::new(value, at, &["when", "then", "else", "description"])?;
        return Ok(LayoutItem::When {
            condition: expression(members, "when")?,
            then: items(members, "then", defaults, depth)?,
            otherwise: items(members, "else", defaults, depth)?,
        });
    }
    if value.get("switch").is_some() {
        return switch(Members::new(value, at, &["switch", "cases", "otherwise", "description"])?, defaults, depth);
    }
    if value.get("repeat").is_some() {
        let members = Members::new(value, at, &["repeat", "layout", "shared", "description"])?;
        let rest = matches!(members.get("repeat"), Some(DocumentValue::Text(text)) if text == "rest");
        return Ok(LayoutItem::Repeat {
            count: if rest { None } else { Some(expression(members, "repeat")?) },
            items: items(members, "layout", defaults, depth)?,
            shared: members.flag("shared")?,
        });
    }
    if value.get("window").is_some() {
        let members = Members::new(value, at, &["window", "layout", "description"])?;
        return Ok(LayoutItem::Window {
            bytes: expression(members, "window")?,
            items: items(members, "layout", defaults, depth)?,
        });
    }
    field(Members::new(value, at, &FIELD)?, defaults).map(LayoutItem::Field)
}

fn switch(members: Members<'_>, defaults: FieldDefaults, depth: usize) -> Result<LayoutItem, Error> {
    let on = match members.get("switch") {
        Some(DocumentValue::Array(list)) => {
            let each = list.iter().enumerate().map(|(position, value)| {
                parse_expression(value).map_err(|reason| members.invalid(&format!("switch/{position}"), reason))
            });
            each.collect::<Result<Vec<_>, _>>()?
        }
        _ => vec![expression(members, "switch")?],
    };
    let cases = members.get("cases").and_then(DocumentValue::as_object);
    let cases = cases.ok_or_else(|| members.invalid("cases", "must be an object"))?;
    let mut compiled = Vec::new();
    for (key, list) in cases {
        let name = format!("cases/{key}");
        let parts: Vec<_> = key.split([',', ' ']).filter(|part| !part.is_empty()).collect();
        let keys = parts.iter().map(|part| range(part)).collect::<Option<Vec<_>>>();
        let keys = keys.filter(|keys| keys.len() == on.len());
        let keys = keys
            .ok_or_else(|| members.invalid(&name, "a case needs one number or range (a..b) per switch expression"))?;
        let list = list.as_array().ok_or_else(|| members.invalid(&name, "must be an array of items"))?;
        compiled.push(SwitchCase { keys, items: compile_items(list, &members.at(&name), defaults, depth)? });
    }
    let otherwise = match members.get("otherwise") {
        None => Otherwise::Reject,
        Some(DocumentValue::Text(text)) if text == "error" => Otherwise::Reject,
        Some(DocumentValue::Text(text)) if text == "stop" => Otherwise::Stop,
        Some(DocumentValue::Array(list)) => {
            Otherwise::Items(compile_items(list, &members.at("otherwise"), defaults, depth)?)
        }
        Some(_) => return Err(members.invalid("otherwise", "must be \"error\", \"stop\" or an array of items")),
    };
    Ok(LayoutItem::Switch { on, cases: compiled, otherwise })
}

/// Parses a number (`7`, `0x1f`) or an inclusive range (`1..5`).
fn range(text: &str) -> Option<(BigInt, BigInt)> {
    match text.split_once("..") {
        Some((low, high)) => Some((integer(low)?, integer(high)?)),
        None => integer(text).map(|number| (number.clone(), number)),
    }
}

fn integer(text: &str) -> Option<BigInt> {
    let (digits, radix) = text.strip_prefix("0x").map_or((text, 10), |digits| (digits, 16));
    if digits.len() > 78 {
        return None;
    }
    BigInt::parse_bytes(digits.as_bytes(), radix)
}

fn expression(members: Members<'_>, name: &str) -> Result<Expression, Error> {
    let value = members.get(name).ok_or_else(|| members.invalid(name, "is missing"))?;
    parse_expression(value).map_err(|reason| members.invalid(name, reason))
}

/// Parses an expression from a JSON number or string.
fn parse_expression(value: &DocumentValue) -> Result<Expression, String> {
    match value {
        DocumentValue::Number(number) => Expression::parse(&number.to_string()),
        DocumentValue::Text(text) => Expression::parse(text),
        _ => Err("must be a number or an expression".to_owned()),
    }
}

fn field(members: Members<'_>, defaults: FieldDefaults) -> Result<Field, Error> {
    let width = usize::try_from(FIELD_BITS_MAX).unwrap_or(usize::MAX);
    let kind = kind(members)?;
    let byte_string = matches!(kind, FieldKind::Text | FieldKind::Hex | FieldKind::Bytes);
    let size = match (members.get("bits"), members.get("bytes")) {
        (None, Some(DocumentValue::Text(text))) if text == "rest" => FieldSize::Rest,
        (None, Some(DocumentValue::Number(_))) => {
            FieldSize::Bits(members.count("bytes", FIELD_BYTES_MAX)?.unwrap_or(0).saturating_mul(8))
        }
        (None, Some(_)) => FieldSize::Bytes(expression(members, "bytes")?),
        (Some(_), None) => FieldSize::Bits(members.count("bits", FIELD_BYTES_MAX.saturating_mul(8))?.unwrap_or(0)),
        _ => return Err(members.invalid("bits", "exactly one of bits and bytes is required")),
    };

    // A field without a name or offset is only skipped, so its width is not limited to that of a number.
    let named = members.has("name") || members.has("offset");
    match size {
        FieldSize::Bits(bits) if byte_string && bits % 8 != 0 => {
            return Err(members.invalid("bits", "must be a multiple of 8 for text, hex and bytes fields"));
        }
        FieldSize::Bits(bits) if named && !byte_string && bits > width => {
            return Err(members.invalid("bits", format!("must be at most {width} for a numeric field")));
        }
        FieldSize::Bits(bits) if kind == FieldKind::Float && !matches!(bits, 16 | 32 | 64) => {
            return Err(members.invalid("bits", "must be 16, 32 or 64 for a float field"));
        }
        FieldSize::Bits(bits) if matches!(kind, FieldKind::Decimal { .. }) && bits % 4 != 0 => {
            return Err(members.invalid("bits", "must be a multiple of 4 for a BCD field"));
        }
        _ => {}
    }

    let explicit_endian = endian(members)?;
    if let (Some(Endian::LowWordFirst | Endian::SwappedBytes), FieldSize::Bits(bits)) = (explicit_endian, &size)
        && bits % 16 != 0
    {
        return Err(members.invalid("endian", "CDAB and BADC require a size that is a multiple of 16 bits"));
    }
    if let (Some(Endian::Little), FieldSize::Bits(bits), BitOrder::MsbFirst) = (explicit_endian, &size, defaults.order)
        && bits % 8 != 0
    {
        let reason = "little-endian fields must be byte-sized; use shift and mask, or bitOrder \"lsb\"";
        return Err(members.invalid("endian", reason));
    }

    if !members.has("offset") {
        members.forbid(&["bit"], "requires offset")?;
    }
    if byte_string {
        members.forbid(&["shift", "mask"], "is not valid for text, hex and bytes fields")?;
    }
    if matches!(kind, FieldKind::Bool | FieldKind::Bytes) {
        members.forbid(&["scale", "add"], "is not valid for bool and bytes fields")?;
    }

    let shift = members.count("shift", width)?.unwrap_or(0);
    let mask = mask(members)?;
    let mut absent = absent(members)?;
    // A skipped field can be far wider than any number.
    if let (true, FieldKind::Signed, FieldSize::Bits(bits)) = (named, kind, &size) {
        let bits = u64::try_from(bits.saturating_sub(shift)).unwrap_or(u64::MAX);
        let bits = mask.as_ref().map_or(bits, |mask| bits.min(mask.bits()));
        absent.iter_mut().for_each(|value| *value = with_sign(value, bits));
    }

    Ok(Field {
        name: name(members)?,
        size,
        kind,
        endian: explicit_endian.unwrap_or(defaults.endian),
        offset: if members.has("offset") { Some(expression(members, "offset")?) } else { None },
        bit: members.count("bit", 7)?.unwrap_or(0),
        shift: u64::try_from(shift).unwrap_or(0),
        mask,
        scale: members.rational("scale")?,
        add: members.rational("add")?,
        absent,
        optional: members.flag("optional")?,
    })
}

/// Converts a sentinel that a datasheet gives as raw bits to the value of a signed field. For 16 bits, `0x8000` becomes
/// -32768.
fn with_sign(absent: &RawValue, bits: u64) -> RawValue {
    let RawValue::Number(number) = absent else { return absent.clone() };
    let raw = number.to_scaled(0, Rounding::Exact).ok();
    let raw = raw.filter(|raw| raw.sign() != Sign::Minus && raw.bits() <= bits);
    raw.map_or_else(|| absent.clone(), |raw| RawValue::Number(Rational::from(signed(raw, bits))))
}

fn name(members: Members<'_>) -> Result<Option<String>, Error> {
    match members.text("name")? {
        Some(name) if is_inline(name) => Err(members.invalid("name", "must not start with @")),
        name => Ok(name.map(str::to_owned)),
    }
}

fn mask(members: Members<'_>) -> Result<Option<BigInt>, Error> {
    let mask = match members.get("mask") {
        None => return Ok(None),
        Some(DocumentValue::Number(number)) => number.to_integer(),
        Some(DocumentValue::Text(text)) => integer(text),
        Some(_) => None,
    };
    let mask = mask.filter(|mask| mask.sign() == Sign::Plus && mask.bits() <= FIELD_BITS_MAX);
    mask.map(Some).ok_or_else(|| members.invalid("mask", "must be a positive integer, such as \"0x3fff\""))
}

/// Compiles the `absent` member: the sentinel values that mean "no value".
pub(crate) fn absent(members: Members<'_>) -> Result<Vec<RawValue>, Error> {
    let list = members.array("absent")?.unwrap_or_default();
    if list.len() > ABSENT_VALUES_MAX {
        return Err(members.invalid("absent", format!("must have at most {ABSENT_VALUES_MAX} values")));
    }
    let each = list.iter().enumerate().map(|(position, value)| {
        let raw_value = match value {
            DocumentValue::Text(text) if text.starts_with("0x") => {
                integer(text).map(|number| RawValue::Number(number.into()))
            }
            other => RawValue::from_value(other).ok().flatten(),
        };
        raw_value.ok_or_else(|| members.invalid(&format!("absent/{position}"), "must be a number, string or boolean"))
    });
    each.collect()
}

fn kind(members: Members<'_>) -> Result<FieldKind, Error> {
    let signed = members.flag("signed")?;
    Ok(match members.text("type")? {
        None if signed => FieldKind::Signed,
        None | Some("uint") if !signed => FieldKind::Unsigned,
        Some("int") => FieldKind::Signed,
        Some("sign-magnitude") => FieldKind::SignMagnitude,
        Some("bcd") => FieldKind::Decimal { signed },
        Some("float") => FieldKind::Float,
        Some("bool") => FieldKind::Bool,
        Some("text") => FieldKind::Text,
        Some("hex") => FieldKind::Hex,
        Some("bytes") => FieldKind::Bytes,
        _ => {
            let known = "must be uint, int, sign-magnitude, bcd, float, bool, text, hex or bytes";
            return Err(members.invalid("type", known));
        }
    })
}
