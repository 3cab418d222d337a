//! The steps of `make fuzz-costs` before and after the search.
use clap::{Parser, Subcommand};
use std::{path::PathBuf, time::Duration};

/// Prepare and judge a search for costly inputs
#[derive(Parser)]
struct Arguments {
    /// Directory of the search
    directory: PathBuf,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Import the replay chains, and write the seeds
    Prepare,
    /// Make the worst inputs worse, without libFuzzer
    Climb { seconds: u64 },
    /// Check the costs, the functions that have succeeded, and the state of a second node
    Report,
    /// Print the costs of one input
    Show { file: PathBuf },
}

fn main() -> eyre::Result<()> {
    let Arguments { directory, command } = Arguments::parse();
    match command {
        Command::Prepare => pervade_costs::prepare(&directory),
        Command::Climb { seconds } => pervade_costs::climb(&directory, Duration::from_secs(seconds)),
        Command::Report => pervade_costs::report(&directory),
        Command::Show { file } => pervade_costs::show(&directory, &file),
    }
}
