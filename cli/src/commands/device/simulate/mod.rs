//! `pervade device simulate`: simulates refrigerated trucks to test a network, a gateway or a contract.
//!
//! ```text
//!  fleet ── registered once per fleet name
//!  truck ── position, cargo climate ──► signed ──► unreliable link ──► broker ──► gateway ──► blocks
//!                                                                                  arrivals ◄──┘
//! ```
mod arrivals;
mod fleet;
mod link;
mod truck;

use super::{
    broker::{Broker, Connection},
    readings::now_ms,
};
use crate::{
    CliError,
    account::{Account, AccountArgs},
    commands::address::address,
};
use alloy_primitives::Address;
use arrivals::Arrivals;
use clap::Args;
use fleet::Fleet;
use link::{Counts, Uplink};
use pervade_client::contracts::{IThings, addresses::THINGS_ADDRESS};
use pervade_node::{config::Period, shutdown::Shutdown};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// The number of trucks that share one broker connection, as they would behind a base station.
const LINK_TRUCKS: usize = 100;
/// The minimum interval between a device's messages.
const PERIOD_MIN: Duration = Duration::from_millis(100);
/// The interval between rows of the progress table.
const LINE_PERIOD: Duration = Duration::from_secs(10);
/// The maximum time to wait for in-flight messages at the end.
const LAST_ARRIVALS_MAX: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(200);
/// The maximum time to wait for a gateway to subscribe to the topic.
const SUBSCRIBE_TIME_MAX: Duration = Duration::from_secs(60);

/// Arguments of `pervade device simulate`.
#[derive(Debug, Args)]
pub struct SimulateArgs {
    /// Number of devices
    #[arg(value_name = "DEVICES", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub devices: u32,
    /// MQTT topic that all devices publish to. A gateway of the chain must be allowed to connect to the broker
    #[arg(long, value_name = "URL", default_value = "mqtt://localhost:1883/fleet")]
    pub mqtt: String,
    /// Interval between two messages of a device
    #[arg(long, value_name = "TIME", default_value = "10s")]
    pub period: Period,
    /// Stop after this time. If unset, run until Ctrl-C
    #[arg(long = "for", value_name = "TIME")]
    pub duration: Option<Period>,
    /// Average percentage of links that are down. Messages are queued during an outage and sent later
    #[arg(long, value_name = "PERCENT", default_value_t = 5, value_parser = clap::value_parser!(u8).range(0..=90))]
    pub lost: u8,
    /// Name of the fleet. Device IDs and keys are derived from it, so the keys are not secret
    #[arg(long, value_name = "NAME", default_value = "fleet")]
    pub name: String,
    /// Account of the gateway that forwards the messages [default: the node's embedded gateway]
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    pub gateway: Option<Address>,
    /// The owner of the devices, who pays for their registration.
    #[command(flatten)]
    pub account: AccountArgs,
}

pub(super) async fn run(args: &SimulateArgs) -> Result<(), CliError> {
    if args.period.0 < PERIOD_MIN {
        return Err(CliError::Setting { setting: "period", reason: format!("must be at least {PERIOD_MIN:?}") });
    }

    let broker = Arc::new(Broker::parse(&args.mqtt)?);
    let probe = broker.connect(&format!("{}-probe", args.name)).await?;
    let account = Account::open(&args.account).await?;
    let fleet = Fleet::register(&account, args).await?;
    wait_for_gateway(&account, &fleet, &broker, probe).await?;
    let mut arrivals = Arrivals::from_now(account.node.clone(), fleet.things(), fleet.mappings).await?;

    let shutdown = Shutdown::default();
    shutdown.on_signals(crate::exit::force_exit)?;
    let counts = Arc::new(Counts::default());
    let trucks = fleet.trucks();
    let links = trucks.len().div_ceil(LINK_TRUCKS);
    let mut running = tokio::task::JoinSet::new();
    let mut trucks = trucks.into_iter();
    for number in 0..links {
        let trucks = trucks.by_ref().take(LINK_TRUCKS).collect();
        let link = Uplink::new(format!("{}-{number}", args.name), trucks, args.period.0, args.lost);
        running.spawn(link.run(broker.clone(), counts.clone(), shutdown.clone()));
    }

    println!("{:>6} {:>8} {:>10} {:>10} {:>9}", "time", "links", "generated", "in blocks", "msg/s");
    let started = Instant::now();
    let mut line_at = LINE_PERIOD;
    let mut last = (Duration::ZERO, 0);
    while !shutdown.is_triggered() {
        tokio::time::sleep(POLL).await;
        arrivals.poll().await?;
        let elapsed = started.elapsed();
        if args.duration.is_some_and(|duration| elapsed >= duration.0) {
            shutdown.trigger();
        }
        if elapsed >= line_at || shutdown.is_triggered() {
            let rate = f64::from(arrivals.count() - last.1) / (elapsed - last.0).as_secs_f64();
            let links = format!("{}/{links}", counts.links());
            println!(
                "{:>5}s {links:>8} {:>10} {:>10} {rate:>9.0}",
                elapsed.as_secs(),
                counts.generated(),
                arrivals.count()
            );
            line_at = elapsed + LINE_PERIOD;
            last = (elapsed, arrivals.count());
        }
    }

    // Wait until all links have reconnected and sent their remaining messages.
    while running.join_next().await.is_some() {}
    let ended = Instant::now();
    while arrivals.count() < counts.generated() && ended.elapsed() < LAST_ARRIVALS_MAX {
        tokio::time::sleep(POLL).await;
        arrivals.poll().await?;
    }
    println!("{} messages generated, {} in blocks", counts.generated(), arrivals.count());
    match counts.generated().saturating_sub(arrivals.count()) {
        0 => Ok(()),
        missing => Err(CliError::Chain {
            reason: format!(
                "{missing} messages were not included: run `pervade thing watch {}` to see why",
                fleet.station()
            ),
        }),
    }
}

/// Resends a probe message until it is included in a block, because the broker drops messages until a gateway has
/// subscribed.
async fn wait_for_gateway(
    account: &Account,
    fleet: &Fleet,
    broker: &Broker,
    mut connection: Connection,
) -> Result<(), CliError> {
    let probe = fleet.probe(now_ms())?;
    let is_published = IThings::isPublishedCall { thing: probe.thing, sequence: probe.sequence };
    let started = Instant::now();
    while started.elapsed() < SUBSCRIBE_TIME_MAX {
        broker.send(&mut connection, std::slice::from_ref(&probe)).await?;
        tokio::time::sleep(POLL).await;
        if account.view(THINGS_ADDRESS, &is_published).await? {
            return Ok(());
        }
    }
    let reason = "no gateway forwards messages from this topic: run `pervade gateway try` to diagnose it";
    Err(CliError::Setting { setting: "mqtt", reason: reason.into() })
}
