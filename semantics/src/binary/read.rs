//! Running a layout over a payload.
use super::{BitOrder, Endian, Field, Item, Kind, Layout, Otherwise, Size, bits};
use crate::{
    error::Error,
    expression::{Expression, evaluate::signed},
    limits::FIELD_BITS_MAX,
    meter::{Work, prices},
    number::{Rational, float16, float32, float64},
    reading::Reading,
};
use num_bigint::BigInt;
use std::collections::BTreeMap;

/// What a field holds: a value, none, or something that cannot be read.
type Found = Result<Option<Reading>, Error>;

/// Fields read so far, scope by scope.
#[derive(Default)]
pub(crate) struct Scopes {
    scopes: Vec<BTreeMap<String, Found>>,
    /// Fields that stand in rules: seen from everywhere.
    inline: BTreeMap<String, Found>,
    /// What the outermost scope holds at its end: seen by rules about repetitions before it.
    ahead: BTreeMap<String, Found>,
}

impl Scopes {
    /// A field, seen from the innermost scope by a rule.
    ///
    /// # Errors
    /// Why its value cannot be read.
    pub(crate) fn get(&self, name: &str) -> Result<Option<&Reading>, Error> {
        match self.find(name).or_else(|| self.ahead.get(name)) {
            None => Ok(None),
            Some(Ok(reading)) => Ok(reading.as_ref()),
            Some(Err(error)) => Err(error.clone()),
        }
    }

    fn find(&self, name: &str) -> Option<&Found> {
        match is_inline(name) {
            true => self.inline.get(name),
            false => self.scopes.iter().rev().find_map(|scope| scope.get(name)),
        }
    }

    /// Whether the innermost scope is the whole layout's.
    pub(crate) fn is_outermost(&self) -> bool {
        self.scopes.len() == 1
    }

    /// Whether the innermost scope itself has read a field. Fields of rules belong to the outermost one.
    pub(crate) fn read_here(&self, name: &str) -> bool {
        match is_inline(name) {
            true => self.is_outermost(),
            false => self.scopes.last().is_some_and(|scope| scope.contains_key(name)),
        }
    }

    fn set(&mut self, name: &str, found: Found) {
        if is_inline(name) {
            self.inline.insert(name.to_owned(), found);
        } else if let Some(scope) = self.scopes.last_mut() {
            scope.insert(name.to_owned(), found);
        }
    }
}

/// Called when a scope ends.
pub(crate) type OnScope<'a> = &'a mut dyn FnMut(&Scopes, &mut Work<'_>) -> Result<(), Error>;

/// Reads a payload. `inline` are fields that stand in rules: places of the whole payload, seen from every scope.
/// Answers where the payload breaks off, if what stands before that counts: see [`Reader::layout`].
///
/// # Errors
/// [`Error::MalformedPayload`] with the byte where the payload does not fit the layout; those of `on_scope`.
pub(crate) fn run(
    layout: &Layout,
    inline: &[Field],
    payload: &[u8],
    on_scope: OnScope<'_>,
    work: &mut Work<'_>,
) -> Result<Option<Error>, Error> {
    let mut ahead = BTreeMap::new();
    if layout.looks_ahead {
        let mut nothing = |_: &Scopes, _: &mut Work<'_>| Ok(());
        let mut reader = Reader::new(layout, &[], payload, BTreeMap::new(), &mut nothing)?;
        reader.layout(&layout.items, work)?;
        ahead = reader.scopes.scopes.into_iter().next().unwrap_or_default();
    }
    let mut reader = Reader::new(layout, inline, payload, ahead, on_scope)?;
    reader.fields_of_rules(true, work)?;
    let cut = reader.layout(&layout.items, work)?;
    reader.end_scope(work).map(|()| cut)
}

/// Whether the surrounding repetition goes on.
#[derive(PartialEq, Eq)]
enum Flow {
    On,
    Stop,
}

struct Reader<'a> {
    payload: &'a [u8],
    inline: &'a [Field],
    order: BitOrder,
    /// The window of the whole payload.
    whole: (usize, usize),
    /// First byte, and the byte after the last.
    window: (usize, usize),
    /// Bits from the payload's beginning.
    at: usize,
    /// Passes of the innermost repetition before this one.
    index: Option<usize>,
    /// Whether an item wanted more than its window has.
    ran_out: bool,
    /// Whether an offset was counted from an end, which is wrong if the payload breaks off.
    from_end: bool,
    scopes: Scopes,
    on_scope: OnScope<'a>,
}

impl<'a> Reader<'a> {
    fn new(
        layout: &Layout,
        inline: &'a [Field],
        payload: &'a [u8],
        ahead: BTreeMap<String, Found>,
        on_scope: OnScope<'a>,
    ) -> Result<Self, Error> {
        let start = usize::from(layout.port);
        let mut scopes = Scopes { scopes: vec![BTreeMap::new()], inline: BTreeMap::new(), ahead };
        if layout.port {
            let port = payload.first().ok_or(Error::payload(0, "the first byte is the port"))?;
            scopes.set("port", Ok(Some(Reading::Number(Rational::from(i64::from(*port))))));
        }
        let window = (start, payload.len());
        let (order, at) = (layout.order, start.saturating_mul(8));
        Ok(Self {
            payload,
            inline,
            order,
            whole: window,
            window,
            at,
            index: None,
            ran_out: false,
            from_end: false,
            scopes,
            on_scope,
        })
    }
}

impl Reader<'_> {
    /// Reads a whole layout. If it ends in a list that goes to the payload's end, a last entry that breaks off is left out: the
    /// entries before it are whole, and nothing behind it can change what they mean.
    fn layout(&mut self, items: &[Item], work: &mut Work<'_>) -> Result<Option<Error>, Error> {
        let Some((list @ Item::Repeat { count: None, shared: false, .. }, head)) = items.split_last() else {
            return self.items(items, work).map(|_| None);
        };
        if self.items(head, work)? == Flow::Stop {
            return Ok(None);
        }
        match self.items(std::slice::from_ref(list), work) {
            Err(cut) if self.ran_out && self.window == self.whole && !self.from_end => {
                self.scopes.scopes.truncate(1);
                Ok(Some(cut))
            }
            read => read.map(|_| None),
        }
    }

    /// Fields that stand in rules. Those at places that do not depend on other fields are read once, before the layout; the
    /// others anew at the end of each scope, from what it has read.
    fn fields_of_rules(&mut self, fixed: bool, work: &mut Work<'_>) -> Result<(), Error> {
        let (window, at, inline) = (self.window, self.at, self.inline);
        self.window = self.whole;
        for field in inline.iter().filter(|field| field.is_fixed() == fixed) {
            work.step()?;
            self.field(field, work)?;
        }
        (self.window, self.at) = (window, at);
        Ok(())
    }

    fn end_scope(&mut self, work: &mut Work<'_>) -> Result<(), Error> {
        self.fields_of_rules(false, work)?;
        (self.on_scope)(&self.scopes, work)
    }

    fn items(&mut self, items: &[Item], work: &mut Work<'_>) -> Result<Flow, Error> {
        for item in items {
            work.step()?;
            let flow = match item {
                Item::Field(field) => self.field(field, work).map(|()| Flow::On)?,
                Item::Compute { name, expression } => {
                    let value = of_one_value(self.number(expression, work))?;
                    self.scopes.set(name, value.map(|number| number.map(Reading::Number)));
                    Flow::On
                }
                Item::When { condition, then, otherwise } => {
                    let holds = self.number(condition, work)?.is_some_and(|number| !number.is_zero());
                    self.items(if holds { then } else { otherwise }, work)?
                }
                Item::Switch { on, cases, otherwise } => {
                    let mut numbers = Vec::with_capacity(on.len());
                    for expression in on {
                        numbers.push(self.number(expression, work)?.unwrap_or_else(Rational::zero).floor());
                    }
                    work.spend(prices::STEP, cases.len())?;
                    let fits = |keys: &[(BigInt, BigInt)]| {
                        keys.iter().zip(&numbers).all(|((low, high), number)| low <= number && number <= high)
                    };
                    match (cases.iter().find(|case| fits(&case.keys)), otherwise) {
                        (Some(case), _) => self.items(&case.items, work)?,
                        (None, Otherwise::Items(items)) => self.items(items, work)?,
                        (None, Otherwise::Stop) => Flow::Stop,
                        (None, Otherwise::Refuse) => return Err(self.error("no case of a switch fits")),
                    }
                }
                Item::Repeat { count, items, shared } => self.repeat(count.as_ref(), items, *shared, work)?,
                Item::Window { bytes, items } => {
                    let bytes = self.whole(bytes, work)?;
                    let start = self.at.div_ceil(8);
                    let end = start.saturating_add(bytes);
                    if end > self.window.1 {
                        self.ran_out = true;
                        return Err(self.error("a window is longer than the payload"));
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
        Ok(Flow::On)
    }

    fn repeat(
        &mut self,
        count: Option<&Expression>,
        items: &[Item],
        shared: bool,
        work: &mut Work<'_>,
    ) -> Result<Flow, Error> {
        let count = count.map(|count| self.whole(count, work)).transpose()?;
        let outer = self.index;
        let flow = self.passes(count, items, shared, work);
        self.index = outer;
        flow
    }

    fn passes(
        &mut self,
        count: Option<usize>,
        items: &[Item],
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
                return Ok(Flow::On);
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
                return Ok(Flow::On);
            }
            if count.is_none() && self.at <= before {
                return Err(self.error("a repetition reads nothing"));
            }
            done = done.saturating_add(1);
        }
    }

    fn field(&mut self, field: &Field, work: &mut Work<'_>) -> Result<(), Error> {
        if let Some(offset) = &field.offset {
            match of_one_value(self.place(offset, field.bit, work))? {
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
            Size::Bits(bits) => *bits,
            Size::Bytes(bytes) => self.whole(bytes, work)?.saturating_mul(8),
            Size::Rest => end_of_window.saturating_sub(self.at),
        };
        let end = self.at.saturating_add(size);
        if end > end_of_window {
            if !field.optional {
                self.ran_out = true;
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
            work.spend(prices::SCAN_BYTE, size / 8)?;
            let found = of_one_value(self.reading(field, size, work))?;
            self.scopes.set(name, found);
        }
        self.at = end;
        Ok(())
    }

    fn reading(&self, field: &Field, size: usize, work: &mut Work<'_>) -> Found {
        let raw = self.raw(field, size)?;
        let is_absent = raw.as_ref().map_or(Ok(false), |raw| raw.is_one_of(&field.absent, work))?;
        Ok(match raw.filter(|_| !is_absent) {
            // Digits of ASCII are a number as soon as something is done to them.
            Some(text @ Reading::Text(_)) if field.scale.is_some() || field.add.is_some() => {
                work.number(text.bits())?;
                let number = text.number();
                let number = number.ok_or_else(|| Error::InvalidValue { needed: "a number", found: text.shown() })?;
                Some(Reading::Number(scaled(field, number)?))
            }
            Some(Reading::Number(number)) => Some(Reading::Number(scaled(field, number)?)),
            other => other,
        })
    }

    /// Bits from the payload's beginning of an offset in the window.
    fn place(&mut self, offset: &Expression, bit: usize, work: &mut Work<'_>) -> Result<usize, Error> {
        let offset = self.number(offset, work)?.ok_or(Error::payload(self.at / 8, "an offset has no value"))?;
        let from_end = offset.is_negative();
        self.from_end |= from_end;
        let distance = usize::try_from(if from_end { -offset.floor() } else { offset.floor() }).ok();
        let byte = distance.and_then(|distance| {
            if from_end { self.window.1.checked_sub(distance) } else { self.window.0.checked_add(distance) }
        });
        let byte =
            byte.filter(|byte| *byte >= self.window.0).ok_or(Error::payload(0, "an offset outside the payload"))?;
        Ok(byte.saturating_mul(8).saturating_add(bit))
    }

    /// Before scale; none for floats that are no numbers.
    fn raw(&self, field: &Field, size: usize) -> Result<Option<Reading>, Error> {
        if matches!(field.kind, Kind::Text | Kind::Hex | Kind::Bytes) {
            return self.byte_string(field, size).map(Some);
        }
        // Where an expression says how long it is, only now.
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
            Kind::Bool => return Ok(Some(Reading::Bool(number != BigInt::ZERO))),
            Kind::Signed => signed(number, width),
            Kind::SignMagnitude => {
                let sign = BigInt::from(1) << width.saturating_sub(1);
                if number >= sign { -(number - sign) } else { number }
            }
            // Digits of F alone: meters say so that they have none.
            Kind::Decimal { .. } if width > 0 && number == (BigInt::from(1) << width) - 1u32 => return Ok(None),
            Kind::Decimal { signed } => {
                let (negative, digits) = bits::decimal_sign(number, width, signed);
                let parsed = BigInt::parse_bytes(digits.to_str_radix(16).as_bytes(), 10);
                let parsed = parsed.ok_or_else(|| self.error("a decimal has a digit above nine"))?;
                if negative { -parsed } else { parsed }
            }
            Kind::Float => {
                let decimal = match size {
                    16 => float16(u16::try_from(low(&number)).unwrap_or_default())?,
                    32 => float32(u32::try_from(low(&number)).unwrap_or_default())?,
                    64 => float64(low(&number))?,
                    _ => return Err(self.error("a float has 16, 32 or 64 bits")),
                };
                return Ok(decimal.map(|number| Reading::Number(number.to_rational())));
            }
            _ => number,
        };
        Ok(Some(Reading::Number(Rational::from(number))))
    }

    fn byte_string(&self, field: &Field, size: usize) -> Result<Reading, Error> {
        if !self.at.is_multiple_of(8) {
            return Err(self.error("text and bytes begin at a whole byte"));
        }
        let start = self.at / 8;
        let bytes = self.payload.get(start..start.saturating_add(size / 8)).unwrap_or_default();
        // Whose registers have their bytes swapped has those of texts swapped, too.
        let swapped = (field.endian == Endian::SwappedBytes).then(|| field.endian.ordered(bytes.to_vec()));
        let bytes = swapped.as_deref().unwrap_or(bytes);
        Ok(match field.kind {
            Kind::Text => {
                let text = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
                let text = std::str::from_utf8(text).map_err(|_| self.error("text is not UTF-8"))?;
                Reading::Text(text.to_owned())
            }
            Kind::Hex => Reading::Text(alloy_primitives::hex::encode(bytes)),
            _ => Reading::Bytes(bytes.to_vec()),
        })
    }

    /// The value of an expression over what was read, and over the place of the cursor.
    fn number(&self, expression: &Expression, work: &mut Work<'_>) -> Result<Option<Rational>, Error> {
        let count = |bytes: usize| Some(Rational::from(i64::try_from(bytes).unwrap_or(i64::MAX)));
        work.spend(prices::PARSE_BYTE, expression.names().len())?;
        let mut values = Vec::with_capacity(expression.names().len());
        for name in expression.names() {
            values.push(match (self.scopes.find(name), name.as_str()) {
                (Some(Ok(Some(reading))), _) => {
                    if matches!(reading, Reading::Text(_)) {
                        work.number(reading.bits())?;
                    }
                    reading.number()
                }
                (_, "payload.length") => count(self.payload.len()),
                (_, "payload.position") => count((self.at / 8).saturating_sub(self.window.0)),
                (_, "repeat.index") => self.index.and_then(count),
                (_, "payload.remaining") => count(self.window.1.saturating_sub(self.at.div_ceil(8))),
                _ => None,
            });
        }
        expression.evaluate(&values, work)
    }

    /// A count of bytes or repetitions.
    fn whole(&self, expression: &Expression, work: &mut Work<'_>) -> Result<usize, Error> {
        let number = self.number(expression, work)?.and_then(|number| usize::try_from(number.floor()).ok());
        number.filter(|number| *number <= usize::from(u16::MAX)).ok_or_else(|| self.error("a count has no value"))
    }

    fn error(&self, reason: &'static str) -> Error {
        Error::payload(self.at / 8, reason)
    }
}

fn scaled(field: &Field, mut number: Rational) -> Result<Rational, Error> {
    if let Some(scale) = &field.scale {
        number = number.multiply(scale)?;
    }
    if let Some(add) = &field.add {
        number = number.add(add)?;
    }
    Ok(number)
}

/// Fields that stand in rules have names that no layout can give.
pub(crate) fn is_inline(name: &str) -> bool {
    name.starts_with('@')
}

/// What is wrong with one value is kept with it; other errors are the payload's.
fn of_one_value<T>(found: Result<T, Error>) -> Result<Result<T, Error>, Error> {
    match found {
        Err(error) if !error.is_of_one_value() => Err(error),
        found => Ok(found),
    }
}
