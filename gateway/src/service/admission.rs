//! Admission control for when there are more open requests than job slots. Requests to unresponsive devices yield their
//! slots to new requests.
use super::{
    chain::ThingRequest,
    job::{Job, JobTime},
    limits::{ATTEMPTS_RUNNING_MAX, EVICTED_JOBS_MAX, JOBS_MAX, RETRIES_RUNNING_MAX},
};
use alloy_primitives::{Address, U256};
use std::collections::BTreeMap;

/// The active jobs by request ID.
pub(super) type Jobs = BTreeMap<U256, Job>;

/// The requests that were evicted from the job table, each with the last window in which this gateway made an attempt.
/// The requests themselves are reloaded from the chain.
#[derive(Debug, Default)]
pub(super) struct EvictedJobs(BTreeMap<U256, u32>);

impl EvictedJobs {
    /// Admits a request. If the table is full, a new request evicts the oldest job that has already been attempted.
    ///
    /// Returns `false` if this request or another one was left without a slot.
    pub(super) fn admit(&mut self, jobs: &mut Jobs, request: ThingRequest, own: Address, now: JobTime) -> bool {
        let id = request.request_id;
        if jobs.contains_key(&id) {
            return true;
        }
        let job = self.job(request, own);
        let is_full = jobs.len() >= JOBS_MAX;
        if is_full {
            let oldest = jobs.iter().find(|(_, other)| other.is_evictable(now)).map(|(id, _)| *id);
            match oldest {
                Some(oldest) if !job.is_evictable(now) => self.evict(jobs, oldest),
                _ => return false,
            }
        }
        self.0.remove(&id);
        jobs.insert(id, job);
        !is_full
    }

    /// Readmits the requests whose next attempt is due, evicting idle jobs to free slots for them.
    pub(super) fn readmit(
        &mut self,
        jobs: &mut Jobs,
        requests: impl Iterator<Item = ThingRequest>,
        own: Address,
        now: JobTime,
    ) {
        let idle = jobs.iter().filter(|(_, job)| job.is_evictable(now) && !job.is_due(now));
        let mut idle: Vec<U256> = idle.map(|(id, _)| *id).collect();
        for request in requests {
            let id = request.request_id;
            let job = self.job(request, own);
            if jobs.contains_key(&id) || !job.is_due(now) {
                continue;
            }
            if jobs.len() >= JOBS_MAX {
                let Some(other) = idle.pop() else { return };
                self.evict(jobs, other);
            }
            self.0.remove(&id);
            jobs.insert(id, job);
        }
    }

    /// Forgets a request that has been closed.
    pub(super) fn forget(&mut self, id: U256) {
        self.0.remove(&id);
    }

    fn job(&self, request: ThingRequest, own: Address) -> Job {
        let attempted = self.0.get(&request.request_id).copied();
        Job::resume(request, own, attempted)
    }

    fn evict(&mut self, jobs: &mut Jobs, id: U256) {
        if let Some(window) = jobs.remove(&id).and_then(|job| job.attempted()) {
            self.0.insert(id, window);
        }
        while self.0.len() > EVICTED_JOBS_MAX {
            self.0.pop_first();
        }
    }
}

/// The number of running attempts.
#[derive(Debug, Clone, Copy)]
pub(super) struct AttemptSlots {
    running_count: usize,
    /// The running attempts that are retries.
    retries: usize,
}

impl AttemptSlots {
    /// Counts the slots in use, given the number of running attempts and their jobs.
    pub(super) fn new(running: usize, jobs: &Jobs) -> Self {
        Self { running_count: running, retries: jobs.values().filter(|job| job.is_retrying()).count() }
    }

    /// Returns whether there is a free slot for an attempt with this number.
    pub(super) fn has_capacity(self, attempt: u32) -> bool {
        self.running_count < ATTEMPTS_RUNNING_MAX && (attempt <= 1 || self.retries < RETRIES_RUNNING_MAX)
    }

    /// Takes a slot for an attempt with this number.
    pub(super) fn acquire(&mut self, attempt: u32) {
        self.running_count = self.running_count.saturating_add(1);
        self.retries = self.retries.saturating_add(usize::from(attempt > 1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Failure, service::job::JobAction};
    use alloy_primitives::{B256, U64};
    use serde_json::json;
    use std::time::Instant;

    const OWN: Address = Address::repeat_byte(1);
    const CREATED: u64 = 1_000;

    fn request(id: u64) -> ThingRequest {
        let request = json!({
            "requestId": U256::from(id), "thing": B256::ZERO, "operation": "readProperty", "affordance": "cost",
            "input": "0x", "mappingId": B256::ZERO, "aggregation": "gateway", "created": U64::from(CREATED),
            "deadline": "0xffffff", "maxAttempts": 9, "maxResultBytes": 32, "status": "pending", "gateways": [OWN],
            "requester": Address::ZERO, "code": 0, "resultHash": B256::ZERO,
        });
        serde_json::from_value(request).unwrap()
    }

    fn at(seconds: u64) -> JobTime {
        JobTime { chain: CREATED + seconds, own: Instant::now() }
    }

    /// Makes an attempt that times out.
    fn attempt_and_time_out(jobs: &mut Jobs, id: u64, now: JobTime) {
        let job = jobs.get_mut(&U256::from(id)).unwrap();
        let actions = job.actions(now, |_| true);
        let Some(JobAction::Attempt(attempt)) = actions.first() else { panic!("{actions:?}") };
        job.attempt_done(*attempt, &Failure::timeout().into(), |_, _| None);
    }

    #[test]
    fn new_request_evicts_oldest_attempted_job_until_it_is_due() {
        let (mut deferred, mut jobs) = (EvictedJobs::default(), Jobs::new());
        let is_active = |jobs: &Jobs, id: u64| jobs.contains_key(&U256::from(id));
        for id in 0..JOBS_MAX as u64 {
            assert!(deferred.admit(&mut jobs, request(id), OWN, at(0)));
        }
        assert!(!deferred.admit(&mut jobs, request(10_000), OWN, at(0)));
        assert!(!is_active(&jobs, 10_000), "no other job has been attempted yet");
        attempt_and_time_out(&mut jobs, 7, at(0));
        attempt_and_time_out(&mut jobs, 5, at(0));
        assert!(!deferred.admit(&mut jobs, request(10_000), OWN, at(1)));
        assert!(is_active(&jobs, 10_000) && !is_active(&jobs, 5) && is_active(&jobs, 7));
        deferred.readmit(&mut jobs, [request(5)].into_iter(), OWN, at(2));
        assert!(!is_active(&jobs, 5), "it was already attempted in this window");
        attempt_and_time_out(&mut jobs, 7, at(30));
        deferred.readmit(&mut jobs, [request(5)].into_iter(), OWN, at(30));
        assert!(is_active(&jobs, 5) && !is_active(&jobs, 7));
        assert_eq!(jobs.len(), JOBS_MAX);
    }

    #[test]
    fn retries_use_at_most_half_of_slots() {
        let mut slots = AttemptSlots::new(0, &Jobs::new());
        while slots.has_capacity(2) {
            slots.acquire(2);
        }
        assert_eq!(slots.running_count, ATTEMPTS_RUNNING_MAX / 2);
        while slots.has_capacity(1) {
            slots.acquire(1);
        }
        assert_eq!(slots.running_count, ATTEMPTS_RUNNING_MAX);
    }
}
