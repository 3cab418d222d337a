//! Runs third-party test suites for signatures, tokens, content addressing and payload formats: `iot-tests DIR`.
use clap::Parser;
use pervade_tests::iot;
use std::{path::PathBuf, process::ExitCode};

/// Run the tests in the given files and directories, and print each failure and the totals per suite
///
/// A file's suite is determined by the nearest parent directory that is named after a suite.
#[derive(Parser)]
struct Arguments {
    /// Files or directories that contain tests
    #[arg(required = true)]
    paths: Vec<PathBuf>,
    /// Run only files whose path contains this string
    #[arg(long)]
    filter: Option<String>,
    /// Treat all files as tests of this suite
    #[arg(long)]
    suite: Option<iot::Suite>,
    /// Also print the tests that pass
    #[arg(long)]
    verbose: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let options = iot::IotOptions { filter: arguments.filter, suite: arguments.suite, verbose: arguments.verbose };
    match iot::run(&arguments.paths, &options) {
        Ok(report) => {
            println!("{report}");
            if report.failed() == 0 && report.passed() > 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}
