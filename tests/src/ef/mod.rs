//! Runs the Ethereum conformance tests (the fixtures of ethereum/tests and execution-spec-tests).
//!
//! The kind of each test is detected from its fields and determines which code it exercises:
//!
//! ```text
//! blockchain   chainspec, RLP, validate_block, execute_block, storage (commit, unwind)
//! state        chainspec, storage, BlockExecutor, StateView::update
//! trie         the storage crate's trie
//! RLP          strict decoding with alloy_rlp
//! transaction  decoding and check_transaction
//! ```
//!
//! No test is special-cased by name. Tests are skipped only by category, and the report counts each category.
mod blockchain;
mod json;
mod network;
mod report;
mod rlp;
mod state;
mod store;
mod transaction;
mod trie;

pub use report::EfReport;

use self::store::Engine;
use eyre::WrapErr;
use serde_json::Value;
use std::{
    fs,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

/// The options of a test run.
#[derive(Debug, Clone, Default)]
pub struct EfOptions {
    /// If set, only tests whose path or name contains this string are run.
    pub filter: Option<String>,
    /// The number of files that are run in parallel.
    pub threads: usize,
    /// Whether to print the tests that pass.
    pub verbose: bool,
    /// Whether only the first test of each file uses RocksDB, and the others an in-memory disk.
    pub quick: bool,
}

/// The reason why a test did not pass.
#[derive(Debug)]
pub enum Verdict {
    /// The test was skipped because it belongs to this category.
    Skipped(&'static str),
    /// The test failed with this cause.
    Failed(String),
}

impl<E: std::error::Error> From<E> for Verdict {
    fn from(error: E) -> Self {
        Self::Failed(error.to_string())
    }
}

/// The skip category for tests of forks after Osaka.
pub const LATER_FORK: &str = "fork later than Osaka";
/// The skip category for files that are not valid JSON or contain no known kind of test.
pub const NO_TEST: &str = "not a test file";

/// Runs all tests in the given files and directories.
///
/// # Errors
///
/// Returns an error if a path cannot be read.
pub fn run(paths: &[PathBuf], options: &EfOptions) -> eyre::Result<EfReport> {
    let mut files = Vec::new();
    for path in paths {
        collect(path, &mut files).wrap_err_with(|| format!("cannot read {}", path.display()))?;
    }
    files.sort();
    let next = AtomicUsize::new(0);
    let report = Mutex::new(EfReport::default());
    thread::scope(|scope| {
        for _ in 0..options.threads.max(1) {
            scope.spawn(|| {
                while let Some(file) = files.get(next.fetch_add(1, Ordering::Relaxed)) {
                    run_file(file, options, &report);
                }
            });
        }
    });
    Ok(report.into_inner().unwrap_or_else(PoisonError::into_inner))
}

fn collect(path: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            collect(&entry?.path(), files)?;
        }
    } else if path.extension().is_some_and(|extension| extension == "json") {
        files.push(path.to_owned());
    } else {
        fs::metadata(path)?;
    }
    Ok(())
}

fn run_file(file: &Path, options: &EfOptions, report: &Mutex<EfReport>) {
    let path = file.display().to_string();
    let record = |name: &str, result: Result<(), Verdict>| {
        let mut report = report.lock().unwrap_or_else(PoisonError::into_inner);
        report.record(&path, name, result, options.verbose);
    };
    let text = match fs::read(file) {
        Ok(text) => text,
        Err(error) => return record("", Err(Verdict::Failed(error.to_string()))),
    };
    let tests = match serde_json::from_slice(&text) {
        Ok(Value::Object(tests)) => tests,
        _ => return record("", Err(Verdict::Skipped(NO_TEST))),
    };
    drop(text);
    let secure = file.file_name().is_some_and(|name| name.to_string_lossy().to_lowercase().contains("secure"));
    let mut recognized = 0usize;
    for (name, test) in &tests {
        let Some(kind) = FixtureKind::detect(test) else { continue };
        recognized += 1;
        if options.filter.as_ref().is_some_and(|text| !path.contains(text) && !name.contains(text)) {
            continue;
        }
        let engine = if options.quick && recognized > 1 { Engine::Memory } else { Engine::RocksDb };
        let run = AssertUnwindSafe(|| match kind {
            FixtureKind::Blockchain => vec![(name.clone(), blockchain::run(test, engine))],
            FixtureKind::State => state::run(name, test, engine),
            FixtureKind::Transaction => transaction::run(name, test),
            FixtureKind::Trie => vec![(name.clone(), trie::run(test, secure))],
            FixtureKind::TrieOrder => vec![(name.clone(), trie::run_order(test))],
            FixtureKind::Rlp => vec![(name.clone(), rlp::run(test))],
        });
        match catch_unwind(run) {
            Ok(results) => results.into_iter().for_each(|(name, result)| record(&name, result)),
            Err(_) => record(name, Err(Verdict::Failed("panicked".into()))),
        }
    }
    if recognized == 0 {
        record("", Err(Verdict::Skipped(NO_TEST)));
    }
}

/// The kind of a test, detected from its fields.
enum FixtureKind {
    Blockchain,
    State,
    Transaction,
    Trie,
    TrieOrder,
    Rlp,
}

impl FixtureKind {
    fn detect(test: &Value) -> Option<Self> {
        let test = test.as_object()?;
        let has = |field: &str| test.contains_key(field);
        Some(match () {
            () if has("blocks") && has("genesisBlockHeader") => Self::Blockchain,
            () if has("post") && has("transaction") && has("env") => Self::State,
            () if has("result") && has("txbytes") => Self::Transaction,
            () if has("in") && has("root") => Self::Trie,
            () if has("in") && has("tests") => Self::TrieOrder,
            () if has("in") && has("out") => Self::Rlp,
            () => return None,
        })
    }
}
