//! Benchmarks: against another node, part by part, of a cluster, and gas against time. See `pervade_tests::load`,
//! `components`, `cluster` and `gas`.
use clap::{Parser, Subcommand};
use pervade_tests::{
    cluster::{ThroughputOptions, throughput},
    components::{ComponentOptions, DueOptions, measure, measure_due},
    gas::{GasOptions, measure as measure_gas},
    load::{CompareOptions, compare},
    page::{PageOptions, look},
};

/// The node's own.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Measures pervade
#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// The same load on pervade and on anvil, alternating: medians and ratios
    Compare(CompareOptions),
    /// Sender recovery, execution, state root and commit, one by one
    Components(ComponentOptions),
    /// Blocks while requests and triggers wait, and when most of them are due at once
    Due(DueOptions),
    /// Validators on this machine next to a development node, or an older version: transactions a second, CPU of each
    Cluster(ThroughputOptions),
    /// Time and disk that a unit of gas takes: every function of the precompiles, next to loops of SLOAD and SSTORE
    Gas(GasOptions),
    /// A network with 10,000 things and 1,000,000 readings, for a command that looks at its page
    Page(PageOptions),
}

fn main() -> eyre::Result<()> {
    match Arguments::parse().command {
        Command::Compare(options) => Ok(compare(&options)?),
        Command::Components(options) => measure(&options),
        Command::Due(options) => measure_due(&options),
        Command::Cluster(options) => {
            let folder = tempfile::Builder::new().prefix("pervade-bench-").tempdir()?;
            println!("{}", throughput(folder.path(), &options)?);
            Ok(())
        }
        Command::Gas(options) => measure_gas(&options),
        Command::Page(options) => tokio::runtime::Runtime::new()?.block_on(look(&options)),
    }
}
