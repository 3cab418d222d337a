//! Runs the Ethereum conformance tests against the chain specification, storage, trie and executor: `ef-tests DIR`.
use clap::Parser;
use pervade_tests::ef;
use std::{path::PathBuf, process::ExitCode};

/// Run the Ethereum tests in the given files and directories, and print each failure and the totals
#[derive(Parser)]
struct Arguments {
    /// Files or directories that contain tests
    #[arg(required = true)]
    paths: Vec<PathBuf>,
    /// Run only tests whose path or name contains this string
    #[arg(long)]
    filter: Option<String>,
    /// Number of threads
    #[arg(long, default_value_t = 2)]
    threads: usize,
    /// Also print the tests that pass
    #[arg(long)]
    verbose: bool,
    /// Use RocksDB only for the first test of each file, and an in-memory disk for the others
    #[arg(long)]
    quick: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let options = ef::EfOptions {
        filter: arguments.filter,
        threads: arguments.threads,
        verbose: arguments.verbose,
        quick: arguments.quick,
    };
    match ef::run(&arguments.paths, &options) {
        Ok(report) => {
            println!("{report}");
            if report.failed == 0 && report.passed > 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}
