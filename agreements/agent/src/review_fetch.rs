//! Paces the requests for a record that only the review of a pending amendment needs.
//!
//! Its proposer can withhold the record or stall the request. The requests therefore run beside the agreement's turns,
//! and their failures raise no alert.
use crate::policy::retry_seconds;
use pervade_agreements::SharedRecord;
use pervade_contracts::agreements::Phase;
use std::time::Duration;

/// The attempts to fetch such records for one agreement. Times are Unix seconds.
#[derive(Default)]
pub(crate) struct ReviewFetch {
    record: Option<SharedRecord>,
    attempts: u32,
    next: u64,
    is_running: bool,
}

impl ReviewFetch {
    /// Notes the record that the node lacks now. Another one than before is due at once.
    pub(crate) fn want(&mut self, record: Option<SharedRecord>) {
        if record != self.record {
            *self = Self { record, is_running: self.is_running, ..Self::default() };
        }
    }

    pub(crate) const fn is_due(&self, now: u64) -> bool {
        self.record.is_some() && !self.is_running && self.next <= now
    }

    /// Starts an attempt if one is due, and returns its record.
    pub(crate) fn start(&mut self, now: u64) -> Option<SharedRecord> {
        let record = self.record.filter(|_| self.is_due(now))?;
        self.next = now.saturating_add(retry_seconds(Phase::Offered, self.attempts, Duration::ZERO));
        self.attempts = self.attempts.saturating_add(1);
        self.is_running = true;
        Some(record)
    }

    pub(crate) const fn finish(&mut self) {
        self.is_running = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::B256;

    #[test]
    fn a_withheld_record_is_asked_for_ever_more_rarely_and_one_at_a_time() {
        let [withheld, other] = [1, 2].map(|byte| Some(SharedRecord::Items(B256::repeat_byte(byte))));
        let mut fetch = ReviewFetch::default();
        assert_eq!(fetch.start(0), None);
        let mut times = Vec::new();
        for now in 0..20 {
            fetch.want(withheld);
            times.extend(fetch.start(now).map(|_| now));
            fetch.finish();
        }
        // The pause doubles after every second attempt.
        assert_eq!(times, [0, 1, 2, 4, 6, 10, 14]);

        fetch.want(other);
        assert_eq!(fetch.start(20), other);
        fetch.want(withheld);
        assert_eq!(fetch.start(99), None);
    }
}
