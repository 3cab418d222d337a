//! Metering: work is charged before it is performed, so that the caller can abort it.
use crate::{
    error::{Error, STEPS, WORK},
    number::{Decimal, Rational},
};
use pervade_rules::{MappingLimits, Rules, WorkPrices};

/// The size up to which the price of reading a number covers scaling, comparing and formatting it, in bits.
pub(crate) const ORDINARY_BITS_MAX: u64 = 256;

/// A budget that pays for work. One work unit corresponds to about one unit of gas.
pub trait Meter {
    /// Charges `work` units before the work is performed.
    ///
    /// # Errors
    /// Returns [`Error::OutOfWork`] if the budget is insufficient.
    fn spend(&mut self, work: u64) -> Result<(), Error>;

    /// Returns the rules that set the prices. The default is the newest protocol version.
    fn rules(&self) -> &'static Rules {
        Rules::LATEST
    }
}

/// A [`Meter`] that counts work and never runs out. A mapping still stops at `work_max`.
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

/// The [`Meter`] of a private payload, which allows work in proportion to the payload's size.
pub(crate) struct PrivateMeter {
    rules: &'static Rules,
    spent: u64,
    limit: u64,
}

impl PrivateMeter {
    /// Creates the meter for one payload.
    pub(crate) fn new(rules: &'static Rules, payload: &[u8]) -> Self {
        let for_bytes = rules.mapping.private_work_per_byte.saturating_mul(payload.len() as u64);
        Self { rules, spent: 0, limit: rules.mapping.private_work_base.saturating_add(for_bytes) }
    }
}

impl Meter for PrivateMeter {
    fn spend(&mut self, work: u64) -> Result<(), Error> {
        self.spent = self.spent.saturating_add(work);
        if self.spent > self.limit { Err(Error::LimitExceeded { what: WORK, limit: self.limit }) } else { Ok(()) }
    }

    fn rules(&self) -> &'static Rules {
        self.rules
    }
}

/// A meter that passes charges on until their sum exceeds a limit.
struct LimitedMeter<'a> {
    payer: &'a mut dyn Meter,
    spent: u64,
    /// The sum of the first charges, which an earlier attempt has paid.
    prepaid: u64,
    limit: u64,
}

impl Meter for LimitedMeter<'_> {
    fn spend(&mut self, work: u64) -> Result<(), Error> {
        self.spent = self.spent.saturating_add(work);
        if self.spent > self.prepaid {
            self.payer.spend(work)?;
        }
        if self.spent > self.limit { Err(Error::LimitExceeded { what: WORK, limit: self.limit }) } else { Ok(()) }
    }

    fn rules(&self) -> &'static Rules {
        self.payer.rules()
    }
}

/// The accounting for one run. It charges a [`Meter`] and enforces `steps_max` and `work_max`.
pub(crate) struct Work<'a> {
    meter: LimitedMeter<'a>,
    steps: u64,
    pub(crate) prices: &'static WorkPrices,
    pub(crate) limits: &'static MappingLimits,
    /// The value of `now` in expressions, in Unix milliseconds.
    pub(crate) now_ms: u64,
}

impl<'a> Work<'a> {
    pub(crate) fn new(meter: &'a mut dyn Meter) -> Self {
        let limits = &meter.rules().mapping;
        Self::within(limits, meter)
    }

    /// Starts a run at the meter's prices, within the limits of the version that defined the mapping.
    pub(crate) fn within(limits: &'static MappingLimits, meter: &'a mut dyn Meter) -> Self {
        let meter = LimitedMeter { payer: meter, spent: 0, prepaid: 0, limit: limits.work_max };
        Self { prices: &meter.rules().work, limits, meter, steps: 0, now_ms: 0 }
    }

    /// Begins a second attempt, whose first charges must be exactly those made so far. They are not paid again.
    pub(crate) fn start_over(&mut self) {
        self.meter.prepaid = std::mem::take(&mut self.meter.spent);
        self.steps = 0;
    }

    /// Returns whether another step is within the limit.
    pub(crate) fn has_steps_left(&self) -> bool {
        self.steps < self.limits.steps_max
    }

    /// Counts and charges one step.
    pub(crate) fn step(&mut self) -> Result<(), Error> {
        self.steps = self.steps.saturating_add(1);
        if self.steps > self.limits.steps_max {
            return Err(Error::LimitExceeded { what: STEPS, limit: self.limits.steps_max });
        }
        self.meter.spend(self.prices.step)
    }

    /// Charges for `count` operations at `price` each.
    pub(crate) fn spend(&mut self, price: u64, count: usize) -> Result<(), Error> {
        self.meter.spend(price.saturating_mul(u64::try_from(count).unwrap_or(u64::MAX)))
    }

    /// Charges for an arithmetic operation on numbers of `bits` bits.
    pub(crate) fn number(&mut self, bits: u64) -> Result<(), Error> {
        self.meter.spend(number_price(self.prices, bits))
    }

    /// Charges the part of [`Self::number`] that depends on the size.
    pub(crate) fn number_size(&mut self, bits: u64) -> Result<(), Error> {
        self.meter.spend(size_price(self.prices, bits))
    }

    /// Charges for an operation that is included in another price unless its numbers are unusually large.
    pub(crate) fn large_number(&mut self, bits: u64) -> Result<(), Error> {
        if bits > ORDINARY_BITS_MAX { self.number(bits) } else { Ok(()) }
    }

    /// Applies an operation, and charges for it like [`Self::large_number`].
    pub(crate) fn calculate(
        &mut self,
        operation: fn(&Rational, &Rational) -> Result<Rational, Error>,
        left: &Rational,
        right: &Rational,
    ) -> Result<Rational, Error> {
        self.large_number(left.bits().saturating_add(right.bits()))?;
        operation(left, right)
    }

    /// Converts a number to a decimal, at the price of finding its scale and its digits.
    pub(crate) fn decimal(&mut self, number: &Rational) -> Result<Decimal, Error> {
        self.large_number(number.bits())?;
        self.large_number(number.bits())?;
        number.to_decimal()
    }

    /// Returns the meter, for work that is not counted in steps.
    pub(crate) fn meter(&mut self) -> &mut dyn Meter {
        &mut self.meter
    }
}

/// Charges for an arithmetic operation on numbers of `bits` bits.
pub(crate) fn number(meter: &mut dyn Meter, bits: u64) -> Result<(), Error> {
    meter.spend(number_price(&meter.rules().work, bits))
}

fn number_price(prices: &WorkPrices, bits: u64) -> u64 {
    prices.number.saturating_add(size_price(prices, bits))
}

fn size_price(prices: &WorkPrices, bits: u64) -> u64 {
    let words = bits.div_ceil(64);
    words.saturating_mul(words).saturating_mul(prices.number_words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn enforces_step_limit() {
        let mut meter = WorkCounter::default();
        let limit = Rules::LATEST.mapping.steps_max;
        let mut work = Work::new(&mut meter);
        assert_eq!((0..limit).try_for_each(|_| work.step()), Ok(()));
        assert_eq!(work.step(), Err(Error::LimitExceeded { what: STEPS, limit }));
    }

    #[test]
    fn enforces_work_limit() {
        let mut meter = WorkCounter::default();
        let limit = Rules::LATEST.mapping.work_max;
        let mut work = Work::new(&mut meter);
        assert_eq!(work.spend(limit, 1), Ok(()));
        assert_eq!(work.meter().spend(1), Err(Error::LimitExceeded { what: WORK, limit }));
    }

    #[test]
    fn only_large_numbers_cost_extra() {
        for (bits, expected) in [(ORDINARY_BITS_MAX, 0), (ORDINARY_BITS_MAX + 1, 400)] {
            let mut meter = WorkCounter::default();
            Work::new(&mut meter).large_number(bits).unwrap();
            assert_eq!(meter.work, expected);
        }
    }

    #[test]
    fn charges_the_price_for_each_operation() {
        let mut meter = WorkCounter::default();
        Work::new(&mut meter).spend(7, 3).unwrap();
        assert_eq!(meter.work, 21);
    }

    #[test]
    fn charges_for_the_square_of_the_words_of_a_number() {
        for (bits, square) in [(64, 1), (65, 4), (192, 9)] {
            let mut meter = WorkCounter::default();
            Work::new(&mut meter).number_size(bits).unwrap();
            assert_eq!(meter.work, square * Rules::LATEST.work.number_words, "{bits}");
        }
    }

    #[test]
    fn private_work_grows_with_the_payload() {
        let mut meter = PrivateMeter::new(Rules::LATEST, &[0; 10]);
        let limit = 131_072 + 40_960;
        assert_eq!([limit, 1].map(|work| meter.spend(work)), [Ok(()), Err(Error::LimitExceeded { what: WORK, limit })]);
    }
}
