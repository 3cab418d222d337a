//! Collects failures across many bad inputs, so that one test run reports all of them.
use pervade_tests::harness::ExitedCommand;

/// The exit status of a Rust program that panicked.
const PANIC_STATUS: i32 = 101;

/// The results for one kind of bad input.
#[derive(Default)]
pub struct FailureReport {
    tried: usize,
    problems: Vec<String>,
}

impl FailureReport {
    /// Records one input. `problem` describes how it was mishandled, if it was.
    pub fn add(&mut self, name: &str, problem: Option<String>) {
        self.tried += 1;
        self.problems.extend(problem.map(|problem| format!("{name}: {problem}")));
    }

    /// Panics unless at least `min` inputs were tried and all were handled correctly.
    pub fn assert(self, kind: &str, min: usize) {
        println!("{} bad {kind}, {} mishandled", self.tried, self.problems.len());
        assert!(
            self.problems.is_empty(),
            "{} of {} bad {kind}:\n{}",
            self.problems.len(),
            self.tried,
            self.problems.join("\n")
        );
        assert!(self.tried >= min, "only {} bad {kind}", self.tried);
    }
}

/// Checks that a command failed without a panic and that its error contains all of `mentions`. Returns the problem
/// otherwise.
pub fn rejection_problem(exited: &ExitedCommand, mentions: &[&str]) -> Option<String> {
    let output = format!("{}{}", exited.stdout, exited.stderr);
    if output.contains("panicked") || exited.status.code() == Some(PANIC_STATUS) {
        return Some(format!("panicked: {output}"));
    }
    match exited.status.code() {
        None => return Some(format!("killed by a signal ({}): {output}", exited.status)),
        Some(0) => return Some(format!("was accepted: {output}")),
        Some(_) => {}
    }
    let missing: Vec<_> = mentions.iter().filter(|mention| !exited.stderr.contains(**mention)).collect();
    (!missing.is_empty()).then(|| format!("the error does not mention {missing:?}: {}", exited.stderr.trim()))
}
