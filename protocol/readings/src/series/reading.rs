//! The encoding of readings, which `contracts/terms/Readings.sol` decodes.
use alloy_primitives::{I256, U256, keccak256};
use pervade_semantics::{Observation, TimeSource, ValueKind};
use smallvec::SmallVec;

/// One reading, as terms see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reading {
    /// The event time in Unix seconds, up to [`Self::TIME_MAX`].
    pub time: u64,
    /// A number at the scale of its property, 0 or 1, or the result of [`text`] or [`position`].
    pub value: i128,
    /// A combination of the flags below.
    pub flags: u8,
}

impl Reading {
    /// Messages may be missing before this reading, because the device skipped a sequence number or rebooted.
    pub const AFTER_GAP: u8 = 1;
    /// The time is that of a gateway, not the device's own.
    pub const GATEWAY_TIME: u8 = 2;
    /// The source has another value for the same millisecond.
    pub const CONFLICT: u8 = 4;
    /// This is the declared first value of a meter that has replaced the previous one.
    pub const NEW_DEVICE: u8 = 8;
    /// The latest time that a word can hold.
    pub const TIME_MAX: u64 = (1 << 40) - 1;

    /// Returns whether any of the flags is set.
    pub const fn has(self, flags: u8) -> bool {
        self.flags & flags != 0
    }

    /// Returns the word with the value in bits 128 to 255, the time in bits 8 to 47, and the flags in bits 0 to 7.
    pub fn word(self) -> U256 {
        let low = (self.time.min(Self::TIME_MAX) << 8) | u64::from(self.flags);
        U256::from_limbs([low, 0, self.value as u64, (self.value >> 64) as u64])
    }
}

/// Returns the value that stands for a text or bytes, which is the first half of the Keccak-256 hash.
pub fn text(content: impl AsRef<[u8]>) -> i128 {
    halves(keccak256(content).into())[0]
}

/// Returns the value that stands for a WGS 84 position in units of 1e-7 degrees.
pub fn position(latitude: i64, longitude: i64) -> i128 {
    (i128::from(latitude) << 64) | i128::from(longitude.cast_unsigned())
}

/// Returns the value of a reading from the fields of an [`Observation`], or `None` if it does not fit.
pub fn value_of(kind: ValueKind, number: I256, data: &[u8]) -> Option<i128> {
    match kind {
        ValueKind::Number | ValueKind::Bool => number.try_into().ok(),
        ValueKind::Text | ValueKind::Bytes => Some(text(data)),
        ValueKind::Position => {
            let [latitude, longitude] = halves(number.into_raw());
            Some(position(latitude.try_into().ok()?, longitude.try_into().ok()?))
        }
    }
}

/// Returns the high and the low half of a word.
fn halves(word: U256) -> [i128; 2] {
    let [a, b, c, d] = word.into_limbs().map(i128::from);
    [(d << 64) | c, (b << 64) | a]
}

/// One value of a source's property in a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sample {
    /// The event time in Unix milliseconds.
    pub time_ms: u64,
    /// The origin of the time.
    pub time_source: TimeSource,
    /// The result of [`value_of`].
    pub value: Option<i128>,
}

/// The samples of one message. Nearly all messages have one, which needs no allocation.
pub type Samples = SmallVec<[Sample; 1]>;

impl From<&Observation> for Sample {
    fn from(it: &Observation) -> Self {
        Self { time_ms: it.time_ms, time_source: it.time_source, value: value_of(it.kind, it.number, &it.data) }
    }
}
