//! Progress output on stderr. A scenario prints its table only at the end, which can take an hour.
use std::{fmt::Display, time::Instant};

/// A printer of timestamped progress lines.
#[derive(Debug)]
pub(super) struct Progress {
    scenario: &'static str,
    started_at: Instant,
}

impl Progress {
    /// Starts the clock for a scenario.
    pub(super) fn start(scenario: &'static str) -> Self {
        Self { scenario, started_at: Instant::now() }
    }

    /// Prints a progress line.
    pub(super) fn print(&self, message: impl Display) {
        eprintln!("{} {:>5} s: {message}", self.scenario, self.started_at.elapsed().as_secs());
    }
}
