//! A node, gateways, brokers and actuators, with a contract that commands them.
use super::{
    actuator::{Actuator, ActuatorProtocol, HOST},
    checker::{self, ContractOutcome, Issued},
};
use crate::{
    gateway::{
        AccountClient, GatewayProcess, Mosquitto, RabbitMq, SimulatedDevice, allow, allow_rule, gateway_key,
        large_budget, now_ms, testbed::ether,
    },
    harness::{NodeOptions, RunningNode, dev_account, free_ports, parse_quantity},
    journey::request,
};
use alloy_primitives::{Address, B256, U64, U256};
use eyre::{WrapErr, ensure};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings::{self, Operation};
use serde_json::json;
use std::{path::Path, time::Duration};

/// The number of transactions that are sent without waiting for a block.
const BURST: usize = 16;
/// The time after its deadline by which a command must have an outcome.
const GRACE_SECONDS: u64 = 60;

/// The processes and devices of the command tests.
#[derive(Debug)]
pub struct CommandSite {
    /// The devices.
    pub actuators: Vec<Actuator>,
    /// The gateways, which all serve every device.
    pub gateways: Vec<GatewayProcess>,
    /// The MQTT broker.
    pub mosquitto: Mosquitto,
    pub(super) node: RunningNode,
    /// The commands in the order of their request IDs.
    pub(super) issued: Vec<Issued>,
    _rabbitmq: Option<RabbitMq>,
    owner: AccountClient,
    contract: Address,
    things: Vec<B256>,
    last_values: Vec<u64>,
    next_block: u64,
}

impl CommandSite {
    /// Starts a site with one sleeping actuator for each entry of `protocols`.
    ///
    /// # Errors
    /// Returns an error if a process fails to start.
    pub async fn start(dir: &Path, protocols: &[ActuatorProtocol], gateway_count: u32) -> eyre::Result<Self> {
        std::fs::create_dir_all(dir)?;
        let mosquitto = Mosquitto::start(dir)?;
        let rabbitmq =
            if protocols.contains(&ActuatorProtocol::Amqp) { Some(RabbitMq::start(dir).await?) } else { None };
        let (mut config, mut actuators) =
            (allow("mqtt", HOST, "127.0.0.1", mosquitto.port) + &large_budget(), Vec::new());
        for (index, &protocol) in protocols.iter().enumerate() {
            let [port] = match (protocol, &rabbitmq) {
                (ActuatorProtocol::Mqtt, _) => [mosquitto.port],
                (ActuatorProtocol::Amqp, Some(broker)) => [broker.port],
                _ => free_ports()?,
            };
            config += &allow_rule(protocol.scheme(), HOST, port);
            actuators.push(Actuator::new(
                format!("actuator-{index}"),
                protocol,
                port,
                dir.join(format!("{index}.log")),
            ));
        }
        let node = NodeOptions::dev(&dir.join("node")).arg("--dev.period").arg("100ms");
        let node = RunningNode::start(&node.arg("--dev.gaslimit").arg("200000000")).await?;
        let mut gateways = Vec::new();
        for index in 0..gateway_count {
            gateways.push(
                GatewayProcess::start(&dir.join(format!("gateway{index}")), index, node.rpc.url(), &config).await?,
            );
        }
        let mut owner = AccountClient::new(node.rpc.url(), dev_account(0)).await?;
        let code = include_str!("../../../../contracts/examples/Commander.hex");
        let contract = owner.deploy(code, Vec::new(), U256::ZERO).await?;
        owner.call(THINGS_ADDRESS, &IThings::fundCall { account: contract }, ether(1_000)).await?;
        let accounts: Vec<_> = (0..gateway_count).map(|index| gateway_key(index).address()).collect();
        let mut things = Vec::new();
        for group in actuators.chunks(BURST) {
            let (mut registrations, mut assignments, mut grants) = (Vec::new(), Vec::new(), Vec::new());
            for actuator in group {
                let device = SimulatedDevice::new(&owner, &actuator.name);
                let thing = device.id();
                registrations.push(device.registration(&actuator.affordances())?);
                assignments.push(IThings::assignGatewaysCall { thing, gateways: accounts.clone() });
                grants.push(IThings::grantCall { thing, consumer: contract, operations: 0b110, expiry: u64::MAX });
                things.push(thing);
            }
            owner.call_all(THINGS_ADDRESS, &registrations).await?;
            owner.call_all(THINGS_ADDRESS, &assignments).await?;
            owner.call_all(THINGS_ADDRESS, &grants).await?;
        }
        let (last_values, issued) = (vec![0; things.len()], Vec::new());
        Ok(Self {
            actuators,
            gateways,
            mosquitto,
            node,
            issued,
            _rabbitmq: rabbitmq,
            owner,
            contract,
            things,
            last_values,
            next_block: 0,
        })
    }

    /// Issues commands, each given as a device and an affordance. The values count from 1 for each device.
    ///
    /// # Errors
    /// Returns an error if a transaction reverts.
    pub async fn issue(&mut self, commands: &[(usize, &str)], seconds: u64) -> eyre::Result<()> {
        for burst in commands.chunks(BURST) {
            let (deadline, mut calls) = (now_ms() / 1_000 + seconds, Vec::new());
            for &(device, affordance) in burst {
                self.last_values[device] += 1;
                let (value, is_write) = (self.last_values[device], affordance == "level");
                let operation = if is_write { Operation::WriteProperty } else { Operation::InvokeAction };
                let mut call = request(self.things[device], operation, affordance, B256::ZERO, deadline);
                call.request_.input = json!({ "data": value }).to_string().into_bytes().into();
                calls.push(call);
                self.issued.push(Issued { device, value, is_write, deadline, outcome: None });
            }
            self.owner.call_all(self.contract, &calls).await?;
        }
        Ok(())
    }

    /// Waits until at most `open_max` commands lack an outcome.
    pub(super) async fn drain(&mut self, open_max: usize) -> eyre::Result<()> {
        loop {
            let head: u64 = parse_quantity(&self.owner.rpc.call("eth_blockNumber", json!([])).await?)?.to();
            let filter = json!({ "address": self.contract, "fromBlock": U64::from(self.next_block), "toBlock": U64::from(head) });
            for log in self.owner.rpc.call("eth_getLogs", json!([filter])).await?.as_array().into_iter().flatten() {
                let (id, outcome): (U256, U256) = serde_json::from_value(json!([log["topics"][1], log["data"]]))?;
                self.issued[id.to::<usize>() - 1].outcome = Some(ContractOutcome::ALL[outcome.to::<usize>()]);
            }
            self.next_block = head;
            let open: Vec<_> = self.issued.iter().filter(|command| command.outcome.is_none()).collect();
            if open.len() <= open_max {
                return Ok(());
            }
            ensure!(now_ms() / 1_000 < open[0].deadline + GRACE_SECONDS, "no outcome: {:?}", open[0]);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits for all outcomes, compares them with what the devices have received, and returns them in order.
    ///
    /// # Errors
    /// Returns the first command that was out of order, repeated, late or misreported.
    pub async fn check(&mut self) -> eyre::Result<Vec<ContractOutcome>> {
        self.drain(0).await?;
        for (index, actuator) in self.actuators.iter().enumerate() {
            let issued: Vec<_> = self.issued.iter().filter(|command| command.device == index).copied().collect();
            checker::check(&issued, &actuator.receipts()).wrap_err_with(|| format!("over {:?}", actuator.protocol))?;
        }
        Ok(self.issued.iter().filter_map(|command| command.outcome).collect())
    }
}
