//! Runs the paper's use cases and two agreements on a local network and narrates them as they happen (`make demo`).
//!
//! ```text
//!   terminal ◄── story ──► simulated devices ──► Mosquitto, RabbitMQ, HTTP, CoAP ──► gateways in four validators
//!   browser  ◄──────────────────────── the explorer of the first validator ◄──────────────────┘
//! ```
//!
//! Each story checks its outcome, and the program fails if a check does not hold. The scenarios in
//! [`pervade_tests::gateway`] test the same use cases more thoroughly.
mod agreement;
mod cold_chain;
mod delivery;
mod interactive;
mod manufacturing;
mod metering;
mod network;
mod shipping;
mod story;
mod tracking;

use clap::Parser;
use network::DemoNetwork;
use pervade_tests::harness::{free_ports, run_at};
use std::{
    io::{IsTerminal, stdin},
    time::Instant,
};
use story::Story;

/// Run the paper's use cases and two agreements on four validators with real brokers, and watch them in the explorer
#[derive(Debug, Parser)]
#[command(name = "demo")]
struct Args {
    /// Stories to run (default: all)
    #[arg(value_enum)]
    stories: Vec<Story>,
    /// Port of the first validator, which serves the explorer; 0 selects a free port
    #[arg(long, default_value_t = 8545)]
    port: u16,
    /// Run a command after the stories, with the explorer's URL in PERVADE_URL, and then exit
    #[arg(long, num_args = 1.., value_name = "COMMAND")]
    then: Vec<String>,
}

#[tokio::main]
async fn main() -> eyre::Result<()> {
    let Args { stories, port, then } = Args::parse();
    let stories = if stories.is_empty() { Story::ALL.to_vec() } else { stories };
    let dir = tempfile::Builder::new().prefix("pervade-demo-").tempdir()?;
    let started = Instant::now();
    println!("Starting the brokers and four validators, each with a gateway...");
    let port = if port == 0 { free_ports::<1>()?[0] } else { port };
    let mut network = DemoNetwork::start(dir.path(), port, &stories).await?;
    println!("Open the explorer to follow along: {}", network.explorer_url());
    for story in &stories {
        story.run(&mut network).await?;
    }
    println!("\nAll stories finished in {:.0} s.", started.elapsed().as_secs_f64());
    if !then.is_empty() {
        run_at(network.explorer_url(), &then, &[]).await?;
    } else if stdin().is_terminal() {
        interactive::run(&mut network).await?;
    }
    Ok(())
}
