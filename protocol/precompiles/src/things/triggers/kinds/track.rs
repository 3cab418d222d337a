//! The state of `Threshold` and `Geofence` triggers, which fire when a sequence of readings crosses a limit.
use super::{Reading, Side};
use crate::{
    slots::Field,
    things::{
        IThings::{FiringKind, Trigger, TriggerKind},
        triggers::pack,
    },
};
use alloy_primitives::U256;

const MARK_MS: Field = Field::new(0, 50);
const HAS_FIRED: Field = Field::new(166, 1);

/// The live or the late state of one subject.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Track {
    /// The watermark. In the late state, it is the watermark at the start of the backlog.
    mark_ms: u64,
    has_fired: bool,
}

impl Track {
    pub(crate) fn from_word(word: U256) -> Self {
        Self { mark_ms: MARK_MS.get_u64(word), has_fired: HAS_FIRED.is_set(word) }
    }

    pub(crate) fn word(self) -> U256 {
        pack([(MARK_MS, self.mark_ms), (HAS_FIRED, self.has_fired.into())])
    }

    /// Returns whether the trigger has fired and is not armed again yet.
    pub(crate) fn has_fired(self) -> bool {
        self.has_fired
    }

    /// Returns the live state with a watermark of at least `mark_ms`.
    pub(crate) fn at_least(self, mark_ms: u64) -> Self {
        Self { mark_ms: self.mark_ms.max(mark_ms), ..self }
    }

    /// Returns the live state with its watermark at the reading's time, or `None` if the reading is late.
    pub(crate) fn for_live(self, reading: &Reading) -> Option<Self> {
        (reading.time_ms >= self.mark_ms).then_some(Self { mark_ms: reading.time_ms, ..self })
    }

    /// Returns the late state in which to evaluate a late reading. It is reset if the reading starts a new backlog.
    pub(crate) fn for_late(self, live: Self, reading: &Reading) -> Self {
        if reading.time_ms > self.mark_ms { Self { mark_ms: live.mark_ms, ..Self::default() } } else { self }
    }

    /// Evaluates a reading that lies on `side` of the limit, and returns the kind of firing that it causes.
    pub(crate) fn step(&mut self, config: &Trigger, side: Side) -> Option<FiringKind> {
        if self.has_fired {
            self.has_fired = side != Side::Back;
            return (!self.has_fired && config.kind == TriggerKind::Geofence).then_some(FiringKind::Cleared);
        }
        if side != Side::Beyond {
            return None;
        }
        self.has_fired = true;
        Some(FiringKind::Triggered)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::B256;

    fn at(time_ms: u64) -> Reading {
        Reading::of_message(B256::ZERO, time_ms)
    }

    #[test]
    fn new_backlog_starts_after_the_watermark_of_the_last_one() {
        let [late, live] = [10, 20].map(|mark_ms| Track { mark_ms, has_fired: true });
        assert_eq!([10, 11].map(|time_ms| late.for_late(live, &at(time_ms)).has_fired()), [true, false]);
    }
}
