//! Decodes binary payloads according to a layout, which is a list of items that are read in order.
//!
//! ```text
//!  {"name": "temperature", "bits": 16, "signed": true, "endian": "little"}    field
//!  {"name": "dew", "compute": "temperature / 10 - 4"}                         computed field
//!  {"when": "bit(flags, 2)", "then": [...], "else": [...]}                    conditional items
//!  {"switch": ["channel", "type"], "cases": {"1,0x67": [...]}, "otherwise": "stop"}
//!  {"repeat": "rest", "layout": [...]}                                        repetition: TLV lists, groups, history
//!  {"window": "size", "layout": [...]}                                        window: consumes exactly `size` bytes
//! ```
//!
//! A bit cursor advances through the payload. The whole layout is the outermost scope, and each iteration of a
//! repetition opens a nested scope. A field is visible inside its scope, and the rules that select it are applied when
//! the scope ends.
mod bits;
mod compile;
mod read;
mod scopes;

pub(crate) use bits::{BitOrder, Endian, put};
pub(crate) use compile::{absent, compile_field, compile_layout};
pub(crate) use read::run;
pub(crate) use scopes::{Scopes, is_inline};

use crate::{expression::Expression, number::Rational, raw_value::RawValue};
use num_bigint::BigInt;

/// A compiled layout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) order: BitOrder,
    /// The default byte order of fields.
    pub(crate) endian: Endian,
    /// Whether the payload is prefixed with one byte that holds the LoRaWAN FPort.
    pub(crate) port: bool,
    pub(crate) items: Vec<LayoutItem>,
    /// Whether the outermost scope has fields after a repetition. Rules that are applied inside the repetition may
    /// refer to them.
    pub(crate) looks_ahead: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LayoutItem {
    Field(Field),
    Compute { name: String, expression: Expression },
    When { condition: Expression, then: Vec<LayoutItem>, otherwise: Vec<LayoutItem> },
    Switch { on: Vec<Expression>, cases: Vec<SwitchCase>, otherwise: Otherwise },
    Repeat { count: Option<Expression>, items: Vec<LayoutItem>, shared: bool },
    Window { bytes: Expression, items: Vec<LayoutItem> },
}

impl Layout {
    /// Returns whether an expression of the layout uses a field, as it does a length or a type.
    pub(crate) fn depends_on(&self, name: &str) -> bool {
        self.items.iter().any(|item| item.depends_on(name))
    }
}

impl LayoutItem {
    fn depends_on(&self, name: &str) -> bool {
        let uses = |expression: &Expression| expression.names().iter().any(|used| used == name);
        let any = |items: &[Self]| items.iter().any(|item| item.depends_on(name));
        match self {
            Self::Field(field) => {
                field.offset.iter().any(uses) || matches!(&field.size, FieldSize::Bytes(size) if uses(size))
            }
            Self::Compute { expression, .. } => uses(expression),
            Self::When { condition, then, otherwise } => uses(condition) || any(then) || any(otherwise),
            Self::Switch { on, cases, otherwise } => {
                on.iter().any(uses)
                    || cases.iter().any(|case| any(&case.items))
                    || matches!(otherwise, Otherwise::Items(items) if any(items))
            }
            Self::Repeat { count, items, .. } => count.iter().any(uses) || any(items),
            Self::Window { bytes, items } => uses(bytes) || any(items),
        }
    }
}

/// A switch case: one inclusive range per switch expression, and the items to read if all of them match.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SwitchCase {
    keys: Vec<(BigInt, BigInt)>,
    items: Vec<LayoutItem>,
}

impl SwitchCase {
    pub(crate) fn items(&self) -> &[LayoutItem] {
        &self.items
    }
}

/// The action to take when no switch case matches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Otherwise {
    Reject,
    /// Ends the innermost repetition, or the whole layout if there is none.
    Stop,
    Items(Vec<LayoutItem>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Field {
    /// The field's name. Unnamed fields are skipped.
    pub(crate) name: Option<String>,
    pub(crate) size: FieldSize,
    pub(crate) kind: FieldKind,
    pub(crate) endian: Endian,
    /// The byte offset from the start of the window, or from its end if negative. `None` reads at the cursor.
    pub(crate) offset: Option<Expression>,
    /// The number of bits to skip after `offset`.
    pub(crate) bit: usize,
    pub(crate) shift: u64,
    pub(crate) mask: Option<BigInt>,
    pub(crate) scale: Option<Rational>,
    pub(crate) add: Option<Rational>,
    /// The sentinel values that mean "no value".
    pub(crate) absent: Vec<RawValue>,
    /// Whether a payload that is too short yields no value instead of an error.
    pub(crate) optional: bool,
}

impl Field {
    /// Returns whether the field's offset and size are independent of other fields.
    fn is_fixed(&self) -> bool {
        let fixed = |expression: &Expression| expression.names().iter().all(|name| name == "payload.length");
        self.offset.as_ref().is_none_or(fixed)
            && match &self.size {
                FieldSize::Bytes(bytes) => fixed(bytes),
                FieldSize::Bits(_) | FieldSize::Rest => true,
            }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FieldSize {
    Bits(usize),
    Bytes(Expression),
    /// The remainder of the window.
    Rest,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FieldKind {
    Unsigned,
    /// A two's complement integer.
    Signed,
    /// An integer whose top bit is the sign.
    SignMagnitude,
    /// Binary-coded decimal. The minus sign is the top bit if `signed` is set, and otherwise 0xF in the top digit.
    Decimal {
        signed: bool,
    },
    /// An IEEE 754 float.
    Float,
    Bool,
    /// A UTF-8 string that ends at the first zero byte.
    Text,
    /// Bytes, returned as a hexadecimal string.
    Hex,
    Bytes,
}

#[cfg(test)]
mod tests;
