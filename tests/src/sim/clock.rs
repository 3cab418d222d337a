//! The simulated wall clock of a node.
use super::schedule::{Micros, SECOND};

/// The Unix time of the genesis block in seconds, which is the earliest block timestamp.
pub const GENESIS_UNIX_SECONDS: u64 = 1_800_000_000;

/// The wall clock of one host, which has an offset and can jump. As in a real operating system, this does not affect
/// the monotonic clock that timers use.
#[derive(Debug, Clone, Copy, Default)]
pub struct Clock {
    offset: i64,
}

impl Clock {
    /// Creates a clock that is `offset` microseconds ahead. A negative offset puts it behind.
    pub fn off_by(offset: i64) -> Self {
        Self { offset }
    }

    /// Returns the offset in microseconds.
    pub fn offset(&self) -> i64 {
        self.offset
    }

    /// Sets the offset in microseconds.
    pub fn set(&mut self, offset: i64) {
        self.offset = offset;
    }

    /// Returns the host's Unix time in milliseconds.
    pub fn unix_ms(&self, now: Micros) -> u64 {
        let since_genesis = i64::try_from(now).unwrap_or(i64::MAX).saturating_add(self.offset);
        let micros = i64::try_from(GENESIS_UNIX_SECONDS * SECOND).unwrap_or(i64::MAX).saturating_add(since_genesis);
        u64::try_from(micros).unwrap_or(0) / 1_000
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_applies_its_offset() {
        let mut clock = Clock::off_by(-3_000_000);
        assert_eq!(clock.unix_ms(5 * SECOND), (GENESIS_UNIX_SECONDS + 2) * 1_000);
        clock.set(500_000);
        assert_eq!(clock.unix_ms(5 * SECOND), (GENESIS_UNIX_SECONDS + 5) * 1_000 + 500);
    }
}
