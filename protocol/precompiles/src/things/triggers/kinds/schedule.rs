//! The state of `AtTime` and `Every` triggers.
use crate::{
    slots::Field,
    things::{IThings::Trigger, triggers::pack},
};
use alloy_primitives::U256;

const PERIODS: Field = Field::new(0, 64);
const MISSED: Field = Field::new(64, 64);

/// The next firing of a time trigger.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Schedule {
    /// The number of periods from `startTime` to this firing.
    periods: u64,
    /// The number of firings that were missed between the previous firing and this one.
    pub(crate) missed: u64,
}

impl Schedule {
    pub(crate) fn from_word(word: U256) -> Self {
        Self { periods: PERIODS.get_u64(word), missed: MISSED.get_u64(word) }
    }

    pub(crate) fn word(self) -> U256 {
        pack([(PERIODS, self.periods), (MISSED, self.missed)])
    }

    /// Returns the time of the firing in Unix seconds.
    pub(crate) fn time(self, config: &Trigger) -> u64 {
        config.startTime.saturating_add(self.periods.saturating_mul(config.interval))
    }

    /// Returns the firing that follows if this one is delivered at `now`. Its time can be at or after `endTime`.
    pub(crate) fn following(self, config: &Trigger, now: u64) -> Self {
        let until = if config.endTime == 0 { now } else { now.min(config.endTime.saturating_sub(1)) };
        let passed = until.saturating_sub(config.startTime).checked_div(config.interval).unwrap_or_default();
        Self { periods: passed.saturating_add(1), missed: passed.saturating_sub(self.periods) }
    }
}
