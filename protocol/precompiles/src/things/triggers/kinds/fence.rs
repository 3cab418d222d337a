//! The state of `Geofence` triggers.
//!
//! ```text
//! parked  parked  jump across the fence ─┬─ back at the same spot   a stray fix or a round trip: only a notice
//!                                        ├─ anywhere else           the jump fires
//!                                        └─ no fix in time          the jump fires
//! ```
//!
//! Any other crossing fires at once, so a moving tracker needs only one fix.
use super::{Fix, Side};
use crate::{
    Frame,
    slots::{Field, offset},
    things::{
        IThings::FiringKind,
        Result,
        geodesy::Position,
        triggers::{pack, to_ms},
    },
};
use alloy_primitives::U256;
use pervade_chainspec::params::THINGS_ADDRESS;

const NEWEST_MS: Field = Field::new(0, 50);
const IS_INSIDE: Field = Field::new(50, 1);
const HAS_JUMP: Field = Field::new(51, 1);
const CROSSED_MS: Field = Field::new(52, 50);
const KNOWN: [Field; 2] = [Field::new(102, 1), Field::new(103, 1)];
const HAS_LEFT: Field = Field::new(104, 1);
const AWAY_SECONDS: Field = Field::new(105, 23);
/// The longest absence that fits into its field, 97 days.
const AWAY_SECONDS_MAX: u64 = (1 << 23) - 1;
const POSITIONS: [Field; 2] = [Field::new(128, 64), Field::new(192, 64)];
/// The offset of the jump's word, which starts with its fix. The two words before it belong to the timer.
const JUMP: u64 = 3;
const DEADLINE: Field = Field::new(128, 64);

/// A firing's kind and fix.
pub(crate) type Crossing = (FiringKind, Fix);

/// The state of one subject.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Fence {
    pub(crate) newest_ms: u64,
    pub(crate) is_inside: bool,
    /// The time of the fix that has last changed `is_inside`. A fix from the future counts as no later than the newest.
    crossed_ms: u64,
    /// Whether any stay has ended.
    has_left: bool,
    /// The whole seconds between the last exit and the current stay, or zero outside a stay.
    away_seconds: u64,
    /// The last two accepted positions, newest first.
    recent: [Option<Position>; 2],
    /// The crossing that may be a stray fix, with the Unix second at which it fires unless another fix has arrived.
    jump: Option<(Fix, u64)>,
}

impl Fence {
    pub(crate) fn load(frame: &mut Frame<'_>, slot: U256) -> Result<Self> {
        let word = frame.load(THINGS_ADDRESS, slot)?;
        let jump = if HAS_JUMP.is_set(word) { frame.load(THINGS_ADDRESS, offset(slot, JUMP))? } else { U256::ZERO };
        let recent = |known: Field, bits: Field| known.is_set(word).then(|| Position::from_bits(bits.get_u64(word)));
        Ok(Self {
            newest_ms: NEWEST_MS.get_u64(word),
            is_inside: IS_INSIDE.is_set(word),
            crossed_ms: CROSSED_MS.get_u64(word),
            has_left: HAS_LEFT.is_set(word),
            away_seconds: AWAY_SECONDS.get_u64(word),
            recent: [recent(KNOWN[0], POSITIONS[0]), recent(KNOWN[1], POSITIONS[1])],
            jump: Fix::from_word(jump).map(|fix| (fix, DEADLINE.get_u64(jump))),
        })
    }

    pub(crate) fn store(self, frame: &mut Frame<'_>, slot: U256) -> Result<()> {
        if let Some((fix, deadline)) = self.jump {
            frame.store(THINGS_ADDRESS, offset(slot, JUMP), DEADLINE.set_u64(fix.word(), deadline))?;
        }
        let word = pack([
            (NEWEST_MS, self.newest_ms),
            (IS_INSIDE, self.is_inside.into()),
            (HAS_JUMP, self.jump.is_some().into()),
            (CROSSED_MS, self.crossed_ms),
            (HAS_LEFT, self.has_left.into()),
            (AWAY_SECONDS, self.away_seconds),
            (KNOWN[0], self.recent[0].is_some().into()),
            (KNOWN[1], self.recent[1].is_some().into()),
            (POSITIONS[0], self.recent[0].map_or(0, Position::bits)),
            (POSITIONS[1], self.recent[1].map_or(0, Position::bits)),
        ]);
        frame.store(THINGS_ADDRESS, slot, word)
    }

    /// Returns the Unix second at which a waiting jump fires.
    pub(crate) fn deadline(self) -> Option<u64> {
        self.jump.map(|(_, deadline)| deadline)
    }

    /// Returns the kind of firing for a late fix: one inside, or one outside during the current stay.
    pub(crate) fn late_kind(self, time_ms: u64, side: Side) -> Option<FiringKind> {
        match side {
            Side::Beyond => Some(FiringKind::Triggered),
            Side::Back if self.is_inside && time_ms > self.crossed_ms => Some(FiringKind::Cleared),
            _ => None,
        }
    }

    /// Returns whether a late fix may show that a stay which has ended was two.
    pub(crate) fn may_split_earlier_stay(self, time_ms: u64, side: Side) -> bool {
        let left_ms = self.crossed_ms.saturating_sub(to_ms(self.away_seconds));
        side == Side::Back && self.has_left && time_ms < left_ms
    }

    /// Assumes that a stay has ended as late as the known fixes allow, because earlier ones are unknown.
    pub(crate) const fn assume_earlier_stay(&mut self) {
        if !self.has_left && !self.is_inside {
            self.crossed_ms = self.newest_ms;
        }
        self.has_left = true;
    }

    /// Returns whether a fix repeats the newest one, so that it says nothing about a stay or a jump.
    pub(crate) fn is_duplicate(self, fix: Fix) -> bool {
        let newest = self.jump.map(|(jump, _)| jump.position).or(self.recent[0]);
        let repeats_jump = self.jump.is_some_and(|(jump, _)| jump == fix);
        repeats_jump || (fix.time_ms == self.newest_ms && newest == Some(fix.position))
    }

    /// Removes and returns the jump if the next fix, on `side` of the fence, is back at the parked position.
    pub(crate) fn take_stray(&mut self, frame: &mut Frame<'_>, fix: Fix, side: Side) -> Result<Option<Fix>> {
        let is_back = self.jump.is_some() && !self.is_crossed_by(side) && is_near(frame, fix.position, self.recent[0])?;
        Ok(self.jump.take_if(|_| is_back).map(|(jump, _)| jump))
    }

    /// Evaluates a fix that has arrived in order and lies on `side` of the fence, after [`Self::take_stray`].
    /// `present_ms` is its time, unless that is in the future.
    pub(crate) fn step(
        &mut self,
        frame: &mut Frame<'_>,
        fix: Fix,
        present_ms: Option<u64>,
        side: Side,
    ) -> Result<Vec<Crossing>> {
        let mut crossings = Vec::new();
        if let Some((jump, _)) = self.jump.take() {
            crossings.push(self.cross(jump));
        }
        let pause_seconds = fix.time_ms.saturating_sub(self.newest_ms) / 1_000;
        self.newest_ms = present_ms.unwrap_or(self.newest_ms);
        if !self.is_crossed_by(side) {
            self.recent = [Some(fix.position), self.recent[0]];
        } else if let Some(deadline) = self.deadline_if_stray(frame, fix, pause_seconds)? {
            self.jump = Some((fix, deadline));
        } else {
            crossings.push(self.cross(fix));
        }
        Ok(crossings)
    }

    /// Accepts a jump that no fix has followed by its deadline. `now` is a Unix second.
    pub(crate) fn expire(&mut self, now: u64) -> Option<Crossing> {
        let (jump, _) = self.jump.take_if(|(_, deadline)| *deadline <= now)?;
        Some(self.cross(jump))
    }

    fn is_crossed_by(self, side: Side) -> bool {
        side == if self.is_inside { Side::Back } else { Side::Beyond }
    }

    fn cross(&mut self, fix: Fix) -> Crossing {
        self.has_left |= self.is_inside;
        self.is_inside = !self.is_inside;
        let time_ms = fix.time_ms.min(self.newest_ms);
        let seconds = time_ms.saturating_sub(self.crossed_ms) / 1_000;
        self.away_seconds = if self.is_inside && self.has_left { seconds.min(AWAY_SECONDS_MAX) } else { 0 };
        self.crossed_ms = time_ms;
        self.recent = [Some(fix.position), self.recent[0]];
        (if self.is_inside { FiringKind::Triggered } else { FiringKind::Cleared }, fix)
    }

    /// Returns the Unix second until which a crossing waits for the next fix, if it is a parked tracker's jump.
    fn deadline_if_stray(self, frame: &mut Frame<'_>, fix: Fix, pause_seconds: u64) -> Result<Option<u64>> {
        let limits = &frame.rules().limits;
        let wait_seconds = pause_seconds.saturating_mul(2).max(limits.stray_wait_seconds_min);
        // A tracker that reports this rarely can make a real round trip between two fixes.
        let Some(spot) = self.recent[0].filter(|_| wait_seconds <= limits.stray_wait_seconds_max) else {
            return Ok(None);
        };
        let may_be_stray = is_near(frame, spot, self.recent[1])? && !is_near(frame, spot, Some(fix.position))?;
        Ok(may_be_stray.then(|| frame.call().block_timestamp.saturating_add(wait_seconds)))
    }
}

/// Returns whether two positions differ by no more than the noise of a parked tracker.
fn is_near(frame: &mut Frame<'_>, position: Position, other: Option<Position>) -> Result<bool> {
    let Some(other) = other else { return Ok(false) };
    frame.charge(frame.rules().gas.distance)?;
    Ok(position.chord_mm(other) <= u64::from(frame.rules().limits.position_noise_meters).saturating_mul(1_000))
}
