//! The part of the model that evaluates `Geofence` triggers. Unlike the precompile, it keeps every accepted fix.
use pervade_contracts::IThings::{Firing, FiringKind};

/// The shortest wait for the fix after a jump, in seconds. The histories end or are drawn again before it has passed.
pub const WAIT_SECONDS: u64 = 60;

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

    /// Evaluates a fix in time order. `is_inside` is `None` in the margin.
    pub fn receive(
        &mut self,
        fix: Firing,
        is_inside: Option<bool>,
        now: u64,
        is_near: &mut dyn FnMut(&Firing, &Firing) -> bool,
    ) -> Vec<Firing> {
        let newest = self.jump.as_ref().map(|it| &it.0).or(self.accepted.last());
        if newest.is_some_and(|it| (it.timeMs, it.value) == (fix.timeMs, fix.value)) {
            return Vec::new();
        }
        let mut firings = Vec::new();
        if let Some((jump, _)) = self.jump.take() {
            if is_inside == Some(self.entered_ms.is_none()) || !is_near(&fix, self.accepted.last().unwrap()) {
                firings.push(self.cross(jump));
            } else {
                self.stray_ms = Some(jump.timeMs);
            }
        }
        if is_inside != Some(self.entered_ms.is_none()) {
            self.accepted.push(fix);
        } else if self.accepted.last_chunk().is_some_and(|[first, last]| is_near(first, last) && !is_near(last, &fix)) {
            self.jump = Some((fix, now));
        } else {
            firings.push(self.cross(fix));
        }
        firings
    }

    fn cross(&mut self, fix: Firing) -> Firing {
        self.entered_ms = self.entered_ms.is_none().then_some(fix.timeMs);
        self.crossings_ms.push(fix.timeMs);
        self.accepted.push(fix.clone());
        Firing { kind: if self.entered_ms.is_some() { FiringKind::Triggered } else { FiringKind::Cleared }, ..fix }
    }
}
