//! The commands scenario. A contract commands actuators while gateways, devices, the broker and the node fail, and a
//! checker compares what the devices have received with what the contract was told.
mod actuator;
mod checker;
mod site;

pub use actuator::{Actuator, ActuatorProtocol, mqtt_responder};
pub use checker::ContractOutcome;
pub use site::CommandSite;

use crate::gateway::now_ms;
use eyre::ensure;
use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use std::{collections::BTreeMap, path::Path, process::Command, time::Duration};

/// The number of single commands that are issued at once.
const ROUND: usize = 10;
/// The number of open commands at which a device gets no more, so that a stalled one holds up no other.
const OPEN_MAX: usize = 24;
/// The time for which a gateway stays away so that another takes over.
const FAILOVER: Duration = Duration::from_secs(6);
/// The longest other fault in milliseconds. A pause must stay within the bound that the guarantees assume.
const FAULT_MS_MAX: u64 = 1_500;

/// The options of the commands scenario.
#[derive(Debug, Clone, clap::Args)]
pub struct CommandOptions {
    /// Number of commands. A fleet command counts once for each device
    #[arg(long, default_value_t = 1_000)]
    pub count: usize,
    /// Number of faults
    #[arg(long, default_value_t = 20)]
    pub faults: usize,
    /// Number of gateways
    #[arg(long, default_value_t = 1)]
    pub gateways: u32,
    /// Protocol version of the chain. Version 1 has no fleet commands
    #[arg(long, default_value_t = 2)]
    pub protocol_version: u16,
    /// Number of devices for each protocol. Modbus and OPC UA need a process each, and get at most two
    #[arg(long, default_value_t = 16)]
    pub devices: usize,
    /// Protocols of the devices
    #[arg(long, value_enum, value_delimiter = ',', default_value = "mqtt,amqp,http,coap,modbus,opcua")]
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
    let mut rng = StdRng::seed_from_u64(options.seed);
    let copies = |protocol: &ActuatorProtocol| match protocol {
        ActuatorProtocol::Modbus | ActuatorProtocol::Opcua => vec![*protocol; options.devices.min(2)],
        _ => vec![*protocol; options.devices],
    };
    let protocols: Vec<_> = options.protocols.iter().flat_map(copies).collect();
    let mut site = CommandSite::start(dir, &protocols, options.gateways, options.protocol_version).await?;
    for actuator in &mut site.actuators {
        actuator.wake().await?;
    }
    let (mut faults_ms, mut affected) = (Vec::new(), 0);
    while site.issued.len() < options.count || faults_ms.len() < options.faults {
        issue_round(&mut site, options, &mut rng).await?;
        if faults_ms.len() < options.faults.min(options.faults * site.issued.len() / options.count.max(1)) {
            let start_ms = now_ms();
            affected += inject(&mut site, faults_ms.len(), &mut rng).await?;
            faults_ms.push([start_ms, now_ms()]);
        }
    }
    let (mut counts, faults) = (BTreeMap::new(), faults_ms.len());
    site.check().await?.into_iter().for_each(|outcome| *counts.entry(outcome).or_default() += 1);
    checker::check_explained(&site.issued, &faults_ms)?;
    let indefinite = [ContractOutcome::Unknown, ContractOutcome::HandedOver]
        .iter()
        .filter_map(|outcome| counts.get(outcome))
        .sum::<usize>();
    let is_explained = indefinite <= affected && (faults > 0 || !counts.contains_key(&ContractOutcome::NotSent));
    ensure!(is_explained, "{faults} faults do not explain {counts:?}\n{}", site.gateways[0].log());
    Ok(counts)
}

/// Issues single commands and a fleet command, to the devices that have room for them.
async fn issue_round(site: &mut CommandSite, options: &CommandOptions, rng: &mut StdRng) -> eyre::Result<()> {
    site.drain(OPEN_MAX).await?;
    let open = site.open_commands();
    let mut ready: Vec<_> = (0..open.len()).filter(|device| open[*device] < OPEN_MAX).collect();
    let mut choose = || (*ready.choose(rng).unwrap(), if rng.random() { "level" } else { "dispense" });
    let (commands, (member, affordance)) = ([(); ROUND].map(|()| choose()), choose());
    site.issue(&commands, options.seconds).await?;
    if options.protocol_version > 1 {
        ready.retain(|device| site.actuators[*device].protocol == site.actuators[member].protocol);
        site.issue_fleet(&ready, affordance, options.seconds).await?;
    }
    Ok(())
}

/// Injects a fault while commands are in flight, and repairs it. The kinds take turns. Returns the number of commands
/// that may lose their outcome, which is normally the one that each device has in flight.
async fn inject(site: &mut CommandSite, number: usize, rng: &mut StdRng) -> eyre::Result<usize> {
    tokio::time::sleep(Duration::from_millis(rng.random_range(0..100))).await;
    let (index, actuator) = (rng.random_range(0..site.gateways.len()), rng.random_range(0..site.actuators.len()));
    let (gateway, actuator) = (&mut site.gateways[index], &mut site.actuators[actuator]);
    let outage = tokio::time::sleep(Duration::from_millis(rng.random_range(0..=FAULT_MS_MAX)));
    match number % 9 {
        0 => {
            gateway.kill()?;
            site.copy_journal(index, "journal", "backup")?;
            outage.await;
            site.gateways[index].restart().await?;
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
        6 => {
            gateway.kill()?;
            tokio::time::sleep(FAILOVER).await;
            gateway.restart().await?;
        }
        7 => {
            gateway.kill()?;
            site.copy_journal(index, "backup", "journal")?;
            site.gateways[index].restart().await?;
            return Ok(site.open_commands().iter().sum::<usize>() + site.actuators.len() + ROUND);
        }
        8 => {
            let Some(broker) = &mut site.rabbitmq else { return Ok(0) };
            broker.restart().await?;
            for actuator in site.actuators.iter_mut().filter(|actuator| actuator.protocol == ActuatorProtocol::Amqp) {
                actuator.sleep().await;
                actuator.wake().await?;
            }
        }
        kind => {
            let pid = if kind == 4 { gateway.pid() } else { site.node.pid() }.to_string();
            Command::new("kill").args(["-STOP", &pid]).status()?;
            outage.await;
            Command::new("kill").args(["-CONT", &pid]).status()?;
        }
    }
    Ok(site.actuators.len())
}
