//! The state of `Encountered` triggers: the latest times at which two things have reported each other.
use super::is_within_gap;
use crate::{
    slots::Field,
    things::{
        IThings::Trigger,
        triggers::{pack, to_ms},
    },
};
use alloy_primitives::U256;

/// Each thing has one half of the word. The `thing` of the trigger has the lower one.
const HALVES: [Field; 2] = [Field::new(0, 127), Field::new(127, 127)];
const HAS_NOTIFIED: Field = Field::new(254, 1);
const IS_KNOWN: Field = Field::new(0, 1);
const TIME_MS: Field = Field::new(1, 50);
const IS_UNUSED: Field = Field::new(51, 1);
const DECIDES_FROM_MS: Field = Field::new(52, 50);

/// The latest time at which a thing reported the other one.
#[derive(Debug, Clone, Copy)]
struct Report {
    time_ms: u64,
    /// Whether the report has not been part of a firing yet.
    is_unused: bool,
    /// The time from which a report of the other thing cannot match an earlier report of this one.
    decides_from_ms: u64,
}

/// The calls that a report causes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sighting {
    pub(crate) is_undecided: bool,
    /// The time of the encounter, if the trigger fires.
    pub(crate) encounter_ms: Option<u64>,
}

/// The latest reports of the two things of an `Encountered` trigger.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Encounter {
    reports: [Option<Report>; 2],
    /// Whether the previous report was undecided.
    has_notified: bool,
}

impl Encounter {
    pub(crate) fn from_word(word: U256) -> Self {
        let reports = HALVES.map(|half| half.get(word)).map(|half| {
            IS_KNOWN.is_set(half).then(|| Report {
                time_ms: TIME_MS.get_u64(half),
                is_unused: IS_UNUSED.is_set(half),
                decides_from_ms: DECIDES_FROM_MS.get_u64(half),
            })
        });
        Self { reports, has_notified: HAS_NOTIFIED.is_set(word) }
    }

    pub(crate) fn word(self) -> U256 {
        let half = |Report { time_ms, is_unused, decides_from_ms }| {
            pack([(IS_KNOWN, 1), (TIME_MS, time_ms), (IS_UNUSED, is_unused.into()), (DECIDES_FROM_MS, decides_from_ms)])
        };
        let halves = HALVES.into_iter().zip(self.reports.map(|report| report.map_or(U256::ZERO, half)));
        halves.fold(pack([(HAS_NOTIFIED, self.has_notified.into())]), |word, (field, half)| field.set(word, half))
    }

    /// Evaluates a report by `thing` or by `otherThing`. Consecutive undecided reports share a notice.
    pub(crate) fn step(&mut self, config: &Trigger, is_other_thing: bool, time_ms: u64) -> Sighting {
        let [first, second] = &mut self.reports;
        let (own, partner) = if is_other_thing { (second, first) } else { (first, second) };
        if own.is_some_and(|known| time_ms == known.time_ms) {
            return Sighting::default();
        }
        let is_late = own.is_some_and(|known| time_ms < known.time_ms);
        let is_undecided = is_late || partner.is_some_and(|report| time_ms < report.decides_from_ms);
        let has_notified = std::mem::replace(&mut self.has_notified, is_undecided);
        let mut sighting = Sighting { is_undecided: is_undecided && !has_notified, encounter_ms: None };
        if is_late {
            return sighting;
        }
        let mut is_unused = true;
        if let Some(partner) = partner.as_mut().filter(|it| is_within_gap(it.time_ms, time_ms, config.interval)) {
            // In the order of times, a later report of the partner has matched this one instead of its predecessor.
            is_unused = !partner.is_unused && time_ms >= partner.time_ms;
            sighting.encounter_ms = std::mem::take(&mut partner.is_unused).then_some(time_ms.max(partner.time_ms));
        }
        // An unused report that is replaced could still have matched any report up to the end of its interval.
        let decides_from_ms = own.map_or(0, |replaced| match replaced.is_unused {
            true if config.interval == 0 => time_ms,
            true => replaced.time_ms.saturating_add(to_ms(config.interval)).saturating_add(1).min(time_ms),
            false => replaced.time_ms,
        });
        *own = Some(Report { time_ms, is_unused, decides_from_ms });
        sighting
    }
}
