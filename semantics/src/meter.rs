//! Metering: work is charged before it is performed, so that the caller can abort it.
use crate::{
    error::{Error, STEPS},
    limits::STEPS_MAX,
};

/// A budget that pays for work. One work unit corresponds to about one unit of gas.
pub trait Meter {
    /// Charges `work` units before the work is performed.
    ///
    /// # Errors
    /// Returns [`Error::OutOfWork`] if the budget is insufficient.
    fn spend(&mut self, work: u64) -> Result<(), Error>;
}

/// A [`Meter`] that counts work and never runs out.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct WorkCounter {
    /// The total number of work units charged.
    pub work: u64,
}

impl Meter for WorkCounter {
    fn spend(&mut self, work: u64) -> Result<(), Error> {
        self.work = self.work.saturating_add(work);
        Ok(())
    }
}

/// The cost of each operation in work units. The values are calibrated so that a unit takes a similar time for any
/// input.
pub mod prices {
    /// The cost of parsing one byte of a payload or document into a value tree.
    pub const PARSE_BYTE: u64 = 12;
    /// The cost of parsing one byte of CBOR or a similarly dense format. Five bytes can encode a number with hundreds
    /// of digits.
    pub const PARSE_CBOR_BYTE: u64 = 30;
    /// The cost of scanning one byte without building a tree, as for binary and ABI payloads.
    pub const SCAN_BYTE: u64 = 1;
    /// The cost of visiting one record or schema field in a search.
    pub const SCAN_ENTRY: u64 = 4;
    /// The cost of one Protocol Buffers message. Two payload bytes can create an object.
    pub const MESSAGE: u64 = 300;
    /// The cost of one step: a field, an expression node, a condition or an element.
    pub const STEP: u64 = 60;
    /// The base cost of an arithmetic operation, a conversion or a rounding.
    pub const NUMBER: u64 = 300;
    /// The additional cost of arithmetic, per squared 64-bit word of the operands.
    pub const NUMBER_WORDS: u64 = 4;
    /// The cost of a logarithm, exponential, root or trigonometric function.
    pub const CURVE: u64 = 9_000;
    /// The cost per byte of parsing a unit at run time.
    pub const UNIT_BYTE: u64 = 1_000;
    /// The cost per byte of parsing and compiling a mapping document.
    pub const COMPILE_BYTE: u64 = 60;
    /// The cost per byte of encoding a payload.
    pub const WRITE_BYTE: u64 = 12;
}

/// The accounting for one run. It charges a [`Meter`] and enforces [`STEPS_MAX`].
pub(crate) struct Work<'a> {
    meter: &'a mut dyn Meter,
    steps: u64,
    /// The value of `now` in expressions, in Unix milliseconds.
    pub(crate) now_ms: u64,
}

impl<'a> Work<'a> {
    pub(crate) fn new(meter: &'a mut dyn Meter) -> Self {
        Self { meter, steps: 0, now_ms: 0 }
    }

    /// Counts and charges one step.
    pub(crate) fn step(&mut self) -> Result<(), Error> {
        self.steps = self.steps.saturating_add(1);
        if self.steps > STEPS_MAX {
            return Err(Error::LimitExceeded { what: STEPS, limit: STEPS_MAX });
        }
        self.meter.spend(prices::STEP)
    }

    /// Charges for `count` operations at `price` each.
    pub(crate) fn spend(&mut self, price: u64, count: usize) -> Result<(), Error> {
        self.meter.spend(price.saturating_mul(u64::try_from(count).unwrap_or(u64::MAX)))
    }

    /// Charges for an arithmetic operation on numbers of `bits` bits.
    pub(crate) fn number(&mut self, bits: u64) -> Result<(), Error> {
        number(self.meter, bits)
    }

    /// Charges the part of [`Self::number`] that depends on the size.
    pub(crate) fn number_size(&mut self, bits: u64) -> Result<(), Error> {
        self.meter.spend(size_price(bits))
    }

    /// Returns the underlying meter, for work that is not counted in steps.
    pub(crate) fn meter(&mut self) -> &mut dyn Meter {
        self.meter
    }
}

/// Charges for an arithmetic operation on numbers of `bits` bits.
pub(crate) fn number(meter: &mut dyn Meter, bits: u64) -> Result<(), Error> {
    meter.spend(prices::NUMBER.saturating_add(size_price(bits)))
}

fn size_price(bits: u64) -> u64 {
    let words = bits.div_ceil(64);
    words.saturating_mul(words).saturating_mul(prices::NUMBER_WORDS)
}
