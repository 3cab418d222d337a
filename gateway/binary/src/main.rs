//! The `pervade-gateway` binary.
use clap::Parser;
use pervade_gatewayd::RunArgs;
use std::{
    error::Error,
    io::{IsTerminal, stderr},
    process::ExitCode,
};
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::EnvFilter;

/// The size of alloy's cache of hashes, at 128 bytes each. Its default takes 16 MiB.
const KECCAK_CACHE_ENTRIES: usize = 1_024;

#[derive(Parser)]
#[command(name = "pervade-gateway", about = "Connect the devices of a site to the nodes of a Pervade chain")]
#[command(version = pervade_host::version_text(env!("CARGO_PKG_VERSION")))]
struct Cli {
    #[command(flatten)]
    run: RunArgs,
    /// Log level, or filters such as info,pervade_gateway=debug
    #[arg(long, env = "RUST_LOG", value_name = "FILTER", default_value = "warn,opcua=off,pervade=info")]
    log: String,
}

fn main() -> ExitCode {
    let _ = alloy_primitives::utils::init_keccak_cache(KECCAK_CACHE_ENTRIES);
    let Err(error) = run(&Cli::parse()) else { return ExitCode::SUCCESS };
    eprintln!("pervade-gateway: {error}");
    ExitCode::FAILURE
}

#[tokio::main(worker_threads = 2)]
async fn run(cli: &Cli) -> Result<(), Box<dyn Error>> {
    let filter = EnvFilter::try_new(&cli.log).map_err(|error| format!("--log: {error}"))?;
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(stderr);
    // The subscriber would report a failed write with `eprintln!`, which panics if standard error is closed.
    log.log_internal_errors(false).with_ansi(stderr().is_terminal()).with_target(false).init();
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let stop = async {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };
    Ok(pervade_gatewayd::run(&cli.run, Box::pin(stop)).await?)
}
