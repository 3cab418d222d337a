//! The state of `Threshold` and `Geofence` triggers, which fire when a sequence of readings crosses a limit.
//!
//! A reading *continues* an excursion if the track has fired and the reading is not back. That is wrong if a late
//! reading is back between it and the previous one, so a track remembers the times that it has *bridged* in this way.
use super::Side;
use crate::{
    slots::Field,
    things::{
        IThings::{FiringKind, Trigger, TriggerKind},
        triggers::pack,
    },
};
use alloy_primitives::U256;

const MARK_MS: Field = Field::new(0, 50);
const PREVIOUS_MS: Field = Field::new(50, 50);
const FROM_MS: Field = Field::new(100, 50);
const TO_MS: Field = Field::new(150, 50);
const FLOOR_MS: Field = Field::new(200, 50);
const HAS_FIRED: Field = Field::new(250, 1);
const HAS_OLD_BRIDGE: Field = Field::new(251, 1);
const HAS_ASCENDED: Field = Field::new(252, 1);
const HAS_DESCENDED: Field = Field::new(253, 1);
const HAS_NOTIFIED: Field = Field::new(254, 1);

/// The live or the late state of one subject.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Track {
    /// The watermark. In the late state, it is the watermark at the start of the backlog.
    mark_ms: u64,
    /// The time of the previous reading.
    previous_ms: u64,
    /// The start of the bridged times of the latest live excursion, or of the backlog.
    from_ms: u64,
    /// Their exclusive end, or zero.
    to_ms: u64,
    /// The end of the earlier live bridges, or of the earlier backlogs.
    floor_ms: u64,
    has_fired: bool,
    /// Whether any time before `floor_ms` is bridged.
    has_old_bridge: bool,
    /// The directions in which the backlog's times have moved. With both, it is unordered.
    has_ascended: bool,
    has_descended: bool,
    /// Whether the backlog has had its `Undecided` notice.
    has_notified: bool,
}

impl Track {
    pub(crate) fn from_word(word: U256) -> Self {
        Self {
            mark_ms: MARK_MS.get_u64(word),
            previous_ms: PREVIOUS_MS.get_u64(word),
            from_ms: FROM_MS.get_u64(word),
            to_ms: TO_MS.get_u64(word),
            floor_ms: FLOOR_MS.get_u64(word),
            has_fired: HAS_FIRED.is_set(word),
            has_old_bridge: HAS_OLD_BRIDGE.is_set(word),
            has_ascended: HAS_ASCENDED.is_set(word),
            has_descended: HAS_DESCENDED.is_set(word),
            has_notified: HAS_NOTIFIED.is_set(word),
        }
    }

    pub(crate) fn word(self) -> U256 {
        pack([
            (MARK_MS, self.mark_ms),
            (PREVIOUS_MS, self.previous_ms),
            (FROM_MS, self.from_ms),
            (TO_MS, self.to_ms),
            (FLOOR_MS, self.floor_ms),
            (HAS_FIRED, self.has_fired.into()),
            (HAS_OLD_BRIDGE, self.has_old_bridge.into()),
            (HAS_ASCENDED, self.has_ascended.into()),
            (HAS_DESCENDED, self.has_descended.into()),
            (HAS_NOTIFIED, self.has_notified.into()),
        ])
    }

    /// Returns whether the trigger has fired and is not armed again yet.
    pub(crate) fn has_fired(self) -> bool {
        self.has_fired
    }

    /// Returns the live state with a watermark of at least `mark_ms`.
    pub(crate) fn at_least(self, mark_ms: u64) -> Self {
        Self { mark_ms: self.mark_ms.max(mark_ms), ..self }
    }

    /// Returns whether a reading is older than the watermark of this live state.
    pub(crate) fn is_late(self, time_ms: u64) -> bool {
        time_ms < self.mark_ms
    }

    /// Evaluates a live reading that lies on `side` of the limit, and returns the kind of firing that it causes.
    pub(crate) fn step_live(&mut self, config: &Trigger, time_ms: u64, side: Side) -> Option<FiringKind> {
        if !self.has_fired && side == Side::Beyond && self.to_ms != 0 {
            *self = self.restarted(self.to_ms);
        }
        self.mark_ms = time_ms;
        self.step(config, time_ms, side)
    }

    /// Evaluates a late reading. A notice precedes its firing if two excursions may have counted as one.
    pub(crate) fn step_late(&mut self, config: &Trigger, live: Self, time_ms: u64, side: Side) -> Vec<FiringKind> {
        if time_ms > self.mark_ms {
            *self = Self { mark_ms: live.mark_ms, previous_ms: time_ms, ..self.restarted(self.mark_ms) };
        }
        let is_of_old_backlog = time_ms < self.floor_ms;
        self.has_ascended |= is_of_old_backlog || time_ms > self.previous_ms;
        self.has_descended |= is_of_old_backlog || time_ms < self.previous_ms;
        let is_undecided = match side {
            Side::Back => live.may_bridge(time_ms) || self.may_bridge(time_ms),
            Side::Margin | Side::Beyond => self.has_fired && self.has_ascended && self.has_descended,
        };
        let notice = (is_undecided && !self.has_notified).then_some(FiringKind::Undecided);
        self.has_notified |= is_undecided;
        notice.into_iter().chain(self.step(config, time_ms, side)).collect()
    }

    /// Returns an armed state that only knows whether a time before `floor_ms` is bridged.
    fn restarted(self, floor_ms: u64) -> Self {
        Self { floor_ms, has_old_bridge: self.has_old_bridge || self.to_ms != 0, ..Self::default() }
    }

    fn may_bridge(self, time_ms: u64) -> bool {
        (self.from_ms..self.to_ms).contains(&time_ms) || (self.has_old_bridge && time_ms < self.floor_ms)
    }

    fn step(&mut self, config: &Trigger, time_ms: u64, side: Side) -> Option<FiringKind> {
        let previous_ms = std::mem::replace(&mut self.previous_ms, time_ms);
        if self.has_fired {
            self.has_fired = side != Side::Back;
            if self.has_fired {
                let from_ms = previous_ms.min(time_ms);
                self.from_ms = if self.to_ms == 0 { from_ms } else { self.from_ms.min(from_ms) };
                self.to_ms = self.to_ms.max(previous_ms).max(time_ms);
            }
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
    use FiringKind::{Triggered, Undecided};
    use Side::{Back, Beyond, Margin};
    use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};

    fn calls(readings: &[(u64, Side)]) -> Vec<FiringKind> {
        let config = Trigger::new(TriggerKind::Threshold, [1; 4], 1, 0);
        let (mut words, mut kinds) = ([U256::ZERO; 2], Vec::<FiringKind>::new());
        for &(time_ms, side) in readings {
            let [mut live, mut late] = words.map(Track::from_word);
            if live.is_late(time_ms) {
                kinds.extend(late.step_late(&config, live, time_ms, side));
            } else {
                kinds.extend(live.step_live(&config, time_ms, side));
            }
            words = [live.word(), late.word()];
        }
        kinds
    }

    #[test]
    fn new_backlog_starts_after_the_watermark_of_the_last_one() {
        let count = |time_ms: u64| calls(&[(10, Back), (5, Beyond), (20, Back), (time_ms, Beyond)]).len();
        assert_eq!([count(10), count(11)], [1, 2]);
    }

    /// The checker sorts the readings, and knows nothing of bridges.
    #[test]
    fn excursions_that_late_readings_separate_all_fire_or_cause_a_notice() {
        let (mut random, mut has_merged) = (StdRng::seed_from_u64(0), false);
        for _ in 0..5_000 {
            let (mut times, mut newest) = ([1_u64, 2, 3, 4, 5, 6, 7], 0_u64);
            times.shuffle(&mut random);
            let mut readings = times.map(|time_ms| {
                newest = newest.max(time_ms);
                let side = if random.random_ratio(1, 4) { Margin } else { Beyond };
                (time_ms, if time_ms < newest && random.random_ratio(1, 2) { Back } else { side })
            });
            let kinds = calls(&readings);
            readings.sort_unstable();
            let excursions = readings.split(|it| it.1 == Back).filter(|part| part.iter().any(|it| it.1 == Beyond));
            if excursions.count() > kinds.iter().filter(|kind| **kind == Triggered).count() {
                assert!(kinds.contains(&Undecided), "{readings:?} in the order {times:?}");
                has_merged = true;
            }
        }
        assert!(has_merged);
    }

    #[test]
    fn backlog_between_two_live_excursions_causes_no_notice() {
        let readings = [(1, Beyond), (2, Beyond), (5, Back), (6, Beyond), (7, Beyond), (3, Back), (4, Back)];
        assert_eq!(calls(&readings), [Triggered; 2]);
    }
}
