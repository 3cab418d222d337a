//! Reads a payload according to a compiled layout.
use super::{
    BitOrder, Endian, Field, FieldKind, FieldSize, Layout, LayoutItem, Otherwise, bits,
    scopes::{FieldResult, Scopes},
};
use crate::{
    error::Error,
    expression::{Expression, evaluate::signed},
    limits::FIELD_BITS_MAX,
    meter::Work,
    number::{Rational, float16, float32, float64},
    raw_value::RawValue,
    text::lossless,
};
use num_bigint::BigInt;
use std::collections::BTreeMap;

/// A callback that runs at the end of each scope.
pub(crate) type OnScope<'a> = &'a mut dyn FnMut(&Scopes, &mut Work<'_>) -> Result<(), Error>;

/// Reads a payload and calls `on_scope` at the end of each scope. `inline` holds the inline fields of rules, whose
/// offsets are relative to the whole payload.
///
/// If a trailing list is truncated but the preceding data is usable, returns the truncation error as `Ok(Some(_))`. See
/// [`LayoutReader::layout`].
///
/// # Errors
/// Returns [`Error::MalformedPayload`] if the payload does not match the layout, and any error from `on_scope`.
pub(crate) fn run(
    layout: &Layout,
    inline: &[Field],
    payload: &[u8],
    on_scope: OnScope<'_>,
    work: &mut Work<'_>,
) -> Result<Option<Error>, Error> {
    let mut ahead = BTreeMap::new();
    if layout.looks_ahead {
        let mut ignore_scope = |_: &Scopes, _: &mut Work<'_>| Ok(());
        let mut reader = LayoutReader::new(layout, &[], payload, BTreeMap::new(), &mut ignore_scope)?;
        reader.layout(&layout.items, work)?;
        ahead = reader.scopes.scopes.into_iter().next().unwrap_or_default();
    }
    let mut reader = LayoutReader::new(layout, inline, payload, ahead, on_scope)?;
    reader.inline_fields(true, work)?;
    let truncation = reader.layout(&layout.items, work)?;
    reader.end_scope(work).map(|()| truncation)
}

/// Tells the enclosing repetition whether to continue.
#[derive(PartialEq, Eq)]
enum Flow {
    Continue,
    Stop,
}

struct LayoutReader<'a> {
    payload: &'a [u8],
    inline: &'a [Field],
    order: BitOrder,
    /// The window that covers the whole payload.
    whole: (usize, usize),
    /// The current window, as a half-open byte range.
    window: (usize, usize),
    /// The cursor, in bits from the start of the payload.
    at: usize,
    /// The zero-based iteration index of the innermost repetition.
    index: Option<usize>,
    /// Whether an item extended past the end of its window, or has an unknown type and so an unknown length.
    is_stuck: bool,
    /// Whether an offset was relative to the end of a window. Such offsets are wrong if the payload is truncated.
    from_end: bool,
    scopes: Scopes,
    on_scope: OnScope<'a>,
}

impl<'a> LayoutReader<'a> {
    fn new(
        layout: &Layout,
        inline: &'a [Field],
        payload: &'a [u8],
        ahead: BTreeMap<String, FieldResult>,
        on_scope: OnScope<'a>,
    ) -> Result<Self, Error> {
        let start = usize::from(layout.port);
        let mut scopes = Scopes { scopes: vec![BTreeMap::new()], inline: BTreeMap::new(), ahead };
        if layout.port {
            let port = payload.first().ok_or(Error::payload(0, "missing port byte"))?;
            scopes.set("port", Ok(Some(RawValue::Number(Rational::from(i64::from(*port))))));
        }
        let window = (start, payload.len());
        let order = layout.order;
        let at = start.saturating_mul(8);
        Ok(Self {
            payload,
            inline,
            order,
            whole: window,
            window,
            at,
            index: None,
            is_stuck: false,
            from_end: false,
            scopes,
            on_scope,
        })
    }
}

impl LayoutReader<'_> {
    /// Reads a whole layout. If the layout ends in a list that extends to the end of the payload, a truncated or unknown
    /// entry ends the list and its error is returned as `Some`. The preceding entries are complete, and no later data can
    /// change their meaning.
    fn layout(&mut self, items: &[LayoutItem], work: &mut Work<'_>) -> Result<Option<Error>, Error> {
        let Some((list @ LayoutItem::Repeat { count: None, shared: false, .. }, head)) = items.split_last() else {
            return self.items(items, work).map(|_| None);
        };
        if self.items(head, work)? == Flow::Stop {
            return Ok(None);
        }
        match self.items(std::slice::from_ref(list), work) {
            Err(truncation) if self.is_stuck && self.window == self.whole && !self.from_end => {
                self.scopes.scopes.truncate(1);
                Ok(Some(truncation))
            }
            read => read.map(|_| None),
        }
    }

    /// Reads the inline fields of rules. Fields with a fixed offset and size are read once, before the layout. The
    /// others depend on layout fields and are read again at the end of each scope.
    fn inline_fields(&mut self, fixed: bool, work: &mut Work<'_>) -> Result<(), Error> {
        let window = self.window;
        let at = self.at;
        let inline = self.inline;
        self.window = self.whole;
        for field in inline.iter().filter(|field| field.is_fixed() == fixed) {
            work.step()?;
            self.field(field, work)?;
        }
        self.window = window;
        self.at = at;
        Ok(())
    }

    fn end_scope(&mut self, work: &mut Work<'_>) -> Result<(), Error> {
        self.inline_fields(false, work)?;
        (self.on_scope)(&self.scopes, work)
    }

    fn items(&mut self, items: &[LayoutItem], work: &mut Work<'_>) -> Result<Flow, Error> {
        for item in items {
            work.step()?;
            let flow = match item {
                LayoutItem::Field(field) => self.field(field, work).map(|()| Flow::Continue)?,
                LayoutItem::Compute { name, expression } => {
                    let value = isolate_value_error(self.number(expression, work))?;
                    self.scopes.set(name, value.map(|number| number.map(RawValue::Number)));
                    Flow::Continue
                }
                LayoutItem::When { condition, then, otherwise } => {
                    let is_true = self.number(condition, work)?.is_some_and(|number| !number.is_zero());
                    self.items(if is_true { then } else { otherwise }, work)?
                }
                LayoutItem::Switch { on, cases, otherwise } => {
                    let mut numbers = Vec::with_capacity(on.len());
                    for expression in on {
                        numbers.push(self.number(expression, work)?.unwrap_or_else(Rational::zero).floor());
                    }
                    work.spend(work.prices.step, cases.len())?;
                    let fits = |keys: &[(BigInt, BigInt)]| {
                        keys.iter().zip(&numbers).all(|((low, high), number)| low <= number && number <= high)
                    };
                    match (cases.iter().find(|case| fits(&case.keys)), otherwise) {
                        (Some(case), _) => self.items(&case.items, work)?,
                        (None, Otherwise::Items(items)) => self.items(items, work)?,
                        (None, Otherwise::Stop) => Flow::Stop,
                        (None, Otherwise::Reject) => {
                            self.is_stuck = true;
                            return Err(self.error("no switch case matches"));
                        }
                    }
                }
                LayoutItem::Repeat { count, items, shared } => self.repeat(count.as_ref(), items, *shared, work)?,
                LayoutItem::Window { bytes, items } => {
                    let bytes = self.whole(bytes, work)?;
                    let start = self.at.div_ceil(8);
                    let end = start.saturating_add(bytes);
                    if end > self.window.1 {
                        self.is_stuck = true;
                        return Err(self.error("window extends past the end of the payload"));
                    }
                    let outer = std::mem::replace(&mut self.window, (start, end));
                    self.at = start.saturating_mul(8);
                    let flow = self.items(items, work)?;
                    self.window = outer;
                    self.at = end.saturating_mul(8);
                    flow
                }
            };
            if flow == Flow::Stop {
                return Ok(Flow::Stop);
            }
        }
        Ok(Flow::Continue)
    }

    fn repeat(
        &mut self,
        count: Option<&Expression>,
        items: &[LayoutItem],
        shared: bool,
        work: &mut Work<'_>,
    ) -> Result<Flow, Error> {
        let count = count.map(|count| self.whole(count, work)).transpose()?;
        let outer = self.index;
        let flow = self.iterate(count, items, shared, work);
        self.index = outer;
        flow
    }

    fn iterate(
        &mut self,
        count: Option<usize>,
        items: &[LayoutItem],
        shared: bool,
        work: &mut Work<'_>,
    ) -> Result<Flow, Error> {
        let mut done = 0usize;
        loop {
            let more = match count {
                Some(count) => done < count,
                None => self.at.saturating_add(8) <= self.window.1.saturating_mul(8),
            };
            if !more {
                return Ok(Flow::Continue);
            }
            work.step()?;
            self.index = Some(done);
            let before = self.at;
            if !shared {
                self.scopes.scopes.push(BTreeMap::new());
            }
            let flow = self.items(items, work)?;
            if !shared {
                self.end_scope(work)?;
                self.scopes.scopes.pop();
            }
            if flow == Flow::Stop {
                return Ok(Flow::Continue);
            }
            if count.is_none() && self.at <= before {
                return Err(self.error("repetition does not consume any input"));
            }
            done = done.saturating_add(1);
        }
    }

    fn field(&mut self, field: &Field, work: &mut Work<'_>) -> Result<(), Error> {
        if let Some(offset) = &field.offset {
            match isolate_value_error(self.bit_position(offset, field.bit, work))? {
                Ok(at) => self.at = at,
                Err(error) if !field.optional => return Err(error),
                Err(_) => {
                    if let Some(name) = &field.name {
                        self.scopes.set(name, Ok(None));
                    }
                    return Ok(());
                }
            }
        }

        let end_of_window = self.window.1.saturating_mul(8);
        let size = match &field.size {
            FieldSize::Bits(bits) => *bits,
            FieldSize::Bytes(bytes) => self.whole(bytes, work)?.saturating_mul(8),
            FieldSize::Rest => end_of_window.saturating_sub(self.at),
        };
        let end = self.at.saturating_add(size);

        // An optional field that does not fit has no value, and consumes the rest of the window.
        if end > end_of_window {
            if !field.optional {
                self.is_stuck = true;
                return Err(self.error("the payload is shorter than its layout"));
            }
            self.at = end_of_window;
            if let Some(name) = &field.name {
                self.scopes.set(name, Ok(None));
            }
            return Ok(());
        }

        if let Some(name) = &field.name {
            work.number(u64::try_from(size).unwrap_or(u64::MAX).min(4_096))?;
            work.spend(work.prices.scan_byte, size / 8)?;
            let result = isolate_value_error(self.raw_value(field, size, work))?;
            self.scopes.set(name, result);
        }
        self.at = end;
        Ok(())
    }

    fn raw_value(&self, field: &Field, size: usize, work: &mut Work<'_>) -> FieldResult {
        let raw = self.raw(field, size)?;
        let is_absent = raw.as_ref().map_or(Ok(false), |raw| raw.is_absent(&field.absent, work))?;
        Ok(match raw.filter(|_| !is_absent) {
            // A string of ASCII digits is parsed as a number if the field has `scale` or `add`.
            Some(text @ RawValue::Text(_)) if field.scale.is_some() || field.add.is_some() => {
                work.number(text.bits())?;
                let number = text.number();
                let number =
                    number.ok_or_else(|| Error::InvalidValue { needed: "a number", found: text.describe() })?;
                Some(RawValue::Number(scaled(field, number, work)?))
            }
            Some(RawValue::Number(number)) => Some(RawValue::Number(scaled(field, number, work)?)),
            other => other,
        })
    }

    /// Resolves an offset within the window to a bit position in the payload.
    fn bit_position(&mut self, offset: &Expression, bit: usize, work: &mut Work<'_>) -> Result<usize, Error> {
        let offset = self.number(offset, work)?.ok_or(Error::payload(self.at / 8, "offset expression has no value"))?;
        let from_end = offset.is_negative();
        self.from_end |= from_end;
        let distance = usize::try_from(if from_end { -offset.floor() } else { offset.floor() }).ok();
        let byte = distance.and_then(|distance| {
            if from_end { self.window.1.checked_sub(distance) } else { self.window.0.checked_add(distance) }
        });
        let byte =
            byte.filter(|byte| *byte >= self.window.0).ok_or(Error::payload(0, "offset is outside the payload"))?;
        Ok(byte.saturating_mul(8).saturating_add(bit))
    }

    /// Reads a field's value before scaling. Returns `None` for NaN, infinities and all-ones BCD.
    fn raw(&self, field: &Field, size: usize) -> Result<Option<RawValue>, Error> {
        if matches!(field.kind, FieldKind::Text | FieldKind::Hex | FieldKind::Bytes) {
            return self.byte_string(field, size).map(Some);
        }

        // A size that comes from an expression can only be checked at run time.
        if u64::try_from(size).is_ok_and(|size| size > FIELD_BITS_MAX) {
            return Err(Error::LimitExceeded { what: "bits of a number", limit: FIELD_BITS_MAX });
        }

        let number = bits::get(self.payload, self.at, size, self.order, field.endian);
        let mut number = number.ok_or_else(|| self.error("the payload is shorter than its layout"))?;
        let mut width = u64::try_from(size).unwrap_or(u64::MAX).saturating_sub(field.shift);
        number >>= field.shift;
        if let Some(mask) = &field.mask {
            number &= mask;
            width = width.min(mask.bits());
        }

        let low = |number: &BigInt| u64::try_from(number).unwrap_or_default();
        let number = match field.kind {
            FieldKind::Bool => return Ok(Some(RawValue::Bool(number != BigInt::ZERO))),
            FieldKind::Signed => signed(number, width),
            FieldKind::SignMagnitude => {
                let sign = BigInt::from(1) << width.saturating_sub(1);
                if number >= sign { -(number - sign) } else { number }
            }
            // Meters report a missing value by setting every digit to 0xF.
            FieldKind::Decimal { .. } if width > 0 && number == (BigInt::from(1) << width) - 1u32 => return Ok(None),
            FieldKind::Decimal { signed } => {
                let (negative, digits) = bits::decimal_sign(number, width, signed);
                let parsed = BigInt::parse_bytes(digits.to_str_radix(16).as_bytes(), 10);
                let parsed = parsed.ok_or_else(|| self.error("invalid BCD digit"))?;
                if negative { -parsed } else { parsed }
            }
            FieldKind::Float => {
                let decimal = match size {
                    16 => float16(u16::try_from(low(&number)).unwrap_or_default())?,
                    32 => float32(u32::try_from(low(&number)).unwrap_or_default())?,
                    64 => float64(low(&number))?,
                    _ => return Err(self.error("float size must be 16, 32 or 64 bits")),
                };
                return Ok(decimal.map(|number| RawValue::Number(number.to_rational())));
            }
            _ => number,
        };
        Ok(Some(RawValue::Number(Rational::from(number))))
    }

    fn byte_string(&self, field: &Field, size: usize) -> Result<RawValue, Error> {
        if !self.at.is_multiple_of(8) {
            return Err(self.error("text and bytes fields must be byte-aligned"));
        }
        let start = self.at / 8;
        let bytes = self.payload.get(start..start.saturating_add(size / 8)).unwrap_or_default();
        // Devices that swap the bytes of each register also swap them in strings.
        let swapped = (field.endian == Endian::SwappedBytes).then(|| field.endian.ordered(bytes.to_vec()));
        let bytes = swapped.as_deref().unwrap_or(bytes);
        Ok(match field.kind {
            FieldKind::Text => {
                let text = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
                RawValue::Text(lossless(text).into_owned())
            }
            FieldKind::Hex => RawValue::Text(alloy_primitives::hex::encode(bytes)),
            _ => RawValue::Bytes(bytes.to_vec()),
        })
    }

    /// Evaluates an expression over the fields read so far and the cursor variables.
    fn number(&self, expression: &Expression, work: &mut Work<'_>) -> Result<Option<Rational>, Error> {
        let count = |bytes: usize| Some(Rational::from(i64::try_from(bytes).unwrap_or(i64::MAX)));
        work.spend(work.prices.parse_byte, expression.names().len())?;
        let mut values = Vec::with_capacity(expression.names().len());
        for name in expression.names() {
            values.push(match (self.scopes.find(name), name.as_str()) {
                (Some(Ok(Some(raw_value))), _) => {
                    if matches!(raw_value, RawValue::Text(_)) {
                        work.number(raw_value.bits())?;
                    } else {
                        work.large_number(raw_value.bits())?;
                    }
                    raw_value.number_or_flag()
                }
                (_, "payload.length") => count(self.payload.len()),
                (_, "payload.position") => count((self.at / 8).saturating_sub(self.window.0)),
                (_, "repeat.index") => self.index.and_then(count),
                (_, "payload.remaining") => count(self.window.1.saturating_sub(self.at.div_ceil(8))),
                _ => None,
            });
        }
        let result = expression.evaluate(&values, work)?;
        // Callers round the result.
        work.large_number(result.as_ref().map_or(0, Rational::bits))?;
        Ok(result)
    }

    /// Evaluates an expression as a byte count or a repetition count.
    fn whole(&self, expression: &Expression, work: &mut Work<'_>) -> Result<usize, Error> {
        let number = self.number(expression, work)?.and_then(|number| usize::try_from(number.floor()).ok());
        number
            .filter(|number| *number <= usize::from(u16::MAX))
            .ok_or_else(|| self.error("count is missing or out of range"))
    }

    fn error(&self, reason: &'static str) -> Error {
        Error::payload(self.at / 8, reason)
    }
}

fn scaled(field: &Field, mut number: Rational, work: &mut Work<'_>) -> Result<Rational, Error> {
    if let Some(scale) = &field.scale {
        number = work.calculate(Rational::multiply, &number, scale)?;
    }
    if let Some(add) = &field.add {
        number = work.calculate(Rational::add, &number, add)?;
    }
    Ok(number)
}

/// Separates errors that affect only one value (inner result) from errors that fail the whole payload (outer result).
fn isolate_value_error<T>(result: Result<T, Error>) -> Result<Result<T, Error>, Error> {
    match result {
        Err(error) if !error.affects_one_value() => Err(error),
        result => Ok(result),
    }
}
