//! The state of `Colocated` and `Encountered` triggers, which relate two things.
use super::{Side, is_within_gap};
use crate::{
    slots::Field,
    things::{IThings::Trigger, geodesy::Position, triggers::pack},
};
use alloy_primitives::U256;

/// Each thing has one half of the word. The `thing` of the trigger has the lower one.
const HALVES: [Field; 2] = [Field::new(0, 127), Field::new(127, 127)];
const HAS_FIRED: Field = Field::new(254, 1);
const IS_KNOWN: Field = Field::new(0, 1);
const TIME_MS: Field = Field::new(1, 50);
const LATITUDE: Field = Field::new(51, 32);
const LONGITUDE: Field = Field::new(83, 32);
const IS_UNUSED: Field = Field::new(51, 1);
// A waypoint has these in place of the second half.
const NUMBER: Field = Field::new(127, 63);
const ODOMETER_MM: Field = Field::new(190, 64);
/// What each move adds to an odometer besides its length, because chords are rounded down.
const ROUNDING_MM: u64 = 2;

/// Returns the values of the reporting thing and of its partner.
fn own_and_partner<T>([first, second]: &mut [T; 2], is_other_thing: bool) -> (&mut T, &mut T) {
    if is_other_thing { (second, first) } else { (first, second) }
}

fn join([first, second]: [U256; 2]) -> U256 {
    HALVES[1].set(HALVES[0].set(U256::ZERO, first), second)
}

/// A position with its time in Unix milliseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Fix {
    pub(crate) position: Position,
    pub(crate) time_ms: u64,
}

impl Fix {
    fn from_half(half: U256) -> Option<Self> {
        let coordinate = |field: Field| i64::from(field.get(half).saturating_to::<u32>().cast_signed());
        let position = Position { latitude: coordinate(LATITUDE), longitude: coordinate(LONGITUDE) };
        IS_KNOWN.is_set(half).then_some(Self { position, time_ms: TIME_MS.get_u64(half) })
    }

    fn half(self) -> U256 {
        pack([
            (IS_KNOWN, 1),
            (TIME_MS, self.time_ms),
            (LATITUDE, self.position.latitude.cast_unsigned()),
            (LONGITUDE, self.position.longitude.cast_unsigned()),
        ])
    }
}

/// A position in the trail of `otherThing`, or an instance's position with the place in the trail that it has reached.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Waypoint {
    pub(crate) fix: Option<Fix>,
    /// The number of positions of `otherThing` so far.
    pub(crate) number: u64,
    /// At least the length of the path through those positions, modulo 2^64.
    odometer_mm: u64,
    has_fired: bool,
}

impl Waypoint {
    pub(crate) fn from_word(word: U256) -> Self {
        let (number, odometer_mm) = (NUMBER.get_u64(word), ODOMETER_MM.get_u64(word));
        Self { fix: Fix::from_half(word), number, odometer_mm, has_fired: HAS_FIRED.is_set(word) }
    }

    pub(crate) fn word(self) -> U256 {
        self.pair().word() | pack([(NUMBER, self.number), (ODOMETER_MM, self.odometer_mm)])
    }

    /// Returns the next waypoint of the trail, or `None` if the position is older than this one.
    pub(crate) fn next(self, position: Position, time_ms: u64) -> Option<Self> {
        let from = self.fix.filter(|fix| fix.position != position);
        let moved_mm = from.map_or(0, |fix| fix.position.chord_mm(position).saturating_add(ROUNDING_MM));
        self.fix.is_none_or(|fix| fix.time_ms <= time_ms).then_some(Self {
            fix: Some(Fix { position, time_ms }),
            number: self.number.saturating_add(1),
            odometer_mm: self.odometer_mm.wrapping_add(moved_mm),
            ..self
        })
    }

    /// Returns whether `otherThing` has moved far enough on its way to `newest` to have fired or armed this instance.
    pub(crate) fn is_within_reach(self, config: &Trigger, newest: Self) -> bool {
        let Some((own, other)) = self.fix.zip(newest.fix) else { return false };
        let (apart, moved) = (own.position.chord_mm(other.position), newest.odometer_mm.wrapping_sub(self.odometer_mm));
        match self.has_fired {
            true => Side::of_distance(config, apart.saturating_add(moved)) == Side::Back,
            false => Side::of_distance(config, apart.saturating_sub(moved)) == Side::Beyond,
        }
    }

    /// Returns the state of an instance's pair, without a position of `otherThing`.
    pub(crate) fn pair(self) -> Colocation {
        Colocation { fixes: [self.fix, None], has_fired: self.has_fired }
    }
}

/// The latest positions of the two things of a `Colocated` trigger.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Colocation {
    fixes: [Option<Fix>; 2],
    has_fired: bool,
}

impl Colocation {
    pub(crate) fn from_word(word: U256) -> Self {
        Self { fixes: HALVES.map(|half| Fix::from_half(half.get(word))), has_fired: HAS_FIRED.is_set(word) }
    }

    pub(crate) fn word(self) -> U256 {
        HAS_FIRED.set_u64(join(self.fixes.map(|fix| fix.map_or(U256::ZERO, Fix::half))), self.has_fired.into())
    }

    pub(crate) fn with_other_thing_at(self, newest: Waypoint) -> Self {
        Self { fixes: [self.fixes[0], newest.fix], ..self }
    }

    /// Returns the state of an instance that has followed the trail up to `newest`.
    pub(crate) fn waypoint(self, newest: Waypoint) -> Waypoint {
        Waypoint { fix: self.fixes[0], has_fired: self.has_fired, ..newest }
    }

    /// Evaluates a position of `thing` or of `otherThing`, and returns whether the trigger fires.
    pub(crate) fn step(&mut self, config: &Trigger, is_other_thing: bool, position: Position, time_ms: u64) -> bool {
        let (own, partner) = own_and_partner(&mut self.fixes, is_other_thing);
        if own.is_some_and(|known| time_ms < known.time_ms) {
            return false;
        }
        *own = Some(Fix { position, time_ms });
        let Some(partner) = partner.filter(|partner| is_within_gap(partner.time_ms, time_ms, config.interval)) else {
            return false;
        };
        match Side::of_distance(config, position.chord_mm(partner.position)) {
            Side::Beyond => !std::mem::replace(&mut self.has_fired, true),
            Side::Margin => false,
            Side::Back => {
                self.has_fired = false;
                false
            }
        }
    }
}

/// The latest time at which a thing reported the other one.
#[derive(Debug, Clone, Copy)]
struct Report {
    time_ms: u64,
    /// Whether the report has not been part of a firing yet.
    is_unused: bool,
}

/// The latest reports of the two things of an `Encountered` trigger.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Encounter([Option<Report>; 2]);

impl Encounter {
    pub(crate) fn from_word(word: U256) -> Self {
        Self(HALVES.map(|half| half.get(word)).map(|half| {
            IS_KNOWN.is_set(half).then(|| Report { time_ms: TIME_MS.get_u64(half), is_unused: IS_UNUSED.is_set(half) })
        }))
    }

    pub(crate) fn word(self) -> U256 {
        let half =
            |report: Report| pack([(IS_KNOWN, 1), (TIME_MS, report.time_ms), (IS_UNUSED, report.is_unused.into())]);
        join(self.0.map(|report| report.map_or(U256::ZERO, half)))
    }

    /// Evaluates a report by `thing` or by `otherThing`. Returns the time of the encounter if the trigger fires.
    pub(crate) fn step(&mut self, config: &Trigger, is_other_thing: bool, time_ms: u64) -> Option<u64> {
        let (own, partner) = own_and_partner(&mut self.0, is_other_thing);
        if own.is_some_and(|known| time_ms <= known.time_ms) {
            return None;
        }
        let partner = partner.as_mut();
        let partner =
            partner.filter(|report| report.is_unused && is_within_gap(report.time_ms, time_ms, config.interval));
        *own = Some(Report { time_ms, is_unused: partner.is_none() });
        let partner = partner?;
        partner.is_unused = false;
        Some(time_ms.max(partner.time_ms))
    }
}
