//! A model of the chain's side of streams.
use crate::publisher::{BatchId, Exception, Ingested};
use alloy_primitives::{Address, B256, Bytes, FixedBytes};
use pervade_contracts::{
    Rules,
    batch::{self, Batch, Stream},
    limits::TRANSACTION_GAS_MAX,
};
use std::collections::{BTreeMap, BTreeSet};

/// A payload that needs more gas than a transaction can have.
pub(super) const POISON: &str = "poison";
/// A payload whose triggers make every batch of several messages fail, but only after its estimate.
pub(super) const RACED: &str = "raced";
/// A payload that the chain rejects.
pub(super) const UNDECODABLE: &str = "undecodable";

/// Returns a stand-in for a gateway's signature.
pub(super) fn signature(gateway: Address, batch: B256) -> FixedBytes<65> {
    FixedBytes::right_padding_from(&[gateway.as_slice(), batch.as_slice()].concat())
}

pub(super) fn gas(batch: &Batch) -> u64 {
    let entry_gas =
        |entry: &batch::Entry| if entry.payload[..] == *POISON.as_bytes() { TRANSACTION_GAS_MAX } else { 20_000 };
    50_000 + batch.entries.iter().map(entry_gas).sum::<u64>()
}

#[derive(Debug, Clone)]
pub(super) struct Transaction {
    pub(super) sender: Address,
    pub(super) encoded: Bytes,
    pub(super) confirmations: Vec<FixedBytes<65>>,
    pub(super) gas: u64,
}

#[derive(Debug, Default)]
pub(super) struct Block {
    pub(super) time_ms: u64,
    pub(super) batches: Vec<Ingested>,
    pub(super) finished: Vec<(Address, BatchId)>,
}

/// A message on chain.
#[derive(Debug, Clone)]
pub(super) struct Published {
    pub(super) entry: batch::Entry,
    pub(super) included_at_ms: u64,
}

#[derive(Debug)]
pub(super) struct Chain {
    /// The stream of all things.
    pub(super) stream: Stream,
    pub(super) blocks: Vec<Block>,
    /// The first block that nodes still have.
    pub(super) oldest: u64,
    pub(super) pool: Vec<Transaction>,
    pub(super) heads: BTreeMap<B256, B256>,
    pub(super) published: BTreeMap<B256, Vec<Published>>,
    /// The number of included transactions of each sender.
    pub(super) transactions: BTreeMap<Address, usize>,
}

impl Chain {
    pub(super) fn new(stream: Stream, time_ms: u64) -> Self {
        Self {
            stream,
            blocks: vec![Block { time_ms, ..Block::default() }],
            oldest: 0,
            pool: Vec::new(),
            heads: BTreeMap::new(),
            published: BTreeMap::new(),
            transactions: BTreeMap::new(),
        }
    }

    pub(super) fn height(&self) -> u64 {
        self.blocks.len() as u64 - 1
    }

    pub(super) fn head(&self, stream: B256) -> B256 {
        self.heads.get(&stream).copied().unwrap_or_default()
    }

    pub(super) fn mine(&mut self, time_ms: u64) {
        let mut block = Block { time_ms, ..Block::default() };
        for transaction in std::mem::take(&mut self.pool) {
            let batch = Batch::decode(&transaction.encoded).unwrap();
            let hash = batch::hash(&transaction.encoded);
            let stream = batch.stream.id();
            let sender = transaction.sender;
            *self.transactions.entry(sender).or_default() += 1;
            block.finished.push((sender, BatchId { stream, hash }));
            let has_signed = |gateway: &&Address| transaction.confirmations.contains(&signature(**gateway, hash));
            let signers: BTreeSet<_> = batch.stream.gateways.iter().filter(has_signed).chain([&sender]).collect();
            let is_raced = batch.entries.iter().any(|entry| entry.payload[..] == *RACED.as_bytes());
            if batch.parent != self.head(stream)
                || (is_raced && batch.entries.len() > 1)
                || signers.len() < batch.stream.threshold()
                || gas(&batch) > transaction.gas
            {
                continue;
            }
            self.heads.insert(stream, hash);
            let mut exceptions = BTreeMap::new();
            for (index, entry) in batch.entries.iter().enumerate() {
                if entry.time_ms > time_ms + Rules::LATEST.limits.observed_ahead_ms_max {
                    exceptions.insert(index, Exception::TooEarly);
                } else if batch.stream != self.stream {
                    exceptions.insert(index, Exception::WrongStream);
                } else if entry.payload[..] == *UNDECODABLE.as_bytes() {
                    exceptions.insert(index, Exception::Rejected { code: 5, error: Bytes::new() });
                } else {
                    let published = Published { entry: entry.clone(), included_at_ms: time_ms };
                    self.published.entry(entry.device.thing()).or_default().push(published);
                }
            }
            block.batches.push(Ingested { batch, hash, submitter: sender, exceptions });
        }
        self.blocks.push(block);
    }
}
