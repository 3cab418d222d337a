//! The commands scenario. A contract commands actuators while gateways, devices, the broker and the node fail, and a
//! checker compares what the devices have received with what the contract was told.
mod actuator;
mod checker;
mod site;

pub use actuator::{Actuator, ActuatorProtocol, mqtt_responder};
pub use checker::ContractOutcome;
pub use site::CommandSite;

use eyre::ensure;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{collections::BTreeMap, path::Path, process::Command, time::Duration};

/// The number of commands that are issued at once.
const ROUND: usize = 10;
/// The number of open commands above which no round starts. It is below the chain's limit for one thing.
const OPEN_MAX: usize = 100;
/// The longest fault in milliseconds. A pause must stay within the bound that the guarantees assume.
const FAULT_MS_MAX: u64 = 1_500;

/// The options of the commands scenario.
#[derive(Debug, Clone, clap::Args)]
pub struct CommandOptions {
    /// Number of commands
    #[arg(long, default_value_t = 1_000)]
    pub count: usize,
    /// Number of faults, of which there is at most one for every ten commands
    #[arg(long, default_value_t = 20)]
    pub faults: usize,
    /// Number of gateways
    #[arg(long, default_value_t = 1)]
    pub gateways: u32,
    /// Protocol of each device
    #[arg(long, value_enum, value_delimiter = ',', default_value = "mqtt,mqtt,amqp,http,coap,modbus,opcua")]
    pub protocols: Vec<ActuatorProtocol>,
    /// Lifetime of a command, in seconds
    #[arg(long, default_value_t = 90)]
    pub seconds: u64,
    /// Seed that decides the commands and the faults
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

/// Runs the scenario, and returns the number of commands with each outcome.
///
/// # Errors
/// Returns an error if a command was out of order, repeated, late or misreported, or if more commands have an
/// indefinite outcome than the faults explain.
pub async fn command_faults(dir: &Path, options: &CommandOptions) -> eyre::Result<BTreeMap<ContractOutcome, usize>> {
    println!("seed {}", options.seed);
    let (mut rng, devices) = (StdRng::seed_from_u64(options.seed), options.protocols.len());
    let mut site = CommandSite::start(dir, &options.protocols, options.gateways).await?;
    for actuator in &mut site.actuators {
        actuator.wake().await?;
    }
    let (rounds, mut faults) = (options.count.div_ceil(ROUND), 0);
    for round in 0..rounds {
        let commands = [(); ROUND].map(|()| {
            let device = rng.random_range(0..devices);
            (
                device,
                if options.protocols[device] == ActuatorProtocol::Opcua || rng.random() { "level" } else { "dispense" },
            )
        });
        site.drain(OPEN_MAX).await?;
        site.issue(&commands, options.seconds).await?;
        if faults < options.faults * (round + 1) / rounds {
            inject(&mut site, faults, &mut rng).await?;
            faults += 1;
        }
    }
    let mut counts = BTreeMap::new();
    site.check().await?.into_iter().for_each(|outcome| *counts.entry(outcome).or_default() += 1);
    let indefinite = [ContractOutcome::Unknown, ContractOutcome::HandedOver]
        .iter()
        .filter_map(|outcome| counts.get(outcome))
        .sum::<usize>();
    // A device has one command in flight.
    let is_explained =
        indefinite <= faults * devices && (faults > 0 || !counts.contains_key(&ContractOutcome::NotSent));
    ensure!(is_explained, "{faults} faults do not explain {counts:?}\n{}", site.gateways[0].log());
    Ok(counts)
}

/// Injects a fault while commands are in flight, and repairs it. The kinds take turns.
async fn inject(site: &mut CommandSite, number: usize, rng: &mut StdRng) -> eyre::Result<()> {
    tokio::time::sleep(Duration::from_millis(rng.random_range(0..100))).await;
    let (gateway, actuator) = (rng.random_range(0..site.gateways.len()), rng.random_range(0..site.actuators.len()));
    let (gateway, actuator) = (&mut site.gateways[gateway], &mut site.actuators[actuator]);
    let outage = tokio::time::sleep(Duration::from_millis(rng.random_range(0..=FAULT_MS_MAX)));
    match number % 6 {
        0 => {
            gateway.kill()?;
            outage.await;
            gateway.restart().await?;
        }
        1 => {
            actuator.sleep().await;
            outage.await;
            actuator.wake().await?;
        }
        2 => {
            actuator.set_mute(true);
            outage.await;
            actuator.set_mute(false);
        }
        3 => site.mosquitto.restart()?,
        kind => {
            let pid = if kind == 4 { gateway.pid() } else { site.node.pid() }.to_string();
            Command::new("kill").args(["-STOP", &pid]).status()?;
            outage.await;
            Command::new("kill").args(["-CONT", &pid]).status()?;
        }
    }
    Ok(())
}
