//! Counts test results per suite and prints failures as they occur.
use super::{Suite, Verdict};
use std::{collections::BTreeMap, fmt};

/// The totals of a test run.
#[derive(Debug, Default)]
pub struct IotReport {
    suites: BTreeMap<String, Counts>,
    skipped: BTreeMap<(String, &'static str), Vec<String>>,
}

#[derive(Debug, Default)]
struct Counts {
    passed: usize,
    failed: usize,
    skipped: usize,
}

impl IotReport {
    /// Returns the number of tests that passed.
    pub fn passed(&self) -> usize {
        self.suites.values().map(|counts| counts.passed).sum()
    }

    /// Returns the number of tests that failed.
    pub fn failed(&self) -> usize {
        self.suites.values().map(|counts| counts.failed).sum()
    }

    /// Returns the number of tests that were skipped.
    pub fn skipped(&self) -> usize {
        self.suites.values().map(|counts| counts.skipped).sum()
    }

    /// Records a result. Failures are always printed, and passes only if `verbose` is set.
    pub(super) fn record(&mut self, suite: Suite, file: &str, name: &str, result: Result<(), Verdict>, verbose: bool) {
        let suite = format!("{suite:?}").to_lowercase();
        let counts = self.suites.entry(suite.clone()).or_default();
        let label = if name.is_empty() { file.to_owned() } else { format!("{file} {name}") };
        match result {
            Ok(()) => {
                counts.passed += 1;
                if verbose {
                    println!("ok      {label}");
                }
            }
            Err(Verdict::Failed(cause)) => {
                counts.failed += 1;
                println!("FAILED  {label}\n        {cause}");
            }
            Err(Verdict::Skipped(category)) => {
                counts.skipped += 1;
                self.skipped.entry((suite, category)).or_default().push(label);
            }
        }
    }
}

impl fmt::Display for IotReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for ((suite, category), labels) in &self.skipped {
            writeln!(f, "skipped, {suite}, {category}: {}", labels.len())?;
        }
        for (suite, Counts { passed, failed, skipped }) in &self.suites {
            writeln!(f, "{suite}: {passed} passed, {failed} failed, {skipped} skipped")?;
        }
        write!(f, "{} passed, {} failed, {} skipped", self.passed(), self.failed(), self.skipped())
    }
}
