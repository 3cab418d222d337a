//! Counts test results and prints failures as they occur.
use super::Verdict;
use std::{collections::BTreeMap, fmt};

/// The totals of a test run.
#[derive(Debug, Default)]
pub struct EfReport {
    /// The number of tests that passed.
    pub passed: usize,
    /// The number of tests that failed.
    pub failed: usize,
    /// The skipped tests, grouped by category.
    pub skipped: BTreeMap<&'static str, Vec<String>>,
}

impl EfReport {
    /// Records a result. Failures are always printed, and passes only if `verbose` is set.
    pub(super) fn record(&mut self, file: &str, name: &str, result: Result<(), Verdict>, verbose: bool) {
        match result {
            Ok(()) => {
                self.passed += 1;
                if verbose {
                    println!("ok      {file} {name}");
                }
            }
            Err(Verdict::Failed(cause)) => {
                self.failed += 1;
                println!("FAILED  {file} {name}\n        {cause}");
            }
            Err(Verdict::Skipped(category)) => {
                let label = if name.is_empty() { file.to_owned() } else { format!("{file} {name}") };
                self.skipped.entry(category).or_default().push(label);
            }
        }
    }
}

impl fmt::Display for EfReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (category, labels) in &self.skipped {
            writeln!(f, "skipped, {category}: {}", labels.len())?;
            for label in labels {
                writeln!(f, "        {label}")?;
            }
        }
        let skipped: usize = self.skipped.values().map(Vec::len).sum();
        write!(f, "{} passed, {} failed, {skipped} skipped", self.passed, self.failed)
    }
}
