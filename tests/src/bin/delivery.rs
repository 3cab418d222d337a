//! Checks that messages reach the chain once and in order despite faults. See `pervade_tests::delivery`.
use clap::Parser;
use eyre::Context;
use pervade_tests::delivery::{DeliveryOptions, check_delivery};

/// Publish messages through real brokers, gateways and validators while injecting faults, and fail if any is lost,
/// reordered, duplicated without a mark, or marked without a fault
#[derive(Debug, Parser)]
struct Args {
    #[command(flatten)]
    options: DeliveryOptions,
}

#[tokio::main]
async fn main() -> eyre::Result<()> {
    let options = Args::parse().options;
    let dir = tempfile::Builder::new().prefix("pervade-delivery-").tempdir()?;
    let outcome = check_delivery(dir.path(), &options).await;
    let reports = outcome.wrap_err_with(|| format!("the logs and histories are in {}", dir.keep().display()))?;
    let messages: usize = reports.iter().map(|report| report.verdict.published).sum();
    let faults: usize = reports.iter().map(|report| report.faults).sum();
    println!("\n{messages} messages and {faults} faults: none lost, none duplicated without a mark, order kept");
    Ok(())
}
