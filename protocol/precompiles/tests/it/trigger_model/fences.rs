//! The part of the model that evaluates `Geofence` triggers. Unlike the precompile, it keeps every accepted fix.
use pervade_contracts::IThings::{Firing, FiringKind};

/// The shortest wait for the fix after a jump, in seconds. The histories end or are drawn again before it has passed.
pub const WAIT_SECONDS: u64 = 60;
/// The longest pause after which a crossing can be a jump, in seconds.
const PAUSE_SECONDS_MAX: u64 = 5_400;

#[derive(Default)]
pub struct Fence {
    accepted: Vec<Firing>,
    /// The times of all entries and exits.
    crossings_ms: Vec<u64>,
    /// The time of the fix with which the current stay has begun.
    entered_ms: Option<u64>,
    /// The crossing that may be a stray fix, and the block time at which it has arrived.
    pub jump: Option<(Firing, u64)>,
    /// The time of the jump that the last fix has shown to be a stray fix or a round trip.
    pub stray_ms: Option<u64>,
}

impl Fence {
    /// Returns whether the trigger has reported the subject as inside at a time during the current stay.
    pub fn was_inside_at(&self, time_ms: u64) -> bool {
        self.entered_ms.is_some_and(|entered_ms| entered_ms < time_ms)
    }

    /// Returns whether a time is before the last exit. During a stay, the absence before it counts in whole seconds.
    pub fn precedes_exit(&self, time_ms: u64) -> bool {
        match self.crossings_ms[..] {
            [.., exit_ms] if self.entered_ms.is_none() => time_ms < exit_ms,
            [.., exit_ms, entry_ms] => time_ms < exit_ms + (entry_ms - exit_ms) % 1_000,
            _ => false,
        }
    }

    /// Evaluates a fix in time order. `is_inside` is `None` in the margin. The two times are the newest ones before and
    /// after the fix, which do not count a fix from the future.
    pub fn receive(
        &mut self,
        fix: Firing,
        is_inside: Option<bool>,
        [previous_ms, newest_ms]: [u64; 2],
        now: u64,
        is_near: &mut dyn FnMut(&Firing, &Firing) -> bool,
    ) -> Vec<Firing> {
        let newest = self.jump.as_ref().map(|it| &it.0).or(self.accepted.last());
        let is_repeated = fix.timeMs == previous_ms || self.jump.as_ref().is_some_and(|it| it.0.timeMs == fix.timeMs);
        if is_repeated && newest.is_some_and(|it| it.value == fix.value) {
            return Vec::new();
        }
        let mut firings = Vec::new();
        if let Some((jump, _)) = self.jump.take() {
            if is_inside == Some(self.entered_ms.is_none()) || !is_near(&fix, self.accepted.last().unwrap()) {
                firings.push(self.cross(jump, previous_ms));
            } else {
                self.stray_ms = Some(jump.timeMs);
            }
        }
        if is_inside != Some(self.entered_ms.is_none()) {
            self.accepted.push(fix);
        } else if (fix.timeMs - previous_ms) / 1_000 <= PAUSE_SECONDS_MAX
            && self.accepted.last_chunk().is_some_and(|[first, last]| is_near(first, last) && !is_near(last, &fix))
        {
            self.jump = Some((fix, now));
        } else {
            firings.push(self.cross(fix, newest_ms));
        }
        firings
    }

    fn cross(&mut self, fix: Firing, newest_ms: u64) -> Firing {
        let time_ms = fix.timeMs.min(newest_ms);
        self.entered_ms = self.entered_ms.is_none().then_some(time_ms);
        self.crossings_ms.push(time_ms);
        self.accepted.push(fix.clone());
        Firing { kind: if self.entered_ms.is_some() { FiringKind::Triggered } else { FiringKind::Cleared }, ..fix }
    }
}
