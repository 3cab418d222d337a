//! Decides whose task is polled next when clients keep all server threads busy.
//!
//! Reading a request, parsing it and writing its response do not go through the [`HeavyQueue`](super::HeavyQueue). Each
//! poll is short, but one client can wake thousands of tasks at once, and Tokio runs tasks in wake order. This
//! scheduler gives a client at most half of the threads, of which there are two per CPU core. Among waiting clients, it
//! prefers the one that has used the least time.
//!
//! Connections are scheduled by IP address, so all clients behind one proxy share a queue, although each has its own
//! budgets. jsonrpsee reads and parses WebSocket messages in its own tasks, so only the resulting calls are scheduled
//! here.
use super::{ClientId, may_take};
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};
use tokio::sync::oneshot;

/// A fair scheduler for task polls. Clones share the scheduler.
#[derive(Debug, Clone)]
pub(super) struct PollScheduler(Arc<SchedulerInner>);

#[derive(Debug)]
struct SchedulerInner {
    threads: usize,
    state: Mutex<SchedulerState>,
}

#[derive(Debug, Default)]
struct SchedulerState {
    busy: usize,
    /// The virtual time: how much each client would have used if all had received the same.
    virtual_time: Duration,
    /// The clients with a running or waiting poll. There are usually only a few.
    clients: Vec<ClientTasks>,
}

#[derive(Debug)]
struct ClientTasks {
    client: ClientId,
    running: usize,
    /// The virtual time when the client arrived, plus the time that its polls have taken since.
    spent: Duration,
    /// The client's waiting tasks, in wake order.
    waiting: VecDeque<oneshot::Sender<PollPermit>>,
}

/// The permission to poll a task once. Dropping it passes the thread on.
#[derive(Debug)]
struct PollPermit {
    scheduler: PollScheduler,
    client: ClientId,
    started: Instant,
}

/// A task that is polled only when the scheduler selects its client.
pub(crate) struct ScheduledTask<F> {
    scheduler: PollScheduler,
    client: ClientId,
    next: Option<oneshot::Receiver<PollPermit>>,
    task: Pin<Box<F>>,
}

impl PollScheduler {
    /// Creates a scheduler for the given number of threads.
    pub(super) fn new(threads: usize) -> Self {
        Self(Arc::new(SchedulerInner { threads: threads.max(1), state: Mutex::default() }))
    }

    /// Wraps a client's task.
    pub(super) fn task<F: Future>(&self, client: ClientId, task: F) -> ScheduledTask<F> {
        ScheduledTask { scheduler: self.clone(), client, next: None, task: Box::pin(task) }
    }

    fn permit(&self, client: ClientId) -> PollPermit {
        PollPermit { scheduler: self.clone(), client, started: Instant::now() }
    }

    /// Returns a permit if one is available to the client, and otherwise a receiver for a future permit.
    fn next(&self, client: ClientId) -> Result<PollPermit, oneshot::Receiver<PollPermit>> {
        let mut state = self.0.state.lock();
        let free = self.0.threads.saturating_sub(state.busy);
        let queue = state.queue(client);
        if queue.waiting.is_empty() && may_take(queue.running, free) {
            queue.running += 1;
            state.busy += 1;
            return Ok(self.permit(client));
        }
        let (sender, next) = oneshot::channel();
        queue.waiting.push_back(sender);
        Err(next)
    }
}

impl SchedulerState {
    /// Returns a client's queue. A new client starts at the current virtual time, so it is neither favored nor
    /// penalized.
    fn queue(&mut self, client: ClientId) -> &mut ClientTasks {
        let index = self.clients.iter().position(|queue| queue.client == client).unwrap_or_else(|| {
            self.clients.push(ClientTasks { client, running: 0, spent: self.virtual_time, waiting: VecDeque::new() });
            self.clients.len() - 1
        });
        &mut self.clients[index]
    }

    fn end(&mut self, client: ClientId, spent: Duration) {
        self.busy -= 1;
        let queue = self.queue(client);
        queue.running -= 1;
        queue.spent += spent;
        self.virtual_time += spent / u32::try_from(self.clients.len()).unwrap_or(u32::MAX);
    }

    /// Selects the next task to poll, if any client is eligible.
    fn choose(&mut self, threads: usize) -> Option<(ClientId, oneshot::Sender<PollPermit>)> {
        let free = threads.saturating_sub(self.busy);
        loop {
            self.clients.retain(|queue| queue.running > 0 || !queue.waiting.is_empty());
            let ready =
                self.clients.iter_mut().filter(|queue| !queue.waiting.is_empty() && may_take(queue.running, free));
            let next = ready.min_by_key(|queue| (queue.running, queue.spent))?;
            // Skip tasks that were dropped while they waited.
            if let Some(task) = next.waiting.pop_front().filter(|task| !task.is_closed()) {
                next.running += 1;
                self.busy += 1;
                return Some((next.client, task));
            }
        }
    }
}

impl Drop for PollPermit {
    fn drop(&mut self) {
        let shared = &self.scheduler.0;
        shared.state.lock().end(self.client, self.started.elapsed());
        loop {
            let next = shared.state.lock().choose(shared.threads);
            let Some((client, task)) = next else { return };
            // If the task was dropped just now, the permit is dropped too and passes on.
            let _ = task.send(self.scheduler.permit(client));
        }
    }
}

impl<F: Future> Future for ScheduledTask<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let Self { scheduler, client, next, task } = &mut *self;
        let _permit = match next.take().map_or_else(|| scheduler.next(*client), Err) {
            Ok(permit) => Some(permit),
            // The receiver fails only if no permits exist anymore.
            Err(receiver) => ready!(Pin::new(next.insert(receiver)).poll(context)).ok(),
        };
        *next = None;
        task.as_mut().poll(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::{FutureExt, future::poll_fn};
    use std::net::Ipv4Addr;

    fn client(last: u8) -> ClientId {
        ClientId::from(std::net::IpAddr::from(Ipv4Addr::new(192, 0, 2, last)))
    }

    /// Returns the indexes of the receivers that got a permit, and drops those permits.
    fn granted(waiting: &mut [oneshot::Receiver<PollPermit>]) -> Vec<usize> {
        let scheduler: Vec<_> = waiting.iter_mut().map(|next| next.try_recv().ok()).collect();
        scheduler.iter().enumerate().filter(|(_, permit)| permit.is_some()).map(|(index, _)| index).collect()
    }

    #[test]
    fn prefers_least_served_client_then_oldest_task() {
        let scheduler = PollScheduler::new(1);
        let running = scheduler.next(client(3)).unwrap();
        let mut waiting = [1, 1, 2, 1, 2].map(|last| scheduler.next(client(last)).unwrap_err());
        scheduler.0.state.lock().queue(client(1)).spent = Duration::from_secs(1);
        drop(running);
        for expected in [2, 4, 0, 1, 3] {
            assert_eq!(granted(&mut waiting), [expected]);
        }
        assert!(scheduler.0.state.lock().clients.is_empty());
    }

    #[test]
    fn client_leaves_half_of_threads_free() {
        let scheduler = PollScheduler::new(4);
        let [first, _second] = [(); 2].map(|()| scheduler.next(client(1)).unwrap());
        let mut third = [scheduler.next(client(1)).unwrap_err()];
        drop(scheduler.next(client(2)).unwrap());
        assert!(granted(&mut third).is_empty());
        drop(first);
        assert_eq!(granted(&mut third), [0]);
    }

    #[test]
    fn dropped_waiting_task_does_not_block_others() {
        let scheduler = PollScheduler::new(1);
        let running = scheduler.next(client(1)).unwrap();
        let mut dropped = scheduler.task(client(2), async {});
        let mut left = scheduler.task(client(3), async {});
        assert_eq!(((&mut dropped).now_or_never(), (&mut left).now_or_never()), (None, None));
        drop(dropped);
        drop(running);
        assert_eq!(left.now_or_never(), Some(()));
        assert_eq!(scheduler.0.state.lock().busy, 0);
    }

    #[test]
    fn pending_task_releases_its_thread() {
        let scheduler = PollScheduler::new(1);
        let mut polled = 0;
        let mut task = scheduler.task(
            client(1),
            poll_fn(|_| {
                polled += 1;
                if polled == 2 { Poll::Ready(()) } else { Poll::Pending }
            }),
        );
        assert_eq!((&mut task).now_or_never(), None);
        assert_eq!(scheduler.task(client(2), async { 7 }).now_or_never(), Some(7));
        assert_eq!(task.now_or_never(), Some(()));
    }
}
