//! [`Reading`]: a value that triggers evaluate.
use crate::{
    Frame,
    slots::Field,
    things::{Result, geodesy::Position, observations::latest_ms, triggers::pack},
};
use alloy_primitives::{B256, I256, Keccak256, U256, b256, keccak256};
use pervade_semantics::{Observation, TimeSource, ValueKind};
use std::collections::BTreeMap;

/// The hash of `urn:pervade:position/accuracy`, the radius in meters of the position with the same subject and time.
const ACCURACY: B256 = b256!("0xdc83c1949b351465640095f2406ca72cd18a9022aec86a3641a35896837c68a1");

/// A value that triggers evaluate.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reading {
    pub(crate) subject: B256,
    pub(crate) property: B256,
    pub(crate) kind: ValueKind,
    /// The value in units of 10^`exponent`, or a packed position.
    pub(crate) value: I256,
    pub(crate) exponent: i8,
    /// The event time in Unix milliseconds.
    pub(crate) time_ms: u64,
    /// Whether the time comes from the payload instead of the message.
    pub(crate) has_own_time: bool,
    /// The time that decides whether the reading is late. For a whole message, it is the newest time of its readings.
    pub(crate) event_ms: u64,
    /// Whether an equal reading of the same device is a repeat, because it has its own time and no sequence number.
    pub(crate) may_be_repeated: bool,
    /// A hash of the content that `value` does not hold, or zero.
    pub(crate) digest: u64,
    /// The accuracy of a position in meters, or zero if the device has stated none.
    pub(crate) accuracy_meters: u32,
    /// The time of the property's latest value before this reading, or zero. It is `None` without latest values.
    pub(crate) latest_ms: Option<u64>,
    /// Whether the thing's latest values will remember this reading's time or a later one.
    pub(crate) is_remembered: bool,
}

impl Reading {
    /// Returns the reading without a value that stands for a whole message.
    pub(crate) const fn of_message(subject: B256, time_ms: u64) -> Self {
        Self {
            subject,
            property: B256::ZERO,
            kind: ValueKind::Number,
            value: I256::ZERO,
            exponent: 0,
            time_ms,
            has_own_time: false,
            event_ms: time_ms,
            may_be_repeated: false,
            digest: 0,
            accuracy_meters: 0,
            latest_ms: None,
            is_remembered: false,
        }
    }

    /// Returns the readings of a message's observations. A signed message has a sequence number.
    pub(crate) fn of_observations(observations: &[Observation], is_signed: bool) -> Vec<Self> {
        let readings = observations.iter().map(Self::from);
        Self::with_accuracy(readings.map(|it| Self { may_be_repeated: it.has_own_time && !is_signed, ..it }))
    }

    /// Like [`Self::of_message`], but describes the message's readings too.
    pub(crate) fn of_all(subject: B256, time_ms: u64, readings: &[Self]) -> Self {
        let may_be_repeated = !readings.is_empty() && readings.iter().all(|reading| reading.may_be_repeated);
        let mut hasher = Keccak256::new();
        readings.iter().filter(|_| may_be_repeated).for_each(|reading| hasher.update(reading.identity()));
        Self {
            event_ms: readings.iter().map(|reading| reading.time_ms).max().unwrap_or(time_ms),
            may_be_repeated,
            digest: if may_be_repeated { low_bits(hasher.finalize()) } else { 0 },
            ..Self::of_message(subject, time_ms)
        }
    }

    /// Returns the bytes that a reading shares with its repeats and with no other reading.
    fn identity(&self) -> Vec<u8> {
        let value = self.value.to_be_bytes::<32>();
        let [time, digest] = [self.event_ms, self.digest].map(u64::to_be_bytes);
        [&self.subject[..], &self.property[..], &value, &self.exponent.to_be_bytes(), &time, &digest].concat()
    }

    /// Returns a nonzero hash that a reading shares with its repeats.
    pub(crate) fn fingerprint(&self, frame: &mut Frame<'_>) -> Result<u64> {
        Ok(low_bits(frame.keccak(&self.identity())?).max(1))
    }

    /// Gives each reading of one message the accuracy that the message states for its subject and time.
    pub(crate) fn with_accuracy(readings: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut readings = Vec::from_iter(readings);
        let mut accuracies = BTreeMap::<_, u32>::new();
        for stated in readings.iter().filter(|it| it.property == ACCURACY && it.kind == ValueKind::Number) {
            let meters = accuracies.entry((stated.subject, stated.time_ms)).or_default();
            *meters = stated.whole_units().max(*meters);
        }
        for reading in &mut readings {
            reading.accuracy_meters = accuracies.get(&(reading.subject, reading.time_ms)).copied().unwrap_or_default();
        }
        readings
    }

    /// Returns a number without its fraction, limited to the range of the result.
    fn whole_units(&self) -> u32 {
        let number: u128 = self.value.max(I256::ZERO).into_raw().saturating_to();
        let factor = 10_u128.saturating_pow(self.exponent.unsigned_abs().into());
        let units = if self.exponent < 0 { number.checked_div(factor) } else { Some(number.saturating_mul(factor)) };
        u32::try_from(units.unwrap_or_default()).unwrap_or(u32::MAX)
    }

    /// Returns the time, unless it lies in the future. One wrong timestamp must not make the next readings late.
    pub(crate) fn present_ms(&self, frame: &Frame<'_>) -> Option<u64> {
        (self.time_ms <= latest_ms(frame)).then_some(self.time_ms)
    }

    /// Returns the millimeters by which a position's accuracy is worse than the noise of any satellite fix.
    pub(crate) fn doubt_mm(&self, frame: &Frame<'_>) -> u64 {
        let meters = self.accuracy_meters.saturating_sub(frame.rules().limits.position_noise_meters);
        u64::from(meters).saturating_mul(1_000)
    }
}

impl From<&Observation> for Reading {
    fn from(observation: &Observation) -> Self {
        Self {
            property: observation.property,
            kind: observation.kind,
            value: observation.number,
            exponent: observation.exponent,
            has_own_time: observation.time_source == TimeSource::Payload,
            digest: if observation.data.is_empty() { 0 } else { low_bits(keccak256(&observation.data)) },
            ..Self::of_message(observation.subject, observation.time_ms)
        }
    }
}

fn low_bits(hash: B256) -> u64 {
    U256::from_be_bytes(hash.0).wrapping_to()
}

const POSITION: Field = Field::new(0, 64);
const TIME_MS: Field = Field::new(64, 50);
const IS_KNOWN: Field = Field::new(114, 1);

/// A position with its time in Unix milliseconds. It takes the low 115 bits of a word.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fix {
    pub(crate) position: Position,
    pub(crate) time_ms: u64,
}

impl Fix {
    pub(crate) fn from_word(word: U256) -> Option<Self> {
        let position = Position::from_bits(POSITION.get_u64(word));
        IS_KNOWN.is_set(word).then(|| Self { position, time_ms: TIME_MS.get_u64(word) })
    }

    pub(crate) fn word(self) -> U256 {
        pack([(POSITION, self.position.bits()), (TIME_MS, self.time_ms), (IS_KNOWN, 1)])
    }

    /// Returns the reading that a firing reports for this fix.
    pub(crate) fn reading(self, subject: B256) -> Reading {
        Reading {
            kind: ValueKind::Position,
            value: self.position.pack(),
            exponent: Position::EXPONENT,
            ..Reading::of_message(subject, self.time_ms)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::keccak256;

    #[test]
    fn accuracy_belongs_to_the_readings_with_its_subject_and_time() {
        let position = Reading::of_message(B256::ZERO, 5);
        let property = keccak256("urn:pervade:position/accuracy");
        for (number, exponent, meters) in [(129, -1, 12), (3, 3, 3_000), (-1, 0, 0), (1, 127, u32::MAX), (1, -128, 0)] {
            let stated = Reading { property, value: I256::unchecked_from(number), exponent, ..position };
            let others = [Reading { time_ms: 6, ..position }, Reading { subject: B256::repeat_byte(1), ..position }];
            let readings = Reading::with_accuracy([position, others[0], others[1], stated]);
            assert_eq!([0, 1, 2].map(|index| readings[index].accuracy_meters), [meters, 0, 0]);
        }
    }
}
