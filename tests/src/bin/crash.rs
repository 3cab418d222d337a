//! Crashes a node repeatedly and checks that no acknowledged data is lost.
//!
//! ```text
//! crash kill  [--rounds 50] [--seed N]                        SIGKILL under load
//! crash power [--rounds 50] [--seed N] [--ignore 'db/*.log']  power loss, optionally ignoring some syncs
//! ```
use clap::Parser;
use pervade_tests::crash::{CrashKind, CrashRun};
use std::process::ExitCode;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum CrashMode {
    /// Kill the process with SIGKILL
    Kill,
    /// Simulate a power loss, which drops or tears unsynced writes
    Power,
}

/// Crash a node repeatedly and check that no acknowledged data is lost
#[derive(Debug, Parser)]
struct Args {
    kind: CrashMode,
    /// Number of crashes
    #[arg(long, default_value_t = 50)]
    rounds: usize,
    /// Random seed for the load, the crash times and the corruption [default: random]
    #[arg(long)]
    seed: Option<u64>,
    /// Ignore the syncs of data directory files that match this pattern (power only)
    #[arg(long)]
    ignore: Option<String>,
    /// Keep the data directory after the run
    #[arg(long)]
    keep: bool,
}

#[tokio::main]
async fn main() -> eyre::Result<ExitCode> {
    let args = Args::parse();
    let kind = match args.kind {
        CrashMode::Kill => CrashKind::Kill,
        CrashMode::Power => CrashKind::PowerLoss { ignore_syncs_of: args.ignore },
    };
    let seed = args.seed.unwrap_or_else(|| u64::from(rand::random::<u32>()));
    println!("seed {seed}");
    let dir = tempfile::Builder::new().prefix("pervade-crash-").tempdir()?;
    let report = CrashRun { kind, rounds: args.rounds, seed, verbose: true }.run(dir.path()).await;
    if args.keep || report.as_ref().map_or(true, |report| !report.losses.is_empty()) {
        println!("data directory and log: {}", dir.keep().display());
    }
    let report = report?;
    for loss in report.losses.iter().take(20) {
        println!("LOST {loss}");
    }
    println!("{}", report.summary());
    Ok(if report.losses.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
