//! The state of `Threshold`, `Sustained` and `Geofence` triggers, which fire when a sequence of readings crosses a
//! limit.
use super::{Reading, Side, is_within_gap};
use crate::{
    slots::Field,
    things::{
        IThings::{FiringKind, Trigger, TriggerKind},
        triggers::{pack, to_ms},
    },
};
use alloy_primitives::U256;

const MARK_MS: Field = Field::new(0, 50);
const FIRST_MS: Field = Field::new(50, 50);
const PREVIOUS_MS: Field = Field::new(100, 50);
const COUNT: Field = Field::new(150, 16);
const HAS_FIRED: Field = Field::new(166, 1);

/// The live or the late state of one subject.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Track {
    /// The watermark. In the late state, it is the watermark at the start of the backlog.
    mark_ms: u64,
    has_fired: bool,
    run: Option<Run>,
}

/// Consecutive readings beyond the limit that have not fired a `Sustained` trigger yet.
#[derive(Debug, Clone, Copy, Default)]
struct Run {
    count: u16,
    first_ms: u64,
    previous_ms: u64,
}

impl Track {
    pub(crate) fn from_word(word: U256) -> Self {
        let count = COUNT.get(word).saturating_to();
        let run = Run { count, first_ms: FIRST_MS.get_u64(word), previous_ms: PREVIOUS_MS.get_u64(word) };
        Self { mark_ms: MARK_MS.get_u64(word), has_fired: HAS_FIRED.is_set(word), run: (count > 0).then_some(run) }
    }

    pub(crate) fn word(self) -> U256 {
        let run = self.run.unwrap_or_default();
        pack([
            (MARK_MS, self.mark_ms),
            (FIRST_MS, run.first_ms),
            (PREVIOUS_MS, run.previous_ms),
            (COUNT, run.count.into()),
            (HAS_FIRED, self.has_fired.into()),
        ])
    }

    /// Returns whether the trigger has fired and is not armed again yet.
    pub(crate) fn has_fired(self) -> bool {
        self.has_fired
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
    pub(crate) fn step(&mut self, config: &Trigger, reading: &Reading, side: Side) -> Option<FiringKind> {
        let run = self.run.take();
        if self.has_fired {
            self.has_fired = side != Side::Back;
            return (!self.has_fired && config.kind == TriggerKind::Geofence).then_some(FiringKind::Cleared);
        }
        if side != Side::Beyond {
            return None;
        }
        if config.kind == TriggerKind::Sustained {
            let run = Run::extend(run, config, reading);
            if !run.is_complete(config) {
                self.run = Some(run);
                return None;
            }
        }
        self.has_fired = true;
        Some(FiringKind::Triggered)
    }
}

impl Run {
    fn extend(run: Option<Self>, config: &Trigger, reading: &Reading) -> Self {
        let time_ms = reading.time_ms;
        match run.filter(|run| is_within_gap(run.previous_ms, time_ms, config.interval)) {
            None => Self { count: 1, first_ms: time_ms, previous_ms: time_ms },
            Some(run) if reading.has_own_time && time_ms == run.previous_ms => run,
            Some(run) => Self { count: run.count.saturating_add(1), previous_ms: time_ms, ..run },
        }
    }

    fn is_complete(self, config: &Trigger) -> bool {
        (config.minReadings != 0 && u32::from(self.count) >= config.minReadings)
            || (config.duration != 0 && self.first_ms.abs_diff(self.previous_ms) >= to_ms(config.duration))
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
        let [late, live] = [10, 20].map(|mark_ms| Track { mark_ms, has_fired: true, ..Track::default() });
        assert_eq!([10, 11].map(|time_ms| late.for_late(live, &at(time_ms)).has_fired()), [true, false]);
    }

    #[test]
    fn repeated_time_is_a_duplicate_only_if_it_comes_from_the_payload() {
        let config = Trigger { minReadings: 2, duration: 1, ..Trigger::new(TriggerKind::Sustained, [1; 4], 1, 0) };
        for (has_own_time, second) in [(true, None), (false, Some(FiringKind::Triggered))] {
            let (mut track, reading) = (Track::from_word(U256::ZERO), Reading { has_own_time, ..at(5_000) });
            assert_eq!([(); 2].map(|()| track.step(&config, &reading, Side::Beyond)), [None, second]);
        }
    }
}
