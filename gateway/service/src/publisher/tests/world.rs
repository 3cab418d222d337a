//! A deterministic simulation of devices, a broker, gateways, the relay and the chain.
use super::{chain::Chain, gateway::Gateway, hostile::Hostile};
use crate::{
    publisher::{Incoming, PeerMessage, Start, ledger::Ledger},
    rotation,
};
use alloy_primitives::{Address, B256, Bytes};
use pervade_contracts::{
    batch::{Device, Stream},
    limits::TRANSACTION_GAS_MAX,
};
use rand::{prelude::*, rngs::StdRng};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const DEVICES: usize = 4;
const FLEET: B256 = B256::repeat_byte(0xf0);
const START_MS: u64 = 1_800_000_000_000;
pub(super) const BLOCK_MS: u64 = 400;

/// Returns a device. The first two are things of their own, and the others belong to a fleet.
pub(super) fn device(index: usize) -> Device {
    match index {
        0 | 1 => Device::Thing(B256::repeat_byte(index as u8 + 1)),
        _ => Device::Instance { fleet: FLEET, id: format!("urn:{index}"), enroll: Vec::new() },
    }
}

#[derive(Debug, Clone)]
pub(super) struct Sent {
    pub(super) device: usize,
    pub(super) payload: Bytes,
    pub(super) at_ms: u64,
}

impl Sent {
    pub(super) fn thing(&self) -> B256 {
        device(self.device).thing()
    }
}

pub(super) struct World {
    pub(super) random: StdRng,
    pub(super) now_ms: u64,
    pub(super) tick_ms: u64,
    pub(super) chain: Chain,
    /// The honest gateways, in the order of their ranks.
    pub(super) gateways: Vec<Gateway>,
    pub(super) hostile: Option<Hostile>,
    /// The messages of each device.
    pub(super) sent: [Vec<Sent>; DEVICES],
    /// Whether [`Self::send_next`] puts a timestamp into each payload.
    pub(super) has_timestamps: bool,
    pub(super) halted_until_ms: u64,
    /// The gas limit that the base fee allows.
    pub(super) gas_max: u64,
    /// The probability that the relay loses a message for a recipient.
    pub(super) relay_loss: f64,
    /// The time for which a proposal occupies the link of each recipient.
    pub(super) proposal_ms: u64,
    /// The time until which each link is occupied.
    busy_until_ms: BTreeMap<Address, u64>,
    sources: BTreeSet<B256>,
}

impl World {
    pub(super) fn new(seed: u64, gateways: u8, is_quorum: bool) -> Self {
        println!("seed {seed}, {gateways} gateways");
        let stream =
            Stream { owner: Address::ZERO, gateways: (1..=gateways).map(Address::repeat_byte).collect(), is_quorum };
        let order = rotation::order(stream.id().into(), 0, &stream.gateways);
        let mut random = StdRng::seed_from_u64(seed);
        let gateway = |address| {
            let mut gateway = Gateway::new(address, START_MS);
            gateway.clock_offset_ms = random.random_range(-500..=500);
            // The journals are older than the first messages.
            let created_ms = START_MS - 4_000;
            Ledger::open(&mut gateway.store, Start { block: 0, time_ms: created_ms }, created_ms).unwrap();
            gateway
        };
        let mut world = Self {
            gateways: order.into_iter().map(gateway).collect(),
            random,
            now_ms: START_MS,
            tick_ms: 50,
            chain: Chain::new(stream, START_MS),
            hostile: None,
            sent: Default::default(),
            has_timestamps: false,
            halted_until_ms: 0,
            gas_max: TRANSACTION_GAS_MAX,
            relay_loss: 0.0,
            proposal_ms: 0,
            busy_until_ms: BTreeMap::new(),
            sources: [device(0).thing(), device(1).thing(), FLEET].into(),
        };
        world.run(1_000);
        world
    }

    pub(super) fn with_timestamps(self, has_timestamps: bool) -> Self {
        Self { has_timestamps, ..self }
    }

    /// Sends a message that reaches the queues of the gateways that `reaches` accepts.
    pub(super) fn send_to(&mut self, device: usize, payload: &str, reaches: impl Fn(usize) -> bool) {
        let sent = Sent { device, payload: Bytes::copy_from_slice(payload.as_bytes()), at_ms: self.now_ms };
        for (_, gateway) in self.gateways.iter_mut().enumerate().filter(|(index, _)| reaches(*index)) {
            gateway.queue.push_back(sent.clone());
        }
        self.sent[device].push(sent);
    }

    pub(super) fn send(&mut self, device: usize, payload: &str) {
        self.send_to(device, payload, |_| true);
    }

    /// Sends a device's next message. One repeats its payload, one alternates, one counts and one picks at random.
    pub(super) fn send_next(&mut self, device: usize, reaches: impl Fn(usize) -> bool) {
        let count = self.sent[device].len();
        let payload = match device {
            0 => "same".to_owned(),
            1 => ["open", "closed"][count % 2].to_owned(),
            2 => count.to_string(),
            _ => self.random.random_range(0..3).to_string(),
        };
        let payload = if self.has_timestamps { format!("{payload}@{count}") } else { payload };
        self.send_to(device, &payload, reaches);
    }

    /// Sends about four messages per second, and now and then a burst.
    pub(super) fn send_traffic(&mut self) {
        let messages = if self.random.random_bool(0.002) { 100 } else { self.random.random_bool(0.2).into() };
        for _ in 0..messages {
            let device = self.random.random_range(0..DEVICES);
            self.send_next(device, |_| true);
        }
    }

    pub(super) fn pause(&mut self, gateway: usize, duration_ms: u64) {
        self.gateways[gateway].absent_until_ms = self.now_ms + duration_ms;
    }

    pub(super) fn crash(&mut self, gateway: usize, duration_ms: u64) {
        self.gateways[gateway].publisher = None;
        self.pause(gateway, duration_ms);
    }

    fn broadcast(&mut self, sender: Address, stream: B256, message: &PeerMessage) {
        let message = Incoming { stream, sender, message: PeerMessage::decode(&message.encode()).unwrap() };
        for gateway in self.gateways.iter_mut().filter(|gateway| gateway.address != sender) {
            let busy_ms = if matches!(message.message, PeerMessage::Proposal(_)) { self.proposal_ms } else { 0 };
            let at_ms = self.busy_until_ms.entry(gateway.address).or_default();
            *at_ms = self.now_ms.max(*at_ms) + busy_ms;
            if !self.random.random_bool(self.relay_loss) && gateway.absent_until_ms.max(*at_ms) < self.now_ms + 10_000 {
                gateway.inbox.push((*at_ms + self.random.random_range(0..50), message.clone()));
            }
        }
        if let Some(hostile) = self.hostile.as_mut().filter(|hostile| hostile.address != sender) {
            hostile.inbox.push(message);
        }
    }

    pub(super) fn tick(&mut self) {
        self.now_ms += self.tick_ms;
        for index in 0..self.gateways.len() {
            let gateway = &mut self.gateways[index];
            if gateway.absent_until_ms <= self.now_ms {
                let sender = gateway.address;
                for outgoing in gateway.step(&mut self.chain, &self.sources, self.gas_max, self.now_ms) {
                    self.broadcast(sender, outgoing.stream, &outgoing.message);
                }
            }
        }
        if let Some(hostile) = &mut self.hostile {
            let sender = hostile.address;
            for message in hostile.step(&mut self.chain, &self.sent, &mut self.random) {
                self.broadcast(sender, self.chain.stream.id(), &message);
            }
        }
        let last_ms = self.chain.blocks[self.chain.height() as usize].time_ms;
        if self.now_ms >= self.halted_until_ms.max(last_ms + BLOCK_MS) {
            self.chain.mine(self.now_ms);
        }
    }

    pub(super) fn run(&mut self, duration_ms: u64) {
        self.run_with(duration_ms, |_| {});
    }

    pub(super) fn run_with(&mut self, duration_ms: u64, mut before_tick: impl FnMut(&mut Self)) {
        let end_ms = self.now_ms + duration_ms;
        while self.now_ms < end_ms {
            before_tick(self);
            self.tick();
        }
    }

    /// Runs until no gateway has messages left, for at most `duration_ms`.
    pub(super) fn drain(&mut self, duration_ms: u64) {
        let end_ms = self.now_ms + duration_ms;
        while self.gateways.iter().any(|gateway| !gateway.queue.is_empty() || !gateway.store.entries.is_empty()) {
            let left =
                |gateway: &Gateway| format!("{:?}\n{:?}", gateway.statuses, gateway.store.entries.values().next());
            let left = || self.gateways.iter().map(left).collect::<Vec<_>>().join("\n");
            assert!(self.now_ms < end_ms, "messages are left at {end_ms}:\n{}", left());
            self.tick();
        }
    }

    /// Returns the number of transactions of each honest gateway.
    pub(super) fn transactions(&self) -> Vec<usize> {
        self.gateways
            .iter()
            .map(|gateway| self.chain.transactions.get(&gateway.address).copied().unwrap_or(0))
            .collect()
    }
}
