//! [`Workers`]: the threads that run the agent's tasks.
use parking_lot::Mutex;
use pervade_host::priority::lower_priority_for_heavy_work;
use std::{
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

type Job<T> = Box<dyn FnOnce() -> T + Send>;

struct Finished<T> {
    output: T,
    /// Whether its thread takes further jobs.
    is_reusable: bool,
}

/// Runs each job at once. A thread starts only if all others are busy, so the caller limits their number.
pub(crate) struct Workers<T> {
    queue: mpsc::Sender<Job<T>>,
    jobs: Arc<Mutex<mpsc::Receiver<Job<T>>>>,
    finished: mpsc::Sender<Finished<T>>,
    results: mpsc::Receiver<Finished<T>>,
    idle: usize,
}

impl<T: Send + 'static> Workers<T> {
    pub(crate) fn new() -> Self {
        let (queue, jobs) = mpsc::channel();
        let (finished, results) = mpsc::channel();
        Self { queue, jobs: Arc::new(Mutex::new(jobs)), finished, results, idle: 0 }
    }

    /// Starts a job, which must not panic.
    pub(crate) fn start(&mut self, job: impl FnOnce() -> T + Send + 'static) {
        if self.idle > 0 {
            self.idle -= 1;
        } else {
            let jobs = self.jobs.clone();
            let finished = self.finished.clone();
            thread::spawn(move || {
                // The lock must be released before the job runs.
                let next = || jobs.lock().recv().ok();
                while let Some(job) = next() {
                    let _ = finished.send(Finished { output: job(), is_reusable: true });
                }
            });
        }
        let _ = self.queue.send(Box::new(job));
    }

    /// Starts a job with a lower priority. It gets its own thread, because no thread can raise its priority again.
    pub(crate) fn start_heavy(&self, job: impl FnOnce() -> T + Send + 'static) {
        let finished = self.finished.clone();
        thread::spawn(move || {
            lower_priority_for_heavy_work();
            let _ = finished.send(Finished { output: job(), is_reusable: false });
        });
    }

    /// Returns the outputs of all finished jobs, and waits up to `pause` for the first.
    pub(crate) fn collect(&mut self, pause: Duration) -> Vec<T> {
        let all = Vec::from_iter(self.results.recv_timeout(pause).into_iter().chain(self.results.try_iter()));
        self.idle += all.iter().filter(|it| it.is_reusable).count();
        all.into_iter().map(|it| it.output).collect()
    }

    /// Ends the threads, and waits up to `time_max` for each running job.
    pub(crate) fn stop(self, time_max: Duration) {
        // Without these senders, the wait ends as soon as the last thread has.
        drop(self.queue);
        drop(self.finished);
        while self.results.recv_timeout(time_max).is_ok() {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{collections::HashSet, sync::Barrier};

    #[test]
    fn jobs_run_side_by_side_and_reuse_their_threads() {
        let mut workers = Workers::new();
        let mut threads = Vec::new();
        for round in 1..=3 {
            let both = Arc::new(Barrier::new(2));
            for barrier in [both.clone(), both] {
                workers.start(move || {
                    barrier.wait();
                    thread::current().id()
                });
            }
            while threads.len() < 2 * round {
                threads.extend(workers.collect(Duration::from_secs(60)));
            }
        }
        assert_eq!(threads.into_iter().collect::<HashSet<_>>().len(), 2);
        workers.stop(Duration::from_secs(60));
    }
}
