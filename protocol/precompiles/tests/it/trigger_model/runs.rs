//! The part of the model that joins late and live runs.
use pervade_contracts::IThings::Trigger;

/// The live or the late state.
#[derive(Default, Clone)]
pub struct Latch {
    pub has_fired: bool,
    /// The times of the readings in the current run, without duplicates.
    pub run: Vec<u64>,
}

/// What a `Sustained` trigger knows about the time between two live readings.
#[derive(Default, Clone)]
pub struct Outage {
    pub start: u64,
    pub before: Latch,
    pub after: Vec<u64>,
    /// The number of readings in the live run that precede `after`.
    pub older: usize,
    pub interruption: Option<u64>,
}

pub fn oldest_first(run: &[u64]) -> Vec<u64> {
    if run.first() > run.last() { run.iter().rev().copied().collect() } else { run.to_vec() }
}

impl Outage {
    /// Extends `run`, which a late reading has made of `previous`, with the live readings next to it.
    pub fn receive(
        &mut self,
        t: &Trigger,
        live: &mut Latch,
        end: u64,
        (time, is_back): (u64, bool),
        previous: &[u64],
        run: &mut Vec<u64>,
    ) {
        let meet = |early: &[u64], late: &[u64]| {
            early
                .last()
                .zip(late.first())
                .is_some_and(|(a, b)| a < b && (t.interval == 0 || b - a <= t.interval * 1_000))
        };
        let is_ongoing = live.run.first().is_some_and(|first| *first <= end);
        if is_ongoing {
            self.after = live.run[self.older.min(live.run.len() - 1)..].to_vec();
            self.after[0] = end;
        }
        if time <= self.start || time >= end {
            return;
        }
        let mut older = None;
        if run.is_empty() {
            self.interruption = Some(time);
            if is_ongoing && live.run[0] < time {
                older = Some(if meet(previous, &self.after) && previous[0] > time {
                    previous.to_vec()
                } else {
                    Vec::new()
                });
            }
            if is_back && self.before.has_fired {
                (live.has_fired, self.before.has_fired) = (false, false);
            }
        }
        if self.interruption.is_none_or(|other| other > time) && meet(&self.before.run, run) {
            *run = [self.before.run.as_slice(), run.as_slice()].concat();
        }
        if self.interruption.is_none_or(|other| other < time) && meet(run, &self.after) {
            older = Some(run.clone());
            run.extend(&self.after);
        }
        if let Some(older) = older.filter(|_| is_ongoing) {
            (self.older, live.run) = (older.len(), [older, self.after.clone()].concat());
        }
    }
}
