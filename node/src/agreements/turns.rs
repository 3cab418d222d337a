//! Shares the worker threads among pairs of parties.
//!
//! Each pair has a lane for each kind of work, and a lane runs one task at a time. The kinds have separate threads, so
//! neither slow terms nor a peer that stalls the items of an offer can delay a quick bill, even within the pair.
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::{Duration, Instant},
};

/// The most tasks of one kind that run at once.
const TASKS_MAX: usize = 4;
/// The time that a lane must rest for each second of work that only new readings have caused.
const REST_FACTOR: u32 = 20;
/// The rest that a lane can owe before it takes it.
const REST_DEBT_MAX: Duration = Duration::from_secs(60);

/// The kind of a lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    Quick,
    /// An agreement whose evaluation has exceeded this many time limits. It waits only for tasks with the same limit.
    Slow(u32),
    /// A request to peers.
    Fetch,
    /// The same for an offer, which anyone can make.
    Offer,
}

impl Work {
    /// Returns the most tasks that run at once. A long one uses all cores, so a second would only take memory.
    const fn tasks_max(self) -> usize {
        if matches!(self, Self::Slow(2..)) { 1 } else { TASKS_MAX }
    }
}

/// The members of a supplier and its customer. Accounts without a member count as member zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pair {
    pub(super) supplier: u32,
    pub(super) customer: u32,
}

/// The reason for a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// A step on chain, or a deadline.
    Step,
    /// New readings, which rarely change anything.
    Readings,
}

/// The permission to work on one agreement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Turn {
    pub(super) id: u64,
    pub(super) pair: Pair,
    pub(super) work: Work,
    pub(super) cause: Cause,
}

/// A first-in, first-out queue without duplicates.
#[derive(Default)]
struct Queue {
    order: VecDeque<u64>,
    ids: BTreeSet<u64>,
}

#[derive(Default)]
struct Lane {
    /// The queues by [`Cause`].
    queues: [Queue; 2],
    is_busy: bool,
    served: Option<Instant>,
    rested: Option<Instant>,
}

impl Lane {
    fn next_cause(&self, now: Instant) -> Option<Cause> {
        let has_rested = self.rested.is_none_or(|time| time <= now + REST_DEBT_MAX);
        let mut causes = [Cause::Step].into_iter().chain(has_rested.then_some(Cause::Readings));
        causes.find(|cause| !self.is_busy && !self.queues[*cause as usize].ids.is_empty())
    }
}

/// The agreements that wait for a thread.
#[derive(Default)]
pub(super) struct Turns {
    lanes: BTreeMap<(Work, Pair), Lane>,
    /// The number of running tasks by [`Work`].
    running: BTreeMap<Work, usize>,
}

impl Turns {
    pub(super) fn push(&mut self, turn: Turn) {
        let queue = &mut self.lanes.entry((turn.work, turn.pair)).or_default().queues[turn.cause as usize];
        queue.order.extend(queue.ids.insert(turn.id).then_some(turn.id));
    }

    /// Starts a turn of the lane that has waited longest.
    pub(super) fn start(&mut self, now: Instant) -> Option<Turn> {
        let free = self
            .lanes
            .iter_mut()
            .filter(|((work, _), _)| self.running.get(work).is_none_or(|count| *count < work.tasks_max()));
        let ready = free.filter_map(|(key, lane)| Some((*key, lane.next_cause(now)?, lane)));
        let ((work, pair), cause, lane) = ready.min_by_key(|(_, _, lane)| lane.served)?;
        let queue = &mut lane.queues[cause as usize];
        let id = queue.order.pop_front()?;
        queue.ids.remove(&id);
        lane.is_busy = true;
        *self.running.entry(work).or_default() += 1;
        Some(Turn { id, pair, work, cause })
    }

    pub(super) fn finish(&mut self, turn: Turn, took: Duration, now: Instant) {
        self.running.entry(turn.work).and_modify(|count| *count -= 1);
        let lane = self.lanes.entry((turn.work, turn.pair)).or_default();
        (lane.is_busy, lane.served) = (false, Some(now));
        if turn.cause == Cause::Readings {
            lane.rested = Some(lane.rested.map_or(now, |time| time.max(now)) + took * REST_FACTOR);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn turn(id: u64, supplier: u32, work: Work) -> Turn {
        Turn { id, pair: Pair { supplier, customer: 0 }, work, cause: Cause::Step }
    }

    #[test]
    fn long_work_of_any_number_of_pairs_leaves_room_for_a_quick_bill() {
        let (mut turns, now) = (Turns::default(), Instant::now());
        (0..100).for_each(|id| turns.push(turn(id, id as u32 % 5, Work::Slow(1))));
        let running = Vec::from_iter(std::iter::from_fn(|| turns.start(now)));
        assert_eq!(Vec::from_iter(running.iter().map(|turn| turn.id)), [0, 1, 2, 3]);
        turns.push(turn(100, 0, Work::Quick));
        assert_eq!(turns.start(now), Some(turn(100, 0, Work::Quick)));
        turns.finish(running[0], Duration::ZERO, now);
        assert_eq!(turns.start(now), Some(turn(4, 4, Work::Slow(1))), "the fifth pair comes before a second turn");
    }

    #[test]
    fn readings_get_a_twentieth_of_the_time_and_never_delay_a_step() {
        let (mut turns, now, second) = (Turns::default(), Instant::now(), Duration::from_secs(1));
        let (step, readings) = (turn(1, 0, Work::Quick), Turn { cause: Cause::Readings, ..turn(2, 0, Work::Quick) });
        for (turn, took) in [(readings, 3 * second), (readings, second), (step, second)] {
            [readings, turn].into_iter().for_each(|turn| turns.push(turn));
            assert_eq!(turns.start(now), Some(turn));
            turns.finish(turn, took, now);
        }
        assert_eq!([19, 20].map(|seconds| turns.start(now + seconds * second)), [None, Some(readings)]);
    }

    #[test]
    fn endless_disputes_take_one_thread_and_do_not_delay_a_shorter_bill() {
        let (mut turns, now) = (Turns::default(), Instant::now());
        (0..100).for_each(|id| turns.push(turn(id, id as u32, Work::Slow(6))));
        assert_eq!(std::iter::from_fn(|| turns.start(now)).count(), 1);
        for timeouts in 1..6 {
            turns.push(turn(100, 0, Work::Slow(timeouts)));
            assert_eq!(turns.start(now), Some(turn(100, 0, Work::Slow(timeouts))));
        }
    }
}
