//! [`Backfill`]: fetches the blocks before a snapshot from peers, while the node runs.
//!
//! ```text
//! parent hash of the first block here ──► segment from a peer ──► hashes, roots, certificates ──► one batch ─┐
//!                  ▲                                                                                         │
//!                  └─────────────────────────────────────────────────────────────────────────────────────────┘
//! ```
//! Nothing is executed. The first block in storage is the only record of progress, so a restart resumes there.
use super::{
    LOG_PERIOD,
    message::{SLICE_BYTES, SnapshotRequest},
    segment,
};
use crate::{
    NodeError,
    ledger::{Certificates, Ledger},
    shutdown::Shutdown,
};
use pervade_chainspec::{encode_validator_set, validator_set_hash};
use pervade_evm_ext::governance::validator_set;
use pervade_p2p::{NetworkHandle, Offence, PeerId, Protocol};
use pervade_storage::StorageError;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// Pause before each request: peers allow 50 a second.
const REQUEST_PAUSE: Duration = Duration::from_millis(25);
/// A peer that failed is not asked for so long, and twice as long after each further failure.
const RETRY_AFTER: Duration = Duration::from_secs(5);
/// How often that time is doubled at most.
const DOUBLINGS_MAX: u32 = 6;
/// Time for each slice of a segment after its first, on average.
const SLICE_TIME_MAX: Duration = Duration::from_secs(2);
/// Time between two looks for a peer.
const LOOK_PERIOD: Duration = Duration::from_millis(250);
/// Time between two warnings that no peer helps.
const REMINDER: Duration = Duration::from_secs(60);

/// Fetches old blocks with their receipts and certificates.
#[derive(Clone)]
pub struct Backfill {
    ledger: Ledger,
    network: NetworkHandle,
    oldest: u64,
}

/// How a peer has served so far.
#[derive(Default, Clone, Copy)]
struct Source {
    waited: Duration,
    /// In a row.
    failures: u32,
    retry_at: Option<Instant>,
}

/// Why a segment was not added.
enum Failure {
    /// The peer may be honest.
    Unusable(String),
    Forged(String),
    Own(NodeError),
}

impl From<StorageError> for Failure {
    fn from(error: StorageError) -> Self {
        Self::Own(error.into())
    }
}

impl Backfill {
    /// Back to block `oldest`.
    pub fn new(ledger: Ledger, network: NetworkHandle, oldest: u64) -> Self {
        Self { ledger, network, oldest: oldest.max(1) }
    }

    /// Runs until the blocks are there or the shutdown begins. A failure is logged: the node works without old blocks.
    pub async fn run(self, shutdown: Shutdown) {
        tokio::select! {
            biased;
            () = shutdown.begun() => {}
            ended = self.fill() => if let Err(error) = ended {
                tracing::error!(%error, "the backfill has stopped");
            }
        }
    }

    async fn fill(&self) -> Result<(), NodeError> {
        let (storage, oldest) = (self.ledger.storage(), self.oldest);
        if storage.first_block() <= oldest {
            return Ok(());
        }
        // Peers are told one block from which on all have certificates.
        if storage.certificate(storage.first_block())?.is_none() {
            let reason = "the oldest blocks here were imported without certificates: start with an empty database";
            return Err(NodeError::Setting { setting: "backfill", reason: reason.into() });
        }
        let mut sources = BTreeMap::new();
        let mut logged = Instant::now();
        while storage.first_block() > oldest {
            let is_added = self.step(&mut sources).await?;
            if logged.elapsed() < if is_added { LOG_PERIOD } else { REMINDER } {
                continue;
            }
            logged = Instant::now();
            let first = storage.first_block();
            if is_added {
                tracing::info!(first, oldest, "backfilling old blocks");
            } else {
                tracing::warn!(first, "no peer serves older blocks: add one with `pervade admin add-peer`");
            }
        }
        tracing::info!(first = oldest, "the backfill is complete");
        Ok(())
    }

    /// Asks one peer for the next segment: trusted ones first, and of those the one that was waited for least.
    async fn step(&self, sources: &mut BTreeMap<PeerId, Source>) -> Result<bool, NodeError> {
        let number = self.ledger.storage().first_block() - 1;
        let mut peers = self.network.peers().await?;
        sources.retain(|known, _| peers.iter().any(|peer| peer.peer == *known));
        // Coming back as a new peer gains nothing.
        let waited = sources.values().map(|source| source.waited).max().unwrap_or_default();
        for peer in &peers {
            sources.entry(peer.peer).or_insert(Source { waited, ..Source::default() });
        }
        let source = |peer: &PeerId| sources.get(peer).copied().unwrap_or_default();
        peers.retain(|peer| {
            let is_due = source(&peer.peer).retry_at.is_none_or(|time| time <= Instant::now());
            is_due && (peer.head.earliest..=peer.head.number).contains(&number)
        });
        let best = peers.iter().min_by_key(|peer| (!peer.protected, source(&peer.peer).waited));
        let Some(peer) = best.map(|peer| peer.peer) else {
            sleep(LOOK_PERIOD).await;
            return Ok(false);
        };
        let (source, asked) = (sources.entry(peer).or_default(), Instant::now());
        let taken = self.take(peer, number).await;
        source.waited += asked.elapsed();
        match taken {
            Ok(()) => {
                source.failures = 0;
                return Ok(true);
            }
            Err(Failure::Own(error)) => return Err(error),
            Err(Failure::Unusable(reason)) => tracing::debug!(%peer, reason, "a peer gives no old blocks"),
            Err(Failure::Forged(reason)) => {
                tracing::warn!(%peer, reason, "a peer sent forged blocks and is banned");
                self.network.report(peer, Offence::Forgery);
            }
        }
        source.retry_at = Some(Instant::now() + RETRY_AFTER * (1 << source.failures));
        source.failures = (source.failures + 1).min(DOUBLINGS_MAX);
        Ok(false)
    }

    /// Fetches and stores a segment, then rests as long as it has worked: new blocks come first.
    async fn take(&self, peer: PeerId, number: u64) -> Result<(), Failure> {
        let segment = self.fetch(peer, number).await?;
        let (backfill, begun) = (self.clone(), Instant::now());
        let added = tokio::task::spawn_blocking(move || backfill.add(&segment)).await;
        sleep(begun.elapsed()).await;
        added.map_err(|error| Failure::Own(NodeError::Stopped { part: "the backfill", reason: error.to_string() }))?
    }

    async fn fetch(&self, peer: PeerId, number: u64) -> Result<Vec<u8>, Failure> {
        let (mut segment, mut deadline) = (Vec::new(), None);
        loop {
            sleep(REQUEST_PAUSE).await;
            let request = SnapshotRequest::Segment { number, from: segment.len() as u64 }.encoded();
            let slice = self.network.request(peer, Protocol::Snapshot, request.into()).await;
            let slice = slice.map_err(|error| Failure::Unusable(error.to_string()))?;
            segment.extend_from_slice(&slice);
            match segment::length(&segment) {
                Some(length) if segment.len() == length => return Ok(segment),
                Some(length) if segment.len() < length && slice.len() == SLICE_BYTES => {}
                // It may have pruned a block between two slices.
                _ => return Err(Failure::Unusable("a segment does not have the length that it names".into())),
            }
            let deadline = deadline.get_or_insert_with(Instant::now);
            *deadline += SLICE_TIME_MAX;
            if *deadline < Instant::now() {
                return Err(Failure::Unusable("it sends too slowly".into()));
            }
        }
    }

    fn add(&self, segment: &[u8]) -> Result<(), Failure> {
        let (spec, storage) = (self.ledger.spec(), self.ledger.storage());
        let number = storage.first_block();
        let hash = storage.header(number)?.ok_or(StorageError::UnknownBlock { number })?.parent_hash;
        let mut blocks = segment::verify(spec, segment, hash, self.oldest).map_err(Failure::Forged)?;
        let mut certificates = Certificates::new(spec.clone(), storage.clone());
        // The state has every set. A snapshot's list of changes can lack one that a later one undid: it is completed here.
        let state = storage.latest_view();
        for (executed, certificate) in &mut blocks {
            let number = executed.block.number();
            let deciders = validator_set(spec, &state, number)?;
            let set_hash = validator_set_hash(&deciders);
            if executed.block.header().extra_data[..] != set_hash[..] {
                executed.next_validators = Some(encode_validator_set(&validator_set(spec, &state, number + 1)?).into());
            }
            match certificates.check_by(number, executed.block.hash, certificate, &set_hash[..], |_| Ok(deciders)) {
                Err(error @ NodeError::Unproved { .. }) => return Err(Failure::Forged(error.to_string())),
                checked => checked.map_err(Failure::Own)?,
            }
        }
        Ok(storage.backfill(&blocks)?)
    }
}
