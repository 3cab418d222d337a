//! Metering: work is charged before it is performed, so that the caller can abort it.
use crate::error::{Error, STEPS};
use pervade_rules::{MappingLimits, Rules, WorkPrices};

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

/// The accounting for one run. It charges a [`Meter`] and enforces `steps_max`.
pub(crate) struct Work<'a> {
    meter: &'a mut dyn Meter,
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
        Self { prices: &meter.rules().work, limits, meter, steps: 0, now_ms: 0 }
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
        number(self.meter, bits)
    }

    /// Charges the part of [`Self::number`] that depends on the size.
    pub(crate) fn number_size(&mut self, bits: u64) -> Result<(), Error> {
        self.meter.spend(size_price(self.prices, bits))
    }

    /// Returns the underlying meter, for work that is not counted in steps.
    pub(crate) fn meter(&mut self) -> &mut dyn Meter {
        self.meter
    }
}

/// Charges for an arithmetic operation on numbers of `bits` bits.
pub(crate) fn number(meter: &mut dyn Meter, bits: u64) -> Result<(), Error> {
    let prices = &meter.rules().work;
    meter.spend(prices.number.saturating_add(size_price(prices, bits)))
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
        let (mut meter, limit) = (WorkCounter::default(), Rules::LATEST.mapping.steps_max);
        let mut work = Work::new(&mut meter);
        assert_eq!((0..limit).try_for_each(|_| work.step()), Ok(()));
        assert_eq!(work.step(), Err(Error::LimitExceeded { what: STEPS, limit }));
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
}
