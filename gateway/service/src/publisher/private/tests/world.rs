//! A simulated node and chain that fail, lag and crash the gateway, with a checker of the committed batches.
use crate::{
    limits::PRIVATE_BATCH_BYTES_MAX,
    publisher::{Hold, Query, Reply},
};
use alloy_primitives::{B256, U64};
use pervade_contracts::IPrivateStreams::commitCall;
use pervade_private_store::{DeviceMessage, encode_messages};
use pervade_rpc_types::PrivateBatchHeader;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};
use tokio::sync::Notify;

pub(super) struct World {
    /// The number of batches that the gateway's account has committed from an earlier journal.
    pub(super) earlier: u64,
    pub(super) rng: StdRng,
    /// The probability of each kind of fault.
    pub(super) faults: f64,
    /// The number of steps after which the gateway is killed. Each call has one before and one after its effect.
    pub(super) crash_in: Option<u32>,
    pub(super) crashed: Arc<Notify>,
    /// The sequence number and the messages of every submission, by its root.
    staged: BTreeMap<B256, (u64, Vec<DeviceMessage>)>,
    pool: VecDeque<commitCall>,
    has_last_succeeded: bool,
    /// The lowest sequence number that the node can report.
    synced_to: u64,
    pub(super) batches: Vec<Vec<DeviceMessage>>,
    pub(super) heartbeats: usize,
    /// Every commitment that was sent.
    pub(super) commits: Vec<commitCall>,
    pub(super) has_short_silence: bool,
    /// The time of the latest block, and that of the next one.
    pub(super) times_ms: [u64; 2],
    /// The latest event time that the node finds in a batch.
    pub(super) event_ms: u64,
}

impl World {
    pub(super) fn new(seed: u64, faults: f64) -> Self {
        Self {
            rng: StdRng::seed_from_u64(seed),
            faults,
            earlier: 3,
            crash_in: None,
            crashed: Arc::default(),
            staged: BTreeMap::new(),
            pool: VecDeque::new(),
            has_last_succeeded: false,
            synced_to: 0,
            batches: Vec::new(),
            heartbeats: 0,
            commits: Vec::new(),
            has_short_silence: false,
            times_ms: [u64::MAX; 2],
            event_ms: 0,
        }
    }

    fn is_faulty(&mut self) -> bool {
        self.rng.random_bool(self.faults)
    }

    fn on_chain(&self) -> u64 {
        self.earlier + self.batches.len() as u64
    }

    async fn step(&mut self) -> Result<(), Hold> {
        if self.crash_in.take_if(|steps| *steps == 0).is_some() {
            self.crashed.notify_one();
            std::future::pending::<()>().await;
        }
        self.crash_in = self.crash_in.map(|steps| steps - 1);
        while self.is_faulty() && self.execute_next() {}
        if self.is_faulty() { Err(Hold::node("injected failure")) } else { Ok(()) }
    }

    /// Includes or drops the oldest pending transaction. Returns `false` if there is none.
    fn execute_next(&mut self) -> bool {
        let Some(commit) = self.pool.pop_front() else { return false };
        self.times_ms[0] = self.times_ms[1];
        let is_dropped = self.is_faulty();
        self.has_last_succeeded = match commit {
            _ if is_dropped => false,
            commitCall { count: 0, .. } => {
                self.heartbeats += 1;
                true
            }
            commitCall { sequence, root, .. } => {
                let (staged_sequence, messages) = self.staged[&root].clone();
                assert_eq!(staged_sequence, sequence);
                let is_next = sequence == self.on_chain() + 1;
                self.batches.extend(is_next.then_some(messages));
                is_next
            }
        };
        true
    }

    /// Checks that the chain has a prefix of `sent`, and that the journal has at least the rest.
    pub(super) fn check(&self, sent: &[DeviceMessage], journaled: &[DeviceMessage]) {
        let committed = self.batches.concat();
        assert!(sent.starts_with(&committed), "a message was committed twice, changed or out of order");
        assert!(sent.ends_with(journaled) && committed.len() + journaled.len() >= sent.len(), "a message was lost");
    }
}

fn check_limits(messages: &[DeviceMessage]) {
    let mut counts = BTreeMap::<&str, usize>::new();
    messages.iter().for_each(|next| *counts.entry(&next.device_id).or_default() += 1);
    let hour = |next: &DeviceMessage| next.message.time_ms / 3_600_000;
    assert!(counts.values().all(|count| *count <= 255) && messages.iter().all(|next| hour(next) == hour(&messages[0])));
    assert!(!messages.is_empty() && encode_messages(messages).len() <= PRIVATE_BATCH_BYTES_MAX);
}

impl World {
    pub(super) async fn answer(&mut self, query: Query, has_heartbeat: bool) -> Result<Reply, Hold> {
        Ok(match query {
            Query::Locate { checks_silence } => {
                let has_short_silence = checks_silence && self.has_short_silence;
                Reply::Located {
                    sequence: self.sequence().await?,
                    has_heartbeat,
                    has_short_silence,
                    block_ms: self.times_ms[0],
                }
            }
            Query::Stage { sequence, messages, round_times, .. } => {
                self.step().await?;
                let first = pervade_private_store::Span::at(messages[0].message.time_ms);
                let first_ms = U64::from(if round_times { first.whole_minutes() } else { first }.first_ms);
                let header = PrivateBatchHeader { first_ms, ..self.stage(sequence, messages).await? };
                Reply::Staged { header, block_ms: self.time_ms().await? }
            }
        })
    }

    async fn sequence(&mut self) -> Result<u64, Hold> {
        self.step().await?;
        let possible = self.synced_to..=self.on_chain();
        let is_behind = self.is_faulty() || self.heartbeats == 0;
        let sequence = if is_behind { self.rng.random_range(possible) } else { self.on_chain() };
        self.step().await.map(|()| sequence)
    }

    async fn time_ms(&mut self) -> Result<u64, Hold> {
        self.step().await.map(|()| self.times_ms[0])
    }

    async fn stage(&mut self, sequence: u64, messages: Vec<DeviceMessage>) -> Result<PrivateBatchHeader, Hold> {
        self.step().await?;
        check_limits(&messages);
        if messages.iter().all(|next| next.device_id == "9999") {
            // This device is not enrolled.
            return Ok(PrivateBatchHeader { root: B256::ZERO, count: 0, first_ms: U64::ZERO, last_ms: U64::ZERO });
        }
        let is_changed = |(other, earlier): &(u64, Vec<DeviceMessage>)| *other == sequence && *earlier != messages;
        assert!(!self.staged.values().any(is_changed), "sequence {sequence} was cut in two ways");
        let root = B256::new(self.rng.random());
        let count = messages.len() as u32;
        self.staged.insert(root, (sequence, messages));
        self.step().await.map(|()| PrivateBatchHeader {
            root,
            count,
            first_ms: U64::ZERO,
            last_ms: U64::from(self.event_ms),
        })
    }

    pub(super) async fn send(&mut self, commit: commitCall) -> Result<(), Hold> {
        self.step().await?;
        self.commits.push(commit.clone());
        self.pool.push_back(commit);
        self.step().await
    }

    /// Includes the pending transactions, and returns whether the last one is known to have succeeded.
    pub(super) async fn finish(&mut self) -> bool {
        if self.step().await.is_err() {
            return false;
        }
        while self.execute_next() {}
        if self.has_last_succeeded {
            // The gateway may later be moved to a node that lacks its own batches, but has the earlier ones.
            self.synced_to = self.earlier;
        }
        self.step().await.is_ok() && self.has_last_succeeded
    }
}
