//! A gateway in the simulation: its queue at the broker, its journal, and the loop that drives its publisher.
use super::{
    chain::{self, Chain, Transaction},
    store::MemoryStore,
    world::{Sent, device},
};
use crate::publisher::{
    Capacity, Dropped, Hold, Incoming, Input, Outgoing, Publisher, Refusal, Route, RouteUpdate, Start, Submission,
    Unrouted,
};
use alloy_primitives::{Address, B256};
use pervade_bindings::Tenant;
use pervade_contracts::{
    batch::{Batch, Device, Stream},
    limits::TRANSACTION_GAS_MAX,
};
use pervade_journal::{FleetDevice, JournaledMessage};
use pervade_rpc_types::{HoldReason, StreamStatus};
use std::collections::{BTreeSet, VecDeque};

/// The number of messages that the broker delivers, and of blocks that the gateway reads, in one step.
const RATE: usize = 50;

pub(super) struct Gateway {
    pub(super) address: Address,
    pub(super) accounts: Vec<Address>,
    pub(super) store: MemoryStore,
    /// `None` while the process is not running.
    pub(super) publisher: Option<Publisher>,
    /// The time until which the process is stopped or down.
    pub(super) absent_until_ms: u64,
    pub(super) clock_offset_ms: i64,
    pub(super) delay_ms: u64,
    pub(super) has_urgent_source: bool,
    pub(super) is_connected: bool,
    /// Whether its sources deliver each message to only one gateway.
    pub(super) is_exclusive: bool,
    pub(super) queue: VecDeque<Sent>,
    /// The number of further messages that the journal accepts.
    pub(super) space: usize,
    /// The arrival times of the messages at the front of the queue that are waiting for the journal.
    arrivals_ms: VecDeque<u64>,
    /// The number of messages at the front of the queue that the broker marks as redelivered.
    pub(super) redelivered: usize,
    /// The last messages that were journaled.
    pub(super) journaled: VecDeque<Sent>,
    /// The time, on the gateway's clock, at which the queue was last known to be empty.
    pub(super) drained_at_ms: u64,
    pub(super) inbox: Vec<(u64, Incoming)>,
    /// Whether the process dies between committing its next step and acting on it.
    pub(super) dies_after_commit: bool,
    pub(super) dropped: Vec<Dropped>,
    pub(super) is_restored: bool,
    pub(super) statuses: Vec<StreamStatus>,
    /// The stream as of the last lookup.
    known_stream: Option<Stream>,
    /// Whether the pool holds transactions of an earlier process.
    has_inherited: bool,
    /// The last block whose finished transactions have been reported.
    finished_until: u64,
}

impl Gateway {
    pub(super) fn new(address: Address, now_ms: u64) -> Self {
        Self {
            address,
            accounts: vec![address],
            store: MemoryStore::default(),
            publisher: None,
            absent_until_ms: 0,
            clock_offset_ms: 0,
            delay_ms: crate::limits::BATCH_DELAY_MS,
            has_urgent_source: false,
            is_connected: true,
            is_exclusive: false,
            queue: VecDeque::new(),
            space: usize::MAX,
            arrivals_ms: VecDeque::new(),
            redelivered: 0,
            journaled: VecDeque::new(),
            drained_at_ms: now_ms,
            inbox: Vec::new(),
            dies_after_commit: false,
            dropped: Vec::new(),
            is_restored: false,
            statuses: Vec::new(),
            known_stream: None,
            has_inherited: false,
            finished_until: 0,
        }
    }

    /// Adds a message to the journal, with the window in which it can have been sent.
    pub(super) fn journal(&mut self, owner: Address, sent: &Sent, window_ms: std::ops::Range<u64>) {
        let (source, device) = match device(sent.device) {
            Device::Thing(thing) => (thing, None),
            Device::Instance { fleet, id, .. } => (fleet, Some(FleetDevice { id, variables: Vec::new() }.into())),
        };
        self.store.push(JournaledMessage {
            owner,
            source,
            thing: sent.thing(),
            device,
            payload: sent.payload.clone(),
            arrived_at_ms: window_ms.end,
            earliest_ms: window_ms.start,
            is_possible_duplicate: self.redelivered > 0,
            is_unique: sent.payload.contains(&b'@'),
            is_exclusive: self.is_exclusive,
            ..JournaledMessage::default()
        });
    }

    fn receive(&mut self, owner: Address, now_ms: u64) {
        for sent in Vec::from_iter(self.queue.drain(..self.queue.len().min(RATE).min(self.space))) {
            self.space -= 1;
            let arrived_ms = self.arrivals_ms.pop_front().unwrap_or(now_ms);
            self.journal(owner, &sent, self.drained_at_ms.saturating_sub(1_000)..arrived_ms);
            self.redelivered = self.redelivered.saturating_sub(1);
            self.journaled.push_back(sent);
        }
        if self.space == 0 {
            self.arrivals_ms.resize(self.queue.len(), now_ms);
        }
        self.journaled.drain(..self.journaled.len().saturating_sub(8));
        if self.queue.is_empty() {
            self.drained_at_ms = now_ms;
            self.redelivered = 0;
        }
    }

    fn start(&mut self, chain: &Chain, now_ms: u64) -> Publisher {
        let own = self.address;
        let block = chain.height();
        let start = Start { block, time_ms: chain.blocks[block as usize].time_ms.min(now_ms) - 4_000 };
        self.has_inherited = true;
        self.finished_until = block;
        Publisher::open(
            &mut self.store,
            &self.accounts,
            Box::new(move |batch| chain::signature(own, batch)),
            start,
            now_ms,
        )
        .unwrap()
    }

    fn read_chain(&mut self, chain: &Chain, publisher: &mut Publisher, input: &mut Input) {
        let cursor = publisher.cursor();
        if cursor + 1 < chain.oldest {
            input.block = chain.oldest - 1;
            input.gap =
                Some(Start { block: input.block, time_ms: chain.blocks[chain.oldest as usize].time_ms + 4_000 });
            return;
        }
        input.block = chain.height().min(cursor + RATE as u64);
        let blocks = &chain.blocks[cursor as usize + 1..=input.block as usize];
        input.batches = blocks.iter().flat_map(|block| block.batches.iter().cloned()).collect();
        input.batches.retain(|ingested| ingested.batch.stream.gateways.contains(&self.address));
        if input.block < chain.height() {
            return;
        }
        input.latest_ms = Some(chain.blocks[input.block as usize].time_ms);
        let finished = chain.blocks[self.finished_until as usize + 1..].iter().flat_map(|block| &block.finished);
        input.finished = finished.filter(|(sender, _)| *sender == self.address).map(|(_, id)| *id).collect();
        self.finished_until = input.block;
        input.heads = publisher.wanted_heads().into_iter().map(|stream| (stream, chain.head(stream))).collect();
        if self.known_stream.replace(chain.stream.clone()).as_ref() != Some(&chain.stream) {
            publisher.invalidate([].into_iter(), |_| true);
        }
        let route = match chain.stream.gateways.contains(&self.address) {
            true => Ok(Route { stream: chain.stream.clone(), tenant: Tenant::Anyone }),
            false => Err(Unrouted::Reassigned(chain.stream.clone())),
        };
        let update = |source| RouteUpdate { source, route: route.clone(), covers: self.store.last_number };
        input.routes = publisher.take_wanted_routes(|_| true, usize::MAX).into_iter().map(update).collect();
    }

    /// Runs one iteration and returns the messages to the other gateways.
    pub(super) fn step(
        &mut self,
        chain: &mut Chain,
        sources: &BTreeSet<B256>,
        gas_max: u64,
        true_ms: u64,
    ) -> Vec<Outgoing> {
        let now_ms = true_ms.saturating_add_signed(self.clock_offset_ms);
        let mut publisher = self.publisher.take().unwrap_or_else(|| self.start(chain, now_ms));
        let is_admitted = publisher.admitted() == self.store.last_number;
        let complete_until_ms = self.drained_at_ms.saturating_sub(1_000);
        let progress = is_admitted.then(|| sources.iter().map(|source| (*source, complete_until_ms)).collect());
        self.receive(chain.stream.owner, now_ms);
        let mut input = Input {
            now_ms,
            delay_ms: self.delay_ms,
            urgent: sources.first().copied().filter(|_| self.has_urgent_source).into_iter().collect(),
            progress,
            waiting: if self.space == 0 { sources.clone() } else { BTreeSet::new() },
            connected: if self.is_connected { sources.clone() } else { BTreeSet::new() },
            vetted_until: self.store.last_number,
            ..Input::default()
        };
        self.read_chain(chain, &mut publisher, &mut input);
        let arrived = self.inbox.extract_if(.., |(at_ms, _)| *at_ms <= true_ms);
        input.messages = arrived.filter(|(at_ms, _)| true_ms - at_ms < 10_000).map(|(_, message)| message).collect();
        self.has_inherited &= chain.pool.iter().any(|transaction| transaction.sender == self.address);
        let constraint =
            (gas_max < TRANSACTION_GAS_MAX).then(|| Hold { reason: HoldReason::Price, problem: String::new() });
        let transactions = if self.has_inherited { 0 } else { 8 };
        input.capacity = Capacity { transactions, gas_max, constraint, ..Capacity::default() };
        let output = publisher.step(&mut self.store, &input).unwrap();
        self.dropped.extend(output.dropped);
        self.is_restored |= output.is_restored;
        if std::mem::take(&mut self.dies_after_commit) {
            return Vec::new();
        }
        for submission in &output.submissions {
            self.submit(chain, &mut publisher, submission, &input.capacity);
        }
        if let Some(time_ms) = output.clock_ms {
            self.clock_offset_ms = time_ms as i64 - true_ms as i64;
            self.drained_at_ms = time_ms;
        }
        self.statuses = publisher.statuses(&input.capacity);
        self.publisher = Some(publisher);
        output.messages
    }

    fn submit(&self, chain: &mut Chain, publisher: &mut Publisher, submission: &Submission, capacity: &Capacity) {
        let gas = submission.gas.unwrap_or_else(|| chain::gas(&Batch::decode(&submission.encoded).unwrap()));
        if gas > TRANSACTION_GAS_MAX {
            return publisher.on_refused(submission, &Refusal::Unexecutable("out of gas".to_owned()));
        }
        if submission.gas.is_none() {
            publisher.on_estimate(submission, gas);
        }
        if gas > capacity.gas_max {
            return publisher.on_refused(submission, &Refusal::TooExpensive(capacity.constraint.clone()));
        }
        let encoded = submission.encoded.clone();
        let confirmations = submission.confirmations.clone();
        chain.pool.push(Transaction { sender: self.address, encoded, confirmations, gas });
        publisher.on_sent(submission);
    }
}
