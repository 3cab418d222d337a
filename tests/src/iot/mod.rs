//! Runs third-party test suites for IoT data formats, signatures, tokens and content addressing.
//!
//! A file's suite is determined by the name of its nearest matching parent directory:
//!
//! ```text
//! wycheproof  signature verification
//! cose        COSE_Sign1 and COSE_Sign
//! eat         claims of attestation tokens
//! car, ipfs   archives, blocks and files
//! wot-td      Thing Descriptions
//! ucum        units
//! jsonpath    queries
//! senml       packs
//! epcis       events
//! ```
//!
//! Valid inputs must be accepted and invalid inputs rejected. No test is special-cased by name. Tests are skipped only
//! by category, and the documentation lists each category as unsupported.
mod archive;
mod claims;
mod cose;
mod diagnostic;
mod epcis;
mod file;
mod jsonpath;
mod report;
mod senml;
mod ucum;
mod wot_td;
mod wycheproof;

pub use report::IotReport;

use eyre::WrapErr;
use std::{
    fs,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
};

/// The options of a test run.
#[derive(Debug, Clone, Default)]
pub struct IotOptions {
    /// If set, only files whose path contains this string are run.
    pub filter: Option<String>,
    /// The suite to use for all files, instead of detecting it from the directory name.
    pub suite: Option<Suite>,
    /// Whether to print the tests that pass.
    pub verbose: bool,
}

/// The reason why a test did not pass.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The test was skipped because it belongs to this unsupported category.
    Skipped(&'static str),
    /// The test failed with this cause.
    Failed(String),
}

impl<E: std::error::Error> From<E> for Verdict {
    fn from(error: E) -> Self {
        Self::Failed(error.to_string())
    }
}

/// A third-party test suite.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Suite {
    /// Project Wycheproof's signature vectors.
    Wycheproof,
    /// The COSE working group's examples.
    Cose,
    /// The RATS working group's example payloads.
    Eat,
    /// The go-car test archives.
    Car,
    /// The IPFS gateway conformance fixtures.
    Ipfs,
    /// Eclipse Thingweb's Thing Descriptions.
    WotTd,
    /// UCUM's functional tests.
    Ucum,
    /// The JSONPath compliance test suite.
    Jsonpath,
    /// The SenML examples.
    Senml,
    /// GS1's examples of EPCIS 2.0.
    Epcis,
}

impl Suite {
    /// Returns the suite named by the nearest parent directory that has a suite's name.
    fn detect(file: &Path) -> Option<Self> {
        let named = |directory: &Path| {
            Some(match directory.file_name()?.to_str()? {
                "wycheproof" => Self::Wycheproof,
                "cose" => Self::Cose,
                "eat" => Self::Eat,
                "car" => Self::Car,
                "ipfs" => Self::Ipfs,
                "wot-td" => Self::WotTd,
                "ucum" => Self::Ucum,
                "jsonpath" => Self::Jsonpath,
                "senml" => Self::Senml,
                "epcis" => Self::Epcis,
                _ => return None,
            })
        };
        file.ancestors().skip(1).find_map(named)
    }

    /// Runs the tests in a file. Returns `None` if it contains no tests.
    fn run(self, file: &Path, content: &[u8]) -> Option<Vec<(String, Result<(), Verdict>)>> {
        match self {
            Self::Wycheproof => wycheproof::run(file, content),
            Self::Cose => cose::run(file, content),
            Self::Eat => claims::run(file, content),
            Self::Car => archive::run(file, content),
            Self::Ipfs => self::file::run(file, content),
            Self::WotTd => wot_td::run(file, content),
            Self::Ucum => ucum::run(file, content),
            Self::Jsonpath => jsonpath::run(file, content),
            Self::Senml => senml::run(file, content),
            Self::Epcis => epcis::run(file, content),
        }
    }
}

/// Runs all tests in the given files and directories.
///
/// # Errors
///
/// Returns an error if a path cannot be read.
pub fn run(paths: &[PathBuf], options: &IotOptions) -> eyre::Result<IotReport> {
    let mut files = Vec::new();
    for path in paths {
        let path = path.canonicalize().wrap_err_with(|| format!("cannot find {}", path.display()))?;
        collect(&path, &mut files).wrap_err_with(|| format!("cannot read {}", path.display()))?;
    }
    files.sort();
    let mut report = IotReport::default();
    for file in files {
        let location = file.display().to_string();
        if options.filter.as_ref().is_some_and(|text| !location.contains(text)) {
            continue;
        }
        let Some(suite) = options.suite.or_else(|| Suite::detect(&file)) else { continue };
        let content = fs::read(&file).wrap_err_with(|| format!("cannot read {location}"))?;
        let results = catch_unwind(AssertUnwindSafe(|| suite.run(&file, &content)));
        match results {
            Ok(results) => {
                for (name, result) in results.into_iter().flatten() {
                    report.record(suite, &location, &name, result, options.verbose);
                }
            }
            Err(_) => report.record(suite, &location, "", Err(Verdict::Failed("panicked".into())), options.verbose),
        }
    }
    Ok(report)
}

fn collect(path: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            collect(&entry?.path(), files)?;
        }
    } else {
        files.push(path.to_owned());
    }
    Ok(())
}

/// Checks that a valid input was accepted, or that an invalid input was rejected.
fn expect<T, E: std::fmt::Display>(valid: bool, result: Result<T, E>) -> Result<(), Verdict> {
    match (valid, result) {
        (true, Err(error)) => Err(Verdict::Failed(format!("rejected a valid input: {error}"))),
        (false, Ok(_)) => Err(Verdict::Failed("accepted an invalid input".into())),
        _ => Ok(()),
    }
}
