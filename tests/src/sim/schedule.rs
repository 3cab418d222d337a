//! The event queue, which also defines the simulated time.
use std::{
    cmp::{Ordering, Reverse},
    collections::BinaryHeap,
};

/// The simulated time in microseconds since genesis. Each node also has its own wall clock: see [`super::clock`].
pub type Micros = u64;

/// A millisecond.
pub const MILLISECOND: Micros = 1_000;
/// A second.
pub const SECOND: Micros = 1_000_000;

/// A queue of events in time order. Simultaneous events keep their insertion order.
#[derive(Debug)]
pub struct Schedule<E> {
    queue: BinaryHeap<Reverse<ScheduledEvent<E>>>,
    now: Micros,
    inserted: u64,
}

#[derive(Debug)]
struct ScheduledEvent<E> {
    at: Micros,
    order: u64,
    event: E,
}

impl<E> Default for Schedule<E> {
    fn default() -> Self {
        Self { queue: BinaryHeap::new(), now: 0, inserted: 0 }
    }
}

impl<E> Schedule<E> {
    /// Returns the time of the most recently popped event.
    pub fn now(&self) -> Micros {
        self.now
    }

    /// Schedules an event `delay` from now.
    pub fn after(&mut self, delay: Micros, event: E) {
        self.inserted += 1;
        self.queue.push(Reverse(ScheduledEvent { at: self.now.saturating_add(delay), order: self.inserted, event }));
    }

    /// Removes the next event and advances the time to it.
    pub fn pop(&mut self) -> Option<E> {
        let Reverse(entry) = self.queue.pop()?;
        self.now = entry.at;
        Some(entry.event)
    }
}

impl<E> Ord for ScheduledEvent<E> {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.at, self.order).cmp(&(other.at, other.order))
    }
}

impl<E> PartialOrd for ScheduledEvent<E> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> PartialEq for ScheduledEvent<E> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl<E> Eq for ScheduledEvent<E> {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_events_by_time_then_insertion() {
        let mut schedule = Schedule::default();
        schedule.after(5, "late");
        schedule.after(1, "first");
        schedule.after(1, "second");
        assert_eq!(schedule.pop(), Some("first"));
        schedule.after(0, "third");
        assert_eq!((schedule.pop(), schedule.now()), (Some("second"), 1));
        assert_eq!(schedule.pop(), Some("third"));
        assert_eq!((schedule.pop(), schedule.now()), (Some("late"), 5));
        assert_eq!(schedule.pop(), None);
    }
}
