//! The state of `Threshold` and `Sustained` triggers.
use super::{Reading, Side, is_within_gap};
use crate::{
    Frame,
    slots::Field,
    things::{
        IThings::{Trigger, TriggerKind},
        triggers::{pack, to_ms},
    },
};
use alloy_primitives::U256;

const NEWEST_MS: Field = Field::new(0, 50);
const IS_RAISED: Field = Field::new(50, 1);
const IS_COMPLETE: Field = Field::new(51, 1);
const RUN_READINGS: Field = Field::new(52, 16);
const RUN_FIRST_MS: Field = Field::new(68, 50);
const RUN_LAST_MS: Field = Field::new(118, 50);
const RUN_LEAD_SECONDS: Field = Field::new(168, 38);
const HELD_MS: Field = Field::new(206, 50);

/// The state of one subject.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Latch {
    /// The time of the newest reading that has been recorded.
    pub(crate) newest_ms: u64,
    /// Whether the trigger has fired, and no reading has been back since.
    pub(crate) is_raised: bool,
    /// Whether a `Threshold` records every reading because its thing has no latest values, or has had one from the future.
    pub(crate) is_complete: bool,
    /// The time of the newest reading that has completed a sustained run, or continued an excursion after its firing.
    /// An earlier one that is back may split either in two.
    pub(crate) held_ms: u64,
    /// The number of consecutive readings beyond the limit that end with the newest one, and their first and last time.
    run_readings: u16,
    run_first_ms: u64,
    run_last_ms: u64,
    /// What is subtracted from the last time because that was in the future, or else zero.
    run_lead_seconds: u64,
}

impl Latch {
    pub(crate) fn from_word(word: U256) -> Self {
        Self {
            newest_ms: NEWEST_MS.get_u64(word),
            is_raised: IS_RAISED.is_set(word),
            is_complete: IS_COMPLETE.is_set(word),
            held_ms: HELD_MS.get_u64(word),
            run_readings: RUN_READINGS.get(word).saturating_to(),
            run_first_ms: RUN_FIRST_MS.get_u64(word),
            run_last_ms: RUN_LAST_MS.get_u64(word),
            run_lead_seconds: RUN_LEAD_SECONDS.get_u64(word),
        }
    }

    pub(crate) fn word(self) -> U256 {
        pack([
            (NEWEST_MS, self.newest_ms),
            (IS_RAISED, self.is_raised.into()),
            (IS_COMPLETE, self.is_complete.into()),
            (HELD_MS, self.held_ms),
            (RUN_READINGS, self.run_readings.into()),
            (RUN_FIRST_MS, self.run_first_ms),
            (RUN_LAST_MS, self.run_last_ms),
            (RUN_LEAD_SECONDS, self.run_lead_seconds),
        ])
    }

    /// Moves the newest time forward. `is_held` says whether the trigger was raised before that time and still is.
    pub(crate) fn advance(&mut self, time_ms: u64, is_held: bool) {
        if time_ms > self.newest_ms {
            self.newest_ms = time_ms;
            self.held_ms = if is_held { time_ms } else { self.held_ms };
        }
    }

    /// Remembers a run of several readings that has raised the trigger. A spike that never fires is forgotten.
    pub(crate) const fn hold_sustained_run(&mut self) {
        if self.is_raised && self.run_readings > 1 {
            self.held_ms = self.newest_ms;
        }
    }

    /// Returns whether a late reading may lie within an excursion, or within the current run, which can still fire.
    pub(crate) const fn may_be_split_at(self, time_ms: u64) -> bool {
        time_ms < self.held_ms || (self.run_readings > 0 && self.run_first_ms <= time_ms)
    }

    /// Evaluates a reading that has arrived in order and lies on `side` of the limit.
    pub(crate) fn step(&mut self, frame: &Frame<'_>, config: &Trigger, reading: &Reading, side: Side) {
        if side == Side::Beyond {
            self.is_raised |= config.kind == TriggerKind::Threshold || self.extend_run(frame, config, reading);
        } else {
            self.run_readings = 0;
            self.is_raised &= side == Side::Margin;
        }
    }

    /// Adds a reading to the run unless it is a duplicate, and returns whether the run is sustained.
    fn extend_run(&mut self, frame: &Frame<'_>, config: &Trigger, reading: &Reading) -> bool {
        let time_ms = reading.time_ms;
        let is_ahead = reading.present_ms(frame).is_none();
        // A time in the future counts as the block's. Further ones keep their spacing, as those of a fast clock must.
        let lead_seconds = if !is_ahead {
            0
        } else if self.run_readings > 0 && self.run_lead_seconds > 0 && time_ms >= self.run_last_ms {
            self.run_lead_seconds
        } else {
            (time_ms / 1_000).saturating_sub(frame.call().block_timestamp)
        };
        let dated_ms = time_ms.saturating_sub(to_ms(lead_seconds));
        let last_dated_ms = self.run_last_ms.saturating_sub(to_ms(self.run_lead_seconds));
        let is_close = is_within_gap(self.run_last_ms, time_ms, config.interval)
            || is_within_gap(last_dated_ms, dated_ms, config.interval);

        if self.run_readings == 0 || !is_close {
            self.run_readings = 1;
            self.run_first_ms = dated_ms;
        } else if time_ms != self.run_last_ms || !reading.has_own_time {
            self.run_readings = self.run_readings.saturating_add(1);
        }
        self.run_first_ms = self.run_first_ms.min(dated_ms);
        self.run_last_ms = time_ms;
        self.run_lead_seconds = lead_seconds;
        (config.minReadings != 0 && u32::from(self.run_readings) >= config.minReadings)
            || (config.duration != 0 && dated_ms.saturating_sub(self.run_first_ms) >= to_ms(config.duration))
    }
}
