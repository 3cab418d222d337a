//! The batches of one stream that the node lacks, and the schedule for fetching them.
//!
//! A peer often gets a block a moment later than this node, so the first failures of a batch are retried quickly. After
//! that, the batch has *failed* and only takes part in sweeps, which need no memory per batch.
use crate::{ranges::Ranges, wire::REQUEST_BATCHES_MAX};
use pervade_pacing::Backoff;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// The pause after a batch's first failure. It doubles with each further one, up to the interval between sweeps.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// The number of quick retries of a batch.
pub(crate) const QUICK_RETRIES: u32 = 5;
/// The maximum number of batches that wait for a quick retry.
const RETRIES_MAX: usize = 1_024;

#[derive(Debug, Clone, Copy)]
struct Retry {
    failures: u32,
    /// The time of the next attempt, or `None` once it is queued.
    due: Option<Instant>,
}

/// The missing batches of a stream.
#[derive(Debug)]
pub(crate) struct Backlog {
    sweep_interval: Duration,
    missing: Ranges,
    /// The missing batches that should be requested now.
    queue: Ranges,
    in_flight: Ranges,
    retries: BTreeMap<u64, Retry>,
    /// The missing batches that have used up their quick retries.
    failed: Ranges,
    next_sweep: Instant,
}

impl Backlog {
    pub(crate) fn new(sweep_interval: Duration, now: Instant) -> Self {
        let [missing, queue, in_flight, failed] = Default::default();
        Self { sweep_interval, missing, queue, in_flight, retries: BTreeMap::new(), failed, next_sweep: now }
    }

    pub(crate) const fn missing(&self) -> &Ranges {
        &self.missing
    }

    pub(crate) const fn failed(&self) -> &Ranges {
        &self.failed
    }

    /// Returns whether a batch has failed, and the current sweep has finished with it.
    pub(crate) fn awaits_sweep(&self, batch: u64) -> bool {
        self.failed.contains(batch) && !self.queue.contains(batch) && !self.in_flight.contains(batch)
    }

    /// Returns the candidates for the next request, from one end of the queue.
    pub(crate) fn candidates(&mut self, now: Instant, is_newest_first: bool) -> Vec<u64> {
        self.queue_due(now);
        match is_newest_first {
            true => self.queue.iter().rev().take(REQUEST_BATCHES_MAX).collect(),
            false => self.queue.iter().take(REQUEST_BATCHES_MAX).collect(),
        }
    }

    /// Adds a missing batch. If it is already known, its schedule does not change.
    pub(crate) fn add(&mut self, batch: u64) {
        if !self.missing.contains(batch) {
            self.missing.insert(batch);
            self.queue.insert(batch);
        }
    }

    /// Removes a batch that is stored or no longer needed.
    pub(crate) fn remove(&mut self, batch: u64) {
        for ranges in [&mut self.missing, &mut self.queue, &mut self.in_flight, &mut self.failed] {
            ranges.remove(batch);
        }
        self.retries.remove(&batch);
    }

    /// Queues the retries that are due, and starts a sweep if the last one has ended and its interval has passed.
    pub(crate) fn queue_due(&mut self, now: Instant) {
        if self.queue.is_empty() && self.next_sweep <= now {
            self.start_sweep(now);
        }
        for (batch, retry) in &mut self.retries {
            if retry.due.take_if(|due| *due <= now).is_some() {
                self.queue.insert(*batch);
            }
        }
    }

    /// Replaces the queue with all failed batches. It must hold no others.
    pub(crate) fn start_sweep(&mut self, now: Instant) {
        self.next_sweep = now + self.sweep_interval;
        self.queue = self.failed.clone();
        self.in_flight.iter().for_each(|batch| self.queue.remove(batch));
    }

    /// Records that a queued batch has been requested.
    pub(crate) fn on_requested(&mut self, batch: u64) {
        self.queue.remove(batch);
        self.in_flight.insert(batch);
    }

    /// Queues a requested batch again, because a part of it has arrived and another is still missing.
    pub(crate) fn on_progress(&mut self, batch: u64) {
        if self.in_flight.contains(batch) {
            self.in_flight.remove(batch);
            self.queue.insert(batch);
        }
    }

    /// Records that no peer has delivered a requested batch.
    pub(crate) fn on_failure(&mut self, batch: u64, now: Instant) {
        if !self.in_flight.contains(batch) {
            return;
        }
        self.in_flight.remove(batch);
        let failures = self.retries.remove(&batch).map_or(0, |retry| retry.failures);
        if failures < QUICK_RETRIES && self.retries.len() < RETRIES_MAX && !self.failed.contains(batch) {
            let pause = Backoff::new(FIRST_PAUSE, self.sweep_interval).doubled(failures);
            self.retries.insert(batch, Retry { failures: failures + 1, due: Some(now + pause) });
        } else {
            self.failed.insert(batch);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SWEEP: Duration = Duration::from_secs(30);

    /// Requests everything that is due, lets it fail, and returns the batches.
    fn fail_due(backlog: &mut Backlog, now: Instant) -> Vec<u64> {
        backlog.queue_due(now);
        let due: Vec<u64> = backlog.queue.iter().collect();
        due.iter().for_each(|batch| backlog.on_requested(*batch));
        due.iter().for_each(|batch| backlog.on_failure(*batch, now));
        due
    }

    #[test]
    fn retries_quickly_at_first_and_then_once_per_sweep() {
        let start = Instant::now();
        let mut backlog = Backlog::new(SWEEP, start);
        backlog.add(3);
        let is_attempt = |ms: &u64| !fail_due(&mut backlog, start + Duration::from_millis(*ms)).is_empty();
        let attempts: Vec<u64> = (0..70_000).step_by(100).filter(is_attempt).collect();
        assert_eq!(attempts, [0, 100, 300, 700, 1_500, 3_100, 30_100, 60_100]);
        assert!(backlog.failed().contains(3));
        backlog.remove(3);
        assert!(backlog.missing().is_empty() && fail_due(&mut backlog, start + 10 * SWEEP).is_empty());
    }

    #[test]
    fn failed_batches_do_not_delay_a_new_one() {
        let now = Instant::now();
        let mut backlog = Backlog::new(SWEEP, now);
        (0..=RETRIES_MAX as u64).for_each(|batch| backlog.add(batch));
        fail_due(&mut backlog, now);
        assert_eq!(backlog.failed().iter().collect::<Vec<_>>(), [RETRIES_MAX as u64], "the one beyond the limit");
        let later = now + Duration::from_secs(20);
        (2..=10).for_each(|step| drop(fail_due(&mut backlog, now + Duration::from_secs(2 * step))));
        backlog.add(5_000);
        assert_eq!(fail_due(&mut backlog, later), [5_000]);
        assert_eq!(fail_due(&mut backlog, later + FIRST_PAUSE), [5_000]);
    }

    #[test]
    fn sweep_skips_batches_in_flight() {
        let now = Instant::now();
        let mut backlog = Backlog::new(SWEEP, now);
        backlog.add(1);
        (0..=QUICK_RETRIES).for_each(|step| drop(fail_due(&mut backlog, now + step * Duration::from_secs(2))));
        backlog.queue_due(now + 2 * SWEEP);
        backlog.on_requested(backlog.queue.first().unwrap());
        assert!(fail_due(&mut backlog, now + 4 * SWEEP).is_empty());
    }
}
