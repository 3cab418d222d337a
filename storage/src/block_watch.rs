//! Defines [`BlockNumberWatch`], which notifies waiting threads when a block number changes.
use parking_lot::{Condvar, Mutex};
use std::time::Duration;

/// A block number that threads can wait on.
#[derive(Default)]
pub(crate) struct BlockNumberWatch {
    number: Mutex<u64>,
    changed: Condvar,
}

impl BlockNumberWatch {
    pub(crate) fn new(number: u64) -> Self {
        Self { number: Mutex::new(number), changed: Condvar::new() }
    }

    pub(crate) fn get(&self) -> u64 {
        *self.number.lock()
    }

    pub(crate) fn set(&self, number: u64) {
        *self.number.lock() = number;
        self.changed.notify_all();
    }

    /// Waits up to `wait_max` for the value to exceed `number`, and returns whether it does.
    pub(crate) fn wait_above(&self, number: u64, wait_max: Duration) -> bool {
        let mut current = self.number.lock();
        // Ignore the timeout flag, because the value may have changed just as the timeout expired.
        let _timed_out = self.changed.wait_while_for(&mut current, |current| *current <= number, wait_max);
        *current > number
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn wait_returns_on_increase_or_timeout() {
        let watch = Arc::new(BlockNumberWatch::new(4));
        assert!(watch.wait_above(3, Duration::ZERO));
        assert!(!watch.wait_above(4, Duration::from_millis(1)));
        let waiter = {
            let watch = watch.clone();
            std::thread::spawn(move || watch.wait_above(5, Duration::from_secs(60)))
        };
        watch.set(5);
        watch.set(6);
        assert!(waiter.join().unwrap());
        assert_eq!(watch.get(), 6);
    }
}
